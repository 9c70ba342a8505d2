//! The server side of the MySQL protocol as the FE speaks it: packets, handshake, replies.

use crate::socket::Socket;
use millstream_wire::codec::{Reader, Writer};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, crypto};

/// The size of a packet header: length and sequence ID.
const HEAD: usize = 4;
/// The size of an `SSLRequest` payload.
const SSL_REQUEST: usize = 32;
/// Payload bytes of a full packet; a longer message goes on in the next one.
const FULL: usize = 0xff_ffff;
/// The maximum size of a client's message, in bytes.
const MESSAGE_LIMIT: usize = 64 << 20;

const LONG_FLAG: u32 = 0x4;
const CONNECT_WITH_DB: u32 = 0x8;
const LOCAL_FILES: u32 = 0x80;
const PROTOCOL_41: u32 = 0x200;
const SSL: u32 = 0x800;
const SECURE_CONNECTION: u32 = 0x8000;
const MULTI_STATEMENTS: u32 = 0x1_0000;
const PLUGIN_AUTH: u32 = 0x8_0000;
const CONNECT_ATTRS: u32 = 0x10_0000;
const PLUGIN_AUTH_LENENC: u32 = 0x20_0000;
const DEPRECATE_EOF: u32 = 0x100_0000;

/// The status flag that announces another result.
const MORE_RESULTS: u8 = 0x8;

/// The capabilities of the newest FEs, without TLS.
const CAPABILITIES: u32 = LONG_FLAG
    | CONNECT_WITH_DB
    | LOCAL_FILES
    | PROTOCOL_41
    | SECURE_CONNECTION
    | PLUGIN_AUTH
    | CONNECT_ATTRS
    | PLUGIN_AUTH_LENENC
    | DEPRECATE_EOF;

/// The version text of the handshake and of `version()`.
pub(super) const VERSION: &str = "5.7.99";
const NATIVE: &[u8] = b"mysql_native_password";

/// A column of a result set.
#[derive(Clone, Debug)]
pub(super) struct ColumnDef {
    pub(super) name: String,
    /// The protocol's type number.
    pub(super) kind: u8,
}

/// A client's connection.
pub(super) struct Wire {
    stream: BufReader<Socket>,
    seq: u8,
    deprecate_eof: bool,
    /// Whether the client has asked for a result of each statement in a query. The FE does not offer that, but does it.
    pub(super) multi_statements: bool,
    /// Whether another result follows the current one.
    pub(super) has_more_results: bool,
    out: Vec<u8>,
}

/// A client's login request.
pub(super) struct Login {
    pub(super) user: String,
    pub(super) db: Option<String>,
    pub(super) proof: Vec<u8>,
    pub(super) salt: [u8; 20],
}

fn bad(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_owned())
}

impl Wire {
    pub(super) fn new(stream: Socket) -> Self {
        // Keep the buffer small, so that it cannot consume the TLS handshake.
        let stream = BufReader::with_capacity(HEAD + SSL_REQUEST, stream);
        Self { stream, seq: 0, deprecate_eof: false, multi_statements: false, has_more_results: false, out: Vec::new() }
    }

    pub(super) fn peer(&self) -> String {
        self.stream.get_ref().peer()
    }

    /// The client's address with its port.
    pub(super) fn address(&self) -> String {
        self.stream.get_ref().address()
    }

    /// The next message; None at the connection's end.
    async fn message(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut message = Vec::new();
        loop {
            let mut head = [0; HEAD];
            match self.stream.read_exact(&mut head).await {
                Ok(_) => {}
                Err(e) if e.kind() == io::ErrorKind::UnexpectedEof && message.is_empty() => return Ok(None),
                Err(e) => return Err(e),
            }
            let len = usize::from(head[0]) | usize::from(head[1]) << 8 | usize::from(head[2]) << 16;
            self.seq = head[3].wrapping_add(1);
            if message.len() + len > MESSAGE_LIMIT {
                return Err(bad("message too long"));
            }
            let start = message.len();
            message.resize(start + len, 0);
            self.stream.read_exact(&mut message[start..]).await?;
            if len < FULL {
                return Ok(Some(message));
            }
        }
    }

    /// The next command.
    pub(super) async fn command(&mut self) -> io::Result<Option<Vec<u8>>> {
        self.message().await
    }

