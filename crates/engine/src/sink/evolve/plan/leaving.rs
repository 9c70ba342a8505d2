//! Decides how the rows of a dropped partition leave a target. Does no I/O.

use millstream_doris_sink::internal::{Source, TargetColumn};

use super::{Change, TargetBefore};
use crate::checkpoint::{Step, TableNotes};
use crate::config::Drops;
use crate::schema::ddl::Rows;
use crate::schema::partitions::condition::{Condition, StoredColumn};
use crate::schema::partitions::{Removed, Term, Values};
use crate::schema::shape::Origin;
use crate::sink::evolve::columns::Shape;
use crate::sink::mapping::values::is_timestamp;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Leaving {
    Nothing,
    /// This step selects the rows inside Doris.
    Selected(Step),
    /// Only a comparison of keys can find them.
    Unknown,
    /// The same, and they must be saved before new rows with their keys overwrite these columns.
    Overwritable(Vec<String>),
    /// They stay, until the user has set `drops`.
    Undecided,
}

fn keeps_deleted(target: &TargetBefore<'_>) -> bool {
    target.shapes.and_then(|[_, new]| new.mapping.shape()).is_some_and(|shape| shape.keep_deleted.is_some())
}

/// The columns outside the key whose values follow from the source's row.
fn compared_columns(shape: Shape<'_>) -> Vec<String> {
    let is_volatile = |column: &&TargetColumn| match (column.source, shape.mapping.shape()) {
        (Source::Column(at), Some(settings)) => settings.origins.get(at).is_some_and(Origin::is_volatile),
        _ => false,
    };
    let others = shape.table.columns.iter().skip(shape.table.key_columns);
    others.filter(|column| !is_volatile(column)).map(|column| column.name.clone()).collect()
}

impl Change<'_> {
    pub(super) fn leaving(&self, target: &TargetBefore<'_>, drops: Option<Drops>) -> Leaving {
        let Some([_, shape]) = target.shapes else { return Leaving::Nothing };
        let selected = |condition| Leaving::Selected(Step::Move { marker: self.marker.clone(), condition });
        let compared = compared_columns(shape);
        let is_moved = drops == Some(Drops::Move) && !keeps_deleted(target);
        let unknown = if is_moved && !compared.is_empty() { Leaving::Overwritable(compared) } else { Leaving::Unknown };

        match &self.removed {
            _ if target.mode.is_history() => Leaving::Nothing,
            Removed::Nothing => Leaving::Nothing,
            _ if drops.is_none() && !keeps_deleted(target) => Leaving::Undecided,
            Removed::All => selected(None),
            Removed::Matching(term, sets) => {
                self.condition(shape, term, sets).map_or(unknown, |condition| selected(Some(condition)))
            }
            Removed::Unknown => unknown,
        }
    }

    /// Whether a key log still tells what has become of the old table's rows after this statement.
    pub(crate) fn continues_key_log(&self) -> bool {
        // Until a full table scan begins, the new table lacks the changes, so no table would have the dropped rows.
        let loses_changes = self.needs_full_scan && self.removed != Removed::Nothing;
        self.evolution.rows != Rows::Emptied && !self.evolution.may_lose_rows && !loses_changes
    }

    /// The step that ends the rows of a dropped partition in a history, if Doris can select them.
    pub(super) fn deletes_of_history(&self, target: &TargetBefore<'_>) -> Option<Step> {
        let [_, shape] = target.shapes?;
        let is_settled = !target.partly_read && !target.has_watermarks;
        if self.evolution.rows != Rows::Dropped || !is_settled || !self.policy.marks_truncates {
            return None;
        }

        let (term, sets) = match &self.removed {
            Removed::All => return Some(Step::Mark(self.marker.clone())),
            Removed::Matching(term, sets) => (term, sets),
            Removed::Nothing | Removed::Unknown => return None,
        };
        let key = self.evolution.schema.key.iter().map(|at| Some(shape.of(*at)?.name.clone()));
        let key = key.collect::<Option<Vec<_>>>()?;
        Some(Step::AppendDeletes { marker: self.marker.clone(), condition: self.condition(shape, term, sets)?, key })
    }

    /// `None` if the target lacks the partition column, or has other values in it.
    fn condition(&self, shape: Shape<'_>, term: &Term, sets: &[Values]) -> Option<Condition> {
        let mut columns = self.evolution.schema.columns.iter().enumerate();
        let (ordinal, source) = columns.find(|(_, column)| column.name.to_lowercase() == term.column.to_lowercase())?;
        let stored = shape.of(ordinal)?;

        let is_text = stored.doris_type.fits_described("string");
        if is_text
            && (source.charset == millstream_binlog::Charset::Binary || shape.values.conversion(&stored.name).is_some())
        {
            return None;
        }

        let zone = is_timestamp(source).then(|| shape.values.zone_of(&stored.name));
        Condition::new(term, sets, &StoredColumn { name: &stored.name, ty: stored.doris_type, zone })
    }

    /// Records the rows that the target has until its steps are done, so that nothing removes them unsaved.
    pub(super) fn note_leaving(&self, target: &TargetBefore<'_>, leaving: &Leaving, notes: &mut TableNotes) {
        match leaving {
            Leaving::Nothing => {}
            Leaving::Undecided => notes.keep_rows(self.marker.sequence),
            _ if self.policy.drops == Drops::Follow => {}
            Leaving::Selected(_) => notes.expect_drop(target.name, &self.marker),
            Leaving::Unknown => notes.miss_drop(target.name, &self.marker),
            Leaving::Overwritable(columns) => {
                notes.miss_drop(target.name, &self.marker);
                notes.compare_dropped_rows(target.name, columns.clone());
                if self.evolution.rows == Rows::Exchanged {
                    notes.miss_exchange(target.name);
                }
            }
        }
    }

    pub(super) fn describe_leaving(
        &self,
        target: &TargetBefore<'_>,
        leaving: &Leaving,
        drops: Option<Drops>,
    ) -> Option<&'static str> {
        Some(match (leaving, drops) {
            (Leaving::Nothing, _) => return None,
            (Leaving::Undecided, _) => "keeps the rows of the partition, until schema.drops is set",
            (Leaving::Unknown | Leaving::Overwritable(_), _) => "is resynced, to find the rows of the partition",
            _ if self.evolution.rows == Rows::Exchanged => "gives up the old rows of the partition, and is resynced",
            (_, Some(Drops::Move)) if !keeps_deleted(target) => "moves the rows of the partition to its dropped table",
            (_, Some(Drops::Follow)) if !keeps_deleted(target) => "loses the rows of the partition",
            _ => "marks the rows of the partition as deleted",
        })
    }
}
