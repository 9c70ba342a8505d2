//! Translates binlog positions from one MariaDB server to another by their GTIDs.
//!
//! A MariaDB pipeline tracks its progress by position, which is exact even where GTIDs are not in order. The state keeps
//! the GTIDs of its positions. After a failover, the new server's binlog is scanned for the same transactions.

use millstream_binlog::event::EventBody;
use millstream_binlog::{MariaGtid, MariaGtidList, MariaGtidPos, Position, PositionTracker};
use millstream_wire::{Connection, Error};

use crate::delivery::BinlogOffset;
use crate::offset::history::{Fingerprint, table_map_time};
use crate::schema::ddl::{Captured, Verdict, classify_query, concerns};
use crate::source::scan::{ScanError, SourceServer, Statements, dump, files};

/// The GTID state of a server's binlog at `position`. `None` if it is unavailable, or if the server's GTIDs are not
/// valid on other servers.
pub(crate) async fn state_at(connection: &mut Connection, position: &Position) -> Result<Option<MariaGtidList>, Error> {
    let file = hex::encode(position.file.as_bytes());
    let query = format!("SELECT BINLOG_GTID_POS(X'{file}', {}) AS last_gtids", position.offset);
    let last = match connection.query_all(&query).await {
        Ok(answer) => answer.scalar().and_then(|text| text.parse::<MariaGtidPos>().ok()),
        Err(e) if e.server_error().is_some() && !e.is_retryable() => None,
        Err(e) => return Err(e),
    };
    let server = Server::read(connection).await?;
    let Some(last) = last else { return Ok(None) };
    // `BINLOG_GTID_POS` returns only the last GTID of each domain. Add the current GTIDs of the other originating
    // servers, if they have written nothing since `position`.
    let is_earlier = |gtid: &MariaGtid| last.domain(gtid.domain).is_some_and(|last| gtid.sequence < last.sequence);
    Ok(Some(server.logged.iter().filter(is_earlier).chain(last.iter()).collect()).filter(|_| server.has_shared_gtids))
}

/// A server's GTID state and settings.
pub(crate) struct Server {
    pub(super) logged: MariaGtidList,
    applied: MariaGtidPos,
    /// Whether this server's GTIDs are valid on other servers. False for a Galera node without `wsrep_gtid_mode`, which
    /// numbers transactions independently.
    pub(crate) has_shared_gtids: bool,
    /// Whether the server logs replicated changes with their original timestamps.
    keeps_times: bool,
}

impl Server {
    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, Error> {
        const QUERY: &str =
            "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('secure_timestamp', 'wsrep_on', 'wsrep_gtid_mode')";
        let rows = connection.query_all(QUERY).await?;
        let is = |name, value| {
            (0..rows.len())
                .any(|row| rows.text(row, "Variable_name") == Some(name) && rows.text(row, "Value") == Some(value))
        };
        // Select these separately, because SHOW VARIABLES truncates long values.
        let gtids = connection
            .query_all("SELECT @@GLOBAL.gtid_binlog_state AS logged, @@GLOBAL.gtid_slave_pos AS applied")
            .await?;
        let text = |name| gtids.text(0, name).unwrap_or_default();
        Ok(Self {
            logged: text("logged").parse().unwrap_or_default(),
            applied: text("applied").parse().unwrap_or_default(),
            has_shared_gtids: !is("wsrep_on", "ON") || is("wsrep_gtid_mode", "ON"),
            keeps_times: !is("secure_timestamp", "YES"),
        })
    }

    /// The transactions of `state` that this server lacks.
    ///
    /// A server restored from a backup has no entry for originating servers that have written nothing since. A GTID
    /// without an entry therefore counts as missing only if it is the last of its domain and was not applied.
    pub(crate) fn lacks<'a>(&'a self, state: &'a MariaGtidList) -> impl Iterator<Item = MariaGtid> + 'a {
        let last = state.pos();
        state.iter().filter(move |gtid| match self.logged.last_of(gtid.domain, gtid.server) {
            Some(sequence) => sequence < gtid.sequence,
            None => last.domain(gtid.domain) == Some(*gtid) && self.applied.domain(gtid.domain) != Some(*gtid),
        })
    }

