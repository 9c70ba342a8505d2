//! `millstream wait` and the table `ms_freshness` never claim more than is visible.

use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Op, Port, TxnState};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server::{self, Flavor, Server};
use millstream_tests::wait;

use super::gate::Gate;
use super::pipeline::{Pipeline, REJECTED, gtids, long, own_server, replicate, variants, wait_for_replica};

const PUBLISHED: &str = "freshness_database = \"up_$db\"\n";
const UNKNOWN: &str = "1970-01-01 00:00:00.000000";

fn now(server: &Server) -> String {
    server.value("SELECT UTC_TIMESTAMP(6)")
}

fn time_goal(server: &Server) -> String {
    format!("{}Z", now(server).replace(' ', "T"))
}

/// The target's `complete_until` in `ms_freshness`, or an empty string if it has no row. These times compare correctly
/// as text.
fn watermark(p: &Pipeline<'_>, target: &str) -> String {
    p.query(&format!("SELECT complete_until FROM up_$db.ms_freshness WHERE target_table = '{target}'")).concat()
}

fn goals_work_across_a_restart(p: &Pipeline<'_>, foreign_gtid: &str) {
    p.assert_blocked("", "not running");
    p.go_live();
    p.expect("wait $db.typo", 2, "$db.typo is no table");
    p.expect("wait --until yesterday", 2, "--until");
    p.expect("wait --until 2026-02-30T00:00:00Z", 2, "--until");
    p.expect(&format!("wait --until {foreign_gtid}"), 2, "needs a");
    p.fault("up_$db.a", Fault::PublishDelay { ms: None });
    p.write(&["a", "b"]);
    let (file, offset) = p.server.position();
    let goals = ["current".to_owned(), gtids(p.server), format!("{file}:{offset}"), time_goal(p.server)];
    let mut waiting = goals.map(|goal| p.spawn(&format!("wait --until {goal} $db.a")));
    p.catch_up(&["b"]);
    p.assert_blocked("$db.a", "its last changes are not visible yet");
    p.kill();
    p.adopt(p.spawn("run"));
    p.assert_blocked("$db.a", "");
    for wait in &mut waiting {
        assert!(wait.try_wait().unwrap().is_none(), "{}{}", wait.stdout(), wait.stderr());
    }
    p.clear_faults();
    for wait in waiting {
        assert!(wait.finish(PATIENCE).exit.success());
    }
    p.rig.assert_exact(&p.server.endpoint(), p.database, &["a"]);
}

#[test]
fn every_goal_waits_for_visibility_across_a_restart() {
    let Some(p) = Pipeline::mysql() else { return };
    goals_work_across_a_restart(&p, "0-1-5");
}

#[test]
fn every_goal_waits_for_visibility_across_a_restart_on_mariadb_10_11() {
    let Some(p) = Pipeline::mariadb() else { return };
    goals_work_across_a_restart(&p, "3e11fa47-71ca-11e1-9e33-c80aa9429562:1");
}

#[test]
fn idle_tables_advance_in_one_load_while_stopped_tables_stay_behind() {
    let Some(mut p) = server::lease().and_then(Pipeline::on) else { return };
    let idle = Vec::from_iter((0..variants([10, 1000]).last().unwrap()).map(|n| format!("idle_{n}")));
    p.create(&Vec::from_iter(idle.iter().map(String::as_str).chain(["unpublished", "shard_1", "shard_2"])));
    p.merge_shards();
    p.rig.sink = format!("{PUBLISHED}string_limit = \"2KiB\"");
    p.go_live();
    p.fault("$db.a", REJECTED);
    p.fault("$db.unpublished", Fault::PublishDelay { ms: None });
    p.sql("UPDATE a SET n = 1; UPDATE unpublished SET n = 1; UPDATE shard_1 SET v = REPEAT('x', 3000)");
    let stopped = now(p.server);
    p.sql("SET timestamp = UNIX_TIMESTAMP() + 86400; UPDATE b SET n = 1");
    p.catch_up(&["b"]);
    p.rig.sim().take_statements();
    p.until("an idle table's watermark", || watermark(&p, "up_$db.idle_0") > stopped);
    assert!(watermark(&p, "log_$db.b") > stopped && watermark(&p, "log_$db.b") < now(p.server));
    for target in ["up_$db.a", "log_$db.a", "up_$db.unpublished", "up_$db.merged", "*"] {
        let time = watermark(&p, target);
        assert!(!time.is_empty() && time < stopped, "{target}: {time}, stopped at {stopped}");
    }
    let loads = p
        .rig
        .sim()
        .requests()
        .into_iter()
        .filter(|it| matches!(it.port, Port::Be(_)) && it.path.contains("ms_freshness"));
    assert!((1..idle.len()).contains(&loads.count()));
    let queries = Vec::from_iter(p.rig.sim().take_statements().into_iter().filter(|text| text.contains("idle_")));
    assert!(queries.len() < idle.len(), "{queries:?}");
}

