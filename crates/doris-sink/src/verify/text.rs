//! The text form of a row: its fields, each prefixed with its length.

use super::RowHash;
use millstream_binlog::internal::push_short;

/// One column of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a comparison must handle each")]
pub enum Field<'t> {
    /// NULL.
    Null,
    /// A value as Doris prints it.
    Text(&'t [u8]),
    /// The binlog's row image does not include the column.
    Unknown,
}

/// A row as the text that is hashed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RowText(pub(super) Vec<u8>);

impl RowText {
    /// Appends a field.
    #[inline]
    pub fn push(&mut self, field: Field<'_>) {
        match field {
            Field::Null => self.0.push(b'N'),
            Field::Unknown => self.0.push(b'?'),
            Field::Text(text) => {
                push_short(&mut self.0, itoa::Buffer::new().format(text.len()).as_bytes());
                self.0.push(b':');
                push_short(&mut self.0, text);
            }
        }
    }

    /// Iterates over the fields. Stops at the first one that cannot be parsed.
    pub fn fields(&self) -> impl Iterator<Item = Field<'_>> {
        let mut rest = self.0.as_slice();
        core::iter::from_fn(move || {
            let (field, behind) = match rest {
                [b'N', behind @ ..] => (Field::Null, behind),
                [b'?', behind @ ..] => (Field::Unknown, behind),
                _ => {
                    let (length, text) = rest.split_at_checked(rest.iter().position(|b| *b == b':')?)?;
                    let length = str::from_utf8(length).ok()?.parse().ok()?;
                    let (text, behind) = text.get(1..)?.split_at_checked(length)?;
                    (Field::Text(text), behind)
                }
            };
            rest = behind;
            Some(field)
        })
    }

    /// Whether every field is known.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.fields().all(|field| field != Field::Unknown)
    }

    /// Returns this row with the partial update `by` applied.
    #[must_use]
    pub fn patched(&self, by: &Self) -> Self {
        self.fields().zip(by.fields()).map(|(old, new)| if new == Field::Unknown { old } else { new }).collect()
    }

    /// Its hash.
    #[must_use]
    pub fn hash(&self) -> RowHash {
        RowHash::of(&self.0)
    }
}

impl<'t> FromIterator<Field<'t>> for RowText {
    fn from_iter<I: IntoIterator<Item = Field<'t>>>(fields: I) -> Self {
        let mut text = Self::default();
        fields.into_iter().for_each(|field| text.push(field));
        text
    }
}

/// The SQL expression that builds a [`RowText`] from these expressions.
pub(super) fn framed(texts: impl Iterator<Item = String>) -> String {
    let fields: Vec<String> = texts.map(|x| format!("IFNULL(CONCAT(LENGTH({x}),':',{x}),'N')")).collect();
    format!("CONCAT({})", fields.join(","))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn fields_round_trip(texts in prop::collection::vec(prop::option::of("[N?:0-9]{0,12}"), 0..6)) {
            let fields: Vec<_> = texts.iter().map(|t| t.as_ref().map_or(Field::Null, |t| Field::Text(t.as_bytes()))).collect();
            let text: RowText = fields.iter().copied().collect();
            prop_assert_eq!(text.fields().collect::<Vec<_>>(), fields);
        }

        #[test]
        fn decoding_arbitrary_text_yields_a_bounded_number_of_fields(text in "[N?:0-9+x]{0,40}") {
            prop_assert!(RowText(text.clone().into_bytes()).fields().count() <= text.len());
        }
    }
}
