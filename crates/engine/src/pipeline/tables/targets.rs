//! Builds the decoding information for a captured table's rows, and the encoders for its targets.

use std::sync::Arc;

use millstream_doris_sink::internal::{EventEncoder, RowEncoding, with_nulls};
use millstream_doris_sink::{Batch, EncodeOptions, InvalidDate, Mode, RowEncoder, TargetTable};

use crate::checkpoint::StoredTarget;
use crate::config::{self, Config, NameCase};
use crate::delivery::{TargetNo, TargetState};
use crate::dispatch::TableVersion;
use crate::error::RunError;
use crate::key::KeyRange;
use crate::key::{Collations, UnsupportedKey};
use crate::merge::GroupId;
use crate::name::QualifiedName;
use crate::planner::TableSpec;
use crate::reason::StopReason;
use crate::schema::shape::KeyReport;
use crate::sink::batch::account::RowAccount;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::batch::deferred::Deferred;
use crate::sink::batch::schedule::millis;
use crate::sink::batch::spill::{Pieces, Spilled};
use crate::sink::batch::throttle::Throttle;
use crate::sink::doris::commit::atomic::Staging;
use crate::sink::doris::reporting::error_log::ErrorLog;
use crate::sink::index::TableIndex;
use crate::topology::Topology;
use millstream_doris_sink::internal::SharedRecorder;

impl TableSpec {
    /// Builds the version of a table that is valid until its next schema change.
    pub(crate) fn version(
        &self,
        config: &Config,
        case: NameCase,
        collations: &Collations,
    ) -> Result<TableVersion, UnsupportedKey> {
        Ok(TableVersion {
            schema: Arc::clone(&self.schema),
            index: self.index.clone(),
            defaults: self.completing(),
            details: Arc::clone(&self.details),
            row_end: self.row_end(),
            unseen: self.unseen(),
            access: Arc::new(self.access(config, case, collations)?),
        })
    }
}

pub(in crate::pipeline) fn source_of<'t>(
    table: Option<&'t TableSpec>,
    target: &StoredTarget,
) -> Result<&'t TableSpec, RunError> {
    table.ok_or_else(|| {
        StopReason::StateDamaged.stopped(format!("{}.{} has no schema", &target.source.database, &target.source.table))
    })
}

/// Returns the Doris table definition that a target needs. `visible` is the name that readers see, if the target is
/// being rebuilt under another name.
pub(crate) fn planned(
    table: Option<&TableSpec>,
    target: &StoredTarget,
    visible: Option<&String>,
) -> Result<TargetTable, RunError> {
    let table = source_of(table, target)?;
    let mapping = table.mapping(
        &QualifiedName::new(&target.sink.database, visible.map_or(&*target.sink.table, String::as_str)),
        target.mode,
    )?;
    table.plan(&mapping, &target.sink, target.mode)
}

/// How values are written for the sink.
pub(crate) fn encode_options(config: &Config) -> EncodeOptions {
    let config::Sink::Doris(doris) = &config.sink else { return EncodeOptions::default() };
    let invalid_date = match doris.on_invalid_date {
        config::OnInvalidDate::Fail => InvalidDate::Fail,
        config::OnInvalidDate::Null => InvalidDate::Null,
        config::OnInvalidDate::Epoch => InvalidDate::Epoch,
    };
    let string_limit = doris.string_limit.unwrap_or(millstream_doris_sink::internal::STRING_LIMIT);
    EncodeOptions { invalid_date, format: doris.base_format(), binary: doris.binary, string_limit }
}

/// The dropped columns that a history or a merged table still has. Doris would give new rows their default.
fn dropped_columns(topology: &Topology, no: TargetNo, plan: &TargetTable) -> Result<Vec<String>, RunError> {
    let notes = &topology.source(topology.source_of(no)?)?.notes;
    let destination = topology.destination(no)?;
    let mut dropped = match plan.mode {
        Mode::Append if destination.rebuild.is_none() => notes.target(&destination.name).kept.of(Mode::Append).clone(),
        Mode::Upsert if plan.is_merged() => notes.dropped_columns(&destination.name),
        _ => Vec::new(),
    };
    dropped.retain(|name| plan.columns.iter().all(|column| column.name.to_lowercase() != name.to_lowercase()));
    Ok(dropped)
}

