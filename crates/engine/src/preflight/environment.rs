//! Checks for activity on the source that can disrupt replication: sessions that use statement-based logging, and
//! online schema change tools.

use millstream_wire::{Connection, Error, Flavor};

use crate::preflight::ONE_BY_ONE;

use crate::config::helper_names::dms_helper;
use crate::schema::catalog::Catalog;
use crate::schema::described::among;

/// The maximum number of accounts listed in one message.
const NAMED: usize = 5;

/// Queries the settings of current sessions. Requires SELECT on `performance_schema`.
const SESSIONS: &str = "SELECT VARIABLE_NAME AS name, VARIABLE_VALUE AS value, COUNT(*) AS n \
                        FROM performance_schema.variables_by_thread WHERE VARIABLE_NAME = 'binlog_format' \
                        AND VARIABLE_VALUE <> 'ROW' GROUP BY 1, 2 ORDER BY 1, 2";

/// Lists the accounts that may change their session's binlog format. Seeing other accounts requires SELECT on `mysql`.
const PRIVILEGED: &str = "SELECT DISTINCT GRANTEE AS account FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE IN \
                          ('SUPER', 'BINLOG ADMIN', 'SYSTEM_VARIABLES_ADMIN', 'SESSION_VARIABLES_ADMIN') ORDER BY 1";

/// Warns about sessions that use statement-based logging, and accounts that could enable it.
pub(crate) async fn statements(connection: &mut Connection) -> Result<Vec<String>, Error> {
    let mut told = Vec::new();
    if connection.version().is_at_least(Flavor::MySql, (5, 7, 0)) {
        match connection.query_all(SESSIONS).await {
            Ok(rows) => {
                for row in 0..rows.len() {
                    let text = |column| rows.text(row, column).unwrap_or_default();
                    let (sessions, have) = if text("n") == "1" { ("session", "has") } else { ("sessions", "have") };
                    told.push(format!(
                        "{} {} on the source {} {} = {}. If a change to a captured table is logged as a statement, \
                         it cannot be replicated and the table is quarantined. Reconnect these clients",
                        text("n"),
                        sessions,
                        have,
                        text("name"),
                        text("value")
                    ));
                }
            }
            Err(e) if e.is_access_denied() => {}
            Err(e) => return Err(e),
        }
    }
    let rows = connection.query_all(PRIVILEGED).await?;
    let accounts: Vec<&str> =
        (0..rows.len()).filter_map(|row| rows.text(row, "account")).filter(|a| !is_system_account(a)).collect();
    if !accounts.is_empty() {
        let others = match accounts.len().saturating_sub(NAMED) {
            0 => String::new(),
            n => format!(" and {n} more"),
        };
        told.push(format!(
            "these accounts can set binlog_format for their sessions: {}{others}. A change that is logged as a \
             statement quarantines its table. Do not grant SUPER, BINLOG ADMIN or SESSION_VARIABLES_ADMIN to \
             applications",
            accounts.iter().take(NAMED).copied().collect::<Vec<_>>().join(", ")
        ));
    }
    Ok(told)
}

/// Whether this is a built-in system account.
fn is_system_account(account: &str) -> bool {
    ["'root'@", "'mysql.", "'mariadb.sys'@"].iter().any(|own| account.starts_with(own))
}

const TRIGGERS: &str = "SELECT EVENT_OBJECT_SCHEMA AS db, EVENT_OBJECT_TABLE AS tbl, TRIGGER_NAME AS name \
                        FROM information_schema.TRIGGERS WHERE TRIGGER_NAME LIKE 'pt\\_osc\\_%'";
const COPIES: &str = "SELECT TABLE_SCHEMA AS db, TABLE_NAME AS tbl FROM information_schema.TABLES \
                      WHERE (TABLE_NAME LIKE '\\_%\\_gho' OR TABLE_NAME LIKE '\\_%\\_ghc' OR TABLE_NAME LIKE '\\_%\\_new' \
                      OR TABLE_NAME LIKE 'tp\\_%\\_ogt\\_%')";

