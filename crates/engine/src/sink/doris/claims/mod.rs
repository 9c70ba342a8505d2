//! Claims keep two pipelines from writing to the same rows. See docs/internals/ownership.md.
//!
//! [`rules`] decides, and the [`Ledger`] reads and writes the table `ms_claims` of each target database.

pub(crate) mod helpers;
#[cfg(test)]
mod model_tests;
mod moves;
mod notices;
mod owners;
mod prune;
mod retire;
mod rules;
mod wanted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use millstream_doris_sink::internal::{Backoff, Claim, ClaimState};
use millstream_doris_sink::{DorisClient, Label, SinkError};
pub(crate) use moves::is_handed_over;
pub(crate) use owners::TableOwners;
pub(crate) use retire::retire;
pub(crate) use rules::{History, Obstacle};
use rules::{Plan, View};
use tokio::time::{sleep, timeout};
use wanted::slot;
pub(crate) use wanted::{Claimant, Slot, Wanted, zone_in};

use crate::error::{RunError, RunErrorKind, chain};
use crate::mutex::lock;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink::doris::commit::txn::{unanswered, wait_published};
use crate::sink::doris::takeover::retired;

/// The number of attempts when several pipelines claim the same rows concurrently.
const CONTESTS: u64 = 5;

/// The timeout for queries that the pipeline can continue without.
const PATIENCE: Duration = Duration::from_secs(15);

/// How long a claim may take to become visible.
const VISIBLE_WITHIN: Duration = Duration::from_secs(60);

/// The result of claiming: the rejected targets, and the lowest era in which the other targets may be loaded.
#[derive(Debug, Default)]
pub(crate) struct Acquired {
    pub(crate) refused: Vec<(Wanted, Obstacle)>,
    pub(crate) least_era: u32,
}

#[derive(Default)]
struct Book {
    era: u32,
    /// The highest version number of this pipeline's claims so far.
    version: i64,
    /// The tables and shards that this pipeline may write to.
    won: BTreeMap<Slot, Wanted>,
    /// This pipeline's claims that may still be pending or owned in `ms_claims`.
    live: BTreeMap<Slot, Claim>,
    /// This pipeline's [waits](moves) that may still be in `ms_claims`.
    waits: BTreeMap<Slot, Claim>,
    /// Stored targets whose claims could not be checked yet, and databases that may have claims to release.
    unchecked: Option<(Vec<Wanted>, BTreeSet<String>)>,
    /// The owners of merged and shared tables, by database and lower-case table name.
    tables: BTreeMap<(String, String), TableOwners>,
    /// How many pipelines own something in each database.
    pipelines: BTreeMap<String, usize>,
    warnings: BTreeSet<String>,
    /// Databases in which the account may not use claims.
    unclaimed: BTreeSet<String>,
    is_retired: bool,
    /// Unhandled notices that another pipeline recreated a merged table. `received` identifies all notices seen so far
    /// by database, table and version, so that none is handled twice.
    notices: Vec<(String, Claim)>,
    received: BTreeSet<(String, String, i64)>,
}

impl Book {
    /// A version that is higher than all earlier ones, including those of earlier runs.
    fn next_version(&mut self) -> i64 {
        self.version = self.version.max(i64::from(self.era) << 32).saturating_add(1);
        self.version
    }

    /// Returns `claim` with the given state and a new version, ready to be written.
    fn stamp(&mut self, database: &str, claim: &Claim, state: ClaimState) -> Claim {
        let mut claim = claim.clone();
        claim.state = state;
        claim.era = self.era;
        claim.version = self.next_version();
        self.live.insert(slot(database, &claim), claim.clone());
        claim
    }

