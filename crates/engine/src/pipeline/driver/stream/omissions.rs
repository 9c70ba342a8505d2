//! Handles a source whose binlog omits changes, and the doubts that a start has found.

use std::collections::BTreeMap;

use crate::checkpoint::{DoubtCause, DoubtedTables, MetadataKey};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::driver::Driver;
use crate::source::upstream::Upstream;
use crate::status::Time;
use crate::topology::{SourceTable, TableEvent};

/// Describes a gap that is known only by the time at which it was noticed.
fn gap_until_now(cause: DoubtCause) -> String {
    format!("{} ({})", Time::now(), cause.text())
}

impl Driver<'_> {
    /// Restarts the pipeline if the source logs a table's changes again, because only a start finds the tables that were
    /// created meanwhile. Otherwise like [`Self::note_omissions`].
    pub(super) fn check_omissions(&mut self, upstream: &Upstream) -> Result<(), RunError> {
        let case = self.core.preparer.case;
        let has_ended = |(name, source): (&QualifiedName, &SourceTable)| {
            source.is_captured() && source.notes.omitted.is_some() && upstream.omits(name, case).is_none()
        };
        if self.core.dispatcher.topology().sources().any(has_ended) {
            return Err(RunError::planned_restart("the source logs changes again"));
        }
        self.note_omissions(upstream)
    }

    /// Stores which tables get no changes from the source. Fails if another host may serve them, or if the sink cannot
    /// be compared afterwards.
    pub(crate) fn note_omissions(&mut self, upstream: &Upstream) -> Result<(), RunError> {
        let case = self.core.preparer.case;
        let mut changed = BTreeMap::new();
        let mut omitted = Vec::new();
        for (name, source) in self.core.dispatcher.topology().sources().filter(|(_, source)| source.is_captured()) {
            let why = upstream.omits(name, case);
            if why.is_some() {
                omitted.push(name.clone());
            }
            if why != source.notes.omitted {
                changed.insert(name.clone(), why);
            }
        }

        if self.core.preparer.client.is_none() {
            let Some(problem) = changed.into_values().flatten().next() else { return Ok(()) };
            tracing::error!("the source's settings have changed, so changes of the last seconds may be missing");
            return Err(RunError::retryable(problem));
        }

        if !changed.is_empty() {
            let gap = gap_until_now(DoubtCause::ReplicationSettings);
            self.core.apply(TableEvent::Omitted { tables: changed, gap })?;
            // No checkpoint may follow for a long time.
            self.core.store.flush()?;
        }
        match upstream.hides(omitted.into_iter(), case) {
            Some(problem) if self.limits.failover_after.is_some() => Err(RunError::retryable(problem)),
            _ => Ok(()),
        }
    }

    /// Raises the doubts that were stored before the main loop ran.
    pub(in crate::pipeline::driver) fn raise_start_doubts(&mut self) -> Result<(), RunError> {
        let stored: Vec<(DoubtCause, DoubtedTables)> =
            self.core.store.metadata(MetadataKey::StartDoubts)?.unwrap_or_default();
        if stored.is_empty() {
            return Ok(());
        }

        let case = self.core.preparer.case;
        for (cause, doubted) in stored {
            let is_doubted = |name: &&QualifiedName| match &doubted {
                DoubtedTables::All => true,
                DoubtedTables::Only(tables) => {
                    tables.iter().any(|it| case.same(&it.database, &name.database) && case.same(&it.table, &name.table))
                }
            };
            let all = self.core.dispatcher.topology().sources().map(|(name, _)| name);
            let tables = Vec::from_iter(all.filter(is_doubted).cloned());
            if tables.is_empty() {
                continue;
            }

            if self.core.preparer.client.is_none() {
                tracing::error!("the output may differ from the source after {}", cause.text());
            } else if cause == DoubtCause::ErrantTransaction {
                self.core.apply(TableEvent::Doubted { tables, cause })?;
            } else {
                self.core.apply(TableEvent::ChangesMissed { tables, cause, gap: gap_until_now(cause) })?;
            }
        }
        Ok(self.core.store.clear_metadata(MetadataKey::StartDoubts)?)
    }
}
