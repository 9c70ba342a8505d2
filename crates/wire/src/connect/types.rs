use zeroize::Zeroizing;

use crate::auth::CLIENT_NONCE_LEN;
use crate::compress::Compression;
use crate::flags::{CapabilityFlags, StatusFlags};
use crate::password::Password;
use crate::version::ServerVersion;

/// When to switch to TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsUse {
    /// Never.
    Never,
    /// If the server offers it.
    #[default]
    IfOffered,
    /// Always. Connecting fails if the server does not support TLS.
    Always,
}

/// Credentials and options for a login.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// Account name.
    pub user: String,
    /// Its password.
    pub password: Password,
    /// Default database.
    pub database: Option<String>,
    /// When to switch to TLS.
    pub tls: TlsUse,
    /// The transport is secure even without TLS, such as a Unix socket.
    pub local: bool,
    /// Trust the RSA key that the server sends over a connection without TLS. A man-in-the-middle attacker can then
    /// read the password.
    pub allow_public_key_retrieval: bool,
    /// The server's RSA public key (`public_key.pem`) in PEM format. If set, no key is requested from the server.
    pub server_public_key: Option<Vec<u8>>,
    /// Allow `mysql_clear_password` over TLS or a local transport.
    pub allow_cleartext_password: bool,
    /// Random bytes, which must be new for each login. A `parsec` login fails without them.
    pub client_nonce: Option<[u8; CLIENT_NONCE_LEN]>,
    /// The maximum packet size that the client accepts, in bytes.
    pub max_packet: u32,
    /// The compression algorithm for the session. Connecting fails if the server does not offer it.
    pub compression: Compression,
    /// Ask the server to report session state changes in OK packets.
    pub session_track: bool,
    /// Shown in `performance_schema.session_connect_attrs`.
    pub attributes: Vec<(String, String)>,
}

/// An open session.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Session {
    /// The server's version text.
    pub server_version: String,
    /// The parsed version and flavor.
    pub version: ServerVersion,
    /// The session's id on the server.
    pub connection_id: u32,
    /// The negotiated capabilities.
    pub capabilities: CapabilityFlags,
    /// The session's state after the login.
    pub status: StatusFlags,
    /// Whether the session uses TLS.
    pub tls: bool,
    /// How the server's identity was verified.
    pub identity: Identity,
    /// Whether `caching_sha2_password` could not have sent the full password, had the server asked for it.
    pub depends_on_login_cache: bool,
    /// The compression algorithm for all further traffic. With TLS, data is compressed before it is encrypted.
    pub compression: Compression,
}

/// The result of checking the server certificate in the TLS handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Certificate {
    /// The certificate was issued by a trusted CA.
    Verified,
    /// The certificate was not checked. The login still fails if the server sends a password-based proof for a
    /// different certificate.
    Unchecked {
        /// SHA-256 of the certificate in DER.
        sha256: [u8; 32],
    },
    /// The certificate was not verified against a CA. The server must use the account's password hash to prove that it
    /// owns the certificate, as MariaDB 11.4 and later do. Until then, the client sends nothing that would reveal the
    /// password to a man-in-the-middle attacker.
    ToBeProven {
        /// SHA-256 of the certificate in DER.
        sha256: [u8; 32],
    },
}

/// How the server's identity was verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Identity {
    /// Not verified: the connection is unencrypted, or the certificate was not checked.
    Unknown,
    /// The certificate was verified against a trusted CA.
    Certificate,
    /// The server proved that it knows the account's password hash, and that proof covers the certificate.
    Password,
}

/// What the caller has to do next.
#[must_use]
#[non_exhaustive]
pub enum Action {
    /// Send this payload as one packet, then pass in the next packet from the server. The payload can contain the
    /// password, so zeroize any copies.
    Send(Zeroizing<Vec<u8>>),
    /// Send this payload, run the TLS handshake, then call [`Connect::tls_ready`](super::Connect::tls_ready). Reject
    /// any unread bytes that arrived before the TLS handshake, because they are not authenticated.
    StartTls(Vec<u8>),
    /// Encrypt `plaintext` with the key, using RSA-OAEP with SHA-1. Then call
    /// [`Connect::encrypted`](super::Connect::encrypted).
    Encrypt {
        /// The server's public key as a PEM-encoded `SubjectPublicKeyInfo`. It has not been validated.
        public_key_pem: Vec<u8>,
        /// The obfuscated password. Obfuscation does not protect it; only the encryption does.
        plaintext: Zeroizing<Vec<u8>>,
    },
    /// Pass in the next packet from the server.
    Wait,
    /// Logged in.
    Done(Session),
}
