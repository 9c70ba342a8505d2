//! Faults that change the content, timing or sender of replies.

use crate::client::*;
use crate::faults::{ROW, redirect, until};
use millstream_doris_sim::{Dialect, DorisSim, Fault, Garbage, Knob, LostAt, Op, Side, SimOptions};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const TWO: (&str, &str) = ("two_phase_commit", "true");

async fn fixture() -> DorisSim {
    let sim = start().await;
    tables(&sim);
    sim
}

/// Begins a load of `declared` bytes at the BE and sends `body`.
async fn open(sim: &DorisSim, label: &str, declared: usize, body: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(sim.be_addrs()[0]).await.unwrap();
    let head = format!(
        "PUT /api/d/a/_stream_load HTTP/1.1\r\nAuthorization: {}\r\nContent-Length: {declared}\r\nlabel: {label}\r\n\
         format: json\r\nread_json_by_line: true\r\ntwo_phase_commit: true\r\n\r\n",
        basic(sim)
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    stream
}

#[test]
async fn f3_redirects_in_a_chain_and_in_a_loop() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::RedirectAgain { at: Side::Fe }).times(2));
    for _ in 0..2 {
        let to = redirect(&sim).await.header("location").to_owned();
        assert!(to.contains(&format!("@{}/api/d/a/", fe(&sim))), "{to}");
    }
    assert!(redirect(&sim).await.header("location").contains(&sim.be_addrs()[0].to_string()));
    sim.set(Knob::always(Fault::RedirectAgain { at: Side::Be }));
    for _ in 0..3 {
        let r = load(&sim, "d.a", &[("label", "x")], ROW).await;
        assert_eq!((r.status, r.body.as_str()), (307, ""));
        assert_eq!(r.header("location"), format!("http://{}/api/d/a/_stream_load", sim.be_addrs()[0]));
    }
    assert!(sim.transactions("d").is_empty());
}

#[test]
async fn f4_a_back_end_that_refuses_connections() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::DeadBackend).times(2));
    let auth = basic(&sim);
    let get =
        async || http(fe(&sim), "GET /api/backends?is_alive=true", &[("Authorization", &auth)], b"").await.unwrap();
    assert_eq!(get().await.json()["data"]["backends"].as_array().unwrap().len(), 2, "it is taken for alive");
    for _ in 0..2 {
        let to = redirect(&sim).await.header("location").to_owned();
        let dead = to.rsplit_once('@').unwrap().1.split('/').next().unwrap().to_owned();
        assert_ne!(dead, sim.be_addrs()[0].to_string());
        assert!(TcpStream::connect(dead.as_str()).await.is_err(), "{dead} answers");
    }
    assert_eq!(get().await.json()["data"]["backends"].as_array().unwrap().len(), 1);
}

#[test]
async fn f5_and_f6_refusals_of_the_front_end_have_status_200() {
    let sim = fixture().await;
    let text = "no backend load available, policy: x".to_owned();
    sim.set(Knob::once(Fault::FrontendRefuses { text: text.clone() }).table("d.a"));
    sim.set(Knob::once(Fault::FrontendUnauthorized).table("d.a"));
    let r = redirect(&sim).await;
    assert_eq!((r.status, r.body), (200, format!("{{\"status\":\"FAILED\",\"msg\":\"{text}\"}}")));
    let r = redirect(&sim).await;
    assert_eq!((r.status, r.field("code"), r.field("msg")), (200, "401".into(), "Unauthorized".into()));
    assert_eq!(redirect(&sim).await.status, 307);
}

#[test]
async fn f9_slow_reply_does_not_delay_the_transaction() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::SlowReply { op: Op::Load, ms: 60_000 }));
    let mut stream = open(&sim, "slow", ROW.len(), ROW.as_bytes()).await;
    until(&sim, "slow", "PRECOMMITTED").await;
    // While the reply is delayed, a retry sees the transaction's state.
    assert_eq!(load(&sim, "d.a", &[("label", "slow")], ROW).await.field("ExistingJobStatus"), "PRECOMMITTED");
    sim.advance(Duration::from_secs(61));
    let r = read_response(&mut stream).await.unwrap();
    assert_eq!(r.field("Status"), "Success");
    sim.set(Knob::once(Fault::SlowReply { op: Op::Commit, ms: 60_000 }));
    let (id, headers) = (r.field("TxnId"), [("txn_operation", "commit")]);
    let headers = [("txn_id", id.as_str()), headers[0]];
    let waiting = second_phase(&sim, "d", &headers);
    let meanwhile = async {
        until(&sim, "slow", "VISIBLE").await;
        sim.advance(Duration::from_secs(61));
    };
    let (reply, ()) = tokio::join!(waiting, meanwhile);
    assert_eq!(reply.unwrap().field("status"), "Success");
}

