//! Model test for schema changes. It runs random histories of statements, rows, chunks, crashes and delayed requests
//! through the real parser, prediction, plan, merge, topology and state. Its loop replaces the executor, and can break
//! each of the executor's rules (docs/internals/schema-changes.md).
//!
//! The model has one table with one upsert target. It treats an epoch as one atomic step, which
//! `tests/tests/offline/model` verifies. A restart can begin anywhere before the target's position, as it does when
//! another table is behind.

#![allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]

use std::collections::BTreeMap;
use std::sync::Arc;

use fastrand::Rng;
use millstream_binlog::{Charset, Column, ColumnType, Position, TableSchema};
use millstream_doris_sink::internal::ValueRules;
use millstream_doris_sink::{EncodeOptions, Mode, TargetTable};

use super::columns::Shape;
use super::fit::{ExtraColumns, fitted};
use super::plan::{Change, Plan, Read, TargetBefore};
use super::world_tests::{Event, Row, Source, Table, column};
use crate::checkpoint::{MemoryBackend, Step, Store, StoredState, StoredTable, StoredTarget, TableNotes, TableWrite};
use crate::config::{Drops, NameCase, SchemaPolicy};
use crate::delivery::{SourceOffset, TargetNo, TargetOffset, TargetState, TxnId};
use crate::merge::{ChangeKind, Covered, GroupId, Key, Merge, Rules, Verdict};
use crate::name::QualifiedName;
use crate::schema::ddl::{self, Context, Evolution, Facts, Follow, Known, Rows};
use crate::schema::migration::Migrations;
use crate::sink::mapping::RowMapping;
use crate::topology::tests::{apply_at, restored};
use crate::topology::{
    self, AllCommitted, Destination, DestinationState, Outcome, Policy, TableAction, TableEvent, TargetPlan, Topology,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    CommitFirst,
    PlaceWithSchema,
    StepsAreDurable,
    ProgressIsDurable,
    NoLoadBeforeLastStep,
    StepsFitTheTable,
    ChunksAreGivenUp,
    OldRowsAreSkipped,
    SchemaIsRewound,
    UnknownValuesAreRead,
    UnknownRowsAreRebuilt,
    ReplaceWhenCommitted,
    RebuildLosesNoColumn,
    EmptyByReplace,
}

const RULES: [Rule; 14] = [
    Rule::CommitFirst,
    Rule::PlaceWithSchema,
    Rule::StepsAreDurable,
    Rule::ProgressIsDurable,
    Rule::NoLoadBeforeLastStep,
    Rule::StepsFitTheTable,
    Rule::ChunksAreGivenUp,
    Rule::OldRowsAreSkipped,
    Rule::SchemaIsRewound,
    Rule::UnknownValuesAreRead,
    Rule::UnknownRowsAreRebuilt,
    Rule::ReplaceWhenCommitted,
    Rule::RebuildLosesNoColumn,
    Rule::EmptyByReplace,
];

const ERA: u32 = 0;
const NO: TargetNo = TargetNo(1);
const GROUP: GroupId = GroupId(0);

/// The position before transaction `n`.
fn position(n: usize) -> Position {
    Position::new("log.1", u64::try_from(n).unwrap())
}

fn place(n: usize) -> SourceOffset {
    position(n).into()
}

fn key(id: i64) -> Key {
    id.to_be_bytes().to_vec().into()
}

fn sink() -> QualifiedName {
    QualifiedName::new("d", "t")
}

fn planned(schema: &TableSchema) -> TargetTable {
    TargetTable::plan(schema, "ods", "t", Mode::Upsert).unwrap()
}

/// The in-memory state of a process.
struct Run {
    table: StoredTable,
    topology: Topology,
    merge: Merge<Vec<i64>>,
    /// The next transaction.
    at: usize,
    /// Rows that are not committed, and whether each is deleted.
    batch: Vec<(Row, bool)>,
}

impl ddl::Tables for Run {
    fn case(&self) -> NameCase {
        NameCase::Sensitive
    }

    fn find(&self, _: &str, _: &str) -> Option<Known<'_>> {
        Some(Known {
            schema: &self.table.schema,
            index: None,
            defaults: &self.table.defaults,
            details: &self.table.details,
        })
    }

    fn all(&self) -> Box<dyn Iterator<Item = Known<'_>> + '_> {
        Box::new(self.find("d", "t").into_iter())
    }
}

impl Run {
    fn destination(&self) -> &Destination {
        self.topology.destination(NO).unwrap()
    }

    fn notes(&self) -> &TableNotes {
        &self.topology.source(&QualifiedName::new("d", "t")).unwrap().notes
    }

