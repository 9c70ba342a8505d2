//! Jobs that reload a table or a partition every night, and `schema.reloads`.

use millstream_tests::rig::Rig;
use millstream_tests::server;

const PARTITIONED: &str = "(id INT PRIMARY KEY, v INT)
    PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 VALUES LESS THAN MAXVALUE)";

const KEEP: &str = "[schema]\nreloads = \"keep\"\n";

fn rig(database: &str, tables: &str, settings: &str) -> Option<Rig> {
    let mut rig = Rig::create(server::lease()?, database, tables)?;
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.appends = false;
    rig.sink = "keyless = \"append\"".to_owned();
    rig.tail = settings.to_owned();
    Some(rig)
}

/// Replaces `keyed` and `bag` with tables that have one other row.
fn night(n: u32) -> String {
    format!(
        "DROP TABLE IF EXISTS keyed, bag;
         CREATE TABLE keyed (id INT PRIMARY KEY) SELECT {n} AS id; CREATE TABLE bag SELECT {n} AS id"
    )
}

#[test]
fn a_reload_replaces_the_target_and_leaves_no_table() {
    let tables = format!(
        "{}; CREATE TABLE dropped (id INT PRIMARY KEY) SELECT 1 AS id;
         CREATE TABLE rotated {PARTITIONED}; INSERT INTO rotated VALUES (1, 0), (11, 0);
         CREATE TABLE rotated_bag (id INT) PARTITION BY LIST (id) (PARTITION p0 VALUES IN (1), PARTITION p1 VALUES IN (2));
         INSERT INTO rotated_bag VALUES (1), (2)",
        night(0)
    );
    let Some(rig) = rig("reload_replace", &tables, "") else { return };
    rig.go_live();

    for n in 1..=3 {
        rig.source_sql(&night(n));
        if n == 2 {
            rig.launch();
        }
        rig.catch_up(&[]);

        for table in ["keyed", "bag"] {
            assert_eq!(rig.query(&format!("SELECT id FROM up_$db.{table}")), [n.to_string()], "{table}");
            assert_eq!(rig.old_tables(&rig.up, table), Vec::<String>::new());
        }
    }

    rig.source_sql(
        "DROP TABLE dropped; ALTER TABLE rotated DROP PARTITION p0; ALTER TABLE rotated_bag DROP PARTITION p0",
    );
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id FROM up_$db.dropped"), ["1"]);

    // The rows of dropped partitions were kept for another reason.
    rig.source_sql(
        "DROP TABLE rotated, rotated_bag;
         CREATE TABLE rotated (id INT PRIMARY KEY, v INT) SELECT 12 AS id; CREATE TABLE rotated_bag SELECT 12 AS id",
    );
    rig.catch_up(&[]);
    for table in ["rotated", "rotated_bag"] {
        assert_eq!(rig.query(&format!("SELECT id FROM up_$db.{table}")), ["12"], "{table}");
    }
    assert_eq!(rig.query("SELECT id FROM up_$db.rotated_ms_dropped"), ["1"]);
    assert_eq!(dated_rows(&rig, "rotated_bag", "_ms_op, id"), ["d 1", "r 1", "r 2"]);
}

#[test]
fn with_keep_each_night_is_kept_and_one_warning_names_the_setting() {
    let Some(rig) = rig("reload_keep", &night(0), KEEP) else { return };
    rig.go_live();

    for n in 1..=3 {
        assert!(!rig.status_text().contains("schema.reloads"), "{}", rig.status_text());
        rig.source_sql(&night(n));
        rig.catch_up(&[]);
    }

    for table in ["keyed", "bag"] {
        assert_eq!(rig.query(&format!("SELECT id FROM up_$db.{table}")), ["3"], "{table}");
        assert_eq!(dated_rows(&rig, table, "id"), ["0", "1", "2"], "{table}");
    }

    rig.until("the warning", || rig.status_text().contains("reload_keep.bag, reload_keep.keyed"));
    let status = rig.expect("status --exit-code", 0, "");
    assert_eq!(status.matches("schema.reloads = \"replace\"").count(), 1, "{status}");
}

/// The rows of all dated tables of a target.
fn dated_rows(rig: &Rig, table: &str, columns: &str) -> Vec<String> {
    let dated = rig.old_tables(&rig.up, table).into_iter();
    let mut rows = Vec::from_iter(dated.flat_map(|name| rig.query(&format!("SELECT {columns} FROM up_$db.{name}"))));
    rows.sort();
    rows
}

