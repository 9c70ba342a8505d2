//! The content of a pipeline's state, and its encoding as keys and values.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::Position;
use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

use crate::checkpoint::migrate::{CURRENT_FORMAT, FORMAT};
use crate::checkpoint::schema::{self, StoredTable};
use crate::checkpoint::table_keys::TABLE;
use crate::checkpoint::{RECORD, StoreError, decode, encode};
use crate::delivery::{EpochRecord, SourceOffset, TargetKind, TargetNo, TargetOffset, TargetState};
use crate::merge::XaCheckpoint;
use crate::name::QualifiedName;

pub(super) const ERA: &str = "era";
const PIPELINE: &str = "pipeline";
pub(crate) const REPLICA_UUID: &str = "replica_uuid";
pub(crate) const NAME: &str = "name";
pub(crate) const SOURCE: &str = "source";
pub(crate) const STREAM: &str = "stream";
pub(crate) const XA: &str = "xa";
const TARGET: &str = "target/";
pub(super) const RESYNC: &str = "resync/";

/// The source server, and the position at which reading started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceState {
    /// `@@server_uuid`.
    pub server_uuid: String,
    /// The binlog position at which the pipeline started on this server, as (file, offset). No chunk is opened before
    /// the stream has passed it.
    pub fence: Option<(String, u64)>,
}

impl SourceState {
    /// Returns the state for the current server, whose binlog ends at `end`. If the server has changed, the old start
    /// position is meaningless and `end` replaces it.
    #[must_use]
    pub fn followed(before: Option<&Self>, server_uuid: &str, end: &Position) -> Self {
        match before {
            Some(same) if same.server_uuid == server_uuid => same.clone(),
            _ => Self { server_uuid: server_uuid.to_owned(), fence: Some((end.file.to_string(), end.offset)) },
        }
    }

    /// Returns the binlog position that the stream must pass before any chunk is opened.
    #[must_use]
    pub fn fence(&self) -> Option<Position> {
        self.fence.as_ref().map(|(file, offset)| Position::new(file.as_str(), *offset))
    }
}

/// One target table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredTarget {
    /// The target's number.
    pub target: TargetNo,
    /// Source database and table.
    pub source: QualifiedName,
    /// Target database and table.
    pub sink: QualifiedName,
    /// Whether it is an upsert or an append target.
    pub mode: Mode,
    /// The target's binlog position, and the key ranges that its snapshot has completed.
    pub state: TargetState,
    /// Set while the target is quarantined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quarantine: Option<Quarantine>,
    /// Whether the target must be emptied before the next load.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub emptying: bool,
}

/// Why a target is quarantined, and since which position. Its rows are correct up to that position. Only a resync can
/// add the later changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quarantine {
    /// The last committed position.
    pub at: TargetOffset,
    /// The cause: the error from Doris with the first lines of its error log, or the value that cannot be stored.
    pub reason: String,
    /// The time of the quarantine, in Unix seconds.
    pub since: u64,
}

/// A request to resync a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResyncRequest {
    /// The source table's database.
    pub database: String,
    /// The source table.
    pub table: String,
    /// Whether its targets are emptied first.
    pub truncate: bool,
}

impl ResyncRequest {
    pub(crate) fn new(name: &QualifiedName, truncate: bool) -> Self {
        Self { database: name.database.to_string(), table: name.table.to_string(), truncate }
    }

    pub(crate) fn key(&self) -> String {
        resync_key(&self.database, &self.table)
    }
}

/// The complete durable state of a pipeline.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredState {
    /// The pipeline ID: 64 random bits that are generated once and are part of every label.
    pub pipeline: u64,
    /// The replica UUID that this pipeline presents to the source.
    pub replica_uuid: String,
    /// The pipeline's configured name.
    pub name: String,
    /// The era of the last start.
    pub era: u32,
    /// The source, once connected.
    pub source: Option<SourceState>,
    /// The position of the stream.
    pub stream: TargetOffset,
    /// The XA state needed to restart at that position.
    pub xa: XaCheckpoint,
    /// Captured tables.
    pub tables: Vec<StoredTable>,
    /// Targets.
    pub targets: Vec<StoredTarget>,
    /// The checkpoint of the last epoch.
    pub record: Option<EpochRecord>,
    /// Pending resync requests.
    pub resync: Vec<ResyncRequest>,
}

/// The kinds of a state's targets.
#[derive(Clone, Debug, Default)]
pub(crate) struct TargetKinds {
    mirrors: BTreeSet<TargetNo>,
}

impl TargetKinds {
    pub(crate) fn of(&self, target: TargetNo, mode: Mode) -> TargetKind {
        TargetKind::of(mode, !self.mirrors.contains(&target))
    }
}

impl StoredState {
    /// The column names of each table.
    pub(crate) fn columns(&self) -> BTreeMap<QualifiedName, Vec<String>> {
        self.tables.iter().map(|table| (QualifiedName::of(&table.schema), table.column_names())).collect()
    }

