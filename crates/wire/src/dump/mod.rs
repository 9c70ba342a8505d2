//! Binlog dumps: building the request and parsing the packets of the response.
//!
//! ```text
//! BinlogDump: statement()  -> COM_QUERY
//!             [command::register_replica]
//!             request()    -> COM_BINLOG_DUMP or COM_BINLOG_DUMP_GTID
//! payload -> DumpReader::handle -> an event | the end
//!             after an event that wants an acknowledgement: PacketCodec::begin_answer,
//!             and command::acknowledge, by PacketCodec::encode_apart, once it is safe
//! ```
//!
//! | | MySQL | MariaDB |
//! |---|---|---|
//! | start by file and position | below 4 GiB | below 4 GiB |
//! | start by GTID | the replica's full GTID set | the last GTID of each domain |
//! | checksums | the replica must declare support | the replica must declare support |
//! | heartbeats | version 1; version 2 since 8.0.26 | version 1 |
//! | duplicate UUID | ends the older dump | ignored |
//! | duplicate server id | ends the older dump, unless both sent a UUID | ends the older dump |

mod options;
mod position;
mod reader;

pub use options::{BinlogDump, DumpChecksum, DumpStart};
pub use position::BinlogPosition;
pub use reader::{DumpEvent, DumpReader};
