//! Views, rollups, row policies and SQL block rules.

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::rig::assert_says;

use super::fixture;

fn rejection(statement: &str, message: &str) -> Knob {
    Knob::always(Fault::StatementFails { message: message.to_owned() }).table(statement)
}

#[test]
fn a_view_that_forbids_a_rename_stops_only_its_table() {
    let Some(rig) = fixture(SimOptions::profile(Profile::V2_1)) else { return };
    rig.run_well();
    rig.sim().set(rejection(&format!("{}`.`t` RENAME COLUMN", rig.log), "Column[v] have materialized view index"));
    let mut engine = rig.start();
    rig.source_sql("ALTER TABLE t RENAME COLUMN v TO x; ALTER TABLE t ADD later INT; UPDATE other SET v = 0");
    rig.wait_until_equal(&mut engine, "other");
    assert_says(&engine.stderr(), &["have materialized view index", "check any view or row policy"]);
}

#[test]
fn a_synchronous_view_blocks_only_changes_of_its_own_columns() {
    for (column, is_rejected) in [("id", false), ("v", true)] {
        let Some(rig) = fixture(SimOptions::profile(Profile::V4_0)) else { return };
        rig.run_well();
        rig.sim().set(Knob::always(Fault::SyncView { column: column.to_owned() }).table(&rig.up));
        rig.source_sql("ALTER TABLE t MODIFY v BIGINT; UPDATE t SET v = 1 << 40");
        let log = rig.ends_equal(&["t"]).stderr;
        assert_eq!(log.contains("column contained by mv"), is_rejected, "{log}");
    }
}

#[test]
fn a_job_that_fails_because_of_a_rollup_is_not_repeated() {
    let Some(rig) = fixture(SimOptions::profile(Profile::V2_1)) else { return };
    rig.run_well();
    rig.sim().set(Knob::always(Fault::ListedRollup).table("t"));
    let mut engine = rig.start();
    rig.source_sql("ALTER TABLE t MODIFY v BIGINT; UPDATE t SET v = 1 << 40; UPDATE other SET v = 0");
    for table in ["t", "other"] {
        rig.wait_until_equal(&mut engine, table);
    }
    assert_says(&engine.stderr(), &["Doris rejected a schema change", "resolve slot descriptor"]);
}

#[test]
fn a_block_rule_ends_a_layout_copy_and_is_named() {
    let Some(mut rig) = fixture(SimOptions::profile(Profile::V2_1)) else { return };
    rig.run_well();
    rig.sink = "buckets = 7".to_owned();
    rig.succeeds(&["resync", "--layout", &rig.expand("$db.t")]);
    rig.sim().set(rejection(") SELECT `", "sql hits sql block rule: no_scans, reach tablet_num : 2"));
    rig.source_sql("UPDATE t SET v = 0");
    assert_says(&rig.ends_equal(&["t"]).stderr, &["block rule: no_scans"]);
}

#[test]
fn rollups_and_copies_without_a_row_policy_are_reported() {
    let Some(mut rig) = fixture(SimOptions { user: "root".to_owned(), ..SimOptions::profile(Profile::V2_1) }) else {
        return;
    };
    rig.run_well();
    rig.sim().set(Knob::always(Fault::ListedRollup).table("other"));
    rig.sim().set(Knob::always(Fault::ListedRowPolicy { on: (rig.up.clone(), "t".to_owned()) }));
    let report = rig.succeeds(&["check"]).text();
    assert_says(&report, &[".other has rollups", ".t has a row policy"]);
    assert!(!report.contains(".t has rollups") && !report.contains(".other has a row policy"), "{report}");

    rig.tail += "[schema]\ndrops = 'move'\n";
    rig.source_sql_with_scan("ALTER TABLE t DROP w; ALTER TABLE t MODIFY id BIGINT");
    let log = rig.run_well().stderr;
    for copy in ["ms_new_", &rig.old_tables(&rig.up, "t")[0]] {
        assert!(log.lines().any(|line| line.contains("row policy") && line.contains(copy)), "{copy}: {log}");
    }
}
