//! Decides for which tables cascades are replicated, and lists the remaining tables in one warning.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_binlog::internal::text::folded_name;
use millstream_doris_sink::Mode;

use crate::cascades::catalog::Definition;
use crate::cascades::graph::Graph;
use crate::config::{Config, NameCase, Sink};
use crate::name::QualifiedName;
use crate::schema::ddl::ForeignKey;

/// The maximum number of tables that a warning names for each reason.
const NAMED: usize = 5;

pub(crate) type HiddenKeys = BTreeMap<QualifiedName, Vec<QualifiedName>>;

#[derive(Clone)]
pub(crate) struct Scope {
    config: Arc<Config>,
    case: NameCase,
}

/// Why cascades do not reach a target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    Lines,
    Ignored,
    Append,
}

/// The tables with a target to which cascades are not replicated, each with one of its foreign keys as an example.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unfollowed(BTreeMap<(Reason, QualifiedName), ForeignKey>);

impl Scope {
    pub(crate) fn new(config: &Config, case: NameCase) -> Self {
        Self { config: Arc::new(config.clone()), case }
    }

    pub(crate) const fn case(&self) -> NameCase {
        self.case
    }

    /// Normalizes a table name according to the server's case sensitivity.
    pub(crate) fn name(&self, database: &str, table: &str) -> QualifiedName {
        match self.case {
            NameCase::Sensitive => QualifiedName::new(database, table),
            NameCase::Insensitive => QualifiedName::new(&folded_name(database), &folded_name(table)),
        }
    }

    pub(crate) fn captures(&self, name: &QualifiedName) -> bool {
        self.config.source.tables.captures(&name.database, &name.table, self.case)
    }

    pub(crate) fn lacks_key(&self, name: &QualifiedName, table: &Definition) -> bool {
        table.lacks_key && self.config.table_rules.key(&name.database, &name.table, self.case).is_none()
    }

    pub(super) fn may_capture_myisam(&self) -> bool {
        self.config.table_rules.capture().allows_any_read_lock()
    }

    /// Why the cascades into a captured table are not tracked, or `None` if they are.
    fn refusal(&self, name: &QualifiedName) -> Option<Reason> {
        let Sink::Doris(_) = &self.config.sink else { return Some(Reason::Lines) };
        let rules = &self.config.table_rules;
        let is_ignored = rules.cascades(&name.database, &name.table, self.case) == Some(false);
        let refusal = is_ignored.then_some(Reason::Ignored);
        if self.has_target(name, Mode::holds_current_rows) {
            return refusal;
        }

        // Such a history gets no cascades, but with truncate markers `status` reports that its current rows may lack them.
        let is_reported = refusal.is_none() && rules.schema(&name.database, &name.table, self.case).marks_truncates;
        (!is_reported).then_some(Reason::Append)
    }

    fn has_target(&self, name: &QualifiedName, is_wanted: fn(Mode) -> bool) -> bool {
        self.config.routes.targets(&name.database, &name.table, self.case).iter().any(|target| is_wanted(target.mode))
    }

    /// Whether cascades are replicated to the table's upsert targets, and reported for its histories.
    pub(crate) fn handles_cascades_of(&self, name: &QualifiedName) -> bool {
        self.captures(name) && self.refusal(name).is_none()
    }

    /// The tables whose upsert targets should get cascades, each with the tables whose foreign keys may lead to it, and
    /// which the user cannot read.
    pub(crate) fn hidden_keys(&self, tables: &BTreeMap<QualifiedName, Definition>) -> HiddenKeys {
        let mut found = HiddenKeys::new();
        if !tables.values().any(|table| table.is_hidden) {
            return found;
        }

        let graph = Graph::new(tables.values().flat_map(|table| &table.keys), |_| true);
        let is_hidden = |table: &&QualifiedName| tables.get(*table).is_some_and(|table| table.is_hidden);
        for name in
            tables.keys().filter(|it| self.handles_cascades_of(it) && self.has_target(it, Mode::holds_current_rows))
        {
            let hidden = Vec::from_iter(graph.with_ancestors(name).into_iter().filter(is_hidden).cloned());
            if !hidden.is_empty() {
                found.insert(name.clone(), hidden);
            }
        }
        found
    }

    pub(crate) fn unfollowed(&self, tables: &BTreeMap<QualifiedName, Definition>) -> Unfollowed {
        let mut found = BTreeMap::new();
        for (name, table) in tables.iter().filter(|(name, _)| self.captures(name)) {
            let Some(key) = table.keys.first() else { continue };
            let is_mirrored = self.config.mirrors_keyless(&name.database, &name.table, self.case);
            let has_witness = !self.lacks_key(name, table)
                && self.has_target(name, Mode::has_unique_key)
                && !self.config.keeps_deleted(name, self.case)
                && self.config.table_rules.filter(&name.database, &name.table, self.case).is_none()
                && self.config.shapes().of_table(name, self.case).iter().all(|section| section.filter.is_none());
            let has_history = self.lacks_key(name, table) && !is_mirrored || self.has_target(name, Mode::is_history);
            let appends = has_history && !has_witness;

            if let Some(reason) = self.refusal(name).or_else(|| appends.then_some(Reason::Append)) {
                found.insert((reason, name.clone()), key.clone());
            }
        }
        Unfollowed(found)
    }
}

fn listed(names: impl IntoIterator<Item = String>) -> String {
    let names: BTreeSet<String> = names.into_iter().collect();
    let some = names.iter().take(NAMED).cloned().collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(NAMED) {
        0 => some,
        more => format!("{some} and {more} more"),
    }
}

impl Unfollowed {
    /// Adds the entries of `now`, and returns those that are new.
    pub(crate) fn news(&mut self, now: Self) -> Self {
        Self(now.0.into_iter().filter(|(entry, key)| self.0.insert(entry.clone(), key.clone()).is_none()).collect())
    }

    /// The warning text, or `None` if all cascades are replicated.
    pub(crate) fn warning(&self) -> Option<String> {
        let mut groups: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (reason, table) in self.0.keys() {
            let text = match reason {
                Reason::Lines => "JSON Lines output contains only the changes in the binlog",
                Reason::Ignored => "cascades = \"ignore\" is set",
                Reason::Append => {
                    "a history needs a key for them, and an upsert target without a filter or keep_deleted"
                }
            };
            groups.entry(text).or_default().push(table.to_string());
        }

        let example = self.0.values().next()?;
        let groups =
            Vec::from_iter(groups.into_iter().map(|(reason, tables)| format!("{} ({reason})", listed(tables))));
        Some(format!(
            "{example}. This server does not write cascaded changes to the binlog, and they are not replicated for {}. \
             These targets can differ from the source",
            groups.join("; ")
        ))
    }
}
