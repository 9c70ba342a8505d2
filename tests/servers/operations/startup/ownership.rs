//! Starting a second process by accident does not destroy an existing pipeline.

use millstream_tests::engine::Home;
use millstream_tests::rig::PATIENCE;

use super::{command, fixture};

#[test]
fn the_run_after_a_rebuild_of_all_tables_leaves_its_mark() {
    let Some(bed) = fixture(&["t"]) else { return };
    let mark = || {
        let tables = bed.rig.sim().tables(&bed.up);
        bed.rig.table(&bed.up, tables.iter().find(|name| name.starts_with("ms_mark_")).unwrap()).unwrap().0
    };
    bed.rig.run_well();
    bed.command(&["resync", "--all", "--rebuild"]);
    bed.ends_equal(&["t"]);
    let status: serde_json::Value = serde_json::from_str(&bed.status_json()).unwrap();
    let era = format!("era_{:05}", status["era"].as_u64().unwrap());
    assert!(mark().iter().any(|column| column.starts_with(&era)), "{era} is not in {:?}", mark());
    let restart = command(&bed, &bed.rig.config(), &["run", "--until", "current"]);
    assert!(restart.exit.success() && !restart.stderr.contains("restored"), "{}", restart.stderr);
}

#[test]
fn source_is_not_mistaken_for_the_doris_sql_port() {
    let Some(bed) = fixture(&["t"]) else { return };
    let user = format!("u_{}", bed.database);
    bed.sql(&format!("CREATE USER {user} IDENTIFIED BY 'pw'; GRANT ALL ON *.* TO {user}"));
    bed.rig.sql(&format!("CREATE USER '{user}' IDENTIFIED BY 'pw'")).unwrap();
    // Log in once, so that MySQL caches the password. An account's first login needs TLS or the server's RSA key, which
    // the Doris client does not use.
    bed.rig.runtime.block_on(async {
        let options = bed.server.connect_options(&user).password("pw");
        millstream_wire::Connection::connect(&options).await.unwrap().close().await;
    });
    let (cluster, port) = (&bed.rig.cluster, bed.server.port());
    let config = bed.rig.config().replace(
        &format!("{}\"\nuser = \"{}\"\npassword = \"{}\"", cluster.sql_addr, cluster.user, cluster.password),
        &format!("127.0.0.1:{port}\"\nuser = \"{user}\"\npassword = \"pw\""),
    );
    for args in [&["check"][..], &["run", "--until", "current"]] {
        let output = command(&bed, &config, args);
        assert!(!output.exit.success() && output.stderr.contains("is a MySQL or MariaDB server"), "{output:?}");
    }
    assert!(bed.sql(&format!("SHOW DATABASES LIKE '{}'", bed.up)).is_empty());
}

#[test]
fn a_start_in_another_directory_does_not_begin_a_new_pipeline() {
    let Some(mut bed) = fixture(&["t"]) else { return };
    bed.rig.sink = "on_existing = \"truncate\"".to_owned();
    bed.rig.run_well();
    bed.sql("UPDATE t SET v = 0 WHERE id = 1");
    bed.rig.run_well();
    let file = bed.rig.home.path().join("shop.toml");
    std::fs::write(&file, bed.rig.config()).unwrap();
    let (file, elsewhere) = (file.to_str().unwrap(), Home::new().unwrap());
    for args in [&["check", "-c", file][..], &["run", "--until", "current", "-c", file]] {
        let output = elsewhere.finish(None, args, PATIENCE);
        assert!(!output.exit.success() && output.stderr.contains("there is a state under"), "{output:?}");
    }
    assert_eq!(bed.history("t"), "r1 r2 u1");
    bed.ends_equal(&["t"]);
}

#[test]
fn a_predecessor_is_retired_only_when_it_has_ended() {
    let Some(bed) = fixture(&["t"]) else { return };
    bed.rig.run_well();
    let mut engine = bed.start();
    bed.sql("UPDATE t SET v = 0 WHERE id = 1");
    bed.rig.wait_for_rows(&mut engine, &bed.log, "t", 3);
    let (config, other) = (bed.rig.config(), Home::new().unwrap());
    let start = ["run", "--until", "current", "--on-existing", "replace"];
    for args in [&["check"][..], &start] {
        let output = other.finish(Some(&config), args, PATIENCE);
        assert!(!output.exit.success() && output.stderr.contains("is running with another state"), "{output:?}");
    }
    bed.sql("UPDATE t SET v = 0 WHERE id = 2");
    bed.rig.wait_for_rows(&mut engine, &bed.log, "t", 4);
    drop(engine);
    let output = other.finish(Some(&config), &start, PATIENCE);
    assert!(output.exit.success(), "{output:?}");
    assert_eq!((bed.history("t"), bed.old_tables(&bed.log, "t").len()), ("r1 r2".to_owned(), 1));
}
