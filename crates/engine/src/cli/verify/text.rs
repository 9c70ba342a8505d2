//! Formats the results of a verification as plain text.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::Mode;

use crate::checkpoint::Remedy;
use crate::cli::file;
use crate::cli::verify::Output;
use crate::status::gaps::remedy_advice;
use crate::text::some_of;
use crate::text::{count, one_line, plural, short_position, width};
use crate::verify::report::OtherRows;
use crate::verify::report::{self, Finding, Kind, MAX_FINDINGS, Options, Outcome, Stage, TargetReport};
use crate::verify::state::Sweep;
use crate::verify::{fate, files};

/// The maximum number of differences printed per target.
const LISTED: usize = 100;

pub(super) fn lines(sweep: &Sweep, output: &Output<'_>) -> Vec<String> {
    let name = |report: &TargetReport| one_line(&report.name()).into_owned();
    let columns = sweep.targets.iter().map(|report| width::of(&name(report))).max().unwrap_or(0);
    let (mut lines, summed) = equal_shards(sweep, columns);
    for report in sweep.targets.iter().filter(|report| !(summed.contains(&*report.target) && is_plainly_equal(report)))
    {
        let fate = fate::of(sweep, report).map(|(fate, why)| format!("{fate}: {why}"));
        let is_explained = fate.is_some();
        lines.push(format!("{}   {}", width::padded(&name(report), columns), fate.unwrap_or_else(|| verdict(report))));
        let findings =
            report.outcome.findings.iter().take(LISTED).map(|found| difference(report.mode, found, output.show_values));
        let sample = sweep.options.sample.map(|share| {
            format!("only a sample of {} % was compared; the other rows are not verified", f64::from(share) / 10_000.0)
        });
        let is_range = sweep.options.condition.is_some() && !is_explained;
        let range = is_range.then(|| "only the rows of --where were compared".to_owned());
        let more = findings.chain(notes(&report.outcome)).chain(sample).chain(range);
        let more = more.chain(advice(report, &sweep.options, output));
        lines.extend(more.map(|line| format!("  {line}")));
    }
    lines.extend(sweep.other_rows.iter().flat_map(other_rows));
    lines.iter().map(|line| one_line(line).into_owned()).collect()
}

fn other_rows(OtherRows { target, other_owners, unclaimed_shards, unclaimed_rows, error }: &OtherRows) -> Vec<String> {
    let owners = (!other_owners.is_empty()).then(|| {
        format!("{target} also has the rows of other pipelines; verify them there: {}", some_of(other_owners))
    });
    let unclaimed = (*unclaimed_rows > 0).then(|| {
        format!("{target} has {} of shards that no pipeline owns: {}", rows(*unclaimed_rows), some_of(unclaimed_shards))
    });
    let error = error.as_ref().map(|error| format!("{target}: the rows of other shards could not be counted: {error}"));
    [owners, unclaimed, error].into_iter().flatten().collect()
}

/// Whether a target was verified as equal, with no remarks except about columns that are not compared.
fn is_plainly_equal(TargetReport { outcome, .. }: &TargetReport) -> bool {
    outcome.stage == Stage::Done
        && outcome.findings.is_empty()
        && outcome.skipped.is_none()
        && notes(outcome).count() == outcome.columns_left_out.len()
}

/// Sums up the equal shards of each merged table that has several. Also returns the names of those tables.
fn equal_shards(sweep: &Sweep, columns: usize) -> (Vec<String>, BTreeSet<&str>) {
    let is_whole = sweep.options.sample.is_none() && sweep.options.condition.is_none();
    let mut tables: BTreeMap<&str, Vec<&Outcome>> = BTreeMap::new();
    for report in sweep.targets.iter().filter(|report| is_plainly_equal(report) && is_whole) {
        tables.entry(&report.target).or_default().push(&report.outcome);
    }
    tables.retain(|_, shards| shards.len() > 1);
    let mut lines = Vec::new();
    for (table, shards) in &tables {
        let all = shards.iter().fold(0, |sum: u64, outcome| sum.saturating_add(outcome.rows()));
        let from = shards.first().and_then(|outcome| outcome.from.as_ref());
        let from = from
            .map(|from| format!(", each verified at or after {}", short_position(&from.position)))
            .unwrap_or_default();
        let shard_count = plural(report::count(shards.len()), "shard");
        let result = if sweep.targets.iter().any(|report| report.target == *table && report.mode.is_history()) {
            format!("history intact in {shard_count}: {}", as_sent(all))
        } else {
            format!("equal in {shard_count}: {}{from}", rows(all))
        };
        lines.push(format!("{}   {result}", width::padded(&one_line(table), columns)));
        let left_out: BTreeSet<String> = shards.iter().flat_map(|outcome| notes(outcome)).collect();
        lines.extend(left_out.iter().map(|line| format!("  {line}")));
    }
    (lines, tables.into_keys().collect())
}

