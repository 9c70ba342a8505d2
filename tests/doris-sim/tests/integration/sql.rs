//! The SQL port, through the project's own MySQL client.

use crate::client::*;
use millstream_doris_sim::{DorisSim, Fault, Knob, SimOptions};
use millstream_wire::{ConnectOptions, Connection, SslMode, Value};
use std::time::Duration;

fn text(s: &str) -> Option<String> {
    Some(s.to_owned())
}

/// Loads ten rows into `d.a`, with keys from 10 down to 1. `v` is NULL where the key is a multiple of 3.
async fn fill(sim: &DorisSim) {
    tables(sim);
    let body: String = (1..=10)
        .rev()
        .map(|k| if k % 3 == 0 { format!("{{\"k\":{k}}}\n") } else { format!("{{\"k\":{k},\"v\":\"v{}\"}}\n", k % 4) })
        .collect();
    let r = load(sim, "d.a", &[("columns", "k,v")], &body).await;
    assert_eq!(r.field("Status"), "Success", "{}", r.body);
}

#[test]
async fn selects_filter_order_and_count() {
    let sim = start().await;
    fill(&sim).await;
    let mut c = sql(&sim).await;
    for (statement, want) in [
        ("SELECT k FROM d.a", "10 9 8 7 6 5 4 3 2 1"),
        ("SELECT k FROM `d`.`a` ORDER BY k", "1 2 3 4 5 6 7 8 9 10"),
        ("select k from d.a where k >= 3 and k < 7 order by k desc", "6 5 4 3"),
        ("SELECT k FROM d.a WHERE k BETWEEN 4 AND '5' ORDER BY k", "4 5"),
        ("SELECT k FROM d.a WHERE (k > 1 AND k <= 2)", "2"),
        ("SELECT k FROM d.a WHERE v IS NULL ORDER BY k LIMIT 2", "3 6"),
        ("SELECT k FROM d.a WHERE v IS NOT NULL AND v <> 'v1' ORDER BY k", "2 4 7 8 10"),
        ("SELECT k FROM d.a WHERE v LIKE 'v%' AND k IN (1, 2, 3) ORDER BY k", "1 2"),
        ("SELECT v, k FROM d.a WHERE k < 4 ORDER BY v DESC, k", "v2,2 v1,1 NULL,3"),
        ("SELECT COUNT(*) FROM d.a", "10"),
        ("SELECT COUNT(1) AS n FROM d.a WHERE k = 99", "0"),
        ("SELECT COUNT(v), MIN(k), MAX(k), COUNT(*) FROM d.a WHERE k <> -1", "7,1,10,10"),
        ("SELECT MAX(k) FROM d.a WHERE k > 100", "NULL"),
        ("SELECT 1 FROM d.a WHERE k >= 5 LIMIT 1", "1"),
        ("SELECT 1, 'x', NULL, version(), @@version, @@autocommit", "1,x,NULL,5.7.99,5.7.99,1"),
        ("SELECT `k` FROM d.a WHERE v = NULL", ""),
        ("SELECT * FROM d.a WHERE k = 1;", "1,v1"),
        ("SELECT k FROM d.a WHERE k = -5", ""),
    ] {
        let got = rows(&mut c, statement).await;
        let shown: Vec<String> = got
            .iter()
            .map(|r| r.iter().map(|v| v.clone().unwrap_or_else(|| "NULL".into())).collect::<Vec<_>>().join(","))
            .collect();
        assert_eq!(shown.join(" "), want, "{statement}");
    }
}