    /// Whether this replica has applied or skipped `gtid`, or a later transaction of its domain.
    pub(super) fn has_passed(&self, gtid: MariaGtid) -> bool {
        self.applied.domain(gtid.domain).is_some_and(|last| last == gtid || last.sequence > gtid.sequence)
    }

    /// The last transaction up to `gtid` that this server has logged from the same originating server and domain.
    pub(crate) fn last_up_to(&self, gtid: MariaGtid) -> Option<MariaGtid> {
        let last = self.logged.last_of(gtid.domain, gtid.server)?;
        Some(MariaGtid { sequence: last.min(gtid.sequence), ..gtid })
    }

    /// Whether the server may still receive `gtid`, because it has nothing later in that domain.
    pub(crate) fn may_get(&self, gtid: MariaGtid) -> bool {
        !self.logged.pos().contains(gtid)
    }
}

/// A position to find.
#[derive(Clone, Debug)]
pub(crate) enum Wanted {
    /// The first position after all of these transactions.
    After(MariaGtidList),
    /// The start of this transaction.
    Start(MariaGtid),
}

/// Why a position could not be translated to the new server.
#[derive(Debug)]
pub(crate) enum NotFound {
    Scan(ScanError),
    Purged,
    /// The server has a different transaction under this GTID.
    Differs(MariaGtid),
    /// This transaction changes a captured table and precedes the translated position, but the pipeline has not
    /// processed it.
    Unseen(MariaGtid),
}

impl<E: Into<ScanError>> From<E> for NotFound {
    fn from(e: E) -> Self {
        Self::Scan(e.into())
    }
}

/// A scan of a server that [lacks](Server::lacks) none of the wanted transactions, except accepted ones.
pub(crate) struct Search<'a> {
    pub(crate) server: &'a Server,
    pub(crate) connect: SourceServer<'a>,
    pub(crate) wanted: &'a [Wanted],
    pub(crate) last: Option<&'a Fingerprint>,
    pub(crate) captured: &'a (dyn Captured + Sync),
    /// Transactions that the user has allowed to be skipped with `millstream accept`.
    pub(crate) accepted: &'a MariaGtidList,
}

