//! Computed bucket counts, and the warning about large tablets.

use super::pipeline::{Pipeline, assert_contains};

/// Makes the source report a table's size, by editing InnoDB's statistics. A page has 16 KiB.
fn set_source_size(p: &Pipeline<'_>, table: &str, gib: u64) {
    p.sql(&format!(
        "SET sql_log_bin = 0; ALTER TABLE {table} STATS_AUTO_RECALC = 0; \
         UPDATE mysql.innodb_table_stats SET clustered_index_size = {gib} << 16 \
         WHERE database_name = DATABASE() AND table_name = '{table}'; FLUSH TABLE {table}"
    ));
}

#[test]
fn new_tables_get_the_bucket_counts_in_the_manual() {
    let Some(p) = Pipeline::new(0) else { return };
    let cases = [(1, 3), (12, 9), (100, 28), (1024, 128)];
    for (gib, _) in cases {
        p.sql(&format!("CREATE TABLE t{gib} LIKE big"));
        set_source_size(&p, &format!("t{gib}"), gib);
    }
    p.run();
    for db in [&p.up, &p.log] {
        assert_eq!(p.buckets(db), Some(3));
        for (gib, buckets) in cases {
            assert_eq!(p.sim().schema(db, &format!("t{gib}")).unwrap().buckets, Some(buckets), "{db}, {gib} GiB");
        }
    }
}

#[test]
fn explicit_buckets_override_the_size_and_partitions_divide_it() {
    for (settings, buckets) in
        [("buckets = 1", Some(1)), ("buckets = 'auto'", None), ("partition = { by = 'day', every = 'month' }", Some(9))]
    {
        let Some(mut p) = Pipeline::new(0) else { return };
        set_source_size(&p, "big", 144);
        p.configure(settings);
        p.run();
        assert_eq!(p.sim().schema(&p.up, "big").unwrap().buckets, buckets, "{settings}");
    }
}

#[test]
fn a_merged_table_counts_all_its_shards() {
    let Some(mut p) = Pipeline::new(0) else { return };
    p.split_into_shards();
    for shard in ["big", "big1", "big2"] {
        set_source_size(&p, shard, 4);
    }
    p.run();
    assert_eq!(p.buckets(&p.up), Some(9));
}

#[test]
fn a_rebuild_uses_the_current_size_and_the_configured_layout() {
    let Some(mut p) = Pipeline::new(0) else { return };
    p.run();
    set_source_size(&p, "big", 100);
    for (settings, buckets) in [("distribute = ['id']", 28), ("buckets = 2", 2)] {
        p.configure(settings);
        p.succeeds(&["resync", "--rebuild", &p.big()]);
        p.run();
        assert_eq!(p.buckets(&p.up), Some(buckets));
    }
}

#[test]
fn check_and_status_warn_of_large_tablets_until_their_advice_is_followed() {
    let Some(p) = Pipeline::new(10) else { return };
    p.run();
    p.sim().set_table_size(&p.up, "big", 29 << 30);
    assert!(!p.succeeds(&["check"]).contains("has tablets"));
    p.sim().set_table_size(&p.up, "big", 60 << 30);
    assert_contains(&p.succeeds(&["check"]), "has tablets of 20 GiB");
    let mut engine = p.spawn();
    p.sql("UPDATE big SET n = 1");
    p.wait_for_status(&mut engine, &format!("--layout {}", p.big()));
    p.succeeds(&["resync", "--layout", &p.big()]);
    engine.wait_until("tablets of at most 5 GiB", || p.buckets(&p.up) >= Some(12));
    engine.wait_until("no warning", || !p.command(&["status"]).stdout.contains("--layout"));
    p.finish(engine);
}

#[test]
fn the_warning_of_large_tablets_ends_when_the_table_is_dropped() {
    let Some(p) = Pipeline::new(10) else { return };
    p.sql("CREATE TABLE dropped LIKE big");
    p.run();
    p.sim().set_table_size(&p.up, "dropped", 60 << 30);
    let mut engine = p.spawn();
    p.sql("INSERT INTO dropped SELECT * FROM big");
    p.wait_for_status(&mut engine, "has tablets of 20 GiB");
    p.sql("DROP TABLE dropped");
    engine.wait_until("no warning", || !p.command(&["status"]).stdout.contains("has tablets"));
    p.finish(engine);
}
