//! Makes the startup plan from the configuration, the state and the source's catalog.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use millstream_binlog::TableSchema;

use super::collisions;
use super::copies::{Arrival, Predecessor};
use super::key::{NewKey, lacks_index};
use super::mode::StartMode;
use super::originals::{Originals, merged_targets};
use super::protection;
use super::routes::Routing;
use super::siblings::Siblings;
use super::spec::{TableSpec, follow_configuration};
use super::{unlogged, withholding};
use crate::checkpoint::migrate;
use crate::checkpoint::{DoubtCause, PendingChanges, StoredState, StoredTable, TableNotes};
use crate::config::{Changes, Config, NameCase};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::catalog::{Catalog, CatalogTable};
use crate::schema::hidden::has_column_name;
use crate::schema::trusted_key;

/// The advice for a setting that refers to a column whose DDL statement the stream has not reached yet.
pub(super) const CATCH_UP: &str = "The source has changed the table's columns since the last run. First run `millstream run \
                                   -c FILE --until current` with the earlier settings, then change them";

/// The inputs for the startup plan.
#[derive(Clone, Copy)]
pub(crate) struct Start<'a> {
    pub(crate) config: &'a Config,
    /// The configuration with the settings of the last run, if those were different.
    pub(crate) former: Option<&'a Config>,
    pub(crate) state: &'a StoredState,
    pub(crate) past: StartMode,
    pub(crate) catalog: &'a Catalog,
    /// Whether the binlog has changes after the stored position. If so, the catalog may be newer than the stored
    /// schemas.
    pub(crate) is_behind: bool,
    /// Whether the source may empty a MEMORY table without writing a binlog event.
    pub(crate) empties_silently: bool,
}

/// The tables and targets with which the pipeline starts.
#[derive(Debug, Default)]
pub(crate) struct StartPlan {
    /// The tables that are captured from the first event on. Stored ones have their stored schema.
    pub(crate) tables: Vec<TableSpec>,
    pub(crate) routing: Routing,
    pub(crate) case: NameCase,
    /// The tables of which a new one may be a copy.
    pub(crate) originals: Originals,
    /// The entries of `tables` whose schema is missing from the state or incomplete there.
    pub(crate) unstored: BTreeSet<QualifiedName>,
    /// Those whose stored notes a step of the migration has completed.
    pub(crate) unstored_notes: BTreeSet<QualifiedName>,
    /// New tables of a pipeline that has run before. The main loop adds them individually.
    pub(crate) appeared: Vec<QualifiedName>,
    /// Stored tables that are no longer captured.
    pub(crate) forgotten: Vec<QualifiedName>,
    /// Stored tables that the source no longer has. `altered` has those whose columns have changed.
    pub(crate) missing: BTreeSet<QualifiedName>,
    pub(crate) altered: BTreeSet<QualifiedName>,
    /// Missing tables that receive no rows, and whose removal the binlog will not show.
    pub(crate) vanished: Vec<QualifiedName>,
    /// Stored tables whose only targets belong to other pipelines. The main loop adds them again once it can.
    pub(crate) without_targets: BTreeSet<QualifiedName>,
    /// Stored tables whose rows can no longer be identified as before, and why.
    pub(crate) unfit: Vec<(QualifiedName, String)>,
    /// Tables whose configured key has no unique index and has not been checked for duplicates yet.
    pub(crate) unproved: Vec<TableSchema>,
    /// The volatile columns of each table.
    pub(crate) volatile: BTreeMap<QualifiedName, Vec<String>>,
    keys: BTreeMap<QualifiedName, NewKey>,
}

fn rejected(why: impl Into<String>) -> RunError {
    StopReason::TableRefused.refused(why.into())
}

