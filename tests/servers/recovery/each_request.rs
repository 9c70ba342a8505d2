//! Records the SQL statements that name a table during an operation, and then makes each kind hang or fail, as well as
//! the table's loads and commits. Another table must continue, and the operation must finish without a command once the
//! fault ends.
//!
//! The short variant tries one kind of each operation. Some statements still delay all tables, as the manual says. Those
//! that serve many tables in ordinary replication are left out, and `start_requests` has those of a start.

use std::collections::BTreeSet;
use std::time::Duration;

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Op};
use millstream_tests::rig::Rig;

use super::statement_proxy::StatementProxy;
use super::two_tables::{Recovery as _, on_mariadb};

/// In the statements, `$t` is a name that no other case uses.
struct Operation {
    before: &'static str,
    statements: &'static str,
    /// The IDs in the Doris table afterwards.
    result: &'static [&'static str],
    /// The start of the kind that the short variant tries.
    sample: &'static str,
}

const TABLE: &str = "CREATE TABLE $t LIKE a; INSERT INTO $t SELECT * FROM a";
const SHARDS: &str = "CREATE TABLE $t_1 LIKE a; CREATE TABLE $t_2 LIKE a; INSERT INTO $t_1 SELECT * FROM a";

fn http_faults() -> [Fault; 4] {
    [
        Fault::SlowReply { op: Op::Load, ms: 600_000 },
        Fault::SlowReply { op: Op::Commit, ms: 600_000 },
        Fault::LoadFails { message: "an error of a future version".to_owned() },
        Fault::NotMaster { op: Op::Commit, text: Some("an error of a future version".into()) },
    ]
}

fn assert_other_continues(rig: &Rig) {
    let n = rig.next_number() + 1;
    rig.source_sql(&format!("UPDATE b SET n = {n}"));
    rig.until("the other table", || rig.query("SELECT n FROM up_$db.b WHERE id = 1") == [n.to_string()]);
}

impl Operation {
    /// Returns the name of the case's table.
    fn prepare(&self, rig: &Rig) -> String {
        let letters = String::from_iter(rig.next_number().to_string().bytes().map(|digit| char::from(digit + 49)));
        let table = format!("victim{letters}z");
        rig.source_sql(&self.before.replace("$t", &table));
        rig.catch_up(&[]);
        table
    }

    fn finish(&self, rig: &Rig, table: &str) {
        rig.until("the end of the operation", || rig.control(&["wait", "--timeout", "5s"]).exit.success());
        assert_eq!(rig.query(&format!("SELECT id FROM up_$db.{table}")), self.result);
    }

    /// The kinds of the operation, each with whether a start sends it too.
    fn record(&self, rig: &Rig, proxy: &StatementProxy) -> Vec<(String, bool)> {
        let table = self.prepare(rig);
        proxy.watch(&table, None);
        rig.source_sql(&self.statements.replace("$t", &table));
        self.finish(rig, &table);
        let mut kinds = proxy.watch("ordinary", None);
        // This is the ordinary column check in its form for many tables.
        kinds.retain(|kind| !kind.starts_with("select table_schema as d"));
        rig.write(&["ordinary", "ordinarys_1"]);
        rig.catch_up(&[]);
        let ordinary = proxy.watch("ordinary", None);
        // With an unfinished snapshot, a start also compares the targets with the state.
        rig.expect("pause snapshots", 0, "");
        rig.expect("resync $db.ordinary*", 0, "");
        rig.until("the resync", || {
            ["ordinary", "ordinarys_1"].iter().all(|it| rig.table_status(it)["state"] == "resync")
        });
        rig.source_sql("INSERT INTO gate.closed VALUES (1)");
        rig.launch();
        assert_other_continues(rig);
        let of_start: BTreeSet<_> = proxy.watch("", None);
        rig.source_sql("DELETE FROM gate.closed");
        rig.control(&["resume"]);
        kinds.difference(&ordinary).map(|kind| (kind.clone(), of_start.contains(kind))).collect()
    }

