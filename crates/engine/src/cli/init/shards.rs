//! Recognizes numbered tables, and suggests routes that merge them.

use std::collections::BTreeMap;

use super::draft::Draft;
use crate::schema::catalog::CatalogTable;
use crate::text::some_of;

/// Splits `orders_07` into `orders` and `_`. Only for names that need no escaping in a route.
fn stem(name: &str) -> Option<(&str, &str)> {
    let unnumbered = name.trim_end_matches(|c: char| c.is_ascii_digit());
    let stem = unnumbered.trim_end_matches('_');
    (is_plain(stem) && unnumbered != name).then(|| unnumbered.split_at(stem.len()))
}

fn is_plain(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '-')
}

/// Numbered tables may be shards or unrelated, so this is a suggestion in comments.
pub(super) fn suggest(tables: &[CatalogTable], draft: &mut Draft) {
    let database = draft.urls.database.clone();
    let (pattern, merged_database) = match stem(&database) {
        Some((stem, separator)) => (format!(r"{stem}{separator}\d+"), stem),
        None if is_plain(&database) => (database.clone(), &*database),
        None => return,
    };
    let merged_database = draft.urls.target.as_deref().filter(|target| is_plain(target)).unwrap_or(merged_database);
    let mut groups: BTreeMap<_, Vec<&CatalogTable>> = BTreeMap::new();
    for table in tables {
        stem(&table.schema.table).into_iter().for_each(|stem| groups.entry(stem).or_default().push(table));
    }
    let key = |CatalogTable { schema, .. }: &CatalogTable| -> Vec<String> {
        schema.key.iter().filter_map(|at| Some(schema.columns.get(*at)?.name.to_lowercase())).collect()
    };
    // Shards get an ALTER at different times, so most columns in common will do.
    let is_like = |a: &CatalogTable, b: &CatalogTable| {
        let common = a.schema.columns.iter().filter(|c| b.schema.columns.iter().any(|d| c.name == d.name)).count();
        key(a) == key(b) && common > a.schema.columns.len().max(b.schema.columns.len()) / 2
    };
    let (mut routes, mut names) = (Vec::new(), Vec::new());
    for ((stem, separator), group) in groups {
        if !matches!(&group[..], [first, others @ ..] if !others.is_empty() && others.iter().all(|t| is_like(first, t)))
        {
            continue;
        }
        let suffix = if tables.iter().any(|table| table.schema.table.eq_ignore_ascii_case(stem)) { "_all" } else { "" };
        routes.push(format!(
            "# [[route]]\n# regex = '{pattern}\\.{stem}{separator}\\d+'\n# to = \"{merged_database}.{stem}{suffix}\"\n\
             # shard = \"{{db}}.{{table}}\"\n# last = true"
        ));
        names.push(format!("{stem}{separator}N ({} tables)", group.len()));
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
    fn a_stem_is_what_comes_before_the_last_number() {
        let stems = ["orders_07", "t1", "v2_log__3", "orders", "2024", "_1", "a'b_1"].map(super::stem);
        assert_eq!(stems, [Some(("orders", "_")), Some(("t", "")), Some(("v2_log", "__")), None, None, None, None]);
    }
}
