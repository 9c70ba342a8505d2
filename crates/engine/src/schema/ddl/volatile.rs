//! Finds the virtual columns whose value in the binlog can differ from what a SELECT returns, and the stored columns
//! whose value depends on the session that computes it.

use millstream_binlog::{Column, ColumnType};

use crate::schema::ddl::token::{Token, Tokens};
use crate::schema::default::ColumnDefault;

/// The functions whose result depends on the moment, the session or chance, with their synonyms.
const VOLATILE_FUNCTIONS: &str = "connection_id curdate curtime database dayname default encrypt found_rows \
    from_unixtime last_insert_id monthname now rand random_bytes row_count schema session_user sys_guid sysdate \
    system_user unix_timestamp user uuid uuid_short version week";

/// Those that need no brackets.
const VOLATILE_KEYWORDS: &str = "current_date current_role current_time current_timestamp current_user localtime \
    localtimestamp utc_date utc_time utc_timestamp";

/// The specifiers of `DATE_FORMAT` that depend on `lc_time_names`.
const LOCALIZED: [&str; 4] = ["%a", "%b", "%M", "%W"];

/// The functions that a stored column may use, although their result depends on the time zone, or on other settings.
const ZONE_FUNCTIONS: [&str; 2] = ["from_unixtime", "unix_timestamp"];
const SETTING_FUNCTIONS: [&str; 7] =
    ["aes_decrypt", "aes_encrypt", "date_format", "dayname", "monthname", "to_char", "week"];

/// What the expressions of a table's stored generated columns take from the session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredColumns {
    pub(crate) use_zone: bool,
    /// Such as `div_precision_increment` and `lc_time_names`.
    pub(crate) use_settings: bool,
    /// Whether `PAD_CHAR_TO_FULL_LENGTH` affects them.
    pub(crate) read_char: bool,
}

impl StoredColumns {
    pub(crate) const UNKNOWN: Self = Self { use_zone: true, use_settings: true, read_char: true };

    /// Adds an `expression` from the catalog. `columns` has the lower-case name and `DATA_TYPE` of each column.
    pub(crate) fn add(&mut self, expression: &str, columns: &[(String, &str)], is_mariadb: bool) {
        self.use_settings |= expression.contains('/');
        for word in Words::of_catalog(expression, is_mariadb).into_vec() {
            match columns.iter().find(|(name, _)| *name == word) {
                Some((_, ty)) => {
                    self.use_zone |= *ty == "timestamp";
                    self.read_char |= *ty == "char";
                }
                None => {
                    self.use_zone |= ZONE_FUNCTIONS.contains(&&*word);
                    self.use_settings |= SETTING_FUNCTIONS.contains(&&*word);
                }
            }
        }
    }
}

pub(crate) const fn is_timestamp(column: &Column) -> bool {
    matches!(column.ty, ColumnType::Timestamp { .. } | ColumnType::OldTimestamp { .. })
}

/// The keywords, functions and columns that the expression of a generated column names, in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Words(Vec<(String, Usage)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Usage {
    Plain,
    /// The expression only asks whether this is NULL.
    NullTest,
    VolatileCall,
}

impl Words {
    /// Reads `GENERATION_EXPRESSION`, in which MySQL escapes the quotes of strings.
    pub(crate) fn of_catalog(expression: &str, is_mariadb: bool) -> Self {
        let text = if is_mariadb { expression.to_owned() } else { unescaped(expression) };
        Tokens::new(text.as_bytes(), 0, is_mariadb).take_while(|token| !matches!(token, Token::Bad)).collect()
    }

    pub(crate) fn into_vec(self) -> Vec<String> {
        self.0.into_iter().map(|(word, _)| word).collect()
    }

    /// Whether the column is [volatile](ColumnDefault::Volatile) in a table that has `columns`.
    pub(crate) fn are_volatile(&self, columns: &[(&Column, &ColumnDefault)], is_mariadb: bool) -> bool {
        self.0.iter().any(|(word, usage)| {
            let mut named = columns.iter().filter(|(column, _)| column.name.to_lowercase() == *word);
            *usage == Usage::VolatileCall
                || named.any(|(column, default)| {
                    // An expression reads a TIMESTAMP in the time zone of the session.
                    is_timestamp(column) && *usage == Usage::Plain || is_volatile_input(column, default, is_mariadb)
                })
        })
    }
}

