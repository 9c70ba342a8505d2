//! The tables that both pipelines have. `rig.up` is the database of their upsert targets.
//!
//! | Table | At the kill |
//! |---|---|
//! | `drifted` | `verify` has found a difference |
//! | `pay slip` | Doris 3.1 rejects its name and that of a column, so both are replaced |
//! | `yearly` | it keeps the rows of a dropped partition |
//! | `narrowed` | it keeps a dropped column |
//! | `big` | its snapshot is unfinished |
//! | `orders` | its last load is pre-committed |

use std::collections::BTreeSet;

use millstream_tests::doris::{Fault, Knob, Op, Profile, TxnState};
use millstream_tests::object_store::Store;
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server::Server;

use crate::upgrading::recipe::Recipe;
use crate::upgrading::stored;

/// Creates the tables. `big` is in another database at first, so that only its snapshot is slowed down.
macro_rules! create {
    () => {
        "CREATE TABLE orders (id INT PRIMARY KEY, n INT); INSERT INTO orders VALUES (1, 0), (2, 0); \
         CREATE TABLE drifted LIKE orders; INSERT INTO drifted TABLE orders; \
         CREATE TABLE `pay slip` (id INT PRIMARY KEY, `net (USD)` BIGINT UNSIGNED); INSERT INTO `pay slip` VALUES (1, 10); \
         CREATE TABLE yearly (id INT PRIMARY KEY, n INT) PARTITION BY RANGE (id) \
             (PARTITION old VALUES LESS THAN (10), PARTITION recent VALUES LESS THAN MAXVALUE); \
         INSERT INTO yearly VALUES (1, 0), (2, 0), (11, 0); \
         CREATE TABLE narrowed (id INT PRIMARY KEY, n INT, note VARCHAR(9)); INSERT INTO narrowed VALUES (1, 0, 'kept'); \
         CREATE DATABASE aside; CREATE TABLE aside.big LIKE orders; \
         INSERT INTO aside.big WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 300) SELECT i, 0 FROM r"
    };
}
pub(super) use create;

const BIG_ROWS: u64 = 300;

const DROPS: &str = "ALTER TABLE yearly DROP PARTITION old; ALTER TABLE narrowed DROP note; \
    INSERT INTO narrowed VALUES (2, 0)";
const DRIFT: &str = "SET sql_log_bin = 0; UPDATE drifted SET n = 7 WHERE id = 2";
const ADD_BIG: &str = "RENAME TABLE aside.big TO rel.big";
pub(super) const LAST_ORDERS: &str = "UPDATE orders SET n = 1 WHERE id = 1; DELETE FROM orders WHERE id = 2";

/// Removes the settings that the fixture adds to every configuration.
pub(super) fn remove_test_settings(rig: &mut Rig) {
    rig.snapshot.clear();
    rig.sink.clear();
    rig.edits.push(("retry_quarantined = \"0s\"".to_owned(), String::new()));
}

/// Brings a live pipeline to the point before its last transaction.
pub(super) fn prepare(rig: &Rig) {
    rig.source_sql(DROPS);
    rig.catch_up(&[]);

    rig.source_sql(DRIFT);
    rig.expect("verify rel.drifted", 3, "1 key differs");

    rig.succeeds(&["set", "rows_per_second=10"]);
    rig.source_sql(ADD_BIG);
    rig.until("a part of the snapshot", || rig.row_count(&rig.up, "big") >= 30);
    rig.succeeds(&["pause", "snapshots"]);
    rig.until("the rows that were read", || rig.table_status("big")["snapshot_rows"] == rig.row_count(&rig.up, "big"));

    let refusal = Fault::NotMaster { op: Op::Commit, text: None };
    rig.sim().set(Knob::always(refusal).table(&format!("{}.orders", rig.up)));
}

/// Repeats the source statements of [`prepare`].
pub(super) fn repeat(rig: &Rig) {
    for statements in [DROPS, DRIFT, ADD_BIG] {
        rig.source_sql(statements);
    }
}

/// Restores a fixture on Doris 4.0, which accepts the source's names. So only the state knows the replaced ones.
pub(super) fn restore(recipe: Recipe, store: Option<&Store>) -> Option<(Server, Rig)> {
    let (server, rig) = Recipe { doris: Profile::V4_0, ..recipe }.restore(store)?;

    let state = format!("{:?}", stored::values(&rig, store));
    assert_says(&state, &["comparisons", "difference", "per_target", "last_kept", "remark/naming"]);
    Some((server, rig))
}

