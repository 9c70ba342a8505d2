//! Runs the real topology and state through random sequences of source changes, faults and user commands, with a crash
//! possible after any action.
//!
//! An epoch is one step here, and the stream waits for a table that is being altered. `tests/tests/offline/model`
//! covers delivery, and `sink::evolve` covers the columns. At the end, the user runs the commands that `status`
//! recommends, once, and asks for a sweep of the tables from which rows were deleted without logging.
#![allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]

mod start;

use fastrand::Rng;
use millstream_doris_sink::Mode;

use super::tests::{ERA, barrier, description, failure, new_store, offset, position, proof, restored, table};
use super::*;
use crate::checkpoint::{MemoryBackend, Step, Store};
use crate::config::SchemaPolicy;
use crate::delivery::TxnId;
use crate::key::KeyRange;

/// The source tables. `whole` is read by a full table scan.
const TABLES: [&str; 2] = ["keyed", "whole"];

type Rows = BTreeSet<u8>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Logged {
    /// Inserts this row, or deletes it if it is there.
    Row(u8, bool),
    Create,
    Drop,
    Swap,
    Alter,
    /// An ALTER after which rows may be missing.
    Rebuild,
    /// An ALTER whose resulting schema must be read from the catalog.
    Unclear,
}

/// A simulated Doris table. For an append target, `history` is an ID that changes when the table is emptied.
#[derive(Clone, Debug, Default)]
struct DorisTable {
    rows: Rows,
    /// The sequence number with which each row was last written.
    numbers: BTreeMap<u8, i64>,
    history: Option<u64>,
}

struct Crash;

struct World {
    rng: Rng,
    log: Vec<(&'static str, Logged)>,
    source: BTreeMap<&'static str, Rows>,
    doris: BTreeMap<String, DorisTable>,
    /// The append targets whose rows must survive, because no truncation was requested. Maps each `history` ID to its
    /// source table.
    histories: BTreeMap<u64, String>,
    store: Store<MemoryBackend>,
    /// The stream's durable position.
    at: usize,
    /// The last sequence number.
    sequence: i64,
    /// Tables with rows that were deleted without logging, and for which no sweep was requested since.
    stale: BTreeSet<&'static str>,
    /// Whether the settings have changed, and the pipeline has not yet restarted and stored them.
    has_new_settings: bool,
    /// The action count at which the next crash happens. `actions` is the count so far.
    fuse: Option<usize>,
    actions: usize,
    feeds_checked: usize,
    run: Run,
}

/// The in-memory state of a process.
#[derive(Default)]
struct Run {
    topology: Topology,
    attached: BTreeMap<TargetNo, TargetState>,
    describing: Vec<(QualifiedName, u64)>,
    leftovers: Vec<QualifiedName>,
    overlaps: Vec<QualifiedName>,
    log_ends: Vec<u64>,
}

fn name(table: &str) -> QualifiedName {
    QualifiedName::new("d", table)
}

impl World {
    fn new(seed: u64, fuse: Option<usize>) -> Self {
        let source = TABLES.map(|table| (table, Rows::from([1, 2]))).into();
        let (log, doris, histories, run) = Default::default();
        Self {
            rng: Rng::with_seed(seed),
            log,
            source,
            doris,
            histories,
            store: new_store(),
            at: 0,
            sequence: 0,
            stale: BTreeSet::new(),
            has_new_settings: false,
            fuse,
            actions: 0,
            feeds_checked: 0,
            run,
        }
    }

    fn apply(&mut self, event: TableEvent) -> Result<(), Crash> {
        let committed = &|no| TargetState {
            ahead: Some(offset(self.at)),
            ..self.run.attached.get(&no).cloned().unwrap_or_default()
        };
        let case = format!("{event:?}");
        let context =
            Context { now: 0, sequence: 1, resume_point: &|_| None, committed, policy: &|_| SchemaPolicy::default() };
        for action in self.run.topology.apply(event, &context).unwrap_or_else(|e| panic!("{e}: {case}")) {
            self.perform(action)?;
            self.survive()?;
        }
        let Run { topology, attached, .. } = &self.run;
        topology.check();
        assert!(topology.targets.keys().filter(|no| topology.gate(**no).takes_rows()).eq(attached.keys()), "{case}");
        Ok(())
    }

    fn survive(&mut self) -> Result<(), Crash> {
        self.actions += 1;
        if self.fuse.take_if(|fuse| *fuse <= self.actions).is_some() { Err(Crash) } else { Ok(()) }
    }

