//! Finds the tables that a DML statement writes to directly, and the stored routines that it calls, which may write to
//! other tables. It is used for changes that are logged as statements, and for the bodies of triggers and routines.

use crate::schema::ddl::TableName;
use crate::schema::ddl::cursor::Cursor;
use crate::schema::ddl::token::Token;

/// The tables and routines through which a statement or a routine body may write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Writes {
    pub(crate) tables: Vec<Target>,
    /// All called routines, including built-in functions.
    pub(crate) calls: Vec<TableName>,
}

/// A table that is written to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) table: TableName,
    /// For an assignment to an unqualified column: the table is written only if it has this column.
    pub(crate) column: Option<String>,
}

impl Writes {
    fn write(&mut self, table: TableName, column: Option<String>) {
        let target = Target { table, column };
        if !self.tables.contains(&target) {
            self.tables.push(target);
        }
    }

    fn call(&mut self, database: Option<&Token<'_>>, routine: &Token<'_>) {
        /// Common words that precede a parenthesis but are not stored routines.
        const NO_CALL: [&str; 38] = [
            "ALL", "AND", "ANY", "AS", "BETWEEN", "BY", "CASE", "COUNT", "DISTINCT", "ELSE", "EXISTS", "FROM",
            "HAVING", "IF", "IN", "INTERVAL", "INTO", "JOIN", "KEY", "LIKE", "LIMIT", "MAX", "MIN", "NOT", "NOW", "ON",
            "OR", "RETURN", "SELECT", "SET", "SUM", "THEN", "UNION", "USING", "VALUES", "WHEN", "WHERE", "WHILE",
        ];
        let text = |token: &Token<'_>| match token {
            Token::Word(word) => String::from_utf8(word.to_vec()).ok(),
            Token::Name(name) => String::from_utf8(name.to_vec()).ok(),
            _ => None,
        };
        if NO_CALL.iter().any(|no| routine.is_word(no)) {
            return;
        }
        if let Some(table) = text(routine) {
            // Routine names are case-insensitive.
            let call = TableName { database: database.and_then(text), table: table.to_lowercase() };
            if !self.calls.contains(&call) {
                self.calls.push(call);
            }
        }
    }
}

/// Collects the writes of the remaining tokens; `None` if they cannot be parsed.
pub(crate) fn writes(c: &mut Cursor<'_>) -> Option<Writes> {
    let mut found = Writes::default();
    let mut before = None;
    while let Some(token) = c.peek() {
        if let Token::Word(word) = token {
            let verb = Verb::of(word, before.as_ref());
            // `REPLACE(` and `TRUNCATE(` are functions.
            let calls = |verb: &Verb| matches!(verb, Verb::Insert | Verb::Truncate) && c.then_is_symbol(b'(');
            if let Some(verb) = verb.filter(|verb| !calls(verb)) {
                c.next();
                match verb {
                    Verb::Insert => insert(c, &mut found)?,
                    Verb::Update => update(c, &mut found)?,
                    Verb::Delete => delete(c, &mut found)?,
                    Verb::Load => load(c, &mut found)?,
                    Verb::Truncate => {
                        c.take("TABLE");
                        found.write(c.table()?, None);
                    }
                    Verb::Call => found.calls.push(c.table()?),
                }
                before = None;
                continue;
            }
        }
        before = Some(step(c, &mut found)?);
    }
    Some(found)
}

