//! `CREATE TABLE` in its forms, and reloads.

use std::sync::Mutex;
use std::time::Duration;

use millstream_tests::proxy::Direction;
use millstream_tests::rig::rigs;

use super::{filled, fixture, run_without_reading, select, tables, without_histories};

#[test(quick)]
fn a_created_table_gets_its_rows_from_the_binlog() {
    for rig in rigs("created", &filled("t")) {
        rig.run_well();
        rig.source_sql(&format!(
            "{} UPDATE a SET v = 'x' WHERE id = 2; DELETE FROM a WHERE id = 3;
             CREATE TABLE b LIKE t; INSERT INTO b SELECT * FROM t;
             CREATE TABLE c (PRIMARY KEY (id)) SELECT * FROM t;
             CREATE TABLE idle (id INT PRIMARY KEY)",
            filled("a")
        ));
        run_without_reading(&rig);
        rig.assert_tables_equal(&["a", "b", "c", "idle"]);
        assert_eq!([rig.history("a"), rig.history("c")], ["c1 c2 c3 u2 d3", "c1 c2 c3"]);
    }
}

#[test]
fn a_table_that_is_altered_later_begins_with_its_first_definition() {
    for rig in rigs("altered", &filled("t")).map(without_histories) {
        rig.run_well();
        rig.source_sql(&format!(
            "{} ALTER TABLE a RENAME COLUMN v TO w, ADD n INT DEFAULT 7; INSERT INTO a VALUES (4, 'd', 8);
             CREATE TABLE b LIKE t; ALTER TABLE b ADD n INT FIRST; INSERT INTO b VALUES (1, 2, 'x'); ALTER TABLE b DROP v;
             CREATE TABLE keyless (v VARCHAR(9)); INSERT INTO keyless VALUES ('a'), ('a'), ('b');
             DELETE FROM keyless WHERE v = 'a' LIMIT 1; ALTER TABLE keyless ADD n INT",
            filled("a")
        ));
        run_without_reading(&rig);
        rig.assert_tables_equal(&["a", "b"]);
        assert_eq!(select(&rig, "v", "keyless"), "a, b");
    }
}

#[test]
fn a_table_that_lives_only_while_the_pipeline_is_stopped_reaches_doris() {
    let Some(rig) = fixture("brief", &filled("t")) else { return };
    rig.run_well();
    rig.source_sql(&format!("{0} DROP TABLE s; {0} UPDATE s SET v = 'last'; DROP TABLE s", filled("s")));
    run_without_reading(&rig);
    assert_eq!(select(&rig, "id, v", "s"), "1 last, 2 last, 3 last");
    assert_eq!(tables(&rig), ["s", "t"]);
}

#[test]
fn each_restored_dump_continues_the_history() {
    let restore = |id| {
        format!(
            "DROP TABLE IF EXISTS t; CREATE TABLE t (id INT NOT NULL, v VARCHAR(9), PRIMARY KEY (id)) ENGINE=InnoDB;
             /*!40000 ALTER TABLE t DISABLE KEYS */; INSERT INTO t VALUES ({id}, 'x'); /*!40000 ALTER TABLE t ENABLE KEYS */;"
        )
    };
    for rig in rigs("restored", &filled("t")) {
        rig.run_well();
        rig.source_sql(&(restore(4) + &restore(5) + "UPDATE t SET v = 'y'"));
        run_without_reading(&rig);
        assert_eq!(select(&rig, "id, v", "t"), "5 y");
        assert_eq!(rig.history("t"), "r1 r2 r3 t c4 t c5 u5");
        rig.expect("status", 0, "");
    }
}

#[test]
fn a_query_replaces_a_table_in_one_transaction() {
    let Some(rig) = fixture("replaced", &(filled("t") + &filled("u"))) else { return };
    rig.run_well();
    rig.source_sql("CREATE OR REPLACE TABLE u (PRIMARY KEY (id)) SELECT id + 5 AS id, v FROM t");
    run_without_reading(&rig);
    assert_eq!(select(&rig, "id, v", "u"), "6 a, 7 b, 8 c");
}

#[test]
fn rows_that_are_logged_as_statements_come_from_a_snapshot() {
    let Some(rig) = fixture("statements", &filled("t")) else { return };
    rig.run_well();
    rig.source_sql(
        "SET binlog_format = STATEMENT; CREATE TABLE a (PRIMARY KEY (id)) SELECT * FROM t;
         CREATE TABLE b LIKE t; INSERT INTO b SELECT * FROM t",
    );
    rig.ends_equal(&["a", "b"]);
}

#[test]
fn a_statement_that_finds_its_table_does_not_hide_the_rows() {
    for mut rig in rigs("existing", &(filled("t") + &filled("u"))).map(without_histories) {
        rig.tables = vec!["$db.t".to_owned()];
        rig.run_well();
        rig.source_sql(
            "CREATE TABLE IF NOT EXISTS u (id INT PRIMARY KEY, v VARCHAR(9)); INSERT INTO u VALUES (4, 'd')",
        );
        rig.tables = vec!["$db.*".to_owned()];
        rig.ends_equal(&["u"]);
    }
}

