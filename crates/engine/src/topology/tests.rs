//! Tests every topology event in every state, and the transitions whose order matters.
#![allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]

use millstream_binlog::{Charset, Column, ColumnType, Position, TableSchema};
use millstream_doris_sink::Mode;

use super::*;
use crate::checkpoint::{MemoryBackend, Removal, RemovalCause, Step, Store, StoredState, StoredTable, TableNotes};
use crate::config::SchemaPolicy;
use crate::delivery::TargetOffset;

pub(super) const ERA: u32 = 0;

pub(super) fn position(n: usize) -> Position {
    Position::new("log.1", u64::try_from(n).unwrap())
}

pub(super) fn offset(n: usize) -> TargetOffset {
    TargetOffset::boundary(crate::delivery::SourceOffset::from(position(n)))
}

pub(super) fn proof() -> AllCommitted {
    AllCommitted::when(true).unwrap()
}

pub(super) fn table(name: &str, needs_full_scan: bool) -> StoredTable {
    let ty = ColumnType::Int { unsigned: false };
    let id = Column { name: "id".into(), ty, nullable: false, charset: Charset::Binary, collation: 63 };
    let schema = TableSchema { database: "d".into(), table: name.into(), columns: vec![id], key: vec![0] };
    StoredTable { schema, index: None, defaults: Vec::new(), details: Default::default(), needs_full_scan }
}

/// A table with an upsert target of the same name, and an append target.
pub(super) fn description(table: StoredTable, notes: TableNotes, fence: usize) -> Described {
    let route = |suffix| QualifiedName::new("ods", &format!("{}{suffix}", table.schema.table));
    let routes = vec![(route(""), Mode::Upsert), (route("_log"), Mode::Append)];
    Described::Table(Box::new(Description {
        table,
        notes,
        fence: position(fence),
        routes,
        excluded: Vec::new(),
        undecided: None,
        beginning: None,
    }))
}

pub(super) fn barrier(at: usize) -> TableEvent {
    let here = Some(position(at));
    let offset = offset(at);
    TableEvent::Barrier(Barrier {
        proof: proof(),
        here,
        offset,
        may_add: true,
        skips_snapshot: false,
        sequence: NextNumbers { scan_row: 1, change: 2 },
        always_swept: Default::default(),
        shared: Default::default(),
    })
}

pub(super) fn failure(cause: FailureScope) -> TargetFailure {
    TargetFailure { why: StopReason::LoadRefused, text: "no".into(), cause }
}

pub(super) fn new_store() -> Store<MemoryBackend> {
    let mut store = Store::new(MemoryBackend::default());
    store.create(&StoredState::new(1, String::new(), String::new())).unwrap();
    store
}

pub(crate) fn restored(store: &Store<MemoryBackend>, seed: u64) -> Topology {
    let state = store.read().unwrap().unwrap();
    let pending = store.pending_changes().unwrap();
    Topology::restore(
        Policy { first_retry: Some(60), ..Policy::default() },
        &state,
        &pending,
        &|_| true,
        fastrand::Rng::with_seed(seed),
    )
}

/// Applies an event while every target has its rows up to position `at`.
pub(crate) fn apply_at(topology: &mut Topology, event: TableEvent, at: usize) -> Result<Vec<TableAction>, RunError> {
    apply_when(topology, event, at, 0)
}

fn apply_when(topology: &mut Topology, event: TableEvent, at: usize, now: u64) -> Result<Vec<TableAction>, RunError> {
    let committed = &|_| TargetState { ahead: Some(offset(at)), ..TargetState::default() };
    topology.apply(
        event,
        &Context { now, sequence: 1, resume_point: &|_| None, committed, policy: &|_| SchemaPolicy::default() },
    )
}

/// A test fixture: a topology and the state store that it writes to. The table `d.other` uses target numbers 1 and 2.
pub(super) struct Bench {
    pub(super) topology: Topology,
    pub(super) store: Store<MemoryBackend>,
    at: usize,
    /// The simulated current time, in Unix seconds.
    pub(super) now: u64,
}

pub(super) const UPSERT: TargetNo = TargetNo(3);
pub(super) const HISTORY: TargetNo = TargetNo(4);

pub(super) fn t() -> QualifiedName {
    QualifiedName::new("d", "t")
}

impl Bench {
    fn new() -> Self {
        let store = new_store();
        let mut bench = Self { topology: restored(&store, 1), store, at: 10, now: 0 };
        bench.apply(TableEvent::Started { states: BTreeMap::new(), new: BTreeSet::new() });
        bench.capture("other");
        bench
    }

