//! Commands and faults that happen while the workload runs. None of them blocks.

use std::time::Duration;

use fastrand::Rng;
use millstream_tests::doris::{Fault, Knob, LostAt, Op, Side};
use millstream_tests::proxy::{Direction, Proxy};

use super::run::Run;
use super::schema_changes::ASIDE;
use super::{Kind, heartbeat, kind};

pub(super) type Event = fn(&mut Run<'_>, &mut Rng);

pub(super) const EVENTS: &[Kind<Event>] = &[
    kind("resync", 3, resync),
    kind("sweep", 3, sweep),
    kind("follow_advice", 3, |run, _| run.start("status --json")),
    kind("verify", 4, verify),
    kind("verify_continuously", 1, |run, _| run.start("verify --continuous --every 2s")),
    kind("pause", 1, pause),
    kind("reshape", 2, reshape),
    kind("kill", 3, |run, rng| end_engine(run, "KILL", rng)),
    kind("sigterm", 2, |run, rng| end_engine(run, "TERM", rng)),
    kind("freeze_engine", 2, freeze_engine),
    kind("doris_fault", 7, doris_fault),
    kind("sql_fault", 3, sql_fault),
    kind("stop_be", 2, stop_be),
    kind("compact", 1, |run, _| run.rig.sim().compact()),
    kind("reject_rows", 4, reject_rows),
    kind("freeze_doris", 1, freeze_doris),
    kind("store_faults", 1, store_faults),
    kind("cut_source", 2, cut_source),
    kind("freeze_source", 1, freeze_source),
    kind("layout", 2, layout),
    kind("throttle", 1, throttle),
    kind("retry", 1, |run, rng| run.start(if rng.bool() { "retry *.*" } else { "retry --max-delay 1s *.*" })),
    kind("rotate_passwords", 2, rotate_passwords),
    kind("purge", 1, purge),
    kind("wait", 3, |run, _| run.start(&format!("wait --timeout 20s {}", heartbeat::TABLE))),
    kind("kill_readers", 2, kill_readers),
    kind("proxy_fault", 3, proxy_fault),
    kind("freeze_with_open_loads", 2, freeze_with_open_loads),
    kind("withhold_load", 2, withhold_load),
    kind("erase", 3, super::erasure::event),
];

/// The events that can recover a target, and so hide that it needs manual intervention.
pub(super) const RECOVERIES: [&str; 4] = ["resync", "sweep", "follow_advice", "retry"];

fn a_few_seconds(rng: &mut Rng) -> Duration {
    Duration::from_millis(rng.u64(1000..5000))
}

fn resync(run: &mut Run<'_>, rng: &mut Rng) {
    let (table, has_history) = run.victims[rng.usize(..run.victims.len())].clone();
    let truncate = if rng.bool() || has_history { ["--truncate", "--rebuild"][rng.usize(..2)] } else { "" };
    run.start(&format!("resync {truncate} {table}"));
}

fn sweep(run: &mut Run<'_>, rng: &mut Rng) {
    let (table, _) = run.victims[rng.usize(..run.victims.len())].clone();
    run.start(&format!("resync --sweep {table}"));
}

fn verify(run: &mut Run<'_>, rng: &mut Rng) {
    let table = &run.victims[rng.usize(..run.victims.len())].0;
    let options = ["--repair", "--rows-per-second 300", table].into_iter().filter(|_| rng.bool()).collect::<Vec<_>>();
    run.start(&format!("verify --json --show-values {}", options.join(" ")));
}

/// Restarts all processes with other shape settings for the tables without an append target. The values that the oracle
/// compares do not change.
fn reshape(run: &mut Run<'_>, rng: &mut Rng) {
    let section = |table: &str| {
        let settings = ["types = { \"bigint unsigned\" = \"decimal(20,0)\" }", "columns.restarted = \"'yes'\""];
        let chosen: Vec<&str> = settings.into_iter().filter(|_| rng.bool()).collect();
        format!("[[table]]\nmatch = \"{table}\"\n{}\n", chosen.join("\n"))
    };
    let tables = run.victims.iter().filter(|(_, has_history)| !has_history).map(|(table, _)| table.as_str());
    let sections: String = tables.map(section).collect();
    run.trace.note(&sections);
    run.engines.restart_with(&sections);
}

fn pause(run: &mut Run<'_>, rng: &mut Rng) {
    run.start(if rng.bool() { "pause" } else { "pause snapshots" });
    run.later(a_few_seconds(rng), |run| run.start("resume"));
}

fn end_engine(run: &mut Run<'_>, signal: &str, rng: &mut Rng) {
    let host = run.engines.active();
    run.engines.signal(host, signal);
    run.engines.delay_restart(host, Duration::from_secs([0, 0, 1, 4][rng.usize(..4)]));
}

/// Suspends an engine, often for longer than the lease, so that the standby takes over from a process that later
/// resumes.
fn freeze_engine(run: &mut Run<'_>, rng: &mut Rng) {
    let host = run.engines.active();
    run.engines.signal(host, "STOP");
    run.later(a_few_seconds(rng).mul_f32(1.4), move |run| run.engines.signal(host, "CONT"));
}

/// Suspends the active process while a slow load keeps it and the loads behind it open. Its connections stay open until
/// long after a standby has taken over.
fn freeze_with_open_loads(run: &mut Run<'_>, rng: &mut Rng) {
    let (table, _) = &run.victims[rng.usize(..run.victims.len())];
    let slow = Fault::LoadCost { load_ms: 4000, tablet_ms: 0, mib_ms: 0 };
    run.rig.sim().set(Knob::always(slow).table(table).lasting(Duration::from_secs(3)));

    run.later(Duration::from_secs(2), |run| {
        let host = run.engines.active();
        run.engines.signal(host, "STOP");
        run.engines.thaw_after(host, Duration::from_secs(if run.engines.store().is_some() { 15 } else { 3 }));
    });
}

/// A complete load waits in front of the BE until it counts as stuck, and its table is resynced meanwhile.
fn withhold_load(run: &mut Run<'_>, rng: &mut Rng) {
    let (table, _) = run.victims[rng.usize(..run.victims.len())].clone();
    let knob = Knob::once(Fault::LateBegin { ms: rng.u64(14_000..22_000) }).table(&table);
    run.trace.note(format!("{knob:?}"));
    run.rig.sim().set(knob);

    if !run.settings.is_init() && rng.bool() {
        run.later(Duration::from_secs(2), move |run| run.start(&format!("resync --rebuild {table}")));
    }
}

fn doris_fault(run: &mut Run<'_>, rng: &mut Rng) {
    let op = if rng.bool() { Op::Load } else { Op::Commit };
    let lost_at = match op {
        Op::Load => [LostAt::Prepare, LostAt::PreCommitted, LostAt::Visible],
        _ => [LostAt::PreCommitted, LostAt::Committed, LostAt::Visible],
    };
    let (table, _) = &run.victims[rng.usize(..run.victims.len())];
    let scope = ["up_", "log_", "ms_new_", table.split_once('.').unwrap().1][rng.usize(..4)];
    let (duration, times) = (a_few_seconds(rng).mul_f32(1.5), rng.u32(1..3));
    let lasting = |fault| Knob::always(fault).table(scope).lasting(duration);
    let brief = |fault| Knob::once(fault).times(times);
    let knobs = [
        lasting(Fault::Proxy { status: 503, at: Side::Be, after: false, op: Op::Load }),
        lasting(Fault::Cut { at: 0 }),
        lasting(Fault::NotMaster { op: Op::Commit, text: None }),
        lasting(Fault::PublishDelay { ms: Some(rng.u64(500..6000)) }),
        lasting(Fault::Quota { data: false }),
        lasting(Fault::LoadFails { message: "[INTERNAL_ERROR]unknown tablet to append data".to_owned() }),
        Knob::always(Fault::LoadFails { message: "[E-9999]an error of the whole cluster".to_owned() })
            .lasting(duration),
        Knob::always(Fault::MasterDown).lasting(duration),
        Knob::always(Fault::HeavyJob { ms: rng.u64(1000..5000) }).lasting(duration * 3),
        Knob::always(Fault::SlowSelect { before_ms: 700, after_ms: 700 }).lasting(duration),
        Knob::once(Fault::TabletError { err: -235, above_rows: 0 }).table(scope),
        Knob::once(Fault::RestartFrontend { after: if rng.bool() { LostAt::PreCommitted } else { LostAt::Committed } }),
        Knob::once(Fault::RestartBackend { after: LostAt::PreCommitted }),
        brief(Fault::Proxy { status: 503, at: Side::Be, after: true, op: Op::Commit }),
        brief(Fault::ReplyLost { op, state: lost_at[rng.usize(..3)] }),
        brief(Fault::SlowReply { op, ms: 3500 }),
        brief(Fault::HoldRunning { ms: 3000, cut: rng.bool() }),
        brief(Fault::LateBegin { ms: 3000 }),
        brief(Fault::FalseFail { op }),
    ];
    let knob = rng.choice(knobs).unwrap();
    run.trace.note(format!("{knob:?}"));
    run.rig.sim().set(knob);
}

/// A fault between the engine and Doris, or of a decoupled cluster.
fn proxy_fault(run: &mut Run<'_>, rng: &mut Rng) {
    let (table, _) = &run.victims[rng.usize(..run.victims.len())];
    let at = if rng.bool() { Side::Fe } else { Side::Be };
    let answer = |status, op| Knob::always(Fault::Proxy { status, at, after: false, op });
    let mut knobs = vec![
        answer(404, Op::Load),
        answer(404, Op::Commit),
        answer(400, Op::Load).table(table),
        Knob::always(Fault::PrivateBackends),
        Knob::always(Fault::DropHeaders { at: Side::Fe, containing: "expect".to_owned() }),
        Knob::always(Fault::DropHeaders { at: Side::Be, containing: "txn_operation".to_owned() }),
    ];
    if run.settings.is_decoupled() {
        // The failed loads use up their labels.
        let outage = Fault::LoadFails { message: "[CANCELLED]failed to put object: code=503".to_owned() };
        knobs.extend([outage.clone(), outage, Fault::Suspended, Fault::HalfWrittenLabel].map(Knob::always));
    }
    let knob = rng.choice(knobs).unwrap().lasting(a_few_seconds(rng));
    run.trace.note(format!("{knob:?}"));
    run.rig.sim().set(knob);
}

fn sql_fault(run: &mut Run<'_>, rng: &mut Rng) {
    let message = "an error of a future version".to_owned();
    let knob = match rng.u8(..4) {
        0 => Knob::always(Fault::QueryQueueFull).lasting(a_few_seconds(rng)),
        1 => Knob::always(Fault::StatementFails { message }).lasting(a_few_seconds(rng)),
        2 => {
            let (_, table) = run.victims[rng.usize(..run.victims.len())].0.split_once('.').unwrap();
            Knob::always(Fault::StatementFails { message }).table(table).lasting(a_few_seconds(rng) * 2)
        }
        _ => Knob::once(Fault::NthStatementFails { skip: rng.u32(..30), message, applied: rng.bool() }),
    };
    run.trace.note(format!("{knob:?}"));
    run.rig.sim().set(knob);
}

/// Stops one of the three BEs, as in a rolling upgrade.
fn stop_be(run: &mut Run<'_>, rng: &mut Rng) {
    let be = rng.usize(..3);
    run.rig.sim().stop_be(be);
    run.later(a_few_seconds(rng), move |run| run.rig.sim().start_be(be));
}

/// Quarantines a target, which can then resume from the binlog.
fn reject_rows(run: &mut Run<'_>, rng: &mut Rng) {
    let (table, has_history) = &run.victims[rng.usize(..run.victims.len())];
    let target = format!("{}_{table}", if *has_history && rng.bool() { "log" } else { "up" });
    run.trace.note(&target);
    // The engine sends a rejected load again a few times before it gives up.
    run.rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&target).lasting(a_few_seconds(rng) * 2));
}

