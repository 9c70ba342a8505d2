//! Edits that change the form of stored values.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{Rig, report, rigs};
use millstream_tests::server;

use super::time_zone::REPEATED_HOUR;
use super::{rows, verify};

#[track_caller]
fn converts_without_a_read(rig: &Rig) {
    rig.expect("check", 0, "converted inside Doris");
    assert_eq!(report(&rig.run_well())["snapshot_rows"], 0);
    verify(rig);
}

#[test]
fn keys_in_utc_or_standard_time_get_their_local_times() {
    for earlier in ["", "time_zone = 'Europe/Berlin'\ntimestamp_keys = 'standard'"] {
        for mut rig in rigs(server::database(), REPEATED_HOUR) {
            earlier.clone_into(&mut rig.sink);
            rig.run_well();

            rig.sink = "time_zone = 'Europe/Berlin'".to_owned();
            rig.source_sql("UPDATE t SET v = 4 WHERE v = 3");
            converts_without_a_read(&rig);
            assert_eq!(
                rig.query("SELECT ts, _ms_fold, v FROM up_$db.t"),
                ["2024-07-01 12:00:00 0 1", "2024-10-27 02:30:00 0 2", "2024-10-27 02:30:00 1 4"]
            );
            assert_eq!(rig.query("SELECT ts, _ms_fold FROM log_$db.t WHERE v = 4"), ["2024-10-27 02:30:00 1"]);
        }
    }
}

const PRICES: &str = "SET time_zone = '+00:00';
    CREATE TABLE t (id BIGINT UNSIGNED PRIMARY KEY, price DECIMAL(65,30), ts TIMESTAMP NULL);
    INSERT INTO t VALUES (1, 9.5, '2024-01-01 00:00:00'), (18446744073709551615, 2.000000000000000000000000000000 / 3, NULL)";

#[test]
fn a_history_keeps_the_text_of_a_number_that_cannot_be_converted() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, p DECIMAL(65,30)); INSERT INTO t VALUES (1, 1e25)";
    for mut rig in rigs(server::database(), tables) {
        rig.sink = "types = { 'wide decimal' = 'string' }".to_owned();
        rig.run_well();
        rig.source_sql("UPDATE t SET p = 2");
        rig.run_well();

        rig.sink.clear();
        rig.source_sql("UPDATE t SET p = 3");
        converts_without_a_read(&rig);
        verify(&rig);
        let zeros = |count| "0".repeat(count);
        assert_eq!(
            rig.query("SELECT p, p_until_1 FROM log_$db.t"),
            [
                format!("2.{} 2.{}", zeros(20), zeros(30)),
                format!("3.{} NULL", zeros(20)),
                format!("NULL 1{}.{}", zeros(25), zeros(30))
            ]
        );
    }
}

#[test]
fn a_merged_table_keeps_its_form_while_other_tables_are_converted() {
    let tables =
        "CREATE TABLE t (id INT PRIMARY KEY, p DECIMAL(65,30)); INSERT INTO t VALUES (1, 1); CREATE TABLE s_1 LIKE t";
    let Some(mut rig) = rigs(server::database(), tables).next() else { return };
    rig.appends = false;
    rig.upserts = false;
    rig.routes =
        "[[route]]\nmatch = '*.s_*'\nto = 'up_$db.s'\nshard = '{table}'\n[[route]]\nmatch = '*.t'\nto = 'up_$db.t'\n"
            .to_owned();
    rig.sink = "types = { 'wide decimal' = 'string' }".to_owned();
    rig.run_well();

    rig.sink = "types = { 'wide decimal' = 'decimal' }".to_owned();
    rig.expect("check", 2, "is a merged table");
    rig.tail = "[[table]]\nmatch = '*.s_*'\ntypes = { 'wide decimal' = 'string' }".to_owned();
    converts_without_a_read(&rig);
}

#[test]
fn numbers_are_converted_in_upsert_targets_and_histories() {
    for mut rig in rigs(server::database(), PRICES) {
        rig.sink = "types = { 'wide decimal' = 'string', 'bigint unsigned' = 'largeint' }".to_owned();
        rig.run_well();

        rig.sink.clear();
        rig.source_sql("INSERT INTO t VALUES (2, 100, NULL)");
        converts_without_a_read(&rig);
        for prefix in ["up", "log"] {
            let largest = rig.query(&format!("SELECT MIN(price), MAX(price), MAX(id) FROM {prefix}_$db.t"));
            assert_eq!(largest, ["0.66666666666666666667 100.00000000000000000000 18446744073709551615"]);
        }
    }
}

#[test]
fn a_kill_during_a_conversion_shifts_no_time_twice() {
    for statement in ["INSERT INTO", "REPLACE WITH"] {
        for mut rig in rigs(server::database(), PRICES) {
            rig.run_well();

            rig.sink = "time_zone = '+08:00'".to_owned();
            let lost_answer = Fault::NthStatementFails { skip: 0, message: "timed out".to_owned(), applied: true };
            rig.sim().set(Knob::once(lost_answer).table(statement));
            rig.adopt(rig.spawn());
            rig.until(statement, || rig.sim().knobs_fired() > 0);
            rig.kill();

            rig.source_sql("INSERT INTO t SELECT 2, 0, ts FROM t WHERE id = 1");
            assert_eq!(report(&rig.run_well())["snapshot_rows"], 0);
            for prefix in ["up", "log"] {
                let times = rig.query(&format!("SELECT ts FROM {prefix}_$db.t WHERE id < 3"));
                assert_eq!(times, ["2024-01-01 08:00:00"; 2], "{statement}");
            }
            verify(&rig);
        }
    }
}

#[test]
fn an_edit_of_the_binary_encoding_leaves_no_column_with_both() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, b BLOB); INSERT INTO t VALUES (1, 'abc');
        CREATE TABLE keyed (id BINARY(3) PRIMARY KEY); INSERT INTO keyed VALUES ('abc')";
    for mut rig in rigs(server::database(), tables) {
        rig.run_well();

        rig.sink = "binary = 'base64'".to_owned();
        assert!(!rig.expect("check", 0, "up_$db.t is read again").contains(&rig.expand("up_$db.keyed")));
        rig.source_sql("INSERT INTO t VALUES (2, 'abc')");
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["1|YWJj", "2|YWJj"]);
        assert_eq!(
            rig.query("SELECT _ms_op, id, b_until_1, b FROM log_$db.t"),
            ["c 2 NULL YWJj", "r 1 616263 NULL", "r 1 NULL YWJj", "r 2 NULL YWJj", "t NULL NULL NULL"]
        );
    }
}
