//! Handles requests to start a verification pass, report its progress and stop it.

use std::collections::BTreeSet;

use millstream_doris_sink::Mode;

use crate::dispatch::Dispatcher;
use crate::dispatch::verify::Lane;
use crate::topology::CaptureState;
use crate::verify::background::PROCESS;
use crate::verify::protocol::{Reply, Request, Running};
use crate::verify::receipt::FORMER;
use crate::verify::report::{Options, Outcome, Stage, TargetReport};
use crate::verify::state::{Slot, Sweep};
use crate::verify::{NEEDS_DORIS, Verifier, gaps, subject};

/// The number of key columns of a target's source table, if that is captured.
fn key_length(dispatcher: &Dispatcher, report: &TargetReport) -> Option<usize> {
    let (name, _) = gaps::find(dispatcher, &report.table, &report.target)?;
    match &dispatcher.topology().source(name).ok()?.state {
        CaptureState::Captured { schema, .. } => Some(schema.key.len()),
        _ => None,
    }
}

/// The source tables of which a verification is about a single key.
fn with_one_key(options: &Options, targets: &[TargetReport], dispatcher: &Dispatcher) -> BTreeSet<String> {
    let (Ok(Some(condition)), None) = (options.range(), &options.erase) else {
        return BTreeSet::new();
    };
    let is_one = |report: &&TargetReport| condition.is_point(key_length(dispatcher, report).unwrap_or(1));
    targets.iter().filter(is_one).map(|report| report.table.clone()).collect()
}

/// Fails unless every target gets its changes. That one cannot be verified does not matter.
fn erasable(mut targets: Vec<TargetReport>) -> Result<Vec<TargetReport>, String> {
    for report in &mut targets {
        if let Stage::Refused(reason) = core::mem::take(&mut report.outcome.stage)
            && subject::is_temporary(&reason)
        {
            let state = if subject::says_stopped(&reason) { "gets no changes" } else { "is being read" };
            return Err(format!(
                "{} {state}; repeat the command when `millstream status` shows it as live",
                report.name()
            ));
        }
    }

    if targets.is_empty() {
        Err("--before needs a history, and these tables have none".to_owned())
    } else {
        Ok(targets)
    }
}

impl Verifier {
    pub(crate) fn answer(&mut self, request: Request, dispatcher: &Dispatcher) -> Reply {
        match request {
            Request::Start(options) => self.start(options, dispatcher).unwrap_or_else(Reply::Refused),
            Request::Progress(id) => self.progress(id),
            Request::Stop(id) => Reply::Stopped(self.stop(id)),
        }
    }

    /// Selects the targets for a new pass. An error is a message for the user.
    fn targets(&self, options: &Options, dispatcher: &Dispatcher) -> Result<Vec<TargetReport>, String> {
        let setup = self.setup.as_ref().ok_or(NEEDS_DORIS)?;
        let (mut targets, unknown) = subject::list(dispatcher, setup, &options.tables);
        options.range()?;
        if options.erase.as_ref().is_some_and(|erase| erase.before.is_none()) {
            let tables = Vec::from_iter(targets.into_iter().map(|report| report.table));
            let mut all = if tables.is_empty() { Vec::new() } else { subject::list(dispatcher, setup, &tables).0 };
            // They find the keys for the other targets.
            all.sort_by_key(|report| !report.mode.is_history());

            let former = FORMER.to_owned();
            all.push(TargetReport {
                table: former.clone(),
                target: former,
                mode: Mode::Upsert,
                outcome: Outcome::default(),
            });
            return erasable(all);
        }

        if !unknown.is_empty() {
            let some: Vec<String> =
                dispatcher.topology().sources().map(|(name, _)| name.to_string()).take(20).collect();
            return Err(format!(
                "not captured by this pipeline: {}; the captured tables include: {}",
                unknown.join(", "),
                some.join(", ")
            ));
        }
        if options.erase.is_some() {
            targets.retain(|report| report.mode.is_history());
            return erasable(targets);
        }
        if options.condition.is_some() {
            targets.retain(|report| report.mode.holds_current_rows() && key_length(dispatcher, report) != Some(0));
            if targets.is_empty() {
                return Err("--where needs an upsert target whose source table has a key".to_owned());
            }
            if !with_one_key(options, &targets, dispatcher).is_empty() {
                return Ok(targets);
            }
        }

        let refusal = |report: &TargetReport| match &report.outcome.stage {
            Stage::Refused(reason) => Some(format!("{} cannot be verified: {reason}", report.name())),
            _ => None,
        };
        let refused: Vec<String> = targets.iter().filter_map(refusal).collect();
        // A pattern or an empty list selects only the targets that can be verified. So does the repair that `status` advises.
        let has_pattern = options.tables.is_empty() || options.tables.iter().any(|name| name.contains(['*', '?']));
        let is_lenient = has_pattern || options.repair;
        match refused.len() {
            // Continuous verification accepts targets that cannot be verified now, and retries them later.
            _ if options.every.is_some() => Ok(targets),
            _ if targets.is_empty() && !options.tables.is_empty() => Err("these patterns select no table".to_owned()),
            _ if targets.is_empty() => Err("this pipeline has no captured tables".to_owned()),
            some if some == 0 || is_lenient && some < targets.len() => Ok(targets),
            _ => Err(refused.into_iter().take(20).collect::<Vec<_>>().join("\n")),
        }
    }

