//! Generates columns: their description in the binlog and in the catalog, and their values.

use super::encode::{self, Sample};
use super::json::Json;
use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::{big, deflate, hex, little, zlib};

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

const OTHERS: [Charset; 10] = [
    Charset { collation: 309, ..UTF8 },
    // MariaDB's utf8mb4_uca1400_ai_ci.
    Charset { collation: 2304, ..UTF8 },
    Charset { name: "utf8mb3", collation: 33, characters: &[(b"a", "a"), (b"\xe4\xb8\xad", "中")] },
    Charset { name: "ucs2", collation: 35, characters: &[(b"\0a", "a"), (b"\x4e\x2d", "中")] },
    Charset { name: "utf16le", collation: 56, characters: &[(b"a\0", "a"), (b"\x3c\xd8\x88\xdf", "🎈")] },
    Charset { name: "utf32", collation: 60, characters: &[(b"\0\0\0a", "a"), (b"\0\x01\xf3\x88", "🎈")] },
    Charset { name: "cp1251", collation: 51, characters: &[(b"a", "a"), (b"\xdf", "Я")] },
    Charset { name: "sjis", collation: 13, characters: &[(b"a", "a"), (b"\xb1", "ｱ"), (b"\x95\x5c", "表")] },
    Charset {
        name: "ujis",
        collation: 12,
        characters: &[(b"\x8e\xb1", "ｱ"), (b"\xc3\xe6", "中"), (b"\x8f\xb0\xa1", "丂")],
    },
    Charset {
        name: "gb18030", collation: 248, characters: &[(b"\xd6\xd0", "中"), (b"\x90\x30\x81\x30", "\u{10000}")]
    },
];

/// EXTRA as MySQL 5.7 to 9 and MariaDB show it.
const EXTRAS: [(&str, bool); 9] = [
    ("", false),
    ("auto_increment", false),
    ("DEFAULT_GENERATED", false),
    ("DEFAULT_GENERATED on update CURRENT_TIMESTAMP(3)", false),
    ("on update current_timestamp(), INVISIBLE", false),
    ("VIRTUAL GENERATED", true),
    ("STORED GENERATED INVISIBLE", true),
    ("STORED GENERATED, INVISIBLE", true),
    ("PERSISTENT", true),
];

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
    pub(super) is_nullable: bool,
    /// EXTRA in the catalog, and whether it means that the column is generated.
    pub(super) extra: (&'static str, bool),
    /// Which of the servers' spellings the catalog has.
    spelling: usize,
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
        is_nullable: true,
        extra: ("", false),
        spelling: 0,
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
        let column = match c.below(17) {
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
                ..column("point", 255, &[4], |c| prefixed(4, characters(c, BINARY, 100_000)))
            },
            16 => vector(c, is_mariadb),
            _ if is_mariadb => Self { charset: Some(BINARY), ..address(c) },
            _ => Self::json(),
        };
        let choice = c.below(216);
        Self { is_nullable: choice % 4 != 3, extra: EXTRAS[choice / 4 % 9], spelling: choice / 36, ..column }
    }

    pub(super) fn json() -> Self {
        column("json", 245, &[4], |c| {
            let document = if c.is_large(16) { Json::deep(c) } else { Json::new(c, 0) };
            prefixed(4, (document.encode(c), document.text()))
        })
    }

    /// The hidden column of one of MariaDB's long unique keys.
    pub(super) fn hash() -> Self {
        Self { unsigned: Some(true), extra: ("", true), ..column("bigint", 8, &[], |c| encode::integer(c, 8, true)) }
    }

    /// The labels in the column's character set, which is latin1 or UTF-8.
    pub(super) fn encoded_labels(&self) -> impl Iterator<Item = Vec<u8>> {
        let is_latin1 = self.charset.is_some_and(|charset| charset.name == "latin1");
        let latin1 = |label: &str| label.chars().map(|character| character as u8).collect();
        self.labels.iter().map(move |label| if is_latin1 { latin1(label) } else { label.clone().into() })
    }

    /// A row of the result of the catalog query.
    pub(super) fn catalog_row(&self, name: &str, key_part: Option<usize>, hashes: usize) -> Vec<Option<String>> {
        let details = match self.unsigned {
            Some(true) => [" unsigned", "(10) unsigned", "(4,2) unsigned zerofill"][self.spelling % 3].into(),
            Some(false) => ["", "(11)", "(4,2)"][self.spelling % 3].into(),
            _ if matches!(self.code, 140 | 141) => {
                [" /*!100301 COMPRESSED*/", " /*M!100301 COMPRESSED*/"][self.spelling % 2].into()
            }
            _ if matches!(self.code, 7 | 11 | 12) => {
                ["", " /* mariadb-5.3 */", " /* 5.5 binary format */"][self.spelling % 3].into()
            }
            _ if self.labels.is_empty() => String::new(),
            _ => {
                format!("('{}')", self.labels.join("\0").replace('\\', "\\\\").replace('\'', "''").replace('\0', "','"))
            }
        };
        let (size, scale, full) = (self.size.to_string(), self.scale.to_string(), self.ty.clone() + &details);
        let nullable = if self.is_nullable { "YES" } else { "NO" };
        let key_part = key_part.map(|part| (part + 1).to_string());
        let hashes = hashes.to_string();
        let described = [name, nullable, &self.ty, &full, &size, &size, &scale, &scale].map(Some);
        let charset = match self.charset.map(|charset| charset.name) {
            Some("utf8mb3") if self.spelling % 2 == 1 => Some("utf8"),
            Some("binary") => None,
            name => name,
        };
        let rest = [charset, key_part.as_deref(), Some("0"), Some(&hashes), Some(self.extra.0)];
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
    let other = c.pick(&OTHERS);
    let charset = c.pick(&[UTF8, BINARY, BINARY, LATIN1, UTF16, GBK, other, other]);
    let is_binary = charset.name == "binary";
    let (short, long) = if is_binary { ("binary", "blob") } else { ("char", "text") };
    let kind = c.below(5);
    let size =
        c.pick(&[0, 1, 4, 16, 254, 255, 256, 511, 512, 768, 1020, 32_768, 65_532][..if kind == 0 { 11 } else { 13 }]);
    let prefix = if size > 255 { 2 } else { 1 };
    let (blob, blob_prefix) = c.pick(&[("tiny", 1), ("", 2), ("medium", 3), ("long", 4)]);
    let blob = format!("{blob}{long}");
    let blob_size = (1 << (8 * blob_prefix)) - 1;
    let column = match kind {
        0 => column(short, 254, &[254 ^ (size >> 8 << 4), size], move |c| {
            let (bytes, text) = characters(c, charset, size);
            let padding = "00".repeat(size - bytes.len());
            prefixed(prefix, if is_binary { (without_trailing_zeros(bytes), text + &padding) } else { (bytes, text) })
        }),
        1 => column(&format!("var{short}"), 15, &[size, size >> 8], move |c| {
            prefixed(prefix, characters(c, charset, size))
        }),
        // The header of a compressed value needs one more byte.
        2 if is_mariadb => column(&format!("var{short}"), 141, &[size + 1, (size + 1) >> 8], move |c| {
            compressed(c, charset, size, if size >= 255 { 2 } else { 1 })
        }),
        3 if is_mariadb => {
            column(&blob, 140, &[blob_prefix], move |c| compressed(c, charset, blob_size - 1, blob_prefix))
        }
        _ => column(&blob, 252, &[blob_prefix], move |c| prefixed(blob_prefix, characters(c, charset, blob_size))),
    };
    Column { size, charset: Some(charset), ..column }
}

