//! `keyless = "mirror"`: a plain SELECT has each row of a table without a key as often as the source.

mod cascades;
mod late;
mod lookups;

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Limits, LostAt, Op, Profile, SimOptions};
use millstream_tests::rig::{self, Rig, assert_says};
use millstream_tests::server::{self, Flavor, Server};

const BAG: &str = "CREATE TABLE bag (n INT, t VARCHAR(20)); INSERT INTO bag VALUES (1, 'a'), (1, 'a'), (1, 'a'), (2, NULL), (2, NULL);
    CREATE TABLE keyed (id INT AUTO_INCREMENT PRIMARY KEY, n INT)";

/// A pipeline whose Doris discards delete markers at once.
fn rig_on(server: &Server, profile: Profile, database: &str, tables: &str) -> Option<Rig> {
    Rig::create_with(server, database, tables, options(profile)).map(with_mirrors)
}

/// Like [`rig`], for a test that also runs on a real Doris.
fn rig_on_any_cluster(server: &Server, database: &str, tables: &str) -> Rig {
    server.sql(&format!("CREATE DATABASE {database} CHARACTER SET utf8mb4; USE {database}; {tables}"));
    with_mirrors(Rig::with(server, &[&format!("{database}.*")], options(Profile::V4_0)))
}

fn options(profile: Profile) -> SimOptions {
    SimOptions { limits: Limits { forgets_deletes: true, ..Limits::default() }, ..SimOptions::profile(profile) }
}

fn with_mirrors(mut rig: Rig) -> Rig {
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.appends = false;
    rig.sink = "retry_quarantined = \"1s\"\n".to_owned();
    rig
}

fn rig(database: &str, tables: &str) -> Option<Rig> {
    rig_on(server::lease_of(Flavor::Mariadb1011)?, Profile::V4_0, database, tables)
}

fn differences(rig: &Rig, table: &str) -> Vec<String> {
    rig.mirror_differences(&rig.server.endpoint(), rig.database, table)
}

#[track_caller]
fn assert_equal(rig: &Rig, tables: &[&str]) {
    for table in tables {
        assert_eq!(differences(rig, table), Vec::<String>::new(), "{table}\n{}", rig.engine_log());
    }
}

/// The sorted IDs of a mirror's rows, which a rebuild changes.
fn ids(rig: &Rig, table: &str) -> Vec<String> {
    let mut ids = Vec::from_iter(rig.rows(&rig.up, table).into_iter().map(|mut row| row.swap_remove(0).unwrap()));
    ids.sort();
    ids
}

fn slow_lookup() -> Knob {
    Knob::once(Fault::SlowSelect { before_ms: 200_000, after_ms: 0 }).label("SELECT `_ms_id`")
}

/// Each column with values that are easily taken for one another.
const VALUES: [(&str, &[&str]); 17] = [
    ("TINYINT(1)", &["0", "1"]),
    ("BIGINT UNSIGNED", &["0", "18446744073709551615"]),
    ("DECIMAL(12,4)", &["0", "-1.5", "100", "1.0001"]),
    ("FLOAT", &["0", "0.1", "718.71", "16777217", "3.4e38"]),
    ("DOUBLE", &["0.3", "0.30000000000000004", "1e300", "1.7976931348623157e308", "5e-324"]),
    ("BIT(9)", &["0", "257"]),
    ("YEAR", &["0", "2026"]),
    ("DATE", &["'0001-01-01'", "'2026-02-03'", "'2026-00-00'"]),
    ("DATETIME(6)", &["'2026-01-01 00:00:00'", "'2026-01-01 00:00:00.1'", "'2026-01-01 00:00:10'"]),
    ("TIMESTAMP(2) NULL", &["'2026-01-01 00:00:00'", "'2026-01-01 00:00:00.01'"]),
    ("TIME(3)", &["'-838:59:59'", "'00:00:00.5'"]),
    ("CHAR(5) CHARSET latin1", &["''", "'a'", "'A'", "'é'"]),
    ("VARCHAR(20)", &["''", "'a'", "'A'", "'a '", "'it''s'", "'\\\\N'", "X'0102'", "'😀'", "'a\\nb'"]),
    ("MEDIUMTEXT", &["REPEAT('x', 70000)", "CONCAT(REPEAT('x', 69999), 'y')", "'\"_ms_id\":1'"]),
    ("VARBINARY(8)", &["''", "X'00'", "X'0000'", "X'ff'"]),
    ("SET('a', 'b')", &["''", "'a,b'"]),
    ("JSON", &["'null'", "'{\"a\": [1.5, \"é\"]}'", "'1.0'", "'\"1.0\"'"]),
];

