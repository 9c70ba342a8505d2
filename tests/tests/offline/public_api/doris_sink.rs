// Written by .ci/api: do not edit.

use super::is;

mod since_44d15e7 {
use super::is;
use bytes::{Bytes};
use fastrand::{Rng};
use http::{HeaderMap};
use millstream_binlog::{Column, ColumnValue, TableSchema};
use millstream_doris_sink::{AbortOutcome, Batch, BatchRow, Binary, Body, ClientOptions, CommitOutcome, Domain, DorisClient, DorisType, EncodeError, EncodeOptions, EventEncoder, Extent, Format, GroupCommit, InvalidDate, KeySpan, Label, Lines, Load, LoadStyle, Loaded, Mode, Op, Pushed, Refused, RowEncoder, RowMeta, SinkError, TargetTable, TwoPhase, TxnFact, TxnRef};
use millstream_doris_sink::batch::{Batch as _, BatchRow as _, Body as _, Lines as _, Pushed as _};
use millstream_doris_sink::classify::{FatalCause, LoadOutcome, RetryCause, StatementRefusal, AbortOutcome as _, CommitOutcome as _};
use millstream_doris_sink::client::{Altered, Begun, ColumnChange, Endpoint, LoadBody, Parts, PositionRow, Probe, SqlCommit, SqlTransaction, StagedRows, Stored, ClientOptions as _, DorisClient as _, Load as _, LoadStyle as _, Loaded as _};
use millstream_doris_sink::encode::{Binary as _, EncodeError as _, EncodeOptions as _, Extent as _, Format as _, InvalidDate as _, KeySpan as _, Op as _, RowEncoder as _, RowMeta as _};
use millstream_doris_sink::jsonl::{EventEncoder as _};
use millstream_doris_sink::label::{LabelOverflow, NotALabel, Label as _};
use millstream_doris_sink::request::{BadHeader, Credentials, LoadRequest, TxnOperation, GroupCommit as _, TwoPhase as _, TxnRef as _};
use millstream_doris_sink::response::{Backend, Existing, LoadReply, LoadStatus, Message, NoReply, TxnReply};
use millstream_doris_sink::retry::{Backoff};
use millstream_doris_sink::table::{ExistingColumn, ExistingTable, Meta, Model, Source, TargetColumn, Mode as _, Refused as _, TargetTable as _};
use millstream_doris_sink::txn::{Failure, Limits, LoadMachine, Next, Step, TxnRow, TxnStatus, TxnFact as _};
use millstream_doris_sink::types::{RefusedColumn, DorisType as _};
use millstream_wire::{Dialer, SslMode};
use serde_json::{Value};
use std::error::{Error};
use std::fmt::{Debug, Display};
use std::future::{Future};
use std::hash::{Hash};
use std::io::{Error as io_Error, Result as io_Result};
use std::ops::{Range};
use std::path::{PathBuf};
use std::str::{FromStr};
use std::sync::{Arc};
use std::time::{Duration};

const _: () = { // millstream_doris_sink::AbortOutcome
fn variants(x: AbortOutcome) -> AbortOutcome {
match x {
AbortOutcome::Done => AbortOutcome::Done,
AbortOutcome::NotFound => AbortOutcome::NotFound,
AbortOutcome::AlreadyCommitted => AbortOutcome::AlreadyCommitted,
AbortOutcome::NeedsId => AbortOutcome::NeedsId,
AbortOutcome::Retry { message } => AbortOutcome::Retry { message: is::<String>(message) },
AbortOutcome::Fatal { cause, message } => AbortOutcome::Fatal { cause: is::<FatalCause>(cause), message: is::<Message>(message) },
x => x,
} }
fn has1(x: AbortOutcome) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::Batch
fn new(a: Mode) -> Batch { Batch::new(a) }
fn push<'a>(a: &mut Batch, b: &mut RowEncoder, c: impl IntoIterator<Item = (usize, ColumnValue<'a>), IntoIter: Clone>, d: &RowMeta<'_>) -> Result<Pushed, EncodeError> { Batch::push(a, b, c, d) }
fn make_room(a: &mut Batch, b: &RowEncoder, c: usize) -> () { Batch::make_room(a, b, c) }
fn append(a: &mut Batch, b: Lines) -> () { Batch::append(a, b) }
fn rows(a: &Batch) -> usize { Batch::rows(a) }
fn live_rows(a: &Batch) -> usize { Batch::live_rows(a) }
const fn live_bytes(a: &Batch) -> usize { Batch::live_bytes(a) }
const fn bytes(a: &Batch) -> usize { Batch::bytes(a) }
fn memory(a: &Batch) -> usize { Batch::memory(a) }
const fn creates(a: &Batch) -> bool { Batch::creates(a) }
const fn is_empty(a: &Batch) -> bool { Batch::is_empty(a) }
fn seq_range(a: &Batch) -> Option<(i64, i64)> { Batch::seq_range(a) }
fn live<'own>(a: &'own Batch) -> Option<impl Iterator<Item = BatchRow<'own>>> { Batch::live(a) }
fn bodies(a: Batch) -> Vec<Body> { Batch::bodies(a) }
fn seal(a: Batch) -> Option<Body> { Batch::seal(a) }
fn has1(x: Batch) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_doris_sink::BatchRow
fn fields<'b>(x: BatchRow<'b>) -> BatchRow<'b> { match x { BatchRow { line, key, seq } => BatchRow { line: is::<&'b [u8]>(line), key: is::<&'b [u8]>(key), seq: is::<i64>(seq) } } }
fn has1<'b>(x: BatchRow<'b>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::Binary
fn variants(x: Binary) -> Binary {
match x {
Binary::Hex => Binary::Hex,
Binary::Base64 => Binary::Base64,
} }
fn has1(x: Binary) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_doris_sink::Body
fn fields(x: Body) -> Body { match x { Body { parts, rows, seq_range, columns } => Body { parts: is::<Vec<Bytes>>(parts), rows: is::<u64>(rows), seq_range: is::<(i64, i64)>(seq_range), columns: is::<Option<Box<[usize]>>>(columns) } } }
fn has1(x: Body) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::ClientOptions
fn fields(x: ClientOptions) -> ClientOptions { match x { ClientOptions { fe, be, sql, sql_ssl_mode, user, password, ca_file, allow_plain_be, allow_hosts, dialer, connect_timeout, reply_timeout, load_timeout, give_up, running_wait, retry_base, retry_cap, seed } => ClientOptions { fe: is::<Vec<String>>(fe), be: is::<Vec<String>>(be), sql: is::<String>(sql), sql_ssl_mode: is::<SslMode>(sql_ssl_mode), user: is::<String>(user), password: is::<String>(password), ca_file: is::<Option<PathBuf>>(ca_file), allow_plain_be: is::<bool>(allow_plain_be), allow_hosts: is::<Vec<String>>(allow_hosts), dialer: is::<Dialer>(dialer), connect_timeout: is::<Duration>(connect_timeout), reply_timeout: is::<Duration>(reply_timeout), load_timeout: is::<Duration>(load_timeout), give_up: is::<Duration>(give_up), running_wait: is::<Duration>(running_wait), retry_base: is::<Duration>(retry_base), retry_cap: is::<Duration>(retry_cap), seed: is::<Option<u64>>(seed) } } }
fn new(a: Vec<String>, b: impl Into<String>, c: impl Into<String>, d: impl Into<String>) -> ClientOptions { ClientOptions::new(a, b, c, d) }
fn has1(x: ClientOptions) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::CommitOutcome
fn variants(x: CommitOutcome) -> CommitOutcome {
match x {
CommitOutcome::Done => CommitOutcome::Done,
CommitOutcome::AlreadyDone => CommitOutcome::AlreadyDone,
CommitOutcome::Retry { message } => CommitOutcome::Retry { message: is::<String>(message) },
CommitOutcome::Aborted { message } => CommitOutcome::Aborted { message: is::<String>(message) },
CommitOutcome::NotFound => CommitOutcome::NotFound,
CommitOutcome::Fatal { cause, message } => CommitOutcome::Fatal { cause: is::<FatalCause>(cause), message: is::<Message>(message) },
x => x,
} }
fn has1(x: CommitOutcome) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::Domain
fn variants(x: Domain) -> Domain {
match x {
Domain::User => Domain::User,
Domain::External => Domain::External,
Domain::Internal => Domain::Internal,
x => x,
} }
fn has1(x: Domain) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::DorisClient
fn alter_column(a: &DorisClient, b: (&str, &str), c: &ColumnChange, d: &str, e: Duration) -> impl Future<Output = Result<Altered, SinkError>> + Send { DorisClient::alter_column(a, b, c, d, e) }
fn schema_change(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Option<String>, SinkError>> + Send { DorisClient::schema_change(a, b, c) }
fn transaction(a: &DorisClient, b: &str, c: TxnRef) -> impl Future<Output = Result<TxnFact, SinkError>> + Send { DorisClient::transaction(a, b, c) }
fn list_ours(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Vec<TxnRow>, SinkError>> + Send { DorisClient::list_ours(a, b, c) }
fn wait_visible(a: &DorisClient, b: &str, c: u64, d: Duration) -> impl Future<Output = Result<bool, SinkError>> + Send { DorisClient::wait_visible(a, b, c, d) }
fn ensure_database(a: &DorisClient, b: &str) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::ensure_database(a, b) }
fn describe_table(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Option<ExistingTable>, SinkError>> + Send { DorisClient::describe_table(a, b, c) }
fn create_table(a: &DorisClient, b: &TargetTable, c: Option<u16>, d: Option<u32>) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_table(a, b, c, d) }
fn truncate(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::truncate(a, b, c) }
fn count(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<u64, SinkError>> + Send { DorisClient::count(a, b, c) }
fn max_sequence(a: &DorisClient, b: &str, c: &str, d: Mode) -> impl Future<Output = Result<Option<i64>, SinkError>> + Send { DorisClient::max_sequence(a, b, c, d) }
fn any_row_in_seq_range(a: &DorisClient, b: &str, c: &str, d: i64, e: i64) -> impl Future<Output = Result<bool, SinkError>> + Send { DorisClient::any_row_in_seq_range(a, b, c, d, e) }
fn frontend_config(a: &DorisClient, b: &[&str]) -> impl Future<Output = Result<Vec<(String, String)>, SinkError>> + Send { DorisClient::frontend_config(a, b) }
fn backends(a: &DorisClient) -> impl Future<Output = Result<Vec<Backend>, SinkError>> + Send { DorisClient::backends(a) }
fn probe(a: &DorisClient) -> impl Future<Output = Result<Probe, SinkError>> + Send { DorisClient::probe(a) }
fn load(a: &DorisClient, b: &Load<'_>) -> impl Future<Output = Result<Loaded, SinkError>> + Send { DorisClient::load(a, b) }
fn load_as(a: &DorisClient, b: &Load<'_>, c: LoadStyle) -> impl Future<Output = Result<Loaded, SinkError>> + Send { DorisClient::load_as(a, b, c) }
fn commit(a: &DorisClient, b: &str, c: u64) -> impl Future<Output = Result<CommitOutcome, SinkError>> + Send { DorisClient::commit(a, b, c) }
fn abort(a: &DorisClient, b: &str, c: u64) -> impl Future<Output = Result<AbortOutcome, SinkError>> + Send { DorisClient::abort(a, b, c) }
fn abort_label(a: &DorisClient, b: &str, c: Label) -> impl Future<Output = Result<AbortOutcome, SinkError>> + Send { DorisClient::abort_label(a, b, c) }
fn begin_transaction(a: &DorisClient, b: &str, c: Label, d: PositionRow<'_>, e: &StagedRows) -> impl Future<Output = Result<Begun, SinkError>> + Send { DorisClient::begin_transaction(a, b, c, d, e) }
fn shown_epoch(a: &DorisClient, b: &str, c: u64) -> impl Future<Output = Result<Option<u64>, SinkError>> + Send { DorisClient::shown_epoch(a, b, c) }
fn create_positions(a: &DorisClient, b: &str, c: u16) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_positions(a, b, c) }
fn create_staging(a: &DorisClient, b: &TargetTable, c: u16, d: Option<u32>) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_staging(a, b, c, d) }
fn empty_staging(a: &DorisClient, b: &str, c: &str, d: (i64, i64)) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::empty_staging(a, b, c, d) }
fn new(a: ClientOptions) -> Result<DorisClient, SinkError> { DorisClient::new(a) }
fn has1(x: DorisClient) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_doris_sink::DorisType
fn variants(x: DorisType) -> DorisType {
match x {
DorisType::Boolean => DorisType::Boolean,
DorisType::TinyInt => DorisType::TinyInt,
DorisType::SmallInt => DorisType::SmallInt,
DorisType::Int => DorisType::Int,
DorisType::BigInt => DorisType::BigInt,
DorisType::LargeInt => DorisType::LargeInt,
DorisType::Float => DorisType::Float,
DorisType::Double => DorisType::Double,
DorisType::Decimal { precision, scale } => DorisType::Decimal { precision: is::<u8>(precision), scale: is::<u8>(scale) },
DorisType::Date => DorisType::Date,
DorisType::DateTime { fsp } => DorisType::DateTime { fsp: is::<u8>(fsp) },
DorisType::Char(a) => DorisType::Char(is::<u32>(a)),
DorisType::VarChar(a) => DorisType::VarChar(is::<u32>(a)),
DorisType::String => DorisType::String,
x => x,
} }
fn matches_described(a: DorisType, b: &str) -> bool { DorisType::matches_described(a, b) }
fn has1(x: DorisType) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_doris_sink::EncodeError
fn column<'own>(a: &'own EncodeError) -> &'own str { EncodeError::column(a) }
fn key<'own>(a: &'own EncodeError) -> &'own str { EncodeError::key(a) }
fn is_invalid_date(a: &EncodeError) -> bool { EncodeError::is_invalid_date(a) }
fn is_too_long(a: &EncodeError) -> bool { EncodeError::is_too_long(a) }
fn has1(x: EncodeError) -> impl Send + Sync + Unpin + Eq + Error { x }
};
const _: () = { // millstream_doris_sink::EncodeOptions
fn fields(x: EncodeOptions) -> EncodeOptions { match x { EncodeOptions { invalid_date, string_limit, format, binary } => EncodeOptions { invalid_date: is::<InvalidDate>(invalid_date), string_limit: is::<u32>(string_limit), format: is::<Format>(format), binary: is::<Binary>(binary) } } }
fn has1(x: EncodeOptions) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_doris_sink::EventEncoder
fn new(a: &TableSchema, b: &EncodeOptions) -> EventEncoder { EventEncoder::new(a, b) }
fn encode<'a, R>(a: &mut EventEncoder, b: Option<R>, c: Option<R>, d: &RowMeta<'_>, e: &mut Vec<u8>) -> Result<(), EncodeError> where R: Iterator<Item = (usize, ColumnValue<'a>)> + Clone { EventEncoder::encode(a, b, c, d, e) }
fn has1(x: EventEncoder) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::Extent
fn variants(x: Extent) -> Extent {
match x {
Extent::Whole => Extent::Whole,
Extent::Some(a) => Extent::Some(is::<Box<[usize]>>(a)),
} }
fn has1(x: Extent) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::Format
fn variants(x: Format) -> Format {
match x {
Format::Json => Format::Json,
Format::Csv => Format::Csv,
} }
fn has1(x: Format) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_doris_sink::GroupCommit
fn variants(x: GroupCommit) -> GroupCommit {
match x {
GroupCommit::Off => GroupCommit::Off,
GroupCommit::Sync => GroupCommit::Sync,
GroupCommit::Async => GroupCommit::Async,
} }
fn has1(x: GroupCommit) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Default { x }
};
const _: () = { // millstream_doris_sink::InvalidDate
fn variants(x: InvalidDate) -> InvalidDate {
match x {
InvalidDate::Fail => InvalidDate::Fail,
InvalidDate::Null => InvalidDate::Null,
InvalidDate::Epoch => InvalidDate::Epoch,
} }
fn has1(x: InvalidDate) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_doris_sink::KeySpan
fn fields(x: KeySpan) -> KeySpan { match x { KeySpan { start, end } => KeySpan { start: is::<usize>(start), end: is::<usize>(end) } } }
const fn range(a: KeySpan) -> Range<usize> { KeySpan::range(a) }
fn has1(x: KeySpan) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::Label
const fn new(a: u64, b: u32, c: u32, d: u64, e: u16) -> Result<Label, LabelOverflow> { Label::new(a, b, c, d, e) }
const fn pipeline(a: Label) -> u64 { Label::pipeline(a) }
const fn target(a: Label) -> u32 { Label::target(a) }
const fn era(a: Label) -> u32 { Label::era(a) }
const fn epoch(a: Label) -> u64 { Label::epoch(a) }
const fn part(a: Label) -> u16 { Label::part(a) }
fn prefix(a: u64) -> String { Label::prefix(a) }
fn target_prefix(a: Label) -> String { Label::target_prefix(a) }
fn has1(x: Label) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash + Display + FromStr<Err = NotALabel> { x }
};
const _: () = { // millstream_doris_sink::Lines
fn make_room(a: &mut Lines, b: &RowEncoder, c: usize, d: usize) -> () { Lines::make_room(a, b, c, d) }
fn push<'a>(a: &mut Lines, b: &mut RowEncoder, c: impl IntoIterator<Item = (usize, ColumnValue<'a>), IntoIter: Clone>, d: &RowMeta<'_>) -> Result<(), EncodeError> { Lines::push(a, b, c, d) }
fn has1(x: Lines) -> impl Send + Sync + Unpin + Debug + Default { x }
};
const _: () = { // millstream_doris_sink::Load
fn fields<'a>(x: Load<'a>) -> Load<'a> { match x { Load { database, table, label, columns, partial, body, rows, two_phase } => Load { database: is::<&'a str>(database), table: is::<&'a str>(table), label: is::<Label>(label), columns: is::<&'a str>(columns), partial: is::<bool>(partial), body: is::<LoadBody>(body), rows: is::<u64>(rows), two_phase: is::<TwoPhase>(two_phase) } } }
fn has1<'a>(x: Load<'a>) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::LoadStyle
fn fields(x: LoadStyle) -> LoadStyle { match x { LoadStyle { format, group_commit } => LoadStyle { format: is::<Format>(format), group_commit: is::<GroupCommit>(group_commit) } } }
fn has1(x: LoadStyle) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_doris_sink::Loaded
fn fields(x: Loaded) -> Loaded { match x { Loaded { txn_id, label, too_many_versions } => Loaded { txn_id: is::<Option<u64>>(txn_id), label: is::<Label>(label), too_many_versions: is::<u32>(too_many_versions) } } }
fn has1(x: Loaded) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::Mode
fn variants(x: Mode) -> Mode {
match x {
Mode::Upsert => Mode::Upsert,
Mode::Append => Mode::Append,
} }
fn has1(x: Mode) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_doris_sink::Op
fn variants(x: Op) -> Op {
match x {
Op::Read => Op::Read,
Op::Create => Op::Create,
Op::Update => Op::Update,
Op::Delete => Op::Delete,
} }
const fn letter(a: Op) -> char { Op::letter(a) }
fn has1(x: Op) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::Pushed
fn variants(x: Pushed) -> Pushed {
match x {
Pushed::Whole => Pushed::Whole,
Pushed::Onto => Pushed::Onto,
Pushed::Alone => Pushed::Alone,
} }
fn has1(x: Pushed) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::Refused
fn fields(x: Refused) -> Refused { match x { Refused { tables, columns } => Refused { tables: is::<String>(tables), columns: is::<Vec<RefusedColumn>>(columns) } } }
fn has1(x: Refused) -> impl Send + Sync + Unpin + Clone + Eq + Error { x }
};
const _: () = { // millstream_doris_sink::RowEncoder
fn new(a: &TableSchema, b: &TargetTable, c: &EncodeOptions) -> RowEncoder { RowEncoder::new(a, b, c) }
fn encode<'a>(a: &mut RowEncoder, b: impl IntoIterator<Item = (usize, ColumnValue<'a>), IntoIter: Clone>, c: &RowMeta<'_>, d: &mut Vec<u8>) -> Result<KeySpan, EncodeError> { RowEncoder::encode(a, b, c, d) }
fn encode_present<'a>(a: &mut RowEncoder, b: impl IntoIterator<Item = (usize, ColumnValue<'a>), IntoIter: Clone>, c: &RowMeta<'_>, d: &mut Vec<u8>) -> Result<(KeySpan, Extent), EncodeError> { RowEncoder::encode_present(a, b, c, d) }
fn columns_header(a: &RowEncoder, b: &TargetTable) -> String { RowEncoder::columns_header(a, b) }
fn has1(x: RowEncoder) -> impl Send + Sync + Unpin + Debug + Clone { x }
};
const _: () = { // millstream_doris_sink::RowMeta
fn fields<'a>(x: RowMeta<'a>) -> RowMeta<'a> { match x { RowMeta { seq, op, gtid, file, pos, row, ts_micros } => RowMeta { seq: is::<i64>(seq), op: is::<Op>(op), gtid: is::<Option<&'a str>>(gtid), file: is::<&'a str>(file), pos: is::<u64>(pos), row: is::<u32>(row), ts_micros: is::<Option<u64>>(ts_micros) } } }
fn has1<'a>(x: RowMeta<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::SinkError
fn lacks_transactions(a: &SinkError) -> bool { SinkError::lacks_transactions(a) }
fn domain(a: &SinkError) -> Domain { SinkError::domain(a) }
fn is_retryable(a: &SinkError) -> bool { SinkError::is_retryable(a) }
fn needs_new_label(a: &SinkError) -> bool { SinkError::needs_new_label(a) }
fn fatal_cause(a: &SinkError) -> Option<FatalCause> { SinkError::fatal_cause(a) }
fn wants_split(a: &SinkError) -> bool { SinkError::wants_split(a) }
fn is_of_table(a: &SinkError) -> bool { SinkError::is_of_table(a) }
fn is_auth(a: &SinkError) -> bool { SinkError::is_auth(a) }
fn is_row_count(a: &SinkError) -> bool { SinkError::is_row_count(a) }
fn has1(x: SinkError) -> impl Send + Sync + Unpin + Error { x }
};
const _: () = { // millstream_doris_sink::TargetTable
fn fields(x: TargetTable) -> TargetTable { match x { TargetTable { database, table, mode, columns, key_columns, staged } => TargetTable { database: is::<String>(database), table: is::<String>(table), mode: is::<Mode>(mode), columns: is::<Vec<TargetColumn>>(columns), key_columns: is::<usize>(key_columns), staged: is::<bool>(staged) } } }
fn plan(a: &TableSchema, b: &str, c: &str, d: Mode) -> Result<TargetTable, Refused> { TargetTable::plan(a, b, c, d) }
fn staging(a: &TargetTable, b: &str) -> TargetTable { TargetTable::staging(a, b) }
const fn hidden_names(a: &TargetTable) -> [&'static str; 2] { TargetTable::hidden_names(a) }
fn keys<'own>(a: &'own TargetTable) -> impl Iterator<Item = &'own TargetColumn> { TargetTable::keys(a) }
fn columns_header(a: &TargetTable) -> String { TargetTable::columns_header(a) }
fn some_columns_header(a: &TargetTable, b: &[usize]) -> String { TargetTable::some_columns_header(a, b) }
fn create_table_sql(a: &TargetTable, b: Option<u16>, c: Option<u32>) -> String { TargetTable::create_table_sql(a, b, c) }
fn compare(a: &TargetTable, b: &ExistingTable) -> Vec<String> { TargetTable::compare(a, b) }
fn has1(x: TargetTable) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::TwoPhase
fn variants(x: TwoPhase) -> TwoPhase {
match x {
TwoPhase::Yes => TwoPhase::Yes,
TwoPhase::No => TwoPhase::No,
} }
fn has1(x: TwoPhase) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::TxnFact
fn variants(x: TxnFact) -> TxnFact {
match x {
TxnFact::Visible(a) => TxnFact::Visible(is::<u64>(a)),
TxnFact::Committed(a) => TxnFact::Committed(is::<u64>(a)),
TxnFact::PreCommitted(a) => TxnFact::PreCommitted(is::<u64>(a)),
TxnFact::Prepare(a) => TxnFact::Prepare(is::<u64>(a)),
TxnFact::Aborted(a) => TxnFact::Aborted(is::<u64>(a)),
TxnFact::Unknown => TxnFact::Unknown,
} }
fn of(a: &[TxnRow]) -> TxnFact { TxnFact::of(a) }
const fn is_committed(a: TxnFact) -> bool { TxnFact::is_committed(a) }
fn has1(x: TxnFact) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::TxnRef
fn variants(x: TxnRef) -> TxnRef {
match x {
TxnRef::Id(a) => TxnRef::Id(is::<u64>(a)),
TxnRef::Label(a) => TxnRef::Label(is::<Label>(a)),
} }
fn has1(x: TxnRef) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::classify::FatalCause
fn variants(x: FatalCause) -> FatalCause {
match x {
FatalCause::DataQuality => FatalCause::DataQuality,
FatalCause::TooManySegments => FatalCause::TooManySegments,
FatalCause::TooLarge => FatalCause::TooLarge,
FatalCause::Auth => FatalCause::Auth,
FatalCause::UnknownTable => FatalCause::UnknownTable,
FatalCause::UnknownColumn => FatalCause::UnknownColumn,
FatalCause::TwoPhaseUnsupported => FatalCause::TwoPhaseUnsupported,
FatalCause::TransactionUnsupported => FatalCause::TransactionUnsupported,
FatalCause::Disobeyed => FatalCause::Disobeyed,
FatalCause::BadRequest => FatalCause::BadRequest,
FatalCause::LabelFinished => FatalCause::LabelFinished,
FatalCause::WrongState => FatalCause::WrongState,
FatalCause::Unknown => FatalCause::Unknown,
x => x,
} }
fn has1(x: FatalCause) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_doris_sink::classify::LoadOutcome
fn variants(x: LoadOutcome) -> LoadOutcome {
match x {
LoadOutcome::Done { txn_id } => LoadOutcome::Done { txn_id: is::<u64>(txn_id) },
LoadOutcome::Exists { existing, txn_id } => LoadOutcome::Exists { existing: is::<Existing>(existing), txn_id: is::<Option<u64>>(txn_id) },
LoadOutcome::Retry { cause, message } => LoadOutcome::Retry { cause: is::<RetryCause>(cause), message: is::<Message>(message) },
LoadOutcome::Ambiguous { message } => LoadOutcome::Ambiguous { message: is::<String>(message) },
LoadOutcome::WrongCount { txn_id, message, error_url } => LoadOutcome::WrongCount { txn_id: is::<Option<u64>>(txn_id), message: is::<String>(message), error_url: is::<Option<String>>(error_url) },
LoadOutcome::Fatal { cause, message, error_url } => LoadOutcome::Fatal { cause: is::<FatalCause>(cause), message: is::<Message>(message), error_url: is::<Option<String>>(error_url) },
LoadOutcome::UnknownFailure { message } => LoadOutcome::UnknownFailure { message: is::<Message>(message) },
x => x,
} }
fn has1(x: LoadOutcome) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::classify::RetryCause
fn variants(x: RetryCause) -> RetryCause {
match x {
RetryCause::TooManyVersions => RetryCause::TooManyVersions,
RetryCause::Quota => RetryCause::Quota,
RetryCause::NotMaster => RetryCause::NotMaster,
RetryCause::Busy => RetryCause::Busy,
RetryCause::RolledBack => RetryCause::RolledBack,
RetryCause::Overload => RetryCause::Overload,
x => x,
} }
fn has1(x: RetryCause) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::classify::StatementRefusal
fn variants(x: StatementRefusal) -> StatementRefusal {
match x {
StatementRefusal::Taken { txn_id } => StatementRefusal::Taken { txn_id: is::<Option<u64>>(txn_id) },
StatementRefusal::VisibleLater => StatementRefusal::VisibleLater,
StatementRefusal::Retry => StatementRefusal::Retry,
StatementRefusal::Fatal { cause, message } => StatementRefusal::Fatal { cause: is::<FatalCause>(cause), message: is::<Message>(message) },
x => x,
} }
fn has1(x: StatementRefusal) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::classify::classify_abort
fn classify_abort(a: Result<TxnReply, NoReply>) -> AbortOutcome { millstream_doris_sink::classify::classify_abort(a) }
};
const _: () = { // millstream_doris_sink::classify::classify_commit
fn classify_commit(a: Result<TxnReply, NoReply>) -> CommitOutcome { millstream_doris_sink::classify::classify_commit(a) }
};
const _: () = { // millstream_doris_sink::classify::classify_load
fn classify_load(a: Result<LoadReply, NoReply>, b: u64, c: TwoPhase) -> LoadOutcome { millstream_doris_sink::classify::classify_load(a, b, c) }
};
const _: () = { // millstream_doris_sink::classify::classify_no_redirect
fn classify_no_redirect(a: Result<LoadReply, NoReply>) -> LoadOutcome { millstream_doris_sink::classify::classify_no_redirect(a) }
};
const _: () = { // millstream_doris_sink::classify::classify_statement
fn classify_statement(a: &str) -> StatementRefusal { millstream_doris_sink::classify::classify_statement(a) }
};
const _: () = { // millstream_doris_sink::client::Altered
fn variants(x: Altered) -> Altered {
match x {
Altered::Before => Altered::Before,
Altered::AtOnce => Altered::AtOnce,
Altered::ByJob => Altered::ByJob,
} }
fn has1(x: Altered) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::Begun
fn variants(x: Begun) -> Begun {
match x {
Begun::Open(a) => Begun::Open(is::<SqlTransaction>(a)),
Begun::Taken { txn_id } => Begun::Taken { txn_id: is::<Option<u64>>(txn_id) },
} }
fn has1(x: Begun) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_doris_sink::client::ColumnChange
fn variants(x: ColumnChange) -> ColumnChange {
match x {
ColumnChange::Add { name, doris_type } => ColumnChange::Add { name: is::<String>(name), doris_type: is::<DorisType>(doris_type) },
ColumnChange::Drop { name } => ColumnChange::Drop { name: is::<String>(name) },
ColumnChange::Modify { name, doris_type } => ColumnChange::Modify { name: is::<String>(name), doris_type: is::<DorisType>(doris_type) },
} }
fn is_done(a: &ColumnChange, b: &ExistingTable) -> bool { ColumnChange::is_done(a, b) }
fn is_light(a: &ColumnChange, b: &ExistingTable) -> bool { ColumnChange::is_light(a, b) }
fn has1(x: ColumnChange) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::Endpoint
fn fields(x: Endpoint) -> Endpoint { match x { Endpoint { tls, host, port } => Endpoint { tls: is::<bool>(tls), host: is::<String>(host), port: is::<u16>(port) } } }
fn parse(a: &str, b: u16) -> Option<Endpoint> { Endpoint::parse(a, b) }
fn authority(a: &Endpoint) -> String { Endpoint::authority(a) }
fn has1(x: Endpoint) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_doris_sink::client::LoadBody
fn variants(x: LoadBody) -> LoadBody {
match x {
LoadBody::Memory(a) => LoadBody::Memory(is::<Arc<[Bytes]>>(a)),
LoadBody::Stored(a) => LoadBody::Stored(is::<Arc<dyn Stored>>(a)),
} }
fn size(a: &LoadBody) -> u64 { LoadBody::size(a) }
fn memory(a: &LoadBody) -> usize { LoadBody::memory(a) }
fn parts(a: &LoadBody) -> Parts { LoadBody::parts(a) }
fn has1(x: LoadBody) -> impl Send + Sync + Unpin + Clone + Debug + From<Bytes> + From<Vec<Bytes>> { x }
};
const _: () = { // millstream_doris_sink::client::POSITIONS
const C: &str = millstream_doris_sink::client::POSITIONS;
};
const _: () = { // millstream_doris_sink::client::Parts
fn has1(x: Parts) -> impl Send + Sync + Unpin + Clone + Debug + Iterator<Item = Result<Bytes, io_Error>> { x }
};
const _: () = { // millstream_doris_sink::client::PositionRow
fn fields<'a>(x: PositionRow<'a>) -> PositionRow<'a> { match x { PositionRow { pipeline, epoch, place } => PositionRow { pipeline: is::<u64>(pipeline), epoch: is::<u64>(epoch), place: is::<&'a str>(place) } } }
fn has1<'a>(x: PositionRow<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::Probe
fn fields(x: Probe) -> Probe { match x { Probe { backends, version, warnings } => Probe { backends: is::<Vec<Backend>>(backends), version: is::<Option<String>>(version), warnings: is::<Vec<String>>(warnings) } } }
fn has1(x: Probe) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::SqlCommit
fn variants(x: SqlCommit) -> SqlCommit {
match x {
SqlCommit::Visible => SqlCommit::Visible,
SqlCommit::VisibleLater => SqlCommit::VisibleLater,
} }
fn has1(x: SqlCommit) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::SqlTransaction
const fn txn_id(a: &SqlTransaction) -> Option<u64> { SqlTransaction::txn_id(a) }
fn insert(a: &mut SqlTransaction, b: &DorisClient, c: &StagedRows) -> impl Future<Output = Result<u64, SinkError>> + Send { SqlTransaction::insert(a, b, c) }
fn commit(a: SqlTransaction) -> impl Future<Output = Result<SqlCommit, SinkError>> + Send { SqlTransaction::commit(a) }
fn rollback(a: SqlTransaction) -> impl Future<Output = ()> + Send { SqlTransaction::rollback(a) }
fn has1(x: SqlTransaction) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_doris_sink::client::StagedRows
fn fields(x: StagedRows) -> StagedRows { match x { StagedRows { table, staging, mode, seq, rows } => StagedRows { table: is::<String>(table), staging: is::<String>(staging), mode: is::<Mode>(mode), seq: is::<(i64, i64)>(seq), rows: is::<u64>(rows) } } }
fn has1(x: StagedRows) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::Stored
fn bounds<X: Stored>(x: X) -> impl Debug + Send + Sync { x }
fn size<X: Stored>(a: &X) -> u64 { X::size(a) }
fn read_at<X: Stored>(a: &X, b: u64, c: &mut [u8]) -> io_Result<()> { X::read_at(a, b, c) }
#[derive(Clone, Debug, Default)]
struct Own;
impl Stored for Own {
fn size(self: &Self) -> u64 { unreachable!() }
fn read_at(self: &Self, b: u64, c: &mut [u8]) -> io_Result<()> { unreachable!() }
}
};
const _: () = { // millstream_doris_sink::encode::STRING_LIMIT
const C: u32 = millstream_doris_sink::encode::STRING_LIMIT;
};
const _: () = { // millstream_doris_sink::label::LabelOverflow
fn has1(x: LabelOverflow) -> impl Send + Sync + Unpin + Copy + Eq + Error { x }
};
const _: () = { // millstream_doris_sink::label::MAX_EPOCH
const C: u64 = millstream_doris_sink::label::MAX_EPOCH;
};
const _: () = { // millstream_doris_sink::label::MAX_ERA
const C: u32 = millstream_doris_sink::label::MAX_ERA;
};
const _: () = { // millstream_doris_sink::label::NotALabel
fn fields(x: NotALabel) -> NotALabel { match x { NotALabel => NotALabel } }
fn has1(x: NotALabel) -> impl Send + Sync + Unpin + Copy + Eq + Error { x }
};
const _: () = { // millstream_doris_sink::request::BACKENDS_PATH
const C: &str = millstream_doris_sink::request::BACKENDS_PATH;
};
const _: () = { // millstream_doris_sink::request::BadHeader
fn fields(x: BadHeader) -> BadHeader { match x { BadHeader(a) => BadHeader(is::<&'static str>(a)) } }
fn has1(x: BadHeader) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::request::Credentials
fn new(a: &str, b: &str) -> Credentials { Credentials::new(a, b) }
fn user<'own>(a: &'own Credentials) -> &'own str { Credentials::user(a) }
fn headers(a: &Credentials) -> HeaderMap { Credentials::headers(a) }
fn has1(x: Credentials) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::request::LoadRequest
fn fields<'a>(x: LoadRequest<'a>) -> LoadRequest<'a> { match x { LoadRequest { database, table, label, columns, partial, format, two_phase, group_commit, timeout } => LoadRequest { database: is::<&'a str>(database), table: is::<&'a str>(table), label: is::<Label>(label), columns: is::<&'a str>(columns), partial: is::<bool>(partial), format: is::<Format>(format), two_phase: is::<TwoPhase>(two_phase), group_commit: is::<GroupCommit>(group_commit), timeout: is::<Duration>(timeout) } } }
fn path<'_0>(a: &LoadRequest<'_0>) -> String { <LoadRequest<'_0>>::path(a) }
fn frontend_headers<'_0>(a: &LoadRequest<'_0>, b: &Credentials) -> Result<HeaderMap, BadHeader> { <LoadRequest<'_0>>::frontend_headers(a, b) }
fn backend_headers<'_0>(a: &LoadRequest<'_0>, b: &Credentials, c: u64) -> Result<HeaderMap, BadHeader> { <LoadRequest<'_0>>::backend_headers(a, b, c) }
fn has1<'a>(x: LoadRequest<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_doris_sink::request::TxnOperation
fn variants(x: TxnOperation) -> TxnOperation {
match x {
TxnOperation::Commit => TxnOperation::Commit,
TxnOperation::Abort => TxnOperation::Abort,
} }
fn has1(x: TxnOperation) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::request::load_state_path
fn load_state_path(a: &str, b: Label) -> String { millstream_doris_sink::request::load_state_path(a, b) }
};
const _: () = { // millstream_doris_sink::request::txn_headers
fn txn_headers(a: &Credentials, b: TxnOperation, c: TxnRef) -> HeaderMap { millstream_doris_sink::request::txn_headers(a, b, c) }
};
const _: () = { // millstream_doris_sink::request::txn_path
fn txn_path(a: &str) -> String { millstream_doris_sink::request::txn_path(a) }
};
const _: () = { // millstream_doris_sink::response::Backend
fn fields(x: Backend) -> Backend { match x { Backend { host, http_port, alive } => Backend { host: is::<String>(host), http_port: is::<u16>(http_port), alive: is::<bool>(alive) } } }
fn has1(x: Backend) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::response::Existing
fn variants(x: Existing) -> Existing {
match x {
Existing::Running => Existing::Running,
Existing::PreCommitted => Existing::PreCommitted,
Existing::Finished => Existing::Finished,
Existing::Unknown => Existing::Unknown,
x => x,
} }
fn has1(x: Existing) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::response::LoadReply
fn fields(x: LoadReply) -> LoadReply { match x { LoadReply { txn_id, label, two_phase, group_commit, status, message, total, loaded, filtered, unselected, error_url, first_error } => LoadReply { txn_id: is::<Option<u64>>(txn_id), label: is::<Option<String>>(label), two_phase: is::<Option<bool>>(two_phase), group_commit: is::<bool>(group_commit), status: is::<LoadStatus>(status), message: is::<Message>(message), total: is::<Option<u64>>(total), loaded: is::<Option<u64>>(loaded), filtered: is::<Option<u64>>(filtered), unselected: is::<Option<u64>>(unselected), error_url: is::<Option<String>>(error_url), first_error: is::<Option<String>>(first_error) } } }
fn has1(x: LoadReply) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::response::LoadStatus
fn variants(x: LoadStatus) -> LoadStatus {
match x {
LoadStatus::Success => LoadStatus::Success,
LoadStatus::PublishTimeout => LoadStatus::PublishTimeout,
LoadStatus::LabelExists(a) => LoadStatus::LabelExists(is::<Existing>(a)),
LoadStatus::Fail => LoadStatus::Fail,
LoadStatus::Other(a) => LoadStatus::Other(is::<String>(a)),
x => x,
} }
fn has1(x: LoadStatus) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::response::Message
fn fields(x: Message) -> Message { match x { Message { code, text } => Message { code: is::<Option<Box<str>>>(code), text: is::<String>(text) } } }
fn parse(a: &str) -> Message { Message::parse(a) }
fn has1(x: Message) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Display { x }
};
const _: () = { // millstream_doris_sink::response::NoReply
fn variants(x: NoReply) -> NoReply {
match x {
NoReply::Http { status, text } => NoReply::Http { status: is::<u16>(status), text: is::<String>(text) },
NoReply::Frontend { code, message } => NoReply::Frontend { code: is::<Option<i64>>(code), message: is::<Message>(message) },
NoReply::Unreadable { text } => NoReply::Unreadable { text: is::<String>(text) },
x => x,
} }
fn has1(x: NoReply) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::response::TxnReply
fn fields(x: TxnReply) -> TxnReply { match x { TxnReply { success, message } => TxnReply { success: is::<bool>(success), message: is::<Message>(message) } } }
fn has1(x: TxnReply) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::response::backends
fn backends(a: &Value) -> Vec<Backend> { millstream_doris_sink::response::backends(a) }
};
const _: () = { // millstream_doris_sink::response::excerpt
fn excerpt(a: &[u8]) -> String { millstream_doris_sink::response::excerpt(a) }
};
const _: () = { // millstream_doris_sink::response::parse_frontend
fn parse_frontend(a: u16, b: &[u8]) -> Result<Value, NoReply> { millstream_doris_sink::response::parse_frontend(a, b) }
};
const _: () = { // millstream_doris_sink::response::parse_load
fn parse_load(a: u16, b: &[u8]) -> Result<LoadReply, NoReply> { millstream_doris_sink::response::parse_load(a, b) }
};
const _: () = { // millstream_doris_sink::response::parse_txn
fn parse_txn(a: u16, b: &[u8]) -> Result<TxnReply, NoReply> { millstream_doris_sink::response::parse_txn(a, b) }
};
const _: () = { // millstream_doris_sink::response::related_txn
fn related_txn(a: &Message) -> Option<u64> { millstream_doris_sink::response::related_txn(a) }
};
const _: () = { // millstream_doris_sink::retry::Backoff
const fn new(a: Duration, b: Duration) -> Backoff { Backoff::new(a, b) }
fn next(a: &mut Backoff, b: &mut Rng) -> Duration { Backoff::next(a, b) }
const fn tries(a: &Backoff) -> u32 { Backoff::tries(a) }
const fn reset(a: &mut Backoff) -> () { Backoff::reset(a) }
fn has1(x: Backoff) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::table::APPEND_SEQ
const C: &str = millstream_doris_sink::table::APPEND_SEQ;
};
const _: () = { // millstream_doris_sink::table::DELETE_SIGN
const C: &str = millstream_doris_sink::table::DELETE_SIGN;
};
const _: () = { // millstream_doris_sink::table::ExistingColumn
fn fields(x: ExistingColumn) -> ExistingColumn { match x { ExistingColumn { name, type_text, nullable, key } => ExistingColumn { name: is::<String>(name), type_text: is::<String>(type_text), nullable: is::<bool>(nullable), key: is::<bool>(key) } } }
fn has1(x: ExistingColumn) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::table::ExistingTable
fn fields(x: ExistingTable) -> ExistingTable { match x { ExistingTable { model, columns, keys, sequence_type, sequence_col, merge_on_write } => ExistingTable { model: is::<Model>(model), columns: is::<Vec<ExistingColumn>>(columns), keys: is::<Vec<String>>(keys), sequence_type: is::<Option<String>>(sequence_type), sequence_col: is::<Option<String>>(sequence_col), merge_on_write: is::<bool>(merge_on_write) } } }
fn has1(x: ExistingTable) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::table::Meta
fn variants(x: Meta) -> Meta {
match x {
Meta::Seq => Meta::Seq,
Meta::Op => Meta::Op,
Meta::Gtid => Meta::Gtid,
Meta::File => Meta::File,
Meta::Pos => Meta::Pos,
Meta::Row => Meta::Row,
Meta::Ts => Meta::Ts,
Meta::Delete => Meta::Delete,
} }
const fn ALL() -> [Meta; 7] { Meta::ALL }
fn has1(x: Meta) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::table::Model
fn variants(x: Model) -> Model {
match x {
Model::Unique => Model::Unique,
Model::Duplicate => Model::Duplicate,
Model::Aggregate => Model::Aggregate,
Model::Other => Model::Other,
x => x,
} }
fn has1(x: Model) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_doris_sink::table::SEQUENCE_COL
const C: &str = millstream_doris_sink::table::SEQUENCE_COL;
};
const _: () = { // millstream_doris_sink::table::STAGED_DELETE
const C: &str = millstream_doris_sink::table::STAGED_DELETE;
};
const _: () = { // millstream_doris_sink::table::Source
fn variants(x: Source) -> Source {
match x {
Source::Column(a) => Source::Column(is::<usize>(a)),
Source::Meta(a) => Source::Meta(is::<Meta>(a)),
} }
fn has1(x: Source) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::table::TargetColumn
fn fields(x: TargetColumn) -> TargetColumn { match x { TargetColumn { name, doris_type, nullable, source } => TargetColumn { name: is::<String>(name), doris_type: is::<DorisType>(doris_type), nullable: is::<bool>(nullable), source: is::<Source>(source) } } }
fn has1(x: TargetColumn) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::table::quote_name
fn quote_name(a: &str) -> String { millstream_doris_sink::table::quote_name(a) }
};
const _: () = { // millstream_doris_sink::txn::Failure
fn variants(x: Failure) -> Failure {
match x {
Failure::Fatal { cause, text, error_url } => Failure::Fatal { cause: is::<FatalCause>(cause), text: is::<String>(text), error_url: is::<Option<String>>(error_url) },
Failure::RowCount { text, error_url } => Failure::RowCount { text: is::<String>(text), error_url: is::<Option<String>>(error_url) },
Failure::LabelWornOut => Failure::LabelWornOut,
x => x,
} }
fn has1(x: Failure) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::txn::Limits
fn fields(x: Limits) -> Limits { match x { Limits { retry_base, retry_cap, running_wait } => Limits { retry_base: is::<Duration>(retry_base), retry_cap: is::<Duration>(retry_cap), running_wait: is::<Duration>(running_wait) } } }
fn has1(x: Limits) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_doris_sink::txn::LoadMachine
const fn new(a: TwoPhase, b: Limits, c: Rng) -> LoadMachine { LoadMachine::new(a, b, c) }
const fn too_many_versions(a: &LoadMachine) -> u32 { LoadMachine::too_many_versions(a) }
fn on_outcome(a: &mut LoadMachine, b: LoadOutcome) -> Next { LoadMachine::on_outcome(a, b) }
fn on_transport(a: &mut LoadMachine, b: bool) -> Next { LoadMachine::on_transport(a, b) }
fn on_fact(a: &mut LoadMachine, b: Option<TxnFact>) -> Next { LoadMachine::on_fact(a, b) }
fn on_abort(a: &mut LoadMachine, b: AbortOutcome) -> Next { LoadMachine::on_abort(a, b) }
fn has1(x: LoadMachine) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_doris_sink::txn::Next
fn alias(x: Next) -> (Duration, Step) { x }
};
const _: () = { // millstream_doris_sink::txn::Step
fn variants(x: Step) -> Step {
match x {
Step::Send => Step::Send,
Step::Inspect => Step::Inspect,
Step::Abort(a) => Step::Abort(is::<u64>(a)),
Step::Done { txn_id } => Step::Done { txn_id: is::<Option<u64>>(txn_id) },
Step::Fail(a) => Step::Fail(is::<Failure>(a)),
} }
fn has1(x: Step) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::txn::TxnRow
fn fields(x: TxnRow) -> TxnRow { match x { TxnRow { id, label, status } => TxnRow { id: is::<u64>(id), label: is::<String>(label), status: is::<TxnStatus>(status) } } }
fn has1(x: TxnRow) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::txn::TxnStatus
fn variants(x: TxnStatus) -> TxnStatus {
match x {
TxnStatus::Prepare => TxnStatus::Prepare,
TxnStatus::PreCommitted => TxnStatus::PreCommitted,
TxnStatus::Committed => TxnStatus::Committed,
TxnStatus::Visible => TxnStatus::Visible,
TxnStatus::Aborted => TxnStatus::Aborted,
TxnStatus::Unknown => TxnStatus::Unknown,
x => x,
} }
fn parse(a: &str) -> TxnStatus { TxnStatus::parse(a) }
fn has1(x: TxnStatus) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::types::RefusedColumn
fn fields(x: RefusedColumn) -> RefusedColumn { match x { RefusedColumn { column, reason, hint } => RefusedColumn { column: is::<String>(column), reason: is::<Box<str>>(reason), hint: is::<&'static str>(hint) } } }
fn has1(x: RefusedColumn) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display { x }
};
const _: () = { // millstream_doris_sink::types::VARCHAR_MAX
const C: u32 = millstream_doris_sink::types::VARCHAR_MAX;
};
const _: () = { // millstream_doris_sink::types::doris_type
fn doris_type(a: &Column, b: bool) -> Result<DorisType, RefusedColumn> { millstream_doris_sink::types::doris_type(a, b) }
};
}

mod since_afdbf27 {
use super::is;
use millstream_binlog::{ColumnValue, TableSchema};
use millstream_doris_sink::{Batch, Cluster, CommitOutcome, DorisClient, DorisType, EncodeError, EncodeOptions, EventEncoder, Format, ImageEncoder, Label, Lines, Load, LoadStyle, Loaded, Mode, Op, RowEncoder, RowMeta, SinkError, TargetTable};
use millstream_doris_sink::classify::{FatalCause};
use millstream_doris_sink::client::{Admission, Altered, ColumnChange, Fence, NameSum, Numbers, Right, SchemaStep, Scope, TableStatement, Cluster as _};
use millstream_doris_sink::cluster::{Cluster as _};
use millstream_doris_sink::encode::{Converting, PiecedRow, ToJson, ImageEncoder as _};
use millstream_doris_sink::table::{ExistingTable, FoundTable, Partitions};
use millstream_doris_sink::txn::{TxnStatus};
use millstream_doris_sink::types::{RefusedColumn};
use millstream_wire::{ClientCertificate};
use std::collections::{HashMap};
use std::fmt::{Debug};
use std::future::{Future};
use std::hash::{Hash};
use std::pin::{Pin};
use std::sync::{Arc};
use std::time::{Duration};

const _: () = { // millstream_doris_sink::Batch
fn needs_json<'own>(a: &'own Batch) -> Option<&'own ToJson> { Batch::needs_json(a) }
};
const _: () = { // millstream_doris_sink::Cluster
fn of(a: &str) -> Cluster { Cluster::of(a) }
const fn is_cloud(a: Cluster) -> bool { Cluster::is_cloud(a) }
fn is_before(a: Cluster, b: u16, c: u16) -> bool { Cluster::is_before(a, b, c) }
fn string_limit(a: Cluster) -> u32 { Cluster::string_limit(a) }
fn refused_names(a: Cluster, b: &TargetTable) -> Vec<RefusedColumn> { Cluster::refused_names(a, b) }
fn has1(x: Cluster) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_doris_sink::DorisClient
fn alter_table(a: &DorisClient, b: (&str, &str), c: &SchemaStep, d: Duration) -> impl Future<Output = Result<Altered, SinkError>> + Send { DorisClient::alter_table(a, b, c, d) }
fn cluster(a: &DorisClient) -> impl Future<Output = Result<Cluster, SinkError>> + Send { DorisClient::cluster(a) }
fn find_table(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Option<FoundTable>, SinkError>> + Send { DorisClient::find_table(a, b, c) }
fn fenced_by(a: DorisClient, b: Arc<dyn Fence>) -> DorisClient { DorisClient::fenced_by(a, b) }
const fn is_fenced(a: &DorisClient) -> bool { DorisClient::is_fenced(a) }
fn load_telling(a: &DorisClient, b: &Load<'_>, c: LoadStyle, d: &(dyn Fn(&str) + Send + Sync)) -> impl Future<Output = Result<Loaded, SinkError>> + Send { DorisClient::load_telling(a, b, c, d) }
fn may_load(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::may_load(a, b, c) }
fn commit_telling(a: &DorisClient, b: &str, c: u64, d: &(dyn Fn(&str) + Send + Sync)) -> impl Future<Output = Result<CommitOutcome, SinkError>> + Send { DorisClient::commit_telling(a, b, c, d) }
fn mark(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Option<String>, SinkError>> + Send { DorisClient::mark(a, b, c) }
fn other_marks(a: &DorisClient, b: &str, c: &str, d: &str) -> impl Future<Output = Result<Vec<String>, SinkError>> + Send { DorisClient::other_marks(a, b, c, d) }
fn came_from(a: &DorisClient, b: &Numbers<'_>, c: &[String]) -> impl Future<Output = Result<Option<bool>, SinkError>> + Send { DorisClient::came_from(a, b, c) }
fn catch_up(a: &DorisClient) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::catch_up(a) }
fn create_mark(a: &DorisClient, b: &str, c: &str, d: &str, e: u16) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_mark(a, b, c, d, e) }
fn replace_mark(a: &DorisClient, b: &str, c: &str, d: &str, e: &str) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::replace_mark(a, b, c, d, e) }
fn greatest_numbers(a: &DorisClient, b: &[Numbers<'_>]) -> impl Future<Output = Result<Vec<Option<i64>>, SinkError>> + Send { DorisClient::greatest_numbers(a, b) }
fn shapes(a: &DorisClient, b: &str) -> impl Future<Output = Result<HashMap<String, String>, SinkError>> + Send { DorisClient::shapes(a, b) }
fn name_sums(a: &DorisClient, b: &[(&str, &str)]) -> impl Future<Output = Result<Vec<Option<NameSum>>, SinkError>> + Send { DorisClient::name_sums(a, b) }
fn missing_grant(a: &DorisClient, b: &str, c: &[Right]) -> impl Future<Output = Result<Option<String>, SinkError>> + Send { DorisClient::missing_grant(a, b, c) }
fn create_like(a: &DorisClient, b: (&str, &str), c: &str, d: Option<&TargetTable>) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_like(a, b, c, d) }
fn create_successor(a: &DorisClient, b: &str, c: &TargetTable, d: &[&str]) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_successor(a, b, c, d) }
fn replace_table(a: &DorisClient, b: &str, c: &str, d: &str) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::replace_table(a, b, c, d) }
fn empty_table(a: &DorisClient, b: &str, c: &str, d: &str) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::empty_table(a, b, c, d) }
fn has_rollups(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<bool, SinkError>> + Send { DorisClient::has_rollups(a, b, c) }
fn drop_leftovers(a: &DorisClient, b: &str, c: &str, d: &str) -> impl Future<Output = Result<Vec<String>, SinkError>> + Send { DorisClient::drop_leftovers(a, b, c, d) }
fn drop_table(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::drop_table(a, b, c) }
fn label_status(a: &DorisClient, b: &str, c: Label) -> impl Future<Output = Result<TxnStatus, SinkError>> + Send { DorisClient::label_status(a, b, c) }
fn open_labels(a: &DorisClient, b: &str, c: u64, d: &[Label]) -> impl Future<Output = Result<Vec<Label>, SinkError>> + Send { DorisClient::open_labels(a, b, c, d) }
fn in_compute_group(a: DorisClient, b: &str) -> Result<DorisClient, SinkError> { DorisClient::in_compute_group(a, b) }
fn quoting_rows(a: DorisClient, b: bool) -> DorisClient { DorisClient::quoting_rows(a, b) }
fn with_client_certificate(a: DorisClient, b: &ClientCertificate) -> Result<DorisClient, SinkError> { DorisClient::with_client_certificate(a, b) }
fn allow_cleartext_password(a: DorisClient, b: bool) -> DorisClient { DorisClient::allow_cleartext_password(a, b) }
};
const _: () = { // millstream_doris_sink::DorisType
fn parse(a: &str) -> Option<DorisType> { DorisType::parse(a) }
fn fits_described(a: DorisType, b: &str) -> bool { DorisType::fits_described(a, b) }
};
const _: () = { // millstream_doris_sink::EncodeError
fn without_key(a: &EncodeError) -> String { EncodeError::without_key(a) }
};
const _: () = { // millstream_doris_sink::EventEncoder
fn encode_in_pieces<'a, R>(a: &EventEncoder, b: Option<R>, c: Option<R>, d: &RowMeta<'_>, e: &mut dyn FnMut(&[u8])) -> Result<(), EncodeError> where R: Iterator<Item = (usize, ColumnValue<'a>)> + Clone { EventEncoder::encode_in_pieces(a, b, c, d, e) }
};
const _: () = { // millstream_doris_sink::Format
fn of(a: &[u8]) -> Format { Format::of(a) }
};
const _: () = { // millstream_doris_sink::ImageEncoder
fn new(a: &RowEncoder, b: &Arc<TableSchema>, c: Option<&[Option<usize>]>) -> ImageEncoder { ImageEncoder::new(a, b, c) }
fn is_of(a: &ImageEncoder, b: &RowEncoder, c: &Arc<TableSchema>) -> bool { ImageEncoder::is_of(a, b, c) }
const fn rows<'own>(a: &'own ImageEncoder) -> &'own RowEncoder { ImageEncoder::rows(a) }
fn has1(x: ImageEncoder) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::Lines
fn reserve(a: &mut Lines, b: usize, c: usize) -> () { Lines::reserve(a, b, c) }
const fn bytes(a: &Lines) -> usize { Lines::bytes(a) }
fn push_images<'i>(a: &mut Lines, b: &mut ImageEncoder, c: impl IntoIterator<Item = (Op, &'i [u8])>, d: &RowMeta<'_>) -> Result<(), EncodeError> { Lines::push_images(a, b, c, d) }
};
const _: () = { // millstream_doris_sink::RowEncoder
fn auto(a: &TableSchema, b: &TargetTable, c: &EncodeOptions) -> RowEncoder { RowEncoder::auto(a, b, c) }
fn encode_in_pieces(a: &mut RowEncoder, b: &[(usize, ColumnValue<'_>)], c: &RowMeta<'_>, d: &mut dyn FnMut(&[u8])) -> Result<PiecedRow, EncodeError> { RowEncoder::encode_in_pieces(a, b, c, d) }
};
const _: () = { // millstream_doris_sink::TargetTable
fn compare_found(a: &TargetTable, b: &FoundTable) -> Vec<String> { TargetTable::compare_found(a, b) }
};
const _: () = { // millstream_doris_sink::classify::FatalCause
fn variants(x: FatalCause) -> FatalCause {
match x {
FatalCause::DataQuality => FatalCause::DataQuality,
FatalCause::TooManySegments => FatalCause::TooManySegments,
FatalCause::TooLarge => FatalCause::TooLarge,
FatalCause::Auth => FatalCause::Auth,
FatalCause::UnknownTable => FatalCause::UnknownTable,
FatalCause::UnknownColumn => FatalCause::UnknownColumn,
FatalCause::TwoPhaseUnsupported => FatalCause::TwoPhaseUnsupported,
FatalCause::TransactionUnsupported => FatalCause::TransactionUnsupported,
FatalCause::Disobeyed => FatalCause::Disobeyed,
FatalCause::BadRequest => FatalCause::BadRequest,
FatalCause::LabelFinished => FatalCause::LabelFinished,
FatalCause::WrongState => FatalCause::WrongState,
FatalCause::Unknown => FatalCause::Unknown,
FatalCause::WholeRowsOnly => FatalCause::WholeRowsOnly,
FatalCause::NoComputeGroup => FatalCause::NoComputeGroup,
FatalCause::Redirect => FatalCause::Redirect,
x => x,
} }
};
const _: () = { // millstream_doris_sink::client::Admission
fn alias<'a>(x: Admission<'a>) -> Pin<Box<dyn Future<Output = Result<(), String>> + Send + 'a>> { x }
};
const _: () = { // millstream_doris_sink::client::ColumnChange
fn has2(x: SchemaStep) -> impl for<'any> From<&'any ColumnChange> { x }
};
const _: () = { // millstream_doris_sink::client::Fence
fn bounds<X: Fence>(x: X) -> impl Debug + Send + Sync { x }
fn holds<'own, X: Fence>(a: &'own X) -> Admission<'own> { X::holds(a) }
fn admit<'a, X: Fence>(a: &'a X, b: &'a TableStatement) -> Admission<'a> { X::admit(a, b) }
fn answered<X: Fence>(a: &X, b: &TableStatement) -> () { X::answered(a, b) }
#[derive(Clone, Debug, Default)]
struct Own;
impl Fence for Own {
fn holds(self: &Self) -> Admission<'_> { unreachable!() }
fn admit<'a>(self: &'a Self, b: &'a TableStatement) -> Admission<'a> { unreachable!() }
fn answered(self: &Self, b: &TableStatement) { unreachable!() }
}
};
const _: () = { // millstream_doris_sink::client::NameSum
fn of<'n>(a: impl IntoIterator<Item = &'n str>) -> NameSum { NameSum::of(a) }
fn has1(x: NameSum) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::client::Numbers
fn fields<'t>(x: Numbers<'t>) -> Numbers<'t> { match x { Numbers { database, table, mode, above, up_to } => Numbers { database: is::<&'t str>(database), table: is::<&'t str>(table), mode: is::<Mode>(mode), above: is::<i64>(above), up_to: is::<i64>(up_to) } } }
fn has1<'t>(x: Numbers<'t>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::Right
fn variants(x: Right) -> Right {
match x {
Right::Select => Right::Select,
Right::Load => Right::Load,
Right::Create => Right::Create,
Right::Alter => Right::Alter,
Right::Drop => Right::Drop,
x => x,
} }
fn has1(x: Right) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::SchemaStep
fn variants(x: SchemaStep) -> SchemaStep {
match x {
SchemaStep::Add { name, doris_type, default } => SchemaStep::Add { name: is::<String>(name), doris_type: is::<DorisType>(doris_type), default: is::<Option<String>>(default) },
SchemaStep::Drop { name } => SchemaStep::Drop { name: is::<String>(name) },
SchemaStep::Rename { name, to } => SchemaStep::Rename { name: is::<String>(name), to: is::<String>(to) },
SchemaStep::Modify { name, doris_type, nullable } => SchemaStep::Modify { name: is::<String>(name), doris_type: is::<DorisType>(doris_type), nullable: is::<bool>(nullable) },
x => x,
} }
fn is_done(a: &SchemaStep, b: &ExistingTable) -> bool { SchemaStep::is_done(a, b) }
fn has1(x: SchemaStep) -> impl Send + Sync + Unpin + for<'any> From<&'any ColumnChange> + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::Scope
fn variants(x: Scope) -> Scope {
match x {
Scope::SingleUse => Scope::SingleUse,
Scope::NewColumns => Scope::NewColumns,
Scope::Columns(a) => Scope::Columns(is::<Vec<String>>(a)),
} }
fn has1(x: Scope) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::TableStatement
fn fields(x: TableStatement) -> TableStatement { match x { TableStatement { table, sql, scope } => TableStatement { table: is::<String>(table), sql: is::<String>(sql), scope: is::<Scope>(scope) } } }
fn has1(x: TableStatement) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::mark_columns
const fn mark_columns(a: &str) -> [&str; 2] { millstream_doris_sink::client::mark_columns(a) }
};
const _: () = { // millstream_doris_sink::encode::Converting
fn push<'_0>(a: &mut Converting<'_0>, b: &[u8], c: &mut Vec<u8>) -> () { <Converting<'_0>>::push(a, b, c) }
fn has1<'t>(x: Converting<'t>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_doris_sink::encode::PiecedRow
fn fields(x: &mut PiecedRow) { is::<&mut Vec<u8>>(&mut x.key); is::<&mut Option<ToJson>>(&mut x.to_json);  }
fn has1(x: PiecedRow) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_doris_sink::encode::ToJson
fn convert<'r>(a: &ToJson, b: &'r [u8], c: &mut Vec<u8>) -> &'r [u8] { ToJson::convert(a, b, c) }
fn ends_a_line(a: &[u8]) -> bool { ToJson::ends_a_line(a) }
fn converting<'own>(a: &'own ToJson) -> Converting<'own> { ToJson::converting(a) }
fn has1(x: ToJson) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_doris_sink::table::FoundTable
fn fields(x: &mut FoundTable) { is::<&mut ExistingTable>(&mut x.table); is::<&mut Vec<String>>(&mut x.filled); is::<&mut bool>(&mut x.clustered); is::<&mut Partitions>(&mut x.partitions);  }
fn has1(x: FoundTable) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::table::Partitions
fn variants(x: Partitions) -> Partitions {
match x {
Partitions::None => Partitions::None,
Partitions::Automatic => Partitions::Automatic,
Partitions::Fixed => Partitions::Fixed,
x => x,
} }
fn has1(x: Partitions) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
}

