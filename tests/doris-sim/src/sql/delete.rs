//! DELETE. In merge-on-write tables, Doris writes a delete sign for each row, as a load would. For other tables, and
//! always in 2.1, it stores the predicate.

use super::exec::{db_of, detail, with_table};
use super::expr::Expr;
use super::parse::{Name, Parser, Select, Statement};
use super::privileges::{needs, needs_select};
use super::select::{Selected, run as read, select};
use super::{Fail, Outcome, Session};
use crate::accounts::{On, Privileges};
use crate::sql::errors::{Planner, sql_error};
use crate::table::Model;
use crate::types::ColType;
use crate::{Release, Shared};

pub(super) fn run(shared: &Shared, session: &Session, name: &Name, filter: Vec<Expr>) -> Result<Outcome, Fail> {
    let release = shared.release();
    let db = db_of(session, name.db.as_deref())?;
    let table = (db.as_str(), name.table.as_str());
    let mut columns = Vec::new();
    filter.iter().for_each(|e| e.columns(&mut columns));
    let columns: Vec<String> = columns.into_iter().map(str::to_owned).collect();
    let columns: Vec<&str> = columns.iter().map(String::as_str).collect();
    let conditions = Vec::from_iter(filter.iter().flat_map(conjuncts));
    let all = Select::rows(name.clone(), filter);
    let found = shared.world().snapshot(&db, &name.table);
    let Some(found) = found else {
        read(shared, session, &all)?;
        return Err(detail("the simulator lost a table"));
    };
    let schema = found.0.clone();
    let planned = select(shared, session, &all, found, false)?;
    if (Release::V3_0..Release::V4_0).contains(&release) {
        needs_select(shared, session, table, &columns)?;
    }
    let empty = with_table(shared, session, name, |_, table| table.version == 1)?;
    if empty && release >= Release::V3_0 {
        return Ok(Outcome::Remark(0, by_conditions("-1")));
    }
    if release < Release::V3_0 {
        needs(shared, session, Planner::Commands, (Privileges::LOAD, "LOAD"), On::Table(&db, &name.table))?;
    } else if !shared.may(&session.who, Privileges::LOAD, On::Table(&db, &name.table)) {
        let who = &session.who.name;
        let text = format!("LOAD command denied to user '{who}'@'127.0.0.1' for table '{db}: {}'", name.table);
        return Err(sql_error(release, Planner::Tables, 1142, text));
    }
    if schema.model != Model::Unique && release >= Release::V3_0 {
        check_predicates(release, &schema, &conditions)
            .map_err(|text| sql_error(release, Planner::Tables, 1105, text))?;
    }
    let Selected::Scan(_, scan) = planned else { return Ok(Outcome::Ok(0)) };
    if schema.model == Model::Unique && !schema.merge_on_write() && columns.iter().any(|c| !is_key(&schema, c)) {
        return Err(sql_error(
            release,
            Planner::Tables,
            1105,
            format!(
                "delete predicate on value column only supports Unique table with merge-on-write enabled and Duplicate \
                 table, but Table[{}] is an unique table without merge-on-write.",
                name.table
            ),
        ));
    }
    if schema.merge_on_write() && release >= Release::V3_0 {
        super::planner::check_scan(shared, session, table, &all.filter)?;
    }
    shared.world().check_quorum(&db, &name.table).map_err(detail)?;
    let id = {
        let mut world = shared.world();
        world.last_txn += 1;
        world.last_txn.to_string()
    };
    let hits = |row: &[u8]| {
        session.deleted_keys.as_ref().map_or_else(|| scan.hits(row), |keys| keys.contains(&key(&schema, row)))
    };
    let deleted = with_table(shared, session, name, |_, table| {
        table.record_delete(shared.clock.now_ms(), &shared.opts().limits);
        table.delete(hits)
    })?;
    if schema.merge_on_write() && release >= Release::V3_0 {
        return Ok(Outcome::Remark(deleted, format!("{{'label':'{LABEL}', 'status':'VISIBLE', 'txnId':'{id}'}}")));
    }
    Ok(Outcome::Remark(0, by_conditions(&id)))
}