impl StartPlan {
    /// Makes the startup plan, and updates the `TableNotes` in `pending`.
    ///
    /// # Errors
    /// The configuration is rejected.
    pub(crate) fn new(start: Start<'_>, pending: &mut PendingChanges) -> Result<Self, RunError> {
        let Start { config, state, past, catalog, .. } = start;
        let originals = Originals::of(config, catalog.case, &state.columns(), &pending.detached, &pending.notes);
        let originals = originals.with_aliases(&pending.lineage.aliases);
        let volatile = unlogged::volatile_columns(catalog);
        let mut plan = Self { case: catalog.case, originals, volatile, ..Self::default() };
        let left_out = state.left_out();
        let in_catalog: HashMap<_, _> = catalog.tables.iter().map(|t| (QualifiedName::of(&t.schema), t)).collect();
        let unusable: HashSet<_> =
            catalog.left_out.iter().map(|(database, table, _)| QualifiedName::new(database, table)).collect();
        for stored in &state.tables {
            let table = QualifiedName::of(&stored.schema);
            let key = QualifiedName::of(&stored.schema);
            let now = in_catalog.get(&table).copied();
            if !config.source.tables.captures(&table.database, &table.table, catalog.case)
                || past == StartMode::Dropped && now.is_none()
            {
                plan.forgotten.push(key);
            } else if past != StartMode::Dropped {
                let is_out = past == StartMode::Kept && left_out.contains(&table);
                if now.is_none() && !unusable.contains(&table) {
                    plan.vanished.extend((is_out && !start.is_behind).then(|| key.clone()));
                    plan.missing.insert(key.clone());
                }
                let mut notes = pending.notes(&table.database, &table.table);
                let table = if is_out { stored.clone() } else { plan.resume(start, stored, now, &mut notes)? };
                if let Some(now) = now {
                    await_columns(start, &stored.schema, &now.schema, &mut notes);
                    if start.former.is_some() {
                        withholding::after_edit(
                            config,
                            catalog.case,
                            &key,
                            &stored.column_names(),
                            &now.inputs,
                            &mut notes,
                        );
                    }
                }
                plan.capture(start, table, notes, pending)?;
            }
        }
        for renewal in pending.detached.iter().filter(|renewal| past == StartMode::Dropped && !renewal.gone) {
            let table = &renewal.name;
            if config.source.tables.captures(&table.database, &table.table, catalog.case)
                && !in_catalog.contains_key(table)
                && !unusable.contains(table)
            {
                plan.vanished.push(renewal.name.clone());
            }
        }
        if config.protects_any() && (past == StartMode::Dropped || pending.may_skip_binlog) {
            plan.suspect_after_gap(start, pending);
        }
        plan.add_new(start, pending)?;
        for table in plan.tables.iter().filter(|table| plan.unstored.contains(&QualifiedName::of(&table.schema))) {
            let name = QualifiedName::of(&table.schema);
            let notes = pending.notes(&name.database, &name.table);
            plan.originals.update(config, catalog.case, &name, &table.stored().column_names(), &notes);
        }
        plan.routing = Routing::of(config, catalog.case, &plan.tables, state, pending, past)?;
        Ok(plan)
    }

    fn capture(
        &mut self,
        Start { config, catalog, .. }: Start<'_>,
        table: StoredTable,
        mut notes: TableNotes,
        pending: &mut PendingChanges,
    ) -> Result<(), RunError> {
        let key = QualifiedName::of(&table.schema);
        follow_configuration(config, catalog.case, &QualifiedName::of(&table.schema), &mut notes);
        self.tables.push(TableSpec::new(config, catalog.case, table, &notes)?);
        if notes != TableNotes::default() || pending.notes.contains_key(&key) {
            pending.notes.insert(key, notes);
        }
        Ok(())
    }

