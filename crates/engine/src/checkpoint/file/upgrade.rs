//! Backs up the state before an upgrade. The backup is removed at the new version's first commit, because it no longer
//! matches Doris after that.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::checkpoint::RECORD;
use crate::checkpoint::file::private;
use crate::config::state_dir::{FILE, LOADS};
use crate::delivery::EpochRecord;

/// The folder with the copy.
const BEFORE: &str = "millstream.redb.before-upgrade";
/// The file that names the program which committed last. Early releases left none.
pub(super) const WRITER: &str = "millstream.redb.version";

/// A start whose first commit has not come yet.
pub(super) struct Upgrade {
    dir: PathBuf,
    /// The era of the record that this start found. Recovery marks it committed, which is no commit of this program's.
    era: Option<u32>,
    /// Records list their loads, so an epoch without any leaves the copy as good as it was.
    lists_loads: bool,
}

impl Upgrade {
    /// Copies the state if another program wrote it. The caller holds its lock, and has written nothing.
    pub(super) fn begin(dir: &Path, is_new: bool, record: Option<&str>, lists_loads: bool) -> io::Result<Option<Self>> {
        let era = record.and_then(parse).map(|record| record.era);
        let upgrade = Self { dir: dir.to_owned(), era, lists_loads };
        if is_new {
            upgrade.name_writer()?;
        }
        let before = dir.join(BEFORE);
        // A start that failed has made it already, and may have changed the state since.
        if !before.exists() {
            if fs::read_to_string(dir.join(WRITER)).is_ok_and(|writer| writer == this_program()) {
                return Ok(None);
            }
            copy_state(dir, &before)?;
            tracing::info!(
                copy = %before.display(),
                "the state was written by another version of millstream; a copy is kept until the first commit"
            );
        }
        Ok(Some(upgrade))
    }

    /// Whether this batch says that an epoch is committed.
    pub(super) fn ends_with(&self, batch: &[(String, String)]) -> bool {
        let mut records = batch.iter().filter(|(key, _)| key == RECORD).filter_map(|(_, value)| parse(value));
        records.any(|r| r.committed && Some(r.era) != self.era && !(self.lists_loads && r.loads.is_empty()))
    }

    /// The state is this program's now.
    pub(super) fn finish(self) -> io::Result<()> {
        self.name_writer()?;
        private::gone(fs::remove_dir_all(self.dir.join(BEFORE)))
    }

    fn name_writer(&self) -> io::Result<()> {
        private::create(&self.dir.join(WRITER))?.write_all(this_program().as_bytes())
    }
}

fn parse(record: &str) -> Option<EpochRecord> {
    serde_json::from_str(record).ok()
}

/// Builds from the repository share a version; their sizes tell them apart.
fn this_program() -> String {
    let bytes = std::env::current_exe().and_then(fs::metadata).map_or(0, |program| program.len());
    format!("{} ({bytes} bytes)\n", env!("CARGO_PKG_VERSION"))
}

/// The copy is there as a whole or not at all.
fn copy_state(dir: &Path, to: &Path) -> io::Result<()> {
    let partial = to.with_extension("partial");
    private::gone(fs::remove_dir_all(&partial))?;
    copy_file(&dir.join(FILE), &partial.join(FILE))?;
    if dir.join(LOADS).is_dir() {
        let loads = partial.join(LOADS);
        private::create_dir(&loads)?;
        for entry in fs::read_dir(dir.join(LOADS))? {
            let entry = entry?;
            copy_file(&entry.path(), &loads.join(entry.file_name()))?;
        }
        File::open(loads)?.sync_all()?;
    }
    File::open(&partial)?.sync_all()?;
    fs::rename(partial, to)?;
    File::open(dir)?.sync_all()
}

fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let mut copy = private::create(to)?;
    io::copy(&mut File::open(from)?, &mut copy)?;
    copy.sync_all()
}
