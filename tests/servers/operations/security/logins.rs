//! Secrets from files, client certificates, and cleartext passwords.

use std::fs;

use millstream_tests::server::{self, Flavor, Server, ServerOptions, fixture, or_skip};

use crate::operations::security::{CHECK, RUN, behind, in_source, refused, says, shop, shop_on, tls};

/// Configuration lines for `PREFIX_cert` and `PREFIX_key`.
fn certificate(prefix: &str, cert: &str, key: &str) -> String {
    format!("{prefix}_cert = {:?}\n{prefix}_key = {:?}\n", fixture(cert), fixture(key))
}

#[test]
fn password_files_work_and_a_password_in_a_readable_configuration_warns() {
    let Some((server, mut rig)) = shop("ad_secret") else { return };
    let warns = |rig: &_, mode: &str| {
        let (ok, said) = behind(rig, &format!("chmod {mode} millstream.toml"), RUN);
        assert!(ok, "{said}");
        said.contains("readable by all")
    };
    says(&rig, &rig.config(), CHECK, 0, &[]);
    assert!(warns(&rig, "644") && !warns(&rig, "640"));

    server.sql(
        "CREATE USER ad_secret IDENTIFIED BY ' p@ss/%41 '; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO ad_secret",
    );
    fs::write(rig.home.path().join("mysql"), " p@ss/%41 \r\n").unwrap();
    fs::write(rig.home.path().join("doris"), format!("{}\n", rig.cluster.password)).unwrap();
    rig.source_url = format!("mysql://ad_secret:${{file:mysql}}@127.0.0.1:{}", server.port());
    let config = rig.config().replace(&format!("password = \"{}\"", rig.cluster.password), "password_file = \"doris\"");
    says(&rig, &config, CHECK, 0, &[]);
    assert!(!warns(&rig, "644"));
    let from = |file: &str| in_source(&config.replace(":${file:mysql}", ""), &format!("password_file = {file:?}"));
    says(&rig, &from("mysql"), CHECK, 0, &[]);
    refused(&rig, &from("gone"), &["source.password_file", "/gone", "No such file"]);
    refused(&rig, &from("/dev/zero"), &["larger than 64KiB"]);
    refused(&rig, &in_source(&from("mysql"), "password = \"x\""), &["set only one of them"]);
}

#[test(quick)]
fn client_certificate_is_sent_to_the_source() {
    for flavor in [Flavor::Mysql9, Flavor::Mariadb1011] {
        let authorities = tempfile::NamedTempFile::new().unwrap();
        fs::write(&authorities, ["ca.pem", "client-ca.pem"].map(|name| fs::read(fixture(name)).unwrap()).concat())
            .unwrap();
        let options = (ServerOptions::new().flavor(flavor))
            .flag(format!("--ssl-ca={}", authorities.path().display()))
            .flag(format!("--ssl-cert={}", fixture("server.pem").display()))
            .flag(format!("--ssl-key={}", fixture("server.key").display()));
        let Some(server) = or_skip(Server::start(options)) else { continue };
        let Some(rig) = shop_on(&server, "ad_x509") else { return };
        server.sql("ALTER USER repl@'%' REQUIRE X509");
        let with = |cert, key| in_source(&rig.config(), &certificate("ssl", cert, key));
        refused(&rig, &rig.config(), &["REQUIRE X509", "source.ssl_cert"]);
        refused(&rig, &with("stranger.pem", "stranger.key"), &["source.ssl_cert"]);
        refused(&rig, &with("client.pem", "server.key"), &["the key does not match the certificate"]);
        refused(&rig, &with("client.pem", "client.pem"), &["contains no unencrypted PEM key"]);
        for cert in ["client.pem", "client-v1.pem"] {
            server.sql("UPDATE ad_x509.t SET v = v + 1");
            says(&rig, &with(cert, "client.key"), RUN, 0, &[]);
            rig.assert_exact(&server.endpoint(), "ad_x509", &["t"]);
        }
    }
}