#[test]
fn a_deleted_row_is_found_by_values_of_every_type() {
    for (server, format) in rig::servers().zip(["auto", "json", "auto", "json"]) {
        let columns = Vec::from_iter(VALUES.iter().enumerate().map(|(at, (ty, _))| format!("c{at} {ty}")));
        let mut inserts = "SET sql_mode = ''; INSERT INTO all_types () VALUES ();".to_owned();
        for (at, (_, values)) in VALUES.iter().enumerate() {
            inserts += &format!("INSERT INTO all_types (c{at}) VALUES ({});", values.join("), ("));
        }

        let tables = format!("CREATE TABLE all_types ({}); {inserts} {inserts}", columns.join(", "));
        let mut rig = rig_on_any_cluster(server, "mirror_types", &tables);
        rig.sink += &format!("format = \"{format}\"\ntime_zone = \"+08:00\"");
        rig.run().expect(1, &["has NULL in column"]);
        rig.expect("accept $db.all_types", 0, "");
        rig.go_live();
        rig.source_sql(&inserts);
        rig.catch_up(&[]);
        let rows = ids(&rig, "all_types");

        // Each value loses one copy, then every second value another, and then all the rest.
        for step in [1, 2] {
            let mut deletes = "SET sort_buffer_size = 64 << 20;".to_owned();
            for (at, (_, values)) in VALUES.iter().enumerate() {
                for offset in (0..values.len()).step_by(step) {
                    deletes += &format!(
                        "SET @v = (SELECT DISTINCT HEX(CONCAT(c{at})) AS v FROM all_types WHERE c{at} IS NOT NULL ORDER BY v LIMIT {offset}, 1);
                         DELETE FROM all_types WHERE HEX(CONCAT(c{at})) = @v LIMIT 1;"
                    );
                }
            }
            rig.source_sql(&deletes);
            rig.expect("verify", 0, "equal");
            let left = ids(&rig, "all_types");
            assert_eq!(left.len().to_string(), rig.source_sql("SELECT COUNT(*) FROM all_types")[0][0]);
            assert!(left.len() < rows.len() && left.iter().all(|id| rows.contains(id)), "{}", rig.engine_log());
        }

        rig.source_sql("DELETE FROM all_types");
        rig.catch_up(&[]);
        assert_eq!(ids(&rig, "all_types"), Vec::<String>::new());
        assert!(!rig.engine_log().contains("differs from its source"), "{}", rig.engine_log());
    }
}

#[test]
fn kills_and_lost_replies_delete_no_copy_twice() {
    for (profile, database) in [(Profile::V4_0, "mirror_kills"), (Profile::parse("cloud").unwrap(), "mirror_cloud")] {
        let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
        let Some(mut rig) = rig_on(server, profile, database, BAG) else { return };
        rig.source_sql("INSERT INTO bag SELECT seq % 3, 'many' FROM seq_1_to_6000");
        rig.flush = "{ interval = \"100ms\", bytes = \"64KiB\" }".to_owned();
        rig.go_live();
        let rows = ids(&rig, "bag");

        // The process dies before a choice, with a load that has committed, and with one that has not begun.
        let faults = [
            slow_lookup(),
            Knob::once(Fault::SlowReply { op: Op::Load, ms: 200_000 }).table(&format!("{}.bag", rig.up)),
            Knob::once(Fault::LateBegin { ms: 200_000 }).table(&format!("{}.bag", rig.up)),
        ];
        for (round, fault) in faults.into_iter().enumerate() {
            let fired = rig.sim().knobs_fired();
            rig.sim().set(fault);
            rig.source_sql(&format!(
                "BEGIN; DELETE FROM bag WHERE n = {round} AND t = 'many' LIMIT 5; UPDATE bag SET t = 'moved' WHERE t = 'many' LIMIT 1200;
                 INSERT INTO bag VALUES (7, 'new'), (7, 'new'); DELETE FROM bag WHERE n = 7 LIMIT 1; INSERT INTO keyed (n) VALUES (1); COMMIT"
            ));
            rig.until("the fault", || rig.sim().knobs_fired() > fired);
            rig.launch();
            rig.catch_up(&[]);
            rig.sim().advance(Duration::from_millis(200_000));
            assert_equal(&rig, &["bag", "keyed"]);
        }

        rig.sim().set(
            Knob::once(Fault::ReplyLost { op: Op::Load, state: LostAt::Visible }).table(&format!("{}.bag", rig.up)),
        );
        rig.source_sql("DELETE FROM bag WHERE t = 'a' LIMIT 1");
        rig.catch_up(&[]);
        assert_equal(&rig, &["bag"]);
        assert!(ids(&rig, "bag").iter().any(|id| rows.contains(id)), "it was rebuilt");
    }
}

