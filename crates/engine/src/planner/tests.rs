//! Tests the planner's decision for each `on_existing` value, Doris table condition, target mode and snapshot method,
//! and for shards.

use std::path::Path;

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::{Cluster, DorisType, Shard, TableLayout};

use super::merged::MergedTable;
use super::*;
use crate::checkpoint::{StoredTable, TableNotes};
use crate::config::{Config, NameCase};
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink::doris::checks::observed::Observed;
use crate::sink::shards::ShardOrigin;
use millstream_doris_sink::Mode::{self, Append, Upsert};

fn sink() -> QualifiedName {
    QualifiedName::new("ods", "t")
}

const SETTINGS: [&str; 4] = ["fail", "truncate", "keep", "replace"];
const INT: ColumnType = ColumnType::Int { unsigned: false };

/// A configuration for the tables of `d`. `more` continues its `[sink]` section.
pub(crate) fn config(more: &str) -> Config {
    let text = format!(
        "name = 'p'\n[source]\nurl = 'mysql://u@h'\ntables = ['d.*']\n[state]\ndir = 's'\n\
         [sink]\ntype = 'doris'\nfe = ['http://h']\nsql = 'h:9030'\nuser = 'u'\n{more}"
    );
    Config::parse(Path::new("c.toml"), &text, &|_| None).unwrap()
}

fn cluster() -> Cluster {
    Cluster::of("Doris version doris-3.0.8")
}

/// The table `(id INT PRIMARY KEY, v TYPE)`, and the Doris table that it needs.
fn planned(config: &Config, ty: ColumnType, mode: Mode, needs_full_scan: bool) -> (TableSpec, TargetTable) {
    let column =
        |name: &str, ty| Column { name: name.into(), ty, nullable: false, charset: Charset::Binary, collation: 63 };
    let columns = vec![column("id", INT), column("v", ty)];
    let schema = TableSchema { database: "d".into(), table: "t".into(), columns, key: vec![0] };
    let table = StoredTable { schema, index: None, defaults: Vec::new(), details: Default::default(), needs_full_scan };
    let spec = TableSpec::new(config, NameCase::Sensitive, table, &TableNotes::default()).unwrap();
    let plan = spec.plan(&spec.mapping(&sink(), mode).unwrap(), &sink(), mode).unwrap();
    (spec, plan)
}

fn observed(condition: &str, mut table: TargetTable) -> Observed {
    let column = table.columns.iter_mut().find(|column| column.name == "v").unwrap();
    if condition.contains("other type") {
        column.doris_type = DorisType::Date;
    }
    if condition.contains("other column") {
        column.name = "w".into();
    }
    let table = (condition != "missing").then(|| table.as_created());
    Observed { cluster: cluster(), table, has_rows: condition.contains("rows") }
}

fn summary(decision: &Decision) -> &'static str {
    match decision {
        Decision::Create => "create",
        Decision::Use { rows: Rows::None, .. } => "use",
        Decision::Use { rows: Rows::Truncate, .. } => "truncate",
        Decision::Use { rows: Rows::Keep | Rows::Continue, .. } => "keep",
        Decision::Use { rows: Rows::Replace, .. } | Decision::Replace { .. } => "replace",
        Decision::Reject { code: StopReason::TargetHasRows, .. } => "has rows",
        Decision::Reject { code: StopReason::TargetChanged, .. } => "differs",
        Decision::Reject { .. } => "rejected",
    }
}

#[test]
fn each_existing_table_gets_the_documented_decision() {
    for (mode, needs_full_scan) in [(Upsert, false), (Upsert, true), (Append, false), (Append, true)] {
        for (condition, expected) in [
            ("missing", ["create"; 4]),
            ("empty", ["use"; 4]),
            ("rows", ["has rows", "truncate", if needs_full_scan { "has rows" } else { "keep" }, "replace"]),
            ("other type", ["differs", "differs", "differs", "replace"]),
            ("other type, rows", ["differs", "differs", "differs", "replace"]),
            ("other column", ["differs", "differs", "differs", "replace"]),
            ("other column, rows", ["differs", "differs", "differs", "replace"]),
        ] {
            let decided = SETTINGS.map(|setting| {
                let config = &config(&format!("on_existing = '{setting}'"));
                let (spec, plan) = planned(config, INT, mode, needs_full_scan);
                let target = Target {
                    config,
                    spec: &spec,
                    notes: &TableNotes::default(),
                    sink: &sink(),
                    mode,
                    is_returning: false,
                };
                summary(&target.decide(&TableLayout::default(), &observed(condition, plan)).unwrap())
            });
            assert_eq!(decided, expected, "{condition}, {mode:?}, full scan: {needs_full_scan}");
        }
    }
}

#[test]
fn the_rows_of_a_new_shard_follow_on_existing() {
    for (mode, needs_full_scan) in [(Upsert, false), (Upsert, true), (Append, false), (Append, true)] {
        let decided = SETTINGS.map(|setting| {
            let config = &config(&format!("on_existing = '{setting}'"));
            let (spec, ..) = planned(config, INT, mode, needs_full_scan);
            shard_rows(config, &spec, Shard::new(("ods", "t"), "a"), mode, ShardOrigin::Unknown).ok()
        });
        assert_eq!(
            decided,
            [None, Some(Rows::Truncate), (!needs_full_scan).then_some(Rows::Keep), Some(Rows::Replace)]
        );
    }
}

#[test]
fn a_merged_table_rejects_only_the_shards_that_it_cannot_hold() {
    let config = config("");
    let layout = TableLayout::default();
    for mode in [Upsert, Append] {
        let plan = |ty| planned(&config, ty, mode, false).1;
        let shards = [ColumnType::Date, INT, INT, ColumnType::BigInt { unsigned: false }].map(|ty| plan(ty).merged());
        let merged = MergedTable::of(shards.iter().map(|shard| (shard, &layout))).unwrap();
        let fits = |found: Option<&TargetTable>| {
            let misfits = merged.decide(cluster(), found.map(TargetTable::as_created).as_ref());
            misfits.map(|all| Vec::from_iter(all.iter().map(Option::is_none))).map_err(|(code, _)| code)
        };
        assert_eq!(fits(None), Ok(vec![false, true, true, true]));
        assert_eq!(fits(Some(&shards[0])), Ok(vec![true, false, false, false]));
        assert_eq!(fits(Some(&plan(INT))), Err(StopReason::TargetChanged));
    }
}