fn conjuncts(condition: &Expr) -> Vec<Expr> {
    match condition {
        Expr::Binary("AND", left, right) => [conjuncts(left), conjuncts(right)].concat(),
        other => vec![other.clone()],
    }
}

/// A stored predicate must compare the column itself. The planner casts it if a constant has another type, and removes a
/// comparison that is always true. This rejects somewhat more than the FE.
fn check_predicates(release: Release, schema: &crate::table::Schema, conditions: &[Expr]) -> Result<(), String> {
    let is_always_true = |condition: &Expr| matches!(condition, Expr::Binary("<=", _, most) if matches!(&**most, Expr::Number(n) if *n == i64::MAX.to_string()));
    if release >= Release::V4_0 && conditions.iter().all(is_always_true) {
        return Err("delete command must contain filter".to_owned());
    }

    for condition in conditions {
        let (column, constants) = match condition {
            Expr::In(column, list) => (column, list.as_slice()),
            Expr::Binary(_, column, constant) => (column, std::slice::from_ref(&**constant)),
            _ => continue,
        };
        let Expr::Column { name, .. } = &**column else { continue };
        let Some(ty) = schema.column(name).map(|at| &schema.columns[at].ty) else { continue };
        if constants.iter().any(|constant| needs_cast(ty, constant)) {
            return Err(format!(
                "Delete fallback execution failed: delete command on with using clause only supports unique key model. \
                 Initial predicate check failed: Left expr should be column name, predicate: cast({name} as ...)"
            ));
        }
    }
    Ok(())
}

fn needs_cast(ty: &ColType, constant: &Expr) -> bool {
    let (text, is_quoted) = match constant {
        Expr::Negative(number) => return needs_cast(ty, number),
        Expr::Number(text) => (text, false),
        Expr::Text(text) => (text, true),
        _ => return false,
    };
    let whole_digits = text.trim_start_matches(['-', '0']).split('.').next().map_or(0, str::len);
    match ty {
        ColType::Boolean => !is_quoted || !["0", "1"].contains(&text.as_str()),
        ColType::TinyInt => text.parse::<i8>().is_err(),
        ColType::SmallInt => text.parse::<i16>().is_err(),
        ColType::Int => text.parse::<i32>().is_err(),
        ColType::BigInt => text.parse::<i64>().is_err(),
        ColType::Decimal { precision, scale } => !is_quoted || whole_digits > usize::from(precision - scale),
        _ => false,
    }
}

fn key(schema: &crate::table::Schema, row: &[u8]) -> Vec<u8> {
    let mut key = Vec::new();
    schema.key_of(row, &mut key);
    key
}

/// The keys that a DELETE currently matches, if Doris runs it as a load. That load has no sequence column, so it also
/// removes newer rows with these keys (`DeleteFromCommand.completeQueryPlan`,
/// `BaseTablet::calc_segment_delete_bitmap`).
pub(super) fn read_keys(shared: &Shared, session: &Session, sql: &str) -> Option<Vec<Vec<u8>>> {
    let Statement::Delete { table, filter } = Parser::new(shared.release(), sql).ok()?.parse().ok()? else {
        return None;
    };
    let found = shared.world().snapshot(&db_of(session, table.db.as_deref()).ok()?, &table.table)?;
    let schema = Some(found.0.clone()).filter(|schema| schema.merge_on_write() && shared.release() >= Release::V3_0)?;
    let Selected::Scan(_, scan) = select(shared, session, &Select::rows(table, filter), found, false).ok()? else {
        return None;
    };
    Some(scan.rows().map(|(row, _)| key(&schema, row)).collect())
}

fn is_key(schema: &crate::table::Schema, name: &str) -> bool {
    schema.column(name).is_some_and(|i| schema.columns[i].key)
}

/// A DELETE leaves no transaction that could be looked up by its label.
const LABEL: &str = "the simulator does not label a DELETE";

/// The info string of a DELETE that is stored as a predicate.
fn by_conditions(id: &str) -> String {
    format!("{{'label':'{LABEL}', 'txnId':'{id}', 'status':'VISIBLE'}}")
}
