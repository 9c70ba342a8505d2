//! Warns about foreign key cascades that change rows of a captured table without writing them to the binlog.

use std::collections::BTreeSet;

use millstream_wire::{Connection, Error, Flavor};

use crate::preflight::ONE_BY_ONE;
use crate::preflight::settings::Facts;
use crate::schema::described::among;
use crate::snapshot::sql::quoted;

/// A foreign key with an action that changes the rows of its own table when its parent's change.
#[derive(Debug, PartialEq, Eq)]
struct Key {
    name: String,
    /// Such as `ON DELETE CASCADE`.
    actions: String,
}

/// So that names are in backticks.
const SESSION: &str = "SET SESSION sql_mode = '', SESSION sql_quote_show_create = 1";

/// One warning for each foreign key by which InnoDB changes rows of a captured table by itself.
///
/// `information_schema` hides foreign keys from an account that may do no more than read, on servers before MySQL 8.0 and on MariaDB;
/// the table's statement shows them.
pub(crate) async fn warnings(
    connection: &mut Connection,
    facts: &Facts,
    tables: &[(&str, &str)],
) -> Result<Vec<String>, Error> {
    if are_logged(facts.setting("innodb_native_foreign_keys")) {
        return Ok(Vec::new());
    }
    connection.execute(SESSION).await?;
    let mut told = Vec::new();
    for (database, name) in may_have_keys(connection, tables).await? {
        match connection.query_all(&format!("SHOW CREATE TABLE {}.{}", quoted(database), quoted(name))).await {
            Ok(answer) => {
                let keys = acting(answer.text(0, "Create Table").unwrap_or_default());
                told.extend(keys.map(|key| warning(database, name, &key)));
            }
            // Said where the table is tried.
            Err(e) if e.is_access_denied() => {}
            // It was dropped since the catalog was read.
            Err(e) if e.server_error().is_some_and(|e| matches!(e.code, 1049 | 1146)) => {}
            Err(e) => return Err(e),
        }
    }
    Ok(told)
}

async fn may_have_keys<'t>(
    connection: &mut Connection,
    tables: &[(&'t str, &'t str)],
) -> Result<Vec<(&'t str, &'t str)>, Error> {
    if tables.len() <= ONE_BY_ONE || !connection.version().is_at_least(Flavor::MySql, (8, 0, 0)) {
        return Ok(tables.to_vec());
    }
    let children = format!(
        "SELECT DISTINCT TABLE_NAME AS t FROM information_schema.KEY_COLUMN_USAGE WHERE {} AND REFERENCED_TABLE_NAME IS NOT NULL",
        among("TABLE_SCHEMA", tables.iter().map(|table| table.0))
    );
    let rows = connection.query_all(&children).await?;
    let children: BTreeSet<_> = (0..rows.len()).filter_map(|row| rows.text(row, "t")).map(str::to_lowercase).collect();
    Ok(tables.iter().copied().filter(|(_, name)| children.contains(&name.to_lowercase())).collect())
}

/// From 9.6 on the SQL layer carries out what a foreign key asks for, and logs it; InnoDB, which did before, does not. The
/// setting that brings the old way back is not there on older servers.
fn are_logged(native: &str) -> bool {
    native.eq_ignore_ascii_case("OFF") || native == "0"
}

/// The foreign keys of a CREATE TABLE, as the server writes it, that do something. Each stands on a line of its own, and no text that
/// someone wrote has a line's end in it.
fn acting(create: &str) -> impl Iterator<Item = Key> + '_ {
    create.lines().filter_map(|line| {
        let (name, key) = line.strip_prefix("  CONSTRAINT `")?.split_once("` FOREIGN KEY (")?;
        let (_, actions) = key.rsplit_once("`)")?;
        let acts = |action: &&str| ["CASCADE", "SET NULL", "SET DEFAULT"].iter().any(|does| action.ends_with(does));
        let actions = actions.trim_end_matches(',').split(" ON ").map(str::trim).filter(acts);
        let actions = actions.map(|action| format!("ON {action}")).collect::<Vec<_>>().join(" ");
        (!actions.is_empty()).then(|| Key { name: name.replace("``", "`"), actions })
    })
}

fn warning(database: &str, table: &str, Key { name, actions }: &Key) -> String {
    format!(
        "the foreign key {name} of {database}.{table} is {actions}. This server does not write cascaded changes to \
         the binlog, so they are not replicated and the target will differ from the source. Use RESTRICT and change \
         the rows explicitly, or use MySQL 9.6 or later with innodb_native_foreign_keys off"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Conformance: E16
    #[test]
    fn foreign_keys_that_do_something_are_found_in_the_tables_statement() {
        let create = "CREATE TABLE `items` (\n  `id` int NOT NULL COMMENT 'CONSTRAINT `x` FOREIGN KEY (`id`) ON DELETE CASCADE',\n  \
                      PRIMARY KEY (`id`),\n  \
                      CONSTRAINT `both` FOREIGN KEY (`a`, `b`) REFERENCES `other`.`p` (`a`, `b`) ON DELETE SET NULL ON UPDATE CASCADE,\n  \
                      CONSTRAINT `fk``1` FOREIGN KEY (`id`) REFERENCES `p` (`id`) ON DELETE CASCADE ON UPDATE NO ACTION,\n  \
                      CONSTRAINT `none` FOREIGN KEY (`id`) REFERENCES `on delete cascade` (`id`),\n  \
                      CONSTRAINT `check` CHECK (`id` > 0)\n) ENGINE=InnoDB";
        let keys: Vec<(String, String)> = acting(create).map(|key| (key.name, key.actions)).collect();
        let key = |name: &str, actions: &str| (name.to_owned(), actions.to_owned());
        assert_eq!(keys, [key("both", "ON DELETE SET NULL ON UPDATE CASCADE"), key("fk`1", "ON DELETE CASCADE")]);
    }

    #[test]
    fn the_setting_tells_who_carries_them_out() {
        for (native, logged) in [("", false), ("ON", false), ("OFF", true), ("0", true)] {
            assert_eq!(are_logged(native), logged, "{native}");
        }
    }
}
