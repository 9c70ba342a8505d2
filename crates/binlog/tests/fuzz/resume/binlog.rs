//! A server's binlog files, and what a reader must make of them.

use super::events::Event;
use super::gtid::Gtid;

pub(super) const TABLES: usize = 2;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Server {
    MySql,
    MySqlWithoutGtids,
    /// It writes no GTID events at all, and does not log XA.
    MySql56,
    MariaDb,
    /// Most events inside a transaction have no position.
    MariaDb114,
}

impl Server {
    pub(super) const fn version(self) -> &'static str {
        match self {
            Self::MySql | Self::MySqlWithoutGtids => "8.4.2",
            Self::MySql56 => "5.6.51-log",
            Self::MariaDb => "10.11.6-MariaDB",
            Self::MariaDb114 => "11.4.2-MariaDB",
        }
    }

    pub(super) const fn is_mariadb(self) -> bool {
        matches!(self, Self::MariaDb | Self::MariaDb114)
    }

    /// The servers that can continue its binlog.
    pub(super) const fn successors(self) -> &'static [Self] {
        match self {
            Self::MySql56 => &[Self::MySql56, Self::MySqlWithoutGtids, Self::MariaDb],
            Self::MySqlWithoutGtids => &[Self::MySqlWithoutGtids, Self::MySql],
            Self::MySql => &[Self::MySql],
            Self::MariaDb => &[Self::MariaDb, Self::MariaDb114],
            Self::MariaDb114 => &[Self::MariaDb114],
        }
    }

    pub(super) const fn has_gtids(self) -> bool {
        !matches!(self, Self::MySqlWithoutGtids | Self::MySql56)
    }
}

pub(super) struct Binlog {
    pub(super) files: Vec<File>,
    pub(super) groups: Vec<Group>,
    /// The committed changes in the order of their commits, as the reader displays them.
    pub(super) committed: Vec<String>,
    /// Whether every group ends at a stated position from which a dump can start.
    pub(super) has_exact_positions: bool,
    /// Whether the numbers of a MariaDB domain always grow, as `gtid_strict_mode` demands.
    pub(super) is_strict: bool,
    /// How often each table has been altered in all.
    pub(super) alters: [usize; TABLES],
}

pub(super) struct File {
    pub(super) server: Server,
    pub(super) name: String,
    pub(super) has_checksums: bool,
    /// The first one is the format description.
    pub(super) events: Vec<Logged>,
    pub(super) end: u64,
}

pub(super) struct Logged {
    pub(super) raw: Vec<u8>,
    pub(super) start: u64,
    pub(super) group: Option<usize>,
    /// The heartbeat that follows it in a dump.
    pub(super) heartbeat: Option<Vec<u8>>,
}

/// The events of one transaction, XA decision or DDL statement.
pub(super) struct Group {
    /// In the text of its server.
    pub(super) gtid: Option<(Gtid, String)>,
    /// The number in the other fields of its GTID event, if it has any.
    pub(super) detail: Option<u64>,
    pub(super) outcome: String,
    /// How often each table has been altered before it. The table's column is named after that number.
    pub(super) alters: [usize; TABLES],
    /// The first group that a reader needs if it stops after this one.
    pub(super) resume_at: usize,
}

impl Group {
    pub(super) fn is_complete(&self) -> bool {
        self.outcome != "INTERRUPTED"
    }
}

impl File {
    pub(super) fn new(server: Server, number: usize, follows_restart: bool, has_checksums: bool) -> Self {
        let mut file = Self { server, name: Self::name(number), has_checksums, events: Vec::new(), end: 4 };
        file.append(&Event::format_description(server.version(), follows_restart, has_checksums), None, true);
        file
    }

    /// The numbers soon get a seventh digit.
    pub(super) fn name(number: usize) -> String {
        format!("binlog.{}", 999_998 + number)
    }

    pub(super) fn append(&mut self, event: &Event, group: Option<usize>, has_position: bool) {
        let start = self.end;
        self.end += event.length(self.has_checksums);
        let raw = event.encode(if has_position { self.end } else { 0 }, 0, self.has_checksums);
        self.events.push(Logged { raw, start, group, heartbeat: None });
    }

    pub(super) fn append_heartbeat(&mut self) {
        let (event, position) = match self.server {
            Server::MySql => (Event::heartbeat_v2(&self.name, self.end), self.end),
            _ if self.server.is_mariadb() && self.end > u32::MAX.into() => {
                (Event::heartbeat(&self.name, Some(self.end)), 0)
            }
            _ => (Event::heartbeat(&self.name, None), self.end),
        };
        self.events.last_mut().unwrap().heartbeat = Some(event.encode(position, 0, self.has_checksums));
    }
}
