//! A value that Doris cannot store is a gap until its row changes, or until its column is accepted.

use millstream_tests::rig::Rig;

use super::two_tables::{Recovery as _, on_mariadb, on_mysql};

const INVALID: &str = "SET sql_mode = ALLOW_INVALID_DATES;";

fn with_dates(rig: Option<Rig>) -> Option<Rig> {
    rig.inspect(|rig| drop(rig.source_sql("ALTER TABLE a ADD day DATE, ADD other DATE")))
}

/// The targets for which `status` reports NULL in `column`.
fn lacking(rig: &Rig, column: &str) -> Vec<String> {
    let status = rig.status();
    let reasons = status["gaps"].as_array().into_iter().flatten().filter_map(|gap| gap["reason"].as_str());
    let reasons = reasons.filter(|reason| reason.contains(&format!("has NULL in column {column} ")));
    let mut targets = Vec::from_iter(reasons.filter_map(|reason| Some(reason.split_once('_')?.0.to_owned())));
    targets.sort();
    targets
}

#[test(quick)]
fn the_gap_lasts_until_every_such_row_has_changed() {
    let Some(rig) = with_dates(on_mysql()) else { return };
    rig.source_sql(&format!("{INVALID} UPDATE a SET day = '2024-02-30' WHERE id = 1"));
    rig.launch();
    rig.source_sql(&format!("{INVALID} INSERT INTO a (id, day) VALUES (3, '2024-02-31'), (4, '0000-00-00')"));
    rig.catch_up(&["b"]);
    rig.assert_blocked("$db.a", "lacks values");
    rig.expect("status --exit-code", 3, "up_$db.a.day`");

    // The update keeps the value.
    rig.kill();
    rig.source_sql(&format!("{INVALID} UPDATE a SET n = 1 WHERE id = 1; DELETE FROM a WHERE id = 3"));
    rig.run().expect(1, &["has NULL in column day"]);
    assert_eq!(lacking(&rig, "day"), ["log", "up"]);
    assert_eq!(rig.query("SELECT id, n, day FROM up_$db.a"), ["1 1 NULL", "2 0 NULL", "4 NULL NULL"]);

    rig.launch();
    rig.source_sql("UPDATE a SET day = NULL WHERE id = 1");
    rig.catch_up(&[]);
    rig.expect("status --exit-code", 0, "");
}

#[test]
fn the_gap_of_a_history_without_a_key_ends_with_its_last_such_row() {
    let Some(rig) = on_mariadb() else { return };
    rig.source_sql(&format!(
        "{INVALID} GRANT LOCK TABLES ON $db.* TO repl; CREATE TABLE bag (n INT, day DATE);
         INSERT INTO bag VALUES (1, '2024-02-30'), (1, '2024-02-30'), (2, NULL)"
    ));
    rig.run().expect(1, &["has NULL in column day"]);

    rig.source_sql(&format!(
        "{INVALID} DELETE FROM bag WHERE n = 2; DELETE FROM bag WHERE n = 1 LIMIT 1; UPDATE bag SET n = 3"
    ));
    rig.run().expect(1, &["has NULL in column day"]);
    assert_eq!(lacking(&rig, "day"), ["log", "up"]);

    rig.source_sql("UPDATE bag SET day = NULL");
    rig.run_well();
    assert_eq!(lacking(&rig, "day"), [""; 0]);
}

#[test]
fn an_acceptance_covers_later_values_of_its_column_only() {
    let Some(rig) = with_dates(on_mariadb()) else { return };
    rig.source_sql(&format!("{INVALID} UPDATE a SET day = '2024-02-30', other = '2024-02-30' WHERE id = 1"));
    rig.run().expect(1, &["has NULL in column day"]);
    rig.expect("accept $db.a.day", 0, "count as accepted too");

    rig.source_sql(&format!("{INVALID} ALTER TABLE a CHANGE day born DATE; UPDATE a SET born = '2024-02-31'"));
    rig.run().expect(1, &["has NULL in column other"]);
    assert_eq!([lacking(&rig, "day"), lacking(&rig, "born")].concat(), [""; 0]);

    rig.source_sql("UPDATE a SET other = NULL");
    rig.run_well();
}

#[test]
fn a_partial_update_of_another_column_leaves_the_gap() {
    let Some(mut rig) = with_dates(on_mysql()) else { return };
    rig.appends = false;
    rig.source_sql(&format!("{INVALID} UPDATE a SET day = IF(id = 1, '2024-02-30', '2024-01-01')"));
    rig.run().expect(1, &["has NULL in column day"]);

    rig.source_sql(&format!("{INVALID} SET binlog_row_image = MINIMAL; UPDATE a SET n = 1 WHERE id = 1"));
    rig.run().expect(1, &["has NULL in column day"]);
    assert_eq!(rig.query("SELECT n FROM up_$db.a WHERE id = 1"), ["1"]);

    rig.source_sql("SET binlog_row_image = MINIMAL; UPDATE a SET day = '2024-02-28' WHERE id = 1");
    rig.run_well();
}

#[test]
fn a_truncate_ends_the_gaps_of_a_mirror_and_its_history() {
    let Some(rig) = on_mariadb() else { return };
    rig.source_sql(&format!(
        "{INVALID} GRANT LOCK TABLES ON $db.* TO repl; CREATE TABLE bag (day DATE); INSERT INTO bag VALUES ('2024-02-30')"
    ));
    rig.run().expect(1, &["has NULL in column day"]);
    assert_eq!(lacking(&rig, "day"), ["log", "up"]);

    rig.source_sql("TRUNCATE bag; INSERT INTO bag VALUES (NULL)");
    rig.run_well();
}
