//! The definition of an existing Doris table, and the SQL that creates such a table again. Does no I/O.
//!
//! The output of `SHOW CREATE TABLE` is not always valid SQL, so it is never sent back. `parse` reads it, `adapt`
//! changes the definition for a rebuild, and `write` quotes every name and string again.

mod adapt;
mod compare;
mod found;
mod layout;
mod parse;
#[cfg(test)]
mod tests;
mod write;

pub use adapt::Carried;
pub(crate) use adapt::Caution;
pub(crate) use parse::Described;
pub(crate) use write::verbatim;

use crate::layout::{Comments, Period};
use crate::table::{Mode, Source, TargetColumn, TargetTable};
use crate::types::DorisType;

/// A table. Names and strings are stored as Doris has them, without quotes or escapes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Definition {
    columns: Vec<Column>,
    indexes: Vec<Index>,
    /// Further indexes, as SQL.
    configured_indexes: Vec<String>,
    key: Option<Clause>,
    /// `CLUSTER BY`.
    cluster: Option<Clause>,
    comment: String,
    partitioning: Option<Partitioning>,
    distribution: Clause,
    properties: Vec<(String, String)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// The type as SQL, including the expression of a generated column.
    pub(crate) ty: String,
    pub(crate) nullable: bool,
    /// The SQL of `AUTO_INCREMENT`, with a leading space, or nothing.
    pub(crate) auto_increment: String,
    pub(crate) default: Option<DefaultValue>,
    /// Whether an update sets the column to its default.
    pub(crate) on_update: bool,
    pub(crate) comment: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DefaultValue {
    Text(String),
    /// Such as `CURRENT_TIMESTAMP(3)`.
    Expression(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Index {
    name: String,
    columns: Vec<String>,
    /// Such as `INVERTED`.
    kind: String,
    properties: Vec<(String, String)>,
    comment: String,
}

/// SQL around a list of columns, such as `DISTRIBUTED BY HASH(` and `) BUCKETS 8`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Clause {
    before: String,
    columns: Vec<String>,
    after: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Partitioning {
    by: Clause,
    partitions: Vec<Partition>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Partition {
    name: String,
    /// The rest of its definition as valid SQL: its values and its storage policy.
    values: String,
}

impl Partition {
    /// Whether it is an automatic range partition, such as `p20260101000000`, without settings of its own.
    fn is_generated(&self) -> bool {
        let is_time = |digits: &str| digits.len() == 14 && digits.bytes().all(|byte| byte.is_ascii_digit());
        self.name.strip_prefix('p').is_some_and(is_time) && !self.values.contains("storage_policy")
    }
}

impl Partitioning {
    /// Whether it is the automatic partitioning by this column and period.
    fn is_by(&self, column: &str, period: Period) -> bool {
        let has_column = matches!(&*self.by.columns, [name] if same_name(name, column));
        self.is_automatic() && has_column && self.by.after.to_lowercase().contains(&format!("'{}'", period.name()))
    }

    /// Whether loads create the partitions that they need.
    fn is_automatic(&self) -> bool {
        self.by.before.starts_with("AUTO ")
    }
}

fn same_name(a: &str, b: &str) -> bool {
    a.to_lowercase() == b.to_lowercase()
}

impl Definition {
    pub(crate) fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| same_name(&column.name, name))
    }

    pub(crate) fn has_automatic_partitions_by(&self, column: &str) -> bool {
        let is_by = |it: &Partitioning| it.is_automatic() && it.by.columns.iter().any(|name| same_name(name, column));
        self.partitioning.as_ref().is_some_and(is_by)
    }

    pub(crate) fn comments(&self) -> Comments {
        let columns = self.columns.iter().map(|column| (column.name.clone(), column.comment.clone())).collect();
        // Doris 2.1 shows the engine's name for a table without a comment.
        Comments { table: Some(self.comment.clone()).filter(|text| text != "OLAP").unwrap_or_default(), columns }
    }

    /// Whether a column has a name that some Doris versions accept only with `enable_unicode_name_support`.
    pub(crate) fn has_unicode_names(&self) -> bool {
        let partitions = self.partitioning.iter().flat_map(|p| &p.partitions).map(|partition| &partition.name);
        let mut names =
            self.columns.iter().map(|c| &c.name).chain(self.indexes.iter().map(|i| &i.name)).chain(partitions);
        names.any(|name| !name.is_ascii()) || self.configured_indexes.iter().any(|sql| !sql.is_ascii())
    }
}

/// For fuzzing: parses any text as the output of `SHOW CREATE TABLE`. Returns the statements that create a copy of the
/// table, and a rebuilt table in which the first column is a BIGINT key and the other columns are DOUBLE.
#[must_use]
pub fn recreate(shown: &str) -> Option<[String; 2]> {
    let definition = Definition::parse(shown, &[])?;
    let column = |(i, column): (usize, &Column)| TargetColumn {
        name: column.name.clone(),
        doris_type: if i == 0 { DorisType::BigInt } else { DorisType::Double },
        nullable: i > 0,
        source: Source::Column(i),
    };
    let target = TargetTable {
        database: String::new(),
        table: String::new(),
        mode: Mode::Upsert,
        columns: definition.columns.iter().enumerate().map(column).collect(),
        key_columns: 1,
        staged: false,
    };
    let rebuilt = Some((&target, &Carried::default()));
    Some([None, rebuilt].map(|rebuilt| definition.adapted(rebuilt, Caution::Usual).0.create_sql("`t`")))
}
