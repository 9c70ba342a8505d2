//! Compares a table's stored schema with the source's catalog.
//!
//! `verify` reads the source with the stored schema, as the stream does. If that schema is out of date (for example,
//! after an ALTER with `sql_log_bin = 0`), both sides are wrong in the same way and the rows look equal.

use std::sync::Arc;

use millstream_binlog::{Column, ColumnType, TableSchema};

use crate::schema::charset::as_shown;
use crate::schema::default::ColumnDefault;
use crate::schema::hidden::has_column_name;
use crate::verify::context::Context;
use crate::verify::link::Halt;
use crate::verify::subject::Subject;
use crate::verify::watch::BEHIND;

/// Fails with [`Halt::Schema`] if the schemas differ, and with [`Halt::Changed`] if the cause is a DDL statement that
/// the stream had not reached yet.
pub(crate) async fn check(context: &Context, subject: &Arc<Subject>) -> Result<(), Halt> {
    let setup = Arc::clone(&context.link.setup);
    let stored = &subject.table;
    let excluded = &setup.config.table_rules.excluded_names(&stored.schema.database, &stored.schema.table, setup.case);
    let found = context.source.catalog(&stored.schema).await?;
    let is_doubted = context.progress.with(|outcome, _| outcome.doubt.is_some());
    let halt = match &found {
        Ok(now) => match difference((&stored.schema, &stored.defaults), (&now.schema, &now.defaults), excluded) {
            Some(difference) => Halt::Schema(difference),
            None => return Ok(()),
        },
        // The cause of a doubt may have hidden a DROP or RENAME.
        Err(_) if is_doubted && context.source.lacks_table(&crate::name::QualifiedName::of(&stored.schema)).await? => {
            Halt::Schema("the table no longer exists in the source".to_owned())
        }
        Err(problem) => Halt::Final(problem.clone()),
    };
    // Wait for running DDL first, so that any logged statement that explains the difference lies before `end`.
    context.source.wait_for_ddl(&stored.schema).await?;
    let end = context.source.end_of_log().await?;
    context.progress.waits(Some(BEHIND));
    let of = Arc::clone(subject);
    let is_current = context.link.call(move |stream, _| {
        Ok((end.is_passed(stream, &of) && !of.is_parked(stream)).then(|| of.is_current(stream)))
    });
    if is_current.await && context.source.catalog(&stored.schema).await? == found {
        Err(halt)
    } else {
        Err(Halt::Changed("the table was altered".to_owned()))
    }
}

/// A schema, and its defaults, which also say which columns are excluded or hidden.
type Table<'t> = (&'t TableSchema, &'t [ColumnDefault]);

/// The columns that are replicated to targets, each with its ordinal.
fn replicated((schema, defaults): Table<'_>) -> impl Iterator<Item = (usize, &Column)> {
    use ColumnDefault::{Excluded, Omitted, RowEnd, RowStart, Unseen};
    schema.columns.iter().enumerate().filter(move |(at, _)| {
        !matches!(
            defaults.get(*at),
            Some(Excluded | Omitted | Unseen | RowStart { hidden: true } | RowEnd { hidden: true })
        )
    })
}

/// The first difference that concerns a replicated column. Nullability, collations and defaults are not compared: they do not change how
/// a row is decoded. `excluded` are the names that the configuration excludes.
fn difference(stored: Table<'_>, catalog: Table<'_>, excluded: &[String]) -> Option<String> {
    let same = |a: &Column, b: &Column| a.name.to_lowercase() == b.name.to_lowercase();
    // An excluded column may have been renamed. Its new name is then in the stored schema, but not in the
    // configuration.
    let is_known =
        |now: &Column| has_column_name(&now.name, excluded) || stored.0.columns.iter().any(|was| same(was, now));
    if let Some((_, new)) = replicated(catalog).find(|(_, now)| !is_known(now)) {
        return Some(format!("the source has a column `{}` that is not in millstream's stored schema", new.name));
    }
    let mut pairs = Vec::new();
    for (at, was) in replicated(stored) {
        match catalog.0.columns.iter().enumerate().find(|(_, now)| same(was, now)) {
            Some(now) => pairs.push(((at, was), now)),
            None => return Some(format!("the source has no column `{}`", was.name)),
        }
    }
    pairs.into_iter().find_map(|((at, was), (now_at, now))| {
        let (there, here) = if at != now_at {
            (format!("at position {}", now_at.saturating_add(1)), format!("at position {}", at.saturating_add(1)))
        } else if !is_same_type(&was.ty, &now.ty) {
            (now.ty.to_string(), was.ty.to_string())
        } else if was.charset != now.charset {
            (format!("in {}", now.charset.name()), format!("in {}", was.charset.name()))
        } else {
            return None;
        };
        Some(format!("column `{}` is {there} at the source, but {here} in millstream's stored schema", was.name))
    })
}