/// The tables that a SELECT reads from.
pub(crate) fn read(c: &mut Cursor<'_>) -> Vec<TableName> {
    const END: [&str; 7] = ["WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "UNION", "SELECT"];
    let mut tables = Vec::new();
    while let Some(token) = c.next() {
        if token.is_word("FROM") {
            let Some(all) = references(c, &END, &mut Writes::default()) else { break };
            tables.extend(all.into_iter().map(|r| r.table));
        }
    }
    tables
}

#[derive(Clone, Copy)]
enum Verb {
    Insert,
    Update,
    Delete,
    Load,
    Truncate,
    Call,
}

impl Verb {
    /// Recognizes a keyword that starts a write statement. Keywords in `ON UPDATE`, `FOR UPDATE`, `KEY UPDATE`,
    /// `AFTER DELETE` or a qualified name do not count.
    fn of(word: &[u8], before: Option<&Token<'_>>) -> Option<Self> {
        const VERBS: [(&[u8], Verb); 7] = [
            (b"INSERT", Verb::Insert),
            (b"REPLACE", Verb::Insert),
            (b"UPDATE", Verb::Update),
            (b"DELETE", Verb::Delete),
            (b"LOAD", Verb::Load),
            (b"TRUNCATE", Verb::Truncate),
            (b"CALL", Verb::Call),
        ];
        let part = |t: &Token<'_>| {
            t.is_symbol(b'.') || ["ON", "FOR", "KEY", "BEFORE", "AFTER", "OR"].iter().any(|word| t.is_word(word))
        };
        let verb = VERBS.iter().find(|(name, _)| word.eq_ignore_ascii_case(name)).map(|(_, verb)| *verb);
        verb.filter(|_| !before.is_some_and(part))
    }
}

/// Consumes and returns one token, recording any routine call.
fn step<'a>(c: &mut Cursor<'a>, found: &mut Writes) -> Option<Token<'a>> {
    let token = c.next()?;
    match &token {
        Token::Bad => return None,
        Token::Word(_) | Token::Name(_) if c.is_symbol(b'(') => found.call(None, &token),
        // `database.function(`
        Token::Word(_) | Token::Name(_) if c.is_symbol(b'.') => {
            let mut ahead = c.clone();
            ahead.next();
            if let Some(routine) = ahead.next()
                && ahead.is_symbol(b'(')
            {
                found.call(Some(&token), &routine);
                *c = ahead;
            }
        }
        _ => {}
    }
    Some(token)
}

/// Skips one token or one parenthesized group, recording routine calls.
fn step_over(c: &mut Cursor<'_>, found: &mut Writes) -> Option<()> {
    let mut depth = 0_usize;
    loop {
        match c.peek()? {
            Token::Symbol(b'(') => depth = depth.saturating_add(1),
            Token::Symbol(b')') => depth = depth.saturating_sub(1),
            _ => {}
        }
        step(c, found)?;
        if depth == 0 {
            return Some(());
        }
    }
}

fn insert(c: &mut Cursor<'_>, found: &mut Writes) -> Option<()> {
    while c.take_any(&["LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY", "IGNORE"]) {}
    c.take("INTO");
    found.write(c.table()?, None);
    // The column list after the table name is not a call.
    Some(())
}

fn load(c: &mut Cursor<'_>, found: &mut Writes) -> Option<()> {
    while !c.is_symbol(b';') {
        match c.next()? {
            Token::Bad => return None,
            token if token.is_word("INTO") && c.take("TABLE") => {
                found.write(c.table()?, None);
                return Some(());
            }
            _ => {}
        }
    }
    Some(())
}

/// A table reference with its optional alias.
struct Reference {
    table: TableName,
    alias: Option<String>,
}

impl Reference {
    /// Whether `name`, a column qualifier or a DELETE target, refers to this table.
    fn is(&self, name: &TableName) -> bool {
        match &self.alias {
            Some(alias) => name.database.is_none() && alias.eq_ignore_ascii_case(&name.table),
            None => {
                let same = |a: &String, b: &String| a.eq_ignore_ascii_case(b);
                let database = name.database.as_ref().zip(self.table.database.as_ref());
                same(&self.table.table, &name.table) && database.is_none_or(|(a, b)| same(a, b))
            }
        }
    }
}

/// Keywords that can follow a table name and are not aliases.
const NO_ALIAS: [&str; 25] = [
    "SET",
    "WHERE",
    "ORDER",
    "LIMIT",
    "JOIN",
    "INNER",
    "CROSS",
    "LEFT",
    "RIGHT",
    "NATURAL",
    "STRAIGHT_JOIN",
    "ON",
    "USING",
    "USE",
    "FORCE",
    "IGNORE",
    "FOR",
    "PARTITION",
    "FROM",
    "OUTER",
    "FULL",
    "RETURNING",
    "END",
    "AS",
    "TABLESAMPLE",
];

