//! One seed: its servers, its rounds, and the commands and timers that are under way.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use fastrand::Rng;
use millstream_tests::doris::{BeHosts, SimOptions};
use millstream_tests::engine::{Engine, Output};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Server};

use super::advice::Advice;
use super::engines::Engines;
use super::events::EVENTS;
use super::neighbor::Neighbor;
use super::schema_changes::ASIDE;
use super::settings::Settings;
use super::source::Source;
use super::table::{self, DATABASE, Table};
use super::trace::Trace;
use super::{Failure, Mix, cascades, rest, workload};
use crate::standby::store::Store;

const EVENTS_PER_ROUND: usize = 12;
const TICK: Duration = Duration::from_millis(50);

type Timer = (Instant, Box<dyn FnOnce(&mut Run<'_>)>);

pub(super) struct Run<'r> {
    pub(super) engines: Engines<'r>,
    pub(super) neighbor: Neighbor<'r>,
    pub(super) rig: Rig,
    /// Between the engines and the source.
    pub(super) proxy: Proxy,
    pub(super) server: &'r Server,
    pub(super) trace: &'r Trace,
    /// The tables that events may name, and whether each has a history.
    pub(super) victims: Vec<(String, bool)>,
    timers: Vec<Timer>,
    commands: Vec<(String, Engine)>,
    /// The tables that a `resync` has named since the last check.
    pub(super) resynced: BTreeSet<String>,
    /// The outputs of `verify` commands that ran during the workload.
    pub(super) verifications: Vec<Output>,
}

pub(super) fn run(seed: u64, rounds: u64) -> Result<(), Failure> {
    let mut rng = Rng::with_seed(seed);
    let settings = Settings::choose(&mut rng);
    let Some(server) = server::or_skip(Server::start(settings.server())) else { return Ok(()) };
    let patterns = [format!("{DATABASE}.*")];
    let cluster =
        SimOptions { be_ports: vec![0; 3], be_hosts: BeHosts::Distinct, ..SimOptions::profile(settings.doris()) };
    let Some(rig) = Rig::simulated_with(&server, &[&patterns[0]], cluster) else {
        return Ok(());
    };
    let (trace, began) = (Trace::new(seed), Instant::now());
    trace.note(&settings);

    let mut source = Source::new(&server, &trace);
    source.run(&format!(
        "CREATE DATABASE {DATABASE}; CREATE DATABASE {ASIDE}; GRANT LOCK TABLES ON {DATABASE}.* TO repl@'%'"
    ));
    let mut tables = table::tables(&settings, &mut rng);
    workload::create_missing(&mut tables, &mut source, &mut rng);
    cascades::create(&mut source);
    let mut run = Run::new(&server, rig, (&settings, seed), &tables, &trace);
    let result = rest::wait_for_start(&mut run).and_then(|()| {
        (1..=rounds).try_for_each(|round| {
            trace.note(format!("ROUND {round}"));
            if round % 2 == 0 {
                // Every table is live now, and at this rate the sweep lasts through the round's schema changes and faults.
                run.start("verify --json --show-values --rows-per-second 150");
            }
            run.storm(&mut tables, &mut source, &settings, &mut rng.fork())?;
            trace.note("REST");
            rest::check(&mut run, &mut tables, &mut rng.fork())?;
            trace.count("rounds", 1);
            Ok(())
        })
    });
    drop(run);

    let verdict = result.as_ref().map_or_else(|failure| format!("FAILED: {failure:.300}"), |()| "passed".to_owned());
    println!("seed {seed} ({settings}) in {:.0?}: {verdict}\n  {}", began.elapsed(), trace.summary());
    result.map_err(|failure| format!("{failure}\n{}", trace.excerpt()))?;
    assert!(trace.counted("row changes") > 1000, "the workload has hardly run\n{}", trace.excerpt());
    assert!(trace.counted("writes of the neighbor") > 0, "the neighbor has not written\n{}", trace.excerpt());
    drop(source);
    trace.discard();
    Ok(())
}

impl<'r> Run<'r> {
    fn new(
        server: &'r Server,
        rig: Rig,
        (settings, seed): (&Settings, u64),
        tables: &[Table],
        trace: &'r Trace,
    ) -> Self {
        let proxy = Proxy::to_port(server.port()).unwrap();
        let url = rig.source_url.replace(&format!(":{}", server.port()), &format!(":{}", proxy.port()));
        let store = (settings.get("state") == "s3").then(Store::start);
        let config = settings.config(&url, &rig.cluster, store.as_ref().map(|store| store.port), tables);
        let victims = tables
            .iter()
            .filter(|t| !t.is_bystander)
            .map(|t| (t.to_string(), t.has_history()))
            .chain(cascades::VICTIMS.map(|table| (format!("{DATABASE}.{table}"), false)))
            .collect();
        let engines = Engines::new("engine", &config, store, trace);
        let neighbor =
            Neighbor::new(server, &settings.config(&rig.source_url, &rig.cluster, None, tables), seed, trace);
        let (timers, commands, resynced, verifications) = Default::default();
        Self { engines, neighbor, rig, proxy, server, trace, victims, timers, commands, resynced, verifications }
    }

    /// Runs the workload and the events side by side. All faults are over when it returns.
    fn storm(
        &mut self,
        tables: &mut [Table],
        source: &mut Source<'_>,
        settings: &Settings,
        rng: &mut Rng,
    ) -> Result<(), Failure> {
        let mut workload_rng = rng.fork();
        std::thread::scope(|scope| {
            let workload = scope.spawn(|| workload::round(tables, source, settings.get("image"), &mut workload_rng));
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
        let events = Mix::new(EVENTS, rng);
        for _ in 0..EVENTS_PER_ROUND {
            if let Some(event) = events.draw(rng) {
                self.trace.note(format!("event {}", event.name));
                self.trace.count("faults and commands", 1);
                (event.run)(self, &mut rng.fork());
            }
            let end = Instant::now() + Duration::from_millis(rng.u64(..1800));
            while Instant::now() < end {
                self.neighbor.step();
                self.wait(TICK)?;
            }
        }
        Ok(())
    }

    fn end_faults(&mut self) {
        for (_, action) in std::mem::take(&mut self.timers) {
            action(self);
        }
        self.proxy.pass().unwrap();
        self.rig.sim().clear_knobs();
    }

    /// Schedules the end of a fault. It comes earlier if the round ends first.
    pub(super) fn later(&mut self, delay: Duration, action: impl FnOnce(&mut Run<'_>) + 'static) {
        self.timers.push((Instant::now() + delay, Box::new(action)));
    }

    /// Starts a command without waiting for it. It may fail, as no engine need be running.
    pub(super) fn start(&mut self, command: &str) {
        self.trace.note(format!("millstream {command}"));
        self.note_resync(command);
        self.commands.push((command.to_owned(), self.engines.spawn(command)));
    }

    pub(super) fn note_resync(&mut self, command: &str) {
        if command.starts_with("resync") {
            self.resynced.extend(command.split_whitespace().last().map(str::to_owned));
        }
    }

    /// Whether a command is still running whose text begins with `name`.
    pub(super) fn is_running(&self, name: &str) -> bool {
        self.commands.iter().any(|(command, _)| command.starts_with(name))
    }

    /// Keeps engines, timers and commands going for so long.
    pub(super) fn wait(&mut self, duration: Duration) -> Result<(), Failure> {
        let end = Instant::now() + duration;
        loop {
            self.engines.supervise()?;
            self.neighbor.engines.supervise()?;

            let now = Instant::now();
            for (_, action) in self.timers.extract_if(.., |(due, _)| *due <= now).collect::<Vec<_>>() {
                action(self);
            }
            let ended = self.commands.extract_if(.., |(_, process)| process.try_wait().unwrap().is_some());
            for (command, process) in ended.collect::<Vec<_>>() {
                self.command_ended(&command, process.finish(Duration::ZERO))?;
            }
            if now >= end {
                return Ok(());
            }
            std::thread::sleep(TICK);
        }
    }

    fn command_ended(&mut self, command: &str, output: Output) -> Result<(), Failure> {
        let code = output.exit.code;
        self.trace.note(format!("`{command}` exited with {code} {}", output.stderr.lines().last().unwrap_or_default()));
        if !(0..=3).contains(&code) {
            return Err(format!("`{command}` crashed with exit code {code}: {}", output.stderr));
        }
        if command.starts_with("verify --json") {
            self.verifications.push(output);
        } else if command.starts_with("status") {
            let mut started = BTreeSet::new();
            for advice in Advice::all(&serde_json::from_str(&output.stdout).unwrap_or_default()) {
                if let Some(command) = advice.command().filter(|command| started.insert(command.clone())) {
                    self.note_intervention(&advice);
                    self.start(&command);
                }
            }
        }
        Ok(())
    }

    pub(super) fn note_intervention(&self, advice: &Advice) {
        self.trace.note(format!("PERSON {}: {}", advice.table, advice.text));
        self.trace.intervention(advice.cause());
    }
}
