//! A seeded fuzzer for the parser, `judge` and the schema prediction. It builds statements from clauses and then
//! corrupts them.
//!
//! Set `MILLSTREAM_LONG` to run 20 times as many cases, and `SEED` to run different ones.
#![allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::schema::ddl::tests::{STATEMENTS, Shop, catalog};
use crate::schema::ddl::{Context, Evolution, Follow, Rows, Statement, Tables, excerpt, judge, read};
use crate::schema::migration::Migrations;

const CLAUSES: &str = "ADD $c $t $a $a|ADD ($c $t $a, $c $t)|ADD COLUMN IF NOT EXISTS $c $t|MODIFY $c $t $a $a|CHANGE $c $c $t $a|DROP $c|\
    DROP COLUMN IF EXISTS $c|RENAME COLUMN $c TO $c|ALTER $c SET DEFAULT $v|DROP PRIMARY KEY|ADD PRIMARY KEY ($c, $c)|ADD UNIQUE ($c)|\
    CONVERT TO CHARACTER SET utf8mb4|ENGINE=InnoDB COMMENT $v|DROP PARTITION p|RENAME TO $c|ADD FOREIGN KEY ($c) REFERENCES t (a) ON DELETE CASCADE";
const COLUMNS: &str = "id|total|`name`|STATE|note|vat|x|y|`a``b`|é";
const TYPES: &str = "INT|BIGINT UNSIGNED|DECIMAL($v,$v)|VARCHAR($v)|CHAR|BIT($v)|ENUM($v,$v)|SET($v)|DATETIME($v)|TIME|FLOAT($v)|TEXT|YEAR";
const ATTRIBUTES: &str =
    "|||NOT NULL|DEFAULT $v|FIRST|AFTER $c|AS ($c) STORED|PRIMARY KEY|AUTO_INCREMENT|/*!80023 INVISIBLE */|COLLATE $v";
const VALUES: &str = "0|1|6|255|4294967295|99999999999999999999999999999999999999999|-1.50|''|'a'|'é.é'|b'101'|0xff|TRUE|NULL|(1)|'2024-01-02 03:04:05.6'";
const NOISE: &str = "(|)|,|'|`|\"|\\|/*|*/|/*!|/*M!|-- |#|;|.|\0|SET STATEMENT a=1 FOR ";

fn pick(rng: &mut Rng, choices: &str) -> String {
    let choices: Vec<&str> = choices.split('|').collect();
    let mut text = (*rng.choice(&choices).unwrap()).to_owned();
    for (mark, of) in [("$t", TYPES), ("$a", ATTRIBUTES), ("$c", COLUMNS), ("$v", VALUES)] {
        while text.contains(mark) {
            text = text.replacen(mark, &pick(rng, of), 1);
        }
    }
    text
}

fn statement(rng: &mut Rng) -> Vec<u8> {
    let clauses: Vec<String> = (0..rng.usize(1..4)).map(|_| pick(rng, CLAUSES)).collect();
    let made = format!("ALTER {}TABLE orders {}", pick(rng, "|||IGNORE "), clauses.join(", "));
    let mut sql = Vec::from(if rng.u8(..4) == 0 { rng.choice(STATEMENTS.iter()).unwrap().0 } else { &made });
    while rng.bool() {
        let at = rng.usize(..=sql.len());
        let end = (at + rng.usize(..6)).min(sql.len());
        let by = if rng.bool() { pick(rng, NOISE).into_bytes() } else { vec![rng.u8(..); rng.usize(..2)] };
        sql.splice(at..end, by);
    }
    sql
}

/// Whether a prediction is one that the rest of the engine can rely on.
fn is_sound(e: &Evolution, shop: &Shop) -> bool {
    let before = shop.find(&e.schema.database, &e.schema.table).unwrap().schema;
    let origins: Vec<&usize> = e.was.iter().flatten().collect();
    let key: Vec<Option<usize>> = e.schema.key.iter().map(|i| e.was[*i]).collect();
    let is_known =
        |i: usize| e.was[i].is_some() || e.defaults[i].as_ref().unwrap().value(&e.schema.columns[i]).is_some();
    [e.was.len(), e.defaults.len()] == [e.schema.columns.len(); 2]
        && origins.iter().all(|i| **i < before.columns.len())
        && origins.iter().collect::<BTreeSet<_>>().len() == origins.len()
        && (key == [Some(0)] || e.rows == Rows::Other)
        && (e.rows != Rows::Same || (0..e.was.len()).all(is_known))
}

#[test]
fn damaged_statements_are_answered_and_predictions_are_sound() {
    let rounds = if std::env::var_os("MILLSTREAM_LONG").is_some() { 200_000 } else { 10_000 };
    let mut rng = Rng::with_seed(std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap()));
    let (shop, facts, migrations, mut predicted) = (Shop::new(), &catalog(), &Migrations::default(), 0);
    for _ in 0..rounds {
        let (sql, sql_mode, mariadb) = (&statement(&mut rng), rng.u64(..), rng.bool());
        let context = Context { sql, sql_mode, mariadb, database: "shop", accessed: None, facts, migrations };
        let (statement, text) = (read(sql, sql_mode, mariadb), String::from_utf8_lossy(sql));
        assert!(excerpt(&statement, &context, false).chars().count() <= 300);
        let Ok(effect) = judge(&statement, &context, &shop) else { continue };
        if statement == Statement::Unknown && text.starts_with("ALTER TABLE orders A") {
            assert!(!effect.harms.is_empty(), "passed over: {text}");
        }
        for harm in effect.harms {
            let Follow::Evolve(evolution) = harm.follow else { continue };
            assert!(is_sound(&evolution, &shop), "{text}: {evolution:?}");
            predicted += 1;
        }
    }
    assert!(predicted > rounds / 20, "{predicted}");
}

#[test]
fn deep_statements_take_no_stack() {
    for (head, part) in [
        ("", "SET STATEMENT a=1 FOR "),
        ("ALTER TABLE t ADD a INT DEFAULT ", "("),
        ("UPDATE ", "("),
        ("INSERT INTO t ", "(SELECT "),
    ] {
        assert_eq!(
            read(format!("{head}{}'", part.repeat(30_000)).as_bytes(), 0, true),
            Statement::Unknown,
            "{head}{part}"
        );
    }
}
