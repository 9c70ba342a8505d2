//! A planned switchover: the old primary becomes read-only and stays up.

use millstream_tests::proxy::Proxy;

use super::*;

/// A primary with the table `d.t`, its read-only replica, and a pipeline that lists both.
fn pair(flavor: Flavor) -> Option<(Server, Server, Rig)> {
    let primary = start(flavor)?;
    let replica = start(flavor)?;
    primary.sql(TABLE);
    // The documented account, which is the same on both servers.
    let monitor = if flavor.is_mariadb() { "BINLOG MONITOR" } else { "REPLICATION CLIENT" };
    primary.sql(&format!(
        "CREATE USER least IDENTIFIED BY 'pw'; GRANT REPLICATION SLAVE, {monitor}, SELECT ON *.* TO least"
    ));
    follow(&replica, &primary);
    catch_up(&replica, &primary);
    replica.sql("SET GLOBAL read_only = ON");

    let mut rig = Rig::simulated(&primary, &["d.*"])?;
    rig.source_url = format!("mysql://least:pw@{},{}", address(&primary), address(&replica));
    Some((primary, replica, rig))
}

/// Waits for the pipeline, and asserts that Doris then has exactly the changes of `primary`.
#[track_caller]
fn assert_follows(rig: &Rig, primary: &Server) {
    rig.catch_up(&[]);
    rig.assert_exact(&primary.endpoint(), "d", &["t"]);
    rig.until("a healthy status", || rig.status()["health"] == "healthy");
}

fn restarts(rig: &Rig) -> u64 {
    rig.status()["counters"]["restarts"].as_u64().unwrap()
}

#[track_caller]
fn assert_moved(rig: &Rig, from: &Server, to: &Server) {
    assert_says(
        &rig.status_text(),
        &[&format!("host     {} since", address(to)), &format!("before that {}", address(from))],
    );
    let host = &rig.status()["source_host"];
    assert_eq!([&host["last_change"]["from"], &host["address"]], [&address(from), &address(to)]);
    rig.await_event(&format!("host -: the source is {} now, instead of {}", address(to), address(from)));
}

#[test]
fn an_old_primary_that_denies_new_logins_is_left() {
    let Some((first, second, rig)) = pair(Flavor::Mariadb1011) else { return };
    rig.go_live();

    // Only the binlog connection stays.
    first.sql("SET sql_log_bin = 0; ALTER USER least IDENTIFIED BY 'outdated'");
    let sessions = "SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'least' AND COMMAND NOT LIKE 'Binlog%'";
    for id in first.sql(sessions).concat() {
        first.try_sql(&format!("KILL {id}")).ok();
    }

    switch_over(&first, &second);
    second.sql("INSERT INTO d.t VALUES (2, 2)");
    rig.logs("it denies access to the account");
    assert_follows(&rig, &second);
    assert_moved(&rig, &first, &second);
}

fn the_pipeline_follows_the_writes(flavor: Flavor) {
    let Some((first, second, rig)) = pair(flavor) else { return };
    rig.go_live();

    // An idle host is no reason to move.
    switch_over(&first, &second);
    assert_follows(&rig, &first);
    assert_says(&rig.status_text(), &["warning  the source is read-only and replicates from nowhere"]);
    assert_eq!(restarts(&rig), 0);
    assert_says(&rig.status_text(), &[&format!("host     {}\n", address(&first))]);

    // The old primary stays alone.
    second.sql("INSERT INTO d.t VALUES (2, 2)");
    assert_follows(&rig, &second);
    assert_eq!(restarts(&rig), 1);
    assert_moved(&rig, &first, &second);

    // The old primary becomes a replica that works, and then stops. It wrote the last change that the pipeline read.
    rejoin(&first, &second);
    let hosts = format!("reads from {}; a restart would use {}", address(&second), address(&first));
    rig.expect("check", 0, &hosts);
    switch_over(&second, &first);
    rejoin(&second, &first);
    first.sql("CREATE DATABASE other");
    catch_up(&second, &first);
    assert_follows(&rig, &first);
    assert_eq!(restarts(&rig), 1);
    replication(&second, "STOP REPLICA");
    first.sql("INSERT INTO d.t VALUES (3, 3)");
    assert_follows(&rig, &first);
    assert_eq!(restarts(&rig), 2);

    // A run that starts after the switchover ends at the position of the new primary.
    rig.kill();
    replication(&second, "START REPLICA");
    switch_over(&first, &second);
    second.sql("CREATE TABLE d.u (id INT PRIMARY KEY); INSERT INTO d.u VALUES (1); UPDATE d.t SET v = 9");
    rig.run_well();
    rig.assert_exact(&second.endpoint(), "d", &["t", "u"]);
    assert_eq!(rig.history("t"), "r1 c2 c3 u1 u2 u3");

    // The last change of host outlasts the process.
    rig.go_live();
    assert_moved(&rig, &first, &second);
    rig.kill();

    // The end of a migration: no host takes writes.
    second.sql("UPDATE d.t SET v = 10; SET GLOBAL read_only = ON");
    assert_says(&rig.run_well().stderr, &["read-only and replicates from nowhere"]);
    rig.assert_exact(&second.endpoint(), "d", &["t"]);
}

