//! [`Stream`] adapters for rows and binlog events.

use bytes::Bytes;
use futures_util::stream::{Stream, try_unfold};

use super::{BinlogStream, Rows};
use crate::error::Error;
use crate::response::Row;

impl<'c> Rows<'c> {
    /// Converts the remaining rows of the current result into a [`Stream`], which ends after the first error.
    pub fn into_stream(self) -> impl Stream<Item = Result<Row, Error>> + Send + Unpin + 'c {
        Box::pin(try_unfold(self, |mut rows| async move { Ok(rows.next().await?.map(|row| (row, rows))) }))
    }
}

impl BinlogStream {
    /// Converts the dump into a [`Stream`] of events, which ends after the first error.
    ///
    /// The stream cannot [`acknowledge`](Self::acknowledge) events, so use [`next`](Self::next) for a semi-synchronous
    /// dump.
    pub fn into_stream(self) -> impl Stream<Item = Result<Bytes, Error>> + Send + Unpin {
        // The state is moved for every event, and the box keeps that cheap.
        let dump = Box::new(self);
        Box::pin(try_unfold(dump, |mut dump| async move { Ok(dump.next().await?.map(|event| (event, dump))) }))
    }
}
