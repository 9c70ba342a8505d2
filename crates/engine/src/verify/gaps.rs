//! Connects comparisons with gaps: an equal one may close its target's gap, and a gap that remains is part of the result.

use crate::delivery::TargetNo;
use crate::dispatch::Dispatcher;
use crate::schema::ident::QualifiedName;
use crate::status::gaps::Gap;
use crate::topology::{Lack, TableEvent};
use crate::verify::context::Context;
use crate::verify::report::TargetReport;

/// The source table and the number of a reported target.
fn find<'d>(dispatcher: &'d Dispatcher, table: &str, target: &str) -> Option<(&'d QualifiedName, TargetNo)> {
    let topology = dispatcher.topology();
    let mut sources = topology.sources().filter(|(name, _)| table.ends_with(&*name.table));
    let (name, source) = sources.find(|(name, _)| name.to_string() == table)?;
    let (no, _) = topology.targets_of(source).find(|(_, it)| it.name.to_string() == target)?;
    Some((name, no))
}

fn open_gap(dispatcher: &Dispatcher, table: &str, target: &str) -> Option<Gap> {
    let topology = dispatcher.topology();
    let (name, no) = find(dispatcher, table, target)?;
    let destination = topology.destination(no).ok()?;
    let mut lacks = topology.source(name).ok()?.lacks(destination);
    let lack = lacks.find(|lack| !lack.is_accepted() && *lack != Lack::Suspected)?;
    Some(Gap::of(topology, name, destination, lack))
}

/// Call this when a target's comparison is done, before its result is published.
pub(super) async fn settle(context: &Context, report: &TargetReport) {
    let is_complete = context.options.sample.is_none();
    let closed =
        context.progress.with(|outcome, _| outcome.began_with_gap.filter(|_| is_complete && outcome.is_proof()));

    let table = report.table.clone();
    let target = report.target.clone();
    let mut unreported = closed;
    let remaining = context.link.call(move |stream, loads| {
        if let Some(gap) = unreported.take()
            && let Some((_, target)) = find(stream.dispatcher, &table, &target)
        {
            // The main loop applies the event, and then repeats this call.
            loads.events.push(TableEvent::FoundEqual { target, gap });
            return Ok(None);
        }
        Ok(Some(open_gap(stream.dispatcher, &table, &target)))
    });

    let remaining = remaining.await;
    context.progress.with(|outcome, _| outcome.gap = remaining);
}
