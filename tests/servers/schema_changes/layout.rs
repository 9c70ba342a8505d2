//! Comments, distribution, buckets, indexes and properties of the tables that millstream creates.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::engine::Output;
use millstream_tests::rig::{Rig, assert_says, plain, rigs};
use millstream_tests::server;

/// Runs a command with more sections at the end of the configuration.
fn with(rig: &Rig, sections: &str, args: &[&str]) -> Output {
    rig.command_with(&format!("{}\n{sections}", rig.config()), args)
}

#[track_caller]
fn run_with(rig: &Rig, sections: &str) -> Output {
    let output = with(rig, sections, &["run", "--until", "current"]);
    assert!(output.exit.success(), "{}", output.stderr);
    output
}

pub(super) fn shown(rig: &Rig, database: &str, table: &str) -> String {
    rig.sim().sql(&format!("SHOW CREATE TABLE {database}.{table}")).unwrap()[0][1].clone().unwrap()
}

/// The comment of the table `t`, then those of its source columns.
pub(super) fn comments(rig: &Rig, database: &str) -> Vec<String> {
    let schema = rig.sim().schema(database, "t").unwrap();
    let columns = schema.visible().filter(|column| !column.name.starts_with("_ms_"));
    [schema.comment.clone()].into_iter().chain(columns.map(|column| column.comment.clone())).collect()
}

#[test]
fn comments_are_copied_and_follow_the_source_but_a_users_own_stay() {
    let table = r#"SET NAMES utf8mb4; CREATE TABLE t (id INT PRIMARY KEY COMMENT '编号 it''s "x"', v INT COMMENT 'a\\b''s', w INT)
                   COMMENT '订单''s "a\\b"'; INSERT INTO t VALUES (1, 1, 1)"#;
    for rig in rigs(server::database(), table) {
        let expect = |expected: &[&str]| [&rig.up, &rig.log].map(|db| assert_eq!(comments(&rig, db), expected, "{db}"));
        assert_says(&rig.succeeds(&["check", "--ddl"]).stdout, &["`id` INT NOT NULL COMMENT \"编号 it's \\\"x\\\"\""]);
        rig.ends_equal(&["t"]);
        let first = [r#"订单's "a\b""#, r#"编号 it's "x""#, r"a\b's", ""];
        expect(&first);
        rig.source_sql("TRUNCATE t; INSERT INTO t VALUES (1, 1, 1)");
        rig.ends_equal(&["t"]);
        expect(&first);

        let mut engine = rig.start();
        rig.source_sql(r"ALTER TABLE t COMMENT 'new\\', MODIFY v INT, MODIFY w INT COMMENT 'weight'");
        engine.wait_until("changed comments", || {
            [&rig.up, &rig.log].iter().all(|db| comments(&rig, db) == [r"new\ ", first[1], "", "weight"])
        });
        rig.stop_when_equal(engine, &["t"]);

        rig.sim().sql(&format!("ALTER TABLE {}.t MODIFY COLUMN w COMMENT 'mine'", rig.up)).unwrap();
        rig.source_sql(r#"ALTER TABLE t COMMENT 'last', MODIFY w INT COMMENT 'kg', ADD x INT COMMENT 'it''s "new"'"#);
        rig.ends_equal(&["t"]);
        assert_eq!(comments(&rig, &rig.log), ["last", first[1], "", "kg", r#"it's "new""#]);
        rig.source_sql_with_scan(r"ALTER TABLE t MODIFY id BIGINT COMMENT 'k\\1', ADD y INT COMMENT 'y'");
        assert_says(&rig.ends_equal(&["t"]).stderr, &["rebuild done"]);
        assert_eq!(comments(&rig, &rig.up), ["last", r"k\1", "", "mine", r#"it's "new""#, "y"]);
    }
}

#[test]
fn a_rejected_comment_is_a_warning_and_a_comment_is_never_read_as_sql() {
    let tricky = r"x''\nDISTRIBUTED BY RANDOM BUCKETS 3\n";
    for rig in rigs(server::database(), &format!("{} ALTER TABLE t COMMENT '{tricky}'", plain(&["t"]))) {
        rig.ends_equal(&["t"]);
        rig.source_sql("TRUNCATE t; INSERT INTO t VALUES (3, 3, 3)");
        assert!(!rig.ends_equal(&["t"]).stderr.contains("using TRUNCATE"));
        assert_eq!(rig.sim().schema(&rig.up, "t").unwrap().distribution, ["id"]);

        let (part, from, to) = (millstream_tests::doris::Part::Statement, "MODIFY COMMENT".into(), "MODIFY NO".into());
        rig.sim().set(Knob::always(Fault::Misread { part, from, to }));
        rig.source_sql("ALTER TABLE t COMMENT 'second'; INSERT INTO t VALUES (4, 4, 4)");
        assert_says(&rig.ends_equal(&["t"]).stderr, &["cannot copy the source's comments"]);
        rig.sim().clear_knobs();
        rig.ends_equal(&["t"]);
        assert_eq!(comments(&rig, &rig.up)[0], "second");
    }
}

#[test]
fn new_tables_get_the_layout_and_check_names_what_existing_ones_lack() {
    let tables = format!("CREATE TABLE t (a INT, b INT, v INT, PRIMARY KEY (a, b)); {}", plain(&["small"]));
    for mut rig in rigs("layout_settings", &tables) {
        rig.sink = "properties = { compression = \"snappy\", group_commit_interval_ms = 77 }".to_owned();
        let section = |settings: &str| format!("[[table]]\nmatch = \"layout_settings.t\"\n{settings}\n");
        for (settings, message) in [
            ("distribute = [\"v\"]", "distribute: \"v\" is not a key column; use columns of the key (a, b)"),
            ("indexes = [\"INDEX i (nope) USING INVERTED\"]", "indexes: there is no column \"nope\""),
            ("indexes = [\"v\"]", "table[0].indexes[0]"),
            ("properties.function_column.sequence_col = \"v\"", "table[0].properties.function_column.sequence_col"),
            ("buckets = 0", "table[0].buckets"),
        ] {
            let output = with(&rig, &section(settings), &["check"]);
            assert_eq!(output.exit.code, 2, "{settings}");
            assert_says(&output.stderr, &[message]);
        }
        let layout = section(
            "distribute = [\"b\"]\nbuckets = 3\nindexes = [\"INDEX by_v (v) USING INVERTED\"]\n\
             properties = { compression = \"zlib\" }",
        );
        run_with(&rig, &layout);
        rig.source_sql("CREATE TABLE later (id INT PRIMARY KEY)");
        run_with(&rig, &layout);
        for database in [&rig.up, &rig.log] {
            assert_says(&shown(&rig, database, "t"), &["HASH(`b`) BUCKETS 3", "by_v", "\"ZLIB\"", "\"77\""]);
            for table in ["small", "later"] {
                assert_says(&shown(&rig, database, table), &["BUCKETS 3", "\"SNAPPY\""]);
                assert_eq!(rig.sim().schema(database, table).unwrap().bucket_count(), 3);
            }
        }
        let says = |sections: &str| {
            let output = with(&rig, sections, &["check"]);
            output.stdout + &output.stderr
        };
        assert!(!says(&layout).contains("--layout"));
        let changed = section("distribute = [\"a\"]\nbuckets = 5\nindexes = [\"INDEX by_b (b)\"]");
        let named =
            ["distribute (", "buckets (the table has 3)", "no index by_b", "compression (the table has \"ZLIB\")"];
        assert_says(&says(&changed), &named);
    }
}
