//! Computed bucket counts, and the warning about large tablets.

use millstream_tests::rig::Rig;

use super::big_table::{BigTable as _, assert_contains, big_table};

/// Makes the source report a table's size, by editing InnoDB's statistics. A page has 16 KiB.
fn set_source_size(rig: &Rig, table: &str, gib: u64) {
    rig.source_sql(&format!(
        "SET sql_log_bin = 0; ALTER TABLE {table} STATS_AUTO_RECALC = 0; \
         UPDATE mysql.innodb_table_stats SET clustered_index_size = {gib} << 16 \
         WHERE database_name = DATABASE() AND table_name = '{table}'; FLUSH TABLE {table}"
    ));
}

#[test]
fn new_tables_get_the_bucket_counts_in_the_manual() {
    let Some(rig) = big_table(0) else { return };
    let cases = [(1, 3), (12, 9), (100, 28), (1024, 128)];
    for (gib, _) in cases {
        rig.source_sql(&format!("CREATE TABLE t{gib} LIKE big"));
        set_source_size(&rig, &format!("t{gib}"), gib);
    }
    rig.run_counting_rows();
    for db in [&rig.up, &rig.log] {
        assert_eq!(rig.buckets(db), Some(3));
        for (gib, buckets) in cases {
            assert_eq!(rig.sim().schema(db, &format!("t{gib}")).unwrap().buckets, Some(buckets), "{db}, {gib} GiB");
        }
    }
}

#[test]
fn explicit_buckets_override_the_size_and_partitions_divide_it() {
    for (settings, buckets) in
        [("buckets = 1", Some(1)), ("buckets = 'auto'", None), ("partition = { by = 'day', every = 'month' }", Some(9))]
    {
        let Some(mut rig) = big_table(0) else { return };
        set_source_size(&rig, "big", 144);
        rig.configure(settings);
        rig.run_counting_rows();
        assert_eq!(rig.sim().schema(&rig.up, "big").unwrap().buckets, buckets, "{settings}");
    }
}

#[test]
fn a_merged_table_counts_all_its_shards() {
    let Some(mut rig) = big_table(0) else { return };
    rig.split_into_shards();
    for shard in ["big", "big1", "big2"] {
        set_source_size(&rig, shard, 4);
    }
    rig.run_counting_rows();
    assert_eq!(rig.buckets(&rig.up), Some(9));
}

#[test]
fn a_rebuild_uses_the_current_size_and_the_configured_layout() {
    let Some(mut rig) = big_table(0) else { return };
    rig.run_counting_rows();
    set_source_size(&rig, "big", 100);
    for (settings, buckets) in [("distribute = ['id']", 28), ("buckets = 2", 2)] {
        rig.configure(settings);
        rig.succeeds(&["resync", "--rebuild", &rig.big()]);
        rig.run_counting_rows();
        assert_eq!(rig.buckets(&rig.up), Some(buckets));
    }
}

#[test]
fn check_and_status_warn_of_large_tablets_until_their_advice_is_followed() {
    let Some(rig) = big_table(10) else { return };
    rig.run_counting_rows();
    rig.sim().set_table_size(&rig.up, "big", 29 << 30);
    assert!(!rig.succeeds(&["check"]).text().contains("has tablets"));
    rig.sim().set_table_size(&rig.up, "big", 60 << 30);
    assert_contains(&rig.succeeds(&["check"]).text(), "has tablets of 20 GiB");
    let mut engine = rig.spawn();
    rig.source_sql("UPDATE big SET n = 1");
    rig.wait_for_status(&mut engine, &format!("--layout {}", rig.big()));
    rig.succeeds(&["resync", "--layout", &rig.big()]);
    engine.wait_until("tablets of at most 5 GiB", || rig.buckets(&rig.up) >= Some(12));
    engine.wait_until("no warning", || !rig.status_text().contains("--layout"));
    rig.finish(engine);
}

#[test]
fn the_warning_of_large_tablets_ends_when_the_table_is_dropped() {
    let Some(rig) = big_table(10) else { return };
    rig.source_sql("CREATE TABLE dropped LIKE big");
    rig.run_counting_rows();
    rig.sim().set_table_size(&rig.up, "dropped", 60 << 30);
    let mut engine = rig.spawn();
    rig.source_sql("INSERT INTO dropped SELECT * FROM big");
    rig.wait_for_status(&mut engine, "has tablets of 20 GiB");
    rig.source_sql("DROP TABLE dropped");
    engine.wait_until("no warning", || !rig.status_text().contains("has tablets"));
    rig.finish(engine);
}
