//! Checks the lookups that find the deleted rows of a mirror.

use millstream_binlog::{Column, ColumnType, ColumnValue};
use millstream_doris_sink::internal::mirror::{Chooser, ComparedColumn};
use millstream_doris_sink::internal::{Conversion, ROW_ID, quote_name};
use millstream_doris_sink::{Mode, Op};

use crate::selftest::check::Check;
use crate::selftest::context::{Context, Payload};
use crate::selftest::samples::{Sample, all};
use crate::selftest::table::{Change, Encoding, INT, Table, column};
use crate::selftest::verdict::{Problem, Verdict, ensure, expect};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "mirror.lookup",
        "a deleted row is found by a value of every type",
        "an update or a delete quarantines the mirror of a table without a key, which is then rebuilt",
        |cx| Box::pin(every_type(cx)),
    ),
    Check::new(
        "mirror.large",
        "Doris accepts the largest lookup",
        "a change of many rows quarantines a mirror; restore the default of the FE setting expr_children_limit",
        |cx| Box::pin(largest(cx)),
    ),
];

/// The most different rows that one lookup asks for.
const LOOKUP_ROWS: i64 = 1000;
/// More rows than any of the tables has.
const PAGE_ROWS: usize = 4000;
/// The sequence number of the first delete.
const DELETES_FROM: i64 = 10_000;

type Row = Vec<ColumnValue<'static>>;

async fn every_type(cx: &Context<'_>) -> Verdict {
    let samples = all();
    let mut columns = Vec::from_iter(samples.iter().map(|sample| sample.column.clone()));
    columns.push(column("c_boolean", ColumnType::TinyInt { unsigned: false }));
    let table = plan(cx, columns)?.converted("c_boolean", Conversion::Boolean).create().await?;

    // Row n has the nth value of each column. The last row has only NULLs.
    let mut rows = Vec::new();
    for n in 0..=samples.iter().map(|sample| sample.values.len()).max().unwrap_or(0) {
        let value = |sample: &Sample| sample.values.get(n).map(|(value, _)| *value);
        let boolean = [0, 1].map(ColumnValue::Int).get(n).copied();
        let values = samples.iter().map(value).chain([boolean]);
        rows.push(Vec::from_iter(values.map(|value| value.unwrap_or(ColumnValue::Null))));
    }
    table.cx.deliver(&encode(&table, Op::Create, 1, rows.iter().chain(&rows))?).await?;

    // A lookup has conditions for only some columns, so each is also tried alone.
    let deletes = encode(&table, Op::Delete, DELETES_FROM, rows.iter())?;
    for (name, column) in compared(&table) {
        let chooser = look_up(&table, &deletes, vec![column]).await?;
        ensure(chooser.unmatched() == 0, &format!("a lookup by {name} did not find all rows"))?;
    }

    delete(&table, deletes).await?;
    let second_copies = (1..).skip(rows.len()).take(rows.len());
    expect("the IDs after deleting one copy of each row", ids(&table).await?, Vec::from_iter(second_copies))
}

async fn largest(cx: &Context<'_>) -> Verdict {
    let columns = Vec::from_iter((0..12).map(|at| column(&format!("c{at}"), INT)));
    let rows = Vec::from_iter((0..=LOOKUP_ROWS).map(|n| vec![ColumnValue::Int(n); columns.len()]));
    let table = plan(cx, columns)?.create().await?;
    table.cx.deliver(&encode(&table, Op::Create, 1, rows.iter())?).await?;

    delete(&table, encode(&table, Op::Delete, DELETES_FROM, rows.iter().skip(1))?).await?;
    expect("the IDs after deleting all rows but the first", ids(&table).await?, [1])
}

/// Plans a mirror with these columns.
fn plan<'c>(cx: &'c Context<'c>, mut columns: Vec<Column>) -> Result<Table<'c>, Problem> {
    let key = vec![columns.len()];
    columns.push(Column { nullable: false, ..column(ROW_ID, ColumnType::BigInt { unsigned: false }) });
    Table::plan(cx, Mode::Upsert, key, columns)
}

/// Encodes rows with ascending sequence numbers, which are also their IDs.
fn encode<'r>(table: &Table<'_>, op: Op, first: i64, rows: impl Iterator<Item = &'r Row>) -> Result<Payload, Problem> {
    let change = |(seq, row): (i64, &Row)| Change::new(op, seq, row.iter().copied().chain([ColumnValue::Int(seq)]));
    table.encode(Encoding::Auto, &Vec::from_iter((first..).zip(rows).map(change)))
}

fn compared<'t>(table: &'t Table<'_>) -> Vec<(&'t str, ComparedColumn)> {
    let mut columns = Vec::new();
    for source in table.schema.columns.iter().filter(|column| column.name != ROW_ID) {
        let planned = table.plan.columns.iter().find(|planned| planned.name == source.name);
        let is_json = source.ty == ColumnType::Json;
        let compared = planned.map(|planned| ComparedColumn::new(planned.name.clone(), planned.doris_type, is_json));
        columns.extend(compared.map(|compared| (source.name.as_str(), compared)));
    }
    columns
}

async fn look_up(table: &Table<'_>, deletes: &Payload, columns: Vec<ComparedColumn>) -> Result<Chooser, Problem> {
    let mut chooser = Chooser::of_load(&deletes.columns, deletes.body.clone(), columns).map_err(unreadable)?;
    let mut session = table.cx.session.lock().await;
    while let Some(lookup) = chooser.next_lookup().map_err(unreadable)? {
        chooser.offer(&lookup.page(&mut session, table.cx.database, table.name(), 0, PAGE_ROWS).await?);
    }
    Ok(chooser)
}

/// Looks up the deleted rows by all columns, and sends the load with their IDs.
async fn delete(table: &Table<'_>, deletes: Payload) -> Verdict {
    let columns = compared(table).into_iter().map(|(_, column)| column).collect();
    let chooser = look_up(table, &deletes, columns).await?;
    expect("the rows that a lookup did not find", chooser.unmatched(), 0)?;

    let mut body = Vec::new();
    chooser.write(&mut body).map_err(unreadable)?;
    table.cx.deliver(&Payload { body: bytes::Bytes::from(body).into(), ..deletes }).await
}

async fn ids(table: &Table<'_>) -> Result<Vec<i64>, Problem> {
    let id = quote_name(ROW_ID);
    let rows = table.cx.query(&format!("SELECT {id} FROM {} ORDER BY {id}", table.sql_name())).await?;
    Ok(rows.into_iter().flatten().filter_map(|id| id?.parse().ok()).collect())
}

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn unreadable(error: std::io::Error) -> Problem {
    Problem::Wrong(error.to_string())
}
