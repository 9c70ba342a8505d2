//! Generates partial updates of a JSON document, and applies them to its model.

use super::encode::Sample;
use super::json::{Json, key};
use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::counted;

#[derive(Clone, Copy, PartialEq)]
enum Operation {
    Replace,
    Insert,
    Remove,
}

/// Changes the document. Returns the diffs, and their text for a reader that lacks the document.
pub(super) fn update(c: &mut Choices<'_>, document: &mut Json) -> Sample {
    let mut bytes = Vec::new();
    let mut texts = Vec::new();
    for number in 0..c.pick(&[1, 1, 2, 3, 8, 0]) {
        let operation = c.pick(&[Operation::Replace, Operation::Insert, Operation::Remove]);
        let value = Json::new(c, 2);
        let (value_bytes, value_text) = (value.encode(c), value.text());
        let Some(legs) = change(c, document, operation, value, number) else { continue };

        let path = format!("${legs}");
        bytes.extend([vec![operation as u8], counted(path.as_bytes())].concat());
        let name = ["replace", "insert", "remove"][operation as usize];
        let mut text = format!(r#""op": "{name}", "path": "{}""#, path.replace('\\', "\\\\").replace('"', "\\\""));
        if operation != Operation::Remove {
            bytes.extend(counted(&value_bytes));
            text += &format!(r#", "value": {value_text}"#);
        }
        texts.push(format!("{{{text}}}"));
    }
    (bytes, format!("[{}]", texts.join(", ")))
}

/// Applies the operation somewhere in `node`, and returns the path from there. `None` if it has found no place.
fn change(c: &mut Choices<'_>, node: &mut Json, operation: Operation, value: Json, number: usize) -> Option<String> {
    let count = match node {
        Json::Scalar(_) => return None,
        Json::Object(members) => members.len(),
        Json::Array(cells) => cells.len(),
    };
    let at = c.up_to(count.saturating_sub(1) as u64) as usize;
    let existing = match node {
        Json::Object(members) => members.get_mut(at).map(|(key, child)| (member_leg(key), child)),
        Json::Array(cells) => cells.get_mut(at).map(|child| (cell_leg(c, at, count), child)),
        Json::Scalar(_) => None,
    };

    match (existing, operation) {
        (Some((leg, child @ (Json::Object(_) | Json::Array(_)))), _) if !c.flag() => {
            Some(leg + &change(c, child, operation, value, number)?)
        }
        (_, Operation::Insert) => insert(c, node, value, number),
        (None, _) => None,
        (Some((leg, child)), Operation::Replace) => {
            *child = value;
            Some(leg)
        }
        (Some((leg, _)), Operation::Remove) => {
            match node {
                Json::Object(members) => drop(members.remove(at)),
                Json::Array(cells) => drop(cells.remove(at)),
                Json::Scalar(_) => {}
            }
            Some(leg)
        }
    }
}

fn insert(c: &mut Choices<'_>, node: &mut Json, value: Json, number: usize) -> Option<String> {
    match node {
        Json::Scalar(_) => None,
        Json::Object(members) => {
            let new = key(c, number);
            let at = members.binary_search_by_key(&(new.0.len(), &new.0), |((key, _), _)| (key.len(), key)).err()?;
            let leg = member_leg(&new);
            members.insert(at, (new, value));
            Some(leg)
        }
        // An index beyond the end appends.
        Json::Array(cells) => {
            let at = c.up_to(cells.len() as u64 + 1) as usize;
            cells.insert(at.min(cells.len()), value);
            Some(format!("[{at}]"))
        }
    }
}

fn member_leg((key, quoted): &Sample) -> String {
    if key.starts_with(b"k") { format!(".{}", quoted.trim_matches('"')) } else { format!(".{quoted}") }
}

fn cell_leg(c: &mut Choices<'_>, at: usize, count: usize) -> String {
    match count - 1 - at {
        _ if !c.flag() => format!("[{at}]"),
        0 => "[last]".into(),
        from_end => format!("[last-{from_end}]"),
    }
}