    /// Plans a stored table that continues to be replicated.
    fn resume(
        &mut self,
        start: Start<'_>,
        stored: &StoredTable,
        now: Option<&CatalogTable>,
        notes: &mut TableNotes,
    ) -> Result<StoredTable, RunError> {
        let rules = &start.config.table_rules;
        let case = start.catalog.case;
        let key = QualifiedName::of(&stored.schema);
        let mut table = stored.clone();
        let upserts = || start.state.targets.iter().filter(|t| t.mode.holds_current_rows() && t.source == key);
        if migrate::catalog::is_incomplete(stored) {
            self.unstored.insert(key.clone());
            if now.is_some_and(|now| migrate::catalog::complete(&mut table, now)) {
                upserts().for_each(|target| notes.doubt(&target.sink, DoubtCause::Upgrade));
            }
        }
        // Changed settings may add an expression that needs FLOAT scales or ZEROFILL widths, which a migrated schema
        // may lack. Take them from the catalog.
        if start.former.is_some() && now.is_some_and(|now| migrate::catalog::add_formats(&mut table, now)) {
            self.unstored.insert(key.clone());
        }
        if now.is_some_and(|now| migrate::catalog::add_computed_defaults(&mut table, now)) {
            self.unstored.insert(key.clone());
        }
        if start.empties_silently && now.is_some_and(|now| now.engine.eq_ignore_ascii_case("MEMORY")) {
            upserts().for_each(|target| notes.doubt(&target.sink, DoubtCause::SourceRestart));
        }
        // The configuration may refer to a key column by its old name.
        let configured = rules.key(&key.database, &key.table, case).unwrap_or_default();
        let is_present = || configured.iter().all(|name| has_column_name(name, &stored.column_names()));
        if let Err(why) = rules.has_key(&stored.schema, case)
            && (notes.since.is_none() || is_present())
        {
            let now = now.ok_or_else(|| rejected(&why))?;
            let new = NewKey::of(now);
            let rekeyed = new.apply(&table).ok_or_else(|| rejected(format!("{why}. {CATCH_UP}")))?;
            now.key_codec(&start.catalog.collations).map_err(|e| rejected(e.to_string()))?;
            self.unproved.extend(trusted_key::is_trusted(now.index.as_deref()).then(|| now.schema.clone()));
            self.keys.insert(key, new);
            return Ok(rekeyed);
        }
        let Some(now) = now else { return Ok(table) };
        // An upsert target that cannot become a history continues with its key.
        let may_lose_key = start.config.may_lack_key(&key.database, &key.table, case)
            && (!notes.is_shard() || upserts().next().is_none());
        let is_trust_removed = trusted_key::is_trusted(stored.index.as_deref())
            && !rules.capture().trusts_key(&key.database, &key.table, case);
        let volatile = self.volatile.get(&key).map_or(&[][..], Vec::as_slice);
        let mut key_columns = stored.schema.key.iter().filter_map(|at| stored.schema.columns.get(*at));
        let is_unreliable = configured.is_empty() && key_columns.any(|it| has_column_name(&it.name, volatile));
        if (is_trust_removed || is_unreliable) && (now.has_identity() || may_lose_key) {
            let new = NewKey::of(now);
            let rekeyed = new.apply(&table).ok_or_else(|| rejected(format!("{key}: {CATCH_UP}")))?;
            now.key_codec(&start.catalog.collations).map_err(|e| rejected(e.to_string()))?;
            notes.has_lost_key |= upserts().next().is_some() && rekeyed.schema.key.is_empty();
            self.keys.insert(key, new);
            return Ok(rekeyed);
        }
        // The stream will deliver the schema changes since the checkpoint.
        if start.is_behind && rules.schema(&key.database, &key.table, case).changes == Changes::Follow {
            let columns = |schema: &TableSchema| {
                schema.columns.iter().map(|c| (c.name.clone(), c.ty.clone())).collect::<Vec<_>>()
            };
            self.altered.extend((columns(&now.schema) != columns(&table.schema)).then_some(key));
        } else if let Some(index) = stored.index.as_ref().filter(|index| *index != trusted_key::NO_INDEX) {
            self.unfit.extend(lacks_index(now, stored, index).map(|why| (key, why)));
        }
        Ok(table)
    }

