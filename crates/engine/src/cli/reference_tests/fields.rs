//! Compares the JSON fields and values in the reference with samples of each command's output.

use millstream_doris_sink::Mode;
use serde_json::{Value, json};

use super::{code_spans, page};
use crate::cli::run::Ended;
use crate::cli::{check, verify};
use crate::control::protocol::Reply;
use crate::delivery::TargetOffset;
use crate::metrics::{Quarantined, Report};
use crate::name::QualifiedName;
use crate::planner::prediction::{Action, Predictions};
use crate::preflight::Refused;
use crate::status::bottleneck::Resource;
use crate::status::{Overview, Phase, Role, Side};
use crate::verify::report::{Finding, Kind, Options, OtherRows, Outcome, Point, Stage, TargetReport};
use crate::verify::state::Sweep;

/// The part of `text` after `start`, up to the next `end`.
#[track_caller]
fn between<'t>(text: &'t str, start: &str, end: &str) -> &'t str {
    let Some((_, rest)) = text.split_once(start) else { panic!("the reference no longer contains {start:?}") };
    rest.split_once(end).map_or(rest, |(part, _)| part)
}

/// The values at a path such as `tables[].state`. An array stands for its elements.
fn values_at<'v>(objects: impl IntoIterator<Item = &'v Value>, path: &str) -> Vec<&'v Value> {
    let mut values = Vec::from_iter(objects);
    for key in path.split('.') {
        let mut next = Vec::new();
        for value in values.iter().filter_map(|value| value.get(key.trim_end_matches("[]"))) {
            next.push(value);
            next.extend(value.as_array().into_iter().flatten());
        }
        values = next;
    }
    values
}

/// The names in `text` that are neither a field of `values`, nor a string that they or their fields hold. A field that
/// `text` has named counts as one of the `values` from there on.
fn unknown_names<'t>(mut values: Vec<&Value>, text: &'t str) -> Vec<&'t str> {
    let mut unknown = Vec::new();
    for name in code_spans(text) {
        let fields = values_at(values.iter().copied(), name);
        let holds =
            |value: &&Value| *value == name || value.as_object().is_some_and(|it| it.values().any(|it| it == name));
        if fields.is_empty() && !values.iter().any(holds) {
            unknown.push(name);
        }
        values.extend(fields);
    }
    unknown
}

/// The names in a table of fields that no sample has. The first column has paths, and the second their parts and values.
fn unknown_in_table<'t>(samples: &[Value], table: &'t str) -> Vec<&'t str> {
    let rows = Vec::from_iter(table.lines().filter(|line| line.starts_with("| `")));
    assert!(!rows.is_empty(), "{table}");

    let mut unknown = Vec::new();
    for row in rows {
        let (paths, meaning) = row.split_once(" | ").unwrap();
        unknown.extend(code_spans(paths).filter(|path| values_at(samples, path).is_empty()));

        let values = code_spans(paths).flat_map(|path| values_at(samples, path));
        let names = unknown_names(values.collect(), meaning).into_iter();
        unknown.extend(names.filter(|name| code_spans(paths).all(|path| path != *name)));
    }
    unknown
}

/// Fails if a name is unknown, except for `other_words`, such as settings and commands.
#[track_caller]
fn assert_known(mut unknown: Vec<&str>, other_words: &[&str]) {
    unknown.retain(|name| !other_words.contains(name));
    assert_eq!(unknown, [""; 0], "the reference names fields or values that the output lacks");
}

/// A status with every field, and variants of it with the other values of its enums.
fn status_samples() -> Vec<Value> {
    let reply = serde_json::from_str(include_str!("../../control/overview_reply.json")).unwrap();
    let Reply::Overview(full) = reply else { panic!("{reply:?}") };
    let mut overviews = vec![Overview::default()];

    for state in [Phase::Starting, Phase::Standby, Phase::Waiting, Phase::Running, Phase::Paused, Phase::Stopping] {
        overviews.push(Overview { state, ..Overview::default() });
    }
    for (_, role) in Role::ALL {
        let mut overview = Overview::default();
        overview.ownership.role = Some(role);
        overviews.push(overview);
    }
    for resource in [Resource::Source, Resource::Cpu, Resource::Disk, Resource::Doris] {
        let mut overview = (*full).clone();
        overview.detail.bottleneck.as_mut().unwrap().resource = resource;
        overviews.push(overview);
    }

    let mut joined = (*full).clone();
    joined.events.iter_mut().for_each(|event| event.other_tables.push(String::new()));
    overviews.push(joined);

    overviews.iter().map(|overview| serde_json::from_str(&overview.json().unwrap()).unwrap()).collect()
}

