//! Plans a resync: the state from which each target restarts, and which targets are emptied first. This module does no
//! I/O.

use std::collections::BTreeMap;

use crate::checkpoint::{ResyncRequest, StoredTarget};
use crate::delivery::{TableMode, TargetNo, TargetState};

/// The effect of a resync on its targets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Again {
    /// The argument for [`Store::begin_again`](crate::checkpoint::Store::begin_again).
    pub changes: Vec<(TargetNo, TargetState, bool)>,
    /// The targets to empty, once the changes are durable and all committed loads are visible.
    pub emptied: Vec<TargetNo>,
}

impl Again {
    /// Plans the resync for `requests`, and for targets that an earlier run started to empty. The targets must have no
    /// loads in flight. `states` contains the states of the targets that are not quarantined, and is updated to the
    /// states from which they restart.
    #[must_use]
    pub fn plan(
        targets: &[StoredTarget],
        requests: &[ResyncRequest],
        states: &mut BTreeMap<TargetNo, TargetState>,
    ) -> Self {
        let mut again = Self::default();
        for target in targets.iter().filter(|t| t.quarantine.is_none()) {
            let request = requests.iter().find(|r| r.database == target.source.0 && r.table == target.source.1);
            // A pending truncation is never canceled.
            let empty = target.emptying || request.is_some_and(|r| r.truncate);
            if empty {
                again.emptied.push(target.target);
            }
            if let (Some(_), Some(state)) = (request, states.get_mut(&target.target)) {
                *state = restarted(target.mode, state, empty);
                again.changes.push((target.target, state.clone(), empty));
            }
        }
        again
    }
}

/// Returns `requests` plus a truncating request for every interrupted full table scan, because the rows of a partial
/// scan are unusable. `is_whole` says whether a target's table needs a full table scan. Applies to targets that existed
/// before this start.
#[must_use]
pub fn with_interrupted(
    requests: &[ResyncRequest],
    targets: &[StoredTarget],
    states: &BTreeMap<TargetNo, TargetState>,
    is_whole: impl Fn(&StoredTarget) -> bool,
) -> Vec<ResyncRequest> {
    let mut all = requests.to_vec();
    let in_part =
        |t: &&StoredTarget| t.quarantine.is_none() && states.get(&t.target).is_some_and(|s| s.done.is_empty());
    for target in targets.iter().filter(in_part).filter(|t| is_whole(t)) {
        let (database, table) = target.source.clone();
        all.retain(|r| r.database != database || r.table != table);
        all.push(ResyncRequest { database, table, truncate: true });
    }
    all
}

/// Returns a target's state at the start of a resync. No key range counts as copied, and the target may hold any rows
/// unless it is emptied.
#[must_use]
pub fn restarted(mode: TableMode, before: &TargetState, empty: bool) -> TargetState {
    TargetState { ahead: before.ahead.clone(), done: Vec::new(), may_hold_more: !empty && mode == TableMode::Upsert }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::Quarantine;
    use crate::delivery::TargetOffset;
    use crate::merge::KeyRange;

    const LIVE: TargetState = TargetState { ahead: None, done: Vec::new(), may_hold_more: false };

    fn target(no: u32, table: &str, mode: TableMode) -> StoredTarget {
        StoredTarget {
            target: TargetNo(no),
            source: ("shop".to_owned(), table.to_owned()),
            sink: ("ods".to_owned(), table.to_owned()),
            mode,
            state: LIVE,
            quarantine: None,
            emptying: false,
        }
    }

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

    #[test]
    fn unfinished_full_scan_restarts() {
        let targets = [target(1, "orders", TableMode::Upsert), target(2, "log", TableMode::Append)];
        let live = TargetState { done: vec![KeyRange::default()], ..LIVE };
        let asked = [ResyncRequest { database: "shop".to_owned(), table: "log".to_owned(), truncate: false }];
        for (first, second, whole, want) in [
            (&LIVE, &LIVE, true, vec![("orders", true), ("log", true)]),
            (&LIVE, &LIVE, false, vec![("log", false)]),
            (&live, &LIVE, true, vec![("log", true)]),
            (&LIVE, &live, true, vec![("log", false), ("orders", true)]),
        ] {
            let states: BTreeMap<_, _> = [(TargetNo(1), first.clone()), (TargetNo(2), second.clone())].into();
            let all = with_interrupted(&asked, &targets, &states, |_| whole);
            assert_eq!(all.iter().map(|r| (r.table.as_str(), r.truncate)).collect::<Vec<_>>(), want);
        }
    }

    #[test]
    fn pending_truncation_survives_a_plain_resync_request() {
        let (orders, log) = (target(1, "orders", TableMode::Upsert), target(2, "log", TableMode::Append));
        let begun = StoredTarget { emptying: true, ..orders.clone() };
        let why = Quarantine { at: TargetOffset::default(), reason: String::new(), since: 0 };
        let out = StoredTarget { quarantine: Some(why), ..target(3, "orders", TableMode::Upsert) };
        let request = |truncate| ResyncRequest { database: "shop".to_owned(), table: "orders".to_owned(), truncate };
        let live = TargetState { done: vec![KeyRange::default()], ..LIVE };
        let more = TargetState { may_hold_more: true, ..LIVE };
        for (first, requests, state, changes, emptied) in [
            (&orders, vec![request(false)], &more, vec![(TargetNo(1), more.clone(), false)], vec![]),
            (&orders, vec![request(true)], &LIVE, vec![(TargetNo(1), LIVE, true)], vec![TargetNo(1)]),
            (&begun, vec![request(false)], &LIVE, vec![(TargetNo(1), LIVE, true)], vec![TargetNo(1)]),
            (&begun, vec![], &live, vec![], vec![TargetNo(1)]),
        ] {
            let mut states: BTreeMap<_, _> = [(TargetNo(1), live.clone()), (TargetNo(2), live.clone())].into();
            let again = Again::plan(&[first.clone(), log.clone(), out.clone()], &requests, &mut states);
            assert_eq!(again, Again { changes, emptied });
            assert_eq!((&states[&TargetNo(1)], &states[&TargetNo(2)]), (state, &live));
        }
    }
}
