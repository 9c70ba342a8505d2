// Written by .ci/api: do not edit.

use super::is;

mod since_44d15e7 {
use super::is;
use bytes::{Bytes};
use millstream_binlog::{BinlogFile, Charset, CharsetError, Column, ColumnHint, ColumnType, ColumnValue, CompleteError, Date, DateTime, Decimal, DecoderOptions, Error, EventDecoder, EventHeader, EventType, Gap, Gtid, GtidSet, GtidTextError, Intervals, JsonBinary, JsonDiffs, MariaGtid, MariaGtidList, MariaGtidPos, Position, PositionTracker, Row, RowChange, Rows, SchemaMismatch, SharedRow, Step, TableSchema, Tag, Time, Timestamp, Tsid, Uuid};
use millstream_binlog::event::{CharsetCollations, Checksum, CompressedQuery, CompressedRows, Compression, Databases, Event, EventBody, FormatDescription, GtidEvent, GtidList, Heartbeat, Inflater, IntVar, IntVarKind, MariaGtidEvent, PayloadEvents, PayloadPlace, PayloadReader, PreviousGtids, Query, Rand, Rotate, RowsEvent, RowsExtra, RowsKind, StartEncryption, StatusVar, StatusVars, TableMap, TransactionPayload, TwoPhaseAlter, UserValue, UserValueKind, UserVar, XaId, XaPrepare};
use millstream_binlog::file::{RawEvent, BinlogFile as _};
use millstream_binlog::gtid::{Gtid as _, GtidSet as _, GtidTextError as _, Intervals as _, MariaGtid as _, MariaGtidList as _, MariaGtidPos as _, Tag as _, Tsid as _, Uuid as _};
use millstream_binlog::position::{Position as _, PositionTracker as _};
use millstream_binlog::row::{Values, CompleteError as _, Gap as _, Row as _, RowChange as _, Rows as _, SharedRow as _, Step as _};
use millstream_binlog::table::{Charset as _, CharsetError as _, Column as _, ColumnHint as _, ColumnType as _, SchemaMismatch as _, TableSchema as _};
use millstream_binlog::value::{Compressed, DecimalTextError, JsonDiff, JsonDiffError, JsonOperation, ColumnValue as _, Date as _, DateTime as _, Decimal as _, JsonBinary as _, JsonDiffs as _, Time as _, Timestamp as _};
use millstream_wire::codec::{ParseError};
use std::error::{Error as error_Error};
use std::fmt::{Debug, Display};
use std::hash::{Hash};
use std::io::{Read};
use std::str::{FromStr};
use std::sync::{Arc};

const _: () = { // millstream_binlog::BinlogFile
fn new<R: Read>(a: R, b: usize) -> Result<BinlogFile<R>, Error> { <BinlogFile<R>>::new(a, b) }
fn next<'own, R: Read>(a: &'own mut BinlogFile<R>) -> Result<Option<RawEvent<'own>>, Error> { <BinlogFile<R>>::next(a) }
const fn offset<R: Read>(a: &BinlogFile<R>) -> u64 { <BinlogFile<R>>::offset(a) }
fn has1<R: Debug>(x: BinlogFile<R>) -> impl Debug { x }
fn has2<R>(x: BinlogFile<R>) -> impl Send where R: Send { x }
fn has3<R>(x: BinlogFile<R>) -> impl Sync where R: Sync { x }
fn has4<R>(x: BinlogFile<R>) -> impl Unpin where R: Unpin { x }
};
const _: () = { // millstream_binlog::Charset
fn variants(x: Charset) -> Charset {
match x {
Charset::Armscii8 => Charset::Armscii8,
Charset::Ascii => Charset::Ascii,
Charset::Big5 => Charset::Big5,
Charset::Binary => Charset::Binary,
Charset::Cp1250 => Charset::Cp1250,
Charset::Cp1251 => Charset::Cp1251,
Charset::Cp1256 => Charset::Cp1256,
Charset::Cp1257 => Charset::Cp1257,
Charset::Cp850 => Charset::Cp850,
Charset::Cp852 => Charset::Cp852,
Charset::Cp866 => Charset::Cp866,
Charset::Cp932 => Charset::Cp932,
Charset::Dec8 => Charset::Dec8,
Charset::Eucjpms => Charset::Eucjpms,
Charset::Euckr => Charset::Euckr,
Charset::Gb18030 => Charset::Gb18030,
Charset::Gb2312 => Charset::Gb2312,
Charset::Gbk => Charset::Gbk,
Charset::Geostd8 => Charset::Geostd8,
Charset::Greek => Charset::Greek,
Charset::Hebrew => Charset::Hebrew,
Charset::Hp8 => Charset::Hp8,
Charset::Keybcs2 => Charset::Keybcs2,
Charset::Koi8r => Charset::Koi8r,
Charset::Koi8u => Charset::Koi8u,
Charset::Latin1 => Charset::Latin1,
Charset::Latin2 => Charset::Latin2,
Charset::Latin5 => Charset::Latin5,
Charset::Latin7 => Charset::Latin7,
Charset::Macce => Charset::Macce,
Charset::Macroman => Charset::Macroman,
Charset::Sjis => Charset::Sjis,
Charset::Swe7 => Charset::Swe7,
Charset::Tis620 => Charset::Tis620,
Charset::Ucs2 => Charset::Ucs2,
Charset::Ujis => Charset::Ujis,
Charset::Utf16 => Charset::Utf16,
Charset::Utf16le => Charset::Utf16le,
Charset::Utf32 => Charset::Utf32,
Charset::Utf8mb3 => Charset::Utf8mb3,
Charset::Utf8mb4 => Charset::Utf8mb4,
x => x,
} }
const fn from_collation(a: u16) -> Option<Charset> { Charset::from_collation(a) }
fn from_name(a: &str) -> Option<Charset> { Charset::from_name(a) }
fn name(a: Charset) -> &'static str { Charset::name(a) }
const fn is_utf8(a: Charset) -> bool { Charset::is_utf8(a) }
const fn has_ascii(a: Charset) -> bool { Charset::has_ascii(a) }
const fn is_supported(a: Charset) -> bool { Charset::is_supported(a) }
fn decode(a: Charset, b: &[u8], c: &mut Vec<u8>) -> Result<(), CharsetError> { Charset::decode(a, b, c) }
fn has1(x: Charset) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_binlog::CharsetError
fn fields(x: CharsetError) -> CharsetError { match x { CharsetError { charset, at } => CharsetError { charset: is::<Charset>(charset), at: is::<Option<usize>>(at) } } }
fn has1(x: CharsetError) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_binlog::Column
fn fields(x: Column) -> Column { match x { Column { name, ty, nullable, charset, collation } => Column { name: is::<String>(name), ty: is::<ColumnType>(ty), nullable: is::<bool>(nullable), charset: is::<Charset>(charset), collation: is::<u16>(collation) } } }
fn read<'a>(a: &Column, b: &'a [u8]) -> Option<(ColumnValue<'a>, &'a [u8])> { Column::read(a, b) }
fn has1(x: Column) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_binlog::ColumnHint
fn fields(x: &mut ColumnHint) { is::<&mut Option<bool>>(&mut x.visible); is::<&mut Option<u64>>(&mut x.geometry_type); is::<&mut Option<u64>>(&mut x.dimensions);  }
fn has1(x: ColumnHint) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_binlog::ColumnType
fn variants(x: ColumnType) -> ColumnType {
match x {
ColumnType::TinyInt { unsigned } => ColumnType::TinyInt { unsigned: is::<bool>(unsigned) },
ColumnType::SmallInt { unsigned } => ColumnType::SmallInt { unsigned: is::<bool>(unsigned) },
ColumnType::MediumInt { unsigned } => ColumnType::MediumInt { unsigned: is::<bool>(unsigned) },
ColumnType::Int { unsigned } => ColumnType::Int { unsigned: is::<bool>(unsigned) },
ColumnType::BigInt { unsigned } => ColumnType::BigInt { unsigned: is::<bool>(unsigned) },
ColumnType::Float => ColumnType::Float,
ColumnType::Double => ColumnType::Double,
ColumnType::Decimal { precision, scale } => ColumnType::Decimal { precision: is::<u8>(precision), scale: is::<u8>(scale) },
ColumnType::Bit { bits } => ColumnType::Bit { bits: is::<u8>(bits) },
ColumnType::Year => ColumnType::Year,
ColumnType::Date => ColumnType::Date,
ColumnType::Time { fsp } => ColumnType::Time { fsp: is::<u8>(fsp) },
ColumnType::DateTime { fsp } => ColumnType::DateTime { fsp: is::<u8>(fsp) },
ColumnType::Timestamp { fsp } => ColumnType::Timestamp { fsp: is::<u8>(fsp) },
ColumnType::Char { max_bytes } => ColumnType::Char { max_bytes: is::<u32>(max_bytes) },
ColumnType::VarChar { max_bytes } => ColumnType::VarChar { max_bytes: is::<u32>(max_bytes) },
ColumnType::Text { length_bytes } => ColumnType::Text { length_bytes: is::<u8>(length_bytes) },
ColumnType::Binary { bytes } => ColumnType::Binary { bytes: is::<u32>(bytes) },
ColumnType::VarBinary { max_bytes } => ColumnType::VarBinary { max_bytes: is::<u32>(max_bytes) },
ColumnType::Blob { length_bytes } => ColumnType::Blob { length_bytes: is::<u8>(length_bytes) },
ColumnType::Enum { labels, bytes } => ColumnType::Enum { labels: is::<Arc<[String]>>(labels), bytes: is::<u8>(bytes) },
ColumnType::Set { labels, bytes } => ColumnType::Set { labels: is::<Arc<[String]>>(labels), bytes: is::<u8>(bytes) },
ColumnType::Json => ColumnType::Json,
ColumnType::Geometry => ColumnType::Geometry,
ColumnType::Vector => ColumnType::Vector,
ColumnType::VarVector { max_bytes } => ColumnType::VarVector { max_bytes: is::<u32>(max_bytes) },
ColumnType::OldTime { fsp } => ColumnType::OldTime { fsp: is::<u8>(fsp) },
ColumnType::OldDateTime { fsp } => ColumnType::OldDateTime { fsp: is::<u8>(fsp) },
ColumnType::OldTimestamp { fsp } => ColumnType::OldTimestamp { fsp: is::<u8>(fsp) },
ColumnType::Compressed { length_bytes } => ColumnType::Compressed { length_bytes: is::<u8>(length_bytes) },
ColumnType::Uuid => ColumnType::Uuid,
ColumnType::Inet4 => ColumnType::Inet4,
ColumnType::Inet6 => ColumnType::Inet6,
} }
fn has1(x: ColumnType) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display { x }
};
const _: () = { // millstream_binlog::ColumnValue
fn variants<'a>(x: ColumnValue<'a>) -> ColumnValue<'a> {
match x {
ColumnValue::Null => ColumnValue::Null,
ColumnValue::Int(a) => ColumnValue::Int(is::<i64>(a)),
ColumnValue::UInt(a) => ColumnValue::UInt(is::<u64>(a)),
ColumnValue::Float(a) => ColumnValue::Float(is::<f32>(a)),
ColumnValue::Double(a) => ColumnValue::Double(is::<f64>(a)),
ColumnValue::Decimal { bytes, precision, scale } => ColumnValue::Decimal { bytes: is::<&'a [u8]>(bytes), precision: is::<u8>(precision), scale: is::<u8>(scale) },
ColumnValue::DecimalText(a) => ColumnValue::DecimalText(is::<&'a [u8]>(a)),
ColumnValue::Text { bytes, charset } => ColumnValue::Text { bytes: is::<&'a [u8]>(bytes), charset: is::<Charset>(charset) },
ColumnValue::Bytes(a) => ColumnValue::Bytes(is::<&'a [u8]>(a)),
ColumnValue::Bit(a) => ColumnValue::Bit(is::<u64>(a)),
ColumnValue::Enum(a) => ColumnValue::Enum(is::<u16>(a)),
ColumnValue::Set(a) => ColumnValue::Set(is::<u64>(a)),
ColumnValue::Year(a) => ColumnValue::Year(is::<u16>(a)),
ColumnValue::Date(a) => ColumnValue::Date(is::<Date>(a)),
ColumnValue::Time(a) => ColumnValue::Time(is::<Time>(a)),
ColumnValue::DateTime(a) => ColumnValue::DateTime(is::<DateTime>(a)),
ColumnValue::Timestamp(a) => ColumnValue::Timestamp(is::<Timestamp>(a)),
ColumnValue::Json(a) => ColumnValue::Json(is::<JsonBinary<'a>>(a)),
ColumnValue::JsonDiffs(a) => ColumnValue::JsonDiffs(is::<JsonDiffs<'a>>(a)),
ColumnValue::JsonText(a) => ColumnValue::JsonText(is::<&'a [u8]>(a)),
ColumnValue::Geometry(a) => ColumnValue::Geometry(is::<&'a [u8]>(a)),
ColumnValue::Vector(a) => ColumnValue::Vector(is::<&'a [u8]>(a)),
ColumnValue::Compressed { value, charset } => ColumnValue::Compressed { value: is::<Compressed<'a>>(value), charset: is::<Charset>(charset) },
ColumnValue::Uuid(a) => ColumnValue::Uuid(is::<[u8; 16]>(a)),
ColumnValue::Inet4(a) => ColumnValue::Inet4(is::<[u8; 4]>(a)),
ColumnValue::Inet6(a) => ColumnValue::Inet6(is::<[u8; 16]>(a)),
} }
fn has1<'a>(x: ColumnValue<'a>) -> impl Send + Sync + Unpin + Copy + Debug + PartialEq { x }
};
const _: () = { // millstream_binlog::CompleteError
fn variants(x: CompleteError) -> CompleteError {
match x {
CompleteError::Absent { column } => CompleteError::Absent { column: is::<usize>(column) },
CompleteError::Null { column } => CompleteError::Null { column: is::<usize>(column) },
CompleteError::Json { column, source } => CompleteError::Json { column: is::<usize>(column), source: is::<JsonDiffError>(source) },
x => x,
} }
fn has1(x: CompleteError) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_binlog::Date
fn fields(x: Date) -> Date { match x { Date { year, month, day } => Date { year: is::<u16>(year), month: is::<u8>(month), day: is::<u8>(day) } } }
fn write_to(a: &Date, b: &mut Vec<u8>) -> () { Date::write_to(a, b) }
const fn is_zero(a: &Date) -> bool { Date::is_zero(a) }
fn has1(x: Date) -> impl Send + Sync + Unpin + Copy + Debug + Ord { x }
};
const _: () = { // millstream_binlog::DateTime
fn fields(x: DateTime) -> DateTime { match x { DateTime { date, hour, minute, second, micros } => DateTime { date: is::<Date>(date), hour: is::<u8>(hour), minute: is::<u8>(minute), second: is::<u8>(second), micros: is::<u32>(micros) } } }
fn write_to(a: &DateTime, b: u8, c: &mut Vec<u8>) -> () { DateTime::write_to(a, b, c) }
fn of_image(a: &[u8]) -> Option<DateTime> { DateTime::of_image(a) }
fn has1(x: DateTime) -> impl Send + Sync + Unpin + Copy + Debug + Ord { x }
};
const _: () = { // millstream_binlog::Decimal
fn fields<'a>(x: Decimal<'a>) -> Decimal<'a> { match x { Decimal { bytes, precision, scale } => Decimal { bytes: is::<&'a [u8]>(bytes), precision: is::<u8>(precision), scale: is::<u8>(scale) } } }
fn new<'a>(a: &'a [u8], b: u8, c: u8) -> Option<Decimal<'a>> { <Decimal<'a>>::new(a, b, c) }
fn write_packed<'a>(a: &'a [u8], b: u8, c: u8, d: &mut Vec<u8>) -> bool { <Decimal<'a>>::write_packed(a, b, c, d) }
fn write_to<'a>(a: &Decimal<'a>, b: &mut Vec<u8>) -> () { <Decimal<'a>>::write_to(a, b) }
fn pack<'a>(a: &[u8], b: u8, c: u8, d: &mut Vec<u8>) -> Result<(), DecimalTextError> { <Decimal<'a>>::pack(a, b, c, d) }
fn has1<'_0>(x: Decimal<'_0>) -> impl Display { x }
fn has2<'a>(x: Decimal<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::DecoderOptions
fn fields(x: DecoderOptions) -> DecoderOptions { match x { DecoderOptions { max_event, stream_checksum } => DecoderOptions { max_event: is::<usize>(max_event), stream_checksum: is::<Option<Checksum>>(stream_checksum) } } }
fn has1(x: DecoderOptions) -> impl Send + Sync + Unpin + Copy + Debug + Default { x }
};
const _: () = { // millstream_binlog::Error
fn is_malformed(a: &Error) -> bool { Error::is_malformed(a) }
fn is_checksum(a: &Error) -> bool { Error::is_checksum(a) }
fn is_unsupported(a: &Error) -> bool { Error::is_unsupported(a) }
fn is_limit(a: &Error) -> bool { Error::is_limit(a) }
fn is_io(a: &Error) -> bool { Error::is_io(a) }
fn schema_mismatch<'own>(a: &'own Error) -> Option<&'own SchemaMismatch> { Error::schema_mismatch(a) }
fn has1(x: Error) -> impl Send + Sync + Unpin + Debug + From<SchemaMismatch> + Display + error_Error { x }
};
const _: () = { // millstream_binlog::EventDecoder
fn new(a: DecoderOptions) -> EventDecoder { EventDecoder::new(a) }
fn decode<'a>(a: &mut EventDecoder, b: &'a [u8]) -> Result<Event<'a>, Error> { EventDecoder::decode(a, b) }
fn decode_again<'a>(a: &EventDecoder, b: &'a [u8]) -> Result<Event<'a>, Error> { EventDecoder::decode_again(a, b) }
fn decode_inner<'a>(a: &EventDecoder, b: &'a [u8]) -> Result<Event<'a>, Error> { EventDecoder::decode_inner(a, b) }
fn has1(x: EventDecoder) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_binlog::EventHeader
fn fields(x: EventHeader) -> EventHeader { match x { EventHeader { timestamp, event_type, server_id, length, log_pos, flags } => EventHeader { timestamp: is::<u32>(timestamp), event_type: is::<EventType>(event_type), server_id: is::<u32>(server_id), length: is::<u32>(length), log_pos: is::<u32>(log_pos), flags: is::<u16>(flags) } } }
const fn LEN() -> usize { EventHeader::LEN }
const fn IN_USE() -> u16 { EventHeader::IN_USE }
const fn THREAD_SPECIFIC() -> u16 { EventHeader::THREAD_SPECIFIC }
const fn ARTIFICIAL() -> u16 { EventHeader::ARTIFICIAL }
const fn IGNORABLE() -> u16 { EventHeader::IGNORABLE }
const fn is_artificial(a: &EventHeader) -> bool { EventHeader::is_artificial(a) }
const fn is_made_for_stream(a: &EventHeader) -> bool { EventHeader::is_made_for_stream(a) }
fn has1(x: EventHeader) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::EventType
fn fields(x: EventType) -> EventType { match x { EventType(a) => EventType(is::<u8>(a)) } }
const fn START_V3() -> EventType { EventType::START_V3 }
const fn QUERY() -> EventType { EventType::QUERY }
const fn STOP() -> EventType { EventType::STOP }
const fn ROTATE() -> EventType { EventType::ROTATE }
const fn INTVAR() -> EventType { EventType::INTVAR }
const fn LOAD() -> EventType { EventType::LOAD }
const fn SLAVE() -> EventType { EventType::SLAVE }
const fn CREATE_FILE() -> EventType { EventType::CREATE_FILE }
const fn APPEND_BLOCK() -> EventType { EventType::APPEND_BLOCK }
const fn EXEC_LOAD() -> EventType { EventType::EXEC_LOAD }
const fn DELETE_FILE() -> EventType { EventType::DELETE_FILE }
const fn NEW_LOAD() -> EventType { EventType::NEW_LOAD }
const fn RAND() -> EventType { EventType::RAND }
const fn USER_VAR() -> EventType { EventType::USER_VAR }
const fn FORMAT_DESCRIPTION() -> EventType { EventType::FORMAT_DESCRIPTION }
const fn XID() -> EventType { EventType::XID }
const fn BEGIN_LOAD_QUERY() -> EventType { EventType::BEGIN_LOAD_QUERY }
const fn EXECUTE_LOAD_QUERY() -> EventType { EventType::EXECUTE_LOAD_QUERY }
const fn TABLE_MAP() -> EventType { EventType::TABLE_MAP }
const fn PRE_GA_WRITE_ROWS() -> EventType { EventType::PRE_GA_WRITE_ROWS }
const fn PRE_GA_UPDATE_ROWS() -> EventType { EventType::PRE_GA_UPDATE_ROWS }
const fn PRE_GA_DELETE_ROWS() -> EventType { EventType::PRE_GA_DELETE_ROWS }
const fn WRITE_ROWS_V1() -> EventType { EventType::WRITE_ROWS_V1 }
const fn UPDATE_ROWS_V1() -> EventType { EventType::UPDATE_ROWS_V1 }
const fn DELETE_ROWS_V1() -> EventType { EventType::DELETE_ROWS_V1 }
const fn INCIDENT() -> EventType { EventType::INCIDENT }
const fn HEARTBEAT() -> EventType { EventType::HEARTBEAT }
const fn IGNORABLE() -> EventType { EventType::IGNORABLE }
const fn ROWS_QUERY() -> EventType { EventType::ROWS_QUERY }
const fn WRITE_ROWS() -> EventType { EventType::WRITE_ROWS }
const fn UPDATE_ROWS() -> EventType { EventType::UPDATE_ROWS }
const fn DELETE_ROWS() -> EventType { EventType::DELETE_ROWS }
const fn GTID() -> EventType { EventType::GTID }
const fn ANONYMOUS_GTID() -> EventType { EventType::ANONYMOUS_GTID }
const fn PREVIOUS_GTIDS() -> EventType { EventType::PREVIOUS_GTIDS }
const fn TRANSACTION_CONTEXT() -> EventType { EventType::TRANSACTION_CONTEXT }
const fn VIEW_CHANGE() -> EventType { EventType::VIEW_CHANGE }
const fn XA_PREPARE() -> EventType { EventType::XA_PREPARE }
const fn PARTIAL_UPDATE_ROWS() -> EventType { EventType::PARTIAL_UPDATE_ROWS }
const fn TRANSACTION_PAYLOAD() -> EventType { EventType::TRANSACTION_PAYLOAD }
const fn HEARTBEAT_V2() -> EventType { EventType::HEARTBEAT_V2 }
const fn GTID_TAGGED() -> EventType { EventType::GTID_TAGGED }
const fn AURORA_99() -> EventType { EventType::AURORA_99 }
const fn AURORA_PADDING() -> EventType { EventType::AURORA_PADDING }
const fn ANNOTATE_ROWS() -> EventType { EventType::ANNOTATE_ROWS }
const fn BINLOG_CHECKPOINT() -> EventType { EventType::BINLOG_CHECKPOINT }
const fn MARIADB_GTID() -> EventType { EventType::MARIADB_GTID }
const fn GTID_LIST() -> EventType { EventType::GTID_LIST }
const fn START_ENCRYPTION() -> EventType { EventType::START_ENCRYPTION }
const fn QUERY_COMPRESSED() -> EventType { EventType::QUERY_COMPRESSED }
const fn WRITE_ROWS_COMPRESSED_V1() -> EventType { EventType::WRITE_ROWS_COMPRESSED_V1 }
const fn UPDATE_ROWS_COMPRESSED_V1() -> EventType { EventType::UPDATE_ROWS_COMPRESSED_V1 }
const fn DELETE_ROWS_COMPRESSED_V1() -> EventType { EventType::DELETE_ROWS_COMPRESSED_V1 }
const fn WRITE_ROWS_COMPRESSED() -> EventType { EventType::WRITE_ROWS_COMPRESSED }
const fn UPDATE_ROWS_COMPRESSED() -> EventType { EventType::UPDATE_ROWS_COMPRESSED }
const fn DELETE_ROWS_COMPRESSED() -> EventType { EventType::DELETE_ROWS_COMPRESSED }
const fn PARTIAL_ROW_DATA() -> EventType { EventType::PARTIAL_ROW_DATA }
const fn name(a: EventType) -> &'static str { EventType::name(a) }
fn has1(x: EventType) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash + Display { x }
};
const _: () = { // millstream_binlog::Gap
fn over(a: &[Column]) -> Option<Gap> { Gap::over(a) }
fn pass<'a>(a: &Gap, b: &'a [u8]) -> Option<&'a [u8]> { Gap::pass(a, b) }
fn has1(x: Gap) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_binlog::Gtid
fn fields(x: Gtid) -> Gtid { match x { Gtid { tsid, gno } => Gtid { tsid: is::<Tsid>(tsid), gno: is::<u64>(gno) } } }
fn has1(x: Gtid) -> impl Send + Sync + Unpin + FromStr<Err = GtidTextError> + Display + Copy + Debug + Ord + Hash { x }
fn has2(x: GtidSet) -> impl Extend<Gtid> + FromIterator<Gtid> { x }
};
const _: () = { // millstream_binlog::GtidSet
fn encode(a: &GtidSet) -> Vec<u8> { GtidSet::encode(a) }
fn decode(a: &[u8]) -> Result<GtidSet, ParseError> { GtidSet::decode(a) }
const fn new() -> GtidSet { GtidSet::new() }
fn is_empty(a: &GtidSet) -> bool { GtidSet::is_empty(a) }
fn count(a: &GtidSet) -> u128 { GtidSet::count(a) }
fn iter<'own>(a: &'own GtidSet) -> impl Iterator<Item = (Tsid, u64, u64)> + 'own { GtidSet::iter(a) }
fn tsids<'own>(a: &'own GtidSet) -> impl ExactSizeIterator<Item = (&'own Tsid, &'own Intervals)> + 'own { GtidSet::tsids(a) }
fn insert(a: &mut GtidSet, b: Gtid) -> bool { GtidSet::insert(a, b) }
fn insert_interval(a: &mut GtidSet, b: Tsid, c: u64, d: u64) -> bool { GtidSet::insert_interval(a, b, c, d) }
fn contains(a: &GtidSet, b: &Gtid) -> bool { GtidSet::contains(a, b) }
fn is_superset(a: &GtidSet, b: &GtidSet) -> bool { GtidSet::is_superset(a, b) }
fn is_subset(a: &GtidSet, b: &GtidSet) -> bool { GtidSet::is_subset(a, b) }
fn union(a: &mut GtidSet, b: &GtidSet) -> () { GtidSet::union(a, b) }
fn subtract(a: &mut GtidSet, b: &GtidSet) -> () { GtidSet::subtract(a, b) }
fn intersect(a: &mut GtidSet, b: &GtidSet) -> () { GtidSet::intersect(a, b) }
fn has1(x: GtidSet) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Extend<Gtid> + FromIterator<Gtid> + FromStr<Err = GtidTextError> + Display { x }
};
const _: () = { // millstream_binlog::GtidTextError
fn has1(x: GtidTextError) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_binlog::Intervals
fn iter<'own>(a: &'own Intervals) -> impl DoubleEndedIterator<Item = (u64, u64)> + ExactSizeIterator + 'own { Intervals::iter(a) }
fn len(a: &Intervals) -> usize { Intervals::len(a) }
fn is_empty(a: &Intervals) -> bool { Intervals::is_empty(a) }
fn count(a: &Intervals) -> u64 { Intervals::count(a) }
fn contains(a: &Intervals, b: u64) -> bool { Intervals::contains(a, b) }
fn has1(x: Intervals) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default { x }
};
const _: () = { // millstream_binlog::JsonBinary
fn fields<'a>(x: JsonBinary<'a>) -> JsonBinary<'a> { match x { JsonBinary { bytes } => JsonBinary { bytes: is::<&'a [u8]>(bytes) } } }
fn write_to<'_0>(a: &JsonBinary<'_0>, b: &mut Vec<u8>) -> Result<(), ParseError> { <JsonBinary<'_0>>::write_to(a, b) }
fn write_nested_to<'_0>(a: &JsonBinary<'_0>, b: &mut Vec<u8>) -> Result<(), ParseError> { <JsonBinary<'_0>>::write_nested_to(a, b) }
fn has1<'a>(x: JsonBinary<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::JsonDiffs
fn fields<'a>(x: JsonDiffs<'a>) -> JsonDiffs<'a> { match x { JsonDiffs { bytes } => JsonDiffs { bytes: is::<&'a [u8]>(bytes) } } }
fn iter<'a>(a: &JsonDiffs<'a>) -> impl Iterator<Item = Result<JsonDiff<'a>, ParseError>> + use<'a> { <JsonDiffs<'a>>::iter(a) }
fn apply<'a>(a: &JsonDiffs<'a>, b: JsonBinary<'_>, c: &mut Vec<u8>) -> Result<(), JsonDiffError> { <JsonDiffs<'a>>::apply(a, b, c) }
fn write_to<'a>(a: &JsonDiffs<'a>, b: &mut Vec<u8>) -> Result<(), ParseError> { <JsonDiffs<'a>>::write_to(a, b) }
fn has1<'a>(x: JsonDiffs<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::MariaGtid
fn fields(x: MariaGtid) -> MariaGtid { match x { MariaGtid { domain, server, sequence } => MariaGtid { domain: is::<u32>(domain), server: is::<u32>(server), sequence: is::<u64>(sequence) } } }
fn has1(x: MariaGtid) -> impl Send + Sync + Unpin + Copy + Debug + Ord + Hash + Display + FromStr<Err = GtidTextError> { x }
fn has2(x: MariaGtidList) -> impl Extend<MariaGtid> + FromIterator<MariaGtid> { x }
fn has3(x: MariaGtidPos) -> impl Extend<MariaGtid> + FromIterator<MariaGtid> { x }
};
const _: () = { // millstream_binlog::MariaGtidList
const fn new() -> MariaGtidList { MariaGtidList::new() }
fn is_empty(a: &MariaGtidList) -> bool { MariaGtidList::is_empty(a) }
fn iter<'own>(a: &'own MariaGtidList) -> impl Iterator<Item = MariaGtid> + 'own { MariaGtidList::iter(a) }
fn insert(a: &mut MariaGtidList, b: MariaGtid) -> () { MariaGtidList::insert(a, b) }
fn last_of(a: &MariaGtidList, b: u32, c: u32) -> Option<u64> { MariaGtidList::last_of(a, b, c) }
fn contains(a: &MariaGtidList, b: MariaGtid) -> bool { MariaGtidList::contains(a, b) }
fn pos(a: &MariaGtidList) -> MariaGtidPos { MariaGtidList::pos(a) }
fn has1(x: MariaGtidList) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Extend<MariaGtid> + FromIterator<MariaGtid> + FromStr<Err = GtidTextError> + Display { x }
};
const _: () = { // millstream_binlog::MariaGtidPos
const fn new() -> MariaGtidPos { MariaGtidPos::new() }
fn is_empty(a: &MariaGtidPos) -> bool { MariaGtidPos::is_empty(a) }
fn iter<'own>(a: &'own MariaGtidPos) -> impl ExactSizeIterator<Item = MariaGtid> + 'own { MariaGtidPos::iter(a) }
fn domain(a: &MariaGtidPos, b: u32) -> Option<MariaGtid> { MariaGtidPos::domain(a, b) }
fn advance(a: &mut MariaGtidPos, b: MariaGtid) -> Option<MariaGtid> { MariaGtidPos::advance(a, b) }
fn is_followed_by(a: &MariaGtidPos, b: MariaGtid) -> bool { MariaGtidPos::is_followed_by(a, b) }
fn contains(a: &MariaGtidPos, b: MariaGtid) -> bool { MariaGtidPos::contains(a, b) }
fn is_superset(a: &MariaGtidPos, b: &MariaGtidPos) -> bool { MariaGtidPos::is_superset(a, b) }
fn union(a: &mut MariaGtidPos, b: &MariaGtidPos) -> () { MariaGtidPos::union(a, b) }
fn has1(x: MariaGtidPos) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Default + Extend<MariaGtid> + FromIterator<MariaGtid> + FromStr<Err = GtidTextError> + Display { x }
};
const _: () = { // millstream_binlog::Position
fn fields(x: Position) -> Position { match x { Position { file, offset } => Position { file: is::<Arc<str>>(file), offset: is::<u64>(offset) } } }
fn new(a: impl Into<Arc<str>>, b: u64) -> Position { Position::new(a, b) }
fn has1(x: Position) -> impl Send + Sync + Unpin + Clone + Debug + Hash + Ord + Display { x }
};
const _: () = { // millstream_binlog::PositionTracker
const fn new(a: Position) -> PositionTracker { PositionTracker::new(a) }
const fn position<'own>(a: &'own PositionTracker) -> &'own Position { PositionTracker::position(a) }
const fn is_stated(a: &PositionTracker) -> bool { PositionTracker::is_stated(a) }
fn follow(a: &mut PositionTracker, b: &Event<'_>) -> () { PositionTracker::follow(a, b) }
fn has1(x: PositionTracker) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_binlog::Row
fn complete<'a, 't, 'b>(a: &Row<'a, 't>, b: &Row<'_, '_>, c: &'b mut Vec<u8>) -> Result<Row<'b, 't>, CompleteError> where 'a: 'b { <Row<'a, 't>>::complete(a, b, c) }
fn packed<'a, '_0>(a: &Row<'a, '_0>, b: usize) -> Option<&'a [u8]> { <Row<'a, '_0>>::packed(a, b) }
const fn of_image<'a, 't>(a: &'a [u8], b: &'t TableSchema) -> Row<'a, 't> { <Row<'a, 't>>::of_image(a, b) }
const fn schema<'a, 't>(a: &Row<'a, 't>) -> &'t TableSchema { <Row<'a, 't>>::schema(a) }
const fn is_full<'a, 't>(a: &Row<'a, 't>) -> bool { <Row<'a, 't>>::is_full(a) }
fn is_partial<'a, 't>(a: &Row<'a, 't>) -> bool { <Row<'a, 't>>::is_partial(a) }
const fn as_bytes<'a, 't>(a: &Row<'a, 't>) -> &'a [u8] { <Row<'a, 't>>::as_bytes(a) }
fn values<'a, 't>(a: &Row<'a, 't>) -> Values<'a, 't> { <Row<'a, 't>>::values(a) }
fn value<'a, 't>(a: &Row<'a, 't>, b: usize) -> Option<ColumnValue<'a>> { <Row<'a, 't>>::value(a, b) }
fn visit_columns<'a, 't>(a: &Row<'a, 't>, b: &[usize], c: impl FnMut(usize, ColumnValue<'a>)) -> () { <Row<'a, 't>>::visit_columns(a, b, c) }
fn share<'a, 't>(a: &Row<'a, 't>, b: &Bytes, c: &Arc<TableSchema>) -> SharedRow { <Row<'a, 't>>::share(a, b, c) }
fn has1<'a, 't>(x: Row<'a, 't>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::RowChange
fn variants<'a, 't>(x: RowChange<'a, 't>) -> RowChange<'a, 't> {
match x {
RowChange::Insert(a) => RowChange::Insert(is::<Row<'a, 't>>(a)),
RowChange::Update { before, after } => RowChange::Update { before: is::<Row<'a, 't>>(before), after: is::<Row<'a, 't>>(after) },
RowChange::Delete(a) => RowChange::Delete(is::<Row<'a, 't>>(a)),
} }
fn has1<'a, 't>(x: RowChange<'a, 't>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::Rows
fn has1<'a, 't>(x: Rows<'a, 't>) -> impl Send + Sync + Unpin + Debug + Iterator<Item = Result<RowChange<'a, 't>, Error>> { x }
};
const _: () = { // millstream_binlog::SchemaMismatch
fn fields(x: SchemaMismatch) -> SchemaMismatch { match x { SchemaMismatch { database, table, column, what, log, catalog } => SchemaMismatch { database: is::<String>(database), table: is::<String>(table), column: is::<Option<(usize, String)>>(column), what: is::<&'static str>(what), log: is::<String>(log), catalog: is::<String>(catalog) } } }
fn has1(x: Error) -> impl From<SchemaMismatch> { x }
fn has2(x: SchemaMismatch) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_binlog::SharedRow
fn row<'own>(a: &'own SharedRow) -> Row<'own, 'own> { SharedRow::row(a) }
const fn schema<'own>(a: &'own SharedRow) -> &'own Arc<TableSchema> { SharedRow::schema(a) }
const fn len(a: &SharedRow) -> usize { SharedRow::len(a) }
const fn is_empty(a: &SharedRow) -> bool { SharedRow::is_empty(a) }
fn detach(a: &SharedRow) -> SharedRow { SharedRow::detach(a) }
fn has1(x: SharedRow) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_binlog::Step
fn over(a: &ColumnType) -> Option<Step> { Step::over(a) }
fn split(a: Step, b: &[u8]) -> Option<(&[u8], &[u8])> { Step::split(a, b) }
fn has1(x: Step) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_binlog::TableSchema
fn fields(x: TableSchema) -> TableSchema { match x { TableSchema { database, table, columns, key } => TableSchema { database: is::<String>(database), table: is::<String>(table), columns: is::<Vec<Column>>(columns), key: is::<Vec<usize>>(key) } } }
fn has1(x: TableSchema) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_binlog::Tag
fn new(a: &[u8]) -> Option<Tag> { Tag::new(a) }
const fn is_empty(a: &Tag) -> bool { Tag::is_empty(a) }
fn as_str<'own>(a: &'own Tag) -> &'own str { Tag::as_str(a) }
fn has1(x: Tag) -> impl Send + Sync + Unpin + Display + Copy + Debug + Ord + Hash + Default { x }
};
const _: () = { // millstream_binlog::Time
fn fields(x: Time) -> Time { match x { Time { negative, hours, minutes, seconds, micros } => Time { negative: is::<bool>(negative), hours: is::<u16>(hours), minutes: is::<u8>(minutes), seconds: is::<u8>(seconds), micros: is::<u32>(micros) } } }
fn write_to(a: &Time, b: u8, c: &mut Vec<u8>) -> () { Time::write_to(a, b, c) }
fn has1(x: Time) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::Timestamp
fn fields(x: Timestamp) -> Timestamp { match x { Timestamp { seconds, micros } => Timestamp { seconds: is::<u64>(seconds), micros: is::<u32>(micros) } } }
const fn is_zero(a: &Timestamp) -> bool { Timestamp::is_zero(a) }
fn to_utc(a: &Timestamp) -> DateTime { Timestamp::to_utc(a) }
fn write_to(a: &Timestamp, b: u8, c: &mut Vec<u8>) -> () { Timestamp::write_to(a, b, c) }
fn has1(x: Timestamp) -> impl Send + Sync + Unpin + Copy + Debug + Ord { x }
};
const _: () = { // millstream_binlog::Tsid
fn fields(x: Tsid) -> Tsid { match x { Tsid { uuid, tag } => Tsid { uuid: is::<Uuid>(uuid), tag: is::<Tag>(tag) } } }
fn has1(x: Tsid) -> impl Send + Sync + Unpin + Display + Copy + Debug + Ord + Hash { x }
};
const _: () = { // millstream_binlog::Uuid
fn fields(x: Uuid) -> Uuid { match x { Uuid(a) => Uuid(is::<[u8; 16]>(a)) } }
fn has1(x: Uuid) -> impl Send + Sync + Unpin + FromStr<Err = GtidTextError> + Display + Copy + Debug + Ord + Hash { x }
};
const _: () = { // millstream_binlog::event::CharsetCollations
fn iter<'a>(a: &CharsetCollations<'a>) -> impl ExactSizeIterator<Item = (u16, u16)> + use<'a> { <CharsetCollations<'a>>::iter(a) }
fn has1<'a>(x: CharsetCollations<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::Checksum
fn variants(x: Checksum) -> Checksum {
match x {
Checksum::None => Checksum::None,
Checksum::Crc32 => Checksum::Crc32,
} }
fn has1(x: Checksum) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::CompressedQuery
fn open<'a, 'b>(a: &CompressedQuery<'a>, b: &'b mut Inflater) -> Result<Query<'b>, Error> where 'a: 'b { <CompressedQuery<'a>>::open(a, b) }
fn has1<'_0>(x: CompressedQuery<'_0>) -> impl Debug { x }
fn has2<'a>(x: CompressedQuery<'a>) -> impl Send + Sync + Unpin + Copy { x }
};
const _: () = { // millstream_binlog::event::CompressedRows
const fn kind<'a>(a: &CompressedRows<'a>) -> RowsKind { <CompressedRows<'a>>::kind(a) }
const fn table_id<'a>(a: &CompressedRows<'a>) -> u64 { <CompressedRows<'a>>::table_id(a) }
const fn is_statement_end<'a>(a: &CompressedRows<'a>) -> bool { <CompressedRows<'a>>::is_statement_end(a) }
const fn compressed_len<'a>(a: &CompressedRows<'a>) -> usize { <CompressedRows<'a>>::compressed_len(a) }
fn open<'a, 'b>(a: &CompressedRows<'a>, b: &'b mut Inflater) -> Result<RowsEvent<'b>, Error> where 'a: 'b { <CompressedRows<'a>>::open(a, b) }
fn has1<'_0>(x: CompressedRows<'_0>) -> impl Debug { x }
fn has2<'a>(x: CompressedRows<'a>) -> impl Send + Sync + Unpin + Copy { x }
};
const _: () = { // millstream_binlog::event::Compression
fn variants(x: Compression) -> Compression {
match x {
Compression::None => Compression::None,
Compression::Zstd => Compression::Zstd,
x => x,
} }
fn has1(x: Compression) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::Databases
fn names<'a>(a: &Databases<'a>) -> Option<impl Iterator<Item = &'a [u8]> + use<'a>> { <Databases<'a>>::names(a) }
fn has1<'a>(x: Databases<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::Event
fn fields<'a>(x: Event<'a>) -> Event<'a> { match x { Event { header, body } => Event { header: is::<EventHeader>(header), body: is::<EventBody<'a>>(body) } } }
fn inflate<'a, 'b>(a: Event<'a>, b: &'b mut Inflater) -> Result<Event<'b>, Error> where 'a: 'b { <Event<'a>>::inflate(a, b) }
fn has1<'a>(x: Event<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::event::EventBody
fn variants<'a>(x: EventBody<'a>) -> EventBody<'a> {
match x {
EventBody::FormatDescription(a) => EventBody::FormatDescription(is::<FormatDescription<'a>>(a)),
EventBody::Rotate(a) => EventBody::Rotate(is::<Rotate<'a>>(a)),
EventBody::Stop => EventBody::Stop,
EventBody::Gtid(a) => EventBody::Gtid(is::<GtidEvent>(a)),
EventBody::PreviousGtids(a) => EventBody::PreviousGtids(is::<PreviousGtids<'a>>(a)),
EventBody::MariaGtid(a) => EventBody::MariaGtid(is::<MariaGtidEvent<'a>>(a)),
EventBody::GtidList(a) => EventBody::GtidList(is::<GtidList<'a>>(a)),
EventBody::Query(a) => EventBody::Query(is::<Query<'a>>(a)),
EventBody::CompressedQuery(a) => EventBody::CompressedQuery(is::<CompressedQuery<'a>>(a)),
EventBody::ExecuteLoadQuery(a) => EventBody::ExecuteLoadQuery(is::<Query<'a>>(a)),
EventBody::RowsQuery(a) => EventBody::RowsQuery(is::<&'a [u8]>(a)),
EventBody::IntVar(a) => EventBody::IntVar(is::<IntVar>(a)),
EventBody::Rand(a) => EventBody::Rand(is::<Rand>(a)),
EventBody::UserVar(a) => EventBody::UserVar(is::<UserVar<'a>>(a)),
EventBody::Xid(a) => EventBody::Xid(is::<u64>(a)),
EventBody::XaPrepare(a) => EventBody::XaPrepare(is::<XaPrepare<'a>>(a)),
EventBody::TableMap(a) => EventBody::TableMap(is::<TableMap<'a>>(a)),
EventBody::Rows(a) => EventBody::Rows(is::<RowsEvent<'a>>(a)),
EventBody::CompressedRows(a) => EventBody::CompressedRows(is::<CompressedRows<'a>>(a)),
EventBody::TransactionPayload(a) => EventBody::TransactionPayload(is::<TransactionPayload<'a>>(a)),
EventBody::Heartbeat(a) => EventBody::Heartbeat(is::<Heartbeat<'a>>(a)),
EventBody::Incident { number, message } => EventBody::Incident { number: is::<u16>(number), message: is::<&'a [u8]>(message) },
EventBody::BinlogCheckpoint(a) => EventBody::BinlogCheckpoint(is::<&'a str>(a)),
EventBody::StartEncryption(a) => EventBody::StartEncryption(is::<StartEncryption>(a)),
EventBody::Ignored { rule } => EventBody::Ignored { rule: is::<&'static str>(rule) },
x => x,
} }
fn has1<'a>(x: EventBody<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::event::FormatDescription
fn fields<'a>(x: &mut FormatDescription<'a>) { is::<&mut &'a str>(&mut x.server_version); is::<&mut u32>(&mut x.created); is::<&mut Checksum>(&mut x.checksum);  }
fn is_mariadb<'_0>(a: &FormatDescription<'_0>) -> bool { <FormatDescription<'_0>>::is_mariadb(a) }
fn has1<'a>(x: FormatDescription<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::GtidEvent
fn fields(x: &mut GtidEvent) { is::<&mut Option<Gtid>>(&mut x.gtid); is::<&mut u8>(&mut x.flags); is::<&mut i64>(&mut x.last_committed); is::<&mut i64>(&mut x.sequence_number); is::<&mut u64>(&mut x.immediate_commit_micros); is::<&mut u64>(&mut x.original_commit_micros); is::<&mut u64>(&mut x.transaction_length);  }
fn has1(x: GtidEvent) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::GtidList
fn fields<'a>(x: &mut GtidList<'a>) { is::<&mut u8>(&mut x.flags);  }
fn state<'a>(a: &GtidList<'a>) -> MariaGtidList { <GtidList<'a>>::state(a) }
fn iter<'a>(a: &GtidList<'a>) -> impl ExactSizeIterator<Item = MariaGtid> + 'a { <GtidList<'a>>::iter(a) }
fn has1<'a>(x: GtidList<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::Heartbeat
fn fields<'a>(x: &mut Heartbeat<'a>) { is::<&mut &'a str>(&mut x.file); is::<&mut u64>(&mut x.position); is::<&mut bool>(&mut x.is_whole);  }
fn has1<'a>(x: Heartbeat<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::Inflater
fn new(a: usize) -> Inflater { Inflater::new(a) }
fn has1(x: Inflater) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::event::IntVar
fn fields(x: IntVar) -> IntVar { match x { IntVar { kind, value } => IntVar { kind: is::<IntVarKind>(kind), value: is::<u64>(value) } } }
fn has1(x: IntVar) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::IntVarKind
fn variants(x: IntVarKind) -> IntVarKind {
match x {
IntVarKind::LastInsertId => IntVarKind::LastInsertId,
IntVarKind::InsertId => IntVarKind::InsertId,
} }
fn has1(x: IntVarKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::MariaGtidEvent
fn fields<'a>(x: &mut MariaGtidEvent<'a>) { is::<&mut MariaGtid>(&mut x.gtid); is::<&mut u8>(&mut x.flags); is::<&mut Option<u64>>(&mut x.commit_id); is::<&mut Option<XaId<'a>>>(&mut x.xid); is::<&mut Option<u8>>(&mut x.extra_engines); is::<&mut Option<TwoPhaseAlter>>(&mut x.alter); is::<&mut Option<u32>>(&mut x.thread_id);  }
const fn STANDALONE<'a>() -> u8 { <MariaGtidEvent<'a>>::STANDALONE }
const fn GROUP_COMMIT<'a>() -> u8 { <MariaGtidEvent<'a>>::GROUP_COMMIT }
const fn TRANSACTIONAL<'a>() -> u8 { <MariaGtidEvent<'a>>::TRANSACTIONAL }
const fn ALLOW_PARALLEL<'a>() -> u8 { <MariaGtidEvent<'a>>::ALLOW_PARALLEL }
const fn WAITED<'a>() -> u8 { <MariaGtidEvent<'a>>::WAITED }
const fn DDL<'a>() -> u8 { <MariaGtidEvent<'a>>::DDL }
const fn PREPARED_XA<'a>() -> u8 { <MariaGtidEvent<'a>>::PREPARED_XA }
const fn COMPLETED_XA<'a>() -> u8 { <MariaGtidEvent<'a>>::COMPLETED_XA }
const fn is_standalone<'a>(a: &MariaGtidEvent<'a>) -> bool { <MariaGtidEvent<'a>>::is_standalone(a) }
fn has1<'a>(x: MariaGtidEvent<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::PayloadEvents
fn next_borrowed<'_0, '_1, 'own>(a: &'own mut PayloadEvents<'_0, '_1>) -> Result<Option<&'own [u8]>, Error> { <PayloadEvents<'_0, '_1>>::next_borrowed(a) }
fn next_event<'_0, '_1>(a: &mut PayloadEvents<'_0, '_1>) -> Result<Option<Bytes>, Error> { <PayloadEvents<'_0, '_1>>::next_event(a) }
const fn pause<'_0, '_1>(a: PayloadEvents<'_0, '_1>) -> PayloadPlace { <PayloadEvents<'_0, '_1>>::pause(a) }
const fn opened<'_0, '_1>(a: &PayloadEvents<'_0, '_1>) -> u64 { <PayloadEvents<'_0, '_1>>::opened(a) }
fn has1<'r, 'a>(x: PayloadEvents<'r, 'a>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::event::PayloadPlace
fn has1(x: PayloadPlace) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::event::PayloadReader
fn new(a: usize, b: u64) -> PayloadReader { PayloadReader::new(a, b) }
fn open<'r, 'a>(a: &'r mut PayloadReader, b: &TransactionPayload<'a>) -> Result<PayloadEvents<'r, 'a>, Error> { PayloadReader::open(a, b) }
fn resume<'r, 'a>(a: &'r mut PayloadReader, b: &TransactionPayload<'a>, c: PayloadPlace) -> PayloadEvents<'r, 'a> { PayloadReader::resume(a, b, c) }
fn has1(x: PayloadReader) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::event::PreviousGtids
fn decode<'a>(a: &PreviousGtids<'a>) -> Result<GtidSet, ParseError> { <PreviousGtids<'a>>::decode(a) }
fn has1<'a>(x: PreviousGtids<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::event::Query
fn fields<'a>(x: &mut Query<'a>) { is::<&mut u32>(&mut x.thread_id); is::<&mut u32>(&mut x.exec_time); is::<&mut u16>(&mut x.error_code); is::<&mut &'a [u8]>(&mut x.schema); is::<&mut &'a [u8]>(&mut x.sql); is::<&mut StatusVars<'a>>(&mut x.status);  }
fn has1<'a>(x: Query<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::event::Rand
fn fields(x: Rand) -> Rand { match x { Rand { seeds } => Rand { seeds: is::<[u64; 2]>(seeds) } } }
fn has1(x: Rand) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::Rotate
fn fields<'a>(x: Rotate<'a>) -> Rotate<'a> { match x { Rotate { position, file } => Rotate { position: is::<u64>(position), file: is::<&'a str>(file) } } }
fn has1<'a>(x: Rotate<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::RowsEvent
fn fields<'a>(x: &mut RowsEvent<'a>) { is::<&mut RowsKind>(&mut x.kind); is::<&mut u64>(&mut x.table_id); is::<&mut u16>(&mut x.flags); is::<&mut &'a [u8]>(&mut x.extra); is::<&mut usize>(&mut x.columns);  }
const fn STATEMENT_END<'a>() -> u16 { <RowsEvent<'a>>::STATEMENT_END }
fn rows<'a, 't>(a: &RowsEvent<'a>, b: &'t TableSchema) -> Rows<'a, 't> { <RowsEvent<'a>>::rows(a, b) }
const fn is_partial<'a>(a: &RowsEvent<'a>) -> bool { <RowsEvent<'a>>::is_partial(a) }
const fn is_statement_end<'a>(a: &RowsEvent<'a>) -> bool { <RowsEvent<'a>>::is_statement_end(a) }
fn is_full_image<'a>(a: &RowsEvent<'a>) -> bool { <RowsEvent<'a>>::is_full_image(a) }
fn share<'a>(a: &RowsEvent<'a>, b: &Bytes) -> Bytes { <RowsEvent<'a>>::share(a, b) }
const fn data<'a>(a: &RowsEvent<'a>) -> &'a [u8] { <RowsEvent<'a>>::data(a) }
fn extra_parts<'a>(a: &RowsEvent<'a>) -> impl Iterator<Item = Result<RowsExtra<'a>, ParseError>> + use<'a> { <RowsEvent<'a>>::extra_parts(a) }
fn has1<'a>(x: RowsEvent<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::event::RowsExtra
fn variants<'a>(x: RowsExtra<'a>) -> RowsExtra<'a> {
match x {
RowsExtra::Ndb { format, data } => RowsExtra::Ndb { format: is::<u8>(format), data: is::<&'a [u8]>(data) },
RowsExtra::Partition { id, source } => RowsExtra::Partition { id: is::<u16>(id), source: is::<Option<u16>>(source) },
x => x,
} }
fn has1<'a>(x: RowsExtra<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::RowsKind
fn variants(x: RowsKind) -> RowsKind {
match x {
RowsKind::Write => RowsKind::Write,
RowsKind::Update => RowsKind::Update,
RowsKind::Delete => RowsKind::Delete,
} }
fn has1(x: RowsKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::StartEncryption
fn fields(x: StartEncryption) -> StartEncryption { match x { StartEncryption { scheme, key_version, nonce } => StartEncryption { scheme: is::<u8>(scheme), key_version: is::<u32>(key_version), nonce: is::<[u8; 12]>(nonce) } } }
fn has1(x: StartEncryption) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::StatusVar
fn variants<'a>(x: StatusVar<'a>) -> StatusVar<'a> {
match x {
StatusVar::Flags(a) => StatusVar::Flags(is::<u32>(a)),
StatusVar::SqlMode(a) => StatusVar::SqlMode(is::<u64>(a)),
StatusVar::Catalog(a) => StatusVar::Catalog(is::<&'a [u8]>(a)),
StatusVar::AutoIncrement { increment, offset } => StatusVar::AutoIncrement { increment: is::<u16>(increment), offset: is::<u16>(offset) },
StatusVar::Charset { client, connection, server } => StatusVar::Charset { client: is::<u16>(client), connection: is::<u16>(connection), server: is::<u16>(server) },
StatusVar::TimeZone(a) => StatusVar::TimeZone(is::<&'a [u8]>(a)),
StatusVar::TimeNames(a) => StatusVar::TimeNames(is::<u16>(a)),
StatusVar::DatabaseCollation(a) => StatusVar::DatabaseCollation(is::<u16>(a)),
StatusVar::TablesUpdated(a) => StatusVar::TablesUpdated(is::<u64>(a)),
StatusVar::SourceDataWritten(a) => StatusVar::SourceDataWritten(is::<u32>(a)),
StatusVar::Invoker { user, host } => StatusVar::Invoker { user: is::<&'a [u8]>(user), host: is::<&'a [u8]>(host) },
StatusVar::Databases(a) => StatusVar::Databases(is::<Databases<'a>>(a)),
StatusVar::Microseconds(a) => StatusVar::Microseconds(is::<u32>(a)),
StatusVar::CommitTimestamp(a) => StatusVar::CommitTimestamp(is::<u64>(a)),
StatusVar::ExplicitDefaults(a) => StatusVar::ExplicitDefaults(is::<bool>(a)),
StatusVar::DdlXid(a) => StatusVar::DdlXid(is::<u64>(a)),
StatusVar::DefaultUtf8mb4Collation(a) => StatusVar::DefaultUtf8mb4Collation(is::<u16>(a)),
StatusVar::RequirePrimaryKey(a) => StatusVar::RequirePrimaryKey(is::<u8>(a)),
StatusVar::DefaultTableEncryption(a) => StatusVar::DefaultTableEncryption(is::<u8>(a)),
StatusVar::CascadeTriggers(a) => StatusVar::CascadeTriggers(is::<u8>(a)),
StatusVar::MariaXid(a) => StatusVar::MariaXid(is::<u64>(a)),
StatusVar::MariaGtidFlags { flags, start } => StatusVar::MariaGtidFlags { flags: is::<u8>(flags), start: is::<Option<u64>>(start) },
StatusVar::CharsetCollations(a) => StatusVar::CharsetCollations(is::<CharsetCollations<'a>>(a)),
x => x,
} }
fn has1<'a>(x: StatusVar<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::StatusVars
const fn as_bytes<'a>(a: &StatusVars<'a>) -> &'a [u8] { <StatusVars<'a>>::as_bytes(a) }
fn iter<'a>(a: &StatusVars<'a>) -> impl Iterator<Item = Result<StatusVar<'a>, ParseError>> + use<'a> { <StatusVars<'a>>::iter(a) }
fn client_charset<'a>(a: &StatusVars<'a>) -> Option<u16> { <StatusVars<'a>>::client_charset(a) }
fn sql_mode<'a>(a: &StatusVars<'a>) -> Option<u64> { <StatusVars<'a>>::sql_mode(a) }
fn time_zone<'a>(a: &StatusVars<'a>) -> Option<&'a [u8]> { <StatusVars<'a>>::time_zone(a) }
fn ddl_xid<'a>(a: &StatusVars<'a>) -> Option<u64> { <StatusVars<'a>>::ddl_xid(a) }
fn has1<'a>(x: StatusVars<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::event::TableMap
fn fields<'a>(x: &mut TableMap<'a>) { is::<&mut u64>(&mut x.table_id); is::<&mut u16>(&mut x.flags); is::<&mut &'a str>(&mut x.database); is::<&mut &'a str>(&mut x.table);  }
const fn definition<'a>(a: &TableMap<'a>) -> &'a [u8] { <TableMap<'a>>::definition(a) }
fn schema<'a>(a: &TableMap<'a>) -> Result<TableSchema, Error> { <TableMap<'a>>::schema(a) }
fn resolve<'a>(a: &TableMap<'a>, b: &TableSchema) -> Result<TableSchema, Error> { <TableMap<'a>>::resolve(a, b) }
fn hints<'a>(a: &TableMap<'a>) -> Result<Vec<ColumnHint>, Error> { <TableMap<'a>>::hints(a) }
fn has1<'_0>(x: TableMap<'_0>) -> impl Debug { x }
fn has2<'a>(x: TableMap<'a>) -> impl Send + Sync + Unpin + Copy { x }
};
const _: () = { // millstream_binlog::event::TransactionPayload
fn fields<'a>(x: &mut TransactionPayload<'a>) { is::<&mut Compression>(&mut x.compression); is::<&mut Option<u64>>(&mut x.uncompressed_size);  }
const fn compressed_len<'a>(a: &TransactionPayload<'a>) -> usize { <TransactionPayload<'a>>::compressed_len(a) }
fn has1<'_0>(x: TransactionPayload<'_0>) -> impl Debug { x }
fn has2<'a>(x: TransactionPayload<'a>) -> impl Send + Sync + Unpin + Copy { x }
};
const _: () = { // millstream_binlog::event::TwoPhaseAlter
fn variants(x: TwoPhaseAlter) -> TwoPhaseAlter {
match x {
TwoPhaseAlter::Start => TwoPhaseAlter::Start,
TwoPhaseAlter::Commit { start } => TwoPhaseAlter::Commit { start: is::<u64>(start) },
TwoPhaseAlter::Rollback { start } => TwoPhaseAlter::Rollback { start: is::<u64>(start) },
} }
fn has1(x: TwoPhaseAlter) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::UserValue
fn fields<'a>(x: UserValue<'a>) -> UserValue<'a> { match x { UserValue { kind, collation, bytes, unsigned } => UserValue { kind: is::<UserValueKind>(kind), collation: is::<u32>(collation), bytes: is::<&'a [u8]>(bytes), unsigned: is::<bool>(unsigned) } } }
fn has1<'a>(x: UserValue<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::UserValueKind
fn variants(x: UserValueKind) -> UserValueKind {
match x {
UserValueKind::String => UserValueKind::String,
UserValueKind::Real => UserValueKind::Real,
UserValueKind::Int => UserValueKind::Int,
UserValueKind::Decimal => UserValueKind::Decimal,
} }
fn has1(x: UserValueKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::UserVar
fn fields<'a>(x: &mut UserVar<'a>) { is::<&mut &'a [u8]>(&mut x.name); is::<&mut Option<UserValue<'a>>>(&mut x.value);  }
fn has1<'a>(x: UserVar<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::XaId
fn fields<'a>(x: XaId<'a>) -> XaId<'a> { match x { XaId { format_id, gtrid, bqual } => XaId { format_id: is::<i32>(format_id), gtrid: is::<&'a [u8]>(gtrid), bqual: is::<&'a [u8]>(bqual) } } }
fn has1<'_0>(x: XaId<'_0>) -> impl Display { x }
fn has2<'a>(x: XaId<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::event::XaPrepare
fn fields<'a>(x: XaPrepare<'a>) -> XaPrepare<'a> { match x { XaPrepare { one_phase, xid } => XaPrepare { one_phase: is::<bool>(one_phase), xid: is::<XaId<'a>>(xid) } } }
fn has1<'_0>(x: XaPrepare<'_0>) -> impl Display { x }
fn has2<'a>(x: XaPrepare<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::file::RawEvent
fn fields<'a>(x: &mut RawEvent<'a>) { is::<&mut u64>(&mut x.offset); is::<&mut &'a [u8]>(&mut x.bytes);  }
fn has1<'a>(x: RawEvent<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::row::Values
fn has1<'a, '_0>(x: Values<'a, '_0>) -> impl Iterator<Item = (usize, ColumnValue<'a>)> { x }
fn has2<'a, 't>(x: Values<'a, 't>) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_binlog::value::Compressed
const fn as_bytes<'a>(a: &Compressed<'a>) -> &'a [u8] { <Compressed<'a>>::as_bytes(a) }
fn stated_len<'a>(a: &Compressed<'a>) -> u64 { <Compressed<'a>>::stated_len(a) }
fn inflate<'a>(a: &Compressed<'a>, b: usize, c: &mut Vec<u8>) -> Result<(), ParseError> { <Compressed<'a>>::inflate(a, b, c) }
fn has1<'a>(x: Compressed<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::value::DecimalTextError
fn fields(x: DecimalTextError) -> DecimalTextError { match x { DecimalTextError => DecimalTextError } }
fn has1(x: DecimalTextError) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_binlog::value::JsonDiff
fn fields<'a>(x: JsonDiff<'a>) -> JsonDiff<'a> { match x { JsonDiff { operation, path, value } => JsonDiff { operation: is::<JsonOperation>(operation), path: is::<&'a str>(path), value: is::<JsonBinary<'a>>(value) } } }
fn has1<'a>(x: JsonDiff<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::value::JsonDiffError
fn variants(x: JsonDiffError) -> JsonDiffError {
match x {
JsonDiffError::Malformed(a) => JsonDiffError::Malformed(is::<ParseError>(a)),
JsonDiffError::Rejected { diff } => JsonDiffError::Rejected { diff: is::<usize>(diff) },
x => x,
} }
fn has1(x: JsonDiffError) -> impl Send + Sync + Unpin + Copy + Debug + Eq + From<ParseError> + Display + error_Error { x }
};
const _: () = { // millstream_binlog::value::JsonOperation
fn variants(x: JsonOperation) -> JsonOperation {
match x {
JsonOperation::Replace => JsonOperation::Replace,
JsonOperation::Insert => JsonOperation::Insert,
JsonOperation::Remove => JsonOperation::Remove,
} }
const fn name(a: JsonOperation) -> &'static str { JsonOperation::name(a) }
fn has1(x: JsonOperation) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::value::is_plain_json
fn is_plain_json(a: &[u8]) -> bool { millstream_binlog::value::is_plain_json(a) }
};
const _: () = { // millstream_binlog::value::plain_json_len
fn plain_json_len(a: &[u8]) -> usize { millstream_binlog::value::plain_json_len(a) }
};
const _: () = { // millstream_binlog::value::push_short
fn push_short(a: &mut Vec<u8>, b: &[u8]) -> () { millstream_binlog::value::push_short(a, b) }
};
const _: () = { // millstream_binlog::value::write_double
fn write_double(a: f64, b: &mut Vec<u8>) -> () { millstream_binlog::value::write_double(a, b) }
};
const _: () = { // millstream_binlog::value::write_float
fn write_float(a: f32, b: &mut Vec<u8>) -> () { millstream_binlog::value::write_float(a, b) }
};
const _: () = { // millstream_binlog::value::write_inet4
fn write_inet4(a: [u8; 4], b: &mut Vec<u8>) -> () { millstream_binlog::value::write_inet4(a, b) }
};
const _: () = { // millstream_binlog::value::write_inet6
fn write_inet6(a: [u8; 16], b: &mut Vec<u8>) -> () { millstream_binlog::value::write_inet6(a, b) }
};
const _: () = { // millstream_binlog::value::write_uuid
fn write_uuid(a: [u8; 16], b: &mut Vec<u8>) -> () { millstream_binlog::value::write_uuid(a, b) }
};
}

