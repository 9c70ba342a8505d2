//! Restores which tables are [shadow tables](crate::config::shadows).

use super::{PendingChanges, StoredState};
use crate::config::Config;
use crate::config::shadows::is_work_table;

/// Tells `config` and its clones which of the stored tables are shadow tables. Call this before any route is used.
pub(crate) fn restore_shadows(config: &Config, state: &StoredState, pending: &PendingChanges) {
    let captured = state.targets.iter().filter(|it| is_work_table(&pending.visible(it))).map(|it| &it.source);
    let new = pending.new_tables.values().filter(|it| it.is_shadow).map(|it| &it.name);
    for name in captured.chain(new) {
        config.routes.shadows.set(name, true);
    }
}
