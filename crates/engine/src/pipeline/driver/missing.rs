//! Keeps a target incomplete while it has NULL for a value that Doris cannot store.
//!
//! The state has the sequence numbers of such rows before they are committed. A row that changes gets a new number, so the
//! gap is closed once Doris has no current row with NULL and one of those numbers.
//!
//! | Rule | Without it |
//! |---|---|
//! | Doris is asked only once the rows are visible | a row that has not arrived counts as changed |
//! | An answer closes nothing if rows were added meanwhile | an update that keeps the value closes the gap |
//! | After a partial update, all later numbers count | an update of another column closes the gap |

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::{RowSet, quote_name};
use millstream_doris_sink::{DorisClient, Label, Mode, SinkError};
use tokio::time::Instant;

use super::Core;
use crate::checkpoint::Missing;
use crate::config::SnapshotMode;
use crate::delivery::{SourceOffset, TargetNo};
use crate::error::{RunError, chain};
use crate::name::ColumnPlace;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::doris::reporting::error_log::ErrorLog;
use crate::tasks::{Spec, Tasks};
use crate::topology::TableEvent;

/// The least pause between two queries, and the pause as a multiple of the last one's duration.
const LEAST_REST: Duration = Duration::from_secs(1);
const REST_FACTOR: u32 = 20;
const VISIBLE_WITHIN: Duration = Duration::from_secs(3);
/// Rows can also disappear without a load, as by a TRUNCATE.
const WITHOUT_LOADS: Duration = Duration::from_secs(20);

/// A query for one gap.
struct Question {
    place: ColumnPlace,
    missing: Missing,
    mode: Mode,
    shard: Option<Arc<str>>,
    /// The columns that identify a row of a history.
    key: Vec<String>,
    /// Whether the history has the row of each of its deletes.
    has_snapshot: bool,
}

impl Question {
    /// Whether one of the rows is still current.
    async fn is_open(&self, client: &DorisClient) -> Result<bool, SinkError> {
        let rows = RowSet::new(self.place.target.parts(), self.mode, self.shard.as_deref());
        let rows = rows.after(self.missing.rows.first().and_then(|(first, _)| first.checked_sub(1)));
        let among = |ranges: &[(i64, i64)]| {
            let terms = ranges.iter().map(|(low, high)| format!("{} BETWEEN {low} AND {high}", rows.sequence()));
            format!("{} IS NULL AND ({})", quote_name(&self.place.column), Vec::from_iter(terms).join(" OR "))
        };
        let lacks = among(&self.missing.rows);

        if self.mode.holds_current_rows() {
            return client.sql().has_any(rows.matching(&lacks)).await;
        }

        let rows = client.sql().since_truncation(rows).await?;
        let written = format!("{lacks} AND `_ms_op` <> 'd'");
        if !self.key.is_empty() {
            return client.sql().has_current(rows, &self.key, &written).await;
        }

        // Without a key, a row is removed by a delete with the same values, so that delete lacks the value too.
        let mut deletes = 0;
        if self.has_snapshot && !self.missing.deletes.is_empty() {
            deletes = client.sql().count_all(rows.matching(&among(&self.missing.deletes))).await?;
        }
        Ok(client.sql().count_all(rows.matching(&written)).await? > deletes)
    }

    /// Returns the gaps that are closed. One that cannot be checked stays open.
    async fn ask_all(client: Arc<DorisClient>, questions: Vec<Self>) -> Vec<(ColumnPlace, Missing)> {
        let mut closed = Vec::new();
        for question in questions {
            match question.is_open(&client).await {
                Ok(true) => {}
                Ok(false) => closed.push((question.place, question.missing)),
                Err(e) => {
                    tracing::debug!(table = %question.place.target, reason = chain(&e), "cannot check for missing values")
                }
            }
        }
        closed
    }
}

/// The progress of one gap towards its next query.
struct Watched {
    missing: Missing,
    /// The stream's position after the rows were encoded.
    position: SourceOffset,
    /// Since when that position is committed.
    committed: Option<Instant>,
    /// The target's last load, and since when it is known.
    last_load: (Option<Label>, Instant),
    /// When the last query began.
    asked: Option<Instant>,
}

#[derive(Default)]
pub(super) struct MissingWatch {
    watched: BTreeMap<(TargetNo, String), Watched>,
    query: Tasks<(Vec<(ColumnPlace, Missing)>, Duration)>,
    rests_until: Option<Instant>,
}

