//! Summarizes the test results, and compares them with the list of known failures.

use std::collections::{BTreeMap, BTreeSet};

use super::batch::Verdict;
use super::cell::Combination;
use super::lists::{self, Entry};

/// The test cases that needed manual intervention after their event, by cause. That includes all that were still
/// quarantined.
pub(super) fn interventions(verdicts: &[Verdict]) -> String {
    let mut causes: BTreeMap<&str, (usize, BTreeSet<&str>)> = BTreeMap::new();
    for verdict in verdicts {
        for cause in BTreeSet::from_iter(&verdict.interventions) {
            let (count, events) = causes.entry(cause).or_default();
            *count += 1;
            events.insert(verdict.combination.event.name);
        }
    }
    let total = verdicts.iter().filter(|verdict| !verdict.interventions.is_empty()).count();
    let line = |(cause, (count, events)): (&str, (usize, BTreeSet<&str>))| {
        let events =
            if events.len() > 8 { format!("{} events", events.len()) } else { Vec::from_iter(events).join(", ") };
        format!("\n  {count} x {cause} ({events})")
    };
    format!("{total} cell(s) needed a person{}", causes.into_iter().map(line).collect::<String>())
}

/// The failures that are not listed, and the entries whose test cases were all run and have all passed.
pub(super) fn surprises(verdicts: &[Verdict], known: &[Entry]) -> Vec<String> {
    let failed = verdicts.iter().filter_map(|it| Some((it.combination.to_string(), it.failure.as_ref()?)));
    let unlisted = failed.filter(|(name, _)| !known.iter().any(|entry| lists::matches(entry.pattern, name)));
    let mut surprises = Vec::from_iter(unlisted.map(|(name, failure)| format!("{name}: {failure}")));

    let passed =
        BTreeSet::from_iter(verdicts.iter().filter(|it| it.failure.is_none()).map(|it| it.combination.to_string()));
    let all = Vec::from_iter(Combination::all().iter().map(ToString::to_string));
    let is_fixed = |entry: &&Entry| {
        all.iter().filter(|name| lists::matches(entry.pattern, name)).all(|name| passed.contains(name))
    };
    surprises.extend(
        known
            .iter()
            .filter(is_fixed)
            .map(|entry| format!("{} passes: remove it from known_failures.txt", entry.pattern)),
    );
    surprises
}

#[test]
fn an_unlisted_failure_and_a_listed_success_are_both_reported() {
    let verdicts = |failure: Option<&str>| {
        let selected = Combination::all().into_iter().filter(|it| it.to_string() == "live/swap/plain");
        let failure = failure.map(str::to_owned);
        Vec::from_iter(selected.map(|combination| Verdict {
            combination,
            failure: failure.clone(),
            interventions: Vec::new(),
        }))
    };
    let listed = |pattern| [Entry { pattern, remark: "" }];
    assert_eq!(surprises(&verdicts(Some("wrong")), &listed("live/drop")), ["live/swap/plain: wrong"]);
    assert!(surprises(&verdicts(Some("wrong")), &listed("live/swap/plain")).is_empty());
    assert_eq!(surprises(&verdicts(None), &listed("live/swap/plain")).len(), 1);
    // The entry is not reported, because it also matches test cases that were not run.
    assert!(surprises(&verdicts(None), &listed("live/swap")).is_empty());
}
