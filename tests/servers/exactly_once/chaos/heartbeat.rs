//! An insert-only table with known commit times. It detects whether `wait` or `ms_freshness` reports a row as delivered
//! too early.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use millstream_tests::doris::DorisSim;
use millstream_tests::server::Server;

use super::Failure;
use super::table::DATABASE;

pub(super) const TABLE: &str = "s.heartbeat";
const PAUSE: Duration = Duration::from_millis(300);

pub(super) struct Heartbeat {
    /// The name and the mode of each target.
    targets: Vec<(String, &'static str)>,
    /// The ID of each acknowledged row, and the source's UTC time after its commit.
    rows: Vec<(u32, String)>,
    last_id: u32,
    next_step: Instant,
    /// Whether a `resync --truncate` may empty the targets after `wait` exits and before the test checks their rows.
    pub(super) may_be_emptied: bool,
}

impl Heartbeat {
    pub(super) fn new(server: &Server, has_history: bool) -> Self {
        server.sql(&format!("CREATE TABLE {TABLE} (id INT PRIMARY KEY, pad TEXT)"));
        let mut targets = vec![(format!("up_{TABLE}"), "upsert")];
        targets.extend(has_history.then(|| (format!("log_{TABLE}"), "append")));
        Self { targets, rows: Vec::new(), last_id: 0, next_step: Instant::now(), may_be_emptied: false }
    }

    pub(super) fn routes(&self) -> String {
        let route =
            |(to, mode): &(String, &str)| format!("[[route]]\nmatch = \"{TABLE}\"\nto = \"{to}\"\nmode = \"{mode}\"\n");
        self.targets.iter().map(route).collect()
    }

    /// Inserts a row if one is due.
    pub(super) fn step(&mut self, server: &Server) {
        if Instant::now() >= self.next_step {
            self.insert(server);
        }
    }

    /// Inserts a row. This may fail, because the workload restarts the source. The rows are wide enough for a resync to
    /// use bulk loads.
    pub(super) fn insert(&mut self, server: &Server) {
        (self.last_id, self.next_step) = (self.last_id + 1, Instant::now() + PAUSE);
        let sql = format!("INSERT INTO {TABLE} VALUES ({}, REPEAT('h', 1200)); SELECT UTC_TIMESTAMP(6)", self.last_id);
        self.rows.extend(server.try_sql(&sql).map(|rows| (self.last_id, rows[0][0].clone())));
    }

    pub(super) const fn acknowledged(&self) -> usize {
        self.rows.len()
    }

    /// Finds the earliest row that a target lacks, among the first `count` rows.
    fn missing(&self, doris: &DorisSim, target: &str, count: usize) -> Option<&(u32, String)> {
        let ids = doris.sql(&format!("SELECT id FROM {target}")).unwrap_or_default();
        let ids = BTreeSet::from_iter(ids.into_iter().flatten().flatten());
        self.rows[..count].iter().find(|(id, _)| !ids.contains(&id.to_string()))
    }

    /// Checks a successful `wait` that was started after `count` rows.
    pub(super) fn check_wait(&self, doris: &DorisSim, count: usize) -> Result<(), Failure> {
        self.targets.iter().try_for_each(|(target, _)| match self.missing(doris, target, count) {
            Some(row) => Err(format!("`wait` has succeeded, but {target} lacks {row:?}")),
            None => Ok(()),
        })
    }

    /// Checks that the targets have every row that `ms_freshness` reports as delivered. Returns whether there is any
    /// such row.
    pub(super) fn check_freshness(&self, doris: &DorisSim) -> Result<bool, Failure> {
        let mut promises_rows = false;
        for (target, _) in &self.targets {
            let query = format!(
                "SELECT complete_until FROM up_{DATABASE}.ms_freshness WHERE pipeline = 'chaos' AND target_table IN ('*', '{target}')"
            );
            let promised = || doris.sql(&query).into_iter().flatten().flatten().flatten().max().unwrap_or_default();
            let until = promised();
            let count = self.rows.partition_point(|(_, time)| *time < until);
            promises_rows |= count > 0;
            // The time in `ms_freshness` is reset before a table is emptied, so read it again after the rows.
            if let Some(row) = self.missing(doris, target, count).filter(|(_, time)| *time < promised()) {
                return Err(format!("ms_freshness says that {target} is complete until {until}, but it lacks {row:?}"));
            }
        }
        Ok(promises_rows)
    }
}
