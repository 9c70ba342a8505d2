//! Append targets: the journal of loads stays true through schema changes and restarted snapshots.

use millstream_tests::doris::Damage;

use crate::bed::Bed;
use crate::command::rig;

#[test]
fn rows_right_before_a_statement_that_reuses_a_column_name_are_no_difference() {
    let Some((server, mut rig)) = rig("reused", 3) else { return };
    server.sql("ALTER TABLE reused.t ADD w VARCHAR(40) NOT NULL DEFAULT 'w'");
    // No load is cut before the statement asks for it.
    rig.flush = "{ interval = \"5m\" }".to_owned();
    rig.run_well();
    server.sql(
        "USE reused; INSERT INTO t VALUES (4, 'v4', 'w4'); ALTER TABLE t RENAME COLUMN v TO w, RENAME COLUMN w TO v;
         INSERT INTO t VALUES (5, 'w5', 'v5'); ALTER TABLE t DROP v, ADD v VARCHAR(40) NOT NULL DEFAULT '';
         INSERT INTO t VALUES (6, 'w6', 'v6')",
    );
    let bed = Bed::start(rig, "");
    let results = bed.verify("log_reused.t", 0);
    assert_eq!(["only_counted", "equal"].map(|count| results.target("log_reused.t")[count].clone()), [5, 1]);
    // Loads after the last statement are still compared by value.
    bed.damage("log_reused.t", "id = 6", &Damage::alter("v", "other"));
    assert_eq!(bed.verify("log_reused.t", 3).ids(), ["- changed"]);
}
