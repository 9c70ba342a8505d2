//! Migrations after which the table is not read again, and their siblings that need a scan.

mod copies;
mod rules;
mod times;

use millstream_tests::engine::Output;
use millstream_tests::rig::{Rig, report};

use super::differential::{expression, normalize};

/// The rows that only the source or only the upsert target has. The source shows its times in `zone`.
fn differences(rig: &Rig, table: &str, zone: &str) -> Vec<String> {
    let columns = rig.source_sql(&format!(
        "SELECT COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS
         WHERE TABLE_SCHEMA = '$db' AND TABLE_NAME = '{table}' ORDER BY ORDINAL_POSITION"
    ));
    let lines = |rows: Vec<Vec<String>>| {
        let value = |(value, column): (String, &Vec<String>)| normalize(&column[1], value);
        let mut lines =
            Vec::from_iter(rows.into_iter().map(|row| Vec::from_iter(row.into_iter().zip(&columns).map(value))));
        lines.sort();
        lines
    };

    let list = Vec::from_iter(columns.iter().map(|column| expression(&column[0], &column[1]))).join(", ");
    let source = lines(rig.source_sql(&format!("SET NAMES utf8mb4, time_zone = '{zone}'; SELECT {list} FROM {table}")));

    let names = Vec::from_iter(columns.iter().map(|column| &*column[0])).join(", ");
    let rows = match rig.sim().sql(&format!("SELECT {names} FROM {}.{table}", rig.up)) {
        Ok(rows) => rows
            .into_iter()
            .map(|row| Vec::from_iter(row.into_iter().map(|it| it.unwrap_or_else(|| "NULL".to_owned())))),
        Err(error) => return vec![error],
    };
    let target = lines(rows.collect());

    let at = (0..source.len().max(target.len())).find(|at| source.get(*at) != target.get(*at));
    Vec::from_iter(at.map(|at| format!("the source has {:?}, Doris {:?}", source.get(at), target.get(at))))
}

#[track_caller]
fn assert_no_scan(run: &Output) {
    assert!(report(run)["chunks"] == 0 && !run.stderr.contains("rebuilt"), "{}", run.stderr);
}
