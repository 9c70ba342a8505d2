//! A program that uses the reader as its documentation says, and records where it could have been killed.

use std::collections::BTreeMap;

use millstream_binlog::reader::{Descriptions, Table, Xid};
use millstream_binlog::{BinlogReader, Item, Outcome, ResumePoint};

use super::binlog::{Binlog, TABLES};
use super::dump::Sent;

/// For each table, the number of ALTERs after which it was last looked up.
pub(super) type Known = [Option<usize>; TABLES];

/// What a program has stored and delivered at some moment.
pub(super) struct Checkpoint {
    pub(super) point: String,
    /// `None` if the point is from `resume_point` and not from an item.
    pub(super) descriptions: Option<String>,
    /// The number of committed changes so far.
    pub(super) delivered: usize,
    /// The number of groups that have ended.
    pub(super) ended: usize,
}

/// What the program has seen.
#[derive(Default)]
pub(super) struct Follower {
    pub(super) committed: Vec<String>,
    pub(super) outcomes: Vec<String>,
    pub(super) checkpoints: Vec<Checkpoint>,
    /// What it knew after each group.
    pub(super) known_after: Vec<Known>,
    known: Known,
    open: Vec<String>,
    savepoint: usize,
    prepared: BTreeMap<Xid, Vec<String>>,
    descriptions: String,
}

impl Follower {
    /// Reads all events. The tables in `known` must need no lookup until they are altered.
    pub(super) fn run(log: &Binlog, events: &[Sent<'_>], start: &str, descriptions: &str, known: Known) -> Self {
        let mut reader = BinlogReader::new(start.parse::<ResumePoint>().unwrap());
        reader.restore_descriptions(descriptions).unwrap();
        let mut follower = Self { known, ..Self::default() };

        let mut last_point = reader.resume_point().clone();
        for event in events {
            let mut items = reader.read(&event.raw).unwrap();
            while let Some(item) = items.next().unwrap() {
                if let Item::End { resume, .. } | Item::Progress { resume, .. } = item {
                    last_point = resume.clone();
                }
                follower.process(item, event.group.map(|group| log.groups[group].alters));
            }
            if *reader.resume_point() != last_point {
                last_point = reader.resume_point().clone();
                follower.checkpoint(&last_point, None);
            }
        }
        follower
    }

    fn process(&mut self, item: Item<'_>, alters: Option<[usize; TABLES]>) {
        match item {
            Item::Table(table) if table.needs_catalog() => self.look_up(table, alters.unwrap()),
            Item::Rows(rows) => {
                let mut changes = rows.changes().unwrap();
                while let Some(change) = changes.next().unwrap() {
                    self.open.push(change.to_string());
                }
            }
            Item::Savepoint(_) => self.savepoint = self.open.len(),
            Item::RollbackTo(_) => self.open.truncate(self.savepoint),
            Item::End { outcome, resume, descriptions, .. } => {
                self.end(outcome);
                self.store(resume, descriptions);
            }
            Item::Progress { resume, descriptions, .. } => self.store(resume, descriptions),
            _ => {}
        }
    }

    fn look_up(&mut self, table: &mut Table, alters: [usize; TABLES]) {
        let index: usize = table.name()[1..].parse().unwrap();
        assert_ne!(self.known[index], Some(alters[index]), "the reader has forgotten {table}");
        self.known[index] = Some(alters[index]);

        let name = format!("c{}", alters[index]);
        let mut row = vec![Some(&*name), Some("NO"), Some("int"), Some("int")];
        row.resize(12, None);
        table.set_catalog(&[row]).unwrap();
    }

    fn end(&mut self, outcome: Outcome) {
        self.outcomes.push(outcome.to_string());
        self.known_after.push(self.known);

        let changes = std::mem::take(&mut self.open);
        match outcome {
            Outcome::Commit => self.committed.extend(changes),
            Outcome::XaPrepare(xid) => drop(self.prepared.insert(xid, changes)),
            Outcome::XaCommit(xid) => self.committed.extend(self.prepared.remove(&xid).unwrap_or_default()),
            Outcome::XaRollback(xid) => drop(self.prepared.remove(&xid)),
            _ => {}
        }
    }

    fn store(&mut self, point: &ResumePoint, descriptions: Option<Descriptions<'_>>) {
        if let Some(descriptions) = descriptions {
            self.descriptions = descriptions.to_string();
        }
        self.checkpoint(point, Some(self.descriptions.clone()));
    }

    fn checkpoint(&mut self, point: &ResumePoint, descriptions: Option<String>) {
        let delivered = self.committed.len();
        let ended = self.outcomes.len();
        self.checkpoints.push(Checkpoint { point: point.to_string(), descriptions, delivered, ended });
    }
}
