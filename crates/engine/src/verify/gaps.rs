//! Connects comparisons with gaps: a difference opens one, an equal comparison may close one, and a gap that remains is
//! part of the result.

use std::collections::BTreeSet;

use crate::checkpoint::{Difference, Found, Remedy};
use crate::delivery::TargetNo;
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::status::gaps::Gap;
use crate::topology::{Compared, ComparedAs, Lack, TableEvent};
use crate::verify::context::Context;
use crate::verify::files::fingerprint;
use crate::verify::link::Link;
use crate::verify::report::{Finding, Kind, MAX_FINDINGS, Options, Outcome, Stage, TargetReport, count};
use crate::verify::state::{Slot, is_sampled};
use crate::verify::subject;

/// How many keys of a difference `status` shows.
const SHOWN_KEYS: usize = 3;
/// Up to this many findings are told apart from later ones, once the user has accepted them.
const HASHED_FINDINGS: usize = 1000;

/// The source table and the number of a reported target.
pub(super) fn find<'d>(dispatcher: &'d Dispatcher, table: &str, target: &str) -> Option<(&'d QualifiedName, TargetNo)> {
    let topology = dispatcher.topology();
    let mut sources = topology.sources().filter(|(name, _)| table.ends_with(&*name.table));
    let (name, source) = sources.find(|(name, _)| name.to_string() == table)?;
    let (no, _) = topology.targets_of(source).find(|(_, it)| it.name.to_string() == target)?;
    Some((name, no))
}

/// The number of a target, unless it is gone, stopped or being read again.
fn live(dispatcher: &Dispatcher, table: &str, target: &str) -> Option<TargetNo> {
    let (_, no) = find(dispatcher, table, target)?;
    dispatcher.target_by_number(no).filter(|target| !subject::is_being_read(dispatcher, target)).map(|_| no)
}

pub(super) async fn is_live(link: &Link, report: &TargetReport) -> bool {
    let table = report.table.clone();
    let target = report.target.clone();
    link.call(move |stream, _| Ok(Some(live(stream.dispatcher, &table, &target).is_some()))).await
}

/// The gap that a result has to mention. A difference that the result shows itself is left out.
fn open_gap(dispatcher: &Dispatcher, table: &str, target: &str, shows_difference: bool) -> Option<Gap> {
    let topology = dispatcher.topology();
    let (name, no) = find(dispatcher, table, target)?;
    let destination = topology.destination(no).ok()?;
    let is_mentioned = |lack: &Lack<'_>| match lack {
        Lack::Equality(_) if shows_difference => false,
        _ => lack.fails_runs() && !lack.awaits_comparison(),
    };

    let lack = topology.source(name).ok()?.lacks(destination).find(is_mentioned)?;
    Some(Gap::of(topology, name, destination, lack))
}

fn short_hash(of: &impl core::fmt::Debug) -> u32 {
    u32::try_from(fingerprint(of) >> 32).unwrap_or_default()
}

/// Identifies the findings. The ranges of a history change when its checksums are compacted, so only its rows are counted.
fn hashes(left: &[&Finding], remedy: Remedy) -> Vec<u32> {
    match remedy {
        Remedy::ReloadSchema => vec![0],
        Remedy::NewHistory => {
            let rows = left.iter().map(|found| found.rows_found.abs_diff(found.rows_expected).max(1));
            vec![short_hash(&rows.fold(0, u64::saturating_add))]
        }
        _ if left.len() > HASHED_FINDINGS => Vec::new(),
        _ => left.iter().map(|found| short_hash(&found.bytes)).collect(),
    }
}

/// Sums up the differences that are not repaired, if there are any.
fn found(TargetReport { mode, outcome, .. }: &TargetReport, options: &Options) -> Option<Found> {
    let remedy = outcome.remedy(*mode, options)?;
    let left = Vec::from_iter(outcome.findings.iter().filter(|found| !found.repaired));
    let keys = left.iter().map(|found| found.condition.clone()).filter(|key| !key.is_empty());
    let is_extra = |found: &&Finding| match found.kind {
        Kind::Extra | Kind::Doubled => true,
        Kind::Changed => found.key.is_empty(),
        Kind::Missing => false,
    };

    Some(Found {
        count: count(left.len().clamp(1, MAX_FINDINGS)),
        is_partial: outcome.stage != Stage::Done,
        keys: keys.take(SHOWN_KEYS).collect(),
        hashes: hashes(&left, remedy),
        has_extra_rows: left.iter().any(is_extra),
        remedy,
        range: range_hash(options),
    })
}

/// Identifies the condition of `--where`, whatever its spacing.
fn range_hash(options: &Options) -> Option<u32> {
    Some(short_hash(&options.range().ok()??))
}

/// Whether the user has accepted all that the current history's comparison has found.
pub(super) fn is_accepted(context: &Context, known: &Difference) -> bool {
    let found = current(context).and_then(|report| found(&report, &context.options));
    known.is_accepted && found.is_some_and(|found| found.is_within(&known.found))
}

