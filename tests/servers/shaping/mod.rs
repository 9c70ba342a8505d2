//! `filter`, `rename`, `columns` and `keep_deleted`. What a target must hold is computed by the source's own SQL.

mod altered;
mod deleted;
mod expressions;
mod lineage;
mod rows;
mod secrets;
mod values;

use std::collections::BTreeMap;

use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::PATIENCE;

use crate::schema_changes::bed::{Bed, beds};

/// Test fixtures whose configuration ends with `sections`, in which `DB` stands for the database.
fn shaped<'a>(database: &'a str, tables: &'a str, sections: &'a str) -> impl Iterator<Item = Bed<'static>> + 'a {
    beds(database, tables).map(move |mut bed| {
        configure(&mut bed, sections);
        bed
    })
}

fn configure(bed: &mut Bed<'_>, sections: &str) {
    bed.rig.sink = format!("hash_key = \"k\"\n{}", sections.replace("DB.", &format!("{}.", bed.database)));
}

fn line(row: impl IntoIterator<Item = Option<String>>) -> String {
    row.into_iter().map(|value| value.unwrap_or_else(|| "NULL".to_owned())).collect::<Vec<_>>().join("|")
}

fn sorted(lines: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<String> = lines.into_iter().collect();
    lines.sort();
    lines
}

/// The rows of an upsert target, such as `1|a|NULL`.
fn rows(bed: &Bed<'_>, table: &str) -> Vec<String> {
    sorted(bed.rig.rows(&bed.up, table).into_iter().map(line))
}

/// The rows of a query on the source, in the same format as `rows`.
fn selected(bed: &Bed<'_>, query: &str) -> Vec<String> {
    sorted(bed.sql(query).into_iter().map(|row| row.join("|")))
}

/// Replays an append target and returns the final rows. Fails if a change is inconsistent with the previous one.
fn replayed(bed: &Bed<'_>, table: &str) -> Vec<String> {
    let columns = format!("_ms_op {}", bed.columns(table));
    let mut state = BTreeMap::new();
    for row in bed.history_of(table, &columns.split(' ').collect::<Vec<_>>()) {
        let (op, old) = (row[0].as_deref().unwrap(), state.remove(&row[1]));
        assert_eq!(old.is_some(), matches!(op, "u" | "d"), "{row:?} after {old:?}");
        if op != "d" {
            state.insert(row[1].clone(), line(row[1..].to_vec()));
        }
    }
    sorted(state.into_values())
}

/// Runs a command that may fail.
fn attempt(bed: &Bed<'_>, args: &[&str]) -> Output {
    bed.rig.home.finish(Some(&bed.rig.config()), args, PATIENCE)
}

/// Runs to the end of the binlog, and fails unless `verify` then finds every target equal.
#[track_caller]
fn run_and_verify(bed: &Bed<'_>) -> String {
    bed.command(&["run", "--until", "current", "--verify"])
}

#[track_caller]
fn wait_for(bed: &Bed<'_>, engine: &mut Engine, table: &str, query: &str) {
    let expected = selected(bed, query);
    engine.wait_until(&format!("equal {table}"), || rows(bed, table) == expected);
}
