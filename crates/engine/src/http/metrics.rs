//! Encodes the status of a pipeline in OpenMetrics format. An unknown value has no sample.

use core::fmt;
use std::collections::BTreeMap;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _, text};
use prometheus_client::metrics::MetricType::{self, Counter, Gauge};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use crate::status::{Health, LinkState, Overview, Ownership, Phase, Role, Table, TableState, Time};
use crate::text::one_line;

/// Up to this many tables with a problem get per-table metrics, even if that exceeds `http.table_metrics`.
const PROBLEM_TABLES: usize = 100;

pub(super) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// At most `table_limit` tables get series of their own.
pub(super) fn encode(overview: Overview, table_limit: usize) -> String {
    let pipeline = ("pipeline".into(), escaped(&overview.pipeline).into());
    let mut registry = Registry::with_prefix_and_labels("millstream", [pipeline].into_iter());
    registry.register_collector(Box::new(Metrics(overview, table_limit)));
    let mut out = String::new();
    // Writing to a String cannot fail.
    text::encode(&mut out, &registry).unwrap_or_default();
    out
}

/// Escapes a label value, which the library does not do.
fn escaped(value: &str) -> String {
    one_line(value).replace('\\', r"\\").replace('"', "\\\"")
}

#[derive(Debug)]
struct Metrics(Overview, usize);

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = Writer(encoder);
        [health, process, ownership, source_host, delivery, counters, cascades, snapshot, target_owners]
            .iter()
            .try_for_each(|part| part(&self.0, &mut out))?;
        tables(&self.0, self.1, &mut out)
    }
}

struct Writer<'e>(DescriptorEncoder<'e>);

impl Writer<'_> {
    fn gauge(&mut self, name: &str, help: &str, value: Option<f64>) -> fmt::Result {
        let metric = self.0.encode_descriptor(name, help, None, Gauge)?;
        value.map_or(Ok(()), |value| ConstGauge::new(value).encode(metric))
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        ConstCounter::new(value).encode(self.0.encode_descriptor(name, help, None, Counter)?)
    }

    /// A metric with one label.
    fn family<'v>(
        &mut self,
        kind: MetricType,
        name: &str,
        help: &str,
        label: &str,
        samples: impl IntoIterator<Item = (&'v str, f64)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, kind)?;
        for (of, value) in samples {
            let labels = [(label, escaped(of))];
            let metric = family.encode_family(&labels)?;
            match kind {
                Counter => ConstCounter::new(value).encode(metric)?,
                _ => ConstGauge::new(value).encode(metric)?,
            }
        }
        Ok(())
    }
}

fn health(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    out.gauge("healthy", "1 if `status --exit-code` succeeds.", Some((of.health() == Health::Healthy).into()))?;
    let mut problems = BTreeMap::new();
    let mut warnings = BTreeMap::new();
    for found in of.findings(Time::now()) {
        let counts = if found.kind.health == Health::Healthy { &mut warnings } else { &mut problems };
        *counts.entry(found.kind.name).or_insert(0.0) += found.count as f64;
    }
    out.family(Gauge, "problems", "The findings of `status` that make the pipeline unhealthy.", "kind", problems)?;
    out.family(Gauge, "warnings", "The other findings of `status`.", "kind", warnings)
}

fn process(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    out.family(
        Gauge,
        "build_info",
        "Always 1. The label is the version of millstream.",
        "version",
        [(env!("CARGO_PKG_VERSION"), 1.0)],
    )?;
    out.gauge("start_time_seconds", "Unix time at which the process started.", of.started.map(|at| at.0))?;
    let states = [Phase::Starting, Phase::Standby, Phase::Waiting, Phase::Running, Phase::Paused, Phase::Stopping];
    out.family(
        Gauge,
        "state",
        "1 for the current state of the process.",
        "state",
        states.map(|s| (s.name(), (s == of.state).into())),
    )?;
    out.gauge("pause_end_time_seconds", "Unix time at which a `pause --for` ends.", of.paused.until.map(|at| at.0))?;
    out.gauge(
        "state_disk_free_bytes",
        "Free space on the state directory's file system.",
        of.disk.map(|d| d.free_bytes as f64),
    )?;
    out.gauge(
        "state_disk_size_bytes",
        "Size of the state directory's file system.",
        of.disk.map(|d| d.size_bytes as f64),
    )
}

fn ownership(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    let Ownership { role, owner, silent_ms, state_write_ms, standbys } = &of.ownership;
    let seconds = |ms: &Option<u64>| ms.map(|ms| ms as f64 / 1e3);
    let roles = Role::ALL.map(|(name, is)| (name, (Some(is) == *role).into()));
    out.family(
        Gauge,
        "role",
        "1 for the current role: active, waiting (a standby) or alone (active, with no standby).",
        "role",
        roles,
    )?;
    out.family(
        Gauge,
        "owner_info",
        "Always 1. The label names the process that runs the pipeline.",
        "owner",
        owner.as_deref().map(|owner| (owner, 1.0)),
    )?;
    out.gauge("era", "A number that increases at every start of the pipeline.", Some(of.detail.era.into()))?;
    out.gauge("owner_silence_seconds", "Time since the active process last wrote the state.", seconds(silent_ms))?;
    out.gauge("state_write_seconds", "Duration of the last write of the state.", seconds(state_write_ms))?;
    out.gauge("standbys", "Standbys that are ready to take over.", standbys.as_ref().map(|all| all.len() as f64))
}

