//! Prepares the Doris tables of new source tables in tasks, while the stream continues.
//!
//! Tables that are ready together are claimed together, in one task for their databases. Each then gets its own task, so
//! that its errors and waits affect no other table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::Right;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Core;
use super::claims::unclaimed;
use crate::checkpoint::{DynStore, Eras, MetadataKey};
use crate::config::Writers;
use crate::delivery::TargetNo;
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::tables::add_table::{PrepareError, TablePreparer};
use crate::pipeline::tables::claims::NewClaims;
use crate::pipeline::tables::unused::UnusedTables;
use crate::reason::StopReason;
use crate::schema::annotations::Annotations;
use crate::sink::batch::attached_target::Writer;
use crate::sink::doris::claims::{Acquired, Obstacle, Wanted};
use crate::sink::doris::takeover::Marks;
use crate::sink::shards::Members;
use crate::sink::{Sink, unanswered};
use crate::tasks::{Spec, Tasks};
use crate::topology::{Description, NotCreated, TableEvent};

const CONCURRENT_TABLES: usize = 8;
/// How long a batch waits for the comments and sizes of its tables. After that, each table reads its own.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(5);

/// The content of a `TableAction::Create`.
#[derive(Clone)]
pub(super) struct Creation {
    pub(super) description: Arc<Description>,
    pub(super) destinations: Vec<(QualifiedName, Mode)>,
}

pub(crate) enum Progress {
    Claimed(Vec<QualifiedName>, BTreeSet<String>, Result<Claimed, RunError>),
    Prepared(QualifiedName, UnusedTables, Result<Prepared, PrepareError>),
}

#[derive(Default)]
pub(crate) struct Claimed {
    acquired: Acquired,
    /// The marker tables of the databases that had none.
    marks: Option<Marks>,
    annotations: Option<Arc<Annotations>>,
    /// The claimed one-to-one targets that Doris does not have yet.
    absent: Vec<Wanted>,
}

pub(crate) enum Prepared {
    Ready {
        least_era: u32,
        keeps_rows: bool,
    },
    /// These shards must be quarantined first, because changing their merged table would hide what they have lost.
    Damaged(Vec<(TargetNo, String)>),
}

pub(crate) struct Creations {
    /// The tables that have a task. It is never cancelled, because its statements could still reach Doris.
    pub(super) running: BTreeMap<QualifiedName, Creation>,
    /// The databases in which a batch is being claimed.
    claiming: BTreeSet<String>,
    pub(super) tasks: Tasks<Progress>,
    slots: Arc<Semaphore>,
}

impl Default for Creations {
    fn default() -> Self {
        Self {
            running: BTreeMap::new(),
            claiming: BTreeSet::new(),
            tasks: Tasks::default(),
            slots: Arc::new(Semaphore::new(CONCURRENT_TABLES)),
        }
    }
}

impl Creations {
    pub(super) fn changes(&self, table: &QualifiedName) -> bool {
        self.running.values().flat_map(|it| &it.destinations).any(|(to, _)| to == table)
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.running.is_empty()
    }
}

/// Reserves a table's targets. Returns `false` if another table has one of them.
fn reserve(reserved: &mut Writers<()>, Description { routes, notes, .. }: &Description) -> bool {
    let targets =
        || routes.iter().map(|(to, _)| (to.to_string(), notes.shard(&QualifiedName::new(&to.database, &to.table))));
    let is_free = targets().all(|(table, shard)| reserved.clash(&table, shard).is_none());
    for (table, shard) in targets() {
        reserved.add(&table, shard, ());
    }
    is_free
}

fn databases(description: &Description) -> BTreeSet<String> {
    description.routes.iter().map(|(table, _)| table.database.to_string()).collect()
}

/// Stores `era` as the minimum for the next startup, and returns the error that restarts the pipeline.
fn restart_in(store: &mut DynStore<'_>, era: u32, why: &str) -> RunError {
    match store.set_metadata(MetadataKey::LeastEra, &era) {
        Ok(()) => {
            RunError::planned_restart(format!("{why}; a restart is needed to continue with higher sequence numbers"))
        }
        Err(e) => e.into(),
    }
}

