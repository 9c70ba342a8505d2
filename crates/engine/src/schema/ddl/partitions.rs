//! Parses what a statement does to partitions, and the values of a partition.

use serde::{Deserialize, Serialize};

use crate::expr;
use crate::schema::ddl::cursor::Cursor;
use crate::schema::ddl::token::{Token, Tokens};

/// `TO_DAYS('1970-01-01')`.
pub(crate) const EPOCH_DAY: i64 = 719_528;
pub(crate) const DAY: i64 = 86_400;

/// What a statement does to a table's partitions. Names are in lower case, since the server ignores their case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PartitionChange {
    Drops {
        names: Vec<String>,
        if_exists: bool,
    },
    /// These partitions lose their rows, and stay.
    Empties(Vec<String>),
    EmptiesAll,
    /// The `new` partitions take the place of the `old` ones, or follow the last one.
    Redefines {
        old: Vec<String>,
        new: Vec<Partition>,
    },
    /// `PARTITION BY`, with the method and the expression as the catalog spells them.
    Defines {
        method: String,
        expression: String,
        new: Vec<Partition>,
    },
    /// The table gets partitions that only the catalog can tell, or none.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Partition {
    pub(crate) name: String,
    /// The upper bound of a range, or the values of a list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) values: Vec<Value>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Value {
    Number(i64),
    Text(String),
    Null,
    /// `MAXVALUE`, or MariaDB's `DEFAULT` in a list.
    Rest,
    /// An expression that only the server can compute.
    Unknown,
    /// `UNIX_TIMESTAMP` of this local time, in seconds since 1970. It depends on the session's time zone.
    LocalTime(i64),
}

impl PartitionChange {
    /// Computes the values that depend on the session's UTC `offset`, if that is known.
    pub(crate) fn in_zone(mut self, offset: Option<i32>) -> Self {
        let (Self::Redefines { new, .. } | Self::Defines { new, .. }) = &mut self else { return self };
        for value in new.iter_mut().flat_map(|partition| &mut partition.values) {
            if let Value::LocalTime(local) = *value {
                *value = offset.and_then(|it| local.checked_sub(it.into())).map_or(Value::Unknown, Value::Number);
            }
        }
        self
    }
}

/// `c` is at the first clause of the statement.
pub(super) fn partition_change(mut c: Cursor<'_>) -> Option<PartitionChange> {
    loop {
        let change = if c.take_all(&["DROP", "PARTITION"]) || c.take_all(&["CONVERT", "PARTITION"]) {
            c.if_exists().and_then(|if_exists| Some(PartitionChange::Drops { names: names(&mut c)?, if_exists }))
        } else if c.take_all(&["TRUNCATE", "PARTITION", "ALL"]) {
            Some(PartitionChange::EmptiesAll)
        } else if c.take_all(&["TRUNCATE", "PARTITION"]) || c.take_all(&["EXCHANGE", "PARTITION"]) {
            names(&mut c).map(PartitionChange::Empties)
        } else if c.take_all(&["REORGANIZE", "PARTITION"]) {
            reorganized(&mut c)
        } else if c.take_all(&["ADD", "PARTITION"]) {
            c.take_all(&["IF", "NOT", "EXISTS"]);
            definitions(&mut c).map(|new| PartitionChange::Redefines { old: Vec::new(), new })
        } else if c.take_all(&["CONVERT", "TABLE"]) {
            converted(&mut c)
        } else if c.take_all(&["PARTITION", "BY"]) {
            partitioning(&mut c)
        } else if c.take_all(&["REMOVE", "PARTITIONING"]) || c.take_all(&["COALESCE", "PARTITION"]) {
            None
        } else {
            c.step()?;
            continue;
        };
        return Some(change.unwrap_or(PartitionChange::Unknown));
    }
}

/// The partitions of a CREATE TABLE, if it has any.
pub(crate) fn of_created(tokens: Tokens<'_>) -> Option<PartitionChange> {
    partition_change(Cursor::new(tokens))
}

/// The rest of `PARTITION BY`. `None` for the methods by which Doris cannot select rows.
fn partitioning(c: &mut Cursor<'_>) -> Option<PartitionChange> {
    let method = ["RANGE", "LIST", "HASH"].into_iter().find(|method| c.take(method))?;
    c.take("COLUMNS");
    let expression = bracketed_expression(c)?;

    let mut count = 1_u16;
    if c.take("PARTITIONS") {
        let Value::Number(number) = value(c)? else { return None };
        count = number.try_into().ok()?;
    }
    if c.take_all(&["SUBPARTITION", "BY"]) {
        while !c.is_symbol(b'(') {
            c.step()?;
        }
        c.step()?;
        if c.take("SUBPARTITIONS") {
            c.step()?;
        }
    }

    let numbered = |number| Partition { name: format!("p{number}"), values: Vec::new() };
    let new = if c.is_symbol(b'(') { definitions(c)? } else { (0..count).map(numbered).collect() };
    Some(PartitionChange::Defines { method: method.to_owned(), expression, new })
}

