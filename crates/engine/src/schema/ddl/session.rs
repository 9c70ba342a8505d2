//! The settings of the session that ran a statement, as its binlog event records them.

use millstream_binlog::event::{Query, StatusVar, StatusVars};
use millstream_binlog::{Charset, Timestamp};
use millstream_doris_sink::internal::Zone;
use serde::{Deserialize, Serialize};

use crate::schema::charset::can_store;
use crate::schema::ddl::token::{Token, Tokens};

// Bits of `sql_mode`.
const REAL_AS_FLOAT: u64 = 1;
const ORACLE: u64 = 1 << 9;
const MAXDB: u64 = 1 << 12;
const STRICT: u64 = 3 << 21;
const PAD_CHAR_TO_FULL_LENGTH: u64 = 1 << 31;
/// MariaDB only.
const EMPTY_STRING_IS_NULL: u64 = 1 << 32;

/// MariaDB's bit for `explicit_defaults_for_timestamp` in the event's flags.
const EXPLICIT_TIMESTAMPS: u32 = 1 << 24;

/// The server that wrote the binlog.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Writer {
    pub(crate) mariadb: bool,
    pub(crate) version: (u32, u32, u32),
}

impl Writer {
    /// Whether the event's flags include `explicit_defaults_for_timestamp`. In older versions it is a global setting.
    fn flags_timestamp_mode(self) -> bool {
        let since = [(10, 5, 17), (10, 6, 9), (10, 7, 5), (10, 8, 4), (10, 9, 2)];
        let of_series = since.into_iter().find(|since| (since.0, since.1) == (self.version.0, self.version.1));
        self.mariadb && self.version >= of_series.unwrap_or((10, 10, 0))
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Session<'a> {
    pub(crate) sql_mode: u64,
    pub(crate) mariadb: bool,
    /// Whether TIMESTAMP columns are NOT NULL by default; `None` if the event does not record this setting.
    pub(crate) implicit_timestamps: Option<bool>,
    /// When the statement began, in seconds since 1970.
    pub(crate) started: Option<i64>,
    /// When the server logged it. Unlike `started`, this does not depend on `SET timestamp` or on replication.
    logged: u32,
    /// The character set of the statement's text; `Binary` if the text could not be decoded.
    client: Charset,
    /// The character set to which the server converted literals.
    connection: Charset,
    status: Option<StatusVars<'a>>,
    /// The session's default collations, if there is no `status`.
    collations: &'a [u16],
}

/// A statement with the settings of its session that decide how it defines columns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoggedStatement {
    pub(crate) sql: String,
    sql_mode: u64,
    mariadb: bool,
    implicit_timestamps: Option<bool>,
    client: String,
    connection: String,
    collations: Vec<u16>,
}

impl LoggedStatement {
    /// `None` if the text is not UTF-8. Connection strings and passwords in table options are not kept.
    pub(crate) fn new(sql: &[u8], session: &Session<'_>) -> Option<Self> {
        let is_secret = |token: Token<'_>| token.is_word("CONNECTION");
        if Tokens::new(sql, session.sql_mode, session.mariadb).any(is_secret) {
            return None;
        }

        Some(Self {
            sql: String::from_utf8(sql.to_vec()).ok()?,
            sql_mode: session.sql_mode,
            mariadb: session.mariadb,
            implicit_timestamps: session.implicit_timestamps,
            client: session.client.to_string(),
            connection: session.connection.to_string(),
            collations: session.default_collations(),
        })
    }

    pub(crate) fn session(&self) -> Session<'_> {
        let charset = |name: &str| Charset::from_name(name).unwrap_or(Charset::Binary);
        Session {
            implicit_timestamps: self.implicit_timestamps,
            client: charset(&self.client),
            connection: charset(&self.connection),
            collations: &self.collations,
            ..Session::with_mode(self.sql_mode, self.mariadb)
        }
    }

    pub(super) fn tokens(&self) -> Tokens<'_> {
        Tokens::new(self.sql.as_bytes(), self.sql_mode, self.mariadb)
    }
}

impl<'a> Session<'a> {
    /// A UTF-8 session with the server's default settings.
    pub(crate) const fn with_mode(sql_mode: u64, mariadb: bool) -> Self {
        let utf8 = Charset::Utf8mb4;
        Self {
            sql_mode,
            mariadb,
            implicit_timestamps: None,
            started: None,
            logged: 0,
            client: utf8,
            connection: utf8,
            status: None,
            collations: &[],
        }
    }

    /// `timestamp` is that of the event's header.
    pub(crate) fn of(query: &Query<'a>, timestamp: u32, writer: Writer) -> Self {
        let started = (timestamp > 0).then_some(timestamp.into());
        let logged = timestamp.wrapping_add(query.exec_time);
        let mut session = Self { started, logged, status: Some(query.status), ..Self::with_mode(0, writer.mariadb) };
        let charset = |id| Charset::from_collation(id).unwrap_or(Charset::Binary);
        for var in session.variables() {
            match var {
                StatusVar::SqlMode(bits) => session.sql_mode = bits,
                StatusVar::Charset { client, connection, .. } => {
                    session.client = charset(client);
                    session.connection = charset(connection);
                }
                StatusVar::ExplicitDefaults(explicit) => session.implicit_timestamps = Some(!explicit),
                StatusVar::Flags(bits) if writer.flags_timestamp_mode() => {
                    session.implicit_timestamps = Some(bits & EXPLICIT_TIMESTAMPS == 0);
                }
                _ => {}
            }
        }
        if !session.client.is_utf8() && session.client.decode(query.sql, &mut Vec::new()).is_err() {
            session.client = Charset::Binary;
        }
        session
    }