impl Search<'_> {
    /// Scans the binlog and returns the translated positions, in the order of `wanted`.
    pub(crate) async fn run(&self, connection: &mut Connection) -> Result<Vec<BinlogOffset>, NotFound> {
        let file = self.first_file(connection).await?;
        let (mut stream, mut decoder) = dump(self.connect, &file).await?;
        let mut at = PositionTracker::new(Position::new(file, 4));
        let mut created = None;
        let mut found: Vec<Option<BinlogOffset>> = vec![None; self.wanted.len()];
        let mut state = MariaGtidList::new();
        let mut open = None;
        let mut is_timed = false;
        let mut statements = Statements::default();
        while found.contains(&None) {
            let Some(raw) = stream.next().await? else {
                self.reach(&state, None, &BinlogOffset { position: at.position().clone(), created }, &mut found);
                break;
            };
            let event = statements.inflate(decoder.decode(&raw)?)?;
            at.follow(&event);
            let is_captured = match event.body {
                EventBody::FormatDescription(_) => {
                    created = Some(event.header.timestamp);
                    false
                }
                EventBody::GtidList(list) => {
                    state = list.state();
                    false
                }
                EventBody::MariaGtid(begin) => {
                    let mut position = at.position().clone();
                    position.offset = position.offset.saturating_sub(event.header.length.into());
                    self.reach(&state, Some(begin.gtid), &BinlogOffset { position, created }, &mut found);
                    state.insert(begin.gtid);
                    open = Some(begin.gtid);
                    is_timed = false;
                    false
                }
                EventBody::TableMap(map) => {
                    let is_first = !core::mem::replace(&mut is_timed, true);
                    if let Some(gtid) = open.filter(|gtid| is_first && self.differs(*gtid, event.header.timestamp)) {
                        return Err(NotFound::Differs(gtid));
                    }
                    self.captured.table(map.database, map.table)
                }
                EventBody::Query(query) => {
                    let database = String::from_utf8_lossy(query.schema);
                    matches!(concerns(&classify_query(&query), &database, self.captured), Verdict::Stop(_))
                }
                _ => false,
            };
            if let Some(gtid) = open.filter(|gtid| is_captured && self.would_skip(*gtid, &found)) {
                return Err(NotFound::Unseen(gtid));
            }
        }
        found.into_iter().collect::<Option<_>>().ok_or(NotFound::Purged)
    }

    fn differs(&self, gtid: MariaGtid, timestamp: u32) -> bool {
        let is_other = |last: &Fingerprint| last.time != table_map_time(timestamp) && last.gtid.parse() == Ok(gtid);
        self.server.keeps_times && self.last.is_some_and(is_other)
    }

    fn would_skip(&self, gtid: MariaGtid, found: &[Option<BinlogOffset>]) -> bool {
        let skips = |(wanted, found): (&Wanted, &Option<_>)| {
            found.is_none() && matches!(wanted, Wanted::After(seen) if !seen.contains(gtid))
        };
        !self.accepted.contains(gtid) && self.wanted.iter().zip(found).any(skips)
    }

    /// Whether `state` has all of `seen` that the server has. A GTID also stands for the earlier ones of its origin, which
    /// the server may have even if it lacks that one.
    fn has_passed(&self, state: &MariaGtidList, seen: &MariaGtidList) -> bool {
        seen.iter().filter_map(|gtid| self.server.last_up_to(gtid)).all(|gtid| state.contains(gtid))
    }

    /// Checks a transaction boundary for wanted positions. `state` has the GTIDs before `here`, and `next` starts
    /// there.
    fn reach(
        &self,
        state: &MariaGtidList,
        next: Option<MariaGtid>,
        here: &BinlogOffset,
        found: &mut [Option<BinlogOffset>],
    ) {
        for (wanted, found) in self.wanted.iter().zip(found).filter(|(_, found)| found.is_none()) {
            let is_here = match wanted {
                Wanted::After(seen) => self.has_passed(state, seen),
                Wanted::Start(gtid) => next == Some(*gtid),
            };
            *found = is_here.then(|| here.clone());
        }
    }

    /// Returns the newest binlog file that begins before every wanted position and, if possible, before the last
    /// processed transaction.
    async fn first_file(&self, connection: &mut Connection) -> Result<String, NotFound> {
        let last = self.last.and_then(|last| last.gtid.parse::<MariaGtid>().ok());
        let mut usable = None;
        for end in files(connection).await?.iter().rev() {
            let state = self.state_before(&end.file).await?;
            let is_before = |wanted: &Wanted| match wanted {
                Wanted::Start(gtid) => !state.contains(*gtid),
                Wanted::After(seen) => {
                    // A GTID from a server that the pipeline never saw may lie before or after the wanted position. It
                    // lies before if the file begins before that position.
                    let is_old = |gtid: MariaGtid| {
                        seen.last_of(gtid.domain, gtid.server).is_none() && !self.has_passed(&state, seen)
                    };
                    state.iter().all(|gtid| seen.contains(gtid) || is_old(gtid))
                }
            };
            if self.wanted.iter().all(is_before) {
                usable = Some(end.file.to_string());
                if last.is_none_or(|last| !state.contains(last)) {
                    break;
                }
            }
        }
        usable.ok_or(NotFound::Purged)
    }

    async fn state_before(&self, file: &str) -> Result<MariaGtidList, ScanError> {
        let (mut stream, mut decoder) = dump(self.connect, file).await?;
        while let Some(raw) = stream.next().await? {
            if let EventBody::GtidList(list) = decoder.decode(&raw)?.body {
                return Ok(list.state());
            }
        }
        Err(ScanError::NoPrevious(file.to_owned()))
    }
}
