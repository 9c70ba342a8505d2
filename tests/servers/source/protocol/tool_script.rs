//! `millstream binlog --format sql` and `undo`. The output is applied, and the tables are compared.

use std::fs;

use millstream_tests::engine::Output;
use millstream_tests::server::{self, Flavor, Server};

use super::tool::{LIMIT, home, url};
use crate::source::embedding::samples;

/// A database, and the place from which its binlog is read.
struct Range {
    server: &'static Server,
    db: &'static str,
    start: (String, u64),
}

impl Range {
    fn after(flavor: Flavor, setup: &str) -> Option<Self> {
        let server = server::lease_of(flavor)?;
        let db = server::database();
        server.sql(&format!("CREATE DATABASE {db}; USE {db}; SET sql_mode = ALLOW_INVALID_DATES; {setup}"));
        Some(Self { server, db, start: server.position() })
    }

    fn restart(&mut self) {
        self.start = self.server.position();
    }

    #[track_caller]
    fn sql(&self, statements: &str) -> Vec<Vec<String>> {
        self.server.sql(&format!("USE {}; SET sql_mode = ALLOW_INVALID_DATES; {statements}", self.db))
    }

    fn rows(&self, query: &str) -> String {
        Vec::from_iter(self.sql(query).iter().map(|row| row.join(" "))).join(", ")
    }

    fn live(&self, format: &str, more: &[&str]) -> Output {
        let from = format!("{}:{}", self.start.0, self.start.1);
        home().finish(
            None,
            &[&["binlog", &url(self.server), "--from", &from, "--format", format], more].concat(),
            LIMIT,
        )
    }

    fn of_file(&self, format: &str, more: &[&str]) -> Output {
        let file = self.server.data_dir().join(&self.start.0);
        let args = ["binlog", file.to_str().unwrap(), "--start-pos", &self.start.1.to_string(), "--format", format];
        home().finish(None, &[&args, more].concat(), LIMIT)
    }

    /// Runs the script up to its first error, and returns that.
    fn try_apply(&self, script: &Output) -> String {
        assert_eq!(script.exit.code, 0, "{}", script.stderr);
        let mut session = self.server.session().unwrap();

        let mut lines = script.stdout.lines().filter(|line| !line.starts_with("--"));
        let failure = |line| Some(format!("{:.300}\n{line:.1000}", session.sql(line).err()?.to_string()));
        lines.find_map(failure).unwrap_or_default()
    }

    /// Runs the script with `mysql --force`, and returns the errors.
    fn force(&self, script: &Output, user: &str) -> String {
        let path = self.server.dir().join("script.sql");
        fs::write(&path, &script.stdout).unwrap();

        let mut client = self.server.client("mysql");
        let output = client.args(["--force", "--user", user]).stdin(fs::File::open(path).unwrap()).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    }

    #[track_caller]
    fn apply(&self, script: &Output) {
        assert_eq!(self.try_apply(script), "", "{}", self.server.flavor());
    }

    /// Runs the changes, and checks that the undo and the replay lead to the same results of `query` as before and after.
    #[track_caller]
    fn assert_reversible(&self, query: &str, change: impl FnOnce()) {
        let before = self.sql(query);
        change();
        let after = self.sql(query);
        assert!(before != after);

        let undo = self.live("undo", &[]);
        let replay = self.of_file("sql", &["--names-from", &url(self.server)]);
        for (script, expected) in [(undo, before), (replay, after)] {
            self.apply(&script);
            let found = self.sql(query);
            let wrong = found.iter().zip(&expected).filter(|(found, expected)| found != expected);
            let wrong = Vec::from_iter(
                wrong.map(|(found, expected)| format!("{:.200} for {:.200}", found.join(" "), expected.join(" "))),
            );
            assert_eq!((wrong, found.len()), (Vec::new(), expected.len()), "{}", self.server.flavor());
        }
    }
}

#[track_caller]
fn assert_refused(output: Output, words: &[&str]) {
    assert_eq!(output.expect(1, words).stdout, "");
}

const BOTH: [Flavor; 2] = [Flavor::Mysql9, Flavor::Mariadb1011];

