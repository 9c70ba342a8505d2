//! Implements `millstream status`, which prints the status once or refreshes it with `--watch`.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;

use crate::checkpoint::{Backend, MetadataKey, Store};
use crate::cli::control::{Holder, copy, hold, stored};
use crate::cli::file::{self, default_file};
use crate::cli::{FAILED, Failure, NEEDS_A_PERSON, ignore_closed};
use crate::config::{Config, Locator, Shaping};
use crate::control::protocol::{Reply, Request};
use crate::control::stored_tables;
use crate::status::gaps::Gap;
use crate::status::{Disk, Health, Overview, Ownership, Problem, Screen, Time, View};

const PAUSE: Duration = Duration::from_secs(2);
/// How long `--exit-code` waits for the first watermarks of a process that has just started.
const FIRST_PROOF: Duration = Duration::from_secs(3);

/// The arguments of `millstream status`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  millstream status --watch 'shop.order*'
  millstream status --exit-code > /dev/null || echo unhealthy")]
pub(super) struct StatusArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub(super) config: PathBuf,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// Refresh every two seconds until you press Ctrl-C. The output is shortened to fit the terminal
    #[arg(long)]
    watch: bool,
    /// Exit with 0 if all targets are proven to be current, 1 if they are not, and 3 if a table needs manual action
    #[arg(long, conflicts_with = "watch")]
    exit_code: bool,
    /// List only these tables (names or patterns). The summary and the problems still cover all tables
    #[arg(value_name = "DB.TABLE", conflicts_with = "json")]
    tables: Vec<String>,
}

pub(super) fn show(args: &StatusArgs) -> Result<(), Failure> {
    let pipeline = file::locate(&args.config)?;
    if args.watch {
        return watch(&pipeline, args);
    }
    let mut overview = read(&pipeline, args).map_err(Failure::refused)?;
    let began = Instant::now();
    while args.exit_code && overview.unproven && began.elapsed() < FIRST_PROOF {
        std::thread::sleep(Duration::from_millis(200));
        overview = read(&pipeline, args).map_err(Failure::refused)?;
    }
    let text = render(&overview, args, None)?;
    ignore_closed(write!(io::stdout().lock(), "{text}")).map_err(|e| Failure::new(FAILED, &e))?;
    if !overview.running && overview.ownership.owner.is_some() && pipeline.is_missing_here() {
        writeln!(io::stderr(), "note: state.dir is relative, so a process in another directory is not found").ok();
    }
    let (code, message) = match overview.health() {
        Health::NotReplicating if args.exit_code => (FAILED, "the pipeline is not replicating, or a table is delayed"),
        Health::NeedsAction if args.exit_code => (NEEDS_A_PERSON, "a problem in this status needs a person"),
        _ => return Ok(()),
    };
    Err(Failure { code, message: message.to_owned(), causes: Vec::new() })
}

fn read(pipeline: &Locator, args: &StatusArgs) -> Result<Overview, String> {
    let mut overview = overview(pipeline)?;
    if !overview.running {
        overview.detail.warnings.extend(file::mistakes(&args.config));
    }
    Ok(overview)
}

/// The status from the running process, or else from the stored state.
pub(super) fn overview(pipeline: &Locator) -> Result<Overview, String> {
    match hold(pipeline, &Request::Overview)? {
        Holder::Engine(Reply::Overview(overview)) => Ok(*overview),
        Holder::Engine(other) => Err(other.into_error()),
        Holder::Nobody(store) => {
            let mut overview = stored_overview(pipeline, &store, Ownership::default())?;
            // If the verification state is unreadable, no table counts as verified.
            let state = crate::verify::state::State::read(&pipeline.state_dir).unwrap_or_default();
            overview.detail.note_verification(state.results());
            Ok(overview)
        }
        Holder::Remote(head) => {
            let (store, ownership) = copy(&head)?;
            stored_overview(pipeline, &store, ownership)
        }
    }
}

fn stored_overview(pipeline: &Locator, store: &Store<impl Backend>, ownership: Ownership) -> Result<Overview, String> {
    let mut detail = stored_tables(store, &stored(pipeline, store)?).map_err(|e| e.to_string())?;
    detail.gaps.extend(store.metadata::<Gap>(MetadataKey::SourceGap).unwrap_or_default());
    if !pipeline.log_values {
        detail.hide_keys();
    }

    let clean_stop: Option<Option<Time>> = store.metadata(MetadataKey::CleanStop).unwrap_or_default();
    let unknown = (clean_stop == Some(None) && ownership.owner.is_none()).then(Problem::unknown_end);
    let stop = store.metadata(MetadataKey::LastStop).unwrap_or_default().or(unknown);
    Ok(Overview {
        pipeline: pipeline.name.clone(),
        clean_stop: if stop.is_none() { clean_stop.flatten() } else { None },
        stop,
        weak_hash_key: weak_hash_key(pipeline, store),
        source_host: store.metadata(MetadataKey::SourceHost).unwrap_or_default(),
        events: store.metadata(MetadataKey::Events).unwrap_or_default().unwrap_or_default(),
        disk: Disk::of(&pipeline.state_dir),
        ownership,
        detail,
        ..Overview::default()
    })
}

/// What the last start has found. If it has recorded nothing, the file is used, provided that it has the same key.
fn weak_hash_key(pipeline: &Locator, store: &Store<impl Backend>) -> Option<String> {
    if let Ok(Some(recorded)) = store.metadata(MetadataKey::HashKeyWeakness) {
        return recorded;
    }

    let in_use = store.shaping(&Shaping::default()).ok()?.settings.hash_key?;
    let config = Config::load(&pipeline.file).ok()?;
    if config.shaping().hash_key == Some(in_use) { config.hash_key_weakness() } else { None }
}

/// Prints the status repeatedly until standard output is closed, even if the pipeline stops or restarts.
fn watch(pipeline: &Locator, args: &StatusArgs) -> Result<(), Failure> {
    loop {
        let screen = if args.json { None } else { screen() };
        let text = match read(pipeline, args) {
            Ok(overview) => render(&overview, args, screen)?,
            Err(problem) if args.json => format!("{}\n", serde_json::json!({ "error": problem })),
            Err(problem) => {
                let mut text = Vec::new();
                Failure::refused(problem).write_to(&mut text).map_err(|e| Failure::new(FAILED, &e))?;
                String::from_utf8_lossy(&text).into_owned()
            }
        };
        let written = write!(io::stdout().lock(), "{}{text}", if screen.is_some() { "\x1b[H\x1b[2J" } else { "" });
        if written.is_err() {
            return ignore_closed(written).map_err(|e| Failure::new(FAILED, &e));
        }
        std::thread::sleep(PAUSE);
    }
}

fn render(overview: &Overview, args: &StatusArgs, screen: Option<Screen>) -> Result<String, Failure> {
    if args.json {
        return overview.json().map(|json| json + "\n").map_err(|e| Failure::new(FAILED, &e));
    }
    Ok(overview.text(Time::now(), View { file: file::name().as_deref(), tables: &args.tables, screen }))
}

/// The size of the terminal, without the line of the cursor. `None` if standard output is not a terminal.
fn screen() -> Option<Screen> {
    let size = rustix::termios::tcgetwinsize(io::stdout()).ok()?;
    // A serial line or a new pseudo-terminal reports 0.
    let or = |n: u16, default| if n == 0 { default } else { usize::from(n) };
    Some(Screen { columns: or(size.ws_col, 80), rows: or(size.ws_row, 24).saturating_sub(1) })
}
