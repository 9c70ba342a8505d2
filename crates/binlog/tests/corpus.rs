//! Compares decoded binlogs, including checksums, with the output of `mysqlbinlog` and `mariadb-binlog`. Corrupt
//! binlogs must decode up to the corruption.

mod label;
mod listing;
mod log;
mod values;

use std::io::Read as _;
use std::path::{Path, PathBuf};

use millstream_test_runner::{corpus, recordings};

use crate::common::fixtures;
use listing::Listing;

/// The binlogs under `root`, with their relative names.
fn logs(root: &Path) -> Vec<(String, PathBuf)> {
    let mut out = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
            if path.is_dir() {
                // These directories hold listings, scripts, session recordings and fuzz inputs instead of binlogs.
                // The last one is a copy of our own corpus.
                let other = ["text", "sql", "wire", "charsets", "go-mysql", "generated"];
                if !other.contains(&name.as_str()) && !name.ends_with("/types-with-final-state") {
                    folders.push(path);
                }
            } else if !["txt", "md", "tsv"].iter().any(|e| path.extension().is_some_and(|x| x == *e)) {
                out.push((name, path));
            }
        }
    }
    out.sort();
    out
}

/// The path of a binlog's listing.
fn text(root: &Path, name: &str, log: &Path) -> PathBuf {
    let beside = PathBuf::from(format!("{}.mysqlbinlog.txt", log.display()));
    if beside.exists() {
        return beside;
    }
    let plain = root.join("text").join(format!("{}.txt", name.replace('/', "_")));
    if plain.exists() { plain } else { format!("{}.gz", plain.display()).into() }
}

/// Reads a binlog, decompressing it if necessary.
fn bytes(path: &Path) -> Vec<u8> {
    let mut bytes = std::fs::read(path).unwrap();
    if bytes.starts_with(&[0x1f, 0x8b]) {
        let packed = std::mem::take(&mut bytes);
        flate2::read::GzDecoder::new(packed.as_slice()).read_to_end(&mut bytes).unwrap();
    }
    bytes
}

/// How much was compared.
#[derive(Debug, Default)]
struct Totals {
    events: usize,
    values: usize,
    placed: usize,
    partitioned: usize,
}

/// Compares headers, checksums, the event fields that the tools print, statement status, GTIDs, row counts and all
/// values. `corpus/values.rs` has the rules for values.
fn compare(root: &Path, logs: &[(String, PathBuf)]) -> Totals {
    let mut totals = Totals::default();
    for (name, path) in logs {
        let text = text(root, name, path);
        let listing = Listing::read(&text).unwrap_or_else(|| panic!("{} is not there", text.display()));
        let out = log::compare(&bytes(path), &listing);
        assert!(out.differences.is_empty(), "{name}: {:#?}", out.differences);
        let broken = BROKEN.iter().find(|(n, ..)| n == name).map(|(_, at, why)| (*at, (*why).to_owned()));
        assert_eq!(out.error, broken, "{name}");

        // `mariadb-binlog` cannot print MariaDB's old TIME and DATETIME formats.
        let gives_up = listing.failed || name.ends_with("/old-temporal-format.bin");
        assert!(out.listed + out.passed_over == out.events || gives_up, "{name}: {out:?}");
        assert!(listing.offsets.len() == out.events || out.error.is_some() || gives_up, "{name}: {out:?}");
        assert!(out.missing == 0 || out.error.is_some(), "{name}: {out:?}");
        for reason in &out.unread {
            assert!(UNREAD.iter().any(|u| reason.contains(u)), "{name}: {reason}");
        }

        totals.events += out.events;
        totals.values += out.values;
        totals.partitioned += out.partitions.len();
        totals.placed += usize::from(out.placed);
    }
    totals
}

#[test(full)]
fn our_binlogs_match_their_listings() {
    let root = corpus("");
    let logs = logs(&root);
    let totals = compare(&root, &logs);

    assert_eq!(
        (logs.len(), totals.events, totals.values, totals.placed, totals.partitioned),
        (43, 6880, 27_451, 43, 35)
    );
}

/// The binlogs of other projects, which the repository does not contain.
///
/// Conformance: E1, E2, E3, E4, E6, E7, E9, E10, E11, E12, E13, E14, E15, D9
/// Bug: 63, 67, 68, 70, 71, 72, 75, 78, 88
#[test(full)]
fn every_binlog_matches_its_listing_up_to_any_corruption() {
    let Some(root) = recordings("corpus") else { return };
    let logs = logs(&root);
    let totals = compare(&root, &logs);

    let missing: Vec<_> = BROKEN.iter().filter(|(broken, ..)| !logs.iter().any(|(name, _)| name == broken)).collect();
    assert!(missing.is_empty(), "{missing:?}");
    assert_eq!(
        (logs.len(), totals.events, totals.values, totals.placed, totals.partitioned),
        (139, 14_650, 355_025, 113, 0)
    );
}

/// The listings of the checked-in binlogs contain only the lines that are compared.
///
/// Conformance: E1, E2, E3, E4, E6, E7, E9, E10, E11, E12, E13, D9
#[test]
fn fixtures_match_their_listings() {
    let mut listed = 0;
    for (name, log) in fixtures() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/listings").join(format!("{name}.txt"));
        let listing = Listing::read(&path);
        listed += usize::from(listing.is_some());
        let out = log::compare(&log, &listing.unwrap_or_default());
        assert!(out.differences.is_empty(), "{name}: {:#?}", out.differences);
        assert_eq!((out.error, out.unread.len(), out.missing, out.placed), (None, 0, 0, true), "{name}");
        assert!(out.events >= 3, "{name}");
    }
    assert!(listed >= 14, "{listed}");
}