#[test]
fn inserts_need_no_lookup_and_a_slow_lookup_delays_only_its_table() {
    let Some(rig) = rig("mirror_cost", BAG) else { return };
    rig.go_live();
    let lookups = || rig.sim().take_statements().iter().filter(|sql| sql.starts_with("SELECT `_ms_id`")).count();

    rig.source_sql("INSERT INTO bag SELECT seq, 'purged' FROM seq_1_to_2500; BEGIN; INSERT INTO bag VALUES (0, 'own'); DELETE FROM bag WHERE n = 0; COMMIT");
    rig.catch_up(&[]);
    assert_eq!(lookups(), 0);
    rig.source_sql("DELETE FROM bag WHERE t = 'purged'");
    rig.catch_up(&[]);
    assert_eq!(lookups(), 3);

    let fired = rig.sim().knobs_fired();
    rig.sim().set(slow_lookup());
    rig.source_sql("DELETE FROM bag WHERE n = 1 LIMIT 1");
    rig.until("the lookup", || rig.sim().knobs_fired() > fired);
    rig.source_sql("DELETE FROM bag WHERE n = 1 LIMIT 1; INSERT INTO keyed (n) VALUES (1)");
    rig.catch_up(&["keyed"]);
    assert_eq!(ids(&rig, "bag").len(), 5);

    rig.sim().advance(Duration::from_millis(200_000));
    rig.catch_up(&[]);
    assert_equal(&rig, &["bag", "keyed"]);
}

#[test]
fn schema_changes_masks_and_filters_keep_rows_recognizable() {
    let tables = format!(
        "{BAG}; CREATE TABLE shaped (n INT, secret VARCHAR(20)); INSERT INTO shaped VALUES (1, 'ab1'), (1, 'ab2'), (0, 'cd')"
    );
    let Some(mut rig) = rig("mirror_alter", &tables) else { return };
    rig.tail = "[[table]]\nmatch = \"*.shaped\"\nfilter = \"n > 0\"\ncolumns = { secret = \"left(secret, 2)\", at = \"change_time()\" }\n".to_owned();
    rig.expect("check", 0, "n INT: copy of n");
    rig.go_live();
    let rows = ids(&rig, "bag");

    rig.source_sql(
        "ALTER TABLE bag ADD empty INT, ADD price DECIMAL(6,2) NOT NULL DEFAULT 1.5 FIRST; DELETE FROM bag WHERE n = 1 LIMIT 1;
         ALTER TABLE bag CHANGE n m BIGINT; DELETE FROM bag WHERE m = 2 LIMIT 1;
         ALTER TABLE bag DROP t; DELETE FROM bag WHERE m = 1 LIMIT 1;
         DELETE FROM shaped WHERE secret = 'ab2'; UPDATE shaped SET n = 5 WHERE n = 0",
    );
    rig.catch_up(&[]);
    assert_equal(&rig, &["bag"]);
    assert!(ids(&rig, "bag").iter().all(|id| rows.contains(id)), "it was read again");
    assert_eq!(rig.query("SELECT n, secret FROM up_$db.shaped"), ["1 ab", "5 cd"]);

    // A table that gains or loses a key is rebuilt.
    rig.source_sql("INSERT INTO keyed (n) VALUES (1), (1); ALTER TABLE keyed MODIFY id INT, DROP PRIMARY KEY; DELETE FROM keyed LIMIT 1");
    rig.catch_up(&[]);
    assert_eq!(rig.columns("keyed"), "_ms_id id n");
    assert_equal(&rig, &["keyed"]);

    rig.source_sql("ALTER TABLE keyed ADD PRIMARY KEY (id); UPDATE keyed SET n = 2; TRUNCATE bag; INSERT INTO bag (m) VALUES (3), (3)");
    rig.catch_up(&[]);
    assert_eq!(rig.columns("keyed"), "id n");
    assert_equal(&rig, &["keyed", "bag"]);
    assert_eq!(rig.old_tables(&rig.up, "keyed"), Vec::<String>::new());
}

