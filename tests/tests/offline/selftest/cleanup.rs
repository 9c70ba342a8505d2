//! The self-test removes its own tables and those of killed runs, and no others.

use std::future::pending;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Profile, TxnState};
use tokio::time::{sleep, timeout};

use super::{Cluster, assert_ok};

/// Tables of a user and of a pipeline. Some have names like scratch tables.
const OTHERS: [&str; 5] =
    ["msXselftest_00000000000000ab_1", "ms_mark_00000000000000ab", "ms_positions", "ms_selftest_results", "orders"];

fn create_others(cluster: &Cluster) {
    cluster.sim.create_database("ods");
    for table in OTHERS {
        let rest = "(k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ('replication_num' = '1')";
        cluster.sim.sql(&format!("CREATE TABLE ods.{table} {rest}")).unwrap();
    }
}

/// Returns all tables except [`OTHERS`], which must be untouched.
fn scratch_tables(cluster: &Cluster) -> Vec<String> {
    for table in OTHERS {
        assert_eq!(cluster.sim.sql(&format!("DESC ods.{table}")).unwrap().len(), 1, "{table}");
        assert!(cluster.sim.transactions("ods").iter().all(|txn| txn.table != table), "{table}");
    }
    cluster.sim.tables("ods").into_iter().filter(|table| !OTHERS.contains(&table.as_str())).collect()
}

fn open_loads(cluster: &Cluster) -> usize {
    cluster.sim.transactions("ods").iter().filter(|txn| txn.state == TxnState::PreCommitted).count()
}

/// Makes loads wait for their reply after they are pre-committed, and schema change jobs hang.
fn slow_down(cluster: &Cluster) {
    cluster.sim.set(Knob::always(Fault::SlowReply { op: millstream_tests::doris::Op::Load, ms: 1000 }));
    cluster.sim.set(Knob::always(Fault::HeavyJob { ms: 3_600_000 }));
}

const SOME: &[&str] = &["delivery.commit", "alter.integer", "atomic"];

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn the_next_run_removes_the_tables_and_open_loads_of_a_killed_run() {
    // Doris 3.0 does not let this user list transactions.
    for (profile, can_drop) in [(Profile::V4_0, true), (Profile::V4_0, false), (Profile::V3_0, false)] {
        let cluster = Cluster::new(profile);
        create_others(&cluster);
        if can_drop {
            cluster.allow_drop();
        }
        slow_down(&cluster);
        for millis in [500, 2500] {
            let killed = timeout(Duration::from_millis(millis), Box::pin(cluster.run(SOME))).await;
            assert!(killed.is_err());
        }
        assert!(scratch_tables(&cluster).len() > 6 && open_loads(&cluster) > 0);
        cluster.sim.clear_faults();
        assert_ok(&cluster.run(&["atomic"]).await);
        let expected: &[&str] = if can_drop { &[] } else { &["ms_selftest_empty"] };
        assert_eq!(
            (scratch_tables(&cluster), open_loads(&cluster)),
            (expected.iter().map(|t| (*t).to_owned()).collect(), 0)
        );
        assert_eq!(cluster.sim.row_count("ods", "ms_selftest_empty"), 0);
    }
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn an_interrupted_run_cleans_up() {
    for millis in [500, 2500] {
        let cluster = Cluster::new(Profile::V4_0);
        create_others(&cluster);
        slow_down(&cluster);
        let test = cluster.prepare(SOME).await;
        let report = Box::pin(test.run(sleep(Duration::from_millis(millis)), |_| {})).await.unwrap();
        assert!(report.interrupted && !report.ok, "{report:#?}");
        assert_eq!((scratch_tables(&cluster), open_loads(&cluster)), (vec!["ms_selftest_empty".to_owned()], 0));
    }
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn concurrent_runs_leave_each_other_alone() {
    let cluster = Cluster::new(Profile::V4_0);
    create_others(&cluster);
    // The first run lasts much longer than the other runs wait to see whether it is alive.
    cluster.sim.set(Knob::always(Fault::HeavyJob { ms: 60_000 }));
    let later = async || {
        sleep(Duration::from_secs(1)).await;
        cluster.run(&["upsert"]).await
    };
    let reports = tokio::join!(Box::pin(cluster.run(&["alter.integer"])), Box::pin(later()), Box::pin(later()));
    <[_; 3]>::from(reports).iter().for_each(assert_ok);
    assert_eq!(scratch_tables(&cluster), ["ms_selftest_empty"]);
}

#[test]
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn a_suspended_run_says_that_its_tables_were_removed() {
    let cluster = Cluster::new(Profile::V4_0);
    cluster.allow_drop();
    slow_down(&cluster);
    let test = cluster.prepare(&["upsert.delete"]).await;
    let mut suspended = Box::pin(test.run(pending(), |_| {}));
    assert!(timeout(Duration::from_millis(500), &mut suspended).await.is_err());
    assert_ok(&cluster.run(&["tables.ownership"]).await);
    let report = suspended.await.unwrap();
    assert!(report.checks.last().unwrap().to_string().contains("results are not reliable"), "{report:#?}");
}