    fn emit(&mut self, values: Vec<i64>, deleted: bool) {
        self.batch.push((self.table.column_names().into_iter().zip(values).collect(), deleted));
    }

    fn state(&self, at: usize) -> TargetState {
        TargetState {
            ahead: Some(self.merge.place(GROUP, TargetOffset::boundary(place(at)))),
            ..self.merge.checkpoint(GROUP)
        }
    }

    fn predict(&self, sql: &str) -> Result<Option<Evolution>, String> {
        let facts = &Facts { tables: [(QualifiedName::new("d", "t"), false)].into(), ..Facts::default() };
        let sql = sql.as_bytes();
        let sql_mode = 1 << 21;
        let migrations = &Migrations::default();
        let context = Context {
            sql,
            session: ddl::Session::with_mode(sql_mode, true),
            database: "d",
            accessed: None,
            facts,
            migrations,
        };
        let mut effect = ddl::judge(&ddl::read(sql, sql_mode, true), &context, self)
            .map_err(|_| "a statement does not fit the schema")?;
        Ok(effect
            .impacts
            .pop()
            .and_then(|harm| if let Follow::Evolve(evolution) = harm.follow { Some(*evolution) } else { None }))
    }

    fn plan(&self, evolution: &Evolution, drops: Drops, notes: &mut TableNotes) -> Result<Plan, String> {
        let before = &self.table.schema;
        let forms = [before, &evolution.schema]
            .map(|schema| (planned(schema), RowMapping::new(&Arc::new(schema.clone()), &[])));
        let values = &ValueRules::default();
        let shapes = Some(forms.each_ref().map(|(table, mapping)| Shape { table, mapping, values }));
        let partly_read = !self.merge.is_live(GROUP);
        let rebuilding = self.destination().rebuild.is_some();
        let policy = SchemaPolicy { drops, ..SchemaPolicy::default() };
        // Only a target that waits for a choice keeps dropped columns. Otherwise `keep` treats them as `move` does.
        notes.awaits_choice = drops == Drops::Keep;
        let change = Change {
            before,
            evolution,
            policy,
            options: EncodeOptions::default(),
            needs_full_scan: false,
            marker: crate::checkpoint::Marker { sequence: 0, time: 0 },
            skips_backfill: false,
            removed: crate::schema::partitions::Removed::Nothing,
        };
        change.plan(
            &TargetBefore {
                name: &sink(),
                mode: Mode::Upsert,
                shapes,
                partly_read,
                has_watermarks: false,
                rebuilding,
                has_feed: false,
                shadow: None,
            },
            notes,
        )
    }
}

struct World {
    rng: Rng,
    broken: Option<Rule>,
    drops: Drops,
    source: Source,
    doris: BTreeMap<String, Table>,
    /// Requests that Doris may execute again later: a table and its replacement, or `None` for a TRUNCATE.
    late: Vec<(String, Option<String>)>,
    store: Store<MemoryBackend>,
    /// Transactions that are committed.
    committed: usize,
}

impl World {
    fn new(seed: u64, broken: Option<Rule>) -> Self {
        let mut rng = Rng::with_seed(seed);
        let int = |name: &str| Column {
            name: name.to_owned(),
            ty: ColumnType::Int { unsigned: false },
            nullable: name != "id",
            charset: Charset::Binary,
            collation: 63,
        };
        let name = ("d".to_owned(), "t".to_owned());
        let schema = TableSchema {
            database: name.0.clone(),
            table: name.1.clone(),
            columns: Source::COLUMNS.map(int).into(),
            key: vec![0],
        };
        let mut table = Table::new(&planned(&schema));
        table.columns.extend((rng.u8(..10) == 0).then(|| column("own", &"INT")));
        let state = TargetState::default();
        let target = StoredTarget {
            target: NO,
            source: QualifiedName::new(&name.0, &name.1),
            sink: QualifiedName::new(&name.0, &name.1),
            mode: Mode::Upsert,
            state,
            quarantine: None,
            emptying: false,
        };
        let mut store = Store::new(MemoryBackend::default());
        let mut state = StoredState::new(1, String::new(), String::new());
        let details = Default::default();
        state.tables.push(StoredTable { schema, index: None, defaults: Vec::new(), details, needs_full_scan: false });
        state.targets.push(target);
        store.create(&state).unwrap();
        let drops = [Drops::Keep, Drops::Move, Drops::Follow, Drops::Follow][usize::from(rng.u8(..4))];
        let doris = [("t".to_owned(), table)].into();
        Self { rng, broken, drops, source: Source::new(), doris, late: Vec::new(), store, committed: 0 }
    }

