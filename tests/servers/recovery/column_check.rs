//! The checks of the columns of a Doris table: what they find, and what happens if they fail or hang.

use millstream_tests::doris::{Fault, Op, Profile, SimOptions};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor};

use super::restores::close_gap;
use super::statement_proxy::{EVERY_KIND, StatementProxy};
use super::two_tables::{Recovery as _, on_mariadb};

fn start(adjust: impl FnOnce(&mut Rig)) -> Option<(Rig, StatementProxy)> {
    let (mut rig, proxy) = (on_mariadb()?, StatementProxy::default());
    let doris = rig.cluster.sql_addr.rsplit(':').next().unwrap().parse().unwrap();
    rig.edits.push((rig.cluster.sql_addr.clone(), format!("127.0.0.1:{}", proxy.listen(doris))));

    adjust(&mut rig);
    rig.go_live();
    Some((rig, proxy))
}

/// Breaks every statement that contains `name`.
fn break_statements(rig: &Rig, proxy: &StatementProxy, name: &str, hangs: bool) {
    proxy.watch(&rig.expand(name), Some((EVERY_KIND.to_owned(), hangs)));
}

/// Writes rows that the history of `a` cannot commit.
fn hold_the_history(rig: &Rig, proxy: &StatementProxy, hangs: bool) {
    break_statements(rig, proxy, "`log_$db`.`a`", hangs);
    rig.write(&["a", "b"]);
    rig.until("the held commit", || rig.table_status("a").to_string().contains("does not take loads"));
}

fn waits_alone_through_an_alter(delivery: &str, hangs: bool) {
    let Some((rig, proxy)) = start(|rig| rig.sink = format!("delivery = '{delivery}'")) else { return };
    hold_the_history(&rig, &proxy, hangs);
    rig.source_sql("ALTER TABLE a ADD w INT");
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["b"]);
    assert_eq!(rig.query("SELECT id FROM log_$db.a"), ["1", "2"], "rows were committed without a check");
    proxy.watch("", None);
    rig.assert_resumed();
}

#[test]
fn a_failing_check_delays_one_table() {
    waits_alone_through_an_alter("label", false);
}

#[test]
fn a_hanging_check_delays_one_table() {
    waits_alone_through_an_alter("exactly-once", true);
}

#[test]
fn a_late_check_prevents_the_commit_of_incomplete_rows() {
    let Some((rig, proxy)) = start(|_| ()) else { return };
    hold_the_history(&rig, &proxy, false);
    rig.query("ALTER TABLE log_$db.a DROP COLUMN v");
    proxy.watch("", None);
    let status = rig.quarantined("a", 1).to_string();
    assert!(status.contains("no incomplete rows were committed"), "{status}");
    assert_eq!(rig.query("SELECT id FROM log_$db.a"), ["1", "2"]);
}

#[test]
fn a_table_whose_commit_and_check_are_stuck_waits_alone() {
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

#[test]
fn a_load_that_a_start_commits_without_its_check_is_compared() {
    let Some((rig, proxy)) = start(|rig| rig.appends = false) else { return };
    break_statements(&rig, &proxy, "`up_$db`.`a`", false);
    rig.query("ALTER TABLE up_$db.a RENAME COLUMN n m");
    rig.write(&["a", "b"]);
    rig.until("the held commit", || rig.table_status("a").to_string().contains("does not take loads"));
    rig.kill();
    rig.query("ALTER TABLE up_$db.a RENAME COLUMN m n");
    proxy.watch("", None);
    rig.launch();
    rig.assert_exact_after_wait(&["a"]);
}

const REPLACED: &str = "a column may have been dropped and added again in Doris";

/// Kills an attached pipeline first, so that no check sees the table without the column.
fn replace_column(rig: &Rig, table: &str, place: &str) {
    rig.kill();
    for change in ["DROP COLUMN n".to_owned(), format!("ADD COLUMN n INT {place}")] {
        rig.sim().sql(&rig.expand(&format!("ALTER TABLE {table} {change}"))).unwrap();
    }
}

#[test]
fn a_column_that_was_dropped_and_added_again_is_filled() {
    for (profile, place) in [(Profile::V4_0, "AFTER id"), (Profile::V2_1, "")] {
        let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
        let Some(rig) = Rig::create_with(server, server::database(), "DO 0", SimOptions::profile(profile)) else {
            return;
        };
        rig.create_tables(&["a", "b"]);
        rig.go_live();
        let history = rig.history("a");

        replace_column(&rig, "up_$db.a", place);
        rig.launch();
        rig.catch_up(&[]);
        assert_eq!(rig.query("SELECT id, n FROM up_$db.a"), ["1 0", "2 0"]);
        assert_eq!(rig.history("a"), history);
        assert_eq!(rig.engine_log().matches(REPLACED).count(), 1);
    }
}

#[test]
fn a_later_statement_of_the_source_does_not_hide_a_replaced_column() {
    for (statement, table) in [("ALTER TABLE a ADD z INT, RENAME COLUMN v TO w", "a"), ("RENAME TABLE a TO c", "c")] {
        let Some(rig) = on_mariadb() else { return };
        rig.go_live();

        replace_column(&rig, "up_$db.a", "");
        rig.source_sql(statement);
        rig.go_live();
        assert_eq!(rig.query(&format!("SELECT id, n FROM up_$db.{table}")), ["1 0", "2 0"], "{statement}");
    }
}

#[test]
fn a_running_pipeline_remembers_the_columns_that_an_alter_does_not_change() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();

    // No check may see the table without the column.
    let mut engine = rig.detach();
    engine.signal("STOP").unwrap();
    replace_column(&rig, "up_$db.a", "");
    engine.signal("CONT").unwrap();
    rig.adopt(engine);
    rig.source_sql("ALTER TABLE a ADD z INT");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id, n FROM up_$db.a"), ["1 0", "2 0"]);
}

#[test]
fn a_history_whose_column_was_dropped_and_added_again_has_a_gap() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();

    replace_column(&rig, "log_$db.a", "");
    rig.launch();
    rig.logs("lacks changes");
    rig.assert_exact_after_wait(&["b"]);
    close_gap(&rig, "a", "--rebuild");
    rig.assert_tables_exact(&["a"]);
}

#[test]
fn columns_of_the_user_and_changes_of_the_source_are_no_replacement() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();

    rig.sim().sql(&rig.expand("ALTER TABLE up_$db.b ADD COLUMN mine INT AFTER id")).unwrap();
    for change in ["DROP n, ADD n INT AFTER id", "CHANGE n v INT, CHANGE v n LONGTEXT"] {
        rig.source_sql(&format!("ALTER TABLE a {change}"));
        rig.catch_up(&[]);
        assert!(!rig.engine_log().contains(REPLACED), "{change}");
    }
}
