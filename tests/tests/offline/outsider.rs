//! Compatibility tests, written as an external user of commit 44d15e7 would use the crates, configuration keys, flags
//! and control socket. Do not update them after a rename. `public_api` checks that all names exist; these check
//! behavior.

#![allow(deprecated)]

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser;
use millstream_binlog::event::{EventBody, Inflater, PayloadReader};
use millstream_binlog::{
    BinlogFile, Column, ColumnType, ColumnValue, DecoderOptions, EventDecoder, RowChange, TableSchema,
};
use millstream_doris_sink::{Batch, DorisType, EncodeOptions, Format, GroupCommit, InvalidDate, Label, Mode, Op};
use millstream_doris_sink::{RowEncoder, RowMeta, TargetTable, TxnFact};
use millstream_engine::cli::{Cli, Command};
use millstream_engine::config::{self, Address, Config, HostPort, Sink, SnapshotMode, Start, Until};
use millstream_engine::pipeline::control::protocol::{Reply, Request, Resync, Speed, Status, TableState, TableStatus};
use millstream_engine::pipeline::{RunErrorKind, RunOptions};
use millstream_wire::connect::{Action, Connect, Login, TlsUse};
use millstream_wire::statements::{Ask, statement};
use millstream_wire::{BinlogDump, Compression, DumpStart, Flavor, ServerVersion, server};

#[test]
fn sans_io_login_and_replica_commands_stay_compatible() {
    let login = Login {
        user: "repl".into(),
        password: "pw".into(),
        database: None,
        tls: TlsUse::IfOffered,
        max_packet: 1 << 24,
        compression: Compression::None,
        ..Login::default()
    };
    let nonce = *b"01234567890123456789";
    let mut connect = Connect::new(login).unwrap();
    let Action::Send(answer) = connect.handle(&server::greeting("8.0.40", 9, nonce)).unwrap() else { panic!() };
    let answer = server::HandshakeResponse41::parse(&answer).unwrap();
    assert!(answer.user == b"repl" && server::check_native_password(b"pw", &nonce, answer.auth));
    let session = match connect.handle(&server::ok(0)).unwrap() {
        Action::Done(session) => session,
        Action::Send(_) | Action::Wait | Action::StartTls(_) | Action::Encrypt { .. } => panic!("not done"),
        _ => panic!("new"),
    };
    assert_eq!((session.connection_id, session.tls), (9, false));

    let old = ServerVersion { flavor: Flavor::MySql, major: 5, minor: 7, patch: 44 };
    assert_eq!(session.version.flavor, old.flavor);
    assert_eq!(statement(Ask::BinlogStatus, old), "SHOW MASTER STATUS");
    let start = DumpStart::Position { file: "binlog.000007".to_owned(), position: 4 };
    let dump = BinlogDump { heartbeat: Duration::from_secs(5), ..BinlogDump::new(start, 4711, "a-uuid") };
    assert!(!dump.request(old).unwrap().is_empty());
}

/// Encodes the rows of a binlog as Stream Load lines.
fn lines(log: &[u8]) -> Result<Vec<String>, Box<dyn std::error::Error>> {
    let mut file = BinlogFile::new(log, 1 << 30)?;
    let mut decoder = EventDecoder::new(DecoderOptions { max_event: 1 << 30, ..DecoderOptions::default() });
    let (mut payloads, mut inflater) = (PayloadReader::new(1 << 30, 1 << 30), Inflater::new(1 << 30));
    let (mut tables, mut out) = (HashMap::new(), Vec::new());
    while let Some(raw) = file.next()? {
        let offset = raw.offset;
        let event = decoder.decode(raw.bytes)?.inflate(&mut inflater)?;
        match event.body {
            EventBody::TableMap(map) => drop(tables.insert(map.table_id, map.schema()?)),
            EventBody::Rows(rows) => {
                let schema = tables.get(&rows.table_id).ok_or("rows without a table map")?;
                let target = TargetTable::plan(schema, "ods", "t", Mode::Append)?;
                let options = EncodeOptions { invalid_date: InvalidDate::Null, ..EncodeOptions::default() };
                let mut encoder = RowEncoder::new(schema, &target, &options);
                for change in rows.rows(schema) {
                    let (op, row) = match change? {
                        RowChange::Insert(row) => (Op::Create, row),
                        RowChange::Update { before: _, after } => (Op::Update, after),
                        RowChange::Delete(row) => (Op::Delete, row),
                    };
                    let meta = RowMeta { seq: 1, op, gtid: None, file: "binlog", pos: offset, row: 0, ts_micros: None };
                    let mut line = Vec::new();
                    encoder.encode(row.values(), &meta, &mut line)?;
                    out.push(String::from_utf8(line)?);
                }
            }
            EventBody::TransactionPayload(payload) => {
                let mut events = payloads.open(&payload)?;
                while let Some(inner) = events.next_event()? {
                    decoder.decode_inner(&inner)?;
                }
            }
            _ => {}
        }
    }
    Ok(out)
}