#[test]
fn the_pipeline_follows_the_writes_on_mysql() {
    the_pipeline_follows_the_writes(Flavor::Mysql9);
}

#[test]
fn the_pipeline_follows_the_writes_on_mariadb_10_11() {
    the_pipeline_follows_the_writes(Flavor::Mariadb1011);
}

#[track_caller]
fn assert_needs_a_person(rig: &Rig, reason: &str) {
    rig.until(reason, || rig.status()["gaps"][0]["reason"].as_str().is_some_and(|text| text.contains(reason)));
    let status = rig.expect("status --exit-code", 3, "has changes that the source does not receive");
    assert_says(&status, &["millstream cannot move there", "a problem in this status needs a person"]);
    rig.expect("wait --timeout 3s", 1, "has changes that the source does not receive");
}

#[test]
fn a_pipeline_that_cannot_follow_the_writes_is_not_healthy() {
    for flavor in flavors(Flavor::Mariadb1011, &[Flavor::Mysql9]) {
        let Some((old, new, mut rig)) = pair(flavor) else { continue };
        let link = Proxy::to_port(new.port()).unwrap();
        rig.source_url = rig.source_url.replace(&address(&new), &format!("127.0.0.1:{}", link.port()));
        rig.sink = "freshness_database = \"up_d\"".to_owned();
        link.refuse();
        rig.go_live();
        rig.expect("status --exit-code", 0, "");

        // The new primary cannot be asked.
        switch_over(&old, &new);
        new.sql("INSERT INTO d.t VALUES (2, 2)");
        rig.until("an outage", || rig.status_text().contains("may be the primary now, but cannot be asked"));
        rig.expect("wait --timeout 3s", 1, "cannot be asked");

        // It fails the checks of a start, until that is corrected.
        new.sql("SET GLOBAL binlog_format = 'STATEMENT'");
        link.pass().unwrap();
        assert_needs_a_person(&rig, "binlog_format");
        new.sql("SET GLOBAL binlog_format = 'ROW'");
        rig.until("the move", || rig.row_count("up_d", "t") == 2);
        assert_follows(&rig, &new);

        // Both servers accept writes.
        rejoin(&old, &new);
        promote(&old);
        old.sql("SET GLOBAL read_only = OFF; INSERT INTO d.t VALUES (3, 3)");
        assert_needs_a_person(&rig, "both servers accept writes");
        let stopped = format!("'{}'", new.value("SELECT UTC_TIMESTAMP(6)"));
        rig.expect("wait --timeout 16s", 1, "");
        assert_eq!(
            rig.query(&format!("SELECT target_table FROM up_d.ms_freshness WHERE complete_until > {stopped}")),
            [""; 0]
        );

        // The source has an errant transaction.
        let own_domain = if flavor.is_mariadb() { "SET gtid_domain_id = 9; " } else { "" };
        new.sql(&format!("{own_domain}CREATE DATABASE errant; SET GLOBAL read_only = ON"));
        assert_needs_a_person(&rig, "lacks transactions of the source");
        rig.expect("verify", 2, "millstream cannot move there");
        rig.detach().stop();
        let stopped = rig.expect("status --exit-code", 3, "lacks transactions of the source");
        assert_says(&stopped, &["not running", &format!("host     127.0.0.1:{} since", link.port())]);
        rig.source_url = format!("mysql://least:pw@{},{}", address(&new), address(&old));
        stops_with(&rig.run(), 1, &["the run ended with a gap", "remove the old primary from source.url"]);
        rig.expect("check", 0, "it has newer ones. If it is the primary now, millstream cannot follow it");

        rig.source_url = format!("mysql://least:pw@{}", address(&old));
        follow_advice(&rig, &rig.run().stderr, "accept");
        rig.run_well();
        rig.assert_exact(&old.endpoint(), "d", &["t"]);
        assert!(!rig.status_text().contains("cannot move there"));
    }
}

