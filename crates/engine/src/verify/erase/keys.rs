//! Finds the keys whose rows go in all their versions, if the condition has other columns.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::internal::{APPEND_SEQ, quote_name};

use super::job::{Job, all_of, with_receipt};
use super::tables::{self, Table};
use crate::expr::condition::{Condition, MAX_VALUES, Operator, Term};
use crate::verify::context::Context;
use crate::verify::link::Halt;
use crate::verify::receipt::PlaceKind;

/// The most keys that a condition on other columns may select.
pub(super) const MAX_KEYS: usize = 100_000;

impl Job {
    /// Lists the tables, and finds the keys of the selected rows.
    pub(super) async fn search(&mut self, context: &mut Context) -> Result<(), Halt> {
        self.tables = tables::list(&context.link.setup.client, &self.target, &self.old_tables).await?;
        if self.key.is_empty() {
            return Ok(());
        }

        let is_in_key = |term: &Term| self.key.iter().any(|name| name.to_lowercase() == term.column.to_lowercase());
        if !self.condition.terms().all(is_in_key) {
            self.select_keys(context).await?;
        }
        self.note_key_changes(context).await
    }

    async fn select_keys(&mut self, context: &mut Context) -> Result<(), Halt> {
        let id = self.rows_name();
        let mut keys = with_receipt(context, |receipt| receipt.keys.remove(&id)).flatten().unwrap_or_default();
        let of_history = with_receipt(context, |receipt| receipt.ended.get(&self.source).cloned());
        keys.extend(of_history.flatten().unwrap_or_default());
        let found = self.find_keys(context, &mut keys).await;
        with_receipt(context, |receipt| receipt.keys.insert(id, keys.clone()));
        found?;

        self.keys = self.without_other_rows(context, &keys).await?;
        if self.tables.iter().any(|table| table.kind == PlaceKind::History) {
            let ended = self.keys.0.iter().filter_map(|terms| terms.split_last()).flat_map(|(last, leading)| {
                let leading = leading.iter().flat_map(|term| term.values.clone());
                last.values.iter().map(move |value| leading.clone().chain([value.clone()]).collect())
            });
            with_receipt(context, |receipt| receipt.ended.entry(self.source.clone()).or_default().extend(ended));
        }
        Ok(())
    }

    async fn find_keys(&self, context: &mut Context, keys: &mut BTreeSet<Vec<String>>) -> Result<(), Halt> {
        let list = self.key_list();
        for table in self.usable() {
            if !self.key.iter().all(|name| table.has_column(name)) {
                continue;
            }
            let Ok(condition) = self.bind(context, table) else { continue };
            let rows = self.selected(table, &condition.sql());
            let found = context
                .doris
                .texts(&format!("SELECT {list} FROM {rows} GROUP BY {list} LIMIT {}", MAX_KEYS + 1))
                .await?;

            keys.extend(found.into_iter().filter_map(|row| row.into_iter().collect::<Option<_>>()));
            if keys.len() > MAX_KEYS {
                let advice = "Narrow it, or use only key columns";
                return Err(Halt::Final(format!("the condition selects more than {MAX_KEYS} keys. {advice}")));
            }
        }
        Ok(())
    }

    /// The tables that have the last row of a key.
    fn latest(&self) -> Vec<&Table> {
        let has_key = |table: &&Table| self.key.iter().all(|name| table.has_column(name));
        let (dated, current): (Vec<_>, Vec<_>) =
            self.usable().into_iter().filter(has_key).partition(|table| table.kind == PlaceKind::Dated);

        // The target of a dropped table has become its newest dated table.
        let is_dropped = current.iter().all(|table| table.name != self.target);
        let newest = dated.into_iter().max_by_key(|table| &table.name);
        if is_dropped { current.into_iter().chain(newest).collect() } else { current }
    }

    /// A condition for those `keys` whose last row is selected, or that have none.
    async fn without_other_rows(&self, context: &mut Context, keys: &BTreeSet<Vec<String>>) -> Result<Condition, Halt> {
        let latest = self.latest();
        let Some(first) = latest.first() else { return Ok(Condition::default()) };

        let mut lists = BTreeMap::<_, Vec<String>>::new();
        for (last, leading) in keys.iter().filter_map(|key| key.split_last()) {
            lists.entry(leading).or_default().push(last.clone());
        }

        let mut alternatives = Vec::new();
        let parts =
            Vec::from_iter(lists.iter().flat_map(|(leading, all)| all.chunks(MAX_VALUES).map(move |it| (leading, it))));
        for (leading, last) in parts {
            let values = leading.chunks(1).chain([last]);
            let terms = self.key.iter().zip(values).map(|(name, it)| Term::new(name, Operator::Equal, it.to_vec()));
            let bound = Condition(vec![terms.collect()]).bind(&first.found.columns).map_err(Halt::Final)?;
            let mut terms = bound.0.concat();

            let mut others = Vec::new();
            for table in &latest {
                others.extend(self.with_other_rows(context, table, &terms).await?);
            }

            let Some(last) = terms.last_mut() else { continue };
            let others = Term { values: others, ..last.clone() };
            last.values.retain(|value| !others.holds(value));
            if !last.values.is_empty() {
                alternatives.push(terms);
            }
        }
        Ok(Condition(alternatives))
    }

    /// The last key column of those `keys` whose last row in `table` is not selected.
    async fn with_other_rows(&self, context: &mut Context, table: &Table, keys: &[Term]) -> Result<Vec<String>, Halt> {
        let Ok(own) = self.bind(context, table).map(|it| it.sql()) else { return Ok(Vec::new()) };
        let list = self.key_list();
        let sequence = quote_name(APPEND_SEQ);
        let rows = self.selected(table, &all_of(keys));

        let query = if table.is_history() {
            let ends = format!("MAX({sequence}) AS _ms_l, MAX(IF({own}, {sequence}, 0)) AS _ms_m");
            format!("SELECT {list} FROM (SELECT {list}, {ends} FROM {rows} GROUP BY {list}) t WHERE _ms_l > _ms_m")
        } else {
            format!("SELECT {list} FROM {rows} AND IF({own}, 0, 1) = 1")
        };
        Ok(context.doris.texts(&query).await?.into_iter().filter_map(|mut row| row.pop()?).collect())
    }
}
