//! Client certificates for mutual TLS.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{InconsistentKeys, SignatureScheme};
use zeroize::Zeroizing;

use crate::error::{Error, Kind};

/// The maximum size of a PEM file. A bundle of all public CAs is about 256 KiB.
const PEM_LIMIT: u64 = 16 << 20;

/// A client certificate and its private key, as PEM files. The files are read for each new connection, so you can renew
/// them without a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    chain: PathBuf,
    key: PathBuf,
}

impl ClientCertificate {
    /// `chain` contains the certificate, followed by any intermediate certificates. `key` contains the private key,
    /// without a passphrase. Both can be the same file.
    #[must_use]
    pub fn new(chain: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self { chain: chain.into(), key: key.into() }
    }

    /// Reads and validates both files.
    ///
    /// # Errors
    /// Returns an `is_tls` error if a file is unreadable or invalid, or if the key does not match the certificate.
    pub fn check(&self) -> Result<(), Error> {
        self.load().map(drop)
    }

    pub(super) fn load(&self) -> Result<CertifiedKey, Error> {
        let read = |path| {
            read_pem(path).map(Zeroizing::new).map_err(|e| unusable(path, &format!("cannot read this file: {e}")))
        };

        let chain = CertificateDer::pem_slice_iter(&read(&self.chain)?).collect::<Result<Vec<_>, _>>();
        let chain = chain.ok().filter(|chain| !chain.is_empty());
        let chain = chain.ok_or_else(|| unusable(&self.chain, "the file contains no PEM certificate"))?;

        // The parser's errors may quote the key.
        let key = PrivateKeyDer::from_pem_slice(&read(&self.key)?).map_err(|_| {
            unusable(&self.key, "the file contains no unencrypted PEM key (remove a passphrase with `openssl pkey`)")
        })?;
        let key = any_supported_type(&key)
            .map_err(|_| unusable(&self.key, "the key must be RSA (at least 2048 bits), ECDSA or Ed25519"))?;

        let pair = CertifiedKey::new(chain, key);
        // Reject only a definite mismatch. X.509 v1 certificates cannot be checked, but servers accept them.
        if pair.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
            return Err(unusable(
                &self.key,
                &format!("the key does not match the certificate {}", self.chain.display()),
            ));
        }
        Ok(pair)
    }
}

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _authorities: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.load().inspect_err(|e| tracing::warn!(reason = %e, "no client certificate is sent")).ok().map(Arc::new)
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn unusable(path: &Path, why: &str) -> Error {
    let source = Some(format!("{}: {why}", path.display()).into());
    Error::new(Kind::Tls { what: "the client certificate cannot be used", source })
}

/// Reads a file up to a limit, because the path may be an endless device.
pub(super) fn read_pem(path: &Path) -> std::io::Result<Vec<u8>> {
    // Large enough for any key, so that no reallocation leaves a copy of it in memory.
    let mut pem = Vec::with_capacity(32 << 10);
    std::fs::File::open(path)?.take(PEM_LIMIT).read_to_end(&mut pem)?;
    Ok(pem)
}
