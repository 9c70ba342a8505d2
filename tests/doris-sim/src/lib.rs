//! A simulated Apache Doris cluster: a master FE, optionally a follower or observer, some BEs, the SQL port.
//!
//! It answers as real FEs of 2.1, 3.0 and 4.0 do (see `tests/integration/recorded`), and follows Doris' source where
//! nothing was recorded. It shares no code with the sink under test. Unsupported requests fail with a message that
//! contains "the simulator does not".
//!
//! ```text
//!  client ──PUT──▶ FE (fe.rs, redirect.rs) ──307──▶ client ──PUT body──▶ BE (be.rs ▶ stream_load.rs ▶ plan.rs ▶ load.rs)
//!  client ──MySQL──▶ SQL port (sql/: ddl/ defines, alter/ changes, select.rs reads)     │
//!                      │                                                                ▼
//!                      └────────▶ World (world.rs): databases ▶ TxnManager (txn.rs), Table (table.rs, alter/)
//! ```
//!
//! A [`Profile`] selects the Doris release. Tests move the clock with [`DorisSim::advance`], inject faults with
//! [`Knob`]s, and read load statistics with [`DorisSim::table_stats`]. Other processes do so over HTTP (admin.rs).

#![allow(clippy::exhaustive_enums, reason = "never published, and tests match on its enums to the last variant")]

mod accounts;
mod admin;
mod alter;
mod backends;
mod backup;
mod be;
mod be_port;
mod clock;
mod columns;
mod compaction;
mod compression;
mod csv;
mod damage;
mod expr;
mod fe;
mod flexible;
mod forward;
mod group_commit;
mod http1;
mod journal;
mod json;
mod knob;
mod load;
mod load_errors;
mod load_headers;
mod loads;
mod misread;
mod options;
mod partial;
mod partitioning;
mod plan;
mod redirect;
mod refusal;
mod replicas;
mod reply;
mod reserved;
mod rest;
mod retention;
mod row;
mod scan;
mod second_phase;
mod socket;
mod sql;
mod stream_load;
mod table;
mod table_case;
mod tablets;
mod txn;
mod txn_messages;
#[cfg(test)]
mod txn_table;
mod types;
mod variant;
mod world;

pub use damage::Damage;
pub use journal::JournalEntry;
pub use knob::{Fault, Garbage, Knob, LostAt, Op, Part, Side};
pub use load::sum;
pub use options::{BeHosts, Dialect, Profile, Release, Role, SimOptions};
pub use scan::{Row, Visible};
pub use table::{Column, DELETE_SIGN, Model, SEQUENCE_COL, Schema, VERSION_COL};
pub use table_case::TableCase;
pub use tablets::{LoadStats, TableStats};
pub use txn::{Begin, BeginError, Limits, Selector, Step, Txn, TxnError, TxnManager, TxnState};
pub use types::{ColType, Nested};

use backends::Backends;
use be_port::BePort;
use clock::Clock;
use knob::Knobs;
use socket::{Connector, Listener, Socket};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use table::Data;
use tokio::io::DuplexStream;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::{JoinHandle, JoinSet};
use world::World;

/// Which port a request came in on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// The FE.
    Fe,
    /// The BE of that index.
    Be(usize),
}

/// An entry of the request log. It is added once the request is answered or abandoned.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub struct SeenRequest {
    pub port: Port,
    pub method: String,
    pub path: String,
    pub headers: Vec<(String, String)>,
    /// Body bytes that arrived.
    pub body_bytes: u64,
}

impl SeenRequest {
    /// The first header of that name, in any case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, v)| v.as_str())
    }
}

/// Requests kept in the log.
const LOG_LIMIT: usize = 20_000;
/// The interval between cleanups of expired transactions (`transaction_clean_interval_second`), in milliseconds.
const CLEAN_MS: i64 = 30_000;

