//! Schema change policies: keeping dropped data, waiting for the user, and keeping columns excluded.

use millstream_tests::rig::{assert_says, plain, report, rigs};

#[test]
fn drops_are_moved_or_followed() {
    for mut rig in rigs("sc_drops", &plain(&["t", "f", "f2"])) {
        rig.top = "[[table]]\nmatch = \"sc_drops.f*\"\ndrops = \"follow\"".to_owned();
        rig.run_well();
        rig.source_sql("ALTER TABLE t DROP v; ALTER TABLE f DROP v; INSERT INTO t VALUES (3, 3); INSERT INTO f VALUES (3, 3); DROP TABLE f2");
        rig.ends_equal(&["t", "f"]);
        assert_eq!([rig.columns("t"), rig.columns("f")], ["id w", "id w"]);
        assert_eq!(["t", "f"].map(|table| rig.old_tables(&rig.up, table).len()), [1, 0]);
        assert_eq!(rig.history_of("f", &["v"]).concat(), [Some("10".to_owned()), Some("20".to_owned()), None]);
        assert_eq!((rig.row_count(&rig.up, "f2"), rig.history("f2")), (0, "r1 r2".to_owned()));
        assert_says(&rig.status_text(), &["keep columns that were dropped in the source or replaced: v"]);
        rig.source_sql(
            "ALTER TABLE t ADD v VARCHAR(5); INSERT INTO t VALUES (4, 4, 'x'); ALTER TABLE f DROP w, ADD w INT",
        );
        rig.ends_equal(&["t", "f"]);
        assert_eq!([rig.columns("t"), rig.columns("f")], ["id w v", "id w"]);
    }
}

#[test]
fn a_target_with_columns_of_the_user_is_not_rebuilt_automatically() {
    const WAITING: [&str; 2] = ["own", "again"];
    for rig in rigs("sc_more", &(plain(&WAITING) + &plain(&["other"]))) {
        rig.run_well();
        for table in ["own", "again"] {
            rig.sql(&format!("ALTER TABLE up_sc_more.{table} ADD COLUMN mine INT DEFAULT '4'")).unwrap();
        }
        rig.source_sql_with_scan(
            "ALTER TABLE own MODIFY id BIGINT;
             DROP TABLE again; CREATE TABLE again LIKE other; DELETE FROM other WHERE id = 1",
        );
        let before = WAITING.map(|table| rig.table(&rig.up, table));
        rig.source_sql(&WAITING.map(|table| format!("INSERT INTO {table} (id) VALUES (3);")).concat());
        let output = rig.run();
        assert!(
            !output.exit.success() && report(&output)["quarantined"].as_array().unwrap().len() == 2,
            "{}",
            output.stderr
        );
        assert_eq!(WAITING.map(|table| rig.table(&rig.up, table)), before, "{}", output.stderr);
        assert!(rig.differences("other").is_empty() && rig.history("own") == "r1 r2 c3", "{}", output.stderr);
        assert_eq!(
            WAITING.map(|table| rig.follow_advice(table).concat()),
            ["resync sc_more.own", "resync sc_more.again"]
        );
        rig.ends_equal(&WAITING);
        assert_eq!(WAITING.map(|table| rig.columns(table)), ["id v w mine", "id v w mine"]);
        assert_eq!(WAITING.map(|table| rig.old_tables(&rig.up, table).len()), [1, 1]);
    }
}

