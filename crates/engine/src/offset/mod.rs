//! Binlog positions of the stream and of each target.

mod source;
mod target;
mod xa;

pub use source::{BinlogOffset, SourceKind, SourceOffset, TxnId};
pub use target::{PartialTxn, TargetOffset};
pub use xa::{XaCheckpoint, Xid};