#[test]
fn the_advice_recovers_from_a_new_primary_that_has_purged_unread_changes() {
    let Some((old, new, mut rig)) = pair(Flavor::Mariadb1011) else { return };
    rig.run_well();
    switch_over(&old, &new);
    new.sql("INSERT INTO d.t VALUES (2, 2); FLUSH BINARY LOGS");
    // MariaDB keeps a file until its transactions are durable in InnoDB.
    let purge = format!("PURGE BINARY LOGS TO '{}'; SHOW BINARY LOGS", new.position().0);
    millstream_tests::wait::until("the purge", || new.sql(&purge).len() == 1);

    stops_with(&rig.run(), 1, &["purged", "first remove the old primary from source.url"]);
    rig.expect("status --exit-code", 3, "millstream cannot move there");

    rig.source_url = format!("mysql://least:pw@{}", address(&new));
    assert_says(&rig.run().stderr, &["--all --rebuild"]);
    rig.expect("resync --all --rebuild", 0, "run `millstream resync --rebuild DB.TABLE` afterwards");
    rig.run_well();
    rig.assert_upsert_equal(&new.endpoint(), "d", &["t"]);
    assert_says(&rig.status_text(), &["the history of d.t lacks the changes of skipped binlogs"]);

    rig.expect("resync --rebuild d.t", 0, "");
    rig.run_well();
    assert_eq!(rig.history("t"), "r1 r2");
    assert_eq!(rig.status()["gaps"].as_array().map_or(0, Vec::len), 0);
}

#[test]
fn a_purge_after_a_switchover_is_not_blamed_on_the_old_primary() {
    let Some((old, new, rig)) = pair(server::mysql()) else { return };
    rig.run_well();
    switch_over(&old, &new);
    new.sql("INSERT INTO d.t VALUES (2, 2)");
    rig.run_well();

    new.sql("INSERT INTO d.t VALUES (3, 3); FLUSH BINARY LOGS");
    new.sql(&format!("PURGE BINARY LOGS TO '{}'", new.position().0));
    assert_ne!(rig.command(&["check"]).exit.code, 0);
    stops_with(&rig.run(), 3, &["has purged binlogs", "--all --rebuild"]);
    let status = rig.status_text();
    assert!(status.contains("purged") && !status.contains("lacks transactions"), "{status}");

    rig.expect("resync --all --rebuild", 0, "");
    rig.run_well();
    rig.assert_upsert_equal(&new.endpoint(), "d", &["t"]);
}

#[test]
fn a_migration_ends_while_a_standby_is_down() {
    let Some((primary, standby, mut rig)) = pair(Flavor::Mariadb1011) else { return };
    primary.sql("INSERT INTO d.t SELECT seq, 0 FROM d.seq_2_to_40; SET GLOBAL read_only = ON");
    catch_up(&standby, &primary);
    standby.stop().unwrap();

    // The snapshot lasts until the source counts as unavailable, and longer.
    rig.snapshot = "chunk_rows = 2\nrows_per_second = 2".to_owned();
    rig.expect("check", 0, &format!("warning: a failover to {} would not work", address(&standby)));
    let log = rig.expect("run --until current --verify", 0, "the source may lack recent changes");
    assert_says(&log, &["the source is unavailable"]);
    rig.assert_exact(&primary.endpoint(), "d", &["t"]);

    // A pipeline that continues has no proof, because the standby may have taken over the writes.
    rig.launch();
    rig.until("an outage", || rig.status_text().contains("may be the primary now, but cannot be asked"));
    rig.expect("status --exit-code", 1, "remove it from source.url");
    rig.expect("wait --timeout 2s", 1, "cannot be asked");

    standby.start_again().unwrap();
    rig.catch_up(&[]);
    assert_eq!(rig.status()["source"]["state"], "connected");
    assert_follows(&rig, &primary);
    assert_eq!(restarts(&rig), 0);
}

