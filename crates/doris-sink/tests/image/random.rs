//! Random tables, and images of their rows with values at and beyond every limit.

use fastrand::Rng;
use millstream_binlog::value::Decimal;
use millstream_binlog::{Charset, Column, ColumnType as T, TableSchema};

/// A number of any length, often next to a power of ten or of two.
pub(crate) fn number(rng: &mut Rng) -> u64 {
    let size = match rng.u8(..4) {
        0 => 10_u64.pow(rng.u32(..20)) - rng.u64(..2),
        1 => (1 << rng.u32(..64)) - rng.u64(..2),
        _ => rng.u64(..) >> rng.u32(..64),
    };
    if rng.u8(..4) == 0 { size.wrapping_neg() } else { size }
}

/// A number from `first` to `last`. It is often one of the bounds, and occasionally `last + 1`.
pub(crate) fn part(rng: &mut Rng, first: u64, last: u64) -> u64 {
    match rng.u8(..200) {
        0 => last + 1,
        1 => 0,
        2..20 => first,
        20..40 => last,
        _ => rng.u64(first..=last),
    }
}

pub(crate) fn double(rng: &mut Rng) -> f64 {
    let short = number(rng).cast_signed() as f64 / 10_f64.powi(rng.i32(0..7));
    [short, short, -short, short.next_up(), short.next_down(), f64::from_bits(rng.u64(..))][rng.usize(..6)]
}

pub(crate) fn text(rng: &mut Rng, longest: usize) -> String {
    let rare = ["\\N", "\0", "\u{1}", "\u{2}", "\u{3}", "\t", "\u{1f}", "\u{7f}"];
    let common = ["é", "€", "🎈", "\"", "\\", "\n", " "];
    let length = if rng.u8(..) == 0 { rng.usize(..20_000) } else { rng.usize(..160) >> rng.u32(..6) };
    let (mut text, is_plain, odd_at) = (String::new(), rng.bool(), rng.usize(..=length * 30));
    while text.len() < length {
        match rng.usize(..40) {
            _ if text.len() == odd_at => text.push_str(rare[rng.usize(..rare.len())]),
            n if n < common.len() && !is_plain => text.push_str(common[n]),
            _ => text.push(rng.alphanumeric()),
        }
    }
    text.truncate(text.floor_char_boundary(longest));
    text
}

/// A random value in MySQL's small binary JSON format.
fn json(rng: &mut Rng, ty: u8, depth: u8) -> Vec<u8> {
    match ty {
        0 | 2 => {
            let count = rng.usize(..5);
            let head = 4 + count * if ty == 0 { 7 } else { 3 };
            let (mut entries, mut data) = (Vec::new(), Vec::new());
            let short = |n: usize| (n as u16).to_le_bytes();
            for _ in (0..count).filter(|_| ty == 0) {
                let key = text(rng, 40);
                entries.extend([short(head + data.len()), short(key.len())].concat());
                data.extend(key.bytes());
            }
            for _ in 0..count {
                let ty = if depth < 3 && rng.u8(..4) == 0 { 2 * rng.u8(..2) } else { rng.u8(4..=14).min(12) };
                let value = json(rng, ty, depth + 1);
                entries.push(ty);
                if matches!(ty, 4..=6) {
                    entries.extend(value);
                } else {
                    entries.extend(short(head + data.len()));
                    data.extend(value);
                }
            }
            [&short(count)[..], &short(head + data.len()), &entries, &data].concat()
        }
        4 => vec![rng.u8(..3), 0],
        5..=10 => number(rng).to_le_bytes()[..2 << ((ty - 5) / 2)].to_vec(),
        11 => double(rng).to_le_bytes().to_vec(),
        _ => match text(rng, 16_000).as_bytes() {
            text if text.len() < 128 => [&[text.len() as u8], text].concat(),
            text => [&[text.len() as u8 | 0x80, (text.len() >> 7) as u8], text].concat(),
        },
    }
}

pub(crate) fn column(rng: &mut Rng, ordinal: usize) -> Column {
    let (unsigned, fsp, precision, length_bytes) = (rng.bool(), rng.u8(..=6), rng.u8(1..=65), rng.u8(1..=4));
    let max_bytes = [4, 40, 255, 256, 1000][rng.usize(..5)];
    let longest = rng.usize(25..35);
    let mut labels = |count| (0..count).map(|_| text(rng, longest)).collect();
    let (few, more) = (labels(3), labels(10));
    let ty = match rng.u8(..28) {
        0 => T::TinyInt { unsigned },
        1 => T::SmallInt { unsigned },
        2 => T::MediumInt { unsigned },
        3 => T::Int { unsigned },
        4 => T::BigInt { unsigned },
        5 => T::Float,
        6 => T::Double,
        7 | 8 => T::Decimal { precision, scale: rng.u8(..=precision.min(38)) },
        9 => T::Bit { bits: rng.u8(1..=64) },
        10 => T::Year,
        11 => T::Date,
        12 => T::Time { fsp },
        13 => T::DateTime { fsp },
        14 => T::Timestamp { fsp },
        15 => T::Char { max_bytes },
        16 | 17 => T::VarChar { max_bytes },
        18 => T::Text { length_bytes },
        19 => T::Binary { bytes: max_bytes.min(40) },
        20 => T::VarBinary { max_bytes },
        21 => T::Blob { length_bytes },
        22 => T::Enum { labels: few, bytes: rng.u8(1..=2) },
        23 => T::Set { labels: more, bytes: [2, 3, 4, 8][rng.usize(..4)] },
        24 => T::Uuid,
        _ => T::Json,
    };
    let others = [
        Charset::Latin1,
        Charset::Latin1,
        Charset::Ascii,
        Charset::Cp1251,
        Charset::Utf8mb3,
        Charset::Swe7,
        Charset::Gbk,
    ];
    let charset = others.get(rng.usize(..12)).copied().unwrap_or(Charset::Utf8mb4);
    Column { name: format!("c{ordinal}"), ty, nullable: rng.u8(..8) > 0, charset, collation: 0 }
}

