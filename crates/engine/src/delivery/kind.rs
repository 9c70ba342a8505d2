//! The three kinds of target, and the questions that the engine asks about them.
//!
//! Code asks the question that it depends on instead of comparing modes. A mode does not tell a mirror from another upsert
//! target, so it answers only the questions that both answer alike.

use millstream_doris_sink::Mode;

use super::record::TableMode;

/// What a target holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TargetKind {
    /// The current rows of a table with a key.
    Upsert,
    /// The current rows of a table without a key. Each has a row ID that only Doris knows.
    Mirror,
    /// Every change as a row.
    History,
}

impl TargetKind {
    pub(crate) const fn of(mode: TableMode, has_source_key: bool) -> Self {
        match mode {
            TableMode::Upsert if has_source_key => Self::Upsert,
            TableMode::Upsert => Self::Mirror,
            TableMode::Append => Self::History,
        }
    }

    /// The word for it in texts.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Upsert => "upsert",
            Self::Mirror => "mirror",
            Self::History => "history",
        }
    }

    pub(crate) const fn is_mirror(self) -> bool {
        matches!(self, Self::Mirror)
    }

    /// Whether a change replaces the row that has the same source key. Only then can an update omit columns, or a later
    /// read of the source replace a change.
    pub(crate) const fn replaces_by_key(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Mirror | Self::History => false,
        }
    }

    /// Whether changes that may have arrived already can be read from the binlog and loaded again without duplicates.
    pub(crate) const fn may_replay_loads(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Mirror | Self::History => false,
        }
    }
}

impl TableMode {
    /// Whether the target holds the source's current rows, so that reading the source again can restore it.
    #[inline]
    pub(crate) const fn holds_current_rows(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Append => false,
        }
    }

    /// Whether the target keeps every change as a row. The source cannot supply those rows again.
    #[inline]
    pub(crate) const fn is_history(self) -> bool {
        !self.holds_current_rows()
    }

    /// Whether Doris keeps one row for each key of the target: the source's key, or a mirror's row ID.
    #[inline]
    pub(crate) const fn has_unique_key(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Append => false,
        }
    }
}

/// Asks the questions of [`TableMode`] about the sink's type for a mode.
pub(crate) trait ModeQuestions: Copy {
    /// Converts the mode to the engine's type.
    fn table_mode(self) -> TableMode;

    /// See [`TableMode::holds_current_rows`].
    #[inline]
    fn holds_current_rows(self) -> bool {
        self.table_mode().holds_current_rows()
    }

    /// See [`TableMode::is_history`].
    #[inline]
    fn is_history(self) -> bool {
        self.table_mode().is_history()
    }

    /// See [`TableMode::has_unique_key`].
    #[inline]
    fn has_unique_key(self) -> bool {
        self.table_mode().has_unique_key()
    }
}

impl ModeQuestions for Mode {
    #[inline]
    fn table_mode(self) -> TableMode {
        match self {
            Self::Upsert => TableMode::Upsert,
            Self::Append => TableMode::Append,
        }
    }
}
