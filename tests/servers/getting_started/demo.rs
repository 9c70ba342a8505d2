//! A small run of the demo: the engine is killed in each of three phases, and every row arrives exactly once.

use millstream_tests::demo::{self, Moment, Options, Show, Stopped};

#[test]
fn small_demo_delivers_exactly_once() {
    if !millstream_tests::paths::has_proc() {
        return;
    }
    let options = Options { rows: 3_000, kills: 3, seconds: 6, seed: 7 };
    let report = match demo::run(&options, &Show::plain()) {
        Ok(report) => report,
        Err(Stopped::Missing(what)) => {
            return millstream_test_runner::missing(&what);
        }
        Err(Stopped::Failed(what)) => panic!("{what}"),
    };
    assert!(report.is_good(), "{report}");
    assert_eq!(report.to_string().contains("unoptimized"), millstream_tests::engine::is_dev_profile(), "{report}");
    let moments: Vec<Moment> = report.kills.iter().map(|kill| kill.moment).collect();
    for moment in [Moment::Snapshot, Moment::Precommitted, Moment::Streaming] {
        assert!(moments.contains(&moment), "{moments:?}");
    }
    let line: serde_json::Value = serde_json::from_str(&report.json()).unwrap();
    let names: Vec<&String> = line.as_object().unwrap().keys().collect();
    assert_eq!(names.len(), 8, "{names:?}");
    assert_eq!((&line["kills"], &line["upsert_equal"], &line["append_exact"]), (&3.into(), &true.into(), &true.into()));
    for positive in ["rows", "changes", "snapshot_rows_per_s", "stream_changes_per_s", "peak_rss_mb"] {
        assert!(line[positive].as_u64().unwrap() > 0, "{positive} in {line}");
    }
    assert_eq!(line["changes"], report.counts.changes());
    // `listed_live` counts only changes after a table's snapshot, so it depends on the machine's speed.
    let listed: u64 = report.tables.iter().map(|table| table.listed_live).sum();
    assert!(listed > 0 && listed <= report.counts.changes(), "{report}");
}
