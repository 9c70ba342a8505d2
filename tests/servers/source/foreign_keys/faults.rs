//! Cascades under concurrent writes, crashes, takeovers and failing queries.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_test_runner::is_long;
use millstream_tests::cascades::{SCHEMA, TABLES, statement};
use millstream_tests::doris::{Damage, Fault, Knob, LostAt, Op, TxnState};
use millstream_tests::engine::Home;
use millstream_tests::object_store::Store;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server::{self, Seaweed};

use super::{THREE_LEVELS, ends_verified, rigs};

#[test]
fn random_cascades_survive_kills() {
    let deliveries = ["", "delivery = \"at-least-once\"\nallow_duplicates = true"];
    for (database, delivery) in
        ["fk_kills", "fk_kills_early"].into_iter().zip(deliveries).take(if is_long() { 2 } else { 1 })
    {
        for mut rig in rigs(database, SCHEMA) {
            delivery.clone_into(&mut rig.sink);
            let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
            println!("seed {seed}");
            let (mut rng, done) = (fastrand::Rng::with_seed(seed), AtomicBool::new(false));
            let (mut writes, mut session) = (rng.fork(), rig.server.session().unwrap());
            rig.run_well();
            let engine = std::thread::scope(|scope| {
                scope.spawn(|| {
                    // Limit the iterations, so that this thread ends even if the test panics before it sets `done`.
                    for _ in (0..20_000).take_while(|_| !done.load(Ordering::SeqCst)) {
                        if session.sql(&format!("{}; DO SLEEP(0.005)", statement(database, &mut writes))).is_err() {
                            session = rig.server.session().unwrap();
                        }
                    }
                });
                for _ in 0..if is_long() { 12 } else { 3 } {
                    let mut engine = rig.start();
                    std::thread::sleep(Duration::from_millis(rng.u64(300..2500)));
                    assert_eq!(engine.kill9().unwrap().code, 137, "{}", engine.stderr());
                }
                let engine = rig.start();
                done.store(true, Ordering::SeqCst);
                engine
            });
            ends_verified(&rig, engine, &TABLES);
        }
    }
}

#[test]
fn a_repair_whose_load_was_aborted_is_repeated_after_a_restart() {
    for rig in rigs(server::database(), THREE_LEVELS) {
        rig.run_well();
        let mut engine = rig.start();
        // The checkpoint must list no earlier load of the table.
        rig.succeeds(&["wait"]);
        let lost = Fault::ReplyLost { op: Op::Commit, state: LostAt::PreCommitted };
        rig.sim().set(Knob::always(lost).table(&format!("{}.g", rig.up)));
        rig.source_sql("DELETE FROM c WHERE id = 1");
        engine.wait_until("a commit of the repair", || rig.sim().knobs_fired() > 0);
        engine.kill9().unwrap();
        rig.sim().advance(Duration::from_secs(7200));
        rig.sim().clear_knobs();
        assert!(rig.sim().transactions(&rig.up).iter().any(|txn| txn.table == "g" && txn.state == TxnState::Aborted));
        ends_verified(&rig, rig.start(), &["p", "c", "g"]);
    }
}

#[test]
fn a_standby_finishes_the_round_of_a_killed_process() {
    for mut rig in rigs("fk_standby", THREE_LEVELS) {
        let (store, (key, secret)) = (Store::start(), Seaweed::KEYS);
        let config = format!(
            "{}url = \"s3://states/fk\"\nendpoint = \"http://127.0.0.1:{}\"\nlease = \"3s\"\n",
            rig.config(),
            store.port
        );
        let home = || Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
        let first = home();
        assert!(first.finish(Some(&config), &["run", "--until", "current"], PATIENCE).exit.success());
        let mut owner = first.spawn(Some(&config), &["run"]).unwrap();
        owner.logs("begins_at");
        // Loads into the child's target fail, so only the parent's delete is committed.
        rig.sim().set(Knob::always(Fault::Cut { at: 0 }).table("up_fk_standby.c"));
        rig.source_sql("DELETE FROM p WHERE id = 1");
        owner.wait_until("equal parent", || rig.differences("p").is_empty());
        rig.home = home();
        let mut standby = rig.home.spawn(Some(&config), &["run"]).unwrap();
        owner.kill9().unwrap();
        assert_eq!(rig.differences("c").len(), 1);
        rig.sim().clear_knobs();
        standby.wait_until("equal tables", || rig.differences("c").is_empty() && rig.differences("g").is_empty());
        rig.stop_when_equal(standby, &["p", "c", "g"]);
    }
}

#[test]
fn verify_still_reports_and_repairs_real_damage() {
    for rig in rigs(server::database(), THREE_LEVELS) {
        rig.run_well();
        let engine = rig.start();
        rig.sim().damage(&rig.up, "g", "id = 3", &Damage::Lose).unwrap();
        rig.source_sql("DELETE FROM p WHERE id = 1");
        let output = rig.command(&["verify", "--json", "--repair", "--show-values"]);
        let keys: Vec<&str> = output.stdout.lines().filter(|line| line.contains("\"key\":{")).collect();
        assert!(matches!(keys[..], [key] if key.contains(r#""id":"3""#)), "{}", output.stdout);
        ends_verified(&rig, engine, &["p", "c", "g"]);
    }
}

#[test]
fn cascades_pass_through_a_quarantined_table() {
    for rig in rigs("fk_quarantine", THREE_LEVELS) {
        rig.run_well();
        let mut engine = rig.start();
        rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table("up_fk_quarantine.c"));
        rig.source_sql("INSERT INTO c VALUES (9, 1); INSERT INTO g VALUES (9, 9)");
        engine.wait_until("quarantine", || rig.status()["tables"][0]["state"] == "quarantined");
        rig.source_sql("DELETE FROM p WHERE id = 1; DELETE FROM c WHERE id = 2");
        engine.wait_until("equal grandchild", || rig.differences("g").is_empty());
        rig.sim().clear_knobs();
        rig.follow_advice("c");
        ends_verified(&rig, engine, &["p", "c", "g"]);
    }
}

#[test]
fn an_outage_during_a_comparison_does_not_delay_the_next_one() {
    // With this collation, every round of cascade repairs has to compare the child table with its target.
    let tables = "CREATE TABLE p (name VARCHAR(9) COLLATE utf8mb4_general_ci PRIMARY KEY);
        CREATE TABLE c (id INT PRIMARY KEY, p VARCHAR(9) COLLATE utf8mb4_general_ci, FOREIGN KEY (p) REFERENCES p (name) ON DELETE CASCADE);
        INSERT INTO p VALUES ('a'), ('b'), ('c'); INSERT INTO c VALUES (1, 'a'), (2, 'b'), (3, 'c')";
    for rig in rigs("fk_outage", tables) {
        rig.run_well();
        let mut engine = rig.start();
        // Make loads into the child's target fail for a while. If the engine afterwards paused for ten times as long,
        // the test would time out.
        rig.sim().set(Knob::always(Fault::Cut { at: 0 }).table("up_fk_outage.c").lasting(PATIENCE / 8));
        for name in ["a", "b"] {
            rig.source_sql(&format!("DELETE FROM p WHERE name = '{name}'"));
            engine.wait_until("the round", || {
                rig.differences("c").is_empty() && rig.status()["cascades"]["pending_seconds"].is_null()
            });
        }
        ends_verified(&rig, engine, &["p", "c"]);
    }
}
