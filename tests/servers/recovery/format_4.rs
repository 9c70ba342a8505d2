//! A stored state of format 4, from a process that was killed during a replay: `tests/fixtures/replay`.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use millstream_tests::doris::JournalEntry;
use millstream_tests::server::{Server, ServerOptions, or_skip};

use super::gate::Gate;
use super::pipeline::Pipeline;
use super::slices::stored_format;

const STATE_FILES: [&str; 3] = ["millstream.redb", "millstream.redb.version", "load-sums.jsonl"];

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../fixtures/replay").join(name)
}

/// With the same `server_uuid`, the same statements produce the same GTIDs.
fn source() -> Option<Server> {
    let server = or_skip(Server::start(ServerOptions::new()))?;
    server.stop().unwrap();
    fs::write(server.data_dir().join("auto.cnf"), "[auto]\nserver-uuid=7e1ea5ed-44d1-11f1-8e75-000000000004\n")
        .unwrap();
    server.start_again().unwrap();
    Some(server)
}

fn pipeline(server: &Server) -> Option<Pipeline<'_>> {
    Pipeline::named(server, "replay").inspect(|p| p.create(&["c"]))
}

/// Writes the transactions that the quarantined targets miss and must later replay.
fn write_the_gap(p: &Pipeline<'_>) {
    p.server.prepare_xa(
        "XA START 'x'; INSERT INTO replay.c (id) VALUES (7); INSERT INTO replay.b (id) VALUES (7); XA END 'x'; XA PREPARE 'x'",
    );
    p.sql("INSERT INTO b (id, v) VALUES (8, 'killed here'); ALTER TABLE a ADD w INT");
    p.write(&["a", "b", "c"]);
}

/// Rotates the binlog, and returns the file that has the transactions so far.
fn close_binlog(server: &Server) -> PathBuf {
    let (file, _) = server.position();
    server.sql("FLUSH BINARY LOGS");
    server.data_dir().join(file)
}

fn record() {
    let server = source().unwrap();
    let mut p = pipeline(&server).unwrap();
    let gate = Gate::insert(&mut p);
    p.rig.sim().start_journal();
    p.go_live();
    p.quarantine(&["a", "c"]);
    write_the_gap(&p);
    p.catch_up(&["b"]);
    gate.stall_after("killed here".to_owned());
    p.expect("retry --max-delay 1h $db.a", 0, "resumes");
    p.until("the stall", || p.query("SELECT id FROM log_$db.a").len() == 6 && gate.remaining() == 0);
    p.kill();
    for name in STATE_FILES {
        let file = fs::File::open(p.rig.home.path().join("state").join(name)).unwrap();
        fs::write(fixture(&format!("{name}.zst")), zstd::encode_all(file, 19).unwrap()).unwrap();
    }
    let lines = p.rig.sim().journal().into_iter().map(|entry| serde_json::to_string(&entry).unwrap() + "\n");
    fs::write(fixture("doris.jsonl"), String::from_iter(lines)).unwrap();
    fs::copy(close_binlog(&server), fixture("binlog")).unwrap();
}

fn restore(p: &Pipeline<'_>) {
    p.write(&["a", "c"]);
    write_the_gap(p);
    // The state identifies its binlog file by the event timestamps, so restore the recorded file.
    fs::copy(fixture("binlog"), close_binlog(p.server)).unwrap();
    let journal = fs::read_to_string(fixture("doris.jsonl")).unwrap();
    let journal: Vec<JournalEntry> = journal.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    p.rig.sim().replay(&journal).unwrap();
    let state = p.rig.home.path().join("state");
    fs::create_dir_all(&state).unwrap();
    for name in STATE_FILES {
        let file = fs::File::open(fixture(&format!("{name}.zst"))).unwrap();
        let mut content = zstd::Decoder::new(file).unwrap().take(16 << 20);
        io::copy(&mut content, &mut fs::File::create(state.join(name)).unwrap()).unwrap();
    }
}

#[test]
fn stored_replay_and_resume_point_continue_exactly() {
    if std::env::var_os("MILLSTREAM_RECORD_REPLAY").is_some() {
        record();
    }
    let Some(server) = source() else { return };
    let Some(p) = pipeline(&server) else { return };
    restore(&p);
    assert_eq!(stored_format(&p), "4");
    assert_eq!(["a", "b", "c"].map(|table| p.rig.row_count("log_replay", table)), [6, 7, 2]);
    p.sql("XA COMMIT 'x'");
    p.start();
    p.assert_resumed();
    p.follow(&p.advice("c", "resumes the target"), "retry");
    p.assert_exact(&["a", "b", "c"]);
    assert_eq!(p.status()["counters"]["snapshot_rows"], 0);
}
