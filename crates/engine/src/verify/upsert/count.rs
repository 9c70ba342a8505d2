//! Checks the number of rows that a scan has read against the server's own `COUNT(*)`.
//!
//! A scan walks the table by key conditions that millstream builds. If those skipped rows, the snapshot would have
//! skipped them too, and the comparison alone would find nothing.

use millstream_doris_sink::verify::{SinkKey, SinkRange};

/// The server's row count for a key range, and the number of rows that the scan has read from it.
#[derive(Debug, Default)]
pub(super) struct RowCount {
    /// The keys that the scan covers.
    range: SinkRange,
    /// The server's count; `None` if it has not answered.
    pub(super) counted: Option<u64>,
    read: u64,
    /// The number of inserts and deletes since the count began. Each may have been seen by only the count or only the
    /// scan.
    tolerance: u64,
}

impl RowCount {
    pub(super) fn new(range: SinkRange) -> Self {
        Self { range, ..Self::default() }
    }

    pub(super) const fn read(&mut self, rows: u64) {
        self.read = self.read.saturating_add(rows);
    }

    pub(super) fn inserted_or_deleted(&mut self, key: &SinkKey) {
        self.tolerance = self.tolerance.saturating_add(self.range.contains(key).into());
    }

    /// Compares the counts. The stream must have passed the scan's high watermark.
    pub(super) fn check(&self) -> Result<(), String> {
        match self.counted {
            Some(counted) if counted.abs_diff(self.read) > self.tolerance => {
                Err(format!("the source counts {counted} rows in a key range, but {} were read from it", self.read))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_inserts_and_deletes_in_the_range_explain_a_different_count() {
        let key = |byte| SinkKey(vec![byte]);
        let mut count = RowCount::new(SinkRange { lo: Some(key(1)), hi: Some(key(5)) });
        count.counted = Some(3);
        count.read(2);
        assert!(count.check().unwrap_err().contains("counts 3 rows in a key range, but 2"));
        count.inserted_or_deleted(&key(6));
        assert!(count.check().is_err());
        count.inserted_or_deleted(&key(5));
        assert_eq!(count.check(), Ok(()));
        count.read(3);
        assert!(count.check().is_err());
    }
}
