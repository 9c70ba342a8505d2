//! Encodes one value as JSON or as a CSV field. Shared by the Stream Load encoder and the change-event sink.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use millstream_binlog::internal::{is_plain_json, push_short, push_signed, push_unsigned};
use millstream_binlog::value::{Compressed, Decimal, JsonBinary, write_inet4, write_inet6, write_uuid};
use millstream_binlog::{Charset, Column, ColumnType, ColumnValue, Date, DateTime};

use millstream_wire::codec::ParseError;

use super::csv;
use super::error::Fault;
use super::escape::{LARGE, make_room, push_escaped, push_hex, push_json_text};
use super::temporal::{push_valid_date, push_valid_datetime, push_valid_time, push_valid_timestamp};
use super::{
    Binary, Conversion, EncodeOptions, InvalidDate, ValueRules, Zone, json_limits, unpadded, uuid, wide_decimal, wkt,
};
use crate::types::DorisType;

/// Which integers are written as JSON strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quoting {
    /// Only integers that do not fit in an `i64`. Doris parses numbers from their text, but other JSON parsers may
    /// round them.
    Wide,
    /// All 64-bit types.
    SixtyFour,
}

/// The maximum decompressed size of a value.
const MAX_INFLATED: usize = 1 << 30;

/// The kind of a column's values, resolved once per table.
#[derive(Clone, Debug)]
#[repr(u8)]
pub(super) enum Kind {
    Int {
        quoted: bool,
    },
    Float,
    Double,
    Decimal,
    Bit {
        quoted: bool,
    },
    Year,
    Date,
    Time {
        fsp: u8,
    },
    DateTime {
        fsp: u8,
    },
    Timestamp {
        fsp: u8,
    },
    Text,
    /// A TIMESTAMP in a zone other than UTC.
    Zoned {
        fsp: u8,
        zone: Zone,
    },
    /// See [`Conversion::Fold`].
    Fold {
        zone: Zone,
    },
    /// An integer whose Doris type holds only 0 to `max`.
    Bounded {
        max: u64,
    },
    /// A DECIMAL whose Doris type has fewer digits, and this scale.
    WideDecimal {
        scale: u8,
    },
    /// Bytes that are UTF-8 text, perhaps followed by the padding of a `BINARY(n)`.
    Utf8 {
        padded: bool,
    },
    /// Binary data, zero-padded to the given length.
    Binary {
        pad: usize,
    },
    Enum {
        labels: Box<[Member]>,
    },
    Set {
        labels: Box<[Member]>,
    },
    Json,
    Geometry,
    /// A spatial value as well-known text.
    Wkt,
    Vector,
    /// UUID, INET4, INET6.
    Address,
}

/// How one column is written.
#[derive(Clone, Debug)]
pub(crate) struct ValuePlan {
    pub(super) kind: Kind,
    pub(super) nullable: bool,
    /// Longest text, in bytes of UTF-8.
    pub(super) limit: u32,
    invalid_date: InvalidDate,
    /// If set, zero dates are written as NULL and counted here.
    pub(super) zero_dates: Option<Arc<AtomicU64>>,
    /// Whether binary values are written as base64.
    pub(super) base64: bool,
    /// Set if JSON documents are stored in a Doris JSON or VARIANT column instead of as text.
    pub(super) parsed_as: Option<Conversion>,
}

/// Binary values are a VARCHAR only in a key, and keys are always hex.
fn is_base64(binary: Binary, target: Option<DorisType>) -> bool {
    binary == Binary::Base64 && !matches!(target, Some(DorisType::VarChar(_)))
}

const ZERO_DATE: Date = Date { year: 0, month: 0, day: 0 };
const ZERO_DATETIME: DateTime = DateTime { date: ZERO_DATE, hour: 0, minute: 0, second: 0, micros: 0 };

