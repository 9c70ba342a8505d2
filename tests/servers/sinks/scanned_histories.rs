//! A history whose correction needs a full table scan still gets every change.

use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor};

/// Both need a full table scan.
const KEYS: [&str; 2] = ["", ", PRIMARY KEY (id, k(3))"];

/// Gives the existing rows values that the binlog does not tell.
const ADD_EXPRESSION: &str = "ADD w INT DEFAULT (id + 1)";

fn with_table(name: &str, key: &str, rows: u32) -> Option<Rig> {
    let table = format!(
        "CREATE TABLE {name} (id INT, v INT DEFAULT 0, k VARCHAR(9) DEFAULT ''{key});
         INSERT INTO {name} (id) SELECT seq FROM seq_1_to_{rows}"
    );
    let rig = Rig::create(server::lease_of(Flavor::Mariadb1011)?, server::database(), &table)?;
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    Some(rig)
}

/// The history without the rows of its scans.
fn changes(rig: &Rig) -> String {
    Vec::from_iter(rig.history("t").split(' ').filter(|row| !row.starts_with(['r', 't']))).join(" ")
}

#[track_caller]
fn assert_current(rig: &Rig, source: &str) {
    let rows = rig.sorted_source(&format!("SELECT id, v, w FROM {source}"));
    assert_eq!(rig.current_rows("t", &["id", "v", "w"]), rows);
}

#[test(quick)]
fn the_changes_before_the_scan_precede_a_second_marker() {
    for key in KEYS {
        let Some(rig) = with_table("t", key, 2) else { return };
        rig.run_well();

        rig.source_sql(&format!(
            "ALTER TABLE t {ADD_EXPRESSION}; INSERT INTO t (id) VALUES (3); DELETE FROM t WHERE id = 1"
        ));
        rig.expect("run --until current --verify", 0, "history intact");
        assert_eq!(rig.history("t"), "r1 r2 t c3 d1 t r2 r3", "{key}");
        assert_current(&rig, "t");
    }
}

#[test]
fn without_changes_the_scan_needs_one_marker_and_no_restart() {
    let Some(rig) = with_table("t", "", 2) else { return };
    rig.go_live();
    rig.source_sql(&format!("ALTER TABLE t {ADD_EXPRESSION}"));
    rig.catch_up(&[]);

    assert_eq!(rig.history("t"), "r1 r2 t r1 r2");
    assert_eq!(rig.engine_log().matches("higher sequence numbers").count(), 0);
}

#[test]
fn interrupted_scans_lose_no_change() {
    for key in KEYS {
        let Some(mut rig) = with_table("t", key, 300) else { return };
        rig.upserts = false;
        rig.run_well();
        rig.snapshot = "rows_per_second = 20".to_owned();
        rig.source_sql(&format!("ALTER TABLE t {ADD_EXPRESSION}; DELETE FROM t WHERE id = 300"));

        let scanned = || rig.query("SELECT id FROM log_$db.t WHERE _ms_op = 'r' AND id = 1").len();
        for kill in 1..=2 {
            rig.launch();
            rig.until("the first rows of the scan", || scanned() > kill);
            rig.source_sql(&format!("INSERT INTO t (id) VALUES (-{kill})"));
            rig.until("the insert", || changes(&rig).contains(&format!("c-{kill}")));
            rig.source_sql(&format!("DELETE FROM t WHERE id = 10{kill}"));
            rig.kill();
        }

        rig.snapshot = String::new();
        rig.expect("run --until current --verify", 0, "history intact");
        assert_eq!(changes(&rig), "d300 c-1 d101 c-2 d102", "{key}");
        assert!(rig.history("t").starts_with("r1 r2 "), "{key}");
        assert_eq!(rig.bag_faults(&rig.server.endpoint(), &rig.log, (rig.database, "t")), [""; 0]);
    }
}

#[test]
fn statements_before_the_scan_lose_no_change() {
    let statements = [
        "TRUNCATE t",
        "ALTER TABLE t ADD PRIMARY KEY (id)",
        "ALTER TABLE t ADD x INT DEFAULT (id + 2)",
        "CREATE TABLE _t LIKE t; INSERT INTO _t SELECT * FROM t; DROP TABLE t; RENAME TABLE _t TO t",
    ];
    for statement in statements {
        let Some(mut rig) = with_table("t", "", 2) else { return };
        rig.upserts = false;
        rig.tables = vec![rig.expand("$db.t")];
        rig.run_well();

        rig.source_sql(&format!("ALTER TABLE t {ADD_EXPRESSION}; DELETE FROM t WHERE id = 1"));
        rig.source_sql(&format!("{statement}; INSERT INTO t (id) VALUES (3), (4); DELETE FROM t WHERE id = 3"));
        rig.run_well();
        assert_eq!(changes(&rig), "d1 c3 c4 d3", "{statement}");
        assert_current(&rig, "t");
    }
}

#[test]
fn a_history_keeps_its_rows_if_the_table_loses_its_key_during_the_correction() {
    let Some(mut rig) = with_table("t", ", PRIMARY KEY (id)", 2) else { return };
    rig.upserts = false;
    rig.run_well();

    rig.source_sql(&format!("ALTER TABLE t {ADD_EXPRESSION}; UPDATE t SET v = 1 WHERE id = 1"));
    rig.source_sql("ALTER TABLE t DROP PRIMARY KEY; DELETE FROM t WHERE id = 2");
    rig.run_well();
    assert_eq!(rig.history("t"), "r1 r2 t u1 t d2 t r1");
}

#[test]
fn a_shard_is_corrected() {
    let Some(mut rig) = with_table("t_1", "", 2) else { return };
    rig.source_sql("CREATE TABLE t_2 LIKE t_1; INSERT INTO t_2 (id) VALUES (9)");
    rig.upserts = false;
    rig.shard = "{table}".to_owned();
    rig.run_well();

    rig.source_sql(&format!("ALTER TABLE t_1 {ADD_EXPRESSION}; DELETE FROM t_1 WHERE id = 1; DELETE FROM t_2"));
    rig.expect("run --until current --verify", 0, "history intact");
    let (_, rows) = rig.sql(&rig.expand("SELECT _ms_shard, _ms_op, id, w FROM log_$db.t ORDER BY _ms_seq")).unwrap();
    let rows = Vec::from_iter(rows.into_iter().map(|row| Vec::from_iter(row.into_iter().flatten()).join(" ")));
    let of = |shard| Vec::from_iter(rows.iter().filter_map(|row| row.strip_prefix(shard)));
    assert_eq!(of("t_1 "), ["r 1", "r 2", "t", "d 1 2", "t", "r 2 3"]);
    assert_eq!(of("t_2 "), ["r 9", "d 9"]);
}
