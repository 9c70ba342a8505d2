//! Without GTIDs a place means something in one log alone: when that is not there any more, the run stops by name.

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

/// It stops with these words, and does so again.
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

/// It stops with these words, and goes on by what they say.
#[track_caller]
fn goes_on_after(server: &Server, rig: &Rig, database: &str, words: &[&str]) {
    stops(rig, words);
    server.sql(&format!("DELETE FROM `{database}`.t WHERE id = 1"));
    rig.begin_anew();
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["t"]);
    server.sql(&format!("INSERT INTO `{database}`.t VALUES (1, 'again')"));
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["t"]);
}

/// So that a file that is made now has another timestamp than those before.
fn next_second(server: &Server) {
    let now = || server.value("SELECT UNIX_TIMESTAMP()");
    let (before, deadline) = (now(), Instant::now() + Duration::from_secs(30));
    while now() == before {
        assert!(Instant::now() < deadline, "time stands still");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Writes a row with this id, and one more after the file of the first one is gone.
fn purge(server: &Server, id: u32) {
    let next = id + 1;
    server.sql(&format!(
        "INSERT INTO purged.t VALUES ({id}, 'gone'); FLUSH BINARY LOGS; INSERT INTO purged.t VALUES ({next}, 'there')"
    ));
    let newest = server.position().0;
    // A dump that has not ended yet keeps its file.
    let deadline = Instant::now() + Duration::from_secs(30);
    while server.sql("SHOW BINARY LOGS").len() > 1 {
        assert!(Instant::now() < deadline, "the logs before {newest} stay");
        server.sql(&format!("PURGE BINARY LOGS TO '{newest}'"));
    }
}

fn a_log_that_is_not_the_same(server: &Server) {
    let purged = rig(server, "purged");
    let mut engine = purged.spawn();
    engine.wait_for_log("its start", PATIENCE, |log| log.contains("running tables"));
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
    goes_on_after(
        server,
        &purged,
        "purged",
        &["has purged binlogs", "missing events after", "resync -c millstream.toml --all --rebuild"],
    );

    let reset = rig(server, "reset_short");
    server.sql(server.flavor().reset_statement());
    goes_on_after(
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
    goes_on_after(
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
    let Some(other) = server::shared() else { return };
    let mut elsewhere = rig(&server, "elsewhere");
    table(other, "elsewhere");
    elsewhere.source_url = other.url("repl");
    goes_on_after(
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
    let options = ServerOptions::new().flavor(Flavor::Mariadb1011);
    let Some(server) = server::or_skip(Server::start(options)) else { return };
    a_log_that_is_not_the_same(&server);
}
