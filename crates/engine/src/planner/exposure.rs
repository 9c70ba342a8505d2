//! Finds the columns that Doris has in clear text and that a changed configuration masks or excludes.

use super::reshape::Reshaped;
use crate::checkpoint::exposure::Exposure;
use crate::checkpoint::{PendingChanges, StoredTarget, TableNotes};
use crate::config::{Config, NameCase};
use crate::schema::hidden::is_among;

/// Returns the `columns` that the second configuration masks or excludes, but the first does not. Needs no schema.
pub(crate) fn newly_hidden(
    configs: [&Config; 2],
    case: NameCase,
    table: (&str, &str),
    notes: &TableNotes,
    columns: &[String],
) -> Vec<String> {
    let [old, new] = configs.map(|config| {
        let protection = config.protection(table, &notes.shaped.origins, case);
        let present = |names: &[String]| {
            Vec::from_iter(names.iter().map(|name| notes.shaped.present(name).to_owned()).chain(names.iter().cloned()))
        };
        let (hidden, lists) = (
            present(&protection.hidden()),
            Vec::from_iter(protection.sections().iter().filter_map(|s| s.include.as_deref()).map(present)),
        );
        move |column: &str| is_among(column, &hidden) || lists.iter().any(|list| !is_among(column, list))
    });
    columns.iter().filter(|column| new(column) && !old(column)).cloned().collect()
}

/// Finds the newly hidden columns in `targets` and in the targets of dropped tables. Rows up to the sequence number
/// `up_to` were written under the first configuration.
pub(crate) fn all<'r>(
    (configs, case): ([&Config; 2], NameCase),
    (targets, pending): (&[StoredTarget], &PendingChanges),
    reshaped: impl Iterator<Item = &'r Reshaped>,
    up_to: i64,
) -> Vec<Exposure> {
    let (mut all, exposed) =
        (Vec::new(), std::collections::BTreeMap::from_iter(reshaped.map(|target| (target.no, &*target.exposed))));
    let mut add = |source: (&str, &str),
                   (sink, mode): ((String, String), _),
                   notes: &TableNotes,
                   [former, exposed]: [&[String]; 2]| {
        let former = [former, &notes.all_kept()].concat();
        for column in newly_hidden(configs, case, source, notes, &former).into_iter().chain(exposed.iter().cloned()) {
            let (source, shard) =
                ((source.0.to_owned(), source.1.to_owned()), notes.shard((&sink.0, &sink.1)).map(str::to_owned));
            all.push(Exposure { source, sink: sink.clone(), mode, shard, column, up_to, found: Vec::new() });
        }
    };
    for target @ StoredTarget { source: (database, table), mode, .. } in targets {
        let exposed = exposed.get(&target.target).copied().unwrap_or_default();
        add((database, table), (pending.visible(target), *mode), &pending.notes(database, table), [&[], exposed]);
    }
    for renewal in &pending.renewals {
        for target in &renewal.detached {
            add(
                (&renewal.database, &renewal.table),
                (target.sink.clone(), target.mode),
                &renewal.notes,
                [&renewal.columns, &[]],
            );
        }
    }
    all
}