#[test]
fn a_column_that_is_dropped_again_during_a_swap_does_not_stop_the_next_reload() {
    for (database, key) in [("mirror_redrop", ""), ("keyed_redrop", "(PRIMARY KEY (n))")] {
        let Some(mut rig) = rig(database, &format!("{BAG}; CREATE TABLE job {key} SELECT 1 AS n, NULLIF(1, 0) AS x"))
        else {
            return;
        };
        rig.top = "schema.reloads = 'keep'".to_owned();
        rig.go_live();
        rig.source_sql("ALTER TABLE job DROP x");
        rig.catch_up(&[]);

        // The swap asks whether the old table has rows.
        let fired = rig.sim().knobs_fired();
        rig.sim().set(Knob::once(Fault::SlowSelect { before_ms: 200_000, after_ms: 0 }).label("`job` LIMIT 1"));
        rig.source_sql(&format!("CREATE OR REPLACE TABLE job {key} SELECT 2 AS n, NULLIF(2, 0) AS x"));
        rig.until("the swap", || rig.sim().knobs_fired() > fired);
        rig.source_sql("ALTER TABLE job DROP x; INSERT INTO keyed (n) VALUES (1)");
        rig.until("the later row", || rig.row_count(&rig.up, "keyed") == 1);
        rig.sim().advance(Duration::from_millis(200_000));
        rig.catch_up(&[]);

        rig.source_sql(&format!("CREATE OR REPLACE TABLE job {key} SELECT 3 AS n"));
        rig.catch_up(&[]);
        assert_eq!(rig.query("SELECT n FROM up_$db.job"), ["3"]);
    }
}

#[test]
fn a_column_that_is_added_and_dropped_twice_in_a_backlog_does_not_stop_the_next_reload() {
    let Some(rig) = rig("mirror_twice", BAG) else { return };
    rig.run_well();
    for table in ["bag", "keyed"] {
        rig.source_sql(&format!("ALTER TABLE {table} ADD x INT; ALTER TABLE {table} DROP x;").repeat(2));
    }
    rig.run_well();

    rig.source_sql(&format!("DROP TABLE bag, keyed; {BAG}; INSERT INTO keyed (n) VALUES (1); DELETE FROM bag LIMIT 1"));
    rig.run_well();
    assert_equal(&rig, &["bag", "keyed"]);
}

#[test]
fn a_mirror_with_a_gap_waits_for_a_command_after_a_missed_delete() {
    let Some(rig) = rig("mirror_gap", BAG) else { return };
    rig.run_well();
    rig.query("TRUNCATE TABLE up_$db.bag");
    rig.launch();
    rig.until("the gap", || rig.status_text().contains("lacks changes"));

    rig.source_sql("DELETE FROM bag LIMIT 1");
    rig.logs("Doris lacks at least 1 row");
    rig.until("the quarantine", || rig.table_status("bag")["state"] == "quarantined");
    assert!(!rig.status_text().contains("rebuilds this target automatically"), "{}", rig.status_text());
    rig.expect("resync --rebuild $db.bag", 0, "");
    rig.until("the rebuild", || differences(&rig, "bag").is_empty());
}

#[test]
fn cascades_are_repaired_without_a_new_scan() {
    let tables = "CREATE TABLE parent (id INT PRIMARY KEY, code VARCHAR(5) UNIQUE); INSERT INTO parent VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd');
        CREATE TABLE deleted (id INT, n INT, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE);
        CREATE TABLE nulled (code VARCHAR(5), n INT, FOREIGN KEY (code) REFERENCES parent (code) ON DELETE SET NULL);
        CREATE TABLE masked (id INT, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE);
        INSERT INTO deleted VALUES (1, 0), (1, 0), (2, 0), (2, 0), (3, 0), (4, 0); INSERT INTO masked VALUES (1), (4);
        INSERT INTO nulled VALUES ('a', 0), ('A', 0), ('a ', 0), (NULL, 0), ('d', 0)";
    let Some(mut rig) = rig("mirror_cascades", tables) else { return };
    rig.tail = "[[table]]\nmatch = \"*.masked\"\ncolumns.id = \"id + 10\"\n".to_owned();
    rig.go_live();
    let untouched =
        ["SELECT _ms_id FROM up_$db.deleted WHERE id = 4", "SELECT _ms_id FROM up_$db.nulled WHERE code = 'd'"];
    let before = untouched.map(|query| rig.query(query));

    rig.source_sql(
        "DELETE FROM parent WHERE id = 1; UPDATE parent SET id = 20 WHERE id = 2;
         DELETE FROM parent WHERE id = 3; INSERT INTO parent VALUES (3, 'c'); INSERT INTO deleted VALUES (3, 0)",
    );
    rig.catch_up(&[]);
    assert_equal(&rig, &["deleted", "nulled"]);
    assert_eq!(untouched.map(|query| rig.query(query)), before);

    // Doris cannot be searched for a masked value, so this table is compared and rebuilt.
    assert_eq!(rig.query("SELECT id FROM up_$db.masked"), ["14"]);
    rig.expect("verify", 0, "equal");
}