async fn claim(
    preparer: &TablePreparer,
    claims: &NewClaims,
    mut marks: Marks,
    mut unmarked: BTreeSet<String>,
    eras: Eras,
) -> Result<Claimed, RunError> {
    let Some(ledger) = &preparer.claims else { return Ok(Claimed::default()) };
    let Some(client) = &preparer.client else { return Ok(Claimed::default()) };

    for database in &unmarked {
        if client.checks().missing_grant(database, &[Right::Select, Right::Load]).await.map_err(unanswered)?.is_some()
            && let Some(advice) = preparer.missing_privileges(unmarked.clone()).await
        {
            return Err(StopReason::DorisRefuses.refused(advice));
        }
    }

    let acquired = claims.acquire().await?;
    let owned = acquired.refused.iter().filter(|(_, obstacle)| matches!(obstacle, Obstacle::Owner(_)));
    let awaited = Vec::from_iter(owned.map(|(wanted, _)| wanted));
    ledger.begin_waits(awaited).await.map_err(unanswered)?;

    let wanted = claims.wanted();
    // `millstream retire` stops a pipeline through its marker tables, so each database with a claim needs one.
    unmarked.retain(|database| ledger.has_claims_in(database));
    marks.add_databases(&eras, &unmarked).await?;

    let sources = BTreeSet::from_iter(wanted.iter().map(|it| it.source.clone()));
    let mut annotations = None;
    if sources.len() > 1
        && let Ok(Ok(all)) = timeout(SOURCE_TIMEOUT, preparer.comments_and_sizes(&Vec::from_iter(sources))).await
    {
        annotations = Some(Arc::new(all));
    }

    let mut absent =
        Vec::from_iter(wanted.iter().filter(|it| it.claim.shard.is_empty() && ledger.has_won(it)).cloned());
    for database in BTreeSet::from_iter(absent.iter().map(|it| it.sink.database.clone())) {
        // An error recurs for each table, which is then recorded only after its creation.
        let existing = client
            .catalog()
            .tables(&database, "")
            .await
            .map(|all| BTreeSet::from_iter(all.iter().map(|it| it.to_lowercase())));
        absent.retain(|it| {
            it.sink.database != database
                || existing.as_ref().is_ok_and(|all| !all.contains(&it.sink.table.to_lowercase()))
        });
    }

    Ok(Claimed { acquired, marks: Some(marks), annotations, absent })
}

async fn prepare(
    preparer: &TablePreparer,
    Creation { description, destinations }: Creation,
    members: Vec<Members>,
    annotations: Option<Arc<Annotations>>,
    unused: &mut UnusedTables,
) -> Result<Prepared, PrepareError> {
    for ((table, _), members) in destinations.iter().zip(members) {
        let Some(client) = &preparer.client else { break };
        let damaged = members.damaged(client, table).await.map_err(|e| PrepareError::Later(e.to_string()))?;
        if !damaged.is_empty() {
            return Ok(Prepared::Damaged(damaged));
        }
    }

    let (least_era, keeps_rows) = preparer.make_targets(&description, destinations, annotations, unused).await?;
    Ok(Prepared::Ready { least_era, keeps_rows })
}

