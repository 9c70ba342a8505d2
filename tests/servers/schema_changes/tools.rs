//! Online schema change tools: the statements of gh-ost and Alibaba DMS, and the real pt-online-schema-change.

use std::process::Command;

use millstream_tests::rig::{Rig, assert_says, plain, report, rigs};
use millstream_tests::server;

/// The statements that gh-ost runs before it copies rows.
fn begin(table: &str, alter: &str) -> String {
    let sql = format!(
        "drop /* gh-ost */ table if exists _$_gho, _$_ghc; create /* gh-ost */ table _$_ghc (id bigint primary key);
         create /* gh-ost */ table _$_gho like $; alter /* gh-ost */ table _$_gho {alter}; alter /* gh-ost */ table _$_gho AUTO_INCREMENT=3;"
    );
    sql.replace('$', table)
}

/// The row copy and cut-over of gh-ost.
fn finish(table: &str) -> String {
    let sql = "insert ignore into _$_gho (id, v, w) select id, v, w from $; rename /* gh-ost */ table $ to _$_del, _$_gho to $;
               drop table _$_ghc; INSERT INTO $ (id, v) VALUES (9, 9);";
    sql.replace('$', table)
}

#[test]
fn a_migration_outlives_a_restart_and_a_second_try() {
    for rig in rigs("sc_ghost", &plain(&["t"])) {
        rig.run_well();
        rig.source_sql(&(begin("t", "drop w") + &begin("t", "add z int default 7")));
        rig.run_well();
        rig.source_sql(&finish("t"));
        let output = rig.ends_equal(&["t"]);
        assert_eq!(report(&output)["chunks"], 0);
        assert!(!output.stderr.contains("repaired="), "{}", output.stderr);
        assert!(!rig.sim().tables(&rig.up).iter().any(|table| table.starts_with("_t_")));
        assert_eq!(rig.history("t"), "r1 r2 c9");
    }
}

#[test]
fn a_migration_of_alibaba_dms_needs_no_snapshot() {
    let Some(server) = server::lease() else { return };
    let Some(rig) = Rig::create(server, "sc_dms", &plain(&["t"])) else { return };
    rig.run_well();

    rig.source_sql(
        "CREATE TABLE tp_123_ogl_t (id BIGINT PRIMARY KEY); CREATE TABLE tp_123_ogt_t LIKE t;
         ALTER TABLE tp_123_ogt_t ADD z INT DEFAULT 7; INSERT INTO tp_123_ogt_t (id, v, w) SELECT id, v, w FROM t",
    );
    let log = rig.run_well().stderr;
    assert_says(&log, &["table skipped", "sc_dms.tp_123_ogt_t"]);
    // Only a pipeline that begins now misses the start of the migration.
    assert!(!log.contains("seems to be changing"), "{log}");
    let new_pipeline = rig.config().replace("dir = \"state\"", "dir = \"other\"").replace("_{db}.", "_{db}.new_");
    let check = rig.command_with(&new_pipeline, &["check"]).stdout;
    assert_says(&check, &["Alibaba DMS seems to be changing sc_dms.t (tp_123_ogt_t)"]);

    rig.source_sql("RENAME TABLE t TO tp_123_del_t, tp_123_ogt_t TO t; INSERT INTO t (id, v) VALUES (9, 9)");
    assert_eq!(report(&rig.ends_equal(&["t"]))["chunks"], 0);
    assert!(!rig.sim().tables(&rig.up).iter().any(|table| table.starts_with("tp_")));
    assert_eq!(rig.history("t"), "r1 r2 c9");
}

#[test]
fn migrations_that_may_have_lost_rows_are_rebuilds() {
    let tables = plain(&["seen", "early", "hand"])
        + "UPDATE seen SET v = 1; UPDATE early SET v = 1;"
        + &begin("early", "add z int, add unique (v)");
    for rig in rigs(server::database(), &tables) {
        rig.run_well();
        rig.source_sql(&(begin("seen", "add unique (v)") + &finish("seen") + &finish("early")));
        rig.source_sql("CREATE TABLE _hand_new LIKE hand; INSERT INTO _hand_new VALUES (5, 5, 5); RENAME TABLE hand TO _hand_old, _hand_new TO hand");
        rig.ends_equal(&["seen", "early", "hand"]);
        assert!(rig.table(&rig.up, "_early_gho").is_none());
        assert_eq!(rig.history("early"), "r1 r2 t c9 r1 r9");
    }
}

/// Replaces a table with a copy under pt-online-schema-change's names. `fill` writes the copy.
fn swap(table: &str, fill: &str) -> String {
    format!(
        "CREATE TABLE _$_new LIKE $; ALTER TABLE _$_new ADD INDEX (v); {fill}; RENAME TABLE $ TO _$_old, _$_new TO $;
         DROP TABLE _$_old;"
    )
    .replace('$', table)
}

