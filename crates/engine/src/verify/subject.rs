//! Selects the targets of a verification pass and collects the information needed to verify each one.

use std::sync::Arc;

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::ValueRules;
use millstream_doris_sink::{RowEncoder, TargetTable};

use crate::checkpoint::Comparison;
use crate::config::selection::{Selected, select};
use crate::config::{Delivery, Sink};
use crate::delivery::TargetNo;
use crate::dispatch::verify::Lane;
use crate::dispatch::{Dispatcher, TableVersion};
use crate::key::Collations;
use crate::merge::GroupId;
use crate::name::QualifiedName;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::index::TargetIndex;
use crate::sink::mapping::RowMapping;
use crate::sink::mapping::periods::retention_count;
use crate::topology::CaptureState;
use crate::topology::Destination;
use crate::verify::link::{Halt, Setup, Stream};
use crate::verify::report::{Outcome, Stage, TargetReport};

const BEING_READ: &str = "its snapshot is not complete; verify it when `millstream status` shows it as live";
const NOT_FOLLOWED: &str = "it is not replicated; run `millstream status` for the reason";
const QUARANTINED: &str = "it is quarantined; run `millstream status` for the reason and the fix";

pub(super) fn is_being_read(dispatcher: &Dispatcher, target: &AttachedTarget) -> bool {
    !dispatcher.merge().is_live(target.group)
        || dispatcher.topology().is_feed(target.no)
        || dispatcher.topology().destination(target.no).is_ok_and(Destination::has_last_step)
}

fn drops_partitions(setup: &Setup, target: &AttachedTarget) -> bool {
    let source = &QualifiedName::of(target.mapping.schema());
    retention_count(&setup.config.layout(source, &QualifiedName::new(&target.database, &target.visible), setup.case))
        .is_some()
}

/// Why a target cannot be verified now.
pub(super) fn refusal(dispatcher: &Dispatcher, setup: &Setup, target: &AttachedTarget) -> Option<&'static str> {
    permanent_refusal(setup, target).or_else(|| is_being_read(dispatcher, target).then_some(BEING_READ))
}

/// Why a target can never be verified with these settings.
pub(super) fn permanent_refusal(setup: &Setup, target: &AttachedTarget) -> Option<&'static str> {
    match &setup.config.sink {
        Sink::Doris(doris) if doris.delivery == Delivery::AtLeastOnce && target.mode.is_history() => Some(
            "with delivery = \"at-least-once\", a history can contain duplicates; verify only the upsert \
             targets",
        ),
        _ if target.mode.is_history() && drops_partitions(setup, target) => {
            Some("with partition.retention_count, Doris drops old rows of a history; verify only the upsert targets")
        }
        _ => None,
    }
}

/// Whether a listed target is quarantined or not replicated.
pub(crate) fn is_stopped(report: &TargetReport) -> bool {
    matches!(&report.outcome.stage, Stage::Refused(reason) if says_stopped(reason))
}

pub(super) fn says_stopped(reason: &str) -> bool {
    [QUARANTINED, NOT_FOLLOWED].contains(&reason)
}

/// Whether the reason of a refusal passes, or is a problem of its own in `status`.
pub(super) fn is_temporary(refusal: &str) -> bool {
    [QUARANTINED, NOT_FOLLOWED, BEING_READ].contains(&refusal)
}

/// The targets that these names and patterns select, directly or by their source table; without names, all targets. Also
/// returns the names that match nothing.
pub(crate) fn list<'n>(
    dispatcher: &Dispatcher,
    setup: &Setup,
    names: &'n [String],
) -> (Vec<TargetReport>, Vec<&'n str>) {
    let report = |table, target, mode, refusal: Option<&str>| {
        let stage = refusal.map_or(Stage::Open, |reason| Stage::Refused(reason.to_owned()));
        TargetReport { table, target, mode, outcome: Outcome { stage, ..Outcome::default() } }
    };
    let mut all = Vec::new();
    for (name, source) in dispatcher.topology().sources().filter(|(name, _)| !dispatcher.topology().is_shadow(name)) {
        for (no, destination) in dispatcher.topology().targets_of(source) {
            let refusal = dispatcher.target_by_number(no).map_or_else(
                || (!dispatcher.topology().is_retried_soon(no)).then_some(QUARANTINED),
                |target| refusal(dispatcher, setup, target),
            );
            all.push(report(name.to_string(), destination.name.to_string(), destination.mode, refusal));
        }
        if !source.is_captured() {
            let reason = if source.is_refused() { NOT_FOLLOWED } else { BEING_READ };
            all.push(report(name.to_string(), name.to_string(), Mode::Upsert, Some(reason)));
        }
    }
    let both: Vec<[&str; 2]> = all.iter().map(|report| [report.table.as_str(), report.target.as_str()]).collect();
    let (selected, unknown) = select(names, &both, setup.case);
    let mut selected = selected.into_iter();
    all.retain(|_| selected.next() != Some(Selected::No) || names.is_empty());
    all.sort_by(|a, b| (&a.table, a.mode).cmp(&(&b.table, b.mode)));
    (all, unknown)
}

