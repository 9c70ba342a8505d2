//! Tests of parsing, adapting and writing definitions.

use super::*;

fn shown(body: &str, clauses: &str, properties: &str) -> String {
    format!(
        "CREATE TABLE `t` (\n  {body}\n) ENGINE=OLAP\n{clauses}\nPROPERTIES (\n{properties}\
         \"enable_unique_key_merge_on_write\" = \"true\",\n\"function_column.sequence_type\" = \"bigint\"\n);"
    )
}

/// A table with every kind of text that Doris prints without escaping it.
fn awkward() -> String {
    shown(
        "`id` int NOT NULL,\n  `s` varchar(20) NOT NULL COMMENT 'it's \\\"old\\\"',\n  \
         `a`b` varchar(80) NULL DEFAULT \"{\"a\":1}\" COMMENT \"0: new,\n1: paid\",\n  \
         `w` varchar(9) NULL DEFAULT \"it''s\",\n  \
         `u` datetime(3) NULL DEFAULT CURRENT_TIMESTAMP(3) ON UPDATE CURRENT_TIMESTAMP(3),\n  \
         `g` boolean AS ((`w` IS NOT NULL)) NULL,\n  `n` bigint NOT NULL AUTO_INCREMENT(7),\n  \
         INDEX idx-v (`a`b`) USING INVERTED PROPERTIES(\"lower_case\" = \"true\", \"parser\" = \"english\") COMMENT \"a\\b\"",
        "UNIQUE KEY(`id`, `s`)\nCOMMENT 'the customer's orders\nPROPERTIES'\nPARTITION BY LIST (`s`)\n\
         (PARTITION order VALUES IN (\"5\" disk\",\"it's\",NULL)(\"storage_policy\" = \"cold\"),\nPARTITION rest)\n\
         DISTRIBUTED BY HASH(`id`) BUCKETS 4",
        "\"row_store_columns\" = \"gone,w\",\n",
    )
}

#[track_caller]
fn assert_has(sql: &str, parts: &[&str]) {
    for part in parts {
        assert!(sql.contains(part), "{part}\nis not in\n{sql}");
    }
}

#[test]
fn a_copy_quotes_what_doris_prints_without_quoting() {
    let (copy, lost) = Definition::parse(&awkward(), &[]).unwrap().adapted(None, Caution::Usual);
    assert_has(
        &copy.create_sql("`new`"),
        &[
            "`s` varchar(20) NOT NULL COMMENT \"it's \\\"old\\\"\",\n",
            "`a``b` varchar(80) NULL DEFAULT '{\"a\":1}' COMMENT \"0: new,\n1: paid\",\n",
            "DEFAULT \"it''s\",\n",
            "DEFAULT CURRENT_TIMESTAMP(3) ON UPDATE CURRENT_TIMESTAMP(3),\n",
            "`g` boolean AS ((`w` IS NOT NULL)) NULL,\n  `n` bigint NOT NULL AUTO_INCREMENT(7),\n",
            "INDEX `idx-v` (`a``b`) USING INVERTED PROPERTIES(\"lower_case\" = \"true\", \"parser\" = \"english\") COMMENT \"a\\\\b\"\n",
            "\nCOMMENT \"the customer's orders\nPROPERTIES\"\n",
            "(PARTITION `order` VALUES IN ('5\" disk',\"it's\",NULL)('storage_policy' = 'cold'),\nPARTITION `rest`)\n",
            "\"row_store_columns\" = \"w\",\n",
        ],
    );
    assert_eq!(lost, ["the row store of column `gone`"]);
}

#[test]
fn desc_disambiguates_text_that_looks_like_another_column() {
    let text = shown(
        "`a` b` int NOT NULL COMMENT \"x\\\",\n  `c` int NULL\",\n  `d` text NULL DEFAULT \"\" COMMENT \"\"",
        "UNIQUE KEY(`a` b`)\nDISTRIBUTED BY HASH(`a` b`) BUCKETS 1",
        "",
    );
    let described =
        [Described { name: "a` b", default: None }, Described { name: "d", default: Some("\" COMMENT \"") }];
    let table = Definition::parse(&text, &described).unwrap();
    assert_eq!(table.column("a` b").unwrap().comment, "x\",\n  `c` int NULL");
    assert_eq!(table.column("d").unwrap().to_string(), "`d` text NULL DEFAULT '\" COMMENT \"'");
    assert_eq!(Definition::parse(&text, &[described[0], Described { name: "other", default: None }]), None);
}

#[test]
fn a_partition_that_cannot_be_written_is_skipped_only_if_doris_creates_it_again() {
    let text = |auto: &str| {
        let partitions = "(PARTITION p1 VALUES IN (\"a\"),\nPARTITION p2 VALUES IN (\"'\"\"\"\\\"))";
        shown(
            "`s` varchar(9) NOT NULL",
            &format!("{auto}PARTITION BY LIST (`s`)\n{partitions}\nDISTRIBUTED BY RANDOM"),
            "",
        )
    };
    assert_has(&recreate(&text("AUTO ")).unwrap()[0], &["\n(PARTITION `p1` VALUES IN ('a'))\n"]);
    assert_eq!(recreate(&text("")), None);
}

