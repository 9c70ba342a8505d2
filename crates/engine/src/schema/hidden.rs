//! Tracks the columns of a captured table that are not replicated: excluded columns, implicit columns, and columns on
//! which the user has no privileges. With column-level privileges, the catalog shows only the permitted columns, but
//! the binlog contains all of them.

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};
use millstream_wire::{Connection, ResultSet};
use millstream_wire::{Flavor, ServerVersion};

use crate::config::{NameCase, TableRules};
use crate::name::QualifiedName;
use crate::schema::default::ColumnDefault;
use crate::schema::details::{TableDetails, TrailingColumns};
use crate::schema::ident::quoted;
use crate::schema::lock_wait;

/// From this version on, MariaDB logs updated and deleted rows without their generated columns, virtual and stored,
/// regardless of `binlog_row_image`. (10.11 logs them, 11.8 does not; the versions between are untested.)
const OMITTED_SINCE: (u16, u16, u16) = (11, 0, 0);

/// Whether this server omits generated columns from row events.
pub(crate) fn omits_generated(version: ServerVersion) -> bool {
    version.is_at_least(Flavor::MariaDb, OMITTED_SINCE)
}

/// The ordinals of the columns that are not replicated to any target, in ascending order.
///
/// `renamed` is the last result of [`renamed_after`]. The columns that it lists stay excluded as long as the
/// configuration excludes any name in that list. The `spared` columns are replicated although `exclude` lists them.
///
/// # Errors
/// As [`TableRules::excluded_of`].
pub(crate) fn excluded(
    rules: &TableRules,
    schema: &TableSchema,
    defaults: &[ColumnDefault],
    details: &TableDetails,
    renamed: &[String],
    spared: &[String],
    case: NameCase,
) -> Result<Vec<usize>, Vec<String>> {
    // An excluded column may have been renamed.
    let all_seen = !has_denied_columns(defaults, details) && renamed.is_empty();
    let mut ordinals = rules.excluded_of(schema, case, all_seen, spared)?;
    let holds =
        rules.excluded_names(&schema.database, &schema.table, case).iter().any(|name| has_column_name(name, renamed));
    let is_renamed = |c: &Column| holds && has_column_name(&c.name, renamed) && !has_column_name(&c.name, spared);
    if let Some(key) = schema.key.iter().filter_map(|i| schema.columns.get(*i)).find(|c| is_renamed(c)) {
        return Err(vec![format!(
            "table: {}.{}: key column \"{}\" is excluded under its previous name, but it is needed to identify rows; \
             remove that name from \"exclude\"",
            schema.database, schema.table, key.name
        )]);
    }
    ordinals.extend(schema.columns.iter().enumerate().filter(|(_, c)| is_renamed(c)).map(|(i, _)| i));
    let is_hidden = |default: &ColumnDefault| {
        matches!(
            default,
            ColumnDefault::RowStart { hidden: true } | ColumnDefault::RowEnd { hidden: true } | ColumnDefault::Unseen
        )
    };
    ordinals.extend(schema.columns.iter().zip(defaults).enumerate().filter(|(_, (_, d))| is_hidden(d)).map(|(i, _)| i));
    ordinals.extend(omitted(schema, defaults).map(|(at, _)| at));
    ordinals.sort_unstable();
    ordinals.dedup();
    Ok(ordinals)
}

/// Whether the table has columns on which the user has no privileges.
pub(crate) fn has_denied_columns(defaults: &[ColumnDefault], details: &TableDetails) -> bool {
    defaults.contains(&ColumnDefault::Unseen) || details.trailing == Some(TrailingColumns::Denied)
}

/// The generated columns that are not replicated because the binlog lacks them, each with its ordinal.
pub(crate) fn omitted<'s>(
    schema: &'s TableSchema,
    defaults: &[ColumnDefault],
) -> impl Iterator<Item = (usize, &'s Column)> {
    // A `key` setting may have been added since the column was omitted.
    let is_omitted = |at: usize| defaults.get(at) == Some(&ColumnDefault::Omitted) && !schema.key.contains(&at);
    schema.columns.iter().enumerate().filter(move |(at, _)| is_omitted(*at))
}

