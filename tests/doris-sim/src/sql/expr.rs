//! Parses SQL expressions.

use super::ddl::{WrittenType, written_type};
use super::lex::Token;
use super::parse::Parser;
use super::query::{Select, select};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expr {
    Null,
    Bool(bool),
    Text(String),
    /// A numeric literal without a sign.
    Number(String),
    /// `@@name`
    Variable(String),
    /// A column reference: its name, qualifiers and token index.
    Column {
        name: String,
        of: Vec<String>,
        at: usize,
    },
    /// `*`
    Star,
    /// A function call, with the name in lower case.
    Call(String, Vec<Self>),
    Cast(Box<Self>, WrittenType),
    /// A comparison, AND, OR or arithmetic.
    Binary(&'static str, Box<Self>, Box<Self>),
    Not(Box<Self>),
    Negative(Box<Self>),
    IsNull(Box<Self>),
    In(Box<Self>, Vec<Self>),
    /// `IN` with a subquery that refers to no outer column.
    InSelect(Box<Self>, Box<Select>),
    Like(Box<Self>, Box<Self>),
}

/// Operators by how strongly they bind, the weakest first.
const OPERATORS: [&[&str]; 5] =
    [&["OR"], &["AND"], &["<=", ">=", "<>", "!=", "=", "<", ">"], &["+", "-"], &["*", "/", "%", "DIV"]];

impl Expr {
    /// Appends the referenced columns to `out`, without duplicates.
    pub(super) fn columns<'a>(&'a self, out: &mut Vec<&'a str>) {
        match self {
            Self::Null | Self::Bool(_) | Self::Text(_) | Self::Number(_) | Self::Variable(_) | Self::Star => {}
            Self::Column { name, .. } => {
                if !out.iter().any(|other| other.eq_ignore_ascii_case(name)) {
                    out.push(name);
                }
            }
            Self::Call(_, list) => list.iter().for_each(|e| e.columns(out)),
            Self::Cast(inner, _) | Self::Not(inner) | Self::Negative(inner) | Self::IsNull(inner) => inner.columns(out),
            Self::InSelect(inner, _) => inner.columns(out),
            Self::In(inner, list) => {
                inner.columns(out);
                list.iter().for_each(|e| e.columns(out));
            }
            Self::Binary(_, a, b) | Self::Like(a, b) => {
                a.columns(out);
                b.columns(out);
            }
        }
    }

    fn not(self, really: bool) -> Self {
        if really { Self::Not(Box::new(self)) } else { self }
    }
}

/// Parses an expression.
pub(super) fn expression(p: &mut Parser) -> Result<Expr, String> {
    level(p, 0)
}

fn level(p: &mut Parser, strength: usize) -> Result<Expr, String> {
    let Some(operators) = OPERATORS.get(strength) else { return unary(p) };
    if strength == 2 && p.word("NOT") {
        return level(p, strength).map(|e| e.not(true));
    }
    let mut left = level(p, strength + 1)?;
    loop {
        if strength == 2
            && let Some(tested) = test(p, &left)?
        {
            left = tested;
            continue;
        }
        let operator =
            operators.iter().find(|op| if strength < 2 || **op == "DIV" { p.word(op) } else { p.symbol(op) });
        let Some(operator) = operator else { return Ok(left) };
        let right = level(p, strength + 1)?;
        left = Expr::Binary(operator, Box::new(left), Box::new(right));
    }
}

