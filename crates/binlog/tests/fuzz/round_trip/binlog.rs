//! Generates a table and a transaction on it, and writes them as events.

use super::column::Column;
use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::{bitmap, counted, lenenc, little, zlib, zstd};
use crate::fuzz::{event_of, format_description};

/// `binlog_row_metadata`.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Metadata {
    NoLog,
    Minimal,
    Full,
}

pub(super) struct Image {
    pub(super) is_after: bool,
    pub(super) bytes: Vec<u8>,
    /// The ordinal and the text of each column that is present.
    pub(super) values: Vec<(usize, Option<String>)>,
}

pub(super) struct Binlog {
    version: &'static str,
    pub(super) is_mariadb: bool,
    pub(super) metadata: Metadata,
    pub(super) columns: Vec<Column>,
    pub(super) images: Vec<Image>,
    pub(super) events: Vec<Vec<u8>>,
}

/// The table id, and the flag for the end of a statement.
const POST_HEADER: [u8; 8] = [7, 0, 0, 0, 0, 1, 1, 0];

pub(super) fn name(ordinal: usize) -> String {
    format!("c{ordinal}")
}

impl Binlog {
    pub(super) fn new(c: &mut Choices<'_>) -> Self {
        let version = c.pick(&["8.0.22", "8.0.21-log", "10.11.6-MariaDB"]);
        let (is_mariadb, is_compressed) = (version.ends_with("MariaDB"), c.below(4) == 3);
        let metadata = c.pick(&[Metadata::Full, Metadata::Minimal, Metadata::NoLog]);
        let columns = (0..=c.below(32) >> c.below(4)).map(|_| Column::new(c, is_mariadb)).collect();
        let mut log = Self {
            version,
            is_mariadb,
            metadata,
            columns,
            images: Vec::new(),
            events: vec![format_description(version)],
        };
        let begin = event_of(2, &[&[0; 14][..], b"BEGIN"].concat());
        let events = [begin, log.table_map(c), log.rows(c, is_compressed), event_of(16, &[0; 8])];
        if is_compressed && !is_mariadb {
            let inner = events.concat();
            log.events
                .push(event_of(40, &[vec![2, 1, 0, 3], counted(&lenenc(inner.len())), vec![0], zstd(&inner)].concat()));
        } else {
            log.events.extend(events);
        }
        log
    }

    fn table_map(&self, c: &mut Choices<'_>) -> Vec<u8> {
        let all = || self.columns.iter();
        let mut body = [&POST_HEADER[..], b"\x01d\0\x01t\0"].concat();
        body.extend(counted(&Vec::from_iter(all().map(|column| column.code))));
        body.extend(counted(&Vec::from_iter(all().flat_map(|column| column.metadata.clone()))));
        body.extend(bitmap(all().map(|_| true)));
        let mut field = |from: Metadata, ty: u8, bytes: Vec<u8>| {
            if self.metadata >= from && !bytes.is_empty() {
                body.extend([vec![ty], counted(&bytes)].concat());
            }
        };
        let signed = all().filter(|column| column.ty != "year" || self.version != "8.0.21-log");
        field(
            Metadata::Minimal,
            1,
            bitmap(signed.filter_map(|column| column.unsigned)).into_iter().map(u8::reverse_bits).collect(),
        );
        for (from, ty, has_labels) in [(Metadata::Minimal, 2, false), (Metadata::Full, 10, true)] {
            let ids = all()
                .filter(|column| column.labels.is_empty() != has_labels)
                .filter_map(|column| Some(column.charset?.collation));
            match ids.clone().next().filter(|_| c.flag()) {
                Some(default) => {
                    let others = ids.enumerate().filter(|(_, id)| *id != default).flat_map(<[usize; 2]>::from);
                    field(from, ty, [default].into_iter().chain(others).flat_map(lenenc).collect());
                }
                None => field(from, ty + 1, ids.flat_map(lenenc).collect()),
            }
        }
        field(Metadata::Full, 4, (0..all().len()).flat_map(|at| counted(name(at).as_bytes())).collect());
        for (ty, of) in [(5, "set"), (6, "enum")] {
            let list = |labels: &[String]| {
                [lenenc(labels.len()), labels.iter().flat_map(|it| counted(it.as_bytes())).collect()].concat()
            };
            field(
                Metadata::Full,
                ty,
                all().filter(|column| column.ty == of).flat_map(|column| list(&column.labels)).collect(),
            );
        }
        event_of(19, &body)
    }

    fn rows(&mut self, c: &mut Choices<'_>, is_compressed: bool) -> Vec<u8> {
        let (kind, sides): (u8, &[bool]) = c.pick(&[(0, &[true][..]), (1, &[false, true]), (2, &[false])]);
        let (count, is_full) = (self.columns.len(), c.below(4) < 3);
        let key = c.below(count);
        let present =
            Vec::from_iter(sides.iter().map(|_| Vec::from_iter((0..count).map(|at| is_full || at == key || c.flag()))));
        for _ in 0..=c.below(3) {
            for (&is_after, present) in sides.iter().zip(&present) {
                let (mut data, mut values) = (Vec::new(), Vec::new());
                for (at, column) in self.columns.iter().enumerate().filter(|(at, _)| present[*at]) {
                    let (bytes, text) = (c.below(8) < 7).then(|| (column.value)(c)).unzip();
                    data.extend(bytes.unwrap_or_default());
                    values.push((at, text));
                }
                // Some servers set the unused bits.
                let unused = vec![c.flag(); values.len().wrapping_neg() % 8];
                let nulls = bitmap(values.iter().map(|(_, text)| text.is_none()).chain(unused));
                self.images.push(Image { is_after, bytes: [nulls, data].concat(), values });
            }
        }
        let data = Vec::from_iter(self.images.iter().flat_map(|image| image.bytes.clone()));
        let (ty, extra, data) = match (self.is_mariadb, is_compressed) {
            (false, _) => (30, little(2, 2), data),
            (true, false) => (23, vec![], data),
            (true, true) => (166, vec![], zlib(&data)),
        };
        event_of(
            ty + kind,
            &[POST_HEADER.into(), extra, lenenc(count), present.into_iter().flat_map(bitmap).collect(), data].concat(),
        )
    }
}
