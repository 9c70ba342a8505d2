//! Looks up the rows that a mirror's load deletes, and stores that choice in the load log.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::ColumnType;
use millstream_doris_sink::internal::mirror::{Chooser, ComparedColumn, Lookup};
use millstream_doris_sink::internal::{Backoff, Source};
use millstream_doris_sink::{DorisClient, Label};
use tokio::time::{Instant, sleep};

use super::load_log::LoadLog;
use super::lookups::{Lookups, Page};
use crate::delivery::LoadId;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::default::ColumnDefault;
use crate::schema::shape::DELETED_AT;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::doris::commit::txn::visible;
use crate::sink::doris::upload::flight::{Flights, InFlightGuard};
use crate::sink::event::Failed;
use crate::text::plural;

/// The rows that the first page of a lookup returns for each delete, and the most rows of any page.
const ROWS_PER_DELETE: usize = 4;
const MAX_PAGE_ROWS: usize = 20_000;
/// Each page may have this many times the rows of the one before it.
const PAGE_GROWTH: usize = 8;
/// As long as a rejected load is retried.
const GIVE_UP: Duration = Duration::from_secs(15 * 60);
/// The attempts for a query that Doris rejects, as it may while a table is altered.
const TABLE_TRIES: u32 = 5;

/// How the deletes of a mirror's load are matched with rows in Doris.
#[derive(Default)]
pub(crate) struct Matching {
    /// The columns that a source row always gives the same value.
    columns: Vec<ComparedColumn>,
    /// For a delete that finds no row: the columns that depend on no generated one, if they determine the others. A
    /// virtual column can have another value each time that it is read.
    without_generated: Option<Vec<ComparedColumn>>,
    /// Set if Doris may have rows as they were before a cascade, which a round then deletes: the columns that no cascade
    /// changes. It is empty if they cannot show whether Doris has such a row.
    without_cascaded: Option<Vec<ComparedColumn>>,
    /// Whether the mirror has marked rows, which the source no longer has.
    pub(crate) has_marks: bool,
}

impl Matching {
    /// `defaults` are those of the source table's columns. `cascaded` has the ordinals of the columns that may have
    /// changed in the source, and await a cascade round.
    pub(crate) fn of(target: &AttachedTarget, defaults: &[ColumnDefault], cascaded: &[usize]) -> Self {
        let (Writer::Doris { plan, .. }, Some(shape)) = (&target.writer, target.mapping.shape()) else {
            return Self::default();
        };
        let is_generated = |at: &usize| defaults.get(*at).is_some_and(ColumnDefault::is_generated);
        let may_cascade = |at: &usize| is_generated(at) || cascaded.contains(at);

        let mut columns = Vec::new();
        let mut independent = Vec::new();
        let mut stable = Vec::new();
        for planned in &plan.columns {
            let Source::Column(at) = planned.source else { continue };
            let Some(origin) = shape.origins.get(at).filter(|origin| !origin.is_volatile()) else { continue };

            let is_json = shape.schema.columns.get(at).is_some_and(|column| column.ty == ColumnType::Json);
            let column = ComparedColumn::new(planned.name.clone(), planned.doris_type, is_json);
            if !origin.inputs().iter().any(is_generated) {
                independent.push(column.clone());
            }
            if !origin.inputs().iter().any(may_cascade) {
                stable.push(column.clone());
            }
            columns.push(column);
        }

        // A cascade can bring a row into the filter, and Doris then has no older form of it.
        if shape.placing_inputs().any(|at| may_cascade(&at)) {
            stable.clear();
        }

        // If an input is excluded or masked, a generated column may be all that distinguishes two rows.
        let hides_input = defaults.iter().enumerate().any(|(at, default)| {
            !default.is_generated() && *default != ColumnDefault::Omitted && target.mapping.ordinal(at).is_none()
        });
        let without_generated = (independent.len() < columns.len() && !hides_input).then_some(independent);

        // A comparison of bytes may have left the row out, or computed other values for it.
        if shape.has_bytewise_rows && shape.formulas().any(|formula| formula.program.is_collated()) {
            return Self { columns, without_generated, without_cascaded: Some(Vec::new()), has_marks: false };
        }
        Self {
            columns,
            without_generated,
            without_cascaded: (!cascaded.is_empty()).then_some(stable),
            has_marks: false,
        }
    }
}

/// The work for the choice of one load.
pub(in crate::sink::doris) struct ChoiceJob {
    pub(in crate::sink::doris) load: LoadId,
    pub(in crate::sink::doris) table: QualifiedName,
    pub(in crate::sink::doris) label: String,
    /// The target's previous load, with its database.
    pub(in crate::sink::doris) before: Option<(String, Label)>,
    pub(in crate::sink::doris) matching: Matching,
    pub(in crate::sink::doris) client: Arc<DorisClient>,
    pub(in crate::sink::doris) load_log: LoadLog,
    pub(in crate::sink::doris) lookups: Arc<Lookups>,
}

