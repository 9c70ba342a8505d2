//! A copy is complete before rows leave, and exposes nothing.

use millstream_tests::doris::{Fault, Knob, SimOptions};
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server;

use super::{fixture, prepared, ranges, select, tables};

#[test]
fn a_row_policy_makes_only_its_table_wait_for_a_choice() {
    let Some(server) = server::lease() else { return };
    let options = SimOptions { user: "root".to_owned(), ..SimOptions::default() };
    let Some(mut rig) = Rig::create_with(server, "policy", &ranges(&["t", "other"]), options).map(prepared) else {
        return;
    };
    rig.sim().set(Knob::always(Fault::ListedRowPolicy { on: (rig.up.clone(), "t".to_owned()) }));
    rig.go_live();
    rig.source_sql("ALTER TABLE t DROP PARTITION a; ALTER TABLE other DROP PARTITION a");
    rig.catch_up(&["other"]);
    rig.until("the reason", || rig.status_text().contains("row policy"));
    assert!(!rig.control(&["wait", "--timeout", "1s", "policy.t"]).exit.success());
    assert_eq!(tables(&rig), ["other", "other_ms_dropped", "t"]);

    rig.tail = "[schema]\ndrops = 'keep'\n".to_owned();
    rig.go_live();
    assert_eq!(select(&rig, "id", "t WHERE _ms_deleted_at IS NOT NULL"), "1, 2");
    assert_eq!(tables(&rig), ["other", "other_ms_dropped", "t"]);
}

#[test]
fn rows_stay_while_another_table_has_the_name_of_the_dropped_table() {
    let Some(rig) = fixture("taken", &ranges(&["t"])) else { return };
    rig.run_well();
    let definition = "(id INT) DUPLICATE KEY (id) DISTRIBUTED BY HASH (id) PROPERTIES ('replication_num' = '1')";
    rig.sql(&format!("CREATE TABLE up_taken.t_ms_dropped {definition}")).unwrap();

    rig.source_sql("ALTER TABLE t DROP PARTITION a");
    assert_says(&rig.run().stderr, &["which is another table"]);
    assert_eq!([select(&rig, "id", "t"), rig.columns("t_ms_dropped")], ["1, 11, 12, 2, 21", "id"]);

    rig.sql("DROP TABLE up_taken.t_ms_dropped").unwrap();
    rig.follow_advice("t");
    rig.ends_equal(&["t"]);
    assert_eq!(select(&rig, "id", "t_ms_dropped"), "1, 2");
}

#[test]
fn a_new_mask_covers_the_dropped_table() {
    let Some(mut rig) = fixture("masked", &ranges(&["t"])) else { return };
    rig.expect("check", 0, "TABLE_ms_dropped");
    rig.run_well();
    rig.source_sql("ALTER TABLE t DROP PARTITION a");
    rig.run_well();

    rig.tail = "[[table]]\nmatch = 'masked.t'\ncolumns.v = 'NULLIF(v, v)'\n".to_owned();
    rig.go_live();
    rig.until("the advice", || rig.status_text().contains("t_ms_dropped"));
}
