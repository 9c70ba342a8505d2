//! The steps of a schema change. The client executes them.

use crate::types::DorisType;

/// One step of a schema change. The table's current definition shows whether the step has been applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SchemaStep {
    /// Adds a column at the end.
    Add {
        /// Its name.
        name: String,
        /// Its type.
        doris_type: DorisType,
        /// The default, which existing rows get. `None` means NULL.
        default: Option<String>,
    },
    /// Drops the column and its data.
    Drop {
        /// Its name.
        name: String,
    },
    /// Renames the column.
    Rename {
        /// Its name.
        name: String,
        /// The new name. No other column may have it.
        to: String,
    },
    /// Changes the column's type. Doris must be able to cast the existing values to it.
    Modify {
        /// Its name.
        name: String,
        /// The new type.
        doris_type: DorisType,
        /// If true, the column becomes nullable. If false, its nullability is unchanged.
        nullable: bool,
    },
}
