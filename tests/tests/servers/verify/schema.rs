//! The stored schema is compared with the source's catalog.

use millstream_tests::rig::PATIENCE;

use crate::verify::bed::{Bed, Results, assert_has};
use crate::verify::command::rig;

#[test]
fn an_unlogged_schema_change_is_a_difference() {
    let Some((server, rig)) = rig("unlogged", 300) else { return };
    let sql = |statement: &str| server.sql(&format!("SET sql_log_bin = 0; ALTER TABLE unlogged.t {statement}"));
    sql("ADD a INT, ADD b INT, ADD e ENUM('new', 'paid'), ADD hidden INT");
    let bed = Bed::start(rig, "[[table]]\nmatch = \"unlogged.t\"\nexclude = [\"hidden\"]\n");
    for (change, undo, expected) in [
        ("ADD c INT", "DROP c", "has a column `c`"),
        ("MODIFY a INT AFTER b", "MODIFY b INT AFTER a", "`a` is at position 4"),
        ("MODIFY a INT UNSIGNED", "MODIFY a INT", "INT UNSIGNED at the source"),
        ("MODIFY e ENUM('new', 'cancelled', 'paid')", "MODIFY e ENUM('new', 'paid')", "'cancelled'"),
    ] {
        bed.verify("", 0);
        sql(change);
        let results = bed.verify("--repair", 3);
        for target in ["up_unlogged.t", "log_unlogged.t"].map(|name| results.target(name)) {
            assert_eq!(target["result"], "different", "{change}");
            assert_has(target["reason"].as_str().unwrap(), &[expected]);
        }
        assert!(bed.status_of("unlogged.t")["verified"]["proved_since"].is_null(), "{change}");
        assert_has(&bed.says("verify", 3), &["the schema differs", "resync -c millstream.toml --truncate unlogged.t`"]);
        sql(undo);
    }
    sql("MODIFY hidden BIGINT");
    bed.verify("", 0);

    let mut sweep = bed.spawn("verify up_unlogged.t --rows-per-second 1");
    sweep.wait_for_log("progress", PATIENCE, |log| log.contains("0 differ"));
    sql("ADD c INT");
    bed.says("verify up_unlogged.t --detach", 0);
    assert_has(&bed.ends(sweep, 3).stdout, &["has a column `c`"]);
}

#[test]
fn a_stream_that_is_behind_an_alter_is_waited_for() {
    let Some((server, rig)) = rig("lagging", 3) else { return };
    let bed = Bed::start(rig, "");
    bed.says("pause", 0);
    server.sql("SET NAMES utf8mb4; ALTER TABLE lagging.t DROP v, ADD e ENUM('a', '🌱') FIRST");
    let mut sweep = bed.spawn("verify --json");
    sweep.wait_for_log("the wait", PATIENCE, |log| log.contains("waiting: the stream is behind"));
    bed.says("resume", 0);
    assert_eq!(Results::of(&bed.ends(sweep, 0)).target("up_lagging.t")["equal"], 3);
}
