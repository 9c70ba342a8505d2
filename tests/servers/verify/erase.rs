//! `erase` removes rows from everything that millstream wrote, and leaves the rest.

use millstream_tests::doris::{Damage, Fault, Knob};
use millstream_tests::engine::Output;
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server::{self, Flavor};
use serde_json::Value;

use crate::verify::running::{Verify as _, after_snapshot, during_snapshot, fill};

const PEOPLE: &str = "SET sql_mode = '';
    CREATE TABLE t (id INT PRIMARY KEY, team INT, name VARCHAR(40), phone VARCHAR(40), born DATE)
        PARTITION BY RANGE (id) (PARTITION old VALUES LESS THAN (10), PARTITION new VALUES LESS THAN MAXVALUE);
    INSERT INTO t VALUES (1, 5, 'secret1', 'secret-p', NULL), (2, 6, 'bo', 'p', NULL), (11, 4, 'secret11', 'secret-p', '2020-00-00'),
        (12, 5, 'secret12', NULL, NULL), (13, 6, 'cy', 'p', '2020-00-00')";

fn on(tables: &str) -> Option<Rig> {
    Rig::create(server::lease()?, server::database(), tables)
}

fn erase(rig: &Rig, args: &[&str]) -> Output {
    let args = Vec::from_iter(args.iter().map(|arg| rig.expand(arg)));
    rig.command(&Vec::from_iter(["erase"].into_iter().chain(args.iter().map(String::as_str))))
}

/// The Doris tables and the files of the state that contain `text`.
fn places_with(rig: &Rig, text: &str) -> Vec<String> {
    let mut places = Vec::new();
    for database in [&rig.up, &rig.log] {
        let has_text =
            |table: &String| rig.sim().rows(database, table).iter().flatten().flatten().any(|it| it.contains(text));
        places.extend(rig.sim().tables(database).into_iter().filter(has_text));
    }

    let mut folders = vec![rig.home.path().join("state")];
    while let Some(folder) = folders.pop() {
        for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else if path.is_file()
                && String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()).contains(text)
            {
                places.push(path.file_name().unwrap().to_string_lossy().into_owned());
            }
        }
    }
    places
}

/// The erased rows of each kind of place.
fn counts(receipt: &Value) -> Vec<String> {
    let places = receipt["places"].as_array().unwrap().iter().filter(|place| place["erased"] != 0);
    let mut all =
        Vec::from_iter(places.map(|place| format!("{} {}", place["kind"].as_str().unwrap(), place["erased"])));
    all.sort();
    all
}

/// Leaves rows 1, 11 and 12 of [`PEOPLE`] in every kind of place, and removes them from the source.
fn scattered() -> Option<Rig> {
    let mut rig = on(PEOPLE)?;
    rig.fails_on_bad_values = false;
    rig.sink = "on_invalid_date = \"fail\"".to_owned();
    let rig = during_snapshot(rig, "[[table]]\nmatch = \"$db.t\"\nkeep_deleted = \"true\"\n");
    rig.accept_missing("born", 2);
    rig.catch_up(&[]);

    rig.damage(&rig.expand("up_$db.t"), "id = 12", &Damage::alter("name", "x"));
    rig.expect("verify --repair", 3, "1 repaired");
    rig.source_sql(
        "UPDATE t SET team = 5 WHERE id = 11; ALTER TABLE t DROP phone; ALTER TABLE t DROP PARTITION old;
         DELETE FROM t WHERE team = 5",
    );
    Some(rig)
}

