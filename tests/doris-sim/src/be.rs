//! A BE's HTTP port: Stream Load, two-phase commit, error pages and health.

use super::http1::{Conn, Head};
use super::knob::{Fault, Op, Side};
use super::reply::unescaped;
use super::socket::Socket;
use super::{Port, Shared, admin, lock, second_phase, stream_load};
use std::sync::Arc;
use std::time::Duration;

/// What becomes of the connection after a request.
pub(crate) enum After {
    Keep,
    /// The connection is reset without a reply.
    Reset,
}

/// Serves one connection.
pub(crate) async fn serve(stream: Socket, shared: Arc<Shared>, index: usize) {
    let mut conn = Conn::new(stream);
    while let Ok(Some(head)) = conn.read_head().await {
        if !shared.backends.is_alive(index) {
            return conn.reset();
        }
        let head = shared.misread_head(shared.behind_proxy(Side::Be, head));
        conn.exchange = shared.is_journaling().then(Default::default);
        let after = Box::pin(request(&mut conn, &head, &shared, index)).await;
        if let Some(exchange) = conn.exchange.take() {
            shared.journal_request(&head, exchange);
        }
        shared.seen(Port::Be(index), &head, conn.body_bytes);
        match after {
            Ok(After::Keep) => {
                // The reply may have been sent before the body arrived. Discard the rest of the body.
                if !conn.drain(u64::MAX, Duration::from_secs(10)).await {
                    return;
                }
            }
            Ok(After::Reset) => return conn.reset(),
            Err(_) => return,
        }
    }
}

/// The `db.table` and label of a request, which decide whether an injected fault applies to it.
pub(crate) fn scope(head: &Head) -> (String, String) {
    let segments = head.segments();
    let table = match segments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["api", db, table, _] => format!("{db}.{table}"),
        ["api", db, _] => format!("{db}."),
        _ => String::new(),
    };
    (table, head.header("label").unwrap_or("").to_owned())
}

/// The operation a request asks for.
pub(crate) fn operation(head: &Head) -> Option<Op> {
    match head.path.trim_end_matches('/').rsplit('/').next()? {
        "_stream_load" => Some(Op::Load),
        "_stream_load_2pc" if head.header("txn_operation") == Some("abort") => Some(Op::Abort),
        "_stream_load_2pc" => Some(Op::Commit),
        _ => None,
    }
}

/// The status line and page for [`Fault::Proxy`].
pub(crate) fn proxy_page(status: u16) -> (&'static str, &'static [u8]) {
    let line = match status {
        400 => "400 Bad Request",
        401 => "401 Unauthorized",
        403 => "403 Forbidden",
        404 => "404 Not Found",
        429 => "429 Too Many Requests",
        503 => "503 Service Unavailable",
        _ => "500 Internal Server Error",
    };
    (line, b"<html><body>said the proxy</body></html>")
}

/// The status of a matching [`Fault::Proxy`]. `passed` says whether the server has already handled the request.
pub(crate) fn proxy(shared: &Shared, head: &Head, side: Side, passed: bool) -> Option<u16> {
    let op = operation(head)?;
    let (table, label) = scope(head);
    shared.knob(&table, &label, |f| match f {
        Fault::Proxy { status, at, after, op: of } if (*at, *after, *of) == (side, passed, op) => Some(*status),
        _ => None,
    })
}

/// Applies [`Fault::Framing`].
pub(crate) fn frame(shared: &Shared, head: &Head, conn: &mut Conn) {
    let (table, label) = scope(head);
    if operation(head).is_some() {
        let framing = shared.knob(&table, &label, |f| match f {
            Fault::Framing { chunked, close } => Some((*chunked, *close)),
            _ => None,
        });
        conn.framing = framing.unwrap_or_default();
    }
}

async fn request(conn: &mut Conn, head: &Head, shared: &Arc<Shared>, index: usize) -> std::io::Result<After> {
    let segments = head.segments();
    let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
    frame(shared, head, conn);
    if let Some(status) = proxy(shared, head, Side::Be, false) {
        let (line, page) = proxy_page(status);
        conn.respond(line, &[("Content-Type", "text/html")], page).await?;
        return Ok(After::Keep);
    }
    let reply = match (head.method.as_str(), segments.as_slice()) {
        ("PUT", ["api", db, table, "_stream_load"]) => {
            return stream_load::serve(conn, head, shared, index, db, &shared.stored_name(db, table)).await;
        }
        ("PUT", ["api", _, "_stream_load_2pc"] | ["api", _, _, "_stream_load_2pc"]) => {
            // The database name is not percent-decoded here, although it is in the URL of a load.
            let db = head.path.split('/').nth(2).unwrap_or_default();
            return second_phase::serve(conn, head, shared, index, db).await;
        }
        ("GET", ["api", "_load_error_log"]) => {
            let page = head.param("file").and_then(|f| lock(&shared.error_pages).get(&f).cloned());
            match page {
                Some(text) => text,
                None => {
                    conn.respond("404 Not Found", &[], b"Not Found").await?;
                    return Ok(After::Keep);
                }
            }
        }
        ("GET", ["standin", what]) => admin::stand_in(shared, what, &head.query),
        ("GET", ["api", "health"]) => r#"{"status": "OK","msg": "OK"}"#.to_owned(),
        _ => {
            conn.respond("404 Not Found", &[], b"Not Found").await?;
            return Ok(After::Keep);
        }
    };
    conn.respond("200 OK", &[("Content-Type", "text/html")], &unescaped(&reply)).await?;
    Ok(After::Keep)
}
