//! Resends the saved loads of the last checkpoint. They upload concurrently, and a table's loads commit in order.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, MaybeDone, join_all, maybe_done};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use millstream_doris_sink::DorisClient;
use millstream_doris_sink::internal::{Pacing, TrackedLoad, Wait};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::checkpoint::{PendingChanges, StoredState, StoredTarget, TargetKinds};
use crate::delivery::{EpochRecord, LoadId, LoadRecord, TargetNo, saved_in_order};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::start::executor::Executor;
use crate::pipeline::start::saved::{Outcomes, is_doris_up, loaded_rows, parse_label, with_retries};
use crate::reason::StopReason;
use crate::sink::doris::commit::finish::PATIENCE;
use crate::sink::doris::retry::retry_logger;
use crate::sink::doris::saved::load_log::LoadLog;
use crate::sink::doris::takeover::Owned;
use crate::sink::doris::upload::concurrency::Concurrency;
use crate::sink::doris::upload::turn::Turn;
use crate::sink::{self, Failed, SavedLoad};

/// The placeholder transaction ID for a load that Doris did not accept when it was resent from the load log. Its rows
/// are read from the source again.
pub(super) const ABANDONED: u64 = u64::MAX;
/// Like [`ABANDONED`], for a load that has not committed and never will: its label is used up, or it waits for such a
/// load. Only this allows an append target to get the rows again, under labels that a later checkpoint stores.
pub(super) const REJECTED: u64 = u64::MAX - 1;

pub(super) struct Resender<'r> {
    pub(super) state: &'r StoredState,
    pub(super) pending: &'r PendingChanges,
    pub(super) client: &'r DorisClient,
    pub(super) owned: &'r Owned,
    pub(super) load_log: LoadLog,
    pub(super) concurrency: Concurrency,
    pub(super) outcomes: Outcomes,
    pub(super) kinds: TargetKinds,
}

/// The results so far, which all tables share.
struct Progress<'p> {
    executor: &'p mut Executor,
    /// The targets with a committed load.
    loaded: BTreeSet<TargetNo>,
    /// The first load of each target that Doris has not accepted.
    abandoned: BTreeMap<TargetNo, LoadId>,
}

/// One load that is being resent. Dropping it closes its connection.
struct Upload<'u> {
    label: &'u str,
    turn: Turn,
    refused: Turn,
    progressed: Arc<Notify>,
    result: MaybeDone<LocalBoxFuture<'u, Result<(), Failed>>>,
    /// Declared after `result`, which must be dropped first.
    tracked: Rc<TrackedLoad>,
}

/// Why a load makes no progress.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stall {
    Rejected,
    Unanswered,
}

struct Signals<L> {
    turn: Turn,
    refused: Turn,
    progressed: Arc<Notify>,
    log: L,
}

impl<L: Fn(&str) + Sync> Pacing for Signals<L> {
    fn refused(&self, reason: &str) {
        self.refused.give();
        (self.log)(reason);
    }

    fn waits_for_label(&self, reason: &str) {
        (self.log)(reason);
    }

    fn progressed(&self, _: u64, _: Duration) {
        self.progressed.notify_one();
    }

    fn before_commit(&self) -> Option<Wait<'static>> {
        self.turn.pending()
    }
}

