//! Replays a recorded request against the simulator, as the same user.

use crate::recorded::{prepare, same};
use base64::Engine as _;
use millstream_doris_sim::{DorisSim, Profile, SimOptions};
use millstream_wire::{ConnectOptions, Connection, SslMode};
use serde_json::Value;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The timeout of one request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A short description of a request.
pub(crate) fn told(request: &Value) -> String {
    match request["statement"].as_str() {
        Some(statement) => statement.to_owned(),
        None => {
            let headers = request["headers"].as_array().into_iter().flatten();
            let headers = headers.filter(|h| h[0] != "Authorization" && h[0] != "Content-Length").map(Value::to_string);
            let text = |name: &str| request[name].as_str().unwrap_or("").to_owned();
            format!("{} {} {} {}", text("method"), text("path"), headers.collect::<Vec<_>>().join(" "), text("body"))
        }
    }
}

fn password(user: &str) -> &'static str {
    match user {
        "root" => "",
        "pw" => "a:@%/é? #&",
        _ => "Ms_pw1",
    }
}

/// Replays requests against one simulated cluster.
pub(crate) struct Replayer {
    sim: DorisSim,
    /// The open SQL connections, by user name.
    sessions: HashMap<String, Connection>,
    /// Maps recorded transaction IDs to the simulator's.
    ids: HashMap<i64, i64>,
}

impl Replayer {
    pub(crate) async fn new(profile: Profile) -> Self {
        Self::with(crate::client::as_recorded(profile)).await
    }

    pub(crate) async fn with(options: SimOptions) -> Self {
        let options = SimOptions { user: "root".into(), password: String::new(), ..options };
        let sim = DorisSim::start(options).await.unwrap();
        Self { sim, sessions: HashMap::new(), ids: HashMap::new() }
    }

    /// Resets the client state for the next recording.
    pub(crate) fn begin(&mut self) {
        self.sessions.clear();
        self.ids.clear();
    }

    pub(crate) fn publish(&self, publishes: bool) {
        if publishes {
            self.sim.release_publish();
        } else {
            self.sim.hold_publish();
        }
    }

    pub(crate) async fn prepare(&self, statements: &[String]) {
        for statement in statements {
            // A setup error shows up again in the replayed requests.
            drop(self.sim.sql(statement));
        }
    }

    /// Returns the recorded and the simulated answer, or `None` if the request cannot be replayed.
    pub(crate) async fn ask(&mut self, exchange: &Value) -> Option<(String, String)> {
        // The recording scripts waited for jobs and publishing.
        self.sim.advance(Duration::from_secs(1));
        let (request, response) = (&exchange["request"], &exchange["response"]);
        // Requests captured from millstream have no recorded user.
        let user = exchange["user"].as_str().filter(|user| *user != "?").unwrap_or("ms");
        match request["statement"].as_str() {
            Some(statement) => {
                let want = recorded_sql_answer(response)?;
                if response.get("ok").is_some()
                    && let Some(drop) = prepare::dropped(statement)
                {
                    self.prepare(&[drop]).await;
                }
                if let Some(drop) = prepare::absent(statement, &want) {
                    self.prepare(&[drop]).await;
                }
                let statement = self.with_own_id(statement);
                Some((want, self.statement(user, &statement).await))
            }
            None => Box::pin(self.http(user, exchange["server"] == "fe", request, response)).await,
        }
    }

    /// Replaces a recorded transaction ID with the simulator's.
    fn with_own_id(&self, statement: &str) -> String {
        let Some((before, id)) = statement.rsplit_once("ID = ") else { return statement.to_owned() };
        let own = id.parse().ok().and_then(|id: i64| self.ids.get(&id));
        own.map_or_else(|| statement.to_owned(), |own| format!("{before}ID = {own}"))
    }

    async fn statement(&mut self, user: &str, statement: &str) -> String {
        if !self.sessions.get(user).is_some_and(Connection::is_usable) {
            let address = self.sim.sql_addr();
            let options = ConnectOptions::tcp(address.ip().to_string(), address.port())
                .user(user)
                .password(password(user))
                .allow_extra_values(true)
                .ssl_mode(SslMode::Disabled);
            match Connection::connect(&options).await {
                Ok(session) => self.sessions.insert(user.to_owned(), session),
                Err(e) => return format!("no session: {e}"),
            };
        }
        let Some(session) = self.sessions.get_mut(user) else { return String::new() };
        match run(session, statement).await {
            Ok(text) => text,
            Err(e) => match e.server_error() {
                Some(e) => same::normal(&format!("ERROR {} {}", e.code, e.message)),
                None => format!("no answer: {e}"),
            },
        }
    }

