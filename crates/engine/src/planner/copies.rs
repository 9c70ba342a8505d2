//! Treats a table of unknown origin as a possible copy of a protected one. No setting of that table is applied to it:
//! its columns are withheld, or it waits, until the configuration decides.

use std::collections::BTreeSet;

use millstream_binlog::TableSchema;

use super::originals::{Original, Originals, lower_case, merged_targets};
use super::siblings::Siblings;
use super::withholding::{self, Settings};
use crate::checkpoint::released::ReleasedTargets;
use crate::checkpoint::{DetachedTable, TableNotes};
use crate::config::{Config, NameCase};
use crate::name::QualifiedName;
use crate::schema::catalog::CatalogTable;
use crate::schema::lineage::Ancestry;
use crate::schema::withheld::{Cause, Causes, FilteredTable, Undecided, Withheld};

/// What the targets have got from an earlier table of the same name. Column names are in lower case.
pub(crate) struct Predecessor {
    columns: BTreeSet<String>,
    /// The columns that were hidden for another reason than the settings for this name.
    hidden: BTreeSet<String>,
    was_filtered: bool,
    /// Whether it is known to be the same table.
    is_same: bool,
}

impl Predecessor {
    pub(crate) fn of(
        config: &Config,
        case: NameCase,
        table: &QualifiedName,
        columns: &[String],
        notes: &TableNotes,
    ) -> Self {
        let mut own = notes.clone();
        own.shaped.origins.clear();
        let settings = Settings::of(config, case, table, notes);
        let by_name = Settings::of(config, case, table, &own).hidden();
        let mut hidden = BTreeSet::from_iter(settings.hidden().difference(&by_name).cloned());
        hidden.extend(notes.withheld.columns.keys().cloned());

        Self { columns: lower_case(columns), hidden, was_filtered: settings.filters_all_targets(), is_same: false }
    }

    /// Finds it in the `renewal`, or in the targets that the table had before it was left out of the configuration.
    pub(crate) fn find(
        config: &Config,
        case: NameCase,
        schema: &TableSchema,
        renewal: Option<&DetachedTable>,
        released: &ReleasedTargets,
    ) -> Option<Self> {
        let name = QualifiedName::of(schema);
        if let Some(renewal) = renewal.filter(|renewal| !renewal.columns.is_empty()) {
            let is_same = !renewal.is_replaced() && !renewal.has_gap;
            return Some(Self { is_same, ..Self::of(config, case, &name, &renewal.columns, &renewal.notes) });
        }

        let targets = config.routes.targets(&name.database, &name.table, case);
        let target = targets.iter().find_map(|target| released.get(&name, &target.name))?;
        let columns = lower_case(schema.columns.iter().map(|column| &column.name));
        Some(Self { columns, hidden: lower_case(target.hidden.iter().flatten()), was_filtered: false, is_same: false })
    }

    fn has_loaded(&self, column: &str) -> bool {
        self.columns.contains(column) && !self.hidden.contains(column)
    }
}

/// A table whose definition is taken from the catalog.
pub(crate) struct Arrival<'a> {
    pub(crate) config: &'a Config,
    pub(crate) case: NameCase,
    pub(crate) table: &'a CatalogTable,
    /// Empty at a pipeline's first start, whose tables are all known to the user.
    pub(crate) originals: &'a Originals,
    pub(crate) ancestry: &'a Ancestry,
    pub(crate) predecessor: Option<Predecessor>,
    pub(crate) siblings: &'a Siblings,
    /// Whether the table may have been made in a part of the binlog that was skipped.
    pub(crate) has_gap: bool,
}

