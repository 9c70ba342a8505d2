//! Reads the settings for how often tables are flushed: `interval` in `[[table]]` and `[[route]]`, and
//! `sink.loads_per_minute`. Also `sink.retry_quarantined`.

use core::time::Duration;

use crate::config::section::{Reading, Section};
use crate::config::{Config, NameCase, Pattern, Route};

const MIN_INTERVAL: Duration = Duration::from_millis(10);
/// The longest flush interval: half of the 3600 s after which Doris aborts a precommitted load.
const MAX_INTERVAL: Duration = Duration::from_secs(1800);
/// The default of `sink.loads_per_minute`. Doris keeps this many labels per database by default
/// (`label_num_threshold`), so at this rate each label is kept for a minute.
const LOADS_PER_MINUTE: usize = 2000;
const BULK_BYTES: u64 = 256 << 20;
const RETRY_QUARANTINED: Duration = Duration::from_secs(60);

/// The flush settings as written, without defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pacing {
    /// Whether `sink.flush.interval` is `"auto"`.
    pub(super) is_auto: bool,
    pub(super) bulk_bytes: Option<u64>,
    pub(super) concurrency: Option<i64>,
    pub(super) tables: Vec<(Pattern, Duration)>,
    pub(super) routes: Vec<(Route, Duration)>,
    pub(super) loads_per_minute: Option<i64>,
    pub(super) retry_quarantined: Option<Duration>,
}

/// Reads `sink.flush.interval`, unless it was `"auto"`.
pub(super) fn sink_interval(r: &mut Reading<'_>, flush: &mut Section) -> Option<Duration> {
    flush.duration_or(r, "interval", MIN_INTERVAL, MAX_INTERVAL, ", or \"auto\"")
}

/// The key `interval` of a table or route.
fn interval(r: &mut Reading<'_>, section: &mut Section) -> Option<Duration> {
    if section.take_word(r, "interval", "auto") {
        let message =
            "\"auto\" is allowed only for sink.flush.interval. Use a duration such as \"2s\", or remove the key";
        r.problems.push(section.key("interval"), message);
    }
    section.duration(r, "interval", MIN_INTERVAL, MAX_INTERVAL)
}

/// Reads the interval of a table or route. As in `[sink]`, it may also be written `flush.interval`.
pub(super) fn own_interval(r: &mut Reading<'_>, section: &mut Section) -> Option<Duration> {
    let mut flush = section.section(r, "flush");
    let nested = interval(r, &mut flush);
    flush.finish(r);
    interval(r, section).or(nested)
}

impl Config {
    /// Returns the flush interval set for a target's table or route. If several pipelines take turns loading a merged
    /// table, this interval also overrides their schedule.
    pub(crate) fn own_interval(
        &self,
        (database, table): (&str, &str),
        sink: (&str, &str),
        case: NameCase,
    ) -> Option<Duration> {
        let pacing = &self.routes.added.pacing;
        let tables = pacing.tables.iter().filter(|(pattern, _)| pattern.matches(database, table, case));
        let routes = pacing.routes.iter().filter(|(route, _)| self.routes.leads(route, (database, table), sink, case));
        tables.map(|of| of.1).chain(routes.map(|of| of.1)).next()
    }

    /// Whether `flush.interval = "auto"` closes epochs early. It does not where an epoch is expensive: with a state in an
    /// object store, and with an atomic database.
    pub(crate) fn closes_epochs_early(&self) -> bool {
        let is_plain_doris = matches!(&self.sink, super::Sink::Doris(doris) if doris.atomic.is_none());
        self.routes.added.pacing.is_auto && is_plain_doris && self.remote_state().is_none()
    }

    /// Makes `flush.interval = "auto"` a fixed interval.
    pub(crate) const fn disable_early_closes(&mut self) {
        self.routes.added.pacing.is_auto = false;
    }

    /// The shortest flush interval of any target.
    pub(crate) fn shortest_interval(&self) -> Duration {
        let pacing = &self.routes.added.pacing;
        pacing
            .tables
            .iter()
            .map(|of| of.1)
            .chain(pacing.routes.iter().map(|of| of.1))
            .fold(self.sink.flush().interval, Ord::min)
    }

    /// The size in bytes of bulk loads, the large loads used for big snapshots and backlogs; 0 disables them.
    ///
    /// They are disabled with `at-least-once`, where loads become visible in any order, so a delete could overtake the
    /// row that it deletes.
    pub(crate) fn bulk_bytes(&self) -> usize {
        let is_ordered =
            matches!(&self.sink, super::Sink::Doris(doris) if doris.delivery != super::Delivery::AtLeastOnce);
        usize::try_from(self.routes.added.pacing.bulk_bytes.unwrap_or(BULK_BYTES))
            .ok()
            .filter(|_| is_ordered)
            .unwrap_or(0)
    }

    /// The number of concurrent loads, if it is set.
    pub(crate) fn concurrency(&self) -> Option<usize> {
        self.routes.added.pacing.concurrency.and_then(|loads| usize::try_from(loads).ok())
    }

    /// The delay before the first automatic retry of a quarantined target; `None` if retries are disabled.
    pub(crate) fn retry_quarantined(&self) -> Option<Duration> {
        Some(self.routes.added.pacing.retry_quarantined.unwrap_or(RETRY_QUARANTINED)).filter(|wait| !wait.is_zero())
    }

    /// The load rate per database at which busy tables are flushed less often; 0 means no limit.
    pub(crate) fn loads_per_minute(&self) -> usize {
        self.routes.added.pacing.loads_per_minute.and_then(|n| usize::try_from(n).ok()).unwrap_or(LOADS_PER_MINUTE)
    }
}
