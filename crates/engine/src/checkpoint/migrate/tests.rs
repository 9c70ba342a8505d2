//! The old forms that no recorded state has. `tests/tests/offline/migration.rs` converts the recorded ones.

use serde_json::{Value, json};

use super::verification::{self, CountedDifference};
use crate::checkpoint::resume::{ResumePoint, Resuming};
use crate::checkpoint::{
    Backend as _, DoubtCause, GapCause, Leftover, MemoryBackend, PendingChanges, Request, Store, StoreError, Trigger,
};
use crate::delivery::{TargetNo, TargetOffset, TargetState};
use crate::name::QualifiedName;
use crate::offset::XaCheckpoint;

fn sink(table: &str) -> QualifiedName {
    QualifiedName::new("ods", table)
}

fn source() -> QualifiedName {
    QualifiedName::new("d", "t")
}

fn target(no: u32, table: &str, mode: &str) -> (String, Value) {
    let state = TargetState::default();
    let value = json!({ "target": no, "source": source(), "sink": sink(table), "mode": mode, "state": state });
    (format!("target/{no:010}"), value)
}

fn entry(key: &str, value: Value) -> (String, Value) {
    (key.to_owned(), value)
}

fn old_store(entries: Vec<(String, Value)>) -> Store<MemoryBackend> {
    let mut backend = MemoryBackend::default();
    backend.write(&[("format".to_owned(), "6".to_owned())]).unwrap();
    backend.write(&Vec::from_iter(entries.into_iter().map(|(key, value)| (key, value.to_string())))).unwrap();
    Store::new(backend)
}

/// The state of a table with the upsert targets `a` and `b`, and the history `log`.
fn with_notes(notes: Value, more: &[(String, Value)]) -> PendingChanges {
    let mut entries = vec![target(1, "a", "upsert"), target(2, "b", "upsert"), target(3, "log", "append")];
    entries.push(entry("notes/d\0t", notes));
    entries.extend_from_slice(more);
    old_store(entries).pending_changes().unwrap()
}

fn stop(no: u32, obstacle: &Value, slice: &Value) -> Value {
    json!({
        "target": no, "point": ResumePoint::default(), "obstacle": obstacle, "last_sequence": 9, "failures": 0,
        "missed_cascades": false, "slice": slice,
    })
}

#[test]
fn each_fact_goes_to_its_target() {
    let [a, b, log, old] = ["a", "b", "log", "old"].map(sink);
    let stored = json!({
        "adopted_keys": [[a, ["day"]]],
        "shards": [[b, "s1"]],
        "former_shards": [[b, "s0"]],
        "aliases": [{ "sink": b, "name": "uid", "stored": "id" }],
        "kept_columns": ["v"],
        "kept_in_history": ["v", "w"],
        "outdated": [a],
        "unmasked": [b],
        "without_keep_deleted": [b],
        "history_faults": [{ "target": log, "cause": "cascade", "severity": "ignored", "is_in_new_table": false }],
        "history_lacks_marker": true,
        "requested_histories": [log],
        "former_targets": [[old, "upsert"]],
        "retries": [{ "target": 2, "attempts": 3, "phase": { "waiting": { "since": 10, "spent": 1 } } }],
        "target_gaps": [{ "target": a, "cause": "went_back", "found_at": 5, "id": u64::MAX, "is_suspected": true }],
        "comparisons": [[b, { "accepted_skip": "end" }]],
        "reloaded_histories": [log],
        "reloaded_columns": [[a, []]],
        "of_dropped_table": [a],
        "unprepared": [b],
        "resumed_for_resync": [3],
        "emptied_at": [[1, 7]],
        "replaces": [a],
        "taken_over": [b],
    });
    let pending = with_notes(stored, &[]);
    let notes = &pending.notes[&source()];
    assert!(pending.released.get(&source(), &old).is_some() && pending.released.iter().count() == 1);
    assert_eq!([1, 2].map(|no| notes.emptied_at(TargetNo(no))), [Some(7), None]);
    assert_eq!(notes.suspected_target(u64::MAX), Some(&a));

    let [a, b, log, old] = [a, b, log, old].map(|name| notes.target(&name));
    assert_eq!([a, b, log, old].map(|it| it.kept.all().join(" ")), ["v", "v", "v w", "v"]);
    assert_eq!([a, b, log].map(|it| it.gap_cause()), [Some(GapCause::WentBack), None, None]);
    assert_eq!([a, b, log].map(|it| it.retry.map(|retry| retry.attempts)), [None, Some(3), None]);
    assert_eq!([a, b, log].map(|it| it.resumed_for_resync), [None, None, Some(TargetNo(3))]);
    let doubts = [a, b, log].map(|it| it.comparison.doubt.map(|doubt| doubt.cause));
    assert_eq!(doubts, [None, None, Some(DoubtCause::Statement)]);

    assert!(a.is_outdated && a.is_of_dropped_table && a.awaits_replacement && a.adopted_key == ["day"]);
    assert_eq!([&a.reloaded_columns, &b.reloaded_columns], [&Some(Vec::new()), &None]);
    assert!(b.is_unmasked && b.lacks_keep_deleted && b.is_unprepared && b.has_earlier_shard_rows);
    assert!(b.shard.as_deref() == Some("s1") && b.former_shards == ["s0"] && b.aliases[0].stored == "id");
    assert_eq!(b.comparison.accepted_skip.as_deref(), Some("end"));
    assert!(log.is_requested_history && log.is_reloaded_history);
}

