//! Implements `millstream check`: the preflight checks, then the startup steps that change nothing.

use millstream_wire::{ConnectOptions, Connection};

use super::continuity::{self, Candidate, Stored};
use super::executor::Executor;
use super::parking;
use super::survey::Survey;
use super::{gap, swaps};
use crate::checkpoint::{MemoryBackend, MetadataKey, RebuildWhen, Store, StoredState};
use crate::config::{Config, Shaping, SnapshotMode};
use crate::control::command::{Answer, Command};
use crate::control::exchange;
use crate::error::RunError;
use crate::key::KeyRange;
use crate::mutants::Rules;
use crate::planner::StartMode;
use crate::planner::prediction::{Predictions, Resumed};
use crate::preflight::{self, Checked, Refused};
use crate::reason::StopReason;
use crate::source::failover::Hosts;
use crate::source::identity::{self, SourceFacts, Unfit};
use crate::standby::blocking;
use crate::topology::Cause;

/// Reports what a run would do. In addition to [`preflight::check`], it checks the state against the routes and the
/// source's binlog.
///
/// # Errors
/// The problems that would prevent a run from starting.
pub async fn check(config: &Config) -> Result<Checked, Refused> {
    let (mut checked, store) = Box::pin(preflight::check_with_state(config)).await?;
    let result = if let Some(mut store) = store {
        Box::pin(dry_run(config, &mut store, &mut checked)).await
    } else {
        let config = config.clone();
        blocking(move || describe_restart(&config)).await.flatten().map(|lines| checked.extend(lines))
    };
    result.map_err(|e| Refused::by(e.to_string()))?;
    checked.describe_targets();
    Ok(checked)
}

/// Asks the running process what a restart with the changed shape settings would do. Used if that process did not send
/// a copy of its state.
fn describe_restart(config: &Config) -> Result<Vec<String>, RunError> {
    Ok(match exchange(&config.state_dir, &Command::Reshape { settings: config.shaping().clone() }) {
        Ok(Some(Answer::Reshape(planned))) => planned.map_err(|e| StopReason::TableRefused.refused(e))?,
        _ if *config.shaping() == Shaping::default() => Vec::new(),
        _ => vec![
            "restart  the running process did not say which tables a restart reads again; check after stopping it"
                .to_owned(),
        ],
    })
}

/// Simulates a start. `store` is an in-memory copy of the state, so writes to it have no lasting effect.
async fn dry_run(config: &Config, store: &mut Store<MemoryBackend>, checked: &mut Checked) -> Result<(), RunError> {
    let config = &config.clone().with_default_hash_version(store.semantics()?.1);
    let mut hosts = Hosts::new(&config.source);
    let (mut control, connect) = hosts.connect().await?;
    let stored = store.read()?;
    let past = |case| StartMode::of(config, stored.as_ref(), case);
    let rebuild = store.metadata::<RebuildWhen>(MetadataKey::Rebuild)?;
    let is_continued = |case| past(case) == StartMode::Kept && rebuild.is_none_or(|when| when == RebuildWhen::Purged);
    let kind = |case| stored.as_ref().filter(|_| is_continued(case)).map(|state| state.stream.passed.kind());
    let mut facts = identity::source_facts(&mut control, kind).await?;
    let past = past(facts.case);
    if past == StartMode::New && config.snapshot.mode == SnapshotMode::Never && !checked.is_running {
        identity::first_position(config, &config.source.start, &connect, &facts).await?;
        identity::check_xa(&mut control).await?;
    }
    if let Some(state) = stored.as_ref().filter(|_| past != StartMode::New) {
        // A binlog dump would disconnect a running process.
        let checks_binlog = is_continued(facts.case) && !checked.is_running;
        let source = (&mut control, checks_binlog.then_some((&connect, &mut hosts)), &mut facts);
        predict(config, source, (store, state, past), &mut checked.predictions).await?;
    }
    control.close().await;
    Ok(())
}

