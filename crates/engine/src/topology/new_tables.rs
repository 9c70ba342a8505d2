//! Tracks the tables that the binlog has created or renamed, until they are captured.
//!
//! The main cursor does not wait for their Doris tables. It records where each one has got its name, and the table is
//! later [added at that position](super::beginning). A table without such a record gets a snapshot.
//!
//! | Rule | Without it |
//! |---|---|
//! | The records are stored with the transactions that they reflect | a restart adds a table twice |
//! | Tables with the same name are added in order, each after the previous one has left | a history misses a table |
//! | A renamed table waits until its former targets have reached the statement, unless they have stopped | it lacks their last changes, or waits indefinitely |
//! | So does the copy of a parked table's definition | the second swap of a backlog leaves a gap in the history |
//! | A record is given up if the table has rows or a definition that the binlog does not tell | rows are missing |
//! | A renamed shard catches up before its snapshot | if it is dropped early, its kept rows lack changes |
//! | A table that has no history and was dropped within a day is skipped, if another one has its name | a backlog of scratch tables takes hours |

use std::collections::{BTreeMap, BTreeSet};

use super::{NameChange, NamingStatement, SourceTable, Topology};
use crate::checkpoint::new_table::{Definition, EarlierRows, FirstDefinition, FormerTable, NewTable};
use crate::checkpoint::parking::Departed;
use crate::checkpoint::{DoubtCause, GapCause, StoredTable, TableWrite};
use crate::config::Drops;
use crate::delivery::{SourceOffset, TxnId};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::schema::ddl::partitions::DAY;
use crate::schema::lineage::Ancestry;
use crate::schema::partitions::{PartitionStatement, Partitions, Scheme};

/// The most statements that are kept for the definition of one table.
const ALTERS: usize = 100;

#[derive(Clone, Debug, Default)]
pub(super) struct NewTables {
    by_name: BTreeMap<QualifiedName, BTreeMap<u64, NewTable>>,
    last_id: u64,
    passed: Option<SourceOffset>,
    /// The names with a table that gets its rows or its definition from another name.
    derived: BTreeSet<QualifiedName>,
    /// The names that this run has seen a table lose, while the topology may still know them.
    vacated: BTreeSet<QualifiedName>,
    /// The changes that are not stored yet.
    unstored: BTreeMap<u64, Option<NewTable>>,
}

impl NewTables {
    fn of(&self, name: &QualifiedName) -> impl DoubleEndedIterator<Item = (u64, &NewTable)> {
        self.by_name.get(name).into_iter().flatten().map(|(id, table)| (*id, table))
    }

    fn all_derived(&self) -> impl Iterator<Item = (u64, &NewTable)> {
        self.derived.iter().flat_map(|name| self.of(name))
    }

    fn insert(&mut self, id: u64, table: NewTable) {
        let is_renamed = matches!(table.rows, EarlierRows::Awaited(_) | EarlierRows::InDoris(_));
        if is_renamed || table.awaited_original().is_some() {
            self.derived.insert(table.name.clone());
        }
        self.last_id = self.last_id.max(id);
        self.by_name.entry(table.name.clone()).or_default().insert(id, table);
    }

    pub(super) fn captured(&mut self, name: &QualifiedName) {
        self.vacated.remove(name);
    }

    pub(super) fn take(&mut self, name: &QualifiedName, id: u64) -> Option<NewTable> {
        let all = self.by_name.get_mut(name)?;
        let table = all.remove(&id);
        if all.is_empty() {
            self.by_name.remove(name);
            self.derived.remove(name);
        }
        table
    }
}

impl Topology {
    pub(super) fn restore_new_tables(&mut self, stored: &BTreeMap<u64, NewTable>) {
        for (id, table) in stored {
            self.new_tables.insert(*id, table.clone());
        }

        let ended = self.new_table_names().filter(|name| self.present(name).is_none());
        self.new_tables.vacated = ended.cloned().collect();
    }

