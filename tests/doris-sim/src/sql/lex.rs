//! Tokens of the SQL the simulator knows.

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    /// A bare word, as written.
    Word(String),
    /// A name in back quotes.
    Quoted(String),
    /// A string in single or double quotes, unescaped.
    Text(String),
    /// A number without sign, as written.
    Number(String),
    /// `@@name`
    Variable(String),
    /// Punctuation and operators.
    Symbol(&'static str),
}

const SYMBOLS: &[&str] = &[
    "<=>", "<=", ">=", "<>", "!=", "(", ")", ",", ".", "=", "<", ">", "*", ";", "-", "+", "?", "/", "%", ":", "@", "[",
    "]",
];

/// A token's position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// Starts at 1.
    pub(super) line: u32,
    /// Characters before it in its line.
    pub(super) column: u32,
    /// The byte offset in the statement.
    pub(super) start: usize,
    pub(super) end: usize,
}

/// Splits a statement; an unknown character or an open quote is an error.
pub(crate) fn tokens(sql: &str) -> Result<Vec<Token>, String> {
    placed(sql).map(|(tokens, _)| tokens)
}

/// Splits a query at its semicolons. One that cannot be split stays whole, and fails later.
pub(super) fn statements(sql: &str) -> Vec<&str> {
    let Ok((tokens, places)) = placed(sql) else { return vec![sql] };
    let placed = Vec::from_iter(tokens.into_iter().zip(places));

    let text = |part: &[(Token, Place)]| sql.get(part.first()?.1.start..part.last()?.1.end);
    let all = Vec::from_iter(placed.split(|(token, _)| *token == Token::Symbol(";")).filter_map(text));
    if all.is_empty() { vec![sql] } else { all }
}

/// Like [`tokens`], but also returns their positions.
pub(super) fn placed(sql: &str) -> Result<(Vec<Token>, Vec<Place>), String> {
    let (mut out, mut places) = (Vec::new(), Vec::new());
    let (mut line, mut column, mut counted) = (1, 0, 0);
    let mut rest = sql;
    loop {
        rest = rest.trim_start();
        let Some(c) = rest.chars().next() else { return Ok((out, places)) };
        if let Some(comment) = rest.strip_prefix("/*") {
            (_, rest) = comment.split_once("*/").ok_or("an open comment")?;
            continue;
        } else if rest.starts_with("--") {
            rest = rest.split_once('\n').map_or("", |(_, after)| after);
            continue;
        }
        let start = sql.len() - rest.len();
        let (token, after) = token(rest, c)?;
        rest = after;
        for c in sql.get(counted..start).unwrap_or_default().chars() {
            (line, column) = if c == '\n' { (line + 1, 0) } else { (line, column + 1) };
        }
        counted = start;
        places.push(Place { line, column, start, end: sql.len() - rest.len() });
        out.push(token);
    }
}

/// The token that a text begins with, and what follows.
fn token(text: &str, first: char) -> Result<(Token, &str), String> {
    let word = |text: &str| text.find(|c: char| !(c.is_alphanumeric() || matches!(c, '_' | '$'))).unwrap_or(text.len());
    if matches!(first, '\'' | '"' | '`') {
        let (text, after) = quoted(text, first)?;
        return Ok((if first == '`' { Token::Quoted(text) } else { Token::Text(text) }, after));
    }
    if let Some(name) = text.strip_prefix("@@") {
        let end = name.find(|c: char| !(c.is_alphanumeric() || matches!(c, '_' | '.'))).unwrap_or(name.len());
        let (name, after) = name.split_at(end);
        let lower = name.to_ascii_lowercase();
        return Ok((Token::Variable(lower.strip_prefix("session.").unwrap_or(&lower).to_owned()), after));
    }
    if first.is_ascii_digit() {
        // A name may begin with digits.
        let (number, name) = (number_end(text), word(text));
        let (taken, after) = text.split_at(number.max(name));
        let token = if name > number { Token::Word(taken.to_owned()) } else { Token::Number(taken.to_owned()) };
        return Ok((token, after));
    }
    if first.is_alphabetic() || matches!(first, '_' | '$') {
        let (word, after) = text.split_at(word(text));
        return Ok((Token::Word(word.to_owned()), after));
    }
    match SYMBOLS.iter().find_map(|s| Some((s, text.strip_prefix(s)?))) {
        Some((symbol, after)) => Ok((Token::Symbol(symbol), after)),
        None => Err(format!("the simulator does not read {first:?}")),
    }
}

