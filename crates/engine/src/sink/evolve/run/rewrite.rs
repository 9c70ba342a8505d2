//! Changes a column or a layout that Doris cannot alter: copies the table into a new one, and swaps that in. Reads nothing from the
//! source. The pipeline sends the table no loads meanwhile.

use std::collections::BTreeSet;
use std::time::Duration;

use millstream_doris_sink::internal::{
    Carried, Copied, DorisType, ExistingColumn, RowSet, Source, TargetColumn, limiting_unknown_errors, quote_name,
};
use millstream_doris_sink::{SinkError, TargetTable};

use super::{StepJob, is_swapped};
use crate::checkpoint::{Computation, Converted, NewType, Step, Trigger};
use crate::error::chain;
use crate::name::QualifiedName;
use crate::sink::doris::checks::versions;
use crate::sink::doris::empty::{OldTable, replace};
use crate::sink::evolve::convert;
use crate::sink::evolve::fit::{definition_after, inexact_cast, name_aside};
use crate::sink::removal::{Archive, Permit, Reason};
use crate::topology::Outcome;

/// The sentinel for the copy's progress when the new table exists but is still empty.
const CREATED: i64 = i64::MIN;
/// The limit on attempts to copy the table if the copy turns out incomplete.
const ATTEMPTS: u32 = 3;

/// How long a cast is repeated while Doris lacks the memory or the time for it.
const PATIENCE: Duration = Duration::from_secs(600);

/// Whether Doris lacks the disk space or the quota for a copy.
fn lacks_room(error: &SinkError) -> bool {
    let phrases = ["exceed limit usage", "exceed capacity limit", "[e-232]", "exceeds quota", "no space left"];
    phrases.iter().any(|words| error.doris_says(words))
}

fn is_too_large(error: &SinkError) -> bool {
    ["mem_limit_exceeded", "mem_alloc_failed", "query timeout", "workload group"].iter().any(|it| error.doris_says(it))
}

fn inexact(columns: &[ExistingColumn], wanted: &[NewType]) -> Option<Outcome> {
    let NewType { name, ty } = inexact_cast(columns, wanted)?;
    Some(Outcome::Refused(format!("its column `{name}` cannot be cast to {ty} exactly")))
}

/// Whether Doris has rejected a change because the column decides where rows are stored.
pub(super) fn is_about_layout(error: &SinkError) -> bool {
    ["partition column", "distribution column"].iter().any(|words| error.doris_says(words))
}

/// Each column of the `old` table with its successor in the `new` one.
fn pairs<'c>([old, new]: [&'c [ExistingColumn]; 2], change: Option<&Step>) -> Vec<[&'c ExistingColumn; 2]> {
    let pair = |was: &'c ExistingColumn| {
        let name = match change {
            Some(Step::Rename { name, to }) if name.eq_ignore_ascii_case(&was.name) => to,
            _ => &was.name,
        };
        Some([was, new.iter().find(|now| now.name.eq_ignore_ascii_case(name))?])
    };
    old.iter().filter_map(pair).collect()
}

/// The columns of the `new` table that keep the values of an `old` one from before its conversion.
fn originals<'c>([old, new]: [&'c [ExistingColumn]; 2], change: Option<&Step>) -> Vec<[&'c ExistingColumn; 2]> {
    let Some(Step::Convert(_)) = change else { return Vec::new() };
    let pair = |was: &'c ExistingColumn| {
        let name = name_aside(old, &was.name)?;
        Some([was, new.iter().find(|now| now.name == name)?])
    };
    old.iter().filter_map(pair).collect()
}

/// The columns that `change` converts, each with the SQL for its new values.
fn computed(change: Option<&Step>) -> Option<Vec<(&str, String)>> {
    let Some(Step::Convert(columns)) = change else { return Some(Vec::new()) };
    columns.iter().map(|column| Some((&*column.name, convert::sql(column)?))).collect()
}

