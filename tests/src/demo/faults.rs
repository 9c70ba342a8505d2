//! Counts the errors that a check finds, and keeps descriptions of the first few.

use std::fmt;

/// The number of descriptions to keep.
const KEPT: usize = 5;

/// The errors that one check found: their count, and descriptions of the first few.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    count: u64,
    first: Vec<String>,
}

impl Faults {
    /// Counts a fault. `what` is only called if the description will be kept.
    pub fn add(&mut self, what: impl FnOnce() -> String) {
        self.count += 1;
        if self.first.len() < KEPT {
            self.first.push(what());
        }
    }

    /// The number of faults.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Whether nothing was wrong.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Descriptions of the first few faults.
    pub fn first(&self) -> &[String] {
        &self.first
    }

    /// Adds the faults of another check.
    pub fn append(&mut self, other: Self) {
        self.count += other.count;
        self.first.extend(other.first);
        self.first.truncate(KEPT);
    }
}

impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} found", self.count)?;
        for text in &self.first {
            write!(f, "\n      {text}")?;
        }
        Ok(())
    }
}
