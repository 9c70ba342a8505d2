//! Finds out which loads of a quarantined target reached Doris after its resume point was stored.

use std::time::Duration;

use millstream_doris_sink::internal::{RowSet, Shard};
use millstream_doris_sink::{DorisClient, Label, SinkError, TxnStatus};

use crate::checkpoint::resume::Stop;
use crate::clock::unix_seconds;
use crate::delivery::{LoadRecord, TargetKind, TargetState};
use crate::reason::StopReason;
use crate::sink::doris::saved::unanswered::request_lifetime;
use crate::source::identity::SourceFacts;
use crate::topology::Destination;

/// An upsert target below this compressed size in bytes (about 1 GiB in the source) is rebuilt after
/// `FAILURES_BEFORE_REBUILD` failed attempts to resume. The row that Doris rejects may have been corrected since.
const SMALL_TABLE: u64 = 200 << 20;
const FAILURES_BEFORE_REBUILD: u32 = 3;

/// What is known of a quarantined target.
pub(in crate::pipeline::driver) struct Candidate {
    pub(in crate::pipeline::driver) stop: Stop,
    pub(in crate::pipeline::driver) destination: Destination,
    /// The highest sequence number that a checkpoint has listed for the target.
    pub(in crate::pipeline::driver) last_sequence: Option<i64>,
    /// The sequence number at which the pipeline last emptied the target.
    pub(in crate::pipeline::driver) emptied_at: Option<i64>,
    pub(in crate::pipeline::driver) may_rebuild: bool,
    pub(in crate::pipeline::driver) kind: TargetKind,
    /// Whether its loads commit whenever their requests arrive.
    pub(in crate::pipeline::driver) is_one_phase: bool,
}

impl Candidate {
    pub(in crate::pipeline::driver) async fn examine(
        &self,
        client: &DorisClient,
        binlogs: &SourceFacts,
    ) -> Result<(Verdict, Content), SinkError> {
        let Self { stop, destination, .. } = self;
        let never = |why| Ok((Verdict::Never(why), Content::Intact));

        if self.may_rebuild && stop.failures >= FAILURES_BEFORE_REBUILD {
            let sizes = client.catalog().partition_sizes(&destination.name.database, &destination.name.table).await?;
            if sizes.iter().map(|size| size.bytes).sum::<u64>() < SMALL_TABLE {
                return never(format!("{} attempts to resume have failed at the same position", stop.failures));
            }
        }

        let passed = &stop.point.progress.offset().passed;
        if stop.point.xa.read_from.as_ref().is_some_and(|from| binlogs.has_purged(from)) || binlogs.has_purged(passed) {
            return never("the source no longer has those binlogs".to_owned());
        }

        let found = content(client, destination, stop, self.last_sequence, self.emptied_at).await?;
        if found == Content::Lost {
            return Ok((Verdict::Never("its table in Doris was dropped or emptied".to_owned()), found));
        }

        let statuses = match final_statuses(client, destination, stop, self.is_one_phase).await? {
            Ok(statuses) => statuses,
            Err(why) => return Ok((Verdict::Later(why), found)),
        };
        match self.kind {
            TargetKind::Upsert => Ok((resume_upsert(destination, stop, &statuses), found)),
            TargetKind::Mirror => resume_mirror(client, destination, stop, &statuses, found).await,
            TargetKind::History => Ok((resume_history(client, destination, stop).await?, found)),
        }
    }
}

pub(in crate::pipeline::driver) enum Verdict {
    Resume(Box<TargetState>),
    /// Whether the target can resume is not known yet, for the given reason.
    Later(String),
    Never(String),
}

/// What Doris has of a quarantined target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::pipeline::driver) enum Content {
    Intact,
    /// No rows, and signs that the source has removed them. A `DELETE` in Doris leaves the same signs, so the target is
    /// compared with the source after it has resumed.
    Emptied,
    /// It is not certain whether a load of deletes has arrived, so the target is compared after it has resumed.
    Uncertain,
    Lost,
}

/// Finds out whether the target still has its rows. `last` and `emptied_at` are as in [`Candidate`].
async fn content(
    client: &DorisClient,
    destination: &Destination,
    stop: &Stop,
    last: Option<i64>,
    emptied_at: Option<i64>,
) -> Result<Content, SinkError> {
    let table = (&*destination.name.database, &*destination.name.table);
    let progress = &stop.point.progress;
    let rows = RowSet::new(table, destination.mode, destination.shard.as_deref());

    if client.catalog().describe_table(table.0, table.1).await?.is_none() {
        return Ok(Content::Lost);
    }
    if last.is_none() || progress.state.done.is_empty() || client.sql().has_any(rows).await? {
        return Ok(Content::Intact);
    }

    let is_uncertain = progress.loads.iter().any(|load| Some(load.seq.1) == last);
    if last < emptied_at || is_uncertain && emptied_at.is_some() {
        return Ok(Content::Emptied);
    }

    // A deleted row leaves a delete marker until a base compaction. TRUNCATE leaves none.
    let deleted = match rows.shard {
        Some(name) => client.sql().max_shard_sequence(Shard::new(table, name), rows.mode).await?,
        None => client.sql().max_sequence(table.0, table.1, rows.mode).await?,
    };
    Ok(if deleted.is_some() { Content::Emptied } else { Content::Lost })
}