/// A target's metadata. It is valid until the next DDL statement on its table.
pub(crate) struct Subject {
    pub(crate) encoder: RowEncoder,
    pub(crate) name: String,
    pub(crate) index: TargetIndex,
    pub(crate) no: TargetNo,
    /// Identifies the Doris table and the shard; see [`AttachedTarget::lane`] and [`AttachedTarget::rows_name`].
    pub(crate) lane: TargetNo,
    pub(crate) rows_name: String,
    pub(crate) group: GroupId,
    pub(crate) table: TableVersion,
    pub(crate) plan: TargetTable,
    pub(crate) mapping: RowMapping,
    pub(crate) values: ValueRules,
    pub(crate) collations: Collations,
    /// The ID of its gap, if it has one.
    pub(crate) gap: Option<u64>,
    /// What earlier comparisons have left open.
    pub(crate) comparison: Comparison,
}

impl Subject {
    /// Looks up the target named `wanted` among the targets of the source table `source`. During a rebuild, a cascade
    /// round gets the feed.
    pub(crate) fn find(
        stream: &Stream<'_>,
        setup: &Setup,
        source: &str,
        wanted: &str,
        lane: Lane,
    ) -> Result<Self, Halt> {
        let dispatcher = &*stream.dispatcher;
        let is_of_source = |t: &AttachedTarget| {
            let schema = dispatcher.table(t.source).map(|table| &table.schema);
            t.shard().is_none()
                || schema.is_some_and(|s| source.ends_with(&s.table) && dispatcher.table_name(t.source) == source)
        };
        let found =
            dispatcher.targets().find(|t| wanted.ends_with(&t.visible) && is_of_source(t) && t.name() == wanted);
        let found = found.map(|target| {
            let feed = dispatcher.topology().destination(target.no).ok().and_then(Destination::feed);
            feed.and_then(|feed| dispatcher.target_by_number(feed)).unwrap_or(target)
        });
        let Some((index, target)) = found.and_then(|target| Some((dispatcher.find_target(target.no)?, target))) else {
            let known = dispatcher.topology().sources().find(|(name, _)| setup.case.same(&name.to_string(), source));
            let mut targets = known.into_iter().flat_map(|(_, source)| dispatcher.topology().targets_of(source));
            if targets.any(|(no, it)| it.name.to_string() == wanted && dispatcher.topology().is_retried_soon(no)) {
                return Err(Halt::Changed("the target is about to be read again".to_owned()));
            }
            return Err(match known.map(|(_, source)| &source.state) {
                Some(CaptureState::Captured { .. }) => Halt::Failed(QUARANTINED.to_owned()),
                Some(CaptureState::Refused { .. }) => Halt::Failed(NOT_FOLLOWED.to_owned()),
                Some(_) => Halt::Changed("the source table was replaced and is being added again".to_owned()),
                None => Halt::Failed("the source table was dropped".to_owned()),
            });
        };
        if is_being_read(dispatcher, target) && (!lane.is_round() || !dispatcher.topology().is_feed(target.no)) {
            return Err(Halt::Changed("the table is being resynced".to_owned()));
        }

        let topology = dispatcher.topology();
        let notes = topology.target_notes(target.no).ok();
        match (dispatcher.table(target.source), &target.writer) {
            (Some(table), Writer::Doris { plan, encoder, .. }) if dispatcher.is_steady(target) => Ok(Self {
                encoder: encoder.clone(),
                name: wanted.to_owned(),
                index,
                no: target.no,
                lane: target.lane(),
                rows_name: target.rows_name(),
                group: target.group,
                table: table.version.clone(),
                plan: (**plan).clone(),
                mapping: target.mapping.clone(),
                values: target.writer.values().clone(),
                collations: stream.collations.clone(),
                gap: notes.and_then(|notes| notes.gap).map(|gap| gap.id),
                comparison: notes.map(|notes| notes.comparison.clone()).unwrap_or_default(),
            }),
            _ => Err(Halt::Away("the table is being altered, or replication has not reached it yet".to_owned())),
        }
    }

    /// Whether the target is still replicated, and its source schema is unchanged since this `Subject` was created.
    pub(crate) fn is_current(&self, stream: &Stream<'_>) -> bool {
        let dispatcher = &*stream.dispatcher;
        let table =
            dispatcher.find_target(self.no).and_then(|index| dispatcher.table(dispatcher.target(index)?.source));
        table.is_some_and(|table| Arc::ptr_eq(&table.access, &self.table.access))
    }

    /// Whether the table is behind the main cursor, and so may lack statements which that has passed.
    pub(crate) fn is_parked(&self, stream: &Stream<'_>) -> bool {
        stream.dispatcher.target_by_number(self.no).is_some_and(|target| !stream.dispatcher.follows_main(target.source))
    }

    pub(crate) fn kept_up_to(&self, stream: &Stream<'_>) -> Option<i64> {
        let topology = stream.dispatcher.topology();
        // Any row may be one of a dropped partition that has yet to leave.
        if topology.target_notes(self.no).is_ok_and(|notes| notes.missed_drop().is_some()) {
            return Some(i64::MAX - 1);
        }
        topology.source(&QualifiedName::of(&self.table.schema)).ok()?.notes.kept_up_to()
    }
}
