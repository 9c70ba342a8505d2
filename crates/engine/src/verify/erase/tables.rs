//! Finds the Doris tables that can have rows of a target.

use millstream_doris_sink::internal::{APPEND_SEQ, ExistingTable, Model};
use millstream_doris_sink::{DorisClient, SinkError};

use crate::name::QualifiedName;
use crate::topology::names::{dated_prefix, dropped_name};
use crate::verify::receipt::PlaceKind;

/// The length of `20261226_041500_3f9a`.
const DATE_AND_TAG: usize = 20;

pub(super) struct Table {
    pub(super) name: QualifiedName,
    pub(super) kind: PlaceKind,
    pub(super) found: ExistingTable,
    /// Another table from which it may have come, because dated names shorten long ones.
    pub(super) rival: Option<String>,
}

impl Table {
    pub(super) fn has_column(&self, name: &str) -> bool {
        self.found.columns.iter().any(|column| column.name.to_lowercase() == name.to_lowercase())
    }

    pub(super) fn is_history(&self) -> bool {
        self.found.model == Model::Duplicate && self.has_column(APPEND_SEQ) && self.has_column("_ms_op")
    }
}

/// The name from which a dated one was made, or its start.
pub(super) fn dated_stem(table: &str) -> Option<&str> {
    let (prefix, date) = table.split_at_checked(table.len().checked_sub(DATE_AND_TAG)?)?;
    let is_date = date.bytes().take(8).all(|byte| byte.is_ascii_digit());
    if is_date { prefix.strip_suffix("_until_") } else { None }
}

pub(super) fn is_dated(table: &QualifiedName, target: &QualifiedName) -> bool {
    let has_prefix = |stem| format!("{stem}_until_") == dated_prefix(&target.table);
    table.database == target.database && dated_stem(&table.table).is_some_and(has_prefix)
}

/// Lists a target's table, its dropped rows and its dated tables, as far as they exist.
pub(super) async fn list(
    client: &DorisClient,
    target: &QualifiedName,
    old_tables: &[QualifiedName],
) -> Result<Vec<Table>, SinkError> {
    let prefix = dated_prefix(&target.table);
    let similar = client.catalog().tables(&target.database, prefix.trim_end_matches("_until_")).await?;
    let dropped = dropped_name(&target.table);

    let is_rival = |name: &&String| {
        let is_own = **name == *target.table || name.ends_with("_ms_dropped") || dated_stem(name).is_some();
        !is_own && dated_prefix(name) == prefix
    };
    let rival = similar.iter().find(is_rival);

    let beside = |table: &str| QualifiedName::new(&target.database, table);
    let dated = similar.iter().map(|name| beside(name)).filter(|name| is_dated(name, target));
    let mut names = vec![(target.clone(), PlaceKind::Target, None), (beside(&dropped), PlaceKind::Dropped, None)];
    names.extend(dated.map(|name| (name, PlaceKind::Dated, rival.cloned())));
    names.extend(old_tables.iter().map(|name| (name.clone(), PlaceKind::Dated, None)));

    let mut tables = Vec::new();
    for (name, kind, rival) in names {
        let Some(found) = client.catalog().describe_table(&name.database, &name.table).await? else { continue };
        let mut table = Table { name, kind, found, rival };
        if kind == PlaceKind::Target && table.is_history() {
            table.kind = PlaceKind::History;
        }
        tables.push(table);
    }
    Ok(tables)
}
