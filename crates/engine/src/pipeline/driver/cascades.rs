//! Drives the replication of foreign key cascades: reads foreign keys from the source, saves pending repairs in the
//! state, and schedules the repair of affected child rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use millstream_binlog::Position;
use millstream_wire::Connection;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::cascades::Unions;
use crate::cascades::catalog::{self, Definition};
use crate::cascades::{Cascades, Scope, Stored, Unfollowed};
use crate::dispatch::Dispatcher;
use crate::error::{RunError, chain};
use crate::pipeline::add_table::PrepareError;
use crate::pipeline::driver::Driver;
use crate::schema::exact::is_locked;
use crate::schema::ident::QualifiedName;
use crate::snapshot::reader;
use crate::status::CascadeStatus;
use crate::verify::link::Stream;

/// A migration creates many tables in a row. They share one warning, which is logged when no table has been created for
/// this long.
const QUIET: Duration = Duration::from_secs(2);

/// The tables' foreign key definitions, and the end of the binlog after they were read.
type Definitions = (BTreeMap<QualifiedName, Definition>, Position);

/// The foreign key definitions, and whether the server writes cascades to the binlog.
type Answer = Result<(Definitions, bool), RunError>;

#[derive(Default)]
pub(super) struct CascadeState {
    reading: JoinSet<Answer>,
    /// The unreplicated foreign key cascades for which a warning was already logged or queued.
    reported: Option<Unfollowed>,
    unreported: Option<(Unfollowed, Instant)>,
    /// When the run met its stop condition, in Unix milliseconds (from [`Cascades::now`]).
    goal_since: Option<u64>,
}

impl CascadeState {
    pub(super) fn is_reading(&self) -> bool {
        !self.reading.is_empty()
    }

    /// Waits for the result of the foreign key query. Cancel-safe.
    pub(super) async fn next(&mut self) -> Answer {
        match self.reading.join_next().await {
            Some(answer) => answer.map_err(unread)?,
            None => core::future::pending().await,
        }
    }

    /// Logs the queued warning about unreplicated cascades, if its delay has passed or the run is ending.
    pub(super) fn warn(&mut self, ends: bool) {
        let due = self.unreported.take_if(|(_, since)| ends || since.elapsed() >= QUIET);
        if let Some(warning) = due.and_then(|(unfollowed, _)| unfollowed.warning()) {
            tracing::warn!("{warning}");
        }
    }

    /// Whether all cascades up to the run's end position have been applied to the targets.
    pub(super) fn are_cascades_followed(&mut self, dispatcher: &Dispatcher) -> bool {
        let cascades = dispatcher.cascades();
        let since = *self.goal_since.get_or_insert_with(|| cascades.now());
        !cascades.is_waiting() && cascades.oldest(None).is_none_or(|oldest| oldest > since)
    }
}

fn unread(e: impl core::error::Error) -> RunError {
    RunError::away(format!("cannot read the foreign keys from the source: {}", chain(&e))).source_lost()
}

async fn read(
    connection: &mut Connection,
    scope: &Scope,
    tables: BTreeSet<QualifiedName>,
    known: &BTreeSet<QualifiedName>,
) -> Answer {
    let is_captured = |name: &QualifiedName| scope.captures(name);
    let tables = loop {
        match catalog::read(connection, (scope.case(), is_captured), tables.clone(), known).await {
            // A restart would only meet the same lock.
            Err(e) if e.connection().is_some_and(is_locked) => {
                tracing::warn!("cannot read the foreign keys of a table that DDL has locked; retrying")
            }
            result => break result.map_err(unread)?,
        }
    };
    let end = reader::high_watermark(connection).await.map_err(unread)?;
    let native =
        connection.query_all("SHOW GLOBAL VARIABLES LIKE 'innodb_native_foreign_keys'").await.map_err(unread)?;
    Ok(((tables, end), native.text(0, "Value").is_some_and(catalog::are_logged)))
}

/// Reads the foreign keys of the captured `tables` when the pipeline starts or restarts.
pub(crate) async fn start(
    connection: &mut Connection,
    stored: Stored,
    (scope, tables): (Scope, Vec<QualifiedName>),
    is_resumed: bool,
) -> Result<Cascades, RunError> {
    let followed =
        tables.iter().map(|name| scope.name(&name.database, &name.table)).filter(|name| scope.follows(name)).collect();
    let (definitions, are_logged) = read(connection, &scope, followed, &BTreeSet::new()).await?;
    let unions = Unions::read(connection, &scope).await.map_err(unread)?;
    Ok(Cascades::new(scope, definitions, (stored, unions), is_resumed && !are_logged))
}

