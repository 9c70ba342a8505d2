use core::fmt;

/// A TABLE_MAP does not match the schema from the catalog. Decoding rows with that schema would give wrong results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaMismatch {
    /// Database of the table.
    pub database: String,
    /// The table.
    pub table: String,
    /// The column's ordinal (from 0) and its name in the catalog. `None` if the mismatch concerns the whole table.
    pub column: Option<(usize, String)>,
    /// What differs.
    pub what: &'static str,
    /// The value in the binlog.
    pub log: String,
    /// The value in the catalog.
    pub catalog: String,
}

impl fmt::Display for SchemaMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "table {}.{}", self.database, self.table)?;
        if let Some((i, name)) = &self.column {
            write!(f, ", column {} ({name})", i.saturating_add(1))?;
        }
        write!(f, ": {} is {} in the binlog and {} in the catalog", self.what, self.log, self.catalog)
    }
}

impl core::error::Error for SchemaMismatch {}
