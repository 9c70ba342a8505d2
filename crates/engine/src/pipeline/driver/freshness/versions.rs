//! Chooses the Doris tables whose [versions](crate::sink::doris::checks::versions) a health check reads, and stores the results.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use millstream_doris_sink::internal::FoundTable;
use tokio::time::{Instant, timeout};

use super::Tracking;
use super::slow_versions::SlowVersions;
use crate::checkpoint::versions::Versions;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::driver::Core;
use crate::pipeline::driver::loads::schema_check::watched;
use crate::pipeline::tables::prepare::changed_in_doris;
use crate::planner::Target;
use crate::reason::StopReason;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::doris::checks::schema_check::{Checked, TableRole, unreadable};
use crate::sink::doris::checks::versions::{Answer, BRIEFLY, Found, Question, Verdict};
use crate::sink::doris::checks::{target_check, versions};
use crate::sink::doris::patience::TABLE_TIMEOUT;
use crate::topology::{FailureScope, TableEvent, TargetFailure};

/// Every table has its turn within this many regular checks, which is five minutes.
const ROUND: usize = 30;

/// The fewest tables of a regular check, and the most of one after a delay.
const SHARES: (usize, usize) = (4, 64);

/// How long the end of a bounded run may check its tables.
const FINAL_CHECK: Duration = Duration::from_secs(60);

/// Why the Doris tables are checked. It decides how many of them are asked for their versions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Regular,
    /// Some targets have caught up after a delay.
    CaughtUp,
    /// `millstream wait` needs a new answer about each of its tables.
    Wait,
}

/// The questions of one check, and the lane of each.
pub(super) type Questions = (Vec<TargetNo>, Vec<Question>);

/// Why a health check does not confirm all of a lane's watermarks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unconfirmed {
    /// Its versions are not known yet. That does not affect its health.
    Unanswered,
    /// It was not its turn. That is enough for everything but `millstream wait`.
    NotAsked,
    /// It was restored or replaced, and that is not stored yet.
    WentBack,
}

/// A target whose table is not the one that it has loaded.
struct Replacement {
    verdict: Verdict,
    definition: Option<Box<FoundTable>>,
}

#[derive(Default)]
pub(in crate::pipeline::driver) struct VersionChecks {
    /// Whether each lane's last question was answered, and when it was asked.
    asked: BTreeMap<TargetNo, (bool, Instant)>,
    /// The findings that are not stored yet, each with the entry that it replaces.
    changed: Vec<(Question, Versions)>,
    replaced: BTreeMap<TargetNo, Replacement>,
    /// The lanes that health checks leave out.
    pub(super) slow: SlowVersions,
}

impl VersionChecks {
    pub(super) fn is_pending(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Whether the stored entry of this table is outdated.
    pub(super) fn is_pending_for(&self, table: &QualifiedName) -> bool {
        self.changed.iter().any(|(question, _)| question.table == *table)
    }

    /// Gives these lanes their turn in the next check, because our own statements may have removed their entries.
    pub(super) fn forget(&mut self, lanes: &BTreeSet<TargetNo>) {
        self.asked.retain(|lane, _| !lanes.contains(lane));
        self.slow.retain(|lane| !lanes.contains(lane));
    }

    /// Stores the gaps, and only then the versions that would hide them.
    pub(in crate::pipeline::driver) fn store(&mut self, run: &mut Core<'_>) -> Result<(), RunError> {
        for (no, Replacement { verdict, definition }) in core::mem::take(&mut self.replaced) {
            if let Some(event) = verdict.event(no) {
                run.apply(event)?;
            }
            if let Some(definition) = definition {
                check_definition(run, no, &definition)?;
            }
        }

        let mut changed = Vec::new();
        for (Question { table, before, .. }, now) in self.changed.drain(..) {
            changed.extend((run.store.versions(&table)? == before).then_some((table, Some(now))));
        }
        Ok(run.store.set_versions(&changed)?)
    }
}

/// Quarantines a target whose table has a definition that a start would reject. It then waits for the user.
fn check_definition(run: &mut Core<'_>, no: TargetNo, found: &FoundTable) -> Result<(), RunError> {
    let topology = run.dispatcher.topology();
    let Ok(destination) = topology.destination(no) else { return Ok(()) };
    if destination.is_quarantined() || destination.altering().is_some() || topology.is_feed(no) {
        return Ok(());
    }

    let (spec, notes) = run.stored(topology.source_of(no)?)?;
    let target = Target {
        config: &run.preparer.config,
        spec: &spec,
        notes: &notes,
        sink: &destination.name,
        mode: destination.mode,
        is_returning: false,
    };
    let Some(text) = changed_in_doris(&target, destination.loads_into(), Some(found))? else { return Ok(()) };
    let failure = TargetFailure { why: StopReason::TargetChanged, text, cause: FailureScope::Decision };
    run.apply(TableEvent::Failed(no, failure))
}

impl Tracking<'_> {
    /// The lanes whose tables our own statements may have changed since the last check began.
    pub(super) fn altered_lanes(&self) -> BTreeSet<TargetNo> {
        let held = self.dispatcher.topology().changing().filter(|(_, it)| it.is_held());
        let held = held.filter_map(|(no, _)| Some(self.dispatcher.target_by_number(no)?.lane()));
        held.chain(self.reporter.altered.iter().copied()).collect()
    }

