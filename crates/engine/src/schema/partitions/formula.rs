//! Partitioning expressions that compute with one column, such as `id DIV 1000` or `YEAR(day) * 100 + MONTH(day)`.

use millstream_binlog::internal::token::{Token, Tokens};
use serde::{Deserialize, Serialize};

/// The functions of a date that have the same results in the source and in Doris.
pub(super) const DATE_PARTS: [&str; 10] =
    ["year", "quarter", "month", "day", "dayofmonth", "dayofweek", "dayofyear", "weekday", "hour", "to_days"];

/// Stands for the column.
const COLUMN: &str = "?";

/// Integer arithmetic in Doris' SQL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Formula {
    sql: String,
    /// Whether it reads parts of a date, rather than an integer.
    pub(super) reads_date: bool,
}

impl Formula {
    /// Returns the column and the formula of an expression as the catalog prints it.
    pub(super) fn parse(expression: &str) -> Option<(String, Self)> {
        let tokens = Vec::from_iter(Tokens::new(expression.as_bytes(), 0, false));
        let mut rest = tokens.as_slice();
        let mut sql = Vec::new();
        let mut uses = Vec::new();

        while let [first, following @ ..] = rest {
            rest = following;
            sql.push(match (first, following) {
                (Token::Symbol(symbol @ (b'(' | b')' | b'+' | b'-' | b'*' | b'%')), _) => char::from(*symbol).into(),
                _ if first.is_word("DIV") => "DIV".to_owned(),
                _ if first.is_word("MOD") => "%".to_owned(),
                (Token::Word(digits), _) if digits.iter().all(u8::is_ascii_digit) => {
                    str::from_utf8(digits).ok()?.parse::<i32>().ok()?.to_string()
                }
                (_, [Token::Symbol(b'('), column, Token::Symbol(b')'), after @ ..]) if name(first).is_some() => {
                    rest = after;
                    uses.push((name(column)?, true));
                    let part = DATE_PARTS.into_iter().find(|part| first.is_word(part))?;
                    format!("CAST({part}({COLUMN}) AS BIGINT)")
                }
                (_, [Token::Symbol(b'('), ..]) => return None,
                _ => {
                    uses.push((name(first)?, false));
                    format!("CAST({COLUMN} AS BIGINT)")
                }
            });
        }

        uses.dedup();
        let [(column, reads_date)] = <[_; 1]>::try_from(uses).ok()?;
        Some((column, Self { sql: sql.join(" "), reads_date }))
    }

    pub(super) fn of(&self, quoted_column: &str) -> String {
        format!("({})", self.sql.replace(COLUMN, quoted_column))
    }
}

fn name(token: &Token<'_>) -> Option<String> {
    match token {
        Token::Word(word) => String::from_utf8(word.to_vec()).ok(),
        Token::Name(name) => String::from_utf8(name.to_vec()).ok(),
        _ => None,
    }
}
