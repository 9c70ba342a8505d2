//! The state that a table is in when the event happens.

use std::fmt;

use millstream_tests::wait;

use super::Stop;
use super::kind::{Feature, Kind};
use super::run::Run;
use super::settle::Goal;
use super::table::Step;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Live,
    /// Its first snapshot has been started and is paused.
    Snapshot,
    /// It was quarantined, the advice was followed, and the snapshot for that is paused.
    Rebuilding,
    Quarantined,
    Stopped,
    /// The process is stopped, and the binlog with the event is purged before it starts again.
    Purged,
}

impl Condition {
    pub(super) const ALL: [Self; 6] =
        [Self::Live, Self::Snapshot, Self::Rebuilding, Self::Quarantined, Self::Stopped, Self::Purged];

    pub(super) fn fits(self, kind: Kind) -> bool {
        self != Self::Snapshot || !kind.has(Feature::Never)
    }

    /// Starts the pipeline and brings the first table of each cell into the condition.
    pub(super) fn enter(self, run: &mut Run<'_>) -> Result<(), Stop> {
        if self == Self::Snapshot {
            run.start_with_paused_snapshots()?;
            run.write(Step::AfterStart);
            return run.settle(Goal::Reading);
        }
        run.start_first()?;
        run.write(Step::AfterStart);
        run.settle(Goal::Equal)?;
        match self {
            Self::Live | Self::Snapshot => Ok(()),
            Self::Stopped | Self::Purged => run.pipeline.stop(),
            Self::Quarantined => quarantine(run),
            Self::Rebuilding => {
                quarantine(run)?;
                run.pipeline.command("pause snapshots")?;
                run.settle(Goal::Reading)
            }
        }
    }

    /// Lets the pipeline continue. A quarantine ends later, when the advice is followed.
    pub(super) fn leave(self, run: &mut Run<'_>) -> Result<(), Stop> {
        match self {
            Self::Live | Self::Quarantined => Ok(()),
            Self::Snapshot | Self::Rebuilding => {
                run.settle(Goal::CaughtUp)?;
                run.pipeline.command("resume").map(drop)
            }
            Self::Stopped => run.start(),
            Self::Purged => {
                purge(run);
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
    let statements: String = run.cells.iter().map(|cell| cell.tables[0].poison()).collect();
    run.sql(&statements);
    run.settle(Goal::Quarantined)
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
