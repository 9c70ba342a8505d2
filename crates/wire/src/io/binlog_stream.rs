use core::time::Duration;

use bytes::Bytes;

use super::channel::Channel;
use super::connection::Connection;
use crate::command;
use crate::dump::{BinlogDump, DumpReader};
use crate::error::Error;

const DURING: &str = "waiting for the next binlog event";

/// How long a server may search its logs for the start of a dump before it sends anything.
const FIRST_EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The length in an event's header is trusted once this many bytes have arrived.
const LARGE_EVENT: usize = 1 << 20;
/// The offset of the length field in an event header.
const LENGTH_AT: usize = 9;

impl Connection {
    /// Turns the connection into a stream of binlog events.
    ///
    /// Sets the checksum, heartbeat, UUID and `net_write_timeout` variables, registers the replica if requested, and
    /// sends COM_BINLOG_DUMP_GTID or COM_BINLOG_DUMP. If the server rejects the dump (missing privilege, purged
    /// position), the first call to [`next`](BinlogStream::next) returns the error.
    ///
    /// # Errors
    /// Fails on invalid options (see [`BinlogDump`]), a server error or a broken connection.
    pub async fn dump(mut self, dump: BinlogDump) -> Result<BinlogStream, Error> {
        let version = self.version();
        let request = dump.request(version)?;
        let set = dump.statement(version)?;

        self.execute(&set).await?;
        if dump.register {
            let registered = self.register_replica(dump.server_id).await;
            registered.map_err(|e| e.while_doing("registering as a replica (needs REPLICATION SLAVE)"))?;
        }

        self.drain().await?;
        self.channel.send_command(&request).await?;

        let silence = dump.silence(self.channel.timeout);
        let reader = DumpReader::new(dump.semi_sync, dump.non_blocking);
        let prefix = if dump.semi_sync { 3 } else { 1 };
        self.channel.buffers.enable_reuse();
        Ok(BinlogStream { channel: self.channel, prefix, reader, silence, begun: false, wants_ack: false })
    }
}

/// Binlog events as the server sends them.
#[derive(Debug)]
pub struct BinlogStream {
    channel: Channel,
    reader: DumpReader,
    silence: Option<Duration>,
    /// The number of bytes before the event in each packet.
    prefix: usize,
    begun: bool,
    wants_ack: bool,
}

impl BinlogStream {
    /// The number of bytes that [`next_skipping`](Self::next_skipping) returns for a skipped event.
    pub const HEAD: usize = 32;