impl<'a> FromIterator<Token<'a>> for Words {
    fn from_iter<T: IntoIterator<Item = Token<'a>>>(tokens: T) -> Self {
        let tokens = Vec::from_iter(tokens);
        let mut words = Vec::new();
        for at in 0..tokens.len() {
            let (before, rest) = tokens.split_at_checked(at).unwrap_or_default();
            let Some((token, after)) = rest.split_first() else { break };
            let word = match token {
                Token::Word(word) => String::from_utf8_lossy(word).to_lowercase(),
                Token::Name(name) => String::from_utf8_lossy(name).to_lowercase(),
                Token::Text(_) | Token::Symbol(_) | Token::Bad => continue,
            };

            let usage = if matches!(token, Token::Word(_)) && is_volatile_call(&word, after) {
                Usage::VolatileCall
            } else if is_null_test(before, after) {
                Usage::NullTest
            } else {
                Usage::Plain
            };
            words.push((word, usage));
        }
        Self(words)
    }
}

fn is_volatile_call(word: &str, after: &[Token<'_>]) -> bool {
    let is_in = |list: &str| list.split_whitespace().any(|function| function == word);
    match after {
        [Token::Symbol(b'('), arguments @ ..] if word == "date_format" => !has_numeric_format(arguments),
        [Token::Symbol(b'('), ..] => is_in(VOLATILE_FUNCTIONS) || is_in(VOLATILE_KEYWORDS),
        _ => is_in(VOLATILE_KEYWORDS),
    }
}

/// Whether the `arguments` of `DATE_FORMAT` are a column and a string without the names of days or months.
fn has_numeric_format(arguments: &[Token<'_>]) -> bool {
    match arguments {
        // MySQL's catalog puts the character set before a string.
        [_, Token::Symbol(b','), Token::Text(format), Token::Symbol(b')'), ..]
        | [_, Token::Symbol(b','), Token::Word(_), Token::Text(format), Token::Symbol(b')'), ..] => {
            let format = String::from_utf8_lossy(format);
            !LOCALIZED.iter().any(|specifier| format.contains(specifier))
        }
        _ => false,
    }
}

/// Whether the word between these tokens is the whole operand of `ISNULL` or `IS [NOT] NULL`.
fn is_null_test(before: &[Token<'_>], after: &[Token<'_>]) -> bool {
    let is = |token: &Token<'_>, keyword: &str| matches!(token, Token::Word(word) if word.eq_ignore_ascii_case(keyword.as_bytes()));
    match (before, after) {
        ([.., function, Token::Symbol(b'(')], [Token::Symbol(b')'), ..]) => is(function, "isnull"),
        (_, [first, second, ..]) => is(first, "is") && (is(second, "null") || is(second, "not")),
        _ => false,
    }
}

fn unescaped(text: &str) -> String {
    let mut characters = text.chars();
    core::iter::from_fn(|| characters.next().and_then(|c| if c == '\\' { characters.next() } else { Some(c) }))
        .collect()
}

const fn is_volatile_input(column: &Column, default: &ColumnDefault, is_mariadb: bool) -> bool {
    matches!(default, ColumnDefault::Volatile { .. } | ColumnDefault::Omitted)
        // MariaDB computes the logged value before it assigns an AUTO_INCREMENT value. MySQL rejects such a column.
        || is_mariadb && default.may_be_numbered(column)
}

#[cfg(test)]
mod tests {
    use millstream_binlog::Charset;

    use super::*;

    #[test]
    fn only_expressions_that_depend_on_the_session_or_the_moment_are_volatile() {
        let column = |name: &str, ty| Column {
            name: name.to_owned(),
            ty,
            nullable: true,
            charset: Charset::Binary,
            collation: 63,
        };
        let all = [column("ts", ColumnType::Timestamp { fsp: 0 }), column("week", ColumnType::Date)];
        let columns = Vec::from_iter(all.iter().map(|column| (column, &ColumnDefault::Null)));
        for (expression, expected) in [
            ("hour(`ts`)", true),
            ("if(`ts` is null,0,`ts`)", true),
            ("week(`week`)", true),
            ("date_format(`week`,'%M')", true),
            ("date_format(`week`,`format`)", true),
            ("date_format(`ts`,'%Y')", true),
            ("`week` < current_date", true),
            ("if((`ts` is null),1,NULL)", false),
            ("isnull(`ts`) or `ts` is not null", false),
            ("`week` + interval 1 week", false),
            ("date_format(`week`,_utf8mb4\\'%Y-%m\\')", false),
            ("convert_tz(`week`,'+00:00','+08:00')", false),
        ] {
            assert_eq!(Words::of_catalog(expression, false).are_volatile(&columns, false), expected, "{expression}");
        }
    }
}