pub(crate) struct Shared {
    installed: SimOptions,
    upgraded: OnceLock<SimOptions>,
    clock: Clock,
    world: Mutex<World>,
    knobs: Mutex<Knobs>,
    log: Mutex<Vec<SeenRequest>>,
    /// Statements received over the SQL port; None until a test asks for them.
    statements: Mutex<Option<Vec<String>>>,
    journal: Mutex<Option<Vec<JournalEntry>>>,
    error_pages: Mutex<HashMap<String, String>>,
    row_counts: Mutex<rest::RowCounts>,
    fe_body_bytes: AtomicU64,
    next_be: AtomicUsize,
    fe_addr: SocketAddr,
    /// The HTTP address of the master FE. Set only if the FE at `fe_addr` is not the master.
    master_addr: Option<SocketAddr>,
    sql_addr: SocketAddr,
    be_addrs: Vec<SocketAddr>,
    be_ports: Vec<BePort>,
    backends: Arc<Backends>,
    /// An address that refuses connections: it is bound, and nobody listens.
    dead_addr: SocketAddr,
    _dead: Option<TcpSocket>,
    fe_restart: tokio::sync::Notify,
    be_restart: Vec<tokio::sync::Notify>,
    publish_held: AtomicBool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

impl Shared {
    fn opts(&self) -> &SimOptions {
        self.upgraded.get().unwrap_or(&self.installed)
    }

    /// Locks the cluster state, and publishes the transactions that are due.
    fn world(&self) -> MutexGuard<'_, World> {
        let mut world = lock(&self.world);
        world.tick(self.clock.now_ms());
        world
    }

    fn knob<T>(&self, table: &str, label: &str, pick: impl Fn(&Fault) -> Option<T>) -> Option<T> {
        lock(&self.knobs).take(table, label, self.clock.now_ms(), pick)
    }

    /// Finds a matching injected fault, without counting against its `times` limit.
    fn standing<T>(&self, table: &str, pick: impl Fn(&Fault) -> Option<T>) -> Option<T> {
        lock(&self.knobs).standing(table, self.clock.now_ms(), pick)
    }

    /// Whether a fault of the whole cluster is active.
    fn has_fault(&self, fault: &Fault) -> bool {
        self.standing("", |f| (f == fault).then_some(())).is_some()
    }

    fn resume_compute_group(&self) {
        lock(&self.knobs).remove(|fault| *fault == Fault::Suspended);
    }

    /// The simulated release.
    fn release(&self) -> Release {
        self.opts().release
    }

    fn is_cloud(&self, table: &str) -> bool {
        self.opts().cloud || self.standing(table, |f| (*f == Fault::Cloud).then_some(())).is_some()
    }

    /// Selects the wording of a table's transaction errors.
    fn wording(&self, table: &str) -> txn_messages::Wording {
        txn_messages::Wording { release: self.release(), cloud: self.is_cloud(table) }
    }

    /// The prefix style of FE error messages.
    fn dialect(&self, table: &str, label: &str) -> Dialect {
        let set = self.knob(table, label, |f| if let Fault::Dialect { dialect } = f { Some(*dialect) } else { None });
        set.unwrap_or(Dialect::TStatus)
    }

    /// Whether [`Fault::ReplyLost`] fires.
    fn lost(&self, table: &str, label: &str, op: Op, state: LostAt) -> bool {
        self.knob(table, label, |f| (*f == Fault::ReplyLost { op, state }).then_some(())).is_some()
    }

    /// Fires the restart and purge faults that wait for this transaction state. Returns whether the reply is lost.
    fn reached(&self, table: &str, label: &str, op: Op, state: LostAt, index: usize) -> bool {
        let set = |fault: Fault| self.knob(table, label, |f| (*f == fault).then_some(())).is_some();
        if set(Fault::RestartFrontend { after: state }) {
            self.restart_fe();
        }
        if set(Fault::Purge { after: state }) {
            self.purge();
        }
        let restarts = set(Fault::RestartBackend { after: state });
        if restarts {
            self.restart_be(index);
        }
        self.lost(table, label, op, state) || restarts
    }

