//! In-memory connections to the source and to Doris, with fault injection.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use millstream_tests::doris::DorisSim;
use millstream_wire::{ByteStream, Dial, Dialing};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::time::Sleep;

use crate::every_io::outside::{Call, Fault, Outside, Part, Pipe, never};
use crate::every_io::source::Source;

/// The name that the configuration gives the source.
pub(crate) const SOURCE: &str = "source";

/// Opens the connections of one engine run.
pub(crate) struct Exchange {
    pub(crate) outside: Arc<Outside>,
    pub(crate) source: Arc<Source>,
    pub(crate) doris: Arc<DorisSim>,
}

impl Exchange {
    fn connect(&self, host: &str, port: u16) -> io::Result<DuplexStream> {
        if host != SOURCE {
            return self.doris.connect(SocketAddr::new(host.parse().unwrap(), port));
        }
        let (ours, theirs) = tokio::io::duplex(1 << 20);
        self.source.serve(theirs);
        Ok(ours)
    }
}

impl Dial for Exchange {
    fn dial<'a>(&'a self, host: &'a str, port: u16) -> Dialing<'a> {
        Box::pin(async move {
            let Ok(fault) = self.outside.call(Call::Connect) else { return never().await };
            match fault {
                None => {}
                Some(Fault::Hangs(time)) => tokio::time::sleep(time).await,
                Some(fault @ (Fault::Fails(part) | Fault::Dies(part) | Fault::PowerFails(part))) => {
                    if part != Part::Nothing {
                        // The peer sees a connection that closes immediately.
                        drop(self.connect(host, port)?);
                    }
                    return Err(self.outside.fail(fault));
                }
            }
            let pipe: Pipe = Arc::new(Mutex::new(Some(self.connect(host, port)?)));
            self.outside.keep(&pipe);
            let line = Line { pipe, outside: Arc::clone(&self.outside), input: BytesMut::new(), waits: [None, None] };
            Ok(Box::new(line) as Box<dyn ByteStream>)
        })
    }
}

/// One connection.
struct Line {
    /// The in-memory stream, which is replaced with `None` when the connection breaks.
    pipe: Pipe,
    outside: Arc<Outside>,
    /// Bytes that were received but not read yet.
    input: BytesMut,
    /// Timers for a hanging receive and a hanging send.
    waits: [Option<Pin<Box<Sleep>>>; 2],
}

const RECEIVE: usize = 0;
const SEND: usize = 1;

impl Line {
    /// Ready once an injected hang has elapsed.
    fn waited(&mut self, which: usize, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(wait) = &mut self.waits[which] {
            ready!(wait.as_mut().poll(cx));
            self.waits[which] = None;
        }
        Poll::Ready(())
    }

    /// Breaks the connection. Returns an error, or stays pending if the fault killed the process.
    fn breaks<T>(&self, fault: Fault) -> Poll<io::Result<T>> {
        drop(self.pipe.lock().unwrap().take());
        let error = self.outside.fail(fault);
        if self.outside.is_dead() { Poll::Pending } else { Poll::Ready(Err(error)) }
    }

    fn with_pipe<T>(&self, f: impl FnOnce(Pin<&mut DuplexStream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match self.pipe.lock().unwrap().as_mut() {
            Some(pipe) => f(Pin::new(pipe)),
            None if self.outside.is_dead() => Poll::Pending,
            None => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        }
    }
}

/// How many of `length` bytes are transferred before the fault.
const fn part_of(length: usize, part: Part) -> usize {
    match part {
        Part::Nothing => 0,
        Part::Half => length / 2,
        Part::All => length,
    }
}

impl AsyncRead for Line {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let line = self.get_mut();
        ready!(line.waited(RECEIVE, cx));
        if line.input.is_empty() {
            let mut room = [0; 8192];
            let mut received = ReadBuf::new(&mut room);
            ready!(line.with_pipe(|pipe| pipe.poll_read(cx, &mut received)))?;
            let received = received.filled();
            if received.is_empty() {
                return Poll::Ready(Ok(()));
            }
            match line.outside.call(Call::Receive) {
                Err(_) => return Poll::Pending,
                Ok(None) => line.input.extend_from_slice(received),
                Ok(Some(Fault::Hangs(time))) => {
                    line.input.extend_from_slice(received);
                    line.waits[RECEIVE] = Some(Box::pin(tokio::time::sleep(time)));
                    ready!(line.waited(RECEIVE, cx));
                }
                Ok(Some(fault @ (Fault::Fails(part) | Fault::Dies(part) | Fault::PowerFails(part)))) => {
                    // Deliver the bytes received before the break first.
                    line.input.extend_from_slice(&received[..part_of(received.len(), part)]);
                    let broken = line.breaks(fault);
                    if line.input.is_empty() || broken.is_pending() {
                        return broken;
                    }
                }
            }
        }
        let count = line.input.len().min(buf.remaining());
        buf.put_slice(&line.input[..count]);
        line.input.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Line {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let line = self.get_mut();
        let hung = line.waits[SEND].is_some();
        ready!(line.waited(SEND, cx));
        let fault = if hung { Ok(None) } else { line.outside.call(Call::Send) };
        match fault {
            Err(_) => Poll::Pending,
            Ok(None) => line.with_pipe(|pipe| pipe.poll_write(cx, bytes)),
            Ok(Some(Fault::Hangs(time))) => {
                line.waits[SEND] = Some(Box::pin(tokio::time::sleep(time)));
                ready!(line.waited(SEND, cx));
                line.with_pipe(|pipe| pipe.poll_write(cx, bytes))
            }
            Ok(Some(fault @ (Fault::Fails(part) | Fault::Dies(part) | Fault::PowerFails(part)))) => {
                let count = part_of(bytes.len(), part);
                if count > 0 {
                    // The pipe's buffer is much larger than the data in flight, so this never blocks.
                    let sent = line.with_pipe(|pipe| pipe.poll_write(cx, &bytes[..count]));
                    assert!(matches!(sent, Poll::Ready(Ok(n)) if n == count) || matches!(sent, Poll::Ready(Err(_))));
                }
                line.breaks(fault)
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.with_pipe(|pipe| pipe.poll_shutdown(cx))
    }
}
