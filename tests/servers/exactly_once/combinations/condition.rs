//! The state that a table is in when the event happens.

use std::fmt;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::wait;

use super::Stop;
use super::events::{Action, Event};
use super::kind::{Feature, Kind};
use super::run::Run;
use super::settle::Goal;
use super::table::Step;

const SLOW_JOB: Duration = Duration::from_secs(600);
const LATE_LOAD: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Live,
    /// The table's first snapshot has been started and is paused.
    Snapshot,
    /// The table was quarantined, the command that `status` advises was run, and the resulting snapshot is paused.
    Rebuilding,
    /// The healthy table has got `resync --rebuild`, whose snapshot is paused. The event is a second one.
    Resynced,
    /// Like `Resynced`, but the rebuild is for a wider key, which freezes the old table.
    Widened,
    /// The table is quarantined because of a bad value, and an operator later runs `resync`.
    Quarantined,
    Stopped,
    /// The process is stopped, and the binlog with the event is purged before it starts again.
    Purged,
    /// Like `Purged`, with `source.on_purged = "rebuild"`.
    AutoRebuild,
    /// Like `Purged`, but an operator runs `skip`, so that the tables are compared.
    Skipped,
    /// The table's first snapshot waits for `snapshot.throttle_query`.
    Throttled,
    /// The table is quarantined because of a bad value. An operator later corrects the setting, and the table resumes
    /// from the binlog.
    Corrected,
    /// The table is quarantined because Doris has rejected a load, and an operator later runs `retry`.
    Rejected,
    /// The table is parked, because it was altered again while Doris ran a slow schema change.
    Parked,
    /// With `label` delivery, a complete load of the table waits in front of the BE, and arrives after the event.
    Unanswered,
}

impl Condition {
    pub(super) const ALL: [Self; 15] = [
        Self::Resynced,
        Self::Widened,
        Self::Live,
        Self::Snapshot,
        Self::Rebuilding,
        Self::Quarantined,
        Self::Stopped,
        Self::Purged,
        Self::AutoRebuild,
        Self::Skipped,
        Self::Throttled,
        Self::Corrected,
        Self::Rejected,
        Self::Parked,
        Self::Unanswered,
    ];

    pub(super) fn fits(self, kind: Kind) -> bool {
        match self {
            Self::Snapshot | Self::Throttled | Self::AutoRebuild | Self::Skipped => !kind.has(Feature::Never),
            Self::Rebuilding | Self::Quarantined | Self::Corrected => {
                !kind.has(Feature::BadValue) && !kind.has(Feature::Init)
            }
            // The automatic retry would end the quarantine at an unknown time.
            Self::Rejected => !kind.has(Feature::Init),
            Self::Widened => !kind.is_append() && !kind.lacks_key() && !kind.has(Feature::Shard),
            Self::Live | Self::Stopped | Self::Purged | Self::Resynced | Self::Parked | Self::Unanswered => true,
        }
    }

    /// Whether the event can happen in this condition.
    pub(super) fn allows(self, event: &Event) -> bool {
        let is_current = matches!(self, Self::Live | Self::Stopped);
        match event.action {
            // A backup is outdated only if its table has got a change since.
            Action::Restore => is_current || self.is_purged(),
            Action::ReplaceColumn => is_current,
            _ => true,
        }
    }

    pub(super) const fn is_purged(self) -> bool {
        matches!(self, Self::Purged | Self::AutoRebuild | Self::Skipped)
    }

    /// Starts the pipeline and brings the first table of each test case into the condition.
    pub(super) fn enter(self, run: &mut Run<'_>) -> Result<(), Stop> {
        match self {
            Self::Snapshot => run.start_with_paused_snapshots()?,
            Self::Throttled => run.start_throttled()?,
            _ => run.start_first()?,
        }
        run.write(Step::AfterStart);
        run.settle(if matches!(self, Self::Snapshot | Self::Throttled) { Goal::Reading } else { Goal::Equal })?;
        run.note_kept_rows();
        match self {
            Self::Live | Self::Snapshot | Self::Throttled => Ok(()),
            Self::Stopped | Self::Purged | Self::AutoRebuild | Self::Skipped => run.pipeline.stop(),
            Self::Quarantined | Self::Corrected => quarantine(run),
            Self::Rejected => reject_loads(run),
            Self::Parked => park(run),
            Self::Unanswered => withhold_loads(run),
            Self::Resynced | Self::Widened => {
                run.pipeline.command("pause snapshots")?;
                let tables = Vec::from_iter(run.cells.iter().map(|cell| cell.tables[0].to_string()));
                if self == Self::Resynced {
                    run.pipeline.command(&format!("resync --rebuild {}", tables.join(" ")))?;
                } else {
                    run.sql(&String::from_iter(tables.iter().map(|table| {
                        format!("SET STATEMENT sql_mode = '' FOR ALTER TABLE {table} MODIFY id INT UNSIGNED NOT NULL;")
                    })));
                }
                run.settle(Goal::Reading)
            }
            Self::Rebuilding => {
                quarantine(run)?;
                run.pipeline.command("pause snapshots")?;
                run.settle(Goal::Reading)
            }
        }
    }