    /// If [`Fault::NotMaster`] fires, returns its optional custom message.
    fn not_master(&self, table: &str, label: &str, of: Op) -> Option<Option<String>> {
        self.knob(table, label, |f| match f {
            Fault::NotMaster { op, text } if *op == of => Some(text.clone()),
            _ => None,
        })
    }

    /// Whether [`Fault::FalseFail`] fires.
    fn false_fail(&self, table: &str, label: &str, op: Op) -> bool {
        self.knob(table, label, |f| (*f == Fault::FalseFail { op }).then_some(())).is_some()
    }

    fn seen(&self, port: Port, head: &http1::Head, body_bytes: u64) {
        if port == Port::Fe {
            self.fe_body_bytes.fetch_add(body_bytes, Ordering::SeqCst);
        }
        let mut log = lock(&self.log);
        if log.len() >= LOG_LIMIT {
            log.drain(..LOG_LIMIT / 2);
        }
        log.push(SeenRequest {
            port,
            method: head.method.clone(),
            path: head.path.clone(),
            headers: head.headers.clone(),
            body_bytes,
        });
    }

    /// Milliseconds until a committed transaction is visible: `after`, unless a fault delays it.
    fn publish_delay(&self, db: &str, table: &str, label: &str, after: i64) -> i64 {
        let delay = self.knob(&format!("{db}.{table}"), label, |f| match f {
            Fault::PublishDelay { ms } => Some(ms.map(|ms| i64::try_from(ms).unwrap_or(i64::MAX))),
            _ => None,
        });
        match delay {
            Some(ms) => ms.unwrap_or(i64::MAX),
            None if self.publish_held.load(Ordering::SeqCst) && table != knob::CLAIMS => i64::MAX,
            None => after,
        }
    }

    /// Schedules the publish in `after` milliseconds, unless a fault delays it.
    fn schedule_publish(&self, db: &str, table: &str, label: &str, id: i64, after: i64) {
        let now = self.clock.now_ms();
        let at = now.saturating_add(self.publish_delay(db, table, label, after));
        let mut world = lock(&self.world);
        if let Some(db) = world.dbs.get_mut(db) {
            db.txns.publish_at(id, at);
            db.tick(now);
        }
    }

    /// Drops transactions in PREPARE, as an FE restart does.
    fn forget_prepare(&self) {
        let mut world = lock(&self.world);
        world.renumber();
        for db in world.dbs.values_mut() {
            db.txns.fe_restart();
        }
    }

    /// Restarts the FE: drops transactions in PREPARE and resets its connections.
    fn restart_fe(&self) {
        self.forget_prepare();
        self.fe_restart.notify_one();
    }

    /// Restarts a BE: aborts its transactions in PREPARE and resets its connections.
    fn restart_be(&self, index: usize) {
        let now = self.clock.now_ms();
        let coordinator = self.be_addrs[index].to_string();
        for db in lock(&self.world).dbs.values_mut() {
            db.txns.be_restart(&coordinator, now);
        }
        self.be_restart[index].notify_one();
    }

    /// Removes all finished transactions and their labels, as if their retention had expired.
    fn purge(&self) {
        for db in lock(&self.world).dbs.values_mut() {
            db.txns.purge();
        }
    }
}

/// A running simulated cluster. It shuts down when dropped.
pub struct DorisSim {
    shared: Arc<Shared>,
    tasks: Vec<JoinHandle<()>>,
    /// Connectors to the listeners of an in-memory cluster.
    connectors: Vec<Connector>,
}

impl std::fmt::Debug for DorisSim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DorisSim")
            .field("release", &self.shared.release())
            .field("fe", &self.shared.fe_addr)
            .field("sql", &self.shared.sql_addr)
            .field("be", &self.shared.be_addrs)
            .finish_non_exhaustive()
    }
}

