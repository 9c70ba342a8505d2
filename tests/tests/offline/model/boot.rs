//! Models startup: querying the server, raising the era, recovering from the last checkpoint, removing and resyncing
//! tables, cleaning up leftover loads and choosing the start position. A crash may occur between any two steps.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use millstream_binlog::Position;
use millstream_engine::checkpoint::{
    Mark, SourceState, StoreError, StoredState, StoredTarget, restarted, with_interrupted,
};
use millstream_engine::delivery::{
    EpochRecord, LoadAction, LoadFate, RecoveryPlan, SourceOffset, TableMode, TargetNo, TargetOffset, TargetState,
    TxnFact, fate, plan, resume,
};
use millstream_engine::merge::XaCheckpoint;

use crate::model::copies::Taking;
use crate::model::doris::State;
use crate::model::driver::{Engine, Run};
use crate::model::flaws::Flaw;
use crate::model::tables;
use crate::model::world::{World, say};

/// The information that startup collects for the stream.
pub(crate) struct Begin {
    pub era: u32,
    pub epoch: u64,
    /// The queried server, the start position of a new pipeline (S0), and the binlog end read after it.
    pub server: u8,
    s0: SourceOffset,
    pub end: Position,
    /// The stream's start position: S0, or the position from the last checkpoint.
    pub stream: SourceOffset,
    pub xa: XaCheckpoint,
    pub source: SourceState,
    /// Set by a mutant: the dump skips everything before this position.
    pub below: Option<Position>,
    pub states: BTreeMap<TargetNo, TargetState>,
    /// The ownership mark that this process wrote to Doris at startup, and the upsert targets that are ahead of the
    /// state.
    pub mark: Option<Mark>,
    pub more: BTreeSet<TargetNo>,
    /// Whether this state is an old copy, and which upsert targets were truncated since.
    pub behind: bool,
    pub emptied: BTreeSet<TargetNo>,
}

/// What is left to do before the stream begins, in order.
pub(crate) enum Task {
    Add,
    Settle,
    Accept,
    Source,
    Forget,
    Again,
    Visible(Vec<TargetNo>),
    Empty(TargetNo),
    Emptied(Vec<TargetNo>),
    Leftovers,
    Connect,
}

/// The current step of startup.
#[derive(Default)]
pub(crate) enum Boot {
    #[default]
    Server,
    /// The start position for a new pipeline has been read. The next step reads the binlog end.
    End(u8, SourceOffset),
    Era(Box<Begin>),
    /// Mutant: the state was read before raising the era.
    ReadBeforeEra(Box<Begin>, Box<StoredState>),
    Take(Box<Begin>, Taking),
    Read(Box<Begin>),
    Act(Box<Begin>, Box<EpochRecord>, RecoveryPlan, VecDeque<(u64, LoadAction)>),
    Tasks(Box<Begin>, VecDeque<Task>),
}

impl Boot {
    pub(crate) fn step(self, world: &mut World) -> Result<Engine, String> {
        let next = match self {
            Self::Server => {
                say!(world, "engine: S0={}", world.server.start());
                if world.store.read().unwrap().unwrap().source.is_none() {
                    world.in_flight = world.server.in_flight();
                }
                Self::End(world.server.number, world.server.start())
            }
            Self::End(server, s0) => {
                let end = world.server.end();
                let source = SourceState { server_uuid: String::new(), fence: None };
                Self::Era(Box::new(Begin {
                    era: 0,
                    epoch: 1,
                    server,
                    stream: s0.clone(),
                    s0,
                    end,
                    xa: XaCheckpoint::default(),
                    source,
                    below: None,
                    states: BTreeMap::new(),
                    mark: None,
                    more: BTreeSet::new(),
                    behind: false,
                    emptied: BTreeSet::new(),
                }))
            }
            Self::Era(begin) if world.cfg.flaw == Flaw::ReadBeforeEra => {
                Self::ReadBeforeEra(begin, Box::new(world.store.read().unwrap().unwrap()))
            }
            Self::ReadBeforeEra(mut begin, state) => {
                begin.era = world.store.next_era().map_err(|e| e.to_string())?;
                say!(world, "engine: starts with era {}, after it has read the state", begin.era);
                read(world, begin, *state)?
            }
            Self::Era(begin) => Self::Take(begin, Taking::Look),
            Self::Take(begin, taking) => return Ok(taking.step(world, begin)),
            Self::Read(begin) => {
                let state = world.store.read().unwrap().unwrap();
                read(world, begin, state)?
            }
            Self::Act(begin, record, plan, actions) => act(world, begin, record, plan, actions),
            Self::Tasks(mut begin, mut tasks) => match tasks.pop_front() {
                Some(Task::Connect) | None => {
                    if begin.server != world.server.number {
                        return Ok(Engine::Down); // Another server answers.
                    }
                    say!(world, "engine: reads from {} with {:?}", begin.stream, begin.states);
                    return Ok(Engine::Run(Box::new(Run::new(*begin, world))));
                }
                Some(task) => match task.run(world, &mut begin, &mut tasks) {
                    Ok(()) => Self::Tasks(begin, tasks),
                    // Another process has started in the meantime.
                    Err(StoreError::Superseded { .. }) => return Ok(Engine::Down),
                    Err(e) => return Err(e.to_string()),
                },
            },
        };
        Ok(Engine::Boot(next))
    }
}

