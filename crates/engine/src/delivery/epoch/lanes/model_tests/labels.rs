//! The same model with `label` delivery. A load commits when a request with its complete body arrives. Requests arrive
//! in any order, repeatedly, and also during and after a recovery. Each shard must get its rows once and in order.

use std::collections::BTreeSet;

use super::{Row, World, at};
use crate::delivery::{Delivery, LoadId, LoadRecord, Step, TxnFact, saved_in_order};

const SEEDS: u64 = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    /// Loads that upload early send their complete bodies.
    NothingHeldBack,
    /// The next load is released when the last one was sent, instead of when it has committed.
    ReleasedBeforeReply,
    SentBeforeCheckpoint,
    /// Recovery resends the loads shard by shard.
    ResentByShard,
}

#[derive(Clone, Default)]
struct Doris {
    labels: BTreeSet<usize>,
    rows: Vec<Row>,
}

struct Model {
    /// Its transactions stand for the load log.
    world: World,
    flaw: Option<Flaw>,
    doris: Doris,
    /// The loads whose complete body was ever sent. A copy of the request may arrive at any time.
    complete: BTreeSet<usize>,
    /// The loads that upload early, in the order in which they took their slots.
    early: Vec<LoadId>,
    overlaps: usize,
}

fn number(label: &str) -> usize {
    label.strip_prefix("load ").unwrap().parse().unwrap()
}

impl Doris {
    fn receive(&mut self, load: Option<usize>, world: &World) {
        self.rows
            .extend(load.filter(|load| self.labels.insert(*load)).iter().flat_map(|load| &world.doris[*load].rows));
    }
}

impl Model {
    fn any_request(&mut self) -> Option<usize> {
        self.world.random.choice(self.complete.iter().copied())
    }

    fn save(&mut self) {
        let World { doris: loads, random, delivery, .. } = &mut self.world;
        let unsaved = Vec::from_iter((0..loads.len()).filter(|load| loads[*load].fact == TxnFact::Prepare));
        let Some(load) = random.choice(unsaved) else { return };
        loads[load].fact = TxnFact::PreCommitted;
        delivery.precommitted(loads[load].load, LoadRecord::AHEAD, 0);
        self.complete.extend((self.flaw == Some(Flaw::SentBeforeCheckpoint)).then_some(load));
    }

    fn commit(&mut self, id: LoadId) -> Result<(), String> {
        let delivery = &self.world.delivery;
        let record = self.world.record.as_ref().unwrap();
        let label = |id| delivery.label(id).unwrap();
        let [listed, later] = delivery.commits_after(id);
        let early = [listed.as_slice(), &later].concat();
        self.early.retain(|other| delivery.has(*other));
        if !early.starts_with(self.early.strip_prefix(&[id]).unwrap_or(&self.early)) {
            return Err(format!("{id:?} and {early:?} wait for the slots of {:?}", self.early));
        }
        let is_recorded = |id: &LoadId| record.loads.iter().any(|load| load.label == label(*id));
        if !listed.iter().all(is_recorded) || later.iter().any(is_recorded) {
            return Err(format!("the checkpoint does not end between {listed:?} and {later:?}"));
        }
        let load = number(label(id));
        self.complete.insert(load);
        self.complete
            .extend(early.iter().filter(|_| self.flaw == Some(Flaw::NothingHeldBack)).map(|id| number(label(*id))));
        self.overlaps = self.overlaps.saturating_add(listed.len().min(later.len()));
        self.early = early;
        let arrives = self.world.random.bool();
        self.doris.receive(arrives.then_some(load), &self.world);
        // The reply can be lost.
        if arrives && self.world.random.u8(..4) > 0 || self.flaw == Some(Flaw::ReleasedBeforeReply) {
            self.world.delivery.committed(id);
        }
        Ok(())
    }

    fn act(&mut self) -> Result<(), String> {
        let late = self.any_request();
        self.doris.receive(late, &self.world);
        match self.world.random.u8(..130) {
            45..65 => self.save(),
            choice @ ..70 => self.world.act(choice)?,
            _ => match self.world.delivery.step() {
                Step::Write(record) => self.world.write(*record),
                Step::Commit(loads) => loads.into_iter().try_for_each(|(id, _)| self.commit(id))?,
                Step::Mark(_) => self.world.delivery.marked(),
                Step::Idle | Step::Wait => {}
            },
        }
        Ok(())
    }

    /// Recovers on a copy of Doris.
    fn crash(&mut self) -> Result<(), String> {
        let mut doris = self.doris.clone();
        let mut resume = self.world.stored.clone();
        if let Some(record) = self.world.record.clone() {
            let is_by_shard = self.flaw == Some(Flaw::ResentByShard);
            for load in if is_by_shard { record.loads.iter().collect() } else { saved_in_order(&record) } {
                doris.receive(self.any_request(), &self.world);
                doris.receive(Some(number(&load.label)), &self.world);
            }
            resume.extend(record.targets.into_iter().map(|change| (change.target, change.next)));
        }
        self.complete.iter().for_each(|load| doris.receive(Some(*load), &self.world));
        for (shard, state) in resume {
            let from = state.ahead.unwrap().passed;
            let is_own = |row: &&Row| row.0 == shard;
            let wanted = self.world.source.iter().filter(is_own).filter(|row| from.is_superset(&at(row.1).passed));
            if !doris.rows.iter().filter(is_own).eq(wanted) {
                return Err(format!("{shard:?} resumes at {from}, and Doris has {:?}", doris.rows));
            }
        }
        Ok(())
    }
}

/// Returns how often loads of the checkpoint and of a later one were both uploading before their turn.
fn run(seed: u64, flaw: Option<Flaw>) -> Result<usize, String> {
    let world = World::new(seed, Delivery::new(1, 1));
    let mut model = Model {
        world,
        flaw,
        doris: Default::default(),
        complete: Default::default(),
        early: Default::default(),
        overlaps: 0,
    };
    for step in 0..160 {
        model.act().and_then(|()| model.crash()).map_err(|e| format!("seed {seed}, step {step}: {e}"))?;
    }
    Ok(model.overlaps)
}

#[test]
fn overlapping_one_phase_loads_commit_once_and_in_order() {
    let seeds = if std::env::var_os("MILLSTREAM_LONG").is_some() { 100 * SEEDS } else { SEEDS };
    assert!((0..seeds).map(|seed| run(seed, None).unwrap() as u64).sum::<u64>() > seeds);
}

#[test]
fn the_model_notices_each_flaw() {
    for flaw in [Flaw::NothingHeldBack, Flaw::ReleasedBeforeReply, Flaw::SentBeforeCheckpoint, Flaw::ResentByShard] {
        assert!((0..SEEDS).any(|seed| run(seed, Some(flaw)).is_err()), "{flaw:?}");
    }
}