mod since_afdbf27 {
use super::is;
use millstream_binlog::{Charset, ColumnValue, Error, EventHeader, JsonBinary, RowLayout, TableSchema};
use millstream_binlog::event::{Databases, PayloadEvents, RowsEvent, StatusVars};
use millstream_binlog::row::{RowLayout as _};
use millstream_wire::codec::{ParseError};
use std::fmt::{Debug, Display};

const _: () = { // millstream_binlog::Charset
const fn max_char_bytes(a: Charset) -> u32 { Charset::max_char_bytes(a) }
};
const _: () = { // millstream_binlog::ColumnValue
fn has1<'_0>(x: ColumnValue<'_0>) -> impl Display { x }
fn has2<'a>(x: ColumnValue<'a>) -> impl Send + Sync + Unpin + Copy + Debug + PartialEq { x }
};
const _: () = { // millstream_binlog::EventHeader
fn of(a: &[u8]) -> Option<EventHeader> { EventHeader::of(a) }
};
const _: () = { // millstream_binlog::JsonBinary
fn write_in_pieces<'_0>(a: &JsonBinary<'_0>, b: usize, c: &mut dyn FnMut(&[u8])) -> Result<(), ParseError> { <JsonBinary<'_0>>::write_in_pieces(a, b, c) }
};
const _: () = { // millstream_binlog::RowLayout
fn new(a: &TableSchema) -> Option<RowLayout> { RowLayout::new(a) }
fn split<'a>(a: &RowLayout, b: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> { RowLayout::split(a, b) }
fn begin_alike(a: &RowLayout, b: &[u8], c: &[u8]) -> bool { RowLayout::begin_alike(a, b, c) }
fn has1(x: RowLayout) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_binlog::event::PayloadEvents
fn peek<'_0, '_1, 'own>(a: &'own mut PayloadEvents<'_0, '_1>, b: usize) -> Result<&'own [u8], Error> { <PayloadEvents<'_0, '_1>>::peek(a, b) }
fn skip_event<'_0, '_1>(a: &mut PayloadEvents<'_0, '_1>) -> Result<bool, Error> { <PayloadEvents<'_0, '_1>>::skip_event(a) }
};
const _: () = { // millstream_binlog::event::RowsEvent
fn with_plain_doubles<'a>(a: &RowsEvent<'a>, b: &TableSchema) -> Result<Option<Vec<u8>>, Error> { <RowsEvent<'a>>::with_plain_doubles(a, b) }
fn with_data<'a, 'b>(a: &RowsEvent<'a>, b: &'b [u8]) -> RowsEvent<'b> where 'a: 'b { <RowsEvent<'a>>::with_data(a, b) }
};
const _: () = { // millstream_binlog::event::StatusVars
fn databases<'a>(a: &StatusVars<'a>) -> Option<Databases<'a>> { <StatusVars<'a>>::databases(a) }
};
const _: () = { // millstream_binlog::value::push_signed
fn push_signed(a: &mut Vec<u8>, b: i64) -> () { millstream_binlog::value::push_signed(a, b) }
};
const _: () = { // millstream_binlog::value::push_unsigned
fn push_unsigned(a: &mut Vec<u8>, b: u64) -> () { millstream_binlog::value::push_unsigned(a, b) }
};
}

