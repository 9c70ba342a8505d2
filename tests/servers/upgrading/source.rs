//! Recreates the source of the stored state. The same statements produce the same GTIDs.

use millstream_tests::server::{Server, ServerOptions, or_skip};

/// The source's `server_uuid`.
pub(super) const UUID: &str = "7e1ea5ed-44d1-11f1-8e75-000000000001";

/// Starts a server with [`UUID`] and an empty binlog.
pub(super) fn start() -> Option<Server> {
    start_as(UUID, ServerOptions::new())
}

pub(super) fn start_as(uuid: &str, options: ServerOptions) -> Option<Server> {
    let server = or_skip(Server::start(options))?;
    server.stop().unwrap();
    std::fs::write(server.data_dir().join("auto.cnf"), format!("[auto]\nserver-uuid={uuid}\n")).unwrap();
    server.start_again().unwrap();
    Some(server)
}

/// Runs each entry in its own session.
pub(super) fn run(server: &Server, statements: &[&str]) {
    statements.iter().for_each(|statement| drop(server.sql(statement)));
}