    pub(super) fn apply(&mut self, event: TableEvent) -> Vec<TableAction> {
        let actions = apply_when(&mut self.topology, event, self.at, self.now).unwrap();
        for action in &actions {
            if let TableAction::Persist(write) = action {
                self.store.write_table(ERA, write).unwrap();
            }
        }
        self.topology.check();
        actions
    }

    pub(super) fn answer(&self, name: &str, found: Described) -> TableEvent {
        let renewal = self.store.detached_table("d", name).unwrap().map(Box::new);
        TableEvent::Described {
            table: QualifiedName::new("d", name),
            ticket: self.topology.last_ticket,
            renewal,
            found,
        }
    }

    fn found(&self, name: &str) -> TableEvent {
        let notes = self.store.detached_table("d", name).unwrap().map(|renewal| renewal.notes).unwrap_or_default();
        self.answer(name, description(table(name, false), notes, 5))
    }

    pub(super) fn capture(&mut self, name: &str) {
        self.apply(TableEvent::Appeared(QualifiedName::new("d", name)));
        self.apply(self.found(name));
        self.apply(TableEvent::Create(QualifiedName::new("d", name)));
        self.apply(TableEvent::Created { table: QualifiedName::new("d", name), result: Ok(false) });
        self.apply(barrier(self.at));
    }

    fn changed(steps: Vec<Step>) -> TableEvent {
        let plans = vec![(UPSERT, Ok(TargetPlan { reread: steps == [Step::Create], steps, ..TargetPlan::default() }))];
        let table = Box::new(table("t", false));
        let notes = Box::default();
        TableEvent::Changed { proof: proof(), table, notes, statement: "ALTER".into(), plans }
    }

    fn replaced(gone: bool) -> TableEvent {
        TableEvent::Replaced { proof: proof(), table: t(), statement: "RENAME".into(), gone, emptied: false }
    }

    pub(super) fn swapped() -> TableEvent {
        TableEvent::StepEnded(UPSERT, Outcome::Swapped { extra: Vec::new(), old: None })
    }

    /// Creates a fixture in which `d.t` and its upsert target are in the named state.
    pub(super) fn in_state(state: &str) -> Self {
        let from = |before, event: &dyn Fn(&Self) -> TableEvent| {
            let mut bench = Self::in_state(before);
            bench.apply(event(&bench));
            bench
        };
        match state {
            "unknown" => Self::new(),
            "describing" => from("unknown", &|_| TableEvent::Appeared(t())),
            "invisible" => from("describing", &|bench| bench.answer("t", Described::Missing(position(5)))),
            "refused" => from("describing", &|bench| bench.answer("t", Described::Refused("no key".into()))),
            "described" => from("describing", &|bench| bench.found("t")),
            "creating" => from("described", &|_| TableEvent::Create(t())),
            "open" => from("prepared", &|_| barrier(10)),
            "retried" => from("refused", &|_| TableEvent::RetryRefused(t())),
            "prepared" => from("creating", &|_| TableEvent::Created { table: t(), result: Ok(false) }),
            "interrupted" => from("open", &|_| TableEvent::ScanInterrupted(UPSERT)),
            "requested" => from("open", &|_| TableEvent::ResyncRequested(vec![(t(), Request::TRUNCATE)])),
            "altering" => from("open", &|_| Self::changed(vec![Step::Empty])),
            "creating a rebuild" => from("open", &|_| Self::changed(vec![Step::Create])),
            "rebuilding" => from("creating a rebuild", &|_| TableEvent::StepEnded(UPSERT, Outcome::Done)),
            "draining" => from("rebuilding", &|_| TableEvent::Filled(UPSERT)),
            "swapping" => from("draining", &|_| TableEvent::Drained(UPSERT)),
            "sweep requested" => from("open", &|_| TableEvent::ResyncRequested(vec![(t(), Request::SWEEP)])),
            "sweep fenced" => from("sweep requested", &|_| TableEvent::LogEnd { ticket: 1, end: position(10) }),
            "adopting" => from("sweep fenced", &|_| barrier(10)),
            "refilling" => from("adopting", &|_| TableEvent::StepEnded(UPSERT, Outcome::Done)),
            "refilled" => from("refilling", &|_| TableEvent::Filled(UPSERT)),
            "sweeping" => from("refilled", &|_| TableEvent::Drained(UPSERT)),
            "quarantined" => from("open", &|_| TableEvent::Failed(UPSERT, failure(FailureScope::Destination))),
            "all quarantined" => {
                from("quarantined", &|_| TableEvent::Failed(HISTORY, failure(FailureScope::Destination)))
            }
            "released" => from("rebuilding", &|_| Self::replaced(false)),
            "gone" => from("rebuilding", &|_| Self::replaced(true)),
            _ => panic!("there is no state {state}"),
        }
    }
}

