use std::sync::Arc;

use super::connection::Connection;
use crate::error::Error;
use crate::query::QueryEvent;
use crate::response::{ColumnDefinition, OkPacket, Row, RowFormat};

/// The rows of a statement, read from the connection on demand.
///
/// A CALL can return several results. [`next`](Self::next) stops at the end of the current result, and
/// [`next_result`](Self::next_result) advances to the next one. If you drop this value early, the connection's next
/// command first reads and discards the rest of the response, including any server errors in it.
#[derive(Debug)]
pub struct Rows<'c> {
    connection: &'c mut Connection,
    columns: Arc<[ColumnDefinition]>,
    format: RowFormat,
    /// The end of the current result, once it was read.
    end: Option<OkPacket>,
}

impl<'c> Rows<'c> {
    pub(super) fn new(connection: &'c mut Connection, format: RowFormat) -> Self {
        Self { connection, columns: Arc::new([]), format, end: None }
    }

    /// Reads up to the first row of a result, or to the end of one without rows.
    pub(super) async fn begin(&mut self) -> Result<(), Error> {
        self.columns = Arc::new([]);
        self.end = None;
        loop {
            match self.connection.step_with_packet().await?.0 {
                QueryEvent::Columns(columns) => {
                    self.columns = columns;
                    return Ok(());
                }
                QueryEvent::Done { ok, .. } => {
                    self.end = Some(ok);
                    return Ok(());
                }
                _ => {}
            }
        }
    }

    /// The columns, in the same order as a row's values. Empty if the result is not a result set.
    #[must_use]
    pub fn columns(&self) -> &[ColumnDefinition] {
        &self.columns
    }

    /// Returns the next row of the current result, or `None` after the last one. Cancel safe.
    ///
    /// # Errors
    /// Fails if the server sends an error instead of a row. No more rows follow, and the connection stays usable unless
    /// the error is fatal. Also fails if the connection is broken: a closed socket is always an error, never the end of
    /// the rows.
    pub async fn next(&mut self) -> Result<Option<Row>, Error> {
        while self.end.is_none() && self.connection.answer.is_some() {
            let (event, packet) = self.connection.step_with_packet().await?;
            match event {
                QueryEvent::Row => {
                    let row = Row::new(packet, Arc::clone(&self.columns), self.format);
                    return Ok(Some(if self.connection.allow_extra_values { row.without_extra_values() } else { row }));
                }
                QueryEvent::Done { ok, .. } => self.end = Some(ok),
                _ => {}
            }
        }
        Ok(None)
    }

    /// Advances to the next result, skipping unread rows of the current one. Returns false after the last result. The
    /// last result of a CALL has no rows and marks the end of the procedure.
    ///
    /// # Errors
    /// Same as [`next`](Self::next). An error ends the whole response.
    pub async fn next_result(&mut self) -> Result<bool, Error> {
        while self.next().await?.is_some() {}
        if self.connection.answer.is_none() {
            return Ok(false);
        }
        self.begin().await?;
        Ok(true)
    }

    /// The final status of the current result: affected rows, warnings and session state changes. For a result set,
    /// this is `None` until [`next`](Self::next) has returned `None`. The status flag
    /// [`PS_OUT_PARAMS`](crate::flags::StatusFlags::PS_OUT_PARAMS) means that the rows were the OUT parameters of a
    /// prepared CALL.
    #[must_use]
    pub const fn end(&self) -> Option<&OkPacket> {
        self.end.as_ref()
    }
}
