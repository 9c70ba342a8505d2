//! Generates values, encodes them as a row of a result, and requires the same values back.

use millstream_wire::flags::ColumnFlags;
use millstream_wire::response::Values;
use millstream_wire::{ColumnDefinition, ColumnType, RowFormat, Value};

use super::choices::Choices;

/// The source of all strings. It begins with the bytes that mean something else in a length.
static STRING: [u8; 65_536] = {
    let mut bytes = [b'x'; 65_536];
    bytes[0] = 0xfb;
    bytes[1] = 0xfe;
    bytes[2] = 0xff;
    bytes
};

/// A value with both of its encodings.
pub(super) struct Sample {
    pub(super) value: Value<'static>,
    text: Vec<u8>,
    pub(super) binary: Vec<u8>,
}

/// Input: any bytes. They choose the columns and their values.
pub(super) fn run(data: &[u8], format: RowFormat) {
    let c = &mut Choices(data);
    let count = match c.byte() {
        wide @ 250.. => [62, 63, 251, 254, 255, 257][usize::from(wide - 250)],
        narrow => usize::from(narrow % 24) + 1,
    };
    // The columns of a wide row begin with the same choices again.
    let choices = c.0;
    let mut columns = Vec::new();
    let mut expected = Vec::new();
    // The header and the null bitmap, whose first two bits are unused.
    let mut packet = if format == RowFormat::Binary { vec![0; 1 + (count + 2).div_ceil(8)] } else { Vec::new() };

    for index in 0..count {
        if index % 25 == 24 {
            c.0 = choices;
        }
        let column_type =
            ColumnType(c.pick(&[1, 2, 3, 4, 5, 7, 8, 9, 10, 11, 12, 13, 16, 245, 246, 252, 253, 254, 255]));
        let is_unsigned = c.flag();
        let flags = if is_unsigned { ColumnFlags::UNSIGNED } else { ColumnFlags::empty() };
        columns.push(ColumnDefinition { column_type, flags, ..ColumnDefinition::text("c") });

        let sample = (c.byte() % 8 < 7).then(|| sample(c, column_type, is_unsigned));
        expected.push(sample.as_ref().map_or(Value::Null, |sample| sample.value));
        match (sample, format) {
            (Some(sample), RowFormat::Binary) => packet.extend(sample.binary),
            (Some(sample), _) => packet.extend(counted(&sample.text)),
            (None, RowFormat::Binary) => packet[1 + (index + 2) / 8] |= 1 << ((index + 2) % 8),
            (None, _) => packet.push(0xfb),
        }
    }

    let values = Vec::from_iter(Values::new(&packet, &columns, format).map(Result::unwrap));
    assert_eq!(values, expected);
}

pub(super) fn sample(c: &mut Choices<'_>, column_type: ColumnType, is_unsigned: bool) -> Sample {
    match column_type {
        ColumnType::TINY => integer(c, 8, is_unsigned),
        ColumnType::SHORT => integer(c, 16, is_unsigned),
        ColumnType::INT24 => integer(c, 24, is_unsigned),
        ColumnType::LONG => integer(c, 32, is_unsigned),
        ColumnType::LONGLONG => integer(c, 64, is_unsigned),
        ColumnType::YEAR => {
            let year = c.pick(&[0_u16, 1901, 2026, 2155]);
            Sample {
                value: Value::UInt(year.into()),
                text: format!("{year:04}").into(),
                binary: year.to_le_bytes().into(),
            }
        }
        ColumnType::FLOAT => {
            let any = f32::from_bits(c.up_to(u32::MAX.into()) as u32);
            let number = if any.is_finite() { any } else { f32::MIN };
            Sample {
                value: Value::Float(number),
                text: format!("{number:e}").into(),
                binary: number.to_le_bytes().into(),
            }
        }
        ColumnType::DOUBLE => {
            let any = f64::from_bits(c.up_to(u64::MAX));
            let number = if any.is_finite() { any } else { f64::MIN };
            Sample {
                value: Value::Double(number),
                text: format!("{number:e}").into(),
                binary: number.to_le_bytes().into(),
            }
        }
        ColumnType::DATE => date(c),
        ColumnType::DATETIME | ColumnType::TIMESTAMP => date_time(c),
        ColumnType::TIME => time(c),
        _ => {
            let bytes = &STRING[..c.pick(&[0, 1, 3, 9, 250, 251, 256, 65_535, 65_536])];
            Sample { value: Value::Bytes(bytes), text: bytes.into(), binary: counted(bytes) }
        }
    }
}

