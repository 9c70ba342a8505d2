//! Sends several commands in one round trip.

use super::connection::{Answer, Connection};
use super::pipeline_guard::PipelineGuard;
use super::statement::Statement;
use crate::command;
use crate::error::Error;
use crate::packet::{HEADER_LEN, MAX_FRAME};
use crate::prepare::PrepareReader;
use crate::query::ResultReader;
use crate::response::{RowFormat, Value};

/// The most bytes that follow the first command. They must fit into the socket buffers, because the server does not read
/// while it writes a response.
const MAX_AHEAD: usize = 16 * 1024;

/// A command for [`Connection::pipeline`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Request<'a> {
    /// The command of [`Connection::execute`], [`Connection::query`] and [`Connection::query_all`].
    Query(&'a str),
    /// The command of [`Connection::prepare`].
    Prepare(&'a str),
    /// The command of [`Connection::execute_statement`] and [`Connection::execute_prepared`].
    Execute(&'a Statement, &'a [Value<'a>]),
}

/// A command that was sent, and whose response has not been started.
pub(super) struct Sent {
    pub(super) payload: Vec<u8>,
    answer: Answer,
    /// Whether it was sent together with another command.
    is_pipelined: bool,
}

impl core::fmt::Debug for Sent {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        // Statements may hold secrets.
        f.debug_struct("Sent").finish_non_exhaustive()
    }
}

impl Connection {
    /// Enables or disables [`pipeline`](Self::pipeline). It is off by default, because some proxies disconnect or hang
    /// if a command arrives before the previous response has ended.
    pub const fn set_pipelining(&mut self, enabled: bool) {
        self.is_pipelining = enabled;
    }

    /// Whether [`pipeline`](Self::pipeline) is enabled.
    #[must_use]
    pub const fn is_pipelining(&self) -> bool {
        self.is_pipelining
    }

    /// Sends the commands of your next calls in advance. Then make these calls in the same order: each only reads its
    /// response. The same code works while pipelining is off, because each call then sends its own command. So do the
    /// calls whose commands exceed 16 KiB in total, not counting the first.
    ///
    /// **The server runs every command that was sent, even if an earlier one fails.** Any other command, and another
    /// call of this method, first discards all unread responses. Do not pipeline `LOAD DATA LOCAL`.
    ///
    /// ```no_run
    /// # async fn example(connection: &mut millstream_wire::Connection) -> Result<(), millstream_wire::Error> {
    /// let queries = ["SELECT @@port", "SELECT NOW()"];
    /// connection.set_pipelining(true);
    /// connection.pipeline(&queries.map(millstream_wire::Request::Query)).await?;
    /// for query in queries {
    ///     println!("{:?}", connection.query_all(query).await?.scalar());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the connection is broken, or if [`execute_statement`](Self::execute_statement) would reject a request.
    pub async fn pipeline(&mut self, requests: &[Request<'_>]) -> Result<(), Error> {
        self.drain().await?;
        let is_enabled = self.is_pipelining && !self.pipeline_guard.as_ref().is_some_and(PipelineGuard::is_suspended);
        if !is_enabled {
            return Ok(());
        }

        let capabilities = self.session.capabilities;
        let results = |format| Answer::Results(ResultReader::new(capabilities, format));
        let mut commands = Vec::new();
        let mut room = MAX_FRAME;
        for request in requests {
            let (payload, answer) = match *request {
                Request::Query(sql) => (command::query(sql.as_bytes()), results(RowFormat::Text)),
                Request::Prepare(sql) => {
                    (command::prepare(sql.as_bytes()), Answer::Prepare(PrepareReader::new(capabilities)))
                }
                Request::Execute(statement, params) => {
                    (self.execute_command(statement, params)?, results(RowFormat::Binary))
                }
            };

            let Some(left) = room.checked_sub(payload.len().saturating_add(HEADER_LEN)) else { break };
            room = left.min(MAX_AHEAD);
            commands.push(Sent { payload, answer, is_pipelined: requests.len() > 1 });
        }

        if !commands.is_empty() {
            self.channel.send_apart(&Vec::from_iter(commands.iter().map(|sent| &*sent.payload))).await?;
            self.sent = commands.into();
        }
        Ok(())
    }

    /// Starts the response to the oldest pipelined command. Returns `false` if there is none.
    pub(super) fn next_response(&mut self) -> bool {
        let Some(sent) = self.sent.pop_front() else { return false };
        self.channel.begin_answer();
        self.channel.pipeline_guard = self.pipeline_guard.clone().filter(|_| sent.is_pipelined);
        self.answer = Some(sent.answer);
        true
    }
}