fn read(world: &mut World, begin: Box<Begin>, state: StoredState) -> Result<Boot, String> {
    let Some(record) = state.record.clone().filter(|r| !r.committed) else {
        let states = state.targets.iter().map(|t| (t.target, t.state.clone())).collect();
        return Ok(recovered(world, begin, &state, states));
    };
    let mut fates = BTreeMap::new();
    for load in &record.loads {
        let fact = world.doris.fact(load.txn);
        let flaw = world.cfg.flaw;
        let known = match fate(load.mode, fact, None) {
            LoadFate::AskData if flaw == Flaw::ForgottenIsLost => LoadFate::Lost { maybe: false },
            LoadFate::AskData => fate(load.mode, fact, Some(world.doris.sees(load.id.target, load.seq))),
            known => known,
        };
        let known = if fact == TxnFact::Gone && flaw == Flaw::ForgottenIsDone { LoadFate::Done } else { known };
        say!(world, "engine: load {} is {fact:?}: {known:?}", load.label);
        fates.insert(load.txn, known);
    }
    let mut plan = plan(&record, &fates).map_err(|e| format!("recovery stops: {e:?}"))?;
    let flaw = world.cfg.flaw;
    for target in &mut plan.targets {
        let Some(change) = record.targets.iter().find(|c| c.target == target.target) else { continue };
        let lost = target.resume.ahead != Some(change.next.ahead.clone().unwrap_or_else(|| record.next.clone()));
        if lost {
            world
                .beyond
                .entry(target.target)
                .or_insert_with(|| record.previous.passed.clone())
                .union(&record.next.passed);
        }
        if lost && flaw == Flaw::ReplayWithNewRanges {
            target.resume.done.clone_from(&change.next.done);
        }
        if lost && flaw == Flaw::AddingNotDurable && change.previous == TargetState::default() {
            target.resume.may_hold_more = false;
        }
        for (_, action) in &mut target.actions {
            if *action == LoadAction::Abort && flaw == Flaw::CommitAfterLost {
                *action = LoadAction::Commit;
            }
        }
    }
    let actions = plan.targets.iter().flat_map(|t| t.actions.iter().copied()).collect();
    Ok(Boot::Act(begin, Box::new(record), plan, actions))
}

fn act(
    world: &mut World,
    begin: Box<Begin>,
    record: Box<EpochRecord>,
    plan: RecoveryPlan,
    mut actions: VecDeque<(u64, LoadAction)>,
) -> Boot {
    if let Some((txn, action)) = actions.pop_front() {
        say!(world, "engine: {action:?} transaction {txn}");
        let done = match action {
            LoadAction::Keep => Ok(()),
            LoadAction::Commit => world.doris.commit(txn),
            LoadAction::Abort => world.doris.abort(txn),
        };
        // If Doris rejects the request, the load's state has changed, so read it again.
        return if done.is_ok() { Boot::Act(begin, record, plan, actions) } else { Boot::Read(begin) };
    }
    let state = world.store.read().unwrap().unwrap();
    let mut states: BTreeMap<TargetNo, TargetState> =
        state.targets.iter().map(|t| (t.target, t.state.clone())).collect();
    states.extend(plan.targets.iter().map(|t| (t.target, t.resume.clone())));
    recovered(world, begin, &state, states)
}