    fn variables(&self) -> impl Iterator<Item = StatusVar<'a>> + use<'a> {
        self.status.into_iter().flat_map(|status| status.iter().map_while(Result::ok))
    }

    /// Whether a value that does not fit its column is an error.
    pub(crate) const fn is_strict(&self) -> bool {
        self.sql_mode & STRICT != 0
    }

    /// Whether CHAR values are read with their trailing spaces.
    pub(crate) const fn pads_char(&self) -> bool {
        self.sql_mode & PAD_CHAR_TO_FULL_LENGTH != 0
    }

    pub(crate) const fn real_is_float(&self) -> bool {
        self.sql_mode & REAL_AS_FLOAT != 0
    }

    /// Whether a compatibility mode gives this type name another meaning.
    pub(crate) fn redefines(&self, type_name: &str) -> bool {
        self.sql_mode & MAXDB != 0 && type_name == "timestamp"
            || self.sql_mode & ORACLE != 0 && self.mariadb && ["date", "blob"].contains(&type_name)
    }

    /// Whether a string literal reaches a column of this character set unchanged.
    pub(crate) fn preserves(&self, literal: &str, column: Charset) -> bool {
        let is_bytes = |charset: Charset| charset == Charset::Binary;
        // The server does not convert to or from `binary`, so the other character set must be ASCII-compatible.
        let is_reinterpreted = is_bytes(column) && !is_bytes(self.connection) && !self.connection.has_ascii()
            || is_bytes(self.connection) && !is_bytes(column) && !column.has_ascii();
        !is_reinterpreted && [self.client, self.connection, column].iter().all(|charset| can_store(*charset, literal))
    }

    pub(crate) const fn empty_is_null(&self) -> bool {
        self.mariadb && self.sql_mode & EMPTY_STRING_IS_NULL != 0
    }

    /// The collation that this session uses for a character set, if the event names one.
    pub(crate) fn default_collation(&self, charset: Charset) -> Option<u16> {
        self.default_collations().into_iter().find(|id| Charset::from_collation(*id) == Some(charset))
    }

    fn default_collations(&self) -> Vec<u16> {
        let mut ids = self.collations.to_vec();
        for var in self.variables() {
            match var {
                StatusVar::DefaultUtf8mb4Collation(id) => ids.push(id),
                StatusVar::CharsetCollations(pairs) => ids.extend(pairs.iter().map(|(_, id)| id)),
                _ => {}
            }
        }
        ids
    }

    /// What `CURRENT_TIMESTAMP` with these fractional digits returns. The event has the fraction if the statement uses it.
    pub(crate) fn start(&self, digits: u8) -> Option<Timestamp> {
        let logged =
            self.variables().find_map(|var| if let StatusVar::Microseconds(it) = var { Some(it) } else { None });
        let micros = if digits == 0 { 0 } else { truncated(logged?, digits)? };
        Some(Timestamp { seconds: u64::try_from(self.started?).ok()?, micros })
    }

    /// The session's time zone. The event names it if the statement uses it.
    pub(crate) fn zone(&self) -> Option<&'a str> {
        str::from_utf8(self.status?.time_zone()?).ok()
    }

    /// Whether the zone is still what it was for the statement. A server can have another `SYSTEM` zone since its `start`.
    pub(crate) fn has_present_zone(&self, start: Option<i64>) -> bool {
        // The start is known only to a second.
        self.zone() != Some("SYSTEM") || start.is_some_and(|start| start <= i64::from(self.logged).saturating_add(1))
    }

    /// The zone's UTC offset in seconds, if it is UTC or given as an offset.
    pub(crate) fn fixed_offset(&self, system_is_utc: bool) -> Option<i32> {
        match self.zone()? {
            "UTC" => Some(0),
            "SYSTEM" => system_is_utc.then_some(0),
            name => name.parse::<Zone>().ok().filter(|_| name.starts_with(['+', '-']))?.fixed_offset(),
        }
    }

    /// Whether daylight saving time cannot affect the statement: it used UTC, a fixed offset or no time zone.
    pub(crate) fn has_fixed_zone(&self, system_is_utc: bool) -> bool {
        self.status.and_then(|status| status.time_zone()).is_none() || self.fixed_offset(system_is_utc).is_some()
    }
}

/// Microseconds with only this many fractional digits.
pub(super) fn truncated(micros: u32, digits: u8) -> Option<u32> {
    let unit = 10_u32.pow(6_u32.checked_sub(digits.into())?);
    micros.checked_sub(micros.checked_rem(unit)?)
}
