//! What must hold once the workload and the faults are over.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::Value;

use super::advice::Advice;
use super::run::Run;
use super::table::{Round, Table};
use super::{Failure, missing, oracle, patience, verify};

const POLL: Duration = Duration::from_millis(400);

/// Repeats `attempt` until it returns `None`. After the timeout, returns its last failure.
pub(super) fn eventually(
    run: &mut Run<'_>,
    mut attempt: impl FnMut(&mut Run<'_>) -> Result<Option<Failure>, Failure>,
) -> Result<(), Failure> {
    let began = Instant::now();
    loop {
        // Read the clock before calling `attempt`, so that one last call begins after the deadline.
        let is_last = began.elapsed() > patience();
        match attempt(run)? {
            None => return Ok(()),
            Some(failure) if is_last => return Err(failure),
            Some(_) => run.wait(POLL)?,
        }
    }
}

/// Waits until the pipeline is running, but not for its snapshot. The first startup may fail if the workload is already
/// changing the source.
pub(super) fn wait_for_start(run: &mut Run<'_>) -> Result<(), Failure> {
    run.engines.supervise()?;
    eventually(run, |run| {
        let status = run.engines.status()?;
        Ok((status["state"] != "running").then(|| format!("the pipeline does not start: {status}")))
    })
}

pub(super) fn check(run: &mut Run<'_>, tables: &mut [Table], rng: &mut Rng) -> Result<(), Failure> {
    // A restart of the source may have interrupted a rotation.
    assert!(run.passwords.set_on_servers(run.hosts.primary(), &run.rig), "the passwords cannot be set");
    settle(run, tables)?;
    missing::check_and_accept(run, tables)?;
    wait_succeeds(run)?;
    run.recent_events.check(&run.engines.status()?)?;
    verify::check(run, tables, rng)?;
    tables.iter_mut().for_each(|table| table.round = Round::default());
    Ok(())
}

fn wait_succeeds(run: &mut Run<'_>) -> Result<(), Failure> {
    run.heartbeat.may_be_emptied = false;
    run.heartbeat.insert(run.hosts.primary());
    eventually(run, |run| {
        let output = run.engines.run("wait --timeout 10s")?;
        Ok((!output.exit.success()).then(|| format!("`wait` fails at rest: {}{}", output.stdout, output.stderr)))
    })?;
    run.heartbeat.check_wait(run.rig.sim(), run.heartbeat.acknowledged())
}

/// The manual interventions after one round.
#[derive(Default)]
struct Followed {
    /// The commands that were run. A `retry` may be repeated for another cause, so it is listed with its cause.
    commands: BTreeSet<(String, Option<String>)>,
    /// The targets and causes that have been counted.
    counted: BTreeSet<[String; 3]>,
    has_changed_setting: bool,
}

/// Waits until every target is equal to the source. Each command that `status` advises is run once, and must be enough.
pub(super) fn settle(run: &mut Run<'_>, tables: &mut [Table]) -> Result<(), Failure> {
    let mut followed = Followed::default();
    eventually(run, |run| {
        if ["resync", "retry", "status", "pause", "resume"].iter().any(|name| run.is_running(name)) {
            return Ok(Some("a command does not end".to_owned()));
        }
        let status = run.engines.status()?;
        if status["paused"].as_object().is_some_and(|paused| paused.values().any(|part| part == true)) {
            run.engines.run("resume")?;
        }
        if !is_caught_up(run, &status) {
            return Ok(Some(format!("the pipeline is stuck: {status}")));
        }
        let named = Advice::all(&status);
        if !named.is_empty() {
            return follow(run, &named, &mut followed).map(Some);
        }
        for table in tables.iter_mut() {
            let has_other_marks = oracle::note_rebuilds(run.rig.sim(), table);
            if run.resynced.remove(&table.to_string()) || has_other_marks {
                table.forget_history();
            }
            table.expect_round(run.settings);
        }
        let mut wrong: Vec<String> =
            tables.iter().flat_map(|table| oracle::differences(run.hosts.primary(), run.rig.sim(), table)).collect();
        wrong.extend(run.neighbor.differences(run.rig.sim())?);
        wrong.extend(super::cascades::differences(run.hosts.primary(), run.rig.sim(), run.settings));
        wrong.extend(run.rotation.difference(run.hosts.primary(), run.rig.sim(), run.settings));
        Ok((!wrong.is_empty())
            .then(|| format!("wrong data, and `status` names no problem:\n{}\n{status}", wrong.join("\n"))))
    })?;
    if followed.has_changed_setting {
        // Restore the setting, so that bad values cause quarantines in the next round too.
        run.engines.restart_with_sink_key("on_bad_value", "\"fail\"");
    }
    Ok(())
}

fn is_caught_up(run: &Run<'_>, status: &Value) -> bool {
    let (file, offset) = run.hosts.primary().position();
    let is_settled = |table: &Value| matches!(table["state"].as_str(), Some("live" | "quarantined" | "refused"));
    status["state"] == "running"
        && status["source_host"]["address"] == run.hosts.primary_address()
        && status["position"] == format!("{file}:{offset}")
        && status["lag_seconds"] == 0.0
        && status["tables"].as_array().is_some_and(|tables| tables.iter().all(is_settled))
}

/// Runs the advised commands that were not accepted before. Returns the failure to report if `status` keeps listing the
/// targets.
fn follow(run: &mut Run<'_>, named: &[Advice], followed: &mut Followed) -> Result<Failure, Failure> {
    let mut failure = String::new();
    for advice in named.iter().filter(|advice| !advice.is_automatic()) {
        if followed.counted.insert([advice.table.clone(), advice.target.clone(), advice.cause()]) {
            run.trace.intervention(advice);
        }
    }
    // Wait for automatic recoveries first: a command for an append target would also recover its table's other targets.
    let waits = run.settings.is_init() && named.iter().any(Advice::is_automatic);
    for advice in named.iter().filter(|advice| !waits || advice.is_automatic()) {
        if advice.is_automatic() {
            failure = format!("{} does not recover automatically: {}", advice.table, advice.text);
            continue;
        }
        let changes_setting = advice.needs_setting() && run.settings.get("bad_values") == "setting";
        if changes_setting && !std::mem::replace(&mut followed.has_changed_setting, true) {
            run.engines.restart_with_sink_key("on_bad_value", "\"null\"");
            return Ok(format!("{} does not resume after a restart: {}", advice.table, advice.text));
        }
        let Some(command) = (if changes_setting { advice.retry() } else { advice.command() }) else {
            failure = format!("{} receives no rows, and `status` names no command: {}", advice.table, advice.text);
            continue;
        };
        let entry = (command.clone(), command.starts_with("retry").then(|| advice.cause()));
        if followed.commands.contains(&entry) {
            failure = format!("`{command}` has not recovered {}: {}", advice.table, advice.text);
            continue;
        }
        run.note_resync(&command);
        let output = run.engines.run(&command)?;
        run.trace.note(format!("millstream {command}: {}{}", output.stdout.trim(), output.stderr.trim()));
        failure = format!("the advised `{command}` exits with {}: {}", output.exit.code, output.stderr);
        if output.exit.success() {
            followed.commands.insert(entry);
        }
    }
    Ok(failure)
}
