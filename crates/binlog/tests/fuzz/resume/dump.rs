//! Sends a binlog from a resume point, as a server does. It reads the point's text without the parser.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::binlog::{Binlog, File};
use super::events::{ARTIFICIAL, Event};
use super::gtid::members_of_text;

pub(super) struct Sent<'a> {
    pub(super) raw: Cow<'a, [u8]>,
    pub(super) group: Option<usize>,
    /// Whether it is from a file with checksums.
    pub(super) has_checksum: bool,
}

/// The events as a program reads them from the files.
pub(super) fn files(log: &Binlog) -> Vec<Sent<'_>> {
    let mut sent = Vec::new();
    for file in &log.files {
        for event in &file.events {
            sent.push(Sent { raw: (&event.raw).into(), group: event.group, has_checksum: file.has_checksums });
        }
    }
    sent
}

/// Panics if a server would reject the point, or would start inside a transaction.
pub(super) fn from<'a>(log: &'a Binlog, point: &str) -> Vec<Sent<'a>> {
    let (kind, rest) = point.split_once(':').unwrap();
    let is_needed = match kind {
        "gtid" => needed_by_mysql(log, rest),
        "mariadb-gtid" => needed_by_mariadb(log, rest),
        name => return from_position(log, name, rest.parse().unwrap()),
    };

    let has_needed = |file: &File| file.events.iter().any(|event| event.group.is_some_and(|group| is_needed[group]));
    let first = log.files.iter().position(has_needed).unwrap_or(log.files.len() - 1);
    stream(log, first, 4, &|group| is_needed[group])
}

fn from_position<'a>(log: &'a Binlog, name: &str, offset: u64) -> Vec<Sent<'a>> {
    let first = log.files.iter().position(|file| file.name == name).expect("the file exists");
    let file = &log.files[first];
    let begins_group = |index: usize| {
        let group = file.events[index].group;
        group.is_none() || group != file.events[index - 1].group
    };
    let is_boundary =
        offset == file.end || file.events.iter().position(|it| it.start == offset).is_some_and(begins_group);
    assert!(is_boundary && offset <= u32::MAX.into(), "a dump cannot start at {name}:{offset}");
    stream(log, first, offset, &|_| true)
}

/// A dump that may start inside a transaction.
pub(super) fn from_event<'a>(log: &'a Binlog, name: &str, offset: u64) -> Vec<Sent<'a>> {
    let first = log.files.iter().position(|file| file.name == name).expect("the file exists");
    let mut ends = log.files[first].events.iter().map(|event| event.start + event.raw.len() as u64);
    let is_boundary = offset == 4 || ends.any(|end| end == offset);
    assert!(is_boundary && offset <= u32::MAX.into(), "a dump cannot start at {name}:{offset}");
    stream(log, first, offset, &|_| true)
}

fn stream<'a>(log: &'a Binlog, first: usize, mut offset: u64, is_needed: &dyn Fn(usize) -> bool) -> Vec<Sent<'a>> {
    let generated = |raw| Sent { raw, group: None, has_checksum: false };
    let mut sent = Vec::new();
    // The rotation precedes the file's format description, so it has the checksum of the previous file.
    let mut had_checksums = log.files[first].has_checksums;

    for file in &log.files[first..] {
        sent.push(generated(Event::rotate(&file.name, offset).encode(0, ARTIFICIAL, had_checksums).into()));
        if offset > 4 {
            let format = Event::format_description(file.server.version(), false, file.has_checksums);
            sent.push(generated(format.encode(0, 0, file.has_checksums).into()));
        }
        for event in file.events.iter().filter(|event| event.start >= offset) {
            if event.group.is_none_or(is_needed) {
                sent.push(Sent { raw: (&event.raw).into(), group: event.group, has_checksum: file.has_checksums });
            }
            sent.extend(event.heartbeat.as_ref().map(|raw| generated(raw.into())));
        }
        had_checksums = file.has_checksums;
        offset = 4;
    }
    sent
}

/// For each group, whether the set lacks it. The set must have no other members.
fn needed_by_mysql(log: &Binlog, set: &str) -> Vec<bool> {
    let members = members_of_text(set);
    let gtids = Vec::from_iter(log.groups.iter().map(|group| &group.gtid.as_ref().unwrap().1));
    assert!(members.iter().all(|member| gtids.contains(&member)), "{set}");
    gtids.into_iter().map(|gtid| !members.contains(gtid)).collect()
}

/// For each group, whether it follows the position's GTID for its domain. That GTID must be in the binlog.
fn needed_by_mariadb(log: &Binlog, position: &str) -> Vec<bool> {
    let gtids = Vec::from_iter(log.groups.iter().map(|group| group.gtid.as_ref().unwrap()));
    let mut last_of_domain = BTreeMap::new();
    for part in position.split_terminator(',') {
        let at = gtids.iter().rposition(|(_, text)| text == part).expect("the GTID exists");
        assert_eq!(last_of_domain.insert(gtids[at].0.source.domain, at), None, "{position}");
    }
    let is_needed = |at: usize| last_of_domain.get(&gtids[at].0.source.domain).is_none_or(|last| at > *last);
    (0..gtids.len()).map(is_needed).collect()
}
