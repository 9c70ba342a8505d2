//! Passwords that can change while a program runs.

use core::fmt;
use core::panic::RefUnwindSafe;
use core::pin::Pin;
use std::io;
use std::time::Duration;

/// A password that is being fetched.
pub type PendingPassword<'s> = Pin<Box<dyn Future<Output = io::Result<String>> + Send + 's>>;

/// Supplies the password for each login, for example from a file or a token service.
pub trait PasswordSource: fmt::Debug + Send + Sync + RefUnwindSafe {
    /// The current password. An error must not contain it.
    fn password(&self) -> PendingPassword<'_>;

    /// Called when a server has denied a login, so that a cached password can be dropped.
    ///
    /// Return `Some(delay)` to treat the denial as temporary: the login then fails after that delay, with a retryable
    /// error.
    fn denied(&self) -> Option<Duration> {
        None
    }
}
