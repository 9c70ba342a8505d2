//! The SQL parser. An unsupported statement fails with an error that quotes it.

use super::alter::{self, Alter};
use super::ddl::{Definition, definition};
use super::delegated::{self, Delegated};
use super::expr::{Expr, expression};
use super::lex::{Place, Token, placed};
pub(crate) use super::query::Select;
use super::query::select;
use super::show::{self, Show};
use super::show_transaction::{self, Which};
use super::variables::{self, Assignment};
use super::{Fail, exec, syntax};
use crate::Release;
use crate::reserved::is_reserved;
use crate::table_case::StoredNames;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Statement {
    CreateDatabase { name: String, if_not_exists: bool, properties: Vec<(String, String)> },
    DropDatabase { name: String, if_exists: bool },
    CreateTable(Box<Definition>),
    Begin { label: Option<String> },
    Commit,
    Rollback,
    Insert(Box<Insert>),

    Delete { table: Name, filter: Vec<Condition> },
    Use(String),
    Set(Vec<Assignment>),
    Sync,
    UseComputeGroup,
    Select(Box<Select>),
    Explain(Box<Select>),
    Show(Show),
    ShowTransaction { db: Option<String>, which: Which },
    Alter(Alter),
    Delegated(Delegated),
}

/// A table name. The database defaults to the session's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) db: Option<String>,
    pub(crate) table: String,
}

/// INSERT INTO … SELECT or VALUES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Insert {
    pub(crate) table: Name,
    pub(crate) label: Option<String>,
    /// The column list. Empty means all visible columns.
    pub(crate) columns: Vec<String>,
    pub(crate) rows: Inserted,
}

/// The rows of an INSERT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Inserted {
    Select(Box<Select>),
    /// Literals; None is NULL.
    Values(Vec<Vec<Option<String>>>),
}

/// A condition of a WHERE.
pub(crate) type Condition = Expr;

/// A cursor over tokens.
pub(crate) struct Parser {
    pub(crate) tokens: Vec<Token>,
    pub(crate) at: usize,
    /// Selects the grammar.
    pub(crate) release: Release,
    /// Token positions. Empty for a prepared statement, whose tokens are reassembled.
    pub(super) places: Vec<Place>,
    source: String,
    pub(super) stored: StoredNames,
}

impl Parser {
    /// Tokenizes a statement.
    pub(super) fn new(release: Release, sql: &str) -> Result<Self, Fail> {
        let (tokens, places) = placed(sql).map_err(|e| exec::detail(format!("{e}, in: {}", shown(sql))))?;
        Ok(Self { tokens, at: 0, release, places, source: sql.to_owned(), stored: StoredNames::default() })
    }

    /// A parser for a prepared statement's tokens. Errors quote `shown`.
    pub(super) fn prepared(release: Release, tokens: Vec<Token>, shown: &str) -> Self {
        Self { tokens, at: 0, release, places: Vec::new(), source: shown.to_owned(), stored: StoredNames::default() }
    }

    /// Parses one complete statement, with an optional trailing `;`.
    pub(super) fn parse(&mut self) -> Result<Statement, Fail> {
        let statement = self.statement().and_then(|statement| self.end().map(|()| statement));
        statement.map_err(|e| {
            let e = if e.starts_with('\n') { e } else { format!("{e}, in: {}", shown(&self.source)) };
            syntax::unread(self.release, &e)
        })
    }

    /// Nothing but `;` may follow.
    pub(super) fn end(&mut self) -> Result<(), String> {
        while self.symbol(";") {}
        match self.peek() {
            None => Ok(()),
            Some(t) => Err(format!("the simulator does not know what {t:?} is for there")),
        }
    }

    /// A token's position, formatted for error messages.
    pub(super) fn place(&self, at: usize) -> String {
        let place = self.places.get(at).map(|place| format!("(line {}, pos {})", place.line, place.column));
        place.unwrap_or_default()
    }

    /// The source text from token `start` to the last consumed token.
    pub(super) fn written(&self, start: usize) -> String {
        let end = self.at.checked_sub(1).and_then(|last| self.places.get(last));
        let text = self.places.get(start).zip(end).and_then(|(from, to)| self.source.get(from.start..to.end));
        text.unwrap_or_default().to_owned()
    }

