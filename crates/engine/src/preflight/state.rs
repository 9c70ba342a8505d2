//! Inspects the state for `check`: whether it exists, which pipeline it belongs to, and whether a running process owns
//! it.

use std::path::Path;
use std::time::Duration;

use crate::checkpoint::remote::{Head, RACES};
use crate::checkpoint::{Backend as _, FileBackend, MemoryBackend, Store, StoreError};
use crate::config::remote::RemoteState;
use crate::config::{Config, Locator, text_file};
use crate::control::ask;
use crate::control::protocol::{Reply, Request};
use crate::name::QualifiedName;
use crate::preflight::description;
use crate::preflight::{Findings, files};
use crate::standby;
use crate::status::{Overview, TableState};

/// How often to try locking the state. Retries are needed because other commands hold the lock briefly, and a starting
/// process acquires it before opening its control socket.
const TRIES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(100);
const DESCRIPTION_LIMIT: u64 = 1 << 30;

/// Who holds the state's lock.
enum Holder {
    /// No process. The store is a copy, so that a run can start during the checks.
    Nobody(Store<MemoryBackend>),
    /// A running process, which has sent this copy of its state.
    Process(Store<MemoryBackend>),
    /// A process that has not sent its state, because it is still starting or the state is too large for a reply.
    /// Contains its status in the latter case, and the tables that its `exclude` rules name.
    Engine(Option<Box<Overview>>, Vec<String>),
}

/// Returns the findings from the stored state, and a copy of it if one is available.
pub(super) async fn inspect(config: &Config) -> (Findings, Option<Store<MemoryBackend>>) {
    if let Some(file) = &config.described_state {
        return described(config, file).unwrap_or_else(|why| {
            let problem = format!("{}: {why}. Create it with `millstream state describe`", file.display());
            (Findings { problems: vec![problem], running: true, ..Findings::default() }, None)
        });
    }
    if let Some(remote) = config.remote_state().cloned() {
        let config = config.clone();
        let looked = standby::blocking(move || in_store(&config, &remote)).await.and_then(|looked| Ok(looked?));
        return looked.unwrap_or_else(|e| {
            (Findings { problems: vec![e.to_string()], running: true, ..Findings::default() }, None)
        });
    }
    let dir = std::path::absolute(&config.state_dir).unwrap_or_else(|_| config.state_dir.clone());
    let asked = dir.clone();
    match tokio::task::spawn_blocking(move || holder(&asked)).await.unwrap_or_else(|e| Err(e.to_string())) {
        Ok(Holder::Nobody(store)) => (at_rest(config, &dir, &store), Some(store)),
        Ok(Holder::Process(store)) => {
            let mut found = Findings { running: true, ..Findings::of(config, &store) };
            found.problems.extend(
                store.read().ok().flatten().and_then(|state| other_pipeline_problem(config, &dir, &state.name)),
            );
            found.lines.push(in_use_line(&dir));
            (found, Some(store))
        }
        Ok(Holder::Engine(overview, seen)) => (Findings { seen, ..in_use(config, &dir, overview.as_deref()) }, None),
        Err(problem) => (Findings { problems: vec![problem], ..Findings::default() }, None),
    }
}

/// The pipeline counts as running, since it may have moved on after it was described.
fn described(config: &Config, file: &Path) -> Result<(Findings, Option<Store<MemoryBackend>>), String> {
    let text = text_file::read(file, DESCRIPTION_LIMIT).map_err(|e| format!("cannot be read: {e}"))?;
    let store =
        description::read(serde_json::from_str(&text).map_err(|e| e.to_string())?).map_err(|e| e.to_string())?;
    let state = store.read().ok().flatten().ok_or("it does not describe a state that this version can read")?;
    if state.name != config.name {
        return Err(format!(
            "it describes the pipeline {:?}, but the configured name is {:?}",
            state.name, config.name
        ));
    }

    let mut found = Findings { running: true, ..Findings::of(config, &store) };
    found.lines.push(format!("state    as {} describes it", file.display()));
    Ok((found, Some(store)))
}

fn in_store(config: &Config, remote: &RemoteState) -> Result<(Findings, Option<Store<MemoryBackend>>), StoreError> {
    let head = Head::open(remote)?;
    let warning = standby::check(&head)?;
    let seen = head.read(None)?;
    let (store, state) = standby::fits(config, &head, seen.as_ref())?;
    let owner = seen.filter(|seen| !seen.header.free).map(|seen| seen.header.writer.name);
    let mut found = Findings { running: owner.is_some(), ..Findings::of(config, &store) };
    found.warnings.extend(warning);
    found.problems.extend(files::state_directory(&std::path::absolute(&config.state_dir).unwrap_or_default()).err());
    let fate = match &owner {
        Some(owner) => format!("in use by {owner}; another process would wait as a standby"),
        None => if state.is_some() { "will be resumed" } else { "a new pipeline" }.to_owned(),
    };
    found.lines.push(format!("state    {} ({fate})", head.place));
    found.lines.push(format!(
        "         conditional writes verified in {RACES} concurrent tests; lease {}",
        humantime::format_duration(head.lease)
    ));
    Ok((found, Some(store)))
}