/// Warns about online schema change tools that are working on captured tables. They finish with a RENAME.
/// `is_followed` says whether the pipeline already applies a table's schema changes, and so also that RENAME.
pub(crate) async fn schema_changes(
    connection: &mut Connection,
    catalog: &Catalog,
    is_followed: impl Fn(&str, &str) -> bool,
) -> Result<Vec<String>, Error> {
    let mut marks = Vec::new();
    let databases = |column| among(column, catalog.tables.iter().map(|t| &*t.schema.database));
    let mut triggers = format!("{TRIGGERS} AND {}", databases("EVENT_OBJECT_SCHEMA"));
    if catalog.tables.len() <= ONE_BY_ONE {
        triggers =
            format!("{triggers} AND {}", among("EVENT_OBJECT_TABLE", catalog.tables.iter().map(|t| &*t.schema.table)));
    }
    for (statement, column) in [(triggers, "name"), (format!("{COPIES} AND {}", databases("TABLE_SCHEMA")), "tbl")] {
        let rows = match connection.query_all(&format!("{statement} ORDER BY 1, 2, {column}")).await {
            // One damaged or locked table fails the query.
            Err(e) if e.is_connection_usable() => {
                return Ok(vec![format!("cannot check whether a schema change tool is running: {e}")]);
            }
            rows => rows?,
        };
        marks.extend((0..rows.len()).map(|row| {
            let text = |column| rows.text(row, column).unwrap_or_default().to_owned();
            Mark { database: text("db"), table: text("tbl"), name: text(column) }
        }));
    }
    let same = |a: &str, b: &str| catalog.case.same(a, b);
    let captured = |database: &str, table: &str| {
        catalog.tables.iter().any(|t| same(&t.schema.database, database) && same(&t.schema.table, table))
            && !is_followed(database, table)
    };
    Ok(changes(&marks, captured))
}

/// A trigger or table that appears to belong to an online schema change tool.
#[derive(Clone, Debug)]
struct Mark {
    database: String,
    /// The trigger's table, or the table itself.
    table: String,
    name: String,
}

/// For a tool's helper table, returns the names of the original table and of the tool.
fn original(table: &str) -> Option<(&str, &'static str)> {
    if let Some((of, _)) = dms_helper(table) {
        return Some((of, "Alibaba DMS"));
    }

    let inner = table.strip_prefix('_')?;
    let ghost = inner.strip_suffix("_gho").or_else(|| inner.strip_suffix("_ghc")).map(|of| (of, "gh-ost"));
    ghost.or_else(|| inner.strip_suffix("_new").map(|of| (of, "pt-online-schema-change")))
}

fn changes(marks: &[Mark], captured: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let mut told: Vec<(String, String)> = Vec::new();
    for mark in marks {
        let Mark { database, table, name } = mark;
        let (of, tool) = match original(table) {
            Some(found) if name == table => found,
            _ => (table.as_str(), "pt-online-schema-change"),
        };
        if !captured(database, of) || told.iter().any(|(t, _)| *t == format!("{database}.{of}")) {
            continue;
        }
        let exclude = if captured(database, table) && name == table {
            format!(", and exclude its tables with \"!{database}.{table}\"")
        } else {
            String::new()
        };
        told.push((
            format!("{database}.{of}"),
            format!(
                "{tool} seems to be changing {database}.{of} ({name}), or did not clean up. Start after its tables and \
                 triggers are dropped, or the table needs a resync after the final RENAME{exclude}"
            ),
        ));
    }
    told.into_iter().map(|(_, text)| text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_change_tools_are_reported_only_for_captured_tables() {
        let mark = |table: &str, name: &str| Mark { database: "shop".into(), table: table.into(), name: name.into() };
        let marks = [
            mark("orders", "pt_osc_shop_orders_ins"),
            mark("orders", "pt_osc_shop_orders_del"),
            mark("_items_gho", "_items_gho"),
            mark("_items_ghc", "_items_ghc"),
            mark("_notes_new", "_notes_new"),
            mark("_brand_new", "_brand_new"),
            mark("other", "pt_osc_shop_other_ins"),
        ];
        let captured = |_: &str, table: &str| ["orders", "items", "_items_gho", "notes", "_brand_new"].contains(&table);
        let told = changes(&marks, captured);
        assert_eq!(told.len(), 3, "{told:?}");
        assert!(
            told[0].starts_with("pt-online-schema-change seems to be changing shop.orders (pt_osc_shop_orders_ins)")
        );
        assert!(told[1].starts_with("gh-ost seems to be changing shop.items (_items_gho)"), "{told:?}");
        assert!(told[1].ends_with("exclude its tables with \"!shop._items_gho\""), "{told:?}");
        assert!(told[2].contains("shop.notes (_notes_new)"), "{told:?}");
    }

    #[test]
    fn system_accounts_are_not_reported() {
        for (account, own) in [
            ("'root'@'localhost'", true),
            ("'mysql.session'@'localhost'", true),
            ("'app'@'%'", false),
            ("'rooty'@'%'", false),
        ] {
            assert_eq!(is_system_account(account), own, "{account}");
        }
    }
}
