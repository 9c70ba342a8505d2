//! Parses the Stream Load header `columns`, which lists the input fields and the columns computed from them.

use super::expr::{Expr, Op, Parser, Token};
use super::options::Release;
use super::refusal::Refusal;
use super::reserved::is_reserved;

/// An entry of the `columns` header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ColumnMapping {
    /// The name of an input field or, if `expr` is set, of the column that it computes.
    pub(crate) name: String,
    pub(crate) expr: Option<Expr>,
}

/// Whether this Doris release plans loads with its new planner (Nereids).
pub(crate) fn new_planner(release: Release) -> bool {
    release >= Release::V4_0
}

/// Reads the header.
pub(crate) fn columns(release: Release, header: &str) -> Result<Vec<ColumnMapping>, Refusal> {
    if new_planner(release) {
        return of_new_planner(header);
    }
    let read = of_old_planner(header)?;
    // Doris 3.1 may use either planner. In the new one, a quoted name with a dot matches no column.
    match read.iter().find(|d| release == Release::V3_1 && d.name.contains('.')) {
        Some(described) => Err(Refusal::open(format!("know what 3.1 makes of `{}` in columns", described.name))),
        None => Ok(read),
    }
}

/// The new planner parses the header as a select list.
fn of_new_planner(header: &str) -> Result<Vec<ColumnMapping>, Refusal> {
    let mut parser = Parser::new(header, true);
    let mut read = Vec::new();
    loop {
        let expr = parser.expression(0).map_err(|_| {
            let at = parser.tokens.get(parser.at).map_or_else(|| header.chars().count(), |(at, _)| *at);
            Refusal::thrown(format!(
                "SyntaxParseException: the simulator does not list what may stand in columns (line 1, pos {})",
                at + "SELECT ".len()
            ))
        })?;
        // Aliases are ignored.
        parser.eat_word("AS");
        parser.name();
        read.push(described(expr)?);
        if !parser.eat(",") {
            break;
        }
    }
    if parser.eat(";") && parser.peek().is_none() || parser.peek().is_none() {
        return Ok(read);
    }
    let (at, token) = &parser.tokens[parser.at];
    let shown = match token {
        Token::Word(text) | Token::Number(text) => text.clone(),
        Token::Symbol(symbol) => (*symbol).to_owned(),
        Token::Stray(c) => c.to_string(),
        Token::Quoted(text) => format!("`{text}`"),
        Token::Text(text) => format!("'{text}'"),
    };
    let extraneous = parser.at > 0 && parser.tokens[parser.at - 1].1 == Token::Symbol(";");
    let what = if extraneous { "extraneous" } else { "mismatched" };
    let at = at + "SELECT ".len();
    Err(Refusal::thrown(format!(
        "SyntaxParseException: \n{what} input '{shown}' expecting {{<EOF>, ';'}}(line 1, pos {at})\n"
    )))
}

/// A bare name is a source field. Any binary operator, not only `=`, makes a column mapping.
fn described(expr: Expr) -> Result<ColumnMapping, Refusal> {
    // The FE's format string for "is unsupported" is broken, and throws.
    let unsupported = Refusal::thrown("UnknownFormatConversionException: Conversion = 'i'");
    match expr {
        Expr::Slot(name) => Ok(ColumnMapping { name, expr: None }),
        Expr::Binary(Op::Compare { .. } | Op::Same | Op::Calculate(_), left, right) => match *left {
            Expr::Slot(name) => Ok(ColumnMapping { name, expr: Some(*right) }),
            _ => Err(unsupported),
        },
        _ => Err(unsupported),
    }
}

/// The old planner reads `COLUMNS (…)`: names, and names with `=` and an expression.
fn of_old_planner(header: &str) -> Result<Vec<ColumnMapping>, Refusal> {
    let mut parser = Parser::new(header, false);
    let wrong = |parser: &Parser, expected: &str| {
        let Some((at, token)) = parser.tokens.get(parser.at) else {
            return Refusal::front_end(shown(header, header.chars().count(), Some((")", expected))));
        };
        let mut expected = expected.to_owned();
        let encountered = match token {
            Token::Word(word) if is_reserved(word, false) => {
                let word = word.to_ascii_uppercase();
                if expected == "IDENTIFIER" {
                    expected = format!("{word} is keyword, maybe `{word}`");
                }
                word
            }
            Token::Word(_) | Token::Quoted(_) => "IDENTIFIER".into(),
            Token::Number(number) if number.contains('.') => "DECIMAL LITERAL".into(),
            Token::Number(_) => "INTEGER LITERAL".into(),
            Token::Text(_) => "STRING LITERAL".into(),
            Token::Symbol(",") => "COMMA".into(),
            Token::Symbol(symbol) => (*symbol).to_owned(),
            Token::Stray('"' | '\'') => return Refusal::front_end(shown(header, *at, None)),
            Token::Stray(_) => return Refusal::open("list what may stand in columns"),
        };
        Refusal::front_end(shown(header, *at, Some((&encountered, &expected))))
    };
    let mut read = Vec::new();
    loop {
        let inner = !read.is_empty() && parser.eat("(");
        let Some(name) = parser.name() else { return Err(wrong(&parser, "IDENTIFIER")) };
        let expr = match parser.eat("=") {
            true => Some(parser.expression(0).map_err(|_| Refusal::open("list what may stand in columns"))?),
            false => None,
        };
        if inner && !parser.eat(")") {
            return Err(wrong(&parser, ")"));
        }
        read.push(ColumnMapping { name, expr });
        if parser.peek().is_none() {
            return Ok(read);
        }
        if !parser.eat(",") {
            return Err(wrong(&parser, "COMMA"));
        }
    }
}