impl ChoiceJob {
    /// Makes and stores the choice. It needs none of the slots for loads, so other tables do not wait for it.
    pub(in crate::sink::doris) async fn run(&self, flights: &Flights) -> Result<(), Failed> {
        let _timer = self.lookups.time_choice(self.load);
        if let Some((database, before)) = &self.before {
            let _flight = flights.begin(self.load);
            visible(&self.client, database, *before).await?;
        }
        let flight = flights.begin_lookups(self.load);

        let (head, body) = self.load_log.body(&self.label).map_err(|e| self.unreadable(e))?;
        let header = head.columns.clone();
        let columns = self.matching.columns.clone();
        let mut chooser = self.blocking(move || Chooser::of_load(&header, body, columns)).await?;
        chooser = self.look_up_all(chooser, &flight).await?;

        if let Some(columns) = self.matching.without_generated.clone().filter(|_| chooser.unmatched() > 0) {
            chooser = self.blocking(move || chooser.by_other_columns(columns)).await?;
            chooser = self.look_up_all(chooser, &flight).await?;
        }

        let unexplained;
        (unexplained, chooser) = self.count_unexplained(chooser, &flight).await?;
        if unexplained > 0 {
            return Err(self.lacks_rows(unexplained));
        }

        let load_log = self.load_log.clone();
        let label = self.label.clone();
        let stored = self.blocking(move || {
            load_log.keep_choice(&label, &head, |out| chooser.write_with_unmatched(out))?;
            Ok(load_log.upload_choice(&label))
        });
        Ok(stored.await??)
    }

    /// Counts the deletes that have no row, not even in the form that it had before a pending cascade.
    async fn count_unexplained(&self, chooser: Chooser, flight: &InFlightGuard) -> Result<(usize, Chooser), Failed> {
        let rows = chooser.unmatched();
        let Some(stable) = self.matching.without_cascaded.clone().filter(|_| rows > 0) else {
            return Ok((rows, chooser));
        };
        tracing::debug!(table = %self.table, rows, "deletes found no row while a cascade round is pending");
        if stable.is_empty() {
            return Ok((0, chooser));
        }

        // The rows that this finds are not deleted, because no cascade may have touched them.
        let (older, chooser) = self.blocking(move || Ok((chooser.by_other_columns(stable)?, chooser))).await?;
        Ok((self.look_up_all(older, flight).await?.unmatched(), chooser))
    }

    async fn look_up_all(&self, mut chooser: Chooser, flight: &InFlightGuard) -> Result<Chooser, Failed> {
        loop {
            let lookup;
            (lookup, chooser) = self.blocking(move || Ok((chooser.next_lookup()?, chooser))).await?;
            let Some(lookup) = lookup else { return Ok(chooser) };
            chooser = self.look_up(lookup, chooser, flight).await?;
        }
    }

    async fn look_up(
        &self,
        mut lookup: Lookup,
        mut chooser: Chooser,
        flight: &InFlightGuard,
    ) -> Result<Chooser, Failed> {
        let mut after = 0;
        let mut limit = chooser.missing(&lookup).saturating_mul(ROWS_PER_DELETE).min(MAX_PAGE_ROWS);
        loop {
            if self.matching.has_marks {
                lookup.skip_marked(DELETED_AT);
            }
            let wanted = chooser.missing(&lookup);
            let rows = self
                .ask(Page { lookup: &lookup, mirror: self.load.target, table: &self.table, after, limit }, flight)
                .await?;
            chooser.offer(&rows);

            let missing = chooser.missing(&lookup);
            let Some((last, _)) = rows.last().filter(|_| missing > 0 && rows.len() >= limit) else {
                return Ok(chooser);
            };
            after = *last;
            limit = limit.saturating_mul(PAGE_GROWTH).min(MAX_PAGE_ROWS);

            if missing < wanted {
                (lookup, chooser) = self.blocking(move || Ok((chooser.narrowed(&lookup)?, chooser))).await?;
            }
        }
    }

    /// Runs a query, with the retries that a load gets.
    async fn ask(&self, page: Page<'_>, flight: &InFlightGuard) -> Result<Vec<(i64, u128)>, Failed> {
        let began = Instant::now();
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        loop {
            let error = match Box::pin(self.lookups.ask(page, flight)).await {
                Ok(answer) => {
                    flight.advanced();
                    return Ok(answer);
                }
                Err(error) => error,
            };

            let reason = format!("cannot look up the deleted rows: {error}");
            let is_final =
                if error.is_retryable() { began.elapsed() >= GIVE_UP } else { backoff.tries() >= TABLE_TRIES };
            match (error.is_outage(), is_final) {
                (true, true) => return Err(flight.attribute(Failed::of(&self.table.to_string(), error))),
                (false, true) => return Err(Failed::OfTable(format!("{}: {reason}", self.table))),
                (true, false) => flight.refused(&reason),
                (false, false) => flight.refused_for_table(&reason),
            }
            sleep(backoff.next(&mut fastrand::Rng::new())).await;
        }
    }

    fn lacks_rows(&self, missing: usize) -> Failed {
        Failed::LacksRows(format!(
            "{} differs from its source: Doris lacks at least {} that the source has just updated or deleted. The table \
             may have been changed in Doris, or in the source without a binlog entry",
            self.table,
            plural(missing as u64, "row")
        ))
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, RunError> {
        let result = tokio::task::spawn_blocking(work).await.unwrap_or_else(|e| Err(io::Error::other(e)));
        result.map_err(|e| self.unreadable(e))
    }

    fn unreadable(&self, e: io::Error) -> RunError {
        let text =
            format!("{}: could not rewrite the saved load {} in the state directory: {e}", self.table, self.label);
        StopReason::StateDirectory.stopped(text).with_source(e)
    }
}
