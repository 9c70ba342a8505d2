//! The queries that search Doris for the child rows affected by a cascade.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::server;

use super::{THREE_LEVELS, beds, ends_verified, follows, numbers};
use crate::sinks::degraded::await_delay;

#[test]
fn many_text_keys_do_not_overload_the_planner() {
    let tables = format!(
        "CREATE TABLE p (k VARCHAR(9) COLLATE utf8mb4_bin PRIMARY KEY);
         CREATE TABLE c (id INT PRIMARY KEY, k VARCHAR(9) COLLATE utf8mb4_bin, FOREIGN KEY (k) REFERENCES p (k) ON DELETE CASCADE);
         INSERT INTO p SELECT n FROM {}; INSERT INTO c SELECT k, CONCAT(k, SPACE(k % 3)) FROM p",
        numbers(600)
    );
    for bed in beds(server::database(), &tables) {
        follows(&bed, "DELETE FROM p WHERE k <> '7'", &["p", "c"]);
    }
}

#[test]
fn repeatedly_failing_round_is_reported_as_a_problem() {
    for bed in beds(server::database(), THREE_LEVELS) {
        bed.rig.run_well();
        let mut engine = bed.start();
        bed.rig.sim().set(Knob::always(Fault::QueryQueueFull));
        bed.sql("DELETE FROM p WHERE id = 1");
        await_delay(&bed, &mut engine, "c", "query waiting queue is full");
        bed.rig.sim().clear_knobs();
        ends_verified(&bed, engine, &["p", "c", "g"]);
    }
}
