//! Starts and monitors millstream, kills it at the planned moments, and lets the last run finish.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use fastrand::Rng;

use super::faults::Faults;
use super::kills::{self, Landed, Moment};
use super::show::{Show, grouped};
use super::verify::{log_name, transaction_number};
use super::{DATABASE, Options, Stopped, TARGET};
use crate::doris::{DorisSim, Fault, Knob, LostAt, Op, Txn, TxnState};
use crate::engine::{Engine, Home};
use crate::server::{Endpoint, REPL_PASSWORD, Server};
use crate::workload::{Counts, Running, Workload};

/// The demo fails if no target receives rows for this long.
const STALL: Duration = Duration::from_secs(120);
/// Timeout for the exit after SIGTERM, and for the final run.
const LAST_RUN: Duration = Duration::from_secs(600);
/// The exit code of a process that was killed.
const KILLED: i32 = 128 + 9;
/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(3);

/// The kills and measurements of the replication phase.
#[derive(Debug)]
pub(super) struct Driven {
    pub(super) kills: Vec<Landed>,
    /// Evidence that a kill did not happen in the replication phase that was planned for it.
    pub(super) doubts: Faults,
    pub(super) counts: Counts,
    pub(super) writing: Duration,
    /// millstream's running time, summed over restarts, until every table's snapshot was complete.
    pub(super) until_live: Duration,
    /// millstream's running time from the end of the snapshot until all changes were visible in Doris.
    pub(super) streaming: Duration,
    /// For each table, a GTID transaction number after which its snapshot is known to be complete.
    pub(super) live: BTreeMap<&'static str, u64>,
    pub(super) peak_rss: u64,
    pub(super) restarts: u32,
    /// Transactions that the engine left open in Doris.
    pub(super) left: Faults,
}

pub(super) struct Drive<'d> {
    options: &'d Options,
    show: &'d Show,
    sim: &'d DorisSim,
    endpoint: Endpoint,
    home: Home,
    /// The planned kills during the snapshot that have not happened yet.
    snapshot_kills: usize,
    source_port: u16,
    rng: Rng,
    began: Instant,
    running: Option<Run>,
    /// Total running time of the earlier runs.
    up: Duration,
    until_live: Option<Duration>,
    writers: Option<Running>,
    grown: (u64, Instant),
    driven: Driven,
}

/// A run of the engine.
struct Run {
    engine: Engine,
    since: Instant,
    /// The number of rows in the append targets when the run started.
    rows: u64,
    /// The number of log bytes already parsed.
    read: usize,
}

impl<'d> Drive<'d> {
    pub(super) fn new(
        options: &'d Options,
        show: &'d Show,
        server: &Server,
        sim: &'d DorisSim,
    ) -> Result<Self, Stopped> {
        let home = Home::new()?.env("MYSQL_PASSWORD", REPL_PASSWORD).env("DORIS_PASSWORD", sim.password());
        Ok(Self {
            options,
            show,
            sim,
            endpoint: server.endpoint(),
            home,
            snapshot_kills: 0,
            source_port: server.port(),
            rng: Rng::with_seed(options.seed ^ 0x6b69_6c6c),
            began: Instant::now(),
            running: None,
            up: Duration::ZERO,
            until_live: None,
            writers: None,
            grown: (0, Instant::now()),
            driven: Driven {
                kills: Vec::new(),
                doubts: Faults::default(),
                counts: Counts::default(),
                writing: Duration::ZERO,
                until_live: Duration::ZERO,
                streaming: Duration::ZERO,
                live: BTreeMap::new(),
                peak_rss: 0,
                restarts: 0,
                left: Faults::default(),
            },
        })
    }

    pub(super) fn run(mut self, workload: Workload) -> Result<Driven, Stopped> {
        let plan = kills::plan(self.options.kills, &mut self.rng);
        let in_snapshot = plan.iter().filter(|moment| **moment == Moment::Snapshot).count();
        self.snapshot_kills = in_snapshot;
        self.show.step("starting the writers and millstream");
        self.began = Instant::now();
        self.writers = Some(workload.start(&self.endpoint, Some(write_rate(self.options))));
        self.start(&["run"])?;
        let mut rest = plan[in_snapshot..].to_vec();
        for n in 0..in_snapshot {
            let part = kills::part(n, in_snapshot, is_small(self.options), &mut self.rng);
            if !self.kill_in_snapshot(part)? {
                rest.push(Moment::Streaming);
            }
        }
        self.until_durably_live()?;
        let first = self.began.elapsed();
        let gap = self.writing_time().saturating_sub(first) / u32::try_from(rest.len() + 1).expect("few kills");
        for (n, moment) in (1..).zip(&rest) {
            let at = first + gap * n;
            self.look_until(|drive| drive.began.elapsed() >= at)?;
            match moment {
                Moment::Precommitted => self.kill_precommitted()?,
                _ => self.kill_streaming()?,
            }
        }
        self.look_until(|drive| drive.began.elapsed() >= drive.writing_time())?;
        self.stop_writers();
        self.finish()?;
        Ok(self.driven)
    }

