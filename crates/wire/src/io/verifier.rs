//! Verifies a server's certificate and its handshake signatures.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, PeerMisbehaved, RootCertStore, SignatureScheme};

use crate::error::{Error, Kind};

/// The certificate verifier for MySQL connections and for Doris' HTTPS.
///
/// Handshake signatures are always verified, which proves that the peer has the certificate's key.
#[derive(Debug)]
pub struct ServerVerifier {
    /// Without these, any certificate is accepted.
    trusted: Option<Trusted>,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
struct Trusted {
    certificates: Vec<CertificateDer<'static>>,
    /// The same certificates, as issuers.
    roots: RootCertStore,
    checks_name: bool,
}

impl ServerVerifier {
    /// Accepts any certificate whose key the server has.
    pub(super) fn accepting_any() -> Self {
        Self { trusted: None, algorithms: aws_lc_rs::default_provider().signature_verification_algorithms }
    }

    /// Trusts the CAs and the self-signed certificates in `pem`. The name check is optional, because MySQL's
    /// auto-generated certificates have no subjectAltName.
    ///
    /// # Errors
    /// Fails if `pem` contains no certificate, or an invalid one.
    pub fn trusting(pem: &[u8], checks_name: bool) -> Result<Self, Error> {
        let invalid = |what, source| Error::new(Kind::Tls { what, source });
        let certificates = CertificateDer::pem_slice_iter(pem)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|e| invalid("ssl_ca is not a PEM file", Some(e.into())))?;
        if certificates.is_empty() {
            return Err(invalid("ssl_ca contains no certificate", None));
        }

        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            roots
                .add(certificate.clone())
                .map_err(|e| invalid("ssl_ca contains an unusable certificate", Some(e.into())))?;
        }
        Ok(Self { trusted: Some(Trusted { certificates, roots, checks_name }), ..Self::accepting_any() })
    }

    /// Whether a server's certificate was rejected for being a CA. `openssl req -x509` marks every self-signed
    /// certificate as one.
    #[must_use]
    pub fn rejected_as_ca(error: &CertificateError) -> bool {
        matches!(cause(error), Some(webpki::Error::CaUsedAsEndEntity))
    }

    /// Whether a certificate was rejected for being of X.509 version 1.
    #[must_use]
    pub fn rejected_as_version_1(error: &CertificateError) -> bool {
        matches!(cause(error), Some(webpki::Error::UnsupportedCertVersion))
    }
}

fn cause(error: &CertificateError) -> Option<&webpki::Error> {
    let CertificateError::Other(other) = error else { return None };
    other.0.downcast_ref()
}

/// The public key of a certificate that rustls cannot parse as a server's, such as one of X.509 version 1.
fn raw_key(certificate: &CertificateDer<'_>) -> Option<SubjectPublicKeyInfoDer<'static>> {
    if ParsedCertificate::try_from(certificate).is_ok() {
        return None;
    }
    // This is only used as a parser: the certificate does not become trusted.
    let parsed = webpki::anchor_from_trusted_cert(certificate).ok()?;
    Some(webpki::spki_for_anchor(&parsed))
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(Trusted { certificates, roots, checks_name }) = &self.trusted else {
            return Ok(ServerCertVerified::assertion());
        };

        let parsed = ParsedCertificate::try_from(end_entity)?;
        match verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, self.algorithms.all) {
            // The dates are valid, because webpki checks them first. A test ensures that.
            Err(rustls::Error::InvalidCertificate(error))
                if Self::rejected_as_ca(&error) && certificates.contains(end_entity) => {}
            result => result?,
        }

        if *checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let Some(key) = raw_key(cert) else { return verify_tls12_signature(message, cert, dss, &self.algorithms) };

        // rustls has a function for raw keys only for TLS 1.3. In TLS 1.2, a scheme can stand for several algorithms.
        let key = webpki::RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == dss.scheme);
        let (_, algorithms) = scheme.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        if algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, dss.signature()).is_ok()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match raw_key(cert) {
            Some(key) => verify_tls13_signature_with_raw_key(message, &key, dss, &self.algorithms),
            None => verify_tls13_signature(message, cert, dss, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
