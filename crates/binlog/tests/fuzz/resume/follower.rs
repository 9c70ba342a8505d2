//! A program that uses the reader as its documentation says, and records where it could have been killed.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::event::EventBody;
use millstream_binlog::reader::{Descriptions, Table, Xid};
use millstream_binlog::{BinlogReader, Item, Outcome, ResumePoint};

use super::binlog::{Binlog, Group, TABLES};
use super::dump::Sent;

/// The tables that have been looked up, each with the number of ALTERs before the lookup.
pub(super) type Known = BTreeSet<(usize, usize)>;

/// What a program has stored and delivered at some moment.
pub(super) struct Checkpoint {
    pub(super) point: String,
    /// `None` if the point is from `resume_point` and not from an item.
    pub(super) descriptions: Option<String>,
    /// The number of committed changes so far.
    pub(super) delivered: usize,
    /// The number of groups that have ended.
    pub(super) ended: usize,
    pub(super) known: Known,
}

/// What the program has seen.
#[derive(Default)]
pub(super) struct Follower {
    pub(super) committed: Vec<String>,
    pub(super) outcomes: Vec<String>,
    pub(super) checkpoints: Vec<Checkpoint>,
    known: Known,
    open: Vec<String>,
    savepoint: usize,
    prepared: BTreeMap<Xid, Vec<String>>,
    descriptions: String,
}

impl Follower {
    /// Reads all events. The tables in `known` must need no lookup.
    pub(super) fn run(log: &Binlog, events: &[Sent<'_>], start: &str, descriptions: &str, known: Known) -> Self {
        let mut reader = BinlogReader::new(start.parse::<ResumePoint>().unwrap());
        reader.restore_descriptions(descriptions).unwrap();
        let mut follower = Self { known, ..Self::default() };

        let mut last_point = reader.resume_point().clone();
        for event in events {
            let mut items = reader.read(&event.raw).unwrap();
            while let Some(entry) = items.next_entry().unwrap() {
                let item = entry.item;
                if let (Item::Begin { gtid, .. }, Some(first)) = (&item, entry.event) {
                    let group = &log.groups[event.group.unwrap()];
                    assert_eq!(gtid.map(|gtid| gtid.to_string()).as_ref(), group.gtid.as_ref().map(|(_, text)| text));
                    check_details(&first.body, group);
                }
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
        let index = index_of(table);
        assert!(self.known.insert((index, alters[index])), "the reader has forgotten {table}");
        table.set_catalog(&catalog(alters[index])).unwrap();
    }

    fn end(&mut self, outcome: Outcome) {
        self.outcomes.push(outcome.to_string());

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
        let known = self.known.clone();
        self.checkpoints.push(Checkpoint { point: point.to_string(), descriptions, delivered, ended, known });
    }
}

pub(super) fn index_of(table: &Table) -> usize {
    table.name()[1..].parse().unwrap()
}

/// The catalog's rows for a table that has been altered this often.
pub(super) fn catalog(alters: usize) -> [Vec<Option<String>>; 1] {
    let mut row = [&format!("c{alters}"), "NO", "int", "int"].map(|text| Some(text.to_owned())).to_vec();
    row.resize(12, None);
    [row]
}

fn check_details(body: &EventBody<'_>, group: &Group) {
    match body {
        EventBody::Gtid(event) => {
            let n = group.detail.unwrap_or(0);
            assert_eq!([event.last_committed, event.sequence_number], [n.cast_signed(); 2]);
            assert_eq!([event.immediate_commit_micros, event.transaction_length], [n; 2]);
            assert_eq!(event.original_commit_micros, n / 2);
        }
        EventBody::MariaGtid(event) => {
            assert_eq!((event.commit_id, event.thread_id), (group.detail, group.detail.map(|n| n as u32)));
            assert!(event.xid.is_none_or(|xid| !group.is_complete() || group.outcome.ends_with(&xid.to_string())));
        }
        _ => {}
    }
}
