//! Generates a QUERY event with status variables.

use crate::fuzz::choices::Choices;
use crate::fuzz::event_of;
use crate::fuzz::primitives::{little, zlib};

pub(super) struct Statement {
    pub(super) event: Vec<u8>,
    pub(super) thread_id: u32,
    /// Without its password.
    pub(super) text: String,
    /// The tables that it changes, separated by spaces.
    pub(super) tables: String,
    pub(super) xid: u64,
    pub(super) time_zone: Vec<u8>,
}

/// A collation, and a name in its character set and in UTF-8. In sjis and gbk, the last byte looks like `\` or a backtick.
const NAMES: [(u16, &[u8], &str); 4] =
    [(255, b"zo\xc3\xab", "zoë"), (8, b"zo\xeb", "zoë"), (13, b"\x95\x5c", "表"), (28, b"\x81\x60", "乣")];

/// `#` stands for the name, `~` for the default database, and `?` for a password.
const STATEMENTS: [(&str, &str); 8] = [
    ("CREATE TABLE # (a INT REFERENCES u (a))", "~.#"),
    ("alter table `#`.t comment '#', rename `#`", "#.t #.t ~.#"),
    ("/* # */ DROP TABLE IF EXISTS a, /*!40000 `#` */", "~.a ~.#"),
    ("RENAME TABLE # TO e.b, c TO #", "~.# e.b ~.c ~.#"),
    ("CREATE VIEW v AS SELECT '#' FROM #", ""),
    ("CREATE USER '#' IDENTIFIED BY ?, b IDENTIFIED WITH p AS ?", ""),
    ("SET PASSWORD FOR '#'@h = PASSWORD(?)", ""),
    ("CREATE SERVER s FOREIGN DATA WRAPPER mysql OPTIONS (USER '#', PASSWORD ?)", ""),
];

const NO_BACKSLASH_ESCAPES: u64 = 1 << 20;

impl Statement {
    pub(super) fn new(c: &mut Choices<'_>, database: &str, is_mariadb: bool) -> Self {
        let (collation, encoded_name, name) = c.pick(&NAMES);
        let (template, tables) = c.pick(&STATEMENTS);
        let (sql_mode, password) =
            c.pick(&[(0, r"'p\'w'"), (0, "\"p'w\""), (0, "0x7077"), (NO_BACKSLASH_ESCAPES, r"'p''w\'")]);
        let template = format!("{template}{}", " ".repeat(c.pick(&[0, 0, 0, 256])));
        let sql = template.replace('?', password);
        let sql = Vec::from_iter(sql.split('#').map(str::as_bytes)).join(encoded_name);

        let thread_id = c.up_to(u32::MAX.into()) as u32;
        let xid = c.up_to(u64::MAX).max(1);
        let time_zone = vec![b'z'; c.pick(&[3, 64])];
        let mut variables = Vec::from_iter((0..c.below(8)).map(|_| other_variable(c)));
        variables.push([vec![1], little(sql_mode, 8)].concat());
        variables.push([vec![4], little(collation, 2), little(63, 2), little(33, 2)].concat());
        variables.push([vec![5, time_zone.len() as u8], time_zone.clone()].concat());
        variables.push([vec![if is_mariadb { 129 } else { 17 }], little(xid, 8)].concat());
        let shift = c.below(variables.len());
        variables.rotate_left(shift);

        let status = variables.concat();
        let (code, sql) = if is_mariadb && c.flag() { (165, zlib(&sql)) } else { (2, sql) };
        let post_header = [little(thread_id, 4), little(1, 4), little(database.len(), 3), little(status.len(), 2)];
        Self {
            event: event_of(code, &[post_header.concat(), status, database.into(), vec![0], sql].concat()),
            thread_id,
            text: template.replace('?', "'***'").replace('#', name),
            tables: tables.replace('~', database).replace('#', name),
            xid,
            time_zone,
        }
    }
}

/// A variable that the reader must skip to reach the others. Its bytes are not valid codes.
fn other_variable(c: &mut Choices<'_>) -> Vec<u8> {
    const FIXED: [(u8, usize); 15] = [
        (0, 4),
        (3, 4),
        (7, 2),
        (8, 2),
        (9, 8),
        (10, 4),
        (13, 3),
        (14, 8),
        (15, 8),
        (16, 1),
        (18, 2),
        (19, 1),
        (20, 1),
        (21, 1),
        (128, 3),
    ];
    let bytes = |length: usize| vec![b'x'; length];
    let counted = |length: usize| [vec![length as u8], bytes(length)].concat();
    match c.below(12) {
        5 => [vec![2], counted(3), vec![0]].concat(),
        6 => [vec![6], counted(3)].concat(),
        7 => [vec![11], counted(c.pick(&[0, 96])), counted(c.pick(&[0, 255]))].concat(),
        8 => match c.pick(&[1, 16, 254]) {
            254 => vec![12, 254],
            count => [vec![12, count], [bytes(20), vec![0]].concat().repeat(count.into())].concat(),
        },
        9 => match c.pick(&[2, 4, 8]) {
            2 => vec![130, 2],
            flags => [vec![130, flags], bytes(8)].concat(),
        },
        10 => {
            let count = c.pick(&[1, 8]);
            [vec![131, count], bytes(4 * usize::from(count))].concat()
        }
        _ => {
            let (code, length) = c.pick(&FIXED);
            [vec![code], bytes(length)].concat()
        }
    }
}
