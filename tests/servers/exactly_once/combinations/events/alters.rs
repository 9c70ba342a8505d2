//! Each kind of `ALTER TABLE` in docs/reference/ddl.md.

use super::super::cell::Cell;
use super::super::kind::Feature::{Filter, Mask, Shard};
use super::{Event, follow_drops, settings, source};

pub(super) const EVENTS: &[Event] = &[
    source("add_index", |cell| alter(cell, "ADD INDEX (a), COMMENT 'indexed'")),
    source("move_column", |cell| alter(cell, "MODIFY b INT FIRST")),
    source("add_label", |cell| alter(cell, "MODIFY size ENUM('m', 'l', 's')")),
    source("convert_charset", |cell| alter(cell, "CONVERT TO CHARACTER SET utf8mb4")),
    source("add_column", |cell| add(cell, "added", "INT AFTER uid")),
    source("add_default", |cell| add(cell, "added", "INT NOT NULL DEFAULT 7")),
    source("add_expression", |cell| add(cell, "added", "INT NOT NULL DEFAULT (7)")),
    source("add_generated", |cell| add(cell, "", "INT AS (a + 1) STORED")),
    source("shorten", |cell| alter(cell, "MODIFY code VARCHAR(5)")),
    source("widen", |cell| alter(cell, "MODIFY a BIGINT, MODIFY code VARCHAR(100)")),
    source("widen_inputs", |cell| alter(cell, "MODIFY flag BIGINT NOT NULL, MODIFY phone VARCHAR(100)")),
    source("widen_key", |cell| alter(cell, "MODIFY id BIGINT NOT NULL")),
    source("cast", |cell| alter(cell, "MODIFY a VARCHAR(20)"))
        // A merged table cannot hold text in a number column.
        .only(|kind| !kind.has(Shard)),
    source("retype", |cell| alter(cell, "MODIFY code INT")),
    // Skip shards: a shard whose key differs from the merged table's would need a different target.
    source("other_key", |cell| alter(cell, "DROP PRIMARY KEY, ADD PRIMARY KEY (uid, id)"))
        .only(|kind| !kind.lacks_key() && !kind.has(Shard)),
    source("add_key", |cell| alter(cell, "ADD PRIMARY KEY (id)")).only(|kind| kind.lacks_key()),
    source("rename_column", |cell| rename(cell, &[("a", "a2")])),
    source("rename_key", |cell| in_all_shards(cell, |cell| rename(cell, &[("id", "id2")]))),
    source("unsigned_key", |cell| in_all_shards(cell, |cell| alter(cell, "MODIFY id BIGINT UNSIGNED NOT NULL")))
        .only(|kind| kind.has(Shard)),
    source("rename_inputs", |cell| {
        in_all_shards(cell, |cell| rename(cell, &[("flag", "flag2"), ("phone", "phone2"), ("day", "day2")]))
    })
    .corrected_by(|cell| {
        // The engine applies renames to the settings automatically, unless their binlog was purged.
        if cell.combination.condition.is_purged() {
            cell.settings.input_suffix = "2";
        }
    }),
    source("repair_table", |cell| {
        format!(
            "SET sql_log_bin = 0; UPDATE {0} SET a = a + 1; SET sql_log_bin = 1; REPAIR TABLE {0};\n",
            cell.subject()
        )
    })
    // A mirror would not find the rows of later changes.
    .only(|kind| !kind.lacks_key()),
    source("swap_columns", |cell| rename(cell, &[("a", "b"), ("b", "a")])),
    source("drop_column", |cell| drop_column(cell, "a")),
    source("drop_column_follow", |cell| drop_column(cell, "a")).after(follow_drops),
    source("drop_filter_input", |cell| drop_column(cell, "flag"))
        .only(|kind| kind.has(Filter))
        .corrected_by(settings::toggle_filter),
    source("drop_masked_column", |cell| drop_column(cell, "phone"))
        .only(|kind| kind.has(Mask))
        .after(settings::without_secrets)
        .corrected_by(settings::toggle_mask),
    source("reuse_dropped_name", |cell| {
        cell.subject().drop_column("a");
        reuse(cell, "DROP a")
    }),
    source("reuse_renamed_name", |cell| {
        rename(cell, &[("a", "old_a")]);
        reuse(cell, "RENAME COLUMN a TO old_a")
    }),
];

fn alter(cell: &mut Cell, clauses: &str) -> String {
    format!("ALTER TABLE {} {clauses};\n", cell.subject())
}

fn in_all_shards(cell: &mut Cell, happen: fn(&mut Cell) -> String) -> String {
    (0..cell.tables.len())
        .map(|_| {
            cell.tables.rotate_left(1);
            happen(cell)
        })
        .collect()
}

fn add(cell: &mut Cell, origin: &'static str, definition: &str) -> String {
    cell.subject().add_column("added", origin);
    alter(cell, &format!("ADD added {definition}"))
}

fn rename(cell: &mut Cell, names: &[(&'static str, &'static str)]) -> String {
    for (old, new) in names {
        cell.subject().rename_column(old, new);
    }
    alter(cell, &Vec::from_iter(names.iter().map(|(old, new)| format!("RENAME COLUMN {old} TO {new}"))).join(", "))
}

fn drop_column(cell: &mut Cell, name: &str) -> String {
    cell.subject().drop_column(name);
    alter(cell, &format!("DROP {name}"))
}

/// Adds another column `a`, after `clause` has freed the name.
fn reuse(cell: &mut Cell, clause: &str) -> String {
    cell.subject().add_column("a", "added");
    alter(cell, &format!("{clause}, ADD a INT"))
}
