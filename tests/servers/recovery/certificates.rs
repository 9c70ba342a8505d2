//! Certificates and CA files that are replaced while the pipeline runs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::{fs, io};

use millstream_tests::guard::DirGuard;
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::{Flavor, Server, ServerOptions, fixture, or_skip};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::two_tables::{Recovery as _, on_mysql, two_tables};

/// Starts a TLS proxy with the certificate `own`. It accepts only client certificates that were issued by `ca`.
fn https(rig: &Rig, plain: SocketAddr, own: &str, ca: &str) -> SocketAddr {
    let certificate = |name| CertificateDer::from_pem_file(fixture(name)).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate(ca)).unwrap();
    let key = PrivateKeyDer::from_pem_file(fixture("server.key")).unwrap();
    let config = rustls::ServerConfig::builder()
        .with_client_cert_verifier(WebPkiClientVerifier::builder(roots.into()).build().unwrap())
        .with_single_cert(vec![certificate(own)], key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = rig.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    rig.runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(acceptor.clone(), stream, plain));
        }
    });
    address
}

async fn serve(acceptor: TlsAcceptor, stream: TcpStream, plain: SocketAddr) -> io::Result<u64> {
    match acceptor.accept(stream).into_fallible().await {
        Ok(mut tls) => Ok(tokio::io::copy_bidirectional(&mut tls, &mut TcpStream::connect(plain).await?).await?.0),
        // Drain the socket. Closing it with unread bytes sends a TCP reset, which may arrive before the TLS alert.
        Err((_, mut stream)) => tokio::io::copy(&mut stream, &mut tokio::io::sink()).await,
    }
}

/// The files that are already replaced when the server stops accepting the old certificate.
#[derive(Clone, Copy)]
enum Replaced {
    Both,
    OnlyTheCertificate,
    Neither,
}

/// `revoke` makes the server accept only the new certificate, and closes its connections.
fn survives_renewal(rig: &Rig, replaced: Replaced, revoke: impl FnOnce()) {
    let install = |name: &str, extensions: &[&str]| {
        for extension in extensions {
            fs::copy(fixture(&format!("{name}.{extension}")), rig.home.path().join(format!("own.{extension}")))
                .unwrap();
        }
    };
    install("client", &["pem", "key"]);
    rig.go_live();
    let (early, late) = ["pem", "key"].split_at(match replaced {
        Replaced::Both => 2,
        Replaced::OnlyTheCertificate => 1,
        Replaced::Neither => 0,
    });
    let logged = rig.engine_log().len();
    install("renewed", early);
    revoke();
    rig.write(&["a", "b"]);
    if !late.is_empty() {
        rig.until("a failed login", || {
            let reports = rig.engine_log().split_off(logged) + &rig.status().to_string();
            ["does not match", "Access denied", "UnknownCA"].iter().any(|text| reports.contains(text))
        });
        install("renewed", late);
    }
    rig.until("the new row", || rig.query("SELECT id FROM up_$db.a").len() == 3);
    rig.assert_resumed();
}

fn renew_for_the_source(replaced: Replaced) {
    let dir = DirGuard::temp().unwrap();
    let trusted = dir.path().join("trusted.pem");
    let issuers = ["ca.pem", "client-ca.pem", "renewed.pem"].map(|name| fs::read(fixture(name)).unwrap());
    fs::write(&trusted, issuers.concat()).unwrap();
    let options = ServerOptions::new()
        .flag(format!("--ssl-ca={}", trusted.display()))
        .flag(format!("--ssl-cert={}", fixture("server.pem").display()))
        .flag(format!("--ssl-key={}", fixture("server.key").display()));
    let Some(server) = or_skip(Server::start(options)) else { return };
    let Some(mut rig) = two_tables(&server) else { return };
    let link = Proxy::to_port(server.port()).unwrap();
    rig.edits.push((format!("127.0.0.1:{}", server.port()), format!("127.0.0.1:{}", link.port())));
    rig.source = "ssl_cert = \"own.pem\"\nssl_key = \"own.key\"".to_owned();
    rig.source_sql("ALTER USER repl REQUIRE SUBJECT '/CN=millstream'");
    survives_renewal(&rig, replaced, || {
        rig.source_sql("ALTER USER repl REQUIRE SUBJECT '/CN=renewed'");
        assert!(link.cut_now() > 0);
    });
}

