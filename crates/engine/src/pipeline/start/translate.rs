//! Rewrites the stored positions for the binlog of another server.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_binlog::{MariaGtid, MariaGtidList, Position};
use millstream_wire::{ConnectOptions, Connection};

use crate::checkpoint::{MetadataKey, Relocation, SourceState, TableNotes};
use crate::config::Config;
use crate::delivery::{SourceKind, SourceOffset, TxnId};
use crate::error::{REBUILD_HINT, SKIP_HINT, accept_hint};
use crate::offset::history::GtidsAt;
use crate::offset::renamed::{is_marked, mark, needs_mark};
use crate::reason::StopReason;
use crate::source::identity::{SourceFacts, Unfit};
use crate::source::late_gtids::gtid_sets;
use crate::source::mariadb::{NotFound, Search, Server, Wanted};
use crate::source::{ScanError, SourceServer};

/// The number of polls of a server that is behind, and the pause between them.
const TRIES: u32 = 30;
const PAUSE: Duration = Duration::from_millis(100);

/// What a stored position marks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// The end of a transaction.
    Boundary,
    /// The start of a partly delivered transaction.
    PartialStart,
}

/// All stored positions that are transaction boundaries.
pub(super) fn offsets(of: &mut Relocation) -> impl Iterator<Item = &mut SourceOffset> {
    let targets = of.targets.values_mut().filter_map(|state| state.ahead.as_mut()).map(|ahead| &mut ahead.passed);
    let tables = of.notes.values_mut().flat_map(|notes| {
        let partitions = notes.partitions.as_mut().and_then(|partitions| partitions.at.as_mut());
        notes.since.as_mut().into_iter().chain(partitions)
    });
    [&mut of.stream.passed].into_iter().chain(&mut of.xa.read_from).chain(targets).chain(tables)
}

/// The start positions of partly delivered transactions.
fn partial_starts(of: &mut Relocation) -> impl Iterator<Item = &mut Position> {
    let partial = of.targets.values_mut().filter_map(|state| state.ahead.as_mut()?.partial.as_mut());
    partial.filter_map(|partial| if let TxnId::At(start) = &mut partial.txn { Some(start) } else { None })
}

/// Forgets the positions since which tables have their schemas, if the stream has passed them.
fn forget_passed_schemas(of: &mut Relocation) {
    for notes in of.notes.values_mut() {
        notes.since.take_if(|since| of.stream.passed.is_superset(since));
        if let Some(partitions) = &mut notes.partitions
            && partitions.at.take().is_some_and(|at| !of.stream.passed.is_superset(&at))
        {
            partitions.lose_track();
        }
    }
}

/// Resets the file positions that are valid only in the previously read binlog. The server itself may be the same.
pub(super) fn in_other_binlog(mut to: Relocation, facts: &SourceFacts) -> Relocation {
    to.source = SourceState::followed(None, &facts.server_uuid, &facts.end);
    // A schema that was read from the catalog cannot be newer than the current end of this binlog.
    for place in to.notes.values_mut().filter_map(|notes| notes.from_catalog.as_mut()) {
        place.server = facts.server_uuid.clone();
        place.file = facts.end.file.to_string();
        place.offset = facts.end.offset;
    }
    to.history.read = None;
    to
}

/// Marks the positions in files with an earlier base name. Returns `None` if there are none.
pub(super) fn after_rename(stored: &Relocation, facts: &SourceFacts) -> Option<Relocation> {
    let mut to = stored.clone();
    // The marked files of two renames have no order among each other.
    forget_passed_schemas(&mut to);

    let mut is_renamed = to.source.fence().is_some_and(|fence| needs_mark(&fence, &facts.end));
    let mut visit = |position: &mut Position| {
        is_renamed |= needs_mark(position, &facts.end);
        mark(position, &facts.end);
    };

    for offset in offsets(&mut to) {
        if let SourceOffset::Position(place) = offset {
            visit(&mut place.position);
        }
    }
    partial_starts(&mut to).for_each(&mut visit);
    to.history.gtids.iter_mut().for_each(|at| visit(&mut at.position));
    if !is_renamed {
        return None;
    }

    to.keeps_ids = facts.kind == SourceKind::Gtid;
    Some(in_other_binlog(to, facts))
}