    fn put(&mut self, mut payload: &[u8]) {
        loop {
            let n = payload.len().min(FULL);
            let (now, rest) = payload.split_at(n);
            let [low, middle, high, ..] = n.to_le_bytes();
            self.out.extend_from_slice(&[low, middle, high, self.seq]);
            self.out.extend_from_slice(now);
            self.seq = self.seq.wrapping_add(1);
            payload = rest;
            if n < FULL {
                return;
            }
        }
    }

    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.stream.get_mut().write_all(&self.out).await?;
        self.stream.get_mut().flush().await?;
        self.out.clear();
        Ok(())
    }

    /// Flushes once enough output is buffered.
    pub(super) async fn flush_if_large(&mut self) -> io::Result<()> {
        if self.out.len() >= 128 * 1024 { self.flush().await } else { Ok(()) }
    }

    /// Performs the handshake. Switches to `mysql_native_password` if necessary, and to TLS if both sides support it.
    pub(super) async fn login(
        mut self,
        thread: u32,
        tls: Option<&(PathBuf, PathBuf)>,
    ) -> io::Result<Option<(Self, Login)>> {
        let mut salt = [0; 20];
        salt.fill_with(|| fastrand::u8(1..=127));
        let mut w = Writer::new();
        w.u8(10).nul_bytes(VERSION.as_bytes()).u32_le(thread).bytes(&salt[..8]).u8(0);
        let capabilities = (CAPABILITIES | if tls.is_some() { SSL } else { 0 }).to_le_bytes();
        let (low, high) = capabilities.split_at(2);
        w.bytes(low).u8(33).u16_le(0).bytes(high).u8(21).zeros(10);
        w.bytes(&salt[8..]).u8(0).nul_bytes(NATIVE);
        self.seq = 0;
        self.put(&w.into_bytes());
        self.flush().await?;
        let Some(mut message) = self.message().await? else { return Ok(None) };
        if let (Some(tls), SSL_REQUEST) = (tls, message.len()) {
            self.stream = BufReader::new(encrypted(self.stream.into_inner(), tls).await?);
            match self.message().await? {
                Some(inside) => message = inside,
                None => return Ok(None),
            }
        } else {
            // No buffered input is lost: the client is waiting for the reply.
            self.stream = BufReader::new(self.stream.into_inner());
        }
        let (mut login, flags, plugin) = parse_login(&message, salt).map_err(|e| bad(&e.to_string()))?;
        self.deprecate_eof = flags & DEPRECATE_EOF != 0;
        self.multi_statements = flags & MULTI_STATEMENTS != 0;
        if plugin.as_deref().is_some_and(|p| p != NATIVE) {
            let mut w = Writer::new();
            w.u8(0xfe).nul_bytes(NATIVE).bytes(&salt).u8(0);
            self.put(&w.into_bytes());
            self.flush().await?;
            let Some(proof) = self.message().await? else { return Ok(None) };
            login.proof = proof;
        }
        Ok(Some((self, login)))
    }

    const fn more_results(&self) -> u8 {
        if self.has_more_results { MORE_RESULTS } else { 0 }
    }

    pub(super) async fn ok(&mut self, affected: u64) -> io::Result<()> {
        self.ok_with(affected, "").await
    }

    /// Sends OK with an info string, which the FE prefixes with its length.
    pub(super) async fn ok_with(&mut self, affected: u64, remark: &str) -> io::Result<()> {
        let mut w = Writer::new();
        w.u8(0).lenenc(affected).lenenc(0).u16_le(self.more_results().into()).u16_le(0);
        if !remark.is_empty() {
            w.lenenc_bytes(remark.as_bytes());
        }
        self.put(&w.into_bytes());
        self.flush().await
    }

    pub(super) async fn err(&mut self, code: u16, state: &str, text: &str) -> io::Result<()> {
        let mut w = Writer::new();
        w.u8(0xff).u16_le(code).bytes(b"#").bytes(state.as_bytes()).bytes(text.as_bytes());
        self.put(&w.into_bytes());
        self.flush().await
    }

    /// The head of a result set.
    pub(super) fn columns(&mut self, columns: &[ColumnDef]) {
        let mut w = Writer::new();
        w.lenenc(columns.len() as u64);
        self.put(&w.into_bytes());
        self.definitions(columns);
    }

    /// Writes the column definitions, followed by an EOF packet unless the client set `CLIENT_DEPRECATE_EOF`.
    pub(super) fn definitions(&mut self, columns: &[ColumnDef]) {
        for c in columns {
            let text = matches!(c.kind, 252..=254);
            let mut w = Writer::new();
            w.lenenc_bytes(b"def").lenenc_bytes(b"").lenenc_bytes(b"").lenenc_bytes(b"");
            w.lenenc_bytes(c.name.as_bytes()).lenenc_bytes(c.name.as_bytes()).u8(0x0c);
            w.u16_le(if text { 33 } else { 63 }).u32_le(if text { 196_599 } else { 20 }).u8(c.kind);
            w.u16_le(0).u8(0).u16_le(0);
            self.put(&w.into_bytes());
        }
        if !self.deprecate_eof {
            self.put(&[0xfe, 0, 0, 2, 0]);
        }
    }

    /// A text row.
    pub(super) fn row<'a>(&mut self, values: impl Iterator<Item = Option<&'a [u8]>>) {
        let mut w = Writer::new();
        for v in values {
            match v {
                None => w.u8(0xfb),
                Some(v) => w.lenenc_bytes(v),
            };
        }
        self.put(&w.into_bytes());
    }

    /// A binary row whose columns are all strings.
    pub(super) fn binary_row<'a>(&mut self, values: impl Iterator<Item = Option<&'a [u8]>> + Clone) {
        let mut bitmap = vec![0u8; (values.clone().count() + 9) / 8];
        let mut w = Writer::new();
        for (i, v) in values.enumerate() {
            match v {
                None => bitmap[(i + 2) / 8] |= 1 << ((i + 2) % 8),
                Some(v) => {
                    w.lenenc_bytes(v);
                }
            }
        }
        let mut row = vec![0];
        row.extend_from_slice(&bitmap);
        row.extend_from_slice(&w.into_bytes());
        self.put(&row);
    }

    /// The end of a result set.
    pub(super) async fn end_rows(&mut self) -> io::Result<()> {
        let status = 2 | self.more_results();
        if self.deprecate_eof {
            self.put(&[0xfe, 0, 0, status, 0, 0, 0]);
        } else {
            self.put(&[0xfe, 0, 0, status, 0]);
        }
        self.flush().await
    }

    /// COM_STMT_PREPARE_OK with its parameters.
    pub(super) async fn prepared(&mut self, id: u32, params: u16) -> io::Result<()> {
        let mut w = Writer::new();
        w.u8(0).u32_le(id).u16_le(0).u16_le(params).u8(0).u16_le(0);
        self.put(&w.into_bytes());
        if params > 0 {
            let columns = vec![ColumnDef { name: "?".into(), kind: 253 }; usize::from(params)];
            self.definitions(&columns);
        }
        self.flush().await
    }

    /// The end of a COM_FIELD_LIST answer.
    pub(super) async fn end_fields(&mut self) -> io::Result<()> {
        if self.deprecate_eof {
            self.put(&[0xfe, 0, 0, 2, 0]);
        }
        self.flush().await
    }
}

