//! Finds the problems in the status of a pipeline. `status`, its exit code, the status page and the metrics all come
//! from this one list.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::schema::withheld::THEN_RESTART;
use crate::status::delay::{Delay, LOST_STATE};
use crate::status::gaps::Gap;
use crate::status::link::LinkState;
use crate::status::overview::{Overview, Phase, Table, TableState};
use crate::status::time::Time;
use crate::text::advice::argument;
use crate::text::{bytes, plural, span};

/// The maximum number of quarantined shards, of delayed tables, and of gaps that are listed individually.
const NAMED: usize = 10;

/// The result of `millstream status --exit-code`, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Health {
    Healthy,
    /// Some data is not proven to be current. This may be temporary.
    NotReplicating,
    /// Some data stays missing, wrong or exposed until the user acts.
    NeedsAction,
}

/// A kind of finding. Its name is a value in JSON and a label of the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Kind {
    #[serde(rename = "kind")]
    pub(crate) name: &'static str,
    /// The word that starts its line in `status`.
    pub(super) label: &'static str,
    #[serde(skip)]
    pub(crate) health: Health,
}

impl Kind {
    const STOPPED: Self = Self { name: "stopped", label: "stopped", health: Health::NotReplicating };
    const UNPROVEN: Self = Self { name: "unproven", label: "waiting", health: Health::NotReplicating };
    const UNAVAILABLE: Self = Self::problem("unavailable", Health::NotReplicating);
    const STALLED: Self = Self::problem("stalled", Health::NotReplicating);
    const PAUSED: Self = Self::problem("paused", Health::NotReplicating);
    const DELAYED: Self = Self::problem("delayed", Health::NotReplicating);
    const QUARANTINED: Self = Self::problem("quarantined", Health::NeedsAction);
    const REFUSED: Self = Self::problem("refused", Health::NeedsAction);
    const DIFFERS: Self = Self::problem("differs", Health::NeedsAction);
    const CLEAR_TEXT: Self = Self::problem("clear_text", Health::NeedsAction);
    const WITHHELD: Self = Self::problem("withheld", Health::NeedsAction);
    const WEAK_HASH_KEY: Self = Self::problem("weak_hash_key", Health::NeedsAction);
    const OLD_FORM: Self = Self::problem("old_form", Health::NeedsAction);
    const GAP: Self = Self::problem("gap", Health::NeedsAction);
    const THROTTLED: Self = Self { name: "throttled", label: "waiting", health: Health::Healthy };
    const ACCEPTED_GAP: Self = Self::warning("accepted_gap");
    const RETENTION: Self = Self::warning("retention");
    const BAD_VALUES: Self = Self::warning("bad_values");
    const DISK: Self = Self::warning("disk");
    const OTHER: Self = Self::warning("other");

    const fn problem(name: &'static str, health: Health) -> Self {
        Self { name, label: "problem", health }
    }

    const fn warning(name: &'static str) -> Self {
        Self { name, label: "warning", health: Health::Healthy }
    }

    const fn of(gap: &Gap) -> Self {
        match (gap.accepted, gap.differs) {
            (true, _) => Self::ACCEPTED_GAP,
            (false, true) => Self::DIFFERS,
            (false, false) => Self::GAP,
        }
    }

    fn is_warning(self) -> bool {
        self.label == Self::OTHER.label
    }

    /// Whether a later warning with the same text can have a new cause.
    fn can_recur(self) -> bool {
        [Self::RETENTION, Self::BAD_VALUES, Self::DISK].contains(&self)
    }

    pub(super) fn is_problem(self) -> bool {
        self.health != Health::Healthy && self != Self::UNPROVEN
    }
}

/// A problem or a warning.
#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    #[serde(flatten)]
    pub(crate) kind: Kind,
    pub(super) text: String,
    pub(super) fix: Option<String>,
    /// More than 1 if this sums up findings that are not listed.
    pub(crate) count: usize,
}

fn finding(kind: Kind, text: String, fix: &str) -> Finding {
    Finding { kind, text, fix: (!fix.is_empty()).then(|| fix.to_owned()), count: 1 }
}

const AGE: &str = ". Its data is ";

