//! Reads `filter`, `keep_deleted`, `rename` and `columns` of `[[table]]` and `[[route]]` sections, and finds the
//! settings that apply to one target.

use std::collections::BTreeSet;

use millstream_binlog::TableSchema;
use millstream_doris_sink::InvalidDate;
use millstream_wire::Connection;
use zeroize::Zeroizing;

use super::section::{Reading, Section};
use super::values::{self, Types};
use super::{Config, NameCase, OnInvalidDate, Pattern, Route, Sink, Target, text_file};
use crate::expr::{self, Expr, HashKey, Settings};
use crate::key::collator::Collators;
use crate::name::QualifiedName;

/// MySQL has the same limit.
const MOST_COLUMNS: usize = 4096;

/// An expression and the setting that it came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    /// The key, such as `table[0].columns.phone`.
    pub(crate) key: String,
    pub(crate) text: String,
    pub(crate) expr: Expr,
}

/// The shape settings of one section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShapeSection {
    /// The section, such as `table[0]`.
    pub(crate) path: String,
    pub(crate) pattern: Pattern,
    /// Set for a `[[route]]`, whose settings apply only to its own targets.
    route: Option<Route>,
    pub(crate) filter: Option<Rule>,
    pub(crate) keep_deleted: Option<Rule>,
    /// Whether the targets have a column with the time at which each row was loaded.
    pub(crate) load_time: Option<bool>,
    /// Pairs of source column name and target column name.
    pub(crate) rename: Vec<(String, String)>,
    pub(crate) columns: Vec<(String, Rule)>,
    /// If set, only these source columns are written to the targets.
    pub(crate) include: Option<Vec<String>>,
    /// Whether the section has `inherit = false`. Its tables then inherit no settings, such as those configured for the
    /// name that a table had before a rename.
    pub(crate) ends_inheritance: bool,
    /// The `types` setting of a route. For a `[[table]]` section, it is stored in `ValueSettings` instead.
    pub(crate) types: Types,
}

impl ShapeSection {
    pub(crate) const fn is_route(&self) -> bool {
        self.route.is_some()
    }

    /// Whether the section may filter rows, or omit or mask columns.
    pub(crate) const fn protects(&self) -> bool {
        self.filter.is_some() || self.include.is_some() || !self.columns.is_empty()
    }

    /// The names of the columns that `columns` masks or computes. A copy or a numeric cast is no mask.
    pub(super) fn hidden_columns(&self) -> impl Iterator<Item = String> {
        self.columns.iter().filter(|(name, rule)| !rule.expr.keeps_values_of(name)).map(|(name, _)| name.clone())
    }

    pub(crate) fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.filter.iter().chain(&self.keep_deleted).chain(self.columns.iter().map(|(_, rule)| rule))
    }

    /// Every name in the section that may be a source column.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let keys = self.rename.iter().map(|(name, _)| name).chain(self.columns.iter().map(|(name, _)| name));
        keys.chain(self.include.iter().flatten())
            .map(String::as_str)
            .chain(self.rules().flat_map(|rule| rule.expr.columns()))
    }
}

/// All sections that have shape settings: first `[[table]]`, then `[[route]]`, each in the order written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShapeRules {
    pub(crate) sections: Vec<ShapeSection>,
    hash_key: Option<HashKey>,
    /// Whether the hash key starts with a byte order mark. It is not stripped, as that would change existing hashes.
    pub(crate) key_has_bom: bool,
    /// Whether it starts or ends with white space, which is kept for the same reason.
    pub(crate) key_has_space: bool,
    /// Why the hash key can be guessed, if it can.
    key_weakness: Option<&'static str>,
    /// `sink.hash_version`. If the file does not set it, `None` until the state supplies the default.
    pub(crate) hash_version: Option<u8>,
    /// Whether expressions have their legacy meaning. It is set only to plan with stored settings.
    pub(crate) is_legacy: bool,
    /// Whether targets may have rows that were selected and computed by comparing text by bytes.
    pub(crate) has_bytewise_rows: bool,
    /// The source's collations, as far as they were read. All clones of the configuration share them.
    pub(crate) collators: Collators,
    is_jsonl: bool,
}

