//! How each release validates and describes databases, tables and columns. Expected values come from real FEs of 2.1,
//! 3.0 and 4.0.1.

use crate::client::*;
use millstream_doris_sim::{DorisSim, Profile};

const PROFILES: [Profile; 3] = [Profile::V2_1, Profile::V3_0, Profile::V4_0];

async fn all() -> Vec<DorisSim> {
    let mut sims = Vec::new();
    for profile in PROFILES {
        sims.push(start_with(as_recorded(profile)).await);
    }
    sims
}

/// A statement's error without the common prefix; empty on success.
fn said(sim: &DorisSim, statement: &str) -> String {
    let text = sim.sql(statement).map_or_else(|e| e, |_| String::new());
    text.trim_start_matches("errCode = 2, detailMessage = ").to_owned()
}

/// Runs a statement, and returns the values in one column of its result.
fn cells(sim: &DorisSim, statement: &str, column: usize) -> Vec<String> {
    let rows = sim.sql(statement).unwrap_or_else(|e| panic!("{statement}: {e}"));
    rows.into_iter().map(|mut row| row.swap_remove(column).unwrap_or_default()).collect()
}

const TAIL: &str = "DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES(\"replication_num\"=\"1\")";

#[test]
async fn column_names_are_validated_per_release() {
    let sims = all().await;
    let long = "x".repeat(256);
    let longer = "x".repeat(257);
    // For 2.1, 3.0 and 4.0: `+` is accepted, `-` is rejected.
    for (name, taken) in [
        ("select", "+++"),
        ("UPPER", "+++"),
        ("a.b", "+++"),
        ("a b", "+++"),
        ("x,y", "+++"),
        ("1st", "+++"),
        ("12", "+++"),
        ("a-b", "+++"),
        ("a/b", "+++"),
        ("a?b", "+++"),
        ("q\"q", "+++"),
        ("@at", "+++"),
        ("rowid", "+++"),
        ("größe", "--+"),
        ("日本", "--+"),
        ("emoji😀", "--+"),
        ("ti``ck", "--+"),
        ("it's", "--+"),
        ("back\\slash", "--+"),
        ("a=b", "--+"),
        ("a|b", "--+"),
        ("%", "--+"),
        ("$d", "--+"),
        ("#h", "--+"),
        (":c", "--+"),
        ("mv_a", "--+"),
        ("a<b>", "+-+"),
        ("trail ", "++-"),
        ("__DORIS_X", "+--"),
        ("__doris_shadow_x", "---"),
        (&long, "+++"),
        (&longer, "---"),
    ] {
        let statement = format!("CREATE TABLE d.t (k INT, `{name}` INT) DUPLICATE KEY(k) {TAIL}");
        let got: String = sims.iter().map(|sim| if said(sim, &statement).is_empty() { '+' } else { '-' }).collect();
        assert_eq!(got, taken, "{name}");
        for sim in &sims {
            sim.sql("DROP TABLE IF EXISTS d.t").unwrap();
        }
    }
    let statement = format!("CREATE TABLE d.t (k INT, `a=b` INT) DUPLICATE KEY(k) {TAIL}");
    let old = r#"Column regex is '^[_a-zA-Z@0-9\s<>/][.a-zA-Z0-9_+-/><?@#$%^&*"\s,:]{0,255}$'"#;
    assert_eq!(said(&sims[0], &statement), format!("Incorrect column name 'a=b'. {old}"));
    // With this variable, 3.0 accepts almost the same names as 4.0.
    let mut c = sql(&sims[1]).await;
    c.execute("SET enable_unicode_name_support = true").await.unwrap();
    c.execute(&statement.replace("a=b", "größe")).await.unwrap();
}

#[test]
async fn table_and_database_names_are_validated_per_release() {
    let sims = all().await;
    let (long, longer) = ("x".repeat(64), "x".repeat(65));
    for (name, table, database) in [
        ("select", "+++", "+++"),
        ("a-b", "+++", "+++"),
        ("Case", "+++", "+++"),
        ("größe", "--+", "--+"),
        ("a.b", "--+", "---"),
        ("a b", "--+", "---"),
        ("1st", "--+", "---"),
        ("_x", "--+", "---"),
        ("a$b", "--+", "---"),
        (&long, "+++", "+++"),
        (&longer, "---", "---"),
    ] {
        let taken = |statement: &str| {
            sims.iter().map(|sim| if said(sim, statement).is_empty() { '+' } else { '-' }).collect::<String>()
        };
        assert_eq!(taken(&format!("CREATE TABLE d.`{name}` (k INT) DUPLICATE KEY(k) {TAIL}")), table, "{name}");
        assert_eq!(taken(&format!("CREATE DATABASE `{name}`")), database, "{name}");
    }
    // Database and table names are case-sensitive; column names are not.
    for sim in &sims {
        assert_eq!(said(sim, "DESC d.`case`"), "Unknown table 'case'");
        assert_eq!(said(sim, "DESC D.`Case`"), "Unknown database 'D'");
        assert!(sim.sql("SELECT K FROM d.`Case`").unwrap().is_empty());
    }
}