impl Drop for DorisSim {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

impl DorisSim {
    /// Opens the ports and serves them from tasks of the current tokio runtime.
    pub async fn start(opts: SimOptions) -> std::io::Result<Self> {
        let bind_at = async |host: String, port: u16| {
            let listener = TcpListener::bind((host, port)).await?;
            std::io::Result::Ok((listener.local_addr()?, Listener::Port(listener)))
        };
        let bind = |port| bind_at(opts.host.clone(), port);
        let fe = bind(opts.fe_port).await?;
        let sql = bind(opts.sql_port).await?;
        let master = if opts.fe_role == Role::Master { None } else { Some(bind(0).await?) };
        let mut bes = Vec::new();
        for (n, port) in (1..).zip(&opts.be_ports) {
            let host = if opts.be_hosts == BeHosts::Distinct { format!("127.0.0.{n}") } else { opts.host.clone() };
            bes.push(bind_at(host, *port).await?);
        }
        let ip = fe.0.ip();
        let dead = if ip.is_ipv6() { TcpSocket::new_v6()? } else { TcpSocket::new_v4()? };
        dead.bind(SocketAddr::new(ip, 0))?;
        let dead_addr = dead.local_addr()?;
        Ok(Self::serve(opts, (fe, master), sql, bes, (dead_addr, Some(dead))))
    }

    /// Starts a cluster without TCP ports; use [`Self::connect`]. The runtime needs no I/O driver, and its time may be
    /// paused.
    pub fn in_memory(opts: SimOptions) -> Self {
        let mut connectors = Vec::new();
        let mut listener = |host: u8, port: u16| {
            let (connector, listener) = Connector::new(SocketAddr::from(([10, 0, 0, host], port)));
            let address = connector.address;
            connectors.push(connector);
            (address, listener)
        };
        let (fe, sql) = (listener(1, 8030), listener(1, 9030));
        let master = (opts.fe_role != Role::Master).then(|| listener(1, 8031));
        let is_strict = opts.be_hosts == BeHosts::SharedStrict;
        let be = |(n, _): (u8, _)| if is_strict { listener(2, 8040 + u16::from(n)) } else { listener(2 + n, 8040) };
        let bes = (0..).zip(&opts.be_ports).map(be).collect();
        let dead = SocketAddr::from(([10, 0, 1, 1], 8040));
        let mut sim = Self::serve(opts, (fe, master), sql, bes, (dead, None));
        sim.connectors = connectors;
        sim
    }

    /// A connection to one of the addresses of a cluster [`in_memory`](Self::in_memory).
    pub fn connect(&self, address: SocketAddr) -> std::io::Result<DuplexStream> {
        let is_stopped = self.shared.backends.all().iter().any(|be| be.address == address && !be.is_alive());
        let connector = self.connectors.iter().find(|connector| connector.address == address && !is_stopped);
        connector.ok_or(std::io::ErrorKind::ConnectionRefused)?.connect()
    }