async fn encrypted(plain: Socket, (certificate, key): &(PathBuf, PathBuf)) -> io::Result<Socket> {
    let certificate = CertificateDer::from_pem_file(certificate).map_err(io::Error::other)?;
    let key = PrivateKeyDer::from_pem_file(key).map_err(io::Error::other)?;
    let config = ServerConfig::builder_with_provider(Arc::new(crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .map_err(io::Error::other)?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    Ok(Socket::Tls(Box::new(acceptor.accept(plain).await?)))
}

type Parsed = (Login, u32, Option<Vec<u8>>);

fn parse_login(message: &[u8], salt: [u8; 20]) -> Result<Parsed, millstream_wire::codec::ParseError> {
    let mut r = Reader::new(message);
    let flags = r.u32_le("client_flag")?;
    r.u32_le("max_packet_size")?;
    r.u8("character_set")?;
    r.bytes(23, "filler")?;
    let user = r.nul_bytes("username")?;
    let proof = if flags & PLUGIN_AUTH_LENENC != 0 {
        r.lenenc_bytes("auth_response")?
    } else {
        let n = r.u8("auth_response_length")?;
        r.bytes(usize::from(n), "auth_response")?
    };
    let db = if flags & CONNECT_WITH_DB != 0 { Some(r.nul_bytes("database")?) } else { None };
    let plugin = if flags & PLUGIN_AUTH != 0 { Some(r.nul_bytes("client_plugin_name")?.to_vec()) } else { None };
    let text = |b: &[u8]| String::from_utf8_lossy(b).into_owned();
    let user = text(user).split('#').next().unwrap_or_default().to_owned();
    let db = db.map(text).filter(|d| !d.is_empty());
    Ok((Login { user, db, proof: proof.to_vec(), salt }, flags, plugin))
}
