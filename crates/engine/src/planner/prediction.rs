//! Says what the next start does with each target, for `check`.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::Serialize;

use super::reshape::Reshaped;
use super::start::StartPlan;
use crate::checkpoint::{PendingChanges, Request};

use crate::delivery::{TableMode, TargetNo};
use crate::schema::ident::QualifiedName;
use crate::sink::evolve::plan::Read;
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
            Self::Released => "released",
            Self::Rejected => "rejected",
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
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Predictions {
    /// The prediction for each target, keyed by Doris table and source table.
    fates: BTreeMap<(QualifiedName, QualifiedName), Fate>,
    /// Captured tables whose present schema does not fit the configuration, each with the reason.
    pub(crate) unfit: HashMap<QualifiedName, String>,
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

    pub(crate) fn all(&self) -> impl Iterator<Item = Prediction<'_>> {
        self.fates.iter().map(|((target, source), (action, reason))| Prediction {
            target: target.to_string(),
            source: source.to_string(),
            action: *action,
            rows: self.rows.get(source).copied().filter(|_| matches!(action, Action::Created | Action::ReadAgain)),
            reason: reason.as_deref(),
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

    /// Adds the stored targets. `topology` must not contain the new targets yet.
    pub(crate) fn add_stored(&mut self, topology: &Topology, resumed: &Resumed<'_>) {
        let Resumed { plan, pending, .. } = resumed;
        for (name, source) in topology.sources() {
            let request = topology.request(name);
            for (no, destination) in topology.targets_of(source) {
                let fate = match self.unfit.get(name).filter(|_| resumed.rebuilds_all) {
                    Some(why) => fate(Action::Rejected, format!("is rejected: {why}")),
                    None => resumed.captured((name, request), (no, destination), topology),
                };
                self.fates.insert((destination.name.clone(), name.clone()), fate);
            }
        }
        for renewal in &pending.renewals {
            let name = QualifiedName::new(&renewal.database, &renewal.table);
            let source = topology.source(&name).ok();
            if source.is_none() && !plan.appeared.contains(&name.pair()) {
                continue;
            }
            let refusal =
                source.and_then(|source| source.refusal.as_ref()).filter(|_| !topology.request(&name).is_any());
            for target in renewal.targets.iter().map(QualifiedName::from) {
                let stopped = renewal
                    .detached(&target)
                    .filter(|t| t.mode == TableMode::Append && !topology.request(&name).is_any());
                let fate = match refusal.or_else(|| Some(&stopped?.quarantine.as_ref()?.reason)) {
                    Some(why) => fate(Action::Rejected, format!("stays stopped unless this is fixed: {why}")),
                    None => fate(Action::ReadAgain, format!("is read again, because of {:?}", renewal.statement)),
                };
                self.fates.insert((target, name.clone()), fate);
            }
        }
        for target in plan.routing.ended(pending) {
            let source = QualifiedName::from(&target.source);
            let phrase = format!("is released: it keeps its rows, and gets no more from {source}");
            self.fates.insert((QualifiedName::from(&pending.visible(target)), source), fate(Action::Released, phrase));
        }
        for target in plan.routing.targets.iter().filter(|t| plan.routing.remoded.contains(&t.target)) {
            let phrase =
                "is read again into a new table (changed: the mode), and the old table is kept under a dated name";
            self.fates.insert(((&target.sink).into(), (&target.source).into()), fate(Action::ReadAgain, phrase));
        }
    }
}

/// The startup plan for a pipeline that has run before.
pub(crate) struct Resumed<'r> {
    pub(crate) plan: &'r StartPlan,
    pub(crate) pending: &'r PendingChanges,
    pub(crate) reshaped: HashMap<TargetNo, Reshaped>,
    /// The targets whose snapshot is not complete.
    pub(crate) in_snapshot: HashSet<TargetNo>,
    /// Whether the stream skips to the current binlog position, so that all targets must be rebuilt.
    pub(crate) rebuilds_all: bool,
    /// Whether `source.on_purged`, rather than a resync, causes the skip to the current binlog position. If so, targets
    /// that need a user's decision are stopped.
    pub(crate) is_automatic: bool,
}

impl Resumed<'_> {
    fn captured(
        &self,
        (name, request): (&QualifiedName, Request),
        (no, destination): (TargetNo, &Destination),
        topology: &Topology,
    ) -> Fate {
        let is_upsert = destination.mode == TableMode::Upsert;
        if self.plan.missing.contains(&name.pair()) {
            return fate(Action::Released, format!("is released, because the source no longer has {name}"));
        }
        if request.truncate {
            return fate(Action::ReadAgain, "is emptied and read again, as `resync --truncate` has asked");
        }
        if self.is_automatic && !request.is_any() {
            return match self.reshaped.get(&no).and_then(|target| target.plan.as_ref()) {
                _ if !is_upsert || topology.must_ask(name) => {
                    fate(Action::Rejected, "stops until you resync it: the binlog was purged")
                }
                Some(Err(why)) => fate(Action::Rejected, format!("stops until you resync it: {why}")),
                _ => fate(Action::ReadAgain, "is read again, because the binlog was purged"),
            };
        }
        if self.rebuilds_all || request.rebuild || destination.is_quarantined() && request.is_any() {
            return fate(Action::ReadAgain, "is read again, as `resync` has asked");
        }
        if let Some(why) = destination.quarantine() {
            let (action, until) = match topology.resumable(no) {
                _ if self.reshaped.contains_key(&no) => (Action::Rejected, "you resync it"),
                _ if topology.resumes_at_start(no) => {
                    (Action::Retried, "it resumes from the binlog, which the next start tries")
                }
                Some(_) => (Action::Rejected, "`millstream retry` resumes it from the binlog"),
                None if topology.is_rebuilt_automatically(no) => (Action::Rejected, "it is rebuilt"),
                None => (Action::Rejected, "you resync it"),
            };
            return fate(action, format!("is quarantined until {until}: {}", why.reason));
        }
        let reshaped = self.reshaped.get(&no).and_then(|target| target.plan.as_ref());
        match reshaped {
            Some(Err(why)) => fate(Action::Rejected, format!("stops until you resync it: {why}")),
            Some(Ok(plan)) if plan.read != Read::No || !(request.refill && is_upsert) => {
                let is_read = plan.read != Read::No || self.in_snapshot.contains(&no);
                let action = if is_read { Action::ReadAgain } else { Action::Altered };
                fate(action, format!("{} (changed: {})", plan.action, plan.changed))
            }
            _ if request.refill && is_upsert => fate(Action::ReadAgain, "is read again, as `resync` has asked"),
            _ if self.plan.altered.contains(&name.pair()) => fate(
                Action::Altered,
                format!("gets the schema change of {name} that is in the binlog, and is read again if that needs it"),
            ),
            _ if destination.has_last_step() || destination.is_reset() => {
                fate(Action::ReadAgain, "continues to be read again")
            }
            _ if self.in_snapshot.contains(&no) => fate(Action::ReadAgain, "continues its snapshot"),
            _ if destination.altering().is_some() => fate(Action::Altered, "finishes its schema change"),
            _ => (Action::Unchanged, None),
        }
    }
}
