//! Formats the results of a verification as JSON Lines: one line for each target, then one for each of its differences.
//! A last line for each merged table accounts for the rows of other shards.

use serde_json::{Value, json};

use crate::verify::fate;
use crate::verify::report::{Finding, Point, Stage, TargetReport};
use crate::verify::state::Sweep;

pub(in crate::cli) fn lines(sweep: &Sweep, show_values: bool) -> Vec<String> {
    let mut lines = Vec::new();
    for report in &sweep.targets {
        lines.push(target(sweep, report).to_string());
        lines.extend(report.outcome.findings.iter().map(|found| difference(report, found, show_values).to_string()));
    }
    lines.extend(sweep.other_rows.iter().map(|rows| json!(rows).to_string()));
    lines
}

fn target(sweep: &Sweep, report: &TargetReport) -> Value {
    let TargetReport { table, target, mode, outcome } = report;
    let (result, reason) = match &outcome.stage {
        Stage::Done if outcome.skipped.is_some() => ("skipped", outcome.skipped.as_ref()),
        Stage::Done => ("equal", None),
        Stage::Open => ("unfinished", None),
        Stage::Unfinished(reason) => ("unfinished", Some(reason)),
        Stage::Refused(reason) => ("refused", Some(reason)),
    };
    let point = |point: &Point| json!({"position": point.position, "time": point.utc()});
    let left_out = outcome.columns_left_out.iter().map(|(column, reason)| json!({"column": column, "reason": reason}));
    json!({
        "table": table,
        "target": target,
        "mode": mode,
        "result": if outcome.findings.is_empty() && !outcome.schema_differs { result } else { "different" },
        "reason": reason,
        "fate": fate::of(sweep, report).map(|(fate, _)| fate),
        "schema_differs": outcome.schema_differs,
        "gap": outcome.gap,
        "sample_percent": sweep.options.sample.map(|share| f64::from(share) / 10_000.0),
        "rows": outcome.rows(),
        "cells": outcome.cells,
        "equal": outcome.tally.equal,
        "differ": outcome.differing(),
        "repaired": outcome.repaired(),
        "not_repaired": outcome.not_repaired,
        "recounted": outcome.tally.recounted,
        "bad_values": outcome.bad_values,
        "omitted": outcome.tally.omitted,
        "kept": outcome.tally.kept,
        "cannot_see": outcome.cannot_see,
        "only_counted": outcome.only_counted,
        "not_compared": outcome.not_compared,
        "from": outcome.from.as_ref().map(point),
        "to": outcome.to.as_ref().map(point),
        "columns_left_out": Value::from_iter(left_out),
    })
}

fn difference(report: &TargetReport, found: &Finding, show_values: bool) -> Value {
    json!({
        "table": report.table,
        "target": report.target,
        "key": Value::from_iter(found.key.iter().cloned()),
        "kind": found.kind,
        "rows_expected": found.rows_expected,
        "rows_found": found.rows_found,
        "columns": Value::from_iter(found.values.iter().map(|values| values.column.as_str())),
        "values": show_values.then_some(&found.values),
        // A string, because many JSON parsers would round a number this large.
        "sequence": found.sequence.map(|seq| seq.to_string()),
        "foreign": found.foreign,
        "position": found.position,
        "repaired": found.repaired,
    })
}
