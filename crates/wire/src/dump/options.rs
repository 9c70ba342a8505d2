use core::time::Duration;

use crate::command::{self, DUMP_ANNOTATE_ROWS, DUMP_HEARTBEAT_V2, DUMP_NON_BLOCK};
use crate::error::Error;
use crate::version::{Flavor, ServerVersion};

/// Where a dump starts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DumpStart {
    /// MySQL: send all transactions that are not in this GTID set. The set uses the binary encoding of
    /// COM_BINLOG_DUMP_GTID, which `millstream-binlog` produces. An empty set is eight zero bytes.
    Gtid(Vec<u8>),
    /// MariaDB: send the transactions after these GTIDs. The text lists the last GTID of each domain (`0-1-42,7-3-9`).
    /// A domain that is not listed is sent in full, so an empty string requests everything.
    MariaGtid(String),
    /// A binlog file and position.
    Position {
        /// The name of the binlog file. An empty name selects the server's first file.
        file: String,
        /// Offset of an event, at least 4 and below 4 GiB.
        position: u64,
    },
}

/// The checksum support that the replica declares (`@source_binlog_checksum`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum DumpChecksum {
    /// Declare CRC32, which matches a server with `binlog_checksum=CRC32`. The first artificial ROTATE event has a
    /// checksum.
    #[default]
    Crc32,
    /// Declare no checksum. If the binlog has checksums, events still arrive with them. The only difference is that the
    /// first artificial ROTATE event has none.
    None,
    /// Declare nothing, like a replica that predates checksums. The server rejects the dump if its binlog has
    /// checksums.
    Undeclared,
}

/// Options for a binlog dump. Create them with [`new`](Self::new), then change fields as needed.
#[derive(Clone, Debug)]
pub struct BinlogDump {
    /// Where to start.
    pub start: DumpStart,
    /// The replica's server id. It must be stable, unique among the replicas, and not 0.
    pub server_id: u32,
    /// The replica's UUID as text. A later dump with the same UUID terminates this one. MariaDB ignores it.
    pub replica_uuid: String,
    /// The checksum support to declare.
    pub checksum: DumpChecksum,
    /// The interval at which an idle server sends heartbeats. Zero disables heartbeats.
    pub heartbeat: Duration,
    /// How long to wait for data before the stream is considered dead. `None` means three heartbeat intervals but at
    /// least 10 s, or the connection's read timeout if heartbeats are disabled.
    pub silence: Option<Duration>,
    /// Stop at the end of the binlog instead of waiting for new events. After `KILL QUERY`, the dump stops early in the
    /// same way. `BoundedDump` of `millstream-binlog` notices that, and continues.
    pub non_blocking: bool,
    /// Register as a replica, so that SHOW REPLICAS lists this client.
    pub register: bool,
    /// Enable semi-synchronous replication, in which a commit on the source waits for a replica's acknowledgement. Off
    /// by default.
    ///
    /// If you enable it, acknowledge every event that requests it. Otherwise commits on the source block until
    /// `rpl_semi_sync_source_timeout`. It cannot be used with a non-blocking dump: commits should not wait for a
    /// replica that is about to disconnect, and MariaDB 10.11 and later never end such a dump.
    pub semi_sync: bool,
    /// MariaDB: request ANNOTATE_ROWS events, which contain the statements that produced the row events. MySQL sends
    /// its ROWS_QUERY events without a request.
    pub annotate_rows: bool,
    /// MariaDB: fail if the start GTID falls into a gap in the sequence of its domain (`gtid_strict_mode`).
    pub gtid_strict: bool,
    /// How long the server waits when the client stops reading (`net_write_timeout`). A high value prevents the server
    /// from treating backpressure as a dead connection. The server's default is 60 s.
    pub net_write_timeout: Duration,
}

