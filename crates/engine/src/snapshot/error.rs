//! Errors that occur while reading a snapshot.

use core::fmt;

use crate::key::KeyError;

/// An error while reading a chunk or querying the server.
#[derive(Debug)]
pub struct ReadError(Box<Kind>);

#[derive(Debug)]
enum Kind {
    Wire { during: &'static str, source: millstream_wire::Error },
    Key { table: String, source: KeyError },
    Value { table: String, column: String, what: &'static str },
    Order { table: String },
    Answer { statement: &'static str, what: &'static str },
}

impl ReadError {
    #[cold]
    pub(crate) fn wire(during: &'static str, source: millstream_wire::Error) -> Self {
        Self(Box::new(Kind::Wire { during, source }))
    }

    #[cold]
    pub(crate) fn key(table: String, source: KeyError) -> Self {
        Self(Box::new(Kind::Key { table, source }))
    }

    #[cold]
    pub(crate) fn value(table: String, column: &str, what: &'static str) -> Self {
        Self(Box::new(Kind::Value { table, column: column.to_owned(), what }))
    }

    #[cold]
    pub(crate) fn order(table: String) -> Self {
        Self(Box::new(Kind::Order { table }))
    }

    #[cold]
    pub(crate) fn answer(statement: &'static str, what: &'static str) -> Self {
        Self(Box::new(Kind::Answer { statement, what }))
    }

    /// Returns the connection error, if that was the cause.
    #[must_use]
    pub fn connection(&self) -> Option<&millstream_wire::Error> {
        match &*self.0 {
            Kind::Wire { source, .. } => Some(source),
            _ => None,
        }
    }

    /// Whether the read failed with a lock conflict (ER_LOCK_WAIT_TIMEOUT, ER_LOCK_DEADLOCK, ER_LOCK_NOWAIT).
    #[must_use]
    pub fn is_locked(&self) -> bool {
        let server = self.connection().and_then(millstream_wire::Error::server_error);
        server.is_some_and(|e| matches!(e.code, 1205 | 1213 | 3572))
    }

    /// Whether the table was dropped or altered. The stream will reach the corresponding statement in the binlog later.
    #[must_use]
    pub fn is_altered(&self) -> bool {
        let server = self.connection().and_then(millstream_wire::Error::server_error);
        // Unknown database, column, table or index; table definition changed.
        matches!(&*self.0, Kind::Value { .. } | Kind::Key { .. } | Kind::Order { .. })
            || server.is_some_and(|e| matches!(e.code, 1049 | 1054 | 1146 | 1176 | 1412))
    }

    /// Whether the same read may succeed later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.connection().is_some_and(millstream_wire::Error::is_retryable)
    }
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            Kind::Wire { during, .. } => write!(f, "while {during}"),
            Kind::Key { table, .. } => write!(f, "the key of a row of {table} cannot be encoded"),
            Kind::Value { table, column, what } => write!(
                f,
                "{table}.{column}: {what}; the table was altered after millstream read its schema; restart \
                 millstream, or remove the table from source.tables"
            ),
            Kind::Order { table } => write!(
                f,
                "rows of {table} did not arrive in the expected key order; unless its collation was changed, this is \
                 a bug: please report it with the table's key definition, and exclude the table with \"!{table}\" in \
                 source.tables"
            ),
            Kind::Answer { statement, what } => write!(f, "{statement} {what}"),
        }
    }
}

impl core::error::Error for ReadError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match &*self.0 {
            Kind::Wire { source, .. } => Some(source),
            Kind::Key { source, .. } => Some(source),
            Kind::Value { .. } | Kind::Order { .. } | Kind::Answer { .. } => None,
        }
    }
}
