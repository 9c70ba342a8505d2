//! `status` and `retire` name what only the user can put right in Doris.

use millstream_tests::doris::Fault;
use millstream_tests::rig::Rig;

use super::two_tables::{Recovery as _, on_mariadb};

fn work_tables(rig: &Rig, database: &str) -> Vec<String> {
    rig.sim().tables(database).into_iter().filter(|table| table.starts_with("ms_new_")).collect()
}

#[test]
fn status_names_lost_rollups_until_they_are_created_again() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.run_well();
    rig.fault("a", Fault::ListedRollup);
    rig.source_sql("TRUNCATE a");
    rig.run_well();
    rig.expect("status", 0, "up_$db.a was replaced, and has lost its rollups");

    // The simulator still lists a rollup, and a start looks for it at once.
    rig.go_live();
    rig.until("the end of the warning", || !rig.status_text().contains("rollups"));
}

#[test]
fn without_the_drop_privilege_one_empty_work_table_remains() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.query("CREATE USER 'cdc' IDENTIFIED BY 'doris'");
    rig.query("GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON internal.*.* TO 'cdc'");
    rig.cluster.user = "cdc".to_owned();
    rig.cluster.password = "doris".to_owned();
    rig.go_live();

    rig.expect("pause snapshots", 0, "");
    let abandoned = || work_tables(&rig, &rig.up).into_iter().find(|table| table.ends_with("_abandoned"));
    let mut seen = Vec::new();
    for (table, ty) in
        [("a", "BIGINT"), ("a", "DECIMAL(30, 0)"), ("b", "BIGINT"), ("b", "DECIMAL(30, 0)"), ("a", "INT")]
    {
        rig.source_sql_with_scan(&format!("ALTER TABLE {table} MODIFY id {ty}"));
        let is_new = |table: &String| !seen.contains(table) && !table.ends_with("_abandoned");
        rig.until("a rebuild", || work_tables(&rig, &rig.up).iter().any(is_new));
        seen.extend(work_tables(&rig, &rig.up));
    }

    rig.expect("resume", 0, "");
    rig.assert_exact_after_wait(&["a", "b"]);
    assert_eq!(work_tables(&rig, &rig.up), [""; 0]);

    // No swap uses up the table of a rebuild that is given up.
    rig.expect("pause snapshots", 0, "");
    for table in ["a", "b"] {
        rig.source_sql_with_scan(&format!("ALTER TABLE {table} MODIFY id BIGINT"));
        rig.until("a rebuild", || work_tables(&rig, &rig.up).iter().any(|it| !it.ends_with("_abandoned")));
        rig.expect(&format!("resync --truncate $db.{table}"), 0, "");
        rig.until("its end", || work_tables(&rig, &rig.up).iter().all(|it| it.ends_with("_abandoned")));
    }
    rig.expect("resume", 0, "");
    rig.assert_exact_after_wait(&["a", "b"]);
    rig.until("one work table", || work_tables(&rig, &rig.up) == Vec::from_iter(abandoned()));
    rig.until("its truncation", || rig.row_count(&rig.up, &abandoned().unwrap()) == 0);
    assert!(!rig.status_text().contains("work table"));
    rig.kill();
    let statement = format!("DROP TABLE `{}`.`{}`;", rig.up, abandoned().unwrap());
    rig.expect("retire rig", 0, &statement);
}

#[test]
fn retire_prints_no_statement_for_a_table_with_kept_rows() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.upserts = false;
    rig.go_live();
    rig.write(&["b"]);
    rig.catch_up(&[]);
    rig.expect("pause snapshots", 0, "");
    rig.expect("resync --rebuild $db.b", 0, "");
    rig.until("a rebuild", || !work_tables(&rig, &rig.log).is_empty());
    rig.kill();

    let table = work_tables(&rig, &rig.log).remove(0);
    rig.query(&format!("INSERT INTO log_$db.{table} SELECT * FROM log_$db.b WHERE _ms_op = 'c'"));
    let output = rig.expect("retire rig", 0, &format!("{table} is from an unfinished rebuild"));
    let dropped = Vec::from_iter(output.lines().filter(|line| line.starts_with("DROP TABLE")));
    assert!(dropped.len() == 2 && dropped[0].contains("ms_claims") && dropped[1].contains("ms_mark_"), "{output}");
}
