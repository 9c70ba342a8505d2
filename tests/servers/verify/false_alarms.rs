//! What is no difference, and what such an exception must not hide.

use millstream_tests::doris::Damage;
use millstream_tests::rig::{Rig, servers};

use crate::verify::running::{Verify as _, after_snapshot};

#[test]
fn characters_that_the_server_cannot_convert_are_equal_and_survive_a_repair() {
    let tables = "CREATE TABLE wide (name VARCHAR(9) PRIMARY KEY, v VARCHAR(9), n INT) CHARSET gbk;
        INSERT INTO wide VALUES (x'CDF5', x'AAA13F', 1), (x'CDF5AAA1', '', 2), (x'CDF5AAA2', '', 3), (x'AAA1', '', 4), ('?', '', 5);
        CREATE TABLE pair (id INT, name CHAR(9), v VARCHAR(9), n INT, PRIMARY KEY (id, name)) CHARSET gbk COLLATE gbk_bin;
        INSERT INTO pair VALUES (1, x'41AAA1', x'F8A1', 1), (1, x'41F8A1', '', 2), (2, x'41AAA1', '', 3)";

    for server in servers() {
        let Some(mut rig) = Rig::create(server, "unconverted", tables) else { return };
        rig.appends = false;
        let rig = after_snapshot(rig, "");
        rig.verify("--repair", 0);

        for (table, rows) in [("wide", 5), ("pair", 3)] {
            let target = format!("up_unconverted.{table}");
            rig.damage(&target, "n = 2", &Damage::Lose);
            rig.damage(&target, "n <> 2", &Damage::alter("v", "x"));
            assert_eq!(rig.verify(&format!("--repair {target}"), 3).target(&target)["repaired"], rows, "{table}");
            assert_eq!(rig.row_count("up_unconverted", table), rows);
        }
        rig.verify("", 0);
    }
}

/// Creates a table with the rows 1 to 90, on the days since 2024-01-01, in three partitions of 30 rows.
fn partitioned(table: &str, key: &str, by: &str, bounds: [&str; 2]) -> String {
    let rows = Vec::from_iter((1..=90).map(|id| format!("({id}, '2023-12-31' + INTERVAL {id} DAY)")));
    format!(
        "CREATE TABLE {table} (id INT NOT NULL, d DATETIME NOT NULL {key}) PARTITION BY RANGE {by} (PARTITION a VALUES LESS THAN \
         ({}), PARTITION b VALUES LESS THAN ({}), PARTITION c VALUES LESS THAN MAXVALUE); INSERT INTO {table} VALUES {};",
        bounds[0],
        bounds[1],
        rows.join(", ")
    )
}

#[test]
fn kept_rows_excuse_no_other_row() {
    let key = ", PRIMARY KEY (id, d)";
    let days = ["TO_DAYS('2024-01-31')", "TO_DAYS('2024-03-01')"];
    let tables = [
        partitioned("by_id", key, "(id)", ["31", "61"]),
        partitioned("by_days", key, "(TO_DAYS(d))", days),
        partitioned("by_column", key, "COLUMNS (d)", ["'2024-01-31'", "'2024-03-01'"]),
        partitioned("bag", "", "(TO_DAYS(d))", days),
    ];
    let names = ["by_id", "by_days", "by_column", "bag"];

    for server in servers() {
        let grant = "GRANT LOCK TABLES ON ranged.* TO repl;";
        let Some(mut rig) = Rig::create(server, "ranged", &format!("{grant}{}", tables.concat())) else { return };
        rig.appends = false;
        rig.top = "schema.drops = 'keep'".to_owned();
        rig.run_well();

        // The catalog no longer has the partition when the pipeline reads this.
        for table in names {
            rig.source_sql(&format!("ALTER TABLE {table} DROP PARTITION b"));
        }
        let rig = after_snapshot(rig, "");
        let results = rig.verify("", 0);
        for table in names {
            let result = results.target(&format!("up_ranged.{table}"));
            assert_eq!([&result["equal"], &result["differ"]], [60, 0], "{result}");
            assert_eq!(rig.row_count(&rig.up, table), 90);
        }

        for table in names {
            rig.source_sql(&format!("SET sql_log_bin = 0; DELETE FROM {table} WHERE id IN (30, 61)"));
        }
        let results = rig.verify("--repair ranged.by_*", 3);
        assert_eq!(results.ids(), ["30 extra", "61 extra"].repeat(3));
        assert_eq!(rig.row_count("up_ranged", "by_days"), 88);
        assert_eq!(rig.verify("ranged.bag", 3).target("up_ranged.bag")["result"], "different");
    }
}
