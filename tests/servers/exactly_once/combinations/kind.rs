//! The kinds of target: plain, each feature alone, and each valid pair of features.

use std::fmt;

use Feature::{
    BadValue, Bulk, Cascade, Filter, History, Init, KeepDeleted, Keyless, Mask, Minimal, Mirror, MyIsam, Never,
    Partitioned, Shard, TakenOver,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Feature {
    History,
    Filter,
    Mask,
    KeepDeleted,
    Partitioned,
    Shard,
    /// The child of a foreign key whose cascades are not in the binlog.
    Cascade,
    /// The history of a table without a key.
    Keyless,
    /// The mirror of a table without a key.
    Mirror,
    MyIsam,
    /// Another tool has filled the Doris table before the first start.
    TakenOver,
    /// `snapshot.mode = "never"`.
    Never,
    /// The table's snapshot is large enough for bulk loads.
    Bulk,
    /// The source logs partial row images, which are loaded with Doris' flexible partial updates.
    Minimal,
    /// Some rows have a date that Doris cannot store, which becomes NULL.
    BadValue,
    /// The defaults, as in the file that `init` writes.
    Init,
}

/// The features that need pipeline-wide settings.
pub(super) const PIPELINE_FEATURES: [Feature; 5] = [Init, Never, Bulk, Minimal, BadValue];

const FEATURES: [(Feature, &str); 16] = [
    (History, "history"),
    (Filter, "filter"),
    (Mask, "mask"),
    (KeepDeleted, "keep_deleted"),
    (Partitioned, "partitioned"),
    (Shard, "shard"),
    (Cascade, "cascade"),
    (Keyless, "keyless"),
    (Mirror, "mirror"),
    (MyIsam, "myisam"),
    (TakenOver, "taken_over"),
    (Never, "never"),
    (Bulk, "bulk"),
    (Minimal, "minimal"),
    (BadValue, "bad_value"),
    (Init, "init"),
];

/// The pairs that the manual or the server rules out.
const INVALID: [(Feature, Feature); 25] = [
    (Init, Never),
    // These would only repeat `Keyless`, because such a table gets a history.
    (History, Keyless),
    (Mirror, Keyless),
    (Mirror, History),
    (Mirror, KeepDeleted),
    (Mirror, Partitioned),
    (Mirror, Shard),
    (Mirror, Never),
    // These need an upsert target.
    (History, KeepDeleted),
    (Keyless, KeepDeleted),
    (Keyless, Cascade),
    // `keep_deleted` cannot be combined with a full table scan.
    (MyIsam, KeepDeleted),
    (MyIsam, Cascade),
    // Another tool's table is not a merged one, and replacing it needs a snapshot.
    (TakenOver, Shard),
    (TakenOver, Never),
    // Bulk loads need a snapshot, and full row images.
    (Bulk, Never),
    (Bulk, Minimal),
    // These need full row images.
    (Minimal, History),
    (Minimal, Keyless),
    (Minimal, Mirror),
    (Minimal, MyIsam),
    (Minimal, Filter),
    (Minimal, KeepDeleted),
    (Minimal, Partitioned),
    (Minimal, Never),
];

/// A set of features.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Kind(u16);

impl Kind {
    pub(super) fn features(self) -> impl Iterator<Item = &'static str> {
        FEATURES.into_iter().filter(move |(feature, _)| self.has(*feature)).map(|(_, name)| name)
    }

    pub(super) const PLAIN: Self = Self(0);

    pub(super) fn all() -> Vec<Self> {
        let singles = FEATURES.map(|(feature, _)| Self::PLAIN.toggled(feature));
        let pairs = singles.iter().enumerate().flat_map(|(n, a)| singles[n + 1..].iter().map(|b| Self(a.0 | b.0)));
        [Self::PLAIN].into_iter().chain(singles).chain(pairs).filter(|kind| kind.is_valid()).collect()
    }

    pub(super) const fn has(self, feature: Feature) -> bool {
        self.0 & 1 << feature as u16 != 0
    }

    pub(super) const fn toggled(self, feature: Feature) -> Self {
        Self(self.0 ^ 1 << feature as u16)
    }

    pub(super) fn is_valid(self) -> bool {
        !INVALID.iter().any(|(a, b)| self.has(*a) && self.has(*b))
    }

    pub(super) const fn lacks_key(self) -> bool {
        self.has(Keyless) || self.has(Mirror)
    }

    pub(super) const fn is_append(self) -> bool {
        self.has(History) || self.has(Keyless)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(self.features());
        if names.is_empty() { f.write_str("plain") } else { f.write_str(&names.join("+")) }
    }
}
