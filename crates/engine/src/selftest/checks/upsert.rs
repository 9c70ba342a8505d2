//! Checks the features of merge-on-write tables that keep an upsert target equal to its source.

use millstream_binlog::ColumnType;
use millstream_binlog::ColumnValue::{Int, Null};
use millstream_doris_sink::internal::{APPEND_SEQ, Copied, RowSet, StaleRows, flexible};
use millstream_doris_sink::{LoadBody, Mode, Op};

use crate::selftest::check::Check;
use crate::selftest::context::Context;
use crate::selftest::table::{Change, Encoding, INT, SHORT_TEXT, Table, column, text};
use crate::selftest::verdict::Problem;
use crate::selftest::verdict::{Verdict, expect, expect_rejection};
use crate::sink::doris::dropped::key_hash;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "upsert.delete",
        "the delete sign removes a row, and the key can be inserted again",
        "rows that are deleted in the source stay in Doris",
        |cx| Box::pin(delete(cx)),
    ),
    Check::new(
        "upsert.sequence",
        "the change with the highest sequence number wins, in any order of loads",
        "an old change can overwrite a newer one, or restore a deleted row",
        |cx| Box::pin(sequence(cx)),
    ),
    Check::new(
        "upsert.partial",
        "a partial update changes its own columns and keeps the others",
        "updates are lost or erase other columns, unless the source has binlog_row_image = FULL",
        |cx| Box::pin(partial(cx)),
    ),
    Check::new(
        "upsert.missing_key",
        "a partial update of a missing key is rejected",
        "rows with made-up NULLs can appear, unless the source has binlog_row_image = FULL",
        |cx| Box::pin(missing_key(cx)),
    ),
    Check::new(
        "upsert.flexible",
        "each row of a flexible update changes its own columns and keeps the others",
        "updates are lost or erase other columns, unless the source has binlog_row_image = FULL",
        |cx| Box::pin(flexible_update(cx)),
    ),
    Check::new(
        "upsert.bulk",
        "of several changes of a key in one load, the one with the highest sequence number wins",
        "bulk loads leave old or deleted rows, unless sink.flush.bulk_bytes = 0",
        |cx| Box::pin(bulk(cx)),
    ),
    Check::new(
        "upsert.sweep",
        "INSERT … SELECT removes the rows below a sequence number, and no others",
        "resync --sweep and a changed filter quarantine the target, or leave stale rows",
        |cx| Box::pin(sweep(cx)),
    ),
    Check::new(
        "upsert.copy",
        "INSERT … SELECT copies rows to another table with their sequence numbers",
        "a rebuild of a target with keep_deleted loses marked rows, or marks live ones",
        |cx| Box::pin(copy(cx)),
    ),
];

async fn delete(cx: &Context<'_>) -> Verdict {
    let table = Table::simple(cx, Mode::Upsert).await?;
    table.load(&[1, 2, 3].map(|id| Change::simple(Op::Create, id, id, "a"))).await?;
    table.load_as(Encoding::Csv, &[Change::simple(Op::Delete, 4, 1, "a")]).await?;
    // A minimal row image has only the key.
    table
        .load_as(Encoding::Json, &[Change::new(Op::Delete, 5, [Int(2)]), Change::new(Op::Delete, 6, [Int(9)])])
        .await?;
    table.expect("the rows after deletes", &["3|a"]).await?;
    table.load(&[Change::simple(Op::Create, 7, 1, "b")]).await?;
    table.expect("the rows after a deleted key was inserted again", &["1|b", "3|a"]).await
}

async fn sequence(cx: &Context<'_>) -> Verdict {
    // Consecutive sequence numbers so large that they differ only if compared as full 64-bit integers.
    const OLD: i64 = i64::MAX - 2;
    const NEW: i64 = i64::MAX - 1;
    let table = Table::simple(cx, Mode::Upsert).await?;
    let old = [(Op::Update, 1), (Op::Update, 2), (Op::Delete, 3)].map(|(op, id)| Change::simple(op, OLD, id, "old"));
    let new = [(Op::Update, 1), (Op::Delete, 2), (Op::Update, 3)].map(|(op, id)| Change::simple(op, NEW, id, "new"));
    table.load(&new).await?;
    for encoding in [Encoding::Csv, Encoding::Json] {
        table.load_as(encoding, &old).await?;
        table.expect("the rows after older changes arrived late", &["1|new", "3|new"]).await?;
    }
    table.load(&[Change::simple(Op::Update, i64::MAX, 1, "newest")]).await?;
    table.expect("the rows after a newer change", &["1|newest", "3|new"]).await
}