    fn holds(&self, rule: Rule) -> bool {
        self.broken != Some(rule)
    }

    fn rewind(&mut self, place: &SourceOffset) {
        let Some(rewind) = self.store.as_of(&QualifiedName::new("d", "t"), place).unwrap() else { return };
        let mut topology = restored(&self.store, 0);
        for action in apply_at(&mut topology, TableEvent::Rewound(Box::new(rewind)), 0).unwrap() {
            let TableAction::Persist(write) = action else { panic!("{action:?}") };
            self.store.write_table(ERA, &write).unwrap();
        }
    }

    fn start(&mut self) -> Run {
        let StoredTarget { state, .. } = self.store.read().unwrap().unwrap().targets.remove(0);
        let at = self.committed.saturating_sub(self.rng.usize(..6));
        let ahead = state.ahead.filter(|ahead| ahead.passed != place(at));
        if self.holds(Rule::SchemaIsRewound) {
            self.rewind(&ahead.clone().map_or_else(|| place(at), |ahead| ahead.passed));
        }
        let (table, _) = self.store.table("d", "t").unwrap();
        let mut merge = Merge::new(place(at), None, Rules::default());
        merge.add_table(GROUP, &state.done, state.may_hold_more, ahead);
        merge.advance(position(at));
        let stored = self.store.read().unwrap().unwrap();
        let pending = self.store.pending_changes().unwrap();
        let topology = Topology::restore(Policy::default(), &stored, &pending, &|_| true, self.rng.fork());
        Run { table, topology, merge, at, batch: Vec::new() }
    }

    fn apply(&mut self, run: &mut Run, event: TableEvent) {
        let state = run.state(run.at);
        let is_progress = matches!(event, TableEvent::StepEnded(_, Outcome::Done));
        let is_statement = matches!(event, TableEvent::Changed { .. });
        let policy = &|_: &QualifiedName| SchemaPolicy { drops: self.drops, ..SchemaPolicy::default() };
        for action in run
            .topology
            .apply(
                event,
                &topology::Context {
                    now: 0,
                    sequence: 1,
                    resume_point: &|_| None,
                    committed: &|_| state.clone(),
                    policy,
                },
            )
            .unwrap()
        {
            match action {
                TableAction::Persist(TableWrite::Update(mut update)) => {
                    if is_statement && !self.holds(Rule::StepsAreDurable) {
                        update.targets[0].altering = None;
                    }
                    if !is_progress || update.targets[0].altering.is_none() || self.holds(Rule::ProgressIsDurable) {
                        self.store.write_table(ERA, &TableWrite::Update(update)).unwrap();
                    }
                }
                TableAction::Reconfigure { targets, reread: true } => {
                    run.merge.restart(GROUP, targets[0].1.may_hold_more)
                }
                _ => {}
            }
        }
    }

    fn next_event(&mut self, run: &mut Run) -> Result<(), String> {
        let Some(event) = self.source.log.get(run.at).cloned() else { return Ok(()) };
        let txn = TxnId::At(position(run.at));
        let is_old = run.notes().since.as_ref().is_some_and(|since| since.contains(&txn));
        if let Event::Statement(sql) = &event
            && !is_old
            && run.merge.ahead(GROUP).is_none()
            && !self.follow(run, sql)?
        {
            return Ok(());
        }
        run.merge.begin(txn);
        if let Event::Row { values, deleted } = event
            && !(is_old && self.holds(Rule::OldRowsAreSkipped))
        {
            if values.len() != run.table.schema.columns.len() {
                return Err("a row does not fit the schema".to_owned());
            }
            let kind = if deleted { ChangeKind::Delete } else { ChangeKind::Put };
            if run.merge.change(GROUP, &key(values[run.table.schema.key[0]]), 0, kind, || (values.clone(), 1))
                == Verdict::Emit
            {
                run.emit(values, deleted);
            }
        }
        run.at += 1;
        run.merge.commit(position(run.at));
        Ok(())
    }

