//! An upgrade of the source needs no command and no snapshot.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::*;

fn logins(server: &Server) -> u64 {
    server.sql("SHOW GLOBAL STATUS LIKE 'Connections'")[0][1].parse().unwrap()
}

#[test]
fn unread_transactions_without_gtids_wait_for_a_setting() {
    let Some(server) = server::or_skip(Server::start(options(server::mysql()).gtid_mode(false))) else { return };
    server.sql(TABLE);
    let Some(rig) = Rig::simulated(&server, &["d.*"]) else { return };
    rig.run_well();
    server.sql(
        "UPDATE d.t SET v = 2; SET GLOBAL enforce_gtid_consistency = ON; SET GLOBAL gtid_mode = OFF_PERMISSIVE;
         SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = ON",
    );

    let statement = "SET GLOBAL gtid_mode = ON_PERMISSIVE";
    rig.expect("check", 0, statement);

    // The refusal is one outage, with pauses that grow.
    rig.launch();
    rig.logs("the source is unavailable");
    let before = logins(&server);
    rig.expect("wait --timeout 8s", 1, "anonymous transaction");
    assert!(logins(&server) - before < 40, "{} logins", logins(&server) - before);
    assert_eq!(rig.engine_log().matches("the source is available again").count(), 0);
    rig.expect("status", 0, statement);

    server.sql(statement);
    rig.catch_up(&[]);
    assert_eq!(rig.status()["source"]["state"], "connected", "the outage ends before the changes are committed");
    rig.assert_exact(&server.endpoint(), "d", &["t"]);
    rig.until("a healthy status", || rig.status()["health"] == "healthy");
}

#[test]
fn an_account_with_a_disabled_plugin_waits_for_a_statement() {
    let Some(server) = start(Flavor::Mysql84) else { return };
    server.stop().unwrap();
    server.start_with(&["--mysql-native-password=ON"]).unwrap();
    server.sql(&format!("{TABLE}; ALTER USER repl IDENTIFIED WITH mysql_native_password BY '{REPL_PASSWORD}'"));
    let Some(rig) = Rig::simulated(&server, &["d.*"]) else { return };
    rig.go_live();

    server.restart().unwrap();
    let statement = "ALTER USER 'repl'@'%' IDENTIFIED WITH caching_sha2_password BY";
    rig.until("the advice", || rig.status_text().contains(statement));
    rig.expect("check", 2, statement);

    server.sql(&format!("{statement} '{REPL_PASSWORD}'; UPDATE d.t SET v = 2"));
    rig.catch_up(&[]);
    rig.assert_exact(&server.endpoint(), "d", &["t"]);
}

#[test]
fn generated_columns_that_mariadb_11_omits_are_read_by_key() {
    let (Some(old), Some(new)) = (start(Flavor::Mariadb1011), start(Flavor::Mariadb118)) else { return };
    old.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, net INT, total INT AS (net * 2) STORED, half INT AS (net DIV 2));
         INSERT INTO d.t (id, net) VALUES (1, 1), (2, 2), (3, 3)",
    );
    follow(&new, &old);
    let Some(mut rig) = Rig::simulated(&old, &["d.*"]) else { return };
    rig.source_url = url(&[&old, &new]);
    rig.appends = false;
    rig.go_live();

    switch_over(&old, &new);
    new.sql(
        "USE d; UPDATE t SET net = net + 10; UPDATE t SET id = 4, net = 40 WHERE id = 2; DELETE FROM t WHERE id = 3;
         INSERT INTO t (id, net) VALUES (5, 5); UPDATE t SET net = 50 WHERE id = 5",
    );
    rig.expect("wait --timeout 100s up_d.t", 0, "Complete");
    assert_eq!(rig.query("SELECT id, net, total, half FROM up_d.t"), ["1 11 22 5", "4 40 80 20", "5 50 100 25"]);
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 3);
}

#[test]
fn histories_and_mirrors_continue_without_the_generated_columns_that_mariadb_11_omits() {
    let Some(old) = start(Flavor::Mariadb1011) else { return };
    let Some(new) = start(Flavor::Mariadb118) else { return };
    old.sql(
        "CREATE DATABASE d; USE d; GRANT LOCK TABLES ON d.* TO repl;
         CREATE TABLE t (id INT PRIMARY KEY, net INT, total INT AS (net * 2) STORED);
         CREATE TABLE bag (net INT, total INT AS (net * 2) STORED);
         INSERT INTO t (id, net) VALUES (1, 1), (2, 2); INSERT INTO bag (net) VALUES (1), (2), (3)",
    );
    follow(&new, &old);
    catch_up(&new, &old);

    let Some(mut rig) = Rig::simulated(&old, &["d.*"]) else { return };
    rig.source_url = url(&[&old, &new]);
    rig.go_live();
    rig.expect("check", 0, "Its targets therefore lose them");

    switch_over(&old, &new);
    new.sql(
        "USE d; DELETE FROM t WHERE id = 2; UPDATE t SET net = 7;
         UPDATE bag SET net = 5 WHERE net = 1; DELETE FROM bag WHERE net = 2",
    );
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT * FROM up_d.t"), ["1 7"]);
    assert_eq!(rig.query("SELECT net FROM up_d.bag"), ["3", "5"]);
    assert_eq!(rig.query("SELECT _ms_op, net, total FROM log_d.t"), ["d 2 NULL", "r 1 2", "r 2 4", "u 7 NULL"]);
    assert_eq!(rig.query("SELECT net FROM log_d.bag WHERE _ms_op = 'd'"), ["1", "2"]);
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 5);
    assert_says(&rig.engine_log(), &["generated columns of d.t are not replicated"]);
    rig.expect("verify", 0, "");
}

