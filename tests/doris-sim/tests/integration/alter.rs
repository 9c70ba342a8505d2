//! ALTER TABLE and other table operations in each release.

use crate::client::*;
use millstream_doris_sim::{DorisSim, Fault, Knob, Profile, SimOptions};
use std::time::Duration;

const RELEASES: [Profile; 3] = [Profile::V2_1, Profile::V3_0, Profile::V4_0];
const LIGHT: &str = "FINISHED";
const HEAVY: &str = "PENDING";
/// The error that Doris 3.0 returns after renaming a column of a table with a hidden sequence column.
const NO_MAP: &str = "Unexpected exception: Cannot invoke \"String.equalsIgnoreCase(String)\" because the return value of \
                      \"org.apache.doris.catalog.OlapTable.getSequenceMapCol()\" is null";

/// Runs a statement, and strips the common prefix from its error.
fn said(sim: &DorisSim, statement: &str) -> Result<Vec<Vec<Option<String>>>, String> {
    let strip =
        |text: String| text.strip_prefix("errCode = 2, detailMessage = ").map_or_else(|| text.clone(), str::to_owned);
    sim.sql(statement).map_err(strip)
}

/// The newest job of a table: its state, transaction, schema version and reason.
fn job(sim: &DorisSim, table: &str) -> [String; 4] {
    let jobs = format!("SHOW ALTER TABLE COLUMN FROM d WHERE TableName = '{table}' ORDER BY CreateTime DESC LIMIT 1");
    let jobs = sim.sql(&jobs).unwrap();
    let text = |i: usize| jobs.first().and_then(|job| job[i].clone()).unwrap_or_default();
    [text(9), text(8), text(7).split(':').next().unwrap().to_owned(), text(10)]
}

