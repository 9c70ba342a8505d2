//! Finds the Doris tables that were restored, swapped or truncated, from the IDs and versions of their partitions.
//!
//! Loads, deletes, compactions and schema changes never change a partition's ID or lower its version. A lower version
//! is a gap. A new ID only shows that the table must be compared.

use core::convert::Infallible;
use core::time::Duration;

use futures_util::future::join_all;
use millstream_doris_sink::internal::{FoundTable, PartitionVersion};
use millstream_doris_sink::{DorisClient, SinkError, TargetTable};
use tokio::time::{Instant, timeout};

use super::replaced_columns;
use crate::checkpoint::DynStore;
use crate::checkpoint::versions::{PartitionSums, Versions};
use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::name::QualifiedName;
use crate::sink::doris::each_table::{StartStep, each_table};
use crate::topology::names::name_hash;
use crate::topology::{TableEvent, Topology};

/// How many of a table's partitions are remembered individually.
const REMEMBERED: usize = 8;

/// How many tables a start or a stop checks, and for how long. The health check does the rest.
pub(crate) const BRIEFLY: (usize, Duration) = (200, Duration::from_secs(1));

/// A health check waits this long for one table. In decoupled mode, the time grows with the number of partitions.
pub(crate) const SLOW: Duration = Duration::from_secs(1);

/// How many tables one request asks about, in a check of more than that.
const AT_ONCE: usize = 16;

pub(crate) struct Question {
    pub(crate) table: QualifiedName,
    is_history: bool,
    /// The names of the loaded columns, in lower case. `None` stands for those of `before`.
    loaded: Option<Vec<String>>,
    pub(crate) before: Option<Versions>,
    /// The present value of [`Versions::last`].
    pub(crate) last: Option<i64>,
    /// Whether it has no `last`, but may have been loaded since `before`. That applies to a merged table that had no
    /// writes then, and to a table that is being read again.
    is_newly_loaded: bool,
}

impl Question {
    /// The question about the table that a target loads into.
    pub(crate) fn of(no: TargetNo, topology: &Topology, store: &DynStore<'_>) -> Result<Self, RunError> {
        let destination = topology.destination(no)?;
        let table = QualifiedName::new(&destination.name.database, destination.loads_into());
        let before = store.versions(&table)?;
        let has_first_shard_rows = destination.shard.is_some()
            && before.as_ref().is_some_and(|before| !has_writes(before))
            && topology.shards_of(&table).any(|(no, _)| matches!(store.last_sequence(no), Ok(Some(_))));
        let is_newly_loaded = has_first_shard_rows || destination.shard.is_none() && destination.sweep.is_some();
        let last = topology.last_change(no, store.last_sequence(no)?);
        Ok(Self { table, is_history: destination.mode.is_history(), loaded: None, before, last, is_newly_loaded })
    }

    /// The question about the upsert table that a rebuild replaces.
    pub(crate) fn of_old_table(table: &QualifiedName, store: &DynStore<'_>) -> Result<Self, RunError> {
        let before = store.versions(table)?;
        Ok(Self { table: table.clone(), is_history: false, loaded: None, before, last: None, is_newly_loaded: false })
    }

