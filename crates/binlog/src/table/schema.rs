use core::fmt;
use std::sync::Arc;

use super::Charset;

/// A table's columns and key: built from a TABLE_MAP event, from the server's catalog, or from both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSchema {
    /// Database (schema) name, UTF-8.
    pub database: String,
    /// Table name, UTF-8.
    pub table: String,
    /// Columns in ordinal order, invisible and generated ones included.
    pub columns: Vec<Column>,
    /// Ordinals (from 0) of the primary key's columns in key order; empty when there is none or it is not known.
    pub key: Vec<usize>,
}

/// One column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The name in UTF-8, or `@1`, `@2`, … if the binlog has no column names.
    pub name: String,
    /// Logical type with its sizes.
    pub ty: ColumnType,
    /// Whether NULL is allowed.
    pub nullable: bool,
    /// Character set of text, ENUM and SET columns ([`Charset::Binary`] for the others).
    pub charset: Charset,
    /// MySQL's collation id; 63 (`binary`) for columns without a collation, 0 when not known.
    pub collation: u16,
}

impl Column {
    /// The start of the names of MariaDB's hidden columns for long unique keys.
    pub(crate) const HASH_PREFIX: &str = "DB_ROW_HASH_";
}

/// The logical type of a column. It also determines the encoding in a row image, so it is enough for decoding rows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a sink must handle every type; a new one has to be a compile error there")]
pub enum ColumnType {
    /// 1 byte.
    TinyInt {
        /// UNSIGNED.
        unsigned: bool,
    },
    /// 2 bytes.
    SmallInt {
        /// UNSIGNED.
        unsigned: bool,
    },
    /// 3 bytes in the binlog, 4 in binary result rows.
    MediumInt {
        /// UNSIGNED.
        unsigned: bool,
    },
    /// 4 bytes.
    Int {
        /// UNSIGNED.
        unsigned: bool,
    },
    /// 8 bytes.
    BigInt {
        /// UNSIGNED.
        unsigned: bool,
    },
    /// IEEE 32 bits.
    Float,
    /// IEEE 64 bits.
    Double,
    /// Fixed point.
    Decimal {
        /// Total number of digits, 1 to 65.
        precision: u8,
        /// Digits after the point: 0 to 30, or to 38 on MariaDB.
        scale: u8,
    },
    /// BIT(1) to BIT(64).
    Bit {
        /// Bits.
        bits: u8,
    },
    /// YEAR.
    Year,
    /// DATE.
    Date,
    /// TIME(fsp).
    Time {
        /// Digits of the fraction, 0 to 6.
        fsp: u8,
    },
    /// DATETIME(fsp).
    DateTime {
        /// Digits of the fraction, 0 to 6.
        fsp: u8,
    },
    /// TIMESTAMP(fsp), UTC.
    Timestamp {
        /// Digits of the fraction, 0 to 6.
        fsp: u8,
    },
    /// CHAR(n) of a text character set.
    Char {
        /// Maximum length in bytes.
        max_bytes: u32,
    },
    /// VARCHAR(n) of a text character set.
    VarChar {
        /// Maximum length in bytes.
        max_bytes: u32,
    },
    /// TINYTEXT to LONGTEXT.
    Text {
        /// Bytes of the length prefix, 1 to 4.
        length_bytes: u8,
    },
    /// BINARY(n). The binlog omits trailing zero bytes, so sinks must restore them.
    Binary {
        /// Declared length in bytes.
        bytes: u32,
    },
    /// VARBINARY(n).
    VarBinary {
        /// Maximum length in bytes.
        max_bytes: u32,
    },
    /// TINYBLOB to LONGBLOB.
    Blob {
        /// Bytes of the length prefix, 1 to 4.
        length_bytes: u8,
    },
    /// ENUM.
    Enum {
        /// Labels in number order (the first is number 1), UTF-8; empty when not known.
        labels: Arc<[String]>,
        /// Bytes of the value in a row image, 1 or 2.
        bytes: u8,
    },
    /// SET.
    Set {
        /// Labels in bit order, UTF-8; empty when not known.
        labels: Arc<[String]>,
        /// Bytes of the value in a row image, 1 to 8.
        bytes: u8,
    },
    /// JSON, stored in MySQL's binary JSON format in the binlog.
    Json,
    /// Any spatial type: SRID and WKB.
    Geometry,
    /// VECTOR: little-endian 32-bit floats.
    Vector,
    /// MariaDB's VECTOR. The binlog reports it as VARBINARY, so only the catalog can identify it.
    VarVector {
        /// Maximum length in bytes.
        max_bytes: u32,
    },
    /// TIME in the format used before MySQL 5.6, and by MariaDB with `mysql56_temporal_format=OFF`.
    OldTime {
        /// Fractional digits, 0 to 6. Always 0 in MySQL.
        fsp: u8,
    },
    /// DATETIME in the old format.
    OldDateTime {
        /// Fractional digits, 0 to 6. Always 0 in MySQL.
        fsp: u8,
    },
    /// TIMESTAMP in the old format, UTC.
    OldTimestamp {
        /// Fractional digits, 0 to 6. Always 0 in MySQL.
        fsp: u8,
    },
    /// A COMPRESSED VARCHAR, TEXT, VARBINARY or BLOB in MariaDB. Values are bytes if the column's character set is
    /// `binary`.
    Compressed {
        /// Bytes of the length prefix, 1 to 4.
        length_bytes: u8,
    },
    /// MariaDB's UUID. The binlog reports it as BINARY(16), so only the catalog can identify it. The same applies to
    /// INET4 and INET6.
    Uuid,
    /// MariaDB's INET4, which is BINARY(4) in the binlog.
    Inet4,
    /// MariaDB's INET6, which is BINARY(16) in the binlog.
    Inet6,
}