#[test]
fn a_replica_is_left_only_if_its_primary_no_longer_gets_the_writes() {
    let Some((old, new, mut rig)) = pair(Flavor::Mariadb1011) else { return };
    let Some(replica) = start(Flavor::Mariadb1011) else { return };
    old.sql("GRANT SLAVE MONITOR ON *.* TO least");
    follow(&replica, &old);
    catch_up(&replica, &old);
    replica.sql("SET GLOBAL read_only = ON");
    rig.source_url = format!("mysql://least:pw@{},{},{}", address(&replica), address(&old), address(&new));
    rig.go_live();

    // The replica lags for longer than a move takes.
    let mut lock = replica.session().unwrap();
    lock.sql("LOCK TABLES d.t READ").unwrap();
    old.sql("INSERT INTO d.t VALUES (2, 2)");
    rig.until("lag", || rig.status()["source_delay_seconds"].as_f64() >= Some(25.0));
    lock.sql("UNLOCK TABLES").unwrap();
    catch_up(&replica, &old);
    assert_follows(&rig, &old);
    assert_eq!(restarts(&rig), 0);

    switch_over(&old, &new);
    new.sql("INSERT INTO d.t VALUES (3, 3)");
    rig.until("the move", || rig.row_count("up_d", "t") == 3);
    assert_follows(&rig, &new);
    assert_eq!(restarts(&rig), 1);
}

#[test]
fn a_replica_with_filters_or_an_unknown_delay_is_not_healthy_after_a_switchover() {
    let Some((old, new, mut rig)) = pair(Flavor::Mariadb1011) else { return };
    let Some(replica) = start(Flavor::Mariadb1011) else { return };
    replica.sql("SET GLOBAL replicate_wild_ignore_table = 'other.%'");
    follow(&replica, &old);
    old.sql("CREATE DATABASE other; CREATE TABLE other.t (id INT); INSERT INTO d.t VALUES (2, 2)");
    old.sql("INSERT INTO other.t VALUES (1)");
    catch_up(&replica, &old);
    replica.sql("SET GLOBAL read_only = ON; SET sql_log_bin = 0; GRANT SLAVE MONITOR ON *.* TO least");
    rig.source_url = format!("mysql://least:pw@{},{},{}", address(&replica), address(&old), address(&new));
    // The replica's binlog lacks the last transaction, which is no sign of a switchover.
    rig.run_well();

    switch_over(&old, &new);
    new.sql("INSERT INTO d.t VALUES (3, 3)");
    rig.expect("run --until current", 1, "the source has replication filters");

    replica.sql("SET sql_log_bin = 0; REVOKE SLAVE MONITOR ON *.* FROM least");
    rig.launch();
    rig.until("the doubt", || rig.status_text().contains("To tell a delay from a switchover"));
    assert_ne!(rig.status()["health"], "healthy");

    replication(&replica, "STOP REPLICA");
    follow(&replica, &new);
    rig.until("the new row", || rig.row_count("up_d", "t") == 3);
    assert_follows(&rig, &new);
}

