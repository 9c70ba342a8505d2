//! Online migrations, whose shadow table is replicated. The statements are those of gh-ost.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{Rig, rigs};

use super::{filled, fixture, run_without_reading, select, tables};

fn begin(alter: &str) -> String {
    format!("CREATE TABLE _t_gho LIKE t; ALTER TABLE _t_gho {alter};")
}

fn copy(columns: &str, condition: &str) -> String {
    format!("INSERT IGNORE INTO _t_gho ({columns}) SELECT id, v FROM t WHERE {condition};")
}

const CUT_OVER: &str = "RENAME TABLE t TO _t_del, _t_gho TO t; DROP TABLE _t_del;";

fn work_table(rig: &Rig) -> Option<String> {
    tables(rig).into_iter().find(|name| name.starts_with("ms_shadow_"))
}

/// Runs to the end, and asserts that the source was not read. Returns whether it had to be compared.
#[track_caller]
fn run_cut_over(rig: &Rig) -> bool {
    let output = rig.run_well();
    assert_eq!(millstream_tests::rig::report(&output)["snapshot_rows"], 0, "{}", output.stderr);
    assert!(output.stderr.contains("the migration's shadow table"), "{}", output.stderr);
    output.stderr.contains("comparing the table with Doris")
}

#[track_caller]
fn run_from_the_binlog(rig: &Rig) {
    assert!(!run_cut_over(rig));
}

#[test(quick)]
fn a_migration_during_a_stop_reads_nothing() {
    for mut rig in rigs("shadowed", &filled("t")) {
        // A history would get the times from a snapshot.
        rig.appends = false;
        rig.run_well();
        let migration = begin("MODIFY id BIGINT, ADD at DATETIME DEFAULT NOW()") + &copy("id, v", "id < 3");
        rig.source_sql(&format!("{migration} UPDATE t SET v = 'x' WHERE id = 3; {}", copy("id, v", "id = 3")));
        rig.source_sql(&format!("{CUT_OVER} UPDATE t SET v = 'y' WHERE id = 1; DELETE FROM t WHERE id = 2"));
        run_from_the_binlog(&rig);

        assert_eq!(select(&rig, "id, v", "t"), "1 y, 3 x");
        assert_eq!(select(&rig, "id", "t WHERE at IS NULL"), "");
        assert_eq!(tables(&rig), ["t"]);
    }
}

#[test]
fn the_target_stays_current_through_restarts_and_loses_the_rows_that_the_tool_omits() {
    let Some(mut rig) = fixture("current", &filled("t")) else { return };
    rig.tables = vec!["$db.t".to_owned()];
    rig.run_well();
    rig.source_sql(&(begin("ADD INDEX (v)") + &copy("id, v", "id = 1") + "UPDATE t SET v = 'x' WHERE id = 3"));
    run_without_reading(&rig);
    assert_eq!(select(&rig, "id, v", "t"), "1 a, 2 b, 3 x");
    assert_eq!(select(&rig, "id", &work_table(&rig).unwrap()), "1");
    rig.succeeds(&["check"]);

    rig.source_sql(&(copy("id, v", "id = 3") + CUT_OVER));
    assert!(run_cut_over(&rig));
    assert_eq!(select(&rig, "id, v", "t"), "1 a, 3 x");
    assert_eq!(tables(&rig), ["t"]);
    rig.succeeds(&["run", "--until", "current", "--verify"]);
}

#[test]
fn migrations_in_a_running_pipeline_leave_no_tables() {
    let Some(rig) = fixture("repeated", &filled("t")) else { return };
    rig.go_live();
    rig.source_sql(&(begin("ADD a INT DEFAULT 1") + &copy("id, v", "TRUE")));
    rig.until("the work table", || work_table(&rig).is_some());
    rig.source_sql("DROP TABLE _t_gho");
    rig.until("its removal", || tables(&rig) == ["t"]);

    for column in ["a", "b", "c"] {
        rig.source_sql(&(begin(&format!("ADD {column} INT DEFAULT 1")) + &copy("id, v", "TRUE") + CUT_OVER));
    }
    rig.source_sql("UPDATE t SET c = 2 WHERE id = 3");
    rig.until("the last change", || {
        rig.sql(&rig.expand("SELECT c FROM up_$db.t")).is_ok() && select(&rig, "c", "t") == "1, 1, 2"
    });
    rig.until("the removals", || tables(&rig) == ["t"]);
    rig.assert_tables_equal(&["t"]);
}

#[test]
fn the_work_table_has_the_settings_of_the_original() {
    let Some(mut rig) = fixture("masked", &filled("t")) else { return };
    rig.tail = "[[table]]\nmatch = '$db.t'\ncolumns.v = \"'hidden'\"\ncolumns.twice = 'id * 2'\n".to_owned();
    rig.run_well();
    rig.source_sql(&(begin("MODIFY v VARCHAR(20)") + &copy("id, v", "TRUE")));
    run_without_reading(&rig);
    assert_eq!(select(&rig, "v, twice", &work_table(&rig).unwrap()), "hidden 2, hidden 4, hidden 6");

    rig.source_sql(CUT_OVER);
    run_from_the_binlog(&rig);
    assert_eq!(select(&rig, "v, twice", "t"), "hidden 2, hidden 4, hidden 6");
}

