//! Tables with foreign key cascades, which the server does not write to the binlog. They have upsert targets and a
//! mirror.

use std::collections::BTreeMap;

use fastrand::Rng;
use millstream_tests::doris::DorisSim;
use millstream_tests::server::Server;

use super::settings::Settings;
use super::source::Source;
use super::table::DATABASE;
use millstream_tests::cascades::{SCHEMA, TABLES, statement};

/// The tables with foreign keys that random commands and faults may be applied to. Each is both a child and a parent in
/// cascades.
pub(super) const VICTIMS: [&str; 2] = ["fk_c", "fk_k"];

/// A child without a key. It exists if the settings give it a mirror.
const MIRROR: &str = "fk_m";

pub(super) fn create(source: &mut Source<'_>, settings: &Settings) {
    source.run(&format!("USE {DATABASE}; {SCHEMA}"));
    if settings.get("keyless") == "mirror" && settings.get("image") == "FULL" {
        source.run(&format!(
            "CREATE TABLE {DATABASE}.{MIRROR} (p INT, v INT,
                 FOREIGN KEY (p) REFERENCES {DATABASE}.fk_p (id) ON DELETE SET NULL ON UPDATE CASCADE)"
        ));
    }
}

pub(super) fn route() -> String {
    format!("[[route]]\nmatch = \"{DATABASE}.fk_*\"\nto = \"up_{DATABASE}.{{table}}\"\n")
}

/// A few writes, and now and then a schema change.
pub(super) fn write(source: &mut Source<'_>, rng: &mut Rng) {
    for _ in 0..2 {
        source.attempt(&statement(DATABASE, rng));
    }
    source.attempt(&mirror_statement(rng));
    if rng.u8(..100) == 0 {
        let (table, ty) = (TABLES[rng.usize(..TABLES.len())], ["INT", "BIGINT", "MEDIUMINT"][rng.usize(..3)]);
        source.attempt(&format!("ALTER TABLE {DATABASE}.{table} MODIFY v {ty}"));
    }
}

fn mirror_statement(rng: &mut Rng) -> String {
    let v = rng.u8(..);
    match rng.u8(..4) {
        0 => format!("DELETE FROM {DATABASE}.{MIRROR} WHERE v >= {v} LIMIT 2"),
        1 => format!("UPDATE {DATABASE}.{MIRROR} SET v = {v} WHERE p IS NULL AND v >= {v} LIMIT 1"),
        _ => format!("INSERT INTO {DATABASE}.{MIRROR} SELECT id, {v} FROM {DATABASE}.fk_p ORDER BY fk_p.v LIMIT 2"),
    }
}

/// One line for each table that is wrong.
pub(super) fn differences(server: &Server, doris: &DorisSim) -> Vec<String> {
    let of_table = |table: &&str| {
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
        let mut surplus = BTreeMap::<Vec<String>, i64>::new();
        for row in target {
            *surplus.entry(row.into_iter().map(text).collect()).or_default() += 1;
        }
        for row in server.sql(&format!("SELECT * FROM {DATABASE}.{table}")) {
            *surplus.entry(row).or_default() -= 1;
        }
        surplus.retain(|_, copies| *copies != 0);
        (!surplus.is_empty()).then(|| format!("up_{DATABASE}.{table} has too many or too few copies: {surplus:?}"))
    };
    let has_mirror = !server.sql(&format!("SHOW TABLES FROM {DATABASE} LIKE '{MIRROR}'")).is_empty();
    TABLES.iter().chain(has_mirror.then_some(&MIRROR)).filter_map(of_table).collect()
}
