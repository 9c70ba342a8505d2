//! Interrupts the binlog replay of a quarantined target: by its time limit (`retry_max_delay`), a kill, a takeover or a
//! failover.

use millstream_tests::doris::Fault;
use millstream_tests::engine::Home;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server::{self, Flavor};
use redb::{ReadableDatabase as _, TableDefinition};

use super::gate::Gate;
use super::pipeline::{Pipeline, REJECTED, long, own_server, replicate, variants, wait_for_replica};
use millstream_tests::object_store::Store;

const SHORT_SLICES: &str = "retry_max_delay = \"1s\"";

fn keep_state_in(p: &mut Pipeline<'_>, store: &Store) {
    p.tail = format!(
        "url = \"s3://states/shop\"\nendpoint = \"http://127.0.0.1:{}\"\nlease = \"3s\"\n\
         access_key = \"test\"\nsecret_key = \"test-secret\"",
        store.port
    );
}

pub(super) fn stored_format(p: &Pipeline<'_>) -> String {
    let state = redb::Database::open(p.rig.home.path().join("state/millstream.redb")).unwrap();
    let values = state.begin_read().unwrap().open_table(TableDefinition::<&str, &str>::new("values")).unwrap();
    values.get("format").unwrap().unwrap().value().to_owned()
}

/// Quarantines and resumes `a`, and stalls the pipeline midway through replaying the changes that `a` missed.
pub(super) fn stall_in_a_replay(p: &mut Pipeline<'_>) {
    let gate = Gate::insert(p);
    p.go_live();
    p.quarantine(&["a"]);
    gate.stall_replay_here(p);
    p.write(&["a", "b"]);
    p.catch_up(&["b"]);
    p.expect("retry --max-delay 1h $db.a", 0, "resumes");
    p.until("the first replayed transaction", || {
        p.query("SELECT id FROM log_$db.a").len() == 6 && gate.remaining() == 0
    });
}

#[test]
fn state_of_format_4_opens_and_continues() {
    let Some(mut p) = Pipeline::mysql() else { return };
    stall_in_a_replay(&mut p);
    p.assert_blocked("$db.a", "the binlog has not been read that far");
    p.kill();
    assert_eq!(stored_format(&p), "4");
    assert!(p.table_status("a").is_object());
    p.expect("check", 0, "");
    p.create(&["added"]);
    p.write(&["added"]);
    p.expect("run --until current", 0, "");
    assert_eq!(stored_format(&p), "3");
    p.start();
    p.assert_resumed();
    p.assert_exact(&["added"]);
}

#[test]
fn settings_that_change_during_a_replay_are_applied_on_mariadb_10_11() {
    let Some(mut p) = Pipeline::mariadb() else { return };
    stall_in_a_replay(&mut p);
    p.tail =
        "[[table]]\nmatch = \"$db.b\"\ncolumns.twice = \"id * 2\"\n[[route]]\nmatch = \"$db.a\"\nto = \"up_$db.copy\""
            .to_owned();
    p.start();
    p.assert_exact(&["a", "b"]);
    assert_eq!(p.query("SELECT twice FROM up_$db.b WHERE id = 2"), ["4"]);
    assert_eq!(p.query("SELECT id, n FROM up_$db.copy"), p.query("SELECT id, n FROM up_$db.a"));
}

/// Tests XA transactions that are prepared in one part of the binlog and committed in a later one, for each pair of
/// parts.
///
/// The four parts are: before the replayed range, the two time slices of the replay, and after the replayed range.
fn xa_transactions_arrive_once(mut p: Pipeline<'_>) {
    p.rig.sink = SHORT_SLICES.to_owned();
    let gate = Gate::insert(&mut p);
    let stage = |now: u32| {
        for earlier in 1..now {
            p.sql(&format!("XA COMMIT '$db {earlier}{now}'"));
        }
        for id in (now + 1..=4).map(|later| now * 10 + later) {
            let changes = format!("INSERT INTO $db.a (id) VALUES ({id}); INSERT INTO $db.b (id) VALUES ({id})");
            p.server.prepare_xa(
                &p.expand(&format!("XA START '$db {id}'; {changes}; XA END '$db {id}'; XA PREPARE '$db {id}'")),
            );
        }
    };
    p.go_live();
    stage(1);
    p.catch_up(&[]);
    p.quarantine(&["a"]);
    stage(2);
    gate.stall_replay_here(&p);
    stage(3);
    p.catch_up(&["b"]);
    p.retry();
    p.logs("is paused, so that the other tables can catch up");
    stage(4);
    p.assert_resumed();
}