#[test]
fn snapshot_rebuild_sweep_and_schema_change_block_only_their_tables() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.appends = false;
    p.create(&["rebuilt", "swept"]);
    p.go_live();
    p.expect("pause snapshots", 0, "");
    p.sql("CREATE DATABASE $db_other; CREATE TABLE $db_other.t LIKE a; INSERT INTO $db_other.t SELECT * FROM a");
    p.sql("RENAME TABLE $db_other.t TO moved; ALTER TABLE rebuilt MODIFY id BIGINT");
    p.expect("resync --sweep $db.swept", 0, "");
    p.catch_up(&["b"]);
    p.fault("$db.a", Fault::HeavyJob { ms: 60_000 });
    p.sql("ALTER TABLE a MODIFY n BIGINT");
    p.write(&["a", "b"]);
    let goal = time_goal(p.server);
    p.catch_up(&["b"]);
    let tables = ["a", "moved", "rebuilt", "swept"];
    p.until("four blocked tables", || {
        let output = p.expect(&format!("wait --timeout 500ms --until {goal}"), 1, "");
        tables.iter().all(|table| output.contains(&format!(".{table}): ")))
    });
    p.clear_faults();
    p.rig.sim().advance(Duration::from_secs(60));
    p.expect("resume", 0, "");
    p.catch_up(&[]);
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &tables);
}

#[test]
fn pending_cascade_blocks_only_descendants_on_mariadb_10_11() {
    let Some(mut p) = Pipeline::mariadb() else { return };
    p.rig.appends = false;
    p.create(&["grandchild"]);
    for (child, parent) in [("a", "b"), ("grandchild", "a")] {
        p.sql(&format!("UPDATE {child} SET n = id; ALTER TABLE {child} ADD FOREIGN KEY (n) REFERENCES {parent} (id) ON DELETE CASCADE"));
    }
    p.go_live();
    p.fault("`a`", Fault::SlowSelect { before_ms: 600_000, after_ms: 0 });
    p.sql("DELETE FROM b WHERE id = 1");
    p.catch_up(&["b"]);
    p.assert_blocked("$db.grandchild", "grandchild): ");
    p.clear_faults();
    p.go_live();
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["a", "b", "grandchild"]);
}

#[test]
fn wait_returns_only_after_an_async_group_commit_is_visible() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.appends = false;
    p.rig.sink = "delivery = \"at-least-once\"\ngroup_commit = \"async\"".to_owned();
    p.start();
    p.until("the group of the snapshot", || {
        p.rig.sim().advance(Duration::from_secs(10));
        p.table_status("a")["state"] == "live"
    });
    p.rig.sim().hold_publish();
    p.write(&["a"]);
    p.assert_blocked("$db.a", "not visible yet");
}

#[test]
fn time_stops_while_the_receiver_of_a_replica_is_stalled() {
    let (Some(primary), Some(replica)) = (own_server(server::mysql()), own_server(server::mysql())) else { return };
    let link = Proxy::to_port(primary.port()).unwrap();
    replicate(&replica, link.port());
    let Some(mut p) = Pipeline::on(&primary) else { return };
    p.rig.source_url = replica.url("repl");
    wait_for_replica(&replica, &primary);
    p.go_live();
    let before = time_goal(&primary);
    p.write(&["a"]);
    p.expect(&format!("wait --until {before}"), 0, "Complete");
    link.freeze();
    p.write(&["a"]);
    let goals = [time_goal(&primary), gtids(&primary)];
    p.write(&["b"]);
    p.expect("wait", 0, "Pass the primary's GTIDs");
    goals.iter().for_each(|goal| p.assert_blocked(&format!("--until {goal}"), "has not been read that far"));
    link.thaw();
    for goal in goals {
        p.expect(&format!("wait --until {goal}"), 0, "Complete");
        p.rig.assert_exact(&primary.endpoint(), p.database, &["a"]);
    }
    replica.sql("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = ON");
    p.expect(&format!("wait --until {}", time_goal(&replica)), 2, "cannot prove a time");
}

