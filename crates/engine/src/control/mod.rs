//! The control socket: a Unix socket in the state directory, through which `millstream status` and other commands reach
//! the running process.
//!
//! Each connection carries one request and one reply, each a line of JSON ([`protocol`]). The socket is created while
//! the state is locked, and replaces any socket left by a killed process. Only its owner can ever read or write it.

mod client;
pub(crate) mod dismiss;
mod observer;
mod offline;
pub mod protocol;
pub(crate) mod recovery;
pub(crate) mod resync;
pub(crate) mod retry;
pub(crate) mod wait;

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

pub use client::ask;
pub(crate) use observer::{Observer, ProbeRequests, describe_pause};
pub(crate) use offline::{
    left_out, store_acceptance, store_dismissal, store_request, store_retry, stored_tables, uncaptured,
};

use crate::status::Board;
use protocol::{REQUEST_LIMIT, Reply, Request, Resync, Speed};

/// The socket's name in the state directory.
const SOCKET: &str = "control.sock";
/// The private directory in which the socket is created before it is moved into place.
const SOCKET_TMP_DIR: &str = "control.new";
/// The maximum length of a socket path. Linux allows 108 bytes including the NUL, and other systems fewer.
const PATH_LIMIT: usize = 100;
/// The maximum number of connections. The oldest is closed for a new one, so that idle clients cannot block others.
const CONNECTIONS: usize = 64;
/// The timeout for receiving a request, and for the main loop's reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A request to the main loop, with its reply channel.
#[derive(Debug)]
pub(crate) enum Asked {
    Set(Speed, oneshot::Sender<String>),
    /// Asks the main loop to pick up pause requests from the shared status (`Board`), and to publish the current table
    /// status there.
    Refresh(oneshot::Sender<()>),
    Resync(Resync, resync::Kind, oneshot::Sender<Result<String, String>>),
    Retry(retry::Retry, oneshot::Sender<Result<String, String>>),
    Wait(wait::Wait, oneshot::Sender<wait::WaitReply>),
    Accept(String, oneshot::Sender<Result<String, String>>),
    Dismiss(dismiss::Dismissal, oneshot::Sender<Result<String, String>>),
    Verify(serde_json::Value, oneshot::Sender<serde_json::Value>),
    State(oneshot::Sender<Result<Vec<(String, String)>, String>>),
}

/// The listening control socket. Dropping it removes the socket file.
pub(crate) struct Control {
    requests: mpsc::Receiver<Asked>,
    observer: Observer,
    socket: Option<(PathBuf, JoinHandle<()>)>,
}

impl Drop for Control {
    fn drop(&mut self) {
        if let Some((path, task)) = &self.socket {
            task.abort();
            // Failure is harmless: clients treat a stale socket like a missing one.
            fs::remove_file(path).ok();
        }
    }
}

impl Control {
    /// Creates the socket in `dir`, which the caller must have locked. If that fails, the pipeline runs without it.
    pub(crate) fn open(dir: &Path, board: Board) -> (Self, ProbeRequests) {
        let (sender, requests) = mpsc::channel(CONNECTIONS);
        let (probes, wishes) = mpsc::channel(CONNECTIONS);
        let observer = Observer { board, requests: sender, probes };
        let socket = match bind(dir) {
            Ok(listener) => {
                let task = tokio::spawn(serve(listener, observer.clone()));
                Some((dir.join(SOCKET), task))
            }
            Err(e) => {
                tracing::warn!(reason = %e, "no control socket; status, set and resync cannot reach this process");
                None
            }
        };
        (Self { requests, observer, socket }, wishes)
    }

    pub(crate) const fn observer(&self) -> &Observer {
        &self.observer
    }

    /// Returns the next request. Stays pending if there is no socket. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Asked {
        match self.requests.recv().await {
            Some(asked) => asked,
            None => core::future::pending().await,
        }
    }
}

/// Returns a path to the socket that fits the length limit, and any handle that must stay open while the path is used.
fn address(dir: &Path, name: &str) -> io::Result<(PathBuf, Option<File>)> {
    let path = dir.join(name);
    if path.as_os_str().len() <= PATH_LIMIT {
        return Ok((path, None));
    }
    let open = File::open(dir)?;
    Ok((PathBuf::from(format!("/proc/self/fd/{}/{name}", open.as_raw_fd())), Some(open)))
}

fn bind(dir: &Path) -> io::Result<UnixListener> {
    let private = dir.join(SOCKET_TMP_DIR);
    match fs::remove_dir_all(&private) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    DirBuilder::new().mode(0o700).create(&private)?;
    let made = private.join("s");
    let (name, _open) = address(&private, "s")?;
    let listener = std::os::unix::net::UnixListener::bind(name)?;
    fs::set_permissions(&made, Permissions::from_mode(0o600))?;
    // Atomically replaces any socket left by a killed process.
    fs::rename(&made, dir.join(SOCKET))?;
    fs::remove_dir(&private)?;
    listener.set_nonblocking(true)?;
    UnixListener::from_std(listener)
}