#[test]
async fn type_names_are_printed_per_release() {
    let sims = all().await;
    // Each case has the declared type, then its name in DESC of 2.1, in DESC of later releases, and in SHOW COLUMNS of
    // 4.0.
    for (written, old, new, inner) in [
        ("BOOLEAN", "BOOLEAN", "boolean", "boolean"),
        ("INT", "INT", "int", "int"),
        ("LARGEINT", "LARGEINT", "largeint", "largeint"),
        ("DECIMAL(9,0)", "DECIMAL", "decimal(9,0)", "decimalv3(9,0)"),
        ("DECIMAL(10,2)", "DECIMAL(10, 2)", "decimal(10,2)", "decimalv3(10,2)"),
        ("DATE", "DATE", "date", "datev2"),
        ("DATETIME", "DATETIME", "datetime", "datetimev2(0)"),
        ("DATETIME(6)", "DATETIME(6)", "datetime(6)", "datetimev2(6)"),
        ("CHAR(255)", "CHARACTER", "character(255)", "character(255)"),
        ("VARCHAR(65533)", "VARCHAR(65533)", "varchar(65533)", "varchar(65533)"),
        ("STRING", "TEXT", "text", "text"),
        ("JSON", "JSON", "json", "json"),
        ("ARRAY<INT>", "ARRAY<INT>", "array<int>", "array<int>"),
        ("IPV4", "IPV4", "ipv4", "ipv4"),
    ] {
        for (sim, described) in sims.iter().zip([old, new, new]) {
            sim.sql(&format!("CREATE TABLE d.t (k INT, c {written}) DUPLICATE KEY(k) {TAIL}")).unwrap();
            assert_eq!(cells(sim, "DESC d.t", 1)[1], described);
        }
        assert_eq!(cells(&sims[2], "SHOW COLUMNS FROM d.t", 1)[1], inner);
        for sim in &sims {
            sim.sql("DROP TABLE d.t").unwrap();
        }
    }
}

#[test]
async fn invalid_definitions_are_rejected() {
    let sims = all().await;
    let decimal = "Not Supported: Datatype DecimalV3 with precision 65, which is greater than 38 is disabled by default. set \
                   enable_decimal256 = true to enable it.";
    let replicas = "replication num should be less than the number of available backends. replication num is 3, available \
                    backend num is 1";
    for (body, wanted) in [
        ("(k INT, c DECIMAL(65,30)) DUPLICATE KEY(k) TAIL", [decimal; 3]),
        ("(k INT, c VARCHAR(65534)) DUPLICATE KEY(k) TAIL", ["VARCHAR size must be <= 65533: 65534"; 3]),
        ("(k INT, c TIME) DUPLICATE KEY(k) TAIL", ["Time type is not supported for olap table"; 3]),
        ("(k INT, c BITMAP NULL) DUPLICATE KEY(k) TAIL", ["", BITMAP, BITMAP]),
        ("(k INT, K INT) DUPLICATE KEY(k) TAIL", ["Duplicate column name 'K'"; 3]),
        ("(k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k)", [replicas; 3]),
        ("(k INT) DUPLICATE KEY(x) TAIL", ["Key column[x] doesn't exist."; 3]),
        ("(k DOUBLE) DUPLICATE KEY(k) TAIL", ["Float or double can not used as a key, use decimal instead."; 3]),
        (
            "(k INT, c INT) UNIQUE KEY(k) DISTRIBUTED BY HASH(c) PROPERTIES(\"replication_num\"=\"1\")",
            ["Distribution column[c] is not key column"; 3],
        ),
        (
            "(k INT) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) PROPERTIES(\"replication_num\"=\"1\", \"no_such\"=\"x\")",
            ["Unknown properties: {no_such=x}"; 3],
        ),
    ] {
        let statement = format!("CREATE TABLE d.t {}", body.replace("TAIL", TAIL));
        for (sim, wanted) in sims.iter().zip(wanted) {
            assert_eq!(said(sim, &statement), wanted, "{statement}");
            sim.sql("DROP TABLE IF EXISTS d.t").unwrap();
        }
    }
    for (statement, wanted) in [
        ("CREATE DATABASE d", ["Can't create database 'd'; database exists"; 3]),
        ("DROP TABLE d.t", ["errCode = 2, detailMessage = Unknown table 't' in d", DROP, DROP]),
        ("TRUNCATE TABLE d.t", ["Unknown table 't'"; 3]),
        ("SHOW CREATE TABLE no.t", ["Unknown database 'no'"; 3]),
        (
            "SELECT 1 FROM d.t",
            ["Unknown table 't'", SELECT, "Table [t] does not exist in database [d].(line 1, pos 14)"],
        ),
    ] {
        for (sim, wanted) in sims.iter().zip(wanted) {
            let text = sim.sql(statement).unwrap_err();
            assert_eq!(text.strip_prefix("errCode = 2, detailMessage = "), Some(wanted), "{statement}");
        }
    }
}

