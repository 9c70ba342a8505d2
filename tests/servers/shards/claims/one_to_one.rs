//! Two pipelines and one table that is not merged.

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::PATIENCE;

use super::{Claims as _, shared_cluster};

#[test]
fn the_second_pipeline_is_rejected_with_the_owners_name() {
    let Some(rig) = shared_cluster() else { return };
    let (first, second) = (rig.pipeline("own_a"), rig.pipeline("own_b"));
    first.run();
    second.command(&["check"]).expect(2, &["ods.t belongs to pipeline \"own_a\"", "millstream retire"]);
    for policy in ["fail", "keep", "truncate", "replace"] {
        let config = second.with("[sink]", &format!("on_existing = \"{policy}\""));
        second.try_run(&config).expect(2, &["ods.t belongs to pipeline \"own_a\""]);
    }
    assert_eq!(
        (rig.ods_rows("t"), rig.claims("t")),
        (vec!["1 own_a".into(), "2 own_a".into()], vec!["own_a owned".into()])
    );

    // A table that is no longer configured is released. Its next owner uses higher sequence numbers than the deleted
    // rows had.
    rig.server.sql("DELETE FROM own_a.t");
    (0..3).for_each(|_| drop(first.run()));
    rig.create_table("own_a", "other");
    first.try_run(&first.config.replace("own_a.*", "own_a.other")).expect(0, &[]);
    assert_eq!(rig.claims("t"), ["own_a released"]);
    second.run();
    assert_eq!(rig.ods_rows("t"), ["1 own_b", "2 own_b"]);
}

#[test]
fn of_two_pipelines_that_start_at_once_only_one_loads() {
    let Some(rig) = shared_cluster() else { return };
    let names = ["race_a", "race_b"];
    names.iter().for_each(|name| drop(rig.pipeline(name)));
    // Both pipelines read the claims before either one's write is visible.
    rig.sim().set(Knob::always(Fault::PublishDelay { ms: Some(150) }).table("ods.ms_claims"));
    for round in 0..if is_long() { 200 } else { 3 } {
        let (table, pipelines) = (format!("t{round}"), names.map(|name| rig.pipeline_on(rig.server.leased(), name)));
        let engines = pipelines.each_ref().map(|pipeline| {
            let config = pipeline.with("[sink]", "on_existing = \"keep\"").replace("{table}", &table);
            pipeline.home.spawn(Some(&config), &["run", "--until", "current"]).unwrap()
        });
        let outputs = engines.map(|engine| engine.finish(PATIENCE));
        let winner = outputs.iter().position(|output| output.exit.success()).unwrap_or_else(|| panic!("{outputs:#?}"));
        let name = names[winner];
        outputs[1 - winner].clone().expect(2, &[&format!("belongs to pipeline \"{name}\"")]);
        assert_eq!(rig.ods_rows(&table), [1, 2].map(|id| format!("{id} {name}")));
    }
}

#[test]
fn a_new_table_waits_until_its_owner_has_dropped_it() {
    let Some(rig) = shared_cluster() else { return };
    let (first, second) = (rig.pipeline("wait_a"), rig.pipeline("wait_b"));
    rig.server.sql("RENAME TABLE wait_b.t TO wait_b.other");
    (0..4).for_each(|_| drop(first.run()));
    let mut engine = second.spawn();
    rig.create_table("wait_b", "t");
    engine.wait_for_log("the refusal", PATIENCE, |log| log.contains("belongs to pipeline") && log.contains("wait_a"));
    second.command(&["status"]).expect(0, &["wait_a", "E0209"]);

    rig.server.sql("DELETE FROM wait_a.t; DROP TABLE wait_a.t");
    first.run();
    engine.wait_until("its rows", || rig.ods_rows("t") == ["1 wait_b", "2 wait_b"]);
    assert_eq!(engine.stderr().matches("a restart is needed").count(), 1, "{}", engine.stderr());

    // Recreate `t` in the first pipeline's source. That pipeline must not rebuild the target, which it no longer owns.
    rig.create_table("wait_a", "t");
    rig.create_table("wait_a", "more");
    first.try_run(&first.config).expect(1, &["belongs to pipeline", "wait_b", "quarantined target: ods.t"]);
    assert_eq!(rig.ods_rows("t"), ["1 wait_b", "2 wait_b"]);
}

