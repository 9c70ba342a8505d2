//! Reads the settings for the layout of new Doris tables: `partition`, `distribute`, `buckets`, `indexes` and
//! `properties` in `[[table]]` and `[[route]]`, and `sink.properties`.

use millstream_doris_sink::internal::{Period, TableLayout, index_parts, is_reserved_property};

use super::expand::Context;
use super::section::{Reading, Section};
use super::{Config, NameCase, Pattern, Route, Sink};
use crate::name::QualifiedName;

/// One `partition` setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    /// Its key, such as `table[0].partition`.
    pub(crate) key: String,
    /// The partition column, by its name in the target.
    pub(crate) by: String,
    pub(crate) every: Period,
}

/// The settings of one section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    partition: Option<Partition>,
    distribute: Option<Vec<String>>,
    /// The number of buckets. `Some(None)` stands for `"auto"`.
    buckets: Option<Option<i64>>,
    indexes: Option<Vec<String>>,
    properties: Vec<(String, String)>,
}

/// The sections that have layout settings, in the order written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layouts {
    /// See [`as_written`].
    pub(super) written: String,
    pub(super) sink_has_buckets: bool,
    pub(super) tables: Vec<(Pattern, Settings)>,
    pub(super) routes: Vec<(Route, Settings)>,
    pub(super) sink_properties: Vec<(String, String)>,
}

const KEYS: [&str; 5] = ["partition", "distribute", "buckets", "indexes", "properties"];

/// The layout settings of a file, for comparison. Variables are not expanded, because a command may lack them.
pub(super) fn as_written(file: &toml::Table) -> String {
    let lists = ["table", "route"].into_iter().filter_map(|key| file.get(key)?.as_array());
    let sections = file.get("sink").into_iter().chain(lists.flatten()).filter_map(|section| {
        let settings = (KEYS.map(|key| section.get(key)), section.get("replication_num"));
        (settings != Default::default()).then(|| serde_json::json!([section.get("match"), section.get("to"), settings]))
    });
    serde_json::Value::from_iter(sections).to_string()
}

pub(super) fn properties(r: &mut Reading<'_>, s: &mut Section) -> Vec<(String, String)> {
    let section = s.section(r, "properties");
    let path = s.key("properties");
    let properties = section.into_texts(r);
    for (key, _) in properties.iter().filter(|(key, _)| is_reserved_property(key)) {
        r.problems.push(format!("{path}.{key}"), "cannot be set, because replication depends on its value; remove it");
    }
    properties
}

fn partition(r: &mut Reading<'_>, parent: &mut Section) -> Option<Partition> {
    let is_given = parent.has("partition");
    let key = parent.key("partition");
    let mut s = parent.section(r, "partition");
    let is_complete = s.has("by") && s.has("every");
    let by = s.string(r, "by");
    let every = s.choice(r, "every", &[Period::Day, Period::Week, Period::Month, Period::Year].map(|p| (p.name(), p)));
    if is_given && !is_complete {
        r.problems.push(&key, "needs a column and a period, such as { by = \"created\", every = \"month\" }");
    }
    s.finish(r);
    Some(Partition { key, by: by?, every: every? })
}

/// Reads the layout settings of a `[[table]]` or `[[route]]` section, if any. They are errors unless `is_doris`.
pub(super) fn read(r: &mut Reading<'_>, s: &mut Section, is_doris: bool) -> Option<Settings> {
    if !is_doris {
        s.elsewhere(r, &KEYS, "is only valid with sink.type = \"doris\"");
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
    Some(Settings { partition: partition(r, s), distribute, buckets, indexes, properties: properties(r, s) })
        .filter(|s| *s != Settings::default())
}

impl Config {
    /// The sections for a target, each with its pattern. The first one has priority.
    fn layout_sections(
        &self,
        source: &QualifiedName,
        sink: &QualifiedName,
        case: NameCase,
    ) -> Vec<(&Pattern, &Settings)> {
        let QualifiedName { database, table } = source;
        let all = &self.layouts;
        let tables = all.tables.iter().filter(|(pattern, _)| pattern.applies_to(database, table, case));
        let routes = all.routes.iter().filter(|(route, _)| self.routes.leads(route, source, sink, case));
        tables.map(|(pattern, s)| (pattern, s)).chain(routes.map(|(route, s)| (&route.pattern, s))).collect()
    }

    /// See [`as_written`].
    pub(crate) fn layout_settings(&self) -> &str {
        &self.layouts.written
    }

    /// Every `partition` setting, with the pattern of its section.
    pub(crate) fn all_partitions(&self) -> impl Iterator<Item = (&Pattern, &Partition)> {
        let all = &self.layouts;
        let sections = all
            .tables
            .iter()
            .map(|(pattern, s)| (pattern, s))
            .chain(all.routes.iter().map(|(route, s)| (&route.pattern, s)));
        sections.filter_map(|(pattern, settings)| Some((pattern, settings.partition.as_ref()?)))
    }

    /// The `partition` settings for a target in priority order, each with whether it is optional. A setting in a
    /// section with wildcards is optional: it applies only if the target has the column.
    pub(crate) fn partitions(
        &self,
        source: &QualifiedName,
        sink: &QualifiedName,
        case: NameCase,
    ) -> Vec<(Partition, bool)> {
        let sections = self.layout_sections(source, sink, case).into_iter();
        sections.filter_map(|(pattern, settings)| Some((settings.partition.clone()?, !pattern.is_exact()))).collect()
    }

    /// Returns the layout for creating this target's table, except for the parts that depend on its columns.
    ///
    /// Each setting and each property comes from the first `[[table]]` section that sets it, else from the route, else
    /// from `[sink]`.
    pub(crate) fn layout(&self, source: &QualifiedName, sink: &QualifiedName, case: NameCase) -> TableLayout {
        let Sink::Doris(doris) = &self.sink else { return TableLayout::default() };
        let all = &self.layouts;
        let sections: Vec<&Settings> = self.layout_sections(source, sink, case).into_iter().map(|(_, s)| s).collect();
        let buckets = sections.iter().find_map(|s| s.buckets);
        let computes_buckets = buckets.is_none() && !all.sink_has_buckets;
        let buckets = buckets.map_or_else(|| doris.buckets.map(u32::from), |n| u32::try_from(n?).ok());
        let mut layout = TableLayout::new(doris.replication_num, buckets);
        layout.computes_buckets = computes_buckets;
        layout.distribute = sections.iter().find_map(|s| s.distribute.clone()).unwrap_or_default();
        layout.indexes = sections.iter().find_map(|s| s.indexes.clone()).unwrap_or_default();
        for property in sections.iter().flat_map(|s| &s.properties).chain(&all.sink_properties) {
            // Doris rejects replication_num together with replication_allocation.
            let is_same = |key: &String| {
                *key == property.0 || [key, &property.0].iter().all(|key| key.starts_with("replication_"))
            };
            if !layout.properties.iter().any(|(key, _)| is_same(key)) {
                layout.properties.push(property.clone());
            }
        }
        layout
    }
}
