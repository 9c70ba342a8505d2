//! The shared transaction of group commit.

use crate::client::{assert_contains, create, label_state, load, options, start_with};
use millstream_doris_sim::{DorisSim, SimOptions};
use std::time::Duration;

const ASYNC: (&str, &str) = ("group_commit", "async_mode");
const INTERVAL: Duration = Duration::from_secs(100);
const ROW: &str = r#"{"k":1}"#;

async fn cluster(ty: &str) -> DorisSim {
    let sim = start_with(SimOptions { group_commit_interval_ms: 100_000, ..options() }).await;
    create(&sim, "t", ty, "'replication_num' = '1'").unwrap();
    sim
}

#[test]
async fn loads_share_a_transaction_that_partial_updates_overtake() {
    let sim = cluster("INT").await;
    let label = load(&sim, "d.t", &[ASYNC], ROW).await.field("Label");
    assert_eq!(load(&sim, "d.t", &[ASYNC], r#"{"k":2}"#).await.field("Label"), label);
    let open = sim.sql("SHOW TRANSACTION FROM d WHERE label LIKE 'group_commit_%'").unwrap();
    assert_eq!((open.len(), open[0][3].as_deref()), (1, Some("PREPARE")));
    let partial = [ASYNC, ("partial_columns", "true"), ("columns", "k"), ("partial_update_new_key_behavior", "ERROR")];
    assert_contains(&load(&sim, "d.t", &partial, ROW).await.field("Message"), "[E-7003]");
    assert_eq!(sim.row_count("d", "t"), 0);
    sim.advance(INTERVAL);
    assert_eq!((label_state(&sim, "d", &label).await, sim.row_count("d", "t")), ("VISIBLE".into(), 2));
    assert_ne!(load(&sim, "d.t", &[ASYNC], ROW).await.field("Label"), label);
}

#[test]
async fn a_lost_group_is_replayed_under_its_label() {
    for state in ["ABORTED", "UNKNOWN"] {
        let sim = cluster("INT").await;
        let label = load(&sim, "d.t", &[ASYNC], ROW).await.field("Label");
        if state == "ABORTED" {
            sim.restart_be(0)
        } else {
            sim.restart_fe()
        }
        tokio::task::yield_now().await;
        assert_eq!(label_state(&sim, "d", &label).await, state);
        sim.advance(INTERVAL);
        sim.advance(Duration::from_secs(5));
        assert_eq!((label_state(&sim, "d", &label).await, sim.row_count("d", "t")), ("VISIBLE".into(), 1));
    }
}

#[test]
async fn a_rejected_document_blocks_its_acknowledged_group() {
    let sim = cluster("VARIANT").await;
    for row in [ROW, r#"{"k":2,"v":{"x.y":1,"x":{"y":2}}}"#] {
        assert_eq!(load(&sim, "d.t", &[ASYNC], row).await.field("Status"), "Success");
    }
    sim.advance(INTERVAL);
    sim.advance(INTERVAL);
    assert_eq!(sim.row_count("d", "t"), 0);
}

#[test]
async fn a_synchronous_load_succeeds_although_the_fe_forgot_its_group() {
    let sim = cluster("INT").await;
    let restart = async {
        while sim.transactions("d").is_empty() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        sim.restart_fe();
        sim.advance(INTERVAL);
    };
    let both = async { tokio::join!(load(&sim, "d.t", &[("group_commit", "sync_mode")], ROW), restart) };
    let (reply, ()) = tokio::time::timeout(Duration::from_secs(30), both).await.unwrap();
    sim.advance(INTERVAL);
    assert_eq!((reply.field("Status"), sim.row_count("d", "t")), ("Success".into(), 0));
}