/// Blocks the simulator's only thread, which freezes the whole cluster.
fn freeze_doris(run: &mut Run<'_>, rng: &mut Rng) {
    let duration = a_few_seconds(rng);
    run.rig.runtime.spawn(async move { std::thread::sleep(duration) });
}

/// The object store loses and delays requests and responses.
fn store_faults(run: &mut Run<'_>, rng: &mut Rng) {
    let set =
        |run: &Run<'_>, percent| run.engines.store().into_iter().for_each(|store| store.inside().fault_rate = percent);
    set(run, if rng.bool() { 20 } else { 100 });
    run.later(a_few_seconds(rng), move |run| set(run, 0));
}

fn cut_source(run: &mut Run<'_>, rng: &mut Rng) {
    if rng.bool() {
        cut_connections(run);
    } else {
        let bytes = rng.u64(..20_000);
        run.hosts.proxies.iter().for_each(|proxy| proxy.cut_after(Direction::ToClient, bytes));
    }
}

fn cut_connections(run: &Run<'_>) {
    for proxy in &run.hosts.proxies {
        proxy.cut_now();
    }
}

fn freeze_source(run: &mut Run<'_>, rng: &mut Rng) {
    run.hosts.proxies.iter().for_each(Proxy::freeze);
    run.later(a_few_seconds(rng), |run| run.hosts.proxies.iter().for_each(Proxy::thaw));
}

