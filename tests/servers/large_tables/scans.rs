//! Operations that must not read a whole table in one statement.

use millstream_doris_sink::Mode;
use millstream_doris_sink::client::{ClientOptions, DorisClient, RowSet};
use millstream_tests::doris::{Fault, Knob, Part};

use super::pipeline::{HOLD_MS, Pipeline, assert_contains};

#[test]
fn key_ranges_cover_each_row_once() {
    let Some(mut p) = Pipeline::new(0) else { return };
    let keys: [(&str, &[&str]); 6] = [
        ("BIGINT", &["-9223372036854775808", "-1", "9007199254740992", "9007199254740993"]),
        ("BIGINT UNSIGNED", &["9", "10", "18446744073709551614", "18446744073709551615"]),
        ("DECIMAL(30, 20)", &["-0.5", "0", "1.00000000000000000001", "1.00000000000000000002"]),
        (
            "VARCHAR(9) COLLATE utf8mb4_0900_bin",
            &["''", "'10'", "'9'", "'A'", "'a'", "'a '", r"'a\''", r"'a\\'", "'中'"],
        ),
        ("DATETIME(6)", &["'2024-01-01'", "'2024-01-01 00:00:00.000001'", "'9999-12-31'"]),
        ("VARBINARY(4)", &["0x00", "0x27", "0xff"]),
    ];
    for (n, (ty, values)) in keys.iter().enumerate() {
        let rows = values.iter().flat_map(|a| values.iter().map(move |b| format!("({a}, {b}, 1), ({a}, {b}, 2)")));
        p.sql(&format!(
            "SET NAMES utf8mb4; CREATE TABLE t{n} (a {ty}, B {ty}, c INT, PRIMARY KEY (a, B, c)); INSERT INTO t{n} VALUES {}",
            Vec::from_iter(rows).join(", ")
        ));
    }
    p.rig.appends = false;
    p.run();
    let cluster = &p.rig.cluster;
    let options =
        ClientOptions::new(vec![cluster.fe_url.clone()], &*cluster.sql_addr, &*cluster.user, &*cluster.password);
    let client = DorisClient::new(options).unwrap();
    for (n, (ty, values)) in keys.iter().enumerate() {
        let table = format!("t{n}");
        let columns = p.rig.runtime.block_on(client.describe_table(&p.up, &table)).unwrap().unwrap().columns;
        let select = |condition: &str| {
            p.sim().sql(&format!("SELECT * FROM {}.{table} WHERE {condition} ORDER BY a, B, c", p.up)).unwrap()
        };
        let (all, rows) = (select("c > 0"), RowSet::new((&p.up, &table), Mode::Upsert, None));
        assert_eq!(all.len(), 2 * values.len().pow(2));
        for limit in [1, 5, 1000] {
            let (mut expected, mut after) = (all.chunks(limit), Some(Vec::new()));
            while let Some(key) = after {
                let range = p.rig.runtime.block_on(client.key_range(rows, &columns, &key, limit as u64)).unwrap();
                let found = select(range.condition.as_deref().unwrap_or("c > 0"));
                assert_eq!(found, expected.next().unwrap_or_default(), "{ty}: {range:?}");
                after = range.end;
            }
            assert_eq!(expected.next(), None, "{ty}");
        }
    }
}

#[test]
fn only_the_search_for_the_last_key_range_is_unbounded() {
    let Some(mut p) = Pipeline::new(90) else { return };
    p.rig.appends = false;
    p.sql("ALTER TABLE big DROP PRIMARY KEY, ADD PRIMARY KEY (n, id)");
    p.run();
    shorten_ranges(&p);
    p.sim().take_statements();
    p.succeeds(&["resync", "--sweep", &p.big()]);
    p.run();
    let searches = Vec::from_iter(p.sim().take_statements().into_iter().filter(|sql| sql.contains("OFFSET")));
    assert!(searches[..5].iter().all(|sql| sql.contains("`n` = 0 AND `id` <= ")), "{searches:#?}");
    assert_eq!(searches.iter().filter(|sql| !sql.contains("<=")).count(), 1, "{searches:#?}");
}

/// Makes Doris end each key range after 20 rows instead of a million.
fn shorten_ranges(p: &Pipeline<'_>) {
    let (from, to) = ("OFFSET 999999".to_owned(), "OFFSET 19".to_owned());
    p.sim().set(Knob::always(Fault::Misread { part: Part::Statement, from, to }));
}