#[test]
fn every_fact_about_the_table_stays() {
    let stored = json!({
        "could_be_mirror": true, "excluded": ["x"], "from_catalog": { "server": "s", "file": "f", "offset": 4 },
        "frozen_columns": ["f"], "gaps": ["g"], "has_late_key": true, "has_lost_key": true, "history_end": [1, 2],
        "keeps_deleted": true, "keeps_rows": true, "kept_computed": ["c"],
        "keyless_since": 3, "last_kept": 0, "marked_at": 5, "mismatch": 6, "old_tables": [["ods", "o"]],
        "rebuild_refused": true, "reload_tables": ["r"], "reloaded_at": 7, "renamed_to": ["d", "u"],
        "renames": [["a", "b"]], "superseded": ["s"],
        "unreplaced_tables": ["u"],
    });
    let pending = with_notes(stored.clone(), &[]);
    assert_eq!(json!(pending.notes[&source()]), stored);
}

#[test]
fn a_pending_comparison_becomes_a_doubt_of_each_upsert_target() {
    use super::notes::{KnownTarget, convert};

    let target =
        |table: &str, mode: &str| KnownTarget { name: ["ods".into(), table.into()], no: None, mode: Some(mode.into()) };
    let accepted = json!([[["ods", "log"], { "doubt": { "id": 3, "has_failed": false } }]]);
    let stored = json!({ "unchecked": 8, "comparisons": accepted });
    let converted = convert(&stored, &[target("t", "upsert"), target("log", "append")]).unwrap();

    let notes: crate::checkpoint::TableNotes = serde_json::from_value(converted).unwrap();
    let doubt =
        |table| notes.target(&QualifiedName::new("ods", table)).comparison.doubt.map(|it| (it.id, it.cause.text()));
    assert_eq!([doubt("t"), doubt("log")], [Some((8, "an upgrade")), Some((3, "the accepted transactions"))]);
}

#[test]
fn a_quarantine_keeps_whether_it_can_resume() {
    let slice = json!({ "secs": 1, "nanos": 0 });
    let stops =
        [stop(1, &Value::Null, &slice), stop(2, &json!("why"), &Value::Null), stop(3, &json!(""), &Value::Null)];
    let pending = with_notes(json!({ "stops": stops }), &[]);

    let stops = pending.notes[&source()].stops().map(|stop| (stop.resuming.clone(), stop.is_paused));
    let expected =
        [(Resuming::Possible, true), (Resuming::Impossible("why".to_owned()), false), (Resuming::Done, false)];
    assert_eq!(Vec::from_iter(stops), expected);
}

#[test]
fn the_only_later_name_of_a_parked_table_is_its_rename() {
    for (successors, expected) in [(json!([["d", "_t_del"], ["d", "u"]]), Some("d.u")), (json!([]), None)] {
        let parked = json!({ "xa": XaCheckpoint::default(), "cause": "", "as_of": 1, "successors": successors });
        let pending = with_notes(json!({ "parked": parked }), &[]);

        let notes = &pending.notes[&source()];
        let name = notes.departed.as_ref().and_then(|departed| departed.name.as_ref());
        assert_eq!(name.map(ToString::to_string).as_deref(), expected);
        assert!(notes.parked.is_some());
    }
}

#[test]
fn only_a_users_request_to_truncate_stays() {
    let request = [entry("resync/d\0t", json!({ "database": "d", "table": "t", "truncate": true }))];

    let requested = with_notes(json!({ "history_end": null }), &request);
    assert_eq!(requested.requests[&source()], Request::TRUNCATE);

    let interrupted = with_notes(json!({ "history_end": [1, 2] }), &request);
    assert!(interrupted.requests.is_empty());
}