impl StepJob {
    pub(super) async fn rewrite(&self, into: &str, change: Option<&Step>, attempt: u32) -> Result<Outcome, SinkError> {
        let client = &self.client;
        let table = (&*self.plan.database, &*self.plan.table);
        let old = self.columns_of(table.1).await?;
        let new = self.columns_of(into).await?;

        // The table stays as it is without a new layout, and is rebuilt without a cast. A mere outage ends neither.
        let is_layout = self.change.trigger == Trigger::Layout;
        let is_cast = change.is_some_and(Step::is_cast);
        let is_optional = is_layout || is_cast;
        let give_up = |e: SinkError| {
            let is_hopeless = is_cast && (lacks_room(&e) || is_too_large(&e) && self.failing_for >= PATIENCE);
            if is_hopeless || is_layout && self.is_overdue { Ok(Outcome::Refused(chain(&e))) } else { Err(e) }
        };

        let Some(copied) = self.change.carried else {
            return limiting_unknown_errors(is_optional, || self.create_rewritten(&old, into, change))
                .await
                .or_else(give_up);
        };

        let is_shared = self.claims.as_ref().is_some_and(|claims| claims.is_shared(&self.destination.name));
        // The table may be missing only in the middle of a swap that archives the old table.
        if old.is_empty() && self.change.keep_as.is_none() {
            return Ok(Outcome::Refused("the table was dropped in Doris while it was being copied".to_owned()));
        }
        // The new table is missing. If the target lacks the change, the new table was dropped rather than swapped in.
        if new.is_empty() && self.lacks_change(&old, change).await? {
            let why = "the copy was dropped in Doris";
            return Ok(if attempt < ATTEMPTS { Outcome::NeedsRewrite } else { Outcome::Refused(why.to_owned()) });
        }

        // A user's ALTER may have changed a column since the copy began.
        if let Some(Step::Cast(wanted)) = change
            && let Some(refusal) = inexact(&old, wanted).filter(|_| !old.is_empty())
        {
            return Ok(refusal);
        }

        // Copy rows while both tables exist. If one is missing, the swap has already begun.
        if !old.is_empty() && !new.is_empty() {
            let originals = originals([&old, &new], change);
            let mut pairs = pairs([&old, &new], change);
            pairs.retain(|[was, _]| originals.iter().all(|[kept, _]| kept.name != was.name));
            pairs.extend(originals);

            let Some(computed) = computed(change) else {
                return Ok(Outcome::Refused("this version does not know the new time zone".to_owned()));
            };
            let mut columns = Vec::from_iter(pairs.iter().map(|[was, now]| (&*now.name, Copied::Column(&was.name))));
            columns.retain(|(name, _)| computed.iter().all(|(other, _)| !other.eq_ignore_ascii_case(name)));
            columns.extend(computed.iter().map(|(name, sql)| (*name, Copied::Computed(sql))));
            let rows = RowSet::new(table, self.plan.mode, None).after(Some(copied).filter(|at| *at != CREATED));

            if self.change.proof.is_none() {
                match limiting_unknown_errors(is_optional, || self.copy_part(rows, &old, into, &columns)).await {
                    Ok(Some(progress)) => return Ok(progress),
                    Ok(None) => {}
                    Err(e) => return give_up(e),
                }
            }

            if is_shared && self.change.keep_as.is_none() {
                return Ok(Outcome::NeedsDatedTable);
            }
            if self.change.proof.is_none() {
                return self.prepare_swap(into, is_shared).await.or_else(give_up);
            }
            if !is_shared && !limiting_unknown_errors(is_optional, || self.is_complete(into, &pairs)).await? {
                let why = "a copy of the table with the new definition does not have the same rows";
                return Ok(if attempt < ATTEMPTS { Outcome::NeedsRewrite } else { Outcome::Refused(why.to_owned()) });
            }
        }

        let old = match (&self.change.keep_as, self.permit(Reason::ReadAgain, Archive::NONE).and_then(Permit::full)) {
            (Some(dated), _) => OldTable::KeptAs(dated),
            (None, Some(permit)) => OldTable::Dropped(permit),
            (None, None) => return Ok(Outcome::denied()),
        };

        if !new.is_empty() {
            // The first notice keeps the other owners from calling their shards complete after the swap. The second one
            // covers a refill that has begun in between.
            self.notify_owners().await?;
            replace(client, &QualifiedName::new(&self.plan.database, &self.plan.table), into, old).await?;
        }
        self.notify_owners().await?;
        tracing::info!(table = %self.destination.name, "the copy with the new definition has replaced the table");
        Ok(Outcome::Done)
    }

    /// After the swap, nothing would show that the copied table had been restored or truncated.
    async fn prepare_swap(&self, into: &str, is_shared: bool) -> Result<Outcome, SinkError> {
        // Another pipeline may have replaced a shared table.
        if !is_shared && self.target_notes().gap.is_none() {
            let mut answer = versions::ask(&self.client, &self.versions).await?;
            Box::pin(versions::ask_columns(&self.client, &self.versions, &mut answer)).await;
            if answer.may_have_lost_data() {
                return Ok(Outcome::WentBack);
            }
        }
        self.identify(&self.plan.table, into).await
    }

    pub(super) async fn compare_types(&self, wanted: &[NewType]) -> Result<Outcome, SinkError> {
        let columns = self.columns_of(&self.plan.table).await?;
        if let Some(refusal) = inexact(&columns, wanted) {
            return Ok(refusal);
        }

        let differs = definition_after(&columns, &self.plan, self.change.step()).is_some();
        Ok(if differs { Outcome::NeedsRewrite } else { Outcome::Done })
    }

