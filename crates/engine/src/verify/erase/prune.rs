//! Prunes a history: removes the changes before a time, except for the version of each row that was current then.
//!
//! Doris deletes from a history only by comparisons with constants, so each statement lists the rows that stay in its
//! range. The oldest go first, so that no delete is gone before the versions that it hides.

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{APPEND_SEQ, quote_name};

use super::job::{IS_CHANGE, Job, number, permits};
use crate::expr::condition::{Condition, Operator, Term};
use crate::sink::doris::empty::delete_where;
use crate::verify::append::{self, JournalReader};
use crate::verify::context::{Context, Described};
use crate::verify::link::Halt;
use crate::verify::receipt::PlaceKind;
use crate::verify::report::TargetReport;

/// Doris' limit for a list in a `DELETE` is 1,024.
const LISTED: usize = 1000;
/// How many of the rows that stay are looked up with one scan.
const PER_SCAN: usize = 200_000;

struct Pruning {
    job: Job,
    /// The last sequence number before the time.
    last: i64,
    /// A table expression with the sequence number `l` of each row that stays. `None` if none does.
    current: Option<String>,
}

pub(super) async fn prune(
    context: &mut Context,
    journal: &mut JournalReader,
    report: &TargetReport,
    described: Described,
    time: &str,
    is_confirmed: bool,
) -> Result<(), Halt> {
    let is_later = Condition(vec![vec![Term::new("_ms_ts", Operator::AtLeast, vec![time.to_owned()])]]);
    let is_later = is_later.bind(&described.found.columns).map_err(|why| Halt::Final(format!("--before: {why}")))?;
    let pruning = Pruning::plan(context, report, &described, &is_later.sql()).await?;

    let left = pruning.count(context).await?;
    if !is_confirmed {
        return Ok(());
    }
    if left > 0 {
        Box::pin(append::open(context, described.clone(), journal, &[(0, pruning.last)])).await?;
        pruning.remove(context).await?;
    }

    Box::pin(append::recount(context, described, journal)).await?;
    match pruning.count(context).await? {
        0 => Ok(()),
        _ => Err(Halt::Failed("Doris still has some of the old changes".to_owned())),
    }
}

impl Pruning {
    async fn plan(
        context: &mut Context,
        report: &TargetReport,
        described: &Described,
        is_later: &str,
    ) -> Result<Self, Halt> {
        let job = Job::of(report, &described.subject, Condition::always());
        let all = job.rows(&job.target, Mode::Append);
        let sequence = all.sequence();

        // A row that arrives between these queries must not count as an old one.
        let newest: i64 = number(context, &format!("SELECT MAX({sequence}) FROM {}", all.sql())).await?;
        context.watch(&described.subject, None).await?.wait_for_loads(|mark| mark.cut).await?;
        let first: i64 =
            number(context, &format!("SELECT MIN({sequence}) FROM {}", all.matching(is_later).sql())).await?;
        let last = if first == 0 { newest } else { newest.min(first.saturating_sub(1)) };

        let rows = context.link.setup.client.sql().since_truncation(all.up_to(Some(last))).await?;
        if job.key.is_empty() {
            // Without a key, every change since the last marker counts towards the current rows.
            return Ok(Self { last: rows.after.unwrap_or(0), job, current: None });
        }

        let ends = format!("MAX({sequence}) AS l, MAX(IF(`_ms_op` = 'd', 0, {sequence})) AS m");
        let current = format!("(SELECT {ends} FROM {} GROUP BY {}) t WHERE l = m", rows.sql(), job.key_list());
        Ok(Self { job, last, current: Some(current) })
    }

    /// Counts the rows that are to go, for the receipt.
    async fn count(&self, context: &mut Context) -> Result<u64, Halt> {
        let old = self.job.rows(&self.job.target, Mode::Append).up_to(Some(self.last)).matching(IS_CHANGE);
        let mut left: u64 = number(context, &format!("SELECT COUNT(*) FROM {}", old.sql())).await?;
        if let Some(current) = &self.current {
            left = left.saturating_sub(number(context, &format!("SELECT COUNT(*) FROM {current}")).await?);
        }

        self.job.note(context, PlaceKind::History, self.job.target.to_string(), left, None);
        context.progress.shared.save();
        Ok(left)
    }

    async fn remove(&self, context: &mut Context) -> Result<(), Halt> {
        let mut after = 0;
        while let Some(current) = &self.current {
            let found = context
                .doris
                .texts(&format!("SELECT l FROM {current} AND l > {after} ORDER BY l LIMIT {PER_SCAN}"))
                .await?;
            let staying = found.iter().map(|row| row.first()?.as_ref()?.parse().ok()).collect::<Option<Vec<i64>>>();
            let staying = staying.ok_or_else(|| Halt::Failed("a row has no sequence number".to_owned()))?;

            for list in staying.chunks(LISTED) {
                let up_to = list.last().copied().unwrap_or(after);
                self.remove_range(context, after, up_to, list).await?;
                after = up_to;
            }
            if staying.len() < PER_SCAN {
                break;
            }
        }
        self.remove_range(context, after, self.last, &[]).await
    }

    async fn remove_range(&self, context: &Context, after: i64, up_to: i64, staying: &[i64]) -> Result<(), Halt> {
        let sequence = quote_name(APPEND_SEQ);
        let mut terms = vec![format!("{sequence} > {after}"), format!("{sequence} <= {up_to}"), IS_CHANGE.to_owned()];
        if !staying.is_empty() {
            terms
                .push(format!("{sequence} NOT IN ({})", Vec::from_iter(staying.iter().map(i64::to_string)).join(", ")));
        }

        let client = &context.link.setup.client;
        if client.sql().has_any(self.job.rows(&self.job.target, Mode::Append).matching(&terms.join(" AND "))).await? {
            terms.extend(self.job.shard_term());
            delete_where(client, &self.job.target, &terms, permits()?.1).await?;
        }
        Ok(())
    }
}