async fn partial(cx: &Context<'_>) -> Verdict {
    let table = Table::with(cx, Mode::Upsert, &[column("v", SHORT_TEXT), column("Count", INT)]).await?;
    // Load the Doris column `Count` as `count`, because the source's column names may differ in letter case.
    let table = table.reshaped(&[column("v", SHORT_TEXT), column("count", INT)])?;
    table.load(&[1, 2].map(|id| Change::new(Op::Create, id, [Int(id), text("a"), Int(7)]))).await?;
    let set = |seq, id, ordinal, value| Change { op: Op::Update, seq, values: vec![(0, Int(id)), (ordinal, value)] };
    table.load_as(Encoding::Auto, &[set(10, 1, 2, Int(8))]).await?;
    table.load_as(Encoding::Json, &[set(11, 2, 1, Null)]).await?;
    table.expect("the rows after partial updates", &["1|a|8", "2|NULL|7"]).await?;
    table.load(&[set(9, 1, 2, Int(0))]).await?;
    table.expect("the rows after an older partial update arrived late", &["1|a|8", "2|NULL|7"]).await
}

async fn missing_key(cx: &Context<'_>) -> Verdict {
    let table = Table::with(cx, Mode::Upsert, &[column("v", SHORT_TEXT), column("n", INT)]).await?;
    table.load(&[Change::new(Op::Create, 1, [Int(1), text("a"), Int(7)])]).await?;
    table.load(&[Change::simple(Op::Update, 2, 1, "b")]).await?;
    let missing = table.load(&[Change::simple(Op::Update, 3, 2, "c")]).await;
    expect_rejection(missing, "Doris accepted a partial update of a key that is not in the table")?;
    table.expect("the rows after the rejected update", &["1|b|7"]).await
}

async fn flexible_update(cx: &Context<'_>) -> Verdict {
    cx.client.expect_partial_rows(true);
    let table = Table::with(cx, Mode::Upsert, &[column("v", SHORT_TEXT), column("n", INT)]).await?;
    if !flexible::is_supported(&table.plan, cx.setup.cluster) {
        return Err(Problem::Fallback {
            reason: "flexible partial updates require Doris 3.1",
            consequence: "each set of updated columns is a separate load, unless the source has binlog_row_image = FULL",
        });
    }
    table.load(&[1, 2].map(|id| Change::new(Op::Create, id, [Int(id), text("a"), Int(7)]))).await?;
    let set = |seq, id, ordinal, value| Change { op: Op::Update, seq, values: vec![(0, Int(id)), (ordinal, value)] };
    table.load(&[set(10, 1, 2, Int(8)), set(11, 2, 1, Null)]).await?;
    table.expect("the rows after a flexible update", &["1|a|8", "2|NULL|7"]).await?;
    table.load(&[set(9, 1, 2, Int(0)), set(12, 2, 1, text("b"))]).await?;
    table.expect("the rows after an older change arrived late", &["1|a|8", "2|b|7"]).await
}

/// Checks a load in which a key occurs more than once. Bulk loads concatenate batches without removing duplicate keys.
async fn bulk(cx: &Context<'_>) -> Verdict {
    let table = Table::simple(cx, Mode::Upsert).await?;
    let first = [
        (Op::Create, 1, 1, "old"),
        (Op::Create, 2, 2, "old"),
        (Op::Delete, 3, 3, "old"),
        (Op::Update, 777_777, 4, "new"),
    ];
    let second =
        [(Op::Update, 5, 1, "new"), (Op::Delete, 6, 2, "new"), (Op::Create, 7, 3, "new"), (Op::Update, 8, 4, "old")];
    let [first, second] = [first, second]
        .map(|rows| table.encode(Encoding::Auto, &rows.map(|(op, seq, id, v)| Change::simple(op, seq, id, v))));
    let mut load = first?;
    let second = second?;
    if let (LoadBody::Memory(parts), LoadBody::Memory(more)) = (&load.body, &second.body) {
        load.body = Vec::from_iter(parts.iter().chain(more.iter()).cloned()).into();
    }
    load.rows = load.rows.saturating_add(second.rows);
    cx.deliver(&load).await?;
    table.expect("the rows after a load with duplicate keys", &["1|new", "3|new", "4|new"]).await
}