fn rows(n: u64) -> String {
    plural(n, "row")
}

/// What is known of a history without findings.
fn as_sent(changes: u64) -> String {
    format!("{} as sent; not compared with the source", plural(changes, "change"))
}

fn verdict(TargetReport { mode, outcome, .. }: &TargetReport) -> String {
    if let Some(reason) = &outcome.skipped {
        return format!("skipped: {reason}");
    }

    let all = rows(outcome.rows());
    let differ = outcome.differing();
    let what = if mode.has_unique_key() { "key" } else { "range" };
    let is_finished = !matches!(outcome.stage, Stage::Unfinished(_));
    let found = match (differ, outcome.from.as_ref().zip(outcome.to.as_ref())) {
        (0, _) if outcome.rows() == 0 && outcome.not_compared > 0 => "nothing verified".to_owned(),
        (0, None) => "nothing verified".to_owned(),
        (0, _) if mode.is_history() => {
            format!("{}{}", if is_finished { "history intact: " } else { "" }, as_sent(outcome.rows()))
        }
        (0, Some((from, to))) => {
            let excused = [(outcome.tally.omitted, "missing"), (outcome.tally.kept, "only in Doris")];
            let excused = excused.iter().filter(|(n, _)| *n > 0).map(|(n, how)| format!("{} {how}", rows(*n)));
            let except = excused
                .reduce(|a, b| format!("{a} and {b}"))
                .map(|rows| format!(" except for {rows}"))
                .unwrap_or_default();
            let result = if is_finished || !except.is_empty() { format!("equal{except}: ") } else { String::new() };
            format!(
                "{result}{all}, each verified at or after {} ({} to {})",
                short_position(&from.position),
                from.utc(),
                to.utc()
            )
        }
        (1, _) if outcome.findings.iter().any(|found| is_whole_table(*mode, found)) => {
            "differs from the source".to_owned()
        }
        (1, _) => format!("1 {what} differs, of {all}"),
        _ => format!("{} {what}s differ, of {all}", count(differ)),
    };
    match &outcome.stage {
        Stage::Refused(reason) => format!("not verified: {reason}"),
        Stage::Unfinished(reason) if outcome.schema_differs => format!("the schema differs: {reason}"),
        Stage::Unfinished(reason) => {
            format!("not finished: {reason}; result so far: {found}")
        }
        Stage::Open | Stage::Done if outcome.columns_left_out.is_empty() => found,
        Stage::Open | Stage::Done => {
            let names: Vec<String> = outcome.columns_left_out.iter().map(|(column, _)| column.clone()).collect();
            format!("{found}; columns not compared: {}", some_of(&names))
        }
    }
}

/// Formats a column value. It is quoted if it is empty, is the text `NULL`, or contains special characters.
fn value(text: Option<&str>) -> String {
    let is_plain =
        |text: &str| !["", "NULL"].contains(&text) && text.chars().all(|c| c.is_alphanumeric() || "-_.:@".contains(c));
    text.map_or_else(|| "NULL".to_owned(), |text| if is_plain(text) { text.to_owned() } else { format!("{text:?}") })
}

fn changed(found: &Finding, show_values: bool) -> String {
    if show_values {
        let both = |v: &report::Values| {
            format!("{} differs: source {}, Doris {}", v.column, value(v.source.as_deref()), value(v.doris.as_deref()))
        };
        return found.values.iter().map(both).collect::<Vec<_>>().join("; ");
    }
    let columns: Vec<&str> = found.values.iter().map(|values| values.column.as_str()).collect();
    format!("{} {} (--show-values)", columns.join(", "), if columns.len() == 1 { "differs" } else { "differ" })
}

/// Whether a finding is about all rows of a mirror, whose source has no key to tell them apart.
const fn is_whole_table(mode: Mode, found: &Finding) -> bool {
    mode.holds_current_rows() && found.key.is_empty()
}