/// Converts file positions to GTID sets, if MySQL has GTIDs by now and no target would need a new snapshot.
pub(super) async fn to_gtids(
    control: &mut Connection,
    connect: SourceServer<'_>,
    stored: &Relocation,
) -> Result<Option<Relocation>, ScanError> {
    let mut to = Relocation { keeps_ids: false, ..stored.clone() };
    let may_resume = to.notes.values().flat_map(TableNotes::stops).any(|stop| stop.resuming.is_possible());
    if control.version().is_mariadb()
        || may_resume
        || offsets(&mut to).any(|at| at.place().is_some_and(|place| is_marked(&place.position)))
        || to.notes.values().any(|notes| notes.parked.is_some())
        || partial_starts(&mut to).next().is_some()
    {
        return Ok(None);
    }

    // Resume points are not converted.
    for stop in to.notes.values_mut().flat_map(TableNotes::stops_mut) {
        stop.point.definition = None;
    }

    forget_passed_schemas(&mut to);
    let positions = offsets(&mut to).filter_map(|at| Some(at.place()?.position.clone())).collect();
    let Some(sets) = gtid_sets(control, connect, positions).await? else { return Ok(None) };

    for offset in offsets(&mut to) {
        if let Some(set) = offset.place().and_then(|place| sets.get(&place.position)) {
            *offset = set.clone().into();
        }
    }

    // The last transaction may lack a GTID, or be in a file that a dump by GTID cannot read.
    to.history.last = None;
    tracing::info!(position = %to.stream.passed, "the source has GTIDs now; switching from binlog positions to GTIDs");
    Ok(Some(to))
}

fn unusable(why: StopReason, text: &str) -> Unfit {
    Unfit::Other(why.stopped(format!("{text}. Point source.url at the right server, or {SKIP_HINT}")))
}

/// Translates the positions of one MariaDB server to those of another.
pub(super) async fn to_mariadb(
    control: &mut Connection,
    connect: &ConnectOptions,
    facts: &SourceFacts,
    config: &Config,
    stored: &Relocation,
    accepted: &[String],
) -> Result<Result<Relocation, Unfit>, ScanError> {
    let mut to = Relocation { keeps_ids: false, completes: Some(MetadataKey::Accepted), ..stored.clone() };
    forget_passed_schemas(&mut to);

    let known: BTreeMap<&Position, &GtidsAt> = stored.history.gtids.iter().map(|at| (&at.position, at)).collect();

    // The positions to translate.
    let mut needed: Vec<(Position, Place)> =
        offsets(&mut to).filter_map(|at| Some((at.place()?.position.clone(), Place::Boundary))).collect();
    needed.extend(partial_starts(&mut to).map(|start| (start.clone(), Place::PartialStart)));
    needed.sort_unstable();
    needed.dedup();
    let want = |(position, kind): &(Position, Place)| match (known.get(position)?, kind) {
        (at, Place::Boundary) => at.state.parse().ok().map(Wanted::After),
        (at, Place::PartialStart) => at.next.as_ref()?.parse().ok().map(Wanted::Start),
    };
    let Some(wanted) = needed.iter().map(want).collect::<Option<Vec<_>>>() else {
        let text = "the source is a different server, and the GTIDs of the last checkpoint are not known";
        return Ok(Err(unusable(StopReason::OtherSource, text)));
    };

    let accepted: MariaGtidList = accepted
        .iter()
        .filter_map(|text| text.parse::<MariaGtidList>().ok())
        .flat_map(|list| Vec::from_iter(list.iter()))
        .collect();
    let server = match wait_for(control, &wanted, &accepted).await? {
        Ok(server) => server,
        Err(unfit) => return Ok(Err(unfit)),
    };

    let connect = facts.at(connect);
    let captured = &(&config.source.tables, facts.case);
    let search = Search {
        server: &server,
        connect,
        wanted: &wanted,
        last: stored.history.last.as_ref(),
        captured,
        accepted: &accepted,
    };
    let found = match search.run(control).await {
        Ok(found) => found,
        Err(why) => return explain(why).map(Err),
    };

    let new: BTreeMap<_, _> = needed.iter().cloned().zip(found).collect();
    for offset in offsets(&mut to) {
        if let Some(place) = offset.place().and_then(|old| new.get(&(old.position.clone(), Place::Boundary))) {
            *offset = SourceOffset::Position(place.clone());
        }
    }
    for start in partial_starts(&mut to) {
        if let Some(place) = new.get(&(start.clone(), Place::PartialStart)) {
            *start = place.position.clone();
        }
    }

    let mut gtids: BTreeMap<Position, GtidsAt> = BTreeMap::new();
    for ((old, kind), place) in &new {
        let Some(old) = known.get(old) else { continue };
        // The next failover must search for what the new server has instead of the accepted GTIDs, which it never had.
        let state = old.state.parse::<MariaGtidList>().unwrap_or_default();
        let on_server = |gtid| if accepted.contains(gtid) { server.last_up_to(gtid) } else { Some(gtid) };
        let state: MariaGtidList = state.iter().filter_map(on_server).collect();
        let at = || GtidsAt { position: place.position.clone(), state: state.to_string(), next: None };
        gtids.entry(place.position.clone()).or_insert_with(at).next =
            old.next.clone().filter(|_| *kind == Place::PartialStart);
    }
    to.history.gtids = gtids.into_values().collect();

    tracing::info!(position = %to.stream.passed, "found the last checkpoint in this server's binlog by its GTIDs");
    Ok(Ok(in_other_binlog(to, facts)))
}

