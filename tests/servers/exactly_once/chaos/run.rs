//! The chaos run for one seed: its servers, its rounds, and its pending commands and timers.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use fastrand::Rng;
use millstream_tests::doris::{BeHosts, Fault, Knob, SimOptions};
use millstream_tests::engine::{self, Engine, Output};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;

use super::advice::Advice;
use super::engines::Engines;
use super::events::{EVENTS, RECOVERIES};
use super::heartbeat::{self, Heartbeat};
use super::hosts::Hosts;
use super::neighbor::Neighbor;
use super::passwords::Passwords;
use super::recent_events::RecentEvents;
use super::schema_changes::ASIDE;
use super::settings::Settings;
use super::source::Source;
use super::table::{self, DATABASE, Table};
use super::trace::{MIRROR_LOADS, Trace, UPSERT_INTERVENTIONS};
use super::{Failure, Mix, cascades, reordering, rest, rotation, workload};
use millstream_tests::object_store::Store;

const EVENTS_PER_ROUND: usize = 12;
const TICK: Duration = Duration::from_millis(50);
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

type Timer = (Instant, Box<dyn FnOnce(&mut Run<'_>)>);

pub(super) struct Run<'r> {
    pub(super) engines: Engines<'r>,
    pub(super) neighbor: Neighbor<'r>,
    pub(super) heartbeat: Heartbeat,
    pub(super) passwords: Passwords,
    pub(super) recent_events: RecentEvents,
    pub(super) rotation: rotation::Rotation,
    pub(super) settings: &'r Settings,
    pub(super) rig: Rig,
    pub(super) hosts: &'r Hosts,
    pub(super) trace: &'r Trace,
    /// The tables that commands and faults may choose, and whether each has an append target.
    pub(super) victims: Vec<(String, bool)>,
    timers: Vec<Timer>,
    delays: reordering::Delays,
    /// When the last health check was started, and its process until it has ended.
    health: (Instant, Option<Engine>),
    /// The running commands, each with the number of heartbeat rows written before it started.
    commands: Vec<(String, usize, Engine)>,
    /// The tables that a `resync` has named since the last check.
    pub(super) resynced: BTreeSet<String>,
    /// The source tables and targets whose missing values were accepted.
    pub(super) accepted: BTreeSet<(String, String)>,
    /// The outputs of `verify` commands that ran during the workload.
    pub(super) verifications: Vec<Output>,
}

/// What a run does.
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) rounds: u64,
    /// The settings that the seed does not choose, as `name=value,…`.
    pub(super) settings: &'static str,
    /// The counts of the [`Trace`] that must not stay 0.
    pub(super) reaches: &'static [&'static str],
}

