//! The demo replicates a real MySQL with live writers into a simulated Doris, kills millstream repeatedly, and then
//! compares every row.
//!
//! ```text
//! workload ──▶ MySQL ══ binlog, chunks ══▶ millstream ══ Stream Load ══▶ simulator ── ods.T (upsert), ods.T_log (append)
//!                │                        (kill -9, start)                   │
//!                └────────────── mysql, mysqlbinlog ──▶ verify ◀─────────────┘
//! ```

mod cells;
mod compare;
mod drive;
mod faults;
mod history;
mod kills;
mod report;
mod show;
mod verify;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

pub use faults::Faults;
pub use kills::{Landed, Moment};
pub use report::Report;
pub use show::Show;
pub use verify::TableResult;

use crate::doris::{DorisSim, SimOptions};
use crate::engine;
use crate::server::{Endpoint, Installation, Server, ServerOptions, SessionError, StartError, redo_flags};
use crate::workload::Workload;
use drive::Drive;
use show::grouped;

/// The source's database.
const DATABASE: &str = "shop";
/// The database of the targets.
const TARGET: &str = "ods";
/// The number of writer connections.
const WRITERS: usize = 4;

/// Settings of the demo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Initial number of rows, in total over the three tables.
    pub rows: u64,
    /// Number of times to kill millstream.
    pub kills: u32,
    /// Duration of the write traffic. It lasts longer if some kills have not happened yet.
    pub seconds: u64,
    /// Seed for the writes and the timing of the kills.
    pub seed: u64,
}

/// Why the demo ended without a result.
#[derive(Clone, Debug)]
pub enum Stopped {
    /// A required server or tool is not available.
    Missing(String),
    /// A step of the demo failed.
    Failed(String),
}

impl Stopped {
    fn failed(what: impl Into<String>) -> Self {
        Self::Failed(what.into())
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(what) | Self::Failed(what) => f.write_str(what),
        }
    }
}

impl std::error::Error for Stopped {}

impl From<StartError> for Stopped {
    fn from(error: StartError) -> Self {
        if error.is_unavailable() { Self::Missing(error.to_string()) } else { Self::Failed(error.to_string()) }
    }
}

impl From<SessionError> for Stopped {
    fn from(error: SessionError) -> Self {
        Self::Failed(format!("MySQL: {error}"))
    }
}

impl From<std::io::Error> for Stopped {
    fn from(error: std::io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Runs the demo. All processes that it starts are stopped before it returns.
pub fn run(options: &Options, show: &Show) -> Result<Report, Stopped> {
    let stage = Stage::set(options, show)?;
    let driven = Drive::new(options, show, &stage.server, &stage.sim)?.run(stage.workload)?;
    show.step("comparing every row");
    let tables = verify::verify(&stage.server, &stage.sim, &stage.first, &driven.live, show)?;
    Ok(Report::new(options, driven, tables))
}

/// The servers and data that are set up before the engine starts.
struct Stage {
    server: Server,
    sim: DorisSim,
    workload: Workload,
    /// The first binlog file after the initial data.
    first: String,
    /// Keeps the simulator's tasks running.
    _runtime: tokio::runtime::Runtime,
}

impl Stage {
    fn set(options: &Options, show: &Show) -> Result<Self, Stopped> {
        show.step(&format!("building millstream and getting a MySQL server (seed {})", options.seed));
        let flavor = show.suspend(build_and_download)?.flavor();

        let server = Server::start(
            ServerOptions::new()
                .flavor(flavor)
                .flag("--innodb-buffer-pool-size=512M")
                .flag(redo_flags(flavor, 512).concat())
                .flag("--max-binlog-size=64M"),
        )?;
        let family = if flavor.is_mysql() { "MySQL " } else { "" };
        show.step(&format!("started {family}{}", server.value("SELECT VERSION()")));

        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let sim = runtime.block_on(DorisSim::start(SimOptions::default()))?;
        let endpoint = server.endpoint();
        let mut workload = Workload::new(DATABASE, options.seed, WRITERS);
        workload.create(&endpoint)?;
        load(&mut workload, &endpoint, options.rows, show)?;

        let mut session = server.session()?;
        session.sql("FLUSH BINARY LOGS")?;
        let status = session.sql(flavor.position_statement())?;
        let first =
            status.concat().into_iter().next().ok_or_else(|| Stopped::failed("MySQL has the binlog disabled"))?;
        Ok(Self { server, sim, workload, first, _runtime: runtime })
    }
}

/// Builds the engine while the server is downloaded. Both print their own progress.
fn build_and_download() -> Result<Installation, Stopped> {
    std::thread::scope(|scope| {
        let download = scope.spawn(Installation::main);
        engine::binary_with_progress().map_err(Stopped::failed)?;

        let installation = download.join().map_err(|_| Stopped::failed("the download of the server panicked"))?;
        Ok(installation?)
    })
}

fn load(workload: &mut Workload, endpoint: &Endpoint, rows: u64, show: &Show) -> Result<(), Stopped> {
    show.step(&format!("loading {} rows into three tables", grouped(rows)));
    let (progress, done) = (AtomicU64::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let loader = scope.spawn(|| {
            let result = workload.load(endpoint, rows, &progress);
            done.store(true, Ordering::Relaxed);
            result
        });
        while !done.load(Ordering::Relaxed) && !loader.is_finished() {
            show.now(|| format!("loaded {} of {} rows", grouped(progress.load(Ordering::Relaxed)), grouped(rows)));
            std::thread::sleep(Duration::from_millis(20));
        }
        loader
            .join()
            .map_err(|_| Stopped::failed("the thread that loads the initial rows panicked"))?
            .map_err(Stopped::from)
    })
}

/// Tests the demo's own verification: replicates, stops the engine, then runs each of `statements` on the source. Returns the
/// number of faults found after each, per table, in the upsert and the append target.
pub fn faults_after(options: &Options, statements: &[&str]) -> Result<Vec<Vec<[u64; 2]>>, Stopped> {
    let show = Show::plain();
    let Stage { server, sim, workload, first, _runtime } = Stage::set(options, &show)?;
    let driven = Drive::new(options, &show, &server, &sim)?.run(workload)?;
    let faults = |statements: &&str| {
        server.sql(&format!("USE shop; {statements}"));
        let tables = verify::verify(&server, &sim, &first, &driven.live, &show)?;
        Ok(tables.iter().map(|table| [table.upsert.count(), table.append.count()]).collect())
    };
    statements.iter().map(faults).collect()
}
