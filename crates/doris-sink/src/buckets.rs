//! Chooses the number of buckets. Doris' `BUCKETS AUTO` gives most tables a single bucket, and a partition's bucket
//! count cannot be increased later.

/// The minimum number of buckets. It is low because each additional bucket makes small loads more expensive.
pub(crate) const MINIMUM: u32 = 3;
const MAXIMUM: u32 = 768;
/// Doris advises at most this size, compressed, for a tablet of a unique key table.
pub const MAX_TABLET_BYTES: u64 = 10 << 30;

/// The number of buckets for a partition that may grow to this many uncompressed bytes.
///
/// The count grows with the square root of the size, which leaves smaller tables more room to grow. Once a bucket would
/// exceed 16 GiB, the count grows linearly.
pub(crate) fn for_size(bytes: u64) -> u32 {
    let count = (bytes >> 28).isqrt().max(bytes.div_ceil(16 << 30));
    u32::try_from(count).unwrap_or(MAXIMUM).clamp(MINIMUM, MAXIMUM)
}

/// One partition of an existing table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionSize {
    /// The number of buckets.
    pub buckets: u64,
    /// The compressed size of one replica.
    pub bytes: u64,
}

impl PartitionSize {
    /// Reads `Buckets`, `DataSize` (such as `1.500 GB`, for all replicas) and `ReplicationNum` of `SHOW PARTITIONS`.
    pub(crate) fn parse([buckets, size, replicas]: [&str; 3]) -> Self {
        let (number, unit) = size.trim().split_once(' ').unwrap_or((size, ""));
        let (whole, fraction) = number.trim().split_once(['.', ',']).unwrap_or((number, ""));
        let thousandths = format!("{whole}{fraction:0<3.3}").parse::<u64>().unwrap_or(0);
        let units = [("KB", 1_u64 << 10), ("MB", 1 << 20), ("GB", 1 << 30), ("TB", 1 << 40)];
        let unit = units.iter().find(|(name, _)| *name == unit).map_or(1, |(_, bytes)| *bytes);
        let bytes = thousandths.saturating_mul(unit) / 1000;
        Self {
            buckets: buckets.parse().unwrap_or(1),
            bytes: bytes.checked_div(replicas.parse().unwrap_or(1)).unwrap_or(bytes),
        }
    }

    /// The average size of its tablets.
    #[must_use]
    pub fn tablet_bytes(self) -> u64 {
        self.bytes.checked_div(self.buckets).unwrap_or(0)
    }

    /// The uncompressed size to plan for: twice the current data, assuming 5:1 compression as Doris does.
    pub(crate) const fn planned_bytes(self) -> u64 {
        self.bytes.saturating_mul(10)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_count_grows_with_the_size() {
        assert_eq!([0, 2, 24, 200, 2048, 1 << 20].map(|gib: u64| for_size(gib << 30)), [3, 3, 9, 28, 128, 768]);
        assert!((0..20_000_u64).map(|gib| for_size(gib << 30)).is_sorted());
    }

    #[test]
    fn sizes_are_read_with_their_unit() {
        assert_eq!(PartitionSize::parse(["2", "1.500 GB", "3"]).tablet_bytes(), 256 << 20);
        assert_eq!(["0.000 ", "12.000 B", "N/A"].map(|size| PartitionSize::parse(["1", size, "1"]).bytes), [0, 12, 0]);
    }
}