#[test]
fn the_extremes_of_every_type_are_restored_with_and_without_a_key() {
    for flavor in Flavor::selected() {
        let mut samples = samples::of(flavor);
        // Some types inside JSON need JSON_TABLE, and its long times are refused.
        samples.retain(|(ty, _)| ty != "JSON" || flavor.version() >= (8, 0));
        samples.retain(|(ty, values)| ty != "JSON" || !values[0].contains("838:") && !values[0].contains("TIMEDIFF"));
        let special = r"'it''s \\ \0\n\r\t\Z%_'|_utf8mb4 X'D985E2808C1B'|'a '|'A'|'a'";
        samples.push(("VARCHAR(20) CHARSET utf8mb4".to_owned(), special.split('|').map(String::from).collect()));
        samples.push(("FLOAT".to_owned(), vec!["7.038531e-26".to_owned(), "-0e0".to_owned()]));

        let mut setup = vec![samples::OPERANDS.to_owned()];
        let mut changes = Vec::new();
        let mut dump = Vec::new();
        for (at, (ty, values)) in samples.iter().enumerate() {
            let shown = match ty.as_str() {
                "JSON" => "CONCAT(v, JSON_TYPE(JSON_EXTRACT(v, '$[0]')))",
                "FLOAT" => "v + 0e0",
                _ if ty.starts_with("ENUM") || ty.starts_with("SET") => "CAST(v AS UNSIGNED)",
                _ => "v",
            };
            for (table, key) in [(format!("k{at}"), "PRIMARY KEY"), (format!("n{at}"), "")] {
                setup.push(format!("CREATE TABLE {table} (id INT {key}, v {ty})"));
                let rows = values.iter().enumerate();
                setup.extend(rows.map(|(id, value)| format!("INSERT INTO {table} SELECT {id}, {value} FROM operands")));

                changes.push(format!(
                    "UPDATE {table} SET id = id + 100; UPDATE {table} SET v = NULL WHERE id = 101; DELETE FROM {table} WHERE id <> 102"
                ));
                let name = format!("{table} {ty:.30}").replace(['\'', '\\'], "");
                dump.push(format!("SELECT '{name}', id, HEX(CAST({shown} AS BINARY)) FROM {table} ORDER BY id"));
            }
        }

        let Some(range) = Range::after(flavor, &setup.join(";")) else { continue };
        range.assert_reversible(&dump.join(";"), || drop(range.sql(&changes.join(";"))));
    }
}

#[test]
fn every_character_of_every_character_set_is_restored() {
    for flavor in BOTH {
        let digits = Vec::from_iter((0..256).map(|n| format!("({n})"))).join(",");
        let Some(mut range) = Range::after(flavor, &format!("CREATE TABLE b (n INT); INSERT INTO b VALUES {digits}"))
        else {
            continue;
        };

        let charsets = range.sql("SELECT CHARACTER_SET_NAME, MAXLEN FROM information_schema.CHARACTER_SETS");
        let mut dump = Vec::new();
        for (charset, width) in charsets.iter().map(|row| (&row[0], &row[1])) {
            let pairs = if width == "1" { "FALSE" } else { "h.n IN (0x20, 0x81, 0x87, 0xa2, 0xd8, 0xed, 0xfa)" };
            range.sql(&format!(
                "CREATE TABLE t_{charset} (id INT PRIMARY KEY, v VARCHAR(4) CHARSET {charset});
                 INSERT IGNORE INTO t_{charset} SELECT h.n * 256 + l.n, CHAR(h.n * 256 + l.n) FROM b h, b l WHERE h.n = 0 OR {pairs}"
            ));
            dump.push(format!("SELECT '{charset}', id, HEX(v) FROM t_{charset} ORDER BY id"));
        }

        range.restart();
        let deletes = String::from_iter(charsets.iter().map(|row| format!("DELETE FROM t_{};", row[0])));
        range.assert_reversible(&dump.join(";"), || drop(range.sql(&deletes)));
    }
}

