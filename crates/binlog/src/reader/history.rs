//! Remembers table descriptions, and for which part of the binlog each one holds.
//!
//! A *version* counts the DDL statements that the reader has passed. The resume point can be at an earlier version than
//! the reader, so a description that a statement has outdated is kept until the resume point has passed it too.

use core::fmt;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::description::Description;
use crate::table::TableSchema;

/// The limit on current descriptions, and also on outdated ones. A table that loses its own is looked up again.
const MAX_DESCRIPTIONS: usize = 10_000;

#[derive(Debug)]
struct Known {
    description: Arc<Description>,
    /// The first version for which it is known to hold.
    since: u64,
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

        let known = Known { description: Arc::clone(description), since: version };
        self.by_layout.insert(description.layout.clone(), known);
        if self.by_layout.len() > MAX_DESCRIPTIONS {
            self.by_layout.pop_first();
        }
        self.changed = version;
        self.reported = None;
    }

    /// Records that the descriptions of some tables may not hold from `version` on.
    pub(super) fn outdate(&mut self, version: u64, is_affected: impl Fn(&TableSchema) -> bool) {
        for (_, known) in self.by_layout.extract_if(.., |_, known| is_affected(&known.description.schema)) {
            if self.outdated.len() < MAX_DESCRIPTIONS {
                self.outdated.push_back(Outdated { known, until: version });
            }
            self.changed = version;
            self.reported = None;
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

/// The catalog rows of the tables as they were at a resume point. See [table descriptions](super#table-descriptions).
///
/// Store them with `to_string`, and pass that text to
/// [`restore_descriptions`](super::BinlogReader::restore_descriptions). It is ASCII, with one line for each table.
/// They belong to the resume point of their item, and [`resume_point`](super::BinlogReader::resume_point) can be later.
#[derive(Clone, Copy, Debug)]
pub struct Descriptions<'a> {
    history: &'a History,
    version: u64,
}

impl fmt::Display for Descriptions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outdated = self.history.outdated.iter().map(|outdated| &outdated.known);
        for known in self.history.by_layout.values().chain(outdated) {
            if known.since <= self.version
                && let Some(line) = &known.description.line
            {
                writeln!(f, "{line}")?;
            }
        }
        Ok(())
    }
}
