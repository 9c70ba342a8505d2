//! The queries in `docs/histories.md` return the current rows of the source.
//!
//! The simulator cannot execute them, so they run on the source server, over a copy of each history.

use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server::{self, Flavor};

const PAGE: &str = include_str!("../../../docs/histories.md");

const TABLES: &str = "CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20), total INT);
    CREATE TABLE visits (page VARCHAR(20), visitor INT)";

/// The tables that the page's queries read. They are not replicated.
const COPIES: &str = "CREATE DATABASE shop;
    CREATE TABLE shop.orders (_ms_seq BIGINT, _ms_op CHAR(1), id INT, status VARCHAR(20), total INT);
    CREATE TABLE shop.visits (_ms_seq BIGINT, _ms_op CHAR(1), page VARCHAR(20), visitor INT)";

const ROWS: &str = "INSERT INTO orders VALUES (1, 'new', 10), (2, 'new', 20), (3, NULL, 30);
    INSERT INTO visits VALUES ('a', 1), ('a', 1), ('a', 1), ('b', NULL), ('b', NULL), ('c', 2)";

/// Moves each key to that of another row, and changes only one of several duplicates.
const CHANGES: &str = "UPDATE orders SET id = id + 1 ORDER BY id DESC; UPDATE orders SET status = 'paid' WHERE id = 2;
    DELETE FROM orders WHERE id = 3; DELETE FROM visits WHERE page = 'a' LIMIT 1;
    UPDATE visits SET visitor = 7 WHERE page = 'b' LIMIT 1; DELETE FROM visits WHERE page = 'c'";

const REPLACEMENT: &str = "CREATE TABLE shop.fresh LIKE orders; INSERT INTO shop.fresh VALUES (9, 'new', 90);
    RENAME TABLE orders TO shop.stale, shop.fresh TO orders";

fn documented_query(heading: &str) -> &'static str {
    let section = PAGE.split_once(&format!("### {heading}\n")).unwrap().1;
    section.split_once("```sql\n").unwrap().1.split_once(";\n```").unwrap().0
}

fn copy_history(rig: &Rig, table: &str, columns: &[&str]) {
    let literal = |value: Option<String>| value.map_or_else(|| "NULL".to_owned(), |text| format!("'{text}'"));
    let rows = rig.history_of(table, columns).into_iter();
    let values = Vec::from_iter(rows.map(|row| Vec::from_iter(row.into_iter().map(literal)).join(", "))).join("), (");
    rig.source_sql(&format!("DELETE FROM shop.{table}; INSERT INTO shop.{table} VALUES ({values})"));
}

fn sorted_rows(rig: &Rig, query: &str) -> Vec<Vec<String>> {
    let mut rows = rig.source_sql(query);
    rows.sort();
    rows
}

fn replicate_and_compare(rig: &Rig, statements: &str) {
    rig.source_sql(statements);
    rig.run_well();
    copy_history(rig, "orders", &["_ms_seq", "_ms_op", "id", "status", "total"]);
    copy_history(rig, "visits", &["_ms_seq", "_ms_op", "page", "visitor"]);
    for (heading, source) in [
        ("With a key", "SELECT id, status, total FROM orders"),
        ("Without a key", "SELECT page, visitor, COUNT(*) FROM visits GROUP BY page, visitor"),
    ] {
        assert_eq!(sorted_rows(rig, documented_query(heading)), sorted_rows(rig, source), "{heading}: {statements}");
    }
}