    fn writing_time(&self) -> Duration {
        Duration::from_secs(self.options.seconds)
    }

    fn start(&mut self, args: &[&str]) -> Result<(), Stopped> {
        let config = config(self.options, self.source_port, self.sim, self.snapshot_kills > 0);
        let engine = self.home.spawn(Some(&config), args)?;
        let since = Instant::now();
        self.running = Some(Run { engine, since, rows: self.log_rows(), read: 0 });
        Ok(())
    }

    /// Rows that are visible in all append targets.
    fn log_rows(&self) -> u64 {
        Workload::TABLES.iter().map(|table| self.sim.row_count(TARGET, &log_name(table))).sum()
    }

    /// Rows that the histories have received, as a fraction of the initial rows. They need not be visible: with a slow
    /// Doris, the whole snapshot can be in a checkpoint before half of it is.
    fn part_received(&self) -> f64 {
        let (visible, histories) = (self.log_rows(), Workload::TABLES.map(log_name));
        let open =
            self.transactions().into_iter().filter(|txn| !txn.state.is_final() && histories.contains(&txn.table));
        (visible + open.map(|txn| txn.loaded_rows).sum::<u64>()) as f64 / self.options.rows.max(1) as f64
    }

    fn run_mut(&mut self) -> Result<&mut Run, Stopped> {
        self.running.as_mut().ok_or_else(|| Stopped::failed("millstream is not running"))
    }

    /// Checks that the engine is running and that its targets grow, then sleeps briefly.
    fn look(&mut self) -> Result<(), Stopped> {
        let run = self.run_mut()?;
        if let Some(exit) = run.engine.try_wait()? {
            let log = tail(&run.engine.stderr());
            return Err(Stopped::failed(format!("millstream exited unexpectedly with code {}:\n{log}", exit.code)));
        }
        self.read_log()?;
        let rows = self.log_rows();
        if rows != self.grown.0 {
            self.grown = (rows, Instant::now());
        }
        if self.grown.1.elapsed() > STALL {
            let log = tail(&self.run_mut()?.engine.stderr());
            return Err(Stopped::failed(format!("no rows reached Doris for {STALL:?}; millstream's log:\n{log}")));
        }
        let written = self.writers.as_ref().map_or(0, |writers| writers.counts().changes());
        self.show.now(|| {
            let phase = if self.until_live.is_some() { "streaming" } else { "snapshot" };
            format!(
                "{phase}: {} changes written, {} rows visible in the histories, {} of {} kills",
                grouped(written),
                grouped(rows),
                self.driven.kills.len(),
                self.options.kills
            )
        });
        std::thread::sleep(POLL_INTERVAL);
        Ok(())
    }

    fn look_until(&mut self, mut reached: impl FnMut(&Self) -> bool) -> Result<(), Stopped> {
        while !reached(self) {
            self.look()?;
        }
        Ok(())
    }

    /// Reads the engine's new log lines to learn which tables are live.
    fn read_log(&mut self) -> Result<(), Stopped> {
        let run = self.run_mut()?;
        let length = std::fs::metadata(run.engine.stderr_path()).map_or(0, |file| file.len());
        if length <= run.read as u64 {
            return Ok(());
        }
        let log = run.engine.stderr();
        let complete = log.rfind('\n').map_or(0, |at| at + 1);
        let new = log.get(run.read..complete).unwrap_or_default().to_owned();
        run.read = complete;
        let news = LiveTables::of(&new);
        if news.tables.is_empty() && !news.all {
            return Ok(());
        }
        // This query runs after the log line was written, so its result includes every earlier transaction.
        let variable = if self.endpoint.flavor().is_mariadb() { "gtid_binlog_pos" } else { "gtid_executed" };
        let executed = self.endpoint.session()?.sql(&format!("SELECT @@GLOBAL.{variable}"))?.concat().concat();
        let now = transaction_number(&executed);
        for table in news.tables {
            self.driven.live.insert(table, now);
        }
        if news.all {
            for table in Workload::TABLES {
                self.driven.live.entry(table).or_insert(now);
            }
            if self.until_live.is_none() {
                self.until_live = Some(self.up_time());
                self.show.step("every table is live");
            }
        }
        Ok(())
    }

