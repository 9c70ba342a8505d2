//! `status` says when the current rows of a history differ from the source, and a table that lacks its key for a while
//! ends as an upsert target.

use std::collections::BTreeMap;

use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor};

const SETTINGS: &str = "[[table]]\nmatch = \"*.asked\"\nmode = \"append\"\n";

fn rig(database: &str, tables: &str) -> Option<Rig> {
    let mut rig = Rig::create(server::lease_of(Flavor::Mariadb1011)?, database, tables)?;
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.appends = false;
    rig.sink = "keyless = \"append\"".to_owned();
    rig.tail = SETTINGS.to_owned();
    Some(rig)
}

/// The source tables whose history `status` names, each with the kind of its finding.
fn named(rig: &Rig) -> Vec<String> {
    let mut found = BTreeMap::new();
    for finding in rig.status()["findings"].as_array().unwrap() {
        let text = finding["text"].as_str().unwrap();
        let Some((start, _)) = text.split_once(") is a history whose current rows may differ") else { continue };
        let table = start.rsplit('.').next().unwrap().to_owned();

        let fix = format!("--rebuild {}.{table}`", rig.database);
        assert!(finding["fix"].as_str().unwrap().contains(&fix), "{finding}");
        found.insert(table, finding["label"].as_str().unwrap().to_owned());
    }
    found.into_iter().map(|(table, label)| format!("{table}: {label}")).collect()
}

#[test]
fn histories_are_corrected_or_named() {
    let bags = ["asked", "converted", "defaulted", "emptied", "nullable", "required", "truncated"]
        .map(|table| format!("CREATE TABLE {table} (id INT); INSERT INTO {table} VALUES (1), (1), (2);"));
    let tables = format!(
        "{} CREATE TABLE unused (id INT); CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (1), (2);
         CREATE TABLE child (id INT, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE); INSERT INTO child VALUES (1), (2)",
        bags.concat()
    );
    let Some(rig) = rig("stand_in_faults", &tables) else { return };
    rig.run_well();
    assert_eq!(named(&rig), Vec::<String>::new());

    rig.source_sql_with_scan(
        "ALTER TABLE asked ADD v INT DEFAULT 1; ALTER TABLE converted MODIFY id VARCHAR(20);
         ALTER TABLE defaulted ADD v INT DEFAULT 1; ALTER TABLE nullable ADD v INT; ALTER TABLE required ADD v INT NOT NULL;
         TRUNCATE emptied; ALTER TABLE emptied ADD v INT DEFAULT 1; ALTER TABLE unused ADD v INT DEFAULT 1;
         ALTER TABLE truncated ADD v INT DEFAULT 1; TRUNCATE truncated; DELETE FROM parent WHERE id = 1",
    );
    rig.run().expect(1, &["the run ended with a gap"]);
    assert_eq!(rig.query("SELECT id, v FROM up_$db.defaulted"), ["1 1", "1 1", "2 1"]);
    assert_eq!(rig.query("SELECT id, v FROM up_$db.required"), ["1 0", "1 0", "2 0"]);
    assert_eq!(rig.query("SELECT _ms_op, id FROM up_$db.converted WHERE id IS NOT NULL"), ["r 1", "r 1", "r 2"]);

    // The status of a stopped pipeline comes from its state.
    assert_eq!(named(&rig), ["child: problem"]);
    rig.expect("resync --rebuild $db.child", 0, "");
    rig.run_well();
    assert_eq!(named(&rig), Vec::<String>::new());
    assert_eq!(rig.query("SELECT id FROM up_$db.child"), ["2"]);
}

#[test]
fn a_history_that_the_user_asked_for_continues_when_its_table_is_replaced() {
    let Some(rig) = rig("stand_in_asked", "CREATE TABLE asked SELECT 1 AS id; CREATE TABLE chosen SELECT 1 AS id")
    else {
        return;
    };
    rig.run_well();

    rig.source_sql("DROP TABLE asked, chosen; CREATE TABLE asked SELECT 2 AS id; CREATE TABLE chosen SELECT 2 AS id");
    rig.run_well();
    assert_eq!(rig.query("SELECT _ms_op, id FROM up_$db.asked"), ["c 2", "r 1", "t NULL"]);
    assert_eq!(rig.query("SELECT id FROM up_$db.chosen"), ["2"]);
}

#[test]
fn a_history_whose_table_loses_its_key_is_restated() {
    let Some(rig) = rig("stand_in_lost", "CREATE TABLE asked (id INT PRIMARY KEY, v INT) SELECT 1 AS id") else {
        return;
    };
    rig.run_well();

    rig.source_sql("UPDATE asked SET v = 1; ALTER TABLE asked DROP PRIMARY KEY");
    rig.run_well();
    assert_eq!(named(&rig), Vec::<String>::new());
    assert_eq!(rig.query("SELECT _ms_op, v FROM up_$db.asked"), ["r 1", "r NULL", "t NULL", "u 1"]);
}

#[test]
fn a_table_that_lacks_its_key_for_a_while_ends_as_an_upsert_target() {
    let tables = ["altered", "emptied", "replaced"];
    let create =
        tables.map(|table| format!("CREATE TABLE {table} (id INT PRIMARY KEY, v INT) SELECT 1 AS id, 0 AS v;"));
    let Some(rig) = rig("stand_in_key", &create.concat()) else { return };
    rig.go_live();

    rig.source_sql(
        "ALTER TABLE altered DROP PRIMARY KEY; ALTER TABLE emptied DROP PRIMARY KEY;
         DROP TABLE replaced; CREATE TABLE replaced SELECT 2 AS id, 0 AS v",
    );
    rig.until("three refusals", || {
        tables.iter().all(|table| rig.table_status(table).to_string().contains("no key now"))
    });
    rig.expect("resync --rebuild $db.altered $db.replaced", 0, "");
    rig.catch_up(&["altered", "replaced"]);
    rig.kill();
    rig.expect("resync --truncate $db.emptied", 0, "");
    rig.go_live();
    rig.catch_up(&[]);
    assert!(tables.iter().all(|table| rig.columns(table).starts_with("_ms_seq")));

    for table in tables {
        rig.source_sql(&format!(
            "UPDATE {table} SET v = 1; ALTER TABLE {table} ADD PRIMARY KEY (id); UPDATE {table} SET v = 2"
        ));
    }
    rig.catch_up(&[]);
    rig.assert_tables_equal(&tables);
    assert!(tables.iter().all(|table| rig.columns(table) == "id v"));
}