fn many_rows(table: &str) -> String {
    let rows: Vec<String> = (3..300).map(|id| format!("({id}, 0, 0)")).collect();
    format!("INSERT INTO {table} VALUES {};", rows.join(", "))
}

#[test(quick)]
fn a_copy_is_not_trusted_by_its_name() {
    let labeled = "CREATE TABLE labels (id INT PRIMARY KEY, e ENUM('a','b')); INSERT INTO labels VALUES (1, 'a');";
    for mut rig in rigs("sc_copy", &(plain(&["few", "many"]) + &many_rows("many") + labeled)) {
        rig.appends = false;
        rig.run_well();
        rig.source_sql(&swap("few", "INSERT INTO _$_new VALUES (2, 20, 7), (3, 3, 3)"));
        let output = rig.ends_equal(&["few"]);
        assert_says(&output.stderr, &["repaired=3"]);
        assert_eq!(report(&output)["chunks"], 0);

        rig.source_sql(&swap("many", "INSERT INTO _$_new SELECT * FROM $ WHERE id < 9"));
        rig.source_sql(
            "CREATE TABLE _labels_new (id INT PRIMARY KEY, e ENUM('b','a')); ALTER TABLE _labels_new ADD INDEX (e);
             INSERT INTO _labels_new SELECT * FROM labels; RENAME TABLE labels TO _labels_old, _labels_new TO labels",
        );
        assert_says(&rig.ends_equal(&["many", "labels"]).stderr, &["cannot be repaired one by one"]);
        assert!(!rig.status_text().contains("being compared"), "{}", rig.status_text());
    }
}

#[test]
fn the_comparison_of_a_copy_outlives_a_crash_and_keeps_the_rows_that_it_removes() {
    for mut rig in rigs(server::database(), &(plain(&["t"]) + &many_rows("t"))) {
        rig.run_well();
        let unthrottled = std::mem::replace(&mut rig.snapshot, "rows_per_second = 1".to_owned());
        let mut engine = rig.start();
        rig.source_sql(&swap("t", "INSERT INTO _$_new SELECT * FROM $ WHERE id < 150"));
        engine.logs("comparing the table with Doris");
        assert_says(&rig.status_text(), &["after an online migration, and is being compared with the source"]);
        engine.kill9().unwrap();

        rig.snapshot = unthrottled;
        assert_says(&rig.ends_equal(&["t"]).stderr, &["cannot be repaired one by one"]);
        assert_eq!(Vec::from_iter(rig.old_tables(&rig.up, "t").iter().map(|old| rig.row_count(&rig.up, old))), [299]);
    }
}

#[test]
fn with_reread_ask_a_copy_is_compared_only_on_request() {
    for mut rig in rigs(server::database(), &plain(&["t"])) {
        rig.sink = "[schema]\nreread = \"ask\"".to_owned();
        rig.run_well();
        rig.source_sql(&swap("t", "INSERT INTO _$_new SELECT * FROM $ WHERE id < 2"));
        rig.run().expect(1, &["is compared only on request"]);
        assert_eq!(rig.row_count(&rig.up, "t"), 2);

        rig.launch();
        rig.until("the start", || rig.status_text().contains("running"));
        assert_says(&rig.status_text(), &["verify -c", "--repair"]);
        rig.expect("verify --repair $db.t", 3, "was repaired");
        rig.catch_up(&[]);
        assert_eq!(rig.row_count(&rig.up, "t"), 1);
    }
}

#[test]
fn a_captured_table_with_a_tools_name_stays_captured() {
    for rig in rigs(server::database(), &plain(&["_t_new"])) {
        rig.run_well();
        rig.source_sql(&plain(&["t"]));
        rig.run_well();
        rig.source_sql("ALTER TABLE _t_new ADD z INT; UPDATE _t_new SET z = 1");
        rig.ends_equal(&["t", "_t_new"]);
    }
}

/// The short variant covers this tool's statements in `statements.rs`.
#[test(long)]
fn pt_online_schema_change_under_load() {
    for rig in rigs("sc_pt", &plain(&["t"])) {
        let migrate = |alter: &str| {
            let table = format!("S={},u=root,D=sc_pt,t=t", rig.server.leased().socket().display());
            let alone = ["--no-version-check", "--recursion-method=none", "--no-check-unique-key-change", "--execute"];
            let ran =
                Command::new("pt-online-schema-change").args(alone).args(["--alter", alter, &table]).output().unwrap();
            assert!(ran.status.success(), "{ran:?}");
        };
        let output =
            rig.under_load("t", |_| ["ADD a INT NOT NULL DEFAULT 7", "ADD b VARCHAR(9)"].into_iter().for_each(migrate));
        assert_eq!(report(&output)["chunks"], 0, "{}", output.stderr);
        assert!(!rig.sim().tables(&rig.up).iter().any(|table| table.starts_with("_t_")));
        migrate("ADD UNIQUE (a)");
        rig.ends_equal(&["t"]);
        assert_eq!(rig.row_count(&rig.up, "t"), 1);
    }
}
