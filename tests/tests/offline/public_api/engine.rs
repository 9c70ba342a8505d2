// Written by .ci/api: do not edit.

use super::is;

mod since_44d15e7 {
use super::is;
use bytes::{Bytes};
use clap::{Args, Parser, Subcommand, ValueEnum};
use millstream_binlog::{Charset, Column, ColumnValue, Date, DateTime, Error as millstream_binlog_Error, EventType, Gtid, GtidSet, MariaGtid, Position, Row, TableSchema, Time, Timestamp};
use millstream_binlog::event::{Query};
use millstream_doris_sink::{Binary, ClientOptions, Format as millstream_doris_sink_Format, GroupCommit};
use millstream_engine::binlog_cmd::{Amount, BinlogArgs, Error, Filter, Format, GtidFilter, Input, Live, LiveStart, Offset, Options, Summary, TableCount, TableFilter, Tls, TypeFilter, When};
use millstream_engine::checkpoint::{Again, Backend, FileBackend, MemoryBackend, Quarantine, ResyncRequest, SourceState, Store, StoreError, StoredState, StoredTable, StoredTarget};
use millstream_engine::cli::{CheckArgs, Cli, Command, Failure, LogFormat, ResyncArgs, RunArgs, SetArgs, StatusArgs};
use millstream_engine::config::{Address, Backfill, Config, ConfigError, Delivery, Doris, Flush, HostPort, HttpEndpoint, Jsonl, NameCase, OnExisting, OnInvalidDate, OnPoison, Password, Pattern, Problem, Route, Routes, Sink, Snapshot, SnapshotMode, Source, SourceUrl, SslMode, Start, TableMode, TablePatterns, TableRule, TableRules, Target, TargetClash, Template, Until};
use millstream_engine::control_cmd::{Setting};
use millstream_engine::delivery::{CommitPermit, Coordinate, Delivery as delivery_Delivery, EpochRecord, Extra, Inconsistent, LoadAction, LoadEnd, LoadFate, LoadId, LoadRecord, LogPlace, MoveStep, Partial, Passed, PrecommitAge, RecoveryPlan, Sealed, SourceKind, Step, TargetChange, TargetNo, TargetPlan, TargetState, TxnFact, TxnId, Waiting, XaChange, TableMode as _};
use millstream_engine::key::{Collation, Collations, KeyCodec, KeyError, KeyValue, UnsupportedKey, WeighedPart};
use millstream_engine::merge::{Broken, ChangeKind, ChunkId, Covered, Decision, DropRule, Entry, Key, KeyRange, Merge, Onto, Opening, RangeSet, RangeState, Rules, TableId, Verdict, Waits, Watermark, XaBook, XaCommit, XaDecided, XaPlace, XaPlaces, Xid};
use millstream_engine::pipeline::{Quarantined, Report, RunError, RunErrorKind, RunOptions};
use millstream_engine::pipeline::control::protocol::{Reply, Request, Resync, Speed, Status, TableState, TableStatus};
use millstream_engine::pipeline::hooks::{Action, Hook, Hooks, Pause, Place, Point, Subject};
use millstream_engine::preflight::{Checked, Refused};
use millstream_engine::schema::catalog::{Catalog, CatalogError, CatalogTable, UniqueIndex};
use millstream_engine::schema::column_type::{ColumnRow};
use millstream_engine::schema::ddl::{Captured, Classified, SkipRule, TableName, Verdict as ddl_Verdict, Xid as ddl_Xid};
use millstream_engine::schema::default::{ColumnDefault, DefaultRow};
use millstream_engine::snapshot::{ReadError};
use millstream_engine::snapshot::dialect::{Dialect, DialectFacts};
use millstream_engine::snapshot::fence::{Fence};
use millstream_engine::snapshot::reader::{ChunkRows, ChunkTable};
use millstream_engine::snapshot::sql::{Dive, TableSql};
use millstream_engine::snapshot::values::{Mismatch};
use millstream_engine::stream::{Batch, RawEvent, ScanError, SourceReader, StreamEnd, StreamPlan};
use millstream_wire::{Compression, ConnectOptions, Connection, Dialer, Error as millstream_wire_Error, Row as millstream_wire_Row, Rows, ServerVersion, Value};
use redb::{StorageBackend};
use serde::{Deserialize, Serialize};
use std::borrow::{Borrow, Cow};
use std::collections::{BTreeMap, BTreeSet};
use std::error::{Error as error_Error};
use std::fmt::{Debug, Display};
use std::future::{Future};
use std::hash::{Hash};
use std::io::{Error as io_Error, Result as io_Result, Write};
use std::ops::{Deref};
use std::path::{Path, PathBuf};
use std::pin::{Pin};
use std::str::{FromStr};
use std::sync::{Arc};
use std::time::{Duration};

const _: () = { // millstream_engine::binlog_cmd::Amount
fn fields(x: &mut Amount) { is::<&mut u64>(&mut x.events); is::<&mut u64>(&mut x.bytes);  }
fn has1(x: Amount) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::binlog_cmd::BinlogArgs
fn fields(x: BinlogArgs) -> BinlogArgs { match x { BinlogArgs { sources, format, stats, tables, types, start_time, stop_time, gtid, exclude_gtid, start_pos, stop_pos, from, from_gtid, follow, password_file, ssl_mode, ssl_ca, allow_public_key_retrieval, server_id } => BinlogArgs { sources: is::<Vec<PathBuf>>(sources), format: is::<Format>(format), stats: is::<bool>(stats), tables: is::<Vec<String>>(tables), types: is::<Vec<String>>(types), start_time: is::<Option<When>>(start_time), stop_time: is::<Option<When>>(stop_time), gtid: is::<Option<GtidFilter>>(gtid), exclude_gtid: is::<Option<GtidFilter>>(exclude_gtid), start_pos: is::<Option<Offset>>(start_pos), stop_pos: is::<Option<Offset>>(stop_pos), from: is::<Option<LiveStart>>(from), from_gtid: is::<Option<String>>(from_gtid), follow: is::<bool>(follow), password_file: is::<Option<PathBuf>>(password_file), ssl_mode: is::<Tls>(ssl_mode), ssl_ca: is::<Option<PathBuf>>(ssl_ca), allow_public_key_retrieval: is::<bool>(allow_public_key_retrieval), server_id: is::<Option<u32>>(server_id) } } }
fn options(a: &BinlogArgs) -> Result<Options, Error> { BinlogArgs::options(a) }
fn has1(x: BinlogArgs) -> impl Send + Sync + Unpin + Debug + Args { x }
};
const _: () = { // millstream_engine::binlog_cmd::Error
fn variants(x: Error) -> Error {
match x {
Error::Usage(a) => Error::Usage(is::<String>(a)),
Error::Open { file, source } => Error::Open { file: is::<String>(file), source: is::<io_Error>(source) },
Error::Event { file, offset, event, inner, source } => Error::Event { file: is::<String>(file), offset: is::<u64>(offset), event: is::<Option<EventType>>(event), inner: is::<bool>(inner), source: is::<millstream_binlog_Error>(source) },
Error::NoTable { file, offset, event, table_id, live } => Error::NoTable { file: is::<String>(file), offset: is::<u64>(offset), event: is::<EventType>(event), table_id: is::<u64>(table_id), live: is::<bool>(live) },
Error::Server { at, doing, source } => Error::Server { at: is::<String>(at), doing: is::<&'static str>(doing), source: is::<millstream_wire_Error>(source) },
Error::Output(a) => Error::Output(is::<io_Error>(a)),
x => x,
} }
fn is_broken_pipe(a: &Error) -> bool { Error::is_broken_pipe(a) }
const fn is_usage(a: &Error) -> bool { Error::is_usage(a) }
fn has1(x: Error) -> impl Send + Sync + Unpin + Debug + error_Error + Display + From<io_Error> { x }
};
const _: () = { // millstream_engine::binlog_cmd::Filter
fn fields(x: &mut Filter) { is::<&mut Option<TableFilter>>(&mut x.tables); is::<&mut Option<When>>(&mut x.start_time); is::<&mut Option<When>>(&mut x.stop_time); is::<&mut Option<GtidFilter>>(&mut x.gtids); is::<&mut Option<GtidFilter>>(&mut x.exclude_gtids); is::<&mut Option<TypeFilter>>(&mut x.types);  }
fn has1(x: Filter) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::binlog_cmd::Format
fn variants(x: Format) -> Format {
match x {
Format::Text => Format::Text,
Format::Json => Format::Json,
Format::None => Format::None,
} }
fn has1(x: Format) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq + ValueEnum { x }
};
const _: () = { // millstream_engine::binlog_cmd::GtidFilter
fn variants(x: GtidFilter) -> GtidFilter {
match x {
GtidFilter::MySql(a) => GtidFilter::MySql(is::<GtidSet>(a)),
GtidFilter::Maria(a) => GtidFilter::Maria(is::<Vec<(MariaGtid, u64)>>(a)),
x => x,
} }
fn has1(x: GtidFilter) -> impl Send + Sync + Unpin + Clone + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::binlog_cmd::Input
fn variants(x: Input) -> Input {
match x {
Input::Stdin => Input::Stdin,
Input::File(a) => Input::File(is::<PathBuf>(a)),
x => x,
} }
fn expand(a: &[PathBuf]) -> Result<Vec<Input>, Error> { Input::expand(a) }
fn has1(x: Input) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::binlog_cmd::Live
fn fields(x: &mut Live) { is::<&mut ConnectOptions>(&mut x.connect); is::<&mut String>(&mut x.at); is::<&mut LiveStart>(&mut x.start); is::<&mut bool>(&mut x.follow); is::<&mut u32>(&mut x.server_id);  }
fn has1(x: Live) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::binlog_cmd::LiveStart
fn variants(x: LiveStart) -> LiveStart {
match x {
LiveStart::Current => LiveStart::Current,
LiveStart::Earliest => LiveStart::Earliest,
LiveStart::Position(a) => LiveStart::Position(is::<Position>(a)),
LiveStart::Gtids(a) => LiveStart::Gtids(is::<String>(a)),
x => x,
} }
fn has1(x: LiveStart) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::binlog_cmd::Offset
fn fields(x: Offset) -> Offset { match x { Offset { file, pos } => Offset { file: is::<Option<String>>(file), pos: is::<u64>(pos) } } }
fn has1(x: Offset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::binlog_cmd::Options
fn fields(x: &mut Options) { is::<&mut Vec<Input>>(&mut x.inputs); is::<&mut Option<Live>>(&mut x.live); is::<&mut Filter>(&mut x.filter); is::<&mut Format>(&mut x.format); is::<&mut bool>(&mut x.stats); is::<&mut Option<Offset>>(&mut x.start_pos); is::<&mut Option<Offset>>(&mut x.stop_pos);  }
fn has1(x: Options) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::binlog_cmd::Summary
fn fields(x: &mut Summary) { is::<&mut Amount>(&mut x.read); is::<&mut u64>(&mut x.transactions); is::<&mut Amount>(&mut x.shown); is::<&mut u64>(&mut x.opened_bytes); is::<&mut u64>(&mut x.checksums); is::<&mut u64>(&mut x.rows); is::<&mut u64>(&mut x.values); is::<&mut BTreeMap<EventType, Amount>>(&mut x.types); is::<&mut Vec<TableCount>>(&mut x.tables); is::<&mut BTreeMap<&'static str, u64>>(&mut x.skipped); is::<&mut Vec<String>>(&mut x.notes); is::<&mut Duration>(&mut x.elapsed);  }
fn has1(x: Summary) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::binlog_cmd::TableCount
fn fields(x: &mut TableCount) { is::<&mut String>(&mut x.database); is::<&mut String>(&mut x.table); is::<&mut u64>(&mut x.inserts); is::<&mut u64>(&mut x.updates); is::<&mut u64>(&mut x.deletes); is::<&mut u64>(&mut x.bytes);  }
fn has1(x: TableCount) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::binlog_cmd::TableFilter
fn parse<S: AsRef<str>>(a: &[S]) -> Result<TableFilter, String> { TableFilter::parse(a) }
fn has1(x: TableFilter) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Captured { x }
};
const _: () = { // millstream_engine::binlog_cmd::Tls
fn variants(x: Tls) -> Tls {
match x {
Tls::Disabled => Tls::Disabled,
Tls::Preferred => Tls::Preferred,
Tls::Required => Tls::Required,
Tls::VerifyCa => Tls::VerifyCa,
Tls::VerifyIdentity => Tls::VerifyIdentity,
} }
fn has1(x: Tls) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq + ValueEnum { x }
};
const _: () = { // millstream_engine::binlog_cmd::TypeFilter
fn parse<S: AsRef<str>>(a: &[S]) -> Result<TypeFilter, String> { TypeFilter::parse(a) }
fn has1(x: TypeFilter) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::binlog_cmd::When
fn fields(x: When) -> When { match x { When(a) => When(is::<u64>(a)) } }
const fn from_seconds(a: u32) -> When { When::from_seconds(a) }
fn has1(x: When) -> impl Send + Sync + Unpin + Copy + Debug + Ord + FromStr<Err = String> + Display { x }
};
const _: () = { // millstream_engine::binlog_cmd::run
fn run(a: &Options, b: &mut impl Write) -> (Summary, Result<(), Error>) { millstream_engine::binlog_cmd::run(a, b) }
};
const _: () = { // millstream_engine::checkpoint::Again
fn fields(x: Again) -> Again { match x { Again { changes, emptied } => Again { changes: is::<Vec<(TargetNo, TargetState, bool)>>(changes), emptied: is::<Vec<TargetNo>>(emptied) } } }
fn plan(a: &[StoredTarget], b: &[ResyncRequest], c: &mut BTreeMap<TargetNo, TargetState>) -> Again { Again::plan(a, b, c) }
fn has1(x: Again) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::checkpoint::Backend
fn bounds<X: Backend>(x: X) -> impl Send { x }
fn read<X: Backend>(a: &X) -> Result<BTreeMap<String, String>, StoreError> { X::read(a) }
fn value<X: Backend>(a: &X, b: &str) -> Result<Option<String>, StoreError> { X::value(a, b) }
fn apply<X: Backend>(a: &mut X, b: &[(String, String)], c: &[String]) -> Result<(), StoreError> { X::apply(a, b, c) }
fn write<X: Backend>(a: &mut X, b: &[(String, String)]) -> Result<(), StoreError> { X::write(a, b) }
#[derive(Clone, Debug, Default)]
struct Own;
impl Backend for Own {
fn read(self: &Self) -> Result<BTreeMap<String, String>, StoreError> { unreachable!() }
fn value(self: &Self, b: &str) -> Result<Option<String>, StoreError> { unreachable!() }
fn apply(self: &mut Self, b: &[(String, String)], c: &[String]) -> Result<(), StoreError> { unreachable!() }
fn write(self: &mut Self, b: &[(String, String)]) -> Result<(), StoreError> { unreachable!() }
}
};
const _: () = { // millstream_engine::checkpoint::FileBackend
fn exists(a: &Path) -> bool { FileBackend::exists(a) }
fn open(a: &Path) -> Result<FileBackend, StoreError> { FileBackend::open(a) }
fn over(a: impl StorageBackend, b: &str) -> Result<FileBackend, StoreError> { FileBackend::over(a, b) }
fn tables(a: &Path) -> Option<BTreeSet<(String, String)>> { FileBackend::tables(a) }
fn has1(x: FileBackend) -> impl Send + Sync + Unpin + Backend { x }
};
const _: () = { // millstream_engine::checkpoint::MAX_ERA
const C: u32 = millstream_engine::checkpoint::MAX_ERA;
};
const _: () = { // millstream_engine::checkpoint::MemoryBackend
fn has1(x: MemoryBackend) -> impl Send + Sync + Unpin + Clone + Debug + Default + Backend { x }
};
const _: () = { // millstream_engine::checkpoint::Quarantine
fn fields(x: Quarantine) -> Quarantine { match x { Quarantine { at, reason, since } => Quarantine { at: is::<Coordinate>(at), reason: is::<String>(reason), since: is::<u64>(since) } } }
fn has1(x: Quarantine) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: Quarantine) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::checkpoint::ResyncRequest
fn fields(x: ResyncRequest) -> ResyncRequest { match x { ResyncRequest { database, table, truncate } => ResyncRequest { database: is::<String>(database), table: is::<String>(table), truncate: is::<bool>(truncate) } } }
fn has1(x: ResyncRequest) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: ResyncRequest) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::checkpoint::SourceState
fn fields(x: SourceState) -> SourceState { match x { SourceState { server_uuid, fence } => SourceState { server_uuid: is::<String>(server_uuid), fence: is::<Option<(String, u64)>>(fence) } } }
fn followed(a: Option<&SourceState>, b: &str, c: &Position) -> SourceState { SourceState::followed(a, b, c) }
fn fence(a: &SourceState) -> Option<Position> { SourceState::fence(a) }
fn has1(x: SourceState) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: SourceState) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::checkpoint::Store
const fn new<B: Backend>(a: B) -> Store<B> { <Store<B>>::new(a) }
fn into_backend<B: Backend>(a: Store<B>) -> B { <Store<B>>::into_backend(a) }
fn read<B: Backend>(a: &Store<B>) -> Result<Option<StoredState>, StoreError> { <Store<B>>::read(a) }
fn create<B: Backend>(a: &mut Store<B>, b: &StoredState) -> Result<(), StoreError> { <Store<B>>::create(a, b) }
fn next_era<B: Backend>(a: &mut Store<B>) -> Result<u32, StoreError> { <Store<B>>::next_era(a) }
fn is_worn_out<B: Backend>(a: &Store<B>) -> Result<bool, StoreError> { <Store<B>>::is_worn_out(a) }
fn renew<B: Backend>(a: &mut Store<B>, b: u64) -> Result<(), StoreError> { <Store<B>>::renew(a, b) }
fn raise_era<B: Backend>(a: &mut Store<B>, b: u32) -> Result<(), StoreError> { <Store<B>>::raise_era(a, b) }
fn set_source<B: Backend>(a: &mut Store<B>, b: u32, c: &SourceState, d: &Coordinate) -> Result<(), StoreError> { <Store<B>>::set_source(a, b, c, d) }
fn add_tables<B: Backend>(a: &mut Store<B>, b: u32, c: &[StoredTable], d: &[StoredTarget]) -> Result<(), StoreError> { <Store<B>>::add_tables(a, b, c, d) }
fn quarantine<B: Backend>(a: &mut Store<B>, b: u32, c: TargetNo, d: TargetState, e: Quarantine) -> Result<(), StoreError> { <Store<B>>::quarantine(a, b, c, d, e) }
fn release<B: Backend>(a: &mut Store<B>, b: u32, c: TargetNo, d: TargetState) -> Result<(), StoreError> { <Store<B>>::release(a, b, c, d) }
fn request_resync<B: Backend>(a: &mut Store<B>, b: &[ResyncRequest]) -> Result<(), StoreError> { <Store<B>>::request_resync(a, b) }
fn request_new_file<B: Backend>(a: &mut Store<B>, b: &[ResyncRequest]) -> Result<(), StoreError> { <Store<B>>::request_new_file(a, b) }
fn begin_again<B: Backend>(a: &mut Store<B>, b: u32, c: &[(TargetNo, TargetState, bool)], d: &[ResyncRequest]) -> Result<(), StoreError> { <Store<B>>::begin_again(a, b, c, d) }
fn emptied<B: Backend>(a: &mut Store<B>, b: u32, c: &[TargetNo]) -> Result<(), StoreError> { <Store<B>>::emptied(a, b, c) }
fn forget<B: Backend>(a: &mut Store<B>, b: u32, c: &[(String, String)], d: &[TargetNo]) -> Result<(), StoreError> { <Store<B>>::forget(a, b, c, d) }
fn forget_past<B: Backend>(a: &mut Store<B>, b: u32, c: &Coordinate) -> Result<(), StoreError> { <Store<B>>::forget_past(a, b, c) }
fn write_record<B: Backend>(a: &mut Store<B>, b: u32, c: &EpochRecord) -> Result<CommitPermit, StoreError> { <Store<B>>::write_record(a, b, c) }
fn mark_committed<B: Backend>(a: &mut Store<B>, b: u32, c: u64) -> Result<(), StoreError> { <Store<B>>::mark_committed(a, b, c) }
fn settle<B: Backend>(a: &mut Store<B>, b: u32, c: &Coordinate, d: &[(TargetNo, TargetState)]) -> Result<(), StoreError> { <Store<B>>::settle(a, b, c, d) }
fn has1<B>(x: Store<B>) -> impl Send where B: Send { x }
fn has2<B>(x: Store<B>) -> impl Sync where B: Sync { x }
fn has3<B>(x: Store<B>) -> impl Unpin where B: Unpin { x }
};
const _: () = { // millstream_engine::checkpoint::StoreError
fn variants(x: StoreError) -> StoreError {
match x {
StoreError::Locked { path } => StoreError::Locked { path: is::<String>(path) },
StoreError::Corrupt { key, reason } => StoreError::Corrupt { key: is::<String>(key), reason: is::<String>(reason) },
StoreError::Format { found, known } => StoreError::Format { found: is::<u32>(found), known: is::<u32>(known) },
StoreError::Superseded { stored, ours } => StoreError::Superseded { stored: is::<u32>(stored), ours: is::<u32>(ours) },
StoreError::EraOverflow => StoreError::EraOverflow,
StoreError::Io { path, action, source } => StoreError::Io { path: is::<String>(path), action: is::<&'static str>(action), source: is::<Box<dyn error_Error + Send + Sync>>(source) },
x => x,
} }
fn has1(x: RunError) -> impl From<StoreError> { x }
fn has2(x: StoreError) -> impl Send + Sync + Unpin + Debug + error_Error + Display { x }
};
const _: () = { // millstream_engine::checkpoint::StoredState
fn fields(x: StoredState) -> StoredState { match x { StoredState { pipeline, replica_uuid, name, era, source, stream, xa, tables, targets, record, resync } => StoredState { pipeline: is::<u64>(pipeline), replica_uuid: is::<String>(replica_uuid), name: is::<String>(name), era: is::<u32>(era), source: is::<Option<SourceState>>(source), stream: is::<Coordinate>(stream), xa: is::<XaPlace>(xa), tables: is::<Vec<StoredTable>>(tables), targets: is::<Vec<StoredTarget>>(targets), record: is::<Option<EpochRecord>>(record), resync: is::<Vec<ResyncRequest>>(resync) } } }
fn xa_at<'own>(a: &'own StoredState, b: &Passed) -> &'own XaPlace { StoredState::xa_at(a, b) }
fn new(a: u64, b: String, c: String) -> StoredState { StoredState::new(a, b, c) }
fn has1(x: StoredState) -> impl Send + Sync + Unpin + Clone + Debug + PartialEq { x }
};
const _: () = { // millstream_engine::checkpoint::StoredTable
fn fields(x: StoredTable) -> StoredTable { match x { StoredTable { schema, index, defaults, whole } => StoredTable { schema: is::<TableSchema>(schema), index: is::<Option<String>>(index), defaults: is::<Vec<ColumnDefault>>(defaults), whole: is::<bool>(whole) } } }
fn has1(x: StoredTable) -> impl Send + Sync + Unpin + Clone + Debug + Eq + From<CatalogTable> { x }
};
const _: () = { // millstream_engine::checkpoint::StoredTarget
fn fields(x: StoredTarget) -> StoredTarget { match x { StoredTarget { target, source, sink, mode, state, quarantine, emptying } => StoredTarget { target: is::<TargetNo>(target), source: is::<(String, String)>(source), sink: is::<(String, String)>(sink), mode: is::<TableMode>(mode), state: is::<TargetState>(state), quarantine: is::<Option<Quarantine>>(quarantine), emptying: is::<bool>(emptying) } } }
fn has1(x: StoredTarget) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: StoredTarget) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::checkpoint::restarted
fn restarted(a: TableMode, b: &TargetState, c: bool) -> TargetState { millstream_engine::checkpoint::restarted(a, b, c) }
};
const _: () = { // millstream_engine::checkpoint::with_interrupted
fn with_interrupted(a: &[ResyncRequest], b: &[StoredTarget], c: &BTreeMap<TargetNo, TargetState>, d: impl Fn(&StoredTarget) -> bool) -> Vec<ResyncRequest> { millstream_engine::checkpoint::with_interrupted(a, b, c, d) }
};
const _: () = { // millstream_engine::cli::CheckArgs
fn fields(x: CheckArgs) -> CheckArgs { match x { CheckArgs { config, log_format } => CheckArgs { config: is::<PathBuf>(config), log_format: is::<LogFormat>(log_format) } } }
fn has1(x: CheckArgs) -> impl Send + Sync + Unpin + Debug + Args { x }
};
const _: () = { // millstream_engine::cli::Cli
fn fields(x: Cli) -> Cli { match x { Cli { command } => Cli { command: is::<Command>(command) } } }
fn has1(x: Cli) -> impl Send + Sync + Unpin + Debug + Parser + Args { x }
};
const _: () = { // millstream_engine::cli::Command
fn variants(x: Command) -> Command {
match x {
Command::Run(a) => Command::Run(is::<RunArgs>(a)),
Command::Check(a) => Command::Check(is::<CheckArgs>(a)),
Command::Status(a) => Command::Status(is::<StatusArgs>(a)),
Command::Set(a) => Command::Set(is::<SetArgs>(a)),
Command::Resync(a) => Command::Resync(is::<ResyncArgs>(a)),
Command::Binlog(a) => Command::Binlog(is::<Box<BinlogArgs>>(a)),
} }
fn has1(x: Command) -> impl Send + Sync + Unpin + Debug + Subcommand { x }
};
const _: () = { // millstream_engine::cli::FAILED
const C: u8 = millstream_engine::cli::FAILED;
};
const _: () = { // millstream_engine::cli::Failure
fn fields(x: Failure) -> Failure { match x { Failure { code, message, causes } => Failure { code: is::<u8>(code), message: is::<String>(message), causes: is::<Vec<String>>(causes) } } }
fn write_to(a: &Failure, b: &mut impl Write) -> io_Result<()> { Failure::write_to(a, b) }
fn has1(x: Failure) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::cli::LogFormat
fn variants(x: LogFormat) -> LogFormat {
match x {
LogFormat::Text => LogFormat::Text,
LogFormat::Json => LogFormat::Json,
} }
fn has1(x: LogFormat) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq + ValueEnum { x }
};
const _: () = { // millstream_engine::cli::REFUSED
const C: u8 = millstream_engine::cli::REFUSED;
};
const _: () = { // millstream_engine::cli::ResyncArgs
fn fields(x: ResyncArgs) -> ResyncArgs { match x { ResyncArgs { config, truncate, all, tables } => ResyncArgs { config: is::<PathBuf>(config), truncate: is::<bool>(truncate), all: is::<bool>(all), tables: is::<Vec<String>>(tables) } } }
fn has1(x: ResyncArgs) -> impl Send + Sync + Unpin + Debug + Args { x }
};
const _: () = { // millstream_engine::cli::RunArgs
fn fields(x: RunArgs) -> RunArgs { match x { RunArgs { config, until, json, log_format } => RunArgs { config: is::<PathBuf>(config), until: is::<Option<Until>>(until), json: is::<bool>(json), log_format: is::<LogFormat>(log_format) } } }
fn has1(x: RunArgs) -> impl Send + Sync + Unpin + Debug + Args { x }
};
const _: () = { // millstream_engine::cli::SetArgs
fn fields(x: SetArgs) -> SetArgs { match x { SetArgs { config, settings } => SetArgs { config: is::<PathBuf>(config), settings: is::<Vec<Setting>>(settings) } } }
fn has1(x: SetArgs) -> impl Send + Sync + Unpin + Debug + Args { x }
};
const _: () = { // millstream_engine::cli::StatusArgs
fn fields(x: StatusArgs) -> StatusArgs { match x { StatusArgs { config, json } => StatusArgs { config: is::<PathBuf>(config), json: is::<bool>(json) } } }
fn has1(x: StatusArgs) -> impl Send + Sync + Unpin + Debug + Args { x }
};
const _: () = { // millstream_engine::cli::execute
fn execute(a: &Cli) -> Result<(), Failure> { millstream_engine::cli::execute(a) }
};
const _: () = { // millstream_engine::config::Address
fn variants(x: Address) -> Address {
match x {
Address::Tcp(a) => Address::Tcp(is::<HostPort>(a)),
Address::Socket(a) => Address::Socket(is::<PathBuf>(a)),
} }
fn has1(x: Address) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display { x }
};
const _: () = { // millstream_engine::config::Backfill
fn variants(x: Backfill) -> Backfill {
match x {
Backfill::Exact => Backfill::Exact,
Backfill::Skip => Backfill::Skip,
} }
fn has1(x: Backfill) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Config
fn fields(x: Config) -> Config { match x { Config { file, name, memory, source, snapshot, sink, routes, table_rules, state_dir } => Config { file: is::<PathBuf>(file), name: is::<String>(name), memory: is::<u64>(memory), source: is::<Source>(source), snapshot: is::<Snapshot>(snapshot), sink: is::<Sink>(sink), routes: is::<Routes>(routes), table_rules: is::<TableRules>(table_rules), state_dir: is::<PathBuf>(state_dir) } } }
fn guarantee(a: &Config) -> &'static str { Config::guarantee(a) }
fn load(a: &Path) -> Result<Config, ConfigError> { Config::load(a) }
fn parse(a: &Path, b: &str, c: &dyn Fn(&str) -> Option<String>) -> Result<Config, ConfigError> { Config::parse(a, b, c) }
fn has1(x: Config) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::config::ConfigError
fn problems<'own>(a: &'own ConfigError) -> &'own [Problem] { ConfigError::problems(a) }
fn has1(x: ConfigError) -> impl Send + Sync + Unpin + Debug + Display + error_Error { x }
};
const _: () = { // millstream_engine::config::Delivery
fn variants(x: Delivery) -> Delivery {
match x {
Delivery::ExactlyOnce => Delivery::ExactlyOnce,
Delivery::Label => Delivery::Label,
Delivery::AtLeastOnce => Delivery::AtLeastOnce,
} }
const fn describe(a: Delivery) -> &'static str { Delivery::describe(a) }
fn has1(x: Delivery) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Doris
fn fields(x: Doris) -> Doris { match x { Doris { fe, be, sql, sql_ssl_mode, tls_ca, allow_plain_be, allow_hosts, dialer, user, password, delivery, group_commit, on_existing, on_invalid_date, format, binary, string_limit, on_poison, replication_num, buckets, flush, atomic } => Doris { fe: is::<Vec<HttpEndpoint>>(fe), be: is::<Vec<HttpEndpoint>>(be), sql: is::<Vec<HostPort>>(sql), sql_ssl_mode: is::<SslMode>(sql_ssl_mode), tls_ca: is::<Option<PathBuf>>(tls_ca), allow_plain_be: is::<bool>(allow_plain_be), allow_hosts: is::<Vec<String>>(allow_hosts), dialer: is::<Dialer>(dialer), user: is::<String>(user), password: is::<Password>(password), delivery: is::<Delivery>(delivery), group_commit: is::<GroupCommit>(group_commit), on_existing: is::<OnExisting>(on_existing), on_invalid_date: is::<OnInvalidDate>(on_invalid_date), format: is::<millstream_doris_sink_Format>(format), binary: is::<Binary>(binary), string_limit: is::<u32>(string_limit), on_poison: is::<OnPoison>(on_poison), replication_num: is::<Option<u16>>(replication_num), buckets: is::<Option<u16>>(buckets), flush: is::<Flush>(flush), atomic: is::<Option<String>>(atomic) } } }
fn client_options(a: &Doris) -> ClientOptions { Doris::client_options(a) }
fn is_atomic(a: &Doris, b: &str) -> bool { Doris::is_atomic(a, b) }
fn has1(x: Doris) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::config::Flush
fn fields(x: Flush) -> Flush { match x { Flush { interval, bytes } => Flush { interval: is::<Duration>(interval), bytes: is::<u64>(bytes) } } }
fn has1(x: Flush) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::HostPort
fn fields(x: HostPort) -> HostPort { match x { HostPort { host, port } => HostPort { host: is::<String>(host), port: is::<u16>(port) } } }
fn has1(x: HostPort) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_engine::config::HttpEndpoint
fn fields(x: HttpEndpoint) -> HttpEndpoint { match x { HttpEndpoint { tls, at } => HttpEndpoint { tls: is::<bool>(tls), at: is::<HostPort>(at) } } }
fn has1(x: HttpEndpoint) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_engine::config::Jsonl
fn fields(x: Jsonl) -> Jsonl { match x { Jsonl { path, flush } => Jsonl { path: is::<Option<PathBuf>>(path), flush: is::<Flush>(flush) } } }
fn has1(x: Jsonl) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::NameCase
fn variants(x: NameCase) -> NameCase {
match x {
NameCase::Sensitive => NameCase::Sensitive,
NameCase::Insensitive => NameCase::Insensitive,
} }
const fn from_lower_case_table_names(a: u64) -> NameCase { NameCase::from_lower_case_table_names(a) }
fn same(a: NameCase, b: &str, c: &str) -> bool { NameCase::same(a, b, c) }
fn has1(x: NameCase) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::OnExisting
fn variants(x: OnExisting) -> OnExisting {
match x {
OnExisting::Fail => OnExisting::Fail,
OnExisting::Truncate => OnExisting::Truncate,
OnExisting::Keep => OnExisting::Keep,
} }
fn has1(x: OnExisting) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::OnInvalidDate
fn variants(x: OnInvalidDate) -> OnInvalidDate {
match x {
OnInvalidDate::Fail => OnInvalidDate::Fail,
OnInvalidDate::Null => OnInvalidDate::Null,
OnInvalidDate::Epoch => OnInvalidDate::Epoch,
} }
fn has1(x: OnInvalidDate) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::OnPoison
fn variants(x: OnPoison) -> OnPoison {
match x {
OnPoison::Quarantine => OnPoison::Quarantine,
OnPoison::Stop => OnPoison::Stop,
} }
fn has1(x: OnPoison) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Password
fn new(a: impl Into<String>) -> Password { Password::new(a) }
fn reveal<'own>(a: &'own Password) -> &'own str { Password::reveal(a) }
fn is_empty(a: &Password) -> bool { Password::is_empty(a) }
fn has1(x: Password) -> impl Send + Sync + Unpin + Clone + Default + Eq + Debug { x }
};
const _: () = { // millstream_engine::config::Pattern
fn parse(a: &str) -> Result<Pattern, String> { Pattern::parse(a) }
fn is_exact(a: &Pattern) -> bool { Pattern::is_exact(a) }
fn database<'own>(a: &'own Pattern) -> &'own str { Pattern::database(a) }
fn table<'own>(a: &'own Pattern) -> &'own str { Pattern::table(a) }
fn matches(a: &Pattern, b: &str, c: &str, d: NameCase) -> bool { Pattern::matches(a, b, c, d) }
fn matches_database(a: &Pattern, b: &str, c: NameCase) -> bool { Pattern::matches_database(a, b, c) }
fn has1(x: Pattern) -> impl Send + Sync + Unpin + Clone + Eq + Debug + Display { x }
};
const _: () = { // millstream_engine::config::Problem
fn fields(x: Problem) -> Problem { match x { Problem { key, message } => Problem { key: is::<String>(key), message: is::<String>(message) } } }
fn has1(x: Problem) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Route
fn fields(x: Route) -> Route { match x { Route { pattern, database, table, mode } => Route { pattern: is::<Pattern>(pattern), database: is::<Template>(database), table: is::<Template>(table), mode: is::<Option<TableMode>>(mode) } } }
fn has1(x: Route) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Routes
fn targets(a: &Routes, b: &str, c: &str, d: NameCase) -> Vec<Target> { Routes::targets(a, b, c, d) }
fn clashes<'t>(a: &Routes, b: impl IntoIterator<Item = (&'t str, &'t str)>, c: NameCase) -> Vec<TargetClash> { Routes::clashes(a, b, c) }
fn unused<'a>(a: &'a Routes, b: &'a [(String, String)], c: NameCase) -> impl Iterator<Item = &'a Route> { Routes::unused(a, b, c) }
fn has1(x: Routes) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Sink
fn variants(x: Sink) -> Sink {
match x {
Sink::Doris(a) => Sink::Doris(is::<Doris>(a)),
Sink::Jsonl(a) => Sink::Jsonl(is::<Jsonl>(a)),
} }
const fn on_poison(a: &Sink) -> OnPoison { Sink::on_poison(a) }
fn is_atomic(a: &Sink, b: &str) -> bool { Sink::is_atomic(a, b) }
const fn flush(a: &Sink) -> Flush { Sink::flush(a) }
fn has1(x: Sink) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::config::Snapshot
fn fields(x: Snapshot) -> Snapshot { match x { Snapshot { mode, workers, chunk_rows, rows_per_second, backfill, allow_duplicates } => Snapshot { mode: is::<SnapshotMode>(mode), workers: is::<usize>(workers), chunk_rows: is::<u64>(chunk_rows), rows_per_second: is::<u64>(rows_per_second), backfill: is::<Backfill>(backfill), allow_duplicates: is::<bool>(allow_duplicates) } } }
fn has1(x: Snapshot) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::SnapshotMode
fn variants(x: SnapshotMode) -> SnapshotMode {
match x {
SnapshotMode::Initial => SnapshotMode::Initial,
SnapshotMode::Never => SnapshotMode::Never,
SnapshotMode::Only => SnapshotMode::Only,
} }
fn has1(x: SnapshotMode) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Source
fn fields(x: Source) -> Source { match x { Source { address, others, user, password, ssl_mode, ssl_ca, server_id, server_public_key, allow_public_key_retrieval, compression, tables, start, dialer } => Source { address: is::<Address>(address), others: is::<Vec<HostPort>>(others), user: is::<String>(user), password: is::<Password>(password), ssl_mode: is::<SslMode>(ssl_mode), ssl_ca: is::<Option<PathBuf>>(ssl_ca), server_id: is::<u32>(server_id), server_public_key: is::<Option<PathBuf>>(server_public_key), allow_public_key_retrieval: is::<bool>(allow_public_key_retrieval), compression: is::<Compression>(compression), tables: is::<TablePatterns>(tables), start: is::<Start>(start), dialer: is::<Dialer>(dialer) } } }
fn addresses(a: &Source) -> impl Iterator<Item = Address> { Source::addresses(a) }
fn connect_options(a: &Source) -> ConnectOptions { Source::connect_options(a) }
fn connect_options_to(a: &Source, b: &Address) -> ConnectOptions { Source::connect_options_to(a, b) }
fn has1(x: Source) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::config::SourceUrl
fn fields(x: &mut SourceUrl) { is::<&mut HostPort>(&mut x.at); is::<&mut String>(&mut x.user); is::<&mut Option<Password>>(&mut x.password);  }
fn is_one(a: &str) -> bool { SourceUrl::is_one(a) }
fn parse(a: &str, b: &dyn Fn(&str) -> Option<String>) -> Result<SourceUrl, String> { SourceUrl::parse(a, b) }
fn connect_options(a: &SourceUrl) -> ConnectOptions { SourceUrl::connect_options(a) }
fn has1(x: SourceUrl) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::config::SslMode
fn variants(x: SslMode) -> SslMode {
match x {
SslMode::Disabled => SslMode::Disabled,
SslMode::Preferred => SslMode::Preferred,
SslMode::Required => SslMode::Required,
SslMode::VerifyCa => SslMode::VerifyCa,
SslMode::VerifyIdentity => SslMode::VerifyIdentity,
} }
fn has1(x: SslMode) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Start
fn variants(x: Start) -> Start {
match x {
Start::Current => Start::Current,
Start::Earliest => Start::Earliest,
Start::Gtids(a) => Start::Gtids(is::<GtidSet>(a)),
Start::Position(a) => Start::Position(is::<Position>(a)),
} }
fn has1(x: Start) -> impl Send + Sync + Unpin + Clone + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::config::TableMode
fn variants(x: TableMode) -> TableMode {
match x {
TableMode::Upsert => TableMode::Upsert,
TableMode::Append => TableMode::Append,
} }
fn has1(x: TableMode) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash + Serialize + Display { x }
fn has2<'de>(x: TableMode) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::config::TablePatterns
fn parse<S: AsRef<str>>(a: &[S]) -> Result<TablePatterns, Vec<(usize, String)>> { TablePatterns::parse(a) }
fn include<'own>(a: &'own TablePatterns) -> &'own [Pattern] { TablePatterns::include(a) }
fn captures(a: &TablePatterns, b: &str, c: &str, d: NameCase) -> bool { TablePatterns::captures(a, b, c, d) }
fn may_capture_in(a: &TablePatterns, b: &str, c: NameCase) -> bool { TablePatterns::may_capture_in(a, b, c) }
fn has1(x: TablePatterns) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default { x }
};
const _: () = { // millstream_engine::config::TableRule
fn fields(x: TableRule) -> TableRule { match x { TableRule { pattern, filter, exclude, key, mode } => TableRule { pattern: is::<Pattern>(pattern), filter: is::<Option<String>>(filter), exclude: is::<Option<Vec<String>>>(exclude), key: is::<Option<Vec<String>>>(key), mode: is::<Option<TableMode>>(mode) } } }
fn has1(x: TableRule) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::TableRules
fn filter<'own>(a: &'own TableRules, b: &str, c: &str, d: NameCase) -> Option<&'own str> { TableRules::filter(a, b, c, d) }
fn key<'own>(a: &'own TableRules, b: &str, c: &str, d: NameCase) -> Option<&'own [String]> { TableRules::key(a, b, c, d) }
fn mode(a: &TableRules, b: &str, c: &str, d: NameCase) -> Option<TableMode> { TableRules::mode(a, b, c, d) }
fn excluded(a: &TableRules, b: &TableSchema, c: NameCase) -> Result<Vec<usize>, Vec<String>> { TableRules::excluded(a, b, c) }
fn has_key(a: &TableRules, b: &TableSchema, c: NameCase) -> Result<(), String> { TableRules::has_key(a, b, c) }
fn unused<'a>(a: &'a TableRules, b: &'a [(String, String)], c: NameCase) -> impl Iterator<Item = &'a Pattern> + 'a { TableRules::unused(a, b, c) }
fn has1(x: TableRules) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::config::Target
fn fields(x: Target) -> Target { match x { Target { database, table, mode } => Target { database: is::<String>(database), table: is::<String>(table), mode: is::<TableMode>(mode) } } }
fn has1(x: Target) -> impl Send + Sync + Unpin + Clone + Debug + Ord + Hash { x }
};
const _: () = { // millstream_engine::config::TargetClash
fn fields(x: TargetClash) -> TargetClash { match x { TargetClash { target, sources } => TargetClash { target: is::<String>(target), sources: is::<[String; 2]>(sources) } } }
fn has1(x: TargetClash) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_engine::config::Template
fn has1(x: Template) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::config::Until
fn variants(x: Until) -> Until {
match x {
Until::Current => Until::Current,
Until::Gtids(a) => Until::Gtids(is::<GtidSet>(a)),
Until::Position(a) => Until::Position(is::<Position>(a)),
} }
fn has1(x: Until) -> impl Send + Sync + Unpin + Clone + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::control_cmd::Setting
fn variants(x: Setting) -> Setting {
match x {
Setting::RowsPerSecond(a) => Setting::RowsPerSecond(is::<u64>(a)),
Setting::Workers(a) => Setting::Workers(is::<usize>(a)),
} }
fn has1(x: Setting) -> impl Send + Sync + Unpin + Copy + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::control_cmd::resync
fn resync(a: &Config, b: Resync) -> Result<String, String> { millstream_engine::control_cmd::resync(a, b) }
};
const _: () = { // millstream_engine::control_cmd::set
fn set(a: &Config, b: &[Setting]) -> Result<String, String> { millstream_engine::control_cmd::set(a, b) }
};
const _: () = { // millstream_engine::control_cmd::status
fn status(a: &Config) -> Result<Status, String> { millstream_engine::control_cmd::status(a) }
};
const _: () = { // millstream_engine::control_cmd::text
fn text(a: &Status) -> String { millstream_engine::control_cmd::text(a) }
};
const _: () = { // millstream_engine::delivery::CommitPermit
const fn epoch(a: &CommitPermit) -> u64 { CommitPermit::epoch(a) }
fn has1(x: CommitPermit) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::delivery::Coordinate
fn fields(x: Coordinate) -> Coordinate { match x { Coordinate { passed, partial } => Coordinate { passed: is::<Passed>(passed), partial: is::<Option<Partial>>(partial) } } }
fn boundary(a: impl Into<Passed>) -> Coordinate { Coordinate::boundary(a) }
fn covers(a: &Coordinate, b: &TxnId, c: u32) -> bool { Coordinate::covers(a, b, c) }
fn joined(a: &Coordinate, b: &Coordinate) -> Option<Coordinate> { Coordinate::joined(a, b) }
fn is_reached_by(a: &Coordinate, b: &Passed) -> bool { Coordinate::is_reached_by(a, b) }
fn has1(x: Coordinate) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Serialize { x }
fn has2<'de>(x: Coordinate) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::Delivery
const fn new(a: u32, b: u64) -> delivery_Delivery { delivery_Delivery::new(a, b) }
const fn filling(a: &delivery_Delivery) -> u64 { delivery_Delivery::filling(a) }
fn next_load(a: &delivery_Delivery, b: TargetNo) -> Option<LoadId> { delivery_Delivery::next_load(a, b) }
fn seal(a: &mut delivery_Delivery, b: LoadId, c: String, d: Sealed) -> () { delivery_Delivery::seal(a, b, c, d) }
fn has(a: &delivery_Delivery, b: LoadId) -> bool { delivery_Delivery::has(a, b) }
fn is_staged(a: &delivery_Delivery, b: LoadId) -> bool { delivery_Delivery::is_staged(a, b) }
fn label<'own>(a: &'own delivery_Delivery, b: LoadId) -> Option<&'own str> { delivery_Delivery::label(a, b) }
fn labels<'own>(a: &'own delivery_Delivery, b: u64) -> impl Iterator<Item = &'own str> { delivery_Delivery::labels(a, b) }
fn drop_target(a: &mut delivery_Delivery, b: TargetNo) -> (Vec<u64>, Option<TargetState>) { delivery_Delivery::drop_target(a, b) }
fn precommitted(a: &mut delivery_Delivery, b: LoadId, c: u64, d: u64) -> () { delivery_Delivery::precommitted(a, b, c, d) }
fn oldest_precommit(a: &delivery_Delivery) -> Option<u64> { delivery_Delivery::oldest_precommit(a) }
fn precommit_age(a: &delivery_Delivery, b: u64) -> PrecommitAge { delivery_Delivery::precommit_age(a, b) }
const fn may_close(a: &delivery_Delivery) -> bool { delivery_Delivery::may_close(a) }
fn is_over(a: &delivery_Delivery, b: u64) -> bool { delivery_Delivery::is_over(a, b) }
fn has_loads(a: &delivery_Delivery) -> bool { delivery_Delivery::has_loads(a) }
fn close(a: &mut delivery_Delivery, b: Coordinate, c: Coordinate, d: Vec<TargetChange>, e: Extra) -> bool { delivery_Delivery::close(a, b, c, d, e) }
fn step(a: &mut delivery_Delivery) -> Step { delivery_Delivery::step(a) }
const fn is_idle(a: &delivery_Delivery) -> bool { delivery_Delivery::is_idle(a) }
fn permit<'own>(a: &'own delivery_Delivery) -> Option<&'own CommitPermit> { delivery_Delivery::permit(a) }
fn recorded(a: &mut delivery_Delivery, b: CommitPermit) -> () { delivery_Delivery::recorded(a, b) }
fn committed(a: &mut delivery_Delivery, b: LoadId) -> () { delivery_Delivery::committed(a, b) }
fn marked(a: &mut delivery_Delivery) -> () { delivery_Delivery::marked(a) }
fn has1(x: delivery_Delivery) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::delivery::EpochRecord
fn fields(x: EpochRecord) -> EpochRecord { match x { EpochRecord { epoch, era, committed, previous, next, targets, loads, output_bytes, xa } => EpochRecord { epoch: is::<u64>(epoch), era: is::<u32>(era), committed: is::<bool>(committed), previous: is::<Coordinate>(previous), next: is::<Coordinate>(next), targets: is::<Vec<TargetChange>>(targets), loads: is::<Vec<LoadRecord>>(loads), output_bytes: is::<Option<u64>>(output_bytes), xa: is::<XaChange>(xa) } } }
fn has1(x: EpochRecord) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: EpochRecord) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::Extra
fn fields(x: Extra) -> Extra { match x { Extra { output_bytes, xa } => Extra { output_bytes: is::<Option<u64>>(output_bytes), xa: is::<XaChange>(xa) } } }
fn has1(x: Extra) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::delivery::Inconsistent
fn fields(x: Inconsistent) -> Inconsistent { match x { Inconsistent { target, lost, visible } => Inconsistent { target: is::<TargetNo>(target), lost: is::<String>(lost), visible: is::<String>(visible) } } }
fn has1(x: Inconsistent) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::LoadAction
fn variants(x: LoadAction) -> LoadAction {
match x {
LoadAction::Keep => LoadAction::Keep,
LoadAction::Commit => LoadAction::Commit,
LoadAction::Abort => LoadAction::Abort,
} }
fn has1(x: LoadAction) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::LoadEnd
fn fields(x: LoadEnd) -> LoadEnd { match x { LoadEnd { coordinate, done } => LoadEnd { coordinate: is::<Coordinate>(coordinate), done: is::<Vec<KeyRange>>(done) } } }
fn has1(x: LoadEnd) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: LoadEnd) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::LoadFate
fn variants(x: LoadFate) -> LoadFate {
match x {
LoadFate::Done => LoadFate::Done,
LoadFate::Commit => LoadFate::Commit,
LoadFate::AskData => LoadFate::AskData,
LoadFate::Lost { maybe } => LoadFate::Lost { maybe: is::<bool>(maybe) },
} }
fn has1(x: LoadFate) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::LoadId
fn fields(x: LoadId) -> LoadId { match x { LoadId { epoch, target, part } => LoadId { epoch: is::<u64>(epoch), target: is::<TargetNo>(target), part: is::<u16>(part) } } }
fn has1(x: LoadId) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash + Serialize { x }
fn has2<'de>(x: LoadId) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::LoadRecord
fn fields(x: LoadRecord) -> LoadRecord { match x { LoadRecord { id, label, txn, seq, rows, mode, end, more, staged } => LoadRecord { id: is::<LoadId>(id), label: is::<String>(label), txn: is::<u64>(txn), seq: is::<(i64, i64)>(seq), rows: is::<u64>(rows), mode: is::<TableMode>(mode), end: is::<LoadEnd>(end), more: is::<bool>(more), staged: is::<bool>(staged) } } }
const fn AHEAD() -> u64 { LoadRecord::AHEAD }
fn has1(x: LoadRecord) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: LoadRecord) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::LogPlace
fn fields(x: LogPlace) -> LogPlace { match x { LogPlace { position, created } => LogPlace { position: is::<Position>(position), created: is::<Option<u32>>(created) } } }
fn has1(x: LogPlace) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: LogPlace) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::MoveStep
fn variants(x: MoveStep) -> MoveStep {
match x {
MoveStep::Done => MoveStep::Done,
MoveStep::Wait => MoveStep::Wait,
MoveStep::Abort => MoveStep::Abort,
MoveStep::Again => MoveStep::Again,
MoveStep::Move => MoveStep::Move,
MoveStep::Commit => MoveStep::Commit,
MoveStep::Lost => MoveStep::Lost,
} }
fn has1(x: MoveStep) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::Partial
fn fields(x: Partial) -> Partial { match x { Partial { txn, rows } => Partial { txn: is::<TxnId>(txn), rows: is::<u32>(rows) } } }
fn has1(x: Partial) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: Partial) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::Passed
fn variants(x: Passed) -> Passed {
match x {
Passed::Gtids(a) => Passed::Gtids(is::<GtidSet>(a)),
Passed::Position(a) => Passed::Position(is::<LogPlace>(a)),
} }
const fn kind(a: &Passed) -> SourceKind { Passed::kind(a) }
const fn gtids<'own>(a: &'own Passed) -> Option<&'own GtidSet> { Passed::gtids(a) }
const fn place<'own>(a: &'own Passed) -> Option<&'own LogPlace> { Passed::place(a) }
fn contains(a: &Passed, b: &TxnId) -> bool { Passed::contains(a, b) }
fn is_superset(a: &Passed, b: &Passed) -> bool { Passed::is_superset(a, b) }
fn pass(a: &mut Passed, b: &TxnId, c: &Position) -> () { Passed::pass(a, b, c) }
fn reach(a: &mut Passed, b: &Position) -> () { Passed::reach(a, b) }
fn file_created(a: &mut Passed, b: &str, c: u32) -> Result<(), u32> { Passed::file_created(a, b, c) }
fn union(a: &mut Passed, b: &Passed) -> () { Passed::union(a, b) }
fn intersect(a: &mut Passed, b: &Passed) -> () { Passed::intersect(a, b) }
fn has1(x: Passed) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize + Default + From<GtidSet> + From<Position> + Display { x }
fn has2<'de>(x: Passed) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::PrecommitAge
fn variants(x: PrecommitAge) -> PrecommitAge {
match x {
PrecommitAge::Fine => PrecommitAge::Fine,
PrecommitAge::Old { ms } => PrecommitAge::Old { ms: is::<u64>(ms) },
PrecommitAge::TooOld => PrecommitAge::TooOld,
} }
fn has1(x: PrecommitAge) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::RecoveryPlan
fn fields(x: RecoveryPlan) -> RecoveryPlan { match x { RecoveryPlan { targets } => RecoveryPlan { targets: is::<Vec<TargetPlan>>(targets) } } }
fn has1(x: RecoveryPlan) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::Sealed
fn fields(x: Sealed) -> Sealed { match x { Sealed { mode, seq, rows, end, more, staged } => Sealed { mode: is::<TableMode>(mode), seq: is::<(i64, i64)>(seq), rows: is::<u64>(rows), end: is::<LoadEnd>(end), more: is::<bool>(more), staged: is::<bool>(staged) } } }
fn has1(x: Sealed) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::SourceKind
fn variants(x: SourceKind) -> SourceKind {
match x {
SourceKind::Gtid => SourceKind::Gtid,
SourceKind::Position => SourceKind::Position,
} }
fn has1(x: SourceKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::Step
fn variants(x: Step) -> Step {
match x {
Step::Idle => Step::Idle,
Step::Wait => Step::Wait,
Step::Write(a) => Step::Write(is::<Box<EpochRecord>>(a)),
Step::Commit(a) => Step::Commit(is::<Vec<(LoadId, u64)>>(a)),
Step::Mark(a) => Step::Mark(is::<u64>(a)),
x => x,
} }
fn has1(x: Step) -> impl Send + Sync + Unpin + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::TargetChange
fn fields(x: TargetChange) -> TargetChange { match x { TargetChange { target, previous, next } => TargetChange { target: is::<TargetNo>(target), previous: is::<TargetState>(previous), next: is::<TargetState>(next) } } }
fn has1(x: TargetChange) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: TargetChange) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::TargetNo
fn fields(x: TargetNo) -> TargetNo { match x { TargetNo(a) => TargetNo(is::<u32>(a)) } }
fn has1(x: TargetNo) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash + Serialize { x }
fn has2<'de>(x: TargetNo) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::TargetPlan
fn fields(x: TargetPlan) -> TargetPlan { match x { TargetPlan { target, actions, resume } => TargetPlan { target: is::<TargetNo>(target), actions: is::<Vec<(u64, LoadAction)>>(actions), resume: is::<TargetState>(resume) } } }
fn has1(x: TargetPlan) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::TargetState
fn fields(x: TargetState) -> TargetState { match x { TargetState { ahead, done, may_hold_more } => TargetState { ahead: is::<Option<Coordinate>>(ahead), done: is::<Vec<KeyRange>>(done), may_hold_more: is::<bool>(may_hold_more) } } }
fn has1(x: TargetState) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Serialize { x }
fn has2<'de>(x: TargetState) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::TxnFact
fn variants(x: TxnFact) -> TxnFact {
match x {
TxnFact::Visible => TxnFact::Visible,
TxnFact::Committed => TxnFact::Committed,
TxnFact::PreCommitted => TxnFact::PreCommitted,
TxnFact::Prepare => TxnFact::Prepare,
TxnFact::Aborted => TxnFact::Aborted,
TxnFact::Gone => TxnFact::Gone,
} }
fn has1(x: TxnFact) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::TxnId
fn variants(x: TxnId) -> TxnId {
match x {
TxnId::Gtid(a) => TxnId::Gtid(is::<Gtid>(a)),
TxnId::At(a) => TxnId::At(is::<Position>(a)),
} }
fn has1(x: TxnId) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize + From<Gtid> + Display { x }
fn has2<'de>(x: TxnId) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::Waiting
fn variants(x: Waiting) -> Waiting {
match x {
Waiting::Unknown => Waiting::Unknown,
Waiting::All => Waiting::All,
Waiting::Wrong => Waiting::Wrong,
} }
fn has1(x: Waiting) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::XaChange
fn fields(x: XaChange) -> XaChange { match x { XaChange { previous, next } => XaChange { previous: is::<XaPlace>(previous), next: is::<XaPlace>(next) } } }
fn has1(x: XaChange) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Serialize { x }
fn has2<'de>(x: XaChange) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::fate
const fn fate(a: TableMode, b: TxnFact, c: Option<bool>) -> LoadFate { millstream_engine::delivery::fate(a, b, c) }
};
const _: () = { // millstream_engine::delivery::is_leftover
const fn is_leftover(a: TxnFact, b: bool, c: bool) -> bool { millstream_engine::delivery::is_leftover(a, b, c) }
};
const _: () = { // millstream_engine::delivery::next_move
const fn next_move(a: Option<TxnFact>, b: bool, c: Waiting) -> MoveStep { millstream_engine::delivery::next_move(a, b, c) }
};
const _: () = { // millstream_engine::delivery::plan
fn plan(a: &EpochRecord, b: &BTreeMap<u64, LoadFate>) -> Result<RecoveryPlan, Inconsistent> { millstream_engine::delivery::plan(a, b) }
};
const _: () = { // millstream_engine::delivery::resume
fn resume(a: &Coordinate, b: &mut BTreeMap<TargetNo, TargetState>) -> Coordinate { millstream_engine::delivery::resume(a, b) }
};
const _: () = { // millstream_engine::delivery::smallest
fn smallest<'a>(a: impl IntoIterator<Item = &'a Coordinate>) -> Option<Passed> { millstream_engine::delivery::smallest(a) }
};
const _: () = { // millstream_engine::key::Collation
fn fields(x: &mut Collation) { is::<&mut String>(&mut x.name);  }
fn new(a: &str, b: Option<&[u8]>) -> Option<Collation> { Collation::new(a, b) }
fn has1(x: Collation) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::key::Collations
fn read<'t>(a: &mut Connection, b: impl IntoIterator<Item = &'t TableSchema>) -> impl Future<Output = Result<Collations, millstream_wire_Error>> { Collations::read(a, b) }
fn insert(a: &mut Collations, b: u16, c: Collation) -> () { Collations::insert(a, b, c) }
fn extend(a: &mut Collations, b: Collations) -> () { Collations::extend(a, b) }
fn get<'own>(a: &'own Collations, b: u16) -> Option<&'own Collation> { Collations::get(a, b) }
fn weight_of(a: &Collations, b: u16, c: Charset, d: &[u8]) -> Option<String> { Collations::weight_of(a, b, c, d) }
fn has1(x: Collations) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::key::KeyCodec
fn new(a: &TableSchema, b: &Collations) -> Result<KeyCodec, UnsupportedKey> { KeyCodec::new(a, b) }
fn of_rows(a: &Arc<TableSchema>, b: &Collations) -> Result<KeyCodec, UnsupportedKey> { KeyCodec::of_rows(a, b) }
const fn none() -> KeyCodec { KeyCodec::none() }
const fn is_none(a: &KeyCodec) -> bool { KeyCodec::is_none(a) }
fn ordinals<'own>(a: &'own KeyCodec) -> impl ExactSizeIterator<Item = usize> + 'own { KeyCodec::ordinals(a) }
fn names<'own>(a: &'own KeyCodec) -> impl ExactSizeIterator<Item = &'own str> + 'own { KeyCodec::names(a) }
fn greatest_listed<'own>(a: &'own KeyCodec) -> impl ExactSizeIterator<Item = Option<u64>> + 'own { KeyCodec::greatest_listed(a) }
fn weighed<'own>(a: &'own KeyCodec) -> impl Iterator<Item = WeighedPart> + 'own { KeyCodec::weighed(a) }
fn encode<'v, 'w>(a: &KeyCodec, b: impl FnMut(usize) -> Option<ColumnValue<'v>>, c: impl FnMut(WeighedPart, &'v [u8]) -> Option<&'w [u8]>, d: &mut Vec<u8>) -> Result<(), KeyError> { KeyCodec::encode(a, b, c, d) }
fn encode_row<'v, 'w>(a: &KeyCodec, b: &Row<'v, '_>, c: impl FnMut(WeighedPart, &'v [u8]) -> Option<&'w [u8]>, d: &mut Vec<u8>) -> Result<(), KeyError> { KeyCodec::encode_row(a, b, c, d) }
fn encode_parts<'v>(a: &KeyCodec, b: impl IntoIterator<Item = ColumnValue<'v>>, c: &mut Vec<u8>) -> Result<(), KeyError> { KeyCodec::encode_parts(a, b, c) }
fn bound<'v>(a: &KeyCodec, b: &[u8], c: impl FnMut(usize) -> Option<ColumnValue<'v>>) -> Key { KeyCodec::bound(a, b, c) }
fn decode(a: &KeyCodec, b: &Key) -> Result<Vec<KeyValue>, KeyError> { KeyCodec::decode(a, b) }
fn literals(a: &KeyCodec, b: &Key) -> Result<Vec<String>, KeyError> { KeyCodec::literals(a, b) }
fn has1(x: KeyCodec) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::key::KeyError
fn column<'own>(a: &'own KeyError) -> &'own str { KeyError::column(a) }
fn has1(x: KeyError) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_engine::key::KeyValue
fn variants(x: KeyValue) -> KeyValue {
match x {
KeyValue::Int(a) => KeyValue::Int(is::<i64>(a)),
KeyValue::UInt(a) => KeyValue::UInt(is::<u64>(a)),
KeyValue::Decimal(a) => KeyValue::Decimal(is::<String>(a)),
KeyValue::Date(a) => KeyValue::Date(is::<Date>(a)),
KeyValue::DateTime(a) => KeyValue::DateTime(is::<DateTime>(a)),
KeyValue::Timestamp(a) => KeyValue::Timestamp(is::<Timestamp>(a)),
KeyValue::Time(a) => KeyValue::Time(is::<Time>(a)),
KeyValue::Year(a) => KeyValue::Year(is::<u16>(a)),
KeyValue::Bit(a) => KeyValue::Bit(is::<u64>(a)),
KeyValue::Enum(a) => KeyValue::Enum(is::<u16>(a)),
KeyValue::Set(a) => KeyValue::Set(is::<u64>(a)),
KeyValue::Uuid(a) => KeyValue::Uuid(is::<[u8; 16]>(a)),
KeyValue::Inet4(a) => KeyValue::Inet4(is::<[u8; 4]>(a)),
KeyValue::Inet6(a) => KeyValue::Inet6(is::<[u8; 16]>(a)),
KeyValue::Bytes(a) => KeyValue::Bytes(is::<Vec<u8>>(a)),
KeyValue::Text { bytes, charset } => KeyValue::Text { bytes: is::<Vec<u8>>(bytes), charset: is::<Charset>(charset) },
x => x,
} }
fn as_value<'own>(a: &'own KeyValue) -> ColumnValue<'own> { KeyValue::as_value(a) }
fn has1(x: KeyValue) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::key::UnsupportedKey
fn table<'own>(a: &'own UnsupportedKey) -> &'own str { UnsupportedKey::table(a) }
fn column<'own>(a: &'own UnsupportedKey) -> Option<&'own str> { UnsupportedKey::column(a) }
fn has1(x: UnsupportedKey) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_engine::key::WeighedPart
fn fields(x: WeighedPart) -> WeighedPart { match x { WeighedPart { ordinal, collation, charset } => WeighedPart { ordinal: is::<usize>(ordinal), collation: is::<u16>(collation), charset: is::<Charset>(charset) } } }
fn has1(x: WeighedPart) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_engine::merge::Broken
fn variants(x: Broken) -> Broken {
match x {
Broken::LwCoversD => Broken::LwCoversD,
Broken::Normalize => Broken::Normalize,
Broken::EntryAtHw => Broken::EntryAtHw,
Broken::CoverLastRow => Broken::CoverLastRow,
Broken::ForgetOlder => Broken::ForgetOlder,
Broken::StartFence => Broken::StartFence,
Broken::OnlyDoneDurable => Broken::OnlyDoneDurable,
Broken::BehindTable => Broken::BehindTable,
Broken::KeepEmitting => Broken::KeepEmitting,
Broken::DeliveredInDoneOnly => Broken::DeliveredInDoneOnly,
Broken::CutUnreadOnly => Broken::CutUnreadOnly,
Broken::BetweenTransactions => Broken::BetweenTransactions,
Broken::CommitInOrder => Broken::CommitInOrder,
Broken::MarkBeforeLw => Broken::MarkBeforeLw,
Broken::LwBeforeSelect => Broken::LwBeforeSelect,
Broken::HwAfterSelect => Broken::HwAfterSelect,
Broken::SpentWatermark => Broken::SpentWatermark,
Broken::XaNotInLw => Broken::XaNotInLw,
Broken::DeletesWait => Broken::DeletesWait,
x => x,
} }
fn has1(x: Broken) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::ChangeKind
fn variants(x: ChangeKind) -> ChangeKind {
match x {
ChangeKind::Put => ChangeKind::Put,
ChangeKind::Delete => ChangeKind::Delete,
x => x,
} }
fn has1(x: ChangeKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::ChunkId
fn fields(x: ChunkId) -> ChunkId { match x { ChunkId(a) => ChunkId(is::<u64>(a)) } }
fn has1(x: ChunkId) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash { x }
};
const _: () = { // millstream_engine::merge::Covered
fn variants(x: Covered) -> Covered {
match x {
Covered::UpTo(a) => Covered::UpTo(is::<Key>(a)),
Covered::ToEnd => Covered::ToEnd,
x => x,
} }
fn has1(x: Covered) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::Decision
fn variants(x: Decision) -> Decision {
match x {
Decision::Kept => Decision::Kept,
Decision::WithoutRows => Decision::WithoutRows,
Decision::Unseen => Decision::Unseen,
x => x,
} }
fn has1(x: Decision) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::DropRule
fn variants(x: DropRule) -> DropRule {
match x {
DropRule::Unread => DropRule::Unread,
DropRule::InLowWatermark => DropRule::InLowWatermark,
DropRule::Held => DropRule::Held,
DropRule::AlreadyDelivered => DropRule::AlreadyDelivered,
DropRule::BelowHighWatermark => DropRule::BelowHighWatermark,
x => x,
} }
const fn name(a: DropRule) -> &'static str { DropRule::name(a) }
fn has1(x: DropRule) -> impl Send + Sync + Unpin + Copy + Debug + Ord { x }
};
const _: () = { // millstream_engine::merge::Entry
fn fields<R>(x: Entry<R>) -> Entry<R> { match x { Entry { table, chunk, range, rows } => Entry { table: is::<TableId>(table), chunk: is::<ChunkId>(chunk), range: is::<KeyRange>(range), rows: is::<Vec<(Key, R)>>(rows) } } }
fn has1<R: Clone>(x: Entry<R>) -> impl Clone { x }
fn has2<R: Debug>(x: Entry<R>) -> impl Debug { x }
fn has3<R>(x: Entry<R>) -> impl Send where R: Send { x }
fn has4<R>(x: Entry<R>) -> impl Sync where R: Sync { x }
fn has5<R>(x: Entry<R>) -> impl Unpin where R: Unpin { x }
};
const _: () = { // millstream_engine::merge::Key
fn with_text(a: &[u8], b: &[u8]) -> Key { Key::with_text(a, b) }
fn order<'own>(a: &'own Key) -> &'own [u8] { Key::order(a) }
fn text<'own>(a: &'own Key) -> &'own [u8] { Key::text(a) }
fn has1(x: Key) -> impl Send + Sync + Unpin + Clone + Default + Deref<Target = [u8]> + Borrow<[u8]> + Ord + Hash + Debug + From<Vec<u8>> + for<'any> From<&'any [u8]> { x }
fn has2<const N: usize>(x: Key) -> impl From<[u8; N]> { x }
};
const _: () = { // millstream_engine::merge::KeyRange
fn fields(x: KeyRange) -> KeyRange { match x { KeyRange { lo, hi } => KeyRange { lo: is::<Option<Key>>(lo), hi: is::<Option<Key>>(hi) } } }
fn contains(a: &KeyRange, b: &[u8]) -> bool { KeyRange::contains(a, b) }
fn has1(x: KeyRange) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default { x }
};
const _: () = { // millstream_engine::merge::Merge
fn open_whole<R>(a: &mut Merge<R>, b: TableId, c: Position) -> bool { <Merge<R>>::open_whole(a, b, c) }
fn reads_whole<R>(a: &Merge<R>, b: TableId) -> bool { <Merge<R>>::reads_whole(a, b) }
fn judge_whole<R>(a: &Merge<R>, b: TableId, c: &Position) -> Option<Verdict> { <Merge<R>>::judge_whole(a, b, c) }
fn is_behind_rows<R>(a: &Merge<R>, b: Waits, c: bool) -> bool { <Merge<R>>::is_behind_rows(a, b, c) }
fn whole_read<R>(a: &mut Merge<R>, b: TableId) -> () { <Merge<R>>::whole_read(a, b) }
fn whole_due<'own, R>(a: &'own Merge<R>) -> impl Iterator<Item = TableId> + 'own { <Merge<R>>::whole_due(a) }
fn finish_whole<R>(a: &mut Merge<R>, b: TableId) -> () { <Merge<R>>::finish_whole(a, b) }
fn whole_ahead<'own, R>(a: &'own Merge<R>) -> impl Iterator<Item = TableId> + 'own { <Merge<R>>::whole_ahead(a) }
const fn new<R>(a: Passed, b: Option<Position>, c: Rules) -> Merge<R> { <Merge<R>>::new(a, b, c) }
const fn lw_lacks_xa<R>(a: &mut Merge<R>) -> () { <Merge<R>>::lw_lacks_xa(a) }
fn add_table<R>(a: &mut Merge<R>, b: TableId, c: &[KeyRange], d: bool, e: Option<Coordinate>) -> () { <Merge<R>>::add_table(a, b, c, d, e) }
fn drop_table<R>(a: &mut Merge<R>, b: TableId) -> () { <Merge<R>>::drop_table(a, b) }
fn restart<R>(a: &mut Merge<R>, b: TableId, c: bool) -> () { <Merge<R>>::restart(a, b, c) }
const fn judged<'own, R>(a: &'own Merge<R>) -> &'own Passed { <Merge<R>>::judged(a) }
const fn position<'own, R>(a: &'own Merge<R>) -> Option<&'own Position> { <Merge<R>>::position(a) }
fn ranges<'own, R>(a: &'own Merge<R>, b: TableId) -> Option<&'own RangeSet> { <Merge<R>>::ranges(a, b) }
fn durable_ranges<R>(a: &Merge<R>, b: TableId) -> Vec<KeyRange> { <Merge<R>>::durable_ranges(a, b) }
fn is_live<R>(a: &Merge<R>, b: TableId) -> bool { <Merge<R>>::is_live(a, b) }
fn needs_key<R>(a: &Merge<R>, b: TableId) -> bool { <Merge<R>>::needs_key(a, b) }
fn started<'own, R>(a: &'own Merge<R>) -> impl Iterator<Item = TableId> + 'own { <Merge<R>>::started(a) }
fn keeps_emitting<R>(a: &Merge<R>, b: TableId) -> bool { <Merge<R>>::keeps_emitting(a, b) }
fn ahead<'own, R>(a: &'own Merge<R>, b: TableId) -> Option<&'own Coordinate> { <Merge<R>>::ahead(a, b) }
fn is_any_ahead<R>(a: &Merge<R>) -> bool { <Merge<R>>::is_any_ahead(a) }
fn place<R>(a: &Merge<R>, b: TableId, c: Coordinate) -> Coordinate { <Merge<R>>::place(a, b, c) }
fn may_cut<R>(a: &Merge<R>, b: TableId) -> bool { <Merge<R>>::may_cut(a, b) }
fn checkpoint<R>(a: &Merge<R>, b: TableId) -> TargetState { <Merge<R>>::checkpoint(a, b) }
fn may_open<R>(a: &Merge<R>, b: TableId) -> bool { <Merge<R>>::may_open(a, b) }
fn unread<R>(a: &Merge<R>, b: TableId) -> Vec<KeyRange> { <Merge<R>>::unread(a, b) }
fn cut<R>(a: &mut Merge<R>, b: TableId, c: &Key) -> bool { <Merge<R>>::cut(a, b, c) }
fn open<R>(a: &mut Merge<R>, b: TableId, c: KeyRange) -> Option<Opening> { <Merge<R>>::open(a, b, c) }
fn fence<R>(a: &mut Merge<R>, b: ChunkId, c: Passed) -> bool { <Merge<R>>::fence(a, b, c) }
fn read<R>(a: &mut Merge<R>, b: ChunkId, c: Vec<(Key, R)>, d: Covered, e: Position) -> bool { <Merge<R>>::read(a, b, c, d, e) }
fn read_at_once<R>(a: &mut Merge<R>, b: ChunkId, c: Vec<(Key, R)>, d: Covered) -> bool { <Merge<R>>::read_at_once(a, b, c, d) }
fn abandon<R>(a: &mut Merge<R>, b: ChunkId) -> bool { <Merge<R>>::abandon(a, b) }
fn abandon_all<R>(a: &mut Merge<R>) -> Vec<ChunkId> { <Merge<R>>::abandon_all(a) }
fn is_open<R>(a: &Merge<R>, b: ChunkId) -> bool { <Merge<R>>::is_open(a, b) }
fn held_bytes<R>(a: &Merge<R>) -> usize { <Merge<R>>::held_bytes(a) }
fn youngest_holding<R>(a: &Merge<R>) -> Option<ChunkId> { <Merge<R>>::youngest_holding(a) }
fn begin<R>(a: &mut Merge<R>, b: TxnId) -> () { <Merge<R>>::begin(a, b) }
const fn decides_xa<R>(a: &mut Merge<R>) -> () { <Merge<R>>::decides_xa(a) }
fn change<R>(a: &mut Merge<R>, b: TableId, c: &[u8], d: u32, e: ChangeKind, f: impl FnOnce() -> (R, usize)) -> Verdict { <Merge<R>>::change(a, b, c, d, e, f) }
fn patch<R>(a: &mut Merge<R>, b: TableId, c: &[u8], d: u32, e: bool, f: impl FnOnce() -> (R, usize), g: Onto<R>) -> Verdict { <Merge<R>>::patch(a, b, c, d, e, f, g) }
fn commit<R>(a: &mut Merge<R>, b: Position) -> () { <Merge<R>>::commit(a, b) }
fn has_watermarks<R>(a: &Merge<R>, b: TableId) -> bool { <Merge<R>>::has_watermarks(a, b) }
fn settle<R>(a: &mut Merge<R>) -> bool { <Merge<R>>::settle(a) }
fn rotated<R>(a: &mut Merge<R>, b: Position) -> () { <Merge<R>>::rotated(a, b) }
fn file_created<R>(a: &mut Merge<R>, b: &str, c: u32) -> Result<(), u32> { <Merge<R>>::file_created(a, b, c) }
fn advance<R>(a: &mut Merge<R>, b: Position) -> () { <Merge<R>>::advance(a, b) }
fn entry<R>(a: &mut Merge<R>) -> Option<Entry<R>> { <Merge<R>>::entry(a) }
fn entry_due<R>(a: &Merge<R>) -> Option<TableId> { <Merge<R>>::entry_due(a) }
fn has1<R>(x: Merge<R>) -> impl Unpin { x }
fn has2<R>(x: Merge<R>) -> impl Send where R: Send { x }
fn has3<R>(x: Merge<R>) -> impl Sync where R: Sync { x }
};
const _: () = { // millstream_engine::merge::Onto
fn alias<R>(x: Onto<R>) -> fn(R, R) -> R { x }
};
const _: () = { // millstream_engine::merge::Opening
fn fields(x: Opening) -> Opening { match x { Opening { chunk, covers } => Opening { chunk: is::<ChunkId>(chunk), covers: is::<Passed>(covers) } } }
fn has1(x: Opening) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::merge::RangeSet
fn whole(a: RangeState) -> RangeSet { RangeSet::whole(a) }
fn with_done(a: &[KeyRange]) -> RangeSet { RangeSet::with_done(a) }
fn len(a: &RangeSet) -> usize { RangeSet::len(a) }
fn is_empty(a: &RangeSet) -> bool { RangeSet::is_empty(a) }
fn is_live(a: &RangeSet) -> bool { RangeSet::is_live(a) }
fn needs_key(a: &RangeSet) -> bool { RangeSet::needs_key(a) }
fn state<'own>(a: &'own RangeSet, b: &[u8]) -> &'own RangeState { RangeSet::state(a, b) }
fn is_one(a: &RangeSet, b: &KeyRange, c: &RangeState) -> bool { RangeSet::is_one(a, b, c) }
fn iter<'own>(a: &'own RangeSet) -> impl Iterator<Item = (KeyRange, &'own RangeState)> { RangeSet::iter(a) }
fn matching(a: &RangeSet, b: impl Fn(&RangeState) -> bool) -> Vec<KeyRange> { RangeSet::matching(a, b) }
fn done(a: &RangeSet) -> Vec<KeyRange> { RangeSet::done(a) }
fn cut(a: &mut RangeSet, b: &Key) -> () { RangeSet::cut(a, b) }
fn assign(a: &mut RangeSet, b: &KeyRange, c: RangeState) -> () { RangeSet::assign(a, b, c) }
fn release(a: &mut RangeSet, b: ChunkId, c: &RangeState) -> () { RangeSet::release(a, b, c) }
fn watermarks(a: &RangeSet) -> usize { RangeSet::watermarks(a) }
fn spend(a: &mut RangeSet, b: &[u8]) -> () { RangeSet::spend(a, b) }
fn settle(a: &mut RangeSet, b: impl Fn(&Watermark) -> bool) -> bool { RangeSet::settle(a, b) }
fn has1(x: RangeSet) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::RangeState
fn variants(x: RangeState) -> RangeState {
match x {
RangeState::Unread => RangeState::Unread,
RangeState::Reading(a) => RangeState::Reading(is::<ChunkId>(a)),
RangeState::Done(a) => RangeState::Done(is::<Option<Watermark>>(a)),
x => x,
} }
fn has1(x: RangeState) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::Rules
const fn NONE_BROKEN() -> Rules { Rules::NONE_BROKEN }
fn hold(a: Rules, b: Broken) -> bool { Rules::hold(a, b) }
fn has1(x: Rules) -> impl Send + Sync + Unpin + Copy + Debug + Default { x }
};
const _: () = { // millstream_engine::merge::TableId
fn fields(x: TableId) -> TableId { match x { TableId(a) => TableId(is::<u32>(a)) } }
fn has1(x: TableId) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash { x }
};
const _: () = { // millstream_engine::merge::Verdict
fn variants(x: Verdict) -> Verdict {
match x {
Verdict::Emit => Verdict::Emit,
Verdict::Drop(a) => Verdict::Drop(is::<DropRule>(a)),
x => x,
} }
fn has1(x: Verdict) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::Waits
fn variants(x: Waits) -> Waits {
match x {
Waits::Nothing => Waits::Nothing,
Waits::Deletes => Waits::Deletes,
Waits::Everything => Waits::Everything,
} }
fn has1(x: Waits) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::Watermark
fn variants(x: Watermark) -> Watermark {
match x {
Watermark::Position(a) => Watermark::Position(is::<Position>(a)),
Watermark::Set(a) => Watermark::Set(is::<Passed>(a)),
x => x,
} }
fn covers(a: &Watermark, b: &Position, c: Option<&TxnId>) -> bool { Watermark::covers(a, b, c) }
fn has1(x: Watermark) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::XaBook
fn new(a: XaPlace, b: Position, c: bool) -> XaBook { XaBook::new(a, b, c) }
fn read_from(a: &XaBook, b: &Passed) -> Passed { XaBook::read_from(a, b) }
fn connection_lost(a: &mut XaBook) -> bool { XaBook::connection_lost(a) }
fn passed(a: &mut XaBook, b: &Position) -> () { XaBook::passed(a, b) }
fn prepared(a: &mut XaBook, b: Xid, c: TxnId, d: &Passed, e: bool, f: u64) -> () { XaBook::prepared(a, b, c, d, e, f) }
fn decision(a: &XaBook, b: &Xid) -> Decision { XaBook::decision(a, b) }
fn decided(a: &mut XaBook, b: &Xid) -> () { XaBook::decided(a, b) }
fn commit(a: &XaBook, b: &Xid, c: &Position, d: bool, e: impl IntoIterator<Item = TableId>) -> XaCommit { XaBook::commit(a, b, c, d, e) }
fn fence(a: &mut XaBook, b: TableId) -> () { XaBook::fence(a, b) }
fn may_open(a: &XaBook, b: TableId) -> bool { XaBook::may_open(a, b) }
fn wants_list(a: &XaBook) -> bool { XaBook::wants_list(a) }
fn listed(a: &mut XaBook, b: BTreeSet<Xid>, c: Position) -> () { XaBook::listed(a, b, c) }
fn not_listed(a: &mut XaBook) -> () { XaBook::not_listed(a) }
fn undecided<'own>(a: &'own XaBook) -> impl Iterator<Item = &'own Xid> { XaBook::undecided(a) }
fn place(a: &XaBook, b: &Passed) -> XaPlace { XaBook::place(a, b) }
fn overdue(a: &mut XaBook, b: u64, c: u64) -> Vec<(Xid, u64)> { XaBook::overdue(a, b, c) }
fn has1(x: XaBook) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::merge::XaCommit
fn variants(x: XaCommit) -> XaCommit {
match x {
XaCommit::Judge => XaCommit::Judge,
XaCommit::Nothing => XaCommit::Nothing,
XaCommit::Seen => XaCommit::Seen,
XaCommit::Missing(a) => XaCommit::Missing(is::<TableId>(a)),
x => x,
} }
fn has1(x: XaCommit) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::XaDecided
fn new(a: bool, b: &BTreeSet<Xid>, c: &XaPlace) -> XaDecided { XaDecided::new(a, b, c) }
fn recent(a: &XaDecided) -> Arc<BTreeSet<Xid>> { XaDecided::recent(a) }
fn prepared(a: &mut XaDecided, b: &Xid) -> () { XaDecided::prepared(a, b) }
fn decided(a: &mut XaDecided, b: &Xid) -> () { XaDecided::decided(a, b) }
fn has1(x: XaDecided) -> impl Send + Sync + Unpin + Debug + Default { x }
};
const _: () = { // millstream_engine::merge::XaPlace
fn fields(x: XaPlace) -> XaPlace { match x { XaPlace { read_from, without_rows } => XaPlace { read_from: is::<Option<Passed>>(read_from), without_rows: is::<BTreeSet<Xid>>(without_rows) } } }
fn is_empty(a: &XaPlace) -> bool { XaPlace::is_empty(a) }
fn has1(x: XaPlace) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: XaPlace) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::merge::XaPlaces
fn new(a: Passed, b: XaPlace) -> XaPlaces { XaPlaces::new(a, b) }
fn close<'a>(a: &mut XaPlaces, b: &XaBook, c: &Passed, d: impl Iterator<Item = &'a Passed>) -> XaChange { XaPlaces::close(a, b, c, d) }
fn has1(x: XaPlaces) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::merge::Xid
fn new(a: i64, b: &[u8], c: &[u8]) -> Xid { Xid::new(a, b, c) }
fn has1(x: Xid) -> impl Send + Sync + Unpin + Clone + Debug + Ord + Hash + Serialize + Display { x }
fn has2<'de>(x: Xid) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::Quarantined
fn fields(x: Quarantined) -> Quarantined { match x { Quarantined { source, target, at, reason } => Quarantined { source: is::<String>(source), target: is::<String>(target), at: is::<String>(at), reason: is::<String>(reason) } } }
fn has1(x: Quarantined) -> impl Send + Sync + Unpin + Clone + Debug + Serialize { x }
};
const _: () = { // millstream_engine::pipeline::Report
fn fields(x: Report) -> Report { match x { Report { guarantee, changes_in, changes_emitted, changes_encoded_beside, changes_dropped, snapshot_rows, chunks, chunks_abandoned, rows_sent, rows_collapsed, tables_refused, loads, epochs, transactions, skipped, xa_overdue, filtered_events, restarts, snapshot_seconds, position, delivery, quarantined, gtids } => Report { guarantee: is::<&'static str>(guarantee), changes_in: is::<u64>(changes_in), changes_emitted: is::<u64>(changes_emitted), changes_encoded_beside: is::<u64>(changes_encoded_beside), changes_dropped: is::<BTreeMap<&'static str, u64>>(changes_dropped), snapshot_rows: is::<u64>(snapshot_rows), chunks: is::<u64>(chunks), chunks_abandoned: is::<u64>(chunks_abandoned), rows_sent: is::<u64>(rows_sent), rows_collapsed: is::<u64>(rows_collapsed), tables_refused: is::<u64>(tables_refused), loads: is::<u64>(loads), epochs: is::<u64>(epochs), transactions: is::<u64>(transactions), skipped: is::<BTreeMap<&'static str, u64>>(skipped), xa_overdue: is::<u64>(xa_overdue), filtered_events: is::<u64>(filtered_events), restarts: is::<u64>(restarts), snapshot_seconds: is::<f64>(snapshot_seconds), position: is::<Option<String>>(position), delivery: is::<Option<&'static str>>(delivery), quarantined: is::<Vec<Quarantined>>(quarantined), gtids: is::<String>(gtids) } } }
fn skip(a: &mut Report, b: &'static str) -> () { Report::skip(a, b) }
fn skip_many(a: &mut Report, b: &'static str, c: u64) -> () { Report::skip_many(a, b, c) }
fn drop_change(a: &mut Report, b: &'static str) -> () { Report::drop_change(a, b) }
fn balances(a: &Report) -> bool { Report::balances(a) }
fn has1(x: Report) -> impl Send + Sync + Unpin + Clone + Debug + Default + Serialize { x }
};
const _: () = { // millstream_engine::pipeline::RunError
fn refused(a: impl Into<String>) -> RunError { RunError::refused(a) }
fn stopped(a: impl Into<String>) -> RunError { RunError::stopped(a) }
fn away(a: impl Into<String>) -> RunError { RunError::away(a) }
fn because(a: RunError, b: impl Into<Box<dyn error_Error + Send + Sync>>) -> RunError { RunError::because(a, b) }
fn kind(a: &RunError) -> RunErrorKind { RunError::kind(a) }
fn for_good(a: RunError) -> RunError { RunError::for_good(a) }
fn before_any_change(a: RunError) -> RunError { RunError::before_any_change(a) }
fn has1(x: RunError) -> impl Send + Sync + Unpin + Debug + Display + error_Error + From<StoreError> { x }
};
const _: () = { // millstream_engine::pipeline::RunErrorKind
fn variants(x: RunErrorKind) -> RunErrorKind {
match x {
RunErrorKind::Refused => RunErrorKind::Refused,
RunErrorKind::Stopped => RunErrorKind::Stopped,
RunErrorKind::Away => RunErrorKind::Away,
x => x,
} }
fn has1(x: RunErrorKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::pipeline::RunOptions
fn fields(x: &mut RunOptions) { is::<&mut Option<Until>>(&mut x.until); is::<&mut Hooks>(&mut x.hooks);  }
fn has1(x: RunOptions) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::pipeline::control::ask
fn ask(a: &Path, b: &Request) -> Result<Option<Reply>, String> { millstream_engine::pipeline::control::ask(a, b) }
};
const _: () = { // millstream_engine::pipeline::control::protocol::REPLY_LIMIT
const C: usize = millstream_engine::pipeline::control::protocol::REPLY_LIMIT;
};
const _: () = { // millstream_engine::pipeline::control::protocol::REQUEST_LIMIT
const C: usize = millstream_engine::pipeline::control::protocol::REQUEST_LIMIT;
};
const _: () = { // millstream_engine::pipeline::control::protocol::Reply
fn variants(x: Reply) -> Reply {
match x {
Reply::Done(a) => Reply::Done(is::<String>(a)),
Reply::Status(a) => Reply::Status(is::<Box<Status>>(a)),
Reply::Error(a) => Reply::Error(is::<String>(a)),
} }
fn line(a: &Reply) -> Vec<u8> { Reply::line(a) }
fn has1(x: Reply) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: Reply) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::control::protocol::Request
fn variants(x: Request) -> Request {
match x {
Request::Status => Request::Status,
Request::Set(a) => Request::Set(is::<Speed>(a)),
Request::Resync(a) => Request::Resync(is::<Resync>(a)),
} }
fn parse(a: &[u8]) -> Result<Request, String> { Request::parse(a) }
fn has1(x: Request) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: Request) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::control::protocol::Resync
fn fields(x: Resync) -> Resync { match x { Resync { tables, all, truncate } => Resync { tables: is::<Vec<String>>(tables), all: is::<bool>(all), truncate: is::<bool>(truncate) } } }
fn has1(x: Resync) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: Resync) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::control::protocol::Speed
fn fields(x: Speed) -> Speed { match x { Speed { rows_per_second, workers } => Speed { rows_per_second: is::<Option<u64>>(rows_per_second), workers: is::<Option<usize>>(workers) } } }
fn has1(x: Speed) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: Speed) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::control::protocol::Status
fn fields(x: Status) -> Status { match x { Status { pipeline, running, era, position, durable, undecided, rows_per_second, workers, left_out, tables } => Status { pipeline: is::<String>(pipeline), running: is::<bool>(running), era: is::<u32>(era), position: is::<Option<String>>(position), durable: is::<String>(durable), undecided: is::<Vec<String>>(undecided), rows_per_second: is::<Option<u64>>(rows_per_second), workers: is::<Option<usize>>(workers), left_out: is::<Vec<String>>(left_out), tables: is::<Vec<TableStatus>>(tables) } } }
fn has1(x: Status) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: Status) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::control::protocol::TABLES_LIMIT
const C: usize = millstream_engine::pipeline::control::protocol::TABLES_LIMIT;
};
const _: () = { // millstream_engine::pipeline::control::protocol::TableState
fn variants(x: TableState) -> TableState {
match x {
TableState::Live => TableState::Live,
TableState::Snapshot => TableState::Snapshot,
TableState::Resync => TableState::Resync,
TableState::Requested => TableState::Requested,
TableState::Adding => TableState::Adding,
TableState::Refused => TableState::Refused,
} }
const fn name(a: TableState) -> &'static str { TableState::name(a) }
fn has1(x: TableState) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Serialize { x }
fn has2<'de>(x: TableState) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::control::protocol::TableStatus
fn fields(x: TableStatus) -> TableStatus { match x { TableStatus { table, state, targets, ranges, snapshot_rows, reason } => TableStatus { table: is::<String>(table), state: is::<TableState>(state), targets: is::<Vec<String>>(targets), ranges: is::<[usize; 3]>(ranges), snapshot_rows: is::<Option<u64>>(snapshot_rows), reason: is::<Option<String>>(reason) } } }
fn has1(x: TableStatus) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: TableStatus) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::control::request_when_stopped
fn request_when_stopped<B: Backend>(a: &Config, b: &mut Store<B>, c: &StoredState, d: &Resync) -> Result<String, String> { millstream_engine::pipeline::control::request_when_stopped(a, b, c, d) }
};
const _: () = { // millstream_engine::pipeline::control::stored_status
fn stored_status(a: &StoredState) -> Status { millstream_engine::pipeline::control::stored_status(a) }
};
const _: () = { // millstream_engine::pipeline::hooks::Action
fn variants(x: Action) -> Action {
match x {
Action::GoOn => Action::GoOn,
Action::Fail => Action::Fail,
Action::Die => Action::Die,
x => x,
} }
fn has1(x: Action) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::pipeline::hooks::Hook
fn bounds<X: Hook>(x: X) -> impl Send + Sync { x }
fn at<'a, X: Hook>(a: &'a X, b: Place<'a>) -> Pause<'a> { X::at(a, b) }
fn may_open<X: Hook>(a: &X, b: &str, c: &str, d: &KeyRange) -> bool { X::may_open(a, b, c, d) }
fn may_judge<X: Hook>(a: &X) -> bool { X::may_judge(a) }
#[derive(Clone, Debug, Default)]
struct Own;
impl Hook for Own {
fn at<'a>(self: &'a Self, b: Place<'a>) -> Pause<'a> { unreachable!() }
fn may_open(self: &Self, b: &str, c: &str, d: &KeyRange) -> bool { unreachable!() }
fn may_judge(self: &Self) -> bool { unreachable!() }
}
};
const _: () = { // millstream_engine::pipeline::hooks::Hooks
fn new(a: Arc<dyn Hook>) -> Hooks { Hooks::new(a) }
fn has1(x: Hooks) -> impl Send + Sync + Unpin + Clone + Default + Debug { x }
};
const _: () = { // millstream_engine::pipeline::hooks::Pause
fn alias<'a>(x: Pause<'a>) -> Pin<Box<dyn Future<Output = Action> + Send + 'a>> { x }
};
const _: () = { // millstream_engine::pipeline::hooks::Place
fn fields<'a>(x: &mut Place<'a>) { is::<&mut Point>(&mut x.point); is::<&mut Subject<'a>>(&mut x.subject);  }
fn has1<'a>(x: Place<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_engine::pipeline::hooks::Point
fn variants(x: Point) -> Point {
match x {
Point::BeforeLowWatermark => Point::BeforeLowWatermark,
Point::AfterLowWatermark => Point::AfterLowWatermark,
Point::BeforeSelect => Point::BeforeSelect,
Point::AfterSelect => Point::AfterSelect,
Point::BeforeHighWatermark => Point::BeforeHighWatermark,
Point::AfterHighWatermark => Point::AfterHighWatermark,
Point::Read => Point::Read,
Point::BeforeEntry => Point::BeforeEntry,
Point::AfterEntry => Point::AfterEntry,
Point::BeforeLoad => Point::BeforeLoad,
Point::AfterLoad => Point::AfterLoad,
Point::BeforeRecord => Point::BeforeRecord,
Point::AfterRecord => Point::AfterRecord,
Point::BeforeCommit => Point::BeforeCommit,
Point::AfterCommit => Point::AfterCommit,
Point::BeforeSqlCommit => Point::BeforeSqlCommit,
Point::AfterSqlCommit => Point::AfterSqlCommit,
Point::BeforeMark => Point::BeforeMark,
Point::AfterMark => Point::AfterMark,
Point::BeforeWeights => Point::BeforeWeights,
Point::Boundary => Point::Boundary,
x => x,
} }
fn has1(x: Point) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash { x }
};
const _: () = { // millstream_engine::pipeline::hooks::Subject
fn variants<'a>(x: Subject<'a>) -> Subject<'a> {
match x {
Subject::Chunk { chunk, database, table, range, rows, bytes } => Subject::Chunk { chunk: is::<ChunkId>(chunk), database: is::<&'a str>(database), table: is::<&'a str>(table), range: is::<&'a KeyRange>(range), rows: is::<usize>(rows), bytes: is::<usize>(bytes) },
Subject::Load { load, database, table } => Subject::Load { load: is::<LoadId>(load), database: is::<&'a str>(database), table: is::<&'a str>(table) },
Subject::Record { epoch } => Subject::Record { epoch: is::<u64>(epoch) },
Subject::Weights { texts } => Subject::Weights { texts: is::<usize>(texts) },
Subject::Stream { position } => Subject::Stream { position: is::<Option<&'a Position>>(position) },
x => x,
} }
fn has1<'a>(x: Subject<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_engine::pipeline::run
fn run(a: &Config, b: &RunOptions) -> impl Future<Output = Result<Report, RunError>> { millstream_engine::pipeline::run(a, b) }
};
const _: () = { // millstream_engine::pipeline::run_over
fn run_over<B: Backend>(a: &Config, b: &RunOptions, c: B) -> impl Future<Output = Result<Report, RunError>> { millstream_engine::pipeline::run_over(a, b, c) }
};
const _: () = { // millstream_engine::preflight::Checked
fn warnings<'own>(a: &'own Checked) -> &'own [String] { Checked::warnings(a) }
fn has1(x: Checked) -> impl Send + Sync + Unpin + Clone + Debug + Display { x }
};
const _: () = { // millstream_engine::preflight::Refused
fn problems<'own>(a: &'own Refused) -> &'own [String] { Refused::problems(a) }
fn has1(x: Refused) -> impl Send + Sync + Unpin + Debug + Display + error_Error { x }
};
const _: () = { // millstream_engine::preflight::check
fn check(a: &Config) -> impl Future<Output = Result<Checked, Refused>> + Send { millstream_engine::preflight::check(a) }
};
const _: () = { // millstream_engine::schema::catalog::Catalog
fn fields(x: Catalog) -> Catalog { match x { Catalog { case, tables, collations, warnings, left_out } => Catalog { case: is::<NameCase>(case), tables: is::<Vec<CatalogTable>>(tables), collations: is::<Collations>(collations), warnings: is::<Vec<String>>(warnings), left_out: is::<Vec<(String, String, Vec<String>)>>(left_out) } } }
fn read_whole(a: &mut Catalog, b: impl Fn(&str, &str) -> bool) -> () { Catalog::read_whole(a, b) }
fn has1(x: Catalog) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::schema::catalog::CatalogError
fn problems<'own>(a: &'own CatalogError) -> &'own [String] { CatalogError::problems(a) }
fn connection<'own>(a: &'own CatalogError) -> Option<&'own millstream_wire_Error> { CatalogError::connection(a) }
fn is_away(a: &CatalogError) -> bool { CatalogError::is_away(a) }
fn has1(x: CatalogError) -> impl Send + Sync + Unpin + Debug + Display + error_Error + From<millstream_wire_Error> { x }
};
const _: () = { // millstream_engine::schema::catalog::CatalogTable
fn fields(x: CatalogTable) -> CatalogTable { match x { CatalogTable { schema, defaults, engine, prefix_column, index, unique, whole } => CatalogTable { schema: is::<TableSchema>(schema), defaults: is::<Vec<ColumnDefault>>(defaults), engine: is::<String>(engine), prefix_column: is::<Option<String>>(prefix_column), index: is::<Option<String>>(index), unique: is::<Vec<UniqueIndex>>(unique), whole: is::<bool>(whole) } } }
fn key_codec(a: &CatalogTable, b: &Collations) -> Result<KeyCodec, UnsupportedKey> { CatalogTable::key_codec(a, b) }
fn has1(x: CatalogTable) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
fn has2(x: StoredTable) -> impl From<CatalogTable> { x }
};
const _: () = { // millstream_engine::schema::catalog::UniqueIndex
fn fields(x: UniqueIndex) -> UniqueIndex { match x { UniqueIndex { name, columns, prefix_column } => UniqueIndex { name: is::<String>(name), columns: is::<Vec<usize>>(columns), prefix_column: is::<Option<String>>(prefix_column) } } }
fn has1(x: UniqueIndex) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::schema::catalog::exists
fn exists(a: &mut Connection, b: &str, c: &str, d: NameCase) -> impl Future<Output = Result<bool, millstream_wire_Error>> + Send { millstream_engine::schema::catalog::exists(a, b, c, d) }
};
const _: () = { // millstream_engine::schema::catalog::read
fn read(a: &mut Connection, b: &TablePatterns) -> impl Future<Output = Result<Catalog, CatalogError>> + Send { millstream_engine::schema::catalog::read(a, b) }
};
const _: () = { // millstream_engine::schema::catalog::read_known
fn read_known(a: &mut Connection, b: &TablePatterns, c: &TableRules, d: impl Fn(&str, &str) -> bool) -> impl Future<Output = Result<Catalog, CatalogError>> { millstream_engine::schema::catalog::read_known(a, b, c, d) }
};
const _: () = { // millstream_engine::schema::catalog::read_with
fn read_with(a: &mut Connection, b: &TablePatterns, c: &TableRules) -> impl Future<Output = Result<Catalog, CatalogError>> + Send { millstream_engine::schema::catalog::read_with(a, b, c) }
};
const _: () = { // millstream_engine::schema::column_type::ColumnRow
fn fields<'a>(x: ColumnRow<'a>) -> ColumnRow<'a> { match x { ColumnRow { name, nullable, data_type, column_type, characters, octets, precision, scale, fsp, charset, collation } => ColumnRow { name: is::<&'a str>(name), nullable: is::<bool>(nullable), data_type: is::<&'a str>(data_type), column_type: is::<&'a str>(column_type), characters: is::<Option<u64>>(characters), octets: is::<Option<u64>>(octets), precision: is::<Option<u64>>(precision), scale: is::<Option<u64>>(scale), fsp: is::<Option<u64>>(fsp), charset: is::<Option<&'a str>>(charset), collation: is::<Option<u16>>(collation) } } }
fn has1<'a>(x: ColumnRow<'a>) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::schema::column_type::column
fn column(a: &ColumnRow<'_>) -> Result<Column, String> { millstream_engine::schema::column_type::column(a) }
};
const _: () = { // millstream_engine::schema::ddl::Captured
fn table<X: Captured>(a: &X, b: &str, c: &str) -> bool { X::table(a, b, c) }
fn database<X: Captured>(a: &X, b: &str) -> bool { X::database(a, b) }
#[derive(Clone, Debug, Default)]
struct Own;
impl Captured for Own {
fn table(self: &Self, b: &str, c: &str) -> bool { unreachable!() }
fn database(self: &Self, b: &str) -> bool { unreachable!() }
}
};
const _: () = { // millstream_engine::schema::ddl::Classified
fn variants(x: Classified) -> Classified {
match x {
Classified::Begin => Classified::Begin,
Classified::Commit => Classified::Commit,
Classified::Rollback => Classified::Rollback,
Classified::Savepoint => Classified::Savepoint,
Classified::XaStart(a) => Classified::XaStart(is::<ddl_Xid>(a)),
Classified::XaEnd(a) => Classified::XaEnd(is::<ddl_Xid>(a)),
Classified::XaCommit { xid, one_phase } => Classified::XaCommit { xid: is::<ddl_Xid>(xid), one_phase: is::<bool>(one_phase) },
Classified::XaRollback(a) => Classified::XaRollback(is::<ddl_Xid>(a)),
Classified::Skip(a) => Classified::Skip(is::<SkipRule>(a)),
Classified::Create(a) => Classified::Create(is::<TableName>(a)),
Classified::Ddl { verb, tables } => Classified::Ddl { verb: is::<&'static str>(verb), tables: is::<Vec<TableName>>(tables) },
Classified::DropDatabase(a) => Classified::DropDatabase(is::<String>(a)),
Classified::Dml { verb, databases } => Classified::Dml { verb: is::<&'static str>(verb), databases: is::<Vec<String>>(databases) },
Classified::Unclassifiable => Classified::Unclassifiable,
x => x,
} }
fn has1(x: Classified) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::schema::ddl::SkipRule
fn variants(x: SkipRule) -> SkipRule {
match x {
SkipRule::TransactionControl => SkipRule::TransactionControl,
SkipRule::Xa => SkipRule::Xa,
SkipRule::Account => SkipRule::Account,
SkipRule::Administration => SkipRule::Administration,
SkipRule::IndexOnly => SkipRule::IndexOnly,
SkipRule::View => SkipRule::View,
SkipRule::Routine => SkipRule::Routine,
SkipRule::OtherObject => SkipRule::OtherObject,
SkipRule::Database => SkipRule::Database,
SkipRule::TemporaryTable => SkipRule::TemporaryTable,
SkipRule::OtherTable => SkipRule::OtherTable,
SkipRule::OtherDml => SkipRule::OtherDml,
SkipRule::NewTable => SkipRule::NewTable,
x => x,
} }
const fn name(a: SkipRule) -> &'static str { SkipRule::name(a) }
fn has1(x: SkipRule) -> impl Send + Sync + Unpin + Copy + Debug + Hash + Ord + Display { x }
};
const _: () = { // millstream_engine::schema::ddl::TableName
fn fields(x: TableName) -> TableName { match x { TableName { database, table } => TableName { database: is::<Option<String>>(database), table: is::<String>(table) } } }
fn has1(x: TableName) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::schema::ddl::Verdict
fn variants(x: ddl_Verdict) -> ddl_Verdict {
match x {
ddl_Verdict::Skip(a) => ddl_Verdict::Skip(is::<SkipRule>(a)),
ddl_Verdict::Stop(a) => ddl_Verdict::Stop(is::<String>(a)),
} }
fn has1(x: ddl_Verdict) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::schema::ddl::Xid
fn fields(x: ddl_Xid) -> ddl_Xid { match x { ddl_Xid { format_id, gtrid, bqual } => ddl_Xid { format_id: is::<i32>(format_id), gtrid: is::<Vec<u8>>(gtrid), bqual: is::<Vec<u8>>(bqual) } } }
fn has1(x: ddl_Xid) -> impl Send + Sync + Unpin + Clone + Debug + Ord + Hash { x }
};
const _: () = { // millstream_engine::schema::ddl::classify
fn classify(a: &[u8], b: u64) -> Classified { millstream_engine::schema::ddl::classify(a, b) }
};
const _: () = { // millstream_engine::schema::ddl::classify_query
fn classify_query(a: &Query<'_>) -> Classified { millstream_engine::schema::ddl::classify_query(a) }
};
const _: () = { // millstream_engine::schema::ddl::concerns
fn concerns(a: &Classified, b: &str, c: &dyn Captured) -> ddl_Verdict { millstream_engine::schema::ddl::concerns(a, b, c) }
};
const _: () = { // millstream_engine::schema::ddl::statement_text
fn statement_text<'a>(a: &Query<'a>) -> Cow<'a, [u8]> { millstream_engine::schema::ddl::statement_text(a) }
};
const _: () = { // millstream_engine::schema::default::ColumnDefault
fn variants(x: ColumnDefault) -> ColumnDefault {
match x {
ColumnDefault::Unknown => ColumnDefault::Unknown,
ColumnDefault::Null => ColumnDefault::Null,
ColumnDefault::Text(a) => ColumnDefault::Text(is::<String>(a)),
ColumnDefault::Zero => ColumnDefault::Zero,
ColumnDefault::Generated { logged } => ColumnDefault::Generated { logged: is::<bool>(logged) },
ColumnDefault::Excluded => ColumnDefault::Excluded,
x => x,
} }
fn new(a: &Column, b: DefaultRow<'_>) -> ColumnDefault { ColumnDefault::new(a, b) }
fn value<'a>(a: &'a ColumnDefault, b: &Column) -> Option<ColumnValue<'a>> { ColumnDefault::value(a, b) }
fn has1(x: ColumnDefault) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: ColumnDefault) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::schema::default::DefaultRow
fn fields<'a>(x: DefaultRow<'a>) -> DefaultRow<'a> { match x { DefaultRow { text, extra, mariadb } => DefaultRow { text: is::<Option<&'a str>>(text), extra: is::<&'a str>(extra), mariadb: is::<bool>(mariadb) } } }
fn has1<'a>(x: DefaultRow<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Default { x }
};
const _: () = { // millstream_engine::snapshot::ReadError
fn connection<'own>(a: &'own ReadError) -> Option<&'own millstream_wire_Error> { ReadError::connection(a) }
fn is_locked(a: &ReadError) -> bool { ReadError::is_locked(a) }
fn is_retryable(a: &ReadError) -> bool { ReadError::is_retryable(a) }
fn has1(x: ReadError) -> impl Send + Sync + Unpin + Debug + Display + error_Error { x }
};
const _: () = { // millstream_engine::snapshot::dialect::Dialect
fn variants(x: Dialect) -> Dialect {
match x {
Dialect::ExecutedSet => Dialect::ExecutedSet,
Dialect::LockingRead => Dialect::LockingRead,
Dialect::LogStatus => Dialect::LogStatus,
Dialect::ConsistentSnapshot => Dialect::ConsistentSnapshot,
x => x,
} }
fn choose(a: &DialectFacts) -> Dialect { Dialect::choose(a) }
const fn describe(a: Dialect) -> &'static str { Dialect::describe(a) }
const fn covers_xa(a: Dialect) -> bool { Dialect::covers_xa(a) }
const fn locks(a: Dialect) -> bool { Dialect::locks(a) }
fn suffix(a: Dialect, b: ServerVersion) -> &'static str { Dialect::suffix(a, b) }
fn setup(a: Dialect, b: ServerVersion) -> Vec<String> { Dialect::setup(a, b) }
fn has1(x: Dialect) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_engine::snapshot::dialect::DialectFacts
fn fields(x: DialectFacts) -> DialectFacts { match x { DialectFacts { version, kind, log_status, binlog_snapshot, xa_recover } => DialectFacts { version: is::<ServerVersion>(version), kind: is::<SourceKind>(kind), log_status: is::<bool>(log_status), binlog_snapshot: is::<bool>(binlog_snapshot), xa_recover: is::<bool>(xa_recover) } } }
fn has1(x: DialectFacts) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::snapshot::fence::Fence
fn fields(x: &mut Fence) { is::<&mut Dialect>(&mut x.dialect); is::<&mut SourceKind>(&mut x.kind);  }
fn new(a: Dialect, b: SourceKind) -> Fence { Fence::new(a, b) }
fn low(a: &Fence, b: &mut Connection, c: &Passed, d: &BTreeSet<Xid>) -> impl Future<Output = Result<Passed, ReadError>> + Send { Fence::low(a, b, c, d) }
fn leave(a: &Fence, b: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { Fence::leave(a, b) }
fn high(a: &Fence, b: &mut Connection, c: &Passed) -> impl Future<Output = Result<Position, ReadError>> + Send { Fence::high(a, b, c) }
fn has1(x: Fence) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_engine::snapshot::fence::dialect_facts
fn dialect_facts(a: &mut Connection, b: SourceKind) -> impl Future<Output = Result<DialectFacts, ReadError>> + Send { millstream_engine::snapshot::fence::dialect_facts(a, b) }
};
const _: () = { // millstream_engine::snapshot::fence::log_status
fn log_status(a: &mut Connection) -> impl Future<Output = Result<Position, ReadError>> + Send { millstream_engine::snapshot::fence::log_status(a) }
};
const _: () = { // millstream_engine::snapshot::fence::prepared_xa
fn prepared_xa(a: &mut Connection) -> impl Future<Output = Result<BTreeSet<Xid>, ReadError>> + Send { millstream_engine::snapshot::fence::prepared_xa(a) }
};
const _: () = { // millstream_engine::snapshot::reader::ChunkRows
fn fields(x: ChunkRows) -> ChunkRows { match x { ChunkRows { rows, covered, bytes, abandon_connection } => ChunkRows { rows: is::<Vec<(Key, millstream_wire_Row)>>(rows), covered: is::<Covered>(covered), bytes: is::<usize>(bytes), abandon_connection: is::<bool>(abandon_connection) } } }
fn has1(x: ChunkRows) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::snapshot::reader::ChunkTable
fn fields<'t>(x: ChunkTable<'t>) -> ChunkTable<'t> { match x { ChunkTable { schema, codec, sql, dialect } => ChunkTable { schema: is::<&'t TableSchema>(schema), codec: is::<&'t KeyCodec>(codec), sql: is::<&'t TableSql>(sql), dialect: is::<Dialect>(dialect) } } }
fn has1<'t>(x: ChunkTable<'t>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_engine::snapshot::reader::high_watermark
fn high_watermark(a: &mut Connection) -> impl Future<Output = Result<Position, ReadError>> + Send { millstream_engine::snapshot::reader::high_watermark(a) }
};
const _: () = { // millstream_engine::snapshot::reader::low_watermark
fn low_watermark(a: &mut Connection) -> impl Future<Output = Result<GtidSet, ReadError>> + Send { millstream_engine::snapshot::reader::low_watermark(a) }
};
const _: () = { // millstream_engine::snapshot::reader::read_chunk
fn read_chunk(a: &mut Connection, b: ChunkTable<'_>, c: Option<&Key>, d: Option<&Key>, e: u64, f: usize) -> impl Future<Output = Result<ChunkRows, ReadError>> + Send { millstream_engine::snapshot::reader::read_chunk(a, b, c, d, e, f) }
};
const _: () = { // millstream_engine::snapshot::reader::read_key
fn read_key(a: &mut Connection, b: ChunkTable<'_>, c: &str) -> impl Future<Output = Result<Option<Key>, ReadError>> + Send { millstream_engine::snapshot::reader::read_key(a, b, c) }
};
const _: () = { // millstream_engine::snapshot::reader::server_identity
fn server_identity(a: &mut Connection) -> impl Future<Output = Result<String, ReadError>> + Send { millstream_engine::snapshot::reader::server_identity(a) }
};
const _: () = { // millstream_engine::snapshot::reader::session_setup
fn session_setup(a: &mut Connection, b: Dialect) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::reader::session_setup(a, b) }
};
const _: () = { // millstream_engine::snapshot::sql::Dive
fn fields(x: Dive) -> Dive { match x { Dive { sql } => Dive { sql: is::<String>(sql) } } }
fn has1(x: Dive) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::snapshot::sql::TableSql
fn new(a: &TableSchema, b: &KeyCodec, c: Option<&str>) -> TableSql { TableSql::new(a, b, c) }
fn filtered(a: TableSql, b: Option<&str>) -> TableSql { TableSql::filtered(a, b) }
fn without(a: TableSql, b: &[usize]) -> TableSql { TableSql::without(a, b) }
fn chunk(a: &TableSql, b: Option<&Key>, c: Option<&Key>, d: u64) -> Result<String, KeyError> { TableSql::chunk(a, b, c, d) }
fn whole(a: &TableSql) -> String { TableSql::whole(a) }
fn none(a: &TableSql) -> String { TableSql::none(a) }
fn table<'own>(a: &'own TableSql) -> &'own str { TableSql::table(a) }
fn first(a: &TableSql) -> String { TableSql::first(a) }
fn last(a: &TableSql) -> String { TableSql::last(a) }
fn dives(a: &TableSql, b: &Key, c: &Key, d: usize) -> Result<Vec<Dive>, KeyError> { TableSql::dives(a, b, c, d) }
fn has1(x: TableSql) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::snapshot::sql::quoted
fn quoted(a: &str) -> String { millstream_engine::snapshot::sql::quoted(a) }
};
const _: () = { // millstream_engine::snapshot::values::Mismatch
fn fields(x: Mismatch) -> Mismatch { match x { Mismatch { ordinal, what } => Mismatch { ordinal: is::<usize>(ordinal), what: is::<&'static str>(what) } } }
fn has1(x: Mismatch) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::snapshot::values::convert
fn convert<'r>(a: &Column, b: Value<'r>) -> Option<ColumnValue<'r>> { millstream_engine::snapshot::values::convert(a, b) }
};
const _: () = { // millstream_engine::snapshot::values::select_values
fn select_values<'r>(a: &'r TableSchema, b: &'r millstream_wire_Row) -> impl Iterator<Item = Result<ColumnValue<'r>, Mismatch>> + Clone + 'r { millstream_engine::snapshot::values::select_values(a, b) }
};
const _: () = { // millstream_engine::snapshot::whole::LOCK_PATIENCE
const C: u32 = millstream_engine::snapshot::whole::LOCK_PATIENCE;
};
const _: () = { // millstream_engine::snapshot::whole::begin
fn begin(a: &mut Connection, b: &mut Connection, c: &TableSql) -> impl Future<Output = Result<Position, ReadError>> + Send { millstream_engine::snapshot::whole::begin(a, b, c) }
};
const _: () = { // millstream_engine::snapshot::whole::lock
fn lock(a: &mut Connection, b: &TableSql) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::whole::lock(a, b) }
};
const _: () = { // millstream_engine::snapshot::whole::lock_setup
fn lock_setup(a: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::whole::lock_setup(a) }
};
const _: () = { // millstream_engine::snapshot::whole::next_rows
fn next_rows(a: &mut Rows<'_>, b: &TableSchema, c: u64, d: usize) -> impl Future<Output = Result<(Vec<millstream_wire_Row>, usize, bool), ReadError>> + Send { millstream_engine::snapshot::whole::next_rows(a, b, c, d) }
};
const _: () = { // millstream_engine::snapshot::whole::read_setup
fn read_setup(a: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::whole::read_setup(a) }
};
const _: () = { // millstream_engine::snapshot::whole::unlock
fn unlock(a: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::whole::unlock(a) }
};
const _: () = { // millstream_engine::stream::Batch
fn fields(x: &mut Batch) { is::<&mut Vec<RawEvent>>(&mut x.events);  }
fn has1(x: Batch) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::stream::RawEvent
fn variants(x: RawEvent) -> RawEvent {
match x {
RawEvent::Logged(a) => RawEvent::Logged(is::<Bytes>(a)),
RawEvent::Inner(a) => RawEvent::Inner(is::<Bytes>(a)),
RawEvent::Broken(a) => RawEvent::Broken(is::<millstream_binlog_Error>(a)),
} }
fn has1(x: RawEvent) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::stream::ScanError
fn variants(x: ScanError) -> ScanError {
match x {
ScanError::Wire(a) => ScanError::Wire(is::<millstream_wire_Error>(a)),
ScanError::Binlog(a) => ScanError::Binlog(is::<millstream_binlog_Error>(a)),
ScanError::NoPrevious(a) => ScanError::NoPrevious(is::<String>(a)),
ScanError::Inside(a, b) => ScanError::Inside(is::<String>(a), is::<String>(b)),
ScanError::Beyond(a) => ScanError::Beyond(is::<String>(a)),
x => x,
} }
fn has1(x: ScanError) -> impl Send + Sync + Unpin + Debug + error_Error + Display + From<millstream_wire_Error> + From<millstream_binlog_Error> { x }
};
const _: () = { // millstream_engine::stream::SourceReader
fn open(a: StreamPlan, b: Passed, c: usize) -> SourceReader { SourceReader::open(a, b, c) }
fn next(a: &mut SourceReader) -> impl Future<Output = Option<Result<Batch, StreamEnd>>> + Send { SourceReader::next(a) }
fn has1(x: SourceReader) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::stream::StreamEnd
fn variants(x: StreamEnd) -> StreamEnd {
match x {
StreamEnd::Wire(a) => StreamEnd::Wire(is::<millstream_wire_Error>(a)),
StreamEnd::Read(a) => StreamEnd::Read(is::<ReadError>(a)),
StreamEnd::OtherServer(a) => StreamEnd::OtherServer(is::<String>(a)),
x => x,
} }
fn has1(x: StreamEnd) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::stream::StreamPlan
fn fields(x: StreamPlan) -> StreamPlan { match x { StreamPlan { connect, server_id, replica_uuid, server_uuid } => StreamPlan { connect: is::<ConnectOptions>(connect), server_id: is::<u32>(server_id), replica_uuid: is::<String>(replica_uuid), server_uuid: is::<String>(server_uuid) } } }
fn has1(x: StreamPlan) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::stream::file_created
fn file_created(a: &ConnectOptions, b: u32, c: &str) -> impl Future<Output = Result<u32, ScanError>> + Send { millstream_engine::stream::file_created(a, b, c) }
};
const _: () = { // millstream_engine::stream::gtids_at
fn gtids_at(a: &ConnectOptions, b: u32, c: &Position) -> impl Future<Output = Result<GtidSet, ScanError>> + Send { millstream_engine::stream::gtids_at(a, b, c) }
};
}

mod since_afdbf27 {
use super::is;
use bytes::{Bytes};
use clap::{Args, Parser, ValueEnum};
use millstream_binlog::{ColumnValue, Error as millstream_binlog_Error, EventType, GtidSet, MariaGtid, Position, TableSchema};
use millstream_doris_sink::{DorisClient, SinkError};
use millstream_engine::checkpoint::{Again, Backend, Claims, FileBackend, Mark, NoMark, NotFollowed, Quarantine, Reach, ResyncRequest, SourceState, Standing, Store, StoreError, StoredState, StoredTable, StoredTarget};
use millstream_engine::cli::{CheckArgs, Command, Failure, Program, ResyncArgs, RunArgs, SetArgs, StatusArgs};
use millstream_engine::cli::binlog::{Amount, BinlogArgs, Error as binlog_Error, Filter, Format, GtidFilter, Input, Live, LiveStart, Offset, Options, Summary, TableCount, TableFilter, Tls, TypeFilter, When};
use millstream_engine::cli::control::{Setting};
use millstream_engine::config::{Config, ConfigError, Delivery, Operation, Routes, Snapshot, Target, TargetClash, Until};
use millstream_engine::control::protocol::{Reply, Request, Resync, Speed, Status, TableState, TableStatus};
use millstream_engine::delivery::{BinlogOffset, Coordinate, Delivery as delivery_Delivery, EpochRecord, Extra, LoadEnd, LoadId, LoadRecord, LogPlace, MoveStep, Partial, PartialTxn, Passed, PublishStep, PutOff, SourceKind, SourceOffset, TargetChange, TargetNo, TargetOffset, TargetState, TxnFact, TxnId, Waiting, XaChange};
use millstream_engine::failpoint::{Action, Hook, Hooks, Pause, Place, Point, Subject};
use millstream_engine::key::{Key, KeyCodec, KeyError, KeyRange, KeyValue, UnsupportedKey};
use millstream_engine::merge::{Broken, ChangeKind, ChunkId, Covered, Decision, DeferPolicy, Entry, GroupId, Merge, Onto, Opening, RangeSet, RangeState, RecentXaDecisions, Rules, Verdict, Waits, Watermark, XaBook, XaCheckpoint, XaCommit, XaDecided, XaPlace, XaPlaces, XaTracker, Xid};
use millstream_engine::offset::{BinlogOffset as _, PartialTxn as _, SourceKind as _, SourceOffset as _, TargetOffset as _, TxnId as _, XaCheckpoint as _, Xid as _};
use millstream_engine::pipeline::{Quarantined, RunError, RunOptions};
use millstream_engine::preflight::{Checked, Refused};
use millstream_engine::reason::{StopReason};
use millstream_engine::schema::catalog::{CatalogError};
use millstream_engine::schema::ddl::{Captured, SkipRule};
use millstream_engine::schema::default::{ColumnDefault};
use millstream_engine::snapshot::{ReadError};
use millstream_engine::snapshot::dialect::{ChunkReadMode, Dialect, DialectFacts};
use millstream_engine::snapshot::reader::{ChunkRows, ChunkTable};
use millstream_engine::snapshot::sql::{Dive, TableSql};
use millstream_engine::snapshot::watermark::{Fence, WatermarkReader};
use millstream_engine::source::{Batch, RawEvent, ScanError, SourceReader, StreamEnd, StreamPlan};
use millstream_wire::{ConnectOptions, Connection, Error as millstream_wire_Error, Row as millstream_wire_Row, Rows, ServerVersion};
use serde::{Deserialize, Serialize};
use std::borrow::{Borrow};
use std::collections::{BTreeMap, BTreeSet};
use std::error::{Error};
use std::fmt::{Debug, Display};
use std::future::{Future};
use std::hash::{Hash};
use std::io::{Error as io_Error, Write};
use std::net::{SocketAddr};
use std::ops::{Deref};
use std::path::{Path, PathBuf};
use std::pin::{Pin};
use std::str::{FromStr};
use std::sync::{Arc};
use std::time::{Duration};

const _: () = { // millstream_engine::checkpoint::Claims
fn fields(x: &mut Claims) { is::<&mut i64>(&mut x.known); is::<&mut u32>(&mut x.begun); is::<&mut Vec<Mark>>(&mut x.marks); is::<&mut bool>(&mut x.behind); is::<&mut bool>(&mut x.early);  }
const fn without(a: u32) -> Claims { Claims::without(a) }
fn standing(a: &Claims, b: &Mark) -> Standing { Claims::standing(a, b) }
fn next_era<'m>(a: &Claims, b: impl IntoIterator<Item = &'m Mark>, c: Option<i64>) -> u32 { Claims::next_era(a, b, c) }
fn has1(x: Claims) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: Claims) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::checkpoint::FileBackend
fn not_followed(a: &Path) -> Vec<NotFollowed> { FileBackend::not_followed(a) }
};
const _: () = { // millstream_engine::checkpoint::MEND
const C: &str = millstream_engine::checkpoint::MEND;
};
const _: () = { // millstream_engine::checkpoint::Mark
fn fields(x: Mark) -> Mark { match x { Mark { era, bits } => Mark { era: is::<u32>(era), bits: is::<u64>(bits) } } }
fn has1(x: Mark) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash + Display + FromStr<Err = NoMark> + Serialize { x }
fn has2<'de>(x: Mark) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::checkpoint::NoMark
fn has1(x: NoMark) -> impl Send + Sync + Unpin + Copy + Eq + Error { x }
};
const _: () = { // millstream_engine::checkpoint::NotFollowed
fn fields(x: &mut NotFollowed) { is::<&mut String>(&mut x.database); is::<&mut String>(&mut x.table); is::<&mut String>(&mut x.reason);  }
fn has1(x: NotFollowed) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: NotFollowed) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::checkpoint::Quarantine
fn fields(x: Quarantine) -> Quarantine { match x { Quarantine { at, reason, since } => Quarantine { at: is::<TargetOffset>(at), reason: is::<String>(reason), since: is::<u64>(since) } } }
};
const _: () = { // millstream_engine::checkpoint::Reach
fn fields(x: Reach) -> Reach { match x { Reach { number, rows } => Reach { number: is::<i64>(number), rows: is::<bool>(rows) } } }
fn has1(x: Reach) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::checkpoint::SEQUENCE_BITS
const C: u32 = millstream_engine::checkpoint::SEQUENCE_BITS;
};
const _: () = { // millstream_engine::checkpoint::Standing
fn variants(x: Standing) -> Standing {
match x {
Standing::Beyond => Standing::Beyond,
Standing::Current => Standing::Current,
Standing::Behind => Standing::Behind,
} }
fn has1(x: Standing) -> impl Send + Sync + Unpin + Copy + Debug + Ord { x }
};
const _: () = { // millstream_engine::checkpoint::Store
fn was_emptied<B: Backend>(a: &Store<B>) -> Result<bool, StoreError> { <Store<B>>::was_emptied(a) }
fn begin_new<B: Backend>(a: &mut Store<B>) -> Result<(), StoreError> { <Store<B>>::begin_new(a) }
fn claims<B: Backend>(a: &Store<B>) -> Result<Claims, StoreError> { <Store<B>>::claims(a) }
fn claim<B: Backend>(a: &mut Store<B>, b: Mark, c: bool) -> Result<(), StoreError> { <Store<B>>::claim(a, b, c) }
fn accept<B: Backend>(a: &mut Store<B>, b: u32, c: bool, d: &[Mark]) -> Result<(), StoreError> { <Store<B>>::accept(a, b, c, d) }
fn reached<B: Backend>(a: &Store<B>) -> Result<BTreeMap<TargetNo, Reach>, StoreError> { <Store<B>>::reached(a) }
fn set_not_followed<B: Backend>(a: &mut Store<B>, b: u32, c: &[NotFollowed]) -> Result<(), StoreError> { <Store<B>>::set_not_followed(a, b, c) }
fn not_followed<B: Backend>(a: &Store<B>) -> Result<Vec<NotFollowed>, StoreError> { <Store<B>>::not_followed(a) }
fn set_source<B: Backend>(a: &mut Store<B>, b: u32, c: &SourceState, d: &TargetOffset) -> Result<(), StoreError> { <Store<B>>::set_source(a, b, c, d) }
fn forget_past<B: Backend>(a: &mut Store<B>, b: u32, c: &TargetOffset) -> Result<(), StoreError> { <Store<B>>::forget_past(a, b, c) }
fn settle<B: Backend>(a: &mut Store<B>, b: u32, c: &TargetOffset, d: &[(TargetNo, TargetState)]) -> Result<(), StoreError> { <Store<B>>::settle(a, b, c, d) }
};
const _: () = { // millstream_engine::checkpoint::StoreError
fn variants(x: StoreError) -> StoreError {
match x {
StoreError::Locked { path } => StoreError::Locked { path: is::<String>(path) },
StoreError::Corrupt { key, reason } => StoreError::Corrupt { key: is::<String>(key), reason: is::<String>(reason) },
StoreError::Format { found, known } => StoreError::Format { found: is::<u32>(found), known: is::<u32>(known) },
StoreError::Superseded { stored, ours } => StoreError::Superseded { stored: is::<u32>(stored), ours: is::<u32>(ours) },
StoreError::EraOverflow => StoreError::EraOverflow,
StoreError::TakenBy { owner } => StoreError::TakenBy { owner: is::<String>(owner) },
StoreError::Unreachable { place, reason } => StoreError::Unreachable { place: is::<String>(place), reason: is::<String>(reason) },
StoreError::Unusable { place, reason } => StoreError::Unusable { place: is::<String>(place), reason: is::<String>(reason) },
StoreError::Moved { to } => StoreError::Moved { to: is::<String>(to) },
StoreError::Io { path, action, source } => StoreError::Io { path: is::<String>(path), action: is::<&'static str>(action), source: is::<Box<dyn Error + Send + Sync>>(source) },
x => x,
} }
fn has2(x: StoreError) -> impl Send + Sync + Unpin + Error { x }
};
const _: () = { // millstream_engine::checkpoint::StoredState
fn fields(x: StoredState) -> StoredState { match x { StoredState { pipeline, replica_uuid, name, era, source, stream, xa, tables, targets, record, resync } => StoredState { pipeline: is::<u64>(pipeline), replica_uuid: is::<String>(replica_uuid), name: is::<String>(name), era: is::<u32>(era), source: is::<Option<SourceState>>(source), stream: is::<TargetOffset>(stream), xa: is::<XaCheckpoint>(xa), tables: is::<Vec<StoredTable>>(tables), targets: is::<Vec<StoredTarget>>(targets), record: is::<Option<EpochRecord>>(record), resync: is::<Vec<ResyncRequest>>(resync) } } }
fn is_left_out(a: &StoredState, b: &str, c: &str) -> bool { StoredState::is_left_out(a, b, c) }
fn xa_at<'own>(a: &'own StoredState, b: &SourceOffset) -> &'own XaCheckpoint { StoredState::xa_at(a, b) }
};
const _: () = { // millstream_engine::checkpoint::era_of
fn era_of(a: i64) -> u32 { millstream_engine::checkpoint::era_of(a) }
};
const _: () = { // millstream_engine::checkpoint::first_number
const fn first_number(a: u32) -> i64 { millstream_engine::checkpoint::first_number(a) }
};
const _: () = { // millstream_engine::cli::Command
fn variants(x: Command) -> Command {
match x {
Command::Run(a) => Command::Run(is::<RunArgs>(a)),
Command::Check(a) => Command::Check(is::<CheckArgs>(a)),
Command::Status(a) => Command::Status(is::<StatusArgs>(a)),
Command::Set(a) => Command::Set(is::<SetArgs>(a)),
Command::Resync(a) => Command::Resync(is::<ResyncArgs>(a)),
Command::Binlog(a) => Command::Binlog(is::<Box<BinlogArgs>>(a)),
} }
};
const _: () = { // millstream_engine::cli::Failure
fn print(a: &Failure) -> () { Failure::print(a) }
};
const _: () = { // millstream_engine::cli::NEEDS_A_PERSON
const C: u8 = millstream_engine::cli::NEEDS_A_PERSON;
};
const _: () = { // millstream_engine::cli::Program
fn execute(a: Program) -> Result<(), Failure> { Program::execute(a) }
fn has1(x: Program) -> impl Send + Sync + Unpin + Debug + Parser + Args { x }
};
const _: () = { // millstream_engine::cli::SetArgs
fn fields(x: SetArgs) -> SetArgs { match x { SetArgs { config, settings } => SetArgs { config: is::<PathBuf>(config), settings: is::<Vec<Setting>>(settings) } } }
};
const _: () = { // millstream_engine::cli::binlog::Amount
fn fields(x: &mut Amount) { is::<&mut u64>(&mut x.events); is::<&mut u64>(&mut x.bytes);  }
fn has1(x: Amount) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::cli::binlog::BinlogArgs
fn fields(x: BinlogArgs) -> BinlogArgs { match x { BinlogArgs { sources, format, stats, tables, types, start_time, stop_time, gtid, exclude_gtid, start_pos, stop_pos, from, from_gtid, follow, password_file, ssl_mode, ssl_ca, allow_public_key_retrieval, server_id } => BinlogArgs { sources: is::<Vec<PathBuf>>(sources), format: is::<Format>(format), stats: is::<bool>(stats), tables: is::<Vec<String>>(tables), types: is::<Vec<String>>(types), start_time: is::<Option<When>>(start_time), stop_time: is::<Option<When>>(stop_time), gtid: is::<Option<GtidFilter>>(gtid), exclude_gtid: is::<Option<GtidFilter>>(exclude_gtid), start_pos: is::<Option<Offset>>(start_pos), stop_pos: is::<Option<Offset>>(stop_pos), from: is::<Option<LiveStart>>(from), from_gtid: is::<Option<String>>(from_gtid), follow: is::<bool>(follow), password_file: is::<Option<PathBuf>>(password_file), ssl_mode: is::<Tls>(ssl_mode), ssl_ca: is::<Option<PathBuf>>(ssl_ca), allow_public_key_retrieval: is::<bool>(allow_public_key_retrieval), server_id: is::<Option<u32>>(server_id) } } }
fn options(a: &BinlogArgs) -> Result<Options, binlog_Error> { BinlogArgs::options(a) }
fn has1(x: BinlogArgs) -> impl Send + Sync + Unpin + Debug + Args { x }
};
const _: () = { // millstream_engine::cli::binlog::Error
fn variants(x: binlog_Error) -> binlog_Error {
match x {
binlog_Error::Usage(a) => binlog_Error::Usage(is::<String>(a)),
binlog_Error::Open { file, source } => binlog_Error::Open { file: is::<String>(file), source: is::<io_Error>(source) },
binlog_Error::Event { file, offset, event, inner, source } => binlog_Error::Event { file: is::<String>(file), offset: is::<u64>(offset), event: is::<Option<EventType>>(event), inner: is::<bool>(inner), source: is::<millstream_binlog_Error>(source) },
binlog_Error::NoTable { file, offset, event, table_id, live } => binlog_Error::NoTable { file: is::<String>(file), offset: is::<u64>(offset), event: is::<EventType>(event), table_id: is::<u64>(table_id), live: is::<bool>(live) },
binlog_Error::Server { at, doing, source } => binlog_Error::Server { at: is::<String>(at), doing: is::<&'static str>(doing), source: is::<millstream_wire_Error>(source) },
binlog_Error::Output(a) => binlog_Error::Output(is::<io_Error>(a)),
x => x,
} }
fn is_broken_pipe(a: &binlog_Error) -> bool { binlog_Error::is_broken_pipe(a) }
const fn is_usage(a: &binlog_Error) -> bool { binlog_Error::is_usage(a) }
fn has1(x: binlog_Error) -> impl Send + Sync + Unpin + Error + From<io_Error> { x }
};
const _: () = { // millstream_engine::cli::binlog::Filter
fn fields(x: &mut Filter) { is::<&mut Option<TableFilter>>(&mut x.tables); is::<&mut Option<When>>(&mut x.start_time); is::<&mut Option<When>>(&mut x.stop_time); is::<&mut Option<GtidFilter>>(&mut x.gtids); is::<&mut Option<GtidFilter>>(&mut x.exclude_gtids); is::<&mut Option<TypeFilter>>(&mut x.types);  }
fn has1(x: Filter) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::cli::binlog::Format
fn variants(x: Format) -> Format {
match x {
Format::Text => Format::Text,
Format::Json => Format::Json,
Format::None => Format::None,
} }
fn has1(x: Format) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq + ValueEnum { x }
};
const _: () = { // millstream_engine::cli::binlog::GtidFilter
fn variants(x: GtidFilter) -> GtidFilter {
match x {
GtidFilter::MySql(a) => GtidFilter::MySql(is::<GtidSet>(a)),
GtidFilter::Maria(a) => GtidFilter::Maria(is::<Vec<(MariaGtid, u64)>>(a)),
x => x,
} }
fn has1(x: GtidFilter) -> impl Send + Sync + Unpin + Clone + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::cli::binlog::Input
fn variants(x: Input) -> Input {
match x {
Input::Stdin => Input::Stdin,
Input::File(a) => Input::File(is::<PathBuf>(a)),
x => x,
} }
fn expand(a: &[PathBuf]) -> Result<Vec<Input>, binlog_Error> { Input::expand(a) }
fn has1(x: Input) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::cli::binlog::Live
fn fields(x: &mut Live) { is::<&mut ConnectOptions>(&mut x.connect); is::<&mut String>(&mut x.at); is::<&mut LiveStart>(&mut x.start); is::<&mut bool>(&mut x.follow); is::<&mut u32>(&mut x.server_id);  }
fn has1(x: Live) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::cli::binlog::LiveStart
fn variants(x: LiveStart) -> LiveStart {
match x {
LiveStart::Current => LiveStart::Current,
LiveStart::Earliest => LiveStart::Earliest,
LiveStart::Position(a) => LiveStart::Position(is::<Position>(a)),
LiveStart::Gtids(a) => LiveStart::Gtids(is::<String>(a)),
x => x,
} }
fn has1(x: LiveStart) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::cli::binlog::Offset
fn fields(x: Offset) -> Offset { match x { Offset { file, pos } => Offset { file: is::<Option<String>>(file), pos: is::<u64>(pos) } } }
fn has1(x: Offset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::cli::binlog::Options
fn fields(x: &mut Options) { is::<&mut Vec<Input>>(&mut x.inputs); is::<&mut Option<Live>>(&mut x.live); is::<&mut Filter>(&mut x.filter); is::<&mut Format>(&mut x.format); is::<&mut bool>(&mut x.stats); is::<&mut Option<Offset>>(&mut x.start_pos); is::<&mut Option<Offset>>(&mut x.stop_pos);  }
fn has1(x: Options) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::cli::binlog::Summary
fn fields(x: &mut Summary) { is::<&mut Amount>(&mut x.read); is::<&mut u64>(&mut x.transactions); is::<&mut Amount>(&mut x.shown); is::<&mut u64>(&mut x.opened_bytes); is::<&mut u64>(&mut x.checksums); is::<&mut u64>(&mut x.rows); is::<&mut u64>(&mut x.values); is::<&mut BTreeMap<EventType, Amount>>(&mut x.types); is::<&mut Vec<TableCount>>(&mut x.tables); is::<&mut BTreeMap<&'static str, u64>>(&mut x.skipped); is::<&mut Vec<String>>(&mut x.notes); is::<&mut Duration>(&mut x.elapsed);  }
fn has1(x: Summary) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_engine::cli::binlog::TableCount
fn fields(x: &mut TableCount) { is::<&mut String>(&mut x.database); is::<&mut String>(&mut x.table); is::<&mut u64>(&mut x.inserts); is::<&mut u64>(&mut x.updates); is::<&mut u64>(&mut x.deletes); is::<&mut u64>(&mut x.bytes);  }
fn has1(x: TableCount) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::cli::binlog::TableFilter
fn parse<S: AsRef<str>>(a: &[S]) -> Result<TableFilter, String> { TableFilter::parse(a) }
fn has1(x: TableFilter) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Captured { x }
};
const _: () = { // millstream_engine::cli::binlog::Tls
fn variants(x: Tls) -> Tls {
match x {
Tls::Disabled => Tls::Disabled,
Tls::Preferred => Tls::Preferred,
Tls::Required => Tls::Required,
Tls::VerifyCa => Tls::VerifyCa,
Tls::VerifyIdentity => Tls::VerifyIdentity,
} }
fn has1(x: Tls) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq + ValueEnum { x }
};
const _: () = { // millstream_engine::cli::binlog::TypeFilter
fn parse<S: AsRef<str>>(a: &[S]) -> Result<TypeFilter, String> { TypeFilter::parse(a) }
fn has1(x: TypeFilter) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::cli::binlog::When
fn fields(x: When) -> When { match x { When(a) => When(is::<u64>(a)) } }
const fn from_seconds(a: u32) -> When { When::from_seconds(a) }
fn has1(x: When) -> impl Send + Sync + Unpin + Copy + Debug + Ord + FromStr<Err = String> + Display { x }
};
const _: () = { // millstream_engine::cli::binlog::run
fn run(a: &Options, b: &mut impl Write) -> (Summary, Result<(), binlog_Error>) { millstream_engine::cli::binlog::run(a, b) }
};
const _: () = { // millstream_engine::cli::control::Setting
fn variants(x: Setting) -> Setting {
match x {
Setting::RowsPerSecond(a) => Setting::RowsPerSecond(is::<u64>(a)),
Setting::Workers(a) => Setting::Workers(is::<usize>(a)),
} }
fn has1(x: Setting) -> impl Send + Sync + Unpin + Copy + Debug + Eq + FromStr<Err = String> { x }
};
const _: () = { // millstream_engine::cli::control::resync
fn resync(a: &Config, b: Resync) -> Result<String, String> { millstream_engine::cli::control::resync(a, b) }
};
const _: () = { // millstream_engine::cli::control::set
fn set(a: &Config, b: &[Setting]) -> Result<String, String> { millstream_engine::cli::control::set(a, b) }
};
const _: () = { // millstream_engine::cli::control::status
fn status(a: &Config) -> Result<Status, String> { millstream_engine::cli::control::status(a) }
};
const _: () = { // millstream_engine::cli::control::text
fn text(a: &Status) -> String { millstream_engine::cli::control::text(a) }
};
const _: () = { // millstream_engine::config::Config
fn doris_client(a: &Config) -> Result<Option<DorisClient>, SinkError> { Config::doris_client(a) }
const fn operation<'own>(a: &'own Config) -> &'own Operation { Config::operation(a) }
};
const _: () = { // millstream_engine::config::ConfigError
fn has1(x: ConfigError) -> impl Send + Sync + Unpin + Error { x }
};
const _: () = { // millstream_engine::config::Operation
fn fields(x: &mut Operation) { is::<&mut Duration>(&mut x.shutdown_timeout); is::<&mut Duration>(&mut x.connect_timeout); is::<&mut bool>(&mut x.log_values); is::<&mut Option<SocketAddr>>(&mut x.listen);  }
fn has1(x: Operation) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default { x }
};
const _: () = { // millstream_engine::config::Routes
fn compute_group<'own>(a: &'own Routes) -> Option<&'own str> { Routes::compute_group(a) }
};
const _: () = { // millstream_engine::config::TargetClash
fn has1(x: TargetClash) -> impl Send + Sync + Unpin + Clone + Eq + Error { x }
};
const _: () = { // millstream_engine::control::ask
fn ask(a: &Path, b: &Request) -> Result<Option<Reply>, String> { millstream_engine::control::ask(a, b) }
};
const _: () = { // millstream_engine::control::protocol::REPLY_LIMIT
const C: usize = millstream_engine::control::protocol::REPLY_LIMIT;
};
const _: () = { // millstream_engine::control::protocol::REQUEST_LIMIT
const C: usize = millstream_engine::control::protocol::REQUEST_LIMIT;
};
const _: () = { // millstream_engine::control::protocol::Reply
fn variants(x: Reply) -> Reply {
match x {
Reply::Done(a) => Reply::Done(is::<String>(a)),
Reply::Status(a) => Reply::Status(is::<Box<Status>>(a)),
Reply::Error(a) => Reply::Error(is::<String>(a)),
} }
fn line(a: &Reply) -> Vec<u8> { Reply::line(a) }
fn has1(x: Reply) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: Reply) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::control::protocol::Request
fn variants(x: Request) -> Request {
match x {
Request::Status => Request::Status,
Request::Set(a) => Request::Set(is::<Speed>(a)),
Request::Resync(a) => Request::Resync(is::<Resync>(a)),
} }
fn parse(a: &[u8]) -> Result<Request, String> { Request::parse(a) }
fn has1(x: Request) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: Request) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::control::protocol::Resync
fn fields(x: Resync) -> Resync { match x { Resync { tables, all, truncate } => Resync { tables: is::<Vec<String>>(tables), all: is::<bool>(all), truncate: is::<bool>(truncate) } } }
fn has1(x: Resync) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: Resync) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::control::protocol::Speed
fn fields(x: Speed) -> Speed { match x { Speed { rows_per_second, workers } => Speed { rows_per_second: is::<Option<u64>>(rows_per_second), workers: is::<Option<usize>>(workers) } } }
fn has1(x: Speed) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: Speed) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::control::protocol::Status
fn fields(x: Status) -> Status { match x { Status { pipeline, running, era, position, durable, undecided, rows_per_second, workers, left_out, tables } => Status { pipeline: is::<String>(pipeline), running: is::<bool>(running), era: is::<u32>(era), position: is::<Option<String>>(position), durable: is::<String>(durable), undecided: is::<Vec<String>>(undecided), rows_per_second: is::<Option<u64>>(rows_per_second), workers: is::<Option<usize>>(workers), left_out: is::<Vec<String>>(left_out), tables: is::<Vec<TableStatus>>(tables) } } }
fn has1(x: Status) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: Status) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::control::protocol::TABLES_LIMIT
const C: usize = millstream_engine::control::protocol::TABLES_LIMIT;
};
const _: () = { // millstream_engine::control::protocol::TableState
fn variants(x: TableState) -> TableState {
match x {
TableState::Live => TableState::Live,
TableState::Snapshot => TableState::Snapshot,
TableState::Resync => TableState::Resync,
TableState::Requested => TableState::Requested,
TableState::Adding => TableState::Adding,
TableState::Refused => TableState::Refused,
} }
const fn name(a: TableState) -> &'static str { TableState::name(a) }
fn has1(x: TableState) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Serialize { x }
fn has2<'de>(x: TableState) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::control::protocol::TableStatus
fn fields(x: TableStatus) -> TableStatus { match x { TableStatus { table, state, targets, ranges, snapshot_rows, reason } => TableStatus { table: is::<String>(table), state: is::<TableState>(state), targets: is::<Vec<String>>(targets), ranges: is::<[usize; 3]>(ranges), snapshot_rows: is::<Option<u64>>(snapshot_rows), reason: is::<Option<String>>(reason) } } }
fn has1(x: TableStatus) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: TableStatus) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::control::request_when_stopped
fn request_when_stopped<B: Backend>(a: &Config, b: &mut Store<B>, c: &StoredState, d: &Resync) -> Result<String, String> { millstream_engine::control::request_when_stopped(a, b, c, d) }
};
const _: () = { // millstream_engine::control::stored_status
fn stored_status(a: &StoredState) -> Status { millstream_engine::control::stored_status(a) }
};
const _: () = { // millstream_engine::delivery::BinlogOffset
fn fields(x: BinlogOffset) -> BinlogOffset { match x { BinlogOffset { position, created } => BinlogOffset { position: is::<Position>(position), created: is::<Option<u32>>(created) } } }
fn has1(x: BinlogOffset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: BinlogOffset) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::Coordinate
fn alias(x: Coordinate) -> TargetOffset { x }
};
const _: () = { // millstream_engine::delivery::Delivery
fn is_over_for(a: &delivery_Delivery, b: TargetNo, c: u64) -> bool { delivery_Delivery::is_over_for(a, b, c) }
fn put_off(a: &mut delivery_Delivery, b: TargetNo) -> Option<PutOff> { delivery_Delivery::put_off(a, b) }
fn is_late(a: &delivery_Delivery, b: TargetNo) -> bool { delivery_Delivery::is_late(a, b) }
fn has_late(a: &delivery_Delivery) -> bool { delivery_Delivery::has_late(a) }
fn late_places<'own>(a: &'own delivery_Delivery) -> impl Iterator<Item = &'own TargetOffset> { delivery_Delivery::late_places(a) }
fn first_uncommitted(a: &delivery_Delivery) -> BTreeMap<TargetNo, u64> { delivery_Delivery::first_uncommitted(a) }
fn wants_record(a: &delivery_Delivery) -> bool { delivery_Delivery::wants_record(a) }
fn close(a: &mut delivery_Delivery, b: TargetOffset, c: TargetOffset, d: Vec<TargetChange>, e: Extra) -> bool { delivery_Delivery::close(a, b, c, d, e) }
fn gather(a: &mut delivery_Delivery) -> Option<Vec<TargetNo>> { delivery_Delivery::gather(a) }
fn is_at_rest(a: &delivery_Delivery) -> bool { delivery_Delivery::is_at_rest(a) }
fn superseded<'own>(a: &'own delivery_Delivery) -> impl Iterator<Item = &'own str> { delivery_Delivery::superseded(a) }
};
const _: () = { // millstream_engine::delivery::EpochRecord
fn fields(x: EpochRecord) -> EpochRecord { match x { EpochRecord { epoch, era, committed, previous, next, targets, loads, output_bytes, xa } => EpochRecord { epoch: is::<u64>(epoch), era: is::<u32>(era), committed: is::<bool>(committed), previous: is::<TargetOffset>(previous), next: is::<TargetOffset>(next), targets: is::<Vec<TargetChange>>(targets), loads: is::<Vec<LoadRecord>>(loads), output_bytes: is::<Option<u64>>(output_bytes), xa: is::<XaChange>(xa) } } }
};
const _: () = { // millstream_engine::delivery::LoadEnd
fn fields(x: LoadEnd) -> LoadEnd { match x { LoadEnd { coordinate, done } => LoadEnd { coordinate: is::<TargetOffset>(coordinate), done: is::<Vec<KeyRange>>(done) } } }
};
const _: () = { // millstream_engine::delivery::LogPlace
fn alias(x: LogPlace) -> BinlogOffset { x }
};
const _: () = { // millstream_engine::delivery::MoveStep
fn alias(x: MoveStep) -> PublishStep { x }
};
const _: () = { // millstream_engine::delivery::Partial
fn alias(x: Partial) -> PartialTxn { x }
};
const _: () = { // millstream_engine::delivery::PartialTxn
fn fields(x: PartialTxn) -> PartialTxn { match x { PartialTxn { txn, rows } => PartialTxn { txn: is::<TxnId>(txn), rows: is::<u32>(rows) } } }
fn has1(x: PartialTxn) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: PartialTxn) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::Passed
fn alias(x: Passed) -> SourceOffset { x }
};
const _: () = { // millstream_engine::delivery::PublishStep
fn variants(x: PublishStep) -> PublishStep {
match x {
PublishStep::Done => PublishStep::Done,
PublishStep::Wait => PublishStep::Wait,
PublishStep::Abort => PublishStep::Abort,
PublishStep::Again => PublishStep::Again,
PublishStep::Move => PublishStep::Move,
PublishStep::Commit => PublishStep::Commit,
PublishStep::Lost => PublishStep::Lost,
} }
fn has1(x: PublishStep) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::PutOff
fn fields(x: &mut PutOff) { is::<&mut TargetOffset>(&mut x.stands); is::<&mut TargetState>(&mut x.next);  }
fn has1(x: PutOff) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_engine::delivery::SourceOffset
fn variants(x: SourceOffset) -> SourceOffset {
match x {
SourceOffset::Gtids(a) => SourceOffset::Gtids(is::<GtidSet>(a)),
SourceOffset::Position(a) => SourceOffset::Position(is::<BinlogOffset>(a)),
} }
const fn kind(a: &SourceOffset) -> SourceKind { SourceOffset::kind(a) }
const fn gtids<'own>(a: &'own SourceOffset) -> Option<&'own GtidSet> { SourceOffset::gtids(a) }
const fn place<'own>(a: &'own SourceOffset) -> Option<&'own BinlogOffset> { SourceOffset::place(a) }
fn contains(a: &SourceOffset, b: &TxnId) -> bool { SourceOffset::contains(a, b) }
fn is_superset(a: &SourceOffset, b: &SourceOffset) -> bool { SourceOffset::is_superset(a, b) }
fn pass(a: &mut SourceOffset, b: &TxnId, c: &Position) -> () { SourceOffset::pass(a, b, c) }
fn reach(a: &mut SourceOffset, b: &Position) -> () { SourceOffset::reach(a, b) }
fn file_created(a: &mut SourceOffset, b: &str, c: u32) -> Result<(), u32> { SourceOffset::file_created(a, b, c) }
fn union(a: &mut SourceOffset, b: &SourceOffset) -> () { SourceOffset::union(a, b) }
fn intersect(a: &mut SourceOffset, b: &SourceOffset) -> () { SourceOffset::intersect(a, b) }
fn has1(x: SourceOffset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize + Default + From<GtidSet> + From<Position> + Display { x }
fn has2<'de>(x: SourceOffset) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::TargetOffset
fn fields(x: TargetOffset) -> TargetOffset { match x { TargetOffset { passed, partial } => TargetOffset { passed: is::<SourceOffset>(passed), partial: is::<Option<PartialTxn>>(partial) } } }
fn boundary(a: impl Into<SourceOffset>) -> TargetOffset { TargetOffset::boundary(a) }
fn covers(a: &TargetOffset, b: &TxnId, c: u32) -> bool { TargetOffset::covers(a, b, c) }
fn joined(a: &TargetOffset, b: &TargetOffset) -> Option<TargetOffset> { TargetOffset::joined(a, b) }
fn is_reached_by(a: &TargetOffset, b: &SourceOffset) -> bool { TargetOffset::is_reached_by(a, b) }
fn has1(x: TargetOffset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Serialize { x }
fn has2<'de>(x: TargetOffset) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::delivery::TargetState
fn fields(x: TargetState) -> TargetState { match x { TargetState { ahead, done, may_hold_more } => TargetState { ahead: is::<Option<TargetOffset>>(ahead), done: is::<Vec<KeyRange>>(done), may_hold_more: is::<bool>(may_hold_more) } } }
};
const _: () = { // millstream_engine::delivery::XaChange
fn fields(x: XaChange) -> XaChange { match x { XaChange { previous, next } => XaChange { previous: is::<XaCheckpoint>(previous), next: is::<XaCheckpoint>(next) } } }
};
const _: () = { // millstream_engine::delivery::next_move
const fn next_move(a: Option<TxnFact>, b: bool, c: Waiting) -> PublishStep { millstream_engine::delivery::next_move(a, b, c) }
};
const _: () = { // millstream_engine::delivery::resume
fn resume(a: &TargetOffset, b: &mut BTreeMap<TargetNo, TargetState>) -> TargetOffset { millstream_engine::delivery::resume(a, b) }
};
const _: () = { // millstream_engine::delivery::smallest
fn smallest<'a>(a: impl IntoIterator<Item = &'a TargetOffset>) -> Option<SourceOffset> { millstream_engine::delivery::smallest(a) }
};
const _: () = { // millstream_engine::failpoint::Action
fn variants(x: Action) -> Action {
match x {
Action::GoOn => Action::GoOn,
Action::Fail => Action::Fail,
Action::Die => Action::Die,
x => x,
} }
fn has1(x: Action) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::failpoint::Hook
fn bounds<X: Hook>(x: X) -> impl Send + Sync { x }
fn at<'a, X: Hook>(a: &'a X, b: Place<'a>) -> Pause<'a> { X::at(a, b) }
fn may_open<X: Hook>(a: &X, b: &str, c: &str, d: &KeyRange) -> bool { X::may_open(a, b, c, d) }
fn may_judge<X: Hook>(a: &X) -> bool { X::may_judge(a) }
#[derive(Clone, Debug, Default)]
struct Own;
impl Hook for Own {
fn at<'a>(self: &'a Self, b: Place<'a>) -> Pause<'a> { unreachable!() }
fn may_open(self: &Self, b: &str, c: &str, d: &KeyRange) -> bool { unreachable!() }
fn may_judge(self: &Self) -> bool { unreachable!() }
}
};
const _: () = { // millstream_engine::failpoint::Hooks
fn new(a: Arc<dyn Hook>) -> Hooks { Hooks::new(a) }
fn has1(x: Hooks) -> impl Send + Sync + Unpin + Clone + Default + Debug { x }
};
const _: () = { // millstream_engine::failpoint::Pause
fn alias<'a>(x: Pause<'a>) -> Pin<Box<dyn Future<Output = Action> + Send + 'a>> { x }
};
const _: () = { // millstream_engine::failpoint::Place
fn fields<'a>(x: &mut Place<'a>) { is::<&mut Point>(&mut x.point); is::<&mut Subject<'a>>(&mut x.subject);  }
fn has1<'a>(x: Place<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_engine::failpoint::Point
fn variants(x: Point) -> Point {
match x {
Point::BeforeLowWatermark => Point::BeforeLowWatermark,
Point::AfterLowWatermark => Point::AfterLowWatermark,
Point::BeforeSelect => Point::BeforeSelect,
Point::AfterSelect => Point::AfterSelect,
Point::BeforeHighWatermark => Point::BeforeHighWatermark,
Point::AfterHighWatermark => Point::AfterHighWatermark,
Point::Read => Point::Read,
Point::BeforeEntry => Point::BeforeEntry,
Point::AfterEntry => Point::AfterEntry,
Point::BeforeLoad => Point::BeforeLoad,
Point::AfterLoad => Point::AfterLoad,
Point::BeforeRecord => Point::BeforeRecord,
Point::AfterRecord => Point::AfterRecord,
Point::BeforeCommit => Point::BeforeCommit,
Point::AfterCommit => Point::AfterCommit,
Point::BeforeSqlCommit => Point::BeforeSqlCommit,
Point::AfterSqlCommit => Point::AfterSqlCommit,
Point::BeforeMark => Point::BeforeMark,
Point::AfterMark => Point::AfterMark,
Point::BeforeWeights => Point::BeforeWeights,
Point::Boundary => Point::Boundary,
Point::BeforeSchemaChange => Point::BeforeSchemaChange,
Point::AfterSchemaChange => Point::AfterSchemaChange,
Point::BeforeStep => Point::BeforeStep,
Point::AfterStep => Point::AfterStep,
x => x,
} }
fn has1(x: Point) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash { x }
};
const _: () = { // millstream_engine::failpoint::Subject
fn variants<'a>(x: Subject<'a>) -> Subject<'a> {
match x {
Subject::Chunk { chunk, database, table, range, rows, bytes } => Subject::Chunk { chunk: is::<ChunkId>(chunk), database: is::<&'a str>(database), table: is::<&'a str>(table), range: is::<&'a KeyRange>(range), rows: is::<usize>(rows), bytes: is::<usize>(bytes) },
Subject::Load { load, database, table } => Subject::Load { load: is::<LoadId>(load), database: is::<&'a str>(database), table: is::<&'a str>(table) },
Subject::Record { epoch } => Subject::Record { epoch: is::<u64>(epoch) },
Subject::Target { database, table } => Subject::Target { database: is::<&'a str>(database), table: is::<&'a str>(table) },
Subject::Weights { texts } => Subject::Weights { texts: is::<usize>(texts) },
Subject::Stream { position } => Subject::Stream { position: is::<Option<&'a Position>>(position) },
x => x,
} }
fn has1<'a>(x: Subject<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_engine::key::Key
fn with_text(a: &[u8], b: &[u8]) -> Key { Key::with_text(a, b) }
fn order<'own>(a: &'own Key) -> &'own [u8] { Key::order(a) }
fn text<'own>(a: &'own Key) -> &'own [u8] { Key::text(a) }
fn has1(x: Key) -> impl Send + Sync + Unpin + Clone + Default + Deref<Target = [u8]> + Borrow<[u8]> + Ord + Hash + Debug + From<Vec<u8>> + for<'any> From<&'any [u8]> { x }
fn has2<const N: usize>(x: Key) -> impl From<[u8; N]> { x }
};
const _: () = { // millstream_engine::key::KeyCodec
fn bound<'v>(a: &KeyCodec, b: &[u8], c: impl FnMut(usize) -> Option<ColumnValue<'v>>) -> Key { KeyCodec::bound(a, b, c) }
fn decode(a: &KeyCodec, b: &Key) -> Result<Vec<KeyValue>, KeyError> { KeyCodec::decode(a, b) }
fn literals(a: &KeyCodec, b: &Key) -> Result<Vec<String>, KeyError> { KeyCodec::literals(a, b) }
};
const _: () = { // millstream_engine::key::KeyError
fn has1(x: KeyError) -> impl Send + Sync + Unpin + Clone + Eq + Error { x }
};
const _: () = { // millstream_engine::key::KeyRange
fn fields(x: KeyRange) -> KeyRange { match x { KeyRange { lo, hi } => KeyRange { lo: is::<Option<Key>>(lo), hi: is::<Option<Key>>(hi) } } }
fn contains(a: &KeyRange, b: &[u8]) -> bool { KeyRange::contains(a, b) }
fn has1(x: KeyRange) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default { x }
};
const _: () = { // millstream_engine::key::UnsupportedKey
fn has1(x: UnsupportedKey) -> impl Send + Sync + Unpin + Clone + Eq + Error { x }
};
const _: () = { // millstream_engine::merge::Broken
fn variants(x: Broken) -> Broken {
match x {
Broken::LwCoversD => Broken::LwCoversD,
Broken::Normalize => Broken::Normalize,
Broken::EntryAtHw => Broken::EntryAtHw,
Broken::CoverLastRow => Broken::CoverLastRow,
Broken::ForgetOlder => Broken::ForgetOlder,
Broken::StartFence => Broken::StartFence,
Broken::OnlyDoneDurable => Broken::OnlyDoneDurable,
Broken::BehindTable => Broken::BehindTable,
Broken::KeepEmitting => Broken::KeepEmitting,
Broken::DeliveredInDoneOnly => Broken::DeliveredInDoneOnly,
Broken::CutUnreadOnly => Broken::CutUnreadOnly,
Broken::BetweenTransactions => Broken::BetweenTransactions,
Broken::CommitInOrder => Broken::CommitInOrder,
Broken::MarkBeforeLw => Broken::MarkBeforeLw,
Broken::LwBeforeSelect => Broken::LwBeforeSelect,
Broken::HwAfterSelect => Broken::HwAfterSelect,
Broken::SpentWatermark => Broken::SpentWatermark,
Broken::XaNotInLw => Broken::XaNotInLw,
Broken::DeletesWait => Broken::DeletesWait,
Broken::LateHasPlace => Broken::LateHasPlace,
Broken::LateInOrder => Broken::LateInOrder,
Broken::LateStaysRecorded => Broken::LateStaysRecorded,
Broken::LateIsUnmarked => Broken::LateIsUnmarked,
Broken::SchemaPlace => Broken::SchemaPlace,
Broken::SchemaSteps => Broken::SchemaSteps,
Broken::SchemaHolds => Broken::SchemaHolds,
Broken::SchemaIntent => Broken::SchemaIntent,
x => x,
} }
};
const _: () = { // millstream_engine::merge::Covered
fn variants(x: Covered) -> Covered {
match x {
Covered::UpTo(a) => Covered::UpTo(is::<Key>(a)),
Covered::ToEnd => Covered::ToEnd,
x => x,
} }
};
const _: () = { // millstream_engine::merge::DeferPolicy
fn variants(x: DeferPolicy) -> DeferPolicy {
match x {
DeferPolicy::Nothing => DeferPolicy::Nothing,
DeferPolicy::Deletes => DeferPolicy::Deletes,
DeferPolicy::Everything => DeferPolicy::Everything,
} }
fn has1(x: DeferPolicy) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::merge::Entry
fn fields<R>(x: Entry<R>) -> Entry<R> { match x { Entry { table, chunk, range, rows } => Entry { table: is::<GroupId>(table), chunk: is::<ChunkId>(chunk), range: is::<KeyRange>(range), rows: is::<Vec<(Key, R)>>(rows) } } }
};
const _: () = { // millstream_engine::merge::GroupId
fn fields(x: GroupId) -> GroupId { match x { GroupId(a) => GroupId(is::<u32>(a)) } }
fn has1(x: GroupId) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash { x }
};
const _: () = { // millstream_engine::merge::Merge
fn open_whole<R>(a: &mut Merge<R>, b: GroupId, c: Position) -> bool { <Merge<R>>::open_whole(a, b, c) }
fn open_whole_with<R>(a: &mut Merge<R>, b: GroupId, c: Position, d: BTreeSet<Xid>) -> bool { <Merge<R>>::open_whole_with(a, b, c, d) }
fn reads_whole<R>(a: &Merge<R>, b: GroupId) -> bool { <Merge<R>>::reads_whole(a, b) }
fn judge_whole<R>(a: &Merge<R>, b: GroupId, c: &Position) -> Option<Verdict> { <Merge<R>>::judge_whole(a, b, c) }
fn is_behind_rows<R>(a: &Merge<R>, b: DeferPolicy, c: bool) -> bool { <Merge<R>>::is_behind_rows(a, b, c) }
fn seen_whole<'own, R>(a: &'own Merge<R>, b: GroupId) -> impl Iterator<Item = &'own Xid> { <Merge<R>>::seen_whole(a, b) }
fn prepared<R>(a: &mut Merge<R>, b: &Xid, c: &Position) -> () { <Merge<R>>::prepared(a, b, c) }
fn whole_read<R>(a: &mut Merge<R>, b: GroupId) -> () { <Merge<R>>::whole_read(a, b) }
fn whole_due<'own, R>(a: &'own Merge<R>) -> impl Iterator<Item = GroupId> + 'own { <Merge<R>>::whole_due(a) }
fn finish_whole<R>(a: &mut Merge<R>, b: GroupId) -> () { <Merge<R>>::finish_whole(a, b) }
fn whole_ahead<'own, R>(a: &'own Merge<R>) -> impl Iterator<Item = GroupId> + 'own { <Merge<R>>::whole_ahead(a) }
const fn new<R>(a: SourceOffset, b: Option<Position>, c: Rules) -> Merge<R> { <Merge<R>>::new(a, b, c) }
fn add_table<R>(a: &mut Merge<R>, b: GroupId, c: &[KeyRange], d: bool, e: Option<TargetOffset>) -> () { <Merge<R>>::add_table(a, b, c, d, e) }
fn drop_table<R>(a: &mut Merge<R>, b: GroupId) -> () { <Merge<R>>::drop_table(a, b) }
fn restart<R>(a: &mut Merge<R>, b: GroupId, c: bool) -> () { <Merge<R>>::restart(a, b, c) }
const fn judged<'own, R>(a: &'own Merge<R>) -> &'own SourceOffset { <Merge<R>>::judged(a) }
fn ranges<'own, R>(a: &'own Merge<R>, b: GroupId) -> Option<&'own RangeSet> { <Merge<R>>::ranges(a, b) }
fn durable_ranges<R>(a: &Merge<R>, b: GroupId) -> Vec<KeyRange> { <Merge<R>>::durable_ranges(a, b) }
fn is_live<R>(a: &Merge<R>, b: GroupId) -> bool { <Merge<R>>::is_live(a, b) }
fn needs_key<R>(a: &Merge<R>, b: GroupId) -> bool { <Merge<R>>::needs_key(a, b) }
fn started<'own, R>(a: &'own Merge<R>) -> impl Iterator<Item = GroupId> + 'own { <Merge<R>>::started(a) }
fn keeps_emitting<R>(a: &Merge<R>, b: GroupId) -> bool { <Merge<R>>::keeps_emitting(a, b) }
fn ahead<'own, R>(a: &'own Merge<R>, b: GroupId) -> Option<&'own TargetOffset> { <Merge<R>>::ahead(a, b) }
fn place<R>(a: &Merge<R>, b: GroupId, c: TargetOffset) -> TargetOffset { <Merge<R>>::place(a, b, c) }
fn may_cut<R>(a: &Merge<R>, b: GroupId) -> bool { <Merge<R>>::may_cut(a, b) }
fn checkpoint<R>(a: &Merge<R>, b: GroupId) -> TargetState { <Merge<R>>::checkpoint(a, b) }
fn may_open<R>(a: &Merge<R>, b: GroupId) -> bool { <Merge<R>>::may_open(a, b) }
fn unread<R>(a: &Merge<R>, b: GroupId) -> Vec<KeyRange> { <Merge<R>>::unread(a, b) }
fn cut<R>(a: &mut Merge<R>, b: GroupId, c: &Key) -> bool { <Merge<R>>::cut(a, b, c) }
fn open<R>(a: &mut Merge<R>, b: GroupId, c: KeyRange) -> Option<Opening> { <Merge<R>>::open(a, b, c) }
fn fence<R>(a: &mut Merge<R>, b: ChunkId, c: SourceOffset) -> bool { <Merge<R>>::fence(a, b, c) }
fn read<R>(a: &mut Merge<R>, b: ChunkId, c: Vec<(Key, R)>, d: Covered, e: Position) -> bool { <Merge<R>>::read(a, b, c, d, e) }
fn read_at_once<R>(a: &mut Merge<R>, b: ChunkId, c: Vec<(Key, R)>, d: Covered) -> bool { <Merge<R>>::read_at_once(a, b, c, d) }
fn hold_back<R>(a: &mut Merge<R>, b: ChunkId, c: bool) -> () { <Merge<R>>::hold_back(a, b, c) }
fn decides<R>(a: &mut Merge<R>, b: Xid) -> () { <Merge<R>>::decides(a, b) }
fn change<R>(a: &mut Merge<R>, b: GroupId, c: &[u8], d: u32, e: ChangeKind, f: impl FnOnce() -> (R, usize)) -> Verdict { <Merge<R>>::change(a, b, c, d, e, f) }
fn patch<R>(a: &mut Merge<R>, b: GroupId, c: &[u8], d: u32, e: bool, f: impl FnOnce() -> (R, usize), g: Onto<R>) -> Verdict { <Merge<R>>::patch(a, b, c, d, e, f, g) }
fn has_watermarks<R>(a: &Merge<R>, b: GroupId) -> bool { <Merge<R>>::has_watermarks(a, b) }
fn entry_due<R>(a: &Merge<R>) -> Option<GroupId> { <Merge<R>>::entry_due(a) }
};
const _: () = { // millstream_engine::merge::Opening
fn fields(x: Opening) -> Opening { match x { Opening { chunk, covers } => Opening { chunk: is::<ChunkId>(chunk), covers: is::<SourceOffset>(covers) } } }
};
const _: () = { // millstream_engine::merge::RangeSet
fn with_done(a: &[KeyRange]) -> RangeSet { RangeSet::with_done(a) }
fn is_one(a: &RangeSet, b: &KeyRange, c: &RangeState) -> bool { RangeSet::is_one(a, b, c) }
fn iter<'own>(a: &'own RangeSet) -> impl Iterator<Item = (KeyRange, &'own RangeState)> { RangeSet::iter(a) }
fn matching(a: &RangeSet, b: impl Fn(&RangeState) -> bool) -> Vec<KeyRange> { RangeSet::matching(a, b) }
fn done(a: &RangeSet) -> Vec<KeyRange> { RangeSet::done(a) }
fn cut(a: &mut RangeSet, b: &Key) -> () { RangeSet::cut(a, b) }
fn assign(a: &mut RangeSet, b: &KeyRange, c: RangeState) -> () { RangeSet::assign(a, b, c) }
};
const _: () = { // millstream_engine::merge::RecentXaDecisions
fn new(a: bool, b: &BTreeSet<Xid>, c: &XaCheckpoint) -> RecentXaDecisions { RecentXaDecisions::new(a, b, c) }
fn recent(a: &RecentXaDecisions) -> Arc<BTreeSet<Xid>> { RecentXaDecisions::recent(a) }
fn prepared(a: &mut RecentXaDecisions, b: &Xid) -> () { RecentXaDecisions::prepared(a, b) }
fn decided(a: &mut RecentXaDecisions, b: &Xid) -> () { RecentXaDecisions::decided(a, b) }
fn has1(x: RecentXaDecisions) -> impl Send + Sync + Unpin + Debug + Default { x }
};
const _: () = { // millstream_engine::merge::Waits
fn alias(x: Waits) -> DeferPolicy { x }
};
const _: () = { // millstream_engine::merge::Watermark
fn variants(x: Watermark) -> Watermark {
match x {
Watermark::Position(a) => Watermark::Position(is::<Position>(a)),
Watermark::Set(a) => Watermark::Set(is::<SourceOffset>(a)),
x => x,
} }
};
const _: () = { // millstream_engine::merge::XaBook
fn alias(x: XaBook) -> XaTracker { x }
};
const _: () = { // millstream_engine::merge::XaCheckpoint
fn fields(x: XaCheckpoint) -> XaCheckpoint { match x { XaCheckpoint { read_from, without_rows } => XaCheckpoint { read_from: is::<Option<SourceOffset>>(read_from), without_rows: is::<BTreeSet<Xid>>(without_rows) } } }
fn is_empty(a: &XaCheckpoint) -> bool { XaCheckpoint::is_empty(a) }
fn has1(x: XaCheckpoint) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: XaCheckpoint) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::merge::XaCommit
fn variants(x: XaCommit) -> XaCommit {
match x {
XaCommit::Judge => XaCommit::Judge,
XaCommit::Nothing => XaCommit::Nothing,
XaCommit::Seen => XaCommit::Seen,
XaCommit::Missing(a) => XaCommit::Missing(is::<GroupId>(a)),
x => x,
} }
};
const _: () = { // millstream_engine::merge::XaDecided
fn alias(x: XaDecided) -> RecentXaDecisions { x }
};
const _: () = { // millstream_engine::merge::XaPlace
fn alias(x: XaPlace) -> XaCheckpoint { x }
};
const _: () = { // millstream_engine::merge::XaPlaces
fn new(a: SourceOffset, b: XaCheckpoint) -> XaPlaces { XaPlaces::new(a, b) }
fn stands(a: &mut XaPlaces, b: &SourceOffset) -> () { XaPlaces::stands(a, b) }
fn close<'a>(a: &mut XaPlaces, b: &XaTracker, c: &SourceOffset, d: impl Iterator<Item = &'a SourceOffset>) -> XaChange { XaPlaces::close(a, b, c, d) }
};
const _: () = { // millstream_engine::merge::XaTracker
fn new(a: XaCheckpoint, b: Position, c: bool) -> XaTracker { XaTracker::new(a, b, c) }
fn read_from(a: &XaTracker, b: &SourceOffset) -> SourceOffset { XaTracker::read_from(a, b) }
fn connection_lost(a: &mut XaTracker) -> bool { XaTracker::connection_lost(a) }
fn passed(a: &mut XaTracker, b: &Position) -> () { XaTracker::passed(a, b) }
fn prepared(a: &mut XaTracker, b: Xid, c: TxnId, d: &SourceOffset, e: bool, f: u64) -> () { XaTracker::prepared(a, b, c, d, e, f) }
fn decision(a: &XaTracker, b: &Xid) -> Decision { XaTracker::decision(a, b) }
fn decided(a: &mut XaTracker, b: &Xid) -> () { XaTracker::decided(a, b) }
fn commit(a: &XaTracker, b: &Xid, c: &Position, d: bool, e: impl IntoIterator<Item = GroupId>) -> XaCommit { XaTracker::commit(a, b, c, d, e) }
fn fence(a: &mut XaTracker, b: GroupId) -> () { XaTracker::fence(a, b) }
fn may_open(a: &XaTracker, b: GroupId) -> bool { XaTracker::may_open(a, b) }
fn wants_list(a: &XaTracker) -> bool { XaTracker::wants_list(a) }
fn listed(a: &mut XaTracker, b: BTreeSet<Xid>, c: Position) -> () { XaTracker::listed(a, b, c) }
fn not_listed(a: &mut XaTracker) -> () { XaTracker::not_listed(a) }
fn undecided<'own>(a: &'own XaTracker) -> impl Iterator<Item = &'own Xid> { XaTracker::undecided(a) }
fn place(a: &XaTracker, b: &SourceOffset) -> XaCheckpoint { XaTracker::place(a, b) }
fn overdue(a: &mut XaTracker, b: u64, c: u64) -> Vec<(Xid, u64)> { XaTracker::overdue(a, b, c) }
fn has1(x: XaTracker) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::pipeline::RunError
fn reason(a: &RunError) -> Option<StopReason> { RunError::reason(a) }
fn is_passing(a: &RunError) -> bool { RunError::is_passing(a) }
fn with_source(a: RunError, b: impl Into<Box<dyn Error + Send + Sync>>) -> RunError { RunError::with_source(a, b) }
fn into_fatal(a: RunError) -> RunError { RunError::into_fatal(a) }
fn has1(x: RunError) -> impl Send + Sync + Unpin + Error + From<StoreError> { x }
};
const _: () = { // millstream_engine::pipeline::RunOptions
fn fields(x: &mut RunOptions) { is::<&mut Option<Until>>(&mut x.until); is::<&mut Hooks>(&mut x.hooks);  }
};
const _: () = { // millstream_engine::pipeline::check
fn check(a: &Config) -> impl Future<Output = Result<Checked, Refused>> + Send { millstream_engine::pipeline::check(a) }
};
const _: () = { // millstream_engine::preflight::Refused
fn has1(x: Refused) -> impl Send + Sync + Unpin + Error { x }
};
const _: () = { // millstream_engine::reason::StopReason
fn variants(x: StopReason) -> StopReason {
match x {
StopReason::Preflight => StopReason::Preflight,
StopReason::SourceRefuses => StopReason::SourceRefuses,
StopReason::OtherSource => StopReason::OtherSource,
StopReason::LogPurged => StopReason::LogPurged,
StopReason::GtidsTurnedOff => StopReason::GtidsTurnedOff,
StopReason::StartPosition => StopReason::StartPosition,
StopReason::PreparedXa => StopReason::PreparedXa,
StopReason::UnreadableLog => StopReason::UnreadableLog,
StopReason::Statement => StopReason::Statement,
StopReason::PartialRows => StopReason::PartialRows,
StopReason::KeyOrder => StopReason::KeyOrder,
StopReason::SnapshotRow => StopReason::SnapshotRow,
StopReason::DorisRefuses => StopReason::DorisRefuses,
StopReason::TargetChanged => StopReason::TargetChanged,
StopReason::TargetHasRows => StopReason::TargetHasRows,
StopReason::LoadRefused => StopReason::LoadRefused,
StopReason::ValueRefused => StopReason::ValueRefused,
StopReason::Quarantined => StopReason::Quarantined,
StopReason::TransactionsChanged => StopReason::TransactionsChanged,
StopReason::TooManyLoads => StopReason::TooManyLoads,
StopReason::OldState => StopReason::OldState,
StopReason::TakenOver => StopReason::TakenOver,
StopReason::OtherPipeline => StopReason::OtherPipeline,
StopReason::StateDirectory => StopReason::StateDirectory,
StopReason::StateDamaged => StopReason::StateDamaged,
StopReason::OutputFile => StopReason::OutputFile,
StopReason::StateStore => StopReason::StateStore,
StopReason::TableRefused => StopReason::TableRefused,
StopReason::StoppedInside => StopReason::StoppedInside,
StopReason::Unreachable => StopReason::Unreachable,
StopReason::Fault => StopReason::Fault,
x => x,
} }
const fn ALL() -> &'static [StopReason] { StopReason::ALL }
const fn code(a: StopReason) -> &'static str { StopReason::code(a) }
const fn title(a: StopReason) -> &'static str { StopReason::title(a) }
const fn cause(a: StopReason) -> &'static str { StopReason::cause(a) }
const fn way_on(a: StopReason) -> &'static str { StopReason::way_on(a) }
fn parse(a: &str) -> Option<StopReason> { StopReason::parse(a) }
fn has1(x: StopReason) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Display { x }
};
const _: () = { // millstream_engine::schema::catalog::CatalogError
fn has1(x: CatalogError) -> impl Send + Sync + Unpin + Error + From<millstream_wire_Error> { x }
};
const _: () = { // millstream_engine::schema::ddl::SkipRule
fn variants(x: SkipRule) -> SkipRule {
match x {
SkipRule::TransactionControl => SkipRule::TransactionControl,
SkipRule::Xa => SkipRule::Xa,
SkipRule::Account => SkipRule::Account,
SkipRule::Administration => SkipRule::Administration,
SkipRule::IndexOnly => SkipRule::IndexOnly,
SkipRule::View => SkipRule::View,
SkipRule::Routine => SkipRule::Routine,
SkipRule::OtherObject => SkipRule::OtherObject,
SkipRule::Database => SkipRule::Database,
SkipRule::TemporaryTable => SkipRule::TemporaryTable,
SkipRule::OtherTable => SkipRule::OtherTable,
SkipRule::OtherDml => SkipRule::OtherDml,
SkipRule::NewTable => SkipRule::NewTable,
SkipRule::NotUnderstood => SkipRule::NotUnderstood,
x => x,
} }
};
const _: () = { // millstream_engine::schema::default::ColumnDefault
fn variants(x: ColumnDefault) -> ColumnDefault {
match x {
ColumnDefault::Unknown => ColumnDefault::Unknown,
ColumnDefault::Null => ColumnDefault::Null,
ColumnDefault::Text(a) => ColumnDefault::Text(is::<String>(a)),
ColumnDefault::Zero => ColumnDefault::Zero,
ColumnDefault::Generated { logged } => ColumnDefault::Generated { logged: is::<bool>(logged) },
ColumnDefault::RowStart { hidden } => ColumnDefault::RowStart { hidden: is::<bool>(hidden) },
ColumnDefault::RowEnd { hidden } => ColumnDefault::RowEnd { hidden: is::<bool>(hidden) },
ColumnDefault::Unseen => ColumnDefault::Unseen,
ColumnDefault::Hashes => ColumnDefault::Hashes,
ColumnDefault::Excluded => ColumnDefault::Excluded,
x => x,
} }
};
const _: () = { // millstream_engine::snapshot::ReadError
fn is_altered(a: &ReadError) -> bool { ReadError::is_altered(a) }
fn has1(x: ReadError) -> impl Send + Sync + Unpin + Error { x }
};
const _: () = { // millstream_engine::snapshot::dialect::ChunkReadMode
fn variants(x: ChunkReadMode) -> ChunkReadMode {
match x {
ChunkReadMode::ExecutedSet => ChunkReadMode::ExecutedSet,
ChunkReadMode::ExecutedSetWithoutXa => ChunkReadMode::ExecutedSetWithoutXa,
ChunkReadMode::LockingRead => ChunkReadMode::LockingRead,
ChunkReadMode::LogStatus => ChunkReadMode::LogStatus,
ChunkReadMode::ConsistentSnapshot => ChunkReadMode::ConsistentSnapshot,
x => x,
} }
fn choose(a: &DialectFacts) -> ChunkReadMode { ChunkReadMode::choose(a) }
const fn describe(a: ChunkReadMode) -> &'static str { ChunkReadMode::describe(a) }
const fn covers_xa(a: ChunkReadMode) -> bool { ChunkReadMode::covers_xa(a) }
const fn locks(a: ChunkReadMode) -> bool { ChunkReadMode::locks(a) }
fn suffix(a: ChunkReadMode, b: ServerVersion) -> &'static str { ChunkReadMode::suffix(a, b) }
fn setup(a: ChunkReadMode, b: ServerVersion) -> Vec<String> { ChunkReadMode::setup(a, b) }
fn has1(x: ChunkReadMode) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_engine::snapshot::dialect::Dialect
fn alias(x: Dialect) -> ChunkReadMode { x }
};
const _: () = { // millstream_engine::snapshot::reader::ChunkRows
fn fields(x: ChunkRows) -> ChunkRows { match x { ChunkRows { rows, covered, bytes, abandon_connection } => ChunkRows { rows: is::<Vec<(Key, millstream_wire_Row)>>(rows), covered: is::<Covered>(covered), bytes: is::<usize>(bytes), abandon_connection: is::<bool>(abandon_connection) } } }
};
const _: () = { // millstream_engine::snapshot::reader::ChunkTable
fn fields<'t>(x: ChunkTable<'t>) -> ChunkTable<'t> { match x { ChunkTable { schema, codec, sql, dialect } => ChunkTable { schema: is::<&'t TableSchema>(schema), codec: is::<&'t KeyCodec>(codec), sql: is::<&'t TableSql>(sql), dialect: is::<ChunkReadMode>(dialect) } } }
};
const _: () = { // millstream_engine::snapshot::reader::read_chunk
fn read_chunk(a: &mut Connection, b: ChunkTable<'_>, c: Option<&Key>, d: Option<&Key>, e: u64, f: usize) -> impl Future<Output = Result<ChunkRows, ReadError>> + Send { millstream_engine::snapshot::reader::read_chunk(a, b, c, d, e, f) }
};
const _: () = { // millstream_engine::snapshot::reader::read_key
fn read_key(a: &mut Connection, b: ChunkTable<'_>, c: &str) -> impl Future<Output = Result<Option<Key>, ReadError>> + Send { millstream_engine::snapshot::reader::read_key(a, b, c) }
};
const _: () = { // millstream_engine::snapshot::reader::session_setup
fn session_setup(a: &mut Connection, b: ChunkReadMode) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::reader::session_setup(a, b) }
};
const _: () = { // millstream_engine::snapshot::sql::TableSql
fn chunk(a: &TableSql, b: Option<&Key>, c: Option<&Key>, d: u64) -> Result<String, KeyError> { TableSql::chunk(a, b, c, d) }
fn end_of_chunk(a: &TableSql, b: Option<&Key>, c: Option<&Key>, d: u64) -> Result<Option<String>, KeyError> { TableSql::end_of_chunk(a, b, c, d) }
fn found(a: &TableSql, b: u64, c: u64) -> () { TableSql::found(a, b, c) }
const fn is_filtered(a: &TableSql) -> bool { TableSql::is_filtered(a) }
fn dives(a: &TableSql, b: &Key, c: &Key, d: usize) -> Result<Vec<Dive>, KeyError> { TableSql::dives(a, b, c, d) }
};
const _: () = { // millstream_engine::snapshot::table_lock::LOCK_PATIENCE
const C: u32 = millstream_engine::snapshot::table_lock::LOCK_PATIENCE;
};
const _: () = { // millstream_engine::snapshot::table_lock::begin
fn begin(a: &mut Connection, b: &mut Connection, c: &TableSql) -> impl Future<Output = Result<Position, ReadError>> + Send { millstream_engine::snapshot::table_lock::begin(a, b, c) }
};
const _: () = { // millstream_engine::snapshot::table_lock::lock
fn lock(a: &mut Connection, b: &TableSql) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::table_lock::lock(a, b) }
};
const _: () = { // millstream_engine::snapshot::table_lock::lock_setup
fn lock_setup(a: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::table_lock::lock_setup(a) }
};
const _: () = { // millstream_engine::snapshot::table_lock::next_rows
fn next_rows(a: &mut Rows<'_>, b: &TableSchema, c: u64, d: usize) -> impl Future<Output = Result<(Vec<millstream_wire_Row>, usize, bool), ReadError>> + Send { millstream_engine::snapshot::table_lock::next_rows(a, b, c, d) }
};
const _: () = { // millstream_engine::snapshot::table_lock::read_setup
fn read_setup(a: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::table_lock::read_setup(a) }
};
const _: () = { // millstream_engine::snapshot::table_lock::unlock
fn unlock(a: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { millstream_engine::snapshot::table_lock::unlock(a) }
};
const _: () = { // millstream_engine::snapshot::watermark::Fence
fn alias(x: Fence) -> WatermarkReader { x }
};
const _: () = { // millstream_engine::snapshot::watermark::WatermarkReader
fn fields(x: &mut WatermarkReader) { is::<&mut ChunkReadMode>(&mut x.dialect); is::<&mut SourceKind>(&mut x.kind);  }
fn new(a: ChunkReadMode, b: SourceKind) -> WatermarkReader { WatermarkReader::new(a, b) }
fn low(a: &WatermarkReader, b: &mut Connection, c: &SourceOffset, d: &BTreeSet<Xid>) -> impl Future<Output = Result<SourceOffset, ReadError>> + Send { WatermarkReader::low(a, b, c, d) }
fn leave(a: &WatermarkReader, b: &mut Connection) -> impl Future<Output = Result<(), ReadError>> + Send { WatermarkReader::leave(a, b) }
fn unlogged(a: &WatermarkReader, b: &mut Connection) -> impl Future<Output = Result<BTreeSet<Xid>, ReadError>> + Send { WatermarkReader::unlogged(a, b) }
fn high(a: &WatermarkReader, b: &mut Connection, c: &SourceOffset) -> impl Future<Output = Result<Position, ReadError>> + Send { WatermarkReader::high(a, b, c) }
fn has1(x: WatermarkReader) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_engine::snapshot::watermark::dialect_facts
fn dialect_facts(a: &mut Connection, b: SourceKind) -> impl Future<Output = Result<DialectFacts, ReadError>> + Send { millstream_engine::snapshot::watermark::dialect_facts(a, b) }
};
const _: () = { // millstream_engine::snapshot::watermark::log_status
fn log_status(a: &mut Connection) -> impl Future<Output = Result<Position, ReadError>> + Send { millstream_engine::snapshot::watermark::log_status(a) }
};
const _: () = { // millstream_engine::snapshot::watermark::prepared_xa
fn prepared_xa(a: &mut Connection) -> impl Future<Output = Result<BTreeSet<Xid>, ReadError>> + Send { millstream_engine::snapshot::watermark::prepared_xa(a) }
};
const _: () = { // millstream_engine::snapshot::watermark::unlogged
fn unlogged(a: &mut Connection) -> impl Future<Output = Result<BTreeSet<Xid>, ReadError>> + Send { millstream_engine::snapshot::watermark::unlogged(a) }
};
const _: () = { // millstream_engine::source::Batch
fn fields(x: &mut Batch) { is::<&mut Vec<RawEvent>>(&mut x.events);  }
fn has1(x: Batch) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::source::RawEvent
fn variants(x: RawEvent) -> RawEvent {
match x {
RawEvent::Logged(a) => RawEvent::Logged(is::<Bytes>(a)),
RawEvent::Inner(a) => RawEvent::Inner(is::<Bytes>(a)),
RawEvent::Broken(a) => RawEvent::Broken(is::<millstream_binlog_Error>(a)),
} }
fn has1(x: RawEvent) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::source::ScanError
fn variants(x: ScanError) -> ScanError {
match x {
ScanError::Wire(a) => ScanError::Wire(is::<millstream_wire_Error>(a)),
ScanError::Binlog(a) => ScanError::Binlog(is::<millstream_binlog_Error>(a)),
ScanError::NoPrevious(a) => ScanError::NoPrevious(is::<String>(a)),
ScanError::Inside(a, b) => ScanError::Inside(is::<String>(a), is::<String>(b)),
ScanError::Beyond(a) => ScanError::Beyond(is::<String>(a)),
x => x,
} }
fn has1(x: ScanError) -> impl Send + Sync + Unpin + Error + From<millstream_wire_Error> + From<millstream_binlog_Error> { x }
};
const _: () = { // millstream_engine::source::SourceReader
fn open(a: StreamPlan, b: SourceOffset, c: usize) -> SourceReader { SourceReader::open(a, b, c) }
fn next(a: &mut SourceReader) -> impl Future<Output = Option<Result<Batch, StreamEnd>>> + Send { SourceReader::next(a) }
fn has1(x: SourceReader) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::source::StreamEnd
fn variants(x: StreamEnd) -> StreamEnd {
match x {
StreamEnd::Wire(a) => StreamEnd::Wire(is::<millstream_wire_Error>(a)),
StreamEnd::Read(a) => StreamEnd::Read(is::<ReadError>(a)),
StreamEnd::OtherServer(a) => StreamEnd::OtherServer(is::<String>(a)),
x => x,
} }
fn has1(x: StreamEnd) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_engine::source::StreamPlan
fn fields(x: StreamPlan) -> StreamPlan { match x { StreamPlan { connect, server_id, replica_uuid, server_uuid } => StreamPlan { connect: is::<ConnectOptions>(connect), server_id: is::<u32>(server_id), replica_uuid: is::<String>(replica_uuid), server_uuid: is::<String>(server_uuid) } } }
fn has1(x: StreamPlan) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_engine::source::file_created
fn file_created(a: &ConnectOptions, b: u32, c: &str) -> impl Future<Output = Result<u32, ScanError>> + Send { millstream_engine::source::file_created(a, b, c) }
};
const _: () = { // millstream_engine::source::gtids_at
fn gtids_at(a: &ConnectOptions, b: u32, c: &Position) -> impl Future<Output = Result<GtidSet, ScanError>> + Send { millstream_engine::source::gtids_at(a, b, c) }
};
}

mod since_24aeca15 {
use super::is;
use millstream_engine::merge::{Broken};
use millstream_engine::pipeline::{Quarantined};
use millstream_engine::reason::{StopReason};
use millstream_engine::schema::default::{ColumnDefault};
use millstream_engine::snapshot::{ReadError};
use millstream_engine::source::{StreamEnd};
use millstream_wire::{Error as millstream_wire_Error};

const _: () = { // millstream_engine::merge::Broken
fn variants(x: Broken) -> Broken {
match x {
Broken::LwCoversD => Broken::LwCoversD,
Broken::Normalize => Broken::Normalize,
Broken::EntryAtHw => Broken::EntryAtHw,
Broken::CoverLastRow => Broken::CoverLastRow,
Broken::ForgetOlder => Broken::ForgetOlder,
Broken::StartFence => Broken::StartFence,
Broken::OnlyDoneDurable => Broken::OnlyDoneDurable,
Broken::BehindTable => Broken::BehindTable,
Broken::KeepEmitting => Broken::KeepEmitting,
Broken::DeliveredInDoneOnly => Broken::DeliveredInDoneOnly,
Broken::CutUnreadOnly => Broken::CutUnreadOnly,
Broken::BetweenTransactions => Broken::BetweenTransactions,
Broken::CommitInOrder => Broken::CommitInOrder,
Broken::MarkBeforeLw => Broken::MarkBeforeLw,
Broken::LwBeforeSelect => Broken::LwBeforeSelect,
Broken::HwAfterSelect => Broken::HwAfterSelect,
Broken::SpentWatermark => Broken::SpentWatermark,
Broken::XaNotInLw => Broken::XaNotInLw,
Broken::DeletesWait => Broken::DeletesWait,
Broken::LateHasPlace => Broken::LateHasPlace,
Broken::LateInOrder => Broken::LateInOrder,
Broken::LateStaysRecorded => Broken::LateStaysRecorded,
Broken::LateIsUnmarked => Broken::LateIsUnmarked,
Broken::LaneCommitsInOrder => Broken::LaneCommitsInOrder,
Broken::LaneIsLateTogether => Broken::LaneIsLateTogether,
Broken::LaneReturnsTogether => Broken::LaneReturnsTogether,
Broken::LaneKeepsSharedLoads => Broken::LaneKeepsSharedLoads,
Broken::SchemaPlace => Broken::SchemaPlace,
Broken::SchemaSteps => Broken::SchemaSteps,
Broken::SchemaHolds => Broken::SchemaHolds,
Broken::SchemaIntent => Broken::SchemaIntent,
x => x,
} }
};
const _: () = { // millstream_engine::reason::StopReason
fn variants(x: StopReason) -> StopReason {
match x {
StopReason::Preflight => StopReason::Preflight,
StopReason::SourceRefuses => StopReason::SourceRefuses,
StopReason::OtherSource => StopReason::OtherSource,
StopReason::LogPurged => StopReason::LogPurged,
StopReason::GtidsTurnedOff => StopReason::GtidsTurnedOff,
StopReason::StartPosition => StopReason::StartPosition,
StopReason::PreparedXa => StopReason::PreparedXa,
StopReason::UnreadableLog => StopReason::UnreadableLog,
StopReason::Statement => StopReason::Statement,
StopReason::PartialRows => StopReason::PartialRows,
StopReason::KeyOrder => StopReason::KeyOrder,
StopReason::SnapshotRow => StopReason::SnapshotRow,
StopReason::DorisRefuses => StopReason::DorisRefuses,
StopReason::TargetChanged => StopReason::TargetChanged,
StopReason::TargetHasRows => StopReason::TargetHasRows,
StopReason::LoadRefused => StopReason::LoadRefused,
StopReason::ValueRefused => StopReason::ValueRefused,
StopReason::Quarantined => StopReason::Quarantined,
StopReason::TransactionsChanged => StopReason::TransactionsChanged,
StopReason::TooManyLoads => StopReason::TooManyLoads,
StopReason::Claimed => StopReason::Claimed,
StopReason::OldState => StopReason::OldState,
StopReason::TakenOver => StopReason::TakenOver,
StopReason::OtherPipeline => StopReason::OtherPipeline,
StopReason::StateDirectory => StopReason::StateDirectory,
StopReason::StateDamaged => StopReason::StateDamaged,
StopReason::OutputFile => StopReason::OutputFile,
StopReason::StateStore => StopReason::StateStore,
StopReason::Retired => StopReason::Retired,
StopReason::TableRefused => StopReason::TableRefused,
StopReason::StoppedInside => StopReason::StoppedInside,
StopReason::Unreachable => StopReason::Unreachable,
StopReason::Fault => StopReason::Fault,
x => x,
} }
};
const _: () = { // millstream_engine::schema::default::ColumnDefault
fn variants(x: ColumnDefault) -> ColumnDefault {
match x {
ColumnDefault::Unknown => ColumnDefault::Unknown,
ColumnDefault::Null => ColumnDefault::Null,
ColumnDefault::Text(a) => ColumnDefault::Text(is::<String>(a)),
ColumnDefault::Zero => ColumnDefault::Zero,
ColumnDefault::Generated { logged } => ColumnDefault::Generated { logged: is::<bool>(logged) },
ColumnDefault::RowStart { hidden } => ColumnDefault::RowStart { hidden: is::<bool>(hidden) },
ColumnDefault::RowEnd { hidden } => ColumnDefault::RowEnd { hidden: is::<bool>(hidden) },
ColumnDefault::Unseen => ColumnDefault::Unseen,
ColumnDefault::Hashes => ColumnDefault::Hashes,
ColumnDefault::Booleans(a) => ColumnDefault::Booleans(is::<Vec<usize>>(a)),
ColumnDefault::TableCollation(a) => ColumnDefault::TableCollation(is::<u16>(a)),
ColumnDefault::Excluded => ColumnDefault::Excluded,
x => x,
} }
};
const _: () = { // millstream_engine::source::StreamEnd
fn variants(x: StreamEnd) -> StreamEnd {
match x {
StreamEnd::Wire(a) => StreamEnd::Wire(is::<millstream_wire_Error>(a)),
StreamEnd::Read(a) => StreamEnd::Read(is::<ReadError>(a)),
StreamEnd::OtherServer(a) => StreamEnd::OtherServer(is::<String>(a)),
StreamEnd::BinlogChanged(a) => StreamEnd::BinlogChanged(is::<String>(a)),
x => x,
} }
};
}

mod since_e0ccb8b7 {
use super::is;
use millstream_binlog::{Gtid, GtidSet, Position};
use millstream_engine::config::{NameCase, TableMode, Until};
use millstream_engine::offset::{BinlogOffset, PartialTxn, SourceKind, SourceOffset, TargetOffset, TxnId, XaCheckpoint, Xid};
use millstream_engine::pipeline::{RunError, RunOptions};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet};
use std::error::{Error};
use std::fmt::{Debug, Display};
use std::hash::{Hash};

const _: () = { // millstream_engine::config::NameCase
fn has1(x: NameCase) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_engine::config::TableMode
use millstream_engine::config::TableMode as _x;
};
const _: () = { // millstream_engine::offset::BinlogOffset
fn fields(x: BinlogOffset) -> BinlogOffset { match x { BinlogOffset { position, created } => BinlogOffset { position: is::<Position>(position), created: is::<Option<u32>>(created) } } }
fn has1(x: BinlogOffset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: BinlogOffset) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::offset::PartialTxn
fn fields(x: PartialTxn) -> PartialTxn { match x { PartialTxn { txn, rows } => PartialTxn { txn: is::<TxnId>(txn), rows: is::<u32>(rows) } } }
fn has1(x: PartialTxn) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize { x }
fn has2<'de>(x: PartialTxn) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::offset::SourceKind
fn variants(x: SourceKind) -> SourceKind {
match x {
SourceKind::Gtid => SourceKind::Gtid,
SourceKind::Position => SourceKind::Position,
} }
fn has1(x: SourceKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_engine::offset::SourceOffset
fn variants(x: SourceOffset) -> SourceOffset {
match x {
SourceOffset::Gtids(a) => SourceOffset::Gtids(is::<GtidSet>(a)),
SourceOffset::Position(a) => SourceOffset::Position(is::<BinlogOffset>(a)),
} }
const fn kind(a: &SourceOffset) -> SourceKind { SourceOffset::kind(a) }
const fn gtids<'own>(a: &'own SourceOffset) -> Option<&'own GtidSet> { SourceOffset::gtids(a) }
const fn place<'own>(a: &'own SourceOffset) -> Option<&'own BinlogOffset> { SourceOffset::place(a) }
fn contains(a: &SourceOffset, b: &TxnId) -> bool { SourceOffset::contains(a, b) }
fn is_superset(a: &SourceOffset, b: &SourceOffset) -> bool { SourceOffset::is_superset(a, b) }
fn pass(a: &mut SourceOffset, b: &TxnId, c: &Position) -> () { SourceOffset::pass(a, b, c) }
fn reach(a: &mut SourceOffset, b: &Position) -> () { SourceOffset::reach(a, b) }
fn file_created(a: &mut SourceOffset, b: &str, c: u32) -> Result<(), u32> { SourceOffset::file_created(a, b, c) }
fn union(a: &mut SourceOffset, b: &SourceOffset) -> () { SourceOffset::union(a, b) }
fn intersect(a: &mut SourceOffset, b: &SourceOffset) -> () { SourceOffset::intersect(a, b) }
fn has1(x: SourceOffset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize + Default + From<GtidSet> + From<Position> + Display { x }
fn has2<'de>(x: SourceOffset) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::offset::TargetOffset
fn fields(x: TargetOffset) -> TargetOffset { match x { TargetOffset { passed, partial } => TargetOffset { passed: is::<SourceOffset>(passed), partial: is::<Option<PartialTxn>>(partial) } } }
fn boundary(a: impl Into<SourceOffset>) -> TargetOffset { TargetOffset::boundary(a) }
fn covers(a: &TargetOffset, b: &TxnId, c: u32) -> bool { TargetOffset::covers(a, b, c) }
fn joined(a: &TargetOffset, b: &TargetOffset) -> Option<TargetOffset> { TargetOffset::joined(a, b) }
fn is_reached_by(a: &TargetOffset, b: &SourceOffset) -> bool { TargetOffset::is_reached_by(a, b) }
fn has1(x: TargetOffset) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Serialize { x }
fn has2<'de>(x: TargetOffset) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::offset::TxnId
fn variants(x: TxnId) -> TxnId {
match x {
TxnId::Gtid(a) => TxnId::Gtid(is::<Gtid>(a)),
TxnId::At(a) => TxnId::At(is::<Position>(a)),
} }
fn has1(x: TxnId) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Serialize + From<Gtid> + Display { x }
fn has2<'de>(x: TxnId) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::offset::XaCheckpoint
fn fields(x: XaCheckpoint) -> XaCheckpoint { match x { XaCheckpoint { read_from, without_rows } => XaCheckpoint { read_from: is::<Option<SourceOffset>>(read_from), without_rows: is::<BTreeSet<Xid>>(without_rows) } } }
fn is_empty(a: &XaCheckpoint) -> bool { XaCheckpoint::is_empty(a) }
fn has1(x: XaCheckpoint) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Serialize { x }
fn has2<'de>(x: XaCheckpoint) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::offset::Xid
fn new(a: i64, b: &[u8], c: &[u8]) -> Xid { Xid::new(a, b, c) }
fn has1(x: Xid) -> impl Send + Sync + Unpin + Clone + Debug + Ord + Hash + Serialize + Display { x }
fn has2<'de>(x: Xid) -> impl Deserialize<'de> { x }
};
const _: () = { // millstream_engine::pipeline::RunError
fn has1(x: RunError) -> impl Send + Sync + Unpin + Error { x }
};
const _: () = { // millstream_engine::pipeline::RunOptions
fn fields(x: &mut RunOptions) { is::<&mut Option<Until>>(&mut x.until); is::<&mut _>(&mut x.hooks);  }
};
}

mod since_07483af9 {
use super::is;
use millstream_engine::config::{Config};
use millstream_engine::preflight::{Checked, Refused};
use std::future::{Future};

const _: () = { // millstream_engine::pipeline::check
fn check(a: &Config) -> impl Future<Output = Result<Checked, Refused>> { millstream_engine::pipeline::check(a) }
};
const _: () = { // millstream_engine::preflight::check
fn check(a: &Config) -> impl Future<Output = Result<Checked, Refused>> { millstream_engine::preflight::check(a) }
};
}

mod since_5532d032 {
use super::is;
use millstream_engine::config::{Config};
use millstream_engine::pipeline::{Report, RunError, RunOptions};
use std::future::{Future};

const _: () = { // millstream_engine::pipeline::RunError
fn retryable(a: impl Into<String>) -> RunError { RunError::retryable(a) }
};
const _: () = { // millstream_engine::pipeline::run_with_shutdown
fn run_with_shutdown<'r>(a: &'r Config, b: &'r RunOptions, c: impl Future<Output = ()> + 'r) -> impl Future<Output = Result<Report, RunError>> { millstream_engine::pipeline::run_with_shutdown(a, b, c) }
};
}

mod since_b6f1e687 {
use super::is;

}
