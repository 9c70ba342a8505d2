//! Finds the Doris tables that were restored, swapped or truncated, from the IDs and versions of their partitions.
//!
//! Loads, deletes, compactions and schema changes never change a partition's ID or lower its version.

use core::time::Duration;

use millstream_doris_sink::client::PartitionVersion;
use millstream_doris_sink::{DorisClient, Mode, SinkError};
use tokio::time::{Instant, timeout};

use super::patience::TABLE_TIMEOUT;
use crate::checkpoint::DynStore;
use crate::checkpoint::versions::Versions;
use crate::delivery::{TargetNo, sink_mode};
use crate::error::{RunError, chain};
use crate::schema::ident::QualifiedName;
use crate::topology::Topology;

/// How many of a table's partitions are remembered.
const REMEMBERED: usize = 8;

/// How many tables a start or a stop checks, and for how long. The health check does the rest.
pub(crate) const BRIEFLY: (usize, Duration) = (200, Duration::from_secs(1));

/// A health check waits this long for one table. In decoupled mode, the time grows with the number of partitions.
pub(crate) const SLOW: Duration = Duration::from_secs(1);

pub(crate) struct Question {
    pub(crate) table: QualifiedName,
    pub(crate) mode: Mode,
    pub(crate) before: Option<Versions>,
    /// The present value of [`Versions::last`].
    pub(crate) last: Option<i64>,
    /// Whether it is a merged table that had no writes `before`, and has been loaded. Such a table has no `last`.
    is_newly_loaded: bool,
}

