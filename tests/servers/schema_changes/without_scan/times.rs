//! Values that depend on the time and the zone of a statement.

use std::sync::atomic::{AtomicBool, Ordering};

use millstream_tests::rig::{Rig, assert_says, plain, report, rigs};
use millstream_tests::server::{self, Flavor, Server, ServerOptions};

use super::{assert_no_scan, differences};

/// A zone that only the server knows. Its clocks go back from +05:45 to +04:45 at 2023-11-14 22:13:20 UTC.
const ODD_ZONE: &str = "SET sql_log_bin = 0;
    REPLACE INTO mysql.time_zone VALUES (9001, 'N');
    REPLACE INTO mysql.time_zone_name VALUES ('Test/Odd', 9001);
    REPLACE INTO mysql.time_zone_transition_type VALUES (9001, 0, 20700, 1, 'S'), (9001, 1, 17100, 0, 'W');
    REPLACE INTO mysql.time_zone_transition VALUES (9001, 0, 0), (9001, 1700000000, 1)";

#[test]
fn the_server_supplies_the_offset_of_a_named_zone() {
    let tables = ["summer", "winter", "constant", "ambiguous"];
    for mut rig in rigs(server::database(), &plain(&tables)) {
        rig.server.sql(ODD_ZONE);
        rig.appends = false;
        rig.run_well();

        rig.source_sql(
            "SET time_zone = 'Test/Odd', timestamp = 1699999999.25;
             ALTER TABLE summer ADD d DATETIME(1) DEFAULT NOW(1), ADD e TIMESTAMP NULL DEFAULT NOW();
             SET timestamp = 1700000001; ALTER TABLE winter ADD d DATETIME DEFAULT NOW();
             ALTER TABLE constant ADD d TIMESTAMP NULL DEFAULT '2020-01-01 00:00:00'",
        );
        assert_no_scan(&rig.run_well());
        assert_eq!(
            rig.query("SELECT d, e FROM up_$db.summer WHERE id = 1"),
            ["2023-11-15 03:58:19.2 2023-11-14 22:13:19"]
        );
        assert_eq!(rig.query("SELECT d FROM up_$db.winter WHERE id = 1"), ["2023-11-15 02:58:21"]);
        assert_eq!(rig.query("SELECT d FROM up_$db.constant WHERE id = 1"), ["2019-12-31 18:15:00"]);

        rig.source_sql(
            "SET time_zone = 'Test/Odd'; ALTER TABLE ambiguous ADD d TIMESTAMP NULL DEFAULT '2023-11-15 03:30:00'",
        );
        assert_says(
            &rig.ends_equal(&tables).stderr,
            &["is resynced", "the values of `d` in existing rows are not known"],
        );
    }
}

#[test]
fn a_timestamp_that_becomes_a_datetime_in_another_zone_is_read_again() {
    let create = |name| {
        format!("CREATE TABLE {name} (id INT PRIMARY KEY, c TIMESTAMP NULL); INSERT INTO {name} VALUES (1, NOW());")
    };
    for (pipeline, same, other) in [("UTC", "+00:00", "+08:00"), ("+08:00", "+08:00", "+00:00")] {
        let Some(mut rig) = rigs(server::database(), &(create("same") + &create("other"))).next() else { return };
        rig.sink = format!("time_zone = '{pipeline}'");
        rig.appends = false;
        rig.run_well();

        rig.source_sql(&format!("SET time_zone = '{same}'; ALTER TABLE same MODIFY c DATETIME"));
        assert_no_scan(&rig.ends_equal(&["same"]));
        rig.source_sql(&format!("SET time_zone = '{other}'; ALTER TABLE other MODIFY c DATETIME"));
        assert_says(&rig.ends_equal(&["other"]).stderr, &["Doris cannot compute the new values of `c`"]);
        rig.source_sql("DROP DATABASE $db");
    }
}

