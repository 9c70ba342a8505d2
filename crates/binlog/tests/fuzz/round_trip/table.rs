//! Generates a table, and writes its TABLE_MAP event and its rows in the catalog.

use super::column::Column;
use super::server::{Metadata, RowFormat, Server};
use crate::fuzz::choices::Choices;
use crate::fuzz::event_of;
use crate::fuzz::primitives::{bitmap, counted, lenenc, little};

pub(super) struct Table {
    pub(super) id: u64,
    pub(super) database: String,
    pub(super) name: String,
    /// The start of each column's name.
    prefix: String,
    pub(super) columns: Vec<Column>,
    /// The number of columns before MariaDB's hidden hash column.
    pub(super) declared: usize,
    /// The ordinals of the primary key.
    pub(super) key: Vec<usize>,
    pub(super) has_key_prefix: bool,
    /// Every column whose ordinal is a multiple of this is INVISIBLE.
    invisible_step: usize,
}

/// A name has up to 64 characters of up to three bytes.
fn name(c: &mut Choices<'_>, short: &str, characters: usize) -> String {
    if c.once_in(8) { "表".repeat(characters) } else { short.into() }
}

impl Table {
    pub(super) fn new(c: &mut Choices<'_>, server: &Server) -> Self {
        let mut count = 1 + (c.below(32) >> c.below(4));
        if c.is_large(3) {
            // The limits of a machine word, of a length prefix, of a byte, and of the server.
            count = if c.once_in(128) { 4095 } else { c.pick(&[63, 64, 65, 129, 250, 251, 255, 256, 257, 300]) };
            c.extend();
        }
        let column = |c: &mut Choices<'_>| match server.row_format {
            RowFormat::Partial if !c.flag() => Column::json(),
            _ => Column::new(c, server.is_mariadb()),
        };
        let mut columns = Vec::from_iter((0..count).map(|_| column(c)));
        columns.extend((server.is_mariadb() && c.once_in(8)).then(Column::hash));

        let mut key = Vec::new();
        for _ in 0..c.below(4) {
            let at = c.up_to(count as u64 - 1) as usize;
            key.extend((!key.contains(&at)).then_some(at));
        }
        Self {
            id: c.up_to(u64::MAX >> (64 - 8 * server.table_id_bytes())),
            database: name(c, "d", 64),
            name: name(c, "t", 64),
            prefix: name(c, "c", 60),
            columns,
            declared: count,
            key,
            has_key_prefix: c.once_in(4),
            invisible_step: 2 + c.below(9),
        }
    }

    pub(super) fn column_name(&self, at: usize) -> String {
        if at < self.declared { format!("{}{at}", self.prefix) } else { "DB_ROW_HASH_1".into() }
    }

    pub(super) const fn is_visible(&self, at: usize) -> bool {
        !at.is_multiple_of(self.invisible_step)
    }

    pub(super) fn catalog(&self) -> Vec<Vec<Option<String>>> {
        let hashes = self.columns.len() - self.declared;
        let row = |at: usize| {
            let key_part = self.key.iter().position(|part| *part == at);
            self.columns[at].catalog_row(&self.column_name(at), key_part, hashes)
        };
        (0..self.declared).map(row).collect()
    }

    /// Another table, whose id differs in one bit.
    pub(super) fn neighbor_map(&self, c: &mut Choices<'_>, server: &Server) -> Vec<u8> {
        let id = self.id ^ 1 << c.below(8 * server.table_id_bytes());
        event_of(19, &[&little(id, server.table_id_bytes()), &b"\0\0\x01n\0\x01n\0\x01\x01\0\0"[..]].concat())
    }

    pub(super) fn table_map(&self, c: &mut Choices<'_>, server: &Server) -> Vec<u8> {
        let all = || self.columns.iter();
        let mut body = [little(self.id, server.table_id_bytes()), vec![1, 0]].concat();
        for name in [&self.database, &self.name] {
            body.extend([&[name.len() as u8], name.as_bytes(), &[0]].concat());
        }
        body.extend(counted(&Vec::from_iter(all().map(|column| column.code))));
        body.extend(counted(&Vec::from_iter(all().flat_map(|column| column.metadata.clone()))));
        body.extend(bitmap(all().map(|column| column.is_nullable)));

        for (from, ty, bytes) in self.optional_metadata(c, server) {
            if server.metadata >= from && !bytes.is_empty() {
                body.extend([vec![ty], counted(&bytes)].concat());
            }
        }
        event_of(19, &body)
    }

    /// The setting from which each field is logged, its type and its bytes.
    fn optional_metadata(&self, c: &mut Choices<'_>, server: &Server) -> Vec<(Metadata, u8, Vec<u8>)> {
        use Metadata::{Full, Minimal};
        let all = || self.columns.iter();
        let ordinals = || 0..self.columns.len();
        let high_bit_first = |bits: Vec<u8>| Vec::from_iter(bits.into_iter().map(u8::reverse_bits));

        let signed = all().filter(|column| column.ty != "year" || server.logs_sign_of_year());
        let mut fields = vec![(Minimal, 1, high_bit_first(bitmap(signed.filter_map(|column| column.unsigned))))];
        // A field of a later server.
        fields.push((Minimal, 99, vec![4; c.pick(&[0, 0, 1, 251])]));

        for (from, ty, has_labels) in [(Minimal, 2, false), (Full, 10, true)] {
            let columns = all().filter(|column| column.labels.is_empty() != has_labels);
            let ids = columns.filter_map(|column| Some(column.charset?.collation));
            fields.push(match ids.clone().next().filter(|_| c.flag()) {
                Some(default) => {
                    let others = ids.enumerate().filter(|(_, id)| *id != default).flat_map(<[usize; 2]>::from);
                    (from, ty, [default].into_iter().chain(others).flat_map(lenenc).collect())
                }
                None => (from, ty + 1, ids.flat_map(lenenc).collect()),
            });
        }

        fields.push((Full, 4, ordinals().flat_map(|at| counted(self.column_name(at).as_bytes())).collect()));
        for (ty, of) in [(5, "set"), (6, "enum")] {
            let list = |column: &Column| {
                let labels = column.encoded_labels().flat_map(|label| counted(&label));
                [lenenc(column.labels.len()), labels.collect()].concat()
            };
            fields.push((Full, ty, all().filter(|column| column.ty == of).flat_map(list).collect()));
        }

        fields.push(match self.has_key_prefix {
            true => (Full, 9, self.key.iter().flat_map(|at| [*at, 255]).flat_map(lenenc).collect()),
            false => (Full, 8, self.key.iter().copied().flat_map(lenenc).collect()),
        });
        // The type POINT, and the dimensions of a vector, which are chosen to be its ordinal.
        fields.push((Minimal, 7, all().filter(|column| column.code == 255).map(|_| 1).collect()));
        fields.push((Minimal, 13, ordinals().filter(|at| self.columns[*at].code == 242).flat_map(lenenc).collect()));
        fields.push((Full, 12, high_bit_first(bitmap(ordinals().map(|at| self.is_visible(at))))));
        fields
    }
}