#[test]
fn truncated_and_damaged_text_never_panics() {
    let text = awkward();
    for at in 0..text.len().saturating_sub(1) {
        let (before, after) = text.split_at(at);
        assert_eq!(recreate(before), None, "{before}");
        for inserted in ["é", "`", "\"", "'", "\\", "\n", ")", "("] {
            drop(recreate(&format!("{before}{inserted}{after}")));
        }
    }
}

/// Rebuilds a table with the key (`id`, `d`) for these columns. `!` marks NOT NULL.
fn rebuilt(columns: &str, key_columns: usize, renames: &[(&str, &str)], caution: Caution) -> (String, String) {
    let text = shown(
        "`id` int NOT NULL,\n  `d` date NOT NULL COMMENT \"day\",\n  `v` varchar(80) NULL DEFAULT \"x\",\n  \
         `n` int NOT NULL DEFAULT \"5\",\n  INDEX iv (`v`) USING NGRAM_BF,\n  INDEX i (`n`) USING INVERTED",
        "UNIQUE KEY(`id`, `d`)\nCLUSTER BY (`n`)\nAUTO PARTITION BY RANGE (date_trunc(`d`, 'month'))\n()\n\
         DISTRIBUTED BY HASH(`id`) BUCKETS 4",
        "\"bloom_filter_columns\" = \"v, n\",\n\"colocate_with\" = \"g\",\n",
    );
    let column = |text: &str| {
        let (name, ty) = text.split_once(' ').unwrap();
        let doris_type = DorisType::parse(ty.trim_end_matches('!')).unwrap();
        TargetColumn { name: name.into(), doris_type, nullable: !ty.ends_with('!'), source: Source::Column(0) }
    };
    let columns = columns.split(", ").map(column).collect();
    let database = String::new();
    let table = String::new();
    let target = TargetTable { database, table, mode: Mode::Upsert, columns, key_columns, staged: false };
    let renames = renames.iter().map(|(from, to)| ((*from).to_owned(), (*to).to_owned())).collect();
    let carried = Carried { renames, ..Carried::default() };
    let (table, lost) = Definition::parse(&text, &[]).unwrap().adapted(Some((&target, &carried)), caution);
    (table.create_sql("`new`"), lost.join("; "))
}

#[test]
fn a_rebuild_keeps_compatible_settings_and_reports_the_rest() {
    for (columns, keys, kept, lost) in [
        ("id int!, d date!, v text, n bigint!", 2, "`n` BIGINT NOT NULL DEFAULT '5',\n  INDEX `iv`", ""),
        ("id int!, d date!, v text, n int", 2, "`n` INT NULL DEFAULT '5'", ""),
        ("id bigint!, d date!, v text, n int", 2, "HASH(`id`) BUCKETS 4", "the colocation group g"),
        ("id int!, d date!, v int, n int", 2, "`v` INT NULL,", "the default of column `v`; the index `iv`"),
        ("id int!, d date!, v text, n double", 2, "INDEX `i`", "CLUSTER BY (n); the bloom filter on column `n`"),
        ("id int!, d date!, n int", 2, "columns\" = \"n\"", "the index `iv`; the bloom filter on column `v`"),
        ("id int!, d date!, v text, n int", 1, "`d` DATE NULL COMMENT \"day\"", "the partitioning by (d)"),
        ("d date!, id int!, v text, n int", 1, "HASH(`d`)", "the distribution by (id); the colocation group g"),
    ] {
        let (sql, found) = rebuilt(columns, keys, &[], Caution::Usual);
        assert_has(&sql, &[kept]);
        assert_eq!(found, lost, "{columns}");
    }
    let (_, lost) = rebuilt("id int!, d date!, v varchar(80), n bigint", 2, &[], Caution::High);
    assert_eq!(lost, "the default of column `n`; the index `i`");
}

#[test]
fn a_rebuild_follows_the_renames_that_the_old_table_missed() {
    let renames = [("earlier", "n"), ("d", "e"), ("v", "w"), ("e", "day")];
    let (sql, lost) = rebuilt("id int!, day date!, w varchar(80), n int, d int", 2, &renames, Caution::Usual);
    assert_has(
        &sql,
        &["`day` DATE NOT NULL COMMENT \"day\"", "date_trunc(`day`, ", "`iv` (`w`)", "\"w,n\"", "`d` INT NULL,"],
    );
    assert_eq!(lost, "");
}

#[test]
fn a_rebuild_keeps_the_typed_paths_of_a_variant() {
    let typed = "`j` variant<'a b':int,'c':array<text>,PROPERTIES (\"variant_max_subcolumns_count\" = \"9\")> NULL";
    let text =
        shown(&format!("`id` int NOT NULL,\n  {typed}"), "UNIQUE KEY(`id`)\nDISTRIBUTED BY HASH(`id`) BUCKETS 1", "");
    let column = |name: &str, doris_type| TargetColumn {
        name: name.into(),
        doris_type,
        nullable: true,
        source: Source::Column(0),
    };
    let columns = vec![column("id", DorisType::Int), column("j", DorisType::Variant)];
    let database = String::new();
    let table = String::new();
    let target = TargetTable { database, table, mode: Mode::Upsert, columns, key_columns: 1, staged: false };
    let rebuilt =
        |caution| Definition::parse(&text, &[]).unwrap().adapted(Some((&target, &Carried::default())), caution);
    assert_has(&rebuilt(Caution::Usual).0.create_sql("`new`"), &[typed]);
    assert_has(&rebuilt(Caution::High).1.concat(), &["the type variant<"]);
}
