//! Reads the partitions of source tables in the background: when a snapshot begins, and when the stream has lost track.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::delivery::{SourceKind, SourceOffset};
use crate::dispatch::Dispatcher;
use crate::error::chain;
use crate::name::QualifiedName;
use crate::schema::partitions::{Partitions, catalog};
use crate::snapshot::reader::{high_watermark, low_watermark};
use crate::snapshot::sessions::Sessions;
use crate::tasks::{Spec, Tasks};
use crate::topology::TableEvent;

/// The most tables of one query, and its time limit. Older servers open each table.
const AT_ONCE: (usize, Duration) = (500, Duration::from_secs(20));
/// The pause after a failed query.
const PAUSE: Duration = Duration::from_secs(10);

/// What the catalog showed at a position. A table without a scheme is not partitioned.
type Readings = BTreeMap<QualifiedName, Partitions>;

pub(in crate::pipeline::driver) struct PartitionReader {
    sessions: Sessions,
    requested: BTreeSet<QualifiedName>,
    /// Returns the tables that it was asked for, with those that it could read.
    task: Tasks<(Vec<QualifiedName>, Result<Readings, String>)>,
    /// The readings that are ahead of their tables, whose tracked partitions are needed until then.
    ahead: Readings,
    paused_until: Option<Instant>,
    /// Whether it reads all tables, because the state has none of their partitions.
    pub(in crate::pipeline::driver) reads_all: bool,
}

impl PartitionReader {
    pub(in crate::pipeline::driver) fn new(sessions: Sessions) -> Self {
        Self {
            sessions,
            requested: BTreeSet::new(),
            task: Tasks::default(),
            ahead: Readings::new(),
            paused_until: None,
            reads_all: false,
        }
    }

    pub(in crate::pipeline::driver) fn request(&mut self, table: &QualifiedName) {
        self.requested.insert(table.clone());
    }

    /// Requests the tables that are in their snapshot, and those whose partitions are not fully known.
    pub(in crate::pipeline::driver) fn request_at_start(&mut self, dispatcher: &Dispatcher) {
        let topology = dispatcher.topology();
        let unread = dispatcher.targets().filter(|target| !dispatcher.merge().is_live(target.group));
        self.requested.extend(unread.filter_map(|target| topology.source_of(target.no).ok()).cloned());

        let incomplete = topology.sources().filter(|(name, _)| topology.has_incomplete_partitions(name));
        self.requested.extend(incomplete.map(|(name, _)| name.clone()));
    }

    /// Whether every requested table has been read.
    pub(in crate::pipeline::driver) fn is_idle(&self) -> bool {
        self.requested.is_empty() && self.task.is_empty()
    }

    /// Starts the next query, and returns the readings that have become usable.
    pub(in crate::pipeline::driver) fn advance(&mut self, dispatcher: &Dispatcher, now: Instant) -> Option<TableEvent> {
        match self.task.try_next() {
            Some((tables, Ok(found))) => {
                self.requested.extend(tables.into_iter().filter(|table| !found.contains_key(table)));
                self.ahead.extend(found);
            }
            Some((tables, Err(reason))) => {
                tracing::info!(reason, "cannot read the partitions of the source tables; retrying");
                self.requested.extend(tables);
                self.paused_until = now.checked_add(PAUSE);
            }
            None => {}
        }
        let usable = self.take_usable(dispatcher);

        if self.task.is_empty() && !self.requested.is_empty() && self.paused_until <= Some(now) {
            let tables = Vec::from_iter(core::iter::from_fn(|| self.requested.pop_first()).take(AT_ONCE.0));
            let sessions = self.sessions.clone();
            let kind = dispatcher.merge().processed().kind();
            self.task.spawn(Spec::required("the source to list its partitions"), async move {
                let found = timeout(AT_ONCE.1, Box::pin(read(&sessions, &tables, kind))).await;
                (tables, found.unwrap_or_else(|_| Err("the query timed out".to_owned())))
            });
        }
        (!usable.is_empty()).then_some(TableEvent::PartitionsRead(usable))
    }

    fn take_usable(&mut self, dispatcher: &Dispatcher) -> Readings {
        let mut usable = Readings::new();
        for (name, reading) in core::mem::take(&mut self.ahead) {
            let Some(table) = dispatcher.table_index(&name) else { continue };
            let Ok(source) = dispatcher.topology().source(&name) else { continue };
            let Some(at) = &reading.at else { continue };

            let tracked = source.notes.partitions.as_deref();
            let is_outdated = tracked.and_then(|it| it.at.as_ref()).is_some_and(|later| !at.is_superset(later));
            let is_needed = tracked.is_some_and(|it| it.scheme.is_some() || reading.scheme.is_none());
            if is_outdated {
                self.requested.insert(name);
            } else if is_needed && !dispatcher.offset_of(table).passed.is_superset(at) {
                self.ahead.insert(name, reading);
            } else {
                usable.insert(name, reading);
            }
        }
        usable
    }
}

/// Reads the catalog before and after the binlog's position, and omits the tables that have changed in between.
async fn read(sessions: &Sessions, tables: &[QualifiedName], kind: SourceKind) -> Result<Readings, String> {
    let mut connection = sessions.take().await.map_err(|e| e.to_string())?;
    let mut before = catalog::read(&mut connection, tables).await.map_err(|e| chain(&e))?;
    let at = match kind {
        SourceKind::Gtid => low_watermark(&mut connection).await.map(SourceOffset::from),
        SourceKind::Position => high_watermark(&mut connection).await.map(SourceOffset::from),
    };
    let at = at.map_err(|e| chain(&e))?;
    let mut after = catalog::read(&mut connection, tables).await.map_err(|e| chain(&e))?;
    sessions.put(connection).await;

    let mut readings = Readings::new();
    for table in tables {
        let scheme = after.remove(table);
        if scheme == before.remove(table) {
            readings.insert(table.clone(), Partitions { scheme, at: Some(at.clone()) });
        }
    }
    Ok(readings)
}