    fn warn_once(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            tracing::warn!("{warning}");
            self.warnings.insert(warning);
        }
    }

    /// Records which other pipelines write to these targets, and warns about conflicts.
    fn compare<'w>(&mut self, view: &View<'_>, wanted: impl IntoIterator<Item = &'w Wanted>) {
        let by_table: BTreeMap<_, _> = wanted.into_iter().map(|w| ((&w.sink.database, &w.claim.target), w)).collect();
        for ((database, target), wanted) in by_table {
            let key = (database.to_string(), target.clone());
            let owners = TableOwners::of(view, wanted);
            self.tables.remove(&key);
            let Some(owners) = owners else { continue };
            if let Some(conflict) = &owners.conflict {
                self.warn_once(conflict.clone());
            }
            self.tables.insert(key, owners);
        }
    }
}

/// Acquires, tracks and releases a pipeline's claims. It is recreated when the run retries after an error.
pub(crate) struct Ledger {
    pub(crate) claimant: Claimant,
    client: Arc<DorisClient>,
    book: Mutex<Book>,
}

/// Why claims were not read or written.
enum ClaimError {
    Run(RunError),
    /// The account or the cluster does not allow claims.
    Impossible(SinkError),
}

impl From<RunError> for ClaimError {
    fn from(e: RunError) -> Self {
        Self::Run(e)
    }
}

impl From<SinkError> for ClaimError {
    fn from(e: SinkError) -> Self {
        if e.is_retryable() { Self::Run(unanswered(e)) } else { Self::Impossible(e) }
    }
}

fn by_database<'w>(wanted: impl IntoIterator<Item = &'w Wanted>) -> BTreeMap<&'w str, Vec<&'w Wanted>> {
    let mut all: BTreeMap<&str, Vec<&Wanted>> = BTreeMap::new();
    for wanted in wanted {
        all.entry(&wanted.sink.database).or_default().push(wanted);
    }
    all
}

fn targets<'w>(claims: impl IntoIterator<Item = &'w Claim>) -> Vec<&'w str> {
    Vec::from_iter(claims.into_iter().map(|claim| &*claim.target).collect::<BTreeSet<_>>())
}

/// Returns the current conflicts for the wanted claims, apart from the claims that are `ignored`. Writes nothing.
pub(crate) async fn obstacles<'w>(
    client: &DorisClient,
    wanted: &'w [Wanted],
    ignored: impl Fn(&Claim) -> bool,
) -> Result<Vec<(&'w Wanted, Obstacle)>, SinkError> {
    let mut found = Vec::new();
    for (database, wanted) in by_database(wanted) {
        let names = targets(wanted.iter().map(|w| &w.claim));
        let pipeline = wanted.first().map_or(0, |w| w.claim.pipeline);
        let mut claims = client.ownership().claims(database).read(&names, pipeline).await?.unwrap_or_default();
        claims.retain(|claim| !ignored(claim));
        let view = View::new(&claims, pipeline);
        found.extend(wanted.into_iter().filter_map(|w| Some((w, view.obstacle(&w.claim, w.history)?))));
    }
    Ok(found)
}

impl Ledger {
    pub(crate) fn new(client: Arc<DorisClient>, claimant: Claimant, era: u32) -> Self {
        Self { claimant, client, book: Mutex::new(Book { era, ..Book::default() }) }
    }