mod since_24aeca15 {
use super::is;
use millstream_binlog::{Column, ColumnValue, DateTime, TableSchema, Timestamp};
use millstream_doris_sink::{Binary, Cluster, Conversion, DorisClient, DorisType, EncodeError, EncodeOptions, EventEncoder, ImageEncoder, Lines, Load, LoadStyle, Loaded, Mode, RowEncoder, RowMeta, SinkError, TargetTable, UnknownZone, ValueRules, Zone};
use millstream_doris_sink::classify::{FatalCause};
use millstream_doris_sink::client::{Altered, Carried, Claim, ClaimState, ClaimTable, Compression, Numbers, SchemaStep, Shard, StaleRows};
use millstream_doris_sink::encode::{Conversion as _, UnknownZone as _, ValueRules as _, Zone as _};
use millstream_doris_sink::layout::{Comments, Period, TableLayout};
use millstream_doris_sink::response::{NoReply};
use millstream_doris_sink::table::{ExistingTable, FoundTable};
use std::error::{Error};
use std::fmt::{Debug, Display};
use std::future::{Future};
use std::hash::{Hash};
use std::str::{FromStr};
use std::sync::{Arc};
use std::sync::atomic::{AtomicU64};
use std::time::{Duration};

const _: () = { // millstream_doris_sink::Cluster
fn storable_comment(a: Cluster, b: &str) -> String { Cluster::storable_comment(a, b) }
};
const _: () = { // millstream_doris_sink::Conversion
fn variants(x: Conversion) -> Conversion {
match x {
Conversion::Text => Conversion::Text,
Conversion::Encoded(a) => Conversion::Encoded(is::<Binary>(a)),
Conversion::Uuid => Conversion::Uuid,
Conversion::Json => Conversion::Json,
Conversion::Variant => Conversion::Variant,
Conversion::BigInt => Conversion::BigInt,
Conversion::Decimal => Conversion::Decimal,
Conversion::Boolean => Conversion::Boolean,
x => x,
} }
fn applies_to(a: Conversion, b: &Column) -> bool { Conversion::applies_to(a, b) }
fn has1(x: Conversion) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::DorisClient
fn alter_table_commented(a: &DorisClient, b: (&str, &str), c: &SchemaStep, d: &str, e: Duration) -> impl Future<Output = Result<Altered, SinkError>> + Send { DorisClient::alter_table_commented(a, b, c, d, e) }
fn layout_differences(a: &DorisClient, b: &TargetTable, c: &TableLayout) -> impl Future<Output = Result<Vec<String>, SinkError>> + Send { DorisClient::layout_differences(a, b, c) }
fn create_table_with(a: &DorisClient, b: &TargetTable, c: &TableLayout) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_table_with(a, b, c) }
fn has_values(a: &DorisClient, b: &str, c: &str, d: &[String]) -> impl Future<Output = Result<bool, SinkError>> + Send { DorisClient::has_values(a, b, c, d) }
const fn claims<'a>(a: &'a DorisClient, b: &'a str) -> ClaimTable<'a> { DorisClient::claims(a, b) }
fn databases(a: &DorisClient) -> impl Future<Output = Result<Vec<String>, SinkError>> + Send { DorisClient::databases(a) }
fn comments(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Option<Comments>, SinkError>> + Send { DorisClient::comments(a, b, c) }
fn set_comments(a: &DorisClient, b: (&str, &str), c: Option<&str>, d: &[(String, String)]) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::set_comments(a, b, c, d) }
fn load_compressed(a: &DorisClient, b: &Load<'_>, c: LoadStyle, d: Compression, e: &(dyn Fn(&str) + Send + Sync)) -> impl Future<Output = Result<Loaded, SinkError>> + Send { DorisClient::load_compressed(a, b, c, d, e) }
fn greatest_of_shards(a: &DorisClient, b: &[(Numbers<'_>, Option<&str>)]) -> impl Future<Output = Result<Vec<Option<i64>>, SinkError>> + Send { DorisClient::greatest_of_shards(a, b) }
fn create_rebuilt(a: &DorisClient, b: &str, c: &TargetTable, d: &Carried) -> impl Future<Output = Result<(), SinkError>> + Send { DorisClient::create_rebuilt(a, b, c, d) }
fn count_shard(a: &DorisClient, b: Shard<'_>) -> impl Future<Output = Result<u64, SinkError>> + Send { DorisClient::count_shard(a, b) }
fn count_shard_history(a: &DorisClient, b: Shard<'_>, c: (i64, i64)) -> impl Future<Output = Result<u64, SinkError>> + Send { DorisClient::count_shard_history(a, b, c) }
fn max_shard_sequence(a: &DorisClient, b: Shard<'_>, c: Mode) -> impl Future<Output = Result<Option<i64>, SinkError>> + Send { DorisClient::max_shard_sequence(a, b, c) }
fn delete_shard_history(a: &DorisClient, b: Shard<'_>, c: (i64, i64)) -> impl Future<Output = Result<u64, SinkError>> + Send { DorisClient::delete_shard_history(a, b, c) }
fn grow_table(a: &DorisClient, b: &TargetTable, c: Duration) -> impl Future<Output = Result<Vec<String>, SinkError>> + Send { DorisClient::grow_table(a, b, c) }
fn column_default(a: &DorisClient, b: (&str, &str), c: &str) -> impl Future<Output = Result<Option<Option<String>>, SinkError>> + Send { DorisClient::column_default(a, b, c) }
fn forget_columns(a: &DorisClient, b: &str, c: &str) -> () { DorisClient::forget_columns(a, b, c) }
fn has_misspelled(a: &DorisClient, b: &str, c: &str, d: &ExistingTable) -> bool { DorisClient::has_misspelled(a, b, c, d) }
fn sweep(a: &DorisClient, b: (&str, &str), c: i64, d: StaleRows<'_>) -> impl Future<Output = Result<u64, SinkError>> + Send { DorisClient::sweep(a, b, c, d) }
fn sweep_shard(a: &DorisClient, b: Shard<'_>, c: i64, d: StaleRows<'_>) -> impl Future<Output = Result<u64, SinkError>> + Send { DorisClient::sweep_shard(a, b, c, d) }
fn sweep_key(a: &DorisClient, b: (&str, &str), c: (&millstream_doris_sink::verify::Layout, &millstream_doris_sink::verify::SinkKey), d: i64, e: StaleRows<'_>) -> impl Future<Output = Result<u64, SinkError>> + Send { DorisClient::sweep_key(a, b, c, d, e) }
fn with_compression(a: DorisClient, b: Compression) -> DorisClient { DorisClient::with_compression(a, b) }
const fn compression(a: &DorisClient) -> Compression { DorisClient::compression(a) }
fn with_positions_table(a: DorisClient, b: String) -> DorisClient { DorisClient::with_positions_table(a, b) }
};
const _: () = { // millstream_doris_sink::DorisType
fn variants(x: DorisType) -> DorisType {
match x {
DorisType::Boolean => DorisType::Boolean,
DorisType::TinyInt => DorisType::TinyInt,
DorisType::SmallInt => DorisType::SmallInt,
DorisType::Int => DorisType::Int,
DorisType::BigInt => DorisType::BigInt,
DorisType::LargeInt => DorisType::LargeInt,
DorisType::Float => DorisType::Float,
DorisType::Double => DorisType::Double,
DorisType::Decimal { precision, scale } => DorisType::Decimal { precision: is::<u8>(precision), scale: is::<u8>(scale) },
DorisType::Date => DorisType::Date,
DorisType::DateTime { fsp } => DorisType::DateTime { fsp: is::<u8>(fsp) },
DorisType::Char(a) => DorisType::Char(is::<u32>(a)),
DorisType::VarChar(a) => DorisType::VarChar(is::<u32>(a)),
DorisType::String => DorisType::String,
DorisType::Json => DorisType::Json,
DorisType::Variant => DorisType::Variant,
x => x,
} }
fn takes_default(a: DorisType, b: &str) -> bool { DorisType::takes_default(a, b) }
};
const _: () = { // millstream_doris_sink::EventEncoder
const fn rules<'own>(a: &'own EventEncoder) -> &'own ValueRules { EventEncoder::rules(a) }
fn with_rules(a: &TableSchema, b: &EncodeOptions, c: ValueRules) -> EventEncoder { EventEncoder::with_rules(a, b, c) }
};
const _: () = { // millstream_doris_sink::Lines
fn push_computed(a: &mut Lines, b: &mut ImageEncoder, c: &[u8], d: &[(usize, ColumnValue<'_>)], e: &RowMeta<'_>) -> Result<(), EncodeError> { Lines::push_computed(a, b, c, d, e) }
};
const _: () = { // millstream_doris_sink::RowEncoder
fn with_rules(a: &TableSchema, b: &TargetTable, c: &EncodeOptions, d: ValueRules, e: bool) -> RowEncoder { RowEncoder::with_rules(a, b, c, d, e) }
fn mode(a: &RowEncoder) -> Mode { RowEncoder::mode(a) }
fn rules<'own>(a: &'own RowEncoder) -> &'own ValueRules { RowEncoder::rules(a) }
};
const _: () = { // millstream_doris_sink::TargetTable
fn merged(a: TargetTable) -> TargetTable { TargetTable::merged(a) }
fn is_merged(a: &TargetTable) -> bool { TargetTable::is_merged(a) }
fn growth(a: &TargetTable, b: &FoundTable) -> Result<Vec<SchemaStep>, Vec<String>> { TargetTable::growth(a, b) }
};
const _: () = { // millstream_doris_sink::UnknownZone
fn has1(x: UnknownZone) -> impl Send + Sync + Unpin + Clone + Eq + Error { x }
};
const _: () = { // millstream_doris_sink::ValueRules
fn fields(x: &mut ValueRules) { is::<&mut Vec<(String, Conversion)>>(&mut x.conversions); is::<&mut Option<Arc<AtomicU64>>>(&mut x.zero_dates); is::<&mut Zone>(&mut x.zone); is::<&mut Option<String>>(&mut x.shard);  }
fn conversion(a: &ValueRules, b: &str) -> Option<Conversion> { ValueRules::conversion(a, b) }
fn retype(a: &ValueRules, b: &TableSchema, c: &mut TargetTable) -> () { ValueRules::retype(a, b, c) }
fn has1(x: ValueRules) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_doris_sink::Zone
const fn is_utc(a: &Zone) -> bool { Zone::is_utc(a) }
fn standard_offset(a: &Zone) -> Option<String> { Zone::standard_offset(a) }
fn fingerprint(a: &Zone) -> String { Zone::fingerprint(a) }
fn offset(a: &Zone, b: i64) -> i32 { Zone::offset(a, b) }
fn at(a: &Zone, b: i64, c: u32) -> Option<DateTime> { Zone::at(a, b, c) }
fn local(a: &Zone, b: Timestamp) -> Option<DateTime> { Zone::local(a, b) }
fn has1(x: Zone) -> impl Send + Sync + Unpin + Clone + Debug + Default + FromStr<Err = UnknownZone> + Display + Eq { x }
};
const _: () = { // millstream_doris_sink::classify::FatalCause
fn variants(x: FatalCause) -> FatalCause {
match x {
FatalCause::DataQuality => FatalCause::DataQuality,
FatalCause::TooManySegments => FatalCause::TooManySegments,
FatalCause::TooLarge => FatalCause::TooLarge,
FatalCause::Auth => FatalCause::Auth,
FatalCause::UnknownTable => FatalCause::UnknownTable,
FatalCause::UnknownColumn => FatalCause::UnknownColumn,
FatalCause::TwoPhaseUnsupported => FatalCause::TwoPhaseUnsupported,
FatalCause::TransactionUnsupported => FatalCause::TransactionUnsupported,
FatalCause::Disobeyed => FatalCause::Disobeyed,
FatalCause::BadRequest => FatalCause::BadRequest,
FatalCause::LabelFinished => FatalCause::LabelFinished,
FatalCause::WrongState => FatalCause::WrongState,
FatalCause::Unknown => FatalCause::Unknown,
FatalCause::WholeRowsOnly => FatalCause::WholeRowsOnly,
FatalCause::NoComputeGroup => FatalCause::NoComputeGroup,
FatalCause::Redirect => FatalCause::Redirect,
FatalCause::ColumnNames => FatalCause::ColumnNames,
FatalCause::TooManyPartitions => FatalCause::TooManyPartitions,
x => x,
} }
};
const _: () = { // millstream_doris_sink::client::CLAIMS
const C: &str = millstream_doris_sink::client::CLAIMS;
};
const _: () = { // millstream_doris_sink::client::Carried
use millstream_doris_sink::client::Carried as _x;
};
const _: () = { // millstream_doris_sink::client::Claim
fn fields(x: &mut Claim) { is::<&mut String>(&mut x.target); is::<&mut String>(&mut x.shard); is::<&mut u64>(&mut x.pipeline); is::<&mut ClaimState>(&mut x.state); is::<&mut String>(&mut x.name); is::<&mut String>(&mut x.server); is::<&mut String>(&mut x.source); is::<&mut String>(&mut x.fingerprint); is::<&mut u32>(&mut x.era); is::<&mut i64>(&mut x.version);  }
fn has1(x: Claim) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_doris_sink::client::ClaimState
fn variants(x: ClaimState) -> ClaimState {
match x {
ClaimState::Pending => ClaimState::Pending,
ClaimState::Owned => ClaimState::Owned,
ClaimState::Released => ClaimState::Released,
ClaimState::Retired => ClaimState::Retired,
x => x,
} }
const fn is_live(a: ClaimState) -> bool { ClaimState::is_live(a) }
fn has1(x: ClaimState) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_doris_sink::client::ClaimTable
const fn named<'a>(a: ClaimTable<'a>, b: &'a str) -> ClaimTable<'a> { <ClaimTable<'a>>::named(a, b) }
fn create<'a>(a: ClaimTable<'a>, b: u16) -> impl Future<Output = Result<(), SinkError>> + Send { <ClaimTable<'a>>::create(a, b) }
fn read<'a>(a: ClaimTable<'a>, b: &[&str], c: u64) -> impl Future<Output = Result<Option<Vec<Claim>>, SinkError>> + Send { <ClaimTable<'a>>::read(a, b, c) }
fn summary<'a>(a: ClaimTable<'a>, b: Option<&str>) -> impl Future<Output = Result<Vec<Claim>, SinkError>> + Send { <ClaimTable<'a>>::summary(a, b) }
fn write<'a>(a: ClaimTable<'a>, b: &[Claim]) -> impl Future<Output = Result<(), SinkError>> + Send { <ClaimTable<'a>>::write(a, b) }
fn has1<'a>(x: ClaimTable<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_doris_sink::client::Compression
fn variants(x: Compression) -> Compression {
match x {
Compression::None => Compression::None,
Compression::Lz4 => Compression::Lz4,
Compression::Gzip => Compression::Gzip,
x => x,
} }
fn has1(x: Compression) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_doris_sink::client::Shard
fn fields<'a>(x: &mut Shard<'a>) { is::<&mut &'a str>(&mut x.database); is::<&mut &'a str>(&mut x.table); is::<&mut &'a str>(&mut x.name);  }
const fn new<'a>(a: (&'a str, &'a str), b: &'a str) -> Shard<'a> { <Shard<'a>>::new(a, b) }
fn has1<'a>(x: Shard<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::client::StaleRows
fn variants<'a>(x: StaleRows<'a>) -> StaleRows<'a> {
match x {
StaleRows::Delete => StaleRows::Delete,
StaleRows::DeleteUnmarked(a) => StaleRows::DeleteUnmarked(is::<&'a str>(a)),
StaleRows::Mark { column, value } => StaleRows::Mark { column: is::<&'a str>(column), value: is::<&'a str>(value) },
x => x,
} }
fn has1<'a>(x: StaleRows<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::layout::Comments
fn fields(x: &mut Comments) { is::<&mut String>(&mut x.table); is::<&mut Vec<(String, String)>>(&mut x.columns);  }
fn of_column<'own>(a: &'own Comments, b: &str) -> Option<&'own str> { Comments::of_column(a, b) }
fn texts<'own>(a: &'own Comments) -> impl Iterator<Item = &'own str> { Comments::texts(a) }
fn has1(x: Comments) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq + Hash { x }
};
const _: () = { // millstream_doris_sink::layout::Period
fn variants(x: Period) -> Period {
match x {
Period::Day => Period::Day,
Period::Week => Period::Week,
Period::Month => Period::Month,
Period::Year => Period::Year,
x => x,
} }
const fn name(a: Period) -> &'static str { Period::name(a) }
const fn per_year(a: Period) -> u64 { Period::per_year(a) }
fn has1(x: Period) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_doris_sink::layout::TableLayout
fn fields(x: &mut TableLayout) { is::<&mut Option<u16>>(&mut x.replicas); is::<&mut Option<u32>>(&mut x.buckets); is::<&mut Option<u64>>(&mut x.estimated_bytes); is::<&mut Option<(String, Period)>>(&mut x.partition); is::<&mut Vec<String>>(&mut x.distribute); is::<&mut Vec<String>>(&mut x.indexes); is::<&mut Vec<(String, String)>>(&mut x.properties); is::<&mut Comments>(&mut x.comments);  }
fn new(a: Option<u16>, b: Option<u32>) -> TableLayout { TableLayout::new(a, b) }
fn problems(a: &TableLayout, b: &TargetTable) -> Vec<String> { TableLayout::problems(a, b) }
fn create_sql(a: &TableLayout, b: &TargetTable, c: Cluster) -> String { TableLayout::create_sql(a, b, c) }
fn has1(x: TableLayout) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_doris_sink::layout::index_parts
fn index_parts(a: &str) -> Option<(String, Vec<String>)> { millstream_doris_sink::layout::index_parts(a) }
};
const _: () = { // millstream_doris_sink::layout::is_reserved_property
fn is_reserved_property(a: &str) -> bool { millstream_doris_sink::layout::is_reserved_property(a) }
};
const _: () = { // millstream_doris_sink::merged::SHARD
const C: &str = millstream_doris_sink::merged::SHARD;
};
const _: () = { // millstream_doris_sink::merged::shard_name_problem
fn shard_name_problem(a: &str) -> Option<&'static str> { millstream_doris_sink::merged::shard_name_problem(a) }
};
const _: () = { // millstream_doris_sink::response::NoReply
fn has1(x: NoReply) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display { x }
};
}

mod since_e0ccb8b7 {
use super::is;
use millstream_doris_sink::{Cluster, DorisClient, Load, LoadStyle, Loaded, Replication, SinkError, TargetTable};
use millstream_doris_sink::classify::{FatalCause};
use millstream_doris_sink::client::{Claim, ClaimTable};
use millstream_doris_sink::layout::{Comments, Period, TableLayout};
use millstream_doris_sink::response::{Backend};
use millstream_wire::{PasswordSource};
use std::fmt::{Debug, Display};
use std::future::{Future};
use std::sync::{Arc};

const _: () = { // millstream_doris_sink::Cluster
fn has_partition_bugs(a: Cluster) -> bool { Cluster::has_partition_bugs(a) }
};
const _: () = { // millstream_doris_sink::DorisClient
fn tables(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Vec<String>, SinkError>> + Send { DorisClient::tables(a, b, c) }
fn has_rows(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<bool, SinkError>> + Send { DorisClient::has_rows(a, b, c) }
fn partition_buckets(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Vec<u64>, SinkError>> + Send { DorisClient::partition_buckets(a, b, c) }
fn load_awaiting_group(a: &DorisClient, b: &Load<'_>, c: LoadStyle, d: &(dyn Fn(&str) + Send + Sync), e: &(dyn Fn() + Send + Sync)) -> impl Future<Output = Result<Loaded, SinkError>> + Send { DorisClient::load_awaiting_group(a, b, c, d, e) }
fn create_mark(a: &DorisClient, b: &str, c: &str, d: &str, e: impl Into<Replication>) -> impl Future<Output = Result<(), SinkError>> { DorisClient::create_mark(a, b, c, d, e) }
fn with_replication(a: DorisClient, b: Option<Replication>) -> DorisClient { DorisClient::with_replication(a, b) }
fn replication(a: &DorisClient, b: &str) -> impl Future<Output = Result<Replication, SinkError>> + Send { DorisClient::replication(a, b) }
fn replication_of(a: &DorisClient, b: &str, c: &str) -> impl Future<Output = Result<Option<Replication>, SinkError>> + Send { DorisClient::replication_of(a, b, c) }
fn registered_backends(a: &DorisClient) -> impl Future<Output = Result<Vec<Backend>, SinkError>> + Send { DorisClient::registered_backends(a) }
fn create_positions(a: &DorisClient, b: &str, c: impl Into<Replication>) -> impl Future<Output = Result<(), SinkError>> { DorisClient::create_positions(a, b, c) }
fn create_staging(a: &DorisClient, b: &TargetTable, c: impl Into<Replication>, d: Option<u32>) -> impl Future<Output = Result<(), SinkError>> { DorisClient::create_staging(a, b, c, d) }
fn with_password_source(a: DorisClient, b: Arc<dyn PasswordSource>) -> DorisClient { DorisClient::with_password_source(a, b) }
};
const _: () = { // millstream_doris_sink::Replication
fn variants(x: Replication) -> Replication {
match x {
Replication::Count(a) => Replication::Count(is::<u16>(a)),
Replication::Allocation(a) => Replication::Allocation(is::<String>(a)),
x => x,
} }
fn of(a: &[(String, String)]) -> Option<Replication> { Replication::of(a) }
fn total(a: &Replication) -> u16 { Replication::total(a) }
fn property(a: &Replication) -> (String, String) { Replication::property(a) }
fn has1(x: Replication) -> impl Send + Sync + Unpin + Clone + Debug + Eq + From<u16> + Display { x }
};
const _: () = { // millstream_doris_sink::SinkError
fn lacks_backends(a: &SinkError) -> bool { SinkError::lacks_backends(a) }
fn waits_for_schema_change(a: &SinkError) -> bool { SinkError::waits_for_schema_change(a) }
};
const _: () = { // millstream_doris_sink::classify::FatalCause
fn variants(x: FatalCause) -> FatalCause {
match x {
FatalCause::DataQuality => FatalCause::DataQuality,
FatalCause::TooManySegments => FatalCause::TooManySegments,
FatalCause::TooLarge => FatalCause::TooLarge,
FatalCause::Auth => FatalCause::Auth,
FatalCause::UnknownTable => FatalCause::UnknownTable,
FatalCause::UnknownColumn => FatalCause::UnknownColumn,
FatalCause::TwoPhaseUnsupported => FatalCause::TwoPhaseUnsupported,
FatalCause::TransactionUnsupported => FatalCause::TransactionUnsupported,
FatalCause::Disobeyed => FatalCause::Disobeyed,
FatalCause::BadRequest => FatalCause::BadRequest,
FatalCause::LabelFinished => FatalCause::LabelFinished,
FatalCause::WrongState => FatalCause::WrongState,
FatalCause::Unknown => FatalCause::Unknown,
FatalCause::WholeRowsOnly => FatalCause::WholeRowsOnly,
FatalCause::NoComputeGroup => FatalCause::NoComputeGroup,
FatalCause::Redirect => FatalCause::Redirect,
FatalCause::ColumnNames => FatalCause::ColumnNames,
FatalCause::TooManyPartitions => FatalCause::TooManyPartitions,
FatalCause::VariantPaths => FatalCause::VariantPaths,
x => x,
} }
};
const _: () = { // millstream_doris_sink::client::ClaimTable
fn create<'a>(a: ClaimTable<'a>, b: impl Into<Replication>) -> impl Future<Output = Result<(), SinkError>> { <ClaimTable<'a>>::create(a, b) }
fn delete<'a>(a: ClaimTable<'a>, b: &[Claim]) -> impl Future<Output = Result<(), SinkError>> + Send { <ClaimTable<'a>>::delete(a, b) }
};
const _: () = { // millstream_doris_sink::layout::TableLayout
fn fields(x: &mut TableLayout) { is::<&mut Option<u16>>(&mut x.replicas); is::<&mut Option<u32>>(&mut x.buckets); is::<&mut bool>(&mut x.computes_buckets); is::<&mut Option<u64>>(&mut x.estimated_bytes); is::<&mut Option<(String, Period)>>(&mut x.partition); is::<&mut Vec<String>>(&mut x.distribute); is::<&mut Vec<String>>(&mut x.indexes); is::<&mut Vec<(String, String)>>(&mut x.properties); is::<&mut Comments>(&mut x.comments);  }
fn replicated(a: TableLayout, b: &Replication) -> TableLayout { TableLayout::replicated(a, b) }
fn bucket_count(a: &TableLayout) -> Option<u32> { TableLayout::bucket_count(a) }
};
}

mod since_07483af9 {
use super::is;

}

mod since_5532d032 {
use super::is;
use millstream_doris_sink::{DorisClient, SinkError};
use millstream_doris_sink::classify::{FatalCause, RetryCause};
use millstream_doris_sink::txn::{Failure};

const _: () = { // millstream_doris_sink::DorisClient
fn with_redirect_policy(a: DorisClient, b: &str) -> Result<DorisClient, SinkError> { DorisClient::with_redirect_policy(a, b) }
};
const _: () = { // millstream_doris_sink::SinkError
fn grant<'own>(a: &'own SinkError) -> Option<&'own str> { SinkError::grant(a) }
fn is_label_used_up(a: &SinkError) -> bool { SinkError::is_label_used_up(a) }
fn is_job_running(a: &SinkError) -> bool { SinkError::is_job_running(a) }
fn is_job_interrupted(a: &SinkError) -> bool { SinkError::is_job_interrupted(a) }
};
const _: () = { // millstream_doris_sink::classify::RetryCause
fn variants(x: RetryCause) -> RetryCause {
match x {
RetryCause::TooManyVersions => RetryCause::TooManyVersions,
RetryCause::Quota => RetryCause::Quota,
RetryCause::NotMaster => RetryCause::NotMaster,
RetryCause::Busy => RetryCause::Busy,
RetryCause::RolledBack => RetryCause::RolledBack,
RetryCause::Overload => RetryCause::Overload,
RetryCause::LabelUsedUp => RetryCause::LabelUsedUp,
x => x,
} }
};
const _: () = { // millstream_doris_sink::txn::Failure
fn variants(x: Failure) -> Failure {
match x {
Failure::Fatal { cause, text, error_url } => Failure::Fatal { cause: is::<FatalCause>(cause), text: is::<String>(text), error_url: is::<Option<String>>(error_url) },
Failure::RowCount { text, error_url } => Failure::RowCount { text: is::<String>(text), error_url: is::<Option<String>>(error_url) },
Failure::LabelWornOut => Failure::LabelWornOut,
Failure::LabelUsedUp => Failure::LabelUsedUp,
x => x,
} }
};
}

mod since_b6f1e687 {
use super::is;

const _: () = { // millstream_doris_sink::table::ROW_ID
const C: &str = millstream_doris_sink::table::ROW_ID;
};
}