    async fn http(
        &mut self,
        user: &str,
        at_front: bool,
        request: &Value,
        response: &Value,
    ) -> Option<(String, String)> {
        let text = |of: &Value, name: &str| of[name].as_str().unwrap_or("").to_owned();
        let (status, real) = (text(response, "status"), text(response, "body"));
        let headers = response["headers"].as_array().into_iter().flatten();
        let location = headers.filter(|h| h[0] == "Location").find_map(|h| h[1].as_str()).unwrap_or("");
        let status = status.split(' ').nth(1)?;
        let mut body = text(request, "body");
        // The recording truncates long bodies.
        let length = request["headers"].as_array()?.iter().find(|h| h[0].as_str().is_some_and(is_length));
        let length = length.and_then(|h| h[1].as_str()).and_then(|n| n.parse().ok());
        let cut = length.is_some_and(|n: usize| n > body.len());
        if cut {
            body.truncate(body.rfind('\n').map_or(0, |at| at + 1));
        }
        let refused = real.contains("(using password: YES)");
        let password = if refused { "no" } else { password(user) };
        let auth = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
        let mut head = format!("{} {} HTTP/1.1\r\nHost: sim\r\n", text(request, "method"), text(request, "path"));
        for header in request["headers"].as_array()? {
            let (name, value) = (header[0].as_str()?, &header[1]);
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let value = match name.to_ascii_lowercase().as_str() {
                "authorization" => format!("Basic {auth}"),
                "content-length" if cut => body.len().to_string(),
                "txn_id" => value.parse().ok().and_then(|id: i64| self.ids.get(&id)).map_or(value, i64::to_string),
                "host" => continue,
                _ => value,
            };
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        let address =
            if at_front { self.sim.fe_url().replace("http://", "").parse().ok()? } else { self.sim.be_addrs()[0] };
        let text = format!("{head}\r\n{body}");
        let answered = tokio::select! {
            answered = tokio::time::timeout(TIMEOUT, Box::pin(answer(address, &text))) => answered,
            never = skip_group_interval(&self.sim), if head.contains(": sync_mode") => match never {},
        };
        let (got_status, got_location, got) = answered.ok().flatten().unwrap_or_default();
        self.remember(&real, &got);
        let (want, got) = (same::http(status, location, &real), same::http(&got_status, &got_location, &got));
        (!cut).then_some((want, got))
    }

    /// Pairs the transaction IDs of the recorded and the simulated reply.
    fn remember(&mut self, real: &str, got: &str) {
        let id = |body: &str| serde_json::from_str::<Value>(body).ok()?["TxnId"].as_i64();
        if let (Some(real), Some(got)) = (id(real), id(got)) {
            self.ids.insert(real, got);
        }
    }
}

fn is_length(name: &str) -> bool {
    name.eq_ignore_ascii_case("content-length")
}

async fn run(session: &mut Connection, statement: &str) -> Result<String, millstream_wire::Error> {
    let mut rows = session.query(statement).await?;
    let columns: Vec<String> = rows.columns().iter().map(|c| format!("{} {:?}", c.name, c.column_type)).collect();
    let mut all = Vec::new();
    while let Some(row) = rows.next().await? {
        let text =
            |value: Option<&[u8]>| value.map_or_else(|| "NULL".to_owned(), |v| String::from_utf8_lossy(v).into_owned());
        all.push(row.texts().map_while(Result::ok).map(text).collect::<Vec<_>>().join("|"));
    }
    if columns.is_empty() {
        let end = rows.end().cloned().unwrap_or_default();
        return Ok(ok(end.affected_rows, end.status.bits().into(), &end.info));
    }
    Ok(table(&columns, &all))
}

fn ok(affected: u64, status: u64, info: &str) -> String {
    let info = info.split_once('{').map_or("", |(_, info)| info);
    same::normal(&format!("OK {affected} {status} {info}"))
}

fn table(columns: &[String], rows: &[String]) -> String {
    same::normal(&format!("{}: {}", columns.join(", "), same::shown(&rows.join(" // "))))
}

/// The recorded answer to a statement, normalized.
fn recorded_sql_answer(response: &Value) -> Option<String> {
    let text = |value: &Value| value.as_str().map_or_else(|| "NULL".to_owned(), str::to_owned);
    if let Some(error) = response.get("error") {
        return Some(same::normal(&format!("ERROR {} {}", error["code"], same::shown(&text(&error["text"])))));
    }
    if let Some(end) = response.get("ok") {
        return Some(ok(end["affected_rows"].as_u64()?, end["status"].as_u64()?, end["info"].as_str().unwrap_or("")));
    }
    let columns = response["columns"].as_array()?.iter().map(|c| format!("{} {}", text(&c["name"]), text(&c["type"])));
    let rows = response["rows"].as_array()?.iter();
    let rows = rows.map(|row| row.as_array().into_iter().flatten().map(text).collect::<Vec<_>>().join("|"));
    Some(table(&columns.collect::<Vec<_>>(), &rows.collect::<Vec<_>>()))
}

/// Status, `Location` and body.
async fn answer(address: SocketAddr, request: &str) -> Option<(String, String, String)> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    // The server may reply or disconnect before it has read the whole request.
    stream.write_all(request.as_bytes()).await.ok();
    let (mut seen, mut buffer) = (Vec::new(), [0; 16384]);
    loop {
        let text = String::from_utf8_lossy(&seen).into_owned();
        if let Some(rest) = text.strip_prefix("HTTP/1.1 100 Continue\r\n\r\n") {
            seen = rest.as_bytes().to_vec();
            continue;
        }
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let header = |name: &str| head.lines().find_map(|l| l.strip_prefix(name)).unwrap_or("").trim().to_owned();
            if body.len() >= header("Content-Length:").parse().unwrap_or(0) {
                return Some((head.split(' ').nth(1)?.to_owned(), header("Location:"), body.to_owned()));
            }
        }
        match stream.read(&mut buffer).await {
            Ok(n) if n > 0 => seen.extend_from_slice(&buffer[..n]),
            _ => return None,
        }
    }
}

/// Speeds up the clock while a synchronous group commit waits for its interval.
async fn skip_group_interval(sim: &DorisSim) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(Duration::from_millis(10)).await;
        sim.advance(Duration::from_secs(2));
    }
}
