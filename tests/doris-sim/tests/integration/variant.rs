//! What VARIANT columns change and reject.

use crate::client::{assert_contains, create, load, start_with};
use millstream_doris_sim::{DorisSim, Profile, SimOptions};

async fn cluster(profile: Profile) -> DorisSim {
    let sim = start_with(SimOptions::profile(profile)).await;
    create(&sim, "t", "VARIANT", "'replication_num' = '1'").unwrap();
    sim
}

async fn store(sim: &DorisSim, document: &str) -> String {
    load(sim, "d.t", &[], &format!(r#"{{"k":1,"v":{document}}}"#)).await.field("Message")
}

#[test]
async fn documents_are_normalized() {
    let sim = cluster(Profile::V4_0).await;
    for (sent, stored) in [
        (r#"{"a": 9223372036854775807}"#, r#"{"a":9223372036854775807}"#),
        (r#"{"a": 9223372036854775808, "b": [18446744073709551615]}"#, r#"{"a":0,"b":[0]}"#),
        (r#"{"t": true}"#, r#"{"t":1}"#),
        (r#"{"n": null, "e": [], "o": {}}"#, "{}"),
        ("[]", "{}"),
        (r#"{"a.b": 1}"#, r#"{"a":{"b":1}}"#),
        ("[18446744073709551616]", r#""[18446744073709551616]""#),
        (r#"["\",18446744073709551616"]"#, r#"["\",18446744073709551616"]"#),
    ] {
        assert_eq!(store(&sim, sent).await, "OK");
        assert_eq!(sim.rows("d", "t")[0][1].as_deref(), Some(stored));
    }
}

#[test]
async fn duplicate_paths_and_long_names_fail_the_load() {
    let sim = cluster(Profile::V4_0).await;
    assert_contains(&store(&sim, r#"{"x.y": 1, "x": {"y": 2}}"#).await, "may contains duplicated entry : x.y");
    for (length, message) in [(254, "OK"), (255, "Key length exceeds")] {
        assert_contains(&store(&sim, &format!(r#"{{"{}":1}}"#, "n".repeat(length))).await, message);
    }
}

#[test]
async fn paths_of_all_loads_count_towards_the_limit_of_3_0() {
    for (profile, second) in [(Profile::V3_0, "Reached max column size limit 2048"), (Profile::V4_0, "OK")] {
        let sim = cluster(profile).await;
        for (prefix, message) in [("a", "OK"), ("b", second)] {
            let members: Vec<_> = (0..1500).map(|n| format!(r#""{prefix}{n}":1"#)).collect();
            assert_contains(&store(&sim, &format!("{{{}}}", members.join(","))).await, message);
        }
    }
}
