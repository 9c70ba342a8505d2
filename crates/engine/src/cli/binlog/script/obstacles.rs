//! Finds what makes statements inexact although their rows are known: cascades that the binlog lacks, triggers that would
//! run again, and tables that take no plain statements.
//!
//! The account that reads the binlog may not see all of them, and a file can be read without a server. So the script
//! also checks for them where it is applied.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::sql::quote_text;
use millstream_wire::{ConnectOptions, Connection};

use super::Direction;
use super::statement::Decoded;
use super::statement::assertion;
use crate::cascades::catalog;
use crate::config::NameCase;
use crate::connect::connect;
use crate::name::QualifiedName;
use crate::schema::ddl::{Action, ForeignKey};
use crate::schema::ident::text_literal;
use crate::schema::reach::trigger_privilege;

const CASCADES: &str = "its changes cascade to other rows, and the binlog lacks those";

/// What the statements do to a table.
#[derive(Debug, Default)]
pub(super) struct Use {
    /// The kinds of statements in the script.
    verbs: BTreeSet<&'static str>,
    /// Whether the source has deleted rows without logging any cascades.
    has_deletes: bool,
    /// The columns that it has updated in that way.
    updated: BTreeSet<String>,
}

impl Use {
    pub(super) fn add(&mut self, change: &Decoded<'_>, direction: Direction, may_cascade: bool) {
        self.verbs.insert(match (&change.before, &change.after, direction) {
            (Some(_), Some(_), _) => "UPDATE",
            (None, _, Direction::Replay) | (_, None, Direction::Undo) => "INSERT",
            _ => "DELETE",
        });
        if !may_cascade {
            return;
        }

        let Some((before, after)) = change.before.as_ref().zip(change.after.as_ref()) else {
            self.has_deletes = true;
            return;
        };
        for (old, new) in before.iter().zip(after) {
            if old.value().ok() != new.value().ok() && !self.updated.contains(&new.column().name) {
                self.updated.insert(new.column().name.clone());
            }
        }
    }

    /// Whether the source has made a change that a foreign key could pass on, without logging that.
    pub(super) fn may_have_cascaded(&self) -> bool {
        self.has_deletes || !self.updated.is_empty()
    }

    fn has_run(&self, key: &ForeignKey) -> bool {
        let is_referenced = |column: &String| key.referenced.contains(&column.to_lowercase());
        self.has_deletes && key.on_delete != Action::None
            || key.on_update != Action::None && self.updated.iter().any(is_referenced)
    }

    /// Pairs of a query and the obstacle that its rows show.
    fn queries(&self, name: &QualifiedName) -> Vec<(String, String)> {
        let is = |schema: &str, table: &str| {
            format!("{schema} = {} AND {table} = {}", text_literal(&name.database), text_literal(&name.table))
        };
        let list = |texts: Vec<&str>| Vec::from_iter(texts.into_iter().map(quote_text)).join(", ");

        let mut queries = vec![
            (
                format!("TABLES WHERE {} AND TABLE_TYPE <> 'BASE TABLE'", is("TABLE_SCHEMA", "TABLE_NAME")),
                "it is a sequence or system-versioned. Exclude it with --table",
            ),
            (
                format!(
                    "TRIGGERS WHERE {} AND EVENT_MANIPULATION REGEXP '{}'",
                    is("EVENT_OBJECT_SCHEMA", "EVENT_OBJECT_TABLE"),
                    Vec::from_iter(self.verbs.iter().copied()).join("|")
                ),
                "the statements would run its triggers. Drop them meanwhile",
            ),
        ];

        let keys = format!("REFERENTIAL_CONSTRAINTS WHERE {}", is("UNIQUE_CONSTRAINT_SCHEMA", "REFERENCED_TABLE_NAME"));
        if self.has_deletes {
            queries.push((format!("{keys} AND DELETE_RULE NOT IN ('RESTRICT', 'NO ACTION')"), CASCADES));
        }
        if !self.updated.is_empty() {
            let columns = format!(
                "SELECT CONSTRAINT_SCHEMA, CONSTRAINT_NAME FROM information_schema.KEY_COLUMN_USAGE WHERE {} \
                 AND REFERENCED_COLUMN_NAME IN ({})",
                is("REFERENCED_TABLE_SCHEMA", "REFERENCED_TABLE_NAME"),
                list(self.updated.iter().map(String::as_str).collect())
            );
            let rule = "UPDATE_RULE NOT IN ('RESTRICT', 'NO ACTION')";
            queries
                .push((format!("{keys} AND {rule} AND (CONSTRAINT_SCHEMA, CONSTRAINT_NAME) IN ({columns})"), CASCADES));
        }

        let whole = |(rest, why): (String, &str)| {
            (format!("SELECT 1 FROM information_schema.{rest}"), format!("{name}: {why}"))
        };
        queries.into_iter().map(whole).collect()
    }
}

/// The statements that make a script fail before its first change.
pub(super) fn guards(uses: &BTreeMap<QualifiedName, Use>) -> impl Iterator<Item = String> {
    let is_absent = |(query, obstacle)| (format!("NOT EXISTS ({query})"), obstacle);
    let absent = uses.iter().flat_map(|(name, used)| used.queries(name)).map(is_absent);

    // The privileges of a role are not listed.
    let visible = uses.keys().map(|name| {
        let privilege = trigger_privilege(name);
        let condition =
            format!("VERSION() LIKE '%MariaDB%' OR EXISTS ({privilege}) /*!80000 OR CURRENT_ROLE() <> 'NONE' */");
        (condition, format!("{name}: this account needs the TRIGGER privilege to rule out triggers"))
    });

    visible.chain(absent).map(|(condition, obstacle)| {
        let mut guard = Vec::new();
        assertion(&condition, &obstacle, &mut guard);
        format!("{};", String::from_utf8_lossy(&guard))
    })
}

/// The first obstacle that the account can see.
pub(super) async fn find(
    server: &ConnectOptions,
    uses: &BTreeMap<QualifiedName, Use>,
) -> Result<Option<String>, Box<dyn std::error::Error>> {
    if uses.is_empty() {
        return Ok(None);
    }

    let mut connection = connect(server).await?;
    let queries = uses.iter().flat_map(|(name, used)| used.queries(name));
    for (query, obstacle) in queries.filter(|(_, obstacle)| !obstacle.ends_with(CASCADES)) {
        if !connection.query_all(&query).await?.is_empty() {
            return Ok(Some(obstacle));
        }
    }
    if !uses.values().any(Use::may_have_cascaded) {
        return Ok(None);
    }

    let tables = innodb_tables(&mut connection).await?;
    let definitions = catalog::read(&mut connection, NameCase::Sensitive, |_| true, tables, &BTreeSet::new()).await?;
    let mut keys = definitions.values().flat_map(|definition| &definition.keys);
    let key = keys.find(|key| uses.get(&key.parent).is_some_and(|used| used.has_run(key)));
    Ok(key.map(|key| format!("{}: its changes cascade to {}, and the binlog lacks those rows", key.parent, key.child)))
}

async fn innodb_tables(connection: &mut Connection) -> Result<BTreeSet<QualifiedName>, millstream_wire::Error> {
    let query = "SELECT TABLE_SCHEMA AS d, TABLE_NAME AS t FROM information_schema.TABLES \
                 WHERE ENGINE = 'InnoDB' AND TABLE_SCHEMA NOT IN ('mysql', 'sys')";
    let found = connection.query_all(query).await?;
    Ok((0..found.len())
        .filter_map(|row| Some(QualifiedName::new(found.text(row, "d")?, found.text(row, "t")?)))
        .collect())
}
