//! SHOW TRANSACTION: what each release shows, and to whom.

use super::errors::{Planner, sql_error};
use super::exec::{db_of, detail};
use super::lex::Token;
use super::parse::{Parser, Statement};
use super::proto::ColumnDef;
use super::{Fail, Outcome, Session};
use crate::accounts::{On, Privileges};
use crate::clock::format_seconds;
use crate::options::Release;
use crate::txn::TxnManager;
use crate::{Shared, Txn, TxnState};

const COLUMNS: [&str; 15] = [
    "TransactionId",
    "Label",
    "Coordinator",
    "TransactionStatus",
    "LoadJobSourceType",
    "PrepareTime",
    "PreCommitTime",
    "CommitTime",
    "PublishTime",
    "FinishTime",
    "Reason",
    "ErrorReplicasCount",
    "ListenerId",
    "TimeoutMs",
    "ErrMsg",
];

/// What the WHERE of SHOW TRANSACTION asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Which {
    /// No WHERE clause.
    Missing,
    /// An unsupported condition.
    Wrong,
    Id(i64),
    Label(String),
    LabelLike(String),
    Status(String),
}

/// Parses the rest of SHOW TRANSACTION.
pub(super) fn statement(p: &mut Parser) -> Result<Statement, String> {
    let db = p.optional_db()?;
    if !p.word("WHERE") {
        return Ok(Statement::ShowTransaction { db, which: Which::Missing });
    }
    let column = p.name()?.to_ascii_uppercase();
    let like = p.word("LIKE");
    let equal = !like && p.symbol("=");
    let which = match (column.as_str(), p.peek()) {
        _ if !like && !equal => {
            while !matches!(p.peek(), None | Some(Token::Symbol(";"))) {
                p.at += 1;
            }
            return Ok(Statement::ShowTransaction { db, which: Which::Wrong });
        }
        ("ID", Some(Token::Number(digits))) if digits.parse::<i64>().is_ok() => Which::Id(digits.parse().unwrap_or(-1)),
        ("LABEL", Some(Token::Text(text))) if like => Which::LabelLike(text.clone()),
        ("LABEL", Some(Token::Text(text))) => Which::Label(text.clone()),
        ("STATUS", Some(Token::Text(text))) => Which::Status(text.clone()),
        (_, Some(Token::Number(_) | Token::Text(_))) => Which::Wrong,
        _ => return p.fail("a value"),
    };
    p.at += 1;
    Ok(Statement::ShowTransaction { db, which })
}

pub(super) fn run(shared: &Shared, session: &Session, db: Option<&str>, which: &Which) -> Result<Outcome, Fail> {
    let release = shared.release();
    let denied = |code, privileges: &str, of: &str| {
        let text = format!("Access denied; you need (at least one of) the ({privileges}) privilege(s) {of}operation");
        sql_error(release, Planner::Commands, code, text)
    };
    // Doris 2.1.0 to 2.1.2 require no privilege.
    if release <= Release::V3_0
        && !shared.opts().is_2_1_0()
        && !shared.may(&session.who, Privileges::ADMIN, On::Cluster)
    {
        return Err(denied(1227, "Admin_priv", "for this "));
    }
    let db = db_of(session, db).map_err(|_| sql_error(release, Planner::Commands, 1046, "No database selected"))?;
    if release >= Release::V3_1 && !shared.may(&session.who, Privileges::LOAD, On::Database(&db)) {
        return Err(denied(1044, "Admin_priv,Load_priv", &format!("on database {db} for this ")));
    }
    let wanted = wanted(release, which)?;
    let world = shared.world();
    let entry = world
        .dbs
        .get(&db)
        .ok_or_else(|| sql_error(release, Planner::Commands, 1049, format!("Unknown database '{db}'")))?;
    let (cloud, lacks_statement) = (shared.is_cloud(""), shared.has_fault(&crate::Fault::NoJobStatus));
    let found = match &wanted {
        _ if lacks_statement => return Err(detail("Not supported in cloud mode")),
        Wanted::Status(_) | Wanted::LabelLike(_) if cloud => return Err(detail("Not supported in cloud mode")),
        Wanted::Status(status) => newest_first(&entry.txns, |t| t.state == *status),
        Wanted::LabelLike(pattern) => newest_first(&entry.txns, |t| pattern.fits(&t.label)),
        Wanted::Label(label) => match entry.txns.newest(label) {
            Some(txn) => vec![txn],
            None => return Err(detail(format!("transaction with label {label} does not exist"))),
        },
        Wanted::Id(id) => match entry.txns.txn(*id) {
            Some(txn) => vec![txn],
            None => return Err(detail(format!("transaction with id {id} does not exist"))),
        },
    };
    if let (Wanted::Id(_) | Wanted::Label(_), Some(txn)) = (&wanted, found.first())
        && txn.committed_ms.is_some()
        && !world.accounts.may(&session.who, Privileges::SHOW, On::Table(&db, &txn.table))
    {
        return Err(detail("the simulator does not tell of loads into tables that an account cannot see"));
    }
    let columns = COLUMNS.map(|name| ColumnDef { name: name.to_owned(), kind: 254 }).into();
    Ok(Outcome::Rows(columns, found.into_iter().map(row).collect()))
}

/// A validated search condition.
enum Wanted {
    Id(i64),
    Label(String),
    LabelLike(Pattern),
    Status(TxnState),
}

