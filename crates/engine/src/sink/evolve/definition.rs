//! Describes what a target has under one version of the settings.

use millstream_doris_sink::internal::{Conversion, DorisType, LOADED_AT, Zone};

use crate::schema::shape::keeps_values;

/// How the values of a column, or the result of a filter, derive from a source row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Recipe {
    /// The expression in canonical form, or `None` for a column that is copied unchanged.
    pub(crate) expression: Option<String>,
    /// The fingerprints of the time zone and of the hash key, where they have an effect.
    pub(crate) zone: Option<String>,
    pub(crate) hash_key: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ColumnDefinition {
    pub(crate) name: String,
    /// The source column that this column copies or masks.
    pub(crate) source: Option<String>,
    pub(crate) recipe: Recipe,
    pub(crate) conversion: Option<Conversion>,
    pub(crate) ty: DorisType,
    pub(crate) is_key: bool,
    /// The zone of its values, if each is the local time of an instant, or the fold of one.
    pub(crate) clock: Option<Zone>,
    /// For a fold, the name of its TIMESTAMP.
    pub(crate) fold_of: Option<String>,
}

impl ColumnDefinition {
    pub(super) fn is(&self, other: &Self) -> bool {
        self.source == other.source && (self.source.is_some() || self.name.to_lowercase() == other.name.to_lowercase())
    }

    /// Whether the column shows the values of its source column, unchanged or cast to a number.
    pub(super) fn is_clear(&self) -> bool {
        let Some(source) = &self.source else { return false };
        self.recipe.expression.as_ref().is_none_or(|canonical| keeps_values(canonical, source))
    }

    pub(super) fn is_one_of(&self, sources: &[String]) -> bool {
        self.source.as_ref().is_some_and(|source| sources.contains(source))
    }

    /// Whether this is the column in which `keep_deleted` stores the deletion time.
    pub(super) fn is_mark(&self) -> bool {
        self.source.is_none() && self.recipe.expression.is_none() && self.fold_of.is_none() && !self.is_load_time()
    }

    pub(super) fn is_load_time(&self) -> bool {
        self.name == LOADED_AT
    }
}

/// A target's definition under one version of the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TargetDefinition {
    /// The ordinals of the key by which the source table is read.
    pub(crate) source_key: Vec<usize>,
    pub(crate) columns: Vec<ColumnDefinition>,
    /// The source columns that are excluded from the target.
    pub(crate) excluded: Vec<String>,
    pub(crate) filter: Recipe,
    /// The partition column's index in `columns`, and the partition period.
    pub(crate) partition: Option<(usize, String)>,
    /// The time zone, if the target stores commit times (`_ms_ts`).
    pub(crate) commit_zone: Option<Zone>,
}

impl TargetDefinition {
    /// Returns the partition column's name and the time period that each partition covers.
    pub(super) fn partitions(&self) -> Option<(String, &str)> {
        let (at, period) = self.partition.as_ref()?;
        self.columns.get(*at).map(|c| (c.source.clone().unwrap_or_else(|| c.name.to_lowercase()), &**period))
    }

    /// Whether the target keeps deleted rows (`keep_deleted`).
    pub(crate) fn has_marks(&self) -> bool {
        self.columns.iter().any(ColumnDefinition::is_mark)
    }
}
