//! Finds the value at a path in the text of a JSON document. `serde_json` validates the text and skips over values.

use core::ops::Range;

use serde::de::IgnoredAny;
use serde_json::Deserializer;

#[derive(Clone, Debug)]
enum Step {
    Member(String),
    Element(usize),
}

/// A path without wildcards, such as `$.a[0]."b c"`.
#[derive(Clone, Debug)]
pub(super) struct Path(Vec<Step>);

/// Splits off the first JSON value of `text`.
fn split_value(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let text = text.trim_ascii_start();
    let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    text.split_at_checked(values.byte_offset())
}

/// Skips the comma or colon that follows a value. `None` at the end of an object or an array.
fn after(separator: u8, text: &[u8]) -> Option<&[u8]> {
    text.trim_ascii_start().strip_prefix(&[separator])
}

fn is_named(quoted: &[u8], name: &str) -> bool {
    match quoted {
        [b'"', plain @ .., b'"'] if !plain.contains(&b'\\') => plain == name.as_bytes(),
        _ => serde_json::from_slice::<String>(quoted).is_ok_and(|text| text == name),
    }
}

pub(super) fn is_valid(document: &[u8]) -> bool {
    split_value(document).is_some_and(|(_, rest)| rest.trim_ascii().is_empty())
}

impl Path {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut rest = text.trim().strip_prefix('$')?;
        let mut steps = Vec::new();
        while !rest.is_empty() {
            if let Some(inner) = rest.strip_prefix('[') {
                let (index, tail) = inner.split_once(']')?;
                steps.push(Step::Element(index.trim().parse().ok()?));
                rest = tail;
                continue;
            }
            let member = rest.strip_prefix('.')?;
            let name;
            if member.starts_with('"') {
                (name, rest) = member.split_at_checked(split_value(member.as_bytes())?.0.len())?;
                steps.push(Step::Member(serde_json::from_str(name).ok()?));
            } else {
                (name, rest) = member.split_at_checked(member.find(['.', '[']).unwrap_or(member.len()))?;
                let is_plain = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_$".contains(c));
                steps.push(Step::Member(is_plain.then(|| name.to_owned())?));
            }
        }
        Some(Self(steps))
    }

    /// Returns the byte range of the value at this path, if any. The document must be [valid](is_valid).
    pub(super) fn find(&self, document: &[u8]) -> Option<Range<usize>> {
        let mut rest = document;
        for step in &self.0 {
            rest = match (step, rest.trim_ascii_start()) {
                (Step::Element(index), [b'[', elements @ ..]) => {
                    (0..*index).try_fold(elements, |rest, _| after(b',', split_value(rest)?.1))?
                }
                // As in MySQL, any other value counts as an array of one element.
                (Step::Element(0), value) => value,
                (Step::Member(name), [b'{', members @ ..]) => member(members, name)?,
                _ => return None,
            };
        }
        let (value, tail) = split_value(rest)?;
        let end = document.len().checked_sub(tail.len())?;
        Some(end.checked_sub(value.len())?..end)
    }
}

/// Finds the object field `name`, and returns the remaining text starting at its value.
fn member<'j>(mut members: &'j [u8], name: &str) -> Option<&'j [u8]> {
    loop {
        let (key, rest) = split_value(members)?;
        let value = after(b':', rest)?;
        if is_named(key, name) {
            return Some(value);
        }
        members = after(b',', split_value(value)?.1)?;
    }
}
