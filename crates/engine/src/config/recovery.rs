//! Reads the settings for running unattended: bad values, retries, purged binlogs and the freshness table.

use std::time::Duration;

use super::section::{Reading, Section};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Recovery {
    /// With `sink.on_bad_value = "null"`, the maximum number of bad values per target and hour.
    pub(crate) max_bad_values: Option<u64>,
    /// The longest pause of the stream while parked tables rejoin it.
    pub(crate) retry_max_delay: Duration,
    /// `source.on_purged = "rebuild"`.
    pub(crate) rebuilds_if_purged: bool,
    pub(crate) freshness_database: Option<String>,
}

impl Recovery {
    /// Reads `source.on_purged`.
    pub(super) fn on_purged(r: &mut Reading<'_>, source: &mut Section) -> bool {
        source.choice(r, "on_purged", &[("stop", false), ("rebuild", true)]).unwrap_or(false)
    }

    pub(super) fn read(r: &mut Reading<'_>, sink: &mut Section, is_doris: bool, rebuilds_if_purged: bool) -> Self {
        if !is_doris {
            let keys = ["on_bad_value", "max_bad_values", "retry_max_delay", "freshness_database"];
            sink.elsewhere(r, &keys, "is only valid with sink.type = \"doris\"");
            return Self::default();
        }
        let is_null = sink.choice(r, "on_bad_value", &[("fail", false), ("null", true)]).unwrap_or(false);
        let limit = sink.integer(r, "max_bad_values", 1, 1_000_000_000).map_or(10_000, i64::unsigned_abs);
        let delay = sink.duration(r, "retry_max_delay", Duration::from_secs(1), Duration::from_secs(86_400));
        let freshness_database = sink.string(r, "freshness_database");
        if freshness_database
            .as_deref()
            .is_some_and(|name| !name.starts_with(char::is_alphabetic) || name.contains(['.', ' ']))
        {
            r.problems.push(sink.key("freshness_database"), "must be the name of a Doris database, such as \"ods\"");
        }
        Self {
            max_bad_values: is_null.then_some(limit),
            retry_max_delay: delay.unwrap_or(Duration::from_secs(60)),
            rebuilds_if_purged,
            freshness_database,
        }
    }
}
