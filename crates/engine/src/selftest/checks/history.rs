//! Checks the statements that correct a history, and those that erase rows from it.

use millstream_doris_sink::internal::{APPEND_SEQ, RowSet};
use millstream_doris_sink::{Mode, Op};

use crate::selftest::check::Check;
use crate::selftest::context::Context;
use crate::selftest::table::{Change, Table};
use crate::selftest::verdict::{Problem, Verdict, ensure, expect};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "history.correct",
        "a history gets one delete for each current row of a dropped partition",
        "after DROP PARTITION, a history shows rows as current that the source has dropped",
        |cx| Box::pin(correct(cx)),
    ),
    Check::new(
        "history.erase",
        "DELETE removes listed keys and old rows, and spares newer ones",
        "`millstream erase` fails, or removes the wrong rows",
        |cx| Box::pin(erase(cx)),
    ),
    Check::new(
        "history.checksum",
        "a checksum of some columns tells equal rows from different ones",
        "a rebuild or a swap can drop a table with rows that only Doris has, or keep one needlessly",
        |cx| Box::pin(checksum(cx)),
    ),
];

/// A history in which key 1 was updated and key 2 deleted. The sequence numbers are 1 to 6.
async fn history<'c>(cx: &'c Context<'c>) -> Result<Table<'c>, Problem> {
    let table = Table::simple(cx, Mode::Append).await?;
    let changes = [
        Change::simple(Op::Create, 1, 1, "old"),
        Change::simple(Op::Create, 2, 2, "gone"),
        Change::simple(Op::Create, 3, 3, "it's 订单"),
        Change::simple(Op::Create, 4, 4, "other"),
        Change::simple(Op::Update, 5, 1, "new"),
        Change::simple(Op::Delete, 6, 2, "gone"),
    ];
    table.load(&changes).await?;
    Ok(table)
}

/// The rows in their order, such as `1|c|old`.
async fn lines(table: &Table<'_>, condition: &str) -> Result<Vec<String>, Problem> {
    let rows = format!("{} WHERE {condition} ORDER BY `{APPEND_SEQ}`, `id`", table.sql_name());
    let rows = table.cx.query(&format!("SELECT `id`, `_ms_op`, `v` FROM {rows}")).await?;
    Ok(rows.into_iter().map(|row| Vec::from_iter(row.into_iter().flatten()).join("|")).collect())
}

async fn correct(cx: &Context<'_>) -> Verdict {
    let table = history(cx).await?;
    let sql = cx.client.sql();
    let key = ["id".to_owned()];
    let columns = table.describe().await?.columns;
    let rows = sql.since_truncation(RowSet::new((cx.database, table.name()), Mode::Append, None)).await?;

    ensure(sql.has_current(rows, &key, "`v` = 'new'").await?, "the last row of a key does not count as current")?;
    ensure(!sql.has_current(rows, &key, "`v` = 'old'").await?, "an earlier row of a key counts as current")?;

    for _ in 0..2 {
        let dropped = rows.up_to(Some(6)).matching("`id` < 4");
        sql.append_deletes(dropped, &key, &columns, (7, "2026-01-02 03:04:05")).await?;
    }
    let added = lines(&table, &format!("`{APPEND_SEQ}` = 7")).await?;
    expect("the rows that a repeated correction has added", added, ["1|d|new", "3|d|it's 订单"])
}

async fn erase(cx: &Context<'_>) -> Verdict {
    let table = history(cx).await?;
    let remove = async |term: &str, up_to: i64| {
        let terms = [term.to_owned(), format!("`{APPEND_SEQ}` <= {up_to}"), "`_ms_op` <> 't'".to_owned()];
        cx.client.removal().delete_where(cx.database, table.name(), &terms).await
    };

    remove("`v` IN ('it''s 订单', 'NEW', 'gone')", 5).await?;
    let left = ["1|c|old", "4|c|other", "1|u|new", "2|d|gone"];
    expect("the rows after some values were erased", lines(&table, "1 = 1").await?, left)?;

    remove("`id` IN ('2', '7')", 6).await?;
    remove(&format!("`{APPEND_SEQ}` NOT IN (4, 5)"), 5).await?;
    expect("the rows after old ones were pruned", lines(&table, "1 = 1").await?, ["4|c|other", "1|u|new"])
}

async fn checksum(cx: &Context<'_>) -> Verdict {
    let table = history(cx).await?;
    let columns = ["id", "v"].map(str::to_owned);
    let sum = async |sequence: i64| {
        let rows = RowSet::new((cx.database, table.name()), Mode::Append, None);
        cx.client.sql().checksum(rows.after(sequence.checked_sub(1)).up_to(Some(sequence)), &columns).await
    };

    expect("the checksum of an equal row", sum(6).await?, sum(2).await?)?;
    ensure(sum(1).await? != sum(5).await?, "rows with different values have the same checksum")
}
