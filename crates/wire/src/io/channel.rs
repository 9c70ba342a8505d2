use core::time::Duration;
use std::io;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout, timeout_at};
use zeroize::Zeroize;

use super::dial::ByteStream;
use super::large::{LargePackets, Permit};
use super::pipeline_guard::{PipelineGuard, RESPONSE_TIMEOUT};
use super::read_buffers::{READ_CAPACITY, ReadBuffers};
use super::socket::Socket;
use crate::compress::{CompressedFrames, Compression};
use crate::error::{Error, Kind};
use crate::packet::{LOGIN_LIMIT, PacketCodec};

/// Reads and writes packets on a byte stream.
pub(super) struct Channel {
    stream: Box<dyn ByteStream>,
    /// The socket under `stream`, unless the caller has provided the stream.
    pub(super) socket: Option<Socket>,
    codec: PacketCodec,
    input: BytesMut,
    output: Vec<u8>,
    /// The compression layer, once it is negotiated.
    compressed: Option<Compressed>,
    pub(super) buffers: ReadBuffers,
    pub(super) timeout: Option<Duration>,
    /// When the wait for input times out. It outlives a cancelled [`fill`](Self::fill).
    deadline: Option<Deadline>,
    /// Set until the response to a pipelined command begins.
    pub(super) pipeline_guard: Option<PipelineGuard>,
    /// The limit on large packets, shared with other connections.
    pub(super) large: Option<LargePackets>,
    /// The permit for the large packet that is being read.
    permit: Option<Permit>,
    /// A write was begun and not finished, or an error left the stream in an unknown state.
    broken: bool,
    /// The bytes that were read from the stream.
    pub(super) received: u64,
}

#[derive(Clone, Copy)]
struct Deadline {
    at: Instant,
    is_extended: bool,
}

impl Deadline {
    /// A deadline that passed between two reads is extended once, because the runtime may not have noticed the input
    /// that arrived in the meantime.
    fn next(previous: Option<Self>, limit: Duration) -> Option<Self> {
        const EXTENSION: Duration = Duration::from_millis(100);
        let now = Instant::now();
        match previous {
            None => Some(Self { at: now.checked_add(limit)?, is_extended: false }),
            Some(Self { at, is_extended: false }) if at <= now => {
                Some(Self { at: now.checked_add(EXTENSION)?, is_extended: true })
            }
            running => running,
        }
    }
}

struct Compressed {
    frames: CompressedFrames,
    /// Compressed input. `Channel::input` holds the decompressed bytes.
    input: BytesMut,
    output: Vec<u8>,
}

impl Channel {
    pub(super) fn new(stream: Box<dyn ByteStream>) -> Self {
        Self {
            stream,
            socket: None,
            codec: PacketCodec::new(LOGIN_LIMIT),
            input: BytesMut::new(),
            output: Vec::new(),
            compressed: None,
            buffers: ReadBuffers::default(),
            timeout: None,
            deadline: None,
            pipeline_guard: None,
            large: None,
            permit: None,
            broken: false,
            received: 0,
        }
    }

    pub(super) fn set_limit(&mut self, limit: usize) {
        self.codec.set_limit(limit);
    }

    pub(super) const fn codec(&mut self) -> &mut PacketCodec {
        &mut self.codec
    }

    /// Acquires the permit if a packet of this size counts as large. Cancel safe.
    pub(super) async fn acquire_permit(&mut self, bytes: usize) -> Result<(), Error> {
        if let Some(large) = &self.large
            && self.permit.is_none()
            && large.is_large(bytes)
        {
            match within(large.patience, "waiting for memory for a large packet", large.permit()).await {
                Ok(permit) => self.permit = permit,
                Err(timeout) => {
                    self.broken = true;
                    return Err(timeout);
                }
            }
        }
        Ok(())
    }

    pub(super) const fn is_broken(&self) -> bool {
        self.broken
    }

