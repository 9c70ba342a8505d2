//! What the caller has supplied about one table, and its stored form.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::resume::ResumePoint;
use crate::catalog;
use crate::error::Error;
use crate::table::TableSchema;

/// NULL in the stored form. It is not valid Base64.
const NULL: &str = "-";

/// The last statement before the place from which a stored description holds.
#[derive(Debug)]
pub(super) enum After {
    /// Its resume point was past the statement. The point that was stored may be an earlier one.
    Passed(ResumePoint),
    /// Its resume point was before the statement.
    Ahead(ResumePoint),
}

#[derive(Debug)]
pub(super) struct Description {
    /// The [logged definition](crate::event::TableMap::layout) that it belongs to.
    pub(super) layout: Box<[u8]>,
    pub(super) schema: TableSchema,
    /// By name, whether a column is generated.
    pub(super) generated: BTreeMap<String, bool>,
    /// The stored form, if the schema was built from catalog rows:
    ///
    /// ```text
    /// [<passed | >ahead] layout database table value,value,… value,value,… …
    /// ```
    ///
    /// Each part is in Base64. This field lacks the first part, which is an [`After`]. Programs store this form,
    /// so it must stay readable.
    pub(super) line: Option<String>,
}

impl Description {
    pub(super) fn from_catalog<V: AsRef<[u8]>>(
        layout: &[u8],
        database: &str,
        table: &str,
        rows: &[Vec<Option<V>>],
    ) -> Result<Self, Error> {
        let (schema, generated) = catalog::read(database, table, rows)?;

        let mut parts = vec![BASE64.encode(layout), BASE64.encode(database), BASE64.encode(table)];
        for row in rows {
            let values = row.iter().map(|value| value.as_ref().map_or_else(|| NULL.into(), |it| BASE64.encode(it)));
            parts.push(Vec::from_iter(values).join(","));
        }
        Ok(Self { layout: layout.into(), schema, generated, line: Some(parts.join(" ")) })
    }

    /// The stored form of a description that holds after this statement, if it can be stored.
    pub(super) fn stored(&self, after: Option<After>) -> Option<String> {
        let line = self.line.as_ref()?;
        Some(match after {
            None => line.clone(),
            Some(After::Passed(statement)) => format!("<{} {line}", BASE64.encode(statement.to_string())),
            Some(After::Ahead(statement)) => format!(">{} {line}", BASE64.encode(statement.to_string())),
        })
    }

    /// Reads the stored form, and the statement after which it holds. Returns `None` if it is malformed.
    pub(super) fn parse(line: &str) -> Option<(Self, Option<After>)> {
        let decode = |part: &str| BASE64.decode(part).ok();
        let value = |part: &str| if part == NULL { Some(None) } else { decode(part).map(Some) };
        let statement = |part: &str| String::from_utf8(decode(part)?).ok()?.parse().ok();

        let mut parts = line.split(' ').peekable();
        let after = match parts.next_if(|part| part.starts_with(['<', '>'])).and_then(|part| part.split_at_checked(1)) {
            Some(("<", part)) => Some(After::Passed(statement(part)?)),
            Some((_, part)) => Some(After::Ahead(statement(part)?)),
            None => None,
        };
        let layout = decode(parts.next()?)?;
        let database = String::from_utf8(decode(parts.next()?)?).ok()?;
        let table = String::from_utf8(decode(parts.next()?)?).ok()?;
        let rows = parts.map(|row| row.split(',').map(value).collect()).collect::<Option<Vec<_>>>()?;
        Some((Self::from_catalog(&layout, &database, &table, &rows).ok()?, after))
    }
}
