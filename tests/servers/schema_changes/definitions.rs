//! Targets that users have created keep their definitions through ALTER, TRUNCATE and rebuilds.

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::rig::{Rig, assert_says, rigs};
use millstream_tests::server;

const COLUMNS: &str = "id INT NOT NULL, s VARCHAR(40) NOT NULL, v VARCHAR(80) NULL, n INT NULL";

/// Returns SQL that creates these source tables, each with the primary key (`id`, `s`) and one row.
fn sources(tables: &[&str]) -> String {
    let create = |t| {
        format!(
            "CREATE TABLE {t} (id INT, s VARCHAR(10), v VARCHAR(20), n INT, PRIMARY KEY (id, s));
             INSERT INTO {t} VALUES (1, '5\" disk', '7', 1);"
        )
    };
    tables.iter().map(create).collect()
}

/// A user's upsert target: its name, columns, clauses after the key, and further properties.
type Target<'a> = (&'a str, &'a str, &'a str, &'a str);

fn create(rig: &Rig, (table, columns, clauses, properties): Target<'_>) {
    rig.sim().create_database(&rig.up);
    let sql = format!(
        "CREATE TABLE {}.{table} ({columns}) UNIQUE KEY(id, s) {clauses} DISTRIBUTED BY HASH(id) BUCKETS 2 \
         PROPERTIES ('replication_num' = '1', 'function_column.sequence_type' = 'bigint'{properties})",
        rig.up
    );
    rig.sql(&sql).unwrap();
}

fn shown(rig: &Rig, table: &str) -> String {
    rig.sql(&format!("SHOW CREATE TABLE {}.{table}", rig.up)).unwrap().1[0][1].clone().unwrap()
}

fn rig_like(profile: Profile, database: &str, tables: &str) -> Option<Rig> {
    Rig::create_with(server::lease()?, database, tables, SimOptions::profile(profile))
}

/// Doris versions differ in how they quote text in SHOW CREATE TABLE.
#[test]
fn text_that_doris_prints_as_invalid_sql_survives_truncate_and_rebuild() {
    let indexed =
        format!("{COLUMNS}, INDEX `idx-v` (v) USING INVERTED COMMENT \"it's\", INDEX `order` (s) USING INVERTED");
    let targets: [Target<'_>; 5] = [
        ("commented", COLUMNS, "COMMENT \"the customer's \\\"orders\\\"\nProperties: none\"", ""),
        ("indexed", &indexed, "", ", 'bloom_filter_columns' = 'v', 'compression' = 'zstd'"),
        (
            "texts",
            "id INT NOT NULL COMMENT \"it's \\\"id\\\"\", s VARCHAR(40) NOT NULL, \
             v VARCHAR(80) NULL DEFAULT '{\"a\":1}' COMMENT '0: new,\n1: paid', n INT NULL DEFAULT '5'",
            "",
            "",
        ),
        ("listed", COLUMNS, "PARTITION BY LIST(s) (PARTITION `in` VALUES IN ('5\" disk', \"it's\"))", ""),
        ("automatic", COLUMNS, "AUTO PARTITION BY LIST(s) ()", ""),
    ];
    let tables = targets.map(|target| target.0);
    let profiles = [(Profile::V4_0, "df_text"), (Profile::V3_0, "df_text3")];
    for (profile, database) in profiles.into_iter().take(if is_long() { 2 } else { 1 }) {
        let Some(rig) = rig_like(profile, database, &sources(&tables)) else { return };
        targets.into_iter().for_each(|target| create(&rig, target));
        rig.run_well();
        let before = tables.map(|table| shown(&rig, table));
        for t in tables {
            rig.source_sql_with_scan(&format!(
                "TRUNCATE {t}; INSERT INTO {t} VALUES (2, '5\" disk', 'x', 2); ALTER TABLE {t} MODIFY n DECIMAL(9,1)"
            ));
        }
        let log = rig.ends_equal(&tables).stderr;
        assert!(!log.contains("using TRUNCATE") && !log.contains("cannot keep"), "{log}");
        assert_eq!(
            tables.map(|table| shown(&rig, table)),
            before.map(|text| text.replace("`n` int", "`n` decimal(9,1)"))
        );
    }
}