/// Aborts a load if it is still open, and returns its final transaction status.
async fn final_status(client: &DorisClient, database: &str, load: &LoadRecord) -> Result<TxnStatus, SinkError> {
    // A shard's batch has no label until it is combined into a load for the merged table.
    let Ok(label) = load.label.parse::<Label>() else { return Ok(TxnStatus::Aborted) };
    for _ in 0..20 {
        match client.label_status(database, label).await? {
            TxnStatus::Prepare | TxnStatus::PreCommitted => drop(client.abort_label(database, label).await?),
            TxnStatus::Committed => tokio::time::sleep(Duration::from_millis(100)).await,
            status => return Ok(status),
        }
    }
    Ok(TxnStatus::Committed)
}

/// The final status of each load after the resume point, or why one is not known yet. No other target may need them.
async fn final_statuses(
    client: &DorisClient,
    destination: &Destination,
    stop: &Stop,
    is_one_phase: bool,
) -> Result<Result<Vec<TxnStatus>, String>, SinkError> {
    let database = &*destination.name.database;

    // A load that was sent ahead of its checkpoint may be missing from the stored list of unanswered ones.
    let may_be_in_flight = destination.quarantine().is_some_and(|why| {
        let was_answered = StopReason::of_marked(&why.reason) == Some(StopReason::LoadRefused) && !stop.is_paused;
        is_one_phase && !was_answered && unix_seconds() < why.since.saturating_add(request_lifetime().as_secs())
    });

    let mut statuses = Vec::new();
    for load in &stop.point.progress.loads {
        if let Ok(label) = load.label.parse() {
            client.settle_load(database, label, request_lifetime()).await?;
        }
        let status = final_status(client, database, load).await?;
        if status == TxnStatus::Committed
            || status != TxnStatus::Visible && load.txn == LoadRecord::AHEAD && may_be_in_flight
        {
            return Ok(Err(format!("its load {} may still become visible", load.label)));
        }
        statuses.push(status);
    }
    Ok(Ok(statuses))
}

/// Decides from which position a mirror resumes. It must get no change twice, and its loads commit in order.
async fn resume_mirror(
    client: &DorisClient,
    destination: &Destination,
    stop: &Stop,
    statuses: &[TxnStatus],
    content: Content,
) -> Result<(Verdict, Content), SinkError> {
    let mut progress = stop.point.progress.clone();
    let name = &destination.name;

    // Doris forgets labels, but each row and each delete marker has its sequence number.
    let last = client.sql().max_sequence(&name.database, &name.table, destination.mode).await?;
    let has_arrived =
        |(load, status): (&LoadRecord, &TxnStatus)| *status == TxnStatus::Visible || Some(load.seq.0) <= last;
    let arrived = progress.loads.iter().zip(statuses).rposition(has_arrived).map_or(0, |at| at.saturating_add(1));

    let next = progress.loads.get(arrived).zip(statuses.get(arrived));
    if next.is_none() && progress.loads.last().is_some_and(|load| load.seq.1 < stop.last_sequence) {
        return Ok((Verdict::Never("too many of its loads have an unknown outcome".to_owned()), content));
    }

    // Compaction removes delete markers, so a load of only deletes can leave no trace.
    let is_uncertain =
        next.is_some_and(|(load, status)| load.txn == LoadRecord::AHEAD && *status != TxnStatus::Aborted);
    progress.advance(arrived);
    Ok((Verdict::Resume(Box::new(progress.state)), if is_uncertain { Content::Uncertain } else { content }))
}

/// Decides from which position an upsert target resumes.
fn resume_upsert(destination: &Destination, stop: &Stop, statuses: &[TxnStatus]) -> Verdict {
    // Advance past the visible loads, except for a shard: its merged table's load may have been resent under the
    // same label without this shard's rows.
    let visible = statuses.iter().take_while(|status| **status == TxnStatus::Visible).count();
    let mut progress = stop.point.progress.clone();
    progress.advance(if destination.shard.is_none() { visible } else { 0 });

    progress.state.may_hold_more |= !progress.loads.is_empty()
        || stop.point.progress.loads.last().is_some_and(|load| load.seq.1 < stop.last_sequence);
    Verdict::Resume(Box::new(progress.state))
}

/// Decides whether a history can resume, and from which position.
async fn resume_history(client: &DorisClient, destination: &Destination, stop: &Stop) -> Result<Verdict, SinkError> {
    let rows = RowSet::new(destination.name.parts(), destination.mode, destination.shard.as_deref());
    let mut progress = stop.point.progress.clone();

    // Doris expires old labels, but the sequence numbers in an append target still show which loads arrived.
    let mut after = None;
    while let Some((first, last)) = progress.loads.first().map(|load| load.seq) {
        after = Some(last);
        if !client.sql().has_any(rows.after(first.checked_sub(1)).up_to(after)).await? {
            break;
        }
        progress.advance(1);
    }

    if after.is_some_and(|after| after < stop.last_sequence)
        && client.sql().has_any(rows.after(after).up_to(Some(stop.last_sequence))).await?
    {
        return Ok(Verdict::Never("its history has rows after a load that was lost".to_owned()));
    }
    Ok(Verdict::Resume(Box::new(progress.state)))
}
