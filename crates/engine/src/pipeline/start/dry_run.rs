//! Implements `millstream check`: the preflight checks, then the startup steps that change nothing.

use crate::checkpoint::RebuildWhen;
use crate::checkpoint::Remark;
use crate::checkpoint::remote::Head;
use crate::checkpoint::{MemoryBackend, Store, StoredState};
use crate::config::{Config, NameCase, Shaping, SnapshotMode};
use crate::control::command::{Answer, Command};
use crate::control::exchange;
use crate::delivery::resume;
use crate::error::RunError;
use crate::pipeline::reshape;
use crate::pipeline::start::continuity::{self, Candidate, Stored};
use crate::pipeline::start::layout::{early_topology, has_enough_targets};
use crate::pipeline::targets::{self, StartMode};
use crate::preflight::{self, Checked, Refused};
use crate::reason::StopReason;
use crate::source::failover::Hosts;
use crate::source::identity::{self, Unfit};
use crate::standby::blocking;

/// Reports what a run would do. In addition to [`preflight::check`], it checks the state against the routes and the
/// source's binlog.
///
/// # Errors
/// The problems that would prevent a run from starting.
pub async fn check(config: &Config) -> Result<Checked, Refused> {
    let (mut checked, store) = Box::pin(preflight::check_with_state(config)).await?;
    let refused = |e: RunError| Refused::by(e.to_string());
    let restart = if let Some(store) = store {
        Box::pin(dry_run(config, &store)).await.map_err(refused)?;
        reshape::describe(config, checked.case, &store)
    } else {
        let (config, case) = (config.clone(), checked.case);
        blocking(move || describe_restart(&config, case)).await.flatten()
    };
    checked.extend(restart.map_err(refused)?);
    Ok(checked)
}

/// What changed shape settings will do to the targets of a pipeline that is running.
fn describe_restart(config: &Config, case: NameCase) -> Result<Vec<String>, RunError> {
    if let Some(remote) = config.remote_state() {
        let head = Head::open(remote)?;
        return reshape::describe(config, case, &head.copy(head.read(None)?.as_ref())?);
    }
    // The process has locked the state, so it does the planning.
    Ok(match exchange(&config.state_dir, &Command::Reshape { settings: config.shaping().clone() }) {
        Ok(Some(Answer::Reshape(planned))) => planned.map_err(|e| StopReason::TableRefused.refused(e))?,
        _ if *config.shaping() == Shaping::default() => Vec::new(),
        _ => vec![
            "restart  the running process did not say which tables a restart reads again; check after stopping it"
                .to_owned(),
        ],
    })
}

async fn dry_run(config: &Config, store: &Store<MemoryBackend>) -> Result<(), RunError> {
    let mut hosts = Hosts::new(&config.source);
    let (mut control, connect) = hosts.connect().await?;
    let stored = store.read()?;
    let past = |case| StartMode::of(config, stored.as_ref(), case);
    let kept = |case| stored.as_ref().filter(|_| past(case) == StartMode::Kept);
    let kind = |state: &StoredState| state.stream.passed.kind();
    let is_rebuilt = store.remark(Remark::Rebuild) == Some(RebuildWhen::Always);
    let mut facts = identity::source_facts(&mut control, |case| kept(case).filter(|_| !is_rebuilt).map(kind)).await?;
    if past(facts.case) == StartMode::New && config.snapshot.mode == SnapshotMode::Never {
        identity::first_position(config, &config.source.start, &connect, &facts).await?;
        identity::check_xa(&mut control).await?;
    }
    if let Some(state) = kept(facts.case) {
        let pending = store.pending_changes()?;
        let tables = targets::tables(config, &mut control, &facts, state, &pending, StartMode::Kept).await?;
        let targets = targets::targets(config, &tables.captured, &facts, state, &pending, StartMode::Kept)?;
        let topology = early_topology(config, facts.case, (state, &pending), &tables.captured, &targets);
        has_enough_targets(config, &topology, !tables.appeared.is_empty() || !tables.vanished.is_empty())?;
        let mut places = targets.into_iter().filter(|t| t.quarantine.is_none()).map(|t| (t.target, t.state)).collect();
        // Of several hosts a run takes the one that fits.
        if !hosts.are_several() && !is_rebuilt {
            let stored = Stored::read(store, state, &resume(&state.stream, &mut places).passed, &places)?;
            let mut server = Candidate { control: &mut control, connect: &connect, facts: &mut facts, config };
            let may_rebuild = store.remark::<RebuildWhen>(Remark::Rebuild).is_some();
            if let Err(Unfit::Behind(e) | Unfit::Other(e)) = continuity::check(&mut server, &stored).await?
                && !(may_rebuild && e.reason() == Some(StopReason::LogPurged))
            {
                return Err(e);
            }
        }
    }
    control.close().await;
    Ok(())
}