    pub(super) fn new_tables_known(&mut self, passed: Option<SourceOffset>) -> Result<(), RunError> {
        for name in Vec::from_iter(self.new_tables.by_name.keys().cloned()) {
            if passed.is_none() || !self.may_catch_up(&name) {
                self.give_up_new_tables(&name);
            }
            self.touched.insert(name);
        }
        self.new_tables.passed = passed;
        self.review_lost_settings()
    }

    /// The table that gets this name next, and its ID.
    pub(crate) fn next_new_table(&self, name: &QualifiedName) -> Option<(u64, &NewTable)> {
        self.new_tables.of(name).next()
    }

    /// The new table that has this name at the main cursor's position.
    pub(crate) fn present_new_table(&self, name: &QualifiedName) -> Option<&NewTable> {
        self.present(name).map(|(_, table)| table)
    }

    fn present(&self, name: &QualifiedName) -> Option<(u64, &NewTable)> {
        self.new_tables.of(name).next_back().filter(|(_, table)| table.end.is_none())
    }

    /// Whether a statement about this name concerns a new table, which applies it when it catches up.
    pub(crate) fn is_of_new_table(&self, name: &QualifiedName, txn: &TxnId) -> bool {
        self.new_tables.of(name).any(|(_, table)| table.txn != *txn && !table.at.contains(txn))
    }

    /// Whether this name has the rows of a renamed shard, and is not captured yet.
    pub(crate) fn is_heir(&self, name: &QualifiedName) -> bool {
        self.sources.get(name).and_then(|source| source.renewal.as_ref()).is_some_and(|renewal| renewal.is_heir())
    }

    /// Whether the rows that a renamed shard has passed on to this name lack changes.
    pub(crate) fn heir_lacks_changes(&self, name: &QualifiedName) -> bool {
        self.sources.get(name).and_then(|source| source.renewal.as_ref()).is_some_and(|renewal| renewal.lacks_changes)
    }

    /// Whether the main cursor must report the next change of a table that is not captured.
    pub(crate) fn awaits_first_change(&self, name: &QualifiedName) -> bool {
        match self.present_new_table(name) {
            Some(table) => !table.has_changes,
            None => self.is_heir(name) && !self.is_vacated(name) && !self.heir_lacks_changes(name),
        }
    }

    pub(super) fn new_table_written(&mut self, name: &QualifiedName) {
        if self.present(name).is_some() {
            return self.change_new_table(name, |table| table.has_changes = true);
        }

        if let Some(mut heir) = self.sources.get(name).and_then(|source| source.renewal.clone()) {
            heir.lacks_changes = heir.is_heir();
            self.renewal_changed(heir);
        }
    }

    /// Whether a shard that has reached its rename will get the later changes and statements under its `new` name.
    pub(crate) fn will_heir_catch_up(&self, name: &QualifiedName, new: &QualifiedName) -> bool {
        self.next_new_table(new).is_some_and(|(_, table)| table.rows == EarlierRows::OfShard)
            && self.sources.get(name).is_some_and(|source| !source.is_scanned())
            && self.schema_policy(new).drops != Drops::Follow
            && !self.upserts_of(name).is_empty()
    }

    /// The positions from which the new tables will catch up.
    pub(crate) fn new_table_positions(&self) -> impl Iterator<Item = &SourceOffset> {
        self.new_tables.by_name.values().flat_map(BTreeMap::values).map(|table| &table.at)
    }

    pub(crate) fn new_table_names(&self) -> impl Iterator<Item = &QualifiedName> {
        self.new_tables.by_name.keys()
    }

    /// The tables in Doris whose rows a new table has yet to get, each with that table's name.
    pub(super) fn awaited_former_targets(
        &self,
    ) -> impl Iterator<Item = (&QualifiedName, &crate::checkpoint::new_table::FormerTarget)> {
        self.new_tables.all_derived().flat_map(|(_, it)| it.former_targets().iter().map(|target| (&it.name, target)))
    }

    /// JSON Lines and an atomic database need their tables at one position.
    pub(super) fn may_catch_up(&self, name: &QualifiedName) -> bool {
        let is_atomic = |it: &crate::config::Target| self.policy.atomic.as_deref() == Some(&*it.name.database);
        let routes = self.routes_of(name);
        self.policy.parks && !routes.is_empty() && !routes.iter().any(is_atomic)
    }

