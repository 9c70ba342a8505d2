//! Tracks migrations by gh-ost, pt-online-schema-change and Alibaba DMS. These tools create a copy of a table, alter and
//! fill the copy, and then swap it with the original in one RENAME TABLE.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::config::helper_names::belongs_to;
use crate::delivery::{SourceOffset, TxnId};
use crate::name::QualifiedName;

/// The limits on tracked shadow tables, and on statements per shadow table.
const COPIES: usize = 100;
const STATEMENTS: usize = 8;

/// The online schema migrations seen in the binlog. They may be saved ahead of the checkpoint, so each entry records
/// its transaction and can be undone at a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Migrations {
    /// The tracked shadow tables, oldest first.
    copies: Vec<TableCopy>,
    /// Helper tables that match `source.tables` but are not replicated.
    pub(crate) left_out: BTreeSet<QualifiedName>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct TableCopy {
    name: QualifiedName,
    created: TxnId,
    /// The ALTER statements, each with its text and `sql_mode`.
    alters: Vec<(TxnId, String, u64)>,
    /// The transaction that dropped or renamed the shadow table, or after which `alters` no longer describes how it
    /// differs from the original.
    ended: Option<TxnId>,
}

impl Migrations {
    /// Records the creation of a shadow table.
    pub(crate) fn created(&mut self, name: QualifiedName, txn: &TxnId) {
        // A parked table may still have to apply an earlier migration.
        for earlier in self.copies.iter_mut().filter(|copy| copy.name == name) {
            earlier.ended.get_or_insert_with(|| txn.clone());
        }
        if self.copies.len() >= COPIES {
            self.copies.remove(self.copies.iter().position(|copy| copy.ended.is_some()).unwrap_or(0));
        }
        self.copies.push(TableCopy { name, created: txn.clone(), alters: Vec::new(), ended: None });
    }

    /// Records an ALTER if `name` is a tracked shadow table. Returns whether it is.
    pub(crate) fn altered(&mut self, name: &QualifiedName, txn: &TxnId, sql: &[u8], sql_mode: u64) -> bool {
        let Some(copy) = self.copies.iter_mut().find(|copy| copy.name == *name && copy.ended.is_none()) else {
            return false;
        };
        copy.alters.push((txn.clone(), String::from_utf8_lossy(sql).into_owned(), sql_mode));
        copy.ended = (copy.alters.len() > STATEMENTS).then(|| txn.clone());
        true
    }

    /// Stops tracking a table and its shadow tables after any other DDL. Returns whether one was tracked.
    pub(crate) fn ended(&mut self, QualifiedName { database, table }: &QualifiedName, txn: &TxnId) -> bool {
        let concerns = |name: &str| name == &**table || belongs_to(name).is_some_and(|(of, _)| of == &**table);
        let mut any = false;
        for copy in self
            .copies
            .iter_mut()
            .filter(|c| c.ended.is_none() && c.name.database == *database && concerns(&c.name.table))
        {
            copy.ended = Some(txn.clone());
            any = true;
        }
        any
    }

    /// The text and `sql_mode` of each ALTER applied to a shadow table; `None` if its changes are not fully known.
    pub(crate) fn alters(&self, name: &QualifiedName) -> Option<Vec<(&str, u64)>> {
        let copy = self.copies.iter().find(|copy| copy.name == *name && copy.ended.is_none())?;
        Some(copy.alters.iter().map(|(_, sql, mode)| (sql.as_str(), *mode)).collect())
    }

    /// Forgets everything after the stream's start position `place`, because it will be read again.
    pub(crate) fn rewind(&mut self, place: &SourceOffset) {
        self.copies.retain_mut(|copy| {
            copy.alters.retain(|(txn, ..)| place.contains(txn));
            copy.ended.take_if(|txn| !place.contains(txn));
            place.contains(&copy.created)
        });
    }

    pub(crate) fn forget_ended(&mut self) {
        self.copies.retain(|copy| copy.ended.is_none());
    }
}
