//! Tests of `sink.time_zone`.

use millstream_tests::engine::Home;
use millstream_tests::rig::{Rig, assert_says, rigs};
use millstream_tests::server::{self, Flavor, Server, ServerOptions, or_skip};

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
    rig.sink = "time_zone = \"America/New_York\"".to_owned();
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
fn standard_keys_have_a_fixed_offset() {
    // Berlin's clocks went back at 01:00 UTC on 27 October 2024.
    let tables = "SET time_zone = '+00:00';
        CREATE TABLE t (ts TIMESTAMP PRIMARY KEY COMMENT 'sent', paid TIMESTAMP NULL);
        INSERT INTO t VALUES ('2024-10-27 00:30:00', '2024-06-30 22:30:00');
        CREATE TABLE late (id INT PRIMARY KEY, ts TIMESTAMP NOT NULL); INSERT INTO late VALUES (1, '2024-06-30 22:30:00')";
    for mut rig in rigs(server::database(), tables) {
        let definition = |rig: &Rig, table| rig.query(&format!("SHOW CREATE TABLE up_$db.{table}")).concat();
        rig.sink = "time_zone = 'Europe/Berlin'\ntimestamp_keys = 'standard'".to_owned();
        rig.expect("check", 0, "UTC+01:00 all year: up_$db.t.ts\n");
        rig.run_well();
        assert_eq!(rows(&rig, "late"), ["1|2024-07-01 00:30:00"]);

        rig.source_sql(
            "SET time_zone = '+00:00'; INSERT INTO t VALUES ('2024-10-27 01:30:00', NULL);
             ALTER TABLE late DROP PRIMARY KEY, ADD PRIMARY KEY (id, ts); INSERT INTO late VALUES (2, '2024-07-01 22:30:00')",
        );
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["2024-10-27 01:30:00|2024-07-01 00:30:00", "2024-10-27 02:30:00|NULL"]);
        assert_eq!(rows(&rig, "late"), ["1|2024-06-30 23:30:00", "2|2024-07-01 23:30:00"]);
        assert_eq!(rig.query("SELECT ts FROM log_$db.late WHERE id = 2"), ["2024-07-02 00:30:00"; 2]);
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

const SEASONS: &str = "SET time_zone = '+00:00'; CREATE TABLE t_1 (id INT PRIMARY KEY, ts TIMESTAMP NULL);
    INSERT INTO t_1 VALUES (1, '2026-01-15 12:00:00'), (2, '2026-07-15 12:00:00')";

#[test(quick)]
fn the_default_zone_is_the_one_that_the_source_has_at_the_first_start() {
    // Israel's rules. The server tells only the abbreviation, which is also India's.
    let options = ServerOptions::new().flavor(Flavor::Mariadb1011).system_zone("IST-2IDT,M3.4.4/26,M10.5.0");
    let Some(server) = or_skip(Server::start(options)) else { return };
    let Some(rig) = Rig::create(&server, "val_system", SEASONS) else { return };
    rig.run_well();
    assert_eq!(rows(&rig, "t_1"), ["1|2026-01-15 14:00:00", "2|2026-07-15 15:00:00"]);

    rig.source_sql("SET GLOBAL time_zone = '-05:00'; INSERT INTO t_1 SELECT 3, ts FROM t_1 WHERE id = 2");
    verify(&rig);
    assert_eq!(rows(&rig, "t_1")[1..], ["2|2026-07-15 15:00:00", "3|2026-07-15 15:00:00"]);
}

#[test]
fn a_zone_that_cannot_be_told_must_be_set() {
    let Some(server) = or_skip(Server::start(ServerOptions::new().system_zone("ABC-2:17XYZ,M2.1.0,M9.1.0"))) else {
        return;
    };
    let Some(mut rig) = Rig::create(&server, "val_unknown", SEASONS) else { return };
    for command in ["check", "run --until current"] {
        assert_says(&rig.expect(command, 2, "cannot tell the source's time zone"), &["sink.time_zone"]);
    }

    rig.sink = "time_zone = '+02:00'".to_owned();
    rig.run_well();
    assert_eq!(rows(&rig, "t_1"), ["1|2026-01-15 14:00:00", "2|2026-07-15 14:00:00"]);
}

#[test]
fn a_pipeline_that_joins_a_merged_table_takes_its_zone() {
    let tables = format!("{SEASONS}; CREATE TABLE t_2 LIKE t_1; INSERT INTO t_2 SELECT id + 2, ts FROM t_1");
    for mut rig in rigs(server::database(), &tables) {
        rig.shard = "{table}".to_owned();
        for (number, setting) in [(1, "time_zone = '+08:00'"), (2, "")] {
            rig.name = format!("{}-{number}", rig.database);
            rig.tables = vec![format!("{}.t_{number}", rig.database)];
            rig.edits = vec![("dir = \"state\"".to_owned(), format!("dir = \"state-{number}\""))];
            setting.clone_into(&mut rig.sink);
            rig.expect("check", 0, "");
            rig.run_well();
        }
        assert_eq!(rig.query("SELECT ts FROM up_$db.t WHERE id IN (1, 3)"), ["2026-01-15 20:00:00"; 2]);
    }
}

/// Berlin's clocks went back at 01:00 UTC on 27 October 2024.
pub(super) const REPEATED_HOUR: &str = "SET time_zone = '+00:00'; CREATE TABLE t (ts TIMESTAMP PRIMARY KEY, v INT);
    INSERT INTO t VALUES ('2024-07-01 10:00:00', 1), ('2024-10-27 00:30:00', 2), ('2024-10-27 01:30:00', 3)";

#[test(quick)]
fn a_key_has_its_local_time_and_a_repeated_hour_has_two_rows() {
    for mut rig in rigs(server::database(), REPEATED_HOUR) {
        let current = |rig: &Rig| rig.query("SELECT ts, _ms_fold, v FROM up_$db.t");
        rig.sink = "time_zone = 'Europe/Berlin'".to_owned();
        rig.expect("check", 0, "up_$db.t._ms_fold");
        verify(&rig);
        assert_eq!(current(&rig), ["2024-07-01 12:00:00 0 1", "2024-10-27 02:30:00 0 2", "2024-10-27 02:30:00 1 3"]);
        lose_and_repair(&rig, "t", "v = 3");

        // The first update changes only the instant, and not the local time.
        rig.source_sql(
            "SET time_zone = '+00:00'; DELETE FROM t WHERE v = 3; UPDATE t SET ts = '2024-10-27 01:30:00' WHERE v = 2;
             ALTER TABLE t ADD w INT; INSERT INTO t (ts, v) VALUES ('2024-10-27 00:45:00', 4)",
        );
        verify(&rig);
        assert_eq!(current(&rig), ["2024-07-01 12:00:00 0 1", "2024-10-27 02:30:00 1 2", "2024-10-27 02:45:00 0 4"]);
        assert_eq!(rig.query("SELECT _ms_fold, v FROM log_$db.t WHERE _ms_op = 'd'"), ["0 2", "1 3"]);

        // A repair must delete the row of the right instant.
        rig.source_sql("SET sql_log_bin = 0; DELETE FROM t WHERE v = 2");
        rig.launch();
        rig.expect("verify --repair up_$db.t", 3, "1 repaired");
        rig.catch_up(&[]);
        assert_eq!(current(&rig), ["2024-07-01 12:00:00 0 1", "2024-10-27 02:45:00 0 4"]);
    }
}

#[test]
fn a_fold_comes_and_goes_with_its_key_column() {
    let tables = "SET time_zone = '+00:00'; CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMP NOT NULL);
        INSERT INTO t VALUES (1, '2024-10-27 00:30:00')";
    for mut rig in rigs(server::database(), tables) {
        rig.sink = "time_zone = 'Europe/Berlin'".to_owned();
        rig.run_well();

        rig.source_sql(
            "SET time_zone = '+00:00'; ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (id, ts);
             INSERT INTO t VALUES (1, '2024-10-27 01:30:00')",
        );
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["1|2024-10-27 02:30:00|0", "1|2024-10-27 02:30:00|1"]);

        rig.source_sql("DELETE FROM t ORDER BY ts LIMIT 1; ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (id)");
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["1|2024-10-27 02:30:00"]);
    }
}