pub(super) fn labels(rig: &Rig, state: TxnState) -> BTreeSet<String> {
    rig.transactions().into_iter().filter(|load| load.state == state).map(|load| load.label).collect()
}

/// The sorted rows of an upsert target.
#[track_caller]
pub(super) fn rows(rig: &Rig, columns: &str, table: &str) -> String {
    rig.query(&format!("SELECT {columns} FROM {}.{table}", rig.up)).join(", ")
}

/// Changes every table, runs the restored pipeline until it has caught up, and checks the targets.
pub(super) fn assert_continues(rig: &Rig) {
    let pre_committed = labels(rig, TxnState::PreCommitted);
    assert!(!pre_committed.is_empty());
    assert_eq!(rows(rig, "*", "orders"), "1 0, 2 0");
    let copied = rig.row_count(&rig.up, "big");
    assert!((30..BIG_ROWS).contains(&copied), "{copied}");
    assert_reports_the_difference(rig);

    rig.source_sql(
        "INSERT INTO orders VALUES (3, 0); INSERT INTO drifted VALUES (3, 0); INSERT INTO `pay slip` VALUES (2, 20); \
         INSERT INTO yearly VALUES (12, 0); INSERT INTO narrowed VALUES (3, 0); \
         UPDATE big SET n = 1 WHERE id IN (1, 300); DELETE FROM big WHERE id = 2",
    );
    // The difference makes the run fail at its end.
    let report = rig.run().expect(1, &["rel.drifted"]).json();
    // The history of `yearly` still had the rows of the dropped partition, and is corrected.
    let corrected = if rig.appends { rig.current_rows("yearly", &["id"]) } else { Vec::new() };
    assert!(!rig.appends || corrected == ["11", "12"], "{corrected:?}");
    assert_eq!(report["snapshot_rows"], BIG_ROWS - copied + corrected.len() as u64);
    assert!(pre_committed.is_subset(&labels(rig, TxnState::Visible)), "not all are committed: {pre_committed:?}");
    assert_eq!(labels(rig, TxnState::PreCommitted), BTreeSet::new());

    assert_eq!(rows(rig, "*", "orders"), "1 1, 3 0");
    assert_eq!(rows(rig, "*", "drifted"), "1 0, 2 0, 3 0");
    assert_eq!(rows(rig, "id, net__USD_", "pay_slip"), "1 10, 2 20");
    assert_eq!(rows(rig, "*", "yearly"), "1 0, 11 0, 12 0, 2 0");
    assert_eq!(rows(rig, "id, n, note", "narrowed"), "1 0 kept, 2 0 NULL, 3 0 NULL");
    let mut big = Vec::from_iter(rig.source_sql("TABLE big").iter().map(|row| row.join(" ")));
    big.sort();
    assert_eq!(rows(rig, "*", "big"), big.join(", "));
}

fn assert_reports_the_difference(rig: &Rig) {
    let difference = format!("{}.drifted", rig.up);
    let status = rig.expect("status --exit-code", 3, "differs from the source in 1 key");
    assert_eq!(status.matches("differs from the source").count(), 1, "{status}");
    assert_says(&status, &[&difference]);
}

/// Checks that a running pipeline knows the difference, the kept column and the kept rows.
pub(super) fn assert_remembers(rig: &Rig) {
    assert_reports_the_difference(rig);
    rig.expect("status rel.narrowed", 0, "columns that were dropped in the source or replaced: note");

    // Without the stored facts, a repair would delete the kept rows, and a rebuild would drop them.
    rig.expect("verify --repair rel.yearly", 0, "2 rows kept in Doris");
    rig.succeeds(&["resync", "--rebuild", "rel.yearly", "rel.narrowed"]);
    rig.catch_up(&["yearly", "narrowed"]);
    assert_eq!(rows(rig, "*", "yearly"), "1 0, 11 0, 12 0, 2 0");
    let dated = rig.old_tables(&rig.up, "narrowed");
    assert_eq!(Vec::from_iter(dated.iter().map(|table| rows(rig, "note", table))), ["NULL, NULL, kept"]);

    rig.expect("verify --repair rel.drifted", 3, "was repaired");
    rig.catch_up(&[]);
    assert_eq!(rows(rig, "*", "drifted"), "1 0, 2 7, 3 0");
    rig.expect("verify", 0, "");
}
