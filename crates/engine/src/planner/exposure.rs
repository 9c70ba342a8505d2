//! Finds the columns that Doris has in clear text and that a changed configuration masks or excludes.

use super::reshape::Reshaped;
use super::spec::name;
use super::start::StartPlan;
use crate::checkpoint::exposure::Exposure;
use crate::checkpoint::{PendingChanges, TableNotes};
use crate::config::{Config, NameCase};
use crate::schema::hidden::is_among;
use crate::schema::ident::QualifiedName;
use std::collections::BTreeMap;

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

/// Finds the newly hidden columns in all present and former targets. Rows up to the sequence number `up_to` were
/// written under the first configuration.
pub(crate) fn all<'r>(
    configs: [&Config; 2],
    (plan, pending): (&StartPlan, &PendingChanges),
    reshaped: impl Iterator<Item = &'r Reshaped>,
    up_to: i64,
) -> Vec<Exposure> {
    let (mut all, reshaped) = (Vec::new(), BTreeMap::from_iter(reshaped.map(|target| (target.no, target))));
    let tables = BTreeMap::from_iter(plan.tables.iter().map(|table| (name(&table.schema), &table.schema)));
    let mut add = |(source, notes): ((&str, &str), &TableNotes),
                   sink: &(_, _),
                   columns: &[String],
                   changed: Option<&Reshaped>| {
        let hidden = newly_hidden(configs, plan.case, source, notes, &[columns, &notes.all_kept()].concat());
        let schema = tables.get(&source);
        let names = schema.into_iter().flat_map(|schema| &schema.columns).map(|column| &column.name);
        let present = Vec::from_iter(names.chain(columns).chain(changed.iter().flat_map(|it| &it.columns)).cloned());
        for column in hidden.into_iter().chain(changed.iter().flat_map(|it| it.exposed.clone())) {
            let exposure =
                Exposure::new((QualifiedName::new(source.0, source.1), notes), Clone::clone(sink), column, up_to);
            all.push(Exposure { present: present.clone(), ..exposure });
        }
    };
    for target in &plan.routing.targets {
        let (source, changed) = ((&*target.source.0, &*target.source.1), reshaped.get(&target.target).copied());
        add((source, &pending.notes(source.0, source.1)), &(pending.visible(target), target.mode), &[], changed);
    }
    for (source, schema) in &tables {
        let (notes, columns) = (
            pending.notes(source.0, source.1),
            Vec::from_iter(schema.columns.iter().map(|column| column.name.clone())),
        );
        notes.former_targets.iter().for_each(|sink| add((*source, &notes), sink, &columns, None));
    }
    for renewal in &pending.renewals {
        for sink in renewal
            .detached
            .iter()
            .map(|target| (target.sink.clone(), target.mode))
            .chain(renewal.notes.former_targets.clone())
        {
            add(((&renewal.database, &renewal.table), &renewal.notes), &sink, &renewal.columns, None);
        }
    }
    all
}
