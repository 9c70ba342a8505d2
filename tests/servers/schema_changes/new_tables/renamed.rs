//! `RENAME TABLE`, and swaps.

use millstream_tests::rig::{assert_says, rigs};

use super::{filled, fixture, run_without_reading, select, tables};

#[test(quick)]
fn a_renamed_table_takes_its_doris_tables_along() {
    for rig in rigs("renamed", &filled("t")) {
        rig.run_well();
        rig.sql(&rig.expand("ALTER TABLE up_$db.t ADD COLUMN own INT")).unwrap();
        rig.source_sql("UPDATE t SET v = 'x' WHERE id = 1; RENAME TABLE t TO u; DELETE FROM u WHERE id = 2");
        run_without_reading(&rig);
        assert_eq!(select(&rig, "id, v, own", "u"), "1 x NULL, 3 c NULL");
        assert_eq!(rig.history("u"), "r1 r2 r3 u1 d2");
        assert_eq!(tables(&rig), ["u"]);

        rig.source_sql("ALTER TABLE u RENAME TO w; INSERT INTO w VALUES (4, 'd'); RENAME TABLE w TO t");
        run_without_reading(&rig);
        assert_eq!(rig.history("t"), "r1 r2 r3 u1 d2 c4");
        assert_eq!(tables(&rig), ["t"]);
        rig.succeeds(&["run", "--until", "current", "--verify"]);
    }
}

#[test]
fn a_table_is_copied_to_another_database() {
    let Some(mut rig) = fixture("moved", &filled("t")) else { return };
    rig.appends = true;
    rig.tables.push("$db_other.*".to_owned());
    rig.source_sql("CREATE DATABASE $db_other");
    for database in ["up_$db_other", "log_$db_other"] {
        let user = &rig.cluster.user;
        let grant = format!("GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON {database}.* TO '{user}'");
        rig.sim().sql(&rig.expand(&grant)).unwrap();
    }
    rig.run_well();
    rig.source_sql("RENAME TABLE t TO $db_other.t; DELETE FROM $db_other.t WHERE id = 1");
    run_without_reading(&rig);
    assert_eq!(rig.query("SELECT id, v FROM up_$db_other.t"), ["2 b", "3 c"]);
    assert_eq!(rig.query("SELECT _ms_op, id FROM log_$db_other.t"), ["d 1", "r 1", "r 2", "r 3"]);
    assert_eq!(tables(&rig), rig.old_tables(&rig.up, "t"));
}

#[test]
fn a_route_to_the_same_target_continues() {
    let Some(mut rig) = fixture("routed", &filled("t")) else { return };
    rig.routes = "[[route]]\nregex = '.*\\.[tu]'\nto = 'up_$db.one'\nlast = true\n".to_owned();
    rig.run_well();
    rig.source_sql("RENAME TABLE t TO u; DELETE FROM u WHERE id = 1");
    run_without_reading(&rig);
    assert_eq!(select(&rig, "id", "one"), "2, 3");
    assert_eq!(tables(&rig), ["one"]);
}

fn swap(id: u32) -> String {
    format!(
        "CREATE TABLE fresh LIKE t; INSERT INTO fresh VALUES ({id}, 'x'); RENAME TABLE t TO old, fresh TO t;
         DROP TABLE old; INSERT INTO t VALUES ({id}0, 'y');"
    )
}

#[test]
fn nightly_swaps_leave_no_tables() {
    let Some(rig) = fixture("swapped", &filled("t")) else { return };
    rig.run_well();
    for nights in [&[4][..], &[5], &[6, 7, 8]] {
        rig.source_sql(&String::from_iter(nights.iter().copied().map(swap)));
        run_without_reading(&rig);
        rig.assert_tables_equal(&["t"]);
        assert_eq!(tables(&rig), ["t"]);
    }
}

#[test]
fn two_tables_take_turns() {
    let Some(rig) = fixture("turns", &(filled("a") + &filled("b"))) else { return };
    rig.run_well();
    rig.source_sql("DELETE FROM a WHERE id > 1; RENAME TABLE a TO x, b TO a, x TO b; INSERT INTO b VALUES (9, 'z')");
    run_without_reading(&rig);
    assert_eq!([select(&rig, "id", "a"), select(&rig, "id", "b")], ["1, 2, 3", "1, 9"]);
    assert_eq!(tables(&rig), ["a", "b"]);
}

#[test]
fn the_history_of_a_swapped_table_gets_every_later_change() {
    let Some(mut rig) = fixture("audited", &filled("t")) else { return };
    rig.appends = true;
    rig.run_well();
    rig.source_sql(&(swap(4) + "UPDATE t SET v = 'z' WHERE id = 4; DELETE FROM t WHERE id = 40"));
    rig.ends_equal(&["t"]);
    assert_eq!(rig.history("t"), "r1 r2 r3 t c40 u4 d40 r4");
}

#[test]
fn other_settings_need_a_snapshot_and_are_reported() {
    let Some(mut rig) = fixture("settings", &filled("t")) else { return };
    rig.tail = "[[table]]\nmatch = '$db.t'\ncolumns.twice = 'id * 2'\n".to_owned();
    rig.run_well();
    rig.source_sql("RENAME TABLE t TO u");
    rig.ends_equal(&["u"]);
    assert_says(&rig.status_text(), &["settings.u was renamed from settings.t", "matches only the old name"]);

    rig.tail = rig.tail.replace("$db.t", "$db.u");
    rig.run_well();
    assert_eq!(select(&rig, "twice", "u"), "2, 4, 6");
    assert!(!rig.status_text().contains("was renamed"));
}

#[test]
fn a_history_has_no_gap_after_a_migration_and_two_swaps_in_one_stop() {
    let Some(mut rig) = fixture("backlog", &filled("t")) else { return };
    rig.appends = true;
    rig.run_well();
    rig.source_sql(
        "CREATE TABLE _t_gho LIKE t; ALTER TABLE _t_gho ADD z INT; INSERT INTO _t_gho (id, v) SELECT id, v FROM t;
         RENAME TABLE t TO _t_del, _t_gho TO t; DROP TABLE _t_del",
    );
    for id in [4, 5] {
        rig.source_sql(&format!(
            "CREATE TABLE next LIKE t; INSERT INTO next (id) VALUES ({id}); RENAME TABLE t TO last, next TO t;
             DROP TABLE last; UPDATE t SET v = 'z'"
        ));
    }

    rig.ends_equal(&["t"]);
    assert!(rig.history("t").starts_with("r1 r2 r3 t u4"), "{}", rig.history("t"));
    assert!(rig.history_ends_true("t"));
    let gaps = rig.status()["gaps"].take();
    assert!(gaps.as_array().is_none_or(Vec::is_empty), "{gaps}");
}

#[test]
fn a_renamed_table_follows_the_reorganization_of_its_partitions() {
    let table = "CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9));
                 INSERT INTO t VALUES (1), (5)";
    let Some(rig) = fixture("reorganized", table) else { return };
    rig.run_well();
    rig.source_sql(
        "ALTER TABLE t RENAME TO u, COMMENT 'new';
         ALTER TABLE u REORGANIZE PARTITION a INTO (PARTITION a VALUES LESS THAN (3), PARTITION b VALUES LESS THAN (9))",
    );
    run_without_reading(&rig);

    rig.source_sql("ALTER TABLE u DROP PARTITION a");
    run_without_reading(&rig);
    assert_eq!([select(&rig, "id", "u"), select(&rig, "id", "u_ms_dropped")], ["5", "1"]);
}