    pub(super) fn mark_broken(&mut self) {
        self.broken = true;
    }

    /// Whether all bytes that were read have been returned as packets.
    pub(super) fn is_drained(&self) -> bool {
        self.input.is_empty()
            && self.codec.gathered().is_empty()
            && self.compressed.as_ref().is_none_or(|compressed| compressed.input.is_empty())
    }

    pub(super) fn is_tcp(&self) -> bool {
        self.socket.as_ref().is_some_and(Socket::is_tcp)
    }

    /// See [`Socket::suspend`].
    pub(super) fn suspend(&self, during: &'static str) -> Result<(), Error> {
        let suspended = self.socket.as_ref().map_or(Ok(()), Socket::suspend);
        suspended.map_err(|source| Error::new(Kind::Transport { during, target: None, source }))
    }

    /// Wraps the underlying stream, for TLS. No unread input may be buffered.
    pub(super) async fn wrap<F, E>(mut self, wrap: impl FnOnce(Box<dyn ByteStream>) -> F) -> Result<Self, Error>
    where
        F: Future<Output = Result<Box<dyn ByteStream>, E>>,
        Error: From<E>,
    {
        if !self.input.is_empty() {
            return Err(Error::unexpected("switching to TLS", "unexpected data before the TLS handshake"));
        }
        self.stream = wrap(self.stream).await?;
        Ok(self)
    }

    /// Enables compression in both directions.
    pub(super) fn compress(&mut self, compression: Compression) -> Result<(), Error> {
        let frames = CompressedFrames::new(compression)?;
        self.codec.ignore_order();
        self.compressed = Some(Compressed { frames, input: core::mem::take(&mut self.input), output: Vec::new() });
        Ok(())
    }

    /// Sends a command: its packet has sequence id 0.
    pub(super) async fn send_command(&mut self, payload: &[u8]) -> Result<(), Error> {
        if self.broken {
            return Err(Error::new(Kind::Broken));
        }
        self.codec.begin_command();
        if let Some(compressed) = &mut self.compressed {
            compressed.frames.begin_command();
        }
        self.send(payload).await
    }

    /// Sends a packet with the next sequence id.
    pub(super) async fn send(&mut self, payload: &[u8]) -> Result<(), Error> {
        if self.broken {
            return Err(Error::new(Kind::Broken));
        }
        self.output.clear();
        self.codec.encode(payload, &mut self.output);
        if let Some(compressed) = &mut self.compressed {
            compressed.output.clear();
            compressed.frames.encode(&self.output, &mut compressed.output);
        }
        self.write_output().await
    }

    /// Sends an out-of-band packet, which has sequence id 0 and gets no response.
    pub(super) async fn send_out_of_band(&mut self, payload: &[u8]) -> Result<(), Error> {
        self.send_apart(&[payload]).await
    }

    /// Sends packets in one write, each with sequence id 0. The next expected sequence id does not change.
    pub(super) async fn send_apart(&mut self, payloads: &[&[u8]]) -> Result<(), Error> {
        if self.broken {
            return Err(Error::new(Kind::Broken));
        }

        self.output.clear();
        if let Some(compressed) = &mut self.compressed {
            compressed.output.clear();
        }
        for payload in payloads {
            self.codec.encode_apart(payload, &mut self.output);
            // Each needs its own frame, because the server's response overwrites the rest of a decompressed one.
            if let Some(compressed) = &mut self.compressed {
                compressed.frames.encode_apart(&self.output, &mut compressed.output);
                self.output.clear();
            }
        }

        self.write_output().await
    }

    /// Expects sequence id 1 on the server's next packet.
    pub(super) fn begin_answer(&mut self) {
        self.codec.begin_answer();
        if let Some(compressed) = &mut self.compressed {
            compressed.frames.skip_order_check();
        }
    }