const BITMAP: &str = "complex type column must be not nullable, column:c";
const DROP: &str = "Unknown table 't' in d";
const SELECT: &str = "Table [t] does not exist in database [d].";

#[test]
async fn show_create_table_round_trips() {
    let sims = all().await;
    for sim in &sims {
        let create = "CREATE TABLE d.t (id BIGINT NOT NULL, name VARCHAR(200), at DATETIME(3) DEFAULT CURRENT_TIMESTAMP(3) \
                      COMMENT 'when') UNIQUE KEY(id) DISTRIBUTED BY HASH(id) BUCKETS 1 PROPERTIES(\"replication_num\"=\"1\", \
                      \"function_column.sequence_type\"=\"bigint\")";
        sim.sql(create).unwrap();
    }
    let shown = |sim: &DorisSim| cells(sim, "SHOW CREATE TABLE d.t", 1).remove(0);
    assert_eq!(
        shown(&sims[2]),
        r#"CREATE TABLE `t` (
  `id` bigint NOT NULL,
  `name` varchar(200) NULL,
  `at` datetime(3) NULL DEFAULT CURRENT_TIMESTAMP(3) COMMENT "when"
) ENGINE=OLAP
UNIQUE KEY(`id`)
DISTRIBUTED BY HASH(`id`) BUCKETS 1
PROPERTIES (
"replication_allocation" = "tag.location.default: 1",
"min_load_replica_num" = "-1",
"is_being_synced" = "false",
"storage_medium" = "hdd",
"storage_format" = "V2",
"inverted_index_storage_format" = "V3",
"enable_unique_key_merge_on_write" = "true",
"light_schema_change" = "true",
"function_column.sequence_type" = "bigint",
"disable_auto_compaction" = "false",
"enable_single_replica_compaction" = "false",
"group_commit_interval_ms" = "10000",
"group_commit_data_bytes" = "134217728",
"enable_mow_light_delete" = "false"
);"#
    );
    // Doris 2.1 writes in capitals, has a comment for every table, and fewer properties.
    let old = shown(&sims[0]);
    for part in ["`id` BIGINT NOT NULL", "COMMENT 'when'", "\nCOMMENT 'OLAP'\n", "sequence_type\" = \"BIGINT\""] {
        assert!(old.contains(part), "{part}: {old}");
    }
    assert!(!old.contains("inverted_index") && !old.contains("mow_light_delete"));
    // The printed definition recreates the same table.
    for sim in &sims {
        let before = sim.schema("d", "t").unwrap();
        let statement = shown(sim).replace("`t`", "`d`.`t`");
        sim.sql("DROP TABLE d.t").unwrap();
        sim.sql(&statement).unwrap();
        assert_eq!(sim.schema("d", "t").unwrap().columns, before.columns);
    }
}

