//! MyISAM, Aria and MEMORY tables, and transactions that touch them and are rolled back.

use std::sync::atomic::{AtomicBool, Ordering};

use millstream_test_runner::is_long;
use millstream_tests::rig::{Rig, plain, report, rigs};
use millstream_tests::server::{self, Flavor, Server, ServerOptions};

use super::{VERIFY, expect, grant_locks};

fn allow(rig: &mut Rig) {
    grant_locks(rig);
    rig.sink = format!("[[table]]\nmatch = \"{}.*\"\nallow_read_lock = true", rig.database);
}

fn table(name: &str, engine: &str) -> String {
    format!("{} ALTER TABLE {name} ENGINE = {engine};", plain(&[name]))
}

/// The server flavors to test: `usual`, and in the long variant also `others`.
fn flavors(usual: Flavor, others: &[Flavor]) -> Vec<Flavor> {
    [usual].into_iter().chain(others.iter().copied().filter(|_| is_long())).collect()
}

#[test]
fn a_myisam_table_is_copied_exactly_under_writes() {
    for mut rig in rigs("app_myisam", &format!("{}{}", plain(&["t"]), table("m", "MyISAM"))) {
        for round in 1..13 {
            rig.source_sql(&format!("INSERT INTO m SELECT id + {}, v, w FROM m", 1 << round));
        }
        expect(&rig, &["check"], 2, &["app_myisam.m uses the storage engine MyISAM", "allow_read_lock = true"]);
        allow(&mut rig);
        expect(&rig, &["check"], 0, &["writers wait: app_myisam.m under 1 s (MyISAM, 8,192 rows"]);

        // The snapshot delivers one row per second. Writers on the source must not have to wait for it.
        rig.snapshot = "rows_per_second = 1".to_owned();
        let mut engine = rig.start();
        engine.logs("starting a full table scan");
        rig.source_sql("SET lock_wait_timeout = 100; DELETE FROM m WHERE id = 8000");
        engine.kill9().unwrap();

        rig.snapshot.clear();
        let done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let mut session = rig.server.session().unwrap();
                for id in (1..7000).take_while(|_| !done.load(Ordering::SeqCst)) {
                    let changes = format!("DELETE FROM m WHERE id = {id}; INSERT INTO m VALUES (-{id}, 0, 0)");
                    session.sql(&format!("USE app_myisam; {changes}; DO SLEEP(0.005)")).unwrap();
                }
            });
            let output = rig.run();
            done.store(true, Ordering::SeqCst);
            assert!(output.exit.success(), "{}", output.stderr);
        });
        rig.source_sql("ALTER TABLE t ENGINE = MyISAM; UPDATE t SET v = 7; ALTER TABLE m ADD x INT; UPDATE m SET x = 1 WHERE id = -1");
        expect(&rig, VERIFY, 0, &[]);
        rig.assert_exact(&rig.server.endpoint(), "app_myisam", &["m", "t"]);
    }
}