/// The text of the expression in brackets at the cursor, in lower case and without spaces at its own brackets.
fn bracketed_expression(c: &mut Cursor<'_>) -> Option<String> {
    c.take_symbol(b'(').then_some(())?;

    let mut text = String::new();
    let mut depth = 0_usize;
    while depth > 0 || !c.take_symbol(b')') {
        let token = c.next()?;
        match token {
            Token::Symbol(b'(') => depth = depth.saturating_add(1),
            Token::Symbol(b')') => depth = depth.saturating_sub(1),
            _ => {}
        }

        let part = match &token {
            Token::Word(word) => str::from_utf8(word).ok()?.to_lowercase(),
            Token::Name(name) => crate::schema::ident::quoted(str::from_utf8(name).ok()?),
            Token::Symbol(symbol) => char::from(*symbol).into(),
            Token::Text(_) | Token::Bad => return None,
        };
        if !text.is_empty() && !text.ends_with('(') && part != "(" && part != ")" {
            text.push(' ');
        }
        text.push_str(&part);
    }
    Some(text)
}

fn names(c: &mut Cursor<'_>) -> Option<Vec<String>> {
    let mut names = vec![c.name()?.to_lowercase()];
    while c.take_symbol(b',') {
        names.push(c.name()?.to_lowercase());
    }
    Some(names)
}

fn reorganized(c: &mut Cursor<'_>) -> Option<PartitionChange> {
    let old = names(c)?;
    c.all(&["INTO"])?;
    Some(PartitionChange::Redefines { old, new: definitions(c)? })
}

/// The rest of `CONVERT TABLE t TO PARTITION p VALUES …`.
fn converted(c: &mut Cursor<'_>) -> Option<PartitionChange> {
    c.table()?;
    c.all(&["TO"])?;
    Some(PartitionChange::Redefines { old: Vec::new(), new: vec![definition(c)?] })
}

/// `(PARTITION p VALUES …, …)`
fn definitions(c: &mut Cursor<'_>) -> Option<Vec<Partition>> {
    c.take_symbol(b'(').then_some(())?;
    let mut all = vec![definition(c)?];
    while c.take_symbol(b',') {
        all.push(definition(c)?);
    }
    c.take_symbol(b')').then_some(all)
}

fn definition(c: &mut Cursor<'_>) -> Option<Partition> {
    c.take("PARTITION");
    let name = c.name()?.to_lowercase();

    let mut values = Vec::new();
    if c.take_all(&["VALUES", "LESS", "THAN", "MAXVALUE"]) || c.take("DEFAULT") {
        values.push(Value::Rest);
    } else if c.take_all(&["VALUES", "LESS", "THAN"]) || c.take_all(&["VALUES", "IN"]) {
        c.take_symbol(b'(').then_some(())?;
        values = list(c)?;
        c.take_symbol(b')').then_some(())?;
    }

    skip_item(c)?;
    Some(Partition { name, values })
}

fn is_item_end(c: &Cursor<'_>) -> bool {
    matches!(c.peek(), None | Some(Token::Symbol(b',' | b')' | b';')))
}

fn skip_item(c: &mut Cursor<'_>) -> Option<()> {
    while !is_item_end(c) {
        c.step()?;
    }
    Some(())
}

fn list(c: &mut Cursor<'_>) -> Option<Vec<Value>> {
    let mut all = Vec::new();
    loop {
        let mut ahead = c.clone();
        all.push(value(&mut ahead).filter(|_| is_item_end(&ahead)).unwrap_or(Value::Unknown));
        skip_item(c)?;
        if !c.take_symbol(b',') {
            return Some(all);
        }
    }
}

/// The values of a partition, from its `PARTITION_DESCRIPTION` in the catalog.
pub(crate) fn described_values(description: &str) -> Vec<Value> {
    if description.is_empty() {
        return Vec::new();
    }
    list(&mut Cursor::new(Tokens::new(description.as_bytes(), 0, false))).unwrap_or_else(|| vec![Value::Unknown])
}

