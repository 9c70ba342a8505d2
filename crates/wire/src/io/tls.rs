use std::sync::Arc;

use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{ServerName, SubjectPublicKeyInfoDer};
use rustls::sign::SingleCertAndKey;
use sha2::{Digest, Sha256};
use tokio_rustls::TlsConnector;

use super::certificate::read_pem;
use super::dial::ByteStream;
use super::verifier::ServerVerifier;
use crate::connect::Certificate;
use crate::error::{Error, Kind};
use crate::options::{ConnectOptions, Endpoint, SslMode};

fn failed(what: &'static str, source: impl Into<Box<dyn core::error::Error + Send + Sync>>) -> Error {
    Error::new(Kind::Tls { what, source: Some(source.into()) })
}

/// The error for a handshake that either side has rejected.
fn rejected(what: &'static str, cause: &rustls::Error) -> Error {
    failed(what, std::io::Error::new(std::io::ErrorKind::InvalidData, cause.clone()))
}

/// The TLS configuration. It is built before anything is sent, so that a bad CA file does not leave a half-open
/// connection.
pub(super) struct Tls {
    connector: TlsConnector,
    name: ServerName<'static>,
    mode: SslMode,
    has_ca: bool,
}

impl Tls {
    pub(super) fn new(options: &ConnectOptions) -> Result<Self, Error> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let mode = options.ssl_mode;
        let ca = options.ssl_ca.as_deref().filter(|_| matches!(mode, SslMode::VerifyCa | SslMode::VerifyIdentity));
        let has_ca = ca.is_some();
        let compare_name = has_ca && mode == SslMode::VerifyIdentity;
        let verifier = match ca {
            Some(path) => ServerVerifier::trusting(&read_ca(path)?, compare_name)?,
            None => ServerVerifier::accepting_any(),
        };

        let name = match &options.endpoint {
            Endpoint::Tcp { host, .. } => ServerName::try_from(host.clone()).ok(),
            Endpoint::Unix(_) => ServerName::try_from("localhost").ok(),
        };
        if compare_name && name.is_none() {
            return Err(Error::new(Kind::Tls {
                what: "ssl_mode verify-identity requires the host to be a DNS name or an IP address",
                source: None,
            }));
        }

        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| failed("no supported protocol version", e))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match &options.client_certificate {
            Some(own) => config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own.load()?))),
            None => config.with_no_client_auth(),
        };
        // An unverified name is used only for SNI. For an invalid DNS name, use an IP address, which disables SNI.
        let name = name.unwrap_or_else(|| ServerName::IpAddress(core::net::Ipv4Addr::LOCALHOST.into()));
        Ok(Self { connector: TlsConnector::from(Arc::new(config)), name, mode, has_ca })
    }

    /// Runs the handshake, and reports the server's certificate.
    pub(super) async fn handshake(
        self,
        stream: Box<dyn ByteStream>,
        certificate: &mut Option<Certificate>,
    ) -> Result<Box<dyn ByteStream>, Error> {
        // rustls reads 4 KiB at a time.
        let stream = tokio::io::BufReader::with_capacity(READ_BUFFER, stream);
        let tls = match self.connector.connect(self.name, stream).await {
            Ok(tls) => tls,
            Err(source) => {
                return Err(match source.get_ref().and_then(|e| e.downcast_ref::<rustls::Error>()) {
                    Some(tls) => rejected(why(tls, self.mode), tls),
                    None => Error::new(Kind::Transport { during: "the TLS handshake", target: None, source }),
                });
            }
        };

        let shown = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
        *certificate = shown.map(|der| {
            let sha256 = Sha256::digest(der).into();
            match self.mode {
                _ if self.has_ca => Certificate::Verified,
                SslMode::VerifyCa | SslMode::VerifyIdentity => Certificate::ToBeProven { sha256 },
                _ => Certificate::Unchecked { sha256 },
            }
        });
        Ok(Box::new(tls))
    }
}

/// The most encrypted bytes that one system call reads.
const READ_BUFFER: usize = 64 * 1024;

const CERTIFICATE_REFUSED: &str = "the server requires a client certificate that has not expired and is signed by a \
                                   CA that it trusts";