#[test]
fn xa_transactions_span_the_resume_point_a_slice_and_the_head() {
    let Some(p) = server::lease().and_then(Pipeline::on) else { return };
    xa_transactions_arrive_once(p);
}

#[test]
fn xa_transactions_span_the_resume_point_a_slice_and_the_head_on_mariadb_10_11() {
    let Some(server) = own_server(Flavor::Mariadb1011) else { return };
    let Some(p) = Pipeline::on(&server) else { return };
    xa_transactions_arrive_once(p);
}

#[test]
fn five_slices_let_other_tables_advance_and_survive_a_takeover_and_a_failover() {
    let (Some(primary), Some(replica)) = (own_server(server::mysql()), own_server(server::mysql())) else { return };
    replicate(&replica, primary.port());
    let (Some(mut p), store) = (Pipeline::on(&primary), Store::start()) else { return };
    let gate = Gate::insert(&mut p);
    p.rig.source_url += &format!(",127.0.0.1:{}", replica.port());
    p.rig.sink = SHORT_SLICES.to_owned();
    keep_state_in(&mut p, &store);
    p.go_live();
    p.quarantine(&["a"]);
    for _ in 0..4 {
        gate.stall_replay_here(&p);
        p.write(&["a", "b"]);
    }
    p.catch_up(&["b"]);
    p.retry();
    p.until("the first slice", || gate.remaining() < 4);
    p.write(&["a", "b"]);
    p.until("the new row of b", || p.query("SELECT id FROM up_$db.b WHERE id = 1005") == ["1005"]);
    assert_ne!(p.query("SELECT id FROM up_$db.a WHERE id = 1004"), ["1004"], "b has waited for the whole replay");

    p.until("the second slice", || gate.remaining() < 3);
    p.kill();
    p.rig.home = Home::new().unwrap();
    p.start();
    wait_for_replica(&replica, &primary);
    p.until("the fourth slice", || gate.remaining() == 0);
    primary.kill().unwrap();
    replica.sql("STOP REPLICA; RESET REPLICA ALL");
    p.server = &replica;
    p.assert_resumed();
}

#[test]
fn advised_longer_delay_is_accepted_during_a_slice() {
    let Some(mut p) = Pipeline::mysql() else { return };
    let gate = Gate::insert(&mut p);
    p.go_live();
    p.quarantine(&["a"]);
    (0..3).for_each(|_| gate.stall_replay_here(&p));
    // The replay runs for `--max-delay` at a time, and then pauses for as long, rounded down.
    p.expect("retry --max-delay 2s $db.a", 0, "resumes");
    let advice = p.advice("a", "--max-delay");
    p.until("the next slice", || gate.remaining() < 2 && p.table_status("a")["state"] == "live");
    let answer = p.follow(&advice, "retry");
    assert!(!answer.contains("No target"), "{answer}");
}

#[test]
fn cascade_in_the_gap_is_repaired_after_the_last_slice_on_mariadb_10_11() {
    for (has_sibling, slices) in variants([(true, 2), (false, 2), (true, 1), (false, 1)]) {
        let Some(mut p) = Pipeline::mariadb() else { return };
        (p.rig.appends, p.rig.sink) = (has_sibling, SHORT_SLICES.to_owned());
        let gate = Gate::insert(&mut p);
        p.sql("ALTER TABLE a ADD parent INT, ADD FOREIGN KEY (parent) REFERENCES b (id) ON DELETE CASCADE");
        p.sql("UPDATE a SET parent = id");
        p.go_live();
        p.fault("up_$db.a", REJECTED);
        p.write(&["a"]);
        p.quarantined("a", 1);
        p.clear_faults();
        p.start();
        (1..slices).for_each(|_| gate.stall_replay_here(&p));
        p.sql("DELETE FROM b WHERE id = 1");
        p.catch_up(&["b"]);
        // A run with `--until` processes all pending cascades before it exits, so none is left for the retry.
        p.kill();
        p.spawn("run --until current").finish(PATIENCE);
        p.retry();
        p.go_live();
        p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["a", "b"]);
    }
}

#[test]
fn schema_changes_in_the_gap_span_slices_and_a_kill() {
    for change in
        variants(["RENAME COLUMN v TO u", "MODIFY id BIGINT", "DROP v", "MODIFY n BIGINT", "MODIFY v MEDIUMTEXT"])
    {
        let Some(mut p) = Pipeline::mysql() else { return };
        p.rig.sink = SHORT_SLICES.to_owned();
        let gate = Gate::insert(&mut p);
        p.go_live();
        p.quarantine(&["a"]);
        for statements in
            ["ALTER TABLE a ADD w INT FIRST; ALTER TABLE b ADD w INT FIRST", &format!("ALTER TABLE a {change}")]
        {
            p.sql(statements);
            p.write(&["a", "b"]);
            gate.stall_replay_here(&p);
        }
        p.sql("ALTER TABLE a ADD x INT; ALTER TABLE b DROP w");
        p.write(&["a", "b"]);
        p.catch_up(&["b"]);
        p.retry();
        p.until("the second slice", || gate.remaining() == 0);
        p.start();
        p.write(&["a", "b"]);
        p.assert_exact(&["a", "b"]);
    }
}