impl Question {
    /// The question about the table that a target loads into.
    pub(crate) fn of(no: TargetNo, topology: &Topology, store: &DynStore<'_>) -> Result<Self, RunError> {
        let destination = topology.destination(no)?;
        let table = QualifiedName::new(&destination.name.database, destination.loads_into());
        let before = store.versions(&table)?;
        let is_newly_loaded = destination.shard.is_some()
            && before.as_ref().is_some_and(|before| !has_writes(before))
            && topology.shards_of(&table).any(|(no, _)| matches!(store.last_sequence(no), Ok(Some(_))));
        let last = topology.last_change(no, store.last_sequence(no)?);
        Ok(Self { table, mode: sink_mode(destination.mode), before, last, is_newly_loaded })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Intact,
    /// Another table has the name, and it has the last change.
    Copied,
    WentBack,
}

pub(crate) enum Answer {
    Found(Versions, Verdict),
    /// The column check reports this.
    Missing,
    /// Doris rejects the statement permanently.
    Rejected(String),
    Failed(String),
    /// No answer has arrived in the time of a health check.
    Slow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Difference {
    None,
    LowerVersion,
    /// A partition has a new ID, although an older one is still there.
    PartlyReplaced,
    /// No ID is left, but a name is.
    Replaced,
    /// Neither an ID nor a name is left.
    Vanished,
}

/// The most recently written partitions, which any restore affects, and the last one, which a retention drops last.
fn remembered(mut all: Vec<PartitionVersion>) -> Vec<(String, u64, u64)> {
    let last = all.iter().max_by_key(|it| &it.name).map(|it| it.id);
    all.sort_by_cached_key(|it| (Some(it.id) == last, it.version > 1, it.time.clone(), it.name.clone()));
    all.into_iter().rev().take(REMEMBERED).map(|it| (it.name, it.id, it.version)).collect()
}

fn has_writes(versions: &Versions) -> bool {
    versions.partitions.iter().any(|(.., version)| *version > 1)
}

fn compare(before: &Versions, now: &[PartitionVersion]) -> Difference {
    let find = |id: &u64| now.iter().find(|it| it.id == *id);
    let (left, gone): (Vec<_>, Vec<_>) = before.partitions.iter().partition(|(_, id, _)| find(id).is_some());
    let mut replaced = gone.iter().filter(|(name, ..)| now.iter().any(|it| it.name == *name));
    if left.iter().any(|(_, id, version)| find(id).is_some_and(|it| it.version < *version)) {
        Difference::LowerVersion
    } else if let Some(oldest) = left.iter().map(|(name, ..)| name).min() {
        // A late row creates an expired partition again, but that one is older than all that are left.
        if replaced.any(|(name, _, version)| name > oldest && *version > 1) {
            Difference::PartlyReplaced
        } else {
            Difference::None
        }
    } else if gone.is_empty() || !has_writes(before) && now.iter().all(|it| it.version <= 1) {
        Difference::None
    } else if replaced.next().is_some() {
        Difference::Replaced
    } else {
        Difference::Vanished
    }
}

pub(crate) async fn ask(client: &DorisClient, question: &Question) -> Result<Answer, SinkError> {
    let (database, table) = question.table.parts();
    let before = question.before.clone().unwrap_or_default();
    let mut now = client.partition_versions(database, table).await?;
    if now.as_ref().is_some_and(|now| compare(&before, now) != Difference::None) {
        // The session may have moved to an FE that is behind.
        client.catch_up().await?;
        now = client.partition_versions(database, table).await?;
    }
    let Some(now) = now else { return Ok(Answer::Missing) };
    // After a later load, any table would have the last change.
    let last = before.last.filter(|_| before.last == question.last && has_writes(&before));
    let is_replaced =
        !before.partitions.is_empty() && before.partitions.iter().all(|(_, id, _)| now.iter().all(|it| it.id != *id));
    let verdict = match compare(&before, &now) {
        // The table was empty at both checks, but it was loaded in between.
        Difference::None
            if is_replaced
                && (question.last > before.last || question.is_newly_loaded)
                && !client.has_retention(database, table).await? =>
        {
            Verdict::WentBack
        }
        Difference::None => Verdict::Intact,
        // In decoupled mode, each FE caches versions.
        Difference::LowerVersion if client.cluster().await?.is_cloud() => Verdict::Intact,
        Difference::PartlyReplaced | Difference::Vanished if client.has_retention(database, table).await? => {
            Verdict::Intact
        }
        Difference::Replaced | Difference::Vanished if has_change(client, question, last).await => Verdict::Copied,
        _ => Verdict::WentBack,
    };
    Ok(Answer::Found(Versions { partitions: remembered(now), last: question.last }, verdict))
}

async fn has_change(client: &DorisClient, Question { table, mode, .. }: &Question, sequence: Option<i64>) -> bool {
    let Some(up_to) = sequence else { return false };
    let (database, table) = table.parts();
    let range =
        millstream_doris_sink::client::Numbers { database, table, mode: *mode, above: up_to.saturating_sub(1), up_to };
    let found = timeout(TABLE_TIMEOUT.div_f32(2.0), client.greatest_numbers(&[range])).await;
    matches!(found, Ok(Ok(found)) if found == [sequence])
}

fn answer_or_error(result: Result<Answer, SinkError>) -> Answer {
    match result {
        Ok(answer) => answer,
        Err(e) if e.is_retryable() => Answer::Failed(chain(&e)),
        Err(e) => Answer::Rejected(chain(&e)),
    }
}

/// Answers one question. Only the read timeout of each statement limits the time.
pub(crate) async fn check_patiently(client: &DorisClient, question: &Question) -> Answer {
    let asked = async {
        client.catch_up().await?;
        ask(client, question).await
    };
    answer_or_error(asked.await)
}

/// Answers the first `questions`, until `limit` has passed. The session must have caught up with the master FE.
pub(crate) async fn check(client: &DorisClient, questions: &[Question], limit: Duration) -> Vec<Answer> {
    let began = Instant::now();
    let mut answers = Vec::new();
    for question in questions {
        answers.push(timeout(SLOW, Box::pin(ask(client, question))).await.map_or(Answer::Slow, answer_or_error));
        if began.elapsed() >= limit {
            break;
        }
    }
    answers
}

/// The check of a start or a stop.
pub(crate) async fn check_briefly(client: &DorisClient, questions: &[Question]) -> Vec<Answer> {
    if questions.is_empty() || !matches!(timeout(BRIEFLY.1, Box::pin(client.catch_up())).await, Ok(Ok(()))) {
        return Vec::new();
    }
    check(client, questions, BRIEFLY.1).await
}

/// The versions of a table that the pipeline has just replaced. After an error, the next health check reads them.
pub(crate) async fn baseline(client: &DorisClient, table: &QualifiedName) -> Option<Versions> {
    let read = async {
        client.catch_up().await?;
        client.partition_versions(&table.database, &table.table).await
    };
    let partitions = timeout(BRIEFLY.1, Box::pin(read)).await.ok()?.ok()??;
    Some(Versions { partitions: remembered(partitions), last: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `name:id:version`, separated by spaces.
    fn partitions(text: &str) -> Vec<PartitionVersion> {
        let parse = |text: &str| {
            let parts = Vec::from_iter(text.split(':'));
            let mut it = PartitionVersion::default();
            it.name = parts[0].to_owned();
            it.id = parts[1].parse().unwrap();
            it.version = parts[2].parse().unwrap();
            it
        };
        text.split_whitespace().map(parse).collect()
    }

    #[test]
    fn only_lost_writes_are_a_difference() {
        for (what, before, now, expected) in [
            ("loads", "t:1:5", "t:1:9", Difference::None),
            ("a rename", "t:1:5", "u:1:5", Difference::None),
            ("a restore in place", "t:1:5", "t:1:4", Difference::LowerVersion),
            ("a truncation and more loads", "t:1:5", "t:2:9", Difference::Replaced),
            ("a swap", "t:1:5", "backup:2:5", Difference::Vanished),
            ("a truncation of an empty table", "t:1:1", "t:2:1", Difference::None),
            ("a restore of an emptied table", "t:1:1", "t:2:5", Difference::Replaced),
            ("the first partition", "", "p1:1:2", Difference::None),
            ("a retention", "p1:1:9 p2:2:2", "p2:2:2", Difference::None),
            ("a retention and a late row", "p1:1:9 p2:2:2", "p1:3:2 p2:2:2", Difference::None),
            ("a truncated partition", "p1:1:9 p2:2:2", "p1:1:9 p2:3:1", Difference::PartlyReplaced),
        ] {
            let before = Versions { partitions: remembered(partitions(before)), last: None };
            assert_eq!(compare(&before, &partitions(now)), expected, "{what}");
        }
    }
}
