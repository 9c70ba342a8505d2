//! Writes the watermarks to `ms_freshness`, if it is configured.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::versions::Purpose;
use super::{INTERVAL, Tracking, is_due};
use crate::error::RunError;
use crate::reason::StopReason;
use crate::sink::doris::reporting::freshness::ALL_TABLES;
use crate::tasks::{Spec, Tasks};

/// Each check of all Doris tables is followed by a write. This is the interval if there are no such checks.
const LONGEST_INTERVAL: Duration = Duration::from_secs(15);
/// How long the end of a run waits for slow partition lists.
const SLOW_TABLES_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Publisher {
    published: Option<Instant>,
    writer: Tasks<Result<(), String>>,
    /// Why the last write failed.
    pub(super) problem: Option<String>,
}

impl Publisher {
    pub(super) const fn hurry(&mut self) {
        self.published = None;
    }

    fn ended(&mut self, result: Result<(), String>) {
        result.as_ref().err().filter(|_| self.problem.is_none()).inspect(|why| tracing::warn!("{why}"));
        self.problem = result.err();
    }

    async fn finish(&mut self) {
        if let Some(result) = self.writer.join().await {
            self.ended(result);
        }
    }
}

impl Tracking<'_> {
    /// Starts a write, if one is due. Call it right after the watermarks were refreshed.
    pub(super) fn publish_if_due(&mut self, now: Instant) {
        let Some(table) = self.sink.freshness() else { return };
        let tracker = &mut self.watermarks;
        let publisher = &mut tracker.publisher;
        if let Some(result) = publisher.writer.try_next() {
            publisher.ended(result);
        }
        if !publisher.writer.is_empty() || !is_due(publisher.published, LONGEST_INTERVAL, now) {
            return;
        }
        let mut rows = BTreeMap::new();
        for ((target, _), progress) in &tracker.targets {
            for name in [target.to_string(), ALL_TABLES.to_owned()] {
                let own = progress.watermarks();
                rows.entry(name).and_modify(|all| *all = own.with(*all)).or_insert(own);
            }
        }
        let marks: Option<Vec<_>> = tracker.targets.values().map(|it| it.complete.proven.as_ref()).collect();
        let oldest = marks.into_iter().flatten().min_by_key(|mark| mark.probe.began);
        let write = table.publish(rows, oldest.map(|mark| mark.offset.to_string()).as_deref());
        publisher.writer.spawn(Spec::optional("a write of ms_freshness"), write);
        publisher.published = Some(now);
    }

    /// Publishes the final watermarks of a run that has met its stop condition.
    pub(in crate::pipeline::driver) async fn publish_last_watermarks(&mut self) {
        if self.sink.freshness().is_none() {
            return;
        }
        let mut published = timeout(INTERVAL, self.check_and_publish()).await;
        if published.is_ok() && self.watermarks.versions.slow.has_unanswered() {
            timeout(SLOW_TABLES_TIMEOUT, self.await_slow_answers()).await.ok();
            published = timeout(INTERVAL, self.publish_now()).await;
        }
        if published.is_err() {
            tracing::warn!("the last write of ms_freshness timed out, so it may show an earlier time");
        }
    }

    /// Deletes the rows that the process has written since `millstream retire` deleted the earlier ones.
    pub(in crate::pipeline::driver) async fn withdraw_watermarks_if_retired(self, result: &Result<(), RunError>) {
        let is_retired = result.as_ref().is_err_and(|e| e.reason() == Some(StopReason::Retired));
        let Some(table) = self.sink.freshness().filter(|_| is_retired) else { return };
        let deleted = timeout(INTERVAL, Box::pin(table.publish(BTreeMap::new(), None))).await;
        if let Err(reason) = deleted.unwrap_or_else(|_| Err("timed out".to_owned())) {
            tracing::warn!(reason, "cannot delete this pipeline's rows from ms_freshness; delete them yourself");
        }
    }

    async fn check_and_publish(&mut self) {
        self.watermarks.publisher.finish().await;
        // The sink notices with a short delay that committed loads have become visible, so wait for it.
        while !self.sink.unseen_loads().is_empty() {
            sleep(Duration::from_millis(20)).await;
        }
        self.watermarks.checks.task = Tasks::default();
        self.refresh_watermarks(Instant::now());
        self.check_targets(Purpose::Regular, &|_, _| true);
        if let Some(ended) = self.watermarks.checks.task.join().await {
            self.check_ended(ended);
        }
        self.publish_now().await;
    }

    async fn publish_now(&mut self) {
        self.refresh_watermarks(Instant::now());
        self.watermarks.publisher.hurry();
        self.publish_if_due(Instant::now());
        self.watermarks.publisher.finish().await;
    }
}