#[test]
fn state_keeps_format_4_through_other_writes_until_the_replay_ends() {
    let Some(mut p) = Pipeline::mysql() else { return };
    let gate = Gate::insert(&mut p);
    p.go_live();
    p.quarantine(&["a"]);
    gate.stall_replay_here(&p);
    p.sql("ALTER TABLE a ADD w INT");
    p.write(&["a"]);
    p.sql("UPDATE b SET v = 'second stall' WHERE id = 1");
    p.write(&["a", "b"]);
    p.catch_up(&["b"]);
    p.kill();
    gate.stall_after("second stall".to_owned());
    p.expect("retry --max-delay 1h $db.a", 0, "resumes");
    assert_ne!(stored_format(&p), "4");
    for (stalls, rows) in [(1, 6), (0, 10)] {
        p.start();
        p.until("the stall", || gate.remaining() == stalls && p.query("SELECT id FROM log_$db.a").len() == rows);
        p.kill();
        assert_eq!(stored_format(&p), "4");
        p.expect("resync --rebuild $db.b", 0, "");
        assert_eq!(stored_format(&p), "4");
    }
    p.expect("run --until current", 0, "");
    assert_eq!(stored_format(&p), "3");
    p.rig.assert_exact(&p.server.endpoint(), p.database, &["a", "b"]);
}

/// Checks that a replay pauses after `max_delay` despite `fault`.
///
/// The stream is stalled at several positions, because the pipeline reconnects after a long silence and so gets past
/// one stall.
fn slice_ends_despite(mut p: Pipeline<'_>, fault: Fault, max_delay: &str) {
    let gate = Gate::insert(&mut p);
    p.go_live();
    p.quarantine(&["a"]);
    (0..5).for_each(|_| gate.stall_replay_here(&p));
    p.fault("$db.a", fault);
    p.expect(&format!("retry --max-delay {max_delay} $db.a"), 0, "resumes");
    p.until("the first stall", || gate.remaining() < 5);
    p.write(&["a", "b"]);
    p.assert_exact(&["b"]);
    assert!(gate.remaining() > 0, "b has waited for the whole replay");
    gate.remove_stalls();
    p.clear_faults();
    p.expect("retry $db.a", 0, "");
    p.assert_resumed();
}

#[test]
fn rejected_load_ends_a_slice_early() {
    let Some(p) = long(Pipeline::mysql) else { return };
    slice_ends_despite(p, REJECTED, "1h");
}

#[test]
fn slice_ends_although_its_load_is_stuck() {
    let Some(p) = long(Pipeline::mysql) else { return };
    slice_ends_despite(p, Fault::TabletError { err: -235, above_rows: 0 }, "1s");
}

#[test]
fn slice_ends_although_its_load_is_not_published() {
    let Some(p) = long(Pipeline::mysql) else { return };
    slice_ends_despite(p, Fault::PublishDelay { ms: None }, "1s");
}

#[test]
fn standby_finishes_the_replay_of_a_frozen_process_after_a_failover() {
    let Some(primary) = long(|| own_server(server::mysql())) else { return };
    let Some(replica) = own_server(server::mysql()) else { return };
    replicate(&replica, primary.port());
    let (Some(mut p), store) = (Pipeline::on(&primary), Store::start()) else { return };
    p.rig.source_url += &format!(",127.0.0.1:{}", replica.port());
    keep_state_in(&mut p, &store);
    stall_in_a_replay(&mut p);
    let (mut frozen, _its_home) = (p.detach(), std::mem::replace(&mut p.rig.home, Home::new().unwrap()));
    frozen.signal("STOP").unwrap();
    wait_for_replica(&replica, &primary);
    primary.kill().unwrap();
    replica.sql("STOP REPLICA; RESET REPLICA ALL");
    p.server = &replica;
    p.start();
    let logged = frozen.stderr().len();
    frozen.signal("CONT").unwrap();
    frozen.wait_for_log("the lost lease", PATIENCE, |log| log.split_at(logged).1.contains("standby"));
    p.assert_resumed();
}
