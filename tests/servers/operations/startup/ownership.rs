//! Starting a second process by accident does not destroy an existing pipeline.

use millstream_tests::engine::Home;
use millstream_tests::rig::PATIENCE;

use super::fixture;

#[test]
fn the_run_after_a_rebuild_of_all_tables_leaves_its_mark() {
    let Some(rig) = fixture(&["t"]) else { return };
    let mark = || {
        let tables = rig.sim().tables(&rig.up);
        rig.table(&rig.up, tables.iter().find(|name| name.starts_with("ms_mark_")).unwrap()).unwrap().0
    };
    rig.run_well();
    rig.source_sql("DELETE FROM t WHERE id = 1");
    rig.purge_binlogs();
    rig.succeeds(&["resync", "--all", "--rebuild"]);
    rig.ends_equal(&["t"]);
    let status: serde_json::Value = serde_json::from_str(&rig.command(&["status", "--json"]).stdout).unwrap();
    let era = format!("era_{:05}", status["era"].as_u64().unwrap());
    assert!(mark().iter().any(|column| column.starts_with(&era)), "{era} is not in {:?}", mark());
    let restart = rig.command_with(&rig.config(), &["run", "--until", "current"]);
    assert!(restart.exit.success() && !restart.stderr.contains("restored"), "{}", restart.stderr);
}

#[test]
fn source_is_not_mistaken_for_the_doris_sql_port() {
    let Some(rig) = fixture(&["t"]) else { return };
    let user = format!("u_{}", rig.database);
    rig.source_sql(&format!("CREATE USER {user} IDENTIFIED BY 'pw'; GRANT ALL ON *.* TO {user}"));
    rig.sql(&format!("CREATE USER '{user}' IDENTIFIED BY 'pw'")).unwrap();
    // Log in once, so that MySQL caches the password. An account's first login needs TLS or the server's RSA key, which
    // the Doris client does not use.
    rig.runtime.block_on(async {
        let options = rig.server.leased().connect_options(&user).password("pw");
        millstream_wire::Connection::connect(&options).await.unwrap().close().await;
    });
    let (cluster, port) = (&rig.cluster, rig.server.port());
    let config = rig.config().replace(
        &format!("{}\"\nuser = \"{}\"\npassword = \"{}\"", cluster.sql_addr, cluster.user, cluster.password),
        &format!("127.0.0.1:{port}\"\nuser = \"{user}\"\npassword = \"pw\""),
    );
    for args in [&["check"][..], &["run", "--until", "current"]] {
        let output = rig.command_with(&config, args);
        assert!(!output.exit.success() && output.stderr.contains("is a MySQL or MariaDB server"), "{output:?}");
    }
    assert!(rig.source_sql(&format!("SHOW DATABASES LIKE '{}'", rig.up)).is_empty());
}

#[test]
fn a_start_in_another_directory_does_not_begin_a_new_pipeline() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.sink = "on_existing = \"truncate\"".to_owned();
    rig.run_well();
    rig.source_sql("UPDATE t SET v = 0 WHERE id = 1");
    rig.run_well();
    let file = rig.home.path().join("shop.toml");
    std::fs::write(&file, rig.config()).unwrap();
    let (file, elsewhere) = (file.to_str().unwrap(), Home::new().unwrap());
    for args in [&["check", "-c", file][..], &["run", "--until", "current", "-c", file]] {
        let output = elsewhere.finish(None, args, PATIENCE);
        assert!(!output.exit.success() && output.stderr.contains("there is a state under"), "{output:?}");
    }
    assert_eq!(rig.history("t"), "r1 r2 u1");
    rig.ends_equal(&["t"]);
}

#[test]
fn a_predecessor_is_retired_only_when_it_has_ended() {
    let Some(rig) = fixture(&["t"]) else { return };
    rig.run_well();
    let mut engine = rig.start();
    rig.source_sql("UPDATE t SET v = 0 WHERE id = 1");
    rig.wait_for_rows(&mut engine, &rig.log, "t", 3);
    let (config, other) = (rig.config(), Home::new().unwrap());
    let start = ["run", "--until", "current", "--on-existing", "replace"];
    for args in [&["check"][..], &start] {
        let output = other.finish(Some(&config), args, PATIENCE);
        assert!(!output.exit.success() && output.stderr.contains("is running with another state"), "{output:?}");
    }
    rig.source_sql("UPDATE t SET v = 0 WHERE id = 2");
    rig.wait_for_rows(&mut engine, &rig.log, "t", 4);
    drop(engine);
    let output = other.finish(Some(&config), &start, PATIENCE);
    assert!(output.exit.success(), "{output:?}");
    assert_eq!((rig.history("t"), rig.old_tables(&rig.log, "t").len()), ("r1 r2".to_owned(), 1));
}
