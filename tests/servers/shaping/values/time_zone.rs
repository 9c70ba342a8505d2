//! Tests of `sink.time_zone`.

use millstream_tests::engine::Home;
use millstream_tests::rig::{Rig, assert_says, rigs};
use millstream_tests::server::{self, Server, ServerOptions, or_skip};

use super::{lose_and_repair, rows, verify};

#[test(quick)]
fn timestamps_are_local_times_across_clock_changes() {
    let Some(server) = or_skip(Server::start(ServerOptions::new().flag("--default-time-zone=+03:00"))) else { return };
    // New York's clocks went forward at 07:00 UTC on 10 March 2024, and back at 06:00 UTC on 3 November.
    let moments = [
        ("1970-01-01 00:00:01.000", "1969-12-31 19:00:01.000"),
        ("2024-03-10 06:59:59.999", "2024-03-10 01:59:59.999"),
        ("2024-03-10 07:00:00.000", "2024-03-10 03:00:00.000"),
        ("2024-11-03 05:30:00.000", "2024-11-03 01:30:00.000"),
        ("2024-11-03 06:30:00.000", "2024-11-03 01:30:00.000"),
    ];
    let insert = |first: usize| {
        let rows: Vec<_> = (first..).zip(moments).map(|(id, (utc, _))| format!("({id}, '{utc}', '{utc}')")).collect();
        format!("SET time_zone = '+00:00'; INSERT INTO t VALUES {}", rows.join(", "))
    };
    let tables = format!("CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMP(3) NULL, at DATETIME(3)); {}", insert(0));
    let Some(mut rig) = Rig::create(&server, "val_zone", &tables) else { return };
    rig.home = Home::new().unwrap().env("TZ", "Asia/Tokyo");
    assert_says(&rig.succeeds(&["check"]).stdout, &["the source's time zone is +03:00"]);
    rig.sink = "time_zone = \"America/New_York\"".to_owned();
    assert!(!rig.succeeds(&["check"]).stdout.contains("the source's time zone"));
    rig.run_well();
    rig.source_sql(&insert(5));
    rig.source_sql("ALTER TABLE t ADD later TIMESTAMP NULL DEFAULT '2024-07-01 15:00:00'");
    rig.run_well();
    let expected = moments.iter().cycle().zip(0..10);
    let expected: Vec<_> =
        expected.map(|((utc, local), id)| format!("{id}|{local}|{utc}|2024-07-01 08:00:00")).collect();
    assert_eq!(rows(&rig, "t"), expected);
    verify(&rig);
    lose_and_repair(&rig, "t", "id > 6");

    // As a DATETIME, the column keeps its UTC digits and is no longer converted.
    rig.source_sql("SET time_zone = '+00:00'; ALTER TABLE t MODIFY ts DATETIME(3)");
    rig.run_well();
    assert_eq!(rows(&rig, "t")[1], format!("1|{0}|{0}|2024-07-01 08:00:00", moments[1].0));
    verify(&rig);
}

#[test]
fn only_a_timestamp_in_a_key_has_a_fixed_offset() {
    // Berlin's clocks went back at 01:00 UTC on 27 October 2024.
    let tables = "SET time_zone = '+00:00';
        CREATE TABLE t (ts TIMESTAMP PRIMARY KEY COMMENT 'sent', paid TIMESTAMP NULL);
        INSERT INTO t VALUES ('2024-10-27 00:30:00', '2024-06-30 22:30:00');
        CREATE TABLE late (id INT PRIMARY KEY, ts TIMESTAMP NOT NULL); INSERT INTO late VALUES (1, '2024-06-30 22:30:00')";
    for mut rig in rigs(server::database(), tables) {
        let definition = |rig: &Rig, table| rig.query(&format!("SHOW CREATE TABLE up_$db.{table}")).concat();
        rig.sink = "time_zone = \"Europe/Berlin\"".to_owned();
        rig.expect("check", 0, "fixed offset +01:00, so that no two keys have the same local time: up_$db.t.ts\n");
        rig.run_well();
        assert_eq!(rows(&rig, "late"), ["1|2024-07-01 00:30:00"]);

        rig.source_sql(
            "SET time_zone = '+00:00'; INSERT INTO t VALUES ('2024-10-27 01:30:00', NULL);
             ALTER TABLE late DROP PRIMARY KEY, ADD PRIMARY KEY (id, ts); INSERT INTO late VALUES (2, '2024-07-01 22:30:00')",
        );
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["2024-10-27 01:30:00|2024-07-01 00:30:00", "2024-10-27 02:30:00|NULL"]);
        assert_eq!(rows(&rig, "late"), ["1|2024-06-30 23:30:00", "2|2024-07-01 23:30:00"]);
        assert_eq!(rig.query("SELECT ts FROM log_$db.late"), ["2024-07-01 00:30:00", "2024-07-02 00:30:00"]);
        assert_says(&definition(&rig, "t"), &["sent (UTC+01:00 all year)"]);
        assert_says(&definition(&rig, "late"), &["UTC+01:00 all year"]);
        lose_and_repair(&rig, "t", "paid IS NOT NULL");

        rig.source_sql("ALTER TABLE late DROP PRIMARY KEY, ADD PRIMARY KEY (id)");
        verify(&rig);
        assert_eq!(rows(&rig, "late"), ["1|2024-07-01 00:30:00", "2|2024-07-02 00:30:00"]);
        assert!(!definition(&rig, "late").contains("all year"));
    }
}

#[test]
fn an_offset_applies_to_keys_and_commit_times() {
    let tables = "SET time_zone = '+00:00'; CREATE TABLE t (ts TIMESTAMP(1) PRIMARY KEY, v INT);
        INSERT INTO t VALUES ('1991-09-14 16:30:00.5', 1), ('1991-09-14 17:30:00.5', 2)";
    for mut rig in rigs(server::database(), tables) {
        rig.sink = "time_zone = \"CST\"".to_owned();
        assert_says(&rig.run().stderr, &["sink.time_zone", "is not a time zone"]);
        rig.sink = "time_zone = \"+08:00\"".to_owned();
        rig.run_well();
        let now = || rig.source_sql("SELECT CONVERT_TZ(UTC_TIMESTAMP(6), '+00:00', '+08:00')").concat().concat();
        let before = now();
        rig.source_sql("UPDATE t SET v = 3 WHERE v = 2");
        let after = now();
        rig.run_well();
        assert_eq!(rows(&rig, "t"), ["1991-09-15 00:30:00.5|1", "1991-09-15 01:30:00.5|3"]);
        let committed = rig.history_of("t", &["_ms_ts"]).concat().pop().flatten().unwrap();
        assert!(before.get(..19) <= committed.get(..19) && committed <= after, "{before} {committed} {after}");
        verify(&rig);
        lose_and_repair(&rig, "t", "v = 1");
    }
}
