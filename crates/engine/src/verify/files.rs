//! The verification files in the state directory. They contain keys and rows, so only their owner can read them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

/// The progress and results of verification passes.
pub(crate) const SWEEPS: &str = "verify.json";
/// The repair log, with the old and the new row of each repair.
pub(crate) const REPAIRS: &str = "repairs.jsonl";
/// The checksums of loads into append targets.
pub(crate) const LOAD_SUMS: &str = "load-sums.jsonl";
/// For each target, the highest sequence number of the rows that a setting keeps in Doris although the source lacks
/// them.
pub(crate) const KEPT: &str = "kept-rows.jsonl";
/// The receipts of `erase`.
pub(crate) const ERASURES: &str = "erasures.jsonl";

pub(crate) fn path(dir: &Path, name: &str) -> PathBuf {
    dir.join(name)
}

/// Deletes the files that are stale after another machine has run the pipeline. Rows already in Doris then have no load
/// checksums, like any others without one.
pub(crate) fn forget(dir: &Path) -> io::Result<()> {
    [SWEEPS, LOAD_SUMS, KEPT]
        .iter()
        .map(|name| path(dir, name))
        .filter(|path| path.exists())
        .try_for_each(fs::remove_file)
}

fn named(path: &Path, e: &io::Error) -> io::Error {
    io::Error::new(e.kind(), format!("cannot write {}: {e}", path.display()))
}

/// Replaces the file's content atomically and durably.
pub(crate) fn replace(dir: &Path, name: &str, text: &[u8]) -> io::Result<()> {
    replace_with(dir, name, |file| file.write_all(text))
}

/// Like [`replace`], with the content that `fill` writes.
pub(crate) fn replace_with(dir: &Path, name: &str, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let new = path(dir, &format!("{name}.new"));
    let path = path(dir, name);
    let write = || {
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        fill(&mut file)?;
        file.sync_data()?;
        fs::rename(&new, &path)?;
        File::open(dir)?.sync_all()
    };
    write().map_err(|e| named(&path, &e))
}

