//! The stored form of table schemas.

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};
use serde::{Deserialize, Serialize};

use crate::checkpoint::StoreError;
use crate::schema::catalog::CatalogTable;
use crate::schema::ddl::Evolution;
use crate::schema::default::{ColumnDefault, booleans, set_booleans, set_table_collation};
use crate::schema::format::{formats, set_formats};

/// The stored definition of a captured table. Rows are decoded with it, never with a definition that the server reports
/// later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredTable {
    /// The schema. Its key is the primary key, or the columns of `index`.
    pub schema: TableSchema,
    /// The unique index by which rows are matched, if that is not the primary key.
    pub index: Option<String>,
    /// The default of each column. Empty if an earlier version wrote the state.
    pub defaults: Vec<ColumnDefault>,
    /// Whether the table has no usable key and is read with a full table scan.
    pub whole: bool,
}

impl StoredTable {
    pub(crate) fn column_names(&self) -> Vec<String> {
        self.schema.columns.iter().map(|column| column.name.clone()).collect()
    }

    /// Returns the table's definition after a DDL statement.
    pub(crate) fn evolved(&self, evolution: &Evolution) -> Self {
        let before = |ordinal: usize| self.defaults.get((*evolution.was.get(ordinal)?)?);
        let default =
            |(ordinal, now): (usize, &Option<ColumnDefault>)| now.as_ref().or_else(|| before(ordinal)).cloned();
        let mut defaults: Vec<ColumnDefault> =
            evolution.defaults.iter().enumerate().map(default).map(Option::unwrap_or_default).collect();
        let (index, whole) = match &evolution.catalog {
            Some(catalog) => (catalog.index.clone(), catalog.whole),
            None => {
                defaults.extend(evolution.may_add_hashes.then_some(ColumnDefault::Hashes));
                // Keep the trailing entries, which describe columns that appear only in the binlog.
                defaults.extend(self.defaults.iter().skip(self.schema.columns.len()).cloned());
                (self.index.clone(), self.whole)
            }
        };
        if let Some(ordinals) = &evolution.booleans {
            set_booleans(&mut defaults, ordinals.clone());
            set_formats(&mut defaults, &evolution.formats);
        }
        if let Some(id) = evolution.collation {
            set_table_collation(&mut defaults, id);
        }
        Self { schema: evolution.schema.clone(), index, defaults, whole }
    }
}

impl From<CatalogTable> for StoredTable {
    fn from(table: CatalogTable) -> Self {
        let CatalogTable { schema, defaults, index, whole, .. } = table;
        Self { schema, index, defaults, whole }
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
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    defaults: Vec<ColumnDefault>,
    /// Whether the table needs a full table scan. A table without a key always does, regardless of this field.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    whole: bool,
    /// The table's default collation. It is not among `defaults`, so that earlier releases can still read those.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    collation: Option<u16>,
    /// The ordinals of the `TINYINT(1)` columns. They are separate from `defaults` for compatibility with earlier
    /// releases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    booleans: Vec<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    formats: Vec<(usize, Option<u8>, Option<u8>)>,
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

pub(crate) fn to_stored(StoredTable { schema, index, defaults, whole }: &StoredTable) -> StoredSchema {
    let column = |c: &Column| StoredColumn {
        name: c.name.clone(),
        ty: type_to_stored(&c.ty),
        nullable: c.nullable,
        collation: c.collation,
    };
    let (defaults, collation) = match defaults.as_slice() {
        [rest @ .., ColumnDefault::TableCollation(id)] => (rest, Some(*id)),
        all => (all, None),
    };
    StoredSchema {
        database: schema.database.clone(),
        table: schema.table.clone(),
        columns: schema.columns.iter().map(column).collect(),
        key: schema.key.clone(),
        index: index.clone(),
        defaults: defaults
            .iter()
            .filter(|default| !matches!(default, ColumnDefault::Booleans(_) | ColumnDefault::Formats(_)))
            .cloned()
            .collect(),
        booleans: booleans(defaults).to_vec(),
        formats: formats(defaults).to_vec(),
        whole: *whole,
        collation,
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
    let whole = stored.whole || schema.key.is_empty();
    let mut defaults = stored.defaults;
    defaults.extend((!stored.formats.is_empty()).then_some(ColumnDefault::Formats(stored.formats)));
    set_booleans(&mut defaults, stored.booleans);
    defaults.extend(stored.collation.map(ColumnDefault::TableCollation));
    Ok(StoredTable { schema, index: stored.index, defaults, whole })
}
