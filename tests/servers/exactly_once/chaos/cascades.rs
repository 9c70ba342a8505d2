//! Tables with foreign key cascades, which the server does not write to the binlog. They have upsert targets only.

use std::collections::BTreeSet;

use fastrand::Rng;
use millstream_tests::doris::DorisSim;
use millstream_tests::server::Server;

use super::source::Source;
use super::table::DATABASE;
use millstream_tests::cascades::{SCHEMA, TABLES, statement};

/// The tables with foreign keys that random commands and faults may be applied to. Each is both a child and a parent in
/// cascades.
pub(super) const VICTIMS: [&str; 2] = ["fk_c", "fk_k"];

pub(super) fn create(source: &mut Source<'_>) {
    source.run(&format!("USE {DATABASE}; {SCHEMA}"));
}

pub(super) fn route() -> String {
    format!("[[route]]\nmatch = \"{DATABASE}.fk_*\"\nto = \"up_{DATABASE}.{{table}}\"\n")
}

/// A few writes, and now and then a schema change.
pub(super) fn write(source: &mut Source<'_>, rng: &mut Rng) {
    for _ in 0..2 {
        source.attempt(&statement(DATABASE, rng));
    }
    if rng.u8(..100) == 0 {
        let (table, ty) = (TABLES[rng.usize(..TABLES.len())], ["INT", "BIGINT", "MEDIUMINT"][rng.usize(..3)]);
        source.attempt(&format!("ALTER TABLE {DATABASE}.{table} MODIFY v {ty}"));
    }
}

/// One line for each table that is wrong.
pub(super) fn differences(server: &Server, doris: &DorisSim) -> Vec<String> {
    let of_table = |table: &&str| {
        let source: BTreeSet<Vec<String>> =
            server.sql(&format!("SELECT * FROM {DATABASE}.{table}")).into_iter().collect();
        let columns: Vec<String> = server
            .sql(&format!("SHOW COLUMNS FROM {DATABASE}.{table}"))
            .iter()
            .map(|column| format!("`{}`", column[0]))
            .collect();
        let target = match doris.sql(&format!("SELECT {} FROM up_{DATABASE}.{table}", columns.join(", "))) {
            Ok(rows) => rows,
            Err(error) => return Some(error),
        };
        let text = |value: Option<String>| value.unwrap_or_else(|| "NULL".to_owned());
        let target: BTreeSet<Vec<String>> = target.into_iter().map(|row| row.into_iter().map(text).collect()).collect();
        let [missing, extra] = [source.difference(&target), target.difference(&source)].map(Vec::from_iter);
        (source != target).then(|| format!("up_{DATABASE}.{table} lacks {missing:?} and should not have {extra:?}"))
    };
    TABLES.iter().filter_map(of_table).collect()
}