#[test]
fn the_documented_queries_return_the_current_rows() {
    let Some(server) = server::lease() else { return };
    let Some(mut rig) = Rig::create(server, "histories", TABLES) else { return };
    rig.upserts = false;
    server.sql("GRANT LOCK TABLES ON histories.* TO repl");
    server.sql(COPIES);
    for statements in [ROWS, CHANGES, "TRUNCATE orders; TRUNCATE visits", ROWS] {
        replicate_and_compare(&rig, statements);
    }
    rig.succeeds(&["resync", "--rebuild", "histories.*"]);
    replicate_and_compare(&rig, CHANGES);
    replicate_and_compare(&rig, REPLACEMENT);

    for statements in [
        "DROP TABLE visits; CREATE TABLE visits (page VARCHAR(20), visitor INT) SELECT 'z' page, 9 visitor",
        "CREATE TABLE shop.next LIKE visits; INSERT INTO shop.next VALUES ('y', 300), ('y', 300);
         RENAME TABLE visits TO shop.last, shop.next TO visits",
        "SET sql_mode = ''; ALTER TABLE orders MODIFY status VARCHAR(2); ALTER TABLE visits MODIFY visitor TINYINT",
        "DELETE FROM visits LIMIT 1; ALTER TABLE orders DROP total; ALTER TABLE orders ADD total INT NOT NULL DEFAULT 5",
    ] {
        replicate_and_compare(&rig, statements);
        assert!(rig.status()["gaps"].is_null(), "{}", rig.status_text());
    }
}

/// A fixture whose table `t` has only a history.
fn only_history(tables: &str) -> Option<Rig> {
    let mut rig = Rig::create(server::lease_of(Flavor::Mariadb1011)?, server::database(), tables)?;
    rig.upserts = false;
    rig.run_well();
    Some(rig)
}

#[test(quick)]
fn a_constant_default_needs_no_snapshot_and_ends_with_its_column() {
    let Some(rig) = only_history("CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)") else { return };
    rig.source_sql("ALTER TABLE t ADD state VARCHAR(9) DEFAULT 'open'; INSERT INTO t VALUES (2, NULL)");
    rig.source_sql("ALTER TABLE t DROP state; INSERT INTO t VALUES (3)");
    rig.expect("run --until current --verify", 0, "");
    assert_eq!(rig.query("SELECT _ms_op, id, state FROM log_$db.t"), ["c 2 NULL", "c 3 NULL", "r 1 open"]);
}

#[test]
fn a_dropped_partition_becomes_deletes() {
    let table = "CREATE TABLE t (id INT PRIMARY KEY, v INT)
        PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20));
        INSERT INTO t VALUES (1, 0), (2, 0), (3, 0), (11, 0)";
    let Some(rig) = only_history(table) else { return };
    rig.source_sql(
        "UPDATE t SET v = 7 WHERE id = 1; DELETE FROM t WHERE id = 2; ALTER TABLE t TRUNCATE PARTITION a;
         INSERT INTO t VALUES (1, 8); ALTER TABLE t DROP PARTITION a",
    );
    rig.expect("run --until current --verify", 0, "");
    assert_eq!(rig.query("SELECT id, v FROM log_$db.t WHERE _ms_op = 'd'"), ["1 7", "1 8", "2 0", "3 0"]);
    assert_eq!(rig.query("SELECT id FROM log_$db.t WHERE _ms_op IN ('r', 't')"), ["1", "11", "2", "3"]);
}

#[test]
fn a_shard_whose_default_differs_from_that_of_the_merged_history_is_restated() {
    let tables = "CREATE TABLE t_1 (id INT PRIMARY KEY); INSERT INTO t_1 VALUES (1); CREATE TABLE t_2 (PRIMARY KEY (id)) SELECT 2 id";
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(mut rig) = Rig::create(server, server::database(), tables) else { return };
    rig.routes =
        "[[route]]\nmatch = '*.*'\nto = 'log_$db.t'\nmode = 'append'\nshard = '{table}'\nlast = true\n".to_owned();
    rig.run_well();
    rig.source_sql("ALTER TABLE t_1 ADD n INT DEFAULT 5");
    rig.run_well();
    rig.source_sql("ALTER TABLE t_2 ADD n INT DEFAULT 6");
    rig.expect("run --until current --verify", 0, "");
    let rows = rig.query("SELECT _ms_shard, _ms_op, n FROM log_$db.t WHERE _ms_op = 'r'");
    assert_eq!(rows, ["t_1 r 5", "t_2 r 5", "t_2 r 6"]);
    assert_eq!(rig.query("SELECT _ms_shard FROM log_$db.t WHERE _ms_op = 't'"), ["t_2"]);
}

