use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::connection::{Answer, Connection};
use super::cursor::Cursor;
use super::rows::Rows;
use crate::command;
use crate::error::Error;
use crate::prepare::{PrepareReader, Prepared};
use crate::query::QueryEvent;
use crate::response::{ColumnDefinition, RowFormat, Value};

/// A prepared statement of one connection.
#[derive(Clone, Debug)]
pub struct Statement {
    prepared: Prepared,
    connection_id: u32,
    /// Whether the statement has been executed with a cursor.
    cursor: Arc<AtomicBool>,
}

impl Statement {
    /// How many placeholders it has.
    #[must_use]
    pub const fn params(&self) -> u16 {
        self.prepared.params
    }

    /// The columns of its result, as known when it was prepared.
    #[must_use]
    pub fn columns(&self) -> &[ColumnDefinition] {
        &self.prepared.columns
    }
}

impl Connection {
    /// Prepares a statement. Use `?` as the placeholder for parameters.
    ///
    /// # Errors
    /// Fails on a server error or a broken connection.
    pub async fn prepare(&mut self, sql: &str) -> Result<Statement, Error> {
        self.drain().await?;
        self.channel.send_command(&command::prepare(sql.as_bytes())).await?;
        self.answer = Some(Answer::Prepare(PrepareReader::new(self.session.capabilities)));
        loop {
            if let Some(prepared) = self.prepare_step().await? {
                let connection_id = self.session.connection_id;
                return Ok(Statement { prepared, connection_id, cursor: Arc::default() });
            }
        }
    }

    /// Runs a prepared statement and streams its rows (binary protocol). A CALL can return several results in sequence.
    /// Its OUT parameters are the last result that has rows.
    ///
    /// # Errors
    /// Fails if the number of parameters is wrong, or if the statement belongs to another connection or was used with a
    /// cursor. Also fails on a server error or a broken connection.
    pub async fn execute_statement(&mut self, statement: &Statement, params: &[Value<'_>]) -> Result<Rows<'_>, Error> {
        self.check(statement, params)?;
        // If a statement that had a cursor runs without one, MySQL 9.7.4 sends an OK instead of the rows, and adds the
        // rows to the next cursor.
        if statement.cursor.load(Ordering::Relaxed) {
            return Err(Error::usage(
                "a statement that was used with a cursor cannot be executed without one: prepare it again",
            ));
        }
        self.start(&command::execute(statement.prepared.id, params), RowFormat::Binary).await?;
        self.rows(RowFormat::Binary).await
    }

    /// Runs a prepared statement with a server-side cursor that fetches `batch` rows at a time (at least 1). The server
    /// keeps the whole result in a temporary table while the cursor is open. A statement that does not support cursors
    /// (SHOW, CALL) returns all its rows immediately. After this call, the statement can only be executed with a
    /// cursor.
    ///
    /// # Errors
    /// Fails if the number of parameters is wrong or the statement belongs to another connection. Also fails on a
    /// server error or a broken connection.
    pub async fn open_cursor(
        &mut self,
        statement: &Statement,
        params: &[Value<'_>],
        batch: u32,
    ) -> Result<Cursor<'_>, Error> {
        self.check(statement, params)?;
        statement.cursor.store(true, Ordering::Relaxed);
        Cursor::open(self, statement.prepared.id, params, batch.max(1)).await
    }

    /// Closes the cursor of a prepared statement, if it has one.
    ///
    /// # Errors
    /// Fails if the statement belongs to another connection, on a server error, or on a broken connection.
    pub async fn reset_statement(&mut self, statement: &Statement) -> Result<(), Error> {
        self.check_owner(statement)?;
        self.reset(statement.prepared.id).await
    }

    pub(super) async fn reset(&mut self, statement_id: u32) -> Result<(), Error> {
        self.start(&command::reset_statement(statement_id), RowFormat::Text).await?;
        while !matches!(self.step_with_packet().await?.0, QueryEvent::Done { more: false, .. }) {}
        Ok(())
    }

    /// Deallocates a prepared statement. The server does not respond.
    ///
    /// # Errors
    /// Fails if the statement belongs to another connection, or if the connection is broken.
    pub async fn close_statement(&mut self, statement: Statement) -> Result<(), Error> {
        self.check_owner(&statement)?;
        self.drain().await?;
        self.channel.send_command(&command::close_statement(statement.prepared.id)).await
    }

    fn check(&self, statement: &Statement, params: &[Value<'_>]) -> Result<(), Error> {
        self.check_owner(statement)?;
        if params.len() == usize::from(statement.prepared.params) {
            Ok(())
        } else {
            Err(Error::usage("the number of parameters does not match the statement's placeholders"))
        }
    }

    fn check_owner(&self, statement: &Statement) -> Result<(), Error> {
        if statement.connection_id == self.session.connection_id {
            Ok(())
        } else {
            Err(Error::usage("the statement was prepared on another connection"))
        }
    }

    pub(super) async fn prepare_step(&mut self) -> Result<Option<Prepared>, Error> {
        let packet = self.channel.receive("preparing a statement").await?;
        let Some(Answer::Prepare(reader)) = &mut self.answer else {
            return Err(Error::usage("no statement is being prepared"));
        };
        let prepared = reader.handle(&packet);
        if !matches!(prepared, Ok(None)) {
            self.answer = None;
        }
        self.checked(prepared)
    }
}