async fn serve(listener: UnixListener, observer: Observer) {
    let mut connections = Connections::default();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => connections.add(converse(stream, observer.clone())),
            Err(e) => connections.failed("a connection on the control socket", &e).await,
        }
    }
}

/// The connection tasks of a listener, at most [`CONNECTIONS`]. Dropping this aborts them.
#[derive(Default)]
pub(crate) struct Connections {
    tasks: JoinSet<()>,
    by_age: Vec<AbortHandle>,
    is_failing: bool,
}

impl Connections {
    /// Waits after a failed accept, for example if the process has run out of file descriptors.
    pub(crate) async fn failed(&mut self, what: &str, error: &io::Error) {
        if !core::mem::replace(&mut self.is_failing, true) {
            tracing::warn!(reason = %error, "cannot accept {what}; retrying");
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    /// Spawns a connection task. Its result is ignored, because a failure affects only that client.
    pub(crate) fn add(&mut self, connection: impl Future + Send + 'static) {
        self.is_failing = false;
        while self.tasks.try_join_next().is_some() {}
        self.by_age.retain(|task| !task.is_finished());
        if self.by_age.len() >= CONNECTIONS {
            self.by_age.remove(0).abort();
        }
        self.by_age.push(self.tasks.spawn(async { drop(connection.await) }));
    }
}

async fn converse(mut stream: UnixStream, observer: Observer) -> io::Result<()> {
    let (reader, mut writer) = stream.split();
    let limit = u64::try_from(REQUEST_LIMIT).unwrap_or(u64::MAX).saturating_add(1);
    let mut line = Vec::new();
    let mut reader = BufReader::new(reader).take(limit);
    let reply = match tokio::time::timeout(TIMEOUT, reader.read_until(b'\n', &mut line)).await {
        Ok(read) => {
            read?;
            match Request::parse(&line) {
                Ok(request) => carry_out(request, &observer).await,
                Err(problem) => Err(problem),
            }
        }
        Err(_) => Err("timed out while waiting for a request".to_owned()),
    };
    let reply = reply.unwrap_or_else(Reply::Error).line();
    tokio::time::timeout(TIMEOUT, writer.write_all(&reply)).await?
}

async fn carry_out(request: Request, observer: &Observer) -> Result<Reply, String> {
    if !matches!(request, Request::Overview)
        && let Some(refusal) = observer.board.refusal()
    {
        return Err(refusal);
    }

    Ok(match request {
        Request::Overview => Reply::Overview(Box::new(observer.overview().await)),
        Request::State => Reply::State(ask_loop(observer, Asked::State).await??),
        Request::Protected => Reply::Protected(observer.board.protected_tables()),
        Request::LayoutSettings => Reply::Done(observer.board.layout_settings()),
        Request::Pause(what) => Reply::Done(observer.pause(|paused| paused.with(what)).await),
        Request::Resume(what) => Reply::Done(observer.pause(|paused| paused.without(what)).await),
        Request::Set(speed) => Reply::Done(ask_loop(observer, |reply| Asked::Set(speed, reply)).await?),
        Request::Throttle { is_on } => Reply::Done(set_throttle(&observer.board, is_on)),
        Request::Resync(resync) => ask_for_resync(observer, resync, resync::Kind::Plain).await?,
        Request::Recover(resync) => ask_for_resync(observer, resync, resync::Kind::Quarantined).await?,
        Request::Sweep(resync) => ask_for_resync(observer, resync, resync::Kind::Sweep).await?,
        Request::Rebuild(resync) => ask_for_resync(observer, resync, resync::Kind::Rebuild).await?,
        Request::Layout(resync) => ask_for_resync(observer, resync, resync::Kind::Layout).await?,
        Request::Retry(retry) => Reply::Done(ask_loop(observer, |reply| Asked::Retry(retry, reply)).await??),
        Request::Wait(wait) => Reply::Wait(ask_loop(observer, |reply| Asked::Wait(wait, reply)).await?),
        Request::Accept { gtids } => Reply::Done(ask_loop(observer, |reply| Asked::Accept(gtids, reply)).await??),
        Request::Skip => {
            return Err("the pipeline is running. Stop it first if it cannot read the binlog, and then skip".to_owned());
        }
        Request::Dismiss(what) => Reply::Done(ask_loop(observer, |reply| Asked::Dismiss(what, reply)).await??),
        Request::Verify { request } => Reply::Verify(ask_loop(observer, |reply| Asked::Verify(request, reply)).await?),
    })
}

fn set_throttle(board: &Board, is_on: bool) -> String {
    board.set_throttle(is_on);
    let effect = if is_on { "apply as configured" } else { "are ignored until `set throttle=on` or a restart" };
    let text = format!("snapshot.throttle_query and max_threads_running {effect}");
    tracing::info!("{text}");
    text
}

async fn ask_for_resync(observer: &Observer, resync: Resync, kind: resync::Kind) -> Result<Reply, String> {
    ask_loop(observer, |reply| Asked::Resync(resync, kind, reply)).await?.map(Reply::Done)
}

/// Sends a request to the main loop. A timeout closes the reply channel, so the request is not executed later.
async fn ask_loop<T>(observer: &Observer, request: impl FnOnce(oneshot::Sender<T>) -> Asked) -> Result<T, String> {
    let (reply, answered) = oneshot::channel();
    let asked = async {
        observer.requests.send(request(reply)).await.ok()?;
        answered.await.ok()
    };
    let answer = tokio::time::timeout(TIMEOUT, asked).await.ok().flatten();
    answer.ok_or_else(|| {
        format!("millstream did not answer in time (state: {}); try again later", observer.board.summary().headline())
    })
}

/// Whether a pipeline runs with this state directory.
pub(crate) fn is_listening(dir: &Path) -> bool {
    address(dir, SOCKET).and_then(|(name, _open)| std::os::unix::net::UnixStream::connect(name)).is_ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileTypeExt as _;

    use super::*;

    fn open(dir: &Path) -> Control {
        Control::open(dir, Board::named("shop", false, dir.to_owned())).0
    }

    async fn asked_in(dir: &Path, request: &Request) -> Result<Option<Reply>, String> {
        let dir = dir.to_owned();
        let request = request.clone();
        tokio::task::spawn_blocking(move || ask(&dir, &request)).await.unwrap()
    }

    async fn answers(dir: &Path, control: &mut Control) {
        let resync = Resync { tables: vec!["a.b".to_owned()], all: false, truncate: false };
        let request = Request::Resync(resync.clone());
        let serve = async {
            let Asked::Resync(asked, resync::Kind::Plain, reply) = control.next().await else { panic!() };
            assert_eq!(asked, resync);
            reply.send(Ok("well".to_owned())).unwrap();
        };
        let (reply, ()) = tokio::join!(asked_in(dir, &request), serve);
        assert!(matches!(&reply, Ok(Some(Reply::Done(text))) if text == "well"), "{reply:?}");
    }

    #[tokio::test]
    async fn request_gets_a_reply_with_short_and_long_socket_paths() {
        let home = tempfile::tempdir().unwrap();
        for dir in [home.path().join("s"), home.path().join("long/".repeat(40))] {
            fs::create_dir_all(&dir).unwrap();
            assert!(matches!(asked_in(&dir, &Request::Overview).await, Ok(None)), "nobody is there");
            let mut control = open(&dir);
            let socket = fs::metadata(dir.join(SOCKET)).unwrap();
            assert!(socket.file_type().is_socket());
            assert_eq!(socket.permissions().mode() & 0o777, 0o600);
            answers(&dir, &mut control).await;
            drop(control);
            assert!(!dir.join(SOCKET).exists());
        }
    }

    #[tokio::test]
    async fn stale_socket_is_replaced() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path();
        // Leave a stale socket, and the directory of an interrupted start.
        drop(bind(dir).unwrap());
        fs::create_dir(dir.join(SOCKET_TMP_DIR)).unwrap();
        fs::write(dir.join(SOCKET_TMP_DIR).join("s"), b"").unwrap();
        assert!(dir.join(SOCKET).exists());
        assert!(matches!(asked_in(dir, &Request::Overview).await, Ok(None)), "nobody listens");
        let mut control = open(dir);
        answers(dir, &mut control).await;
        assert!(!dir.join(SOCKET_TMP_DIR).exists());
    }

    #[tokio::test]
    async fn invalid_requests_never_reach_the_main_loop() {
        let home = tempfile::tempdir().unwrap();
        let mut control = open(home.path());
        for (text, want) in [
            (b"what?\n".to_vec(), "cannot be read"),
            (vec![b'x'; REQUEST_LIMIT + 100], "longer than"),
            (Vec::new(), "cannot be read"),
        ] {
            let mut stream = UnixStream::connect(home.path().join(SOCKET)).await.unwrap();
            // The server may reply and close before the whole request is written.
            stream.write_all(&text).await.ok();
            stream.shutdown().await.ok();
            let mut reply = String::new();
            BufReader::new(stream).read_line(&mut reply).await.unwrap();
            assert!(reply.contains(want), "{reply}");
        }
        assert!(control.requests.try_recv().is_err());
    }
}
