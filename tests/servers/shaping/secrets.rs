//! The original value of a masked column appears in no target, file or output.

use std::path::Path;

use millstream_tests::doris::Damage;
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server;

use super::{rows, run_and_verify, shaped, wait_for};

const SECRET: &str = "S3CRET";

/// The files below `dir`, with their contents. It includes the output of every command that has run.
fn files(dir: &Path) -> Vec<(String, Vec<u8>)> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let read = |path: std::path::PathBuf| match std::fs::metadata(&path) {
        Ok(kind) if kind.is_dir() => files(&path),
        Ok(kind) if kind.is_file() => vec![(path.display().to_string(), std::fs::read(path).unwrap_or_default())],
        _ => Vec::new(),
    };
    entries.flat_map(read).collect()
}

#[track_caller]
pub(super) fn assert_never_clear(rig: &Rig) {
    for (name, bytes) in files(rig.home.path()) {
        assert!(!String::from_utf8_lossy(&bytes).contains(SECRET), "{name}");
    }
    let requests = format!("{:?} {:?}", rig.sim().requests(), rig.sim().journal());
    assert!(!requests.contains(SECRET) && requests.contains("CREATE TABLE") && requests.contains("body: "));
    for database in [&rig.up, &rig.log] {
        for table in rig.sim().tables(database) {
            assert!(!format!("{:?}", rig.sim().rows(database, &table)).contains(SECRET), "{database}.{table}");
        }
    }
}

#[test(quick)]
fn a_masked_value_appears_in_no_target_file_or_output() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, secret LONGTEXT, n INT); INSERT INTO t VALUES (1, 'S3CRET 1', 1), (2, 'S3CRET 2', 2);
        CREATE TABLE poison (id INT PRIMARY KEY, secret TEXT)";
    let sections = r#"delivery = "label"
        [[table]]
        match = "DB.poison"
        columns.secret = "CAST(concat('9999999999', secret) AS INT)"
        [[table]]
        match = "DB.*"
        columns.secret = "sha256(secret)""#;
    for mut rig in shaped("sh_secret", tables, sections) {
        rig.fails_on_bad_values = true;
        rig.sim().start_journal();
        rig.top = "log_values = true\nmemory = \"16MiB\"".to_owned();
        let expected = "SELECT id, SHA2(secret, 256), n FROM t";
        let mut engine = rig.start();
        wait_for(&rig, &mut engine, "t", expected);
        rig.source_sql(
            "UPDATE t SET secret = 'S3CRET new' WHERE id = 1; DELETE FROM t WHERE id = 2;
             INSERT INTO t VALUES (3, REPEAT('S3CRET', 800000), 3); INSERT INTO poison VALUES (7, 'S3CRET');",
        );
        rig.source_sql("XA START 'shape'; INSERT INTO t VALUES (4, REPEAT('S3CRET', 700000), 4); XA END 'shape'; XA PREPARE 'shape'");
        let is_spilled =
            || files(rig.home.path()).iter().any(|(name, bytes)| name.ends_with(".rows") && bytes.len() > 4_000_000);
        engine.wait_until("the file of the XA transaction", is_spilled);
        assert_never_clear(&rig);
        rig.source_sql("XA COMMIT 'shape'");
        wait_for(&rig, &mut engine, "t", expected);
        engine.wait_until("the quarantine", || rig.status_text().contains("row with id=7"));

        rig.sim().damage(&rig.up, "t", "id = 1", &Damage::alter("secret", "wrong")).unwrap();
        assert_says(&rig.command(&["verify", "--repair", "--show-values", "up_sh_secret.t"]).stdout, &["wrong"]);
        wait_for(&rig, &mut engine, "t", expected);
        engine.kill9().unwrap();

        let config = format!(
            "name = 'lines'\nlog_values = true\nsource = {{ url = '{}', tables = ['sh_secret.t'] }}\nsink.type = 'jsonl'\n\
             state.dir = 'lines'\n[[table]]\nmatch = '*.*'\ncolumns.secret = 'md5(secret)'",
            rig.source_url
        );
        let lines = || rig.command_with(&config, &["run", "--until", "current"]).stdout.lines().count();
        assert_eq!(lines(), 3);
        rig.source_sql("UPDATE t SET n = 0 WHERE id = 1; DELETE FROM t WHERE id = 3");
        assert_eq!(lines(), 2);
        assert_never_clear(&rig);
    }
}