    /// Lets the pipeline continue. A quarantine ends later, when the test runs the command that `status` advises.
    pub(super) fn leave(self, run: &mut Run<'_>) -> Result<(), Stop> {
        match self {
            Self::Live | Self::Quarantined | Self::Corrected | Self::Rejected => Ok(()),
            Self::Parked => {
                run.settle(Goal::CaughtUp)?;
                run.rig.sim().clear_knobs();
                run.rig.sim().advance(SLOW_JOB);
                Ok(())
            }
            Self::Unanswered => {
                run.settle(Goal::CaughtUp)?;
                deliver_loads(run);
                Ok(())
            }
            Self::Throttled => {
                run.settle(Goal::CaughtUp)?;
                run.end_throttle();
                Ok(())
            }
            Self::Snapshot | Self::Rebuilding | Self::Resynced | Self::Widened => {
                run.settle(Goal::CaughtUp)?;
                run.pipeline.command("resume").map(drop)
            }
            Self::Stopped => run.start(),
            Self::Purged | Self::AutoRebuild => {
                purge(run);
                run.start()
            }
            Self::Skipped => {
                purge(run);
                if run.pipeline.outputs().0.join("state").exists() {
                    run.pipeline.command("skip")?;
                }
                run.start()
            }
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

fn quarantine(run: &mut Run<'_>) -> Result<(), Stop> {
    let statements: String = run.cells.iter().map(|cell| cell.tables[0].transient_row("2026-00-01")).collect();
    run.sql(&statements);
    run.settle(Goal::Quarantined)
}

fn reject_loads(run: &mut Run<'_>) -> Result<(), Stop> {
    for cell in &run.cells {
        run.rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&cell.prefix));
    }
    let statements: String = run.cells.iter().map(|cell| cell.tables[0].transient_row("2026-01-01")).collect();
    run.sql(&statements);
    run.settle(Goal::Quarantined)?;
    run.rig.sim().clear_knobs();
    Ok(())
}

/// The withheld loads have a row that the source deletes afterwards.
fn withhold_loads(run: &mut Run<'_>) -> Result<(), Stop> {
    let ms = u64::try_from(LATE_LOAD.as_millis()).unwrap();
    for cell in &run.cells {
        run.rig.sim().set(Knob::once(Fault::LateBegin { ms }).table(&cell.prefix));
    }

    let statements: String = run.cells.iter().map(|cell| cell.tables[0].transient_row("2026-01-01")).collect();
    let (deletes, inserts): (Vec<_>, Vec<_>) = statements.lines().partition(|line| line.starts_with("DELETE"));
    for statements in [inserts, deletes] {
        run.sql(&statements.concat());
        run.settle(Goal::CaughtUp)?;
    }
    Ok(())
}

pub(super) fn deliver_loads(run: &Run<'_>) {
    run.rig.sim().clear_knobs();
    run.rig.sim().advance(LATE_LOAD);
}

fn park(run: &mut Run<'_>) -> Result<(), Stop> {
    let alter = |run: &Run<'_>, clause| {
        String::from_iter(run.cells.iter().map(|cell| format!("ALTER TABLE {} {clause};", cell.tables[0])))
    };
    run.sql(&alter(run, "ADD parking INT"));
    run.settle(Goal::Equal)?;
    run.rig.sim().set(Knob::always(Fault::HeavyJob { ms: u64::try_from(SLOW_JOB.as_millis()).unwrap() }));
    run.sql(&(alter(run, "MODIFY parking BIGINT") + &alter(run, "DROP parking")));
    run.settle(Goal::Parked)
}

fn purge(run: &mut Run<'_>) {
    run.skip_changes();
    run.server.end_dumps();
    run.sql("FLUSH BINARY LOGS");
    // MariaDB keeps a file until its transactions are durable in InnoDB.
    wait::until("the purge of the binlog", || {
        run.server.sql(&format!("PURGE BINARY LOGS TO '{}'; SHOW BINARY LOGS", run.server.position().0)).len() == 1
    });
}