    /// Makes the answer remember the columns of `plan`.
    pub(crate) fn add_columns(&mut self, plan: &TargetTable) {
        self.loaded = Some(plan.columns.iter().map(|column| column.name.to_lowercase()).collect());
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Intact,
    /// An empty table has replaced one that was never loaded. Only its definition can be wrong.
    StillEmpty,
    /// The table or some of its partitions were replaced, perhaps by a complete copy.
    Replaced,
    /// It has lost writes.
    WentBack,
    /// It has its partitions, but a column has probably lost its values.
    ColumnReplaced,
}

impl Verdict {
    /// What this means for a target that loads into the table.
    pub(crate) const fn event(self, no: TargetNo) -> Option<TableEvent> {
        match self {
            Self::Intact | Self::StillEmpty => None,
            Self::Replaced => Some(TableEvent::ReplacedInDoris(no)),
            Self::WentBack => Some(TableEvent::WentBack(no)),
            Self::ColumnReplaced => Some(TableEvent::ColumnReplaced(no)),
        }
    }
}

pub(crate) struct Found {
    pub(crate) versions: Versions,
    pub(crate) verdict: Verdict,
    /// The table's present definition, unless it is intact.
    pub(crate) definition: Option<Box<FoundTable>>,
    /// Why its columns could not be read.
    pub(crate) unread_columns: Option<String>,
}

pub(crate) enum Answer {
    Found(Found),
    /// The column check reports this.
    Missing,
    /// Doris rejects the statement permanently.
    Rejected(String),
    Failed(String),
    /// No answer has arrived in the time of a health check.
    Slow,
}

impl Answer {
    pub(crate) const fn may_have_lost_data(&self) -> bool {
        matches!(
            self,
            Self::Found(Found { verdict: Verdict::Replaced | Verdict::WentBack | Verdict::ColumnReplaced, .. })
        )
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Difference {
    None,
    LowerVersion,
    /// A partition has a new ID, although an older one is still there.
    PartlyReplaced,
    /// No ID is left.
    Replaced,
}

/// Lists the most recently written partitions, which any restore affects, and the last one, which a retention drops last.
fn remembered(mut partitions: Vec<PartitionVersion>, last: Option<i64>) -> Versions {
    let all = if partitions.len() > REMEMBERED { sums(partitions.iter()) } else { None };

    let newest = partitions.iter().max_by_key(|it| &it.name).map(|it| it.id);
    partitions.sort_by_cached_key(|it| (Some(it.id) == newest, it.version > 1, it.time.clone(), it.name.clone()));
    let partitions = partitions.into_iter().rev().take(REMEMBERED).map(|it| (it.name, it.id, it.version)).collect();
    Versions { partitions, all, last, columns: Vec::new() }
}

fn sums<'p>(partitions: impl Iterator<Item = &'p PartitionVersion> + Clone) -> Option<PartitionSums> {
    let sum = |value: fn(&PartitionVersion) -> u64| partitions.clone().map(value).fold(0, u64::wrapping_add);
    Some(PartitionSums {
        oldest: partitions.clone().min_by_key(|it| &it.name)?.id,
        up_to: partitions.clone().max_by_key(|it| &it.name)?.name.clone(),
        names: sum(|it| name_hash(&it.name)),
        ids: sum(|it| it.id),
        versions: sum(|it| it.version),
    })
}

/// The sums tell nothing if a partition was dropped, or added for an earlier period.
fn compare_sums(before: &PartitionSums, now: &[PartitionVersion]) -> Difference {
    let Some(now) = sums(now.iter().filter(|it| it.name <= before.up_to)) else { return Difference::None };
    if now.oldest != before.oldest || now.names != before.names {
        Difference::None
    } else if now.ids != before.ids {
        Difference::PartlyReplaced
    } else if now.versions < before.versions {
        Difference::LowerVersion
    } else {
        Difference::None
    }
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
            before.all.as_ref().map_or(Difference::None, |all| compare_sums(all, now))
        }
    } else if gone.is_empty() || !has_writes(before) && now.iter().all(|it| it.version <= 1) {
        Difference::None
    } else {
        Difference::Replaced
    }
}

/// Whether each partition is for a later period than all remembered ones, as after a retention has dropped those.
fn has_only_later_periods(before: &Versions, now: &[PartitionVersion]) -> bool {
    let follows = |name: &str| before.partitions.iter().all(|(old, ..)| old.len() == name.len() && **old < *name);
    !now.is_empty() && now.iter().all(|it| follows(&it.name))
}

pub(crate) async fn ask(client: &DorisClient, question: &Question) -> Result<Answer, SinkError> {
    let (database, table) = question.table.parts();
    let before = question.before.clone().unwrap_or_default();
    let mut now = client.catalog().partition_versions(database, table).await?;
    if now.as_ref().is_some_and(|now| compare(&before, now) != Difference::None) {
        // The session may have moved to an FE that is behind.
        client.catalog().catch_up().await?;
        now = client.catalog().partition_versions(database, table).await?;
    }
    let Some(now) = now else { return Ok(Answer::Missing) };
    let is_replaced =
        !before.partitions.is_empty() && before.partitions.iter().all(|(_, id, _)| now.iter().all(|it| it.id != *id));
    let was_loaded = question.last > before.last || question.is_newly_loaded;
    let verdict = match compare(&before, &now) {
        Difference::None if !is_replaced => Verdict::Intact,
        // The table was empty at both checks.
        Difference::None if !was_loaded => Verdict::StillEmpty,
        // In decoupled mode, each FE caches versions.
        Difference::LowerVersion if client.catalog().cluster().await?.is_cloud() => Verdict::Intact,
        Difference::LowerVersion => Verdict::WentBack,
        // The retention has dropped all remembered partitions. That would be a gap, since such a history cannot be compared.
        Difference::None | Difference::Replaced
            if question.is_history
                && has_only_later_periods(&before, &now)
                && client.catalog().has_retention(database, table).await? =>
        {
            Verdict::Intact
        }
        Difference::None | Difference::PartlyReplaced | Difference::Replaced => Verdict::Replaced,
    };

    let definition = match verdict {
        Verdict::Intact => None,
        _ => client.catalog().find_table(database, table).await?.map(Box::new),
    };
    let columns = if verdict == Verdict::Intact { before.columns } else { Vec::new() };
    let versions = Versions { columns, ..remembered(now, question.last) };
    Ok(Answer::Found(Found { versions, verdict, definition, unread_columns: None }))
}

