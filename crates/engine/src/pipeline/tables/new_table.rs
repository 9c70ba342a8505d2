//! Completes the description of a table that the binlog has created or renamed.

use millstream_doris_sink::Mode;
use millstream_wire::Connection;

use super::add_table::{PrepareError, TablePreparer};
use crate::checkpoint::DetachedTable;
use crate::checkpoint::new_table::{EarlierRows, NewTable};
use crate::key::Collations;
use crate::name::QualifiedName;
use crate::planner::TableSpec;
use crate::planner::new_table::{beginnings, predict};
use crate::schema::catalog::{Catalog, CatalogTable};
use crate::schema::ddl::Question;
use crate::schema::{absence, reach};
use crate::sink::unanswered;
use crate::topology::{Beginning, Begins};

fn needs_snapshot(reason: &str) -> PrepareError {
    PrepareError::NeedsSnapshot(reason.to_owned())
}

impl TablePreparer {
    /// The definition of a new table that the catalog no longer shows.
    pub(super) async fn predicted(
        &self,
        connection: &mut Connection,
        new: &NewTable,
    ) -> Result<(CatalogTable, Collations), PrepareError> {
        let unknown = || needs_snapshot("its first definition is not known");
        let definition = new.definition.as_ref().ok_or_else(unknown)?;
        if !absence::is_permitted(connection, &new.name).await? {
            return Err(needs_snapshot("the source user may not read all of it"));
        }

        let facts =
            reach::answer(connection, &Question { tables: [new.name.clone()].into(), ..Question::default() }).await?;
        let collation = reach::database_collation(connection, &new.name.database).await?;
        let collation = collation.and_then(|name| facts.collations.get(&name).copied());
        let table = predict(&self.config, self.case, &new.name, definition, &facts, collation).ok_or_else(unknown)?;

        let collations = Collations::read(connection, [&table.schema]).await?;
        let mut catalog = Catalog {
            case: self.case,
            tables: vec![table],
            collations,
            warnings: Vec::new(),
            misspelled: Vec::new(),
            left_out: Vec::new(),
        };
        catalog.configure(&self.config, |_, _| true);
        Ok((catalog.tables.pop().ok_or_else(unknown)?, catalog.collations))
    }

    /// Decides how the targets of a new table begin. Without any, the table begins like one that the binlog has not shown.
    /// `renewal` is the state of an earlier table with its name, or of the shard that was renamed to it.
    pub(super) async fn beginning(
        &self,
        (id, new): (u64, &NewTable),
        table: &TableSpec,
        routes: &[(QualifiedName, Mode)],
        renewal: Option<&DetachedTable>,
    ) -> Result<Beginning, PrepareError> {
        let is_renamed_shard = new.rows == EarlierRows::OfShard;
        let is_known = renewal.is_some() && !is_renamed_shard;
        let mut absent = Vec::new();
        let is_renamed = matches!(new.rows, EarlierRows::InDoris(_));
        for (route, _) in routes.iter().filter(|(route, _)| table.shard(route).is_none()) {
            // Any other route gets its table when the targets are created.
            let Some(client) = self.client.as_ref().filter(|_| is_renamed || is_known) else { break };
            if client.catalog().describe_table(&route.database, &route.table).await.map_err(unanswered)?.is_none() {
                absent.push(route.clone());
            }
        }

        let mut targets = beginnings(&self.config, new, table, routes, &absent)?;

        // The shard may be dropped before its snapshot, and the rows that Doris keeps then need its changes.
        let has_rows = |heir: &DetachedTable| routes.iter().all(|(route, mode)| mode.is_history() || heir.owns(route));
        if is_renamed_shard && !table.needs_full_scan() && renewal.is_some_and(|it| it.is_heir() && has_rows(it)) {
            return Ok(Beginning { id, targets, absent });
        }

        let is_read = |(_, begins): &(_, Begins)| *begins == Begins::WithSnapshot;
        if new.end.is_some() && targets.iter().all(is_read) {
            return Err(needs_snapshot("it has lost its name before its earlier rows were read"));
        }

        // A snapshot includes the table's changes, but a history that continues and marked rows need each of them.
        let policy = self.config.table_rules.schema(&new.name.database, &new.name.table, self.case);
        let needs_changes = is_known
            && (policy.marks_truncates || !table.needs_full_scan())
            && (routes.iter().any(|(_, mode)| mode.is_history()) || self.config.keeps_deleted(&new.name, self.case));
        // So do the rows of a partition that is dropped before the snapshot has read them.
        let may_lose_rows = matches!(&new.rows, EarlierRows::InDoris(former) if former.notes.partitions.is_some());
        if targets.iter().all(is_read) && !needs_changes && !may_lose_rows {
            if !new.is_in_catalog() {
                return Err(needs_snapshot("Doris does not have its earlier rows"));
            }
            targets.clear();
        }
        Ok(Beginning { id, targets, absent })
    }
}