/// Restarts with another number of buckets, and copies a few tables to that layout.
fn layout(run: &mut Run<'_>, rng: &mut Rng) {
    run.engines.restart_with_sink_key("buckets", &rng.u8(4..12).to_string());
    for (table, _) in rng.choose_multiple(run.victims.clone(), 3) {
        run.later(a_few_seconds(rng), move |run| run.start(&format!("resync --layout {table}")));
    }
}

/// Runs a statement on the source. It may fail, because the workload restarts the source.
fn try_at_source(run: &Run<'_>, statement: &str) -> Vec<Vec<String>> {
    run.hosts
        .primary()
        .try_sql(statement)
        .map_err(|error| run.trace.note(format!("rejected: {statement}: {error}")))
        .unwrap_or_default()
}

fn throttle(run: &mut Run<'_>, rng: &mut Rng) {
    try_at_source(run, &format!("UPDATE {ASIDE}.throttle SET busy_until = NOW(3) + INTERVAL {} SECOND", rng.u8(2..6)));
}

/// Kills every session but the binlog dumps, as a query killer would. The pools then hold closed connections.
fn kill_readers(run: &mut Run<'_>, _: &mut Rng) {
    let readers = "SELECT id FROM information_schema.processlist WHERE user = 'repl' AND command NOT LIKE 'Binlog%'";
    for id in try_at_source(run, readers).concat() {
        try_at_source(run, &format!("KILL {id}"));
    }
}

