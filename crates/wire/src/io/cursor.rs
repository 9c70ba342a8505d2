use std::sync::Arc;

use super::connection::{Answer, Connection};
use super::statement::Statement;
use crate::command;
use crate::error::Error;
use crate::flags::StatusFlags;
use crate::query::{QueryEvent, ResultReader};
use crate::response::{ColumnDefinition, Row, RowFormat, Value};

/// A server-side cursor, which fetches the rows of a prepared statement in batches ([`Connection::open_cursor`]).
///
/// If you drop it before the last row, the cursor stays open on the server until the statement is reset, closed or
/// executed again.
#[derive(Debug)]
pub struct Cursor<'c> {
    connection: &'c mut Connection,
    statement: Statement,
    columns: Arc<[ColumnDefinition]>,
    batch: u32,
    state: State,
    /// Whether any row has arrived since the last fetch.
    made_progress: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Rows or the end-of-rows packet are still to be read.
    Reading,
    /// The cursor is open, and more rows require a fetch.
    NeedsFetch,
    /// There are no more rows.
    Finished,
}

impl<'c> Cursor<'c> {
    pub(super) async fn open(
        connection: &'c mut Connection,
        statement: Statement,
        params: &[Value<'_>],
        batch: u32,
    ) -> Result<Self, Error> {
        connection.drain().await?;
        connection.channel.send_command(&command::execute_with_cursor(statement.id(), params)).await?;
        connection.answer = Some(Answer::Results(ResultReader::with_cursor(connection.session.capabilities)));

        let mut cursor =
            Self { connection, statement, columns: Arc::new([]), batch, state: State::Finished, made_progress: true };
        loop {
            match cursor.connection.step_with_packet().await?.0 {
                QueryEvent::Columns(columns) => {
                    cursor.columns = columns;
                    // Without DEPRECATE_EOF, the response ends after the columns if the server opened a cursor.
                    let over = cursor.connection.answer.is_none();
                    cursor.state = if over { State::NeedsFetch } else { State::Reading };
                    return Ok(cursor);
                }
                QueryEvent::Done { .. } => return Ok(cursor),
                _ => {}
            }
        }
    }

    /// The columns, in the same order as a row's values. Empty if the statement has no result set.
    #[must_use]
    pub fn columns(&self) -> &[ColumnDefinition] {
        &self.columns
    }

    /// Returns the next row, or `None` after the last one. Cancel safe while it waits for rows.
    ///
    /// # Errors
    /// Fails on a server error or a broken connection.
    pub async fn next(&mut self) -> Result<Option<Row>, Error> {
        loop {
            match self.state {
                State::Finished => return Ok(None),
                State::NeedsFetch => self.fetch().await?,
                State::Reading => {}
            }

            let stepped = self.connection.step_with_packet().await;
            if stepped.as_ref().is_err_and(|e| e.server_error().is_some()) {
                self.state = State::Finished;
            }

            match stepped? {
                (QueryEvent::Row, packet) => {
                    self.made_progress = true;
                    return Ok(Some(Row::new(packet, Arc::clone(&self.columns), RowFormat::Binary)));
                }
                (QueryEvent::Done { ok, .. }, _) => {
                    let open = ok.status.contains(StatusFlags::CURSOR_EXISTS)
                        && !ok.status.contains(StatusFlags::LAST_ROW_SENT)
                        && self.connection.answer.is_none();
                    self.state = if open { State::NeedsFetch } else { State::Finished };
                }
                _ => {}
            }
        }
    }

    async fn fetch(&mut self) -> Result<(), Error> {
        if !core::mem::take(&mut self.made_progress) {
            self.state = State::Finished;
            return Err(Error::unexpected("fetching from a cursor", "neither rows nor an end-of-rows packet"));
        }
        self.connection.channel.send_command(&command::fetch(self.statement.id(), self.batch)).await?;
        self.connection.answer = Some(Answer::Results(ResultReader::fetched(self.connection.session.capabilities)));
        self.state = State::Reading;
        Ok(())
    }

    /// Closes the cursor, so that the server frees the rows that were not fetched.
    ///
    /// # Errors
    /// Fails on a server error or a broken connection.
    pub async fn close(self) -> Result<(), Error> {
        match self.state {
            State::Finished => Ok(()),
            State::NeedsFetch | State::Reading => self.connection.reset_statement(&self.statement).await,
        }
    }
}
