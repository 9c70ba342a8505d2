//! Waits until the pipeline has caught up and every test case has reached a goal.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use millstream_tests::wait;
use serde_json::Value;

use super::Stop;
use super::cell::{Cell, DORIS_DATABASE};
use super::condition::Condition;
use super::config::BYSTANDER;
use super::kind::Feature;
use super::oracle::{self, Row};
use super::run::Run;
use super::supervisor::error_in;
use super::table::DATABASE;
use crate::exactly_once::chaos::advice::Advice;
use crate::support::health::promised;

/// The state to wait for. Every goal also requires that a new change of the bystander table has reached Doris.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// No further requirement.
    Started,
    /// Like `Started`, but used after writes, to show that the pipeline has read them.
    CaughtUp,
    /// The first table of each test case is quarantined.
    Quarantined,
    /// The first table of each test case is parked.
    Parked,
    /// The first table of each test case waits for its snapshot. The commands that `status` advises are run to reach
    /// this state.
    Reading,
    /// Each target equals its source, although it is being rebuilt.
    Current,
    /// Each target equals its source, or `status` reports a problem with it.
    EqualOrNamed,
    /// Each target equals its source, after each advised command has been run once.
    Recovered,
    /// Each target equals its source, and no recovery command is needed.
    Equal,
}

/// The progress towards a goal.
struct Settling {
    goal: Goal,
    /// The test cases that have not reached the goal, by number, each with what is wrong.
    pending: BTreeMap<usize, String>,
    /// The expected rows of each target of a test case. The source does not change meanwhile.
    expected: BTreeMap<usize, Vec<Vec<Row>>>,
    followed: BTreeSet<String>,
    /// A time after the last write, and one before the latest `status`.
    written: Instant,
    asked: Instant,
}

