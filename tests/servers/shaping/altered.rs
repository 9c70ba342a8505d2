//! Schema changes of tables with filters and computed columns.

use millstream_tests::server;

use super::{rows, run_and_verify, selected, shaped};
use millstream_tests::rig::assert_says;

#[test]
fn expressions_track_their_columns_through_schema_changes() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(6,2), note VARCHAR(9), level DECIMAL(4,1));
        INSERT INTO t VALUES (1, 1.25, 'a', 0.4), (2, 2.50, 'b', 3), (3, 3, 'c', 0)";
    let sections = r#"[[table]]
        match = "DB.t"
        filter = "level > 0"
        columns = { digest = "sha256(n)", label = "upper(note)" }"#;
    for rig in shaped(server::database(), tables, sections) {
        let equals = |query: &str| {
            run_and_verify(&rig);
            let select = format!("SELECT id, digest, label FROM {}.t", rig.up);
            assert_eq!(super::sorted(rig.sql(&select).unwrap().1.into_iter().map(super::line)), selected(&rig, query));
        };
        equals("SELECT id, SHA2(n, 256), UPPER(note) FROM t WHERE level > 0");

        // Swap the names and reorder the columns. A name in an expression refers to the column that now has it, if any.
        rig.source_sql(
            "ALTER TABLE t CHANGE n level DECIMAL(6,2), CHANGE level n DECIMAL(4,1) FIRST, CHANGE note memo VARCHAR(40);
             INSERT INTO t (id, level, memo, n) VALUES (4, 0, REPEAT('x', 40), 1), (5, 1, 'e', 0)",
        );
        equals("SELECT id, SHA2(n, 256), UPPER(memo) FROM t WHERE level > 0");
        assert_says(&rig.status_text(), &["note (now memo)"]);

        // The number is unchanged, but its text gets longer, which changes its hash.
        rig.source_sql_with_scan("ALTER TABLE t MODIFY n DECIMAL(8,3)");
        equals("SELECT id, SHA2(n, 256), UPPER(memo) FROM t WHERE level > 0");

        // After rounding, row 1 no longer matches the filter, but the binlog has no row event for that.
        rig.source_sql("UPDATE t SET level = 0.4 WHERE id = 1; ALTER TABLE t MODIFY level DECIMAL(4,0)");
        equals("SELECT id, SHA2(n, 256), UPPER(memo) FROM t WHERE level > 0");
        assert_eq!(rows(&rig, "t").len(), 3);
    }
}
