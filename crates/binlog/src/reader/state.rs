//! Interprets decoded events: finds the boundaries of transactions, and the table of each row event.

use super::changes::{Encoded, TableRows};
use super::control::{Control, Outcome};
use super::ddl::Ddl;
use super::item::Item;
use super::progress::Progress;
use super::resume::ResumePoint;
use super::table::Tables;
use crate::error::Error;
use crate::event::{Event, EventBody, Inflater, Query, TwoPhaseAlter};
use crate::gtid::AnyGtid;

#[derive(Clone, Copy, Debug, Default)]
struct Transaction {
    gtid: Option<AnyGtid>,
    commit_micros: u64,
    /// Whether its first statement ends it, because it has no BEGIN.
    is_standalone: bool,
    /// Whether it is a step of a two-phase ALTER that leaves the table unchanged.
    has_no_effect: bool,
    /// Whether it has rows or statements so far.
    has_changes: bool,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) progress: Progress,
    /// The end of a transaction that has no event of its own, and is reported next.
    pub(super) implied_end: Option<Outcome>,
    open: Option<Transaction>,
    /// The time of the current event, in Unix microseconds.
    micros: u64,
    pub(super) tables: Tables,
}

impl State {
    pub(super) fn new(start: ResumePoint) -> Self {
        Self { progress: Progress::new(start), implied_end: None, open: None, micros: 0, tables: Tables::default() }
    }

    /// Prepares for an event that is not inside a compressed transaction.
    pub(super) fn arrive(&mut self, event: &Event<'_>) {
        self.progress.follow(event);
        self.micros = match &event.body {
            EventBody::Gtid(start) if start.immediate_commit_micros > 0 => start.immediate_commit_micros,
            _ => u64::from(event.header.timestamp).saturating_mul(1_000_000),
        };

        let interrupts = match &event.body {
            EventBody::Gtid(_) | EventBody::MariaGtid(_) => true,
            // Only the first file after a start of the server has a creation time.
            EventBody::FormatDescription(format) => format.created != 0,
            _ => false,
        };
        if interrupts && self.open.is_some() {
            self.implied_end.get_or_insert(Outcome::Interrupted);
        }
    }

