//! The `[[table]]` sections: settings for individual tables.

use core::time::Duration;

use millstream_binlog::TableSchema;
use millstream_doris_sink::Mode;

use crate::config::schema::SchemaRules;
use crate::config::{CaptureRules, Keyless, NameCase, Pattern, Routes, SchemaPolicy, Target};
use crate::name::QualifiedName;

/// One `[[table]]` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableRule {
    /// The source tables that the section applies to.
    pub(crate) pattern: Pattern,
    /// An SQL condition. The snapshot reads only the rows that match it.
    pub(crate) filter: Option<String>,
    /// The columns that are not replicated.
    pub(crate) exclude: Option<Vec<String>>,
    /// The columns that identify a row.
    pub(crate) key: Option<Vec<String>>,
    /// The mode of all targets of the table. It overrides the mode of a route.
    pub(crate) mode: Option<Mode>,
    /// The flush interval of all targets of the table. It overrides the interval of a route.
    pub(super) interval: Option<Duration>,
}

impl TableRule {
    /// Returns `"exclude"` if this section uses that setting to keep data out of the sink.
    ///
    /// A typo in the `match` of such a section would expose the data, so preflight treats it as an error.
    /// `snapshot_where` does not count, because it limits only the snapshot.
    pub(crate) fn hiding_key(&self) -> Option<&'static str> {
        self.exclude.as_ref().map(|_| "exclude")
    }
}

/// All `[[table]]` sections, in the order written. Each setting of a table comes from the first matching section that
/// has the setting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableRules {
    pub(crate) sections: Vec<TableRule>,
    pub(super) schema: SchemaRules,
    pub(super) capture: CaptureRules,
}

impl TableRules {
    fn first<'c, T>(
        &'c self,
        database: &str,
        table: &str,
        case: NameCase,
        setting: impl Fn(&'c TableRule) -> Option<T>,
    ) -> Option<T> {
        self.sections.iter().filter(|rule| rule.pattern.applies_to(database, table, case)).find_map(setting)
    }

    /// Returns the tables that are named without wildcards in a section that [excludes columns](TableRule::hiding_key).
    pub(crate) fn protected_tables(&self) -> Vec<String> {
        let hiding = self.sections.iter().filter(|rule| rule.hiding_key().is_some() && rule.pattern.is_exact());
        hiding.map(|rule| rule.pattern.to_string()).collect()
    }

    /// The schema change policy of the table.
    pub(crate) fn schema(&self, database: &str, table: &str, case: NameCase) -> SchemaPolicy {
        self.schema.of(database, table, case)
    }

    /// Whether foreign key cascades are replicated for this table; `None` if no section sets that.
    pub(crate) fn cascades(&self, database: &str, table: &str, case: NameCase) -> Option<bool> {
        self.schema.cascades(database, table, case)
    }

    /// Whether a `[[table]]` section matches `one` name, and not the `other`.
    pub(crate) fn has_section_only_for(&self, one: &QualifiedName, other: &QualifiedName, case: NameCase) -> bool {
        let matches = |rule: &TableRule, name: &QualifiedName| rule.pattern.matches(&name.database, &name.table, case);
        self.sections.iter().any(|rule| matches(rule, one) && !matches(rule, other))
    }

    /// The settings for tables that cannot be captured by default.
    pub(crate) const fn capture(&self) -> &CaptureRules {
        &self.capture
    }

    /// Whether `sink.keyless` may give this table append targets if it has no key. `[[table]] mode` takes precedence.
    pub(crate) fn appends_keyless(&self, database: &str, table: &str, case: NameCase) -> bool {
        matches!(self.capture().keyless, Keyless::Append | Keyless::Mirror)
            && self.mode(database, table, case).is_none()
    }

    /// Whether a history of `source` in the Doris table `sink` stands in for the upsert target that its route asks for.
    pub(crate) fn has_stand_in(
        &self,
        routes: &Routes,
        source: &QualifiedName,
        sink: &QualifiedName,
        case: NameCase,
    ) -> bool {
        let QualifiedName { database, table } = source;
        let is_upsert =
            |route: &Target| routes.is_target(source, &route.name, sink, case) && route.mode.holds_current_rows();
        self.appends_keyless(database, table, case) && routes.targets(database, table, case).iter().any(is_upsert)
    }

    /// Whether the JSON Lines output includes DDL statements.
    pub(crate) const fn has_events(&self) -> bool {
        self.schema.events
    }

    /// The condition that selects the rows of the table's snapshot.
    pub(crate) fn filter(&self, database: &str, table: &str, case: NameCase) -> Option<&str> {
        self.first(database, table, case, |rule| rule.filter.as_deref())
    }