fn wanted(release: Release, which: &Which) -> Result<Wanted, Fail> {
    let wrong = || {
        detail(
            "Where clause should looks like one of them: id = 123 or label =/like 'label' \
             or status = 'prepare/precommitted/committed/visible/aborted'",
        )
    };
    Ok(match which {
        Which::Missing => return Err(detail("Missing transaction id")),
        Which::Wrong => return Err(wrong()),
        Which::Id(id) => Wanted::Id(*id),
        // With an empty label, Doris searches for the unset ID, -1.
        Which::Label(label) | Which::LabelLike(label) if label.is_empty() => Wanted::Id(-1),
        Which::Label(label) => Wanted::Label(label.clone()),
        Which::LabelLike(pattern) => Wanted::LabelLike(Pattern::new(pattern).ok_or_else(|| {
            detail(format!("the simulator does not know what LABEL LIKE '{pattern}' finds: it is a regular expression"))
        })?),
        // Doris 4.0 rejects every STATUS filter: its parser produces a literal type that the command does not accept as
        // a string.
        Which::Status(_) if release >= Release::V4_0 => return Err(wrong()),
        Which::Status(_) if release == Release::V3_1 => {
            return Err(detail("the simulator does not know whether 3.1 takes STATUS"));
        }
        Which::Status(status) => Wanted::Status(
            TxnState::parse(status)
                .ok_or_else(|| detail("status should be prepare/precommitted/committed/visible/aborted"))?,
        ),
    })
}

fn newest_first(txns: &TxnManager, fits: impl Fn(&Txn) -> bool) -> Vec<&Txn> {
    let mut found: Vec<&Txn> = txns.txns().filter(|t| fits(t)).collect();
    found.reverse();
    found
}

/// The pattern of LABEL LIKE. Doris replaces `%` with `.*` and uses it as a regular expression, so `.` is a wildcard
/// and `_` is not.
#[derive(Debug)]
struct Pattern(Vec<Piece>);

#[derive(Clone, Copy, Debug)]
enum Piece {
    One(char),
    Any,
    Many(Option<char>),
}

impl Pattern {
    /// Returns `None` for unsupported regular expression syntax.
    fn new(text: &str) -> Option<Self> {
        let mut pieces = Vec::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            pieces.push(match c {
                '%' => Piece::Many(None),
                '.' => Piece::Any,
                '\\' => match chars.next()? {
                    // Doris turns `\%` into `\.*`, which matches any number of literal dots.
                    '%' => Piece::Many(Some('.')),
                    c if !c.is_alphanumeric() => Piece::One(c),
                    _ => return None,
                },
                '*' | '+' | '?' | '[' | ']' | '(' | ')' | '{' | '}' | '|' | '^' | '$' => return None,
                c => Piece::One(c),
            });
        }
        Some(Self(pieces))
    }

    fn fits(&self, label: &str) -> bool {
        fn go(pieces: &[Piece], text: &str) -> bool {
            let mut chars = text.chars();
            match pieces {
                [] => text.is_empty(),
                [Piece::One(c), rest @ ..] => chars.next() == Some(*c) && go(rest, chars.as_str()),
                [Piece::Any, rest @ ..] => chars.next().is_some() && go(rest, chars.as_str()),
                [Piece::Many(c), rest @ ..] => {
                    go(rest, text)
                        || chars.next().is_some_and(|next| c.is_none_or(|c| c == next) && go(pieces, chars.as_str()))
                }
            }
        }
        go(&self.0, label)
    }
}

fn row(t: &Txn) -> Vec<Option<Vec<u8>>> {
    let of_sql = t.coordinator.starts_with("FE: ");
    let coordinator = match of_sql {
        true => t.coordinator.clone(),
        false => format!("BE: {}", t.coordinator.split(':').next().unwrap_or("")),
    };
    let time = |ms: Option<i64>| ms.map(format_seconds);
    let texts = [
        Some(t.id.to_string()),
        Some(t.label.clone()),
        Some(coordinator),
        Some(t.state.name().to_owned()),
        Some(if of_sql { "INSERT_STREAMING" } else { "BACKEND_STREAMING" }.to_owned()),
        time(Some(t.prepared_ms)),
        time(t.precommitted_ms),
        time(t.committed_ms),
        time(t.published_ms),
        time(t.finished_ms),
        Some(t.reason.clone()),
        Some("0".to_owned()),
        Some("-1".to_owned()),
        Some(t.timeout_ms.to_string()),
        Some(String::new()),
    ];
    texts.map(|text| text.map(String::into_bytes)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_like_matches_as_a_regular_expression() {
        for (pattern, label, want) in [
            ("ms1_%", "ms1_a:2", true),
            ("ms1\\_%", "ms1_a", true),
            ("ms1_a", "ms1xa", false),
            ("ms1.a", "ms1xa", true),
            ("ms1_a", "ms1_ab", false),
            ("%b", "ms1_ab", true),
            ("a\\%", "a", true),
            ("a\\%", "ab", false),
            ("A%", "ab", false),
        ] {
            assert_eq!(Pattern::new(pattern).unwrap().fits(label), want, "{pattern} {label}");
        }
        assert!(Pattern::new("a+").is_none() && Pattern::new("\\d").is_none());
    }
}