#[test]
fn every_documented_field_of_status_exists() {
    let page = page("status.md");
    let samples = status_samples();

    let table = between(&page, "## Fields of `status --json`", "\n## ");
    let others = [
        "applied",
        "commit",
        "status",
        "verify",
        "log_values",
        "snapshot_where",
        "state.url",
        "durable",
        "null",
        "-c FILE",
    ];
    assert_known(unknown_in_table(&samples, table), &others);

    let of_a_delayed_table = between(&page, "`--json` adds ", "|");
    assert_known(unknown_names(values_at(&samples, "tables"), of_a_delayed_table), &[]);
}

#[test]
fn every_documented_field_of_check_exists() {
    let page = page("commands.md");
    let refusals = [Refused::by("a problem".to_owned()), Refused::by_outage(Side::Doris, "an outage".to_owned())];
    let mut results = Vec::from(refusals.map(|refused| check::as_json(&Err(refused))));
    results.push(check::invalid_file("a mistake"));
    assert_known(unknown_names(results.iter().collect(), between(&page, "`--json` prints ", "Each target")), &[]);

    let mut targets = Vec::new();
    for action in [
        Action::Unchanged,
        Action::Created,
        Action::Altered,
        Action::ReadAgain,
        Action::Released,
        Action::Retried,
        Action::Rejected,
    ] {
        let mut predictions = Predictions::default();
        predictions.set((QualifiedName::new("shop", "a"), QualifiedName::new("ods", "a")), action, None);
        targets.extend(predictions.all().map(|prediction| json!(prediction)));
    }
    assert_known(unknown_names(targets.iter().collect(), between(&page, "Each target", "\n\n")), &[]);
}

#[test]
fn every_documented_field_of_run_exists() {
    let quarantined = Quarantined::new(String::new(), String::new(), &TargetOffset::default(), String::new());
    let mut report = Report { quarantined: vec![quarantined], ..Report::default() };
    report.followed();
    report.filtered(1);
    let sample = json!(Ended { report: &report, not_followed: Vec::new() });

    let page = page("commands.md");
    let table = between(between(&page, "## `run`", "\n## "), "| Field |", "\n\n");
    assert_known(unknown_in_table(&[sample], table), &[]);
}

/// The lines of a verification that has every result and every kind of difference.
fn verify_samples() -> Vec<Value> {
    let finding = |kind| Finding {
        bytes: Vec::new(),
        condition: String::new(),
        key: Vec::new(),
        kind,
        rows_expected: 1,
        rows_found: 1,
        values: Vec::new(),
        sequence: None,
        foreign: false,
        position: String::new(),
        repaired: false,
    };
    let point = Some(Point::default());
    let done = Outcome { stage: Stage::Done, from: point.clone(), to: point, ..Outcome::default() };
    let findings = [Kind::Missing, Kind::Extra, Kind::Doubled, Kind::Changed].map(finding).to_vec();
    let outcomes = [
        Outcome { findings, ..done.clone() },
        Outcome { skipped: Some(String::new()), ..done.clone() },
        Outcome { stage: Stage::Refused(String::new()), ..done.clone() },
        Outcome { stage: Stage::Open, ..done.clone() },
        done,
    ];

    let mode = Mode::Upsert;
    let targets = outcomes.map(|outcome| TargetReport { table: String::new(), target: String::new(), mode, outcome });
    let mut sweep = Sweep::new(Options::default(), targets.to_vec());
    sweep.other_rows.push(OtherRows::default());

    let shows_values = true;
    verify::json::lines(&sweep, shows_values).iter().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn every_documented_field_of_verify_exists() {
    let page = page("commands.md");
    let mut lines = verify_samples();
    let other_rows = lines.pop().unwrap();
    let (targets, differences): (Vec<_>, Vec<_>) = lines.into_iter().partition(|line| line.get("result").is_some());

    let table = between(&page, "| Field of a target |", "\n\n");
    let fates = include_str!("../../verify/fate.rs").split('"').skip(1).step_by(2);
    assert_known(unknown_in_table(&targets, table), &Vec::from_iter(fates.chain(["status --json", "null"])));
    let table = between(&page, "| Field of a difference |", "\n\n");
    assert_known(unknown_in_table(&differences, table), &["--show-values"]);
    assert_known(unknown_names(vec![&other_rows], between(&page, "a last line has ", "\n\n")), &[]);
}

#[test]
fn unknown_fields_and_values_are_found() {
    let samples = [json!({"lag": 1, "tables": [{"state": "live", "delayed": {"reason": "slow"}}]})];
    for (row, want) in [
        ("| `lag`, `tables[]` | `state` is `live`, and `delayed` has a `reason` |", &[][..]),
        ("| `age`, `tables[].lag` | |", &["age", "tables[].lag"]),
        ("| `tables[]` | `reason`, `lag`, `state`, `dead` |", &["reason", "lag", "dead"]),
    ] {
        assert_eq!(unknown_in_table(&samples, row), want);
    }
}
