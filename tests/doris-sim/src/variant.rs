//! VARIANT columns. A BE splits each document into one subcolumn per path, so a query returns a different document.

use crate::Release;
use crate::table::Column;
use crate::world::World;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// `variant_max_merged_tablet_schema_size` of 2.1 and 3.0.
const MAX_COLUMNS: usize = 2048;
/// The maximum length of a JSON key in bytes. Doris' error message says 255, which is one too many.
const MAX_NAME: usize = 254;

/// The subcolumns of one load. All its rows are treated as if they went to one tablet.
#[derive(Debug, Default)]
pub(crate) struct Subcolumns {
    /// The member names of each path, by column ID and dotted path.
    paths: BTreeMap<(u32, String), Vec<String>>,
    /// The first error. It fails the whole load instead of filtering a row.
    error: Option<String>,
}

impl Subcolumns {
    /// Adds a document, and returns it as a query would.
    pub(crate) fn add(&mut self, column: &Column, text: &[u8]) -> Vec<u8> {
        let mut stored = Value::Object(Map::new());
        match serde_json::from_slice(text) {
            Ok(document) if !has_oversized_integer(text) => self.split(column, document, &mut Vec::new(), &mut stored),
            _ if text.is_empty() => {}
            _ => stored = String::from_utf8_lossy(text).into(),
        }
        stored.to_string().into_bytes()
    }

    fn split(&mut self, column: &Column, mut value: Value, names: &mut Vec<String>, stored: &mut Value) {
        if let Value::Object(members) = value {
            for (name, member) in members {
                self.check_name(&name);
                names.push(name);
                self.split(column, member, names, stored);
                names.pop();
            }
            return;
        }
        if all_elements(&value, Value::is_null) {
            return;
        }
        // Arrays of objects or of mixed types are stored as JSONB, which has booleans.
        let is_numeric = all_elements(&value, |v| v.is_boolean() || v.is_number() || v.is_null());
        self.convert(&mut value, is_numeric);
        if names.is_empty() {
            *stored = value;
            return;
        }
        let path = names.join(".");
        if self.paths.entry((column.origin.id, path.clone())).or_insert_with(|| names.clone()) != names {
            self.error.get_or_insert_with(|| format!("[INVALID_JSON_PATH]may contains duplicated entry : {path}"));
        }
        insert(stored, &path, value);
    }

    fn convert(&mut self, value: &mut Value, is_numeric: bool) {
        match value {
            Value::Bool(flag) if is_numeric => *value = u8::from(*flag).into(),
            Value::Number(number) if number.is_u64() && !number.is_i64() => *value = 0.into(),
            Value::Array(items) => items.iter_mut().for_each(|item| self.convert(item, is_numeric)),
            Value::Object(members) => {
                for (name, member) in members {
                    self.check_name(name);
                    self.convert(member, is_numeric);
                }
            }
            _ => {}
        }
    }

    fn check_name(&mut self, name: &str) {
        if name.len() > MAX_NAME {
            self.error.get_or_insert_with(|| {
                "[INVALID_ARGUMENT]Key length exceeds maximum allowed size of 255 bytes.".into()
            });
        }
    }

    /// Merges the paths into the table's. Fails with the error of the tablet writer.
    pub(crate) fn flush(&self, world: &mut World, (db, table): (&str, &str), release: Release) -> Result<(), String> {
        self.error.clone().map_or(Ok(()), Err)?;
        let table = world.dbs.get_mut(db).and_then(|db| db.tables.get_mut(table));
        let Some(table) = table.filter(|_| release <= Release::V3_0 && !self.paths.is_empty()) else { return Ok(()) };
        let new: Vec<_> = self.paths.keys().filter(|path| !table.variant_paths.contains(path)).cloned().collect();
        if table.schema.columns.len() + table.variant_paths.len() + new.len() > MAX_COLUMNS {
            return Err(format!("[DATA_QUALITY_ERROR]Reached max column size limit {MAX_COLUMNS}"));
        }
        table.variant_paths.extend(new);
        Ok(())
    }
}

/// Tests a value, or every element of an array of any dimension.
fn all_elements(value: &Value, test: fn(&Value) -> bool) -> bool {
    value.as_array().map_or_else(|| test(value), |items| items.iter().all(|item| all_elements(item, test)))
}

fn insert(object: &mut Value, path: &str, value: Value) {
    match path.split_once('.') {
        Some((name, rest)) if object.get(name).is_none_or(Value::is_object) => insert(&mut object[name], rest, value),
        _ => object[path] = value,
    }
}

/// Whether a valid document has an integer beyond 64 bits. The BE cannot parse it, and stores the text as a string.
fn has_oversized_integer(document: &[u8]) -> bool {
    let text = String::from_utf8_lossy(document).replace("\\\\", "").replace("\\\"", "");
    let outside_strings = text.split('"').step_by(2);
    outside_strings.flat_map(|part| part.split([',', ':', '[', ']', '{', '}'])).map(str::trim).any(|token| {
        let is_integer = !token.is_empty() && token.bytes().all(|b| b.is_ascii_digit() || b == b'-');
        is_integer && token.parse::<i64>().is_err() && token.parse::<u64>().is_err()
    })
}
