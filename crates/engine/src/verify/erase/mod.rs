//! Implements `millstream erase`. It runs like a verification pass, one target at a time, so a restart continues it.
//!
//! | Rule | Without it |
//! |---|---|
//! | The stream passes the source's position first | a delete arrives later, with the row's values |
//! | The source is asked again after the highest sequence number is read | a row that was inserted meanwhile is erased |
//! | A key that has another row now loses only its selected versions | a current row leaves the history |
//! | All versions of any other key go in one statement | an earlier version becomes the current row |
//! | A target is done when a new count, in a new list of tables, finds nothing | a rebuild has copied the rows elsewhere |

mod doubts;
mod former;
mod job;
mod keys;
mod prune;
mod records;
mod tables;

use std::sync::Arc;

use crate::checkpoint::Doubt;
use crate::config::helper_names::belongs_to;
use crate::expr::condition::Condition;
use crate::name::QualifiedName;
use crate::topology::Topology;
use crate::verify::append::{self, JournalReader};
use crate::verify::context::{Context, Described};
use crate::verify::link::Halt;
use crate::verify::receipt::FORMER;
use crate::verify::report::{Erase, Stage, TargetReport};
use crate::verify::subject::Subject;
use crate::verify::upsert::range::{self, Selection};
use crate::verify::{files, gaps};
use job::{Job, LiveTarget};

/// Erases or counts the selected rows of the pass's current target.
pub(super) async fn attempt(
    context: &mut Context,
    journal: &mut JournalReader,
    report: &TargetReport,
    erase: &Erase,
) -> Result<(), Halt> {
    let condition = context.options.range().map_err(Halt::Final)?.unwrap_or_else(Condition::always);
    if report.table == FORMER {
        return Box::pin(former::erase(context, &condition, erase)).await;
    }
    // A table that the source has just dropped is among the former ones.
    if erase.before.is_none() && is_gone(context, report).await? {
        return Ok(());
    }

    let described = context.describe(report).await?;
    if erase.is_confirmed {
        // A background comparison would see the rows go. Its findings may also have their values.
        context.progress.state(|state| {
            state.dequeue(|queued| queued.is_same_target(report));
            Some(())
        });
    }
    if let Some(time) = &erase.before {
        return Box::pin(prune::prune(context, journal, report, described, time, erase.is_confirmed)).await;
    }

    let mut job = prepare(context, report, &described, &condition).await?;
    let left = job.count(context).await?;
    if !erase.is_confirmed {
        return if left == 0 { job.refuse_other_case(context).await } else { Ok(()) };
    }

    if left > 0 {
        if report.mode.is_history() {
            let ranges = job.history_ranges(context).await?;
            Box::pin(append::open(context, described.clone(), journal, &ranges)).await?;
        }
        job.remove(context).await?;
    }
    if report.mode.is_history() {
        Box::pin(append::recount(context, described.clone(), journal)).await?;
    }

    if context.describe(report).await?.form != described.form {
        return Err(Halt::Changed("the table was altered or rebuilt".to_owned()));
    }
    job.confirm(context).await
}

/// Adds the receipt of a finished pass to the state directory, since its command may have ended before it.
pub(super) fn keep_receipt(context: &Context) {
    let ended = context.progress.state(|state| {
        let sweep = state.once.as_mut().filter(|sweep| sweep.current().is_none())?;
        if let Some(receipt) = &mut sweep.receipt {
            receipt.keys.clear();
            receipt.ended.clear();
            receipt.key_changes.clear();
        }
        if !sweep.options.erase.as_ref()?.is_confirmed {
            return None;
        }

        let tables = sweep.options.tables.join(" ");
        let reason = sweep.targets.iter().find_map(|report| match &report.outcome.stage {
            Stage::Unfinished(reason) | Stage::Refused(reason) => Some(reason.clone()),
            Stage::Open | Stage::Done => None,
        });
        state.unfinished_erasures.remove(&tables);
        state.unfinished_erasures.extend(reason.clone().map(|reason| (tables, reason)));
        Some((sweep.receipt_json(), reason))
    });
    context.progress.shared.save();
    let Some((receipt, reason)) = ended else { return };

    tracing::warn!(result = receipt.get("result").and_then(|it| it.as_str()), reason, "`millstream erase` has ended");
    if let Err(reason) = files::append(&context.progress.shared.dir, files::ERASURES, &format!("{receipt}\n")) {
        tracing::warn!(%reason, "cannot save the receipt of `millstream erase`");
    }
}

