//! Builds a statement from parts, in any order, spelling and session, and computes from the parts what it does.

mod spelling;

use millstream_binlog::event::EventBody;
use millstream_binlog::sql::TableChange;
use millstream_binlog::{DecoderOptions, EventDecoder};

use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::little;
use crate::fuzz::{event_of, format_description};
use spelling::Speller;

const DATABASE: &str = "Shop";

const KEEPS_COLUMNS: &str = "ADD INDEX # ( # , # )|ADD UNIQUE KEY ( # )|ADD KEY ( # ) COMMENT '|DROP INDEX #|DROP KEY #|\
    ADD FULLTEXT ( # )|ADD SPATIAL INDEX ( # )|DROP FOREIGN KEY #|ADD CHECK ( # = ' )|DROP CONSTRAINT #|\
    ADD CONSTRAINT # FOREIGN KEY ( # ) REFERENCES # . # ( # )|RENAME INDEX # TO #|RENAME KEY # TO #|COMMENT = '|\
    ALTER COLUMN # SET DEFAULT '|ALTER # SET INVISIBLE|ALGORITHM = INPLACE|LOCK = NONE|ENGINE = INNODB|FORCE|\
    AUTO_INCREMENT = 7|ROW_FORMAT = DYNAMIC|DISABLE KEYS|ENABLE KEYS";
const CHANGES_COLUMNS: &str = "ADD # INT|ADD COLUMN # ENUM ( ' , ' ) AFTER #|ADD ( # INT , # INT )|DROP #|DROP COLUMN #|\
    MODIFY # TEXT COMMENT '|CHANGE # # INT FIRST|RENAME COLUMN # TO #|DROP PRIMARY KEY|ADD PRIMARY KEY ( # )|\
    ADD CONSTRAINT # PRIMARY KEY ( # )|DROP INDEX `PRIMARY`|CONVERT TO CHARACTER SET LATIN1|ADD SYSTEM VERSIONING";
const KEEPS_COLUMNS_ALONE: &str = "DROP PARTITION #|TRUNCATE PARTITION #|ANALYZE PARTITION ALL|OPTIMIZE PARTITION #|\
    ADD PARTITION ( PARTITION # VALUES IN ( ' ) )|REORGANIZE PARTITION # INTO ( PARTITION # VALUES IN ( 1 ) )";
const WITHOUT_TABLES: &str = "CREATE VIEW # AS SELECT ' FROM #|CREATE OR REPLACE ALGORITHM = MERGE VIEW # AS SELECT 1|\
    CREATE DEFINER = ' @ ' SQL SECURITY INVOKER VIEW # AS SELECT 1|ALTER DEFINER = CURRENT_USER ( ) EVENT # DISABLE|\
    CREATE DEFINER = CURRENT_USER TRIGGER # BEFORE INSERT ON # FOR EACH ROW DO 1|CREATE PROCEDURE # ( ) DROP TABLE #|\
    DROP VIEW IF EXISTS #|DROP TRIGGER #|DROP FUNCTION #|CREATE TEMPORARY TABLE # LIKE #|DROP TEMPORARY TABLE # , #|\
    CREATE DATABASE IF NOT EXISTS #|ALTER SCHEMA # CHARSET LATIN1|GRANT DROP ON # . # TO ' @ '|REVOKE ALL ON # FROM '|\
    INSERT INTO # VALUES ( ' )|UPDATE # SET # = '|DELETE FROM #|ANALYZE TABLE #|OPTIMIZE TABLE #|FLUSH TABLES|\
    RENAME USER ' TO '|CREATE SEQUENCE #|SET DEFAULT ROLE ALL TO '";
const WITH_SECRETS: &str = "SET PASSWORD FOR ' @ ' = ?|SET PASSWORD = PASSWORD ( ? )|UPDATE # SET PASSWORD = ? , # = '|\
    CREATE SERVER # FOREIGN DATA WRAPPER MYSQL OPTIONS ( USER ' , PASSWORD ? , HOST ' )|\
    CREATE PROCEDURE # ( ) CREATE USER ' IDENTIFIED BY ?|CREATE EVENT # ON SCHEDULE EVERY 1 DAY DO SET PASSWORD FOR ' = ?";
