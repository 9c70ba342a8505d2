//! Writes the journal as loads are sent. This is the only part of verification that always runs, because a load's data
//! is discarded after its commit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use millstream_doris_sink::internal::DorisType;
use millstream_doris_sink::internal::verify::{LoadSums, is_hashed};
use millstream_doris_sink::{LoadBody, RowEncoder, TargetTable};
use tokio::task::JoinHandle;

use crate::delivery::{EpochRecord, LoadId, TargetNo};
use crate::dispatch::Dispatcher;
use crate::dispatch::verify::VERIFYING_LANES;
use crate::sink::batch::attached_target::{AttachedTarget, Upload, Writer};
use crate::sink::batch::spill::Sums;
use crate::verify::append::journal::{JournalReader, Line, Shape};
use crate::verify::append::sum;
use crate::verify::files;
use crate::verify::report::count;

/// The minimum growth of the file between compactions, in bytes.
const GROWTH: u64 = 4 << 20;
/// The maximum number of checksum threads. A large load body that was spilled to disk gets a thread even above this
/// limit.
const THREADS: usize = 2;
/// Load bodies up to this size, in bytes, are checksummed in the main loop.
const SMALL_BODY: u64 = 64 << 10;
/// Reading a spilled load body above this size, in bytes, would block the main loop for too long.
const LARGE_BODY: u64 = 8 << 20;

pub(crate) struct JournalWriter {
    dir: PathBuf,
    /// Opened lazily, at the first entry for an append target.
    file: Option<File>,
    era: u32,
    compact_at: u64,
    /// Lines that are not written yet.
    lines: Vec<u8>,
    /// The target of each `Shape` that this writer has journaled.
    shapes: BTreeMap<u64, String>,
    /// Loads that are not in a checkpoint yet, each with its `Shape` id and its checksum computation.
    summing: BTreeMap<LoadId, (u64, Summing)>,
    /// Checkpointed but uncommitted loads, each with its `Shape` id and first sequence number.
    recorded: BTreeMap<LoadId, (u64, i64)>,
    /// Append targets whose current snapshot is already journaled with a [`Line::Fill`]. A target is removed once a
    /// checkpoint contains a completed key range of that snapshot.
    filling: BTreeSet<TargetNo>,
    /// Targets whose columns the pending DDL statement may rename or drop. Loads that are journaled while it is pending
    /// still have the old columns.
    altering: BTreeSet<String>,
}

/// A table's columns in CSV field order.
fn columns(plan: &TargetTable, encoder: &RowEncoder) -> Arc<[(String, DorisType)]> {
    let types: BTreeMap<&str, _> = plan.columns.iter().map(|column| (&*column.name, column.doris_type)).collect();
    encoder.csv_fields(plan).into_iter().filter_map(|name| Some((name.to_owned(), *types.get(name)?))).collect()
}

enum Summing {
    /// The finished checksums; `None` if the load body could not be read.
    Done(Option<LoadSums>),
    /// A background task is computing the checksums from the load's body.
    Running(JoinHandle<Option<LoadSums>>),
}

impl JournalWriter {
    pub(crate) fn new(dir: PathBuf, era: u32) -> Self {
        Self {
            dir,
            file: None,
            era,
            compact_at: GROWTH,
            lines: Default::default(),
            shapes: Default::default(),
            summing: Default::default(),
            recorded: Default::default(),
            filling: Default::default(),
            altering: Default::default(),
        }
    }

    fn push(&mut self, line: &Line) {
        // Serializing these types into a `Vec` cannot fail.
        serde_json::to_writer(&mut self.lines, line).unwrap_or_default();
        self.lines.push(b'\n');
    }

