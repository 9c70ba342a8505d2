//! Checks the layout of new tables, and comments.

use millstream_binlog::ColumnValue::Int;
use millstream_doris_sink::layout::{Comments, TableLayout};
use millstream_doris_sink::{Mode, Op};

use crate::selftest::check::Check;
use crate::selftest::context::Context;
use crate::selftest::table::{Change, INT, SHORT_TEXT, Table, column, text};
use crate::selftest::verdict::{Verdict, expect};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "layout.settings",
        "a table gets its distribution, indexes, properties and size estimate",
        "targets cannot be created, or lack the configured layout",
        |cx| Box::pin(settings(cx)),
    ),
    Check::new(
        "layout.comments",
        "comments with Chinese text, quotes and backslashes are stored, changed and copied",
        "comments in Doris differ from those in the source; rows are not affected",
        |cx| Box::pin(comments(cx)),
    ),
];

async fn settings(cx: &Context<'_>) -> Verdict {
    let table =
        Table::plan(cx, Mode::Upsert, vec![0, 1], vec![column("id", INT), column("n", INT), column("v", SHORT_TEXT)])?;
    let mut layout = TableLayout::new(Some(cx.setup.replicas), None);
    (layout.estimated_bytes, layout.distribute) = (Some(0), vec!["id".to_owned()]);
    layout.indexes = vec!["INDEX by_v (v) USING INVERTED".to_owned()];
    layout.properties = vec![("compression".to_owned(), "snappy".to_owned())];
    cx.client.create_table_with(&table.plan, &layout).await?;
    table.describe().await?;
    let differences = cx.client.layout_differences(&table.plan, &layout).await?;
    expect("the settings that the table lacks", differences.join("; "), "")?;
    table.load(&[Change::new(Op::Create, 1, [Int(1), Int(2), text("a")])]).await?;
    table.expect("the rows", &["1|2|a"]).await
}

async fn comments(cx: &Context<'_>) -> Verdict {
    let table = Table::plan(cx, Mode::Upsert, vec![0], vec![column("id", INT), column("v", SHORT_TEXT)])?;
    let of = |[table, id, v]: [&str; 3]| {
        let mut comments = Comments::default();
        table.clone_into(&mut comments.table);
        comments.columns = vec![("id".to_owned(), id.to_owned()), ("v".to_owned(), v.to_owned())];
        comments
    };
    let expect_comments = async |what: &str, expected: &Comments| -> Verdict {
        cx.client.catch_up().await?;
        expect(what, cx.client.comments(cx.database, table.name()).await?.as_ref(), Some(expected))
    };
    let mut layout = TableLayout::new(Some(cx.setup.replicas), cx.setup.buckets);
    layout.comments = of(["订单's \"a\\b\"", "it's \"编号\"\n2", "it's a\\b"]);
    cx.client.create_table_with(&table.plan, &layout).await?;
    expect_comments("the comments of a new table", &layout.comments).await?;
    let changed = of(["新 \"c\\d\"", "", "c\\\\d's"]);
    cx.client.set_comments((cx.database, table.name()), Some(&changed.table), &changed.columns).await?;
    expect_comments("the changed comments", &changed).await?;
    cx.client.empty_table(cx.database, table.name(), &format!("{}_empty_", table.name())).await?;
    expect_comments("the comments after a swap with an empty copy", &changed).await
}
