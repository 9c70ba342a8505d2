//! TLS servers that require a client certificate.

use std::net::SocketAddr;
use std::sync::{Arc, mpsc};

use millstream_tests::rig::Rig;
use millstream_tests::server::{Server, fixture};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use tokio::io::{self, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

async fn accept(stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    let certificate = |name| CertificateDer::from_pem_file(fixture(name)).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate("client-ca.pem")).unwrap();
    let config = rustls::ServerConfig::builder()
        .with_client_cert_verifier(WebPkiClientVerifier::builder(roots.into()).build().unwrap())
        .with_single_cert(
            vec![certificate("server.pem")],
            PrivateKeyDer::from_pem_file(fixture("server.key")).unwrap(),
        );
    match TlsAcceptor::from(Arc::new(config.unwrap())).accept(stream).into_fallible().await {
        Ok(tls) => Ok(tls),
        Err((e, mut stream)) => {
            // Closing a socket with unread bytes sends a TCP reset, which may arrive before the TLS alert.
            stream.shutdown().await?;
            io::copy(&mut stream, &mut io::sink()).await?;
            Err(e)
        }
    }
}

fn serve<F>(rig: &Rig, each: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let listener = rig.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    rig.runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(each(stream));
        }
    });
    address
}

/// Starts a TLS proxy for an HTTP port and returns its URL.
pub(crate) fn https(rig: &Rig, plain: SocketAddr) -> String {
    let address = serve(rig, move |stream| async move {
        io::copy_bidirectional(&mut accept(stream).await?, &mut TcpStream::connect(plain).await?).await.map(drop)
    });
    format!("https://{address}")
}

pub(super) async fn packet(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut payload = vec![0; (stream.read_u32_le().await? & 0xff_ffff) as usize];
    stream.read_exact(&mut payload).await?;
    Ok(payload)
}

pub(super) fn framed(sequence: u8, payload: &[u8]) -> Vec<u8> {
    [&[u8::try_from(payload.len()).unwrap(), 0, 0, sequence], payload].concat()
}

/// A mock that sends the greeting of `server`, requests a cleartext password, passes it to the test and rejects the
/// login.
pub(crate) fn asks_for_cleartext(rig: &Rig, server: &Server) -> (SocketAddr, mpsc::Receiver<Vec<u8>>) {
    let ((sender, passwords), port) = (mpsc::channel(), server.port());
    let address = serve(rig, move |mut stream| {
        let sender = sender.clone();
        async move {
            let greeting = packet(&mut TcpStream::connect(("127.0.0.1", port)).await?).await?;
            stream.write_all(&framed(0, &greeting)).await?;
            packet(&mut stream).await?;
            let mut tls = accept(stream).await?;
            packet(&mut tls).await?;
            tls.write_all(&framed(3, b"\xfemysql_clear_password\0")).await?;
            sender.send(packet(&mut tls).await?).ok();
            tls.write_all(&framed(5, b"\xff\x15\x04#28000Access denied")).await
        }
    });
    (address, passwords)
}
