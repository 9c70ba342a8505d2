//! What an operator does to Doris, to the source servers or to the process.

use super::super::kind::Feature::{BadValue, History, Never};
use super::{Action, Event, Restart};

pub(super) const EVENTS: &[Event] = &[
    Event::new("doris_drop_table", Action::Doris(|target| format!("DROP TABLE {target}"))),
    Event::new("doris_drop_column", Action::Doris(|target| format!("ALTER TABLE {target} DROP COLUMN a"))),
    // The backup needs a successful `wait`, which the gap of a bad value prevents.
    Event::new("doris_restore", Action::Restore).only(|kind| !kind.has(Never) && !kind.has(BadValue)),
    Event::new("doris_replace_column", Action::ReplaceColumn).only(|kind| !kind.has(Never) && !kind.has(BadValue)),
    Event::new("resync", Action::Resync("")),
    Event::new("resync_sweep", Action::Resync("--sweep")),
    Event::new("resync_rebuild", Action::Resync("--rebuild")),
    Event::new("resync_truncate", Action::Resync("--truncate")),
    Event::new("resync_all_rebuild", Action::Restart(Restart::Resync("resync --all --rebuild"))),
    Event::new("resync_all_truncate", Action::Restart(Restart::Resync("resync --all --truncate"))),
    Event::new("lose_state", Action::Restart(Restart::StateLost)).only(|kind| !kind.has(Never)),
    Event::new("kill", Action::Restart(Restart::Killed)),
    Event::new("rotate_passwords", Action::RotatePasswords),
    Event::new("switchover", Action::SwitchOver),
    Event::new("wait", Action::Wait),
    Event::new("erase", Action::Erase),
    Event::new("repair_range", Action::RepairRange)
        .only(|kind| !(kind.has(Never) || kind.has(History) || kind.lacks_key())),
];
