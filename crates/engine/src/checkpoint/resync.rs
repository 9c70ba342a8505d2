//! The state from which a resynced target restarts.

use crate::delivery::{TableMode, TargetState};

/// Returns a target's state at the start of a resync. No key range counts as copied, and the target may hold any rows
/// unless it is emptied.
#[must_use]
pub fn restarted(mode: TableMode, before: &TargetState, empty: bool) -> TargetState {
    TargetState { ahead: before.ahead.clone(), done: Vec::new(), may_hold_more: !empty && mode.has_unique_key() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::TargetOffset;
    use crate::merge::KeyRange;

    #[test]
    fn resync_keeps_the_position_and_clears_completed_ranges() {
        let before = TargetState {
            ahead: Some(TargetOffset::default()),
            done: vec![KeyRange::default()],
            ..TargetState::default()
        };
        for (mode, truncate, more) in
            [(TableMode::Upsert, false, true), (TableMode::Upsert, true, false), (TableMode::Append, true, false)]
        {
            let state = restarted(mode, &before, truncate);
            assert_eq!(
                (&state.ahead, state.done.len(), state.may_hold_more),
                (&before.ahead, 0, more),
                "{mode} {truncate}"
            );
        }
    }
}
