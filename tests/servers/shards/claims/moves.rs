//! A table moves from one pipeline's server to another's. Two databases stand for the servers.

use millstream_tests::rig::{Machine, Rig};

use super::{Claims, shared_cluster};

/// The pipelines `NAME_a`, which has the table `t`, and `NAME_b`, which has only `u`. Both have a history.
fn pipelines(rig: &Rig, name: &str) -> [Machine; 2] {
    let both = ["a", "b"].map(|end| rig.merging(rig.server.leased(), &format!("{name}_{end}"), "{table}", true));
    rig.server.sql(&format!("RENAME TABLE {name}_b.t TO {name}_b.u"));
    both[0].run();
    both
}

/// Creates the table on the new server. Its row 1 has changed, row 2 is deleted, and row 3 is new.
fn copy(rig: &Rig, name: &str) {
    rig.server.sql(&format!(
        "CREATE TABLE {name}_b.t LIKE {name}_a.t; INSERT INTO {name}_b.t VALUES (1, 'moved'), (3, 'new')"
    ));
}

fn rows(rig: &Rig) -> Vec<String> {
    rig.query("SELECT id, v FROM ods.merged WHERE _ms_shard = 't'")
}

fn history(rig: &Rig) -> String {
    let mut all = rig.query("SELECT _ms_seq, _ms_op, id FROM ods.log WHERE _ms_shard = 't'");
    all.sort_by_key(|row| row.split(' ').next().unwrap().parse::<u64>().unwrap());
    Vec::from_iter(all.iter().map(|row| row.split(' ').skip(1).collect::<String>().replace("NULL", ""))).join(" ")
}

#[test(quick)]
fn the_rows_of_a_table_that_moves_are_never_missing() {
    let Some(rig) = shared_cluster() else { return };
    let [old, new] = pipelines(&rig, "tenant");
    let mut engine = new.spawn();
    engine.wait_until("the snapshot", || rig.merged().len() == 4);
    copy(&rig, "tenant");
    engine.logs("If the table is moving here, drop it there");

    engine.kill9().unwrap();
    rig.server.sql("DROP TABLE tenant_a.t");
    old.run();
    assert_eq!(rows(&rig), ["1 tenant_a", "2 tenant_a"]);

    new.spawn().wait_until("the corrected rows", || {
        let rows = rows(&rig);
        assert!(rows.iter().any(|row| row.starts_with("1 ")), "{rows:?}");
        rows == ["1 moved", "3 new"]
    });
    new.command(&["run", "--until", "current", "--verify"]).expect(0, &[]);
    // The rows come from the binlog if the kill has undone the refusal.
    assert_eq!(history(&rig).replace('c', "r"), "r1 r2 t r1 r3");
}

#[test]
fn a_first_start_continues_a_history_that_another_pipeline_has_released() {
    let Some(rig) = shared_cluster() else { return };
    let [old, new] = pipelines(&rig, "late");
    copy(&rig, "late");
    rig.server.sql("DROP TABLE late_a.t");
    old.run();
    assert_eq!(rows(&rig), [""; 0]);

    new.command(&["check"]).expect(0, &["continues the history of 1 of these shards"]);
    new.command(&["run", "--until", "current", "--verify"]).expect(0, &[]);
    assert_eq!(rows(&rig), ["1 moved", "3 new"]);
    assert_eq!(history(&rig), "r1 r2 t r1 r3");
}

#[test]
fn rows_that_no_pipeline_takes_over_are_moved_after_all() {
    let Some(rig) = shared_cluster() else { return };
    let [mut old, new] = pipelines(&rig, "undone");
    old.home.set_env("MILLSTREAM_SUCCESSOR_TIME", "1");
    let mut engine = new.spawn();
    engine.wait_until("the snapshot", || rig.merged().len() == 4);
    copy(&rig, "undone");
    engine.logs("If the table is moving here, drop it there");
    engine.kill9().unwrap();

    let mut owner = old.spawn();
    rig.server.sql("DROP TABLE undone_a.t; DROP TABLE undone_b.t");
    owner.logs("another pipeline waits to take it over");
    let _withdrawing = new.spawn();
    owner.wait_until("the removal", || rows(&rig).is_empty());
    assert_eq!(rig.query("SELECT id FROM ods.merged_ms_dropped"), ["1", "2"]);
}