fn explain(why: NotFound) -> Result<Unfit, ScanError> {
    Ok(match why {
        NotFound::Scan(e) => return Err(e),
        NotFound::Purged => {
            unusable(StopReason::LogPurged, "the source has purged binlogs that this pipeline still needs")
        }
        NotFound::Differs(gtid) => {
            let text = format!("the source's transaction {gtid} is not the one that was replicated under this GTID");
            unusable(StopReason::OtherSource, &text)
        }
        NotFound::Unseen(gtid) => {
            let text = format!(
                "the source has a transaction ({gtid}) that changed a captured table before the last checkpoint, and \
                 that the previous server did not have. To skip it, {}",
                accept_hint(gtid)
            );
            unusable(StopReason::OtherSource, &text)
        }
    })
}

/// Waits a moment for a replica that is still applying what its old primary has sent.
async fn wait_for(
    control: &mut Connection,
    wanted: &[Wanted],
    accepted: &MariaGtidList,
) -> Result<Result<Server, Unfit>, ScanError> {
    let mut tries = 0..TRIES;
    loop {
        let server = Server::read(control).await?;
        if !server.has_shared_gtids {
            let text = "the source is a different Galera node, and failover between nodes needs wsrep_gtid_mode = ON";
            return Ok(Err(unusable(StopReason::OtherSource, text)));
        }

        let lacks = |wanted: &Wanted| -> Vec<MariaGtid> {
            match wanted {
                Wanted::After(state) => server.lacks(state).collect(),
                Wanted::Start(gtid) => server.lacks(&[*gtid].into_iter().collect()).collect(),
            }
        };
        let lacking: MariaGtidList = wanted.iter().flat_map(lacks).filter(|gtid| !accepted.contains(*gtid)).collect();
        if lacking.is_empty() {
            return Ok(Ok(server));
        }

        let is_behind = lacking.iter().all(|gtid| server.may_get(gtid));
        if is_behind && tries.next().is_some() {
            tokio::time::sleep(PAUSE).await;
            continue;
        }

        let error = StopReason::OtherSource.stopped(format!(
            "the source is not the server that this pipeline replicated from, and lacks transactions that were \
             already replicated (up to {lacking}). Point source.url at the right server. To continue without them, {}: \
             the tables are then compared, and you repair what differs. If it is another database altogether, {REBUILD_HINT}",
            accept_hint(&lacking)
        ));
        return Ok(Err(if is_behind { Unfit::Behind(error) } else { Unfit::Other(error) }));
    }
}
