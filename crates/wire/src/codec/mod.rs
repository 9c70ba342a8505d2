//! Byte-level primitives for the MySQL protocol and the binlog: a bounds-checked reader, a writer and a small error
//! type.
//!
//! Every read is given a field name for error messages, and no read panics. A length from the input is checked against
//! the available bytes before it is used to size anything.

mod bitmap;
mod error;
mod reader;
mod writer;

pub use bitmap::{Bitmap, Bits};
pub use error::{ParseError, ParseErrorKind};
pub use reader::Reader;
pub use writer::{LengthMark, Writer};
