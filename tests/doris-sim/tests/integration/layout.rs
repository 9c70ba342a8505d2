//! Limits of partitions and table properties.

use crate::client::{assert_contains, load, start, start_with};
use millstream_doris_sim::{Profile, SimOptions};

#[test]
async fn the_partition_limit_depends_on_the_release() {
    for (profile, text, partitions) in
        [(Profile::V3_0, "2 will exceed limit", 1), (Profile::V4_0, "2 exceeded limit", 2)]
    {
        let mut options = SimOptions { be_ports: vec![0; 3], ..SimOptions::profile(profile) };
        options.limits.auto_partitions = 1;
        let sim = start_with(options).await;
        sim.sql("CREATE TABLE d.p (k INT NOT NULL) AUTO PARTITION BY LIST (k) () DISTRIBUTED BY HASH(k)").unwrap();
        sim.sql("INSERT INTO d.p VALUES (1)").unwrap();
        assert_contains(&load(&sim, "d.p", &[], r#"{"k":2}"#).await.field("Message"), text);
        let listed = sim.sql("SHOW PARTITIONS FROM d.p").unwrap();
        assert_eq!((listed.len(), listed[0][2].as_deref()), (partitions, Some("2")));
    }
}

#[test]
async fn unsuitable_properties_are_rejected() {
    let sim = start().await;
    for (property, error) in [
        ("colocate_with", "Auto buckets for colocate table"),
        ("compresion", "Unknown properties"),
        ("partition.retention_count", "Only AUTO RANGE PARTITION"),
    ] {
        let statement =
            format!("CREATE TABLE d.t (k INT) DISTRIBUTED BY HASH(k) BUCKETS AUTO PROPERTIES ('{property}' = '1')");
        assert_contains(&sim.sql(&statement).unwrap_err(), error);
    }
}
