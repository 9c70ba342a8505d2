//! The questions that the engine asks about a target's mode.
//!
//! Code asks the question that it depends on instead of comparing modes. The mirror of a table without a key is an
//! upsert target with a key of its own. Its loads cannot be replayed, which only the target's mapping shows.

use millstream_doris_sink::Mode;

use super::record::TableMode;

impl TableMode {
    /// Whether the target holds the source's current rows, so that reading the source again can restore it.
    #[inline]
    pub(crate) const fn mirrors_source(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Append => false,
        }
    }

    /// Whether the target keeps every change as a row. The source cannot supply those rows again.
    #[inline]
    pub(crate) const fn is_history(self) -> bool {
        !self.mirrors_source()
    }

    /// Whether a change replaces the row that has the same source key. Only then can a batch drop a key's earlier
    /// changes, an update omit columns, or a snapshot overwrite the target's rows.
    #[inline]
    pub(crate) const fn replaces_by_key(self) -> bool {
        match self {
            Self::Upsert => true,
            Self::Append => false,
        }
    }

    /// Whether changes that may have arrived already can be read from the binlog and loaded again without duplicates.
    #[inline]
    pub(crate) const fn may_replay_loads(self) -> bool {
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

    /// See [`TableMode::mirrors_source`].
    #[inline]
    fn mirrors_source(self) -> bool {
        self.table_mode().mirrors_source()
    }

    /// See [`TableMode::is_history`].
    #[inline]
    fn is_history(self) -> bool {
        self.table_mode().is_history()
    }

    /// See [`TableMode::replaces_by_key`].
    #[inline]
    fn replaces_by_key(self) -> bool {
        self.table_mode().replaces_by_key()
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
