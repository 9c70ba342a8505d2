//! The connections and the rate limit that are shared by all targets of a verification pass.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::InvalidDate;
use millstream_doris_sink::internal::ExistingTable;
use millstream_doris_sink::internal::verify::{Dialect, Session};
use tokio::time::Instant;

use crate::checkpoint::Doubt;
use crate::mutex::lock;
use crate::verify::background;
use crate::verify::files::fingerprint;
use crate::verify::link::{Halt, Link};
use crate::verify::report::{Options, TargetReport};
use crate::verify::source::Source;
use crate::verify::state::{Pace, Progress, Slot};
use crate::verify::subject::Subject;
use crate::verify::watch::Watch;

/// How often a paused background comparison looks whether it may continue.
pub(crate) const YIELD_POLL: Duration = Duration::from_millis(250);

pub(crate) struct Context {
    pub(crate) link: Link,
    pub(crate) progress: Progress,
    /// The options of the pass, and those for its current target.
    requested: Options,
    pub(crate) options: Options,
    pub(crate) source: Source,
    pub(crate) doris: Session,
    /// Whether rows that the snapshot skipped may be missing in Doris.
    pub(crate) omits_rows: bool,
    /// The number of keys looked up in the source while repairing foreign key cascades.
    pub(crate) looked_up: u64,
    /// The rows that may be read beyond the rate limit, because the table has grown by them. A pass could otherwise chase
    /// the inserts for ever.
    pub(crate) growth: u64,
    /// The rate limit of a pass that is not in the background.
    next_read: Pace,
}

/// A target and its table definition in Doris.
#[derive(Clone)]
pub(crate) struct Described {
    pub(crate) subject: Arc<Subject>,
    pub(crate) found: ExistingTable,
    pub(crate) dialect: Dialect,
    /// A fingerprint of the source and target schemas. The target's verification restarts if it changes.
    pub(crate) form: u64,
}

impl Context {
    pub(crate) fn new(link: Link, progress: Progress, options: Options) -> Self {
        let source = Source::new(Arc::clone(&link.setup));
        let client = Arc::clone(&link.setup.client);
        let doris = if link.lane.is_round() { Session::new(client) } else { Session::for_scans(client) };
        Self {
            link,
            progress,
            requested: options.clone(),
            options,
            source,
            doris,
            omits_rows: true,
            looked_up: 0,
            growth: 0,
            next_read: Pace::default(),
        }
    }

    /// Reads the target's definition from Doris. Restarts the target's verification if the schema fingerprint has
    /// changed.
    pub(crate) async fn describe(&mut self, report: &TargetReport) -> Result<Described, Halt> {
        let setup = Arc::clone(&self.link.setup);
        let source = report.table.clone();
        let target = report.target.clone();
        let lane = self.link.lane;
        let found = self.link.call(move |stream, _| {
            Ok(stream.at_boundary.then(|| Subject::find(stream, &setup, &source, &target, lane)))
        });
        let subject = Arc::new(found.await?);
        let found =
            self.link.setup.client.catalog().describe_table(&subject.plan.database, &subject.plan.table).await?;
        let found = found.ok_or_else(|| Halt::Failed("the table no longer exists in Doris".to_owned()))?;
        let form = fingerprint(&(subject.no, &subject.table.schema, &subject.plan, &found.columns));
        let may_end =
            |doubt: &Doubt| report.mode.holds_current_rows() && !(doubt.must_ask && self.progress.slot.is_background());
        let doubt = subject.comparison.doubt.filter(|doubt| may_end(doubt) && self.requested.condition.is_none());
        if self.progress.with(|_, cursor| cursor.form) != Some(form) {
            self.progress.reset();
            self.growth = 0;
            self.progress.with(|outcome, _| {
                outcome.began_with_gap = subject.gap;
                outcome.difference = subject.comparison.difference.as_ref().map(|it| it.id);
                outcome.doubt = doubt.map(|it| it.id);
            });
        }

        // The scan of a range may pass many rows that it does not return.
        self.source.is_gentle = self.progress.is_periodic() || self.requested.condition.is_some();
        self.options = if self.progress.is_urgent() {
            let repair = doubt.is_some_and(|doubt| doubt.cause.allows_repair());
            Options { repair, rows_per_second: self.link.setup.config.snapshot.rows_per_second, ..Options::default() }
        } else {
            self.requested.clone()
        };
        Ok(Described { subject, found, dialect: self.doris.dialect().await?, form })
    }

    /// Starts to track a target's changes and loads, once the stream has passed the current end of the binlog.
    pub(crate) async fn watch(&self, subject: &Arc<Subject>, room: Option<usize>) -> Result<Watch, Halt> {
        let end = self.source.end_of_log().await?;
        let watch = Watch::open(&self.link, subject, &self.progress, end, room).await;
        self.progress.with(|outcome, _| {
            outcome.from.get_or_insert_with(|| watch.point());
        });
        Ok(watch)
    }

    /// Whether Doris has 1970-01-01 for the source's invalid dates.
    pub(crate) fn has_epoch_dates(&self) -> bool {
        self.link.setup.encoding.invalid_date == InvalidDate::Epoch
    }

    /// The queue to which a table of this size must move, so that it does not delay smaller ones.
    pub(crate) fn larger_queue(&self, rows: u64) -> Option<usize> {
        let Slot::Queue(queue) = self.progress.slot else { return None };
        Some(background::queue_for(rows, self.options.schedule())).filter(|fitting| *fitting > queue)
    }

    /// Caps the row count of one read at the number that the rate limit allows in half a second.
    pub(crate) fn at_once(&self, rows: u64) -> u64 {
        if self.options.rows_per_second == 0 { rows } else { rows.min(self.options.rows_per_second / 2) }.max(1)
    }

    /// Waits until the rate limit allows `rows` more rows. Earlier idle time shortens this wait, but does not carry
    /// over to later calls.
    pub(crate) async fn throttle(&mut self, rows: u64) {
        let charged = rows.saturating_sub(self.growth);
        self.growth = self.growth.saturating_sub(rows);
        let Some(micros) = charged.saturating_mul(1_000_000).checked_div(self.options.rows_per_second) else { return };
        if charged == 0 && rows > 0 {
            return;
        }

        let [periodic, urgent] = &self.progress.shared.next_reads;
        let pace = match self.progress.slot {
            Slot::Once | Slot::Check => &self.next_read,
            Slot::Queue(_) if self.progress.is_urgent() => urgent,
            Slot::Queue(_) => periodic,
        };
        tokio::time::sleep_until(reserve(pace, Duration::from_micros(micros))).await;
    }

    /// Waits while this background comparison has to pause for a one-time pass. No tap may be collecting changes.
    pub(crate) async fn yield_to_foreground(&self) {
        while self.progress.must_yield() {
            tokio::time::sleep(YIELD_POLL).await;
        }
    }
}

/// Takes the next `time` of a rate limit. Returns when it ends.
fn reserve(pace: &Pace, time: Duration) -> Instant {
    let now = Instant::now();
    let mut next = lock(pace);
    let end = next.unwrap_or(now).checked_add(time).unwrap_or(now).max(now);
    *next.insert(end)
}
