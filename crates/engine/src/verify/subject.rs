//! Which targets a sweep is about, and what it has to know of each.

use millstream_doris_sink::{GroupCommit, TargetTable};

use crate::checkpoint::NotFollowed;
use crate::config::{Delivery, Sink};
use crate::delivery::{TableMode, TargetNo};
use crate::dispatch::{Dispatcher, TableVersion};
use crate::error::RunError;
use crate::key::Collations;
use crate::merge::GroupId;
use crate::sink::target::{Target, Writer};
use crate::verify::link::{Halt, Setup, Stream};
use crate::verify::report::{Outcome, Stage, TargetReport};

const BEING_READ: &str = "it is still being read; verify it when `millstream status` shows it live";
const NOT_FOLLOWED: &str = "it is not replicated; `millstream status` says why";
const QUARANTINED: &str = "it is quarantined; `millstream status` says why, and how it goes on";

fn name(target: &Target) -> String {
    format!("{}.{}", target.database, target.table)
}

fn is_being_read(core: &Dispatcher, target: &Target) -> bool {
    !core.merge().is_live(target.group) || target.table.starts_with("ms_new_")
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

/// The targets that have these names, or whose tables have; without names all. Also the names that are nobody's.
pub(crate) fn list<'n>(
    core: &Dispatcher,
    setup: &Setup,
    skipped: &[NotFollowed],
    names: &'n [String],
) -> (Vec<TargetReport>, Vec<&'n str>) {
    let report = |table, target, mode, refusal: Option<&str>| {
        let stage = refusal.map_or(Stage::Open, |reason| Stage::Refused(reason.to_owned()));
        TargetReport { table, target, mode, outcome: Outcome { stage, ..Outcome::default() } }
    };
    let written = core.targets().iter().filter(|t| !t.out);
    let written = written.map(|t| report(core.table_name(t.source), name(t), t.mode, refusal(core, setup, t)));
    let quarantined = core.report().quarantined.iter();
    let quarantined =
        quarantined.map(|q| report(q.source.clone(), q.target.clone(), TableMode::Upsert, Some(QUARANTINED)));
    let skipped = skipped.iter().map(|table| format!("{}.{}", table.database, table.table));
    let skipped = skipped.map(|name| report(name.clone(), name, TableMode::Upsert, Some(NOT_FOLLOWED)));
    let is = |name: &str, report: &TargetReport| setup.case.same(name, &report.table) || name == report.target;
    let is_wanted = |report: &TargetReport| names.is_empty() || names.iter().any(|name| is(name, report));
    let mut all: Vec<TargetReport> = written.chain(quarantined).chain(skipped).filter(is_wanted).collect();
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
    pub(crate) fn find(stream: &Stream<'_>, wanted: &str) -> Result<Self, Halt> {
        let core = &*stream.core;
        let is = |t: &Target| !t.out && wanted.ends_with(&t.table) && name(t) == wanted;
        let Some((index, target)) = core.targets().iter().enumerate().find(|(_, t)| is(t)) else {
            let is_quarantined = core.report().quarantined.iter().any(|q| q.target == wanted);
            let reason = if is_quarantined { QUARANTINED } else { "its table was dropped, or it is being filled anew" };
            return Err(Halt::Failed(reason.to_owned()));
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

    /// Whether it holds rows of partitions that the source has dropped.
    pub(crate) fn keeps_dropped_rows(&self, stream: &Stream<'_>) -> Result<bool, RunError> {
        Ok((stream.pending)()?.notes(&self.table.schema.database, &self.table.schema.table).keeps_rows)
    }
}
