//! Each target of a table has its own kept columns, gap and retries.

use millstream_tests::rig::{Rig, assert_says};
use serde_json::Value;

use super::two_tables::{REJECTED, Recovery as _, on_mariadb};

const LATE_ROUTE: &str = "[[route]]\nmatch = '*.a'\nto = 'up_$db.late'\nmode = 'upsert'";

/// The columns that `status` lists as kept for the table `a`.
fn kept_columns(rig: &Rig) -> String {
    let status = rig.table_status("a");
    let reason = status["reason"].as_str().unwrap_or_default();
    let list = reason.split_once("dropped in the source or replaced: ").map_or("", |(_, rest)| rest);
    list.split(';').next().unwrap().to_owned()
}

/// The targets that a list of `status` names.
fn named_in(rig: &Rig, list: &Value) -> Vec<&'static str> {
    let text = list.to_string();
    let mut targets = vec!["up_$db.a", "log_$db.a", "up_$db.late"];
    targets.retain(|target| text.contains(&rig.expand(target)));
    targets
}

fn with_gap(rig: &Rig) -> Vec<&'static str> {
    named_in(rig, &rig.status()["gaps"])
}

fn in_quarantine(rig: &Rig) -> Vec<&'static str> {
    named_in(rig, &rig.table_status("a")["quarantine"])
}

/// The history keeps `y` and `z`. The upsert targets have lost them.
fn with_other_kept_columns() -> Option<Rig> {
    let mut rig = on_mariadb()?;
    rig.source_sql("ALTER TABLE a ADD x INT DEFAULT 1, ADD y INT DEFAULT 2, ADD z INT DEFAULT 3");
    let drop_column = |rig: &Rig, column: &str| {
        rig.run_well();
        rig.source_sql(&format!("ALTER TABLE a DROP {column}"));
        rig.run_well();
    };

    rig.appends = false;
    drop_column(&rig, "x");
    rig.appends = true;
    drop_column(&rig, "y");
    rig.tail = LATE_ROUTE.to_owned();
    drop_column(&rig, "z");

    assert_eq!([rig.columns("a"), rig.columns("late")], ["id n v", "id n v"]);
    assert_eq!(kept_columns(&rig), "y, z");
    Some(rig)
}

#[test]
fn kept_columns_stay_apart_through_a_rebuild_and_a_rename() {
    let Some(rig) = with_other_kept_columns() else { return };

    // `z` is a kept column only in the history. Here it is the user's, which stops an automatic rebuild.
    rig.query("ALTER TABLE up_$db.late ADD COLUMN z INT");
    rig.source_sql_with_scan("ALTER TABLE a MODIFY id BIGINT");
    assert_says(&rig.run().stderr, &[&rig.expand("up_$db.late stopped"), "columns that the source does not have (z)"]);
    assert_eq!(in_quarantine(&rig), ["up_$db.late"]);

    rig.query("ALTER TABLE up_$db.late DROP COLUMN z");
    rig.expect("resync --quarantined $db.a", 0, "");
    rig.run_well();
    rig.source_sql(
        "RENAME TABLE a TO away; CREATE TABLE a LIKE away; INSERT INTO a SELECT * FROM away; DROP TABLE away",
    );
    rig.ends_equal(&["a"]);

    assert_eq!([rig.columns("a"), rig.columns("late")], ["id n v", "id n v"]);
    assert_eq!(kept_columns(&rig), "y, z");

    // The column that takes a kept name moves the kept one aside only where it exists.
    rig.source_sql("ALTER TABLE a CHANGE v y LONGTEXT");
    rig.ends_equal(&["a"]);
    assert_eq!([rig.columns("a"), rig.columns("late")], ["id n y", "id n y"]);
    assert_eq!(kept_columns(&rig), "y_until_1, z");
}

#[test]
fn a_gap_and_a_quarantine_stay_with_their_targets_through_a_restart_and_a_rebuild() {
    let Some(rig) = with_other_kept_columns() else { return };
    rig.launch();
    rig.catch_up(&["a"]);

    rig.query("TRUNCATE TABLE log_$db.a");
    rig.assert_blocked("log_$db.a", "it has a gap");
    rig.fault("late", REJECTED);
    rig.write(&["a"]);
    rig.quarantined("a", 1);

    let assert_apart = || {
        assert_eq!(with_gap(&rig), ["log_$db.a"]);
        assert_eq!(in_quarantine(&rig), ["up_$db.late"]);
    };
    rig.kill();
    assert_apart();
    rig.launch();
    rig.expect("wait up_$db.a", 0, "");
    assert_apart();

    rig.source_sql_with_scan("ALTER TABLE a MODIFY id BIGINT");
    rig.logs("rebuild done");
    rig.source_sql("ALTER TABLE a CHANGE v text LONGTEXT");
    rig.expect("wait up_$db.a", 0, "");
    assert_apart();

    rig.clear_faults();
    rig.expect("resync --rebuild $db.a", 0, "");
    rig.until("the recovery", || with_gap(&rig).is_empty() && in_quarantine(&rig).is_empty());
    rig.catch_up(&["a"]);

    assert_eq!([rig.columns("a"), rig.columns("late")], ["id n text", "id n text"]);
    assert_eq!(rig.query("SELECT id, n FROM up_$db.late"), rig.query("SELECT id, n FROM up_$db.a"));
}
