//! Warns of tables that pile up in Doris because a job in the source reloads a table.

use crate::text::some_of;
use crate::topology::Topology;

/// From this number of dated tables on, a table is taken to be reloaded regularly.
const REGULAR: usize = 3;

pub(crate) fn warnings(topology: &Topology) -> Vec<String> {
    let mut reloaded = Vec::new();
    let mut unreplaced = Vec::new();
    for (name, source) in topology.sources() {
        let notes = &source.notes;
        if notes.reload_tables.len() >= REGULAR {
            reloaded.push(name.to_string());
        }
        if notes.unreplaced_tables.len() >= REGULAR {
            unreplaced.push(name.to_string());
        }
    }

    let mut warnings = Vec::new();
    if !reloaded.is_empty() {
        warnings.push(format!(
            "each time these tables are created again, Doris keeps one more dated table: {}. To replace their targets \
             instead, set schema.reloads = \"replace\"",
            some_of(&reloaded)
        ));
    }
    if !unreplaced.is_empty() {
        warnings.push(format!(
            "dated tables pile up when these tables are created again, in spite of schema.reloads = \"replace\": {}. \
             They hold marked rows or dropped columns, which drops = \"follow\" would remove, or the history of a table \
             that was renamed. Drop those that you do not need; the next start then ends this warning",
            some_of(&unreplaced)
        ));
    }
    warnings
}