    /// Records in the lineage which tables may have been copied in a part of the binlog that is skipped.
    fn suspect_after_gap(&self, Start { config, state, catalog, .. }: Start<'_>, pending: &mut PendingChanges) {
        let case = catalog.case;
        let stored = state.tables.iter().map(|table| QualifiedName::of(&table.schema));
        let known: HashSet<_> = stored.chain(pending.detached.iter().map(|it| it.name.clone())).collect();

        for table in catalog.tables.iter().filter(|table| !known.contains(&QualifiedName::of(&table.schema))) {
            let name = QualifiedName::of(&table.schema);
            let mut ancestry = pending.lineage.of(&name, case);
            let mut notes = TableNotes::default();
            notes.shaped.origins.clone_from(&ancestry.origins);

            let arrival = Arrival {
                config,
                case,
                table,
                originals: &self.originals,
                ancestry: &ancestry,
                predecessor: Predecessor::find(config, case, &table.schema, None, &pending.released),
                siblings: &Siblings::default(),
                has_gap: true,
            };
            ancestry.copy_of = arrival.suspect(&mut notes);
            withholding::release_decided(config, case, &name, &mut notes);
            ancestry.withheld = notes.withheld.columns;
            pending.lineage.add(config, case, &name, ancestry);
        }
    }

    /// Adds the tables whose schema is taken from the catalog.
    fn add_new(&mut self, start: Start<'_>, pending: &mut PendingChanges) -> Result<(), RunError> {
        let Start { config, state, past, catalog, .. } = start;
        let stored: HashMap<_, _> = state.tables.iter().map(|t| (QualifiedName::of(&t.schema), t)).collect();
        let unusable = catalog
            .left_out
            .iter()
            .filter(|(database, table, _)| !stored.contains_key(&QualifiedName::new(database, table)));
        self.appeared.extend(unusable.map(|(database, table, _)| QualifiedName::new(database, table)));
        let mut siblings: BTreeMap<_, Siblings> = BTreeMap::new();
        let all = state.tables.iter().map(|t| &t.schema).chain(catalog.tables.iter().map(|t| &t.schema));
        for schema in all.filter(|_| past != StartMode::Kept) {
            for sink in merged_targets(config, catalog.case, &QualifiedName::of(schema)) {
                siblings.entry(sink).or_default().add(schema, &pending.notes(&schema.database, &schema.table));
            }
        }
        let helpers = catalog.migration_helpers(&config.source.tables);
        let renewed: HashSet<QualifiedName> = pending.detached.iter().map(|r| r.name.clone()).collect();
        let colliding = collisions::new_tables(config, catalog, |table| stored.contains_key(table));
        for table in &catalog.tables {
            let key = QualifiedName::of(&table.schema);
            let before = stored.get(&QualifiedName::of(&table.schema));
            if before.is_some() && past != StartMode::Dropped {
                continue;
            }
            // The main loop skips the helper table of an online migration, refuses a table whose names collide, and
            // reports both.
            let is_left_out = before.is_none() && helpers.contains(&key) || colliding.contains_key(&key);
            let ancestry = &pending.lineage.of(&key, catalog.case);
            let is_suspect = past == StartMode::Dropped && before.is_none() && !ancestry.withheld.is_empty();
            if past == StartMode::Kept || renewed.contains(&key) || is_left_out || is_suspect {
                self.appeared.push(key);
                continue;
            }
            table.key_codec(&catalog.collations).map_err(|e| rejected(e.to_string()))?;
            // For a new pipeline, preflight has already checked the key for duplicates.
            if past == StartMode::Dropped && trusted_key::is_trusted(table.index.as_deref()) {
                self.unproved.push(table.schema.clone());
            }
            let case = catalog.case;
            let mut notes = pending.notes(&key.database, &key.table);
            follow_configuration(config, case, &key, &mut notes);
            let columns = before.map(|before| before.column_names()).unwrap_or_default();
            let predecessor = match before {
                Some(_) => Some(Predecessor::of(config, case, &key, &columns, &notes)),
                None => Predecessor::find(config, case, &table.schema, None, &pending.released),
            };

            protection::reload(config, case, &columns, &table.schema, ancestry, true, &mut notes);
            let sinks = merged_targets(config, case, &key);
            if before.is_some() {
                let former = columns.into_iter().chain(core::mem::take(&mut notes.frozen_columns));
                notes.supersede(former.filter(|name| table.schema.columns.iter().all(|c| c.name != *name)));
            } else {
                for of_sink in sinks.iter().filter_map(|sink| siblings.get(sink)) {
                    of_sink.protect(config, case, &table.schema, &mut notes);
                }
            }

            let originals = if past == StartMode::New { &Originals::default() } else { &self.originals };
            let siblings = &Siblings::default();
            let arrival = Arrival { config, case, table, originals, ancestry, predecessor, siblings, has_gap: true };
            match arrival.withhold(&mut notes) {
                // The main loop reports why the table waits.
                Some(undecided) if before.is_none() && (past == StartMode::Dropped || undecided.copy_of.is_some()) => {
                    self.appeared.push(key);
                    continue;
                }
                Some(undecided) => return Err(rejected(undecided.reason)),
                None => {}
            }
            self.unstored.insert(key);
            self.capture(start, table.clone().into(), notes, pending)?;
        }
        Ok(())
    }