    pub(super) fn routes_of(&self, name: &QualifiedName) -> Vec<crate::config::Target> {
        let targets = |routes: &crate::config::Routes| routes.targets(&name.database, &name.table, self.policy.case);
        self.policy.routes.as_ref().map(targets).unwrap_or_default()
    }

    fn is_routed_to_merged_table(&self, name: &QualifiedName) -> bool {
        let shard_of = |sink| self.policy.routes.as_ref()?.shard_of(name, sink, self.policy.case);
        self.routes_of(name).iter().any(|route| shard_of(&route.name).is_some())
    }

    pub(super) fn apply_naming(&mut self, statement: NamingStatement) {
        if self.new_tables.passed.as_ref().is_some_and(|passed| passed.contains(&statement.txn)) {
            return;
        }

        for (name, change, ancestry) in &statement.changes {
            self.apply_name_change(name, change, ancestry, &statement);
            if matches!(change, NameChange::Left(_)) && self.is_known(name) {
                self.new_tables.vacated.insert(name.clone());
            } else if matches!(change, NameChange::Created { .. } | NameChange::RenamedFrom { .. } | NameChange::Filled)
            {
                self.new_tables.vacated.remove(name);
            }
        }

        let mut passed = statement.after;
        passed.union(self.new_tables.passed.as_ref().unwrap_or(&statement.before));
        self.new_tables.passed = Some(passed.clone());
        let changed = core::mem::take(&mut self.new_tables.unstored);
        self.persist(TableWrite::NewTables(changed, Some(passed)));
    }

    fn apply_name_change(
        &mut self,
        name: &QualifiedName,
        change: &NameChange,
        ancestry: &Ancestry,
        statement: &NamingStatement,
    ) {
        let is_shadow = self.is_shadow(name);
        let new = |definition, rows| NewTable {
            is_shadow,
            name: name.clone(),
            txn: statement.txn.clone(),
            time: statement.time,
            at: if statement.has_rows { statement.before.clone() } else { statement.after.clone() },
            definition,
            partitions: Partitions::default(),
            rows,
            ancestry: ancestry.clone(),
            has_changes: statement.has_rows,
            has_lost_partition: false,
            is_altered: false,
            doubt: None,
            end: None,
        };

        match change {
            NameChange::Created { may_exist: true, .. } if self.is_in_use(name) => {}
            NameChange::Created { definition, scheme, may_exist } => {
                // A table without privileges can be unknown here, unless the binlog has shown its DROP.
                let was_dropped = self.new_tables.of(name).next().is_some() || self.sources.contains_key(name);
                let doubt = (*may_exist && !was_dropped).then_some(DoubtCause::ConditionalCreate);
                let partitions = Partitions { scheme: if doubt.is_none() { scheme.clone() } else { None }, at: None };
                self.add_new_table(NewTable { doubt, partitions, ..new(definition.clone(), EarlierRows::None) });
            }
            NameChange::RenamedFrom { .. } if is_shadow => {}
            NameChange::RenamedFrom { from: None, .. } if self.is_routed_to_merged_table(name) => {}
            NameChange::RenamedFrom { from, definition } => {
                let rows = from.clone().map_or(EarlierRows::InSource, EarlierRows::Awaited);
                self.add_new_table(new(definition.clone(), rows));
            }
            NameChange::Left(to) => {
                let text = statement.text.clone();
                let txn = Some(statement.txn.clone());
                let end = Departed {
                    name: to.clone(),
                    is_dropped: to.is_none(),
                    statement: text,
                    txn,
                    ..Departed::default()
                };
                self.end_new_table(name, end);
            }
            NameChange::Altered(alter) => self.change_present(name, |table| {
                if !table.is_blank() {
                    table.is_altered = true;
                    return;
                }

                // No row has the earlier definition, so the table begins after the statement.
                table.at = statement.after.clone();
                table.ancestry = ancestry.clone();
                match table.definition.as_mut().filter(|it| it.alters.len() < ALTERS).zip(alter.clone()) {
                    Some((definition, alter)) => definition.alters.push(alter),
                    None => table.definition = None,
                }
            }),
            NameChange::Repartitioned(change, renames) => self.change_present(name, |table| {
                if !table.is_blank() {
                    // Its catch-up applies the statement.
                    table.has_changes = true;
                    return;
                }

                let txn = statement.txn.clone();
                let after = statement.after.clone();
                table.partitions.rename(renames);
                match change.clone() {
                    Some(change) => drop(table.partitions.apply(&PartitionStatement { change, txn, after })),
                    None => table.partitions.at = Some(after),
                }
            }),
            NameChange::Truncated => self.change_present(name, |table| table.has_changes = true),
            NameChange::LostPartition => self.change_present(name, |table| {
                table.has_changes = true;
                table.has_lost_partition = true;
            }),
            NameChange::Filled => self.give_up_present(name),
            NameChange::CollationLost => {
                for (id, mut table) in self.cloned_new_tables(name) {
                    if let Some(FirstDefinition::Statement { is_collation_lost, .. }) =
                        table.definition.as_mut().map(|it| &mut it.first)
                    {
                        *is_collation_lost = true;
                        self.replace_new_table(name, id, Some(table));
                    }
                }
            }
        }
    }