#[test]
fn every_event_in_every_state_keeps_the_invariants_or_is_an_internal_error() {
    const UNCAPTURED: [&str; 10] = [
        "unknown",
        "describing",
        "invisible",
        "refused",
        "described",
        "creating",
        "prepared",
        "retried",
        "released",
        "gone",
    ];
    const OPEN: [&str; 8] =
        ["sweep requested", "refilling", "refilled", "open", "interrupted", "requested", "rebuilding", "draining"];
    const ALTERED: [&str; 4] = ["sweeping", "altering", "creating a rebuild", "swapping"];
    const QUARANTINED: [&str; 2] = ["quarantined", "all quarantined"];
    let served = [&OPEN[..], &ALTERED].concat();
    let captured = [&served[..], &QUARANTINED].concat();
    let all = [&captured[..], &UNCAPTURED].concat();
    let known: Vec<&str> = all.iter().copied().filter(|state| !["unknown", "gone"].contains(state)).collect();
    for state in &all {
        let bench = Bench::in_state(state);
        let ended = |outcome| TableEvent::StepEnded(UPSERT, outcome);
        let requested = |request| TableEvent::ResyncRequested(vec![(t(), request)]);
        let schema = std::sync::Arc::new(table("t", false).schema);
        // Each event, with the states in which it is valid.
        let events: Vec<(TableEvent, &[&str])> = vec![
            (TableEvent::Appeared(t()), &all),
            (TableEvent::Vanished(t()), &all),
            (TableEvent::DatabaseDropped("d".into()), &all),
            (bench.found("t"), &all),
            (bench.answer("t", Described::NoTable), &all),
            (TableEvent::Passed(position(9)), &all),
            (barrier(10), &all),
            (TableEvent::Create(t()), &all),
            (TableEvent::RetryRefused(t()), &all),
            (TableEvent::Created { table: t(), result: Ok(true) }, &all),
            (TableEvent::Created { table: t(), result: Err(NotCreated::Later) }, &all),
            (TableEvent::Created { table: t(), result: Err(NotCreated::Refused("has rows".into())) }, &all),
            (
                TableEvent::Created {
                    table: t(),
                    result: Err(NotCreated::Owned("owned".into(), vec![(t(), Mode::Upsert)])),
                },
                &all,
            ),
            (Bench::changed(vec![Step::Empty]), &OPEN),
            (Bench::changed(vec![Step::Create]), &served),
            (TableEvent::ChangedInPlace { schema, notes: Box::default() }, &captured),
            (Bench::replaced(true), &all),
            (Bench::replaced(false), &all),
            (TableEvent::RowsDoNotFit { table: t(), what: "rows".into() }, &all),
            (TableEvent::Failed(UPSERT, failure(FailureScope::Source)), &captured),
            (requested(Request::REFILL), &known),
            (requested(Request::SWEEP), &known),
            (TableEvent::LogEnd { ticket: 1, end: position(9) }, &all),
            (requested(Request::TRUNCATE), &known),
            (requested(Request::recover(false)), &known),
            (requested(Request::recover(true)), &known),
            (TableEvent::Retry(UPSERT), &all),
            (TableEvent::Blocked(UPSERT), &captured),
            (TableEvent::ScanInterrupted(UPSERT), &served),
            (TableEvent::Filled(UPSERT), &["rebuilding", "refilling"]),
            (TableEvent::Drained(UPSERT), &["draining", "refilled"]),
            (ended(Outcome::Done), &["altering", "creating a rebuild", "sweeping"]),
            (
                ended(Outcome::Fitted { steps: Vec::new(), kept: Vec::new() }),
                &["altering", "creating a rebuild", "sweeping"],
            ),
            (Bench::swapped(), &["swapping"]),
            (ended(Outcome::WouldLose(vec!["own".into()])), &ALTERED),
            (ended(Outcome::Refused("no".into())), &ALTERED),
            (TableEvent::LeftoverDropped(t()), &all),
        ];
        for (event, possible) in events {
            let mut topology = bench.topology.clone();
            let case = format!("{state}: {event:?}");
            match apply_at(&mut topology, event, 10) {
                Ok(_) => {
                    assert!(possible.contains(state), "no error for {case}");
                    topology.check();
                }
                Err(e) => {
                    assert!(!possible.contains(state) && e.to_string().contains("internal error"), "{e} for {case}")
                }
            }
        }
    }
}