    /// Writes what was encoded.
    async fn write_output(&mut self) -> Result<(), Error> {
        // Dropping this future before the write completes leaves a partial packet on the stream.
        self.broken = true;

        let mut rest = self.compressed.as_ref().map_or(&self.output, |c| &c.output).as_slice();
        while !rest.is_empty() {
            let write = self.stream.write(rest);
            let sent = match within(self.timeout, "sending", write).await? {
                Ok(0) => Err(io::ErrorKind::WriteZero.into()),
                other => other,
            };
            match sent {
                Ok(n) => rest = rest.get(n..).unwrap_or_default(),
                Err(source) => return Err(self.write_error("sending", source).await),
            }
        }
        if let Err(source) = within(self.timeout, "sending", self.stream.flush()).await? {
            return Err(self.write_error("sending", source).await);
        }

        for output in [Some(&mut self.output), self.compressed.as_mut().map(|c| &mut c.output)].into_iter().flatten() {
            if output.capacity() > READ_CAPACITY {
                *output = Vec::new();
            }
        }
        self.broken = false;
        Ok(())
    }

    /// Zeroizes the output buffer after it held a password.
    pub(super) fn wipe(&mut self) {
        self.output.zeroize();
    }

    /// Tries to read the server's error after a failed write. A server sends one before it closes (packet too large,
    /// session killed), and it is more useful than "broken pipe".
    async fn write_error(&mut self, during: &'static str, source: io::Error) -> Error {
        const TIMEOUT: Duration = Duration::from_secs(1);
        match timeout(TIMEOUT, self.try_receive(during)).await {
            Ok(Ok(Some(packet))) if packet.first() == Some(&0xff) => {
                if let Ok(error) = crate::response::parse_err(&packet) {
                    return Error::server(during, error);
                }
            }
            Ok(Err(alert)) if alert.is_transport() => return alert,
            _ => {}
        }
        Error::new(Kind::Transport { during, target: None, source })
    }

    async fn try_receive(&mut self, during: &'static str) -> Result<Option<Bytes>, Error> {
        // The command was incomplete, so the response has an unexpected sequence id.
        self.codec.skip_order_check();
        if let Some(compressed) = &mut self.compressed {
            compressed.frames.skip_order_check();
        }

        loop {
            if let Some(packet) = self.decode()? {
                return Ok(Some(packet));
            }

            let input = self.compressed.as_mut().map_or(&mut self.input, |c| &mut c.input);
            match self.stream.read_buf(input).await {
                // A TLS alert.
                Err(source) if source.kind() == io::ErrorKind::InvalidData => {
                    return Err(Error::new(Kind::Transport { during, target: None, source }));
                }
                Ok(0) | Err(_) => return Ok(None),
                Ok(_) => {}
            }
        }
    }

    /// The next packet, if it is fully buffered.
    #[inline]
    pub(super) fn buffered(&mut self) -> Result<Option<Bytes>, Error> {
        if self.broken {
            return Err(Error::new(Kind::Broken));
        }
        let packet = self.decode();
        self.broken = packet.is_err();
        packet
    }

    /// See [`PacketCodec::decode_many`].
    #[inline]
    pub(super) fn buffered_many(&mut self, take: impl FnMut(usize, &[u8]) -> bool) -> Bytes {
        if self.broken { Bytes::new() } else { self.codec.decode_many(&mut self.input, take) }
    }

