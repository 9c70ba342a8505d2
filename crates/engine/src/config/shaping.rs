//! The part of the configuration that determines what targets contain, in the form that the state keeps.
//!
//! The state keeps these settings once for the pipeline, and not a copy for each target. At startup, the stored
//! settings and the current ones are resolved against the same stored schemas, and the results are compared. Schema
//! changes and new tables therefore need not update anything, and thousands of tables cost one small write.

use millstream_doris_sink::internal::Zone;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Config;
use super::error::Problems;
use super::expand::{Context, expand};
use super::file::{self, RawConfig};
use super::name_case::NameCase;
use super::pattern::Pattern;
use super::section::Reading;
use super::values::TIMESTAMP_KEYS;
use crate::expr;

/// The keys of `[sink]`, `[[table]]` and `[[route]]` that are stored in the state, as the file has them. The
/// time zone is stored even if it is the default.
const SINK_KEYS: [&str; 3] = ["binary", "types", TIMESTAMP_KEYS];
const SECTION_KEYS: [&str; 11] = [
    "include",
    "inherit",
    "partition",
    "binary",
    "types",
    TIMESTAMP_KEYS,
    "rename",
    "filter",
    "keep_deleted",
    "load_time",
    "columns",
];
const EXPRESSION_KEYS: [&str; 3] = ["filter", "keep_deleted", "columns"];
/// The keys that say what a section applies to.
const SCOPE_KEYS: [&str; 3] = ["match", "regex", "to"];

/// The settings that determine what targets contain, normalized so that spelling does not affect equality. The default
/// value means that tables are copied unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Shaping {
    sink: Map<String, Value>,
    tables: Vec<Map<String, Value>>,
    routes: Vec<Map<String, Value>>,
    /// The `exclude` of each `[[table]]` section that has one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    excludes: Vec<Map<String, Value>>,
    /// The fingerprint of the time zone's rules, which change with the built-in zone data. `None` for UTC.
    pub(crate) zone: Option<String>,
    /// The fingerprint of the hash key, if an expression uses it. The key itself is never stored.
    pub(crate) hash_key: Option<String>,
}

/// The canonical form of an expression, unless its added parentheses would exceed the parser's depth limit.
fn canonical(text: String) -> String {
    let canonical = expr::parse(&text).map(|expression| expression.canonical(&str::to_lowercase));
    canonical.ok().filter(|canonical| expr::parse(canonical).is_ok()).unwrap_or(text)
}

/// A value with its variables expanded, so that reading it again needs no environment.
fn expanded(value: &toml::Value, r: &Reading<'_>, is_expression: bool) -> Value {
    match value {
        toml::Value::String(text) => {
            let text = expand(text, Context::Plain, r.env).unwrap_or_default();
            let text = if is_expression { canonical(text) } else { text };
            text.replace("${", "$${").into()
        }
        toml::Value::Table(table) => {
            table.iter().map(|(key, value)| (key.clone(), expanded(value, r, is_expression))).collect()
        }
        other => serde_json::to_value(other).unwrap_or_default(),
    }
}

fn pick(section: &toml::Value, keys: &[&str], r: &Reading<'_>) -> Map<String, Value> {
    keys.iter()
        .filter_map(|key| Some(((*key).to_owned(), expanded(section.get(key)?, r, EXPRESSION_KEYS.contains(key)))))
        .collect()
}

impl Shaping {
    /// Extracts the settings from the parsed `file`. `typed` is the result of reading that file, which has already
    /// reported any errors.
    pub(super) fn of(file: &toml::Table, typed: &RawConfig, r: &Reading<'_>) -> Self {
        let mut shaping = Self::of_sections(file, r);
        shaping.hash_key = typed.shapes.hash_fingerprint();

        shaping.sink = file.get("sink").map(|sink| pick(sink, &SINK_KEYS, r)).unwrap_or_default();
        shaping.sink.retain(|key, value| key != "binary" || value != "hex");
        shaping.set_zone(typed.values.zone.as_ref());
        shaping
    }

    pub(super) fn set_zone(&mut self, zone: Option<&Zone>) {
        let zone = zone.filter(|zone| !zone.is_utc());
        self.sink.remove("time_zone");
        self.sink.extend(zone.map(|zone| ("time_zone".to_owned(), zone.to_string().into())));
        self.zone = zone.map(Zone::fingerprint);
    }

    fn copy_of_sink(&mut self, key: &str, from: &Self) {
        self.sink.remove(key);
        self.sink.extend(from.sink.get(key).map(|value| (key.to_owned(), value.clone())));
    }

    /// Copies the time zone from the `present` settings, so that it counts as unchanged.
    pub(crate) fn adopt_zone(&mut self, present: &Self) {
        self.copy_of_sink("time_zone", present);
        self.zone.clone_from(&present.zone);
    }