impl fmt::Display for ColumnType {
    /// Formats the type as in CREATE TABLE, but with lengths in bytes.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let int = |f: &mut fmt::Formatter<'_>, name: &str, unsigned: bool| {
            f.write_str(name)?;
            f.write_str(if unsigned { " UNSIGNED" } else { "" })
        };
        let fsp = |f: &mut fmt::Formatter<'_>, name: &str, fsp: u8| match fsp {
            0 => f.write_str(name),
            n => write!(f, "{name}({n})"),
        };

        match self {
            Self::TinyInt { unsigned } => int(f, "TINYINT", *unsigned),
            Self::SmallInt { unsigned } => int(f, "SMALLINT", *unsigned),
            Self::MediumInt { unsigned } => int(f, "MEDIUMINT", *unsigned),
            Self::Int { unsigned } => int(f, "INT", *unsigned),
            Self::BigInt { unsigned } => int(f, "BIGINT", *unsigned),
            Self::Float => f.write_str("FLOAT"),
            Self::Double => f.write_str("DOUBLE"),
            Self::Decimal { precision, scale } => write!(f, "DECIMAL({precision},{scale})"),
            Self::Bit { bits } => write!(f, "BIT({bits})"),
            Self::Year => f.write_str("YEAR"),
            Self::Date => f.write_str("DATE"),
            Self::Time { fsp: n } => fsp(f, "TIME", *n),
            Self::DateTime { fsp: n } => fsp(f, "DATETIME", *n),
            Self::Timestamp { fsp: n } => fsp(f, "TIMESTAMP", *n),
            Self::Char { max_bytes } => write!(f, "CHAR of {max_bytes} bytes"),
            Self::VarChar { max_bytes } => write!(f, "VARCHAR of {max_bytes} bytes"),
            Self::Text { length_bytes } => f.write_str(match length_bytes {
                1 => "TINYTEXT",
                2 => "TEXT",
                3 => "MEDIUMTEXT",
                _ => "LONGTEXT",
            }),
            Self::Binary { bytes } => write!(f, "BINARY({bytes})"),
            Self::VarBinary { max_bytes } => write!(f, "VARBINARY({max_bytes})"),
            Self::Blob { length_bytes } => f.write_str(match length_bytes {
                1 => "TINYBLOB",
                2 => "BLOB",
                3 => "MEDIUMBLOB",
                _ => "LONGBLOB",
            }),
            Self::Enum { labels, .. } => write_labels(f, "ENUM", labels),
            Self::Set { labels, .. } => write_labels(f, "SET", labels),
            Self::Json => f.write_str("JSON"),
            Self::Geometry => f.write_str("GEOMETRY"),
            Self::Vector => f.write_str("VECTOR"),
            Self::VarVector { max_bytes } => write!(f, "VECTOR of {max_bytes} bytes"),
            Self::OldTime { fsp: n } => fsp(f, "old TIME", *n),
            Self::OldDateTime { fsp: n } => fsp(f, "old DATETIME", *n),
            Self::OldTimestamp { fsp: n } => fsp(f, "old TIMESTAMP", *n),
            Self::Compressed { length_bytes } => write!(f, "COMPRESSED string with {length_bytes} bytes of length"),
            Self::Uuid => f.write_str("UUID"),
            Self::Inet4 => f.write_str("INET4"),
            Self::Inet6 => f.write_str("INET6"),
        }
    }
}

fn write_labels(f: &mut fmt::Formatter<'_>, name: &str, labels: &[String]) -> fmt::Result {
    f.write_str(name)?;
    for (i, label) in labels.iter().enumerate() {
        write!(f, "{}'{}'", if i == 0 { '(' } else { ',' }, label.replace('\'', "''"))?;
    }
    f.write_str(if labels.is_empty() { "" } else { ")" })
}
