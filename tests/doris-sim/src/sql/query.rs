//! Parses SELECT.

use super::expr::{Expr, expression};
use super::lex::Token;
use super::parse::{Name, Parser};

/// A SELECT.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Select {
    pub(super) items: Vec<SelectItem>,
    pub(super) from: From,
    /// The table's alias or name.
    pub(super) called: String,
    /// Conditions joined by AND.
    pub(super) filter: Vec<Expr>,
    pub(super) group: Vec<Expr>,
    /// Sort expressions, each with true for DESC.
    pub(super) order: Vec<(Expr, bool)>,
    pub(super) offset: usize,
    pub(super) limit: Option<usize>,
    /// The line and column of each token.
    pub(super) places: Vec<(u32, u32)>,
}

/// An item of the select list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SelectItem {
    pub(super) expr: Expr,
    /// The alias.
    pub(super) name: Option<String>,
    /// The source text.
    pub(super) text: String,
}

/// The FROM clause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum From {
    #[default]
    Nothing,
    /// A table, with its name's token index and whether the query uses time travel.
    Table {
        name: Name,
        at: usize,
        version: bool,
    },
    Select(Box<Select>),
    /// `numbers("number" = "n")`
    Numbers(u64),
}

impl Select {
    /// Builds `SELECT * FROM name WHERE filter`.
    pub(crate) fn rows(name: Name, filter: Vec<Expr>) -> Self {
        let items = vec![SelectItem { expr: Expr::Star, name: None, text: String::new() }];
        Self { items, from: From::Table { name, at: 0, version: false }, filter, ..Self::default() }
    }

    /// The distinct columns that the query references. For `SELECT *`, the list contains only `*` entries.
    pub(super) fn columns(&self) -> Vec<&str> {
        let mut columns = Vec::new();
        let items = self.items.iter().map(|item| &item.expr);
        for expr in items.chain(&self.filter).chain(&self.group).chain(self.order.iter().map(|(by, _)| by)) {
            if *expr == Expr::Star {
                return vec!["*", "*"];
            }
            expr.columns(&mut columns);
        }
        columns
    }
}

/// Parses the rest of a SELECT.
pub(super) fn select(p: &mut Parser) -> Result<Select, String> {
    let mut s =
        Select { places: p.places.iter().map(|place| (place.line, place.column)).collect(), ..Select::default() };
    loop {
        let start = p.at;
        let expr = expression(p)?;
        let text = p.written(start);
        let named = p.word("AS");
        let after = ["FROM", "WHERE", "GROUP", "ORDER", "LIMIT"];
        let bare = matches!(p.peek(), Some(Token::Word(w)) if !after.iter().any(|a| w.eq_ignore_ascii_case(a)));
        let name = match p.peek() {
            Some(Token::Text(_)) if named => Some(p.text()?),
            Some(Token::Quoted(_)) => Some(p.name()?),
            _ if named || bare => Some(p.name()?),
            _ => None,
        };
        s.items.push(SelectItem { expr, name, text });
        if !p.symbol(",") {
            break;
        }
    }
    if p.word("FROM") {
        from(p, &mut s)?;
    }
    if p.word("WHERE") {
        s.filter.push(expression(p)?);
    }
    if p.words("GROUP BY") {
        s.group.push(expression(p)?);
        while p.symbol(",") {
            s.group.push(expression(p)?);
        }
    }
    if p.words("ORDER BY") {
        loop {
            let by = expression(p)?;
            let descending = p.word("DESC");
            let _ = descending || p.word("ASC");
            s.order.push((by, descending));
            if !p.symbol(",") {
                break;
            }
        }
    }
    if p.word("LIMIT") {
        let first = p.uint()?;
        if p.symbol(",") {
            (s.offset, s.limit) = (first, Some(p.uint()?));
        } else {
            s.limit = Some(first);
            if p.word("OFFSET") {
                s.offset = p.uint()?;
            }
        }
    }
    Ok(s)
}

fn from(p: &mut Parser, s: &mut Select) -> Result<(), String> {
    if p.symbol("(") {
        p.expect_word("SELECT")?;
        s.from = From::Select(Box::new(select(p)?));
        p.expect_symbol(")")?;
    } else if matches!(p.tokens.get(p.at + 1), Some(Token::Symbol("("))) {
        let name = p.name()?;
        if !name.eq_ignore_ascii_case("numbers") {
            return Err(format!("the simulator does not know the table {name}()"));
        }
        let properties = super::ddl::properties(p)?;
        let count = properties.iter().find(|(key, _)| key == "number").and_then(|(_, value)| value.parse().ok());
        s.from = From::Numbers(count.ok_or("the simulator does not know numbers() without a number")?);
    } else {
        let at = p.at;
        let name = p.table_name()?;
        let version = p.words("FOR VERSION AS OF") || p.words("FOR TIME AS OF");
        if version {
            let _ = p.literal()?;
        }
        s.called.clone_from(&name.table);
        s.from = From::Table { name, at, version };
    }
    let after = ["WHERE", "GROUP", "ORDER", "LIMIT", "JOIN", "INNER", "LEFT", "RIGHT", "CROSS", "UNION", "HAVING"];
    let called = match p.peek() {
        Some(Token::Word(word)) => !after.iter().any(|a| word.eq_ignore_ascii_case(a)),
        Some(Token::Quoted(_)) => true,
        _ => false,
    };
    if p.word("AS") || called {
        s.called = p.name()?;
    }
    Ok(())
}