#[test(quick)]
fn rows_that_were_rolled_back_do_not_arrive() {
    let others = [Flavor::Mariadb105, Flavor::Mariadb118, Flavor::Mysql56, Flavor::Mysql57, Flavor::Mysql84];
    for server in flavors(Flavor::Mariadb1011, &others).into_iter().filter_map(server::lease_of) {
        let engine = if server.flavor().is_mariadb() { "Aria" } else { "MyISAM" };
        let Some(mut rig) = Rig::create(
            server,
            "app_undo",
            &format!("{}{}{}", plain(&["t"]), table("m", "MyISAM"), table("a", engine)),
        ) else {
            return;
        };
        allow(&mut rig);
        rig.run_well();
        // With GTIDs, MySQL requires a transaction to change its non-transactional table before any InnoDB table.
        let mixed = |n: u32| format!("BEGIN; INSERT INTO m (id) VALUES ({n}); INSERT INTO t (id) VALUES ({n});");
        let insert = |n: u32| format!("INSERT INTO t (id) VALUES ({n});");
        let (more_m, temporary) = if server.flavor().is_mariadb() {
            ("UPDATE m SET v = v + 1;", "CREATE TEMPORARY TABLE x (a INT);")
        } else {
            ("", "")
        };
        // Each kind of transaction comes first in one run, and the last run sees all kinds.
        for (round, base) in [(0, 100), (1, 200), (2, 300)] {
            let kinds = [
                format!(
                    "{} SAVEPOINT a; {} SAVEPOINT `B`; DELETE FROM t; {more_m} ROLLBACK TO b; {} ROLLBACK TO A; {} SAVEPOINT a; {} ROLLBACK TO a; COMMIT;",
                    mixed(base),
                    insert(base + 1),
                    insert(base + 2),
                    insert(base + 3),
                    insert(base + 4)
                ),
                format!(
                    "{} SAVEPOINT a; DELETE FROM t; {more_m} ROLLBACK TO a; ROLLBACK; {} ROLLBACK;",
                    mixed(base + 10),
                    mixed(base + 11)
                ),
                format!(
                    "BEGIN; UPDATE a SET v = v + 1; UPDATE t SET v = -1; {temporary} ROLLBACK; {}",
                    insert(base + 20)
                ),
            ];
            rig.source_sql(&if round < 2 { kinds[round].clone() } else { kinds.concat() });
            let output = rig.run_well();
            rig.assert_exact(&server.endpoint(), "app_undo", &["t", "m", "a"]);
            assert!(report(&output)["restarts"].as_u64().unwrap() <= 1, "{}", output.stderr);
        }
        expect(&rig, VERIFY, 0, &[]);
    }
}

#[test]
fn a_stop_during_a_planned_restart_is_no_error() {
    let Some(server) = server::or_skip(Server::start(ServerOptions::new().flavor(Flavor::Mysql9))) else { return };
    let Some(mut rig) = Rig::create(&server, "app_planned", &table("h", "MEMORY")) else { return };
    allow(&mut rig);
    let mut engine = rig.start();
    rig.wait_for_rows(&mut engine, &rig.up, "h", 2);

    server.restart().unwrap();
    engine.logs("its MEMORY tables will be compared");
    engine.stop();
    expect(&rig, VERIFY, 0, &[]);
    assert_eq!(rig.row_count(&rig.up, "h"), 0);
}

#[test]
fn memory_table_target_is_emptied_after_a_server_restart() {
    for flavor in flavors(
        Flavor::Mysql9,
        &[Flavor::Mysql56, Flavor::Mysql57, Flavor::Mysql84, Flavor::Mariadb105, Flavor::Mariadb118],
    ) {
        let Some(server) = server::or_skip(Server::start(ServerOptions::new().flavor(flavor))) else { continue };
        let Some(mut rig) = Rig::create(&server, "app_memory", &format!("{}{}", plain(&["t"]), table("h", "MEMORY")))
        else {
            return;
        };
        allow(&mut rig);
        let mut engine = rig.start();
        rig.wait_for_rows(&mut engine, &rig.up, "h", 2);
        server.restart().unwrap();
        if flavor.is_mysql_since((8, 0)) {
            // Monitoring tools run queries like this one. After it, MySQL 8 never logs that the restart has emptied the
            // MEMORY table.
            rig.source_sql("SELECT SUM(TABLE_ROWS) FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'app_memory'");
        }
        engine.wait_until("empty target", || rig.table(&rig.up, "h").is_some_and(|(_, rows)| rows.is_empty()));
        rig.source_sql("INSERT INTO h VALUES (5, 5, 5)");
        rig.stop_when_equal(engine, &["h"]);
        server.restart().unwrap();
        expect(&rig, VERIFY, 0, &[]);
        assert_eq!(rig.row_count(&rig.up, "h"), 0);
    }
}
