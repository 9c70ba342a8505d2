//! Converts a table's notes. They had a list of targets for each fact, and now have one record for each target.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::old::{Name, Values, name_in};
use crate::checkpoint::StoreError;
use crate::config::helper_names::belongs_to;

type Object = Map<String, Value>;

/// The fields that keep their name and their value.
const UNCHANGED: [&str; 26] = [
    "could_be_mirror",
    "departed",
    "excluded",
    "from_catalog",
    "frozen_columns",
    "gaps",
    "has_late_key",
    "has_lost_key",
    "history_end",
    "keeps_deleted",
    "keeps_rows",
    "kept_computed",
    "keyless_since",
    "last_kept",
    "marked_at",
    "mismatch",
    "old_tables",
    "rebuild_refused",
    "reload_tables",
    "reloaded_at",
    "renamed_to",
    "renames",
    "shaped",
    "since",
    "superseded",
    "unreplaced_tables",
];

/// The other fields.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Notes {
    /// The last statement, if the table was altered.
    last: Option<String>,
    parked: Option<Object>,
    history_lacks_marker: bool,
    history_lacks_rows: bool,
    /// The ID of a comparison of all upsert targets that is due.
    unchecked: Option<u64>,

    shards: Vec<(Name, String)>,
    former_shards: Vec<(Name, String)>,
    aliases: Vec<Alias>,
    adopted_keys: Vec<(Name, Value)>,
    former_targets: Vec<(Name, String)>,
    reloaded_columns: Vec<(Name, Value)>,
    comparisons: Vec<(Name, Value)>,
    target_gaps: Vec<OfTarget>,
    history_faults: Vec<OfTarget>,

    requested_histories: Vec<Name>,
    without_keep_deleted: Vec<Name>,
    outdated: Vec<Name>,
    unmasked: Vec<Name>,
    replaces: Vec<Name>,
    taken_over: Vec<Name>,
    unprepared: Vec<Name>,
    of_dropped_table: Vec<Name>,
    reloaded_histories: Vec<Name>,

    /// Since format 6, this says which targets the following fields are about.
    per_target: Vec<PerTarget>,
    kept_columns: Vec<String>,
    kept_in_history: Vec<String>,
    stops: Vec<Numbered>,
    retries: Vec<Numbered>,
    resumed_for_resync: Vec<u32>,
    emptied_at: Vec<(u32, i64)>,
}

#[derive(Deserialize)]
struct Alias {
    sink: Name,
    name: String,
    stored: String,
}

#[derive(Deserialize)]
struct OfTarget {
    target: Name,
    #[serde(flatten)]
    fact: Object,
}

#[derive(Deserialize)]
struct Numbered {
    target: u32,
    #[serde(flatten)]
    fact: Object,
}

impl Numbered {
    fn object(&self) -> Object {
        let mut object = self.fact.clone();
        object.insert("target".to_owned(), self.target.into());
        object
    }
}

#[derive(Deserialize)]
struct PerTarget {
    target: Name,
    #[serde(default)]
    numbers: Vec<u32>,
    #[serde(default)]
    kept: Kept,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Kept {
    upsert: Vec<String>,
    history: Vec<String>,
}

/// A target of the table. The oldest states know only the name of a detached one.
pub(super) struct KnownTarget {
    pub(super) name: Name,
    pub(super) no: Option<u32>,
    pub(super) mode: Option<String>,
}

impl KnownTarget {
    pub(super) fn may_be_upsert(&self) -> bool {
        self.mode.as_deref() != Some("append")
    }
}

/// The new records, by Doris table.
#[derive(Default)]
struct Records(BTreeMap<Name, Object>);

impl Records {
    fn field(&mut self, target: &Name, field: &str, empty: Value) -> &mut Value {
        self.0.entry(target.clone()).or_default().entry(field).or_insert(empty)
    }

    fn set(&mut self, target: &Name, field: &str, value: impl Into<Value>) {
        *self.field(target, field, Value::Null) = value.into();
    }

    fn push(&mut self, target: &Name, field: &str, value: impl Into<Value>) {
        if let Some(list) = self.field(target, field, json!([])).as_array_mut() {
            list.push(value.into());
        }
    }
}

impl Notes {
    /// Without `per_target`, there is one list of kept columns for each mode, and a history uses both. Every target gets
    /// what it has used so far, and its next rebuild shows which of those columns it has.
    fn assign(&mut self, targets: &[KnownTarget]) {
        let former = self.former_targets.iter().map(|(name, mode)| (name, None, Some(mode.as_str())));
        let present = targets.iter().map(|target| (&target.name, target.no, target.mode.as_deref()));

        for (name, no, mode) in former.chain(present) {
            let mut kept = Kept { upsert: self.kept_columns.clone(), history: Vec::new() };
            if mode != Some("upsert") {
                kept.history.clone_from(&self.kept_in_history);
            }
            self.per_target.push(PerTarget { target: name.clone(), numbers: Vec::from_iter(no), kept });
        }
    }

