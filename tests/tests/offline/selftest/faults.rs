//! Each check fails on a cluster that has the fault which it looks for.

use std::collections::BTreeSet;

use millstream_engine::testing::selftest::Status;
use millstream_tests::doris::Part::{Body, Header, Statement};
use millstream_tests::doris::{Fault, Knob, LostAt, Part, Profile};

use super::{Cluster, assert_ok};

fn misread(part: Part, from: &str, to: &str) -> Fault {
    Fault::Misread { part, from: from.to_owned(), to: to.to_owned() }
}

fn ignore(containing: &str) -> Fault {
    Fault::IgnoreStatement { containing: containing.to_owned() }
}

/// The test cases: a check's name, a fault to inject, and text that the check's report must contain.
#[rustfmt::skip]
fn faults() -> Vec<(&'static str, Fault, &'static str)> {
    vec![
        ("types.numbers.csv", misread(Body, "9007199254740993", "9007199254740992"), "c_bigint: sent \"9007199254740993\""),
        ("types.numbers.csv", misread(Body, "718.71", "718.7101"), "c_float"),
        ("types.numbers.json", misread(Body, "0.30000000000000004", "0.3"), "c_double"),
        ("types.times.csv", misread(Body, "02:30:00", "03:30:00"), "c_datetime"),
        ("types.times.json", misread(Body, ".999999", ".999"), "c_datetime6"),
        ("types.texts.csv", misread(Body, " a ", "a"), "c_varchar: sent \" a \", read \"a\""),
        ("types.texts.json", misread(Body, "\"null\"", "null"), "sent \"null\", read NULL"),
        ("types.converted", misread(Body, "a\\u0001b", "ab"), "c_separators"),
        ("types.long_text", misread(Body, "x>", "x"), "the lengths and hashes"),
        ("types.keys", misread(Body, "\u{1}A\u{1}", "\u{1}a\u{1}"), "the number of rows"),
        ("types.strict", misread(Header, "strict_mode: true", "strict_mode: false"), "accepted 300"),
        ("types.strict", misread(Body, "too long", "too "), "accepted 8 bytes"),
        ("types.column_names", misread(Header, "`订单`", "`??`"), "1|7|NULL"),
        ("types.dotted_name", misread(Header, "`a`.`b`", "`a.b`"), "1|NULL|8"),
        ("types.json", misread(Body, "订单", "??"), "the documents"),
        ("types.variant", misread(Body, "订单", "??"), "the documents"),
        ("types.history", misread(Body, "4294967296", "0"), "the changes"),
        ("delivery.label", Fault::Purge { after: LostAt::Visible }, "found Unknown"),
        ("delivery.commit", misread(Header, "two_phase_commit: true", "two_phase_commit: false"), "http://"),
        ("delivery.commit", misread(Header, "txn_operation: commit", "txn_operation: abort"), "found Aborted"),
        ("delivery.commit", Fault::PublishDelay { ms: None }, "found Committed"),
        ("delivery.abort", misread(Header, "txn_operation: abort", "txn_operation: commit"), "after the abort"),
        ("delivery.upsert", Fault::Cloud, "sink.delivery is \"exactly-once\""),
        ("delivery.recovery", ignore("show_hidden_columns = true"), "found Some(10)"),
        ("compression.lz4", misread(Body, "row 7 ", "row 8 "), "only the first 6 of 599"),
        ("compression.gzip", misread(Body, "row 400 ", "row 4 "), "only the first 399 of 599"),
        ("upsert.delete", misread(Body, "\"__DORIS_DELETE_SIGN__\":1", "\"__DORIS_DELETE_SIGN__\":0"), "after deletes"),
        ("upsert.sequence", misread(Body, "9223372036854775805", "9223372036854775806"), "1|old"),
        ("upsert.partial", misread(Header, "partial_columns: true", "partial_columns: false"), "upsert.partial"),
        ("upsert.missing_key", misread(Header, "behavior: ERROR", "behavior: APPEND"), "accepted a partial update"),
        ("upsert.flexible", Fault::FlexibleResetsColumns, "after a flexible update"),
        ("upsert.bulk", misread(Body, "777777", "4"), "4|old"),
        ("upsert.copy", misread(Statement, "COALESCE(`at`, ", "COALESCE("), "part of a copy"),
        ("upsert.sweep", misread(Statement, "` <= 3", "` < 3"), "after a sweep"),
        ("alter.add", misread(Statement, "-7", "-8"), "after adding columns"),
        ("alter.drop", ignore("DROP COLUMN `n`"), "does not show the change"),
        ("alter.rename.append", ignore("RENAME COLUMN `v`"), "does not show the change"),
        ("alter.rename.upsert", ignore("RENAME COLUMN `v`"), "does not show the change"),
        ("alter.varchar", ignore("MODIFY COLUMN"), "does not show the change"),
        ("alter.string", ignore("MODIFY COLUMN"), "does not show the change"),
        ("alter.integer", Fault::HeavyJob { ms: 3_600_000 }, "is still in state"),
        ("alter.decimal", misread(Body, "-9999999.99", "-9999999.9"), "after the change"),
        ("alter.datetime", misread(Statement, "DATETIME(6)", "DATETIME(5)"), "does not show the change"),
        ("alter.defaults", misread(Statement, "05.678901", "05.678"), "the defaults in the old row"),
        ("alter.cast", misread(Body, "9999-12-31", "9999-12-30"), "after the copy"),
        ("alter.convert", misread(Statement, "7200", "7199"), "after the copy"),
        ("alter.nullable", ignore("MODIFY COLUMN"), "does not show the change"),
        ("tables.sql_port", ignore("ADD COLUMN"), "does not show the change"),
        ("tables.swap", misread(Statement, "\"swap\" = \"false\"", "\"swap\" = \"true\""), "still exists"),
        ("tables.rename", ignore("` RENAME `"), "still exists"),
        ("tables.empty", ignore("REPLACE WITH TABLE"), "1|a"),
        ("tables.empty", ignore("TRUNCATE TABLE"), "after TRUNCATE"),
        ("tables.column_check", misread(Statement, "MURMUR_HASH3_32(COLUMN_NAME)", "LENGTH(COLUMN_NAME)"), "checksum"),
        ("tables.ownership", ignore("RENAME COLUMN `initial`"), "twice"),
        ("layout.settings", misread(Statement, "snappy", "zlib"), "properties.compression"),
        ("layout.partitions", misread(Statement, "'week'", "'year'"), "the rebuilt table lacks"),
        ("layout.comments", ignore("MODIFY COMMENT"), "the changed comments"),
        ("history.correct", misread(Statement, "IN (SELECT MAX(", "IN (SELECT MIN("), "a repeated correction has added"),
        ("history.erase", misread(Statement, "` <= 5", "` <= 6"), "after some values were erased"),
        ("history.checksum", misread(Statement, "CAST(`v` AS STRING)", "CAST(`id` AS STRING)"), "the same checksum"),
        ("mirror.lookup", misread(Statement, "`c_float` <= '", "`c_float` <= '-"), "a lookup by c_float"),
        ("mirror.lookup", misread(Statement, "REPLACE(`c_json`,'.0','')", "REPLACE(`c_json`,'.5','')"), "a lookup by c_json"),
        ("mirror.large", misread(Statement, ",999)", ")"), "the rows that a lookup did not find"),
        ("shards.claims", misread(Statement, "9223372036854775806", "9223372036854775807"), "arrived late"),
        ("shards.upsert", misread(Statement, "` <= 2", "` <= 1"), "after two of one shard"),
        ("shards.append", ignore("DELETE FROM"), "still visible"),
        ("atomic.transaction", ignore("COMMIT"), "did not report a committed transaction"),
        ("verify.formats", misread(Statement, "numbers(", "no_such_function("), "no_such_function"),
        ("verify.rows", misread(Statement, "CAST(`c_date` AS STRING)", "CAST(`c_datetime` AS STRING)"), "the text of c_date"),
        ("verify.rows", misread(Statement, "MD5(CONCAT(", "MD5(CONCAT('x',"), "MD5"),
        ("verify.rows", misread(Statement, "SUBSTR(h,17,15)", "SUBSTR(h,17,14)"), "the checksum"),
        ("verify.ranges", misread(Statement, "`c_varchar` > ", "`c_varchar` >= "), "the rows in the range"),
        ("verify.ranges", ignore("DELETE FROM"), "still visible"),
        ("verify.history", misread(Statement, "CONCAT_WS('\u{1}'", "CONCAT_WS(','"), "the checksum"),
        ("cleanup", ignore("DROP TABLE"), "could not remove ms_selftest_"),
    ]
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn each_check_fails_on_its_fault() {
    let mut missed = Vec::new();
    for (name, fault, text) in faults() {
        let mut cluster = Cluster::new(Profile::V4_0);
        cluster.rest += "delivery = 'exactly-once'\n";
        cluster.allow_drop();
        // A counted fault spares the probe, which would report it before any check runs.
        cluster.sim.set(Knob::always(fault.clone()).times(u32::MAX));
        let report = cluster.run(&[if name == "cleanup" { "upsert.delete" } else { name }]).await;
        let outcome = report.checks.iter().find(|check| check.name == name).unwrap();
        let line = outcome.to_string();
        if report.ok || outcome.status != Status::Failed || !line.contains(text) || !line.contains(outcome.consequence)
        {
            missed.push(format!("{fault:?}: {line}"));
        }
    }
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn each_check_has_a_fault_and_passes_without_it() {
    let cluster = Cluster::new(Profile::V4_0);
    cluster.allow_drop();
    let report = cluster.run(&[]).await;
    assert_ok(&report);
    let checks: BTreeSet<&str> = report.checks.iter().map(|check| check.name).collect();
    assert_eq!(checks, faults().into_iter().map(|(name, ..)| name).collect());
    assert!(report.overview.warnings.is_empty() && cluster.sim.tables("ods").is_empty(), "{report:#?}");
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn an_unknown_number_format_is_reported_with_its_fallback() {
    let cluster = Cluster::new(Profile::V4_0);
    cluster.sim.set(Knob::always(misread(Statement, "'-1e-1'", "'-2e-1'")));
    let report = cluster.run(&["verify"]).await;
    assert_ok(&report);
    let line = report.checks[0].to_string();
    assert!(line.contains("not supported by this version: DOUBLE") && line.contains("verify skips"), "{line}");
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn a_rejected_compression_fails_only_if_it_is_configured() {
    let mut cluster = Cluster::new(Profile::V4_0);
    cluster.sim.set(Knob::always(misread(Header, "compress_type: lz4", "compress_type: unknown")));
    assert_ok(&cluster.run(&["compression"]).await);
    cluster.rest.push_str("compression = 'lz4'\n");
    let report = cluster.run(&["compression"]).await;
    let line = report.checks[0].to_string();
    assert!(!report.ok && line.contains("unknown data format"), "{line}");
}