#[test]
fn a_masked_column_that_the_migration_renames_is_never_in_clear_text() {
    let Some(mut rig) = fixture("renaming", &filled("t")) else { return };
    rig.tail = "[[table]]\nmatch = '$db.t'\ncolumns.v = 'mask(v, 0, 0)'\n".to_owned();
    rig.run_well();
    rig.source_sql(&(begin("CHANGE v w VARCHAR(9)") + &copy("id, w", "TRUE")));
    rig.run_well();
    assert_eq!(select(&rig, "w", &work_table(&rig).unwrap()), "*, *, *");

    rig.source_sql(CUT_OVER);
    rig.run_well();
    assert_eq!(select(&rig, "w", "t"), "*, *, *");
}

#[test]
fn kept_rows_are_carried_over() {
    let Some(mut rig) = fixture("keeping", &filled("t")) else { return };
    rig.tail = "[[table]]\nmatch = '$db.t'\nkeep_deleted = 'true'\n".to_owned();
    rig.run_well();
    rig.source_sql(&format!("DELETE FROM t WHERE id = 1; {}{}", begin("MODIFY v TEXT"), copy("id, v", "TRUE")));
    // The original's row 3 is newer than its copy.
    rig.source_sql("UPDATE t SET v = 'x' WHERE id = 3; UPDATE t SET v = 'c' WHERE id = 3");
    run_without_reading(&rig);
    rig.source_sql("UPDATE t SET v = 'x' WHERE id = 3; UPDATE t SET v = 'c' WHERE id = 3");
    rig.source_sql(CUT_OVER);
    run_from_the_binlog(&rig);
    assert_eq!(select(&rig, "id", "t WHERE _ms_deleted_at IS NULL"), "2, 3");
    assert_eq!(select(&rig, "id, v", "t WHERE _ms_deleted_at IS NOT NULL"), "1 a");
    assert_eq!(tables(&rig), ["t"]);
}

#[test]
fn a_copy_that_is_logged_as_a_statement_ends_the_shadow_table() {
    let Some(rig) = fixture("statement", &filled("t")) else { return };
    rig.run_well();
    rig.source_sql(&(begin("ADD a INT") + &copy("id, v", "id = 1")));
    rig.run_well();
    rig.source_sql(&format!("SET binlog_format = STATEMENT; {}", copy("id, v", "id = 2")));
    run_without_reading(&rig);
    assert_eq!(tables(&rig), ["t"]);

    rig.source_sql(&(copy("id, v", "id = 3") + CUT_OVER));
    rig.ends_equal(&["t"]);
    assert_eq!(tables(&rig), ["t"]);
}

#[test]
fn a_column_that_only_doris_has_stops_no_migration() {
    let Some(rig) = fixture("own", &filled("t")) else { return };
    rig.run_well();
    rig.sql(&rig.expand("ALTER TABLE up_$db.t ADD COLUMN own INT DEFAULT \"5\"")).unwrap();

    // These keep the rows, refill them, and rebuild the table.
    for (alter, condition, rows) in [
        ("ADD INDEX (v)", "TRUE", "1 5, 2 5, 3 5"),
        ("ADD at DATETIME DEFAULT NOW()", "id > 1", "2 5, 3 5"),
        ("MODIFY id BIGINT", "id > 2", "3 5"),
    ] {
        rig.source_sql(&(begin(alter) + &copy("id, v", condition) + CUT_OVER));
        run_from_the_binlog(&rig);
        assert_eq!(select(&rig, "id, own", "t"), rows);
    }
    rig.succeeds(&["run", "--until", "current", "--verify"]);
}

#[test]
fn a_partition_is_dropped_right_after_the_cut_over() {
    let Some(rig) = fixture("partitioned", &filled("t")) else { return };
    rig.run_well();
    let ranges = "PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN (9))";
    rig.source_sql(&(begin(&format!("MODIFY id BIGINT {ranges}")) + &copy("id, v", "TRUE") + CUT_OVER));
    rig.source_sql("ALTER TABLE t DROP PARTITION a; DELETE FROM t WHERE id = 2");

    run_without_reading(&rig);
    assert_eq!([select(&rig, "id", "t"), select(&rig, "id", "t_ms_dropped")], ["3", "1"]);
}

#[test]
fn a_shadow_table_that_is_given_up_before_it_is_added_leaves_no_work_table() {
    let Some(rig) = fixture("never_added", &filled("t")) else { return };
    rig.go_live();
    let fault = Fault::NthStatementFails { skip: 0, message: "timed out".to_owned(), applied: true };
    rig.sim().set(Knob::once(fault).table("CREATE TABLE"));
    rig.source_sql(&(begin("ADD a INT") + &copy("id, v", "TRUE")));
    rig.until("the work table", || rig.sim().knobs_fired() > 0);

    rig.source_sql("DROP TABLE _t_gho; DELETE FROM t WHERE id = 1");
    rig.catch_up(&["t"]);
    assert_eq!(tables(&rig), ["t"]);
}
