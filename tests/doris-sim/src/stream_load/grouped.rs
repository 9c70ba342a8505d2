//! Completes a Stream Load that uses group commit: adds its rows to a group, and replies.

use super::Stream;
use crate::be::After;
use crate::clock::millis;
use crate::group_commit::{Member, Receipt};
use crate::http1::Conn;
use crate::load_headers::GroupCommit;
use crate::loads::NewLoad;
use crate::reply::LoadReply;
use crate::row::Batch;
use crate::txn_messages::TIMEOUTS;
use std::io;
use std::sync::Arc;
use std::time::Instant;

impl Stream<'_> {
    /// Adds the rows to a group and answers. `error` is what the tablet writer will report for them.
    pub(super) async fn finish_grouped(
        &self,
        conn: &mut Conn,
        rows: Batch,
        error: Option<String>,
        mode: GroupCommit,
        mut reply: LoadReply,
    ) -> io::Result<After> {
        let (shared, is_async) = (self.shared, mode == GroupCommit::Async);
        let publish_delay = shared.publish_delay(self.db, self.table, &self.label, millis(shared.opts().publish_delay));
        let outcome = match self.join(Member { rows, bytes: reply.load_bytes, is_async, error, publish_delay }) {
            Ok(receipt) => {
                (reply.txn_id, reply.label) = (receipt.txn.id, receipt.txn.label.clone());
                if is_async { Ok(()) } else { self.wait_for_commit(&receipt).await }
            }
            Err(message) => Err(message),
        };
        match outcome {
            Ok(()) => self.acknowledge(conn, !is_async, Instant::now(), reply).await,
            Err(message) => self.refused(conn, LoadReply { message, loaded: 0, ..reply }).await,
        }
    }

    fn join(&self, member: Member) -> Result<Arc<Receipt>, String> {
        let shared = self.shared;
        let load = NewLoad {
            label: &self.label,
            two_phase: false,
            coordinator: &shared.be_addrs[self.index].to_string(),
            timeout_ms: TIMEOUTS.end() * 1000,
            wording: self.wording(),
            full: None,
        };
        let (interval, now) = (shared.opts().default_group_interval_ms(), shared.clock.now_ms());
        let joined = shared
            .world()
            .open_group((self.db, self.table), self.index, load, interval, now)
            .map(|group| group.add(member, now));
        joined.map_err(|refused| self.message(&self.wording().refused(&refused)))
    }

    async fn wait_for_commit(&self, receipt: &Receipt) -> Result<(), String> {
        loop {
            let exists = self.shared.world().dbs.contains_key(self.db);
            let reason = match receipt.outcome.get() {
                Some(Ok(())) => return Ok(()),
                Some(Err(reason)) => reason,
                None if exists => {
                    self.shared.clock.sleep(2).await;
                    continue;
                }
                None => "unknown database",
            };
            return Err(format!("[CANCELLED]cancel group_commit, label={}, status={reason}", receipt.txn.label));
        }
    }
}