/// The advice shown when a table conflicts with the masks, exclusions or filters that it inherited from another table.
pub(crate) const END_INHERITANCE: &str = "The table was made from another one, whose masks, exclusions and filters it keeps. To end that, add a \
    [[table]] section for it with inherit = false";

/// Adds the columns whose exclusion this table inherited from another table, for example through a rename.
pub(crate) fn add_inherited(
    ordinals: &mut Vec<usize>,
    schema: &TableSchema,
    inherited: &[String],
    renamed: &[String],
    spared: &[String],
) -> Result<(), String> {
    let renamed = if inherited.iter().any(|name| has_column_name(name, renamed)) { renamed } else { &[] };
    for (at, Column { name, .. }) in schema
        .columns
        .iter()
        .enumerate()
        .filter(|(_, c)| has_column_name(&c.name, inherited) || has_column_name(&c.name, renamed))
    {
        if has_column_name(name, spared) {
            continue;
        }
        if schema.key.contains(&at) {
            return Err(format!(
                "{}.{}: the key column \"{name}\" is excluded. {END_INHERITANCE}",
                schema.database, schema.table
            ));
        }
        ordinals.push(at);
    }
    ordinals.sort_unstable();
    ordinals.dedup();
    Ok(())
}

/// Whether `names` contains the column name `name`, ignoring case.
pub(crate) fn has_column_name(name: &str, names: &[String]) -> bool {
    names.iter().any(|other| other.to_lowercase() == name.to_lowercase())
}

/// Tracks excluded columns through a schema change from `before` to `now`. Returns the new names of renamed excluded
/// columns, and the `configured` names whose columns were renamed or dropped.
///
/// `was` maps each column in `now` to its ordinal in `before`. If this mapping is not `exact`, any new column may be a
/// missing excluded column under a new name.
pub(crate) fn renamed_after(
    configured: &[String],
    renamed: &[String],
    before: &[String],
    now: &TableSchema,
    was: &[Option<usize>],
    exact: bool,
) -> Vec<String> {
    let mut names: Vec<String> = configured.iter().filter(|name| has_column_name(name, renamed)).cloned().collect();
    let renamed = if names.is_empty() { &[] } else { renamed };
    let columns = || now.columns.iter().zip(was).enumerate();
    for (ordinal, name) in
        before.iter().enumerate().filter(|(_, n)| has_column_name(n, configured) || has_column_name(n, renamed))
    {
        let successor = columns().find(|(_, (_, was))| **was == Some(ordinal)).map(|(_, (c, _))| &c.name);
        if has_column_name(name, configured) {
            if successor == Some(name) {
                continue;
            }
            names.push(name.clone());
        }
        names.extend(successor.cloned());
        if successor.is_none() && !exact {
            let new = columns().filter(|(i, (_, was))| was.is_none() && !now.key.contains(i));
            names.extend(new.map(|(_, (c, _))| c.name.clone()));
        }
    }
    names.sort_unstable();
    names.dedup();
    names
}

/// Like [`renamed_after`], for when the DDL statements between the two schemas are unknown.
pub(crate) fn renamed_after_gap(
    configured: &[String],
    renamed: &[String],
    before: &[String],
    now: &TableSchema,
) -> Vec<String> {
    let was = |c: &Column| before.iter().position(|name| name.to_lowercase() == c.name.to_lowercase());
    renamed_after(configured, renamed, before, now, &now.columns.iter().map(was).collect::<Vec<_>>(), false)
}

/// Columns that the catalog hides because the user has no privileges on them. Their names are assumed to be the entries
/// of `exclude` that match no visible column.
pub(crate) struct Denied {
    names: Vec<String>,
    found: usize,
}

