//! Turns raw events into rows, statements and transaction boundaries, without I/O.
//!
//! # Transactions
//!
//! The reader buffers no rows, so a transaction of any size can be read. This means that rows arrive before their
//! [`Outcome`] is known. If you need only committed rows, keep them until [`Item::End`], and handle
//! [`Item::RollbackTo`] and the XA outcomes.
//!
//! # Resuming
//!
//! Store the [`ResumePoint`] of each [`Item::End`] and [`Item::Progress`]. After an error or a lost connection, discard
//! your uncommitted and prepared rows, and create a new dump and a new reader from the stored point.
//!
//! No row is skipped that way, but whole transactions can repeat. Recognize them by their GTID or position:
//!
//! * While an XA transaction with changes is prepared and undecided, the resume point stays before it.
//! * If a dump cannot start at a transaction's end, the position advances with the next transaction, heartbeat or file.
//!   This happens beyond 4 GiB, and for non-transactional tables on MariaDB 11.4 and later.
//!
//! Do not skip a repeated [`Outcome::XaPrepare`]: keep its rows again, because its commit may still be new to you.
//!
//! An XA transaction that is decided with `sql_log_bin=0` stays undecided for the reader. To get past it, start a new
//! reader from a later point, at which `XA RECOVER` was empty.
//!
//! # Table descriptions
//!
//! The reader keeps what you pass to [`Table::set_catalog`], also across binlog files, until the table's logged
//! definition differs, or until a statement creates, drops or renames the table, or may alter its columns
//! ([`Query::table_changes`](crate::event::Query::table_changes)). A statement that is not understood counts as changing
//! every table whose name it contains.
//!
//! To keep it across a restart, store the [`Descriptions`] that come with a resume point, and pass them to
//! [`BinlogReader::restore_descriptions`]. A backlog then keeps its column names although its table has been altered
//! since. Store both atomically if you can, and otherwise the descriptions first. Discard them if you resume elsewhere.
//!
//! * Only tables whose rows the reader has seen since their last change are described. The others must be looked up,
//!   and the catalog may already be ahead of their rows. A [`Lookahead`] detects that.
//! * A change with `sql_log_bin=0` goes unnoticed if the logged definition stays the same, as it does for a renamed
//!   column. After one, start a new reader without the stored descriptions.
//!
//! # Memory
//!
//! The reader holds one decompressed event, up to 10,000 tables with their descriptions, and a resume point for each of
//! up to 65,536 undecided XA transactions.

mod bounded;
mod changes;
mod control;
mod ddl;
mod description;
mod field;
mod history;
mod item;
mod lookahead;
mod progress;
mod resume;
mod state;
mod table;

pub use bounded::{BoundedDump, DumpEnd};
pub use changes::{Change, Changes, TableRows};
pub use control::{Outcome, Xid};
pub use field::{Field, Image};
pub use history::Descriptions;
pub use item::{Entry, Item};
pub use lookahead::Lookahead;
pub use resume::ResumePoint;
pub use table::Table;

pub use crate::table::Missing;

use bytes::Bytes;

use crate::decoder::{DecoderOptions, EventDecoder};
use crate::error::Error;
use crate::event::{Event, EventBody, Inflater, PayloadPlace, PayloadReader};
use crate::header::{EventHeader, EventType};
use description::Description;
use state::State;

/// Options for a [`BinlogReader`]. Start with the default, then change fields as needed.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct ReaderOptions {
    /// How events are decoded. The maximum event size also applies after decompression.
    pub decoder: DecoderOptions,
    /// Lets a tool that inspects binlogs continue after an error, or drop [`Items`] early. The resume point no longer
    /// advances after that.
    pub allow_gaps: bool,
}

/// Reads the events of a stream, or of consecutive files. See the [module](self) for its guarantees.
#[derive(Debug)]
pub struct BinlogReader {
    decoder: EventDecoder,
    payloads: PayloadReader,
    inflater: Inflater,
    state: State,
    allow_gaps: bool,
    has_format: bool,
    /// Whether the last event has failed or has unread items.
    is_unfinished: bool,
}

impl BinlogReader {
    /// Creates a reader for a dump that starts at `start`. For a file, pass a position with its name and offset 4.
    /// Further files must follow in the order of their numbers, without a gap.
    #[must_use]
    pub fn new(start: impl Into<ResumePoint>) -> Self {
        Self::with_options(start, ReaderOptions::default())
    }

    /// Like [`new`](Self::new), with options.
    #[must_use]
    pub fn with_options(start: impl Into<ResumePoint>, options: ReaderOptions) -> Self {
        Self {
            decoder: EventDecoder::new(options.decoder),
            payloads: PayloadReader::new(options.decoder.max_event, u64::MAX),
            inflater: Inflater::new(options.decoder.max_event),
            state: State::new(start.into()),
            allow_gaps: options.allow_gaps,
            has_format: false,
            is_unfinished: false,
        }
    }