#[test]
fn a_dropped_column_does_not_stop_a_rebuild_and_keeps_its_values() {
    const TABLES: [&str; 3] = ["earlier", "at_once", "blank"];
    for rig in rigs("sc_kept", &(plain(&TABLES) + "UPDATE blank SET w = NULL")) {
        rig.run_well();
        rig.source_sql_with_scan(
            "ALTER TABLE earlier ADD x INT DEFAULT 7; ALTER TABLE earlier DROP w, DROP x; ALTER TABLE earlier MODIFY id BIGINT; ALTER TABLE at_once DROP w, MODIFY id BIGINT;
             ALTER TABLE blank DROP w, MODIFY id BIGINT",
        );
        let log = rig.ends_equal(&TABLES).stderr;
        assert_eq!(TABLES.map(|table| rig.columns(table)), ["id v"; 3]);
        assert!(rig.old_tables(&rig.up, "blank").is_empty(), "it had no value to keep");
        for table in ["earlier", "at_once"] {
            let [old] = &rig.old_tables(&rig.up, table)[..] else { panic!("no old table of {table}\n{log}") };
            assert_eq!(rig.query(&format!("SELECT id, w FROM up_$db.{old}")), ["1 100", "2 200"]);
            assert_says(&log, &[old, "when you no longer need them"]);
            assert_says(&rig.status_text(), &[old, "which you can drop"]);
            rig.sql(&format!("DROP TABLE up_sc_kept.{old}")).unwrap();
        }
        rig.source_sql_with_scan("ALTER TABLE earlier MODIFY v TEXT");
        rig.ends_equal(&TABLES);
        assert!(rig.old_tables(&rig.up, "earlier").is_empty() && !rig.status_text().contains("which you can drop"));
    }
}

#[test]
fn the_last_target_waits_without_ending_the_run() {
    for mut rig in rigs("sc_ask", &plain(&["t"])) {
        rig.top = "[[table]]\nmatch = \"sc_ask.t\"\nmode = \"upsert\"\nreread = \"ask\"".to_owned();
        rig.run_well();
        let mut engine = rig.start();
        rig.source_sql_with_scan("ALTER TABLE t MODIFY v TEXT; UPDATE t SET v = 'x'");
        engine.wait_until("word of it", || rig.status_text().contains("resync -c millstream.toml sc_ask.t"));
        rig.follow_advice("t");
        rig.stop_when_equal(engine, &["t"]);
    }
}

#[test]
fn a_table_that_cannot_be_captured_for_a_while_stops_no_other() {
    for mut rig in rigs("sc_unfit", &plain(&["t", "other"])) {
        rig.top = "[[table]]\nmatch = \"sc_unfit.*\"\nmode = \"upsert\"".to_owned();
        rig.run_well();
        rig.source_sql("ALTER TABLE t DROP PRIMARY KEY; DELETE FROM t WHERE id = 1; DELETE FROM other WHERE id = 1");
        let mut engine = rig.start();
        engine.logs("its rows are skipped");
        engine.wait_until("equal table", || rig.differences("other").is_empty());
        rig.source_sql("ALTER TABLE t ADD PRIMARY KEY (v)");
        rig.stop_when_equal(engine, &["t"]);
    }
}

#[test]
fn an_excluded_column_stays_excluded_under_any_name() {
    let table = "CREATE TABLE t (id INT PRIMARY KEY, card VARCHAR(20)); INSERT INTO t VALUES (1, 'secret')";
    for mut rig in rigs("sc_card", table) {
        rig.top = "[[table]]\nmatch = \"sc_card.t\"\nexclude = [\"card\"]".to_owned();
        rig.run_well();
        let rounds = [
            ("ALTER TABLE t RENAME COLUMN card TO c2", "c2 = 'secret'"),
            // Rename the excluded column in three more ways: in an ALTER whose result must be read from the catalog,
            // while the table has another name, and before a full resync.
            ("ALTER TABLE t CHANGE c2 c3 VARCHAR(30) BINARY FIRST, ADD w INT", "c3 = 'secret'"),
            ("RENAME TABLE t TO u; ALTER TABLE u RENAME COLUMN c3 TO c4, RENAME TO t", "c4 = 'secret'"),
            ("ALTER TABLE t RENAME COLUMN c4 TO c5", "c5 = 'secret'"),
            ("ALTER TABLE t DROP c5", "w = 1"),
        ];
        for (id, (statement, value)) in (2..).zip(rounds) {
            rig.source_sql(&format!("{statement}; INSERT INTO t SET id = {id}, {value}"));
            if id == 5 {
                rig.begin_anew();
            }
            let log = rig.run_well().stderr;
            let all = format!("{:?} {:?} {log}", rig.table(&rig.up, "t"), rig.table(&rig.log, "t"));
            assert!(!all.contains("secret") && rig.row_count(&rig.up, "t") == id, "{statement}: {all}");
        }
        assert_eq!(rig.columns("t"), "id w");
    }
}
