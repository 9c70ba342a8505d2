//! A program that is behind the server, so that the catalog can be ahead of its rows.

use millstream_binlog::reader::Lookahead;
use millstream_binlog::{BinlogReader, Item, Position, ResumePoint};
use millstream_wire::DumpStart;

use super::binlog::Binlog;
use super::dump::{self, Sent};
use super::follower::{catalog, index_of};

/// The server is `lead` groups ahead of the reader. A lookup must fail exactly if the table has been altered since.
pub(super) fn check(log: &Binlog, events: &[Sent<'_>], start: &str, lead: usize) {
    let mut reader = BinlogReader::new(start.parse::<ResumePoint>().unwrap());
    let mut lookahead = Lookahead::default();
    for event in events {
        let mut items = reader.read(&event.raw).unwrap();
        while let Some(item) = items.next().unwrap() {
            let Item::Table(table) = item else { continue };
            if !table.needs_catalog() {
                continue;
            }

            let group = event.group.unwrap();
            let unwritten = group + lead + 1;
            lookahead.begin(table, end_before(log, unwritten));
            // The first dump is killed.
            let mut limit = lead;
            while let Some(start) = lookahead.next_dump() {
                let DumpStart::Position { file, position } = start else { panic!("no position") };
                let later = dump::from_event(log, &file, position);
                let written = later.iter().take_while(|event| event.group.is_none_or(|group| group < unwritten));
                for event in written.take(limit) {
                    lookahead.read(&event.raw).unwrap();
                }
                limit = usize::MAX;
            }

            let then = log.groups[group].alters[index_of(table)];
            let today = log.groups.get(unwritten).map_or(log.alters, |group| group.alters)[index_of(table)];
            assert_eq!(
                lookahead.set_catalog(table, &catalog(today)).is_ok(),
                then == today,
                "{table} in group {group}"
            );
        }
    }
}

/// The end of the last group before `unwritten`.
fn end_before(log: &Binlog, unwritten: usize) -> Position {
    let events = log.files.iter().flat_map(|file| file.events.iter().map(move |event| (file, event)));
    let mut written = events.filter(|(_, event)| event.group.is_some_and(|group| group < unwritten));
    let (file, last) = written.next_back().unwrap();
    Position::new(file.name.as_str(), last.start + last.raw.len() as u64)
}
