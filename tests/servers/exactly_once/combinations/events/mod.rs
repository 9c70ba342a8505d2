//! What can happen to a table. An event also sets the [`Leeway`]: the differences from the source that the manual
//! documents for that event.

mod alters;
mod operations;
mod settings;
mod tables;

use super::cell::Cell;
use super::kind::Kind;

pub(super) struct Event {
    pub(super) name: &'static str,
    pub(super) action: Action,
    /// Whether the event applies to a kind of target.
    pub(super) fits: fn(Kind) -> bool,
    /// Changes the tables or the settings that the test case starts with.
    pub(super) prepare: fn(&mut Cell),
    /// How an operator corrects the configuration, if `status` advises a change.
    pub(super) correction: Option<fn(&mut Cell)>,
}

#[derive(Clone, Copy)]
pub(super) enum Action {
    /// Statements at the source.
    Source(fn(&mut Cell) -> String),
    /// A statement to run in Doris, built from the target's name.
    Doris(fn(&str) -> String),
    /// The target is restored from a backup that lacks an update.
    Restore,
    /// A column is dropped in Doris, and added again at once.
    ReplaceColumn,
    /// A row is damaged in Doris, and `resync` with these options must repair it.
    Resync(&'static str),
    /// A restart with other settings for the test case.
    Settings(fn(&mut Cell)),
    /// A restart with other settings, a change that the test case's targets miss, and a restart with the earlier settings.
    EditAndUndo(fn(&mut Cell)),
    /// A restart that affects every table, so other events cannot share its pipeline.
    Restart(Restart),
    /// The source and Doris accounts get new passwords, and the binlog connection is closed.
    RotatePasswords,
    /// The source becomes read-only and stays up, and its replica gets the writes.
    SwitchOver,
    /// A scheduler asks `wait` and `ms_freshness` whether the data is complete.
    Wait,
    /// A row is deleted in the source, and erased after the recovery.
    Erase,
    /// After the recovery, a row is damaged in Doris, and `verify --where` must repair it.
    RepairRange,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Restart {
    Killed,
    /// The state directory is deleted, and the next start follows the advice for that.
    StateLost,
    /// A restart after this `resync` command.
    Resync(&'static str),
    TimeZone(&'static str),
}

impl Event {
    const fn new(name: &'static str, action: Action) -> Self {
        Self { name, action, fits: |_| true, prepare: |_| (), correction: None }
    }

    const fn only(self, fits: fn(Kind) -> bool) -> Self {
        Self { fits, ..self }
    }

    const fn after(self, prepare: fn(&mut Cell)) -> Self {
        Self { prepare, ..self }
    }

    const fn corrected_by(self, correction: fn(&mut Cell)) -> Self {
        Self { correction: Some(correction), ..self }
    }

    pub(super) const fn is_in_doris(&self) -> bool {
        matches!(self.action, Action::Doris(_) | Action::Restore | Action::ReplaceColumn)
    }

    /// The name of the event's group. Events in the same group can share a pipeline.
    pub(super) const fn group(&self) -> &'static str {
        match self.action {
            Action::Source(_) | Action::Doris(_) | Action::Resync(_) | Action::Erase | Action::RepairRange => "tables",
            Action::Settings(_) | Action::EditAndUndo(_) => "settings",
            Action::Restart(_)
            | Action::RotatePasswords
            | Action::SwitchOver
            | Action::Restore
            | Action::ReplaceColumn
            | Action::Wait => self.name,
        }
    }
}

pub(super) fn all() -> impl Iterator<Item = &'static Event> {
    [alters::EVENTS, tables::EVENTS, operations::EVENTS, settings::EVENTS].into_iter().flatten()
}

const fn source(name: &'static str, statements: fn(&mut Cell) -> String) -> Event {
    Event::new(name, Action::Source(statements))
}

fn follow_drops(cell: &mut Cell) {
    cell.settings.drops = Some("follow");
}

fn keep_drops(cell: &mut Cell) {
    cell.settings.drops = Some("keep");
}
