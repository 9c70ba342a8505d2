//! Statements on an FE that is busy, fails or caches versions.

use crate::client::{assert_contains, refusal, rows, sql, start, tables};
use millstream_doris_sim::{Fault, Knob};

#[test]
async fn a_full_queue_rejects_only_scans_of_tables() {
    let sim = start().await;
    tables(&sim);
    let mut c = sql(&sim).await;
    sim.set(Knob::always(Fault::QueryQueueFull));
    for statement in
        ["INSERT INTO d.a VALUES (1, 'a')", "SELECT 1", "DESC d.a", "SELECT * FROM information_schema.tables"]
    {
        rows(&mut c, statement).await;
    }
    for statement in ["SELECT k FROM d.a", "INSERT INTO d.a SELECT * FROM d.a"] {
        assert_contains(&refusal(&mut c, statement).await, "query waiting queue is full");
        sim.sql(statement).unwrap();
    }
}

#[test]
async fn the_nth_statement_fails_before_or_after_its_effect() {
    for applied in [false, true] {
        let sim = start().await;
        tables(&sim);
        let mut c = sql(&sim).await;
        rows(&mut c, "SYNC").await;
        assert!(sim.take_statements().is_empty());
        sim.set(Knob::once(Fault::NthStatementFails { skip: 1, message: "busy".into(), applied }).table("d.a"));
        let insert = "INSERT INTO d.a VALUES (1, 'a')";
        sim.sql(insert).unwrap();
        let statements = ["SYNC", insert, insert, insert];
        for (i, statement) in statements.iter().enumerate() {
            assert_eq!(c.query_all(statement).await.is_err(), i == 2);
        }
        assert_eq!(sim.take_statements(), statements);
        assert_eq!(sim.row_count("d", "a"), 3 + u64::from(applied));
    }
}

#[test]
async fn only_the_session_variable_bypasses_the_version_cache() {
    let sim = start().await;
    tables(&sim);
    sim.set(Knob::always(Fault::StaleVersionCache));
    let (mut c, query) = (sql(&sim).await, "SELECT 1 FROM d.a LIMIT 1");
    rows(&mut c, query).await;
    sim.sql("INSERT INTO d.a VALUES (1, 'a')").unwrap();
    rows(&mut c, "SYNC").await;
    assert_eq!((rows(&mut c, query).await.len(), sim.sql(query).unwrap().len()), (0, 1));
    assert_contains(&refusal(&mut c, "SET cloud_table_version_cache_ttl_ms = 0").await, "Unknown system variable");
    assert!(rows(&mut c, "SHOW VARIABLES").await.len() > 100);
    rows(&mut c, "SET query_freshness_tolerance_ms = -1, cloud_partition_version_cache_ttl_ms = 0").await;
    assert_eq!(rows(&mut c, query).await.len(), 1);
}

#[test]
async fn long_disjunctions_time_out_but_in_lists_do_not() {
    let sim = start().await;
    tables(&sim);
    let mut c = sql(&sim).await;
    sim.sql("INSERT INTO d.a VALUES (3, 'a  '), (2, ' a'), (1, 'a')").unwrap();
    let ored = |terms| format!("SELECT k FROM d.a WHERE {}", vec!["k = 1"; terms].join(" OR "));
    assert_eq!(rows(&mut c, &ored(499)).await.len(), 1);
    assert_contains(&refusal(&mut c, &ored(500)).await, "Nereids cost too much time");
    let list = vec!["'a'"; 600].join(", ");
    let query =
        format!("SELECT k FROM d.a WHERE (RTRIM(v) IN ({list}) OR k > 9) AND k >= 1 ORDER BY k, v LIMIT 1 OFFSET 1");
    assert_eq!(rows(&mut c, &query).await, [[Some("3".to_owned())]]);
}

#[test]
async fn an_expression_has_at_most_ten_thousand_leaves_in_all_its_lists() {
    let sim = start().await;
    tables(&sim);
    let mut c = sql(&sim).await;
    sim.sql("INSERT INTO d.a VALUES (1, 'a')").unwrap();

    // A real FE takes one list of 9,995 values, and rejects one more.
    let select = |values| format!("SELECT k FROM d.a WHERE k IN ({})", vec!["1"; values].join(","));
    assert_eq!(rows(&mut c, &select(9995)).await.len(), 1);
    assert_contains(&refusal(&mut c, &select(9996)).await, "maximum children of an expression tree (10000)");

    let wide = format!("k IN ({}) AND v IN ({})", vec!["1"; 4999].join(","), vec!["'a'"; 5000].join(","));
    for statement in [
        format!("SELECT k FROM d.a WHERE {wide}"),
        format!("SELECT {wide} FROM d.a"),
        format!("DELETE FROM d.a WHERE {wide}"),
    ] {
        assert_contains(&refusal(&mut c, &statement).await, "maximum children of an expression tree (10000)");
    }
}
