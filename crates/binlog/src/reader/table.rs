//! The tables that row events refer to.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, OnceLock};

use super::description::Description;
use super::history::History;
use super::progress::Place;
use crate::catalog;
use crate::error::Error;
use crate::event::{OwnedTableMap, TableMap};
use crate::table::metadata::Described;
use crate::table::{Missing, TableSchema};

/// Beyond this many tables, or bytes of their TABLE_MAP events, only those of the current statement are kept.
const CACHED_TABLES: usize = 10_000;
const CACHED_BYTES: usize = 8 << 20;
/// The limit on the TABLE_MAP events of one statement.
const MAX_BYTES: usize = 256 << 20;
/// The longest interval between two failed catalog lookups, in transactions that change the table.
const MAX_RETRY_INTERVAL: u32 = 1024;

/// One version of a table. The reader replaces it when the server reopens the table, as it does for ALTER TABLE, and
/// in each new binlog file. The new version [keeps what you have supplied](super#table-descriptions), unless a
/// statement can have changed the table. The columns are parsed on first use, so a table that you ignore cannot cause
/// an error.
#[derive(Debug)]
pub struct Table {
    /// For your own use, for example to remember the result of a filter. It is `None` in a new version.
    pub tag: Option<usize>,
    map: OwnedTableMap,
    described: OnceLock<Described>,
    lookup: Lookup,
    /// The end of its latest TABLE_MAP event.
    pub(super) place: Place,
    /// The last statement that used it.
    statement: u64,
    /// The last transaction that used it.
    transaction: u64,
}

/// The state of a table's catalog lookup.
#[derive(Debug)]
enum Lookup {
    Untried,
    /// It is due again after `left` more transactions of the table, out of `interval`.
    Failed {
        left: u32,
        interval: u32,
    },
    Done(Arc<Description>),
}

impl Table {
    fn new(map: &TableMap<'_>, place: Place) -> Self {
        Self {
            tag: None,
            map: OwnedTableMap::new(map),
            described: OnceLock::new(),
            lookup: Lookup::Untried,
            place,
            statement: 0,
            transaction: 0,
        }
    }

    /// The name of the database.
    #[must_use]
    pub fn database(&self) -> &str {
        self.map.get().database
    }

    /// The name of the table.
    #[must_use]
    pub fn name(&self) -> &str {
        self.map.get().table
    }

    /// Whether the binlog lacks facts about the columns, and you should look them up now.
    ///
    /// After a failed lookup, this is true again in the table's next transaction, and then at doubling intervals of up
    /// to 1,024 transactions. A new table can be in the binlog before it is in the catalog.
    #[must_use]
    pub fn needs_catalog(&self) -> bool {
        let is_complete = |table: &Described| table.has_names && table.missing.iter().all(Option::is_none);
        matches!(self.lookup, Lookup::Untried | Lookup::Failed { left: 0, .. })
            && !self.described().is_ok_and(is_complete)
    }

    /// The query whose result [`set_catalog`](Self::set_catalog) takes. Run it on a second connection, with
    /// `autocommit = 1`: inside a transaction, MySQL shows the catalog as it was at the first query.
    #[must_use]
    pub fn catalog_query(&self) -> String {
        catalog::query(self.database(), self.name())
    }

    /// Adds the facts that the binlog lacks. It trusts that the table has not been altered since these rows were
    /// written; [`Lookahead::set_catalog`](super::Lookahead::set_catalog) checks that.
    ///
    /// # Errors
    /// Fails if the table has since been dropped or visibly altered ([`Error::schema_mismatch`]), or has an unsupported
    /// type. You can continue: the facts stay missing until a later lookup succeeds.
    pub fn set_catalog<V: AsRef<[u8]>>(&mut self, rows: &[Vec<Option<V>>]) -> Result<(), Error> {
        Description::from_catalog(self.map.get().layout(), self.database(), self.name(), rows)
            .and_then(|description| self.describe(Arc::new(description)))
            .inspect_err(|_| self.postpone_lookup())
    }

    /// Like [`set_catalog`](Self::set_catalog), for a schema that you have stored or built yourself. It does not
    /// become part of the reader's [`Descriptions`](super::Descriptions).
    ///
    /// # Errors
    /// Fails if the binlog has no column names and contradicts the schema ([`Error::schema_mismatch`]).
    pub fn set_schema(&mut self, schema: &TableSchema) -> Result<(), Error> {
        // The schema may be that of another table, such as a shard. Statements are matched against this table's name.
        let schema = TableSchema { database: self.database().into(), table: self.name().into(), ..schema.clone() };
        let description =
            Description { layout: self.map.get().layout().into(), schema, generated: BTreeMap::new(), line: None };
        self.describe(Arc::new(description)).inspect_err(|_| self.postpone_lookup())
    }

    fn describe(&mut self, description: Arc<Description>) -> Result<(), Error> {
        let mut described = self.map.get().describe(Some(&description.schema))?;
        let generated = described.schema.columns.iter().map(|column| description.generated.get(&column.name).copied());
        described.generated = generated.collect();

        self.described = described.into();
        self.lookup = Lookup::Done(description);
        Ok(())
    }

