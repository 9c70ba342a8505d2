//! Asks a live server for the column names and other facts that its binlog lacks.

use millstream_binlog::reader::{Lookahead, Table};
use millstream_wire::{BinlogDump, ConnectOptions, Connection, ResultSet};

use crate::cli::binlog::stats::{Summary, add};
use crate::cli::binlog::text::Escaped;
use crate::connect::connect;

/// How many more bytes than the command itself the lookahead may read. The rest of a binlog can be far larger than the
/// part that the user wants to see.
const MAX_AHEAD: u64 = 1 << 30;
/// The maximum number of notes about failed lookups.
const MAX_NOTES: usize = 10;

type Failure = Box<dyn std::error::Error>;

pub(crate) struct Catalog<'o> {
    options: &'o ConnectOptions,
    connection: Option<Connection>,
    lookahead: Lookahead,
    /// The bytes that the lookahead has read.
    read_ahead: u64,
}

impl<'o> Catalog<'o> {
    pub(crate) fn new(options: &'o ConnectOptions) -> Self {
        Self { options, connection: None, lookahead: Lookahead::default(), read_ahead: 0 }
    }

    /// Describes the table. If that fails, its rows are shown as the binlog has them, with a note.
    pub(crate) async fn describe(&mut self, table: &mut Table, summary: &mut Summary) {
        let limit = summary.read.bytes.saturating_add(MAX_AHEAD);
        let failure: Failure = match self.look_up(table, limit).await {
            Ok(columns) => match self.lookahead.set_catalog(table, columns.rows()) {
                Ok(()) => return,
                Err(e) => e.into(),
            },
            Err(e) => {
                table.postpone_lookup();
                e
            }
        };

        let note = format!("rows of {table} are shown without the catalog: {failure}");
        let note = Escaped(note.as_bytes()).to_string();
        if summary.notes.len() < MAX_NOTES && !summary.notes.contains(&note) {
            summary.notes.push(note);
        }
    }

    async fn look_up(&mut self, table: &Table, limit: u64) -> Result<ResultSet, Failure> {
        let (columns, connection) = self.query(&table.catalog_query()).await?;
        if columns.is_empty() {
            return Err("the table does not exist, or the account lacks the SELECT privilege for it".into());
        }

        let end = connection.binlog_position().await?;
        self.lookahead.begin(table, end);
        while let Some(start) = self.lookahead.next_dump() {
            let dump = BinlogDump { non_blocking: true, register: false, ..BinlogDump::with_random_id(start) };
            let mut events = connect(self.options).await?.dump(dump).await?;
            while let Some(event) = events.next().await? {
                self.lookahead.read(&event)?;
                add(&mut self.read_ahead, event.len() as u64);
                if self.read_ahead > limit {
                    return Err("they are too far from the end of the binlog to rule out a later ALTER TABLE".into());
                }
            }
        }
        Ok(columns)
    }

    async fn query(&mut self, sql: &str) -> Result<(ResultSet, &mut Connection), millstream_wire::Error> {
        // The server may have closed an idle connection.
        if let Some(mut connection) = self.connection.take()
            && let Ok(columns) = connection.query_all(sql).await
        {
            return Ok((columns, self.connection.insert(connection)));
        }

        let connection = self.connection.insert(connect(self.options).await?);
        Ok((connection.query_all(sql).await?, connection))
    }
}
