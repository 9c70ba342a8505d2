//! Implements `millstream status`, `set` and `resync`. They send a request to the running process. If there is none,
//! `status` and `resync` use the stored state.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use crate::checkpoint::remote::Head;
use crate::checkpoint::{Backend, FileBackend, MemoryBackend, MetadataKey, Store, StoreError, StoredState};
use crate::config::state_dir::SEAT;
use crate::config::{Config, Locator};
use crate::control::command::Answer;
pub(super) use crate::control::command::Command;
use crate::control::protocol::{Reply, Request, Resync, Speed, Status};
use crate::control::resync::Asking;
use crate::control::resync::Kind;
use crate::control::{exchange, full_status, store_request, stored_tables};
use crate::standby;
use crate::status::gaps::Gap;
use crate::status::{Disk, Overview, Ownership, Phase, Problem, Role, Time, View};
use crate::text::rounded;

/// One `NAME=N` of `millstream set`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "every setting must be sent")]
pub enum Setting {
    /// Rows per second, in total for all readers. 0 means no limit.
    RowsPerSecond(u64),
    /// The number of concurrent snapshot readers.
    Workers(usize),
}

impl FromStr for Setting {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let form = "must be rows_per_second=N (0 means no limit) or workers=N (1 to 64)";
        let (name, value) = text.split_once('=').ok_or(form)?;
        let number = value.trim().parse::<u32>().map_err(|_| form)?;
        match name.trim() {
            "rows_per_second" => Ok(Self::RowsPerSecond(u64::from(number))),
            "workers" if (1..=64).contains(&number) => {
                usize::try_from(number).map(Self::Workers).map_err(|_| form.to_owned())
            }
            _ => Err(form.to_owned()),
        }
    }
}

/// The retry count and delay for a process that holds the state but is not listening, because it is starting or
/// stopping.
const TRIES: u32 = 50;
const PAUSE: Duration = Duration::from_millis(100);

/// How a command reaches the pipeline's state, which depends on whether a local process has locked it.
pub(super) enum Holder<R> {
    /// A running process, with its reply.
    Engine(R),
    /// No pipeline is running, so this command has opened the state.
    Nobody(Box<Store<FileBackend>>),
    /// The state is in an object store, and no process runs on this host.
    Remote(Head),
}

/// The directory of the process to contact. If several run on this host, that of the active one.
pub(super) fn engine_dir(pipeline: &Locator) -> PathBuf {
    let seats: Vec<PathBuf> = standby::seats(&pipeline.state_dir).filter(|dir| dir.join(SEAT).exists()).collect();
    let works = |dir: &PathBuf| match exchange(dir, &Command::Overview) {
        Ok(Some(Answer::Overview(overview))) => Some(overview.ownership.role != Some(Role::Waiting)),
        _ => None,
    };
    let are_several = pipeline.remote.is_some() && seats.len() > 1;
    seats.into_iter().rev().filter(|_| are_several).max_by_key(works).unwrap_or_else(|| pipeline.state_dir.clone())
}

/// Downloads the state from the object store. Also returns which process holds its lease, if any.
pub(super) fn copy(head: &Head) -> Result<(Store<MemoryBackend>, Ownership), String> {
    let seen = head.read(None).map_err(|e| e.to_string())?;
    let seen = seen.ok_or_else(|| format!("there is no state in {}: {}", head.place, Locator::WHY_NO_STATE))?;
    let header = Some(&seen.header).filter(|header| !header.free);
    let ownership = Ownership {
        owner: header.map(|header| header.writer.name.clone()),
        silent_ms: header.map(|header| rounded(Time::now().since(Time(header.written_at)) * 1e3)),
        ..Ownership::default()
    };
    Ok((head.copy(Some(&seen)).map_err(|e| e.to_string())?, ownership))
}

/// Fails if a process on another host holds the lease on the state. The error names that process.
fn nobody_owns<R>(holder: &Holder<R>) -> Result<(), String> {
    let Holder::Remote(head) = holder else { return Ok(()) };
    copy(head)?.1.owner.map_or(Ok(()), |owner| {
        Err(format!("the pipeline is not running here. Its active process is {owner}; run the command on that host"))
    })
}

