//! `millstream verify` must agree with the oracle: no false alarm, and no damage that it misses or cannot repair.

use fastrand::Rng;
use millstream_tests::doris::Damage;
use millstream_tests::engine::Output;
use serde_json::Value;

use super::rest::{eventually, settle};
use super::run::Run;
use super::table::{Table, Target};
use super::{Failure, oracle};

const EQUAL: i32 = 0;
const DIFFERENT: i32 = 3;

/// Tests `verify`. Call this right after the oracle has found all targets equal.
pub(super) fn check(run: &mut Run<'_>, tables: &mut [Table], rng: &mut Rng) -> Result<(), Failure> {
    eventually(run, |run| Ok(run.is_running("verify").then(|| "`verify` does not end at rest".to_owned())))?;
    no_alarm_during_workload(run, tables)?;
    super::erasure::check(run)?;
    let (output, _) = verdict(run, "")?;
    run.trace.count("verifications at rest", 1);
    if output.exit.code != EQUAL {
        return Err(format!("`verify` reports a difference that the oracle does not see:\n{}", not_equal(&output)));
    }
    repairs_damage(run, tables, rng)?;
    if rng.u8(..4) == 0 {
        finds_damaged_history(run, tables, rng)?;
    }

    // The damage has raised true alarms, and `verify --stop` has suspended the background verification.
    run.engines.new_alarms();
    if let Some(period) = run.settings.verification_period() {
        let rate = run.settings.get("rate");
        run.engines.run(&format!("verify --continuous --every {period} --rows-per-second {rate}"))?;
    }
    Ok(())
}

fn lines(output: &Output) -> impl Iterator<Item = Value> {
    output.stdout.lines().filter_map(|line| serde_json::from_str(line).ok())
}

fn not_equal(output: &Output) -> String {
    let others = lines(output).filter(|line| line["result"] != "equal").take(10).map(|line| format!("{line}\n"));
    others.collect::<String>() + &output.stderr
}

fn no_alarm_during_workload(run: &mut Run<'_>, tables: &[Table]) -> Result<(), Failure> {
    // A table with an unlogged change really differs, until the engine detects the change from the next row event or
    // from the comparison after a migration.
    let is_excused =
        |name: &Value| tables.iter().any(|table| table.round.had_unlogged_change && *name == table.to_string());
    for output in std::mem::take(&mut run.verifications) {
        run.trace.count("targets verified under load", lines(&output).filter(|line| line["result"] == "equal").count());
        if lines(&output).any(|line| line["result"] == "different" && !is_excused(&line["table"])) {
            return Err(format!("`verify` reported a difference during the workload:\n{}", not_equal(&output)));
        }
    }

    let is_false =
        |line: &String| !line.split_once(" source=").is_some_and(|(_, name)| is_excused(&name.trim().into()));
    match run.engines.new_alarms().into_iter().find(is_false) {
        Some(alarm) => {
            let (output, _) = verdict(run, "")?;
            Err(format!("a background verification has reported a difference: {alarm}\nNow: {}", not_equal(&output)))
        }
        None => Ok(()),
    }
}

/// Repeats `verify` until it reports equal or different, because a takeover may interrupt it. Also returns whether one
/// try was enough.
fn verdict(run: &mut Run<'_>, arguments: &str) -> Result<(Output, bool), Failure> {
    let (mut last, mut tries) = (None, 0);
    eventually(run, |run| {
        // Stop any running verification: a continuous one, or one whose command exited with an earlier engine.
        run.engines.run("verify --stop")?;
        let output = last.insert(run.engines.run(&format!("verify --json --show-values {arguments}"))?);
        tries += 1;
        run.trace.note(format!("`verify {arguments}` exited with {}", output.exit.code));
        let is_final = [EQUAL, DIFFERENT].contains(&output.exit.code);
        Ok((!is_final).then(|| format!("`verify {arguments}` cannot finish at rest:\n{}", not_equal(output))))
    })?;
    Ok((last.unwrap(), tries == 1))
}

/// Damages one row of a target, and checks that the oracle sees it.
fn damage(run: &Run<'_>, table: &Table, target: &Target, condition: &str, how: &Damage) {
    let (database, name) = target.name.split_once('.').unwrap();
    run.trace.note(format!("{how:?} in {} where {condition}", target.name));
    run.rig.sim().damage(database, name, &target.rows_where(condition), how).unwrap();
    run.trace.count("damaged rows", 1);
    assert!(
        !oracle::differences(run.hosts.primary(), run.rig.sim(), table).is_empty(),
        "the oracle misses {how:?} in {}",
        target.name
    );
}

/// A random target of this kind, and the `uid` of one of its rows.
fn any_row<'t>(tables: &'t [Table], is_history: bool, rng: &mut Rng) -> Option<(&'t Table, &'t Target, u64)> {
    let targets = tables.iter().flat_map(|table| table.targets.iter().map(move |target| (table, target)));
    let (table, target) =
        rng.choice(targets.filter(|(_, target)| target.is_history == is_history).collect::<Vec<_>>())?;
    let present: Vec<_> = table.rows.iter().filter(|(_, row)| target.has(row.ver)).collect();
    Some((table, target, *rng.choice(present)?.0))
}

fn repairs_damage(run: &mut Run<'_>, tables: &[Table], rng: &mut Rng) -> Result<(), Failure> {
    let Some((table, target, uid)) = any_row(tables, false, rng) else { return Ok(()) };
    let how = rng.choice([Damage::Lose, Damage::Double, Damage::alter("wid", "-1")]).unwrap();
    // The command below has to find the damage first.
    run.engines.run("verify --stop")?;
    damage(run, table, target, &format!("uid = {uid}"), &how);
    let (output, is_first_try) = verdict(run, &format!("--repair {}", target.name))?;
    // The background comparison after an online migration may have repaired the row first.
    let is_repaired = || oracle::differences(run.hosts.primary(), run.rig.sim(), table).is_empty();
    if output.exit.code != DIFFERENT && is_first_try && !is_repaired() {
        return Err(format!("`verify` misses {how:?} of uid {uid} in {}: {}", target.name, output.stdout));
    }
    eventually(run, |run| {
        let left = oracle::differences(run.hosts.primary(), run.rig.sim(), table);
        Ok((!left.is_empty()).then(|| format!("`verify --repair` leaves {left:?}\n{}", not_equal(&output))))
    })
}

fn finds_damaged_history(run: &mut Run<'_>, tables: &mut [Table], rng: &mut Rng) -> Result<(), Failure> {
    let Some((table, target, uid)) = any_row(tables, true, rng) else {
        return Ok(());
    };
    damage(run, table, target, &format!("uid = {uid} AND gen = {} LIMIT 1", table.generation), &Damage::Double);
    let (output, _) = verdict(run, &target.name)?;
    // After a takeover, older loads have no checksums.
    if output.exit.code != DIFFERENT && lines(&output).all(|line| line["not_compared"] == 0) {
        return Err(format!("`verify` misses a doubled row of uid {uid} in {}: {}", target.name, output.stdout));
    }
    let command = format!("resync --rebuild {table}");
    run.note_resync(&command);
    eventually(run, |run| {
        let output = run.engines.run(&command)?;
        Ok((!output.exit.success()).then(|| format!("`{command}` fails: {}", output.stderr)))
    })?;
    settle(run, tables)?;
    // This `verify` run also clears the difference that `status` shows.
    let (output, _) = verdict(run, "")?;
    if output.exit.code == EQUAL {
        Ok(())
    } else {
        Err(format!("`verify` differs after `{command}`:\n{}", not_equal(&output)))
    }
}
