//! A Doris table takes loads, but the statements that check its columns fail or hang.

use millstream_tests::doris::{Fault, Op};
use millstream_tests::rig::Rig;

use super::statement_proxy::{EVERY_KIND, StatementProxy};
use super::two_tables::{Recovery as _, on_mariadb};

fn start(adjust: impl FnOnce(&mut Rig)) -> Option<(Rig, StatementProxy)> {
    let (mut rig, proxy) = (on_mariadb()?, StatementProxy::default());
    let doris = rig.cluster.sql_addr.rsplit(':').next().unwrap().parse().unwrap();
    rig.edits.push((rig.cluster.sql_addr.clone(), format!("127.0.0.1:{}", proxy.listen(doris))));
    rig.sink = "retry_quarantined = '1s'".to_owned();
    adjust(&mut rig);
    rig.go_live();
    Some((rig, proxy))
}

/// Breaks every statement that contains `name`.
fn break_statements(rig: &Rig, proxy: &StatementProxy, name: &str, hangs: bool) {
    proxy.watch(&rig.expand(name), Some((EVERY_KIND.to_owned(), hangs)));
}

fn stops_alone_and_resumes(delivery: &str, hangs: bool) {
    let Some((rig, proxy)) = start(|rig| rig.sink += &format!("\ndelivery = '{delivery}'")) else { return };
    break_statements(&rig, &proxy, "`log_$db`.`a`", hangs);
    rig.write(&["a", "b"]);
    let status = rig.quarantined("a", 1).to_string();
    assert!(status.contains("cannot be checked"), "{status}");
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["b"]);
    assert_eq!(rig.query("SELECT id FROM log_$db.a"), ["1", "2"], "rows were committed without a check");
    proxy.watch("", None);
    rig.until("the end of the quarantine", || rig.control(&["wait", "--timeout", "1s"]).exit.success());
    rig.assert_resumed();
}

#[test]
fn a_failing_check_stops_one_target() {
    stops_alone_and_resumes("label", false);
}

#[test]
fn a_hanging_check_stops_one_target() {
    stops_alone_and_resumes("exactly-once", true);
}

#[test]
fn a_table_whose_commit_is_stuck_is_not_checked_again() {
    let Some((rig, proxy)) = start(|_| ()) else { return };
    rig.fault("log_$db.a", Fault::NotMaster { op: Op::Commit, text: Some("an error of a future version".into()) });
    rig.write(&["a", "b"]);
    rig.until("the stuck commit", || rig.table_status("a").to_string().contains("does not take loads"));
    break_statements(&rig, &proxy, "`log_$db`.`a`", true);
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["b"]);
    assert!(rig.table_status("a")["quarantine"][0].is_null());
    proxy.watch("", None);
    rig.clear_faults();
    rig.assert_resumed();
}

#[test]
fn an_idle_table_that_cannot_be_checked_is_not_complete() {
    let Some((rig, proxy)) = start(|_| ()) else { return };
    break_statements(&rig, &proxy, "`log_$db`.`a`", false);
    rig.write(&["b"]);
    rig.assert_blocked("", "cannot be checked");
    rig.assert_exact_after_wait(&["b"]);
    proxy.watch("", None);
    rig.assert_resumed();
}