pub(super) fn hold<R: serde::de::DeserializeOwned>(
    pipeline: &Locator,
    request: &impl serde::Serialize,
) -> Result<Holder<R>, String> {
    let dir = &engine_dir(pipeline);
    for _ in 0..TRIES {
        if let Some(reply) = exchange(dir, request)? {
            return Ok(Holder::Engine(reply));
        }
        if let Some(remote) = &pipeline.remote {
            return Head::open(remote.as_ref().map_err(Clone::clone)?).map(Holder::Remote).map_err(|e| e.to_string());
        }
        if !FileBackend::exists(dir) {
            return Err(pipeline.no_state());
        }
        match FileBackend::open(dir) {
            Ok(backend) => return Ok(Holder::Nobody(Box::new(Store::new(backend)))),
            Err(StoreError::Locked { .. }) => std::thread::sleep(PAUSE),
            Err(e) => return Err(e.to_string()),
        }
    }
    Err(format!(
        "another millstream process has locked the state in {} and does not answer; try again later",
        dir.display()
    ))
}

pub(super) fn stored(pipeline: &Locator, store: &Store<impl Backend>) -> Result<StoredState, String> {
    let state = store.read().map_err(|e| e.to_string())?;
    let state = state.ok_or_else(|| format!("the state in {} is empty", pipeline.state_place()))?;
    if state.name == pipeline.name {
        return Ok(state);
    }
    Err(format!(
        "the state in {} belongs to pipeline \"{}\", but the configuration has name = \"{}\"",
        pipeline.state_place(),
        state.name,
        pipeline.name
    ))
}

pub(super) fn unexpected(reply: Reply) -> String {
    match reply {
        Reply::Error(problem) => problem,
        Reply::Done(text) => text,
        Reply::Status(_) => "the running process sent an unexpected reply".to_owned(),
    }
}

/// Returns the state of every table, from the running process or else from the stored state.
///
/// # Errors
/// Fails if the process does not answer, or if the state is missing, unreadable or belongs to another pipeline.
pub fn status(config: &Config) -> Result<Status, String> {
    table_states(&config.into())
}

fn table_states(pipeline: &Locator) -> Result<Status, String> {
    match hold(pipeline, &Request::Status)? {
        Holder::Engine(Reply::Status(status)) => Ok(*status),
        Holder::Engine(other) => Err(unexpected(other)),
        Holder::Remote(head) => {
            let (store, _) = copy(&head)?;
            full_status(&store, &stored(pipeline, &store)?).map_err(|e| e.to_string())
        }
        Holder::Nobody(store) => full_status(&*store, &stored(pipeline, &store)?).map_err(|e| e.to_string()),
    }
}

