//! Which targets a sweep is about, and what it has to know of each.

use std::collections::HashSet;
use std::sync::Arc;

use millstream_doris_sink::{GroupCommit, TargetTable};

use crate::config::{Delivery, Sink};
use crate::control::protocol::{TableState, TableStatus};
use crate::delivery::{TableMode, TargetNo};
use crate::dispatch::{Dispatcher, TableVersion};
use crate::error::RunError;
use crate::key::Collations;
use crate::merge::GroupId;
use crate::sink::evolve::run::rebuild_prefix;
use crate::sink::target::{Target, Writer};
use crate::verify::link::{Halt, Setup, Stream};
use crate::verify::report::{Outcome, Stage, TargetReport};

const BEING_READ: &str = "it is still being read; verify it when `millstream status` shows it live";
const NOT_FOLLOWED: &str = "it is not replicated; `millstream status` says why";
const QUARANTINED: &str = "it is quarantined; `millstream status` says why, and how it goes on";

fn is_being_rebuilt(target: &Target) -> bool {
    target.table.starts_with("ms_new_")
}

/// `database.table` as readers of Doris know the target, also while a new table is filled for it.
fn name(core: &Dispatcher, setup: &Setup, target: &Target) -> String {
    let replaced = core.table(target.source).filter(|_| is_being_rebuilt(target)).and_then(|source| {
        let routes = setup.config.routes.targets(&source.schema.database, &source.schema.table, setup.case);
        let mut tables = routes.into_iter().map(|route| route.table);
        tables.find(|table| target.table.starts_with(&rebuild_prefix(core.outputs().pipeline(), table)))
    });
    format!("{}.{}", target.database, replaced.as_ref().unwrap_or(&target.table))
}

fn is_being_read(core: &Dispatcher, target: &Target) -> bool {
    !core.merge().is_live(target.group) || is_being_rebuilt(target)
}

/// Why a target cannot be verified now.
fn refusal(core: &Dispatcher, setup: &Setup, target: &Target) -> Option<&'static str> {
    match &setup.config.sink {
        Sink::Doris(doris) if doris.group_commit == GroupCommit::Async => {
            Some("with asynchronous group commit nobody knows when a load is visible; change sink.group_commit")
        }
        Sink::Doris(doris) if doris.delivery == Delivery::AtLeastOnce && target.mode == TableMode::Append => {
            Some("with delivery = \"at-least-once\" an append target may hold changes twice; name the upsert targets")
        }
        _ => is_being_read(core, target).then_some(BEING_READ),
    }
}

/// Whether a listed target receives no rows until somebody acts.
pub(crate) fn is_stopped(report: &TargetReport) -> bool {
    matches!(&report.outcome.stage, Stage::Refused(reason) if [QUARANTINED, NOT_FOLLOWED].contains(&reason.as_str()))
}

