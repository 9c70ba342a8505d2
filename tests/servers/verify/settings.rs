//! `verify` with settings that omit or keep rows, and with every delivery mode.

use millstream_tests::doris::Damage;
use millstream_tests::rig::{PATIENCE, assert_says};
use millstream_tests::wait;

use crate::verify::command::rig;
use crate::verify::running::{Results, Verify as _, after_snapshot};

#[test]
fn rows_outside_of_where_are_no_difference_and_those_inside_are() {
    let Some((server, rig)) = rig("filtered", 1000) else { return };
    server.sql("ALTER TABLE filtered.t ADD hidden INT DEFAULT 1");
    let rig = after_snapshot(
        rig,
        "[[table]]\nmatch = \"filtered.t\"\nsnapshot_where = \"id % 2 = 0 -- even\"\nexclude = [\"hidden\"]\n",
    );
    server.sql("UPDATE filtered.t SET v = 'came later' WHERE id = 1");
    assert_says(
        &rig.says("verify --repair", 0),
        &[
            "equal except for 499 rows missing: 501 rows",
            "history intact: 501 changes",
            "499 rows missing in Doris, as expected",
            "column hidden",
        ],
    );
    rig.damage("up_filtered.t", "id = 1", &Damage::alter("v", "x"));
    rig.damage("up_filtered.t", "id = 2", &Damage::Lose);
    assert_eq!(rig.verify("--repair", 3).ids(), ["1 changed", "2 missing"]);
    assert_eq!(rig.row_count("up_filtered", "t"), 501);
}

#[test]
fn verify_accepts_preexisting_rows_but_finds_a_lost_delete() {
    let Some((server, mut rig)) = rig("earlier", 100) else { return };
    rig.run_well();
    std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
    server.sql("DELETE FROM earlier.t WHERE id > 90");
    rig.sink = "on_existing = \"keep\"".to_owned();
    let rig = after_snapshot(rig, "");
    server.sql("DELETE FROM earlier.t WHERE id = 4");
    let results = rig.verify("", 0);
    assert_eq!(["up_earlier.t", "log_earlier.t"].map(|name| results.target(name)["kept"].clone()), [10, 100]);
    rig.damage("up_earlier.t", "id = 4", &Damage::Age);
    assert_eq!(rig.verify("--repair", 3).ids(), ["4 extra"]);
    assert_eq!(rig.row_count("up_earlier", "t"), 99);
}

#[test]
fn dropped_columns_and_partitions_are_no_difference() {
    let Some((server, rig)) = rig("dropped", 100) else { return };
    server.sql(
        "ALTER TABLE dropped.t ADD old INT DEFAULT 1 PARTITION BY RANGE (id) \
         (PARTITION a VALUES LESS THAN (31), PARTITION b VALUES LESS THAN MAXVALUE)",
    );
    let rig = after_snapshot(rig, "");
    server.sql("ALTER TABLE dropped.t DROP PARTITION a; ALTER TABLE dropped.t DROP old; INSERT INTO dropped.t VALUES (101, '')");
    assert_says(&rig.says("verify --repair", 0), &["equal: 71 rows"]);
    rig.damage("up_dropped.t", "id = 101", &Damage::add("id", "102"));
    assert_eq!(rig.verify("--repair", 3).ids(), ["102 extra"]);
    assert_eq!(["t", "t_ms_dropped"].map(|table| rig.row_count("up_dropped", table)), [71, 30]);
}

#[test]
fn table_in_its_snapshot_cannot_be_verified() {
    let Some((_, mut rig)) = rig("unread", 1000) else { return };
    rig.snapshot = "rows_per_second = 1".to_owned();
    let mut engine = rig.spawn();
    engine.logs("running tables");
    let output = rig.command(&["verify"]);
    assert_eq!(output.exit.code, 2);
    assert_says(&output.stderr, &["unread.t", "its snapshot is not complete"]);
}

#[test]
fn every_delivery_is_verified_without_waiting_for_its_interval() {
    for (database, sink, names) in [
        ("by_label", "delivery = \"label\"", ""),
        ("at_least", "delivery = \"at-least-once\"\nallow_duplicates = true", "up_at_least.t"),
        ("together", "", ""),
    ] {
        let Some((server, mut rig)) = rig(database, 100) else { return };
        (rig.sink, rig.flush) = (sink.to_owned(), "{ interval = \"5m\" }".to_owned());
        let rig = after_snapshot(
            rig,
            if sink.is_empty() { "[[database]]\nname = \"up_together\"\natomic = true\n" } else { "" },
        );
        server.sql(&format!("UPDATE {database}.t SET v = 'new' WHERE id < 9"));
        rig.damage(&format!("up_{database}.t"), "id = 50", &Damage::Lose);
        assert_eq!(rig.verify(&format!("--repair {names}"), 3).ids(), ["50 missing"], "{database}");
        rig.verify(names, 0);
    }
}

#[test]
fn tables_that_are_not_replicated_are_named_and_the_copy_is_not_called_equal() {
    let Some((server, mut rig)) = rig("partly", 10) else { return };
    rig.sink = "keyless = 'refuse'".to_owned();
    rig.fails_on_bad_values = true;
    server.sql("CREATE TABLE partly.bad (id INT PRIMARY KEY, d DATE)");
    let rig = after_snapshot(rig, "");
    server
        .sql("USE partly; CREATE TABLE odd (id DOUBLE PRIMARY KEY); SET sql_mode = ''; INSERT INTO bad VALUES (1, '2024-00-00')");
    let verify = || rig.spawn_client("verify partly.odd partly.bad").finish(PATIENCE).stderr;
    wait::until("refusal", || ["it is not replicated", "it is quarantined"].iter().all(|why| verify().contains(why)));
    let results = rig.verify("", 1);
    assert_eq!(
        ["partly.odd", "up_partly.bad", "up_partly.t"].map(|name| results.target(name)["result"].clone()),
        ["refused", "refused", "equal"]
    );
}

#[test]
fn quarantine_clears_the_verified_status_and_fails_a_sweep_that_had_passed_the_table() {
    let Some((server, mut rig)) = rig("spoiled", 600) else { return };
    rig.sink = "keyless = 'refuse'".to_owned();
    rig.fails_on_bad_values = true;
    server.sql("CREATE TABLE spoiled.a (id INT PRIMARY KEY, d DATE); INSERT INTO spoiled.a VALUES (1, NULL)");
    let rig = after_snapshot(rig, "");
    rig.verify("", 0);
    assert!(!rig.status_of("spoiled.a")["verified"]["proved_since"].is_null());

    let mut sweep = rig.spawn_client("verify --json --rows-per-second 2");
    sweep.logs("(target 3 of 4)");
    server
        .sql("USE spoiled; CREATE TABLE odd (id DOUBLE PRIMARY KEY); SET sql_mode = ''; UPDATE a SET d = '2024-00-00'");
    wait::until("quarantine", || rig.status_of("spoiled.a")["state"] == "quarantined");
    wait::until("refusal", || rig.status_of("spoiled.odd")["state"] == "refused");
    rig.says("verify --detach", 0);
    let results = Results::of(&rig.ends(sweep, 1));
    assert_eq!(
        ["up_spoiled.a", "spoiled.odd", "up_spoiled.t"].map(|name| results.target(name)["result"].clone()),
        ["unfinished", "refused", "equal"]
    );
    rig.kill();
    assert!(rig.status_of("spoiled.a")["verified"].is_null());
    assert!(!rig.status_of("spoiled.t")["verified"]["proved_since"].is_null());
}
