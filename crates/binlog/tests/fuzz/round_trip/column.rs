//! Generates columns: their description in the binlog and in the catalog, and their values.

use super::encode::{self, Sample};
use super::json;
use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::{big, hex, little, zlib};

#[derive(Clone, Copy)]
pub(super) struct Charset {
    name: &'static str,
    pub(super) collation: usize,
    /// Some characters, with their text.
    characters: &'static [(&'static [u8], &'static str)],
}

const BINARY: Charset =
    Charset { name: "binary", collation: 63, characters: &[(b"\0", "00"), (b" ", "20"), (b"\xfa", "fa")] };
const UTF8: Charset = Charset {
    name: "utf8mb4",
    collation: 255,
    characters: &[(b"a", "a"), (b"\xc3\xab", "ë"), (b"\xf0\x9f\x8e\x88", "🎈")],
};
const LATIN1: Charset =
    Charset { name: "latin1", collation: 8, characters: &[(b"a", "a"), (b"\xeb", "ë"), (b"\x80", "€")] };
const UTF16: Charset =
    Charset { name: "utf16", collation: 54, characters: &[(b"\0a", "a"), (b"\xd8\x3c\xdf\x88", "🎈")] };
const GBK: Charset = Charset { name: "gbk", collation: 28, characters: &[(b"a", "a"), (b"\xd6\xd0", "中")] };

