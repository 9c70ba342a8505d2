//! `status` and the log stay accurate after a schema change.

use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;

use crate::schema_changes::bed::{Bed, assert_says, beds, plain};

/// A table's `reason` in `status --json`.
fn reason(bed: &Bed<'_>, table: &str) -> String {
    let status: serde_json::Value = serde_json::from_str(&bed.command(&["status", "--json"])).unwrap();
    let name = format!("{}.{table}", bed.database);
    let table = status["tables"].as_array().unwrap().iter().find(|t| t["table"] == name).unwrap();
    table["reason"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_rebuild_that_has_ended_or_never_began_is_not_reported_as_running() {
    for bed in beds("rs_rebuild", &plain(&["kept", "own"])) {
        bed.rig.run_well();
        bed.rig.sql("ALTER TABLE up_rs_rebuild.own ADD COLUMN mine INT").unwrap();
        bed.sql("ALTER TABLE kept DROP w; ALTER TABLE kept MODIFY id BIGINT; ALTER TABLE own MODIFY id BIGINT");
        let output = bed.rig.run();
        assert!(output.exit.code == 1 && bed.differences("kept").is_empty(), "{}", output.stderr);
        assert!(!output.stderr.lines().last().unwrap().contains("resync -c"), "only `status` knows the flags");
        for table in ["kept", "own"] {
            assert!(!reason(&bed, table).contains("being rebuilt"), "{}", bed.status());
        }
        assert_says(&reason(&bed, "kept"), &["MODIFY id BIGINT"]);
        bed.follow_advice("own");
        bed.ends_equal(&["kept", "own"]);
    }
}

#[test]
fn status_shows_the_servers_error_when_where_names_a_renamed_column() {
    for mut bed in beds("rs_where", &plain(&["t", "other"])) {
        bed.rig.top = "[[table]]\nmatch = \"rs_where.t\"\nwhere = \"v > 0\"".to_owned();
        bed.rig.run_well();
        let mut engine = bed.start();
        bed.sql("ALTER TABLE t RENAME COLUMN v TO x; ALTER TABLE t ADD e INT DEFAULT (id + 1)");
        engine.wait_for_log("the failed read", PATIENCE, |log| log.contains("Unknown column"));
        engine.wait_until("error in status", || reason(&bed, "t").contains("Unknown column 'v'"));
        bed.sql("INSERT INTO other (id) VALUES (3)");
        bed.rig.wait_for_rows(&mut engine, &bed.up, "other", 3);
        bed.stop_when_equal(engine, &["other"]);
        bed.rig.top = bed.rig.top.replace("v > 0", "x > 0");
        bed.ends_equal(&["t"]);
    }
}

#[test]
fn a_section_whose_key_names_a_renamed_column_still_matches_its_table() {
    let table =
        "CREATE TABLE t (id INT NOT NULL, v INT NOT NULL, UNIQUE (id), UNIQUE (v)); INSERT INTO t VALUES (1, 1);";
    for mut bed in beds("rs_key", &(plain(&["other"]) + table)) {
        bed.rig.top = "[[table]]\nmatch = \"rs_key.t\"\nkey = [\"id\"]".to_owned();
        bed.rig.run_well();
        bed.sql("ALTER TABLE t RENAME COLUMN id TO no; INSERT INTO t VALUES (2, 2)");
        let log = bed.rig.run_well().stderr;
        assert!(!log.contains("no captured table matches") && bed.rig.row_count(&bed.up, "t") == 2, "{log}");
    }
}

#[test]
fn a_table_that_has_a_key_again_is_not_advised_to_add_one() {
    for bed in beds(server::database(), &plain(&["t", "other"])) {
        bed.rig.run_well();
        bed.sql("ALTER TABLE t DROP PRIMARY KEY");
        bed.rig.run();
        assert_says(&reason(&bed, "t"), &["primary key"]);
        bed.sql("ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t (id) VALUES (3)");
        bed.rig.run();
        assert!(bed.differences("t").is_empty() && !reason(&bed, "t").contains("primary key"), "{}", bed.status());
    }
}

#[test]
fn a_column_is_replaced_by_a_copy_on_a_doris_that_cannot_rename() {
    let bed = server::lease()
        .and_then(|s| Bed::with(s, server::database(), &plain(&["t"]), SimOptions::profile(Profile::V2_1)));
    let Some(bed) = bed else { return };
    bed.rig.run_well();
    bed.sql("ALTER TABLE t ADD copy BIGINT; UPDATE t SET copy = v + 1; ALTER TABLE t DROP v; ALTER TABLE t RENAME COLUMN copy TO v");
    bed.ends_equal(&["t"]);
}
