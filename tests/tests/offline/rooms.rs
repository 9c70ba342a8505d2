//! The engine's rooms: imports run downwards, and no files import each other in a circle. (A file and those in its folder are one
//! thing.)
#![allow(clippy::string_slice, reason = "every place was found in the text")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use millstream_tests::paths::repo_root;

/// From the command line down to what imports nothing.
const ROOMS: &[&str] = &[
    "cli",
    "cost",
    "selftest",
    "pipeline",
    "verify",
    "dispatch",
    "preflight",
    "cascades",
    "standby",
    "source",
    "sink",
    "snapshot",
    "http",
    "control",
    "status",
    "topology",
    "failpoint",
    "metrics",
    "random",
    "error",
    "reason",
    "connect",
    "checkpoint",
    "schema",
    "config",
    "expr",
    "merge",
    "delivery",
    "offset",
    "key",
    "mutants",
    "slots",
    "text",
];

/// Files by their modules.
type Files = BTreeMap<String, String>;

/// Reads every module, without comments and without the tests at the end of files.
fn read(folder: &Path, module: &str, files: &mut Files) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let inner = if module.is_empty() { name.clone() } else { format!("{module}::{name}") };
        if path.is_dir() {
            read(&path, &inner, files);
        } else if name != "main" && name != "lib" && !name.contains("tests") {
            let text = std::fs::read_to_string(&path).unwrap();
            let code = text.split("\n#[cfg(test)]\nmod ").next().unwrap();
            let code = code.lines().map(|line| line.split("//").next().unwrap()).collect::<Vec<_>>().join(" ");
            files.insert(if name == "mod" { module.to_owned() } else { inner }, code);
        }
    }
}

/// `a::{b, c::d}` as `a::b` and `a::c::d`.
fn paths(tree: &str) -> Vec<String> {
    let tree = tree.trim();
    let Some((head, rest)) = tree.split_once('{') else {
        return vec![tree.split(" as ").next().unwrap().trim_end_matches("::self").to_owned()];
    };
    let (mut depth, mut part, mut out) = (0, String::new(), Vec::new());
    for c in rest.trim_end().strip_suffix('}').unwrap_or(rest).chars().chain([',']) {
        depth += i32::from(c == '{') - i32::from(c == '}');
        if c == ',' && depth == 0 {
            if !part.trim().is_empty() {
                out.extend(paths(&format!("{head}{}", part.trim())));
            }
            part.clear();
        } else {
            part.push(c);
        }
    }
    out
}

/// What a module imports: paths from the crate's root. Those that it exports again are apart.
fn imports(code: &str) -> (Vec<String>, Vec<String>) {
    let (mut used, mut shown) = (Vec::new(), Vec::new());
    let mut rest = code;
    while let Some(at) = rest.find("use ").into_iter().chain(rest.find("crate::")).min() {
        let public = rest[..at].trim_end().ends_with("pub") || rest[..at].trim_end().ends_with("pub(crate)");
        rest = &rest[at..];
        let end = if let Some(tree) = rest.strip_prefix("use ") {
            let end = tree.find(';').unwrap_or(tree.len());
            if public { &mut shown } else { &mut used }.extend(paths(&tree[..end]));
            end + 4
        } else {
            let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_' && c != ':').unwrap_or(rest.len());
            used.push(rest[..end].trim_end_matches(':').to_owned());
            end
        };
        rest = &rest[end..];
    }
    (used, shown)
}

/// The file where something is made, through exports.
fn home(path: &str, files: &Files, exports: &BTreeMap<String, String>) -> Option<String> {
    let mut path = path.strip_prefix("crate::")?.to_owned();
    for _ in 0..9 {
        let parts: Vec<&str> = path.split("::").collect();
        let at = (1..=parts.len()).rev().find(|n| files.contains_key(&parts[..*n].join("::")))?;
        let module = parts[..at].join("::");
        let through = parts.get(at).and_then(|name| exports.get(&format!("{module}::{name}")));
        match through {
            Some(elsewhere) => path = elsewhere.clone(),
            None => return Some(module),
        }
    }
    None
}

/// Which files each file needs, but for its folder's.
fn graph() -> BTreeMap<String, BTreeSet<String>> {
    let mut files = Files::new();
    read(&repo_root().join("crates/engine/src"), "", &mut files);
    let all: BTreeMap<&String, _> = files.iter().map(|(module, code)| (module, imports(code))).collect();
    let mut exports = BTreeMap::new();
    for (module, (_, shown)) in &all {
        for path in shown {
            let name = path.rsplit("::").next().unwrap();
            let full = path.strip_prefix("crate::").map_or_else(|| format!("{module}::{path}"), str::to_owned);
            exports.insert(format!("{module}::{name}"), full);
        }
    }
    let is_inside = |a: &str, b: &str| a.strip_prefix(b).is_some_and(|rest| rest.starts_with("::"));
    let needs = |module: &str, used: &[String]| {
        let homes = used.iter().filter_map(|path| home(path, &files, &exports));
        homes.filter(|other| other != module && !is_inside(module, other) && !is_inside(other, module)).collect()
    };
    all.iter().map(|(module, (used, _))| ((*module).clone(), needs(module, used))).collect()
}

#[test]
fn imports_run_downwards() {
    let graph = graph();
    assert!(
        graph.len() > 150 && graph.values().map(BTreeSet::len).sum::<usize>() > 500,
        "the files were not understood"
    );
    let floor = |module: &str| {
        let room = module.split("::").next().unwrap();
        ROOMS.iter().position(|r| *r == room).unwrap_or_else(|| panic!("{room} has no place among the rooms"))
    };
    let up: Vec<_> = graph
        .iter()
        .flat_map(|(from, to)| to.iter().map(move |to| (from, to)))
        .filter(|(from, to)| floor(from) > floor(to))
        .collect();
    assert!(up.is_empty(), "{up:#?}");
}

#[test]
fn no_files_go_round_in_a_circle() {
    let mut graph = graph();
    // What needs nothing that is left is in no circle.
    loop {
        let free: Vec<String> = graph.iter().filter(|(_, to)| to.is_empty()).map(|(m, _)| m.clone()).collect();
        if free.is_empty() {
            break;
        }
        free.iter().for_each(|module| drop(graph.remove(module)));
        graph.values_mut().for_each(|to| to.retain(|module| !free.contains(module)));
    }
    assert!(graph.is_empty(), "{graph:#?}");
}

#[test]
fn paths_are_read() {
    assert_eq!(
        paths("crate::a::{self, b as c, d::{E, F}}"),
        ["crate::a", "crate::a::b", "crate::a::d::E", "crate::a::d::F"]
    );
    let (used, shown) = imports("pub use a::B; use crate::c::D; fn f() { crate::e::g() }");
    assert_eq!((used, shown), (vec!["crate::c::D".to_owned(), "crate::e::g".to_owned()], vec!["a::B".to_owned()]));
}