async fn is_gone(context: &Context, report: &TargetReport) -> Result<bool, Halt> {
    let table = report.table.clone();
    let target = report.target.clone();
    let name = context.link.call(move |stream, _| {
        let mut names = stream.dispatcher.topology().sources().map(|(name, _)| name);
        let name = gaps::find(stream.dispatcher, &table, &target).map(|(name, _)| name);
        Ok(Some(name.or_else(|| names.find(|name| name.to_string() == table)).cloned()))
    });
    match name.await {
        Some(name) => context.source.lacks_table(&name).await,
        None => Ok(true),
    }
}

async fn prepare(
    context: &mut Context,
    report: &TargetReport,
    described: &Described,
    condition: &Condition,
) -> Result<Job, Halt> {
    let subject = &described.subject;
    let selection = range::select(context, described, condition)?;
    refuse_present_rows(context, subject, &selection).await?;

    let mut watch = context.watch(subject, None).await?;
    let mut since = None;
    while watch.pause_for_rounds(&mut since).await {
        watch.check().await?;
    }
    watch.wait_for_loads(|mark| mark.complete).await?;

    let of = Arc::clone(subject);
    let old_tables = context.link.call(move |stream, _| Ok(Some(old_tables(stream.dispatcher.topology(), &of))));
    let old_tables = old_tables.await.map_err(|reason| Halt::Away(reason.to_owned()))?;

    let mut job = Job::of(report, subject, selection.renamed.clone());
    let rows = job.rows(&job.target, report.mode);
    let up_to = context.link.setup.client.sql().sample(rows, &format!("MAX({})", rows.sequence())).await?;
    refuse_present_rows(context, subject, &selection).await?;

    let up_to = up_to.and_then(|text| text.parse().ok()).unwrap_or(0);
    let columns = subject.mapping.schema().columns.iter().map(|column| column.name.clone()).collect();
    job.live = Some(LiveTarget { condition: selection.stored, up_to, columns });
    job.old_tables = old_tables;
    job.search(context).await?;
    Ok(job)
}

async fn refuse_present_rows(context: &Context, subject: &Subject, selection: &Selection) -> Result<(), Halt> {
    if context.source.sample(&subject.table.access, "1", &selection.source_sql).await?.is_some() {
        return Err(Halt::Final("the source still has selected rows. Delete them there first".to_owned()));
    }
    Ok(())
}

/// The dated tables that the state lists for a target, which may have an earlier name. Fails while the target's rows
/// may still be copied.
fn old_tables(topology: &Topology, subject: &Subject) -> Result<Vec<QualifiedName>, &'static str> {
    let name = QualifiedName::of(&subject.table.schema);
    let source = topology.source(&name).map_err(|_| "the table is being replaced")?;
    let notes = topology.target_notes(subject.no).map_err(|_| "the table is being replaced")?;

    let is_its_shadow = |other: &QualifiedName| {
        let is_its = belongs_to(&other.table).is_some_and(|(of, _)| *of == *name.table);
        is_its && other.database == name.database && topology.is_shadow(other)
    };
    if topology.sources().any(|(other, _)| is_its_shadow(other)) {
        return Err("an online migration is copying the table");
    }
    if notes.dropped.as_ref().is_some_and(|it| it.is_pending) {
        return Err("the rows of a dropped partition are being moved");
    }
    if notes.comparison.doubt.is_some_and(Doubt::is_due) {
        return Err("an automatic comparison may still repair the target");
    }

    // Each of the others is erased with its own target, or else with the first.
    let targets = Vec::from_iter(topology.targets_of(source));
    let is_first = targets.first().is_some_and(|(no, _)| *no == subject.no);
    let has_target = |old: &QualifiedName| targets.iter().any(|(_, it)| tables::is_dated(old, &it.name));
    Ok(source.notes.old_tables.iter().filter(|old| is_first && !has_target(old)).cloned().collect())
}