    /// Whether the configuration gives any table another key.
    pub(crate) fn changes_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Resets the table at `index` to `earlier`, its schema at the stream's start position.
    pub(crate) fn rewind(
        &mut self,
        config: &Config,
        index: usize,
        earlier: &StoredTable,
        pending: &mut PendingChanges,
    ) -> Result<(), RunError> {
        let Some(table) = self.tables.get_mut(index) else {
            return Ok(());
        };
        let key = QualifiedName::of(&earlier.schema);
        let earlier = match self.keys.get(&key) {
            Some(new) => {
                new.apply(earlier).ok_or_else(|| rejected(format!("{}.{}: {CATCH_UP}", key.database, key.table)))?
            }
            None => earlier.clone(),
        };
        let notes = pending.notes.entry(key).or_default();
        let names = config.protection(&QualifiedName::of(&earlier.schema), &notes.shaped.origins, table.case).named();
        notes.shaped.await_columns(&names, &earlier.schema, &table.schema);
        *table = TableSpec::new(config, table.case, earlier, notes)?;
        Ok(())
    }
}

/// Allows the settings to refer to columns that are added or renamed later in the binlog.
fn await_columns(start: Start<'_>, stored: &TableSchema, now: &TableSchema, notes: &mut TableNotes) {
    let table = QualifiedName::of(stored);
    let case = start.catalog.case;
    notes.shaped.await_columns(&start.config.protection(&table, &notes.shaped.origins, case).named(), stored, now);
    let Some(former) = start.former else { return };
    // If the settings already use a column's new name, it must stay hidden under its old name until the stream reaches
    // the rename.
    let named: Vec<String> = former
        .protection(&table, &notes.shaped.origins, case)
        .named()
        .iter()
        .map(|name| notes.shaped.present(name).to_owned())
        .collect();
    let [was_excluded, is_excluded] =
        &[former, start.config].map(|c| c.table_rules.excluded_names(&table.database, &table.table, case));
    for (old, new) in stored.columns.iter().zip(&now.columns).map(|(old, new)| (&old.name, &new.name)) {
        if !notes.shaped.awaits(new) || now.columns.iter().any(|column| column.name == *old) {
            continue;
        }
        if has_column_name(new, is_excluded)
            && (has_column_name(old, was_excluded) || has_column_name(old, &notes.excluded))
        {
            notes.excluded.extend([old.clone(), new.clone()]);
        } else if has_column_name(old, &named) {
            notes.shaped.alias(new, old);
        }
    }
}