/// Joins the findings that differ only in the source table of a merged table.
fn join_shards(found: impl Iterator<Item = Finding>) -> Vec<Finding> {
    let mut places = BTreeMap::new();
    let mut joined: Vec<Finding> = Vec::new();
    for finding in found {
        let key = finding.text.split_once(" (from ").and_then(|(target, rest)| {
            let (source, cause) = rest.split_once(')')?;
            let cause = cause.split_once(AGE).map_or(cause, |(cause, _)| cause);
            Some((target.to_owned(), cause.replace(source, "")))
        });
        let place = key.map_or(joined.len(), |key| *places.entry(key).or_insert(joined.len()));
        match joined.get_mut(place) {
            Some(first) => first.count = first.count.saturating_add(1),
            None => joined.push(finding),
        }
    }

    for finding in joined.iter_mut().filter(|it| it.count > 1) {
        let others = plural(finding.count.saturating_sub(1) as u64, "more shard");
        finding.text = finding.text.replacen(')', &format!(" and {others})"), 1);
        finding.fix = finding.fix.take().map(|fix| format!("{fix} Commands take patterns for the other shards."));
    }
    joined
}

/// Adds the first of `found` to `all`, and sums up the rest as "N more `noun`s `state`".
fn add_some(all: &mut Vec<Finding>, found: &mut dyn Iterator<Item = Finding>, noun: &str, state: &str) {
    all.extend(found.take(NAMED));
    if let Some(Finding { kind, count, .. }) = found.next() {
        let count = found.map(|it| it.count).fold(count, usize::saturating_add);
        let text = format!("{} {state}", plural(count as u64, &format!("more {noun}")));
        let fix = "Run `millstream status -c FILE --json` to list them. Commands take patterns.";
        all.push(Finding { count, ..finding(kind, text, fix) });
    }
}

impl Overview {
    pub(crate) fn health(&self) -> Health {
        let process = if self.is_ready() { Health::Healthy } else { Health::NotReplicating };
        self.findings(Time::now()).iter().map(|found| found.kind.health).fold(process, Health::max)
    }