#[test]
fn binlog_rows_encode_to_stream_load_lines() {
    let lines = lines(include_bytes!("../../../crates/binlog/tests/fixtures/metadata-full.bin")).unwrap();
    assert!(lines.len() > 1 && lines.iter().any(|line| line.contains(r#""a":"abcdefgh""#)), "{lines:?}");

    // Build a schema manually, as from a catalog, and a load with one row.
    let id = Column { name: "id".into(), ty: ColumnType::Int { unsigned: false }, nullable: false, ..lend() };
    let schema = TableSchema { database: "shop".into(), table: "orders".into(), columns: vec![id], key: vec![0] };
    let target = TargetTable::plan(&schema, "ods", "orders", Mode::Upsert).unwrap();
    assert_eq!(target.columns.first().map(|c| c.doris_type), Some(DorisType::Int));
    let mut encoder = RowEncoder::new(&schema, &target, &EncodeOptions { format: Format::Json, ..Default::default() });
    let mut batch = Batch::new(Mode::Upsert);
    let meta = RowMeta { seq: 7, op: Op::Read, gtid: Some("g:1"), file: "f", pos: 4, row: 0, ts_micros: Some(1) };
    batch.push(&mut encoder, [(0, ColumnValue::Int(42))], &meta).unwrap();
    assert!(batch.bytes() > 0);
    let label = Label::new(1, 2, 3, 4, 5).unwrap();
    assert_eq!(label.to_string().parse::<Label>().unwrap(), label);
    assert!(matches!(TxnFact::Visible(8), TxnFact::Visible(txn) | TxnFact::Committed(txn) if txn == 8));
}

/// A base column for struct update syntax.
fn lend() -> Column {
    let charset = millstream_binlog::Charset::from_name("utf8mb4").unwrap();
    Column { name: String::new(), ty: ColumnType::Json, nullable: true, charset, collation: 45 }
}

/// A configuration with every key of that commit.
const DORIS: &str = r#"
name = "shop"
memory = "256MiB"
[source]
url = "mysql://127.0.0.1:3306,127.0.0.2:3306"
user = "repl"
password = "${SECRET}"
tables = ["shop.*", "!shop.tmp_*"]
ssl_mode = "verify-ca"
ssl_ca = "ca.pem"
server_public_key = "public_key.pem"
allow_public_key_retrieval = false
compression = "zstd"
server_id = 1234567890
[snapshot]
mode = "initial"
workers = 3
chunk_rows = 1000
backfill = "exact"
allow_duplicates = false
rows_per_second = 500
[sink]
type = "doris"
fe = ["https://127.0.0.1:8030"]
be = ["http://127.0.0.1:8040"]
sql = ["127.0.0.1:9030"]
sql_ssl_mode = "preferred"
tls_ca = "ca.pem"
allow_plain_be = true
allow_hosts = ["127.0.0.1"]
user = "root"
password = ""
mode = "append"
delivery = "at-least-once"
group_commit = "async"
allow_duplicates = true
on_existing = "keep"
on_invalid_date = "null"
format = "csv"
binary = "base64"
string_limit = "2MiB"
on_poison = "stop"
flush = { interval = "3s", bytes = "16MiB" }
replication_num = 2
buckets = 10
[[route]]
match = "shop.orders"
to = "ods.orders_log"
mode = "append"
[[table]]
match = "shop.orders"
where = "created >= '2024-01-01'"
exclude = ["card_number"]
key = ["shop_id", "number"]
mode = "append"
[[database]]
name = "ods"
atomic = false
[state]
dir = "./state"
"#;

fn parse(text: &str) -> Config {
    let env = |name: &str| (name == "SECRET").then(|| "pw".to_owned());
    Config::parse(Path::new("millstream.toml"), text, &env).unwrap_or_else(|e| panic!("{e}"))
}

#[test]
fn old_configuration_keeps_its_meaning() {
    let config = parse(DORIS);
    assert_eq!((config.name.as_str(), config.memory, config.guarantee()), ("shop", 256 << 20, "at-least-once"));
    let source = &config.source;
    assert_eq!(source.address, Address::Tcp(HostPort { host: "127.0.0.1".into(), port: 3306 }));
    assert_eq!((source.others.len(), source.server_id, source.ssl_mode), (1, 1_234_567_890, config::SslMode::VerifyCa));
    assert!(matches!(source.start, Start::Current) && matches!(source.compression, Compression::Zstd { .. }));
    let snapshot = config.snapshot;
    assert_eq!((snapshot.workers, snapshot.chunk_rows, snapshot.rows_per_second), (3, 1000, 500));
    assert_eq!((snapshot.mode, snapshot.backfill), (SnapshotMode::Initial, config::Backfill::Exact));
    let Sink::Doris(doris) = &config.sink else { panic!() };
    assert_eq!((doris.delivery, doris.group_commit), (config::Delivery::AtLeastOnce, GroupCommit::Async));
    assert_eq!((doris.on_existing, doris.on_poison), (config::OnExisting::Keep, config::OnPoison::Stop));
    assert_eq!((doris.replication_num, doris.buckets, doris.string_limit), (Some(2), Some(10), 2 << 20));
    assert_eq!(doris.flush, config::Flush { interval: Duration::from_secs(3), bytes: 16 << 20 });

    let jsonl = parse(
        "name = \"a\"\n[source]\nsocket = \"/s\"\nuser = \"u\"\ntables = [\"a.*\"]\nstart = \"binlog.000007:4\"\n\
         [snapshot]\nmode = \"never\"\n[sink]\ntype = \"jsonl\"\npath = \"-\"\n[state]\ndir = \"s\"\n",
    );
    assert_eq!(jsonl.source.address, Address::Socket(PathBuf::from("/s")));
    assert!(matches!(jsonl.sink, Sink::Jsonl(config::Jsonl { path: None, .. })));
}

fn cli(args: &str) -> Command {
    Cli::try_parse_from(args.split(' ')).unwrap_or_else(|e| panic!("{args}: {e}")).command
}

#[test]
fn old_command_line_flags_are_accepted() {
    let Command::Run(run) = cli("millstream run --config a.toml --until current --json --log-format json") else {
        panic!()
    };
    let options = RunOptions { until: run.until, ..RunOptions::default() };
    assert!(run.json && matches!(options.until, Some(Until::Current)));
    assert!(matches!(cli("millstream check -c a.toml --log-format text"), Command::Check(_)));
    assert!(matches!(cli("millstream status -c a.toml --json"), Command::Status(status) if status.json));
    assert!(matches!(cli("millstream set -c a.toml workers=2 rows_per_second=0"), Command::Set(_)));
    assert!(matches!(cli("millstream resync -c a.toml --truncate --all"), Command::Resync(r) if r.all && r.truncate));
    assert!(matches!(cli("millstream resync -c a.toml a.b c.d"), Command::Resync(r) if r.tables == ["a.b", "c.d"]));
    for flags in [
        "--format json --stats --table a.*,!a.b --type insert,query --start-time 1 --stop-time 2026-11-30T12:00:00Z",
        "--gtid 0-1-42 --exclude-gtid 0-1-7 --start-pos 4 --stop-pos binlog.000002:4",
        "--from earliest --follow --password-file p --ssl-mode verify-ca --ssl-ca c --allow-public-key-retrieval --server-id 9",
        "--from-gtid 0-1-42",
    ] {
        assert!(matches!(cli(&format!("millstream binlog {flags} binlog.000001")), Command::Binlog(_)), "{flags}");
    }
    assert!(!matches!(RunErrorKind::Stopped, RunErrorKind::Refused | RunErrorKind::Away));
}

#[test]
fn control_socket_messages_stay_compatible() {
    let table = TableStatus {
        table: "shop.orders".into(),
        state: TableState::Live,
        targets: vec!["ods.orders (upsert)".into()],
        ranges: [3, 0, 0],
        snapshot_rows: Some(5),
        reason: None,
    };
    let status = Status { pipeline: "shop".into(), running: true, era: 2, tables: vec![table], ..Status::default() };
    let text = r#"{"status":{"pipeline":"shop","running":true,"era":2,"position":null,"durable":"","undecided":[],"#
        .to_owned()
        + r#""rows_per_second":null,"workers":null,"left_out":[],"tables":[{"table":"shop.orders","state":"live","#
        + r#""targets":["ods.orders (upsert)"],"ranges":[3,0,0],"snapshot_rows":5}]}}"#;
    assert_eq!(serde_json::from_str::<Reply>(&text).unwrap(), Reply::Status(Box::new(status.clone())));
    let said: serde_json::Value = serde_json::from_slice(&Reply::Status(Box::new(status)).line()).unwrap();
    let before: serde_json::Value = serde_json::from_str(&text).unwrap();
    for (member, value) in before["status"].as_object().unwrap() {
        assert_eq!(said["status"].get(member), Some(value), "{member}");
    }

    for (text, request) in [
        (r#"{"command":"status"}"#, Request::Status),
        (r#"{"command":"set","workers":2}"#, Request::Set(Speed { rows_per_second: None, workers: Some(2) })),
        (
            r#"{"command":"resync","tables":["a.b"],"truncate":true}"#,
            Request::Resync(Resync { tables: vec!["a.b".into()], all: false, truncate: true }),
        ),
    ] {
        assert_eq!(Request::parse(text.as_bytes()).unwrap(), request);
    }
}
