//! Decides whether an existing Doris table is replaced (`sink.on_existing = "replace"`). A replacement is an ordinary rebuild.

use millstream_doris_sink::client::DorisClient;
use millstream_doris_sink::table::{FoundTable, TargetColumn};
use millstream_doris_sink::{SinkError, TargetTable};

/// An existing table that cannot be loaded as it is.
pub(crate) struct Replacement<'t> {
    plan: &'t TargetTable,
    found: FoundTable,
}

impl<'t> Replacement<'t> {
    /// `None` if the table does not exist, or is empty and compatible.
    pub(crate) async fn of(client: &DorisClient, plan: &'t TargetTable) -> Result<Option<Self>, SinkError> {
        let Some(found) = client.find_table(&plan.database, &plan.table).await? else { return Ok(None) };
        let is_usable = plan.compare_found(&found).is_empty() && client.count(&plan.database, &plan.table).await? == 0;
        Ok((!is_usable).then_some(Self { plan, found }))
    }

    fn planned(&self, name: &str) -> Option<&TargetColumn> {
        self.plan.columns.iter().find(|column| column.name.to_lowercase() == name.to_lowercase())
    }

    /// Why the table must not be replaced, if so.
    pub(crate) fn problem(&self) -> Option<String> {
        let names = self.found.table.columns.iter().map(|column| column.name.as_str());
        let lost: Vec<&str> =
            names.filter(|name| self.planned(name).is_none() && !name.starts_with("__DORIS_")).collect();
        (!lost.is_empty()).then(|| {
            format!(
                "the Doris table {}.{} cannot be replaced, because it has columns that would get no values: {}. Drop these \
                 columns, or route to another table",
                self.plan.database,
                self.plan.table,
                lost.join(", ")
            )
        })
    }

    /// What changes for the table's readers: types, and what a row is.
    pub(crate) fn changes(&self) -> Vec<String> {
        let old = &self.found.table;
        let retyped = old.columns.iter().filter_map(|column| {
            let now = self.planned(&column.name)?.doris_type;
            (!now.matches_described(&column.type_text))
                .then(|| format!("column `{}` changes from {} to {now}", column.name, column.type_text))
        });
        let keys: Vec<&str> = self.plan.keys().map(|column| column.name.as_str()).collect();
        let (was, now) = (old.keys.join(", "), keys.join(", "));
        let rekeyed = (was.to_lowercase() != now.to_lowercase())
            .then(|| format!("it becomes an {} target, and its key changes from ({was}) to ({now})", self.plan.mode));
        retyped.chain(rekeyed).collect()
    }
}
