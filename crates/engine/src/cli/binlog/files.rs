//! Reads binlog files and standard input, in binlog order.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use millstream_binlog::reader::Table;
use millstream_binlog::{BinlogFile, DecoderOptions};
use tokio::runtime::Runtime;

use crate::cli::binlog::catalog::{Catalog, Need};
use crate::cli::binlog::error::Error;
use crate::cli::binlog::filter::Offset;
use crate::cli::binlog::stats::{Summary, add};
use crate::cli::binlog::walk::{Flow, MAX_EVENT, Walk};
use crate::cli::binlog::{Options, Place};

/// A file or stream that contains a binlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    /// Standard input.
    Stdin,
    /// A binlog or relay log file.
    File(PathBuf),
}

impl Input {
    fn name(&self) -> String {
        match self {
            Self::Stdin => "stdin".to_owned(),
            Self::File(path) => path.to_string_lossy().into_owned(),
        }
    }

    /// Converts command-line arguments to inputs. `-` is standard input, and an index file (`binlog.index`) stands for
    /// the files that it lists. Files with the same base name are read once each, in numeric order.
    ///
    /// # Errors
    /// Fails if an index file cannot be read, or if `-` is given twice.
    pub(crate) fn expand(typed: &[PathBuf]) -> Result<Vec<Self>, Error> {
        let mut inputs = Vec::new();
        for path in typed {
            if path.as_os_str() == "-" {
                if inputs.contains(&Self::Stdin) {
                    return Err(Error::Usage("standard input can be read only once".to_owned()));
                }
                inputs.push(Self::Stdin);
            } else if path.extension() == Some(OsStr::new("index")) {
                for file in listed(path)? {
                    push_once(&mut inputs, &file);
                }
            } else {
                push_once(&mut inputs, path);
            }
        }
        let logs: Option<Vec<_>> = inputs.iter().map(numbered).collect();
        if let Some(logs) = logs
            && logs.iter().all(|(stem, _)| Some(stem) == logs.first().map(|(stem, _)| stem))
        {
            inputs.sort_by_key(|input| numbered(input).map(|(_, number)| number));
        }
        Ok(inputs)
    }
}

fn push_once(inputs: &mut Vec<Input>, path: &Path) {
    // Remove the leading `./` of index entries.
    let input = Input::File(path.components().collect());
    if !inputs.contains(&input) {
        inputs.push(input);
    }
}

/// The files listed in an index. If they are not at the listed paths, they are looked up next to the index.
fn listed(index: &Path) -> Result<Vec<PathBuf>, Error> {
    let text = fs::read_to_string(index)
        .map_err(|source| Error::Open { file: index.to_string_lossy().into_owned(), source })?;
    let folder = index.parent().unwrap_or_else(|| Path::new(""));
    let files = text.lines().filter(|line| !line.is_empty()).map(|line| {
        let file = folder.join(line);
        match file.file_name() {
            Some(name) if !file.exists() => folder.join(name),
            _ => file,
        }
    });
    Ok(files.collect())
}

/// `binlog.000042` as its stem and number.
fn numbered(input: &Input) -> Option<(String, u64)> {
    let Input::File(path) = input else { return None };
    let (stem, number) = path.file_name()?.to_str()?.rsplit_once('.')?;
    Some((stem.to_owned(), number.parse().ok()?))
}

/// Returns the byte position in `offset` if it applies to `input`. An offset without a file name applies only if
/// `is_default` is set.
fn applies(offset: Option<&Offset>, input: &Input, is_default: bool) -> Option<u64> {
    let offset = offset?;
    let meant = match (&offset.file, input) {
        (None, _) => is_default,
        (Some(name), Input::File(path)) => path.file_name() == Some(OsStr::new(name)),
        (Some(_), Input::Stdin) => false,
    };
    meant.then_some(offset.pos)
}

