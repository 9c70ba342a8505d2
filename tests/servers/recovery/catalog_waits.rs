//! The source does not answer a catalog query about one table, which the stream needs for a statement.

use millstream_tests::rig::{Rig, assert_says};

use super::statement_proxy::StatementProxy;
use super::two_tables::{Recovery as _, on_mariadb, variants};

const LOOKUP: &str = "select from information_schema tables where table_schema x and table_name x";

/// A running pipeline with the further table `victim`, whose rows refer to those of `a`.
fn start() -> Option<(Rig, StatementProxy)> {
    let (mut rig, proxy) = (on_mariadb()?, StatementProxy::default());
    let source = rig.server.port();
    rig.source_url = rig.source_url.replace(&format!(":{source}"), &format!(":{}", proxy.listen(source)));
    rig.source_sql("CREATE TABLE victim LIKE a; INSERT INTO victim VALUES (1, 1, 'x'), (2, 2, 'x')");
    rig.go_live();
    rig.catch_up(&[]);
    Some((rig, proxy))
}

#[track_caller]
fn assert_b_continues(rig: &Rig) {
    rig.write(&["b"]);
    rig.assert_exact_after_wait(&["b"]);
}

#[test]
fn table_is_parked_while_its_statement_lacks_an_answer() {
    for hangs in variants([false, true]) {
        let Some((rig, proxy)) = start() else { return };

        proxy.watch("victim", Some((LOOKUP.to_owned(), hangs)));
        rig.source_sql("ALTER TABLE victim ADD w VARCHAR(9) CHARACTER SET latin1");
        rig.write(&["victim"]);
        assert_b_continues(&rig);
        assert!(proxy.was_hit());
        assert_says(&rig.table_status("victim")["reason"].to_string(), &["it has to catch up", "catalog"]);
        proxy.watch("", None);
        rig.assert_exact_after_wait(&["victim"]);
        assert_eq!(rig.query("SELECT id FROM log_$db.victim WHERE _ms_op = 'r'"), ["1", "2"]);
        assert!(!rig.engine_log().contains("restarting"), "{}", rig.engine_log());
    }
}

#[test]
fn other_tables_do_not_wait_for_the_collation_of_a_new_key() {
    let Some((rig, proxy)) = start() else { return };
    proxy.watch("as pads", Some((super::statement_proxy::EVERY_KIND.to_owned(), true)));
    rig.source_sql_with_scan("ALTER TABLE victim MODIFY id VARCHAR(9) COLLATE utf8mb4_unicode_ci");
    assert_b_continues(&rig);
    assert!(proxy.was_hit());
    rig.until("the wait", || {
        rig.table_status("victim")["waiting_for"]["reason"] == "the source to answer a catalog query"
    });
    assert_says(&rig.status_text(), &["2 live, 1 delayed"]);
    proxy.watch("", None);
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["victim"]);
    assert!(!rig.engine_log().contains("restarting"), "{}", rig.engine_log());
}

/// MySQL blocks a host after `max_connect_errors` abandoned logins in a row.
#[test]
fn tables_that_are_parked_at_once_abandon_no_login() {
    let Some((rig, proxy)) = start() else { return };
    let each = |sql: &str| String::from_iter((0..10).map(|n| sql.replace("$t", &format!("t{n}"))));
    rig.source_sql(&each("CREATE TABLE $t LIKE a;"));
    rig.catch_up(&[]);
    // The first statement uses up the waiting time of all tables.
    proxy.watch("victim", Some((LOOKUP.to_owned(), true)));
    let alter = "ALTER TABLE $t ADD w VARCHAR(9) CHARACTER SET latin1;";
    rig.source_sql(&(alter.replace("$t", "victim") + &each(alter)));
    assert_b_continues(&rig);
    assert!(rig.engine_log().matches("table delayed").count() > 1, "{}", rig.engine_log());
    // A login may be under way when a wait or a catch-up ends.
    assert!(proxy.abandoned_logins() <= 2, "{}", proxy.abandoned_logins());
    proxy.watch("", None);
    rig.assert_exact_after_wait(&["victim"]);
}

#[test]
fn cascades_are_applied_although_the_foreign_key_is_read_late() {
    for (hangs, restarts) in variants([(false, true), (false, false), (true, false)]) {
        let Some((rig, proxy)) = start() else { return };
        proxy.watch("victim", Some(("show create table".to_owned(), hangs)));
        rig.source_sql("ALTER TABLE victim ADD FOREIGN KEY (n) REFERENCES a (id) ON DELETE CASCADE");
        rig.source_sql("DELETE FROM a WHERE id = 1");
        rig.assert_exact_after_wait(&["a"]);
        rig.assert_blocked("$db.victim", "foreign key");
        assert_says(&rig.table_status("victim")["reason"].to_string(), &["foreign keys cannot be read"]);
        assert!(!rig.engine_log().contains("restarting"), "{}", rig.engine_log());
        if restarts {
            rig.kill();
        }
        proxy.watch("", None);
        if restarts {
            rig.launch();
        }
        rig.catch_up(&[]);
        assert_eq!(rig.query("SELECT id FROM up_$db.victim"), ["2"]);
    }
}

#[test]
fn failed_query_about_a_new_table_is_reported_with_its_cause() {
    let Some((rig, proxy)) = start() else { return };
    proxy.watch("newcomer", None);
    rig.source_sql("CREATE TABLE newcomer LIKE a");
    rig.catch_up(&[]);

    let kinds = proxy.watch("", None);
    let columns = kinds.into_iter().find(|kind| kind.contains("column_name")).unwrap();
    proxy.watch("latecomer", Some((columns, false)));
    rig.source_sql("CREATE TABLE latecomer LIKE a");
    rig.logs("an error of a future version");
    assert_b_continues(&rig);
}
