//! Checks that each upsert table equals its source, and that each append table has every change once and in order.

use std::collections::BTreeSet;

use millstream_tests::doris::{DorisSim, TxnState};

use crate::every_io::setup::{Setup, padding};
use crate::every_io::source::{Rows, Source, TABLES};

/// Returns the differences found.
pub(crate) fn faults(setup: Setup, source: &Source, doris: &DorisSim) -> Vec<String> {
    let mut faults = Vec::new();
    for (at, table) in TABLES.iter().enumerate() {
        let here = source.rows(at);
        let there: Vec<(i64, Option<String>)> = doris.rows("up", table).into_iter().map(|row| pair(&row)).collect();
        if there != here.clone().into_iter().collect::<Vec<_>>() {
            faults.push(format!("up.{table}: source {here:?}, target {there:?}"));
        }
        let (database, log) = setup.append_target(table);
        let found = log_faults(doris.rows(database, &log), &here);
        faults.extend(found.into_iter().map(|fault| format!("{database}.{log}: {fault}")));
    }
    for database in ["up", "log"] {
        let open = |state| matches!(state, TxnState::Prepare | TxnState::PreCommitted);
        let left = doris.transactions(database).into_iter().filter(|txn| open(txn.state));
        faults.extend(left.map(|txn| format!("{database}: transaction {} is left {:?}", txn.id, txn.state)));
    }
    faults.iter().map(|fault| fault.replace(&padding(), "…")).collect()
}

fn pair(row: &[Option<String>]) -> (i64, Option<String>) {
    (row[0].as_ref().unwrap().parse().unwrap(), row[1].clone())
}

/// Columns before the source's own: `_ms_seq`, `_ms_op`, `_ms_gtid`, `_ms_file`, `_ms_pos`, `_ms_row`, `_ms_ts`.
const META: usize = 7;

fn log_faults(mut log: Vec<Vec<Option<String>>>, here: &Rows) -> Vec<String> {
    log.sort_by_key(|row| row[0].as_ref().unwrap().parse::<i64>().unwrap());
    let mut faults = Vec::new();
    let (mut seen, mut state) = (BTreeSet::new(), Rows::new());
    for row in &log {
        let op = row[1].as_deref().unwrap();
        if op != "r" && !seen.insert((row[2].clone(), row[5].clone())) {
            faults.push(format!("twice: {row:?}"));
        }
        let (id, note) = pair(&row[META..]);
        let fits = match op {
            "r" | "c" => state.insert(id, note).is_none(),
            "u" => state.insert(id, note).is_some(),
            "d" => state.remove(&id).is_some(),
            _ => false,
        };
        if !fits {
            faults.push(format!("cannot be: {row:?}"));
        }
    }
    if state != *here {
        faults.push(format!("source {here:?}, replay {state:?}"));
    }
    faults
}