const fn is_about_certificate(alert: rustls::AlertDescription) -> bool {
    use rustls::AlertDescription as A;
    matches!(
        alert,
        A::BadCertificate
            | A::CertificateExpired
            | A::CertificateRequired
            | A::CertificateRevoked
            | A::CertificateUnknown
            | A::DecryptError
            | A::UnknownCA
            | A::UnsupportedCertificate
    )
}

/// Reclassifies a rejected client certificate as a non-retryable TLS error. In TLS 1.3, the rejection arrives after the
/// client's handshake completes, so it looks like a failed read.
pub(super) fn classify_late_tls_error(error: Error) -> Error {
    let io = core::error::Error::source(&error).and_then(|e| e.downcast_ref::<std::io::Error>());
    match io.and_then(|e| e.get_ref()?.downcast_ref::<rustls::Error>()) {
        Some(tls @ rustls::Error::AlertReceived(alert)) if is_about_certificate(*alert) => {
            rejected(CERTIFICATE_REFUSED, tls)
        }
        _ => error,
    }
}

/// Explains a handshake failure in terms of the server's configuration. It suggests a connection without TLS only if
/// `mode` would accept one.
fn why(error: &rustls::Error, mode: SslMode) -> &'static str {
    use rustls::{AlertDescription as A, CertificateError as C, PeerIncompatible as P};
    let is_optional = mode == SslMode::Preferred;
    match error {
        rustls::Error::InvalidCertificate(C::NotValidForName | C::NotValidForNameContext { .. }) => {
            "the certificate does not match the host name (MySQL's auto-generated certificates contain none): use \
             ssl_mode verify-ca to skip the host name check"
        }
        rustls::Error::InvalidCertificate(C::UnknownIssuer) => "the certificate is not signed by a CA in ssl_ca",
        rustls::Error::InvalidCertificate(C::Expired | C::ExpiredContext { .. }) => "the certificate has expired",
        rustls::Error::InvalidCertificate(error) if ServerVerifier::rejected_as_ca(error) => {
            "the server's certificate is a CA certificate that is not in ssl_ca: if it is self-signed, add it there"
        }
        rustls::Error::InvalidCertificate(error) if ServerVerifier::rejected_as_version_1(error) => {
            "X.509 version 1 certificates cannot be verified: give the server a certificate with a subjectAltName"
        }
        rustls::Error::AlertReceived(A::HandshakeFailure | A::InsufficientSecurity)
        | rustls::Error::PeerIncompatible(
            P::NoCipherSuitesInCommon | P::NoKxGroupsInCommon | P::NoSignatureSchemesInCommon,
        ) => match is_optional {
            true => {
                "the server and this client have no cipher in common: enable one with ECDHE and AES-GCM or ChaCha20 \
                 in the server's ssl_cipher. Some builds of MySQL 5.7 have none; on a trusted network, use ssl_mode \
                 disabled, which sends all rows unencrypted"
            }
            false => {
                "the server and this client have no cipher in common: enable a cipher with ECDHE and AES-GCM or \
                 ChaCha20, such as ECDHE-RSA-AES128-GCM-SHA256, in the server's ssl_cipher (on a managed server, in \
                 its TLS parameters)"
            }
        },
        rustls::Error::AlertReceived(A::ProtocolVersion)
        | rustls::Error::PeerIncompatible(_)
        | rustls::Error::InvalidMessage(_) => match is_optional {
            true => {
                "the server and this client have no TLS version in common: the client requires 1.2 or later, but \
                 MySQL 5.6 and some 5.7 builds support only up to 1.1; on a trusted network, use ssl_mode disabled, \
                 which sends all rows unencrypted"
            }
            false => {
                "the server and this client have no TLS version in common: enable 1.2 or later on the server. MySQL \
                 5.6 and some 5.7 builds support only up to 1.1"
            }
        },
        rustls::Error::AlertReceived(alert) if is_about_certificate(*alert) => CERTIFICATE_REFUSED,
        _ => "the handshake failed",
    }
}

