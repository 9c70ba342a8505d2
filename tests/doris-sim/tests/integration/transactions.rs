//! Transactions of several statements on the SQL port.

use crate::client::*;
use millstream_doris_sim::{DorisSim, Fault, Knob, Limits, LostAt, Op, Profile, SimOptions};
use millstream_wire::Connection;
use std::time::Duration;

/// Starts a simulated Doris 3.0, the first release that accepts INSERT INTO … SELECT in a transaction.
async fn start_v3() -> DorisSim {
    let sim = start_with(SimOptions::profile(Profile::V3_0)).await;
    tables(&sim);
    sim.sql(
        "CREATE TABLE d.s (`q` BIGINT NOT NULL, `x` TINYINT NULL, `k` BIGINT NULL, `v` STRING NULL) DUPLICATE KEY(`q`) \
         DISTRIBUTED BY HASH(`q`) BUCKETS 1 PROPERTIES(\"replication_num\"=\"1\")",
    )
    .unwrap();
    let body: String = [(1, 0, 1, "a"), (2, 0, 2, "b"), (3, 0, 1, "c"), (4, 1, 2, "b"), (9, 0, 9, "later")]
        .map(|(q, x, k, v)| format!("{{\"q\":{q},\"x\":{x},\"k\":{k},\"v\":\"{v}\"}}\n"))
        .concat();
    assert_eq!(load(&sim, "d.s", &[("columns", "q,x,k,v")], &body).await.field("Status"), "Success");
    sim
}

const INTO_U: &str = "INSERT INTO d.u (k, v, __DORIS_DELETE_SIGN__, __DORIS_SEQUENCE_COL__) \
                      SELECT k, v, x, q FROM d.s WHERE q BETWEEN 1 AND 4";
const INTO_A: &str = "INSERT INTO d.a (k, v) SELECT k, v FROM d.s WHERE q <= 4";

/// The row counts of both tables in one snapshot.
fn look(sim: &DorisSim) -> (usize, usize) {
    let seen = sim.visible_together("d", &["u", "a"]);
    let count = |i: usize| seen[i].as_ref().unwrap().rows().count();
    (count(0), count(1))
}

/// Runs a statement, and returns its affected rows and the status in its info string.
async fn said(c: &mut Connection, statement: &str) -> (u64, String) {
    let ok = c.execute(statement).await.unwrap_or_else(|e| panic!("{statement}: {e}"));
    let status = ok.info.split("'status':'").nth(1).and_then(|rest| rest.split('\'').next()).unwrap_or("none");
    (ok.affected_rows, status.to_owned())
}

fn state(sim: &DorisSim, label: &str) -> Vec<String> {
    let all = sim.transactions("d");
    all.iter().filter(|t| t.label == label).map(|t| format!("{} {}", t.state, t.reason)).collect()
}

#[test]
async fn several_tables_are_visible_at_one_moment() {
    let sim = start_v3().await;
    let mut c = sql(&sim).await;
    assert_eq!(said(&mut c, "BEGIN WITH LABEL L1").await, (0, "PREPARE".into()));
    assert_eq!(state(&sim, "L1"), [""; 0], "the first INSERT begins it");
    assert_eq!(said(&mut c, INTO_U).await, (4, "PREPARE".into()));
    assert_eq!(said(&mut c, "BEGIN").await, (0, "PREPARE".into()), "ignored");
    assert_eq!(said(&mut c, INTO_A).await, (4, "PREPARE".into()));
    // Uncommitted rows are invisible, even to the transaction itself.
    assert_eq!(said(&mut c, "INSERT INTO d.a (k, v) SELECT k, v FROM d.a").await, (0, "PREPARE".into()));
    assert_eq!(look(&sim), (0, 0));
    assert_eq!(state(&sim, "L1"), ["PREPARE "]);
    assert_eq!(said(&mut c, "COMMIT").await, (0, "VISIBLE".into()));
    // The greatest sequence number of each key wins, and key 2 is deleted.
    assert_eq!(look(&sim), (1, 4));
    assert_eq!(rows(&mut c, "SELECT k, v FROM d.u").await, [["1", "c"].map(|s| Some(s.to_owned()))]);
    assert_eq!(state(&sim, "L1"), ["VISIBLE "]);
    let shown = c.query_all("SHOW TRANSACTION FROM d WHERE LABEL = 'L1'").await.unwrap();
    assert_eq!(shown.text(0, "LoadJobSourceType"), Some("INSERT_STREAMING"));
    assert_eq!(said(&mut c, "COMMIT").await, (0, "none".into()), "there is none");
}