    fn last_change(&self, target: &AttachedTarget) -> Option<i64> {
        let is_settled = target.loads == 0 && !self.dispatcher.delivery().has_uncommitted(target.no);
        self.dispatcher
            .topology()
            .last_change(target.no, self.store.last_sequence(target.no).ok()?.filter(|_| is_settled))
    }

    /// `None` if the state is unreadable, which the next checkpoint reports.
    pub(super) fn question(&self, target: &AttachedTarget) -> Option<(TargetNo, Question)> {
        let mut question = Question::of(target.no, self.dispatcher.topology(), self.store).ok()?;
        question.last = self.last_change(target);
        if let Writer::Doris { plan, .. } = &target.writer {
            question.add_columns(plan);
        }
        Some((target.lane(), question))
    }

    pub(super) fn steady_lanes(&self) -> BTreeMap<TargetNo, &AttachedTarget> {
        let altered = self.altered_lanes();
        let all =
            self.dispatcher.targets().filter(|it| self.preparer.client.is_some() && !altered.contains(&it.lane()));
        all.map(|it| (it.lane(), it)).collect()
    }

    /// Of all lanes or the `wanted` ones: those without an answer in this attempt, and those whose turn it is. Also
    /// returns the lanes that are left for a later turn.
    pub(super) fn version_questions(
        &self,
        purpose: Purpose,
        wanted: &BTreeSet<TargetNo>,
    ) -> (Questions, Vec<TargetNo>) {
        let mut lanes = Vec::from_iter(self.steady_lanes());
        let asked = &self.watermarks.versions.asked;
        lanes.retain(|(lane, _)| purpose == Purpose::Regular || wanted.contains(lane));
        lanes.retain(|(lane, _)| !self.watermarks.versions.slow.has(*lane));
        lanes.sort_by_cached_key(|(lane, _)| asked.get(lane));
        let is_answered = |lane: &TargetNo| asked.get(lane).is_some_and(|(is_answered, _)| *is_answered);
        let (answered, open): (Vec<_>, Vec<_>) = lanes.iter().copied().partition(|(lane, _)| is_answered(lane));
        let share = match purpose {
            Purpose::Regular => lanes.len().div_ceil(ROUND).max(SHARES.0),
            Purpose::CaughtUp => SHARES.1,
            Purpose::Wait => lanes.len(),
        };
        let later = answered.iter().skip(share).map(|(lane, _)| *lane).collect();

        // Tables that fail must not use up the time of the others.
        let (failed, new): (Vec<_>, Vec<_>) = open.into_iter().partition(|(lane, _)| asked.contains_key(lane));
        let chosen = new.into_iter().chain(answered.into_iter().take(share)).chain(failed);
        (chosen.filter_map(|(_, target)| self.question(target)).unzip(), later)
    }

    /// Whether another pipeline may be replacing the target's merged table.
    pub(super) fn may_be_replaced(&self, target: &AttachedTarget, checked: &Checked) -> bool {
        let has_notices = || self.preparer.claims.as_ref().is_some_and(|ledger| ledger.has_notices());
        let is_copied = checked.unconfirmed.contains_key(&TableRole::Target(target.lane()));
        target.shared_lane.is_some() && (is_copied || has_notices())
    }

