//! Cascades and other changes that have no row events for the affected table, in combination with other settings.

use millstream_tests::doris::{Fault, Knob, Op, Side};
use millstream_tests::server;

use super::{THREE_LEVELS, beds};
use crate::schema_changes::bed::{Bed, assert_says};

/// The key of `c` includes its foreign key, whose collation ignores case.
const SHOPS: &str = "CREATE TABLE p (code VARCHAR(9) PRIMARY KEY);
    CREATE TABLE c (code VARCHAR(9), id INT, PRIMARY KEY (code, id),
        FOREIGN KEY (code) REFERENCES p (code) ON DELETE CASCADE ON UPDATE CASCADE);
    INSERT INTO p VALUES ('a'), ('b'), ('c'); INSERT INTO c VALUES ('A', 1), ('b', 2)";

fn codes(bed: &Bed<'_>, condition: &str) -> String {
    let (_, rows) = bed.rig.sql(&format!("SELECT code FROM {}.c WHERE {condition} ORDER BY code", bed.up)).unwrap();
    rows.into_iter().flatten().flatten().collect()
}

#[test]
fn keep_deleted_marks_a_cascaded_delete_and_not_a_key_change() {
    for mut bed in beds(server::database(), SHOPS) {
        "[[table]]\nmatch = '*.c'\nkeep_deleted = 'true'".clone_into(&mut bed.rig.sink);
        bed.rig.run_well();
        bed.sql("UPDATE p SET code = 'x' WHERE code = 'a'; DELETE FROM p WHERE code = 'b'");
        bed.rig.run_well();
        assert_eq!([codes(&bed, "_ms_deleted_at IS NULL"), codes(&bed, "_ms_deleted_at IS NOT NULL")], ["x", "b"]);
        bed.rig.sink.clear();
        bed.sql("DELETE FROM p");
        bed.rig.run_well();
        assert_eq!(codes(&bed, "id > 0"), "b");
    }
}

#[test]
fn without_a_snapshot_a_cascade_writes_only_the_rows_that_it_has_changed() {
    for mut bed in beds(server::database(), SHOPS) {
        "mode = 'never'".clone_into(&mut bed.rig.snapshot);
        bed.rig.run_well();
        bed.sql("INSERT INTO c VALUES ('c', 3); UPDATE p SET code = 'x' WHERE code = 'c'");
        bed.rig.run_well();
        assert_eq!(codes(&bed, "id > 0"), "x");
    }
}

#[test]
fn the_cascade_of_a_logged_statement_arrives_or_stops_the_child() {
    for bed in beds(server::database(), THREE_LEVELS) {
        bed.rig.run_well();
        bed.sql("SET binlog_format = STATEMENT; DELETE FROM p WHERE id = 1");
        bed.rig.run();
        bed.command(&["resync", "--all", "--quarantined"]);
        bed.ends_equal(&["p", "c", "g"]);
    }
}

#[test]
fn a_round_does_not_wait_for_a_table_that_doris_refuses() {
    let tables = format!(
        "{THREE_LEVELS} CREATE TABLE other (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES p (id) ON DELETE CASCADE);
        INSERT INTO other SELECT id FROM p"
    );
    for bed in beds(server::database(), &tables) {
        bed.rig.run_well();
        let refusal = Fault::Proxy { status: 503, at: Side::Be, after: false, op: Op::Load };
        bed.rig.sim().set(Knob::always(refusal).table(&format!("{}.c", bed.up)));
        let mut engine = bed.start();
        bed.sql("DELETE FROM p WHERE id = 1");
        engine.wait_until("the other cascade", || bed.differences("other").is_empty());
        assert!(!bed.differences("c").is_empty());
    }
}

#[test]
fn write_through_a_merge_engine_table_stops_its_member_tables() {
    let tables = "CREATE TABLE other (id INT PRIMARY KEY); CREATE TABLE t (id INT PRIMARY KEY) ENGINE = MyISAM";
    for mut bed in beds(server::database(), tables) {
        bed.sql(&format!("GRANT LOCK TABLES ON {}.* TO repl@'%'", bed.database));
        bed.rig.tables.push(format!("!{}.all_*", bed.database));
        "[[table]]\nmatch = '*.t'\nallow_read_lock = true".clone_into(&mut bed.rig.sink);
        bed.rig.run_well();
        for statements in [
            "CREATE TABLE all_new (id INT PRIMARY KEY) ENGINE = MERGE UNION = (t) INSERT_METHOD = LAST;
             INSERT INTO all_new VALUES (1); RENAME TABLE all_new TO all_rows",
            "TRUNCATE all_rows",
        ] {
            bed.sql(statements);
            assert_says(&bed.rig.run().stderr, &["through the MERGE table"]);
            bed.follow_advice("t");
            bed.ends_equal(&["t"]);
        }
    }
}
