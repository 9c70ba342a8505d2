//! Recreates the source of the stored state. The same statements produce the same GTIDs.

use millstream_tests::server::{Server, ServerOptions, or_skip};

/// The source's `server_uuid`.
const UUID: &str = "7e1ea5ed-44d1-11f1-8e75-000000000001";

/// Statements that ran before the pipeline started.
pub(crate) const BEFORE: &[&str] = &[
    "CREATE DATABASE rel",
    "CREATE TABLE rel.done (id INT PRIMARY KEY, v VARCHAR(20), n DECIMAL(8,2))",
    "CREATE TABLE rel.half (id INT PRIMARY KEY, v VARCHAR(20))",
    "INSERT INTO rel.done WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 12) \
     SELECT i, CONCAT('row ', i), i / 4 FROM r",
    "INSERT INTO rel.half WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 120) \
     SELECT i * 10, CONCAT('row ', i) FROM r",
];

/// Statements that ran during the snapshot of `half`.
pub(crate) const MEANWHILE: &[&str] = &[
    "UPDATE rel.done SET v = 'changed', n = -1 WHERE id IN (2, 3)",
    "DELETE FROM rel.done WHERE id = 4",
    "UPDATE rel.half SET v = 'changed' WHERE id IN (20, 1190)",
    "INSERT INTO rel.half VALUES (15, 'between'), (1195, 'between')",
    "UPDATE rel.done SET id = 40 WHERE id = 5",
];

/// Statements of the last epoch, which was checkpointed and partly committed. An XA transaction stays prepared.
pub(crate) const LAST: &[&str] = &[
    "XA START 'rel'; INSERT INTO rel.done VALUES (70, 'prepared', 7); XA END 'rel'; XA PREPARE 'rel'",
    "INSERT INTO rel.done VALUES (50, 'last', 5.5)",
    "UPDATE rel.done SET v = 'last' WHERE id IN (1, 2)",
    "DELETE FROM rel.half WHERE id IN (30, 1180)",
];

/// Starts a server with [`UUID`] and an empty binlog.
pub(crate) fn start() -> Option<Server> {
    start_with(ServerOptions::new())
}

pub(crate) fn start_with(options: ServerOptions) -> Option<Server> {
    let server = or_skip(Server::start(options))?;
    server.stop().unwrap();
    std::fs::write(server.data_dir().join("auto.cnf"), format!("[auto]\nserver-uuid={UUID}\n")).unwrap();
    server.start_again().unwrap();
    Some(server)
}

/// Runs each entry in its own session.
pub(crate) fn run(server: &Server, statements: &[&str]) {
    statements.iter().for_each(|statement| drop(server.sql(statement)));
}