    fn start(&mut self, options: Options, dispatcher: &Dispatcher) -> Result<Reply, String> {
        let targets = self.targets(&options, dispatcher)?;
        if options.every.is_some() {
            return self.start_continuous(options);
        }

        let mut state = self.shared.lock();
        let (id, joined, is_news) = match state.once.as_mut().filter(|sweep| sweep.current().is_some()) {
            Some(sweep) if sweep.options.is_same_work(&options) => {
                (sweep.id, true, core::mem::replace(&mut sweep.options, options) != sweep.options)
            }
            Some(_) => {
                return Err(
                    "another `verify` or `erase` is running; repeat its command to attach to it, or run `millstream \
                            verify --stop` to cancel it"
                        .to_owned(),
                );
            }
            None => {
                let with_one_key = with_one_key(&options, &targets, dispatcher);
                (state.once.insert(Sweep { with_one_key, ..Sweep::new(options, targets) }).id, false, true)
            }
        };
        if is_news {
            state.retire_task(Lane::Verify);
        }
        drop(state);

        self.shared.save();
        let unsaved = self.shared.lock().unsaved.clone();
        if unsaved.is_some() && !joined {
            self.shared.lock().once = None;
        }
        if is_news {
            self.restart(Lane::Verify);
        }
        unsaved.map_or(Ok(Reply::Started { id, joined }), Err)
    }

    fn start_continuous(&mut self, options: Options) -> Result<Reply, String> {
        let sweep = Sweep::new(options, Vec::new());
        let id = sweep.id;
        let earlier = self.shared.lock().continuous.replace(sweep);
        let joined = earlier.is_some();

        self.shared.save();
        let mut state = self.shared.lock();
        if let Some(error) = state.unsaved.clone() {
            state.continuous = earlier;
            return Err(error);
        }

        state.apply_options();
        drop(state);
        self.reschedule();
        Ok(Reply::Started { id, joined })
    }

    fn progress(&self, id: u64) -> Reply {
        let running = self.shared.lock().running().filter(|sweep| sweep.id == id).and_then(|sweep| {
            let report = sweep.current()?;
            Some(Running {
                name: report.name(),
                done: sweep.at,
                targets: sweep.targets.len(),
                read: sweep.cursor.read,
                expected: sweep.cursor.expected,
                differ: report.outcome.findings.len(),
                waiting: sweep.waiting.clone(),
            })
        });
        if let Some(running) = running {
            return Reply::Running(running);
        }
        self.shared.save();
        self.shared.lock().unsaved.clone().map_or(Reply::Over, Reply::Refused)
    }

    fn stop(&mut self, id: Option<u64>) -> bool {
        let mut state = self.shared.lock();
        let had_pass = (id.is_none() || id == state.running().map(|sweep| sweep.id)) && state.stop(Slot::Once);
        let was_periodic = id.is_none() && state.periodic().is_some();
        if was_periodic {
            state.continuous = None;
            state.suspended_in = Some(*PROCESS);
            state.apply_options();
        }
        drop(state);

        if had_pass {
            self.restart(Lane::Verify);
        }
        if had_pass || was_periodic {
            self.reschedule();
            self.shared.save();
        }
        had_pass || was_periodic
    }

    /// Starts to verify all tables at the end of a run, or resumes an identical pass from an earlier run. Returns
    /// whether the pass has finished.
    pub(crate) fn final_verification(&mut self, id: u64, dispatcher: &Dispatcher) -> bool {
        let mut state = self.shared.lock();
        let Some(setup) = self.setup.as_ref().filter(|_| state.once.as_ref().is_none_or(|sweep| sweep.id != id)) else {
            return state.running().is_none();
        };
        tracing::info!("caught up; verifying every table");
        let options = Options::default();
        let begun = state.running().filter(|sweep| sweep.options.is_same_work(&options)).cloned();
        let sweep = begun.unwrap_or_else(|| Sweep::new(options.clone(), subject::list(dispatcher, setup, &[]).0));
        state.once = Some(Sweep { id, options, ..sweep });
        state.retire_task(Lane::Verify);
        drop(state);
        self.shared.save();
        self.restart(Lane::Verify);
        false
    }
}
