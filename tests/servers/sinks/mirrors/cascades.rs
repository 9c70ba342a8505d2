//! Foreign key cascades neither stop nor rebuild a mirror.

use std::time::Duration;

use fastrand::Rng;
use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor};

use super::{assert_equal, differences, ids, rig, rig_on_any_cluster};

const USERS: &str = "CREATE TABLE users (id INT PRIMARY KEY); INSERT INTO users SELECT seq FROM seq_1_to_100;";

/// Asserts that the mirror equals its source, and still has some of the rows that it had `before`.
#[track_caller]
fn assert_repaired(rig: &Rig, table: &str, before: &[String]) {
    rig.catch_up(&[]);
    assert_equal(rig, &[table]);

    let log = rig.engine_log();
    assert!(ids(rig, table).iter().any(|id| before.binary_search(id).is_ok()), "{table} was rebuilt\n{log}");
    assert!(!log.contains("differs from its source"), "{log}");
}

#[test]
fn set_null_is_repaired_among_any_number_of_nulls() {
    let key = "FOREIGN KEY (user) REFERENCES users (id) ON DELETE SET NULL";
    let tables = format!(
        "{USERS} CREATE TABLE visits (n INT, user INT, {key}); CREATE TABLE equal (user INT, {key});
         INSERT INTO visits SELECT seq % 9000, IF(seq <= 300, seq % 100 + 1, NULL) FROM seq_1_to_9500;
         INSERT INTO equal SELECT user FROM visits"
    );
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let rig = rig_on_any_cluster(server, "mirror_nulls", &tables);
    rig.go_live();
    let before = ["visits", "equal"].map(|table| ids(&rig, table));

    rig.source_sql("DELETE FROM users WHERE id <= 2");
    assert_repaired(&rig, "visits", &before[0]);
    assert_repaired(&rig, "equal", &before[1]);
    assert_eq!(rig.status()["cascades"]["repaired_rows"], 24);
}

#[test]
fn the_children_of_one_parent_are_repaired_in_pieces() {
    let tables = format!(
        "{USERS} CREATE TABLE visits (n INT, user INT, FOREIGN KEY (user) REFERENCES users (id) ON DELETE SET NULL ON UPDATE CASCADE);
         INSERT INTO visits SELECT seq, 1 FROM seq_1_to_2100; INSERT INTO visits SELECT 0, 2 FROM seq_1_to_8300;
         INSERT INTO visits VALUES (1, 3)"
    );
    let Some(rig) = rig("mirror_pieces", &tables) else { return };
    rig.go_live();
    let before = ids(&rig, "visits");

    rig.source_sql("UPDATE users SET id = 101 WHERE id = 1; DELETE FROM users WHERE id = 2");
    assert_repaired(&rig, "visits", &before);
}

#[test]
fn children_may_be_changed_right_after_a_cascade_also_across_a_kill() {
    let tables = format!(
        "{USERS} CREATE TABLE visits (n INT, user INT, author VARCHAR(9),
             FOREIGN KEY (user) REFERENCES users (id) ON DELETE SET NULL ON UPDATE CASCADE);
         INSERT INTO visits SELECT seq, seq % 100 + 1, 'name' FROM seq_1_to_300"
    );
    let Some(rig) = rig("mirror_changed", &tables) else { return };
    rig.go_live();
    let before = ids(&rig, "visits");

    rig.source_sql(
        "BEGIN; DELETE FROM users WHERE id = 1; UPDATE visits SET author = 'deleted' WHERE user IS NULL; COMMIT",
    );
    assert_repaired(&rig, "visits", &before);

    let fired = rig.sim().knobs_fired();
    rig.sim().set(super::slow_lookup());
    rig.source_sql(
        "BEGIN; UPDATE users SET id = 200 WHERE id = 2; DELETE FROM visits WHERE user = 200 LIMIT 2; COMMIT",
    );
    rig.until("the lookup", || rig.sim().knobs_fired() > fired);
    rig.launch();
    assert_repaired(&rig, "visits", &before);
}