    /// Returns the next event (header, body and checksum, without the protocol's status byte), or `None` at the end of
    /// a [non-blocking](BinlogDump::non_blocking) dump, which need not be the end of the binlog. Cancel safe: no data is
    /// lost, and the [silence timeout](BinlogDump::silence) keeps running.
    ///
    /// The event is usually a zero-copy slice of the read buffer. An event gets its own buffer if it spans several
    /// frames (16 MiB or more), or if it exceeds 256 KiB and has not fully arrived yet. A slice keeps up to 256 KiB of
    /// the read buffer allocated, so copy events that you keep for a long time.
    ///
    /// # Errors
    /// Fails on a server error (`is_position_lost`, `is_duplicate_replica`, `is_access_denied`), a timeout, or a closed
    /// or broken connection. The stream is unusable after an error.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        self.next_skipping(|_| false).await
    }

    /// Like `next`, but can discard an event larger than 1 MiB while it arrives. `is_unwanted` receives the first
    /// [`HEAD`](Self::HEAD) bytes of such an event. If it returns true, only those bytes are returned: the result is
    /// shorter than the length in its header and has no checksum.
    ///
    /// # Errors
    /// Same as [`next`](Self::next).
    pub async fn next_skipping(&mut self, is_unwanted: impl Fn(&[u8]) -> bool) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(event) = self.try_next()? {
                return Ok(Some(event));
            }
            if self.reader.is_ended() {
                return Ok(None);
            }

            let codec = self.channel.codec();
            let keep = self.prefix.saturating_add(Self::HEAD);
            if let Some(head) =
                codec.gathered().get(self.prefix..keep).filter(|_| codec.gathered().len() >= LARGE_EVENT)
            {
                let length =
                    head.get(LENGTH_AT..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u32::from_le_bytes(*bytes));
                let bytes = usize::try_from(length).unwrap_or(0).saturating_add(self.prefix);
                if is_unwanted(head) {
                    codec.skip_rest(keep);
                } else {
                    self.channel.acquire_permit(bytes).await?;
                    self.channel.codec().expect_size(bytes);
                }
            }

            let timeout = if self.begun { self.silence } else { self.silence.map(|s| s.max(FIRST_EVENT_TIMEOUT)) };
            self.channel.fill(DURING, timeout).await?;
        }
    }

    /// Returns the next event if it is already fully buffered. Returns `None` if it is not, or at the end of the dump.
    /// Never waits and never reads from the socket.
    ///
    /// # Errors
    /// Same as [`next`](Self::next).
    #[inline]
    pub fn try_next(&mut self) -> Result<Option<Bytes>, Error> {
        if self.reader.is_ended() {
            return Ok(None);
        }
        let Some(packet) = self.channel.buffered()? else {
            return Ok(None);
        };

        self.begun = true;
        match self.reader.handle(packet) {
            Ok(Some(event)) => {
                self.wants_ack = event.wants_ack;
                if event.wants_ack {
                    self.channel.begin_answer();
                }
                Ok(Some(event.bytes))
            }
            Ok(None) => Ok(None),
            Err(e) => {
                self.channel.mark_broken();
                Err(e)
            }
        }
    }

    /// Consumes buffered events while `take` returns true, and returns them in one buffer with a single reference
    /// count. `take` receives the event's offset in that buffer, and the event. Errors, the end of the dump and all
    /// events of a semi-synchronous dump must be read with [`try_next`](Self::try_next).
    #[inline]
    pub fn try_many(&mut self, mut take: impl FnMut(usize, &[u8]) -> bool) -> Bytes {
        if self.reader.is_ended() || self.prefix > 1 || !self.begun {
            return Bytes::new();
        }
        self.channel.buffered_many(|at, packet| matches!(packet, [0, event @ ..] if take(at.wrapping_add(1), event)))
    }

    /// Whether no data is buffered beyond the last returned event. This suggests that the stream has caught up: while
    /// the server sends a backlog, socket reads nearly always end inside an event.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.channel.is_drained()
    }

    /// Keeps arriving data from waking up the runtime until the next read. Call it before a sleep, to read many small
    /// transactions with one wake-up. It has no effect on a stream from a custom [`Dial`](crate::Dial).
    ///
    /// # Errors
    /// Fails if the socket cannot be deregistered. The stream is unusable after an error.
    pub fn suspend(&self) -> Result<(), Error> {
        self.channel.suspend(DURING)
    }

    /// Whether a commit on the source is waiting for an acknowledgement of the last event read. Can be true only with
    /// [`BinlogDump::semi_sync`].
    #[must_use]
    pub const fn wants_ack(&self) -> bool {
        self.wants_ack
    }

    /// Acknowledges all events up to `position`, the end position of the last event. This releases the commits that
    /// wait for them. The source considers acknowledged events stored, even if the replica requests them again later,
    /// so acknowledge only when you can guarantee that.
    ///
    /// # Errors
    /// Fails if the connection is broken.
    pub async fn acknowledge(&mut self, file: &str, position: u64) -> Result<(), Error> {
        self.wants_ack = false;
        self.channel.send_out_of_band(&command::acknowledge(file, position)).await
    }
}

/// How many bytes the connection has read.
#[must_use]
pub const fn received_bytes(stream: &BinlogStream) -> u64 {
    stream.channel.received
}

/// Whether the stream has a TCP socket that it can [suspend](BinlogStream::suspend).
#[must_use]
pub fn is_tcp(stream: &BinlogStream) -> bool {
    stream.channel.is_tcp()
}
