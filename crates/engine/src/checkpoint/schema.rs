//! The stored form of table schemas.

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};
use serde::{Deserialize, Serialize};

use crate::checkpoint::StoreError;
use crate::expr::Declared;
use crate::schema::catalog::CatalogTable;
use crate::schema::ddl::Evolution;
use crate::schema::default::ColumnDefault;
use crate::schema::details::{TableCollation, TableDetails, TrailingColumns};

/// The stored definition of a captured table. Rows are decoded with it, never with a definition that the server reports
/// later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredTable {
    /// The schema. Its key is the primary key, or the columns of `index`.
    pub schema: TableSchema,
    /// The unique index by which rows are matched, if that is not the primary key.
    pub index: Option<String>,
    /// The default of each column. Empty if the defaults have not been read from the catalog yet.
    pub defaults: Vec<ColumnDefault>,
    /// The rest of the table's definition.
    pub details: TableDetails,
    /// Whether the table has no usable key and is read with a full table scan.
    pub needs_full_scan: bool,
}

impl StoredTable {
    pub(crate) fn column_names(&self) -> Vec<String> {
        self.schema.columns.iter().map(|column| column.name.clone()).collect()
    }

    fn computed_defaults_after(&self, evolution: &Evolution) -> Vec<usize> {
        let mut ordinals = Vec::new();
        for (at, (column, default)) in evolution.schema.columns.iter().zip(&evolution.defaults).enumerate() {
            let was = evolution.was.get(at).copied().flatten();
            let is_computed = match default {
                Some(default) => default.may_be_numbered(column) && evolution.numbered != Some(at),
                None => was.is_some_and(|was| self.details.computed_defaults.contains(&was)),
            };
            ordinals.extend(is_computed.then_some(at));
        }
        ordinals
    }

    /// Returns the table's definition after a DDL statement.
    pub(crate) fn evolved(&self, evolution: &Evolution) -> Self {
        let before = |ordinal: usize| self.defaults.get((*evolution.was.get(ordinal)?)?);
        let default =
            |(ordinal, now): (usize, &Option<ColumnDefault>)| now.as_ref().or_else(|| before(ordinal)).cloned();
        let defaults = evolution.defaults.iter().enumerate().map(default).map(Option::unwrap_or_default).collect();

        let (index, needs_full_scan, mut details) = match &evolution.catalog {
            Some(catalog) => (catalog.index.clone(), catalog.needs_full_scan, catalog.details.clone()),
            None => (self.index.clone(), self.needs_full_scan, self.details.clone()),
        };
        if evolution.catalog.is_none() {
            let moved = |old: &usize| evolution.was.iter().position(|was| *was == Some(*old));
            details.unusable_key = self.details.unusable_key.iter().filter_map(moved).collect();
            details.computed_defaults = self.computed_defaults_after(evolution);
        }
        if evolution.may_add_hashes {
            details.trailing = Some(TrailingColumns::Hashes);
        }
        if let Some(ordinals) = &evolution.booleans {
            details.booleans.clone_from(ordinals);
            details.set_formats(&evolution.formats);
        }
        if let Some(collation) = evolution.collation {
            details.collation = collation;
        }

        Self { schema: evolution.schema.clone(), index, defaults, details, needs_full_scan }
    }
}

