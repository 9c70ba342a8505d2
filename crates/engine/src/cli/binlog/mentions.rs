//! Decides whether a statement concerns a table that `--table` selects. In doubt, it does.

use millstream_binlog::event::Query;
use millstream_binlog::internal::cursor::Cursor;
use millstream_binlog::internal::token::{Token, Tokens};
use millstream_binlog::sql::TableChange;

use crate::cli::binlog::filter::TableFilter;
use crate::schema::ddl::{self, Classified, Verdict};

/// Whether the statement changes or names a selected table, or may write to one through a trigger or a view.
pub(crate) fn concerns(query: &Query<'_>, classified: &Classified, tables: &TableFilter) -> bool {
    let database = String::from_utf8_lossy(query.schema);
    if matches!(ddl::concerns(classified, &database, tables), Verdict::Stop(_)) {
        return true;
    }

    let changes = query.table_changes().unwrap_or_default();
    if changes.iter().flat_map(TableChange::tables).any(|name| tables.names(&name.database, &name.table)) {
        return true;
    }

    let sql = ddl::statement_text(query);
    let mentions = mentions(Tokens::new(&sql, query.status.sql_mode().unwrap_or(0), true));
    // In a foreign key or a trigger, a plain name belongs to the database of the table or trigger.
    let mut databases = Vec::from_iter(mentions.iter().filter_map(|it| it.qualifier.as_deref()).chain([&*database]));
    databases.sort_unstable();
    databases.dedup();
    databases.retain(|database| tables.names_database(database));

    mentions.iter().any(|mention| {
        let is_selected = |database: &str| match changes.is_empty() || mention.is_table {
            true => tables.names(database, &mention.name),
            // `db.*` would match every word of the DDL for an excluded table.
            false => tables.names_explicitly(database, &mention.name),
        };
        match &mention.qualifier {
            Some(database) => is_selected(database),
            None => databases.iter().any(|database| is_selected(database)),
        }
    })
}

/// Whether the statement is DDL for tables that are not selected, as a copy of a selected one is.
pub(crate) fn changes_only_others(query: &Query<'_>, tables: &TableFilter) -> bool {
    let is_of_others = |change: &TableChange| {
        !matches!(change, TableChange::DropDatabase(_))
            && change.tables().all(|name| !tables.names(&name.database, &name.table))
    };
    query.table_changes().is_some_and(|changes| !changes.is_empty() && changes.iter().all(is_of_others))
}

/// An identifier or keyword.
struct Mention {
    qualifier: Option<String>,
    name: String,
    /// Whether it follows a keyword with which DDL refers to another table.
    is_table: bool,
}

fn mentions(tokens: Tokens<'_>) -> Vec<Mention> {
    let mut c = Cursor::new(tokens);
    let mut mentions = Vec::new();
    while c.peek().is_some() {
        let is_table = c.take_any(&["REFERENCES", "LIKE", "FROM", "JOIN"]);
        if !matches!(c.peek(), Some(Token::Word(_) | Token::Name(_))) {
            c.next();
            continue;
        }

        // Each part of `a.b.c` can be a table.
        let mut qualifier = None;
        while let Some(name) = c.name() {
            let has_more = c.take_symbol(b'.');
            mentions.push(Mention { qualifier, name: name.clone(), is_table: is_table && !has_more });
            qualifier = Some(name);
            if !has_more {
                break;
            }
        }
    }
    mentions
}