/// Like [`status`], but also reports the availability of the servers, the lag, and why the last run ended.
pub(super) fn overview(pipeline: &Locator) -> Result<Overview, String> {
    match hold(pipeline, &Command::Overview)? {
        Holder::Engine(Answer::Overview(overview)) => Ok(*overview),
        // The process runs an earlier release.
        Holder::Engine(_) => table_states(pipeline).map(overview_of),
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

    let clean_stop: Option<Option<Time>> = store.metadata(MetadataKey::CleanStop).unwrap_or_default();
    let unknown = (clean_stop == Some(None) && ownership.owner.is_none()).then(Problem::unknown_end);
    let stop = store.metadata(MetadataKey::LastStop).unwrap_or_default().or(unknown);
    Ok(Overview {
        pipeline: pipeline.name.clone(),
        clean_stop: clean_stop.flatten().filter(|_| stop.is_none()),
        stop,
        source_host: store.metadata(MetadataKey::SourceHost).unwrap_or_default(),
        events: store.metadata(MetadataKey::Events).unwrap_or_default().unwrap_or_default(),
        disk: Disk::of(&pipeline.state_dir),
        ownership,
        detail,
        ..Overview::default()
    })
}

fn overview_of(status: Status) -> Overview {
    let state = if status.running { Phase::Running } else { Phase::Stopped };
    Overview {
        pipeline: status.pipeline.clone(),
        running: status.running,
        state,
        detail: status.into(),
        ..Overview::default()
    }
}

/// Sends a command to the running process and returns its reply.
pub(super) fn tell_engine(pipeline: &Locator, command: &Command) -> Result<String, String> {
    match hold(pipeline, command)? {
        Holder::Engine(Reply::Done(text)) => Ok(text),
        Holder::Engine(other) => Err(unexpected(other)),
        other => nobody_owns(&other)
            .and_then(|()| Err("the pipeline is not running. Start it with `millstream run -c FILE`".to_owned())),
    }
}

/// Changes the snapshot speed of the running process, and returns its reply.
///
/// # Errors
/// Fails if the pipeline is not running, or if the process rejects the settings.
pub fn set(config: &Config, settings: &[Setting]) -> Result<String, String> {
    set_speed(&config.into(), settings)
}

pub(super) fn set_speed(pipeline: &Locator, settings: &[Setting]) -> Result<String, String> {
    let mut speed = Speed::default();
    for setting in settings {
        match setting {
            Setting::RowsPerSecond(rows) => speed.rows_per_second = Some(*rows),
            Setting::Workers(workers) => speed.workers = Some(*workers),
        }
    }
    match hold(pipeline, &Request::Set(speed))? {
        Holder::Engine(Reply::Done(text)) => Ok(text),
        Holder::Engine(other) => Err(unexpected(other)),
        other => {
            nobody_owns(&other)?;
            Err("the pipeline is not running. Set snapshot.rows_per_second and snapshot.workers in the \
                 configuration instead"
                .to_owned())
        }
    }
}

/// Requests a resync, which starts now or with the next run. Returns a description of what will happen.
///
/// # Errors
/// Says which table cannot be resynced, and why. No table is resynced in that case.
pub fn resync(config: &Config, resync: Resync) -> Result<String, String> {
    ask_for_resync(&config.into(), resync, Kind::Plain)
}

/// Fails if a process runs that would apply other layout settings than those in the file.
fn require_same_layout(pipeline: &Locator) -> Result<(), String> {
    match exchange(&engine_dir(pipeline), &Command::LayoutSettings)? {
        Some(Answer::Done(settings)) if settings != pipeline.layout_settings => {
            Err("the running process was started with other layout settings than the configuration file has now. \
                 Restart it, and run this command again"
                .to_owned())
        }
        _ => Ok(()),
    }
}

/// Like [`resync`], for any kind of resync.
pub(super) fn ask_for_resync(pipeline: &Locator, resync: Resync, kind: Kind) -> Result<String, String> {
    let asking = Asking { resync: &resync.clone(), kind, running: false };
    let holder = match kind {
        Kind::Quarantined => hold(pipeline, &Command::Recover(resync)),
        Kind::Rebuild => hold(pipeline, &Command::Rebuild(resync)),
        Kind::Layout => require_same_layout(pipeline).and_then(|()| hold(pipeline, &Command::Layout(resync))),
        Kind::Sweep => hold(pipeline, &Command::Sweep(resync)),
        Kind::Plain => hold(pipeline, &Request::Resync(resync)),
    };
    match holder? {
        Holder::Engine(Reply::Done(text)) => Ok(text),
        Holder::Engine(other) => Err(unexpected(other)),
        Holder::Remote(head) => {
            copy(&head)?;
            standby::borrow(&head, |lease| {
                let mut store = Store::new(lease);
                let state = stored(pipeline, &store)?;
                store_request(pipeline.is_doris, &mut store, &state, asking)
            })
        }
        Holder::Nobody(mut store) => {
            let state = stored(pipeline, &store)?;
            store_request(pipeline.is_doris, &mut *store, &state, asking)
        }
    }
}

/// Formats a status as plain text.
#[must_use]
pub fn text(status: &Status) -> String {
    overview_of(status.clone()).text(Time::now(), View::default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::protocol::{TableState, TableStatus};

    #[test]
    fn settings_are_a_name_and_a_number() {
        assert_eq!("rows_per_second=0".parse(), Ok(Setting::RowsPerSecond(0)));
        assert_eq!("workers=64".parse(), Ok(Setting::Workers(64)));
        for bad in ["workers=0", "workers=65", "workers", "rows_per_second=-1", "rows=1", "workers=x", ""] {
            assert!(bad.parse::<Setting>().unwrap_err().contains("rows_per_second=N"), "{bad}");
        }
    }

    #[test]
    fn a_status_names_every_table_with_its_state() {
        let table = |name: &str, state, ranges, reason: Option<&str>| TableStatus {
            table: name.to_owned(),
            state,
            targets: vec!["ods.t (upsert)".to_owned()],
            ranges,
            snapshot_rows: Some(7),
            reason: reason.map(str::to_owned),
        };
        let status = Status {
            pipeline: "shop".to_owned(),
            running: true,
            workers: Some(4),
            rows_per_second: Some(0),
            undecided: vec!["1:a:".to_owned()],
            tables: vec![
                table("shop.orders", TableState::Resync, [1, 2, 3], None),
                table("shop.t", TableState::Refused, [0, 0, 0], Some("it has no key")),
            ],
            ..Status::default()
        };
        let text = text(&status);
        for want in [
            "pipeline shop: running",
            "readers  4, rows per second: no limit",
            "prepared XA transaction 1:a:",
            "shop.orders  resync      -> ods.t (upsert); ranges: 1 done, 2 being read, 3 to read; 7 rows read",
            "shop.t       quarantined -> ods.t (upsert); 7 rows read",
            "problem  quarantined shop.t: it has no key",
        ] {
            assert!(text.contains(want), "{want}\n{text}");
        }
    }
}
