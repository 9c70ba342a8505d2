//! Finds the public paths of each item, and chooses its name in the generated program.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::Crate;
use crate::program::lines;

/// The variant name and payload of a JSON-encoded enum.
pub(crate) fn variant(value: &Value) -> (&str, &Value) {
    match value {
        Value::String(name) => (name, &Value::Null),
        _ => value.as_object().and_then(|o| o.iter().next()).map_or(("", &Value::Null), |(k, v)| (k, v)),
    }
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Follows modules and re-exports from the root.
pub(crate) fn public(index: &Value, root: u64, name: &str) -> BTreeMap<u64, Vec<Vec<String>>> {
    let mut found = BTreeMap::new();
    walk(index, root, &[name.to_owned()], &mut found);
    for paths in found.values_mut() {
        paths.sort_by_key(|path: &Vec<String>| (path.len(), path.clone()));
        paths.dedup();
    }
    found
}

fn walk(index: &Value, module: u64, at: &[String], found: &mut BTreeMap<u64, Vec<Vec<String>>>) {
    let (kind, inner) = variant(&index[module.to_string()]["inner"]);
    for id in list(&inner[if kind == "enum" { "variants" } else { "items" }]).iter().filter_map(Value::as_u64) {
        let item = &index[id.to_string()];
        let under = |name: &Value| [at, &[text(name).to_owned()]].concat();
        match variant(&item["inner"]) {
            ("impl", _) => {}
            ("module", _) => walk(index, id, &under(&item["name"]), found),
            ("use", import) => {
                let Some(target) = import["id"].as_u64() else { continue };
                let of = variant(&index[target.to_string()]["inner"]).0;
                match import["is_glob"].as_bool() {
                    Some(true) => walk(index, target, at, found),
                    _ if of == "module" => walk(index, target, &under(&import["name"]), found),
                    _ => found.entry(target).or_default().push(under(&import["name"])),
                }
            }
            _ => found.entry(id).or_default().push(under(&item["name"])),
        }
    }
}

/// Stands for a `#[doc(hidden)]` item, which has no path in rustdoc's output. Signatures that contain one are not pinned.
pub(crate) const HIDDEN: &str = "<hidden>";

/// Names that need no import.
const PRELUDE: &[&str] = &[
    "AsRef",
    "Box",
    "Clone",
    "Copy",
    "Default",
    "DoubleEndedIterator",
    "Drop",
    "Eq",
    "ExactSizeIterator",
    "Extend",
    "Fn",
    "FnMut",
    "FnOnce",
    "From",
    "FromIterator",
    "Into",
    "IntoIterator",
    "Iterator",
    "Option",
    "Ord",
    "PartialEq",
    "PartialOrd",
    "Result",
    "Send",
    "Sized",
    "String",
    "Sync",
    "ToOwned",
    "ToString",
    "TryFrom",
    "TryInto",
    "Unpin",
    "Vec",
];

/// The imports of one program.
pub(crate) struct Names<'a> {
    crates: &'a [Crate],
    /// The imported name of each path.
    short: BTreeMap<String, String>,
    taken: BTreeSet<String>,
}

impl<'a> Names<'a> {
    pub(crate) fn new(crates: &'a [Crate]) -> Self {
        Self { crates, short: BTreeMap::new(), taken: PRELUDE.iter().map(ToString::to_string).collect() }
    }

    /// The name that the generated program uses for an item of `from`.
    pub(crate) fn of(&mut self, from: &Crate, id: &Value) -> String {
        let id = id.as_u64().unwrap_or_default();
        if let Some(paths) = from.public.get(&id) {
            return self.short(&paths[0]);
        }
        let defined: Vec<String> =
            list(&from.paths[id.to_string()]["path"]).iter().map(|part| text(part).to_owned()).collect();
        let path = self.outside(&defined);
        self.short(&path)
    }

    /// The public path of an item that another crate defines at `defined`.
    fn outside(&self, defined: &[String]) -> Vec<String> {
        let (Some(first), Some(last)) = (defined.first(), defined.last()) else { return Vec::new() };
        if let Some(ours) = self.crates.iter().find(|c| c.name == *first) {
            let id = ours.paths.as_object().into_iter().flatten().find(|(_, item)| {
                item["crate_id"] == 0 && list(&item["path"]).iter().map(text).eq(defined.iter().map(String::as_str))
            });
            let id = id.and_then(|(id, _)| id.parse().ok());
            return id.and_then(|id: u64| ours.public.get(&id)).map(|paths| paths[0].clone()).unwrap_or_default();
        }
        let path: &[&str] = match first.as_str() {
            "core" if last.starts_with("Atomic") => &["std", "sync", "atomic", last],
            // The definition path may include private modules, so keep only the top-level one.
            "alloc" | "core" | "std" => &["std", &defined[1], last],
            "bitflags" | "tokio" => &[first, &defined[1], last],
            "rustls" if last == "ResolvesClientCert" => &["rustls", "client", last],
            "clap_builder" => &["clap", last],
            "futures_core" => &["futures_util", last],
            "serde_core" => &["serde", last],
            other => &[other, last],
        };
        path.iter().map(ToString::to_string).collect()
    }

    pub(crate) fn short(&mut self, path: &[String]) -> String {
        let Some(last) = path.last().cloned() else { return HIDDEN.to_owned() };
        let of_std =
            path.first().is_some_and(|first| first == "std") && path.get(1).is_none_or(|m| m != "fmt" && m != "io");
        if of_std && PRELUDE.contains(&last.as_str()) {
            return last;
        }
        let whole = path.join("::");
        if let Some(short) = self.short.get(&whole) {
            return short.clone();
        }
        let mut short = last;
        for part in path.iter().rev().skip(1) {
            if !self.taken.contains(&short) {
                break;
            }
            short = format!("{part}_{short}");
        }
        self.taken.insert(short.clone());
        self.short.insert(whole, short.clone());
        short
    }

    /// The `use` statements for all names used so far.
    pub(crate) fn imports(&self) -> String {
        let mut modules: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (path, short) in &self.short {
            let (module, name) = path.rsplit_once("::").unwrap_or_default();
            let name = if name == short { short.clone() } else { format!("{name} as {short}") };
            modules.entry(module.to_owned()).or_default().push(name);
        }
        lines(&modules)
    }
}