impl Core<'_> {
    /// Each open gap of a target that receives rows.
    fn missing_values(&self) -> impl Iterator<Item = (&AttachedTarget, ColumnPlace, &Missing)> {
        let topology = self.dispatcher.topology();
        let sources =
            topology.sources().filter(|(_, source)| source.notes.targets.any(|it| !it.missing.open.is_empty()));
        let targets =
            sources.flat_map(|(name, source)| topology.targets_of(source).map(move |target| (name, source, target)));
        targets.flat_map(move |(name, source, (no, destination))| {
            source.notes.target(&destination.name).missing.open.iter().filter_map(move |(column, missing)| {
                let place =
                    ColumnPlace { source: name.clone(), target: destination.name.clone(), column: column.clone() };
                Some((self.dispatcher.target_by_number(no)?, place, missing))
            })
        })
    }

    /// Stores the rows that were encoded without their values. Call this before each checkpoint.
    pub(super) fn store_missing(&mut self) -> Result<(), RunError> {
        for entry in self.sink.errors().map(ErrorLog::take_missing).unwrap_or_default() {
            self.apply(TableEvent::ValuesMissing(Box::new(entry)))?;
        }

        let partial = self.missing_values().filter(|(target, ..)| target.partial_updates);
        let onwards =
            |missing: &Missing| Some(Missing { rows: vec![(missing.rows.first()?.0, i64::MAX)], ..Missing::default() });
        for entry in Vec::from_iter(partial.filter_map(|(_, place, missing)| Some((place, onwards(missing)?)))) {
            self.apply(TableEvent::ValuesMissing(Box::new(entry)))?;
        }
        Ok(())
    }

    /// Whether the visible table has all rows of its snapshot, and gets the changes.
    fn is_streaming(&self, target: &AttachedTarget) -> bool {
        let dispatcher = &self.dispatcher;
        dispatcher.topology().destination(target.no).is_ok_and(|it| !it.is_changing() && it.rebuild.is_none())
            && dispatcher.follows_main(target.source)
            && dispatcher.merge().is_live(target.group)
            && self.sink.shows_snapshot(target, dispatcher.delivery())
    }

    /// `None` if the target no longer has the column.
    fn question(&self, target: &AttachedTarget, place: ColumnPlace, missing: &Missing) -> Option<Question> {
        let schema = target.mapping.schema();
        schema.columns.iter().find(|column| column.name == place.column)?;
        let key = schema.key.iter().filter_map(|at| Some(schema.columns.get(*at)?.name.clone())).collect();
        let shard = self.dispatcher.topology().destination(target.no).ok()?.shard.clone();
        let has_snapshot = self.preparer.config.snapshot.mode != SnapshotMode::Never;
        Some(Question { place, missing: missing.clone(), mode: target.mode, shard, key, has_snapshot })
    }

    /// Checks all gaps at the end of a bounded run, whose loads are visible.
    pub(super) async fn close_missing(&mut self) -> Result<(), RunError> {
        let Some(client) = self.preparer.client.clone() else { return Ok(()) };
        let mut closed = Vec::new();
        let mut questions = Vec::new();
        for (target, place, missing) in
            self.missing_values().filter(|(target, _, it)| !it.has_ambiguous_key && self.is_streaming(target))
        {
            match self.question(target, place.clone(), missing) {
                Some(question) => questions.push(question),
                None => closed.push((place, missing.clone())),
            }
        }

        closed.extend(Question::ask_all(client, questions).await);
        closed.into_iter().try_for_each(|gap| self.apply(TableEvent::ValuesChanged(Box::new(gap))))
    }
}

impl Watched {
    fn is_due(&mut self, run: &Core<'_>, target: &AttachedTarget, now: Instant) -> bool {
        let dispatcher = &run.dispatcher;
        let is_at_rest = dispatcher.delivery().is_at_rest() && dispatcher.is_clean();
        if is_at_rest || run.reporter.freshness.of(target.no).passed.is_superset(&self.position) {
            self.committed.get_or_insert(now);
        }

        let load = run.sink.last_label(target.lane());
        if self.last_load.0 != load {
            self.last_load = (load, now);
        }

        // A load takes a moment to become visible.
        let is_recent = |at: Instant| at.saturating_duration_since(self.last_load.1) < VISIBLE_WITHIN;
        let may_differ =
            self.asked.is_none_or(|at| is_recent(at) || now.saturating_duration_since(at) >= WITHOUT_LOADS);
        let is_due = may_differ && self.committed.is_some_and(|at| run.sink.shows_commits(target, at));
        if is_due {
            self.asked = Some(now);
        }
        is_due
    }
}

impl MissingWatch {
    pub(super) fn update(&mut self, run: &mut Core<'_>, now: Instant) -> Result<(), RunError> {
        let mut closed = Vec::new();
        if let Some((found, duration)) = self.query.try_next() {
            self.rests_until = now.checked_add(duration.saturating_mul(REST_FACTOR).max(LEAST_REST));
            closed = found;
        }

        let is_free = self.query.is_empty() && self.rests_until.is_none_or(|end| end <= now);
        if is_free
            && !run.dispatcher.is_inside()
            && let Some(client) = run.preparer.client.clone()
        {
            let questions = self.due_questions(run, now, &mut closed);
            if !questions.is_empty() {
                let query = async move { (Question::ask_all(client, questions).await, now.elapsed()) };
                self.query.spawn(Spec::optional("a check for missing values"), query);
            }
        }
        closed.into_iter().try_for_each(|gap| run.apply(TableEvent::ValuesChanged(Box::new(gap))))
    }

    /// Adds to `closed` the gaps whose columns are gone.
    fn due_questions(
        &mut self,
        run: &Core<'_>,
        now: Instant,
        closed: &mut Vec<(ColumnPlace, Missing)>,
    ) -> Vec<Question> {
        let mut earlier = core::mem::take(&mut self.watched);
        let mut questions = Vec::new();
        for (target, place, missing) in
            run.missing_values().filter(|(target, _, it)| !it.has_ambiguous_key && run.is_streaming(target))
        {
            let id = (target.no, place.column.clone());
            let Some(question) = run.question(target, place.clone(), missing) else {
                closed.push((place, missing.clone()));
                continue;
            };

            let position = run.dispatcher.merge().processed();
            let new = || Watched {
                missing: missing.clone(),
                position: position.clone(),
                committed: None,
                last_load: (None, now),
                asked: None,
            };
            let mut watched = earlier.remove(&id).filter(|it| it.missing == *missing).unwrap_or_else(new);
            if watched.is_due(run, target, now) {
                questions.push(question);
            }
            self.watched.insert(id, watched);
        }
        questions
    }
}
