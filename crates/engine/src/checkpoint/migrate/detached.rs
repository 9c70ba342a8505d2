//! Converts the entries of tables that are not captured at present.

use serde::Deserialize;
use serde_json::{Value, json};

use super::notes::{self, KnownTarget};
use super::old::{Name, Values, key_of};
use super::work::convert_trigger;
use crate::checkpoint::StoreError;

const DETACHED: &str = "detached/";

#[derive(Deserialize)]
struct Renewal {
    database: String,
    table: String,
    statement: String,
    targets: Vec<Name>,
    #[serde(default)]
    detached: Vec<Value>,
    #[serde(default)]
    columns: Vec<String>,
    notes: Option<Value>,
    #[serde(default)]
    altered: bool,
    /// Whether a truncation is requested.
    #[serde(default)]
    asked: bool,
    #[serde(default)]
    gone: bool,
    #[serde(default)]
    has_gap: bool,
}

#[derive(Deserialize)]
struct DetachedTarget {
    no: u32,
    sink: Name,
    mode: String,
}

impl Renewal {
    fn name(&self) -> Name {
        [self.database.clone(), self.table.clone()]
    }

    fn known_targets(&self) -> Result<Vec<KnownTarget>, serde_json::Error> {
        let detached: Vec<_> = self.detached.iter().map(DetachedTarget::deserialize).collect::<Result<_, _>>()?;

        let mut known = Vec::new();
        for name in &self.targets {
            let target = detached.iter().find(|target| target.sink == *name);
            let no = target.map(|target| target.no);
            let mode = target.map(|target| target.mode.clone());
            known.push(KnownTarget { name: name.clone(), no, mode });
        }
        Ok(known)
    }

    fn converted(&self) -> Result<Value, serde_json::Error> {
        let no_notes = json!({});
        let targets = self.known_targets()?;
        let mut notes = notes::convert(self.notes.as_ref().unwrap_or(&no_notes), &targets)?;

        // The upsert targets of a dropped table have kept its rows.
        if self.gone
            && targets.iter().any(KnownTarget::may_be_upsert)
            && let Some(notes) = notes.as_object_mut().filter(|notes| !notes.contains_key("renamed_to"))
        {
            notes.insert("awaits_choice".to_owned(), true.into());
        }

        // A truncation during a rebuild stored the name of the rebuild's table instead of the target's.
        let unnamed = self.targets.iter().filter(|[_, table]| self.asked && table.starts_with("ms_new_"));
        let unnamed_in = Vec::from_iter(unnamed.map(|[database, _]| database));

        let mut entry = json!({
            "name": self.name(),
            "statement": self.statement,
            "targets": self.targets,
            "unnamed_in": unnamed_in,
            "detached": self.detached,
            "columns": self.columns,
            "notes": notes,
            "altered": self.altered,
            "gone": self.gone,
            "has_gap": self.has_gap,
        });
        convert_trigger(&mut entry);
        Ok(entry)
    }
}

pub(super) fn convert(values: &mut Values) -> Result<(), StoreError> {
    values.rename("renewal/", DETACHED);

    let mut truncated = Vec::new();
    values.edit(DETACHED, |_, entry| {
        let old = Renewal::deserialize(&*entry)?;
        if old.asked {
            truncated.push(old.name());
        }
        *entry = old.converted()?;
        Ok(())
    })?;

    for name in &truncated {
        let [database, table] = name;
        values.set(&key_of("resync/", name), &json!({ "database": database, "table": table, "truncate": true }));
    }
    Ok(())
}

/// Moves each quarantined target whose source table was replaced or dropped into the entry of that table.
pub(super) fn adopt_orphans(values: &mut Values) -> Result<(), StoreError> {
    for target in values.targets()? {
        let Some(quarantine) = &target.quarantine else { continue };
        if values.has(&key_of("table/", &target.source)) {
            continue;
        }

        let key = key_of(DETACHED, &target.source);
        let sink = json!(values.visible(&target)?);
        let mut entry: Value = values.get(&key)?.unwrap_or_else(|| {
            let trigger = json!({ "other": "DROP TABLE" });
            json!({ "name": target.source, "trigger": trigger, "targets": [], "detached": [], "gone": true })
        });

        if let Some(targets) = entry.get_mut("targets").and_then(Value::as_array_mut) {
            targets.retain(|name| *name != sink);
            targets.push(sink.clone());
        }
        if let Some(detached) = entry.get_mut("detached").and_then(Value::as_array_mut) {
            detached.push(json!({
                "no": target.target,
                "sink": sink,
                "mode": target.mode,
                "at": quarantine.get("at"),
                "quarantine": quarantine,
                "last": target.last,
            }));
        }
        values.set(&key, &entry);

        if values.remove(&target.key("old_table/")) {
            values.set(&key_of("leftover/", &target.sink), &Value::Null);
        }
        for prefix in ["target/", "altering/", "rebuild/", "sweep/"] {
            values.remove(&target.key(prefix));
        }
        for prefix in ["notes/", "before/"] {
            values.remove(&key_of(prefix, &target.source));
        }
    }
    Ok(())
}
