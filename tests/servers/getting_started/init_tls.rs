//! `init` with ordinary TLS set-ups. Each error names an option of `init`, and that option helps.

use millstream_tests::doris::SimOptions;
use millstream_tests::engine::{Home, Output};
use millstream_tests::proxy::{Direction, Proxy};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Nginx, REPL_PASSWORD, Server, ServerOptions, fixture, or_skip};

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)";

fn path(name: &str) -> String {
    fixture(name).display().to_string()
}

fn client_certificate() -> String {
    format!("?sslCert={}&sslKey={}", path("client.pem"), path("client.key"))
}

/// The arguments of one `init`.
#[derive(Clone)]
struct Init<'a> {
    rig: &'a Rig,
    port: u16,
    source_options: String,
    fe: String,
    doris_options: String,
    flags: Vec<String>,
}

impl<'a> Init<'a> {
    fn new(rig: &'a Rig) -> Self {
        let fe = rig.cluster.fe_url.clone();
        Self {
            rig,
            port: rig.server.port(),
            source_options: String::new(),
            fe,
            doris_options: String::new(),
            flags: Vec::new(),
        }
    }

    fn fe(&self, url: &str) -> Self {
        Self { fe: url.to_owned(), ..self.clone() }
    }

    fn source_options(&self, options: &str) -> Self {
        Self { source_options: options.to_owned(), ..self.clone() }
    }

    fn doris_options(&self, options: &str) -> Self {
        Self { doris_options: options.to_owned(), ..self.clone() }
    }

    fn flag(&self, name: &str, value: &str) -> Self {
        Self { flags: [&self.flags[..], &[name.to_owned(), value.to_owned()]].concat(), ..self.clone() }
    }

    fn run(&self) -> (Home, Output) {
        let Rig { cluster, .. } = self.rig;
        let home = Home::new().unwrap().env("MYSQL_PASSWORD", REPL_PASSWORD).env("DORIS_PASSWORD", &cluster.password);
        let source = format!("repl@127.0.0.1:{}/{}{}", self.port, self.rig.database, self.source_options);
        let fe = self.fe.replace("://", &format!("://{}@", cluster.user));
        let doris = format!("{fe}/{}{}", self.rig.up, self.doris_options);

        let mut args = vec!["init", "--source", &source, "--doris", &doris, "--sql", &cluster.sql_addr];
        args.extend(self.flags.iter().map(String::as_str));
        let output = home.finish(None, &args, PATIENCE);
        (home, output)
    }

    /// Asserts that `init` writes no file, and names no key of one. Returns its output.
    #[track_caller]
    fn fails(&self, words: &[&str]) -> String {
        let (home, output) = self.run();
        let text = output.expect(2, words).text();
        let keys = [" source.", " sink.", " ssl_mode", " ssl_ca"];
        assert!(!keys.iter().any(|key| text.contains(key)), "{text}");
        assert!(!home.path().join("millstream.toml").exists());
        text
    }

    /// Asserts that the file replicates the table as it is written. Returns the output of `init`.
    #[track_caller]
    fn replicates(&self) -> String {
        let (home, output) = self.run();
        let text = output.expect(0, &["Next: millstream run"]).text();

        let file = std::fs::read_to_string(home.path().join("millstream.toml")).unwrap();
        home.finish(Some(&file), &["run", "--until", "current"], PATIENCE).expect(0, &[]);
        assert_eq!(self.rig.row_count(&self.rig.up, "t"), 2);
        text
    }
}

fn rig_with(options: SimOptions) -> Option<Rig> {
    Rig::create_with(server::lease_of(Flavor::Mariadb1011)?, server::database(), TABLE, options)
}