    /// millstream's running time so far, summed over restarts.
    fn up_time(&self) -> Duration {
        self.up + self.running.as_ref().map_or(Duration::ZERO, |run| run.since.elapsed())
    }

    fn transactions(&self) -> Vec<Txn> {
        self.sim.transactions(TARGET)
    }

    /// Sends SIGKILL. Fails if the engine had already exited.
    fn kill(&mut self, moment: Moment, evidence: impl FnOnce(&Self) -> String) -> Result<(), Stopped> {
        let era = self.transactions().iter().filter_map(|t| kills::era_and_epoch(&t.label)).map(|(era, _)| era).max();
        let second = self.began.elapsed().as_secs_f64();
        let mut run = self.running.take().ok_or_else(|| Stopped::failed("millstream is not running"))?;
        let exit = run.engine.kill9()?;
        if exit.code != KILLED {
            let log = tail(&run.engine.stderr());
            return Err(Stopped::failed(format!("millstream exited unexpectedly with code {}:\n{log}", exit.code)));
        }
        self.ended(&run);
        let evidence = evidence(self);
        self.show.step(&format!("kill -9 number {}: {moment} ({evidence})", self.driven.kills.len() + 1));
        self.driven.kills.push(Landed { moment, second, evidence, era: era.unwrap_or(0) });
        Ok(())
    }

    fn ended(&mut self, run: &Run) {
        self.up += run.since.elapsed();
        self.driven.peak_rss = self.driven.peak_rss.max(run.engine.peak_rss());
    }

    fn restart(&mut self) -> Result<(), Stopped> {
        self.driven.restarts += 1;
        self.start(&["run"])
    }

    /// Kills the engine once Doris has the fraction `part` of the rows. Returns false if the snapshot finished first.
    /// [`super::report`] confirms that the snapshot was incomplete, from the rows that a later run read.
    fn kill_in_snapshot(&mut self, part: f64) -> Result<bool, Stopped> {
        let rows = self.run_mut()?.rows;
        self.look_until(|drive| {
            (drive.log_rows() > rows && drive.part_received() >= part) || drive.until_live.is_some()
        })?;
        self.snapshot_kills -= 1;
        if self.until_live.is_some() {
            return Ok(false);
        }
        let loaded = self.options.rows;
        self.kill(Moment::Snapshot, |drive| {
            format!("{} rows visible of about {}", grouped(drive.log_rows()), grouped(loaded))
        })?;
        self.restart()?;
        Ok(true)
    }

    /// Waits until every table is live and two more epochs are visible, so that the state survives a crash.
    fn until_durably_live(&mut self) -> Result<(), Stopped> {
        self.look_until(|drive| drive.until_live.is_some())?;
        let newest = |drive: &Self, state: Option<TxnState>| {
            let all = drive.transactions();
            let of_state = all.iter().filter(|txn| state.is_none_or(|state| txn.state == state));
            of_state.filter_map(|txn| kills::era_and_epoch(&txn.label)).max()
        };
        let Some((era, epoch)) = newest(self, None) else { return Ok(()) };
        self.look_until(|drive| newest(drive, Some(TxnState::Visible)) >= Some((era, epoch + 2)))
    }

    /// Waits until this run has delivered rows and the writers are making progress.
    fn until_busy(&mut self) -> Result<(), Stopped> {
        let rows = self.run_mut()?.rows;
        self.look_until(|drive| drive.log_rows() > rows)?;
        let written = |drive: &Self| drive.writers.as_ref().map_or(0, |writers| writers.counts().changes());
        let before = written(self);
        self.look_until(|drive| written(drive) > before)
    }

    fn kill_streaming(&mut self) -> Result<(), Stopped> {
        self.until_busy()?;
        let more = Duration::from_millis(self.rng.u64(0..300));
        let since = Instant::now();
        self.look_until(|_| since.elapsed() >= more)?;
        let rows = self.run_mut()?.rows;
        self.kill(Moment::Streaming, |drive| {
            format!("{} rows loaded since the last start", grouped(drive.log_rows().saturating_sub(rows)))
        })?;
        self.restart()
    }

