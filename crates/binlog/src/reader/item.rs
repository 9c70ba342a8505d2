use super::changes::TableRows;
use super::control::Outcome;
use super::history::Descriptions;
use super::resume::ResumePoint;
use super::table::Table;
use crate::event::{Event, Query};
use crate::gtid::AnyGtid;
use crate::position::Position;

/// What an event means.
#[derive(Debug)]
#[non_exhaustive]
pub enum Item<'a> {
    /// A transaction begins. In a binlog without GTID events, a DDL statement has an `End` but no `Begin`.
    #[non_exhaustive]
    Begin {
        /// `None` if the server assigns no GTIDs.
        gtid: Option<AnyGtid>,
        /// When it was committed on this server, in Unix microseconds. MariaDB and MySQL before 8.0 log only the second
        /// in which a statement began, such as COMMIT. With autocommit, that can be long before the commit.
        commit_micros: u64,
    },
    /// Rows of this table may follow. If it [needs the catalog](Table::needs_catalog), supply it now.
    Table(&'a mut Table),
    /// Changed rows. Whether they are committed is known only at the `End`.
    Rows(TableRows<'a>),
    /// DDL, including TRUNCATE. Unless `binlog_format` is ROW, also DML, whose rows are not in the binlog.
    ///
    /// Also account statements, which can contain passwords. Print [`Query::text`], which hides them.
    Statement(Query<'a>),
    /// SAVEPOINT, with its unquoted name. The server ignores case and accents in these names.
    Savepoint(String),
    /// ROLLBACK TO: the changes to transactional tables since the last savepoint of this name are undone.
    RollbackTo(String),
    /// A transaction ends.
    #[non_exhaustive]
    End {
        /// What happens to its changes.
        outcome: Outcome,
        /// `None` if the server assigns no GTIDs.
        gtid: Option<AnyGtid>,
        /// As in [`Begin`](Self::Begin).
        commit_micros: u64,
        /// How far the binlog has been read. It is not always safe to resume from there.
        position: &'a Position,
        /// Store this after you have processed the transaction.
        resume: &'a ResumePoint,
        /// The tables at `resume`, unless they are the same as the last time. Store them with it, or before it.
        descriptions: Option<Descriptions<'a>>,
    },
    /// The resume point has advanced between transactions. Store it, or an idle server may purge the stored one's file.
    #[non_exhaustive]
    Progress {
        /// The new resume point.
        resume: &'a ResumePoint,
        /// The tables at `resume`, unless they are the same as the last time. Store them with it, or before it.
        descriptions: Option<Descriptions<'a>>,
    },
    /// The server reports that changes are missing from the binlog, so its data must be copied again. Only
    /// [`next_entry`](super::Items::next_entry) returns this item. [`next`](super::Items::next) returns an error.
    #[non_exhaustive]
    Incident {
        /// The server's explanation.
        message: &'a [u8],
    },
    /// An event that needs no action.
    Other,
}

/// An item and the event that it comes from.
#[derive(Debug)]
#[non_exhaustive]
pub struct Entry<'a> {
    /// The item.
    pub item: Item<'a>,
    /// Each event appears once. `None` for the end of a transaction that has no event of its own, as after DDL.
    pub event: Option<Event<'a>>,
    /// Whether the event is inside a compressed transaction.
    pub is_inner: bool,
}
