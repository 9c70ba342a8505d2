//! Implements `--format sql` and `--format undo`. The statements wait in a temporary file until the whole range is known
//! to be exact. Only then is anything printed.

mod obstacles;
mod spool;
mod statement;

use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;

use millstream_binlog::event::Query;
use millstream_binlog::internal::text::folded_name;
use millstream_binlog::internal::token::Tokens;
use millstream_binlog::reader::{Table, TableRows, Xid};
use millstream_binlog::sql::{SESSION, TableChange};
use millstream_binlog::{Item, Outcome};
use millstream_wire::ConnectOptions;

use crate::cli::binlog::Place;
use crate::cli::binlog::catalog::Need;
use crate::cli::binlog::error::Error;
use crate::cli::binlog::text::Escaped;
use crate::cli::binlog::when::When;
use crate::name::QualifiedName;
use crate::schema::ddl::{self, Classified};
use crate::schema::secret::without_literals;
use crate::text::width;
use obstacles::Use;
use spool::Spool;
use statement::{Decoded, Statements};

/// The maximum width of a statement in a message.
const SHOWN: usize = 100;
/// The smallest default of `max_allowed_packet`.
const USUAL_PACKET: usize = 16 << 20;
/// Commits only if no statement has failed. `source` and `mysql --force` continue after an error.
const END: &str = "SET @ms_end = IF(@ms_error IS NULL, 'COMMIT', 'DO 0'); PREPARE ms_end FROM @ms_end; EXECUTE ms_end;
ROLLBACK; SET foreign_key_checks = 1, autocommit = 1;
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Replay,
    Undo,
}

/// Where an item is, and whether the filters select it.
#[derive(Clone, Copy)]
pub(crate) struct Seen<'a> {
    pub(crate) place: Place<'a>,
    pub(crate) is_selected: bool,
}

impl Seen<'_> {
    fn inexact(&self, why: &str) -> Error {
        Error::Inexact(format!("{}:{}: {why}", self.place.name(), self.place.offset))
    }
}

pub(crate) struct Script {
    direction: Direction,
    has_server: bool,
    /// The statements of the committed transactions, and then those of the open one.
    spool: Spool,
    /// Where the open transaction begins in `spool`.
    committed: u64,
    /// The comment that identifies the open transaction.
    heading: String,
    /// Whether the filters have selected the start of the open transaction.
    is_whole: bool,
    savepoints: Vec<(String, u64)>,
    /// The statements of undecided XA transactions.
    prepared: Spool,
    undecided: BTreeMap<Xid, Range<u64>>,
    /// What the statements do to each table.
    uses: BTreeMap<QualifiedName, Use>,
    statements: Statements,
    /// The length of the longest statement.
    longest: usize,
}

impl Script {
    pub(crate) fn new(direction: Direction, has_server: bool) -> Result<Self, Error> {
        Ok(Self {
            direction,
            has_server,
            spool: Spool::new(direction)?,
            committed: 0,
            heading: String::new(),
            is_whole: false,
            savepoints: Vec::new(),
            prepared: Spool::new(direction)?,
            undecided: BTreeMap::new(),
            uses: BTreeMap::new(),
            statements: Statements::default(),
            longest: 0,
        })
    }

    pub(crate) fn need(&self, table: &Table, is_shown: bool) -> Need {
        if is_shown && self.lack(table).is_some() { Need::Essential } else { Need::Generated }
    }

