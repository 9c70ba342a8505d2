//! Tables with difficult keys: different spellings that collate equal, ordering by number or by collation weight,
//! composite keys and extreme values. Each has few keys, so the same rows are updated, moved, deleted and re-inserted
//! often.

use std::fmt::Write;

use crate::server::Flavor;
use fastrand::Rng;

/// A table: its key columns, then `n` (unique for each statement) and `body`.
#[derive(Debug)]
pub struct Table {
    /// The name of the table.
    pub name: &'static str,
    /// Columns of the key with their types. `{ci}` is the flavor's usual collation for text.
    pub key: &'static [(&'static str, &'static str)],
    /// The key's index definition. `None` means a primary key on all key columns.
    index: Option<&'static str>,
    body: &'static str,
    make_key: fn(&mut Rng) -> Vec<String>,
    make_body: fn(&mut Rng) -> String,
}

const SPELLINGS: &[&str] =
    &["a", "A", "\u{e4}", "\u{c4}", "b", "B", "ab", "AB", "Ab", "ss", "\u{df}", "e", "\u{e9}", "E", "\u{1f980}", ""];
const LATIN: &[&str] = &["x", "X", "x ", "x\\t", "x!", "xy", "XY", "\u{e4}", "A", "o", "\u{f6}", ""];

fn pick<T: Copy>(rng: &mut Rng, from: &[T]) -> T {
    from[rng.usize(..from.len())]
}

fn text(text: &str) -> String {
    format!("'{text}'")
}

fn short(rng: &mut Rng) -> String {
    if rng.u8(..) < 20 { "NULL".to_owned() } else { text(&"y".repeat(rng.usize(..40))) }
}

/// A value that is usually small, and sometimes larger than a network packet, a chunk or a load.
fn large(rng: &mut Rng) -> String {
    let times = if rng.u8(..) < 40 { rng.usize(1000..20_000) } else { rng.usize(..20) };
    format!("REPEAT('{}', {times})", pick(rng, &["abc ", "\u{65e5}\u{672c}", "0123456789"]))
}

/// All tables of the workload.
pub const TABLES: &[Table] = &[
    Table {
        name: "ints",
        key: &[("a", "SMALLINT"), ("b", "BIGINT UNSIGNED")],
        index: None,
        body: "VARCHAR(60)",
        make_key: |rng| {
            let b = pick(rng, &[0, 1, 2, 9, u64::MAX, 1 << 63, (1 << 63) - 1]);
            vec![pick(rng, &[-32_768, -2, -1, 0, 1, 7, 32_767]).to_string(), b.to_string()]
        },
        make_body: short,
    },
    Table {
        name: "spelled",
        key: &[("k", "VARCHAR(10) CHARACTER SET utf8mb4 COLLATE {ci}"), ("m", "TINYINT")],
        index: None,
        body: "VARCHAR(60)",
        make_key: |rng| vec![text(pick(rng, SPELLINGS)), rng.i8(-2..3).to_string()],
        make_body: short,
    },
    Table {
        name: "padded",
        key: &[("m", "TINYINT UNSIGNED"), ("k", "VARCHAR(8) CHARACTER SET latin1 COLLATE latin1_swedish_ci")],
        index: None,
        body: "VARCHAR(60)",
        make_key: |rng| vec![rng.u8(..4).to_string(), text(pick(rng, LATIN))],
        make_body: short,
    },
    Table {
        name: "bytes",
        key: &[("k", "VARBINARY(6)"), ("t", "VARCHAR(6) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin")],
        index: None,
        body: "BLOB",
        make_key: |rng| {
            let k = pick(rng, &["''", "0x00", "0x0000", "0x61", "0x6100", "0xff", "0xff00ff"]);
            vec![k.to_owned(), text(pick(rng, LATIN))]
        },
        make_body: short,
    },
    Table {
        name: "labels",
        key: &[("e", "ENUM('z','m','a','Ende')"), ("s", "SET('x','y','zz')"), ("bits", "BIT(9)")],
        index: None,
        body: "VARCHAR(60)",
        make_key: |rng| {
            let (e, s) = (pick(rng, &["z", "m", "a", "Ende"]), pick(rng, &["", "x", "y", "x,y", "zz", "x,zz"]));
            vec![text(e), text(s), format!("b'{:b}'", pick(rng, &[0, 1, 255, 256, 511]))]
        },
        make_body: short,
    },
    Table {
        name: "times",
        key: &[("d", "DATE"), ("t", "TIME(3)"), ("amount", "DECIMAL(7,2)")],
        index: None,
        body: "VARCHAR(60)",
        make_key: |rng| {
            let d = pick(rng, &["1000-01-01", "1999-12-31", "2024-02-29", "9999-12-31"]);
            let t = pick(rng, &["-838:59:59", "-00:00:00.001", "00:00:00", "12:00:00.5", "838:59:59"]);
            vec![text(d), text(t), pick(rng, &["-99999.99", "-0.01", "0", "0.01", "99999.99"]).to_owned()]
        },
        make_body: short,
    },
    Table {
        name: "large",
        key: &[("id", "INT")],
        index: None,
        body: "MEDIUMTEXT CHARACTER SET utf8mb4",
        make_key: |rng| vec![rng.i32(-30..30).to_string()],
        make_body: large,
    },
    Table {
        name: "only_unique",
        key: &[("u", "CHAR(5) CHARACTER SET utf8mb4 COLLATE {ci}"), ("m", "MEDIUMINT")],
        index: Some("UNIQUE KEY the_key (u, m)"),
        body: "VARCHAR(60)",
        make_key: |rng| vec![text(pick(rng, SPELLINGS)), pick(rng, &["-8388608", "0", "1", "8388607"]).to_owned()],
        make_body: short,
    },
    // The prefix key forces a full table scan.
    Table {
        name: "begun",
        key: &[("k", "TEXT CHARACTER SET utf8mb4 COLLATE {ci}"), ("m", "TINYINT")],
        index: Some("PRIMARY KEY (k(2), m)"),
        body: "VARCHAR(60)",
        make_key: |rng| {
            let more = pick(rng, &["", "", "x", "X and more", " "]);
            vec![text(&format!("{}{more}", pick(rng, SPELLINGS))), rng.i8(-3..4).to_string()]
        },
        make_body: short,
    },
];

