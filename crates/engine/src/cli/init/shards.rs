//! Recognizes numbered tables and databases, and suggests routes that merge them.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::Draft;
use crate::schema::catalog::CatalogTable;
use crate::text::some_of;

/// A database or table name without its trailing number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Series<'n> {
    stem: &'n str,
    /// The underscores before the number, or `None` if the name has no number.
    separator: Option<&'n str>,
}

impl<'n> Series<'n> {
    /// Returns `None` for a name that would need escaping in a route.
    fn of(name: &'n str) -> Option<Self> {
        let unnumbered = name.trim_end_matches(|c: char| c.is_ascii_digit());
        let stem = unnumbered.trim_end_matches('_');
        is_plain(name).then(|| {
            if stem.is_empty() || unnumbered == name {
                Self { stem: name, separator: None }
            } else {
                Self { stem, separator: unnumbered.strip_prefix(stem) }
            }
        })
    }

    /// The name with `placeholder` instead of its number.
    fn with(self, placeholder: &str) -> String {
        self.separator.map_or_else(|| self.stem.to_owned(), |separator| [self.stem, separator, placeholder].concat())
    }
}

fn is_plain(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '-')
}

/// Adds routes that merge numbered tables. They are commented out, because such tables may be unrelated.
pub(super) fn suggest(tables: &[CatalogTable], draft: &mut Draft) {
    let mut groups: BTreeMap<_, Vec<&CatalogTable>> = BTreeMap::new();
    let mut used_targets = BTreeSet::new();
    for table @ CatalogTable { schema, .. } in tables {
        if let Some(series) = Series::of(&schema.database).zip(Series::of(&schema.table)) {
            groups.entry(series).or_default().push(table);
        }
        let (database, table) = draft.servers.target_of(&schema.database, &schema.table);
        used_targets.insert(format!("{database}.{table}").to_lowercase());
    }
    let needs_prefix = groups.keys().map(|(database, _)| database).collect::<BTreeSet<_>>().len() > 1;
    let key = |CatalogTable { schema, .. }: &CatalogTable| -> Vec<String> {
        schema.key.iter().filter_map(|at| Some(schema.columns.get(*at)?.name.to_lowercase())).collect()
    };
    // Tables count as shards if they share their key and most columns. An ALTER may not have reached all of them yet.
    let is_like = |a: &CatalogTable, b: &CatalogTable| {
        let common = a.schema.columns.iter().filter(|c| b.schema.columns.iter().any(|d| c.name == d.name)).count();
        key(a) == key(b) && common > a.schema.columns.len().max(b.schema.columns.len()) / 2
    };
    let mut routes = Vec::new();
    let mut names = Vec::new();
    for ((database, table), group) in groups {
        if !matches!(&group[..], [first, others @ ..] if !others.is_empty() && others.iter().all(|t| is_like(first, t)))
        {
            continue;
        }
        let mut to = match draft.servers.target.as_deref().filter(|target| is_plain(target)) {
            Some(target) if needs_prefix => format!("{target}.{}_{}", database.stem, table.stem),
            target => format!("{}.{}", target.unwrap_or(database.stem), table.stem),
        };
        while !used_targets.insert(to.to_lowercase()) {
            to.push_str("_all");
        }
        let regex = [database, table].map(|series| series.with(r"\d+")).join(r"\.");
        routes.push(format!(
            "# [[route]]\n# regex = '{regex}'\n# to = \"{to}\"\n# shard = \"{{db}}.{{table}}\"\n# last = true"
        ));
        names.push(format!("{}.{} ({} tables)", database.with("N"), table.with("N"), group.len()));
    }
    if !routes.is_empty() {
        draft.notes.push(format!(
            "these look like shards: {}. The file shows how to merge them into one Doris table",
            some_of(&names)
        ));
        draft.routes = Some(format!(
            "# These numbered tables look like shards. Each gets its own Doris table, unless you uncomment their route before\n\
             # the first run. If several servers have tables of the same name, also put the server's name into shard.\n{}",
            routes.join("\n")
        ));
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_trailing_number_after_a_stem_is_replaced() {
        let names = ["orders_07", "t1", "v2_log__3", "orders_", "2024", "_1", "a'b_1"];
        let found = names.map(|name| super::Series::of(name).map(|series| series.with("N")).unwrap_or_default());
        assert_eq!(found, ["orders_N", "tN", "v2_log__N", "orders_", "2024", "_1", ""]);
    }
}
