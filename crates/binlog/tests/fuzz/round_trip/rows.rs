//! Generates row changes, and writes them in each format of row events.

use super::json::Json;
use super::json_diff;
use super::server::{RowFormat, Server};
use super::table::Table;
use crate::fuzz::choices::Choices;
use crate::fuzz::event_of;
use crate::fuzz::primitives::{bitmap, lenenc, little, zlib};

pub(super) enum Expected {
    Null,
    Text(String),
    /// A partial update that cannot be applied, because the before image lacks a document.
    Diffs(String),
}

pub(super) struct Image {
    pub(super) is_after: bool,
    /// `None` if the reader builds a new image from partial updates.
    pub(super) bytes: Option<Vec<u8>>,
    /// The ordinal and the value of each column that is present.
    pub(super) values: Vec<(usize, Expected)>,
}

/// A value that is not NULL.
struct Cell {
    bytes: Vec<u8>,
    text: String,
    /// The text of the diffs, if `bytes` has diffs instead of the document.
    diffs: Option<String>,
}

/// The present columns of an image.
type Cells = Vec<(usize, Option<Cell>)>;

/// Returns one row event, and appends its images.
pub(super) fn event(
    c: &mut Choices<'_>,
    server: &Server,
    table: &Table,
    is_last: bool,
    images: &mut Vec<Image>,
) -> Vec<u8> {
    let (kind, sides): (u8, &[bool]) = c.pick(&[(1, &[false, true][..]), (0, &[true]), (2, &[false])]);
    let is_partial = server.row_format == RowFormat::Partial && kind == 1;
    let count = table.columns.len();
    // An insert of only defaults has no columns, and one row.
    let is_empty = kind == 0 && c.once_in(32);
    let present = Vec::from_iter(sides.iter().map(|_| if is_empty { vec![false; count] } else { present(c, count) }));

    let mut row_count = if is_empty { 1 } else { 1 + c.below(3) };
    if count < 4 && !is_empty && c.is_large(8) {
        row_count = 260;
    }
    let mut data = Vec::new();
    for _ in 0..row_count {
        let mut row = Vec::from_iter(present.iter().map(|present| cells(c, table, present)));
        if let ([before, after], true) = (&mut row[..], is_partial) {
            add_diffs(c, table, before, after);
        }

        let has_before = |at: &usize| present[0][*at];
        for (cells, &is_after) in row.into_iter().zip(sides) {
            let partial = Vec::from_iter(cells.iter().filter(|(_, cell)| has_diffs(cell)).map(|(at, _)| *at));
            if is_partial && is_after {
                data.extend(value_options(c, table, &partial));
            }

            let bytes = encode(c, &cells);
            data.extend(&bytes);
            let is_completed = !partial.is_empty() && partial.iter().all(has_before);
            let values = cells.into_iter().map(|(at, cell)| (at, expected(cell, is_completed))).collect();
            images.push(Image { is_after, bytes: (!is_completed).then_some(bytes), values });
        }
    }

    let (code, extra, data) = match server.row_format {
        _ if is_partial => (39, extra(c), data),
        RowFormat::V1 => (23 + kind, Vec::new(), data),
        RowFormat::V2 | RowFormat::Partial => (30 + kind, extra(c), data),
        RowFormat::CompressedV1 => (166 + kind, Vec::new(), zlib(&data)),
        RowFormat::CompressedV2 => (169 + kind, extra(c), zlib(&data)),
    };
    let post_header = [little(table.id, server.table_id_bytes()), vec![is_last.into(), 0], extra].concat();
    event_of(code, &[post_header, lenenc(count), present.into_iter().flat_map(bitmap).collect(), data].concat())
}

/// All columns, about half of them, or only a few.
fn present(c: &mut Choices<'_>, count: usize) -> Vec<bool> {
    let key = c.up_to(count as u64 - 1) as usize;
    let share = c.pick(&[1, 1, 1, 1, 2, 2, 16]);
    (0..count).map(|at| share == 1 || at == key || c.once_in(share)).collect()
}

fn cells(c: &mut Choices<'_>, table: &Table, present: &[bool]) -> Cells {
    let has_nulls = !c.once_in(4);
    let columns = table.columns.iter().enumerate().filter(|(at, _)| present[*at]);
    let cells = columns.map(|(at, column)| {
        let is_null = has_nulls && column.is_nullable && c.once_in(8);
        (at, (!is_null).then(|| (column.value)(c)).map(|(bytes, text)| Cell { bytes, text, diffs: None }))
    });
    cells.collect()
}

/// Replaces some documents with diffs. If the before image has the column, it gets the original.
fn add_diffs(c: &mut Choices<'_>, table: &Table, before: &mut Cells, after: &mut Cells) {
    let with_length = |bytes: Vec<u8>| [little(bytes.len(), 4), bytes].concat();
    for (at, cell) in after {
        if table.columns[*at].ty != "json" || c.once_in(3) {
            continue;
        }

        let mut document = Json::new(c, 0);
        if matches!(document, Json::Scalar(_)) {
            document = Json::Array(vec![Json::new(c, 1), document]);
        }
        if let Some((_, original)) = before.iter_mut().find(|(other, _)| other == at) {
            *original = Some(Cell { bytes: with_length(document.encode(c)), text: document.text(), diffs: None });
        }
        let (bytes, diffs) = json_diff::update(c, &mut document);
        *cell = Some(Cell { bytes: with_length(bytes), text: document.text(), diffs: Some(diffs) });
    }
}

fn has_diffs(cell: &Option<Cell>) -> bool {
    cell.as_ref().is_some_and(|cell| cell.diffs.is_some())
}

/// Its bitmap has a bit for every JSON column of the table, even an absent one.
fn value_options(c: &mut Choices<'_>, table: &Table, partial: &[usize]) -> Vec<u8> {
    if partial.is_empty() && c.flag() {
        return vec![0];
    }
    let documents = (0..table.columns.len()).filter(|at| table.columns[*at].ty == "json");
    [vec![1], bitmap(documents.map(|at| partial.contains(&at)))].concat()
}

fn encode(c: &mut Choices<'_>, cells: &Cells) -> Vec<u8> {
    // Some servers set the unused bits.
    let unused = vec![c.flag(); cells.len().wrapping_neg() % 8];
    let mut bytes = bitmap(cells.iter().map(|(_, cell)| cell.is_none()).chain(unused));
    for cell in cells.iter().filter_map(|(_, cell)| cell.as_ref()) {
        bytes.extend(&cell.bytes);
    }
    bytes
}

fn expected(cell: Option<Cell>, is_completed: bool) -> Expected {
    match cell {
        None => Expected::Null,
        Some(Cell { diffs: Some(diffs), .. }) if !is_completed => Expected::Diffs(diffs),
        Some(Cell { text, .. }) => Expected::Text(text),
    }
}

/// The extra data of version 2, with a length that includes itself.
fn extra(c: &mut Choices<'_>) -> Vec<u8> {
    let data = match c.pick(&[0, 0, 0, 3, 254, 255]) {
        0 => Vec::new(),
        length => [vec![0, length], vec![7; usize::from(length) - 1]].concat(),
    };
    [little(data.len() + 2, 2), data].concat()
}