    #[inline]
    fn decode(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            let packet = self.codec.decode(&mut self.input)?;
            if packet.is_some() && self.permit.is_some() {
                return Ok(packet.zip(self.permit.take()).map(|(packet, permit)| permit.hold(packet)));
            }
            let Some(compressed) = &mut self.compressed else {
                return Ok(packet);
            };
            if packet.is_some() {
                return Ok(packet);
            }

            // Decompress one frame at a time, and only until a packet is complete.
            if self.input.is_empty() && self.input.capacity() > READ_CAPACITY {
                self.input = BytesMut::new();
            }
            if !compressed.frames.decode(&mut compressed.input, &mut self.input)? {
                return Ok(None);
            }
        }
    }

    /// The next packet. Safe to cancel: bytes read stay in the buffer.
    pub(super) async fn receive(&mut self, during: &'static str) -> Result<Bytes, Error> {
        loop {
            if let Some(packet) = self.buffered()? {
                self.pipeline_guard = None;
                return Ok(packet);
            }

            self.deadline = None;
            let limit = match self.pipeline_guard {
                Some(_) => Some(self.timeout.map_or(RESPONSE_TIMEOUT, |limit| limit.min(RESPONSE_TIMEOUT))),
                None => self.timeout,
            };
            let filled = self.fill(during, limit).await;
            if let (Some(guard), Err(error)) = (self.pipeline_guard.take(), &filled) {
                guard.failed(error);
            }
            filled?;
        }
    }

    /// Reserves buffer space and reads once. Cancel safe: the next call continues the same wait.
    pub(super) async fn fill(&mut self, during: &'static str, limit: Option<Duration>) -> Result<(), Error> {
        self.acquire_permit(self.codec.gathering()).await?;
        let input = match &mut self.compressed {
            None => {
                let needed = self.codec.needed(&self.input);
                self.buffers.make_room(&mut self.input, needed);
                &mut self.input
            }
            Some(Compressed { frames, input, .. }) => {
                let needed = frames.needed(input);
                self.buffers.make_room(input, needed);
                input
            }
        };

        self.deadline = limit.and_then(|limit| Deadline::next(self.deadline, limit));
        let read = self.stream.read_buf(input);
        let read = match self.deadline.zip(limit) {
            Some((deadline, after)) => {
                timeout_at(deadline.at, read).await.map_err(|_| Error::new(Kind::Timeout { during, after }))
            }
            None => Ok(read.await),
        };
        self.deadline = None;

        let source = match read {
            Ok(Ok(n)) if n > 0 => {
                self.received = self.received.wrapping_add(n as u64);
                return Ok(());
            }
            Ok(Ok(_)) => closed(),
            // rustls reports a missing close_notify as an error, but MySQL servers usually close without one.
            Ok(Err(source)) if source.kind() == io::ErrorKind::UnexpectedEof => closed(),
            Ok(Err(source)) => source,
            Err(timeout) => {
                self.broken = true;
                return Err(timeout);
            }
        };
        self.broken = true;
        Err(Error::new(Kind::Transport { during, target: None, source }))
    }

    /// Shuts down the stream gracefully, and ignores errors.
    pub(super) async fn shutdown(mut self) {
        const TIMEOUT: Duration = Duration::from_secs(1);
        drop(timeout(TIMEOUT, self.stream.shutdown()).await);
    }
}

#[cold]
fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection")
}

async fn within<T>(limit: Option<Duration>, during: &'static str, future: impl Future<Output = T>) -> Result<T, Error> {
    match limit {
        None => Ok(future.await),
        Some(after) => timeout(after, future).await.map_err(|_| Error::new(Kind::Timeout { during, after })),
    }
}

impl core::fmt::Debug for Channel {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        // Buffers may hold secrets.
        f.debug_struct("Channel").field("broken", &self.broken).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::read_buffers::MAX_RESERVE;
    use crate::packet::MAX_PACKET;

    #[tokio::test]
    async fn a_large_packet_leaves_no_large_buffer_behind() {
        let (client, mut server) = tokio::io::duplex(1 << 16);
        let mut channel = Channel::new(Box::new(client));
        channel.set_limit(MAX_PACKET);
        let sizes = [10usize, 10 << 20, 40 << 20, 100, 1000];
        let writer = tokio::spawn(async move {
            let mut codec = PacketCodec::new(MAX_PACKET);
            for size in sizes {
                let mut out = Vec::new();
                codec.encode(&vec![7; size], &mut out);
                server.write_all(&out).await.unwrap();
            }
        });
        for size in sizes {
            let packet = channel.receive("test").await.unwrap();
            assert_eq!(packet.len(), size);
            assert!(channel.input.capacity() <= 2 * READ_CAPACITY, "{}", channel.input.capacity());
        }
        writer.await.unwrap();
    }