#[test]
async fn f10_an_early_reply_while_the_body_is_on_its_way() {
    let sim = fixture().await;
    // Long enough for the reply to be read before the reset comes.
    sim.set(Knob::once(Fault::EarlyReply { at: 10, ms: 500 }));
    let mut stream = open(&sim, "early", 1 << 30, ROW.as_bytes()).await;
    let r = read_response(&mut stream).await.unwrap();
    assert_eq!((r.field("Status"), r.field("Message")), ("Fail".into(), "[CANCELLED]cancelled".into()));
    assert_eq!(label_state(&sim, "d", "early").await, "ABORTED");
    assert!(!matches!(stream.read(&mut [0; 1]).await, Ok(1..)), "the connection must be gone");
    // An immediate reset may lose the reply, but the load is still rolled back.
    sim.set(Knob::once(Fault::EarlyReply { at: 0, ms: 0 }));
    drop(load_raw(&sim, "d.a", &[("label", "at-once")], ROW.as_bytes()).await);
    assert_eq!(load(&sim, "d.a", &[("label", "early")], ROW).await.field("Status"), "Success");
}

#[test]
async fn f11_load_keeps_running_after_disconnect() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::HoldRunning { ms: 60_000, cut: true }));
    assert!(load_raw(&sim, "d.a", &[("label", "on"), TWO], ROW.as_bytes()).await.is_none());
    let r = load(&sim, "d.a", &[("label", "on"), TWO], ROW).await;
    assert_eq!((r.field("Status"), r.field("ExistingJobStatus")), ("Label Already Exists".into(), "RUNNING".into()));
    sim.advance(Duration::from_secs(61));
    until(&sim, "on", "PRECOMMITTED").await;
    // The load fails if another client aborts its label meanwhile.
    sim.set(Knob::once(Fault::HoldRunning { ms: 60_000, cut: false }));
    let mut stream = open(&sim, "off", ROW.len(), ROW.as_bytes()).await;
    until(&sim, "off", "PREPARE").await;
    let by_label = [("label", "off"), ("txn_operation", "abort")];
    assert_eq!(second_phase(&sim, "d", &by_label).await.unwrap().field("status"), "Success");
    sim.advance(Duration::from_secs(61));
    let r = read_response(&mut stream).await.unwrap();
    assert!(r.field("Message").ends_with("detailMessage = User Abort"), "{}", r.body);
}

#[test]
async fn f13_too_many_versions_and_too_many_segments() {
    let mut options = options();
    (options.limits.max_versions, options.limits.compaction_per_second) = (2, 1);
    let sim = start_with(options).await;
    tables(&sim);
    let refused = |r: &Response, err: i32| {
        let id = r.field("TxnId");
        let want =
            format!("[INTERNAL_ERROR]tablet error: tablet writer write failed, tablet_id=10{id}, txn_id={id}, err=");
        let message = r.field("Message");
        assert!(message.strip_prefix(&want).is_some_and(|rest| rest.contains(&err.to_string())), "{message}");
        assert_eq!((r.field("Status"), r.field("NumberLoadedRows")), ("Fail".into(), "0".into()));
    };
    sim.set(Knob::once(Fault::TabletError { err: -235, above_rows: 0 }).table("d.a"));
    refused(&load(&sim, "d.a", &[("label", "v")], ROW).await, -235);
    assert_eq!(label_state(&sim, "d", "v").await, "ABORTED");
    sim.set(Knob::once(Fault::TabletError { err: -238, above_rows: 2 }));
    assert_eq!(load(&sim, "d.a", &[("label", "few")], &ROW.repeat(2)).await.field("Status"), "Success");
    refused(&load(&sim, "d.a", &[("label", "many")], &ROW.repeat(3)).await, -238);
    // The version limit also applies without an injected fault: each visible load adds a tablet version, and compaction
    // merges one per second.
    assert_eq!(load(&sim, "d.a", &[("label", "second")], ROW).await.field("Status"), "Success");
    refused(&load(&sim, "d.a", &[("label", "third")], ROW).await, -235);
    assert_eq!(load(&sim, "d.u", &[("columns", U)], &line(1, "a", 1, false)).await.field("Status"), "Success");
    sim.advance(Duration::from_secs(1));
    assert_eq!(load(&sim, "d.a", &[("label", "third")], ROW).await.field("Status"), "Success");
}

