//! Tests the oracles of the other tests and the demo: source rows, the `mysqlbinlog` listing and the demo's
//! verification.

use std::collections::HashMap;

use millstream_tests::demo::{self, Options, Stopped};
use millstream_tests::doris::{DorisTarget, SimOptions};
use millstream_tests::oracle::{Listed, ListedKind, Listing};
use millstream_tests::server;
use millstream_tests::source::{SourceTable, TextRow};

#[test]
fn changes_are_listed_with_their_gtid_and_kind() {
    let Some(server) = server::lease() else { return };
    let mut session = server.session().unwrap();
    session
        .sql("CREATE DATABASE lists; USE lists; CREATE TABLE t (a INT, b VARCHAR(99), c INT, PRIMARY KEY (b, a))")
        .unwrap();
    session.sql("FLUSH BINARY LOGS").unwrap();
    let first = session.sql("SHOW BINARY LOG STATUS").unwrap()[0][0].clone();
    session
        .sql(
            "BEGIN; INSERT INTO t VALUES (1,'x',1),(2,'y\\n### DELETE FROM `lists`.`t`',1); \
              UPDATE t SET c=2 WHERE a=1; UPDATE t SET b='z' WHERE a=1; COMMIT",
        )
        .unwrap();
    session.sql("DELETE FROM t WHERE a=2").unwrap();
    let keys = HashMap::from([("lists.t".to_owned(), vec![0, 1])]);
    let listed: Vec<Listed> = Listing::of(server, &first, keys)
        .unwrap()
        .map(Result::unwrap)
        .filter(|change| change.database == "lists")
        .collect();
    let kinds: Vec<ListedKind> = listed.iter().map(|change| change.kind).collect();
    use ListedKind::{Delete, Insert, KeyChange, Update};
    assert_eq!(kinds, [Insert, Insert, Update, KeyChange, Delete]);
    assert!(listed[..4].iter().all(|change| change.gtid == listed[0].gtid && change.table == "t"));
    assert_ne!(listed[4].gtid, listed[0].gtid);
    for change in &listed {
        let known = format!("SELECT GTID_SUBSET('{}', @@gtid_executed)", change.gtid);
        assert_eq!(server.value(&known), "1", "{change:?}");
    }
}