fn number_end(text: &str) -> usize {
    let b = text.as_bytes();
    let mut at = 0;
    let digit = |at: usize| b.get(at).is_some_and(u8::is_ascii_digit);
    while digit(at) {
        at += 1;
    }
    if b.get(at) == Some(&b'.') && digit(at + 1) {
        at += 1;
        while digit(at) {
            at += 1;
        }
    }
    if matches!(b.get(at), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(b.get(at + 1), Some(b'+' | b'-')));
        if digit(at + 1 + sign) {
            at += 1 + sign;
            while digit(at) {
                at += 1;
            }
        }
    }
    at
}

fn quoted(text: &str, quote: char) -> Result<(String, &str), String> {
    let mut out = String::new();
    let mut chars = text.chars();
    chars.next();
    while let Some(c) = chars.next() {
        if c == quote {
            if chars.as_str().starts_with(quote) {
                chars.next();
                out.push(quote);
                continue;
            }
            return Ok((out, chars.as_str()));
        }
        if c == '\\' && quote != '`' {
            let Some(c) = chars.next() else { break };
            push_escaped(&mut out, c);
            continue;
        }
        out.push(c);
    }
    Err("an open quote".into())
}

/// Appends what a backslash and `c` stand for.
fn push_escaped(out: &mut String, c: char) {
    match c {
        'n' => out.push('\n'),
        't' => out.push('\t'),
        'r' => out.push('\r'),
        'b' => out.push('\u{8}'),
        'Z' => out.push('\u{1a}'),
        '0' => out.push('\0'),
        // In LIKE patterns the backslash stays.
        '%' | '_' => out.extend(['\\', c]),
        c => out.push(c),
    }
}

/// Resolves backslash escapes. Doubled quotes stay.
pub(super) fn unescaped(text: &str) -> String {
    let (mut out, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        match (c == '\\').then(|| chars.next()).flatten() {
            Some(escaped) => push_escaped(&mut out, escaped),
            None => out.push(c),
        }
    }
    out
}

/// MySQL's LIKE, with `\` as escape.
pub(crate) fn like(pattern: &str, text: &str) -> bool {
    fn go(p: &[char], t: &[char]) -> bool {
        match (p, t) {
            ([], []) => true,
            (['%', rest @ ..], _) => (0..=t.len()).any(|n| go(rest, &t[n..])),
            (['_', p @ ..], [_, t @ ..]) => go(p, t),
            (['\\', c, p @ ..], [x, t @ ..]) => c == x && go(p, t),
            ([c, p @ ..], [x, t @ ..]) => c == x && go(p, t),
            _ => false,
        }
    }
    go(&pattern.chars().collect::<Vec<_>>(), &text.chars().collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_are_split() {
        let t = tokens("SELECT `a``b`, 'it''s\\n' /* c */ <> -1.5e3 @@session.Version -- end").unwrap();
        let want = [
            Token::Word("SELECT".into()),
            Token::Quoted("a`b".into()),
            Token::Symbol(","),
            Token::Text("it's\n".into()),
            Token::Symbol("<>"),
            Token::Symbol("-"),
            Token::Number("1.5e3".into()),
            Token::Variable("version".into()),
        ];
        assert_eq!(t, want);
        assert!(tokens("select 'x").is_err());
    }

    #[test]
    fn tokens_have_positions() {
        let (tokens, places) = placed("SELECT `ä` 2a\n  -- a\n /* b */ from t").unwrap();
        assert_eq!(tokens[2], Token::Word("2a".into()));
        let places: Vec<_> = places.iter().map(|p| (p.line, p.column)).collect();
        assert_eq!(places, [(1, 0), (1, 7), (1, 11), (3, 9), (3, 14)]);
    }

    #[test]
    fn like_matches() {
        for (p, t, want) in [
            ("ms1\\_%", "ms1_a", true),
            ("ms1\\_%", "ms1xa", false),
            ("a_c%", "abcd", true),
            ("%", "", true),
            ("a", "A", false),
        ] {
            assert_eq!(like(p, t), want, "{p} {t}");
        }
    }
}
