//! TRUNCATE, DROP, RENAME, resync, quarantine and repair of one shard.

use millstream_tests::doris::{Damage, Fault, Knob};
use millstream_tests::rig::PATIENCE;

use super::bed::{COLUMNS, Shards, kill};
use crate::schema_changes::bed::assert_says;

#[test]
fn a_truncate_removes_only_the_earlier_rows_of_its_shard() {
    let Some(bed) = Shards::new("truncated", 3) else { return };
    bed.run();
    bed.forbid_shrinking();
    let others = [bed.numbers("t_0"), bed.numbers("t_2")];
    bed.sql("INSERT INTO t_1 VALUES (3, 1, 'old'); TRUNCATE t_1; INSERT INTO t_1 VALUES (1, 2, 'new')");
    // The first run is killed in the middle of removing the shard's rows.
    bed.rig.sim().set(Knob::always(Fault::IgnoreStatement { containing: "INSERT INTO `up_truncated`.`t`".to_owned() }));
    let mut engine = bed.start();
    engine.wait_until("step", || bed.finish(&["status", "truncated.t_1"]).stdout.contains("still visible"));
    kill(engine);
    bed.rig.sim().clear_knobs();
    bed.ends_equal();
    assert_eq!([bed.numbers("t_0"), bed.numbers("t_2")], others);
    assert_eq!(bed.merged(&bed.log)["t_1"].len(), 4, "the history stays");
}

#[test]
fn shards_that_fail_are_quarantined_alone_and_a_sweep_recovers_each() {
    let Some(bed) = Shards::new("failing", 6) else { return };
    // Doris rejects ids from 100 on, since no partition covers them.
    let create = |partitions: &str| {
        format!(
            "CREATE TABLE up_failing.t (_ms_shard VARCHAR(255) NOT NULL, id BIGINT NOT NULL, v INT, w VARCHAR(40)) \
             UNIQUE KEY(_ms_shard, id) PARTITION BY RANGE(id) ({partitions}) DISTRIBUTED BY HASH(id) BUCKETS 1 PROPERTIES \
             (\"replication_num\" = \"1\", \"enable_unique_key_merge_on_write\" = \"true\", \
             \"function_column.sequence_type\" = \"bigint\", \"light_schema_change\" = \"true\")"
        )
    };
    bed.rig.sql("CREATE DATABASE up_failing").unwrap();
    bed.rig.sql(&create("PARTITION low VALUES LESS THAN (\"100\")")).unwrap();
    bed.sql("ALTER TABLE t_0 DROP PRIMARY KEY, ADD PRIMARY KEY (id, v); ALTER TABLE t_2 ADD day DATE");
    bed.finish(&["run", "--until", "current"]);
    assert_eq!(bed.quarantined(), ["t_0"]);

    let mut engine = bed.start();
    bed.sql(
        "SET sql_mode = ''; BEGIN; UPDATE t_1 SET v = 11; UPDATE t_3 SET v = 33; INSERT INTO t_4 VALUES (100, 4, 'x'); \
         UPDATE t_5 SET v = 55; COMMIT; UPDATE t_2 SET day = '2024-00-00'; SET sql_mode = DEFAULT",
    );
    engine.wait_until("quarantines", || bed.quarantined() == ["t_0", "t_2", "t_4"]);
    engine.wait_until("the other shards", || {
        bed.differences().iter().all(|line| ["t_0", "t_2", "t_4"].iter().any(|name| line.starts_with(name)))
    });
    assert_says(&bed.finish(&["status"]).stdout, &["3 live, 3 quarantined", ".toml failing.t_2", "the key is"]);

    bed.sql("ALTER TABLE t_0 DROP PRIMARY KEY, ADD PRIMARY KEY (id); UPDATE t_2 SET day = NULL; DELETE FROM t_2 WHERE id = 1; DELETE FROM t_4 WHERE id <> 2");
    let untouched = bed.numbers("t_1");
    bed.command(&["resync", "failing.t_0", "failing.t_2", "failing.t_4"]);
    engine.wait_until("history", || bed.history_faults().is_empty());
    bed.stop_when_exact(engine);
    bed.ends_exact();
    assert_eq!(bed.numbers("t_1"), untouched);
}