fn renew_for_doris(replaced: Replaced) {
    let Some(mut rig) = on_mysql() else { return };
    let plain = [rig.cluster.fe_url.trim_start_matches("http://").parse().unwrap(), rig.sim().be_addrs()[0]];
    let links = plain.map(|address| Proxy::start(https(&rig, address, "server.pem", "client-ca.pem")).unwrap());
    let [fe, be] = links.each_ref().map(|link| format!("https://127.0.0.1:{}", link.port()));
    rig.edits.push((rig.cluster.fe_url.clone(), fe));
    rig.sink =
        format!("be = [{be:?}]\ntls_ca = {:?}\ntls_cert = \"own.pem\"\ntls_key = \"own.key\"", fixture("ca.pem"));
    survives_renewal(&rig, replaced, || {
        for (link, address) in links.iter().zip(plain) {
            link.retarget(https(&rig, address, "server.pem", "renewed.pem"));
            link.cut_now();
        }
    });
}

#[test(long)]
fn source_gets_the_renewed_certificate() {
    renew_for_the_source(Replaced::Both);
}

#[test]
fn source_login_is_retried_until_the_key_is_replaced_too() {
    renew_for_the_source(Replaced::OnlyTheCertificate);
}

#[test(long)]
fn source_login_is_retried_until_a_rejected_certificate_is_replaced() {
    renew_for_the_source(Replaced::Neither);
}

#[test(long)]
fn doris_gets_the_renewed_certificate() {
    renew_for_doris(Replaced::Both);
}

#[test(long)]
fn doris_login_is_retried_until_the_key_is_replaced_too() {
    renew_for_doris(Replaced::OnlyTheCertificate);
}

#[test(long)]
fn doris_login_is_retried_until_a_rejected_certificate_is_replaced() {
    renew_for_doris(Replaced::Neither);
}

/// The CA changes while the pipeline runs, and then the pipeline restarts while the server's certificate has expired.
/// `present` makes the server use another certificate, and closes its connections.
fn survives_new_server_certificates(rig: &Rig, present: impl Fn(&str)) {
    let trust = |names: &[&str]| {
        let files = Vec::from_iter(names.iter().map(|name| fs::read(fixture(name)).unwrap()));
        fs::write(rig.home.path().join("trusted.pem"), files.concat()).unwrap();
    };
    trust(&["ca.pem"]);
    rig.go_live();

    present("self-signed.pem");
    rig.write(&["a", "b"]);
    rig.until("a rejected certificate", || (rig.engine_log() + &rig.status().to_string()).contains("self-signed"));
    trust(&["self-signed.pem", "expired.pem"]);
    rig.assert_resumed();

    rig.kill();
    present("expired.pem");
    rig.adopt(rig.spawn());
    rig.logs("certificate expired");
    present("self-signed.pem");
    rig.logs("running");
    rig.assert_resumed();
}

#[test]
fn doris_may_get_a_new_ca_and_an_expired_certificate() {
    let Some(mut rig) = on_mysql() else { return };
    let plain = [rig.cluster.fe_url.trim_start_matches("http://").parse().unwrap(), rig.sim().be_addrs()[0]];
    let links = plain.map(|address| Proxy::start(https(&rig, address, "server.pem", "client-ca.pem")).unwrap());
    let [fe, be] = links.each_ref().map(|link| format!("https://127.0.0.1:{}", link.port()));
    rig.edits.push((rig.cluster.fe_url.clone(), fe));
    rig.sink = format!(
        "be = [{be:?}]\ntls_ca = 'trusted.pem'\ntls_cert = {:?}\ntls_key = {:?}",
        fixture("client.pem"),
        fixture("client.key")
    );

    survives_new_server_certificates(&rig, |certificate| {
        for (link, address) in links.iter().zip(plain) {
            link.retarget(https(&rig, address, certificate, "client-ca.pem"));
            link.cut_now();
        }
    });
}

#[test]
fn the_source_may_get_a_new_ca_and_an_expired_certificate() {
    let dir = DirGuard::temp().unwrap();
    let own = dir.path().join("own.pem");
    fs::copy(fixture("server.pem"), &own).unwrap();
    let options = (ServerOptions::new().flavor(Flavor::Mariadb1011))
        .flag(format!("--ssl-cert={}", own.display()))
        .flag(format!("--ssl-key={}", fixture("server.key").display()));
    let Some(server) = or_skip(Server::start(options)) else { return };
    let Some(mut rig) = two_tables(&server) else { return };
    let link = Proxy::to_port(server.port()).unwrap();
    rig.edits.push((format!("127.0.0.1:{}", server.port()), format!("127.0.0.1:{}", link.port())));
    rig.source = "ssl_mode = 'verify-identity'\nssl_ca = 'trusted.pem'".to_owned();

    survives_new_server_certificates(&rig, |certificate| {
        fs::copy(fixture(certificate), &own).unwrap();
        server.sql("FLUSH LOCAL SSL");
        link.cut_now();
    });
}