/// Appends a JSON document as text. A large one goes through `scratch`, because its length is not known in advance.
fn write_document<'a>(
    out: &mut Vec<u8>,
    scratch: &mut Vec<u8>,
    document: JsonBinary<'a>,
    write: fn(&JsonBinary<'a>, &mut Vec<u8>) -> Result<(), ParseError>,
) -> Result<(), Fault> {
    if document.bytes.len() < LARGE {
        return write(&document, out).map_err(|_| Fault::Malformed);
    }
    scratch.clear();
    write(&document, scratch).map_err(|_| Fault::Malformed)?;
    make_room(out, scratch.len().saturating_add(1));
    out.extend_from_slice(scratch);
    Ok(())
}

/// A label of an ENUM or a SET.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) text: Box<[u8]>,
    /// The label, escaped for a JSON string.
    escaped: Box<[u8]>,
}

impl Member {
    fn all(labels: &[String]) -> Box<[Self]> {
        let member = |label: &String| {
            let mut escaped = Vec::new();
            push_escaped(&mut escaped, label.as_bytes());
            Self { text: label.as_bytes().into(), escaped: escaped.into() }
        };
        labels.iter().map(member).collect()
    }

    /// Appends the label and returns whether it needs escaping in JSON. If it does not, it is also safe for CSV.
    fn push<const CSV: bool>(&self, out: &mut Vec<u8>) -> bool {
        push_short(out, if CSV { &self.text } else { &self.escaped });
        self.text.len() != self.escaped.len()
    }
}

impl ValuePlan {
    /// The plan for `column`, which goes to a target column of `target` type that may be NULL if `nullable`.
    pub(crate) fn new(
        column: &Column,
        target: Option<DorisType>,
        nullable: bool,
        quoting: Quoting,
        options: &EncodeOptions,
    ) -> Self {
        let sixty_four = quoting == Quoting::SixtyFour;
        let kind = match &column.ty {
            ColumnType::TinyInt { .. }
            | ColumnType::SmallInt { .. }
            | ColumnType::MediumInt { .. }
            | ColumnType::Int { .. } => Kind::Int { quoted: false },
            ColumnType::BigInt { unsigned } => Kind::Int { quoted: *unsigned || sixty_four },
            ColumnType::Float => Kind::Float,
            ColumnType::Double => Kind::Double,
            ColumnType::Decimal { .. } => Kind::Decimal,
            ColumnType::Bit { bits } => Kind::Bit { quoted: *bits > 63 || (sixty_four && *bits > 1) },
            ColumnType::Year => Kind::Year,
            ColumnType::Date => Kind::Date,
            ColumnType::Time { fsp } | ColumnType::OldTime { fsp } => Kind::Time { fsp: *fsp },
            ColumnType::DateTime { fsp } | ColumnType::OldDateTime { fsp } => Kind::DateTime { fsp: *fsp },
            ColumnType::Timestamp { fsp } | ColumnType::OldTimestamp { fsp } => Kind::Timestamp { fsp: *fsp },
            ColumnType::Char { .. } | ColumnType::VarChar { .. } | ColumnType::Text { .. } => Kind::Text,
            ColumnType::Binary { bytes } => Kind::Binary { pad: usize::try_from(*bytes).unwrap_or(usize::MAX) },
            ColumnType::VarBinary { .. } | ColumnType::Blob { .. } => Kind::Binary { pad: 0 },
            ColumnType::Enum { labels, .. } => Kind::Enum { labels: Member::all(labels) },
            ColumnType::Set { labels, .. } => Kind::Set { labels: Member::all(labels) },
            ColumnType::Json => Kind::Json,
            ColumnType::Geometry => Kind::Geometry,
            ColumnType::Vector | ColumnType::VarVector { .. } => Kind::Vector,
            ColumnType::Compressed { .. } if column.charset == Charset::Binary => Kind::Binary { pad: 0 },
            ColumnType::Compressed { .. } => Kind::Text,
            ColumnType::Uuid | ColumnType::Inet4 | ColumnType::Inet6 => Kind::Address,
        };
        let limit = match target {
            Some(DorisType::VarChar(n) | DorisType::Char(n)) => n,
            Some(_) => options.string_limit,
            None => u32::MAX,
        };
        let base64 = is_base64(options.binary, target);
        Self { kind, nullable, limit, invalid_date: options.invalid_date, zero_dates: None, base64, parsed_as: None }
    }