/// The server's RSA key of `server_public_key`, as PEM.
pub(super) fn server_public_key(path: &std::path::Path) -> Result<Vec<u8>, Error> {
    let unreadable = |why: String| {
        Error::new(Kind::Tls {
            what: "cannot use server_public_key",
            source: Some(format!("{}: {why}", path.display()).into()),
        })
    };
    let pem = read_pem(path).map_err(|e| unreadable(e.to_string()))?;
    SubjectPublicKeyInfoDer::from_pem_slice(&pem).map_err(|e| unreadable(e.to_string()))?;
    Ok(pem)
}

fn read_ca(path: &std::path::Path) -> Result<Vec<u8>, Error> {
    read_pem(path).map_err(|source| failed("cannot read ssl_ca", format!("{}: {source}", path.display())))
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::server::ParsedCertificate;

    use super::*;

    #[test]
    fn a_ca_that_is_named_must_be_readable() {
        for mode in [SslMode::VerifyCa, SslMode::VerifyIdentity] {
            let o = ConnectOptions::tcp("db", 3306).ssl_mode(mode);
            // Without a CA, the server's password-based proof is checked later, at login.
            assert!(!Tls::new(&o).unwrap().has_ca);
            let e = Tls::new(&o.ssl_ca("/nowhere/ca.pem")).err().unwrap();
            assert!(e.is_tls() && e.to_string().contains("/nowhere/ca.pem"));
        }
        assert!(Tls::new(&ConnectOptions::tcp("db", 3306).ssl_mode(SslMode::Required)).is_ok());
        let e = server_public_key(std::path::Path::new("/nowhere/key.pem")).unwrap_err();
        assert!(e.to_string().contains("/nowhere/key.pem"), "{e}");
    }

    /// Made by `openssl x509 -req -signkey`, which writes version 1 where there are no extensions.
    const VERSION_1: &str = "-----BEGIN CERTIFICATE-----\n\
        MIIBFTCBvQIUWDUIHqrxhRsMOa6H+Ebza6kPWfEwCgYIKoZIzj0EAwIwDTELMAkG\n\
        A1UEAwwCdjEwIBcNMjYxMjAxMDA1MTA4WhgPMjEyNjExMDcwMDUxMDhaMA0xCzAJ\n\
        BgNVBAMMAnYxMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEgKONee8ARTR5EraY\n\
        7Y6itotzs1GZ0FssWwyEP80dT/3B/zekrlzDIJYq4yhVFQDN6xUlx+ZIFvNeV6SM\n\
        szbGNzAKBggqhkjOPQQDAgNHADBEAiB1O9mRWYvtDLeSSTHAl7VQ0Vj62/Dcg+/R\n\
        Vkvhm8aZowIgfpWSgTGMvfkjTBTBqZXwlajVlEnXYHkZUwhO6JHcSpc=\n\
        -----END CERTIFICATE-----\n";

    #[test]
    fn handshake_incompatibilities_have_distinct_messages() {
        use rustls::{AlertDescription as A, Error as E, PeerIncompatible as P};
        for (error, words) in [
            (E::AlertReceived(A::HandshakeFailure), "no cipher in common"),
            (E::PeerIncompatible(P::NoKxGroupsInCommon), "no cipher in common"),
            (E::AlertReceived(A::ProtocolVersion), "no TLS version in common"),
            (E::PeerIncompatible(P::ServerDoesNotSupportTls12Or13), "no TLS version in common"),
            (E::DecryptError, "the handshake failed"),
        ] {
            let optional = why(&error, SslMode::Preferred);
            let required = why(&error, SslMode::Required);
            assert!(optional.contains(words) && required.contains(words), "{error:?}: {optional}, {required}");
            assert_eq!(optional.contains("ssl_mode disabled"), words.contains("in common"), "{optional}");
            assert!(!required.contains("disabled"), "{required}");
        }
    }

    /// Bug: 111
    #[test]
    fn an_x509_v1_certificate_gives_a_specific_error() {
        let der = CertificateDer::from_pem_slice(VERSION_1.as_bytes()).unwrap();
        let e = ParsedCertificate::try_from(&der).err().unwrap();
        assert!(why(&e, SslMode::VerifyCa).contains("X.509 version 1"), "{e:?}");
    }
}
