//! Passes each new version of a table with masks or exclusions to the tasks that look after these in Doris.

use millstream_binlog::TableSchema;

use super::Lifecycle;
use crate::checkpoint::TableNotes;
use crate::checkpoint::exposure::Exposure;
use crate::error::RunError;
use crate::planner::name;
use crate::schema::ident::QualifiedName;

fn columns(schema: &TableSchema) -> Vec<String> {
    schema.columns.iter().map(|column| column.name.clone()).collect()
}

impl Lifecycle<'_> {
    pub(super) fn copy_masks(&mut self, schema: &TableSchema, notes: &TableNotes) {
        if self.preparer.claims.is_some() && self.preparer.config.protects_any() {
            let settings = (&self.preparer.config, self.preparer.case);
            self.background.claims.masks.add(settings, &QualifiedName::of(schema), columns(schema), notes);
        }
    }

    /// Has the tables that are taken over searched for clear text, unless an earlier pipeline has masked them.
    pub(super) fn search_taken_over(&mut self, schema: &TableSchema, notes: &TableNotes) -> Result<(), RunError> {
        let (source, topology) = (QualifiedName::of(schema), self.dispatcher.topology());
        if notes.replaces.is_empty() && notes.taken_over.is_empty()
            || !self.dispatcher.ancestry(&source).before_gap.is_empty()
        {
            return Ok(());
        }
        let hidden = self.preparer.config.protection(name(schema), &notes.shaped.origins, self.preparer.case).hidden();
        let up_to = crate::checkpoint::first_number(self.era).saturating_sub(1);
        for (_, target) in topology.targets_of(topology.source(&source)?) {
            let sink = target.name.pair();
            for column in hidden.iter().filter(|_| notes.replaces.contains(&sink) || notes.taken_over.contains(&sink)) {
                let exposure =
                    Exposure::new((source.pair(), notes), (sink.clone(), target.mode), column.clone(), up_to);
                self.background.clear_text.add(exposure, self.store)?;
            }
        }
        Ok(())
    }
}
