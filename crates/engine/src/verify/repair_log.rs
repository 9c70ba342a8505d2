//! The file with the old and the new row of each repair.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write};
use std::path::Path;

use serde_json::Value;
use tokio::sync::Mutex;

use crate::verify::files::{self, REPAIRS};

/// A line that is added while the file is replaced would be lost.
static WRITING: Mutex<()> = Mutex::const_new(());

pub(super) async fn append(dir: &Path, lines: &str) -> io::Result<()> {
    let _writing = WRITING.lock().await;
    files::append(dir, REPAIRS, lines)
}

/// Counts the entries that `is_selected` accepts, and with `removes` takes them out of the file.
pub(super) async fn select(
    dir: &Path,
    removes: bool,
    is_selected: impl Fn(&Value) -> bool + Send + 'static,
) -> io::Result<u64> {
    let dir = dir.to_owned();
    let writing = WRITING.lock().await;
    let work = move || {
        let _writing = writing;
        let file = match File::open(files::path(&dir, REPAIRS)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(0),
            file => BufReader::new(file?),
        };

        let mut count = 0_u64;
        let copy_others = |out: &mut dyn Write| {
            for line in file.split(b'\n') {
                let line = line?;
                match serde_json::from_slice(&line) {
                    Ok(entry) if is_selected(&entry) => count = count.saturating_add(1),
                    Ok(_) => out.write_all(&[&line[..], b"\n"].concat())?,
                    // A crash has cut this line short, before its repair began. It may have any row.
                    Err(_) => {}
                }
            }
            out.flush()
        };

        if removes {
            files::replace_with(&dir, REPAIRS, |new| copy_others(&mut BufWriter::new(new)))?;
        } else {
            copy_others(&mut io::sink())?;
        }
        Ok(count)
    };
    tokio::task::spawn_blocking(work).await?
}
