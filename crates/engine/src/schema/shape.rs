//! The shape of a target: its `filter`, `rename`, `columns` and `keep_deleted`, resolved against one version of the
//! source table. A shape is a pure function from one source row to at most one target row.

mod bind;
mod history;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use bind::{SourceTable, bind};
pub(crate) use history::ColumnHistory;
use std::sync::Arc;

use millstream_binlog::{Column, TableSchema};

use crate::config::Types;
use crate::expr::Declared;
use crate::expr::{Program, Settings};
use crate::key::ambiguity::Ambiguity;

/// The column in which `keep_deleted` stores when the source deleted a row.
pub(crate) const DELETED_AT: &str = "_ms_deleted_at";
/// The name of the first [`Origin::Fold`].
pub(crate) const FOLD: &str = "_ms_fold";

/// A column of the source's key in which two values can become one in Doris.
#[derive(Clone, Debug)]
pub(crate) struct CheckedKey {
    pub(crate) ordinal: usize,
    /// Its name in the target.
    pub(crate) name: String,
    pub(crate) ambiguity: Ambiguity,
}

/// Is told when a row is loaded with such a value.
pub(crate) trait KeyReporter: core::fmt::Debug + Send + Sync {
    fn report(&self, column: &str);
}

pub(crate) type KeyReport = Arc<dyn KeyReporter>;

/// A compiled expression.
#[derive(Clone, Debug)]
pub(crate) struct Formula {
    /// The key in the configuration, such as `table[0].columns.phone`.
    pub(crate) key: String,
    pub(crate) program: Program,
    /// Its canonical text, with the present names of its columns in lower case.
    pub(crate) canonical: String,
    /// The configuration keys of all settings that were combined into this expression.
    pub(crate) parts: Vec<String>,
    /// The ordinal and declared number format for each column reference in the expression.
    pub(crate) reads: Vec<(usize, Declared)>,
}

impl Formula {
    /// Says why the expression may compare text differently than the source, if it may.
    pub(crate) fn inexact(&self, table: &TableSchema) -> Option<String> {
        Some(format!("{}.{}: {} {}", table.database, table.table, self.key, self.program.inexact()?))
    }
}

/// Whether the `canonical` text of a [`Formula`] only copies `column` or casts it to a number type, so that it is no
/// mask.
pub(crate) fn keeps_values(canonical: &str, column: &str) -> bool {
    crate::expr::parse(canonical).is_ok_and(|expr| expr.keeps_values_of(column))
}

/// Where a target column's value comes from.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// The source column with this ordinal and name.
    Source(usize, String),
    /// An expression from the `columns` setting. `replaces` is the source column that it masks, whose value must not be
    /// revealed.
    Computed { formula: Box<Formula>, replaces: Option<(usize, String)> },
    /// The deletion time for `keep_deleted` ([`DELETED_AT`]).
    DeletedAt,
    /// The time at which the row is encoded, for `load_time` ([`LOADED_AT`](millstream_doris_sink::internal::LOADED_AT)).
    LoadedAt,
    /// The key of a mirror whose source has none ([`ROW_ID`](millstream_doris_sink::internal::ROW_ID)).
    RowId,
    /// A key column that tells apart the two instants of a repeated local time, for the TIMESTAMP with this ordinal. It
    /// gets that value, and the encoder reduces it to 0 or 1.
    Fold(usize),
}

impl Origin {
    /// The ordinals of the source columns that the value depends on.
    pub(crate) fn inputs(&self) -> &[usize] {
        match self {
            Self::Source(ordinal, _) | Self::Fold(ordinal) => core::slice::from_ref(ordinal),
            Self::Computed { formula, .. } => formula.program.inputs(),
            Self::DeletedAt | Self::LoadedAt | Self::RowId => &[],
        }
    }

