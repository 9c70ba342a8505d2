//! `check` and a first start agree about tables that Doris already has.

use millstream_tests::rig::assert_says;

use super::fixture;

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
        let Some(rig) = fixture(&["t"]) else { return };
        let mut config = rig.config();
        if is_scanned {
            rig.source_sql(&format!("ALTER TABLE t DROP PRIMARY KEY; GRANT LOCK TABLES ON {}.* TO repl", rig.database));
            config = config.replace("mode = \"upsert\"", "mode = \"append\"");
        }
        let first = rig.command_with(&config, &["run", "--until", "current"]);
        assert!(first.exit.success(), "{first:?}");
        std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
        for args in [&["check"][..], &["run", "--until", "current"]] {
            let output = rig.command_with(&config, &[args, &["--on-existing", mode]].concat());
            assert_eq!(output.exit.success(), expected.is_ok(), "{mode} {args:?}: {output:?}");
            assert_says(&output.stderr, expected.err().as_slice());
        }
        assert_eq!(rig.row_count(&rig.log, "t"), expected.unwrap_or(2), "{mode}");
    }
}

#[test]
fn check_names_a_table_that_was_dropped_in_doris() {
    let Some(rig) = fixture(&["t", "u"]) else { return };
    rig.run_well();
    rig.sql(&format!("DROP TABLE {}.t", rig.up)).unwrap();
    assert_says(&rig.succeeds(&["check"]).stdout, &[&format!("{}.t no longer exists in Doris", rig.up)]);
    assert_says(&rig.run().stderr, &["quarantined target"]);
    assert_says(&rig.succeeds(&["check"]).stdout, &[&format!("{}.t is quarantined", rig.up)]);
}

#[test]
fn a_column_is_renamed_while_a_table_is_taken_over() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.appends = false;
    rig.run_well();
    std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
    rig.source_sql("INSERT INTO t SELECT a.id * 100 + b.id * 10 + c.id, 0, 0 FROM t a, t b, t c");
    rig.source_sql("INSERT INTO t SELECT a.id * 1000 + b.id, 0, 0 FROM t a, t b");
    (rig.sink, rig.snapshot) = ("on_existing = 'replace'".to_owned(), "rows_per_second = 1\nchunk_rows = 2".to_owned());
    let mut engine = rig.start();
    rig.source_sql("ALTER TABLE t RENAME COLUMN v TO renamed");
    engine.logs("RENAME COLUMN");
    assert_eq!(rig.row_count(&rig.up, "t"), 2);
    rig.succeeds(&["set", "rows_per_second=0"]);
    engine.logs("rebuild done");
    rig.stop_when_equal(engine, &["t"]);
    assert_eq!(rig.columns("t"), "id renamed w");
}

#[test]
fn a_new_merged_table_holds_the_decimals_of_every_shard() {
    let Some(mut rig) = fixture(&["t_0", "t_1"]) else { return };
    rig.source_sql(
        "ALTER TABLE t_0 MODIFY v DECIMAL(10, 2); ALTER TABLE t_1 MODIFY v DECIMAL(8, 4); UPDATE t_1 SET v = 1.2345",
    );
    rig.sink = format!("[[route]]\nmatch = '*.t_*'\nto = '{}.t'\nshard = '{{table}}'\nlast = true", rig.up);
    assert_says(&rig.succeeds(&["check", "--ddl"]).stdout, &["`v` DECIMAL(12,4)"]);
    rig.succeeds(&["run", "--until", "current", "--verify"]);
    assert_eq!(rig.row_count(&rig.up, "t"), 4);
}