#[test]
fn a_table_loses_its_trusted_key_with_the_setting() {
    let table = "CREATE TABLE t (id INT, v INT); INSERT INTO t VALUES (1, 0), (2, 0)";
    let Some(server) = server::lease() else { return };
    let Some(mut rig) = Rig::create(server, server::database(), table) else { return };
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.sink = "keyless = 'append'".to_owned();
    let trusted = "[[table]]\nmatch = '$db.t'\nkey = ['id']\ntrust_key = true\n".to_owned();
    rig.tail.clone_from(&trusted);
    rig.run_well();
    rig.source_sql("UPDATE t SET v = 1 WHERE id = 1");
    rig.run_well();

    // The former upsert target must not merge the duplicates.
    rig.tail.clear();
    rig.run_well();
    rig.source_sql("INSERT INTO t VALUES (2, 9); UPDATE t SET v = 2 WHERE id = 1");
    rig.run_well();
    assert_eq!(rig.query("SELECT _ms_op, id, v FROM up_$db.t"), ["c 1 2", "c 2 9", "d 1 1", "r 1 1", "r 2 0"]);
    assert_eq!(rig.bag_faults(&rig.server.endpoint(), &rig.log, (rig.database, "t")), [""; 0]);

    rig.source_sql("DELETE FROM t WHERE v = 9");
    rig.tail = trusted;
    rig.run_well();
    assert_eq!(rig.query("SELECT * FROM up_$db.t"), ["1 2", "2 0"]);
}

#[test]
fn snapshot_rows_have_a_time_and_columns_have_comments() {
    let table =
        "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(9) COMMENT 'of the owner'); INSERT INTO t VALUES (1, 'a');
        CREATE TABLE bag (n INT); INSERT INTO bag VALUES (1); GRANT LOCK TABLES ON $db.* TO repl";
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(mut rig) = Rig::create(server, server::database(), "DO 0") else { return };
    rig.source_sql(table);
    rig.upserts = false;
    rig.tail = "[[table]]\nmatch = '$db.t'\ncolumns.v = 'mask(v, 0, 0)'\n".to_owned();
    rig.run_well();

    for table in ["t", "bag"] {
        assert_eq!(rig.query(&format!("SELECT _ms_op FROM log_$db.{table} WHERE _ms_ts > '2020-01-01'")), ["r"]);
    }
    let definition = rig.query("SHOW CREATE TABLE log_$db.t").concat();
    assert_says(&definition, &["of the owner", "Gives the order of the changes"]);
}

#[test]
fn a_log_without_a_key_rotates_without_a_scan() {
    let table = "CREATE TABLE t (day INT) PARTITION BY RANGE (day) (PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN (3));
        INSERT INTO t VALUES (1), (1), (2)";
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(mut rig) = Rig::create(server, server::database(), table) else { return };
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.upserts = false;
    rig.run_well();
    rig.source_sql("ALTER TABLE t DROP PARTITION a");
    rig.run_well();
    assert_eq!(rig.query("SELECT _ms_op, day FROM log_$db.t"), ["d 1", "d 1", "r 1", "r 1", "r 2"]);
}

#[test]
fn no_marker_hides_the_rows_that_a_snapshot_would_omit() {
    let table = "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(9)); INSERT INTO t VALUES (1, 'a')";
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(mut rig) = Rig::create(server, server::database(), table) else { return };
    rig.upserts = false;
    rig.tail = "[[table]]\nmatch = '$db.t'\nsnapshot_where = 'id = 1'\n".to_owned();
    rig.run_well();
    rig.source_sql_with_scan("INSERT INTO t VALUES (2, 'b'); ALTER TABLE t MODIFY v VARCHAR(1)");
    rig.run().expect(1, &["is a history whose current rows may differ"]);
    assert_eq!(rig.history("t"), "r1 c2");

    rig.expect("accept $db.t", 0, "");
    rig.run_well();
    assert_eq!(rig.history("t"), "r1 c2");
}
