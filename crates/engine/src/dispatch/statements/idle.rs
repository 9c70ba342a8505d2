//! Finds the idle tables that a statement drops or renames: those whose targets are all quarantined or detached. The
//! statement is then handled as for a replicated table.

use super::ChangedTable;
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::schema::ddl::{Follow, Statement, TableName};

impl Dispatcher {
    pub(super) fn idle_tables(&self, statement: &Statement, database: &str, text: &str) -> Vec<ChangedTable> {
        let find = |name: &TableName| self.topology.find(&name.in_database(database));
        let goes = |name: &TableName| (find(name), true);
        let arrives = |name: &TableName| (find(name), false);

        // The affected names in statement order, each with whether it is gone afterwards.
        let (names, follow): (Vec<(Option<&QualifiedName>, bool)>, _) = match statement {
            Statement::Drop(names) => (names.iter().map(goes).collect(), Follow::Drop),
            Statement::DropDatabase(dropped) => {
                let gone = true;
                let names = self.topology.sources().filter(|(name, _)| self.names.case.same(&name.database, dropped));
                (names.map(|(name, _)| (Some(name), gone)).collect(), Follow::Drop)
            }
            Statement::Rename(pairs) => {
                (pairs.iter().flat_map(|(from, to)| [goes(from), arrives(to)]).collect(), Follow::Replace)
            }
            Statement::Alter(alter) => {
                let names = alter.renamed().into_iter().flat_map(|to| [goes(&alter.table), arrives(to)]);
                (names.collect(), Follow::Replace)
            }
            _ => return Vec::new(),
        };

        let mut tables: Vec<ChangedTable> = Vec::new();
        for (name, gone) in names {
            let Some(name) = name else { continue };
            match tables.iter_mut().find(|table| table.name == *name) {
                Some(table) => table.gone = gone,
                // The table applies the statement when it has resumed or caught up.
                None if self.is_behind_with_history(name) => {}
                None if gone && self.topology.is_idle(name) && !self.concerns_new_table(name) => {
                    tables.push(ChangedTable { gone, ..ChangedTable::new(name.clone(), text, follow.clone()) });
                }
                None => {}
            }
        }
        tables
    }
}
