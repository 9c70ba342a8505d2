//! Parses CREATE TABLE, without validating it.

use super::types::{WrittenType, written_type};
use crate::Release;
use crate::sql::lex::{Token, unescaped};
use crate::sql::parse::{Name, Parser};
use crate::table::{Index, Model};

/// A CREATE TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) table: Name,
    pub(super) if_not_exists: bool,
    pub(super) columns: Vec<WrittenColumn>,
    pub(super) indexes: Vec<Index>,
    pub(super) engine: String,
    /// UNIQUE KEY or DUPLICATE KEY with its columns.
    pub(super) keys: Option<(Model, Vec<String>)>,
    pub(super) cluster: Vec<String>,
    /// Whether the sort key is written as in 4.1.
    pub(super) has_order_by: bool,
    pub(super) comment: String,
    pub(super) partitioning: Option<WrittenPartitioning>,
    pub(super) distribution: Option<Distribution>,
    pub(super) properties: Vec<(String, String)>,
}

/// A parsed column definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenColumn {
    pub(in crate::sql) name: String,
    pub(super) ty: WrittenType,
    pub(super) key: bool,
    /// `None` if neither NULL nor NOT NULL was given.
    pub(super) nullable: Option<bool>,
    pub(super) auto_increment: Option<i64>,
    pub(super) default: Option<Default>,
    /// ON UPDATE CURRENT_TIMESTAMP, with its optional precision.
    pub(super) on_update: Option<Option<u32>>,
    pub(super) comment: String,
}

impl WrittenColumn {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }
}

/// A column's DEFAULT clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Default {
    Null,
    Text(String),
    /// An unquoted number. 2.1 accepts neither fractions nor signs.
    Number(String),
    /// CURRENT_TIMESTAMP, with its optional precision.
    Now(Option<u32>),
    /// CURRENT_DATE, PI, E or BITMAP_EMPTY.
    Named(&'static str),
}

/// DISTRIBUTED BY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Distribution {
    /// The columns; none for RANDOM.
    pub(super) hash: Option<Vec<String>>,
    /// The number of buckets; `None` means `BUCKETS AUTO`.
    pub(super) buckets: Option<u32>,
}

/// PARTITION BY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenPartitioning {
    pub(super) auto: bool,
    pub(super) list: bool,
    pub(super) by: Vec<PartitionBy>,
    /// Whether the expression was in parentheses, which 2.1 does not support.
    pub(super) brackets: bool,
    pub(super) parts: Vec<WrittenPartition>,
}

/// The partition expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PartitionBy {
    Column(String),
    /// `date_trunc(column, 'unit')`
    Truncated(String, String),
}

/// A partition's parsed bounds. A `None` value means MAXVALUE, and an empty list means `LESS THAN MAXVALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WrittenRows {
    LessThan(Vec<Option<String>>),
    Fixed(Vec<Option<String>>, Vec<Option<String>>),
    In(Vec<Vec<Option<String>>>),
}

/// A parsed partition definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenPartition {
    pub(super) name: String,
    pub(super) rows: WrittenRows,
}

/// Parses the rest of CREATE TABLE.
pub(crate) fn definition(p: &mut Parser) -> Result<Definition, String> {
    let if_not_exists = p.words("IF NOT EXISTS");
    let table = p.table_name()?;
    if p.word("LIKE") || p.word("AS") || p.word("SELECT") {
        return Err("the simulator does not make tables after others".into());
    }
    let (columns, indexes) = body(p)?;
    let mut engine = "olap".to_owned();
    if p.word("ENGINE") {
        p.expect_symbol("=")?;
        engine = p.name()?.to_ascii_lowercase();
    }
    let keys = if p.words("UNIQUE KEY") {
        Some((Model::Unique, names(p)?))
    } else if p.words("DUPLICATE KEY") {
        Some((Model::Duplicate, names(p)?))
    } else if p.words("AGGREGATE KEY") {
        return Err("the simulator does not have AGGREGATE KEY tables".into());
    } else {
        None
    };
    let has_order_by = keys.is_some() && p.words("ORDER BY");
    let cluster = if has_order_by || keys.is_some() && p.words("CLUSTER BY") { names(p)? } else { Vec::new() };
    let comment = comment(p, unescaped)?;
    let partitioning = partitioning(p)?;
    let distribution = distribution(p)?;
    if p.word("ROLLUP") {
        return Err("the simulator does not have rollups".into());
    }
    let properties = if p.word("PROPERTIES") { properties(p)? } else { Vec::new() };
    Ok(Definition {
        table,
        if_not_exists,
        columns,
        indexes,
        engine,
        keys,
        cluster,
        has_order_by,
        comment,
        partitioning,
        distribution,
        properties,
    })
}

