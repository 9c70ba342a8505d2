use core::fmt;

use millstream_wire::codec::{ParseError, Reader};

/// The 19 bytes before every event's body (`libs/mysql/binlog/event/binlog_event.h`, `Log_event_header`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventHeader {
    /// Seconds since 1970 UTC when the statement began; 0 in artificial events.
    pub timestamp: u32,
    /// Type of the body.
    pub event_type: EventType,
    /// The server on which the event was first logged.
    pub server_id: u32,
    /// The size of the whole event in bytes: header, body and checksum.
    pub length: u32,
    /// The low 32 bits of the event's end offset in its file. It is 0 in artificial events and inside MariaDB
    /// transactions, and meaningless inside a [`TransactionPayload`](crate::event::TransactionPayload). Use
    /// [`PositionTracker`](crate::PositionTracker) to get a reliable position.
    pub log_pos: u32,
    /// Bit flags. See the associated constants.
    pub flags: u16,
}

impl EventHeader {
    /// Length of the header in bytes.
    pub const LEN: usize = 19;
    /// Set on the FORMAT_DESCRIPTION of a binlog file that is still open, or was not closed cleanly.
    pub const IN_USE: u16 = 0x1;
    /// The statement depends on the session (temporary tables).
    pub const THREAD_SPECIFIC: u16 = 0x4;
    /// The event was generated for the stream and is not in the file.
    pub const ARTIFICIAL: u16 = 0x20;
    /// A reader that does not know the event type may skip the event.
    pub const IGNORABLE: u16 = 0x80;

    /// Whether `log_pos` must not be used as a position. True if the event was generated for the stream, or if it has
    /// no end offset.
    #[must_use]
    pub const fn is_artificial(&self) -> bool {
        self.is_made_for_stream() || self.log_pos == 0
    }

    /// Whether the event was generated for the stream and is not in any file.
    #[must_use]
    pub const fn is_made_for_stream(&self) -> bool {
        self.flags & Self::ARTIFICIAL != 0
    }

    /// Parses the header at the start of `raw` and ignores the rest. Returns `None` if `raw` is too short.
    #[must_use]
    pub fn of(raw: &[u8]) -> Option<Self> {
        Self::parse(&mut Reader::new(raw)).ok()
    }

    #[inline]
    pub(crate) fn parse(r: &mut Reader<'_>) -> Result<Self, ParseError> {
        let mut r = r.sub(Self::LEN, "event header")?;
        Ok(Self {
            timestamp: r.u32_le("timestamp")?,
            event_type: EventType(r.u8("event type")?),
            server_id: r.u32_le("server id")?,
            length: r.u32_le("event length")?,
            log_pos: r.u32_le("log position")?,
            flags: r.u16_le("event flags")?,
        })
    }
}

/// An event's type code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventType(pub u8);

macro_rules! event_types {
    ($($name:ident = $code:literal, $doc:literal;)*) => {
        impl EventType {
            $(#[doc = $doc] pub const $name: Self = Self($code);)*

            /// The server's name of the type, `UNKNOWN` for codes that neither MySQL nor MariaDB uses.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self.0 {
                    $($code => stringify!($name),)*
                    _ => "UNKNOWN",
                }
            }
        }
    };
}

event_types! {
    START_V3 = 1, "Start of a binlog file before MySQL 5.0.";
    QUERY = 2, "A statement.";
    STOP = 3, "Server shutdown.";
    ROTATE = 4, "Names the next binlog file.";
    INTVAR = 5, "Insert id of the next statement.";
    LOAD = 6, "LOAD DATA before 5.0.";
    SLAVE = 7, "Never written.";
    CREATE_FILE = 8, "LOAD DATA before 5.0.3.";
    APPEND_BLOCK = 9, "Data of LOAD DATA.";
    EXEC_LOAD = 10, "LOAD DATA before 5.0.3.";
    DELETE_FILE = 11, "End of a failed LOAD DATA.";
    NEW_LOAD = 12, "LOAD DATA before 5.0.3.";
    RAND = 13, "Seeds of RAND() of the next statement.";
    USER_VAR = 14, "A user variable of the next statement.";
    FORMAT_DESCRIPTION = 15, "First event of a file.";
    XID = 16, "Commit.";
    BEGIN_LOAD_QUERY = 17, "Data of LOAD DATA.";
    EXECUTE_LOAD_QUERY = 18, "LOAD DATA as a statement.";
    TABLE_MAP = 19, "Describes a table that row events refer to by id.";
    PRE_GA_WRITE_ROWS = 20, "Rows of 5.1 pre-releases.";
    PRE_GA_UPDATE_ROWS = 21, "Rows of 5.1 pre-releases.";
    PRE_GA_DELETE_ROWS = 22, "Rows of 5.1 pre-releases.";
    WRITE_ROWS_V1 = 23, "Inserted rows.";
    UPDATE_ROWS_V1 = 24, "Updated rows.";
    DELETE_ROWS_V1 = 25, "Deleted rows.";
    INCIDENT = 26, "Events may be missing from the binlog.";
    HEARTBEAT = 27, "A heartbeat with the low 32 bits of the position.";
    IGNORABLE = 28, "An event that can be skipped.";
    ROWS_QUERY = 29, "The statement that produced the row events.";
    WRITE_ROWS = 30, "Inserted rows.";
    UPDATE_ROWS = 31, "Updated rows.";
    DELETE_ROWS = 32, "Deleted rows.";
    GTID = 33, "Start of a transaction.";
    ANONYMOUS_GTID = 34, "Start of a transaction without GTID.";
    PREVIOUS_GTIDS = 35, "GTIDs of all earlier files.";
    TRANSACTION_CONTEXT = 36, "Group replication.";
    VIEW_CHANGE = 37, "Group replication.";
    XA_PREPARE = 38, "End of a prepared XA transaction.";
    PARTIAL_UPDATE_ROWS = 39, "Updated rows with partial JSON updates.";
    TRANSACTION_PAYLOAD = 40, "A compressed transaction.";
    HEARTBEAT_V2 = 41, "A heartbeat with the full position.";
    GTID_TAGGED = 42, "Start of a transaction, with a tag.";
    AURORA_99 = 99, "Specific to Amazon Aurora.";
    AURORA_PADDING = 100, "Amazon Aurora: padding.";
    ANNOTATE_ROWS = 160, "MariaDB: the statement that produced the row events.";
    BINLOG_CHECKPOINT = 161, "MariaDB: oldest file needed for recovery.";
    MARIADB_GTID = 162, "MariaDB: start of a transaction.";
    GTID_LIST = 163, "MariaDB: GTIDs of all earlier files.";
    START_ENCRYPTION = 164, "MariaDB: the rest of the file is encrypted.";
    QUERY_COMPRESSED = 165, "MariaDB: a compressed statement.";
    WRITE_ROWS_COMPRESSED_V1 = 166, "MariaDB: compressed rows.";
    UPDATE_ROWS_COMPRESSED_V1 = 167, "MariaDB: compressed rows.";
    DELETE_ROWS_COMPRESSED_V1 = 168, "MariaDB: compressed rows.";
    WRITE_ROWS_COMPRESSED = 169, "MariaDB: compressed rows.";
    UPDATE_ROWS_COMPRESSED = 170, "MariaDB: compressed rows.";
    DELETE_ROWS_COMPRESSED = 171, "MariaDB: compressed rows.";
    PARTIAL_ROW_DATA = 172, "MariaDB: a part of a large row event.";
}

impl fmt::Display for EventType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name(), self.0)
    }
}