impl Driver<'_> {
    /// Advances the repair of rows that cascades have changed. Runs in every iteration of the main loop, before table
    /// changes are applied.
    pub(super) fn serve_cascades(&mut self) -> Result<(), RunError> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.dispatcher.cascades_mut().set_time(crate::pipeline::driver::millis(now));
        self.cascades.warn(false);
        if !self.dispatcher.cascades().has_suspects() {
            return Ok(());
        }
        let (at_boundary, has_room) = self.verifier_may();
        let at_boundary = at_boundary && !self.reporter.paused().stream;
        let Self { dispatcher, sink, collations, verifier, cascades, .. } = self;
        let stream = &mut Stream { dispatcher, sink, collations, at_boundary, has_room };
        let (has_ended, repaired) = verifier.serve_rounds(stream, cascades.goal_since.is_some())?;
        self.session.cascades.add(has_ended.into(), repaired);
        self.lifecycle().apply_found()?;
        if has_ended { self.save_suspects(false) } else { Ok(()) }
    }

    /// Saves the parent key values whose child rows may need a repair, if that set has changed.
    ///
    /// The values must be durable no later than the checkpoint that covers the parent change, and before a repair
    /// overwrites the only copy of such a value in Doris.
    pub(super) fn save_suspects(&mut self, at_once: bool) -> Result<(), RunError> {
        let Some(suspects) = self.dispatcher.cascades_mut().take_unsaved() else { return Ok(()) };
        Ok(self.store.set_suspects(self.era, &suspects, at_once)?)
    }

    /// Logs the tables that stay stale until the next start, because a shutdown does not wait for cascade repairs.
    pub(super) fn warn_of_pending_cascades(&self) {
        let tables: Vec<String> =
            self.dispatcher.cascades().suspect_tables().into_iter().take(20).map(ToString::to_string).collect();
        if self.stop_seen.is_some() && !tables.is_empty() {
            tracing::warn!(
                tables = tables.join(", "),
                "stopped before all foreign key cascades were applied; the next start applies them"
            );
        }
    }

    /// Starts to read the foreign key definitions that the stream waits for.
    pub(super) fn ask_for_foreign_keys(&mut self) {
        let cascades = self.dispatcher.cascades();
        let Some(scope) = cascades.scope().filter(|_| cascades.is_waiting() && !self.cascades.is_reading()) else {
            return;
        };
        // Preflight has already warned about the tables that existed at startup.
        self.cascades.reported.get_or_insert_with(|| cascades.unfollowed());
        let (scope, (tables, known), preparer) = (scope.clone(), cascades.question(), Arc::clone(&self.preparer));
        self.cascades.reading.spawn(async move {
            let mut connection = preparer.connection().await.map_err(|e| match e {
                PrepareError::Later(reason) | PrepareError::Refused(reason) => unread(std::io::Error::other(reason)),
                other => unread(std::io::Error::other(format!("{other:?}"))),
            })?;
            let answer = read(&mut connection, &scope, tables, &known).await;
            connection.close().await;
            answer
        });
    }

    pub(super) fn on_foreign_keys(&mut self, answer: Answer) -> Result<(), RunError> {
        let ((tables, end), are_logged) = answer?;
        self.dispatcher.cascades_mut().learn(tables, end);
        if !are_logged {
            let news = self.cascades.reported.get_or_insert_default().news(self.dispatcher.cascades().unfollowed());
            let mut unreported = self.cascades.unreported.take().map(|(earlier, _)| earlier).unwrap_or_default();
            unreported.news(news);
            self.cascades.unreported = Some((unreported, Instant::now()));
        }
        Ok(())
    }

    /// The cascade status. `None` if no cascade can affect a table for which cascades are replicated.
    pub(super) fn cascade_status(&self) -> Option<CascadeStatus> {
        let cascades = self.dispatcher.cascades();
        let age = |oldest: u64| Duration::from_millis(cascades.now().saturating_sub(oldest)).as_secs_f64();
        (cascades.has_children() || cascades.has_suspects())
            .then(|| CascadeStatus { pending_seconds: cascades.oldest(None).map(age), ..self.session.cascades })
    }
}
