//! The reasons for which a read from the source fails.

use millstream_wire::Error;

use crate::failpoint::Broken;
use crate::snapshot::ReadError;

/// Why a job failed.
#[derive(Debug)]
pub(crate) enum JobError {
    Wire(Error),
    Read(ReadError),
    /// Every attempt found rows of the chunk locked by other sessions.
    Locked(ReadError),
    /// The source address now points to a different server, which has this identity.
    OtherServer(String),
    /// Rows could not be decoded.
    Data(String),
    /// The main loop did not acknowledge a full table scan before the table lock had to be released.
    Busy,
    /// A full table scan was cancelled, because its rows could neither be delivered nor buffered.
    Stalled,
    /// A failpoint injected the failure.
    Hook(Broken),
}

impl From<Broken> for JobError {
    fn from(broken: Broken) -> Self {
        Self::Hook(broken)
    }
}

impl JobError {
    /// Whether the job's table was dropped or altered.
    pub(crate) fn is_altered(&self) -> bool {
        matches!(self, Self::Read(e) if e.is_altered())
    }

    /// Whether the server or the account allows no more connections.
    pub(crate) fn is_connection_limit(&self) -> bool {
        matches!(self, Self::Wire(e) if crate::connect::is_connection_limit(e))
    }

    /// Whether the same job may succeed later on the same server.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Wire(e) => e.is_retryable() || e.is_connect() || e.is_transport(),
            Self::Read(e) => e.connection().is_some_and(|e| e.is_retryable() || e.is_transport()),
            Self::OtherServer(_) | Self::Data(_) => false,
            Self::Locked(_) | Self::Busy | Self::Stalled | Self::Hook(_) => true,
        }
    }
}

impl core::fmt::Display for JobError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Wire(e) => e.fmt(f),
            Self::Read(e) => match e.connection() {
                Some(cause) => write!(f, "{e}: {cause}"),
                None => e.fmt(f),
            },
            Self::Locked(e) => write!(f, "rows remained locked by other transactions {e}"),
            Self::OtherServer(uuid) => write!(f, "the source address now points to a different server ({uuid})"),
            Self::Data(text) => f.write_str(text),
            Self::Busy => {
                f.write_str("millstream was too busy to start the full table scan in time, and released the table lock")
            }
            Self::Stalled => f.write_str(
                "the scan was paused or stalled, and the state directory has no space for its remaining rows, so it \
                 was cancelled to release its metadata lock; free disk space there",
            ),
            Self::Hook(broken) => broken.fmt(f),
        }
    }
}
