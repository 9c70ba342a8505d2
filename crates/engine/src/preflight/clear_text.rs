//! Finds the columns that a target gets in clear text, and predicts which of them the last run has hidden.

use super::{Findings, Plan, shapes};
use crate::config::{Config, NameCase, Target};
use crate::name::QualifiedName;
use crate::schema::catalog::{Catalog, CatalogTable};
use crate::schema::hidden::has_column_name;
use crate::schema::shape::{Formula, Origin, keeps_values};

/// The columns that a target loads.
#[derive(Default)]
pub(super) struct Loaded {
    /// The source columns that are copied because no setting names them.
    pub(super) copied: Vec<String>,
    /// The source columns that an entry of `columns` explicitly leaves in clear text.
    allowed: Vec<String>,
    /// Each with the configuration key of its mask.
    pub(super) masked: Vec<(String, String)>,
    /// The columns that the source does not have.
    pub(super) added: Vec<(String, Formula)>,
}

impl Loaded {
    /// Settings that do not fit the table load nothing. Another check reports them.
    pub(super) fn of(config: &Config, case: NameCase, table: &CatalogTable, target: &Target, found: &Findings) -> Self {
        let mut loaded = Self::default();
        match shapes::bind(config, case, table, target, found) {
            Ok(Some(shape)) => {
                for (column, origin) in shape.schema.columns.into_iter().zip(shape.origins) {
                    loaded.add(column.name, origin);
                }
                for (name, _) in shape.clear_keys {
                    loaded.copied.retain(|copied| *copied != name);
                    loaded.allowed.push(name);
                }
            }
            Ok(None) => {
                let schema = &table.schema;
                let excluded = found.excluded(config, case, table).unwrap_or_default().of_target(&target.name);
                let copied = schema.columns.iter().enumerate().filter(|(at, _)| !excluded.contains(at));
                loaded.copied.extend(copied.map(|(_, column)| column.name.clone()));
            }
            Err(_) => {}
        }
        loaded
    }

    fn add(&mut self, column: String, origin: Origin) {
        match origin {
            Origin::Source(_, name) => self.copied.push(name),
            Origin::Computed { formula, replaces: Some((_, name)) } if keeps_values(&formula.canonical, &name) => {
                self.allowed.push(name);
            }
            Origin::Computed { formula, replaces: Some((_, name)) } => self.masked.push((name, formula.key)),
            Origin::Computed { formula, replaces: None } => self.added.push((column, *formula)),
            Origin::DeletedAt | Origin::LoadedAt | Origin::RowId | Origin::Fold(_) => {}
        }
    }
}

/// Records the columns that a new target gets in clear text, and that the last run masked or excluded for its table.
pub(super) fn predict(config: &Config, catalog: &Catalog, plans: &[Plan], found: &mut Findings) {
    if !found.is_check {
        return;
    }

    for Plan { table, target } in plans {
        let Some(former) = &found.former else { return };
        let Some(table) = catalog.tables.get(*table) else { continue };
        let source = QualifiedName::of(&table.schema);
        if found.stored(&table.schema, &target.name).is_some() || !found.is_known(&source.database, &source.table) {
            continue;
        }

        let origins = found.notes.get(&source).map(|notes| notes.shaped.origins.clone()).unwrap_or_default();
        let hidden = former.protection(&source, &origins, catalog.case).hidden();

        let Loaded { copied, allowed, .. } = Loaded::of(config, catalog.case, table, target, found);
        let exposed = copied.into_iter().chain(allowed).filter(|column| has_column_name(column, &hidden));
        found.predictions.columns_mut(&source, &target.name).exposed = exposed.collect();
    }
}