fn rule(r: &mut Reading<'_>, key: String, text: String, is_condition: bool) -> Option<Rule> {
    match expr::parse(&text).and_then(|expr| expr::check_alone(&expr, is_condition).map(|()| expr)) {
        Ok(expr) => Some(Rule { key, text, expr }),
        Err(mistake) => {
            r.problems.push_unread(&key, mistake.explain(&text));
            None
        }
    }
}

/// Why a hash key is no secret. The text completes a sentence about the key, and does not reveal it.
fn weakness(key: &str) -> Option<&'static str> {
    const PLACEHOLDER: &str = r"(?x) \A \s* ( \$[A-Za-z_][A-Za-z0-9_]* | %[A-Za-z_][A-Za-z0-9_]*% | <.*>
        | \$\(.*\) | .*(\$\{.*\}|\{\{.*\}\}).* ) \s* \z";

    if regex_lite::Regex::new(PLACEHOLDER).is_ok_and(|placeholder| placeholder.is_match(key)) {
        Some("looks like a variable or a template that was not expanded (write a variable as ${NAME})")
    } else if key.len() < 16 {
        Some("is shorter than 16 bytes")
    } else {
        None
    }
}

/// A table of strings whose keys are column names.
fn by_column(r: &mut Reading<'_>, s: &mut Section, key: &'static str) -> Vec<(String, String)> {
    let entries = s.string_entries(r, key);
    if entries.len() > MOST_COLUMNS {
        r.problems
            .push(s.key(key), format!("has more than {MOST_COLUMNS} entries, which no table can have as columns"));
        return Vec::new();
    }

    let mut seen = BTreeSet::new();
    for (name, _) in &entries {
        if !seen.insert(name.to_lowercase()) {
            r.problems.push(s.key(key), format!("lists \"{name}\" twice: column names are not case-sensitive"));
        }
    }
    entries
}

impl ShapeRules {
    /// Reads the hash settings of `[sink]`. `read_section` adds the other sections later.
    pub(super) fn read(r: &mut Reading<'_>, sink: &mut Section) -> Self {
        let from_file = sink.typed("hash_key").and_then(|typed| {
            let path =
                typed.strip_prefix("${file:")?.strip_suffix('}').filter(|path| std::path::Path::new(path).is_file())?;
            Some(text_file::exact_secret(path))
        });
        let (key, secret) = match (sink.string(r, "hash_key"), sink.path(r, "hash_key_file")) {
            // Prefer the file's exact content, because expanding `${file:…}` strips a byte order mark.
            (text, None) => ("hash_key", text.map(|text| from_file.unwrap_or(Ok(text)))),
            (None, Some(path)) => ("hash_key_file", Some(text_file::exact_secret(&path))),
            _ => ("hash_key_file", Some(Err("cannot be used together with sink.hash_key: set only one".to_owned()))),
        };
        let key_has_bom = matches!(&secret, Some(Ok(secret)) if secret.starts_with(text_file::BOM));
        let key_has_space = matches!(&secret, Some(Ok(secret)) if secret.trim() != secret);
        let key_weakness = secret.iter().flatten().find_map(|secret| weakness(secret));
        let hash_version = sink.integer(r, "hash_version", 1, 2).and_then(|version| version.try_into().ok());
        let hash_key = secret.and_then(|secret| match secret.map(Zeroizing::new) {
            Ok(secret) if !secret.is_empty() => Some(HashKey::new(secret.as_bytes())),
            failed => {
                let empty = || "is empty: use a long random secret, such as from `openssl rand -hex 32`".to_owned();
                r.problems.push(sink.key(key), failed.err().unwrap_or_else(empty));
                None
            }
        });
        Self {
            sections: Vec::new(),
            hash_key,
            key_has_bom,
            key_has_space,
            key_weakness,
            hash_version,
            is_legacy: false,
            has_bytewise_rows: false,
            collators: Collators::default(),
            is_jsonl: sink.typed("type").as_deref() == Some("jsonl"),
        }
    }

