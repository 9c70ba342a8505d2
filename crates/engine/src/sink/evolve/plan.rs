//! Decides what a DDL statement requires for one target: steps in Doris, a refill, a rebuild, or an action by the user.
//! Does no I/O.

mod leaving;

use millstream_binlog::{Charset, TableSchema};
use millstream_doris_sink::EncodeOptions;
use millstream_doris_sink::Mode;

use self::leaving::Leaving;
use super::shaped;
use crate::checkpoint::Marker;
use crate::checkpoint::new_table::FormerTarget;
use crate::checkpoint::{DoubtCause, Step, TableNotes};
use crate::config::{Reread, SchemaPolicy};
use crate::delivery::TargetState;
use crate::name::QualifiedName;
use crate::schema::ddl::{Evolution, Rows};
use crate::schema::partitions::Removed;
use crate::sink::evolve::columns::{ColumnChanges, Shape, changes};
use crate::topology::MUST_ASK;

/// A schema change, with the facts that apply to all targets of the table.
pub(crate) struct Change<'a> {
    pub(crate) before: &'a TableSchema,
    pub(crate) evolution: &'a Evolution,
    pub(crate) policy: SchemaPolicy,
    pub(crate) options: EncodeOptions,
    /// Whether the changed table needs a full table scan, which requires an empty target.
    pub(crate) needs_full_scan: bool,
    /// Whether `snapshot.backfill = "skip"` is set. Chunks are then emitted without waiting for the stream, so some may
    /// have been read after the DDL statement.
    pub(crate) skips_backfill: bool,
    /// The sequence number and the time of the statement.
    pub(crate) marker: Marker,
    /// The rows that it removes through a change of partitions.
    pub(crate) removed: Removed,
}

/// A target's state before the statement.
pub(crate) struct TargetBefore<'a> {
    /// The Doris table that users query.
    pub(crate) name: &'a QualifiedName,
    pub(crate) mode: Mode,
    /// The target's planned Doris table before and after the statement. `None` for JSON Lines.
    pub(crate) shapes: Option<[Shape<'a>; 2]>,
    /// Whether the snapshot has read only some of the target's key ranges, or a full table scan would follow changes.
    pub(crate) partly_read: bool,
    /// Whether the stream is still dropping changes that snapshot chunks already contain.
    pub(crate) has_watermarks: bool,
    /// Whether a rebuild of the target is already in progress.
    pub(crate) rebuilding: bool,
    /// Whether a feed applies the statement to the old table of that rebuild.
    pub(crate) has_feed: bool,
    /// The work table that has its rows after the statement.
    pub(crate) shadow: Option<&'a FormerTarget>,
}

/// Whether a target's rows are read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    No,
    /// A new snapshot overwrites the existing rows.
    Refill,
    /// A new snapshot fills a new table, which then replaces the target.
    Rebuild,
}

/// How a target applies a schema change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) steps: Vec<Step>,
    pub(crate) read: Read,
    /// The text that follows the target's name in the log and in `status`.
    pub(crate) done: &'static str,
    /// Whether the table in Doris can hold the new rows exactly as it is.
    pub(crate) fits: bool,
    /// Why the rows are read again, or why they need not be, for the log.
    pub(crate) why: Option<String>,
    /// Whether the target's existing rows now rely on what was derived from the statement.
    pub(crate) is_derived: bool,
    /// Whether the refill must end with a sweep.
    pub(crate) needs_sweep: bool,
    /// A column that the earlier rows of a history lack.
    pub(crate) lacks_values: Option<String>,
    /// Whether a history also gets the changes of rows that its snapshot has not read yet.
    pub(crate) gets_every_change: bool,
}

impl Plan {
    pub(crate) fn rebuild() -> Self {
        Self { done: "is being rebuilt in a new table", ..Self::new(vec![Step::Create], Read::Rebuild) }
    }

    pub(crate) const fn new(steps: Vec<Step>, read: Read) -> Self {
        Self {
            steps,
            read,
            done: "",
            fits: false,
            why: None,
            is_derived: false,
            needs_sweep: false,
            lacks_values: None,
            gets_every_change: false,
        }
    }

    /// Whether there is nothing to do.
    pub(crate) fn is_idle(&self) -> bool {
        self.steps.is_empty() && self.read == Read::No
    }

    /// The target's state after this plan is stored.
    pub(crate) fn state(&self, mode: Mode, now: TargetState) -> TargetState {
        if self.read == Read::No || self.steps.iter().any(Step::is_fill) {
            return now;
        }

        let keeps_rows = self.read == Read::Refill && (mode.has_unique_key() || mode.is_history() && now.may_hold_more);
        TargetState { done: Vec::new(), may_hold_more: self.gets_every_change || keeps_rows, ..now }
    }
}

