//! Target tables: the required definition, and comparison with an existing table.

use core::fmt;

use crate::types::{DorisType, RefusedColumn};

/// The hidden column of UNIQUE tables that marks a row as deleted.
pub const DELETE_SIGN: &str = "__DORIS_DELETE_SIGN__";
/// The hidden column of UNIQUE tables that decides which of two rows of a key wins.
pub const SEQUENCE_COL: &str = "__DORIS_SEQUENCE_COL__";
/// The key column of an append target. In loads into an upsert target, it is the name of the sequence number field.
pub const APPEND_SEQ: &str = "_ms_seq";
/// The column that replaces [`DELETE_SIGN`] in a staging table, where deletes are stored as ordinary rows.
pub(crate) const STAGED_DELETE: &str = "_ms_delete";

/// The key column of the mirror of a table without a key: the sequence number of the row's insert.
pub const ROW_ID: &str = "_ms_id";

/// How row changes are stored in the target table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(clippy::exhaustive_enums, reason = "the two modes differ everywhere; a third has to be a compile error")]
pub enum Mode {
    /// UNIQUE KEY, merge-on-write: the last change of a key wins.
    Upsert,
    /// DUPLICATE KEY: every change is one row.
    Append,
}

/// Code asks the question that it depends on instead of comparing modes.
impl Mode {
    /// Whether the table holds the source's current rows. It is then a merge-on-write table with Doris' hidden sequence
    /// and delete columns.
    #[inline]
    #[must_use]
    pub const fn holds_current_rows(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Append => false,
        }
    }

    /// Whether the table keeps every change as a row, with its metadata columns.
    #[inline]
    #[must_use]
    pub const fn is_history(self) -> bool {
        !self.holds_current_rows()
    }

    /// Whether the table keeps one row for each key, so that a change replaces the row with the same key.
    #[inline]
    #[must_use]
    pub const fn has_unique_key(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Append => false,
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Upsert => "upsert",
            Self::Append => "append",
        })
    }
}

/// A change metadata column. In an append target, these columns come before the source's columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::exhaustive_enums, reason = "the encoder writes every one of them")]
pub enum Meta {
    /// `_ms_seq BIGINT NOT NULL`: the change's sequence number, key and distribution.
    Seq,
    /// `_ms_op CHAR(1)`: r, c, u or d.
    Op,
    /// `_ms_gtid VARCHAR(128)`.
    Gtid,
    /// `_ms_file VARCHAR(255)`: binlog file.
    File,
    /// `_ms_pos BIGINT`: offset in the file.
    Pos,
    /// `_ms_row INT`: the row's number in its transaction.
    Row,
    /// `_ms_ts DATETIME(6)`: when the source committed, UTC.
    Ts,
    /// `_ms_delete TINYINT`: 1 for a delete. Only staging tables of upsert targets have it.
    Delete,
}

impl Meta {
    /// The metadata columns of an append target, in table order.
    pub const ALL: [Self; 7] = [Self::Seq, Self::Op, Self::Gtid, Self::File, Self::Pos, Self::Row, Self::Ts];

    pub(crate) const fn name_and_type(self) -> (&'static str, DorisType) {
        match self {
            Self::Seq => (APPEND_SEQ, DorisType::BigInt),
            Self::Op => ("_ms_op", DorisType::Char(1)),
            Self::Gtid => ("_ms_gtid", DorisType::VarChar(128)),
            Self::File => ("_ms_file", DorisType::VarChar(255)),
            Self::Pos => ("_ms_pos", DorisType::BigInt),
            Self::Row => ("_ms_row", DorisType::Int),
            Self::Ts => ("_ms_ts", DorisType::DateTime { fsp: 6 }),
            Self::Delete => (STAGED_DELETE, DorisType::TinyInt),
        }
    }
}

/// Where a target column's value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::exhaustive_enums, reason = "the encoder writes every one of them")]
pub enum Source {
    /// The source column of this ordinal.
    Column(usize),
    /// The change's metadata.
    Meta(Meta),
}

/// One column of a target table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetColumn {
    /// The column name. A source column keeps its name.
    pub name: String,
    /// Type.
    pub doris_type: DorisType,
    /// Whether NULL is allowed.
    pub nullable: bool,
    /// Where the value comes from.
    pub source: Source,
}

