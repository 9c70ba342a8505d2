//! A merged table is planned and recovered as a whole.

use super::{fixture, predicted};
use crate::schema_changes::bed::{Bed, plain};

/// The shards `t_0` and `t_1`, and a table `other`, after their first run. `more` continues the `[sink]` section.
fn loaded(more: &str) -> Option<Bed<'static>> {
    let mut bed = fixture(&["t_0", "t_1", "other"])?;
    bed.rig.sink = format!("{more}\n[[route]]\nmatch = '*.t_*'\nto = '{}.t'\nshard = '{{table}}'\nlast = true", bed.up);
    bed.rig.run_well();
    Some(bed)
}

/// The shard of each row that has a value in `v`.
fn shards(bed: &Bed<'_>) -> String {
    let rows = bed.rig.sql(&format!("SELECT _ms_shard FROM {}.t WHERE v IS NOT NULL ORDER BY _ms_shard", bed.up));
    Vec::from_iter(rows.into_iter().flat_map(|(_, rows)| rows).flatten().flatten()).join(" ")
}

#[test]
fn idle_shards_are_read_again_when_another_one_repairs_the_table() {
    let Some(bed) = loaded("retry_quarantined = '1s'") else { return };
    let mut engine = bed.start();
    for (damage, change, expected) in [
        ("DROP TABLE {}", "UPDATE t_0 SET w = 9".to_owned(), "t_0 t_0 t_1 t_1"),
        ("ALTER TABLE {} DROP COLUMN v", plain(&["t_2"]), "t_0 t_0 t_1 t_1 t_2 t_2"),
    ] {
        bed.rig.sql(&damage.replace("{}", &format!("{}.t", bed.up))).unwrap();
        bed.sql(&change);
        engine.wait_until(expected, || shards(&bed) == expected);
    }
}

#[test]
fn check_names_a_new_shard_that_does_not_fit() {
    let Some(bed) = loaded("") else { return };
    bed.sql(&format!("CREATE TABLE t_2 (id INT PRIMARY KEY, v DATE); {}", plain(&["t_3"])));
    assert_eq!(predicted(&bed, &bed.rig.config()), ["up.t rejected", "up.t created"]);
    bed.rig.run();
    assert_eq!(shards(&bed), "t_0 t_0 t_1 t_1 t_3 t_3");
}

#[test]
fn a_skipped_drop_is_followed_but_a_revoked_privilege_removes_nothing() {
    let Some(mut bed) = loaded("[schema]\ndrops = 'follow'") else { return };
    let user = format!("u_{}", bed.database);
    bed.sql(&format!(
        "CREATE USER {user}; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {user};
         GRANT SELECT ON t_0 TO {user}; GRANT SELECT ON other TO {user}; DROP TABLE t_0"
    ));
    bed.rig.source_url = format!("mysql://{user}@{}", bed.rig.source_url.rsplit_once('@').unwrap().1);
    bed.command(&["resync", "--all", "--rebuild"]);
    bed.rig.run_well();
    assert_eq!(shards(&bed), "t_1 t_1");
}

#[test]
fn a_shard_is_refilled_before_its_sweep_even_without_snapshots() {
    let Some(mut bed) = loaded("") else { return };
    "mode = 'never'".clone_into(&mut bed.rig.snapshot);
    bed.sql("CREATE TABLE copy LIKE t_0; INSERT INTO copy VALUES (7, 7, 7); RENAME TABLE t_0 TO old, copy TO t_0");
    bed.rig.run_well();
    assert_eq!(shards(&bed), "t_0 t_1 t_1");
}

#[test]
fn the_same_change_of_a_key_or_a_type_in_all_shards_is_followed() {
    let Some(bed) = loaded("") else { return };
    let mut engine = bed.start();
    for change in
        ["MODIFY id BIGINT UNSIGNED", "MODIFY v DECIMAL(12,2)", "MODIFY v DECIMAL(14,4)", "RENAME COLUMN id TO k"]
    {
        for (altered, written) in [("t_0", "t_1"), ("t_1", "t_0")] {
            bed.sql(&format!("ALTER TABLE {altered} {change}; UPDATE {written} SET w = w + 1"));
        }
    }
    bed.sql("INSERT INTO t_1 VALUES (18446744073709551615, 1.2345, 0)");
    let source = bed.sql("SELECT * FROM t_0 UNION ALL SELECT * FROM t_1 ORDER BY k").concat();
    engine.wait_until("the union", || {
        let rows = bed.rig.sql(&format!("SELECT k, v, w FROM {}.t ORDER BY k", bed.up));
        rows.is_ok_and(|(_, rows)| rows.iter().flatten().flatten().eq(&source))
    });
    assert!(!bed.stop_when_equal(engine, &["other"]).stderr.contains("quarantined:"));
    bed.command(&["run", "--until", "current", "--verify"]);
}
