//! The FE's SQL error codes and message formats.

use super::exec::db_of;
use super::schemata::is_system;
use super::{Fail, Session, fail};
use crate::{Release, Shared};

/// Groups statements by the Doris release that moved them to the new planner (Nereids). That planner reports every
/// error with code 1105.
#[derive(Clone, Copy, Debug)]
pub(super) enum Planner {
    /// CREATE TABLE, SELECT, SET and ADMIN SHOW FRONTEND CONFIG, which use the new planner since Doris 3.0.
    Tables,
    /// All other statements, which use the new planner since Doris 4.0.
    Commands,
}

/// Builds an error. Only the old planner reports `code`.
pub(super) fn sql_error(release: Release, planner: Planner, code: u16, text: impl Into<String>) -> Fail {
    let taken_over = match planner {
        Planner::Tables => Release::V3_0,
        Planner::Commands => Release::V4_0,
    };
    let code = if release < taken_over { code } else { 1105 };
    fail(code, state(code), format!("errCode = 2, detailMessage = {}", text.into()))
}

/// An exception thrown during parsing.
pub(super) fn thrown(exception: &str, text: &str) -> Fail {
    fail(1105, "HY000", format!("{exception}, msg: {text}"))
}

/// A "not supported" error, which does not depend on the planner.
pub(super) fn not_supported(text: &str) -> Fail {
    fail(1235, "42000", format!("Not Supported: {text}"))
}

/// The given database, or else the session's.
pub(super) fn database(shared: &Shared, session: &Session, planner: Planner, db: Option<&str>) -> Result<String, Fail> {
    db_of(session, db).map_err(|_| sql_error(shared.release(), planner, 1046, "No database selected"))
}

/// Like [`database`], but also checks that it exists.
pub(super) fn known_database(shared: &Shared, session: &Session, db: Option<&str>) -> Result<String, Fail> {
    let db = database(shared, session, Planner::Commands, db)?;
    if is_system(&db) || shared.world().dbs.contains_key(&db) {
        return Ok(db);
    }
    Err(sql_error(shared.release(), Planner::Commands, 1049, format!("Unknown database '{db}'")))
}

/// The SQL state that goes with a code.
fn state(code: u16) -> &'static str {
    match code {
        1046 => "3D000",
        1044 | 1049 | 1102 | 1103 | 1141 | 1142 | 1166 | 1223 | 1227 | 5064 | 5089 => "42000",
        1050 => "42S01",
        1051 | 1109 => "42S02",
        1054 => "42S22",
        1060 => "42S21",
        _ => "HY000",
    }
}