fn compressed(c: &mut Choices<'_>, charset: Charset, max_bytes: usize, prefix: usize) -> Sample {
    let (bytes, text) = characters(c, charset, max_bytes);
    let plain = if bytes.is_empty() { Vec::new() } else { [&[0], &bytes[..]].concat() };
    let packed = match c.below(3) {
        0 => None,
        1 => Some(zlib(&bytes)),
        _ => Some(deflate(&bytes)),
    };
    prefixed(prefix, (packed.filter(|packed| packed.len() <= max_bytes).unwrap_or(plain), text))
}

/// MariaDB logs it as VARBINARY.
fn vector(c: &mut Choices<'_>, is_mariadb: bool) -> Column {
    let size = c.pick(&[4, 252, 256]);
    let prefix = if is_mariadb { 1 + size / 256 } else { 4 };
    let value = move |c: &mut Choices<'_>| {
        let bytes = [c.byte(), 0, 0x80, 0x3f].repeat(size / 4);
        let text = format!("0x{}", hex(&bytes));
        prefixed(prefix, (bytes, text))
    };
    let column =
        if is_mariadb { column("vector", 15, &[size, size >> 8], value) } else { column("vector", 242, &[4], value) };
    Column { size, charset: Some(BINARY), ..column }
}

fn labeled(c: &mut Choices<'_>) -> Column {
    let first = c.pick(&["ë", "it's\\", "a)", " unsigned"]).repeat(c.pick(&[1, 1, 1, 50, 125]));
    let label = move |n: u64| if n == 0 { first.clone() } else { format!("ë{n}") };
    let is_enum = c.flag();
    let sizes = if is_enum {
        [(1, 1), (3, 1), (3, 1), (3, 1), (251, 1), (255, 1), (256, 2), (300, 2)]
    } else {
        [(8, 1), (9, 2), (16, 2), (24, 3), (25, 4), (32, 4), (33, 8), (64, 8)]
    };
    let (count, bytes) = c.pick(&sizes);
    let labels = (0..count).map(&label).collect();
    let column = if is_enum {
        column("enum", 254, &[247, bytes], move |c| {
            let n = c.up_to(count);
            (little(n, bytes), n.checked_sub(1).map(&label).unwrap_or_default())
        })
    } else {
        column("set", 254, &[248, bytes], move |c| {
            let bits = c.up_to(u64::MAX >> (64 - count));
            (little(bits, bytes), Vec::from_iter((0..count).filter(|n| bits >> n & 1 == 1).map(&label)).join(","))
        })
    };
    Column { labels, charset: Some(c.pick(&[UTF8, LATIN1])), ..column }
}

fn address(c: &mut Choices<'_>) -> Column {
    let (ty, size) = c.pick(&[("inet4", 4), ("uuid", 16), ("inet6", 16)]);
    column(ty, 254, &[254, size], move |c| {
        if ty == "inet6" {
            let (bytes, text) = encode::inet6(c);
            return prefixed(1, (without_trailing_zeros(bytes), text));
        }
        let bytes = Vec::from_iter((0..size).map(|_| c.up_to(255) as u8));
        let text = match ty {
            "uuid" => [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex(&bytes[part])).join("-"),
            _ => Vec::from_iter(bytes.iter().map(u8::to_string)).join("."),
        };
        prefixed(1, (without_trailing_zeros(bytes), text))
    })
}