    /// Spawns the tasks that serve the listeners.
    fn serve(
        opts: SimOptions,
        ((fe_addr, mut fe), master): ((SocketAddr, Listener), Option<(SocketAddr, Listener)>),
        (sql_addr, mut sql): (SocketAddr, Listener),
        bes: Vec<(SocketAddr, Listener)>,
        (dead_addr, dead): (SocketAddr, Option<TcpSocket>),
    ) -> Self {
        let backends = Arc::new(Backends::new(&opts, bes.iter().map(|(address, _)| *address)));
        let mut world = World::new(opts.limits).with_account(&opts);
        world.backends = backends.clone();
        let clock = opts.start_time.map_or_else(Clock::default, Clock::starting_at);
        world.next_retention_ms = clock.now_ms() + retention::INTERVAL_MS;
        world.next_report_ms = clock.now_ms() + tablets::REPORT_INTERVAL_MS;
        let shared = Arc::new(Shared {
            clock,
            world: Mutex::new(world),
            backends,
            knobs: Mutex::default(),
            log: Mutex::default(),
            statements: Mutex::default(),
            journal: Mutex::default(),
            error_pages: Mutex::default(),
            row_counts: Mutex::default(),
            fe_body_bytes: AtomicU64::new(0),
            next_be: AtomicUsize::new(0),
            fe_addr,
            master_addr: master.as_ref().map(|(address, _)| *address),
            sql_addr,
            be_addrs: bes.iter().map(|(address, _)| *address).collect(),
            dead_addr,
            _dead: dead,
            fe_restart: tokio::sync::Notify::new(),
            be_restart: bes.iter().map(|_| tokio::sync::Notify::new()).collect(),
            be_ports: bes.into_iter().map(BePort::new).collect(),
            publish_held: AtomicBool::new(false),
            installed: opts,
            upgraded: OnceLock::new(),
        });
        let mut tasks = Vec::new();
        for i in 0..shared.be_ports.len() {
            let shared = shared.clone();
            tasks.push(tokio::spawn(async move {
                loop {
                    tokio::select! {
                        biased;
                        () = shared.be_restart[i].notified() => {}
                        () = accept(|cx| shared.be_ports[i].poll_accept(cx), |s| be::serve(s, shared.clone(), i)) => {}
                    }
                }
            }));
        }
        let front = shared.clone();
        tasks.push(tokio::spawn(async move {
            loop {
                // A restart drops the futures that own the FE's connections. The restart signal is polled first, so
                // that connections opened after it survive.
                tokio::select! {
                    biased;
                    () = front.fe_restart.notified() => {}
                    () = accept(|cx| fe.poll_accept(cx), |s| fe::serve(s, front.clone(), front.opts().fe_role)) => {}
                    () = accept(|cx| sql.poll_accept(cx), |s| sql::serve(s, front.clone())) => {}
                }
            }
        }));
        if let Some((_, mut listener)) = master {
            let shared = shared.clone();
            tasks.push(tokio::spawn(async move {
                accept(|cx| listener.poll_accept(cx), |s| fe::serve(s, shared.clone(), Role::Master)).await
            }));
        }
        let cleaner = shared.clone();
        tasks.push(tokio::spawn(async move {
            let mut cleaned = cleaner.clock.now_ms();
            loop {
                tokio::time::sleep(Duration::from_millis(20)).await;
                let now = cleaner.clock.now_ms();
                let mut world = cleaner.world();
                lock(&cleaner.row_counts).update(&world, now);
                if now - cleaned >= CLEAN_MS {
                    cleaned = now;
                    world.clean(now);
                }
            }
        }));
        Self { shared, tasks, connectors: Vec::new() }
    }

    /// `http://host:port` of the FE.
    pub fn fe_url(&self) -> String {
        format!("http://{}", self.shared.fe_addr)
    }

    /// `http://host:port` of the master FE.
    pub fn master_url(&self) -> String {
        format!("http://{}", self.shared.master_addr.unwrap_or(self.shared.fe_addr))
    }

    /// The SQL port.
    pub fn sql_addr(&self) -> SocketAddr {
        self.shared.sql_addr
    }

    /// The BEs' HTTP ports.
    pub fn be_addrs(&self) -> &[SocketAddr] {
        &self.shared.be_addrs
    }

    /// The test account, which may manage and load tables. [`Self::sql`] has all privileges.
    pub fn user(&self) -> &str {
        &self.shared.opts().user
    }

    /// The password of the test account.
    pub fn password(&self) -> &str {
        &self.shared.opts().password
    }

    /// Sets a fault.
    pub fn set(&self, knob: Knob) {
        lock(&self.shared.knobs).add(knob, self.shared.clock.now_ms());
    }

    /// Removes all faults, and publishes the loads that they delayed.
    pub fn clear_knobs(&self) {
        self.clear_faults();
        self.release_publish();
    }

    /// Removes all faults, but does not publish delayed loads.
    pub fn clear_faults(&self) {
        lock(&self.shared.knobs).clear();
        lock(&self.shared.world).cached.clear();
    }

