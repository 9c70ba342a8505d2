//! `millstream binlog` shows the same events from each live server as from its file. Also runs the wire crate's
//! examples.

#[path = "../../../../crates/wire/examples/handshake.rs"]
mod handshake;
#[path = "../../../../crates/wire/examples/tail.rs"]
mod tail;

use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use millstream_tests::engine::{Home, Output};
use millstream_tests::server::{self, Flavor, REPL_PASSWORD, Server};
use serde_json::Value;

pub(super) const LIMIT: Duration = Duration::from_secs(120);

pub(super) fn home() -> Home {
    Home::new().unwrap().env("REPL", REPL_PASSWORD)
}

/// The URL as a user writes it: the password comes from the environment.
pub(super) fn url(server: &Server) -> String {
    format!("mysql://repl:${{REPL}}@127.0.0.1:{}/", server.port())
}

fn lines(output: &Output) -> Vec<Value> {
    assert_eq!((output.exit.code, output.stderr.as_str()), (0, ""), "{output:?}");
    output.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Creates and changes a table. Returns the binlog position before the changes.
fn changes(server: &Server, database: &str) -> (String, u64) {
    server
        .sql(&format!("CREATE DATABASE {database}; CREATE TABLE {database}.t (id BIGINT PRIMARY KEY, v VARCHAR(20))"));
    let place = server.position();
    server.sql(&format!(
        "USE {database}; INSERT INTO t VALUES (1, 'a'), (2, 'b'); UPDATE t SET v = 'ü' WHERE id = 2; DELETE FROM t WHERE id = 1"
    ));
    place
}

fn shows_what_the_file_holds(flavor: Flavor) {
    let Some(server) = server::lease_of(flavor) else { return };
    let (file, position) = changes(server, "tool_live");
    let home = home();
    let filter = ["--table", "tool_live.*", "--format", "json"];
    let from = format!("{file}:{position}");
    let live = home.finish(None, &[&["binlog", &url(server), "--from", &from], &filter[..]].concat(), LIMIT);
    let live = lines(&live);
    let path = server.data_dir().join(&file);
    let start = position.to_string();
    let args = ["binlog", path.to_str().unwrap(), "--start-pos", &start];
    let mut of_file = lines(&home.finish(None, &[&args, &filter[..]].concat(), LIMIT));
    // The live dump and the file must give the same filtered events.
    of_file.retain(|line| line["file"] == file.as_str());
    // Without row metadata, only the live dump has names and text, from the catalog.
    let comparable = |mut lines: Vec<Value>| {
        for line in lines.iter_mut().filter(|_| !flavor.has_row_metadata()) {
            line.as_object_mut().unwrap().retain(|key, _| !key.starts_with("before") && !key.starts_with("after"));
        }
        lines
    };
    assert_eq!(comparable(live.clone()), comparable(of_file));
    let ops: Vec<&str> = live.iter().filter_map(|line| line["op"].as_str()).collect();
    assert_eq!(ops, ["insert", "insert", "update", "delete"]);
    let gtids = live.iter().all(|line| line["gtid"].as_str().is_some());
    assert!(gtids, "{live:?}");
    let update = live.iter().find(|line| line["op"] == "update").unwrap();
    assert_eq!(update["before"]["id"], "2");
    assert_eq!((&update["before"]["v"], &update["after"]["v"]), (&"b".into(), &"ü".into()));

    // Select the same transaction by its GTID.
    let last = live.last().unwrap()["gtid"].as_str().unwrap();
    let by_gtid = home.finish(
        None,
        &["binlog", &url(server), "--from", "earliest", "--gtid", last, "--type", "delete", "--format", "json"],
        LIMIT,
    );
    assert_eq!(lines(&by_gtid), live.iter().filter(|line| line["op"] == "delete").cloned().collect::<Vec<_>>());
}

mod shows_what_the_file_holds {
    use super::Flavor;

    /// Conformance: D7
    #[test]
    fn mysql_9() {
        super::shows_what_the_file_holds(Flavor::Mysql9);
    }

    #[test]
    fn mysql_5_6() {
        super::shows_what_the_file_holds(Flavor::Mysql56);
    }

    #[test]
    fn mariadb_10_5() {
        super::shows_what_the_file_holds(Flavor::Mariadb105);
    }

    #[test]
    fn mariadb_10_11() {
        super::shows_what_the_file_holds(Flavor::Mariadb1011);
    }

    #[test]
    fn mariadb_11_8() {
        let Some(flavor) = Flavor::Mariadb118.for_repetition() else { return };
        super::shows_what_the_file_holds(flavor);
    }
}

#[test]
fn a_dump_by_gtid_begins_after_the_set() {
    for (flavor, state) in
        [(Flavor::Mysql9, "SELECT @@GLOBAL.gtid_executed"), (Flavor::Mariadb118, "SELECT @@GLOBAL.gtid_binlog_pos")]
    {
        let Some(server) = server::lease_of(flavor) else { continue };
        server.sql("CREATE DATABASE tool_gtid; CREATE TABLE tool_gtid.t (id INT PRIMARY KEY); INSERT INTO tool_gtid.t VALUES (1)");
        let set = server.value(state).replace('\n', "");
        server.sql("INSERT INTO tool_gtid.t VALUES (2)");
        let args = ["--table", "tool_gtid.t", "--type", "insert", "--format", "json"];
        let output = home().finish(None, &[&["binlog", &url(server), "--from-gtid", &set], &args[..]].concat(), LIMIT);
        let rows = lines(&output);
        assert_eq!(rows.len(), 1, "{flavor}: {rows:?}");
        assert_eq!(rows[0]["after"]["id"], 2, "{flavor}");
        let bad = home().finish(None, &["binlog", &url(server), "--from-gtid", "x"], LIMIT);
        assert_eq!(bad.exit.code, 2, "{bad:?}");
    }
}

#[test]
fn follow_prints_live_changes_and_exits_cleanly_on_interrupt() {
    let Some(server) = server::lease() else { return };
    server.sql("CREATE DATABASE tool_follow; CREATE TABLE tool_follow.t (id INT PRIMARY KEY)");
    server.sql("SET GLOBAL binlog_row_metadata = DEFAULT, GLOBAL init_connect = 'SET autocommit = 0'");
    let home = home();
    let mut run = home.spawn(None, &["binlog", &url(server), "--follow", "--stats"]).unwrap();
    let wait = |run: &millstream_tests::engine::Engine, text: &str| {
        let deadline = Instant::now() + LIMIT;
        while !run.stdout().contains(text) {
            assert!(Instant::now() < deadline, "no {text} in {}{}", run.stdout(), run.stderr());
            std::thread::sleep(Duration::from_millis(20));
        }
    };
    // Wait until the stream is open, so that it includes the insert.
    wait(&run, "FORMAT_DESCRIPTION");
    server.sql("INSERT INTO tool_follow.t VALUES (4711)");
    wait(&run, "\t+ id=4711\n");

    // The second lookup sees today's catalog, although the server turns autocommit off.
    server.sql(
        "USE tool_follow; ALTER TABLE t RENAME COLUMN id TO number; CREATE TABLE users (password TEXT);
         SET binlog_rows_query_log_events = ON; UPDATE t SET number = 4712; INSERT INTO users SET password = SHA2('secret', 256)",
    );
    wait(&run, "\t~ number=4711 -> 4712\n");
    wait(&run, "\t+ password=");
    assert!(run.stdout().contains("\tINSERT INTO users SET password = SHA2(?, ?)"), "{}", run.stdout());
    server.sql("SET GLOBAL binlog_row_metadata = FULL, GLOBAL init_connect = ''");
    assert!(!run.stdout().contains("HEARTBEAT"), "{}", run.stdout());
    run.signal("INT").unwrap();
    let output = run.finish(LIMIT);
    assert_eq!((output.exit.code, output.stderr.as_str()), (0, ""), "{output:?}");
    assert!(output.stdout.contains("# table tool_follow.t: 1 inserts"), "{output:?}");
}

#[test]
fn a_live_server_supplies_the_right_names_or_none() {
    for flavor in [server::mysql(), Flavor::Mariadb1011, Flavor::Mariadb118] {
        let Some(server) = server::lease_of(flavor) else { continue };
        let db = server::database();
        server.sql("SET GLOBAL binlog_row_metadata = DEFAULT");
        let (file, position) = server.position();
        server.sql(&format!(
            "CREATE DATABASE {db}; USE {db};
             CREATE TABLE t (id INT UNSIGNED, old INT, score INT); INSERT INTO t VALUES (1, 10, 20);
             CREATE TABLE kept (mail TEXT CHARSET latin1, b BLOB, e ENUM('x', '🎈') CHARSET utf8mb4)
                 SELECT 'zoë@example.com' AS mail, 'note' AS b, '🎈' AS e;
             FLUSH LOCAL BINARY LOGS; ALTER TABLE kept ADD INDEX (e); CREATE VIEW v AS SELECT * FROM kept;
             ALTER TABLE t DROP old, ADD fresh INT; INSERT INTO t VALUES (4000000000, 30, 40)"
        ));
        let args = ["binlog", &url(server), "--from", &format!("{file}:{position}"), "--type", "insert"];
        let rows = |output: &Output| {
            assert_eq!(output.exit.code, 0, "{output:?}");
            Vec::from_iter(output.stdout.lines().filter_map(|line| line.strip_prefix("\t+ "))).join("; ")
        };

        let output = home().finish(None, &args, LIMIT);
        // The catalog shows `?` for the label.
        let expected =
            "@1=1, @2=10, @3=20; mail='zoë@example.com', b=_binary'note', e=2; id=4000000000, score=30, fresh=40";
        assert_eq!(rows(&output), expected, "{flavor}");
        assert!(output.stderr.starts_with(&format!("note: rows of {db}.t are shown without")), "{output:?}");
        assert_eq!(output.stderr.lines().count(), 1, "{output:?}");

        server.sql("REVOKE SELECT ON *.* FROM repl");
        let output = home().finish(None, &args, LIMIT);
        assert!(rows(&output).ends_with(", @2=30, @3=40") && output.stderr.contains("SELECT privilege"), "{output:?}");
        server.sql("GRANT SELECT ON *.* TO repl; SET GLOBAL binlog_row_metadata = FULL");
    }
}

#[test]
fn errors_are_reported_without_passwords() {
    let Some(server) = server::lease() else { return };
    let at = format!("127.0.0.1:{}", server.port());
    let run = |args: &[&str]| home().env("WRONG", "hunter2").finish(None, &[&["binlog"], args].concat(), LIMIT);
    for (args, code, words) in [
        (&["mysql://repl:hunter2@127.0.0.1", "--follow"][..], 2, "all users of this machine"),
        (&["mysql://repl:${NO_SUCH}@127.0.0.1", "--follow"], 2, "NO_SUCH is not set"),
        (&[&url(server)], 2, "--follow"),
        (&[&url(server), "--from", "now"], 2, "earliest"),
        (&[&url(server), "x", "--follow"], 2, "cannot be combined"),
        (&[&url(server), "--follow", "--stop-pos", "7"], 2, "FILE:OFFSET"),
        (&["binlog.000001", "--follow"], 2, "need a server as the source"),
        (&[&format!("mysql://repl:${{WRONG}}@{at}"), "--from", "earliest"], 1, "Access denied"),
        (&[&url(server), "--from", "binlog.999999"], 1, "Could not find first log file name"),
        (&["mysql://repl:${WRONG}@127.0.0.1:1", "--from", "earliest"], 1, "127.0.0.1:1: cannot connect"),
    ] {
        let output = run(args);
        assert_eq!(output.exit.code, code, "{args:?}: {output:?}");
        assert!(output.stderr.contains(words), "{args:?}: {output:?}");
        assert!(!output.stderr.contains("hunter2") && output.stdout.is_empty(), "{output:?}");
        assert!(!output.stderr.contains(REPL_PASSWORD), "{output:?}");
    }
    let home = home();
    std::fs::write(home.path().join("pw"), format!("{REPL_PASSWORD}\n")).unwrap();
    let server_url = format!("mysql://repl@{at}");
    let args =
        ["binlog", &server_url, "--password-file", "pw", "--from", "binlog.000001", "--format", "none", "--stats"];
    let output = home.finish(None, &args, LIMIT);
    assert_eq!(output.exit.code, 0, "{output:?}");
    assert!(output.stdout.contains("# read: "), "{output:?}");
}

#[test]
async fn the_examples_of_the_wire_crate_run() {
    // A login without TLS and RSA: mysql_native_password.
    if let Some(server) = server::lease_of(Flavor::Mariadb1011) {
        let at = ("127.0.0.1", server.port());
        let version = tokio::task::spawn_blocking(move || {
            let stream = TcpStream::connect(at).unwrap();
            handshake::run(stream, "repl", REPL_PASSWORD, "SELECT VERSION()").unwrap()
        });
        assert!(version.await.unwrap().contains("10.11"));
    }
    let Some(server) = server::lease() else { return };
    // With an empty login cache, caching_sha2_password needs RSA.
    server.sql("FLUSH PRIVILEGES");
    let stream = TcpStream::connect(("127.0.0.1", server.port())).unwrap();
    assert_eq!(handshake::run(stream, "repl", REPL_PASSWORD, "SELECT 7").unwrap(), "7");

    let options = server.connect_options("repl");
    let mut out = Vec::new();
    const WRITE_ROWS: u8 = 30;
    let writing = async {
        // Keep inserting, because the example starts at the binlog end at an unknown time.
        tokio::task::spawn_blocking(|| {
            server.sql("CREATE DATABASE example_tail; CREATE TABLE example_tail.t (id INT)")
        })
        .await
        .unwrap();
        loop {
            tokio::task::spawn_blocking(|| server.sql("INSERT INTO example_tail.t VALUES (1)")).await.unwrap();
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let ended = tokio::time::timeout(LIMIT, async {
        tokio::select! {
            tailed = tail::run(&options, Some(WRITE_ROWS), &mut out) => tailed.unwrap(),
            () = writing => {}
        }
    });
    ended.await.unwrap();
    let text = String::from_utf8(out).unwrap();
    assert!(text.starts_with("from binlog.") && text.lines().last().unwrap().starts_with("type 30, "), "{text}");
}

#[test]
fn a_cancelled_dump_is_continued_to_the_end() {
    for flavor in [server::mysql(), Flavor::Mariadb1011] {
        let Some(server) = server::lease_of(flavor) else { continue };
        let db = server::database();
        server.sql(&format!(
            "CREATE DATABASE {db}; CREATE TABLE {db}.t (id INT PRIMARY KEY, v LONGTEXT);
             CREATE USER {db} IDENTIFIED BY '{REPL_PASSWORD}'; GRANT REPLICATION SLAVE ON *.* TO {db}"
        ));
        let (file, position) = server.position();
        let gtids =
            server.value(if flavor.is_mariadb() { "SELECT @@gtid_binlog_pos" } else { "SELECT @@gtid_executed" });
        let insert =
            |id| format!("INSERT INTO {db}.t VALUES ({id}, REPEAT('x', 200000)), (-{id}, REPEAT('x', 200000));");
        server.sql(&String::from_iter((1..=100).map(insert)));

        let by_position = ["--from".to_owned(), format!("{file}:{position}")];
        let by_gtid = ["--from-gtid".to_owned(), gtids.replace('\n', "")];
        for (user, start) in [("repl", &by_position), (db, &by_position), ("repl", &by_gtid)] {
            let mut tool = Command::new(millstream_tests::engine::binary())
                .args(["binlog", &url(server).replace("//repl", &format!("//{user}")), "--type", "insert"])
                .args(start)
                .env("REPL", REPL_PASSWORD)
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();

            // The tool cannot get far while its output is not read.
            let mut lines = BufReader::new(tool.stdout.take().unwrap()).lines().map(Result::unwrap);
            lines.next().unwrap();
            let dumps = server.sql("SELECT id FROM information_schema.PROCESSLIST WHERE command LIKE 'Binlog Dump%'");
            assert!(!dumps.is_empty());
            dumps.iter().for_each(|dump| drop(server.try_sql(&format!("KILL QUERY {}", dump[0]))));

            let ids =
                lines.filter_map(|line| Some(line.strip_prefix("\t+ id=")?.split_once(',')?.0.parse::<i32>().unwrap()));
            assert_eq!(
                Vec::from_iter(ids),
                Vec::from_iter((1..=100).flat_map(|id| [id, -id])),
                "{flavor} {user} {start:?}"
            );
            assert!(tool.wait().unwrap().success());
        }
    }
}

#[test]
fn annotations_have_no_literals_unless_asked_for() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let db = server::database();
    server.sql(&format!("CREATE DATABASE {db}; CREATE TABLE {db}.users (id INT, hash CHAR(64))"));
    let (file, position) = server.position();
    server.sql(&format!("INSERT /* secret */ INTO {db}.users VALUES (1, SHA2('secret', 256))"));

    let from = format!("{file}:{position}");
    let shown = |more: &[&str]| {
        home()
            .finish(None, &[&["binlog", &url(server), "--from", &from], more].concat(), LIMIT)
            .expect(0, &["SHA2("])
            .stdout
    };
    assert!(!shown(&[]).contains("secret") && !shown(&["--format", "json"]).contains("secret"));
    assert!(shown(&["--show-values"]).contains("SHA2('secret', 256)"));
}
