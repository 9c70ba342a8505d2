//! Each kind of partition and of partition statement.

use millstream_tests::rig::{Rig, assert_says, report, rigs};

use super::{fixture, prepared, ranges, select, select_dated, tables};

/// Runs to the end, and asserts that no row was read from a table.
#[track_caller]
fn run_without_reading(rig: &Rig) {
    let output = rig.run_well();
    assert_eq!(report(&output)["snapshot_rows"], 0, "{}", output.stderr);
}

#[test(quick)]
fn a_dropped_partition_moves_without_a_read_of_the_source() {
    let Some(mut rig) = fixture("moved", &ranges(&["t"])) else { return };
    rig.appends = true;
    rig.run_well();

    // The range of the partition is filled again.
    rig.source_sql("UPDATE t SET v = 7 WHERE id = 1; ALTER TABLE t DROP PARTITION a; INSERT INTO t VALUES (1, 8, 8)");
    run_without_reading(&rig);
    rig.assert_tables_equal(&["t"]);
    assert_eq!(select(&rig, "id, v", "t_ms_dropped"), "1 7, 2 2");
    // The deletes of one statement have one sequence number.
    assert_eq!(rig.history("t").replace("d2 d1", "d1 d2"), "r1 r2 r11 r12 r21 u1 d1 d2 c1");

    rig.source_sql("ALTER TABLE t RENAME COLUMN v TO x, ADD y INT DEFAULT 5; ALTER TABLE t TRUNCATE PARTITION b");
    run_without_reading(&rig);
    assert_eq!(select(&rig, "id", "t"), "21");
    assert_eq!(select(&rig, "id, x, y", "t_ms_dropped"), "1 7 NULL, 1 8 5, 11 11 5, 12 12 5, 2 2 NULL");
    assert_eq!(select(&rig, "id", "t_ms_dropped WHERE _ms_dropped_at IS NULL"), "");
    assert_eq!(tables(&rig), ["t", "t_ms_dropped"]);
}

/// A column, its partitions, and its values. Partition `a` is emptied.
const KINDS: [(&str, &str, &str); 14] = [
    ("INT", "RANGE (k) (PARTITION a VALUES LESS THAN (0), PARTITION b VALUES LESS THAN MAXVALUE)", "NULL,-1,0,1"),
    ("INT", "LIST (k) (PARTITION a VALUES IN (NULL, 3, -5), PARTITION b VALUES IN (4, 5))", "NULL,3,4,5,-5"),
    ("INT", "HASH (k) (PARTITION b, PARTITION a, PARTITION c)", "-4,-2,0,1,2,4"),
    ("INT", "HASH (k) (PARTITION a, PARTITION b, PARTITION c)", "NULL,-3,0,1,2"),
    ("INT", "HASH (k) (PARTITION b, PARTITION c, PARTITION a)", "NULL,-2,0,1,2"),
    ("INT", "KEY (k) (PARTITION a, PARTITION b)", "1,2,3,4,5"),
    ("INT", "RANGE (k DIV 7) (PARTITION a VALUES LESS THAN (1), PARTITION b VALUES LESS THAN (9))", "6,7"),
    (
        "DATE",
        "RANGE (YEAR(k)) (PARTITION b VALUES LESS THAN (2025), PARTITION a VALUES LESS THAN (2026), PARTITION c VALUES LESS THAN MAXVALUE)",
        "NULL,'2024-12-31','2025-01-01','2025-12-31','2026-01-01'",
    ),
    (
        "DATETIME(6)",
        "RANGE COLUMNS (k) (PARTITION a VALUES LESS THAN ('2026-01-01'), PARTITION b VALUES LESS THAN (MAXVALUE))",
        "'2025-12-31 23:59:59.999999','2026-01-01'",
    ),
    (
        "TIMESTAMP NULL",
        "RANGE (UNIX_TIMESTAMP(k)) (PARTITION a VALUES LESS THAN (1700000000), PARTITION b VALUES LESS THAN MAXVALUE)",
        "FROM_UNIXTIME(1699999999),FROM_UNIXTIME(1700000000)",
    ),
    (
        "DATE",
        "LIST (MONTH(k)) (PARTITION a VALUES IN (1, 12), PARTITION b VALUES IN (2))",
        "'2024-01-31','2024-02-01','2025-12-01'",
    ),
    (
        "VARCHAR(9)",
        "LIST COLUMNS (k) (PARTITION a VALUES IN ('eu', 'it''s'), PARTITION b VALUES IN ('us'))",
        "'eu','EU','\u{e9}u','it''s','us'",
    ),
    (
        "DATE",
        "RANGE (YEAR(k) * 100 + MONTH(k)) (PARTITION a VALUES LESS THAN (202503), PARTITION b VALUES LESS THAN MAXVALUE)",
        "NULL,'2024-12-31','2025-02-28','2025-03-01'",
    ),
    (
        "DATETIME",
        "LIST (TO_DAYS(k) % 3) (PARTITION a VALUES IN (1), PARTITION b VALUES IN (0, 2))",
        "'2025-01-01 23:00:00','2025-01-02','2025-01-03','2025-01-04'",
    ),
];

