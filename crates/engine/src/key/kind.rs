//! Chooses the encoding of a key column from its type and collation.

use millstream_binlog::{Charset, Column, ColumnType, Decimal};

use crate::key::collation::{Collations, Order, SpaceWeight, order};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Int {
        bytes: u8,
        unsigned: bool,
    },
    Decimal {
        precision: u8,
        scale: u8,
        bytes: usize,
    },
    Date,
    DateTime,
    Timestamp,
    Binary {
        bytes: usize,
    },
    VarBinary,
    NoPad(Charset),
    Padded(Charset),
    /// Text ordered by collation weights. `space` is the weight of a space for a PAD SPACE collation.
    Weighed {
        charset: Charset,
        collation: u16,
        space: Option<SpaceWeight>,
    },
    Bit {
        bytes: u8,
    },
    Year,
    Time,
    /// MariaDB's UUID.
    Uuid,
    /// INET4 and INET6.
    Inet {
        bytes: u8,
    },
    /// An ENUM, encoded as its index: from 0 (the error value) to the number of labels.
    Enum {
        labels: u16,
    },
    /// A SET, encoded as one bit per label.
    Set {
        labels: u8,
    },
}

impl Kind {
    /// The highest value of an ENUM or SET. Queries express ranges on these types as value lists, because `>` cannot
    /// use an index.
    pub(crate) fn greatest_listed(self) -> Option<u64> {
        match self {
            Self::Enum { labels } => Some(u64::from(labels)),
            Self::Set { labels } => 1_u64.checked_shl(u32::from(labels)).and_then(|n| n.checked_sub(1)),
            _ => None,
        }
    }
}

/// The maximum number of labels for a SET key column. With more, the value list for a range would be too long for a
/// statement.
const SET_LABELS: usize = 12;

/// Whether the column's type is supported in a key, regardless of its collation.
pub(crate) fn can_be_key(column: &Column) -> bool {
    let text = matches!(column.ty, ColumnType::Char { .. } | ColumnType::VarChar { .. });
    text || kind(column, &Collations::default()).is_ok()
}

/// Returns the encoding for a key column, or the reason why the column is unsupported.
pub(crate) fn kind(column: &Column, collations: &Collations) -> Result<Kind, &'static str> {
    Ok(match &column.ty {
        ColumnType::TinyInt { unsigned } => Kind::Int { bytes: 1, unsigned: *unsigned },
        ColumnType::SmallInt { unsigned } => Kind::Int { bytes: 2, unsigned: *unsigned },
        ColumnType::MediumInt { unsigned } => Kind::Int { bytes: 3, unsigned: *unsigned },
        ColumnType::Int { unsigned } => Kind::Int { bytes: 4, unsigned: *unsigned },
        ColumnType::BigInt { unsigned } => Kind::Int { bytes: 8, unsigned: *unsigned },
        ColumnType::Decimal { precision, scale } => {
            let mut zero = Vec::new();
            Decimal::pack(b"0", *precision, *scale, &mut zero).map_err(|_| "has an invalid precision")?;
            Kind::Decimal { precision: *precision, scale: *scale, bytes: zero.len() }
        }
        ColumnType::Date => Kind::Date,
        ColumnType::DateTime { .. } | ColumnType::OldDateTime { .. } => Kind::DateTime,
        ColumnType::Timestamp { .. } | ColumnType::OldTimestamp { .. } => Kind::Timestamp,
        ColumnType::Binary { bytes } => Kind::Binary { bytes: usize::try_from(*bytes).unwrap_or(usize::MAX) },
        ColumnType::VarBinary { .. } => Kind::VarBinary,
        ColumnType::Char { .. } | ColumnType::VarChar { .. } => match order(column.collation, column.charset) {
            Order::Padded => Kind::Padded(column.charset),
            Order::NoPad => Kind::NoPad(column.charset),
            Order::Bytes => Kind::VarBinary,
            Order::Weights => match collations.get(column.collation) {
                Some(known) => {
                    Kind::Weighed { charset: column.charset, collation: column.collation, space: known.space() }
                }
                None => return Err("uses a collation whose sort order is not supported"),
            },
        },
        ColumnType::Bit { bits } => Kind::Bit { bytes: bits.div_ceil(8).clamp(1, 8) },
        ColumnType::Year => Kind::Year,
        ColumnType::Time { .. } | ColumnType::OldTime { .. } => Kind::Time,
        ColumnType::Enum { labels, .. } => Kind::Enum { labels: u16::try_from(labels.len()).unwrap_or(u16::MAX) },
        ColumnType::Set { labels, .. } if labels.len() <= SET_LABELS => {
            Kind::Set { labels: u8::try_from(labels.len()).unwrap_or(u8::MAX) }
        }
        ColumnType::Set { .. } => return Err("is a SET of more than 12 members, which cannot be read in key ranges"),
        ColumnType::Float | ColumnType::Double => {
            return Err("is a floating-point number, which is rounded in text form and cannot identify a row");
        }
        ColumnType::Text { .. } => return Err("is TEXT, which can be indexed only by a prefix"),
        ColumnType::Blob { .. } => return Err("is BLOB, which can be indexed only by a prefix"),
        ColumnType::Json => return Err("is JSON"),
        ColumnType::Geometry => return Err("has a spatial type"),
        ColumnType::Vector | ColumnType::VarVector { .. } => return Err("is VECTOR"),
        ColumnType::Compressed { .. } => return Err("is COMPRESSED"),
        ColumnType::Uuid => Kind::Uuid,
        ColumnType::Inet4 => Kind::Inet { bytes: 4 },
        ColumnType::Inet6 => Kind::Inet { bytes: 16 },
    })
}