#[test]
fn a_difference_is_found_by_verify_or_by_the_next_delete() {
    let Some(rig) = rig("mirror_damage", BAG) else { return };
    rig.go_live();
    rig.expect("verify $db.bag", 0, "equal: 5 rows");

    let damage = |condition: &str, how| rig.sim().damage(&rig.up, "bag", condition, &how).unwrap();
    damage("n = 2 LIMIT 1", millstream_tests::doris::Damage::alter("t", "x"));
    let said = rig.expect("verify $db.bag", 3, "the source has 5 rows and Doris has as many, with other values");
    assert_says(&said, &["because the table has no key", "--sweep mirror_damage.bag` reads the table again"]);
    rig.expect("verify --repair $db.bag", 3, "so it is rebuilt");
    rig.catch_up(&[]);
    rig.until("a status without the difference", || !rig.status_text().contains("differs from the source in"));
    assert_equal(&rig, &["bag"]);

    damage("n = 2", millstream_tests::doris::Damage::Lose);
    rig.source_sql("DELETE FROM bag WHERE n = 2 LIMIT 1");
    rig.logs("Doris lacks at least 1 row that the source has just updated or deleted");
    rig.until("the rebuild", || differences(&rig, "bag").is_empty());
    rig.expect("verify $db.bag", 0, "equal: 4 rows");
}

#[test]
fn a_rejected_load_resumes_without_a_new_scan() {
    let Some(rig) = rig("mirror_resume", BAG) else { return };
    rig.go_live();
    let rows = ids(&rig, "bag");

    rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&format!("{}.bag", rig.up)));
    rig.source_sql("DELETE FROM bag WHERE n = 1 LIMIT 1");
    rig.logs("resuming a quarantined target");
    rig.sim().clear_faults();
    rig.source_sql("DELETE FROM bag WHERE n = 2 LIMIT 1");
    rig.until("equal rows", || differences(&rig, "bag").is_empty());
    rig.catch_up(&[]);
    assert!(ids(&rig, "bag").iter().all(|id| rows.contains(id)), "it was read again\n{}", rig.engine_log());
}

#[test]
fn a_history_becomes_a_mirror_on_request_and_other_tables_say_why_they_get_none() {
    let Some(mut rig) = rig("mirror_switch", BAG) else { return };
    let mirror = std::mem::replace(&mut rig.sink, "keyless = \"append\"".to_owned());
    rig.run_well();
    rig.source_sql(
        "DELETE FROM bag WHERE n = 1 LIMIT 1; CREATE TABLE partial SELECT 1 AS n; CREATE TABLE kept SELECT 1 AS n",
    );

    rig.sink = mirror;
    rig.tail =
        "[[table]]\nmatch = \"*.partial\"\nsnapshot_where = \"n > 0\"\n[[table]]\nmatch = \"*.kept\"\nkeep_deleted = \"true\"\n"
            .to_owned();
    let said = rig.expect("check", 0, "no mirror if it has a \"snapshot_where\" setting: mirror_switch.partial");
    assert_says(&said, &["no mirror if it has a \"keep_deleted\" setting: mirror_switch.kept"]);

    rig.launch();
    rig.catch_up(&[]);
    let operations = BTreeMap::from_iter(
        ["bag", "partial_ms_history"]
            .map(|table| (table, rig.query(&format!("SELECT _ms_op FROM up_$db.{table}")).concat())),
    );
    assert_eq!(operations, [("bag", "drrrrr".to_owned()), ("partial_ms_history", "c".to_owned())].into());
    assert_says(&rig.status_text(), &["--rebuild mirror_switch.bag` makes it a mirror"]);

    rig.expect("resync --rebuild $db.bag", 0, "");
    rig.source_sql("DELETE FROM bag WHERE n = 2 LIMIT 1");
    rig.catch_up(&[]);
    assert_equal(&rig, &["bag"]);
    assert_eq!(rig.old_tables(&rig.up, "bag").len(), 1);
    assert!(!rig.status_text().contains("makes it a mirror"));
}

