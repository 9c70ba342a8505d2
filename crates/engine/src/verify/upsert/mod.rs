//! Verifies an upsert target: splits it into cells (key ranges), compares them, and repairs differences on request.

mod expected;
mod findings;
mod keys;
mod live;
mod order;
pub(super) mod range;
mod rewrite;
mod rows;
mod scan;
mod shaped;
mod spellings;

use std::sync::Arc;

use millstream_doris_sink::internal::verify::{Layout, SinkKey, SinkRange};

use self::shaped::ShapedRows;
use crate::cascades::Work;
use crate::config::SnapshotMode;
use crate::name::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::mapping::periods::Retention;
use crate::snapshot::pool::TableReader;
use crate::verify::context::{Context, Described};
use crate::verify::gaps;
use crate::verify::link::{Halt, Setup};
use crate::verify::proof;
use crate::verify::report::{BEING_REBUILT, count};
use live::Live;
use rows::{Omitted, Rows};

/// The preferred number of cells per table, subject to the size limits in `CELL_ROWS`.
const CELLS: u64 = 100;
const CELL_ROWS: (u64, u64) = (10_000, 100_000);

/// Verifies a target, resuming from the saved cursor.
pub(crate) async fn sweep(context: &mut Context, described: Described) -> Result<(), Halt> {
    if described.subject.mapping.has_row_id() {
        return compare_mirror(context, &described).await;
    }

    let mut rows = rows(&context.link.setup, &described)?;
    if !context.omits_rows {
        rows.omitted = Omitted::None;
    }
    context.source.learn_order(&rows.table).await?;
    if let Some(condition) = context.options.range().map_err(Halt::Final)? {
        range::restrict(context, &described, &mut rows, &condition).await?;
    }
    let ordered = rows.table.sql.order().is_key_order()
        && !described.subject.mapping.has_hashed_key()
        && described.subject.mapping.folds().next().is_none()
        && keys::is_ordered(&rows.table, context.has_epoch_dates());
    let total = context.doris.count(&rows.layout, &SinkRange::default()).await?;
    let bounds = bounds(context, &mut rows, total, ordered).await?;
    let progress = context.progress.clone();
    let options = context.options.clone();
    let is_round = context.link.lane.is_round();
    let needs_larger_queue = context.larger_queue(total).is_some();
    let may_omit_rows = !matches!(rows.omitted, Omitted::None);
    let left_out = Vec::from_iter(rows.layout.left_out().iter().map(|c| (c.column.clone(), c.reason.clone())));

    let mut live = Live::open(context, Arc::clone(&described.subject), rows, ordered).await?;
    let is_new = progress.with(|_, cursor| cursor.form.is_none());
    let is_bounded = is_new && ordered && !is_round && options.rows_per_second > 0;
    let end = if is_bounded { live.last_key().await? } else { None };
    let cannot_see = live.blind_spot();

    let cells = progress.with(|outcome, cursor| {
        if cursor.form.replace(described.form).is_none() {
            let all = [SinkRange { lo: None, hi: end }];
            let sample = options.sample.map(|_| options.choose(proof::cut(&all, &bounds)));
            let share = sample.as_ref().filter(|_| ordered).map(|cells| total.saturating_mul(count(cells.len())));
            cursor.expected =
                share.and_then(|rows| rows.checked_div(count(bounds.len()).saturating_add(1))).unwrap_or(total);
            cursor.left = sample.unwrap_or_else(|| all.to_vec());
        }
        cursor.read = if ordered { outcome.rows() } else { 0 };
        // Drop the findings of unfinished cells, which are compared again.
        outcome.findings.retain(|found| proof::find(&cursor.left, &SinkKey(found.bytes.clone())).is_none());
        outcome.columns_left_out = left_out;
        outcome.cannot_see = cannot_see;
        outcome.rows_in_doris = total;
        proof::cut(&cursor.left, &bounds)
    });

    if needs_larger_queue {
        return Err(Halt::Away("the table is larger than the source has estimated".to_owned()));
    }

    live.end = cells.last().and_then(|cell| cell.hi.clone());
    Box::pin(proof::compare(&mut live, &cells)).await?;
    if is_round {
        return live.wait_for_loads().await;
    }

    live.record_findings().await;
    let marked = live.count_marked().await?;
    if options.repair {
        Box::pin(live.repair_findings()).await?;
    }
    let dropped = if options.condition.is_some() { live.count_dropped().await? } else { 0 };
    progress.with(|outcome, _| {
        outcome.dropped = dropped;
        outcome.tally.kept = outcome.tally.kept.saturating_add(marked);
        outcome.is_inconclusive = may_omit_rows && outcome.tally.omitted > 0 || !outcome.columns_left_out.is_empty();
    });
    Ok(())
}

