//! The logic of exactly-once delivery, without I/O: epochs, checkpointing before committing, and recovery after a
//! restart.
//!
//! In each epoch, all loads are PRECOMMITTED, the checkpoint (the *record*) is made durable, every transaction is
//! committed by ID, and the checkpoint is marked as committed. The next epoch fills and uploads concurrently, but its
//! checkpoint waits for that mark.

mod atomic;
mod choices;
mod epoch;
mod kind;
mod record;
mod recovery;
mod resume;
mod saved;
mod shared;

pub(crate) use crate::offset::BinlogOffset;
pub use crate::offset::{PartialTxn, SourceKind, SourceOffset, TargetOffset, TxnId};
pub(crate) use atomic::{PublishStep, Waiting, next_move};
pub(crate) use choices::ChoiceFact;
pub use epoch::{Delivery, Extra, PrecommitAge, Sealed, Step};
pub(crate) use kind::TargetKind;
pub(crate) use record::{CommitPermit, Tie};
pub use record::{EpochRecord, LoadEnd, LoadId, LoadRecord, TargetChange, TargetNo, TargetState, XaChange};
pub use recovery::{LoadAction, LoadFate, RecoveryPlan, TxnFact, fate, plan};
pub(crate) use recovery::{is_leftover, smallest};
pub(crate) use resume::Progress;
pub use resume::resume;
pub(crate) use saved::{SavedFact, plan_saved};
pub(crate) use shared::{in_order, plan_shared, saved_in_order};
