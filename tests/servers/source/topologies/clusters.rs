//! Replica chains, group replication and Galera, under writes and kills. They run in `.ci/long servers`.

use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::AtomicU64;

use millstream_tests::wait;
use millstream_tests::workload::Workload;

use super::*;

/// Writes to `writer`. The engine reads `first` until `cut_off` ends that server's replication, and must then continue
/// from `writer` automatically. `sync` waits until `first` has everything.
fn survives(writer: &Server, first: &Server, sync: impl Fn(), cut_off: impl FnOnce()) {
    let mut workload = Workload::new("d", 7, 2);
    workload.create(&writer.endpoint()).unwrap();
    workload.load(&writer.endpoint(), 2000, &AtomicU64::new(0)).unwrap();
    sync();
    let Some(mut rig) = Rig::simulated(first, &["d.*"]) else { return };
    rig.source_url = url(&[first, writer]);
    rig.snapshot = "chunk_rows = 50\nrows_per_second = 1000".to_owned();
    let writers = workload.start(&writer.endpoint(), Some(30.0));
    for _ in 0..3 {
        let mut engine = rig.spawn();
        rig.home.wait_for_counter(&engine, "epochs", 3);
        engine.kill9().unwrap();
    }
    let mut engine = rig.spawn();
    rig.home.wait_for_counter(&engine, "epochs", 1);
    cut_off();
    engine.wait_for_log("a failover", PATIENCE, |log| {
        log.matches("begins_at").count() > 1 && log.contains("different server")
    });
    writers.stop();
    engine.stop();
    rig.source_url = writer.url("repl");
    rig.run_well();
    rig.assert_exact(&writer.endpoint(), "d", &Workload::TABLES);
}

#[test(long)]
fn failover_from_the_end_of_a_replica_chain_is_exact() {
    for flavor in [Flavor::Mysql57, Flavor::Mysql9, Flavor::Mariadb118] {
        let [Some(primary), Some(middle), Some(last)] = [(); 3].map(|()| start(flavor)) else { continue };
        follow(&middle, &primary);
        follow(&last, &middle);
        survives(&primary, &last, || catch_up(&last, &primary), || middle.kill().unwrap());
    }
}

#[test(long)]
fn failover_from_a_member_that_leaves_its_group_is_exact() {
    let options = || {
        let flags = [
            "--performance-schema=ON",
            "--plugin-load-add=group_replication.so",
            "--report-host=127.0.0.1",
            "--group-replication-start-on-boot=OFF",
            "--group-replication-group-name=aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee",
            "--group-replication-communication-stack=MYSQL",
            "--group-replication-ssl-mode=REQUIRED",
            "--group-replication-recovery-use-ssl=ON",
        ];
        flags.into_iter().fold(options(Flavor::Mysql9), ServerOptions::flag)
    };
    let [Some(primary), Some(member)] = [(); 2].map(|()| server::or_skip(Server::start(options()))) else { return };
    for (server, bootstrap) in [(&primary, "ON"), (&member, "OFF")] {
        server.sql(&format!(
            "SET GLOBAL group_replication_local_address = '127.0.0.1:{}', GLOBAL group_replication_group_seeds = '127.0.0.1:{}', \
             GLOBAL group_replication_bootstrap_group = {bootstrap}; START GROUP_REPLICATION USER = 'admin', PASSWORD = '{}'",
            server.port(),
            primary.port(),
            server::ADMIN_PASSWORD
        ));
        let state =
            "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid";
        wait::until("ONLINE member", || server.value(state) == "ONLINE");
    }
    wait::until("writable primary", || primary.value("SELECT @@super_read_only") == "0");
    survives(&primary, &member, || catch_up(&member, &primary), || drop(member.sql("STOP GROUP_REPLICATION")));
}

/// A state transfer script for nodes that begin with the same data: it passes only the cluster's position, through `file`.
fn position_transfer(file: &std::path::Path) -> String {
    let file = file.display();
    format!(
        r#"#!/bin/sh
case "$*" in *joiner*)
  echo "ready 127.0.0.1:1"
  until cat '{file}' 2>/dev/null; do sleep 0.1; done
  exit
esac
until [ "$1" = --gtid ]; do shift; done
echo "$2 5" > '{file}.new' && mv '{file}.new' '{file}'
timeout 1 cat > /dev/null
echo "done $2"
"#
    )
}

#[test(long)]
fn failover_from_a_galera_node_that_leaves_its_cluster_is_exact() {
    let Some(library) = server::or_skip(server::galera_library()) else { return };
    // The last two servers only reserve ports for Galera's replication traffic.
    let [Some(one), Some(two), Some(port_one), Some(port_two)] = [(); 4].map(|()| start(Flavor::Mariadb1011)) else {
        return;
    };
    [&one, &two, &port_one, &port_two].into_iter().for_each(|server| server.stop().unwrap());
    let join = |node: &Server, port: &Server, members: &str| {
        let provider = format!("--wsrep-provider={}", library.display());
        let address = format!("--wsrep-cluster-address=gcomm://{members}");
        let listen =
            format!("--wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:{};gcache.size=16M", port.port());
        let own = format!("--wsrep-node-address=127.0.0.1:{}", port.port());
        let script = node.dir().join("wsrep_sst_position");
        std::fs::write(&script, position_transfer(&one.dir().join("position"))).unwrap();
        std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
        let common = ["--wsrep-on=ON", "--wsrep-sst-method=position", "--innodb-autoinc-lock-mode=2", "--server-id=1"];
        let gtids = ["--wsrep-gtid-mode=ON", "--wsrep-gtid-domain-id=5"];
        node.start_with(&[&common[..], &gtids, &[&provider, &address, &listen, &own]].concat()).unwrap();
        wait::until("ready node", || {
            node.try_sql("SHOW STATUS LIKE 'wsrep_ready'").is_ok_and(|rows| rows[0][1] == "ON")
        });
    };
    // Start the first node once, so that its data directory contains the cluster state. Then copy it to the second
    // node.
    join(&one, &port_one, "");
    one.stop().unwrap();
    std::fs::remove_dir_all(two.data_dir()).unwrap();
    assert!(
        std::process::Command::new("cp").arg("-a").args([one.data_dir(), two.data_dir()]).status().unwrap().success()
    );
    join(&one, &port_one, "");
    join(&two, &port_two, &format!("127.0.0.1:{}", port_one.port()));
    let sync = || drop(two.sql("SET wsrep_sync_wait = 1; SELECT COUNT(*) FROM mysql.user"));
    survives(&one, &two, sync, || {
        one.sql("SET GLOBAL wsrep_provider_options = 'pc.weight=2'");
        two.sql("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=1'");
    });
}
