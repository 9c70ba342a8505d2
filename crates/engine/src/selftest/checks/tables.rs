//! Checks statements on whole tables: swapping, emptying, and the lookups that guard a running pipeline.

use millstream_binlog::ColumnValue::Int;
use millstream_doris_sink::internal::{Carried, DorisType, NameSum, SchemaStep};
use millstream_doris_sink::{Mode, Op};

use super::alter::apply;
use crate::selftest::check::{Check, Scope};
use crate::selftest::context::Context;
use crate::selftest::table::{Change, INT, Table, column};
use crate::selftest::verdict::{Verdict, ensure, expect};
use crate::sink::doris::patience::TABLE_TIMEOUT;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "tables.sql_port",
        "tables can be created, altered and read through this address",
        "the pipeline stops or quarantines tables while it uses this address; remove it from sink.sql",
        |cx| Box::pin(sql_port(cx)),
    )
    .on(Scope::EachSqlPort),
    Check::new(
        "tables.swap",
        "a rebuilt table replaces its target",
        "rebuilds do not finish, so the target keeps its old rows or is quarantined",
        |cx| Box::pin(swap(cx)),
    ),
    Check::new(
        "tables.rename",
        "a table can be kept under another name",
        "rebuilds that keep the old table do not finish, or clear text in that table is not reported",
        |cx| Box::pin(rename(cx)),
    ),
    Check::new(
        "tables.empty",
        "a table can be emptied, by a swap and by TRUNCATE",
        "after TRUNCATE in the source or resync --truncate, the target keeps old rows or is quarantined",
        |cx| Box::pin(empty(cx)),
    ),
    Check::new(
        "tables.column_check",
        "Doris shows whether a target has lost a column, also if it was added again",
        "a column that is dropped in Doris may not be noticed, or each epoch describes every table",
        |cx| Box::pin(column_check(cx)),
    ),
    Check::new(
        "tables.ownership",
        "only one of two processes can update a marker table",
        "a second process with a copy of the state is not detected",
        |cx| Box::pin(ownership(cx)),
    ),
];

async fn sql_port(cx: &Context<'_>) -> Verdict {
    let table = Table::simple(cx, Mode::Upsert).await?;
    table.load(&[Change::simple(Op::Create, 1, 1, "a")]).await?;
    table.expect("the rows", &["1|a"]).await?;
    apply(&table, SchemaStep::Add { name: "n".to_owned(), doris_type: DorisType::Int, default: None }).await?;
    table.expect_selected("the rows after adding a column", "*", &["1|a|NULL"]).await
}

async fn expect_gone(cx: &Context<'_>, table: &str) -> Verdict {
    cx.client.catalog().catch_up().await?;
    ensure(
        cx.client.catalog().describe_table(cx.database, table).await?.is_none(),
        &format!("the table {table} still exists"),
    )
}

async fn swap(cx: &Context<'_>) -> Verdict {
    let old = Table::simple(cx, Mode::Upsert).await?;
    old.load(&[Change::simple(Op::Create, 1, 1, "a")]).await?;
    let new = Table::plan(cx, Mode::Upsert, vec![0], vec![column("id", INT), column("v", INT)])?;
    cx.client.alter().create_rebuilt(old.name(), &new.plan, &Carried::default()).await?;
    new.describe().await?;
    new.load(&[Change::new(Op::Read, 2, [Int(2), Int(7)])]).await?;
    let erases = true;
    cx.client.removal().erasing(erases).replace_table(cx.database, old.name(), new.name()).await?;
    // The swap must drop the old table. If both tables remained, running the statement twice would swap them back.
    expect_gone(cx, new.name()).await?;
    let swapped = old.reshaped(&[column("v", INT)])?;
    swapped.load(&[Change::new(Op::Create, 3, [Int(3), Int(8)])]).await?;
    swapped.expect("the rows after the swap", &["2|7", "3|8"]).await
}

async fn rename(cx: &Context<'_>) -> Verdict {
    let table = Table::simple(cx, Mode::Append).await?;
    table.load(&[Change::simple(Op::Create, 1, 1, "a")]).await?;
    let kept = Table::plan(cx, Mode::Append, vec![0], table.schema.columns.clone())?;
    cx.client.removal().replace_table(cx.database, kept.name(), table.name()).await?;
    expect_gone(cx, table.name()).await?;
    let listed = cx.client.catalog().tables(cx.database, kept.name()).await?;
    ensure(listed.iter().any(|name| name == kept.name()), "SHOW TABLES … LIKE does not list the new name")?;
    kept.expect("the rows under the new name", &["1|a"]).await
}

async fn empty(cx: &Context<'_>) -> Verdict {
    let table = Table::simple(cx, Mode::Upsert).await?;
    table.load(&[Change::simple(Op::Create, 1, 1, "a")]).await?;
    cx.client.removal().empty_table(cx.database, table.name(), &format!("{}_empty_", table.name())).await?;
    table.describe().await?;
    table.load(&[Change::simple(Op::Create, 2, 2, "b")]).await?;
    table.expect("the rows after a swap with an empty copy and one load", &["2|b"]).await?;
    cx.client.removal().truncate(cx.database, table.name()).await?;
    table.expect("the rows after TRUNCATE", &[]).await
}

async fn column_check(cx: &Context<'_>) -> Verdict {
    let table = Table::with(cx, Mode::Upsert, &[column("größe", INT), column("Count", INT)]).await?;
    expect_names(cx, table.name(), &["id", "größe", "Count"]).await?;
    let before = cx.client.catalog().column_ids(cx.database, table.name(), TABLE_TIMEOUT).await?;
    apply(&table, SchemaStep::Drop { name: "größe".to_owned() }).await?;
    cx.client.catalog().catch_up().await?;
    expect_names(cx, table.name(), &["id", "Count"]).await?;

    apply(&table, SchemaStep::Add { name: "größe".to_owned(), doris_type: DorisType::Int, default: None }).await?;
    let now = cx.client.catalog().column_ids(cx.database, table.name(), TABLE_TIMEOUT).await?;
    let kept = now.iter().filter(|column| column.id.is_some() && before.contains(column));
    let expected: &[&str] = if before.iter().all(|column| column.id.is_some()) { &["id", "Count"] } else { &[] };
    expect("the columns that have kept their ID", Vec::from_iter(kept.map(|column| column.name.as_str())), expected)
}

async fn expect_names(cx: &Context<'_>, table: &str, names: &[&str]) -> Verdict {
    // Few and many tables are checked with different statements.
    for count in [1, 10] {
        let found = cx.client.catalog().name_sums(&vec![(cx.database, table); count]).await?;
        let what = format!("the checksum of the column names {}", names.join(", "));
        expect(&what, found.last().copied().flatten(), Some(NameSum::of(names.iter().copied())))?;
    }
    Ok(())
}

async fn ownership(cx: &Context<'_>) -> Verdict {
    let client = &cx.client;
    let database = cx.database;
    let table = cx.setup.scratch.table_name();
    client.ownership().create_mark(database, &table, "initial", cx.setup.replicas.clone()).await?;
    client.ownership().replace_mark(database, &table, "initial", "winner").await?;
    match client.ownership().replace_mark(database, &table, "initial", "loser").await {
        Err(error) if error.is_retryable() => return Err(error.into()),
        second => ensure(second.is_err(), "Doris replaced the same mark twice")?,
    }
    expect("the mark", client.ownership().mark(database, &table).await?.as_deref(), Some("winner"))
}