#[test(quick)]
fn a_key_is_erased_everywhere_and_stays_so() {
    let Some(rig) = scattered() else { return };
    erase(&rig, &["$db.t", "--where", "id IN (11, 13)", "--yes"])
        .expect(2, &["the source still has", "nothing was changed"]);
    erase(&rig, &["$db.typo", "--yes"]).expect(2, &["matches no table"]);

    let args = ["$db.t", "--where", "id IN (1, 11, 12)"];
    erase(&rig, &args).expect(2, &["will erase", "_until_", "ms_errors", "repairs.jsonl", "--yes"]);
    assert!(places_with(&rig, "secret").len() >= 4, "{:?}", places_with(&rig, "secret"));

    let receipt = erase(&rig, &[&args[..], &["--yes", "--json"]].concat()).expect(0, &[]).json();
    assert_eq!(receipt["result"], "erased");
    assert_eq!(places_with(&rig, "secret"), [""; 0], "{receipt}");
    assert_says(&counts(&receipt).join(", "), &["dated 3", "file 1", "history 7"]);
    assert_eq!(rig.query("SELECT row_key FROM up_$db.ms_errors"), ["id=13"]);
    assert_eq!(rig.history("t"), "r2 r13 d2");

    rig.kill_and_start();
    rig.expect("verify", 0, "history intact");
    rig.expect("resync --rebuild $db.t", 0, "");
    rig.catch_up(&[]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
    assert_eq!(places_with(&rig, "11, 12"), [""; 0]);
}

#[test]
fn another_column_selects_all_versions_of_rows_that_ended_with_it() {
    let tables = "CREATE TABLE t (shop INT, id INT, owner VARCHAR(9), v VARCHAR(9), PRIMARY KEY (shop, id));
        INSERT INTO t VALUES (1, 1, 'old', 'secret'), (1, 2, 'ann', 'secret'), (2, 1, 'ann', 'secret'), (2, 2, 'bo', 'a')";
    let Some(rig) = on(tables) else { return };
    let rig = after_snapshot(rig, "");
    rig.source_sql(
        "UPDATE t SET owner = 'ann' WHERE owner = 'old'; UPDATE t SET owner = 'bo', v = 'b' WHERE shop + id = 3;
         DELETE FROM t WHERE shop = 1",
    );

    erase(&rig, &["$db.t", "--where", "owner = 'ann'", "--yes"]).expect(0, &["erased 5 rows"]);
    assert_eq!(rig.query("SELECT _ms_op, shop, id, v FROM log_$db.t"), ["d 1 2 b", "r 2 2 a", "u 1 2 b", "u 2 1 b"]);
    rig.expect("verify", 0, "history intact");
}

#[test]
fn a_table_that_lacks_the_column_is_reported() {
    let Some(rig) = scattered() else { return };
    erase(&rig, &["$db.t", "--where", "team = 5", "--yes"]).expect(3, &["it has no column `team`", "by their key"]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
    assert_eq!(rig.history("t"), "r2 r13 d2");
}

#[test]
fn a_kill_between_the_statements_changes_neither_the_result_nor_the_receipt() {
    for refused in ["DELETE FROM `log_", "INSERT INTO `up_$db`.`t_until", "INSERT INTO `up_$db`.`t` "] {
        let Some(rig) = scattered() else { return };
        rig.catch_up(&[]);
        let fault = Fault::StatementFails { message: "try again later".to_owned() };
        let fired = rig.sim().knobs_fired();
        rig.sim().set(Knob::always(fault).table(&rig.expand(refused)));

        let command = rig.spawn_command("erase $db.t --where (id<13)and(id>2)or(id=1) --yes");
        rig.until("the statement", || rig.sim().knobs_fired() > fired);
        rig.kill();
        rig.ends(command, 1);
        rig.sim().clear_knobs();
        rig.launch();

        let receipts = rig.home.path().join("state/erasures.jsonl");
        rig.until("the receipt", || std::fs::read_to_string(&receipts).is_ok_and(|text| text.ends_with('\n')));
        let receipt: Value = serde_json::from_str(&std::fs::read_to_string(&receipts).unwrap()).unwrap();
        assert_says(&counts(&receipt).join(", "), &["dated 3", "file 1", "history 7"]);
        assert_eq!(places_with(&rig, "secret"), [""; 0]);
        rig.expect("verify", 0, "history intact");
    }
}

#[test]
fn erase_waits_for_deletes_and_their_cascades() {
    let tables = "CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (1), (2);
        CREATE TABLE t (id INT PRIMARY KEY, p INT, v VARCHAR(9), FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE);
        INSERT INTO t VALUES (1, 1, 'secret'), (2, 2, 'b')";
    let Some(rig) = on(tables) else { return };
    let rig = after_snapshot(rig, "");
    rig.expect("pause", 0, "");
    rig.source_sql("DELETE FROM parent WHERE id = 1");

    let mut command = rig.spawn_command("erase $db.t --where p=1 --yes");
    command.logs("waiting: ");
    rig.expect("resume", 0, "");
    rig.ends(command, 0);

    rig.catch_up(&[]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
    rig.expect("verify", 0, "history intact");
}

#[test]
fn a_table_without_a_key_keeps_its_other_rows() {
    let Some(rig) =
        on("CREATE TABLE t (id INT, v VARCHAR(9)); INSERT INTO t VALUES (1, 'secret'), (1, 'secret'), (2, 'b')")
    else {
        return;
    };
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl@'%'");
    let rig = after_snapshot(rig, "");
    rig.source_sql("DELETE FROM t WHERE id = 1");

    erase(&rig, &["$db.t", "--where", "v = 'secret'", "--yes"]).expect(0, &["erased 4 rows"]);
    assert_eq!(rig.history("t"), "r2");
    rig.expect("verify", 0, "history intact");
}

#[test]
fn a_former_tenant_leaves_the_merged_tables() {
    let tables = "CREATE TABLE t_0 (id INT PRIMARY KEY, v VARCHAR(9)); CREATE TABLE t_1 LIKE t_0;
        INSERT INTO t_0 VALUES (1, 'secret'), (2, 'secret'); INSERT INTO t_1 VALUES (1, 'a')";
    let Some(mut rig) = on(tables) else { return };
    rig.shard = "{table}".to_owned();
    let rig = after_snapshot(rig, "");
    erase(&rig, &["$db.t_0", "--yes"]).expect(2, &["the source still has"]);

    rig.source_sql("DROP TABLE t_0");
    let receipt = erase(&rig, &["$db.t_0", "--yes", "--json"]).expect(0, &[]).json();
    assert_says(&counts(&receipt).join(", "), &["dropped 2", "history "]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
    assert_eq!(rig.query("SELECT _ms_shard, v FROM log_$db.t"), ["t_1 a"]);

    rig.source_sql("CREATE TABLE t_0 LIKE t_1; INSERT INTO t_0 VALUES (1, 'new')");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT v FROM up_$db.t"), ["a", "new"]);
    rig.expect("verify", 0, "history intact");
}

#[test]
fn a_dropped_table_is_erased_and_an_excluded_one_is_not() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(9)); CREATE TABLE u LIKE t; CREATE TABLE w LIKE t;
        INSERT INTO t VALUES (1, 'secret'); INSERT INTO u VALUES (1, 'a')";
    let Some(rig) = on(tables) else { return };
    let mut rig = after_snapshot(rig, "");
    rig.source_sql("DROP TABLE t");
    rig.catch_up(&[]);
    rig.tables.push("!$db.u".to_owned());
    rig.kill_and_start();
    rig.catch_up(&[]);

    erase(&rig, &["$db.u", "--yes"]).expect(2, &["the source may still have rows"]);
    erase(&rig, &["$db.t", "--yes"]).expect(0, &["erased"]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
    assert_eq!(rig.query("SELECT v FROM up_$db.u"), ["a"]);
}

#[test]
fn pruning_keeps_the_rows_that_were_current() {
    // MySQL logs the real time of a commit.
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(9)); INSERT INTO t SELECT seq, 'a' FROM seq_1_to_2500";
    let Some(rig) = Rig::create(server, server::database(), tables) else { return };
    let rig = after_snapshot(rig, "");
    rig.source_sql(
        "UPDATE t SET v = 'b' WHERE id % 2 = 0; DELETE FROM t WHERE id % 10 = 0;
         SET timestamp = UNIX_TIMESTAMP('2035-01-02'); UPDATE t SET v = 'c' WHERE id <= 2; DELETE FROM t WHERE id = 3",
    );
    rig.catch_up(&[]);
    let current = rig.current_rows("t", &["id", "v"]);

    erase(&rig, &["$db.t", "--before", "soon"]).expect(2, &["--before"]);
    erase(&rig, &["$db.t", "--before", "2035-01-01", "--yes"]).expect(0, &["erased 1,750 rows"]);
    assert_eq!(rig.current_rows("t", &["id", "v"]), current);
    assert_eq!(rig.query("SELECT _ms_op, id FROM log_$db.t WHERE id <= 3"), ["d 3", "r 1", "r 3", "u 1", "u 2", "u 2"]);
    rig.expect("verify", 0, "history intact: 2,253 changes");

    rig.damage(&rig.expand("log_$db.t"), "id = 7", &Damage::alter("v", "other"));
    rig.expect("verify", 3, "differ");
}

#[test]
fn erasing_does_not_hide_other_damage_and_an_accepted_history_passes() {
    let tables = format!("CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(40) NOT NULL); {}", fill("t", 10));
    let Some(rig) = on(&tables) else { return };
    let rig = after_snapshot(rig, "");
    let history = rig.expand("log_$db.t");
    rig.damage(&history, "id = 7", &Damage::Lose);
    rig.source_sql("DELETE FROM t WHERE id = 1");

    erase(&rig, &["$db.t", "--where", "id = 1", "--yes"]).expect(0, &["erased 2 rows"]);
    rig.expect("verify", 3, "differ");
    rig.expect("accept log_$db.t", 0, "");
    rig.expect("verify", 0, "history intact: 8 changes");
    assert!(rig.status()["gaps"].is_null(), "{}", rig.status_text());

    rig.kill_and_start();
    rig.damage(&history, "id = 8", &Damage::alter("v", "other"));
    rig.expect("verify", 3, "differ");
}

#[test]
fn a_history_finds_the_key_for_the_records_of_the_other_target() {
    let tables = "CREATE TABLE t (k VARCHAR(20) PRIMARY KEY, mail VARCHAR(20), born DATE);
        INSERT INTO t VALUES ('secret \"1\"', 'secret-old', NULL), ('b', 'b', NULL)";
    let Some(mut rig) = on(tables) else { return };
    rig.fails_on_bad_values = false;
    rig.sink = "on_invalid_date = \"fail\"".to_owned();
    let rig = after_snapshot(rig, "");
    rig.damage(&rig.expand("up_$db.t"), "mail = 'secret-old'", &Damage::alter("mail", "x"));
    rig.expect("verify --repair", 3, "1 repaired");
    rig.source_sql("SET sql_mode = ''; UPDATE t SET mail = 'New', born = '2020-00-00' WHERE k <> 'b'");
    rig.until("the records", || places_with(&rig, "secret").iter().filter(|it| *it == "ms_errors").count() == 2);
    rig.source_sql("DELETE FROM t WHERE k <> 'b'");

    erase(&rig, &["$db.t", "--where", "mail = 'new'", "--yes"]).expect(2, &["another letter case"]);
    erase(&rig, &["$db.t", "--where", "mail = 'New'", "--yes"]).expect(0, &[]);
    let mut places = places_with(&rig, "secret");
    places.retain(|place| !place.ends_with(".redb"));
    assert_eq!(places, [""; 0]);
}

#[test]
fn a_value_under_an_earlier_name_of_its_column_is_reported() {
    let tables = "CREATE TABLE t_0 (id INT PRIMARY KEY, email VARCHAR(9)); CREATE TABLE t_1 LIKE t_0;
        INSERT INTO t_0 VALUES (1, 'secret')";
    let Some(mut rig) = on(tables) else { return };
    rig.shard = "{table}".to_owned();
    let rig = after_snapshot(rig, "");
    rig.source_sql(
        "DELETE FROM t_0; ALTER TABLE t_0 CHANGE email mail VARCHAR(9); ALTER TABLE t_1 CHANGE email mail VARCHAR(9)",
    );
    rig.catch_up(&[]);

    erase(&rig, &["$db.t_0", "--where", "mail = 'secret'", "--yes"]).expect(3, &["its earlier column `email`"]);
    erase(&rig, &["$db.t_0", "--where", "id = 1", "--yes"]).expect(0, &[]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
}

#[test]
fn a_renamed_table_is_also_erased_from_the_history_that_it_left_behind() {
    let Some(mut rig) = on("CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(9)); INSERT INTO t VALUES (1, 'secret')")
    else {
        return;
    };
    rig.appends = false;
    let rig = after_snapshot(rig, "[[route]]\nmatch = \"$db.t\"\nto = \"log_$db.t\"\nmode = \"append\"\n");
    rig.source_sql("DELETE FROM t; RENAME TABLE t TO u");
    rig.catch_up(&[]);

    erase(&rig, &["$db.u", "--where", "id = 1", "--yes"]).expect(0, &["erased 2 rows"]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
}

#[test]
fn status_warns_if_the_work_cannot_go_on_after_a_kill() {
    let Some(rig) = on("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)") else { return };
    let rig = after_snapshot(rig, "");
    rig.source_sql("DELETE FROM t");
    let fired = rig.sim().knobs_fired();
    rig.sim()
        .set(Knob::always(Fault::StatementFails { message: "try again later".to_owned() }).table("DELETE FROM `log_"));

    let command = rig.spawn_command("erase $db.t --where id=1 --yes");
    rig.until("the statement", || rig.sim().knobs_fired() > fired);
    rig.kill();
    rig.ends(command, 1);
    rig.sim().clear_knobs();
    rig.source_sql("INSERT INTO t VALUES (1)");
    rig.launch();
    rig.until("the warning", || rig.status_text().contains("so repeat it: the source still has selected rows"));

    rig.source_sql("DELETE FROM t");
    erase(&rig, &["$db.t", "--where", "id = 1", "--yes"]).expect(0, &["erased 4 rows"]);
    rig.until("the end of the warning", || !rig.status_text().contains("has not finished"));
}

#[test]
fn all_versions_leave_a_dropped_table_once_its_key_is_given() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, mail VARCHAR(9), v VARCHAR(9)); CREATE TABLE u LIKE t;
        INSERT INTO t VALUES (1, 'old', 'secret'), (2, 'ann', 'a')";
    let Some(rig) = on(tables) else { return };
    let rig = after_snapshot(rig, "");
    rig.source_sql("UPDATE t SET mail = IF(id = 1, 'ann', 'bo'); DROP TABLE t");
    rig.catch_up(&[]);

    let args = ["$db.t", "--where", "mail = 'ann'", "--yes"];
    erase(&rig, &args).expect(2, &["--key", "nothing was changed"]);
    erase(&rig, &[&args[..], &["--key", "typo"]].concat()).expect(2, &["--key"]);
    erase(&rig, &[&args[..], &["--key", "id"]].concat()).expect(0, &[]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
    assert_eq!(rig.query("SELECT id, mail FROM log_$db.t WHERE _ms_op <> 't'"), ["2 bo"]);
}

#[test]
fn a_dropped_shard_has_the_key_of_the_others() {
    let tables = "CREATE TABLE t_0 (id INT PRIMARY KEY, mail VARCHAR(9), v VARCHAR(9)); CREATE TABLE t_1 LIKE t_0;
        INSERT INTO t_0 VALUES (1, 'old', 'secret'), (2, 'ann', 'remains')";
    let Some(mut rig) = on(tables) else { return };
    rig.shard = "{table}".to_owned();
    let rig = after_snapshot(rig, "");
    rig.source_sql("UPDATE t_0 SET mail = IF(id = 1, 'ann', 'bo'); DROP TABLE t_0");

    erase(&rig, &["$db.t_0", "--where", "mail = 'ann'", "--yes"]).expect(0, &[]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
    assert_eq!(places_with(&rig, "remains"), ["t_ms_dropped", "t"]);
}

#[test]
fn an_earlier_key_is_reported_and_an_unrelated_delete_is_not() {
    let Some(rig) =
        on("CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(9)); INSERT INTO t VALUES (1, 'secret'), (2, 'b')")
    else {
        return;
    };
    let rig = after_snapshot(rig, "");
    rig.source_sql(
        "UPDATE t SET id = 10 WHERE id = 1; BEGIN; DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 'c'); COMMIT;
         DELETE FROM t",
    );
    rig.catch_up(&[]);
    let sequence = rig.query("SELECT _ms_seq FROM log_$db.t WHERE id = 1 AND _ms_op = 'd'").concat();

    erase(&rig, &["$db.t", "--where", "id = 3", "--yes"]).expect(0, &[]);
    erase(&rig, &["$db.t", "--where", "id = 10", "--yes"]).expect(3, &[&format!("_ms_seq = {sequence}")]);
    erase(&rig, &["$db.t", "--where", "id = 1", "--yes"]).expect(0, &[]);
    assert_eq!(places_with(&rig, "secret"), [""; 0]);
}

#[test]
fn numbers_of_any_size_select_exactly_their_rows_of_a_history() {
    let tables = "CREATE TABLE t (id BIGINT UNSIGNED PRIMARY KEY, n TINYINT, price DECIMAL(8, 2));
        INSERT INTO t VALUES (18446744073709551612, 0, NULL), (18446744073709551613, 0, NULL), (1, 1, NULL), (2, 0, 5)";
    let Some(rig) = on(tables) else { return };
    let rig = after_snapshot(rig, "");
    rig.source_sql("DELETE FROM t");

    for condition in ["id IN (18446744073709551612, 7)", "n IN (1, 300)", "price < 100000000"] {
        erase(&rig, &["$db.t", "--where", condition, "--yes"]).expect(0, &["erased 2 rows"]);
    }
    assert_eq!(rig.query("SELECT id FROM log_$db.t"), ["18446744073709551613"; 2]);
}