impl Table {
    /// Its CREATE TABLE statement.
    pub fn create(&self, database: &str, flavor: Flavor) -> String {
        let ci = match flavor {
            _ if flavor.is_mysql_since((8, 0)) => "utf8mb4_0900_ai_ci",
            Flavor::Mysql56 => "utf8mb4_unicode_ci",
            _ => "utf8mb4_unicode_520_ci",
        };
        let mut sql = format!("CREATE TABLE `{database}`.`{}` (", self.name);
        for (name, sql_type) in self.key {
            write!(sql, "{name} {} NOT NULL, ", sql_type.replace("{ci}", ci)).ok();
        }
        let index = self.index.map_or_else(|| format!("PRIMARY KEY ({})", self.columns()), str::to_owned);
        write!(sql, "n BIGINT NOT NULL, body {}, {index}) ENGINE=InnoDB", self.body).ok();
        sql
    }

    fn columns(&self) -> String {
        self.key.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
    }

    fn is_key(&self, rng: &mut Rng) -> String {
        let parts = self.key.iter().zip((self.make_key)(rng));
        parts.map(|((name, _), value)| format!("{name} = {value}")).collect::<Vec<_>>().join(" AND ")
    }

    /// One random statement. `n` is a number that no statement had before.
    pub fn statement(&self, rng: &mut Rng, n: u64) -> String {
        let Self { name, .. } = self;
        let values = |rng: &mut Rng| format!("({}, {n}, {})", (self.make_key)(rng).join(", "), (self.make_body)(rng));
        match rng.u8(..100) {
            0..30 => {
                let rows: Vec<String> = (0..rng.usize(1..4)).map(|_| values(rng)).collect();
                format!("INSERT INTO {name} VALUES {} ON DUPLICATE KEY UPDATE n = VALUES(n)", rows.join(", "))
            }
            // The server decides which spelling of the key is kept.
            30..42 => format!("REPLACE INTO {name} VALUES {}", values(rng)),
            42..58 => {
                format!("UPDATE {name} SET n = {n}, body = {} WHERE {}", (self.make_body)(rng), self.is_key(rng))
            }
            // Move the row to another key, or to another spelling of the same key.
            58..72 => {
                let to = self.is_key(rng).replace(" AND ", ", ");
                format!("UPDATE IGNORE {name} SET {to}, n = {n} WHERE {}", self.is_key(rng))
            }
            72..86 => format!("DELETE FROM {name} WHERE {}", self.is_key(rng)),
            86..95 => format!("UPDATE {name} SET n = {n} ORDER BY {} LIMIT {}", self.columns(), rng.u8(1..9)),
            _ => format!("DELETE FROM {name} ORDER BY {} DESC LIMIT {}", self.columns(), rng.u8(1..4)),
        }
    }
}