#[test]
fn check_says_of_each_host_whether_it_could_take_over() {
    for flavor in flavors(Flavor::Mariadb1011, &[Flavor::Mysql9]) {
        let Some((primary, replica, mut rig)) = pair(flavor) else { continue };
        let closed = Proxy::to_port(replica.port()).unwrap();
        closed.refuse();
        rig.source_url += &format!(",127.0.0.1:{}", closed.port());
        let failover = format!("failover to {}", address(&replica));

        let report = rig.expect("check", 0, &format!("{failover} would work"));
        assert_says(
            &report,
            &[&format!("warning: a failover to 127.0.0.1:{} would not work: cannot connect", closed.port())],
        );
        rig.run_well();

        replica.sql("SET sql_log_bin = 0; ALTER USER least IDENTIFIED BY 'other'");
        rig.expect("check", 0, "Access denied");
        replica.sql("SET sql_log_bin = 0; ALTER USER least IDENTIFIED BY 'pw'; SET GLOBAL binlog_format = 'MIXED'");
        assert_says(&rig.expect("check", 0, &format!("{failover} would not work")), &["binlog_format"]);
        replica.sql("SET GLOBAL binlog_format = 'ROW'");

        replica.stop().unwrap();
        replica.start_with(&["--read-only", "--log-slave-updates=OFF"]).unwrap();
        rig.expect(
            "check",
            0,
            &format!("{failover} would not work: this server is a replica with log_replica_updates"),
        );
        replica.stop().unwrap();
        replica.start_with(&["--read-only"]).unwrap();

        replication(&replica, "STOP REPLICA");
        primary.sql("INSERT INTO d.t VALUES (2, 2)");
        rig.expect("check", 0, &format!("{failover} would not work: it lacks transactions of the source"));

        // After a switchover, `check` examines the host that a run would use.
        replication(&replica, "START REPLICA");
        switch_over(&primary, &replica);
        replica.sql("INSERT INTO d.t VALUES (3, 3)");
        let report = rig.expect("check", 0, &format!(" at {}, ", address(&replica)));
        assert_says(
            &report,
            &[&format!("a failover to {} would not work", address(&primary)), "replicates from nowhere"],
        );
    }
}

#[test]
fn a_writable_old_primary_fails_a_bounded_run_and_is_noticed_despite_a_heartbeat() {
    let Some((first, second, rig)) = pair(Flavor::Mysql9) else { return };
    first.sql("CREATE DATABASE e; CREATE TABLE e.beat (id SERIAL)");
    rig.go_live();
    switch_over(&first, &second);
    first.sql("SET GLOBAL read_only = OFF; INSERT INTO e.beat VALUES ()");
    second.sql("UPDATE d.t SET v = 2");

    let problem = format!("{} has changes that the source does not receive", address(&second));
    rig.until("the problem", || {
        first.sql("INSERT INTO e.beat VALUES ()");
        rig.status_text().contains(&problem)
    });
    rig.kill();
    stops_with(&rig.run(), 1, &[&problem]);
}

#[test]
fn an_errant_write_raises_no_alarm_during_a_backup_and_is_repaired_after_a_switchover() {
    let Some((first, second, rig)) = pair(Flavor::Mysql9) else { return };
    second.sql("SET GLOBAL read_only = OFF");
    rig.run_well();
    second.sql("UPDATE d.t SET v = 99");
    first.sql("UPDATE d.t SET v = 5");
    catch_up(&second, &first);
    rig.expect("check", 0, &format!("{} has errant transactions", address(&second)));
    rig.run_well();

    replication(&second, "STOP REPLICA SQL_THREAD");
    rig.run_well();
    replication(&second, "START REPLICA");

    switch_over(&first, &second);
    second.sql("INSERT INTO d.t VALUES (2, 2)");
    assert_says(&rig.run_well().stderr, &["after an errant transaction of the new source host"]);
    assert_eq!(rig.query("SELECT id, v FROM up_d.t"), ["1 5", "2 2"]);
    assert_eq!(rig.current_rows("t", &["id", "v"]), ["1 5", "2 2"]);
}

#[test(long)]
fn a_standby_that_got_the_password_late_is_asked_again_after_a_switchover() {
    let Some((first, second, rig)) = pair(Flavor::Mariadb1011) else { return };
    second.sql("SET sql_log_bin = 0; ALTER USER least IDENTIFIED BY 'outdated'");
    rig.go_live();
    let denials = || second.sql("SHOW GLOBAL STATUS LIKE 'Aborted_connects'");
    let before = denials();
    rig.until("a repeated denial, after which the pause is an hour", || denials() != before);

    second.sql("SET sql_log_bin = 0; ALTER USER least IDENTIFIED BY 'pw'");
    switch_over(&first, &second);
    second.sql("INSERT INTO d.t VALUES (2, 2)");
    rig.until("the change", || rig.row_count("up_d", "t") == 2);
}
