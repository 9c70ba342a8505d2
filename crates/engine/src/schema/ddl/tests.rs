use millstream_binlog::internal::text::utf8;
use millstream_binlog::{Charset, Column};
use proptest::prelude::*;

use crate::config::NameCase::Sensitive;
use crate::name::QualifiedName;
use crate::schema::ddl::fixture::{Shop, catalog};
use crate::schema::ddl::*;
use crate::schema::default::ColumnDefault;
use crate::schema::migration::Migrations;

/// Formats a classification as its kind and names.
fn shown(classified: &Classified) -> String {
    let name = |t: &TableName| match &t.database {
        Some(database) => format!("{database}.{}", t.table),
        None => t.table.clone(),
    };
    let names = |tables: &[TableName]| tables.iter().map(name).collect::<Vec<_>>().join(" ");
    let xid = |x: &Xid| {
        let text = |b: &[u8]| String::from_utf8_lossy(b).into_owned();
        format!("{},{},{}", text(&x.gtrid), text(&x.bqual), x.format_id)
    };
    match classified {
        Classified::Begin => "begin".to_owned(),
        Classified::Commit => "commit".to_owned(),
        Classified::Rollback => "rollback".to_owned(),
        Classified::Savepoint => "savepoint".to_owned(),
        Classified::XaStart(x) => format!("xa start {}", xid(x)),
        Classified::XaEnd(x) => format!("xa end {}", xid(x)),
        Classified::XaCommit { xid: x, one_phase } => format!("xa commit {} {one_phase}", xid(x)),
        Classified::XaRollback(x) => format!("xa rollback {}", xid(x)),
        Classified::Skip(rule) => format!("skip {rule}"),
        Classified::Create(table) => format!("create {}", name(table)),
        Classified::Ddl { verb, tables } => format!("{verb}: {}", names(tables)),
        Classified::DropDatabase(database) => format!("drop database {database}"),
        Classified::Dml { verb, databases } => format!("dml {verb}: {}", databases.join(" ")),
        Classified::Unclassifiable => "?".to_owned(),
    }
}