async fn sweep(cx: &Context<'_>) -> Verdict {
    let table =
        Table::with(cx, Mode::Upsert, &[column("v", SHORT_TEXT), column("at", ColumnType::DateTime { fsp: 0 })])
            .await?;
    let row = |seq, id| Change::new(Op::Read, seq, [Int(id), text("a"), Null]);
    let all = RowSet::new((cx.database, table.name()), Mode::Upsert, None);
    table.load(&[1, 2, 3, 4].map(|id| row(id, id))).await?;
    cx.client.removal().sweep(all, 1, StaleRows::Mark { column: "at", value: "2026-01-02 03:04:05" }).await?;
    cx.client.removal().sweep(all, 2, StaleRows::DeleteUnmarked("at")).await?;
    let rows = ["1|a|2026-01-02 03:04:05", "3|a|NULL", "4|a|NULL"];
    table.expect("the rows after a sweep that skips marked rows", &rows).await?;
    cx.client.removal().sweep(all, 3, StaleRows::Delete).await?;
    table.expect("the rows after a sweep", &["4|a|NULL"]).await?;
    table.load(&[row(5, 1)]).await?;
    table.expect("the rows after a swept key was loaded again", &["1|a|NULL", "4|a|NULL"]).await
}

async fn copy(cx: &Context<'_>) -> Verdict {
    let columns = [column("v", SHORT_TEXT), column("at", ColumnType::DateTime { fsp: 0 })];
    let old = Table::with(cx, Mode::Upsert, &columns).await?;
    let new = Table::with(cx, Mode::Upsert, &columns).await?;
    let row = |seq, id, v| Change::new(Op::Read, seq, [Int(id), text(v), Null]);
    old.load(&[1, 2, 3].map(|id| row(id, id, "old"))).await?;
    let all = RowSet::new((cx.database, old.name()), Mode::Upsert, None);
    cx.client.removal().sweep(all, 1, StaleRows::Mark { column: "at", value: "2026-01-01 00:00:00" }).await?;
    new.load(&[row(9, 2, "new")]).await?;
    let rows = RowSet::new((cx.database, old.name()), Mode::Upsert, None);
    let columns =
        [("id", Copied::Column("id")), ("v", Copied::Column("v")), ("at", Copied::OrElse("2026-02-02 00:00:00"))];
    let [marked, live, missed] = ["1|old|2026-01-01 00:00:00", "2|new|NULL", "3|old|2026-02-02 00:00:00"];
    let copied = cx.client.sql().copy_rows(rows, (new.name(), &columns), 2).await?;
    new.expect("the rows after the first part of a copy", &[marked, live]).await?;
    cx.client.sql().copy_rows(rows.after(copied), (new.name(), &columns), 2).await?;
    new.expect("the rows after a copy", &[marked, live, missed]).await?;
    cx.client.removal().sweep(rows.after(Some(2)), 3, StaleRows::Delete).await?;
    old.expect("the rows after a sweep that spares the oldest", &[marked, "2|old|NULL"]).await?;

    // Dropped rows are found by the hashes of their keys.
    let key = key_hash(&["id".to_owned()]);
    let is_missing = format!("{key} NOT IN (SELECT {key} FROM {})", rows.sql());
    let missing = RowSet::new((cx.database, new.name()), Mode::Upsert, None).matching(&is_missing);
    let newest = cx.client.sql().sample(missing, &format!("MAX({})", missing.sequence())).await?;
    expect("the sequence number of the row that another table lacks", newest.as_deref(), Some("3"))?;
    cx.client.removal().sweep(missing, 3, StaleRows::Delete).await?;
    new.expect("the rows after a sweep of those that another table lacks", &[marked, live]).await?;

    let history = Table::with(cx, Mode::Append, &[]).await?;
    let copy = Table::with(cx, Mode::Append, &[]).await?;
    let [rows, copies] = [&history, &copy].map(|table| RowSet::new((cx.database, table.name()), Mode::Append, None));
    for _ in 0..2 {
        cx.client.sql().append_once(rows, &[(APPEND_SEQ.to_owned(), "1".to_owned())]).await?;
        cx.client.sql().copy_rows(rows, (copy.name(), &[(APPEND_SEQ, Copied::Column(APPEND_SEQ))]), 2).await?;
    }
    expect("the number of rows after a repeated copy of a history", cx.client.sql().count_all(copies).await?, 1)
}