fn is_same_type(stored: &ColumnType, catalog: &ColumnType) -> bool {
    // MySQL 5 may not reveal the exact text of an ENUM or SET label that no row uses, whereas a label from an ALTER in
    // the binlog is exact. Accept the catalog's lossy form too.
    match (stored, catalog) {
        (ColumnType::Enum { labels: was, .. }, ColumnType::Enum { labels: now, .. })
        | (ColumnType::Set { labels: was, .. }, ColumnType::Set { labels: now, .. }) => {
            was.len() == now.len() && was.iter().zip(now.iter()).all(|(was, now)| was == now || as_shown(was) == *now)
        }
        _ => stored == catalog,
    }
}

#[cfg(test)]
mod tests {
    use millstream_binlog::Charset;

    use super::*;

    /// Builds a table from columns written as `name` or `name:type`. The prefix `-` means excluded, and `?` means that
    /// the user may not see the column.
    fn table(columns: &str) -> (TableSchema, Vec<ColumnDefault>) {
        let column = |text: &str| {
            let (name, ty) = text.split_once(':').unwrap_or((text, "int"));
            let labels = |list: &str| list.split(',').map(str::to_owned).collect();
            let (ty, charset) = match ty.split_once('=') {
                Some(("enum", list)) => (ColumnType::Enum { labels: labels(list), bytes: 1 }, Charset::Utf8mb4),
                Some(("set", list)) => (ColumnType::Set { labels: labels(list), bytes: 1 }, Charset::Utf8mb4),
                Some((_, charset)) => (ColumnType::Text { length_bytes: 2 }, Charset::from_name(charset).unwrap()),
                None => (ColumnType::Int { unsigned: ty == "unsigned" }, Charset::Binary),
            };
            let default = match name.chars().next() {
                Some('-') => ColumnDefault::Excluded,
                Some('?') => ColumnDefault::Unseen,
                _ => ColumnDefault::Null,
            };
            let name = name.trim_start_matches(['-', '?']).to_owned();
            (Column { name, ty, nullable: true, charset, collation: 0 }, default)
        };
        let (columns, defaults) = columns.split(' ').map(column).unzip();
        (TableSchema { database: "d".to_owned(), table: "t".to_owned(), columns, key: vec![0] }, defaults)
    }

    #[test]
    fn only_differences_in_replicated_columns_count() {
        for (stored, catalog, expected) in [
            ("id a", "id A", None),
            ("id a", "id a b", Some("has a column `b`")),
            ("id a b", "id b", Some("has no column `a`")),
            ("id a b", "id b a", Some("`a` is at position 3 at the source, but at position 2")),
            ("id a", "id a:unsigned", Some("INT UNSIGNED at the source, but INT")),
            ("id a:text=latin1", "id a:text=utf8mb4", Some("in utf8mb4 at the source, but in latin1")),
            ("id a:enum=x,y", "id a:enum=y,x", Some("ENUM('y','x') at the source")),
            ("id a:set=x", "id a:set=x,y", Some("SET('x','y') at the source")),
            ("id a:set=x", "id a:enum=x", Some("ENUM('x') at the source")),
            ("id a:enum=x🌱", "id a:enum=x?", None),
            ("id -secret a", "id secret:unsigned a", None),
            ("id -renamed a", "id renamed a", None),
            ("id -secret a", "id ?secret a", None),
            ("id a", "id a secret", None),
            ("id -secret a", "id a", Some("`a` is at position 2")),
        ] {
            let was = table(stored);
            let now = table(catalog);
            let found = difference((&was.0, &was.1), (&now.0, &now.1), &["secret".to_owned()]);
            let fits = match (&found, expected) {
                (Some(found), Some(part)) => found.contains(part),
                (found, expected) => found.is_none() && expected.is_none(),
            };
            assert!(fits, "{stored} against {catalog}: {found:?}");
        }
    }
}
