//! Edits the table definitions in a stopped pipeline's state.

use millstream_binlog::ColumnType;
use millstream_engine::checkpoint::{FileBackend, Store, StoredTable};
use millstream_tests::rig::Rig;

pub(crate) fn edit_table(rig: &Rig, name: &str, edit: impl FnOnce(&mut StoredTable)) {
    let mut store = Store::new(FileBackend::open(&rig.home.path().join("state")).unwrap());
    let state = store.read().unwrap().unwrap();
    let mut table = state.tables.into_iter().find(|table| table.schema.table == name).unwrap();
    edit(&mut table);
    store.add_tables(state.era, &[table], &[]).unwrap();
}

pub(crate) fn set_labels(table: &mut StoredTable, column: &str, labels: &[&str]) {
    let column = table.schema.columns.iter_mut().find(|c| c.name == column).unwrap();
    column.ty = ColumnType::Enum { labels: labels.iter().map(ToString::to_string).collect(), bytes: 1 };
}
