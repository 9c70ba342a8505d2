//! `Connection::binlog_position`.

use millstream_wire::{BinlogPosition, DumpStart, Error, server};

use crate::driver::connected;

/// Reads the position from a server of this version, which expects `sql` and returns `status`.
async fn position(
    version: &'static str,
    sql: &'static str,
    status: Option<[&'static str; 3]>,
) -> Result<BinlogPosition, Error> {
    let (mut c, server) = connected(4096, move |mut s| async move {
        s.query("SELECT @@GLOBAL.version").await;
        s.send_all(&server::result_set(&["version"], [[Some(version)]])).await;
        s.query(sql).await;
        let rows = status.map(|row| row.map(Some));
        s.send_all(&server::result_set(&["File", "Position", "Executed_Gtid_Set"], rows)).await;
        if version.contains("MariaDB") {
            s.query("SELECT @@GLOBAL.gtid_binlog_pos").await;
            s.send_all(&server::result_set(&["gtids"], [[Some("0-1-7")]])).await;
        }
    })
    .await;
    c.refresh_version().await.unwrap();
    let position = c.binlog_position().await;
    drop(c);
    server.await.unwrap();
    position
}

#[test]
async fn the_position_is_read_with_the_syntax_of_each_version() {
    for (version, sql, set, gtids) in [
        ("5.6.24", "SHOW MASTER STATUS", "", None),
        ("8.4.2", "SHOW BINARY LOG STATUS", "a:1-5,\nb:1", Some("a:1-5,b:1")),
        ("11.8.9-MariaDB", "SHOW BINLOG STATUS", "", Some("0-1-7")),
    ] {
        let end = position(version, sql, Some(["binlog.000002", "157", set])).await.unwrap();
        assert_eq!((end.to_string().as_str(), end.gtids.as_deref()), ("binlog.000002:157", gtids));
        assert_eq!(DumpStart::from(end), DumpStart::Position { file: "binlog.000002".into(), position: 157 });
    }
}

#[test]
async fn a_disabled_binlog_or_an_invalid_status_is_an_error() {
    for (status, expected) in [(None, "--log-bin"), (Some(["binlog.000002", "x", ""]), "valid file and position")] {
        let error = position("5.7.20", "SHOW MASTER STATUS", status).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
