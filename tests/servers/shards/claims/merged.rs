//! Several pipelines and one merged table.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob, TxnState};
use millstream_tests::engine::{Engine, Home};
use millstream_tests::object_store::Store;
use millstream_tests::rig::Machine;
use millstream_tests::server::{self, Flavor, Seaweed, Server, lease_of};
use serde_json::Value;

use super::{Claims as _, shared_cluster};

/// The expected rows of the merged table, with each database name as the shard name.
fn union_all<'s>(sources: impl IntoIterator<Item = (&'s Server, &'s str)>) -> Vec<String> {
    let of =
        |(server, name): (&Server, &str)| server.sql(&format!("SELECT CONCAT_WS(' ', '{name}', id, v) FROM {name}.t"));
    let mut rows: Vec<String> = sources.into_iter().flat_map(of).flatten().collect();
    rows.sort();
    rows
}

/// Three servers. In the long variant they have different versions.
fn servers() -> Option<[&'static Server; 3]> {
    let flavors =
        if is_long() { [server::mysql(), Flavor::Mariadb1011, Flavor::Mariadb118] } else { [server::mysql(); 3] };
    let [a, b, c] = flavors.map(lease_of);
    Some([a?, b?, c?])
}

#[test]
fn pipelines_with_standbys_deliver_every_change_once() {
    let (Some(rig), Some(servers)) = (shared_cluster(), servers()) else { return };
    let (store, names, (key, secret)) = (Store::start(), ["duty_a", "duty_b", "duty_c"], Seaweed::KEYS);
    let pipeline = |at: usize| {
        let state = format!(
            "url = \"s3://states/{}\"\nendpoint = \"http://127.0.0.1:{}\"\nlease = \"2s\"",
            names[at], store.port
        );
        rig.merging(servers[at], names[at], "{db}", true).with("[state]", &state)
    };
    let configs = [0, 1, 2].map(pipeline);
    let start = |at: usize| {
        let home = Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
        (home.spawn(Some(&configs[at]), &["run"]).unwrap(), home)
    };
    let (mut owners, mut written) = ([0, 1, 2].map(start), 2);
    let is_equal = || rig.merged() == union_all(servers.into_iter().zip(names));
    for _ in 0..if is_long() { 10 } else { 1 } {
        owners[0].0.wait_until("equal rows", is_equal);
        let standbys = [0, 1, 2].map(start);
        // Kill each pipeline's active process with loads in flight, and make Doris forget the labels of finished loads.
        for round in 0..12 {
            written += 1;
            for at in 0..3 {
                servers[at].sql(&format!("INSERT INTO {}.t VALUES ({written}, 'new')", names[at]));
                if round == 8 + at {
                    owners[at].0.kill9().unwrap();
                    rig.sim().purge();
                }
            }
        }
        owners = standbys;
    }
    owners[0].0.wait_until("equal rows", is_equal);
    let history = || rig.query("SELECT _ms_shard, id, v FROM ods.log");
    owners[0].0.wait_until("the history", || history().len() >= 3 * written);
    assert_eq!(history(), rig.merged());
}

#[test]
fn rows_move_between_servers_while_one_pipeline_is_suspended() {
    let (Some(rig), Some([a, b, _])) = (shared_cluster(), servers()) else { return };
    let (from, to) = (rig.merging(a, "move_a", "{db}", false), rig.merging(b, "move_b", "{db}", false));
    b.sql("DELETE FROM move_b.t");
    let (mut slow, mut engine) = (from.spawn(), to.spawn());
    let sources = [(a, "move_a"), (b, "move_b")];
    engine.wait_until("the snapshot", || rig.merged() == union_all(sources));
    slow.signal("STOP").unwrap();
    // Row 1 moves to the other shard. Row 2 moves and comes back. The deletes of the old shard arrive after the inserts
    // of the new one.
    a.sql("DELETE FROM move_a.t");
    b.sql("INSERT INTO move_b.t VALUES (1, 'moved'), (2, 'moved')");
    engine.wait_until("the moved rows", || rig.merged().len() == 4);
    b.sql("DELETE FROM move_b.t WHERE id = 2");
    a.sql("INSERT INTO move_a.t VALUES (2, 'back')");
    std::thread::sleep(Duration::from_secs(if is_long() { 60 } else { 0 }));
    slow.signal("CONT").unwrap();
    slow.wait_until("each row once", || rig.merged() == ["move_a 2 back", "move_b 1 moved"]);
    for (pipeline, other) in [(&from, "move_b"), (&to, "move_a")] {
        pipeline.command(&["verify", "ods.merged"]).expect(0, &["equal", &format!("verify them there: {other}")]);
    }
    engine.wait_until("the owners", || to.command(&["status"]).stdout.contains("ods.merged: 2 owners"));

    slow.kill9().unwrap();
    to.command(&["retire", "move_a"]).expect(0, &[]);
    to.command(&["verify"]).expect(0, &["ods.merged has 1 row of shards that no pipeline owns: move_a"]);
}

