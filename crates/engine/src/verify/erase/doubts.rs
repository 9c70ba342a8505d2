//! Looks for signs that a table has more of the user's rows than the condition selects.

use std::collections::BTreeSet;

use millstream_doris_sink::internal::{APPEND_SEQ, literal, quote_name};

use super::job::{Job, with_receipt};
use super::keys::MAX_KEYS;
use super::tables::Table;
use crate::expr::condition::{Condition, MAX_VALUES, Operator, Order, Term, any_of};
use crate::verify::context::Context;
use crate::verify::link::Halt;
use crate::verify::receipt::PlaceKind;

impl Job {
    /// Why a table may have more than the `left` rows that are selected.
    pub(super) async fn doubt(&self, context: &mut Context, table: &Table, left: u64) -> Result<Option<String>, Halt> {
        if table.kind == PlaceKind::History
            && left == 0
            && let Some(sequence) = self.earlier_key(context, table).await?
        {
            return Ok(Some(format!(
                "an erased row probably had the key of the row with {APPEND_SEQ} = {sequence} before"
            )));
        }
        self.earlier_column(context, table).await
    }

    /// A history has a change of the key as a delete and an insert from one event. Rows that leave and enter a filter
    /// look the same, so the earlier key is only reported.
    pub(super) async fn note_key_changes(&self, context: &mut Context) -> Result<(), Halt> {
        let Some(table) = self.usable().into_iter().find(|table| table.kind == PlaceKind::History) else {
            return Ok(());
        };
        if self.condition == Condition::always() {
            return Ok(());
        }

        let sequence = quote_name(APPEND_SEQ);
        let mut before_inserts = BTreeSet::new();
        for sql in self.parts(context, table) {
            let inserts = self.selected(table, &format!("({sql}) AND `_ms_op` = 'c'"));
            let query = format!("SELECT {sequence} - 1, `_ms_file`, `_ms_pos` FROM {inserts} LIMIT {MAX_KEYS}");
            before_inserts.extend(context.doris.texts(&query).await?);
        }

        let numbers = Vec::from_iter(before_inserts.iter().filter_map(|row| row.first()?.clone()));
        for some in numbers.chunks(MAX_VALUES) {
            let deletes = self.selected(table, &format!("{} AND `_ms_op` = 'd'", Operator::Equal.sql(&sequence, some)));
            let mut found =
                context.doris.texts(&format!("SELECT {sequence}, `_ms_file`, `_ms_pos` FROM {deletes}")).await?;
            found.retain(|row| before_inserts.contains(row));

            let found = found.into_iter().filter_map(|row| row.into_iter().next()?);
            with_receipt(context, |receipt| receipt.key_changes.entry(self.rows_name()).or_default().extend(found));
        }
        Ok(())
    }

    /// The sequence number of a noted delete that was not erased too.
    async fn earlier_key(&self, context: &mut Context, table: &Table) -> Result<Option<String>, Halt> {
        let noted = with_receipt(context, |receipt| receipt.key_changes.get(&self.rows_name()).cloned());
        let sequence = quote_name(APPEND_SEQ);

        for some in Vec::from_iter(noted.flatten().unwrap_or_default()).chunks(MAX_VALUES) {
            let rows = self.selected(table, &Operator::Equal.sql(&sequence, some));
            if let Some(mut row) = context.doris.texts(&format!("SELECT {sequence} FROM {rows} LIMIT 1")).await?.pop() {
                return Ok(row.pop().flatten());
            }
        }
        Ok(None)
    }

    /// Looks for the selected values in a column that the source no longer fills, as after a rename in a merged history.
    async fn earlier_column(&self, context: &mut Context, table: &Table) -> Result<Option<String>, Halt> {
        let Some(live) = &self.live else { return Ok(None) };
        let names = table.found.columns.iter().map(|column| &column.name);

        for earlier in names.filter(|name| !name.starts_with("_ms_") && !live.columns.contains(name)) {
            for term in live.condition.terms().filter(|term| !self.key.contains(&term.column)) {
                let moved = Condition(vec![vec![Term { column: earlier.clone(), ..term.clone() }]]);
                let Ok(moved) = moved.bind(&table.found.columns) else { continue };

                let sql = format!("{} IS NULL AND {}", quote_name(&term.column), moved.sql());
                if table.has_column(&term.column) && self.has_any(context, table, &sql).await? {
                    return Ok(Some(format!("its earlier column `{earlier}` has a selected value")));
                }
            }
        }
        Ok(None)
    }

    /// Fails if a table has the selected text in another letter case. Call this if nothing is selected.
    pub(super) async fn refuse_other_case(&self, context: &mut Context) -> Result<(), Halt> {
        let folded = |term: &Term| {
            let values = Vec::from_iter(term.values.iter().map(|text| literal(&text.to_lowercase())));
            let lower = format!("LOWER({})", quote_name(&term.column));
            if term.order == Order::Text { term.operator.sql(&lower, &values) } else { term.sql() }
        };

        for table in self.usable() {
            let Ok(own) = self.bind(context, table) else { continue };
            let sql = any_of(own.0.iter().map(|terms| terms.iter().map(folded).collect()));
            if own.terms().any(|term| term.order == Order::Text) && self.has_any(context, table, &sql).await? {
                let name = &table.name;
                return Err(Halt::Final(format!(
                    "{name} has the text only in another letter case. Give it as it is there"
                )));
            }
        }
        Ok(())
    }
}