impl Upload<'_> {
    /// Lets this load commit, while the `early` ones continue to upload. A load that Doris keeps rejecting makes no
    /// progress. Returns `None` if it makes none for the time of `patience`, and `may_give_up` agrees.
    async fn commit(
        self,
        early: &mut VecDeque<Self>,
        patience: Duration,
        may_give_up: impl AsyncFn(Stall) -> bool,
    ) -> Option<Result<(), Failed>> {
        let progressed = Arc::clone(&self.progressed);
        let refused = self.refused.clone();
        let tracked = Rc::clone(&self.tracked);
        let is_refused = || refused.pending().is_none();
        let gives_up = async {
            loop {
                while timeout(patience, progressed.notified()).await.is_ok() && !is_refused() {}

                let stall =
                    if is_refused() && !tracked.has_lost_request() { Stall::Rejected } else { Stall::Unanswered };
                if may_give_up(stall).await {
                    return;
                }
            }
        };

        tokio::select! {
            biased;
            result = self.finish(early) => result,
            () = gives_up => None,
        }
    }

    async fn finish(mut self, early: &mut VecDeque<Self>) -> Option<Result<(), Failed>> {
        self.turn.give();
        let others = join_all(early.iter_mut().map(|it| &mut it.result)).then(|_| core::future::pending());
        let is_refused = tokio::select! {
            biased;
            () = &mut self.result => false,
            () = self.refused.wait() => true,
            never = others => never,
        };

        if is_refused {
            // Their transactions may be what an ALTER job or a quota makes this load wait for.
            early.clear();
            (&mut self.result).await;
        }
        Pin::new(&mut self.result).take_output()
    }
}