#[test]
fn emptied_table_never_looks_complete() {
    for how in ["resync --truncate $db.a", "resync --all --truncate", "a new state"] {
        let Some(mut p) = Pipeline::mysql() else { return };
        (p.rig.appends, p.rig.sink) = (false, PUBLISHED.to_owned());
        p.until("a watermark", || {
            p.expect("run --until current", 0, "");
            *watermark(&p, "up_$db.a") > *UNKNOWN
        });
        if how.starts_with("resync") {
            p.expect(how, 0, "");
        } else {
            std::fs::remove_dir_all(p.rig.home.path().join("state")).unwrap();
            p.rig.sink += "on_existing = \"truncate\"";
        }
        let is_empty = || {
            let is_empty = p.query("SELECT id FROM up_$db.a").is_empty();
            assert!(!is_empty || ["up_$db.a", "*"].map(|target| watermark(&p, target)) == [UNKNOWN; 2], "{how}");
            is_empty
        };
        // The first process is killed while it cannot update `ms_freshness`.
        let unavailable = Fault::NotMaster { op: Op::Load, text: None };
        p.fault("$db.a", unavailable.clone());
        p.fault("$db.ms_freshness", unavailable.clone());
        p.adopt(p.spawn("run"));
        p.until("failed loads", || is_empty() || p.rig.sim().knobs_fired() >= 3);
        p.kill();
        p.clear_faults();
        p.fault("$db.a", unavailable);
        p.start();
        p.until("the empty table", is_empty);
    }
}

#[test]
fn watermark_is_never_ahead_during_random_faults() {
    for (seed, delivery) in variants([(1, "exactly-once"), (2, "label"), (3, "exactly-once"), (4, "label")]) {
        let Some(mut p) = Pipeline::mysql() else { return };
        p.rig.sink = format!("{PUBLISHED}delivery = \"{delivery}\"\nretry_quarantined = \"1s\"");
        p.go_live();
        let mut faults = [
            REJECTED,
            Fault::PublishDelay { ms: Some(1500) },
            Fault::TabletError { err: -235, above_rows: 0 },
            Fault::SlowReply { op: Op::Load, ms: 700 },
        ];
        let mut random = fastrand::Rng::with_seed(seed);
        random.shuffle(&mut faults);
        for fault in faults {
            let fired = p.rig.sim().knobs_fired();
            p.fault(random.choice(["$db.a", "up_$db.a", "log_$db.a"]).unwrap(), fault);
            p.write(&["a", "b"]);
            let (acknowledged, rows) = (now(p.server), p.server.value(&p.expand("SELECT COUNT(*) FROM $db.a")));
            let mut wait = p.spawn("wait");
            p.until("the fault", || p.rig.sim().knobs_fired() > fired);
            if random.bool() {
                p.kill();
                p.adopt(p.spawn("run"));
            }
            p.rig.sim().clear_faults();
            p.until("a later watermark", || wait.try_wait().unwrap().is_some() || watermark(&p, "*") > acknowledged);
            assert_eq!(p.query("SELECT COUNT(*) FROM up_$db.a"), [rows], "seed {seed}");
            p.rig.assert_exact(&p.server.endpoint(), p.database, &["a", "b"]);
        }
    }
}

/// Repeats `run --until current` until the `ms_freshness` row for all tables (`*`) shows a time.
fn publish_a_watermark(p: &Pipeline<'_>) {
    p.until("a watermark", || {
        p.expect("run --until current", 0, "");
        *watermark(p, "*") > *UNKNOWN
    });
}

