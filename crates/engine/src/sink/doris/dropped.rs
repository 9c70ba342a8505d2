//! Takes the rows that the source has dropped out of an upsert target, inside Doris.
//!
//! The target's dropped table has one row for each drop and key, so a repeated copy adds nothing. A row that a rebuild has
//! in several tables is there in its last version.

pub(crate) mod columns;

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::internal::{
    Copied, DorisType, ExistingColumn, ExistingTable, RowSet, SchemaStep, Source, TableLayout, TargetColumn, quote_name,
};
use millstream_doris_sink::{DorisClient, Mode, SinkError, TargetTable};

use super::copy::ROWS_PER_COPY;
use super::empty::sweep;
use super::saved::unanswered::settle;
use crate::config::Drops;
use crate::name::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::evolve::columns::is_same_kind;
use crate::sink::evolve::fit::name_aside;
use crate::sink::removal::{Archive, Reason, grant};
use crate::topology::names::dropped_name;

/// The columns that a dropped table has before those of its target. The first two are its key.
const DROP: &str = "_ms_drop";
const KEY: &str = "_ms_key";
const DROPPED_AT: &str = "_ms_dropped_at";
const MAY_BE_DELETED: &str = "_ms_may_be_deleted";

const TIME: DorisType = DorisType::DateTime { fsp: 6 };
/// How long one attempt waits for a Doris job.
const JOB_WAIT: Duration = Duration::from_secs(10);

/// One drop in the source, as it applies to one target.
#[derive(Clone, Copy)]
pub(crate) struct DroppedRows<'a> {
    pub(crate) client: &'a DorisClient,
    pub(crate) target: &'a QualifiedName,
    /// The layout of the target's new tables.
    pub(crate) layout: &'a TableLayout,
    pub(crate) drops: Drops,
    /// Tells the drop from the target's others.
    pub(crate) number: i64,
    /// Its time, as Doris reads a DATETIME.
    pub(crate) time: &'a str,
    /// The columns that tell rows with the same key apart, if this stands for several drops.
    pub(crate) compared: &'a [String],
    /// Whether the rows are in a table that has missed changes, so that the source may have deleted them before the drop.
    pub(crate) may_be_deleted: bool,
    /// The renames of columns that some tables have missed; see `Rebuild::missed_renames`.
    pub(crate) renames: Option<&'a BTreeMap<String, Vec<(String, String)>>>,
}

/// Why a target's data may not be copied until the user has set `drops`, if there is a reason.
pub(crate) async fn obstacle(client: &DorisClient, target: &QualifiedName) -> Result<Option<String>, SinkError> {
    let restricted = client.checks().tables_with_row_policies().await?;
    let is_restricted = restricted.iter().any(|(database, table)| (&**database, &**table) == target.parts());
    Ok(is_restricted.then(|| {
        format!("the row policy of {target} would not cover a copy of its dropped data. Set schema.drops, and restart")
    }))
}

/// An expression that has the same text for the same key, also in a table with wider integers.
pub(crate) fn key_hash(keys: &[String]) -> String {
    let parts = keys.iter().map(|key| format!("COALESCE(MD5(CAST({} AS STRING)), '-')", quote_name(key)));
    format!("MD5(CONCAT({}))", Vec::from_iter(parts).join(", "))
}

/// The type in which a copy stores a column. A type that only a user's column can have becomes text.
fn copied_type(column: &ExistingColumn) -> DorisType {
    if DorisType::Boolean.matches_described(&column.type_text) {
        return DorisType::Boolean;
    }
    DorisType::parse(&column.type_text).unwrap_or(DorisType::String)
}

/// A column that no load fills.
pub(crate) fn planned(name: &str, doris_type: DorisType, nullable: bool) -> TargetColumn {
    TargetColumn { name: name.to_owned(), doris_type, nullable, source: Source::Column(usize::MAX) }
}

fn find<'c>(columns: &'c [ExistingColumn], name: &str) -> Option<&'c ExistingColumn> {
    columns.iter().find(|column| column.name.to_lowercase() == name.to_lowercase())
}

/// The replicas and buckets of a layout.
pub(crate) fn plain_layout(layout: &TableLayout) -> TableLayout {
    let mut plain = TableLayout::new(layout.replicas, layout.buckets);
    plain.properties.extend(layout.properties.iter().filter(|(key, _)| key.starts_with("replication_")).cloned());
    plain
}

