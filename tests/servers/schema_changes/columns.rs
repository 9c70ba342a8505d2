//! Columns and keys that change: under load, and while no engine runs.

use millstream_tests::server;

use millstream_tests::rig::{plain, report, rigs};

#[test]
fn columns_are_added_under_load() {
    for rig in rigs("sc_add", &plain(&["t"])) {
        let output = rig.under_load("t", |_| {
            rig.source_sql(
                "ALTER TABLE t ADD a INT, ALGORITHM=INSTANT; ALTER TABLE t ADD b VARCHAR(9) NOT NULL DEFAULT 'web', ALGORITHM=INSTANT;
                 ALTER TABLE t ADD c INT FIRST, ALGORITHM=COPY; ALTER TABLE t ADD d INT DEFAULT 4, ALGORITHM=COPY",
            );
        });
        let report = report(&output);
        assert!(report["snapshot_rows"] == 0 && report["skipped"]["schema_change_followed"] == 4, "{report}");
        rig.await_event("ADD d INT DEFAULT ?, ALGORITHM = COPY; up_sc_add.t gets the same column changes");
    }
}

#[test]
fn no_row_is_missing_during_refills() {
    for mut rig in rigs(server::database(), &plain(&["t"])) {
        rig.snapshot = "chunk_rows = 20".to_owned();
        rig.under_load("t", |engine| {
            let rows = rig.row_count(&rig.up, "t");
            // On MariaDB 11, a generated column is omitted and needs no refill.
            let is_logged = rig.server.flavor() != server::Flavor::Mariadb118;
            let computed = if is_logged { "AS (v * 2) STORED" } else { "DEFAULT (v * 2)" };
            rig.source_sql(&format!(
                "ALTER TABLE t ADD e INT DEFAULT (v + 1); ALTER TABLE t ADD g INT {computed};
                 ALTER TABLE t ADD at DATETIME DEFAULT CURRENT_TIMESTAMP"
            ));
            engine.wait_until("refill", || {
                let (columns, now) = rig.table(&rig.up, "t").unwrap();
                assert!(now.len() as u64 >= rows);
                columns.len() == 6 && now.iter().all(|row| row[5].is_some())
            });
        });
    }
}

#[test(quick)]
fn keys_change() {
    let tables = plain(&["wide", "text", "named"])
        + "CREATE TABLE lost (id INT PRIMARY KEY, v INT NOT NULL, UNIQUE u (v)); INSERT INTO lost VALUES (1, 10), (2, 20);
           CREATE TABLE other (id INT NOT NULL, v INT NOT NULL, UNIQUE a (id), UNIQUE b (v)); INSERT INTO other VALUES (1, 10), (2, 20);";
    for mut rig in rigs("sc_keys", &tables) {
        rig.top = "[[table]]\nmatch = \"sc_keys.named\"\nkey = [\"id\"]".to_owned();
        rig.run_well();
        rig.source_sql_with_scan(
            "ALTER TABLE wide MODIFY id BIGINT, MODIFY v BIGINT; INSERT INTO wide VALUES (5000000000, 5000000000, 1);
             ALTER TABLE text MODIFY id VARCHAR(9); INSERT INTO text VALUES ('x', 1, 1);
             ALTER TABLE named RENAME COLUMN id TO no; INSERT INTO named VALUES (3, 3, 3);
             ALTER TABLE lost DROP PRIMARY KEY; INSERT INTO lost VALUES (1, 30);
             ALTER TABLE other DROP INDEX a; INSERT INTO other VALUES (1, 30)",
        );
        rig.ends_equal(&["wide", "text", "named", "lost", "other"]);
        assert_eq!(
            [rig.history("wide"), rig.history("lost"), rig.history("other")],
            ["r1 r2 c5000000000", "r1 r2 t c1 r1 r2 r1", "r1 r2 t c1 r1 r2 r1"]
        );
        // After a type change, the append target keeps a column of the old type. It must not block a rebuild.
        rig.source_sql_with_scan("ALTER TABLE text MODIFY v DECIMAL(9,1); DELETE FROM named WHERE no = 1");
        rig.ends_equal(&["text", "named"]);
    }
}

/// Each table is altered twice, so the engine cannot look up the intermediate schema in the catalog, even if it cannot
/// derive that schema from the first ALTER.
#[test(quick)]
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
    for rig in rigs(server::database(), &plain(&TABLES)) {
        rig.run_well();
        for (table, [first, second]) in TABLES.iter().zip(alters) {
            let between = if *table == "e" { "DO 1".to_owned() } else { format!("DELETE FROM {table} WHERE id = 1") };
            rig.source_sql(&format!("ALTER TABLE {table} {first}; {between}; ALTER TABLE {table} {second}; UPDATE {table} SET v = 7 WHERE id = 2"));
        }
        rig.ends_equal(&TABLES);
        for table in TABLES {
            let history = rig.history(table);
            let changes = Vec::from_iter(history.split(' ').filter(|row| !row.starts_with(['r', 't'])));
            assert_eq!(changes.join(" "), if table == "e" { "u2" } else { "d1 u2" });
            // Only a changed type, and a column that the statement does not describe, can need a snapshot.
            assert!(["c", "e"].contains(&table) || history == "r1 r2 d1 u2", "{table}: {history}");
            assert!(rig.history_ends_true(table), "{table}");
        }
    }
}

#[test]
fn partial_row_images_use_the_new_defaults_and_column_order() {
    for mut rig in rigs("sc_part", &plain(&["t", "m"])) {
        rig.top = "[[table]]\nmatch = \"sc_part.*\"\nmode = \"upsert\"".to_owned();
        rig.run_well();
        rig.source_sql(
            "SET binlog_row_image = MINIMAL; ALTER TABLE t ALTER w SET DEFAULT 5, ADD z BOOL DEFAULT TRUE FIRST; INSERT INTO t (id) VALUES (3);
             ALTER TABLE t ALTER w SET DEFAULT 6; INSERT INTO t (id) VALUES (4);
             UPDATE m SET v = 1; ALTER TABLE m MODIFY w INT AFTER id; UPDATE m SET w = 2 WHERE id = 1",
        );
        rig.ends_equal(&["t", "m"]);
    }
}

#[test]
fn a_copy_and_a_rebuild_keep_the_order_of_the_columns() {
    let tables =
        "CREATE TABLE t (id INT PRIMARY KEY, net INT, tax INT, code INT); INSERT INTO t VALUES (1, 100, 19, 7)";
    for rig in rigs(server::database(), tables) {
        rig.run_well();
        rig.source_sql("ALTER TABLE t ADD discount INT DEFAULT 5 AFTER net, DROP tax");
        rig.run_well();
        assert_eq!(rig.columns("t"), "id net code discount");

        rig.source_sql("ALTER TABLE t CHANGE code label VARCHAR(10) FIRST, ADD added INT DEFAULT 3 AFTER id");
        rig.run_well();
        assert_eq!(rig.columns("t"), "id net label discount added");
        assert_eq!(rig.query("SELECT * FROM up_$db.t"), ["1 100 7 5 3"]);

        rig.expect("resync --rebuild $db.t", 0, "");
        rig.run_well();
        assert_eq!(rig.columns("t"), "id net label discount added");

        rig.source_sql_with_scan("ALTER TABLE t MODIFY net VARCHAR(12) FIRST");
        rig.run_well();
        assert_eq!(rig.columns("t"), "id net label discount added");
        assert_eq!(rig.query("SELECT * FROM up_$db.t"), ["1 100 7 5 3"]);
    }
}