#[test]
fn a_shard_moves_to_a_pipeline_with_a_lower_era() {
    let Some(rig) = shared_cluster() else { return };
    let mut old = rig.merging(rig.server.leased(), "era_a", "{table}", false);
    let new = rig.merging(rig.server.leased(), "era_b", "{table}", false);
    old.config += "[schema]\ndrops = \"follow\"\n";
    rig.server.sql("RENAME TABLE era_b.t TO era_b.u");
    (0..4).for_each(|_| drop(old.run()));
    let mut engine = new.spawn();
    rig.create_table("era_b", "t");
    engine.logs("of ods.merged belongs to pipeline");

    rig.server.sql("DROP TABLE era_a.t");
    old.run();
    engine.wait_until("its rows", || rig.merged() == ["t 1 era_b", "t 2 era_b", "u 1 era_b", "u 2 era_b"]);
}

#[test]
fn two_pipelines_get_the_same_alters_at_different_times() {
    let Some(rig) = shared_cluster() else { return };
    let (names, shards) = (["ddl_a", "ddl_b"], if is_long() { 50 } else { 3 });
    let pipelines = names.map(|name| rig.merging(rig.server.leased(), name, "{db}.{table}", false));
    let mut tables: Vec<String> =
        names.iter().flat_map(|name| (0..shards).map(move |n| format!("{name}.t{n}"))).collect();
    let each = |tables: &[String], statements: &str| {
        rig.server.sql(&tables.iter().map(|table| statements.replace("{}", table)).collect::<String>());
    };
    each(&tables, "CREATE TABLE {} (id INT PRIMARY KEY, at DATETIME); INSERT INTO {} VALUES (1, NULL);");
    pipelines.iter().for_each(|pipeline| drop(pipeline.run()));
    let numbers = || rig.query("SELECT _ms_shard, __DORIS_SEQUENCE_COL__ FROM ods.merged WHERE id = 1");
    let (before, mut engines) = (numbers(), pipelines.each_ref().map(Machine::spawn));

    fastrand::Rng::with_seed(1).shuffle(&mut tables);
    each(&tables, "ALTER TABLE {} ADD c INT DEFAULT 5; INSERT INTO {} VALUES (2, NULL, 6);");
    let count = |condition: &str| rig.query(&format!("SELECT id FROM ods.merged WHERE {condition}")).len();
    engines[0].wait_until("the new rows", || count("c = 6") == tables.len());
    assert_eq!((count("id = 1 AND c = 5"), numbers()), (before.len(), before));

    // Suspend the first pipeline, so that its ALTER to the narrower type is applied last.
    engines[0].signal("STOP").unwrap();
    rig.server.sql(
        "ALTER TABLE ddl_a.t0 MODIFY at DATETIME(3); UPDATE ddl_a.t0 SET at = '2026-01-01 00:00:00.123' WHERE id = 1; \
         ALTER TABLE ddl_b.t0 MODIFY at DATETIME(6); UPDATE ddl_b.t0 SET at = '2026-01-01 00:00:00.123456' WHERE id = 1",
    );
    engines[1].wait_until("the wider value", || count("at IS NOT NULL") == 1);
    engines[0].signal("CONT").unwrap();
    engines[0].wait_until("both values", || {
        rig.query("SELECT at FROM ods.merged WHERE at IS NOT NULL")
            == ["2026-01-01 00:00:00.123000", "2026-01-01 00:00:00.123456"]
    });
    pipelines.iter().for_each(|pipeline| drop(pipeline.command(&["verify"]).expect(0, &["equal"])));
}

