//! Classifies events by how the filters treat them.

use millstream_binlog::event::{Event, EventBody};
use millstream_binlog::{Item, Outcome};

use crate::cli::binlog::filter::TableFilter;
use crate::cli::binlog::mentions::concerns;
use crate::schema::ddl::{self, Classified};

/// The role of an event in its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// An event about the binlog itself, such as ROTATE. It is not part of any transaction.
    Log,
    /// An INCIDENT event, with which the server reports that changes are missing from the binlog.
    Incident,
    /// GTID, BEGIN, XA START, and the wrapper of a compressed transaction.
    Head,
    /// An event that provides context for the following rows or statement, such as `TABLE_MAP`.
    Context,
    Rows,
    /// An SQL statement. The flag says whether it passes the table filter.
    Statement(bool),
    /// XA END, SAVEPOINT, and the end of the transaction.
    Control,
}

/// Returns the role of an event, given its item.
pub(crate) fn role(event: &Event<'_>, item: &Item<'_>, tables: Option<&TableFilter>, in_transaction: bool) -> Role {
    match (item, &event.body) {
        (Item::Begin { .. }, _) | (_, EventBody::TransactionPayload(_)) => Role::Head,
        // Its rows may be in an earlier file, so it is unknown whether they were shown.
        (Item::End { outcome: Outcome::XaCommit(_) | Outcome::XaRollback(_), .. }, _) => Role::Statement(true),
        (Item::End { .. }, _) => Role::Control,
        (Item::Rows(_), _) => Role::Rows,
        (Item::Table(_), _)
        | (_, EventBody::RowsQuery(_) | EventBody::IntVar(_) | EventBody::Rand(_) | EventBody::UserVar(_))
        | (_, EventBody::Ignored { rule: "load-data-block" }) => Role::Context,
        (_, EventBody::Incident { .. }) => Role::Incident,
        (_, EventBody::ExecuteLoadQuery(query) | EventBody::Query(query)) => match ddl::classify_query(query) {
            Classified::Begin | Classified::XaStart(_) => Role::Head,
            Classified::XaEnd(_) | Classified::Savepoint => Role::Control,
            statement => Role::Statement(tables.is_none_or(|tables| concerns(query, &statement, tables))),
        },
        // An ignored event inside a transaction counts as part of it.
        (_, EventBody::Ignored { .. }) if in_transaction && !event.header.is_artificial() => Role::Context,
        _ => Role::Log,
    }
}
