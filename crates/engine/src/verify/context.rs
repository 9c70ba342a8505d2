//! The connections and the rate limit that are shared by all targets of a verification pass.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::table::ExistingTable;
use millstream_doris_sink::verify::{Dialect, Session};
use tokio::time::Instant;

use crate::verify::files::fingerprint;
use crate::verify::link::{Halt, Link};
use crate::verify::report::{Options, TargetReport};
use crate::verify::source::Source;
use crate::verify::state::Progress;
use crate::verify::subject::Subject;
use crate::verify::watch::Watch;

pub(crate) struct Context {
    pub(crate) link: Link,
    pub(crate) progress: Progress,
    pub(crate) options: Options,
    pub(crate) source: Source,
    pub(crate) doris: Session,
    /// Whether rows that the snapshot skipped may be missing in Doris.
    pub(crate) omits_rows: bool,
    /// The number of keys looked up in the source while repairing foreign key cascades.
    pub(crate) looked_up: u64,
    /// When the rate limit allows the next read.
    next_read_at: Instant,
}

/// A target and its table definition in Doris.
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
        let doris = Session::new(Arc::clone(&link.setup.client));
        Self { link, progress, options, source, doris, omits_rows: true, looked_up: 0, next_read_at: Instant::now() }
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
        let found = self.link.setup.client.describe_table(&subject.plan.database, &subject.plan.table).await?;
        let found = found.ok_or_else(|| Halt::Failed("the table no longer exists in Doris".to_owned()))?;
        let form = fingerprint(&(subject.no, &subject.table.schema, &subject.plan, &found.columns));
        if self.progress.with(|_, cursor| cursor.form) != Some(form) {
            self.progress.reset();
            self.progress.with(|outcome, _| outcome.began_with_gap = subject.gap);
        }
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

    /// Caps the row count of one read at the number that the rate limit allows in half a second.
    pub(crate) fn at_once(&self, rows: u64) -> u64 {
        if self.options.rows_per_second == 0 { rows } else { rows.min(self.options.rows_per_second / 2) }.max(1)
    }

    /// Waits until the rate limit allows `rows` more rows. Earlier idle time shortens this wait, but does not carry
    /// over to later calls.
    pub(crate) async fn throttle(&mut self, rows: u64) {
        let Some(micros) = rows.saturating_mul(1_000_000).checked_div(self.options.rows_per_second) else { return };
        let now = Instant::now();
        self.next_read_at = self.next_read_at.checked_add(Duration::from_micros(micros)).unwrap_or(now).max(now);
        tokio::time::sleep_until(self.next_read_at).await;
    }
}
