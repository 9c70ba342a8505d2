//! The stored schema is compared with the source's catalog.

use millstream_tests::rig::{PATIENCE, Rig, assert_says};
use millstream_tests::server::{self, Flavor};
use millstream_tests::wait;

use crate::verify::command::rig;
use crate::verify::running::{Results, Verify as _, after_snapshot};

#[test]
fn an_unlogged_schema_change_is_a_difference() {
    let Some((server, rig)) = rig("unlogged", 300) else { return };
    let sql = |statement: &str| server.sql(&format!("SET sql_log_bin = 0; ALTER TABLE unlogged.t {statement}"));
    sql("ADD a INT, ADD b INT, ADD e ENUM('new', 'paid'), ADD hidden INT");
    let rig = after_snapshot(rig, "[[table]]\nmatch = \"unlogged.t\"\nexclude = [\"hidden\"]\n");
    for (change, undo, expected) in [
        ("ADD c INT", "DROP c", "has a column `c`"),
        ("MODIFY a INT AFTER b", "MODIFY b INT AFTER a", "`a` is at position 4"),
        ("MODIFY a INT UNSIGNED", "MODIFY a INT", "INT UNSIGNED at the source"),
        ("MODIFY e ENUM('new', 'cancelled', 'paid')", "MODIFY e ENUM('new', 'paid')", "'cancelled'"),
    ] {
        rig.verify("", 0);
        sql(change);
        let results = rig.verify("--repair", 3);
        for target in ["up_unlogged.t", "log_unlogged.t"].map(|name| results.target(name)) {
            assert_eq!(target["result"], "different", "{change}");
            assert_says(target["reason"].as_str().unwrap(), &[expected]);
        }
        assert!(rig.status_of("unlogged.t")["verified"]["proved_since"].is_null(), "{change}");
        assert_says(&rig.says("verify", 3), &["the schema differs", "resync -c millstream.toml --rebuild unlogged.t`"]);
        sql(undo);
    }
    sql("MODIFY hidden BIGINT");
    rig.verify("", 0);

    let mut sweep = rig.spawn_client("verify up_unlogged.t --rows-per-second 1");
    sweep.logs("0 differ");
    sql("ADD c INT");
    rig.says("verify up_unlogged.t --detach", 0);
    assert_says(&rig.ends(sweep, 3).stdout, &["has a column `c`"]);
}

#[test]
fn a_stream_that_is_behind_an_alter_is_waited_for() {
    let Some((server, rig)) = rig("lagging", 3) else { return };
    let rig = after_snapshot(rig, "");
    rig.says("pause", 0);
    server.sql("SET NAMES utf8mb4; ALTER TABLE lagging.t DROP v, ADD e ENUM('a', '🌱') FIRST");
    let mut sweep = rig.spawn_client("verify --json");
    sweep.logs("waiting: replication is lagging");
    rig.says("resume", 0);
    assert_eq!(Results::of(&rig.ends(sweep, 0)).target("up_lagging.t")["equal"], 3);
}

/// millstream predicts the schema after an ALTER from its text, so the prediction must agree with the catalog.
#[test]
fn logged_schema_changes_and_hidden_columns_are_no_difference() {
    const ALTERS: &[&str] = &[
        "ADD a BOOL, ADD b FLOAT(30), ADD c REAL, ADD d DEC, ADD e NUMERIC(7), ADD f BIT, ADD g INT ZEROFILL, ADD h YEAR",
        "ADD a TEXT(100), ADD b BLOB(70000), ADD c LONG, ADD d LONG VARBINARY, ADD e TEXT(100) CHARSET latin1",
        "ADD a CHAR, ADD b NCHAR(3), ADD c NVARCHAR(3), ADD d CHAR(3) BINARY, ADD e CHAR(3) ASCII, ADD f BINARY",
        "ADD a VARCHAR(5) CHARSET binary, ADD b TEXT CHARSET binary, ADD c VARCHAR(5) COLLATE latin1_bin, ADD d CHAR(2) BYTE",
        r"ADD a ENUM('x ', 'it''s', 'b\\s', 'é', ''), ADD b SET('p ', 'q') CHARSET latin1",
        "ADD a JSON, ADD b POINT, ADD c TIME(3), ADD d TIMESTAMP(6) NULL, ADD e DATETIME(0)",
        "ADD a INT AS (id + 1) VIRTUAL, ADD b INT AS (id + 2) STORED, ADD c INT INVISIBLE",
        "CONVERT TO CHARACTER SET utf8mb4",
        "CONVERT TO CHARACTER SET utf8mb3",
        "CONVERT TO CHARACTER SET ascii",
        "DEFAULT CHARSET utf8mb4, ADD a VARCHAR(5)",
        "MODIFY v VARCHAR(9) CHARSET utf8mb4, CHANGE t T TEXT",
        "ADD UNIQUE (v), ADD FULLTEXT (t)",
    ];
    for (flavor, own) in [
        (Flavor::Mysql9, &["ADD INDEX ((id + 1))"][..]),
        (Flavor::Mariadb1011, &["ADD UNIQUE (t)", "ADD SYSTEM VERSIONING", "ADD a UUID, ADD b INET6"]),
    ] {
        let Some(server) = server::lease_of(flavor) else { continue };
        let alters = || ALTERS.iter().chain(own).enumerate();
        server.sql("CREATE DATABASE predicted");
        for (n, _) in alters() {
            server.sql(&format!(
                "CREATE TABLE predicted.t{n} (id INT PRIMARY KEY, v VARCHAR(9), t TEXT, tiny TINYTEXT, kind ENUM('a')) CHARSET latin1"
            ));
        }
        let Some(rig) = Rig::simulated(server, &["predicted.*"]) else { return };
        let rig = after_snapshot(rig, "");
        for (n, alter) in alters() {
            server.sql(&format!("ALTER TABLE predicted.t{n} {alter}"));
        }
        // Retry, because some of the tables are resynced first.
        wait::until("verification", || {
            let output = rig.spawn_client("verify --json").finish(PATIENCE);
            assert_ne!(
                output.exit.code,
                3,
                "{flavor}: {}",
                output.stdout.lines().filter(|line| line.contains("different")).collect::<Vec<_>>().join("\n")
            );
            output.exit.success()
        });
    }
}