/// The expected errors for tables that cannot be decoded without the catalog.
const UNREAD: &[&str] = &[
    "in MariaDB's old format whose precision is not known from the catalog",
    "a table map from a MySQL 5.1 pre-release",
];

/// The offset and error of each binlog that cannot be read to its end: deliberately truncated or edited, encrypted,
/// older than 5.0, or from a pre-release.
#[rustfmt::skip]
const BROKEN: &[(&str, u64, &str)] = &[
    ("apecloud-binlog-connector-rust/non-binlog", 0, "offset 0: not a binlog file"),
    ("canal/tsdb-mysql-bin.000001", 0, "offset 0: not a binlog file"),
    ("mariadb-server/binlog_before_20574.bin", 296, "offset 296: the rest of the file is encrypted (encrypt_binlog=ON); read it from the server"),
    ("mariadb-server/bug11747416_32228_binlog.000001", 316, "offset 316: the file ends inside an event of type WRITE_ROWS_V1 (23), after 7876 of 65567 bytes"),
    ("mariadb-server/bug47142_master-bin.000001", 4, "START_V3 (1) event ending at binlog position 4: the MySQL 4 binlog format is not supported"),
    ("mariadb-server/corrupt-relay-bin.000624", 91204, "malformed QUERY (2) event ending at binlog position 199, at byte 32 of the event: status variables: needs 16949 bytes, 139 left"),
    ("mariadb-server/master-bin.000001", 4, "START_V3 (1) event ending at binlog position 1: the MySQL 4 binlog format is not supported"),
    ("mariadb-server/mdev-39404-binlog.000001", 256, "MARIADB_GTID (162) event ending at binlog position 749: CRC32 mismatch: computed 0x04e0a427, but the binlog has 0x00000000"),
    ("mariadb-server/suite-binlog/binlog_old_version_4_1.000001", 4, "START_V3 (1) event ending at binlog position 4: the MySQL 4 binlog format is not supported"),
    ("mariadb-server/suite-binlog/bug32407.001", 242, "PRE_GA_WRITE_ROWS (20) event ending at binlog position 276: a row event from a MySQL 5.1 pre-release is not supported"),
    ("mariadb-server/suite-binlog/ver_5_1-telco.001", 461, "PRE_GA_WRITE_ROWS (20) event ending at binlog position 508: a row event from a MySQL 5.1 pre-release is not supported"),
    ("mariadb-server/suite-binlog/ver_5_1_17.001", 461, "PRE_GA_WRITE_ROWS (20) event ending at binlog position 508: a row event from a MySQL 5.1 pre-release is not supported"),
    ("mariadb-server/trunc_binlog.000001", 4, "START_V3 (1) event ending at binlog position 4: the MySQL 4 binlog format is not supported"),
    ("mysql-server/binlog_no_fd_event.000001", 4, "UNKNOWN (48) event ending at binlog position 120: unknown event type without the IGNORABLE flag"),
    ("mysql-server/binlog_recovery/duplicate_xid.000001", 672, "XID (16) event ending at binlog position 703: CRC32 mismatch: computed 0x17b54116, but the binlog has 0x993a46f5"),
    ("mysql-server/binlog_recovery/duplicate_xid_ddl.000001", 507, "QUERY (2) event ending at binlog position 620: CRC32 mismatch: computed 0x55881253, but the binlog has 0x129be4a8"),
    ("mysql-server/binlog_recovery/duplicate_xid_xa_prepare.000001", 884, "XA_PREPARE (38) event ending at binlog position 921: CRC32 mismatch: computed 0x579cd4a2, but the binlog has 0x209be434"),
    ("mysql-server/binlog_recovery/malformed_xid_xa_commit.000001", 889, "QUERY (2) event ending at binlog position 980: CRC32 mismatch: computed 0x6a22714e, but the binlog has 0x5b374397"),
    ("mysql-server/binlog_recovery/malformed_xid_xa_rollback.000001", 889, "QUERY (2) event ending at binlog position 982: CRC32 mismatch: computed 0xff4210cc, but the binlog has 0xce572215"),
    ("mysql-server/binlog_truncated_event.000001", 4, "offset 4: the file ends inside an event"),
    ("mysql-server/binlog_truncated_prev_gtid_event.000001", 120, "offset 120: the file ends inside an event"),
    ("mysql-server/corrupt-relay-bin.000624", 91204, "malformed QUERY (2) event ending at binlog position 199, at byte 32 of the event: status variables: needs 16949 bytes, 139 left"),
    ("mysql-server/rpl_nogtid_encryption_master-bin.000002", 0, "offset 0: the binlog file is encrypted (binlog_encryption=ON); read it from the server"),
    ("rust_mysql_common/binlog_truncated_event.000001", 4, "offset 4: the file ends inside an event"),
    ("rust_mysql_common/binlog_truncated_prev_gtid_event.000001", 120, "offset 120: the file ends inside an event"),
    ("rust_mysql_common/corrupt-relay-bin.000624", 91204, "malformed QUERY (2) event ending at binlog position 199, at byte 32 of the event: status variables: needs 16949 bytes, 139 left"),
    ("rust_mysql_common/ver_5_1-wl2325_r.001", 4, "FORMAT_DESCRIPTION (15) event ending at binlog position 102: a binlog from a pre-release with different event type codes is not supported: a binlog from a pre-release with different event type codes: not supported (27 left)"),
    ("rust_mysql_common/ver_5_1-wl2325_s.001", 4, "FORMAT_DESCRIPTION (15) event ending at binlog position 102: a binlog from a pre-release with different event type codes is not supported: a binlog from a pre-release with different event type codes: not supported (27 left)"),
];