    /// The pre-committed loads whose commit has been requested, which shows that their checkpoint is durable. Other
    /// pre-committed loads, such as bulk loads, may be in no checkpoint yet.
    fn awaiting_commit(&self) -> Vec<i64> {
        let requests = self.sim.requests();
        let commits = requests.iter().filter(|request| request.header("txn_operation") == Some("commit"));
        let requested: Vec<i64> = commits.filter_map(|request| request.header("txn_id")?.parse().ok()).collect();
        let waiting = self.transactions().into_iter().filter(|txn| txn.state == TxnState::PreCommitted);
        waiting.map(|txn| txn.id).filter(|id| requested.contains(id)).collect()
    }

    /// Drops all commit requests, so that the kill falls between a checkpoint and its commits.
    fn kill_precommitted(&mut self) -> Result<(), Stopped> {
        self.until_busy()?;
        self.sim.set(Knob::always(Fault::ReplyLost { op: Op::Commit, state: LostAt::PreCommitted }));
        // An earlier request may still succeed.
        self.sim.clear_requests();
        self.look_until(|drive| !drive.awaiting_commit().is_empty())?;
        let mut ids = Vec::new();
        self.kill(Moment::Precommitted, |drive| {
            ids = drive.awaiting_commit();
            format!("loads that await their commit: {}", ids.len())
        })?;
        self.sim.clear_knobs();
        if ids.is_empty() {
            self.driven.doubts.add(|| "no load awaited its commit at the time of the kill".to_owned());
        }
        self.restart()?;
        // After a restart, millstream aborts loads that no checkpoint lists. If these loads become visible, their
        // checkpoint was therefore saved before the kill.
        let states = |drive: &Self| -> Vec<TxnState> {
            drive.transactions().iter().filter(|txn| ids.contains(&txn.id)).map(|txn| txn.state).collect()
        };
        self.look_until(|drive| states(drive).iter().all(|state| state.is_final()))?;
        if states(self).contains(&TxnState::Aborted) {
            self.driven
                .doubts
                .add(|| "a pre-committed load was aborted after the kill: it was not in the checkpoint".to_owned());
        }
        Ok(())
    }

    fn stop_writers(&mut self) {
        if let Some(writers) = self.writers.take() {
            (_, self.driven.counts) = writers.stop();
            self.driven.writing = self.began.elapsed();
        }
    }

    /// Stops millstream with SIGTERM, then runs it once more until all changes are visible in Doris.
    fn finish(&mut self) -> Result<(), Stopped> {
        self.show.step("writers stopped; sending SIGTERM, then running once more until all rows are visible");
        // A process that has just started has no SIGTERM handler yet.
        self.look_until(|drive| drive.running.as_ref().is_none_or(|run| run.engine.stderr().contains(" running ")))?;
        self.run_mut()?.engine.sigterm()?;
        self.end_of_run("after SIGTERM")?;
        let open = self.transactions().into_iter().filter(|txn| !txn.state.is_final());
        for txn in open {
            self.driven.left.add(|| format!("{} is {} after SIGTERM", txn.label, txn.state));
        }
        self.driven.restarts += 1;
        self.start(&["run", "--until", "current"])?;
        self.end_of_run("with --until current")?;
        for txn in self.transactions().into_iter().filter(|txn| !txn.state.is_final()) {
            self.driven.left.add(|| format!("{} is {} at the end", txn.label, txn.state));
        }
        self.driven.until_live = self.until_live.unwrap_or(self.up);
        self.driven.streaming = self.up.saturating_sub(self.driven.until_live);
        Ok(())
    }

    fn end_of_run(&mut self, how: &str) -> Result<(), Stopped> {
        let deadline = Instant::now() + LAST_RUN;
        let exit = loop {
            if let Some(exit) = self.run_mut()?.engine.try_wait()? {
                break exit;
            }
            if Instant::now() > deadline {
                let log = tail(&self.run_mut()?.engine.stderr());
                return Err(Stopped::failed(format!("millstream did not exit within {LAST_RUN:?} {how}:\n{log}")));
            }
            let rows = self.log_rows();
            self.show.now(|| format!("finishing: {} rows visible in the histories", grouped(rows)));
            std::thread::sleep(POLL_INTERVAL);
        };
        let Some(run) = self.running.take() else { return Ok(()) };
        self.ended(&run);
        if exit.success() {
            return Ok(());
        }
        let log = tail(&run.engine.stderr());
        Err(Stopped::failed(format!("millstream exited with code {} {how}:\n{log}", exit.code)))
    }
}