impl Change<'_> {
    /// Plans the change for a target and updates the table's stored metadata in `notes`. An error says why manual
    /// action is needed.
    pub(crate) fn plan(&self, target: &TargetBefore<'_>, notes: &mut TableNotes) -> Result<Plan, String> {
        let merged = target.shapes.map(|[_, new]| new.table).filter(|table| table.is_merged());
        let drops = notes.drops(self.policy);
        let can_copy = !target.rebuilding && !target.partly_read;
        let of_shapes = |shapes| changes(shapes, self.evolution, drops, &self.options, can_copy);
        let mut columns = target.shapes.map(of_shapes).unwrap_or_default();

        if let Some(table) = merged {
            let kept = notes.target_mut(target.name).kept.of_mut(target.mode);
            columns = columns.for_shard(table, kept);
            kept.retain(|name| !table.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)));
        }

        let upsert = target.mode.holds_current_rows();
        if target.has_feed {
            columns.steps.retain(|step| !matches!(step, Step::Save(_)));
        }
        let leaving = self.leaving(target, drops);
        match &leaving {
            Leaving::Selected(step) => columns.steps.push(step.clone()),
            // A merged table cannot be frozen, so the shard's rows are copied instead.
            Leaving::Overwritable(names) if merged.is_some() => columns.steps.push(Step::Save(names.clone())),
            Leaving::Overwritable(_) => columns.needs_rebuild = true,
            _ => {}
        }
        let needs_sweep = matches!(leaving, Leaving::Unknown | Leaving::Overwritable(_));

        let is_derived = upsert && (self.evolution.is_derived() || columns.has_cast());
        let obstacle = if is_derived { self.obstacle(target, &columns, notes) } else { None };
        let read = if upsert {
            self.read_of_upsert(target, &columns, obstacle.is_some() || needs_sweep)
        } else {
            self.read_of_append(target)
        };
        let why = self.reason(target, read, &columns, obstacle);
        let is_derived = is_derived && read == Read::No;

        if upsert && self.evolution.rows == Rows::Emptied {
            columns.steps.push(Step::Empty);
        } else if columns.steps.iter().any(|step| !step.is_rescue()) && merged.is_none() {
            columns.steps.insert(0, Step::Describe);
        }
        if !upsert && self.evolution.rows == Rows::Emptied && target.shapes.is_some() && self.policy.marks_truncates {
            columns.steps.push(Step::Mark(self.marker.clone()));
        }
        if !upsert {
            columns.steps.extend(self.deletes_of_history(target));
        }
        let lacks_values = if upsert { None } else { columns.lacks_values.clone() };
        let has_dropped_table = upsert && target.shapes.is_some() && merged.is_none();
        if read == Read::Rebuild && has_dropped_table {
            let renames = Vec::from_iter(columns.steps.iter().filter_map(Step::rename_in_rebuild));
            columns.steps.extend(renames);
        }

        self.note(target, &columns, read, notes);
        self.note_leaving(target, &leaving, notes);
        if let Some(shadow) = target.shadow
            && !target.has_watermarks
            && !target.rebuilding
        {
            return Ok(self.with_shadow(shadow, read, columns.steps, notes.keeps_no_rows(target.mode)));
        }
        if read != Read::No && self.policy.reread == Reread::Ask {
            return Err(MUST_ASK.to_owned());
        }
        if self.evolution.copied && upsert && target.shapes.is_some() && read != Read::Rebuild {
            notes.doubt(target.name, DoubtCause::Migration);
        }

        let keeps_keys = !self.evolution.reordered
            && self.evolution.rows.unconverted() != Rows::Other
            && (read != Read::Rebuild
                || self.needs_full_scan
                || self.evolution.rows == Rows::Dropped
                || self.evolution.rows == Rows::Exchanged);
        let fits =
            target.shapes.is_some() && columns.steps.is_empty() && !columns.needs_rebuild && (keeps_keys || !upsert);

        let plan = match read {
            Read::Rebuild => {
                let mut plan = Plan { fits: fits && merged.is_none(), ..Plan::rebuild() };
                // The swap saves the dropped columns of an old table.
                let is_needed = |step: &Step| {
                    matches!(step, Step::Move { .. } | Step::RenameDropped { .. })
                        || merged.is_some() && step.is_rescue()
                };
                plan.steps.extend(columns.steps.into_iter().filter(is_needed));
                if merged.is_some() { Plan { done: "gets the rows of this shard again", ..plan } } else { plan }
            }
            _ if merged.is_some() && self.evolution.rows == Rows::Emptied && upsert => Plan {
                done: "loses the rows of this shard at this binlog position",
                fits,
                ..Plan::new(columns.steps, read)
            },
            _ => {
                let done = self.describe_leaving(target, &leaving, drops);
                let done = done.unwrap_or_else(|| self.describe_outcome(target, read, &columns, notes));
                Plan { done, fits, ..Plan::new(columns.steps, read) }
            }
        };
        let needs_sweep = needs_sweep && read == Read::Refill;
        Ok(Plan { why, is_derived, lacks_values, needs_sweep, ..plan })
    }

    /// Plans the cut-over of an online migration, whose `shadow` table replaces the `read` of the source.
    fn with_shadow(&self, shadow: &FormerTarget, read: Read, mut steps: Vec<Step>, keeps_no_rows: bool) -> Plan {
        let renumbered = (read == Read::Refill || !keeps_no_rows).then_some(self.marker.sequence);
        let fill = Step::Fill { from: shadow.clone(), is_renamed: false, renumbered };
        match read {
            Read::No => steps.push(Step::Compare(shadow.clone())),
            Read::Refill => steps.push(fill),
            Read::Rebuild => {
                steps.retain(|step| matches!(step, Step::RenameDropped { .. }));
                steps.splice(..0, [Step::Create, fill]);
            }
        }

        let done = if read == Read::No {
            "is altered in place, and compared with the migration's shadow table"
        } else {
            "gets the rows of the migration's shadow table"
        };
        Plan { done, needs_sweep: read == Read::Refill, ..Plan::new(steps, read) }
    }

    /// Why an upsert target cannot rely on what is derived from the statement.
    fn obstacle(&self, target: &TargetBefore<'_>, columns: &ColumnChanges, notes: &TableNotes) -> Option<&'static str> {
        let of_target = notes.target(target.name);
        let has_other_collation = self.evolution.schema.key.iter().zip(&self.before.key).any(|(now, was)| {
            let columns = self.before.columns.get(*was).zip(self.evolution.schema.columns.get(*now));
            columns.is_some_and(|(was, now)| was.charset != Charset::Binary && was.collation != now.collation)
        });

        if of_target.needs_sweep() || of_target.comparison.doubt.is_some_and(|it| it.cause != DoubtCause::DerivedValues)
        {
            Some("the target has a gap, or differs from the source")
        } else if target.shapes.is_none() && matches!(self.evolution.rows, Rows::Converted { .. }) {
            Some("values in files cannot be converted")
        } else if !self.evolution.conversion.strict {
            Some("the statement ran outside strict mode, or in a migration tool")
        } else if columns.has_cast() && (target.rebuilding || target.partly_read) {
            Some("its snapshot is not complete")
        } else if columns.has_cast() && has_other_collation {
            Some("the key has another collation")
        } else {
            None
        }
    }

    fn reason(
        &self,
        target: &TargetBefore<'_>,
        read: Read,
        columns: &ColumnChanges,
        obstacle: Option<&str>,
    ) -> Option<String> {
        if read == Read::No {
            let is_known = matches!(self.evolution.rows, Rows::Same | Rows::Converted { .. });
            return Some(self.evolution.reasons().join(", and ")).filter(|reasons| is_known && !reasons.is_empty());
        }

        let is_unpredicted = self.evolution.catalog.is_some() && self.evolution.rows != Rows::Same;
        let unpredicted = is_unpredicted.then_some("the statement's effect on existing rows cannot be predicted");
        let of_statement = unpredicted.or(self.evolution.doubt.as_deref());
        let mappings = target.shapes.map(|shapes| shapes.map(|shape| shape.mapping));
        let is_shaped = mappings.is_some_and(|mappings| {
            shaped::recomputes(mappings, self.before, self.evolution)
                || shaped::moves_rows(mappings, self.before, self.evolution, false)
        });

        let otherwise = match self.evolution.rows {
            _ if is_shaped => "a mask, an expression, the filter or the partitioning reads a changed column",
            Rows::Dropped => "Doris cannot select the rows of the partition",
            Rows::Exchanged => "the rows of a partition are replaced",
            _ if columns.needs_rebuild => "the target needs another key",
            _ if columns.needs_refill => "the merged table has the column under its old name, or with old values",
            _ => "a snapshot was running at the time of the statement",
        };
        Some(of_statement.or(columns.doubt.as_deref()).or(obstacle).unwrap_or(otherwise).to_owned())
    }

    /// `is_doubted` says that the target cannot rely on what is derived from the statement, or cannot select its rows.
    fn read_of_upsert(&self, target: &TargetBefore<'_>, columns: &ColumnChanges, is_doubted: bool) -> Read {
        let rows = self.evolution.rows;

        // A chunk that was read after the DDL statement may have values under the wrong column names, or make the
        // stream drop changes that the chunk contains only in part.
        let read_too_late = self.skips_backfill && self.evolution.reuses_a_name(self.before)
            || target.has_watermarks && (rows == Rows::Emptied || !columns.steps.is_empty());

        let mappings = target.shapes.map(|shapes| shapes.map(|shape| shape.mapping));
        let values_change = matches!(rows, Rows::Changed | Rows::Exchanged);
        if mappings.is_some_and(|mappings| shaped::moves_rows(mappings, self.before, self.evolution, values_change)) {
            return Read::Rebuild;
        }

        let refill = values_change
            || mappings.is_some_and(|mappings| shaped::recomputes(mappings, self.before, self.evolution))
            || columns.needs_refill
            || is_doubted
            || read_too_late
            || self.evolution.reordered && (target.partly_read || target.has_watermarks);
        // A copy inside Doris would be wasted on rows that are read again anyway.
        let needs_empty_table = self.needs_full_scan || columns.has_cast() || rows.unconverted() == Rows::Other;
        if rows == Rows::Other || columns.needs_rebuild || refill && needs_empty_table {
            Read::Rebuild
        } else if refill {
            Read::Refill
        } else {
            Read::No
        }
    }

    /// An append target needs a new snapshot only if the key order changes during its snapshot, since it is then
    /// unknown which rows are still unread.
    const fn read_of_append(&self, target: &TargetBefore<'_>) -> Read {
        if !(self.evolution.reordered && target.partly_read) {
            Read::No
        } else if self.needs_full_scan && target.rebuilding && !self.before.key.is_empty() {
            // The rows of a full table scan would sort before the changes that the new table has already.
            Read::Rebuild
        } else {
            Read::Refill
        }
    }

    fn note(&self, target: &TargetBefore<'_>, columns: &ColumnChanges, read: Read, notes: &mut TableNotes) {
        let kept = notes.target_mut(target.name).kept.of_mut(target.mode);
        kept.retain(|name| !columns.kept.contains(name));
        kept.extend_from_slice(&columns.kept);

        if target.mode.is_history() {
            return;
        }

        notes.target_mut(target.name).has_doubted_rows |= self.evolution.may_lose_rows;

        // Column changes also lead to a rebuild if Doris rejects them.
        let may_rebuild = read == Read::Rebuild || columns.steps.iter().any(|step| !step.is_rescue());
        if let Some([old, _]) = target.shapes.filter(|_| may_rebuild && !target.rebuilding) {
            notes.superseded.extend(old.table.columns.iter().map(|column| column.name.clone()));
            notes.superseded.sort_unstable();
            notes.superseded.dedup();
        }

        if !target.rebuilding {
            // Other targets may still get a column that only the settings of this one have removed.
            let kept = notes.target(target.name).kept.of(target.mode).clone();
            let is_in_source = |name: &String| self.before.columns.iter().any(|column| column.name == *name);
            notes
                .superseded
                .retain(|name| !columns.kept.contains(name) && (!kept.contains(name) || is_in_source(name)));
        }
    }

    fn describe_outcome(
        &self,
        target: &TargetBefore<'_>,
        read: Read,
        columns: &ColumnChanges,
        notes: &TableNotes,
    ) -> &'static str {
        use Mode::{Append, Upsert};
        match (target.mode, self.evolution.rows, read) {
            (Upsert, Rows::Emptied, _) if notes.keeps_deleted => "is emptied, or has its rows marked with keep_deleted",
            (Upsert, Rows::Emptied, _) => "is emptied at this binlog position",
            (Upsert, _, Read::Refill) if notes.awaits_choice && !notes.dropped_columns(target.name).is_empty() => {
                "gets the new columns and is resynced, which resets the columns that the source no longer has"
            }
            (Upsert, _, Read::Refill) => "gets the new columns and is resynced",
            (Append, _, Read::Refill) => "restarts its snapshot, because the key changed during the snapshot",
            _ if columns.steps.iter().any(|step| matches!(step, Step::AppendDeletes { .. })) => {
                "gets a delete for each row of the partition"
            }
            (Append, Rows::Emptied | Rows::Dropped | Rows::Exchanged, _) => "keeps its history",
            _ if columns.has_cast() => "gets the new types by a copy inside Doris",
            _ if columns.steps.iter().any(Step::is_rescue) => {
                "gets the same column changes, and the dropped values go into a dated table"
            }
            _ if !columns.kept.is_empty() && !columns.steps.iter().any(|step| matches!(step, Step::Drop { .. })) => {
                "keeps the old columns in addition to the current ones"
            }
            _ if !columns.steps.is_empty() => "gets the same column changes",
            _ => "needs no change",
        }
    }
}