    /// The ordinal of the source column that is copied or replaced.
    pub(crate) const fn source_ordinal(&self) -> Option<usize> {
        match self {
            Self::Source(at, _) | Self::Computed { replaces: Some((at, _)), .. } => Some(*at),
            Self::Computed { .. } | Self::DeletedAt | Self::LoadedAt | Self::RowId | Self::Fold(_) => None,
        }
    }

    /// The name of the source column that is copied or replaced.
    pub(crate) fn source_name(&self) -> Option<&str> {
        match self {
            Self::Source(_, name) | Self::Computed { replaces: Some((_, name)), .. } => Some(name),
            Self::Computed { .. } | Self::DeletedAt | Self::LoadedAt | Self::RowId | Self::Fold(_) => None,
        }
    }

    /// Whether the same source row can give different values.
    pub(crate) fn is_volatile(&self) -> bool {
        match self {
            Self::Source(..) | Self::Fold(_) => false,
            Self::Computed { formula, .. } => formula.program.reads_change_time(),
            Self::DeletedAt | Self::LoadedAt | Self::RowId => true,
        }
    }
}

/// How a target's rows derive from the source's.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    /// The columns and the key of the target's rows. The key is the source's, followed by its folds and by `extra_key`.
    pub(crate) schema: TableSchema,
    /// The origin of each column in `schema`. Source columns come first, in table order, followed by added columns.
    pub(crate) origins: Vec<Origin>,
    pub(crate) filter: Option<Formula>,
    pub(crate) keep_deleted: Option<Formula>,
    /// Ordinals in `schema` of key columns that are not in the source's key, such as a partition column.
    pub(crate) extra_key: Vec<usize>,
    /// The key columns that an entry of `columns` only copies, each with that entry. They are [`Origin::Source`].
    pub(crate) clear_keys: Vec<(String, Formula)>,
    /// The source columns that `include` leaves out.
    pub(crate) omitted: Vec<String>,
    pub(crate) settings: Settings,
    /// Whether a failed expression for a non-key column invalidates only that value, instead of failing the row.
    pub(crate) tolerates_faults: bool,
    /// Whether an upsert target may have rows that were selected and computed by comparing text by bytes.
    pub(crate) has_bytewise_rows: bool,
    pub(crate) checked_keys: Vec<CheckedKey>,
    /// Without it, a row with an ambiguous value in one of those fails.
    pub(crate) key_report: Option<KeyReport>,
    /// The `types` setting of the target's route.
    pub(crate) types: Types,
}

impl Shape {
    /// A shape that only copies columns. `ordinals` has the source ordinal of each column of `schema`.
    pub(crate) fn copying(schema: TableSchema, ordinals: impl Iterator<Item = usize>) -> Self {
        let origins =
            ordinals.zip(&schema.columns).map(|(at, column)| Origin::Source(at, column.name.clone())).collect();
        Self {
            schema,
            origins,
            tolerates_faults: false,
            has_bytewise_rows: false,
            checked_keys: Vec::new(),
            key_report: None,
            filter: None,
            keep_deleted: None,
            extra_key: Vec::new(),
            clear_keys: Vec::new(),
            omitted: Vec::new(),
            settings: Settings::default(),
            types: Types::new(),
        }
    }

    /// The same shape with only these columns, in this order. They must include the key.
    pub(crate) fn with_columns(&self, ordinals: &[usize]) -> Self {
        let moved = |all: &[usize]| all.iter().filter_map(|at| ordinals.iter().position(|kept| kept == at)).collect();
        let mut shape = self.clone();
        shape.schema.columns = ordinals.iter().filter_map(|at| self.schema.columns.get(*at).cloned()).collect();
        shape.origins = ordinals.iter().filter_map(|at| self.origins.get(*at).cloned()).collect();
        shape.schema.key = moved(&self.schema.key);
        shape.extra_key = moved(&self.extra_key);
        shape
    }

    /// Whether the target lacks the values of a source column that a filter could read.
    pub(crate) fn hides_values(&self) -> bool {
        let is_mask = |origin: &Origin| matches!(origin, Origin::Computed { replaces: Some(_), .. });
        !self.omitted.is_empty() || self.origins.iter().any(is_mask)
    }

