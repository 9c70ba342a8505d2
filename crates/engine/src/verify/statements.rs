//! Saves the information that later sweeps need about a DDL statement. This happens before the statement is applied.

use millstream_binlog::TableSchema;

use crate::config::Drops;
use crate::delivery::TableMode;
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::schema::ddl::{Follow, Rows};
use crate::verify::{Verifier, kept};

/// Whether values of an append target may be under other names afterwards, or gone.
fn moves_columns(follow: &Follow, before: &TableSchema) -> bool {
    let Follow::Evolve(evolution) = follow else { return true };
    let columns = evolution.schema.columns.iter().zip(&evolution.was);
    let same = columns.filter(|(now, was)| {
        was.and_then(|at| before.columns.get(at)).is_some_and(|was| was.name == now.name && was.ty == now.ty)
    });
    same.count() < before.columns.len()
}

fn drops_rows(follow: &Follow) -> bool {
    matches!(follow, Follow::Evolve(e) if matches!(e.rows, Rows::Dropped | Rows::Exchanged))
}

impl Verifier {
    /// At every turn of the loop. Acts once when a statement begins to wait for its barrier, and once when it has passed.
    pub(super) fn note_statement(&mut self, dispatcher: &mut Dispatcher) -> Result<(), RunError> {
        let pending = dispatcher.is_held().then(|| dispatcher.merge().judged());
        if self.noted.as_ref() == pending {
            return Ok(());
        }
        self.noted = pending.cloned();
        if let Some(journal) = &mut self.journal {
            journal.statement_passed();
        }
        let Some(setup) = self.setup.clone().filter(|_| dispatcher.is_held()) else { return Ok(()) };
        let seq = dispatcher.outputs_mut().next_seq()?;
        for left in dispatcher.held_tables() {
            let Some(index) = dispatcher.served(&left.name) else { continue };
            let Some(schema) = dispatcher.table(index).map(|table| &table.schema) else { continue };
            let keeps =
                setup.config.table_rules.schema(&schema.database, &schema.table, setup.case).drops == Drops::Keep;
            for target in dispatcher.of_table(index).into_iter().filter_map(|index| dispatcher.target(index)) {
                match target.mode {
                    TableMode::Append if moves_columns(&left.follow, schema) => {
                        self.journal(|journal| journal.altered(target))
                    }
                    TableMode::Upsert if keeps && drops_rows(&left.follow) => {
                        kept::write(&setup.config, &target.rows_name(), Some(seq))?;
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}
