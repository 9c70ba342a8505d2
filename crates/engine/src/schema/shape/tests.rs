use std::path::Path;

use millstream_binlog::{Charset, Column, ColumnType};
use millstream_doris_sink::Mode;

use super::*;
use crate::config::{Config, NameCase};
use crate::name::QualifiedName;
use crate::schema::details::TableDetails;

fn config(sections: &str) -> Config {
    let text = format!(
        "name = \"p\"\n[source]\nurl = \"mysql://u@h\"\ntables = [\"d.*\"]\n[state]\ndir = \"s\"\n[sink]\ntype = \"doris\"\n\
         fe = [\"http://h\"]\nsql = \"h:9030\"\nuser = \"u\"\nhash_key = \"k\"\n{sections}"
    );
    Config::parse(Path::new("c.toml"), &text, &|_| None).unwrap()
}

fn bound(config: &Config, schema: &TableSchema, history: &ColumnHistory, sink: &str) -> Result<Shape, String> {
    let excluded = config.table_rules.excluded_of(schema, NameCase::Sensitive, true, &[]).unwrap();
    let details = TableDetails::default();
    let table =
        SourceTable { schema, defaults: &[], details: &details, excluded: &excluded, history, needs_full_scan: false };
    bind(config, NameCase::Sensitive, table, &QualifiedName::new("d", sink), Mode::Upsert).map(Option::unwrap)
}

/// Builds the shape for `d.t` from a `[[table]]` section with these settings.
pub(crate) fn shape_of(schema: &TableSchema, keys: &str) -> Shape {
    let config = config(&format!("[[table]]\nmatch = \"d.t\"\n{keys}"));
    config.shapes().collators.assume_source();
    bound(&config, schema, &ColumnHistory::default(), "t").unwrap()
}

/// `d.t` with text columns. The first is its key.
pub(crate) fn table(names: &str) -> TableSchema {
    let ty = ColumnType::VarChar { max_bytes: 40 };
    let column = |name: &str| Column {
        name: name.to_owned(),
        ty: ty.clone(),
        nullable: true,
        charset: Charset::Utf8mb4,
        collation: 46,
    };
    TableSchema {
        database: "d".into(),
        table: "t".into(),
        columns: names.split(' ').map(column).collect(),
        key: vec![0],
    }
}

fn columns(shape: &Shape) -> String {
    let show = |(column, origin): (&Column, &Origin)| match origin {
        Origin::Source(_, name) => format!("{}={name}", column.name),
        Origin::Computed { formula, .. } => format!("{}={}", column.name, formula.canonical),
        Origin::DeletedAt | Origin::LoadedAt | Origin::RowId | Origin::Fold(_) => format!("{}=", column.name),
    };
    shape.schema.columns.iter().zip(&shape.origins).map(show).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_route_applies_to_the_result_of_the_first_table_section() {
    let config = config(
        r#"[[route]]
        match = "d.t"
        to = "d.a"
        columns = { phone = "left(phone, 8)", tag = "'a'" }
        [[route]]
        match = "d.t"
        to = "d.b"
        [[table]]
        match = "d.t"
        exclude = ["ssn"]
        rename = { id = "pk" }
        columns.mail = "lower(mail)"
        [[table]]
        match = "d.*"
        rename = { other = "x" }
        columns = { Phone = "hash(phone)", mail = "hash(mail)", ssn = "hash(ssn)", card = "hash(card)" }"#,
    );
    let of = |sink| columns(&bound(&config, &table("id phone mail ssn"), &ColumnHistory::default(), sink).unwrap());
    assert_eq!(of("a"), "pk=id phone=left(hash(`phone`), 8) mail=lower(`mail`) tag='a'");
    assert_eq!(of("b"), "pk=id phone=hash(`phone`) mail=lower(`mail`)");
}

#[test]
fn settings_that_do_not_fit_name_their_key() {
    for (keys, expected) in [
        ("columns.id = \"md5(id)\"", "table[0].columns.id: \"id\" is a key column of d.t"),
        ("columns.id = \"hash(lower(id))\"", "only hash(id) can replace it"),
        ("columns.id = \"hash(phone)\"", "only hash(id) can replace it"),
        ("columns.id = \"CAST(id AS INT)\"", "only hash(id) can replace it"),
        ("columns.phnoe = \"hash(phnoe)\"", "table[0].columns.phnoe does not fit d.t: at character 6"),
        ("rename = { nope = \"x\" }", "table[0].rename.nope: d.t has no column \"nope\"; its columns: id, phone"),
        ("rename = { phone = \"ID\" }", "two columns would be named \"ID\""),
        ("filter = \"phone\"", "this is text, but this setting needs a condition"),
    ] {
        let config = config(&format!("[[table]]\nmatch = \"d.t\"\n{keys}"));
        let error = bound(&config, &table("id phone"), &ColumnHistory::default(), "t").unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_replaced_column_stays_secret_under_any_name() {
    let config = config("[[table]]\nmatch = \"d.*\"\ncolumns.phone = \"hash(phone)\"");
    let sections = config.shapes().of_table(&QualifiedName::new("d", "t"), NameCase::Sensitive);
    let names = |names: &str| names.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let shown = |schema: &TableSchema, history: &ColumnHistory| columns(&bound(&config, schema, history, "t").unwrap());

    // The masked column is renamed, and a new column takes its name.
    let now = table("id tel phone");
    let renamed = ColumnHistory::default().after(&sections, &names("id phone"), &now, &[Some(0), Some(1), None], true);
    assert_eq!(shown(&now, &renamed), "id=id tel=hash(`tel`) phone=hash(`phone`)");
    assert_eq!(renamed.stale_names(), ["phone (now tel)"]);

    // If part of the binlog was never read, any new column may be the masked one under a new name.
    let now = table("id a b");
    assert_eq!(
        shown(&now, &renamed.after(&sections, &names("id tel phone"), &now, &[Some(0), None, None], false)),
        "id=id"
    );

    // If the binlog shows that the masked column was dropped, new columns are replicated normally.
    let dropped = ColumnHistory::default().after(&sections, &names("id phone"), &now, &[Some(0), None, None], true);
    assert_eq!(shown(&now, &dropped), "id=id a=a b=b");
}

#[test]
fn an_expression_does_not_read_a_secret_that_takes_the_name_of_its_input() {
    let config = config("[[table]]\nmatch = 'd.t'\ncolumns = { phone = 'hash(phone)', label = 'upper(note)' }");
    let sections = config.shapes().of_table(&QualifiedName::new("d", "t"), NameCase::Sensitive);
    let now = table("id note phone");
    let before = ["id", "phone", "note"].map(str::to_owned);
    let swapped = ColumnHistory::default().after(&sections, &before, &now, &[0, 1, 2].map(Some), true);
    assert_eq!(
        columns(&bound(&config, &now, &swapped, "t").unwrap()),
        "id=id note=hash(`note`) phone=hash(`phone`) label=upper(`phone`)"
    );
}