#[test]
fn a_table_that_is_swapped_a_thousand_times_leaves_nothing_behind() {
    let mut bench = Bench::in_state("open");
    for n in 0..1000 {
        let copy = QualifiedName::new("d", &format!("copy_{n}"));
        for event in [TableEvent::Appeared(copy.clone()), TableEvent::Vanished(copy), Bench::replaced(false)] {
            for action in bench.apply(event) {
                if let TableAction::DropLeftover(table) = action {
                    bench.apply(TableEvent::LeftoverDropped(table.table));
                }
            }
        }
        bench.capture("t");
    }
    let Topology { sources, targets, leftovers, last_target, .. } = &bench.topology;
    assert_eq!((sources.len(), targets.len(), leftovers.len(), *last_target), (2, 4, 0, HISTORY.0));
    let pending = bench.store.pending_changes().unwrap();
    assert!(pending.detached.is_empty() && pending.leftovers.is_empty());
}

#[test]
fn a_quarantine_during_a_rebuild_reports_the_position_of_the_table_that_readers_see() {
    let mut bench = Bench::in_state("rebuilding");
    bench.at = 99;
    let actions = bench.apply(TableEvent::Failed(UPSERT, failure(FailureScope::Destination)));
    assert!(matches!(
        actions[..],
        [TableAction::Persist(_), TableAction::Detach(UPSERT), TableAction::DropLeftover(_)]
    ));
    for topology in [&bench.topology, &restored(&bench.store, 1)] {
        let [QuarantinedTarget { target, advice, .. }] = &topology.quarantined()[..] else { panic!("not one target") };
        assert_eq!((&*target.target, &target.at), ("ods.t", &offset(10).passed.to_string()));
        assert!(advice.contains("`millstream resync -c FILE d.t`"), "{advice}");
    }
}

#[test]
fn the_last_target_stops_the_run_unless_it_needs_a_decision() {
    let mut bench = Bench::new();
    assert!(!bench.topology.may_quarantine(&[TargetNo(1)], FailureScope::Source));
    bench.apply(TableEvent::Failed(TargetNo(1), failure(FailureScope::Destination)));
    let stop =
        apply_at(&mut bench.topology.clone(), TableEvent::Failed(TargetNo(2), failure(FailureScope::Destination)), 10);
    assert_eq!(stop.unwrap_err().reason(), Some(StopReason::LoadRefused));
    bench.apply(TableEvent::Failed(TargetNo(2), failure(FailureScope::Decision)));
    assert_eq!(bench.topology.quarantined().len(), 2);
}

#[test]
fn the_advice_rebuilds_a_target_with_kept_rows_and_spares_the_history() {
    let mut bench = Bench::in_state("creating");
    bench.apply(TableEvent::Created { table: t(), result: Ok(true) });
    bench.apply(barrier(10));
    bench.apply(TableEvent::Failed(UPSERT, failure(FailureScope::Destination)));
    assert!(bench.topology.quarantined()[0].advice.contains("-c FILE d.t`"));
    for (discard, steps) in [(false, Some(vec![Step::Create])), (true, Some(vec![Step::Reset]))] {
        bench.apply(TableEvent::Failed(UPSERT, failure(FailureScope::Destination)));
        bench.apply(TableEvent::ResyncRequested(vec![(t(), Request::recover(discard))]));
        bench.apply(TableEvent::LogEnd { ticket: 1, end: position(10) });
        assert_eq!(bench.topology.wants_barrier(Some(&position(9)), true), discard);
        bench.apply(barrier(10));
        assert_eq!(bench.topology.destination(UPSERT).unwrap().altering().map(|change| change.steps.clone()), steps);
        assert_eq!(bench.topology.destination(HISTORY).unwrap().state, DestinationState::Open);
    }
}

#[test]
fn a_replaced_table_with_kept_rows_is_rebuilt_and_keeps_their_limit() {
    let mut bench = Bench::in_state("creating");
    bench.apply(TableEvent::Created { table: t(), result: Ok(true) });
    bench.apply(barrier(10));
    bench.apply(Bench::replaced(false));
    bench.capture("t");
    assert!(bench.topology.destination(UPSERT).unwrap().rebuild.is_some());
    assert_eq!(bench.topology.source(&t()).unwrap().notes.kept_up_to(), Some(1));
}

