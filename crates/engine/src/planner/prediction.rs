//! Puts into words what a dry run of the next start has done with each target, for `check`. It decides nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use super::start::StartPlan;
use crate::checkpoint::Trigger;
use crate::config::fallback::is_fallback;
use crate::delivery::{TargetNo, TargetState};
use crate::key::KeyRange;
use crate::name::QualifiedName;
use crate::text::count;
use crate::topology::{Destination, Topology};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Unchanged,
    Created,
    Altered,
    ReadAgain,
    Released,
    Rejected,
    /// The target is quarantined, and the start tries to resume it.
    Retried,
}

impl Action {
    const fn name(self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Created => "created",
            Self::Altered => "altered",
            Self::ReadAgain => "read again",
            Self::Released => "no longer replicated",
            Self::Rejected => "quarantined",
            Self::Retried => "retried",
        }
    }
}

/// An action, and the explanation that is printed after the target's name.
type Fate = (Action, Option<String>);

fn fate(action: Action, phrase: impl Into<String>) -> Fate {
    (action, Some(phrase.into()))
}

/// An element of `targets` in the output of `check --json`.
#[derive(Debug, Serialize)]
pub(crate) struct Prediction<'p> {
    target: String,
    source: String,
    action: Action,
    /// The source table's estimated row count, if the target is created or gets a new snapshot.
    rows: Option<u64>,
    reason: Option<&'p str>,
    #[serde(flatten)]
    columns: ColumnChanges,
}

/// What an edit of the configuration does to a target's columns.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ColumnChanges {
    /// The columns that are removed from Doris, with their values.
    #[serde(rename = "dropped_columns")]
    pub(crate) dropped: Vec<String>,
    /// The columns that were masked or excluded, and that the new settings load in clear text.
    #[serde(rename = "exposed_columns")]
    pub(crate) exposed: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Predictions {
    /// The prediction for each target, keyed by Doris table and source table.
    fates: BTreeMap<(QualifiedName, QualifiedName), Fate>,
    /// Why targets are rejected, with the same keys.
    rejections: BTreeMap<(QualifiedName, QualifiedName), String>,
    /// The changes of the targets' columns, with the same keys.
    columns: BTreeMap<(QualifiedName, QualifiedName), ColumnChanges>,
    /// The estimated rows of each source table.
    pub(crate) rows: HashMap<QualifiedName, u64>,
}

impl Predictions {
    pub(crate) fn set(
        &mut self,
        (source, target): (QualifiedName, QualifiedName),
        action: Action,
        phrase: Option<String>,
    ) {
        self.fates.insert((target, source), (action, phrase));
    }

    /// Predicts `action` unless the target already has a prediction.
    pub(crate) fn default_to(&mut self, (source, target): (QualifiedName, QualifiedName), action: Action) {
        self.fates.entry((target, source)).or_insert((action, None));
    }

    pub(crate) fn columns_mut(&mut self, source: &QualifiedName, target: &QualifiedName) -> &mut ColumnChanges {
        self.columns.entry((target.clone(), source.clone())).or_default()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Prediction<'_>> {
        self.fates.iter().map(|((target, source), (action, reason))| Prediction {
            target: target.to_string(),
            source: source.to_string(),
            action: *action,
            rows: self.rows.get(source).copied().filter(|_| matches!(action, Action::Created | Action::ReadAgain)),
            reason: reason.as_deref(),
            columns: self.columns.get(&(target.clone(), source.clone())).cloned().unwrap_or_default(),
        })
    }

