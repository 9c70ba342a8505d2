//! Finds out which loads of a quarantined target reached Doris after its resume point was stored.

use std::time::Duration;

use millstream_doris_sink::client::RowSet;
use millstream_doris_sink::txn::TxnStatus;
use millstream_doris_sink::{DorisClient, Label, SinkError};

use crate::checkpoint::resume::Stop;
use crate::delivery::{LoadRecord, TableMode, TargetState, sink_mode};
use crate::pipeline::clock::unix_seconds;
use crate::reason::StopReason;
use crate::topology::Destination;

/// A load's timeout in seconds. After this time, a request that Doris has not seen can no longer arrive.
const REQUEST_LIFETIME: u64 = 600;

pub(super) enum Verdict {
    Resume(Box<TargetState>),
    /// Whether the target can resume is not known yet, for the given reason.
    Later(String),
    Never(String),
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

/// Decides whether a quarantined target can resume, and from which position. `had_rows` says that some checkpoint has
/// listed a load for the target. The last checkpoint must already be recovered.
pub(super) async fn settle(
    client: &DorisClient,
    destination: &Destination,
    stop: &Stop,
    had_rows: bool,
) -> Result<Verdict, SinkError> {
    let (database, table) = (&*destination.name.database, &*destination.name.table);
    let rows = RowSet::new((database, table), sink_mode(destination.mode), destination.shard.as_deref());
    let mut progress = stop.point.progress.clone();
    if client.describe_table(database, table).await?.is_none()
        || had_rows && !progress.state.done.is_empty() && !client.has_any(rows).await?
    {
        return Ok(Verdict::Never("its table in Doris was dropped or emptied".to_owned()));
    }
    let may_be_in_flight = destination.quarantine().is_some_and(|why| {
        let was_answered = StopReason::of_marked(&why.reason) == Some(StopReason::LoadRefused) && stop.slice.is_none();
        !was_answered && unix_seconds() < why.since.saturating_add(REQUEST_LIFETIME)
    });
    let mut statuses = Vec::new();
    for load in &progress.loads {
        let status = final_status(client, database, load).await?;
        if status == TxnStatus::Committed
            || status != TxnStatus::Visible && load.txn == LoadRecord::AHEAD && may_be_in_flight
        {
            return Ok(Verdict::Later(format!("its load {} may still become visible", load.label)));
        }
        statuses.push(status);
    }
    if destination.mode == TableMode::Upsert {
        // Advance past the visible loads, except for a shard: its merged table's load may have been resent under the
        // same label without this shard's rows.
        progress.advance(
            statuses.iter().take_while(|status| **status == TxnStatus::Visible && destination.shard.is_none()).count(),
        );
        progress.state.may_hold_more |= !progress.loads.is_empty()
            || stop.point.progress.loads.last().is_some_and(|load| load.seq.1 < stop.last_sequence);
        return Ok(Verdict::Resume(Box::new(progress.state)));
    }
    // Doris expires old labels, but the sequence numbers in an append target still show which loads arrived.
    let mut after = None;
    while let Some((first, last)) = progress.loads.first().map(|load| load.seq) {
        after = Some(last);
        if !client.has_any(rows.after(first.checked_sub(1)).up_to(after)).await? {
            break;
        }
        progress.advance(1);
    }
    if after.is_some_and(|after| after < stop.last_sequence)
        && client.has_any(rows.after(after).up_to(Some(stop.last_sequence))).await?
    {
        return Ok(Verdict::Never("its history has rows after a load that was lost".to_owned()));
    }
    Ok(Verdict::Resume(Box::new(progress.state)))
}