    /// Applies the table's rules to the plan of `column`. `is_key`: it is part of the source's key.
    pub(crate) fn with_rules(
        mut self,
        rules: &ValueRules,
        column: &Column,
        target: Option<DorisType>,
        is_key: bool,
    ) -> Self {
        if self.nullable && !is_key && self.invalid_date == InvalidDate::Fail {
            self.zero_dates.clone_from(&rules.zero_dates);
        }
        if let Kind::Timestamp { fsp } = self.kind
            && let zone = rules.zone_of(&column.name)
            && !zone.is_utc()
        {
            self.kind = Kind::Zoned { fsp, zone };
        }
        match rules.conversion(&column.name) {
            None | Some(Conversion::Decimal | Conversion::StandardTime) => {}
            Some(Conversion::WideDecimal) => {
                if let ColumnType::Decimal { precision, scale } = column.ty {
                    self.kind = Kind::WideDecimal { scale: wide_decimal::stored_scale(precision, scale) };
                }
            }
            Some(Conversion::Fold) => self.kind = Kind::Fold { zone: rules.zone.clone() },
            Some(Conversion::Wkt) => self.kind = Kind::Wkt,
            Some(Conversion::Uuid) => self.kind = Kind::Address,
            parsed @ Some(Conversion::Json | Conversion::Variant) => self.parsed_as = parsed,
            Some(Conversion::BigInt) => self.kind = Kind::Bounded { max: i64::MAX.unsigned_abs() },
            Some(Conversion::Boolean) => self.kind = Kind::Bounded { max: 1 },
            Some(Conversion::Text) => self.kind = Kind::Utf8 { padded: matches!(column.ty, ColumnType::Binary { .. }) },
            Some(Conversion::Encoded(binary)) => self.base64 = is_base64(binary, target),
        }
        self
    }

    /// Appends `value` as JSON, using `scratch` for text conversions. After an error, discard the appended bytes.
    pub(crate) fn write(&self, out: &mut Vec<u8>, scratch: &mut Vec<u8>, value: ColumnValue<'_>) -> Result<(), Fault> {
        self.write_as::<false>(out, scratch, value)
    }

