//! Finds the masks, excluded columns and filters of a table, including those that it inherits from its origins: its
//! names before a rename, and the tables whose definition or partitions it received.

use std::collections::BTreeSet;

use super::shape::{Rule, ShapeSection};
use super::{Config, NameCase};
use crate::expr;
use crate::name::QualifiedName;

/// The tables from which a table inherits settings: its own names before a rename, and the tables whose definition or
/// partitions it received.
pub(crate) type Origins = BTreeSet<QualifiedName>;

/// Looks up the masks, excluded columns and filters of one source table.
pub(crate) struct Protection<'c> {
    config: &'c Config,
    case: NameCase,
    table: QualifiedName,
    origins: Vec<QualifiedName>,
}

impl Config {
    pub(crate) fn protection<'c>(&'c self, table: &QualifiedName, origins: &Origins, case: NameCase) -> Protection<'c> {
        let inherits = !origins.is_empty() && !self.is_unrelated(table, case);
        let origins = if inherits { origins.iter().cloned().collect() } else { Vec::new() };
        Protection { config: self, case, table: table.clone(), origins }
    }

    fn is_unrelated(&self, table: &QualifiedName, case: NameCase) -> bool {
        self.shapes().of_table(table, case).iter().any(|section| section.ends_inheritance)
    }

    /// Whether any setting keeps values or rows out of a target.
    pub(crate) fn protects_any(&self) -> bool {
        self.shapes().sections.iter().any(ShapeSection::protects)
            || self.table_rules.sections.iter().any(|rule| rule.exclude.is_some())
    }
}

impl<'c> Protection<'c> {
    pub(crate) fn is_inherited(&self, section: &ShapeSection) -> bool {
        !section.pattern.applies_to(&self.table.database, &self.table.table, self.case)
    }

    /// Whether a section matches none of the tables from which this table inherits settings. Such a section overrides
    /// the inherited settings.
    pub(crate) fn is_specific(&self, section: &ShapeSection) -> bool {
        !self
            .origins
            .iter()
            .any(|QualifiedName { database, table }| section.pattern.matches(database, table, self.case))
    }

