//! Reports which targets receive no rows, and the command that makes each one match its source again. `status`, the
//! metrics and `verify` use it, whether or not the pipeline is running.

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::FatalCause;

use super::Topology;
use super::names::utc;
use super::state::SourceTable;
use crate::checkpoint::{Altering, Step};
use crate::delivery::{TargetNo, TargetOffset};
use crate::metrics::Quarantined;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::migration::Migrations;
use crate::text::advice::argument;

/// A target that gets no rows until it is recovered.
#[derive(Clone, Debug)]
pub(crate) struct QuarantinedTarget {
    pub(crate) target: Quarantined,
    /// The source time up to which the target is current, in Unix seconds.
    pub(crate) as_of: Option<u64>,
    /// The target's number, if it can resume by replaying the binlog.
    pub(crate) resumable: Option<TargetNo>,
    /// What to do, with the exact command.
    pub(crate) advice: String,
    /// When the next automatic retry is due, and the number of earlier ones.
    pub(super) retry: Option<(u64, u32)>,
}

impl QuarantinedTarget {
    pub(crate) fn log(&self) {
        let Quarantined { source, target, at, reason } = &self.target;
        // A target that can resume has several fixes, of which the cause selects one.
        let command = self.advice.split('`').skip(1).step_by(2).find(|part| part.starts_with("millstream "));
        let mut fix = match command.filter(|_| self.resumable.is_none()) {
            Some(command) => format!("see `millstream status -c FILE`, fix the cause, and run `{command}`"),
            None => "see `millstream status -c FILE`".to_owned(),
        };
        if let Some((due, attempts)) = self.retry {
            fix = format!("{fix}, or wait for the retry at {} (attempt {})", utc(due), attempts.saturating_add(1));
        }

        tracing::error!(source, target, at, reason, fix, "quarantined: this target gets no rows");
    }
}

impl Topology {
    /// All quarantined targets, including those of a refused table that was captured before.
    pub(crate) fn quarantined(&self) -> Vec<QuarantinedTarget> {
        let mut all = Vec::new();
        for (name, source) in &self.sources {
            let mut add =
                |target: &QualifiedName, at: &TargetOffset, reason: &str, advice, as_of, no: Option<TargetNo>| {
                    let target = Quarantined::new(name.to_string(), target.to_string(), at, reason.to_owned());
                    let resumable = no.filter(|no| self.resumable(*no).is_some());
                    let retry = no.and_then(|no| self.next_retry(no));
                    all.push(QuarantinedTarget { target, as_of, resumable, advice, retry });
                };

            for (no, destination) in self.targets_of(source) {
                let Some(why) = destination.quarantine() else { continue };
                let as_of = self.stop_of(no).and_then(|stop| stop.point.as_of).unwrap_or(why.since);
                let advice = self.recovery_advice(no, name, source, &why.reason);
                add(&destination.name, &why.at, &why.reason, advice, Some(as_of), Some(no));
            }

            if source.is_refused()
                && let Some(reason) = &source.refusal
                && let Some(renewal) = &source.renewal
            {
                let flag = if reason.contains("--rebuild ") { "--rebuild " } else { "" };
                let advice = format!(
                    "Fix the reported cause. Then run `millstream resync -c FILE {flag}{}` to retry the table.",
                    argument(name)
                );

                for target in &renewal.targets {
                    let at = renewal.detached(target).map(|detached| detached.at.clone()).unwrap_or_default();
                    let since = renewal.detached(target).and_then(|detached| Some(detached.quarantine.as_ref()?.since));
                    add(target, &at, &StopReason::Statement.marked(reason), advice.clone(), since, None);
                }
            }
        }
        all
    }

    /// Finds a quarantined target in the atomic database that has no pending resync. Such a target prevents the run
    /// from starting.
    pub(crate) fn quarantined_atomic_target(&self) -> Option<&super::Destination> {
        let unrequested = self.sources.iter().filter(|(name, _)| !self.request(name).is_any());
        let mut destinations = unrequested.flat_map(|(_, source)| self.targets_of(source)).map(|(_, it)| it);
        destinations.find(|it| it.is_quarantined() && it.is_atomic(&self.policy))
    }

    pub(super) fn recovery_advice(
        &self,
        no: TargetNo,
        name: &QualifiedName,
        source: &SourceTable,
        reason: &str,
    ) -> String {
        if self.resumable(no).is_some() {
            return self.resume_advice(no, name, reason);
        }

        let obstacle = self.stop_of(no).and_then(|stop| stop.resuming.obstacle());
        let manual = format!(
            "{} It cannot resume from the binlog, because {}.",
            self.manual_fix(no, name, source, reason),
            obstacle.unwrap_or("its exact position is not known")
        );

        let Some((due, attempts)) = self.next_retry(no) else { return manual };
        format!(
            "millstream rebuilds this target automatically at or after {} (attempt {}). To recover sooner: {manual}",
            utc(due),
            attempts.saturating_add(1)
        )
    }