/// IS NULL, IN, BETWEEN and LIKE.
fn test(p: &mut Parser, left: &Expr) -> Result<Option<Expr>, String> {
    let of = || Box::new(left.clone());
    if p.word("IS") {
        let not = p.word("NOT");
        p.expect_word("NULL")?;
        return Ok(Some(Expr::IsNull(of()).not(not)));
    }
    let start = p.at;
    let not = p.word("NOT");
    let tested = if p.word("IN") {
        p.expect_symbol("(")?;
        if p.word("SELECT") {
            let subquery = select(p)?;
            p.expect_symbol(")")?;
            return Ok(Some(Expr::InSelect(of(), Box::new(subquery)).not(not)));
        }
        let mut values = vec![expression(p)?];
        while p.symbol(",") {
            values.push(expression(p)?);
        }
        p.expect_symbol(")")?;
        Expr::In(of(), values)
    } else if p.word("BETWEEN") {
        let low = level(p, 3)?;
        p.expect_word("AND")?;
        let high = level(p, 3)?;
        let at_least = Expr::Binary(">=", of(), Box::new(low));
        Expr::Binary("AND", Box::new(at_least), Box::new(Expr::Binary("<=", of(), Box::new(high))))
    } else if p.word("REGEXP") {
        Expr::Call("regexp".into(), vec![*of(), level(p, 3)?])
    } else if p.word("LIKE") {
        Expr::Like(of(), Box::new(level(p, 3)?))
    } else {
        p.at = start;
        return Ok(None);
    };
    Ok(Some(tested.not(not)))
}

fn unary(p: &mut Parser) -> Result<Expr, String> {
    if p.symbol("-") {
        return Ok(Expr::Negative(Box::new(unary(p)?)));
    }
    let _ = p.symbol("+");
    if p.symbol("(") {
        if p.word("SELECT") {
            return Err("the simulator does not know a SELECT in the place of a value".into());
        }
        let inner = expression(p)?;
        p.expect_symbol(")")?;
        return Ok(inner);
    }
    if p.symbol("*") {
        return Ok(Expr::Star);
    }
    let at = p.at;
    let called = matches!(p.tokens.get(at + 1), Some(Token::Symbol("(")));
    match p.peek().cloned() {
        Some(Token::Variable(name)) => {
            p.at += 1;
            Ok(Expr::Variable(name))
        }
        Some(Token::Text(text)) => {
            p.at += 1;
            Ok(Expr::Text(text))
        }
        Some(Token::Number(number)) => {
            p.at += 1;
            Ok(Expr::Number(number))
        }
        Some(Token::Word(word)) if called => {
            p.at += 2;
            call(p, &word.to_ascii_lowercase())
        }
        Some(Token::Word(word)) => match word.to_ascii_uppercase().as_str() {
            "NULL" | "TRUE" | "FALSE" => {
                p.at += 1;
                Ok(if word.eq_ignore_ascii_case("null") {
                    Expr::Null
                } else {
                    Expr::Bool(word.eq_ignore_ascii_case("true"))
                })
            }
            "CASE" | "INTERVAL" | "EXISTS" => Err(format!("the simulator does not know {word} in expressions")),
            _ => column(p),
        },
        Some(Token::Quoted(_)) => column(p),
        _ => p.fail("an expression"),
    }
}

/// `column`, `table.column` or `database.table.column`.
fn column(p: &mut Parser) -> Result<Expr, String> {
    let at = p.at;
    let (mut name, mut of) = (p.name()?, Vec::new());
    while p.symbol(".") {
        if p.symbol("*") {
            return Ok(Expr::Star);
        }
        of.push(std::mem::replace(&mut name, p.name()?));
    }
    Ok(Expr::Column { name, of, at })
}

fn call(p: &mut Parser, name: &str) -> Result<Expr, String> {
    if name == "cast" {
        let inner = expression(p)?;
        p.expect_word("AS")?;
        let ty = written_type(p)?;
        p.expect_symbol(")")?;
        return Ok(Expr::Cast(Box::new(inner), ty));
    }
    if p.word("DISTINCT") {
        return Err("the simulator does not know DISTINCT".into());
    }
    let mut arguments = Vec::new();
    while !p.symbol(")") {
        if !arguments.is_empty() {
            p.expect_symbol(",")?;
        }
        arguments.push(expression(p)?);
    }
    if p.word("OVER") {
        return Err("the simulator does not know window functions".into());
    }
    Ok(Expr::Call(name.to_owned(), arguments))
}