    /// Returns the event's item. A compressed statement is replaced in `event`.
    pub(super) fn item<'a>(&'a mut self, event: &mut Event<'a>, inflater: &'a mut Inflater) -> Result<Item<'a>, Error> {
        match event.body {
            EventBody::Gtid(start) => Ok(self.begin(Transaction {
                gtid: start.gtid.map(AnyGtid::MySql),
                is_standalone: true,
                ..Transaction::default()
            })),
            EventBody::MariaGtid(start) => {
                // The end of the previous transaction may have had no position.
                self.progress.mark_boundary(event.header.length);
                Ok(self.begin(Transaction {
                    gtid: Some(AnyGtid::Maria(start.gtid)),
                    is_standalone: start.is_standalone(),
                    has_no_effect: matches!(start.alter, Some(TwoPhaseAlter::Start | TwoPhaseAlter::Rollback { .. })),
                    ..Transaction::default()
                }))
            }
            EventBody::TableMap(map) => self.tables.define(&map, self.progress.place()).map(Item::Table),
            EventBody::Rows(rows) => self.rows(rows.table_id, rows.is_statement_end(), Encoded::Plain(rows)),
            EventBody::CompressedRows(rows) => {
                self.rows(rows.table_id(), rows.is_statement_end(), Encoded::Compressed(rows, inflater))
            }
            EventBody::Query(query) | EventBody::ExecuteLoadQuery(query) => self.statement(query),
            EventBody::CompressedQuery(packed) => {
                let query = packed.open(inflater)?;
                event.body = EventBody::Query(query);
                self.statement(query)
            }
            EventBody::XaPrepare(xa) if !xa.one_phase => self.end(Outcome::XaPrepare(xa.xid.into())),
            EventBody::Xid(_) | EventBody::XaPrepare(_) => self.end(Outcome::Commit),
            EventBody::Incident { message, .. } => {
                self.outdate_descriptions();
                self.implied_end = self.open.is_some_and(|open| open.is_standalone).then_some(Outcome::Commit);
                Ok(Item::Incident { message })
            }
            EventBody::FormatDescription(_) => {
                // A restarted server uses the same ids for other tables.
                self.tables.evict();
                Ok(Item::Other)
            }
            EventBody::Rotate(_) | EventBody::Heartbeat(_) if self.open.is_none() && self.progress.mark_boundary(0) => {
                let descriptions = self.tables.history.report(self.progress.resume_version());
                Ok(Item::Progress { resume: self.progress.resume_point(), descriptions })
            }
            _ => Ok(Item::Other),
        }
    }

    /// Call this where statements may be missing from what the reader sees.
    pub(super) fn outdate_descriptions(&mut self) {
        self.tables.history.outdate(self.progress.next_version(), None, |_| true);
    }

    fn begin<'a>(&mut self, transaction: Transaction) -> Item<'a> {
        self.open = Some(Transaction { commit_micros: self.micros, ..transaction });
        Item::Begin { gtid: transaction.gtid, commit_micros: self.micros }
    }

    pub(super) fn end(&mut self, outcome: Outcome) -> Result<Item<'_>, Error> {
        let is_empty = self.open.is_some_and(|open| !open.has_changes);
        let commit_micros = self.open.map_or(self.micros, |open| open.commit_micros);
        let gtid = self.open.take().and_then(|open| open.gtid);
        self.tables.end_transaction();
        self.progress.end(&outcome, gtid, is_empty)?;
        if matches!(outcome, Outcome::XaCommit(_) | Outcome::XaRollback(_)) && !self.progress.has_undecided_xa() {
            self.tables.history.discard_awaited();
        }
        Ok(Item::End {
            outcome,
            gtid,
            commit_micros,
            position: self.progress.position(),
            resume: self.progress.resume_point(),
            descriptions: self.tables.history.report(self.progress.resume_version()),
        })
    }

    fn rows<'a>(&'a mut self, table_id: u64, is_last: bool, encoded: Encoded<'a>) -> Result<Item<'a>, Error> {
        if let Some(open) = &mut self.open {
            open.has_changes = true;
        }
        if is_last {
            self.tables.end_statement();
        }
        let table =
            self.tables.get(table_id).ok_or_else(|| Error::no_table(table_id, self.progress.position().to_string()))?;
        Ok(Item::Rows(TableRows { table, encoded }))
    }

    fn statement<'a>(&'a mut self, query: Query<'a>) -> Result<Item<'a>, Error> {
        Ok(match (Control::parse(query.sql), &mut self.open) {
            (Some(Control::Begin), None) => self.begin(Transaction::default()),
            (Some(Control::Begin), Some(open)) => {
                open.is_standalone = false;
                Item::Other
            }
            (Some(Control::XaEnd), _) => Item::Other,
            (Some(Control::Savepoint(name)), _) => Item::Savepoint(name),
            (Some(Control::RollbackTo(name)), _) => Item::RollbackTo(name),
            (Some(Control::End(outcome)), _) => return self.end(outcome),
            (None, open) => {
                if let Some(open) = open {
                    open.has_changes = true;
                }
                self.implied_end = open.is_none_or(|open| open.is_standalone).then_some(Outcome::Commit);
                if open.is_some_and(|open| open.has_no_effect) {
                    return Ok(Item::Other);
                }

                if let Some(ddl) = Ddl::of(&query) {
                    let version = self.progress.next_version();
                    let id = self.progress.statement_id(open.and_then(|open| open.gtid));
                    self.tables.history.outdate(version, id, |schema| ddl.may_change(&schema.database, &schema.table));
                }
                Item::Statement(query)
            }
        })
    }
}
