//! The checkpoint of an epoch and its parts.

use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

use crate::key::KeyRange;
use crate::offset::{TargetOffset, XaCheckpoint};

/// The number of a target table, assigned when it is first stored. It is part of the target's labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TargetNo(pub u32);

/// Identifies a load within one era.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LoadId {
    /// The epoch it belongs to.
    pub epoch: u64,
    /// Its target.
    pub target: TargetNo,
    /// Its index among the target's loads in the epoch, from 0. Loads are committed in this order.
    pub part: u16,
}

/// A target's progress immediately after a load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadEnd {
    /// All changes to the `done` ranges up to and including this position are in this load or an earlier one.
    pub coordinate: TargetOffset,
    /// The key ranges whose snapshot is complete.
    #[serde(with = "range_text")]
    pub done: Vec<KeyRange>,
}

/// A load of an epoch. It is PRECOMMITTED when the checkpoint is written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRecord {
    /// The load's ID.
    pub id: LoadId,
    /// Its label.
    pub label: String,
    /// The Doris transaction ID, or 0 ([`LoadRecord::AHEAD`]) if the load is sent only after the checkpoint is durable.
    pub txn: u64,
    /// First and last sequence number in it.
    pub seq: (i64, i64),
    /// Rows in it.
    pub rows: u64,
    /// The target's mode.
    pub mode: Mode,
    /// The target's progress after this load.
    pub end: LoadEnd,
    /// Whether the target's next load is from the same batch. If so, it reaches `end` only when both are committed.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub more: bool,
    /// Whether the rows were loaded into a staging table. One transaction moves all staged rows of the epoch to their
    /// targets.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub staged: bool,
}

impl LoadRecord {
    /// The transaction ID of a write-ahead load. Its bytes are stored durably, and its outcome is looked up by label.
    pub const AHEAD: u64 = 0;
    /// The placeholder transaction ID of a load whose commit has not been requested.
    pub(crate) const UNSENT: u64 = u64::MAX;
}

/// The durable state of a target.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TargetState {
    /// The target's position, if it differs from the stream's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ahead: Option<TargetOffset>,
    /// The key ranges whose snapshot is complete.
    #[serde(with = "range_text")]
    pub done: Vec<KeyRange>,
    /// Whether the sink may hold rows outside the `done` ranges.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub may_hold_more: bool,
}

/// How an epoch changes a target's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetChange {
    /// The target.
    pub target: TargetNo,
    /// Its state before the epoch.
    pub previous: TargetState,
    /// Its state after the epoch.
    pub next: TargetState,
}

/// How an epoch changes the XA state.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct XaChange {
    /// The state for a restart anywhere before the end of the epoch.
    #[serde(default, skip_serializing_if = "XaCheckpoint::is_empty")]
    pub previous: XaCheckpoint,
    /// The state for a restart at the end of the epoch.
    #[serde(default, skip_serializing_if = "XaCheckpoint::is_empty")]
    pub next: XaCheckpoint,
}

impl XaChange {
    fn is_empty(&self) -> bool {
        self.previous.is_empty() && self.next.is_empty()
    }
}

/// The loads of one epoch with a history's corrections, and with the repair of its witness. They are right only
/// together, because no binlog can supply their rows again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tie {
    /// The history.
    pub history: TargetNo,
    /// The upsert target.
    pub witness: TargetNo,
    /// The epoch in which the loads were sealed.
    pub epoch: u64,
    /// Whether some of them were postponed to a later checkpoint, so that a restart loses them.
    pub has_unlisted: bool,
}

impl Tie {
    /// Whether Doris has all of the loads or none, after the recovery of the checkpoint of `epoch` with these `loads`.
    /// `is_visible` is `None` if a load's outcome is unknown.
    pub(crate) fn holds(self, epoch: u64, loads: &[LoadRecord], is_visible: impl Fn(LoadId) -> Option<bool>) -> bool {
        let is_tied = |id: &LoadId| id.epoch == self.epoch && [self.history, self.witness].contains(&id.target);
        let outcomes = Vec::from_iter(loads.iter().map(|load| load.id).filter(is_tied).map(is_visible));

        let has_all = !self.has_unlisted && outcomes.iter().all(|it| *it == Some(true));
        // An earlier checkpoint may have committed the other loads.
        let has_none = self.epoch == epoch && outcomes.iter().all(|it| *it == Some(false));
        has_all || has_none
    }
}