/// The tables in the pipeline's Doris database, except its helper tables.
fn doris_tables(rig: &Rig) -> String {
    let mut tables = rig.sim().tables(&rig.up);
    tables.retain(|table| !table.starts_with("ms_"));
    tables.sort();
    tables.join(" ")
}

#[test]
fn a_history_in_place_of_a_mirror_has_its_own_name_and_the_masks_of_its_route() {
    let Some(mut rig) = rig("mirror_fallback", BAG) else { return };
    rig.tail = format!(
        "[[table]]\nmatch = '*.*'\nsnapshot_where = 'n > 0'\ncolumns.t = 't'\n\
         [[route]]\nmatch = '*.bag'\nto = '{}.masked'\ncolumns.t = \"'***'\"\n",
        rig.up
    );
    rig.expect("check", 0, "mirror_fallback.bag (in up_mirror_fallback.bag_ms_history)");
    rig.go_live();

    rig.source_sql("CREATE TABLE later SELECT 1 AS n; DELETE FROM bag WHERE n = 1 LIMIT 1");
    rig.logs("mirror_fallback.later (in up_mirror_fallback.later_ms_history)");
    rig.catch_up(&[]);
    rig.launch();
    rig.source_sql("INSERT INTO later VALUES (2)");
    rig.catch_up(&[]);
    assert_eq!(doris_tables(&rig), "bag_ms_history keyed later_ms_history masked_ms_history");
    assert_eq!(rig.query("SELECT t FROM up_$db.masked_ms_history"), ["***"; 6]);
    rig.expect("status --exit-code", 0, "have no key and no mirror");
    rig.expect("status", 0, "up_$db.bag_ms_history (history)");
    rig.expect("verify", 0, "");

    // A dump adds the key after the rows.
    rig.source_sql("ALTER TABLE later ADD PRIMARY KEY (n); DELETE FROM later WHERE n = 1");
    rig.catch_up(&[]);
    rig.launch();
    rig.source_sql("INSERT INTO later VALUES (3)");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT n FROM up_$db.later"), ["2", "3"]);
    assert_eq!(rig.query("SELECT n, _ms_op FROM up_$db.later_ms_history"), ["1 c", "2 c"]);
    assert!(!rig.status_text().contains("is stale"));
}

#[test]
fn a_route_to_the_name_of_a_fallback_history_stays_apart_or_is_rejected() {
    let Some(mut rig) = rig("mirror_twice", BAG) else { return };
    rig.routes =
        "[[route]]\nmatch = '*.bag'\nto = 'up_$db.bag_ms_history'\nmode = 'append'\ncolumns.t = \"'***'\"\n".to_owned();

    // With `snapshot_where`, the other route needs a history of that name too.
    rig.tail = "[[table]]\nmatch = '*.bag'\nsnapshot_where = 'n > 0'\n".to_owned();
    rig.expect("check", 2, "up_$db.bag_ms_history");
    rig.expect("run --until current", 2, "up_$db.bag_ms_history");

    rig.tail = "[[table]]\nmatch = '*.bag'\ncolumns.t = 't'\n".to_owned();
    rig.go_live();
    for page in ["before", "after"] {
        rig.source_sql(&format!("INSERT INTO bag (n, t) VALUES (77, '{page}')"));
        rig.launch();
        rig.catch_up(&[]);
    }
    assert_equal(&rig, &["bag"]);
    assert_eq!(rig.query("SELECT t, _ms_op FROM up_$db.bag_ms_history WHERE n = 77"), ["*** c"; 2]);
    rig.expect("status --exit-code", 0, "up_$db.bag_ms_history (history)");

    // An edit must not make the history the target of both routes.
    rig.kill();
    rig.tail = "[[table]]\nmatch = '*.bag'\nsnapshot_where = 'n > 0'\n".to_owned();
    rig.expect("check", 2, "up_$db.bag_ms_history");
}

