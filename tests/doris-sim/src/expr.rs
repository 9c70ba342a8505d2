//! Expressions in the load headers `columns`, `where` and `delete`. They are parsed as the FE does, but only conditions
//! and constants are evaluated.

use super::refusal::Refusal;
use super::reserved::is_reserved;
use std::borrow::Cow;
use std::cmp::Ordering;

/// An expression over source fields: by name, or by index once they are bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expr<S = String> {
    Slot(S),
    Text(String),
    Number(String),
    Bool(bool),
    Null,
    Binary(Op, Box<Self>, Box<Self>),
    Not(Box<Self>),
    /// `IS NULL` if the flag is true, otherwise `IS NOT NULL`.
    IsNull(Box<Self>, bool),
    /// An expression that the simulator parses but cannot evaluate.
    Other(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Or,
    And,
    /// `<=>`
    Same,
    /// A comparison, defined by the orderings for which it is true.
    Compare {
        less: bool,
        equal: bool,
        greater: bool,
    },
    /// An arithmetic operator.
    Calculate(&'static str),
}

impl Op {
    fn of(symbol: &str) -> Option<(u8, Self)> {
        let compare = |less, equal, greater| Some((5, Self::Compare { less, equal, greater }));
        match symbol {
            "OR" => Some((1, Self::Or)),
            "AND" => Some((3, Self::And)),
            "<=>" => Some((5, Self::Same)),
            "=" | "==" => compare(false, true, false),
            "!=" | "<>" => compare(true, false, true),
            "<" => compare(true, false, false),
            "<=" => compare(true, true, false),
            ">" => compare(false, false, true),
            ">=" => compare(false, true, true),
            "|" => Some((6, Self::Calculate("|"))),
            "^" => Some((7, Self::Calculate("^"))),
            "&" => Some((8, Self::Calculate("&"))),
            "+" => Some((9, Self::Calculate("+"))),
            "-" => Some((9, Self::Calculate("-"))),
            "*" => Some((10, Self::Calculate("*"))),
            "/" => Some((10, Self::Calculate("/"))),
            "%" => Some((10, Self::Calculate("%"))),
            "DIV" => Some((10, Self::Calculate("DIV"))),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    /// An unquoted word.
    Word(String),
    /// An identifier in backticks.
    Quoted(String),
    Text(String),
    Number(String),
    Symbol(&'static str),
    /// A character that starts no token.
    Stray(char),
}

const SYMBOLS: &[&str] = &[
    "<=>", "<=", ">=", "!=", "<>", "==", "@@", ",", "=", "<", ">", "(", ")", ".", "+", "-", "*", "/", "%", "|", "&",
    "^", "~", "!", "@", ";",
];

/// Splits a text into tokens, each with its character offset.
pub(crate) fn tokens(text: &str) -> Vec<(usize, Token)> {
    let chars: Vec<char> = text.chars().collect();
    let mut out = Vec::new();
    let mut at = 0;
    while let Some(&c) = chars.get(at) {
        if c.is_whitespace() {
            at += 1;
            continue;
        }
        let (token, end) = token(&chars, at);
        out.push((at, token));
        at = end;
    }
    out
}

fn token(chars: &[char], at: usize) -> (Token, usize) {
    let c = chars[at];
    if matches!(c, '`' | '\'' | '"') {
        return match quoted(chars, at) {
            Some((text, end)) if c == '`' => (Token::Quoted(text), end),
            Some((text, end)) => (Token::Text(text), end),
            None => (Token::Stray(c), at + 1),
        };
    }
    let of_word = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii();
    if of_word(&c) {
        let mut end = at + chars[at..].iter().take_while(|c| of_word(c)).count();
        let digits = |range: &[char]| range.iter().all(char::is_ascii_digit);
        if !digits(&chars[at..end]) {
            return (Token::Word(chars[at..end].iter().collect()), end);
        }
        if chars.get(end) == Some(&'.') {
            end += 1 + chars[end + 1..].iter().take_while(|c| c.is_ascii_digit()).count();
        }
        return (Token::Number(chars[at..end].iter().collect()), end);
    }
    let begins = |symbol: &&&str| symbol.chars().enumerate().all(|(i, s)| chars.get(at + i) == Some(&s));
    match SYMBOLS.iter().find(begins) {
        Some(symbol) => (Token::Symbol(symbol), at + symbol.len()),
        None => (Token::Stray(c), at + 1),
    }
}

/// Returns a quoted token's content and end. Quotes are escaped by doubling, and in strings also by a backslash.
fn quoted(chars: &[char], start: usize) -> Option<(String, usize)> {
    let quote = chars[start];
    let mut text = String::new();
    let mut at = start + 1;
    loop {
        match *chars.get(at)? {
            c if c == quote && chars.get(at + 1) == Some(&quote) => {
                text.push(quote);
                at += 2;
            }
            c if c == quote => return Some((text, at + 1)),
            '\\' if quote != '`' => {
                let c = *chars.get(at + 1)?;
                text.push(match c {
                    'n' => '\n',
                    't' => '\t',
                    'r' => '\r',
                    '0' => '\0',
                    c => c,
                });
                at += 2;
            }
            c => {
                text.push(c);
                at += 1;
            }
        }
    }
}

/// The parse error for a missing operand.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoOperand;

/// Reads expressions from tokens.
pub(crate) struct Parser {
    pub(crate) tokens: Vec<(usize, Token)>,
    pub(crate) at: usize,
    /// Whether to use the reserved words and naming rules of Doris' new planner (Nereids).
    pub(crate) new_planner: bool,
}

impl Parser {
    pub(crate) fn new(text: &str, new_planner: bool) -> Self {
        Self { tokens: tokens(text), at: 0, new_planner }
    }

    pub(crate) fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.at).map(|(_, token)| token)
    }

    /// Takes the next token if it is this symbol.
    pub(crate) fn eat(&mut self, symbol: &str) -> bool {
        let is = matches!(self.peek(), Some(Token::Symbol(s)) if *s == symbol);
        self.at += usize::from(is);
        is
    }

    /// Takes the next token if it is this word.
    pub(crate) fn eat_word(&mut self, word: &str) -> bool {
        let is = matches!(self.peek(), Some(Token::Word(w)) if w.eq_ignore_ascii_case(word));
        self.at += usize::from(is);
        is
    }

    /// The next token as a name.
    pub(crate) fn name(&mut self) -> Option<String> {
        let name = match self.peek()? {
            Token::Quoted(name) => name.clone(),
            Token::Word(word) if !is_reserved(word, self.new_planner) => word.clone(),
            _ => return None,
        };
        self.at += 1;
        Some(name)
    }

    /// Parses an expression whose operators have a precedence of at least `level`.
    pub(crate) fn expression(&mut self, level: u8) -> Result<Expr, NoOperand> {
        let mut left = if self.eat_word("NOT") || self.eat("!") {
            Expr::Not(Box::new(self.expression(4)?))
        } else {
            self.operand()?
        };
        loop {
            if level <= 5 && self.predicate(&mut left)? {
                continue;
            }
            let symbol = match self.peek() {
                Some(Token::Symbol(symbol)) => (*symbol).to_owned(),
                Some(Token::Word(word)) => word.to_ascii_uppercase(),
                _ => return Ok(left),
            };
            let Some((binds, op)) = Op::of(&symbol).filter(|(binds, _)| *binds >= level) else { return Ok(left) };
            self.at += 1;
            left = Expr::Binary(op, Box::new(left), Box::new(self.expression(binds + 1)?));
        }
    }

    /// Parses a postfix predicate such as IS NULL or LIKE. Returns whether there was one.
    fn predicate(&mut self, left: &mut Expr) -> Result<bool, NoOperand> {
        if self.eat_word("IS") {
            let not = self.eat_word("NOT");
            let what = std::mem::replace(left, Expr::Null);
            *left = if self.eat_word("NULL") {
                Expr::IsNull(Box::new(what), !not)
            } else {
                self.at += 1;
                Expr::Other("IS".into())
            };
            return Ok(true);
        }
        let start = self.at;
        self.eat_word("NOT");
        for word in ["LIKE", "REGEXP", "RLIKE", "IN", "BETWEEN"] {
            if self.eat_word(word) {
                if word == "IN" {
                    self.skip_brackets();
                } else {
                    self.expression(6)?;
                }
                if word == "BETWEEN" && self.eat_word("AND") {
                    self.expression(6)?;
                }
                *left = Expr::Other(word.into());
                return Ok(true);
            }
        }
        self.at = start;
        Ok(false)
    }

    fn operand(&mut self) -> Result<Expr, NoOperand> {
        let token = self.peek().cloned().ok_or(NoOperand)?;
        let called = matches!(self.tokens.get(self.at + 1), Some((_, Token::Symbol("("))));
        self.at += 1;
        let expr = match token {
            Token::Text(text) => Expr::Text(text),
            Token::Number(number) => Expr::Number(number),
            Token::Symbol("(") => {
                let inner = self.expression(0)?;
                if !self.eat(")") {
                    return Err(NoOperand);
                }
                inner
            }
            Token::Symbol("+") => self.operand()?,
            Token::Symbol("-") => match self.operand()? {
                Expr::Number(number) => Expr::Number(format!("-{number}")),
                _ => Expr::Other("-".into()),
            },
            Token::Symbol(sign @ ("@" | "@@")) => Expr::Other(format!("{sign}{}", self.name().ok_or(NoOperand)?)),
            Token::Word(word) if called => {
                self.skip_brackets();
                Expr::Other(word)
            }
            Token::Word(word) if word.eq_ignore_ascii_case("null") => Expr::Null,
            Token::Word(word) if word.eq_ignore_ascii_case("true") => Expr::Bool(true),
            Token::Word(word) if word.eq_ignore_ascii_case("false") => Expr::Bool(false),
            Token::Word(word) if word.eq_ignore_ascii_case("case") => {
                while self.at < self.tokens.len() && !self.eat_word("END") {
                    self.at += 1;
                }
                Expr::Other(word)
            }
            Token::Word(_) | Token::Quoted(_) => {
                self.at -= 1;
                Expr::Slot(self.slot().ok_or(NoOperand)?)
            }
            Token::Symbol(_) | Token::Stray(_) => {
                self.at -= 1;
                return Err(NoOperand);
            }
        };
        Ok(expr)
    }

    /// Parses a possibly qualified name. The new planner joins its parts with dots, and quotes any part that contains a
    /// dot.
    fn slot(&mut self) -> Option<String> {
        let part = |name: String| if name.contains('.') { format!("`{name}`") } else { name };
        let first = self.name()?;
        if !self.new_planner {
            return Some(first);
        }
        let mut name = part(first);
        while self.eat(".") {
            name.push('.');
            name.push_str(&part(self.name()?));
        }
        Some(name)
    }

    fn skip_brackets(&mut self) {
        let mut open = 0;
        while let Some(token) = self.peek() {
            open += match token {
                Token::Symbol("(") => 1,
                Token::Symbol(")") => -1,
                _ => 0,
            };
            self.at += 1;
            if open <= 0 {
                return;
            }
        }
    }
}

impl Expr {
    /// Resolves names with `slot`. Fails if the simulator cannot evaluate the expression.
    pub(crate) fn bind<S: Clone>(&self, slot: &impl Fn(&str) -> Result<Expr<S>, Refusal>) -> Result<Expr<S>, Refusal> {
        let boxed = |expr: &Self| expr.bind(slot).map(Box::new);
        Ok(match self {
            Self::Slot(name) => slot(name)?,
            Self::Text(text) => Expr::Text(text.clone()),
            Self::Number(number) => Expr::Number(number.clone()),
            Self::Bool(value) => Expr::Bool(*value),
            Self::Null => Expr::Null,
            Self::Binary(Op::Calculate(op), ..) => return Err(Refusal::open(format!("calculate {op}"))),
            Self::Binary(op, left, right) => Expr::Binary(*op, boxed(left)?, boxed(right)?),
            Self::Not(inner) => Expr::Not(boxed(inner)?),
            Self::IsNull(inner, is) => Expr::IsNull(boxed(inner)?, *is),
            Self::Other(what) => return Err(Refusal::open(format!("evaluate {what}"))),
        })
    }

    /// Whether the expression uses no source field.
    pub(crate) fn is_constant(&self) -> bool {
        match self {
            Self::Slot(_) => false,
            Self::Binary(_, left, right) => left.is_constant() && right.is_constant(),
            Self::Not(inner) | Self::IsNull(inner, _) => inner.is_constant(),
            _ => true,
        }
    }
}

impl Expr<usize> {
    /// Evaluates the expression for a row. `field` returns the row's source fields by index.
    pub(crate) fn value<'a>(&'a self, field: &impl Fn(usize) -> Option<&'a [u8]>) -> Option<Cow<'a, [u8]>> {
        let text = |text: &'a str| Some(Cow::Borrowed(text.as_bytes()));
        let of = |truth: Option<bool>| truth.and_then(|t| text(if t { "1" } else { "0" }));
        match self {
            Self::Slot(i) => field(*i).map(Cow::Borrowed),
            Self::Text(t) | Self::Number(t) => text(t),
            Self::Bool(truth) => of(Some(*truth)),
            Self::Null | Self::Other(_) => None,
            _ => of(self.holds(field)),
        }
    }

    /// Evaluates the expression as a condition; `None` is NULL.
    pub(crate) fn holds<'a>(&'a self, field: &impl Fn(usize) -> Option<&'a [u8]>) -> Option<bool> {
        match self {
            Self::Binary(op @ (Op::Or | Op::And), left, right) => {
                let decides = *op == Op::Or;
                match (left.holds(field), right.holds(field)) {
                    (Some(l), _) if l == decides => Some(decides),
                    (_, Some(r)) if r == decides => Some(decides),
                    (Some(_), Some(_)) => Some(!decides),
                    _ => None,
                }
            }
            Self::Binary(op, left, right) => {
                let numbers = matches!(**left, Self::Number(_)) || matches!(**right, Self::Number(_));
                let (left, right) = (left.value(field), right.value(field));
                match (op, left, right) {
                    (Op::Same, None, None) => Some(true),
                    (Op::Same, None, _) | (Op::Same, _, None) => Some(false),
                    (_, Some(left), Some(right)) => {
                        let order = compared(&left, &right, numbers)?;
                        Some(match op {
                            Op::Compare { less, equal, greater } => match order {
                                Ordering::Less => *less,
                                Ordering::Equal => *equal,
                                Ordering::Greater => *greater,
                            },
                            _ => order == Ordering::Equal,
                        })
                    }
                    _ => None,
                }
            }
            Self::Not(inner) => inner.holds(field).map(|truth| !truth),
            Self::IsNull(inner, is) => Some(inner.value(field).is_none() == *is),
            _ => self.value(field).and_then(|v| std::str::from_utf8(&v).ok()?.parse::<f64>().ok()).map(|n| n != 0.0),
        }
    }
}

fn compared(left: &[u8], right: &[u8], numbers: bool) -> Option<Ordering> {
    if !numbers {
        return Some(left.cmp(right));
    }
    let number = |text: &[u8]| std::str::from_utf8(text).ok()?.trim().parse::<f64>().ok();
    number(left)?.partial_cmp(&number(right)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Expr {
        let mut parser = Parser::new(text, true);
        let expr = parser.expression(0).unwrap();
        assert_eq!(parser.peek(), None, "{text}");
        expr
    }

    #[test]
    fn conditions_hold_as_in_sql() {
        let row = [("a", Some("5")), ("b", Some("x")), ("n", None)];
        let slot = |name: &str| {
            let i = row.iter().position(|(n, _)| *n == name).ok_or_else(|| Refusal::open("know it"))?;
            Ok(Expr::Slot(i))
        };
        for (text, want) in [
            ("a=5", Some(true)),
            ("a > 10", Some(false)),
            ("a = '5' AND b <> 'y'", Some(true)),
            ("n = 1", None),
            ("n <=> NULL", Some(true)),
            ("n IS NULL OR a = 1", Some(true)),
            ("NOT (a = 5)", Some(false)),
            ("n IS NOT NULL", Some(false)),
            ("a = 1 OR n = 1", None),
            ("a = 1 AND n = 1", Some(false)),
            ("a", Some(true)),
        ] {
            let bound = read(text).bind(&slot).unwrap();
            assert_eq!(bound.holds(&|i| row[i].1.map(str::as_bytes)), want, "{text}");
        }
        for text in
            ["a + 1 = 2", "f(a) = 1", "a LIKE 'x%'", "a IN (1, 2)", "a BETWEEN 1 AND 2", "CASE WHEN a THEN 1 END"]
        {
            let refused = read(text).bind(&slot).unwrap_err();
            assert!(refused.text.starts_with("the simulator does not"), "{text}: {}", refused.text);
        }
    }

    #[test]
    fn names_have_parts_and_quotes() {
        for (text, want) in
            [("`a`.`b`", "a.b"), ("`a.b`", "`a.b`"), ("`x``y`", "x`y"), ("größe", "größe"), ("1st", "1st")]
        {
            assert_eq!(read(text), Expr::Slot(want.to_owned()));
        }
        assert_eq!(Parser::new("select", true).expression(0), Err(NoOperand));
    }
}