/// Chooses the stream's start position, once every load of the last checkpoint is committed or lost.
fn recovered(
    world: &World,
    mut begin: Box<Begin>,
    state: &StoredState,
    mut states: BTreeMap<TargetNo, TargetState>,
) -> Boot {
    states.retain(|target, _| world.is_wanted(world.target(*target).source));
    begin.source = SourceState::followed(state.source.as_ref(), &begin.server.to_string(), &begin.end);
    if world.cfg.flaw == Flaw::FenceOutlivesFailover
        && let Some(before) = &state.source
    {
        begin.source.fence.clone_from(&before.fence);
    }
    if state.source.is_none() {
        if world.cfg.flaw == Flaw::StartFromBothColumns {
            // The mutant assumes that the position and the GTID set are consistent, and starts the dump at the
            // position.
            begin.source.fence = None;
            begin.below = Some(begin.end.clone());
        }
        begin.stream = begin.s0.clone();
        let first = |i: &usize| world.captured[*i];
        states
            .extend((0..world.captured.len()).filter(first).map(|i| (TargetNo(i as u32 + 1), TargetState::default())));
    } else {
        begin.stream = resume(&state.stream, &mut states).passed;
        if world.cfg.flaw == Flaw::RestartAtStream {
            begin.stream = state.stream.passed.clone();
        }
    }
    for target in &begin.emptied {
        states.entry(*target).and_modify(|state| *state = restarted(TableMode::Upsert, state, false));
    }
    for target in begin.more.iter().filter(|target| !world.cfg.whole[world.target(**target).source]) {
        states.entry(*target).and_modify(|state| state.may_hold_more = true);
    }
    begin.xa = state.xa_at(&begin.stream).clone();
    begin.epoch = state.record.as_ref().map_or(1, |r| r.epoch + 1);
    begin.states = states;
    let tasks = [
        Task::Add,
        Task::Settle,
        Task::Accept,
        Task::Source,
        Task::Forget,
        Task::Again,
        Task::Leftovers,
        Task::Connect,
    ];
    Boot::Tasks(begin, tasks.into())
}

impl Task {
    fn run(self, world: &mut World, begin: &mut Begin, tasks: &mut VecDeque<Self>) -> Result<(), StoreError> {
        let era = begin.era;
        let stream = TargetOffset::boundary(begin.stream.clone());
        match self {
            Self::Add => {
                let state = world.store.read()?.unwrap();
                let new = begin.states.iter().filter(|(no, _)| !state.targets.iter().any(|t| t.target == **no));
                let new: Vec<_> = new.map(|(no, state)| tables::stored(world, *no, state.clone())).collect();
                world.store.add_tables(era, &[], &new)?;
            }
            Self::Settle => {
                let states: Vec<_> = begin.states.iter().map(|(no, state)| (*no, state.clone())).collect();
                say!(world, "engine: resumes at {}: {states:?}", begin.stream);
                world.store.settle(era, &stream, &states)?;
            }
            Self::Accept => {
                world.store.accept(era, false, &[])?;
                world.is_known = true;
            }
            Self::Source => world.store.set_source(era, &begin.source, &stream)?,
            Self::Forget => {
                let state = world.store.read()?.unwrap();
                let gone = state.targets.iter().map(|t| t.target).filter(|t| !begin.states.contains_key(t));
                let gone: Vec<TargetNo> = gone.collect();
                let names: Vec<_> = gone.iter().map(|t| tables::name(world.target(*t).source)).collect();
                world.store.forget(era, &names, &gone)?;
                world.forgotten(&gone);
            }
            Self::Again => {
                let state = world.store.read()?.unwrap();
                let is_whole = |t: &StoredTarget| {
                    world.cfg.flaw != Flaw::WholePartStays && world.cfg.whole[world.target(t.target).source]
                };
                let requests = with_interrupted(&state.resync, &state.targets, &begin.states, is_whole);
                let again = tables::plan(world, &state.targets, &requests, &mut begin.states);
                world.store.begin_again(era, &again.changes, &state.resync)?;
                if !again.emptied.is_empty() {
                    world.will_empty(era, &mut begin.mark)?;
                    say!(world, "engine: reads again {again:?}");
                    tasks.push_front(Self::Emptied(again.emptied.clone()));
                    again.emptied.iter().for_each(|target| tasks.push_front(Self::Empty(*target)));
                    tasks.push_front(Self::Visible(again.emptied));
                }
            }
            Self::Visible(targets) => {
                if !tables::may_empty(world, &targets) {
                    tasks.push_front(Self::Visible(targets));
                }
            }
            Self::Empty(target) => world.empty(target),
            Self::Emptied(targets) => world.store.emptied(era, &targets)?,
            Self::Leftovers => {
                for i in 0..world.doris.txns.len() {
                    if matches!(world.doris.txns[i].state, State::Prepare | State::PreCommitted) {
                        say!(world, "engine: aborts the leftover {}", world.doris.txns[i].label);
                        world.doris.abort(i as u64).ok();
                    }
                }
            }
            Self::Connect => {}
        }
        Ok(())
    }
}