/// Parses table references up to one of the `end` keywords or the end of the statement.
fn references(c: &mut Cursor<'_>, end: &[&str], found: &mut Writes) -> Option<Vec<Reference>> {
    let mut all = Vec::new();
    let mut wanted = true;
    while c.peek().is_some() && !c.is_symbol(b';') && !c.is_any(end) {
        let name = matches!(c.peek(), Some(Token::Word(_) | Token::Name(_)));
        if wanted && c.is_symbol(b'(') {
            let mut inner = c.clone();
            inner.next();
            if inner.is_any(&["SELECT", "WITH", "VALUES"]) {
                // A derived table.
                step_over(c, found)?;
                wanted = false;
            } else {
                *c = inner;
            }
        } else if wanted && name && !c.is("LATERAL") && !c.then_is_symbol(b'(') {
            let table = c.table()?;
            wanted = false;
            if c.take("PARTITION") {
                c.skip_brackets()?;
            }
            let named =
                c.take("AS") || matches!(c.peek(), Some(Token::Word(_) | Token::Name(_))) && !c.is_any(&NO_ALIAS);
            let alias = if named { Some(c.name()?) } else { None };
            all.push(Reference { table, alias });
        } else if c.is_symbol(b'(') {
            // A join condition, which may contain commas.
            step_over(c, found)?;
        } else {
            wanted = c.is_symbol(b',') || c.is_any(&["JOIN", "STRAIGHT_JOIN"]) || wanted && c.is("LATERAL");
            step(c, found)?;
        }
    }
    Some(all)
}

/// Parses `UPDATE references SET column = value, …`. Only tables with assigned columns count as written.
fn update(c: &mut Cursor<'_>, found: &mut Writes) -> Option<()> {
    while c.take_any(&["LOW_PRIORITY", "IGNORE"]) {}
    let all = references(c, &["SET"], found)?;
    c.take("SET").then_some(())?;
    loop {
        // `column`, `table.column` or `database.table.column`
        let mut parts = vec![c.name()?];
        while c.take_symbol(b'.') {
            parts.push(c.name()?);
        }
        let column = parts.pop()?;
        match (parts.pop(), all.as_slice()) {
            (_, [only]) => found.write(only.table.clone(), None),
            (None, several) => {
                for reference in several {
                    found.write(reference.table.clone(), Some(column.clone()));
                }
            }
            (Some(table), several) => {
                let name = TableName { database: parts.pop(), table };
                for reference in several.iter().filter(|r| r.is(&name)) {
                    found.write(reference.table.clone(), None);
                }
            }
        }
        // Skip the assigned value, up to the next assignment.
        while !c.take_symbol(b',') {
            if c.peek().is_none() || c.is_symbol(b';') || c.is_any(&["WHERE", "ORDER", "LIMIT", "RETURNING"]) {
                return Some(());
            }
            step_over(c, found)?;
        }
    }
}

/// `DELETE FROM table`, `DELETE a, b FROM references` and `DELETE FROM a, b USING references`.
fn delete(c: &mut Cursor<'_>, found: &mut Writes) -> Option<()> {
    const END: [&str; 4] = ["WHERE", "ORDER", "LIMIT", "RETURNING"];
    while c.take_any(&["LOW_PRIORITY", "QUICK", "IGNORE"]) {}
    if c.take_all(&["HISTORY", "FROM"]) {
        // DELETE HISTORY does not affect current rows.
        c.table()?;
        return Some(());
    }
    let from_first = c.take("FROM");
    let mut targets = Vec::new();
    loop {
        let mut target = TableName { database: None, table: c.name()? };
        // `table.*`, and `database.table.*`
        while c.take_symbol(b'.') && !c.take_symbol(b'*') {
            target = TableName { database: Some(target.table), table: c.name()? };
        }
        targets.push(target);
        if !c.take_symbol(b',') {
            break;
        }
    }
    let is_joined = if from_first { c.take("USING") } else { c.take("FROM") };
    if !is_joined {
        targets.into_iter().for_each(|table| found.write(table, None));
        return Some(());
    }
    let all = references(c, &END, found)?;
    for target in targets {
        match all.iter().find(|r| r.is(&target)) {
            Some(reference) => found.write(reference.table.clone(), None),
            None => found.write(target, None),
        }
    }
    Some(())
}