/// HTTPS in front of the FE and a BE. `settings` are added to the `http` block.
fn https(rig: &Rig, certificate: &str, settings: &str) -> Option<(Nginx, [String; 2])> {
    let nginx = or_skip(Nginx::start(|[fe, be]| {
        format!(
            "ignore_invalid_headers off; proxy_http_version 1.1; proxy_set_header Expect $http_expect; {settings}
             ssl_certificate {}; ssl_certificate_key {};
             server {{ listen {fe} ssl; location / {{ proxy_pass {}; }} }}
             server {{ listen {be} ssl; location / {{ proxy_pass http://{}; }} }}",
            path(certificate),
            path("server.key"),
            rig.cluster.fe_url,
            rig.sim().be_addrs()[0]
        )
    }))?;
    let urls = nginx.addresses().map(|address| format!("https://{address}"));
    Some((nginx, urls))
}

#[test]
fn https_with_a_private_ca_and_a_client_certificate() {
    let Some(rig) = rig_with(SimOptions::default()) else { return };
    let settings = format!("ssl_verify_client on; ssl_client_certificate {};", path("client-ca.pem"));
    let Some((_nginx, [fe, be])) = https(&rig, "server.pem", &settings) else { return };
    let ca = path("ca.pem");

    let init = Init::new(&rig).fe(&fe).flag("--be", &be);
    init.fails(&["set --https-ca to the PEM file"]);
    init.flag("--https-ca", "/nowhere/ssl_ca.pem").fails(&["--https-ca: could not read /nowhere/ssl_ca.pem"]);
    // This option also demands TLS on the SQL port.
    let with_ssl_ca = init.doris_options(&format!("{}&sslCa={ca}", client_certificate()));
    with_ssl_ca.fails(&["does not support TLS", "replace ?sslCa= with --https-ca"]);
    with_ssl_ca.flag("--https-ca", &ca).fails(&["cannot be combined"]);
    Init::new(&rig).flag("--https-ca", &ca).fails(&["needs https://"]);

    let init = init.flag("--https-ca", &ca);
    let text = init.fails(&[&fe, "set ?sslCert=FILE&sslKey=FILE in --doris"]);
    assert!(text.contains("\nnote: --https-ca"), "{text}");
    init.fe(&rig.cluster.fe_url).fails(&[&be, "set ?sslCert=FILE&sslKey=FILE in --doris"]);
    init.doris_options(&format!("?sslCert={ca}")).fails(&["?sslKey= in --doris: is missing"]);
    let text = init.doris_options(&client_certificate()).replicates();
    assert!(text.contains("SQL port, so that connection is not verified"), "{text}");
}

#[test]
fn self_signed_certificates_on_all_ports_of_doris() {
    let sql_tls = Some((fixture("self-signed.pem"), fixture("server.key")));
    let Some(rig) = rig_with(SimOptions { sql_tls, ..SimOptions::default() }) else { return };
    let Some((_nginx, [fe, be])) = https(&rig, "self-signed.pem", "") else { return };

    let init = Init::new(&rig).fe(&fe).flag("--be", &be);
    init.fails(&["is self-signed, set --https-ca"]);
    init.flag("--https-ca", &path("ca.pem")).fails(&["is self-signed, add it to the file of --https-ca"]);
    Init::new(&rig).doris_options(&format!("?sslCa={}", path("ca.pem"))).fails(&["self-signed", "?sslCa= in --doris"]);
    init.doris_options(&format!("?sslMode=VERIFY_IDENTITY&sslCa={}", path("self-signed.pem"))).replicates();
}

#[test]
fn an_fe_with_https_and_a_plain_be_need_the_address_of_the_be() {
    let Some(rig) = rig_with(SimOptions::default()) else { return };
    let Some((_nginx, [fe, _])) = https(&rig, "server.pem", "") else { return };

    let other_ca = Init::new(&rig).fe(&fe).flag("--https-ca", &path("client-ca.pem"));
    other_ca.fails(&["add the CA that signed the server's certificate to the file of --https-ca"]);

    let init = Init::new(&rig).fe(&fe).flag("--https-ca", &path("ca.pem"));
    init.fails(&["without TLS; list the BEs in --be"]);
    init.flag("--be", &format!("http://{}", rig.sim().be_addrs()[0])).replicates();
}

#[test]
fn redirects_to_https_are_explained_and_not_followed() {
    let Some(rig) = rig_with(SimOptions::default()) else { return };
    let plain_be = format!("http://{}", rig.sim().be_addrs()[0]);
    let Some((_nginx, [fe, be])) = https(&rig, "server.pem", "proxy_redirect ~^http://(.*)$ https://$1;") else {
        return;
    };
    let init = Init::new(&rig).fe(&fe).flag("--https-ca", &path("ca.pem"));
    init.fails(&["uses plain HTTP, not TLS; set --be"]);
    init.flag("--be", &plain_be).replicates();

    let Some(ingress) = or_skip(Nginx::start(|[to_fe, to_be]| {
        let with_login = fe.replace("://", "://user:SECRET@");
        format!(
            "server {{ listen {to_fe}; return 308 {with_login}$request_uri; }}
             server {{ listen {to_be}; return 301 {be}$request_uri; }}"
        )
    })) else {
        return;
    };
    let [to_fe, to_be] = ingress.addresses().map(|address| format!("http://{address}"));
    let text = init.fe(&to_fe).flag("--be", &be).fails(&[&format!("redirects to {fe};"), "that address in --doris"]);
    assert!(!text.contains("SECRET"), "{text}");
    init.flag("--be", &to_be).fails(&[&format!("redirects to {be};"), "that address in --be"]);
}

#[test]
fn a_self_signed_source_that_requires_a_client_certificate() {
    let options = (ServerOptions::new().flavor(Flavor::Mariadb1011))
        .flag(format!("--ssl-ca={}", path("client-ca.pem")))
        .flag(format!("--ssl-cert={}", path("self-signed.pem")))
        .flag(format!("--ssl-key={}", path("server.key")));
    let Some(server) = or_skip(Server::start(options)) else { return };
    let Some(rig) = Rig::create_with(&server, "shop", TABLE, SimOptions::default()) else { return };
    server.sql("ALTER USER repl@'%' REQUIRE X509");

    let init = Init::new(&rig);
    init.fails(&["REQUIRE X509", "set ?sslCert=FILE&sslKey=FILE in --source"]);
    init.source_options("?allowCleartextPasswords=true").fails(&["requires ?sslCa=FILE in --source"]);
    let text = init
        .source_options(&format!("?sslCert={}&sslKey=/nowhere/client.key", path("client.pem")))
        .fails(&["/nowhere/client.key: cannot read this file", "check ?sslCert=FILE&sslKey=FILE in --source"]);
    assert!(!text.contains("sslCa"), "{text}");
    let trusting = |ca| format!("{}&sslMode=VERIFY_IDENTITY&sslCa={}", client_certificate(), path(ca));
    init.source_options(&trusting("ca.pem")).fails(&["self-signed", "?sslCa= in --source"]);
    init.source_options(&trusting("self-signed.pem")).replicates();
}

#[test]
fn a_source_without_a_common_cipher_is_used_without_tls_only_on_request() {
    let options =
        ServerOptions::new().flavor(Flavor::Mariadb1011).flag("--tls-version=TLSv1.2").flag("--ssl-cipher=AES128-SHA");
    let Some(server) = or_skip(Server::start(options)) else { return };
    let Some(rig) = Rig::create_with(&server, "shop", TABLE, SimOptions::default()) else { return };

    let init = Init::new(&rig);
    init.fails(&["no cipher in common", "use ?sslMode=DISABLED, which sends all rows unencrypted"]);
    assert!(!init.source_options("?sslMode=REQUIRED").fails(&["no cipher in common"]).contains("DISABLED"));
    init.source_options("?sslMode=DISABLED").replicates();

    // This connection ends in the handshake, after the 36 bytes that request TLS.
    let link = Proxy::to_port(server.port()).unwrap();
    link.cut_each_after(Direction::ToServer, 40);
    Init { port: link.port(), ..init }.fails(&["add ?sslMode=DISABLED to --source"]);
}
