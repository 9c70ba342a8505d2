//! Tests of `keep_deleted`, which marks rows as deleted instead of removing them.

use millstream_tests::doris::Damage;
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server;

use super::{rows, run_and_verify, shaped};

/// The keys in the target, with a star for rows that are marked as deleted.
fn keys(rig: &Rig) -> String {
    let show =
        |row: &String| format!("{}{}", row.split('|').next().unwrap(), if row.ends_with("|NULL") { "" } else { "*" });
    rows(rig, "t").iter().map(show).collect::<Vec<_>>().join(" ")
}

#[test(quick)]
fn old_rows_are_marked_and_young_ones_deleted() {
    let tables =
        "CREATE TABLE t (id INT PRIMARY KEY, created DATETIME, v INT); INSERT INTO t VALUES (1, '2020-01-01', 1),
        (2, '2020-01-01', 1), (3, '2020-01-01', 1), (4, '2020-01-01', 1), (5, '2020-05-01', 1), (6, '2020-05-01', 1)";
    let sections = r#"[[table]]
        match = "DB.t"
        filter = "v > 0"
        keep_deleted = "created < change_time() - INTERVAL 90 DAY""#;
    for rig in shaped("sh_keep", tables, sections) {
        rig.run_well();
        rig.source_sql(
            "UPDATE t SET created = UTC_TIMESTAMP() WHERE id = 5; DELETE FROM t WHERE id IN (1, 2, 5);
             UPDATE t SET id = 7 WHERE id = 3; UPDATE t SET v = 0 WHERE id = 4; INSERT INTO t VALUES (2, NULL, 2)",
        );
        assert_says(&run_and_verify(&rig), &["1 row kept"]);
        assert_eq!((keys(&rig), rig.columns("t")), ("1* 2 6 7".to_owned(), "id created v _ms_deleted_at".to_owned()));
        assert!(rig.history("t").contains("d1"));
        let marked = rows(&rig, "t")[0].clone();

        // A repair and a sweep mark rows as deleted if the source lacks them, and delete one that is outside the
        // filter.
        let mut engine = rig.start();
        let plant = |id| rig.sim().damage(&rig.up, "t", "id = 6", &Damage::add("id", id)).unwrap();
        plant("8");
        plant("4");
        rig.command(&["verify", "--repair"]);
        engine.wait_until("the repair", || keys(&rig) == "1* 2 6 7 8*");
        plant("9");
        rig.succeeds(&["resync", "--sweep", "sh_keep.t"]);
        engine.wait_until("the sweep", || keys(&rig) == "1* 2 6 7 8* 9*");

        rig.source_sql("INSERT INTO t VALUES (3, NULL, 3); TRUNCATE t; INSERT INTO t VALUES (6, NULL, 6)");
        engine.wait_until("the TRUNCATE", || keys(&rig) == "1* 2* 3* 6 7* 8* 9*");
        engine.kill9().unwrap();
        run_and_verify(&rig);
        assert_eq!(rows(&rig, "t")[0], marked);

        // A rebuild keeps the rows that are marked as deleted, and applies the condition to deletes while it runs.
        rig.source_sql_with_scan(
            "ALTER TABLE t MODIFY id BIGINT; DELETE FROM t WHERE id = 6; INSERT INTO t VALUES (2, NULL, 2)",
        );
        assert_says(&rig.run_well().stderr, &["rebuild done"]);
        run_and_verify(&rig);
        assert_eq!((&*keys(&rig), &rows(&rig, "t")[0]), ("1* 2 3* 7* 8* 9*", &marked));
        assert_eq!(rig.old_tables(&rig.up, "t"), [""; 0]);

        // The rows marked as deleted may not fit the new type, so they stay in the old table.
        rig.source_sql_with_scan("ALTER TABLE t MODIFY v DECIMAL(5,1)");
        run_and_verify(&rig);
        assert_eq!(keys(&rig), "2");
        assert_eq!(rig.row_count(&rig.up, &rig.old_tables(&rig.up, "t")[0]), 6);
    }
}

#[test]
fn a_partitioned_target_keeps_marked_rows_and_one_live_row_per_key() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, created DATE NOT NULL);
        INSERT INTO t VALUES (1, '2020-01-01'), (2, '2020-01-01'), (3, '2020-01-01')";
    let sections =
        "[[table]]\nmatch = \"DB.t\"\nkeep_deleted = \"true\"\npartition = { by = \"created\", every = \"year\" }";
    for rig in shaped(server::database(), tables, sections) {
        rig.run_well();
        rig.source_sql(
            "DELETE FROM t WHERE id < 3; INSERT INTO t VALUES (1, '2020-01-01'), (2, '2021-01-01');
             UPDATE t SET created = '2022-01-01' WHERE id = 3",
        );
        assert_says(&run_and_verify(&rig), &["1 row kept"]);
        assert_eq!(keys(&rig), "1 2* 2 3");

        // A repair marks a row as deleted if the source lacks it, and removes a duplicate of a key in another
        // partition.
        let mut engine = rig.start();
        for damage in [Damage::add("id", "4"), Damage::add("created", "2019-01-01")] {
            rig.sim().damage(&rig.up, "t", "id = 1", &damage).unwrap();
        }
        rig.command(&["verify", "--repair"]);
        engine.wait_until("the repair", || keys(&rig) == "1 2* 2 3 4*");
        rig.source_sql("TRUNCATE t; INSERT INTO t VALUES (3, '2022-01-01')");
        engine.wait_until("the TRUNCATE", || keys(&rig) == "1* 2* 2* 3 4*");
        engine.kill9().unwrap();
        run_and_verify(&rig);
    }
}