/// The definition of the Doris table that a source table requires. Key columns come first, in key order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetTable {
    /// Database.
    pub database: String,
    /// Table.
    pub table: String,
    /// The mode, which determines the Doris table model.
    pub mode: Mode,
    /// Columns in table order.
    pub columns: Vec<TargetColumn>,
    /// The number of leading columns that form the key.
    pub key_columns: usize,
    /// Whether rows are loaded into a [staging table](Self::staging) first.
    pub staged: bool,
}

/// A source table cannot be replicated to the requested target. The error lists all reasons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The source table and the target: `db.table to db.table`.
    pub tables: String,
    /// The problems, one entry for each rejected column or name. Never empty.
    pub columns: Vec<RefusedColumn>,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot replicate {}: ", self.tables)?;
        for (i, column) in self.columns.iter().enumerate() {
            write!(f, "{}{column}", if i == 0 { "" } else { "; " })?;
        }
        Ok(())
    }
}

impl std::error::Error for Refused {}

/// The model of an existing table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Model {
    /// UNIQUE KEY.
    Unique,
    /// DUPLICATE KEY.
    Duplicate,
    /// AGGREGATE KEY.
    Aggregate,
    /// An unrecognized model.
    Other,
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unique => "UNIQUE KEY",
            Self::Duplicate => "DUPLICATE KEY",
            Self::Aggregate => "AGGREGATE KEY",
            Self::Other => "an unknown model",
        })
    }
}

/// A column of an existing table, as DESC lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExistingColumn {
    /// Name.
    pub name: String,
    /// Type as Doris prints it.
    pub type_text: String,
    /// Whether NULL is allowed.
    pub nullable: bool,
    /// Whether it is a key column.
    pub key: bool,
}

/// The definition of a table that exists in Doris.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExistingTable {
    /// Model.
    pub model: Model,
    /// Visible columns in table order.
    pub columns: Vec<ExistingColumn>,
    /// The key columns in key order, as SHOW CREATE TABLE lists them.
    pub keys: Vec<String>,
    /// The type of the hidden sequence column (`function_column.sequence_type`), lower case.
    pub sequence_type: Option<String>,
    /// The visible column that serves as the sequence (`function_column.sequence_col`).
    pub sequence_col: Option<String>,
    /// Whether `enable_unique_key_merge_on_write` is true.
    pub merge_on_write: bool,
}

/// How a table is partitioned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Partitions {
    /// The table is not partitioned.
    None,
    /// Auto partitioning: Doris creates partitions as rows arrive.
    Automatic,
    /// Manual or dynamic partitioning: partitions are created in advance, and Doris rejects a row that fits none of
    /// them.
    Fixed,
}

/// An existing table, with the other properties that determine whether loads can succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FoundTable {
    /// The table.
    pub table: ExistingTable,
    /// Columns that a load can omit even if they are NOT NULL, because they have a default or are AUTO_INCREMENT.
    pub filled: Vec<String>,
    /// Whether the table has a sort key (`CLUSTER BY`, or `ORDER BY` in Doris 4.1). Doris rejects partial updates on such a table.
    pub clustered: bool,
    /// Its partitions.
    pub partitions: Partitions,
}