    /// Registers a sealed load. Unless its rows were hashed during encoding, it is checksummed concurrently with its
    /// upload.
    pub(crate) fn sealed(&mut self, target: &AttachedTarget, upload: &Upload) {
        if !target.mode.is_history() {
            return;
        }
        let Writer::Doris { plan, encoder, .. } = &target.writer else { return };
        let columns = columns(plan, encoder);
        let hashed = columns.iter().filter(|(_, ty)| is_hashed(*ty));
        let hashed = hashed.map(|(name, ty)| (name.clone(), ty.to_string())).collect();
        let shape = Shape { target: target.rows_name(), columns: hashed };
        let id = files::fingerprint(&shape);
        if self.shapes.insert(id, target.rows_name()).is_none() {
            self.push(&Line::Shape(id, shape));
        }

        let unknown = || Sums { known: LoadSums::default(), rest: Some(upload.body.clone()) };
        let Sums { known, rest } = upload.sums.clone().unwrap_or_else(unknown);
        let read = move |rest: &LoadBody| sum::sums(rest, &columns).ok().map(|more| known.plus(more));
        let summing = match rest {
            None => Summing::Done(Some(known)),
            Some(rest) if self.gets_a_thread(&rest) => {
                Summing::Running(tokio::task::spawn_blocking(move || read(&rest)))
            }
            Some(rest) => Summing::Done(read(&rest)),
        };
        self.summing.insert(upload.id, (id, summing));
    }

    /// Whether a load body is checksummed on a background thread rather than in the main loop. These threads are
    /// limited, because the memory budget covers neither them nor the load bodies that they keep alive.
    fn gets_a_thread(&self, body: &LoadBody) -> bool {
        let is_running =
            |summing: &&(u64, Summing)| matches!(&summing.1, Summing::Running(task) if !task.is_finished());
        let is_large_file = matches!(body, LoadBody::Stored(_)) && body.size() > LARGE_BODY;
        is_large_file || body.size() > SMALL_BODY && self.summing.values().filter(is_running).count() < THREADS
    }

    pub(crate) fn begins(&mut self, rows_name: String) -> io::Result<()> {
        self.push(&Line::Fill(rows_name));
        self.write(false)
    }

    /// Durably adds the lines of a verification task.
    pub(crate) fn amend(&mut self, lines: &str) -> io::Result<()> {
        self.lines.extend_from_slice(lines.as_bytes());
        self.write(true)
    }

    fn begin_fill(&mut self, target: &AttachedTarget) {
        if target.mode.is_history() && self.filling.insert(target.no) {
            self.push(&Line::Fill(target.rows_name()));
        }
    }

    /// Tracks two snapshot starts that the journal cannot learn from checkpoints in time: a restarted full table scan,
    /// and the snapshot of an empty table. Called in every iteration of the main loop.
    pub(crate) fn track_snapshots(&mut self, dispatcher: &Dispatcher) -> io::Result<()> {
        // A full scan has loads but no completed range, so checkpoints do not show that it was interrupted and its
        // target truncated.
        let continues =
            |t: &AttachedTarget| dispatcher.merge().reads_whole(t.group) || dispatcher.merge().is_live(t.group);
        self.filling.retain(|no| dispatcher.target_by_number(*no).is_some_and(continues));
        // The snapshot of an empty table produces no load, so `verify` would not wait for its checkpoint. Journal the
        // start of that snapshot now.
        let counters = dispatcher.outputs().counters.iter().take(VERIFYING_LANES).flatten();
        let verified = counters.filter_map(|counter| dispatcher.target(counter.target));
        for target in verified.filter(|t| t.last.done.is_empty() && dispatcher.merge().is_live(t.group)) {
            self.begin_fill(target);
            self.write(false)?;
        }
        Ok(())
    }

