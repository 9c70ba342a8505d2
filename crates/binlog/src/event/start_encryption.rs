use millstream_wire::codec::{ParseError, Reader};

/// MariaDB's START_ENCRYPTION (164): the rest of the file is encrypted (`Start_encryption_log_event`).
///
/// It has no effect in a stream, because the server decrypts the events that it sends.
/// [`BinlogFile`](crate::BinlogFile) returns an error for any event after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartEncryption {
    /// The encryption scheme. 1 is AES, in the mode that the server uses for its binlog.
    pub scheme: u8,
    /// The version of the server's encryption key with id 1.
    pub key_version: u32,
    /// The first bytes of every event's initialisation vector.
    pub nonce: [u8; 12],
}

impl StartEncryption {
    pub(crate) fn parse(mut r: Reader<'_>) -> Result<Self, ParseError> {
        let scheme = r.u8("encryption scheme")?;
        let key_version = r.u32_le("encryption key version")?;
        let nonce = r.array("encryption nonce")?;
        r.finish("start_encryption")?;
        Ok(Self { scheme, key_version, nonce })
    }
}
