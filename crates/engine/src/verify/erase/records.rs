//! Finds the selected rows in the records of bad values and of repairs.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{RowSet, literal};
use serde_json::Value;

use crate::expr::condition::{Condition, MAX_VALUES, Operator};
use crate::name::QualifiedName;
use crate::sink::doris::empty::sweep;
use crate::sink::doris::reporting::error_log::{ERRORS, is_of};
use crate::sink::removal::Permit;
use crate::verify::context::Context;
use crate::verify::link::Halt;
use crate::verify::receipt::PlaceKind;
use crate::verify::{files, repair_log};

#[derive(Clone)]
pub(super) struct Records {
    pub(super) source: String,
    pub(super) target: QualifiedName,
    pub(super) shard: Option<String>,
    pub(super) condition: Condition,
    /// The names that a key may have.
    pub(super) columns: BTreeSet<String>,
}

impl Records {
    /// The value of a column in a key such as `id=5, name="a, b"`. After a failed expression, text has no quotes.
    fn value_in(&self, key: &str, column: &str) -> Option<String> {
        let first = key.strip_prefix(column).and_then(|rest| rest.strip_prefix('='));
        let rest = first.or_else(|| Some(key.split_once(&format!(", {column}="))?.1))?;
        let end = self.columns.iter().filter_map(|next| rest.find(&format!(", {next}="))).min();

        let quoted = serde_json::Deserializer::from_str(rest).into_iter::<String>().next().and_then(Result::ok);
        quoted.or_else(|| Some(rest.get(..end.unwrap_or(rest.len()))?.to_owned()))
    }

    fn has_key(&self, key: &str) -> bool {
        let values = self.columns.iter().filter_map(|column| Some((column.as_str(), self.value_in(key, column)?)));
        let values = BTreeMap::from_iter(values);
        self.condition.holds(|column| values.get(column).map(String::as_str))
    }

    fn has_repair(&self, entry: &Value) -> bool {
        let text = |name| entry.get(name).and_then(Value::as_str);
        let is_of_shard = text("shard").is_none_or(|shard| Some(shard) == self.shard.as_deref());

        let old = entry.get("old").and_then(Value::as_array).into_iter().flatten();
        let mut rows = old.chain(entry.get("new")).chain(entry.get("key"));
        text("target") == Some(&self.target.to_string())
            && is_of_shard
            && rows.any(|row| self.condition.holds(|column| row.get(column)?.as_str()))
    }

    /// Counts the selected records in each place. With a `permit`, it also removes them.
    pub(super) async fn select(
        self,
        context: &mut Context,
        permit: Option<Permit<'_>>,
    ) -> Result<Vec<(PlaceKind, String, u64)>, Halt> {
        let mut counts = Vec::new();
        let errors = QualifiedName::new(&self.target.database, ERRORS);
        if context.link.setup.client.catalog().describe_table(&errors.database, ERRORS).await?.is_some() {
            counts.push((PlaceKind::Errors, errors.to_string(), self.select_errors(context, &errors, permit).await?));
        }

        let dir = &context.progress.shared.dir;
        let repairs = repair_log::select(dir, permit.is_some(), move |entry| self.has_repair(entry)).await;
        counts.push((PlaceKind::File, files::REPAIRS.to_owned(), repairs.map_err(|e| Halt::Final(e.to_string()))?));
        Ok(counts)
    }

    async fn select_errors(
        &self,
        context: &mut Context,
        table: &QualifiedName,
        permit: Option<Permit<'_>>,
    ) -> Result<u64, Halt> {
        let is_own = format!(
            "{} AND `target_table` = {} AND `source_table` = {}",
            is_of(&context.link.setup.config.name),
            literal(&self.target.table),
            literal(&self.source)
        );
        let rows = RowSet::new(table.parts(), Mode::Upsert, None);
        let all = context.doris.texts(&format!("SELECT `id`, `row_key` FROM {}", rows.matching(&is_own).sql())).await?;

        let selected = |row: &Vec<Option<String>>| {
            let [Some(id), key] = row.as_slice() else { return None };
            self.has_key(key.as_deref().unwrap_or_default()).then(|| literal(id))
        };
        let ids = Vec::from_iter(all.iter().filter_map(selected));

        for (ids, permit) in ids.chunks(MAX_VALUES).zip(permit.iter().cycle()) {
            let condition = format!("{is_own} AND {}", Operator::Equal.sql("`id`", ids));
            sweep(&context.link.setup.client, rows.matching(&condition), *permit).await?;
        }
        Ok(crate::verify::report::count(ids.len()))
    }
}
