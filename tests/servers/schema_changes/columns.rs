//! Columns and keys that change: under load, and while no engine runs.

use millstream_tests::server;

use crate::schema_changes::bed::{assert_says, beds, plain, report};

#[test]
fn columns_are_added_under_load() {
    for bed in beds("sc_add", &plain(&["t"])) {
        let output = bed.under_load("t", |_| {
            bed.sql(
                "ALTER TABLE t ADD a INT, ALGORITHM=INSTANT; ALTER TABLE t ADD b VARCHAR(9) NOT NULL DEFAULT 'web', ALGORITHM=INSTANT;
                 ALTER TABLE t ADD c INT FIRST, ALGORITHM=COPY; ALTER TABLE t ADD d INT DEFAULT 4, ALGORITHM=COPY",
            );
        });
        let report = report(&output);
        assert!(report["snapshot_rows"] == 0 && report["skipped"]["schema_change_followed"] == 4, "{report}");
        assert_says(&bed.status(), &["ADD d INT DEFAULT 4", "up_sc_add.t gets the same column changes"]);
    }
}

#[test]
fn no_row_is_missing_during_refills() {
    for mut bed in beds(server::database(), &plain(&["t"])) {
        bed.rig.snapshot = "chunk_rows = 20".to_owned();
        bed.under_load("t", |engine| {
            let rows = bed.rig.row_count(&bed.up, "t");
            bed.sql(
                "ALTER TABLE t ADD e INT DEFAULT (v + 1); ALTER TABLE t ADD g INT AS (v * 2) STORED;
                 ALTER TABLE t ADD at DATETIME DEFAULT CURRENT_TIMESTAMP",
            );
            engine.wait_until("refill", || {
                let (columns, now) = bed.rig.table(&bed.up, "t").unwrap();
                assert!(now.len() as u64 >= rows);
                columns.len() == 6 && now.iter().all(|row| row[5].is_some())
            });
        });
    }
}

#[test]
fn keys_change() {
    let tables = plain(&["wide", "text", "named"])
        + "CREATE TABLE lost (id INT PRIMARY KEY, v INT NOT NULL, UNIQUE u (v)); INSERT INTO lost VALUES (1, 10), (2, 20);
           CREATE TABLE other (id INT NOT NULL, v INT NOT NULL, UNIQUE a (id), UNIQUE b (v)); INSERT INTO other VALUES (1, 10), (2, 20);";
    for mut bed in beds("sc_keys", &tables) {
        bed.rig.top = "[[table]]\nmatch = \"sc_keys.named\"\nkey = [\"id\"]".to_owned();
        bed.rig.run_well();
        bed.sql(
            "ALTER TABLE wide MODIFY id BIGINT, MODIFY v BIGINT; INSERT INTO wide VALUES (5000000000, 5000000000, 1);
             ALTER TABLE text MODIFY id VARCHAR(9); INSERT INTO text VALUES ('x', 1, 1);
             ALTER TABLE named RENAME COLUMN id TO no; INSERT INTO named VALUES (3, 3, 3);
             ALTER TABLE lost DROP PRIMARY KEY; INSERT INTO lost VALUES (1, 30);
             ALTER TABLE other DROP INDEX a; INSERT INTO other VALUES (1, 30)",
        );
        bed.ends_equal(&["wide", "text", "named", "lost", "other"]);
        assert_eq!(
            [bed.history("wide"), bed.history("lost"), bed.history("other")],
            ["r1 r2 c5000000000", "r1 r2 c1", "r1 r2 c1"]
        );
        // After a type change, the append target keeps a column of the old type. It must not block a rebuild.
        bed.sql("ALTER TABLE text MODIFY v DECIMAL(9,1); DELETE FROM named WHERE no = 1");
        bed.ends_equal(&["text", "named"]);
    }
}

/// Each table is altered twice, so the engine cannot look up the intermediate schema in the catalog, even if it cannot
/// derive that schema from the first ALTER.
#[test]
fn ten_alters_on_five_tables_while_no_engine_runs() {
    const SWAP: &str = "RENAME COLUMN v TO w, RENAME COLUMN w TO v";
    const TABLES: [&str; 5] = ["a", "b", "c", "d", "e"];
    let alters = [
        ["ADD x VARCHAR(9) CHARACTER SET latin1 DEFAULT 'é'", "RENAME COLUMN x TO y"],
        [SWAP, "MODIFY w BIGINT"],
        ["MODIFY v VARCHAR(12)", "MODIFY id BIGINT"],
        ["ADD x TEXT", "DROP x"],
        ["ADD x REAL", SWAP],
    ];
    for bed in beds(server::database(), &plain(&TABLES)) {
        bed.rig.run_well();
        for (table, [first, second]) in TABLES.iter().zip(alters) {
            let between = if *table == "e" { "DO 1".to_owned() } else { format!("DELETE FROM {table} WHERE id = 1") };
            bed.sql(&format!("ALTER TABLE {table} {first}; {between}; ALTER TABLE {table} {second}; UPDATE {table} SET v = 7 WHERE id = 2"));
        }
        bed.ends_equal(&TABLES);
        for table in TABLES {
            assert_eq!(bed.history(table), if table == "e" { "r1 r2 u2" } else { "r1 r2 d1 u2" });
            assert!(bed.history_ends_true(table), "{table}");
        }
    }
}

#[test]
fn partial_row_images_use_the_new_defaults_and_column_order() {
    for mut bed in beds("sc_part", &plain(&["t", "m"])) {
        bed.rig.top = "[[table]]\nmatch = \"sc_part.*\"\nmode = \"upsert\"".to_owned();
        bed.rig.run_well();
        bed.sql(
            "SET binlog_row_image = MINIMAL; ALTER TABLE t ALTER w SET DEFAULT 5, ADD z BOOL DEFAULT TRUE FIRST; INSERT INTO t (id) VALUES (3);
             ALTER TABLE t ALTER w SET DEFAULT 6; INSERT INTO t (id) VALUES (4);
             UPDATE m SET v = 1; ALTER TABLE m MODIFY w INT AFTER id; UPDATE m SET w = 2 WHERE id = 1",
        );
        bed.ends_equal(&["t", "m"]);
    }
}
