//! Checks that each upsert table equals its source, and that each append table has every change once and in order.

use std::collections::BTreeSet;

use millstream_tests::doris::{DorisSim, TxnState};

use crate::every_io::setup::{Setup, padding};
use crate::every_io::source::{Row, Source, TABLES};

/// Returns the differences found.
pub(crate) fn faults(setup: Setup, source: &Source, doris: &DorisSim) -> Vec<String> {
    let mut faults = Vec::new();
    for (at, table) in TABLES.iter().enumerate() {
        let here = source.rows(at);
        let there = doris.sql(&format!("SELECT id, note FROM up.{table}")).unwrap_or_default();
        let mut there = Vec::from_iter(there.iter().map(|row| pair(row)));
        there.sort();
        if there != here {
            faults.push(format!("up.{table}: source {here:?}, target {there:?}"));
        }
        let (database, log) = setup.append_target(table);
        let has_key = setup.keyless_table() != Some(at);
        let found = log_faults(doris.rows(database, &log), &here, has_key);
        faults.extend(found.into_iter().map(|fault| format!("{database}.{log}: {fault}")));
    }
    for database in ["up", "log"] {
        let open = |state| matches!(state, TxnState::Prepare | TxnState::PreCommitted);
        let left = doris.transactions(database).into_iter().filter(|txn| open(txn.state));
        faults.extend(left.map(|txn| format!("{database}: transaction {} is left {:?}", txn.id, txn.state)));
    }
    faults.iter().map(|fault| fault.replace(&padding(), "…")).collect()
}

fn pair(row: &[Option<String>]) -> Row {
    (row[0].as_ref().unwrap().parse().unwrap(), row[1].clone())
}

/// Columns before the source's own: `_ms_seq`, `_ms_op`, `_ms_gtid`, `_ms_file`, `_ms_pos`, `_ms_row`, `_ms_ts`.
const META: usize = 7;

fn log_faults(mut log: Vec<Vec<Option<String>>>, here: &[Row], has_key: bool) -> Vec<String> {
    log.sort_by_key(|row| row[0].as_ref().unwrap().parse::<i64>().unwrap());
    let mut faults = Vec::new();
    let mut seen = BTreeSet::new();
    let mut state = Vec::<Row>::new();
    for row in &log {
        let op = row[1].as_deref().unwrap();
        if op != "r" && !seen.insert((row[2].clone(), row[5].clone())) {
            faults.push(format!("twice: {row:?}"));
        }

        let values = pair(&row[META..]);
        let earlier = state.iter().position(|it| if has_key { it.0 == values.0 } else { *it == values });
        match (op, earlier) {
            ("r" | "c", _) if earlier.is_none() || !has_key => state.push(values),
            ("u", Some(at)) if has_key => state[at] = values,
            ("d", Some(at)) => drop(state.remove(at)),
            _ => faults.push(format!("cannot be: {row:?}")),
        }
    }

    state.sort();
    if state != here {
        faults.push(format!("source {here:?}, replay {state:?}"));
    }
    faults
}