    /// The output of `status --json` and of `/status`.
    pub(crate) fn json(&self) -> serde_json::Result<String> {
        #[derive(Serialize)]
        struct Judged<'o> {
            #[serde(flatten)]
            overview: &'o Overview,
            health: Health,
            findings: Vec<Finding>,
        }
        serde_json::to_string(&Judged { overview: self, health: self.health(), findings: self.findings(Time::now()) })
    }

    /// Why no table can advance.
    pub(crate) fn pipeline_problems(&self) -> Vec<String> {
        let all = self.findings(Time::now()).into_iter();
        let all = all.filter(|found| [Kind::UNAVAILABLE, Kind::PAUSED].contains(&found.kind));
        let mut all = Vec::from_iter(all.map(|found| found.text));
        all.extend(
            (all.is_empty() && self.state != Phase::Running).then(|| format!("the pipeline is {}", self.headline())),
        );
        all
    }

    fn delayed_tables(&self) -> impl Iterator<Item = (&Table, &Delay)> {
        // Do not list delayed tables during an outage: it delays all of them, and is reported separately.
        let tables = self.detail.tables.iter().filter(|_| self.state == Phase::Running);
        tables.filter_map(|table| Some((table, table.delayed.as_ref()?)))
    }

    fn delays(&self) -> impl Iterator<Item = Finding> {
        self.delayed_tables().filter(|(_, delay)| !delay.reason.starts_with(LOST_STATE)).map(|(table, delay)| {
            let text = format!("{} is delayed for {}: {}", table.table, span(delay.seconds as f64), delay.reason);
            finding(Kind::DELAYED, text, "Fix the reported cause, or wait. The table then continues automatically.")
        })
    }

    /// The one problem of all tables that wait after a lost state.
    fn lost_state(&self) -> Option<Finding> {
        let delays = self.delayed_tables().map(|(_, delay)| delay);
        let delays = Vec::from_iter(delays.filter(|delay| delay.reason.starts_with(LOST_STATE)));
        let longest = delays.iter().max_by_key(|delay| delay.seconds)?;

        let tables = plural(delays.len() as u64, "table");
        let text = format!("{tables} delayed for {}: {}", span(longest.seconds as f64), longest.reason);
        Some(finding(Kind::DELAYED, text, "Wait. A restart or a resync does not end this sooner."))
    }

    fn stall(&self) -> Option<&str> {
        self.doing.as_deref().filter(|_| self.state == Phase::Running && !self.paced)
    }

    /// All problems: first those of the whole pipeline, then those of single tables, then warnings.
    pub(crate) fn findings(&self, now: Time) -> Vec<Finding> {
        let mut all = Vec::new();
        if let Some(stop) = &self.stop {
            let at = stop.at.map(|at| format!("{}: ", at.ago(now))).unwrap_or_default();
            let reason = stop.reason.strip_suffix(&stop.way_out).unwrap_or(&stop.reason).trim_end();
            let code = stop.code.as_ref().map(|code| format!(" ({code})")).unwrap_or_default();
            all.push(finding(Kind::STOPPED, format!("{at}{reason}{code}"), &stop.way_out));
        }
        for (name, link) in self.links().filter(|(_, link)| link.state == LinkState::Away) {
            let text = unavailable(name, link.reason.as_deref().unwrap_or("it does not answer"));
            all.push(finding(Kind::UNAVAILABLE, text, link.fix.unwrap_or_default().text()));
        }
        all.extend(self.stall().map(|stall| finding(Kind::STALLED, stall.to_owned(), "")));
        if self.paused.is_any() {
            let what = if self.paused.stream { "the stream is paused" } else { "snapshots are paused" };
            let end = self.paused.until.map(|until| format!(" until {until}")).unwrap_or_default();
            all.push(finding(Kind::PAUSED, format!("{what}{end}"), "Run `millstream resume -c FILE`."));
        }
        if let Some(weakness) = &self.weak_hash_key {
            let fix = "Set a long random secret, such as from `openssl rand -hex 32`, and restart. That changes all \
                       hashes: `millstream check -c FILE` shows which targets are read again or need a resync.";
            all.push(finding(Kind::WEAK_HASH_KEY, weakness.clone(), fix));
        }
        let tables = &self.detail.tables;
        let mut shards =
            join_shards(tables.iter().filter(|table| table.is_only_shard()).flat_map(quarantines)).into_iter();
        all.extend(tables.iter().filter(|table| !table.is_only_shard()).flat_map(quarantines));
        add_some(&mut all, &mut shards, "shard", "quarantined");
        let gaps = |kind| {
            let of_kind = self.detail.gaps.iter().filter(move |gap| Kind::of(gap) == kind);
            join_shards(of_kind.map(move |gap| finding(kind, gap.text(), &gap.way_out))).into_iter()
        };
        add_some(&mut all, &mut gaps(Kind::GAP), "table", "with a gap");
        all.extend(self.detail.clear_text.iter().map(|it| finding(Kind::CLEAR_TEXT, it.reason.clone(), &it.way_out)));
        let mut withheld =
            self.detail.withheld.iter().map(|it| finding(Kind::WITHHELD, it.reason.clone(), &it.way_out));
        add_some(&mut all, &mut withheld, "column", "withheld");
        all.extend(self.detail.old_forms.iter().map(|it| finding(Kind::OLD_FORM, it.reason.clone(), &it.way_out)));
        add_some(&mut all, &mut gaps(Kind::DIFFERS), "table", "with a difference");
        all.extend(tables.iter().filter_map(refusal));
        all.extend(self.lost_state());
        add_some(&mut all, &mut self.delays(), "table", "delayed");
        if self.unproven && self.state == Phase::Running {
            all.push(finding(
                Kind::UNPROVEN,
                "the targets have not caught up since the start or the last outage".to_owned(),
                "",
            ));
        }
        let mut uncompared =
            self.detail.uncompared.iter().map(|it| finding(Kind::OTHER, it.reason.clone(), &it.way_out));
        add_some(&mut all, &mut uncompared, "table", "to be compared");
        add_some(&mut all, &mut gaps(Kind::ACCEPTED_GAP), "table", "with such a warning");
        if let Some(verification) = &self.detail.verification {
            let mut unverified =
                verification.unverified.iter().map(|it| finding(Kind::OTHER, it.reason.clone(), &it.way_out));
            add_some(&mut all, &mut unverified, "target", "not verified");
            all.extend(verification.shortfall.clone().map(|text| finding(Kind::OTHER, text, "")));
        }
        if let Some((_, kept)) =
            self.lag_seconds.zip(self.log_retention_seconds).filter(|(lag, kept)| *lag > *kept as f64 / 2.0)
        {
            let text = format!("the lag is more than half of the binlog retention ({})", span(kept as f64));
            all.push(finding(Kind::RETENTION, text, "Increase the retention before needed binlogs are purged."));
        }
        if self
            .detail
            .resume_age_seconds
            .zip(self.log_retention_seconds)
            .is_some_and(|(age, kept)| age > kept as f64 / 2.0)
        {
            let text = "a quarantined target is behind by more than half of the binlog retention".to_owned();
            all.push(finding(
                Kind::RETENTION,
                text,
                "Resume it soon, or increase the retention. Otherwise its table must be read again.",
            ));
        }
        if let Some(why) = &self.detail.throttled {
            all.push(finding(Kind::THROTTLED, format!("table reads are throttled: {why}"), ""));
        }
        if self.detail.bad_values > 0 {
            let text = format!("{} written as NULL since the start", plural(self.detail.bad_values, "bad value"));
            all.push(finding(
                Kind::BAD_VALUES,
                text,
                "The table ms_errors in the target's Doris database lists their keys and the reasons.",
            ));
        }
        if let earlier = &self.detail.earlier_bad_values
            && !earlier.is_empty()
        {
            let count = plural(earlier.values().copied().fold(0, u64::saturating_add), "bad value");
            let tables = crate::text::some_of(&Vec::from_iter(earlier.keys().cloned()));
            all.push(finding(
                Kind::BAD_VALUES,
                format!("{count} written as NULL before the start, in {tables}"),
                "The table ms_errors in the target's Doris database lists them. Delete its rows to end this warning.",
            ));
        }
        let conflicts = self.detail.target_owners.iter().filter_map(|owners| owners.conflict.clone());
        all.extend(conflicts.chain(self.detail.warnings.clone()).map(|text| finding(Kind::OTHER, text, "")));
        if let Some(disk) = self.disk.filter(|disk| disk.free_bytes < disk.size_bytes / 10) {
            let text = format!("the disk of the state directory is nearly full: {} is free", bytes(disk.free_bytes));
            all.push(finding(Kind::DISK, text, "Free some space, or enlarge the volume. Do not delete the state."));
        }

        let is_dismissed = |it: &Finding| self.detail.dismissed.hides(&it.text, it.kind.can_recur(), now);
        all.retain(|found| !(found.kind.is_warning() && is_dismissed(found)));
        all
    }

    /// The texts of the warnings, which `millstream dismiss` can end.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.findings(Time::now()).into_iter().filter(|found| found.kind.is_warning()).map(|found| found.text).collect()
    }
}