/// Changes the passwords on the servers, and a few seconds later in the password files.
fn rotate_passwords(run: &mut Run<'_>, rng: &mut Rng) {
    run.passwords.rotate(run.hosts.primary(), &run.rig);
    cut_connections(run);
    run.later(a_few_seconds(rng), |run| run.passwords.write_files());
}

/// Purges the binlogs while the pipeline cannot reach the source.
fn purge(run: &mut Run<'_>, rng: &mut Rng) {
    if run.settings.get("on_purged") != "rebuild" {
        return;
    }
    // Treat tables without an append target as resynced, because `keep_deleted` cannot mark rows whose deletes were
    // purged. An append target must still be complete, unless `status` reports it.
    run.resynced.extend(run.victims.iter().filter(|(_, has_history)| !has_history).map(|(table, _)| table.clone()));
    run.hosts.proxies.iter().for_each(Proxy::refuse);
    cut_connections(run);
    run.heartbeat.insert(run.hosts.primary());
    let files = try_at_source(run, "FLUSH BINARY LOGS; SHOW BINARY LOGS");
    run.later(a_few_seconds(rng), move |run| {
        if let Some(last) = files.last() {
            try_at_source(run, &format!("PURGE BINARY LOGS TO '{}'", last[0]));
        }
        run.hosts.proxies.iter().for_each(|proxy| proxy.pass().unwrap());
    });
}