#[test]
async fn what_is_not_committed_is_rolled_back() {
    let sim = start_v3().await;
    let mut c = sql(&sim).await;
    for statement in ["BEGIN WITH LABEL L1", INTO_U, INTO_A] {
        said(&mut c, statement).await;
    }
    assert_eq!(said(&mut c, "ROLLBACK").await, (0, "ABORTED".into()));
    assert_eq!(state(&sim, "L1"), ["ABORTED user rollback"]);
    // The rollback allows label L1 to be reused. This time, closing the session rolls the transaction back.
    for statement in ["BEGIN WITH LABEL L1", INTO_A] {
        said(&mut c, statement).await;
    }
    let mut other = sql(&sim).await;
    said(&mut other, "BEGIN WITH LABEL L1").await;
    let taken = refusal(&mut other, INTO_A).await;
    assert!(taken.contains("Label [L1] has already been used, relate to txn ["), "{taken}");
    drop(c);
    wait_for(|| state(&sim, "L1").last().is_some_and(|s| s.starts_with("ABORTED"))).await;
    said(&mut other, INTO_A).await;
    assert_eq!(said(&mut other, "COMMIT").await.1, "VISIBLE");
    assert_eq!(look(&sim), (0, 4));
    said(&mut other, "BEGIN WITH LABEL L1").await;
    assert!(refusal(&mut other, INTO_A).await.contains("has already been used"));
}