fn value(c: &mut Cursor<'_>) -> Option<Value> {
    if c.take("NULL") {
        return Some(Value::Null);
    }
    if c.take_any(&["MAXVALUE", "DEFAULT"]) {
        return Some(Value::Rest);
    }
    if c.take_symbol(b'-') {
        let Value::Number(number) = value(c)? else { return None };
        return number.checked_neg().map(Value::Number);
    }
    if c.is_hexadecimal() {
        return None;
    }

    match c.next()? {
        // Other characters depend on the character set of the session.
        Token::Text(text) if text.is_ascii() => String::from_utf8(text.into_owned()).ok().map(Value::Text),
        Token::Word(function) if c.take_symbol(b'(') => {
            let Value::Text(time) = value(c)? else { return None };
            c.take_symbol(b')').then_some(())?;
            computed(function, &time)
        }
        Token::Word(digits) => str::from_utf8(digits).ok()?.parse().ok().map(Value::Number),
        _ => None,
    }
}

fn computed(function: &[u8], time: &str) -> Option<Value> {
    let seconds = expr::seconds(time.as_bytes())?;
    Some(match function.to_ascii_lowercase().as_slice() {
        b"to_days" => Value::Number(seconds.div_euclid(DAY).checked_add(EPOCH_DAY)?),
        b"to_seconds" => Value::Number(seconds.checked_add(EPOCH_DAY * DAY)?),
        b"year" => Value::Number(time.get(..4)?.parse().ok()?),
        b"unix_timestamp" => Value::LocalTime(seconds),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::PartitionChange::{Defines, Drops, Empties, EmptiesAll, Redefines, Unknown};
    use super::Value::{Null, Number, Rest, Text};
    use super::*;

    fn change(clauses: &str) -> Option<PartitionChange> {
        partition_change(Cursor::new(Tokens::new(clauses.as_bytes(), 0, true))).map(|it| it.in_zone(Some(3600)))
    }

    #[test]
    fn each_partition_operation_names_its_partitions() {
        let list = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        let part = |name: &str, value| Partition { name: name.to_owned(), values: vec![value] };
        let split = Redefines { old: list(&["a", "b"]), new: vec![part("b", Number(9)), part("c", Rest)] };
        let defines =
            |method: &str, expression: &str, new| Defines { method: method.into(), expression: expression.into(), new };
        let numbered = ["p0", "p1"].map(|name| Partition { name: name.to_owned(), values: Vec::new() }).into();
        for (clauses, expected) in [
            ("DROP PARTITION IF EXISTS P0, `p 1`", Some(Drops { names: list(&["p0", "p 1"]), if_exists: true })),
            ("ALGORITHM = INPLACE, TRUNCATE PARTITION p0", Some(Empties(list(&["p0"])))),
            ("TRUNCATE PARTITION ALL", Some(EmptiesAll)),
            ("EXCHANGE PARTITION p0 WITH TABLE d.u", Some(Empties(list(&["p0"])))),
            (
                "REORGANIZE PARTITION a, b INTO (PARTITION b VALUES LESS THAN (9) COMMENT 'x' (SUBPARTITION s, \
                 SUBPARTITION t), PARTITION c VALUES LESS THAN MAXVALUE)",
                Some(split),
            ),
            ("ADD PARTITION PARTITIONS 2", Some(Unknown)),
            ("COALESCE PARTITION 2", Some(Unknown)),
            ("ADD n INT PARTITION BY LINEAR HASH (n)", Some(Unknown)),
            ("PARTITION BY HASH (N DIV (5)) PARTITIONS 2", Some(defines("HASH", "n div(5)", numbered))),
            (
                "PARTITION BY RANGE ( YEAR( `D` ) ) SUBPARTITION BY KEY (id) SUBPARTITIONS 2 (PARTITION a VALUES LESS THAN (9))",
                Some(defines("RANGE", "year(`D`)", vec![part("a", Number(9))])),
            ),
            ("ADD n INT COMMENT 'DROP PARTITION p0', DROP `partition`", None),
        ] {
            assert_eq!(change(clauses), expected, "{clauses}");
        }
    }

    #[test]
    fn only_values_that_are_certain_are_computed() {
        for (written, expected) in [
            ("IN (-5, NULL, 'a,b')", vec![Number(-5), Null, Text("a,b".to_owned())]),
            ("LESS THAN (TO_DAYS('2024-01-01'))", vec![Number(739_251)]),
            ("LESS THAN (to_seconds('2024-01-01 00:00:01'))", vec![Number(63_871_286_401)]),
            ("LESS THAN (UNIX_TIMESTAMP('2024-01-01 01:00:00'))", vec![Number(1_704_067_200)]),
            ("LESS THAN (TO_DAYS('2024-01-01') + 1)", vec![Value::Unknown]),
            ("IN (5 * 2, 1.5, 0x41, 'ü', 'a' 'b', (1, 2))", vec![Value::Unknown; 6]),
        ] {
            let new = vec![Partition { name: "p".to_owned(), values: expected }];
            let found = change(&format!("ADD PARTITION (PARTITION p VALUES {written})"));
            assert_eq!(found, Some(Redefines { old: Vec::new(), new }), "{written}");
        }
    }
}