/// Compares the mirror of a table without a key as a whole. That does not show which rows differ, so only a rebuild
/// can repair it.
async fn compare_mirror(context: &mut Context, described: &Described) -> Result<(), Halt> {
    let rows = rows(&context.link.setup, described)?;
    let total = context.doris.count(&rows.layout, &SinkRange::default()).await?;
    context.progress.with(|_, cursor| (cursor.form, cursor.expected) = (Some(described.form), total));

    let is_ordered = false;
    let mut live = Live::open(context, Arc::clone(&described.subject), rows, is_ordered).await?;
    if Box::pin(live.compare_mirror()).await? {
        return Ok(());
    }

    // An automatic comparison that finds a difference starts a rebuild automatically.
    let is_requested = context.options.repair && !context.progress.is_automatic();
    let is_round = context.link.lane.is_round();
    if is_requested {
        // The swap of the rebuild closes the difference, so it must be recorded first.
        gaps::record_early(context).await;
    }

    let no = described.subject.no;
    let rebuild = context.link.call(move |stream, _| {
        let topology = stream.dispatcher.topology();
        let is_rebuilt = is_round || is_requested && topology.source_of(no).is_ok_and(|name| !topology.must_ask(name));
        if is_rebuilt {
            stream.dispatcher.note_mirror_differs(no);
        }
        Ok(Some(is_rebuilt))
    });
    let why = if rebuild.await { BEING_REBUILT } else { "the table has no key" };
    context.progress.with(|outcome, _| outcome.not_repaired = Some(why.to_owned()));
    Ok(())
}

/// What may still be wrong in a target after a cascade round has looked up rows by their foreign key values.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Left {
    Nothing,
    /// The current source rows were written, but outdated rows may remain because Doris cannot be searched by value.
    StaleRows,
    Anything,
}

/// Runs a cascade round for one target: looks up and repairs the rows with the foreign key values in `work`.
pub(crate) async fn repair_suspects(context: &mut Context, described: &Described, work: &Work) -> Result<Left, Halt> {
    // Each lookup of a hashed key that the source lacks would scan the table.
    if described.subject.mapping.has_hashed_key() && !(work.values.is_empty() && work.nulls.is_empty()) {
        return Ok(Left::Anything);
    }

    let rows = rows(&context.link.setup, described)?;
    let mut live = Live::open(context, Arc::clone(&described.subject), rows, true).await?;
    // Doris must have the rows that the cascades have changed, or the lookup would miss them.
    live.wait_for_loads().await?;
    let mut left = Left::Nothing;
    for (columns, values) in &work.values {
        left = left.max(if described.subject.mapping.has_row_id() {
            Box::pin(live.repair_mirror(columns, work, values)).await?
        } else {
            let sets_null = columns.iter().any(|column| work.sets_null(column));
            Box::pin(live.repair_values(columns, sets_null, values)).await?
        });
    }
    for zone in work.repeated_hours.iter().filter_map(|name| name.parse().ok()) {
        left = left.max(Box::pin(live.repair_repeated_hours(&zone)).await?);
    }
    for column in &work.nulls {
        // A mirror's rows cannot be looked up in the source.
        if described.subject.mapping.has_row_id() {
            return Ok(Left::Anything);
        }
        Box::pin(live.repair_nulls(column)).await?;
    }
    live.wait_for_loads().await.map(|()| left)
}

fn rows(setup: &Setup, Described { subject, found, dialect, .. }: &Described) -> Result<Rows, Halt> {
    let TableReader { schema, codec, sql } = &*subject.table.access;
    let shaped = subject.mapping.shape().map(|shape| ShapedRows::new(schema, shape));
    let mut layout = Layout::new(
        shaped.as_ref().map_or(schema, ShapedRows::compared),
        &subject.plan,
        found,
        &setup.encoding,
        dialect,
    )
    .map_err(|e| Halt::Failed(format!("column `{}` cannot be compared: {}", e.column, e.reason)))?
    .with_rules(&subject.values);
    layout.expect_nulls(&subject.encoder);
    let layout = match &shaped {
        Some(shaped) => shaped.restrict(layout),
        None => layout,
    };
    // Skip rows that are flagged as deleted. They remain even after `keep_deleted` is removed from the configuration.
    let has_marks = found.columns.iter().any(|column| column.name == DELETED_AT);
    let layout = if has_marks { layout.only_where_null(DELETED_AT) } else { layout };
    let omitted = match setup.config.snapshot.mode {
        SnapshotMode::Never => Omitted::All,
        _ if sql.is_filtered() => Omitted::Marked,
        _ => Omitted::None,
    };
    let defaults = Arc::clone(&subject.table.defaults);
    let converted = rows::converted(schema, &defaults);
    let names = converted.iter().filter_map(|ordinal| Some(schema.columns.get(*ordinal)?.name.as_str()));
    let trailing = usize::from(sql.is_filtered());
    let sql = sql.for_verification(names);
    let table = Arc::new(TableReader { schema: Arc::clone(schema), codec: codec.clone(), sql });
    let source = &QualifiedName::of(schema);
    let sink = &QualifiedName::new(&subject.plan.database, &subject.plan.table);
    let retention = Retention::of(&setup.config.layout(source, sink, setup.case), &subject.mapping);
    Ok(Rows { shaped, table, defaults, layout, omitted, retention, converted, trailing, range: None })
}

/// Chooses cell boundaries that give cells of similar size. Correctness does not depend on the choice.
async fn bounds(context: &mut Context, rows: &mut Rows, total: u64, ordered: bool) -> Result<Vec<SinkKey>, Halt> {
    let (cells, least) = match context.options.sample {
        Some(_) => (CELLS * 10, CELL_ROWS.0 / 1000),
        None => (CELLS, context.at_once(context.link.setup.config.snapshot.chunk_rows.min(CELL_ROWS.0))),
    };
    let size = total.div_ceil(cells).clamp(least, CELL_ROWS.1);
    let mut bounds = if total > size { context.doris.bounds(&rows.layout, size).await? } else { Vec::new() };
    bounds.retain(|key| !ordered || keys::bound(&rows.table, &mut rows.layout, key).is_some());
    Ok(bounds)
}