async fn wait_for(mut done: impl FnMut() -> bool) {
    let deadline = std::time::Instant::now() + Duration::from_secs(120);
    while !done() {
        assert!(std::time::Instant::now() < deadline, "it does not come");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[test]
async fn a_failed_statement_rolls_back_alone() {
    let sim = start_v3().await;
    let mut c = sql(&sim).await;
    said(&mut c, "BEGIN").await;
    said(&mut c, INTO_U).await;
    sim.set(Knob::once(Fault::TabletError { err: -235, above_rows: 0 }).table("d.a"));
    assert!(refusal(&mut c, INTO_A).await.contains("err=-235"));
    for (statement, want) in [
        ("SELECT 1", "This is in a transaction, only insert, update, delete, commit, rollback is acceptable"),
        ("SET query_timeout = 5", "only insert, update, delete"),
        ("INSERT INTO d.a VALUES (1, 'x')", "can not insert into values and insert into select at the same time"),
        ("DELETE FROM d.u WHERE k = 1", "there is a insert operation for the same table"),
        ("INSERT INTO d.a (k) SELECT k, v FROM d.s", "insert into cols should be corresponding to the query output"),
        ("INSERT INTO d.a (k, zz) SELECT k, v FROM d.s", "column zz is not found in table a"),
        ("INSERT INTO d.u (k, v) SELECT k, v FROM d.s", "has sequence column, need to specify the sequence column"),
        ("INSERT INTO d.a (v) SELECT v FROM d.s", "Column has no default value, column=k"),
        ("INSERT INTO d.a (k, v) SELECT q, 'longer than eight' FROM d.s", "Insert has filtered data in strict mode"),
        ("INSERT INTO e.t (k) SELECT k FROM d.s", "Unknown database 'e'"),
    ] {
        let got = refusal(&mut c, statement).await;
        assert!(got.contains(want), "{statement}: {got}");
    }
    sim.create_database("e");
    sim.sql("CREATE TABLE e.t (k BIGINT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES(\"replication_num\"=\"1\")")
        .unwrap();
    let got = refusal(&mut c, "INSERT INTO e.t (k) SELECT k FROM d.s").await;
    assert!(got.contains("Transaction insert must be in the same database, expect db_id="), "{got}");
    assert_eq!(said(&mut c, "COMMIT").await.1, "VISIBLE");
    assert_eq!(look(&sim), (1, 0));
}

#[test]
async fn transaction_limits_depend_on_the_release() {
    let limits = Limits { sub_transactions: 2, ..Limits::default() };
    let sim = start_with(SimOptions { limits, ..SimOptions::profile(Profile::V4_0) }).await;
    tables(&sim);
    let mut c = sql(&sim).await;
    said(&mut c, "BEGIN").await;
    let one = "INSERT INTO d.a (k, v) SELECT 1, 'x', COUNT(*) FROM d.u";
    assert!(refusal(&mut c, one).await.contains("corresponding"));
    let one = "INSERT INTO d.a (k, v) SELECT COUNT(*), 'x' FROM d.u";
    assert_eq!(said(&mut c, one).await.0, 1);
    assert_eq!(said(&mut c, one).await.0, 1);
    assert!(refusal(&mut c, one).await.contains("Transaction load can not have more than 2 sub transactions"));
    // The transaction expires according to the session's timeouts.
    sim.advance(Duration::from_secs(14_401));
    assert!(refusal(&mut c, "COMMIT").await.contains("timeout by txn manager"));
    assert_eq!(look(&sim), (0, 0));
    let config = c.query_all("ADMIN SHOW FRONTEND CONFIG LIKE 'max_sub_transactions%'").await.unwrap();
    assert_eq!(config.text(0, "Value"), Some("2"));

    for (profile, table, want) in [
        (Profile::V2_1, "d.a (k, v) SELECT k, v", "Insert into ** select is not supported in a transaction"),
        (
            Profile::Cloud,
            "d.u (k, v, __DORIS_SEQUENCE_COL__) SELECT k, v, k",
            "Transaction load is not supported for merge on write unique keys table in cloud mode",
        ),
    ] {
        let sim = start_with(SimOptions::profile(profile)).await;
        tables(&sim);
        let mut c = sql(&sim).await;
        said(&mut c, "BEGIN").await;
        let got = refusal(&mut c, &format!("INSERT INTO {table} FROM d.a")).await;
        assert!(got.contains(want), "{got}");
        said(&mut c, "ROLLBACK").await;
        // The same INSERT succeeds outside a transaction.
        assert_eq!(said(&mut c, &format!("INSERT INTO {table} FROM d.a")).await.0, 0);
    }
}

#[test]
async fn a_commit_whose_answer_is_lost_or_late_may_have_been_done() {
    let sim = start_v3().await;
    for (n, lost, stands) in [
        (1, LostAt::PreCommitted, "ABORTED connection is closed"),
        (2, LostAt::Committed, "VISIBLE "),
        (3, LostAt::Visible, "VISIBLE "),
    ] {
        let mut c = sql(&sim).await;
        for statement in [&*format!("BEGIN WITH LABEL L{n}"), INTO_A] {
            said(&mut c, statement).await;
        }
        sim.set(Knob::once(Fault::ReplyLost { op: Op::Commit, state: lost }).label(&format!("L{n}")));
        let error = c.execute("COMMIT").await.unwrap_err();
        assert!(error.is_transport(), "{error}");
        wait_for(|| state(&sim, &format!("L{n}")) == [stands]).await;
    }
    assert_eq!(look(&sim), (0, 8));
    let late = SimOptions { publish_wait: Duration::from_millis(20), ..SimOptions::profile(Profile::V3_0) };
    let sim = start_with(late).await;
    tables(&sim);
    let mut c = sql(&sim).await;
    for statement in ["BEGIN WITH LABEL L", "INSERT INTO d.a (k) SELECT COUNT(*) FROM d.a"] {
        said(&mut c, statement).await;
    }
    sim.hold_publish();
    let info = c.execute("COMMIT").await.unwrap().info;
    assert!(info.contains("'status':'COMMITTED'"), "{info}");
    assert_eq!((state(&sim, "L"), look(&sim)), (vec!["COMMITTED ".to_owned()], (0, 0)));
    sim.release_publish();
    assert_eq!((state(&sim, "L"), look(&sim)), (vec!["VISIBLE ".to_owned()], (0, 1)));
}

#[test]
async fn rows_are_deleted_by_their_key() {
    let sim = start_v3().await;
    let mut c = sql(&sim).await;
    // The FE only stores the predicate, so it reports no affected rows.
    assert_eq!(said(&mut c, "DELETE FROM d.s WHERE q <= 4 AND k = 1").await.0, 0);
    c.execute("DELETE FROM d.s WHERE q <= 4").await.unwrap();
    assert_eq!(rows(&mut c, "SELECT q FROM d.s").await, [[Some("9".to_owned())]]);
    assert_eq!(rows(&mut c, "SELECT COUNT(*) FROM d.s").await, [[Some("1".to_owned())]]);
}
