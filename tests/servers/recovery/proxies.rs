//! Doris behind proxies and private addresses (`docs/sink-doris.md`).

use millstream_tests::doris::{Fault, Knob, Op, Side};
use millstream_tests::engine::Home;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{Nginx, or_skip};

use super::two_tables::{Recovery as _, on_mariadb};

const MANUAL: &str = include_str!("../../../docs/sink-doris.md");

fn drops(at: Side, containing: &str) -> Knob {
    Knob::always(Fault::DropHeaders { at, containing: containing.to_owned() })
}

fn answers(at: Side, status: u16) -> Fault {
    Fault::Proxy { status, at, after: false, op: Op::Load }
}

/// Puts nginx in front of Doris, with one replacement in the manual's settings.
fn behind_nginx(rig: &mut Rig, (old, new): (&str, &str)) -> Option<Nginx> {
    let settings = MANUAL.split("```nginx\n").nth(1).unwrap().split("```").next().unwrap();
    assert!(settings.contains(old));
    let nginx = or_skip(Nginx::start(|[fe, be]| {
        settings
            .replace(old, new)
            .replace("listen 8030", &format!("listen {fe}"))
            .replace("listen 8040", &format!("listen {be}"))
            .replace("http://fe:8030", &rig.cluster.fe_url)
            .replace("be:8040", &rig.sim().be_addrs()[0].to_string())
    }))?;
    let [fe, be] = nginx.addresses();
    (rig.edits, rig.sink) =
        (vec![(rig.cluster.fe_url.clone(), format!("http://{fe}"))], format!("be = ['http://{be}']"));
    Some(nginx)
}

#[test]
fn a_real_nginx_works_with_the_manuals_settings_and_check_names_missing_ones() {
    let Some(mut rig) = on_mariadb() else { return };
    let Some(_nginx) = behind_nginx(&mut rig, ("ignore_invalid_headers off;", "")) else { return };
    rig.expect("check", 2, "ignore_invalid_headers off");
    let _nginx = behind_nginx(&mut rig, ("proxy_set_header Expect $http_expect;", ""));
    rig.sink.clear();
    rig.expect("check", 2, "proxy_set_header Expect $http_expect");
    assert!(rig.transactions().is_empty());

    let _nginx = behind_nginx(&mut rig, ("", ""));
    rig.source_sql("INSERT INTO a SELECT seq, 0, REPEAT('x', 100000) FROM seq_10_to_30");
    rig.run_well();
    let follows = "$http_expect; proxy_request_buffering on; proxy_intercept_errors on; error_page 307 = @be; } \
                   location @be { proxy_pass http://be:8040; }";
    let _nginx = behind_nginx(&mut rig, ("$http_expect; }", follows));
    for delivery in ["exactly-once", "label"] {
        rig.sink = format!("delivery = '{delivery}'");
        rig.write(&["a", "b"]);
        rig.run_well();
    }
    rig.assert_tables_exact(&["a", "b"]);
}

#[test]
fn check_names_a_lost_header_and_ignores_listed_addresses() {
    let Some(rig) = on_mariadb() else { return };
    for header in ["two_phase_commit", "label", "txn_operation"] {
        rig.sim().set(drops(Side::Be, header));
        rig.expect("check", 2, &format!("removes the HTTP header {header}"));
        rig.clear_faults();
    }
    rig.sim().set(Knob::always(Fault::PrivateBackends));
    assert!(!rig.expect("check", 0, "live BE").contains("sink.be") && rig.transactions().is_empty());
    rig.ends_equal(&["a"]);
}

#[test]
fn init_reaches_private_backends_and_selects_tables() {
    let Some(rig) = on_mariadb() else { return };
    rig.source_sql("CREATE TABLE c (n INT); GRANT LOCK TABLES ON $db.* TO repl");
    rig.sim().set(Knob::always(Fault::DeadBackend));
    let (cluster, home) = (&rig.cluster, Home::new().unwrap());
    let doris = cluster.fe_url.replace("://", &format!("://{}:{}@", cluster.user, cluster.password)) + "/" + &rig.up;
    let (source, be) = (format!("{}/{}", rig.source_url, rig.database), rig.sim().be_addrs()[0].to_string());
    let init = |more: &[&str]| {
        let args = ["init", "--source", &source, "--doris", &doris, "--sql", &cluster.sql_addr];
        home.finish(None, &[&args, more].concat(), PATIENCE)
    };
    init(&[]).expect(2, &["the FE redirects loads to", "--be"]);
    init(&["--be", &be, "--tables", "a,x"]).expect(2, &[".x does not exist"]);
    init(&["--be", &be, "--tables", "a,c"]).expect(0, &["for 2 tables", "c has no usable key", "Next: millstream run"]);
    let file = std::fs::read_to_string(home.path().join("millstream.toml")).unwrap();
    assert!(file.contains("# [http]\n# listen"));
    let file = file
        .replace("${MYSQL_PASSWORD}", millstream_tests::server::REPL_PASSWORD)
        .replace("${DORIS_PASSWORD}", &cluster.password);
    home.finish(Some(&file), &["run", "--until", "current"], PATIENCE).expect(0, &[]);
    assert!(rig.row_count(&rig.up, "a") == 2 && rig.table(&rig.up, "b").is_none());
    assert_eq!(rig.columns("c"), "_ms_id n");
}