impl BinlogDump {
    /// Creates options for a blocking dump with CRC32 checksums and a heartbeat every second. The replica is listed in
    /// SHOW REPLICAS.
    #[must_use]
    pub fn new(start: DumpStart, server_id: u32, replica_uuid: impl Into<String>) -> Self {
        Self {
            start,
            server_id,
            replica_uuid: replica_uuid.into(),
            checksum: DumpChecksum::Crc32,
            heartbeat: Duration::from_secs(1),
            silence: None,
            non_blocking: false,
            register: true,
            semi_sync: false,
            annotate_rows: false,
            gtid_strict: false,
            net_write_timeout: Duration::from_secs(3600),
        }
    }

    /// Builds the SET statement to run before the dump.
    ///
    /// For MySQL, each variable is set under both its old name and its new name (8.0.26). Proxies can report a
    /// misleading version, and a name that the server does not use has no effect.
    ///
    /// # Errors
    /// Fails if the UUID is invalid, or if the MariaDB GTID list contains invalid characters.
    pub fn statement(&self, version: ServerVersion) -> Result<String, Error> {
        if !is_uuid(&self.replica_uuid) {
            return Err(Error::usage("the replica UUID must be a valid UUID with dashes"));
        }

        let mut set: Vec<(&str, String)> = Vec::new();
        let mut both = |old, new, value: String| {
            if !version.is_mariadb() {
                set.push((new, value.clone()));
            }
            set.push((old, value));
        };

        match self.checksum {
            DumpChecksum::Crc32 => both("@master_binlog_checksum", "@source_binlog_checksum", "'CRC32'".into()),
            DumpChecksum::None => both("@master_binlog_checksum", "@source_binlog_checksum", "'NONE'".into()),
            DumpChecksum::Undeclared => {}
        }
        let nanoseconds = u64::try_from(self.heartbeat.as_nanos()).unwrap_or(u64::MAX);
        both("@master_heartbeat_period", "@source_heartbeat_period", nanoseconds.to_string());
        both("@slave_uuid", "@replica_uuid", format!("'{}'", self.replica_uuid));
        if self.semi_sync {
            both("@rpl_semi_sync_slave", "@rpl_semi_sync_replica", "1".into());
        }

        if version.is_mariadb() {
            // MARIA_SLAVE_CAPABILITY_GTID. Without it, the server replaces GTID events with BEGIN, or ends the dump.
            set.push(("@mariadb_slave_capability", "4".into()));
        }
        if let DumpStart::MariaGtid(gtids) = &self.start {
            if !gtids.bytes().all(|b| b.is_ascii_digit() || matches!(b, b'-' | b',')) {
                return Err(Error::usage("a MariaDB GTID position must have the form domain-server-sequence[,...]"));
            }
            set.push(("@slave_connect_state", format!("'{gtids}'")));
            set.push(("@slave_gtid_strict_mode", u8::from(self.gtid_strict).to_string()));
        }

        let seconds = self.net_write_timeout.as_secs().clamp(1, 31_536_000);
        set.push(("SESSION net_write_timeout", seconds.to_string()));

        let set: Vec<_> = set.iter().map(|(name, value)| format!("{name}={value}")).collect();
        Ok(format!("SET {}", set.join(", ")))
    }

    /// Builds the command that starts the dump.
    ///
    /// # Errors
    /// Fails if a blocking or registered dump has server id 0, the position is beyond 4 GiB, a non-blocking dump requests
    /// semi-sync, or this server version does not support the kind of start position.
    pub fn request(&self, version: ServerVersion) -> Result<Vec<u8>, Error> {
        if self.server_id == 0 && (self.register || !self.non_blocking) {
            return Err(Error::usage(
                "server_id 0 is not valid for a replica: choose a value between 1 and 4294967295",
            ));
        }
        if self.semi_sync && self.non_blocking {
            return Err(Error::usage("a dump that stops at the end of the binlog cannot be semi-synchronous"));
        }

        let mut flags = 0;
        if self.non_blocking {
            flags |= DUMP_NON_BLOCK;
        }
        if version.is_at_least(Flavor::MySql, (8, 0, 26)) {
            flags |= DUMP_HEARTBEAT_V2;
        } else if version.is_mariadb() && self.annotate_rows {
            flags |= DUMP_ANNOTATE_ROWS;
        }

        match &self.start {
            DumpStart::Gtid(_) if version.is_mariadb() => Err(Error::usage(
                "MariaDB does not support MySQL GTID sets: start from a MariaDB GTID or a binlog file position",
            )),
            DumpStart::Gtid(set) if set.get(7) == Some(&1) && !version.is_at_least(Flavor::MySql, (8, 3, 0)) => {
                Err(Error::usage("tagged GTIDs require MySQL 8.3 or later"))
            }
            DumpStart::Gtid(set) => Ok(command::binlog_dump_gtid(set, flags, self.server_id)),
            DumpStart::MariaGtid(_) if !version.is_mariadb() => Err(Error::usage(
                "MySQL does not support MariaDB GTIDs: start from a MySQL GTID set or a binlog file position",
            )),
            DumpStart::MariaGtid(_) => command::binlog_dump("", 4, flags, self.server_id),
            DumpStart::Position { file, position } => command::binlog_dump(file, *position, flags, self.server_id),
        }
    }