#[test]
fn published_time_stops_only_for_tables_with_unfinished_work_or_a_gap() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    p.create(&["refilled", "rebuilt", "swept", "migrated", "exchanged"]);
    p.sql("CREATE DATABASE $db_other; CREATE TABLE $db_other.t LIKE a; INSERT INTO $db_other.t (id) VALUES (7)");
    p.sql("ALTER TABLE exchanged PARTITION BY HASH (id) PARTITIONS 1");
    p.rig.sink = PUBLISHED.to_owned();
    publish_a_watermark(&p);
    p.go_live();
    p.sql("ALTER TABLE exchanged EXCHANGE PARTITION p0 WITH TABLE $db_other.t");
    p.expect("wait --timeout 100s up_$db.exchanged", 0, "");
    p.assert_blocked("log_$db.exchanged", "its history has a gap");

    p.fault("FROM `up_$db`.`migrated`", Fault::SlowSelect { before_ms: 600_000, after_ms: 0 });
    p.sql("CREATE TABLE _migrated_gho LIKE migrated; ALTER TABLE _migrated_gho ADD w INT");
    p.sql("INSERT INTO _migrated_gho SELECT *, NULL FROM migrated WHERE id = 1");
    p.sql("RENAME TABLE migrated TO _migrated_del, _migrated_gho TO migrated");
    p.assert_blocked("up_$db.migrated", "it is being compared with the source");

    p.expect("pause snapshots", 0, "");
    p.expect("resync --sweep $db.swept", 0, "");
    p.sql("ALTER TABLE refilled ADD twice INT AS (id * 2) STORED; ALTER TABLE rebuilt MODIFY id BIGINT");
    p.catch_up(&["b"]);
    p.fault("$db.a", Fault::HeavyJob { ms: 600_000 });
    p.sql("ALTER TABLE a MODIFY n BIGINT");
    let stopped = now(p.server);
    for target in ["up_$db.b", "up_$db.exchanged", "log_$db.migrated", "log_$db.refilled"] {
        p.until(target, || watermark(&p, target) > stopped);
    }
    let held = ["up_$db.a", "up_$db.refilled", "up_$db.rebuilt", "up_$db.swept", "up_$db.migrated"];
    for target in held.into_iter().chain(["log_$db.exchanged", "*"]) {
        let time = watermark(&p, target);
        assert!(!time.is_empty() && time < stopped, "{target}: {time}, stopped at {stopped}");
    }

    p.clear_faults();
    p.rig.sim().advance(Duration::from_secs(600));
    p.expect("resume", 0, "");
    p.expect("resync --rebuild $db.exchanged", 0, "");
    p.until("a time for all tables", || watermark(&p, "*") > stopped);
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["a", "refilled", "rebuilt", "swept", "migrated"]);
}

#[test]
fn pending_and_refused_shards_block_only_their_merged_table() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    p.create(&["shard_1"]);
    p.merge_shards();
    p.sql("CREATE DATABASE $db_other; CREATE TABLE $db_other.t LIKE a; INSERT INTO $db_other.t (id) VALUES (7)");
    p.go_live();
    p.expect("pause snapshots", 0, "");
    p.sql("RENAME TABLE $db_other.t TO shard_2");
    p.catch_up(&["b"]);
    p.assert_blocked("$db.shard_1", "shard_2): its snapshot is not complete");
    p.expect("resume", 0, "");
    p.catch_up(&["shard_1"]);
    assert_eq!(p.query("SELECT id FROM up_$db.merged"), ["1", "2", "7"]);

    p.sql("CREATE TABLE shard_3 (n INT); INSERT INTO shard_3 VALUES (1)");
    p.catch_up(&["b"]);
    p.assert_blocked("$db.shard_1", "shard_3): its source table is not replicated");
    p.sql("DROP TABLE shard_3");
    p.catch_up(&["shard_1"]);
}

