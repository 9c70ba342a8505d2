//! Decides what happens to the Doris tables of a former source table when a table with the same name is captured again.

use super::Topology;
use super::cause::MUST_ASK;
use super::event::Description;
use crate::checkpoint::{DetachedTable, Quarantine, Request, Unfinished};
use crate::delivery::TableMode;
use crate::schema::ident::QualifiedName;
use crate::text::advice::argument;

pub(super) enum Resumption<'r> {
    Reset,
    Rebuild {
        requested: bool,
    },
    /// An append target continues with a snapshot of the new table.
    Continue,
    /// The target stays quarantined, because it is an append target that has missed changes, or because a masked column
    /// would be loaded in clear text.
    Wait(&'r Quarantine),
}

impl<'r> Resumption<'r> {
    pub(super) fn of(renewal: &'r DetachedTable, route: &QualifiedName, mode: TableMode, request: Request) -> Self {
        let detached = renewal.detached(route);
        let quarantine = detached.and_then(|target| target.quarantine.as_ref());
        let unfinished = detached.and_then(|target| target.unfinished);
        let gains_key =
            mode.replaces_by_key() && quarantine.is_none() && detached.is_some_and(|target| target.mode != mode);
        let requested = request.is_any() || unfinished.is_some() || gains_key;

        match quarantine {
            _ if request.truncate || unfinished == Some(Unfinished::Reset) => Self::Reset,
            Some(_) if request.discard && renewal.notes.is_discarded(mode) => Self::Reset,
            Some(why) if !requested && (mode.is_history() || renewal.notes.unmasked.contains(route)) => Self::Wait(why),
            None if mode.is_history() && unfinished.is_none() && !request.rebuild => Self::Continue,
            _ => Self::Rebuild { requested },
        }
    }
}

impl Topology {
    /// Returns why the table cannot be added until the user requests a resync of its existing Doris tables, or `None`
    /// if it can.
    pub(super) fn needs_decision(
        renewal: &DetachedTable,
        description: &Description,
        request: Request,
        must_ask: bool,
        now: u64,
    ) -> Option<String> {
        let obstacle = |(route, mode): &(QualifiedName, TableMode)| match Resumption::of(renewal, route, *mode, request)
        {
            Resumption::Reset => None,
            _ if !(request.rebuild || mode.replaces_by_key() && renewal.notes.expects_key(now))
                && renewal.detached(route).is_some_and(|target| target.mode != *mode) =>
            {
                Some(("it was loaded in a different mode before", "--rebuild "))
            }

            _ => (must_ask && !request.is_any() && !renewal.is_heir()).then_some((MUST_ASK, "")),
        };

        let old = description.routes.iter().filter(|(route, _)| renewal.owns(route));
        let (route, (why, flag)) =
            old.filter_map(|route| Some((&route.0, obstacle(route)?))).max_by_key(|(_, (_, flag))| flag.len())?;
        let name = argument(QualifiedName::of(&description.table.schema));
        Some(format!("{route} stopped at {:?}: {why}. Run `millstream resync -c FILE {flag}{name}`", renewal.statement))
    }
}
