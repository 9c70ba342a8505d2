//! Splits an expression into tokens, by MySQL's rules for quotes and escapes.

use core::iter::Peekable;
use core::str::CharIndices;

use super::number::Number;
use super::syntax::Mistake;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword, a function or a column.
    Word(String),
    /// A column in backticks.
    Quoted(String),
    Text(String),
    Number(Number),
    Symbol(&'static str),
    End,
}

/// Longer symbols come before their prefixes.
const SYMBOLS: [&str; 19] =
    ["->>", "<=>", "<=", ">=", "<>", "!=", "=", "<", ">", "+", "-", "*", "/", "%", "&", "|", "(", ")", ","];

type Chars<'t> = Peekable<CharIndices<'t>>;

const fn is_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii()
}

/// The tokens with their byte offsets. The last one is [`Token::End`]. `comments`: whether to recognize comments.
pub(super) fn split(text: &str, comments: bool) -> Result<Vec<(usize, Token)>, Mistake> {
    let mut chars = text.char_indices().peekable();
    let mut tokens = Vec::new();
    while let Some(&(at, c)) = chars.peek() {
        let rest = text.get(at..).unwrap_or_default();
        if comments && let Some(length) = comment(rest, at)? {
            while chars.next_if(|(next, _)| next.saturating_sub(at) < length).is_some() {}
            continue;
        }
        let token = match c {
            '|' if rest.starts_with("||") => {
                return Err(Mistake::new(at, "|| is not supported: use OR, or concat(a, b)"));
            }
            '=' if rest.starts_with("==") => return Err(Mistake::new(at, "== is not supported: use =")),
            '&' if rest.starts_with("&&") => return Err(Mistake::new(at, "&& is not supported: use AND")),
            '-' if rest.starts_with("->") && !rest.starts_with("->>") => {
                return Err(Mistake::new(at, "-> is not supported: use ->>"));
            }
            _ if c.is_whitespace() => {
                chars.next();
                continue;
            }
            '\'' | '"' => Token::Text(quoted(&mut chars, at, c)?),
            '`' => Token::Quoted(quoted(&mut chars, at, c)?),
            _ if c.is_ascii_digit() || c == '.' && rest.chars().nth(1).is_some_and(|c| c.is_ascii_digit()) => {
                let digits = take(&mut chars, |c| is_word(c) || c == '.');
                let message = "not a number: write up to 38 digits, with an optional decimal point";
                Token::Number(Number::parse(digits.as_bytes()).ok_or_else(|| Mistake::new(at, message))?)
            }
            _ if is_word(c) => Token::Word(take(&mut chars, |c| is_word(c) && !c.is_whitespace())),
            _ => {
                let symbol = SYMBOLS.iter().find(|s| rest.starts_with(**s)).ok_or_else(|| unexpected(at, c))?;
                chars.nth(symbol.len().saturating_sub(1));
                Token::Symbol(symbol)
            }
        };
        tokens.push((at, token));
    }
    tokens.push((text.len(), Token::End));
    Ok(tokens)
}

/// The length of the comment that `text` starts with, if any.
fn comment(text: &str, at: usize) -> Result<Option<usize>, Mistake> {
    if let Some(body) = text.strip_prefix("/*") {
        if body.starts_with('!') || body.starts_with("M!") {
            return Err(Mistake::new(at, "executable comments are not supported: remove the comment marks"));
        }
        let length = body.find("*/").ok_or_else(|| Mistake::new(at, "the closing */ is missing"))?;
        return Ok(Some(length.saturating_add(4)));
    }
    let is_comment = matches!(text.as_bytes(), [b'#', ..] | b"--" | [b'-', b'-', ..=b' ', ..]);
    Ok(is_comment.then(|| text.find('\n').unwrap_or(text.len())))
}

fn unexpected(at: usize, c: char) -> Mistake {
    let advice = match c {
        '!' => ": use NOT",
        '.' => ": name a column without its table",
        _ => "",
    };
    Mistake::new(at, format!("{c:?} is not supported{advice}"))
}

fn take(chars: &mut Chars<'_>, belongs: impl Fn(char) -> bool) -> String {
    core::iter::from_fn(|| chars.next_if(|(_, c)| belongs(*c)).map(|(_, c)| c)).collect()
}

fn quoted(chars: &mut Chars<'_>, at: usize, quote: char) -> Result<String, Mistake> {
    let mut text = String::new();
    chars.next();
    while let Some((_, c)) = chars.next() {
        match c {
            _ if c == quote && chars.next_if(|(_, next)| *next == quote).is_none() => return Ok(text),
            '\\' if quote != '`' => match chars.next().map(|(_, c)| c) {
                Some('0') => text.push('\0'),
                Some('b') => text.push('\x08'),
                Some('n') => text.push('\n'),
                Some('r') => text.push('\r'),
                Some('t') => text.push('\t'),
                Some('Z') => text.push('\x1a'),
                // As in MySQL, `\%` and `\_` keep their backslash, so that LIKE treats them as literal characters.
                Some(c @ ('%' | '_')) => text.extend(['\\', c]),
                other => text.extend(other),
            },
            _ => text.push(c),
        }
    }
    Err(Mistake::new(at, format!("the closing {quote} is missing")))
}