/// Such a row is logged before the ALTER, and gets its default when the server applies it to the new table.
#[test]
fn rows_that_are_inserted_during_an_alter_get_its_time() {
    let fill = "INSERT INTO t SELECT id + (SELECT MAX(id) FROM t), v, w FROM t;".repeat(13);
    let flavors =
        [Flavor::Mysql57, Flavor::Mysql8033, Flavor::Mysql84, Flavor::Mysql9, Flavor::Mariadb1011, Flavor::Mariadb118];
    for server in flavors.into_iter().filter(|flavor| flavor.is_selected()).filter_map(server::lease_of) {
        let Some(mut rig) = Rig::create(server, server::database(), &(plain(&["t"]) + &fill)) else { return };
        rig.appends = false;
        rig.run_well();

        let algorithm = if server.flavor() == Flavor::Mariadb118 { "COPY" } else { "INPLACE" };
        let is_done = AtomicBool::new(false);
        let mut writer = rig.server.session().unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for id in (100_000..).take_while(|_| !is_done.load(Ordering::SeqCst)) {
                    writer.sql(&rig.expand(&format!("INSERT INTO $db.t (id) VALUES ({id})"))).unwrap();
                }
            });
            let result = rig.server.session().unwrap().sql(&rig.expand(&format!(
                "ALTER TABLE $db.t ADD d DATETIME(6) DEFAULT NOW(6), ADD e TIMESTAMP NULL DEFAULT NOW(), FORCE,
                 ALGORITHM = {algorithm}, LOCK = NONE"
            )));
            is_done.store(true, Ordering::SeqCst);
            result.unwrap();
        });

        assert_no_scan(&rig.run_well());
        assert_eq!(differences(&rig, "t", "+00:00"), [""; 0], "{}", server.flavor());
    }
}

#[test]
fn an_online_migration_gives_each_row_its_own_time() {
    for mut rig in rigs(server::database(), &plain(&["t"])) {
        rig.appends = false;
        rig.run_well();
        rig.source_sql(
            "CREATE TABLE _t_gho LIKE t; ALTER TABLE _t_gho ADD d TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP;
             SET timestamp = 1700000000; INSERT INTO _t_gho (id, v, w) SELECT * FROM t WHERE id = 1;
             SET timestamp = 1700000009; INSERT INTO _t_gho (id, v, w) SELECT * FROM t WHERE id = 2;
             SET timestamp = DEFAULT; RENAME TABLE t TO _t_del, _t_gho TO t",
        );
        assert_eq!(report(&rig.ends_equal(&["t"]))["chunks"], 0);
    }
}

#[test]
fn a_timestamp_with_an_implicit_default_gets_the_time_in_spite_of_default_null() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(rig) = Rig::create(server, server::database(), &plain(&["bare", "bracketed"])) else { return };
    rig.run_well();
    rig.source_sql(
        "SET explicit_defaults_for_timestamp = 0;
         ALTER TABLE bare ADD d TIMESTAMP DEFAULT NULL; ALTER TABLE bracketed ADD d TIMESTAMP DEFAULT (NULL)",
    );
    rig.ends_equal(&["bare", "bracketed"]);
    assert_eq!(rig.query("SELECT id FROM up_$db.bare WHERE d IS NOT NULL"), ["1", "2"]);
}

#[test]
fn the_system_zone_counts_only_since_the_start_of_the_server() {
    let Some(server) = server::or_skip(Server::start(ServerOptions::new().flavor(Flavor::Mariadb1011))) else {
        return;
    };
    let Some(mut rig) = Rig::create(&server, "restarted", &plain(&["earlier", "later"])) else { return };
    rig.appends = false;
    rig.run_well();

    let alter = |table| {
        format!("SET time_zone = SYSTEM, timestamp = 1700000000; ALTER TABLE {table} ADD d DATETIME DEFAULT NOW()")
    };
    rig.source_sql(&alter("later"));
    assert_no_scan(&rig.ends_equal(&["later"]));

    rig.source_sql(&alter("earlier"));
    // The time of a start is known only to a second.
    let altered: u64 = rig.server.value("SELECT UNIX_TIMESTAMP()").parse().unwrap();
    rig.until("a later second", || rig.server.value("SELECT UNIX_TIMESTAMP()").parse::<u64>().unwrap() > altered + 2);
    server.restart().unwrap();
    assert_says(&rig.ends_equal(&["earlier"]).stderr, &["the values of `d` in existing rows are not known"]);
}
