//! A merged table is planned and recovered as a whole.

use millstream_tests::rig::{Rig, assert_says, plain};

use super::{fixture, predicted};

/// The shards `t_0` and `t_1`, and a table `other`, after their first run. `more` continues the `[sink]` section.
fn loaded(more: &str) -> Option<Rig> {
    let mut rig = fixture(&["t_0", "t_1", "other"])?;
    rig.sink = format!("{more}\n[[route]]\nmatch = '*.t_*'\nto = '{}.t'\nshard = '{{table}}'\nlast = true", rig.up);
    rig.run_well();
    Some(rig)
}

/// The shard of each row that has a value in `v`.
fn shards(rig: &Rig) -> String {
    let rows = rig.sql(&format!("SELECT _ms_shard FROM {}.t WHERE v IS NOT NULL ORDER BY _ms_shard", rig.up));
    Vec::from_iter(rows.into_iter().flat_map(|(_, rows)| rows).flatten().flatten()).join(" ")
}

#[test]
fn idle_shards_are_read_again_when_another_one_repairs_the_table() {
    let Some(rig) = loaded("retry_quarantined = '1s'") else { return };
    let mut engine = rig.start();
    for (damage, change, expected) in [
        ("DROP TABLE {}", "UPDATE t_0 SET w = 9".to_owned(), "t_0 t_0 t_1 t_1"),
        ("ALTER TABLE {} DROP COLUMN v", plain(&["t_2"]), "t_0 t_0 t_1 t_1 t_2 t_2"),
    ] {
        rig.sql(&damage.replace("{}", &format!("{}.t", rig.up))).unwrap();
        rig.source_sql(&change);
        engine.wait_until(expected, || shards(&rig) == expected);
    }
}

#[test]
fn check_names_a_new_shard_that_does_not_fit() {
    let Some(rig) = loaded("") else { return };
    rig.source_sql(&format!("CREATE TABLE t_2 (id INT PRIMARY KEY, v DATE); {}", plain(&["t_3"])));
    assert_eq!(predicted(&rig, &rig.config()), ["up.t rejected", "up.t created"]);
    rig.run();
    assert_eq!(shards(&rig), "t_0 t_0 t_1 t_1 t_3 t_3");
}

#[test]
fn a_skipped_drop_is_followed_but_a_revoked_privilege_removes_nothing() {
    let Some(mut rig) = loaded("[schema]\ndrops = 'follow'") else { return };
    let user = format!("u_{}", rig.database);
    rig.source_sql(&format!(
        "CREATE USER {user}; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {user};
         GRANT SELECT ON t_0 TO {user}; GRANT SELECT ON other TO {user}; DROP TABLE t_0"
    ));
    rig.source_url = format!("mysql://{user}@{}", rig.source_url.rsplit_once('@').unwrap().1);
    rig.purge_binlogs();
    rig.succeeds(&["resync", "--all", "--rebuild"]);
    rig.run_well();
    assert_eq!(shards(&rig), "t_1 t_1");
}

#[test]
fn a_shard_is_refilled_before_its_sweep_even_without_snapshots() {
    let Some(mut rig) = loaded("") else { return };
    "mode = 'never'".clone_into(&mut rig.snapshot);
    rig.source_sql(
        "CREATE TABLE copy LIKE t_0; INSERT INTO copy VALUES (7, 7, 7); RENAME TABLE t_0 TO old, copy TO t_0",
    );
    rig.run_well();
    assert_eq!(shards(&rig), "t_0 t_1 t_1");
}

#[test]
fn decimals_that_no_type_holds_together_get_advice_that_works() {
    let Some(mut rig) = loaded("") else { return };
    rig.source_sql("ALTER TABLE t_0 MODIFY v DECIMAL(38,2); UPDATE t_0 SET v = 1e30");
    rig.run_well();

    rig.source_sql("ALTER TABLE t_1 MODIFY v DECIMAL(30,20)");
    rig.run();
    assert_says(&rig.command(&["status"]).stdout, &["does not fit the merged table", "cast or rename it"]);

    rig.tail = "[[table]]\nmatch = '*.t_1'\nrename = { v = 'precise' }\n".to_owned();
    rig.run();
    rig.succeeds(&["resync", &format!("{}.t_1", rig.database)]);
    rig.run_well();
    let rows = rig.query("SELECT precise FROM up_$db.t WHERE _ms_shard = 't_1' AND id = 1");
    assert_eq!(rows, ["10.00000000000000000000"]);
}

#[test]
fn the_same_change_of_a_key_or_a_type_in_all_shards_is_followed() {
    let Some(rig) = loaded("") else { return };
    let mut engine = rig.start();
    for change in
        ["MODIFY id BIGINT UNSIGNED", "MODIFY v DECIMAL(12,2)", "MODIFY v DECIMAL(14,4)", "RENAME COLUMN id TO k"]
    {
        for (altered, written) in [("t_0", "t_1"), ("t_1", "t_0")] {
            rig.source_sql(&format!("ALTER TABLE {altered} {change}; UPDATE {written} SET w = w + 1"));
        }
    }
    rig.source_sql("INSERT INTO t_1 VALUES (18446744073709551615, 1.2345, 0)");
    let source = rig.source_sql("SELECT * FROM t_0 UNION ALL SELECT * FROM t_1 ORDER BY k").concat();
    engine.wait_until("the union", || {
        let rows = rig.sql(&format!("SELECT k, v, w FROM {}.t ORDER BY k", rig.up));
        rows.is_ok_and(|(_, rows)| rows.iter().flatten().flatten().eq(&source))
    });
    assert!(!rig.stop_when_equal(engine, &["other"]).stderr.contains("quarantined:"));
    rig.succeeds(&["run", "--until", "current", "--verify"]);
}