/// Opens a file for appending lines. A last line that a crash truncated is terminated first.
pub(crate) fn open_lines(dir: &Path, name: &str) -> io::Result<File> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path(dir, name))?;
    let mut last = [b'\n'];
    match file.metadata()?.len().checked_sub(1) {
        Some(at) => file.read_exact_at(&mut last, at)?,
        None => File::open(dir)?.sync_all()?,
    }
    if last != [b'\n'] {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

/// Adds lines to a file, durably.
pub(crate) fn append(dir: &Path, name: &str, lines: &str) -> io::Result<()> {
    let write = |mut file: File| file.write_all(lines.as_bytes()).and_then(|()| file.sync_data());
    open_lines(dir, name).and_then(write).map_err(|e| named(&path(dir, name), &e))
}

/// Hashes the `Debug` output of a value. Fingerprints are stored, so that output must not change.
pub(crate) fn fingerprint(of: &impl core::fmt::Debug) -> u64 {
    Sha256::digest(format!("{of:?}")).first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Pins the `Debug` output that is hashed. A change to that output invalidates the stored fingerprints.
#[cfg(test)]
mod tests {
    use millstream_binlog::{Charset, Column, ColumnType, TableSchema};
    use millstream_doris_sink::internal::{DorisType, ExistingColumn, Meta, Source, TargetColumn};
    use millstream_doris_sink::{Mode, TargetTable};

    use super::fingerprint;
    use crate::delivery::TargetNo;

    #[test]
    fn sweep_fingerprint_is_stable() {
        let column = Column {
            name: "id".into(),
            ty: ColumnType::Year,
            nullable: false,
            charset: Charset::Binary,
            collation: 63,
        };
        let schema = TableSchema { database: "d".into(), table: "t".into(), columns: vec![column], key: vec![0] };
        let column =
            TargetColumn { name: "id".into(), doris_type: DorisType::Int, nullable: false, source: Source::Column(0) };
        let plan = TargetTable {
            database: "ods".into(),
            table: "t".into(),
            mode: Mode::Upsert,
            columns: vec![column],
            key_columns: 1,
            staged: false,
        };
        let found = [ExistingColumn { name: "id".into(), type_text: "int".into(), nullable: false, key: true }];
        let input = (TargetNo(7), schema, plan, found);
        assert_eq!(
            format!("{input:?}"),
            "(TargetNo(7), TableSchema { database: \"d\", table: \"t\", columns: [Column { name: \"id\", ty: Year, \
             nullable: false, charset: Binary, collation: 63 }], key: [0] }, TargetTable { database: \"ods\", table: \
             \"t\", mode: Upsert, columns: [TargetColumn { name: \"id\", doris_type: Int, nullable: false, source: \
             Column(0) }], key_columns: 1, staged: false }, [ExistingColumn { name: \"id\", type_text: \"int\", \
             nullable: false, key: true }])"
        );
        assert_eq!(fingerprint(&input), 0x9e9a_378b_38e8_0ece);
    }

    #[test]
    fn load_shape_fingerprint_is_stable() {
        let input = ("ods.t", [("id", DorisType::Int)]);
        assert_eq!(format!("{input:?}"), "(\"ods.t\", [(\"id\", Int)])");
        assert_eq!(fingerprint(&input), 0xc1a5_51ae_4eeb_3960);
    }

    #[test]
    fn debug_text_of_modes_and_metadata_columns_is_stable() {
        let all = (Mode::Upsert, Mode::Append, Meta::ALL, Source::Meta(Meta::Delete));
        assert_eq!(format!("{all:?}"), "(Upsert, Append, [Seq, Op, Gtid, File, Pos, Row, Ts], Meta(Delete))");
    }

    #[test]
    fn debug_text_of_column_types_is_stable() {
        let all = [
            ColumnType::TinyInt { unsigned: true },
            ColumnType::SmallInt { unsigned: true },
            ColumnType::MediumInt { unsigned: true },
            ColumnType::Int { unsigned: true },
            ColumnType::BigInt { unsigned: true },
            ColumnType::Float,
            ColumnType::Double,
            ColumnType::Decimal { precision: 1, scale: 1 },
            ColumnType::Bit { bits: 1 },
            ColumnType::Year,
            ColumnType::Date,
            ColumnType::Time { fsp: 1 },
            ColumnType::DateTime { fsp: 1 },
            ColumnType::Timestamp { fsp: 1 },
            ColumnType::Char { max_bytes: 1 },
            ColumnType::VarChar { max_bytes: 1 },
            ColumnType::Text { length_bytes: 1 },
            ColumnType::Binary { bytes: 1 },
            ColumnType::VarBinary { max_bytes: 1 },
            ColumnType::Blob { length_bytes: 1 },
            ColumnType::Enum { labels: ["a".to_owned()].into(), bytes: 1 },
            ColumnType::Set { labels: ["a".to_owned()].into(), bytes: 1 },
            ColumnType::Json,
            ColumnType::Geometry,
            ColumnType::Vector,
            ColumnType::VarVector { max_bytes: 1 },
            ColumnType::OldTime { fsp: 1 },
            ColumnType::OldDateTime { fsp: 1 },
            ColumnType::OldTimestamp { fsp: 1 },
            ColumnType::Compressed { length_bytes: 1 },
            ColumnType::Uuid,
            ColumnType::Inet4,
            ColumnType::Inet6,
        ];
        assert_eq!(
            format!("{all:?}"),
            "[TinyInt { unsigned: true }, SmallInt { unsigned: true }, MediumInt { unsigned: true }, Int { unsigned: \
             true }, BigInt { unsigned: true }, Float, Double, Decimal { precision: 1, scale: 1 }, Bit { bits: 1 }, \
             Year, Date, Time { fsp: 1 }, DateTime { fsp: 1 }, Timestamp { fsp: 1 }, Char { max_bytes: 1 }, VarChar \
             { max_bytes: 1 }, Text { length_bytes: 1 }, Binary { bytes: 1 }, VarBinary { max_bytes: 1 }, Blob { \
             length_bytes: 1 }, Enum { labels: [\"a\"], bytes: 1 }, Set { labels: [\"a\"], bytes: 1 }, Json, \
             Geometry, Vector, VarVector { max_bytes: 1 }, OldTime { fsp: 1 }, OldDateTime { fsp: 1 }, OldTimestamp \
             { fsp: 1 }, Compressed { length_bytes: 1 }, Uuid, Inet4, Inet6]"
        );
    }

    #[test]
    fn debug_text_of_charsets_is_stable() {
        let all = [
            Charset::Armscii8,
            Charset::Ascii,
            Charset::Big5,
            Charset::Binary,
            Charset::Cp1250,
            Charset::Cp1251,
            Charset::Cp1256,
            Charset::Cp1257,
            Charset::Cp850,
            Charset::Cp852,
            Charset::Cp866,
            Charset::Cp932,
            Charset::Dec8,
            Charset::Eucjpms,
            Charset::Euckr,
            Charset::Gb18030,
            Charset::Gb2312,
            Charset::Gbk,
            Charset::Geostd8,
            Charset::Greek,
            Charset::Hebrew,
            Charset::Hp8,
            Charset::Keybcs2,
            Charset::Koi8r,
            Charset::Koi8u,
            Charset::Latin1,
            Charset::Latin2,
            Charset::Latin5,
            Charset::Latin7,
            Charset::Macce,
            Charset::Macroman,
            Charset::Sjis,
            Charset::Swe7,
            Charset::Tis620,
            Charset::Ucs2,
            Charset::Ujis,
            Charset::Utf16,
            Charset::Utf16le,
            Charset::Utf32,
            Charset::Utf8mb3,
            Charset::Utf8mb4,
        ];
        assert_eq!(
            format!("{all:?}"),
            "[Armscii8, Ascii, Big5, Binary, Cp1250, Cp1251, Cp1256, Cp1257, Cp850, Cp852, Cp866, Cp932, Dec8, \
             Eucjpms, Euckr, Gb18030, Gb2312, Gbk, Geostd8, Greek, Hebrew, Hp8, Keybcs2, Koi8r, Koi8u, Latin1, \
             Latin2, Latin5, Latin7, Macce, Macroman, Sjis, Swe7, Tis620, Ucs2, Ujis, Utf16, Utf16le, Utf32, \
             Utf8mb3, Utf8mb4]"
        );
    }

    #[test]
    fn debug_text_of_doris_types_is_stable() {
        let all = [
            DorisType::Boolean,
            DorisType::TinyInt,
            DorisType::SmallInt,
            DorisType::Int,
            DorisType::BigInt,
            DorisType::LargeInt,
            DorisType::Float,
            DorisType::Double,
            DorisType::Decimal { precision: 1, scale: 1 },
            DorisType::Date,
            DorisType::DateTime { fsp: 1 },
            DorisType::Char(1),
            DorisType::VarChar(1),
            DorisType::String,
            DorisType::Json,
            DorisType::Variant,
        ];
        assert_eq!(
            format!("{all:?}"),
            "[Boolean, TinyInt, SmallInt, Int, BigInt, LargeInt, Float, Double, Decimal { precision: 1, scale: 1 }, \
             Date, DateTime { fsp: 1 }, Char(1), VarChar(1), String, Json, Variant]"
        );
    }
}
