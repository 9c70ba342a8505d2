//! Combines a TABLE_MAP with the catalog, and records which facts neither of them has.

use millstream_wire::codec::ParseError;

use super::Definition;
use crate::table::{Charset, Column, ColumnType, Missing, SchemaMismatch, TableSchema};

/// A schema, and what is uncertain about it.
#[derive(Debug)]
pub(crate) struct Described {
    pub(crate) schema: TableSchema,
    pub(crate) has_names: bool,
    /// For each column, the fact that some of its values need.
    pub(crate) missing: Vec<Option<Missing>>,
    /// For each column, whether it is generated, if that is known.
    pub(crate) generated: Vec<Option<bool>>,
    /// The number of columns before MariaDB's hidden hash columns.
    pub(crate) visible: usize,
}

impl Definition<'_> {
    pub(crate) fn describe(
        &self,
        database: &str,
        table: &str,
        catalog: Option<&TableSchema>,
    ) -> Result<Result<Described, SchemaMismatch>, ParseError> {
        let listed = |name: &str| catalog?.columns.iter().find(|column| column.name == name);
        let schema = match (&self.names, catalog) {
            (None, Some(catalog)) => match self.resolve(database, table, catalog)? {
                Ok(schema) => schema,
                Err(mismatch) => return Ok(Err(mismatch)),
            },
            // Logged names still find their columns after the table was altered.
            (names, _) => self.schema(database, table, &|at| listed(names.as_ref()?.get(at)?))?,
        };
        let missing = schema.columns.iter().map(|column| self.missing(column, listed(&column.name))).collect();
        let hash_count = schema.columns.iter().rev().take_while(|column| self.is_hash(&column.name)).count();
        let visible = schema.columns.len().saturating_sub(hash_count);
        Ok(Ok(Described {
            schema,
            has_names: self.names.is_some() || catalog.is_some(),
            missing,
            generated: Vec::new(),
            visible,
        }))
    }

    fn missing(&self, column: &Column, listed: Option<&Column>) -> Option<Missing> {
        use ColumnType as T;
        match &column.ty {
            T::Enum { labels, .. } | T::Set { labels, .. } => {
                let is_logged = self.enum_labels.is_some() || self.set_labels.is_some();
                let is_lossy = column.charset.max_char_bytes() == 4 || column.charset == Charset::Binary;
                (labels.is_empty() || !is_logged && is_lossy).then_some(Missing::Label)
            }
            ty if listed.is_some_and(|listed| self.names.is_none() || listed.ty == *ty) => None,
            T::TinyInt { .. } | T::SmallInt { .. } | T::MediumInt { .. } | T::Int { .. } | T::BigInt { .. } => {
                self.signedness.is_none().then_some(Missing::Signedness)
            }
            T::Binary { .. } | T::VarBinary { .. } | T::Blob { .. } | T::Compressed { .. } if column.collation == 0 => {
                Some(Missing::Charset)
            }
            T::Binary { bytes: 4 | 16 } if self.is_mariadb() => Some(Missing::Type),
            _ => None,
        }
    }
}
