//! Models adding and resyncing tables while the engine runs, one action per step.

use std::collections::BTreeMap;

use millstream_engine::checkpoint::{Again, ResyncRequest, StoredTarget};
use millstream_engine::delivery::{TableMode, TargetNo, TargetState};
use millstream_engine::merge::KeyRange;

use crate::model::driver::{Alive, Engine, Run};
use crate::model::flaws::Flaw;
use crate::model::world::{World, say};

/// The progress of a resync after it has been persisted.
#[derive(Debug, Default)]
pub(crate) enum Changing {
    #[default]
    Nothing,
    /// Waits until the targets' committed loads are visible.
    Visible(Vec<TargetNo>, Vec<ResyncRequest>),
    /// Truncates targets one by one. The fields are the remaining targets, all targets and the requests.
    Emptying(Vec<TargetNo>, Vec<TargetNo>, Vec<ResyncRequest>),
    /// Resets every range to Unread.
    Restart(Vec<ResyncRequest>),
}

/// A source table's name in the state.
pub(crate) fn name(source: usize) -> (String, String) {
    ("db".to_owned(), format!("t{source}"))
}

fn is_of(request: &ResyncRequest, source: usize) -> bool {
    (request.database.clone(), request.table.clone()) == name(source)
}

/// Builds a target's entry in the saved state.
pub(crate) fn stored(world: &World, target: TargetNo, state: TargetState) -> StoredTarget {
    let cfg = world.target(target);
    StoredTarget {
        target,
        source: name(cfg.source),
        sink: (String::new(), String::new()),
        mode: cfg.mode,
        state,
        quarantine: None,
        emptying: false,
    }
}

impl World {
    /// The user requests a resync, while the engine is running or stopped.
    pub(crate) fn ask_for_resync(&mut self) {
        if matches!(self.engine, Engine::Boot(_)) || self.store.read().unwrap().unwrap().source.is_none() {
            return;
        }
        let i = self.rng.below(self.cfg.targets.len());
        let source = self.cfg.targets[i].source;
        if !self.captured[i] || !self.is_wanted(source) {
            return;
        }
        let append = self.cfg.targets.iter().any(|t| t.source == source && t.mode == TableMode::Append);
        let is_emptied = append || self.cfg.whole[source];
        let (database, table) = name(source);
        let request = ResyncRequest { database, table, truncate: is_emptied || self.rng.percent(50) };
        say!(self, "USER: {request:?}");
        self.resyncs_left -= 1;
        self.store.request_resync(std::slice::from_ref(&request)).unwrap();
        if let Engine::Run(run) = &mut self.engine {
            run.asked.push(request);
        }
    }
}

impl Run {
    /// Whether the stream pauses until everything processed is committed.
    pub(crate) fn is_pausing(&self, world: &World) -> bool {
        world.cfg.flaw != Flaw::ChangeAtOnce && (!self.asked.is_empty() || self.adding.is_some())
    }

    pub(crate) const fn is_changing(&self) -> bool {
        !matches!(self.changing, Changing::Nothing)
    }

    /// Starts pending table additions and resyncs. Called between transactions.
    pub(crate) fn consider_changes(&mut self, world: &mut World) -> Result<(), String> {
        let chance = if world.draining { 100 } else { 5 };
        if self.adding.is_none()
            && let Some(new) = world.captured.iter().position(|captured| !captured)
            && world.rng.percent(chance)
        {
            self.adding = Some(world.cfg.targets[new].source);
        }
        let is_settled = !self.has_news() && self.delivery.is_at_rest() && self.place == self.here();
        if !is_settled && world.cfg.flaw != Flaw::ChangeAtOnce {
            return Ok(());
        }
        if !self.asked.is_empty() {
            return self.read_again(world);
        }
        match self.adding.take() {
            Some(source) => self.capture(world, source),
            None => Ok(()),
        }
    }