type Generator = Box<dyn Fn(&mut Choices<'_>) -> Sample>;

pub(super) struct Column {
    /// DATA_TYPE in the catalog.
    pub(super) ty: String,
    pub(super) code: u8,
    pub(super) metadata: Vec<u8>,
    /// `None` unless the type is numeric.
    pub(super) unsigned: Option<bool>,
    pub(super) charset: Option<Charset>,
    pub(super) labels: Vec<String>,
    /// The length in bytes, or the precision.
    size: usize,
    scale: usize,
    pub(super) value: Generator,
}

fn column(ty: &str, code: u8, metadata: &[usize], value: impl Fn(&mut Choices<'_>) -> Sample + 'static) -> Column {
    let (metadata, value) = (metadata.iter().map(|n| *n as u8).collect(), Box::new(value));
    Column {
        ty: ty.into(),
        code,
        metadata,
        unsigned: None,
        charset: None,
        labels: Vec::new(),
        size: 0,
        scale: 0,
        value,
    }
}

fn prefixed(length_bytes: usize, (bytes, text): Sample) -> Sample {
    ([little(bytes.len(), length_bytes), bytes].concat(), text)
}

fn without_trailing_zeros(mut bytes: Vec<u8>) -> Vec<u8> {
    while bytes.pop_if(|b| *b == 0).is_some() {}
    bytes
}

impl Column {
    pub(super) fn new(c: &mut Choices<'_>, is_mariadb: bool) -> Self {
        match c.below(16) {
            0..5 => number(c, is_mariadb),
            5..8 => temporal(c, is_mariadb),
            8..11 => string(c, is_mariadb),
            11 => labeled(c),
            12 => {
                let size = 1 + c.below(64);
                let value = move |c: &mut Choices<'_>| {
                    let n = c.up_to(u64::MAX >> (64 - size));
                    (big(n, size.div_ceil(8)), n.to_string())
                };
                Self { size, ..column("bit", 16, &[size % 8, size / 8], value) }
            }
            13 => Self {
                charset: is_mariadb.then_some(BINARY),
                ..column("point", 255, &[4], |c| prefixed(4, characters(c, BINARY, 100)))
            },
            _ if is_mariadb => Self { charset: Some(BINARY), ..address(c) },
            _ => column("json", 245, &[4], |c| prefixed(4, json::value(c, 0))),
        }
    }

    /// A row of the result of the catalog query.
    pub(super) fn catalog_row(&self, name: &str) -> Vec<Option<String>> {
        let details = match self.unsigned {
            Some(true) => " unsigned".into(),
            _ if self.labels.is_empty() => String::new(),
            _ => format!("('{}')", self.labels.join("','")),
        };
        let (size, scale, full) = (self.size.to_string(), self.scale.to_string(), self.ty.clone() + &details);
        let described = [name, "YES", &self.ty, &full, &size, &size, &scale, &scale].map(Some);
        let rest = [self.charset.map(|charset| charset.name), None, Some("0"), Some("0")];
        described.into_iter().chain(rest).map(|text| text.map(String::from)).collect()
    }
}

fn number(c: &mut Choices<'_>, is_mariadb: bool) -> Column {
    let unsigned = c.flag();
    let column = match c.below(10) {
        at @ 0..5 => {
            let (ty, code, bytes) =
                [("tinyint", 1, 1), ("smallint", 2, 2), ("mediumint", 9, 3), ("int", 3, 4), ("bigint", 8, 8)][at];
            column(ty, code, &[], move |c| encode::integer(c, bytes, unsigned))
        }
        5 => column("float", 4, &[4], |c| {
            let n = f32::from_bits(c.up_to(f32::MAX.to_bits().into()) as u32) * c.pick(&[1.0, -1.0]);
            (n.to_le_bytes().into(), format!("{n:e}"))
        }),
        6 => column("double", 5, &[8], |c| {
            let n = f64::from_bits(c.up_to(f64::MAX.to_bits())) * c.pick(&[1.0, -1.0]);
            (n.to_le_bytes().into(), format!("{n:e}"))
        }),
        7 => column("year", 13, &[], |c| match c.up_to(255) {
            0 => (vec![0], "0000".into()),
            n => (little(n, 1), (1900 + n).to_string()),
        }),
        _ => {
            let size = 1 + c.below(65);
            let scale = c.below(1 + size.min(if is_mariadb { 38 } else { 30 }));
            Column { size, scale, ..column("decimal", 246, &[size, scale], move |c| encode::decimal(c, size, scale)) }
        }
    };
    Column { unsigned: Some(unsigned), ..column }
}

fn temporal(c: &mut Choices<'_>, is_mariadb: bool) -> Column {
    type Encode = fn(&mut Choices<'_>, usize, bool) -> Sample;
    let (ty, code, old_code, encode): (_, _, _, Encode) = match c.below(4) {
        0 => ("time", 19, 11, encode::time),
        1 => ("datetime", 18, 12, encode::datetime),
        2 => ("timestamp", 17, 7, encode::timestamp),
        _ => {
            return column("date", 10, &[], |c| {
                let ([year, month, day], text) = encode::date(c);
                (little((year * 16 + month) * 32 + day, 3), text)
            });
        }
    };
    let is_old = c.below(3) == 2;
    let scale = if is_old && !is_mariadb { 0 } else { c.below(7) };
    let (code, metadata) = if is_old { (old_code, vec![]) } else { (code, vec![scale]) };
    Column { scale, ..column(ty, code, &metadata, move |c| encode(c, scale, is_old)) }
}

fn characters(c: &mut Choices<'_>, charset: Charset, max_bytes: usize) -> Sample {
    let (mut bytes, mut text) = (Vec::new(), String::from(if charset.name == "binary" { "0x" } else { "" }));
    for (encoded, character) in c.list(charset.characters, max_bytes) {
        if bytes.len() + encoded.len() <= max_bytes {
            bytes.extend(encoded);
            text += character;
        }
    }
    (bytes, text)
}

fn string(c: &mut Choices<'_>, is_mariadb: bool) -> Column {
    let charset = c.pick(&[UTF8, BINARY, BINARY, LATIN1, UTF16, GBK]);
    let is_binary = charset.name == "binary";
    let (short, long) = if is_binary { ("binary", "blob") } else { ("char", "text") };
    let size = c.pick(&[0, 1, 4, 16, 255, 256, 600, 1020]);
    let prefix = if size > 255 { 2 } else { 1 };
    let column = match c.below(4) {
        0 => column(short, 254, &[254 ^ (size >> 8 << 4), size], move |c| {
            let (bytes, text) = characters(c, charset, size);
            let padding = "00".repeat(size - bytes.len());
            prefixed(prefix, if is_binary { (without_trailing_zeros(bytes), text + &padding) } else { (bytes, text) })
        }),
        1 => column(&format!("var{short}"), 15, &[size, size >> 8], move |c| {
            prefixed(prefix, characters(c, charset, size))
        }),
        2 if is_mariadb => column(long, 140, &[2], move |c| {
            let (bytes, text) = characters(c, charset, size);
            prefixed(2, (if c.flag() { zlib(&bytes) } else { [vec![0], bytes].concat() }, text))
        }),
        _ => {
            let (ty, prefix) = c.pick(&[("tiny", 1), ("", 2), ("medium", 3), ("long", 4)]);
            column(&format!("{ty}{long}"), 252, &[prefix], move |c| {
                prefixed(prefix, characters(c, charset, 255 * prefix))
            })
        }
    };
    Column { size, charset: Some(charset), ..column }
}

fn labeled(c: &mut Choices<'_>) -> Column {
    let label = |n: u64| format!("ë{n}");
    let is_enum = c.flag();
    let sizes = if is_enum {
        [(1, 1), (3, 1), (3, 1), (255, 1), (256, 2)]
    } else {
        [(8, 1), (9, 2), (24, 3), (33, 8), (64, 8)]
    };
    let (count, bytes) = c.pick(&sizes);
    let column = if is_enum {
        column("enum", 254, &[247, bytes], move |c| {
            let n = c.up_to(count);
            (little(n, bytes), n.checked_sub(1).map(label).unwrap_or_default())
        })
    } else {
        column("set", 254, &[248, bytes], move |c| {
            let bits = c.up_to(u64::MAX >> (64 - count));
            (little(bits, bytes), Vec::from_iter((0..count).filter(|n| bits >> n & 1 == 1).map(label)).join(","))
        })
    };
    Column { labels: (0..count).map(label).collect(), charset: Some(UTF8), ..column }
}

fn address(c: &mut Choices<'_>) -> Column {
    let (ty, size) = c.pick(&[("inet4", 4), ("uuid", 16)]);
    column(ty, 254, &[254, size], move |c| {
        let bytes = Vec::from_iter((0..size).map(|_| c.up_to(255) as u8));
        let text = match ty {
            "uuid" => [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex(&bytes[part])).join("-"),
            _ => Vec::from_iter(bytes.iter().map(u8::to_string)).join("."),
        };
        prefixed(1, (without_trailing_zeros(bytes), text))
    })
}
