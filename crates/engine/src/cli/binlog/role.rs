//! Classifies events by their role in a transaction.

use millstream_binlog::event::{Event, EventBody};

use crate::cli::binlog::filter::{AnyGtid, TableFilter};
use crate::cli::binlog::when::When;
use crate::schema::ddl::{self, Classified, SkipRule, Verdict};

/// The role of an event in its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// An event about the binlog itself, such as ROTATE. It is not part of any transaction.
    Log,
    /// An INCIDENT event, with which the server reports that changes are missing from the binlog.
    Incident,
    /// A GTID event. It ends any open transaction and begins a new one.
    Gtid,
    /// BEGIN, XA START.
    Begin,
    /// The compressed events of the transaction.
    Payload,
    /// An event that provides context for the following rows or statement, such as `TABLE_MAP`.
    Context,
    Rows,
    /// An SQL statement. The flag says whether it passes the table filter.
    Statement(bool),
    /// XA END, SAVEPOINT.
    Control,
    /// XID, COMMIT, ROLLBACK, XA PREPARE.
    End,
}

pub(crate) fn gtid_of(event: &Event<'_>) -> Option<AnyGtid> {
    match &event.body {
        EventBody::Gtid(gtid) => gtid.gtid.map(AnyGtid::MySql),
        EventBody::MariaGtid(gtid) => Some(AnyGtid::Maria(gtid.gtid)),
        _ => None,
    }
}

/// Returns the transaction's commit time if its first event records one, and otherwise the event header's timestamp.
pub(crate) fn transaction_time(event: &Event<'_>) -> When {
    match &event.body {
        EventBody::Gtid(gtid) if gtid.immediate_commit_micros > 0 => When(gtid.immediate_commit_micros),
        _ => When::from_seconds(event.header.timestamp),
    }
}

/// Returns the event's role and whether it ends its transaction. `open` is `None` outside a transaction, and otherwise
/// says whether BEGIN was seen. Without BEGIN, one statement is the whole transaction.
pub(crate) fn role(event: &Event<'_>, tables: Option<&TableFilter>, open: Option<bool>) -> (Role, bool) {
    match &event.body {
        EventBody::Gtid(_) => (Role::Gtid, false),
        EventBody::TransactionPayload(_) => (Role::Payload, false),
        EventBody::MariaGtid(_) => (Role::Gtid, false),
        EventBody::TableMap(_)
        | EventBody::RowsQuery(_)
        | EventBody::IntVar(_)
        | EventBody::Rand(_)
        | EventBody::UserVar(_) => (Role::Context, false),
        EventBody::Rows(_) | EventBody::CompressedRows(_) => (Role::Rows, false),
        EventBody::Ignored { rule: "load-data-block" } => (Role::Context, false),
        EventBody::Xid(_) | EventBody::XaPrepare(_) => (Role::End, true),
        EventBody::Incident { .. } => (Role::Incident, false),
        EventBody::ExecuteLoadQuery(query) | EventBody::Query(query) => match ddl::classify_query(query) {
            Classified::Begin | Classified::XaStart(_) => (Role::Begin, false),
            Classified::Commit | Classified::Rollback => (Role::End, true),
            Classified::XaCommit { .. } | Classified::XaRollback(_) => (Role::Control, true),
            Classified::XaEnd(_) | Classified::Savepoint => (Role::Control, false),
            statement => {
                let concerns = tables.is_none_or(|tables| concerns(&statement, query.schema, tables));
                (Role::Statement(concerns), open != Some(true))
            }
        },
        // An ignored event inside a transaction counts as part of it.
        EventBody::Ignored { .. } if open.is_some() && !event.header.is_artificial() => (Role::Context, false),
        _ => (Role::Log, false),
    }
}

/// Whether a statement may affect a table that the filter selects.
fn concerns(statement: &Classified, database: &[u8], tables: &TableFilter) -> bool {
    match ddl::concerns(statement, &String::from_utf8_lossy(database), tables) {
        Verdict::Stop(_) => true,
        Verdict::Skip(rule) => rule == SkipRule::NewTable,
    }
}