    fn capture(&mut self, world: &mut World, source: usize) -> Result<(), String> {
        let mut state = TargetState::default();
        if world.cfg.flaw == Flaw::AboveMaxIsLive
            && let Some(max) = world.server.visible[source].iter().rposition(Option::is_some)
        {
            state.done = vec![KeyRange { lo: Some(vec![max as u8].into()), hi: None }];
        }
        let new = |i: &usize| world.cfg.targets[*i].source == source && !world.captured[*i];
        let targets: Vec<TargetNo> = (0..world.captured.len()).filter(new).map(|i| TargetNo(i as u32 + 1)).collect();
        say!(world, "engine: {targets:?} are captured");
        let durable: Vec<StoredTarget> = targets.iter().map(|t| stored(world, *t, state.clone())).collect();
        world.store.add_tables(self.era, &[], &durable).map_err(|e| e.to_string())?;
        for target in &targets {
            world.captured[target.0 as usize - 1] = true;
            self.last.insert(*target, state.clone());
        }
        let table = self.add_group(source, targets, &state, world.cfg.flaw);
        if world.cfg.flaw != Flaw::UndecidedAtAdding {
            self.xa.book.fence(table);
        }
        Ok(())
    }

    fn read_again(&mut self, world: &mut World) -> Result<(), String> {
        let requests = std::mem::take(&mut self.asked);
        let mut states: BTreeMap<TargetNo, TargetState> = BTreeMap::new();
        for group in self.groups.iter().filter(|g| requests.iter().any(|r| is_of(r, g.source))) {
            let before = self.merge.checkpoint(group.table);
            states.extend(group.targets.iter().map(|target| (*target, before.clone())));
        }
        let stored = world.store.read().unwrap().unwrap();
        let again = plan(world, &stored.targets, &requests, &mut states);
        world.store.begin_again(self.era, &again.changes, &requests).map_err(|e| e.to_string())?;
        say!(world, "engine: reads again {again:?}");
        self.changing = match again.emptied {
            none if none.is_empty() => Changing::Restart(requests),
            emptied => {
                world.will_empty(self.era, &mut self.mark).map_err(|e| e.to_string())?;
                Changing::Visible(emptied, requests)
            }
        };
        Ok(())
    }

    pub(crate) fn change_step(&mut self, world: &mut World) -> Result<Alive, String> {
        self.changing = match std::mem::take(&mut self.changing) {
            Changing::Visible(targets, requests) if may_empty(world, &targets) => {
                Changing::Emptying(targets.clone(), targets, requests)
            }
            Changing::Emptying(mut left, all, requests) => match left.pop() {
                Some(target) => {
                    world.empty(target);
                    Changing::Emptying(left, all, requests)
                }
                None => {
                    world.store.emptied(self.era, &all).map_err(|e| e.to_string())?;
                    Changing::Restart(requests)
                }
            },
            Changing::Restart(requests) => {
                for group in &self.groups {
                    let Some(request) = requests.iter().find(|r| is_of(r, group.source)) else { continue };
                    self.merge.restart(group.table, !request.truncate);
                    let state = self.merge.checkpoint(group.table);
                    group.targets.iter().for_each(|target| drop(self.late.remove(target)));
                    self.last.extend(group.targets.iter().map(|target| (*target, state.clone())));
                }
                Changing::Nothing
            }
            other => other,
        };
        Ok(Alive::Yes)
    }
}

/// Plans which targets to resync and which to truncate.
pub(crate) fn plan(
    world: &World,
    targets: &[StoredTarget],
    requests: &[ResyncRequest],
    states: &mut BTreeMap<TargetNo, TargetState>,
) -> Again {
    let mut again = Again::plan(targets, requests, states);
    if world.cfg.flaw == Flaw::EmptyingNotDurable {
        again.changes.iter_mut().for_each(|(.., emptying)| *emptying = false);
    }
    again
}

/// Whether all committed loads of these targets are visible, so that the targets may be truncated.
pub(crate) fn may_empty(world: &World, targets: &[TargetNo]) -> bool {
    world.cfg.flaw == Flaw::EmptiedBeforeVisible || targets.iter().all(|t| world.doris.is_visible(*t))
}

impl World {
    pub(crate) fn empty(&mut self, target: TargetNo) {
        say!(self, "doris: target {} is emptied", target.0);
        self.doris.truncate(target);
    }
}