#[test]
fn targets_that_need_omitted_generated_columns_are_predicted_and_stop_alone() {
    let Some(old) = start(Flavor::Mariadb1011) else { return };
    let Some(new) = start(Flavor::Mariadb118) else { return };
    old.sql(
        "CREATE DATABASE d; USE d; GRANT LOCK TABLES ON d.* TO repl;
         CREATE TABLE t (id INT PRIMARY KEY, net INT, total INT AS (net * 2) STORED);
         CREATE TABLE updated (net INT, total INT AS (net * 2) STORED); CREATE TABLE pruned LIKE updated;
         INSERT INTO t (id, net) VALUES (1, 1), (2, 2);
         INSERT INTO updated (net) VALUES (1), (2); INSERT INTO pruned (net) VALUES (1), (2)",
    );
    follow(&new, &old);
    catch_up(&new, &old);

    let Some(mut rig) = Rig::simulated(&old, &["d.*"]) else { return };
    rig.source_url = url(&[&old, &new]);
    rig.appends = false;
    rig.routes = "[[route]]\nmatch = 'd.t'\nto = 'log_d.t'\nmode = 'append'\n".to_owned();
    rig.top = "[[table]]\nmatch = 'd.*'\ncolumns.total = 'total + 0'".to_owned();
    rig.go_live();

    let report = rig.expect("check", 0, &format!("after a failover to {}: d.t has generated columns", address(&new)));
    assert_says(&report, &["quarantines log_d.t, or", "quarantines up_d.updated, or", "quarantines up_d.pruned, or"]);

    switch_over(&old, &new);
    new.sql(
        "USE d; DELETE FROM t WHERE id = 2; UPDATE updated SET net = 5 WHERE net = 1; DELETE FROM pruned WHERE net = 1;
         INSERT INTO t (id, net) VALUES (3, 3)",
    );
    rig.until("the upsert target", || rig.query("SELECT id, total FROM up_d.t") == ["1 2", "3 6"]);
    rig.until("three quarantines", || rig.status_text().matches("does not write the generated column").count() == 3);
    for mirror in ["updated", "pruned"] {
        assert_eq!(rig.query(&format!("SELECT net, total FROM up_d.{mirror} ORDER BY net")), ["1 2", "2 4"]);
    }
    assert_eq!(rig.history("t"), "r1 r2");

    // The advice makes all three continue.
    rig.kill();
    rig.top = "[[table]]\nmatch = 'd.*'\nexclude = ['total']".to_owned();
    rig.launch();
    rig.logs("loading into Doris");
    rig.expect("resync --rebuild d.t d.updated d.pruned", 0, "");
    rig.catch_up(&[]);
    new.sql("USE d; UPDATE t SET net = 7 WHERE id = 3; UPDATE updated SET net = 6 WHERE net = 5; DELETE FROM pruned");
    rig.catch_up(&[]);
    assert_eq!(rig.history("t"), "r1 r3 u3");
    assert_eq!(rig.query("SELECT net FROM up_d.updated ORDER BY net"), ["2", "6"]);
    assert_eq!(rig.row_count("up_d", "pruned"), 0);
}

const SHOP: &str = "CREATE DATABASE d; USE d; GRANT LOCK TABLES ON d.* TO repl;
    CREATE TABLE keyed (id INT PRIMARY KEY, n INT, twice INT AS (n * 2) STORED);
    CREATE TABLE bag (n INT, price DOUBLE, doc JSON);
    CREATE TABLE events (id INT PRIMARY KEY, n INT);
    CREATE TABLE large (id INT PRIMARY KEY, n INT);
    INSERT INTO large VALUES (0, 0)";

