//! Merges the programs of several releases into one. Each release gets a module with the uses that no earlier release has,
//! so pinning another release only appends to the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::program::{HEADER, lines};

/// Merges the programs of one crate, given as commit and text, oldest first.
pub(crate) fn merge(releases: &[(String, String)]) -> String {
    let (mut out, mut pinned) = (HEADER.to_owned(), BTreeSet::new());
    for (commit, program) in releases {
        out += &format!("\nmod since_{commit} {{\nuse super::is;\n{}}}\n", additions(program, &mut pinned));
    }
    out
}

/// The part of `program` that is not in `pinned` yet. `pinned` holds paths, and declarations with their names resolved.
fn additions(program: &str, pinned: &mut BTreeSet<String>) -> String {
    let parts = program.strip_prefix(HEADER).and_then(|rest| rest.split_once("\n\n"));
    let (imports, blocks) = parts.expect("a generated program");
    let imports: Vec<Import<'_>> = imports.lines().flat_map(Import::parse_line).collect();
    let paths = imports.iter().filter(|import| import.name != "_").map(|import| (import.name, &*import.path)).collect();

    let mut code = String::new();
    for block in blocks.split_terminator("\n};\n") {
        let (title, body) = block.split_once('\n').unwrap_or((block, ""));
        let mut added = declarations(body);
        added.retain(|declaration| pinned.insert(resolve(declaration, &paths)));
        if !added.is_empty() {
            code += &format!("{title}\n{}}};\n", added.concat());
        }
    }

    let used: BTreeSet<&str> = tokens(&code).filter(|token| paths.contains_key(token)).collect();
    let mut modules: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for import in &imports {
        if pinned.insert(import.path.clone()) || used.contains(import.name) {
            modules.entry(import.module.to_owned()).or_default().push(import.entry.to_owned());
        }
    }
    format!("{}\n{code}", lines(&modules))
}

/// One entry of a `use module::{…};` line.
struct Import<'a> {
    module: &'a str,
    /// `Item` or `Item as name`.
    entry: &'a str,
    name: &'a str,
    path: String,
}

impl<'a> Import<'a> {
    fn parse_line(line: &'a str) -> impl Iterator<Item = Self> {
        let parts = line.strip_prefix("use ").and_then(|rest| rest.strip_suffix("};")?.split_once("::{"));
        let (module, entries) = parts.expect("a generated import");
        entries.split(", ").map(move |entry| {
            let (item, name) = entry.split_once(" as ").unwrap_or((entry, entry));
            Self { module, entry, name, path: format!("{module}::{item}") }
        })
    }
}

/// Splits a block into the parts that compile on their own. A `match` or an `impl` stays whole, because it also checks that
/// no variant or required method was added.
fn declarations(body: &str) -> Vec<String> {
    let (mut all, mut current) = (Vec::new(), String::new());
    for line in body.lines() {
        current += &format!("{line}\n");
        let precedes_impl = line.starts_with("#[") || line.starts_with("struct ");
        if !precedes_impl && current.matches('{').count() == current.matches('}').count() {
            all.push(std::mem::take(&mut current));
        }
    }
    assert!(current.is_empty(), "an incomplete declaration: {current}");
    all
}

/// Replaces imported names with their paths: the same name can mean different items in two releases.
fn resolve(code: &str, paths: &BTreeMap<&str, &str>) -> String {
    let mut out = String::new();
    for token in tokens(code) {
        let path = paths.get(token).filter(|_| !out.ends_with("::"));
        out += path.unwrap_or(&token);
    }
    out
}

/// Splits code into identifiers and the text between them.
fn tokens(mut code: &str) -> impl Iterator<Item = &str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    std::iter::from_fn(move || {
        let first = code.chars().next()?;
        let (token, rest) = code.split_at(code.find(|c| is_word(c) != is_word(first)).unwrap_or(code.len()));
        code = rest;
        Some(token)
    })
}