    /// Whether repeated polls fail to return a packet.
    async fn is_blocked(channel: &mut Channel) -> bool {
        let for_long = async {
            for _ in 0..10_000 {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            biased;
            packet = channel.receive("test") => panic!("{:?}", packet.map(|packet| packet.len())),
            () = for_long => true,
        }
    }

    #[tokio::test]
    async fn connections_share_one_large_packet_permit() {
        const MIB: usize = 1 << 20;
        let large = LargePackets::over(MIB);
        let connected = || {
            let (client, mut server) = tokio::io::duplex(1 << 16);
            let mut channel = Channel::new(Box::new(client));
            channel.set_limit(MAX_PACKET);
            channel.large = Some(large.clone());
            tokio::spawn(async move {
                let mut codec = PacketCodec::new(MAX_PACKET);
                let mut out = Vec::new();
                for size in [1000, 20 * MIB, MIB, 2 * MIB] {
                    codec.encode(&vec![7; size], &mut out);
                }
                // The client may disconnect before it has read everything.
                server.write_all(&out).await.ok();
            });
            channel
        };
        let mut one = connected();
        let mut other = connected();
        for channel in [&mut one, &mut other] {
            assert_eq!(channel.receive("test").await.unwrap().len(), 1000);
        }
        let first = one.receive("test").await.unwrap();
        let last = first.slice(first.len() - 1..);
        drop(first);
        assert!(is_blocked(&mut other).await, "a slice of a large packet is still there");
        assert_eq!(one.receive("test").await.unwrap().len(), MIB, "which is not large");
        drop(last);
        // No byte was lost while it waited.
        let second = other.receive("test").await.unwrap();
        assert_eq!(second.len(), 20 * MIB);
        assert!(is_blocked(&mut one).await);
        drop(second);
        assert_eq!(other.receive("test").await.unwrap().len(), MIB);
        // A connection that closes in the middle of a large packet releases its permit.
        while other.permit.is_none() {
            assert!(other.buffered().unwrap().is_none());
            other.fill("test", None).await.unwrap();
        }
        assert!(is_blocked(&mut one).await);
        drop(other);
        assert_eq!(one.receive("test").await.unwrap().len(), 2 * MIB);
    }

    #[tokio::test]
    async fn waiting_for_the_large_packet_permit_can_time_out() {
        let large = LargePackets::over(1 << 20);
        let (client, mut server) = tokio::io::duplex(1 << 16);
        let mut channel = Channel::new(Box::new(client));
        channel.set_limit(MAX_PACKET);
        channel.large = Some(large.clone().patience(Duration::from_millis(20)));
        tokio::spawn(async move {
            let mut out = Vec::new();
            PacketCodec::new(MAX_PACKET).encode(&vec![7; 3 << 20], &mut out);
            server.write_all(&out).await.ok();
        });
        let _place = large.permit().await;
        let error = channel.receive("test").await.unwrap_err();
        assert!(error.is_transport() && error.to_string().contains("memory for a large packet"), "{error}");
        assert!(channel.receive("test").await.is_err());
    }

    #[tokio::test]
    async fn a_declared_length_is_not_allocated() {
        let (client, mut server) = tokio::io::duplex(64);
        let mut channel = Channel::new(Box::new(client));
        channel.set_limit(MAX_PACKET);
        server.write_all(&[0xff, 0xff, 0xfe, 0, 1, 2, 3]).await.unwrap();
        drop(server);
        assert!(channel.receive("test").await.unwrap_err().is_transport());
        assert!(channel.input.capacity() <= MAX_RESERVE);
    }
}
