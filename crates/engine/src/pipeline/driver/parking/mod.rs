//! Takes tables that have to wait off the stream, and lets them catch up.

pub(super) mod blockers;
pub(super) mod budget;
mod burst;
pub(super) mod catch_up;
#[cfg(feature = "mutants")]
pub(super) mod random_parking;
pub(super) mod resume;
pub(super) mod uncertain;
