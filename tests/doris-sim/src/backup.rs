//! The effects of BACKUP, of a RESTORE over the existing table, and of REPLACE PARTITION. The statements themselves are not simulated.

use crate::DorisSim;

impl DorisSim {
    /// Backs up a table. The result restores its rows and versions, and leaves its partition IDs, as Doris does.
    ///
    /// # Panics
    /// If the table is missing, or has other columns at the restore.
    pub fn back_up<'s>(&'s self, db: &'s str, name: &'s str) -> impl FnOnce() + 's {
        let copy = self
            .shared
            .world()
            .table(db, name)
            .map(|t| (t.schema.clone(), t.data.clone(), t.rows, t.version, t.usage.clone()));
        let (schema, data, rows, version, usage) = copy.expect("a table to back up");
        move || {
            let mut world = self.shared.world();
            let table = world.dbs.get_mut(db).and_then(|db| db.tables.get_mut(name)).expect("a table to restore");
            assert!(table.schema.columns == schema.columns, "the backup has other columns");
            (table.data, table.rows, table.version, table.usage) = (data, rows, version, usage);
        }
    }

    /// Replaces a partition with a complete copy, as `ALTER TABLE … REPLACE PARTITION` does. The copy has another ID.
    ///
    /// # Panics
    /// If the table is missing.
    pub fn replace_partition(&self, db: &str, name: &str, partition: &str) {
        let mut world = self.shared.world();
        let table = world.dbs.get_mut(db).and_then(|db| db.tables.get_mut(name)).expect("a partitioned table");
        table.usage.drop_partition(partition.to_owned());
    }
}
