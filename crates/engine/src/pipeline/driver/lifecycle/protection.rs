//! Passes each new version of a table with masks or exclusions to the tasks that look after these in Doris.

use millstream_binlog::TableSchema;

use super::claims::ClaimKeeper;
use crate::checkpoint::exposure::Exposure;
use crate::checkpoint::{DynStore, MetadataKey, TableNotes};
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::pipeline::add_table::TablePreparer;
use crate::pipeline::clear_text::ClearTextSearch;
use crate::planner::name;
use crate::schema::ident::QualifiedName;

fn columns(schema: &TableSchema) -> Vec<String> {
    schema.columns.iter().map(|column| column.name.clone()).collect()
}

pub(super) fn copy_masks(
    claims: &mut ClaimKeeper,
    preparer: &TablePreparer,
    store: &DynStore<'_>,
    schema: &TableSchema,
    notes: &TableNotes,
) -> Result<(), RunError> {
    if preparer.claims.is_some() && preparer.config.protects_any() {
        let exposures: Vec<Exposure> = store.metadata(MetadataKey::Exposures)?.unwrap_or_default();
        claims.masks.add(
            &preparer.config,
            preparer.case,
            &QualifiedName::of(schema),
            columns(schema),
            &exposures,
            notes,
        );
    }
    Ok(())
}

/// Has the tables that are taken over searched for clear text, unless an earlier pipeline has left none.
pub(super) fn search_taken_over(
    search: &mut ClearTextSearch,
    dispatcher: &Dispatcher,
    preparer: &TablePreparer,
    store: &mut DynStore<'_>,
    era: u32,
    schema: &TableSchema,
    notes: &TableNotes,
) -> Result<(), RunError> {
    let source = QualifiedName::of(schema);
    let topology = dispatcher.topology();
    if notes.replaces.is_empty() && notes.taken_over.is_empty() {
        return Ok(());
    }

    let mut hidden = preparer.config.protection(name(schema), &notes.shaped.origins, preparer.case).hidden();
    let earlier = dispatcher.ancestry(&source);
    hidden.retain(|column| !earlier.clean.iter().any(|name| earlier.was_called(column, name)));

    let up_to = crate::checkpoint::first_number(era).saturating_sub(1);
    for (_, target) in topology.targets_of(topology.source(&source)?) {
        let sink = target.name.clone();
        if !notes.replaces.contains(&sink) && !notes.taken_over.contains(&sink) {
            continue;
        }
        for column in &hidden {
            let exposure = Exposure::new(source.clone(), notes, sink.clone(), target.mode, column.clone(), up_to);
            search.add(exposure, store)?;
        }
    }
    Ok(())
}
