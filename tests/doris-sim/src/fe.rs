//! The FE's HTTP port: authentication, routing and responses. It also serves the simulator's admin endpoints.

use super::accounts::Identity;
use super::be::{frame, operation, proxy, proxy_page, scope};
use super::http1::{Conn, Head};
use super::knob::{Fault, Side};
use super::options::{Release, Role};
use super::reply::{envelope, quoted};
use super::socket::Socket;
use super::stream_load::garbage;
use super::{Port, Shared, admin, forward, redirect, rest};
use std::sync::Arc;
use std::time::Duration;

/// The number of body bytes that the FE discards after its 307 redirect before it closes the connection.
const DRAIN: u64 = 16 << 20;

/// The maximum size of an HTTP request head that the FE of Doris 4.0.1 accepts, regardless of its settings.
const HEAD_LIMIT: usize = 8192;

/// An HTTP response.
pub(crate) enum Answer {
    /// Sent with status 200, even for errors.
    Json(String),
    /// The `Location` of a redirect.
    Redirect(String),
    /// A status line and an error page.
    Page(&'static str, String),
}

/// Serves one connection.
pub(crate) async fn serve(stream: Socket, shared: Arc<Shared>, role: Role) {
    let mut conn = Conn::new(stream);
    while let Ok(Some(head)) = conn.read_head().await {
        let head = shared.behind_proxy(Side::Fe, head);
        let served = Box::pin(request(&mut conn, &head, &shared, role)).await;
        let drained = served.is_ok() && conn.drain(DRAIN, Duration::from_millis(200)).await;
        shared.seen(Port::Fe, &head, conn.body_bytes);
        if !drained {
            return;
        }
    }
}

async fn request(conn: &mut Conn, head: &Head, shared: &Arc<Shared>, role: Role) -> std::io::Result<()> {
    let segments = head.segments();
    let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
    let json = [("Content-Type", "application/json")];
    if let ["sim", what] = segments.as_slice() {
        let body = conn.whole_body().await?;
        // The `/sim` endpoints exist only in the simulator, so exclude their bodies from the FE's count of received
        // bytes.
        conn.body_bytes = 0;
        let (status, text) = admin::handle(shared, &head.method, what, &body);
        return conn.respond(status, &json, text.as_bytes()).await;
    }
    frame(shared, head, conn);
    if let Some(status) = proxy(shared, head, Side::Fe, false) {
        let (line, page) = proxy_page(status);
        return conn.respond(line, &[("Content-Type", "text/html")], page).await;
    }
    let (scope_table, scope_label) = scope(head);
    if let Some(op) = operation(head)
        && let Some(text) = garbage(shared, &scope_table, &scope_label, Side::Fe, op, "{\"msg\":\"what a load is\"}")
    {
        return conn.respond("200 OK", &json, text.as_bytes()).await;
    }
    let host = &conn.peer();
    if let Some(page) = refused_unread(head, shared.release()) {
        return send(conn, page).await;
    }
    let answer = match (head.method.as_str(), segments.as_slice()) {
        ("PUT", ["api", db, table, "_stream_load"]) => match redirect::fault(shared, head) {
            Some(answer) => answer,
            None => redirect::load(shared, head, host, db, &shared.stored_name(db, table)).await,
        },
        ("PUT", ["api", _, "_stream_load_2pc"] | ["api", _, _, "_stream_load_2pc"]) => {
            redirect::second_phase(shared, head, host).await
        }
        ("GET", ["api", db, "get_load_state"])
            if shared.knob(&format!("{db}."), "", |f| (*f == Fault::StateRedirect).then_some(())).is_some() =>
        {
            Answer::Redirect(format!("http://{}{}?{}", shared.fe_addr, head.path, head.query))
        }
        ("GET", ["api", _, "get_load_state"]) if shared.login(head, host).is_ok() => {
            forward::load_state(shared, role, head, rest::answer(conn, shared, head, host, &segments).await?)
        }
        (_, segments) => rest::answer(conn, shared, head, host, segments).await?,
    };
    send(conn, answer).await
}

async fn send(conn: &mut Conn, answer: Answer) -> std::io::Result<()> {
    match answer {
        Answer::Json(text) => conn.respond("200 OK", &[("Content-Type", "application/json")], text.as_bytes()).await,
        Answer::Redirect(to) => {
            let headers = [("Content-Type", "text/html;charset=utf-8"), ("Location", to.as_str())];
            conn.respond("307 Temporary Redirect", &headers, b"").await
        }
        Answer::Page(status, text) => conn.respond(status, &[("Content-Type", "text/html")], text.as_bytes()).await,
    }
}

/// Errors of the HTTP server itself, before routing.
fn refused_unread(head: &Head, release: Release) -> Option<Answer> {
    let page = |status, code: &str, reason: &str| {
        let text = format!("<h1>Bad Message {code}</h1><pre>reason: {reason}</pre>");
        // Since 4.0, the body is empty.
        Answer::Page(status, if release < Release::V4_0 { text } else { String::new() })
    };
    if head.header("expect").is_some_and(|v| !v.eq_ignore_ascii_case("100-continue")) {
        return Some(page("417 Expectation Failed", "417", "Expectation Failed"));
    }
    let size = head.path.len() + head.headers.iter().map(|(name, value)| name.len() + value.len() + 4).sum::<usize>();
    if release >= Release::V4_0 && size > HEAD_LIMIT {
        return Some(page("431 Request Header Fields Too Large", "431", "Request Header Fields Too Large"));
    }
    let path = head.path.to_ascii_lowercase();
    if release >= Release::V4_0 && ["%2f", "%25", "%5c"].iter().any(|code| path.contains(code)) {
        return Some(page("400 Bad Request", "400", "Ambiguous URI"));
    }
    None
}

/// The response to missing or wrong credentials.
pub(crate) fn unauthorized(text: &str) -> Answer {
    Answer::Json(envelope("Unauthorized", 401, quoted(text)))
}

impl Shared {
    /// Authenticates a request, or returns the error response.
    pub(crate) fn login(&self, head: &Head, host: &str) -> Result<Identity, Answer> {
        match self.account(head, host) {
            None => Err(unauthorized("Need auth information.")),
            Some(who) => who.map_err(|text| unauthorized(&text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_request_heads_are_rejected_before_routing() {
        let head = |path: &str, expect: &str| Head {
            method: "PUT".into(),
            path: path.into(),
            query: String::new(),
            headers: vec![("Expect".into(), expect.into())],
            http10: false,
        };
        let response = |release, path, expect| match refused_unread(&head(path, expect), release) {
            Some(Answer::Page(status, text)) => format!("{status}: {text}"),
            _ => String::new(),
        };
        let (old, new) = (Release::V3_0, Release::V4_0);
        for (release, path, expect, want) in [
            (old, "/api/a%2Fb/t", "100-Continue", ""),
            (new, "/api/a%20b/t", "100-continue", ""),
            (new, "/api/a%2Fb/t", "100-continue", "400 Bad Request: "),
            (new, "/api/a%25b/t", "100-continue", "400 Bad Request: "),
            (new, "/api/d/a%5Cb", "100-continue", "400 Bad Request: "),
            (new, "/api/a/t", "x", "417 Expectation Failed: "),
            (old, "/", "x", "417 Expectation Failed: <h1>Bad Message 417</h1><pre>reason: Expectation Failed</pre>"),
        ] {
            assert_eq!(response(release, path, expect), want, "{release:?} {path} {expect}");
        }
    }
}