#[test]
async fn table_layouts_are_validated_per_release() {
    let sims = all().await;
    let unknown = |property: &str| format!("Unknown properties: {{{property}}}");
    let (light, stored) = (unknown("enable_mow_light_delete=true"), unknown("row_store_columns=k"));
    let twice = unknown("replication_allocation=tag.location.default: 1");
    let series = "Time series compaction policy is not supported for unique key table";
    let day = "PARTITION BY RANGE (date_trunc(d, 'day')) ()";
    let key = "Merge-on-Write table's partition column must be KEY column";
    // Each case has the clauses after the columns, a property, and each release's error.
    for (after, property, wanted) in [
        (format!("UNIQUE KEY(k, d) AUTO {day}"), "", [None, Some(""), Some("")]),
        (format!("UNIQUE KEY(k) AUTO {day}"), "", [None, Some(key), Some(key)]),
        ("UNIQUE KEY(k) CLUSTER BY(v)".into(), "", [Some(""); 3]),
        ("UNIQUE KEY(k)".into(), "\"enable_mow_light_delete\"=\"true\"", [Some(&*light), Some(""), Some("")]),
        ("UNIQUE KEY(k)".into(), "\"row_store_columns\"=\"k\"", [Some(&*stored), Some(""), Some("")]),
        ("UNIQUE KEY(k)".into(), "\"replication_allocation\"=\"tag.location.default: 1\"", [Some(&*twice); 3]),
        ("UNIQUE KEY(k)".into(), "\"compaction_policy\"=\"time_series\"", [Some(series); 3]),
        ("UNIQUE KEY(k)".into(), "\"function_column.sequence_col\"=\"v\"", [Some(""); 3]),
        ("UNIQUE KEY(k)".into(), "\"bloom_filter_columns\"=\"v\"", [Some(""); 3]),
    ] {
        let comma = if property.is_empty() { "" } else { ", " };
        let statement = format!(
            "CREATE TABLE d.t (k INT NOT NULL, d DATE NOT NULL, v INT NULL) {after} DISTRIBUTED BY HASH(k) BUCKETS 1 \
             PROPERTIES(\"replication_num\"=\"1\"{comma}{property})"
        );
        for (sim, wanted) in sims.iter().zip(wanted) {
            let got = said(sim, &statement);
            match wanted {
                Some(wanted) => assert_eq!(got, wanted, "{statement}"),
                None => assert!(got.contains("the simulator does not"), "{statement}: {got}"),
            }
            sim.sql("DROP TABLE IF EXISTS d.t").unwrap();
        }
    }
}

#[test]
async fn rows_go_to_partitions() {
    let sim = start().await;
    let tail = "DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES(\"replication_num\"=\"1\")";
    let table = "(k INT NOT NULL, d DATE NOT NULL) DUPLICATE KEY(k)";
    sim.sql(&format!("CREATE TABLE d.a {table} AUTO PARTITION BY RANGE (date_trunc(d, 'month')) () {tail}")).unwrap();
    let bounds = "PARTITION BY RANGE (d) (PARTITION old VALUES LESS THAN ('2024-01-01'))";
    sim.sql(&format!("CREATE TABLE d.r {table} {bounds} {tail}")).unwrap();
    let rows = "{\"k\":1,\"d\":\"2023-12-31\"}\n{\"k\":2,\"d\":\"2024-02-29\"}\n";
    assert_eq!(load(&sim, "d.a", &[], rows).await.field("Status"), "Success");
    let shown = cells(&sim, "SHOW CREATE TABLE d.a", 1).remove(0);
    for part in ["p20231201000000 VALUES [('2023-12-01'), ('2024-01-01'))", "p20240201000000 VALUES [('2024-02-01'), ("]
    {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    let refused = load(&sim, "d.r", &[], rows).await;
    assert_eq!((refused.field("Status"), refused.field("NumberFilteredRows")), ("Fail".into(), "1".into()));
    assert_eq!(load(&sim, "d.r", &[], "{\"k\":1,\"d\":\"2023-12-31\"}\n").await.field("Status"), "Success");
}

#[test]
async fn dynamic_partitions_are_created_in_advance() {
    let sim = start().await;
    let create = |unit: &str, more: &str| {
        format!(
            "CREATE TABLE d.{unit} (k INT NOT NULL, d DATE NOT NULL) DUPLICATE KEY(k) PARTITION BY RANGE (d) () DISTRIBUTED BY \
             HASH(k) BUCKETS 1 PROPERTIES(\"replication_num\"=\"1\", \"dynamic_partition.time_unit\"=\"{unit}\", \
             \"dynamic_partition.prefix\"=\"p\"{more})"
        )
    };
    assert_eq!(said(&sim, &create("DAY", "")), "Must assign dynamic_partition.end properties");
    let end = ", \"dynamic_partition.end\"=\"2\"";
    for (unit, length) in [("DAY", 9), ("MONTH", 7), ("YEAR", 5)] {
        sim.sql(&create(unit, end)).unwrap();
        let names = cells(&sim, &format!("SHOW PARTITIONS FROM d.{unit}"), 1);
        assert!(names.len() == 3 && names.iter().all(|name| name.len() == length), "{names:?}");
    }
}