    fn resume_advice(&self, no: TargetNo, name: &QualifiedName, reason: &str) -> String {
        let name = argument(name);

        if reason.contains(&FatalCause::UnknownTable.to_string()) {
            return format!(
                "Run `millstream resync -c FILE {name}`, which creates the table and reads it again. If you can \
                 restore it in Doris instead, `millstream retry -c FILE {name}` then resumes it from the binlog."
            );
        }

        let reread = format!(
            "Correcting a row in the source does not correct the binlog: after that, run \
             `millstream resync -c FILE {name}`, which reads the table again."
        );

        if StopReason::of_marked(reason) == Some(StopReason::ValueRefused) {
            let retry = if self.policy.first_retry.is_some() {
                String::new()
            } else {
                format!(" Then run `millstream retry -c FILE {name}`.")
            };
            let fix = if self.policy.replaces_bad_values {
                "If the error names a setting, change it"
            } else {
                "Change the setting that the error names, or set sink.on_bad_value = \"null\" (not for keys, partition \
                 columns and filters),"
            };
            return format!("{fix} and restart millstream.{retry} The target resumes from the binlog. {reread}");
        }

        let automatic = self.next_retry(no).map(|(due, attempts)| {
            format!(
                " millstream also does this automatically at or after {} (attempt {}).",
                utc(due),
                attempts.saturating_add(1)
            )
        });
        format!(
            "Fix what Doris reports. Then run `millstream retry -c FILE {name}`, which resumes the target from the binlog.{} {reread}",
            automatic.unwrap_or_default()
        )
    }

    fn manual_fix(&self, no: TargetNo, name: &QualifiedName, source: &SourceTable, reason: &str) -> String {
        let first = match StopReason::of_marked(reason) {
            Some(StopReason::ValueRefused) => {
                "Fix or delete the row in the source. Or change the setting that the error names, or exclude the column, \
                 and restart millstream. Then run"
            }
            Some(StopReason::LoadRefused) => "Fix what Doris reports. Then run",
            Some(StopReason::Statement | StopReason::TargetChanged) => "Run",
            _ => "Fix the cause. Then run",
        };

        let name = argument(name);
        let destination = self.destination(no).ok();
        let notes = &source.notes;
        let is_history = destination.is_some_and(|it| it.mode.is_history());
        let gap = if is_history { " No table gets the single changes since the quarantine." } else { "" };
        if destination.is_some_and(|it| it.shard.is_some()) {
            let then = if is_history { "moves its earlier history to a dated table" } else { "removes its stale rows" };
            return format!(
                "{first} `millstream resync -c FILE {name}`. This reads the shard again, and then {then}.{gap}"
            );
        }

        // Recommend truncation, which needs fewer privileges, only if Doris has rejected a rebuild and no data would be
        // lost.
        if !notes.rebuild_refused
            || is_history
            || notes.keeps_rows
            || notes.targets.any(|target| target.dropped.is_some())
            || notes.keeps_deleted
            || notes.targets.any(|target| target.awaits_replacement || !target.kept.of(Mode::Upsert).is_empty())
        {
            let first = if notes.rebuild_refused { "Fix what Doris reports. Then run" } else { first };
            return format!(
                "{first} `millstream resync -c FILE {name}`. This rebuilds the quarantined target from the source. If \
                 the old table has values that the new one lacks, it is kept under a dated name.{gap}"
            );
        }

        let only = if source.targets.len() > 1 { "--quarantined " } else { "" };
        format!(
            "{first} `millstream resync -c FILE --truncate {only}{name}`. This empties the quarantined target and \
             reloads it."
        )
    }

    /// Describes how a table's targets differ from the source.
    pub(crate) fn summary(
        &self,
        name: &QualifiedName,
        source: &SourceTable,
        migrations: &Migrations,
    ) -> Option<String> {
        let targets = Vec::from_iter(self.targets_of(source).map(|(_, target)| &target.name));
        source.notes.summary(name, &targets, migrations)
    }

    /// Describes the sweep, schema change or rebuild in progress on a table's targets. `last_failure` returns why a
    /// target's last step failed.
    pub(crate) fn activity<'h>(
        &self,
        source: &SourceTable,
        last_failure: impl Fn(TargetNo) -> Option<&'h str>,
    ) -> Option<String> {
        self.targets_of(source).find_map(|(no, destination)| {
            let is_swept = |change: &Altering| change.steps == [Step::Sweep];
            if destination.sweep.is_some() && destination.altering().is_none_or(is_swept) {
                let last_failure = last_failure(no).map_or_else(String::new, |why| format!(" ({why})"));
                return Some(format!(
                    "stale rows are removed from {} when all rows have been written again{last_failure}",
                    destination.name
                ));
            }

            if let Some(change) = destination.altering() {
                let last_failure = last_failure(no).map_or_else(String::new, |why| format!(" ({why})"));
                return Some(format!(
                    "its table in Doris is being changed for {:?}{last_failure}",
                    change.trigger.as_str()
                ));
            }

            let table = &destination.name.table;
            destination.rebuild.as_ref().map(|rebuild| {
                let changes = if rebuild.feed.is_some() { "still gets" } else { "gets no" };
                format!(
                    "rebuilding: queries on {table} see the old table until the new one is filled; it {changes} changes"
                )
            })
        })
    }
}
