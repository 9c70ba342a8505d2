//! Detects a load balancer that spreads the connections to one source address over several servers.

use millstream_wire::Connection;

use crate::config::{Address, Config};
use crate::snapshot::reader::server_identity;
use crate::source::{ScanError, SourceServer};

const LOGINS: usize = 3;

/// Compares the server of `first` with that of a few more logins. Other checks report failed logins.
pub(super) async fn problem(config: &Config, address: &Address, first: &mut Connection) -> Option<String> {
    let options = config.source.connect_options_to(address);
    let identity = server_identity(first).await.ok()?;
    for _ in 0..LOGINS {
        match SourceServer::new(&options, &identity).connect().await {
            Ok(connection) => connection.close().await,
            Err(ScanError::OtherServer(other)) => {
                return Some(format!(
                    "source.url: {address} leads to several servers ({identity} and {other}). Make the load balancer \
                     send all connections to one server and keep the others as backups, or list them in source.url"
                ));
            }
            Err(_) => break,
        }
    }
    None
}