    /// Appends `value` as a field of CSV. After [`Fault::NotCsv`] the whole text has been appended.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn write_csv(
        &self,
        out: &mut Vec<u8>,
        scratch: &mut Vec<u8>,
        value: ColumnValue<'_>,
    ) -> Result<(), Fault> {
        // The common cases are inlined into the decoder, where the value's type is already known.
        match (value, &self.kind) {
            (ColumnValue::Int(n), Kind::Int { .. }) => push_signed(out, n),
            (ColumnValue::UInt(n), Kind::Int { .. }) => push_unsigned(out, n),
            (ColumnValue::Text { bytes, charset }, Kind::Text) => {
                return self.write_text::<true>(out, scratch, bytes, charset);
            }
            (ColumnValue::Bytes(bytes), Kind::Binary { pad }) => return self.write_hex::<true>(out, bytes, *pad),
            // These append nothing when they fail.
            (ColumnValue::Decimal { bytes, precision, scale }, Kind::Decimal)
                if Decimal::write_packed(bytes, precision, scale, out) => {}
            (ColumnValue::Date(date), Kind::Date) if push_valid_date(out, date) => {}
            (ColumnValue::DateTime(at), Kind::DateTime { fsp }) if push_valid_datetime(out, &at, *fsp) => {}
            (ColumnValue::Timestamp(at), Kind::Timestamp { fsp }) if push_valid_timestamp(out, at, *fsp) => {}
            (value, _) => return self.write_as::<true>(out, scratch, value),
        }
        Ok(())
    }

    /// Appends `value` as CSV or JSON. The formats differ only in quoting, escaping and NULL.
    #[inline(never)]
    fn write_as<const CSV: bool>(
        &self,
        out: &mut Vec<u8>,
        scratch: &mut Vec<u8>,
        value: ColumnValue<'_>,
    ) -> Result<(), Fault> {
        match (&self.kind, value) {
            (_, ColumnValue::Null) => self.write_null::<CSV>(out),
            (Kind::Int { quoted }, ColumnValue::Int(n)) => {
                quoted_if::<CSV>(*quoted, out, |out| push_signed(out, n));
                Ok(())
            }
            (Kind::Int { quoted }, ColumnValue::UInt(n)) => {
                quoted_if::<CSV>(*quoted, out, |out| push_unsigned(out, n));
                Ok(())
            }
            (Kind::Text, ColumnValue::Text { bytes, charset }) => self.write_text::<CSV>(out, scratch, bytes, charset),
            (Kind::Decimal, ColumnValue::DecimalText(text)) => {
                let text = checked_decimal(text)?;
                quote::<CSV>(out);
                out.extend_from_slice(text);
                quote::<CSV>(out);
                Ok(())
            }
            (Kind::Decimal, ColumnValue::Decimal { bytes, precision, scale }) => {
                quote::<CSV>(out);
                if !Decimal::write_packed(bytes, precision, scale, out) {
                    return Err(Fault::Malformed);
                }
                quote::<CSV>(out);
                Ok(())
            }
            (Kind::WideDecimal { scale }, _) => write_wide_decimal::<CSV>(out, scratch, value, *scale),
            (Kind::DateTime { fsp }, ColumnValue::DateTime(at)) => {
                self.write_dated::<CSV>(out, *fsp, at == ZERO_DATETIME, |out| push_valid_datetime(out, &at, *fsp))
            }
            (Kind::Timestamp { fsp }, ColumnValue::Timestamp(at)) => {
                self.write_dated::<CSV>(out, *fsp, at.is_zero(), |out| push_valid_timestamp(out, at, *fsp))
            }
            (Kind::Zoned { fsp, zone }, ColumnValue::Timestamp(at)) => {
                self.write_dated::<CSV>(out, *fsp, at.is_zero(), |out| {
                    zone.local(at).is_some_and(|local| push_valid_datetime(out, &local, *fsp))
                })
            }
            (Kind::Fold { zone }, ColumnValue::Timestamp(at)) => {
                out.push(zone.fold_digit(at));
                Ok(())
            }
            (Kind::Bounded { max }, ColumnValue::UInt(n)) => push_bounded(out, Some(n), *max),
            (Kind::Bounded { max }, ColumnValue::Int(n)) => push_bounded(out, n.try_into().ok(), *max),
            (Kind::Json, _)
                if let Some(stored_as) = self.parsed_as
                    && let Err(fault) = json_limits::check(value, stored_as) =>
            {
                Err(fault)
            }
            (Kind::Date, ColumnValue::Date(date)) => {
                self.write_dated::<CSV>(out, 0, date == ZERO_DATE, |out| push_valid_date(out, date))
            }
            (Kind::Time { fsp }, ColumnValue::Time(at)) => {
                quote::<CSV>(out);
                if !push_valid_time(out, at, *fsp) {
                    return Err(Fault::Malformed);
                }
                quote::<CSV>(out);
                Ok(())
            }
            (Kind::Double, ColumnValue::Double(n)) if n.is_finite() => {
                push_float(out, zmij::Buffer::new().format_finite(n));
                Ok(())
            }
            (Kind::Float, ColumnValue::Float(n)) if n.is_finite() => {
                push_float(out, super::float_text(&mut zmij::Buffer::new(), n));
                Ok(())
            }
            (Kind::Double, ColumnValue::Double(_)) | (Kind::Float, ColumnValue::Float(_)) => Err(Fault::NotANumber),
            (Kind::Bit { quoted }, ColumnValue::Bit(n)) => {
                quoted_if::<CSV>(*quoted, out, |out| push_unsigned(out, n));
                Ok(())
            }
            (Kind::Year, ColumnValue::Year(n)) => {
                push_unsigned(out, n.into());
                Ok(())
            }
            (Kind::Binary { pad }, ColumnValue::Bytes(bytes)) => self.write_hex::<CSV>(out, bytes, *pad),
            (Kind::Utf8 { padded }, ColumnValue::Bytes(bytes)) => {
                let text = if *padded { unpadded(bytes) } else { bytes };
                let written = self.write_text::<CSV>(out, scratch, text, Charset::Utf8mb4);
                written.map_err(|fault| if fault == Fault::BadText { Fault::NotUtf8 } else { fault })
            }
            (Kind::Geometry, ColumnValue::Geometry(bytes)) => self.write_hex::<CSV>(out, bytes, 0),
            (Kind::Wkt, ColumnValue::Geometry(bytes)) => self.write_wkt::<CSV>(out, bytes),
            (Kind::Enum { labels }, ColumnValue::Enum(n)) => write_enum::<CSV>(out, labels, n),
            (Kind::Set { labels }, ColumnValue::Set(bits)) => write_set::<CSV>(out, labels, bits),
            (Kind::Json, ColumnValue::JsonText(text)) => self.write_text::<CSV>(out, scratch, text, Charset::Utf8mb4),
            // JSON text escapes control characters, so it is always safe for CSV.
            (Kind::Json, ColumnValue::Json(document)) if CSV => {
                let start = out.len();
                write_document(out, scratch, document, JsonBinary::write_to)?;
                self.fits(out.len().saturating_sub(start))
            }
            (Kind::Json, ColumnValue::Json(document)) => {
                quote::<CSV>(out);
                let start = out.len();
                write_document(out, scratch, document, JsonBinary::write_nested_to)?;
                self.fits_escaped(out.get(start..).unwrap_or_default())?;
                quote::<CSV>(out);
                Ok(())
            }
            (Kind::Vector, ColumnValue::Vector(bytes)) => self.write_vector::<CSV>(out, bytes),
            (_, ColumnValue::Compressed { value, charset }) => {
                // Decompress into a separate buffer, because converting the result needs `scratch`.
                let mut opened = Vec::new();
                self.write_as::<CSV>(out, scratch, self.inflate(value, charset, &mut opened)?)
            }
            (Kind::Address, ColumnValue::Uuid(uuid)) => {
                quoted::<CSV>(out, |out| write_uuid(uuid, out));
                Ok(())
            }
            (Kind::Address, ColumnValue::Bytes(bytes)) => {
                let uuid = uuid(bytes).ok_or(Fault::Malformed)?;
                quoted::<CSV>(out, |out| write_uuid(uuid, out));
                Ok(())
            }
            (Kind::Address, ColumnValue::Inet4(address)) => {
                quoted::<CSV>(out, |out| write_inet4(address, out));
                Ok(())
            }
            (Kind::Address, ColumnValue::Inet6(address)) => {
                quoted::<CSV>(out, |out| write_inet6(address, out));
                Ok(())
            }
            _ => Err(Fault::Mismatch),
        }
    }

    /// Decompresses a value into `opened`.
    pub(super) fn inflate<'o>(
        &self,
        value: Compressed<'_>,
        charset: Charset,
        opened: &'o mut Vec<u8>,
    ) -> Result<ColumnValue<'o>, Fault> {
        // Other character sets need at most four times as many bytes as UTF-8.
        let limit = usize::try_from(self.limit).unwrap_or(usize::MAX).saturating_mul(4).min(MAX_INFLATED);
        // Reserve up front to avoid reallocation. If the stated size is too large, the extra memory is never touched.
        opened.try_reserve_exact(usize::try_from(value.stated_len()).unwrap_or(0).min(limit).saturating_add(1)).ok();
        value.inflate(limit, opened).map_err(|_| Fault::Malformed)?;
        Ok(match charset {
            Charset::Binary => ColumnValue::Bytes(opened),
            charset => ColumnValue::Text { bytes: opened, charset },
        })
    }

    /// Converts a field from [`write_csv`](Self::write_csv) to JSON and appends it.
    #[inline]
    pub(super) fn write_field(&self, out: &mut Vec<u8>, field: &[u8]) {
        match self.kind {
            _ if field == csv::NULL => push_null::<false>(out),
            Kind::Text | Kind::Utf8 { .. } | Kind::Json | Kind::Enum { .. } | Kind::Set { .. } => {
                push_json_text(out, field)
            }
            _ => quoted_if::<false>(self.is_quoted(), out, |out| out.extend_from_slice(field)),
        }
    }

    /// Whether its values are strings in JSON.
    pub(super) const fn is_quoted(&self) -> bool {
        !matches!(
            self.kind,
            Kind::Int { quoted: false }
                | Kind::Bit { quoted: false }
                | Kind::Bounded { .. }
                | Kind::Year
                | Kind::Float
                | Kind::Double
        )
    }

    /// Appends a valid dummy value, for a missing column of a deleted row.
    pub(crate) fn write_dummy<const CSV: bool>(&self, out: &mut Vec<u8>) {
        let (text, is_quoted) = match &self.kind {
            _ if self.nullable => return push_null::<CSV>(out),
            Kind::Int { quoted } | Kind::Bit { quoted } => ("0", *quoted),
            Kind::Bounded { .. } | Kind::Year | Kind::Float | Kind::Double => ("0", false),
            Kind::Json if self.parsed_as.is_some() => ("{}", true),
            Kind::Decimal | Kind::WideDecimal { .. } => ("0", true),
            Kind::Date => ("1970-01-01", true),
            Kind::DateTime { .. } | Kind::Timestamp { .. } | Kind::Zoned { .. } => ("1970-01-01 00:00:00", true),
            Kind::Time { .. } => ("00:00:00", true),
            _ => ("", true),
        };
        quoted_if::<CSV>(is_quoted, out, |out| out.extend_from_slice(text.as_bytes()));
    }

    fn write_text<const CSV: bool>(
        &self,
        out: &mut Vec<u8>,
        scratch: &mut Vec<u8>,
        bytes: &[u8],
        charset: Charset,
    ) -> Result<(), Fault> {
        if charset.has_ascii() && if CSV { csv::is_plain(bytes) } else { is_plain_json(bytes) } {
            self.fits(bytes.len())?;
            make_room(out, bytes.len());
            quoted::<CSV>(out, |out| push_short(out, bytes));
            return Ok(());
        }
        push_text::<CSV>(out, self.text(bytes, charset, scratch)?)
    }

    fn write_null<const CSV: bool>(&self, out: &mut Vec<u8>) -> Result<(), Fault> {
        if !self.nullable {
            return Err(Fault::Null);
        }
        push_null::<CSV>(out);
        Ok(())
    }

    pub(super) fn fits(&self, len: usize) -> Result<(), Fault> {
        match u32::try_from(len) {
            Ok(n) if n <= self.limit => Ok(()),
            _ => Err(Fault::TooLong { len, limit: self.limit }),
        }
    }

    /// Checks the unescaped length of a JSON string in which each escape is a backslash and one byte.
    fn fits_escaped(&self, text: &[u8]) -> Result<(), Fault> {
        if self.fits(text.len()).is_ok() {
            return Ok(());
        }
        let mut length = 0_usize;
        let mut bytes = text.iter();
        while let Some(b) = bytes.next() {
            length = length.saturating_add(1);
            if *b == b'\\' {
                bytes.next();
            }
        }
        self.fits(length)
    }

    /// Returns the text as UTF-8 and checks that it fits the target column. Any conversion uses `scratch`.
    fn text<'t>(&self, bytes: &'t [u8], charset: Charset, scratch: &'t mut Vec<u8>) -> Result<&'t [u8], Fault> {
        let text = if charset.is_utf8() && charset != Charset::Ascii {
            simdutf8::basic::from_utf8(bytes).map_err(|_| Fault::BadText)?.as_bytes()
        } else {
            scratch.clear();
            charset
                .decode(bytes, scratch)
                .map_err(|error| if error.at.is_some() { Fault::BadText } else { Fault::UnknownCharset })?;
            scratch
        };
        self.fits(text.len())?;
        Ok(text)
    }

    fn write_dated<const CSV: bool>(
        &self,
        out: &mut Vec<u8>,
        fsp: u8,
        is_zero: bool,
        push: impl FnOnce(&mut Vec<u8>) -> bool,
    ) -> Result<(), Fault> {
        quote::<CSV>(out);
        if push(out) {
            quote::<CSV>(out);
            return Ok(());
        }
        if !CSV {
            out.pop();
        }
        if let (true, Some(count)) = (is_zero, &self.zero_dates) {
            count.fetch_add(1, Ordering::Relaxed);
            return self.write_null::<CSV>(out);
        }
        self.write_invalid_date::<CSV>(out, fsp)
    }

    #[cold]
    fn write_invalid_date<const CSV: bool>(&self, out: &mut Vec<u8>, fsp: u8) -> Result<(), Fault> {
        match self.invalid_date {
            InvalidDate::Fail if self.nullable => Err(Fault::InvalidDate),
            InvalidDate::Null if self.nullable => self.write_null::<CSV>(out),
            InvalidDate::Fail | InvalidDate::Null => Err(Fault::InvalidRequiredDate),
            InvalidDate::Epoch => {
                quote::<CSV>(out);
                out.extend_from_slice(if matches!(self.kind, Kind::Date) {
                    b"1970-01-01"
                } else {
                    b"1970-01-01 00:00:00"
                });
                if fsp > 0 {
                    out.push(b'.');
                    out.extend(core::iter::repeat_n(b'0', usize::from(fsp.min(6))));
                }
                quote::<CSV>(out);
                Ok(())
            }
        }
    }

    fn write_hex<const CSV: bool>(&self, out: &mut Vec<u8>, bytes: &[u8], pad: usize) -> Result<(), Fault> {
        let padding = pad.saturating_sub(bytes.len());
        if pad > 0 && bytes.len() > pad {
            return Err(Fault::Malformed);
        }
        if self.base64 {
            return self.write_base64::<CSV>(out, bytes, padding);
        }
        self.fits(bytes.len().saturating_add(padding).saturating_mul(2))?;
        quote::<CSV>(out);
        push_hex(out, bytes);
        for _ in 0..padding {
            out.extend_from_slice(b"00");
        }
        quote::<CSV>(out);
        Ok(())
    }

    #[inline(never)]
    fn write_base64<const CSV: bool>(&self, out: &mut Vec<u8>, bytes: &[u8], padding: usize) -> Result<(), Fault> {
        use base64::Engine as _;
        let mut padded;
        let bytes = if padding == 0 {
            bytes
        } else {
            padded = bytes.to_vec();
            padded.resize(bytes.len().saturating_add(padding), 0);
            &padded
        };
        let text = base64::engine::general_purpose::STANDARD.encode(bytes);
        self.fits(text.len())?;
        push_text::<CSV>(out, text.as_bytes())
    }

    #[inline(never)]
    fn write_wkt<const CSV: bool>(&self, out: &mut Vec<u8>, bytes: &[u8]) -> Result<(), Fault> {
        quote::<CSV>(out);
        let start = out.len();
        wkt::push(out, bytes)?;
        self.fits(out.len().saturating_sub(start))?;
        quote::<CSV>(out);
        Ok(())
    }

    fn write_vector<const CSV: bool>(&self, out: &mut Vec<u8>, bytes: &[u8]) -> Result<(), Fault> {
        let (floats, rest) = bytes.as_chunks::<4>();
        if !rest.is_empty() {
            return Err(Fault::Malformed);
        }
        quote::<CSV>(out);
        let start = out.len();
        out.push(b'[');
        for (i, float) in floats.iter().enumerate() {
            let n = f32::from_le_bytes(*float);
            if !n.is_finite() {
                return Err(Fault::NotANumber);
            }
            if i > 0 {
                out.push(b',');
            }
            push_float(out, zmij::Buffer::new().format_finite(n));
        }
        out.push(b']');
        self.fits(out.len().saturating_sub(start))?;
        quote::<CSV>(out);
        Ok(())
    }
}

