use core::fmt;
use core::pin::Pin;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// After this much silence the system sends keepalive packets, so that a NAT or load balancer does not forget a connection that waits
/// for a long statement.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// Any ordered byte stream: TCP, a unix socket, TLS over either, a tunnel, a pipe in a test.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> ByteStream for T {}

/// The future that [`Dial::dial`] returns.
pub type Dialing<'a> = Pin<Box<dyn Future<Output = io::Result<Box<dyn ByteStream>>> + Send + 'a>>;

/// A custom way to connect to a TCP address, for example through a tunnel or proxy, or over a pipe in a test.
pub trait Dial: Send + Sync {
    /// Opens a stream to `host`, which is a host name or an IP address without brackets.
    fn dial<'a>(&'a self, host: &'a str, port: u16) -> Dialing<'a>;
}

/// Opens streams to TCP addresses. The default uses the operating system's sockets.
#[derive(Clone, Default)]
pub struct Dialer(Option<Arc<dyn Dial>>);

impl Dialer {
    /// Creates a dialer that opens streams with `dial`.
    #[must_use]
    pub fn new(dial: Arc<dyn Dial>) -> Self {
        Self(Some(dial))
    }

    /// Opens a stream. No timeout applies.
    ///
    /// # Errors
    /// Fails if the address is unreachable.
    pub async fn dial(&self, host: &str, port: u16) -> io::Result<Box<dyn ByteStream>> {
        match &self.0 {
            Some(dial) => dial.dial(host, port).await,
            None => Ok(Box::new(connect_tcp(host, port).await?)),
        }
    }

    /// Like [`dial`](Self::dial), for a caller that needs the socket itself. Returns `None` with a custom [`Dial`].
    ///
    /// # Errors
    /// Fails if the address is unreachable.
    #[doc(hidden)]
    pub async fn dial_socket(&self, host: &str, port: u16) -> io::Result<Option<TcpStream>> {
        if self.is_custom() { Ok(None) } else { connect_tcp(host, port).await.map(Some) }
    }

    pub(super) const fn is_custom(&self) -> bool {
        self.0.is_some()
    }
}

pub(super) async fn connect_tcp(host: &str, port: u16) -> io::Result<TcpStream> {
    let stream = TcpStream::connect((host, port)).await?;
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
    Ok(stream)
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Dialer(own)" } else { "Dialer(tcp)" })
    }
}
