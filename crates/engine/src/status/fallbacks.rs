//! Warns of the tables that have a history instead of a mirror.

use crate::text::some_of;
use crate::topology::Topology;

pub(crate) fn warning(topology: &Topology) -> Option<String> {
    let mut histories = Vec::new();
    for (name, source) in topology.sources() {
        histories.extend(topology.unmirrored(name, source).iter().map(|history| format!("{name} (in {history})")));
    }

    (!histories.is_empty()).then(|| {
        format!(
            "these tables have no key and no mirror, so Doris has one row for each of their changes: {}. `millstream check \
             -c FILE` names the setting that rules out a mirror. Remove that setting, give the table a key, or ask for a \
             history with mode = \"append\"",
            some_of(&histories)
        )
    })
}
