//! Baseline clients that only count what a server sends. They read into one buffer and parse only packet headers.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use bytes::{Bytes, BytesMut};
use millstream_wire::connect::{Action, Connect, Login, TlsUse};
use millstream_wire::flags::CapabilityFlags;
use millstream_wire::packet::{HEADER_LEN, MAX_FRAME, MAX_PACKET, PacketCodec};
use millstream_wire::prepare::PrepareReader;
use millstream_wire::query::ResultReader;
use millstream_wire::{BinlogDump, DumpStart, RowFormat, ServerVersion, command};

use crate::server::{REPL_PASSWORD, Server};

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Size of the read buffer in bytes.
const BUFFER: usize = 1 << 20;

/// Totals of the received data.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    /// Packets: events of a dump, or rows.
    pub packets: u64,
    /// Total size of the packets.
    pub bytes: u64,
}

/// Reads the binlog from the start of `file` to the end.
///
/// # Errors
/// If the server returns an error or the connection fails.
pub fn dump(server: &Server, file: &str) -> Result<Count, Failure> {
    let mut client = Client::connect(server)?;
    let start = DumpStart::Position { file: file.to_owned(), position: 4 };
    let mut dump = BinlogDump::new(start, 4_294_000_002, "5d2c4a54-6f0e-4f0e-9c53-0c1f4a3a7d11");
    dump.non_blocking = true;
    client.execute(&dump.statement(client.version)?)?;
    client.command(&dump.request(client.version)?)?;
    client.count()
}

/// Reads all rows of a statement with the binary protocol.
///
/// # Errors
/// If the server returns an error or the connection fails.
pub fn select(server: &Server, sql: &str) -> Result<Count, Failure> {
    let mut client = Client::connect(server)?;
    client.command(&command::prepare(sql.as_bytes()))?;
    let mut reader = PrepareReader::new(client.capabilities);
    let prepared = loop {
        if let Some(prepared) = reader.handle(&client.receive()?)? {
            break prepared;
        }
    };
    client.command(&command::execute(prepared.id, &[]))?;
    let count = client.count()?;
    // The number of columns and their definitions come as packets too.
    Ok(Count { packets: count.packets.saturating_sub(prepared.columns.len() as u64 + 1), ..count })
}

struct Client {
    stream: TcpStream,
    codec: PacketCodec,
    buffer: BytesMut,
    capabilities: CapabilityFlags,
    version: ServerVersion,
}

impl Client {
    /// Logs in as `repl`, without TLS. The server must have cached the password from an earlier encrypted login.
    fn connect(server: &Server) -> Result<Self, Failure> {
        let stream = TcpStream::connect(("127.0.0.1", server.port()))?;
        stream.set_nodelay(true)?;
        let login = Login {
            user: "repl".into(),
            password: REPL_PASSWORD.into(),
            tls: TlsUse::Never,
            max_packet: 1 << 30,
            ..Login::default()
        };
        let mut connect = Connect::new(login)?;
        let mut client = Self {
            stream,
            codec: PacketCodec::new(MAX_PACKET),
            buffer: BytesMut::new(),
            capabilities: CapabilityFlags::empty(),
            version: ServerVersion::parse(""),
        };
        let mut action = Action::Wait;
        loop {
            action = match action {
                Action::Wait => connect.handle(&client.receive()?)?,
                Action::Send(payload) => {
                    client.send(&payload)?;
                    Action::Wait
                }
                Action::Done(session) => {
                    (client.capabilities, client.version) = (session.capabilities, session.version);
                    return Ok(client);
                }
                _ => return Err("the login needs TLS or RSA: log in once with a whole client before".into()),
            };
        }
    }

    fn receive(&mut self) -> Result<Bytes, Failure> {
        loop {
            if let Some(packet) = self.codec.decode(&mut self.buffer)? {
                return Ok(packet);
            }
            let mut chunk = [0; 4096];
            match self.stream.read(&mut chunk)? {
                0 => return Err("the server closed the connection".into()),
                n => self.buffer.extend_from_slice(&chunk[..n]),
            }
        }
    }

    fn send(&mut self, payload: &[u8]) -> Result<(), Failure> {
        let mut frames = Vec::new();
        self.codec.encode(payload, &mut frames);
        Ok(self.stream.write_all(&frames)?)
    }

    fn command(&mut self, payload: &[u8]) -> Result<(), Failure> {
        self.codec.begin_command();
        self.send(payload)
    }

    fn execute(&mut self, sql: &str) -> Result<(), Failure> {
        self.command(&command::query(sql.as_bytes()))?;
        let mut reader = ResultReader::new(self.capabilities, RowFormat::Text);
        while !reader.is_finished() {
            let packet = self.receive()?;
            reader.handle(&packet)?;
        }
        Ok(())
    }

    /// Counts packets up to the terminating one.
    fn count(mut self) -> Result<Count, Failure> {
        let mut count = Count::default();
        let mut buffer = vec![0; BUFFER];
        let (mut at, mut end) = (0, 0);
        // Bytes left to skip in the current frame, and whether the next frame continues the same packet.
        let (mut left, mut joined) = (0usize, false);
        loop {
            let here = left.min(end - at);
            at += here;
            left -= here;
            if left > 0 || end - at <= HEADER_LEN {
                buffer.copy_within(at..end, 0);
                end -= at;
                at = 0;
                match self.stream.read(&mut buffer[end..])? {
                    0 => return Err("the server closed the connection".into()),
                    n => end += n,
                }
                continue;
            }
            let length = usize::from(buffer[at]) | usize::from(buffer[at + 1]) << 8 | usize::from(buffer[at + 2]) << 16;
            match buffer[at + HEADER_LEN] {
                0xfe if !joined => return Ok(count),
                0xff if !joined => {
                    let text = String::from_utf8_lossy(&buffer[at + HEADER_LEN..end]).into_owned();
                    return Err(format!("the server refuses: {text}").into());
                }
                _ => {}
            }
            count.packets += u64::from(!joined);
            count.bytes += length as u64;
            joined = length == MAX_FRAME;
            at += HEADER_LEN;
            left = length;
        }
    }
}