    /// How many times any fault has fired.
    pub fn knobs_fired(&self) -> u64 {
        lock(&self.shared.knobs).fired
    }

    /// Keeps all committed loads in COMMITTED until [`Self::release_publish`].
    pub fn hold_publish(&self) {
        self.shared.publish_held.store(true, Ordering::SeqCst);
    }

    /// Publishes all committed loads now.
    pub fn release_publish(&self) {
        self.shared.publish_held.store(false, Ordering::SeqCst);
        for db in lock(&self.shared.world).dbs.values_mut() {
            db.txns.release_publish();
            db.groups.iter_mut().for_each(group_commit::Group::release_publish);
        }
        drop(self.shared.world());
    }

    /// Advances the cluster's clock and runs the periodic tasks: timeouts, retention and tablet reports.
    pub fn advance(&self, by: Duration) {
        self.shared.clock.advance(by);
        let now = self.shared.clock.now_ms();
        lock(&self.shared.world).clean(now);
    }

    /// Restarts all nodes with a later release. The tables keep their index format, and the cluster keeps its value of
    /// `enable_unicode_name_support`. A cluster can be upgraded once.
    pub fn upgrade(&self, profile: Profile) {
        const INDEX_FORMAT: &str = "inverted_index_storage_format";
        let old = self.shared.opts().clone();
        if old.release < Release::V4_0 {
            self.sql("SET GLOBAL enable_unicode_name_support = false").expect("every release has this variable");
        }

        let mut world = lock(&self.shared.world);
        for table in world.dbs.values_mut().flat_map(|db| db.tables.values_mut()) {
            if table.schema.property(INDEX_FORMAT).is_none() {
                let format = sql::usual_index_format(old.release).to_owned();
                Arc::make_mut(&mut table.schema).properties.push((INDEX_FORMAT.to_owned(), format));
            }
        }
        let SimOptions { release, version, .. } = SimOptions::profile(profile);
        self.shared.upgraded.set(SimOptions { release, version, ..old }).expect("it was upgraded before");
        drop(world);

        self.restart_fe();
        (0..self.be_addrs().len()).for_each(|index| self.restart_be(index));
    }

    /// Restarts the FE, which resets its connections and loses the transactions in PREPARE.
    pub fn restart_fe(&self) {
        self.shared.restart_fe();
    }

    /// A BE restarts. The PREPARE transactions it coordinates are aborted; connections to it are reset.
    pub fn restart_be(&self, index: usize) {
        self.shared.restart_be(index);
    }

    /// Removes all finished transactions and their labels, as if their retention had expired.
    pub fn purge(&self) {
        self.shared.purge();
    }

    /// Runs `count` transactions of other clients to completion in a database.
    pub fn others_finish(&self, db: &str, count: usize) {
        let now = self.shared.clock.now_ms();
        let mut world = lock(&self.shared.world);
        for i in 0..count {
            world.finish_foreign(db, &format!("other-{now}-{i}"), now);
        }
        world.clean(now);
    }

    /// Sets whether a database is over its data quota, in which case new loads are rejected.
    pub fn set_quota_full(&self, db: &str, full: bool) {
        if let Some(db) = lock(&self.shared.world).dbs.get_mut(db) {
            db.quota_full = full;
        }
    }

    /// Sets the next transaction ID, to continue from another cluster's state.
    pub fn next_transaction(&self, id: i64) {
        lock(&self.shared.world).last_txn = id - 1;
    }

    /// Creates a database without the SQL port; nothing happens if it exists.
    pub fn create_database(&self, name: &str) {
        lock(&self.shared.world).create_db(name);
    }

    /// Runs one statement without a connection, and returns its rows as text.
    pub fn sql(&self, statement: &str) -> Result<Vec<Vec<Option<String>>>, String> {
        sql::run_local(&self.shared, statement)
    }