fn body(p: &mut Parser) -> Result<(Vec<WrittenColumn>, Vec<Index>), String> {
    let (mut columns, mut indexes) = (Vec::new(), Vec::new());
    p.expect_symbol("(")?;
    loop {
        if !columns.is_empty() && p.word("INDEX") {
            indexes.push(index(p)?);
        } else {
            columns.push(column(p)?);
        }
        if !p.symbol(",") {
            break;
        }
    }
    p.expect_symbol(")")?;
    Ok((columns, indexes))
}

fn comment(p: &mut Parser, read: fn(&str) -> String) -> Result<String, String> {
    if p.word("COMMENT") { p.definition_text(read) } else { Ok(String::new()) }
}

/// Parses a column definition of CREATE TABLE or ALTER TABLE.
pub(crate) fn column(p: &mut Parser) -> Result<WrittenColumn, String> {
    let name = p.name()?;
    let ty = written_type(p)?;
    let key = p.word("KEY");
    for word in ["MAX", "MIN", "SUM", "REPLACE", "REPLACE_IF_NOT_NULL", "HLL_UNION", "BITMAP_UNION", "QUANTILE_UNION"] {
        if p.word(word) {
            return Err(format!("the simulator does not aggregate columns: {word}"));
        }
    }
    if p.words("GENERATED ALWAYS") || p.word("AS") {
        return Err("the simulator does not generate columns".into());
    }
    let nullable = if p.words("NOT NULL") { Some(false) } else { p.word("NULL").then_some(true) };
    let auto_increment = if p.word("AUTO_INCREMENT") {
        let first = if p.symbol("(") {
            let first = p.uint()?;
            p.expect_symbol(")")?;
            first
        } else {
            1
        };
        Some(first)
    } else {
        None
    };
    let default = if p.word("DEFAULT") { Some(default(p)?) } else { None };
    let on_update = if p.words("ON UPDATE") {
        p.expect_word("CURRENT_TIMESTAMP")?;
        Some(digits(p)?)
    } else {
        None
    };
    let comment = comment(p, |text| text.replace('\\', ""))?;
    Ok(WrittenColumn { name, ty, key, nullable, auto_increment, default, on_update, comment })
}

fn default(p: &mut Parser) -> Result<Default, String> {
    if let Some(Token::Text(_)) = p.peek() {
        return p.definition_text(str::to_owned).map(Default::Text);
    }
    if p.word("NULL") {
        return Ok(Default::Null);
    }
    if p.word("CURRENT_TIMESTAMP") {
        return digits(p).map(Default::Now);
    }
    for name in ["CURRENT_DATE", "PI", "E", "BITMAP_EMPTY"] {
        if p.word(name) {
            return Ok(Default::Named(name));
        }
    }
    let sign = if p.symbol("-") { "-" } else { "" };
    Ok(Default::Number(format!("{sign}{}", p.number()?)))
}

/// Parses an optional precision, such as `(3)`.
fn digits(p: &mut Parser) -> Result<Option<u32>, String> {
    if !p.symbol("(") {
        return Ok(None);
    }
    let digits = p.uint()?;
    p.expect_symbol(")")?;
    Ok(Some(digits))
}

fn index(p: &mut Parser) -> Result<Index, String> {
    let _ = p.words("IF NOT EXISTS");
    let (name, columns) = (p.name()?, names(p)?);
    let kind = if p.word("USING") { p.name()?.to_ascii_uppercase() } else { String::new() };
    let mut properties = if p.word("PROPERTIES") { properties(p)? } else { Vec::new() };
    if kind == "INVERTED" && p.release >= Release::V4_0 && properties.iter().any(|(key, _)| key == "parser") {
        for implied in ["lower_case", "support_phrase"] {
            if properties.iter().all(|(key, _)| key != implied) {
                properties.push((implied.to_owned(), "true".to_owned()));
            }
        }
    }
    properties.sort();
    Ok(Index { name, columns, kind, properties, comment: comment(p, unescaped)? })
}

/// Parses a parenthesized list of names.
pub(crate) fn names(p: &mut Parser) -> Result<Vec<String>, String> {
    p.expect_symbol("(")?;
    let mut names = Vec::new();
    loop {
        names.push(p.name()?);
        if !p.symbol(",") {
            break;
        }
    }
    p.expect_symbol(")")?;
    Ok(names)
}