mod since_24aeca15 {
use super::is;
use millstream_binlog::{ColumnPicker, RowLayout, TableSchema};
use millstream_binlog::row::{ColumnPicker as _};
use std::fmt::{Debug};

const _: () = { // millstream_binlog::ColumnPicker
fn new(a: &TableSchema, b: &[usize]) -> Option<ColumnPicker> { ColumnPicker::new(a, b) }
fn find<'a>(a: &ColumnPicker, b: &'a [u8]) -> impl Iterator<Item = (usize, Option<&'a [u8]>)> { ColumnPicker::find(a, b) }
fn has1(x: ColumnPicker) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_binlog::RowLayout
fn has1(x: RowLayout) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
}

mod since_e0ccb8b7 {
use super::is;

}

mod since_07483af9 {
use super::is;

}

mod since_5532d032 {
use super::is;
use millstream_binlog::{AnyGtid, BinlogReader, Charset, Column, ColumnPicker, ColumnValue, Date, DateTime, DecoderOptions, Error, EventType, Gtid, GtidSet, Intervals, Item, JsonDiffs, MariaGtid, MariaGtidList, MariaGtidPos, Outcome, Position, ResumePoint, Row, RowChange, Rows, TableSchema, Time, Timestamp, Tsid};
use millstream_binlog::catalog::{ColumnRow};
use millstream_binlog::event::{CharsetCollations, Databases, Event, GtidList, Query, RowsEvent, RowsExtra, RowsKind, StatusVar, StatusVars, XaId, XaPrepare};
use millstream_binlog::gtid::{AnyGtid as _};
use millstream_binlog::reader::{Change, Changes, Entry, Field, Image, Items, Missing, ReaderOptions, Table, TableRows, Xid, BinlogReader as _, Item as _, Outcome as _, ResumePoint as _};
use millstream_binlog::row::{Values};
use millstream_binlog::table::{Missing as _};
use millstream_binlog::value::{JsonDiff, TextForm};
use millstream_wire::{DumpStart};
use millstream_wire::codec::{ParseError};
use std::fmt::{Debug, Display};
use std::hash::{Hash};
use std::str::{FromStr};

const _: () = { // millstream_binlog::AnyGtid
fn variants(x: AnyGtid) -> AnyGtid {
match x {
AnyGtid::MySql(a) => AnyGtid::MySql(is::<Gtid>(a)),
AnyGtid::Maria(a) => AnyGtid::Maria(is::<MariaGtid>(a)),
x => x,
} }
fn has1(x: AnyGtid) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_binlog::BinlogReader
fn new(a: impl Into<ResumePoint>) -> BinlogReader { BinlogReader::new(a) }
fn with_options(a: impl Into<ResumePoint>, b: ReaderOptions) -> BinlogReader { BinlogReader::with_options(a, b) }
fn resume_point<'own>(a: &'own BinlogReader) -> &'own ResumePoint { BinlogReader::resume_point(a) }
fn read<'a>(a: &'a mut BinlogReader, b: &'a [u8]) -> Result<Items<'a>, Error> { BinlogReader::read(a, b) }
fn has1(x: BinlogReader) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::Column
fn write_text(a: &Column, b: ColumnValue<'_>, c: &mut Vec<u8>) -> TextForm { Column::write_text(a, b, c) }
};
const _: () = { // millstream_binlog::ColumnPicker
fn find<'a>(a: &ColumnPicker, b: &'a [u8]) -> impl Iterator<Item = (usize, Option<&'a [u8]>)> { ColumnPicker::find(a, b) }
};
const _: () = { // millstream_binlog::Date
fn has1(x: Date) -> impl Send + Sync + Unpin + Display + Copy + Debug + Ord { x }
};
const _: () = { // millstream_binlog::DateTime
fn has1(x: DateTime) -> impl Send + Sync + Unpin + Display + Copy + Debug + Ord { x }
};
const _: () = { // millstream_binlog::Error
fn is_incident(a: &Error) -> bool { Error::is_incident(a) }
fn missing(a: &Error) -> Option<Missing> { Error::missing(a) }
fn unknown_table_id(a: &Error) -> Option<u64> { Error::unknown_table_id(a) }
fn event_type(a: &Error) -> Option<EventType> { Error::event_type(a) }
};
const _: () = { // millstream_binlog::GtidSet
fn iter<'own>(a: &'own GtidSet) -> impl Iterator<Item = (Tsid, u64, u64)> + 'own { GtidSet::iter(a) }
fn tsids<'own>(a: &'own GtidSet) -> impl ExactSizeIterator<Item = (&'own Tsid, &'own Intervals)> + 'own { GtidSet::tsids(a) }
};
const _: () = { // millstream_binlog::Intervals
fn iter<'own>(a: &'own Intervals) -> impl DoubleEndedIterator<Item = (u64, u64)> + ExactSizeIterator + 'own { Intervals::iter(a) }
};
const _: () = { // millstream_binlog::Item
fn variants<'a>(x: Item<'a>) -> Item<'a> {
match x {
mut x @ Item::Begin { .. } => { if let Item::Begin { gtid: a, .. } = &mut x { is::<&mut Option<AnyGtid>>(a); } x },
Item::Table(a) => Item::Table(is::<&'a mut Table>(a)),
Item::Rows(a) => Item::Rows(is::<TableRows<'a>>(a)),
Item::Statement(a) => Item::Statement(is::<Query<'a>>(a)),
Item::Savepoint(a) => Item::Savepoint(is::<String>(a)),
Item::RollbackTo(a) => Item::RollbackTo(is::<String>(a)),
mut x @ Item::End { .. } => { if let Item::End { outcome: a, gtid: b, position: c, resume: d, .. } = &mut x { is::<&mut Outcome>(a); is::<&mut Option<AnyGtid>>(b); is::<&mut &'a Position>(c); is::<&mut &'a ResumePoint>(d); } x },
mut x @ Item::Progress { .. } => { if let Item::Progress { resume: a, .. } = &mut x { is::<&mut &'a ResumePoint>(a); } x },
Item::Other => Item::Other,
x => x,
} }
fn has1<'a>(x: Item<'a>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::JsonDiffs
fn iter<'a>(a: &JsonDiffs<'a>) -> impl Iterator<Item = Result<JsonDiff<'a>, ParseError>> + use<'a> { <JsonDiffs<'a>>::iter(a) }
};
const _: () = { // millstream_binlog::MariaGtidList
fn iter<'own>(a: &'own MariaGtidList) -> impl Iterator<Item = MariaGtid> + 'own { MariaGtidList::iter(a) }
};
const _: () = { // millstream_binlog::MariaGtidPos
fn iter<'own>(a: &'own MariaGtidPos) -> impl ExactSizeIterator<Item = MariaGtid> + 'own { MariaGtidPos::iter(a) }
};
const _: () = { // millstream_binlog::Outcome
fn variants(x: Outcome) -> Outcome {
match x {
Outcome::Commit => Outcome::Commit,
Outcome::Rollback => Outcome::Rollback,
Outcome::XaPrepare(a) => Outcome::XaPrepare(is::<Xid>(a)),
Outcome::XaCommit(a) => Outcome::XaCommit(is::<Xid>(a)),
Outcome::XaRollback(a) => Outcome::XaRollback(is::<Xid>(a)),
Outcome::Interrupted => Outcome::Interrupted,
x => x,
} }
fn has1(x: Outcome) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display { x }
};
const _: () = { // millstream_binlog::Position
fn has1(x: DumpStart) -> impl From<Position> { x }
fn has2(x: Position) -> impl Send + Sync + Unpin + Clone + Debug + Hash + Ord + Display + FromStr<Err = Error> { x }
fn has3(x: ResumePoint) -> impl From<Position> { x }
};
const _: () = { // millstream_binlog::ResumePoint
fn variants(x: ResumePoint) -> ResumePoint {
match x {
ResumePoint::Position(a) => ResumePoint::Position(is::<Position>(a)),
ResumePoint::Gtids(a) => ResumePoint::Gtids(is::<GtidSet>(a)),
ResumePoint::MariaGtids(a) => ResumePoint::MariaGtids(is::<MariaGtidPos>(a)),
x => x,
} }
fn has1(x: DumpStart) -> impl From<ResumePoint> { x }
fn has2(x: ResumePoint) -> impl Send + Sync + Unpin + Clone + Debug + Eq + From<Position> + Display + FromStr<Err = Error> { x }
};
const _: () = { // millstream_binlog::Rows
fn has1<'a, 't>(x: Rows<'a, 't>) -> impl Send + Sync + Unpin + Debug + Iterator<Item = Result<RowChange<'a, 't>, Error>> { x }
};
const _: () = { // millstream_binlog::Time
fn has1(x: Time) -> impl Send + Sync + Unpin + Display + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::Timestamp
fn has1(x: Timestamp) -> impl Send + Sync + Unpin + Display + Copy + Debug + Ord { x }
};
const _: () = { // millstream_binlog::catalog::ColumnRow
fn fields<'a>(x: ColumnRow<'a>) -> ColumnRow<'a> { match x { ColumnRow { name, nullable, data_type, column_type, characters, octets, precision, scale, fsp, charset, collation } => ColumnRow { name: is::<&'a str>(name), nullable: is::<bool>(nullable), data_type: is::<&'a str>(data_type), column_type: is::<&'a str>(column_type), characters: is::<Option<u64>>(characters), octets: is::<Option<u64>>(octets), precision: is::<Option<u64>>(precision), scale: is::<Option<u64>>(scale), fsp: is::<Option<u64>>(fsp), charset: is::<Option<&'a str>>(charset), collation: is::<Option<u16>>(collation) } } }
fn has1<'a>(x: ColumnRow<'a>) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_binlog::catalog::column
fn column(a: &ColumnRow<'_>) -> Result<Column, String> { millstream_binlog::catalog::column(a) }
};
const _: () = { // millstream_binlog::catalog::query
fn query(a: &str, b: &str) -> String { millstream_binlog::catalog::query(a, b) }
};
const _: () = { // millstream_binlog::catalog::schema
fn schema<V: AsRef<[u8]>>(a: &str, b: &str, c: &[Vec<Option<V>>]) -> Result<TableSchema, Error> { millstream_binlog::catalog::schema(a, b, c) }
};
const _: () = { // millstream_binlog::event::CharsetCollations
fn iter<'a>(a: &CharsetCollations<'a>) -> impl ExactSizeIterator<Item = (u16, u16)> + use<'a> { <CharsetCollations<'a>>::iter(a) }
};
const _: () = { // millstream_binlog::event::Databases
fn names<'a>(a: &Databases<'a>) -> Option<impl Iterator<Item = &'a [u8]> + use<'a>> { <Databases<'a>>::names(a) }
};
const _: () = { // millstream_binlog::event::GtidList
fn iter<'a>(a: &GtidList<'a>) -> impl ExactSizeIterator<Item = MariaGtid> + 'a { <GtidList<'a>>::iter(a) }
};
const _: () = { // millstream_binlog::event::RowsEvent
fn extra_parts<'a>(a: &RowsEvent<'a>) -> impl Iterator<Item = Result<RowsExtra<'a>, ParseError>> + use<'a> { <RowsEvent<'a>>::extra_parts(a) }
};
const _: () = { // millstream_binlog::event::StatusVars
fn iter<'a>(a: &StatusVars<'a>) -> impl Iterator<Item = Result<StatusVar<'a>, ParseError>> + use<'a> { <StatusVars<'a>>::iter(a) }
};
const _: () = { // millstream_binlog::event::XaId
fn has2<'_0>(x: Xid) -> impl From<XaId<'_0>> { x }
fn has3<'a>(x: XaId<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_binlog::reader::Change
fn fields<'a>(x: &mut Change<'a>) { is::<&mut &'a Table>(&mut x.table); is::<&mut RowsKind>(&mut x.kind); is::<&mut Option<Image<'a>>>(&mut x.before); is::<&mut Option<Image<'a>>>(&mut x.after);  }
fn has1<'_0>(x: Change<'_0>) -> impl Display { x }
fn has2<'a>(x: Change<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::reader::Changes
fn next<'_0, 'own>(a: &'own mut Changes<'_0>) -> Result<Option<Change<'own>>, Error> { <Changes<'_0>>::next(a) }
fn has1<'a>(x: Changes<'a>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::reader::Entry
fn fields<'a>(x: &mut Entry<'a>) { is::<&mut Item<'a>>(&mut x.item); is::<&mut Option<Event<'a>>>(&mut x.event); is::<&mut bool>(&mut x.is_inner);  }
fn has1<'a>(x: Entry<'a>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::reader::Field
const fn ordinal<'a>(a: &Field<'a>) -> usize { <Field<'a>>::ordinal(a) }
fn name<'a>(a: &Field<'a>) -> Option<&'a str> { <Field<'a>>::name(a) }
fn value<'a>(a: &Field<'a>) -> Result<ColumnValue<'a>, Error> { <Field<'a>>::value(a) }
fn text<'a>(a: &Field<'a>) -> Result<Option<String>, Error> { <Field<'a>>::text(a) }
fn has1<'_0>(x: Field<'_0>) -> impl Display { x }
fn has2<'a>(x: Field<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::reader::Image
fn fields<'a>(a: &Image<'a>) -> impl Iterator<Item = Field<'a>> + use<'a> { <Image<'a>>::fields(a) }
fn field<'a>(a: &Image<'a>, b: &str) -> Option<Field<'a>> { <Image<'a>>::field(a, b) }
const fn row<'a>(a: &Image<'a>) -> Row<'a, 'a> { <Image<'a>>::row(a) }
fn has1<'_0>(x: Image<'_0>) -> impl Display { x }
fn has2<'a>(x: Image<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_binlog::reader::Items
fn next<'_0, 'own>(a: &'own mut Items<'_0>) -> Result<Option<Item<'own>>, Error> { <Items<'_0>>::next(a) }
fn next_entry<'_0, 'own>(a: &'own mut Items<'_0>) -> Result<Option<Entry<'own>>, Error> { <Items<'_0>>::next_entry(a) }
fn has1<'a>(x: Items<'a>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::reader::Missing
fn variants(x: Missing) -> Missing {
match x {
Missing::Signedness => Missing::Signedness,
Missing::Charset => Missing::Charset,
Missing::Label => Missing::Label,
Missing::Type => Missing::Type,
Missing::Document => Missing::Document,
x => x,
} }
fn has1(x: Missing) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Display { x }
};
const _: () = { // millstream_binlog::reader::ReaderOptions
fn fields(x: &mut ReaderOptions) { is::<&mut DecoderOptions>(&mut x.decoder); is::<&mut bool>(&mut x.allow_gaps);  }
fn has1(x: ReaderOptions) -> impl Send + Sync + Unpin + Copy + Debug + Default { x }
};
const _: () = { // millstream_binlog::reader::Table
fn fields(x: &mut Table) { is::<&mut Option<usize>>(&mut x.tag);  }
fn database<'own>(a: &'own Table) -> &'own str { Table::database(a) }
fn name<'own>(a: &'own Table) -> &'own str { Table::name(a) }
fn needs_catalog(a: &Table) -> bool { Table::needs_catalog(a) }
fn catalog_query(a: &Table) -> String { Table::catalog_query(a) }
fn set_catalog<V: AsRef<[u8]>>(a: &mut Table, b: &[Vec<Option<V>>]) -> Result<(), Error> { Table::set_catalog(a, b) }
fn set_schema(a: &mut Table, b: &TableSchema) -> Result<(), Error> { Table::set_schema(a, b) }
fn schema<'own>(a: &'own Table) -> Result<&'own TableSchema, Error> { Table::schema(a) }
fn has1(x: Table) -> impl Send + Sync + Unpin + Debug + Display { x }
};
const _: () = { // millstream_binlog::reader::TableRows
const fn table<'a>(a: &TableRows<'a>) -> &'a Table { <TableRows<'a>>::table(a) }
const fn is_statement_end<'a>(a: &TableRows<'a>) -> bool { <TableRows<'a>>::is_statement_end(a) }
fn changes<'a>(a: TableRows<'a>) -> Result<Changes<'a>, Error> { <TableRows<'a>>::changes(a) }
fn into_event<'a>(a: TableRows<'a>) -> Result<RowsEvent<'a>, Error> { <TableRows<'a>>::into_event(a) }
fn has1<'a>(x: TableRows<'a>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_binlog::reader::Xid
fn fields(x: &mut Xid) { is::<&mut i32>(&mut x.format_id); is::<&mut Vec<u8>>(&mut x.gtrid); is::<&mut Vec<u8>>(&mut x.bqual);  }
fn has1(x: Xid) -> impl Send + Sync + Unpin + Clone + Debug + Ord + Hash + Display { x }
};
const _: () = { // millstream_binlog::row::Values
fn has1<'a, '_0>(x: Values<'a, '_0>) -> impl Iterator<Item = (usize, ColumnValue<'a>)> { x }
};
const _: () = { // millstream_binlog::value::TextForm
fn variants(x: TextForm) -> TextForm {
match x {
TextForm::Null => TextForm::Null,
TextForm::Number => TextForm::Number,
TextForm::WideNumber => TextForm::WideNumber,
TextForm::Text => TextForm::Text,
TextForm::Hex => TextForm::Hex,
TextForm::Invalid(a) => TextForm::Invalid(is::<String>(a)),
x => x,
} }
fn has1(x: TextForm) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
}

mod since_b6f1e687 {
use super::is;
use millstream_binlog::{AnyGtid, BinlogReader, Error, Item, Outcome, Position, ResumePoint, Rows};
use millstream_binlog::event::{Query};
use millstream_binlog::reader::{Descriptions, Table, TableRows};
use std::fmt::{Debug, Display};

const _: () = { // millstream_binlog::BinlogReader
fn restore_descriptions(a: &mut BinlogReader, b: &str) -> Result<(), Error> { BinlogReader::restore_descriptions(a, b) }
};
const _: () = { // millstream_binlog::Item
fn variants<'a>(x: Item<'a>) -> Item<'a> {
match x {
mut x @ Item::Begin { .. } => { if let Item::Begin { gtid: a, .. } = &mut x { is::<&mut Option<AnyGtid>>(a); } x },
Item::Table(a) => Item::Table(is::<&'a mut Table>(a)),
Item::Rows(a) => Item::Rows(is::<TableRows<'a>>(a)),
Item::Statement(a) => Item::Statement(is::<Query<'a>>(a)),
Item::Savepoint(a) => Item::Savepoint(is::<String>(a)),
Item::RollbackTo(a) => Item::RollbackTo(is::<String>(a)),
mut x @ Item::End { .. } => { if let Item::End { outcome: a, gtid: b, position: c, resume: d, descriptions: e, .. } = &mut x { is::<&mut Outcome>(a); is::<&mut Option<AnyGtid>>(b); is::<&mut &'a Position>(c); is::<&mut &'a ResumePoint>(d); is::<&mut Option<Descriptions<'a>>>(e); } x },
mut x @ Item::Progress { .. } => { if let Item::Progress { resume: a, descriptions: b, .. } = &mut x { is::<&mut &'a ResumePoint>(a); is::<&mut Option<Descriptions<'a>>>(b); } x },
mut x @ Item::Incident { .. } => { if let Item::Incident { message: a, .. } = &mut x { is::<&mut &'a [u8]>(a); } x },
Item::Other => Item::Other,
x => x,
} }
};
const _: () = { // millstream_binlog::reader::Descriptions
fn has1<'_0>(x: Descriptions<'_0>) -> impl Display { x }
fn has2<'a>(x: Descriptions<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
}