#[test]
fn only_committed_rows_count_and_servers_compute_nothing_anew() {
    let setup = "CREATE TABLE `t``'` (id INT AUTO_INCREMENT PRIMARY KEY, v INT, twice INT AS (v * 2) STORED, half INT AS (v / 2),
            at TIMESTAMP DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP);
        CREATE TABLE t (v VARCHAR(9)); CREATE TABLE m (v INT) ENGINE = MyISAM;
        INSERT INTO `t``'` (v) VALUES (1), (2); UPDATE `t``'` SET id = 0, at = at WHERE id = 1;
        INSERT INTO t VALUES ('a'), ('A'), ('a'), ('a '), (NULL)";
    for (flavor, metadata) in BOTH.into_iter().flat_map(|flavor| [(flavor, "DEFAULT"), (flavor, "FULL")]) {
        let Some(range) = Range::after(flavor, setup) else { continue };
        range.sql(&format!("SET GLOBAL binlog_row_metadata = {metadata}"));

        let dump = "SELECT * FROM `t``'` ORDER BY id; SELECT HEX(v) FROM t ORDER BY 1; SELECT * FROM m ORDER BY 1";
        range.assert_reversible(dump, || {
            let prepare = |name: &str, sql: &str| {
                range.server.prepare_xa(&format!(
                    "USE {}; XA START '{name}'; {sql}; XA END '{name}'; XA PREPARE '{name}'",
                    range.db
                ));
            };
            range.sql("DELETE FROM t WHERE BINARY v = 'A' OR v IS NULL; UPDATE t SET v = 'b' WHERE v = 'a' LIMIT 1");
            prepare("kept", "UPDATE `t``'` SET v = 5, at = at WHERE id = 2");
            prepare("lost", "INSERT INTO t VALUES ('lost')");
            // Rows that are rolled back are logged only together with such a change, which MySQL's GTIDs forbid.
            let lasting = if flavor.is_mariadb() { "INSERT INTO m VALUES (1)" } else { "DO 1" };
            range.sql(&format!(
                "BEGIN; INSERT INTO t VALUES ('c'); SAVEPOINT One; INSERT INTO t VALUES ('undone'); {lasting};
                 SAVEPOINT two; DELETE FROM `t``'` WHERE id = 0; ROLLBACK TO one; INSERT INTO t VALUES ('d'); COMMIT;
                 BEGIN; INSERT INTO t VALUES ('undone'); {lasting}; ROLLBACK;
                 XA ROLLBACK 'lost'; XA COMMIT 'kept'; UPDATE `t``'` SET v = v + 1; DELETE FROM `t``'` WHERE id = 0",
            ));
        });
    }
}

#[test]
fn an_undo_reports_a_row_that_has_changed_since_and_leaves_it() {
    for flavor in BOTH {
        let setup = "CREATE TABLE t (id INT PRIMARY KEY, v CHAR(1)); INSERT INTO t VALUES (1, 'a'), (2, 'a'), (3, 'a'), (4, 'a')";
        let Some(range) = Range::after(flavor, setup) else { continue };
        range.sql("DELETE FROM t WHERE id = 4; UPDATE t SET v = 'x'");
        let undo = range.live("undo", &[]);
        range.sql("UPDATE t SET v = 'X' WHERE id = 2; INSERT INTO t VALUES (4, 'n')");

        let error = range.try_apply(&undo);
        assert!(error.contains(&format!("this row has changed since: {}.t id=2", range.db)), "{error}");
        assert_eq!(range.rows("SELECT * FROM t"), "1 x, 2 X, 3 x, 4 n");
    }
}

#[test]
fn nothing_is_printed_if_it_would_not_be_exact() {
    let setup = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT); INSERT INTO t VALUES (1, 0, 0), (2, 0, 0);
        CREATE TABLE u LIKE t; CREATE TABLE child (p INT, FOREIGN KEY (p) REFERENCES t (id) ON DELETE CASCADE ON UPDATE CASCADE)";
    let Some(mut range) = Range::after(Flavor::Mariadb1011, setup) else { return };
    let mut refused = |sql: &str, words: &[&str]| {
        range.restart();
        range.sql(&format!("UPDATE t SET a = a + 1; {sql}"));
        assert_refused(range.live("undo", &[]), words);
        assert_refused(range.live("sql", &[]), words);
    };
    refused("SET binlog_row_image = MINIMAL; UPDATE t SET b = 1", &["binlog_row_image"]);
    refused("SET binlog_format = STATEMENT; UPDATE t SET b = 2", &["`UPDATE t SET b = ?`", "binlog_format"]);
    refused("TRUNCATE u", &["`TRUNCATE u`", "schema change"]);
    refused("UPDATE t SET id = 3 WHERE id = 2", &["cascade to", ".child"]);
    refused("DELETE FROM t WHERE id = 3", &["cascade to", ".child"]);

    // Without a server, the script itself finds the foreign key, and likewise a trigger that the account cannot see.
    assert!(range.try_apply(&range.of_file("undo", &[])).contains("its changes cascade"));
    range.apply(&range.live("undo", &["--table", &format!("{}.u", range.db)]).expect(0, &["no committed row change"]));
    range.sql("CREATE TRIGGER g AFTER DELETE ON u FOR EACH ROW DO 1");
    range.restart();
    range.sql("INSERT INTO u VALUES (1, 2, 3)");
    assert!(range.try_apply(&range.live("undo", &[])).contains("triggers"));
    assert_eq!(range.rows("SELECT * FROM u"), "1 2 3");

    let end = range.server.position();
    assert_refused(range.of_file("sql", &["--stop-pos", &(end.1 - 31).to_string()]), &["inside a transaction"]);

    range.server.prepare_xa(&format!("XA START 'x'; UPDATE {}.t SET b = 7; XA END 'x'; XA PREPARE 'x'", range.db));
    range.live("sql", &[]).expect(0, &["is omitted"]);
    range.restart();
    range.sql("XA COMMIT 'x'");
    assert_refused(range.live("undo", &[]), &["prepared outside"]);

    range.restart();
    range.sql("DELETE FROM t; ALTER TABLE child DROP FOREIGN KEY child_ibfk_1");
    assert_refused(range.live("undo", &["--table", &format!("{}.t", range.db)]), &["may have cascaded"]);
}

