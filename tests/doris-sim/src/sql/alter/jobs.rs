//! SHOW ALTER TABLE COLUMN.

use crate::accounts::{On, Privileges};
use crate::alter::Job;
use crate::clock::format_ms;
use crate::sql::errors::{Planner, sql_error};
use crate::sql::exec::db_of;
use crate::sql::lex::Token;
use crate::sql::parse::Parser;
use crate::sql::show::table;
use crate::sql::{Fail, Outcome, Session};
use crate::{Release, Shared};

const COLUMNS: [&str; 13] = [
    "JobId",
    "TableName",
    "CreateTime",
    "FinishTime",
    "IndexName",
    "IndexId",
    "OriginIndexId",
    "SchemaVersion",
    "TransactionId",
    "State",
    "Msg",
    "Progress",
    "Timeout",
];

/// The statement's filter, order and limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    db: Option<String>,
    /// Column, operator and operand. The operand is `None` unless it is a string.
    filter: Vec<(String, &'static str, Option<String>)>,
    /// Sort columns, each with true for DESC.
    order: Vec<(String, bool)>,
    offset: usize,
    limit: Option<usize>,
}

/// Parses the rest of SHOW ALTER TABLE COLUMN.
pub(super) fn wanted(p: &mut Parser) -> Result<Wanted, String> {
    let db = p.optional_db()?;
    let mut wanted = Wanted { db, filter: Vec::new(), order: Vec::new(), offset: 0, limit: None };
    if p.word("WHERE") {
        loop {
            let column = p.name()?;
            let operator = ["=", "!=", "<>", ">=", "<=", ">", "<"].into_iter().find(|op| p.symbol(op));
            let Some(operator) = operator else { return p.fail("a comparison") };
            let text = matches!(p.peek(), Some(Token::Text(_)));
            let value = p.literal()?;
            wanted.filter.push((column, operator, value.filter(|_| text)));
            if !p.word("AND") {
                break;
            }
        }
    }
    if p.words("ORDER BY") {
        loop {
            let column = p.name()?;
            let descending = p.word("DESC");
            let _ = descending || p.word("ASC");
            wanted.order.push((column, descending));
            if !p.symbol(",") {
                break;
            }
        }
    }
    if p.word("LIMIT") {
        let first = p.uint()?;
        if p.symbol(",") {
            (wanted.offset, wanted.limit) = (first, Some(p.uint()?));
        } else {
            wanted.limit = Some(first);
            if p.word("OFFSET") {
                wanted.offset = p.uint()?;
            }
        }
    }
    Ok(wanted)
}

fn column(name: &str) -> Option<usize> {
    COLUMNS.iter().position(|column| column.eq_ignore_ascii_case(name))
}

impl Wanted {
    fn check(&self, release: Release) -> Result<(), String> {
        for (name, operator, text) in &self.filter {
            match name.to_ascii_lowercase().as_str() {
                "tablename" | "state" | "indexname" if text.is_none() || *operator != "=" => {
                    return Err("Where clause : TableName = \"table1\" or \
                                State = \"FINISHED|CANCELLED|RUNNING|PENDING|WAITING_TXN\""
                        .into());
                }
                "createtime" | "finishtime" if text.is_none() => {
                    return Err("Where clause : CreateTime/FinishTime =|>=|<=|>|<|!= \
                                \"2019-12-02|2019-12-02 14:54:00\""
                        .into());
                }
                "tablename" | "state" | "indexname" | "createtime" | "finishtime" => {}
                _ => {
                    let others = if release < Release::V4_0 { "" } else { "/BaseIndexName/RollupIndexName" };
                    return Err(format!(
                        "The columns of TableName/IndexName/CreateTime/FinishTime/State{others} are supported."
                    ));
                }
            }
        }
        match self.order.iter().find(|(name, _)| column(name).is_none()) {
            Some((name, _)) => Err(format!("Title name[{name}] does not exist")),
            None => Ok(()),
        }
    }

    /// Whether a row matches the filter. Times all have one format, so they are compared as text.
    fn fits(&self, row: &[Option<String>]) -> bool {
        self.filter.iter().all(|(name, operator, text)| {
            let value = column(name).and_then(|i| row[i].as_deref());
            let (Some(value), Some(text)) = (value, text) else { return false };
            let order = value.cmp(text);
            match *operator {
                "=" => order.is_eq(),
                "!=" | "<>" => order.is_ne(),
                ">=" => order.is_ge(),
                "<=" => order.is_le(),
                ">" => order.is_gt(),
                _ => order.is_lt(),
            }
        })
    }
}

/// The jobs of tables that the account may alter.
pub(super) fn list(shared: &Shared, session: &Session, wanted: &Wanted) -> Result<Outcome, Fail> {
    let release = shared.release();
    let refused = |code, text: String| sql_error(release, Planner::Commands, code, text);
    let db = db_of(session, wanted.db.as_deref())?;
    wanted.check(release).map_err(|text| refused(1105, text))?;
    let world = shared.world();
    let found = world.dbs.get(&db).ok_or_else(|| refused(1049, format!("Unknown database '{db}'")))?;
    let may = |job: &&Job| world.accounts.may(&session.who, Privileges::ALTER, On::Table(&db, &job.table));
    let mut rows: Vec<_> = found.jobs.iter().filter(may).map(row).filter(|row| wanted.fits(row)).collect();
    for (name, descending) in wanted.order.iter().rev() {
        let Some(i) = column(name) else { continue };
        // The FE sorts a missing value as `\N`.
        let value = |row: &Vec<Option<String>>| row[i].clone().unwrap_or_else(|| "\\N".into());
        rows.sort_by_key(value);
        if *descending {
            rows.reverse();
        }
    }
    let rows = rows.into_iter().skip(wanted.offset).take(wanted.limit.unwrap_or(usize::MAX));
    Ok(table(&COLUMNS, rows.collect()))
}

fn row(job: &Job) -> Vec<Option<String>> {
    let text = |text: &str| Some(text.to_owned());
    vec![
        Some(job.id.to_string()),
        text(&job.table),
        Some(format_ms(job.created)),
        job.finished.map(format_ms),
        text(&job.table),
        Some(job.indexes.0.to_string()),
        Some(job.indexes.1.to_string()),
        Some(format!("{}:{}", job.version.0, job.version.1)),
        Some(job.watershed.unwrap_or(-1).to_string()),
        text(job.state.name()),
        text(&job.reason),
        (job.state.name() == "RUNNING").then(|| "1/1".to_owned()),
        Some(job.timeout.to_string()),
    ]
}