pub(super) const STATEMENTS: &[(&str, &str)] = &[
    // Transactions.
    ("BEGIN", "begin"),
    ("begin work;", "begin"),
    ("START TRANSACTION", "begin"),
    ("COMMIT", "commit"),
    ("COMMIT /* implicit, from Xid_log_event */", "commit"),
    ("ROLLBACK", "rollback"),
    ("ROLLBACK TO `sp1`", "savepoint"),
    ("ROLLBACK WORK TO SAVEPOINT sp1", "savepoint"),
    ("SAVEPOINT `a``b`", "savepoint"),
    ("RELEASE SAVEPOINT a", "savepoint"),
    ("XA START X'74',X'',1", "xa start t,,1"),
    ("XA BEGIN 'a','b'", "xa start a,b,1"),
    ("XA START 0x61, 'b', 7 JOIN", "xa start a,b,7"),
    ("XA END X'74',X'',1", "xa end t,,1"),
    ("XA COMMIT X'74',X'',1", "xa commit t,,1 false"),
    ("XA COMMIT X'74',X'',1 ONE PHASE", "xa commit t,,1 true"),
    ("XA ROLLBACK 'g','b',-1", "?"),
    ("XA ROLLBACK 'g','b',3", "xa rollback g,b,3"),
    ("XA COMMIT", "?"),
    ("BEGIN NOT ATOMIC SELECT 1; END", "?"),
    // Accounts and administration.
    ("GRANT SELECT ON shop.* TO 'u'@'%'", "skip account_statement"),
    ("REVOKE ALL ON *.* FROM u", "skip account_statement"),
    ("CREATE USER 'u'@'%' IDENTIFIED WITH 'caching_sha2_password' AS '$A$'", "skip account_statement"),
    ("ALTER USER u PASSWORD EXPIRE", "skip account_statement"),
    ("DROP USER IF EXISTS u", "skip account_statement"),
    ("RENAME USER a TO b", "skip account_statement"),
    ("CREATE ROLE r", "skip account_statement"),
    ("DROP ROLE r", "skip account_statement"),
    ("SET DEFAULT ROLE ALL TO u", "skip account_statement"),
    ("SET PASSWORD FOR 'u'@'%' = 'x'", "skip account_statement"),
    ("SET @a = 1", "?"),
    ("FLUSH TABLES", "skip administration_statement"),
    ("flush privileges", "skip administration_statement"),
    ("ANALYZE TABLE shop.orders", "skip administration_statement"),
    ("OPTIMIZE TABLE t", "skip administration_statement"),
    ("INSTALL PLUGIN x SONAME 'x.so'", "skip administration_statement"),
    ("ALTER INSTANCE ROTATE INNODB MASTER KEY", "skip administration_statement"),
    // Objects other than tables.
    ("CREATE VIEW v AS SELECT * FROM shop.orders", "skip view_ddl"),
    (
        "CREATE OR REPLACE ALGORITHM=UNDEFINED DEFINER=`root`@`localhost` SQL SECURITY DEFINER VIEW `v` AS select 1",
        "skip view_ddl",
    ),
    ("ALTER DEFINER = CURRENT_USER() VIEW v AS SELECT 1", "skip view_ddl"),
    ("DROP VIEW IF EXISTS v", "skip view_ddl"),
    (
        "CREATE SQL SECURITY DEFINER JSON RELATIONAL DUALITY VIEW `d` AS SELECT JSON_DUALITY_OBJECT('a': a) FROM t",
        "skip view_ddl",
    ),
    ("CREATE SOMETHING NEW AS SELECT * FROM t", "skip other_object_ddl"),
    ("CREATE DEFINER='a'@'%' PROCEDURE p() BEGIN DROP TABLE x; END", "skip routine_ddl"),
    ("CREATE DEFINER=root FUNCTION f() RETURNS INT RETURN 1", "skip routine_ddl"),
    ("CREATE AGGREGATE FUNCTION f RETURNS INTEGER SONAME 'x'", "skip routine_ddl"),
    ("CREATE DEFINER=`root`@`%` TRIGGER tr BEFORE INSERT ON t FOR EACH ROW SET NEW.a = 1", "skip routine_ddl"),
    ("DROP TRIGGER tr", "skip routine_ddl"),
    ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO TRUNCATE t", "skip routine_ddl"),
    ("ALTER EVENT e DISABLE", "skip routine_ddl"),
    ("CREATE TABLESPACE ts ADD DATAFILE 'x.ibd'", "skip other_object_ddl"),
    ("CREATE UNDO TABLESPACE u ADD DATAFILE 'u.ibu'", "skip other_object_ddl"),
    ("CREATE SPATIAL REFERENCE SYSTEM 4120 NAME 'x'", "skip other_object_ddl"),
    ("CREATE SERVER s FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'h')", "skip other_object_ddl"),
    ("CREATE DATABASE IF NOT EXISTS shop", "skip database_ddl"),
    ("ALTER DATABASE shop CHARACTER SET utf8mb4", "skip database_ddl"),
    ("DROP DATABASE IF EXISTS `shop`", "drop database shop"),
    ("DROP SCHEMA shop;", "drop database shop"),
    // Indexes.
    ("CREATE INDEX i ON shop.orders (a)", "skip index_only_ddl"),
    ("CREATE UNIQUE INDEX i USING BTREE ON t (a)", "skip index_only_ddl"),
    ("CREATE SPATIAL INDEX i ON t (g)", "skip index_only_ddl"),
    ("DROP INDEX i ON t", "skip index_only_ddl"),
    ("DROP INDEX `PRIMARY` ON s.t", "DROP INDEX `PRIMARY`: s.t"),
    ("ALTER TABLE t ADD INDEX (a), DROP KEY b, ALGORITHM=INPLACE, LOCK=NONE", "skip index_only_ddl"),
    ("ALTER TABLE t ADD CONSTRAINT fk FOREIGN KEY (a) REFERENCES p (id) ON DELETE CASCADE", "skip index_only_ddl"),
    ("ALTER TABLE t ADD CONSTRAINT CHECK (a > 0), ADD UNIQUE KEY u (a,b)", "skip index_only_ddl"),
    ("ALTER TABLE t RENAME INDEX a TO b", "skip index_only_ddl"),
    ("ALTER TABLE t ALTER INDEX i INVISIBLE;", "skip index_only_ddl"),
    ("ALTER TABLE t COMMENT = 'a, DROP COLUMN b'", "skip index_only_ddl"),
    ("ALTER TABLE t DROP INDEX `PRIMARY`, ADD INDEX (a)", "ALTER TABLE: t"),
    ("ALTER TABLE t DROP CONSTRAINT `PRIMARY`", "ALTER TABLE: t"),
    ("ALTER TABLE t ADD CONSTRAINT pk PRIMARY KEY (a)", "ALTER TABLE: t"),
    ("ALTER TABLE t ADD INDEX i (a), ADD COLUMN index2 INT", "ALTER TABLE: t"),
    // Tables.
    ("CREATE TABLE t (a INT)", "create t"),
    ("CREATE TABLE IF NOT EXISTS `a b`.`c.d` LIKE x", "create a b.c.d"),
    ("CREATE TABLE `t` (`a` int DEFAULT NULL) START TRANSACTION", "create t"),
    ("/* hint */ CREATE /*!32302 IF NOT EXISTS */ TABLE t (a INT)", "?"),
    ("CREATE TABLE /*!32312 IF NOT EXISTS*/ `t` (a INT)", "create t"),
    ("CREATE OR REPLACE TABLE s.t (a INT)", "CREATE OR REPLACE TABLE: s.t"),
    ("CREATE TEMPORARY TABLE t (a INT)", "skip temporary_table"),
    ("DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `t`", "skip temporary_table"),
    ("DROP TEMPORARY TABLE t", "skip temporary_table"),
    ("CREATE TEMPORARY SEQUENCE s", "skip other_object_ddl"),
    ("CREATE EXTERNAL TABLE x (a INT)", "create x"),
    ("DROP TABLE `t` /* generated by server */", "DROP TABLE: t"),
    ("DROP TABLE IF EXISTS a, s.b , `c`.`d` CASCADE", "DROP TABLE: a s.b c.d"),
    ("drop\ttable\n.t", "DROP TABLE: t"),
    ("TRUNCATE t", "TRUNCATE TABLE: t"),
    ("TRUNCATE TABLE `s` . `t`", "TRUNCATE TABLE: s.t"),
    ("TRUNCATE t WAIT 5", "TRUNCATE TABLE: t"),
    ("TRUNCATE TABLE t NOWAIT", "TRUNCATE TABLE: t"),
    ("RENAME TABLE a WAIT 5 TO b", "RENAME TABLE: a b"),
    ("SET STATEMENT lock_wait_timeout=5, sql_mode='' FOR ALTER TABLE s.t ADD COLUMN x INT", "ALTER TABLE: s.t"),
    ("SET STATEMENT max_statement_time=0 FOR SET STATEMENT x=(1) FOR ANALYZE TABLE t", "skip administration_statement"),
    ("SET STATEMENT a=1", "?"),
    ("RENAME TABLE a TO b, s.c TO s2.d", "RENAME TABLE: a b s.c s2.d"),
    ("RENAME TABLE a", "?"),
    ("ALTER TABLE s.t ADD COLUMN x INT", "ALTER TABLE: s.t"),
    ("/*!40000 ALTER TABLE `t` DISABLE KEYS */", "skip index_only_ddl"),
    ("-- note\nALTER TABLE t DROP COLUMN a", "ALTER TABLE: t"),
    ("# note\r\nALTER TABLE t MODIFY a BIGINT", "ALTER TABLE: t"),
    ("ALTER TABLE t RENAME TO s.u", "ALTER TABLE: t s.u"),
    ("ALTER TABLE t RENAME u, ADD COLUMN b INT", "ALTER TABLE: t u"),
    ("ALTER TABLE t RENAME COLUMN a TO b", "ALTER TABLE: t"),
    ("ALTER TABLE p EXCHANGE PARTITION p0 WITH TABLE s.x WITHOUT VALIDATION", "ALTER TABLE: p s.x"),
    ("ALTER TABLE t TRUNCATE PARTITION p0", "ALTER TABLE: t"),
    ("ALTER TABLE t DROP PARTITION p0", "ALTER TABLE: t"),
    ("ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4", "ALTER TABLE: t"),
    ("ALTER TABLE t ENGINE=InnoDB", "skip index_only_ddl"),
    ("ALTER TABLE t ENGINE=MyISAM", "ALTER TABLE: t"),
    ("ALTER TABLE t", "skip index_only_ddl"),
    ("ALTER IGNORE TABLE t ADD UNIQUE (a)", "ALTER TABLE: t"),
    ("ALTER TABLE p CONVERT PARTITION p0 TO TABLE s.x", "ALTER TABLE: p s.x"),
    ("ALTER TABLE größe ADD (a INT, b INT)", "ALTER TABLE: größe"),
    ("ALTER TABLE t ADD COLUMN b VARCHAR(10) DEFAULT 'never closed", "?"),
    ("ALTER TABLE t ADD COLUMN (b INT", "?"),
    // DML as statements.
    ("INSERT INTO t VALUES (1.5)", "dml INSERT: 1"),
    ("INSERT INTO shop.t SELECT a.x FROM `other`.y a", "dml INSERT: shop a other"),
    ("UPDATE `s`.`t` SET a = 's.x'", "dml UPDATE: s"),
    ("DELETE FROM t", "dml DELETE: "),
    ("REPLACE INTO t VALUES (1)", "dml REPLACE: "),
    ("LOAD DATA INFILE 'x' INTO TABLE s.t", "dml LOAD: s"),
    ("WITH c AS (SELECT 1) DELETE FROM s.t", "dml WITH: s"),
    ("SELECT `s`.`f`(1)", "dml SELECT: s"),
    // Anything else.
    ("", "?"),
    ("   ", "?"),
    (";", "?"),
    ("(SELECT 1)", "?"),
    ("HANDLER t OPEN", "?"),
    ("CREATE", "?"),
    ("DROP", "?"),
    ("ALTER", "?"),
    ("ALTER TABLE", "?"),
    ("DROP TABLE", "?"),
    ("DROP TABLE a,", "?"),
    ("TRUNCATE TABLE 't'", "?"),
    ("IMPORT TABLE FROM 'x'", "?"),
];