#[test]
fn the_owners_of_a_merged_table_have_the_same_settings() {
    let Some(rig) = shared_cluster() else { return };
    let [first, second] = ["zone_a", "zone_b"].map(|name| rig.merging(rig.server.leased(), name, "{db}", false));
    first.run();
    let zoned = second.with("[sink]", "time_zone = \"+08:00\"");
    second.try_run(&zoned).expect(2, &["pipeline \"zone_a\"", "time_zone UTC", "time_zone +08:00"]);
    second.run();
    second.try_run(&zoned).expect(0, &["their rows are not comparable"]);
    let _engine = first.spawn();
    first.command(&["status"]).expect(0, &["warning", "zone_b", "their rows are not comparable"]);
}

#[test]
fn an_old_copy_of_the_state_does_not_rejoin_with_other_settings() {
    let Some(rig) = shared_cluster() else { return };
    let [mut first, second] =
        ["rejoin_a", "rejoin_b"].map(|name| rig.merging(rig.server.leased(), name, "{db}", false));
    first.config += "[schema]\ndrops = \"follow\"\n";
    first.run();
    let state = first.home.path().join("state/millstream.redb");
    let copy = std::fs::read(&state).unwrap();
    rig.server.sql("DROP TABLE rejoin_a.t");
    first.run();
    second.try_run(&second.with("[sink]", "time_zone = \"+08:00\"")).expect(0, &[]);

    rig.create_table("rejoin_a", "t");
    std::fs::write(&state, copy).unwrap();
    first.try_run(&first.config).expect(2, &["pipeline \"rejoin_b\"", "other settings", "time_zone +08:00"]);
    assert_eq!(rig.claims("merged"), ["rejoin_a released", "rejoin_b owned"]);
}

/// All pipelines receive changes continuously. With `MILLSTREAM_LONG`, the test measures for two minutes and prints the
/// results.
#[test]
fn pipelines_share_the_loads_of_a_merged_table() {
    let Some(rig) = shared_cluster() else { return };
    let (count, time) = if is_long() { (16, Duration::from_secs(120)) } else { (4, Duration::from_secs(4)) };
    let names: Vec<String> = (0..count).map(|n| format!("busy_{n}")).collect();
    let mut pipelines: Vec<_> =
        names.iter().map(|name| rig.merging(rig.server.leased(), name, "{db}", false)).collect();
    if is_long() {
        pipelines.iter_mut().for_each(|pipeline| pipeline.config = pipeline.config.replace("100ms", "2s"));
    }
    pipelines.iter().for_each(|pipeline| drop(pipeline.run()));
    let mut engines: Vec<Engine> = pipelines.iter().map(Machine::spawn).collect();
    for (pipeline, engine) in pipelines.iter().zip(&mut engines) {
        let paced =
            || serde_json::from_str::<Value>(&pipeline.command(&["status", "--json"]).stdout).unwrap_or_default();
        engine.wait_until("the owners", || {
            paced()["target_owners"][0]["pipelines"].as_array().map(Vec::len) == Some(count)
        });
    }

    let loads = || rig.sim().transactions("ods").iter().filter(|txn| txn.state == TxnState::Visible).count();
    let (before, began, mut session) = (loads(), Instant::now(), rig.server.session().unwrap());
    let (mut sent, mut lags) = (BTreeMap::new(), Vec::new());
    for id in (3..).take_while(|_| began.elapsed() < time) {
        for name in &names {
            session.sql(&format!("INSERT INTO {name}.t VALUES ({id}, 'busy')")).unwrap();
            sent.insert(format!("{name} {id} busy"), Instant::now());
        }
        std::thread::sleep(Duration::from_millis(200));
        let visible = BTreeSet::from_iter(rig.merged());
        lags.extend(sent.extract_if(.., |row, _| visible.contains(row)).map(|(_, at)| at.elapsed()));
    }
    let (loads, seconds) = (loads() - before, began.elapsed().as_secs_f64());
    lags.sort();
    let lag = |percent: usize| lags.get(lags.len().saturating_sub(1) * percent / 100).copied().unwrap_or_default();
    let rate = loads as f64 * 60.0 / seconds;
    println!("{count} pipelines: {rate:.0} loads a minute; lag: median {:.1?}, highest {:.1?}", lag(50), lag(100));
    // The shared limit is two loads per second. Allow two more per pipeline for the flush intervals that overlap the
    // start and end of the measurement.
    assert!(loads as f64 <= 2.0 * seconds + 2.0 * count as f64, "{loads} loads in {seconds} s");

    engines[0].wait_until("equal rows", || {
        rig.merged() == union_all(names.iter().map(|name| (rig.server.leased(), &**name)))
    });
    rig.sim().sql("DELETE FROM ods.merged WHERE _ms_shard = 'busy_1' AND id = 2").unwrap();
    pipelines[0].command(&["verify"]).expect(0, &["equal"]);
    pipelines[1].command(&["verify", "--repair"]).expect(3, &["busy_1.t", "id=2", "repaired"]);
    pipelines[1].command(&["verify"]).expect(0, &["equal"]);
}