#[test]
fn a_file_gets_its_names_only_from_a_server_that_can_vouch_for_them() {
    let Some(range) = Range::after(Flavor::Mariadb1011, "CREATE TABLE t (a INT, b INT)") else { return };
    range.sql(
        "SET GLOBAL binlog_row_metadata = DEFAULT; INSERT INTO t VALUES (1, 2); SET GLOBAL binlog_row_metadata = FULL",
    );
    let server = url(range.server);
    let end = range.server.position().1.to_string();
    assert_refused(range.of_file("undo", &[]), &["--names-from"]);
    range.of_file("text", &["--names-from", &server]).expect(0, &["+ a=1, b=2"]);

    let copy = range.server.dir().join("copy.000001");
    fs::copy(range.server.data_dir().join(&range.start.0), &copy).unwrap();
    let start = range.start.1.to_string();
    let of_copy = |more: &[&str]| {
        let args =
            ["binlog", copy.to_str().unwrap(), "--start-pos", &start, "--format", "sql", "--names-from", &server];
        home().finish(None, &[&args, more].concat(), LIMIT)
    };
    assert_refused(of_copy(&[]), &["does not have the file", "--trust-names"]);
    of_copy(&["--trust-names"]).expect(0, &["SET `a` = 1, `b` = 2"]);

    range.sql("ALTER TABLE t MODIFY b INT FIRST");
    assert_refused(range.of_file("undo", &["--names-from", &server, "--stop-pos", &end]), &["may have changed"]);
}

#[test]
fn a_json_value_without_an_exact_expression_is_refused() {
    let Some(range) = Range::after(Flavor::Mysql9, "CREATE TABLE t (j JSON)") else { return };
    range.sql("INSERT INTO t VALUES (JSON_ARRAY(TIME'100:00:00'))");
    assert_refused(range.live("sql", &[]), &["column j", "32 hours"]);
}

#[test]
fn a_client_that_continues_after_errors_commits_nothing() {
    let setup = "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 1), (2, 1), (3, 1)";
    let Some(range) = Range::after(Flavor::Mysql9, setup) else { return };
    let db = range.db;
    range.sql("DELETE FROM t WHERE id = 3; UPDATE t SET v = 2; CREATE TABLE backup LIKE t");
    let undo = range.live("undo", &["--table", &format!("{db}.t")]);

    range.sql("INSERT INTO t VALUES (3, 9)");
    assert!(range.force(&undo, "root").contains("Duplicate entry"));
    assert_eq!(range.rows("SELECT * FROM t"), "1 2, 2 2, 3 9");

    range.sql(&format!(
        "DELETE FROM t WHERE id = 3; CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW SET NEW.v = 7;
         CREATE USER {db}@localhost; GRANT SELECT, INSERT, UPDATE, DELETE ON {db}.* TO {db}@localhost"
    ));
    assert!(range.force(&undo, db).contains("TRIGGER privilege"));
    assert!(range.force(&undo, "root").contains("would run its triggers"));
    assert_eq!(range.rows("SELECT * FROM t"), "1 2, 2 2");

    range.sql("DROP TRIGGER g");
    assert!(!range.force(&undo, "root").contains("ERROR"));
    assert_eq!(range.rows("SELECT * FROM t"), "1 1, 2 1, 3 1");
}

#[test]
fn an_update_between_the_two_zeros_is_reversed() {
    let setup = "CREATE TABLE t (id INT PRIMARY KEY, n INT, v DOUBLE); INSERT INTO t VALUES (1, 1, 0)";
    let Some(range) = Range::after(Flavor::Mysql9, setup) else { return };
    range.assert_reversible("SELECT n, v FROM t", || drop(range.sql("UPDATE t SET n = 2, v = -0e0")));
}
