//! Transports: TCP, or in-process pipes.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::server::TlsStream;

/// A pipe's buffer size in each direction.
const PIPE: usize = 1 << 20;

/// A client's connection.
#[derive(Debug)]
pub(crate) enum Socket {
    Tcp(TcpStream),
    Pipe(DuplexStream),
    Tls(Box<TlsStream<Self>>),
}

impl Socket {
    /// The client's address, as replies name it.
    pub(crate) fn peer(&self) -> String {
        match self {
            Self::Tcp(stream) => stream.peer_addr().map(|a| a.ip().to_string()).unwrap_or_default(),
            Self::Pipe(_) => "pipe".to_owned(),
            Self::Tls(stream) => stream.get_ref().0.peer(),
        }
    }

    /// The client's address with its port.
    pub(crate) fn address(&self) -> String {
        match self {
            Self::Tcp(stream) => stream.peer_addr().map(|a| a.to_string()).unwrap_or_default(),
            Self::Pipe(_) => "pipe".to_owned(),
            Self::Tls(stream) => stream.get_ref().0.address(),
        }
    }

    /// Ends with a reset, as a dying process does.
    pub(crate) fn reset(self) {
        if let Self::Tcp(stream) = &self {
            stream.set_zero_linger().ok();
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Pipe(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write(cx, buf),
            Self::Pipe(stream) => Pin::new(stream).poll_write(cx, buf),
            Self::Tls(stream) => Pin::new(stream).poll_write(cx, buf),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_flush(cx),
            Self::Pipe(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Pipe(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

/// Accepts TCP or in-process connections.
#[derive(Debug)]
pub(crate) enum Listener {
    Port(TcpListener),
    Pipes(mpsc::UnboundedReceiver<DuplexStream>),
}

impl Listener {
    pub(crate) fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        match self {
            Self::Port(listener) => listener.poll_accept(cx).map_ok(|(stream, _)| {
                stream.set_nodelay(true).ok();
                Socket::Tcp(stream)
            }),
            Self::Pipes(pipes) => match pipes.poll_recv(cx) {
                Poll::Ready(Some(pipe)) => Poll::Ready(Ok(Socket::Pipe(pipe))),
                _ => Poll::Pending,
            },
        }
    }
}

/// Connects to an in-process listener.
#[derive(Debug)]
pub(crate) struct Connector {
    pub(crate) address: SocketAddr,
    pipes: mpsc::UnboundedSender<DuplexStream>,
}

impl Connector {
    /// Creates an in-process listener and its connector.
    pub(crate) fn new(address: SocketAddr) -> (Self, Listener) {
        let (pipes, listener) = mpsc::unbounded_channel();
        (Self { address, pipes }, Listener::Pipes(listener))
    }

    pub(crate) fn connect(&self) -> io::Result<DuplexStream> {
        let (ours, theirs) = tokio::io::duplex(PIPE);
        self.pipes.send(theirs).map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(ours)
    }
}