/// Builds a target's encoder and batch for the rows of `table`, starting at `at`. The caller assigns the target to a
/// group.
pub(crate) fn output(
    config: &Config,
    pipeline: u64,
    table: &TableSpec,
    no: TargetNo,
    topology: &Topology,
    at: TargetState,
    errors: Option<&ErrorLog>,
) -> Result<AttachedTarget, RunError> {
    let destination = topology.destination(no)?;
    let mode = destination.mode;
    let QualifiedName { database, table: visible } = destination.name.clone();

    // A key log has the keys exactly as its upsert target stores them.
    let logged = topology.logged_by(no);
    let form = logged.unwrap_or(destination);

    let mut mapping = table.mapping(&form.name, form.mode)?;
    if errors.is_some() {
        mapping.tolerate_faults();
    }
    if config.shapes().has_bytewise_rows && form.mode.has_unique_key() && config.sink.doris().is_some() {
        mapping.expect_bytewise_rows();
    }
    let partition_column = mapping.partition_by().map(|(column, _)| column);
    let source = topology.source_of(no)?;
    let recorder = errors.map(|errors| errors.recorder(source, &form.name, partition_column));
    if form.mode.has_unique_key()
        && let Some(doris) = config.sink.doris()
    {
        let has_epoch_dates = doris.on_invalid_date == config::OnInvalidDate::Epoch;
        mapping = mapping.check_keys(&table.schema, has_epoch_dates, recorder.clone().map(|it| -> KeyReport { it }));
    }
    let schema = mapping.schema();

    // The snapshot does not remove rows that Doris already had, so a delete must be sent even if the snapshot has not
    // reached its key. With `keep_deleted`, the delete also has the row's last values, which a rebuild cannot read.
    let keeps_deleted =
        destination.rebuild.is_some() && mapping.shape().is_some_and(|shape| shape.keep_deleted.is_some());
    let gets_old_rows = mode.has_unique_key()
        && at.done.is_empty()
        && !table.needs_full_scan()
        && (keeps_deleted || topology.source(topology.source_of(no)?)?.notes.keeps_rows);
    let stays_current = at.done != [KeyRange::default()] && topology.takes_every_change(no)?;

    let mut staging = None;
    let (writer, columns) = match &config.sink {
        config::Sink::Jsonl(_) => {
            let encoder = Box::new(EventEncoder::new(schema, &EncodeOptions::default(), table.values(&mapping, mode)));
            (Writer::Jsonl { encoder }, String::new())
        }
        config::Sink::Doris(doris) => {
            let mut plan = match logged {
                Some(logged) => table.key_log(&mapping, &logged.name, &visible)?,
                None => table.plan(&mapping, &QualifiedName::new(&database, destination.loads_into()), mode)?,
            };
            let dropped = dropped_columns(topology, no, &plan)?;
            staging = Staging::of(doris, pipeline, no, &plan, &dropped).map(Arc::new);
            plan.staged = staging.is_some();
            let options = encode_options(config);
            let auto = config.chooses_format();
            let mut values = table.values(&mapping, form.mode);
            values.shard = table.shard(&QualifiedName::new(&database, &visible)).map(str::to_owned);
            values.bad_values = recorder.map(|it| -> SharedRecorder { it });
            let encoder = RowEncoder::new(schema, &plan, RowEncoding { options, rules: values, auto });
            let columns = with_nulls(encoder.columns_header(&plan), &dropped);
            (Writer::Doris { encoder, batch: Batch::new(mode), plan: Arc::new(plan) }, columns)
        }
    };

    let throttle = match config.own_interval(
        &QualifiedName::of(&table.schema),
        &QualifiedName::new(&database, &visible),
        table.case,
    ) {
        Some(interval) => Throttle::with_own_interval(millis(interval)),
        None => Throttle::every(millis(config.sink.flush().interval)),
    };

    Ok(AttachedTarget {
        no,
        shared_lane: None,
        mode,
        throttle,
        database: database.to_string(),
        table: destination.loads_into().to_owned(),
        visible: visible.to_string(),
        columns,
        staging,
        source: TableIndex::default(),
        group: GroupId(0),
        writer,
        mapping,
        last: TargetState { may_hold_more: at.may_hold_more || gets_old_rows || stays_current, ..at },
        dirty: false,
        loads: 0,
        spilled: Spilled::default(),
        long: Pieces::default(),
        deferred: Deferred::default(),
        is_skipped_by_epoch: false,
        gate: topology.gate(no),
        partial_updates: false,
        created: false,
        has_scan_rows: false,
        has_rows_from_alter: false,
        has_just_finished_snapshot: false,
        filled_in: 0,
        sealed_state: None,
        repeats_keys: false,
        account: RowAccount::default(),
    })
}