    fn perform(&mut self, action: TableAction) -> Result<(), Crash> {
        if let TableAction::Attach { targets, .. } | TableAction::Reconfigure { targets, .. } = &action {
            assert!(targets.iter().all(|(no, _)| self.run.topology.gate(*no).takes_rows()), "{action:?}");
        }
        match action {
            TableAction::Persist(write) => self.store.write_table(ERA, &write).unwrap(),
            TableAction::Describe { table, ticket } => self.run.describing.push((table, ticket)),
            TableAction::Create { description, destinations } => {
                for (destination, mode) in destinations {
                    assert!(
                        self.doris.get(&*destination.table).is_none_or(|t| t.rows.is_empty()),
                        "{destination} has rows"
                    );
                    self.create(&destination.table, mode, &description.table.schema.table);
                }
                self.survive()?;
                self.apply(TableEvent::Created {
                    table: QualifiedName::of(&description.table.schema),
                    result: Ok(false),
                })?;
            }
            TableAction::Attach { targets, .. } => {
                targets.into_iter().for_each(|(no, state)| assert!(self.run.attached.insert(no, state).is_none()));
            }
            TableAction::Reconfigure { targets, .. } => {
                targets.into_iter().for_each(|(no, state)| assert!(self.run.attached.insert(no, state).is_some()));
            }
            TableAction::Detach(no) => assert!(self.run.attached.remove(&no).is_some()),
            TableAction::Advance(no) => {
                assert!(self.run.attached.contains_key(&no) && self.run.topology.gate(no).takes_rows())
            }
            TableAction::DropLeftover(leftover) => self.run.leftovers.push(leftover.table),
            TableAction::FindLogEnd { ticket } => self.run.log_ends.push(ticket),
            TableAction::RemoveOverlap(dated, _) => self.run.overlaps.push(dated),
            TableAction::Remove(_) => panic!("the model keeps the rows of dropped tables"),
            TableAction::CountRefusal | TableAction::ForgetChecksums(_) | TableAction::BeginChecksums(..) => {}
        }
        Ok(())
    }

    fn create(&mut self, table: &str, mode: Mode, source: &str) {
        if !self.doris.contains_key(table) {
            let history = (mode == Mode::Append).then(|| self.rng.u64(..));
            self.histories.extend(history.filter(|_| !table.starts_with("ms_new_")).map(|id| (id, source.to_owned())));
            self.doris.insert(table.to_owned(), DorisTable { history, ..DorisTable::default() });
        }
    }

    fn write(&mut self) {
        let table = TABLES[self.rng.usize(..TABLES.len())];
        let row = self.rng.u8(..6);
        if self.rng.u8(..6) == 0 && self.source.get_mut(table).is_some_and(|rows| rows.remove(&row)) {
            self.stale.insert(table);
            return;
        }
        let logged = match (self.source.get_mut(table), self.rng.u8(..12)) {
            (None, _) => Logged::Create,
            (Some(rows), kind @ 0..=2) => {
                rows.remove(&row);
                [Logged::Swap, Logged::Rebuild, Logged::Unclear][usize::from(kind)]
            }
            (_, 3) => Logged::Drop,
            (_, 4) => Logged::Alter,
            (Some(rows), _) => Logged::Row(row, rows.insert(row) || !rows.remove(&row)),
        };
        self.source.entry(table).or_default();
        self.source.retain(|other, _| *other != table || logged != Logged::Drop);
        self.log.push((table, logged));
    }

    fn served(&self, table: &str) -> Vec<(TargetNo, Destination)> {
        let topology = &self.run.topology;
        let targets = topology.source(&name(table)).into_iter().flat_map(|source| topology.writers_of(source));
        targets.filter(|(_, d)| !d.is_quarantined()).map(|(no, d)| (no, d.clone())).collect()
    }