fn source_host(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    let host = of.source_host.as_ref();
    let current = host.map(|host| (host.address.as_str(), 1.0));
    out.family(
        Gauge,
        "source_host_info",
        "Always 1. The label names the source host that is in use.",
        "host",
        current,
    )?;

    let change = host.and_then(|host| host.last_change.as_ref());
    out.family(
        Gauge,
        "source_host_change_timestamp_seconds",
        "Unix time of the last move to another source server. The label names the earlier host.",
        "from",
        change.map(|change| (change.from.as_str(), change.at.0.floor())),
    )
}

fn delivery(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    let links = || ["source", "doris", "store"].into_iter().zip(of.links().map(|(_, link)| link));
    let connected = links().map(|(side, link)| (side, (link.state == LinkState::Connected).into()));
    out.family(Gauge, "connected", "1 if the server is reachable and accepts requests.", "side", connected)?;
    let outages = links().map(|(side, link)| (side, link.outage(Time::now()).unwrap_or(0.0)));
    out.family(Gauge, "away_seconds", "How long the server has been unavailable; otherwise 0.", "side", outages)?;
    out.gauge("replication_lag_seconds", "Age of the data visible in Doris; 0 when caught up.", of.lag_seconds)?;
    out.gauge("source_delay_seconds", "How far the source is behind its own primary.", Some(of.source_delay_seconds))?;
    out.gauge(
        "resume_age_seconds",
        "Age of the oldest position from which a quarantined target can resume; otherwise 0.",
        Some(of.detail.resume_age_seconds.unwrap_or(0.0)),
    )?;
    out.gauge(
        "backlog_bytes",
        "Binlog bytes that are not yet committed in Doris.",
        of.backlog_bytes.map(|n| n as f64),
    )?;
    out.gauge("last_commit_timestamp_seconds", "Unix time of the last commit of rows.", of.last_commit.map(|at| at.0))?;
    out.gauge(
        "source_log_retention_seconds",
        "How long the source keeps its binlogs.",
        of.log_retention_seconds.map(|n| n as f64),
    )?;
    out.gauge(
        "undecided_xa_transactions",
        "XA transactions that are prepared, but not yet committed or rolled back.",
        Some(of.detail.undecided.len() as f64),
    )
}

fn counters(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    let counted = of.counters;
    out.counter("transactions", "Transactions read from the binlog.", counted.transactions)?;
    out.counter("changes", "Row changes of captured tables read from the binlog.", counted.changes)?;
    out.counter("snapshot_rows", "Rows read by snapshots.", counted.snapshot_rows)?;
    out.counter("loads", "Stream Loads committed.", counted.loads)?;
    out.counter("lookups", "Queries that looked up the deleted rows of mirrors.", of.detail.lookups.unwrap_or(0))?;
    let looking_up = of.detail.looking_up.len() as f64;
    out.gauge("mirrors_looking_up", "Mirrors that fall behind because their lookups take long.", Some(looking_up))?;
    out.counter("bad_values", "Bad values that were written as NULL.", of.detail.bad_values)?;
    out.counter("epochs", "Epochs committed, one per checkpoint.", counted.epochs)?;
    out.counter("restarts", "Times that this process went back to the last checkpoint to retry.", counted.restarts)
}

fn cascades(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    let status = of.detail.cascades.unwrap_or_default();
    out.gauge(
        "cascade_lag_seconds",
        "Age of the oldest foreign key cascade that is not yet applied in Doris; 0 if there is none.",
        Some(status.pending_seconds.unwrap_or(0.0)),
    )?;
    out.counter("cascade_rounds", "Rounds that looked for rows changed by foreign key cascades.", status.rounds)?;
    out.counter("cascade_repaired_rows", "Rows that those rounds have written or deleted.", status.repaired_rows)
}

fn snapshot(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    let (percent, left) =
        of.snapshot.as_ref().map_or((None, None), |progress| (progress.percent, progress.seconds_left));
    out.gauge(
        "snapshot_progress_ratio",
        "Share of the estimated rows that the snapshot has read, from 0 to 1.",
        percent.map(|n| n as f64 / 100.0),
    )?;
    out.gauge("snapshot_remaining_seconds", "Estimated time until every table is live.", left.map(|n| n as f64))
}

fn target_owners(of: &Overview, out: &mut Writer<'_>) -> fmt::Result {
    let all = || of.detail.target_owners.iter();
    let counts = all().map(|owners| (&*owners.target, owners.pipelines.len() as f64));
    out.family(Gauge, "target_owners", "Pipelines that write to each merged or shared Doris table.", "target", counts)?;
    let conflicts = all().filter(|owners| owners.conflict.is_some()).count() as f64;
    out.gauge(
        "target_conflicts",
        "Doris tables whose pipelines overwrite each other or have different settings.",
        Some(conflicts),
    )
}