impl Denied {
    /// Checks whether `information_schema.COLUMNS` hides columns of a table; `None` if it shows all.
    pub(crate) async fn read(
        connection: &mut Connection,
        QualifiedName { database, table }: &QualifiedName,
        columns: &ResultSet,
        excluded: &[String],
    ) -> Result<Option<Self>, millstream_wire::Error> {
        let is_shown = |name: &&String| {
            (0..columns.len())
                .any(|row| columns.text(row, "name").is_some_and(|c| c.to_lowercase() == name.to_lowercase()))
        };
        let names: Vec<String> = excluded.iter().filter(|name| !is_shown(name)).cloned().collect();
        let gaps = (0..columns.len()).any(|row| place(columns, row).is_some_and(|at| at != row));
        if columns.is_empty() || names.is_empty() && !gaps {
            return Ok(None);
        }
        match lock_wait::query(connection, &format!("SELECT * FROM {}.{} LIMIT 0", quoted(database), quoted(table)))
            .await
        {
            Err(e) if e.is_access_denied() => Ok(Some(Self { names, found: 0 })),
            Err(e) if e.server_error().is_none() => Err(e),
            _ => Ok(None),
        }
    }

    /// Appends placeholders to `schema` for the hidden columns that precede the catalog row `row`.
    pub(crate) fn before(
        &mut self,
        columns: &ResultSet,
        row: usize,
        schema: &mut TableSchema,
        defaults: &mut Vec<ColumnDefault>,
    ) {
        while place(columns, row).is_some_and(|at| at > schema.columns.len()) {
            let name = self.names.get(self.found).cloned().unwrap_or_default();
            self.found = self.found.saturating_add(1);
            // A placeholder; the real type comes from the binlog.
            let ty = ColumnType::TinyInt { unsigned: false };
            schema.columns.push(Column { name, ty, nullable: true, charset: Charset::Binary, collation: 63 });
            defaults.push(ColumnDefault::Unseen);
        }
    }

    /// Records that more hidden columns may follow the last visible one.
    ///
    /// # Errors
    /// A column is neither visible nor excluded.
    pub(crate) fn behind(&self, schema: &TableSchema, details: &mut TableDetails) -> Result<(), String> {
        if self.found > self.names.len() {
            let database = &schema.database;
            let table = &schema.table;
            return Err(format!(
                "{database}.{table}: the user has the SELECT privilege on only some columns; list the other columns in \
                 \"exclude\" of a [[table]] section"
            ));
        }
        if self.found < self.names.len() {
            details.trailing = Some(TrailingColumns::Denied);
        }
        Ok(())
    }
}

/// The ordinal that a column has in its table.
fn place(columns: &ResultSet, row: usize) -> Option<usize> {
    columns.text(row, "o").and_then(|o| o.parse::<usize>().ok())?.checked_sub(1)
}

/// Adds the row ID that Alibaba's RDS logs after the columns of a table without a primary key. Its catalog does not show
/// that column, and the binlog names it only with `binlog_row_metadata = FULL`.
pub(crate) fn with_row_id(mut schema: TableSchema, logged: Option<&TableSchema>) -> TableSchema {
    // An outer join makes all columns nullable.
    let is_all_nullable = logged.is_some_and(|logged| logged.columns.iter().all(|column| column.nullable));
    let has_required = schema.columns.iter().any(|column| !column.nullable);
    let is_row_id = |column: &Column| {
        let is_unnamed = column.name.is_empty() || column.name.starts_with('@');
        matches!(column.ty, ColumnType::BigInt { .. })
            && (!column.nullable || is_all_nullable && has_required)
            && (is_unnamed || column.name == "__#alibaba_rds_row_id#__")
    };
    if let Some([last]) = logged.and_then(|logged| logged.columns.get(schema.columns.len()..))
        && is_row_id(last)
    {
        schema.columns.push(last.clone());
    }
    schema
}

/// The columns of a captured table that appear only in the binlog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unseen {
    ordinals: Vec<usize>,
    trailing: Option<TrailingColumns>,
}