/// The source says which rows the partition had.
#[test]
fn exactly_the_rows_of_a_partition_move() {
    let create = |(n, (ty, partitions, values)): (usize, &(&str, &str, &str))| {
        let rows = Vec::from_iter(values.split(',').enumerate().map(|(id, value)| format!("({id}, {value})")));
        let rows = rows.join(", ");
        format!("CREATE TABLE k{n} (id INT, k {ty}) PARTITION BY {partitions}; INSERT INTO k{n} VALUES {rows};")
    };
    let create = format!("SET NAMES utf8mb4; {}", String::from_iter(KINDS.iter().enumerate().map(create)));
    let ids = |rig: &Rig, from: &str| rig.source_sql(&format!("SELECT id FROM {from} ORDER BY id")).concat().join(", ");

    for rig in rigs("kinds", &create).map(prepared) {
        rig.run_well();
        let names = Vec::from_iter((0..KINDS.len()).map(|n| format!("k{n}")));
        let dropped = Vec::from_iter(names.iter().map(|name| ids(&rig, &format!("{name} PARTITION (a)"))));
        rig.source_sql(&String::from_iter(
            names.iter().map(|name| format!("ALTER TABLE {name} TRUNCATE PARTITION a;")),
        ));
        rig.run_well();
        // A start compares the sequence numbers of a mirror with the state.
        rig.run_well();

        for (name, dropped) in names.iter().zip(dropped) {
            assert_eq!(select(&rig, "id", name), ids(&rig, name), "{name}");
            // A mirror whose rows Doris cannot select is rebuilt, and keeps its whole old table.
            if let [dated] = &rig.old_tables(&rig.up, name)[..] {
                assert!(["k5", "k11"].contains(&&**name), "{name}");
                let kept = rig.query(&format!("SELECT id FROM up_$db.{dated}"));
                assert!(dropped.split(", ").all(|id| kept.iter().any(|it| it == id)), "{name}: {kept:?}");
            } else {
                assert_eq!(select(&rig, "id", &format!("{name}_ms_dropped")), dropped, "{name}");
            }
        }
    }
}

/// The catalog shows only the last bounds when the stream reaches the first statement.
#[test]
fn bounds_are_those_at_the_time_of_the_statement() {
    for rig in rigs("bounds", &ranges(&["t"])).map(prepared) {
        rig.run_well();
        rig.source_sql(
            "ALTER TABLE t REORGANIZE PARTITION b INTO (PARTITION x VALUES LESS THAN (12), PARTITION b VALUES LESS THAN (20));
             ALTER TABLE t DROP PARTITION b;
             ALTER TABLE t REORGANIZE PARTITION a, x INTO (PARTITION b VALUES LESS THAN (2), PARTITION a VALUES LESS THAN (12));
             ALTER TABLE t DROP PARTITION b",
        );
        run_without_reading(&rig);
        assert_eq!([select(&rig, "id", "t"), select(&rig, "id", "t_ms_dropped")], ["11, 2, 21", "1, 12"]);

        rig.source_sql(
            "ALTER TABLE t PARTITION BY LIST (id) (PARTITION a VALUES IN (21), PARTITION b VALUES IN (2, 11));
             ALTER TABLE t DROP PARTITION a",
        );
        rig.run_well();
        assert_eq!([select(&rig, "id", "t"), select(&rig, "id", "t_ms_dropped")], ["11, 2", "1, 12, 21"]);
    }
}

#[test]
fn a_formula_selects_the_rows() {
    let create = "CREATE TABLE t (id INT PRIMARY KEY, v INT) PARTITION BY RANGE (id DIV 10)
        (PARTITION a VALUES LESS THAN (1), PARTITION b VALUES LESS THAN (9)); INSERT INTO t VALUES (1, 1), (2, 2), (11, 11)";
    let Some(rig) = fixture("compared", create) else { return };
    rig.run_well();
    rig.source_sql("ALTER TABLE t DROP PARTITION a; DELETE FROM t WHERE id = 11; INSERT INTO t VALUES (1, 0)");
    run_without_reading(&rig);
    rig.assert_tables_equal(&["t"]);
    assert_eq!(select(&rig, "id, v", "t_ms_dropped"), "1 1, 2 2");
    assert_eq!(tables(&rig), ["t", "t_ms_dropped"]);
}