impl Arrival<'_> {
    /// Records the withheld columns in `notes`, which must have the table's origins. Returns why the table waits, if it
    /// does. The `notes` then withhold no key column.
    pub(crate) fn withhold(&self, notes: &mut TableNotes) -> Option<Undecided> {
        let Self { config, case, table, .. } = *self;
        let name = QualifiedName::of(&table.schema);
        let copy_of = self.suspect(notes);
        withholding::withhold_generated(config, case, &name, &table.inputs, notes);

        let mut of_key = None;
        for column in table.schema.key.iter().filter_map(|at| table.schema.columns.get(*at)) {
            let cause = notes.withheld.columns.remove(&column.name.to_lowercase());
            of_key = of_key.or_else(|| Some(cause?.of_key(&name, &column.name)));
        }

        let reason = copy_of.as_ref().map(|original| original.of_copy(&table.schema)).or(of_key)?;
        Some(Undecided { reason, copy_of })
    }

    /// Withholds the columns that may be copied ones. Returns the filtered table of which this is a likely copy, unless
    /// the configuration has decided about its rows.
    pub(crate) fn suspect(&self, notes: &mut TableNotes) -> Option<FilteredTable> {
        let Self { config, case, table, originals, ancestry, .. } = *self;
        let name = QualifiedName::of(&table.schema);
        let columns = lower_case(table.schema.columns.iter().map(|column| &column.name));
        let predecessor = self.predecessor.as_ref();

        notes.withheld.is_late |= predecessor.is_none() && !originals.is_empty();
        notes.withheld.columns.retain(|column, _| !ancestry.is_cleared(column));
        if predecessor.is_some_and(|it| it.is_same) && !notes.withheld.is_late {
            return None;
        }

        let mut suspects = self.named_like_hidden(&columns);
        let mut copy_of = None;
        // The hidden columns of the tables that this one is like, although its predecessor was not.
        let mut copied = BTreeSet::new();
        if !ancestry.is_known {
            let is_as_before = predecessor.is_some_and(|it| !it.was_filtered && it.columns == columns);
            if !is_as_before {
                copy_of.clone_from(&ancestry.copy_of);
            }

            for original in originals.tables().filter(|original| self.is_new_copy_of(original, &columns)) {
                for (column, cause) in disguised(original, &table.schema, &columns) {
                    suspects.entry(column).or_insert(cause);
                }
                copy_of = copy_of.or_else(|| original.filtered.clone());
                // The filter of a predecessor says nothing about its columns.
                if !predecessor.is_some_and(|it| original.is_like(&name, &it.columns, self.has_gap)) {
                    copied.extend(original.hidden.keys());
                }
            }
        }

        let merged = merged_targets(config, case, &name);
        for (column, cause) in suspects {
            // The merged table has this column of its other shards in clear text.
            let is_merged = self.siblings.have(&column) && !originals.is_hidden_in(&merged, &column);
            let was_loaded =
                predecessor.is_some_and(|it| it.has_loaded(&column) && (it.is_same || !copied.contains(&column)));
            if !is_merged && !was_loaded {
                notes.withheld.columns.entry(column).or_insert(cause);
            }
        }

        let settings = Settings::of(config, case, &name, notes);
        if settings.protection.is_unrelated() || settings.filters_all_targets() { None } else { copy_of }
    }

    /// The columns that have or had the name of one that is hidden somewhere, or that the table's origin withholds.
    fn named_like_hidden(&self, columns: &BTreeSet<String>) -> Causes {
        let mut names = self.originals.hidden();
        names.retain(|name, _| !self.ancestry.cleared.contains(name));
        names.extend(self.ancestry.withheld.clone());

        let cause_of = |column: &String| {
            let (_, cause) = names.iter().find(|(name, _)| self.ancestry.was_called(column, name))?;
            Some((column.clone(), cause.clone()))
        };
        columns.iter().filter_map(cause_of).collect()
    }

    /// Whether the table is like `original`, other than its predecessor was.
    fn is_new_copy_of(&self, original: &Original, columns: &BTreeSet<String>) -> bool {
        let name = QualifiedName::of(&self.table.schema);
        let is_like = |columns| original.is_like(&name, columns, self.has_gap);
        is_like(columns) && !self.predecessor.as_ref().is_some_and(|it| !it.was_filtered && is_like(&it.columns))
    }
}

/// The columns of a likely copy that may hold hidden values of `original` without a hidden name.
fn disguised(original: &Original, schema: &TableSchema, columns: &BTreeSet<String>) -> Causes {
    let mut found = original.omitted.clone();
    found.retain(|column, _| columns.contains(column));

    if let Some((_, Cause::Copied { of, .. })) = original.hidden.iter().find(|(name, _)| !columns.contains(*name)) {
        let keys = lower_case(schema.key.iter().filter_map(|at| schema.columns.get(*at)).map(|column| &column.name));
        let others = columns.difference(&original.columns).filter(|column| !keys.contains(*column));
        found.extend(others.map(|column| (column.clone(), Cause::Copied { of: of.clone(), mask: None })));
    }
    found
}

/// Withholds the columns that a statement adds to a table which has joined later, if they have hidden names.
pub(crate) fn withhold_added(originals: &Originals, now: &TableSchema, was: &[Option<usize>], withheld: &mut Withheld) {
    if !withheld.is_late || !was.contains(&None) {
        return;
    }

    let mut hidden = originals.hidden();
    for (column, _) in now.columns.iter().zip(was).filter(|(_, was)| was.is_none()) {
        withheld.columns.extend(hidden.remove_entry(&column.name.to_lowercase()));
    }
}
