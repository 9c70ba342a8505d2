//! A problem of one table stops only that table, and its DROP or RENAME is still applied.

use super::fixture;
use crate::schema_changes::bed::assert_says;

#[test]
fn a_partial_image_that_cannot_be_completed_quarantines_its_table() {
    let Some(bed) = fixture(&["t", "u"]) else { return };
    bed.rig.run_well();
    bed.sql("SET binlog_row_image = MINIMAL; UPDATE t SET id = 9 WHERE id = 1; SET binlog_row_image = FULL");
    bed.sql("UPDATE u SET v = 0");
    bed.rig.run();
    assert_eq!(bed.differences("u"), [""; 0]);
    assert_says(&bed.status(), &["an UPDATE changed a row's key"]);
    bed.follow_advice("t");
    bed.ends_equal(&["t", "u"]);
}

#[test]
fn a_quarantined_shard_that_is_renamed_is_there_once() {
    let Some(mut bed) = fixture(&["t1", "t2", "t3"]) else { return };
    bed.rig.appends = false;
    let config = bed.rig.config().replace("up_{db}.{table}\"", "up_{db}.all\"\nshard = \"{table}\"");
    let config = format!("{config}\n[schema]\ndrops = 'follow'\n");
    let run = || super::command(&bed, &config, &["run", "--until", "current"]);
    assert!(run().exit.success());
    bed.sql("SET binlog_row_image = MINIMAL; UPDATE t1 SET id = 9 WHERE id = 1; UPDATE t2 SET id = 9 WHERE id = 1");
    assert_says(&run().stderr, &["quarantined"]);
    bed.sql("RENAME TABLE t1 TO t4; DROP TABLE t2");
    let output = run();
    assert!(output.exit.success(), "{output:?}");
    let (columns, rows) = bed.rig.table(&bed.up, "all").unwrap();
    let shard = columns.iter().position(|name| name == "_ms_shard").unwrap();
    let mut shards: Vec<_> = rows.into_iter().filter_map(|row| row[shard].clone()).collect();
    shards.sort();
    assert_eq!(shards, ["t3", "t3", "t4", "t4"]);
}
