//! One engine: takes over the state object, recovers its checkpoint, and processes the binlog.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use millstream_binlog::GtidSet;
use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{Scope, TableStatement};
use millstream_engine::testing::checkpoint::remote::{Settled, write_outcome};
use millstream_engine::testing::delivery::{
    EpochRecord, LoadAction, LoadEnd, LoadId, LoadRecord, TargetChange, TargetNo, TargetOffset, TargetState, TxnFact,
    XaChange, fate, plan,
};

use super::world::{Case, Event, Label, Object, Shared, World, ask};

/// Why the engine stops replicating before the end of the binlog.
#[derive(PartialEq, Eq)]
enum End {
    Superseded,
    /// The engine restarts from its last checkpoint.
    Again,
}

pub(super) struct Engine {
    name: char,
    case: Case,
    world: Shared,
    state: Object,
    writes: u32,
}

fn offset(place: usize) -> TargetOffset {
    TargetOffset::boundary(format!("00000000-0000-0000-0000-000000000001:1-{}", place + 1).parse::<GtidSet>().unwrap())
}

fn place_of(at: &TargetOffset) -> usize {
    (0..9).find(|place| offset(*place) == *at).unwrap()
}

impl Engine {
    pub(super) fn new(name: char, case: Case, world: &Shared) -> Self {
        Self { name, case, world: Rc::clone(world), state: Object::default(), writes: 0 }
    }

    fn breaks(&self, rule: &str) -> bool {
        self.case.broken == rule
    }