    fn book(&self) -> MutexGuard<'_, Book> {
        lock(&self.book)
    }

    /// Sets the era that is stored in claims written from now on.
    pub(crate) fn set_era(&self, era: u32) {
        self.book().era = era;
    }

    pub(crate) fn has_won(&self, wanted: &Wanted) -> bool {
        self.book().won.contains_key(&wanted.slot())
    }

    pub(crate) fn has_claims_in(&self, database: &str) -> bool {
        self.book().won.keys().any(|(of, ..)| of == database)
    }

    /// How many shards of a merged table the pipeline has.
    pub(crate) fn shards(&self, table: &QualifiedName) -> usize {
        self.book().won.values().filter(|wanted| wanted.sink == *table).count()
    }

    pub(crate) fn has_merged_tables(&self) -> bool {
        self.book().won.keys().any(|(.., shard)| !shard.is_empty())
    }

    /// Fails if a read has shown that the pipeline was retired.
    pub(crate) fn is_active(&self) -> Result<(), RunError> {
        if self.book().is_retired { Err(retired()) } else { Ok(()) }
    }

    fn note_retirement(&self, claims: &[Claim]) -> Result<(), RunError> {
        let is_end = |claim: &Claim| claim.pipeline == self.claimant.pipeline && claim.state == ClaimState::Retired;
        self.book().is_retired |= claims.iter().any(is_end);
        self.is_active()
    }

    async fn read(&self, database: &str, targets: &[&str]) -> Result<Option<Vec<Claim>>, ClaimError> {
        let claims = match self.client.ownership().claims(database).read(targets, self.claimant.pipeline).await {
            // Do not continue without claims: the unreadable `ms_claims` table may list another owner.
            Err(e) if !e.is_auth() => return Err(unanswered(e).into()),
            other => other?,
        };

        self.note_retirement(claims.as_deref().unwrap_or_default())?;
        self.receive(database, claims.as_deref().unwrap_or_default());

        let mut book = self.book();
        for own in claims.iter().flatten().filter(|claim| claim.pipeline == self.claimant.pipeline) {
            book.version = book.version.max(own.version);
            if own.state.is_live() {
                book.live.entry(slot(database, own)).or_insert_with(|| own.clone());
            } else if moves::is_wait(own) {
                book.waits.entry(slot(database, own)).or_insert_with(|| own.clone());
            }
        }
        Ok(claims)
    }

    /// Writes claims, then polls until they are visible. Returns the claims read, which include all earlier writes.
    async fn publish(&self, database: &str, written: &[Claim]) -> Result<Vec<Claim>, ClaimError> {
        self.client.ownership().claims(database).write(written).await?;

        let visible = async {
            let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));
            loop {
                let claims = self.read(database, &targets(written)).await?.unwrap_or_default();
                let view = View::new(&claims, self.claimant.pipeline);
                if written.iter().all(|claim| view.shows(claim)) {
                    return Ok::<_, ClaimError>(claims);
                }
                sleep(backoff.next_exact()).await;
            }
        };
        let late =
            || RunError::retryable(format!("Doris has not made the rows written to {database}.ms_claims visible"));
        let claims = timeout(VISIBLE_WITHIN, visible).await.map_err(|_| late())??;

        let mut book = self.book();
        for released in written.iter().filter(|claim| !claim.state.is_live()) {
            let slot = slot(database, released);
            if book.live.get(&slot) == Some(released) {
                book.live.remove(&slot);
            }
        }
        Ok(claims)
    }

    /// Claims targets. A source table gets no claim if one of its targets in the same database belongs to another
    /// pipeline.
    pub(crate) async fn acquire(&self, wanted: &[Wanted]) -> Result<Acquired, RunError> {
        let mut acquired = Acquired::default();
        for (database, wanted) in by_database(wanted) {
            match self.acquire_in(database, wanted.clone(), &mut acquired).await {
                Ok(()) => {}
                Err(ClaimError::Run(e)) => return Err(e),
                Err(ClaimError::Impossible(e)) => self.continue_unclaimed(database, &wanted, &e, &acquired)?,
            }
        }
        Ok(acquired)
    }

    async fn acquire_in(
        &self,
        database: &str,
        mut wanted: Vec<&Wanted>,
        acquired: &mut Acquired,
    ) -> Result<(), ClaimError> {
        let pipeline = self.claimant.pipeline;
        for contest in 1..=CONTESTS {
            let found = self.read(database, &targets(wanted.iter().map(|w| &w.claim))).await?;
            let exists = found.is_some();
            let mut claims = found.unwrap_or_default();
            let view = View::new(&claims, pipeline);

            let mut plans = Vec::new();
            let mut blocked = BTreeSet::new();
            for wanted in wanted.drain(..) {
                match view.plan(&wanted.claim, wanted.history) {
                    Plan::Refuse(obstacle) => {
                        blocked.insert(&wanted.source);
                        acquired.refused.push((wanted.clone(), obstacle));
                    }
                    plan => plans.push((wanted, plan, view.holds(&wanted.claim))),
                }
            }
            plans.retain(|(wanted, ..)| !blocked.contains(&wanted.source));

            let stamp = |wanted: &Wanted, state| self.book().stamp(database, &wanted.claim, state);
            let mut first = Vec::new();
            for (wanted, plan, _) in &plans {
                match plan {
                    Plan::Contest => first.push(stamp(wanted, ClaimState::Pending)),
                    Plan::Confirm => first.push(stamp(wanted, ClaimState::Owned)),
                    _ => {}
                }
            }
            if !first.is_empty() {
                if !exists {
                    self.client.alter().ensure_database(database).await?;
                    self.client
                        .ownership()
                        .claims(database)
                        .create(self.client.catalog().replication(database).await?)
                        .await?;
                }
                claims = self.publish(database, &first).await?;
            }

            // Decide the contests, now that all earlier claims are visible.
            let view = View::new(&claims, pipeline);
            let mut second = Vec::new();
            let mut won = Vec::new();
            let mut loses_held = false;
            for (one, plan, held) in plans {
                if plan != Plan::Contest {
                    won.push(one);
                    continue;
                }

                let obstacle = view.obstacle(&one.claim, one.history);
                let state = if obstacle.is_some() { ClaimState::Released } else { ClaimState::Owned };
                second.push(stamp(one, state));
                loses_held |= held && obstacle.is_some();
                match obstacle {
                    None => won.push(one),
                    Some(obstacle) if contest == CONTESTS => acquired.refused.push((one.clone(), obstacle)),
                    Some(_) => wanted.push(one),
                }
            }

            if loses_held {
                let late =
                    |_| RunError::retryable(format!("Doris has not yet published this pipeline's loads in {database}"));
                timeout(VISIBLE_WITHIN, self.await_loads(database, &[])).await.map_err(late)??;
            }
            if !second.is_empty() {
                self.publish(database, &second).await?;
            }

            self.book().compare(&view, won.iter().copied());
            for one in won {
                acquired.least_era = acquired.least_era.max(view.least_era(&one.claim));
                self.book().won.insert(one.slot(), one.clone());
            }

            if wanted.is_empty() {
                break;
            }
            // Concurrent claimants may all have backed off, so retry after a random delay.
            sleep(Duration::from_millis(fastrand::u64(..250 << contest))).await;
        }
        Ok(())
    }

    /// Handles a database where claims are unavailable: one-to-one targets continue unclaimed, and new shards are rejected.
    fn continue_unclaimed(
        &self,
        database: &str,
        wanted: &[&Wanted],
        e: &SinkError,
        acquired: &Acquired,
    ) -> Result<(), RunError> {
        let is_new_shard =
            |w: &&&Wanted| !w.claim.shard.is_empty() && !matches!(w.history, History::Loaded | History::OldCopy);
        if let Some(Wanted { sink, .. }) = wanted.iter().find(is_new_shard) {
            return Err(StopReason::DorisRefuses
                .refused(format!("{sink} is a merged table, whose shards must be claimed first: {}", chain(e))));
        }

        let refused: BTreeSet<_> = acquired.refused.iter().map(|(wanted, _)| &wanted.source).collect();
        let mut book = self.book();
        let warning =
            format!("cannot claim the targets in database {database}, so another pipeline could write to them");
        let reason = chain(e);
        if book.warnings.insert(format!("{warning}: {reason}")) {
            tracing::warn!(reason, "{warning}");
        }
        book.unclaimed.insert(database.to_owned());
        book.live.retain(|(of, ..), _| of != database);
        book.won.extend(wanted.iter().filter(|w| !refused.contains(&w.source)).map(|w| (w.slot(), (*w).clone())));
        Ok(())
    }

    /// At startup, checks the claims of the targets in the stored state, and finds the pipeline's other claims in
    /// `databases`.
    ///
    /// If Doris does not answer, replication continues, and [`refresh`](Self::refresh) tries again.
    pub(crate) async fn resume(&self, wanted: Vec<Wanted>, databases: BTreeSet<String>) -> Result<u32, RunError> {
        let check = async {
            let acquired = self.acquire(&wanted).await?;
            let read = by_database(&wanted);
            for database in databases.iter().filter(|database| !read.contains_key(database.as_str())) {
                if let Err(ClaimError::Run(e)) = self.read(database, &[]).await {
                    return Err(e);
                }
            }
            acquired.refusal().map_or(Ok(acquired.least_era), Err)
        };

        let reason = match timeout(PATIENCE, check).await {
            Ok(Err(e)) if e.kind() == RunErrorKind::Away => e.to_string(),
            Ok(result) => return result,
            Err(_) => "Doris does not answer".to_owned(),
        };

        let mut book = self.book();
        book.warn_once(format!("cannot check this pipeline's claims; replication continues: {reason}"));
        book.won.extend(wanted.iter().map(|wanted| (wanted.slot(), wanted.clone())));
        book.unchecked = Some((wanted, databases));
        Ok(0)
    }

    pub(crate) fn is_unchecked(&self) -> bool {
        self.book().unchecked.is_some()
    }

    /// Drops every claim that is not `needed`, and returns the rows for [`release`](Self::release) to write. A claim
    /// acquired after this call has a higher version, so it wins even if those rows reach Doris later.
    pub(crate) fn drop_unneeded(&self, needed: impl Fn(&Slot) -> bool) -> BTreeMap<String, Vec<Claim>> {
        let mut book = self.book();
        book.won.retain(|slot, _| needed(slot));
        let tables: BTreeSet<_> =
            book.won.keys().map(|(database, table, _)| (database.clone(), table.clone())).collect();
        book.tables.retain(|table, _| tables.contains(table));
        if let Some((wanted, _)) = &mut book.unchecked {
            wanted.retain(|wanted| needed(&wanted.slot()));
        }

        let surplus: Vec<_> =
            book.live.iter().filter(|(slot, _)| !needed(slot)).map(|(s, c)| (s.0.clone(), c.clone())).collect();
        let mut writes: BTreeMap<String, Vec<Claim>> = BTreeMap::new();
        for (database, claim) in surplus {
            let claim = book.stamp(&database, &claim, ClaimState::Released);
            writes.entry(database).or_default().push(claim);
        }
        writes
    }

    /// Waits until the pipeline's committed loads in a database are visible: those that Doris lists, and the `unseen` ones.
    async fn await_loads(&self, database: &str, unseen: &[(String, Label)]) -> Result<(), RunError> {
        let earlier = retire::invisible_loads(&self.client, database, self.claimant.pipeline).await?;
        let loads = unseen.iter().filter(|(of, _)| of == database).cloned().chain(earlier);
        wait_published(&self.client, loads).await
    }

    /// Releases claims once the pipeline's loads are visible. `unseen` lists committed loads not yet seen as visible.
    /// After a failure, the next [`drop_unneeded`](Self::drop_unneeded) returns the claims again.
    pub(crate) async fn release(&self, writes: BTreeMap<String, Vec<Claim>>, unseen: Vec<(String, Label)>) {
        for (database, claims) in writes {
            let release = async {
                self.await_loads(&database, &unseen).await?;
                self.publish(&database, &claims).await
            };
            let reason = match timeout(PATIENCE, release).await {
                Ok(Ok(_)) => {
                    tracing::debug!(database, claims = claims.len(), "released the claims of targets that are gone");
                    continue;
                }
                Ok(Err(ClaimError::Run(e))) => e.to_string(),
                Ok(Err(ClaimError::Impossible(e))) => chain(&e),
                Err(_) => "its last rows are not visible yet".to_owned(),
            };
            self.book().warn_once(format!("cannot release claims in database {database} yet: {reason}"));
        }
    }

    /// Refreshes which other pipelines write to this pipeline's databases. If a database cannot be read, its cached
    /// owners are kept.
    pub(crate) async fn refresh(&self) -> Result<(), RunError> {
        let unchecked = self.book().unchecked.take();
        if let Some((wanted, databases)) = unchecked {
            self.resume(wanted, databases).await?;
        }
        self.check_not_retired().await
    }

    /// Reads the claims of all databases without writing. Fails only if the pipeline was retired.
    pub(crate) async fn check_not_retired(&self) -> Result<(), RunError> {
        let databases: BTreeSet<String> = self.book().won.keys().map(|(database, ..)| database.clone()).collect();
        for database in databases {
            if let Err(reason) = self.read_owners(&database, None).await {
                self.is_active()?;
                tracing::warn!(database, %reason, "cannot read the claims of other pipelines; retrying");
            }
        }
        Ok(())
    }

    pub(crate) async fn read_owners(&self, database: &str, target: Option<&str>) -> Result<(), RunError> {
        let summary = match timeout(PATIENCE, self.client.ownership().claims(database).summary(target)).await {
            Ok(Err(e)) if e.is_auth() && self.book().unclaimed.contains(database) => return Ok(()),
            Ok(summary) => summary.map_err(unanswered)?,
            Err(_) => return Err(RunError::retryable(format!("reading {database}.ms_claims timed out"))),
        };
        self.note_retirement(&summary)?;

        // Read the full claims, because the summary lacks the version needed to acknowledge a "table replaced" notice
        // from another pipeline.
        if summary.iter().any(|claim| claim.pipeline == self.claimant.pipeline && notices::is_open(claim))
            && let Err(ClaimError::Run(e)) = self.read(database, &[]).await
        {
            return Err(e);
        }

        let view = View::new(&summary, self.claimant.pipeline);
        let mut book = self.book();
        let won = core::mem::take(&mut book.won);
        let is_read = |(of, table, _): &Slot| of == database && target.is_none_or(|target| target == table);
        book.compare(&view, won.iter().filter(|(slot, _)| is_read(slot)).map(|(_, wanted)| wanted));
        book.won = won;

        if target.is_none() {
            let owners = summary.iter().filter(|claim| claim.state == ClaimState::Owned).map(|claim| claim.pipeline);
            book.pipelines
                .insert(database.to_owned(), owners.chain([self.claimant.pipeline]).collect::<BTreeSet<_>>().len());
        }
        Ok(())
    }

    /// Must succeed before rows of a target are removed. Returns the name of another pipeline that writes to the same
    /// one-to-one target. The claims are read again, because that pipeline may just have written its first
    /// one. Fails if the claims cannot be read.
    pub(crate) async fn sharer(&self, slot: &Slot) -> Result<Option<String>, RunError> {
        self.read_owners(&slot.0, Some(&slot.1)).await?;
        if !slot.2.is_empty() {
            return Ok(None);
        }
        Ok(self.book().tables.get(&(slot.0.clone(), slot.1.clone())).and_then(|owners| owners.others().pop()))
    }

    /// Returns the owners of merged and shared tables, as of the last read of the claims.
    pub(crate) fn tables(&self) -> Vec<TableOwners> {
        self.book().tables.values().cloned().collect()
    }

    /// Returns the number of pipelines that write to each database, as of the last read of the claims.
    pub(crate) fn pipelines(&self) -> BTreeMap<String, usize> {
        self.book().pipelines.clone()
    }
}

impl Acquired {
    /// Returns the error that aborts startup if any claim was rejected.
    pub(crate) fn refusal(&self) -> Option<RunError> {
        let (wanted, obstacle) = self.refused.first()?;
        let more = match self.refused.len().saturating_sub(1) {
            0 => String::new(),
            more => format!(" (and {more} more)"),
        };
        Some(StopReason::Claimed.refused(format!("{}{more}", wanted.explain(obstacle))))
    }
}
