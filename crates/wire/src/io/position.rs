//! The server's current binlog position.

use super::Connection;
use crate::dump::BinlogPosition;
use crate::error::Error;
use crate::statements::{Ask, statement};

impl Connection {
    /// Returns the current end of the binlog, on MySQL 5.6 to 9.x and MariaDB.
    ///
    /// This takes no lock. While transactions commit, the offset and the GTIDs can describe slightly different points,
    /// and neither is consistent with a snapshot. Behind a proxy, call [`refresh_version`](Self::refresh_version) first.
    ///
    /// # Errors
    /// Fails if the binlog is disabled, the connection is broken, or the account lacks REPLICATION CLIENT (BINLOG
    /// MONITOR on MariaDB 10.5 and later).
    pub async fn binlog_position(&mut self) -> Result<BinlogPosition, Error> {
        let version = self.version();
        let status = self.query_all(statement(Ask::BinlogStatus, version)).await?;
        if status.is_empty() {
            return Err(Error::usage("the binlog is disabled: start the server with --log-bin"));
        }

        let position = status.text(0, "Position").and_then(|text| text.parse().ok());
        let (Some(file), Some(position)) = (status.text(0, "File"), position) else {
            return Err(Error::unexpected("reading the binlog position", "a status without a valid file and position"));
        };

        let gtids = if version.is_mariadb() {
            self.query_all(statement(Ask::GtidPosition, version)).await?.scalar().map(str::to_owned)
        } else {
            // MySQL puts a line break after each comma.
            status.text(0, "Executed_Gtid_Set").map(|set| set.replace('\n', ""))
        };
        Ok(BinlogPosition { file: file.to_owned(), position, gtids: gtids.filter(|gtids| !gtids.is_empty()) })
    }
}