#[test]
async fn unsupported_sql_is_named_in_the_error() {
    let sim = start().await;
    fill(&sim).await;
    let mut c = sql(&sim).await;
    for (statement, want) in [
        ("INSERT INTO d.a VALUES (1, now())", "in the place of a literal"),
        ("ALTER TABLE d.a ADD ROLLUP r (k)", "in: ALTER TABLE d.a ADD ROLLUP r (k)"),
        ("SELECT k FROM d.a GROUP BY k HAVING k > 1", "the simulator does not know what"),
        ("SELECT group_concat(v) FROM d.a", "the simulator does not know group_concat()"),
        ("SELECT k FROM d.a x JOIN d.u y ON x.k = y.k", "the simulator does not know what"),
        ("SELECT nope FROM d.a", "Unknown column 'nope' in 'table list' in PROJECT clause(line 1, pos 7)"),
        ("SELECT k FROM d.nope", "Table [nope] does not exist in database [d].(line 1, pos 14)"),
        ("SELECT k FROM nope.a", "Database [nope] does not exist.(line 1, pos 14)"),
        ("SELECT k FROM a", "Current database is not set."),
        ("SHOW PROC '/'", "the simulator does not know SHOW PROC"),
        ("EXPLAIN SELECT k FROM d.a", "the simulator does not show plans"),
        ("SHOW TRANSACTION FROM d WHERE ID = 5", "transaction with id 5 does not exist"),
        ("SET no_such = 1", "Unknown system variable 'no_such'"),
        ("SET version = '8'", "is a GLOBAL variable and should be set with SET GLOBAL"),
        ("SET license = 'x'", "is a read only variable"),
        ("CREATE DATABASE d", "database exists"),
        ("DROP TABLE d.zz", "Unknown table 'zz' in d"),
        ("USE zz", "Unknown database 'zz'"),
        ("SELECT 'open", "an open quote"),
        ("", "the simulator does not know a statement that ends without"),
    ] {
        let got = refusal(&mut c, statement).await;
        assert!(got.contains(want), "{statement}: {got}");
    }
    c.ping().await.unwrap();
    assert_eq!(rows(&mut c, "SELECT COUNT(*) FROM d.a").await, [[text("10")]]);
}

#[test]
async fn a_table_of_many_types_is_made_again_from_its_definition() {
    let sim = start().await;
    let mut c = sql(&sim).await;
    assert!(sim.tables("d").is_empty());
    let all = "CREATE TABLE IF NOT EXISTS `d`.`all-1` (`k2` DECIMAL(38,10) NOT NULL, `k1` DATETIME(6) NOT NULL, \
        `k3` VARCHAR(65533), `b` BOOLEAN, `l` LARGEINT, `f` FLOAT, `s` STRING DEFAULT 'a b' COMMENT \"it's\", \
        `at` DATETIME DEFAULT CURRENT_TIMESTAMP) ENGINE=OLAP UNIQUE KEY(`k2`, `k1`, `k3`) COMMENT 'c' \
        DISTRIBUTED BY HASH(`k2`) BUCKETS AUTO PROPERTIES(\"replication_num\" = \"1\", \
        \"enable_unique_key_merge_on_write\"=\"true\", \"light_schema_change\"=\"true\", \
        \"function_column.sequence_type\"=\"bigint\")";
    c.execute(all).await.unwrap();
    c.execute(all).await.unwrap();
    assert!(refusal(&mut c, &all.replace("IF NOT EXISTS ", "")).await.contains("already exists"));
    let described = rows(&mut c, "DESC d.`all-1`").await;
    assert_eq!(described[0], [text("k2"), text("decimal(38,10)"), text("No"), text("true"), None, text("")]);
    assert_eq!(described[6], [text("s"), text("text"), text("Yes"), text("false"), text("a b"), text("NONE")]);
    assert_eq!(described.len(), 8);
    let full = rows(&mut c, "SHOW FULL COLUMNS FROM `all-1` FROM d").await;
    assert_eq!((full[6][8].as_deref(), full[0][4].as_deref()), (Some("it's"), Some("YES")));
    // What SHOW CREATE TABLE prints makes the same table.
    let printed = rows(&mut c, "SHOW CREATE TABLE d.`all-1`").await[0][1].clone().unwrap();
    let first = sim.schema("d", "all-1").unwrap();
    c.execute("DROP TABLE d.`all-1`").await.unwrap();
    c.execute("USE d").await.unwrap();
    c.execute(&printed).await.unwrap();
    let second = sim.schema("d", "all-1").unwrap();
    assert_eq!(first.columns, second.columns);
    assert_eq!((first.keys, &first.distribution, first.buckets), (second.keys, &second.distribution, second.buckets));
    assert_eq!(second.property("function_column.sequence_type"), Some("bigint"));
    assert_eq!(rows(&mut c, "SHOW CREATE TABLE `all-1`").await[0][1].as_deref(), Some(printed.as_str()));
}