fn difference(mode: Mode, found: &Finding, show_values: bool) -> String {
    if is_whole_table(mode, found) {
        let in_doris =
            if found.kind == Kind::Changed { "as many, with other values".to_owned() } else { count(found.rows_found) };
        return format!(
            "the source has {} and Doris has {in_doris}; found at {}",
            rows(found.rows_expected),
            short_position(&found.position)
        );
    }

    let key: Vec<String> =
        found.key.iter().map(|(column, text)| format!("{column}={}", value(text.as_deref()))).collect();
    let how = match found.kind {
        Kind::Changed if mode.is_history() => format!("values differ from the {} loaded", rows(found.rows_expected)),
        _ if mode.is_history() => {
            format!("{} loaded, Doris has {}", rows(found.rows_expected), count(found.rows_found))
        }
        Kind::Missing if found.rows_expected > 1 => format!("{} source rows become this key", found.rows_expected),
        Kind::Missing => "missing in Doris".to_owned(),
        Kind::Extra => "exists only in Doris".to_owned(),
        Kind::Doubled => format!("Doris has this key {} times", found.rows_found),
        Kind::Changed => changed(found, show_values),
    };
    let by = if found.foreign { "written by another client with " } else { "" };
    let sequence = found.sequence.map(|seq| format!(", {by}sequence {seq}")).unwrap_or_default();
    let repaired = if found.repaired { "; repaired" } else { "" };
    let key = width::padded(&key.join(", "), 12);
    let how = width::padded(&how, 36);
    format!("{key}  {how}  found at {}{sequence}{repaired}", short_position(&found.position))
}

/// Notes about data that was neither found to differ nor verified as equal.
fn notes(outcome: &Outcome) -> impl Iterator<Item = String> {
    let unlisted = outcome.differing().saturating_sub(report::count(LISTED));
    let hint = if outcome.unlisted_repairs > 0 { "" } else { " (--json lists them)" };
    let counts = [
        (outcome.tally.omitted, "missing in Doris, as expected from the settings (where, snapshot.mode)"),
        (outcome.tally.kept, "kept in Doris, as expected from the settings (drops, on_existing, keep_deleted)"),
        (outcome.only_counted, "only counted: columns changed after the load, or this Doris version cannot hash them"),
        (outcome.not_compared, "not compared: loaded without checksums, for example on another machine"),
    ];
    let counts = counts.into_iter().filter(|(n, _)| *n > 0).map(|(n, why)| format!("{} {why}", rows(n)));
    let bad_values = || format!("{} expected as NULL (sink.on_bad_value)", plural(outcome.bad_values, "bad value"));
    let counts = counts.chain((outcome.bad_values > 0).then(bad_values));
    let columns =
        outcome.columns_left_out.iter().map(|(column, why)| format!("column {column} is not compared: {why}"));
    (unlisted > 0)
        .then(|| format!("and {} more{hint}", count(unlisted)))
        .into_iter()
        .chain(counts)
        .chain(outcome.cannot_see.clone())
        .chain(columns)
        .chain(gap_note(outcome))
}

fn with_file(advice: &str) -> String {
    advice.replace("-c FILE", &format!("-c {}", file::name().as_deref().unwrap_or("FILE")))
}

fn gap_note(outcome: &Outcome) -> Option<String> {
    let gap = outcome.gap.as_ref()?;
    Some(format!("it still has a gap: {}. {}", gap.reason, with_file(&gap.way_out)))
}

fn advice(
    TargetReport { table, target, mode, outcome }: &TargetReport,
    options: &Options,
    output: &Output<'_>,
) -> Vec<String> {
    let repaired = outcome.repaired();
    let kept = files::path(output.dir, files::REPAIRS);
    let mut lines = Vec::from_iter(
        (repaired > 0).then(|| format!("{} repaired; old and new rows are in {}", count(repaired), kept.display())),
    );

    let Some(remedy) = outcome.remedy(*mode, options) else { return lines };
    let why_not = match remedy {
        _ if outcome.not_repaired.as_deref() == Some(report::BEING_REBUILT) => {
            return vec![report::BEING_REBUILT.to_owned()];
        }
        Remedy::Repair | Remedy::RepairRange | Remedy::ChangeKeys | Remedy::NewHistory => None,
        Remedy::ReloadSchema => Some("a schema change was not replicated"),
        Remedy::Sweep if outcome.findings.iter().any(|found| is_whole_table(*mode, found)) => {
            Some("the table has no key")
        }
        _ if outcome.findings.len() > MAX_FINDINGS => Some("too many keys differ"),
        _ if outcome.is_beyond_repair() => Some(report::TOO_MANY_TO_REPAIR),
        _ if outcome.findings.iter().any(|found| found.foreign) => {
            Some("the rows in Doris have higher sequence numbers than a repair would have")
        }
        Remedy::Sweep | Remedy::NewTable => Some("the rows still differ after being written again"),
    };

    let why_not = why_not.map(|why| format!("cannot repair single rows, because {why}. ")).unwrap_or_default();
    lines.push(format!("{why_not}{}", with_file(&remedy_advice(remedy, table, target))));
    lines
}