    /// Adds the [`Descriptions`] that were stored with this reader's start. Their tables then need no catalog lookup.
    ///
    /// # Errors
    /// Fails if the text is malformed, or if the reader has already begun a binlog file. Nothing is added then.
    pub fn restore_descriptions(&mut self, text: &str) -> Result<(), Error> {
        if self.has_format {
            return Err(Error::other("restore the table descriptions before you read the first event".into()));
        }
        let Some(descriptions) = text.lines().map(Description::parse).collect::<Option<Vec<_>>>() else {
            return Err(Error::other("the stored table descriptions are malformed; delete them".into()));
        };

        for (description, after) in descriptions {
            self.state.tables.history.restore(description, after, self.state.progress.resume_point());
        }
        Ok(())
    }

    /// From where to continue after the items that were returned so far.
    #[must_use]
    pub fn resume_point(&self) -> &ResumePoint {
        self.state.progress.resume_point()
    }

    /// Decodes one raw event and verifies its checksum. Read all of its items before you pass the next event.
    ///
    /// # Errors
    /// Fails if the event is corrupt or unsupported, if no format description precedes it, or if the previous event
    /// has failed or has unread items.
    pub fn read<'a>(&'a mut self, raw: &'a [u8]) -> Result<Items<'a>, Error> {
        if core::mem::replace(&mut self.is_unfinished, true) {
            if !self.allow_gaps {
                return Err(self.unfinished());
            }
            self.state.progress.freeze();
            self.state.outdate_descriptions();
        }

        if !self.has_format && EventHeader::of(raw).is_some_and(|header| needs_format(&header)) {
            return Err(Error::invalid(
                "the binlog does not begin with a FORMAT_DESCRIPTION event, so its format is unknown; read the original \
                 file from its start"
                    .into(),
            ));
        }

        let event = self.decoder.decode(raw)?;
        self.has_format |= matches!(event.body, EventBody::FormatDescription(_));
        self.state.arrive(&event);
        Ok(Items { reader: self, event, stage: Stage::Event, inner: Bytes::new() })
    }

    #[cold]
    fn unfinished(&self) -> Error {
        Error::other(format!(
            "an earlier event has failed or has unread items, so rows could be lost; start a new reader at {}",
            self.resume_point()
        ))
    }
}

fn needs_format(header: &EventHeader) -> bool {
    match header.event_type {
        EventType::FORMAT_DESCRIPTION | EventType::START_V3 => false,
        EventType::ROTATE => !header.is_artificial(),
        _ => true,
    }
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Event,
    /// The event has been reported. In a compressed transaction, this is the place of the next inner event.
    Inner(Option<PayloadPlace>),
    Failed,
}

/// A cursor over the items of one raw event. A compressed transaction has many.
#[derive(Debug)]
#[must_use = "call `next` until it returns `None`"]
pub struct Items<'a> {
    reader: &'a mut BinlogReader,
    event: Event<'a>,
    stage: Stage,
    inner: Bytes,
}

impl Items<'_> {
    /// Returns the next item, or `None` after the last one.
    ///
    /// # Errors
    /// Fails if compressed data cannot be read, if rows have no table map, or if a limit is exceeded. It also fails if
    /// the server reports lost changes ([`Error::is_incident`]); to accept that loss, call it again.
    #[allow(clippy::should_implement_trait, reason = "lends buffers, which Iterator cannot")]
    pub fn next(&mut self) -> Result<Option<Item<'_>>, Error> {
        match self.next_entry()? {
            Some(Entry { item: Item::Incident { message }, event: Some(event), .. }) => {
                Err(Error::incident(event.header.log_pos, message))
            }
            entry => Ok(entry.map(|entry| entry.item)),
        }
    }

    /// Like [`next`](Self::next), but also returns the event, for its timestamp and other details.
    ///
    /// **Handle [`Item::Incident`].** Lost changes are not an error here, so that a tool can show the event.
    ///
    /// # Errors
    /// Same as `next`, except for an incident.
    pub fn next_entry(&mut self) -> Result<Option<Entry<'_>>, Error> {
        let reader = &mut *self.reader;
        reader.state.tables.record_description(reader.state.progress.version());

        let stage = core::mem::replace(&mut self.stage, Stage::Failed);
        if let Some(outcome) = reader.state.implied_end.take() {
            let item = reader.state.end(outcome)?;
            self.stage = stage;
            return Ok(Some(Entry { item, event: None, is_inner: false }));
        }
        let next = match (stage, &self.event.body) {
            (Stage::Failed, _) => return Err(reader.unfinished()),
            (Stage::Event, _) => Some((self.event, None)),
            (Stage::Inner(place), EventBody::TransactionPayload(payload)) if reader.is_unfinished => {
                // Release the previous event first, because it may be huge.
                self.inner = Bytes::new();
                let mut events = match place {
                    Some(place) => reader.payloads.resume(payload, place),
                    None => reader.payloads.open(payload)?,
                };
                match events.next_event()? {
                    Some(raw) => {
                        self.inner = raw;
                        Some((reader.decoder.decode_inner(&self.inner)?, Some(events.pause())))
                    }
                    None => None,
                }
            }
            (Stage::Inner(_), _) => None,
        };
        let Some((mut event, place)) = next else {
            self.stage = stage;
            reader.is_unfinished = false;
            return Ok(None);
        };
        let item = reader.state.item(&mut event, &mut reader.inflater)?;
        self.stage = Stage::Inner(place);
        Ok(Some(Entry { item, event: Some(event), is_inner: place.is_some() }))
    }
}
