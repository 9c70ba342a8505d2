// Written by .ci/api: do not edit.

use super::is;

mod since_44d15e7 {
use super::is;
use bitflags::iter::{Iter, IterNames};
use bytes::{Bytes, BytesMut};
use millstream_wire::{BinlogDump, BinlogStream, ByteStream, ColumnDefinition, ColumnType, Compression, ConnectOptions, Connection, Cursor, Dial, Dialer, Dialing, DumpChecksum, DumpStart, Error, Flavor, LargePackets, OkPacket, Password, ResultSet, Row, RowFormat, Rows, ServerError, ServerVersion, SessionChange, SessionChanges, SslMode, Statement, TransactionStart, TransactionState, Value, Values};
use millstream_wire::auth::{ParsecParameters};
use millstream_wire::codec::{Bitmap, Bits, LengthMark, ParseError, ParseErrorKind, Reader, Writer};
use millstream_wire::compress::{CompressedFrames, Compression as _};
use millstream_wire::connect::{Action, Certificate, Connect, Identity, Login, Session, TlsUse};
use millstream_wire::dump::{DumpEvent, DumpReader, BinlogDump as _, DumpChecksum as _, DumpStart as _};
use millstream_wire::flags::{CapabilityFlags, ColumnFlags, StatusFlags};
use millstream_wire::handshake::{HandshakeResponse41, HandshakeV10, SslRequest};
use millstream_wire::packet::{PacketCodec};
use millstream_wire::prepare::{PrepareReader, Prepared};
use millstream_wire::query::{QueryEvent, ResultReader};
use millstream_wire::response::{EofPacket, Phase, Reply, ColumnDefinition as _, ColumnType as _, OkPacket as _, Row as _, RowFormat as _, SessionChange as _, SessionChanges as _, TransactionStart as _, TransactionState as _, Value as _, Values as _};
use millstream_wire::server::{check_native_password as _, HandshakeResponse41 as _, err as _, text_row as _};
use millstream_wire::statements::{Ask, ReplicaVariable};
use std::borrow::{Cow};
use std::error::{Error as error_Error};
use std::fmt::{Binary, Debug, Display, LowerHex, Octal, UpperHex};
use std::future::{Future};
use std::hash::{Hash};
use std::io::{Result as io_Result};
use std::ops::{BitAnd, BitAndAssign, BitOr, BitOrAssign, BitXor, BitXorAssign, Not, Sub, SubAssign};
use std::path::{PathBuf};
use std::pin::{Pin};
use std::sync::{Arc};
use std::time::{Duration};
use tokio::io::{AsyncRead, AsyncWrite};
use zeroize::{Zeroizing};

const _: () = { // millstream_wire::BinlogDump
fn fields(x: BinlogDump) -> BinlogDump { match x { BinlogDump { start, server_id, replica_uuid, checksum, heartbeat, silence, non_blocking, register, semi_sync, annotate_rows, gtid_strict, net_write_timeout } => BinlogDump { start: is::<DumpStart>(start), server_id: is::<u32>(server_id), replica_uuid: is::<String>(replica_uuid), checksum: is::<DumpChecksum>(checksum), heartbeat: is::<Duration>(heartbeat), silence: is::<Option<Duration>>(silence), non_blocking: is::<bool>(non_blocking), register: is::<bool>(register), semi_sync: is::<bool>(semi_sync), annotate_rows: is::<bool>(annotate_rows), gtid_strict: is::<bool>(gtid_strict), net_write_timeout: is::<Duration>(net_write_timeout) } } }
fn new(a: DumpStart, b: u32, c: impl Into<String>) -> BinlogDump { BinlogDump::new(a, b, c) }
fn statement(a: &BinlogDump, b: ServerVersion) -> Result<String, Error> { BinlogDump::statement(a, b) }
fn request(a: &BinlogDump, b: ServerVersion) -> Result<Vec<u8>, Error> { BinlogDump::request(a, b) }
fn silence(a: &BinlogDump, b: Option<Duration>) -> Option<Duration> { BinlogDump::silence(a, b) }
fn has1(x: BinlogDump) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::BinlogStream
fn next(a: &mut BinlogStream) -> impl Future<Output = Result<Option<Bytes>, Error>> + Send { BinlogStream::next(a) }
fn try_next(a: &mut BinlogStream) -> Result<Option<Bytes>, Error> { BinlogStream::try_next(a) }
const fn wants_ack(a: &BinlogStream) -> bool { BinlogStream::wants_ack(a) }
fn acknowledge(a: &mut BinlogStream, b: &str, c: u64) -> impl Future<Output = Result<(), Error>> + Send { BinlogStream::acknowledge(a, b, c) }
fn has1(x: BinlogStream) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::ByteStream
fn bounds<X: ByteStream>(x: X) -> impl AsyncRead + AsyncWrite + Send + Sync + Unpin { x }
};
const _: () = { // millstream_wire::ColumnDefinition
fn fields(x: ColumnDefinition) -> ColumnDefinition { match x { ColumnDefinition { schema, table, org_table, name, org_name, charset, length, column_type, flags, decimals } => ColumnDefinition { schema: is::<String>(schema), table: is::<String>(table), org_table: is::<String>(org_table), name: is::<String>(name), org_name: is::<String>(org_name), charset: is::<u16>(charset), length: is::<u32>(length), column_type: is::<ColumnType>(column_type), flags: is::<ColumnFlags>(flags), decimals: is::<u8>(decimals) } } }
fn parse(a: &[u8]) -> Result<ColumnDefinition, ParseError> { ColumnDefinition::parse(a) }
fn text(a: &str) -> ColumnDefinition { ColumnDefinition::text(a) }
fn encode(a: &ColumnDefinition) -> Vec<u8> { ColumnDefinition::encode(a) }
fn has1(x: ColumnDefinition) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::ColumnType
fn fields(x: ColumnType) -> ColumnType { match x { ColumnType(a) => ColumnType(is::<u8>(a)) } }
const fn DECIMAL() -> ColumnType { ColumnType::DECIMAL }
const fn TINY() -> ColumnType { ColumnType::TINY }
const fn SHORT() -> ColumnType { ColumnType::SHORT }
const fn LONG() -> ColumnType { ColumnType::LONG }
const fn FLOAT() -> ColumnType { ColumnType::FLOAT }
const fn DOUBLE() -> ColumnType { ColumnType::DOUBLE }
const fn NULL() -> ColumnType { ColumnType::NULL }
const fn TIMESTAMP() -> ColumnType { ColumnType::TIMESTAMP }
const fn LONGLONG() -> ColumnType { ColumnType::LONGLONG }
const fn INT24() -> ColumnType { ColumnType::INT24 }
const fn DATE() -> ColumnType { ColumnType::DATE }
const fn TIME() -> ColumnType { ColumnType::TIME }
const fn DATETIME() -> ColumnType { ColumnType::DATETIME }
const fn YEAR() -> ColumnType { ColumnType::YEAR }
const fn NEWDATE() -> ColumnType { ColumnType::NEWDATE }
const fn VARCHAR() -> ColumnType { ColumnType::VARCHAR }
const fn BIT() -> ColumnType { ColumnType::BIT }
const fn VECTOR() -> ColumnType { ColumnType::VECTOR }
const fn JSON() -> ColumnType { ColumnType::JSON }
const fn NEWDECIMAL() -> ColumnType { ColumnType::NEWDECIMAL }
const fn ENUM() -> ColumnType { ColumnType::ENUM }
const fn SET() -> ColumnType { ColumnType::SET }
const fn TINY_BLOB() -> ColumnType { ColumnType::TINY_BLOB }
const fn MEDIUM_BLOB() -> ColumnType { ColumnType::MEDIUM_BLOB }
const fn LONG_BLOB() -> ColumnType { ColumnType::LONG_BLOB }
const fn BLOB() -> ColumnType { ColumnType::BLOB }
const fn VAR_STRING() -> ColumnType { ColumnType::VAR_STRING }
const fn STRING() -> ColumnType { ColumnType::STRING }
const fn GEOMETRY() -> ColumnType { ColumnType::GEOMETRY }
fn has1(x: ColumnType) -> impl Send + Sync + Unpin + Copy + Eq + Hash + Debug { x }
};
const _: () = { // millstream_wire::Compression
fn variants(x: Compression) -> Compression {
match x {
Compression::None => Compression::None,
Compression::Zlib => Compression::Zlib,
Compression::Zstd { level } => Compression::Zstd { level: is::<u8>(level) },
x => x,
} }
fn has1(x: Compression) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::ConnectOptions
fn tcp(a: impl Into<String>, b: u16) -> ConnectOptions { ConnectOptions::tcp(a, b) }
fn unix(a: impl Into<PathBuf>) -> ConnectOptions { ConnectOptions::unix(a) }
fn dialer(a: ConnectOptions, b: Dialer) -> ConnectOptions { ConnectOptions::dialer(a, b) }
fn user(a: ConnectOptions, b: impl Into<String>) -> ConnectOptions { ConnectOptions::user(a, b) }
fn password(a: ConnectOptions, b: impl Into<Password>) -> ConnectOptions { ConnectOptions::password(a, b) }
fn database(a: ConnectOptions, b: impl Into<String>) -> ConnectOptions { ConnectOptions::database(a, b) }
fn ssl_mode(a: ConnectOptions, b: SslMode) -> ConnectOptions { ConnectOptions::ssl_mode(a, b) }
fn ssl_ca(a: ConnectOptions, b: impl Into<PathBuf>) -> ConnectOptions { ConnectOptions::ssl_ca(a, b) }
fn allow_public_key_retrieval(a: ConnectOptions, b: bool) -> ConnectOptions { ConnectOptions::allow_public_key_retrieval(a, b) }
fn server_public_key(a: ConnectOptions, b: impl Into<PathBuf>) -> ConnectOptions { ConnectOptions::server_public_key(a, b) }
fn allow_cleartext_password(a: ConnectOptions, b: bool) -> ConnectOptions { ConnectOptions::allow_cleartext_password(a, b) }
fn connect_timeout(a: ConnectOptions, b: Duration) -> ConnectOptions { ConnectOptions::connect_timeout(a, b) }
fn read_timeout(a: ConnectOptions, b: Option<Duration>) -> ConnectOptions { ConnectOptions::read_timeout(a, b) }
fn max_packet(a: ConnectOptions, b: usize) -> ConnectOptions { ConnectOptions::max_packet(a, b) }
fn large_packets(a: ConnectOptions, b: LargePackets) -> ConnectOptions { ConnectOptions::large_packets(a, b) }
fn compression(a: ConnectOptions, b: Compression) -> ConnectOptions { ConnectOptions::compression(a, b) }
fn session_tracking(a: ConnectOptions, b: bool) -> ConnectOptions { ConnectOptions::session_tracking(a, b) }
fn attribute(a: ConnectOptions, b: impl Into<String>, c: impl Into<String>) -> ConnectOptions { ConnectOptions::attribute(a, b, c) }
fn has1(x: ConnectOptions) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::Connection
fn dump(a: Connection, b: BinlogDump) -> impl Future<Output = Result<BinlogStream, Error>> + Send { Connection::dump(a, b) }
fn connect(a: &ConnectOptions) -> impl Future<Output = Result<Connection, Error>> + Send { Connection::connect(a) }
fn login<S>(a: S, b: &ConnectOptions, c: bool) -> impl Future<Output = Result<Connection, Error>> + Send where S: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static { Connection::login(a, b, c) }
fn server_version<'own>(a: &'own Connection) -> &'own str { Connection::server_version(a) }
const fn version(a: &Connection) -> ServerVersion { Connection::version(a) }
const fn connection_id(a: &Connection) -> u32 { Connection::connection_id(a) }
const fn tls(a: &Connection) -> bool { Connection::tls(a) }
const fn identity(a: &Connection) -> Identity { Connection::identity(a) }
const fn compression(a: &Connection) -> Compression { Connection::compression(a) }
const fn is_usable(a: &Connection) -> bool { Connection::is_usable(a) }
fn execute(a: &mut Connection, b: &str) -> impl Future<Output = Result<OkPacket, Error>> + Send { Connection::execute(a, b) }
fn query<'own>(a: &'own mut Connection, b: &str) -> impl Future<Output = Result<Rows<'own>, Error>> + Send { Connection::query(a, b) }
fn query_all(a: &mut Connection, b: &str) -> impl Future<Output = Result<ResultSet, Error>> + Send { Connection::query_all(a, b) }
fn ping(a: &mut Connection) -> impl Future<Output = Result<(), Error>> + Send { Connection::ping(a) }
fn close(a: Connection) -> impl Future<Output = ()> + Send { Connection::close(a) }
fn prepare(a: &mut Connection, b: &str) -> impl Future<Output = Result<Statement, Error>> + Send { Connection::prepare(a, b) }
fn execute_statement<'own>(a: &'own mut Connection, b: &Statement, c: &[Value<'_>]) -> impl Future<Output = Result<Rows<'own>, Error>> + Send { Connection::execute_statement(a, b, c) }
fn open_cursor<'own>(a: &'own mut Connection, b: &Statement, c: &[Value<'_>], d: u32) -> impl Future<Output = Result<Cursor<'own>, Error>> + Send { Connection::open_cursor(a, b, c, d) }
fn reset_statement(a: &mut Connection, b: &Statement) -> impl Future<Output = Result<(), Error>> + Send { Connection::reset_statement(a, b) }
fn close_statement(a: &mut Connection, b: Statement) -> impl Future<Output = Result<(), Error>> + Send { Connection::close_statement(a, b) }
fn has1(x: Connection) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::Cursor
fn columns<'c, 'own>(a: &'own Cursor<'c>) -> &'own [ColumnDefinition] { <Cursor<'c>>::columns(a) }
fn next<'c>(a: &mut Cursor<'c>) -> impl Future<Output = Result<Option<Row>, Error>> + Send { <Cursor<'c>>::next(a) }
fn close<'c>(a: Cursor<'c>) -> impl Future<Output = Result<(), Error>> + Send { <Cursor<'c>>::close(a) }
fn has1<'c>(x: Cursor<'c>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::Dial
fn bounds<X: Dial>(x: X) -> impl Send + Sync { x }
fn dial<'a, X: Dial>(a: &'a X, b: &'a str, c: u16) -> Dialing<'a> { X::dial(a, b, c) }
#[derive(Clone, Debug, Default)]
struct Own;
impl Dial for Own {
fn dial<'a>(self: &'a Self, b: &'a str, c: u16) -> Dialing<'a> { unreachable!() }
}
};
const _: () = { // millstream_wire::Dialer
fn new(a: Arc<dyn Dial>) -> Dialer { Dialer::new(a) }
fn dial(a: &Dialer, b: &str, c: u16) -> impl Future<Output = io_Result<Box<dyn ByteStream>>> + Send { Dialer::dial(a, b, c) }
fn has1(x: Dialer) -> impl Send + Sync + Unpin + Clone + Default + Debug { x }
};
const _: () = { // millstream_wire::Dialing
fn alias<'a>(x: Dialing<'a>) -> Pin<Box<dyn Future<Output = io_Result<Box<dyn ByteStream>>> + Send + 'a>> { x }
};
const _: () = { // millstream_wire::DumpChecksum
fn variants(x: DumpChecksum) -> DumpChecksum {
match x {
DumpChecksum::Crc32 => DumpChecksum::Crc32,
DumpChecksum::None => DumpChecksum::None,
DumpChecksum::Undeclared => DumpChecksum::Undeclared,
x => x,
} }
fn has1(x: DumpChecksum) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Default { x }
};
const _: () = { // millstream_wire::DumpStart
fn variants(x: DumpStart) -> DumpStart {
match x {
DumpStart::Gtid(a) => DumpStart::Gtid(is::<Vec<u8>>(a)),
DumpStart::MariaGtid(a) => DumpStart::MariaGtid(is::<String>(a)),
DumpStart::Position { file, position } => DumpStart::Position { file: is::<String>(file), position: is::<u64>(position) },
x => x,
} }
fn has1(x: DumpStart) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::Error
fn server_error<'own>(a: &'own Error) -> Option<&'own ServerError> { Error::server_error(a) }
fn is_auth(a: &Error) -> bool { Error::is_auth(a) }
fn is_access_denied(a: &Error) -> bool { Error::is_access_denied(a) }
fn is_transport(a: &Error) -> bool { Error::is_transport(a) }
fn is_connect(a: &Error) -> bool { Error::is_connect(a) }
fn is_tls(a: &Error) -> bool { Error::is_tls(a) }
fn is_duplicate_replica(a: &Error) -> bool { Error::is_duplicate_replica(a) }
fn is_position_lost(a: &Error) -> bool { Error::is_position_lost(a) }
fn is_purged(a: &Error) -> bool { Error::is_purged(a) }
fn is_bad_position(a: &Error) -> bool { Error::is_bad_position(a) }
fn is_diverged(a: &Error) -> bool { Error::is_diverged(a) }
fn is_checksum_undeclared(a: &Error) -> bool { Error::is_checksum_undeclared(a) }
fn is_file_request(a: &Error) -> bool { Error::is_file_request(a) }
fn is_retryable(a: &Error) -> bool { Error::is_retryable(a) }
fn is_connection_usable(a: &Error) -> bool { Error::is_connection_usable(a) }
fn has1(x: Error) -> impl Send + Sync + Unpin + Debug + Display + error_Error + From<ParseError> { x }
};
const _: () = { // millstream_wire::Flavor
fn variants(x: Flavor) -> Flavor {
match x {
Flavor::MySql => Flavor::MySql,
Flavor::MariaDb => Flavor::MariaDb,
x => x,
} }
fn has1(x: Flavor) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_wire::LargePackets
fn over(a: usize) -> LargePackets { LargePackets::over(a) }
fn patience(a: LargePackets, b: Duration) -> LargePackets { LargePackets::patience(a, b) }
fn has1(x: LargePackets) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::OkPacket
fn fields(x: OkPacket) -> OkPacket { match x { OkPacket { affected_rows, last_insert_id, status, warnings, info, changes } => OkPacket { affected_rows: is::<u64>(affected_rows), last_insert_id: is::<u64>(last_insert_id), status: is::<StatusFlags>(status), warnings: is::<u16>(warnings), info: is::<String>(info), changes: is::<SessionChanges>(changes) } } }
fn parse(a: &[u8], b: CapabilityFlags) -> Result<OkPacket, ParseError> { OkPacket::parse(a, b) }
fn encode(a: &OkPacket) -> Vec<u8> { OkPacket::encode(a) }
fn encode_end_of_rows(a: &OkPacket) -> Vec<u8> { OkPacket::encode_end_of_rows(a) }
fn has1(x: OkPacket) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::Password
fn new(a: impl Into<Vec<u8>>) -> Password { Password::new(a) }
fn expose<'own>(a: &'own Password) -> &'own [u8] { Password::expose(a) }
fn is_empty(a: &Password) -> bool { Password::is_empty(a) }
fn has1(x: Password) -> impl Send + Sync + Unpin + Clone + Default + for<'any> From<&'any str> + From<String> + Debug { x }
};
const _: () = { // millstream_wire::ResultSet
fn columns<'own>(a: &'own ResultSet) -> &'own [String] { ResultSet::columns(a) }
fn rows<'own>(a: &'own ResultSet) -> &'own [Vec<Option<Vec<u8>>>] { ResultSet::rows(a) }
fn len(a: &ResultSet) -> usize { ResultSet::len(a) }
fn is_empty(a: &ResultSet) -> bool { ResultSet::is_empty(a) }
fn column(a: &ResultSet, b: &str) -> Option<usize> { ResultSet::column(a, b) }
fn value<'own>(a: &'own ResultSet, b: usize, c: &str) -> Option<&'own [u8]> { ResultSet::value(a, b, c) }
fn text<'own>(a: &'own ResultSet, b: usize, c: &str) -> Option<&'own str> { ResultSet::text(a, b, c) }
fn scalar<'own>(a: &'own ResultSet) -> Option<&'own str> { ResultSet::scalar(a) }
fn has1(x: ResultSet) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::Row
const fn new(a: Bytes, b: Arc<[ColumnDefinition]>, c: RowFormat) -> Row { Row::new(a, b, c) }
fn columns<'own>(a: &'own Row) -> &'own [ColumnDefinition] { Row::columns(a) }
const fn format(a: &Row) -> RowFormat { Row::format(a) }
const fn packet<'own>(a: &'own Row) -> &'own Bytes { Row::packet(a) }
fn values<'own>(a: &'own Row) -> Values<'own> { Row::values(a) }
fn texts<'own>(a: &'own Row) -> impl Iterator<Item = Result<Option<&'own [u8]>, ParseError>> + 'own { Row::texts(a) }
fn has1(x: Row) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::RowFormat
fn variants(x: RowFormat) -> RowFormat {
match x {
RowFormat::Text => RowFormat::Text,
RowFormat::Binary => RowFormat::Binary,
x => x,
} }
fn has1(x: RowFormat) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::Rows
fn columns<'c, 'own>(a: &'own Rows<'c>) -> &'own [ColumnDefinition] { <Rows<'c>>::columns(a) }
fn next<'c>(a: &mut Rows<'c>) -> impl Future<Output = Result<Option<Row>, Error>> + Send { <Rows<'c>>::next(a) }
fn next_result<'c>(a: &mut Rows<'c>) -> impl Future<Output = Result<bool, Error>> + Send { <Rows<'c>>::next_result(a) }
const fn end<'c, 'own>(a: &'own Rows<'c>) -> Option<&'own OkPacket> { <Rows<'c>>::end(a) }
fn has1<'c>(x: Rows<'c>) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::ServerError
fn fields(x: &mut ServerError) { is::<&mut u16>(&mut x.code); is::<&mut [u8; 5]>(&mut x.sqlstate); is::<&mut String>(&mut x.message);  }
fn sqlstate<'own>(a: &'own ServerError) -> &'own str { ServerError::sqlstate(a) }
fn has1(x: ServerError) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_wire::ServerVersion
fn fields(x: ServerVersion) -> ServerVersion { match x { ServerVersion { flavor, major, minor, patch } => ServerVersion { flavor: is::<Flavor>(flavor), major: is::<u16>(major), minor: is::<u16>(minor), patch: is::<u16>(patch) } } }
fn parse(a: &str) -> ServerVersion { ServerVersion::parse(a) }
fn from_greeting(a: &str, b: CapabilityFlags) -> ServerVersion { ServerVersion::from_greeting(a, b) }
const fn is_mariadb(a: ServerVersion) -> bool { ServerVersion::is_mariadb(a) }
fn is_at_least(a: ServerVersion, b: Flavor, c: (u16, u16, u16)) -> bool { ServerVersion::is_at_least(a, b, c) }
fn has1(x: ServerVersion) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display { x }
};
const _: () = { // millstream_wire::SessionChange
fn variants<'a>(x: SessionChange<'a>) -> SessionChange<'a> {
match x {
SessionChange::SystemVariable { name, value } => SessionChange::SystemVariable { name: is::<Cow<'a, str>>(name), value: is::<Cow<'a, str>>(value) },
SessionChange::Schema(a) => SessionChange::Schema(is::<Cow<'a, str>>(a)),
SessionChange::StateChanged(a) => SessionChange::StateChanged(is::<bool>(a)),
SessionChange::Gtids(a) => SessionChange::Gtids(is::<Cow<'a, str>>(a)),
SessionChange::TransactionCharacteristics(a) => SessionChange::TransactionCharacteristics(is::<Cow<'a, str>>(a)),
SessionChange::TransactionState(a) => SessionChange::TransactionState(is::<TransactionState>(a)),
SessionChange::Other { kind, data } => SessionChange::Other { kind: is::<u8>(kind), data: is::<&'a [u8]>(data) },
x => x,
} }
fn has1<'a>(x: SessionChange<'a>) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::SessionChanges
fn is_empty(a: &SessionChanges) -> bool { SessionChanges::is_empty(a) }
fn iter<'own>(a: &'own SessionChanges) -> impl Iterator<Item = SessionChange<'own>> + 'own { SessionChanges::iter(a) }
fn gtids<'own>(a: &'own SessionChanges) -> Option<Cow<'own, str>> { SessionChanges::gtids(a) }
fn has1(x: SessionChanges) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::SslMode
fn variants(x: SslMode) -> SslMode {
match x {
SslMode::Disabled => SslMode::Disabled,
SslMode::Preferred => SslMode::Preferred,
SslMode::Required => SslMode::Required,
SslMode::VerifyCa => SslMode::VerifyCa,
SslMode::VerifyIdentity => SslMode::VerifyIdentity,
x => x,
} }
fn has1(x: SslMode) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::Statement
const fn params(a: &Statement) -> u16 { Statement::params(a) }
fn columns<'own>(a: &'own Statement) -> &'own [ColumnDefinition] { Statement::columns(a) }
fn has1(x: Statement) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::TransactionStart
fn variants(x: TransactionStart) -> TransactionStart {
match x {
TransactionStart::None => TransactionStart::None,
TransactionStart::Explicit => TransactionStart::Explicit,
TransactionStart::Implicit => TransactionStart::Implicit,
x => x,
} }
fn has1(x: TransactionStart) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::TransactionState
fn fields(x: TransactionState) -> TransactionState { match x { TransactionState { start, read_unsafe, read, wrote_unsafe, wrote, unsafe_statement, sent_rows, locked_tables } => TransactionState { start: is::<TransactionStart>(start), read_unsafe: is::<bool>(read_unsafe), read: is::<bool>(read), wrote_unsafe: is::<bool>(wrote_unsafe), wrote: is::<bool>(wrote), unsafe_statement: is::<bool>(unsafe_statement), sent_rows: is::<bool>(sent_rows), locked_tables: is::<bool>(locked_tables) } } }
fn has1(x: TransactionState) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::Value
fn variants<'a>(x: Value<'a>) -> Value<'a> {
match x {
Value::Null => Value::Null,
Value::Int(a) => Value::Int(is::<i64>(a)),
Value::UInt(a) => Value::UInt(is::<u64>(a)),
Value::Float(a) => Value::Float(is::<f32>(a)),
Value::Double(a) => Value::Double(is::<f64>(a)),
Value::Bytes(a) => Value::Bytes(is::<&'a [u8]>(a)),
Value::Text(a) => Value::Text(is::<&'a str>(a)),
Value::Date { year, month, day } => Value::Date { year: is::<u16>(year), month: is::<u8>(month), day: is::<u8>(day) },
Value::DateTime { year, month, day, hour, minute, second, micros } => Value::DateTime { year: is::<u16>(year), month: is::<u8>(month), day: is::<u8>(day), hour: is::<u8>(hour), minute: is::<u8>(minute), second: is::<u8>(second), micros: is::<u32>(micros) },
Value::Time { negative, days, hours, minutes, seconds, micros } => Value::Time { negative: is::<bool>(negative), days: is::<u32>(days), hours: is::<u8>(hours), minutes: is::<u8>(minutes), seconds: is::<u8>(seconds), micros: is::<u32>(micros) },
x => x,
} }
fn has1<'a>(x: Value<'a>) -> impl Send + Sync + Unpin + Copy + Debug + PartialEq { x }
};
const _: () = { // millstream_wire::Values
fn new<'a>(a: &'a [u8], b: &'a [ColumnDefinition], c: RowFormat) -> Values<'a> { <Values<'a>>::new(a, b, c) }
fn has1<'a>(x: Values<'a>) -> impl Send + Sync + Unpin + Clone + Debug + Iterator<Item = Result<Value<'a>, ParseError>> { x }
};
const _: () = { // millstream_wire::auth::CHALLENGE_LEN
const C: usize = millstream_wire::auth::CHALLENGE_LEN;
};
const _: () = { // millstream_wire::auth::CLIENT_NONCE_LEN
const C: usize = millstream_wire::auth::CLIENT_NONCE_LEN;
};
const _: () = { // millstream_wire::auth::ParsecParameters
fn fields(x: ParsecParameters) -> ParsecParameters { match x { ParsecParameters { factor, salt } => ParsecParameters { factor: is::<u8>(factor), salt: is::<[u8; 18]>(salt) } } }
fn parse(a: &[u8]) -> Result<ParsecParameters, ParseError> { ParsecParameters::parse(a) }
fn has1(x: ParsecParameters) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::auth::caching_sha2
fn scramble(a: &[u8], b: &[u8; 20]) -> [u8; 32] { millstream_wire::auth::caching_sha2(a, b) }
};
const _: () = { // millstream_wire::auth::check_native_password
fn check(a: &[u8], b: &[u8; 20], c: &[u8]) -> bool { millstream_wire::auth::check_native_password(a, b, c) }
};
const _: () = { // millstream_wire::auth::ed25519
fn sign(a: &[u8], b: &[u8; 32]) -> [u8; 64] { millstream_wire::auth::ed25519(a, b) }
};
const _: () = { // millstream_wire::auth::native_password
fn scramble(a: &[u8], b: &[u8; 20]) -> [u8; 20] { millstream_wire::auth::native_password(a, b) }
};
const _: () = { // millstream_wire::auth::parsec
fn answer(a: &[u8], b: &ParsecParameters, c: &[u8; 32], d: &[u8; 32]) -> (Vec<u8>, Vec<u8>) { millstream_wire::auth::parsec(a, b, c, d) }
};
const _: () = { // millstream_wire::codec::Bitmap
const fn new<'a>(a: &'a [u8]) -> Bitmap<'a> { <Bitmap<'a>>::new(a) }
const fn byte_len<'a>(a: usize) -> usize { <Bitmap<'a>>::byte_len(a) }
fn is_set<'a>(a: &Bitmap<'a>, b: usize) -> bool { <Bitmap<'a>>::is_set(a, b) }
fn next_set<'a>(a: &Bitmap<'a>, b: usize) -> Option<usize> { <Bitmap<'a>>::next_set(a, b) }
fn is_full<'a>(a: &Bitmap<'a>, b: usize) -> bool { <Bitmap<'a>>::is_full(a, b) }
fn is_clear<'a>(a: &Bitmap<'a>, b: usize) -> bool { <Bitmap<'a>>::is_clear(a, b) }
fn count_ones<'a>(a: &Bitmap<'a>, b: usize) -> usize { <Bitmap<'a>>::count_ones(a, b) }
fn bits<'a>(a: &Bitmap<'a>) -> Bits<'a> { <Bitmap<'a>>::bits(a) }
const fn as_bytes<'a>(a: &Bitmap<'a>) -> &'a [u8] { <Bitmap<'a>>::as_bytes(a) }
fn has1<'a>(x: Bitmap<'a>) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::codec::Bits
fn has1<'_0>(x: Bits<'_0>) -> impl Iterator<Item = bool> { x }
fn has2<'a>(x: Bits<'a>) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::codec::LengthMark
fn has1(x: LengthMark) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::codec::ParseError
fn fields(x: ParseError) -> ParseError { match x { ParseError { field, kind, left } => ParseError { field: is::<&'static str>(field), kind: is::<ParseErrorKind>(kind), left: is::<u32>(left) } } }
fn new(a: &'static str, b: ParseErrorKind, c: usize) -> ParseError { ParseError::new(a, b, c) }
fn has1(x: Error) -> impl From<ParseError> { x }
fn has2(x: ParseError) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Display + error_Error { x }
};
const _: () = { // millstream_wire::codec::ParseErrorKind
fn variants(x: ParseErrorKind) -> ParseErrorKind {
match x {
ParseErrorKind::Short { need } => ParseErrorKind::Short { need: is::<u32>(need) },
ParseErrorKind::Trailing => ParseErrorKind::Trailing,
ParseErrorKind::BadLength => ParseErrorKind::BadLength,
ParseErrorKind::BadTag(a) => ParseErrorKind::BadTag(is::<u8>(a)),
ParseErrorKind::BadUtf8 => ParseErrorKind::BadUtf8,
ParseErrorKind::BadText => ParseErrorKind::BadText,
ParseErrorKind::Unsupported => ParseErrorKind::Unsupported,
ParseErrorKind::Limit => ParseErrorKind::Limit,
x => x,
} }
fn has1(x: ParseErrorKind) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::codec::Reader
const fn new<'a>(a: &'a [u8]) -> Reader<'a> { <Reader<'a>>::new(a) }
const fn left<'a>(a: &Reader<'a>) -> usize { <Reader<'a>>::left(a) }
const fn is_empty<'a>(a: &Reader<'a>) -> bool { <Reader<'a>>::is_empty(a) }
const fn peek<'a>(a: &Reader<'a>) -> &'a [u8] { <Reader<'a>>::peek(a) }
fn peek_u8<'a>(a: &Reader<'a>) -> Option<u8> { <Reader<'a>>::peek_u8(a) }
fn error<'a>(a: &Reader<'a>, b: &'static str, c: ParseErrorKind) -> ParseError { <Reader<'a>>::error(a, b, c) }
fn bytes<'a>(a: &mut Reader<'a>, b: usize, c: &'static str) -> Result<&'a [u8], ParseError> { <Reader<'a>>::bytes(a, b, c) }
fn array<'a, const N: usize>(a: &mut Reader<'a>, b: &'static str) -> Result<[u8; N], ParseError> { <Reader<'a>>::array(a, b) }
fn skip<'a>(a: &mut Reader<'a>, b: usize, c: &'static str) -> Result<(), ParseError> { <Reader<'a>>::skip(a, b, c) }
fn rest<'a>(a: &mut Reader<'a>) -> &'a [u8] { <Reader<'a>>::rest(a) }
fn sub<'a>(a: &mut Reader<'a>, b: usize, c: &'static str) -> Result<Reader<'a>, ParseError> { <Reader<'a>>::sub(a, b, c) }
fn finish<'a>(a: Reader<'a>, b: &'static str) -> Result<(), ParseError> { <Reader<'a>>::finish(a, b) }
fn u8<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<u8, ParseError> { <Reader<'a>>::u8(a, b) }
fn u16_le<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<u16, ParseError> { <Reader<'a>>::u16_le(a, b) }
fn u24_le<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<u32, ParseError> { <Reader<'a>>::u24_le(a, b) }
fn u32_le<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<u32, ParseError> { <Reader<'a>>::u32_le(a, b) }
fn u48_le<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<u64, ParseError> { <Reader<'a>>::u48_le(a, b) }
fn u64_le<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<u64, ParseError> { <Reader<'a>>::u64_le(a, b) }
fn uint_le<'a>(a: &mut Reader<'a>, b: usize, c: &'static str) -> Result<u64, ParseError> { <Reader<'a>>::uint_le(a, b, c) }
fn uint_be<'a>(a: &mut Reader<'a>, b: usize, c: &'static str) -> Result<u64, ParseError> { <Reader<'a>>::uint_be(a, b, c) }
fn lenenc<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<u64, ParseError> { <Reader<'a>>::lenenc(a, b) }
fn lenenc_len<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<usize, ParseError> { <Reader<'a>>::lenenc_len(a, b) }
fn lenenc_bytes<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<&'a [u8], ParseError> { <Reader<'a>>::lenenc_bytes(a, b) }
fn nul_bytes<'a>(a: &mut Reader<'a>, b: &'static str) -> Result<&'a [u8], ParseError> { <Reader<'a>>::nul_bytes(a, b) }
fn str<'a>(a: &mut Reader<'a>, b: usize, c: &'static str) -> Result<&'a str, ParseError> { <Reader<'a>>::str(a, b, c) }
fn parse<'a, O, E: Into<ParseError>>(a: &mut Reader<'a>, b: &'static str, c: impl FnOnce(&'a [u8]) -> Result<(&'a [u8], O), E>) -> Result<O, ParseError> { <Reader<'a>>::parse(a, b, c) }
fn has1<'a>(x: Reader<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_wire::codec::Writer
const fn new() -> Writer { Writer::new() }
fn into_bytes(a: Writer) -> Vec<u8> { Writer::into_bytes(a) }
fn len(a: &Writer) -> usize { Writer::len(a) }
fn is_empty(a: &Writer) -> bool { Writer::is_empty(a) }
fn u8<'own>(a: &'own mut Writer, b: u8) -> &'own mut Writer { Writer::u8(a, b) }
fn u16_le<'own>(a: &'own mut Writer, b: u16) -> &'own mut Writer { Writer::u16_le(a, b) }
fn u32_le<'own>(a: &'own mut Writer, b: u32) -> &'own mut Writer { Writer::u32_le(a, b) }
fn u64_le<'own>(a: &'own mut Writer, b: u64) -> &'own mut Writer { Writer::u64_le(a, b) }
fn bytes<'own>(a: &'own mut Writer, b: &[u8]) -> &'own mut Writer { Writer::bytes(a, b) }
fn zeros<'own>(a: &'own mut Writer, b: usize) -> &'own mut Writer { Writer::zeros(a, b) }
fn nul_bytes<'own>(a: &'own mut Writer, b: &[u8]) -> &'own mut Writer { Writer::nul_bytes(a, b) }
fn lenenc<'own>(a: &'own mut Writer, b: u64) -> &'own mut Writer { Writer::lenenc(a, b) }
fn lenenc_bytes<'own>(a: &'own mut Writer, b: &[u8]) -> &'own mut Writer { Writer::lenenc_bytes(a, b) }
fn mark_u32_le(a: &mut Writer) -> LengthMark { Writer::mark_u32_le(a) }
fn fill_u32_le(a: &mut Writer, b: LengthMark) -> () { Writer::fill_u32_le(a, b) }
fn has1(x: Writer) -> impl Send + Sync + Unpin + Debug + Default { x }
};
const _: () = { // millstream_wire::command::DUMP_ANNOTATE_ROWS
const C: u16 = millstream_wire::command::DUMP_ANNOTATE_ROWS;
};
const _: () = { // millstream_wire::command::DUMP_HEARTBEAT_V2
const C: u16 = millstream_wire::command::DUMP_HEARTBEAT_V2;
};
const _: () = { // millstream_wire::command::DUMP_NON_BLOCK
const C: u16 = millstream_wire::command::DUMP_NON_BLOCK;
};
const _: () = { // millstream_wire::command::acknowledge
fn acknowledge(a: &str, b: u64) -> Vec<u8> { millstream_wire::command::acknowledge(a, b) }
};
const _: () = { // millstream_wire::command::binlog_dump
fn binlog_dump(a: &str, b: u64, c: u16, d: u32) -> Result<Vec<u8>, Error> { millstream_wire::command::binlog_dump(a, b, c, d) }
};
const _: () = { // millstream_wire::command::binlog_dump_gtid
fn binlog_dump_gtid(a: &[u8], b: u16, c: u32) -> Vec<u8> { millstream_wire::command::binlog_dump_gtid(a, b, c) }
};
const _: () = { // millstream_wire::command::close_statement
fn close_statement(a: u32) -> Vec<u8> { millstream_wire::command::close_statement(a) }
};
const _: () = { // millstream_wire::command::execute
fn execute(a: u32, b: &[Value<'_>]) -> Vec<u8> { millstream_wire::command::execute(a, b) }
};
const _: () = { // millstream_wire::command::execute_with_cursor
fn execute_with_cursor(a: u32, b: &[Value<'_>]) -> Vec<u8> { millstream_wire::command::execute_with_cursor(a, b) }
};
const _: () = { // millstream_wire::command::fetch
fn fetch(a: u32, b: u32) -> Vec<u8> { millstream_wire::command::fetch(a, b) }
};
const _: () = { // millstream_wire::command::no_file
const fn no_file() -> [u8; 0] { millstream_wire::command::no_file() }
};
const _: () = { // millstream_wire::command::ping
fn ping() -> Vec<u8> { millstream_wire::command::ping() }
};
const _: () = { // millstream_wire::command::prepare
fn prepare(a: &[u8]) -> Vec<u8> { millstream_wire::command::prepare(a) }
};
const _: () = { // millstream_wire::command::query
fn query(a: &[u8]) -> Vec<u8> { millstream_wire::command::query(a) }
};
const _: () = { // millstream_wire::command::quit
fn quit() -> Vec<u8> { millstream_wire::command::quit() }
};
const _: () = { // millstream_wire::command::register_replica
fn register_replica(a: u32) -> Vec<u8> { millstream_wire::command::register_replica(a) }
};
const _: () = { // millstream_wire::command::reset_statement
fn reset_statement(a: u32) -> Vec<u8> { millstream_wire::command::reset_statement(a) }
};
const _: () = { // millstream_wire::compress::CompressedFrames
fn new(a: Compression) -> Result<CompressedFrames, Error> { CompressedFrames::new(a) }
fn begin_command(a: &mut CompressedFrames) -> () { CompressedFrames::begin_command(a) }
fn skip_order_check(a: &mut CompressedFrames) -> () { CompressedFrames::skip_order_check(a) }
fn encode(a: &mut CompressedFrames, b: &[u8], c: &mut Vec<u8>) -> () { CompressedFrames::encode(a, b, c) }
fn encode_apart(a: &mut CompressedFrames, b: &[u8], c: &mut Vec<u8>) -> () { CompressedFrames::encode_apart(a, b, c) }
fn decode(a: &mut CompressedFrames, b: &mut BytesMut, c: &mut BytesMut) -> Result<bool, Error> { CompressedFrames::decode(a, b, c) }
fn needed(a: &CompressedFrames, b: &[u8]) -> usize { CompressedFrames::needed(a, b) }
fn has1(x: CompressedFrames) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::compress::HEADER_LEN
const C: usize = millstream_wire::compress::HEADER_LEN;
};
const _: () = { // millstream_wire::connect::Action
fn variants(x: Action) -> Action {
match x {
Action::Send(a) => Action::Send(is::<Zeroizing<Vec<u8>>>(a)),
Action::StartTls(a) => Action::StartTls(is::<Vec<u8>>(a)),
Action::Encrypt { public_key_pem, plaintext } => Action::Encrypt { public_key_pem: is::<Vec<u8>>(public_key_pem), plaintext: is::<Zeroizing<Vec<u8>>>(plaintext) },
Action::Wait => Action::Wait,
Action::Done(a) => Action::Done(is::<Session>(a)),
x => x,
} }
fn has1(x: Action) -> impl Send + Sync + Unpin { x }
};
const _: () = { // millstream_wire::connect::Certificate
fn variants(x: Certificate) -> Certificate {
match x {
Certificate::Verified => Certificate::Verified,
Certificate::Unchecked { sha256 } => Certificate::Unchecked { sha256: is::<[u8; 32]>(sha256) },
Certificate::ToBeProven { sha256 } => Certificate::ToBeProven { sha256: is::<[u8; 32]>(sha256) },
x => x,
} }
fn has1(x: Certificate) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::connect::Connect
fn new(a: Login) -> Result<Connect, Error> { Connect::new(a) }
fn handle(a: &mut Connect, b: &[u8]) -> Result<Action, Error> { Connect::handle(a, b) }
fn tls_ready(a: &mut Connect, b: Certificate) -> Result<Action, Error> { Connect::tls_ready(a, b) }
fn encrypted(a: &mut Connect, b: Vec<u8>) -> Result<Action, Error> { Connect::encrypted(a, b) }
fn plugin(a: &Connect) -> Option<&'static str> { Connect::plugin(a) }
fn has1(x: Connect) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::connect::Identity
fn variants(x: Identity) -> Identity {
match x {
Identity::Unknown => Identity::Unknown,
Identity::Certificate => Identity::Certificate,
Identity::Password => Identity::Password,
x => x,
} }
fn has1(x: Identity) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::connect::Login
fn fields(x: Login) -> Login { match x { Login { user, password, database, tls, local, allow_public_key_retrieval, server_public_key, allow_cleartext_password, client_nonce, max_packet, compression, session_track, attributes } => Login { user: is::<String>(user), password: is::<Password>(password), database: is::<Option<String>>(database), tls: is::<TlsUse>(tls), local: is::<bool>(local), allow_public_key_retrieval: is::<bool>(allow_public_key_retrieval), server_public_key: is::<Option<Vec<u8>>>(server_public_key), allow_cleartext_password: is::<bool>(allow_cleartext_password), client_nonce: is::<Option<[u8; 32]>>(client_nonce), max_packet: is::<u32>(max_packet), compression: is::<Compression>(compression), session_track: is::<bool>(session_track), attributes: is::<Vec<(String, String)>>(attributes) } } }
fn has1(x: Login) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_wire::connect::Session
fn fields(x: &mut Session) { is::<&mut String>(&mut x.server_version); is::<&mut ServerVersion>(&mut x.version); is::<&mut u32>(&mut x.connection_id); is::<&mut CapabilityFlags>(&mut x.capabilities); is::<&mut StatusFlags>(&mut x.status); is::<&mut bool>(&mut x.tls); is::<&mut Identity>(&mut x.identity); is::<&mut Compression>(&mut x.compression);  }
fn has1(x: Session) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::connect::TlsUse
fn variants(x: TlsUse) -> TlsUse {
match x {
TlsUse::Never => TlsUse::Never,
TlsUse::IfOffered => TlsUse::IfOffered,
TlsUse::Always => TlsUse::Always,
x => x,
} }
fn has1(x: TlsUse) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::dump::DumpEvent
fn fields(x: DumpEvent) -> DumpEvent { match x { DumpEvent { bytes, wants_ack } => DumpEvent { bytes: is::<Bytes>(bytes), wants_ack: is::<bool>(wants_ack) } } }
fn has1(x: DumpEvent) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::dump::DumpReader
const fn new(a: bool, b: bool) -> DumpReader { DumpReader::new(a, b) }
const fn is_ended(a: &DumpReader) -> bool { DumpReader::is_ended(a) }
fn handle(a: &mut DumpReader, b: Bytes) -> Result<Option<DumpEvent>, Error> { DumpReader::handle(a, b) }
fn has1(x: DumpReader) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::flags::CapabilityFlags
const fn LONG_PASSWORD() -> CapabilityFlags { CapabilityFlags::LONG_PASSWORD }
const fn FOUND_ROWS() -> CapabilityFlags { CapabilityFlags::FOUND_ROWS }
const fn LONG_FLAG() -> CapabilityFlags { CapabilityFlags::LONG_FLAG }
const fn CONNECT_WITH_DB() -> CapabilityFlags { CapabilityFlags::CONNECT_WITH_DB }
const fn COMPRESS() -> CapabilityFlags { CapabilityFlags::COMPRESS }
const fn LOCAL_FILES() -> CapabilityFlags { CapabilityFlags::LOCAL_FILES }
const fn PROTOCOL_41() -> CapabilityFlags { CapabilityFlags::PROTOCOL_41 }
const fn SSL() -> CapabilityFlags { CapabilityFlags::SSL }
const fn TRANSACTIONS() -> CapabilityFlags { CapabilityFlags::TRANSACTIONS }
const fn SECURE_CONNECTION() -> CapabilityFlags { CapabilityFlags::SECURE_CONNECTION }
const fn MULTI_STATEMENTS() -> CapabilityFlags { CapabilityFlags::MULTI_STATEMENTS }
const fn MULTI_RESULTS() -> CapabilityFlags { CapabilityFlags::MULTI_RESULTS }
const fn PS_MULTI_RESULTS() -> CapabilityFlags { CapabilityFlags::PS_MULTI_RESULTS }
const fn PLUGIN_AUTH() -> CapabilityFlags { CapabilityFlags::PLUGIN_AUTH }
const fn CONNECT_ATTRS() -> CapabilityFlags { CapabilityFlags::CONNECT_ATTRS }
const fn PLUGIN_AUTH_LENENC() -> CapabilityFlags { CapabilityFlags::PLUGIN_AUTH_LENENC }
const fn SESSION_TRACK() -> CapabilityFlags { CapabilityFlags::SESSION_TRACK }
const fn DEPRECATE_EOF() -> CapabilityFlags { CapabilityFlags::DEPRECATE_EOF }
const fn ZSTD_COMPRESSION() -> CapabilityFlags { CapabilityFlags::ZSTD_COMPRESSION }
const fn QUERY_ATTRIBUTES() -> CapabilityFlags { CapabilityFlags::QUERY_ATTRIBUTES }
const fn MULTI_FACTOR_AUTHENTICATION() -> CapabilityFlags { CapabilityFlags::MULTI_FACTOR_AUTHENTICATION }
const fn empty() -> CapabilityFlags { CapabilityFlags::empty() }
const fn all() -> CapabilityFlags { CapabilityFlags::all() }
const fn bits(a: &CapabilityFlags) -> u32 { CapabilityFlags::bits(a) }
const fn from_bits(a: u32) -> Option<CapabilityFlags> { CapabilityFlags::from_bits(a) }
const fn from_bits_truncate(a: u32) -> CapabilityFlags { CapabilityFlags::from_bits_truncate(a) }
const fn from_bits_retain(a: u32) -> CapabilityFlags { CapabilityFlags::from_bits_retain(a) }
fn from_name(a: &str) -> Option<CapabilityFlags> { CapabilityFlags::from_name(a) }
const fn is_empty(a: &CapabilityFlags) -> bool { CapabilityFlags::is_empty(a) }
const fn is_all(a: &CapabilityFlags) -> bool { CapabilityFlags::is_all(a) }
const fn intersects(a: &CapabilityFlags, b: CapabilityFlags) -> bool { CapabilityFlags::intersects(a, b) }
const fn contains(a: &CapabilityFlags, b: CapabilityFlags) -> bool { CapabilityFlags::contains(a, b) }
fn insert(a: &mut CapabilityFlags, b: CapabilityFlags) -> () { CapabilityFlags::insert(a, b) }
fn remove(a: &mut CapabilityFlags, b: CapabilityFlags) -> () { CapabilityFlags::remove(a, b) }
fn toggle(a: &mut CapabilityFlags, b: CapabilityFlags) -> () { CapabilityFlags::toggle(a, b) }
fn set(a: &mut CapabilityFlags, b: CapabilityFlags, c: bool) -> () { CapabilityFlags::set(a, b, c) }
const fn intersection(a: CapabilityFlags, b: CapabilityFlags) -> CapabilityFlags { CapabilityFlags::intersection(a, b) }
const fn union(a: CapabilityFlags, b: CapabilityFlags) -> CapabilityFlags { CapabilityFlags::union(a, b) }
const fn difference(a: CapabilityFlags, b: CapabilityFlags) -> CapabilityFlags { CapabilityFlags::difference(a, b) }
const fn symmetric_difference(a: CapabilityFlags, b: CapabilityFlags) -> CapabilityFlags { CapabilityFlags::symmetric_difference(a, b) }
const fn complement(a: CapabilityFlags) -> CapabilityFlags { CapabilityFlags::complement(a) }
const fn iter(a: &CapabilityFlags) -> Iter<CapabilityFlags> { CapabilityFlags::iter(a) }
const fn iter_names(a: &CapabilityFlags) -> IterNames<CapabilityFlags> { CapabilityFlags::iter_names(a) }
fn has1(x: CapabilityFlags) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Default + Binary + Octal + LowerHex + UpperHex + BitOr<Output = CapabilityFlags> + BitOrAssign + BitXor<Output = CapabilityFlags> + BitXorAssign + BitAnd<Output = CapabilityFlags> + BitAndAssign + Sub<Output = CapabilityFlags> + SubAssign + Not<Output = CapabilityFlags> + Extend<CapabilityFlags> + FromIterator<CapabilityFlags> + IntoIterator<Item = CapabilityFlags, IntoIter = Iter<CapabilityFlags>> { x }
};
const _: () = { // millstream_wire::flags::ColumnFlags
const fn NOT_NULL() -> ColumnFlags { ColumnFlags::NOT_NULL }
const fn PRI_KEY() -> ColumnFlags { ColumnFlags::PRI_KEY }
const fn BLOB() -> ColumnFlags { ColumnFlags::BLOB }
const fn UNSIGNED() -> ColumnFlags { ColumnFlags::UNSIGNED }
const fn ZEROFILL() -> ColumnFlags { ColumnFlags::ZEROFILL }
const fn BINARY() -> ColumnFlags { ColumnFlags::BINARY }
const fn ENUM() -> ColumnFlags { ColumnFlags::ENUM }
const fn AUTO_INCREMENT() -> ColumnFlags { ColumnFlags::AUTO_INCREMENT }
const fn SET() -> ColumnFlags { ColumnFlags::SET }
const fn empty() -> ColumnFlags { ColumnFlags::empty() }
const fn all() -> ColumnFlags { ColumnFlags::all() }
const fn bits(a: &ColumnFlags) -> u16 { ColumnFlags::bits(a) }
const fn from_bits(a: u16) -> Option<ColumnFlags> { ColumnFlags::from_bits(a) }
const fn from_bits_truncate(a: u16) -> ColumnFlags { ColumnFlags::from_bits_truncate(a) }
const fn from_bits_retain(a: u16) -> ColumnFlags { ColumnFlags::from_bits_retain(a) }
fn from_name(a: &str) -> Option<ColumnFlags> { ColumnFlags::from_name(a) }
const fn is_empty(a: &ColumnFlags) -> bool { ColumnFlags::is_empty(a) }
const fn is_all(a: &ColumnFlags) -> bool { ColumnFlags::is_all(a) }
const fn intersects(a: &ColumnFlags, b: ColumnFlags) -> bool { ColumnFlags::intersects(a, b) }
const fn contains(a: &ColumnFlags, b: ColumnFlags) -> bool { ColumnFlags::contains(a, b) }
fn insert(a: &mut ColumnFlags, b: ColumnFlags) -> () { ColumnFlags::insert(a, b) }
fn remove(a: &mut ColumnFlags, b: ColumnFlags) -> () { ColumnFlags::remove(a, b) }
fn toggle(a: &mut ColumnFlags, b: ColumnFlags) -> () { ColumnFlags::toggle(a, b) }
fn set(a: &mut ColumnFlags, b: ColumnFlags, c: bool) -> () { ColumnFlags::set(a, b, c) }
const fn intersection(a: ColumnFlags, b: ColumnFlags) -> ColumnFlags { ColumnFlags::intersection(a, b) }
const fn union(a: ColumnFlags, b: ColumnFlags) -> ColumnFlags { ColumnFlags::union(a, b) }
const fn difference(a: ColumnFlags, b: ColumnFlags) -> ColumnFlags { ColumnFlags::difference(a, b) }
const fn symmetric_difference(a: ColumnFlags, b: ColumnFlags) -> ColumnFlags { ColumnFlags::symmetric_difference(a, b) }
const fn complement(a: ColumnFlags) -> ColumnFlags { ColumnFlags::complement(a) }
const fn iter(a: &ColumnFlags) -> Iter<ColumnFlags> { ColumnFlags::iter(a) }
const fn iter_names(a: &ColumnFlags) -> IterNames<ColumnFlags> { ColumnFlags::iter_names(a) }
fn has1(x: ColumnFlags) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Default + Binary + Octal + LowerHex + UpperHex + BitOr<Output = ColumnFlags> + BitOrAssign + BitXor<Output = ColumnFlags> + BitXorAssign + BitAnd<Output = ColumnFlags> + BitAndAssign + Sub<Output = ColumnFlags> + SubAssign + Not<Output = ColumnFlags> + Extend<ColumnFlags> + FromIterator<ColumnFlags> + IntoIterator<Item = ColumnFlags, IntoIter = Iter<ColumnFlags>> { x }
};
const _: () = { // millstream_wire::flags::StatusFlags
const fn IN_TRANS() -> StatusFlags { StatusFlags::IN_TRANS }
const fn AUTOCOMMIT() -> StatusFlags { StatusFlags::AUTOCOMMIT }
const fn MORE_RESULTS() -> StatusFlags { StatusFlags::MORE_RESULTS }
const fn CURSOR_EXISTS() -> StatusFlags { StatusFlags::CURSOR_EXISTS }
const fn LAST_ROW_SENT() -> StatusFlags { StatusFlags::LAST_ROW_SENT }
const fn PS_OUT_PARAMS() -> StatusFlags { StatusFlags::PS_OUT_PARAMS }
const fn SESSION_STATE_CHANGED() -> StatusFlags { StatusFlags::SESSION_STATE_CHANGED }
const fn empty() -> StatusFlags { StatusFlags::empty() }
const fn all() -> StatusFlags { StatusFlags::all() }
const fn bits(a: &StatusFlags) -> u16 { StatusFlags::bits(a) }
const fn from_bits(a: u16) -> Option<StatusFlags> { StatusFlags::from_bits(a) }
const fn from_bits_truncate(a: u16) -> StatusFlags { StatusFlags::from_bits_truncate(a) }
const fn from_bits_retain(a: u16) -> StatusFlags { StatusFlags::from_bits_retain(a) }
fn from_name(a: &str) -> Option<StatusFlags> { StatusFlags::from_name(a) }
const fn is_empty(a: &StatusFlags) -> bool { StatusFlags::is_empty(a) }
const fn is_all(a: &StatusFlags) -> bool { StatusFlags::is_all(a) }
const fn intersects(a: &StatusFlags, b: StatusFlags) -> bool { StatusFlags::intersects(a, b) }
const fn contains(a: &StatusFlags, b: StatusFlags) -> bool { StatusFlags::contains(a, b) }
fn insert(a: &mut StatusFlags, b: StatusFlags) -> () { StatusFlags::insert(a, b) }
fn remove(a: &mut StatusFlags, b: StatusFlags) -> () { StatusFlags::remove(a, b) }
fn toggle(a: &mut StatusFlags, b: StatusFlags) -> () { StatusFlags::toggle(a, b) }
fn set(a: &mut StatusFlags, b: StatusFlags, c: bool) -> () { StatusFlags::set(a, b, c) }
const fn intersection(a: StatusFlags, b: StatusFlags) -> StatusFlags { StatusFlags::intersection(a, b) }
const fn union(a: StatusFlags, b: StatusFlags) -> StatusFlags { StatusFlags::union(a, b) }
const fn difference(a: StatusFlags, b: StatusFlags) -> StatusFlags { StatusFlags::difference(a, b) }
const fn symmetric_difference(a: StatusFlags, b: StatusFlags) -> StatusFlags { StatusFlags::symmetric_difference(a, b) }
const fn complement(a: StatusFlags) -> StatusFlags { StatusFlags::complement(a) }
const fn iter(a: &StatusFlags) -> Iter<StatusFlags> { StatusFlags::iter(a) }
const fn iter_names(a: &StatusFlags) -> IterNames<StatusFlags> { StatusFlags::iter_names(a) }
fn has1(x: StatusFlags) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash + Default + Binary + Octal + LowerHex + UpperHex + BitOr<Output = StatusFlags> + BitOrAssign + BitXor<Output = StatusFlags> + BitXorAssign + BitAnd<Output = StatusFlags> + BitAndAssign + Sub<Output = StatusFlags> + SubAssign + Not<Output = StatusFlags> + Extend<StatusFlags> + FromIterator<StatusFlags> + IntoIterator<Item = StatusFlags, IntoIter = Iter<StatusFlags>> { x }
};
const _: () = { // millstream_wire::handshake::HandshakeResponse41
fn fields<'a>(x: HandshakeResponse41<'a>) -> HandshakeResponse41<'a> { match x { HandshakeResponse41 { capabilities, max_packet, charset, user, auth, database, plugin, attributes, zstd_level } => HandshakeResponse41 { capabilities: is::<CapabilityFlags>(capabilities), max_packet: is::<u32>(max_packet), charset: is::<u8>(charset), user: is::<&'a [u8]>(user), auth: is::<&'a [u8]>(auth), database: is::<Option<&'a [u8]>>(database), plugin: is::<Option<&'a [u8]>>(plugin), attributes: is::<Vec<(&'a [u8], &'a [u8])>>(attributes), zstd_level: is::<Option<u8>>(zstd_level) } } }
fn encode<'a>(a: &HandshakeResponse41<'a>) -> Zeroizing<Vec<u8>> { <HandshakeResponse41<'a>>::encode(a) }
fn parse<'a>(a: &'a [u8]) -> Result<HandshakeResponse41<'a>, ParseError> { <HandshakeResponse41<'a>>::parse(a) }
fn has1<'a>(x: HandshakeResponse41<'a>) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::handshake::HandshakeV10
fn fields(x: HandshakeV10) -> HandshakeV10 { match x { HandshakeV10 { server_version, connection_id, nonce, capabilities, charset, status, auth_plugin } => HandshakeV10 { server_version: is::<String>(server_version), connection_id: is::<u32>(connection_id), nonce: is::<[u8; 20]>(nonce), capabilities: is::<CapabilityFlags>(capabilities), charset: is::<u8>(charset), status: is::<StatusFlags>(status), auth_plugin: is::<String>(auth_plugin) } } }
fn parse(a: &[u8]) -> Result<HandshakeV10, ParseError> { HandshakeV10::parse(a) }
fn encode(a: &HandshakeV10) -> Vec<u8> { HandshakeV10::encode(a) }
fn has1(x: HandshakeV10) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::handshake::NONCE_LEN
const C: usize = millstream_wire::handshake::NONCE_LEN;
};
const _: () = { // millstream_wire::handshake::SslRequest
fn fields(x: SslRequest) -> SslRequest { match x { SslRequest { capabilities, max_packet } => SslRequest { capabilities: is::<CapabilityFlags>(capabilities), max_packet: is::<u32>(max_packet) } } }
fn encode(a: &SslRequest) -> Vec<u8> { SslRequest::encode(a) }
fn has1(x: SslRequest) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::handshake::UTF8MB4_GENERAL_CI
const C: u8 = millstream_wire::handshake::UTF8MB4_GENERAL_CI;
};
const _: () = { // millstream_wire::packet::HEADER_LEN
const C: usize = millstream_wire::packet::HEADER_LEN;
};
const _: () = { // millstream_wire::packet::LOGIN_LIMIT
const C: usize = millstream_wire::packet::LOGIN_LIMIT;
};
const _: () = { // millstream_wire::packet::MAX_FRAME
const C: usize = millstream_wire::packet::MAX_FRAME;
};
const _: () = { // millstream_wire::packet::MAX_PACKET
const C: usize = millstream_wire::packet::MAX_PACKET;
};
const _: () = { // millstream_wire::packet::PacketCodec
const fn new(a: usize) -> PacketCodec { PacketCodec::new(a) }
fn set_limit(a: &mut PacketCodec, b: usize) -> () { PacketCodec::set_limit(a, b) }
const fn sequence(a: &PacketCodec) -> u8 { PacketCodec::sequence(a) }
fn begin_command(a: &mut PacketCodec) -> () { PacketCodec::begin_command(a) }
fn begin_answer(a: &mut PacketCodec) -> () { PacketCodec::begin_answer(a) }
fn skip_order_check(a: &mut PacketCodec) -> () { PacketCodec::skip_order_check(a) }
fn ignore_order(a: &mut PacketCodec) -> () { PacketCodec::ignore_order(a) }
fn encode(a: &mut PacketCodec, b: &[u8], c: &mut Vec<u8>) -> () { PacketCodec::encode(a, b, c) }
fn encode_apart(a: &PacketCodec, b: &[u8], c: &mut Vec<u8>) -> () { PacketCodec::encode_apart(a, b, c) }
fn decode(a: &mut PacketCodec, b: &mut BytesMut) -> Result<Option<Bytes>, Error> { PacketCodec::decode(a, b) }
fn needed(a: &PacketCodec, b: &[u8]) -> usize { PacketCodec::needed(a, b) }
fn gathering(a: &PacketCodec) -> usize { PacketCodec::gathering(a) }
fn has1(x: PacketCodec) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::prepare::PrepareReader
const fn new(a: CapabilityFlags) -> PrepareReader { PrepareReader::new(a) }
fn handle(a: &mut PrepareReader, b: &[u8]) -> Result<Option<Prepared>, Error> { PrepareReader::handle(a, b) }
fn has1(x: PrepareReader) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::prepare::Prepared
fn fields(x: Prepared) -> Prepared { match x { Prepared { id, params, columns } => Prepared { id: is::<u32>(id), params: is::<u16>(params), columns: is::<Arc<[ColumnDefinition]>>(columns) } } }
fn has1(x: Prepared) -> impl Send + Sync + Unpin + Clone + Debug { x }
};
const _: () = { // millstream_wire::query::QueryEvent
fn variants(x: QueryEvent) -> QueryEvent {
match x {
QueryEvent::Pending => QueryEvent::Pending,
QueryEvent::Columns(a) => QueryEvent::Columns(is::<Arc<[ColumnDefinition]>>(a)),
QueryEvent::Row => QueryEvent::Row,
QueryEvent::FileRequested => QueryEvent::FileRequested,
QueryEvent::Done { ok, more } => QueryEvent::Done { ok: is::<OkPacket>(ok), more: is::<bool>(more) },
x => x,
} }
fn has1(x: QueryEvent) -> impl Send + Sync + Unpin + Clone + Debug + Eq { x }
};
const _: () = { // millstream_wire::query::ResultReader
const fn new(a: CapabilityFlags, b: RowFormat) -> ResultReader { ResultReader::new(a, b) }
fn with_cursor(a: CapabilityFlags) -> ResultReader { ResultReader::with_cursor(a) }
fn fetched(a: CapabilityFlags) -> ResultReader { ResultReader::fetched(a) }
const fn format(a: &ResultReader) -> RowFormat { ResultReader::format(a) }
fn is_finished(a: &ResultReader) -> bool { ResultReader::is_finished(a) }
fn handle(a: &mut ResultReader, b: &[u8]) -> Result<QueryEvent, Error> { ResultReader::handle(a, b) }
fn has1(x: ResultReader) -> impl Send + Sync + Unpin + Debug { x }
};
const _: () = { // millstream_wire::response::EofPacket
fn fields(x: EofPacket) -> EofPacket { match x { EofPacket { warnings, status } => EofPacket { warnings: is::<u16>(warnings), status: is::<StatusFlags>(status) } } }
fn parse(a: &[u8]) -> Result<EofPacket, ParseError> { EofPacket::parse(a) }
fn encode(a: &EofPacket) -> Vec<u8> { EofPacket::encode(a) }
fn has1(x: EofPacket) -> impl Send + Sync + Unpin + Copy + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::response::Phase
fn variants(x: Phase) -> Phase {
match x {
Phase::Login => Phase::Login,
Phase::Simple => Phase::Simple,
Phase::Query => Phase::Query,
Phase::Prepare => Phase::Prepare,
Phase::Column => Phase::Column,
Phase::TextRow => Phase::TextRow,
Phase::BinaryRow => Phase::BinaryRow,
Phase::Dump => Phase::Dump,
x => x,
} }
fn has1(x: Phase) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::response::Reply
fn variants(x: Reply) -> Reply {
match x {
Reply::Ok => Reply::Ok,
Reply::Err => Reply::Err,
Reply::Eof => Reply::Eof,
Reply::AuthSwitch => Reply::AuthSwitch,
Reply::OldAuthSwitch => Reply::OldAuthSwitch,
Reply::AuthMore => Reply::AuthMore,
Reply::AuthNextFactor => Reply::AuthNextFactor,
Reply::LocalInfile => Reply::LocalInfile,
Reply::Data => Reply::Data,
x => x,
} }
fn has1(x: Reply) -> impl Send + Sync + Unpin + Copy + Debug + Eq { x }
};
const _: () = { // millstream_wire::response::classify
fn classify(a: &[u8], b: CapabilityFlags, c: Phase) -> Result<Reply, ParseError> { millstream_wire::response::classify(a, b, c) }
};
const _: () = { // millstream_wire::response::encode_err
fn encode_err(a: u16, b: [u8; 5], c: &str) -> Vec<u8> { millstream_wire::response::encode_err(a, b, c) }
};
const _: () = { // millstream_wire::response::encode_text_row
fn encode_text_row<'a>(a: impl IntoIterator<Item = Option<&'a [u8]>>) -> Vec<u8> { millstream_wire::response::encode_text_row(a) }
};
const _: () = { // millstream_wire::response::parse_err
fn parse_err(a: &[u8]) -> Result<ServerError, ParseError> { millstream_wire::response::parse_err(a) }
};
const _: () = { // millstream_wire::server::CAPABILITIES
const C: CapabilityFlags = millstream_wire::server::CAPABILITIES;
};
const _: () = { // millstream_wire::server::eof
fn eof() -> Vec<u8> { millstream_wire::server::eof() }
};
const _: () = { // millstream_wire::server::greeting
fn greeting(a: &str, b: u32, c: [u8; 20]) -> Vec<u8> { millstream_wire::server::greeting(a, b, c) }
};
const _: () = { // millstream_wire::server::ok
fn ok(a: u64) -> Vec<u8> { millstream_wire::server::ok(a) }
};
const _: () = { // millstream_wire::server::result_set
fn result_set<R, V>(a: &[&str], b: R) -> Vec<Vec<u8>> where R: IntoIterator, <R as IntoIterator>::Item: AsRef<[Option<V>]>, V: AsRef<[u8]> { millstream_wire::server::result_set(a, b) }
};
const _: () = { // millstream_wire::server::result_set_of
fn result_set_of<R, V>(a: &[ColumnDefinition], b: R) -> Vec<Vec<u8>> where R: IntoIterator, <R as IntoIterator>::Item: AsRef<[Option<V>]>, V: AsRef<[u8]> { millstream_wire::server::result_set_of(a, b) }
};
const _: () = { // millstream_wire::server::switch_to_native_password
fn switch_to_native_password(a: [u8; 20]) -> Vec<u8> { millstream_wire::server::switch_to_native_password(a) }
};
const _: () = { // millstream_wire::statements::Ask
fn variants(x: Ask) -> Ask {
match x {
Ask::BinlogStatus => Ask::BinlogStatus,
Ask::BinlogFiles => Ask::BinlogFiles,
Ask::Replicas => Ask::Replicas,
Ask::ReplicaStatus => Ask::ReplicaStatus,
Ask::ResetBinlog => Ask::ResetBinlog,
Ask::GtidPosition => Ask::GtidPosition,
x => x,
} }
fn has1(x: Ask) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_wire::statements::ReplicaVariable
fn variants(x: ReplicaVariable) -> ReplicaVariable {
match x {
ReplicaVariable::Checksum => ReplicaVariable::Checksum,
ReplicaVariable::HeartbeatPeriod => ReplicaVariable::HeartbeatPeriod,
ReplicaVariable::Uuid => ReplicaVariable::Uuid,
ReplicaVariable::SemiSync => ReplicaVariable::SemiSync,
x => x,
} }
fn has1(x: ReplicaVariable) -> impl Send + Sync + Unpin + Copy + Debug + Eq + Hash { x }
};
const _: () = { // millstream_wire::statements::statement
fn statement(a: Ask, b: ServerVersion) -> &'static str { millstream_wire::statements::statement(a, b) }
};
const _: () = { // millstream_wire::statements::variable
fn variable(a: ReplicaVariable, b: ServerVersion) -> &'static str { millstream_wire::statements::variable(a, b) }
};
}

