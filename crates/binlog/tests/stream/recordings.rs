//! Dumps of four servers as they were recorded.

use std::collections::BTreeMap;

use millstream_binlog::event::{Checksum, EventBody, Inflater};
use millstream_binlog::{Position, PositionTracker};
use millstream_test_runner::corpus;

use super::{decoder, events_of};

const SERVERS: [&str; 4] = ["mysql-9.7.4", "mariadb-10.5.23", "mariadb-10.11.18", "mariadb-11.8.9"];

/// Reads each recorded dump's event counts by type from the index.
fn index(server: &str) -> Vec<(String, BTreeMap<u8, usize>)> {
    let text = std::fs::read_to_string(corpus("wire").join(server).join("INDEX.txt")).unwrap();
    let mut out = Vec::new();
    for line in text.lines() {
        let Some((name, rest)) = line.strip_prefix("| ").and_then(|l| l.split_once(" | ")) else { continue };
        let Some((counts, _)) = rest.split_once("events {").and_then(|(_, l)| l.split_once('}')) else { continue };
        let pair = |p: &str| p.split_once(": ").map(|(ty, n)| (ty.parse().unwrap(), n.parse().unwrap()));
        out.push((name.to_owned(), counts.split(", ").filter_map(pair).collect()));
    }
    out
}

fn checksum(recording: &str) -> Checksum {
    let none = ["dump-checksum-none", "dump-no-checksum-var"].contains(&recording);
    if none { Checksum::None } else { Checksum::Crc32 }
}

/// Conformance: D1, D3, D4, D5, D6, E1, E3, E4
/// Bug: 77, 96
#[test(full)]
fn every_dump_has_the_events_that_its_index_counts() {
    let mut dumps = 0;
    for server in SERVERS {
        for (recording, counts) in index(server) {
            let mut decoder = decoder(checksum(&recording));
            let mut inflater = Inflater::new(1 << 20);
            let mut seen = BTreeMap::new();
            for raw in events_of(server, &recording) {
                let event = decoder.decode(&raw).and_then(|e| e.inflate(&mut inflater));
                let event = event.unwrap_or_else(|e| panic!("{server} {recording}: {e}"));
                *seen.entry(event.header.event_type.0).or_default() += 1;
            }
            assert_eq!(seen, counts, "{server} {recording}");
            dumps += 1;
        }
    }
    assert!(dumps >= 36, "{dumps}");
}

/// The tracked offset after each event group, and whether it was logged rather than computed.
fn commits(server: &str, recording: &str) -> Vec<(u64, bool)> {
    let mut decoder = decoder(checksum(recording));
    let mut tracker = PositionTracker::new(Position::new("", 0));
    let (mut out, mut silent) = (Vec::new(), 0);
    for raw in events_of(server, recording) {
        let event = decoder.decode(&raw).unwrap();
        tracker.follow(&event);
        let header = event.header;
        if !header.is_artificial() && !matches!(event.body, EventBody::Rotate(_)) {
            assert_eq!(tracker.position().offset, u64::from(header.log_pos), "{server} {recording}");
            assert!(tracker.is_stated());
        }
        silent += usize::from(header.log_pos == 0 && !header.is_made_for_stream());
        if matches!(event.body, EventBody::Xid(_) | EventBody::Query(_)) {
            out.push((tracker.position().offset, tracker.is_stated()));
        }
    }
    // Events inside transactions have no position on MariaDB 11.8, but have one on the older servers.
    assert_eq!(silent > 90, server == "mariadb-11.8.9", "{server} {recording}: {silent}");
    out
}

/// On MariaDB 11.8, two groups end with a COMMIT that has no position. If the dump omits their annotations, the
/// computed position is too low. Omitted events affect no other commit position.
///
/// Conformance: D9, E13
/// Bug: 70
#[test(full)]
fn commit_positions_are_exact_or_marked_as_computed() {
    for server in &SERVERS[1..] {
        let whole = commits(server, "dump-annotate");
        assert!(whole.len() > 60, "{}", whole.len());
        let reckoned = whole.iter().filter(|(_, stated)| !stated).count();
        assert_eq!(reckoned, if *server == "mariadb-11.8.9" { 2 } else { 0 }, "{server}");
        for recording in ["dump-crc32", "dump-checksum-none"] {
            let places = commits(server, recording);
            assert_eq!(places.len(), whole.len());
            for (ours, real) in places.iter().zip(&whole) {
                assert_eq!(ours.1, real.1, "{server} {recording}: {ours:?}, {real:?}");
                assert!(ours == real || (!ours.1 && ours.0 < real.0), "{server} {recording}: {ours:?}, {real:?}");
            }
        }
    }
}
