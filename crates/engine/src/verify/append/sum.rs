//! The sums of one load, from its bytes. A row is hashed as its line of CSV, which Doris can put together again.

use core::fmt;
use std::borrow::Cow;
use std::io;

use millstream_doris_sink::DorisType;
use millstream_doris_sink::client::LoadBody;
use millstream_doris_sink::verify::{LoadSums, line_hash, plain_decimal};
use serde::de::{DeserializeSeed, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

const CSV_FIELD: u8 = 1;
const CSV_ROW: u8 = 2;

/// Whether values of the type are hashed: how Doris prints the others depends on its version.
pub(super) const fn is_hashed(ty: DorisType) -> bool {
    !matches!(ty, DorisType::Float | DorisType::Double)
}

/// `columns` are those of the load's header.
pub(super) fn sums(body: &LoadBody, columns: &[(String, DorisType)]) -> io::Result<LoadSums> {
    let as_sent = columns.iter().all(|(_, ty)| is_hashed(*ty));
    let has_decimal = columns.iter().any(|(_, ty)| matches!(ty, DorisType::Decimal { .. }));
    let signed_zero = has_decimal.then(|| memchr::memmem::Finder::new(b"\x01-0"));
    let (mut sums, mut line, mut fields) = (LoadSums::default(), Vec::new(), vec![Vec::new(); columns.len()]);
    each_row(body, |row| {
        let hash = if row.starts_with(b"{") {
            serde_json::Deserializer::from_slice(row).deserialize_map(Object { columns, fields: &mut fields })?;
            hash(fields.iter().map(Vec::as_slice), columns, &mut line)
        } else if as_sent && signed_zero.as_ref().is_none_or(|zero| zero.find(row).is_none()) {
            line_hash(row)
        } else {
            hash(csv_fields(row), columns, &mut line)
        };
        sums = LoadSums { rows: sums.rows.saturating_add(1), hashes: sums.hashes.wrapping_add(hash.into()) };
        Ok(())
    })?;
    Ok(sums)
}

fn csv_fields(row: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut start = 0;
    let ends = memchr::memchr_iter(CSV_FIELD, row).chain([row.len()]);
    ends.filter_map(move |end| row.get(core::mem::replace(&mut start, end.saturating_add(1))..end))
}

fn hash<'f>(fields: impl Iterator<Item = &'f [u8]>, columns: &[(String, DorisType)], line: &mut Vec<u8>) -> i32 {
    line.clear();
    for (field, (_, ty)) in fields.zip(columns).filter(|(_, (_, ty))| is_hashed(*ty)) {
        line.extend_from_slice(if matches!(ty, DorisType::Decimal { .. }) { plain_decimal(field) } else { field });
        line.push(CSV_FIELD);
    }
    line.pop();
    line_hash(line)
}

fn each_row(body: &LoadBody, mut visit: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let (mut end, mut begun) = (None, Vec::new());
    for part in body.parts() {
        let part = part?;
        let Some(first) = part.first() else { continue };
        let end = *end.get_or_insert(if *first == b'{' { b'\n' } else { CSV_ROW });
        let mut rest = &*part;
        while let Some((row, [_, behind @ ..])) = memchr::memchr(end, rest).and_then(|at| rest.split_at_checked(at)) {
            if begun.is_empty() {
                visit(row)?;
            } else {
                begun.extend_from_slice(row);
                visit(&core::mem::take(&mut begun))?;
            }
            rest = behind;
        }
        begun.extend_from_slice(rest);
    }
    Ok(())
}

/// Reads a line of JSON into fields of CSV.
struct Object<'o> {
    columns: &'o [(String, DorisType)],
    fields: &'o mut [Vec<u8>],
}

#[derive(Deserialize)]
struct Name<'n>(#[serde(borrow)] Cow<'n, str>);

impl<'de> Visitor<'de> for Object<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a row")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let mut at = 0;
        while let Some(Name(name)) = map.next_key()? {
            // Nearly always the next one.
            let mut places = (at..self.columns.len()).chain(0..at);
            at = places.find(|at| self.columns.get(*at).is_some_and(|column| column.0 == name)).unwrap_or(usize::MAX);
            let field = self.fields.get_mut(at).ok_or_else(|| serde::de::Error::custom("an unknown column"))?;
            field.clear();
            map.next_value_seed(Field(field))?;
            at = at.saturating_add(1);
        }
        Ok(())
    }
}

struct Field<'f>(&'f mut Vec<u8>);

impl<'de> DeserializeSeed<'de> for Field<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl Visitor<'_> for Field<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<(), E> {
        self.0.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn visit_i64<E: serde::de::Error>(self, n: i64) -> Result<(), E> {
        self.visit_str(itoa::Buffer::new().format(n))
    }

    fn visit_u64<E: serde::de::Error>(self, n: u64) -> Result<(), E> {
        self.visit_str(itoa::Buffer::new().format(n))
    }

    fn visit_f64<E: serde::de::Error>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<(), E> {
        self.visit_str("\\N")
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn both_formats_have_the_same_sums_wherever_their_parts_end() {
        let decimal = DorisType::Decimal { precision: 5, scale: 2 };
        let columns =
            [("t", DorisType::String), ("f", DorisType::Double), ("d", decimal)].map(|(n, ty)| (n.to_owned(), ty));
        let hashes = i64::from(line_hash(b"a\n\x010.00")) + i64::from(line_hash(b"b\x01\\N"));
        let json =
            "{\"d\":\"-0.00\",\"t\":\"a\\n\",\"f\":1.7976931348623157e308}\n{\"t\":\"b\",\"f\":null,\"d\":null}\n";
        for text in [json, "a\n\x011e9\x01-0.00\x02b\x01\\N\x01\\N\x02"] {
            for at in 0..text.len() {
                let (a, b) = text.as_bytes().split_at(at);
                let body = vec![Bytes::from(a), Bytes::from(b)].into();
                assert_eq!(sums(&body, &columns).unwrap(), LoadSums { rows: 2, hashes });
            }
        }
    }
}
