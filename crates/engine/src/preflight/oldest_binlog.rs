//! Measures binlog retention from the oldest file that the source has. Managed services purge by rules of their own,
//! which the server's variables do not show.

use std::time::UNIX_EPOCH;

use millstream_binlog::Position;
use millstream_wire::ConnectOptions;

use crate::source::file_created;

/// Remembers the creation time of the oldest file, since reading it takes a binlog dump.
#[derive(Default)]
pub(super) struct OldestBinlog(Option<(String, u32)>);

impl OldestBinlog {
    /// The age of the oldest of `files` in seconds. `None` if the server has not purged any yet, or cannot tell.
    pub(super) async fn age(&mut self, source: &ConnectOptions, files: &[Position]) -> Option<u64> {
        let file = &files.first()?.file;
        file.rsplit('.').next()?.parse::<u64>().ok().filter(|number| *number > 1)?;
        if self.0.as_ref().is_none_or(|(known, _)| **known != **file) {
            // A dump with the pipeline's server ID would disconnect its stream.
            self.0 =
                Some((file.to_string(), Box::pin(file_created(source, fastrand::u32(1 << 31..), file)).await.ok()?));
        }
        Some(UNIX_EPOCH.elapsed().ok()?.as_secs().saturating_sub(self.0.as_ref()?.1.into()))
    }
}
