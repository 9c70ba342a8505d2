//! Runs one tool against a new simulated Doris whose loads take time.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use millstream_tests::doris::{DorisSim, Fault, Knob, Op, Profile, SimOptions};
use millstream_tests::guard::{DirGuard, Guarded};
use millstream_tests::lab::measure::{peak_memory, processor_time};

use crate::tools::{Job, Tool, Work};

const BACKENDS: usize = 6;
/// Each load of a snapshot or a backlog is read at 10 MB/s.
const LOAD_SPEED: Fault = Fault::SlowReader { bytes: 250_000, ms: 25 };
const BULK_REPLY_MS: u64 = 300;
const LIVE_REPLY_MS: u64 = 50;
const POLL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(3600);

/// What a tool has used since its start.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) seconds: f64,
    pub(crate) cpu_seconds: f64,
    pub(crate) loads: usize,
    /// In bytes.
    pub(crate) peak_memory: u64,
}

pub(crate) struct Run {
    process: Guarded,
    sim: DorisSim,
    database: &'static str,
    began: Instant,
    cpu_before: f64,
    /// The last sample. A tool may exit after its snapshot.
    used: Cost,
    dir: DirGuard,
    _runtime: tokio::runtime::Runtime,
}

impl Run {
    pub(crate) fn start(job: &Job<'_>) -> Result<Self> {
        // Flink CDC 3.2 and ape-dts were written for this release of Doris.
        let mut options = SimOptions {
            user: "root".to_owned(),
            password: "doris".to_owned(),
            be_ports: vec![0; BACKENDS],
            counting: true,
            ..SimOptions::profile(Profile::V2_1)
        };
        options.limits.keep_count = usize::MAX;
        let runtime = tokio::runtime::Runtime::new()?;
        let sim = runtime.block_on(DorisSim::start(options))?;

        let ms = if job.work == Work::Live { LIVE_REPLY_MS } else { BULK_REPLY_MS };
        for op in [Op::Load, Op::Commit] {
            sim.set(Knob::always(Fault::SlowReply { op, ms }));
        }
        if job.work != Work::Live {
            sim.set(Knob::always(LOAD_SPEED));
        }

        let dir = DirGuard::temp()?;
        let command = job.prepare(&sim, dir.path())?;
        let log = dir.path().join("log");
        let mut run = Self {
            process: Guarded::spawn(&command, &log, &log)?,
            sim,
            database: job.database(),
            began: Instant::now(),
            cpu_before: 0.0,
            used: Cost::default(),
            dir,
            _runtime: runtime,
        };

        // Flink's start is not counted. It creates the target once its job has read the first rows.
        if matches!(job.tool, Tool::FlinkCdc { .. }) && job.work != Work::Live {
            run.until(|sim| sim.schema(job.database(), "t").is_some())?;
            run.began = Instant::now();
            run.cpu_before = run.used.cpu_seconds;
        }
        Ok(run)
    }

    pub(crate) const fn sim(&self) -> &DorisSim {
        &self.sim
    }

    fn until(&mut self, is_reached: impl Fn(&DorisSim) -> bool) -> Result<()> {
        loop {
            let pid = self.process.pid();
            self.used.cpu_seconds = processor_time(pid).map_or(self.used.cpu_seconds, |time| time.as_secs_f64());
            self.used.peak_memory = peak_memory(pid).unwrap_or(self.used.peak_memory);

            let has_exited = self.process.wait(POLL)?.is_some();
            if is_reached(&self.sim) {
                return Ok(());
            }
            if has_exited || self.began.elapsed() > TIMEOUT {
                bail!("the rows did not arrive:\n{}", fs::read_to_string(self.dir.path().join("log"))?);
            }
        }
    }

    /// Waits until this many rows are visible.
    pub(crate) fn until_rows(&mut self, rows: u64) -> Result<Cost> {
        let database = self.database;
        self.until(|sim| sim.row_count(database, "t") >= rows)?;
        let seconds = self.began.elapsed().as_secs_f64();

        let loaded = self.sim.row_count(database, "t");
        ensure!(loaded == rows, "Doris received {loaded} rows instead of {rows}");
        let transactions = self.sim.transactions(database);
        let loads = transactions.iter().filter(|load| load.table == "t" && load.visible_ms.is_some()).count();
        Ok(Cost { seconds, cpu_seconds: self.used.cpu_seconds - self.cpu_before, loads, ..self.used })
    }
}
