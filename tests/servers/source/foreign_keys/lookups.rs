//! The queries that search Doris for the child rows affected by a cascade.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::server;

use super::{THREE_LEVELS, ends_verified, follows, numbers, rigs};

#[test]
fn many_text_keys_do_not_overload_the_planner() {
    let tables = format!(
        "CREATE TABLE p (k VARCHAR(9) COLLATE utf8mb4_bin PRIMARY KEY);
         CREATE TABLE c (id INT PRIMARY KEY, k VARCHAR(9) COLLATE utf8mb4_bin, FOREIGN KEY (k) REFERENCES p (k) ON DELETE CASCADE);
         INSERT INTO p SELECT n FROM {}; INSERT INTO c SELECT k, CONCAT(k, SPACE(k % 3)) FROM p",
        numbers(600)
    );
    for rig in rigs(server::database(), &tables) {
        follows(&rig, "DELETE FROM p WHERE k <> '7'", &["p", "c"]);
    }
}

#[test]
fn repeatedly_failing_round_is_reported_as_a_problem() {
    for rig in rigs(server::database(), THREE_LEVELS) {
        rig.run_well();
        let mut engine = rig.start();
        rig.sim().set(Knob::always(Fault::QueryQueueFull));
        rig.source_sql("DELETE FROM p WHERE id = 1");
        rig.await_delay(&mut engine, "c", "query waiting queue is full");
        rig.sim().clear_knobs();
        ends_verified(&rig, engine, &["p", "c", "g"]);
    }
}