    pub(super) async fn compare_layout(&self) -> Result<Outcome, SinkError> {
        let columns = self.columns_of(&self.plan.table).await?;
        let key =
            BTreeSet::from_iter(columns.iter().filter(|column| column.key).map(|column| column.name.to_lowercase()));
        let has_other_key =
            self.plan.mode.has_unique_key() && key != self.plan.keys().map(|key| key.name.to_lowercase()).collect();

        if self.client.catalog().has_other_layout((&self.plan.database, &self.plan.table), &self.layout).await?
            || has_other_key
        {
            return Ok(Outcome::NeedsRewrite);
        }
        tracing::info!(table = %self.destination.name, "the table already has the configured layout");
        Ok(Outcome::Done)
    }

    async fn lacks_change(&self, columns: &[ExistingColumn], change: Option<&Step>) -> Result<bool, SinkError> {
        Ok(match change {
            Some(Step::Layout) => matches!(self.compare_layout().await?, Outcome::NeedsRewrite),
            // The definition need not show a conversion, and a second one would shift the times again.
            Some(Step::Convert(_)) => {
                self.change.proof.is_none() || !is_swapped(&self.client, &self.destination.name, &self.change).await?
            }
            _ => definition_after(columns, &self.plan, change).is_some(),
        })
    }

    /// A history cannot be read again, so a column keeps its earlier form beside the new one if a value does not fit that.
    async fn keep_originals(
        &self,
        old: &[ExistingColumn],
        columns: &[Converted],
    ) -> Result<Vec<TargetColumn>, SinkError> {
        let rows = RowSet::new((&self.plan.database, &self.plan.table), self.plan.mode, None);
        let mut kept = Vec::new();
        for column in columns.iter().filter(|it| matches!(it.by, Computation::Cast { .. })) {
            let doris_type =
                old.iter().find(|it| it.name == column.name).and_then(|it| DorisType::parse(&it.type_text));
            let (Some(doris_type), Some(name), Some(cast)) =
                (doris_type, name_aside(old, &column.name), convert::sql(column))
            else {
                continue;
            };

            let is_lost = format!("{} IS NOT NULL AND {cast} IS NULL", quote_name(&column.name));
            if self.client.sql().has_any(rows.matching(&is_lost)).await? {
                tracing::warn!(
                    table = %self.destination.name,
                    column = column.name,
                    "some values do not fit the new type and become NULL; the column `{name}` keeps all earlier values"
                );
                kept.push(TargetColumn { name, doris_type, nullable: true, source: Source::Column(usize::MAX) });
            }
        }
        Ok(kept)
    }

    async fn create_rewritten(
        &self,
        old: &[ExistingColumn],
        into: &str,
        change: Option<&Step>,
    ) -> Result<Outcome, SinkError> {
        let Some(mut table) = definition_after(old, &self.plan, change) else { return Ok(Outcome::Done) };
        if let Some(Step::Convert(columns)) = change
            && self.plan.mode.is_history()
        {
            table.columns.extend(self.keep_originals(old, columns).await?);
        }

        let mut carried = Carried::default();
        carried.layout = (change == Some(&Step::Layout)).then(|| self.layout.clone());
        carried.own.extend(old.iter().filter(|c| DorisType::parse(&c.type_text).is_none()).map(|c| c.name.clone()));
        if let Some(Step::Rename { name, to }) = change {
            carried.renames.push((name.clone(), to.clone()));
        }

        self.client
            .alter()
            .create_rebuilt(&self.plan.table, &TargetTable { table: into.to_owned(), ..table }, &carried)
            .await?;
        tracing::info!(table = %self.destination.name, "Doris cannot make this change in place, so the table is copied inside Doris");
        Ok(Outcome::Carried(CREATED))
    }

    /// Whether the copy has as many rows as the table, and no cast has turned a value into NULL.
    async fn is_complete(&self, copy: &str, pairs: &[[&ExistingColumn; 2]]) -> Result<bool, SinkError> {
        let [old, new] =
            [&*self.plan.table, copy].map(|table| RowSet::new((&self.plan.database, table), self.plan.mode, None));
        for pair in pairs.iter().filter(|[was, now]| was.type_text != now.type_text) {
            let [was, now] = pair.map(|column| format!("{} IS NULL", quote_name(&column.name)));
            if self.client.sql().count_all(old.matching(&was)).await?
                != self.client.sql().count_all(new.matching(&now)).await?
            {
                return Ok(false);
            }
        }

        Ok(self.client.sql().count_all(old).await? == self.client.sql().count_all(new).await?)
    }
}