/// Formats the old planner's syntax error at character `at`. `met` has the found and expected tokens; `None` means an
/// unterminated string.
fn shown(header: &str, at: usize, met: Option<(&str, &str)>) -> String {
    let line: Vec<char> = format!("COLUMNS ({header})").chars().collect();
    let text = |chars: &[char]| chars.iter().collect::<String>();
    let at = (at + "COLUMNS (".len() + 1).min(line.len());
    let (excerpt, caret) = if line.len() <= 60 {
        (text(&line), at)
    } else {
        // The excerpt has 27 characters on each side.
        let left = if at > 30 { format!("...{}", text(&line[at - 27..at])) } else { text(&line[..at]) };
        let right = if line.len() - at > 30 { format!("{}...", text(&line[at..at + 27])) } else { text(&line[at..]) };
        let caret = left.chars().count();
        (left + &right, caret)
    };
    let spaces = " ".repeat(caret - 1);
    match met {
        None => format!("Unmatched string literal in line 1:\n{excerpt}\n{spaces}^\n"),
        Some((met, expected)) => {
            format!("Syntax error in line 1:\n{excerpt}\n{spaces}^\nEncountered: {met}\nExpected: {expected}\n")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(release: Release, header: &str) -> Result<String, String> {
        let part = |d: ColumnMapping| d.name + if d.expr.is_some() { "=" } else { "" };
        let read = columns(release, header);
        read.map(|all| all.into_iter().map(part).collect::<Vec<_>>().join(" ")).map_err(|r| r.text)
    }

    /// Each case has a header, and its results in 3.0 and 4.0.
    #[test]
    fn both_planners_read_names() {
        let syntax = |excerpt: &str, spaces: usize, met: &str, expected: &str| {
            let caret = " ".repeat(spaces);
            Err(format!("Syntax error in line 1:\n{excerpt}\n{caret}^\nEncountered: {met}\nExpected: {expected}\n"))
        };
        let ok = |text: &str| Ok(text.to_owned());
        let junk = |c: &str, at: u32| {
            Err(format!("SyntaxParseException: \nmismatched input '{c}' expecting {{<EOF>, ';'}}(line 1, pos {at})\n"))
        };
        let format = || Err("UnknownFormatConversionException: Conversion = 'i'".to_owned());
        for (header, old, new) in [
            ("`id`,`a`.`b`,v", syntax("COLUMNS (`id`,`a`.`b`,v)", 17, ".", "COMMA"), ok("id a.b v")),
            ("`id`,`a.b`", ok("id a.b"), ok("id `a.b`")),
            ("id, größe , `x=y`=`t`", ok("id größe x=y="), ok("id größe x=y=")),
            ("id,a b", syntax("COLUMNS (id,a b)", 14, "IDENTIFIER", "COMMA"), ok("id a")),
            ("id,a-b", syntax("COLUMNS (id,a-b)", 13, "-", "COMMA"), ok("id a=")),
            ("id,12", syntax("COLUMNS (id,12)", 12, "INTEGER LITERAL", "IDENTIFIER"), format()),
            ("id,@at", syntax("COLUMNS (id,@at)", 12, "@", "IDENTIFIER"), format()),
            ("id,ti`ck", Err("the simulator does not list what may stand in columns".into()), junk("`", 12)),
            (
                "id,q\"q,v",
                Err("Unmatched string literal in line 1:\nCOLUMNS (id,q\"q,v)\n             ^\n".into()),
                junk("\"", 11),
            ),
            ("id,(p)", ok("id p"), ok("id p")),
        ] {
            assert_eq!(read(Release::V3_0, header), old, "{header}");
            assert_eq!(read(Release::V4_0, header), new, "{header}");
        }
        let reserved = read(Release::V3_0, "id,select,v");
        assert_eq!(reserved, syntax("COLUMNS (id,select,v)", 12, "SELECT", "SELECT is keyword, maybe `SELECT`"));
        assert!(read(Release::V4_0, "id,select,v").unwrap_err().contains("the simulator does not"));
        assert!(read(Release::V3_1, "`a.b`").unwrap_err().starts_with("the simulator does not know"));
        let long = read(Release::V2_1, &format!("{},a b,{}", "x".repeat(40), "y".repeat(40)));
        let excerpt = format!("...{},a b,{}...", "x".repeat(23), "y".repeat(26));
        assert_eq!(long, syntax(&excerpt, 29, "IDENTIFIER", "COMMA"));
    }
}