    /// The configured key columns of the table.
    pub(crate) fn key(&self, database: &str, table: &str, case: NameCase) -> Option<&[String]> {
        self.first(database, table, case, |rule| rule.key.as_deref())
    }

    /// The configured mode of all targets of the table.
    pub(crate) fn mode(&self, database: &str, table: &str, case: NameCase) -> Option<Mode> {
        self.first(database, table, case, |rule| rule.mode)
    }

    /// The configured flush interval of all targets of the table.
    pub(super) fn interval(&self, database: &str, table: &str, case: NameCase) -> Option<Duration> {
        let mut sections = self.sections.iter().filter(|rule| rule.interval.is_some());
        sections.find(|rule| rule.pattern.applies_to(database, table, case))?.interval
    }

    /// The sections with `exclude` that match the table.
    pub(crate) fn exclusions(&self, database: &str, table: &str, case: NameCase) -> impl Iterator<Item = &TableRule> {
        self.sections
            .iter()
            .filter(move |rule| rule.exclude.is_some() && rule.pattern.applies_to(database, table, case))
    }

    /// The names of the excluded columns, as written in the configuration. The lists of all sections add up.
    pub(crate) fn excluded_names(&self, database: &str, table: &str, case: NameCase) -> Vec<String> {
        let mut names: Vec<String> = Vec::new();
        for name in self.exclusions(database, table, case).flat_map(|rule| rule.exclude.iter().flatten()) {
            if !names.iter().any(|other| same_column(other, name)) {
                names.push(name.clone());
            }
        }
        names
    }

    /// The ordinals of the excluded columns other than the `spared` ones, in ascending order.
    ///
    /// # Errors
    /// One message for each problem: a key column is excluded, all columns are excluded, or a column does not exist.
    /// The last is only an error in the first list, if its pattern has no wildcards and `all_seen` is true. Otherwise,
    /// the column may have been renamed, or may be invisible to the MySQL user.
    pub(crate) fn excluded_of(
        &self,
        schema: &TableSchema,
        case: NameCase,
        all_seen: bool,
        spared: &[String],
    ) -> Result<Vec<usize>, Vec<String>> {
        let first = self.exclusions(&schema.database, &schema.table, case).next();
        let required = first.filter(|rule| all_seen && rule.pattern.is_exact()).and_then(|rule| rule.exclude.as_ref());

        let mut problems = Vec::new();
        let mut ordinals = Vec::new();
        for name in &self.excluded_names(&schema.database, &schema.table, case) {
            match schema.columns.iter().position(|c| same_column(&c.name, name)) {
                None if required.is_some_and(|names| names.contains(name)) => problems.push(format!(
                    "table: {}.{} has no column \"{name}\" to exclude; its columns: {}",
                    schema.database,
                    schema.table,
                    column_names(schema, 0..schema.columns.len())
                )),
                None => {}
                Some(_) if spared.iter().any(|other| same_column(other, name)) => {}
                Some(ordinal) if schema.key.contains(&ordinal) => problems.push(format!(
                    "table: {}.{}: the key column \"{name}\" cannot be excluded, because it identifies rows; remove \
                     it from \"exclude\", or set \"key\" to another unique key",
                    schema.database, schema.table
                )),
                Some(ordinal) => ordinals.push(ordinal),
            }
        }
        ordinals.sort_unstable();
        ordinals.dedup();
        if problems.is_empty() && !schema.columns.is_empty() && ordinals.len() == schema.columns.len() {
            problems.push(format!("table: {}.{}: all of its columns are excluded", schema.database, schema.table));
        }
        if problems.is_empty() { Ok(ordinals) } else { Err(problems) }
    }

    /// Checks that the table's key is the configured one. If no key is configured, any key is accepted.
    ///
    /// # Errors
    /// The keys differ. The message names both.
    pub(crate) fn has_key(&self, schema: &TableSchema, case: NameCase) -> Result<(), String> {
        let Some(wanted) = self.key(&schema.database, &schema.table, case) else { return Ok(()) };
        if is_key(schema, &schema.key, wanted) {
            return Ok(());
        }
        Err(format!(
            "{}.{} was captured with the key ({}), but [[table]] now specifies ({}): undo the change of \"key\"",
            schema.database,
            schema.table,
            column_names(schema, schema.key.iter().copied()),
            wanted.join(", ")
        ))
    }
}

/// MySQL column names are case-insensitive on all platforms.
fn same_column(a: &str, b: &str) -> bool {
    a == b || a.to_lowercase() == b.to_lowercase()
}

/// Whether the columns with these ordinals are the named ones, in any order.
pub(crate) fn is_key(schema: &TableSchema, ordinals: &[usize], names: &[String]) -> bool {
    let named = |i: &usize| schema.columns.get(*i).is_some_and(|c| names.iter().any(|n| same_column(&c.name, n)));
    !ordinals.is_empty() && ordinals.len() == names.len() && ordinals.iter().all(named)
}