    /// Reads the keys of a `[[table]]` section, or of the section of `route`. `pattern` is `None` if it is invalid.
    pub(super) fn read_section(
        &mut self,
        r: &mut Reading<'_>,
        s: &mut Section,
        pattern: Option<&Pattern>,
        route: Option<&Route>,
    ) {
        let [filter, keep_deleted] = ["filter", "keep_deleted"].map(|key| {
            let text = s.string(r, key)?;
            rule(r, s.key(key), text, true)
        });
        let unstable = "change_time() cannot be used in a filter: whether a row belongs must depend only on the row";
        if let Some(Rule { key, text, expr }) = &filter
            && let Err(mistake) = expr.without_change_time(unstable)
        {
            r.problems.push(key, mistake.explain(text));
        }
        if keep_deleted.is_some()
            && (self.is_jsonl || route.is_some_and(|route| route.mode.is_some_and(|mode| !mode.has_unique_key())))
        {
            let message = "is only valid for upsert targets in Doris; a history keeps deleted rows anyway";
            r.problems.push(s.key("keep_deleted"), message);
        }
        let rename = by_column(r, s, "rename");
        let columns = by_column(r, s, "columns").into_iter();
        let columns = columns.filter_map(|(name, text)| {
            let rule = rule(r, s.key(&format!("columns.{name}")), text, false)?;
            Some((name, rule))
        });
        let columns: Vec<_> = columns.collect();
        let names = rename.iter().map(|(from, to)| ("rename", from, to));
        for (key, entry, name) in names.chain(columns.iter().map(|(name, _)| ("columns", name, name))) {
            if name.is_empty() || name.to_lowercase().starts_with("_ms_") {
                let message = "a column name must not be empty or start with _ms_, which is reserved for millstream";
                r.problems.push(s.key(&format!("{key}.{entry}")), message);
            }
        }
        // Recognize a route by the section's name, because `route` is `None` if the route is invalid.
        let is_route = s.key("").starts_with("route");
        if self.is_jsonl && is_route {
            s.elsewhere(r, &["types"], "is only valid with sink.type = \"doris\"");
        }
        let types = if is_route { values::types(r, s) } else { Types::new() };
        if self.is_jsonl {
            s.elsewhere(r, &["load_time"], "is only valid with sink.type = \"doris\"");
        }
        let load_time = s.boolean(r, "load_time");
        let include = s.columns(r, "include");
        let ends_inheritance = !is_route && s.boolean(r, "inherit") == Some(false);
        let Some(pattern) = pattern.cloned() else { return };
        let path = s.key("").trim_end_matches('.').to_owned();
        let section = ShapeSection {
            path,
            pattern,
            route: route.cloned(),
            filter,
            keep_deleted,
            load_time,
            rename,
            columns,
            include,
            ends_inheritance,
            types,
        };
        if self.hash_key.is_none() && !r.problems.mentions("sink.hash_key") {
            for rule in section.rules().filter(|rule| rule.expr.uses_hash()) {
                r.problems.push(&rule.key, "hash() needs a secret key: set sink.hash_key_file or sink.hash_key");
            }
        }
        if section.protects()
            || ends_inheritance
            || section.keep_deleted.is_some()
            || load_time.is_some()
            || !section.rename.is_empty()
            || !section.types.is_empty()
        {
            let first_route = self.sections.partition_point(|other| other.route.is_none());
            self.sections.insert(if route.is_some() { self.sections.len() } else { first_route }, section);
        }
    }

    /// Identifies the hash key, if an expression uses it.
    pub(super) fn hash_fingerprint(&self) -> Option<String> {
        let is_used = self.sections.iter().flat_map(ShapeSection::rules).any(|rule| rule.expr.uses_hash());
        if is_used { self.hash_key.as_ref().map(HashKey::fingerprint) } else { None }
    }

    /// Reads the collations in which expressions may compare the text of `tables`. A shape needs them before it is
    /// resolved.
    pub(crate) async fn read_collations<'t>(
        &self,
        connection: &mut Connection,
        tables: impl IntoIterator<Item = &'t TableSchema>,
    ) -> Result<(), millstream_wire::Error> {
        if !self.sections.iter().flat_map(ShapeSection::rules).any(|rule| expr::may_compare_text(&rule.expr)) {
            return Ok(());
        }
        Box::pin(self.collators.read(connection, Collators::needed(tables))).await
    }

    /// The sections whose pattern matches this source table, whichever target they apply to.
    pub(crate) fn of_table(
        &self,
        QualifiedName { database, table }: &QualifiedName,
        case: NameCase,
    ) -> Vec<&ShapeSection> {
        self.sections.iter().filter(|section| section.pattern.applies_to(database, table, case)).collect()
    }
}