#[test]
async fn hidden_columns_show_when_asked_for() {
    let sim = start().await;
    tables(&sim);
    let body = line(1, "a", 5, false) + &line(2, "", 6, true);
    load(&sim, "d.u", &[("columns", U)], &body).await;
    let mut c = sql(&sim).await;
    assert_eq!(rows(&mut c, "SELECT * FROM d.u").await, [[text("1"), text("a"), text("7")]]);
    assert_eq!(
        rows(&mut c, "SELECT __DORIS_DELETE_SIGN__, __DORIS_SEQUENCE_COL__ FROM d.u").await,
        [["0", "5"].map(text)]
    );
    c.execute("SET show_hidden_columns = true").await.unwrap();
    let names: Vec<String> = rows(&mut c, "DESC d.u").await.into_iter().map(|r| r[0].clone().unwrap()).collect();
    assert_eq!(names, ["k", "v", "n", "__DORIS_DELETE_SIGN__", "__DORIS_VERSION_COL__", "__DORIS_SEQUENCE_COL__"]);
    assert_eq!(
        rows(&mut c, "SELECT * FROM d.u ORDER BY k").await,
        [["1", "a", "7", "0", "2", "5"].map(text), ["2", "", "7", "1", "2", "6"].map(text),]
    );
    assert_eq!(rows(&mut c, "SELECT MAX(__DORIS_SEQUENCE_COL__) FROM d.u").await, [[text("6")]]);
    assert_eq!(rows(&mut c, "SELECT COUNT(*) FROM d.u").await, [[text("2")]]);
    c.execute("SET show_hidden_columns = false").await.unwrap();
    assert_eq!(rows(&mut c, "SELECT COUNT(*) FROM d.u").await, [[text("1")]]);
    // `show_hidden_columns` does not affect other sessions.
    let mut other = sql(&sim).await;
    assert_eq!(rows(&mut other, "SELECT COUNT(*) FROM d.u").await, [[text("1")]]);
}