fn holder(dir: &Path) -> Result<Holder, String> {
    for _ in 0..TRIES {
        match copy(dir) {
            Err(StoreError::Locked { .. }) => match ask_process(dir)? {
                Some(holder) => return Ok(holder),
                None => std::thread::sleep(PAUSE),
            },
            copied => return copied.map(Holder::Nobody).map_err(|e| e.to_string()),
        }
    }
    Err(StoreError::Locked { path: dir.display().to_string() }.to_string())
}

/// Asks the process that holds the lock for its state. Returns `None` if it is not listening.
fn ask_process(dir: &Path) -> Result<Option<Holder>, String> {
    let overview = match ask(dir, &Request::State) {
        Ok(None) => return Ok(None),
        Ok(Some(Reply::State(values))) => {
            let mut copy = MemoryBackend::default();
            copy.write(&values).map_err(|e| e.to_string())?;
            return Ok(Some(Holder::Process(Store::new(copy))));
        }
        Ok(Some(_)) => None,
        // If only the size of the state is at fault, the status can still be read.
        Err(_) => match ask(dir, &Request::Overview)? {
            None => return Ok(None),
            Some(Reply::Overview(overview)) => Some(overview),
            Some(_) => None,
        },
    };
    Ok(Some(Holder::Engine(overview, protected_tables(dir))))
}

/// Asks the running process which tables its `exclude` rules name. Empty if it does not answer.
fn protected_tables(dir: &Path) -> Vec<String> {
    match ask(dir, &Request::Protected) {
        Ok(Some(Reply::Protected(tables))) => tables,
        _ => Vec::new(),
    }
}

fn copy(dir: &Path) -> Result<Store<MemoryBackend>, StoreError> {
    let mut copy = MemoryBackend::default();
    if FileBackend::exists(dir) {
        copy.write(&Vec::from_iter(FileBackend::open(dir)?.read()?))?;
    }
    Ok(Store::new(copy))
}

fn at_rest(config: &Config, dir: &Path, store: &Store<MemoryBackend>) -> Findings {
    let mut found = Findings::of(config, store);
    let usable = FileBackend::check_owner(dir).map_err(|e| e.to_string()).and_then(|()| files::state_directory(dir));
    found.problems.extend(usable.and_then(|()| Locator::from(config).require_own_state()).err());
    match store.read() {
        Ok(state) => {
            found.problems.extend(state.as_ref().and_then(|state| other_pipeline_problem(config, dir, &state.name)));
            found.problems.extend(files::output(config, state.as_ref()).err());
            let fate = if state.is_some() { "will be resumed" } else { "a new pipeline" };
            found.lines.push(format!("state    {} ({fate})", dir.display()));
        }
        Err(e) => found.problems.push(e.to_string()),
    }
    found
}

fn in_use(config: &Config, dir: &Path, overview: Option<&Overview>) -> Findings {
    let mut found = Findings { running: true, ..Findings::default() };
    let Some(overview) = overview else {
        found
            .warnings
            .push(format!("a millstream process is using {}, but did not report its pipeline name", dir.display()));
        return found;
    };

    found.problems.extend(other_pipeline_problem(config, dir, &overview.pipeline));
    found.lines.push(in_use_line(dir));

    let tables = &overview.detail.tables;
    let followed =
        tables.iter().filter(|t| t.reason.is_none() && !matches!(t.state, TableState::Adding | TableState::Refused));
    let names = followed.filter_map(|t| t.table.split_once('.')).map(|(d, t)| QualifiedName::new(d, t));
    found.known = (!tables.is_empty()).then(|| names.collect());
    found
}

fn in_use_line(dir: &Path) -> String {
    format!("state    {} (in use: this pipeline is running, so a second run cannot start)", dir.display())
}

fn other_pipeline_problem(config: &Config, dir: &Path, pipeline: &str) -> Option<String> {
    (pipeline != config.name).then(|| {
        format!(
            "the state in {} belongs to pipeline {pipeline:?}, but the configured name is {:?}: use another \
             state.dir, or restore the old name",
            dir.display(),
            config.name
        )
    })
}
