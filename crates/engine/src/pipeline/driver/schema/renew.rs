//! Tables that are gone, that are other ones, or of which nobody can tell what they are: they are forgotten, and added again by the catalog.

use crate::checkpoint::{Backend, Renewal};
use crate::config::Drops;
use crate::delivery::TableMode;
use crate::dispatch::LeftOut;
use crate::error::{RunError, chain};
use crate::pipeline::driver::Driver;
use crate::schema::ddl::Follow;
use crate::sink::doris::empty::empty;
use crate::sink::evolve::run::passes;

impl<B: Backend> Driver<'_, B> {
    /// A table is dropped or renamed, or another one has its name.
    pub(crate) async fn renew_replaced(&mut self, left: &LeftOut) -> Result<(), RunError> {
        let drops = self.policy(&self.stored_table(left.table)?.0).drops;
        let done = if !left.gone {
            "another table has this name: upsert targets are filled anew, append targets go on with its rows"
        } else if left.follow == Follow::Drop && drops == Drops::Follow {
            self.empty_dropped(left.table).await?;
            "the source has this table no more: its upsert targets are emptied (schema.drops = \"follow\")"
        } else {
            "the source has this table no more: its targets stay as they are, and are filled anew if it comes back"
        };
        tracing::warn!(table = self.core.table_name(left.table), statement = left.statement, "{done}");
        self.renew(left.table, &left.statement, |renewal| renewal.gone = left.gone)
    }

    /// Empties the upsert targets of a dropped table. Nothing is written down yet: a run that ends here meets the statement again.
    async fn empty_dropped(&mut self, table: usize) -> Result<(), RunError> {
        let Some(client) = self.preparer.client.clone() else { return Ok(()) };
        let targets = self.core.targets().iter().filter(|t| t.source == table && !t.out && t.mode == TableMode::Upsert);
        let names: Vec<_> = targets.map(|t| (t.database.clone(), self.visible_name(t).to_owned())).collect();
        for (database, name) in names {
            match empty(&client, &database, &name).await {
                Ok(()) => {}
                Err(e) if passes(&e) => return Err(RunError::away(chain(&e))),
                Err(e) => tracing::warn!(
                    table = format!("{database}.{name}"),
                    reason = chain(&e),
                    "not emptied; its rows stay"
                ),
            }
        }
        let (stored, _) = self.stored_table(table)?;
        Ok(self
            .store
            .note(self.era, (&stored.schema.database, &stored.schema.table), |notes| notes.keeps_rows = false)?)
    }

    /// A table's rows cannot be decoded until the catalog says what it is. A history would have a gap, so it ends here.
    pub(crate) fn renew_altered(&mut self, table: usize, what: &str) -> Result<(), RunError> {
        for index in self.core.outputs().of_table(table) {
            if self.target_at(index)?.mode == TableMode::Append {
                self.wait_for_resync(
                    index,
                    what,
                    "the changes behind it cannot be decoded, and its history would lack them",
                )?;
            }
        }
        if self.core.outputs().of_table(table).is_empty() {
            return Ok(());
        }
        tracing::warn!(
            table = self.core.table_name(table),
            reason = what,
            "the table is looked at again, and its targets are filled anew"
        );
        self.renew(table, what, |renewal| renewal.altered = true)
    }

    /// Tables whose rows do not fit what was known of them.
    pub(crate) fn renew_misfits(&mut self) -> Result<(), RunError> {
        self.core.take_misfits().into_iter().try_for_each(|(table, what)| self.renew_altered(table, &what))
    }

    fn renew(&mut self, table: usize, statement: &str, say: impl FnOnce(&mut Renewal)) -> Result<(), RunError> {
        let (stored, notes) = self.stored_table(table)?;
        let indexes = self.core.outputs().of_table(table);
        let targets = || indexes.iter().filter_map(|i| self.core.target(*i));
        let places = targets().map(|t| (t.database.clone(), self.visible_name(t).to_owned())).collect();
        let numbers: Vec<_> = targets().map(|t| t.no).collect();
        let mut renewal = Renewal::new(&stored, places, notes, statement);
        say(&mut renewal);
        self.store.renew_table(self.era, &renewal, &numbers)?;
        for (index, no) in indexes.into_iter().zip(numbers) {
            self.alters.forget(no);
            self.reporter.forget(no);
            let (open, _) = self.core.delivery_mut().drop_target(no);
            if let Some(target) = self.core.target(index) {
                open.into_iter().for_each(|txn| self.sink.abort(target, txn));
            }
            self.commits.committing.retain(|id| id.target != no);
            self.core.retire(index);
        }
        self.core.forget(table);
        self.forget_closed_chunks();
        if !renewal.gone {
            self.core.appears(&renewal.database, &renewal.table);
            self.change.appear((renewal.database, renewal.table));
        }
        self.core.report_mut().followed();
        Ok(())
    }
}