/// `name` in backticks.
#[must_use]
pub fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A string for comments and properties, where backslash escapes work.
pub(crate) fn escaped(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// The COMMENT clause after the character `before`, or nothing for an empty text.
pub(crate) fn comment_clause(before: char, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{before}COMMENT {}", escaped(text)) }
}

impl TargetTable {
    /// The field names for the delete sign and the sequence number in an upsert target's loads. The sequence field is
    /// not a table column. A header tells Doris which field it is, because Doris rejects the hidden column's own name
    /// in a partial update.
    #[must_use]
    pub(crate) const fn hidden_names(&self) -> [&'static str; 2] {
        if self.staged { [STAGED_DELETE, APPEND_SEQ] } else { [DELETE_SIGN, APPEND_SEQ] }
    }

    /// The columns that make up the key.
    pub fn keys(&self) -> impl Iterator<Item = &TargetColumn> {
        self.columns.iter().take(self.key_columns)
    }

    /// The value of the load's `columns` header: every column in backticks, followed by the delete sign and the
    /// sequence number for an upsert target. Doris ignores `hidden_columns` when `columns` is present.
    #[must_use]
    pub fn columns_header(&self) -> String {
        let mut names: Vec<String> = self.columns.iter().map(|column| quote_name(&column.name)).collect();
        if self.mode.holds_current_rows() {
            names.extend(self.hidden_names().map(quote_name));
        }
        names.join(",")
    }

    /// The [`columns_header`](Self::columns_header) for a partial update that has only the key and the source columns
    /// with these ordinals.
    #[must_use]
    pub fn some_columns_header(&self, ordinals: &[usize]) -> String {
        let here = |column: &&TargetColumn| matches!(column.source, Source::Column(i) if ordinals.contains(&i));
        let rest = self.columns.iter().skip(self.key_columns).filter(here);
        let mut names: Vec<String> = self.keys().chain(rest).map(|column| quote_name(&column.name)).collect();
        names.extend(self.hidden_names().map(quote_name));
        names.join(",")
    }

    fn differences(&self, existing: &ExistingTable, filled: &[String]) -> Vec<String> {
        let mut out = Vec::new();
        let wanted = match self.mode {
            Mode::Upsert => Model::Unique,
            Mode::Append => Model::Duplicate,
        };
        if existing.model != wanted {
            out.push(format!("the table is {}, but {} mode requires {wanted}", existing.model, self.mode));
        }
        if self.mode.holds_current_rows() {
            match (&existing.sequence_type, &existing.sequence_col) {
                (Some(ty), _) if ty.eq_ignore_ascii_case("bigint") => {}
                (Some(ty), _) => out.push(format!("function_column.sequence_type is {ty}, but must be bigint")),
                (None, Some(col)) => out.push(format!(
                    "the sequence column is `{col}`, but must be the hidden column (function_column.sequence_type = \
                     bigint)"
                )),
                (None, None) => {
                    out.push(
                        "the table has no sequence column (it needs function_column.sequence_type = bigint)".to_owned(),
                    );
                }
            }
            if !existing.merge_on_write {
                out.push("enable_unique_key_merge_on_write is not true".to_owned());
            }
        }
        let keys: Vec<&str> = self.keys().map(|column| column.name.as_str()).collect();
        let same_keys = keys.len() == existing.keys.len()
            && keys.iter().zip(&existing.keys).all(|(a, b)| a.eq_ignore_ascii_case(b));
        if !same_keys {
            out.push(format!(
                "the key is ({}) in Doris, but the source table needs ({})",
                existing.keys.join(", "),
                keys.join(", ")
            ));
        }
        for column in &self.columns {
            let Some(found) = existing.columns.iter().find(|found| found.name.eq_ignore_ascii_case(&column.name))
            else {
                out.push(format!("column `{}` {} is missing", column.name, column.doris_type));
                continue;
            };
            if !column.doris_type.fits_described(&found.type_text) {
                let name = &column.name;
                let ty = &found.type_text;
                let wanted = column.doris_type;
                out.push(format!("column `{name}` is {ty}, but must be {wanted}"));
            }
            if column.nullable && !found.nullable {
                out.push(format!("column `{}` is NOT NULL, but must allow NULL", column.name));
            }
        }
        for found in &existing.columns {
            let hidden = found.name.to_ascii_uppercase().starts_with("__DORIS_");
            let may_lack = found.nullable || filled.contains(&found.name);
            if !hidden && !may_lack && !self.columns.iter().any(|column| column.name.eq_ignore_ascii_case(&found.name))
            {
                out.push(format!("column `{}` does not exist in the source and has no default value", found.name));
            }
        }
        out
    }
}

#[doc(hidden)]
impl TargetTable {
    /// Defines a staging table named `table` in the same database. It holds this target's rows until one transaction
    /// copies them, together with the rows of other targets. It keeps every row and uses the sequence number as its
    /// key.
    #[must_use]
    pub fn staging(&self, table: &str) -> Self {
        let meta = |meta: Meta| {
            let (name, doris_type) = meta.name_and_type();
            TargetColumn { name: name.into(), doris_type, nullable: false, source: Source::Meta(meta) }
        };
        let mut columns = match self.mode {
            Mode::Upsert => vec![meta(Meta::Seq), meta(Meta::Delete)],
            Mode::Append => Vec::new(),
        };
        columns.extend(self.columns.iter().cloned());
        if self.mode.is_history() && self.is_merged() {
            columns.swap(0, 1);
        }
        Self {
            database: self.database.clone(),
            table: table.to_owned(),
            mode: Mode::Append,
            columns,
            key_columns: 1,
            staged: false,
        }
    }

    /// Lists how `existing` differs from what this target requires, one sentence per difference. The list is empty if
    /// the table is usable.
    ///
    /// These differences are allowed: a nullable column where the source's is NOT NULL, a wider type, and an extra
    /// nullable column.
    #[must_use]
    pub fn compare(&self, existing: &ExistingTable) -> Vec<String> {
        self.differences(existing, &[])
    }

    /// Like [`compare`](Self::compare), but also allows extra columns that have a default.
    #[must_use]
    pub fn compare_found(&self, found: &FoundTable) -> Vec<String> {
        self.differences(&found.table, &found.filled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millstream_binlog::{Charset, Column, ColumnType, TableSchema};

    fn column(name: &str, ty: ColumnType, nullable: bool) -> Column {
        let charset = if matches!(ty, ColumnType::VarChar { .. }) { Charset::Utf8mb4 } else { Charset::Binary };
        Column { name: name.into(), ty, nullable, charset, collation: 0 }
    }

    fn schema() -> TableSchema {
        TableSchema {
            database: "shop".into(),
            table: "orders".into(),
            columns: vec![
                column("note", ColumnType::VarChar { max_bytes: 40 }, true),
                column("region", ColumnType::Int { unsigned: false }, false),
                column("id", ColumnType::BigInt { unsigned: true }, false),
                column("at", ColumnType::DateTime { fsp: 3 }, false),
            ],
            key: vec![2, 1],
        }
    }

    /// The description Doris would give of `target`.
    fn described(target: &TargetTable) -> ExistingTable {
        let upsert = target.mode == Mode::Upsert;
        ExistingTable {
            model: if upsert { Model::Unique } else { Model::Duplicate },
            columns: target
                .columns
                .iter()
                .enumerate()
                .map(|(i, c)| ExistingColumn {
                    name: c.name.clone(),
                    type_text: c.doris_type.to_string().to_lowercase(),
                    nullable: c.nullable,
                    key: i < target.key_columns,
                })
                .collect(),
            keys: target.keys().map(|c| c.name.clone()).collect(),
            sequence_type: upsert.then(|| "bigint".to_owned()),
            sequence_col: None,
            merge_on_write: upsert,
        }
    }

    #[test]
    fn upsert_tables_have_their_key_first() {
        let target = TargetTable::plan(&schema(), "ods", "orders", Mode::Upsert).unwrap();
        assert_eq!(
            target.create_table_sql(Some(1), Some(8)),
            "CREATE TABLE IF NOT EXISTS `ods`.`orders` (\n  `id` LARGEINT NOT NULL,\n  `region` INT NOT NULL,\n  \
             `note` VARCHAR(40) NULL,\n  `at` DATETIME(3) NULL\n) UNIQUE KEY(`id`, `region`)\n\
             DISTRIBUTED BY HASH(`id`, `region`) BUCKETS 8\nPROPERTIES (\n  \"replication_num\" = \"1\",\n  \
             \"light_schema_change\" = \"true\",\n  \"enable_unique_key_merge_on_write\" = \"true\",\n  \
             \"function_column.sequence_type\" = \"bigint\"\n)"
        );
        assert_eq!(target.columns_header(), "`id`,`region`,`note`,`at`,`__DORIS_DELETE_SIGN__`,`_ms_seq`");
        assert!(target.create_table_sql(None, None).contains("BUCKETS AUTO\nPROPERTIES (\n  \"light"));
    }

    #[test]
    fn append_tables_have_metadata_first_and_nullable_source_columns() {
        let target = TargetTable::plan(&schema(), "ods", "log", Mode::Append).unwrap();
        let sql = target.create_table_sql(None, None);
        assert!(sql.starts_with(
            "CREATE TABLE IF NOT EXISTS `ods`.`log` (\n  `_ms_seq` BIGINT NOT NULL,\n  `_ms_op` CHAR(1) NULL,\n  \
             `_ms_gtid` VARCHAR(128) NULL,\n  `_ms_file` VARCHAR(255) NULL,\n  `_ms_pos` BIGINT NULL,\n  \
             `_ms_row` INT NULL,\n  `_ms_ts` DATETIME(6) NULL,\n  `note` VARCHAR(40) NULL,\n  `region` INT NULL,\n"
        ));
        assert!(sql.contains("DUPLICATE KEY(`_ms_seq`)\nDISTRIBUTED BY HASH(`_ms_seq`)"), "{sql}");
        assert!(!sql.contains("merge_on_write") && !sql.contains("sequence_type"));
        assert!(target.columns_header().starts_with("`_ms_seq`,`_ms_op`") && target.columns_header().ends_with("`at`"));
    }

    #[test]
    fn plan_errors_list_every_column_with_a_fix() {
        let mut bad = schema();
        bad.columns[0].name = "_MS_seq".into();
        bad.columns[1].ty = ColumnType::Double;
        bad.columns[3].name = "a\nb".into();
        let refused = TargetTable::plan(&bad, "ods", "a/b", Mode::Upsert).unwrap_err();
        let names: Vec<&str> = refused.columns.iter().map(|c| c.column.as_str()).collect();
        assert_eq!(names, ["ods.a/b", "region", "_MS_seq", "a\nb"]);
        let text = refused.to_string();
        assert!(text.starts_with("cannot replicate shop.orders to ods.a/b: ") && text.contains("[[route]]"), "{text}");

        let mut keyless = schema();
        keyless.key.clear();
        assert!(TargetTable::plan(&keyless, "ods", "t", Mode::Upsert).unwrap_err().to_string().contains("append"));
        assert!(TargetTable::plan(&keyless, "ods", "t", Mode::Append).is_ok());
    }

    #[test]
    fn an_existing_table_is_compared_column_by_column() {
        for mode in [Mode::Upsert, Mode::Append] {
            let target = TargetTable::plan(&schema(), "ods", "t", mode).unwrap();
            assert_eq!(target.compare(&described(&target)), Vec::<String>::new());
        }
        let target = TargetTable::plan(&schema(), "ods", "t", Mode::Upsert).unwrap();
        type Change = fn(&mut ExistingTable);
        let cases: [(Change, &str); 11] = [
            (|t| t.model = Model::Duplicate, "the table is DUPLICATE KEY, but upsert mode requires UNIQUE KEY"),
            (|t| t.sequence_type = None, "the table has no sequence column"),
            (|t| t.sequence_type = Some("int".into()), "function_column.sequence_type is int"),
            (
                |t| {
                    t.sequence_type = None;
                    t.sequence_col = Some("at".into());
                },
                "the sequence column is `at`",
            ),
            (|t| t.merge_on_write = false, "enable_unique_key_merge_on_write is not true"),
            (|t| t.keys.reverse(), "the key is (region, id) in Doris, but the source table needs (id, region)"),
            (|t| drop(t.columns.remove(2)), "column `note` VARCHAR(40) is missing"),
            (
                |t| t.columns[2].type_text = "varchar(39)".into(),
                "column `note` is varchar(39), but must be VARCHAR(40)",
            ),
            (|t| t.columns[2].nullable = false, "column `note` is NOT NULL, but must allow NULL"),
            (|t| t.columns[0].type_text = "bigint".into(), "column `id` is bigint, but must be LARGEINT"),
            (
                |t| {
                    let mut more = t.columns[2].clone();
                    more.name = "more".into();
                    more.nullable = false;
                    t.columns.push(more);
                },
                "column `more` does not exist in the source and has no default value",
            ),
        ];
        for (change, expected) in cases {
            let mut existing = described(&target);
            change(&mut existing);
            let found = target.compare(&existing);
            assert!(found.len() == 1 && found[0].starts_with(expected), "{expected}: {found:?}");
        }
        // Variations that are common in user-created tables.
        let mut table = described(&target);
        for (at, wider) in [(1, "bigint"), (2, "text"), (3, "datetime(6)")] {
            table.columns[at].type_text = wider.into();
        }
        let own = |name: &str, nullable| ExistingColumn { name: name.into(), nullable, ..table.columns[2].clone() };
        let own = [own("theirs", true), own("filled", false)];
        table.columns.extend(own);
        let found = FoundTable { table, filled: vec!["filled".into()], clustered: false, partitions: Partitions::None };
        assert_eq!(target.compare_found(&found), Vec::<String>::new());
        assert_eq!(target.compare(&found.table).len(), 1);
    }
}