    /// The sections that may apply to the table's targets, highest precedence first.
    pub(crate) fn sections(&self) -> Vec<&'c ShapeSection> {
        let applies = |s: &&ShapeSection| !self.is_inherited(s) || s.protects() && !self.is_specific(s);
        let mut sections = Vec::from_iter(self.config.shapes().sections.iter().filter(applies));
        sections.sort_by_key(|section| (section.is_route(), !self.is_specific(section)));
        sections
    }

    /// The sections that apply to the target `sink`. Inherited route sections apply whatever target they name.
    pub(crate) fn of_target(&self, sink: &QualifiedName) -> Vec<&'c ShapeSection> {
        let mut sections = self.sections();
        let own = self.config.shape_sections(&self.table, sink, self.case);
        sections.retain(|section| self.is_inherited(section) || own.iter().any(|own| own.path == section.path));
        sections
    }

    /// The first `[[table]]` section and the first `[[route]]` section that have a setting. Both apply.
    pub(crate) fn first<T>(
        &self,
        sections: &[&'c ShapeSection],
        setting: impl Fn(&'c ShapeSection) -> Option<T>,
    ) -> Vec<(&'c ShapeSection, T)> {
        let all = || sections.iter().filter_map(|section| Some((*section, setting(section)?)));
        let is_replaced = all().any(|(section, _)| self.is_specific(section));
        let of_kind =
            |is_route| all().find(|(s, _)| s.is_route() == is_route && !(is_replaced && self.is_inherited(s)));
        [false, true].into_iter().filter_map(of_kind).collect()
    }

    /// The filters that a row must pass. The route filters inherited from an origin are combined with OR.
    pub(crate) fn filters(&self, sections: &[&'c ShapeSection]) -> Vec<Rule> {
        let effective = |(section, rule): (&ShapeSection, &Rule)| {
            if !section.is_route() || !self.is_inherited(section) {
                return Some(rule.clone());
            }
            let QualifiedName { database, table } = self
                .origins
                .iter()
                .find(|QualifiedName { database: d, table: t }| section.pattern.matches(d, t, self.case))?;
            let of_route = |target: super::Target| {
                let sections =
                    self.config.shape_sections(&QualifiedName::new(database, table), &target.name, self.case);
                let filter = sections.iter().filter(|s| s.is_route()).find_map(|s| s.filter.as_ref())?;
                Some(filter.expr.canonical(&str::to_owned))
            };
            let targets = self.config.routes.targets(database, table, self.case).into_iter();
            let text = targets.map(of_route).collect::<Option<Vec<_>>>()?.join(" OR ");
            Some(expr::parse(&text).map_or_else(|_| rule.clone(), |expr| Rule { key: rule.key.clone(), text, expr }))
        };
        self.first(sections, |section| section.filter.as_ref()).into_iter().filter_map(effective).collect()
    }

    fn excludes(&self, QualifiedName { database, table }: &QualifiedName) -> Vec<String> {
        self.config.table_rules.excluded_names(database, table, self.case)
    }

    pub(crate) fn inherited_excludes(&self) -> Vec<String> {
        let all = self.origins.iter().flat_map(|origin| self.excludes(origin));
        all.filter(|name| !self.excludes(&self.table).contains(name)).collect()
    }

    pub(crate) fn excluded(&self) -> Vec<String> {
        [self.excludes(&self.table), self.inherited_excludes()].concat()
    }

    /// The names in the first `exclude` list of the table and of each origin.
    pub(crate) fn first_excludes(&self) -> Vec<String> {
        let first = |it: &QualifiedName| {
            self.config.table_rules.exclusions(&it.database, &it.table, self.case).next()?.exclude.clone()
        };
        self.origins.iter().chain([&self.table]).filter_map(first).flatten().collect()
    }

    /// Whether `inherit = false` says that the table is no copy of another one.
    pub(crate) fn is_unrelated(&self) -> bool {
        self.config.is_unrelated(&self.table, self.case)
    }

    /// The names of the excluded columns, and of those that `columns` masks or computes.
    pub(crate) fn hidden(&self) -> Vec<String> {
        self.sections().into_iter().flat_map(ShapeSection::hidden_columns).chain(self.excluded()).collect()
    }

    /// Whether the settings may keep a column's values out of a target.
    pub(crate) fn hides_any(&self) -> bool {
        !self.hidden().is_empty() || self.sections().iter().any(|section| section.include.is_some())
    }

    /// Like [`Self::hidden`], for the target `sink` alone.
    pub(crate) fn hidden_in(&self, sink: &QualifiedName) -> Vec<String> {
        self.of_target(sink).into_iter().flat_map(ShapeSection::hidden_columns).chain(self.excluded()).collect()
    }

    /// Whether an entry of `columns` reads the source column `name`.
    pub(crate) fn is_read(&self, name: &str) -> bool {
        let mut entries = self.sections().into_iter().flat_map(|section| &section.columns);
        entries.any(|(_, rule)| rule.expr.columns().iter().any(|read| read.to_lowercase() == name.to_lowercase()))
    }

    pub(crate) fn partition_columns(&self) -> Vec<String> {
        let own = self
            .config
            .all_partitions()
            .filter(|(pattern, _)| pattern.applies_to(&self.table.database, &self.table.table, self.case));
        own.map(|(_, partition)| partition.by.clone()).collect()
    }

    /// The columns that shape settings or `exclude` name.
    pub(crate) fn named(&self) -> Vec<String> {
        self.sections().into_iter().flat_map(ShapeSection::names).map(str::to_owned).chain(self.excluded()).collect()
    }

    /// Whether the table has any mask, excluded column or filter.
    pub(crate) fn exists(&self) -> bool {
        !self.excluded().is_empty() || self.sections().into_iter().any(ShapeSection::protects)
    }

    pub(crate) fn inherits_any(&self) -> bool {
        !self.inherited_excludes().is_empty() || self.sections().iter().any(|section| self.is_inherited(section))
    }
}
