//! Counts and removes the selected rows of one target, in its table and in the tables beside it.

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{APPEND_SEQ, Model, RowSet, SHARD, literal, quote_name};

use super::records::Records;
use super::tables::{self, Table};
use crate::expr::condition::{Condition, Order, Term, any_of};
use crate::name::QualifiedName;
use crate::sink::batch::attached_target::rows_name;
use crate::sink::doris::empty::{delete_where, empty, sweep};
use crate::sink::removal::{Archive, FullPermit, Permit, Reason, grant};
use crate::verify::context::Context;
use crate::verify::link::Halt;
use crate::verify::receipt::{Place, PlaceKind, Receipt};
use crate::verify::report::TargetReport;
use crate::verify::subject::Subject;

/// Truncate markers have no values, and the queries for current rows need them.
pub(super) const IS_CHANGE: &str = "`_ms_op` <> 't'";

/// What is known of a target that gets rows.
pub(super) struct LiveTarget {
    /// The condition as it applies to the target's own table.
    pub(super) condition: Condition,
    /// The source has lacked the selected rows since this sequence number.
    pub(super) up_to: i64,
    /// The columns that the source table fills now.
    pub(super) columns: Vec<String>,
}

pub(super) struct Job {
    pub(super) source: String,
    pub(super) target: QualifiedName,
    shard: Option<String>,
    /// It has the user's values, and is not bound.
    pub(super) condition: Condition,
    /// The source's key, by its names in Doris. Empty if there is none, or it is not known.
    pub(super) key: Vec<String>,
    pub(super) live: Option<LiveTarget>,
    pub(super) old_tables: Vec<QualifiedName>,
    pub(super) tables: Vec<Table>,
    /// If the condition has other columns: the keys whose rows go in all their versions.
    pub(super) keys: Condition,
}

/// The permit for rows that the user has selected.
pub(super) fn permits() -> Result<(Permit<'static>, FullPermit), Halt> {
    let permit = grant(Reason::Requested, Archive::NONE);
    permit.zip(permit.and_then(Permit::full)).ok_or_else(|| Halt::Final("the removal is not permitted".to_owned()))
}

pub(super) fn with_receipt<T>(context: &Context, change: impl FnOnce(&mut Receipt) -> T) -> Option<T> {
    context.progress.state(|state| Some(change(state.once.as_mut()?.receipt.get_or_insert_default())))
}

/// The SQL for the rows that meet all `terms`.
pub(super) fn all_of(terms: &[Term]) -> String {
    any_of([terms.iter().map(Term::sql).collect()].into_iter())
}

impl Job {
    pub(super) fn new(source: String, target: QualifiedName, shard: Option<String>, condition: Condition) -> Self {
        let keys = Condition::default();
        Self {
            source,
            target,
            shard,
            condition,
            key: Vec::new(),
            live: None,
            old_tables: Vec::new(),
            tables: Vec::new(),
            keys,
        }
    }

    pub(super) fn of(report: &TargetReport, subject: &Subject, condition: Condition) -> Self {
        let shown = |ordinal: &usize| {
            let column = subject.mapping.schema().columns.get(subject.mapping.counterpart(*ordinal)?)?;
            Some(column.name.clone())
        };
        let key = subject.table.schema.key.iter().map(shown).collect::<Option<_>>().unwrap_or_default();

        let target = QualifiedName::new(&subject.plan.database, &subject.plan.table);
        let shard = subject.values.shard.as_deref().map(str::to_owned);
        Self { key, ..Self::new(report.table.clone(), target, shard, condition) }
    }

    pub(super) fn rows_name(&self) -> String {
        rows_name(&self.target, self.shard.as_deref())
    }

    /// This source table's rows in a Doris table.
    pub(super) fn rows<'j>(&'j self, table: &'j QualifiedName, mode: Mode) -> RowSet<'j> {
        RowSet::new(table.parts(), mode, self.shard.as_deref())
    }

    pub(super) fn shard_term(&self) -> Option<String> {
        self.shard.as_ref().map(|shard| format!("{} = {}", quote_name(SHARD), literal(shard)))
    }

    pub(super) fn key_list(&self) -> String {
        Vec::from_iter(self.key.iter().map(|name| quote_name(name))).join(", ")
    }

