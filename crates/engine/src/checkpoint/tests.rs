use millstream_doris_sink::Mode;

use super::*;
use crate::delivery::{
    EpochRecord, LoadEnd, LoadId, LoadRecord, TargetChange, TargetNo, TargetOffset, TargetState, XaChange,
};
use crate::merge::XaCheckpoint;
use crate::name::QualifiedName;

fn record(epoch: u64, era: u32) -> EpochRecord {
    EpochRecord {
        epoch,
        era,
        committed: false,
        previous: TargetOffset::default(),
        next: TargetOffset::default(),
        targets: vec![TargetChange {
            target: TargetNo(1),
            previous: TargetState::default(),
            next: TargetState { may_hold_more: true, ..TargetState::default() },
        }],
        loads: vec![LoadRecord {
            id: LoadId { epoch, target: TargetNo(1), part: 0 },
            label: "l".to_owned(),
            txn: 5,
            seq: (1, 2),
            rows: 2,
            mode: Mode::Append,
            end: LoadEnd { coordinate: TargetOffset::default(), done: Vec::new() },
            more: false,
            staged: false,
        }],
        ties: Vec::new(),
        output_bytes: None,
        xa: Default::default(),
    }
}

fn target() -> StoredTarget {
    StoredTarget {
        target: TargetNo(1),
        source: QualifiedName::new("shop", "orders"),
        sink: QualifiedName::new("ods", "orders"),
        mode: Mode::Append,
        state: TargetState::default(),
        quarantine: None,
        emptying: false,
    }
}

fn store_with(era: u32, targets: Vec<StoredTarget>) -> Store<MemoryBackend> {
    let mut store = Store::new(MemoryBackend::default());
    store.create(&StoredState { era, targets, ..StoredState::new(1, "uuid".to_owned(), "shop".to_owned()) }).unwrap();
    store
}

fn store() -> Store<MemoryBackend> {
    store_with(0, vec![target()])
}

#[test]
fn a_writer_whose_successor_started_gets_no_permit() {
    let mut store = store();
    let ours = store.next_era().unwrap();
    assert_eq!(store.write_record(ours, &record(1, ours)).unwrap().epoch(), 1);
    let next = store.next_era().unwrap();
    assert!(matches!(
        store.write_record(ours, &record(2, ours)),
        Err(StoreError::Superseded { stored, ours: o }) if stored == next && o == ours
    ));
    assert!(store.mark_committed(ours, 1).is_err());
    assert_eq!(store.read().unwrap().unwrap().record.unwrap().epoch, 1);
}

#[test]
fn era_overflow_fails_until_the_pipeline_id_is_renewed() {
    let mut store = store_with(MAX_ERA - 1, Vec::new());
    assert!(!store.is_worn_out().unwrap());
    assert_eq!(store.next_era().unwrap(), MAX_ERA);
    assert!(store.is_worn_out().unwrap());
    assert!(store.next_era().unwrap_err().to_string().contains("resync -c FILE --all --truncate"));
    store.renew(7).unwrap();
    assert_eq!((store.next_era().unwrap(), store.read().unwrap().unwrap().pipeline), (1, 7));
}

#[test]
fn checkpoint_stores_its_state_and_can_be_marked_committed() {
    let mut store = store();
    let era = store.next_era().unwrap();
    store.write_record(era, &record(3, era)).unwrap();
    let state = store.read().unwrap().unwrap();
    assert!(!state.record.as_ref().unwrap().committed);
    assert!(state.targets[0].state.may_hold_more);
    assert!(store.mark_committed(era, 2).is_err());
    store.mark_committed(era, 3).unwrap();
    assert!(store.read().unwrap().unwrap().record.unwrap().committed);
}

#[test]
fn forget_past_prevents_reading_earlier_positions() {
    let mut store = store();
    let era = store.next_era().unwrap();
    let at = |offset| TargetOffset::boundary(millstream_binlog::Position::new("b.000009", offset));
    let needs = XaCheckpoint { read_from: Some(at(4).passed), ..XaCheckpoint::default() };
    let xa = XaChange { previous: needs.clone(), next: needs.clone() };
    store.write_record(era, &EpochRecord { next: at(900), xa, ..record(7, era) }).unwrap();
    // The binlog was reset, so the new position is before the old one.
    let now = at(150);
    assert_eq!(*store.read().unwrap().unwrap().xa_at(&now.passed), needs);
    assert!(store.forget_past(era + 1, &now).is_err(), "not the owner");
    store.forget_past(era, &now).unwrap();
    let state = store.read().unwrap().unwrap();
    assert_eq!((&state.stream, state.xa_at(&now.passed)), (&now, &XaCheckpoint::default()));
    let record = state.record.unwrap();
    assert!(record.committed && record.epoch == 7, "labels go on from its epoch");
}

#[test]
fn quarantine_survives_checkpoints_of_other_targets() {
    let why = Quarantine { at: TargetOffset::default(), reason: "row 3".to_owned(), since: 7 };
    let state = TargetState { ahead: Some(TargetOffset::default()), ..TargetState::default() };
    let other = StoredTarget { target: TargetNo(2), state, quarantine: Some(why), ..target() };
    let mut store = store_with(1, vec![target(), other.clone()]);

    store.write_record(1, &record(1, 1)).unwrap();
    assert_eq!(store.read().unwrap().unwrap().targets[1], other);
}

#[test]
fn eras_end_before_they_overflow_the_sequence() {
    let mut store = store_with(MAX_ERA - 1, Vec::new());
    assert_eq!(store.next_era().unwrap(), MAX_ERA);
    assert!(matches!(store.next_era(), Err(StoreError::EraOverflow)));
}

#[test]
fn a_request_to_truncate_stays_until_it_is_done() {
    let mut store = store_with(1, vec![target()]);
    let orders = QualifiedName::new("shop", "orders");
    for request in [Request::TRUNCATE, Request::REFILL] {
        store.write_table(1, &TableWrite::Requests(vec![(orders.clone(), request)])).unwrap();
    }
    store.write_record(1, &record(1, 1)).unwrap();
    assert_eq!(store.pending_changes().unwrap().requests[&orders], Request::TRUNCATE);

    let done = TableWrite::RequestsDone(vec![orders]);
    assert!(store.write_table(2, &done).is_err(), "not the owner");
    store.write_table(1, &done).unwrap();
    assert!(store.pending_changes().unwrap().requests.is_empty());
}

#[test]
fn new_file_request_is_stored_atomically_with_its_resyncs() {
    let mut store = store();
    let era = store.next_era().unwrap();
    store.write_record(era, &EpochRecord { output_bytes: Some(900), ..record(1, era) }).unwrap();
    let request = ResyncRequest { database: "shop".to_owned(), table: "orders".to_owned(), truncate: true };
    store.request_new_file(core::slice::from_ref(&request)).unwrap();
    let state = store.read().unwrap().unwrap();
    assert_eq!((state.resync, state.record.unwrap().output_bytes), (vec![request], None));
}

#[test]
fn corrupt_value_error_names_its_key() {
    let mut backend = store().into_backend();
    backend.write(&[("stream".to_owned(), "{".to_owned())]).unwrap();
    let error = Store::new(backend).read().unwrap_err().to_string();
    assert!(error.contains("damaged at stream"), "{error}");
}

#[test]
fn a_newer_format_is_refused() {
    let mut backend = store().into_backend();
    backend.write(&[("format".to_owned(), "8".to_owned())]).unwrap();
    assert!(matches!(Store::new(backend).read(), Err(StoreError::Format { found: 8, known: 7 })));
}