const CREDENTIALS: &str = "IDENTIFIED BY ?|IDENTIFIED WITH ' AS ?|IDENTIFIED WITH PLUGIN BY ? REPLACE ?|\
    IDENTIFIED BY PASSWORD ?|IDENTIFIED VIA ED25519 USING PASSWORD ( ? ) OR PAM USING ?|";

/// Input: any bytes. They choose the session, the statement and its spelling.
pub(crate) fn run(data: &[u8]) {
    let choices = &mut Choices::new(data);
    let s = &mut Speller::new(choices);
    if s.c.once_in(8) {
        s.words("SET STATEMENT LOCK_WAIT_TIMEOUT = 1 , SQL_MODE = TRADITIONAL FOR");
    }
    let expected = statement(s);
    let sql = s.finish();

    let status =
        [vec![1], little(s.sql_mode, 8), vec![4], little(s.collation, 2), little(63, 2), little(33, 2)].concat();
    let post_header = [little(1, 8), little(DATABASE.len(), 3), little(status.len(), 2)].concat();
    let event = event_of(2, &[post_header, status, DATABASE.into(), vec![0], sql].concat());

    let mut decoder = EventDecoder::new(DecoderOptions::default());
    decoder.decode(&format_description("8.4.0")).unwrap();
    let EventBody::Query(query) = decoder.decode(&event).unwrap().body else { panic!("no statement") };
    assert_eq!(query.text(), s.shown);

    let changes = query.table_changes().map(|changes| Vec::from_iter(changes.iter().map(described)));
    assert_eq!(changes, expected, "{}", s.shown);
}

fn described(change: &TableChange) -> String {
    let verb = match change {
        TableChange::Create { if_missing: false, .. } => "create",
        TableChange::Create { if_missing: true, .. } => "ensure",
        TableChange::Alter { keeps_columns: false, .. } => "alter",
        TableChange::Alter { keeps_columns: true, .. } => "tune",
        TableChange::Truncate(_) => "truncate",
        TableChange::Drop(_) => "drop",
        TableChange::Rename { .. } => "rename",
        TableChange::DropDatabase(database) => return format!("drop all of {database}"),
        other => panic!("{other:?}"),
    };

    change.tables().fold(verb.to_owned(), |all, name| {
        assert_eq!(name.to_string(), format!("{}.{}", name.database, name.table));
        format!("{all} <{}|{}>", name.database, name.table)
    })
}

fn table(s: &mut Speller<'_, '_>) -> String {
    let first = s.name();
    if !s.c.once_in(3) {
        return format!("<{DATABASE}|{first}>");
    }
    s.words(".");
    format!("<{first}|{}>", s.name())
}

/// Spells one to three items with commas between them.
fn list(s: &mut Speller<'_, '_>, mut item: impl FnMut(&mut Speller<'_, '_>) -> String) -> Vec<String> {
    let mut items = vec![item(s)];
    for _ in 0..s.c.below(3) {
        s.words(",");
        items.push(item(s));
    }
    items
}