#[test]
fn a_reload_keeps_a_history_that_was_asked_for_or_rotated() {
    let tables = format!("{}; CREATE TABLE renamed SELECT 0 AS id; CREATE TABLE swapped SELECT 0 AS id", night(0));
    let asked = "[[table]]\nregex = '.*\\.(keyed|bag)'\nmode = 'append'\n";
    let Some(mut rig) = rig("reload_history", &tables, asked) else { return };
    rig.tables.push("!$db.old_*".to_owned());
    rig.run_well();
    rig.source_sql("UPDATE keyed SET id = 7; DELETE FROM bag");
    rig.run_well();

    rig.tail.clear();
    rig.expect("check", 0, "up_$db.keyed is read again into a new table (changed: the mode)");
    rig.run_well();
    assert_eq!(rig.query("SELECT * FROM up_$db.keyed"), ["7"]);

    rig.source_sql(
        "RENAME TABLE renamed TO old_renamed; CREATE TABLE renamed SELECT 1 AS id;
         CREATE TABLE old_next SELECT 1 AS id; RENAME TABLE swapped TO old_swapped, old_next TO swapped",
    );
    for n in 1..=2 {
        rig.source_sql(&night(n));
        rig.run_well();
        assert_eq!(rig.query("SELECT id FROM up_$db.bag"), [n.to_string()]);
        assert_eq!(dated_rows(&rig, "keyed", "_ms_op, id"), ["c 7", "d 0", "r 0"]);
        assert_eq!(dated_rows(&rig, "bag", "_ms_op, id"), ["d 0", "r 0"]);
    }
    for table in ["renamed", "swapped"] {
        assert_eq!(rig.query(&format!("SELECT id FROM up_$db.{table}")), ["1"], "{table}");
        assert_eq!(dated_rows(&rig, table, "id"), ["0"], "{table}");
    }
}

#[test]
fn a_job_that_alters_its_new_table_needs_no_command_and_leaves_one_table() {
    let create = |n: u32| {
        format!(
            "DROP TABLE IF EXISTS keyed, bag; CREATE TABLE bag SELECT {n} AS id;
             CREATE TABLE keyed (id INT PRIMARY KEY) SELECT {n} AS id, {n} AS helper"
        )
    };
    let tables = format!("{}; CREATE TABLE archive (id INT PRIMARY KEY) SELECT 0 AS id, 5 AS old", create(0));
    let Some(rig) = rig("reload_altered", &tables, "") else { return };
    rig.go_live();

    for n in 1..=2 {
        rig.source_sql(&create(n));
        rig.catch_up(&[]);
        rig.source_sql("ALTER TABLE keyed DROP helper; ALTER TABLE bag ADD flag INT DEFAULT 7");
        rig.catch_up(&[]);

        assert_eq!(rig.query("SELECT id FROM up_$db.keyed"), [n.to_string()]);
        assert_eq!(rig.query("SELECT _ms_op, id, flag FROM up_$db.bag"), [format!("c {n} 7")]);
        assert_eq!(["keyed", "bag"].map(|table| rig.old_tables(&rig.up, table).len()), [1, 0]);
    }

    // The new table does not have this column, so its values are not last night's.
    rig.source_sql("ALTER TABLE archive DROP old");
    rig.catch_up(&[]);
    rig.source_sql("DROP TABLE archive; CREATE TABLE archive (id INT PRIMARY KEY) SELECT 1 AS id");
    rig.catch_up(&[]);
    assert_eq!(dated_rows(&rig, "archive", "id, old"), ["0 5"]);
}

#[test]
fn dated_tables_that_pile_up_in_spite_of_the_setting_get_a_warning() {
    let Some(mut rig) = rig("reload_rotated", "CREATE TABLE log SELECT 0 AS id", "") else { return };
    rig.tables.push("!$db.log_*".to_owned());
    rig.go_live();

    for n in 1..=3 {
        assert!(!rig.status_text().contains("pile up"), "{}", rig.status_text());
        rig.source_sql(&format!("RENAME TABLE log TO log_{n}; CREATE TABLE log SELECT {n} AS id"));
        rig.catch_up(&[]);
    }
    assert_eq!(dated_rows(&rig, "log", "id"), ["0", "1", "2"]);
    rig.until("the warning", || rig.status_text().contains("\"replace\": reload_rotated.log."));
}
