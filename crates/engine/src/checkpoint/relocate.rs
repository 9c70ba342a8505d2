//! Sets the position at which the stream restarts. If the current source server identifies the same positions
//! differently, a start replaces all of them with one atomic write.

use std::collections::BTreeMap;

use super::parking::Floor;
use crate::checkpoint::change::{BEFORE, MIGRATIONS, NOTES, named};
use crate::checkpoint::{Backend, MetadataKey, RECORD, SourceState, Store, StoreError, TableNotes, encode, state};
use crate::delivery::{EpochRecord, TargetNo, TargetOffset, TargetState, XaChange};
use crate::name::QualifiedName;
use crate::offset::XaCheckpoint;
use crate::offset::history::BinlogFingerprint;

/// The new positions to store. The pipeline's last epoch must already be recovered.
#[derive(Clone, Debug)]
pub(crate) struct Relocation {
    pub(crate) source: SourceState,
    pub(crate) stream: TargetOffset,
    pub(crate) targets: BTreeMap<TargetNo, TargetState>,
    pub(crate) xa: XaCheckpoint,
    pub(crate) notes: BTreeMap<QualifiedName, TableNotes>,
    pub(crate) history: BinlogFingerprint,
    /// Whether transaction IDs are unchanged, so that those stored for online migrations and the lineage stay valid.
    pub(crate) keeps_ids: bool,
    /// The key of a stored request, such as a full rebuild, that the new positions fulfil. It is removed in the same
    /// write.
    pub(crate) completes: Option<MetadataKey>,
}

/// The values to write, and the keys to remove.
type Write = (Vec<(String, String)>, Vec<String>);

impl<B: Backend + ?Sized> Store<B> {
    /// Durably stores the source's identity and the start position.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn set_source(&mut self, era: u32, source: &SourceState, stream: &TargetOffset) -> Result<(), StoreError> {
        self.own(era)?;
        self.backend.write(&[encode(state::SOURCE, source)?, encode(state::STREAM, stream)?])
    }

    /// Makes `stream` the restart position, and clears the XA state. No restart goes back to an earlier position, even
    /// if the last checkpoint was not committed.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn forget_past(&mut self, era: u32, stream: &TargetOffset) -> Result<(), StoreError> {
        self.own(era)?;
        let mut batch = vec![encode(state::STREAM, stream)?, encode(state::XA, &XaCheckpoint::default())?];
        if let Some(record) = self.decoded::<EpochRecord>(RECORD)? {
            let previous = stream.clone();
            let next = stream.clone();
            let xa = XaChange::default();
            batch.push(encode(RECORD, &EpochRecord { committed: true, previous, next, xa, ..record })?);
        }
        let removed = [MetadataKey::AwaitedXa, MetadataKey::LineagePosition, MetadataKey::NewTablesPosition];
        self.backend.apply(&batch, &removed.map(|it| it.key().to_owned()))
    }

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
        if !to.keeps_ids {
            let positions = [MetadataKey::LineagePosition, MetadataKey::NewTablesPosition].map(MetadataKey::key);
            removed.extend(positions.into_iter().chain([MIGRATIONS]).map(str::to_owned));
        }
        for (QualifiedName { database, table }, notes) in &to.notes {
            batch.push(encode(&named(NOTES, database, table), notes)?);
            removed.push(named(BEFORE, database, table));
        }
        Ok((batch, removed))
    }
}
