//! Sends a binlog from a resume point, as a server does. It reads the point's text without the parser.

use std::borrow::Cow;

use super::binlog::{Binlog, File};
use super::events::{ARTIFICIAL, Event, Gtid};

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
    let contains = match kind {
        "gtid" => mysql_contains,
        "mariadb-gtid" => mariadb_contains,
        name => return from_position(log, name, rest.parse().unwrap()),
    };

    let is_needed = Vec::from_iter(log.groups.iter().map(|group| !contains(rest, group.gtid.unwrap())));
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

fn stream<'a>(log: &'a Binlog, first: usize, mut offset: u64, is_needed: &dyn Fn(usize) -> bool) -> Vec<Sent<'a>> {
    let generated = |raw| Sent { raw, group: None, has_checksum: false };
    let mut sent = Vec::new();
    // The rotation precedes the file's format description, so it has the checksum of the previous file.
    let mut had_checksums = log.files[first].has_checksums;

    for file in &log.files[first..] {
        sent.push(generated(Event::rotate(&file.name, offset).encode(0, ARTIFICIAL, had_checksums).into()));
        if offset > 4 {
            let format = Event::format_description(log.server.version(), false, file.has_checksums);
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

/// The set is written as `UUID:1-3:5,UUID:7`.
fn mysql_contains(set: &str, gtid: Gtid) -> bool {
    let prefix = format!("{:02x}", gtid.source);
    let of_source = set.split(',').filter(|part| part.trim().starts_with(&prefix));
    of_source.flat_map(|part| part.split(':').skip(1)).any(|interval| {
        let (first, last) = interval.split_once('-').unwrap_or((interval, interval));
        (first.parse().unwrap()..=last.parse().unwrap()).contains(&gtid.number)
    })
}

/// The position is written as `DOMAIN-SERVER-NUMBER,…`.
fn mariadb_contains(position: &str, gtid: Gtid) -> bool {
    let prefix = format!("{}-1-", gtid.source);
    let last = position.split(',').find_map(|part| part.strip_prefix(&prefix));
    last.is_some_and(|last| gtid.number <= last.parse().unwrap())
}
