//! Commands do what they say, and their advice is complete.

use millstream_tests::doris::{Fault, Knob, SimOptions};
use millstream_tests::rig::{Rig, plain};
use millstream_tests::server::{self, Flavor};

fn fixture(tables: &[&str]) -> Option<Rig> {
    Rig::create_with(server::lease_of(Flavor::Mariadb1011)?, server::database(), &plain(tables), SimOptions::default())
}

#[test]
fn the_grants_that_check_advises_suffice_for_a_table_that_is_created_later() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.source_sql("CREATE USER $db IDENTIFIED BY 'pw'; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO $db");
    rig.source_url = format!("mysql://$db:pw@127.0.0.1:{}", rig.server.port());
    let doris = |rig: &Rig, sql: &str| drop(rig.sim().sql(&rig.expand(sql)).unwrap());
    doris(&rig, &format!("CREATE USER 'few' IDENTIFIED BY '{}'", rig.cluster.password));
    doris(&rig, "GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON internal.up_$db.* TO 'few'");
    rig.edits.push((format!("user = \"{}\"", rig.cluster.user), "user = 'few'".to_owned()));
    (rig.appends, rig.sink) = (false, "keyless = 'append'".to_owned());
    rig.routes = "[[route]]\nmatch = '*.later'\nto = 'other.later'\nlast = true\n".to_owned();
    rig.command(&["check"]).expect(2, &[&rig.expand("GRANT SELECT ON `$db`.* TO '$db'@'%'")]);
    rig.source_sql("GRANT SELECT ON t TO $db");
    for (_, grant) in rig.succeeds(&["check"]).stdout.lines().filter_map(|line| line.split_once("Run: ")) {
        if grant.contains("_PRIV") {
            doris(&rig, grant)
        } else if grant.starts_with("GRANT") {
            drop(rig.source_sql(grant))
        }
    }
    assert!(!rig.succeeds(&["check"]).stdout.contains("a new table"));
    rig.run_well();
    rig.source_sql("CREATE TABLE later AS SELECT * FROM t");
    rig.run_well();
    assert_eq!(rig.row_count("other", "later"), 2);
}

#[test]
fn a_rebuild_of_all_tables_passes_a_purge_whether_or_not_the_process_ran() {
    let Some(rig) = fixture(&["t"]) else { return };
    for (id, is_running) in [(1, true), (2, false)] {
        rig.go_live();
        if is_running {
            drop(rig.expect("pause", 0, ""))
        } else {
            rig.kill()
        }
        rig.source_sql(&format!("DELETE FROM t WHERE id = {id}"));
        rig.expect("resync --all --rebuild", 0, "Only if the binlog cannot be read");
        if is_running {
            rig.kill()
        }
        rig.purge_binlogs();
        rig.expect("check", 0, "targets  2 read again");
        rig.run_well();
        assert_eq!(rig.row_count(&rig.up, "t"), 2 - id);
        // A later request does not cancel a rebuild.
        rig.expect("resync --all --rebuild", 0, "");
        rig.expect("resync --all --sweep", 0, "");
        rig.run_well();
        assert_eq!(rig.status()["gaps"], serde_json::Value::Null);
    }
}

#[test]
fn a_layout_that_the_process_does_not_know_is_rejected() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.go_live();
    let request = ["resync", "--layout", "--all"];
    rig.tail = "[[table]]\nmatch = '*.t'\nbuckets = 7".to_owned();
    rig.command(&request).expect(2, &["Restart it"]);
    rig.go_live();
    rig.snapshot = "rows_per_second = 5".to_owned();
    rig.command(&request).expect(0, &["will get the configured layout now"]);
}

#[test]
fn set_lifts_the_throttle_and_wait_needs_no_timeout_for_complete_data() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.snapshot = "throttle_query = 'SELECT 1'".to_owned();
    rig.launch();
    rig.until("the throttle", || rig.status()["throttled"].is_string());
    rig.expect("wait --timeout 0s", 1, "not complete");
    rig.expect("set throttle=off workers=1", 0, "are ignored");
    rig.until("complete data", || rig.control(&["wait", "--timeout", "0s"]).exit.success());
    rig.expect("set throttle=on", 0, "as configured");
    rig.expect("set rows_per_second=1", 0, "");
    rig.create_for_snapshot("u", "CREATE TABLE u (id INT PRIMARY KEY) SELECT seq AS id FROM seq_1_to_9999");
    rig.until("the throttle again", || rig.status()["throttled"].is_string());
    rig.expect("run --until 2026-12-01T00:00:00Z", 2, "millstream wait --until TIME");
}