    /// Sends a request. If no reply arrives, fails with `End::Again`, which requests a restart.
    async fn ask<T: 'static>(&self, what: &'static str, act: impl FnOnce(&mut World) -> T + 'static) -> Result<T, End> {
        ask(&self.world, self.name, what, act).await.ok_or(End::Again)
    }

    async fn read(&self) -> Object {
        loop {
            if let Ok(object) = self.ask("read", |world| world.object.clone()).await {
                return object;
            }
        }
    }

    /// Takes over the pipeline `terms` times.
    pub(super) async fn run(mut self, terms: usize) {
        for _ in 0..terms {
            self.state = self.read().await;
            if self.breaks("read_before_era") {
                let now = self.read().await;
                (self.state.write, self.state.era) = (now.write, now.era);
            }
            if self.breaks("alter_forgotten") {
                self.state.unanswered.expire(Duration::MAX);
            }
            while self.attempt().await == Err(End::Again) {}
        }
    }

    async fn write(&mut self) -> Result<(), End> {
        self.writes += 1;
        let seen = std::mem::replace(&mut self.state.write, format!("{}{}", self.name, self.writes));
        self.state.owner = self.name;
        if self.breaks("check_then_put") && self.read().await.write != seen {
            return Err(End::Superseded);
        }
        loop {
            let (named, new, broken) = (seen.clone(), self.state.clone(), self.case.broken);
            let put = self.ask("write", move |world| {
                let fits = world.object.write == named || matches!(broken, "no_condition" | "check_then_put");
                if fits {
                    world.object = new;
                }
                // This mutant models a store with one numbered object per write. The object that would have rejected a
                // stale write has been cleaned up, so the write appears to succeed.
                fits || broken == "log_is_cleaned"
            });
            match put.await {
                Ok(true) => return Ok(()),
                Ok(false) if self.breaks("refused_is_lost") => return Err(End::Superseded),
                Err(_) if self.breaks("lost_is_written") => return Ok(()),
                _ => {}
            }
            match write_outcome(Some(&seen), &self.state.write, Some(&self.read().await.write)) {
                Settled::Written => return Ok(()),
                Settled::Again => {}
                Settled::Lost => return Err(End::Superseded),
            }
        }
    }

    /// Models the lease check just before a request is sent. Only single-phase loads and ALTERs depend on it.
    fn is_fresh(&self, mutant: &str) -> Result<(), End> {
        if self.breaks(mutant) || self.world.borrow().object.owner == self.name { Ok(()) } else { Err(End::Superseded) }
    }

    async fn attempt(&mut self) -> Result<(), End> {
        self.state.era += 1;
        self.write().await?;
        if let Some(record) = self.state.record.clone() {
            (self.state.place, self.state.record) = (self.recover(&record).await?, None);
            self.write().await?;
        }
        while let Some(event) = self.case.log.get(self.state.place) {
            if *event == Event::Row {
                self.epoch().await?;
                continue;
            }
            self.write().await?;
            if *event == Event::Empty {
                self.empty().await?
            } else {
                self.alter(*event == Event::AddColumn).await?
            }
            self.state.place += 1;
            self.write().await?;
        }
        self.write().await
    }

    /// Runs an epoch of up to two loads. The next write of the state records that the epoch is committed.
    async fn epoch(&mut self) -> Result<(), End> {
        let (era, first, log, target) = (self.state.era, self.state.place, self.case.log, TargetNo(1));
        let (epoch, mode) = (first as u64, if self.case.append { Mode::Append } else { Mode::Upsert });
        let mut loads = Vec::new();
        for at in (first..first + 2).take_while(|at| log.get(*at) == Some(&Event::Row)) {
            let txn = if self.case.labels {
                0
            } else {
                self.ask("upload", move |world| world.upload((era, at))).await? as u64
            };
            let (id, end) =
                (LoadId { epoch, target, part: at as u16 }, LoadEnd { coordinate: offset(at + 1), done: Vec::new() });
            loads.push(LoadRecord {
                id,
                label: String::new(),
                txn,
                seq: (0, 0),
                rows: 1,
                mode,
                end,
                more: false,
                staged: false,
            });
        }
        if self.breaks("commit_first") {
            self.commit(&loads).await?;
        }
        self.state.place += loads.len();
        self.state.record = Some(EpochRecord {
            epoch,
            era,
            committed: false,
            previous: offset(first),
            next: offset(self.state.place),
            targets: vec![TargetChange { target, previous: TargetState::default(), next: TargetState::default() }],
            loads: loads.clone(),
            ties: Vec::new(),
            output_bytes: None,
            xa: XaChange::default(),
        });
        let written = self.write().await;
        if written.is_ok() || self.breaks("no_fence") {
            self.commit(&loads).await?;
        }
        self.state.record = None;
        written
    }

    async fn commit(&self, loads: &[LoadRecord]) -> Result<(), End> {
        for load in loads {
            if self.case.labels {
                self.send((self.state.era, load.id.part.into())).await?
            } else {
                self.finish(load.txn, TxnFact::Visible).await?
            }
        }
        Ok(())
    }

    async fn finish(&self, txn: u64, end: TxnFact) -> Result<(), End> {
        self.ask("commit or abort", move |world| world.finish(txn as usize, end)).await?.then_some(()).ok_or(End::Again)
    }

    async fn send(&self, label: Label) -> Result<(), End> {
        self.is_fresh("send_unasked")?;
        self.ask("send", move |world| {
            let txn = world.upload(label);
            world.finish(txn, TxnFact::Visible);
        })
        .await
    }

    /// Recovers a checkpoint and returns the position to resume from.
    async fn recover(&self, record: &EpochRecord) -> Result<usize, End> {
        if self.breaks("replay_only") {
            return Ok(place_of(&record.previous));
        }
        let mut fates = BTreeMap::new();
        for load in &record.loads {
            let (label, txn) = ((record.era, load.id.part.into()), load.txn as usize);
            let has_row = self.ask("look", move |world| world.rows.iter().any(|(row, _)| *row == label));
            if !self.case.labels {
                let fact = self.ask("state", move |world| world.txns[txn].fact).await?;
                fates.insert(load.txn, fate(load.mode, fact, Some(has_row.await?)));
                continue;
            }
            // Assume that no label expires between checking for a row and resending its load.
            self.world.borrow_mut().looking += 1;
            let has_row = has_row.await;
            self.world.borrow_mut().looking -= 1;
            if !has_row? {
                if self.breaks("bodies_on_disk") {
                    return Ok(label.1);
                }
                self.send(if self.breaks("new_label") { (self.state.era, label.1) } else { label }).await?;
            }
        }
        if self.case.labels {
            return Ok(place_of(&record.next));
        }
        let plan = plan(record, &fates).map_err(|_| End::Superseded)?.targets.remove(0);
        for (txn, action) in plan.actions {
            match action {
                LoadAction::Keep => {}
                LoadAction::Abort if !self.breaks("commit_after_lost") => self.finish(txn, TxnFact::Aborted).await?,
                _ => self.finish(txn, TxnFact::Visible).await?,
            }
        }
        Ok(place_of(&plan.resume.ahead.unwrap()))
    }

    async fn empty(&mut self) -> Result<(), End> {
        if self.breaks("truncate") {
            return self.ask("truncate", |world| world.rows.clear()).await;
        }
        let (spare, made) = (self.state.write.clone(), self.state.write.clone());
        self.ask("create", |world| world.spares.insert(made)).await?;
        let mut leftovers = self.ask("list", |world| world.spares.clone()).await?;
        leftovers.retain(|name| *name != spare && !self.breaks("leftovers_stay"));
        for name in leftovers {
            if !self.breaks("drop_unasked") {
                self.write().await?;
            }
            self.ask("drop", move |world| world.spares.remove(&name)).await?;
        }
        if !self.breaks("replace_unasked") {
            self.write().await?;
        }
        self.ask("replace", move |world| {
            if world.spares.remove(&spare) {
                world.rows.clear()
            }
        })
        .await
    }

    async fn alter(&mut self, add: bool) -> Result<(), End> {
        if self.ask("describe", |world| world.has_column).await? == add {
            return Ok(());
        }
        let statement =
            TableStatement { table: "t".to_owned(), sql: add.to_string(), scope: Scope::Columns(vec!["c".to_owned()]) };
        while self.state.unanswered.admit(&statement, Duration::ZERO).is_err() {
            // The real wait is longer than any statement can be in flight.
            if self.ask("wait", |world| world.wire.iter().all(|request| request.what != "alter")).await? {
                self.state.unanswered.expire(Duration::MAX);
            }
        }
        self.write().await?;
        self.is_fresh("alter_unasked")?;
        self.ask("alter", move |world| {
            world.has_column = add;
            world.rows.iter_mut().for_each(|(_, has_value)| *has_value &= add);
        })
        .await?;
        self.state.unanswered.answered(&statement);
        Ok(())
    }
}
