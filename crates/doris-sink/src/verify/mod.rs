//! Rows as texts that Doris can compute too, and the statements that ask it for them. For `millstream verify`; not a stable interface.
//!
//! The text of a row is that of each field behind its length (`2:42`), or `N` for NULL. It is written here, not by the encoder of
//! loads, so that a fault of the encoder shows as a difference.

mod dialect;
mod hash;
mod key;
mod layout;
mod line_hash;
mod session;
mod text;
mod value;

pub use dialect::Dialect;
pub use hash::{RowHash, Sums};
pub use key::{KeyPart, SinkKey, SinkRange};
pub use layout::{Layout, LeftOut};
pub(crate) use line_hash::{LineHasher, LineSums};
pub use line_hash::{LoadSums, is_hashed, line_hash};
pub use session::{LoadedRows, Session, StoredRow};
pub use text::{Field, RowText};
pub use value::plain_decimal;