    /// Applies a statement. Returns whether the stream may continue past it.
    fn follow(&mut self, run: &mut Run, sql: &str) -> Result<bool, String> {
        let Some(mut evolution) = run.predict(sql)? else { return Ok(true) };
        if evolution.rows == Rows::Other && !self.holds(Rule::UnknownRowsAreRebuilt) {
            evolution.rows = Rows::Changed;
        }
        let table = run.table.evolved(&evolution);
        let mut notes = run.notes().clone();
        let mut plan = run.plan(&evolution, self.drops, &mut notes)?;
        if plan.read == Read::Refill && !self.holds(Rule::UnknownValuesAreRead) {
            plan.read = Read::No;
        }
        if plan.is_idle() && notes == *run.notes() {
            assert!(self.store.evolve_at(ERA, &run.table, &table, &notes, &TxnId::At(position(run.at))).unwrap());
            self.apply(
                run,
                TableEvent::ChangedInPlace { schema: Arc::new(table.schema.clone()), notes: Box::new(notes) },
            );
        } else if let Some(proof) =
            AllCommitted::when(!run.destination().is_held() && (run.batch.is_empty() || !self.holds(Rule::CommitFirst)))
        {
            let behind = run.at + usize::from(self.holds(Rule::PlaceWithSchema));
            let notes = Box::new(TableNotes { since: Some(place(behind)), ..notes });
            let state = plan.state(Mode::Upsert, run.state(behind));
            let plans = vec![(
                NO,
                Ok(TargetPlan { steps: plan.steps, reread: plan.read != Read::No, state, ..TargetPlan::default() }),
            )];
            self.apply(
                run,
                TableEvent::Changed { proof, table: Box::new(table.clone()), notes, statement: sql.to_owned(), plans },
            );
        } else {
            return Ok(false);
        }
        if self.holds(Rule::ChunksAreGivenUp) {
            run.merge.abandon_all();
        }
        run.table = table;
        Ok(true)
    }

    /// Reads two current source rows using the known column names, or emits a pending chunk.
    fn chunk(&self, run: &mut Run) -> Option<()> {
        if let Some(entry) = run.merge.entry() {
            entry.rows.into_iter().for_each(|(_, values)| run.emit(values, false));
            return Some(());
        }
        let range = run.merge.unread(GROUP).into_iter().next().filter(|_| run.topology.may_read(NO))?;
        let names = run.table.column_names();
        let read = |(id, row): (&i64, &Row)| {
            Some((key(*id), names.iter().map(|name| row.get(name).copied()).collect::<Option<_>>()?))
        };
        let rows: Vec<(Key, Vec<i64>)> = self
            .source
            .rows
            .iter()
            .filter(|(id, _)| range.contains(&key(**id)))
            .take(2)
            .map(read)
            .collect::<Option<_>>()?;
        let covered = rows.get(1).map_or(Covered::ToEnd, |(last, _)| Covered::UpTo(last.clone()));
        let chunk = run.merge.open(GROUP, range)?.chunk;
        let end = self.source.log.len();
        (run.merge.fence(chunk, place(end)) && run.merge.read(chunk, rows, covered, position(end))).then_some(())
    }

    fn commit(&mut self, run: &mut Run) -> Result<(), String> {
        if run.destination().is_held()
            && (self.holds(Rule::NoLoadBeforeLastStep) || run.destination().rebuild.is_some())
        {
            return Ok(());
        }
        let table = self.doris.get_mut(run.destination().loads_into()).ok_or("the table is not there")?;
        for (row, deleted) in run.batch.drain(..) {
            row.get("id").ok_or("a row has no key")?;
            table.load(row, deleted);
        }
        self.store.settle(ERA, &TargetOffset::boundary(place(run.at)), &[(NO, run.state(run.at))]).unwrap();
        self.committed = self.committed.max(run.at);
        let is_whole = run.merge.is_live(GROUP) && run.merge.ahead(GROUP).is_none() && !run.destination().is_held();
        if is_whole && !table.shows(&self.source.states[run.at]) {
            return Err(format!("at {}: {table:?}, and the source has {:?}", run.at, self.source.states[run.at]));
        }
        Ok(())
    }

    fn step(&mut self, run: &mut Run) -> Result<(), String> {
        let destination = run.destination().clone();
        let Some(change) = destination.altering() else {
            let committed = run.batch.is_empty() || !self.holds(Rule::ReplaceWhenCommitted);
            if destination.state == DestinationState::Draining {
                self.apply(run, TableEvent::Drained(NO));
            } else if destination.rebuild.is_some() && run.merge.is_live(GROUP) && committed {
                self.apply(run, TableEvent::Filled(NO));
            }
            return Ok(());
        };
        let name = destination.loads_into();
        let plan = planned(&run.table.schema);
        let outcome = match &change.steps[change.next] {
            Step::Create => self.create(name, &plan, run.notes()),
            Step::Describe if self.holds(Rule::StepsFitTheTable) => {
                let columns = self.doris.get(name).ok_or("the table is not there")?.columns.clone();
                let mut kept = run.notes().target(&destination.name).kept.all();
                Outcome::Fitted { steps: fitted(&change.steps, columns, &mut kept), kept }
            }
            Step::Replace => {
                self.send(name.to_owned(), &Step::Replace)?;
                let names = self.doris["t"].columns.iter().map(|column| column.name.clone());
                Outcome::Swapped {
                    extra: names.filter(|name| !run.table.column_names().contains(name)).collect(),
                    old: None,
                }
            }
            step => self.send(name.to_owned(), step).map(|()| Outcome::Done)?,
        };
        // Sometimes lose Doris' response, so that the step is repeated.
        if self.rng.u8(..4) > 0 {
            self.apply(run, TableEvent::StepEnded(NO, outcome));
        }
        Ok(())
    }