mod since_afdbf27 {
use super::is;
use bytes::{Bytes, BytesMut};
use millstream_wire::{BinlogStream, ClientCertificate, ConnectOptions, Error, ResultSet, Value};
use millstream_wire::packet::{PacketCodec};
use rustls::client::{ResolvesClientCert};
use std::collections::{BTreeMap};
use std::fmt::{Debug, Display};
use std::future::{Future};
use std::path::{PathBuf};

const _: () = { // millstream_wire::BinlogStream
const fn HEAD() -> usize { BinlogStream::HEAD }
fn next_skipping(a: &mut BinlogStream, b: impl Fn(&[u8]) -> bool) -> impl Future<Output = Result<Option<Bytes>, Error>> { BinlogStream::next_skipping(a, b) }
fn try_many(a: &mut BinlogStream, b: impl FnMut(usize, &[u8]) -> bool) -> Bytes { BinlogStream::try_many(a, b) }
};
const _: () = { // millstream_wire::ClientCertificate
fn new(a: impl Into<PathBuf>, b: impl Into<PathBuf>) -> ClientCertificate { ClientCertificate::new(a, b) }
fn check(a: &ClientCertificate) -> Result<(), Error> { ClientCertificate::check(a) }
fn has1(x: ClientCertificate) -> impl Send + Sync + Unpin + Clone + Debug + Eq + ResolvesClientCert { x }
};
const _: () = { // millstream_wire::ConnectOptions
fn client_certificate(a: ConnectOptions, b: Option<ClientCertificate>) -> ConnectOptions { ConnectOptions::client_certificate(a, b) }
fn allow_extra_values(a: ConnectOptions, b: bool) -> ConnectOptions { ConnectOptions::allow_extra_values(a, b) }
};
const _: () = { // millstream_wire::ResultSet
fn group_by<K: Ord>(a: ResultSet, b: impl Fn(&ResultSet, usize) -> K) -> BTreeMap<K, ResultSet> { ResultSet::group_by(a, b) }
fn has1(x: ResultSet) -> impl Send + Sync + Unpin + Clone + Debug + Default + Eq { x }
};
const _: () = { // millstream_wire::Value
fn has1<'_0>(x: Value<'_0>) -> impl Display { x }
fn has2<'a>(x: Value<'a>) -> impl Send + Sync + Unpin + Copy + Debug + PartialEq { x }
};
const _: () = { // millstream_wire::packet::PacketCodec
fn decode_many(a: &mut PacketCodec, b: &mut BytesMut, c: impl FnMut(usize, &[u8]) -> bool) -> Bytes { PacketCodec::decode_many(a, b, c) }
fn gathered<'own>(a: &'own PacketCodec) -> &'own [u8] { PacketCodec::gathered(a) }
fn skip_rest(a: &mut PacketCodec, b: usize) -> () { PacketCodec::skip_rest(a, b) }
fn expect_size(a: &mut PacketCodec, b: usize) -> () { PacketCodec::expect_size(a, b) }
};
}