    pub(crate) fn kinds(&self) -> TargetKinds {
        let keyless = self.tables.iter().map(|table| &table.schema).filter(|schema| schema.key.is_empty());
        let keyless = BTreeSet::from_iter(keyless.map(QualifiedName::of));
        let is_mirror = |it: &&StoredTarget| it.mode.holds_current_rows() && keyless.contains(&it.source);
        TargetKinds { mirrors: self.targets.iter().filter(is_mirror).map(|target| target.target).collect() }
    }

    /// The source tables whose targets are all quarantined.
    pub(crate) fn left_out(&self) -> BTreeSet<QualifiedName> {
        let sources = |out| {
            self.targets.iter().filter(|t| t.quarantine.is_some() == out).map(|t| &t.source).collect::<BTreeSet<_>>()
        };
        sources(true).difference(&sources(false)).map(|name| (*name).clone()).collect()
    }

    /// Returns the XA state for a stream that resumes at `begin`.
    #[must_use]
    pub fn xa_at(&self, begin: &SourceOffset) -> &XaCheckpoint {
        match &self.record {
            Some(record) if !begin.is_superset(&record.next.passed) => &record.xa.previous,
            _ => &self.xa,
        }
    }

    /// The state of a new pipeline.
    #[must_use]
    pub fn new(pipeline: u64, replica_uuid: String, name: String) -> Self {
        Self {
            pipeline,
            replica_uuid,
            name,
            era: 0,
            source: None,
            stream: TargetOffset::default(),
            xa: XaCheckpoint::default(),
            tables: Vec::new(),
            targets: Vec::new(),
            record: None,
            resync: Vec::new(),
        }
    }
}

pub(crate) fn target_key(target: TargetNo) -> String {
    format!("{TARGET}{:010}", target.0)
}

pub(crate) fn is_target(key: &str) -> bool {
    key.starts_with(TARGET)
}

// A NUL cannot be part of a name, so two tables never share a key.
pub(crate) fn table_key(database: &str, table: &str) -> String {
    format!("{TABLE}{database}\0{table}")
}

pub(crate) fn resync_key(database: &str, table: &str) -> String {
    format!("{RESYNC}{database}\0{table}")
}

/// Encodes the pipeline ID.
pub(crate) fn pipeline(number: u64) -> Result<(String, String), StoreError> {
    encode(PIPELINE, &format!("{number:016x}"))
}

pub(crate) fn write(state: &StoredState) -> Result<Vec<(String, String)>, StoreError> {
    let mut batch = vec![
        encode(FORMAT, &CURRENT_FORMAT)?,
        pipeline(state.pipeline)?,
        encode(REPLICA_UUID, &state.replica_uuid)?,
        encode(NAME, &state.name)?,
        encode(ERA, &state.era)?,
        encode(STREAM, &state.stream)?,
        encode(XA, &state.xa)?,
    ];
    if let Some(source) = &state.source {
        batch.push(encode(SOURCE, source)?);
    }
    for table in &state.tables {
        let key = table_key(&table.schema.database, &table.schema.table);
        batch.push(encode(&key, &schema::to_stored(table))?);
    }
    for target in &state.targets {
        batch.push(encode(&target_key(target.target), target)?);
    }
    if let Some(record) = &state.record {
        batch.push(encode(RECORD, record)?);
    }
    Ok(batch)
}

pub(crate) fn read(values: &BTreeMap<String, String>) -> Result<StoredState, StoreError> {
    let need = |key: &str| {
        values.get(key).ok_or_else(|| StoreError::Corrupt { key: key.to_owned(), reason: "it is missing".to_owned() })
    };
    let found: u32 = decode(FORMAT, need(FORMAT)?)?;
    if found != CURRENT_FORMAT {
        return Err(StoreError::Format { found, known: CURRENT_FORMAT });
    }
    let pipeline: String = decode(PIPELINE, need(PIPELINE)?)?;
    let pipeline = u64::from_str_radix(&pipeline, 16)
        .map_err(|e| StoreError::Corrupt { key: PIPELINE.to_owned(), reason: e.to_string() })?;
    let mut tables = Vec::new();
    let mut targets = Vec::new();
    let mut resync = Vec::new();
    for (key, text) in values {
        if key.starts_with(TABLE) {
            tables.push(schema::from_stored(decode(key, text)?, key)?);
        } else if key.starts_with(TARGET) {
            targets.push(decode(key, text)?);
        } else if key.starts_with(RESYNC) {
            resync.push(decode(key, text)?);
        }
    }
    Ok(StoredState {
        pipeline,
        replica_uuid: decode(REPLICA_UUID, need(REPLICA_UUID)?)?,
        name: decode(NAME, need(NAME)?)?,
        era: decode(ERA, need(ERA)?)?,
        source: values.get(SOURCE).map(|t| decode(SOURCE, t)).transpose()?,
        stream: decode(STREAM, need(STREAM)?)?,
        xa: values.get(XA).map_or_else(|| Ok(XaCheckpoint::default()), |t| decode(XA, t))?,
        tables,
        targets,
        record: super::shards::read_record(values)?,
        resync,
    })
}
