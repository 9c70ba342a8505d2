//! Finds the binlog position from which the stream starts or resumes.

use std::collections::HashMap;

use crate::pipeline::start::identify::Known;
use crate::pipeline::start::layout::Layout;
use crate::source::identity::{Unfit, descends, first_position, is_the_same_file, retains, wait_until_listed};

use crate::checkpoint::{Backend, SourceState, Store};
use crate::config::{self, SnapshotMode};
use crate::delivery::{SourceOffset, resume};
use crate::error::RunError;
use crate::merge::XaCheckpoint;
use crate::pipeline::targets::{StartMode, ToCapture};
use crate::source::failover::Hosts;

/// Where that is.
pub(crate) struct Offset {
    pub(crate) begin: SourceOffset,
    pub(crate) source: SourceState,
    pub(crate) xa: XaCheckpoint,
}

/// Finds it, and what every table was there.
pub(crate) async fn find_offset<B: Backend>(
    known: &mut Known,
    layout: &mut Layout,
    store: &mut Store<B>,
    hosts: &mut Hosts,
) -> Result<Offset, RunError> {
    let Known { control, connect, facts, fence, state, config, .. } = known;
    let Layout { era, tables, targets, recovered, pending, .. } = layout;
    let past = known.past;
    let before = state.source.as_ref().filter(|_| past == StartMode::Kept);
    let source = SourceState::followed(before, &facts.server_uuid, fence);
    let begin = if past != StartMode::Kept {
        let asked = past == StartMode::New && config.snapshot.mode == SnapshotMode::Never;
        let start = if asked { &config.source.start } else { &config::Start::Current };
        let begin = first_position(config, start, connect, facts).await?;
        hosts.accept();
        begin
    } else {
        wait_until_listed(control, state, recovered, facts).await?;
        match descends(state, recovered, facts) {
            Ok(()) => hosts.accept(),
            Err(Unfit::Behind(e)) => return Err(hosts.wait_for(e)),
            Err(Unfit::Other(e)) => return Err(hosts.refuse(e)),
        }
        let begin = resume(&state.stream, recovered).passed;
        is_the_same_file(config, connect, &begin).await?;
        begin
    };
    // What a table is, is what it was where its targets stand: the statements behind that come again.
    let mut by_source: HashMap<_, Vec<_>> = HashMap::new();
    for target in targets.iter() {
        by_source.entry(&target.source).or_default().extend(recovered.get(&target.target));
    }
    for table in tables {
        let name = (table.schema.database.clone(), table.schema.table.clone());
        let targets = by_source.remove(&name).unwrap_or_default();
        let mut place = begin.clone();
        let mut stands: Option<SourceOffset> = None;
        for target in targets {
            let at = target.ahead.as_ref().map_or(&begin, |ahead| &ahead.passed);
            match &mut stands {
                Some(stands) => stands.intersect(at),
                None => stands = Some(at.clone()),
            }
        }
        place.union(&stands.unwrap_or_default());
        if let Some(before) = store.as_of(*era, (&name.0, &name.1), &place)? {
            *table = ToCapture::new(config, facts.case, before, &pending.notes(&name.0, &name.1))?;
        }
    }
    let xa_place = if past == StartMode::Kept { state.xa_at(&begin).clone() } else { XaCheckpoint::default() };
    retains(&xa_place, facts)?;
    Ok(Offset { begin, source, xa: xa_place })
}
