//! Cascades and other changes that have no row events for the affected table, in combination with other settings.

use millstream_tests::doris::{Fault, Knob, Op, Side};
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server;

use super::{THREE_LEVELS, rigs};

/// The key of `c` includes its foreign key, whose collation ignores case.
const SHOPS: &str = "CREATE TABLE p (code VARCHAR(9) PRIMARY KEY);
    CREATE TABLE c (code VARCHAR(9), id INT, PRIMARY KEY (code, id),
        FOREIGN KEY (code) REFERENCES p (code) ON DELETE CASCADE ON UPDATE CASCADE);
    INSERT INTO p VALUES ('a'), ('b'), ('c'); INSERT INTO c VALUES ('A', 1), ('b', 2)";

fn codes(rig: &Rig, condition: &str) -> String {
    let (_, rows) = rig.sql(&format!("SELECT code FROM {}.c WHERE {condition} ORDER BY code", rig.up)).unwrap();
    rows.into_iter().flatten().flatten().collect()
}

#[test]
fn keep_deleted_marks_a_cascaded_delete_and_not_a_key_change() {
    for mut rig in rigs(server::database(), SHOPS) {
        "[[table]]\nmatch = '*.c'\nkeep_deleted = 'true'".clone_into(&mut rig.sink);
        rig.run_well();
        rig.source_sql("UPDATE p SET code = 'x' WHERE code = 'a'; DELETE FROM p WHERE code = 'b'");
        rig.run_well();
        assert_eq!([codes(&rig, "_ms_deleted_at IS NULL"), codes(&rig, "_ms_deleted_at IS NOT NULL")], ["x", "b"]);
        rig.sink.clear();
        rig.source_sql("DELETE FROM p");
        rig.run_well();
        assert_eq!(codes(&rig, "id > 0"), "b");
    }
}

#[test]
fn without_a_snapshot_a_cascade_writes_only_the_rows_that_it_has_changed() {
    for mut rig in rigs(server::database(), SHOPS) {
        "mode = 'never'".clone_into(&mut rig.snapshot);
        rig.run_well();
        rig.source_sql("INSERT INTO c VALUES ('c', 3); UPDATE p SET code = 'x' WHERE code = 'c'");
        rig.run_well();
        assert_eq!(codes(&rig, "id > 0"), "x");
    }
}

#[test]
fn the_cascade_of_a_logged_statement_arrives_or_stops_the_child() {
    // With MySQL 8.4, the children are quarantined too. The run would stop if no table were left.
    let tables = format!("{THREE_LEVELS} CREATE TABLE other (id INT PRIMARY KEY)");
    for rig in rigs(server::database(), &tables) {
        rig.run_well();
        rig.source_sql("SET binlog_format = STATEMENT; DELETE FROM p WHERE id = 1");
        rig.run();
        rig.succeeds(&["resync", "--all", "--quarantined"]);
        rig.ends_equal(&["p", "c", "g"]);
    }
}

#[test]
fn a_round_does_not_wait_for_a_table_that_doris_refuses() {
    let tables = format!(
        "{THREE_LEVELS} CREATE TABLE other (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES p (id) ON DELETE CASCADE);
        INSERT INTO other SELECT id FROM p"
    );
    for rig in rigs(server::database(), &tables) {
        rig.run_well();
        let refusal = Fault::Proxy { status: 503, at: Side::Be, after: false, op: Op::Load };
        rig.sim().set(Knob::always(refusal).table(&format!("{}.c", rig.up)));
        let mut engine = rig.start();
        rig.source_sql("DELETE FROM p WHERE id = 1");
        engine.wait_until("the other cascade", || rig.differences("other").is_empty());
        assert!(!rig.differences("c").is_empty());
    }
}

#[test]
fn write_through_a_merge_engine_table_stops_its_member_tables() {
    let tables = "CREATE TABLE other (id INT PRIMARY KEY); CREATE TABLE t (id INT PRIMARY KEY) ENGINE = MyISAM";
    for mut rig in rigs(server::database(), tables) {
        rig.source_sql(&format!("GRANT LOCK TABLES ON {}.* TO repl@'%'", rig.database));
        rig.tables.push(format!("!{}.all_*", rig.database));
        "[[table]]\nmatch = '*.t'\nallow_read_lock = true".clone_into(&mut rig.sink);
        rig.run_well();
        for statements in [
            "CREATE TABLE all_new (id INT PRIMARY KEY) ENGINE = MERGE UNION = (t) INSERT_METHOD = LAST;
             INSERT INTO all_new VALUES (1); RENAME TABLE all_new TO all_rows",
            "TRUNCATE all_rows",
        ] {
            rig.source_sql(statements);
            assert_says(&rig.run().stderr, &["through the MERGE table"]);
            rig.follow_advice("t");
            rig.ends_equal(&["t"]);
        }
    }
}