/// The checkpoint of one epoch, written before its loads are committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
    /// The epoch.
    pub epoch: u64,
    /// The era of the process that wrote this checkpoint.
    pub era: u32,
    /// Whether every load is known to be committed.
    pub committed: bool,
    /// The stream's position before the epoch.
    pub previous: TargetOffset,
    /// The stream's position after the epoch.
    pub next: TargetOffset,
    /// All targets that have a load, or whose state changes other than by advancing with the stream.
    pub targets: Vec<TargetChange>,
    /// Its loads, by target and part.
    pub loads: Vec<LoadRecord>,
    /// The ties of this epoch and earlier ones that have uncommitted loads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ties: Vec<Tie>,
    /// For JSON Lines output to a file: the file's length in bytes at the end of this epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<u64>,
    /// The XA state that a restart needs.
    #[serde(default, skip_serializing_if = "XaChange::is_empty")]
    pub xa: XaChange,
}

/// Shows that an epoch's checkpoint is durable and that its writer's era is still the stored one. Only a store can
/// create a permit, and no load is committed without one.
#[derive(Debug)]
pub struct CommitPermit {
    epoch: u64,
}

impl CommitPermit {
    /// Only a store may call this, after the checkpoint is durable.
    pub(crate) const fn issue(epoch: u64) -> Self {
        Self { epoch }
    }

    /// The epoch that may be committed.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }
}

/// Serializes key ranges as pairs of hexadecimal bounds, with `null` for an open bound. If a bound has collated
/// columns, their text follows after a colon.
mod range_text {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

    use crate::merge::{Key, KeyRange};

    fn write(key: &Key) -> String {
        let order = hex::encode(key.order());
        if key.text().is_empty() { order } else { format!("{order}:{}", hex::encode(key.text())) }
    }

    fn read(text: &str) -> Option<Key> {
        match text.split_once(':') {
            None => hex::decode(text).ok().map(Key::from),
            Some((order, text)) => Some(Key::with_text(&hex::decode(order).ok()?, &hex::decode(text).ok()?)),
        }
    }

    pub(crate) fn serialize<S: Serializer>(ranges: &[KeyRange], to: S) -> Result<S::Ok, S::Error> {
        let pairs: Vec<_> = ranges.iter().map(|r| (r.lo.as_ref().map(write), r.hi.as_ref().map(write))).collect();
        pairs.serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<KeyRange>, D::Error> {
        let key = |text: Option<String>| match text {
            None => Ok(None),
            Some(text) => read(&text).map(Some).ok_or_else(|| de::Error::custom("a key bound is not hexadecimal")),
        };
        Vec::<(Option<String>, Option<String>)>::deserialize(from)?
            .into_iter()
            .map(|(lo, hi)| Ok(KeyRange { lo: key(lo)?, hi: key(hi)? }))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::Key;

    #[test]
    fn a_state_reads_back_as_it_was_written() {
        let state = TargetState {
            ahead: None,
            done: vec![
                KeyRange { lo: None, hi: Some(vec![0, 0xff, 0x10].into()) },
                KeyRange { lo: Some(Key::default()), hi: Some(Key::with_text(&[1], b"a")) },
            ],
            may_hold_more: true,
        };
        let text = serde_json::to_string(&state).unwrap();
        assert_eq!(text, r#"{"done":[[null,"00ff10"],["","01:61"]],"may_hold_more":true}"#);
        let again = serde_json::from_str::<TargetState>(&text).unwrap();
        assert_eq!(again, state);
        assert_eq!(again.done.last().and_then(|r| r.hi.as_ref()).map(Key::text), Some(&b"a"[..]));
        assert!(serde_json::from_str::<TargetState>(r#"{"done":[["0",null]]}"#).is_err());
    }
}
