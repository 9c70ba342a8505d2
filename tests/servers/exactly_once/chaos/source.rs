//! The workload's session with the source, through the `mysql` program.

use std::time::Instant;

use millstream_tests::server::Session;

use super::hosts::Hosts;
use super::patience;
use super::trace::{SWITCHOVERS, Trace};

pub(super) struct Source<'r> {
    hosts: &'r Hosts,
    pub(super) trace: &'r Trace,
    session: Option<Session>,
    /// How many partitions the rotated table has dropped.
    pub(super) rotations: u32,
}

impl<'r> Source<'r> {
    pub(super) const fn new(hosts: &'r Hosts, trace: &'r Trace) -> Self {
        Self { hosts, trace, session: None, rotations: 0 }
    }

    /// An error ends the session, which rolls back its transaction and resets its variables.
    pub(super) fn try_sql(&mut self, statements: &str) -> Result<(), String> {
        let mut session = self.session.take().unwrap_or_else(|| {
            let mut session = self.hosts.primary().session().unwrap();
            session.sql("SET lock_wait_timeout = 5, innodb_lock_wait_timeout = 5").unwrap();
            session
        });
        session.sql(statements).map_err(|error| error.to_string())?;
        self.session = Some(session);
        Ok(())
    }

    /// Runs a statement that the server may reject, and returns whether it succeeded. It waits for locks that the engine holds.
    pub(super) fn attempt(&mut self, statement: &str) -> bool {
        let began = Instant::now();
        loop {
            match self.try_sql(statement) {
                Ok(()) => {
                    self.trace.note(statement);
                    return true;
                }
                Err(error) if error.contains("ERROR 1205") || error.contains("ERROR 1213") => {
                    assert!(began.elapsed() < patience(), "the engine does not release its locks: {statement}");
                }
                Err(error) => {
                    self.trace.note(format!("rejected: {statement}: {}", error.lines().last().unwrap_or_default()));
                    return false;
                }
            }
        }
    }

    /// Like `attempt`, for a statement that must succeed.
    pub(super) fn run(&mut self, statement: &str) {
        assert!(self.attempt(statement), "the source rejects {statement}\n{}", self.trace.excerpt());
    }

    pub(super) fn restart(&mut self) {
        self.trace.note("the source restarts");
        self.session = None;
        self.hosts.primary().restart().unwrap();
    }

    pub(super) fn switch_over(&mut self) {
        self.trace.note("a switchover begins");
        self.session = None;
        self.hosts.switch_over();
        self.trace.note(format!("{} is the primary", self.hosts.primary_address()));
        self.trace.count(SWITCHOVERS, 1);
    }
}