    fn read_event(&mut self) -> Result<(), Crash> {
        let Some(&(table, logged)) = self.log.get(self.at) else { return Ok(()) };
        let targets = self.served(table);
        let name = name(table);
        if targets.iter().any(|(_, destination)| destination.is_held()) {
            return Ok(());
        }
        let notes = self.run.topology.source(&name).map(|source| source.notes.clone()).unwrap_or_default();
        let is_applied = notes.since.as_ref().is_some_and(|since| since.contains(&TxnId::At(position(self.at))));
        let statement = format!("{logged:?}");
        let gone = logged == Logged::Drop;
        match logged {
            _ if is_applied => {}
            Logged::Row(row, is_there) => {
                for (no, destination) in targets {
                    let TargetState { done, may_hold_more, .. } = &self.run.attached[&no];
                    let DorisTable { rows, numbers, .. } = self.doris.get_mut(destination.loads_into()).unwrap();
                    if !done.is_empty() || *may_hold_more {
                        rows.retain(|other| *other != row);
                        rows.extend(is_there.then_some(row));
                        self.sequence += 1;
                        numbers.insert(row, self.sequence);
                    }
                }
            }
            Logged::Drop if targets.is_empty() => self.apply(TableEvent::Vanished(name))?,
            _ if targets.is_empty() || logged == Logged::Create => self.apply(TableEvent::Appeared(name))?,
            Logged::Drop | Logged::Swap => {
                self.apply(TableEvent::Replaced { proof: proof(), table: name, statement, gone, emptied: false })?
            }
            Logged::Unclear => self.apply(TableEvent::RowsDoNotFit { table: name, what: statement })?,
            _ => {
                let plan = |(no, destination): &(TargetNo, Destination)| {
                    let reread = logged == Logged::Rebuild && destination.mode == Mode::Upsert;
                    let steps = vec![if reread { Step::Create } else { Step::Drop { name: "c".into() } }];
                    (
                        *no,
                        Ok(TargetPlan {
                            steps,
                            reread,
                            fits: self.at.is_multiple_of(2),

                            state: if reread { TargetState::default() } else { self.run.attached[no].clone() },
                            ..TargetPlan::default()
                        }),
                    )
                };
                let plans = targets.iter().map(plan).collect();
                let notes =
                    Box::new(crate::checkpoint::TableNotes { since: Some(offset(self.at + 1).passed), ..notes });
                let table = Box::new(self::table(table, table == "whole"));
                self.apply(TableEvent::Changed { proof: proof(), table, notes, statement, plans })?;
            }
        }
        self.at += 1;
        Ok(())
    }

    /// Once the stream has caught up, an upsert table with an exact feed has every row of its source.
    fn check_feeds(&mut self) {
        for (table, rows) in self.source.iter().filter(|_| self.at == self.log.len()) {
            if self.served(table).iter().any(|(_, it)| it.mode == Mode::Upsert && it.exact_feed().is_some()) {
                assert!(self.doris[*table].rows.is_superset(rows), "{table} is not current: {:?}", self.log);
                self.feeds_checked += 1;
            }
        }
    }

    /// Simulates a target's snapshot. An interrupted full table scan copies only some of the rows.
    fn snapshot(&mut self, no: TargetNo, is_wild: bool) -> Result<(), Crash> {
        let topology = &self.run.topology;
        let state = &self.run.attached[&no];
        let table = topology.source_of(no).unwrap().table.clone();
        let Some(rows) = self
            .source
            .get(&*table)
            .filter(|_| topology.may_read(no) && state.done.is_empty() && self.at == self.log.len())
        else {
            return Ok(());
        };
        let target = self.doris.get_mut(topology.destination(no).unwrap().loads_into()).unwrap();
        target.rows.extend(rows);
        self.sequence += 1;
        // Rows of a full table scan have lower sequence numbers than all changes.
        target.numbers.extend(rows.iter().map(|row| (*row, if &*table == "whole" { 0 } else { self.sequence })));
        if &*table == "whole" {
            self.survive()?;
            if is_wild && self.rng.u8(..4) == 0 {
                return self.apply(TableEvent::ScanInterrupted(no));
            }
        }
        let live = TargetState { done: vec![KeyRange::default()], ..TargetState::default() };
        self.store.settle(ERA, &offset(self.at), &[(no, live.clone())]).unwrap();
        self.run.attached.insert(no, live);
        Ok(())
    }