#[test]
fn an_idle_pipeline_notices_that_another_one_has_replaced_the_table() {
    let Some(rig) = shared_cluster() else { return };
    let [a, b] = ["notice_a", "notice_b"].map(|name| rig.merging(rig.server.leased(), name, name, false));
    let recovers = |pipeline: &Machine, reason: &str| {
        pipeline.try_run(&pipeline.config).expect(1, &[reason]);
        pipeline.command(&["resync", "--all", "--quarantined"]).expect(0, &[]);
        pipeline.run();
    };
    a.run();
    b.run();
    rig.sim().sql("DROP TABLE ods.merged").unwrap();
    for reason in ["no longer exists", "need a copy of the merged table"] {
        recovers(&a, reason);
        recovers(&b, "another pipeline has replaced");
        assert_eq!(rig.merged(), union_all([(rig.server.leased(), "notice_a"), (rig.server.leased(), "notice_b")]));
        rig.server.sql("ALTER TABLE notice_a.t MODIFY id BIGINT UNSIGNED; REPLACE INTO notice_a.t VALUES (18446744073709551615, '')");
    }
}

#[test]
fn a_shard_is_not_complete_while_another_pipeline_copies_the_table() {
    let Some(rig) = shared_cluster() else { return };
    let [mut a, mut b] = ["copying", "waiting"].map(|name| rig.merging(rig.server.leased(), name, name, false));
    a.run();
    b.start();
    b.command(&["wait"]).expect(0, &[]);
    rig.server.sql("ALTER TABLE copying.t MODIFY id BIGINT UNSIGNED");
    a.try_run(&a.config).expect(1, &["need a copy of the merged table"]);
    a.command(&["resync", "--all", "--quarantined"]).expect(0, &[]);
    rig.sim().set(Knob::always(Fault::PublishDelay { ms: None }).table("ms_new_"));
    a.start();
    rig.until("the copy", || rig.sim().knobs_fired() > 0);
    rig.server.sql("INSERT INTO waiting.t VALUES (3, 'missed')");
    let blocked = || b.command(&["wait", "--timeout", "1s"]).expect(1, &[]).stderr;
    rig.until("the reason", || blocked().contains("another pipeline is copying"));
    rig.sim().clear_knobs();
    rig.until("the notice", || blocked().contains("quarantined"));
}

#[test]
fn a_short_run_notices_that_a_table_of_several_pipelines_was_truncated() {
    let Some(rig) = shared_cluster() else { return };
    let pipelines = ["cut_a", "cut_b"].map(|name| rig.merging(rig.server.leased(), name, "{db}", false));
    for pipeline in pipelines.iter().chain(&pipelines) {
        pipeline.run();
    }

    rig.sim().sql("TRUNCATE TABLE ods.merged").unwrap();
    for pipeline in &pipelines {
        pipeline.command(&["run", "--until", "current"]);
        pipeline.command(&["status"]).expect(0, &["ods.merged", "was replaced in Doris"]);
    }
}