    /// The effective timeout after which an idle stream is considered dead, given the connection's `read_timeout`.
    #[must_use]
    pub fn silence(&self, read_timeout: Option<Duration>) -> Option<Duration> {
        match (self.silence, self.heartbeat) {
            (Some(silence), _) => Some(silence),
            (None, Duration::ZERO) => read_timeout,
            (None, heartbeat) => Some(heartbeat.saturating_mul(3).max(Duration::from_secs(10))),
        }
    }
}

fn is_uuid(text: &str) -> bool {
    text.len() == 36
        && text.bytes().enumerate().all(|(i, b)| match i {
            8 | 13 | 18 | 23 => b == b'-',
            _ => b.is_ascii_hexdigit(),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dump() -> BinlogDump {
        BinlogDump::new(DumpStart::Gtid(vec![0; 8]), 7, "11111111-2222-3333-4444-555555555555")
    }

    fn version(text: &str) -> ServerVersion {
        ServerVersion::parse(text)
    }

    const OLD: &str = "5.6.24";
    const NEW: &str = "9.7.4";
    const MARIA: &str = "5.5.5-10.11.18-MariaDB";

    /// Conformance: D4, D5, D6
    /// Bug: 69, 114
    #[test]
    fn dump_variables_match_the_server_flavor() {
        let maria = BinlogDump { start: DumpStart::MariaGtid("0-1-42,7-3-9".into()), gtid_strict: true, ..dump() };
        for (dump, server, set) in [
            (
                dump(),
                NEW,
                "SET @source_binlog_checksum='CRC32', @master_binlog_checksum='CRC32', \
                 @source_heartbeat_period=1000000000, @master_heartbeat_period=1000000000, \
                 @replica_uuid='11111111-2222-3333-4444-555555555555', \
                 @slave_uuid='11111111-2222-3333-4444-555555555555', SESSION net_write_timeout=3600",
            ),
            (
                BinlogDump {
                    checksum: DumpChecksum::None,
                    semi_sync: true,
                    heartbeat: Duration::ZERO,
                    net_write_timeout: Duration::ZERO,
                    ..dump()
                },
                OLD,
                "SET @source_binlog_checksum='NONE', @master_binlog_checksum='NONE', @source_heartbeat_period=0, \
                 @master_heartbeat_period=0, @replica_uuid='11111111-2222-3333-4444-555555555555', \
                 @slave_uuid='11111111-2222-3333-4444-555555555555', @rpl_semi_sync_replica=1, \
                 @rpl_semi_sync_slave=1, SESSION net_write_timeout=1",
            ),
            (
                BinlogDump { checksum: DumpChecksum::Undeclared, semi_sync: true, ..maria },
                MARIA,
                "SET @master_heartbeat_period=1000000000, @slave_uuid='11111111-2222-3333-4444-555555555555', \
                 @rpl_semi_sync_slave=1, @mariadb_slave_capability=4, @slave_connect_state='0-1-42,7-3-9', \
                 @slave_gtid_strict_mode=1, SESSION net_write_timeout=3600",
            ),
        ] {
            assert_eq!(dump.statement(version(server)).unwrap(), set, "{server}");
        }
    }

    #[test]
    fn dump_options_cannot_inject_sql() {
        for uuid in ["", "x", "11111111-2222-3333-4444-55555555555'", "11111111222233334444-5555555555555555"] {
            assert!(BinlogDump { replica_uuid: uuid.into(), ..dump() }.statement(version(NEW)).is_err(), "{uuid}");
        }
        for gtids in ["0-1-1'", "0-1-1, 1-1-1", "x", "0-1-1\\"] {
            let start = DumpStart::MariaGtid(gtids.into());
            assert!(BinlogDump { start, ..dump() }.statement(version(MARIA)).is_err(), "{gtids}");
        }
    }

    /// Conformance: D1, D2, D3, D9
    /// Bug: 81, 92
    #[test]
    fn valid_requests_are_encoded_and_invalid_ones_rejected() {
        let request = |dump: BinlogDump, server| dump.request(version(server)).map_err(|e| e.to_string());
        let at = |position| DumpStart::Position { file: "b.1".into(), position };
        let by_file = |flags: u8| [&[0x12, 9, 0, 0, 0, flags, 0, 7, 0, 0, 0][..], b"b.1"].concat();
        let by_set = |flags: u8| {
            [
                &[0x1e, flags, 0, 7, 0, 0, 0, 0, 0, 0, 0][..],
                &[4, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0],
            ]
            .concat()
        };
        let file = || BinlogDump { start: at(9), annotate_rows: true, ..dump() };
        let by_maria = [0x12, 4, 0, 0, 0, 1, 0, 7, 0, 0, 0].to_vec();
        let maria = || BinlogDump { start: DumpStart::MariaGtid(String::new()), non_blocking: true, ..dump() };
        assert_eq!(request(file(), OLD), Ok(by_file(0)));
        assert_eq!(request(file(), NEW), Ok(by_file(2)));
        assert_eq!(request(file(), MARIA), Ok(by_file(2)));
        assert_eq!(request(BinlogDump { annotate_rows: false, ..file() }, MARIA), Ok(by_file(0)));
        assert_eq!(request(dump(), OLD), Ok(by_set(0)));
        assert_eq!(request(BinlogDump { non_blocking: true, ..dump() }, NEW), Ok(by_set(3)));
        assert_eq!(request(maria(), MARIA), Ok(by_maria));
        let tagged = DumpStart::Gtid(vec![1, 0, 0, 0, 0, 0, 0, 1]);
        for (dump, server, why) in [
            (BinlogDump { server_id: 0, ..dump() }, NEW, "server_id 0"),
            (BinlogDump { start: at(1 << 32), ..dump() }, NEW, "beyond 4 GiB"),
            (BinlogDump { start: at(1 << 32), ..dump() }, MARIA, "beyond 4 GiB"),
            (BinlogDump { semi_sync: true, ..maria() }, MARIA, "cannot be semi-synchronous"),
            (dump(), MARIA, "MariaDB does not support MySQL GTID sets"),
            (maria(), NEW, "MySQL does not support MariaDB GTIDs"),
            (BinlogDump { start: tagged.clone(), ..dump() }, "8.0.44", "require MySQL 8.3 or later"),
        ] {
            let e = request(dump, server).unwrap_err();
            assert!(e.contains(why), "{server}: {e}");
        }
        assert!(request(BinlogDump { start: tagged, ..dump() }, "8.4.7").is_ok());
    }

    #[test]
    fn the_idle_timeout_depends_on_the_heartbeat() {
        let s = Duration::from_secs;
        assert_eq!(dump().silence(None), Some(s(10)));
        assert_eq!(BinlogDump { heartbeat: s(30), ..dump() }.silence(None), Some(s(90)));
        assert_eq!(BinlogDump { heartbeat: Duration::ZERO, ..dump() }.silence(Some(s(5))), Some(s(5)));
        assert_eq!(BinlogDump { silence: Some(s(2)), ..dump() }.silence(None), Some(s(2)));
    }
}
