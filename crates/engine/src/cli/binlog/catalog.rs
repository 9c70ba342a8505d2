//! Asks a live server for the column names and other facts that its binlog lacks.

use std::collections::BTreeSet;

use millstream_binlog::reader::{Lookahead, Table};
use millstream_binlog::{EventHeader, EventType, Position};
use millstream_wire::{BinlogDump, BinlogStream, ConnectOptions, Connection, DumpStart, ResultSet};

use crate::cli::binlog::stats::{Summary, add};
use crate::cli::binlog::text::Escaped;
use crate::connect::connect;

/// How many more bytes than the command itself the lookahead may read. The rest of a binlog can be far larger than the
/// part that the user wants to see.
const MAX_AHEAD: u64 = 1 << 30;
/// The maximum number of notes about failed lookups.
const MAX_NOTES: usize = 10;

type Failure = Box<dyn std::error::Error>;

/// What the output needs from the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// The facts without which values cannot be shown.
    Values,
    /// Also which columns are generated, if that can be known.
    Generated,
    /// The command fails unless this lookup succeeds.
    Essential,
}

pub(crate) struct Catalog<'o> {
    options: &'o ConnectOptions,
    is_trusted: bool,
    /// The name and the first event of a local file, until the server is known to have the same.
    unproven: Option<(String, Option<EventHeader>)>,
    /// The tags of the tables whose lookup has failed.
    failed: BTreeSet<Option<usize>>,
    connection: Option<Connection>,
    lookahead: Lookahead,
    /// The bytes that the lookahead has read.
    read_ahead: u64,
}

impl<'o> Catalog<'o> {
    pub(crate) fn new(options: &'o ConnectOptions, is_trusted: bool) -> Self {
        Self {
            options,
            is_trusted,
            unproven: None,
            failed: BTreeSet::new(),
            connection: None,
            lookahead: Lookahead::default(),
            read_ahead: 0,
        }
    }

    /// Records that the following rows are from a local file.
    pub(crate) fn begin_file(&mut self, name: &str, first_event: &[u8]) {
        self.unproven = Some((name.to_owned(), EventHeader::of(first_event)));
    }

    pub(crate) fn is_due(&self, table: &Table, need: Need) -> bool {
        match need {
            Need::Values => table.needs_catalog(),
            Need::Generated => {
                table.needs_catalog() || table.is_generated(0).is_none() && !self.failed.contains(&table.tag)
            }
            Need::Essential => true,
        }
    }

    /// Describes the table. If that fails, its rows are shown as the binlog has them, with a note.
    pub(crate) async fn describe(&mut self, table: &mut Table, summary: &mut Summary) {
        let limit = summary.read.bytes.saturating_add(MAX_AHEAD);
        let failure: Failure = match self.look_up(table, limit).await {
            Ok(columns) => match self.set_catalog(table, &columns) {
                Ok(()) => return,
                Err(e) => e.into(),
            },
            Err(e) => {
                table.postpone_lookup();
                e
            }
        };

        self.failed.insert(table.tag);
        let note = format!("rows of {table} are shown without the catalog: {failure}");
        let note = Escaped(note.as_bytes()).to_string();
        if summary.notes.len() < MAX_NOTES && !summary.notes.contains(&note) {
            summary.notes.push(note);
        }
    }

    fn set_catalog(&self, table: &mut Table, columns: &ResultSet) -> Result<(), millstream_binlog::Error> {
        if self.is_trusted {
            table.set_catalog(columns.rows())
        } else {
            self.lookahead.set_catalog(table, columns.rows())
        }
    }

    /// Checks that the server has the local file, so that its later binlog tells of every change to the table.
    async fn prove_file(&mut self) -> Result<(), Failure> {
        let Some((name, first)) = &self.unproven else { return Ok(()) };
        let mut events = dump(self.options, Position::new(name.as_str(), 4).into()).await?;

        let on_server = loop {
            match events.next().await {
                Ok(Some(event)) if EventHeader::of(&event).is_some_and(|it| it.event_type == EventType::ROTATE) => {}
                Ok(event) => break event.and_then(|event| EventHeader::of(&event)),
                Err(e) if e.is_position_lost() => break None,
                Err(e) => return Err(e.into()),
            }
        };
        let origin = |header: &Option<EventHeader>| header.map(|it| (it.server_id, it.timestamp));
        if on_server.is_none() || origin(&on_server) != origin(first) {
            let advice = "If its tables are the same as then, add --trust-names";
            return Err(format!(
                "the server does not have the file {name}, and cannot rule out a later ALTER TABLE. {advice}"
            )
            .into());
        }

        self.unproven = None;
        Ok(())
    }

    async fn look_up(&mut self, table: &Table, limit: u64) -> Result<ResultSet, Failure> {
        let is_trusted = self.is_trusted;
        if !is_trusted {
            self.prove_file().await?;
        }

        let (columns, connection) = self.query(&table.catalog_query()).await?;
        if columns.is_empty() {
            return Err("the table does not exist, or the account lacks the SELECT privilege for it".into());
        }

        if is_trusted {
            return Ok(columns);
        }

        let end = connection.binlog_position().await?;
        self.lookahead.begin(table, end);
        while let Some(start) = self.lookahead.next_dump() {
            let mut events = dump(self.options, start).await?;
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

async fn dump(server: &ConnectOptions, start: DumpStart) -> Result<BinlogStream, millstream_wire::Error> {
    let dump = BinlogDump { non_blocking: true, register: false, ..BinlogDump::with_random_id(start) };
    connect(server).await?.dump(dump).await
}