    pub(crate) fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.at)
    }

    pub(crate) fn fail<T>(&self, wanted: &str) -> Result<T, String> {
        match self.peek() {
            Some(t) => Err(format!("the simulator does not know {t:?} in the place of {wanted}")),
            None => Err(format!("the simulator does not know a statement that ends without {wanted}")),
        }
    }

    /// Takes the keyword if it is next.
    pub(crate) fn word(&mut self, keyword: &str) -> bool {
        let hit = matches!(self.peek(), Some(Token::Word(w)) if w.eq_ignore_ascii_case(keyword));
        self.at += usize::from(hit);
        hit
    }

    /// Takes all of the keywords, or none.
    pub(crate) fn words(&mut self, keywords: &str) -> bool {
        let start = self.at;
        for keyword in keywords.split(' ') {
            if !self.word(keyword) {
                self.at = start;
                return false;
            }
        }
        true
    }

    pub(crate) fn expect_word(&mut self, keyword: &str) -> Result<(), String> {
        if self.word(keyword) { Ok(()) } else { self.fail(keyword) }
    }

    pub(crate) fn symbol(&mut self, symbol: &str) -> bool {
        let hit = matches!(self.peek(), Some(Token::Symbol(s)) if *s == symbol);
        self.at += usize::from(hit);
        hit
    }

    pub(crate) fn expect_symbol(&mut self, symbol: &str) -> Result<(), String> {
        if self.symbol(symbol) { Ok(()) } else { self.fail(symbol) }
    }

    /// A name, quoted or not.
    pub(crate) fn name(&mut self) -> Result<String, String> {
        match self.peek() {
            Some(Token::Word(n)) if self.reserves(n) => {
                Err(format!("the simulator does not know how a syntax error at the reserved word {n} is worded"))
            }
            Some(Token::Word(n) | Token::Quoted(n)) => {
                let n = n.clone();
                self.at += 1;
                Ok(n)
            }
            _ => self.fail("a name"),
        }
    }

    /// Whether a word is reserved. 2.1 tries both planners, so both must reserve it.
    fn reserves(&self, word: &str) -> bool {
        is_reserved(word, true) && (self.release >= Release::V3_0 || is_reserved(word, false))
    }

    pub(crate) fn text(&mut self) -> Result<String, String> {
        match self.peek() {
            Some(Token::Text(t)) => {
                let t = t.clone();
                self.at += 1;
                Ok(t)
            }
            _ => self.fail("a string"),
        }
    }

    /// Parses a string in a table definition. The new planner does not unescape these like other strings: `read` gets
    /// the raw content. The old planner handles CREATE TABLE in 2.1, and ALTER TABLE up to 3.1.
    pub(crate) fn definition_text(&mut self, read: fn(&str) -> String) -> Result<String, String> {
        let is_alter = matches!(self.tokens.first(), Some(Token::Word(word)) if word.eq_ignore_ascii_case("ALTER"));
        let is_new = self.release >= if is_alter { Release::V4_0 } else { Release::V3_0 };
        let text = self.text()?;
        let written = self.written(self.at - 1);
        Ok(written.get(1..written.len().saturating_sub(1)).filter(|_| is_new).map_or(text, read))
    }

    pub(crate) fn number(&mut self) -> Result<String, String> {
        match self.peek() {
            Some(Token::Number(n)) => {
                let n = n.clone();
                self.at += 1;
                Ok(n)
            }
            _ => self.fail("a number"),
        }
    }

    pub(crate) fn uint<T: std::str::FromStr>(&mut self) -> Result<T, String> {
        let n = self.number()?;
        n.parse().map_err(|_| format!("the simulator does not know {n} there"))
    }

    /// `table`, `database.table` or `catalog.database.table`.
    pub(crate) fn table_name(&mut self) -> Result<Name, String> {
        let Name { db, table } = self.dotted_name()?;
        Ok(Name { table: self.stored.resolve(db.as_deref(), &table), db })
    }

    fn dotted_name(&mut self) -> Result<Name, String> {
        let (mut db, mut table) = (None, self.name()?);
        while self.symbol(".") {
            db = Some(std::mem::replace(&mut table, self.name()?));
        }
        Ok(Name { db, table })
    }

    /// A literal as text; None is NULL.
    pub(crate) fn literal(&mut self) -> Result<Option<String>, String> {
        match self.peek() {
            Some(Token::Text(_)) => return self.text().map(Some),
            Some(Token::Number(_)) => return self.number().map(Some),
            _ => {}
        }
        if self.symbol("-") {
            return Ok(Some(format!("-{}", self.number()?)));
        }
        for (word, value) in [("NULL", None), ("TRUE", Some("1")), ("FALSE", Some("0"))] {
            if self.word(word) {
                return Ok(value.map(str::to_owned));
            }
        }
        self.fail("a literal")
    }

    pub(crate) fn optional_db(&mut self) -> Result<Option<String>, String> {
        if self.word("FROM") || self.word("IN") { self.dotted_name().map(|name| Some(name.table)) } else { Ok(None) }
    }

    fn statement(&mut self) -> Result<Statement, String> {
        if let Some(Token::Word(word)) = self.peek()
            && let Some(text) = syntax::beginning(self, word)
        {
            return Err(text);
        }
        if let Some(own) = delegated::statement(self)? {
            return Ok(Statement::Delegated(own));
        }
        if self.words("CREATE DATABASE") || self.words("CREATE SCHEMA") {
            let if_not_exists = self.words("IF NOT EXISTS");
            let name = self.name()?;
            let properties = if self.word("PROPERTIES") { super::ddl::properties(self)? } else { Vec::new() };
            return Ok(Statement::CreateDatabase { name, if_not_exists, properties });
        }
        if self.words("DROP DATABASE") || self.words("DROP SCHEMA") {
            let if_exists = self.words("IF EXISTS");
            let name = self.name()?;
            self.word("FORCE");
            return Ok(Statement::DropDatabase { name, if_exists });
        }
        if self.words("CREATE TABLE") {
            return definition(self).map(|d| Statement::CreateTable(Box::new(d)));
        }
        if self.words("ALTER TABLE") {
            return alter::change(self).map(Statement::Alter);
        }
        if self.words("CANCEL ALTER TABLE") {
            return alter::cancel(self).map(Statement::Alter);
        }
        if self.word("BEGIN") {
            let label = if self.words("WITH LABEL") { Some(self.name()?) } else { None };
            return Ok(Statement::Begin { label });
        }
        if self.word("COMMIT") {
            return Ok(Statement::Commit);
        }
        if self.word("ROLLBACK") {
            return Ok(Statement::Rollback);
        }
        if self.words("INSERT INTO") {
            return self.insert();
        }
        if self.words("DELETE FROM") {
            let table = self.table_name()?;
            self.expect_word("WHERE")?;
            return Ok(Statement::Delete { table, filter: vec![expression(self)?] });
        }
        if self.word("USE") {
            // `@name` selects a compute group.
            if self.symbol("@") {
                return self.name().map(|_| Statement::UseComputeGroup);
            }
            return self.dotted_name().map(|name| Statement::Use(name.table));
        }
        if self.word("SYNC") {
            return Ok(Statement::Sync);
        }
        if self.word("SET") {
            return variables::assignments(self).map(Statement::Set);
        }
        if self.words("EXPLAIN SELECT") || self.words("EXPLAIN VERBOSE SELECT") {
            return select(self).map(|s| Statement::Explain(Box::new(s)));
        }
        if self.word("SELECT") {
            return select(self).map(|s| Statement::Select(Box::new(s)));
        }
        if self.word("DESC") || self.word("DESCRIBE") {
            let table = self.table_name()?;
            return Ok(Statement::Show(Show::Describe { table, all: self.word("ALL") }));
        }
        if self.words("ADMIN SHOW FRONTEND CONFIG") {
            return Ok(Statement::Show(Show::Configuration(show::pattern(self)?)));
        }
        if self.words("SHOW TRANSACTION") {
            return show_transaction::statement(self);
        }
        if self.words("SHOW ALTER TABLE COLUMN") {
            return alter::show(self).map(Statement::Alter);
        }
        if self.word("SHOW") {
            return show::statement(self).map(Statement::Show);
        }
        self.fail("what a statement begins with")
    }

    fn insert(&mut self) -> Result<Statement, String> {
        let table = self.table_name()?;
        let label = self.words("WITH LABEL").then(|| self.name()).transpose()?;
        let mut columns = Vec::new();
        if self.symbol("(") {
            loop {
                columns.push(self.name()?);
                if !self.symbol(",") {
                    break;
                }
            }
            self.expect_symbol(")")?;
        }
        let rows = if self.word("VALUES") {
            Inserted::Values(self.list(|p| {
                p.expect_symbol("(")?;
                let row = p.list(Self::literal)?;
                p.expect_symbol(")").map(|()| row)
            })?)
        } else {
            self.expect_word("SELECT")?;
            Inserted::Select(Box::new(select(self)?))
        };
        Ok(Statement::Insert(Box::new(Insert { table, label, columns, rows })))
    }

    /// One or more of something, separated by commas.
    fn list<T>(&mut self, one: impl Fn(&mut Self) -> Result<T, String>) -> Result<Vec<T>, String> {
        let mut all = vec![one(self)?];
        while self.symbol(",") {
            all.push(one(self)?);
        }
        Ok(all)
    }
}

/// The beginning of a statement, for errors.
fn shown(sql: &str) -> String {
    sql.trim().chars().take(200).collect()
}