#[inline]
fn quote<const CSV: bool>(out: &mut Vec<u8>) {
    if !CSV {
        out.push(b'"');
    }
}

pub(super) fn push_null<const CSV: bool>(out: &mut Vec<u8>) {
    out.extend_from_slice(if CSV { csv::NULL } else { b"null" });
}

/// Appends any text that is UTF-8.
pub(super) fn push_text<const CSV: bool>(out: &mut Vec<u8>, text: &[u8]) -> Result<(), Fault> {
    if CSV {
        make_room(out, text.len());
        push_short(out, text);
        return csv::check(text);
    }
    push_json_text(out, text);
    Ok(())
}

fn quoted<const CSV: bool>(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    quote::<CSV>(out);
    write(out);
    quote::<CSV>(out);
}

#[inline]
fn quoted_if<const CSV: bool>(is_quoted: bool, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    if is_quoted && !CSV { quoted::<CSV>(out, write) } else { write(out) }
}

fn checked_decimal(text: &[u8]) -> Result<&[u8], Fault> {
    let is_number = !text.is_empty() && text.iter().all(|b| b.is_ascii_digit() || matches!(b, b'-' | b'.'));
    if is_number { Ok(text) } else { Err(Fault::Malformed) }
}

#[inline(never)]
fn write_wide_decimal<const CSV: bool>(
    out: &mut Vec<u8>,
    scratch: &mut Vec<u8>,
    value: ColumnValue<'_>,
    stored_scale: u8,
) -> Result<(), Fault> {
    let text = match value {
        ColumnValue::DecimalText(text) => checked_decimal(text)?,
        ColumnValue::Decimal { bytes, precision, scale } => {
            scratch.clear();
            if !Decimal::write_packed(bytes, precision, scale, scratch) {
                return Err(Fault::Malformed);
            }
            scratch
        }
        _ => return Err(Fault::Mismatch),
    };

    quote::<CSV>(out);
    wide_decimal::push(out, text, stored_scale)?;
    quote::<CSV>(out);
    Ok(())
}