/// Creates an upsert table beside `target`, with the replicas and buckets of its `layout`.
async fn create_beside(
    client: &DorisClient,
    target: &QualifiedName,
    layout: &TableLayout,
    table: &str,
    columns: Vec<TargetColumn>,
    key_columns: usize,
) -> Result<(), SinkError> {
    let database = target.database.to_string();
    let plain = plain_layout(layout).replicated(&client.catalog().replication(&database).await?);

    let is_permanent = true;
    millstream_doris_sink::internal::report_copy(target.parts(), table, is_permanent);
    let plan =
        TargetTable { database, table: table.to_owned(), mode: Mode::Upsert, columns, key_columns, staged: false };
    client.alter().create_table(&plan, &plain).await
}

/// Fails with a retryable error unless there are at least `expected` of the `copies`.
async fn confirm(client: &DorisClient, copies: RowSet<'_>, expected: u64) -> Result<(), SinkError> {
    let found = client.sql().count_all(copies).await?;
    if found >= expected {
        return Ok(());
    }
    let what = format!("copying dropped data to {}.{}", copies.database, copies.table);
    Err(SinkError::unconfirmed(what, format!("it has {found} of {expected} rows")))
}

/// Gives a table the column for marks, unless it has it.
pub(crate) async fn add_marks(client: &DorisClient, table: (&str, &str)) -> Result<(), SinkError> {
    let step = SchemaStep::Add { name: DELETED_AT.to_owned(), doris_type: TIME, default: None };
    client.alter().alter_table(table, &step, "", JOB_WAIT).await.map(drop)
}

/// Renames a column in the dropped table of `target` too. Safe to repeat.
pub(crate) async fn rename_column(
    client: &DorisClient,
    target: &QualifiedName,
    name: &str,
    to: &str,
) -> Result<(), SinkError> {
    let table = dropped_name(&target.table);
    let Some(found) = client.catalog().describe_table(&target.database, &table).await? else { return Ok(()) };
    if find(&found.columns, name).is_none() || found.keys != [DROP, KEY] {
        return Ok(());
    }

    let rename = SchemaStep::Rename { name: name.to_owned(), to: to.to_owned() };
    for step in set_aside(&found.columns, to).into_iter().chain([rename]) {
        client.alter().alter_table((&target.database, &table), &step, "", JOB_WAIT).await?;
    }
    Ok(())
}

/// The step that frees a column's name.
fn set_aside(columns: &[ExistingColumn], name: &str) -> Option<SchemaStep> {
    Some(SchemaStep::Rename { name: find(columns, name)?.name.clone(), to: name_aside(columns, name)? })
}

/// The steps that let a dropped table with these `columns` store the values of `wanted`.
fn steps_for(columns: &[ExistingColumn], wanted: &ExistingColumn) -> Vec<SchemaStep> {
    let name = wanted.name.clone();
    let doris_type = copied_type(wanted);
    let Some(there) = find(columns, &name) else { return vec![SchemaStep::Add { name, doris_type, default: None }] };

    let present = copied_type(there);
    if present == doris_type || is_same_kind(doris_type, present) && doris_type.fits_described(&there.type_text) {
        Vec::new()
    } else if is_same_kind(present, doris_type) && present.fits_described(&doris_type.to_string()) {
        vec![SchemaStep::Modify { name, doris_type, nullable: true }]
    } else {
        set_aside(columns, &name).into_iter().chain([SchemaStep::Add { name, doris_type, default: None }]).collect()
    }
}

