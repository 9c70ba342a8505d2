//! The time at which a row counts as loaded. It never falls behind a time up to which all loads were declared visible,
//! even if the machine's clock is set back.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;

/// The column that holds this time, in UTC.
pub const LOADED_AT: &str = "_ms_loaded_at";

static PASSED: AtomicU64 = AtomicU64::new(0);

/// The time for a row that is written now, in microseconds since 1970.
#[must_use]
pub fn now() -> u64 {
    let micros = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros();
    u64::try_from(micros).unwrap_or(0).max(PASSED.load(Ordering::Relaxed).saturating_add(1))
}

/// Has all later rows get a time after `micros`.
pub fn pass(micros: u64) {
    PASSED.fetch_max(micros, Ordering::Relaxed);
}

/// Returns a time that no earlier row is after, and that all later rows are after.
#[must_use]
pub fn cut() -> u64 {
    let time = now();
    pass(time);
    time
}

/// Microseconds since 1970 as Doris reads a DATETIME.
#[must_use]
pub fn text(micros: u64) -> String {
    let time = i64::try_from(micros).ok().and_then(|micros| Timestamp::from_microsecond(micros).ok());
    time.unwrap_or(Timestamp::MAX).strftime("%Y-%m-%d %H:%M:%S%.6f").to_string()
}