#[test]
fn a_rebuild_logs_what_the_new_columns_cannot_have_and_keeps_the_rest() {
    let indexed = format!(
        "{COLUMNS}, INDEX ng (v) USING NGRAM_BF, INDEX words (v) USING INVERTED PROPERTIES('parser' = 'english'), \
         INDEX plain (v) USING INVERTED"
    );
    let bloom = ", 'bloom_filter_columns' = 'v,n'";
    let cases: [(Target<'_>, &str, &str, &str); 8] = [
        (("bloom", COLUMNS, "", bloom), "MODIFY n DOUBLE", "the bloom filter on column `n`", "columns\" = \"v\""),
        (
            ("dropped", COLUMNS, "", bloom),
            "DROP v, MODIFY id BIGINT",
            "the bloom filter on column `v`",
            "columns\" = \"n\"",
        ),
        (("indexed", &indexed, "", ""), "MODIFY v INT", "the index `ng`; the index `words`", "INDEX plain"),
        (("clustered", COLUMNS, "CLUSTER BY (n)", ""), "MODIFY n DOUBLE", "CLUSTER BY (n)", "BUCKETS 2"),
        (
            ("grouped", COLUMNS, "", ", 'colocate_with' = 'g'"),
            "MODIFY id BIGINT",
            "the colocation group g",
            "HASH(`id`)",
        ),
        (("renamed", COLUMNS, "AUTO PARTITION BY LIST(s) ()", ""), "RENAME COLUMN s TO kind", "", "BY LIST (`kind`)"),
        (
            ("stored", COLUMNS, "", ", 'row_store_columns' = 'v,n'"),
            "RENAME COLUMN v TO w, ADD `a``b` INT; TRUNCATE stored",
            "the row store of column `v`",
            "`a`b` int",
        ),
        (
            ("required", "id INT NOT NULL, s VARCHAR(40) NOT NULL, v VARCHAR(80) NOT NULL DEFAULT 'x', n INT", "", ""),
            "MODIFY id BIGINT",
            "the constraint `pk` PRIMARY KEY (id, s)",
            "`v` varchar(80) NOT NULL DEFAULT \"x\"",
        ),
    ];
    let tables = cases.map(|(target, ..)| target.0);
    let sources =
        sources(&tables).replace(" stored ", " `stored` ") + "ALTER TABLE required MODIFY v VARCHAR(20) NOT NULL";
    for mut rig in rigs("df_lost", &sources) {
        rig.top = "[schema]\ndrops = \"follow\"".to_owned();
        cases.iter().for_each(|(target, ..)| create(&rig, *target));
        rig.sql("ALTER TABLE up_df_lost.required ADD CONSTRAINT pk PRIMARY KEY (id, s)").unwrap();
        rig.run_well();
        for ((table, ..), change, ..) in cases {
            rig.source_sql_with_scan(&format!("ALTER TABLE `{table}` {}", change.replace(" stored", " `stored`")));
        }
        // The comparison cannot read a column with a backtick in its name.
        let log = rig.ends_equal(&Vec::from_iter(tables.into_iter().filter(|table| *table != "stored"))).stderr;
        assert_eq!(rig.row_count(&rig.up, "stored"), 0);
        for ((table, ..), _, lost, kept) in cases {
            let line =
                log.lines().find(|line| line.contains("cannot keep") && line.contains(&format!("up_df_lost.{table}")));
            assert!(line.map_or(lost.is_empty(), |line| !lost.is_empty() && line.contains(lost)), "{table}: {log}");
            assert_says(&shown(&rig, &format!("`{table}`")), &[kept]);
        }
    }
}

/// Before 4.0, a DOUBLE cannot have an inverted index.
#[test]
fn a_rebuild_that_doris_rejects_is_tried_without_the_indexes_of_changed_columns() {
    let Some(rig) = rig_like(Profile::V3_0, server::database(), &sources(&["t"])) else { return };
    create(&rig, ("t", &format!("{COLUMNS}, INDEX i (n) USING INVERTED, INDEX j (v) USING INVERTED"), "", ""));
    rig.run_well();
    rig.source_sql("ALTER TABLE t MODIFY n DOUBLE");
    assert_says(&rig.ends_equal(&["t"]).stderr, &["the index `i`"]);
    assert_says(&shown(&rig, "t"), &["INDEX j"]);
}

#[test]
fn a_widened_column_keeps_its_comment_and_default_without_a_rebuild() {
    let source = sources(&["t"]) + "ALTER TABLE t ADD u DATETIME";
    for rig in rigs(server::database(), &source) {
        let columns = "id INT NOT NULL, s VARCHAR(40) NOT NULL, v VARCHAR(80) NULL DEFAULT 'it''s', \
                       n INT NULL COMMENT \"it's \\\"n\\\"\", u DATETIME NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP";
        create(&rig, ("t", columns, "", ""));
        rig.run_well();
        let before = shown(&rig, "t");
        rig.source_sql(
            "ALTER TABLE t MODIFY v VARCHAR(30), MODIFY n BIGINT, MODIFY u DATETIME(3), ADD f FLOAT DEFAULT 0.1",
        );
        let log = rig.ends_equal(&["t"]).stderr;
        assert!(!log.contains("rebuil"), "{log}");
        let wider = before.replace("(80)", "(120)").replace("`n` int", "`n` bigint").replace("datetime", "datetime(3)");
        assert_eq!(
            shown(&rig, "t"),
            wider.replace("\n) ENGINE", ",\n  `f` float NULL DEFAULT \"0.10000000149011612\"\n) ENGINE")
        );
    }
}

/// The target's partition cannot be recreated, because its value contains both kinds of quotes and Doris 2.1 resolves
/// escapes in such values.
#[test]
fn a_target_that_cannot_be_copied_stops_no_other_and_the_advice_works() {
    let Some(rig) = rig_like(Profile::V2_1, "df_stuck", &sources(&["t", "other"])) else { return };
    create(&rig, ("t", COLUMNS, "PARTITION BY LIST(s) (PARTITION p VALUES IN ('5\" disk', 'a\"b\\'c'))", ""));
    rig.run_well();
    rig.source_sql("TRUNCATE t; INSERT INTO t VALUES (2, '5\" disk', 'x', 2)");
    assert_says(&rig.ends_equal(&["t"]).stderr, &["using TRUNCATE"]);

    rig.source_sql("ALTER TABLE t MODIFY n DOUBLE");
    for id in 2..4 {
        rig.source_sql(&format!("INSERT INTO other (id, s) VALUES ({id}, '')"));
        let output = rig.run();
        assert!(output.exit.code == 1 && rig.differences("other").is_empty(), "{}", output.stderr);
        assert_says(&rig.status_text(), &["definition of up_df_stuck.t in Doris. Or rename that table"]);
        rig.follow_advice("t");
    }
    rig.sql("ALTER TABLE up_df_stuck.t RENAME aside").unwrap();
    rig.ends_equal(&["t", "other"]);
}

#[test]
fn a_table_from_an_older_doris_is_rebuilt_without_the_properties_that_were_retired() {
    let Some(rig) = rig_like(Profile::V4_0, server::database(), &sources(&["t"])) else { return };
    let properties =
        ", 'inverted_index_storage_format' = 'V1', 'disable_auto_compaction' = 'true', 'compression' = 'zstd'";
    create(&rig, ("t", COLUMNS, "", properties));
    rig.run_well();

    for (part, message) in [
        ("\"V1\"", "Inverted index V1 is deprecated and no longer allowed"),
        ("disable_auto_compaction", "Unknown properties: {disable_auto_compaction=true}"),
    ] {
        rig.sim().set(Knob::always(Fault::StatementFails { message: message.to_owned() }).table(part));
    }
    rig.source_sql_with_scan("TRUNCATE t; INSERT INTO t VALUES (2, 'a', 'x', 2); ALTER TABLE t MODIFY id BIGINT");
    assert_says(&rig.ends_equal(&["t"]).stderr, &["the property disable_auto_compaction, which Doris rejects"]);
    assert_says(&shown(&rig, "t"), &["`id` bigint", "\"V3\"", "ZSTD"]);
}

#[test]
fn an_upgraded_doris_takes_the_names_that_a_new_one_takes() {
    let tables = "CREATE TABLE `Sales Order` (id INT PRIMARY KEY); INSERT INTO `Sales Order` VALUES (1)";
    let Some(rig) = rig_like(Profile::V4_0, server::database(), tables) else { return };
    rig.sim().sql("SET GLOBAL enable_unicode_name_support = false").unwrap();
    rig.run_well();

    rig.source_sql(
        "ALTER TABLE `Sales Order` ADD `a(b)` INT; TRUNCATE `Sales Order`; INSERT INTO `Sales Order` VALUES (2, 3)",
    );
    rig.run_well();
    assert_eq!(rig.query("SELECT id, `a(b)` FROM up_$db.`Sales Order`"), ["2 3"]);
    assert_says(&rig.succeeds(&["check", "--ddl"]).stdout, &["SET enable_unicode_name_support = true"]);
}

#[test]
fn doris_is_upgraded_from_2_1_to_4_1_under_a_running_pipeline() {
    let tables = ["emptied", "rebuilt", "sorted"];
    let Some(mut rig) = rig_like(Profile::V2_1, server::database(), &sources(&tables)) else { return };
    rig.appends = false;
    create(&rig, ("sorted", COLUMNS, "CLUSTER BY (n)", ""));
    rig.go_live();

    rig.sim().upgrade(Profile::V4_1);
    assert_says(&shown(&rig, "sorted"), &["\"V1\"", "ORDER BY (`n`)"]);
    let copy = shown(&rig, "rebuilt").replacen("`rebuilt`", &format!("{}.copied", rig.up), 1);
    assert_says(&rig.sim().sql(&copy).unwrap_err(), &["no longer allowed"]);

    rig.source_sql_with_scan(
        "TRUNCATE emptied; INSERT INTO emptied VALUES (2, 'a', 'x', 2); \
         ALTER TABLE rebuilt DROP PRIMARY KEY, ADD PRIMARY KEY (s); ALTER TABLE sorted MODIFY id BIGINT; \
         CREATE TABLE `Sales Order` (id INT PRIMARY KEY, d DOUBLE); INSERT INTO `Sales Order` VALUES (1, 0.1)",
    );
    rig.until("the new table", || rig.sim().tables(&rig.up).contains(&"Sales_Order".to_owned()));
    rig.catch_up(&[]);
    assert_eq!(tables.map(|table| rig.differences(table).len()), [0; 3]);
    assert_eq!(rig.query("SELECT id FROM up_$db.Sales_Order"), ["1"], "a pipeline keeps its rules for names");
    assert_says(&shown(&rig, "sorted"), &["`id` bigint", "\"V3\"", "ORDER BY (`n`)"]);
    rig.expect("verify", 0, "");
    assert!(!rig.engine_log().contains("using TRUNCATE"), "{}", rig.engine_log());
}
