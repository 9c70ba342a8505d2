//! Killed during a replay, in format 4. Both targets of `a` are before the head, with an `ALTER` still to replay. `b` is at the
//! head, and `c` is quarantined with a resume point. An XA transaction on `b` and `c` is prepared.

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::object_store::Store;
use millstream_tests::rig::Rig;
use millstream_tests::server::ServerOptions;

use super::Recipe;
use crate::support::gate::Gate;
use crate::upgrading::{source, stored};

pub(in crate::upgrading) const RECIPE: Recipe =
    Recipe { name: "e0ccb8b7/replay", doris: Profile::V4_0, tables: TABLES, configure, run, repeat };

const TABLES: &str = "\
    CREATE TABLE a (id INT PRIMARY KEY, n INT, v LONGTEXT); INSERT INTO a VALUES (1, 0, 'x'), (2, 0, 'x'); \
    CREATE TABLE b (id INT PRIMARY KEY, n INT, v LONGTEXT); INSERT INTO b VALUES (1, 0, 'x'), (2, 0, 'x'); \
    CREATE TABLE c (id INT PRIMARY KEY, n INT, v LONGTEXT); INSERT INTO c VALUES (1, 0, 'x'), (2, 0, 'x')";

fn configure(rig: &mut Rig) {
    // The gate reads the packets.
    rig.source = "ssl_mode = \"disabled\"\nallow_public_key_retrieval = true".to_owned();
}

/// Makes four changes in each table, in one transaction. A history that loses one of them is inconsistent.
fn write(rig: &Rig, id: u32, tables: &[&str]) {
    let changes = |table| {
        format!(
            "INSERT INTO {table} (id, n) VALUES ({id}, 0), (-{id}, 0); UPDATE {table} SET n = 1 WHERE id = {id}; \
             DELETE FROM {table} WHERE id = -{id};"
        )
    };
    rig.source_sql(&format!("BEGIN; {} COMMIT", String::from_iter(tables.iter().map(changes))));
}

/// Writes the transactions that the quarantined targets miss and must later replay.
fn write_the_gap(rig: &Rig) {
    rig.source_sql(
        "XA START 'x'; INSERT INTO c (id) VALUES (7); INSERT INTO b (id) VALUES (7); XA END 'x'; XA PREPARE 'x'",
    );
    rig.source_sql("INSERT INTO b (id, v) VALUES (8, 'killed here'); ALTER TABLE a ADD w INT");
    write(rig, 1001, &["a", "b", "c"]);
}

fn run(rig: &mut Rig, _: Option<&Store>) {
    let gate = Gate::insert(rig);
    rig.go_live();
    for table in ["rel.a", "rel.c"] {
        rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(table));
    }
    write(rig, 1000, &["a", "c"]);
    for table in ["a", "c"] {
        rig.until("two quarantined targets", || rig.table_status(table)["quarantine"][1].is_object());
    }
    rig.sim().clear_knobs();
    write_the_gap(rig);
    rig.catch_up(&["b"]);
    gate.stall_after("killed here".to_owned());
    rig.expect("retry --max-delay 1h rel.a", 0, "resumes");
    rig.until("the stall", || rig.row_count(&rig.log, "a") == 6 && gate.remaining() == 0);
}

fn repeat(rig: &Rig) {
    write(rig, 1000, &["a", "c"]);
    write_the_gap(rig);
}

/// Resumes `c` with the command that `status` recommends.
fn follow_the_advice(rig: &Rig) {
    let mut advice = String::new();
    rig.until("the advice to resume c", || {
        rig.table_status("c")["quarantine"][0]["way_out"].as_str().unwrap_or_default().clone_into(&mut advice);
        advice.contains("resumes the target")
    });
    let command = advice.split('`').find(|part| part.starts_with("millstream retry ")).expect(&advice);
    let command = command.replace("FILE", "millstream.toml");
    rig.home.finish(None, &Vec::from_iter(command.split(' ').skip(1)), rig.timeout).expect(0, &[]);
}

pub(in crate::upgrading) fn assert_replay_continues(rig: &Rig, store: Option<&Store>, format: &str) {
    assert_eq!(stored::values(rig, store)["format"], format);
    assert_eq!(["a", "b", "c"].map(|table| rig.row_count(&rig.log, table)), [6, 7, 2]);
    rig.source_sql("XA COMMIT 'x'");
    rig.launch();
    write(rig, 1002, &["a", "b"]);
    rig.catch_up(&["a", "b"]);
    rig.assert_tables_exact(&["a", "b"]);

    follow_the_advice(rig);
    rig.catch_up(&["a", "b", "c"]);
    rig.assert_tables_exact(&["a", "b", "c"]);
    assert_eq!(rig.query("SELECT id FROM log_$db.a WHERE _ms_op = 'r'"), ["1", "2"]);
    assert!(!rig.sim().requests().iter().any(|request| request.path.contains("/ms_new_")), "a table was rebuilt");
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 0);
}

fn continues_exactly(store: Option<&Store>) {
    let Some((_server, rig)) = RECIPE.restore(store) else { return };
    assert_replay_continues(&rig, store, "4");
}

#[test(quick)]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(&Store::start()));
}

/// The same situation, recorded with a commit before the release.
#[test]
fn a_state_of_387f42ca_continues_exactly() {
    let Some(server) = source::start_as("7e1ea5ed-44d1-11f1-8e75-000000000004", ServerOptions::new()) else { return };
    let Some(rig) = Rig::create_with(&server, "replay", TABLES, SimOptions::default()) else { return };
    let fixture = stored::fixture("replay");
    repeat(&rig);
    stored::restore_binlog(&fixture, &server);
    stored::restore_doris(&fixture, &rig);
    stored::restore_state(&fixture, &rig, None);
    assert_replay_continues(&rig, None, "4");
}
