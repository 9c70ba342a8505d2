//! Cascades under concurrent writes, crashes, takeovers and failing queries.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_tests::doris::{Damage, Fault, Knob};
use millstream_tests::engine::Home;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server::{self, Seaweed};

use super::{THREE_LEVELS, beds, ends_verified, status};
use crate::schema_changes::bed::is_long;
use millstream_tests::cascades::{SCHEMA, TABLES, statement};
use millstream_tests::object_store::Store;

#[test]
fn random_cascades_survive_kills() {
    let deliveries = ["", "delivery = \"at-least-once\"\nallow_duplicates = true"];
    for (database, delivery) in
        ["fk_kills", "fk_kills_early"].into_iter().zip(deliveries).take(if is_long() { 2 } else { 1 })
    {
        for mut bed in beds(database, SCHEMA) {
            delivery.clone_into(&mut bed.rig.sink);
            let seed = fastrand::u64(..);
            println!("seed {seed}");
            let (mut rng, done) = (fastrand::Rng::with_seed(seed), AtomicBool::new(false));
            let (mut writes, mut session) = (rng.fork(), bed.server.session().unwrap());
            bed.rig.run_well();
            let engine = std::thread::scope(|scope| {
                scope.spawn(|| {
                    // Limit the iterations, so that this thread ends even if the test panics before it sets `done`.
                    for _ in (0..20_000).take_while(|_| !done.load(Ordering::SeqCst)) {
                        if session.sql(&format!("{}; DO SLEEP(0.005)", statement(database, &mut writes))).is_err() {
                            session = bed.server.session().unwrap();
                        }
                    }
                });
                for _ in 0..if is_long() { 12 } else { 3 } {
                    let mut engine = bed.start();
                    std::thread::sleep(Duration::from_millis(rng.u64(300..2500)));
                    assert_eq!(engine.kill9().unwrap().code, 137, "{}", engine.stderr());
                }
                let engine = bed.start();
                done.store(true, Ordering::SeqCst);
                engine
            });
            ends_verified(&bed, engine, &TABLES);
        }
    }
}

#[test]
fn a_standby_finishes_the_round_of_a_killed_process() {
    for mut bed in beds("fk_standby", THREE_LEVELS) {
        let (store, (key, secret)) = (Store::start(), Seaweed::KEYS);
        let config = format!(
            "{}url = \"s3://states/fk\"\nendpoint = \"http://127.0.0.1:{}\"\nlease = \"3s\"\n",
            bed.rig.config(),
            store.port
        );
        let home = || Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
        let first = home();
        assert!(first.finish(Some(&config), &["run", "--until", "current"], PATIENCE).exit.success());
        let mut owner = first.spawn(Some(&config), &["run"]).unwrap();
        owner.wait_for_log("its start", PATIENCE, |log| log.contains("begins_at"));
        // Loads into the child's target fail, so only the parent's delete is committed.
        bed.rig.sim().set(Knob::always(Fault::Cut { at: 0 }).table("up_fk_standby.c"));
        bed.sql("DELETE FROM p WHERE id = 1");
        owner.wait_until("equal parent", || bed.differences("p").is_empty());
        bed.rig.home = home();
        let mut standby = bed.rig.home.spawn(Some(&config), &["run"]).unwrap();
        owner.kill9().unwrap();
        assert_eq!(bed.differences("c").len(), 1);
        bed.rig.sim().clear_knobs();
        standby.wait_until("equal tables", || bed.differences("c").is_empty() && bed.differences("g").is_empty());
        bed.stop_when_equal(standby, &["p", "c", "g"]);
    }
}

#[test]
fn verify_still_reports_and_repairs_real_damage() {
    for bed in beds(server::database(), THREE_LEVELS) {
        bed.rig.run_well();
        let engine = bed.start();
        bed.rig.sim().damage(&bed.up, "g", "id = 3", &Damage::Lose).unwrap();
        bed.sql("DELETE FROM p WHERE id = 1");
        let output =
            bed.rig.home.finish(Some(&bed.rig.config()), &["verify", "--json", "--repair", "--show-values"], PATIENCE);
        let keys: Vec<&str> = output.stdout.lines().filter(|line| line.contains("\"key\":{")).collect();
        assert!(matches!(keys[..], [key] if key.contains(r#""id":"3""#)), "{}", output.stdout);
        ends_verified(&bed, engine, &["p", "c", "g"]);
    }
}

#[test]
fn cascades_pass_through_a_quarantined_table() {
    for bed in beds("fk_quarantine", THREE_LEVELS) {
        bed.rig.run_well();
        let mut engine = bed.start();
        bed.rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table("up_fk_quarantine.c"));
        bed.sql("INSERT INTO c VALUES (9, 1); INSERT INTO g VALUES (9, 9)");
        engine.wait_until("quarantine", || status(&bed)["tables"][0]["state"] == "quarantined");
        bed.sql("DELETE FROM p WHERE id = 1; DELETE FROM c WHERE id = 2");
        engine.wait_until("equal grandchild", || bed.differences("g").is_empty());
        bed.rig.sim().clear_knobs();
        bed.follow_advice("c");
        ends_verified(&bed, engine, &["p", "c", "g"]);
    }
}

#[test]
fn an_outage_during_a_comparison_does_not_delay_the_next_one() {
    // With this collation, every round of cascade repairs has to compare the child table with its target.
    let tables = "CREATE TABLE p (name VARCHAR(9) COLLATE utf8mb4_general_ci PRIMARY KEY);
        CREATE TABLE c (id INT PRIMARY KEY, p VARCHAR(9) COLLATE utf8mb4_general_ci, FOREIGN KEY (p) REFERENCES p (name) ON DELETE CASCADE);
        INSERT INTO p VALUES ('a'), ('b'), ('c'); INSERT INTO c VALUES (1, 'a'), (2, 'b'), (3, 'c')";
    for bed in beds("fk_outage", tables) {
        bed.rig.run_well();
        let mut engine = bed.start();
        // Make loads into the child's target fail for a while. If the engine afterwards paused for ten times as long,
        // the test would time out.
        bed.rig.sim().set(Knob::always(Fault::Cut { at: 0 }).table("up_fk_outage.c").lasting(PATIENCE / 8));
        for name in ["a", "b"] {
            bed.sql(&format!("DELETE FROM p WHERE name = '{name}'"));
            engine.wait_until("the round", || {
                bed.differences("c").is_empty() && status(&bed)["cascades"]["pending_seconds"].is_null()
            });
        }
        ends_verified(&bed, engine, &["p", "c"]);
    }
}
