//! `on_existing = "replace"`: taking over the tables of another tool.

use std::io::{Read, Write};
use std::net::TcpStream;

use base64::prelude::BASE64_STANDARD;
use base64::prelude::Engine;
use millstream_tests::rig::{PATIENCE, Rig, assert_says, plain, rigs};

use super::{VERIFY, expect};

/// A table as Flink CDC creates it, without a sequence column, and with a row that the source does not have.
fn old_table(rig: &Rig, table: &str, more_columns: &str) {
    let name = format!("{}.{table}", rig.up);
    for statement in [
        format!("CREATE DATABASE IF NOT EXISTS {}", rig.up),
        format!(
            "CREATE TABLE {name} (id INT NOT NULL, v BIGINT COMMENT 'the value', w INT{more_columns}, INDEX by_w (w) USING INVERTED) \
             UNIQUE KEY(id) COMMENT 'for readers' DISTRIBUTED BY HASH(id) BUCKETS 7 PROPERTIES ('replication_num' = '1')"
        ),
    ] {
        rig.sql(&statement).unwrap();
    }
    assert_says(&old_tool_loads(rig, table, 99), &["Success"]);
}

/// Sends one row without a sequence number to a BE, and returns the response.
fn old_tool_loads(rig: &Rig, table: &str, id: u32) -> String {
    let (be, cluster, row) = (rig.sim().be_addrs()[0], &rig.cluster, format!("{id}\t0\n"));
    let login = BASE64_STANDARD.encode(format!("{}:{}", cluster.user, cluster.password));
    let request = format!(
        "PUT /api/{}/{table}/_stream_load HTTP/1.1\r\nHost: {be}\r\nAuthorization: Basic {login}\r\ncolumns: id,v\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{row}",
        rig.up,
        row.len()
    );
    let mut stream = TcpStream::connect(be).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    while !response.trim_end().ends_with('}') {
        let mut part = [0; 4096];
        let length = stream.read(&mut part).unwrap();
        assert!(length > 0, "{response}");
        response.push_str(&String::from_utf8_lossy(&part[..length]));
    }
    response
}

#[test(quick)]
fn readers_see_the_old_table_until_the_new_one_is_complete() {
    for mut rig in rigs("app_replace", &plain(&["t", "odd"])) {
        rig.source_sql("INSERT INTO t SELECT id + 2, v, w FROM t; INSERT INTO t SELECT id + 4, v, w FROM t");
        old_table(&rig, "t", "");
        old_table(&rig, "odd", ", synced_at DATETIME");
        old_table(&rig, "late", "");
        expect(&rig, &["check"], 2, &["on_existing = \"replace\""]);
        rig.sink = "on_existing = \"replace\"".to_owned();
        expect(&rig, &["run"], 2, &["up_app_replace.odd cannot be replaced", "synced_at"]);
        rig.sql("ALTER TABLE up_app_replace.odd DROP COLUMN synced_at").unwrap();
        let checked = expect(
            &rig,
            &["check"],
            0,
            &["up_app_replace.t (upsert, will be replaced)", "If the replaced tables had another zone"],
        );
        assert_says(&checked.stdout.to_lowercase(), &["column `v` changes from bigint to int"]);
        assert!(!checked.stdout.contains("column `w`"), "{}", checked.stdout);

        // Kill the engine while its snapshot is paused and the old tool still writes to the table.
        rig.snapshot = "chunk_rows = 1\nrows_per_second = 1".to_owned();
        let mut engine = rig.start();
        rig.succeeds(&["pause", "snapshots"]);
        engine.wait_until("new table", || rig.sim().tables(&rig.up).iter().any(|t| t.starts_with("ms_new_")));
        engine.kill9().unwrap();
        rig.succeeds(&["resume"]);
        if !rig.differences("t").is_empty() {
            assert_says(&old_tool_loads(&rig, "t", 98), &["Success"]);
            assert_eq!(rig.row_count(&rig.up, "t"), 2);
        }

        rig.snapshot.clear();
        rig.source_sql(&format!("DELETE FROM t WHERE id = 1; {}", plain(&["late"])));
        rig.ends_equal(&["t", "odd", "late"]);
        let (_, shown) = rig.sql("SHOW CREATE TABLE up_app_replace.t").unwrap();
        assert_says(
            shown[0][1].as_deref().unwrap(),
            &["BUCKETS 7", "by_w", "the value", "for readers", "sequence_type"],
        );
        assert_says(&old_tool_loads(&rig, "t", 97), &["Fail", "sequence"]);
        rig.source_sql("UPDATE t SET v = 5; UPDATE late SET v = 5");
        let log = expect(&rig, VERIFY, 0, &[]).stderr;
        assert!(!log.contains("replace the") && !log.contains("rebuild"), "{log}");
        rig.assert_exact(&rig.server.endpoint(), "app_replace", &["t", "odd", "late"]);
    }
}