    fn add_numbered(&self, records: &mut Records) {
        for PerTarget { target, numbers, kept } in &self.per_target {
            if kept.upsert.is_empty() && kept.history.is_empty() {
                records.0.get_mut(target).map(|record| record.remove("kept"));
            } else {
                records.set(target, "kept", json!({ "upsert": kept.upsert, "history": kept.history }));
            }

            for stop in self.stops.iter().filter(|stop| numbers.contains(&stop.target)) {
                records.set(target, "stop", convert_stop(stop.object()));
            }
            for retry in self.retries.iter().filter(|retry| numbers.contains(&retry.target)) {
                records.set(target, "retry", retry.object());
            }
            for no in self.resumed_for_resync.iter().filter(|no| numbers.contains(no)) {
                records.set(target, "resumed_for_resync", *no);
            }
            for (no, sequence) in self.emptied_at.iter().filter(|(no, _)| numbers.contains(no)) {
                if let Some(by_number) = records.field(target, "emptied_at", json!({})).as_object_mut() {
                    by_number.insert(no.to_string(), json!(sequence));
                }
            }
        }
    }

    fn add_named(&self, records: &mut Records) {
        // The first entry counts.
        for (target, shard) in self.shards.iter().rev() {
            records.set(target, "shard", shard.as_str());
        }
        for (target, shard) in &self.former_shards {
            records.push(target, "former_shards", shard.as_str());
        }
        for Alias { sink, name, stored } in &self.aliases {
            records.push(sink, "aliases", json!({ "name": name, "stored": stored }));
        }
        for (target, mode) in &self.former_targets {
            records.push(target, "former_modes", mode.as_str());
        }
        for OfTarget { target, fact } in &self.target_gaps {
            records.set(target, "gap", fact.clone());
        }

        let single_values = [
            (&self.adopted_keys, "adopted_key"),
            (&self.reloaded_columns, "reloaded_columns"),
            (&self.comparisons, "comparison"),
        ];
        for (entries, field) in single_values {
            for (target, value) in entries {
                records.set(target, field, value.clone());
            }
        }

        let flags = [
            (&self.requested_histories, "is_requested_history"),
            (&self.without_keep_deleted, "lacks_keep_deleted"),
            (&self.outdated, "is_outdated"),
            (&self.unmasked, "is_unmasked"),
            (&self.replaces, "awaits_replacement"),
            (&self.taken_over, "has_earlier_shard_rows"),
            (&self.unprepared, "is_unprepared"),
            (&self.of_dropped_table, "is_of_dropped_table"),
            (&self.reloaded_histories, "is_reloaded_history"),
        ];
        for (targets, field) in flags {
            for target in targets {
                records.set(target, field, true);
            }
        }
    }

    /// A target's doubt was always about accepted transactions. Other doubts were a flag of the table, without a cause.
    fn add_doubts(&self, targets: &[KnownTarget], records: &mut Records) {
        let doubts =
            records.0.values_mut().filter_map(|it| it.get_mut("comparison")?.get_mut("doubt")?.as_object_mut());
        for doubt in doubts {
            doubt.entry("cause").or_insert_with(|| json!("accepted_transactions"));
        }

        let Some(id) = self.unchecked else { return };
        for KnownTarget { name, .. } in targets.iter().filter(|target| target.mode.as_deref() == Some("upsert")) {
            if let Some(comparison) = records.field(name, "comparison", json!({})).as_object_mut() {
                comparison.insert("doubt".to_owned(), json!({ "id": id, "cause": "upgrade", "has_failed": false }));
            }
        }
    }