/// Adds a table's columns to its answer. If Doris does not tell them, the next check compares with the same ones.
pub(crate) async fn ask_columns(client: &DorisClient, question: &Question, answer: &mut Answer) {
    let Answer::Found(found) = answer else { return };
    let before = &found.versions.columns;
    let wanted = match &question.loaded {
        Some(loaded) => loaded.iter().collect(),
        None => before.iter().map(|(name, _)| name).collect(),
    };

    match replaced_columns::read(client, &question.table, wanted, SLOW).await {
        Ok(Some(now)) => {
            let may_have_values = found.verdict == Verdict::Intact && has_writes(&found.versions);
            if may_have_values && replaced_columns::is_replaced(before, &now) {
                found.verdict = Verdict::ColumnReplaced;
            }
            found.versions.columns = now;
        }
        Ok(None) => {}
        Err(error) => found.unread_columns = Some(chain(&error)),
    }
}

/// Completes the `answers` to the first `questions`, until `limit` has passed.
async fn check_columns(client: &DorisClient, questions: &[Question], answers: &mut [Answer], limit: Duration) {
    let began = Instant::now();
    for (questions, answers) in questions.chunks(AT_ONCE).zip(answers.chunks_mut(AT_ONCE)) {
        let asked = questions.iter().zip(answers).map(|(question, answer)| ask_columns(client, question, answer));
        join_all(Vec::from_iter(asked)).await;
        if began.elapsed() >= limit {
            return;
        }
    }
}

fn answer_or_error(result: Result<Answer, SinkError>) -> Answer {
    match result {
        Ok(answer) => answer,
        Err(e) if e.is_retryable() => Answer::Failed(chain(&e)),
        Err(e) => Answer::Rejected(chain(&e)),
    }
}

async fn ask_in_time(client: &DorisClient, question: &Question) -> Answer {
    timeout(SLOW, Box::pin(ask(client, question))).await.map_or(Answer::Slow, answer_or_error)
}

/// Answers one question. Only the read timeout of each statement limits the time.
pub(crate) async fn check_patiently(client: &DorisClient, question: &Question) -> Answer {
    let asked = async {
        client.catalog().catch_up().await?;
        ask(client, question).await
    };
    let mut answer = answer_or_error(asked.await);
    Box::pin(ask_columns(client, question, &mut answer)).await;
    answer
}

/// Answers the first `questions`, until `limit` has passed. The session must have caught up with the master FE.
pub(crate) async fn check(client: &DorisClient, questions: &[Question], limit: Duration) -> Vec<Answer> {
    let mut answers = check_partitions(client, questions, limit).await;
    Box::pin(check_columns(client, questions, &mut answers, limit)).await;
    answers
}

async fn check_partitions(client: &DorisClient, questions: &[Question], limit: Duration) -> Vec<Answer> {
    let began = Instant::now();
    let has_baseline = |question: &&Question| question.before.is_some();
    let mut lister = None;
    if questions.iter().filter(has_baseline).count() > AT_ONCE {
        lister = timeout(SLOW, Box::pin(client.catalog().partition_lister(SLOW))).await.ok().and_then(Result::ok);
    }

    let mut answers = Vec::new();
    for group in questions.chunks(AT_ONCE) {
        let tables = Vec::from_iter(group.iter().filter(has_baseline).map(|question| question.table.parts()));
        let mut lists = match &mut lister {
            Some(lister) => Box::pin(lister.list(&tables)).await.into_iter(),
            None => Vec::new().into_iter(),
        };

        for question in group {
            let answer = match question.before.as_ref().and_then(|before| if_intact(question, before, lists.next()?)) {
                Some(answer) => answer,
                None if began.elapsed() >= limit && !answers.is_empty() => return answers,
                None => ask_in_time(client, question).await,
            };
            answers.push(answer);
        }
        if began.elapsed() >= limit {
            break;
        }
    }

    if let Some(lister) = lister {
        lister.close().await;
    }
    answers
}

/// The answer for a table that still has a remembered partition, and no difference. Any other needs [`ask`].
fn if_intact(question: &Question, before: &Versions, now: Vec<PartitionVersion>) -> Option<Answer> {
    let is_same_table = before.partitions.iter().any(|(_, id, _)| now.iter().any(|it| it.id == *id));
    if !is_same_table || compare(before, &now) != Difference::None {
        return None;
    }

    let versions = Versions { columns: before.columns.clone(), ..remembered(now, question.last) };
    Some(Answer::Found(Found { versions, verdict: Verdict::Intact, definition: None, unread_columns: None }))
}

