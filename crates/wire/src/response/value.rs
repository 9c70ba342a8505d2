/// A column value borrowed from its packet, or a statement parameter.
///
/// Integers, floats, dates and times are decoded according to the column type. All other types are returned as `Bytes`:
///
/// * strings, ENUM and SET, in the character set of the results;
/// * DECIMAL, JSON, UUID and INET6, as text;
/// * BIT (big-endian), blobs, GEOMETRY (SRID and WKB) and VECTOR.
///
/// Text rows and binary rows yield the same values, except that a FLOAT has only six digits in a text row.
///
/// To make a parameter, call `into()` on a number, a `bool`, a borrowed string, borrowed bytes, or an `Option` of these.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Value<'a> {
    /// NULL.
    Null,
    /// A signed integer of any width.
    Int(i64),
    /// An unsigned integer of any width, YEAR included.
    UInt(u64),
    /// FLOAT, exactly as stored.
    Float(f32),
    /// DOUBLE.
    Double(f64),
    /// Bytes as the server sent them. As a parameter: a binary string.
    Bytes(&'a [u8]),
    /// A parameter only: a string in the connection's character set, utf8mb4. Rows never yield it.
    Text(&'a str),
    /// DATE; all zero for the zero date, parts may be zero.
    Date {
        /// 0 to 9999.
        year: u16,
        /// 0 to 12.
        month: u8,
        /// 0 to 31.
        day: u8,
    },
    /// DATETIME, or TIMESTAMP in the session's time zone.
    DateTime {
        /// 0 to 9999.
        year: u16,
        /// 0 to 12.
        month: u8,
        /// 0 to 31.
        day: u8,
        /// 0 to 23.
        hour: u8,
        /// 0 to 59.
        minute: u8,
        /// 0 to 59.
        second: u8,
        /// Microseconds, 0 to 999999.
        micros: u32,
    },
    /// TIME, a signed duration of up to 838 hours.
    Time {
        /// Whether the duration is negative.
        negative: bool,
        /// Whole days.
        days: u32,
        /// 0 to 23.
        hours: u8,
        /// 0 to 59.
        minutes: u8,
        /// 0 to 59.
        seconds: u8,
        /// Microseconds, 0 to 999999.
        micros: u32,
    },
}

const _: () = assert!(size_of::<Value<'_>>() <= 24);
