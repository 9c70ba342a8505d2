//! Clusters with dead or tagged BEs.

use crate::client::{
    assert_contains, basic, create, fe, finish, http, label_state, load, options, refusal, rows, sql, sql_as,
    start_with,
};
use millstream_doris_sim::{BeHosts, DorisSim, SimOptions};
use std::time::Duration;

const ROW: &str = r#"{"k":1}"#;

async fn three_bes() -> DorisSim {
    let sim = start_with(SimOptions { be_ports: vec![0; 3], be_hosts: BeHosts::Distinct, ..options() }).await;
    create(&sim, "t", "INT", "").unwrap();
    sim
}

#[test]
async fn a_stopped_be_is_listed_as_dead_and_gets_no_requests() {
    let sim = three_bes().await;
    let (address, login) = (sim.be_addrs()[1], basic(&sim));
    assert_eq!(address.ip().to_string(), "127.0.0.2");
    let headers = [("Authorization", login.as_str()), ("Expect", "100-continue")];
    for _ in 0..2 {
        sim.stop_be(1);
        assert!(tokio::net::TcpStream::connect(address).await.is_err());
        for (request, count) in [("GET /api/backends", 3), ("GET /api/backends?is_alive=true", 2)] {
            let body = http(fe(&sim), request, &headers, b"").await.unwrap().body;
            assert_eq!((body.matches("is_alive").count(), body.matches("true").count()), (count, 2));
            let redirect = http(fe(&sim), "PUT /api/d/t/_stream_load", &headers, b"").await.unwrap();
            assert!(redirect.status == 307 && !redirect.header("location").contains("127.0.0.2"));
        }
        sim.start_be(1);
        assert_eq!(http(address, "GET /api/health", &[], b"").await.unwrap().status, 200);
    }
}

#[test]
async fn a_commit_is_published_when_a_quorum_returns() {
    let sim = three_bes().await;
    sim.stop_be(2);
    let id = load(&sim, "d.t", &[("label", "a"), ("two_phase_commit", "true")], ROW).await.field("TxnId");
    sim.stop_be(1);
    finish(&sim, "d", &id, "commit").await;
    assert_eq!(label_state(&sim, "d", "a").await, "COMMITTED");
    assert_contains(&sim.sql("INSERT INTO d.t VALUES (2, 2)").unwrap_err(), "alive replica num 1 < load required");
    sim.start_be(1);
    assert_eq!(sim.row_count("d", "t"), 1);
    (0..3).for_each(|be| sim.stop_be(be));
    assert_contains(&refusal(&mut sql(&sim).await, "SELECT k FROM d.t").await, "has no queryable replicas");
}

#[test]
async fn a_heavy_alter_waits_for_all_replicas() {
    let sim = three_bes().await;
    sim.stop_be(2);
    sim.sql("ALTER TABLE d.t MODIFY COLUMN v BIGINT").unwrap();
    for state in ["PENDING", "FINISHED"] {
        sim.advance(Duration::from_secs(60));
        assert_eq!(sim.sql("SHOW ALTER TABLE COLUMN FROM d").unwrap()[0][9].as_deref(), Some(state));
        sim.start_be(2);
    }
}

#[test]
async fn a_new_partition_needs_all_replicas() {
    let sim = three_bes().await;
    sim.stop_be(2);
    sim.sql("CREATE TABLE d.p (k INT NOT NULL) AUTO PARTITION BY LIST (k) () DISTRIBUTED BY HASH(k)").unwrap();
    assert_contains(&load(&sim, "d.p", &[], ROW).await.field("Message"), "available backend num is 2");
    sim.start_be(2);
    assert_eq!(load(&sim, "d.p", &[], ROW).await.field("Status"), "Success");
}

#[test]
async fn tables_inherit_the_allocation_of_their_database() {
    let sim = three_bes().await;
    let allocation = r#""replication_allocation" = "tag.location.a: 1""#;
    let alter = format!("ALTER DATABASE d SET PROPERTIES ({allocation})");
    sim.sql(&alter).unwrap();
    sim.sql(&format!("CREATE DATABASE e PROPERTIES ({allocation})")).unwrap();
    assert_contains(&create(&sim, "u", "INT", "").unwrap_err(), "Failed to find enough backend");
    create(&sim, "own", "INT", "'replication_num' = '2'").unwrap();
    sim.tag_be(2, "a");
    create(&sim, "u", "INT", "").unwrap();
    for object in ["TABLE d.u", "DATABASE d", "DATABASE e"] {
        assert_contains(sim.sql(&format!("SHOW CREATE {object}")).unwrap()[0][1].as_ref().unwrap(), allocation);
    }
    sim.sql("CREATE USER 'u' IDENTIFIED BY 'p'").unwrap();
    sim.sql("GRANT ALTER_PRIV ON d.* TO 'u'").unwrap();
    let mut user = sql_as(&sim, "u", "p").await.unwrap();
    rows(&mut user, "SHOW CREATE DATABASE d").await;
    for statement in ["SHOW CREATE DATABASE e", &alter] {
        assert_contains(&refusal(&mut user, statement).await, "Access denied");
    }
}
