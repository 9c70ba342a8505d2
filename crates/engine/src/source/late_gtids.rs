//! Converts a pipeline's binlog positions to GTID sets, after `gtid_mode` was turned on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use millstream_binlog::event::EventBody;
use millstream_binlog::{GtidSet, Position, PositionTracker};
use millstream_wire::{Connection, DumpStart, Error};
use tokio::time::Instant;

use crate::source::scan::{ScanError, SourceServer, dump_from, files, is_at_anonymous};

/// The most binlog that a start reads for the conversion. A pipeline that is further behind catches up first.
const MAX_BYTES: u64 = 4 << 30;
const FILE_START: u64 = 4;

/// The fix for unread transactions without GTIDs, on a server with `gtid_mode = ON`.
pub(crate) const ALLOW_ANONYMOUS: &str = "Run on the source: SET GLOBAL gtid_mode = ON_PERMISSIVE. Set it to ON again when \
     the pipeline has caught up";
/// The most files in which [`next_is_anonymous`] looks for a transaction.
const MAX_FILES: usize = 100;

/// Whether the first transaction after `position` has no GTID. This needs no dump, which could disturb a running process.
pub(crate) async fn next_is_anonymous(connection: &mut Connection, position: &Position) -> Result<bool, Error> {
    let ends = files(connection).await?;
    for end in ends.iter().skip_while(|end| end.file != position.file).take(MAX_FILES) {
        let offset = if end.file == position.file { position.offset } else { FILE_START };
        // The server has listed this file name.
        let file = end.file.replace('\'', "''");
        let events = connection.query_all(&format!("SHOW BINLOG EVENTS IN '{file}' FROM {offset} LIMIT 3")).await?;

        for row in 0..events.len() {
            match events.text(row, "Event_type") {
                Some("Anonymous_Gtid") => return Ok(true),
                Some("Gtid") => return Ok(false),
                _ => {}
            }
        }
    }
    Ok(false)
}

/// Decides when a running pipeline restarts for the conversion.
#[derive(Debug, Default)]
pub(crate) struct GtidSwitch {
    /// Whether the source was last seen with `gtid_mode = ON`.
    pub(crate) is_offered: bool,
    /// The last attempt, and the pause after it.
    last: Option<(Instant, Duration)>,
}

impl GtidSwitch {
    /// Whether to make an attempt now. The pauses double, because a restart may find the conversion impossible.
    pub(crate) fn attempt(&mut self) -> bool {
        let is_due = self.is_offered && self.last.is_none_or(|(at, pause)| at.elapsed() >= pause);
        if is_due {
            let pause = self.last.map_or(Duration::from_secs(15), |(_, pause)| pause.saturating_mul(2));
            self.last = Some((Instant::now(), pause));
        }
        is_due
    }
}

/// Returns the transactions before each position. `None` unless a dump by GTID can replace the dump from each of them.
pub(crate) async fn gtid_sets(
    control: &mut Connection,
    source: SourceServer<'_>,
    wanted: BTreeSet<Position>,
) -> Result<Option<BTreeMap<Position, GtidSet>>, ScanError> {
    let server = control.query_all("SELECT @@GLOBAL.gtid_mode AS mode, @@GLOBAL.gtid_purged AS purged").await?;
    // The positions are still in the binlog, so purged transactions precede them or were never logged.
    let purged = server.text(0, "purged").and_then(|text| text.parse::<GtidSet>().ok());
    if server.text(0, "mode") != Some("ON") {
        return Ok(None);
    }
    let Some(purged) = purged else {
        return Ok(None);
    };
    let Some(first) = wanted.first() else {
        return Ok(None);
    };
    let ends = Vec::from_iter(files(control).await?.into_iter().skip_while(|end| end.file != first.file));
    let bytes = ends.iter().fold(0, |sum, end| end.offset.saturating_add(sum));
    let Some(end) = ends.last().filter(|_| ends.len() == 1 || bytes <= MAX_BYTES) else { return Ok(None) };
    // The first file may have transactions without GTIDs before the position, and can then be read only from there.
    for offset in [FILE_START, first.offset] {
        match scan(source, offset, end, purged.clone(), wanted.clone()).await {
            Err(ScanError::Wire(e)) if is_at_anonymous(&e) => {}
            found => return found,
        }
    }
    Ok(None)
}

/// Reads the binlog from `offset` in the file of the first wanted position up to `end`.
async fn scan(
    source: SourceServer<'_>,
    offset: u64,
    end: &Position,
    mut passed: GtidSet,
    mut wanted: BTreeSet<Position>,
) -> Result<Option<BTreeMap<Position, GtidSet>>, ScanError> {
    let Some(first) = wanted.first().cloned() else { return Ok(None) };
    let start = DumpStart::Position { file: first.file.to_string(), position: offset };
    let (mut stream, mut decoder) = dump_from(source, start).await?;
    let mut at = PositionTracker::new(Position { offset, ..first.clone() });
    let mut found = BTreeMap::new();
    let mut has_gtid = false;
    let mut file_has_anonymous = false;
    while at.position() < end
        && let Some(raw) = stream.next().await?
    {
        let event = decoder.decode(&raw)?;
        at.follow(&event);
        let gtid = match event.body {
            EventBody::FormatDescription(_) => {
                has_gtid = false;
                file_has_anonymous = offset > FILE_START && at.position().file == first.file;
                continue;
            }
            EventBody::PreviousGtids(previous) => {
                passed.union(&previous.decode().map_err(|_| ScanError::NoPrevious(at.position().file.to_string()))?);
                continue;
            }
            EventBody::Gtid(begin) => begin.gtid,
            // MySQL 5.6 logs no GTID event for a transaction without a GTID.
            EventBody::Query(_) if !has_gtid => None,
            _ => continue,
        };
        has_gtid = gtid.is_some();
        file_has_anonymous |= !has_gtid;
        // A dump by GTID reads whole files, and fails at any transaction without a GTID.
        if file_has_anonymous && *at.position() > first {
            return Ok(None);
        }
        while wanted.first().is_some_and(|position| position < at.position()) {
            found.extend(wanted.pop_first().map(|position| (position, passed.clone())));
        }
        if let Some(gtid) = gtid {
            passed.insert(gtid);
        }
    }
    found.extend(wanted.into_iter().map(|position| (position, passed.clone())));
    // A server that shuts down ends the dump early.
    Ok((at.position() >= end).then_some(found))
}
