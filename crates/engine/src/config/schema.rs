//! The `[schema]` section: how schema changes on the source are applied to targets.

use crate::config::{NameCase, Pattern};

/// `schema.changes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Changes {
    /// Apply schema changes to the targets.
    #[default]
    Follow,
    /// Stop the run before the statement.
    Stop,
}

/// `schema.drops`: columns, tables and partitions that the source drops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Drops {
    /// They leave the target for another table in Doris.
    #[default]
    Move,
    /// Rows stay in the target, and are marked. Columns are moved.
    Keep,
    /// They are dropped from the target too.
    Follow,
}

/// `schema.reloads`: the target of a table that was dropped and created again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reloads {
    /// The old rows stay in a dated table, unless `schema.drops` removes them.
    #[default]
    Keep,
    /// The new snapshot replaces the old rows.
    Replace,
}

/// `schema.reread`: whether a table may be resynced automatically.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reread {
    /// Resync automatically.
    #[default]
    Auto,
    /// Quarantine the table. `status` shows the resync command.
    Ask,
}

/// The effective schema change policy of one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SchemaPolicy {
    pub(crate) changes: Changes,
    pub(crate) drops: Drops,
    /// Whether the file sets `drops` for the table.
    pub(crate) names_drops: bool,
    pub(crate) reloads: Reloads,
    pub(crate) reread: Reread,
    /// `schema.truncate_markers`.
    pub(crate) marks_truncates: bool,
}

/// The policy settings that one section specifies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SomePolicy {
    pub(crate) changes: Option<Changes>,
    pub(crate) drops: Option<Drops>,
    pub(crate) reloads: Option<Reloads>,
    pub(crate) reread: Option<Reread>,
    pub(crate) marks_truncates: Option<bool>,
    /// Whether foreign key cascades are replicated. It is set in `[source]` and `[[table]]`, not in `[schema]`.
    pub(crate) cascades: Option<bool>,
}

/// `[schema]` and its overrides in `[[table]]` sections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SchemaRules {
    pub(crate) all: SomePolicy,
    pub(crate) tables: Vec<(Pattern, SomePolicy)>,
    /// Whether the JSON Lines output includes DDL statements (`schema.events`).
    pub(crate) events: bool,
}

impl SchemaRules {
    /// Whether foreign key cascades are replicated for this table; `None` if no section sets that.
    pub(crate) fn cascades(&self, database: &str, table: &str, case: NameCase) -> Option<bool> {
        let mut sections = self.tables.iter().filter(|(pattern, _)| pattern.applies_to(database, table, case));
        sections.find_map(|(_, policy)| policy.cascades).or(self.all.cascades)
    }

    /// Each setting comes from the first section that matches and has it.
    pub(crate) fn of(&self, database: &str, table: &str, case: NameCase) -> SchemaPolicy {
        let mut sections: Vec<SomePolicy> = self
            .tables
            .iter()
            .filter(|(p, _)| p.applies_to(database, table, case))
            .map(|(_, policy)| *policy)
            .collect();
        sections.push(self.all);
        SchemaPolicy {
            changes: sections.iter().find_map(|s| s.changes).unwrap_or_default(),
            drops: sections.iter().find_map(|s| s.drops).unwrap_or_default(),
            names_drops: sections.iter().any(|s| s.drops.is_some()),
            marks_truncates: sections.iter().find_map(|s| s.marks_truncates).unwrap_or(true),
            reloads: sections.iter().find_map(|s| s.reloads).unwrap_or(Reloads::Replace),
            reread: sections.iter().find_map(|s| s.reread).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_sections_override_the_global_policy() {
        let pattern = |text| Pattern::parse(text).unwrap();
        let rules = SchemaRules {
            all: SomePolicy { drops: Some(Drops::Follow), ..SomePolicy::default() },
            tables: vec![
                (pattern("shop.log"), SomePolicy { reread: Some(Reread::Ask), ..SomePolicy::default() }),
                (
                    pattern("shop.*"),
                    SomePolicy {
                        cascades: None,
                        marks_truncates: None,
                        reloads: None,
                        drops: Some(Drops::Keep),
                        reread: Some(Reread::Auto),
                        changes: Some(Changes::Stop),
                    },
                ),
            ],
            events: false,
        };
        let of = |table| rules.of("shop", table, NameCase::Sensitive);
        let default =
            SchemaPolicy { names_drops: true, ..SchemaRules::default().of("shop", "log", NameCase::Sensitive) };
        assert_eq!(
            of("log"),
            SchemaPolicy { changes: Changes::Stop, drops: Drops::Keep, reread: Reread::Ask, ..default }
        );
        assert_eq!(of("orders").reread, Reread::Auto);
        let other = rules.of("crm", "log", NameCase::Sensitive);
        assert_eq!(other, SchemaPolicy { drops: Drops::Follow, ..default });
    }
}