/// Some reasons already start with the name of the server.
fn unavailable(server: &str, reason: &str) -> String {
    let start = format!("{server} is unavailable: ");
    format!("{start}{}", reason.strip_prefix(&start).unwrap_or(reason))
}

/// A table's name and a reason, which may start with that name too.
fn about(name: &str, reason: &str) -> String {
    match reason.strip_prefix(name) {
        Some(rest) if rest.starts_with(' ') => format!("{name}: it{rest}"),
        Some(rest) if rest.starts_with(": ") => reason.to_owned(),
        _ => format!("{name}: {reason}"),
    }
}

fn quarantines(table: &Table) -> impl Iterator<Item = Finding> {
    table.quarantine.iter().map(|why| {
        let name = &table.table;
        let target = why.target.as_deref().unwrap_or(&table.table);
        let fix =
            if table.state == TableState::Requested { "Wait: a resync is already requested." } else { &why.way_out };
        let age = table.lag_seconds.map(|age| format!("{AGE}{} old", span(age))).unwrap_or_default();
        let text =
            if target == name { about(name, &why.reason) } else { format!("{target} (from {name}): {}", why.reason) };
        finding(Kind::QUARANTINED, format!("quarantined {text}{age}"), fix)
    })
}

/// The problem to report for a refused table. `None` if the table has quarantined targets, which are reported instead.
fn refusal(table: &Table) -> Option<Finding> {
    let name = (table.state == TableState::Refused && table.quarantine.is_empty()).then_some(&table.table)?;
    let reason = table.reason.as_deref().unwrap_or("see the log");
    let text = format!("quarantined {}", about(name, reason));
    if reason.ends_with(THEN_RESTART) {
        return Some(finding(Kind::REFUSED, text, "Add that section, or exclude the table, and restart."));
    }

    let fix = format!(
        "Fix the cause and run `millstream resync -c FILE {}`, or exclude the table. After a GRANT, it is added automatically.",
        argument(name)
    );
    Some(finding(Kind::REFUSED, text, &fix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason::StopReason;
    use crate::status::{Paused, Problem, Verified};

    #[test]
    fn an_unavailable_server_is_named_once() {
        for reason in ["HTTP 503", "Doris is unavailable: HTTP 503"] {
            assert_eq!(unavailable("Doris", reason), "Doris is unavailable: HTTP 503");
        }
    }

    #[test]
    fn gaps_of_one_doris_table_and_cause_are_one_finding() {
        let gap = |reason: String| Gap { reason, ..Gap::default() };
        let mut overview = Overview::default();
        overview.detail.gaps = (0..60).map(|n| gap(format!("s.c (from t_{n}.c) lacks changes"))).collect();
        overview.detail.gaps.push(gap("s.c (from t_0.c) has NULL in column v".to_owned()));
        overview.detail.gaps.push(gap("s.d (from t_0.d) lacks changes".to_owned()));

        let found = overview.findings(Time(0.0));
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| (it.text.as_str(), it.count))),
            [
                ("s.c (from t_0.c and 59 more shards) lacks changes", 60),
                ("s.c (from t_0.c) has NULL in column v", 1),
                ("s.d (from t_0.d) lacks changes", 1),
            ]
        );
    }

    #[test]
    fn only_a_pipeline_that_replicates_every_table_is_healthy() {
        let with = |state, table: Table| {
            let mut overview = Overview { state, ..Overview::default() };
            overview.detail.tables.push(table);
            overview
        };
        let table = |state| Table { state, ..Table::default() };
        let verified = Some(Verified { proved_since: None, rows: 9, differing: 0, repairs: 1 });
        let paused = Paused { snapshots: true, ..Paused::default() };
        let quarantine = vec![Problem::unknown_end()];
        for (overview, want) in [
            (with(Phase::Running, table(TableState::Snapshot)), Health::Healthy),
            (with(Phase::Running, Table { verified, ..table(TableState::Live) }), Health::Healthy),
            (with(Phase::Running, Table { quarantine, ..table(TableState::Requested) }), Health::NeedsAction),
            (with(Phase::Stopped, table(TableState::Refused)), Health::NeedsAction),
            (Overview { unproven: true, ..with(Phase::Running, table(TableState::Live)) }, Health::NotReplicating),
            (
                Overview {
                    doing: Some("less often".to_owned()),
                    paced: true,
                    ..with(Phase::Running, table(TableState::Live))
                },
                Health::Healthy,
            ),
            (with(Phase::Stopped, table(TableState::Live)), Health::NotReplicating),
            (with(Phase::Waiting, table(TableState::Live)), Health::NotReplicating),
            (Overview { paused, ..with(Phase::Running, table(TableState::Live)) }, Health::NotReplicating),
            (
                Overview { doing: Some("stalled".to_owned()), ..with(Phase::Running, table(TableState::Live)) },
                Health::NotReplicating,
            ),
        ] {
            assert_eq!(overview.health(), want, "{overview:?}");
        }
    }

    #[test]
    fn a_stop_at_a_statement_shows_its_advice_only_once() {
        let advice = "Run `millstream resync -c FILE --all --truncate`".to_owned();
        let stop = Problem {
            at: None,
            ..Problem::stop(&StopReason::Statement.stopped("d.t was altered").with_advice(advice))
        };
        let found = Overview { stop: Some(stop), ..Overview::default() }.findings(Time(0.0));
        assert_eq!(found[0].text, "d.t was altered. (E0108)");
        assert_eq!(found[0].fix.as_deref(), Some("Run `millstream resync -c FILE --all --truncate`"));
    }
}
