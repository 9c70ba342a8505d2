//! The load log, which stores load bodies before they are sent. With `delivery = "label"`, a load is sent only after
//! its label and bytes are durable, so that a restart sends the same bytes with the same label.
//!
//! Mirrors of tables without a key always use it. If one of their loads has deletes, a second file holds its *choice*:
//! the body with the IDs of the deleted rows. Only that is sent.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use millstream_doris_sink::{LoadBody, TwoPhase};
use serde::{Deserialize, Serialize};

use crate::checkpoint::remote::Lease;
use crate::checkpoint::{FileBackend, StoreError};
use crate::config::state_dir::LOADS;
use crate::delivery::ChoiceFact;
use crate::sink::batch::spill::Pieces;

/// In the object store, a larger file is stored in parts, so that it is never in memory as a whole.
const MAX_OBJECT: u64 = 32 << 20;
/// The size of each part of a large file. The last part is shorter, and may be empty.
const PART: u64 = 8 << 20;

fn part_name(label: &str, index: u64) -> String {
    format!("{label}.{index}")
}

fn choice_name(label: &str) -> String {
    format!("{label}_choice")
}

/// Returns the names of the objects that store a load file of this size.
fn object_names(label: &str, size: u64) -> Vec<String> {
    if size <= MAX_OBJECT {
        vec![label.to_owned()]
    } else {
        (0..=size / PART).map(|index| part_name(label, index)).collect()
    }
}

/// The metadata stored with a load body, since a later run may have different settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// The `columns` header.
    #[serde(alias = "flexible_columns")]
    pub(crate) columns: String,
    /// Whether the bytes are CSV.
    pub(crate) csv: bool,
    /// Whether the load is a partial update.
    #[serde(default)]
    pub(crate) partial: bool,
    /// The number of rows.
    pub(crate) rows: u64,
    /// Whether the body's deletes lack the IDs of their rows, so that only its choice may be sent.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) needs_choice: bool,
    /// Whether the load is pre-committed, and then committed by its transaction ID.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) precommits: bool,
}

pub(crate) const fn two_phase(precommits: bool) -> TwoPhase {
    if precommits { TwoPhase::Yes } else { TwoPhase::No }
}

/// Stores each load in its own file: a JSON header line, then the body.
#[derive(Clone, Debug)]
pub(crate) struct LoadLog {
    folder: PathBuf,
    /// Access to the object store, where a successor on another machine finds the loads.
    lease: Option<Lease>,
}

impl LoadLog {
    pub(crate) fn new(state_dir: &Path) -> Self {
        Self { folder: state_dir.join(LOADS), lease: None }
    }

    /// Also stores each saved load in the object store, if there is a lease.
    pub(crate) fn shared(self, lease: Option<&Lease>) -> Self {
        Self { lease: lease.cloned(), ..self }
    }

    /// Copies a saved load to the object store. The copy is durable when this returns.
    pub(crate) fn upload(&self, label: &str) -> Result<(), StoreError> {
        let Some(lease) = &self.lease else { return Ok(()) };
        let failed = |e| self.failed("read", e);
        let file = self.path(label).and_then(File::open).map_err(failed)?;
        let size = file.metadata().map_err(failed)?.len();

        let length = if size <= MAX_OBJECT { size } else { PART };
        for name in object_names(label, size) {
            let mut body = Vec::with_capacity(usize::try_from(length).unwrap_or(0));
            (&file).take(length).read_to_end(&mut body).map_err(failed)?;
            lease.put_load(&name, &body.into())?;
        }
        Ok(())
    }