/// Parses the list after PROPERTIES. The last duplicate wins.
pub(crate) fn properties(p: &mut Parser) -> Result<Vec<(String, String)>, String> {
    let mut properties: Vec<(String, String)> = Vec::new();
    p.expect_symbol("(")?;
    loop {
        let mut word = || if matches!(p.peek(), Some(Token::Text(_))) { p.text() } else { p.name() };
        let key = word()?;
        p.expect_symbol("=")?;
        let value = if matches!(p.peek(), Some(Token::Number(_))) {
            p.number()?
        } else if matches!(p.peek(), Some(Token::Text(_))) {
            p.text()?
        } else {
            p.name()?
        };
        properties.retain(|(other, _)| *other != key);
        properties.push((key, value));
        if !p.symbol(",") {
            break;
        }
    }
    p.expect_symbol(")")?;
    Ok(properties)
}

fn distribution(p: &mut Parser) -> Result<Option<Distribution>, String> {
    if !p.words("DISTRIBUTED BY") {
        return Ok(None);
    }
    let hash = if p.word("HASH") {
        Some(names(p)?)
    } else {
        p.expect_word("RANDOM")?;
        None
    };
    let mut buckets = Some(10);
    if p.word("BUCKETS") {
        buckets = if p.word("AUTO") { None } else { Some(p.uint()?) };
    }
    Ok(Some(Distribution { hash, buckets }))
}

fn partitioning(p: &mut Parser) -> Result<Option<WrittenPartitioning>, String> {
    let auto = p.words("AUTO PARTITION BY");
    if !auto && !p.words("PARTITION BY") {
        return Ok(None);
    }
    let list = p.word("LIST");
    let _ = !list && p.word("RANGE");
    let brackets = p.symbol("(");
    let mut by = Vec::new();
    loop {
        let name = p.name()?;
        by.push(if p.symbol("(") {
            if !name.eq_ignore_ascii_case("date_trunc") {
                return Err(format!("the simulator does not cut partitions by {name}()"));
            }
            let column = p.name()?;
            p.expect_symbol(",")?;
            let unit = p.text()?;
            p.expect_symbol(")")?;
            PartitionBy::Truncated(column, unit)
        } else {
            PartitionBy::Column(name)
        });
        if !brackets || !p.symbol(",") {
            break;
        }
    }
    if brackets {
        p.expect_symbol(")")?;
    }
    let mut parts = Vec::new();
    p.expect_symbol("(")?;
    while !p.symbol(")") {
        parts.push(partition(p)?);
        let _ = p.symbol(",");
    }
    Ok(Some(WrittenPartitioning { auto, list, by, brackets, parts }))
}

fn partition(p: &mut Parser) -> Result<WrittenPartition, String> {
    if p.word("FROM") {
        return Err("the simulator does not make partitions in steps".into());
    }
    p.expect_word("PARTITION")?;
    let _ = p.words("IF NOT EXISTS");
    let name = p.name()?;
    p.expect_word("VALUES")?;
    let rows = if p.words("LESS THAN") {
        WrittenRows::LessThan(if p.word("MAXVALUE") { Vec::new() } else { values(p)? })
    } else if p.word("IN") {
        p.expect_symbol("(")?;
        let mut lists = Vec::new();
        loop {
            let several = matches!(p.peek(), Some(Token::Symbol("(")));
            lists.push(if several { values(p)? } else { vec![value(p)?] });
            if !p.symbol(",") {
                break;
            }
        }
        p.expect_symbol(")")?;
        WrittenRows::In(lists)
    } else {
        p.expect_symbol("[")?;
        let lower = values(p)?;
        p.expect_symbol(",")?;
        let upper = values(p)?;
        p.expect_symbol(")")?;
        WrittenRows::Fixed(lower, upper)
    };
    Ok(WrittenPartition { name, rows })
}

fn values(p: &mut Parser) -> Result<Vec<Option<String>>, String> {
    p.expect_symbol("(")?;
    let mut values = Vec::new();
    loop {
        values.push(value(p)?);
        if !p.symbol(",") {
            break;
        }
    }
    p.expect_symbol(")")?;
    Ok(values)
}

fn value(p: &mut Parser) -> Result<Option<String>, String> {
    if p.word("MAXVALUE") {
        return Ok(None);
    }
    if let Some(Token::Text(_)) = p.peek() {
        return p.definition_text(str::to_owned).map(Some);
    }
    p.literal()?.map(Some).ok_or_else(|| "the simulator does not have partitions of NULL".into())
}
