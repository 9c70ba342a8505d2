//! The queries of `verify`: sums of row hashes over key ranges, and the text forms that are hashed.

use crate::client::*;
use md5::{Digest, Md5};
use millstream_doris_sim::{DorisSim, Fault, Knob, Profile, SimOptions};
use std::time::Duration;

fn values(sim: &DorisSim, statement: &str) -> Vec<String> {
    sim.sql(statement).unwrap().into_iter().flatten().map(|value| value.unwrap_or_else(|| "NULL".into())).collect()
}

#[test]
async fn hashes_of_a_key_range_are_summed() {
    let sim = start().await;
    tables(&sim);
    load(&sim, "d.u", &[("columns", U)], &(-50..200).map(|k| line(k, "ä", k + 100, k == 7)).collect::<String>()).await;
    let field = |c: &str| format!("IFNULL(CONCAT(LENGTH({c}),':',{c}),'N')");
    let hash = format!("MD5(CONCAT({}, {}, {}))", field("CAST(k AS STRING)"), field("v"), field("NULL"));
    let sums = |range: &str| {
        let sum = "SUM(CAST(CONV(SUBSTR(h,1,15),16,10) AS LARGEINT))";
        values(&sim, &format!("SELECT COUNT(*), {sum} FROM (SELECT {hash} h FROM d.u WHERE {range}) x"))
    };
    let of = |k: i64| u128::from_be_bytes(Md5::digest(format!("{}:{k}2:äN", k.to_string().len())).into()) >> 68;
    let want = ["104".to_owned(), (-4..=100).filter(|k| *k != 7).map(of).sum::<u128>().to_string()];
    assert_eq!(sums("k > -5 AND k <= 100"), want);
    assert_eq!(sums("(k > -4 OR (k = -4 AND v > 'z')) AND k < 101"), want);
    assert_eq!(sums("k > 5 AND k <= 4"), ["0", "NULL"]);
    let keys: Vec<_> = (199..10_000).map(|k| k.to_string()).collect();
    let rows = format!("SELECT k, __DORIS_SEQUENCE_COL__ FROM d.u WHERE k > 190 AND k IN ({})", keys.join(","));
    assert_eq!(values(&sim, &rows), ["199", "299"]);
    assert_eq!(sums(&format!("k = {}", keys[..1000].join(" OR k = ")))[0], "1");
    assert_eq!(values(&sim, "SELECT CONCAT_WS('-', 1, NULL, REPEAT('a', 2), REPEAT('b', 0))"), ["1-aa-"]);
    // The examples of Doris' manual.
    assert_eq!(
        values(&sim, "SELECT murmur_hash3_32('hello'), murmur_hash3_32('hello', 'world')"),
        ["1321743225", "984713481"]
    );
}

#[test]
async fn double_format_depends_on_the_release() {
    for (profile, want) in [
        (Profile::V2_1, ["0.30000000000000004~0", "0.10000000149011612"]),
        (Profile::V3_0, ["0.30000000000000004~0", "0.10000000149011612"]),
        (Profile::V4_0, ["0.3~5.551115123125783e-17", "0.1000000014901161"]),
    ] {
        let sim = start_with(SimOptions::profile(profile)).await;
        let row = "SELECT CAST('0.30000000000000004' AS DOUBLE) + number g, CAST(CONCAT(number, '.1') AS FLOAT) f \
                   FROM numbers(\"number\"=\"1\")";
        let texts = "CONCAT(g, '~', g - CAST(CAST(g AS STRING) AS DOUBLE)), CAST(CAST(f AS DOUBLE) AS STRING)";
        assert_eq!(values(&sim, &format!("SELECT {texts} FROM ({row}) x")), want, "{profile:?}");
    }
}

#[test]
async fn a_follower_is_behind_until_sync() {
    let sim = start().await;
    tables(&sim);
    sim.set(Knob::always(Fault::FollowerBehind).table("d.u"));
    let count = || values(&sim, "SELECT COUNT(*) FROM d.u");
    assert_eq!(count(), ["0"]);
    load(&sim, "d.u", &[("columns", U)], &line(1, "a", 1, false)).await;
    assert_eq!(count(), ["0"]);
    sim.sql("SYNC").unwrap();
    assert_eq!(count(), ["1"]);
}

#[test]
async fn a_slow_select_sees_the_version_of_its_start() {
    let sim = start().await;
    tables(&sim);
    let mut connection = sql(&sim).await;
    for (k, before_ms, after_ms, want) in [(1, 0, 600_000, "0"), (2, 600_000, 0, "2")] {
        let fired = sim.knobs_fired();
        sim.set(Knob::once(Fault::SlowSelect { before_ms, after_ms }).label("COUNT"));
        let meanwhile = async {
            while sim.knobs_fired() == fired {
                tokio::task::yield_now().await;
            }
            load(&sim, "d.u", &[("columns", U)], &line(k, "a", k, false)).await;
            sim.advance(Duration::from_secs(600));
        };
        let (found, ()) = tokio::join!(rows(&mut connection, "SELECT COUNT(*) FROM d.u"), meanwhile);
        assert_eq!(found, [[Some(want.to_owned())]]);
    }
}