    /// Downloads a saved load, if the object store has all of its parts.
    pub(crate) fn download(&self, label: &str) -> Result<(), StoreError> {
        let Some(lease) = &self.lease else { return Ok(()) };
        let failed = |e| self.failed("written", e);
        let path = self.path(label).map_err(failed)?;
        let incomplete = self.folder.with_extension("download");
        let mut file = FileBackend::create_private(&incomplete).map_err(failed)?;

        if let Some(body) = lease.load(label)? {
            file.write_all(&body).map_err(failed)?;
        } else {
            for index in 0.. {
                let Some(part) = lease.load(&part_name(label, index))? else {
                    return std::fs::remove_file(incomplete).map_err(failed);
                };
                file.write_all(&part).map_err(failed)?;
                if (part.len() as u64) < PART {
                    break;
                }
            }
        }

        let finish = || {
            file.sync_data()?;
            std::fs::create_dir_all(&self.folder)?;
            std::fs::rename(&incomplete, &path)?;
            self.sync_folder()
        };
        finish().map_err(failed)
    }

    /// The size of a saved load, or 0. Downloads it if only the object store has it.
    pub(crate) fn size(&self, label: &str) -> Result<u64, StoreError> {
        if self.local_size(label) == 0 {
            self.download(label)?;
        }
        Ok(self.local_size(label))
    }

    /// Downloads all saved loads from the object store.
    pub(crate) fn download_all(&self) -> Result<(), StoreError> {
        let names = self.lease.as_ref().map(Lease::load_labels).transpose()?.unwrap_or_default();
        let labels = BTreeSet::from_iter(names.iter().filter_map(|name| name.split('.').next()));
        for label in labels {
            self.download(label)?;
        }
        Ok(())
    }