#[test]
async fn show_statements_describe_the_cluster() {
    let sim = start_with(SimOptions { be_ports: vec![0, 0], ..options() }).await;
    tables(&sim);
    let mut c = sql(&sim).await;
    c.execute("CREATE DATABASE IF NOT EXISTS d").await.unwrap();
    c.execute("CREATE DATABASE `e-2`").await.unwrap();
    let names = |rows: Vec<Vec<Option<String>>>| rows.into_iter().map(|r| r[0].clone().unwrap()).collect::<Vec<_>>();
    assert_eq!(
        names(rows(&mut c, "SHOW DATABASES").await),
        ["__internal_schema", "d", "e-2", "information_schema", "mysql"]
    );
    assert_eq!(names(rows(&mut c, "SHOW TABLES FROM d LIKE 'u%'").await), ["u"]);
    let set = c.query_all("SHOW TABLES FROM d").await.unwrap();
    assert_eq!(set.columns(), ["Tables_in_d"]);
    c.execute("USE d").await.unwrap();
    assert_eq!(names(rows(&mut c, "SHOW TABLES").await), ["a", "u"]);
    let backends = c.query_all("SHOW BACKENDS").await.unwrap();
    assert_eq!(backends.len(), 2);
    assert_eq!(backends.text(1, "HttpPort"), Some(sim.be_addrs()[1].port().to_string().as_str()));
    assert_eq!(backends.text(1, "Alive"), Some("true"));
    assert_eq!(c.query_all("SHOW FRONTENDS").await.unwrap().text(0, "IsMaster"), Some("true"));
    let config = c.query_all("ADMIN SHOW FRONTEND CONFIG LIKE 'label_num_threshold'").await.unwrap();
    assert_eq!((config.len(), config.text(0, "Value")), (1, Some("2000")));
    let config = c.query_all("ADMIN SHOW FRONTEND CONFIG LIKE '%label_keep_max_second'").await.unwrap();
    assert_eq!((config.len(), config.text(1, "Value")), (2, Some("43200")));
    let none = c.query_all("SHOW ALTER TABLE COLUMN FROM d WHERE TableName='u' ORDER BY CreateTime DESC LIMIT 1").await;
    let none = none.unwrap();
    assert!(none.is_empty() && none.column("State").is_some());
    let q = "SELECT TABLE_NAME, TABLE_ROWS FROM information_schema.tables WHERE TABLE_SCHEMA = 'd' ORDER BY TABLE_NAME";
    assert_eq!(rows(&mut c, q).await, [["a", "0"].map(text), ["u", "0"].map(text)]);
    let q = "SELECT column_name, data_type, column_type, is_nullable, column_key, character_maximum_length \
             FROM information_schema.columns WHERE table_schema = 'd' AND table_name = 'u' ORDER BY ordinal_position";
    let got = rows(&mut c, q).await;
    assert_eq!(got[0], [text("k"), text("bigint"), text("bigint(20)"), text("NO"), text("UNI"), None]);
    assert_eq!(got[1], ["v", "varchar", "varchar(8)", "YES", "", "8"].map(text));
    assert_eq!(
        rows(&mut c, "SHOW VARIABLES LIKE 'lower_case_table_names'").await,
        [["lower_case_table_names", "0", "0", "0"].map(text)]
    );
    c.execute("DROP DATABASE IF EXISTS `e-2` FORCE").await.unwrap();
    assert_eq!(names(rows(&mut c, "SHOW DATABASES LIKE 'e%'").await), Vec::<String>::new());
}

#[test]
async fn transactions_are_shown_by_label_prefix_and_id() {
    let sim = start().await;
    tables(&sim);
    for label in ["ms1_a", "ms1_b", "ms1xc"] {
        load(&sim, "d.a", &[("label", label), ("two_phase_commit", "true")], "{\"k\":1}\n").await;
    }
    sim.sql("DROP TABLE d.u").unwrap();
    let mut c = sql(&sim).await;
    let set = c.query_all("SHOW TRANSACTION FROM d WHERE LABEL LIKE 'ms1\\_%'").await.unwrap();
    let want = "TransactionId Label Coordinator TransactionStatus LoadJobSourceType PrepareTime PreCommitTime CommitTime \
                PublishTime FinishTime Reason ErrorReplicasCount ListenerId TimeoutMs ErrMsg";
    assert_eq!(set.columns().join(" "), want);
    assert_eq!(set.len(), 2);
    assert_eq!(set.text(0, "TimeoutMs"), Some("600000"));
    assert_eq!(set.text(0, "CommitTime"), None);
    assert_eq!(set.text(0, "PreCommitTime").map(str::len), Some("2026-01-01 00:00:00".len()));
    let id = set.text(1, "TransactionId").unwrap().to_owned();
    finish(&sim, "d", &id, "abort").await;
    let set = c.query_all(&format!("SHOW TRANSACTION FROM `d` WHERE ID = {id}")).await.unwrap();
    assert_eq!((set.text(0, "TransactionStatus"), set.text(0, "Reason")), (Some("ABORTED"), Some("User Abort")));
    let none = refusal(&mut c, "SHOW TRANSACTION FROM d WHERE LABEL = 'zz'").await;
    assert!(none.contains("transaction with label zz does not exist"), "{none}");
    let status = refusal(&mut c, "SHOW TRANSACTION FROM d WHERE STATUS = 'precommitted'").await;
    assert!(status.contains("Where clause should looks like one of them: id = 123"), "{status}");
}