#[test]
async fn f14_quotas() {
    let sim = fixture().await;
    for (data, want) in
        [(false, "is 0, larger than limit 0"), (true, "Database[d] data size exceeds quota[1024.000 TB]")]
    {
        sim.set(Knob::once(Fault::Quota { data }));
        let r = load(&sim, "d.a", &[("label", "q")], ROW).await;
        assert!(
            r.field("Message").starts_with("[ANALYSIS_ERROR]TStatus: errCode = 2, ")
                && r.field("Message").ends_with(want),
            "{}",
            r.body
        );
        assert_eq!(r.field("TxnId"), "-1");
    }
    assert_eq!(load(&sim, "d.a", &[("label", "q")], ROW).await.field("Status"), "Success");
}

#[test]
async fn f15_the_front_end_is_not_the_master_for_a_while() {
    let sim = fixture().await;
    let id = load(&sim, "d.a", &[("label", "pre"), TWO], ROW).await.field("TxnId");
    for op in [Op::Load, Op::Commit, Op::Abort] {
        sim.set(Knob::always(Fault::NotMaster { op, text: None }).lasting(Duration::from_secs(30)));
    }
    let r = load(&sim, "d.a", &[("label", "x")], ROW).await;
    assert_eq!(r.field("Message"), "[NOT_MASTER]TStatus: errCode = 2, detailMessage = FE is not master");
    for op in ["commit", "abort"] {
        let (status, text) = finish(&sim, "d", &id, op).await;
        assert!(status == "NOT_MASTER" && text.contains("FE is not master"), "{status}: {text}");
    }
    assert_eq!(label_state(&sim, "d", "pre").await, "PRECOMMITTED");
    sim.advance(Duration::from_secs(31));
    assert_eq!(finish(&sim, "d", &id, "commit").await.0, "Success");
    // Other transient errors.
    let busy = "get tableList write lock timeout, tableList=(a)".to_owned();
    sim.set(Knob::once(Fault::NotMaster { op: Op::Load, text: Some(busy.clone()) }));
    let r = load(&sim, "d.a", &[("label", "x")], ROW).await;
    assert_eq!(r.field("Message"), format!("[ANALYSIS_ERROR]TStatus: errCode = 2, detailMessage = {busy}"));
}

#[test]
async fn f19_reply_has_the_load_record_format() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::RecordReply));
    let r = load(&sim, "d.a", &[("label", "r"), ("comment", "hi")], ROW).await;
    assert_eq!(r.body.matches("\"Comment\":\"hi\"").count(), 2, "{}", r.body);
    assert!(!r.body.contains('\n') && r.field("Status") == "Success", "{}", r.body);
    for (name, want) in [("Db", "d"), ("Table", "a"), ("User", "root"), ("ClientIp", "127.0.0.1")] {
        assert_eq!(r.field(name), want);
    }
}

#[test]
async fn f20_error_prefix_follows_the_dialect() {
    let sim = fixture().await;
    for (dialect, pre) in [
        (Dialect::Plain, ""),
        (Dialect::ErrCode, "errCode = N, detailMessage = "),
        (Dialect::TStatus, "TStatus: errCode = N, detailMessage = "),
    ] {
        sim.set(Knob::always(Fault::Dialect { dialect }));
        let r = load(&sim, "d.no", &[], ROW).await;
        assert_eq!(r.field("Message"), format!("[NOT_FOUND]{}table not found, tableName=no", pre.replace('N', "7")));
        let want = format!("{}transaction [7] not found", pre.replace('N', "2"));
        assert_eq!(finish(&sim, "d", "7", "commit").await.1, want);
        sim.clear_knobs();
    }
}

#[test]
async fn f21_malformed_replies_have_status_200() {
    let sim = fixture().await;
    for (i, body) in [Garbage::Html, Garbage::Empty, Garbage::Truncated, Garbage::NoStatus].into_iter().enumerate() {
        let label = format!("g{i}");
        sim.set(Knob::once(Fault::Garbage { body, at: Side::Be, op: Op::Load }));
        let r = load(&sim, "d.a", &[("label", &label), TWO], ROW).await;
        assert_eq!(r.status, 200);
        let parsed = serde_json::from_str::<serde_json::Value>(&r.body);
        assert!(parsed.is_err() == (body != Garbage::NoStatus), "{body:?}: {}", r.body);
        assert!(parsed.map_or(true, |v| v.get("Status").is_none()));
        assert_eq!(label_state(&sim, "d", &label).await, "PRECOMMITTED", "it was done all the same");
        let id = sim.transactions("d").iter().find(|t| t.label == label).unwrap().id.to_string();
        sim.set(Knob::once(Fault::Garbage { body, at: Side::Be, op: Op::Commit }));
        let headers = [("txn_id", id.as_str()), ("txn_operation", "commit")];
        assert_eq!(second_phase(&sim, "d", &headers).await.unwrap().status, 200);
        assert_eq!(label_state(&sim, "d", &label).await, "VISIBLE");
        sim.set(Knob::once(Fault::Garbage { body, at: Side::Fe, op: Op::Load }));
        let r = redirect(&sim).await;
        assert!(r.status == 200 && !r.body.contains("\"status\""), "{body:?}: {}", r.body);
    }
}