#[test]
fn every_type_reads_as_doris_shows_it() {
    let Some(server) = server::lease() else { return };
    let table = [
        ("id INT ZEROFILL", "7", Some("7")),
        ("a TINYINT", "-128", Some("-128")),
        ("b BIGINT UNSIGNED", "18446744073709551615", Some("18446744073709551615")),
        ("c DECIMAL(10,3)", "'-1.5'", Some("-1.500")),
        ("d FLOAT", "16107050", Some("16107050")),
        ("e DOUBLE", "1e-7", Some("0.0000001")),
        ("f BIT(1)", "b'1'", Some("1")),
        ("g BIT(40)", "b'100000001'", Some("257")),
        ("h BIT(64)", "0xffffffffffffffff", Some("18446744073709551615")),
        ("i DATE", "'2024-02-29'", Some("2024-02-29")),
        ("j DATETIME(3)", "'2024-02-29 01:02:03.04'", Some("2024-02-29 01:02:03.040")),
        ("k TIMESTAMP(6) NULL", "'2024-02-29 01:02:03+02:00'", Some("2024-02-28 23:02:03.000000")),
        ("l TIME(2)", "'-838:59:59'", Some("-838:59:59.00")),
        ("m YEAR", "0", Some("0")),
        ("n CHAR(4)", "'a  '", Some("a")),
        ("o VARCHAR(9)", r"'\t\n\\''N'", Some("\t\n\\'N")),
        ("p VARCHAR(9) CHARACTER SET latin1", "'é€'", Some("é€")),
        ("q TEXT", "'NULL'", Some("NULL")),
        ("r BINARY(4)", "0x0aff", Some("0aff0000")),
        ("s BLOB", "''", Some("")),
        ("t ENUM('x','ü')", "2", Some("ü")),
        ("u SET('x','y z')", "3", Some("x,y z")),
        ("v JSON", r#"'{"b":1,"a":[1.0,"\\u00e9"]}'"#, Some(r#"{"a": [1.0, "é"], "b": 1}"#)),
        ("w INT", "NULL", None),
        ("x VARBINARY(3)", "0x00", Some("00")),
        ("y MEDIUMINT UNSIGNED", "1", Some("1")),
    ];
    let columns: Vec<&str> = table.iter().map(|(column, ..)| *column).collect();
    let values: Vec<&str> = table.iter().map(|(_, value, _)| *value).collect();
    let expected: TextRow = table.iter().map(|(.., text)| text.map(str::to_owned)).collect();
    server.sql(&format!(
        "CREATE DATABASE types; CREATE TABLE types.t ({}, PRIMARY KEY (r, id)); \
         INSERT INTO types.t VALUES ({});",
        columns.join(", "),
        values.join(", "),
    ));
    let endpoint = server.endpoint();
    let source = SourceTable::describe(&endpoint, "types", "t").unwrap();
    let rows = source.read(&endpoint).unwrap();
    assert_eq!(rows, [expected]);
    assert_eq!(source.key_of(&rows[0]), ["0aff0000", "7"]);
    assert_eq!(source.columns[4].normal("1.610705e+07".to_owned()), "16107050");

    assert!(SourceTable::describe(&endpoint, "types", "nothing").is_err());
    server.sql("CREATE TABLE types.gone (id INT PRIMARY KEY)");
    let gone = SourceTable::describe(&endpoint, "types", "gone").unwrap();
    assert_eq!(gone.read(&endpoint).unwrap(), Vec::<TextRow>::new());
    server.sql("DROP TABLE types.gone");
    assert!(gone.read(&endpoint).unwrap_err().to_string().contains("ERROR 1146"));
}

/// Source changes that the engine never sees simulate replication bugs.
#[test]
fn demo_verification_detects_every_difference() {
    let steps = [
        ("DO 0", [[0, 0], [0, 0], [0, 0]]),
        // Not in the binlog: the targets and the replay differ from the source.
        ("SET sql_log_bin=0; UPDATE orders SET note='other' ORDER BY id LIMIT 1", [[1, 1], [0, 0], [0, 0]]),
        ("SET sql_log_bin=0; DELETE FROM stock LIMIT 2", [[1, 1], [2, 2], [0, 0]]),
        ("SET sql_log_bin=0; UPDATE events SET id=REVERSE(id) WHERE id<>REVERSE(id) LIMIT 1", [[1, 1], [2, 2], [2, 2]]),
        // A logged change and its reversal: the rows are equal, but two changes are missing.
        (
            "UPDATE events SET version=version+1 LIMIT 1; UPDATE events SET version=version-1 LIMIT 1",
            [[1, 1], [2, 2], [2, 4]],
        ),
    ];
    let options = Options { rows: 300, kills: 0, seconds: 1, seed: 5 };
    match demo::faults_after(&options, &steps.map(|(statements, _)| statements)) {
        Ok(faults) => assert_eq!(faults, steps.map(|(_, faults)| faults)),
        Err(Stopped::Missing(what)) => millstream_test_runner::missing(&what),
        Err(Stopped::Failed(what)) => panic!("{what}"),
    }
}

#[test]
async fn a_target_is_the_simulator_unless_the_environment_names_a_cluster() {
    if std::env::var_os("MILLSTREAM_DORIS_FE").is_some() {
        return assert!(DorisTarget::from_env_or_sim().await.unwrap().is_real());
    }
    let target =
        DorisTarget::from_env_or_sim_with(SimOptions { user: "me".into(), ..SimOptions::default() }).await.unwrap();
    assert!(!target.is_real());
    assert_eq!(target.user, "me");
    let sim = target.sim_or_skip("this test").unwrap();
    assert_eq!(target.fe_url, sim.fe_url());
    assert_eq!(target.sql_socket().unwrap(), sim.sql_addr());
}
