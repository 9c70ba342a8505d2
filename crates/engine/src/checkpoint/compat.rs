//! Items of earlier releases that are kept for compatibility. The pipeline does not use them: it adds, resyncs and
//! removes tables through `Topology`.

use std::collections::BTreeMap;

use crate::checkpoint::{
    Backend, ResyncRequest, Store, StoreError, StoredTable, StoredTarget, change, encode, kept, restarted, schema,
    state,
};
use crate::delivery::{TargetNo, TargetState};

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

impl<B: Backend + ?Sized> Store<B> {
    /// Durably stores new tables and targets. Call this before their first chunk is opened.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn add_tables(&mut self, era: u32, tables: &[StoredTable], targets: &[StoredTarget]) -> Result<(), StoreError> {
        self.own(era)?;
        let mut batch = Vec::new();
        for table in tables {
            let key = state::table_key(&table.schema.database, &table.schema.table);
            batch.push(encode(&key, &schema::to_stored(table))?);
        }
        for target in targets {
            batch.push(kept(target, None)?);
        }
        self.backend.write(&batch)
    }

    /// Durably starts a resync, before the first chunk is opened. Stores each target's state and whether it must be
    /// emptied first (see [`Store::emptied`]), and releases it from quarantine. Removes `requests`, which are now
    /// carried out or obsolete.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn begin_again(
        &mut self,
        era: u32,
        targets: &[(TargetNo, TargetState, bool)],
        requests: &[ResyncRequest],
    ) -> Result<(), StoreError> {
        self.own(era)?;
        let mut batch = Vec::new();
        for (target, state, emptying) in targets {
            let (stored, last) = self.target(*target)?;
            let state = state.clone();
            batch.push(kept(&StoredTarget { state, emptying: *emptying, quarantine: None, ..stored }, last)?);
        }
        let done: Vec<String> = requests.iter().map(ResyncRequest::key).collect();
        self.apply(&batch, &done)
    }

    /// Records that these targets have been emptied.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn emptied(&mut self, era: u32, targets: &[TargetNo]) -> Result<(), StoreError> {
        self.own(era)?;
        let mut batch = Vec::new();
        for target in targets {
            let (stored, last) = self.target(*target)?;
            batch.push(kept(&StoredTarget { emptying: false, ..stored }, last)?);
        }
        self.apply(&batch, &[])
    }

    /// Removes tables and targets from the state, together with their pending requests.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn forget(&mut self, era: u32, tables: &[(String, String)], targets: &[TargetNo]) -> Result<(), StoreError> {
        self.own(era)?;
        let mut gone: Vec<String> = targets.iter().map(|target| state::target_key(*target)).collect();
        gone.extend(targets.iter().flat_map(|target| change::keys_of(*target)));
        for (database, table) in tables {
            gone.extend(change::keys_of_table(database, table));
            gone.push(state::table_key(database, table));
            gone.push(state::resync_key(database, table));
            gone.push(change::named(change::RECOVER, database, table));
        }
        self.apply(&[], &gone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::Quarantine;
    use crate::delivery::{TableMode, TargetOffset};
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
        let orders = target(1, "orders", TableMode::Upsert);
        let log = target(2, "log", TableMode::Append);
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
