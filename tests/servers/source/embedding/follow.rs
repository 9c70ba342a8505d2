//! Runs the example `follow` as a process, with each server's default row metadata.

#[path = "../../../../crates/binlog/examples/follow.rs"]
pub(crate) mod example;

use std::fs;
use std::process::Command;

use millstream_tests::guard::{DirGuard, Guarded};
use millstream_tests::server::{self, Flavor, Server};
use millstream_tests::wait::until;

/// Makes this test program run the example instead of the tests.
pub(crate) const RUN: &str = "MILLSTREAM_TEST_RUN_FOLLOW";

fn survives_kills(server: &Server, by_gtid: bool) {
    let (dir, db, is_mariadb) = (DirGuard::temp().unwrap(), server::database(), server.flavor().is_mariadb());
    let [state, out, err] = ["state", "out", "err"].map(|name| dir.path().join(name));
    let compress = if is_mariadb { "" } else { "SET binlog_transaction_compression = ON;" };
    let sql = |statements: &str| server.sql(&format!("USE {db}; {compress} {statements}"));
    let end = || match (by_gtid, is_mariadb, server.position()) {
        (true, true, _) => format!("mariadb-gtid:{}", server.value("SELECT @@gtid_binlog_pos")),
        (true, false, _) => format!("gtid:{}", server.value("SELECT @@global.gtid_executed")),
        (false, _, (file, offset)) => format!("{file}:{offset}"),
    };
    let await_stored = || until("the end of the binlog is stored", || fs::read_to_string(&state).ok() == Some(end()));
    let start = || {
        let mut command = Command::new(std::env::current_exe().unwrap());
        Guarded::spawn(command.env(RUN, "1").arg(server.url("repl")).arg(&state), &out, &err).unwrap()
    };
    let mut expected = String::new();
    let mut expect = |lines: &str| {
        expected += &lines.replace("$db", db).replace('|', "\n");
        until(lines, || {
            let printed = fs::read_to_string(&out).unwrap_or_default();
            assert!(expected.starts_with(&printed), "{printed}\nexpected:\n{expected}\n{:?}", fs::read_to_string(&err));
            printed == expected
        });
    };
    server.sql(&format!("CREATE DATABASE {db}"));
    sql(
        "CREATE TABLE t (id INT UNSIGNED PRIMARY KEY, name TEXT, b BINARY(4), e ENUM('x', 'y')); CREATE TABLE n (a INT PRIMARY KEY)",
    );
    if by_gtid {
        fs::write(&state, end()).unwrap();
    }
    let mut process = start();
    await_stored();
    let name = "Zoë".repeat(100);
    sql(&format!("INSERT INTO t VALUES (4000000000, '{name}', x'0102', 'y')"));
    expect(&format!("insert $db.t: id=4000000000 name={name} b=0x01020000 e=y|COMMIT|"));

    // After a kill, the prepared rows come again, with everything after them.
    server.prepare_xa(&format!(
        "USE {db}; {compress} XA START 'a'; INSERT INTO n VALUES (1); XA END 'a'; XA PREPARE 'a'"
    ));
    sql("INSERT INTO n VALUES (2); FLUSH LOCAL BINARY LOGS; INSERT INTO n VALUES (3)");
    let undecided = "insert $db.n: a=1|XA PREPARE X'61',X'',1|insert $db.n: a=2|COMMIT|insert $db.n: a=3|COMMIT|";
    expect(undecided);
    process.kill().unwrap();
    sql("XA ROLLBACK 'a'");
    process = start();
    expect(&format!("{undecided}XA ROLLBACK X'61',X'',1|"));

    // Otherwise nothing repeats.
    await_stored();
    process.kill().unwrap();
    // The backlog keeps its column names, although the catalog no longer has them.
    sql("DELETE FROM n WHERE a = 3; ALTER TABLE n RENAME COLUMN a TO b; UPDATE n SET b = 4");
    process = start();
    expect("delete $db.n: a=3|COMMIT|ALTER TABLE n RENAME COLUMN a TO b|COMMIT|update $db.n: b=2 -> b=4|COMMIT|");

    // A copy does not make it forget them. Between two ALTERs, it cannot know them, and must not use today's.
    await_stored();
    process.kill().unwrap();
    let backlog = [
        ("CREATE TABLE copy LIKE n", ""),
        ("INSERT INTO n VALUES (11)", "insert $db.n: b=11"),
        ("ALTER TABLE n RENAME COLUMN b TO c", ""),
        ("DELETE FROM n WHERE c = 11", "delete $db.n: @1=11"),
        ("ALTER TABLE n RENAME COLUMN c TO b", ""),
    ];
    sql(&backlog.map(|(statement, _)| statement).join(";"));
    let _process = start();
    expect(
        &backlog.map(|(statement, row)| format!("{}|COMMIT|", if row.is_empty() { statement } else { row })).concat(),
    );

    if is_mariadb {
        sql("CREATE TABLE m (c INT) ENGINE = MyISAM; BEGIN; INSERT INTO n VALUES (5); SAVEPOINT `s 1`; INSERT INTO n VALUES (6);
             INSERT INTO m VALUES (7); ROLLBACK TO `s 1`; COMMIT; DELETE FROM m WHERE c = 7");
        expect(
            "CREATE TABLE m (c INT) ENGINE = MyISAM|COMMIT|insert $db.m: c=7|COMMIT|insert $db.n: b=5|SAVEPOINT s 1|\
                insert $db.n: b=6|ROLLBACK TO s 1|COMMIT|delete $db.m: c=7|COMMIT|",
        );
    }
    await_stored();
    server.end_dumps();
    sql("INSERT INTO n VALUES (8)");
    expect("insert $db.n: b=8|COMMIT|");
    assert!(fs::read_to_string(&err).unwrap().contains("reconnecting"));

    // The catalog connection is lost while it is idle, and is next needed inside a transaction.
    sql("CREATE TABLE late (d INT) CONNECTION 'mysql://u:secret@h'");
    expect("CREATE TABLE late (d INT) CONNECTION '***'|COMMIT|");
    for row in server.sql("SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'repl' AND COMMAND = 'Sleep'") {
        // Only fails if the session has already ended.
        server.try_sql(&format!("KILL {}", row[0])).ok();
    }
    sql("BEGIN; INSERT INTO n VALUES (9); INSERT INTO late VALUES (10); COMMIT");
    expect("insert $db.n: b=9|INTERRUPTED|insert $db.n: b=9|insert $db.late: d=10|COMMIT|");
}

#[test]
fn the_example_resumes_after_kills_by_position_and_by_gtid() {
    for flavor in [server::mysql(), Flavor::Mariadb1011, Flavor::Mariadb118] {
        let Some(server) = server::lease_of(flavor) else { continue };
        let set = |metadata, compress| {
            server.sql(&format!(
                "SET GLOBAL binlog_row_metadata = {metadata} /*M! , GLOBAL log_bin_compress = {compress} */"
            ));
        };
        set("DEFAULT", "ON");
        server.sql("SET GLOBAL init_connect = 'SET autocommit = 0'");
        survives_kills(server, false);
        survives_kills(server, true);
        set("FULL", "OFF");
        server.sql("SET GLOBAL init_connect = ''");
    }
}