#[test]
fn retry_covers_all_tables() {
    let Some(rig) = fixture(&["t", "u"]) else { return };
    rig.go_live();
    rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&rig.up));
    rig.source_sql("UPDATE t, u SET t.v = 0, u.v = 0");
    rig.until("the quarantines", || ["t", "u"].iter().all(|it| rig.table_status(it)["quarantine"].is_array()));
    rig.sim().clear_knobs();
    rig.expect("retry --all", 0, "resumes");
    rig.catch_up(&[]);
    rig.assert_tables_exact(&["t", "u"]);
}

#[test]
fn the_summary_counts_a_merged_table_once_and_a_corrected_quarantine_is_no_error() {
    let Some(mut rig) = fixture(&["t_1", "t_2", "u"]) else { return };
    rig.fails_on_bad_values = true;
    let run = ["run", "--until", "current"];
    (rig.appends, rig.shard) = (false, "{table}".to_owned());
    rig.sink = "bulk_bytes = '1MiB'".to_owned();
    rig.command(&run).expect(2, &["flush.bulk_bytes"]);
    rig.sink = "retry_quarantined = '1h'".to_owned();
    rig.source_sql("ALTER TABLE u ADD d DATE");
    rig.command(&run).expect(0, &["loaded into 2 tables."]);
    rig.source_sql("SET sql_mode = ''; UPDATE u SET d = '2020-02-00'");
    rig.command(&run).expect(1, &["ERROR"]);
    rig.fails_on_bad_values = false;
    rig.source_sql("UPDATE u SET d = NULL");
    let log = rig.succeeds(&run).stderr;
    assert!(!log.contains("ERROR"), "{log}");
}

#[test(quick)]
fn a_pause_survives_a_kill_and_ends_with_its_time() {
    let Some(rig) = fixture(&["t"]) else { return };
    rig.go_live();
    rig.expect("pause", 0, "paused until `millstream resume`");
    rig.source_sql("DELETE FROM t WHERE id = 1");

    rig.launch();
    rig.until("the pause", || rig.status()["state"] == "paused");
    rig.expect("wait --timeout 1s", 1, "the stream is paused");
    assert_eq!(rig.row_count(&rig.up, "t"), 2);

    rig.expect("pause --for 2h", 0, "Z or `millstream resume`");
    let end = rig.status()["paused"]["until"].clone();
    rig.launch();
    assert!(end.is_string() && rig.status()["paused"]["until"] == end, "{}", rig.status());

    rig.expect("pause --for 1s", 0, "");
    rig.catch_up(&[]);
    assert_eq!(rig.row_count(&rig.up, "t"), 1);
    rig.go_live();
}

#[test]
fn a_stored_pause_ends_with_resume_or_a_run_that_has_an_end() {
    let Some(rig) = fixture(&["t"]) else { return };
    for command in ["resume", "run --until current"] {
        rig.go_live();
        rig.expect("pause", 0, "");
        rig.kill();
        rig.expect(command, 0, "");
    }
    rig.source_sql("DELETE FROM t");
    rig.go_live();
    assert_eq!(rig.row_count(&rig.up, "t"), 0);
}

#[test]
fn dismiss_ends_any_warning_for_good_and_no_problem() {
    let Some(server) = server::lease() else { return };
    let tables = "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1); CREATE TABLE u LIKE t; INSERT INTO u VALUES (1)";
    let Some(rig) = Rig::create(server, server::database(), tables) else { return };
    rig.go_live();
    for table in ["t", "u"] {
        rig.sim().sql(&rig.expand(&format!("DELETE FROM up_$db.{table} WHERE id = 1"))).unwrap();
    }
    rig.expect("verify", 3, "differ");
    rig.expect("dismiss $db.t", 2, "A problem ends only with its fix");

    let warnings =
        || rig.status()["findings"].as_array().unwrap().iter().filter(|it| it["kind"] == "accepted_gap").count();
    rig.expect("accept $db.*", 0, "");
    rig.until("both warnings", || warnings() == 2);
    rig.expect("dismiss $db.t", 0, "dismissed 1 notice");
    rig.until("one warning", || warnings() == 1);

    rig.kill();
    assert_eq!(warnings(), 1);
    rig.succeeds(&["dismiss", "differs from the source"]);
    assert_eq!(warnings(), 0);
}
