//! Writes the keys again that a comparison has found to differ.

use std::collections::BTreeSet;

use millstream_doris_sink::internal::verify::SinkKey;

use super::Live;
use crate::verify::link::Halt;
use crate::verify::proof::{self, Sides as _};
use crate::verify::report::{MAX_FINDINGS, TOO_MANY_TO_REPAIR, count};

/// This many findings of a range stay listed after their repair.
const LISTED: usize = 1000;

impl Live<'_> {
    /// Repairs the findings so far.
    pub(in crate::verify::upsert) async fn repair_findings(&mut self) -> Result<(), Halt> {
        let progress = self.context.progress.clone();
        let is_range = self.rows.range.is_some();
        let keys: Vec<SinkKey> = progress.with(|outcome, _| {
            if !is_range && outcome.is_beyond_repair() {
                outcome.not_repaired = Some(TOO_MANY_TO_REPAIR.to_owned());
                return Vec::new();
            }
            let open = outcome.findings.iter().filter(|it| !it.repaired && !it.foreign && it.rows_expected <= 1);
            open.map(|found| SinkKey(found.bytes.clone())).collect()
        });
        self.prepare_lookups(&keys).await?;

        // The keys of one part share their loads.
        for keys in keys.chunks(self.rows_that_fit().min(MAX_FINDINGS)) {
            // Save the findings before repairing them, so that a crash cannot hide a difference.
            progress.shared.save();
            let left = proof::repair(self, keys).await?;

            let mut healed = BTreeSet::from_iter(keys.iter().map(|key| &key.0));
            for difference in &left {
                healed.remove(&difference.key.0);
            }
            progress.with(|outcome, _| {
                outcome.findings.iter_mut().for_each(|found| found.repaired |= healed.contains(&found.bytes))
            });
            tracing::warn!(
                table = self.subject.name,
                repaired = healed.len(),
                not_repaired = left.len(),
                "verification rewrote rows that differed from the source"
            );
        }
        Ok(())
    }

    /// A range is repaired whenever the list of findings is nearly full, so that it can have any number of them.
    pub(super) async fn make_room_for(&mut self, more: usize) -> Result<(), Halt> {
        let progress = self.context.progress.clone();
        let is_full = progress.with(|outcome, _| outcome.findings.len().saturating_add(more) > MAX_FINDINGS);
        if !is_full || self.rows.range.is_none() || !self.context.options.repair {
            return Ok(());
        }

        self.record_findings().await;
        self.repair_findings().await?;
        progress.with(|outcome, _| {
            let listed = LISTED.min(outcome.findings.len());
            let unlisted = outcome.findings.extract_if(listed.., |found| found.repaired).count();
            outcome.unlisted_repairs = outcome.unlisted_repairs.saturating_add(count(unlisted));
        });
        Ok(())
    }
}