#[test]
fn renamed_and_dropped_shards_leave_no_row_twice() {
    let Some(mut bed) = Shards::new("rotated", 4) else { return };
    bed.sections = "[[table]]\nmatch = \"rotated.t_3\"\ndrops = \"follow\"".to_owned();
    bed.rig.tables.push("!rotated.fresh".to_owned());
    bed.run();
    bed.forbid_shrinking();
    let engine = bed.start();
    bed.sql(&format!(
        "CREATE TABLE fresh {COLUMNS}; INSERT INTO fresh VALUES (7, 7, 'f'); RENAME TABLE t_0 TO t_9, fresh TO t_0; \
         ALTER TABLE t_1 RENAME TO t_8; DROP TABLE t_3; CREATE TABLE t_5 (id BIGINT PRIMARY KEY, v INT, more TEXT); \
         INSERT INTO t_5 VALUES (1, 1, 'more')"
    ));
    // The statements of gh-ost.
    bed.sql(
        "CREATE TABLE _t_2_gho LIKE t_2; ALTER TABLE _t_2_gho ADD c INT DEFAULT 3; INSERT INTO _t_2_gho (id, v, w) SELECT * FROM t_2; \
         RENAME TABLE t_2 TO _t_2_del, _t_2_gho TO t_2; DROP TABLE _t_2_del",
    );
    bed.stop_when_exact(engine);
    bed.ends_equal();
    assert!(!bed.rig.sim().tables(&bed.up).iter().any(|table| table.starts_with('_')));
}

#[test]
fn a_resync_that_empties_a_shard_leaves_the_others_alone() {
    let Some(bed) = Shards::new("emptied", 3) else { return };
    // These tables need a full table scan, because their primary key indexes only a column prefix.
    bed.each(2, |n| format!("CREATE TABLE s_{n} (id VARCHAR(40), v INT, PRIMARY KEY (id(5))); INSERT INTO s_{n} VALUES ('a', 1), ('b', 2)"));
    bed.sql("GRANT LOCK TABLES ON emptied.* TO repl@'%'");
    bed.run();
    bed.forbid_shrinking();
    let (mut engine, others) = (bed.start(), bed.numbers("t_0"));
    bed.sql("UPDATE s_1 SET v = 5; UPDATE t_1 SET v = 5");
    bed.rig.wait_for_rows(&mut engine, &bed.log, "s", 6);
    bed.sql("SET sql_log_bin = 0; DELETE FROM s_1 WHERE id = 'a'; DELETE FROM t_1 WHERE id = 1; SET sql_log_bin = 1");
    bed.command(&["resync", "--truncate", "emptied.s_1", "emptied.t_1"]);
    let scanned = |database: &str| {
        bed.rig.sql(&format!("SELECT _ms_shard, id, v FROM {database}.s ORDER BY _ms_shard, id")).unwrap().1
    };
    let wanted =
        [["s_0", "a", "1"], ["s_0", "b", "2"], ["s_1", "b", "5"]].map(|row| row.map(|text| Some(text.to_owned())));
    engine.wait_until("new snapshot", || {
        scanned(&bed.up) == wanted && scanned(&bed.log) == wanted && bed.history_faults().is_empty()
    });
    bed.stop_when_exact(engine);
    bed.ends_exact();
    assert_eq!(bed.numbers("t_0"), others);
}

#[test]
fn a_shard_keeps_its_name_until_it_is_emptied() {
    let Some(mut bed) = Shards::new("named", 2) else { return };
    bed.shard = "same".to_owned();
    assert_says(
        &bed.finish(&["run", "--until", "current"]).stderr,
        &["named.t_0 and named.t_1 would both write to up_named.t"],
    );
    bed.shard = "{table}".to_owned();
    bed.run();
    bed.shard = "new/{table}".to_owned();
    assert_says(
        &bed.finish(&["run", "--until", "current"]).stderr,
        &["has the shard name \"t_0\"", "--rebuild named.t_0"],
    );
    bed.command(&["resync", "--truncate", "named.t_0", "named.t_1"]);
    bed.ends_exact();
    assert_eq!(Vec::from_iter(bed.merged(&bed.log).into_keys()), ["new/t_0", "new/t_1"]);

    let plain = bed.config().replace("shard = \"new/{table}\"\n", "").replace("\"named.*\"", "\"named.t_0\"");
    let output = bed.rig.home.finish(Some(&plain), &["run", "--until", "current"], PATIENCE);
    assert_says(&output.stderr, &["cannot stop being a merged one"]);
}