#[test]
fn a_dropped_copy_keeps_the_mask_of_its_original() {
    let Some(mut rig) = fixture("masked", &filled("t")) else { return };
    rig.tail = "[[table]]\nmatch = '$db.t'\ncolumns.v = \"'*'\"\n".to_owned();
    rig.run_well();
    rig.source_sql("CREATE TABLE s LIKE t; INSERT INTO s SELECT * FROM t; DROP TABLE s");
    run_without_reading(&rig);
    assert_eq!(select(&rig, "id, v", "s"), "1 *, 2 *, 3 *");
}

#[test]
fn a_history_that_a_reload_replaces_passes_verification() {
    let Some(mut rig) = fixture("verified", "CREATE TABLE bag SELECT 1 AS n") else { return };
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.sink = "keyless = 'append'".to_owned();
    rig.run_well();
    rig.source_sql("DROP TABLE bag; CREATE TABLE bag SELECT 2 AS n");
    rig.expect("run --until current --verify", 0, "history intact: 1 change");
}

#[test]
fn a_statement_during_the_description_of_a_new_table_costs_no_change() {
    for (database, statement) in [("overtaken_1", "ALTER TABLE $db.a DROP v"), ("overtaken_2", "DROP TABLE $db.a")] {
        let Some(mut rig) = fixture(database, &filled("t")) else { return };
        rig.appends = true;
        rig.source += "\nssl_mode = 'disabled'";
        rig.add_source_proxy();
        rig.go_live();

        // The statement runs between the read of the catalog and the test query, and the binlog brings it late.
        let waiting = rig.expand(&format!("DO GET_LOCK('$db', 60); {statement}"));
        let mut writer = rig.server.session().unwrap();
        writer.sql(&rig.expand("DO GET_LOCK('$db', 0)")).unwrap();
        let once = Mutex::new(Some((rig.server.session().unwrap(), waiting)));
        rig.source_proxy().inspect(move |_, direction, block| {
            let query = String::from_utf8_lossy(block);
            if direction == Direction::ToClient && (query.contains("DROP v") || query.contains("DROP TABLE")) {
                std::thread::sleep(Duration::from_millis(500));
            }
            if query.contains("`a` FORCE INDEX")
                && query.contains("LIMIT 0")
                && let Some((mut session, statement)) = once.lock().unwrap().take()
            {
                session.sql(&statement).unwrap();
            }
        });
        rig.source_sql(&format!("{} DELETE FROM a WHERE id = 3", filled("a")));
        writer.sql(&rig.expand("DO RELEASE_LOCK('$db')")).unwrap();
        rig.until("the history", || rig.table(&rig.log, "a").is_some_and(|(_, rows)| rows.len() >= 2));
        rig.catch_up(&[]);

        assert_eq!(rig.history("a"), "c1 c2 c3 d3", "{statement}");
        assert!(rig.source_sql("SHOW TABLES LIKE 'a'").is_empty() || rig.source_sql("DESC a").len() == 1);
    }
}

#[test]
fn the_partitions_of_a_new_table_come_from_its_statements() {
    let ranges = "(PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN (9))";
    for mut rig in rigs("new_parts", &format!("CREATE TABLE old (id INT PRIMARY KEY) PARTITION BY RANGE (id) {ranges}"))
    {
        rig.appends = false;
        rig.run_well();
        rig.source_sql(&format!(
            "CREATE TABLE written (id INT PRIMARY KEY) PARTITION BY RANGE (ID) {ranges};
             CREATE TABLE copied LIKE old;
             CREATE TABLE hashed (id INT PRIMARY KEY) PARTITION BY HASH (id) (PARTITION b, PARTITION a);
             CREATE TABLE altered (id INT PRIMARY KEY);
             ALTER TABLE altered PARTITION BY RANGE (id) (PARTITION z VALUES LESS THAN (9));
             ALTER TABLE altered REORGANIZE PARTITION z INTO {ranges};
             ALTER TABLE altered ADD v INT"
        ));

        let names = ["written", "copied", "hashed", "altered"];
        for t in names {
            rig.source_sql(&format!(
                "INSERT INTO {t} (id) VALUES (1), (2), (4); ALTER TABLE {t} TRUNCATE PARTITION a; DELETE FROM {t} WHERE id = 2"
            ));
        }
        run_without_reading(&rig);

        for t in names {
            assert_eq!([select(&rig, "id", t), select(&rig, "id", &format!("{t}_ms_dropped"))], ["4", "1"], "{t}");
        }
    }
}

#[test]
fn a_drop_needs_no_answer_from_the_catalog() {
    let Some(mut rig) = fixture("unasked", &(filled("t") + &filled("other"))) else { return };
    rig.add_source_proxy();
    rig.go_live();
    rig.source_proxy().refuse();

    rig.source_sql("DROP TABLE t; INSERT INTO other VALUES (4, 'd')");
    rig.logs("table dropped or renamed in the source");
    rig.until("the row", || rig.row_count(&rig.up, "other") == 4);
}
