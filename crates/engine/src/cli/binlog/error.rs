//! The errors of `millstream binlog`.

use std::io;

use millstream_binlog::EventType;

use crate::cli::binlog::text::Escaped;

/// Why a binlog could not be read to its end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The options are invalid, conflict with each other, or do not apply to this source.
    #[error("{0}")]
    Usage(String),
    /// A file cannot be opened.
    #[error("{file}: cannot be opened")]
    Open {
        /// The file.
        file: String,
        /// The underlying error.
        source: io::Error,
    },
    /// An event cannot be decoded.
    #[error("{file}: {} at offset {offset}", named(*event, *inner))]
    Event {
        /// The file.
        file: String,
        /// The offset of the event. Inside a compressed transaction, the offset of the enclosing event.
        offset: u64,
        /// The event type, if it could be read.
        event: Option<EventType>,
        /// Whether the event is inside a compressed transaction.
        inner: bool,
        /// The underlying error.
        source: millstream_binlog::Error,
    },
    /// A row event has no preceding `TABLE_MAP` event for its table.
    #[error("{file}: {event} event at offset {offset}: no earlier TABLE_MAP event defines table id {table_id}{}",
        if *live { "; start at the beginning of a transaction" } else { "" })]
    NoTable {
        /// The file.
        file: String,
        /// The offset of the event.
        offset: u64,
        /// The event type.
        event: EventType,
        /// The table ID.
        table_id: u64,
        /// Whether the binlog was read from a server, starting at a position that the user chose.
        live: bool,
    },
    /// The server returned an error, or the connection failed.
    #[error("{at}: {doing}")]
    Server {
        /// The server's address, without credentials.
        at: String,
        /// The operation that failed.
        doing: &'static str,
        /// The underlying error.
        source: millstream_wire::Error,
    },
    /// The dumps stop before the end of the binlog.
    #[error("{at}: the binlog was not read to its end")]
    Short {
        /// The server's address, without credentials.
        at: String,
        /// The underlying error.
        source: millstream_binlog::Error,
    },
    /// SQL for the selected changes would not be exact. The text says why.
    #[error("no SQL was printed: {}", Escaped(.0.as_bytes()))]
    Inexact(String),
    /// The statements cannot be stored until all are known.
    #[error("cannot use a temporary file in {}; set TMPDIR to a directory with room for the output", std::env::temp_dir().display())]
    Spool(#[source] io::Error),
    /// The output cannot be written.
    #[error("cannot write the output")]
    Output(#[from] io::Error),
}

impl Error {
    /// Whether the output pipe was closed. This needs no error message.
    #[must_use]
    pub(crate) fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Output(e) if e.kind() == io::ErrorKind::BrokenPipe)
    }

    /// Whether this is a usage error.
    #[must_use]
    pub(crate) const fn is_usage(&self) -> bool {
        matches!(self, Self::Usage(_))
    }
}

fn named(event: Option<EventType>, inner: bool) -> String {
    let place = if inner { " inside the compressed transaction" } else { "" };
    match event {
        Some(event) => format!("{event} event{place}"),
        None => format!("event{place}"),
    }
}
