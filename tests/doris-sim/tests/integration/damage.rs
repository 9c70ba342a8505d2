//! Tests the deliberate corruption of stored rows: removing, duplicating, reverting, changing and adding them.

use crate::client::*;
use millstream_doris_sim::{Damage, DorisSim, SEQUENCE_COL};

fn seen(sim: &DorisSim, table: &str) -> String {
    let rows = sim.sql(&format!("SELECT CONCAT(k, '=', v) FROM d.{table} WHERE k >= 1 AND k <= 9")).unwrap();
    assert_eq!(sim.row_count("d", table), rows.len() as u64);
    rows.into_iter().flatten().flatten().collect::<Vec<_>>().join(" ")
}

async fn push(sim: &DorisSim, body: String) {
    assert_eq!(load(sim, "d.u", &[("columns", U)], &body).await.field("Status"), "Success");
}

#[test]
async fn rows_of_a_unique_table_are_damaged_and_loads_heal_them() {
    let sim = start().await;
    tables(&sim);
    push(&sim, line(1, "a", 1, false) + &line(2, "b", 2, false) + &line(3, "c", 3, false)).await;
    push(&sim, line(2, "B", 4, false) + &line(3, "c", 5, true)).await;
    for (condition, damage, want) in [
        ("k = 2", Damage::Age, "1=a 2=b"),
        ("k = 3", Damage::Age, "1=a 2=b 3=c"),
        ("k = 1", Damage::add("k", "9"), "1=a 2=b 3=c 9=a"),
        ("TRUE LIMIT 1 OFFSET 1", Damage::Lose, "1=a 3=c 9=a"),
        ("k = 3", Damage::alter("v", "x"), "1=a 3=x 9=a"),
        ("k = 1", Damage::alter(SEQUENCE_COL, "99"), "1=a 3=x 9=a"),
        ("k = 9", Damage::Double, "1=a 3=x 9=a 9=a"),
    ] {
        assert_eq!(sim.damage("d", "u", condition, &damage), Ok(1));
        assert_eq!(seen(&sim, "u"), want, "{damage:?}");
    }
    for damage in [Damage::Age, Damage::alter("v", "a"), Damage::add("k", "3"), Damage::alter("k", "x")] {
        assert!(sim.damage("d", "u", "k = 1", &damage).is_err(), "{damage:?}");
    }
    push(&sim, [1, 2, 3, 9].map(|k| line(k, "n", 10, false)).concat()).await;
    assert_eq!(seen(&sim, "u"), "1=a 2=n 3=n 9=n 9=a");
    push(&sim, line(9, "n", 11, false)).await;
    assert_eq!(seen(&sim, "u"), "1=a 2=n 3=n 9=n");
}

#[test]
async fn rows_of_a_duplicate_table_are_damaged_over_http() {
    let sim = start().await;
    tables(&sim);
    load(&sim, "d.a", &[], "{\"k\":1,\"v\":\"a\"}\n{\"k\":2,\"v\":\"b\"}").await;
    for (knob, status, want) in [
        (r#""double","where":"k = 1""#, 200, "1=a 1=a 2=b"),
        (r#""alter","where":"k = 1 LIMIT 1","set":{"v":"x"}"#, 200, "1=x 1=a 2=b"),
        (r#""add","where":"k = 2","set":{"k":"3"}"#, 200, "1=x 1=a 2=b 3=b"),
        (r#""lose","where":"k < 3""#, 200, "3=b"),
        (r#""lose","where":"k < 3""#, 400, "3=b"),
        (r#""age","where":"k = 3""#, 400, "3=b"),
    ] {
        let body = format!(r#"{{"table":"d.a","knob":{knob}}}"#);
        let length = body.len().to_string();
        let answer = http(fe(&sim), "POST /sim/knob", &[("Content-Length", &length)], body.as_bytes()).await.unwrap();
        assert_eq!((answer.status, seen(&sim, "a").as_str()), (status, want), "{knob}: {}", answer.body);
    }
}
