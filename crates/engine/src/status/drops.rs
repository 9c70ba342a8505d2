//! The problems that only the user can end, about data that the source has dropped and a target still has.

use crate::name::QualifiedName;
use crate::text::advice::argument;
use crate::text::some_of;
use crate::topology::Topology;

/// Each reason with its fix. `dropped` lists the tables that were dropped before the user chose `drops`.
pub(crate) fn problems(topology: &Topology, dropped: &[QualifiedName]) -> Vec<(String, String)> {
    let waiting = topology.sources().filter(|(_, source)| source.current_or_detached_notes().awaits_choice);
    let mut waiting = Vec::from_iter(waiting.map(|(name, _)| name));
    waiting.extend(dropped.iter().filter(|name| topology.find(name).is_none()));
    waiting.retain(|name| !topology.schema_policy(name).names_drops);

    let mut problems = Vec::new();
    if !waiting.is_empty() {
        let names = some_of(&Vec::from_iter(waiting.iter().map(ToString::to_string)));
        let reason =
            format!("targets keep rows or columns that the source does not have, and queries count them: {names}");
        let fix = "Set schema.drops, and restart. \"move\" moves them to other tables in Doris, and \"keep\" marks the \
                   rows. Both read the tables with such rows once more.";
        problems.push((reason, fix.to_owned()));
    }

    for (name, source) in topology.sources() {
        if topology.with_missed_drops(source).next().is_some() && topology.must_ask(name) {
            let reason = format!("the targets of {name} may have rows of dropped partitions (schema.reread = \"ask\")");
            problems.push((reason, format!("`millstream resync -c FILE --sweep {}` finds them.", argument(name))));
        }
    }
    problems
}