#[test]
fn a_load_that_commits_early_is_not_doubled() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    for is_killed in [false, true] {
        rig.sim().set(drops(Side::Be, "two_phase").table(&rig.log));
        rig.write(&["a"]);
        rig.quarantined("a", 1);
        rig.write(&["a"]);
        rig.clear_faults();
        if is_killed {
            rig.launch();
        }
        rig.retry();
        rig.assert_resumed();
    }
    // Without its other headers, a load fails before it commits.
    rig.sim().set(drops(Side::Be, "_"));
    rig.write(&["a"]);
    rig.logs("ignore_invalid_headers off");
    rig.clear_faults();
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn an_early_commit_whose_reply_is_lost_is_not_doubled() {
    for is_killed in [false, true] {
        let Some(rig) = on_mariadb() else { return };
        rig.go_live();
        rig.assert_exact_after_wait(&["a"]);
        let expected = rig.row_count(&rig.log, "a") + 4;
        rig.sim().set(drops(Side::Be, "two_phase").table(&rig.log));
        rig.fault("log_$db.a", Fault::Proxy { status: 504, at: Side::Be, after: true, op: Op::Load });
        rig.write(&["a"]);
        rig.until("the early commit", || rig.row_count(&rig.log, "a") == expected);
        if is_killed {
            rig.kill();
            rig.clear_faults();
            let output = rig.run();
            assert!(!output.exit.success() && output.stderr.contains("header two_phase_commit"), "{output:?}");
            assert_eq!(rig.row_count(&rig.log, "a"), expected);
        } else {
            rig.clear_faults();
            rig.quarantined("a", 1);
            rig.retry();
            rig.assert_resumed();
        }
    }
}

#[test]
fn a_missing_route_is_an_outage_once_the_pipeline_has_run() {
    let Some(rig) = on_mariadb() else { return };
    rig.sim().set(Knob::always(answers(Side::Fe, 404)));
    rig.run().expect(2, &["HTTP 404"]);
    rig.clear_faults();
    rig.run_well();
    for (fault, text) in
        [(Knob::always(answers(Side::Fe, 404)), "HTTP 404"), (drops(Side::Be, "_"), "removes the HTTP header")]
    {
        rig.sim().set(fault);
        rig.adopt(rig.spawn());
        rig.logs(text);
        rig.clear_faults();
        rig.assert_exact_after_wait(&["a"]);
        rig.fault("up_$db.a", answers(Side::Be, 404));
        rig.write(&["a"]);
        rig.logs("/a/_stream_load; check the routes");
        rig.clear_faults();
        rig.assert_exact_after_wait(&["a"]);
        rig.kill();
    }
}

#[test]
fn a_rejected_request_affects_only_its_table() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    rig.fault("up_$db.a", answers(Side::Fe, 400));
    rig.fault("log_$db.a", answers(Side::Be, 403));
    rig.write(&["a", "b"]);
    assert!(rig.quarantined("a", 2).to_string().contains("large_client_header_buffers"));
    rig.assert_exact_after_wait(&["b"]);
    rig.clear_faults();
    rig.retry();
    rig.assert_resumed();
}

#[test]
fn a_commit_that_is_rejected_during_a_stop_is_a_temporary_error() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.run_well();
    rig.flush = "{ interval = \"10m\" }".to_owned();
    let mut engine = rig.start();
    rig.catch_up(&[]);
    rig.sim().set(drops(Side::Be, "txn_operation"));
    rig.write(&["a"]);
    rig.status_when(&engine, |status| status["counters"]["changes"].as_u64() > Some(0));

    engine.sigterm().unwrap();
    engine.finish(PATIENCE).expect(1, &["no proxy removes HTTP headers"]);
    rig.clear_faults();
    rig.run_well();
    rig.assert_tables_exact(&["a"]);
}
