//! Describes a state for `check --against`: its schemas, settings and pending work, without any key or value of a row.

use serde_json::{Map, Value};

use crate::checkpoint::{Backend as _, MemoryBackend, MetadataKey, SUSPECTS, Store, StoreError};
use crate::reason::StopReason;

/// These can quote rows, and no prediction needs them.
const LEFT_OUT: [&str; 4] =
    [SUSPECTS, MetadataKey::Events.key(), MetadataKey::LastStop.key(), MetadataKey::Verification.key()];

/// Removes the keys and values of rows, wherever their records are nested.
fn remove_rows(value: &mut Value) {
    let record = match value {
        Value::Array(items) => return items.iter_mut().for_each(remove_rows),
        Value::Object(record) => record,
        _ => return,
    };

    // The bounds of an unfinished snapshot.
    let ranges = record.get("done").and_then(Value::as_array).into_iter().flatten();
    if ranges.filter_map(Value::as_array).flatten().any(Value::is_string) {
        record.insert("done".to_owned(), Value::Array(Vec::new()));
        record.insert("may_hold_more".to_owned(), true.into());
    }

    // A difference.
    if record.contains_key("has_extra_rows") {
        record.extend(["keys", "hashes"].map(|name| (name.to_owned(), Value::Array(Vec::new()))));
    }

    // A quarantine.
    if record.contains_key("since")
        && let Some(Value::String(reason)) = record.get_mut("reason")
    {
        let text = "`millstream status` shows the reason";
        *reason = StopReason::of_marked(reason).map_or_else(|| text.to_owned(), |code| code.marked(text));
    }
    record.values_mut().for_each(remove_rows);
}

/// Describes the state that has these keys and values.
pub(crate) fn describe(values: Vec<(String, String)>) -> Value {
    let described = |(key, text): (String, String)| {
        let record = serde_json::from_str(&text).ok().filter(|it: &Value| it.is_object() || it.is_array());
        let mut value = record.unwrap_or(Value::String(text));
        remove_rows(&mut value);
        (key, value)
    };
    values.into_iter().filter(|(key, _)| !LEFT_OUT.contains(&key.as_str())).map(described).collect()
}

/// Makes a state of a description.
pub(crate) fn read(description: Map<String, Value>) -> Result<Store<MemoryBackend>, StoreError> {
    let text = |value| if let Value::String(text) = value { text } else { value.to_string() };
    let mut backend = MemoryBackend::default();
    backend.write(&Vec::from_iter(description.into_iter().map(|(key, value)| (key, text(value)))))?;
    Ok(Store::new(backend))
}