fn tables(of: &Overview, limit: usize, out: &mut Writer<'_>) -> fmt::Result {
    let tables = &of.detail.tables;
    let states = TableState::OF_SOURCE_TABLES
        .map(|state| (state.name(), tables.iter().filter(|t| t.state == state).count() as f64));
    out.family(Gauge, "tables", "Number of source tables in each state.", "state", states)?;
    // Tables with a problem come first, so that their alerts fire. Ordering by name keeps the same tables selected from
    // one scrape to the next.
    let has_problem = |t: &Table| t.needs_action() || t.delayed.is_some();
    let has_series = |t: &&Table| {
        t.changes.is_some_and(|n| n > 0) || t.verified.is_some() || !t.quarantine.is_empty() || t.delayed.is_some()
    };
    let merged = of.detail.merged();
    // Skip a source table with the same name as a merged table, because its time series would be duplicates.
    let own = tables.iter().filter(|table| !table.is_only_shard() && merged.iter().all(|m| m.table != table.table));
    let mut tables: Vec<&Table> = merged.iter().chain(own).filter(has_series).collect();
    tables.sort_by_key(|table| (!table.needs_action(), !has_problem(table)));
    let kept = limit.max(tables.iter().take(PROBLEM_TABLES).filter(|table| has_problem(table)).count());
    let omitted = tables.len().saturating_sub(kept);
    out.gauge(
        "tables_without_series",
        "Tables that have no series because of http.table_metrics.",
        Some(omitted as f64),
    )?;
    tables.truncate(kept);
    let mut by_table = |kind, name, help, value: fn(&Table) -> Option<f64>| {
        out.family(kind, name, help, "table", tables.iter().filter_map(|t| Some((t.table.as_str(), value(t)?))))
    };
    by_table(Counter, "table_changes", "Row changes of each table that has had a change.", |t| {
        t.changes.filter(|n| *n > 0).map(|n| n as f64)
    })?;
    by_table(Gauge, "table_delay_seconds", "How long each delayed table has been behind.", |t| {
        Some(t.delayed.as_ref()?.seconds as f64)
    })?;
    by_table(Counter, "table_bad_values", "Bad values that were written as NULL.", |t| t.bad_values.map(|n| n as f64))?;
    by_table(Counter, "table_zero_dates", "Zero dates that were written as NULL.", |t| t.zero_dates.map(|n| n as f64))?;
    by_table(Gauge, "table_proved_timestamp_seconds", "Unix time at or after which verify compared every row.", |t| {
        t.verified?.proved_since.map(|time| time.0)
    })?;
    by_table(Gauge, "table_differing_keys", "Keys that verify found to differ and that are not repaired.", |t| {
        Some(t.verified?.differing as f64)
    })?;
    by_table(Counter, "table_repairs", "Keys that verify has repaired.", |t| Some(t.verified?.repairs as f64))?;
    by_table(Gauge, "table_quarantined_targets", "Quarantined targets of each table that has any.", |t| {
        (!t.quarantine.is_empty()).then_some(t.quarantine.len() as f64)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::status::source_host::{HostChange, SourceHost};

    #[test]
    fn the_manual_lists_every_metric_with_its_type() {
        let text = encode(Overview::default(), 0);
        let declared = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
        let page =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/metrics.md")).unwrap();
        let rows = page.lines().filter(|line| line.starts_with("| `millstream_")).filter_map(|line| {
            let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
            Some((name.trim_end_matches("_total"), rest.split_once(' ')?.0))
        });
        assert_eq!(rows.collect::<BTreeSet<_>>(), declared.collect());
    }

    #[test]
    fn the_source_host_and_its_last_change_are_labels() {
        let last_change = Some(HostChange { at: Time(1000.5), from: "db1:3306".to_owned() });
        let host = SourceHost { address: "db2:3306".to_owned(), server: String::new(), listed: 2, last_change };
        let text = encode(Overview { source_host: Some(host), ..Overview::default() }, 0);
        assert!(text.contains("millstream_source_host_info{pipeline=\"\",host=\"db2:3306\"} 1"), "{text}");
        assert!(text.contains("change_timestamp_seconds{pipeline=\"\",from=\"db1:3306\"} 1000.0"), "{text}");
    }

    #[test]
    fn only_some_tables_have_series_and_those_with_a_problem_always_do() {
        let table = |n| Table { table: format!("d.t{n}"), changes: Some(1), ..Table::default() };
        let mut overview = Overview::default();
        overview.detail.tables = (0..9).map(table).collect();
        overview.detail.tables[8].state = TableState::Refused;
        for (limit, shown) in [(3, &[8, 0, 1][..]), (0, &[8])] {
            let text = encode(overview.clone(), limit);
            let has_series = |n: &i32| text.contains(&format!("table=\"d.t{n}\""));
            assert!(shown.iter().all(has_series) && (0..9).filter(has_series).count() == shown.len(), "{text}");
        }
    }
}