#[test(quick)]
fn a_table_that_returns_without_its_masked_column_withholds_its_new_ones() {
    let create =
        |column| format!("CREATE TABLE t (id INT PRIMARY KEY, {column} TEXT); INSERT INTO t VALUES (1, 'S3CRET')");
    let settings = "[[table]]\nmatch = \"DB.*\"\ncolumns.phone = \"mask(phone, 1, 0)\"";
    let tables = format!("{}; CREATE TABLE other (id INT PRIMARY KEY)", create("phone"));
    for rig in shaped(server::database(), &tables, settings).take(1) {
        rig.sim().start_journal();
        rig.go_live();
        rig.source_sql("DROP TABLE t");
        rig.logs("table dropped");

        rig.source_sql(&create("tel"));
        rig.catch_up(&[]);
        assert_eq!(rig.columns("t"), "id");
        assert_says(&rig.status_text(), &["withheld in its place: tel"]);
        assert_never_clear(&rig);
    }
}

#[test]
fn a_masked_column_is_never_exposed_under_another_name() {
    let create =
        |t| format!("CREATE TABLE {t} (id INT PRIMARY KEY, phone VARCHAR(20)); INSERT INTO {t} VALUES (1, 'S3CRET');");
    let tables = ["altered", "migrated", "restored"].map(create).concat()
        + "CREATE TABLE later (id INT PRIMARY KEY); INSERT INTO later VALUES (1)";
    for rig in shaped(server::database(), &tables, "[[table]]\nmatch = \"DB.*\"\ncolumns.phone = \"mask(phone, 1, 0)\"")
    {
        rig.sim().start_journal();
        rig.run_well();
        rig.source_sql(
            "ALTER TABLE altered CHANGE phone tel VARCHAR(20); INSERT INTO altered VALUES (2, 'S3CRET');
             CREATE TABLE _migrated_gho LIKE migrated; ALTER TABLE _migrated_gho CHANGE phone tel VARCHAR(20);
             INSERT INTO _migrated_gho SELECT * FROM migrated;
             RENAME TABLE migrated TO _migrated_del, _migrated_gho TO migrated; DROP TABLE _migrated_del;
             INSERT INTO migrated VALUES (2, 'S3CRET');
             DROP TABLE restored; CREATE TABLE restored (id INT PRIMARY KEY, tel VARCHAR(20));
             INSERT INTO restored VALUES (1, 'S3CRET'), (2, 'S3CRET');
             ALTER TABLE later ADD phone VARCHAR(20) DEFAULT 'S3cret'; INSERT INTO later VALUES (2, 'S3CRET')",
        );
        run_and_verify(&rig);
        for table in ["altered", "migrated"] {
            assert_eq!(
                (rig.columns(table), rows(&rig, table).join(" ")),
                ("id tel".to_owned(), "1|S***** 2|S*****".to_owned())
            );
        }
        assert_eq!(rows(&rig, "later"), ["1|S*****", "2|S*****"]);
        assert!(!rig.columns("restored").contains("tel") && rows(&rig, "restored").len() == 2);
        assert_says(&rig.status_text(), &["phone (now tel)", "withheld in its place: tel"]);

        // Renamed columns stay masked after a full resync, which reads the tables from the catalog again.
        rig.begin_anew();
        run_and_verify(&rig);
        assert_never_clear(&rig);
    }
}
