//! Errors for common mistakes name the cause and the fix.

use millstream_tests::rig::PATIENCE;
use millstream_tests::server;

use crate::operations::security::{CHECK, RUN, behind, in_source, refused, says, shop, to_file};

#[test]
fn configuration_errors_are_reported_once() {
    let Some((_, rig)) = shop("ad_file") else { return };
    let config = rig.config();
    for value in [&*rig.source_url, "ad_file.*", "state", "doris", &rig.cluster.fe_url, "up_{db}.{table}"] {
        let said =
            says(&rig, &config.replace(&format!("{value:?}"), "\"${AD_UNSET}\""), CHECK, 2, &["AD_UNSET is not set"]);
        assert_eq!(said.lines().count(), 1, "{said}");
    }
    for (config, words) in [
        (config.replace("sql = \"", "sql = \"mysql://"), "host:port, without mysql://"),
        (in_source(&config, "server-time-zone = \"UTC\""), "not needed"),
        (in_source(&config, "scan.startup.mode = \"initial\""), "`snapshot.mode`"),
        (format!("table.include.list = \"a\"\n{config}"), "`source.tables`"),
        (config.replace("[sink]", "[sink]\nfenodes = \"a\""), "`sink.fe = "),
        (config.replace("\"ad_file.*\"", r"'ad_file\..*'"), "try \"ad_file.*\""),
        ("source:\n  hostname: a\n".to_owned(), "migrating.md"),
    ] {
        let said = says(&rig, &config, CHECK, 2, &[words]);
        let problems = said.lines().filter(|line| !line.starts_with("FAILED: "));
        assert!(problems.count() == 1 && !said.contains("did you mean"), "{said}");
    }
    let endless = rig.home.finish(None, &["check", "-c", "/dev/zero"], PATIENCE);
    assert!(endless.exit.code == 2 && endless.stderr.contains("larger than"), "{endless:?}");
    says(&rig, &config, &["status"], 2, &[rig.home.path().join("state").to_str().unwrap()]);
}

#[test]
fn wrong_ports_and_schemes_fail_without_retries() {
    let Some((_, rig)) = shop(server::database()) else { return };
    let (fe, sql) = (rig.cluster.fe_url.trim_start_matches("http://"), &*rig.cluster.sql_addr);
    let be = &*rig.sim().be_addrs()[0].to_string();
    for (right, wrong, words) in [
        (sql, fe, "is the HTTP port of an FE"),
        (sql, be, "is the HTTP port of a BE"),
        (fe, be, "this is a BE"),
        (fe, sql, "is not an HTTP port"),
        ("http://", "https://", "uses plain HTTP"),
        (&rig.cluster.fe_url, &format!("https://{sql}"), "does not use TLS"),
        ("[sink]", &format!("[sink]\nbe = [\"https://{be}\"]"), "uses plain HTTP"),
    ] {
        refused(&rig, &rig.config().replace(right, wrong), &[words]);
    }
}

#[test]
fn missing_xa_privilege_warns_once() {
    let Some((server, mut rig)) = shop("ad_xa") else { return };
    server.sql(
        "CREATE USER ad_xa IDENTIFIED BY 'pw'; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO ad_xa",
    );
    rig.source_url = format!("mysql://ad_xa:pw@127.0.0.1:{}", server.port());
    for mode in ["initial", "never"] {
        rig.snapshot = format!("mode = {mode:?}");
        let said = says(&rig, &to_file(&rig, "-").replace("\"state\"", &format!("{mode:?}")), RUN, 0, &[]);
        assert_eq!(said.matches("XA_RECOVER_ADMIN").count(), 1, "{said}");
    }
}

#[test]
fn full_output_device_fails_before_the_snapshot_is_reported_complete() {
    let Some((server, rig)) = shop("ad_full") else { return };
    says(&rig, &to_file(&rig, "-").replace("\"state\"", "\"first\""), CHECK, 0, &[]);
    let (ok, said) = behind(&rig, "exec >/dev/full", RUN);
    assert!(!ok && said.contains("standard output: No space left") && !said.contains("every table is live"), "{said}");

    server.sql("ALTER TABLE ad_full.t ADD text LONGTEXT; UPDATE ad_full.t SET text = REPEAT('a', 3000000)");
    says(&rig, &to_file(&rig, "out"), CHECK, 0, &[]);
    let (ok, said) = behind(&rig, "trap '' XFSZ; ulimit -f 5000", RUN);
    assert!(!ok && said.contains("/out: File too large") && !said.contains("every table is live"), "{said}");
}