#[test]
fn an_edit_that_rules_out_a_mirror_can_be_undone() {
    let Some(mut rig) = rig("mirror_undo", BAG) else { return };
    rig.expect("check", 0, "up_$db.bag (mirror, will be created)");
    rig.run_well();
    assert_says(&rig.status_text(), &["up_mirror_undo.bag (mirror)", "up_mirror_undo.keyed (upsert)"]);

    for _ in 0..2 {
        rig.tail = "[[table]]\nmatch = '*.bag'\nsnapshot_where = 'n > 0'\n".to_owned();
        rig.expect("check", 0, "up_mirror_undo.bag_ms_history takes its place");
        rig.run_well();
        assert_eq!(rig.columns("bag"), "_ms_id n t");
        assert_eq!(rig.row_count(&rig.up, "bag_ms_history"), rig.row_count(&rig.up, "bag"));
        assert_says(&rig.status_text(), &["up_mirror_undo.bag is stale"]);

        rig.tail.clear();
        rig.source_sql("DELETE FROM bag WHERE n = 1 LIMIT 1");
        rig.run_well();
        assert_equal(&rig, &["bag"]);
        assert_says(&rig.status_text(), &["up_mirror_undo.bag_ms_history is stale"]);
    }

    let mirror = std::mem::replace(&mut rig.sink, "keyless = 'append'".to_owned());
    rig.run_well();
    rig.sink = mirror;
    rig.run_well();
    assert_eq!(rig.columns("bag"), "_ms_id n t");
    assert_equal(&rig, &["bag"]);
}

#[test]
fn a_history_in_place_of_a_mirror_cannot_take_the_target_of_another_table() {
    let Some(mut rig) = rig("mirror_clash", &format!("{BAG}; CREATE TABLE bag_ms_history LIKE keyed")) else { return };
    rig.tail = "[[table]]\nmatch = '*.bag'\nsnapshot_where = 'n > 0'\n".to_owned();
    rig.expect("check", 2, "would both write to up_mirror_clash.bag_ms_history");
}

#[test]
fn a_route_to_the_name_of_a_fallback_history_keeps_its_own_settings() {
    let tables =
        format!("{BAG}; CREATE TABLE users (id INT PRIMARY KEY, t VARCHAR(9)); INSERT INTO users VALUES (1, 'a')");
    let Some(mut rig) = rig("mirror_pair", &tables) else { return };
    let route =
        |to: &str, settings: &str| format!("[[route]]\nmatch = '*.users'\nto = '{}.{to}'\n{settings}\n", rig.up);
    let current = route("x", "filter = 'id > 1'\ncolumns.t = \"'first'\"");
    let history = route("x_ms_history", "mode = 'append'\ncolumns.t = \"'second'\"");
    rig.tail = current + &history + "[[table]]\nmatch = '*.users'\ncolumns.t = 't'\n";

    rig.run_well();
    rig.source_sql("INSERT INTO users VALUES (2, 'b')");
    rig.run_well();
    assert_eq!(rig.query("SELECT id, t FROM up_$db.x"), ["2 first"]);
    assert_eq!(rig.query("SELECT id, t, _ms_op FROM up_$db.x_ms_history"), ["1 second r", "2 second c"]);

    rig.tail = format!(
        "[[table]]\nmatch = '*.bag'\nsnapshot_where = 'n > 0'\n[[route]]\nmatch = '*.bag'\nto = '{}.bag_ms_history'\nmode = 'append'\n",
        rig.up
    );
    rig.expect("check", 2, "two routes send mirror_pair.bag to up_mirror_pair.bag_ms_history");
}

#[test]
fn status_shows_a_running_scan_and_blames_doris_once_its_rows_are_read() {
    let Some(mut rig) = rig("mirror_speed", "CREATE TABLE bag SELECT seq AS n FROM seq_1_to_1000") else { return };
    rig.snapshot = "rows_per_second = 5".to_owned();
    let engine = rig.spawn();
    rig.status_when(&engine, |status| status["tables"][0]["ranges"] == serde_json::json!([0, 1, 0]));

    // The delete waits until the rows of the scan are committed.
    rig.source_sql("DELETE FROM bag WHERE n = 1000");
    rig.sim().set(Knob::always(Fault::LoadCost { load_ms: 9000, tablet_ms: 0, mib_ms: 0 }));
    rig.succeeds(&["set", "rows_per_second=0"]);
    rig.status_when(&engine, |status| {
        status["tables"][0]["ranges"][1] == 1 && status["bottleneck"]["resource"] == "doris"
    });
}

