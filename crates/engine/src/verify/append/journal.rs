//! The journal of loads into histories. It is a JSON Lines file, from which the list of loads of each target is
//! rebuilt.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::checkpoint::BLOCK_BITS;
use crate::verify::files;

/// Compaction merges adjacent loads up to this many rows.
const MERGED_ROWS: u64 = 1_000_000;

/// A target's name and its hashed columns, each with the Doris type that it is sent as.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Shape {
    pub(super) target: String,
    pub(super) columns: Vec<(String, String)>,
}

/// One load, or several adjacent loads that were merged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Load {
    pub(super) seq: (i64, i64),
    pub(super) rows: u64,
    /// The sum of the row hashes; `None` if the load body could not be read.
    pub(super) hashes: Option<i64>,
    pub(super) shape: u64,
    /// Whether the commit was recorded. If not, the process may have crashed before committing.
    pub(super) committed: bool,
    /// Whether columns were renamed or dropped after this load, so that its values may now be in other columns.
    pub(super) altered: bool,
    /// The number of snapshots of the target that began before this load. The target may have been truncated before
    /// each snapshot except the first.
    pub(super) fill: u32,
    /// Whether rows were removed on purpose, so that the checksums must be taken from Doris again.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(super) is_open: bool,
}

impl Load {
    /// Merges two loads if their attributes match and they have at most `most_rows` rows together. Between two blocks
    /// of sequence numbers, a full table scan may still add rows.
    pub(super) fn joined(self, next: Self, most_rows: u64) -> Option<Self> {
        let kind = |load: Self| (load.shape, load.committed, load.altered, load.fill, load.seq.0 >> BLOCK_BITS);
        let rows = self.rows.saturating_add(next.rows);
        let hashes = Some(self.hashes?.wrapping_add(next.hashes?));
        (self.committed && !self.is_open && !next.is_open && kind(self) == kind(next) && rows <= most_rows)
            .then_some(Self { seq: (self.seq.0, next.seq.1), rows, hashes, ..self })
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct History {
    pub(super) loads: Vec<Load>,
    pub(super) fill: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Journal {
    /// The eras for which the journal has every load.
    pub(super) eras: BTreeSet<u32>,
    pub(super) shapes: BTreeMap<u64, Shape>,
    pub(super) targets: BTreeMap<String, History>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Line {
    /// The compacted content of all earlier lines.
    All(Journal),
    Era(u32),
    Shape(u64, Shape),
    /// A load's `Shape` id, first and last sequence number, row count, and sum of row hashes. This line is synced to
    /// disk before the load can be committed.
    Load(u64, (i64, i64), u64, Option<i64>),
    /// A committed load, identified by its `Shape` id and first sequence number.
    Committed(u64, i64),
    Altered(String),
    Fill(String),
    /// The target no longer exists in Doris.
    Dropped(String),
    /// The loads with any of these sequence numbers become one open load.
    Opened(String, (i64, i64)),
    /// What Doris has of the open load with these sequence numbers.
    Recounted(String, (i64, i64), Load),
}

impl Journal {
    fn history(&mut self, shape: u64) -> Option<&mut History> {
        self.targets.get_mut(&self.shapes.get(&shape)?.target)
    }

    fn apply(&mut self, line: Line) -> Option<()> {
        match line {
            Line::All(all) => *self = all,
            Line::Era(era) => drop(self.eras.insert(era)),
            Line::Shape(id, shape) => {
                self.targets.entry(shape.target.clone()).or_default();
                self.shapes.insert(id, shape);
            }
            Line::Load(shape, seq, rows, hashes) => {
                let History { loads, fill } = self.history(shape)?;
                loads.push(Load { seq, rows, hashes, shape, fill: *fill, ..Load::default() });
            }
            Line::Committed(shape, first) => {
                self.history(shape)?.loads.iter_mut().rfind(|load| load.seq.0 == first)?.committed = true;
            }
            Line::Altered(target) => {
                self.targets.get_mut(&target)?.loads.iter_mut().for_each(|load| load.altered = true)
            }
            Line::Dropped(target) => {
                self.targets.remove(&target);
                self.shapes.retain(|_, shape| shape.target != target);
            }
            Line::Opened(target, seq) => {
                let History { loads, fill } = self.targets.get_mut(&target)?;
                let overlapping = loads.extract_if(.., |load| load.seq.0 <= seq.1 && seq.0 <= load.seq.1);
                let joined = overlapping.reduce(|a, b| Load { seq: (a.seq.0.min(b.seq.0), a.seq.1.max(b.seq.1)), ..b });
                let load = joined.unwrap_or_else(|| Load { seq, fill: *fill, ..Load::default() });
                loads.push(Load { committed: true, is_open: true, ..load });
            }
            Line::Recounted(target, seq, load) => {
                let loads = &mut self.targets.get_mut(&target)?.loads;
                loads.remove(loads.iter().position(|it| it.is_open && it.seq == seq)?);
                loads.extend((load.rows > 0).then_some(load));
            }
            Line::Fill(target) => {
                let history = self.targets.entry(target).or_default();
                history.fill = history.fill.saturating_add(1);
            }
        }
        Some(())
    }

    pub(super) fn compact(&mut self) {
        for History { loads, .. } in self.targets.values_mut() {
            loads.sort_by_key(|load| load.seq);
            loads.dedup_by(|next, load| load.joined(*next, MERGED_ROWS).map(|both| *load = both).is_some());
        }
    }
}

/// Reads the journal incrementally while it is appended to.
#[derive(Default)]
pub(crate) struct JournalReader {
    pub(super) journal: Journal,
    file: Option<(u64, BufReader<File>)>,
    /// The incomplete last line.
    line: Vec<u8>,
}

impl JournalReader {
    pub(super) fn catch_up(&mut self, dir: &Path) -> io::Result<()> {
        let file = match File::open(files::path(dir, files::LOAD_SUMS)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                *self = Self::default();
                return Ok(());
            }
            file => file?,
        };
        let inode = file.metadata()?.ino();
        if self.file.as_ref().is_some_and(|(known, _)| *known != inode) {
            *self = Self::default();
        }
        let (_, file) = self.file.get_or_insert_with(|| (inode, BufReader::new(file)));
        while file.read_until(b'\n', &mut self.line)? > 0 && self.line.ends_with(b"\n") {
            match serde_json::from_slice(self.line.trim_ascii_end()) {
                Ok(line) => drop(self.journal.apply(line)),
                // A crash truncated this line, so its load was never committed.
                Err(e) if e.is_eof() => {}
                // The corrupt line may have been a load, so no era is known to be complete.
                Err(_) => self.journal.eras.clear(),
            }
            self.line.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_merges_only_compatible_loads_and_readers_see_the_result() {
        let dir = tempfile::tempdir().unwrap();
        let lines = r#"{"era":1}
{"shape":[7,{"target":"d.t","columns":[]}]}
{"load":[7,[1,2],2,10]}
{"load":[7,[5,6],2,-3]}
{"committed":[7,1]}
{"committed":[7,5]}
{"load":[7,[8,8],1,4]}
{"load":[7,[9,"#;
        files::append(dir.path(), files::LOAD_SUMS, lines).unwrap();
        let mut early = JournalReader::default();
        let mut late = JournalReader::default();
        early.catch_up(dir.path()).unwrap();
        files::append(dir.path(), files::LOAD_SUMS, "{\"fill\":\"d.t\"}\n{\"load\":[7,[20,20],1,1]}\n").unwrap();
        late.catch_up(dir.path()).unwrap();
        late.journal.compact();
        let all = serde_json::to_string(&Line::All(late.journal)).unwrap() + "\n";
        files::replace(dir.path(), files::LOAD_SUMS, all.as_bytes()).unwrap();
        early.catch_up(dir.path()).unwrap();
        let loads: Vec<_> =
            early.journal.targets["d.t"].loads.iter().map(|l| (l.seq, l.rows, l.hashes, l.fill)).collect();
        assert_eq!(loads, [((1, 6), 4, Some(7), 0), ((8, 8), 1, Some(4), 0), ((20, 20), 1, Some(1), 1)]);
        assert_eq!(early.journal.eras, [1].into());

        files::append(dir.path(), files::LOAD_SUMS, "{\"fill\":\"d.u\"}\n{\"dropped\":\"d.t\"}\n").unwrap();
        early.catch_up(dir.path()).unwrap();
        assert!(early.journal.targets.keys().eq(["d.u"]) && early.journal.shapes.is_empty());
    }
}
