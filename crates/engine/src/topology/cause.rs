//! The reason for a rebuild or refill.

/// The reason reported when the configuration forbids an automatic snapshot.
pub(crate) const MUST_ASK: &str = "it needs a new snapshot, and schema.reread = \"ask\"";

/// Why a target is rebuilt.
#[derive(Clone, Copy)]
pub(super) struct RebuildCause<'s> {
    /// Whether the user has asked for the rebuild.
    pub(super) requested: bool,
    /// The statement or command that messages name.
    pub(super) statement: &'s str,
}

impl<'s> RebuildCause<'s> {
    pub(super) const fn requested(statement: &'s str) -> Self {
        Self { requested: true, statement }
    }

    pub(super) const fn automatic(statement: &'s str) -> Self {
        Self { requested: false, statement }
    }
}
