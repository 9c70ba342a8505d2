//! A pipeline that has run starts again with the same configuration.

use super::fixture;
use millstream_tests::rig::assert_says;

#[test]
fn an_alter_that_the_settings_do_not_fit_stops_only_its_table() {
    let Some(mut rig) = fixture(&["filtered", "partitioned", "other"]) else { return };
    rig.source_sql("ALTER TABLE partitioned ADD d DATE NOT NULL DEFAULT '2026-01-01'");
    let database = rig.database;
    rig.sink = format!(
        "[[table]]\nmatch = '{database}.filtered'\nfilter = 'v > 1'\n\
         [[table]]\nmatch = '{database}.partitioned'\npartition = {{ by = 'd', every = 'month' }}"
    );
    rig.run_well();
    rig.source_sql(
        "ALTER TABLE filtered MODIFY v VARCHAR(9); ALTER TABLE partitioned MODIFY d DATE; UPDATE other SET v = 0",
    );
    assert_says(&rig.succeeds(&["check"]).stdout, &["the other tables continue"]);
    assert_says(&rig.run().stderr, &["quarantined target", ".filtered", ".partitioned"]);
    assert_eq!(rig.differences("other"), [""; 0]);
}

#[test]
fn wildcard_rule_stays_valid_after_its_last_column_is_dropped() {
    let Some(mut rig) = fixture(&["users", "other"]) else { return };
    rig.source_sql("ALTER TABLE users ADD phone VARCHAR(20)");
    rig.sink = format!("[[table]]\nmatch = '{}.*'\ncolumns.phone = 'mask(phone, 1, 1)'", rig.database);
    rig.run_well();
    rig.source_sql("DROP TABLE users");
    rig.run_well();
    rig.source_sql("UPDATE other SET v = 0");
    rig.ends_equal(&["other"]);
}

#[test]
fn a_pipeline_starts_although_doris_has_lost_every_target() {
    let Some(rig) = fixture(&["t"]) else { return };
    rig.run_well();
    for database in [&rig.up, &rig.log] {
        rig.sql(&format!("DROP TABLE {database}.t")).unwrap();
    }
    for _ in 0..2 {
        assert_eq!(super::predicted(&rig, &rig.config()), ["log.t rejected", "up.t rejected"]);
        assert_eq!(rig.run().exit.code, 1);
    }
    let engine = rig.start();
    rig.follow_advice("t");
    rig.stop_when_equal(engine, &["t"]);
}