    /// Records a failed lookup, so that [`needs_catalog`](Self::needs_catalog) does not ask again at once. The methods
    /// that supply a description do this when they fail.
    pub fn postpone_lookup(&mut self) {
        let interval = match self.lookup {
            Lookup::Untried => 1,
            Lookup::Failed { interval, .. } => interval.saturating_mul(2).min(MAX_RETRY_INTERVAL),
            Lookup::Done(_) => return,
        };
        self.lookup = Lookup::Failed { left: interval, interval };
    }

    /// The columns and the key. Missing facts have the placeholders of [`TableMap::schema`].
    ///
    /// # Errors
    /// Fails if the TABLE_MAP event is malformed, or if the rows cannot be decoded without the catalog.
    pub fn schema(&self) -> Result<&TableSchema, Error> {
        Ok(&self.described()?.schema)
    }

    /// The fact that some values of a column need, and that neither the binlog nor the catalog has supplied.
    #[must_use]
    pub fn missing(&self, ordinal: usize) -> Option<Missing> {
        *self.described().ok()?.missing.get(ordinal)?
    }

    /// Whether the columns have their names, from the binlog or from the catalog.
    #[must_use]
    pub fn has_names(&self) -> bool {
        self.described().is_ok_and(|described| described.has_names)
    }

    /// Whether the server computes a column, so that an INSERT must omit it. `None` until you call
    /// [`set_catalog`](Self::set_catalog): the binlog never has this fact, and [`needs_catalog`](Self::needs_catalog)
    /// does not ask for it.
    #[must_use]
    pub fn is_generated(&self, ordinal: usize) -> Option<bool> {
        *self.described().ok()?.generated.get(ordinal)?
    }

    pub(super) fn described(&self) -> Result<&Described, Error> {
        if let Some(described) = self.described.get() {
            return Ok(described);
        }
        let described = self.map.get().describe(None)?;
        Ok(self.described.get_or_init(|| described))
    }

    fn definition(&self) -> &[u8] {
        self.map.get().definition()
    }
}

/// Formats the name as `database.table`.
impl core::fmt::Display for Table {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}.{}", self.database(), self.name())
    }
}

/// A bounded cache of tables by id.
#[derive(Debug, Default)]
pub(super) struct Tables {
    by_id: BTreeMap<u64, Table>,
    /// The descriptions, which outlive the ids.
    pub(super) history: History,
    /// The id of the table that the caller has just been given, and may have described.
    lent: Option<u64>,
    bytes: usize,
    statement: u64,
    transaction: u64,
}

impl Tables {
    pub(super) fn get(&self, id: u64) -> Option<&Table> {
        self.by_id.get(&id)
    }

    pub(super) const fn end_statement(&mut self) {
        self.statement = self.statement.wrapping_add(1);
    }

    pub(super) const fn end_transaction(&mut self) {
        self.end_statement();
        self.transaction = self.transaction.wrapping_add(1);
    }

    /// Removes the tables that the current statement does not use.
    pub(super) fn evict(&mut self) {
        self.by_id.retain(|_, table| table.statement == self.statement);
        self.bytes = self.by_id.values().map(|table| table.definition().len()).sum();
    }

    pub(super) fn define(&mut self, map: &TableMap<'_>, place: Place) -> Result<&mut Table, Error> {
        if self.get(map.table_id).is_none_or(|known| known.definition() != map.definition()) {
            self.make_room(map)?;
        }
        let table = match self.by_id.entry(map.table_id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(slot) => {
                self.bytes = self.bytes.saturating_add(map.definition().len());
                let table = slot.insert(Table::new(map, place.clone()));
                if let Some(description) = self.history.get(map.layout()) {
                    // A restored description that does not fit leaves the table to be looked up.
                    table.describe(Arc::clone(description)).ok();
                }
                table
            }
        };

        if let Lookup::Failed { left, .. } = &mut table.lookup
            && table.transaction != self.transaction
        {
            *left = left.saturating_sub(1);
        }
        table.place = place;
        table.statement = self.statement;
        table.transaction = self.transaction;
        self.lent = Some(map.table_id);
        Ok(table)
    }

    /// Adds the description of the table that was last defined to the history. This also brings back one that a
    /// statement has outdated: if the server still uses the table's id, it has not changed the table.
    pub(super) fn record_description(&mut self, version: u64) {
        if let Some(id) = self.lent.take()
            && let Some(Table { lookup: Lookup::Done(description), .. }) = self.by_id.get(&id)
        {
            self.history.insert(description, version);
        }
    }

    fn make_room(&mut self, map: &TableMap<'_>) -> Result<(), Error> {
        if let Some(replaced) = self.by_id.remove(&map.table_id) {
            self.bytes = self.bytes.saturating_sub(replaced.definition().len());
        }
        if self.by_id.len() >= CACHED_TABLES || self.bytes >= CACHED_BYTES {
            self.evict();
        }
        if self.by_id.len() >= CACHED_TABLES {
            return Err(Error::too_many("tables in one statement", CACHED_TABLES));
        }
        if self.bytes.saturating_add(map.definition().len()) > MAX_BYTES {
            return Err(Error::limit("the table metadata of one statement", MAX_BYTES as u64));
        }
        Ok(())
    }
}