impl DroppedRows<'_> {
    /// The condition for those rows that meet `condition`, and are not marked.
    pub(crate) fn unmarked(table: &ExistingTable, condition: Option<&str>) -> Option<String> {
        let is_live = find(&table.columns, DELETED_AT).map(|_| format!("{DELETED_AT} IS NULL"));
        condition.map(|sql| format!("({sql})")).into_iter().chain(is_live).reduce(|a, b| format!("{a} AND {b}"))
    }

    /// With `move`, copies `rows` of `table` into the dropped table, and checks that they are there. Safe to repeat.
    pub(crate) async fn save(&self, table: &ExistingTable, rows: RowSet<'_>) -> Result<(), SinkError> {
        if self.drops != Drops::Move {
            return Ok(());
        }
        settle(self.client, rows.database, rows.table).await?;
        let count = self.client.sql().count_all(rows).await?;
        if count == 0 {
            return Ok(());
        }

        let name = dropped_name(&self.target.table);
        let columns = self.present_columns(rows.table, table);
        self.prepare(&name, &Vec::from_iter(columns.iter().map(|(_, column)| column))).await?;

        let number = self.number.to_string();
        let key = key_hash(&[&table.keys, self.compared].concat());
        let mut values = vec![
            (DROP, Copied::Computed(&number)),
            (KEY, Copied::Computed(&key)),
            (DROPPED_AT, Copied::Text(self.time)),
            (MAY_BE_DELETED, Copied::Computed(if self.may_be_deleted { "1" } else { "0" })),
        ];
        values.extend(columns.iter().map(|(stored, column)| (&*column.name, Copied::Column(stored))));

        let mut copied = None;
        loop {
            copied = self.client.sql().copy_rows(rows.after(copied), (&name, &values), ROWS_PER_COPY).await?;
            if copied.is_none() {
                break;
            }
        }

        let is_of_drop = format!("{DROP} = {number}");
        confirm(self.client, RowSet::new((rows.database, &name), Mode::Upsert, rows.shard).matching(&is_of_drop), count)
            .await
    }

    /// The columns to copy under their present names, each with its name in the table.
    fn present_columns<'t>(&self, name: &str, table: &'t ExistingTable) -> Vec<(&'t str, ExistingColumn)> {
        let copied = table.columns.iter().filter(|column| column.name != DELETED_AT);
        let mut columns = Vec::from_iter(copied.map(|column| (&*column.name, column.clone())));

        for (old, new) in self.renames.and_then(|all| all.get(name)).into_iter().flatten() {
            // A rename that Doris has reported as rejected may have taken effect.
            if columns.iter().all(|(_, column)| column.name != *old) {
                continue;
            }
            // The source has dropped that one, and the swap saves it.
            columns.retain(|(_, column)| column.name == *old || column.name.to_lowercase() != new.to_lowercase());
            if let Some((_, column)) = columns.iter_mut().find(|(_, column)| column.name == *old) {
                column.name.clone_from(new);
            }
        }
        columns
    }

    /// Creates the dropped table, or adapts it to these columns.
    async fn prepare(&self, name: &str, columns: &[&ExistingColumn]) -> Result<(), SinkError> {
        let database = &*self.target.database;
        let Some(found) = self.client.catalog().describe_table(database, name).await? else {
            let mut all = vec![
                planned(DROP, DorisType::BigInt, false),
                planned(KEY, DorisType::VarChar(32), false),
                planned(DROPPED_AT, TIME, true),
                planned(MAY_BE_DELETED, DorisType::Boolean, true),
            ];
            all.extend(columns.iter().map(|column| planned(&column.name, copied_type(column), true)));
            return create_beside(self.client, self.target, self.layout, name, all, 2).await;
        };

        if found.keys != [DROP, KEY] {
            return Err(SinkError::config(format!(
                "the dropped rows of {} belong in {database}.{name}, which is another table. Rename or reroute it",
                self.target
            )));
        }
        for step in Vec::from_iter(columns.iter().flat_map(|column| steps_for(&found.columns, column))) {
            self.client.alter().alter_table((database, name), &step, "", JOB_WAIT).await?;
        }
        Ok(())
    }

    /// Marks or deletes `rows`, which must have been [saved](Self::save). Returns how many there were.
    pub(crate) async fn remove(&self, table: &ExistingTable, rows: RowSet<'_>) -> Result<u64, SinkError> {
        let mut archive = Archive { has_marks: find(&table.columns, DELETED_AT).is_some(), ..Archive::NONE };
        if self.drops == Drops::Keep {
            add_marks(self.client, (rows.database, rows.table)).await?;
            archive = Archive { has_marks: true, mark: Some(self.time), ..archive };
        }

        let Some(permit) = grant(Reason::RemovedInSource, archive) else { return Ok(0) };

        // The removal writes no new sequence number, which a start would take for a row of another process.
        let newest = self.client.sql().sample(rows, &format!("MAX({})", rows.sequence())).await?;
        let Some(newest) = newest else { return Ok(0) };
        sweep(self.client, rows.up_to(newest.parse().ok()), permit).await
    }

    /// Saves and removes those `rows` of `table` that meet `condition`. Marked rows stay.
    pub(crate) async fn take_out(
        &self,
        table: &ExistingTable,
        rows: RowSet<'_>,
        condition: Option<&str>,
    ) -> Result<u64, SinkError> {
        let unmarked = Self::unmarked(table, condition);
        self.save(table, unmarked.as_ref().map_or(rows, |sql| rows.matching(sql))).await?;
        self.remove(table, condition.map_or(rows, |sql| rows.matching(sql))).await
    }
}
