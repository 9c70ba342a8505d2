//! Finds the problems in the status of a pipeline, and decides whether the pipeline is healthy.

use crate::status::link::LinkState;
use crate::status::overview::{Overview, Phase, Table};
use crate::status::time::Time;
use crate::text::advice::argument;
use crate::text::{bytes, plural, span};

/// The maximum number of quarantined shards, and of delayed tables, that are listed individually.
const NAMED: usize = 10;

/// The result of `millstream status --exit-code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// The pipeline is stopped, starting, paused, stalled, or waiting for a server, or a table is delayed.
    NotReplicating,
    /// A table is quarantined or refused, differs from the source, or still has the clear text of a masked or excluded
    /// column in Doris.
    NeedsAction,
}

/// A problem as `status` prints it.
#[derive(Debug)]
pub(super) struct Finding {
    /// The label that starts the line, such as `problem` or `warning`.
    pub(super) label: &'static str,
    pub(super) text: String,
    pub(super) fix: Option<String>,
}

fn finding(label: &'static str, text: String, fix: &str) -> Finding {
    Finding { label, text, fix: Some(fix.to_owned()) }
}

impl Overview {
    pub(crate) fn health(&self) -> Health {
        if self.detail.tables.iter().any(Table::needs_action)
            || !self.detail.left_out.is_empty()
            || !self.detail.clear_text.is_empty()
        {
            Health::NeedsAction
        } else if !self.is_ready() || self.paused.is_any() || self.stall().is_some() || self.delays().next().is_some() {
            Health::NotReplicating
        } else {
            Health::Healthy
        }
    }

    fn delays(&self) -> impl Iterator<Item = Finding> {
        // Do not list delayed tables during an outage: it delays all of them, and is reported separately.
        self.detail.tables.iter().filter(|_| self.state == Phase::Running).filter_map(|table| {
            let delay = table.delayed.as_ref()?;
            let text = format!("{} is delayed for {}: {}", table.table, span(delay.seconds as f64), delay.reason);
            Some(finding("problem", text, "Fix the reported cause, or wait. The table then continues automatically."))
        })
    }

    fn stall(&self) -> Option<&str> {
        self.doing.as_deref().filter(|_| self.state == Phase::Running)
    }

    /// All problems: first those of the whole pipeline, then those of single tables, then warnings.
    pub(super) fn findings(&self, now: Time) -> Vec<Finding> {
        let mut all = Vec::new();
        if let Some(stop) = &self.stop {
            let at = stop.at.map(|at| format!("{}: ", at.ago(now))).unwrap_or_default();
            let reason = stop.reason.strip_suffix(&stop.way_out).unwrap_or(&stop.reason).trim_end();
            let code = stop.code.as_ref().map(|code| format!(" ({code})")).unwrap_or_default();
            all.push(finding("stopped", format!("{at}{reason}{code}"), &stop.way_out));
        }
        for (name, link) in self.links().filter(|(_, link)| link.state == LinkState::Away) {
            let text = format!("{name} is unavailable: {}", link.reason.as_deref().unwrap_or("it does not answer"));
            let fix = if text.contains("source.server_id") {
                "Give each pipeline and replica its own server ID."
            } else {
                "Restore the server. Replication then resumes automatically."
            };
            all.push(finding("problem", text, fix));
        }
        all.extend(self.stall().map(|stall| Finding { label: "problem", text: stall.to_owned(), fix: None }));
        if self.paused.is_any() {
            let what = if self.paused.stream { "the stream is paused" } else { "snapshots are paused" };
            all.push(finding("problem", what.to_owned(), "Run `millstream resume -c FILE`."));
        }
        let tables = &self.detail.tables;
        if tables.iter().all(|table| table.quarantine.is_empty()) {
            // Older versions of millstream report quarantines only as text in `left_out`.
            let older = self.detail.left_out.iter();
            all.extend(older.map(|text| Finding { label: "problem", text: format!("quarantined {text}"), fix: None }));
        }
        let mut shards = tables.iter().filter(|table| table.is_only_shard()).flat_map(quarantines);
        all.extend(tables.iter().filter(|table| !table.is_only_shard()).flat_map(quarantines));
        all.extend(shards.by_ref().take(NAMED));
        if let more @ 1.. = shards.count() {
            let text = format!("{} quarantined", plural(more as u64, "more shard"));
            all.push(finding(
                "problem",
                text,
                "Run `millstream status -c FILE --json` to list them. `resync` takes patterns.",
            ));
        }
        all.extend(self.detail.clear_text.iter().map(|it| finding("problem", it.reason.clone(), &it.way_out)));
        all.extend(tables.iter().filter_map(difference));
        all.extend(tables.iter().filter_map(refusal));
        let mut delays = self.delays();
        all.extend(delays.by_ref().take(NAMED));
        if let more @ 1.. = delays.count() {
            let text = format!("{} delayed", plural(more as u64, "more table"));
            all.push(finding("problem", text, "Run `millstream status -c FILE --json` to list them."));
        }
        if let Some((_, kept)) =
            self.lag_seconds.zip(self.log_retention_seconds).filter(|(lag, kept)| *lag > *kept as f64 / 2.0)
        {
            let text = format!("the lag is more than half of the binlog retention ({})", span(kept as f64));
            all.push(finding("warning", text, "Increase the retention before needed binlogs are purged."));
        }
        if self
            .detail
            .resume_age_seconds
            .zip(self.log_retention_seconds)
            .is_some_and(|(age, kept)| age > kept as f64 / 2.0)
        {
            let text = "a quarantined target is behind by more than half of the binlog retention".to_owned();
            all.push(finding(
                "warning",
                text,
                "Resume it soon, or increase the retention. Otherwise its table must be read again.",
            ));
        }
        if let Some(why) = &self.detail.throttled {
            all.push(Finding { label: "waiting", text: format!("table reads are throttled: {why}"), fix: None });
        }
        if self.detail.bad_values > 0 {
            let text = format!("{} written as NULL since the start", plural(self.detail.bad_values, "bad value"));
            all.push(finding(
                "warning",
                text,
                "The table ms_errors in the target's Doris database lists their keys and the reasons.",
            ));
        }
        let conflicts = self.detail.target_owners.iter().filter_map(|owners| owners.conflict.clone());
        all.extend(conflicts.chain(self.detail.warnings.clone()).map(|text| Finding {
            label: "warning",
            text,
            fix: None,
        }));
        if let Some(disk) = self.disk.filter(|disk| disk.free_bytes < disk.size_bytes / 10) {
            let text = format!("the disk of the state directory is nearly full: {} is free", bytes(disk.free_bytes));
            all.push(Finding { label: "warning", text, fix: None });
        }
        all
    }
}