    /// Whether the target is the mirror of a table without a key.
    pub(crate) fn has_row_id(&self) -> bool {
        self.origins.iter().any(|origin| matches!(origin, Origin::RowId))
    }

    /// The columns that are an [`Origin::Fold`], each with the source ordinal of its TIMESTAMP.
    pub(crate) fn folds(&self) -> impl Iterator<Item = (&Column, usize)> {
        self.schema.columns.iter().zip(&self.origins).filter_map(|(column, origin)| match origin {
            Origin::Fold(ordinal) => Some((column, *ordinal)),
            _ => None,
        })
    }

    pub(crate) fn formulas(&self) -> impl Iterator<Item = &Formula> {
        let computed = self.origins.iter().filter_map(|origin| match origin {
            Origin::Computed { formula, .. } => Some(&**formula),
            _ => None,
        });
        self.filter.iter().chain(&self.keep_deleted).chain(computed)
    }

    /// The formulas that compare text by a collation, and decide which rows and values the target has. `keep_deleted`
    /// decides only about future deletes.
    pub(crate) fn collated_formulas(&self) -> impl Iterator<Item = &Formula> {
        let is_keep_deleted = |formula: &Formula| self.keep_deleted.as_ref().is_some_and(|it| it.key == formula.key);
        self.formulas().filter(move |formula| formula.program.is_collated() && !is_keep_deleted(formula))
    }

    /// The columns of the source's key that the target has only as `hash(column)`, by source ordinal.
    pub(crate) fn hashed_keys(&self) -> impl Iterator<Item = (usize, &Formula)> {
        let source_key = self.schema.key.iter().filter(|at| !self.extra_key.contains(at));
        source_key.filter_map(|at| match self.origins.get(*at)? {
            Origin::Computed { formula, replaces: Some((ordinal, _)) } => Some((*ordinal, &**formula)),
            _ => None,
        })
    }

    /// The source columns that the filter and the `extra_key` columns depend on.
    pub(crate) fn placing_inputs(&self) -> impl Iterator<Item = usize> {
        let key = self.extra_key.iter().filter_map(|at| self.origins.get(*at)).flat_map(Origin::inputs);
        self.filter.iter().flat_map(|filter| filter.program.inputs()).chain(key).copied()
    }

    /// Returns a setting that requires full before and after images, if any. A mask that reads only its own column does
    /// not require them: if an update omits that column, the masked value is omitted too.
    pub(crate) fn needs_full_images(&self) -> Option<&str> {
        let reads_others = self.origins.iter().find_map(|origin| match origin {
            Origin::Computed { formula, replaces } => {
                let is_own = |input: &usize| replaces.as_ref().is_some_and(|(ordinal, _)| ordinal == input);
                (!origin.inputs().iter().all(is_own)).then_some(&**formula)
            }
            _ => None,
        });
        let formula = self.filter.as_ref().or(self.keep_deleted.as_ref()).or(reads_others);
        let extra_key = (!self.extra_key.is_empty()).then_some("a key column that is not in the source's key");
        let row_id = self.has_row_id().then_some("sink.keyless");
        formula.map(|formula| formula.key.as_str()).or(extra_key).or(row_id)
    }

    /// With `keep_deleted`, the value of [`DELETED_AT`] for a row that is marked as deleted at `micros` since 1970 UTC.
    pub(crate) fn mark(&self, micros: u64) -> Option<String> {
        self.keep_deleted.as_ref().and_then(|_| deletion_mark(&self.settings, micros))
    }
}

/// The value of [`DELETED_AT`] for `micros` since 1970 UTC.
pub(crate) fn deletion_mark(settings: &Settings, micros: u64) -> Option<String> {
    let mut text = Vec::new();
    settings.civil(micros)?.write_to(6, &mut text);
    String::from_utf8(text).ok()
}