    fn is_known(&self, name: &QualifiedName) -> bool {
        self.sources.contains_key(name) || self.next_new_table(name).is_some()
    }

    /// Whether the main cursor has seen the last table with this name lose it.
    pub(super) fn is_vacated(&self, name: &QualifiedName) -> bool {
        self.new_tables.vacated.contains(name)
    }

    /// Whether a table may have this name at the main cursor's position.
    fn is_in_use(&self, name: &QualifiedName) -> bool {
        if self.next_new_table(name).is_some() {
            return self.present(name).is_some();
        }

        let has_left = |source: &SourceTable| source.current_or_detached_notes().departed.is_some();
        !self.new_tables.vacated.contains(name) && self.sources.get(name).is_some_and(|source| !has_left(source))
    }

    fn cloned_new_tables(&self, name: &QualifiedName) -> Vec<(u64, NewTable)> {
        self.new_tables.of(name).map(|(id, table)| (id, table.clone())).collect()
    }

    fn add_new_table(&mut self, table: NewTable) {
        let name = table.name.clone();
        if !self.may_catch_up(&name) {
            return;
        }

        if self.routes_of(&name).iter().all(|route| !route.mode.is_history()) && !self.is_routed_to_merged_table(&name)
        {
            let is_scratch = |it: &NewTable| {
                it.end.as_ref().is_some_and(|end| end.is_dropped)
                    && table.time.saturating_sub(it.time) < DAY.unsigned_abs()
            };
            for (id, _) in self.cloned_new_tables(&name).into_iter().filter(|(_, it)| is_scratch(it)) {
                self.replace_new_table(&name, id, None);
            }
        }
        self.replace_new_table(&name, self.new_tables.last_id.saturating_add(1), Some(table));
    }

    fn end_new_table(&mut self, name: &QualifiedName, end: Departed) {
        let Some((id, table)) = self.present(name) else { return };
        let is_heir = matches!(table.rows, EarlierRows::OfShard | EarlierRows::Awaited(_))
            && self.is_routed_to_merged_table(name);
        let needs_no_rows = end.is_dropped && !is_heir || table.rows == EarlierRows::InSource;
        let has_nothing_new = !table.has_changes && needs_no_rows;
        let is_cancelled = table.is_shadow && (end.is_dropped || !table.has_changes);
        let is_renamed_shard = !end.is_dropped && !is_heir && self.is_routed_to_merged_table(name);

        let ended = NewTable { end: Some(end), ..table.clone() };
        self.replace_new_table(name, id, (!has_nothing_new && !is_cancelled && !is_renamed_shard).then_some(ended));
    }

    fn give_up_present(&mut self, name: &QualifiedName) {
        if let Some((id, _)) = self.present(name) {
            self.replace_new_table(name, id, None);
        }
    }

    fn change_present(&mut self, name: &QualifiedName, change: impl FnOnce(&mut NewTable)) {
        if let Some((id, table)) = self.present(name) {
            let mut table = table.clone();
            change(&mut table);
            self.replace_new_table(name, id, Some(table));
        }
    }

