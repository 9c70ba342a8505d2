//! What the caller has supplied about one table, and its stored form.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::catalog;
use crate::error::Error;
use crate::table::TableSchema;

/// NULL in the stored form. It is not valid Base64.
const NULL: &str = "-";

#[derive(Debug)]
pub(super) struct Description {
    /// The [logged definition](crate::event::TableMap::layout) that it belongs to.
    pub(super) layout: Box<[u8]>,
    pub(super) schema: TableSchema,
    /// The stored form, if the schema was built from catalog rows:
    ///
    /// ```text
    /// layout database table value,value,… value,value,… …
    /// ```
    ///
    /// Each part is in Base64. Released forms must stay readable.
    pub(super) line: Option<String>,
}

impl Description {
    pub(super) fn from_catalog<V: AsRef<[u8]>>(
        layout: &[u8],
        database: &str,
        table: &str,
        rows: &[Vec<Option<V>>],
    ) -> Result<Self, Error> {
        let schema = catalog::schema(database, table, rows)?;

        let mut parts = vec![BASE64.encode(layout), BASE64.encode(database), BASE64.encode(table)];
        for row in rows {
            let values = row.iter().map(|value| value.as_ref().map_or_else(|| NULL.into(), |it| BASE64.encode(it)));
            parts.push(Vec::from_iter(values).join(","));
        }
        Ok(Self { layout: layout.into(), schema, line: Some(parts.join(" ")) })
    }

    /// Reads the stored form. Returns `None` if it is malformed.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let decode = |part: &str| BASE64.decode(part).ok();
        let value = |part: &str| if part == NULL { Some(None) } else { decode(part).map(Some) };

        let mut parts = line.split(' ');
        let layout = decode(parts.next()?)?;
        let database = String::from_utf8(decode(parts.next()?)?).ok()?;
        let table = String::from_utf8(decode(parts.next()?)?).ok()?;
        let rows = parts.map(|row| row.split(',').map(value).collect()).collect::<Option<Vec<_>>>()?;
        Self::from_catalog(&layout, &database, &table, &rows).ok()
    }
}
