//! A random identity for a binlog dump.

use std::hash::{BuildHasher, RandomState};

use crate::dump::{BinlogDump, DumpStart};

impl BinlogDump {
    /// Like [`new`](Self::new), with a random UUID and a random server id of at least 2^31.
    ///
    /// A server ends a dump when another one arrives with the same id. With this, several copies of a program can run.
    #[must_use]
    pub fn with_random_id(start: DumpStart) -> Self {
        // Its keys come from the operating system, and differ in each call.
        let keys = RandomState::new();
        let [id, high, low] = [0_u8, 1, 2].map(|part| keys.hash_one(part));

        let mut uuid = format!("{high:016x}{low:016x}");
        for at in [8, 13, 18, 23] {
            uuid.insert(at, '-');
        }
        Self::new(start, u32::try_from(id >> 32).unwrap_or_default() | 1 << 31, uuid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::ServerVersion;

    #[test]
    fn each_dump_has_another_valid_identity() {
        let dumps = [(); 2].map(|()| BinlogDump::with_random_id(DumpStart::MariaGtid(String::new())));
        for dump in &dumps {
            assert!(dump.server_id >= 1 << 31);
            dump.statement(ServerVersion::parse("10.11.6-MariaDB")).unwrap();
        }
        assert_ne!(dumps[0].server_id, dumps[1].server_id);
        assert_ne!(dumps[0].replica_uuid, dumps[1].replica_uuid);
    }
}