#[test]
async fn prepared_statements_and_databases_at_login() {
    let sim = start().await;
    fill(&sim).await;
    let addr = sim.sql_addr();
    let options = ConnectOptions::tcp(addr.ip().to_string(), addr.port())
        .user(format!("{}#group", sim.user()))
        .password(sim.password())
        .database("d")
        .ssl_mode(SslMode::Preferred)
        .connect_timeout(Duration::from_secs(120));
    let mut c = Connection::connect(&options).await.unwrap();
    assert_eq!(c.server_version(), "5.7.99");
    assert_eq!(rows(&mut c, "SELECT database()").await, [[text("d")]]);
    let statement = c.prepare("SELECT k, v FROM a WHERE k >= ? AND k < ? ORDER BY k").await.unwrap();
    for (low, want) in [(7i64, 2), (1, 8)] {
        let mut got = c.execute_statement(&statement, &[Value::Int(low), Value::Bytes(b"9")]).await.unwrap();
        let mut n = 0;
        while let Some(row) = got.next().await.unwrap() {
            drop(row);
            n += 1;
        }
        assert_eq!(n, want);
    }
    c.close_statement(statement).await.unwrap();
    let wrong = ConnectOptions::tcp(addr.ip().to_string(), addr.port())
        .user(sim.user())
        .password("wrong")
        .ssl_mode(SslMode::Disabled);
    let error = Connection::connect(&wrong).await.map(drop).unwrap_err().to_string();
    assert!(error.contains("Access denied for user 'root@127.0.0.1'"), "{error}");
}

#[test]
async fn large_result_is_a_consistent_snapshot() {
    let sim = start().await;
    tables(&sim);
    let body: String = (0..50_000).map(|k| line(k, "x", 1, false)).collect();
    let r = load(&sim, "d.u", &[("columns", U)], &body).await;
    assert_eq!(r.field("Status"), "Success", "{}", r.body);
    let mut c = sql(&sim).await;
    let mut got = c.query("SELECT * FROM d.u ORDER BY k").await.unwrap();
    got.next().await.unwrap().unwrap();
    // Every row is deleted while the result is being read.
    let body: String = (0..50_000).map(|k| line(k, "", 2, true)).collect();
    load(&sim, "d.u", &[("columns", U)], &body).await;
    assert_eq!(sim.row_count("d", "u"), 0);
    let mut n = 1;
    while got.next().await.unwrap().is_some() {
        n += 1;
    }
    assert_eq!(n, 50_000);
    assert_eq!(rows(&mut c, "SELECT COUNT(*) FROM d.u").await, [[text("0")]]);
}

#[test]
async fn a_late_delete_wins_over_a_newer_row_and_a_marker_only_over_older_ones() {
    let sim = start().await;
    for statement in [
        "CREATE DATABASE m",
        "CREATE TABLE m.t (k INT) UNIQUE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1 \
         PROPERTIES ('replication_num' = '1', 'function_column.sequence_type' = 'bigint')",
    ] {
        sim.sql(statement).unwrap();
    }
    let write = |rows: &str| {
        sim.sql(&format!("INSERT INTO m.t (k, __DORIS_DELETE_SIGN__, __DORIS_SEQUENCE_COL__) VALUES {rows}")).unwrap();
        sim.rows("m", "t").concat()
    };
    write("(1, 1, 5), (2, 1, 5), (3, 0, 9)");
    assert_eq!(write("(1, 0, 4), (2, 0, 6), (3, 1, 5)"), [text("2"), text("3")]);

    sim.set(Knob::once(Fault::SlowDelete { ms: 3_600_000 }));
    let mut c = sql(&sim).await;
    let newer = async {
        while sim.knobs_fired() == 0 {
            tokio::task::yield_now().await;
        }
        write("(2, 0, 100), (4, 0, 100)");
        sim.advance(Duration::from_secs(3601));
    };
    tokio::join!(c.execute("DELETE FROM m.t WHERE k <> 3"), newer).0.unwrap();
    assert_eq!(sim.rows("m", "t").concat(), [text("3"), text("4")]);
}
