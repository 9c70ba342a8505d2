//! Reserves TCP ports across test processes.

use std::net::TcpListener;

use super::error::StartError;
use crate::paths::{self, FileLock};

/// The ports to choose from. They are below the kernel's ephemeral range, so no outgoing connection can occupy a
/// server's port while it restarts.
const RANGE: std::ops::Range<u16> = 20_000..32_000;

/// A port that is free now and reserved for this process among all that use this harness. Programs outside it may still
/// take it: a server that cannot bind is started again on another one.
#[derive(Debug)]
pub(crate) struct PortLease {
    port: u16,
    _lock: FileLock,
}

impl PortLease {
    /// Reserves a free port.
    pub(crate) fn take() -> Result<Self, StartError> {
        // Lock files are per user, because of file permissions. Conflicts between users are detected when binding.
        let dir = std::env::temp_dir().join(format!("millstream-ports-{}", paths::user_id()));
        let mut last = String::new();
        for _ in 0..200 {
            let port = fastrand::u16(RANGE);
            match FileLock::try_acquire(&dir.join(port.to_string())) {
                Ok(Some(lock)) if TcpListener::bind(("0.0.0.0", port)).is_ok() => {
                    return Ok(Self { port, _lock: lock });
                }
                Ok(_) => {}
                Err(error) => last = error.to_string(),
            }
        }
        Err(StartError::failed(format!("no free port among 200 tried {last}")))
    }

    /// The port's number.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }
}