#[test]
fn doris_is_reached_over_https_or_refused_before_a_target_is_emptied() {
    let Some((server, rig)) = shop("ad_https") else { return };
    rig.run_well();
    fs::remove_dir_all(rig.home.path().join("state")).unwrap();
    let (plain_fe, plain_be) = (&rig.cluster.fe_url, rig.sim().be_addrs()[0]);
    let fe = tls::https(&rig, plain_fe.trim_start_matches("http://").parse().unwrap());
    let with = |lines: &[&str]| {
        let sink = format!("[sink]\non_existing = \"truncate\"\n{}", lines.join("\n"));
        rig.config().replace(plain_fe, &fe).replace("[sink]", &sink)
    };
    let (ca, own) = (&*format!("tls_ca = {:?}", fixture("ca.pem")), &*certificate("tls", "client.pem", "client.key"));
    let allowed = "allow_plain_be = true";
    refused(&rig, &with(&[]), &["set sink.tls_ca"]);
    refused(&rig, &with(&[ca]), &["sink.tls_cert"]);
    refused(&rig, &with(&[]).replace("https:", "http:"), &["uses TLS", &fe]);
    assert!(!refused(&rig, &with(&[ca, own]), &["sink.allow_plain_be"]).contains("2.1 or later"));
    refused(&rig, &with(&[ca, own, allowed, "allow_hosts = [\"localhost\"]"]), &["sink.allow_hosts"]);
    assert_eq!(rig.row_count("up_ad_https", "t"), 2);

    let (plain, secure) = (format!("be = [\"http://{plain_be}\"]"), format!("be = [{:?}]", tls::https(&rig, plain_be)));
    for (be, more, warns) in [(&secure, "", false), (&plain, "", true), (&plain, "", true), (&plain, allowed, false)] {
        server.sql("UPDATE ad_https.t SET v = v + 1");
        let said = says(&rig, &with(&[ca, own, be, more]), RUN, 0, &[]);
        assert_eq!(said.contains("allow_plain_be"), warns, "{said}");
    }
    rig.assert_exact(&server.endpoint(), "ad_https", &["t"]);
    says(&rig, &with(&[ca]).replace(&fe, plain_fe), CHECK, 0, &["sink.tls_ca is not used"]);
}

#[test]
fn cleartext_password_requires_opt_in_and_a_verified_server() {
    let Some((server, rig)) = shop(server::database()) else { return };
    let (address, passwords) = tls::asks_for_cleartext(&rig, server);
    let source = rig.config().replace(&rig.source_url, &format!("mysql://ldap:secret@{address}"));
    let sink = rig.config().replace(&rig.cluster.sql_addr, &address.to_string());
    for (config, section, prefix, mode, password) in
        [(source, "source", "ssl", "ssl_mode", "secret"), (sink, "sink", "tls", "sql_ssl_mode", &*rig.cluster.password)]
    {
        let own = certificate(prefix, "client.pem", "client.key");
        let with = |lines: &[&str]| {
            config.replace(&format!("[{section}]"), &format!("[{section}]\n{own}{}", lines.join("\n")))
        };
        let verified = |ca| format!("{mode} = \"verify-identity\"\n{prefix}_ca = {:?}", fixture(ca));
        let allowed = "allow_cleartext_password = true";
        says(&rig, &config, RUN, 2, &[&format!("{section}.{prefix}_cert")]);
        says(&rig, &with(&[&verified("ca.pem")]), RUN, 2, &[&format!("{section}.{allowed}")]);
        says(&rig, &with(&[allowed]), RUN, 2, &[&format!("requires {section}.{mode}")]);
        says(&rig, &with(&[allowed, &verified("client-ca.pem")]), RUN, 2, &[&format!("{section}.{prefix}_ca")]);
        assert!(passwords.try_recv().is_err());
        says(&rig, &with(&[allowed, &verified("ca.pem")]), RUN, 2, &["Access denied"]);
        assert_eq!(passwords.try_recv().unwrap(), format!("{password}\0").as_bytes());
    }
}