/// The tables that log lines report as live.
#[derive(Debug, Default, PartialEq, Eq)]
struct LiveTables {
    tables: Vec<&'static str>,
    all: bool,
}

impl LiveTables {
    fn of(lines: &str) -> Self {
        let mut news = Self::default();
        for line in plain(lines).lines() {
            if line.contains("every table is live") || is_resumed_live(line) {
                news.all = true;
            } else if line.contains("table is read") {
                let named = |table: &&str| line.contains(&format!("{DATABASE}.{table}"));
                news.tables.extend(Workload::TABLES.into_iter().filter(|table| named(table)));
            }
        }
        news
    }
}

/// Whether a line such as `running tables=3 live=3` shows that the snapshot is already complete.
fn is_resumed_live(line: &str) -> bool {
    let field = |name: &str| line.split_whitespace().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    line.contains(" running ") && field("live").is_some() && field("live") == field("tables")
}

/// Strips ANSI color codes.
fn plain(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        out.push_str(part.split_once('m').map_or(part, |(_, rest)| rest));
    }
    out
}

/// The last lines of a log.
fn tail(log: &str) -> String {
    let log = plain(log);
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(20)..].join("\n")
}

/// Whether the snapshot would finish almost instantly unless it is slowed down.
fn is_small(options: &Options) -> bool {
    options.rows < 100_000
}

/// Transactions per second over all writers.
fn write_rate(options: &Options) -> f64 {
    if is_small(options) {
        400.0
    } else if crate::engine::is_dev_profile() {
        // On a small machine, faster writers would leave an unoptimized engine little time for its snapshot.
        100.0
    } else {
        1000.0
    }
}

/// The engine's configuration. Chunk size and flush interval scale with the demo, so a small one also has many chunks.
///
/// A kill in the snapshot waits for visible rows, so it needs `small_loads`: with bulk loads, the whole snapshot can be
/// read before the second load is visible.
fn config(options: &Options, port: u16, sim: &DorisSim, small_loads: bool) -> String {
    let kibibytes = (options.rows / 200).clamp(64, 16_384);
    let bytes = if small_loads { format!(", bytes = \"{kibibytes}KiB\"") } else { String::new() };
    let (chunk_rows, interval) = ((options.rows / 100).clamp(10, 16_384), (options.rows / 1000).clamp(20, 1000));
    let workers = if is_small(options) { 1 } else { 4 };
    let (fe, sql, user) = (sim.fe_url(), sim.sql_addr(), sim.user());
    format!(
        r#"name = "demo"
[source]
url = "mysql://repl:${{MYSQL_PASSWORD}}@127.0.0.1:{port}"
tables = ["{DATABASE}.*"]
[snapshot]
workers = {workers}
chunk_rows = {chunk_rows}
[sink]
type = "doris"
fe = ["{fe}"]
sql = "{sql}"
user = "{user}"
password = "${{DORIS_PASSWORD}}"
flush = {{ interval = "{interval}ms"{bytes} }}
[[route]]
match = "{DATABASE}.*"
to = "{TARGET}.{{table}}"
mode = "upsert"
[[route]]
match = "{DATABASE}.*"
to = "{TARGET}.{{table}}_log"
mode = "append"
[state]
dir = "./state"
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_tables_are_parsed_from_the_log() {
        for (log, tables, all) in [
            ("INFO running tables=3 live=2\n", &[][..], false),
            ("INFO x: running tables=3 live=3\n", &[], true),
            ("INFO x: \u{1b}[3mrunning\u{1b}[0m \u{1b}[3mtables\u{1b}[0m\u{1b}[2m=\u{1b}[0m3 live=3\n", &[], true),
            (
                "INFO table is read table=\"shop.stock\"\nINFO table is read table=\"shop.orders\"\n",
                &["stock", "orders"],
                false,
            ),
            ("INFO every table is live rows=7\n", &[], true),
        ] {
            assert_eq!(LiveTables::of(log), LiveTables { tables: tables.to_vec(), all }, "{log}");
        }
    }
}
