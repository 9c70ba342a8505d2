//! Keeps the problems with [`OldForms`] and with undecided drops in the state, where `status` reads them.

use std::time::Duration;

use tokio::time::Instant;

use super::Driver;
use crate::checkpoint::MetadataKey;
use crate::error::RunError;
use crate::sink::mapping::old_forms::OldForms;
use crate::status::drops;

/// New tables and columns are listed within this time.
const INTERVAL: Duration = Duration::from_secs(5);

impl Driver<'_> {
    pub(super) fn list_old_forms(&mut self, now: Instant) -> Result<(), RunError> {
        let config = &self.core.preparer.config;
        let is_due = |at| now.saturating_duration_since(at) >= INTERVAL;
        if !self.old_forms_listed.is_none_or(is_due) {
            return Ok(());
        }
        let is_first = self.old_forms_listed.replace(now).is_none();
        if is_first {
            let dropped = self.core.store.pending_changes()?.detached.into_iter();
            self.undecided_drops = dropped.filter(|it| it.gone && it.notes.awaits_choice).map(|it| it.name).collect();
        }

        let dispatcher = &self.core.dispatcher;
        let mut found = OldForms::default();
        if is_first || OldForms::are_possible(config) {
            for target in dispatcher.targets() {
                let Some(table) = dispatcher.table(target.source) else { continue };
                let Ok(to) = dispatcher.topology().destination(target.no) else { continue };
                found.add(config, self.core.preparer.case, &table.schema, &to.name, &target.mapping, target.mode);
            }
        }

        let mut problems = found.problems(config);
        problems.extend(drops::problems(dispatcher.topology(), &self.undecided_drops));
        if self.core.store.metadata::<Vec<(String, String)>>(MetadataKey::OldForms)?.unwrap_or_default() != problems {
            self.core.store.set_metadata(MetadataKey::OldForms, &problems)?;
        }
        Ok(())
    }
}