mod since_24aeca15 {
use super::is;
use millstream_wire::{BinlogStream, Connection, Error};
use std::future::{Future};

const _: () = { // millstream_wire::BinlogStream
fn is_drained(a: &BinlogStream) -> bool { BinlogStream::is_drained(a) }
fn suspend(a: &BinlogStream) -> Result<(), Error> { BinlogStream::suspend(a) }
};
const _: () = { // millstream_wire::Connection
fn refresh_version(a: &mut Connection) -> impl Future<Output = Result<(), Error>> + Send { Connection::refresh_version(a) }
};
}

mod since_e0ccb8b7 {
use super::is;
use bytes::{Bytes};
use futures_util::{Stream};
use millstream_wire::{BinlogPosition, BinlogStream, ColumnDefinition, ColumnIndex, ConnectOptions, Connection, DumpStart, Error, FromValue, PasswordSource, PendingPassword, Row, Rows, Value};
use millstream_wire::response::{ColumnIndex as _, FromValue as _};
use std::fmt::{Debug, Display};
use std::future::{Future};
use std::io::{Result as io_Result};
use std::panic::{RefUnwindSafe};
use std::pin::{Pin};
use std::str::{FromStr};
use std::sync::{Arc};
use std::time::{Duration};

const _: () = { // millstream_wire::BinlogPosition
fn fields(x: &mut BinlogPosition) { is::<&mut String>(&mut x.file); is::<&mut u64>(&mut x.position); is::<&mut Option<String>>(&mut x.gtids);  }
fn has1(x: BinlogPosition) -> impl Send + Sync + Unpin + Clone + Debug + Eq + Display { x }
fn has2(x: DumpStart) -> impl From<BinlogPosition> { x }
};
const _: () = { // millstream_wire::BinlogStream
fn into_stream(a: BinlogStream) -> impl Stream<Item = Result<Bytes, Error>> + Send + Unpin { BinlogStream::into_stream(a) }
};
const _: () = { // millstream_wire::ColumnIndex
fn bounds<X: ColumnIndex>(x: X) -> impl Debug { x }
fn index_in<X: ColumnIndex>(a: &X, b: &[ColumnDefinition]) -> Option<usize> { X::index_in(a, b) }
#[derive(Clone, Debug, Default)]
struct Own;
impl ColumnIndex for Own {
fn index_in(self: &Self, b: &[ColumnDefinition]) -> Option<usize> { unreachable!() }
}
};
const _: () = { // millstream_wire::ConnectOptions
fn password_source(a: ConnectOptions, b: Arc<dyn PasswordSource>) -> ConnectOptions { ConnectOptions::password_source(a, b) }
fn from_url(a: &str) -> Result<ConnectOptions, Error> { ConnectOptions::from_url(a) }
fn has1(x: ConnectOptions) -> impl Send + Sync + Unpin + Clone + Debug + FromStr<Err = Error> { x }
};
const _: () = { // millstream_wire::Connection
fn binlog_position(a: &mut Connection) -> impl Future<Output = Result<BinlogPosition, Error>> + Send { Connection::binlog_position(a) }
};
const _: () = { // millstream_wire::DumpStart
fn has1(x: DumpStart) -> impl Send + Sync + Unpin + Clone + Debug + Eq + From<BinlogPosition> { x }
};
const _: () = { // millstream_wire::FromValue
fn bounds<'a, X: FromValue<'a>>(x: X) -> impl Sized { x }
fn from_value<'a, X: FromValue<'a>>(a: Value<'a>, b: &ColumnDefinition) -> Option<X> { X::from_value(a, b) }
#[derive(Clone, Debug, Default)]
struct Own;
impl<'a> FromValue<'a> for Own {
fn from_value(a: Value<'a>, b: &ColumnDefinition) -> Option<Self> { unreachable!() }
}
};
const _: () = { // millstream_wire::PasswordSource
fn bounds<X: PasswordSource>(x: X) -> impl Debug + Send + Sync + RefUnwindSafe { x }
fn password<'own, X: PasswordSource>(a: &'own X) -> PendingPassword<'own> { X::password(a) }
fn denied<X: PasswordSource>(a: &X) -> Option<Duration> { X::denied(a) }
#[derive(Clone, Debug, Default)]
struct Own;
impl PasswordSource for Own {
fn password(self: &Self) -> PendingPassword<'_> { unreachable!() }
fn denied(self: &Self) -> Option<Duration> { unreachable!() }
}
};
const _: () = { // millstream_wire::PendingPassword
fn alias<'s>(x: PendingPassword<'s>) -> Pin<Box<dyn Future<Output = io_Result<String>> + Send + 's>> { x }
};
const _: () = { // millstream_wire::Row
fn get<'a, T: FromValue<'a>>(a: &'a Row, b: impl ColumnIndex) -> Result<T, Error> { Row::get(a, b) }
};
const _: () = { // millstream_wire::Rows
fn into_stream<'c>(a: Rows<'c>) -> impl Stream<Item = Result<Row, Error>> + Send + Unpin + 'c { <Rows<'c>>::into_stream(a) }
};
const _: () = { // millstream_wire::Value
fn has1<'_0, T: Into<Value<'_0>>>(x: Value<'_0>) -> impl From<Option<T>> { x }
fn has2<'_0>(x: Value<'_0>) -> impl From<bool> + From<i8> + From<i16> + From<i32> + From<i64> + From<u8> + From<u16> + From<u32> + From<u64> + From<f32> + From<f64> + From<usize> + Display { x }
fn has3<'a, const N: usize>(x: Value<'a>) -> impl From<&'a [u8; N]> { x }
fn has4<'a>(x: Value<'a>) -> impl Send + Sync + Unpin + FromValue<'a> + From<&'a str> + From<&'a String> + From<&'a [u8]> + From<&'a Vec<u8>> + Copy + Debug + PartialEq { x }
};
}