impl Config {
    pub(crate) const fn shapes(&self) -> &ShapeRules {
        &self.shapes
    }

    pub(crate) fn hash_key(&self) -> Option<&HashKey> {
        self.shapes().hash_key.as_ref()
    }

    /// Says why the hash key can be guessed, if it can and an expression uses it.
    pub(crate) fn hash_key_weakness(&self) -> Option<String> {
        self.shaping().hash_key.as_ref()?;
        let why = self.shapes().key_weakness?;
        Some(format!("sink.hash_key or hash_key_file {why}, so the hashed values can be guessed"))
    }

    /// The sections for one target.
    pub(crate) fn shape_sections(
        &self,
        source: &QualifiedName,
        sink: &QualifiedName,
        case: NameCase,
    ) -> Vec<&ShapeSection> {
        let mut sections = self.shapes().of_table(source, case);
        sections.retain(|it| it.route.as_ref().is_none_or(|route| self.routes.leads(route, source, sink, case)));
        sections
    }

    /// Applies the pipeline's default if the file does not set `sink.hash_version`.
    pub(crate) fn with_default_hash_version(mut self, version: u8) -> Self {
        self.shapes.hash_version.get_or_insert(version);
        self
    }

    pub(crate) const fn with_bytewise_rows(mut self, has_bytewise_rows: bool) -> Self {
        self.shapes.has_bytewise_rows = has_bytewise_rows;
        self
    }

    /// Makes expressions evaluate as they did in the last run, by restoring its legacy mode and hash version.
    pub(crate) const fn with_semantics(mut self, is_legacy: bool, hash_version: u8) -> Self {
        self.shapes.is_legacy = is_legacy;
        self.shapes.hash_version = Some(hash_version);
        self
    }

    /// Whether any upsert target of the table has `keep_deleted`.
    pub(crate) fn keeps_deleted(&self, source: &QualifiedName, case: NameCase) -> bool {
        let QualifiedName { database, table } = source;
        let keeps = |target: &Target| self.keeps_deleted_in(target, source, case);
        !self.shapes().sections.is_empty() && self.routes.targets(database, table, case).iter().any(keeps)
    }

    pub(crate) fn keeps_deleted_in(&self, target: &Target, source: &QualifiedName, case: NameCase) -> bool {
        let sections = self.shape_sections(source, &target.name, case);
        target.mode.has_unique_key() && sections.iter().any(|section| section.keep_deleted.is_some())
    }

    /// Whether any target has `load_time`.
    pub(crate) fn has_load_times(&self) -> bool {
        self.shapes().sections.iter().any(|section| section.load_time == Some(true))
    }

    /// The settings that expressions depend on.
    pub(crate) fn expression_settings(
        &self,
        QualifiedName { database, table }: &QualifiedName,
        case: NameCase,
    ) -> Settings {
        let values = self.values().of(database, table, case);
        let invalid_date = match &self.sink {
            _ if values.zero_dates => InvalidDate::Null,
            Sink::Doris(doris) if doris.on_invalid_date == OnInvalidDate::Null => InvalidDate::Null,
            Sink::Doris(doris) if doris.on_invalid_date == OnInvalidDate::Epoch => InvalidDate::Epoch,
            _ => InvalidDate::Fail,
        };
        Settings { invalid_date, zone: values.zone, hash_key: self.shapes().hash_key.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::weakness;

    #[test]
    fn a_placeholder_or_a_short_text_is_no_key() {
        let placeholders = [
            "$MILLSTREAM_HASH_KEY",
            "%MILLSTREAM_HASH_KEY%",
            "${MILLSTREAM_HASH_KEY}",
            "$(openssl rand -hex 32)",
            "{{ .Values.hashKey | quote }}",
            "${{ secrets.HASH_KEY }}\n",
            "<your secret key goes here>",
        ];
        for key in placeholders {
            assert!(weakness(key).is_some_and(|why| why.contains("not expanded")), "{key}");
        }

        assert_eq!(weakness("fifteen letters"), Some("is shorter than 16 bytes"));
        for key in ["sixteen letters!", "$2b$12$Kq3/9xWm.7ZpLr0aTn5uE", "a<9{fk%3$x}w>7Qm1"] {
            assert_eq!(weakness(key), None, "{key}");
        }
    }
}