#[test]
fn existing_rows_are_checked_per_shard() {
    let Some(mut bed) = Shards::new("existing", 3) else { return };
    bed.run();
    let other = bed.numbers("t_2");
    std::fs::remove_dir_all(bed.rig.home.path().join("state")).unwrap();
    bed.sql("DELETE FROM t_0 WHERE id = 1");
    bed.rig.tables.push("!existing.t_2".to_owned());
    assert_says(&bed.finish(&["run", "--until", "current"]).stderr, &["already has rows of the shard \"t_0\""]);
    bed.rig.sink = "on_existing = \"truncate\"".to_owned();
    bed.ends_exact();
    assert_eq!(bed.numbers("t_2"), other);
}

#[test]
fn verify_names_the_shard_that_differs_and_repairs_only_that() {
    let Some(bed) = Shards::new("damaged", 3) else { return };
    bed.run();
    let others = bed.numbers("t_0");
    bed.rig.sim().damage(&bed.up, "t", "_ms_shard = 't_1' AND id = 2", &Damage::alter("v", "-1")).unwrap();
    bed.rig.sim().damage(&bed.log, "t", "_ms_shard = 't_2' AND id = 1", &Damage::Lose).unwrap();
    let engine = bed.start();
    let output = bed.finish(&["verify", "--repair"]);
    assert_eq!(output.exit.code, 3, "{}", output.stderr);
    assert_says(
        &output.stdout,
        &["damaged.t_1 -> up_damaged.t", "id=2", "repaired", "damaged.t_2 -> log_damaged.t", "equal in 2 shards"],
    );
    bed.stop_when_exact(engine);
    assert_eq!(bed.numbers("t_0"), others);
}

#[test]
fn keep_deleted_marks_only_the_rows_of_the_shard_that_lost_them() {
    let Some(mut bed) = Shards::new("marking", 3) else { return };
    (bed.rig.appends, bed.route) = (false, "keep_deleted = \"v >= 0\"".to_owned());
    bed.run();
    bed.forbid_shrinking();
    bed.sql("DELETE FROM t_0 WHERE id = 1; TRUNCATE t_1; INSERT INTO t_1 VALUES (2, 2, 'again')");
    bed.command(&["run", "--until", "current", "--verify"]);
    let keys = |condition: &str| {
        let rows =
            bed.rig.sql(&format!("SELECT _ms_shard, id FROM up_marking.t WHERE {condition} ORDER BY _ms_shard, id"));
        rows.unwrap()
            .1
            .into_iter()
            .map(|row| row.into_iter().flatten().collect::<Vec<_>>().join(" "))
            .collect::<Vec<_>>()
    };
    assert_eq!(keys("_ms_deleted_at IS NOT NULL"), ["t_0 1", "t_1 1"]);
    assert_eq!(keys("_ms_deleted_at IS NULL"), ["t_0 2", "t_1 2", "t_2 1", "t_2 2"]);
}

#[test]
fn a_rejected_load_with_label_delivery_quarantines_its_shards_until_a_sweep() {
    let Some(mut bed) = Shards::new("rejected", 3) else { return };
    (bed.rig.appends, bed.rig.sink) = (false, "delivery = \"label\"\nretry_quarantined = \"1h\"".to_owned());
    bed.run();
    bed.sql("BEGIN; UPDATE t_0 SET v = 10; UPDATE t_1 SET v = 11; COMMIT");
    bed.rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table("up_rejected.t"));
    bed.finish(&["run", "--until", "current"]);
    assert_eq!(bed.quarantined(), ["t_0", "t_1"]);
    bed.rig.sim().clear_knobs();
    bed.sql("DELETE FROM t_0 WHERE id = 1; UPDATE t_2 SET v = 12");
    bed.command(&["resync", "--sweep", "rejected.t_0", "rejected.t_1"]);
    bed.ends_equal();
}