#[test]
fn pipelines_that_shared_a_table_before_continue_and_never_empty_it() {
    let Some(rig) = shared_cluster() else { return };
    let (first, second) = (rig.pipeline("old_a"), rig.pipeline("old_b"));
    rig.server.sql("UPDATE old_b.t SET id = id + 10");
    for pipeline in [&first, &second] {
        pipeline.try_run(&pipeline.with("[sink]", "on_existing = \"keep\"")).expect(0, &[]);
        rig.sim().sql("DROP TABLE ods.ms_claims FORCE").unwrap();
    }
    let mut engine = first.spawn();
    rig.server.sql("INSERT INTO old_b.t VALUES (13, 'old_b')");
    second.run().expect(0, &["WARN", "old_a", "also writes to ods.t"]);

    rig.server.sql("TRUNCATE old_a.t");
    engine.logs("would lose its data");
    engine.kill9().unwrap();
    second.command(&["resync", "--all", "--truncate"]).expect(0, &[]);
    assert!(second.try_run(&second.config).stderr.contains("would lose its data"));
    assert_eq!(rig.ods_rows("t"), ["1 old_a", "11 old_b", "12 old_b", "13 old_b", "2 old_a"]);

    first.command(&["retire", "old_b"]).expect(0, &[]);
    first.command(&["resync", "--truncate", "old_a.t"]).expect(0, &[]);
    first.run();
    assert_eq!(rig.ods_rows("t"), [""; 0]);
}

#[test]
fn unreadable_claims_do_not_stop_the_owner_but_block_other_pipelines() {
    let Some(rig) = shared_cluster() else { return };
    let (first, second) = (rig.pipeline("blind_a"), rig.pipeline("blind_b"));
    first.run();
    let message = "tablet 10071 has no queryable replicas".to_owned();
    rig.sim().set(Knob::always(Fault::StatementFails { message }).table("ms_claims"));
    let config = second.with("[sink]", "on_existing = \"truncate\"");
    let mut engine = second.home.spawn(Some(&config), &["run"]).unwrap();
    engine.logs("no queryable replicas");

    rig.server.sql("DELETE FROM blind_a.t; INSERT INTO blind_a.t VALUES (3, 'new')");
    first.run().expect(0, &["cannot check this pipeline's claims"]);
    rig.sim().clear_knobs();
    engine.finish(PATIENCE).expect(2, &["belongs to pipeline \"blind_a\"", "E0209"]);
    assert_eq!(rig.ods_rows("t"), ["3 new"]);
}

#[test]
fn an_account_that_cannot_create_tables_works_without_claims() {
    let Some(rig) = shared_cluster() else { return };
    let mut pipeline = rig.pipeline("poor_a");
    pipeline.run();
    for statement in [
        "DROP TABLE ods.ms_claims FORCE",
        "CREATE USER 'poor'@'%' IDENTIFIED BY 'Ms_pw1'",
        "GRANT SELECT_PRIV, LOAD_PRIV ON internal.ods.* TO 'poor'@'%'",
    ] {
        rig.sim().sql(statement).unwrap();
    }
    let doris = &rig.cluster;
    let login = format!("user = \"{}\"\npassword = \"{}\"", doris.user, doris.password);
    pipeline.config = pipeline.config.replace(&login, "user = \"poor\"\npassword = \"Ms_pw1\"");
    rig.server.sql("DELETE FROM poor_a.t WHERE id = 1");
    pipeline.run().expect(0, &["cannot claim the targets in database ods"]);
    assert_eq!(rig.ods_rows("t"), ["2 poor_a"]);
}

#[test]
fn tables_dropped_on_both_sides_are_forgotten_and_an_old_state_cannot_take_them_back() {
    let Some(rig) = shared_cluster() else { return };
    let (mut first, second) = (rig.pipeline("prune_a"), rig.pipeline("prune_b"));
    // With a merged table, the claims are first refreshed after a second instead of a minute.
    first.config += "[[route]]\nmatch = '*.part'\nto = 'ods.merged'\nshard = '{db}'\n";
    ["part", "u", "v", "w"].iter().for_each(|table| rig.create_table("prune_a", table));
    first.run();
    let state = first.home.path().join("state/millstream.redb");
    let copy = std::fs::read(&state).unwrap();
    rig.server.sql("DROP TABLE prune_a.t, prune_a.u, prune_a.v");
    first.run();
    for table in ["t", "u"] {
        rig.sim().sql(&format!("DROP TABLE ods.{table}")).unwrap();
    }
    rig.server.sql("DROP TABLE prune_a.w");
    let mut engine = first.spawn();
    engine.logs("the source and Doris tables=2");
    assert_eq!(["t", "u", "v"].map(|table| rig.claims(table).join("")), ["", "", "prune_a released"]);

    rig.create_table("prune_a", "u");
    engine.wait_until("the new table", || rig.ods_rows("u").len() == 2);
    assert_eq!(rig.claims("u"), ["prune_a owned"]);
    engine.kill9().unwrap();

    second.run();
    std::fs::write(&state, copy).unwrap();
    first.try_run(&first.config).expect(2, &["belongs to pipeline", "prune_b"]);
    assert_eq!(rig.ods_rows("t"), ["1 prune_b", "2 prune_b"]);
}