#[test]
async fn f22_a_proxy_answers() {
    let sim = fixture().await;
    for status in [500, 503, 429, 401, 403] {
        for (at, after) in [(Side::Fe, false), (Side::Be, false), (Side::Be, true)] {
            sim.set(Knob::once(Fault::Proxy { status, at, after, op: Op::Load }));
            let label = format!("{status}-{after}");
            let r = match at {
                Side::Fe => redirect(&sim).await,
                _ => load(&sim, "d.a", &[("label", &label), TWO], ROW).await,
            };
            assert_eq!(r.status, status);
            let want = if after { "PRECOMMITTED" } else { "UNKNOWN" };
            assert_eq!(label_state(&sim, "d", &label).await, want, "{status} {at:?} {after}");
        }
    }
    sim.set(Knob::once(Fault::Proxy { status: 503, at: Side::Be, after: true, op: Op::Commit }));
    let id = sim.transactions("d")[0].id.to_string();
    let headers = [("txn_id", id.as_str()), ("txn_operation", "commit")];
    assert_eq!(second_phase(&sim, "d", &headers).await.unwrap().status, 503);
    assert_eq!(sim.row_count("d", "a"), 1);
}

#[test]
async fn f23_replies_in_chunks_and_connections_that_end_unannounced() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::Framing { chunked: true, close: true }));
    let mut stream = open(&sim, "chunks", ROW.len(), ROW.as_bytes()).await;
    let r = read_response(&mut stream).await.unwrap();
    assert_eq!(r.header("transfer-encoding"), "chunked");
    assert!(r.header("content-length").is_empty() && r.header("connection").is_empty());
    assert_eq!(r.field("Status"), "Success");
    assert!(!matches!(stream.read(&mut [0; 1]).await, Ok(1..)), "the connection must be gone");
    // Without the injected fault, the connection can be reused for a second request.
    let mut stream = open(&sim, "one", ROW.len(), ROW.as_bytes()).await;
    assert_eq!(read_response(&mut stream).await.unwrap().field("Status"), "Success");
    stream.write_all(b"GET /api/health HTTP/1.1\r\n\r\n").await.unwrap();
    assert_eq!(read_response(&mut stream).await.unwrap().field("status"), "OK");
}

#[test]
async fn f25_decoupled_mode_rejects_2pc_on_merge_on_write() {
    let sim = fixture().await;
    sim.set(Knob::always(Fault::Cloud));
    let body = line(1, "a", 1, false);
    let r = load(&sim, "d.u", &[("label", "u"), ("columns", U), TWO], &body).await;
    let want = "[NOT_IMPLEMENTED_ERROR]stream load 2pc is unsupported for mow table";
    assert_eq!(r.field("Message"), want);
    // The load is rejected after its transaction began, so the transaction is aborted and the label can be reused.
    assert_eq!(label_state(&sim, "d", "u").await, "ABORTED");
    assert_eq!(load(&sim, "d.u", &[("label", "u"), ("columns", U)], &body).await.field("Status"), "Success");
    assert_eq!(load(&sim, "d.a", &[("label", "a"), TWO], ROW).await.field("Status"), "Success");
    sim.clear_knobs();
    let r = load(&sim, "d.u", &[("label", "u2"), ("columns", U), TWO], &body).await;
    assert_eq!(r.field("Status"), "Success");
}

