//! Schema changes at the source. The server may reject an ALTER for its data; the table's model then stays as it is.

use fastrand::Rng;

use super::source::Source;
use super::table::{Column, DATABASE, Key, Table};
use super::values::{any_type, default_clause, other_type};
use super::writes::{Write, insert_rows};
use super::{Kind, kind};

/// A database that is not replicated.
pub(super) const ASIDE: &str = "aside";
const MOST_COLUMNS: usize = 7;

pub(super) const SCHEMA_CHANGES: &[Kind<Write>] = &[
    kind("add_column", 3, add_column),
    kind("drop_column", 2, drop_column),
    kind("drop_and_add_column", 1, drop_and_add_column),
    kind("retype_column", 4, retype_column),
    kind("rename_column", 1, rename_column),
    kind("swap_columns", 1, swap_columns),
    kind("move_column", 1, move_column),
    kind("harmless_alter", 1, harmless_alter),
    kind("repair_table", 1, repair_table),
    kind("retype_key", 1, retype_key),
    kind("unlogged_alter", 1, unlogged_alter),
    kind("online_migration", 1, online_migration),
    kind("truncate", 2, truncate),
    kind("drop_table", 1, drop_table),
    kind("recreate", 1, recreate),
    kind("rename_and_back", 1, rename_and_back),
    kind("swap_tables", 1, swap_tables),
];

/// The indexes of two different columns.
fn two_columns(table: &Table, rng: &mut Rng) -> (usize, usize) {
    let (count, first) = (table.columns.len(), rng.usize(..table.columns.len()));
    (first, (first + rng.usize(1..count)) % count)
}

fn new_column(table: &mut Table, ty: &'static str) -> Column {
    let since = table.tick();
    Column { name: format!("c{since}"), ty, since }
}

fn add_column(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    if table.columns.len() >= MOST_COLUMNS {
        return drop_column(table, source, rng);
    }
    let column = new_column(table, any_type(table.is_shard(), rng));
    let (default, position) = (default_clause(column.ty, rng), ["", " FIRST", " AFTER wid"][rng.usize(..3)]);
    if source.attempt(&format!("ALTER TABLE {table} ADD {} {}{default}{position}", column.name, column.ty)) {
        table.columns.push(column);
    }
}

fn drop_column(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let (at, _) = two_columns(table, rng);
    if table.columns.len() > 2 && source.attempt(&format!("ALTER TABLE {table} DROP {}", table.columns[at].name)) {
        table.columns.remove(at);
    }
}

fn drop_and_add_column(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let (at, ty) = (two_columns(table, rng).0, any_type(table.is_shard(), rng));
    let name = table.columns[at].name.clone();
    if source.attempt(&format!("ALTER TABLE {table} DROP {name}, ADD {name} {ty}")) {
        table.columns[at] = Column { name, ty, since: table.tick() };
    }
}

fn retype_column(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let (at, _) = two_columns(table, rng);
    let Column { name, ty: old, .. } = table.columns[at].clone();
    // Without strict mode the server cuts values that do not fit.
    let mode = if rng.bool() { "''" } else { "DEFAULT" };
    let ty = if table.is_shard() { any_type(true, rng) } else { other_type(old, rng) };
    if source.attempt(&format!("SET sql_mode = {mode}; ALTER TABLE {table} MODIFY {name} {ty}; SET sql_mode = DEFAULT"))
    {
        table.columns[at] = Column { name, ty, since: table.tick() };
    }
}

fn rename_column(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let (at, _) = two_columns(table, rng);
    let Column { name, ty, .. } = table.columns[at].clone();
    let renamed = new_column(table, ty);
    if source.attempt(&format!("ALTER TABLE {table} CHANGE {name} {} {ty}", renamed.name)) {
        table.columns[at] = renamed;
    }
}

fn swap_columns(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let (i, j) = two_columns(table, rng);
    let (a, b) = (table.columns[i].clone(), table.columns[j].clone());
    if source
        .attempt(&format!("ALTER TABLE {table} CHANGE {0} {1} {2}, CHANGE {1} {0} {3}", a.name, b.name, a.ty, b.ty))
    {
        let since = table.tick();
        table.columns[i] = Column { name: b.name, ty: a.ty, since };
        table.columns[j] = Column { name: a.name, ty: b.ty, since };
    }
}

fn move_column(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let (i, j) = two_columns(table, rng);
    let position = if rng.bool() { "FIRST".to_owned() } else { format!("AFTER {}", table.columns[j].name) };
    source.attempt(&format!("ALTER TABLE {table} MODIFY {} {} {position}", table.columns[i].name, table.columns[i].ty));
}

fn harmless_alter(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let clause = ["ENGINE = InnoDB", "COMMENT 'changed'", "ALTER wid SET DEFAULT 0"][rng.usize(..3)];
    source.run(&format!("ALTER TABLE {table} {clause}"));
}

/// InnoDB changes nothing, but the table is compared and repaired while it changes.
fn repair_table(table: &mut Table, source: &mut Source<'_>, _: &mut Rng) {
    source.run(&format!("REPAIR TABLE {table}"));
}

