//! `status` and the log stay accurate after a schema change.

use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::rig::{Rig, assert_says, plain, rigs};
use millstream_tests::server;

/// A table's `reason` in `status --json`.
fn reason(rig: &Rig, table: &str) -> String {
    let status: serde_json::Value = serde_json::from_str(&rig.succeeds(&["status", "--json"]).stdout).unwrap();
    let name = format!("{}.{table}", rig.database);
    let table = status["tables"].as_array().unwrap().iter().find(|t| t["table"] == name).unwrap();
    table["reason"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_rebuild_that_has_ended_or_never_began_is_not_reported_as_running() {
    for rig in rigs("rs_rebuild", &plain(&["kept", "own"])) {
        rig.run_well();
        rig.sql("ALTER TABLE up_rs_rebuild.own ADD COLUMN mine INT").unwrap();
        rig.source_sql_with_scan(
            "ALTER TABLE kept DROP w; ALTER TABLE kept MODIFY id BIGINT; ALTER TABLE own MODIFY id BIGINT",
        );
        let output = rig.run();
        assert!(output.exit.code == 1 && rig.differences("kept").is_empty(), "{}", output.stderr);
        assert!(!output.stderr.lines().last().unwrap().contains("resync -c"), "only `status` knows the flags");
        for table in ["kept", "own"] {
            assert!(!reason(&rig, table).contains("being rebuilt"), "{}", rig.status_text());
        }
        rig.await_event("schema_change $db.kept: ALTER TABLE kept MODIFY id BIGINT");
        rig.follow_advice("own");
        rig.ends_equal(&["kept", "own"]);
    }
}

#[test]
fn status_shows_the_servers_error_when_where_names_a_renamed_column() {
    for mut rig in rigs("rs_where", &plain(&["t", "other"])) {
        rig.top = "[[table]]\nmatch = \"rs_where.t\"\nsnapshot_where = \"v > 0\"".to_owned();
        rig.appends = false;
        rig.run_well();
        let mut engine = rig.start();
        rig.source_sql("ALTER TABLE t RENAME COLUMN v TO x; ALTER TABLE t ADD e INT DEFAULT (id + 1)");
        engine.logs("Unknown column");
        engine.wait_until("error in status", || reason(&rig, "t").contains("Unknown column 'v'"));
        rig.source_sql("INSERT INTO other (id) VALUES (3)");
        rig.wait_for_rows(&mut engine, &rig.up, "other", 3);
        rig.stop_when_equal(engine, &["other"]);
        rig.top = rig.top.replace("v > 0", "x > 0");
        rig.ends_equal(&["t"]);
    }
}

#[test]
fn a_section_whose_key_names_a_renamed_column_still_matches_its_table() {
    let table =
        "CREATE TABLE t (id INT NOT NULL, v INT NOT NULL, UNIQUE (id), UNIQUE (v)); INSERT INTO t VALUES (1, 1);";
    for mut rig in rigs("rs_key", &(plain(&["other"]) + table)) {
        rig.top = "[[table]]\nmatch = \"rs_key.t\"\nkey = [\"id\"]".to_owned();
        rig.run_well();
        rig.source_sql("ALTER TABLE t RENAME COLUMN id TO no; INSERT INTO t VALUES (2, 2)");
        let log = rig.run_well().stderr;
        assert!(!log.contains("no captured table matches") && rig.row_count(&rig.up, "t") == 2, "{log}");
    }
}

#[test]
fn a_table_that_has_a_key_again_is_not_advised_to_add_one() {
    for mut rig in rigs(server::database(), &plain(&["t", "other"])) {
        rig.sink = "keyless = 'refuse'".to_owned();
        rig.run_well();
        rig.source_sql("ALTER TABLE t DROP PRIMARY KEY");
        rig.run();
        assert_says(&reason(&rig, "t"), &["primary key"]);
        rig.source_sql("ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO t (id) VALUES (3)");
        rig.run();
        assert!(rig.differences("t").is_empty() && !reason(&rig, "t").contains("primary key"), "{}", rig.status_text());
    }
}

#[test]
fn a_column_is_replaced_by_a_copy_on_a_doris_that_cannot_rename() {
    let rig = server::lease()
        .and_then(|s| Rig::create_with(s, server::database(), &plain(&["t"]), SimOptions::profile(Profile::V3_0)));
    let Some(rig) = rig else { return };
    rig.run_well();
    rig.source_sql("ALTER TABLE t ADD copy BIGINT; UPDATE t SET copy = v + 1; ALTER TABLE t DROP v; ALTER TABLE t RENAME COLUMN copy TO v");
    rig.ends_equal(&["t"]);
}
