//! Comments, distribution, buckets, indexes and properties of the tables that millstream creates.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::engine::Output;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;

use super::bed::{Bed, assert_says, beds, plain};

/// Runs a command with more sections at the end of the configuration.
fn with(bed: &Bed<'_>, sections: &str, args: &[&str]) -> Output {
    bed.rig.home.finish(Some(&format!("{}\n{sections}", bed.rig.config())), args, PATIENCE)
}

#[track_caller]
fn run_with(bed: &Bed<'_>, sections: &str) -> Output {
    let output = with(bed, sections, &["run", "--until", "current"]);
    assert!(output.exit.success(), "{}", output.stderr);
    output
}

pub(super) fn shown(bed: &Bed<'_>, database: &str, table: &str) -> String {
    bed.rig.sim().sql(&format!("SHOW CREATE TABLE {database}.{table}")).unwrap()[0][1].clone().unwrap()
}

/// The comment of the table `t`, then those of its source columns.
pub(super) fn comments(bed: &Bed<'_>, database: &str) -> Vec<String> {
    let schema = bed.rig.sim().schema(database, "t").unwrap();
    let columns = schema.visible().filter(|column| !column.name.starts_with("_ms_"));
    [schema.comment.clone()].into_iter().chain(columns.map(|column| column.comment.clone())).collect()
}

#[test]
fn comments_are_copied_and_follow_the_source_but_a_users_own_stay() {
    let table = r#"SET NAMES utf8mb4; CREATE TABLE t (id INT PRIMARY KEY COMMENT '编号 it''s "x"', v INT COMMENT 'a\\b''s', w INT)
                   COMMENT '订单''s "a\\b"'; INSERT INTO t VALUES (1, 1, 1)"#;
    for bed in beds(server::database(), table) {
        let expect = |expected: &[&str]| [&bed.up, &bed.log].map(|db| assert_eq!(comments(&bed, db), expected, "{db}"));
        assert_says(&bed.command(&["check", "--ddl"]), &["`id` INT NOT NULL COMMENT \"编号 it's \\\"x\\\"\""]);
        bed.ends_equal(&["t"]);
        let first = [r#"订单's "a\b""#, r#"编号 it's "x""#, r"a\b's", ""];
        expect(&first);
        bed.sql("TRUNCATE t; INSERT INTO t VALUES (1, 1, 1)");
        bed.ends_equal(&["t"]);
        expect(&first);

        let mut engine = bed.start();
        bed.sql(r"ALTER TABLE t COMMENT 'new\\', MODIFY v INT, MODIFY w INT COMMENT 'weight'");
        engine.wait_until("changed comments", || {
            [&bed.up, &bed.log].iter().all(|db| comments(&bed, db) == [r"new\ ", first[1], "", "weight"])
        });
        bed.stop_when_equal(engine, &["t"]);

        bed.rig.sim().sql(&format!("ALTER TABLE {}.t MODIFY COLUMN w COMMENT 'mine'", bed.up)).unwrap();
        bed.sql(r#"ALTER TABLE t COMMENT 'last', MODIFY w INT COMMENT 'kg', ADD x INT COMMENT 'it''s "new"'"#);
        bed.ends_equal(&["t"]);
        assert_eq!(comments(&bed, &bed.log), ["last", first[1], "", "kg", r#"it's "new""#]);
        bed.sql(r"ALTER TABLE t MODIFY id BIGINT COMMENT 'k\\1', ADD y INT COMMENT 'y'");
        assert_says(&bed.ends_equal(&["t"]).stderr, &["rebuild done"]);
        assert_eq!(comments(&bed, &bed.up), ["last", r"k\1", "", "mine", r#"it's "new""#, "y"]);
    }
}

#[test]
fn a_rejected_comment_is_a_warning_and_a_comment_is_never_read_as_sql() {
    let tricky = r"x''\nDISTRIBUTED BY RANDOM BUCKETS 3\n";
    for bed in beds(server::database(), &format!("{} ALTER TABLE t COMMENT '{tricky}'", plain(&["t"]))) {
        bed.ends_equal(&["t"]);
        bed.sql("TRUNCATE t; INSERT INTO t VALUES (3, 3, 3)");
        assert!(!bed.ends_equal(&["t"]).stderr.contains("using TRUNCATE"));
        assert_eq!(bed.rig.sim().schema(&bed.up, "t").unwrap().distribution, ["id"]);

        let (part, from, to) = (millstream_tests::doris::Part::Statement, "MODIFY COMMENT".into(), "MODIFY NO".into());
        bed.rig.sim().set(Knob::always(Fault::Misread { part, from, to }));
        bed.sql("ALTER TABLE t COMMENT 'second'; INSERT INTO t VALUES (4, 4, 4)");
        assert_says(&bed.ends_equal(&["t"]).stderr, &["cannot copy the source's comments"]);
        bed.rig.sim().clear_knobs();
        bed.ends_equal(&["t"]);
        assert_eq!(comments(&bed, &bed.up)[0], "second");
    }
}

#[test]
fn new_tables_get_the_layout_and_check_names_what_existing_ones_lack() {
    let tables = format!("CREATE TABLE t (a INT, b INT, v INT, PRIMARY KEY (a, b)); {}", plain(&["small"]));
    for mut bed in beds("layout_settings", &tables) {
        bed.rig.sink = "properties = { compression = \"snappy\", group_commit_interval_ms = 77 }".to_owned();
        let section = |settings: &str| format!("[[table]]\nmatch = \"layout_settings.t\"\n{settings}\n");
        for (settings, message) in [
            ("distribute = [\"v\"]", "distribute: \"v\" is not a key column; use columns of the key (a, b)"),
            ("indexes = [\"INDEX i (nope) USING INVERTED\"]", "indexes: there is no column \"nope\""),
            ("indexes = [\"v\"]", "table[0].indexes[0]"),
            ("properties.function_column.sequence_col = \"v\"", "table[0].properties.function_column.sequence_col"),
            ("buckets = 0", "table[0].buckets"),
        ] {
            let output = with(&bed, &section(settings), &["check"]);
            assert_eq!(output.exit.code, 2, "{settings}");
            assert_says(&output.stderr, &[message]);
        }
        let layout = section(
            "distribute = [\"b\"]\nbuckets = 3\nindexes = [\"INDEX by_v (v) USING INVERTED\"]\n\
             properties = { compression = \"zlib\" }",
        );
        run_with(&bed, &layout);
        bed.sql("CREATE TABLE later (id INT PRIMARY KEY)");
        run_with(&bed, &layout);
        for database in [&bed.up, &bed.log] {
            assert_says(&shown(&bed, database, "t"), &["HASH(`b`) BUCKETS 3", "by_v", "\"ZLIB\"", "\"77\""]);
            for table in ["small", "later"] {
                assert_says(&shown(&bed, database, table), &["BUCKETS 3", "\"SNAPPY\""]);
                assert_eq!(bed.rig.sim().schema(database, table).unwrap().bucket_count(), 3);
            }
        }
        let says = |sections: &str| {
            let output = with(&bed, sections, &["check"]);
            output.stdout + &output.stderr
        };
        assert!(!says(&layout).contains("--layout"));
        let changed = section("distribute = [\"a\"]\nbuckets = 5\nindexes = [\"INDEX by_b (b)\"]");
        let named =
            ["distribute (", "buckets (the table has 3)", "no index by_b", "compression (the table has \"ZLIB\")"];
        assert_says(&says(&changed), &named);
    }
}
