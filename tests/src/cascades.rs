//! A schema with every kind of cascade, and random writes to it. The chaos test uses it too.

use fastrand::Rng;

/// The table names, parents first.
pub const TABLES: [&str; 9] = ["fk_p", "fk_c", "fk_g", "fk_n", "fk_k", "fk_h", "fk_t", "fk_u", "fk_w"];

/// Tables with foreign keys, listed here as parent: children, without the prefix `fk_`.
///
/// `p`: `c`, `k` and `u`. `c`: `g` and `n`. `k`: `h`. `u`: `w`. The table `t` references itself. The primary key of `k`
/// contains its foreign key, and `w` references a unique text column.
pub const SCHEMA: &str = "
    CREATE TABLE fk_p (id INT PRIMARY KEY, v INT);
    CREATE TABLE fk_c (id INT PRIMARY KEY, p INT, v INT, FOREIGN KEY (p) REFERENCES fk_p (id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE fk_g (id INT PRIMARY KEY, c INT, v INT, FOREIGN KEY (c) REFERENCES fk_c (id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE fk_n (id INT PRIMARY KEY, c INT, v INT, FOREIGN KEY (c) REFERENCES fk_c (id) ON DELETE SET NULL ON UPDATE SET NULL);
    CREATE TABLE fk_k (p INT, id INT, v INT, PRIMARY KEY (p, id), FOREIGN KEY (p) REFERENCES fk_p (id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE fk_h (id INT PRIMARY KEY, p INT, k INT, v INT, FOREIGN KEY (p, k) REFERENCES fk_k (p, id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE fk_t (id INT PRIMARY KEY, t INT, v INT, FOREIGN KEY (t) REFERENCES fk_t (id) ON DELETE CASCADE);
    CREATE TABLE fk_u (id INT PRIMARY KEY, p INT, code VARCHAR(8) NOT NULL UNIQUE, v INT, FOREIGN KEY (p) REFERENCES fk_p (id) ON DELETE CASCADE ON UPDATE SET NULL);
    CREATE TABLE fk_w (id INT PRIMARY KEY, code VARCHAR(8), v INT, FOREIGN KEY (code) REFERENCES fk_u (code) ON DELETE CASCADE ON UPDATE CASCADE)";

/// A statement that rarely fails. Keys are few, so they are used again soon after a cascade has removed them.
pub fn statement(database: &str, rng: &mut Rng) -> String {
    let (id, other, v, pick) = (rng.u8(..12), rng.u8(..12), rng.u16(..), rng.u8(..4));
    let below = |table: &str, columns: &str, parent: &str| {
        format!(
            "INSERT IGNORE INTO {database}.fk_{table} SELECT {columns}, {v} FROM {database}.fk_{parent} x ORDER BY x.v LIMIT {pick}, 1"
        )
    };
    let table = TABLES[rng.usize(..TABLES.len())];
    match rng.u8(..32) {
        0..3 => format!("INSERT IGNORE INTO {database}.fk_p VALUES ({id}, {v})"),
        3..6 => below("c", &format!("{id}, x.id"), "p"),
        6..9 => below("g", &format!("{id}, x.id"), "c"),
        9..11 => below("n", &format!("{id}, x.id"), "c"),
        11..13 => below("k", &format!("x.id, {}", id % 3), "p"),
        13..16 => below("h", &format!("{id}, x.p, x.id"), "k"),
        16 => format!("INSERT IGNORE INTO {database}.fk_t VALUES ({id}, NULL, {v})"),
        17..19 => below("t", &format!("{id}, x.id"), "t"),
        19..21 => below("u", &format!("{id}, x.id, 'c{other}'"), "p"),
        21..23 => below("w", &format!("{id}, UPPER(x.code)"), "u"),
        23..25 => format!("DELETE FROM {database}.fk_p WHERE id = {id}"),
        25..27 => format!("DELETE FROM {database}.{table} WHERE id = {id}"),
        27 | 28 => format!("UPDATE IGNORE {database}.fk_p SET id = {other} WHERE id = {id}"),
        29 => format!("UPDATE IGNORE {database}.fk_c SET id = {other} WHERE id = {id}"),
        30 => format!("UPDATE IGNORE {database}.fk_u SET code = 'c{other}' WHERE id = {id}"),
        _ => format!("UPDATE {database}.{table} SET v = {v} WHERE id = {id}"),
    }
}
