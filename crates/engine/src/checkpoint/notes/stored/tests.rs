//! The stored form of notes stays that of the released versions.

use serde_json::{Value, json};

use super::*;
use crate::checkpoint::resume::ResumePoint;
use crate::checkpoint::{FaultCause, GapCause};

fn name(table: &str) -> QualifiedName {
    QualifiedName::new("ods", table)
}

fn targets() -> Vec<KnownTarget> {
    let target = |table, no, mode| KnownTarget { name: name(table), no: Some(TargetNo(no)), mode: Some(mode) };
    vec![target("a", 1, TableMode::Upsert), target("b", 2, TableMode::Upsert), target("log", 3, TableMode::Append)]
}

/// Every fact about a target, as format 6 first stored it.
fn released() -> Value {
    let [a, b, log, old] = ["a", "b", "log", "old"].map(name);
    json!({
        "excluded": [], "keeps_rows": false, "history_lacks_rows": false, "history_end": null, "superseded": [],
        "since": null, "from_catalog": null, "last": null,
        "adopted_keys": [[a, ["day"]]],
        "shards": [[b, "s1"]],
        "former_shards": [[b, "s0"]],
        "aliases": [{ "sink": b, "name": "uid", "stored": "id" }],
        "kept_columns": ["v"],
        "kept_in_history": ["v", "w"],
        "outdated": [a],
        "unmasked": [b],
        "keeps_deleted": true,
        "without_keep_deleted": [b],
        "history_faults": [
            { "target": log, "cause": { "missing_values": "n" }, "severity": "warning", "is_in_new_table": true },
            { "target": log, "cause": "cascade", "severity": "ignored", "is_in_new_table": false },
        ],
        "requested_histories": [log],
        "former_targets": [[old, "upsert"]],
        "retries": [{ "target": 2, "attempts": 3, "phase": { "waiting": { "since": 10, "spent": 1 } } }],
        "stops": [{
            "target": 3, "point": ResumePoint::default(), "obstacle": "", "last_sequence": 9, "failures": 0,
            "missed_cascades": false, "slice": null, "is_after_request": false,
        }],
        "target_gaps": [{ "target": a, "cause": "went_back", "found_at": 5, "id": u64::MAX, "is_suspected": true }],
        "reloaded_histories": [log],
        "reloaded_columns": [[a, ["id"]]],
        "of_dropped_table": [a],
        "unprepared": [b],
        "resumed_for_resync": [3],
        "emptied_at": [[1, 7]],
        "replaces": [a],
        "taken_over": [b],
    })
}

fn read(stored: &Value) -> StoredNotes {
    serde_json::from_str(&stored.to_string()).unwrap()
}

#[test]
fn each_released_fact_goes_to_its_target() {
    let stored = read(&released());
    assert!(stored.needs_targets());
    let notes = stored.into_notes(&targets());
    let [a, b, log, old] = ["a", "b", "log", "old"].map(|table| notes.target(&name(table)));

    assert_eq!([a, b, log].map(|it| it.gap_cause()), [Some(GapCause::WentBack), None, None]);
    assert_eq!([a, b, log].map(|it| it.retry.map(|retry| retry.attempts)), [None, Some(3), None]);
    assert_eq!([a, b, log].map(|it| it.stop.is_some()), [false, false, true]);
    assert_eq!([a, b, log].map(|it| it.awaits_replacement), [true, false, false]);
    assert_eq!([a, b, log].map(|it| it.has_earlier_shard_rows), [false, true, false]);
    assert_eq!([a, b, log].map(|it| it.history_faults.has(&FaultCause::Cascade)), [false, false, true]);
    assert_eq!([1, 2].map(|no| notes.emptied_at(TargetNo(no))), [Some(7), None]);
    assert_eq!([a, b, log, old].map(|it| it.kept.all().join(" ")), ["v", "v", "v w", "v"]);
}

#[test]
fn released_versions_can_read_what_is_written() {
    let notes = read(&released()).into_notes(&targets());
    let mut written = serde_json::to_value(&notes).unwrap();

    let again = read(&written);
    assert!(!again.needs_targets());
    assert_eq!(again.into_notes(&[]), notes);

    written.as_object_mut().unwrap().remove("per_target");
    assert_eq!(written, released());
}

#[test]
fn empty_records_are_not_stored() {
    let mut notes = TableNotes::default();
    notes.target_mut(&name("a")).gap = None;

    assert_eq!(notes, TableNotes::default());
    assert_eq!(serde_json::to_value(&notes).unwrap(), serde_json::to_value(TableNotes::default()).unwrap());
}