fn quarantines(table: &Table) -> impl Iterator<Item = Finding> {
    table.quarantine.iter().map(|why| {
        let (name, target) = (&table.table, why.target.as_deref().unwrap_or(&table.table));
        let fix = if table.state == "requested" { "Wait: a resync is already requested." } else { &why.way_out };
        let age = table.lag_seconds.map(|age| format!(". Its data is {} old", span(age))).unwrap_or_default();
        finding("problem", format!("quarantined {target} (from {name}): {}{age}", why.reason), fix)
    })
}

fn difference(table: &Table) -> Option<Finding> {
    let (name, keys) = (&table.table, Some(table.differing()).filter(|keys| *keys > 0)?);
    let fix = format!("Run `millstream verify -c FILE {}` to list the keys. Add --repair to fix them.", argument(name));
    Some(finding("problem", format!("{name} differs from the source in {}", plural(keys, "key")), &fix))
}

/// The problem to report for a refused table. `None` if the table has quarantined targets, which are reported instead.
fn refusal(table: &Table) -> Option<Finding> {
    let name = (table.state == "refused" && table.quarantine.is_empty()).then_some(&table.table)?;
    let text = match table.reason.as_deref().unwrap_or("see the log") {
        reason if reason.contains(name) => format!("not replicated: {reason}"),
        reason => format!("{name} is not replicated: {reason}"),
    };
    let fix = format!("Fix the cause and run `millstream resync -c FILE {}`, or exclude the table.", argument(name));
    Some(finding("problem", text, &fix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason::StopReason;
    use crate::status::{Paused, Problem, Verified};

    #[test]
    fn only_a_pipeline_that_replicates_every_table_is_healthy() {
        let with = |state, table: Table| {
            let mut overview = Overview { state, ..Overview::default() };
            overview.detail.tables.push(table);
            overview
        };
        let table = |state: &str| Table { state: state.to_owned(), ..Table::default() };
        let verified = |differing| Some(Verified { proved_since: None, rows: 9, differing, repairs: 1 });
        let paused = Paused { stream: false, snapshots: true };
        let quarantine = vec![Problem::stop(None, String::new())];
        for (overview, want) in [
            (with(Phase::Running, table("snapshot")), Health::Healthy),
            (with(Phase::Running, Table { verified: verified(0), ..table("live") }), Health::Healthy),
            (with(Phase::Running, Table { verified: verified(1), ..table("live") }), Health::NeedsAction),
            (with(Phase::Running, Table { quarantine, ..table("requested") }), Health::NeedsAction),
            (with(Phase::Stopped, table("refused")), Health::NeedsAction),
            (with(Phase::Stopped, table("live")), Health::NotReplicating),
            (with(Phase::Waiting, table("live")), Health::NotReplicating),
            (Overview { paused, ..with(Phase::Running, table("live")) }, Health::NotReplicating),
            (
                Overview { doing: Some("stalled".to_owned()), ..with(Phase::Running, table("live")) },
                Health::NotReplicating,
            ),
        ] {
            assert_eq!(overview.health(), want, "{overview:?}");
        }
    }

    #[test]
    fn a_stop_at_a_statement_shows_its_advice_only_once() {
        let reason = "d.t was altered. Run `millstream resync -c FILE --all --truncate`".to_owned();
        let stop = Problem { at: None, ..Problem::stop(Some(StopReason::Statement), reason) };
        let found = Overview { stop: Some(stop), ..Overview::default() }.findings(Time(0.0));
        assert_eq!(found[0].text, "d.t was altered. (E0108)");
        assert_eq!(found[0].fix.as_deref(), Some("Run `millstream resync -c FILE --all --truncate`"));
    }
}