#[test]
fn a_reserved_column_name_whose_substitute_is_taken_stops_only_its_table_also_after_a_resync() {
    for (database, table, column) in [("mirror_name", "bag", "_ms_id"), ("keyed_name", "keyed", "_ms_own")] {
        let Some(rig) = rig(database, BAG) else { return };
        rig.go_live();
        rig.source_sql(&format!("ALTER TABLE {table} ADD {column} INT, ADD c{column} INT"));
        rig.until("the quarantine", || rig.status_text().contains("1 quarantined"));
        rig.expect(&format!("resync $db.{table}"), 0, "");
        rig.until("the refusal", || rig.table_status(table)["state"] == "refused");

        let other = if table == "bag" { "keyed" } else { "bag" };
        rig.launch();
        rig.source_sql(&format!("INSERT INTO {other} (n) VALUES (9)"));
        rig.catch_up(&[other]);
        assert_equal(&rig, &[other]);
        assert_says(&rig.status_text(), &[column]);
    }
}

#[test]
fn an_edit_that_leaves_a_history_without_a_setting_is_rejected_and_changes_nothing() {
    let Some(mut rig) = rig("mirror_unset", BAG) else { return };
    rig.sink = "keyless = \"append\"".to_owned();
    rig.run_well();

    let append = std::mem::replace(&mut rig.sink, "keyless = 'refuse'".to_owned());
    for command in ["check", "run --until current"] {
        rig.expect(command, 2, "cannot become an upsert target");
    }

    rig.sink = append;
    rig.run_well();
    assert_eq!(rig.query("SELECT _ms_op FROM up_$db.bag").concat(), "rrrrr");
    assert_eq!(rig.old_tables(&rig.up, "bag"), Vec::<String>::new());
}

#[test]
fn json_numbers_as_mysql_5_7_printed_them_are_no_difference() {
    let Some(server) = server::lease_of(server::mysql()) else { return };
    let rows = r#"('1'), ('{"a": 1, "b": [2, 3]}'), ('{"a": 1.0}'), ('[1.5]'), (NULL)"#;
    let table = format!("CREATE TABLE bag (j JSON); INSERT INTO bag VALUES {rows}");
    let Some(rig) = rig_on(server, Profile::V4_0, "mirror_json", &table) else { return };
    rig.run_well();

    // Doris now has the text that the earlier version would have printed.
    rig.source_sql(
        r#"SET sql_log_bin = 0; UPDATE bag SET j = '1.0' WHERE JSON_TYPE(j) = 'INTEGER';
           UPDATE bag SET j = '{"a": 1.0, "b": [2.0, 3.0]}' WHERE JSON_LENGTH(j) = 2"#,
    );
    rig.expect("run --until current --verify", 0, "");

    rig.source_sql("SET sql_log_bin = 0; UPDATE bag SET j = '[1.05]' WHERE JSON_TYPE(j) = 'ARRAY'");
    rig.expect("run --until current --verify", 3, "differs");
}

#[test]
fn floating_point_numbers_are_equal_while_the_backends_have_different_versions() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let tables = "CREATE TABLE keyed (id INT PRIMARY KEY, f FLOAT, d DOUBLE);
        INSERT INTO keyed SELECT seq, seq * 1.37e0, seq * 1.37e0 FROM seq_1_to_200; CREATE TABLE bag AS SELECT f, d FROM keyed";
    let options = SimOptions { has_upgraded_backends: true, ..SimOptions::profile(Profile::V3_1) };
    let Some(mut rig) = Rig::create_with(server, "mirror_upgrade", tables, options) else { return };
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.appends = false;
    rig.sink.clear();
    rig.go_live();

    rig.source_sql("DELETE FROM bag WHERE d < 200");
    rig.catch_up(&[]);
    assert_eq!(ids(&rig, "bag").len(), 55);

    for table in ["keyed", "bag"] {
        rig.expect(&format!("verify $db.{table}"), 0, "equal");
        rig.source_sql(&format!("SET sql_log_bin = 0; UPDATE {table} SET d = d * (1 + 2.3e-16) ORDER BY d LIMIT 1"));
        rig.expect(&format!("verify $db.{table}"), 3, "differs");
    }
}