    fn step(&mut self, no: TargetNo, is_wild: bool) -> Result<(), Crash> {
        let destination = self.run.topology.destination(no).unwrap().clone();
        let source = self.run.topology.source_of(no).unwrap().table.clone();
        let visible = destination.name.table.to_string();
        let table = destination.loads_into();
        let Some(change) = destination.altering() else {
            let is_filled = destination.has_last_step()
                && destination.feed().is_none_or(|feed| self.run.topology.may_read(feed))
                && !self.run.attached[&no].done.is_empty();
            return match destination.state {
                _ if self.run.topology.is_feed(no) => Ok(()),
                DestinationState::Draining => self.apply(TableEvent::Drained(no)),
                _ if is_filled => self.apply(TableEvent::Filled(no)),
                _ => self.snapshot(no, is_wild),
            };
        };
        let mut outcome = Outcome::Done;
        match change.steps[change.next] {
            Step::Drop { .. } if is_wild && self.rng.u8(..4) == 0 => outcome = Outcome::Refused("no".into()),
            Step::Create | Step::Adopt => self.create(table, destination.mode, &source),
            Step::Clear => self.doris.get_mut(table).unwrap().rows.clear(),
            Step::Sweep if is_wild && self.rng.u8(..8) == 0 => outcome = Outcome::Refused("no".into()),
            Step::Sweep => {
                let DorisTable { rows, numbers, .. } = self.doris.get_mut(table).unwrap();
                for row in rows.extract_if(.., |row| numbers[row] <= destination.sweep.unwrap().up_to) {
                    let is_to_come = self.log[self.at..].iter().any(|(other, _)| **other == *source);
                    assert!(
                        is_to_come || !self.source[&*source].contains(&row),
                        "{table} misses {row}: {:?}",
                        self.log
                    );
                }
            }
            Step::Reset => {
                self.doris.insert(table.to_owned(), DorisTable::default());
            }
            Step::Replace => {
                let new = self.doris.remove(table);
                let old = new.and_then(|new| self.doris.insert(visible, new)).filter(|old| old.history.is_some());
                self.doris.extend(change.keep_as.clone().zip(old));
                outcome = Outcome::Swapped { extra: Vec::new(), old: None };
            }
            _ => {}
        }
        self.survive()?;
        self.apply(TableEvent::StepEnded(no, outcome))
    }

    fn describe(&mut self) -> Result<(), Crash> {
        let Some((table, ticket)) = self.run.describing.pop() else { return Ok(()) };
        let renewal = self
            .store
            .detached_table("d", &table.table)
            .unwrap()
            .or_else(|| self.run.topology.as_detached(&table))
            .map(Box::new);
        let notes = renewal.as_ref().map(|renewal| renewal.notes.clone()).unwrap_or_default();
        let found = if self.source.contains_key(&*table.table) {
            description(self::table(&table.table, &*table.table == "whole"), notes, self.log.len())
        } else {
            Described::Missing(position(self.log.len()))
        };
        self.apply(TableEvent::Described { table, ticket, renewal, found })
    }

    fn request(&mut self, table: &str, request: Request) -> Result<(), Crash> {
        if self.run.topology.source(&name(table)).is_err() {
            return Ok(());
        }
        if request.sweep {
            self.stale.remove(table);
        }
        if request.truncate || request.discard {
            self.histories.retain(|_, source| source != table);
        }
        self.apply(TableEvent::ResyncRequested(vec![(name(table), request)]))
    }

    fn turn(&mut self, is_wild: bool) -> Result<(), Crash> {
        let target = self.rng.choice(self.run.attached.keys().copied());
        match (self.rng.u8(..40), target) {
            (0..4, _) if is_wild => self.write(),
            (4, Some(no)) if is_wild && self.run.topology.may_quarantine(&[no], FailureScope::Destination) => {
                self.apply(TableEvent::Failed(no, failure(FailureScope::Destination)))?;
            }
            (5, _) if is_wild => {
                let requests = [
                    Request::REFILL,
                    Request::REBUILD,
                    Request::REBUILD,
                    Request::SWEEP,
                    Request::SWEEP,
                    Request::TRUNCATE,
                    Request::recover(false),
                    Request::recover(true),
                ];
                let table = self.rng.choice(TABLES).unwrap();
                let request = self.rng.choice(requests).unwrap();
                self.request(table, request)?;
            }
            (6, Some(no)) => self.apply(TableEvent::Blocked(no))?,
            (7, _) => {
                if let Some(dated) = self.run.overlaps.pop() {
                    self.apply(TableEvent::OverlapRemoved(dated))?;
                }
                if let Some(table) = self.run.leftovers.pop() {
                    self.doris.remove(&*table.table);
                    self.survive()?;
                    self.apply(TableEvent::LeftoverDropped(table))?;
                }
            }
            (8..12, _) => self.describe()?,
            (12..16, _) => {
                let ready = self.run.topology.creatable(Some(&position(self.at))).next().map(|(name, _)| name.clone());
                ready.map_or(Ok(()), |name| self.apply(TableEvent::Create(name)))?;
                let TableEvent::Barrier(barrier) = barrier(self.at) else { unreachable!() };
                self.apply(TableEvent::Barrier(Barrier {
                    sequence: NextNumbers { scan_row: 0, change: self.sequence + 1 },
                    ..barrier
                }))?;
            }
            (32, _) => {
                if let Some(ticket) = self.run.log_ends.pop() {
                    self.apply(TableEvent::LogEnd { ticket, end: position(self.log.len()) })?;
                }
            }
            (33, _) if is_wild && self.rng.u8(..3) == 0 => self.restart_with_new_settings()?,
            (34, _) if is_wild && self.rng.u8(..6) == 0 => self.restart_with_full_resync()?,
            (16, _) => self.apply(TableEvent::Passed(position(self.at)))?,
            (17..32, Some(no)) => self.step(no, is_wild)?,
            _ => self.read_event()?,
        }
        Ok(())
    }

