//! Decides which rows of a target may be removed in bulk. Does no I/O.
//!
//! The functions that truncate, sweep or replace a target need a [`Permit`], and only [`grant`] makes one. They are in
//! `sink/doris/empty.rs`, and this crate's `clippy.toml` forbids the client's own methods everywhere else.

use millstream_doris_sink::internal::StaleRows;

use crate::schema::shape::DELETED_AT;

/// Why rows are to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The rows were removed in the source, and the settings replicate that removal.
    RemovedInSource,
    /// A new snapshot replaces the rows. Any row that it does not return was deleted in the source.
    ReadAgain,
    /// Like `ReadAgain`, but the source may still have the missing rows: under another key or shard name, or outside a new filter.
    Reshaped,
    /// The user explicitly requested the removal.
    Requested,
}

/// Describes the rows of a target that exist only in Doris.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Archive<'a> {
    /// Whether the target is an append target, whose change history cannot be read from the source again.
    pub(crate) is_history: bool,
    /// The table has the deletion time column of `keep_deleted`, even if that setting was removed since.
    pub(crate) has_marks: bool,
    /// With `keep_deleted`: the deletion time to store in rows instead of removing them.
    pub(crate) mark: Option<&'a str>,
    /// Rows up to this sequence number may exist only in Doris without being marked as deleted: they come from dropped
    /// partitions or predate the pipeline.
    pub(crate) kept_up_to: Option<i64>,
    /// Whether the existing rows were written under other settings, and so must not be mixed with new rows.
    pub(crate) is_outdated: bool,
    /// Whether the target has missed deletes, so that an old row may be stale rather than kept.
    pub(crate) has_gap: bool,
    /// Whether the state does not show where the rows came from. Any of them may exist only in Doris.
    pub(crate) is_foreign: bool,
}

impl Archive<'_> {
    /// The source can supply all rows again, or they were copied elsewhere. It is no `Default`, because it needs proof.
    pub(crate) const NONE: Self = Self {
        is_history: false,
        has_marks: false,
        mark: None,
        kept_up_to: None,
        is_outdated: false,
        has_gap: false,
        is_foreign: false,
    };
}

/// Allows a bulk removal, and says what becomes of the rows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Permit<'a> {
    rows: StaleRows<'a>,
    spared: Option<i64>,
    erases: bool,
}

/// A [`Permit`] that spares no row, so that the whole table may be emptied or replaced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FullPermit {
    erases: bool,
}

/// Returns a permit for a removal, or `None` if it would lose rows that exist nowhere else. Those must be copied to
/// another table first.
pub(crate) const fn grant(reason: Reason, archive: Archive<'_>) -> Option<Permit<'_>> {
    let delete = if archive.has_marks { StaleRows::DeleteUnmarked(DELETED_AT) } else { StaleRows::Delete };
    let (rows, spared) = match (reason, archive.mark, archive.kept_up_to) {
        (Reason::Requested, ..) => (StaleRows::Delete, None),
        _ if archive.is_history || archive.is_foreign => return None,
        (.., kept) if archive.is_outdated && (archive.has_marks || kept.is_some()) => return None,
        (Reason::RemovedInSource | Reason::ReadAgain, Some(value), _) => {
            (StaleRows::Mark { column: DELETED_AT, value }, None)
        }
        (Reason::RemovedInSource, _, Some(_)) => return None,
        (.., Some(_)) if archive.has_gap => return None,
        (.., kept) => (delete, kept),
    };
    Some(Permit { rows, spared, erases: false })
}

impl<'a> Permit<'a> {
    pub(crate) const fn rows(self) -> StaleRows<'a> {
        self.rows
    }

    /// Rows up to this sequence number stay as they are.
    pub(crate) const fn spared(self) -> Option<i64> {
        self.spared
    }

    pub(crate) fn full(self) -> Option<FullPermit> {
        (self.rows == StaleRows::Delete && self.spared.is_none()).then_some(FullPermit { erases: self.erases })
    }

    /// If the rows may have clear text of a column that is now hidden, they must not go to Doris' recycle bin.
    pub(crate) const fn erasing(self, has_clear_text: bool) -> Self {
        Self { erases: has_clear_text, ..self }
    }
}

impl FullPermit {
    pub(crate) const fn erases(self) -> bool {
        self.erases
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_removes_what_the_source_cannot_supply() {
        let plain = Archive::NONE;
        let marked = Archive { has_marks: true, mark: Some("now"), ..plain };
        let kept = Archive { kept_up_to: Some(7), ..plain };
        for (archive, expected) in [
            (plain, ["all", "all", "all", "all"]),
            (Archive { is_outdated: true, ..plain }, ["all", "all", "all", "all"]),
            (marked, ["mark", "mark", "unmarked", "all"]),
            (Archive { mark: None, ..marked }, ["unmarked", "unmarked", "unmarked", "all"]),
            (kept, ["denied", "newer", "newer", "all"]),
            (Archive { kept_up_to: Some(7), ..marked }, ["mark", "mark", "newer", "all"]),
            (Archive { is_outdated: true, ..marked }, ["denied", "denied", "denied", "all"]),
            (Archive { is_outdated: true, ..kept }, ["denied", "denied", "denied", "all"]),
            (Archive { is_foreign: true, ..plain }, ["denied", "denied", "denied", "all"]),
            (Archive { has_gap: true, ..kept }, ["denied", "denied", "denied", "all"]),
            (Archive { has_gap: true, ..marked }, ["mark", "mark", "unmarked", "all"]),
            (Archive { is_history: true, ..plain }, ["denied", "denied", "denied", "all"]),
        ] {
            let reasons = [Reason::RemovedInSource, Reason::ReadAgain, Reason::Reshaped, Reason::Requested];
            let granted = reasons.map(|reason| match grant(reason, archive) {
                None => "denied",
                Some(permit) if permit.full().is_some() => "all",
                Some(Permit { spared: Some(7), .. }) => "newer",
                Some(Permit { rows: StaleRows::Mark { .. }, .. }) => "mark",
                Some(_) => "unmarked",
            });
            assert_eq!(granted, expected, "{archive:?}");
        }
    }
}
