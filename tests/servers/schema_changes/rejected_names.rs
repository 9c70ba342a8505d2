//! Names that Doris rejects become the nearest valid ones.

use millstream_tests::doris::{DorisTarget, Profile, SimOptions};
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server::{self, Flavor};

fn on_doris_3(tables: &str) -> Option<Rig> {
    let server = server::lease_of(Flavor::Mariadb1011)?;
    Rig::create_with(server, server::database(), tables, SimOptions::profile(Profile::V3_1))
}

/// Replaces the simulator with one of Doris 4.0 that has the same tables.
fn upgrade_doris(rig: &mut Rig) {
    let journal = rig.sim().journal();
    let upgraded = DorisTarget::from_env_or_sim_with(SimOptions::profile(Profile::V4_0));
    rig.cluster = rig.runtime.block_on(upgraded).unwrap();
    rig.sim().replay(&journal).unwrap();
}

#[test]
fn tables_and_columns_are_renamed_at_the_first_start_and_later() {
    let tables = "CREATE TABLE `tabSalary Slip` (`(id)` INT PRIMARY KEY, `a b` INT, _ms_op INT);
        INSERT INTO `tabSalary Slip` VALUES (1, 2, 3)";
    let Some(mut rig) = on_doris_3(tables) else { return };
    rig.sim().start_journal();
    rig.expect("check", 0, "$db.tabSalary Slip is up_$db.tabSalary_Slip");
    rig.go_live();

    rig.source_sql(
        "ALTER TABLE `tabSalary Slip` ADD `Amount (USD)` INT DEFAULT 4, RENAME COLUMN `a b` TO `a=b`;
         INSERT INTO `tabSalary Slip` VALUES (5, 6, 7, 8);
         CREATE TABLE _AToB (id INT PRIMARY KEY); INSERT INTO _AToB VALUES (9)",
    );
    rig.catch_up(&[]);
    rig.expect("verify", 0, "");
    assert_eq!(rig.columns("tabSalary_Slip"), "_id_ a_b c_ms_op Amount__USD_");
    assert_eq!(rig.query("SELECT * FROM up_$db.tabSalary_Slip"), ["1 2 3 4", "5 6 7 8"]);
    assert_eq!(rig.query("SELECT _id_, Amount__USD_ FROM log_$db.tabSalary_Slip"), ["1 4", "5 8"]);
    assert_eq!(rig.query("SELECT * FROM up_$db.t_AToB"), ["9"]);
    rig.kill();

    // Doris 4 would accept the source's names.
    upgrade_doris(&mut rig);
    rig.source_sql("UPDATE `tabSalary Slip` SET `Amount (USD)` = 0; INSERT INTO _AToB VALUES (10)");
    rig.expect("check", 0, "4 unchanged");
    assert_eq!(rig.run_well().json()["snapshot_rows"], 0);
    assert_eq!(rig.query("SELECT * FROM up_$db.tabSalary_Slip"), ["1 2 3 0", "5 6 7 0"]);
    assert_eq!(rig.query("SELECT * FROM up_$db.t_AToB"), ["10", "9"]);
}

#[test]
fn a_collision_stops_only_its_table() {
    let tables = "CREATE TABLE `a b` (id INT PRIMARY KEY); INSERT INTO `a b` VALUES (1);
        CREATE TABLE a_b (id INT PRIMARY KEY); INSERT INTO a_b VALUES (2);
        CREATE TABLE twins (id INT PRIMARY KEY, `x(1)` INT, `x[1]` INT); INSERT INTO twins VALUES (1, 2, 3);
        CREATE TABLE late (id INT PRIMARY KEY, x_1_ INT); INSERT INTO late VALUES (1, 2)";
    let Some(mut rig) = on_doris_3(tables) else { return };
    rig.appends = false;
    let checked = rig.expect("check", 0, "$db.a b and $db.a_b would both be named up_$db.a_b");
    assert_says(&checked, &["the columns `x(1)` and `x[1]`"]);

    rig.run();
    rig.source_sql(
        "ALTER TABLE late ADD `x(1)` INT; INSERT INTO late VALUES (3, 4, 5);
         INSERT INTO `a b` VALUES (3); INSERT INTO a_b VALUES (4)",
    );
    let output = rig.run();
    assert!(!output.exit.success());
    assert_says(&output.stderr, &["a b", "the columns `x(1)` and `x[1]`", "the columns `x_1_` and `x(1)`"]);
    assert_eq!(rig.query("SELECT * FROM up_$db.a_b"), ["2", "4"]);
    assert_eq!(rig.query("SELECT * FROM up_$db.late"), ["1 2"]);

    rig.routes = "[[route]]\nmatch = \"$db.a b\"\nto = \"up_$db.spaced\"\nlast = true\n".to_owned();
    rig.tail = "[[table]]\nmatch = \"$db.*\"\nrename = { \"x(1)\" = \"round\" }".to_owned();
    rig.expect("resync --rebuild $db.late", 0, "");
    rig.run_well();
    assert_eq!(rig.query("SELECT * FROM up_$db.spaced"), ["1", "3"]);
    assert_eq!(rig.query("SELECT round, x_1_ FROM up_$db.twins"), ["2 3"]);
    assert_eq!(rig.query("SELECT id, x_1_, round FROM up_$db.late"), ["1 2 NULL", "3 4 5"]);
}
