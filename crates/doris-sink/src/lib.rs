#![doc = include_str!("../README.md")]
//!
//! # From a row to a load
//!
//! A row reaches Doris in four steps:
//!
//! 1. [`TargetTable::plan`] derives the definition of the Doris table from the source schema.
//! 2. [`RowEncoder`] encodes each row as a line of JSON or CSV.
//! 3. [`Batch`] collects the lines of one load. In upsert mode it keeps only the last change per key.
//! 4. [`DorisClient::load`] sends the sealed [`Body`] with a [`Label`] ([`DorisClient::load_as`] for CSV). Retries use
//!    the same bytes and label, so Doris loads the rows only once.
//!
//! Decisions are made by code without I/O: [`classify`] interprets replies, [`txn`] chooses the next step, and
//! [`request`] builds paths and headers. Only [`client`] opens connections.
//!
//! # Two-phase commit
//!
//! A load with [`TwoPhase::Yes`] stays invisible until [`DorisClient::commit`] is called with its transaction id.
//! [`DorisClient::abort`] discards it. After a crash that has lost the id, [`DorisClient::label_status`] shows what
//! became of a label, and [`DorisClient::abort_label`] discards its load.
//!
//! # Terms
//!
//! * **Target**: the Doris table that receives the rows of a source table.
//! * **Load**: one Stream Load.
//! * **Partial row**: a row image that lacks some columns, because `binlog_row_image` is not FULL.
//! * **Epoch**: the loads that belong to one checkpoint and are committed together.
//! * **Era**: a number that increases with each start of a pipeline. It forms the high bits of sequence numbers.
//! * **Sequence number**: orders all row changes. In an upsert target, the highest one for a key wins.
#![forbid(unsafe_code)]

mod batch;
mod buckets;
pub mod classify;
pub mod client;
mod cluster;
mod columns;
mod definition;
mod encode;
mod error;
mod fields;
mod flexible;
#[doc(hidden)]
pub mod internal;
mod jsonl;
mod label;
mod layout;
mod load_clock;
mod merged;
mod mirror;
mod mutex;
mod plan;
mod privileges;
mod redact;
mod replication;
pub mod request;
mod response;
mod retry;
mod schema_step;
mod secrets;
mod sql_error;
mod table;
pub mod txn;
mod types;
mod verify;
mod words;

pub use batch::{Batch, Body, Pushed};
pub use classify::{AbortOutcome, CommitOutcome};
pub use client::{ClientOptions, Compression, DorisClient, Load, LoadBody, LoadStyle, Loaded};
pub use encode::{Binary, EncodeError, EncodeOptions, Format, InvalidDate, Op, RowEncoder, RowMeta};
pub use error::SinkError;
pub use label::{Label, LabelOverflow};
pub use request::{GroupCommit, TwoPhase};
pub use table::{Mode, Refused, TargetTable};
pub use txn::TxnStatus;
