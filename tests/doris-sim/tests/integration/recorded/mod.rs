//! Compares the simulator with recordings of real FEs: the subset in `tests/recordings`, and the complete recordings, which
//! are not part of this repository.
//!
//! The differences are written to `target/tmp/doris-answers/{subset,all}-VERSION.md`.

mod ask;
mod prepare;
mod same;

use ask::Replayer;
use millstream_doris_sim::{Profile, SimOptions, TableCase};
use serde_json::Value;
use std::fmt::Write as _;
use std::path::Path;

/// The recordings in replay order: later ones use the tables of earlier ones.
const FILES: [&str; 22] = [
    "setup",
    "load_headers",
    "front_door",
    "transactions",
    "column_types",
    "column_names",
    "names_with_dots_and_tables",
    "dots",
    "schema_changes",
    "table_changes",
    "alters",
    "replace_table",
    "hidden_column_and_kill",
    "describe_and_errors",
    "restricted",
    "arrow_and_enclosed_csv",
    "verify_statements",
    "queries",
    "millstream_as_it_is",
    "millstream_column_dropped",
    "millstream_with_proxies",
    "restart_and_timeouts",
];

/// The minimum percentages of answers that are equal, and that are equal or declared as not simulated.
const FLOORS: [(&str, Profile, f64, f64); 3] =
    [("2.1", Profile::V2_1, 84.0, 88.0), ("3.0", Profile::V3_0, 84.0, 88.0), ("4.0", Profile::V4_0, 78.0, 81.0)];

/// The results for the checked-in subset. Update them when the simulator gives more of the recorded answers.
const SUBSET: [(&str, Profile, Count); 3] = [
    ("2.1", Profile::V2_1, Count { equal: 133, declared: 3, asked: 141 }),
    ("3.0", Profile::V3_0, Count { equal: 129, declared: 3, asked: 141 }),
    ("4.0", Profile::V4_0, Count { equal: 249, declared: 3, asked: 257 }),
];

/// Counts of comparison results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Count {
    equal: usize,
    declared: usize,
    asked: usize,
}

impl Count {
    fn percent(self, of: usize) -> f64 {
        of as f64 * 100.0 / self.asked as f64
    }

    fn add(&mut self, other: Self) {
        self.equal += other.equal;
        self.declared += other.declared;
        self.asked += other.asked;
    }
}

/// Replays one file, and appends mismatches to `differences`.
async fn replay(replayer: &mut Replayer, folder: &Path, name: &str, differences: &mut String) -> Count {
    let mut count = Count::default();
    let Ok(text) = std::fs::read_to_string(folder.join(format!("{name}.jsonl"))) else { return count };
    replayer.begin();
    writeln!(differences, "## {name}\n").unwrap();
    let mut last_case = None;
    for line in text.lines() {
        let exchange: Value = serde_json::from_str(line).unwrap();
        let case = exchange["case"].as_str().unwrap_or("");
        if last_case.as_deref() != Some(case) {
            replayer.publish(prepare::publishes(case));
            replayer.prepare(&prepare::before(name, case)).await;
            last_case = Some(case.to_owned());
        }
        let Some((want, got)) = Box::pin(replayer.ask(&exchange)).await else { continue };
        count.asked += 1;
        if want == got {
            count.equal += 1;
        } else if got.contains("the simulator ") {
            count.declared += 1;
        } else {
            let short = |text: &str| text.chars().take(600).collect::<String>();
            let asked = ask::told(&exchange["request"]);
            writeln!(
                differences,
                "- {case} | {}\n  - real: {}\n  - sim:  {}\n",
                short(&asked),
                short(&want),
                short(&got)
            )
            .unwrap();
        }
    }
    let Count { equal, declared, asked } = count;
    writeln!(differences, "{equal} of {asked} equal, {declared} not simulated\n").unwrap();
    println!("{equal:5} of {asked:5}, {declared:4} not simulated  {name}");
    count
}

