//! The plan for one target, which the checks compare with Doris.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_doris_sink::Mode;
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::TableLayout;

use super::{Findings, Plan, partitions, properties, shapes};
use crate::checkpoint::TableNotes;
use crate::config::Config;
use crate::name::QualifiedName;
use crate::planner::prediction::Action;
use crate::planner::{TableSpec, released};
use crate::schema::catalog::{Catalog, CatalogTable};

/// A target table and its source table.
pub(super) struct Planned<'c> {
    pub(super) schema: &'c TableSchema,
    pub(super) spec: Arc<TableSpec>,
    pub(super) notes: TableNotes,
    pub(super) mode: Mode,
    pub(super) target: TargetTable,
    pub(super) layout: TableLayout,
    /// See [`released::is_returning`].
    pub(super) is_returning: bool,
}

impl<'c> Planned<'c> {
    /// Plans the targets for which that is possible.
    pub(super) fn all(config: &Config, catalog: &'c Catalog, plans: &[Plan], found: &mut Findings) -> Vec<Self> {
        let mut specs = BTreeMap::new();
        let mut plan_one = |plan: &Plan| {
            let table = catalog.tables.get(plan.table).filter(|table| table.key_codec(&catalog.collations).is_ok())?;
            let spec = specs.entry(plan.table).or_insert_with(|| {
                let notes = found.notes_of(&QualifiedName::of(&table.schema));
                TableSpec::new(config, catalog.case, table.clone().into(), &notes).ok().map(Arc::new)
            });
            Self::of(config, catalog, (table, spec.clone()?), plan, found)
        };
        plans.iter().filter_map(&mut plan_one).collect()
    }

    /// Plans a target, or returns `None` if that is impossible. The problem is then added to `found`, here or by
    /// another check.
    fn of(
        config: &Config,
        catalog: &Catalog,
        (table, spec): (&'c CatalogTable, Arc<TableSpec>),
        plan: &Plan,
        found: &mut Findings,
    ) -> Option<Self> {
        let source = QualifiedName::of(&table.schema);
        let sink = &plan.target.name;
        let mode = plan.target.mode;
        let notes = found.notes_of(&source);
        spec.unpartitioned(sink).ok()?;
        let mapping = match spec.mapping(sink, mode) {
            Ok(mapping) => mapping,
            // The settings may not fit the table because of an ALTER that the stream has not reached yet.
            Err(problem) if shapes::is_altered(table, found) || !notes.frozen_columns.is_empty() => {
                found.shape_problem(&source.database, &source.table, problem.to_string());
                return None;
            }
            Err(problem) => {
                found.table_problem(&source.database, &source.table, problem.to_string());
                return None;
            }
        };
        partitions::images(&mapping, found);
        let target = spec.plan(&mapping, sink, mode);
        let target =
            target.map_err(|refused| found.shape_problem(&source.database, &source.table, refused.to_string())).ok()?;
        let layout = spec.layout(config, &mapping, &target, &found.annotations);
        found.warn_once(partitions::placeholder_warning(config, catalog.case, &source, &layout));
        properties::check(&layout, found);
        let is_returning = released::is_returning(config, &found.released, &spec, sink);
        Some(Self { schema: &table.schema, spec, notes, mode, target, layout, is_returning })
    }

    /// Predicts the rebuild of a returning target. Returns `false` if it waits for a resync.
    pub(super) fn predict_return(&self, config: &Config, found: &mut Findings) -> bool {
        let source = QualifiedName::of(self.schema);
        let sink = QualifiedName::new(&self.target.database, &self.target.table);
        let request = found.requests.get(&source).copied().unwrap_or_default();

        if let Some(why) = released::awaits_resync(config, &self.spec, &sink, request) {
            found.predictions.set((source, sink), Action::Rejected, Some(format!("stops until you resync it: {why}")));
            return false;
        }
        let phrase = "is replicated and read again; its old rows are kept in a dated table";
        found.predictions.set((source, sink), Action::ReadAgain, Some(phrase.to_owned()));
        true
    }

    pub(super) fn sink(&self) -> QualifiedName {
        QualifiedName::new(&self.target.database, &self.target.table)
    }
}
