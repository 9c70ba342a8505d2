//! Decides which rows of a target may be removed in bulk. Does no I/O.
//!
//! The functions that truncate, sweep or replace a target need a [`Permit`], and only [`grant`] makes one.

use millstream_doris_sink::client::StaleRows;

use crate::schema::shape::DELETED_AT;

/// Why rows are to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The source has removed them, and the settings follow that.
    RemovedInSource,
    /// A complete read of the source replaces them. The source has deleted those that it does not bring.
    ReadAgain,
    /// The same, but the source may still have those: under another shard name, or outside a new filter.
    Reshaped,
    /// The user has asked for exactly this.
    Requested,
}

/// What a target has among those rows that the source cannot supply again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Archive<'a> {
    /// It is an append target.
    pub(crate) is_history: bool,
    /// With `keep_deleted`: the time with which rows are marked now.
    pub(crate) mark: Option<&'a str>,
    /// Rows that look live: those of dropped partitions, or from before the pipeline.
    pub(crate) has_unmarked: bool,
}

/// Allows a bulk removal, and says what becomes of the rows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Permit<'a>(StaleRows<'a>);

/// A [`Permit`] that spares no row, so that the whole table may be emptied or replaced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FullPermit(());

/// `None`: the removal would lose rows that exist nowhere else.
pub(crate) const fn grant(reason: Reason, archive: Archive<'_>) -> Option<Permit<'_>> {
    Some(Permit(match (reason, archive.mark) {
        (Reason::Requested, _) => StaleRows::Delete,
        _ if archive.is_history => return None,
        (Reason::ReadAgain | Reason::Reshaped, _) if archive.has_unmarked => return None,
        (_, None) => StaleRows::Delete,
        (Reason::Reshaped, Some(_)) => StaleRows::DeleteUnmarked(DELETED_AT),
        (_, Some(value)) => StaleRows::Mark { column: DELETED_AT, value },
    }))
}

impl<'a> Permit<'a> {
    pub(crate) const fn rows(self) -> StaleRows<'a> {
        self.0
    }

    pub(crate) fn full(self) -> Option<FullPermit> {
        (self.0 == StaleRows::Delete).then_some(FullPermit(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_removes_what_the_source_cannot_supply() {
        let plain = Archive::default();
        let marked = Archive { mark: Some("now"), ..plain };
        for (archive, expected) in [
            (plain, ["all", "all", "all", "all"]),
            (marked, ["mark", "mark", "unmarked", "all"]),
            (Archive { has_unmarked: true, ..plain }, ["all", "denied", "denied", "all"]),
            (Archive { has_unmarked: true, ..marked }, ["mark", "denied", "denied", "all"]),
            (Archive { is_history: true, ..plain }, ["denied", "denied", "denied", "all"]),
        ] {
            let reasons = [Reason::RemovedInSource, Reason::ReadAgain, Reason::Reshaped, Reason::Requested];
            let granted = reasons.map(|reason| match grant(reason, archive) {
                None => "denied",
                Some(permit) if permit.full().is_some() => "all",
                Some(Permit(StaleRows::Mark { .. })) => "mark",
                Some(_) => "unmarked",
            });
            assert_eq!(granted, expected, "{archive:?}");
        }
    }
}