    /// Runs `act`, and restarts after a crash.
    fn or_restart(&mut self, act: impl FnOnce(&mut Self) -> Result<(), Crash>) {
        let mut result = act(self);
        while result.is_err() {
            result = self.start();
        }
    }

    fn settle(&mut self) {
        for _ in 0..5000 {
            let is_live = self.run.attached.values().all(|state| !state.done.is_empty());
            if is_live && self.at == self.log.len() && !self.run.topology.is_busy() {
                return;
            }
            self.or_restart(|world| world.turn(false));
        }
        panic!("the engine waits without an end: {:#?}", self.run.topology);
    }

    /// Returns the number of actions.
    fn play(&mut self, turns: usize, crashes: bool) -> usize {
        self.or_restart(Self::start);
        for _ in 0..turns {
            if crashes && self.fuse.is_none() {
                self.fuse = Some(self.actions + self.rng.usize(1..20));
            }
            self.or_restart(|world| world.turn(true));
            self.check_feeds();
        }
        for table in self.stale.clone() {
            self.or_restart(|world| world.request(table, Request::SWEEP));
        }
        self.settle();
        for QuarantinedTarget { target, advice, .. } in self.run.topology.quarantined() {
            assert!(advice.contains(&format!("`millstream resync -c FILE {}`", target.source)), "{advice}");
            self.or_restart(|world| world.request(target.source.trim_start_matches("d."), Request::recover(false)));
        }
        self.settle();
        let Run { topology, .. } = &self.run;
        assert!(topology.quarantined().is_empty() && topology.refusals().is_empty(), "{topology:#?}");
        for (table, rows) in &self.source {
            assert_eq!((self.served(table).len(), &self.doris[*table].rows), (2, rows), "{table}: {:?}", self.log);
            assert!(!topology.request(&name(table)).is_any());
        }
        assert!(self.doris.keys().all(|table| !table.starts_with("ms_new_")), "{:?}", self.doris);
        let has = |id: &u64| self.doris.values().any(|table| table.history == Some(*id));
        assert!(self.histories.keys().all(has), "a history is lost: {:?}", self.log);
        self.actions
    }
}

fn seeds(few: u64) -> impl Iterator<Item = u64> {
    let first = std::env::var("FIRST_SEED").map_or(0, |seed| seed.parse().unwrap());
    (first..if std::env::var_os("MILLSTREAM_LONG").is_some() { few * 50 } else { few })
        .inspect(|seed| println!("seed {seed}"))
}

#[test]
#[ignore = "in the full set: cargo full"]
fn a_crash_after_any_one_action_ends_equal() {
    for seed in seeds(10) {
        for fuse in 1..=World::new(seed, None).play(150, false) {
            World::new(seed, Some(fuse)).play(150, false);
        }
    }
}

#[test]
#[ignore = "in the full set: cargo full"]
fn long_histories_with_many_crashes_end_equal() {
    let mut actions = 0;
    let mut feeds = 0;
    for seed in seeds(200) {
        let mut world = World::new(seed, None);
        actions += world.play(400, seed % 4 > 0);
        feeds += world.feeds_checked;
    }
    assert!(actions > 10_000 && feeds > 100, "{actions} {feeds}");
}

#[test]
fn a_history_can_fail_while_its_rebuild_drains() {
    assert!(World::new(954, None).play(400, true) > 0);
}