impl Resender<'_> {
    /// Resends the loads in the load log. Returns the checkpoint, with rejected loads marked as [`ABANDONED`] or
    /// [`REJECTED`].
    pub(super) async fn resend(&self, record: &EpochRecord, executor: &mut Executor) -> Result<EpochRecord, RunError> {
        let loads = saved_in_order(record);
        let mut tables = BTreeMap::<_, Vec<_>>::new();
        for load in &loads {
            tables.entry(self.target(load.id.target).map(|target| &target.sink)).or_default().push(*load);
        }

        // Tables with delayed loads from earlier epochs come last, so that the other loads first show whether Doris works.
        let mut tables = Vec::from_iter(tables.into_values());
        tables.sort_by_key(|loads| loads.iter().any(|load| load.id.epoch < record.epoch));

        // A download blocks, so none may happen once a load is in flight.
        for label in BTreeSet::from_iter(loads.iter().map(|load| &load.label)) {
            self.load_log.download(label)?;
        }

        let mut concurrency = self.concurrency;
        if loads.len() > concurrency.normal() {
            concurrency.set_backends(self.client.checks().usable_backends().await.unwrap_or(0));
        }
        let slots = concurrency.normal().checked_div(tables.iter().filter(|it| it.len() > 1).count()).unwrap_or(1);

        let progress = RefCell::new(Progress { executor, loaded: BTreeSet::new(), abandoned: BTreeMap::new() });
        let results = stream::iter(&tables).map(|loads| self.resend_table(loads, record, slots, &progress));
        results.buffer_unordered(concurrency.at_start()).try_collect::<()>().await?;

        let mut resent = record.clone();
        let abandoned = progress.into_inner().abandoned;
        for load in &mut resent.loads {
            if abandoned.get(&load.id.target).is_some_and(|first| load.id >= *first) {
                load.txn = if self.may_replay(load) { ABANDONED } else { REJECTED };
            }
        }
        Ok(resent)
    }

    /// Resends the loads of one Doris table, of which up to `slots` upload together.
    async fn resend_table(
        &self,
        loads: &[&LoadRecord],
        record: &EpochRecord,
        slots: usize,
        progress: &RefCell<Progress<'_>>,
    ) -> Result<(), RunError> {
        let late = BTreeSet::from_iter(loads.iter().filter(|l| l.id.epoch < record.epoch).map(|l| l.id.target));
        let is_out = |no| progress.borrow().executor.is_out(no);
        // A shared load must not commit if the rows of one of its shards are read again.
        let is_abandoned = |label: &str| {
            let abandoned = &progress.borrow().abandoned;
            !abandoned.is_empty() && loads.iter().any(|it| it.label == label && abandoned.contains_key(&it.id.target))
        };

        let targets = Vec::from_iter(BTreeSet::from_iter(loads.iter().map(|load| load.id.target)));
        let may_stop_alone = progress.borrow().executor.can_continue_without(&targets);
        let unexamined = loads.iter().find_map(|load| Some((&load.label, self.outcomes.unexamined.get(&load.label)?)));

        let mut early = VecDeque::new();
        // The committed loads. The shards of a merged table share loads, and each is sent once.
        let mut done = BTreeSet::from_iter(self.outcomes.committed.iter().map(String::as_str));
        for (index, load) in loads.iter().enumerate() {
            let no = load.id.target;
            let Some(target) = self.target(no).filter(|_| !is_out(no)) else { continue };

            let sent = if let Some((label, why)) = unexamined {
                Some(Err(unknown_outcome(target, label, why, may_stop_alone)))
            } else if done.contains(&*load.label) {
                Some(Ok(()))
            } else if self.outcomes.unsent.contains(&load.label) {
                progress.borrow_mut().abandoned.entry(no).or_insert(load.id);
                break;
            } else if is_abandoned(&load.label) {
                let is_visible = has_rows(self.client, target, self.pending, load).await?;
                is_visible
                    .then(|| Err(Failed::OfTable(format!("load {} is visible, but an earlier one is not", load.label))))
            } else {
                let own = early.pop_front_if(|it: &mut Upload<'_>| it.label == load.label);
                let upload = own.map_or_else(|| self.upload(load, target, record, may_stop_alone), Ok)?;
                for next in loads.iter().skip(index) {
                    if early.len().saturating_add(1) >= slots {
                        break;
                    }
                    let no = next.id.target;
                    let label = &*next.label;
                    let is_new =
                        label != load.label && !done.contains(label) && early.iter().all(|it| it.label != label);
                    if is_new && !is_abandoned(label) && !is_out(no) && !self.outcomes.unsent.contains(label) {
                        early.extend(
                            self.target(no)
                                .map(|target| self.upload(next, target, record, may_stop_alone))
                                .transpose()?,
                        );
                    }
                }

                // The shards of a merged table share loads, so none of them can continue alone.
                let waiting = BTreeSet::from_iter(loads.iter().skip(index).map(|it| it.id.target));
                let waiting = Vec::from_iter(waiting.into_iter().filter(|no| !is_out(*no)));
                let may_give_up =
                    async |stall| self.may_replay(load) || self.may_quarantine(target, &waiting, stall, progress).await;
                let sent = upload.commit(&mut early, self.patience(load)?, may_give_up).await;
                if sent.is_none() && !self.may_replay(load) {
                    let reason = format!(
                        "{}: load {} got no answer. The table resumes automatically once its outcome is certain",
                        target.sink.clone(),
                        load.label
                    );
                    for no in waiting {
                        progress.borrow_mut().executor.fail(no, StopReason::LoadRefused, &reason)?;
                    }
                    return Ok(());
                }
                sent
            };

            if !matches!(sent, Some(Ok(()))) {
                early.clear();
            }

            let Progress { executor, loaded, abandoned } = &mut *progress.borrow_mut();
            match sent {
                Some(Ok(())) => {
                    done.insert(&*load.label);
                    loaded.insert(no);
                }
                Some(Err(Failed::GaveUp(reason, _)))
                    if late.contains(&no) && loaded.iter().any(|other| *other != no) =>
                {
                    executor.fail(no, StopReason::LoadRefused, &reason)?;
                }
                Some(Err(Failed::Run(e) | Failed::GaveUp(_, e))) => return Err(e),
                Some(Err(
                    Failed::TooLarge(reason)
                    | Failed::OfTable(reason)
                    | Failed::OfRows(reason)
                    | Failed::LacksRows(reason),
                )) => {
                    executor.fail(no, StopReason::LoadRefused, &reason)?;
                }
                None | Some(Err(Failed::LabelUsedUp(_))) => {
                    tracing::warn!(
                        label = load.label,
                        "Doris does not accept a saved load; its rows are read from the source again"
                    );
                    abandoned.entry(no).or_insert(load.id);
                }
            }
        }
        Ok(())
    }

    /// Whether the changes of a load may be read from the binlog again, although it may have committed.
    fn may_replay(&self, load: &LoadRecord) -> bool {
        self.kinds.of(load.id.target, load.mode).may_replay_loads()
    }

    fn target(&self, no: TargetNo) -> Option<&StoredTarget> {
        self.state.targets.iter().find(|target| target.target == no)
    }

    /// Whether the start may continue without these histories. Their rows cannot be read again while a load may still
    /// commit, so they wait in quarantine. That would only delay them if no other table can be loaded either.
    async fn may_quarantine(
        &self,
        target: &StoredTarget,
        histories: &[TargetNo],
        stall: Stall,
        progress: &RefCell<Progress<'_>>,
    ) -> bool {
        let waits_for_doris = stall == Stall::Rejected && !self.kinds.of(target.target, target.mode).is_mirror();
        if waits_for_doris || !progress.borrow().executor.can_continue_without(histories) {
            return false;
        }
        is_doris_up(self.client, &target.sink.database).await
    }

    fn patience(&self, load: &LoadRecord) -> Result<Duration, RunError> {
        Ok(PATIENCE.saturating_add(Duration::from_secs(self.load_log.size(&load.label)? >> 20)))
    }

    /// Prepares to resend a load under its label, unless it is already committed.
    fn upload<'u>(
        &'u self,
        load: &'u LoadRecord,
        target: &'u StoredTarget,
        record: &EpochRecord,
        may_stop_alone: bool,
    ) -> Result<Upload<'u>, RunError> {
        let QualifiedName { database, table } = &target.sink;
        let turn = Turn::default();
        let refused = Turn::default();

        let before = record.loads.iter().rfind(|it| it.id.target == load.id.target && it.id < load.id);
        let before = before.and_then(|it| Some((database.to_string(), it.label.parse().ok()?)));
        let log = retry_logger(format!("{database}.{table}: Doris has not accepted a load of the last run; retrying"));
        let progressed = Arc::new(Notify::new());
        let signals =
            Signals { turn: turn.clone(), refused: refused.clone(), progressed: Arc::clone(&progressed), log };

        let label = parse_label(load)?;
        let two_phase = self.load_log.two_phase(&load.label);
        let rows = loaded_rows(target, self.pending, load);
        let tracked = Rc::new(self.client.track_load((database, table), label, two_phase, rows.clone()));
        let result = async move {
            if let Some(rows) = rows {
                let found =
                    with_retries(self.client, database, || self.client.has_loaded_rows(database, table, &rows)).await?;
                if found.map_err(|why| unknown_outcome(target, &load.label, &why, may_stop_alone))? {
                    self.client.forget_unanswered(label);
                    return Ok(());
                }
            }

            let saved =
                SavedLoad { database: database.to_string(), table: table.to_string(), label: load.label.clone() };
            saved.send(self.client, &self.load_log, self.owned, before.as_ref(), &signals).await.map(drop)
        };
        Ok(Upload { label: &load.label, turn, refused, progressed, result: maybe_done(result.boxed_local()), tracked })
    }
}

/// The failure of a target whose saved load may or may not have committed. The start is repeated unless `may_stop_alone`.
fn unknown_outcome(target: &StoredTarget, label: &str, why: &str, may_stop_alone: bool) -> Failed {
    let reason = format!("{}: cannot find out whether load {label} has committed: {why}", target.sink.clone());
    if may_stop_alone {
        Failed::OfTable(format!("{reason}. The table resumes automatically once that is certain"))
    } else {
        Failed::Run(RunError::retryable(reason))
    }
}

/// Whether a history shows the rows of a load.
pub(super) async fn has_rows(
    client: &DorisClient,
    target: &StoredTarget,
    pending: &PendingChanges,
    load: &LoadRecord,
) -> Result<bool, RunError> {
    let QualifiedName { database, table } = &target.sink;
    let Some(rows) = loaded_rows(target, pending, load) else { return Ok(false) };
    client.has_loaded_rows(database, table, &rows).await.map_err(sink::unanswered)
}
