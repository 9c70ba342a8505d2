//! Reads the binlog stream from the source.

pub(crate) mod events;
pub(crate) mod failover;
pub(crate) mod identity;
mod payload;
mod reader;
mod scan;
pub(crate) mod unwanted;

pub use events::RawEvent;
pub(crate) use reader::ReadAhead;
pub use reader::{Batch, SourceReader, StreamEnd, StreamPlan};
pub use scan::{ScanError, file_created, gtids_at};
