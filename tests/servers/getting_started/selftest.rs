//! The command `millstream selftest`. `offline::selftest` tests its checks and its cleanup.

use std::time::Duration;

use millstream_tests::doris::{DorisSim, Fault, Knob, Profile, SimOptions};
use millstream_tests::engine::{Home, Output};
use millstream_tests::rig::Rig;
use millstream_tests::server;
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(300);

/// Neither the source nor the object store exists, and their secrets are not set.
fn config(doris: &DorisSim, password: &str) -> String {
    format!(
        "name = 'shop'\n[source]\nurl = 'mysql://u:${{UNSET_PASSWORD}}@source.invalid'\ntables = ['shop.*']\n[sink]\n\
         type = 'doris'\nfe = ['{}']\nsql = '{}'\nuser = '{}'\npassword = '{password}'\n\
         [state]\nurl = 's3://bucket/p'\naccess_key = 'a'\nsecret_key = '${{UNSET_KEY}}'\ndir = 'state'\n",
        doris.fe_url(),
        doris.sql_addr(),
        doris.user(),
    )
}

/// A cluster with a runtime of its own, because the tests block while the command runs.
fn cluster() -> (tokio::runtime::Runtime, DorisSim) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let doris = runtime.block_on(DorisSim::start(SimOptions::default())).unwrap();
    (runtime, doris)
}

fn selftest(config: &str, args: &[&str]) -> Output {
    Home::new().unwrap().finish(Some(config), &[&["selftest"], args].concat(), LIMIT)
}

#[test]
fn no_advice_is_logged_about_scratch_tables() {
    let (_runtime, doris) = cluster();
    let output = selftest(&config(&doris, doris.password()), &["--only", "alter.rename.append"]);
    assert!(output.exit.success() && !output.stderr.contains("row policy"), "{output:?}");
}

#[test(quick)]
fn a_failure_is_one_line_with_its_consequence_and_exit_code_1() {
    let (_runtime, doris) = cluster();
    let config = config(&doris, doris.password());
    let passed = selftest(&config, &["--only", "tables.empty"]);
    assert_eq!(
        (passed.exit.code, passed.stdout.lines().last()),
        (0, Some("2 passed, 0 not supported, 0 failed")),
        "{passed:?}"
    );
    doris.set(Knob::always(Fault::IgnoreStatement { containing: "TRUNCATE".to_owned() }));
    let text = selftest(&config, &["--only", "tables.empty"]);
    let line = text.stdout.lines().find(|line| line.starts_with("FAILED  tables.empty")).unwrap_or_default();
    assert!(text.exit.code == 1 && line.contains("Consequence: after TRUNCATE"), "{text:?}");
    let json = selftest(&config, &["--only", "tables.empty", "--json"]);
    let report: Value = serde_json::from_str(&json.stdout).unwrap();
    assert_eq!((json.exit.code, &report["ok"], &report["checks"][0]["status"]), (1, &false.into(), &"failed".into()));
    assert!(!format!("{text:?}{json:?}").contains(doris.password()));
    assert!(doris.tables("shop").is_empty());
}

#[test]
fn a_run_that_cannot_start_says_why_with_exit_code_2() {
    let (_runtime, doris) = cluster();
    let good = config(&doris, doris.password());
    let jsonl = "name = 'a'\nsource.tables = ['a.*']\nsink.type = 'jsonl'";
    for (config, args, text) in [
        (&*config(&doris, "wrong-secret"), &[][..], "sink.password"),
        (&good, &["--only", "tipes"], "types.numbers.csv"),
        (&good, &["--database", ""], "--database"),
        (jsonl, &[], "sink.type"),
        ("name = ", &[], "line 1"),
    ] {
        let output = selftest(config, args);
        assert!(output.exit.code == 2 && output.stderr.contains(text), "{output:?}");
        assert!(!output.stderr.contains("wrong-secret"), "{output:?}");
    }
}

#[test]
fn a_signal_ends_the_run_after_the_cleanup() {
    let (_runtime, doris) = cluster();
    doris.set(Knob::always(Fault::HeavyJob { ms: 3_600_000 }));
    let (home, args) = (Home::new().unwrap(), ["selftest", "--json", "--only", "alter.integer"]);
    let mut run = home.spawn(Some(&config(&doris, doris.password())), &args).unwrap();
    let has_job = || doris.sql("SHOW ALTER TABLE COLUMN FROM shop").is_ok_and(|jobs| !jobs.is_empty());
    run.wait_for_log("a schema change job", LIMIT, |_| has_job());
    run.sigterm().unwrap();
    let output = run.finish(LIMIT);
    let report: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!((output.exit.code, &report["interrupted"]), (1, &true.into()), "{output:?}");
    assert!(doris.tables("shop").is_empty(), "{output:?}");
}

#[test]
fn a_pipeline_in_the_same_database_is_not_disturbed() {
    let Some(server) = server::lease() else { return };
    server.sql("CREATE DATABASE beside; CREATE TABLE beside.t (id INT PRIMARY KEY); INSERT INTO beside.t VALUES (1)");
    let Some(mut rig) = Rig::simulated(server, &["beside.*"]) else { return };
    rig.sink = "string_limit = '64KiB'".to_owned();
    let is_atomic = matches!(Profile::from_env(), Profile::V3_0 | Profile::V3_1 | Profile::V4_0);
    let config = format!("{}\n[[database]]\nname = 'up_beside'\natomic = {is_atomic}\n", rig.config());
    let mut pipeline = rig.home.spawn(Some(&config), &["run"]).unwrap();
    rig.wait_for_rows(&mut pipeline, "up_beside", "t", 1);
    let tables = rig.sim().tables("up_beside");
    let mut test = rig.home.spawn(Some(&config), &["selftest"]).unwrap();
    let mut rows = 1;
    while rows == 1 || test.try_wait().unwrap().is_none() {
        rows += 1;
        server.sql(&format!("INSERT INTO beside.t VALUES ({rows})"));
        rig.wait_for_rows(&mut pipeline, "up_beside", "t", rows);
    }
    let output = test.finish(LIMIT);
    assert!(output.exit.success() && output.stdout.contains("up_beside.ms_selftest_"), "{output:?}");
    assert_eq!(rig.sim().tables("up_beside"), tables);
    assert_eq!(rig.row_count("up_beside", "ms_positions"), u64::from(is_atomic));
    pipeline.sigterm().unwrap();
    let stopped = pipeline.finish(LIMIT);
    assert!(stopped.exit.success() && !stopped.stderr.contains("ms_selftest"), "{stopped:?}");
    rig.assert_exact(&server.endpoint(), "beside", &["t"]);
}