impl Run<'_> {
    /// A test case fails if it has not reached the goal and nothing has changed for `patience`.
    pub(super) fn settle(&mut self, goal: Goal) -> Result<(), Stop> {
        self.pipeline.note(format!("waiting for {goal:?}"));
        let written = Instant::now();
        self.wait_for_bystander()?;
        if matches!(goal, Goal::Started | Goal::CaughtUp) {
            return Ok(());
        }
        let healthy = self.cells.iter().enumerate().filter(|(_, cell)| cell.failure.is_none());
        let pending = healthy.map(|(number, _)| (number, String::new())).collect();
        let mut settling =
            Settling { goal, pending, expected: BTreeMap::new(), followed: BTreeSet::new(), written, asked: written };
        let (mut changed, mut result) = (Instant::now(), Ok(Value::Null));
        let is_over = wait::within(self.patience * 10, || {
            // Read the clock before polling, so that one last poll begins after the deadline.
            let (is_last, before) = (changed.elapsed() > self.patience, settling.pending.clone());
            result = self.advance(&mut settling);
            // A round of cascade repairs may be scheduled for several seconds later.
            let has_round = result.as_ref().is_ok_and(|status| status["cascades"]["pending_seconds"].is_number());
            let has_changed = has_round || settling.pending != before;
            if has_changed {
                changed = Instant::now();
            }
            result.is_err() || settling.pending.is_empty() || is_last && !has_changed
        });
        let status = result?;
        if !settling.pending.is_empty() {
            self.pipeline.note(format!("{goal:?} is not reached (at rest: {is_over}): {status}"));
        }
        for (number, problem) in settling.pending {
            self.cells[number].fail(format!("not {goal:?}: {problem}"));
        }
        Ok(())
    }

    fn wait_for_bystander(&mut self) -> Result<(), Stop> {
        self.tick += 1;
        self.sql(&format!("UPDATE {DATABASE}.{BYSTANDER} SET tick = {}", self.tick));
        let (row, mut result) = (["1".to_owned(), self.tick.to_string()].map(Some), Ok(()));
        // The pipeline may first have to apply the events of all test cases.
        let has_arrived =
            wait::within(self.patience + Duration::from_millis(200) * u32::try_from(self.cells.len()).unwrap(), || {
                result = self.pipeline.supervise();
                result.is_err() || self.rig.sim().rows(DORIS_DATABASE, BYSTANDER) == [row.clone()]
            });
        if has_arrived {
            return result;
        }
        let status = self.pipeline.status()?;
        self.pipeline.note(&status);
        Err(format!(
            "other tables do not continue: {} {} {}",
            status["state"], status["doing"], status["doris"]["reason"]
        ))
    }

    /// Looks at each pending test case once, and returns the status.
    fn advance(&mut self, settling: &mut Settling) -> Result<Value, Stop> {
        self.pipeline.supervise()?;
        settling.asked = Instant::now();
        let status = self.pipeline.status()?;
        if !status["tables"].is_array() {
            return Ok(status);
        }
        let mut named = Advice::all(&status);
        if self.cells[0].combination.condition == Condition::Skipped {
            named.extend(Advice::for_skipped_binlogs(&status));
        }
        for number in Vec::from_iter(settling.pending.keys().copied()) {
            match self.problem(number, settling, &status, &named) {
                Some(problem) => settling.pending.insert(number, problem),
                None => settling.pending.remove(&number),
            };
        }
        if matches!(settling.goal, Goal::Reading | Goal::Recovered) {
            self.follow(settling, &named)?;
        }
        Ok(status)
    }

    fn problem(&mut self, number: usize, settling: &mut Settling, status: &Value, named: &[Advice]) -> Option<String> {
        let (cell, goal) = (&self.cells[number], settling.goal);
        let named = Vec::from_iter(named.iter().filter(|advice| advice.table.contains(&cell.prefix)));
        let state = table_in(status, &cell.tables[0].to_string())["state"].as_str().unwrap_or("unknown");
        let unless = |is_reached: bool| (!is_reached).then(|| format!("{} is {state}", cell.tables[0]));
        let reason = table_in(status, &cell.tables[0].to_string())["reason"].as_str().unwrap_or_default();
        match (goal, named.first()) {
            (Goal::Parked, _) => return unless(reason.contains("it has to catch up")),
            (Goal::Quarantined, _) => return unless(state == "quarantined"),
            (Goal::EqualOrNamed, _) | (_, None) => {}
            (_, Some(advice)) => return Some(format!("`status` names {}: {}", advice.table, advice.text)),
        }
        if goal == Goal::Reading {
            return unless(matches!(state, "snapshot" | "resync") || state == "live" && cell.has(Feature::Never));
        }
        // A rebuild empties a scanned shard, delays the repair of cascades, and needs whole rows for a shard's unread keys.
        let is_behind = cell.is_scanned_shard()
            || cell.has(Feature::Cascade)
            || cell.has(Feature::Shard) && cell.has(Feature::Minimal);
        if goal == Goal::Current && is_behind {
            return None;
        }
        // A renamed table waits for its quarantined history, which `status` names under the former name.
        if goal == Goal::EqualOrNamed && reason.contains("waits until the history") && !named.is_empty() {
            return None;
        }
        if let Some(busy) = busy_table(cell, status).filter(|_| goal != Goal::Current) {
            return Some(busy);
        }
        if goal == Goal::EqualOrNamed && cell.combination.event.correction.is_some() && reason.contains("withheld") {
            return None;
        }
        let targets = cell.targets();
        let read = |target| oracle::expected(&mut self.source, cell, target, self.shared.time_zone);
        let expected = settling.expected.entry(number).or_insert_with(|| targets.iter().map(read).collect());
        // Damage to a merged table affects all of its shards, and its key is renamed only when all of them can apply
        // the rename.
        let event = cell.combination.event;
        let affects_all = event.is_in_doris() || matches!(event.name, "rename_key" | "rename_inputs");
        let is_named = |table: String| named.iter().any(|it| it.table == table || affects_all);
        let mut unnamed = targets.iter().zip(expected).filter(|(target, _)| !is_named(target.table.to_string()));
        let difference = unnamed.find_map(|(target, rows)| oracle::difference(self.rig.sim(), cell, target, rows))?;
        let is_promised = |table: String| promised(status, &table, settling.asked) > Some(settling.written);
        if cell.tables.iter().all(|table| is_promised(table.to_string())) {
            self.cells[number].fail(format!("`status` calls it current, but {difference}"));
            return None;
        }
        Some(difference)
    }

    /// Runs the advised commands that have not been run yet. Those with the same options become one command.
    fn follow(&mut self, settling: &mut Settling, named: &[Advice]) -> Result<(), Stop> {
        let mut commands: BTreeMap<String, Vec<(usize, String)>> = BTreeMap::new();
        for &number in settling.pending.keys() {
            let cell = &mut self.cells[number];
            for advice in named.iter().filter(|advice| advice.table.contains(&cell.prefix) && !advice.is_automatic()) {
                let retry = advice.retry().filter(|_| self.shared.nulls_bad_values);
                // For a refused table without targets, only the text form of `status` names the command.
                let command = retry.or_else(|| advice.command()).unwrap_or_else(|| format!("resync {}", advice.table));
                if settling.followed.insert(command.clone()) {
                    let (options, table) = command.rsplit_once(' ').unwrap();

                    cell.interventions.push(format!("{options}: {}", advice.cause()));
                    commands.entry(options.to_owned()).or_default().push((number, table.to_owned()));
                }
            }
        }
        for (options, tables) in commands {
            let names = Vec::from_iter(tables.iter().map(|(_, table)| table.as_str())).join(" ");
            if self.pipeline.attempt(&format!("{options} {names}"))?.exit.success() {
                continue;
            }
            for (number, table) in tables {
                let output = self.pipeline.attempt(&format!("{options} {table}"))?;
                if !output.exit.success() {
                    self.pipeline.supervise()?;
                    self.cells[number]
                        .fail(format!("the advised `{options} {table}` fails: {}", error_in(&output.stderr)));
                    settling.pending.remove(&number);
                }
            }
        }
        Ok(())
    }
}

/// The entry of a source table in `status --json`, or `Null`.
pub(super) fn table_in<'s>(status: &'s Value, name: &str) -> &'s Value {
    status["tables"].as_array().into_iter().flatten().find(|table| table["table"] == name).unwrap_or(&Value::Null)
}

/// Describes the first table of the test case that has not reached its final state in `status`.
fn busy_table(cell: &Cell, status: &Value) -> Option<String> {
    let is_read = |copy: &&String| matches!(table_in(status, copy)["state"].as_str(), Some("live" | "refused"));
    if let Some(copy) = cell.copies.iter().find(|copy| !is_read(copy)) {
        return Some(format!("{copy} stays {}", table_in(status, copy)["state"]));
    }

    cell.tables.iter().find_map(|table| {
        let entry = table_in(status, &table.to_string());
        let is_settled = match entry["state"].as_str() {
            Some("live") => cell.settings.is_captured && !table.is_gone,
            Some(state) => state == "quarantined" || state == "refused",
            None => !cell.settings.is_captured || table.is_gone,
        };
        (!is_settled).then(|| format!("{table} stays {}: {}", entry["state"], entry["reason"]))
    })
}