#[test]
fn a_pending_cascade_hides_no_other_difference() {
    let tables = format!(
        "{USERS} CREATE TABLE removed (n INT, user INT, FOREIGN KEY (user) REFERENCES users (id) ON DELETE CASCADE);
         CREATE TABLE nulled (n INT, user INT, FOREIGN KEY (user) REFERENCES users (id) ON DELETE SET NULL);
         INSERT INTO removed VALUES (1, 1); INSERT INTO nulled VALUES (1, 1)"
    );
    let Some(rig) = rig("mirror_drift", &tables) else { return };
    rig.go_live();

    rig.source_sql(
        "SET sql_log_bin = 0; UPDATE removed SET n = 2; UPDATE nulled SET n = 2; SET sql_log_bin = 1;
         BEGIN; DELETE FROM users WHERE id = 2; UPDATE removed SET n = 3; UPDATE nulled SET n = 3; COMMIT",
    );
    for table in ["removed", "nulled"] {
        rig.until("the alarm", || rig.engine_log().contains(&format!("{table} differs from its source")));
        rig.until("the rebuild", || differences(&rig, table).is_empty());
    }
}

#[test]
fn a_row_that_moves_twice_during_a_round_and_then_gets_a_null_is_not_lost() {
    let tables = format!(
        "{USERS} CREATE TABLE visits (n INT, user INT, FOREIGN KEY (user) REFERENCES users (id) ON DELETE SET NULL ON UPDATE CASCADE);
         INSERT INTO visits VALUES (1, 1), (2, 2)"
    );
    let Some(rig) = rig("mirror_moving", &tables) else { return };
    rig.go_live();
    let before = ids(&rig, "visits");
    let hold = |text: &str| {
        let fired = rig.sim().knobs_fired();
        rig.sim().set(Knob::once(Fault::SlowSelect { before_ms: 200_000, after_ms: 0 }).label(text));
        fired
    };

    // The first round counts the rows of users 1 and 101, when the row has neither.
    let fired = hold("`user` IN (1, 101)");
    rig.source_sql("UPDATE users SET id = 101 WHERE id = 1");
    rig.until("the first round", || rig.sim().knobs_fired() > fired);
    rig.source_sql("UPDATE users SET id = 102 WHERE id = 101");

    // The second round counts those of user 102, when the row has a NULL.
    let fired = hold("`user` IN (101, 102)");
    rig.sim().advance(Duration::from_millis(200_000));
    rig.until("the second round", || rig.sim().knobs_fired() > fired);
    assert_eq!(rig.query("SELECT user FROM up_$db.visits WHERE n = 1"), ["102"]);

    rig.source_sql("DELETE FROM users WHERE id = 102");
    rig.sim().advance(Duration::from_millis(200_000));
    assert_repaired(&rig, "visits", &before);
}

#[test]
fn random_cascades_of_two_keys_and_random_changes_end_equal() {
    let tables = format!(
        "{USERS} CREATE TABLE items LIKE users; INSERT INTO items SELECT * FROM users;
         CREATE TABLE visits (n INT, user INT, item INT,
             FOREIGN KEY (user) REFERENCES users (id) ON DELETE SET NULL ON UPDATE CASCADE,
             FOREIGN KEY (item) REFERENCES items (id) ON DELETE CASCADE ON UPDATE SET NULL);
         INSERT INTO visits SELECT seq % 50, seq % 7 + 1, seq % 11 + 1 FROM seq_1_to_400; INSERT INTO visits VALUES (-1, 100, 100)"
    );
    let Some(rig) = rig("mirror_random", &tables) else { return };
    rig.go_live();
    let before = ids(&rig, "visits");

    let mut rng = Rng::with_seed(1);
    for _ in 0..4 {
        for _ in 0..8 {
            let statements = String::from_iter((0..5).map(|_| random_statement(&mut rng) + ";"));
            rig.source_sql(&statements);
        }
        assert_repaired(&rig, "visits", &before);
    }
}

fn random_statement(rng: &mut Rng) -> String {
    let parent = ["users", "items"][rng.usize(..2)];
    let id = rng.u8(1..16);
    let other = rng.u8(1..16);
    let n = rng.u8(..50);
    match rng.u8(..8) {
        0 => format!("DELETE FROM {parent} WHERE id = {id}"),
        1 | 2 => format!("UPDATE IGNORE {parent} SET id = {other} WHERE id = {id}"),
        3 => format!("INSERT IGNORE INTO {parent} VALUES ({id})"),
        4 | 5 => format!("INSERT IGNORE INTO visits SELECT {n} + seq % 2, {id}, {other} FROM seq_1_to_4"),
        6 => format!("UPDATE visits SET n = {other} WHERE n = {n} LIMIT 3"),
        _ => format!("DELETE FROM visits WHERE n = {n} LIMIT 2"),
    }
}