    fn affects_only_its_table(&self) {
        let (Some(mut rig), proxy) = (on_mariadb(), StatementProxy::default()) else { return };
        let doris = rig.cluster.sql_addr.rsplit(':').next().unwrap().parse().unwrap();
        rig.edits.push((rig.cluster.sql_addr.clone(), format!("127.0.0.1:{}", proxy.listen(doris))));
        let source = rig.server.port();
        rig.source_url = rig.source_url.replace(&format!(":{source}"), &format!(":{}", proxy.listen(source)));
        (rig.appends, rig.shard, rig.tail) = (false, "{table}".to_owned(), "[schema]\ndrops = 'follow'".to_owned());
        rig.create_tables(&["ordinary", "ordinarys_1"]);
        rig.source_sql("CREATE DATABASE gate; CREATE TABLE gate.closed (n INT)");
        rig.sink = "retry_quarantined = '1s'".to_owned();
        rig.snapshot = "throttle_query = 'SELECT COUNT(*) FROM gate.closed'".to_owned();
        rig.go_live();
        let (mut kinds, mut hits) = (self.record(&rig, &proxy), 0);
        println!("{kinds:#?}");
        if !is_long() {
            kinds = Vec::from_iter(kinds.into_iter().find(|(kind, _)| kind.starts_with(self.sample)));
        }
        for ((kind, is_of_start), hangs) in kinds.iter().flat_map(|kind| [(kind, true), (kind, false)]) {
            let table = self.prepare(&rig);
            println!("{table}: {kind}, hangs: {hangs}");
            proxy.watch(&table, Some((kind.clone(), hangs)));
            rig.source_sql(&self.statements.replace("$t", &table));
            let is_complete = || rig.control(&["wait", "--timeout", "500ms"]).exit.success();
            rig.until("the statement", || proxy.was_hit() || is_complete());
            hits += u32::from(proxy.was_hit());
            assert_other_continues(&rig);
            let is_named = |it: &serde_json::Value| {
                it["table"].as_str().unwrap().contains(&table) && (it["state"] != "live" || it["reason"].is_string())
            };
            rig.until("its status", || {
                rig.status()["tables"].as_array().unwrap().iter().any(is_named) || is_complete()
            });
            if !is_of_start {
                rig.launch();
                assert_other_continues(&rig);
            }
            proxy.watch("", None);
            self.finish(&rig, &table);
        }
        assert!(hits >= 2);
        for fault in http_faults().into_iter().filter(|_| is_long()) {
            let table = self.prepare(&rig);
            println!("{table}: {fault:?}");
            rig.fault(&table, fault);
            rig.source_sql(&self.statements.replace("$t", &table));
            (0..2).for_each(|_| assert_other_continues(&rig));
            rig.launch();
            assert_other_continues(&rig);
            rig.clear_faults();
            rig.sim().advance(Duration::from_secs(600));
            self.finish(&rig, &table);
        }
    }
}

#[test]
fn new_table() {
    Operation { before: "DO 0", statements: TABLE, result: &["1", "2"], sample: "create table" }
        .affects_only_its_table();
}

#[test]
fn renamed_shard() {
    Operation { before: SHARDS, statements: "RENAME TABLE $t_1 TO $t_3", result: &["1", "2"], sample: "insert into" }
        .affects_only_its_table();
}

#[test(long)]
fn dropped_table() {
    Operation { before: TABLE, statements: "DROP TABLE $t", result: &[], sample: "" }.affects_only_its_table();
}

#[test(long)]
fn added_column() {
    let statements = "ALTER TABLE $t ADD w INT; DELETE FROM $t WHERE id = 1";
    Operation { before: TABLE, statements, result: &["2"], sample: "" }.affects_only_its_table();
}

#[test]
fn two_alters_with_xa_between_them() {
    let statements = "ALTER TABLE $t ADD w INT; XA START '$t'; DELETE FROM $t WHERE id = 1; XA END '$t'; XA PREPARE '$t'; \
    XA COMMIT '$t'; ALTER TABLE $t RENAME COLUMN w TO x; INSERT INTO $t (id) VALUES (3)";
    Operation { before: TABLE, statements, result: &["2", "3"], sample: "alter table" }.affects_only_its_table();
}

#[test(long)]
fn truncated_table() {
    Operation { before: TABLE, statements: "TRUNCATE $t", result: &[], sample: "" }.affects_only_its_table();
}

#[test(long)]
fn rebuilt_table() {
    let statements = "SET sql_mode = ''; ALTER TABLE $t MODIFY id BIGINT; DELETE FROM $t WHERE id = 1";
    Operation { before: TABLE, statements, result: &["2"], sample: "" }.affects_only_its_table();
}

#[test(long)]
fn copied_table() {
    let statements = "ALTER TABLE $t MODIFY id BIGINT; DELETE FROM $t WHERE id = 1";
    Operation { before: TABLE, statements, result: &["2"], sample: "" }.affects_only_its_table();
}

/// The stream needs the table's definition from the catalog.
#[test(long)]
fn replaced_key() {
    let statements = "ALTER TABLE $t DROP PRIMARY KEY, ADD PRIMARY KEY (n, id); DELETE FROM $t WHERE id = 1";
    Operation { before: TABLE, statements, result: &["2"], sample: "" }.affects_only_its_table();
}
