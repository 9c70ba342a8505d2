//! A pipeline that has run starts again with the same configuration.

use super::fixture;
use crate::schema_changes::bed::assert_says;

#[test]
fn an_alter_that_the_settings_do_not_fit_stops_only_its_table() {
    let Some(mut bed) = fixture(&["filtered", "partitioned", "other"]) else { return };
    bed.sql("ALTER TABLE partitioned ADD d DATE NOT NULL DEFAULT '2026-01-01'");
    let database = &bed.database;
    bed.rig.sink = format!(
        "[[table]]\nmatch = '{database}.filtered'\nfilter = 'v > 1'\n\
         [[table]]\nmatch = '{database}.partitioned'\npartition = {{ by = 'd', every = 'month' }}"
    );
    bed.rig.run_well();
    bed.sql("ALTER TABLE filtered MODIFY v VARCHAR(9); ALTER TABLE partitioned MODIFY d DATE; UPDATE other SET v = 0");
    assert_says(&bed.command(&["check"]), &["the other tables continue"]);
    assert_says(&bed.rig.run().stderr, &["quarantined target", ".filtered", ".partitioned"]);
    assert_eq!(bed.differences("other"), [""; 0]);
}

#[test]
fn wildcard_rule_stays_valid_after_its_last_column_is_dropped() {
    let Some(mut bed) = fixture(&["users", "other"]) else { return };
    bed.sql("ALTER TABLE users ADD phone VARCHAR(20)");
    bed.rig.sink = format!("[[table]]\nmatch = '{}.*'\ncolumns.phone = 'mask(phone, 1, 1)'", bed.database);
    bed.rig.run_well();
    bed.sql("DROP TABLE users");
    bed.rig.run_well();
    bed.sql("UPDATE other SET v = 0");
    bed.ends_equal(&["other"]);
}

#[test]
fn a_pipeline_starts_although_doris_has_lost_every_target() {
    let Some(bed) = fixture(&["t"]) else { return };
    bed.rig.run_well();
    for database in [&bed.up, &bed.log] {
        bed.rig.sql(&format!("DROP TABLE {database}.t")).unwrap();
    }
    for _ in 0..2 {
        assert_eq!(super::predicted(&bed, &bed.rig.config()), ["log.t rejected", "up.t rejected"]);
        assert_eq!(bed.rig.run().exit.code, 1);
    }
    let engine = bed.start();
    bed.follow_advice("t");
    bed.stop_when_equal(engine, &["t"]);
}