    /// The rows that `sql` selects.
    pub(super) fn selected(&self, table: &Table, sql: &str) -> String {
        let is_whole = self.condition == Condition::always();
        let sql = if table.is_history() && !is_whole { format!("({sql}) AND {IS_CHANGE}") } else { sql.to_owned() };
        self.rows(&table.name, Mode::Upsert).matching(&sql).sql()
    }

    /// Says why none of a table's rows can be attributed to the source table.
    fn obstacle(&self, table: &Table) -> Option<String> {
        if let Some(rival) = &table.rival {
            return Some(format!("its name does not tell whether it came from {} or from {rival}", self.target.table));
        }
        (self.shard.is_some() && !table.has_column(SHARD)).then(|| format!("it has no column {SHARD}"))
    }

    pub(super) fn usable(&self) -> Vec<&Table> {
        self.tables.iter().filter(|table| self.obstacle(table).is_none()).collect()
    }

    fn live_of(&self, table: &Table) -> Option<&LiveTarget> {
        if table.name == self.target { self.live.as_ref() } else { None }
    }

    /// Binds the user's condition to a table. An older table may have a text or its hash.
    pub(super) fn bind(&self, context: &Context, table: &Table) -> Result<Condition, String> {
        if let Some(live) = self.live_of(table) {
            return Ok(live.condition.clone());
        }
        self.condition.bind(&table.found.columns)?.map(|term| {
            let key = if term.order == Order::Text { context.link.setup.config.hash_key() } else { None };
            let hashes = term.values.iter().filter_map(|text| Some(key?.hash(text)));
            Ok(Term { values: term.values.iter().cloned().chain(hashes).collect(), ..term.clone() })
        })
    }

    /// The alternatives that select a table's rows by their keys.
    fn by_keys(&self, table: &Table) -> Vec<Vec<Term>> {
        // The target's own table has only one version of a row.
        let keys = if table.kind == PlaceKind::Target { None } else { self.keys.bind(&table.found.columns).ok() };
        keys.unwrap_or_default().0
    }

    /// Conditions that select all of a table's rows which are to go, each of them once.
    pub(super) fn parts(&self, context: &Context, table: &Table) -> Vec<String> {
        let own = self.bind(context, table).ok().map(|it| it.sql());
        let others = |terms: &Vec<Term>| match &own {
            Some(own) => format!("{} AND IF({own}, 0, 1) = 1", all_of(terms)),
            None => all_of(terms),
        };
        self.by_keys(table).iter().map(others).chain(own.clone()).collect()
    }

    pub(super) async fn has_any(&self, context: &mut Context, table: &Table, sql: &str) -> Result<bool, Halt> {
        Ok(!context.doris.texts(&format!("SELECT 1 FROM {} LIMIT 1", self.selected(table, sql))).await?.is_empty())
    }

    fn records(&self, context: &Context) -> Records {
        // A former table may have only dated tables.
        let own = self.tables.iter().find_map(|table| self.bind(context, table).ok()).unwrap_or_default();
        let columns = self.tables.iter().flat_map(|table| &table.found.columns).map(|column| column.name.clone());
        Records {
            source: self.source.clone(),
            target: self.target.clone(),
            shard: self.shard.clone(),
            condition: Condition([own.0, self.keys.0.clone()].concat()),
            columns: columns.collect(),
        }
    }

    pub(super) fn note(&self, context: &Context, kind: PlaceKind, name: String, left: u64, problem: Option<String>) {
        let place = Place { kind, name, source: self.source.clone(), erased: 0, left, problem };
        with_receipt(context, |receipt| receipt.count(&self.rows_name(), place));
    }

    /// Counts the selected rows for the receipt, and saves that. Returns their total.
    pub(super) async fn count(&self, context: &mut Context) -> Result<u64, Halt> {
        let mut total = 0_u64;
        for table in &self.tables {
            let mut left = 0_u64;
            let mut problem = self.obstacle(table);
            if problem.is_none() {
                for sql in self.parts(context, table) {
                    left = left.saturating_add(
                        number(context, &format!("SELECT COUNT(*) FROM {}", self.selected(table, &sql))).await?,
                    );
                }
                problem = match self.bind(context, table) {
                    Ok(_) => self.doubt(context, table, left).await?,
                    Err(why) => Some(why),
                };
            }

            let rows = if self.obstacle(table).is_some() {
                RowSet::new(table.name.parts(), Mode::Upsert, None)
            } else {
                self.rows(&table.name, Mode::Upsert)
            };
            if problem.is_some() && !context.link.setup.client.sql().has_any(rows).await? {
                problem = None;
            }
            self.note(context, table.kind, table.name.to_string(), left, problem);
            total = total.saturating_add(left);
        }

        for (kind, name, left) in self.records(context).select(context, None).await? {
            self.note(context, kind, name, left, None);
            total = total.saturating_add(left);
        }
        context.progress.shared.save();
        Ok(total)
    }

