//! Finds the partitions that an ALTER TABLE removes or redefines.

use crate::schema::ddl::cursor::Cursor;

/// What a statement does to a table's partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PartitionChange {
    /// The rows of these partitions leave the table. The list is empty if the names cannot be parsed.
    Removes(Vec<String>),
    /// These partitions get other bounds, and others may be added.
    Redefines(Vec<String>),
    /// The table gets another partitioning, or none.
    Replaces,
}

/// `c` is at the first clause of the statement.
pub(super) fn partition_change(mut c: Cursor<'_>) -> Option<PartitionChange> {
    loop {
        if ["DROP", "TRUNCATE", "EXCHANGE", "CONVERT"].iter().any(|verb| c.take_all(&[verb, "PARTITION"])) {
            return Some(PartitionChange::Removes(names(&mut c).unwrap_or_default()));
        }
        if c.take_all(&["REORGANIZE", "PARTITION"]) {
            return Some(names(&mut c).map_or(PartitionChange::Replaces, PartitionChange::Redefines));
        }
        if c.take_all(&["ADD", "PARTITION"]) || c.take_all(&["CONVERT", "TABLE"]) {
            return Some(PartitionChange::Redefines(Vec::new()));
        }
        if c.take_all(&["PARTITION", "BY"]) || c.take_all(&["REMOVE", "PARTITIONING"]) {
            return Some(PartitionChange::Replaces);
        }
        c.step()?;
    }
}

/// Partition names in lower case, since the server ignores their case.
fn names(c: &mut Cursor<'_>) -> Option<Vec<String>> {
    c.if_exists()?;
    if c.is("ALL") {
        return None;
    }

    let mut names = vec![c.name()?.to_lowercase()];
    while c.take_symbol(b',') {
        names.push(c.name()?.to_lowercase());
    }
    Some(names)
}

#[cfg(test)]
mod tests {
    use super::PartitionChange::{Redefines, Removes, Replaces};
    use super::*;
    use crate::schema::ddl::token::Tokens;

    #[test]
    fn each_partition_operation_names_its_partitions() {
        let list = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        for (clauses, expected) in [
            ("DROP PARTITION IF EXISTS P0, `p 1`", Some(Removes(list(&["p0", "p 1"])))),
            ("ALGORITHM = INPLACE, TRUNCATE PARTITION p0", Some(Removes(list(&["p0"])))),
            ("TRUNCATE PARTITION ALL", Some(Removes(Vec::new()))),
            ("EXCHANGE PARTITION p0 WITH TABLE d.u", Some(Removes(list(&["p0"])))),
            ("REORGANIZE PARTITION a, b INTO (PARTITION b VALUES LESS THAN (9))", Some(Redefines(list(&["a", "b"])))),
            ("ADD PARTITION (PARTITION c VALUES LESS THAN (9))", Some(Redefines(Vec::new()))),
            ("ADD n INT PARTITION BY HASH (n)", Some(Replaces)),
            ("ADD n INT COMMENT 'DROP PARTITION p0', DROP `partition`", None),
        ] {
            let found = partition_change(Cursor::new(Tokens::new(clauses.as_bytes(), 0, true)));
            assert_eq!(found, expected, "{clauses}");
        }
    }
}
