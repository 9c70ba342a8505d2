//! Parses the list of known failures, and matches patterns.
//!
//! A pattern has the form `condition/event/kind`. Each part lists alternatives, separated by commas, in which `*` matches any text.
//! An alternative that starts with `!` excludes what it matches.

use super::cell::Combination;

/// A line of a list: a pattern, then a remark.
pub(super) struct Entry {
    pub(super) pattern: &'static str,
    pub(super) remark: &'static str,
}

fn entries(list: &'static str) -> Vec<Entry> {
    let lines = list.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let parts = lines.map(|line| line.split_once(' ').unwrap_or((line, "")));
    parts.map(|(pattern, remark)| Entry { pattern, remark: remark.trim() }).collect()
}

pub(super) fn known_failures() -> Vec<Entry> {
    entries(include_str!("known_failures.txt"))
}

pub(super) fn matches(pattern: &str, name: &str) -> bool {
    let part_matches = |(alternatives, part): (&str, &str)| {
        let (excluded, included): (Vec<_>, Vec<_>) = alternatives.split(',').partition(|it| it.starts_with('!'));
        (included.is_empty() || included.iter().any(|it| glob(it, part)))
            && !excluded.iter().any(|it| glob(it.trim_start_matches('!'), part))
    };
    pattern.split('/').zip(name.split('/')).all(part_matches)
}

fn glob(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    text.strip_prefix(start).is_some_and(|text| (0..=text.len()).any(|at| glob(rest, text.split_at(at).1)))
}

#[test]
fn a_pattern_selects_by_each_part() {
    for (pattern, is_selected) in [
        ("live/swap/mask+shard", true),
        ("live", true),
        ("stopped,live/s*p/*shard*", true),
        ("!purged/*/*shard*,!history*", true),
        ("live/swap/shard", false),
        ("*/*/*shard*,!mask*", false),
        ("!live", false),
    ] {
        assert_eq!(matches(pattern, "live/swap/mask+shard"), is_selected, "{pattern}");
    }
}

#[test]
fn every_entry_selects_a_cell_and_every_known_failure_has_a_reason() {
    let names = Vec::from_iter(Combination::all().iter().map(ToString::to_string));
    for Entry { pattern, .. } in known_failures() {
        assert!(names.iter().any(|name| matches(pattern, name)), "{pattern} selects no cell");
    }
    for Entry { pattern, remark } in known_failures() {
        assert!(!remark.is_empty(), "{pattern} has no reason");
    }
}
