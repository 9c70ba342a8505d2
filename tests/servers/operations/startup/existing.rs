//! `check` and a first start agree about tables that Doris already has.

use millstream_tests::rig::PATIENCE;

use super::{command, fixture};
use crate::schema_changes::bed::assert_says;

#[test]
fn check_and_the_start_agree_for_each_mode() {
    // Each case has `on_existing`, whether the table needs a full scan, and the final row count of the append target or
    // the error.
    let cases = [
        ("fail", false, Err("there is no checkpoint")),
        ("truncate", false, Ok(2)),
        ("keep", false, Ok(4)),
        ("replace", false, Ok(2)),
        ("truncate", true, Ok(2)),
        ("keep", true, Err("cannot be kept")),
    ];
    for (mode, is_scanned, expected) in cases {
        let Some(bed) = fixture(&["t"]) else { return };
        let mut config = bed.rig.config();
        if is_scanned {
            bed.sql(&format!("ALTER TABLE t DROP PRIMARY KEY; GRANT LOCK TABLES ON {}.* TO repl", bed.database));
            config = config.replace("mode = \"upsert\"", "mode = \"append\"");
        }
        let first = command(&bed, &config, &["run", "--until", "current"]);
        assert!(first.exit.success(), "{first:?}");
        std::fs::remove_dir_all(bed.rig.home.path().join("state")).unwrap();
        for args in [&["check"][..], &["run", "--until", "current"]] {
            let output = command(&bed, &config, &[args, &["--on-existing", mode]].concat());
            assert_eq!(output.exit.success(), expected.is_ok(), "{mode} {args:?}: {output:?}");
            assert_says(&output.stderr, expected.err().as_slice());
        }
        assert_eq!(bed.rig.row_count(&bed.log, "t"), expected.unwrap_or(2), "{mode}");
    }
}

#[test]
fn check_names_a_table_that_was_dropped_in_doris() {
    let Some(bed) = fixture(&["t", "u"]) else { return };
    bed.rig.run_well();
    bed.rig.sql(&format!("DROP TABLE {}.t", bed.up)).unwrap();
    assert_says(&bed.command(&["check"]), &[&format!("{}.t no longer exists in Doris", bed.up)]);
    assert_says(&bed.rig.run().stderr, &["quarantined target"]);
    assert_says(&bed.command(&["check"]), &[&format!("{}.t is quarantined", bed.up)]);
}

#[test]
fn a_column_is_renamed_while_a_table_is_taken_over() {
    let Some(mut bed) = fixture(&["t"]) else { return };
    bed.rig.appends = false;
    bed.rig.run_well();
    std::fs::remove_dir_all(bed.rig.home.path().join("state")).unwrap();
    bed.sql("INSERT INTO t SELECT a.id * 100 + b.id * 10 + c.id, 0, 0 FROM t a, t b, t c");
    bed.sql("INSERT INTO t SELECT a.id * 1000 + b.id, 0, 0 FROM t a, t b");
    (bed.rig.sink, bed.rig.snapshot) =
        ("on_existing = 'replace'".to_owned(), "rows_per_second = 1\nchunk_rows = 2".to_owned());
    let mut engine = bed.start();
    bed.sql("ALTER TABLE t RENAME COLUMN v TO renamed");
    engine.wait_for_log("the ALTER", PATIENCE, |log| log.contains("RENAME COLUMN"));
    assert_eq!(bed.rig.row_count(&bed.up, "t"), 2);
    bed.command(&["set", "rows_per_second=0"]);
    engine.wait_for_log("the swap", PATIENCE, |log| log.contains("rebuild done"));
    bed.stop_when_equal(engine, &["t"]);
    assert_eq!(bed.columns("t"), "id renamed w");
}

#[test]
fn a_new_merged_table_holds_the_decimals_of_every_shard() {
    let Some(mut bed) = fixture(&["t_0", "t_1"]) else { return };
    bed.sql(
        "ALTER TABLE t_0 MODIFY v DECIMAL(10, 2); ALTER TABLE t_1 MODIFY v DECIMAL(8, 4); UPDATE t_1 SET v = 1.2345",
    );
    bed.rig.sink = format!("[[route]]\nmatch = '*.t_*'\nto = '{}.t'\nshard = '{{table}}'\nlast = true", bed.up);
    assert_says(&bed.command(&["check", "--ddl"]), &["`v` DECIMAL(12,4)"]);
    bed.command(&["run", "--until", "current", "--verify"]);
    assert_eq!(bed.rig.row_count(&bed.up, "t"), 4);
}
