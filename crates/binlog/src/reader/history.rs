//! Remembers table descriptions, and for which part of the binlog each one holds.
//!
//! A *version* counts the DDL statements that the reader has passed. The resume point can be at an earlier version than
//! the reader, so a description that a statement has outdated is kept until the resume point has passed it too.
//!
//! A reader that restarts there needs the later descriptions as well. Each is therefore stored with the last statement
//! before it, identified by its position or GTID. It takes effect when the new reader has passed that statement.

use core::fmt;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::description::{After, Description};
use super::resume::ResumePoint;
use crate::table::TableSchema;

/// The limit on current descriptions, and also on outdated and on awaited ones. A table that loses its own is
/// looked up again.
const MAX_DESCRIPTIONS: usize = 10_000;

#[derive(Debug)]
struct Known {
    description: Arc<Description>,
    /// The first version for which it is known to hold.
    since: u64,
    /// The statement that began that version, if one did.
    after: Option<ResumePoint>,
}

#[derive(Debug)]
struct Outdated {
    known: Known,
    /// The first version for which it may not hold.
    until: u64,
}

#[derive(Debug, Default)]
pub(super) struct History {
    by_layout: BTreeMap<Box<[u8]>, Known>,
    /// In the order of `until`.
    outdated: VecDeque<Outdated>,
    /// Restored descriptions, each with the statement that the reader has yet to pass.
    awaited: Vec<(ResumePoint, Arc<Description>)>,
    /// The statement that began the current version, if one did.
    last_statement: Option<ResumePoint>,
    /// The version of the latest change.
    changed: u64,
    /// The version that was last reported. `None` if something has changed since.
    reported: Option<u64>,
}

impl History {
    pub(super) fn get(&self, layout: &[u8]) -> Option<&Arc<Description>> {
        self.by_layout.get(layout).map(|known| &known.description)
    }

    pub(super) fn insert(&mut self, description: &Arc<Description>, version: u64) {
        if self.get(&description.layout).is_some_and(|known| Arc::ptr_eq(known, description)) {
            return;
        }

        let known = Known { description: Arc::clone(description), since: version, after: self.last_statement.clone() };
        self.by_layout.insert(description.layout.clone(), known);
        if self.by_layout.len() > MAX_DESCRIPTIONS {
            self.by_layout.pop_first();
        }
        self.changed = version;
        self.reported = None;
    }

    /// Adds a stored description, for a reader that has read nothing yet.
    pub(super) fn restore(&mut self, description: Description, after: Option<After>, start: &ResumePoint) {
        let description = Arc::new(description);
        match after {
            None => self.insert(&description, 0),
            Some(After::Passed(statement)) if start.includes(&statement) => self.insert(&description, 0),
            Some(_) if self.awaited.len() >= MAX_DESCRIPTIONS => {}
            Some(After::Passed(statement) | After::Ahead(statement)) => self.awaited.push((statement, description)),
        }
    }

    /// Gives up on the statements that have not come, as they may not after a failover.
    pub(super) fn discard_awaited(&mut self) {
        if !self.awaited.is_empty() {
            self.awaited = Vec::new();
            self.reported = None;
        }
    }

    /// Records that the descriptions of some tables may not hold from `version` on, which `statement` begins.
    pub(super) fn outdate(
        &mut self,
        version: u64,
        statement: Option<ResumePoint>,
        is_affected: impl Fn(&TableSchema) -> bool,
    ) {
        for (_, known) in self.by_layout.extract_if(.., |_, known| is_affected(&known.description.schema)) {
            if self.outdated.len() < MAX_DESCRIPTIONS {
                self.outdated.push_back(Outdated { known, until: version });
            }
            self.changed = version;
            self.reported = None;
        }

        let due = Vec::from_iter(self.awaited.extract_if(.., |(after, _)| statement.as_ref() == Some(after)));
        self.last_statement = statement;
        for (_, description) in due {
            self.insert(&description, version);
        }
    }

    /// Returns the descriptions for a resume point at `version`, unless the previous report still applies.
    pub(super) fn report(&mut self, version: u64) -> Option<Descriptions<'_>> {
        let previous = self.reported.replace(version);
        if previous.is_some_and(|previous| previous == version || previous >= self.changed) {
            return None;
        }

        while self.outdated.pop_front_if(|outdated| outdated.until <= version).is_some() {}
        Some(Descriptions { history: self, version })
    }
}

/// The catalog rows that a reader needs to restart at a resume point. See [table descriptions](super#table-descriptions).
///
/// Store them with `to_string`, and pass that text to
/// [`restore_descriptions`](super::BinlogReader::restore_descriptions). It is ASCII, with a line for each version of a table.
/// They belong to the resume point of their item, and [`resume_point`](super::BinlogReader::resume_point) can be later.
#[derive(Clone, Copy, Debug)]
pub struct Descriptions<'a> {
    history: &'a History,
    version: u64,
}

impl fmt::Display for Descriptions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outdated = self.history.outdated.iter().map(|outdated| &outdated.known);
        let known = outdated.chain(self.history.by_layout.values()).map(|known| {
            let statement = known.after.clone();
            if known.since <= self.version {
                known.description.stored(statement.map(After::Passed))
            } else {
                // Without its statement, it would take effect too early.
                known.description.stored(Some(After::Ahead(statement?)))
            }
        });
        let awaited = self.history.awaited.iter();
        let awaited = awaited.map(|(statement, description)| description.stored(Some(After::Ahead(statement.clone()))));
        known.chain(awaited).flatten().try_for_each(|line| writeln!(f, "{line}"))
    }
}
