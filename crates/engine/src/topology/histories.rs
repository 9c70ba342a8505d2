//! Tracks the histories that `sink.keyless` has chosen in place of an upsert target. Readers of such a *stand-in* expect
//! the source's rows, so it is rebuilt when its table is replaced.

use millstream_doris_sink::Mode;

use super::{CaptureState, Policy, SourceTable, Topology};
use crate::checkpoint::{DetachedTable, TableNotes};
use crate::config::Keyless;
use crate::name::QualifiedName;

impl Topology {
    /// Whether a history in the Doris table `sink` is a stand-in.
    pub(super) fn has_stand_in(&self, source: &QualifiedName, sink: &QualifiedName) -> bool {
        let Policy { tables, routes, case, .. } = &self.policy;
        routes.as_ref().is_some_and(|routes| tables.has_stand_in(routes, source, sink, *case))
    }

    /// Whether the Doris table `sink` is a [fallback history](crate::config::fallback).
    pub(crate) fn has_fallback(&self, source: &QualifiedName, sink: &QualifiedName) -> bool {
        let Policy { routes, case, .. } = &self.policy;
        routes.as_ref().is_some_and(|routes| routes.has_fallback(source, sink, *case))
    }

    /// The histories of a table without a key whose settings rule out the mirrors that `sink.keyless` asks for.
    pub(crate) fn unmirrored(&self, name: &QualifiedName, source: &SourceTable) -> Vec<QualifiedName> {
        let is_keyless = matches!(&source.state, CaptureState::Captured { schema, .. } if schema.key.is_empty());
        if !is_keyless || self.policy.tables.capture().keyless != Keyless::Mirror || source.notes.could_be_mirror {
            return Vec::new();
        }

        let histories = self.targets_of(source).map(|(_, it)| it).filter(|it| it.mode.is_history());
        histories.filter(|it| self.has_stand_in(name, &it.name)).map(|it| it.name.clone()).collect()
    }

    /// Whether a stand-in can give way to an upsert target without a command. That of a fallback history has another name,
    /// so the table is captured again, and its other histories would miss changes.
    pub(crate) fn may_replace_stand_in(&self, name: &QualifiedName, sink: &QualifiedName) -> bool {
        let mut targets = self.source(name).into_iter().flat_map(|source| self.targets_of(source));
        !self.has_fallback(name, sink)
            || targets.all(|(_, it)| !it.mode.is_history() || self.has_fallback(name, &it.name))
    }

    /// Records the fallback histories that end because their table is captured again with these `routes`.
    pub(super) fn end_fallbacks(
        &self,
        renewal: &DetachedTable,
        routes: &[(QualifiedName, Mode)],
        notes: &mut TableNotes,
    ) {
        let name = renewal.name.clone();
        for sink in renewal.targets.iter().filter(|sink| self.has_fallback(&name, sink)) {
            if routes.iter().all(|(route, _)| route != sink) {
                notes.target_mut(sink).comparison.doubt = None;
                notes.target_mut(sink).former_modes.insert(Mode::Append);
                notes.keep_old_table(&sink.database, Some(sink.table.to_string()));
            }
        }
    }
}
