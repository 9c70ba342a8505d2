//! A source that is a replica: its filters, its delay, and what happens when it stops or its host name moves to another
//! server.

use millstream_tests::proxy::Proxy;

use super::*;

#[test]
fn a_replica_that_would_hide_changes_is_rejected_at_the_start_and_at_failover() {
    let flavor = Flavor::Mariadb1011;
    let Some(replica) = server::or_skip(Server::start(ServerOptions::new().flavor(flavor))) else {
        return;
    };
    let Some(primary) = start(flavor) else { return };
    // The documented account may not run SHOW REPLICA STATUS.
    primary.sql(&format!(
        "{TABLE}; CREATE USER least IDENTIFIED BY 'pw'; GRANT REPLICATION SLAVE, BINLOG MONITOR, SELECT ON *.* TO least"
    ));
    follow(&replica, &primary);
    catch_up(&replica, &primary);
    let Some(mut rig) = Rig::simulated(&replica, &["d.*"]) else { return };
    rig.source_url = format!("mysql://least:pw@127.0.0.1:{}", replica.port());
    stops_with(&rig.run(), 2, &["log_slave_updates"]);
    replica.stop().unwrap();
    replica.start_with(&["--log-slave-updates", "--replicate-wild-ignore-table=d.%"]).unwrap();
    stops_with(&rig.run(), 2, &["replicate_wild_ignore_table = d.%", "hide the changes of d.t"]);

    rig.source_url = format!("mysql://least:pw@127.0.0.1:{},127.0.0.1:{}", primary.port(), replica.port());
    let mut engine = rig.spawn();
    wait_until_equal(&rig, &mut engine, &primary);
    assert!(!engine.stderr().contains("log_slave_updates"), "{}", engine.stderr());
    primary.stop().unwrap();
    engine.logs("hide the changes of d.t");
    primary.start_again().unwrap();
    primary.sql("INSERT INTO d.t VALUES (2, 2)");
    wait_until_equal(&rig, &mut engine, &primary);
}

#[test]
fn replica_delay_counts_as_lag_and_a_stopped_replica_causes_failover() {
    for flavor in flavors(Flavor::Mysql9, &[Flavor::Mysql57, Flavor::Mariadb118]) {
        let (Some(primary), Some(replica)) = (start(flavor), start(flavor)) else { continue };
        primary.sql(TABLE);
        if flavor.is_mariadb() {
            primary.sql("GRANT SLAVE MONITOR ON *.* TO repl");
        }
        follow(&replica, &primary);
        catch_up(&replica, &primary);
        let Some(mut rig) = Rig::simulated(&replica, &["d.*"]) else { return };
        let proxy = Proxy::to_port(primary.port()).unwrap();
        proxy.refuse();
        rig.source_url = format!("{},127.0.0.1:{}", replica.url("repl"), proxy.port());
        let mut engine = rig.spawn();
        wait_until_equal(&rig, &mut engine, &primary);

        let mut lock = replica.session().unwrap();
        lock.sql("LOCK TABLES d.t READ").unwrap();
        primary.sql("SET TIMESTAMP = UNIX_TIMESTAMP() - 600; INSERT INTO d.t VALUES (2, 2)");
        let least = if flavor.is_mysql_since((8, 0)) { 3.0 } else { 600.0 };
        engine.wait_until("lag", || rig.status()["lag_seconds"].as_f64() >= Some(least));
        lock.sql("UNLOCK TABLES").unwrap();
        catch_up(&replica, &primary);

        replication(&replica, "STOP REPLICA SQL_THREAD");
        primary.sql("INSERT INTO d.t VALUES (3, 3)");
        engine.wait_until("an outage", || {
            let status = rig.status();
            let reason = status["source"]["reason"].as_str().unwrap_or_default();
            reason.contains("applier thread is not running") && status["lag_seconds"].as_f64() >= Some(5.0)
        });
        proxy.pass().unwrap();
        wait_until_equal(&rig, &mut engine, &primary);
        engine.wait_until("no lag", || rig.status()["lag_seconds"] == 0.0 && rig.status()["state"] == "running");
        engine.stop();
        rig.assert_exact(&primary.endpoint(), "d", &["t"]);
    }
}

#[test]
fn a_name_that_moves_to_another_server_is_followed() {
    let (Some(old), Some(new)) = (start(Flavor::Mariadb1011), start(Flavor::Mariadb1011)) else { return };
    old.sql(TABLE);
    follow(&new, &old);
    catch_up(&new, &old);
    let Some(mut rig) = Rig::simulated(&old, &["d.*"]) else { return };
    let name = Proxy::to_port(old.port()).unwrap();
    rig.source_url = old.url("repl").replace(&format!(":{}", old.port()), &format!(":{}", name.port()));
    let mut engine = rig.spawn();
    wait_until_equal(&rig, &mut engine, &old);
    // Promote the replica without removing its replication channel, and write to the captured table there.
    replication(&new, "STOP REPLICA");
    name.retarget(([127, 0, 0, 1], new.port()).into());
    new.sql("INSERT INTO d.t VALUES (2, 2)");
    wait_until_equal(&rig, &mut engine, &new);
    engine.wait_until("no lag", || rig.status()["lag_seconds"] == 0.0 && rig.status()["state"] == "running");
    assert_says(&engine.stop().stderr, &["now leads to a different server"]);
    rig.assert_exact(&new.endpoint(), "d", &["t"]);
}

#[test]
fn one_address_may_lead_to_a_lagging_replica_for_a_while_but_not_to_two_servers() {
    for flavor in flavors(Flavor::Mariadb1011, &[Flavor::Mysql9]) {
        let (Some(primary), Some(replica)) = (start(flavor), start(flavor)) else { continue };
        primary.sql(TABLE);
        follow(&replica, &primary);
        catch_up(&replica, &primary);
        replication(&replica, "STOP REPLICA SQL_THREAD");
        let Some(mut rig) = Rig::simulated(&primary, &["d.*"]) else { return };
        let proxy = std::sync::Arc::new(Proxy::to_port(primary.port()).unwrap());
        let [first, second] =
            [&primary, &replica].map(|server| std::net::SocketAddr::from(([127, 0, 0, 1], server.port())));
        rig.source_url = rig.source_url.replace(&primary.port().to_string(), &proxy.port().to_string());
        primary.sql("INSERT INTO d.t VALUES (2, 2)");
        let mut engine = rig.spawn();
        wait_until_equal(&rig, &mut engine, &primary);

        // A `check` without the state does not know that the pipeline runs.
        let dumps = || primary.sql("SELECT id FROM information_schema.processlist WHERE command LIKE 'Binlog%'");
        let before = dumps();
        millstream_tests::engine::Home::new().unwrap().finish(Some(&rig.config()), &["check"], rig.timeout);
        assert!(dumps().iter().any(|id| before.contains(id)));

        proxy.retarget(second);
        proxy.cut_now();
        engine.logs("waiting for a replica that is behind");
        proxy.retarget(first);
        primary.sql("INSERT INTO d.t VALUES (3, 3)");
        wait_until_equal(&rig, &mut engine, &primary);
        engine.stop();
        rig.assert_exact(&primary.endpoint(), "d", &["t"]);

        let balancer = std::sync::Arc::downgrade(&proxy);
        proxy.inspect(move |connection, _, _| {
            balancer.upgrade().iter().for_each(|it| it.retarget(if connection % 2 == 0 { first } else { second }))
        });
        rig.expect("check", 2, "leads to several servers");
    }
}