/// Replays the recordings of one version, and writes the mismatches to the file `report`.
async fn replay_version(folder: &Path, profile: Profile, report: &str) -> Count {
    let mut replayer = Replayer::new(profile).await;
    let mut differences = "# Differences between the simulator and a real FE\n\n".to_owned();
    let mut all = Count::default();
    for name in FILES {
        if name.starts_with("millstream") {
            replayer = Replayer::new(profile).await;
            replayer.prepare(&prepare::accounts()).await;
        }
        all.add(Box::pin(replay(&mut replayer, folder, name, &mut differences)).await);
    }
    let to = Path::new(env!("CARGO_TARGET_TMPDIR")).join("doris-answers");
    std::fs::create_dir_all(&to).unwrap();
    std::fs::write(to.join(report), differences).unwrap();
    all
}

#[test]
async fn the_simulator_answers_as_in_the_checked_in_recordings() {
    let mut results = Vec::new();
    for (version, profile, _) in SUBSET {
        let (folder, report) = (crate::recording("fe").join(version), format!("subset-{version}.md"));
        results.push((version, Box::pin(replay_version(&folder, profile, &report)).await));
    }
    assert_eq!(results, SUBSET.map(|(version, _, count)| (version, count)), "see target/tmp/doris-answers");
}

#[test(full)]
async fn the_simulator_answers_as_real_front_ends_did() {
    let Some(folder) = millstream_test_runner::recordings("doris-fe/answers") else { return };
    let mut wrong = Vec::new();
    for (version, profile, equal, known) in FLOORS {
        println!("{version}");
        let all = Box::pin(replay_version(&folder.join(version), profile, &format!("all-{version}.md"))).await;
        assert!(all.asked > 0, "no recordings of {version}");
        let (is_equal, is_known) = (all.percent(all.equal), all.percent(all.equal + all.declared));
        let line = format!("{version}: {is_equal:.1} % of {} equal, {is_known:.1} % equal or declared", all.asked);
        println!("{line}\n");
        if is_equal < equal || is_known < known {
            wrong.push(format!("{line}; it was at least {equal} % and {known} %"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Replays recordings of a real FE: re-running its own SHOW CREATE TABLE output, column defaults, and
/// `lower_case_table_names`.
#[test]
async fn the_simulator_accepts_and_refuses_the_same_table_definitions() {
    let (mut replayed, mut wrong) = (0, Vec::new());
    for (name, table_case) in [
        ("create_again", TableCase::Sensitive),
        ("defaults_and_comments", TableCase::Sensitive),
        ("lower_case_table_names", TableCase::Lower),
    ] {
        let mut replayer = Replayer::with(SimOptions { table_case, ..SimOptions::profile(Profile::V4_0) }).await;
        replayer.prepare(&prepare::accounts()).await;
        for line in std::fs::read_to_string(crate::recording(&format!("definitions/{name}.jsonl"))).unwrap().lines() {
            let exchange: Value = serde_json::from_str(line).unwrap();
            let asked = ask::told(&exchange["request"]);
            let (want, got) = Box::pin(replayer.ask(&exchange)).await.unwrap();
            let is_declared = got.contains("the simulator ") || got.contains(", in: CREATE TABLE");
            // Syntax errors are worded differently. A job's progress and dynamic partitions depend on the time.
            let is_same = want == got
                || want.starts_with("ERROR") && got.starts_with("ERROR") && is_declared
                || table_case == TableCase::Lower && got.replace("bigint", "int") == want
                || want.contains("PENDING") && got.contains("orders")
                || exchange["case"] == "dynamic" && !got.starts_with("ERROR");
            if !is_same && !asked.contains("` LIKE `") {
                wrong.push(format!("{asked}\n  real: {want}\n  sim:  {got}"));
            }
            replayed += 1;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert_eq!(replayed, 111);
}