pub(super) fn run(plan: &Plan) -> Result<(), Failure> {
    // Build the binary now, so that the build does not count against any timeout.
    engine::binary();

    let Plan { seed, rounds, .. } = *plan;
    let mut rng = Rng::with_seed(seed);
    let settings = Settings::choose(&mut rng, plan.settings);
    let Some(hosts) = Hosts::start(&settings) else { return Ok(()) };
    let patterns = [format!("{DATABASE}.*")];
    let mut cluster =
        SimOptions { be_ports: vec![0; 3], be_hosts: BeHosts::Distinct, ..SimOptions::profile(settings.doris()) };
    if settings.is_decoupled() {
        cluster.limits.aborts_per_label = 3;
    }
    let Some(rig) = Rig::simulated_with(hosts.primary(), &[&patterns[0]], cluster) else {
        return Ok(());
    };
    let mut tables = table::tables(&settings, &mut rng);
    let trace = Trace::new(seed, &tables);
    let began = Instant::now();
    trace.note(&settings);

    let mut source = Source::new(&hosts, &trace);
    source.run(&format!(
        "CREATE DATABASE {DATABASE}; CREATE DATABASE {ASIDE}; GRANT LOCK TABLES ON {DATABASE}.* TO repl@'%'"
    ));
    source.run(&format!("CREATE TABLE {ASIDE}.throttle (busy_until DATETIME(3))"));
    source.run(&format!("INSERT INTO {ASIDE}.throttle VALUES (NOW())"));
    workload::create_missing(&mut tables, &mut source, &mut rng);
    cascades::create(&mut source, &settings);
    rotation::create(&mut source);
    super::erasure::create(&mut source);
    let mut run = Run::new(&hosts, rig, (&settings, seed), &tables, &trace);
    rotation::reject_new_columns(run.rig.sim());
    hosts.prepare_standby();
    let result = rest::wait_for_start(&mut run).and_then(|()| {
        (1..=rounds).try_for_each(|round| {
            trace.note(format!("ROUND {round}"));
            if round % 2 == 0 {
                // Every table is live now, and at this rate the verification lasts through the round's schema changes
                // and faults.
                run.start("verify --json --show-values --rows-per-second 150");
            }
            if round % 3 == 0 {
                // Random load rejections often end while the engine still retries. This one lasts long enough to
                // quarantine the target, which then resumes from the binlog.
                let rejection = Knob::always(Fault::FilterRows { rows: 1 }).table(heartbeat::TABLE);
                run.rig.sim().set(rejection.lasting(Duration::from_secs(8)));
            }
            run.storm(&mut tables, &mut source, &mut rng.fork())?;
            trace.note("REST");
            rest::check(&mut run, &mut tables, &mut rng.fork())?;
            trace.count("rounds", 1);
            Ok(())
        })
    });
    let mut result = result.and_then(|()| run.check_totals());
    if !settings.has_standby() {
        result = result.and_then(|()| super::restarts::omit_a_change(&mut run, &mut tables));
    }
    drop(run);

    let verdict = result.as_ref().map_or_else(|failure| format!("FAILED: {failure:.300}"), |()| "passed".to_owned());
    println!("seed {seed} ({settings}) in {:.0?}: {verdict}\n  {}", began.elapsed(), trace.summary());
    result.map_err(|failure| format!("{failure}\n{}", trace.excerpt()))?;
    assert!(trace.counted("row changes") > 1000, "the workload has hardly run\n{}", trace.excerpt());
    assert!(trace.counted("writes of the neighbor") > 0, "the neighbor has not written\n{}", trace.excerpt());
    assert!(trace.counted("overtaken loads") > 0, "all loads have finished in order\n{}", trace.excerpt());
    for what in plan.reaches {
        assert!(trace.counted(what) > 0, "the run has no {what}\n{}", trace.excerpt());
    }
    drop(source);
    trace.discard();
    Ok(())
}

