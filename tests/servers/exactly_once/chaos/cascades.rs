//! Tables with foreign key cascades, which the server does not write to the binlog. They have upsert targets, histories
//! and a mirror.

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

/// A history needs full row images.
pub(super) fn has_histories(settings: &Settings) -> bool {
    settings.get("image") == "FULL"
}

pub(super) fn routes(settings: &Settings) -> String {
    let history = |table| {
        format!("[[route]]\nmatch = \"{DATABASE}.{table}\"\nto = \"log_{DATABASE}.{table}\"\nmode = \"append\"\n")
    };
    let histories = if has_histories(settings) { TABLES.map(history).concat() } else { String::new() };
    format!("{histories}[[route]]\nmatch = \"{DATABASE}.fk_*\"\nto = \"up_{DATABASE}.{{table}}\"\n")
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

type Rows = Result<Vec<Vec<String>>, String>;

fn read(doris: &DorisSim, query: &str) -> Rows {
    let text = |value: Option<String>| value.unwrap_or_else(|| "NULL".to_owned());
    Ok(doris.sql(query)?.into_iter().map(|row| row.into_iter().map(text).collect()).collect())
}

/// What the manual's query takes from a history.
fn current_rows(doris: &DorisSim, table: &str, columns: &str) -> Rows {
    let key_columns = if table == "fk_k" { 2 } else { 1 };
    let mut changes = read(doris, &format!("SELECT _ms_seq, _ms_op, {columns} FROM log_{DATABASE}.{table}"))?;
    changes.sort_by_key(|change| change[0].parse::<i64>().unwrap());

    let mut newest = BTreeMap::new();
    for change in changes {
        let row = change[2..].to_vec();
        match change[1].as_str() {
            "t" => newest.clear(),
            "d" => drop(newest.remove(&row[..key_columns])),
            _ => drop(newest.insert(row[..key_columns].to_vec(), row)),
        }
    }
    Ok(newest.into_values().collect())
}

fn difference(server: &Server, table: &str, target: &str, rows: Rows) -> Option<String> {
    let mut surplus = BTreeMap::<Vec<String>, i64>::new();
    match rows {
        Ok(rows) => rows.into_iter().for_each(|row| *surplus.entry(row).or_default() += 1),
        Err(error) => return Some(error),
    }
    for row in server.sql(&format!("SELECT * FROM {DATABASE}.{table}")) {
        *surplus.entry(row).or_default() -= 1;
    }

    surplus.retain(|_, copies| *copies != 0);
    (!surplus.is_empty()).then(|| format!("{target}_{DATABASE}.{table} has too many or too few copies: {surplus:?}"))
}

/// One line for each target that is wrong.
pub(super) fn differences(server: &Server, doris: &DorisSim, settings: &Settings) -> Vec<String> {
    let has_mirror = !server.sql(&format!("SHOW TABLES FROM {DATABASE} LIKE '{MIRROR}'")).is_empty();

    let mut wrong = Vec::new();
    for table in TABLES.into_iter().chain(has_mirror.then_some(MIRROR)) {
        let columns = server.sql(&format!("SHOW COLUMNS FROM {DATABASE}.{table}"));
        let columns = Vec::from_iter(columns.iter().map(|column| format!("`{}`", column[0]))).join(", ");

        let rows = read(doris, &format!("SELECT {columns} FROM up_{DATABASE}.{table}"));
        wrong.extend(difference(server, table, "up", rows));
        if has_histories(settings) && table != MIRROR {
            wrong.extend(difference(server, table, "log", current_rows(doris, table, &columns)));
        }
    }
    wrong
}