fn push_bounded(out: &mut Vec<u8>, n: Option<u64>, max: u64) -> Result<(), Fault> {
    n.filter(|n| *n <= max).map(|n| push_unsigned(out, n)).ok_or(Fault::OutOfRange { max })
}

/// Appends a formatted float without the `+` in its exponent.
pub(crate) fn push_float(out: &mut Vec<u8>, text: &str) {
    match text.as_bytes() {
        [mantissa @ .., b'+', a, b] => out.extend(mantissa.iter().chain([a, b])),
        [mantissa @ .., b'+', a, b, c] => out.extend(mantissa.iter().chain([a, b, c])),
        plain => push_short(out, plain),
    }
}

fn write_enum<const CSV: bool>(out: &mut Vec<u8>, labels: &[Member], n: u16) -> Result<(), Fault> {
    // ENUM index 0 is the empty string, which MySQL stores in place of an invalid value.
    let Some(i) = n.checked_sub(1) else { return push_text::<CSV>(out, b"") };
    let label = labels.get(usize::from(i)).ok_or_else(|| Fault::UnknownLabel(u64::from(n)))?;
    quote::<CSV>(out);
    let special = label.push::<CSV>(out);
    quote::<CSV>(out);
    if CSV && special { csv::check(&label.text) } else { Ok(()) }
}

fn write_set<const CSV: bool>(out: &mut Vec<u8>, labels: &[Member], bits: u64) -> Result<(), Fault> {
    quote::<CSV>(out);
    let mut rest = bits;
    let start = out.len();
    let mut special = false;
    while rest != 0 {
        let bit = rest.trailing_zeros();
        let label = usize::try_from(bit).ok().and_then(|i| labels.get(i)).ok_or(Fault::UnknownLabel(bits))?;
        // Like the server, write no comma after a leading empty label.
        if out.len() > start {
            out.push(b',');
        }
        special |= label.push::<CSV>(out);
        rest &= rest.wrapping_sub(1);
    }
    quote::<CSV>(out);
    if CSV && special { csv::check(out.get(start..).unwrap_or_default()) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
