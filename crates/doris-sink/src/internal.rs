//! What the other crates of millstream, their tests and the fuzz targets use. Any of it can change at any time.
//!
//! Export only items that are used elsewhere, or that appear in the signature of one. The compiler then reports the
//! others once they are unused.

pub use crate::batch::{BatchRow, Lines};
pub use crate::buckets::{MAX_TABLET_BYTES, PartitionSize};
pub use crate::classify::{FatalCause, reports_overload};
pub use crate::client::alter::create::report_copy;
pub use crate::client::alter::{Alter, Altered};
pub use crate::client::catalog::Catalog;
pub use crate::client::catalog::column_ids::ColumnId;
pub use crate::client::catalog::names::NameSum;
pub use crate::client::catalog::partitions::{PartitionLister, PartitionVersion};
pub use crate::client::checks::Checks;
pub use crate::client::checks::grants::Right;
pub use crate::client::checks::known_path::KnownPath;
pub use crate::client::checks::probe::Probe;
pub use crate::client::load::body::ZeroCopy;
pub use crate::client::load::body::{Parts, Stored};
pub use crate::client::load::pacing::{Pacing, Wait};
pub use crate::client::load::sender::Sender;
pub use crate::client::load::state::MANY_RUNS;
pub use crate::client::load::transaction::{Begun, POSITIONS, PositionRow, SqlCommit, SqlTransaction, StagedRows};
pub use crate::client::load::unanswered::{LoadedRows, TrackedLoad, UnansweredLoad};
pub use crate::client::ownership::Ownership;
pub use crate::client::ownership::claims::{CLAIMS, Claim, ClaimState, ClaimTable};
pub use crate::client::ownership::fence::{Admission, Fence, Scope, TableStatement};
pub use crate::client::ownership::marks::{Numbers, mark_columns};
pub use crate::client::removal::Removal;
pub use crate::client::removal::remnants::Remnant;
pub use crate::client::removal::sweep::StaleRows;
pub use crate::client::sql::copy::{Copied, RowSet};
pub use crate::client::sql::idle::IdleSessions;
pub use crate::client::sql::key_ranges::KeyRange;
pub use crate::client::sql::optional::limiting_unknown_errors;
pub use crate::client::sql::sessions::{SESSIONS, on_session};
pub use crate::client::sql::shards::Shard;
pub use crate::client::sql::{Sql, literal};
pub use crate::cluster::Cluster;
pub use crate::columns::with_nulls;
pub use crate::definition::{Carried, recreate};
pub use crate::encode::bad_value::{BadValue, FAILED_EXPRESSION, Recorder, SharedRecorder};
pub use crate::encode::{
    Conversion, Converting, Extent, ImageEncoder, KeySpan, LoadSizer, PiecedRow, RowEncoding, STRING_LIMIT, ToJson,
    UnknownZone, ValueRules, Zone,
};
pub use crate::error::Domain;
pub use crate::jsonl::EventEncoder;
pub use crate::label::NotALabel;
pub use crate::layout::{Comments, Period, TableLayout, index_parts, is_reserved_property};
pub use crate::merged::{SHARD, shard_name_problem};
pub use crate::replication::Replication;
pub use crate::request::TxnRef;
pub use crate::retry::Backoff;
pub use crate::schema_step::SchemaStep;
pub use crate::table::{
    APPEND_SEQ, DELETE_SIGN, ExistingColumn, ExistingTable, FoundTable, Meta, Model, Partitions, ROW_ID, SEQUENCE_COL,
    Source, TargetColumn, quote_name,
};
pub use crate::txn::{TxnFact, TxnRow};
pub use crate::types::{DorisType, RefusedColumn, doris_type};
pub use crate::words::says;

/// Flexible partial updates, in which each row has its own set of columns.
pub mod flexible {
    pub use crate::flexible::{columns_header, enable_sql, is_flexible, is_supported, join};
}

/// Chooses the rows that the deletes of a table without a key remove.
pub mod mirror {
    pub use crate::mirror::{Change, Choice, Chooser, ComparedColumn, Lookup, has_deletes};
}

/// Parses and classifies Doris' replies.
pub mod replies {
    pub use crate::classify::{
        LoadOutcome, RetryCause, StatementRefusal, classify_abort, classify_commit, classify_load,
        classify_no_redirect, classify_statement,
    };
    pub use crate::response::{
        Backend, Existing, LoadReply, LoadStatus, Message, NoReply, TxnReply, backends, parse_frontend, parse_load,
        parse_txn,
    };
}

/// Converts the rows of a `SELECT`.
pub mod selected {
    pub use crate::encode::selected::convert;
}

/// Reads and hashes the rows of a target, to compare them with the source.
pub mod verify {
    pub use crate::verify::{
        Dialect, Field, KeyPart, Layout, LeftOut, LoadSums, LoadedRows, RowHash, RowHasher, RowText, Session, SinkKey,
        SinkRange, StoredRow, Sums, is_hashed, line_hash, plain_decimal,
    };
}
pub use crate::load_clock::LOADED_AT;

/// See [`LOADED_AT`].
pub mod load_clock {
    pub use crate::load_clock::{cut, now, pass, text};
}
