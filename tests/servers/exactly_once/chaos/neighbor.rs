//! A second pipeline, which owns another shard of the merged tables. It meets the same Doris faults, and has its own
//! writes, truncations and kills. Neither pipeline may touch the other's rows.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use fastrand::Rng;
use millstream_tests::doris::DorisSim;

use super::Failure;
use super::advice::Advice;
use super::engines::Engines;
use super::hosts::Hosts;
use super::table::DATABASE;
use super::trace::Trace;

const PAUSE: Duration = Duration::from_millis(400);

pub(super) struct Neighbor<'r> {
    pub(super) engines: Engines<'r>,
    hosts: &'r Hosts,
    trace: &'r Trace,
    rng: Rng,
    has_history: bool,
    /// The last row ID used. The IDs overlap with those of the other shards.
    last_id: u32,
    next_step: Instant,
}

impl<'r> Neighbor<'r> {
    /// `config` is the first pipeline's configuration, with its state in a file.
    pub(super) fn new(hosts: &'r Hosts, config: &str, seed: u64, trace: &'r Trace) -> Self {
        hosts.primary().sql("CREATE DATABASE neighbor; CREATE TABLE neighbor.t (id INT PRIMARY KEY)");
        let has_history = config.contains(&format!("log_{DATABASE}.merged"));
        let route = |database: &str, mode: &str| {
            format!(
                "[[route]]\nmatch = \"*.*\"\nto = \"{database}_{DATABASE}.merged\"\nmode = \"{mode}\"\nshard = \"neighbor\"\n"
            )
        };
        let head = config.split("[[route]]").next().unwrap().replace("\"chaos\"", "\"neighbor\"");
        // If Doris rejects the loads of its only table, the pipeline would stop without automatic retries.
        let head = head.replace("retry_quarantined = \"0s\"", "retry_quarantined = \"1s\"");
        let mut config = head.replace(&format!("\"{DATABASE}.*\""), "\"neighbor.*\"") + &route("up", "upsert");
        if has_history {
            config += &route("log", "append");
        }
        let (engines, rng) = (Engines::new("neighbor", (&config, "off"), None, trace), Rng::with_seed(seed));
        Self { engines, hosts, trace, rng, has_history, last_id: 0, next_step: Instant::now() }
    }

    /// Runs the next random action, if one is due.
    pub(super) fn step(&mut self) {
        if Instant::now() < self.next_step {
            return;
        }
        self.next_step = Instant::now() + PAUSE;
        match self.rng.u8(..24) {
            0 => self.engines.signal(0, "KILL"),
            1 => {
                self.trace.note("TRUNCATE neighbor.t");
                self.write("TRUNCATE neighbor.t");
            }
            _ => {
                self.last_id += 1;
                self.write(&format!("INSERT INTO neighbor.t VALUES ({})", self.last_id));
            }
        }
    }

    /// Runs a statement on the source. It may fail, because the workload restarts the source.
    fn write(&self, statement: &str) {
        match self.hosts.primary().try_sql(statement) {
            Ok(_) => self.trace.count("writes of the neighbor", 1),
            Err(error) => self.trace.note(format!("rejected: {statement}: {error}")),
        }
    }

    /// How this pipeline's shards differ from their source. Also runs any command that its `status` advises.
    pub(super) fn differences(&mut self, doris: &DorisSim) -> Result<Vec<String>, Failure> {
        let ids = |database: &str| -> Vec<String> {
            let rows = doris.sql(&format!("SELECT id FROM {database}_{DATABASE}.merged WHERE _ms_shard = 'neighbor'"));
            rows.unwrap_or_default().into_iter().flatten().flatten().collect()
        };
        let source: BTreeSet<String> =
            self.hosts.primary().sql("SELECT id FROM neighbor.t").into_iter().flatten().collect();
        let (rows, history, mut wrong) = (ids("up"), ids("log"), Vec::new());
        if rows.len() != source.len() || !rows.iter().all(|id| source.contains(id)) {
            wrong.push(format!("the neighbor's shard has {rows:?}, not {source:?}"));
        }
        let distinct: BTreeSet<String> = history.iter().cloned().collect();
        if self.has_history && (distinct.len() != history.len() || !distinct.is_superset(&source)) {
            wrong.push(format!("the neighbor's history has {history:?}, and its source {source:?}"));
        }
        if !wrong.is_empty() {
            for advice in Advice::all(&self.engines.status()?).iter().filter(|advice| !advice.is_automatic()) {
                self.trace.intervention(advice);
                advice.command().map(|command| self.engines.run(&command)).transpose()?;
            }
        }
        Ok(wrong)
    }
}
