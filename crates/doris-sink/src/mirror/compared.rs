//! Decides whether a line of a load and a row in Doris are equal. Both are brought into one text form, and hashed.

use std::borrow::Cow;

use md5::{Digest as _, Md5};

use super::lines::Line;
use crate::table::quote_name;
use crate::types::DorisType;
use crate::verify::{Dialect, plain_decimal, printed};

/// A column by which a deleted row is recognized.
#[derive(Clone, Debug)]
pub struct ComparedColumn {
    pub(super) name: String,
    pub(super) doris_type: DorisType,
    is_json: bool,
}

impl ComparedColumn {
    /// `is_json` means that the column has the text of a MySQL JSON value.
    #[must_use]
    pub const fn new(name: String, doris_type: DorisType, is_json: bool) -> Self {
        Self { name, doris_type, is_json }
    }

    /// Whether the column can be compared only with the cluster's [`Dialect`].
    #[must_use]
    pub const fn needs_dialect(&self) -> bool {
        matches!(self.doris_type, DorisType::Float | DorisType::Double)
    }

    /// Whether a condition with the text in a load finds all equal values in Doris.
    pub(super) const fn has_one_spelling(&self) -> bool {
        !self.needs_dialect() && !self.is_json && !matches!(self.doris_type, DorisType::Boolean)
    }

    /// Whether Doris returns the MD5 of the values, which can be long.
    const fn is_digested(&self) -> bool {
        matches!(self.doris_type, DorisType::String) && !self.is_json
    }

    /// The expression that a lookup selects.
    pub(super) fn expression(&self) -> String {
        let name = quote_name(&self.name);
        if self.is_digested() { format!("MD5({name})") } else { printed(&name, self.doris_type) }
    }

    /// What [`expression`](Self::expression) gives for a value that was loaded as `text`.
    fn as_selected<'t>(&self, text: &'t [u8], dialect: &Dialect) -> Option<Cow<'t, [u8]>> {
        let selected = match self.doris_type {
            DorisType::Float => dialect.float(str::from_utf8(text).ok()?.parse().ok()?)?,
            DorisType::Double => dialect.double(str::from_utf8(text).ok()?.parse().ok()?)?,
            _ if self.is_digested() => digest(text),
            _ => return Some(text.into()),
        };
        Some(selected.into_bytes().into())
    }

    /// Removes the differences between spellings of one value. The column may be wider in Doris than in the load.
    fn normalized<'t>(&self, text: &'t [u8]) -> Cow<'t, [u8]> {
        match self.doris_type {
            DorisType::Decimal { .. } => without_trailing_zeros(plain_decimal(text)).into(),
            DorisType::Boolean if text == b"true" => b"1".into(),
            DorisType::Boolean if text == b"false" => b"0".into(),
            DorisType::DateTime { .. } => without_trailing_zeros(text).into(),
            _ if self.is_json => without_zero_fractions(text).into(),
            _ => text.into(),
        }
    }

    fn hash(&self, selected: Option<&[u8]>, hasher: &mut Md5) {
        let Some(text) = selected.map(|text| self.normalized(text)) else { return hasher.update(b"N") };
        hasher.update(itoa::Buffer::new().format(text.len()));
        hasher.update(b":");
        hasher.update(text);
    }
}

/// The MD5 of a text, as Doris prints it.
pub(super) fn digest(text: &[u8]) -> String {
    format!("{:032x}", u128::from_be_bytes(Md5::digest(text).into()))
}

pub(super) fn hash_of_line(columns: &[ComparedColumn], line: &Line<'_>, dialect: &Dialect) -> u128 {
    let mut hasher = Md5::new();
    let mut near = 0;
    for column in columns {
        let selected = line.value(&column.name, &mut near).and_then(|text| column.as_selected(text, dialect));
        column.hash(selected.as_deref(), &mut hasher);
    }
    u128::from_be_bytes(hasher.finalize().into())
}

/// `selected` has the result of each column's expression.
pub(super) fn hash_of_row(columns: &[ComparedColumn], selected: &[Option<&[u8]>]) -> u128 {
    let mut hasher = Md5::new();
    for (column, text) in columns.iter().zip(selected) {
        column.hash(*text, &mut hasher);
    }
    u128::from_be_bytes(hasher.finalize().into())
}

fn without_trailing_zeros(mut number: &[u8]) -> &[u8] {
    if number.contains(&b'.') {
        while let [rest @ .., b'0'] = number {
            number = rest;
        }
    }
    number.strip_suffix(b".").unwrap_or(number)
}

/// Writes the numbers of a JSON text as MySQL 5.7 prints them: `1` instead of `1.0`.
#[must_use]
pub fn without_zero_fractions(mut json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    let mut in_string = false;
    loop {
        json = match json {
            [] => return out,
            [b'.', b'0', rest @ ..] if !in_string && !rest.first().is_some_and(u8::is_ascii_digit) => rest,
            [b'\\', escaped, rest @ ..] => {
                out.extend([b'\\', *escaped]);
                rest
            }
            [byte, rest @ ..] => {
                in_string ^= *byte == b'"';
                out.push(*byte);
                rest
            }
        };
    }
}