impl Unseen {
    pub(crate) fn of(defaults: &[ColumnDefault], details: &TableDetails) -> Self {
        let is_unseen = |i: &usize| defaults.get(*i) == Some(&ColumnDefault::Unseen);
        Self { ordinals: (0..defaults.len()).filter(is_unseen).collect(), trailing: details.trailing }
    }

    /// Whether rows may have values after the last known column.
    pub(crate) const fn has_trailing_columns(&self) -> bool {
        self.trailing.is_some()
    }

    /// Whether a statement may name a column that the schema lacks. No statement names a hash column.
    pub(crate) const fn has_denied_columns(&self) -> bool {
        !self.ordinals.is_empty() || matches!(self.trailing, Some(TrailingColumns::Denied))
    }

    pub(crate) const fn is_none(&self) -> bool {
        self.ordinals.is_empty() && self.trailing.is_none()
    }

    /// Returns `schema` with the binlog-only columns filled in from `logged`, the schema in a `TABLE_MAP` event.
    pub(crate) fn filled(&self, schema: &TableSchema, logged: &TableSchema) -> TableSchema {
        let mut filled = schema.clone();
        for ordinal in &self.ordinals {
            if let (Some(column), Some(logged)) = (filled.columns.get_mut(*ordinal), logged.columns.get(*ordinal)) {
                column.clone_from(logged);
            }
        }

        let trailing = logged.columns.get(schema.columns.len()..).unwrap_or_default();
        let is_expected = match self.trailing {
            Some(TrailingColumns::Denied) => true,
            Some(TrailingColumns::Hashes) => trailing.iter().all(may_be_hash),
            None => false,
        };
        if is_expected {
            filled.columns.extend_from_slice(trailing);
        }
        filled
    }
}

/// Without `binlog_row_metadata = FULL`, a column's name is `@` and its number.
fn may_be_hash(logged: &Column) -> bool {
    matches!(logged.ty, ColumnType::BigInt { .. }) && ["@", "DB_ROW_HASH_"].iter().any(|it| logged.name.starts_with(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(names: &[&str]) -> TableSchema {
        let column = |name: &&str| Column {
            name: (*name).to_owned(),
            ty: ColumnType::BigInt { unsigned: true },
            nullable: false,
            charset: Charset::Binary,
            collation: 63,
        };
        TableSchema {
            database: "d".to_owned(),
            table: "t".to_owned(),
            columns: names.iter().map(column).collect(),
            key: vec![0],
        }
    }

    #[test]
    fn hidden_columns_use_binlog_metadata() {
        let known = schema(&["id", "", "name"]);
        let logged = schema(&["@1", "@2", "@3", "@4"]);
        let names = |schema: &TableSchema| schema.columns.iter().map(|c| c.name.clone()).collect::<Vec<_>>().join(" ");
        use ColumnDefault::{Null, Unseen as No, Zero};
        for (defaults, trailing, want, left_out) in [
            ([Zero, No, Null], None, "id @2 name", vec![1]),
            ([Zero, No, Null], Some(TrailingColumns::Denied), "id @2 name @4", vec![1]),
            ([Zero, Null, Null], Some(TrailingColumns::Denied), "id  name @4", vec![]),
            ([Zero, Null, Null], Some(TrailingColumns::Hashes), "id  name @4", vec![]),
            ([Zero, Null, Null], None, "id  name", vec![]),
        ] {
            let details = TableDetails { trailing, ..TableDetails::default() };
            let unseen = Unseen::of(&defaults, &details);
            assert_eq!(names(&unseen.filled(&known, &logged)), want);
            assert_eq!(unseen.is_none(), !defaults.contains(&No) && trailing.is_none());
            assert_eq!(unseen.has_denied_columns(), has_denied_columns(&defaults, &details));

            let found = excluded(&TableRules::default(), &known, &defaults, &details, &[], &[], NameCase::Sensitive);
            assert_eq!(found, Ok(left_out));
        }
    }
}