async fn state(sim: &DorisSim, table: &str, wanted: &str) {
    for _ in 0..1000 {
        if job(sim, table)[0] == wanted {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{:?} is not {wanted}", job(sim, table));
}

fn columns(sim: &DorisSim, table: &str) -> String {
    let rows = sim.sql(&format!("DESC d.{table}")).unwrap();
    let column = |row: &Vec<Option<String>>| format!("{} {}", row[0].as_ref().unwrap(), row[1].as_ref().unwrap());
    rows.iter().map(column).collect::<Vec<_>>().join(", ").to_lowercase()
}

#[test]
async fn every_clause_is_light_or_heavy_or_refused() {
    for (i, release) in RELEASES.into_iter().enumerate() {
        let sim = start_with(SimOptions::profile(release)).await;
        for (clause, wanted) in [
            ("ADD COLUMN x INT NULL", [LIGHT; 3]),
            ("ADD COLUMN x INT NULL AFTER i, DROP COLUMN c", [LIGHT; 3]),
            ("ADD COLUMN (x INT NULL, y STRING NULL)", [LIGHT; 3]),
            ("ADD COLUMN x INT NOT NULL", ["Field 'x' doesn't have a default value"; 3]),
            ("ADD COLUMN x INT NOT NULL DEFAULT '0'", [LIGHT; 3]),
            (
                "ADD COLUMN x INT NOT NULL DEFAULT 0",
                [
                    "ParseException, msg: \nmismatched input 'COLUMN' expecting {'.', 'ADD', '-'}(line 1, pos 20)\n",
                    LIGHT,
                    LIGHT,
                ],
            ),
            ("ADD COLUMN I INT NULL", ["Can not add column which already exists in base table: I"; 3]),
            (
                "ADD COLUMN x INT NULL FIRST",
                ["Table d.t check failed", "Table d.t check failed", "Can't add value column x as First column"],
            ),
            ("ADD COLUMN x INT NULL AFTER y", ["Column[y] does not found"; 3]),
            ("ADD COLUMN x INT KEY DEFAULT '0'", [HEAVY; 3]),
            ("ADD COLUMN x INT NULL, MODIFY COLUMN i BIGINT NULL", [HEAVY; 3]),
            ("ADD COLUMN x INT NULL, RENAME u", ["Alter operation RENAME conflicts with operation SCHEMA_CHANGE"; 3]),
            (
                "DROP COLUMN k2",
                [
                    "Can not drop key column in Unique data model table",
                    "Can not drop key column in Unique data model table",
                    "Can not drop key column k2 in unique data model table",
                ],
            ),
            ("DROP COLUMN x", ["Column does not exists: x"; 3]),
            ("DROP COLUMN __DORIS_SEQUENCE_COL__", [LIGHT, LIGHT, "Do not support drop hidden column"]),
            ("MODIFY COLUMN c VARCHAR(40) NULL", [LIGHT; 3]),
            ("MODIFY COLUMN c VARCHAR(40) NULL AFTER k2", [HEAVY; 3]),
            (
                "MODIFY COLUMN c VARCHAR(10) NULL",
                [
                    "Cannot shorten string length",
                    "Cannot shorten string length",
                    "Shorten type length is prohibited, srcType=varchar(20), dstType=varchar(10)",
                ],
            ),
            ("MODIFY COLUMN c INT NULL", [HEAVY; 3]),
            ("MODIFY COLUMN i INT NULL", [HEAVY, "Nothing is changed. please check your alter stmt.", HEAVY]),
            ("MODIFY COLUMN i VARCHAR(20) NULL", [HEAVY; 3]),
            ("MODIFY COLUMN i TINYINT NULL", ["Can not change INT to TINYINT"; 3]),
            ("MODIFY COLUMN i INT NOT NULL", ["Can not change from nullable to non-nullable"; 3]),
            ("MODIFY COLUMN i INT NULL DEFAULT '1'", ["Can not change default value"; 3]),
            ("MODIFY COLUMN x INT NULL", ["Column[x] does not exists"; 3]),
            ("MODIFY COLUMN k2 VARCHAR(40) KEY NOT NULL", [HEAVY, LIGHT, LIGHT]),
            (
                "MODIFY COLUMN k2 VARCHAR(40) NOT NULL",
                ["Can not change aggregation type", "Can not change aggregation type", LIGHT],
            ),
            ("MODIFY COLUMN id LARGEINT KEY NOT NULL", ["Can not modify distribution column[id]. index[t]"; 3]),
            ("MODIFY COLUMN i COMMENT 'x'", [""; 3]),
            ("MODIFY COMMENT 'x'", [""; 3]),
            ("ORDER BY (id, k2, c, i)", [HEAVY; 3]),
            ("ORDER BY (id, k2, i, c)", ["Nothing is changed. please check your alter stmt."; 3]),
            ("ORDER BY (id, k2, c)", ["Reorder stmt should contains all columns"; 3]),
            ("RENAME COLUMN i i9", ["", NO_MAP, ""]),
            ("RENAME COLUMN i I", ["Same column name"; 3]),
            ("RENAME COLUMN i c", ["Column name[c] is already used"; 3]),
            ("RENAME t", ["Same table name"; 3]),
            (
                "SET (\"enable_unique_key_merge_on_write\"=\"false\")",
                ["Can not change UNIQUE KEY to Merge-On-Write mode"; 3],
            ),
            ("SET (\"x\"=\"1\")", ["Unknown table property: [x]"; 3]),
        ] {
            sim.sql("DROP TABLE IF EXISTS d.t FORCE").unwrap();
            sim.sql(
                "CREATE TABLE d.t (id BIGINT NOT NULL, k2 VARCHAR(20) NOT NULL, i INT NULL, c VARCHAR(20) NULL) \
                 UNIQUE KEY(id, k2) DISTRIBUTED BY HASH(id) BUCKETS 1 PROPERTIES(\"replication_num\"=\"1\", \
                 \"function_column.sequence_type\"=\"bigint\")",
            )
            .unwrap();
            let before = sim.sql("SHOW ALTER TABLE COLUMN FROM d").unwrap().len();
            let got = match said(&sim, &format!("ALTER TABLE d.t {clause}")) {
                Err(text) => text,
                Ok(_) if sim.sql("SHOW ALTER TABLE COLUMN FROM d").unwrap().len() == before => String::new(),
                Ok(_) => job(&sim, "t")[0].clone(),
            };
            assert_eq!(got, wanted[i], "{release:?}: {clause}");
        }
    }
}

/// Pre-commits a load, and returns its transaction ID.
async fn open(sim: &DorisSim, table: &str, label: &str) -> String {
    let r = load(sim, table, &[("label", label), ("two_phase_commit", "true")], "{\"k\":1,\"v\":\"7\"}\n").await;
    assert_eq!(r.field("Status"), "Success", "{}", r.body);
    r.field("TxnId")
}

#[test]
async fn a_heavy_change_waits_for_the_transactions_before_it() {
    let sim = start().await;
    tables(&sim);
    sim.sql("ALTER TABLE d.a ADD COLUMN x INT NULL DEFAULT '5'").unwrap();
    let before = open(&sim, "d.a", "before").await;
    sim.sql("ALTER TABLE d.a MODIFY COLUMN v BIGINT NULL").unwrap();
    assert_eq!(job(&sim, "a")[..3], [HEAVY, "-1", "2"]);
    state(&sim, "a", "WAITING_TXN").await;
    let after = open(&sim, "d.a", "after").await;
    let watershed: i64 = job(&sim, "a")[1].parse().unwrap();
    assert!((before.parse().unwrap()..after.parse().unwrap()).contains(&watershed));
    for statement in ["ALTER TABLE d.a DROP COLUMN x", "TRUNCATE TABLE d.a", "ALTER TABLE d.a RENAME b"] {
        let text = "Table[a]'s state(SCHEMA_CHANGE) is not NORMAL. Do not allow doing ALTER ops";
        assert_eq!(said(&sim, statement).unwrap_err(), text, "{statement}");
    }
    finish(&sim, "d", &before, "commit").await;
    state(&sim, "a", "FINISHED").await;
    assert_eq!(columns(&sim, "a"), "k bigint, v bigint, x int");
    // A load planned for the old schema is converted to the new one.
    finish(&sim, "d", &after, "commit").await;
    let rows = sim.sql("SELECT k, v, x FROM d.a").unwrap();
    assert_eq!(rows, vec![["1", "7", "5"].map(|text| Some(text.to_owned())); 2]);
    // A cancelled job changes nothing.
    open(&sim, "d.a", "third").await;
    sim.sql("ALTER TABLE d.a MODIFY COLUMN v LARGEINT NULL").unwrap();
    sim.sql("CANCEL ALTER TABLE COLUMN FROM d.a").unwrap();
    assert_eq!((&job(&sim, "a")[0], &job(&sim, "a")[3]), (&"CANCELLED".into(), &"user cancelled".into()));
    assert_eq!(said(&sim, "CANCEL ALTER TABLE COLUMN FROM d.a").unwrap_err(), "Table[a] is not under SCHEMA_CHANGE.");
}

#[test]
async fn loads_go_to_the_table_they_began_for() {
    for (release, missing) in [(Profile::V2_1, "unknown table"), (Profile::V4_0, "table not found")] {
        let sim = start_with(SimOptions::profile(release)).await;
        tables(&sim);
        sim.sql("CREATE TABLE d.b (k BIGINT, v VARCHAR(8)) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1")
            .unwrap_err();
        let create = "CREATE TABLE d.b (k BIGINT, v VARCHAR(8)) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1 \
                      PROPERTIES(\"replication_num\"=\"1\")";
        for (i, (change, a, b)) in [
            ("ALTER TABLE d.a REPLACE WITH TABLE b", Some(0), Some(1)),
            ("ALTER TABLE d.a RENAME c", None, Some(0)),
            ("TRUNCATE TABLE d.a", Some(0), Some(0)),
            ("ALTER TABLE d.a DROP COLUMN v", Some(1), Some(0)),
            ("ALTER TABLE d.a REPLACE WITH TABLE b PROPERTIES(\"swap\"=\"false\")", Some(0), None),
            ("DROP TABLE d.a", None, Some(0)),
        ]
        .into_iter()
        .enumerate()
        {
            for table in ["a", "b", "c"] {
                sim.sql(&format!("DROP TABLE IF EXISTS d.{table} FORCE")).unwrap();
            }
            sim.sql(create).unwrap();
            sim.sql(&create.replace("d.b", "d.a")).unwrap();
            load(&sim, "d.a", &[], "{\"k\":5}\n").await;
            sim.sql("DELETE FROM d.a WHERE k = 5").unwrap();
            let id = open(&sim, "d.a", &format!("l{i}")).await;
            sim.sql(change).unwrap();
            let (status, text) = finish(&sim, "d", &id, "commit").await;
            let lost = change.contains("false") || change.starts_with("DROP TABLE");
            assert_eq!(status != "Success", lost, "{release:?}, {change}: {text}");
            assert!(!lost || text.contains(missing), "{text}");
            let count = |table: &str| {
                let rows = sim.sql(&format!("SELECT COUNT(*) FROM d.{table}")).ok()?;
                rows[0][0].as_ref()?.parse::<i32>().ok()
            };
            assert_eq!((count("a"), count("b")), (a, b), "{release:?}, {change}");
        }
        sim.sql("RECOVER TABLE d.a AS e").unwrap();
        assert_eq!(said(&sim, "RECOVER TABLE d.b").unwrap_err(), "Table 'b' already exists");
        assert!(sim.tables("d").contains(&"e".to_owned()));
    }
}

#[test]
async fn table_changes_require_privileges() {
    let table = |command: &str| format!("{command} command denied to user 'ms'@'127.0.0.1' for table 'd: a'");
    let (alter, cancel, recover) = (table("ALTER TABLE"), table("CANCEL ALTER TABLE"), table("RECOVERY"));
    let needs = |right: &str| {
        format!("Access denied; you need (at least one of) the ({right}) privilege(s) for this operation")
    };
    let (load, drop, create) = (needs("LOAD"), needs("DROP"), needs("CREATE"));
    for (release, old) in [(Profile::V2_1, true), (Profile::V3_0, true), (Profile::V4_0, false)] {
        let sim = start_with(SimOptions::profile(release)).await;
        tables(&sim);
        sim.sql("CREATE USER ms IDENTIFIED BY 'x'").unwrap();
        sim.sql("GRANT SELECT_PRIV ON internal.d.* TO ms").unwrap();
        let mut c = sql_as(&sim, "ms", "x").await.unwrap();
        for (statement, right, code, text) in [
            ("ALTER TABLE d.a ADD COLUMN x INT NULL", "ALTER_PRIV", 1142, &alter),
            ("ALTER TABLE d.a DROP COLUMN x", "ALTER_PRIV", 1142, &alter),
            ("CANCEL ALTER TABLE COLUMN FROM d.a", "ALTER_PRIV", 1142, &cancel),
            ("TRUNCATE TABLE d.a", "LOAD_PRIV", 1227, &load),
            ("DROP TABLE d.a", "DROP_PRIV", 1227, &drop),
            ("RECOVER TABLE d.a", "ALTER_PRIV", 1142, &recover),
            ("CREATE VIEW d.a AS SELECT k FROM d.u", "CREATE_PRIV", 1227, &create),
        ] {
            sim.sql(&format!("REVOKE {right} ON internal.d.* FROM 'ms'@'%'")).ok();
            let refused = refusal(&mut c, statement).await;
            // Doris 2.1 prints the privilege without parentheses.
            let text = if release == Profile::V2_1 {
                let right = right.trim_end_matches("_PRIV");
                text.replace(&format!("({right})"), right)
            } else {
                text.clone()
            };
            assert!(refused.contains(&text), "{release:?}: {refused}");
            let code = if old && !(release == Profile::V3_0 && statement.starts_with("CREATE")) { code } else { 1105 };
            assert!(refused.contains(&code.to_string()), "{release:?}: {refused}");
            sim.sql(&format!("GRANT {right} ON internal.d.* TO ms")).ok();
            // With the privilege, the statement may fail only for other reasons.
            if let Err(e) = c.execute(statement).await {
                assert!(!e.to_string().contains("denied"), "{release:?}: {e}");
            }
        }
    }
}

#[test]
async fn rows_are_deleted_by_conditions() {
    for release in [Profile::V3_0, Profile::V4_0] {
        let sim = start_with(SimOptions::profile(release)).await;
        tables(&sim);
        let body: String = (1..=4).map(|k| line(k, "a", k, false)).collect();
        load(&sim, "d.u", &[("columns", U)], &body).await;
        load(&sim, "d.a", &[], "{\"k\":1}\n{\"k\":2}\n").await;
        let mut c = sql(&sim).await;
        assert_eq!(c.execute("DELETE FROM d.u WHERE __DORIS_SEQUENCE_COL__ < 3").await.unwrap().affected_rows, 2);
        assert_eq!(c.execute("DELETE FROM d.u WHERE k = 3 AND v = 'a'").await.unwrap().affected_rows, 1);
        assert_eq!(c.execute("DELETE FROM d.a WHERE k >= 2").await.unwrap().affected_rows, 0);
        assert_eq!((sim.row_count("d", "u"), sim.row_count("d", "a")), (1, 1));
        // Only a greater sequence number restores a deleted row.
        load(&sim, "d.u", &[("columns", U)], &(line(1, "b", 1, false) + &line(2, "b", 3, false))).await;
        assert_eq!(sim.sql("SELECT k FROM d.u ORDER BY k").unwrap(), [[Some("2".to_owned())], [Some("4".to_owned())]]);
    }
}

#[test]
async fn connections_are_listed_and_killed() {
    let sim = start().await;
    tables(&sim);
    load(&sim, "d.a", &[], "{\"k\":1}\n").await;
    sim.sql("CREATE USER ms IDENTIFIED BY 'x'").unwrap();
    sim.sql("GRANT LOAD_PRIV ON internal.d.* TO ms").unwrap();
    let mut root = sql(&sim).await;
    let mut first = sql_as(&sim, "ms", "x").await.unwrap();
    let mut second = sql_as(&sim, "ms", "x").await.unwrap();
    let id = |rows: Vec<Vec<Option<String>>>| rows[0][0].clone().unwrap();
    let ids = [
        id(rows(&mut root, "SELECT CONNECTION_ID()").await),
        id(rows(&mut first, "SELECT CONNECTION_ID()").await),
        id(rows(&mut second, "SELECT CONNECTION_ID()").await),
    ];
    assert_eq!(rows(&mut first, "SHOW PROCESSLIST").await.len(), 2);
    assert_eq!(rows(&mut root, "SHOW FULL PROCESSLIST").await.len(), 3);
    assert!(refusal(&mut first, &format!("KILL {}", ids[0])).await.contains("You are not owner of thread or query: "));
    assert!(refusal(&mut first, "KILL 99999999").await.contains("Unknown thread id: 99999999"));
    // KILL QUERY on an idle connection succeeds and leaves it open.
    first.execute(&format!("KILL QUERY {}", ids[2])).await.unwrap();
    assert!(rows(&mut second, "SHOW PROCESSLIST").await.len() == 2);
    // A running statement completes even if its connection is killed.
    sim.set(Knob::once(Fault::TruncateLate { ms: 300 }));
    let lost = tokio::spawn(async move { second.execute("TRUNCATE TABLE d.a").await });
    for _ in 0..500 {
        if rows(&mut first, "SHOW PROCESSLIST").await.iter().any(|row| row[12].as_deref() == Some("TRUNCATE TABLE d.a"))
        {
            break;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    first.execute(&format!("KILL {}", ids[2])).await.unwrap();
    lost.await.unwrap().unwrap_err();
    assert_eq!((rows(&mut first, "SHOW PROCESSLIST").await.len(), sim.row_count("d", "a")), (1, 1));
    for _ in 0..500 {
        if sim.row_count("d", "a") == 0 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the table was never emptied");
}
