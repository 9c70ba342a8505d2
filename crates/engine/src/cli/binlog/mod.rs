//! Implements `millstream binlog`, which prints, filters or counts events from binlog files, standard input or a
//! server. With [`Format::None`] and statistics it is a benchmark of the decoder: it still verifies every checksum and
//! visits every value.
//!
//! No event is dropped silently. Each one is shown, hidden by a filter, skipped by a named rule that the statistics
//! list, or reported as an error with its file and offset.

mod args;
mod catalog;
mod error;
mod files;
mod filter;
mod json;
mod live;
mod mentions;
mod readings;
mod role;
mod script;
mod stats;
mod text;
mod waiter;
mod walk;
mod when;

use std::io::{self, Write};
use std::time::Instant;

use millstream_binlog::EventType;
use millstream_wire::ConnectOptions;

pub(crate) use args::BinlogArgs;
pub(crate) use error::Error;
pub(crate) use files::Input;
pub(crate) use filter::{Filter, GtidFilter, Offset, TableFilter, TypeFilter};
pub(crate) use live::{Live, LiveStart};
pub(crate) use stats::Summary;
pub(crate) use when::When;

use crate::cli::{FAILED, Failure, REFUSED, ignore_closed};
use catalog::Catalog;
use script::{Direction, Script};
use walk::Walk;

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// One line of text per event and per row.
    #[default]
    Text,
    /// One JSON object per line, for each row change and each other event.
    Json,
    /// SQL that makes the committed row changes again.
    Sql,
    /// SQL that reverses them.
    Undo,
    /// Read every event, but do not print it.
    None,
}

impl Format {
    const fn direction(self) -> Option<Direction> {
        match self {
            Self::Sql => Some(Direction::Replay),
            Self::Undo => Some(Direction::Undo),
            Self::Text | Self::Json | Self::None => None,
        }
    }
}

/// What to read, and which events to show.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    /// The inputs, in the order in which they are read.
    pub(crate) inputs: Vec<Input>,
    /// A server to read from instead of `inputs`.
    pub(crate) live: Option<Live>,
    /// The server that describes the tables: that of `live`, or that of `--names-from`.
    pub(crate) catalog: Option<ConnectOptions>,
    /// Whether its tables are as in the binlog, without proof.
    pub(crate) trusts_names: bool,
    /// Whether statements that annotate rows keep their literals.
    pub(crate) shows_values: bool,
    /// Selects the events to show.
    pub(crate) filter: Filter,
    /// The output format.
    pub(crate) format: Format,
    /// Whether to print statistics at the end.
    pub(crate) stats: bool,
    /// Events before this offset are not shown.
    pub(crate) start_pos: Option<Offset>,
    /// Reading stops before this offset.
    pub(crate) stop_pos: Option<Offset>,
}

/// The location of an event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place<'a> {
    /// The file's path from the command line, or its name on the server.
    file: &'a str,
    offset: u64,
    end: u64,
    /// The event's size; its uncompressed size if it is inside a compressed transaction.
    bytes: u64,
    /// Whether the event is inside a compressed transaction.
    inner: bool,
}

impl<'a> Place<'a> {
    fn error(&self, event: Option<EventType>, source: millstream_binlog::Error) -> Error {
        Error::Event { file: self.file.to_owned(), offset: self.offset, event, inner: self.inner, source }
    }

    /// The file without its folder.
    fn name(&self) -> &'a str {
        self.file.rsplit('/').next().unwrap_or(self.file)
    }
}

pub(super) fn binlog(args: &BinlogArgs) -> Result<(), Failure> {
    let told = |e: &Error| Failure::new(if e.is_usage() { REFUSED } else { FAILED }, e);
    let options = args.options().map_err(|e| told(&e))?;
    let mut out = io::BufWriter::with_capacity(256 << 10, io::stdout().lock());
    let (summary, result) = run(&options, &mut out);
    for note in &summary.notes {
        // A failure to write to stderr cannot be reported.
        let _unwritten = writeln!(io::stderr().lock(), "note: {note}");
    }
    match result {
        Err(e) if !e.is_broken_pipe() => {
            // Flush the events that were printed before the error.
            ignore_closed(out.flush()).map_err(|e| Failure::new(FAILED, &e))?;
            Err(told(&e))
        }
        _ => Ok(()),
    }
}

/// Reads the input and writes the selected events to `out`, followed by the statistics if requested. After an error,
/// the events that were read before it are still written and counted.
///
/// # Errors
/// The second value says why the input could not be read to its end.
fn run(options: &Options, out: &mut impl Write) -> (Summary, Result<(), Error>) {
    #[allow(clippy::disallowed_methods, reason = "the speed of reading is what the statistics show")]
    let start = Instant::now();
    let mut walk = Walk::new(options, out);
    let mut result = read(options, &mut walk);
    let mut summary = walk.summary;
    summary.elapsed = start.elapsed();
    if !result.as_ref().is_err_and(|e| e.is_broken_pipe() || e.is_usage()) {
        let written = if options.stats { summary.write_to(options.format, out) } else { Ok(()) };
        let written = written.and_then(|()| out.flush());
        result = result.and_then(|()| Ok(written?));
    }
    (summary, result)
}

fn read<W: Write>(options: &Options, walk: &mut Walk<'_, W>) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _context = runtime.enter();
    let mut catalog = options.catalog.as_ref().map(|server| Catalog::new(server, options.trusts_names));
    let script = options.format.direction().map(|direction| Script::new(direction, catalog.is_some()));
    walk.script = script.transpose()?;

    match options.live.as_ref().zip(catalog.as_mut()) {
        Some((live, catalog)) => live::read(live, options, walk, &runtime, catalog)?,
        None => files::read(options, walk, &runtime, catalog.as_mut())?,
    }

    let Some(script) = walk.script.take() else { return Ok(()) };
    if let Some(server) = &options.catalog {
        runtime.block_on(Box::pin(script.check(server)))?;
    }
    script.print(walk.out, &mut walk.summary.notes)
}

#[cfg(test)]
mod tests;