/// The targets that have these names, or whose tables have; without names all. Also the names that are nobody's.
pub(crate) fn list<'n>(
    core: &Dispatcher,
    setup: &Setup,
    uncaptured: &[TableStatus],
    names: &'n [String],
) -> (Vec<TargetReport>, Vec<&'n str>) {
    let report = |table, target, mode, refusal: Option<&str>| {
        let stage = refusal.map_or(Stage::Open, |reason| Stage::Refused(reason.to_owned()));
        TargetReport { table, target, mode, outcome: Outcome { stage, ..Outcome::default() } }
    };
    let written = core.targets().iter().filter(|t| !t.out);
    let written =
        written.map(|t| report(core.table_name(t.source), name(core, setup, t), t.mode, refusal(core, setup, t)));
    let quarantined = core.report().quarantined.iter();
    let quarantined =
        quarantined.map(|q| report(q.source.clone(), q.target.clone(), TableMode::Upsert, Some(QUARANTINED)));
    let uncaptured = uncaptured.iter().map(|t| {
        let reason = if t.state == TableState::Refused { NOT_FOLLOWED } else { BEING_READ };
        report(t.table.clone(), t.table.clone(), TableMode::Upsert, Some(reason))
    });
    let is = |name: &str, report: &TargetReport| setup.case.same(name, &report.table) || name == report.target;
    let is_wanted = |report: &TargetReport| names.is_empty() || names.iter().any(|name| is(name, report));
    let mut all: Vec<TargetReport> = written.chain(quarantined).chain(uncaptured).collect();
    // The routes decide what must be covered, so that a target which the pipeline has lost track of is not omitted.
    let listed: HashSet<String> = all.iter().map(|report| report.target.clone()).collect();
    for schema in core.tables().iter().map(|table| &table.schema).filter(|schema| !schema.table.is_empty()) {
        for route in setup.config.routes.targets(&schema.database, &schema.table, setup.case) {
            let target = format!("{}.{}", route.database, route.table);
            if !listed.contains(&target) {
                all.push(report(
                    format!("{}.{}", schema.database, schema.table),
                    target,
                    route.mode,
                    Some(NOT_FOLLOWED),
                ));
            }
        }
    }
    all.retain(is_wanted);
    all.sort_by(|a, b| (&a.table, a.mode).cmp(&(&b.table, b.mode)));
    let unknown = names.iter().map(String::as_str).filter(|name| !all.iter().any(|report| is(name, report))).collect();
    (all, unknown)
}

/// A target as it is between two statements about its table.
pub(crate) struct Subject {
    pub(crate) name: String,
    pub(crate) index: usize,
    pub(crate) no: TargetNo,
    pub(crate) group: GroupId,
    pub(crate) table: TableVersion,
    pub(crate) plan: TargetTable,
    pub(crate) collations: Collations,
}

impl Subject {
    /// The target `wanted` of the source table `source`.
    pub(crate) fn find(stream: &Stream<'_>, setup: &Setup, source: &str, wanted: &str) -> Result<Self, Halt> {
        let core = &*stream.core;
        let is = |t: &Target| {
            !t.out && (wanted.ends_with(&t.table) || is_being_rebuilt(t)) && name(core, setup, t) == wanted
        };
        let Some((index, target)) = core.targets().iter().enumerate().find(|(_, t)| is(t)) else {
            let is_quarantined = core.report().quarantined.iter().any(|q| q.target == wanted);
            let uncaptured = (stream.uncaptured)().into_iter().find(|t| setup.case.same(&t.table, source));
            return Err(match uncaptured.map(|t| t.state) {
                _ if is_quarantined => Halt::Failed(QUARANTINED.to_owned()),
                Some(TableState::Refused) => Halt::Failed(NOT_FOLLOWED.to_owned()),
                Some(_) => Halt::Changed("its table was replaced, and is being added again".to_owned()),
                None => Halt::Failed("its table was dropped".to_owned()),
            });
        };
        if is_being_read(core, target) {
            return Err(Halt::Changed("it is being read again".to_owned()));
        }
        match (core.table(target.source), &target.writer) {
            (Some(table), Writer::Doris { plan, .. }) if core.is_steady(target) => Ok(Self {
                name: wanted.to_owned(),
                index,
                no: target.no,
                group: target.group,
                table: table.version.clone(),
                plan: (**plan).clone(),
                collations: stream.collations.clone(),
            }),
            _ => Err(Halt::Away("it is being altered, or the stream has not reached it yet".to_owned())),
        }
    }

    /// Whether the target still gets rows, decoded by the same schema.
    pub(crate) fn is_current(&self, stream: &Stream<'_>) -> bool {
        let core = &*stream.core;
        let table = core.find_target(self.no).and_then(|index| core.table(core.target(index)?.source));
        table.is_some_and(|table| Arc::ptr_eq(&table.access, &self.table.access))
    }

    /// Whether it holds rows of partitions that the source has dropped.
    pub(crate) fn keeps_dropped_rows(&self, stream: &Stream<'_>) -> Result<bool, RunError> {
        Ok((stream.pending)()?.notes(&self.table.schema.database, &self.table.schema.table).keeps_rows)
    }
}
