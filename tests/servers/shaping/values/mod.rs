//! Settings that change how values are stored.

mod binary;
mod reshape;
mod time_zone;
mod types;
mod zero_dates;

use millstream_tests::rig::PATIENCE;

use crate::schema_changes::bed::Bed;

/// Runs to the end of the binlog, and fails unless `verify` then finds every target equal.
#[track_caller]
fn verify(bed: &Bed<'_>) -> String {
    bed.command(&["run", "--until", "current", "--verify"])
}

/// Deletes rows of an upsert target in Doris, and has `verify` bring them back.
#[track_caller]
fn lose_and_repair(bed: &Bed<'_>, table: &str, condition: &str) {
    let before = rows(bed, table);
    bed.rig.sql(&format!("DELETE FROM {}.{table} WHERE {condition}", bed.up)).unwrap();
    assert_ne!(rows(bed, table), before);
    let engine = bed.start();
    let output = bed.rig.home.finish(Some(&bed.rig.config()), &["verify", "--repair"], PATIENCE);
    bed.stop_when_equal(engine, &[]);
    assert_eq!(rows(bed, table), before, "{}{}", output.stdout, output.stderr);
}

/// The rows of an upsert target, sorted, such as `1|a|NULL`.
fn rows(bed: &Bed<'_>, table: &str) -> Vec<String> {
    let line = |row: Vec<Option<String>>| {
        row.into_iter().map(|value| value.unwrap_or_else(|| "NULL".to_owned())).collect::<Vec<_>>().join("|")
    };
    let mut rows: Vec<String> = bed.rig.rows(&bed.up, table).into_iter().map(line).collect();
    rows.sort();
    rows
}