    /// The tables of a database.
    pub fn tables(&self, db: &str) -> Vec<String> {
        self.shared.world().dbs.get(db).map(|d| d.tables.keys().cloned().collect()).unwrap_or_default()
    }

    /// How often scans of `information_schema.columns` have read each table's definition since the last call, by
    /// `database.table`.
    pub fn take_described_tables(&self) -> std::collections::BTreeMap<String, u64> {
        std::mem::take(&mut lock(&self.shared.world).described)
    }

    /// A table's definition.
    pub fn schema(&self, db: &str, table: &str) -> Option<Arc<Schema>> {
        self.shared.world().table(db, table).map(|t| t.schema.clone())
    }

    /// A database's transactions that are not purged yet, in ID order. Writes to `ms_claims` are omitted.
    pub fn transactions(&self, db: &str) -> Vec<Txn> {
        let world = self.shared.world();
        let all = world.dbs.get(db).into_iter().flat_map(|db| db.txns.txns());
        all.filter(|txn| txn.table != knob::CLAIMS).cloned().collect()
    }

    /// Visible rows of a table.
    pub fn row_count(&self, db: &str, table: &str) -> u64 {
        self.shared.world().table(db, table).map_or(0, |t| t.rows)
    }

    /// Counts rows that had the same sequence number as the stored row, but different values. A correct client causes
    /// none.
    pub fn sequence_conflicts(&self, db: &str, table: &str) -> u64 {
        self.shared.world().table(db, table).map_or(0, |t| t.sequence_conflicts)
    }

    /// A table's visible rows without hidden columns, in key order (UNIQUE) or publish order (DUPLICATE).
    pub fn rows(&self, db: &str, table: &str) -> Vec<Vec<Option<String>>> {
        let Some((schema, data, _)) = self.shared.world().snapshot(db, table) else { return Vec::new() };
        let width = schema.visible().count();
        let text = |v: Option<&[u8]>| v.map(|v| String::from_utf8_lossy(v).into_owned());
        data.iter(false).map(|(row, _)| row::Values(row).take(width).map(text).collect()).collect()
    }

    /// The statements received over the SQL port since the last call. Recording starts with the first call.
    pub fn take_statements(&self) -> Vec<String> {
        lock(&self.shared.statements).replace(Vec::new()).unwrap_or_default()
    }

    /// The requests seen so far.
    pub fn requests(&self) -> Vec<SeenRequest> {
        lock(&self.shared.log).clone()
    }

    /// Forgets the requests seen so far.
    pub fn clear_requests(&self) {
        lock(&self.shared.log).clear();
    }

    /// Body bytes that reached the FE. A client that waits for the redirect sends none.
    pub fn fe_body_bytes(&self) -> u64 {
        self.shared.fe_body_bytes.load(Ordering::SeqCst)
    }
}

impl Data {
    /// Iterates over the rows and their versions, in key order (UNIQUE) or publish order (DUPLICATE). Deleted rows are
    /// included only with `deleted_too`.
    pub(crate) fn iter(&self, deleted_too: bool) -> Box<dyn Iterator<Item = (&[u8], u32)> + Send + '_> {
        match self {
            Self::Unique(map) => {
                Box::new(map.values().filter(move |e| deleted_too || !e.mark.deleted).map(|e| (&*e.row, e.version)))
            }
            Self::Duplicate(loads) => Box::new(
                loads.iter().flat_map(|(version, batch)| (0..batch.len()).map(move |i| (batch.row(i), *version))),
            ),
        }
    }
}

async fn accept<F: Future<Output = ()> + Send + 'static>(
    mut poll: impl FnMut(&mut Context<'_>) -> Poll<std::io::Result<Socket>>,
    serve: impl Fn(Socket) -> F,
) {
    let mut connections = JoinSet::new();
    loop {
        match std::future::poll_fn(&mut poll).await {
            Ok(socket) => {
                connections.spawn(serve(socket));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
        while connections.try_join_next().is_some() {}
    }
}