#[test]
fn rows_that_doris_cannot_select_are_saved_before_their_keys_are_loaded_again() {
    let keyed = |name| {
        format!(
            "CREATE TABLE {name} (id INT PRIMARY KEY, v INT) PARTITION BY KEY (id) (PARTITION a, PARTITION b);
             INSERT INTO {name} VALUES (1, 1), (2, 2), (3, 3), (4, 4);"
        )
    };
    let listed = "CREATE TABLE l (k VARCHAR(5) PRIMARY KEY, v INT) PARTITION BY LIST COLUMNS (k)
        (PARTITION a VALUES IN ('eu'), PARTITION b VALUES IN ('us')); INSERT INTO l VALUES ('EU', 1), ('US', 2);";
    let Some(rig) = fixture("reloaded", &(keyed("t") + &keyed("m_1") + listed)) else { return };
    rig.run_well();
    let dropped = rig.source_sql("SELECT CONCAT(id, ' ', v) FROM t PARTITION (a) ORDER BY id").concat();

    for name in ["t", "m_1"] {
        rig.source_sql(&format!(
            "ALTER TABLE {name} TRUNCATE PARTITION a; INSERT IGNORE INTO {name} VALUES (1, 0), (2, 0), (3, 0), (4, 0)"
        ));
    }
    rig.source_sql("ALTER TABLE l TRUNCATE PARTITION a; INSERT INTO l VALUES ('EU', 0)");
    rig.ends_equal(&["t", "l"]);

    assert_eq!(select(&rig, "id, v", "t_ms_dropped"), dropped.join(", "));
    assert_eq!(select(&rig, "k, v", "l_ms_dropped"), "EU 1");
    assert_eq!(select(&rig, "id, v", "m"), select(&rig, "id, v", "t"));
    assert_eq!(select_dated(&rig, "id, v", "m"), ["1 1, 2 2, 3 3, 4 4"]);
}

#[test]
fn an_exchange_moves_the_old_rows_and_reads_the_new_ones() {
    for rig in rigs("exchanged", &ranges(&["t"])).map(prepared) {
        rig.run_well();
        rig.source_sql(
            "CREATE DATABASE $db_aside; CREATE TABLE $db_aside.x LIKE t; ALTER TABLE $db_aside.x REMOVE PARTITIONING;
             INSERT INTO $db_aside.x VALUES (2, 0, 0), (3, 0, 0); ALTER TABLE t EXCHANGE PARTITION a WITH TABLE $db_aside.x",
        );
        rig.ends_equal(&["t"]);
        assert_eq!(select(&rig, "id, v", "t_ms_dropped"), "1 1, 2 2");
    }
}

#[test]
fn kept_rows_are_exactly_the_marked_ones() {
    let Some(mut rig) = fixture("marked", &ranges(&["t"])) else { return };
    rig.tail = "[schema]\ndrops = 'keep'\n".to_owned();
    rig.go_live();
    rig.source_sql("ALTER TABLE t DROP PARTITION a; INSERT INTO t VALUES (2, 0, 0); DELETE FROM t WHERE id = 11");
    let marked = || select(&rig, "id", "t WHERE _ms_deleted_at IS NOT NULL");
    for command in ["verify", "resync --rebuild $db.t"] {
        rig.catch_up(&[]);
        rig.expect(command, 0, "");
        rig.catch_up(&[]);
        assert_eq!([marked(), select(&rig, "id", "t")], ["1", "1, 12, 2, 21"]);
    }
    assert_eq!(tables(&rig), ["t"]);

    // The row is older than the drop.
    rig.source_sql("SET sql_log_bin = 0; DELETE FROM t WHERE id = 12");
    assert_says(&rig.expect("verify", 3, ""), &["12"]);
}

#[test]
fn followed_partitions_are_deleted_without_a_read_of_the_source() {
    let Some(mut rig) = fixture("followed", &ranges(&["t", "m_1", "m_2"])) else { return };
    rig.tail = "[schema]\ndrops = 'follow'\n".to_owned();
    rig.run_well();
    rig.source_sql("ALTER TABLE t DROP PARTITION b; ALTER TABLE m_1 DROP PARTITION a, c");
    run_without_reading(&rig);
    assert_eq!([select(&rig, "id", "t"), select(&rig, "id", "m")], ["1, 2, 21", "1, 11, 11, 12, 12, 2, 21"]);
    assert_eq!(tables(&rig), ["m", "t"]);
}

#[test]
fn a_key_that_is_dropped_again_during_the_rebuild_is_saved_each_time() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT) PARTITION BY RANGE (ABS(id))
            (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN MAXVALUE);
        INSERT INTO t VALUES (1, 1), (11, 1)";
    let Some(rig) = fixture("dropped_again", tables) else { return };
    rig.run_well();

    for v in 2..=4 {
        rig.source_sql(&format!("ALTER TABLE t TRUNCATE PARTITION a; INSERT INTO t VALUES (1, {v})"));
    }
    rig.run_well();
    assert_eq!(select(&rig, "id, v", "t"), "1 4, 11 1");
    assert_eq!(select(&rig, "id, v", "t_ms_dropped"), "1 1, 1 2, 1 3");
}
