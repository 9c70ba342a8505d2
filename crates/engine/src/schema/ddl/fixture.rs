//! Sample tables for the unit tests and the fuzz target of the DDL parser.
#![allow(clippy::indexing_slicing, reason = "test data")]

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};

use crate::config::NameCase::{self, Sensitive};
use crate::name::QualifiedName;
use crate::schema::ddl::StoredColumns;
use crate::schema::ddl::facts::{Facts, Known};
use crate::schema::ddl::judge::Tables;
use crate::schema::default::ColumnDefault;
use crate::schema::details::{TableCollation, TableDetails};

/// The tables `shop.orders`, `shop.users` and `shop.log`. The key of `shop.users` is a unique index.
pub(super) struct Shop {
    tables: Vec<(TableSchema, Option<&'static str>, Vec<ColumnDefault>)>,
    details: TableDetails,
}

impl Shop {
    pub(super) fn new() -> Self {
        let column = |name: &str, ty: ColumnType, nullable| {
            let text = matches!(ty, ColumnType::VarChar { .. } | ColumnType::Text { .. } | ColumnType::Enum { .. });
            let (charset, collation) = if text { (Charset::Utf8mb4, 255) } else { (Charset::Binary, 63) };
            Column { name: name.to_owned(), ty, nullable, charset, collation }
        };
        let table = |table: &str, columns| TableSchema {
            database: "shop".to_owned(),
            table: table.to_owned(),
            columns,
            key: vec![0],
        };
        let id = || column("id", ColumnType::Int { unsigned: true }, false);
        let labels = ["new", "paid"].map(str::to_owned).into();
        let orders = vec![
            id(),
            column("total", ColumnType::Decimal { precision: 12, scale: 2 }, true),
            column("name", ColumnType::VarChar { max_bytes: 80 }, true),
            column("state", ColumnType::Enum { labels, bytes: 1 }, false),
            column("note", ColumnType::Text { length_bytes: 2 }, true),
            column("at", ColumnType::Timestamp { fsp: 0 }, false),
            column("vat", ColumnType::Double, true),
        ];
        let mut defaults = vec![ColumnDefault::Null; 7];
        defaults[0] = ColumnDefault::Unknown;
        defaults[3] = ColumnDefault::Text("new".to_owned());
        defaults[6] = ColumnDefault::Generated { logged: true };
        let zeros = || vec![ColumnDefault::Zero, ColumnDefault::Zero];
        let plain = || vec![id(), column("email", ColumnType::VarChar { max_bytes: 200 }, false)];
        Self {
            tables: vec![
                (table("orders", orders), None, defaults),
                (table("users", plain()), Some("email_key"), zeros()),
                (table("log", plain()), None, zeros()),
            ],
            details: TableDetails { collation: TableCollation::Id(255), ..TableDetails::default() },
        }
    }
}

impl Tables for Shop {
    fn case(&self) -> NameCase {
        Sensitive
    }

    fn find(&self, database: &str, table: &str) -> Option<Known<'_>> {
        self.all().find(|k| k.schema.database == database && k.schema.table == table)
    }

    fn follows_drop(&self, known: Known<'_>) -> bool {
        known.schema.table != "orders"
    }

    fn all(&self) -> Box<dyn Iterator<Item = Known<'_>> + '_> {
        let details = &self.details;
        Box::new(self.tables.iter().map(move |(schema, index, defaults)| Known {
            schema,
            index: *index,
            defaults,
            details,
        }))
    }
}

/// A sample catalog in which `users` no longer exists.
pub(super) fn catalog() -> Facts {
    let name = |table: &str| QualifiedName::new("shop", table);
    let tables = ["orders", "users", "log"].map(|table| (name(table), table != "users")).into();
    let definitions = ["orders", "users", "log"].map(|table| (name(table), None)).into();
    let collations = [
        ("utf8mb4", 255),
        ("utf8mb4_bin", 46),
        ("latin1", 8),
        ("latin1_swedish_ci", 8),
        ("latin1_bin", 47),
        ("binary", 63),
    ];
    Facts {
        tables,
        definitions,
        stored_columns: [(name("orders"), StoredColumns::default())].into(),
        collations: collations.map(|(name, id)| (name.to_owned(), id)).into(),
        ..Facts::default()
    }
}
