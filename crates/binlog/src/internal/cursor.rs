//! A cursor over the tokens of a statement. It is cheap to clone, so parsers look ahead with a clone.

use super::token::{Token, Tokens};

/// A table name as written in a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    pub database: Option<String>,
    pub table: String,
}

#[derive(Clone, Debug)]
pub struct Cursor<'a> {
    tokens: Tokens<'a>,
    next: Option<Token<'a>>,
}

impl<'a> Cursor<'a> {
    pub fn new(mut tokens: Tokens<'a>) -> Self {
        let next = tokens.next();
        Self { tokens, next }
    }

    #[allow(clippy::should_implement_trait, reason = "the methods of Iterator would hide `take` and `all`")]
    pub fn next(&mut self) -> Option<Token<'a>> {
        let next = self.tokens.next();
        core::mem::replace(&mut self.next, next)
    }

    pub const fn peek(&self) -> Option<&Token<'a>> {
        self.next.as_ref()
    }

    pub fn is(&self, word: &str) -> bool {
        self.peek().is_some_and(|t| t.is_word(word))
    }

    /// Whether the next token is written in hexadecimal digits.
    pub const fn is_hexadecimal(&self) -> bool {
        self.tokens.hexadecimal
    }

    pub fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    pub fn is_symbol(&self, symbol: u8) -> bool {
        self.peek().is_some_and(|t| t.is_symbol(symbol))
    }

    /// Takes the next token if it is this word.
    pub fn take(&mut self, word: &str) -> bool {
        let is = self.is(word);
        if is {
            self.next();
        }
        is
    }

    /// Takes the next token if it is one of these words.
    pub fn take_any(&mut self, words: &[&str]) -> bool {
        words.iter().any(|word| self.take(word))
    }

    pub fn take_symbol(&mut self, symbol: u8) -> bool {
        let is = self.is_symbol(symbol);
        if is {
            self.next();
        }
        is
    }

    /// Consumes this sequence of words, or nothing if it does not match in full.
    pub fn take_all(&mut self, words: &[&str]) -> bool {
        let mut ahead = self.clone();
        let all = words.iter().all(|word| ahead.take(word));
        if all {
            *self = ahead;
        }
        all
    }

    /// Consumes this sequence of words; `None` if it does not match.
    pub fn all(&mut self, words: &[&str]) -> Option<()> {
        self.take_all(words).then_some(())
    }

    /// Consumes `IF EXISTS` or `IF NOT EXISTS`. Returns whether it was present.
    pub fn if_exists(&mut self) -> Option<bool> {
        if !self.take("IF") {
            return Some(false);
        }
        self.take("NOT");
        self.all(&["EXISTS"]).map(|()| true)
    }

    /// Skips MariaDB's `WAIT n` or `NOWAIT`.
    pub fn lock_wait(&mut self) {
        if !self.take("NOWAIT") && self.take("WAIT") {
            self.next();
        }
    }

    /// A name: bare, in backticks, or in double quotes where that is allowed.
    pub fn name(&mut self) -> Option<String> {
        let bytes = match self.next()? {
            Token::Word(word) => word.to_vec(),
            Token::Name(name) => name.into_owned(),
            Token::Text(_) | Token::Symbol(_) | Token::Bad => return None,
        };
        String::from_utf8(bytes).ok()
    }

    /// `table`, `db.table` or `.table`.
    pub fn table(&mut self) -> Option<Name> {
        if self.take_symbol(b'.') {
            return Some(Name { database: None, table: self.name()? });
        }
        let first = self.name()?;
        if self.take_symbol(b'.') {
            return Some(Name { database: Some(first), table: self.name()? });
        }
        Some(Name { database: None, table: first })
    }

    /// `a, b, c`
    pub fn tables(&mut self) -> Option<Vec<Name>> {
        let mut tables = vec![self.table()?];
        while self.take_symbol(b',') {
            tables.push(self.table()?);
        }
        Some(tables)
    }

    /// Expects the end of the statement, after optional semicolons.
    pub fn end(&mut self) -> Option<()> {
        while self.take_symbol(b';') {}
        self.peek().is_none().then_some(())
    }

    /// Whether `symbol` follows the next token.
    pub fn then_is_symbol(&self, symbol: u8) -> bool {
        let mut ahead = self.clone();
        ahead.next();
        ahead.is_symbol(symbol)
    }

    /// Skips one token or one parenthesized group.
    pub fn step(&mut self) -> Option<()> {
        if self.is_symbol(b'(') {
            return self.skip_brackets();
        }
        match self.next()? {
            Token::Bad | Token::Symbol(b')') => None,
            _ => Some(()),
        }
    }

    /// Skips a parenthesized group, if one is next.
    pub fn skip_brackets(&mut self) -> Option<()> {
        self.visit_brackets(drop)
    }

    /// Like [`Self::skip_brackets`], but returns the tokens between the outermost brackets.
    pub fn brackets(&mut self) -> Option<Vec<Token<'a>>> {
        let mut tokens = Vec::new();
        self.visit_brackets(|token| tokens.push(token))?;
        Some(tokens)
    }

    fn visit_brackets(&mut self, mut visit: impl FnMut(Token<'a>)) -> Option<()> {
        let mut depth = 0_usize;
        while depth > 0 || self.is_symbol(b'(') {
            let is_first = depth == 0;
            let token = self.next()?;
            match token {
                Token::Symbol(b'(') => depth = depth.saturating_add(1),
                Token::Symbol(b')') => depth = depth.saturating_sub(1),
                Token::Bad => return None,
                _ => {}
            }
            if depth == 0 {
                break;
            }
            if !is_first {
                visit(token);
            }
        }
        Some(())
    }
}

/// Whether this index name denotes the primary key.
pub const fn is_primary(index: &str) -> bool {
    index.eq_ignore_ascii_case("PRIMARY")
}