    /// Why no statement can be written for the table.
    fn lack(&self, table: &Table) -> Option<&'static str> {
        match (table.has_names(), self.has_server) {
            (false, false) => Some("the binlog has no column names. Add --names-from with the server's URL"),
            (false, true) => Some("the column names are unknown"),
            // The undo is meant for today's table.
            (true, true) if self.direction == Direction::Undo && table.is_generated(0).is_none() => {
                Some("the table's definition may have changed since")
            }
            (true, _) => None,
        }
    }

    pub(crate) fn take(&mut self, item: Item<'_>, seen: Seen<'_>) -> Result<(), Error> {
        match item {
            Item::Begin { gtid, commit_micros, .. } => {
                self.roll_back()?;
                self.is_whole = seen.is_selected;
                if seen.is_selected {
                    let gtid = gtid.map(|gtid| format!(", {gtid}")).unwrap_or_default();
                    let file = Escaped(seen.place.name().as_bytes());
                    self.heading = format!("-- {file}:{}, {}{gtid}\n", seen.place.offset, When(commit_micros));
                }
                Ok(())
            }
            Item::Rows(rows) if seen.is_selected => self.rows(rows, seen),
            Item::Statement(query) => self.statement(&query, seen),
            Item::Savepoint(name) => {
                let name = folded_name(&name);
                self.savepoints.retain(|(other, _)| *other != name);
                self.savepoints.push((name, self.spool.len()));
                Ok(())
            }
            Item::RollbackTo(name) if self.has_open_rows() => self.roll_back_to(&folded_name(&name), seen),
            Item::End { outcome, .. } => self.end(outcome, seen),
            Item::Incident { .. } if seen.is_selected => {
                Err(seen.inexact("the server reports that changes are missing"))
            }
            _ => Ok(()),
        }
    }

    fn has_open_rows(&self) -> bool {
        self.spool.len() > self.committed
    }

    fn rows(&mut self, rows: TableRows<'_>, seen: Seen<'_>) -> Result<(), Error> {
        let table = rows.table();
        let inexact = |why: &str| seen.inexact(&format!("{table}: {why}"));
        if let Some(why) = self.lack(table) {
            return Err(inexact(why));
        }

        let mut changes = rows.changes().map_err(|e| seen.place.error(None, e))?;
        let may_cascade = changes.may_cascade();
        let used = self.uses.entry(QualifiedName::new(table.database(), table.name())).or_default();
        self.statements.begin(table).map_err(|e| seen.place.error(None, e))?;

        while let Some(change) = changes.next().map_err(|e| seen.place.error(None, e))? {
            let change = Decoded::new(&change).map_err(inexact)?;
            used.add(&change, self.direction, may_cascade);
            if self.direction == Direction::Replay && self.spool.len() == self.committed {
                self.spool.push(self.heading.as_bytes())?;
            }

            let statement = self.statements.of(&change, self.direction).map_err(|why| inexact(&why))?;
            self.longest = self.longest.max(statement.len());
            self.spool.push(statement)?;
        }
        Ok(())
    }

    fn statement(&self, query: &Query<'_>, seen: Seen<'_>) -> Result<(), Error> {
        let is_used = |name: &QualifiedName, change: &TableChange| {
            let is_same = |one: &str, other: &str| folded_name(one) == folded_name(other);
            change.tables().any(|it| is_same(&it.database, &name.database) && is_same(&it.table, &name.table))
        };
        let alters_used_table = || {
            let mut changes = query.table_changes().unwrap_or_default();
            changes.retain(|change| !matches!(change, TableChange::Alter { keeps_columns: true, .. }));
            changes.iter().any(|change| self.uses.keys().any(|name| is_used(name, change)))
        };

        let drops_foreign_key = || {
            let sql = ddl::statement_text(query);
            self.uses.values().any(Use::may_have_cascaded) && has_drop_of_constraint(Tokens::new(&sql, 0, true))
        };

        let why = match ddl::classify_query(query) {
            _ if drops_foreign_key() => {
                "that key may have cascaded earlier changes. If it has not, stop before this statement"
            }
            Classified::Skip(_) => return Ok(()),
            Classified::Dml { .. } if seen.is_selected => {
                "a change was logged without its rows, because binlog_format is not ROW. Narrow the range or --table"
            }
            _ if seen.is_selected => "the range has a schema change. Narrow the range or --table",
            _ if self.direction == Direction::Undo && alters_used_table() => "a later statement changes the table",
            _ => return Ok(()),
        };
        let shown = width::cut(&String::from_utf8_lossy(&without_literals(&ddl::statement_text(query))), SHOWN);
        Err(seen.inexact(&format!("`{shown}`: {why}")))
    }

    /// Discards the open transaction.
    pub(crate) fn roll_back(&mut self) -> Result<(), Error> {
        self.savepoints.clear();
        self.heading.clear();
        self.is_whole = false;
        self.spool.truncate(self.committed)
    }

    fn roll_back_to(&mut self, name: &str, seen: Seen<'_>) -> Result<(), Error> {
        // The server also ignores accents.
        let at = self.savepoints.iter().rposition(|(other, _)| other == name || !other.is_ascii() || !name.is_ascii());
        let found = at.and_then(|at| Some((at, self.savepoints.get(at).filter(|(other, _)| other == name)?.1)));
        let (at, length) = found.ok_or_else(|| seen.inexact("the savepoint of a ROLLBACK TO cannot be told"))?;

        self.savepoints.truncate(at.saturating_add(1));
        self.spool.truncate(length)
    }

    fn end(&mut self, outcome: Outcome, seen: Seen<'_>) -> Result<(), Error> {
        if self.direction == Direction::Undo && self.has_open_rows() {
            self.spool.push(self.heading.as_bytes())?;
        }

        match outcome {
            Outcome::Commit => self.committed = self.spool.len(),
            Outcome::XaPrepare(xid) if self.is_whole || self.has_open_rows() => {
                let start = self.prepared.len();
                self.spool.copy(self.committed..self.spool.len(), &mut self.prepared)?;
                self.undecided.insert(xid, start..self.prepared.len());
            }
            Outcome::XaCommit(xid) if seen.is_selected => {
                let why = "an XA transaction is committed in the range, but was prepared outside it. Widen the range";
                let statements = self.undecided.remove(&xid).ok_or_else(|| seen.inexact(why))?;
                self.prepared.copy(statements, &mut self.spool)?;
                self.committed = self.spool.len();
            }
            Outcome::XaRollback(xid) => drop(self.undecided.remove(&xid)),
            _ => {}
        }

        if self.undecided.is_empty() {
            self.prepared.truncate(0)?;
        }
        self.roll_back()
    }

    /// Fails if the server has a foreign key or a trigger with which the statements would not be exact.
    pub(crate) async fn check(&self, server: &ConnectOptions) -> Result<(), Error> {
        match obstacles::find(server, &self.uses).await {
            Ok(found) => found.map_or(Ok(()), |obstacle| Err(Error::Inexact(obstacle))),
            Err(e) => Err(Error::Inexact(format!("cannot read the foreign keys and triggers: {e}"))),
        }
    }

    pub(crate) fn print(mut self, out: &mut impl Write, notes: &mut Vec<String>) -> Result<(), Error> {
        if self.has_open_rows() {
            return Err(Error::Inexact(
                "the input ends inside a transaction. Stop before it, or after its commit".to_owned(),
            ));
        }
        let omitted = self.undecided.iter().filter(|(_, statements)| !statements.is_empty());
        notes.extend(
            omitted.map(|(xid, _)| format!("the XA transaction {xid} is omitted: its commit is not in the range")),
        );
        if self.longest > USUAL_PACKET {
            notes.push(format!("the client and the server need a max_allowed_packet above {}", self.longest));
        }
        if self.committed == 0 {
            notes.push("no committed row change is selected".to_owned());
            return Ok(());
        }

        writeln!(out, "{SESSION}, foreign_key_checks = 0, autocommit = 0, @ms_error = NULL;")?;
        for guard in obstacles::guards(&self.uses) {
            writeln!(out, "{guard}")?;
        }
        self.spool.print(out)?;
        Ok(out.write_all(END.as_bytes())?)
    }
}

fn has_drop_of_constraint(tokens: Tokens<'_>) -> bool {
    let mut pairs = tokens.clone().zip(tokens.skip(1));
    pairs.any(|(first, second)| first.is_word("DROP") && (second.is_word("FOREIGN") || second.is_word("CONSTRAINT")))
}