    /// Returns the labels of the loads saved in the local state directory.
    pub(crate) fn labels(&self) -> impl Iterator<Item = String> {
        std::fs::read_dir(&self.folder)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|file| file.file_name().into_string().ok())
    }

    fn failed(&self, action: &'static str, e: io::Error) -> StoreError {
        StoreError::Io { path: self.folder.display().to_string(), action, source: e.into() }
    }

    fn path(&self, label: &str) -> io::Result<PathBuf> {
        // A label is letters, digits and underscores; a corrupt one must not escape the directory.
        if label.is_empty() || !label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "invalid load label"));
        }
        Ok(self.folder.join(label))
    }

    /// Saves a load's metadata and body. The file is durable when this returns.
    pub(crate) fn keep(&self, label: &str, head: &Head, body: &LoadBody) -> io::Result<()> {
        let named = |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", self.folder.join(label).display()));
        let copy = |out: &mut dyn Write| body.parts().try_for_each(|part| out.write_all(&part?));
        self.write(label, head, copy).and_then(|()| self.sync_folder()).map_err(named)
    }

    /// Saves the choice of the load with this `head`. No checkpoint confirms it, so it appears whole or not at all.
    pub(crate) fn keep_choice(
        &self,
        label: &str,
        head: &Head,
        body: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let incomplete = format!("{label}_incomplete");
        self.write(&incomplete, &Head { needs_choice: false, ..head.clone() }, body)?;
        std::fs::rename(self.path(&incomplete)?, self.path(&choice_name(label))?)?;
        self.sync_folder()
    }

    /// Like [`upload`](Self::upload), for a load's choice.
    pub(crate) fn upload_choice(&self, label: &str) -> Result<(), StoreError> {
        self.upload(&choice_name(label))
    }

    /// Finds out whether a saved load has its choice. A stored one is then here, and in the object store.
    pub(crate) fn recover_choice(&self, label: &str) -> Result<ChoiceFact, StoreError> {
        // A load that is lost has the same error as any other when it is sent.
        if self.size(label)? == 0 || !self.body(label).is_ok_and(|(head, _)| head.needs_choice) {
            return Ok(ChoiceFact::NotNeeded);
        }

        let name = choice_name(label);
        if self.local_size(&name) > 0 {
            // The last run may have ended before its upload.
            self.upload(&name)?;
        }
        Ok(if self.size(&name)? > 0 { ChoiceFact::Stored } else { ChoiceFact::Missing })
    }

    /// How a load is sent. Call it after its download.
    pub(crate) fn two_phase(&self, label: &str) -> TwoPhase {
        two_phase(self.body(label).is_ok_and(|(head, _)| head.precommits))
    }

    fn local_size(&self, name: &str) -> u64 {
        self.path(name).and_then(std::fs::metadata).map_or(0, |file| file.len())
    }

    /// Makes the directory entries durable.
    fn sync_folder(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }

    fn write(&self, name: &str, head: &Head, body: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        let mut file = BufWriter::new(FileBackend::create_private(&self.path(name)?)?);
        let mut line = serde_json::to_vec(head)?;
        line.push(b'\n');

        file.write_all(&line)?;
        body(&mut file)?;
        file.into_inner()?.sync_data()
    }

    /// Reads what is to be sent under this label: the saved load, or its choice.
    pub(crate) fn body_to_send(&self, label: &str) -> io::Result<(Head, LoadBody)> {
        let (head, body) = self.body(label)?;
        if head.needs_choice { self.body(&choice_name(label)) } else { Ok((head, body)) }
    }

    /// Reads the saved load with this label.
    pub(crate) fn body(&self, label: &str) -> io::Result<(Head, LoadBody)> {
        let mut file = BufReader::new(File::open(self.path(label)?)?);
        let mut line = Vec::new();
        let length = file.read_until(b'\n', &mut line)?;
        let head = serde_json::from_slice(&line)?;
        let body = Pieces::behind(file.into_inner(), u64::try_from(length).map_err(io::Error::other)?)?;
        Ok((head, LoadBody::Stored(Arc::new(body))))
    }

    /// Deletes a load and its choice, if they are saved.
    pub(crate) fn forget(&self, label: &str) {
        if self.forget_file(label) {
            self.forget_file(&choice_name(label));
        }
    }

    /// Returns whether the file existed.
    fn forget_file(&self, label: &str) -> bool {
        let size = self.local_size(label);
        if size == 0 {
            return false;
        }

        if let Some(lease) = &self.lease {
            for name in object_names(label, size) {
                lease.forget_load(&name);
            }
        }
        // If deleting fails, the file is deleted at the next startup.
        if let Ok(path) = self.path(label) {
            let _gone = std::fs::remove_file(path);
        }
        true
    }

    /// Deletes all saved loads.
    pub(crate) fn clear(&self) -> io::Result<()> {
        if let Some(lease) = &self.lease {
            // If listing fails, the saved loads are deleted at the next startup.
            for label in lease.load_labels().unwrap_or_default() {
                lease.forget_load(&label);
            }
        }
        match std::fs::remove_dir_all(&self.folder) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn saved_bodies_are_read_back_by_label() {
        let dir = tempfile::tempdir().unwrap();
        let spill = LoadLog::new(dir.path());
        spill.clear().unwrap();
        let head = Head {
            columns: "`a\n`".to_owned(),
            csv: true,
            partial: true,
            rows: 7,
            needs_choice: false,
            precommits: true,
        };
        let body = |text: &'static [u8]| LoadBody::from(Bytes::from_static(text));
        spill.keep("ms1_a", &head, &body(b"\n{}\n")).unwrap();
        spill.keep("ms1_b", &head, &body(b"[]\n")).unwrap();
        let (found, kept) = LoadLog::new(dir.path()).body("ms1_a").unwrap();
        assert_eq!((found, kept.memory()), (head.clone(), 0));
        assert_eq!(kept.parts().map(Result::unwrap).collect::<Vec<_>>().concat(), b"\n{}\n");
        spill.forget("ms1_a");
        assert!(spill.body("ms1_a").is_err() && spill.body("ms1_b").is_ok());
        assert!(spill.keep("../x", &head, &body(b"")).is_err() && spill.body("").is_err());
        spill.clear().unwrap();
        assert!(spill.body("ms1_b").is_err());
    }
}