#[test]
fn statements_are_classified_by_kind() {
    let mut wrong = Vec::new();
    for (sql, want) in STATEMENTS {
        let got = shown(&classify(sql.as_bytes(), 0));
        if got != *want {
            wrong.push(format!("{sql}\n  is     {got}\n  wanted {want}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(STATEMENTS.len() >= 80);
}

#[test]
fn sql_mode_changes_quote_parsing() {
    assert_eq!(shown(&classify(b"DROP TABLE \"a\".\"b\"", 1 << 2)), "DROP TABLE: a.b");
    assert_eq!(shown(&classify(b"DROP TABLE \"a\"", 0)), "?");
    let comment = b"ALTER TABLE t COMMENT 'x\\', RENAME TO u";
    assert_eq!(shown(&classify(comment, 1 << 20)), "ALTER TABLE: t u");
    assert_eq!(shown(&classify(comment, 0)), "?");
}

#[test]
fn non_utf8_names_are_converted_or_rejected() {
    let latin1 = b"DROP TABLE gr\xf6\xdfe";
    assert_eq!(shown(&classify(latin1, 0)), "?");
    assert_eq!(shown(&classify(&utf8(latin1, Some(Charset::Latin1)), 0)), "DROP TABLE: größe");
    let already = "DROP TABLE größe".as_bytes();
    assert_eq!(shown(&classify(&utf8(already, Some(Charset::Latin1)), 0)), "DROP TABLE: grÃ¶ÃŸe");
    let generated = "CREATE TABLE `größe` (a INT)".as_bytes();
    assert_eq!(shown(&classify(&utf8(generated, Some(Charset::Latin1)), 0)), "create größe");
}

/// Conformance: P2
#[test]
fn only_statements_on_captured_tables_get_a_stop_verdict() {
    let patterns = TablePatterns::parse(&["shop.*", "!shop.tmp_*", "crm.users"]).unwrap();
    let captured = (&patterns, Sensitive);
    for (sql, database, want) in [
        ("ALTER TABLE orders ADD COLUMN a INT", "shop", Err("ALTER TABLE of the captured table shop.orders")),
        ("ALTER TABLE orders ADD COLUMN a INT", "other", Ok(SkipRule::OtherTable)),
        ("ALTER TABLE shop.tmp_1 ADD COLUMN a INT", "shop", Ok(SkipRule::OtherTable)),
        ("RENAME TABLE other.a TO shop.b", "", Err("RENAME TABLE of the captured table shop.b")),
        ("DROP TABLE x, y, crm.users", "other", Err("DROP TABLE of the captured table crm.users")),
        ("TRUNCATE TABLE crm.leads", "shop", Ok(SkipRule::OtherTable)),
        ("CREATE TABLE shop.new (a INT)", "", Ok(SkipRule::NewTable)),
        ("CREATE TABLE crm.new (a INT)", "", Ok(SkipRule::OtherTable)),
        ("CREATE OR REPLACE TABLE shop.t (a INT)", "", Err("CREATE OR REPLACE TABLE of the captured table shop.t")),
        ("DROP DATABASE shop", "", Err("DROP DATABASE of the captured database shop")),
        ("DROP DATABASE other", "shop", Ok(SkipRule::OtherTable)),
        ("INSERT INTO t VALUES (1)", "shop", Err("INSERT was logged as a statement")),
        ("INSERT INTO crm.t VALUES (1)", "other", Err("in the captured database crm")),
        ("INSERT INTO t VALUES (1)", "other", Ok(SkipRule::OtherDml)),
        ("CREATE INDEX i ON shop.orders (a)", "shop", Ok(SkipRule::IndexOnly)),
        ("GRANT ALL ON shop.* TO u", "shop", Ok(SkipRule::Account)),
        ("BEGIN", "shop", Ok(SkipRule::TransactionControl)),
        ("XA END 'a'", "shop", Ok(SkipRule::Xa)),
        ("FROBNICATE", "other", Err("an unrecognized statement")),
    ] {
        match (concerns(&classify(sql.as_bytes(), 0), database, &captured), want) {
            (Verdict::Skip(got), Ok(want)) => assert_eq!(got, want, "{sql}"),
            (Verdict::Stop(got), Err(want)) => assert!(got.contains(want), "{sql}: {got}"),
            (got, want) => panic!("{sql}: {got:?}, wanted {want:?}"),
        }
    }
}

/// Formats the catalog request or the affected tables: `-` means none, and `+` a changed default.
fn judged(sql: &str, database: &str, mariadb: bool, accessed: Option<&[&str]>, facts: &Facts) -> String {
    let accessed: Option<Vec<String>> = accessed.map(|all| all.iter().map(ToString::to_string).collect());
    let context = Context {
        sql: sql.as_bytes(),
        session: Session::with_mode(0, mariadb),
        database,
        accessed: accessed.as_deref(),
        facts,
        migrations: &Migrations::default(),
    };
    let names =
        |names: &mut dyn Iterator<Item = &QualifiedName>| names.map(ToString::to_string).collect::<Vec<_>>().join(" ");
    match judge(&read(sql.as_bytes(), 0, mariadb), &context, &Shop::new()) {
        Err(Question { tables, written, routines, definitions, .. }) => {
            format!("ask {}", names(&mut tables.iter().chain(&written).chain(&routines).chain(&definitions)))
        }
        Ok(Effect { impacts, defaults, unseen, .. }) => {
            let mut said: Vec<String> = impacts
                .iter()
                .map(|h| format!("{}{}", h.table.table, if h.gone { " gone" } else { "" }))
                .chain(defaults.iter().flat_map(|e| {
                    let columns =
                        e.defaults.iter().enumerate().filter_map(|(at, d)| Some(format!("+{at} {:?}", d.as_ref()?)));
                    columns.chain(e.collation.map(|new| format!("collation {}", new.id().unwrap_or(0))))
                }))
                .chain(unseen.map(|u| format!("unseen {}.{}", u.of.database, u.of.table)))
                .collect();
            said.sort();
            if said.is_empty() { "-".to_owned() } else { said.join(", ") }
        }
    }
}

/// Conformance: P2
#[test]
fn harmless_alters_are_distinguished_from_table_changes() {
    for (clauses, want) in [
        // Storage, partitions, comments.
        ("ADD PARTITION (PARTITION p3 VALUES LESS THAN (30))", "-"),
        ("ADD PARTITION PARTITIONS 2", "-"),
        ("REORGANIZE PARTITION a, b INTO (PARTITION c VALUES LESS THAN (9), PARTITION d VALUES LESS THAN (10))", "-"),
        ("REBUILD PARTITION a, b", "-"),
        ("PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9))", "-"),
        ("REMOVE PARTITIONING", "-"),
        ("ADD INDEX (name) PARTITION BY HASH(id) PARTITIONS 4", "-"),
        ("DROP PARTITION a", "orders"),
        ("TRUNCATE PARTITION ALL", "orders"),
        ("DISCARD TABLESPACE", "orders"),
        ("IMPORT PARTITION a TABLESPACE", "orders"),
        ("EXCHANGE PARTITION a WITH TABLE log", "log, orders"),
        ("ENGINE=InnoDB ROW_FORMAT=DYNAMIC KEY_BLOCK_SIZE 0, COMMENT='x, DROP COLUMN note', `PAGE_COMPRESSED`=1", "-"),
        ("ENGINE = 'InnoDB', FORCE, ALGORITHM=INPLACE, LOCK = NONE", "-"),
        ("ROW_FORMAT=DYNAMIC ENGINE=MyISAM", "orders"),
        ("DEFAULT CHARACTER SET latin1 COLLATE latin1_bin, STATS_PERSISTENT=1 AUTO_INCREMENT=7", "collation 47"),
        ("CHARSET = utf8mb4", "-"),
        ("CHARSET DEFAULT", "collation 0"),
        ("REORGANIZE PARTITION a INTO (PARTITION c VALUES IN (1, 2))", "orders"),
        ("WITHOUT VALIDATION, ADD COLUMN w INT", "orders"),
        ("SOMETHING NEW", "orders"),
        ("UNION=(a,b)", "orders"),
        ("ADD SYSTEM VERSIONING", "orders"),
        ("ORDER BY name, id DESC", "-"),
        // Indexes and constraints.
        ("ADD INDEX i ((total + 1)), ADD CONSTRAINT UNIQUE KEY (name), ADD FULLTEXT (note)", "-"),
        ("ADD CONSTRAINT IF NOT EXISTS c CHECK (id > 0), DROP FOREIGN KEY f, ALTER INDEX i INVISIBLE", "-"),
        ("ADD CONSTRAINT FOREIGN KEY (id) REFERENCES p (id) ON DELETE RESTRICT ON UPDATE NO ACTION", "-"),
        ("ADD FOREIGN KEY f (id) REFERENCES cascade (id), ADD INDEX (name)", "-"),
        ("ADD FOREIGN KEY (id) REFERENCES p (id) ON UPDATE CASCADE, ADD INDEX (name)", "-"),
        ("ADD CONSTRAINT f FOREIGN KEY (id) REFERENCES p (id) ON DELETE SET NULL", "-"),
        ("DROP PRIMARY KEY, ADD PRIMARY KEY (id, total)", "orders"),
        ("DROP CONSTRAINT `PRIMARY`", "orders"),
        ("ADD INDEX i (name), DROP COLUMN note", "orders"),
        // Columns.
        ("ADD w INT", "orders"),
        ("ADD COLUMN (w INT, x INT)", "orders"),
        ("ADD COLUMN IF NOT EXISTS note TEXT, DROP COLUMN IF EXISTS w", "-"),
        ("ADD COLUMN IF NOT EXISTS w TEXT", "orders"),
        ("RENAME COLUMN name TO title", "orders"),
        ("MODIFY id INT UNSIGNED NOT NULL AUTO_INCREMENT", "-"),
        ("MODIFY id INT(10) UNSIGNED AUTO_INCREMENT FIRST", "-"),
        ("MODIFY id BIGINT UNSIGNED", "orders"),
        ("MODIFY id INT", "orders"),
        ("MODIFY total DECIMAL(12,2) COMMENT 'in cents' AFTER id", "-"),
        ("MODIFY total NUMERIC(12,2) AFTER name", "orders"),
        ("MODIFY total DECIMAL(12,2) NOT NULL", "orders"),
        ("MODIFY total DECIMAL(12,2) DEFAULT 1.5", "+1 Text(\"1.50\")"),
        ("MODIFY total DECIMAL(12,2) AUTO_INCREMENT", "orders"),
        ("CHANGE COLUMN name name VARCHAR(20) CHARACTER SET utf8mb4 COMMENT 'x'", "-"),
        ("CHANGE name title VARCHAR(20)", "orders"),
        ("MODIFY name VARCHAR(21)", "orders"),
        ("MODIFY name VARCHAR(20) CHARSET latin1", "orders"),
        ("MODIFY name VARCHAR(20) PARTITION BY HASH(id)", "-"),
        ("MODIFY note TEXT", "-"),
        ("MODIFY note TEXT, CHARSET latin1", "orders"),
        ("MODIFY state ENUM('new','paid') NOT NULL DEFAULT 'new'", "-"),
        ("MODIFY state ENUM('paid','new') NOT NULL DEFAULT 'new'", "orders"),
        ("MODIFY at TIMESTAMP", "orders"),
        ("MODIFY at TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP(0)", "+5 Unknown"),
        ("MODIFY vat DOUBLE GENERATED ALWAYS AS (total * 0.3) STORED", "orders"),
        ("ALTER name SET DEFAULT 'x', ALTER COLUMN state SET DEFAULT 'new'", "+2 Text(\"x\")"),
        ("ALTER name SET DEFAULT (UUID()), ALTER total DROP DEFAULT", "+2 Unknown"),
        ("ALTER COLUMN name SET INVISIBLE", "-"),
        ("CONVERT TO CHARACTER SET latin1", "orders"),
        ("RENAME TO archive", "orders gone"),
        ("ADD INDEX i (name) /*! , MODIFY total INT */", "orders"),
    ] {
        let sql = format!("ALTER TABLE orders {clauses}");
        assert_eq!(judged(&sql, "shop", false, None, &catalog()), want, "{sql}");
    }
    // Statements whose effect is not obvious from their text.
    for (sql, mariadb, want) in [
        ("ALTER IGNORE TABLE log ADD UNIQUE (email)", true, "log"),
        ("ALTER ONLINE IGNORE TABLE log ADD INDEX (email)", true, "-"),
        ("ALTER IGNORE TABLE log PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (5))", true, "log"),
        ("ALTER IGNORE TABLE log ADD CHECK (id > 5)", true, "log"),
        ("ALTER IGNORE TABLE log MODIFY email VARCHAR(50) NOT NULL UNIQUE", true, "log"),
        ("ALTER TABLE log NOWAIT DROP PARTITION a", true, "log"),
        ("ALTER TABLE log WAIT 5 ADD INDEX (email)", true, "-"),
        ("ALTER TABLE log ADD INDEX (email) /*M!100100 , DROP COLUMN email */", true, "log"),
        ("ALTER TABLE log ADD INDEX (email) /*M!100100 , DROP COLUMN email */", false, "-"),
        ("ALTER TABLE log ADD INDEX (email) /*!100100 , DROP COLUMN email */", true, "log"),
        // Changes to an index that is used as a table's key, and to indexes on other tables.
        ("ALTER TABLE users DROP INDEX email_key", false, "users"),
        ("ALTER TABLE users RENAME KEY EMAIL_KEY TO x", false, "users"),
        ("ALTER TABLE users ALTER INDEX email_key IGNORED", true, "users"),
        ("DROP INDEX email_key ON users", false, "users"),
        ("CREATE OR REPLACE INDEX email_key ON users (id)", true, "users"),
        ("DROP INDEX email_key ON log", false, "-"),
        ("DROP INDEX email_key ON other.users", false, "-"),
        ("CREATE UNIQUE INDEX email_key ON log (email)", false, "-"),
        ("DROP INDEX `PRIMARY` ON log", false, "log"),
    ] {
        assert_eq!(judged(sql, "shop", mariadb, None, &catalog()), want, "{sql}");
    }
}

#[test]
fn dropped_names_are_looked_up_and_unparsable_sql_affects_named_tables() {
    let asked = |sql| judged(sql, "shop", false, None, &Facts::default());
    assert_eq!(asked("DROP TABLE users, other.t"), "ask shop.users");
    assert_eq!(asked("DROP TABLE orders"), "orders gone");
    assert_eq!(asked("ALTER TABLE orders MODIFY name VARCHAR(20)"), "ask shop.orders");
    for (sql, database, want) in [
        ("DROP TABLE `users` /* generated by server */", "shop", "users gone"),
        ("DROP TABLE log", "shop", "log"),
        ("DROP TABLE users", "other", "-"),
        ("RENAME TABLE users TO x, log TO users, x TO log", "shop", "log, users"),
        ("RENAME TABLE log TO x", "shop", "log gone"),
        ("ALTER TABLE shop.users RENAME old_users", "", "users gone"),
        ("DROP DATABASE shop", "", "log, orders gone, users gone"),
        ("TRUNCATE shop.log WAIT 5", "", "log"),
        ("CREATE TABLE IF NOT EXISTS log (a INT)", "shop", "-"),
        ("CREATE OR REPLACE TABLE log (a INT)", "shop", "log"),
        ("FROBNICATE shop.log", "", "log"),
        ("FROBNICATE `log` NOW", "shop", "log"),
        ("FROBNICATE log, other.orders", "other", "-"),
        ("FROBNICATE 'shop.log'", "shop", "-"),
        ("FROBNICATE 'never closed, log", "shop", "log"),
        ("ALTER USER u DISCARD OLD PASSWORD", "shop", "-"),
        ("CREATE JSON DUALITY VIEW v AS SELECT JSON_DUALITY_OBJECT('_id': id) FROM log", "shop", "-"),
        ("GRANT ALL ON shop.log TO u", "shop", "-"),
    ] {
        assert_eq!(judged(sql, database, false, None, &catalog()), want, "{sql}");
    }
}

/// A catalog for the database `ops`, with a trigger, views and functions. With `hidden`, triggers and views are
/// unreadable.
fn ops(hidden: bool) -> Facts {
    let name = |name: &str| QualifiedName::new("ops", name);
    let seen = |text: &str| if hidden { None } else { Some(text.to_owned()) };
    let view = |text: &str| Object {
        view: Some(View { text: seen(text), databases: vec!["shop".to_owned()] }),
        ..Object::default()
    };
    let triggers = |bodies: &[&str]| {
        let triggers = (!hidden).then(|| bodies.iter().map(ToString::to_string).collect());
        Object { triggers, ..Object::default() }
    };
    let parent = Object { children: vec![QualifiedName::new("shop", "log")], triggers: Some(Vec::new()), view: None };
    let none = || Object { triggers: Some(Vec::new()), ..Object::default() };
    let written = [
        (name("jobs"), triggers(&["BEGIN IF NEW.a > 1 THEN INSERT INTO audit VALUES (shop.f(1)); END IF; END"])),
        (name("audit"), triggers(&["INSERT INTO shop.log (id) VALUES (NEW.id)"])),
        (name("plain"), triggers(&["SET NEW.a = (SELECT MAX(id) FROM shop.log FOR UPDATE)"])),
        (
            name("seen"),
            view(
                "select `shop`.`orders`.`id` AS `id` from (`shop`.`orders` join `ops`.`plain` `p` on(`p`.`id` = 1)) where 1",
            ),
        ),
        (name("parent"), parent),
        (QualifiedName::new("shop", "log"), none()),
        (QualifiedName::new("shop", "orders"), none()),
        (QualifiedName::new("shop", "tmp"), none()),
    ];
    let routine = |body: &str| Routine::Body(body.to_owned());
    let routines = [
        (name("writes"), routine("BEGIN UPDATE shop.orders o SET o.total = 1; RETURN 1; END")),
        (name("reads"), routine("RETURN (SELECT COUNT(*) FROM shop.orders)")),
        (name("upper"), Routine::Missing),
        (QualifiedName::new("shop", "f"), Routine::Missing),
    ];
    Facts { written: written.into(), routines: routines.into(), ..Facts::default() }
}

#[test]
fn changes_logged_as_statements_are_followed_to_the_tables_that_they_reach() {
    for (sql, want) in [
        // Direct and indirect reads are not writes.
        ("REPLACE INTO plain SELECT COUNT(*) FROM shop.orders /* checksum */", "-"),
        ("INSERT INTO plain (a, b) VALUES (reads(1), UPPER('x'))", "-"),
        ("UPDATE plain p JOIN shop.orders o ON p.id = o.id SET p.name = o.name, p.a = 1 WHERE o.id > 1", "-"),
        ("UPDATE plain p JOIN shop.orders o ON p.id = o.id SET elsewhere = 1", "-"),
        ("DELETE p FROM plain AS p, shop.orders WHERE p.id = orders.id", "-"),
        ("DELETE FROM p USING plain p INNER JOIN shop.orders o USING (id)", "-"),
        ("WITH c AS (SELECT id FROM shop.log) DELETE FROM plain WHERE id IN (SELECT id FROM c)", "-"),
        ("DO reads(1)", "-"),
        ("DELETE HISTORY FROM shop.log", "-"),
        ("LOAD DATA INFILE 'x' INTO TABLE plain (a, b)", "-"),
        // Direct writes.
        ("INSERT IGNORE INTO shop.log SELECT * FROM plain", "log"),
        ("INSERT INTO plain VALUES (1) ON DUPLICATE KEY UPDATE a = 2", "-"),
        ("UPDATE plain p JOIN shop.orders o ON p.id = o.id SET p.a = 1, o.name = 'x'", "orders"),
        ("UPDATE plain p, shop.orders o SET total = 1", "orders"),
        ("DELETE o.* FROM plain, shop.orders o WHERE 1", "orders"),
        ("DELETE FROM shop.log, shop.orders USING shop.log JOIN shop.orders", "log, orders"),
        ("LOAD DATA INFILE 'x' REPLACE INTO TABLE shop.log", "log"),
        // Indirect writes.
        ("INSERT INTO jobs VALUES (1)", "log"),
        ("UPDATE seen SET id = 1", "orders"),
        ("SELECT `ops`.`writes`(1)", "orders"),
        ("INSERT INTO plain VALUES (writes(2))", "orders"),
        ("DELETE FROM parent WHERE id = 1", "log"),
        ("INSERT INTO unknown VALUES (new_function(1))", "ask ops.unknown ops.new_function"),
    ] {
        assert_eq!(judged(sql, "ops", true, None, &ops(false)), want, "{sql}");
    }
    for (sql, accessed, want) in [
        // MySQL logs which databases a statement accessed.
        ("INSERT INTO anything VALUES (f(1))", Some(&["ops"][..]), "-"),
        ("INSERT INTO jobs VALUES (1)", Some(&["ops", "shop"]), "log, orders, users"),
        ("INSERT INTO plain SELECT id FROM shop.log", Some(&["ops", "shop"]), "unseen ops.plain"),
        ("INSERT INTO shop.tmp VALUES (1)", Some(&["shop"]), "-"),
        ("UPDATE seen SET id = 1", Some(&["shop"]), "log, orders, users"),
        // If the event lists no accessed databases, an unreadable trigger is reported only as a possible write. A write
        // to a view counts as certain, because it always changes some table.
        ("INSERT INTO jobs VALUES (1)", None, "unseen ops.jobs"),
        ("UPDATE seen SET id = 1", None, "log, orders, users"),
        ("INSERT INTO shop.log VALUES (1)", None, "log"),
    ] {
        assert_eq!(judged(sql, "ops", false, accessed, &ops(true)), want, "{sql} {accessed:?}");
    }
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), mode in any::<u64>()) {
        drop(classify(&bytes, mode));
        drop(read(&bytes, mode, false));
    }

    #[test]
    fn truncated_and_spliced_statements_never_panic(i in 0..STATEMENTS.len(), j in 0..STATEMENTS.len(), at in 0..200_usize) {
        let a = STATEMENTS[i].0.as_bytes();
        let b = STATEMENTS[j].0.as_bytes();
        let mixed = [&a[..at.min(a.len())], &b[at.min(b.len())..]].concat();
        drop(classify(&mixed, 0));
    }

    #[test]
    fn comments_between_words_change_nothing(i in 0..STATEMENTS.len()) {
        let (sql, want) = STATEMENTS[i];
        if !sql.contains(['\'', '`', '#', '-', '/']) {
            let commented = sql.replace(' ', " /* it's */ ");
            prop_assert_eq!(shown(&classify(commented.as_bytes(), 0)), want);
        }
    }
}

/// Formats the predicted columns with their types and origins. `!` means that rows must be read again, and `key` that
/// the key changed.
fn evolved(clauses: &str, mode: u64) -> String {
    let sql = format!("ALTER TABLE orders {clauses}");
    let facts = catalog();
    let context = Context {
        sql: sql.as_bytes(),
        session: Session::with_mode(mode, false),
        database: "shop",
        accessed: None,
        facts: &facts,
        migrations: &Migrations::default(),
    };
    let effect = judge(&read(sql.as_bytes(), mode, false), &context, &Shop::new()).unwrap();
    let Some(harm) = effect.impacts.first() else { return "-".to_owned() };
    let Follow::Evolve(e) = &harm.follow else { return format!("{:?}", harm.follow) };
    let columns = e.schema.columns.iter().zip(&e.was).zip(&e.defaults);
    let columns = columns.filter(|((c, was), _)| {
        let shop = Shop::new();
        let before = shop.find("shop", "orders").unwrap().schema;
        !was.is_some_and(|i| before.columns[i] == **c && e.was.iter().position(|w| *w == Some(i)) == Some(i))
    });
    let shown = |((c, was), default): ((&Column, &Option<usize>), &Option<ColumnDefault>)| {
        let null = if c.nullable { "" } else { " NOT NULL" };
        let was = was.map_or_else(String::new, |i| format!(" was {i}"));
        let default = default.as_ref().map_or_else(String::new, |d| format!(" = {d:?}"));
        format!("{} {}{null}{was}{default}", c.name, c.ty)
    };
    let mut said: Vec<String> = columns.map(shown).collect();
    said.extend(match e.rows {
        Rows::Same => None,
        Rows::Changed => Some("!".to_owned()),
        rows => Some(format!("{rows:?}")),
    });
    said.extend(e.reordered.then(|| format!("key {:?}", e.schema.key)));
    said.join("; ")
}

#[test]
fn schema_after_an_alter_is_predicted() {
    const STRICT: u64 = 1 << 21;
    for (clauses, mode, want) in [
        ("ADD coupon varchar(32) DEFAULT NULL COMMENT 'a; b' AFTER vat", STRICT, "coupon VARCHAR of 128 bytes = Null"),
        (
            "ADD (source varchar(16) NOT NULL DEFAULT 'web', medium tinyint unsigned), ADD INDEX i (source), ALGORITHM=INPLACE",
            STRICT,
            "source VARCHAR of 64 bytes NOT NULL = Text(\"web\"); medium TINYINT UNSIGNED = Null",
        ),
        ("ADD is_gift BIT(1) NOT NULL DEFAULT b'0'", STRICT, "is_gift BIT(1) NOT NULL = Text(\"b'0'\")"),
        ("ADD made TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE NOW()", STRICT, "made TIMESTAMP = Unknown; !"),
        ("ADD n INT AS (total * 2) STORED NOT NULL", STRICT, "n INT NOT NULL = Generated { logged: true }; !"),
        ("DROP COLUMN vat, ADD vat TEXT", STRICT, "vat TEXT = Null"),
        ("ADD x INT FIRST, ADD y INT, MODIFY x BIGINT", STRICT, "y INT = Null; x BIGINT = Null"),
        (
            "RENAME COLUMN total TO name, RENAME COLUMN name TO total",
            STRICT,
            "name DECIMAL(12,2) was 1; total VARCHAR of 80 bytes was 2",
        ),
        ("CHANGE total amount DECIMAL(14,2) NULL", STRICT, "amount DECIMAL(14,2) was 1 = Null"),
        ("MODIFY total DECIMAL(12,3)", STRICT, "total DECIMAL(12,3) was 1 = Null; !"),
        ("MODIFY name VARCHAR(10)", STRICT, "name VARCHAR of 40 bytes was 2 = Null"),
        ("MODIFY note VARCHAR(10)", STRICT, "note VARCHAR of 40 bytes was 4 = Null; !"),
        ("ADD j JSON NOT NULL, ADD t TEXT DEFAULT ('')", STRICT, "j JSON NOT NULL = Zero; t TEXT = Unknown"),
        ("ADD j JSON NOT NULL", 0, "j JSON NOT NULL = Zero; !"),
        ("ADD n INT DEFAULT (1 + 1)", STRICT, "n INT = Unknown; !"),
        ("ADD n INT DEFAULT (1), ALTER n SET DEFAULT 2", STRICT, "n INT = Text(\"2\"); !"),
        ("MODIFY name VARCHAR(30)", 0, "name VARCHAR of 120 bytes was 2 = Null"),
        ("MODIFY name VARCHAR(10)", 0, "name VARCHAR of 40 bytes was 2 = Null; !"),
        (
            "MODIFY state ENUM('paid','new') NOT NULL DEFAULT 'new'",
            STRICT,
            "state ENUM('paid','new') NOT NULL was 3 = Text(\"new\"); !",
        ),
        (
            "DROP PRIMARY KEY, ADD PRIMARY KEY (id, total)",
            STRICT,
            "total DECIMAL(12,2) NOT NULL was 1; Other; key [0, 1]",
        ),
        ("DROP PRIMARY KEY", STRICT, "Renew"),
        ("MODIFY id BIGINT UNSIGNED AUTO_INCREMENT", STRICT, "id BIGINT UNSIGNED NOT NULL was 0 = Unknown; key [0]"),
        (
            "CONVERT TO CHARACTER SET latin1 COLLATE latin1_swedish_ci",
            STRICT,
            "name VARCHAR of 20 bytes was 2; state ENUM('new','paid') NOT NULL was 3; note TEXT was 4; !",
        ),
        ("DROP PARTITION p1", STRICT, "Dropped"),
        ("EXCHANGE PARTITION p1 WITH TABLE archive", STRICT, "Exchanged"),
        ("MODIFY id TINYINT", 0, "id TINYINT NOT NULL was 0 = Null; Other; key [0]"),
        ("ADD d DECIMAL(5,2) DEFAULT 1.555", STRICT, "d DECIMAL(5,2) = Unknown; !"),
        ("ADD d DECIMAL(5,2) DEFAULT '-1.5'", STRICT, "d DECIMAL(5,2) = Text(\"-1.50\")"),
        ("ADD d DATE DEFAULT '24-01-02'", STRICT, "d DATE = Unknown; !"),
        (
            "ADD loc POINT NOT NULL /*!80003 SRID 4326 */, ADD SPATIAL INDEX (loc)",
            STRICT,
            "loc GEOMETRY NOT NULL = Zero; !",
        ),
        ("ADD x FANCY(3)", STRICT, "Renew"),
        // Character sets.
        ("ADD x CHAR(3), DEFAULT CHARSET latin1", STRICT, "x CHAR of 3 bytes = Null"),
        ("ADD x CHAR(3), CHARSET DEFAULT", STRICT, "Renew"),
        (
            "ADD x TEXT(64), ADD y TEXT(64) ASCII, ADD z CHAR(2) BYTE",
            STRICT,
            "x TEXT = Null; y TINYTEXT = Null; z BINARY(2) = Null",
        ),
        ("ADD x ENUM('ł') CHARSET latin1", 0, "Renew"),
        ("ADD x ENUM(0x61)", STRICT, "Renew"),
        ("ADD x VARCHAR(20000)", 0, "Renew"),
        // Defaults whose interpretation differs between servers.
        ("ADD x ENUM('0','1') DEFAULT 1", STRICT, "x ENUM('0','1') = Unknown; !"),
        ("ADD x ENUM('a','A') DEFAULT 'A'", 0, "x ENUM('a','A') = Unknown; !"),
        ("ADD x CHAR(9) DEFAULT 1.5e-3 NOT NULL", STRICT, "x CHAR of 36 bytes NOT NULL = Unknown; !"),
        ("ADD x CHAR(9) DEFAULT 1. NOT NULL", STRICT, "x CHAR of 36 bytes NOT NULL = Unknown; !"),
        ("ADD x CHAR(9) DEFAULT 'a' 'b '", STRICT, "x CHAR of 36 bytes = Text(\"ab\")"),
        ("ADD x CHAR(9) DEFAULT _latin1 'é'", STRICT, "x CHAR of 36 bytes = Unknown; !"),
        ("ADD x TIME DEFAULT '1 10:00:00'", STRICT, "x TIME = Unknown; !"),
        ("ADD x YEAR DEFAULT '0'", STRICT, "x YEAR = Unknown; !"),
        ("ADD x BIT(9) DEFAULT 5", STRICT, "x BIT(9) = Text(\"b'101'\")"),
        ("ADD COLUMN IF NOT EXISTS b INT, DROP COLUMN IF EXISTS c", STRICT, "b INT = Null"),
    ] {
        assert_eq!(evolved(clauses, mode), want, "{clauses}");
    }
}