fn integer(c: &mut Choices<'_>, bits: usize, is_unsigned: bool) -> Sample {
    let lowest = if is_unsigned { 0 } else { -(1 << (bits - 1)) };
    let number = lowest + i128::from(c.up_to(u64::MAX >> (64 - bits)));
    let value =
        if is_unsigned { Value::UInt(number.try_into().unwrap()) } else { Value::Int(number.try_into().unwrap()) };
    // The width of a ZEROFILL column.
    let width = if is_unsigned && c.flag() { 20 } else { 0 };
    Sample {
        value,
        text: format!("{number:0width$}").into(),
        binary: number.to_le_bytes()[..(bits / 8).next_power_of_two()].into(),
    }
}

struct Date {
    year: u16,
    month: u8,
    day: u8,
}

impl Date {
    fn new(c: &mut Choices<'_>) -> Self {
        Self { year: c.up_to(9999) as u16, month: c.up_to(12) as u8, day: c.up_to(31) as u8 }
    }

    fn text(&self) -> String {
        format!("{:04}-{:02}-{:02}", self.year, self.month, self.day)
    }

    fn binary(&self) -> Vec<u8> {
        [self.year.to_le_bytes(), [self.month, self.day]].concat()
    }
}

struct Clock {
    hour: u8,
    minute: u8,
    second: u8,
    micros: u32,
    /// The number of digits of the fraction.
    precision: usize,
}

impl Clock {
    fn new(c: &mut Choices<'_>) -> Self {
        let precision = c.byte() % 7;
        let unit = 10_u32.pow((6 - precision).into());
        Self {
            hour: c.up_to(23) as u8,
            minute: c.up_to(59) as u8,
            second: c.up_to(59) as u8,
            micros: c.up_to(999_999) as u32 / unit * unit,
            precision: precision.into(),
        }
    }

    fn text(&self, days: u32) -> String {
        let hours = days * 24 + u32::from(self.hour);
        let fraction = format!(".{:06}", self.micros);
        let length = if self.precision == 0 { 0 } else { self.precision + 1 };
        format!("{hours:02}:{:02}:{:02}{}", self.minute, self.second, &fraction[..length])
    }

    fn binary(&self) -> Vec<u8> {
        [&[self.hour, self.minute, self.second][..], &self.micros.to_le_bytes()].concat()
    }
}

fn date(c: &mut Choices<'_>) -> Sample {
    let date = Date::new(c);
    let value = Value::Date { year: date.year, month: date.month, day: date.day };
    Sample { value, text: date.text().into(), binary: shortest(&date.binary(), &[0, 4]) }
}

fn date_time(c: &mut Choices<'_>) -> Sample {
    let date @ Date { year, month, day } = Date::new(c);
    let clock @ Clock { hour, minute, second, micros, .. } = Clock::new(c);
    Sample {
        value: Value::DateTime { year, month, day, hour, minute, second, micros },
        text: format!("{} {}", date.text(), clock.text(0)).into(),
        binary: shortest(&[date.binary(), clock.binary()].concat(), &[0, 4, 7, 11]),
    }
}

fn time(c: &mut Choices<'_>) -> Sample {
    let days = c.up_to(34) as u32;
    let clock @ Clock { hour, minute, second, micros, .. } = Clock::new(c);
    let magnitude = [days.to_le_bytes().into(), clock.binary()].concat();
    let negative = c.flag() && magnitude.iter().any(|byte| *byte != 0);
    Sample {
        value: Value::Time { negative, days, hours: hour, minutes: minute, seconds: second, micros },
        text: format!("{}{}", if negative { "-" } else { "" }, clock.text(days)).into(),
        binary: shortest(&[vec![negative.into()], magnitude].concat(), &[0, 8, 12]),
    }
}

/// A server omits the trailing parts of a date or time that are zero.
fn shortest(bytes: &[u8], lengths: &[usize]) -> Vec<u8> {
    let length = lengths.iter().find(|length| bytes[**length..].iter().all(|byte| *byte == 0));
    counted(&bytes[..*length.unwrap()])
}

pub(super) fn lenenc(n: u64) -> Vec<u8> {
    let (first, width) = match n {
        0..251 => (n as u8, 0),
        251..0x1_0000 => (0xfc, 2),
        0x1_0000..0x100_0000 => (0xfd, 3),
        _ => (0xfe, 8),
    };
    [&[first], &n.to_le_bytes()[..width]].concat()
}

pub(super) fn counted(bytes: &[u8]) -> Vec<u8> {
    [&lenenc(bytes.len() as u64), bytes].concat()
}