    /// Ranges of sequence numbers that have all selected rows of the target, if it is a history.
    pub(super) async fn history_ranges(&self, context: &mut Context) -> Result<Vec<(i64, i64)>, Halt> {
        let Some(table) = self.tables.iter().find(|table| table.kind == PlaceKind::History) else {
            return Ok(Vec::new());
        };
        let sequence = quote_name(APPEND_SEQ);

        let mut ranges = Vec::new();
        for sql in self.parts(context, table) {
            let rows = format!(
                "SELECT {sequence} AS n, {sequence} - {sequence} % 65536 AS g FROM {}",
                self.selected(table, &sql)
            );
            for row in context.doris.texts(&format!("SELECT MIN(n), MAX(n) FROM ({rows}) t GROUP BY g")).await? {
                let mut ends = row.iter().filter_map(|end| end.as_ref()?.parse().ok());
                ranges.extend(ends.next().zip(ends.next()));
            }
        }
        Ok(ranges)
    }

    pub(super) async fn remove(&self, context: &mut Context) -> Result<(), Halt> {
        self.records(context).select(context, Some(permits()?.0)).await?;

        for table in self.usable() {
            let own = self.bind(context, table).unwrap_or_default();
            for terms in self.by_keys(table).iter().chain(&own.0) {
                self.remove_from(context, table, terms).await?;
            }
        }
        Ok(())
    }

    async fn remove_from(&self, context: &mut Context, table: &Table, terms: &[Term]) -> Result<(), Halt> {
        let sql = all_of(terms);
        if !self.has_any(context, table, &sql).await? {
            return Ok(());
        }

        let client = &context.link.setup.client;
        let (permit, full) = permits()?;
        let up_to = self.live_of(table).map(|live| live.up_to);
        if table.found.model == Model::Unique && table.found.sequence_type.is_some() {
            sweep(client, self.rows(&table.name, Mode::Upsert).matching(&sql).up_to(up_to), permit).await?;
            return Ok(());
        }

        let mut all =
            Vec::from_iter(terms.iter().map(|term| term.delete_sql(&table.found.columns)).chain(self.shard_term()));
        if table.is_history() {
            // Doris rejects a DELETE whose condition it can reduce to TRUE.
            let limit = up_to.map_or_else(|| ">= 0".to_owned(), |last| format!("<= {last}"));
            all.push(format!("{} {limit}", quote_name(APPEND_SEQ)));
            all.extend((!terms.is_empty()).then(|| IS_CHANGE.to_owned()));
        }
        if all.is_empty() {
            empty(client, &table.name.database, &table.name.table, permit).await?;
        } else {
            delete_where(client, &table.name, &all, full).await?;
        }
        Ok(())
    }

    /// Fails if any table, old or new, still has a selected row.
    pub(super) async fn confirm(&mut self, context: &mut Context) -> Result<(), Halt> {
        self.tables = tables::list(&context.link.setup.client, &self.target, &self.old_tables).await?;
        if self.count(context).await? > 0 {
            return Err(Halt::Failed("Doris still has selected rows, or has got new ones".to_owned()));
        }
        with_receipt(context, |receipt| receipt.keys.remove(&self.rows_name()));
        Ok(())
    }
}

/// The result of a query for one number. NULL is 0.
pub(super) async fn number<N: core::str::FromStr + Default>(context: &mut Context, query: &str) -> Result<N, Halt> {
    let value = context.doris.texts(query).await?.pop().and_then(|mut row| row.pop()?);
    let parsed = value.map_or_else(|| Ok(N::default()), |text| text.parse());
    parsed.map_err(|_| Halt::Failed("Doris has returned something other than a number".to_owned()))
}