/// The `INSERT … SELECT` statements that have read `big` since the last call.
fn take_inserts(p: &Pipeline<'_>) -> Vec<String> {
    let from = format!("FROM `{}`.`big`", p.up);
    p.sim().take_statements().into_iter().filter(|sql| sql.starts_with("INSERT") && sql.contains(&from)).collect()
}

#[test]
fn a_sweep_removes_stale_rows_range_by_range() {
    for (is_merged, ranges) in [(false, 5), (true, 2)] {
        let Some(mut p) = Pipeline::new(90) else { return };
        p.rig.appends = false;
        if is_merged {
            p.split_into_shards();
        }
        p.run();
        p.sql("SET sql_log_bin = 0; DELETE FROM big WHERE id % 10 IN (0, 9) OR id BETWEEN 20 AND 39");
        shorten_ranges(&p);
        take_inserts(&p);
        p.succeeds(&["resync", "--sweep", &p.big()]);
        p.run();
        assert_eq!(take_inserts(&p).len(), ranges);
        p.assert_exact();
    }
}

#[test]
fn a_killed_copy_continues_at_its_last_range() {
    let Some(mut p) = Pipeline::new(90) else { return };
    p.rig.appends = false;
    p.run();
    p.configure("buckets = 7");
    p.succeeds(&["resync", "--layout", &p.big()]);
    shorten_ranges(&p);
    take_inserts(&p);
    p.sim().set(Knob::always(Fault::SlowSelect { before_ms: HOLD_MS, after_ms: 0 }).table("`id` > 59"));
    let mut engine = p.spawn();
    engine.wait_until("the fourth range", || p.sim().take_statements().iter().any(|sql| sql.contains("`id` > 59")));
    p.sql("UPDATE big SET n = 1 WHERE id % 2; DELETE FROM big WHERE id % 7 = 0");
    p.assert_small_table_flows(&mut engine);
    engine.kill9().unwrap();
    p.sim().clear_knobs();
    shorten_ranges(&p);
    assert_eq!((p.run(), take_inserts(&p).len(), p.buckets(&p.up)), (0, 2, Some(7)));
    p.assert_exact();
}

fn add_foreign_key(p: &Pipeline<'_>, collation: &str) {
    p.sql(&format!(
        "CREATE TABLE parent (id CHAR(36) COLLATE {collation} PRIMARY KEY); \
         ALTER TABLE big ADD owner CHAR(36) COLLATE {collation}; \
         UPDATE big SET pad = '', owner = CONCAT('abcdef00-0000-4000-8000-', LPAD(id DIV 4, 12, '0')); \
         INSERT INTO parent SELECT DISTINCT owner FROM big; \
         ALTER TABLE big ADD FOREIGN KEY (owner) REFERENCES parent (id) ON DELETE CASCADE"
    ));
}

#[test]
fn a_cascade_on_a_uuid_finds_all_spellings_without_comparing_the_table_on_mysql_8_4() {
    let Some(mut p) = Pipeline::on_mysql_8_4(200) else { return };
    p.rig.appends = false;
    add_foreign_key(&p, "utf8mb4_0900_ai_ci");
    p.sql(
        "SET NAMES utf8mb4; UPDATE big SET owner = UPPER(owner) WHERE id = 1; \
         UPDATE big SET owner = REPLACE(owner, 'e', 'é') WHERE id IN (2, 50)",
    );
    assert!(!p.succeeds(&["check"]).contains("whole table"));
    p.run();
    // Only a comparison of the whole table would find this unlogged delete.
    p.sql("SET sql_log_bin = 0; DELETE FROM big WHERE id = 150");
    p.sql("DELETE FROM parent ORDER BY id LIMIT 1");
    p.run();
    assert_eq!(p.sim().row_count(&p.up, "big"), 196);
    assert_eq!(p.rig.upsert_differences(&p.server.endpoint(), p.db, "big"), [r#"[Some("150")] is too much"#]);
}

#[test]
fn check_lists_a_table_whose_collation_needs_full_comparisons_on_mysql_8_4() {
    let Some(mut p) = Pipeline::on_mysql_8_4(20) else { return };
    p.rig.appends = false;
    add_foreign_key(&p, "utf8mb4_turkish_ci");
    assert_contains(&p.succeeds(&["check"]), &format!("into {} can need a comparison of the whole table", p.big()));
    p.run();
    p.sql("DELETE FROM parent ORDER BY id LIMIT 1");
    p.run();
    p.assert_exact();
}