fn retype_key(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let types: &[&str] = match table.key {
        Key::Int | Key::Pair => &["INT", "BIGINT"],
        Key::Text => &[
            "VARCHAR(12) COLLATE utf8mb4_bin",
            "VARCHAR(12) COLLATE utf8mb4_general_ci",
            "VARCHAR(12) COLLATE utf8mb4_unicode_ci",
        ],
        Key::None => return,
    };
    let ty = types[rng.usize(..types.len())];
    if source.attempt(&format!("ALTER TABLE {table} MODIFY {} {ty} NOT NULL", table.key_columns[0].name)) {
        table.key_columns[0].ty = ty;
    }
}

/// Adds a column without logging the ALTER, so only later row events reveal it.
fn unlogged_alter(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    if table.columns.len() >= MOST_COLUMNS {
        return;
    }
    let column = new_column(table, any_type(table.is_shard(), rng));
    source.run(&format!(
        "SET sql_log_bin = 0; ALTER TABLE {table} ADD {} {}; SET sql_log_bin = 1",
        column.name, column.ty
    ));
    table.columns.push(column);
    table.round.had_unlogged_change = true;
    insert_rows(table, source, 3, rng);
}

/// The statements of gh-ost.
fn online_migration(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    if table.columns.len() >= MOST_COLUMNS {
        return;
    }
    let (copy, old) = (format!("{DATABASE}._{}_gho", table.name), format!("{DATABASE}._{}_del", table.name));
    let names = table.all_columns().into_iter().map(|column| column.name).collect::<Vec<_>>().join(", ");
    let column = new_column(table, any_type(table.is_shard(), rng));
    source.run(&format!("CREATE TABLE {copy} LIKE {table}"));
    source.run(&format!("ALTER TABLE {copy} ADD {} {}", column.name, column.ty));
    source.run(&format!("INSERT IGNORE INTO {copy} ({names}) SELECT {names} FROM {table}"));
    // Sometimes change values in the copy. The binlog has no row events of the original table for this.
    let (at, _) = two_columns(table, rng);
    if rng.bool() && source.attempt(&format!("UPDATE {copy} SET {} = DEFAULT", table.columns[at].name)) {
        table.round.had_unlogged_change = true;
    }
    source.run(&format!("RENAME TABLE {table} TO {old}, {copy} TO {table}"));
    source.run(&format!("DROP TABLE {old}"));
    table.columns.push(column);
}

fn begin_generation(table: &mut Table) {
    (table.generation, table.huge) = (table.generation + 1, None);
    table.rows.clear();
}

fn truncate(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    source.run(&format!("TRUNCATE {table}"));
    begin_generation(table);
    if rng.bool() {
        insert_rows(table, source, 80, rng);
    }
}

/// The table stays dropped until its next schema change, or the end of the round.
fn drop_table(table: &mut Table, source: &mut Source<'_>, _: &mut Rng) {
    source.run(&format!("DROP TABLE {table}"));
    (table.exists, table.was_read_again) = (false, true);
    table.round.was_dropped = true;
}

pub(super) fn create(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    source.run(&table.create_statement());
    begin_generation(table);
    (table.exists, table.round.had_snapshot) = (true, true);
    insert_rows(table, source, 100, rng);
}

fn recreate(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    drop_table(table, source, rng);
    create(table, source, rng);
}

/// The name of a table's replacement. All tables share it, and none may get the masks of another.
fn next() -> String {
    format!("{ASIDE}.next")
}

/// Changes rows in the table's future replacement, while that replacement is in the uncaptured database.
fn edit_aside(table: &mut Table, source: &mut Source<'_>) {
    let (next, huge) = (next(), table.huge.take().unwrap_or(0));
    source.run(&format!("DELETE FROM {next} WHERE uid % 5 = 0 OR uid = {huge}"));
    source.run(&format!("UPDATE {next} SET gen = gen + 1, ver = ver + 1"));
    table.rows.retain(|uid, _| uid % 5 != 0 && *uid != huge);
    table.rows.values_mut().for_each(|row| row.ver += 1);
    (table.generation, table.round.had_snapshot) = (table.generation + 1, true);
    table.was_read_again = true;
}

fn rename_and_back(table: &mut Table, source: &mut Source<'_>, _: &mut Rng) {
    let next = next();
    source.run(&format!("RENAME TABLE {table} TO {next}"));
    edit_aside(table, source);
    source.run(&format!("RENAME TABLE {next} TO {table}"));
}

fn swap_tables(table: &mut Table, source: &mut Source<'_>, _: &mut Rng) {
    let next = next();
    source.run(&format!("CREATE TABLE {next} LIKE {table}"));
    source.run(&format!("INSERT INTO {next} SELECT * FROM {table}"));
    edit_aside(table, source);
    source.run(&format!("RENAME TABLE {table} TO {ASIDE}.old, {next} TO {table}"));
    source.run(&format!("DROP TABLE {ASIDE}.old"));
}