/// The check of a start or a stop.
pub(crate) async fn check_briefly(client: &DorisClient, questions: &[Question], limit: Duration) -> Vec<Answer> {
    if questions.is_empty() || !catches_up(client, limit).await {
        return Vec::new();
    }
    check(client, questions, limit).await
}

/// Like [`check_briefly`], but asks about several tables at once. Opening their sessions can take seconds.
pub(crate) async fn check_concurrently(client: &DorisClient, questions: &[Question], limit: Duration) -> Vec<Answer> {
    if questions.is_empty() || !catches_up(client, limit).await {
        return Vec::new();
    }

    let began = Instant::now();
    let Ok(answers) = each_table(client, StartStep::default(), Vec::from_iter(questions), |question| async move {
        let answer = if began.elapsed() < limit { Some(ask_in_time(client, question).await) } else { None };
        Ok::<_, Infallible>(answer)
    })
    .await;

    let mut answers = Vec::from_iter(answers.into_iter().map_while(|answer| answer));
    Box::pin(check_columns(client, questions, &mut answers, limit)).await;
    answers
}

async fn catches_up(client: &DorisClient, limit: Duration) -> bool {
    matches!(timeout(limit, Box::pin(client.catalog().catch_up())).await, Ok(Ok(())))
}

/// The versions of a table that the pipeline has just replaced. After an error, the next health check reads them.
pub(crate) async fn baseline(client: &DorisClient, table: &QualifiedName) -> Option<Versions> {
    let read = async {
        client.catalog().catch_up().await?;
        client.catalog().partition_versions(&table.database, &table.table).await
    };
    let partitions = timeout(BRIEFLY.1, Box::pin(read)).await.ok()?.ok()??;
    Some(remembered(partitions, None))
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
    fn a_retention_leaves_only_later_periods() {
        for (before, now, expected) in [
            ("p2025:1:2 p2026:2:2", "p2027:3:2", true),
            ("p2025:1:2 p2026:2:2", "p2026:3:2 p2027:4:2", false),
            ("a:1:2", "p2027:3:2", false),
            ("p2026:2:2", "", false),
        ] {
            let before = remembered(partitions(before), None);
            assert_eq!(has_only_later_periods(&before, &partitions(now)), expected, "{now}");
        }
    }

    #[test]
    fn a_change_of_an_old_partition_is_found_among_many() {
        let recent = Vec::from_iter((20..30).map(|n| format!("p{n}:{n}:2"))).join(" ");
        let before = remembered(partitions(&format!("p10:1:5 p12:2:5 p14:3:5 {recent}")), None);
        for (what, changed, expected) in [
            ("loads and a new period", "p10:1:6 p12:2:5 p14:3:9 p30:30:2", Difference::None),
            ("a late row for a new period", "p10:1:5 p12:2:5 p13:31:2 p14:3:5", Difference::None),
            ("a retention", "p14:3:5", Difference::None),
            ("a retention and late rows", "p10:31:2 p12:32:2 p14:3:5", Difference::None),
            ("a truncation", "p10:1:5 p12:31:1 p14:3:5", Difference::PartlyReplaced),
            ("a truncation and a new period", "p10:1:5 p12:31:9 p14:3:5 p30:32:2", Difference::PartlyReplaced),
            ("a restore in place", "p10:1:4 p12:2:5 p14:3:5", Difference::LowerVersion),
        ] {
            assert_eq!(compare(&before, &partitions(&format!("{changed} {recent}"))), expected, "{what}");
        }
    }

    #[test]
    fn only_lost_writes_are_a_difference() {
        for (what, before, now, expected) in [
            ("loads", "t:1:5", "t:1:9", Difference::None),
            ("a rename", "t:1:5", "u:1:5", Difference::None),
            ("a restore in place", "t:1:5", "t:1:4", Difference::LowerVersion),
            ("a truncation and more loads", "t:1:5", "t:2:9", Difference::Replaced),
            ("a swap", "t:1:5", "backup:2:5", Difference::Replaced),
            ("a truncation of an empty table", "t:1:1", "t:2:1", Difference::None),
            ("a restore of an emptied table", "t:1:1", "t:2:5", Difference::Replaced),
            ("the first partition", "", "p1:1:2", Difference::None),
            ("a retention", "p1:1:9 p2:2:2", "p2:2:2", Difference::None),
            ("a retention and a late row", "p1:1:9 p2:2:2", "p1:3:2 p2:2:2", Difference::None),
            ("a truncated partition", "p1:1:9 p2:2:2", "p1:1:9 p2:3:1", Difference::PartlyReplaced),
        ] {
            let before = remembered(partitions(before), None);
            assert_eq!(compare(&before, &partitions(now)), expected, "{what}");
        }
    }
}
