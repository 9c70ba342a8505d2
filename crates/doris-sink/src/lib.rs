#![doc = include_str!("../README.md")]
//!
//! # Architecture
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
//! # Terms
//!
//! * **Target**: the Doris table that receives the rows of a source table.
//! * **Load**: one Stream Load.
//! * **Partial row**: a row image that lacks some columns, because `binlog_row_image` is not FULL.
//! * **Epoch**: the loads that belong to one checkpoint and are committed together.
//! * **Era**: a number that increases with each start of a pipeline. It forms the high bits of sequence numbers.
//! * **Sequence number**: orders all row changes. In an upsert target, the highest one for a key wins.
#![forbid(unsafe_code)]

pub mod batch;
#[doc(hidden)]
pub mod buckets;
pub mod classify;
pub mod client;
pub mod cluster;
mod columns;
#[doc(hidden)]
pub mod definition;
pub mod encode;
mod error;
mod fields;
#[doc(hidden)]
pub mod flexible;
pub mod jsonl;
pub mod label;
pub mod layout;
pub mod merged;
#[doc(hidden)]
pub mod mirror;
mod mutex;
mod plan;
mod privileges;
mod redact;
mod replication;
pub mod request;
pub mod response;
pub mod retry;
mod schema_step;
mod secrets;
mod sql_error;
pub mod table;
pub mod txn;
pub mod types;
#[doc(hidden)]
pub mod verify;
mod words;

pub use batch::{Batch, BatchRow, Body, Lines, Pushed};
pub use classify::{AbortOutcome, CommitOutcome};
pub use client::{ClientOptions, DorisClient, Load, LoadStyle, Loaded};
pub use cluster::Cluster;
pub use encode::{
    Binary, Conversion, EncodeError, EncodeOptions, Extent, Format, ImageEncoder, InvalidDate, KeySpan, Op, RowEncoder,
    RowMeta, UnknownZone, ValueRules, Zone,
};
pub use error::{Domain, SinkError};
pub use jsonl::EventEncoder;
pub use label::Label;
pub use replication::Replication;
pub use request::{GroupCommit, TwoPhase, TxnRef};
pub use table::{Mode, Refused, TargetTable};
pub use txn::TxnFact;
pub use types::DorisType;