/// Runs the read-only startup steps, and fills `predictions`. If `connect` is given, also checks the source's binlog.
async fn predict(
    config: &Config,
    (control, connect, facts): (&mut Connection, Option<(&ConnectOptions, &mut Hosts)>, &mut SourceFacts),
    (store, state, past): (&mut Store<MemoryBackend>, &StoredState, StartMode),
    predictions: &mut Predictions,
) -> Result<(), RunError> {
    let client = config.doris_client().map_err(|e| StopReason::Preflight.refused(e.to_string()))?;
    let mut executor = Executor::restore(config, facts.case, Rules::NONE_BROKEN, (state, &store.pending_changes()?));
    if let Some(client) = &client {
        swaps::complete(client, &mut executor).await?;
    }
    executor.persist(store)?;
    let state = &store.read()?.unwrap_or_else(|| state.clone());
    let survey = Survey::new(config, (control, facts), (store, state, past), executor.topology()).await?;
    survey.unroute(&mut executor)?;
    survey.stop_unfit(&mut executor)?;
    if let Some(client) = &client {
        survey.stop_changed((config, client), (state, &|_| false), &mut executor).await?;
    }
    executor.persist(store)?;
    let reshaped = survey.reshaped(config, store)?.into_iter().flat_map(|(_, targets)| targets);
    let rebuild = store.metadata::<RebuildWhen>(MetadataKey::Rebuild)?;
    let mut resumed = Resumed {
        plan: &survey.plan,
        pending: &survey.pending,
        reshaped: reshaped.map(|target| (target.no, target)).collect(),

        in_snapshot: state.targets.iter().filter(|t| t.state.done != [KeyRange::default()]).map(|t| t.target).collect(),
        rebuilds_all: rebuild.is_some_and(|when| when != RebuildWhen::Purged),
        is_automatic: false,
    };
    for (no, why) in resumed.reshaped.values().filter_map(|t| Some((t.no, t.plan.as_ref()?.as_ref().err()?))) {
        if !executor.topology().may_quarantine(&[no], Cause::Decision) {
            let name = &executor.topology().destination(no)?.name;
            return Err(StopReason::Statement.refused(format!("{name} would stop the pipeline: {why}")));
        }
    }
    if let Some((connect, hosts)) = connect {
        let served = state.targets.iter().filter(|t| !executor.is_out(t.target));
        let mut places = served.map(|t| (t.target, t.state.clone())).collect();
        let begin = parking::begin(state, &mut places, &mut executor, store)?;
        let stored = Stored::read(store, state, &begin, &places)?;
        match continuity::check(&mut Candidate { control, connect, facts, config }, &stored).await? {
            // With several hosts, a run selects a suitable one.
            Err(_) if hosts.are_several() && !Box::pin(is_purged_everywhere(config, hosts, &stored)).await => {}
            Err(Unfit::Other(e)) if e.reason() == Some(StopReason::LogPurged) => {
                let positions = (&state.stream, &stored.positions);
                if gap::stop_late_targets((config, facts), positions, &mut executor)?.is_none() {
                    if rebuild.is_none() && !gap::skips_automatically(config, (control, facts), positions).await? {
                        return Err(e);
                    }
                    (resumed.rebuilds_all, resumed.is_automatic) = (true, rebuild.is_none());
                }
            }
            Err(Unfit::Behind(e) | Unfit::Other(e)) => return Err(e),
            Ok(continuity::Continuation::Same(_)) => parking::stop_purged((config, facts), &mut executor)?,
            Ok(_) => {}
        }
    }
    predictions.add_stored(executor.topology(), &resumed);
    Ok(())
}

async fn is_purged_everywhere(config: &Config, hosts: &mut Hosts, stored: &Stored) -> bool {
    for _ in config.source.addresses() {
        hosts.next();
        let checked = async {
            let (mut control, connect) = hosts.connect().await?;
            let facts =
                &mut identity::source_facts(&mut control, |_| Some(stored.positions.stream.passed.kind())).await?;
            let checked =
                continuity::check(&mut Candidate { control: &mut control, connect: &connect, facts, config }, stored)
                    .await;
            control.close().await;
            checked
        };
        if !matches!(checked.await, Ok(Err(Unfit::Other(e))) if e.reason() == Some(StopReason::LogPurged)) {
            return false;
        }
    }
    true
}