    /// Takes the answers. Returns the lanes that this check cannot fully confirm.
    pub(super) fn versions_read(
        &mut self,
        questions: Questions,
        answers: Vec<Answer>,
        checked: &mut Checked,
    ) -> BTreeMap<TargetNo, Unconfirmed> {
        let (lanes, questions) = questions;
        let mut doubts =
            BTreeMap::from_iter(lanes.iter().skip(answers.len()).map(|lane| (*lane, Unconfirmed::Unanswered)));
        let altered = self.altered_lanes();
        let targets = BTreeMap::from_iter(self.dispatcher.targets().map(|it| (it.lane(), it)));
        self.watermarks.versions.asked.retain(|lane, _| targets.contains_key(lane));
        self.watermarks.versions.slow.retain(|lane| targets.contains_key(lane));

        for ((lane, question), answer) in lanes.into_iter().zip(questions).zip(answers) {
            let Some(target) = targets.get(&lane) else { continue };
            let role = TableRole::Target(lane);
            if altered.contains(&lane) || self.may_be_replaced(target, checked) {
                continue;
            }
            self.watermarks.versions.asked.insert(lane, (!matches!(answer, Answer::Failed(_)), Instant::now()));
            match answer {
                Answer::Found(Found { versions: now, verdict, definition, unread_columns }) => {
                    checked.degraded = checked.degraded.take().or(unread_columns);
                    if verdict != Verdict::Intact {
                        let members = self.dispatcher.topology().shards_of(&question.table).map(|(no, _)| no);
                        for no in members.chain([target.no]) {
                            let replacement = Replacement { verdict, definition: definition.clone() };
                            self.watermarks.versions.replaced.insert(no, replacement);
                        }
                        doubts.insert(lane, Unconfirmed::WentBack);
                    }
                    self.watermarks
                        .versions
                        .changed
                        .extend((question.before.as_ref() != Some(&now)).then_some((question, now)));
                }
                Answer::Missing => {}
                Answer::Rejected(why) => checked.degraded = Some(why),
                Answer::Failed(why) => drop(checked.unconfirmed.insert(role, unreadable(&why))),
                Answer::Slow => self.watermarks.versions.slow.add(lane),
            }
        }
        doubts
    }

    /// Reads the versions after the last loads of a run, for the next start to compare with. A run that `has_reached_goal`
    /// reports that its targets are complete, so it checks all of them.
    pub(in crate::pipeline::driver) async fn read_last_versions(&mut self, has_reached_goal: bool) {
        let count = if has_reached_goal { usize::MAX } else { BRIEFLY.0 };
        self.reporter.altered.clear();
        let is_shared = |table| self.preparer.claims.as_ref().is_some_and(|ledger| ledger.is_shared(&table));
        let is_outdated =
            |it: &Question| it.before.as_ref().is_none_or(|before| it.last.is_none() || before.last != it.last);
        let mut lanes = self.steady_lanes();
        lanes.retain(|lane, _| !self.watermarks.versions.slow.has(*lane));
        let merged = lanes.values().filter(|target| has_reached_goal && target.shared_lane.is_some());
        let merged = Vec::from_iter(merged.filter_map(|target| watched(self.sink, target)));
        let all = lanes.into_values().filter_map(|target| self.question(target));
        let (outdated, others): (Vec<_>, Vec<_>) =
            all.filter(|(_, it)| has_reached_goal || !is_shared(it.table.clone())).partition(|(_, it)| is_outdated(it));
        let questions: Questions = outdated.into_iter().chain(others).take(count).unzip();
        let Some(client) = self.preparer.client.clone() else { return };
        let answers = if has_reached_goal {
            versions::check_concurrently(&client, &questions.1, FINAL_CHECK).await
        } else {
            versions::check_briefly(&client, &questions.1, BRIEFLY.1).await
        };

        let mut checked = Checked::default();
        if let Some(ledger) = self.preparer.claims.clone()
            && timeout(TABLE_TIMEOUT, Box::pin(target_check::copies(&client, &ledger, &merged, &mut checked)))
                .await
                .is_err()
        {
            checked = Checked::failed(&merged, "Doris does not answer");
        }
        self.versions_read(questions, answers, &mut checked);
    }
}