    /// Makes the checksums of an epoch's loads durable. Called before its checkpoint is written.
    pub(crate) async fn record(&mut self, record: &EpochRecord, dispatcher: &Dispatcher) -> io::Result<()> {
        for change in &record.targets {
            if change.previous.done.is_empty()
                && let Some(target) = dispatcher.target_by_number(change.target)
            {
                self.begin_fill(target);
            }
            if !change.next.done.is_empty() {
                self.filling.remove(&change.target);
            }
        }
        // A quarantined shard's part of a shared load is in no checkpoint, but is committed with the other parts.
        let uncertain = dispatcher
            .topology()
            .sources()
            .flat_map(|(_, source)| source.notes.stops())
            .flat_map(|stop| &stop.point.progress.loads);
        let has_detached = self.summing.keys().any(|id| !dispatcher.delivery().has_part(*id));
        let uncertain = if has_detached { Vec::from_iter(uncertain) } else { Vec::new() };
        for load in record.loads.iter().chain(uncertain) {
            let Some((shape, summing)) = self.summing.remove(&load.id) else { continue };
            let sums = match summing {
                Summing::Done(sums) => sums,
                Summing::Running(task) => task.await.ok().flatten(),
            };
            let sums = sums.filter(|sums| sums.rows == load.rows);
            self.push(&Line::Load(shape, load.seq, load.rows, sums.map(|sums| sums.hashes)));
            self.recorded.insert(load.id, (shape, load.seq.0));
        }
        for target in self.altering.clone() {
            self.push(&Line::Altered(target));
        }
        // Forget the loads of quarantined targets.
        self.summing.retain(|id, _| dispatcher.delivery().has_part(*id));
        self.recorded.retain(|id, _| dispatcher.delivery().has_part(*id));
        self.write(true)
    }

    /// Journals the commit of a load. `parts` has several ids if several shards share the load.
    pub(crate) fn committed(&mut self, parts: impl Iterator<Item = LoadId>) -> io::Result<()> {
        for id in parts {
            if let Some((shape, first)) = self.recorded.remove(&id) {
                self.push(&Line::Committed(shape, first));
            }
        }
        self.write(false)
    }

    /// Journals that a pending DDL statement may rename or drop columns of `target`. All its earlier loads are flagged
    /// as altered, and so are new loads until [`statement_passed`](Self::statement_passed) is called.
    pub(crate) fn altered(&mut self, target: &AttachedTarget) -> io::Result<()> {
        self.altering.insert(target.rows_name());
        self.push(&Line::Altered(target.rows_name()));
        self.write(true)
    }

    /// Journals that a target no longer exists, so that the next compaction removes its loads.
    pub(crate) fn dropped(&mut self, target: String) -> io::Result<()> {
        // If the table is created again, its shape must be journaled again.
        self.shapes.retain(|_, name| *name != target);
        self.push(&Line::Dropped(target));
        self.write(false)
    }

    /// Records that the pending statement was applied: later loads have the new columns.
    pub(crate) fn statement_passed(&mut self) {
        self.altering.clear();
    }

    fn write(&mut self, durably: bool) -> io::Result<()> {
        if self.lines.is_empty() {
            return Ok(());
        }
        let mut file = match self.file.take() {
            Some(file) => file,
            None => {
                self.push(&Line::Era(self.era));
                files::open_lines(&self.dir, files::LOAD_SUMS)?
            }
        };
        file.write_all(&core::mem::take(&mut self.lines))?;
        if durably {
            file.sync_data()?;
            if file.metadata()?.len() > self.compact_at {
                self.compact()?;
                file = files::open_lines(&self.dir, files::LOAD_SUMS)?;
            }
        }
        self.file = Some(file);
        Ok(())
    }

    fn compact(&mut self) -> io::Result<()> {
        let mut reader = JournalReader::default();
        reader.catch_up(&self.dir)?;
        reader.journal.compact();
        self.push(&Line::All(reader.journal));
        self.compact_at = count(self.lines.len()).saturating_mul(2).saturating_add(GROWTH);
        files::replace(&self.dir, files::LOAD_SUMS, &core::mem::take(&mut self.lines))
    }

    /// Deletes the journal after an error, because a gap would make `verify` report extra rows. Replication continues.
    pub(crate) fn give_up(self, reason: &io::Error) {
        let file = files::path(&self.dir, files::LOAD_SUMS);
        std::fs::remove_file(&file).ok();
        tracing::warn!(
            file = %file.display(),
            %reason,
            "cannot save load checksums; replication continues, but rows loaded into histories before the next \
             start cannot be verified"
        );
    }
}
