//! The state as one object of an object store (`state.url`), replaced by conditional writes only. Whoever wrote it last owns the pipeline:
//! one request is lock, fence and state. docs/internals/standby.md has the rules.

mod bucket;
#[cfg(feature = "remote-state")]
mod cloud;
mod head;
mod lease;
mod loads;
mod object;
mod races;
mod unanswered;

pub(crate) use head::{Head, Seen};
pub use head::{Settled, settle};
pub use lease::Lease;
pub(crate) use object::Engine;
pub(crate) use races::RACES;
pub use unanswered::Unanswered;
