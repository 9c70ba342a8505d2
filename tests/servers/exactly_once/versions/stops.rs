//! Without GTIDs, a position is valid in only one binlog. If that binlog is gone, the run stops with an error.

use std::time::{Duration, Instant};

use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server, ServerOptions};

const STOPPED: i32 = 3;

fn table(server: &Server, database: &str) {
    server.sql(&format!(
        "CREATE DATABASE `{database}`; CREATE TABLE `{database}`.t (id INT PRIMARY KEY, v VARCHAR(2000)); \
         INSERT INTO `{database}`.t VALUES (1, 'one'), (2, 'two')"
    ));
}

/// A pipeline that has read everything.
fn rig(server: &Server, database: &str) -> Rig {
    table(server, database);
    let rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["t"]);
    rig
}

/// Asserts that two consecutive runs stop with these words.
#[track_caller]
fn stops(rig: &Rig, words: &[&str]) {
    for _ in 0..2 {
        let output = rig.run();
        assert_eq!(output.exit.code, STOPPED, "{}", output.stderr);
        for word in words {
            assert!(output.stderr.contains(word), "{word:?} is missing in {}", output.stderr);
        }
    }
}

/// Asserts that runs stop with these words, and that a full resync recovers.
#[track_caller]
fn stops_until_resync(server: &Server, rig: &Rig, database: &str, words: &[&str]) {
    stops(rig, words);
    server.sql(&format!("DELETE FROM `{database}`.t WHERE id = 1"));
    rig.begin_anew();
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["t"]);
    server.sql(&format!("INSERT INTO `{database}`.t VALUES (1, 'again')"));
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["t"]);
}

/// Waits for the next second, so that a new binlog file gets a different timestamp.
fn next_second(server: &Server) {
    let now = || server.value("SELECT UNIX_TIMESTAMP()");
    let (before, deadline) = (now(), Instant::now() + PATIENCE);
    while now() == before {
        assert!(Instant::now() < deadline, "time stands still");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Inserts two rows in separate binlog files, and purges the file with the first.
fn purge(server: &Server, id: u32) {
    let next = id + 1;
    server.sql(&format!(
        "INSERT INTO purged.t VALUES ({id}, 'gone'); FLUSH BINARY LOGS; INSERT INTO purged.t VALUES ({next}, 'there')"
    ));
    let newest = server.position().0;
    // A running dump thread prevents purging its file.
    let deadline = Instant::now() + PATIENCE;
    while server.sql("SHOW BINARY LOGS").len() > 1 {
        assert!(Instant::now() < deadline, "the logs before {newest} stay");
        server.sql(&format!("PURGE BINARY LOGS TO '{newest}'"));
    }
}

fn a_log_that_is_not_the_same(server: &Server) {
    let purged = rig(server, "purged");
    let mut engine = purged.spawn();
    engine.logs("running tables");
    engine.signal("STOP").unwrap();
    server.end_dumps();
    purge(server, 3);
    engine.signal("CONT").unwrap();
    let output = engine.finish(PATIENCE);
    assert_eq!(output.exit.code, STOPPED, "{}", output.stderr);
    for word in ["has purged binlogs", "(missing events after ", "resync -c millstream.toml --all --rebuild"] {
        assert!(output.stderr.contains(word), "{word:?} is missing in {}", output.stderr);
    }
    purged.begin_anew();
    purged.run_well();
    purge(server, 5);
    stops_until_resync(
        server,
        &purged,
        "purged",
        &["has purged binlogs", "missing events after", "resync -c millstream.toml --all --rebuild"],
    );

    let reset = rig(server, "reset_short");
    server.sql(server.flavor().reset_statement());
    stops_until_resync(
        server,
        &reset,
        "reset_short",
        &["the source's binlog ends at", "The binlog was reset", "resync -c millstream.toml --all --rebuild"],
    );

    let replaced = rig(server, "replaced");
    let place = server.position();
    next_second(server);
    server.sql(server.flavor().reset_statement());
    let mut id = 10;
    while server.position().1 <= place.1 {
        server.sql(&format!("INSERT INTO replaced.t VALUES ({id}, REPEAT('x', 1500))"));
        id += 1;
    }
    assert_eq!(server.position().0, place.0);
    stops_until_resync(
        server,
        &replaced,
        "replaced",
        &["is not the one that this pipeline read", "log was reset", "resync -c millstream.toml --all --rebuild"],
    );
}

#[test]
fn mysql_9() {
    let Some(server) = server::or_skip(Server::start(ServerOptions::new().gtid_mode(false))) else { return };
    a_log_that_is_not_the_same(&server);
    let Some(other) = server::lease() else { return };
    let mut elsewhere = rig(&server, "elsewhere");
    table(other, "elsewhere");
    elsewhere.source_url = other.url("repl");
    stops_until_resync(
        other,
        &elsewhere,
        "elsewhere",
        &[
            "is not the server that this pipeline replicated from",
            "Without GTIDs",
            "resync -c millstream.toml --all --rebuild",
        ],
    );
}

#[test]
fn mariadb_10_11() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    a_log_that_is_not_the_same(server);
}