impl<'r> Run<'r> {
    fn new(
        hosts: &'r Hosts,
        rig: Rig,
        (settings, seed): (&'r Settings, u64),
        tables: &[Table],
        trace: &'r Trace,
    ) -> Self {
        let server = hosts.primary();
        let proxy_ports = Vec::from_iter(hosts.proxies.iter().map(Proxy::port));
        let has_histories = tables.iter().any(Table::has_history);
        let (passwords, heartbeat) = (Passwords::new(server, &rig), Heartbeat::new(server, has_histories));
        let store = (settings.get("state") == "s3").then(Store::start);
        let config =
            settings.config(&proxy_ports, &passwords, &rig.cluster, store.as_ref().map(|store| store.port), tables)
                + &heartbeat.routes();
        let victims = tables
            .iter()
            .filter(|t| !t.is_bystander)
            .map(|t| (t.to_string(), t.has_history()))
            .chain(cascades::VICTIMS.map(|table| (format!("{DATABASE}.{table}"), has_histories)))
            .chain(std::iter::repeat_n((heartbeat::TABLE.to_owned(), has_histories), 2))
            .collect();
        let engines = Engines::new("engine", (&config, settings.get("parking")), store, trace);
        let neighbor =
            Neighbor::new(hosts, &settings.config(&hosts.ports(), &passwords, &rig.cluster, None, tables), seed, trace);
        let (timers, commands, resynced, verifications) = Default::default();
        Self {
            engines,
            neighbor,
            heartbeat,
            passwords,
            settings,
            rig,
            hosts,
            trace,
            victims,
            timers,
            delays: reordering::Delays::new(seed),
            health: (Instant::now(), None),
            commands,
            resynced,
            accepted: BTreeSet::new(),
            recent_events: RecentEvents::default(),
            rotation: rotation::Rotation::default(),
            verifications,
        }
    }

    /// What must hold for the run as a whole.
    fn check_totals(&mut self) -> Result<(), Failure> {
        rest::eventually(self, |run| {
            let has_time = run.heartbeat.check_freshness(run.rig.sim())?;
            Ok((!has_time).then(|| "ms_freshness has no time at rest".to_owned()))
        })?;
        rest::eventually(self, |run| {
            let status = run.engines.status()?;
            Ok((status["health"] == "not_replicating").then(|| format!("a false alarm at rest: {status}")))
        })?;
        self.trace.count("overtaken loads", reordering::overtaken(self.rig.sim(), |_, _| true));
        let within_a_table = reordering::overtaken(self.rig.sim(), |a, b| a.table_id == b.table_id);
        self.trace.count("loads overtaken within their table", within_a_table);
        let requests = self.rig.sim().requests();
        let has_row_ids = |columns: &str| columns.contains("_ms_id");
        self.trace
            .count(MIRROR_LOADS, requests.iter().filter(|it| it.header("columns").is_some_and(has_row_ids)).count());
        let flexible = requests.iter().filter(|it| it.header("unique_key_update_mode").is_some()).count();
        self.trace.count("requests for flexible updates", flexible);
        if flexible == 0 && self.settings.get("image") == "MINIMAL" && self.settings.get("doris") == "4.0" {
            return Err("no partial row image was sent as a flexible update".to_owned());
        }
        match self.trace.counted(UPSERT_INTERVENTIONS) {
            count @ 1.. if self.settings.is_init() => Err(format!("upsert targets needed a person {count} time(s)")),
            _ => Ok(()),
        }
    }

    /// Runs the workload and the events side by side. All faults are over when it returns.
    fn storm(&mut self, tables: &mut [Table], source: &mut Source<'_>, rng: &mut Rng) -> Result<(), Failure> {
        let (settings, mut workload_rng) = (self.settings, rng.fork());
        std::thread::scope(|scope| {
            let workload = scope.spawn(|| workload::round(tables, source, settings, &mut workload_rng));
            let result = self.inject_events(rng);
            // The workload may be waiting for a lock that a frozen engine holds.
            self.end_faults();
            result?;
            while !workload.is_finished() {
                self.wait(TICK)?;
            }
            Ok(())
        })
    }

    fn inject_events(&mut self, rng: &mut Rng) -> Result<(), Failure> {
        let mut events = Mix::new(EVENTS, rng);
        events.0.retain(|event| !(self.settings.is_init() && RECOVERIES.contains(&event.name)));
        for _ in 0..EVENTS_PER_ROUND {
            if let Some(event) = events.draw(rng) {
                self.outside_switchovers(|run| {
                    run.trace.note(format!("event {}", event.name));
                    run.trace.count("faults and commands", 1);
                    (event.run)(run, &mut rng.fork());
                })?;
            }
            let end = Instant::now() + Duration::from_millis(rng.u64(..1800));
            while Instant::now() < end {
                self.outside_switchovers(|run| {
                    run.neighbor.step();
                    run.heartbeat.step(run.hosts.primary());
                })?;
                self.wait(TICK)?;
            }
        }
        Ok(())
    }

    /// Runs an `action` that may write to the source. Faults still end while it waits, because the switchover may be
    /// waiting for a lock that a frozen engine holds.
    fn outside_switchovers(&mut self, action: impl FnOnce(&mut Self)) -> Result<(), Failure> {
        let hosts = self.hosts;
        loop {
            if let Some(_held) = hosts.hold() {
                action(self);
                return Ok(());
            }
            self.wait(TICK)?;
        }
    }

    fn end_faults(&mut self) {
        for (_, action) in std::mem::take(&mut self.timers) {
            action(self);
        }
        self.hosts.proxies.iter().for_each(|proxy| proxy.pass().unwrap());
        self.rig.sim().clear_knobs();
        rotation::reject_new_columns(self.rig.sim());
    }

    /// Schedules the end of a fault. It comes earlier if the round ends first.
    pub(super) fn later(&mut self, delay: Duration, action: impl FnOnce(&mut Run<'_>) + 'static) {
        self.timers.push((Instant::now() + delay, Box::new(action)));
    }

    /// Starts a command without waiting for it. The command is allowed to fail, because all engines may be down.
    pub(super) fn start(&mut self, command: &str) {
        self.trace.note(format!("millstream {command}"));
        self.note_resync(command);
        self.commands.push((command.to_owned(), self.heartbeat.acknowledged(), self.engines.spawn(command)));
    }

    pub(super) fn note_resync(&mut self, command: &str) {
        if command.starts_with("resync") && !command.contains("--layout") {
            self.heartbeat.may_be_emptied |= command.contains("--truncate") && command.ends_with(heartbeat::TABLE);
            self.resynced.extend(command.split_whitespace().last().map(str::to_owned));
        }
    }

    /// Whether a command is still running whose text begins with `name`.
    pub(super) fn is_running(&self, name: &str) -> bool {
        self.commands.iter().any(|(command, ..)| command.starts_with(name))
    }

    /// Supervises the engines, timers and commands for `duration`.
    pub(super) fn wait(&mut self, duration: Duration) -> Result<(), Failure> {
        self.heartbeat.check_freshness(self.rig.sim())?;
        let end = Instant::now() + duration;
        loop {
            self.engines.supervise()?;
            self.neighbor.engines.supervise()?;
            self.check_health()?;
            self.delays.step(self.rig.sim());

            let now = Instant::now();
            for (_, action) in self.timers.extract_if(.., |(due, _)| *due <= now).collect::<Vec<_>>() {
                action(self);
            }
            let ended = self.commands.extract_if(.., |(.., process)| process.try_wait().unwrap().is_some());
            for (command, heartbeats, process) in ended.collect::<Vec<_>>() {
                self.command_ended(&command, heartbeats, process.finish(Duration::ZERO))?;
            }
            if now >= end {
                return Ok(());
            }
            std::thread::sleep(TICK);
        }
    }

    /// Keeps asking `status`, and checks that the writes which it calls visible are.
    fn check_health(&mut self) -> Result<(), Failure> {
        let (asked, process) = &mut self.health;
        if let Some(ended) = process.take_if(|process| process.try_wait().unwrap().is_some()) {
            let rows = self.heartbeat.check_status(self.rig.sim(), &ended.finish(Duration::ZERO), *asked)?;
            self.trace.count("promises of status checked", usize::from(rows > 0));
        } else if process.is_none() && asked.elapsed() >= HEALTH_INTERVAL {
            self.health = (Instant::now(), Some(self.engines.spawn("status --exit-code --json")));
        }
        Ok(())
    }

    fn command_ended(&mut self, command: &str, heartbeats: usize, output: Output) -> Result<(), Failure> {
        let code = output.exit.code;
        self.trace.note(format!("`{command}` exited with {code} {}", output.stderr.lines().last().unwrap_or_default()));
        if !(0..=3).contains(&code) {
            return Err(format!("`{command}` crashed with exit code {code}: {}", output.stderr));
        }
        if command.starts_with("verify --json") {
            self.verifications.push(output);
        } else if command.starts_with("wait") && code == 0 && !self.heartbeat.may_be_emptied {
            self.trace.count("waits checked under load", 1);
            self.heartbeat.check_wait(self.rig.sim(), heartbeats)?;
        } else if command.starts_with("status") {
            let mut started = BTreeSet::new();
            for advice in Advice::all(&serde_json::from_str(&output.stdout).unwrap_or_default()) {
                if let Some(command) = advice.command().filter(|command| started.insert(command.clone())) {
                    if !advice.is_automatic() {
                        self.trace.intervention(&advice);
                    }
                    self.start(&command);
                }
            }
        }
        Ok(())
    }
}