    /// The same for `sink.binary`.
    pub(crate) fn adopt_binary(&mut self, present: &Self) {
        self.copy_of_sink("binary", present);
    }

    /// Whether `[sink]` chooses the form of this entry of `types`.
    pub(crate) fn chooses(&self, name: &str) -> bool {
        let types = self.sink.get("types").and_then(Value::as_object).into_iter().flat_map(Map::keys);
        types.chain(self.sink.keys()).any(|key| key.eq_ignore_ascii_case(name))
    }

    /// Extracts only the settings of `[[table]]` and `[[route]]`, which need no secret.
    pub(super) fn of_sections(file: &toml::Table, r: &Reading<'_>) -> Self {
        let sections = |name: &str, keys: &[&str]| {
            let all = file.get(name).and_then(toml::Value::as_array).into_iter().flatten();
            let settings = all.map(|section| (pick(section, keys, r), pick(section, &SCOPE_KEYS, r)));
            settings
                .filter(|(own, _)| !own.is_empty())
                .map(|(own, scope)| own.into_iter().chain(scope).collect())
                .collect()
        };
        Self {
            tables: sections("table", &SECTION_KEYS),
            routes: sections("route", &SECTION_KEYS),
            excludes: sections("table", &["exclude"]),
            ..Self::default()
        }
    }

    pub(crate) fn has_expressions(&self) -> bool {
        self.tables
            .iter()
            .chain(&self.routes)
            .any(|section| EXPRESSION_KEYS.iter().any(|key| section.contains_key(*key)))
    }

    /// Copies `exclude` from the `present` settings if none is stored, so that it counts as unchanged.
    pub(crate) fn complete(&mut self, present: &Self) {
        if self.excludes.is_empty() {
            self.excludes.clone_from(&present.excludes);
        }
    }

    /// Returns the settings that apply to this source table, except for `exclude`.
    pub(crate) fn of_table(&self, database: &str, table: &str, case: NameCase) -> Self {
        let applies = |section: &&Map<String, Value>| {
            let pattern = section.get("match").and_then(|pattern| Pattern::parse(pattern.as_str()?).ok());
            let pattern = pattern.or_else(|| Pattern::regex(section.get("regex")?.as_str()?).ok());
            pattern.is_none_or(|pattern| pattern.applies_to(database, table, case))
        };
        let [tables, routes] = [&self.tables, &self.routes].map(|all| all.iter().filter(applies).cloned().collect());
        Self { tables, routes, excludes: Vec::new(), ..self.clone() }
    }
}

impl Config {
    pub(crate) const fn shaping(&self) -> &Shaping {
        &self.shaping
    }

    /// This configuration with other shape settings. It is for planning only, and must not be used to write rows.
    ///
    /// # Errors
    /// The settings are invalid.
    pub(crate) fn with_shaping(&self, shaping: &Shaping) -> Result<Self, String> {
        let mut sink = shaping.sink.clone();
        let kind = if matches!(self.sink, super::Sink::Doris(_)) { "doris" } else { "jsonl" };
        sink.insert("type".to_owned(), kind.into());
        // The fingerprint stands in for the hash key, which is not stored. Planning only compares fingerprints.
        sink.extend(shaping.hash_key.clone().map(|fingerprint| ("hash_key".to_owned(), fingerprint.into())));
        let tables = [&shaping.tables[..], &shaping.excludes].concat();
        let content = serde_json::json!({ "sink": sink, "table": tables, "route": shaping.routes });
        let mut r = Reading { env: &|_| None, problems: Problems::default() };
        let stored = file::read(&mut r, serde_json::from_value(content).map_err(|e| e.to_string())?);
        if let Some(problem) = r.problems.into_vec().first() {
            return Err(format!("{}: {}", problem.key, problem.message));
        }

        let mut config = self.clone();
        let rules = &mut config.table_rules.sections;
        rules.iter_mut().for_each(|rule| rule.exclude = None);
        rules.extend(stored.tables.into_iter().filter(|rule| rule.exclude.is_some()));

        config.values = stored.values;
        config.values.zero_dates = self.values.zero_dates;
        config.values.old_forms.clone_from(&self.values.old_forms);
        config.values.zone.get_or_insert_default();
        config.values.has_zone_key = true;
        if let (super::Sink::Doris(doris), file::Sink::Doris(stored)) = (&mut config.sink, &stored.sink) {
            doris.binary = stored.binary.unwrap_or_default();
        }
        config.shapes = stored.shapes;
        config.shapes.collators = self.shapes.collators.clone();
        config.layouts = stored.layouts;
        config.shaping = shaping.clone();
        Ok(config)
    }
}