    fn create(&mut self, name: &str, plan: &TargetTable, notes: &TableNotes) -> Outcome {
        let ExtraColumns { kept, own, .. } = ExtraColumns::of(&self.doris["t"].columns, plan, notes, &sink());
        if !own.is_empty() && self.holds(Rule::RebuildLosesNoColumn) {
            return Outcome::WouldLose(own);
        }
        let mut table = Table::new(plan);
        let carried =
            self.doris["t"].columns.iter().filter(|column| kept.contains(&column.name) && !table.has(&column.name));
        table.columns.extend(carried.cloned().collect::<Vec<_>>());
        self.doris.entry(name.to_owned()).or_insert(table);
        Outcome::Done
    }

    fn send(&mut self, name: String, step: &Step) -> Result<(), String> {
        let by = self.holds(Rule::EmptyByReplace).then(|| self.rng.u64(..).to_string());
        let Some(table) = self.doris.get_mut(&name) else {
            return if *step == Step::Replace { Ok(()) } else { Err("the table is not there".to_owned()) };
        };
        let request = match step {
            Step::Replace if !self.source.states.iter().any(|rows| table.shows(rows)) => {
                return Err("readers get a table that the source never had".to_owned());
            }
            Step::Replace => ("t".to_owned(), Some(name)),
            Step::Empty => {
                let empty = Table { rows: BTreeMap::new(), ..table.clone() };
                self.doris.extend(by.clone().map(|by| (by, empty)));
                (name, by)
            }
            _ => return step.of_columns().map_or(Ok(()), |step| table.alter(&step)),
        };
        self.late.push(request.clone());
        self.carry_out_request(request);
        Ok(())
    }

    fn carry_out_request(&mut self, (table, by): (String, Option<String>)) {
        match by.map(|by| self.doris.remove(&by)) {
            Some(new) => self.doris.extend(new.map(|new| (table, new))),
            None => self.doris.get_mut(&table).into_iter().for_each(|table| table.rows.clear()),
        }
    }

    fn play(&mut self) -> Result<(), String> {
        let mut run = self.start();
        let had_own = self.doris["t"].has("own");
        for turn in 0..5000 {
            let is_wild = turn < 300;
            match self.rng.u8(..30) {
                0 | 1 if is_wild => self.source.step(&mut self.rng),
                2 if is_wild => run = self.start(),
                3 => self.late.pop().into_iter().for_each(|request| self.carry_out_request(request)),
                4..8 => self.commit(&mut run)?,
                8..13 => self.chunk(&mut run).unwrap_or_default(),
                13..20 => self.step(&mut run)?,
                _ => self.next_event(&mut run)?,
            }
            if had_own && !self.doris["t"].has("own") {
                return Err("a column of the user's is lost".to_owned());
            }
            if let Some(why) = run.destination().quarantine() {
                return if had_own { Ok(()) } else { Err(format!("it waits for nothing: {}", why.reason)) };
            }
            let is_idle = run.merge.is_live(GROUP) && run.topology.changing().next().is_none();
            if !is_wild && run.at == self.source.log.len() && is_idle {
                return self.commit(&mut run);
            }
        }
        Err("the engine waits without an end".to_owned())
    }
}

#[test]
#[ignore = "in the full set: cargo full"]
fn with_every_rule_the_target_equals_its_source() {
    let histories = if std::env::var_os("MILLSTREAM_LONG").is_some() { 20_000 } else { 500 };
    // With seed 18,246, a restart during a refill finds an already delivered row, and the next restart begins after its delete.
    for seed in (0..histories).chain([18_246]) {
        let mut world = World::new(seed, None);
        assert_eq!(world.play(), Ok(()), "seed {seed}: {:?}", world.source.log);
    }
}

#[test]
#[ignore = "in the full set: cargo full"]
fn each_broken_rule_is_noticed_and_explained() {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/internals/schema-changes.md"))
        .unwrap();
    for rule in RULES {
        assert!((0..2000).any(|seed| World::new(seed, Some(rule)).play().is_err()), "{rule:?} is not noticed");
        assert!(page.contains(&format!("| `{rule:?}` |")), "{rule:?} is not explained");
    }
}