#[test]
fn a_detached_table_keeps_its_request_and_its_unnamed_target() {
    for asked in [true, false] {
        let targets = [sink("ms_new_1")];
        let table = json!({ "database": "d", "table": "t", "statement": "resync", "targets": targets, "asked": asked });
        let pending = old_store(vec![entry("renewal/d\0t", table)]).pending_changes().unwrap();

        let table = &pending.detached[0];
        assert_eq!(table.trigger, Trigger::Resync);
        assert_eq!(pending.requests.get(&source()), asked.then_some(&Request::TRUNCATE));
        assert_eq!([table.owns(&sink("t")), table.owns(&source())], [asked, false]);
    }
}

#[test]
fn a_target_without_its_table_is_detached() {
    let (key, mut orphan) = target(4, "ms_new_1", "append");
    orphan["quarantine"] = json!({ "at": TargetOffset::default(), "reason": "why", "since": 1 });
    orphan["last"] = json!(70);
    let store = old_store(vec![(key.clone(), orphan), entry("beside/0000000004", json!("log"))]);

    let pending = store.pending_changes().unwrap();
    let table = &pending.detached[0];
    let detached = table.detached(&sink("log")).unwrap();
    assert!(table.gone && table.targets == [sink("log")] && pending.old_table.is_empty());
    assert_eq!((detached.no, detached.last), (TargetNo(4), Some(70)));
    assert_eq!(detached.quarantine.as_ref().unwrap().reason, "why");
    assert_eq!(Vec::from_iter(pending.leftovers), [Leftover::expendable(sink("ms_new_1"))]);
    assert_eq!(store.backend.value(&key).unwrap(), None);
}

#[test]
fn a_missing_key_means_the_old_default() {
    let shaping = json!({ "version": 1, "settings": { "tables": [{ "match": "d.t", "filter": "1" }] } });

    let oldest = old_store(vec![entry("shaping", shaping.clone())]).defaults().unwrap();
    assert!(!oldest.has_auto_format && !oldest.follows_cascades && !oldest.nulls_zero_dates);
    assert_eq!((oldest.has_legacy_expressions, oldest.hash_version), (true, 1));

    let corrected = old_store(vec![entry("shaping", shaping), entry("remark/hash_version", json!(1))]);
    let corrected = corrected.defaults().unwrap();
    assert_eq!((corrected.has_legacy_expressions, corrected.hash_version), (false, 1));

    let unshaped = old_store(Vec::new()).defaults().unwrap();
    assert_eq!((unshaped.has_legacy_expressions, unshaped.hash_version), (false, 2));
}

#[test]
fn a_damaged_value_is_named_and_nothing_is_written() {
    let mut store = old_store(vec![entry("notes/d\0t", json!({ "shards": 1 }))]);

    assert!(matches!(store.next_era(), Err(StoreError::Corrupt { key, .. }) if key == "notes/d\0t"));
    assert_eq!(store.into_backend().value("format").unwrap().as_deref(), Some("6"));
}

#[test]
fn verification_keeps_its_differences_and_its_unfinished_target() {
    let report = |stage: &str| json!({ "outcome": { "stage": stage } });
    let mut file = json!({
        "continuous": { "targets": [report("done"), report("open")], "at": 1, "cursor": { "read": 5 } },
        "proofs": { "d.t": { "ods.a": { "differing": 2 }, "ods.b": { "differing": 0 } } },
    });

    let difference = CountedDifference { table: "d.t".to_owned(), target: "ods.a".to_owned(), keys: 2 };
    assert_eq!(verification::convert(&mut file, 2), [difference]);
    assert_eq!(file["proofs"]["d.t"], json!({ "ods.a": { "differs": true }, "ods.b": {} }));
    assert_eq!(file["continuous"]["targets"], json!([]));
    assert_eq!(file["queues"], json!([null, { "targets": [report("open")], "at": 0, "cursor": { "read": 5 } }]));

    let converted = file.clone();
    assert!(verification::convert(&mut file, 2).is_empty() && file == converted);
}

#[test]
fn only_rows_that_a_statement_may_have_dropped_await_a_choice() {
    let stored =
        [json!({ "keeps_rows": true }), json!({ "keeps_rows": true, "last": "ALTER" }), json!({ "last": "ALTER" })];
    assert_eq!(stored.map(|notes| with_notes(notes, &[]).notes[&source()].awaits_choice), [false, true, false]);
}
