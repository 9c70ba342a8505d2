//! After a kill, the snapshot does not reread committed chunks.

use std::time::{Duration, Instant};

use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server};

const ROWS: u64 = 3000;
const CHUNK: u64 = 50;

/// Rows that the server has read from its tables so far.
fn rows_read(server: &Server) -> u64 {
    server.sql("SHOW GLOBAL STATUS LIKE 'Innodb_rows_read'")[0][1].parse().unwrap()
}

#[test(quick)]
fn interrupted_snapshot_resumes_from_its_last_chunk() {
    let Some(server) = server::lease() else { return };
    let rows: Vec<String> = (0..ROWS).map(|id| format!("({id}, 'row')")).collect();
    server.sql(&format!(
        "CREATE DATABASE half; CREATE TABLE half.t (id INT PRIMARY KEY, v VARCHAR(20)); INSERT INTO half.t VALUES {}",
        rows.join(",")
    ));
    let mut rig = Rig::new(server, &["half.*"]);
    rig.flush = "{ interval = \"50ms\" }".to_owned();
    // Slow enough for a kill in the middle of each run.
    rig.snapshot = format!("chunk_rows = {CHUNK}\nworkers = 2\nrows_per_second = 1000");
    for least in [500, 1300] {
        let mut engine = rig.spawn();
        let deadline = Instant::now() + PATIENCE;
        while rig.row_count("log_half", "t") < least {
            assert!(Instant::now() < deadline && engine.try_wait().unwrap().is_none(), "{}", engine.stderr());
            std::thread::sleep(Duration::from_millis(5));
        }
        engine.kill9().unwrap();
    }
    let before = rig.row_count("log_half", "t");
    assert!(before < ROWS - 10 * CHUNK, "{before} rows: it was killed too late");
    rig.snapshot = format!("chunk_rows = {CHUNK}\nworkers = 2");
    let at_start = rows_read(server);
    let output = rig.run_well();
    let read = rows_read(server) - at_start;
    let report: serde_json::Value = serde_json::from_str(output.stdout.lines().last().unwrap()).unwrap();
    let brought = report["snapshot_rows"].as_u64().unwrap();
    // Recovery may have committed the last epoch before the kill.
    assert!(brought <= ROWS - before && brought > 0, "{brought} rows were read again, {before} were there");
    assert!(read < brought + 4 * CHUNK, "the server read {read} rows for {brought}");
    assert_eq!(rig.row_count("log_half", "t"), ROWS);
    rig.assert_exact(&server.endpoint(), "half", &["t"]);
}