mod since_07483af9 {
use super::is;
use millstream_wire::{Compression, ConnectOptions, Connection, LargePackets, LoginGuard, ServerVersion, StreamMark};
use millstream_wire::connect::{Identity, Session};
use millstream_wire::flags::{CapabilityFlags, StatusFlags};
use std::fmt::{Debug};

const _: () = { // millstream_wire::ConnectOptions
fn login_guard(a: ConnectOptions, b: LoginGuard) -> ConnectOptions { ConnectOptions::login_guard(a, b) }
fn mark_stream(a: &ConnectOptions) -> StreamMark { ConnectOptions::mark_stream(a) }
fn set_failed_login_limit(a: &ConnectOptions, b: Option<u32>) -> () { ConnectOptions::set_failed_login_limit(a, b) }
};
const _: () = { // millstream_wire::Connection
const fn depends_on_login_cache(a: &Connection) -> bool { Connection::depends_on_login_cache(a) }
fn set_large_packets(a: &mut Connection, b: Option<LargePackets>) -> () { Connection::set_large_packets(a, b) }
const fn set_fatal_warnings(a: &mut Connection, b: &'static [u16]) -> () { Connection::set_fatal_warnings(a, b) }
};
const _: () = { // millstream_wire::LoginGuard
fn has1(x: LoginGuard) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_wire::StreamMark
fn has1(x: StreamMark) -> impl Send + Sync + Unpin + Clone + Debug + Default { x }
};
const _: () = { // millstream_wire::connect::Session
fn fields(x: &mut Session) { is::<&mut String>(&mut x.server_version); is::<&mut ServerVersion>(&mut x.version); is::<&mut u32>(&mut x.connection_id); is::<&mut CapabilityFlags>(&mut x.capabilities); is::<&mut StatusFlags>(&mut x.status); is::<&mut bool>(&mut x.tls); is::<&mut Identity>(&mut x.identity); is::<&mut bool>(&mut x.depends_on_login_cache); is::<&mut Compression>(&mut x.compression);  }
};
}

mod since_5532d032 {
use super::is;
use millstream_wire::{Connection, Error, OkPacket, Request, Statement, Value};
use std::fmt::{Debug};
use std::future::{Future};

const _: () = { // millstream_wire::Connection
fn set_buffer_reuse(a: &mut Connection, b: usize) -> () { Connection::set_buffer_reuse(a, b) }
const fn set_pipelining(a: &mut Connection, b: bool) -> () { Connection::set_pipelining(a, b) }
const fn is_pipelining(a: &Connection) -> bool { Connection::is_pipelining(a) }
fn pipeline(a: &mut Connection, b: &[Request<'_>]) -> impl Future<Output = Result<(), Error>> + Send { Connection::pipeline(a, b) }
fn execute_prepared(a: &mut Connection, b: &Statement, c: &[Value<'_>]) -> impl Future<Output = Result<OkPacket, Error>> + Send { Connection::execute_prepared(a, b, c) }
};
const _: () = { // millstream_wire::Error
fn needs_cleartext_password(a: &Error) -> bool { Error::needs_cleartext_password(a) }
};
const _: () = { // millstream_wire::Request
fn variants<'a>(x: Request<'a>) -> Request<'a> {
match x {
Request::Query(a) => Request::Query(is::<&'a str>(a)),
Request::Prepare(a) => Request::Prepare(is::<&'a str>(a)),
Request::Execute(a, b) => Request::Execute(is::<&'a Statement>(a), is::<&'a [Value<'a>]>(b)),
x => x,
} }
fn has1<'a>(x: Request<'a>) -> impl Send + Sync + Unpin + Copy + Debug { x }
};
const _: () = { // millstream_wire::auth::encrypt
fn encrypt(a: &[u8], b: &[u8]) -> Result<Vec<u8>, Error> { millstream_wire::auth::encrypt(a, b) }
};
}

mod since_b6f1e687 {
use super::is;

}