impl From<CatalogTable> for StoredTable {
    fn from(table: CatalogTable) -> Self {
        let CatalogTable { schema, defaults, details, index, needs_full_scan, .. } = table;
        Self { schema, index, defaults, details, needs_full_scan }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredSchema {
    database: String,
    table: String,
    columns: Vec<StoredColumn>,
    key: Vec<usize>,
    /// The unique index used as the key; `None` for the primary key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    index: Option<String>,
    /// One for each column, or none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    defaults: Vec<ColumnDefault>,
    /// Whether the table needs a full table scan. A table without a key always does, regardless of this field.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    needs_full_scan: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    trailing_columns: Option<TrailingColumns>,
    /// The ordinals of the `TINYINT(1)` columns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    booleans: Vec<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    formats: Vec<StoredFormat>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unusable_key: Vec<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    computed_defaults: Vec<usize>,
    default_collation: TableCollation,
}

/// The declaration of a `FLOAT(M,D)` or ZEROFILL column.
#[derive(Serialize, Deserialize)]
struct StoredFormat {
    /// The column's ordinal.
    column: usize,
    decimals: Option<u8>,
    zerofill: Option<u8>,
}

#[derive(Serialize, Deserialize)]
struct StoredColumn {
    name: String,
    #[serde(flatten)]
    ty: StoredType,
    nullable: bool,
    collation: u16,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum StoredType {
    TinyInt { unsigned: bool },
    SmallInt { unsigned: bool },
    MediumInt { unsigned: bool },
    Int { unsigned: bool },
    BigInt { unsigned: bool },
    Float,
    Double,
    Decimal { precision: u8, scale: u8 },
    Bit { bits: u8 },
    Year,
    Date,
    Time { fsp: u8 },
    DateTime { fsp: u8 },
    Timestamp { fsp: u8 },
    Char { max_bytes: u32 },
    VarChar { max_bytes: u32 },
    Text { length_bytes: u8 },
    Binary { bytes: u32 },
    VarBinary { max_bytes: u32 },
    Blob { length_bytes: u8 },
    Enum { labels: Vec<String>, bytes: u8 },
    Set { labels: Vec<String>, bytes: u8 },
    Json,
    Geometry,
    Vector,
    VarVector { max_bytes: u32 },
    OldTime { fsp: u8 },
    OldDateTime { fsp: u8 },
    OldTimestamp { fsp: u8 },
    Compressed { length_bytes: u8 },
    Uuid,
    Inet4,
    Inet6,
}

/// Generates both conversions from one list, so that they cannot diverge.
macro_rules! stored_enum {
    ($($plain:ident { $($field:ident),* }),* $(,)?) => {
        fn type_to_stored(ty: &ColumnType) -> StoredType {
            match ty {
                $(ColumnType::$plain { $($field),* } => StoredType::$plain { $($field: *$field),* },)*
                ColumnType::Enum { labels, bytes } => StoredType::Enum { labels: labels.to_vec(), bytes: *bytes },
                ColumnType::Set { labels, bytes } => StoredType::Set { labels: labels.to_vec(), bytes: *bytes },
            }
        }

        fn type_from_stored(ty: StoredType) -> ColumnType {
            match ty {
                $(StoredType::$plain { $($field),* } => ColumnType::$plain { $($field),* },)*
                StoredType::Enum { labels, bytes } => ColumnType::Enum { labels: labels.into(), bytes },
                StoredType::Set { labels, bytes } => ColumnType::Set { labels: labels.into(), bytes },
            }
        }
    };
}

stored_enum! {
    TinyInt { unsigned }, SmallInt { unsigned }, MediumInt { unsigned }, Int { unsigned }, BigInt { unsigned },
    Float {}, Double {}, Decimal { precision, scale }, Bit { bits }, Year {}, Date {}, Time { fsp }, DateTime { fsp },
    Timestamp { fsp }, Char { max_bytes }, VarChar { max_bytes }, Text { length_bytes }, Binary { bytes },
    VarBinary { max_bytes }, Blob { length_bytes }, Json {}, Geometry {}, Vector {}, VarVector { max_bytes },
    OldTime { fsp }, OldDateTime { fsp }, OldTimestamp { fsp }, Compressed { length_bytes }, Uuid {}, Inet4 {}, Inet6 {},
}

pub(crate) fn to_stored(
    StoredTable { schema, index, defaults, details, needs_full_scan }: &StoredTable,
) -> StoredSchema {
    let column = |c: &Column| StoredColumn {
        name: c.name.clone(),
        ty: type_to_stored(&c.ty),
        nullable: c.nullable,
        collation: c.collation,
    };
    let format = |&(column, Declared { decimals, zerofill })| StoredFormat { column, decimals, zerofill };

    StoredSchema {
        database: schema.database.clone(),
        table: schema.table.clone(),
        columns: schema.columns.iter().map(column).collect(),
        key: schema.key.clone(),
        index: index.clone(),
        defaults: defaults.clone(),
        needs_full_scan: *needs_full_scan,
        trailing_columns: details.trailing,
        booleans: details.booleans.clone(),
        unusable_key: details.unusable_key.clone(),
        computed_defaults: details.computed_defaults.clone(),
        formats: details.formats.iter().map(format).collect(),
        default_collation: details.collation,
    }
}

pub(crate) fn from_stored(stored: StoredSchema, key: &str) -> Result<StoredTable, StoreError> {
    let column = |c: StoredColumn| {
        let charset = Charset::from_collation(c.collation).ok_or_else(|| StoreError::Corrupt {
            key: key.to_owned(),
            reason: format!("column {} has unknown collation {}", c.name, c.collation),
        })?;
        Ok(Column { name: c.name, ty: type_from_stored(c.ty), nullable: c.nullable, charset, collation: c.collation })
    };
    let schema = TableSchema {
        database: stored.database,
        table: stored.table,
        columns: stored.columns.into_iter().map(column).collect::<Result<_, _>>()?,
        key: stored.key,
    };
    let needs_full_scan = stored.needs_full_scan || schema.key.is_empty();

    let format = |StoredFormat { column, decimals, zerofill }| (column, Declared { decimals, zerofill });
    let details = TableDetails {
        trailing: stored.trailing_columns,
        booleans: stored.booleans,
        unusable_key: stored.unusable_key,
        computed_defaults: stored.computed_defaults,
        formats: stored.formats.into_iter().map(format).collect(),
        collation: stored.default_collation,
    };

    Ok(StoredTable { schema, index: stored.index, defaults: stored.defaults, details, needs_full_scan })
}

/// For a table inside another record.
pub(super) fn write_table<S: serde::Serializer>(table: &StoredTable, serializer: S) -> Result<S::Ok, S::Error> {
    to_stored(table).serialize(serializer)
}

pub(super) fn read_table<'d, D: serde::Deserializer<'d>>(deserializer: D) -> Result<Box<StoredTable>, D::Error> {
    from_stored(Deserialize::deserialize(deserializer)?, "table").map(Box::new).map_err(serde::de::Error::custom)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn details_are_stored_in_named_fields() {
        let stored = json!({
            "database": "d",
            "table": "t",
            "columns": [{"name": "id", "type": "tinyint", "unsigned": true, "nullable": false, "collation": 63}],
            "key": [0],
            "defaults": ["zero"],
            "trailing_columns": "hashes",
            "booleans": [0],
            "formats": [{"column": 0, "decimals": null, "zerofill": 1}],
            "default_collation": {"id": 255},
        });
        let details = TableDetails {
            trailing: Some(TrailingColumns::Hashes),
            booleans: vec![0],
            unusable_key: Vec::new(),
            computed_defaults: Vec::new(),
            formats: vec![(0, Declared { decimals: None, zerofill: Some(1) })],
            collation: TableCollation::Id(255),
        };

        let table = from_stored(serde_json::from_value(stored.clone()).unwrap(), "key").unwrap();
        assert_eq!(table.defaults, [ColumnDefault::Zero]);
        assert_eq!(table.details, details);
        assert_eq!(serde_json::to_value(to_stored(&table)).unwrap(), stored);
    }
}
