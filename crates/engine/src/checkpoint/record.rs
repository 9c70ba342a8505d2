//! Writes the checkpoint of an epoch, and the positions of the stream and the targets that follow from it.

use std::collections::BTreeMap;

use super::{
    Backend, RECORD, Recording, Remark, Store, StoreError, StoredTarget, decode, encode, gtid_base, kept, remote, state,
};
use crate::delivery::{CommitPermit, EpochRecord, TargetNo, TargetState};
use crate::offset::TargetOffset;
use crate::offset::history::History;

/// A target's stored `text` after a load, if it already has the encoded `state`, so that only its last sequence number
/// changes. That is true of nearly all targets in an epoch, and saves decoding them.
fn with_last(text: &str, state: &str, brought: Option<i64>) -> Option<String> {
    let (head, last) = text.strip_suffix('}')?.rsplit_once(r#","last":"#)?;
    let last = last.parse::<i64>().ok()?.max(brought?);
    head.strip_suffix(state)?.ends_with(r#","state":"#).then(|| format!(r#"{head},"last":{last}}}"#))
}

impl<B: Backend> Store<B> {
    /// Durably writes an epoch's checkpoint together with the resulting state, and returns the permit to commit its
    /// loads.
    ///
    /// # Errors
    /// [`StoreError::Superseded`] when the writer's era is not the stored one; otherwise [`StoreError`].
    pub fn write_record(&mut self, era: u32, record: &EpochRecord) -> Result<CommitPermit, StoreError> {
        self.stage_record(era, record, None)?;
        if self.lease().is_some() {
            self.backend.write(&[])?;
        }
        Ok(CommitPermit::issue(record.epoch))
    }

    /// The same with the binlog's history, and without waiting for an object store: the permit comes when the record is
    /// durable. A record without loads permits nothing, so it travels with the next write.
    pub(crate) fn begin_record(
        &mut self,
        era: u32,
        record: &EpochRecord,
        history: &History,
    ) -> Result<Recording, StoreError> {
        self.stage_record(era, record, Some(history))?;
        let lease = self.lease().filter(|_| !record.loads.is_empty());
        let (written, epoch) = (lease.map(remote::Lease::renew), record.epoch);
        Ok(Box::pin(async move {
            if let Some(written) = written {
                written.await?;
            }
            Ok(CommitPermit::issue(epoch))
        }))
    }

    fn stage_record(&mut self, era: u32, record: &EpochRecord, history: Option<&History>) -> Result<(), StoreError> {
        self.own(era)?;
        let mut brought: BTreeMap<TargetNo, i64> = BTreeMap::new();
        for load in &record.loads {
            brought.entry(load.id.target).and_modify(|last| *last = load.seq.1.max(*last)).or_insert(load.seq.1);
        }
        let ((mut record, repeats), mut bases) = (self.compact(record)?, core::mem::take(&mut self.bases));
        let gtid_base::Changes { mut batch, remove } = bases.shrink(&self.backend, gtid_base::places(&mut record))?;
        batch.extend([
            encode(RECORD, &record)?,
            encode(state::STREAM, &record.next)?,
            encode(state::XA, &record.xa.next)?,
        ]);
        batch.extend(history.map(|history| encode(Remark::History.key(), history)).transpose()?);
        batch.extend(repeats.values()?);
        for (at, change) in record.targets.iter().enumerate() {
            let targets = [&[change.target], repeats.targets_like(at)].concat();
            let keys: Vec<String> = targets.iter().copied().map(state::target_key).collect();
            let (texts, (_, state)) = (self.backend.values(&keys)?, encode(RECORD, &change.next)?);
            for ((target, key), text) in targets.into_iter().zip(keys).zip(texts) {
                let brought = brought.get(&target).copied();
                batch.push(match text.and_then(|text| with_last(&text, &state, brought)) {
                    Some(text) => (key, text),
                    None => self.target_with(target, &change.next, brought)?,
                });
            }
        }
        self.stage(&batch, &remove)?;
        self.bases = bases;
        Ok(())
    }

    pub(super) fn target_with(
        &self,
        target: TargetNo,
        state: &TargetState,
        brought: Option<i64>,
    ) -> Result<(String, String), StoreError> {
        let (stored, last) = self.target(target)?;
        kept(&StoredTarget { state: state.clone(), ..stored }, last.max(brought))
    }

    /// Marks the checkpoint of `epoch` as committed. In an object store, the mark is written with the next checkpoint
    /// or heartbeat.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn mark_committed(&mut self, era: u32, epoch: u64) -> Result<(), StoreError> {
        self.own(era)?;
        let Some(text) = self.backend.value(RECORD)? else { return Ok(()) };
        let mut record: EpochRecord = decode(RECORD, &text)?;
        if record.epoch != epoch {
            return Err(StoreError::Corrupt {
                key: RECORD.to_owned(),
                reason: format!("the checkpoint belongs to epoch {}, expected epoch {epoch}", record.epoch),
            });
        }
        record.committed = true;
        self.stage(&[encode(RECORD, &record)?], &[])
    }

    /// Durably stores the result of a recovery: marks the checkpoint as committed, and sets the positions of the stream
    /// and the targets.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn settle(
        &mut self,
        era: u32,
        stream: &TargetOffset,
        targets: &[(TargetNo, TargetState)],
    ) -> Result<(), StoreError> {
        self.own(era)?;
        let mut targets = targets.to_vec();
        let places = targets.iter_mut().filter_map(|(_, state)| state.ahead.as_mut());
        let gtid_base::Changes { mut batch, remove } =
            core::mem::take(&mut self.bases).shrink(&self.backend, places)?;
        batch.push(encode(state::STREAM, stream)?);
        if let Some(text) = self.backend.value(RECORD)? {
            let mut record: EpochRecord = decode(RECORD, &text)?;
            record.committed = true;
            batch.push(encode(RECORD, &record)?);
        }
        for (target, state) in &targets {
            batch.push(self.target_with(*target, state, None)?);
        }
        self.backend.apply(&batch, &remove)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::TableMode;

    #[test]
    fn only_the_last_number_is_replaced_and_only_if_the_state_is_the_same() {
        let (sink, state, quarantine, emptying) = Default::default();
        let source = ("d".to_owned(), r#","last":1}"#.to_owned());
        let target =
            StoredTarget { target: TargetNo(1), source, sink, mode: TableMode::Upsert, state, quarantine, emptying };
        let text = |target: &StoredTarget, last| kept(target, last).unwrap().1;
        let same = serde_json::to_string(&target.state).unwrap();
        assert_eq!(with_last(&text(&target, Some(5)), &same, Some(70)), Some(text(&target, Some(70))));
        assert_eq!(with_last(&text(&target, Some(5)), &same, Some(4)), Some(text(&target, Some(5))));

        let other =
            StoredTarget { state: TargetState { may_hold_more: true, ..target.state.clone() }, ..target.clone() };
        let emptying = StoredTarget { emptying: true, ..target.clone() };
        for stored in [text(&other, Some(5)), text(&emptying, Some(5)), text(&target, None)] {
            assert_eq!(with_last(&stored, &same, Some(70)), None);
        }
    }
}