#[test]
fn verification_forgets_tables_dropped_on_both_sides() {
    let Some(rig) = shared_cluster() else { return };
    let mut pipeline = rig.pipeline("prune_c");
    // The merged table makes the pruning start sooner.
    pipeline.config += "[[route]]\nmatch = '*.t'\nto = 'ods.merged'\nshard = '{db}'\n";
    pipeline.config += "[[route]]\nmatch = '*.u'\nto = 'ods.history'\nmode = 'append'\n";
    ["u", "v"].iter().for_each(|table| rig.create_table("prune_c", table));
    pipeline.command(&["run", "--until", "current", "--verify"]).expect(0, &[]);
    rig.server.sql("DROP TABLE prune_c.u");
    pipeline.run();
    for table in ["u", "history"] {
        rig.sim().sql(&format!("DROP TABLE ods.{table}")).unwrap();
    }
    rig.server.sql("DROP TABLE prune_c.v");
    let mut engine = pipeline.spawn();
    engine.logs("the source and Doris tables=1");
    let read = |name| std::fs::read_to_string(pipeline.home.path().join("state").join(name)).unwrap();
    assert_eq!(["u", "v"].map(|table| read("verify.json").contains(&format!("\"prune_c.{table}\":"))), [false, true]);
    assert!(read("load-sums.jsonl").contains(r#"{"dropped":"ods.history"}"#));

    rig.create_table("prune_c", "u");
    engine.wait_until("the new table", || rig.ods_rows("u").len() == 2 && rig.ods_rows("history").len() == 2);
    pipeline.command(&["verify", "prune_c.u"]).expect(0, &["ods.history"]);
}

#[test]
fn a_returning_route_is_refused_alone_while_another_pipeline_owns_its_table() {
    let Some(rig) = shared_cluster() else { return };
    let mut first = rig.pipeline("back_a");
    let second = rig.pipeline("back_b");
    for database in ["back_a", "back_b"] {
        rig.create_table(database, "u");
    }

    // `t` has a second target, and `u` has none.
    let route = "[[route]]\nmatch = '*.t'\nto = 'ods.copy'\n";
    let original = first.config.clone() + route;
    first.try_run(&original).expect(0, &[]);
    first.try_run(&original.replace("ods.{table}", "ods.{table}_moved")).expect(0, &[]);
    second.try_run(&second.with("[sink]", "on_existing = 'truncate'")).expect(0, &[]);

    first.config = original;
    first
        .command(&["check"])
        .expect(0, &["ods.t is quarantined", "ods.u is quarantined", "belongs to pipeline \"back_b\""]);
    rig.server.sql("DELETE FROM back_a.t WHERE id = 1; DELETE FROM back_a.u WHERE id = 1");
    first.try_run(&first.config).expect(1, &["quarantined table: back_a.u"]);
    assert_eq!(rig.ods_rows("copy"), ["2 back_a"]);
    first.command(&["status", "--exit-code"]).expect(3, &["ods.t is quarantined", "ods.u belongs to pipeline"]);

    // Reading the table again does not bring the route back, nor stop its other target.
    first.command(&["resync", "--rebuild", "back_a.t"]).expect(0, &[]);
    rig.server.sql("INSERT INTO back_a.t VALUES (3, 'new')");
    let mut engine = first.spawn();
    engine.logs("rebuild done");
    first.command(&["wait", "ods.copy"]).expect(0, &[]);
    first.command(&["wait", "--timeout", "1s", "ods.t"]).expect(1, &["ods.t is quarantined"]);
    engine.kill9().unwrap();
    assert_eq!(rig.ods_rows("copy"), ["2 back_a", "3 new"]);
    for table in ["t", "u"] {
        assert_eq!(rig.ods_rows(table), ["1 back_b", "2 back_b"]);
    }

    first.command(&["retire", "back_b"]).expect(0, &[]);
    first.run();
    assert_eq!(rig.ods_rows("t"), ["2 back_a", "3 new"]);
    assert_eq!(rig.ods_rows("u"), ["2 back_a"]);
    assert_eq!(first.status()["gaps"], serde_json::Value::Null);
}
