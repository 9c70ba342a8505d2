//! Binlog positions of the stream and of each target.

pub(crate) mod history;
mod source;
mod target;
mod xa;

pub use source::{BinlogOffset, SourceKind, SourceOffset, TxnId};
pub use target::{PartialTxn, TargetOffset};
pub use xa::{AwaitedXa, XaCheckpoint, Xid};
