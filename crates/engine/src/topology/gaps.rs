//! Tracks the targets that get new changes, but lack earlier ones. Only a requested resync reads them again.
//!
//! | Rule | Without it |
//! |---|---|
//! | A table that was replaced in Doris counts as having a gap until it is compared | a stale copy passes `wait` |
//! | Only a comparison that began after a gap was found closes it | rows are lost in a range that was compared before |
//! | No comparison closes a gap in kept rows or in a history | the source cannot show what these lack |

use super::event::{Context, FailureScope, TargetFailure};
use super::{Destination, SourceTable, Topology};
use crate::checkpoint::{Difference, Doubt, DoubtCause, GapCause, Missing, Suspect};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::{ColumnPlace, QualifiedName};
use crate::notice::NoticeKind;
use crate::reason::StopReason;

/// What a target lacks. `status`, `wait`, `verify` and `run --until` all judge a target by this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lack<'t> {
    /// Perhaps nothing: its table was replaced in Doris, and is not compared yet.
    Suspected,
    Changes(GapCause),
    /// The source does not write its changes to the binlog, for this reason.
    Omitted(&'t str),
    /// A comparison has found a difference.
    Equality(&'t Difference),
    /// Perhaps nothing: this upsert target was not compared since its table may have changed without row events.
    Doubted(Doubt),
    /// The query for a history's current rows may be wrong, until it is corrected.
    HistoryDoubted(Doubt),
    /// The cascades of foreign keys in these tables, whose definitions the source user cannot read.
    HiddenKeys(&'t [QualifiedName]),
    /// Probably nothing, but logged statements reach this hidden object.
    HiddenObject(&'t Suspect),
    /// Doris cannot store some values of this column.
    Values(&'t str, &'t Missing),
    /// A history lacks the changes of skipped binlogs, up to this point.
    SkippedBinlogs {
        end: &'t str,
        is_accepted: bool,
    },
}

impl Lack<'_> {
    /// Whether this is only a warning. The target is then complete for `wait` and `ms_freshness`.
    pub(crate) const fn is_accepted(self) -> bool {
        match self {
            Self::Equality(difference) => difference.is_accepted,
            Self::SkippedBinlogs { is_accepted, .. } => is_accepted,
            Self::HiddenObject(_) => true,
            Self::Suspected
            | Self::Changes(_)
            | Self::Omitted(_)
            | Self::Doubted(_)
            | Self::HiddenKeys(_)
            | Self::HistoryDoubted(_)
            | Self::Values(..) => false,
        }
    }

    /// Whether a comparison or a correction that is due will decide it, without a command.
    pub(crate) const fn awaits_comparison(self) -> bool {
        match self {
            Self::Doubted(doubt) | Self::HistoryDoubted(doubt) => doubt.is_due(),
            other => matches!(other, Self::Suspected),
        }
    }

    /// Whether `run --until` and `verify` fail. A history continues after skipped binlogs only on request, and the run
    /// that carries out that request succeeds.
    pub(crate) const fn fails_runs(self) -> bool {
        !self.is_accepted() && !matches!(self, Self::SkippedBinlogs { .. })
    }
}

impl SourceTable {
    /// What one of this table's targets lacks, beginning with the most serious.
    pub(crate) fn lacks(&self, target: &Destination) -> impl Iterator<Item = Lack<'_>> + use<'_> {
        let notes = &self.notes;
        let own = notes.target(&target.name).gap;
        let confirmed = own.filter(|gap| !gap.is_suspected).map(|gap| Lack::Changes(gap.cause));
        let suspected = own.filter(|gap| gap.is_suspected).map(|_| Lack::Suspected);

        let comparison = &notes.target(&target.name).comparison;
        let difference = comparison.difference.as_ref().map(Lack::Equality);
        let doubt = if target.mode.is_history() {
            let mut of_others = notes.targets.iter().filter_map(|(_, it)| it.comparison.doubt);
            comparison
                .doubt
                .or_else(|| of_others.find(|it| it.cause.extends_to_histories() && it.is_due()))
                .map(Lack::HistoryDoubted)
        } else {
            comparison.doubt.map(Lack::Doubted)
        };

        let of_history = match notes.gaps.last() {
            _ if !target.mode.is_history() || target.rebuild.is_some() => None,
            Some(end) => {
                Some(Lack::SkippedBinlogs { end, is_accepted: comparison.accepted_skip.as_ref() == Some(end) })
            }
            None => None,
        };

        let values = notes.target(&target.name).missing.open.iter().map(|(column, rows)| Lack::Values(column, rows));
        let cascades = (!notes.hidden_keys.is_empty()).then(|| Lack::HiddenKeys(&notes.hidden_keys));
        let omitted = notes.omitted.as_deref().map(Lack::Omitted);
        let single = [omitted, confirmed, difference, cascades, suspected, doubt, of_history];
        single.into_iter().flatten().chain(values).chain(comparison.judged_suspects().map(Lack::HiddenObject))
    }
}

impl Topology {
    /// The tables with a suspected gap that waits for its comparison, each with the ID of that gap.
    pub(crate) fn awaiting_comparison(&self) -> impl Iterator<Item = (&QualifiedName, &SourceTable, u64)> {
        self.suspected.iter().filter_map(|name| {
            let source = self.sources.get(name)?;
            Some((name, source, self.suspected_gap(source)?))
        })
    }

    /// The ID of a suspected gap that can be compared.
    fn suspected_gap(&self, source: &SourceTable) -> Option<u64> {
        let served = self.targets_of(source).filter(|(_, target)| !target.is_quarantined());
        let mut gaps = served.filter_map(|(_, target)| source.notes.target(&target.name).gap);
        gaps.find(|gap| gap.is_suspected).map(|gap| gap.id)
    }

    pub(super) fn reindex_suspected(&mut self, name: &QualifiedName) {
        if self.sources.get(name).is_some_and(|source| source.is_captured() && self.suspected_gap(source).is_some()) {
            self.suspected.insert(name.clone());
        } else {
            self.suspected.remove(name);
        }
    }

    fn announce_gap(&mut self, table: &QualifiedName, source: &QualifiedName) {
        tracing::error!(
            %table,
            %source,
            "this target was restored, replaced or truncated in Doris, and lacks changes. `millstream status` shows \
             how to repair it"
        );
        self.announce(NoticeKind::Difference, source, format!("{table} was restored, replaced or truncated in Doris"));
    }

    pub(super) fn went_back(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let Ok(destination) = self.destination(no) else { return Ok(()) };
        let name = self.source_of(no)?.clone();
        let table = destination.name.clone();

        if destination.rebuild.is_some() {
            let text = format!("the new table of {table} was restored, replaced or truncated in Doris");
            let failure = TargetFailure { why: StopReason::TargetChanged, text, cause: FailureScope::Decision };
            return self.failed(no, &failure, context);
        }

        self.announce_gap(&table, &name);
        self.change_notes(&name, |notes| notes.target_mut(&table).add_gap(GapCause::WentBack, context.sequence))
    }

    /// Has a table that was replaced in Doris compared. If no comparison could clear it, it has a gap at once.
    pub(super) fn replaced_in_doris(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let Ok(destination) = self.destination(no) else { return Ok(()) };
        let name = self.source_of(no)?.clone();
        let table = destination.name.clone();
        let notes = &self.source(&name)?.notes;

        let has_gap = notes.target(&table).gap.is_some_and(|gap| !gap.is_suspected);
        let is_rebuilt = destination.rebuild.is_some() || self.is_feed(no);
        // A history is compared with the checksums of its loads.
        let is_comparable = destination.mode.is_history() || notes.keeps_no_rows(destination.mode);
        if has_gap || is_rebuilt || !is_comparable {
            return self.went_back(no, context);
        }

        tracing::info!(%table, source = %name, "this target was replaced in Doris, and will be compared");
        self.change_notes(&name, |notes| notes.target_mut(&table).suspect_gap(context.sequence))
    }

    /// Puts the target in doubt. A history has a gap, because the source no longer has its values.
    pub(super) fn column_replaced(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let Ok(destination) = self.destination(no) else { return Ok(()) };
        let source = self.source_of(no)?;
        tracing::warn!(table = %destination.name, %source, "a column may have been dropped and added again in Doris");

        if destination.mode.is_history() {
            self.went_back(no, context)
        } else {
            self.doubt_target(no, DoubtCause::ReplacedColumn)
        }
    }

    /// Records a gap in the table that a rebuild is about to replace, so that its rows are not copied as kept rows.
    pub(super) fn old_table_went_back(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let table = self.destination(no)?.name.clone();
        tracing::warn!(
            %table,
            "this target was restored or replaced in Doris, so the rows that it keeps on purpose stay in a dated table"
        );
        self.change_notes(&name, |notes| notes.target_mut(&table).add_gap(GapCause::WentBack, context.sequence))
    }

    /// Turns a suspected gap into a gap, because its comparison has ended without closing it.
    pub(super) fn confirm_gap(&mut self, name: &QualifiedName, id: u64) -> Result<(), RunError> {
        // The comparison may have closed it.
        if !self.awaiting_comparison().any(|(table, _, wanted)| table == name && wanted == id) {
            return Ok(());
        }

        let mut confirmed = Vec::new();
        self.change_notes(name, |notes| {
            for (sink, target) in notes.targets.iter_mut() {
                if let Some(gap) = &mut target.gap
                    && gap.id == id
                {
                    gap.is_suspected = false;
                    confirmed.push(sink.clone());
                }
            }
        })?;

        for sink in &confirmed {
            self.announce_gap(sink, name);
        }
        Ok(())
    }

    /// Closes the gap that a target had when its complete and equal comparison began, if that proves anything.
    pub(super) fn found_equal(&mut self, no: TargetNo, id: u64) -> Result<(), RunError> {
        let Ok(destination) = self.destination(no) else { return Ok(()) };
        let name = self.source_of(no)?.clone();
        let table = destination.name.clone();
        let notes = &self.source(&name)?.notes;
        let Some(gap) = notes.target(&table).gap.filter(|gap| gap.id == id) else { return Ok(()) };

        let is_proof = if destination.mode.is_history() {
            gap.is_suspected
        } else {
            gap.cause == GapCause::WentBack && notes.keeps_no_rows(destination.mode)
        };
        if !is_proof {
            return Ok(());
        }

        tracing::info!(%table, source = %name, "the comparison has found this target complete, so it has no gap");
        self.announce(NoticeKind::Verification, &name, format!("{table} was found complete"));
        self.change_notes(&name, |notes| notes.target_mut(&table).gap = None)
    }

    /// Returns a target's `last` sequence number, unless its table may lack that change for a reason of our own.
    pub(crate) fn last_change(&self, no: TargetNo, last: Option<i64>) -> Option<i64> {
        let destination = self.destination(no).ok()?;
        let source = self.source(self.source_of(no).ok()?).ok()?;
        let is_emptied = source.notes.emptied_at(no) > last;
        last.filter(|_| destination.shard.is_none() && !destination.is_changing() && !is_emptied)
    }

    /// Records the rows that were written without their values. Nothing is stored if that is known or accepted.
    pub(super) fn values_missing(&mut self, at: &ColumnPlace, missing: &Missing) -> Result<(), RunError> {
        let Ok(source) = self.source(&at.source) else { return Ok(()) };
        let before = &source.notes.target(&at.target).missing;
        let mut after = before.clone();
        after.add(&at.column, missing);
        if after == *before {
            return Ok(());
        }

        if !before.open.contains_key(&at.column) {
            let text = format!("{} lacks values in column {}", at.target, at.column);
            tracing::warn!("{text}. `millstream status` shows what to do");
            self.announce(NoticeKind::Difference, &at.source, text);
        }
        self.change_notes(&at.source, |notes| notes.target_mut(&at.target).missing = after)
    }

    /// Closes the gap of a column, unless it has got other rows than those that were found to have `changed`.
    pub(super) fn values_changed(&mut self, at: &ColumnPlace, changed: &Missing) -> Result<(), RunError> {
        if !self
            .source(&at.source)
            .is_ok_and(|source| source.notes.target(&at.target).missing.open.get(&at.column) == Some(changed))
        {
            return Ok(());
        }
        tracing::info!(table = %at.target, column = at.column, "this column no longer lacks values");
        self.change_notes(&at.source, |notes| drop(notes.target_mut(&at.target).missing.open.remove(&at.column)))
    }
}
