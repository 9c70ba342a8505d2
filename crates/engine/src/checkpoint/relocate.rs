//! Replaces every binlog position in the state with one atomic write. This is needed at startup if the current source
//! server identifies the same positions differently.

use std::collections::BTreeMap;

use super::format::{FORMAT, REPLAYING, WITH_HIDDEN_WORK, WITH_SHAPES};
use super::parking::Floor;
use crate::checkpoint::change::{BEFORE, MIGRATIONS, NOTES, named};
use crate::checkpoint::{Backend, MetadataKey, RECORD, SourceState, Store, StoreError, TableNotes, encode, state};
use crate::delivery::{EpochRecord, TargetNo, TargetOffset, TargetState, XaChange};
use crate::offset::XaCheckpoint;
use crate::offset::history::BinlogFingerprint;
use crate::schema::ident::QualifiedName;

/// The new positions to store. The pipeline's last epoch must already be recovered.
#[derive(Clone, Debug)]
pub(crate) struct Relocation {
    pub(crate) source: SourceState,
    pub(crate) stream: TargetOffset,
    pub(crate) targets: BTreeMap<TargetNo, TargetState>,
    pub(crate) xa: XaCheckpoint,
    pub(crate) notes: BTreeMap<QualifiedName, TableNotes>,
    pub(crate) history: BinlogFingerprint,
    /// Whether transaction IDs are unchanged, so that the IDs stored for running online migrations stay valid.
    pub(crate) keeps_ids: bool,
    /// The key of a stored request, such as a full rebuild, that the new positions fulfil. It is removed in the same
    /// write.
    pub(crate) completes: Option<MetadataKey>,
}

/// The values to write, and the keys to remove.
type Write = (Vec<(String, String)>, Vec<String>);

impl<B: Backend + ?Sized> Store<B> {
    pub(crate) fn relocate(&mut self, era: u32, to: &Relocation) -> Result<(), StoreError> {
        self.own(era)?;
        let (batch, removed) = self.relocation(to)?;
        self.apply(&batch, &removed)
    }

    /// The floor of the last checkpoint, if it has one.
    pub(crate) fn floor(&self, state: &state::StoredState) -> Result<Option<Floor>, StoreError> {
        let floor: Option<Floor> = self.metadata(MetadataKey::Floor)?.flatten();
        Ok(floor.filter(|floor| state.record.as_ref().is_some_and(|record| record.next.passed == floor.end)))
    }

    /// The highest sequence number that a checkpoint has listed for a target.
    pub(crate) fn last_sequence(&self, target: TargetNo) -> Result<Option<i64>, StoreError> {
        Ok(self.target(target)?.1)
    }

    /// Removes the state format version from `values` during a binlog replay. A replay sets a higher version, which
    /// must not be overwritten.
    pub(super) fn keeping_format(
        &self,
        mut values: Vec<(String, String)>,
    ) -> Result<Vec<(String, String)>, StoreError> {
        if values.iter().any(|(key, _)| key == FORMAT) && self.decoded(FORMAT)? >= Some(REPLAYING) {
            values.retain(|(key, _)| key != FORMAT);
        }
        Ok(values)
    }

    fn format_or_newest(&self, format: u32) -> Result<(String, String), StoreError> {
        encode(FORMAT, &self.decoded(FORMAT)?.filter(|stored| *stored == WITH_HIDDEN_WORK).unwrap_or(format))
    }

    /// Ends a binlog replay. Call this once all targets have reached the position from which the stream was rewound.
    pub(crate) fn end_replay(&mut self, era: u32) -> Result<(), StoreError> {
        self.own(era)?;
        self.apply(&[self.format_or_newest(WITH_SHAPES)?], &[MetadataKey::ReplayHead.key().to_owned()])
    }

    fn relocation(&self, to: &Relocation) -> Result<Write, StoreError> {
        let mut batch = vec![
            encode(state::SOURCE, &to.source)?,
            encode(state::STREAM, &to.stream)?,
            encode(state::XA, &to.xa)?,
            encode(MetadataKey::History.key(), &to.history)?,
        ];
        if let Some(record) = self.decoded::<EpochRecord>(RECORD)? {
            let previous = to.stream.clone();
            let next = to.stream.clone();
            let xa = XaChange { previous: to.xa.clone(), next: to.xa.clone() };
            batch.push(encode(RECORD, &EpochRecord { committed: true, previous, next, xa, ..record })?);
        }
        for (target, state) in &to.targets {
            batch.push(self.target_with(*target, state, None)?);
        }
        let mut removed = Vec::from_iter(to.completes.map(|metadata| metadata.key().to_owned()));
        removed.push(MetadataKey::Floor.key().to_owned());
        removed.extend((!to.keeps_ids).then(|| MIGRATIONS.to_owned()));
        for (QualifiedName { database, table }, notes) in &to.notes {
            batch.push(encode(&named(NOTES, database, table), notes)?);
            removed.push(named(BEFORE, database, table));
        }
        Ok((batch, removed))
    }
}
