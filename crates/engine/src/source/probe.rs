//! Probes the source: reads its clock, and then the end of its binlog. Every change that the source acknowledged before
//! that time lies before that position.

use millstream_wire::{Connection, Flavor};
use tokio::time::Instant;

use super::status_connection::StatusError;
use super::upstream::Upstream;
use crate::snapshot::reader::high_watermark;
use crate::status::Time;
use crate::status::watermark::{Clock, Probe};

/// Takes a probe, and reads the source's replication status with it.
pub(super) async fn take(connection: &mut Connection) -> Result<(Probe, Upstream), StatusError> {
    let asked = Time::now();
    let began = Instant::now();
    let load_time = millstream_doris_sink::internal::load_clock::cut();
    let now = connection.query_all("SELECT CAST(@@timestamp * 1000000 AS UNSIGNED)").await?;
    let upstream = Upstream::read(connection).await?;
    if upstream.lacks_binlog {
        return Err(StatusError::NoBinlog);
    }

    let has_origin_times = connection.version().is_at_least(Flavor::MySql, (8, 0, 1));
    // A replica can report zero lag while its receiver thread is behind, so its clock does not show how current its
    // data is.
    let clock = match (upstream.standalone_channels(), now.scalar().and_then(|text| text.parse().ok())) {
        (Some(0), Some(now)) if !upstream.is_read_only => Clock::Own(now),
        (Some(1), _) if upstream.preserves_commit_order && has_origin_times => Clock::Origin,
        _ => Clock::Unknown,
    };
    let mut maria_gtids = None;
    if connection.version().is_mariadb() {
        let state = connection.query_all("SELECT @@GLOBAL.gtid_binlog_state").await?;
        let parsed = state.scalar().unwrap_or_default().parse();
        maria_gtids = Some(parsed.map_err(|e| StatusError::Rejected(format!("cannot read gtid_binlog_state: {e}")))?);
    }
    let end = high_watermark(connection).await?;
    let purged = upstream.purged.clone();
    let has_upstream = upstream.standalone_channels() != Some(0);
    Ok((Probe { asked, began, load_time, clock, end, maria_gtids, purged, has_upstream }, upstream))
}
