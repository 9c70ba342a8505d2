//! Generates the history of a server, and restarts the reader at every point that it reports. Only this file and
//! `follower` use the parser.

mod binlog;
mod dump;
mod events;
mod follower;
mod workload;

use millstream_binlog::{BinlogReader, ResumePoint};

use super::choices::Choices;
use binlog::{Binlog, File};
use dump::Sent;
use follower::{Checkpoint, Follower, Known};

#[derive(Clone, Copy, PartialEq)]
enum Start {
    Position,
    Gtids,
    /// The first run reads the files, and only the restarts use a dump.
    Files,
}

/// Input: any bytes. They choose the server, the kind of resume point, and a sequence of transactions, XA steps, DDL,
/// rotations, restarts and crashes, with heartbeats, checksums, compression and extra row data.
pub(crate) fn run(data: &[u8]) {
    let c = &mut Choices(data);
    let wanted = c.pick(&[Start::Position, Start::Gtids, Start::Files]);
    let damaged = c.byte();
    let log = workload::generate(c);

    let start = if wanted == Start::Gtids && !log.server.has_gtids() { Start::Position } else { wanted };
    let point = match start {
        Start::Gtids if log.server.is_mariadb() => "mariadb-gtid:".to_owned(),
        Start::Gtids => "gtid:".to_owned(),
        Start::Position | Start::Files => format!("{}:4", File::name(0)),
    };
    let events = if start == Start::Files { dump::files(&log) } else { dump::from(&log, &point) };

    let first = Follower::run(&log, &events, &point, "", Known::default());
    assert_eq!(first.committed, log.committed);
    assert_eq!(first.outcomes, Vec::from_iter(log.groups.iter().map(|group| &*group.outcome)));

    let is_exact = start == Start::Gtids || log.has_exact_positions;
    for checkpoint in &first.checkpoints {
        check_restart(&log, &first, checkpoint, is_exact);
    }
    if start == Start::Position {
        check_idle_progress(&log, &first);
    }
    check_damage(&point, &events, damaged.into());
}

/// No committed change may be lost or renamed. If the points are exact, only an undecided XA transaction may cause
/// repeats, and the tables that were known there need no lookup.
fn check_restart(log: &Binlog, first: &Follower, checkpoint: &Checkpoint, is_exact: bool) {
    let point = &checkpoint.point;
    let events = dump::from(log, point);

    let mut known = Known::default();
    if is_exact && let Some(last) = checkpoint.ended.checked_sub(1) {
        let resume_at = log.groups[last].resume_at;
        let is_complete = |group: &usize| log.groups[*group].is_complete();
        let first_sent = events.iter().filter_map(|event| event.group).find(is_complete);
        assert_eq!(first_sent, (resume_at..log.groups.len()).find(is_complete), "the first group after {point}");
        if checkpoint.descriptions.is_some() && resume_at > 0 {
            known = first.known_after[resume_at - 1];
        }
    }

    let second = Follower::run(log, &events, point, checkpoint.descriptions.as_deref().unwrap_or_default(), known);
    let (delivered, owed) = log.committed.split_at(checkpoint.delivered);
    let Some(repeated) = second.committed.strip_suffix(owed) else {
        panic!("after {point}, {:?} does not end with {owed:?}", second.committed);
    };
    assert!(repeated.iter().all(|change| delivered.contains(change)), "after {point}: {repeated:?}");
}

/// After the last heartbeat, the stored point must not need a file that the server could purge.
fn check_idle_progress(log: &Binlog, first: &Follower) {
    if log.groups.last().is_some_and(|last| last.resume_at < log.groups.len()) {
        return;
    }
    let file = log.files.last().unwrap();
    let stored = first.checkpoints.iter().rfind(|checkpoint| checkpoint.descriptions.is_some()).unwrap();
    assert_eq!(stored.point, format!("{}:{}", file.name, file.end));
}

/// A changed bit in an event with a checksum must be reported at that event.
fn check_damage(point: &str, events: &[Sent<'_>], choice: usize) {
    let (before, rest) = events.split_at(choice % events.len());
    if !rest[0].has_checksum {
        return;
    }

    let mut reader = BinlogReader::new(point.parse::<ResumePoint>().unwrap());
    for event in before {
        let mut items = reader.read(&event.raw).unwrap();
        while items.next().unwrap().is_some() {}
    }
    let mut damaged = rest[0].raw.to_vec();
    damaged[0] ^= 1;
    assert!(reader.read(&damaged).unwrap_err().is_checksum());
}
