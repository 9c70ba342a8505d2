//! Reads the settings for the layout of new Doris tables: `distribute`, `buckets`, `indexes` and `properties` in
//! `[[table]]` and `[[route]]`, and `sink.properties`.

use millstream_doris_sink::layout::{TableLayout, index_parts, is_reserved_property};

use super::expand::Context;
use super::section::{Reading, Section};
use super::{Config, NameCase, Pattern, Route, Sink};

/// The settings of one section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    distribute: Option<Vec<String>>,
    /// `Some(None)` is `auto`.
    buckets: Option<Option<i64>>,
    indexes: Option<Vec<String>>,
    properties: Vec<(String, String)>,
}

/// The sections that have such settings, in the order written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layouts {
    pub(super) tables: Vec<(Pattern, Settings)>,
    pub(super) routes: Vec<(Route, Settings)>,
    pub(super) sink_properties: Vec<(String, String)>,
}

pub(super) fn properties(r: &mut Reading<'_>, s: &mut Section) -> Vec<(String, String)> {
    let section = s.section(r, "properties");
    let (path, properties) = (s.key("properties"), section.into_texts(r));
    for (key, _) in properties.iter().filter(|(key, _)| is_reserved_property(key)) {
        r.problems.push(format!("{path}.{key}"), "cannot be set, because replication depends on its value; remove it");
    }
    properties
}

/// The settings of a `[[table]]` or `[[route]]` section, if it has any. `is_doris`: they may be used.
pub(super) fn read(r: &mut Reading<'_>, s: &mut Section, is_doris: bool) -> Option<Settings> {
    if !is_doris {
        s.elsewhere(r, &["distribute", "buckets", "indexes", "properties"], "is only valid with sink.type = \"doris\"");
        return None;
    }
    let distribute = s.strings(r, "distribute", Context::Plain);
    let is_repeated =
        |names: &[String], name: &String| names.iter().filter(|n| n.eq_ignore_ascii_case(name)).count() > 1;
    if distribute.as_ref().is_some_and(|all| all.is_empty() || all.iter().any(|n| n.is_empty() || is_repeated(all, n)))
    {
        r.problems.push(s.key("distribute"), "must list key columns, each once, such as [\"id\"]");
    }
    let indexes = s.strings(r, "indexes", Context::Plain);
    for (i, _) in indexes.iter().flatten().enumerate().filter(|(_, index)| index_parts(index).is_none()) {
        let form = "must be an index definition of Doris, such as \"INDEX by_user (user_id) USING INVERTED\"";
        r.problems.push(s.key(&format!("indexes[{i}]")), form);
    }
    let buckets = s.auto_or_integer(r, "buckets", 1, 768);
    Some(Settings { distribute, buckets, indexes, properties: properties(r, s) }).filter(|s| *s != Settings::default())
}

impl Config {
    /// The layout that a new table for this target gets, without what the source's catalog adds. Each setting, and each
    /// property, comes from the first `[[table]]` section that has it, else from the route, else from `[sink]`.
    pub(crate) fn layout(&self, (database, table): (&str, &str), sink: (&str, &str), case: NameCase) -> TableLayout {
        let (Sink::Doris(doris), all) = (&self.sink, &self.routes.added.layouts) else { return TableLayout::default() };
        let tables = all.tables.iter().filter(|(pattern, _)| pattern.matches(database, table, case));
        let routes = all.routes.iter().filter(|(route, _)| route.leads((database, table), sink, case));
        let sections: Vec<&Settings> = tables.map(|of| &of.1).chain(routes.map(|of| &of.1)).collect();
        let buckets = sections.iter().find_map(|s| s.buckets);
        let buckets = buckets.map_or_else(|| doris.buckets.map(u32::from), |n| u32::try_from(n?).ok());
        let mut layout = TableLayout::new(doris.replication_num, buckets);
        layout.distribute = sections.iter().find_map(|s| s.distribute.clone()).unwrap_or_default();
        layout.indexes = sections.iter().find_map(|s| s.indexes.clone()).unwrap_or_default();
        for property in sections.iter().flat_map(|s| &s.properties).chain(&all.sink_properties) {
            if layout.properties.iter().all(|(key, _)| *key != property.0) {
                layout.properties.push(property.clone());
            }
        }
        layout
    }
}