    /// Changes and stores the new table that has this name at the main cursor's position.
    pub(super) fn change_new_table(&mut self, name: &QualifiedName, change: impl FnOnce(&mut NewTable)) {
        self.change_present(name, change);
        self.store_new_tables();
    }

    pub(super) fn doubt_new_tables(&mut self, name: &QualifiedName, cause: DoubtCause) {
        for (id, table) in self.cloned_new_tables(name) {
            self.replace_new_table(name, id, Some(NewTable { doubt: Some(cause), ..table }));
        }
        self.store_new_tables();
    }

    /// Adds, changes or removes a record. The table is described again if that may give another result.
    fn replace_new_table(&mut self, name: &QualifiedName, id: u64, table: Option<NewTable>) {
        let is_next = self.next_new_table(name).is_none_or(|(next, _)| id <= next);
        let before = self.new_tables.take(name, id);
        if let Some(table) = &table {
            self.new_tables.insert(id, table.clone());
        }

        if is_next && table.is_none() && before.as_ref().is_some_and(|it| it.is_shadow && it.has_changes) {
            self.drop_unused_work_tables(name);
        }

        let partitions = Partitions::default;
        let described = |it: &NewTable| NewTable {
            has_changes: false,
            has_lost_partition: false,
            doubt: None,
            partitions: partitions(),
            ..it.clone()
        };
        let is_outdated = is_next && before.as_ref().map(described) != table.as_ref().map(described);
        if is_outdated && self.sources.get(name).is_some_and(|source| !source.is_captured()) {
            self.describe(name);
        }

        if before != table {
            self.new_tables.unstored.insert(id, table);
            self.touched.insert(name.clone());
        }
    }

    fn store_new_tables(&mut self) {
        let changed = core::mem::take(&mut self.new_tables.unstored);
        if !changed.is_empty() {
            self.persist(TableWrite::NewTables(changed, None));
        }
    }

    /// Lets the table with this name begin with a snapshot.
    pub(super) fn give_up_new_tables(&mut self, name: &QualifiedName) {
        for (id, _) in self.cloned_new_tables(name) {
            self.replace_new_table(name, id, None);
        }
        self.store_new_tables();
    }

    /// Gives up the next table with this name. Histories that it would have continued get a gap.
    pub(super) fn needs_snapshot(&mut self, name: &QualifiedName, reason: &str) {
        let Some((id, table)) = self.next_new_table(name) else { return self.describe(name) };
        tracing::info!(table = %name, reason, "this new table cannot be read from the binlog");

        let renewal = self.sources.get(name).and_then(|source| source.renewal.clone());
        if let Some(mut renewal) = renewal
            && !table.is_in_catalog()
        {
            for target in renewal.detached.iter().filter(|target| table.has_changes && target.mode.is_history()) {
                if !self.has_stand_in(name, &target.sink) {
                    renewal.notes.target_mut(&target.sink).add_gap(GapCause::Unread, self.sequence);
                }
            }

            if renewal.is_heir() {
                renewal.lacks_changes |= table.has_changes;
                // The main cursor has left this statement to the catch-up.
                renewal.notes.departed = renewal.notes.departed.take().or_else(|| table.end.clone().map(Box::new));
            }
            self.renewal_changed(renewal);
        }

        self.replace_new_table(name, id, None);
        self.store_new_tables();
    }

    pub(super) fn handed_over(
        &mut self,
        to: &QualifiedName,
        txn: &TxnId,
        definition: Box<StoredTable>,
        former: Box<FormerTable>,
    ) {
        if self.is_shadow(&former.name) {
            self.offer_work_tables(to, txn, &former);
        }

        let Some((id, table)) = self.new_tables.of(to).find(|(_, table)| table.txn == *txn) else { return };
        if table.rows != EarlierRows::Awaited(former.name.clone()) {
            return;
        }

        let definition = Some(FirstDefinition::Copied(definition).into());
        let table = if self.is_routed_to_merged_table(to) {
            let partitions = former.notes.partitions.map(|it| *it).unwrap_or_default();
            NewTable { definition, partitions, rows: EarlierRows::OfShard, ..table.clone() }
        } else {
            NewTable { definition, rows: EarlierRows::InDoris(former), ..table.clone() }
        };
        self.replace_new_table(to, id, Some(table));
        self.store_new_tables();
    }