    /// A line for each Doris table that has an explanation. Shards with the same explanation share a line.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut rows: BTreeMap<_, Option<u64>> = BTreeMap::new();
        for prediction in self.all() {
            let Some(reason) = prediction.reason else { continue };
            let sum = rows.entry((prediction.target, reason)).or_default();
            *sum = sum.iter().copied().chain(prediction.rows).reduce(u64::saturating_add);
        }
        let line = |((target, reason), rows): ((String, &str), Option<u64>)| {
            let rows = rows.map_or_else(String::new, |rows| format!("; about {} rows", count(rows)));
            format!("restart  {target} {reason}{rows}")
        };
        rows.into_iter().map(line).collect()
    }

    /// A line for each Doris table that loses columns, and for each that gets hidden ones in clear text.
    pub(crate) fn column_lines(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for ((target, _), ColumnChanges { dropped, exposed }) in &self.columns {
            if !dropped.is_empty() {
                lines.insert(format!("columns  dropped from {target}, with their values: {}", dropped.join(", ")));
            }
            if !exposed.is_empty() {
                lines
                    .insert(format!("columns  no longer hidden, so in clear text in {target}: {}", exposed.join(", ")));
            }
        }
        lines
    }

    /// How many targets have each action.
    pub(crate) fn summary(&self) -> Option<String> {
        let mut counts: BTreeMap<Action, u64> = BTreeMap::new();
        for (action, _) in self.fates.values() {
            counts.entry(*action).and_modify(|n| *n = n.saturating_add(1)).or_insert(1);
        }
        let parts: Vec<String> =
            counts.into_iter().map(|(action, n)| format!("{} {}", count(n), action.name())).collect();
        (!parts.is_empty()).then(|| format!("targets  {}", parts.join(", ")))
    }

    pub(crate) fn rejected(&self) -> usize {
        self.fates.values().filter(|(action, _)| *action == Action::Rejected).count()
    }

    /// Why a target of this source table is rejected, if one is.
    pub(crate) fn rejection(&self, source: &QualifiedName, target: &QualifiedName) -> Option<&str> {
        let key = (target.clone(), source.clone());
        let (_, phrase) = self.fates.get(&key).filter(|(action, _)| *action == Action::Rejected)?;
        self.rejections.get(&key).or(phrase.as_ref()).map(String::as_str)
    }

    pub(crate) fn reject(&mut self, names: (QualifiedName, QualifiedName), why: &str) {
        self.rejections.insert((names.1.clone(), names.0.clone()), why.to_owned());
        self.set(names, Action::Rejected, Some(format!("is quarantined: {why}")));
    }

    /// Adds the targets that were in the state. `topology` is the result of the dry run.
    pub(crate) fn add_stored(&mut self, plan: &StartPlan, trace: &Trace, topology: &Topology) {
        for ((target, source), was_quarantined) in &trace.stored {
            let fate = trace.fate(plan, topology, source, target, *was_quarantined);
            self.fates.insert((target.clone(), source.clone()), fate);
        }
    }
}

/// What happened during a dry run, as far as the final topology does not show it.
#[derive(Default)]
pub(crate) struct Trace {
    /// The stored targets by Doris table and source table, each with whether it was quarantined.
    pub(crate) stored: BTreeMap<(QualifiedName, QualifiedName), bool>,
    /// The source tables that had a resync request.
    pub(crate) requested: BTreeSet<QualifiedName>,
    /// The targets that were quarantined when the main loop began. Without a request, only a retry ends that.
    pub(crate) retried: BTreeSet<TargetNo>,
    /// The planner's description of each target's changed settings.
    pub(crate) reshaped: HashMap<TargetNo, String>,
    /// The position and the copied ranges with which each target was last attached.
    pub(crate) states: BTreeMap<TargetNo, TargetState>,
    /// The cause of the last steps that each target was given.
    pub(crate) triggers: HashMap<TargetNo, Trigger>,
}