pub(crate) fn read<W: Write>(
    options: &Options,
    walk: &mut Walk<'_, W>,
    runtime: &Runtime,
    mut catalog: Option<&mut Catalog<'_>>,
) -> Result<(), Error> {
    for offset in [&options.start_pos, &options.stop_pos].into_iter().flatten() {
        if !options.inputs.iter().any(|input| applies(Some(offset), input, offset.file.is_none()).is_some()) {
            let file = offset.file.as_deref().unwrap_or_default();
            return Err(Error::Usage(format!(
                "the position names the file {file}, which is not among the input files"
            )));
        }
    }
    let named = |offset: &Option<Offset>| {
        let meant = |input: &Input| applies(offset.as_ref(), input, false).is_some();
        options.inputs.iter().position(meant)
    };
    let first = named(&options.start_pos).unwrap_or(0);
    let last = named(&options.stop_pos).unwrap_or_else(|| options.inputs.len().saturating_sub(1));
    for (i, input) in options.inputs.iter().enumerate().take(last.saturating_add(1)).skip(first) {
        let start = if i == first { options.start_pos.as_ref().map(|o| o.pos) } else { None };
        let stop = if i == last { options.stop_pos.as_ref().map(|o| o.pos) } else { None };
        let name = input.name();
        let next = match input {
            Input::Stdin => file(io::stdin().lock(), &name, (start, stop), walk, runtime, catalog.as_deref_mut())?,
            Input::File(path) => {
                let opened = File::open(path).map_err(|source| Error::Open { file: name.clone(), source })?;
                file(opened, &name, (start, stop), walk, runtime, catalog.as_deref_mut())?
            }
        };
        if let (Some(next), Some(Input::File(following)), true) =
            (next, options.inputs.get(i.saturating_add(1)), i < last)
            && following.file_name().and_then(OsStr::to_str).is_some_and(|name| name != next)
        {
            let following = following.to_string_lossy();
            let gap = format!("{name} continues in {next}, but the next file read was {following}");
            if walk.script.is_some() {
                return Err(Error::Inexact(gap));
            }
            walk.summary.notes.push(gap);
        }
    }
    Ok(())
}

/// Reads one file. Returns the next file's name from its ROTATE event.
fn file<W: Write>(
    input: impl Read,
    name: &str,
    (start, stop): (Option<u64>, Option<u64>),
    walk: &mut Walk<'_, W>,
    runtime: &Runtime,
    mut catalog: Option<&mut Catalog<'_>>,
) -> Result<Option<String>, Error> {
    let failed = |offset, event, source| Error::Event { file: name.to_owned(), offset, event, inner: false, source };
    let mut file = BinlogFile::new(input, MAX_EVENT).map_err(|e| failed(0, None, e))?;
    let own_name = name.rsplit('/').next().unwrap_or(name);
    let first = file.offset();
    let mut reader = walk.begin(own_name, DecoderOptions::default());
    add(&mut walk.summary.read.bytes, file.offset());
    loop {
        let offset = file.offset();
        if stop.is_some_and(|stop| offset >= stop) {
            break;
        }
        let Some(raw) = file.next().map_err(|e| failed(offset, None, e))? else { break };
        let bytes = raw.bytes.len() as u64;
        let end = offset.saturating_add(bytes);
        let is_shown = start.is_none_or(|start| offset >= start);
        if let Some(start) = start.filter(|start| !is_shown && *start < end) {
            return Err(Error::Usage(format!(
                "{name}: no event begins at {start}; the nearest events begin at {offset} and {end}"
            )));
        }
        let place = Place { file: name, offset, end, bytes, inner: false };
        if let Some(catalog) = &mut catalog
            && offset == first
        {
            catalog.begin_file(own_name, raw.bytes);
        }

        let mut look_up = |table: &mut Table, need: Need, summary: &mut Summary| {
            if let Some(catalog) = catalog.as_mut().filter(|catalog| catalog.is_due(table, need)) {
                runtime.block_on(Box::pin(catalog.describe(table, summary)));
            }
            Flow::Next
        };
        if walk.raw(&mut reader, raw.bytes, place, is_shown, &mut look_up)? == Flow::Stop {
            break;
        }
    }
    Ok(walk.next_file.take())
}
