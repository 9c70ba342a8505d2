//! A socket that can be taken out of the runtime's event loop.
//!
//! The event loop wakes up for every packet that arrives on a registered socket, even if no task is reading from it. A
//! reader that wants packets to accumulate must therefore deregister the socket. The next read or write registers it again.

use core::pin::Pin;
use core::task::{Context, Poll};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

use super::dial::ByteStream;

enum State {
    Tcp(TcpStream),
    Unix(UnixStream),
    SuspendedTcp(std::net::TcpStream),
    SuspendedUnix(std::os::unix::net::UnixStream),
    /// Changing the registration has failed, which closes the socket.
    Closed,
}

/// A shared socket handle, so that the socket stays accessible after TLS wraps it.
#[derive(Clone)]
pub(super) struct Socket(Arc<Mutex<State>>);

impl Socket {
    pub(super) fn tcp(stream: TcpStream) -> Self {
        Self(Arc::new(Mutex::new(State::Tcp(stream))))
    }

    pub(super) fn unix(stream: UnixStream) -> Self {
        Self(Arc::new(Mutex::new(State::Unix(stream))))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_tcp(&self) -> bool {
        matches!(*self.state(), State::Tcp(_) | State::SuspendedTcp(_))
    }

    /// Deregisters the socket until it is used again.
    pub(super) fn suspend(&self) -> io::Result<()> {
        let mut state = self.state();
        *state = match core::mem::replace(&mut *state, State::Closed) {
            State::Tcp(stream) => State::SuspendedTcp(stream.into_std()?),
            State::Unix(stream) => State::SuspendedUnix(stream.into_std()?),
            other => other,
        };
        Ok(())
    }

    fn poll<T>(&self, operation: impl FnOnce(Pin<&mut dyn ByteStream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        let mut state = self.state();
        *state = match core::mem::replace(&mut *state, State::Closed) {
            State::SuspendedTcp(stream) => State::Tcp(TcpStream::from_std(stream)?),
            State::SuspendedUnix(stream) => State::Unix(UnixStream::from_std(stream)?),
            other => other,
        };
        match &mut *state {
            State::Tcp(stream) => operation(Pin::new(stream)),
            State::Unix(stream) => operation(Pin::new(stream)),
            _ => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_read(cx, buf))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll(|stream| stream.poll_write(cx, buf))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_shutdown(cx))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn loses_nothing(mut socket: Socket, mut peer: impl ByteStream) {
        for byte in 0..3 {
            peer.write_u8(byte).await.unwrap();
            socket.suspend().unwrap();
            socket.suspend().unwrap();
            assert!(matches!(*socket.state(), State::SuspendedTcp(_) | State::SuspendedUnix(_)));
            peer.write_u8(byte).await.unwrap();
            assert_eq!(socket.read_u16().await.unwrap().to_be_bytes(), [byte; 2]);
        }
        socket.suspend().unwrap();
        socket.write_u8(7).await.unwrap();
        assert_eq!(peer.read_u8().await.unwrap(), 7);
        socket.suspend().unwrap();
        drop(peer);
        assert_eq!(socket.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn data_and_eof_arrive_after_a_suspension() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        loses_nothing(Socket::tcp(stream), listener.accept().await.unwrap().0).await;
        let (stream, peer) = UnixStream::pair().unwrap();
        loses_nothing(Socket::unix(stream), peer).await;
    }
}