/// Names of columns for a message.
pub(crate) fn column_names(schema: &TableSchema, ordinals: impl IntoIterator<Item = usize>) -> String {
    let names: Vec<&str> =
        ordinals.into_iter().filter_map(|i| schema.columns.get(i)).map(|c| c.name.as_str()).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use millstream_binlog::{Charset, Column, ColumnType};

    use super::NameCase::Sensitive;
    use super::*;

    fn schema(columns: &[&str], key: Vec<usize>) -> TableSchema {
        let column = |name: &&str| Column {
            name: (*name).to_owned(),
            ty: ColumnType::Int { unsigned: false },
            nullable: false,
            charset: Charset::Binary,
            collation: 63,
        };
        TableSchema {
            database: "shop".to_owned(),
            table: "orders".to_owned(),
            columns: columns.iter().map(column).collect(),
            key,
        }
    }

    fn rule(pattern: &str) -> TableRule {
        let pattern = Pattern::parse(pattern).unwrap();
        TableRule { pattern, filter: None, exclude: None, key: None, mode: None, interval: None }
    }

    fn of_sections(sections: Vec<TableRule>) -> TableRules {
        TableRules { sections, ..TableRules::default() }
    }

    fn strings(names: &[&str]) -> Vec<String> {
        names.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn each_setting_comes_from_the_first_section_that_has_it() {
        let rules = of_sections(vec![
            TableRule { filter: Some("a > 1".to_owned()), ..rule("shop.orders") },
            TableRule { filter: Some("b > 1".to_owned()), mode: Some(Mode::Append), ..rule("shop.*") },
        ]);
        assert_eq!(rules.filter("shop", "orders", Sensitive), Some("a > 1"));
        assert_eq!(rules.mode("shop", "orders", Sensitive), Some(Mode::Append));
        assert_eq!(rules.filter("shop", "items", Sensitive), Some("b > 1"));
        assert_eq!(rules.filter("crm", "items", Sensitive), None);
    }

    #[test]
    fn exclude_lists_add_up() {
        let schema = schema(&["id", "secret", "note", "phone"], vec![0]);
        let rules = of_sections(vec![
            TableRule { exclude: Some(strings(&["phone", "secret"])), ..rule("shop.*") },
            TableRule { exclude: Some(strings(&["id"])), ..rule("crm.*") },
            TableRule { exclude: Some(strings(&["note", "Phone"])), ..rule("shop.orders") },
        ]);
        assert_eq!(rules.excluded_of(&schema, Sensitive, true, &[]), Ok(vec![1, 2, 3]));
        assert_eq!(rules.excluded_of(&schema, Sensitive, true, &strings(&["note"])), Ok(vec![1, 3]));
    }

    #[test]
    fn invalid_exclusions_name_their_columns() {
        let schema = schema(&["id", "Secret", "note"], vec![0]);
        let excluded = |pattern: &str, names: &[&str]| {
            of_sections(vec![TableRule { exclude: Some(strings(names)), ..rule(pattern) }]).excluded_of(
                &schema,
                Sensitive,
                true,
                &[],
            )
        };
        assert_eq!(excluded("shop.orders", &["note", "secret", "note"]), Ok(vec![1, 2]));
        assert!(excluded("shop.orders", &["secrets"]).unwrap_err()[0].contains("its columns: id, Secret, note"));
        assert_eq!(excluded("shop.*", &["secrets"]), Ok(Vec::new()));
        assert!(excluded("shop.*", &["ID"]).unwrap_err()[0].contains("the key column \"ID\""));
        let keyless = TableSchema { key: Vec::new(), ..schema.clone() };
        let rules =
            of_sections(vec![TableRule { exclude: Some(strings(&["id", "secret", "note"])), ..rule("shop.*") }]);
        assert!(rules.excluded_of(&keyless, Sensitive, true, &[]).unwrap_err()[0].contains("all of its columns"));
    }

    #[test]
    fn a_key_is_the_same_in_any_order_and_case() {
        let schema = schema(&["a", "b", "c"], vec![1, 0]);
        let rules = |names: &[&str]| of_sections(vec![TableRule { key: Some(strings(names)), ..rule("shop.orders") }]);
        assert_eq!(rules(&["A", "b"]).has_key(&schema, Sensitive), Ok(()));
        for other in [&["a"][..], &["a", "c"], &["a", "b", "c"]] {
            let message = rules(other).has_key(&schema, Sensitive).unwrap_err();
            assert!(message.contains("the key (b, a)"), "{message}");
        }
    }
}