fn value(rng: &mut Rng, ty: &T) -> Vec<u8> {
    let little = |n: u64, bytes: u8| n.to_le_bytes()[..bytes.into()].to_vec();
    let big = |n: u64, bytes: u8| n.to_be_bytes()[(8 - bytes).into()..].to_vec();
    let counted = |bytes: &[u8], length_bytes| [&little(bytes.len() as u64, length_bytes), bytes].concat();
    let clock = |rng: &mut Rng, hours| part(rng, 0, hours) << 12 | part(rng, 0, 59) << 6 | part(rng, 0, 59);
    let (year, month, day) = (part(rng, 0, 9999), part(rng, 1, 12), rng.u64(0..120) % 32);
    let with_fraction = |rng: &mut Rng, whole: Vec<u8>, fsp: u8| {
        [whole, big(part(rng, 0, 100_u64.pow(fsp.div_ceil(2).into()) - 1), fsp.div_ceil(2))].concat()
    };
    match *ty {
        T::TinyInt { .. } | T::Year => little(number(rng), 1),
        T::SmallInt { .. } => little(number(rng), 2),
        T::MediumInt { .. } => little(number(rng), 3),
        T::Int { .. } => little(number(rng), 4),
        T::BigInt { .. } => little(number(rng), 8),
        T::Bit { bits } => big(number(rng), bits.div_ceil(8)),
        T::Float => (double(rng) as f32).to_le_bytes().to_vec(),
        T::Double => double(rng).to_le_bytes().to_vec(),
        T::Decimal { precision, scale } => {
            let (digits, mut packed) =
                (['0'..='0', '9'..='9', '0'..='9', '0'..='9'][rng.usize(..4)].clone(), Vec::new());
            let mut digits = |most| (0..rng.u8(..=most)).map(|_| rng.char(digits.clone())).collect::<String>();
            let text = format!("0{}.{}", digits(precision - scale), digits(scale));
            Decimal::pack(text.as_bytes(), precision, scale, &mut packed).unwrap();
            if rng.bool() { packed } else { packed.iter().map(|b| !b).collect() }
        }
        T::Date => little(year << 9 | month << 5 | day, 3),
        T::Time { fsp } => {
            let whole = [0x80_0000 + clock(rng, 100), 0x80_0000 - clock(rng, 838)][usize::from(rng.u8(..8) == 0)];
            with_fraction(rng, big(whole, 3), fsp)
        }
        T::DateTime { fsp } => {
            let whole = 1 << 39 | (year * 13 + month) << 22 | day << 17 | clock(rng, 23);
            with_fraction(rng, big(whole, 5), fsp)
        }
        T::Timestamp { fsp } => {
            let whole = part(rng, 1, u32::MAX.into());
            with_fraction(rng, big(whole, 4), fsp)
        }
        T::Char { max_bytes: max }
        | T::VarChar { max_bytes: max }
        | T::VarBinary { max_bytes: max }
        | T::Binary { bytes: max } => counted(text(rng, max as usize).as_bytes(), if max < 256 { 1 } else { 2 }),
        T::Text { length_bytes } | T::Blob { length_bytes } => {
            counted(text(rng, (1 << (8 * length_bytes)) - 1).as_bytes(), length_bytes)
        }
        T::Enum { bytes, .. } => little(part(rng, 1, 3), bytes),
        T::Set { bytes, .. } => little(part(rng, 0, 1023), bytes),
        T::Json => {
            let ty = [0, 0, 0, 2, 2, rng.u8(4..=12)][rng.usize(..6)];
            counted(&[vec![ty], json(rng, ty, 0)].concat(), 4)
        }
        _ => counted(&rng.u128(..).to_le_bytes(), 1),
    }
}

pub(crate) fn image(rng: &mut Rng, schema: &TableSchema) -> Vec<u8> {
    let mut image = vec![0xff; schema.columns.len().div_ceil(8)];
    for (at, column) in schema.columns.iter().enumerate() {
        if rng.u8(..20) > 0 {
            image[at / 8] ^= 1 << (at % 8);
            image.extend(value(rng, &column.ty));
        }
    }
    image
}

pub(crate) fn damage(rng: &mut Rng, image: &mut Vec<u8>) {
    let at = rng.usize(..image.len());
    match rng.u8(..8) {
        0 => image.truncate(at),
        1 => image.insert(at, rng.u8(..)),
        2..5 => image[at] ^= 1 << rng.u8(..8),
        _ => image[at] = [0, 1, 2, 0x80, 0xff, rng.u8(..)][rng.usize(..6)],
    }
}