    /// A history that was known to differ from the source is in doubt. An ignored fault was that of a plain log.
    fn add_history_doubts(&self, targets: &[KnownTarget], records: &mut Records) {
        for KnownTarget { name, .. } in targets.iter().filter(|target| target.mode.as_deref() != Some("upsert")) {
            let faults = self.history_faults.iter().filter(|it| it.target == *name);
            let causes_of = |it: &OfTarget| it.fact.get("cause").cloned();
            if self.history_lacks_rows || faults.clone().filter_map(causes_of).any(|it| it == "dropped_partition") {
                records.set(name, "has_rows_of_partitions", true);
            }

            let reported = faults.filter(|it| it.fact.get("severity") != Some(&json!("ignored")));
            let causes = Vec::from_iter(reported.filter_map(causes_of));
            let cause =
                if self.history_lacks_marker || self.history_lacks_rows || causes.iter().any(|it| it != "cascade") {
                    "statement"
                } else if causes.is_empty() {
                    continue;
                } else {
                    "cascades"
                };
            if let Some(comparison) = records.field(name, "comparison", json!({})).as_object_mut() {
                comparison.insert("doubt".to_owned(), json!({ "id": 0, "cause": cause, "has_failed": false }));
            }
        }
    }
}

fn convert_stop(mut stop: Object) -> Object {
    let resuming = match stop.remove("obstacle").unwrap_or_default() {
        Value::Null => json!("possible"),
        why if why == "" => json!("done"),
        why => json!({ "impossible": why }),
    };
    stop.insert("resuming".to_owned(), resuming);

    // Format 4 paused a replay by quarantining its targets.
    let is_paused = stop.remove("slice").is_some_and(|slice| !slice.is_null());
    stop.insert("is_paused".to_owned(), is_paused.into());
    stop
}

/// A parked table had a list of its later names. One name, apart from those of migration tools, means a rename.
fn take_departure(parked: &mut Object) -> Result<Option<Value>, serde_json::Error> {
    let Some(successors) = parked.remove("successors") else { return Ok(None) };
    let mut names: Vec<Name> = serde_json::from_value(successors)?;
    names.retain(|[_, table]| belongs_to(table).is_none());

    let [name] = names.as_slice() else { return Ok(None) };
    Ok(Some(json!({ "name": name, "statement": "RENAME TABLE" })))
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || *value == false || value.as_array().is_some_and(Vec::is_empty)
}

/// Converts the notes of a table that has these `targets`.
pub(super) fn convert(stored: &Value, targets: &[KnownTarget]) -> Result<Value, serde_json::Error> {
    let mut old = Notes::deserialize(stored)?;
    if old.per_target.is_empty() {
        old.assign(targets);
    }

    let mut records = Records::default();
    old.add_numbered(&mut records);
    old.add_named(&mut records);
    old.add_history_doubts(targets, &mut records);
    old.add_doubts(targets, &mut records);

    let mut new = Object::new();
    for field in UNCHANGED {
        new.insert(field.to_owned(), stored.get(field).cloned().unwrap_or_default());
    }
    let has_columns = |it: &PerTarget| it.kept.upsert.iter().any(|name| name != "_ms_deleted_at");
    let is_upsert = |it: &&PerTarget| targets.iter().any(|known| known.name == it.target && known.may_be_upsert());
    // Otherwise the kept rows are those from before the pipeline, which no choice concerns.
    let may_have_dropped = old.last.is_some() || stored.get("partitions").is_some_and(Value::is_object);
    let has_dropped_rows = may_have_dropped && new.get("keeps_rows") == Some(&true.into());
    let keeps_data = has_dropped_rows || old.per_target.iter().filter(is_upsert).any(has_columns);
    new.insert("awaits_choice".to_owned(), keeps_data.into());
    new.insert("targets".to_owned(), json!(Vec::from_iter(records.0)));
    new.insert("was_altered".to_owned(), old.last.is_some().into());

    if let Some(mut parked) = old.parked {
        if let Some(departed) = take_departure(&mut parked)? {
            new.insert("departed".to_owned(), departed);
        }
        new.insert("parked".to_owned(), parked.into());
    }

    new.retain(|_, value| !is_empty(value));
    Ok(new.into())
}

/// Converts the notes of all captured tables.
pub(super) fn convert_captured(values: &mut Values) -> Result<(), StoreError> {
    let mut by_table = BTreeMap::<Name, Vec<KnownTarget>>::new();
    for target in values.targets()? {
        let known = KnownTarget { name: values.visible(&target)?, no: Some(target.target), mode: Some(target.mode) };
        by_table.entry(target.source).or_default().push(known);
    }

    values.edit("notes/", |key, notes| {
        let targets = name_in(key, "notes/").and_then(|table| by_table.remove(&table));
        *notes = convert(notes, &targets.unwrap_or_default())?;
        Ok(())
    })
}

/// Lists the released targets of a state that has no such list. The converted notes have those of captured tables.
pub(super) fn list_released(values: &mut Values) -> Result<(), StoreError> {
    #[derive(Deserialize)]
    struct Converted {
        #[serde(default)]
        targets: Vec<(Name, Object)>,
    }

    const RELEASED: &str = "remark/released";
    if values.has(RELEASED) {
        return Ok(());
    }

    let mut released = Vec::new();
    for key in values.keys("notes/") {
        let source = name_in(&key, "notes/");
        for (sink, record) in values.get::<Converted>(&key)?.into_iter().flat_map(|notes| notes.targets) {
            // A fallback history can also end without an edit.
            let [_, table] = &sink;
            if record.contains_key("former_modes") && !table.ends_with("_ms_history") {
                let shard = record.get("shard");
                released.push(json!({ "source": source, "sink": sink, "shard": shard, "is_dismissed": false }));
            }
        }
    }

    if !released.is_empty() {
        values.set(RELEASED, &released.into());
    }
    Ok(())
}
