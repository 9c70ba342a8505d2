//! `on_existing = "replace"`: taking over the tables of another tool.

use std::io::{Read, Write};
use std::net::TcpStream;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{VERIFY, expect};
use crate::schema_changes::bed::{Bed, assert_says, beds, plain};

/// A table as Flink CDC creates it, without a sequence column, and with a row that the source does not have.
fn old_table(bed: &Bed<'_>, table: &str, more_columns: &str) {
    let name = format!("{}.{table}", bed.up);
    for statement in [
        format!("CREATE DATABASE IF NOT EXISTS {}", bed.up),
        format!(
            "CREATE TABLE {name} (id INT NOT NULL, v BIGINT COMMENT 'the value', w INT{more_columns}, INDEX by_w (w) USING INVERTED) \
             UNIQUE KEY(id) COMMENT 'for readers' DISTRIBUTED BY HASH(id) BUCKETS 7 PROPERTIES ('replication_num' = '1')"
        ),
    ] {
        bed.rig.sql(&statement).unwrap();
    }
    assert_says(&old_tool_loads(bed, table, 99), &["Success"]);
}

/// Sends one row without a sequence number to a BE, and returns the response.
fn old_tool_loads(bed: &Bed<'_>, table: &str, id: u32) -> String {
    let (be, cluster, row) = (bed.rig.sim().be_addrs()[0], &bed.rig.cluster, format!("{id}\t0\n"));
    let login = BASE64_STANDARD.encode(format!("{}:{}", cluster.user, cluster.password));
    let request = format!(
        "PUT /api/{}/{table}/_stream_load HTTP/1.1\r\nHost: {be}\r\nAuthorization: Basic {login}\r\ncolumns: id,v\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{row}",
        bed.up,
        row.len()
    );
    let mut stream = TcpStream::connect(be).unwrap();
    stream.set_read_timeout(Some(super::PATIENCE)).unwrap();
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

#[test]
fn readers_see_the_old_table_until_the_new_one_is_complete() {
    for mut bed in beds("app_replace", &plain(&["t", "odd"])) {
        bed.sql("INSERT INTO t SELECT id + 2, v, w FROM t; INSERT INTO t SELECT id + 4, v, w FROM t");
        old_table(&bed, "t", "");
        old_table(&bed, "odd", ", synced_at DATETIME");
        old_table(&bed, "late", "");
        expect(&bed, &["check"], 2, &["on_existing = \"replace\""]);
        bed.rig.sink = "on_existing = \"replace\"".to_owned();
        expect(&bed, &["run"], 2, &["up_app_replace.odd cannot be replaced", "synced_at"]);
        bed.rig.sql("ALTER TABLE up_app_replace.odd DROP COLUMN synced_at").unwrap();
        let checked =
            expect(&bed, &["check"], 0, &["up_app_replace.t (Upsert, will be replaced)", "sink.time_zone is not set"]);
        assert_says(&checked.stdout.to_lowercase(), &["column `v` changes from bigint to int"]);
        assert!(!checked.stdout.contains("column `w`"), "{}", checked.stdout);

        // Kill the engine while its snapshot is paused and the old tool still writes to the table.
        bed.rig.snapshot = "chunk_rows = 1\nrows_per_second = 1".to_owned();
        let mut engine = bed.start();
        bed.command(&["pause", "snapshots"]);
        engine.wait_until("new table", || bed.rig.sim().tables(&bed.up).iter().any(|t| t.starts_with("ms_new_")));
        engine.kill9().unwrap();
        if !bed.differences("t").is_empty() {
            assert_says(&old_tool_loads(&bed, "t", 98), &["Success"]);
            assert_eq!(bed.rig.row_count(&bed.up, "t"), 2);
        }

        bed.rig.snapshot.clear();
        bed.sql(&format!("DELETE FROM t WHERE id = 1; {}", plain(&["late"])));
        bed.ends_equal(&["t", "odd", "late"]);
        let (_, shown) = bed.rig.sql("SHOW CREATE TABLE up_app_replace.t").unwrap();
        assert_says(
            shown[0][1].as_deref().unwrap(),
            &["BUCKETS 7", "by_w", "the value", "for readers", "sequence_type"],
        );
        assert_says(&old_tool_loads(&bed, "t", 97), &["Fail", "sequence"]);
        bed.sql("UPDATE t SET v = 5; UPDATE late SET v = 5");
        let log = expect(&bed, VERIFY, 0, &[]).stderr;
        assert!(!log.contains("replace the") && !log.contains("rebuild"), "{log}");
        bed.rig.assert_exact(&bed.server.endpoint(), "app_replace", &["t", "odd", "late"]);
    }
}
