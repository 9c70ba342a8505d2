//! Groups test cases into pipelines. If a whole pipeline fails, finds the test cases that caused the failure.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use millstream_tests::server::Server;

use super::cell::Combination;
use super::events::Action;
use super::kind::PIPELINE_FEATURES;
use super::run::Run;
use super::start_server;

/// A trade-off: test cases in one pipeline share its startup and waiting time, but all are rerun if it fails.
const CELLS_PER_PIPELINE: usize = 150;
/// The maximum number of reruns for one event. Each rerun omits the test cases that stopped the pipeline.
const REPEATS: u32 = 4;

pub(super) struct Verdict {
    pub(super) combination: Combination,
    pub(super) failure: Option<String>,
    pub(super) interventions: Vec<String>,
}

/// What combinations must have in common to share a pipeline.
pub(super) fn pipeline_of(it: &Combination) -> impl Ord + use<> {
    (it.condition, it.event.group(), PIPELINE_FEATURES.map(|feature| it.kind.has(feature)))
}

/// Groups the combinations into batches, each of which can share one pipeline.
pub(super) fn batches(combinations: &[Combination]) -> Vec<Vec<Combination>> {
    let mut groups: BTreeMap<_, Vec<Combination>> = BTreeMap::new();
    for it in combinations {
        groups.entry(pipeline_of(it)).or_default().push(*it);
    }
    let even = |group: &Vec<Combination>| group.len().div_ceil(group.len().div_ceil(CELLS_PER_PIPELINE));
    groups.values().flat_map(|group| group.chunks(even(group)).map(<[_]>::to_vec)).collect()
}

/// Runs a batch. Returns one result for each combination, or none if the test is skipped.
pub(super) fn judge(server: &Server, batch: &[Combination], patience: Duration) -> Vec<Verdict> {
    judge_within(server, batch, patience, REPEATS)
}

fn judge_within(server: &Server, batch: &[Combination], patience: Duration, repeats: u32) -> Vec<Verdict> {
    // A switchover leaves its servers in other roles, so it cannot use the one that the batches share.
    let count = if matches!(batch[0].event.action, Action::SwitchOver) { 2 } else { 0 };
    let Some(own) = (0..count).map(|_| start_server()).collect::<Option<Vec<_>>>() else { return Vec::new() };

    let Some(mut run) = Run::new(own.first().unwrap_or(server), own.get(1), batch, patience) else { return Vec::new() };
    let stop = run.play().err();
    let Run { pipeline, mut cells, .. } = run;
    let has_failed = stop.is_some() || cells.iter().any(|cell| cell.failure.is_some());
    let record = if has_failed || std::env::var_os("MILLSTREAM_KEEP").is_some() {
        keep(&pipeline.into_record())
    } else {
        String::new()
    };

    let mut rest = Vec::new();
    if let Some(stop) = &stop {
        let is_hopeless = cells.len() == 1 || repeats == 0;
        for cell in &mut cells {
            let lines = Vec::from_iter(stop.lines().filter(|line| line.contains(&cell.prefix)));
            let first = stop.lines().next().unwrap_or_default();
            cell.failure = match lines.first() {
                Some(line) if *line != first => Some(format!("{first} {line}")),
                Some(_) => Some(stop.clone()),
                None if is_hopeless => Some(format!("its pipeline fails: {stop}")),
                None => None,
            };
        }
        rest.extend(cells.extract_if(.., |cell| cell.failure.is_none()).map(|cell| cell.combination));
    }
    let is_explained = !cells.is_empty();
    let mut verdicts =
        Vec::from_iter(
            cells.into_iter().map(|cell| Verdict {
                combination: cell.combination,
                failure: cell
                    .failure
                    .map(|failure| format!("{:.700} [{} in {record}]", failure.replace('\n', " "), cell.prefix)),
                interventions: cell.interventions,
            }),
        );

    // One event usually causes the failure, so rerun each event separately. Within one event, bisect to find a test
    // case that the error does not name.
    let events = Vec::from_iter(rest.chunk_by(|a, b| a.event.name == b.event.name));
    let (parts, repeats) = match events.as_slice() {
        [] | [_] if is_explained => (events, repeats.saturating_sub(1)),
        [all] => (Vec::from_iter(all.chunks(all.len().div_ceil(2))), repeats / 2),
        _ => (events, repeats),
    };
    verdicts.extend(parts.into_iter().flat_map(|part| judge_within(server, part, patience, repeats)));
    verdicts
}

/// Saves a pipeline's transcript to a file, and returns the file's path.
fn keep(record: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("combinations-{}", std::process::id()));
    fs::create_dir_all(&dir).unwrap();
    let file = dir.join(format!("{}.log", NEXT.fetch_add(1, Ordering::Relaxed)));
    fs::write(&file, record).unwrap();
    file.display().to_string()
}