#[test]
async fn f28_a_back_end_that_reads_slowly_holds_its_client_up() {
    let sim = start_with(SimOptions { counting: true, ..options() }).await;
    tables(&sim);
    sim.set(Knob::once(Fault::SlowReader { bytes: 4 << 20, ms: 3_600_000 }));
    // The body must exceed the socket buffers, so that sending it blocks.
    let size = 32 << 20;
    let mut stream = open(&sim, "slow", size, b"").await;
    let mut filler = vec![b' '; size];
    filler.chunks_mut(1 << 20).for_each(|line| line[0] = b'\n');
    let sending = async {
        stream.write_all(&filler).await.unwrap();
        read_response(&mut stream).await.unwrap()
    };
    tokio::pin!(sending);
    let stuck = tokio::time::timeout(Duration::from_millis(300), &mut sending).await;
    assert!(stuck.is_err(), "the body went out although nobody reads it");
    assert_eq!(label_state(&sim, "d", "slow").await, "PREPARE");
    let end = Instant::now() + Duration::from_secs(60);
    while Instant::now() < end {
        sim.advance(Duration::from_secs(3601));
        // The load outlives its own timeout here: it is aborted, but its body is read to the end all the same.
        if let Ok(r) = tokio::time::timeout(Duration::from_millis(5), &mut sending).await {
            assert_eq!(r.field("LoadBytes"), size.to_string());
            return;
        }
    }
    panic!("the body never arrived");
}

#[test]
async fn f29_load_state_is_redirected_to_the_master() {
    let sim = fixture().await;
    load(&sim, "d.a", &[("label", "L")], ROW).await;
    sim.set(Knob::once(Fault::StateRedirect));
    let auth = basic(&sim);
    let headers = [("Authorization", auth.as_str())];
    let r = http(fe(&sim), "GET /api/d/get_load_state?label=L", &headers, b"").await.unwrap();
    assert_eq!(r.status, 307);
    assert_eq!(r.header("location"), format!("http://{}/api/d/get_load_state?label=L", fe(&sim)));
    assert_eq!(label_state(&sim, "d", "L").await, "VISIBLE");
}

#[test]
async fn f30_a_transaction_that_begins_when_its_client_has_given_up() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::LateBegin { ms: 60_000 }));
    let stream = open(&sim, "late", ROW.len(), ROW.as_bytes()).await;
    let end = Instant::now() + Duration::from_secs(120);
    while sim.knobs_fired() == 0 {
        assert!(Instant::now() < end);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    drop(stream);
    assert_eq!(label_state(&sim, "d", "late").await, "UNKNOWN", "nothing has begun");
    sim.advance(Duration::from_secs(61));
    until(&sim, "late", "PRECOMMITTED").await;
    assert_eq!(sim.transactions("d").len(), 1);
}

#[test]
async fn group_commit_replies_have_a_flag_and_a_generated_label() {
    let sim = fixture().await;
    let group = |mode| [("label", ""), ("group_commit", mode)];
    let set_interval =
        |ms: u32| sim.sql(&format!("ALTER TABLE d.a SET ('group_commit_interval_ms' = '{ms}')")).unwrap();
    set_interval(10);
    let r = load(&sim, "d.a", &group("sync_mode"), ROW).await;
    assert_eq!((r.field("Status"), r.field("GroupCommit")), ("Success".into(), "true".into()), "{}", r.body);
    assert!(r.field("Label").starts_with("group_commit_") && r.json().get("TwoPhaseCommit").is_none(), "{}", r.body);
    assert!(r.json().get("BeginTxnTimeMs").is_none());
    assert_eq!(sim.row_count("d", "a"), 1);
    set_interval(10_000);
    // In `async_mode`, the load is acknowledged before its row is visible.
    let r = load(&sim, "d.a", &group("async_mode"), ROW).await;
    assert_eq!((r.field("GroupCommit"), sim.row_count("d", "a")), ("true".into(), 1));
    sim.advance(Duration::from_secs(11));
    assert_eq!(sim.row_count("d", "a"), 2);
    let r = load(&sim, "d.a", &[("label", "L"), ("group_commit", "sync_mode"), ("two_phase_commit", "")], ROW).await;
    assert_eq!(r.field("Message"), "[INVALID_ARGUMENT]label and group_commit can't be set at the same time");
    // A two-phase load bypasses group commit.
    let r = load(&sim, "d.a", &[("label", "L"), ("group_commit", "sync_mode"), TWO], ROW).await;
    assert_eq!((r.field("TwoPhaseCommit"), r.json().get("GroupCommit")), ("true".into(), None), "{}", r.body);
}

#[test]
async fn f8_at_precommitted_loses_the_reply_of_two_phases_only() {
    let sim = fixture().await;
    sim.set(Knob::once(Fault::ReplyLost { op: Op::Load, state: LostAt::PreCommitted }));
    assert_eq!(load(&sim, "d.a", &[("label", "one")], ROW).await.field("Status"), "Success");
    assert!(load_raw(&sim, "d.a", &[("label", "two"), TWO], ROW.as_bytes()).await.is_none());
    assert_eq!(label_state(&sim, "d", "two").await, "PRECOMMITTED");
}