/// Whether a range that is equal now has had all of the target's difference.
async fn covers_difference(context: &Context, report: &TargetReport) -> bool {
    let table = report.table.clone();
    let target = report.target.clone();
    let known = context.link.call(move |stream, _| {
        let notes =
            live(stream.dispatcher, &table, &target).and_then(|no| stream.dispatcher.topology().target_notes(no).ok());
        Ok(Some(notes.and_then(|notes| Some(notes.comparison.difference.as_ref()?.found.clone()))))
    });
    let Some(known) = known.await else { return false };

    let repaired = BTreeSet::from_iter(report.outcome.findings.iter().map(|found| short_hash(&found.bytes)));
    let is_listed = !known.is_partial && known.range.is_none() && !known.hashes.is_empty();
    known.range == range_hash(&context.options) || is_listed && known.hashes.iter().all(|it| repaired.contains(it))
}

fn current(context: &Context) -> Option<TargetReport> {
    context.progress.state(|state| state.slot(context.progress.slot)?.current().cloned())
}

/// Has the main loop apply a result, and close the gap with this ID. Returns the ID of the difference that this comparison
/// may close later.
async fn publish(
    context: &Context,
    report: &TargetReport,
    result: Option<ComparedAs>,
    gap: Option<u64>,
) -> Option<u64> {
    let Outcome { difference, doubt, .. } = report.outcome;
    let table = report.table.clone();
    let target = report.target.clone();
    let mut unreported = Some((result, gap));
    let mut is_own = false;

    let call = context.link.call(move |stream, loads| {
        let Some(no) = live(stream.dispatcher, &table, &target) else { return Ok(Some(difference)) };
        let known = stream.dispatcher.topology().target_notes(no)?.comparison.difference.as_ref().map(|it| it.id);
        let Some((result, gap)) = unreported.take() else {
            return Ok(Some(if is_own { known } else { difference }));
        };

        is_own = known == difference;
        loads.events.extend(gap.map(|gap| TableEvent::FoundEqual { target: no, gap }));
        if let Some(result) = result {
            let histories = stream.dispatcher.vouched_histories(no, !matches!(result, ComparedAs::Equal));
            loads.events.push(TableEvent::Compared(no, Box::new(Compared { difference, doubt, result, histories })));
        }
        // The main loop applies the events, and then repeats this call.
        Ok(loads.events.is_empty().then_some(difference))
    });
    call.await
}

/// Records the differences that the current target has shown so far. The pass of a large table takes days.
pub(super) async fn record_early(context: &Context) {
    let is_only_reported = context.progress.is_urgent() && !context.options.repair;
    if context.progress.is_automatic() && !is_only_reported {
        return;
    }

    let Some(report) = current(context) else { return };
    let Some(found) = found(&report, &Options { repair: false, ..context.options.clone() }) else { return };
    let id = publish(context, &report, Some(ComparedAs::DiffersSoFar(found)), None).await;

    context.progress.with(|outcome, _| outcome.difference = id);
    context.progress.state(|state| {
        state.proofs.note_difference(&report);
        Some(())
    });
}

/// Call this when the current target's comparison has ended with `stage`, before its result is published.
pub(super) async fn settle(context: &Context, stage: &Stage) {
    let Some(mut report) = current(context) else { return };
    report.outcome.stage = stage.clone();
    let outcome = &report.outcome;

    let slot = context.progress.slot;
    let is_sample = is_sampled(slot, &context.options, outcome);
    let is_complete = *stage == Stage::Done && !is_sample && outcome.skipped.is_none();
    let found = found(&report, &context.options);
    let shows_difference = found.is_some();

    let result = match found {
        Some(_) if slot == Slot::Check => None,
        Some(found) if context.progress.is_urgent() && context.options.repair => {
            // A pass that an error has ended is repeated.
            let is_decided = *stage == Stage::Done || found.remedy != Remedy::Repair;
            Some(if is_decided { ComparedAs::Unrepaired(found) } else { ComparedAs::Undecided })
        }
        Some(found) if is_sample => Some(ComparedAs::DiffersSoFar(Found { is_partial: true, ..found })),
        Some(found) => Some(ComparedAs::Differs(found)),
        None if *stage == Stage::Done && context.options.condition.is_some() => {
            let is_covered = covers_difference(context, &report).await;
            is_covered.then_some(ComparedAs::Repaired)
        }
        // After a takeover, a history's earlier loads have no checksums.
        None if !is_complete || outcome.not_compared > 0 => slot.is_background().then_some(ComparedAs::Undecided),
        None if outcome.findings.is_empty() => Some(ComparedAs::Equal),
        None => Some(ComparedAs::Repaired),
    };
    let gap = outcome.began_with_gap.filter(|_| is_complete && outcome.is_proof());
    publish(context, &report, result, gap).await;

    if *stage == Stage::Done && !slot.is_background() {
        let TargetReport { table, target, .. } = report;
        let call = context
            .link
            .call(move |stream, _| Ok(Some(open_gap(stream.dispatcher, &table, &target, shows_difference))));
        let remaining = call.await;
        context.progress.with(|outcome, _| outcome.gap = remaining);
    }
}