#[test]
fn discarding_kept_rows_rebuilds_a_quarantined_history_instead_of_emptying_it() {
    let mut bench = Bench::in_state("creating");
    bench.apply(TableEvent::Created { table: t(), result: Ok(true) });
    bench.apply(barrier(10));
    for no in [UPSERT, HISTORY] {
        bench.apply(TableEvent::Failed(no, failure(FailureScope::Destination)));
    }
    bench.apply(TableEvent::ResyncRequested(vec![(t(), Request::recover(true))]));
    bench.capture("t");
    let [upsert, history] = [UPSERT, HISTORY].map(|no| bench.topology.destination(no).unwrap());
    assert!(upsert.is_reset() && history.rebuild.is_some());
    assert!(!bench.topology.source(&t()).unwrap().notes.keeps_rows);
}

#[test]
fn a_sweep_starts_after_the_stream_has_passed_the_latest_request() {
    let mut bench = Bench::in_state("sweep fenced");
    let starts_at = |bench: &Bench, at| bench.topology.wants_barrier(Some(&position(at)), true);
    assert!(starts_at(&bench, 10) && !starts_at(&bench, 9));
    bench.apply(TableEvent::ResyncRequested(vec![(t(), Request::SWEEP)]));
    bench.apply(TableEvent::LogEnd { ticket: 1, end: position(10) });
    assert!(!starts_at(&bench, 20));
    bench.apply(TableEvent::LogEnd { ticket: 2, end: position(20) });
    assert!(starts_at(&bench, 20) && !starts_at(&bench, 19));
}

#[test]
fn a_removal_is_stored_once_delays_a_successor_and_never_hits_a_captured_table() {
    let removal = Removal {
        has_gap: false,
        source: t(),
        keeps_all: false,
        table: Bench::in_state("open").topology.destination(UPSERT).unwrap().name.clone(),
        shard: None,
        last: None,
        mark: String::new(),
        kept_up_to: None,
        cause: RemovalCause::Dropped,
        empties: true,
        heir: None,
        dated: String::new(),
        copied: None,
        dropped_at: None,
        delayed_until: None,
        is_offered: false,
        shadow: None,
    };
    let mut bench = Bench::in_state("open");
    bench.apply(TableEvent::RemovalsPlanned(vec![removal.clone(), removal]));
    assert_eq!(bench.store.pending_changes().unwrap().removals.len(), 1);
    let mut restarted = bench.topology.clone();
    restarted.resume_removals();
    assert_eq!(restarted.removals().count(), 0);

    bench.apply(Bench::replaced(true));
    bench.apply(TableEvent::Appeared(t()));
    bench.apply(bench.found("t"));
    let creatable = |bench: &Bench| bench.topology.creatable(Some(&position(99))).count();
    assert_eq!(creatable(&bench), 0);
    bench.apply(TableEvent::RemovalAdvanced(0, None));
    assert_eq!((creatable(&bench), bench.store.pending_changes().unwrap().removals.len()), (1, 0));
}

#[test]
fn a_table_map_that_is_malformed_at_every_position_causes_only_one_rebuild() {
    use millstream_binlog::event::EventBody;
    use millstream_binlog::{DecoderOptions, EventDecoder};

    let mismatch = |end: u8| {
        // The only column is a DECIMAL(1,2).
        let body = b"\x01\0\0\0\0\0\0\0\x01d\0\x01t\0\x01\xf6\x02\x01\x02\0";
        let raw = [&[0, 0, 0, 0, 19, 0, 0, 0, 0, 39, 0, 0, 0, end, 0, 0, 0, 0, 0][..], body].concat();
        let event = EventDecoder::new(DecoderOptions::default()).decode(&raw).unwrap();
        let EventBody::TableMap(map) = event.body else { panic!("{event:?}") };
        TableEvent::RowsDoNotMatch { table: t(), what: map.resolve(&table("t", false).schema).unwrap_err().to_string() }
    };
    let is_reload = |action: &TableAction| matches!(action, TableAction::Persist(TableWrite::Released { .. }));
    let mut bench = Bench::in_state("open");
    assert!(bench.apply(mismatch(90)).iter().any(is_reload));
    bench.capture("t");
    assert!(!bench.topology.is_idle(&t()));
    assert!(!bench.apply(mismatch(200)).iter().any(is_reload));
    assert!(bench.topology.is_idle(&t()));
}