/// Writes to every table of [`SHOP`] on the current primary, until `is_done`. The lock is held during each transaction.
fn write(primary: &Mutex<&Server>, is_done: &AtomicBool) {
    for n in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
        let gone = n - 7;
        primary.lock().unwrap().sql(&format!(
            r#"USE d; BEGIN; INSERT INTO keyed (id, n) VALUES ({n}, {n}); UPDATE keyed SET n = n + 1 WHERE id = {n} - 2;
               INSERT INTO bag VALUES ({n}, {n} * 1.37, '{{"a": 1.0}}'), ({n}, {n} * 1.37, '{{"a": 1.0}}');
               INSERT INTO events VALUES ({n}, 0); UPDATE events SET n = n + 1 WHERE id = {n} - 1;
               UPDATE large SET n = n + 1 WHERE id = {n} * 97 % 4096;
               DELETE FROM keyed WHERE id = {gone}; DELETE FROM bag WHERE n = {gone} LIMIT 1; COMMIT"#
        ));
        // This sets the rate of writes.
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Stops the writer, also if the test fails.
struct Done<'d>(&'d AtomicBool);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The file that `init` writes for `hosts`, with a history of `events`, and a snapshot that is too slow to end.
fn initial_file(rig: &Rig, hosts: &[&Server]) -> String {
    let source = format!("mysql://repl@{}/d", address(hosts[0]));
    let doris = format!("{}/up_d", rig.cluster.fe_url.replace("://", &format!("://{}@", rig.cluster.user)));
    let init = ["init", "--source", &source, "--doris", &doris, "--sql", &rig.cluster.sql_addr];
    rig.home.finish(None, &init, PATIENCE).expect(0, &[]);

    let file = std::fs::read_to_string(rig.home.path().join("millstream.toml")).unwrap();
    let all = Vec::from_iter(hosts.iter().map(|host| address(host))).join(",");
    let history = "[[route]]\nmatch = 'd.events'\nto = 'log_d.events'\nmode = 'append'\n";
    assert_says(&file, &["[snapshot]"]);
    let file = file.replace("[snapshot]", "[snapshot]\nchunk_rows = 20\nrows_per_second = 10");
    format!("{}\n{history}", file.replace(&address(hosts[0]), &all))
}

/// Switches over to each of `flavors` in turn. The last two are equal, and the pipeline switches back between them.
fn upgrade_by_switchovers(flavors: &[Flavor]) {
    let Some(servers) = flavors.iter().map(|flavor| start(*flavor)).collect::<Option<Vec<_>>>() else { return };
    let hosts = Vec::from_iter(&servers);
    let doubled =
        String::from_iter((0..12).map(|bit| format!("; INSERT INTO large SELECT id + {}, n FROM large", 1 << bit)));
    hosts[0].sql(&format!("{SHOP}{doubled}"));
    for pair in hosts.windows(2) {
        follow(pair[1], pair[0]);
        catch_up(pair[1], pair[0]);
        pair[1].sql("SET GLOBAL read_only = ON");
    }

    let Some(mut rig) = Rig::simulated(hosts[0], &["d.*"]) else { return };
    rig.home.set_env("MYSQL_PASSWORD", REPL_PASSWORD);
    rig.home.set_env("DORIS_PASSWORD", rig.cluster.password.clone());
    let file = initial_file(&rig, &hosts);
    let launch = || rig.adopt(rig.home.spawn(Some(&file), &["run"]).unwrap());
    let status = || rig.control(&["status", "--json"]).json();
    let is_on = |host: &Server| status()["source_host"]["address"] == address(host);

    let primary = Mutex::new(hosts[0]);
    let is_done = AtomicBool::new(false);
    let [.., before_last, last] = hosts[..] else { panic!("too few servers") };
    std::thread::scope(|scope| {
        let _done = Done(&is_done);
        scope.spawn(|| write(&primary, &is_done));
        launch();
        rig.until("the mirror", || rig.table("up_d", "bag").is_some_and(|(_, rows)| !rows.is_empty()));

        for (step, next) in hosts[1..].iter().copied().chain([before_last]).enumerate() {
            let mut current = primary.lock().unwrap();
            if step == hosts.len() - 1 {
                rejoin(next, last);
            }
            switch_over(*current, next);
            *current = next;
            drop(current);

            if step == 0 {
                rig.logs("trying another source host");
                rig.kill();
                launch();
            }
            rig.until("the move", || is_on(next));
            let epochs = || status()["counters"]["epochs"].as_u64();
            let first = epochs();
            rig.until("a commit", || epochs() > first.map(|epochs| epochs + 1));
            assert!(status()["snapshot"].is_object(), "the snapshot has ended too early");
        }
    });

    rig.control(&["set", "rows_per_second=0"]).expect(0, &[]);
    rig.control(&["wait", "--timeout", "100s"]).expect(0, &["Complete"]);
    let source = before_last.endpoint();
    rig.assert_upsert_equal(&source, "d", &["keyed", "large"]);
    assert_eq!(rig.append_faults(&source, "d", "events"), [""; 0]);
    assert_eq!(
        rig.query("SELECT COUNT(*), SUM(n) FROM up_d.bag"),
        [before_last.sql("SELECT COUNT(*), SUM(n) FROM d.bag")[0].join(" ")]
    );
    rig.control(&["verify"]).expect(0, &[]);
    assert!(!rig.engine_log().contains("quarantined target") && rig.old_tables("up_d", "bag").is_empty());
}

#[test(long)]
fn mysql_is_upgraded_from_5_7_to_9_under_traffic() {
    upgrade_by_switchovers(&[Flavor::Mysql57, Flavor::Mysql8033, Flavor::Mysql84, Flavor::Mysql9, Flavor::Mysql9]);
}

#[test(long)]
fn mariadb_is_upgraded_from_10_11_to_11_8_under_traffic() {
    upgrade_by_switchovers(&[Flavor::Mariadb1011, Flavor::Mariadb118, Flavor::Mariadb118]);
}
