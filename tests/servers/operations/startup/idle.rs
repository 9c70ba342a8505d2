//! A problem of one table stops only that table, and its DROP or RENAME is still applied.

use super::fixture;
use millstream_tests::rig::assert_says;

#[test]
fn a_partial_image_that_cannot_be_completed_quarantines_its_table() {
    let Some(rig) = fixture(&["t", "u"]) else { return };
    rig.run_well();
    rig.source_sql("SET binlog_row_image = MINIMAL; UPDATE t SET id = 9 WHERE id = 1; SET binlog_row_image = FULL");
    rig.source_sql("UPDATE u SET v = 0");
    rig.run();
    assert_eq!(rig.differences("u"), [""; 0]);
    assert_says(&rig.status_text(), &["binlog_row_image"]);
    rig.follow_advice("t");
    rig.ends_equal(&["t", "u"]);
}

#[test]
fn a_quarantined_shard_that_is_renamed_is_there_once() {
    let Some(mut rig) = fixture(&["t1", "t2", "t3"]) else { return };
    rig.appends = false;
    let config = rig.config().replace("up_{db}.{table}\"", "up_{db}.all\"\nshard = \"{table}\"");
    let config = format!("{config}\n[schema]\ndrops = 'follow'\n");
    let run = || rig.command_with(&config, &["run", "--until", "current"]);
    assert!(run().exit.success());
    rig.source_sql(
        "SET binlog_format = STATEMENT; UPDATE t1 SET id = 9 WHERE id = 1; UPDATE t2 SET id = 9 WHERE id = 1",
    );
    assert_says(&run().stderr, &["quarantined"]);
    rig.source_sql("RENAME TABLE t1 TO t4; DROP TABLE t2");
    let output = run();
    assert!(output.exit.success(), "{output:?}");
    let (columns, rows) = rig.table(&rig.up, "all").unwrap();
    let shard = columns.iter().position(|name| name == "_ms_shard").unwrap();
    let mut shards: Vec<_> = rows.into_iter().filter_map(|row| row[shard].clone()).collect();
    shards.sort();
    assert_eq!(shards, ["t3", "t3", "t4", "t4"]);
}
