//! An in-memory state file that simulates power loss.

use std::io;
use std::sync::{Arc, Mutex};

use redb::StorageBackend;

use crate::every_io::outside::{Call, Fault, Outside, Part};

#[derive(Debug, Default)]
struct File {
    /// The current contents.
    now: Vec<u8>,
    /// The contents at the last sync.
    synced: Vec<u8>,
    /// The operations since the last sync.
    since: Vec<Step>,
}

#[derive(Clone, Debug)]
enum Step {
    Write(usize, Vec<u8>),
    Length(usize),
}

impl Step {
    fn apply(&self, to: &mut Vec<u8>) {
        match self {
            Self::Write(at, bytes) => {
                let end = at + bytes.len();
                if to.len() < end {
                    to.resize(end, 0);
                }
                to[*at..end].copy_from_slice(bytes);
            }
            Self::Length(length) => to.resize(*length, 0),
        }
    }
}

/// The simulated disk, which outlives each engine run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk(Arc<Mutex<File>>);

impl Disk {
    /// Simulates a power failure, which keeps a random subset of the unsynced writes.
    pub(crate) fn lose_power(&self, rng: &mut fastrand::Rng) {
        let mut file = self.0.lock().unwrap();
        let mut left = std::mem::take(&mut file.synced);
        for step in std::mem::take(&mut file.since) {
            // Length changes always survive, because surviving writes may depend on them.
            if rng.bool() || matches!(step, Step::Length(_)) {
                step.apply(&mut left);
            }
        }
        file.now.clone_from(&left);
        file.synced = left;
    }

    /// Opens the file for one run.
    pub(crate) fn open(&self, outside: &Arc<Outside>) -> OpenFile {
        OpenFile { disk: self.clone(), outside: Arc::clone(outside) }
    }
}

#[derive(Debug)]
pub(crate) struct OpenFile {
    disk: Disk,
    outside: Arc<Outside>,
}

impl OpenFile {
    fn step(&self, call: Call, step: impl Fn(Part) -> Option<Step>) -> Result<(), io::Error> {
        let fault = self.outside.call(call)?;
        let part = match fault {
            None | Some(Fault::Hangs(_)) => Part::All,
            Some(Fault::Fails(part) | Fault::Dies(part) | Fault::PowerFails(part)) => part,
        };
        {
            let mut file = self.disk.0.lock().unwrap();
            let file = &mut *file;
            match step(part) {
                Some(step) => {
                    step.apply(&mut file.now);
                    file.since.push(step);
                }
                None if part == Part::All => file.since.drain(..).for_each(|step| step.apply(&mut file.synced)),
                None => {}
            }
        }
        match fault {
            None | Some(Fault::Hangs(_)) => Ok(()),
            Some(fault) => Err(self.outside.fail(fault)),
        }
    }
}

impl StorageBackend for OpenFile {
    fn len(&self) -> Result<u64, io::Error> {
        Ok(self.disk.0.lock().unwrap().now.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), io::Error> {
        let file = self.disk.0.lock().unwrap();
        let at = usize::try_from(offset).unwrap();
        let bytes = file.now.get(at..at + out.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        out.copy_from_slice(bytes);
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), io::Error> {
        let length = usize::try_from(length).unwrap();
        let now = self.disk.0.lock().unwrap().now.len();
        self.step(Call::Write, |part| Some(Step::Length(if part == Part::All { length } else { now })))
    }

    fn sync_data(&self) -> Result<(), io::Error> {
        self.step(Call::Sync, |_| None)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), io::Error> {
        let at = usize::try_from(offset).unwrap();
        self.step(Call::Write, |part| {
            let count = match part {
                Part::Nothing => 0,
                Part::Half => data.len() / 2,
                Part::All => data.len(),
            };
            Some(Step::Write(at, data[..count].to_vec()))
        })
    }
}