impl Core<'_> {
    /// Starts to claim the targets of the tables whose schema the stream has reached.
    pub(super) fn begin_creations(&mut self) -> Result<(), RunError> {
        let topology = self.dispatcher.topology();
        let creations = &self.background.creations;
        let mut ready = Vec::from_iter(topology.creatable(self.dispatcher.merge().position()));
        if ready.is_empty() || self.dispatcher.statement_awaits_commits() {
            return Ok(());
        }

        let mut reserved = Writers::new(self.preparer.config.routes.distinguishes_case());
        for description in creations.running.values().map(|it| &*it.description).chain(topology.joining()) {
            reserve(&mut reserved, description);
        }
        ready
            .retain(|(name, description)| !creations.running.contains_key(name) && reserve(&mut reserved, description));

        let mut batches: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, description) in ready {
            batches.entry(databases(description)).or_default().push(name.clone());
        }
        for (databases, mut tables) in batches {
            if !databases.is_disjoint(&self.background.creations.claiming) {
                continue;
            }

            for table in &tables {
                self.apply(TableEvent::Create(table.clone()))?;
            }
            let creations = &mut self.background.creations;
            let preparer = Arc::clone(&self.preparer);
            tables.retain(|table| creations.running.contains_key(table));
            let (ledger, sink) = match (&preparer.claims, &self.sink) {
                (Some(ledger), Sink::Doris(sink)) if !tables.is_empty() => (ledger, sink),
                _ => {
                    self.claimed(tables, Ok(Claimed::default()))?;
                    continue;
                }
            };

            let routes =
                tables.iter().filter_map(|name| Some((name, &*creations.running.get(name)?.description.routes)));
            let wanted =
                Vec::from_iter(routes.flat_map(|(name, routes)| unclaimed(&preparer.config, ledger, name, routes)));
            let claims = NewClaims::record(self.store, ledger, wanted)?;
            let (marks, unmarked) = sink.marks().unmarked(&databases);
            let eras = self.store.eras()?;

            creations.claiming.extend(databases.iter().cloned());
            creations
                .tasks
                .spawn(Spec::required("Doris to record the claims of its targets").for_tables(&tables), async move {
                    Progress::Claimed(tables, databases, claim(&preparer, &claims, marks, unmarked, eras).await)
                });
        }
        Ok(())
    }

    /// Starts the task of each table in a batch.
    fn claimed(&mut self, tables: Vec<QualifiedName>, result: Result<Claimed, RunError>) -> Result<(), RunError> {
        let (Claimed { acquired, marks, annotations, mut absent }, failure) = match result {
            Ok(claimed) => (claimed, None),
            Err(e) if matches!(e.reason(), Some(StopReason::TakenOver | StopReason::Retired)) => return Err(e),
            Err(e) if e.reason().is_some() => (Claimed::default(), Some(PrepareError::Denied(e.to_string()))),
            Err(e) => (Claimed::default(), Some(e.into())),
        };

        if acquired.least_era > self.era {
            return Err(restart_in(self.store, acquired.least_era, "a new target had another owner"));
        }
        if let (Sink::Doris(sink), Some(marks)) = (&mut self.sink, marks) {
            sink.add_marks(marks);
        }

        let unused = UnusedTables::read(self.store)?;
        absent.retain(|it| {
            acquired.refused.iter().all(|(other, _)| other.source != it.source)
                && self.dispatcher.topology().is_creating(&it.source)
        });
        UnusedTables::planned(absent.iter().map(|it| it.sink.clone())).add_to(self.store)?;

        for table in tables {
            let Some(creation) = self.background.creations.running.get(&table).cloned() else { continue };
            let refused = Vec::from_iter(acquired.refused.iter().filter(|(wanted, _)| wanted.source == table));
            let why = if let Some(failure) = &failure {
                self.background.not_created(&table, failure.clone())
            } else if let Some((wanted, obstacle)) = refused.last() {
                let text = format!("{}. The table is added automatically once that is fixed", wanted.explain(obstacle));
                self.background.claims.refresh_soon();
                let mut owned = creation.description.routes.clone();
                owned.retain(|(route, _)| refused.iter().any(|(it, _)| it.sink == *route));
                NotCreated::Owned(StopReason::Claimed.marked(&text), owned)
            } else if !self.dispatcher.topology().is_creating(&table) {
                NotCreated::Later
            } else {
                let members = creation.destinations.iter().map(|(to, _)| members(&self.dispatcher, to)).collect();
                let annotations = annotations.clone().filter(|all| all.contains_key(&table));
                let creations = &mut self.background.creations;
                let mut unused = unused.of(&creation.destinations);
                let preparer = Arc::clone(&self.preparer);
                let slots = Arc::clone(&creations.slots);
                creations.tasks.spawn(Spec::required("Doris to create its targets").for_tables([&table]), async move {
                    let _slot = slots.acquire().await;
                    let result = Box::pin(prepare(&preparer, creation, members, annotations, &mut unused)).await;
                    let result = preparer.with_advice(&table, result).await;
                    Progress::Prepared(table, unused, result)
                });
                continue;
            };

            self.background.creations.running.remove(&table);
            self.apply(TableEvent::Created { table, result: Err(why) })?;
        }
        Ok(())
    }

    pub(super) fn creation_advanced(&mut self, progress: Progress) -> Result<(), RunError> {
        self.background.claims.request_tidying();
        let (table, unused, result) = match progress {
            Progress::Claimed(tables, databases, result) => {
                self.background.creations.claiming.retain(|database| !databases.contains(database));
                return self.claimed(tables, result);
            }
            Progress::Prepared(table, unused, result) => (table, unused, result),
        };

        let creation = self.background.creations.running.remove(&table);
        if matches!(result, Ok(_) | Err(PrepareError::Later(_))) {
            unused.add_to(self.store)?;
        } else {
            // After a refusal, the user may create the table.
            UnusedTables::forget(self.store, |name| {
                creation.iter().flat_map(|it| &it.destinations).any(|(to, _)| to == name)
            })?;
        }

        let result = match result {
            Ok(Prepared::Ready { least_era, .. }) if least_era > self.era => {
                return Err(restart_in(self.store, least_era, &format!("a target of {table} already has rows")));
            }
            Ok(Prepared::Ready { keeps_rows, .. }) => Ok(keeps_rows),
            Ok(Prepared::Damaged(members)) => {
                self.apply(TableEvent::Damaged(members))?;
                self.store.flush()?;
                Err(NotCreated::Later)
            }
            Err(error) => Err(self.background.not_created(&table, error)),
        };
        self.apply(TableEvent::Created { table, result })
    }
}

pub(super) fn members(dispatcher: &Dispatcher, table: &QualifiedName) -> Members {
    Members::of(dispatcher.topology(), table, |no| match &dispatcher.target_by_number(no)?.writer {
        Writer::Doris { plan, .. } => Some(Arc::clone(plan)),
        Writer::Jsonl { .. } => None,
    })
}
