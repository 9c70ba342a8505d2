//! Handles a Stream Load at a BE: begin, plan, read the body, commit and reply.

mod grouped;

use super::accounts::{Identity, On, Privileges};
use super::be::{After, proxy, proxy_page};
use super::compression::{Codec, codec};
use super::http1::{Conn, Head};
use super::knob::{Fault, Garbage, LostAt, Op, Side};
use super::load::{Keep, Loader};
use super::load_errors::write_failed;
use super::load_headers::{Format, GroupCommit, LoadHeaders, before_begin, group_commit, two_phase};
use super::loads::{NewLoad, Quota};
use super::options::Release;
use super::plan::plan;
use super::redirect::refused_group;
use super::refusal::Refusal;
use super::reply::{LoadReply, Record, unescaped};
use super::row::Batch;
use super::table::Schema;
use super::txn::{BeginError, Selector, TxnError, TxnState};
use super::txn_messages::{LoadRefused, TIMEOUTS, Wording, job_status};
use super::{Shared, clock, lock};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A load in progress.
struct Stream<'a> {
    shared: &'a Arc<Shared>,
    head: &'a Head,
    index: usize,
    db: &'a str,
    table: &'a str,
    /// `db.table`.
    name: String,
    label: String,
    started: Instant,
    began_ms: i64,
}

/// A load whose transaction has begun.
struct Begun {
    id: i64,
    schema: Arc<Schema>,
    format: Format,
    codec: Option<Codec>,
    who: Identity,
}

/// The planner of 4.0 does not find a table with `$` in its name, though the load's transaction has begun for it.
fn found_by_planner(release: Release, db: &str, table: &str) -> Result<(), Refusal> {
    if release >= Release::V4_0 && table.contains('$') {
        return Err(Refusal::front_end(format!("Table [{table}] does not exist in database [{db}].")));
    }
    Ok(())
}

/// Serves a load.
pub(crate) async fn serve(
    conn: &mut Conn,
    head: &Head,
    shared: &Arc<Shared>,
    index: usize,
    db: &str,
    table: &str,
) -> io::Result<After> {
    let label = match head.header("label") {
        Some(l) if !l.is_empty() => l.to_owned(),
        _ => random_label(),
    };
    let name = format!("{db}.{table}");
    let began_ms = shared.clock.now_ms();
    let mut stream = Stream { shared, head, index, db, table, name, label, started: Instant::now(), began_ms };
    if stream.knob(|f| (*f == Fault::RedirectAgain { at: Side::Be }).then_some(())).is_some() {
        let location = format!("http://{}{}", shared.be_addrs[index], head.path);
        conn.respond("307 Temporary Redirect", &[("Location", location.as_str())], b"").await?;
        return Ok(After::Keep);
    }
    let late = stream.knob(|f| if let Fault::LateBegin { ms } = f { Some(*ms) } else { None });
    let parked = match late {
        None if shared.misreads_bodies(&stream.name) && head.header("compress_type").is_none() => {
            Some(shared.misread_body(&stream.name, conn.whole_body().await?))
        }
        None => None,
        Some(ms) => {
            let body = conn.whole_body().await?;
            shared.clock.sleep(ms).await;
            Some(body)
        }
    };
    stream.run(conn, parked).await
}

