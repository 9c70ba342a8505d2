//! Passes the repairs of foreign key cascades on to a table's histories.
//!
//! One upsert target, the *witness*, tells which rows have changed and what they were.
//!
//! | Rule | Without it |
//! |---|---|
//! | The witness has every row of the table, and changes only through loads | a history misses a cascade |
//! | Its repair and the rows of the histories are sealed into the same epoch | a crash loses or repeats a row |
//! | A history that cannot take the rows records that it lacks them | it differs in silence |

use millstream_binlog::ColumnValue;
use millstream_doris_sink::{Op, RowMeta};

use super::Dispatcher;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::{TableIndex, TargetIndex};
use crate::sink::mapping::shaper::now;
use crate::topology::TableEvent;

pub(crate) type Image<'r, 'v> = Option<&'r [(usize, ColumnValue<'v>)]>;

fn has_filter(target: &AttachedTarget) -> bool {
    target.mapping.shape().is_some_and(|shape| shape.filter.is_some())
}

impl Dispatcher {
    /// The witness of a table, if it has one now.
    pub(crate) fn witness(&self, table: TableIndex) -> Option<&AttachedTarget> {
        let source = self.table(table).filter(|it| !it.access.is_whole() && !it.access.sql.is_filtered())?;
        self.targets_of_table(table).find(|target| {
            target.mode.has_unique_key()
                && self.merge.is_live(target.group)
                && !target.partial_updates
                && !has_filter(target)
                && target.mapping.shape().is_none_or(|shape| shape.keep_deleted.is_none())
                && source.schema.key.iter().all(|at| target.mapping.ordinal(*at).is_some())
        })
    }

    /// The histories that get the repairs of this target. `None` while one of them cannot load.
    pub(crate) fn histories_of_witness(&mut self, target: TargetIndex) -> Option<Vec<TargetIndex>> {
        let own = self.target(target).filter(|it| self.witness(it.source).is_some_and(|witness| witness.no == it.no));
        let Some(own) = own else { return Some(Vec::new()) };
        let name = QualifiedName::of(&self.table(own.source)?.schema);
        if !self.cascades.is_child(&name) {
            return Some(Vec::new());
        }

        // A filter may read an old value that the witness hides.
        let takes_rows = |index: &TargetIndex| {
            self.target(*index).is_some_and(|it| {
                it.mode.is_history()
                    && self.merge.is_live(it.group)
                    && (!has_filter(it) || own.mapping.shape().is_none())
            })
        };
        let histories = Vec::from_iter(self.target_indexes(own.source).into_iter().filter(takes_rows));
        let targets = || histories.iter().filter_map(|index| self.target(*index));
        if targets().any(|it| it.gate.holds_loads() || self.delivery.is_late(it.no) || !self.is_steady(it)) {
            return None;
        }

        let served = Vec::from_iter(targets().map(|it| it.no));
        self.note_missed_cascade(&name, served);
        Some(histories)
    }

    /// Records that a table's histories lack a cascade, except those that are `served`.
    pub(crate) fn note_missed_cascade(&mut self, table: &QualifiedName, served: Vec<TargetNo>) {
        let name =
            self.topology.find(table).filter(|it| !self.topology.histories_without_cascade(it, &served).is_empty());
        self.events.extend(name.cloned().map(|name| TableEvent::HistoriesMissedCascade(name, served)));
    }

    /// Appends the change that a cascade has made to a source row of about `bytes`. `row` numbers the changes of a repair.
    pub(crate) fn append_cascade(
        &mut self,
        history: TargetIndex,
        [before, after]: [Image<'_, '_>; 2],
        row: u32,
        bytes: usize,
    ) -> Result<(), RunError> {
        let op = match (before, after) {
            (Some(_), Some(_)) => Op::Update,
            (None, Some(_)) => Op::Create,
            (Some(_), None) => Op::Delete,
            (None, None) => return Ok(()),
        };

        let seq = self.outputs.next_seq()?;
        let at = self.cursor.at.position();
        let ts_micros = Some(now());
        let meta = RowMeta { seq, op, gtid: None, file: &at.file, pos: at.offset, row, ts_micros };

        self.outputs.accept(history, 1);
        let before = || Some(before?.iter().copied());
        self.outputs.emit_sized(history, &meta, bytes, before, || Some(after?.iter().copied()))
    }
}
