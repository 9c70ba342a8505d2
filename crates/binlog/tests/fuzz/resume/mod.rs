//! Generates the history of a server, and restarts the reader at every point that it reports. Only this file,
//! `follower` and `lookahead` use the parser.

mod binlog;
mod dump;
mod events;
mod follower;
mod gtid;
mod lookahead;
mod workload;

use millstream_binlog::{BinlogReader, ResumePoint};
use millstream_wire::DumpStart;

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
/// rotations, upgrades and crashes, from several servers, with heartbeats, checksums, compression and extra row data.
pub(crate) fn run(data: &[u8]) {
    let c = &mut Choices::new(data);
    let wanted = c.pick(&[Start::Position, Start::Gtids, Start::Files]);
    let damaged = c.byte();
    let lead = c.pick(&[99, 0, 1, 3]);
    let log = workload::generate(c);
    let server = log.files[0].server;

    let start = if wanted == Start::Gtids && !server.has_gtids() { Start::Position } else { wanted };
    let point = match start {
        Start::Gtids if server.is_mariadb() => "mariadb-gtid:".to_owned(),
        Start::Gtids => "gtid:".to_owned(),
        Start::Position | Start::Files => format!("{}:4", File::name(0)),
    };
    let events = if start == Start::Files { dump::files(&log) } else { dump::from(&log, &point) };

    let first = Follower::run(&log, &events, &point, "", Known::default());
    assert_eq!(first.committed, log.committed);
    assert_eq!(first.outcomes, Vec::from_iter(log.groups.iter().map(|group| &*group.outcome)));

    let is_exact = start == Start::Gtids || log.has_exact_positions;
    for checkpoint in &first.checkpoints {
        check_restart(&log, checkpoint, is_exact);
    }
    for pair in first.checkpoints.windows(2).filter(|pair| pair[0].descriptions != pair[1].descriptions) {
        check_half_stored(&log, &pair[0], &pair[1]);
    }
    if start == Start::Position {
        check_idle_progress(&log, &first);
    }
    lookahead::check(&log, &events, &point, lead);
    check_damage(&point, &events, damaged.into());
}

/// No committed change may be lost or renamed. If the points are exact, only an undecided XA transaction may cause
/// repeats, and the tables that have been looked up need no second lookup.
fn check_restart(log: &Binlog, checkpoint: &Checkpoint, is_exact: bool) {
    let point = &checkpoint.point;
    let events = dump::from(log, point);
    check_request(point);

    let mut known = Known::default();
    if is_exact && let Some(last) = checkpoint.ended.checked_sub(1) {
        let resume_at = log.groups[last].resume_at;
        let is_complete = |group: &usize| log.groups[*group].is_complete();
        let first_sent = events.iter().filter_map(|event| event.group).find(is_complete);
        assert_eq!(first_sent, (resume_at..log.groups.len()).find(is_complete), "the first group after {point}");
        // Without strict mode, MariaDB's GTIDs do not show which of two transactions is the earlier one.
        if checkpoint.descriptions.is_some() && (log.is_strict || !point.starts_with("mariadb")) {
            known.clone_from(&checkpoint.known);
        }
    }

    let descriptions = checkpoint.descriptions.as_deref().unwrap_or_default();
    let second = Follower::run(log, &events, point, descriptions, known.clone());
    let (delivered, owed) = log.committed.split_at(checkpoint.delivered);
    let Some(repeated) = second.committed.strip_suffix(owed) else {
        panic!("after {point}, {:?} does not end with {owed:?}", second.committed);
    };
    assert!(repeated.iter().all(|change| delivered.contains(change)), "after {point}: {repeated:?}");

    // A program can be killed again before it has caught up.
    if let (false, Some(Checkpoint { point, descriptions: Some(descriptions), .. })) =
        (repeated.is_empty(), second.checkpoints.first())
    {
        Follower::run(log, &dump::from(log, point), point, descriptions, known);
    }
}

/// The request for a dump must say the same as the text of its point.
fn check_request(point: &str) {
    let (kind, text) = point.split_once(':').unwrap();
    match DumpStart::from(point.parse::<ResumePoint>().unwrap()) {
        DumpStart::Gtid(set) => assert_eq!((kind, gtid::members_of_text(text)), ("gtid", gtid::members_of_bytes(&set))),
        DumpStart::MariaGtid(gtids) => assert_eq!((kind, text), ("mariadb-gtid", &*gtids)),
        DumpStart::Position { file, position } => assert_eq!((kind, text), (&*file, &*position.to_string())),
        other => panic!("{other:?}"),
    }
}

/// A program can be killed after it has stored the descriptions, and before it has stored their point.
fn check_half_stored(log: &Binlog, older: &Checkpoint, newer: &Checkpoint) {
    let (Some(descriptions), true) = (&newer.descriptions, log.is_strict && older.point != newer.point) else { return };
    let second = Follower::run(log, &dump::from(log, &older.point), &older.point, descriptions, Known::default());
    assert!(second.committed.iter().all(|change| log.committed.contains(change)), "after {}", older.point);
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