impl Stream<'_> {
    fn knob<T>(&self, pick: impl Fn(&Fault) -> Option<T>) -> Option<T> {
        self.shared.knob(&self.name, &self.label, pick)
    }

    /// Fires the faults that wait for this transaction state. Returns whether the reply is lost.
    fn reached(&self, state: LostAt) -> bool {
        self.shared.reached(&self.name, &self.label, Op::Load, state, self.index)
    }

    fn abort(&self, id: i64, reason: &str) {
        let now = self.shared.clock.now_ms();
        // Ignore errors: the transaction may be purged or aborted already.
        drop(self.shared.world().abort(self.db, &Selector::Id(id), reason, now));
    }

    fn check_quorum(&self) -> Result<(), Refusal> {
        self.shared.world().check_quorum(self.db, self.table).map_err(|text| {
            if self.shared.release() >= Release::V4_0 {
                Refusal::thrown(format!("AnalysisException: {text}"))
            } else {
                Refusal::thrown(text).with_code("ANALYSIS_ERROR")
            }
        })
    }

    fn client_is_gone(&self, id: i64) {
        if self.shared.opts().rollback_on_client_gone {
            self.abort(id, "client is gone");
        }
    }

    fn check_jobs(&self, is_partial: bool) -> Result<(), Refusal> {
        let is_changing = || {
            self.shared
                .world()
                .dbs
                .get(self.db)
                .is_some_and(|db| db.tables.get(self.table).is_some_and(|table| db.is_changing(table.id)))
        };
        if is_partial && is_changing() {
            return Err(Refusal::front_end("Can't do partial update when table is doing schema change."));
        }
        Ok(())
    }

    fn wording(&self) -> Wording {
        self.shared.wording(&self.name)
    }

    fn message(&self, refusal: &Refusal) -> String {
        refusal.message(self.shared.dialect(&self.name, &self.label))
    }

    async fn run(&mut self, conn: &mut Conn, parked: Option<Vec<u8>>) -> io::Result<After> {
        let mut reply = LoadReply {
            txn_id: -1,
            label: self.label.clone(),
            comment: self.head.header("comment").unwrap_or("").to_owned(),
            two_phase: two_phase(self.head),
            status: "Fail",
            receive_time: self.shared.release() >= Release::V3_0,
            ..LoadReply::default()
        };
        let release = self.shared.release();
        let group = match group_commit(self.head, release) {
            Ok(group) => group,
            Err(refusal) => {
                reply.message = self.message(&refusal);
                return self.answer(conn, reply).await;
            }
        };
        if group != GroupCommit::Off {
            reply.group_commit = true;
            reply.label = format!("group_commit_{:016x}_{:016x}", fastrand::u64(..), fastrand::u64(..));
            self.label.clone_from(&reply.label);
        }
        let Ok(begun) = self.begin(conn, &mut reply) else { return self.answer(conn, reply).await };
        reply.txn_id = begun.id;
        let group_refused = || refused_group(self.shared, self.head, &begun.who, &conn.peer()).map_or(Ok(()), Err);
        let planned = LoadHeaders::read(self.head, begun.format, release)
            .and_then(|headers| group_refused().and_then(|()| plan(&headers, &begun.schema, release)))
            .and_then(|plan| found_by_planner(release, self.db, self.table).map(|()| plan))
            .and_then(|plan| self.check_jobs(plan.partial.is_some()).map(|()| plan))
            .and_then(|plan| self.check_quorum().map(|()| plan))
            .and_then(|plan| if self.refused_in_cloud(&begun.schema) { Err(cloud_refusal()) } else { Ok(plan) });
        let plan = match planned {
            Ok(plan) => plan,
            Err(refusal) => {
                reply.message = self.message(&refusal);
                self.abort(begun.id, &reply.message);
                return self.refused(conn, reply).await;
            }
        };
        if self.reached(LostAt::Prepare) {
            self.client_is_gone(begun.id);
            return Ok(After::Reset);
        }
        if self.head.expects_continue() && parked.is_none() {
            conn.send_continue().await?;
        }
        let filter = self.knob(|f| if let Fault::FilterRows { rows } = f { Some(*rows) } else { None });
        let now_text = clock::format_ms(self.shared.clock.now_ms()).split('.').next().unwrap_or("").to_owned();
        let discards = self.shared.standing(&self.name, |f| (*f == Fault::DiscardRows).then_some(())).is_some();
        let keep = match &self.shared.opts() {
            opts if opts.counting || discards => Keep::Nothing,
            opts if opts.sums => Keep::Sums,
            _ => Keep::Rows,
        };
        let mut loader = Loader::new(begun.schema.clone(), plan, keep, filter.unwrap_or(0), now_text);
        if let Some(found) = self.shared.world().table(self.db, self.table) {
            loader.find(&found.data);
        }
        let mut compressed = Vec::new();
        let take =
            |part: &[u8]| if begun.codec.is_some() { compressed.extend_from_slice(part) } else { loader.push(part) };
        if let Some(after) = self.receive(conn, parked, take, begun.id, &mut reply).await? {
            return Ok(after);
        }
        let decompressed = match begun.codec {
            Some(codec) if keep == Keep::Nothing => {
                codec.decompress_chunks(&compressed, |part| loader.push(part)).await
            }
            Some(codec) => {
                codec.decompress(&compressed).map(|plain| loader.push(&self.shared.misread_body(&self.name, plain)))
            }
            None => Ok(()),
        };
        drop(compressed);
        if let Err(message) = decompressed {
            loader.failure = Some(message);
        }
        loader.finish();
        let is_flexible = !loader.batch.stored_by_row.is_empty();
        if is_flexible && self.knob(|f| (*f == Fault::FlexibleResetsColumns).then_some(())).is_some() {
            (loader.batch.stored, loader.batch.stored_by_row) = (None, Vec::new());
        }
        if let Some(ms) = self.cost_ms(&begun.schema, &loader.batch) {
            self.shared.clock.sleep(ms).await;
        }
        if let Some((ms, cut)) = self.knob(|f| match f {
            Fault::HoldRunning { ms, cut } => Some((*ms, *cut)),
            _ => None,
        }) {
            if cut {
                conn.hang_up().await;
            }
            self.shared.clock.sleep(ms).await;
        }
        self.finish(conn, loader, begun.id, group, reply).await
    }

    /// The delay that [`Fault::LoadCost`] adds to this load.
    fn cost_ms(&self, schema: &Schema, batch: &Batch) -> Option<u64> {
        let (load_ms, tablet_ms, mib_ms) = self.knob(|f| match *f {
            Fault::LoadCost { load_ms, tablet_ms, mib_ms } => Some((load_ms, tablet_ms, mib_ms)),
            _ => None,
        })?;
        let for_tablets = tablet_ms.saturating_mul(schema.touched_tablets(batch));
        Some(load_ms.saturating_add(for_tablets).saturating_add(mib_ms.saturating_mul(batch.body_bytes) >> 20))
    }

    /// Reads the body. Returns `Some` if a fault ended the request.
    async fn receive(
        &self,
        conn: &mut Conn,
        parked: Option<Vec<u8>>,
        mut take: impl FnMut(&[u8]),
        id: i64,
        reply: &mut LoadReply,
    ) -> io::Result<Option<After>> {
        if let Some(body) = parked {
            take(&body);
            return Ok(None);
        }
        let cut = self.knob(|f| if let Fault::Cut { at } = f { Some(*at) } else { None });
        let early = self.knob(|f| if let Fault::EarlyReply { at, ms } = f { Some((*at, *ms)) } else { None });
        let slow = self.knob(|f| if let Fault::SlowReader { bytes, ms } = f { Some((*bytes, *ms)) } else { None });
        let mut pause_at = slow.map_or(u64::MAX, |(bytes, _)| bytes);
        loop {
            if cut.is_some_and(|at| conn.body_bytes >= at) {
                self.client_is_gone(id);
                return Ok(Some(After::Reset));
            }
            if let Some((at, ms)) = early
                && conn.body_bytes >= at
            {
                reply.message = "[CANCELLED]cancelled".into();
                self.abort(id, "cancelled");
                self.write(conn, reply).await?;
                tokio::time::sleep(Duration::from_millis(ms)).await;
                return Ok(Some(After::Reset));
            }
            if let Some((bytes, ms)) = slow
                && conn.body_bytes >= pause_at
            {
                pause_at = conn.body_bytes.saturating_add(bytes);
                self.shared.clock.sleep(ms).await;
            }
            match conn.read_body().await {
                Ok([]) => return Ok(None),
                Ok(part) => take(part),
                Err(_) => {
                    self.client_is_gone(id);
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
        }
    }

    /// Checks the parsed body, pre-commits or commits the load, and replies.
    async fn finish(
        &self,
        conn: &mut Conn,
        mut loader: Loader,
        id: i64,
        group: GroupCommit,
        mut reply: LoadReply,
    ) -> io::Result<After> {
        let shared = self.shared;
        reply.load_bytes = conn.body_bytes;
        reply.read_ms = ms_since(self.started);
        reply.total = loader.total;
        reply.filtered = loader.filtered;
        reply.unselected = loader.unselected;
        if loader.filtered > 0 {
            let url = error_page(shared, self.index, &loader.errors, id);
            reply.error_url = Some(url);
            if shared.release() >= Release::V4_0 {
                reply.first_error = loader.first_error.take();
            }
        }
        let set = || self.knob(|f| if let Fault::LoadFails { message } = f { Some(message.clone()) } else { None });
        let of_tablet = loader.tablet_error.as_ref().map(|error| self.tablet_message(error));
        if let Some(message) = loader.failure.take().or(of_tablet).or_else(set) {
            reply.message = message;
            self.abort(id, &reply.message);
            return self.refused(conn, reply).await;
        }
        let selected = loader.total - loader.unselected;
        let ratio = if selected == 0 { 0.0 } else { loader.filtered as f64 / selected as f64 };
        if ratio > loader.max_filter_ratio() {
            reply.message = "[DATA_QUALITY_ERROR]too many filtered rows".into();
            self.abort(id, &reply.message);
            return self.refused(conn, reply).await;
        }
        if let Some(err) = self.tablet_error(loader.total, &loader.batch) {
            reply.message =
                self.tablet_message(&write_failed(shared.release(), id, err, shared.opts().limits.max_versions));
            self.abort(id, &reply.message);
            return self.refused(conn, reply).await;
        }
        let flushed = loader.subcolumns.flush(&mut shared.world(), (self.db, self.table), shared.release());
        if group != GroupCommit::Off {
            reply.loaded = selected - loader.filtered;
            return self.finish_grouped(conn, loader.batch, flushed.err(), group, reply).await;
        }
        if let Err(error) = flushed {
            reply.message = self.tablet_message(&error);
            self.abort(id, &reply.message);
            return self.refused(conn, reply).await;
        }
        reply.loaded = selected - loader.filtered;
        let batch: Batch = std::mem::take(&mut loader.batch);
        let committing = Instant::now();
        let done = {
            let now = shared.clock.now_ms();
            shared.world().finish_body(self.db, id, reply.two_phase, batch, now)
        };
        let state = match done {
            Ok(state) => state,
            Err(error) => {
                reply.message = self.message(&self.wording().failed(&error));
                match error {
                    TxnError::NoQuorum(_) => {}
                    TxnError::TooManyPartitions(..) | TxnError::PartitionNotCreated(_) => {
                        (reply.total, reply.loaded) = (0, 0)
                    }
                    _ => reply.loaded = 0,
                }
                self.abort(id, &reply.message);
                return self.answer(conn, reply).await;
            }
        };

        if state == TxnState::Committed {
            shared.schedule_publish(self.db, self.table, &self.label, id, clock::millis(shared.opts().publish_delay));
        }
        self.acknowledge(conn, state == TxnState::Committed, committing, reply).await
    }

    /// Answers a load whose rows are durable. With `waits`, it first waits for them to be visible.
    async fn acknowledge(
        &self,
        conn: &mut Conn,
        waits: bool,
        committing: Instant,
        mut reply: LoadReply,
    ) -> io::Result<After> {
        let (shared, id) = (self.shared, reply.txn_id);
        if self.reached(if reply.two_phase { LostAt::PreCommitted } else { LostAt::Committed }) {
            return Ok(After::Reset);
        }
        if shared.false_fail(&self.name, &self.label, Op::Load) {
            reply.message = "[THRIFT_RPC_ERROR]failed to call frontend service".into();
            reply.loaded = 0;
            return self.answer(conn, reply).await;
        }
        // A group commit reports a publish timeout as success.
        if waits && !wait_visible(shared, self.db, id).await && !reply.group_commit {
            reply.status = "Publish Timeout";
            reply.message =
                "[PUBLISH_TIMEOUT]TStatus: transaction commit successfully, BUT data will be visible later".into();
        } else {
            reply.status = "Success";
            reply.message = "OK".into();
            if waits && self.reached(LostAt::Visible) {
                return Ok(After::Reset);
            }
        }
        reply.commit_ms = ms_since(committing);
        self.answer(conn, reply).await
    }

    /// The message of a load whose tablet writer failed.
    fn tablet_message(&self, error: &str) -> String {
        format!("[INTERNAL_ERROR]tablet error: {error}, host: {}", self.shared.be_addrs[self.index].ip())
    }

    /// The code of an injected tablet error, or -235 at the version limit.
    fn tablet_error(&self, rows: u64, batch: &Batch) -> Option<i32> {
        let set = self.knob(|f| match f {
            Fault::TabletError { err, above_rows } if rows > *above_rows => Some(*err),
            _ => None,
        });
        let now = self.shared.clock.now_ms();
        set.or_else(|| self.shared.world().too_many_versions(self.db, self.table, batch, now).then_some(-235))
    }

    /// Decoupled mode rejects two-phase commit on merge-on-write tables.
    fn refused_in_cloud(&self, schema: &Schema) -> bool {
        two_phase(self.head) && schema.merge_on_write() && self.shared.is_cloud(&self.name)
    }

    /// Checks the headers and begins the transaction. On failure, fills in `reply`.
    fn begin(&self, conn: &Conn, reply: &mut LoadReply) -> Result<Begun, ()> {
        let refused = match self.try_begin(conn, reply) {
            Ok(begun) => return Ok(begun),
            Err(refused) => refused,
        };
        if let Some(state) = refused.1 {
            reply.status = "Label Already Exists";
            reply.existing = Some(if self.shared.has_fault(&Fault::NoJobStatus) { "" } else { job_status(state) });
        }
        reply.message = self.message(&refused.0);
        Err(())
    }

    /// If the label is in use, the error includes the state of its transaction.
    fn try_begin(&self, conn: &Conn, reply: &LoadReply) -> Result<Begun, (Refusal, Option<TxnState>)> {
        let (shared, head) = (self.shared, self.head);
        let no = |refusal| (refusal, None);
        let who = shared.account(head, &conn.peer()).ok_or_else(|| no(Refusal::not_authorized()))?;
        let (format, timeout_s) = before_begin(head).map_err(no)?;
        let codec = codec(head, format, shared.release()).map_err(no)?;
        if let Some(text) = shared.not_master(&self.name, &self.label, Op::Load) {
            return Err(no(match text {
                Some(text) => Refusal::front_end(text),
                None => Refusal::front_end("FE is not master").with_code("NOT_MASTER"),
            }));
        }
        let who = who.map_err(|text| no(Refusal::front_end(text)))?;
        if !shared.may(&who, Privileges::LOAD, On::Table(self.db, self.table)) {
            return Err(no(self.wording().denied_to_load()));
        }
        let full = self.knob(|f| match f {
            Fault::Quota { data } => Some(if *data { Quota::Data } else { Quota::Running }),
            _ => None,
        });
        let coordinator = shared.be_addrs[self.index].to_string();
        let load = NewLoad {
            label: &self.label,
            two_phase: reply.two_phase,
            coordinator: &coordinator,
            timeout_ms: timeout_s.unwrap_or(*TIMEOUTS.end()) * 1000,
            wording: self.wording(),
            full,
        };
        let now = shared.clock.now_ms();
        let mut world = shared.world();
        let begun = match world.table(self.db, self.table) {
            // A group commit load has no transaction until it joins a group.
            Some(table) if reply.group_commit && full.is_none() => Ok((-1, table.schema.clone())),
            _ => world.begin(self.db, self.table, load, now),
        };
        drop(world);
        begun.map(|(id, schema)| Begun { id, schema, format, codec, who }).map_err(|refused| {
            let state = match &refused {
                LoadRefused::Begin(BeginError::LabelUsed { state, .. }, ..) => Some(*state),
                _ => None,
            };
            (self.wording().refused(&refused), state)
        })
    }

    /// The answer to a load that was begun and rolled back.
    async fn refused(&self, conn: &mut Conn, reply: LoadReply) -> io::Result<After> {
        if self.reached(LostAt::Aborted) { Ok(After::Reset) } else { self.answer(conn, reply).await }
    }

    /// Replies, after any delay from [`Fault::SlowReply`].
    async fn answer(&self, conn: &mut Conn, mut reply: LoadReply) -> io::Result<After> {
        let late = self.knob(|f| match f {
            Fault::SlowReply { op: Op::Load, ms } => Some(*ms),
            _ => None,
        });
        if let Some(ms) = late {
            self.shared.clock.sleep(ms).await;
        }
        if reply.txn_id > 0 {
            reply.load_ms = ms_since(self.started);
        }
        self.write(conn, &reply).await?;
        Ok(After::Keep)
    }

    async fn write(&self, conn: &mut Conn, reply: &LoadReply) -> io::Result<()> {
        if let Some(status) = proxy(self.shared, self.head, Side::Be, true) {
            let (line, page) = proxy_page(status);
            return conn.respond(line, &[("Content-Type", "text/html")], page).await;
        }
        let text = match self.knob(|f| (*f == Fault::RecordReply).then_some(())) {
            None => reply.to_json(),
            Some(()) => reply.to_record(Record {
                db: self.db,
                table: self.table,
                user: &self.shared.opts().user,
                client: &conn.peer(),
                started: &clock::format_ms(self.began_ms),
                finished: &clock::format_ms(self.shared.clock.now_ms()),
            }),
        };
        let text = garbage(self.shared, &self.name, &self.label, Side::Be, Op::Load, &text).unwrap_or(text);
        conn.respond("200 OK", &[("Content-Type", "text/html")], &unescaped(&text)).await
    }
}

fn cloud_refusal() -> Refusal {
    Refusal::not_supported("stream load 2pc is unsupported for mow table")
}

/// The body that [`Fault::Garbage`] sends instead of `text`.
pub(crate) fn garbage(shared: &Shared, table: &str, label: &str, side: Side, of: Op, text: &str) -> Option<String> {
    let body = shared.knob(table, label, |f| match f {
        Fault::Garbage { body, at, op } if (*at, *op) == (side, of) => Some(*body),
        _ => None,
    })?;
    Some(match body {
        Garbage::Html => "<!DOCTYPE html><html><body>It works!</body></html>".into(),
        Garbage::Empty => String::new(),
        Garbage::Truncated => text.chars().take(text.chars().count() / 2).collect(),
        Garbage::NoStatus => {
            let mut value: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
            if let Some(members) = value.as_object_mut() {
                members.remove("Status");
                members.remove("status");
            }
            value.to_string()
        }
    })
}

fn random_label() -> String {
    let (a, b) = (fastrand::u64(..), fastrand::u64(..));
    format!("{:08x}-{:04x}-{:04x}-{:04x}-{:012x}", a >> 32, a >> 16 & 0xffff, a & 0xffff, b >> 48, b & 0xffff_ffff_ffff)
}

fn ms_since(started: Instant) -> u64 {
    u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Waits for VISIBLE as long as the FE does in a one-phase load.
pub(crate) async fn wait_visible(shared: &Shared, db: &str, id: i64) -> bool {
    let until = shared.clock.now_ms() + clock::millis(shared.opts().publish_wait);
    loop {
        let state = shared.world().txn(db, id).map(|t| t.state);
        // A transaction that is no longer listed was published and then purged.
        if state != Some(TxnState::Committed) {
            return true;
        }
        if shared.clock.now_ms() >= until {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

fn error_page(shared: &Shared, index: usize, lines: &[String], id: i64) -> String {
    let file = format!("__shard_{}/error_log_insert_stmt_{:x}_{:x}", id % 10, id, fastrand::u32(..));
    let mut pages = lock(&shared.error_pages);
    if pages.len() > 1000 {
        pages.clear();
    }
    pages.insert(file.clone(), lines.join("\n") + "\n");
    format!("http://{}/api/_load_error_log?file={file}", shared.be_addrs[index])
}
