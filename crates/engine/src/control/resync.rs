//! Reading tables again: what may be asked for. Pure.

use crate::checkpoint::{PendingChanges, ResyncRequest, StoredState, StoredTable};
use crate::config::{self, NameCase};
use crate::control::protocol::Resync;
use crate::delivery::TableMode;

/// A captured table, as far as a request is about it.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) database: String,
    pub(crate) table: String,
    /// Its append targets, `db.table`.
    pub(crate) append: Vec<String>,
    /// It is read in one piece.
    pub(crate) whole: bool,
}

/// The captured tables of a stored state, and those that are to be captured again.
pub(crate) fn known(state: &StoredState, pending: &PendingChanges) -> Vec<Known> {
    let of_table = |database: &String, table: &String| {
        let appends = state.targets.iter().filter(|t| t.mode == TableMode::Append);
        appends
            .filter(|t| t.source.0 == *database && t.source.1 == *table)
            .map(|t| format!("{}.{}", t.sink.0, t.sink.1))
            .collect()
    };
    let known = |t: &StoredTable| Known {
        database: t.schema.database.clone(),
        table: t.schema.table.clone(),
        append: of_table(&t.schema.database, &t.schema.table),
        whole: t.whole,
    };
    let renewed = pending.renewals.iter().map(|r| Known {
        database: r.database.clone(),
        table: r.table.clone(),
        append: Vec::new(),
        whole: false,
    });
    state.tables.iter().map(known).chain(renewed).collect()
}

/// Whether the sink can do what is asked for. Lines that are written cannot be taken back one table at a time, nor under an engine
/// that writes to them: they begin anew as a whole.
pub(crate) fn check_sink(sink: &config::Sink, resync: &Resync, running: bool) -> Result<(), String> {
    if matches!(sink, config::Sink::Doris(_)) || (resync.all && resync.truncate && !running) {
        return Ok(());
    }
    Err("lines of JSON begin anew as a whole, and while no engine runs: `millstream resync -c FILE --all --truncate` then \
         empties their file, and the next run reads every table again"
        .to_owned())
}

/// The tables of a request, checked.
pub(crate) fn requests(resync: &Resync, known: &[Known], case: NameCase) -> Result<Vec<ResyncRequest>, String> {
    let mut requests: Vec<ResyncRequest> = Vec::new();
    let mut problems = Vec::new();
    let mut found: Vec<&Known> = if resync.all { known.iter().collect() } else { Vec::new() };
    for name in &resync.tables {
        let named = known.iter().find(|k| {
            // A database's name may hold points too.
            name.match_indices('.').any(|(at, _)| {
                let table = name.get(at.saturating_add(1)..).unwrap_or_default();
                name.get(..at).is_some_and(|d| case.same(d, &k.database)) && case.same(table, &k.table)
            })
        });
        if named.is_none() {
            let names: Vec<String> = known.iter().take(20).map(|k| format!("{}.{}", k.database, k.table)).collect();
            problems.push(format!("{name} is not captured; captured are: {}", names.join(", ")));
        }
        found.extend(named);
    }
    for k in found {
        if !resync.truncate && !k.append.is_empty() {
            problems.push(format!(
                "{}.{}: its append target {} would hold every row twice: give --truncate to empty all targets of the table \
                 first",
                k.database,
                k.table,
                k.append.join(", ")
            ));
            continue;
        }
        if !resync.truncate && k.whole {
            problems.push(format!(
                "{}.{} is read in one piece, which begins with empty targets: give --truncate to empty them first",
                k.database, k.table
            ));
            continue;
        }
        if !requests.iter().any(|r| r.database == k.database && r.table == k.table) {
            let (database, table) = (k.database.clone(), k.table.clone());
            requests.push(ResyncRequest { database, table, truncate: resync.truncate });
        }
    }
    if problems.is_empty() { Ok(requests) } else { Err(crate::text::lines(&problems)) }
}

/// What is answered to a request that is kept.
pub(crate) fn accepted(requests: &[ResyncRequest], running: bool) -> String {
    let mut names: Vec<String> = requests.iter().take(20).map(|r| format!("{}.{}", r.database, r.table)).collect();
    names.extend((requests.len() > 20).then(|| format!("and {} more", requests.len().saturating_sub(20))));
    let emptied = if requests.iter().any(|r| r.truncate) {
        ", its targets are emptied first"
    } else {
        "; rows that the source has lost before stay in its targets (--truncate removes them)"
    };
    let when = if running { "now, beside the stream" } else { "when an engine starts (none runs now)" };
    format!("{} will be read again {when}{emptied}", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(database: &str, table: &str, append: &[&str]) -> Known {
        Known {
            database: database.to_owned(),
            table: table.to_owned(),
            append: append.iter().map(ToString::to_string).collect(),
            whole: table == "whole",
        }
    }

    fn asked(tables: &[&str], truncate: bool, case: NameCase) -> Result<Vec<String>, String> {
        let captured = [
            known("shop", "orders", &[]),
            known("shop", "log", &["ods.log"]),
            known("a.b", "c", &[]),
            known("shop", "whole", &[]),
        ];
        let all = tables.is_empty();
        let resync = Resync { tables: tables.iter().map(ToString::to_string).collect(), all, truncate };
        let requests = requests(&resync, &captured, case)?;
        assert!(requests.iter().all(|r| r.truncate == truncate));
        Ok(requests.into_iter().map(|r| format!("{}.{}", r.database, r.table)).collect())
    }

    #[test]
    fn a_request_names_captured_tables_and_no_history_twice() {
        let case = NameCase::Sensitive;
        assert_eq!(asked(&["shop.orders", "shop.orders"], false, case).unwrap(), ["shop.orders"]);
        assert_eq!(asked(&["a.b.c"], false, case).unwrap(), ["a.b.c"]);
        assert_eq!(asked(&["Shop.Orders"], false, NameCase::Insensitive).unwrap(), ["shop.orders"]);
        let message = asked(&["Shop.Orders", "shop.log", "orders"], false, case).unwrap_err();
        for want in ["Shop.Orders is not captured", "shop.log: its append target ods.log", "orders is not captured"] {
            assert!(message.contains(want), "{message}");
        }
        assert!(asked(&["shop.whole"], false, case).unwrap_err().contains("one piece"));
        assert_eq!(asked(&["shop.log", "shop.whole"], true, case).unwrap(), ["shop.log", "shop.whole"]);
        assert_eq!(asked(&[], true, case).unwrap(), ["shop.orders", "shop.log", "a.b.c", "shop.whole"], "all of them");
    }

    #[test]
    fn lines_begin_anew_as_a_whole_or_not_at_all() {
        let flush = config::Flush { interval: core::time::Duration::ZERO, bytes: 1 };
        let lines = config::Sink::Jsonl(config::Jsonl { path: None, flush });
        for (all, truncate, running, may) in [
            (true, true, false, true),
            (true, true, true, false),
            (true, false, false, false),
            (false, true, false, false),
        ] {
            let suits = check_sink(&lines, &Resync { tables: Vec::new(), all, truncate }, running);
            assert_eq!(suits.is_ok(), may, "{all} {truncate} {running}: {suits:?}");
        }
    }
}