    pub(super) fn original_reached(
        &mut self,
        copy: &QualifiedName,
        txn: &TxnId,
        definition: Option<Box<StoredTable>>,
        scheme: Option<Scheme>,
    ) {
        let Some((id, table)) = self.new_tables.of(copy).find(|(_, table)| table.txn == *txn) else { return };
        let mut table = table.clone();

        if table.awaited_original().is_some() {
            let alters = table.definition.take().map(|it| it.alters).unwrap_or_default();
            table.definition = definition.map(|first| Definition { first: FirstDefinition::Copied(first), alters });
        }
        if table.partitions == Partitions::default() && table.doubt.is_none() {
            table.partitions.scheme = scheme;
        }

        self.replace_new_table(copy, id, Some(table));
        self.store_new_tables();
    }

    /// Whether a catch-up will still bring a table with this name to the transaction.
    pub(crate) fn will_catch_up_with(&self, name: &QualifiedName, txn: &TxnId) -> bool {
        self.parking(name).is_some() && self.will_reach(name, txn) || self.is_of_new_table(name, txn)
    }

    /// Whether the table with the name `from` will still reach the transaction that renames it.
    pub(super) fn will_reach(&self, from: &QualifiedName, txn: &TxnId) -> bool {
        let is_running = |source: &SourceTable| {
            (self.is_served(source) || self.awaited_by_departure(from).next().is_some())
                && source.notes.since.as_ref().is_none_or(|since| !since.contains(txn))
        };
        match self.sources.get(from).filter(|source| source.is_captured()) {
            Some(source) => is_running(source),
            None => self.is_new_until(from, txn),
        }
    }

    /// Whether this transaction takes the name from a new table.
    pub(super) fn is_new_until(&self, name: &QualifiedName, txn: &TxnId) -> bool {
        self.new_tables.of(name).any(|(_, it)| it.end.as_ref().is_some_and(|end| end.txn.as_ref() == Some(txn)))
    }

    /// Runs after every event that has touched a name. Ends the waits that have become pointless.
    pub(super) fn review_new_tables(&mut self, name: &QualifiedName) {
        if !self.is_known(name) {
            self.new_tables.vacated.remove(name);
        }
        let may_be_added = self.review_shadow(name);
        if self.new_tables.by_name.is_empty() || !self.started {
            return;
        }

        let is_stopped = |name| self.sources.get(name).is_some_and(|it| it.is_captured() && !self.is_served(it));
        let is_in_vain = |table: &NewTable| match &table.rows {
            EarlierRows::Awaited(from) => (from == name || table.name == *name) && !self.will_reach(from, &table.txn),
            EarlierRows::InDoris(_) => table.name == *name && is_stopped(name),
            EarlierRows::None | EarlierRows::InSource | EarlierRows::OfShard => false,
        };
        let in_vain = self.new_tables.all_derived().filter(|(_, table)| is_in_vain(table));
        for (id, table) in Vec::from_iter(in_vain.map(|(id, table)| (id, table.clone()))) {
            self.replace_new_table(&table.name.clone(), id, Some(NewTable { rows: EarlierRows::InSource, ..table }));
        }

        let lacks_original = |table: &NewTable| {
            let original = table.awaited_original().filter(|original| *original == name || table.name == *name);
            original.is_some_and(|original| !self.will_catch_up_with(original, &table.txn))
        };
        let undefined = self.new_tables.all_derived().filter(|(_, table)| lacks_original(table));
        for (id, table) in Vec::from_iter(undefined.map(|(id, table)| (id, table.clone()))) {
            self.replace_new_table(&table.name.clone(), id, Some(NewTable { definition: None, ..table }));
        }
        self.store_new_tables();

        if may_be_added && self.next_new_table(name).is_some() && !self.sources.contains_key(name) {
            self.describe(name);
        }
    }
}
