//! The settings that expressions depend on.

use core::fmt;
use std::sync::Arc;

use aws_lc_rs::hmac;
use millstream_binlog::DateTime;
use millstream_doris_sink::InvalidDate;
use millstream_doris_sink::internal::Zone;

use super::calendar::{self, DAY, SECOND};

/// The secret key of `hash()`.
#[derive(Clone)]
pub(crate) struct HashKey(pub(super) Arc<hmac::Key>);

impl HashKey {
    pub(crate) fn new(secret: &[u8]) -> Self {
        Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, secret)))
    }

    /// The result of `hash(text)`.
    pub(crate) fn hash(&self, text: &str) -> String {
        hex::encode(hmac::sign(&self.0, text.as_bytes()))
    }

    /// Identifies the key without revealing it. The hashed input is not valid UTF-8, so no column value has the same
    /// hash.
    pub(crate) fn fingerprint(&self) -> String {
        hmac::sign(&self.0, b"\xfffingerprint").as_ref().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
    }
}

impl PartialEq for HashKey {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint() == other.fingerprint()
    }
}

impl Eq for HashKey {}

impl fmt::Debug for HashKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HashKey(***)")
    }
}

/// The settings that expressions depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) invalid_date: InvalidDate,
    pub(crate) hash_key: Option<HashKey>,
    pub(crate) zone: Zone,
}

impl Settings {
    /// The date and time in the target's time zone, for microseconds since 1970 UTC.
    pub(crate) fn civil(&self, micros: u64) -> Option<DateTime> {
        calendar::civil(self.local(micros.into())?)
    }

    fn offset(&self, utc: i64) -> i64 {
        i64::from(self.zone.offset(utc.div_euclid(SECOND))).saturating_mul(SECOND)
    }

    /// Converts microseconds since 1970 UTC to the target's time zone.
    pub(super) fn local(&self, micros: i128) -> Option<i64> {
        let utc = calendar::checked(micros)?;
        calendar::checked(utc.saturating_add(self.offset(utc)).into())
    }

    /// The inverse of [`Self::local`]. As in MySQL, a time that daylight saving repeats maps to its first occurrence,
    /// and a skipped time to the end of the gap.
    pub(super) fn utc(&self, local: i64) -> i64 {
        let [before, after] = [-DAY, DAY].map(|by| local.saturating_sub(self.offset(local.saturating_add(by))));
        [before, after].into_iter().find(|utc| self.local((*utc).into()) == Some(local)).unwrap_or_else(|| {
            let mut seconds = (after / SECOND..=before / SECOND).map(|second| second.saturating_mul(SECOND));
            seconds.find(|utc| self.offset(*utc) == self.offset(before)).unwrap_or(before)
        })
    }
}