/// `None` for a statement that must not count as understood.
fn statement(s: &mut Speller<'_, '_>) -> Option<Vec<String>> {
    const WAITS: &str = "||NOWAIT|WAIT 5";

    Some(match s.c.below(16) {
        0..5 => alter(s),
        5 => create(s),
        6 => {
            s.one_of("DROP TABLE|DROP TABLES|DROP TABLE IF EXISTS");
            let dropped = list(s, |s| format!("drop {}", table(s)));
            s.one_of("||RESTRICT|CASCADE|NOWAIT|WAIT 5");
            dropped
        }
        7 => {
            s.one_of("RENAME TABLE|RENAME TABLES|RENAME TABLE IF EXISTS");
            list(s, |s| {
                let from = table(s);
                s.one_of(WAITS);
                s.words("TO");
                format!("rename {from} {}", table(s))
            })
        }
        8 => {
            s.one_of("TRUNCATE|TRUNCATE TABLE");
            let truncated = table(s);
            s.one_of(WAITS);
            vec![format!("truncate {truncated}")]
        }
        9 => {
            s.one_of("DROP DATABASE|DROP SCHEMA IF EXISTS|CREATE OR REPLACE DATABASE");
            vec![format!("drop all of {}", s.name())]
        }
        10 => {
            let head = s.one_of(
                "CREATE INDEX #|CREATE UNIQUE INDEX # USING BTREE|CREATE OR REPLACE FULLTEXT INDEX #|\
                 CREATE ONLINE SPATIAL INDEX IF NOT EXISTS #|DROP INDEX #|DROP INDEX IF EXISTS #|DROP INDEX `PRIMARY`",
            );
            s.words("ON");
            let indexed = table(s);
            s.words(if head.starts_with("CREATE") { "( # )" } else { "" });
            vec![format!("{} {indexed}", if head.contains("PRIMARY") { "alter" } else { "tune" })]
        }
        11 => {
            s.one_of("CREATE USER|ALTER USER IF EXISTS|GRANT ALL ON # TO");
            list(s, |s| {
                s.one_of("'|' @ '");
                s.one_of(CREDENTIALS).to_owned()
            });
            Vec::new()
        }
        12 | 13 => {
            let templates = s.c.pick(&[WITHOUT_TABLES, WITH_SECRETS]);
            s.one_of(templates);
            Vec::new()
        }
        _ => {
            s.one_of(
                "BEGIN NOT ATOMIC DROP TABLE #|SHUFFLE TABLE #|DROP TABLE # AND MORE|TRUNCATE # , #|RENAME TABLE #",
            );
            return None;
        }
    })
}

fn create(s: &mut Speller<'_, '_>) -> Vec<String> {
    let head = s.one_of("CREATE TABLE|CREATE TABLE IF NOT EXISTS|CREATE OR REPLACE TABLE");
    let created = table(s);
    s.one_of("( # INT REFERENCES # ( # ) ) COMMENT '|LIKE #|( LIKE # . # )|AS SELECT ' FROM #");

    match head {
        "CREATE TABLE" => vec![format!("create {created}")],
        "CREATE OR REPLACE TABLE" => vec![format!("drop {created}"), format!("create {created}")],
        _ => vec![format!("ensure {created}")],
    }
}

fn alter(s: &mut Speller<'_, '_>) -> Vec<String> {
    s.one_of("ALTER TABLE|ALTER ONLINE TABLE|ALTER ONLINE IGNORE TABLE|ALTER TABLE IF EXISTS");
    let altered = table(s);
    s.one_of("|||NOWAIT|WAIT 5");

    let (head, verb, tail) = match s.c.below(12) {
        0 => {
            s.one_of(KEEPS_COLUMNS_ALONE);
            return vec![format!("tune {altered}")];
        }
        1 => ("EXCHANGE PARTITION # WITH TABLE", "alter", "|WITHOUT VALIDATION"),
        2 => ("CONVERT PARTITION # TO TABLE", "create", ""),
        3 => ("CONVERT TABLE", "drop", "TO PARTITION # VALUES IN ( 1 )"),
        _ => return clauses(s, &altered),
    };
    s.words(head);
    let other = table(s);
    s.one_of(tail);
    vec![format!("alter {altered}"), format!("{verb} {other}")]
}

fn clauses(s: &mut Speller<'_, '_>, altered: &str) -> Vec<String> {
    let mut renames = Vec::new();
    let verbs = list(s, |s| {
        match s.c.below(6) {
            0 => _ = s.one_of(CHANGES_COLUMNS),
            1 if renames.is_empty() => {
                s.one_of("RENAME|RENAME TO|RENAME AS|RENAME =");
                renames.push(format!("rename {altered} {}", table(s)));
            }
            _ => {
                s.one_of(KEEPS_COLUMNS);
                return "tune".to_owned();
            }
        }
        "alter".to_owned()
    });

    let verb = if verbs.iter().all(|verb| verb == "tune") { "tune" } else { "alter" };
    [vec![format!("{verb} {altered}")], renames].concat()
}