impl Trace {
    fn fate(
        &self,
        plan: &StartPlan,
        topology: &Topology,
        name: &QualifiedName,
        target: &QualifiedName,
        was_quarantined: bool,
    ) -> Fate {
        if plan.missing.contains(name) {
            return fate(
                Action::Released,
                format!(
                    "gets no more rows if {name} was dropped. If that table still exists, the source user lacks SELECT on it"
                ),
            );
        }
        let source = topology.source(name).ok();
        if let Some(source) = source.filter(|source| !source.is_captured()) {
            return match &source.refusal {
                Some(why) => fate(Action::Rejected, format!("stays quarantined unless this is fixed: {why}")),
                None => fate(Action::ReadAgain, format!("is read again, once {name} can be added")),
            };
        }
        let found = source.and_then(|source| topology.targets_of(source).find(|(_, it)| it.name == *target));
        let Some((no, destination)) = found else {
            let advice = source.map_or_else(String::new, |source| {
                let mut others = topology.targets_of(source).map(|(_, it)| &it.name);
                let has_same_route = |other: &&QualifiedName| is_fallback(target, other) || is_fallback(other, target);
                if let Some(successor) = others.find(has_same_route) {
                    return format!(". With these settings, {successor} takes its place");
                }

                format!(
                    ". To keep it current, add a [[route]] with match = \"{name}\", to = \"{target}\" and its earlier \
                     settings"
                )
            });
            return fate(
                Action::Released,
                format!("is no longer replicated: it keeps its rows, and gets no more from {name}{advice}"),
            );
        };
        let Some(why) = destination.quarantine() else {
            let (action, phrase) = match (self.served(plan, name, no, destination), topology.restatement_cause(no)) {
                ((Action::Unchanged, _), Some(cause)) => {
                    fate(Action::ReadAgain, format!("gets a truncate marker and a snapshot after {}", cause.text()))
                }
                (served, _) => served,
            };
            let parked = topology.parking(name).map(|_| "is delayed, and catches up from the binlog".to_owned());
            return (action, parked.into_iter().chain(phrase).reduce(|a, b| format!("{a}; it {b}")));
        };
        let (action, until) = match topology.resumable(no) {
            _ if topology.resumes_at_start(no) => {
                (Action::Retried, "it resumes from the binlog, which the next start tries")
            }
            Some(_) => (Action::Rejected, "`millstream retry` resumes it from the binlog"),
            None if topology.is_rebuilt_automatically(no) => (Action::Rejected, "it is rebuilt"),
            None => (Action::Rejected, "you resync it"),
        };
        let verb = if was_quarantined { "is quarantined" } else { "stops" };
        fate(action, format!("{verb} until {until}: {}", why.reason))
    }

    fn served(&self, plan: &StartPlan, name: &QualifiedName, no: TargetNo, destination: &Destination) -> Fate {
        let is_read = destination.has_last_step()
            || self.states.get(&no).is_some_and(|state| state.done != [KeyRange::default()]);
        let action = if is_read { Action::ReadAgain } else { Action::Altered };
        let how = match destination.rebuild {
            Some(_) => "is read again into a new table",
            None if is_read => "is read again",
            None => "is changed inside Doris",
        };
        let phrase = match (self.triggers.get(&no), self.reshaped.get(&no)) {
            (Some(Trigger::Truncate), _) => "is emptied and read again, as `resync --truncate` has asked".to_owned(),
            (Some(_), _) if is_read && self.requested.contains(name) => format!("{how}, as `resync` has asked"),
            _ if self.retried.contains(&no) => {
                return fate(Action::Retried, "is quarantined until it is rebuilt, which the next start tries");
            }
            _ if plan.routing.remoded.contains(&no) => {
                format!("{how} (changed: the mode), and the old table is kept under a dated name")
            }
            (_, Some(change)) => change.clone(),
            (Some(Trigger::Swap), _) => "has been read again into a new table, which is swapped in next".to_owned(),
            (Some(trigger), _) => format!("{how}, because of {:?}", trigger.as_str()),
            _ if destination.has_last_step() => "continues to be read again".to_owned(),
            _ if is_read => "continues its snapshot".to_owned(),
            _ if plan.altered.contains(name) => {
                format!("gets the schema change of {name} that is in the binlog, and is read again if that needs it")
            }
            _ => return (Action::Unchanged, None),
        };
        fate(action, phrase)
    }
}