#[test]
fn delayed_write_of_a_killed_process_does_not_mark_an_emptied_table_complete() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    (p.rig.appends, p.rig.sink) = (false, PUBLISHED.to_owned());
    let sim = p.rig.sim();
    p.start();
    p.until("a watermark", || *watermark(&p, "*") > *UNKNOWN);
    sim.clear_requests();
    sim.set(Knob::once(Fault::LateBegin { ms: 500_000 }).table("ms_freshness"));
    p.until("a delayed write", || sim.knobs_fired() > 0);
    let request = sim.requests().into_iter().rfind(|request| request.path.contains("ms_freshness")).unwrap();
    p.write(&["a"]);
    p.catch_up(&[]);
    p.kill();

    p.expect("resync --truncate $db.a", 0, "");
    p.fault("$db.a", Fault::NotMaster { op: Op::Load, text: None });
    p.start();
    p.until("the empty table", || p.query("SELECT COUNT(*) FROM up_$db.a") == ["0"]);
    p.kill();
    let has_arrived = || {
        let transactions = sim.transactions(&p.expand("up_$db"));
        transactions.iter().any(|txn| Some(&*txn.label) == request.header("label") && txn.state == TxnState::Visible)
    };
    assert!(!has_arrived());
    sim.advance(Duration::from_secs(500));
    p.until("the delayed write", has_arrived);
    assert_eq!(["up_$db.a", "*"].map(|target| watermark(&p, target)), [UNKNOWN; 2]);
    assert!(*watermark(&p, "up_$db.b") > *UNKNOWN);

    p.clear_faults();
    publish_a_watermark(&p);
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["a"]);
}

#[test]
fn ten_thousand_tables_advance_in_one_load_without_queries_on_mariadb_10_11() {
    const TABLES: u64 = 10_000;
    let Some(server) = long(|| own_server(Flavor::Mariadb1011)) else { return };
    let Some(mut p) = Pipeline::on(&server) else { return };
    (p.rig.appends, p.rig.sink) = (false, PUBLISHED.to_owned());
    server.sql("SET GLOBAL innodb_file_per_table = OFF, GLOBAL sync_frm = OFF");
    for first in (0..TABLES).step_by(100) {
        p.sql(
            &Vec::from_iter((first..first + 100).map(|n| format!("CREATE TABLE idle_{n} (id INT PRIMARY KEY)")))
                .join("; "),
        );
    }
    let mut engine = p.spawn("run");
    engine.wait_within("the snapshot", 10 * PATIENCE, || *watermark(&p, "*") > *UNKNOWN);
    p.adopt(engine);

    let (sim, database) = (p.rig.sim(), p.expand("up_$db"));
    let questions = || server.sql("SHOW GLOBAL STATUS LIKE 'Questions'")[0][1].parse::<u64>().unwrap();
    let (asked, last_load) = (questions(), sim.transactions(&database).iter().map(|txn| txn.id).max());
    sim.take_statements();
    sim.clear_requests();
    for _ in 0..2 {
        let earlier = watermark(&p, "*");
        p.until("a later watermark", || watermark(&p, "*") > earlier);
    }
    p.kill();
    let loads = sim
        .transactions(&database)
        .into_iter()
        .filter(|txn| Some(txn.id) > last_load && txn.state == TxnState::Visible);
    // Ignore single-row loads: without a new freshness measurement, only the summary row is written.
    let rows = Vec::from_iter(loads.map(|txn| txn.loaded_rows).filter(|rows| *rows > 1));
    assert!(!rows.is_empty() && rows.iter().all(|rows| *rows == TABLES + 3), "{rows:?}");
    let requests = [questions() - asked, sim.take_statements().len() as u64, sim.requests().len() as u64];
    assert!(requests.iter().all(|count| *count < TABLES / 10), "{requests:?}");
}

#[test]
fn unpublished_load_of_an_earlier_slice_blocks_its_table() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    let gate = Gate::insert(&mut p);
    p.go_live();
    p.quarantine(&["a"]);
    gate.stall_replay_here(&p);
    p.write(&["b"]);
    p.catch_up(&["b"]);
    p.fault("$db.a", Fault::PublishDelay { ms: None });
    p.expect("retry --max-delay 2s $db.a", 0, "resumes");
    p.logs("is paused");
    p.write(&["b"]);
    // The engine may also postpone the rest of the replay. That is correct but logs nothing, so accept a timeout.
    let has_ended = wait::within(Duration::from_secs(20), || p.log().contains("resumed targets has ended"));
    let goal = gtids(p.server);
    p.catch_up(&["b"]);
    assert_eq!(p.query("SELECT id FROM up_$db.a"), ["1", "2"]);
    p.assert_blocked(&format!("--until {goal} $db.a"), if has_ended { "not visible yet" } else { ".a): " });
    p.clear_faults();
    p.assert_resumed();
}
