//! Rewrites connection errors for `init`. They name keys of the configuration, but there is no file to edit yet, so
//! each key is replaced with the option that sets it.

use millstream_doris_sink::SinkError;
use millstream_wire::Error;

use super::servers::Servers;
use crate::config::{Config, ConfigError, Doris, SslMode};
use crate::preflight::login;

/// Settings and their options. The first entry that matches applies, so longer texts precede their parts.
const OPTIONS: &[(&str, &str)] = &[
    ("source.url", "--source"),
    ("source.user", "the user in --source"),
    ("source.password", "MYSQL_PASSWORD"),
    ("source.ssl_mode = \"verify-identity\" or \"verify-ca\"", "?sslCa=FILE in --source"),
    ("source.ssl_mode = \"verify-ca\" or \"verify-identity\"", "?sslMode=VERIFY_CA or VERIFY_IDENTITY in --source"),
    ("source.ssl_mode = \"verify-identity\"", "?sslMode=VERIFY_IDENTITY&sslCa=FILE in --source"),
    ("source.ssl_mode and source.ssl_ca", "?sslMode= and ?sslCa= in --source"),
    ("source.ssl_mode", "?sslMode= in --source"),
    ("source.ssl_ca", "?sslCa= in --source"),
    ("source.ssl_cert and source.ssl_key", "?sslCert=FILE&sslKey=FILE in --source"),
    ("source.ssl_cert", "?sslCert= in --source"),
    ("source.ssl_key", "?sslKey= in --source"),
    ("source.allow_cleartext_password = true", "?allowCleartextPasswords=true"),
    ("source.allow_cleartext_password", "?allowCleartextPasswords= in --source"),
    ("sink.fe", "--doris"),
    ("sink.be", "--be"),
    ("sink.user", "the user in --doris"),
    ("sink.password", "DORIS_PASSWORD"),
    ("sink.sql_ssl_mode = \"verify-identity\" or \"verify-ca\"", "?sslCa=FILE in --doris"),
    ("sink.sql_ssl_mode = \"verify-identity\"", "?sslMode=VERIFY_IDENTITY&sslCa=FILE in --doris"),
    ("sink.sql_ssl_mode", "?sslMode= in --doris"),
    ("sink.sql", "--sql"),
    ("sink.tls_cert and sink.tls_key", "?sslCert=FILE&sslKey=FILE in --doris"),
    ("sink.tls_cert", "?sslCert= in --doris"),
    ("sink.tls_key", "?sslKey= in --doris"),
    ("sink.allow_cleartext_password = true", "?allowCleartextPasswords=true"),
    ("sink.allow_cleartext_password", "?allowCleartextPasswords= in --doris"),
    ("set sink.compute_group, or give", "give"),
    // The MySQL client's own names, for the source and the SQL port.
    ("ssl_mode disabled", "?sslMode=DISABLED"),
    ("ssl_mode verify-ca", "?sslMode=VERIFY_CA"),
    ("ssl_mode verify-identity", "?sslMode=VERIFY_IDENTITY"),
    ("ssl_mode", "sslMode"),
    ("ssl_ca", "sslCa"),
    ("ssl_cert", "sslCert"),
    ("ssl_key", "sslKey"),
    ("server_public_key", "?serverRSAPublicKeyFile="),
    ("allow_public_key_retrieval", "--allow-public-key-retrieval"),
    ("allow_cleartext_password", "?allowCleartextPasswords=true"),
];

/// The one key that two options set.
const DORIS_CA: &str = "sink.tls_ca";
const SSL_CA: &str = "?sslCa= in --doris";

/// The advice for an unknown certificate, and its form for a CA file that is given already. Other ports may need it.
const EXTENDED_CA: [(&str, &str); 2] = [
    (
        "set sink.tls_ca to the PEM file of the CA that signed the server's certificate",
        "add the CA that signed the server's certificate to the file of sink.tls_ca",
    ),
    ("set sink.tls_ca to its PEM file", "add it to the file of sink.tls_ca"),
];

/// Replaces the settings in `text` with options. `ca_option` replaces `sink.tls_ca`.
fn with_options(text: &str, ca_option: &str) -> String {
    let options = OPTIONS.iter().copied().chain([(DORIS_CA, ca_option)]);
    options.fold(text.to_owned(), |text, (setting, option)| replace_word(&text, setting, option))
}

/// Replaces `word`, except where it is a part of a path or a host name, such as `/etc/ssl_ca.pem`.
fn replace_word(text: &str, word: &str, replacement: &str) -> String {
    let is_in_name = |c: char| c.is_alphanumeric() || "_-/".contains(c);
    let mut parts = text.split(word);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for after in parts {
        let is_continued = after.trim_start_matches('.').starts_with(is_in_name);
        let is_part = is_continued || result.trim_end_matches('.').ends_with(is_in_name);
        result.push_str(if is_part { word } else { replacement });
        result.push_str(after);
    }
    result
}

fn https_ca_option(servers: &Servers) -> &'static str {
    if servers.doris.options.ssl_ca.is_some() { SSL_CA } else { "--https-ca" }
}

/// The message for options that contradict each other.
pub(super) fn settings(servers: &Servers, error: &ConfigError) -> String {
    let problems = error.problems().iter().map(|problem| format!("{}: {}", problem.key, problem.message));
    crate::text::lines(&Vec::from_iter(problems.map(|problem| with_options(&problem, https_ca_option(servers)))))
}

/// The message for a failed connection or login to the source.
pub(super) fn source(config: &Config, error: &Error) -> String {
    let text = with_options(&login::source(config, &config.source.address, error), SSL_CA);

    // A server with an old TLS library may close the connection without an alert.
    if config.source.ssl_mode == SslMode::Preferred && text.contains("the TLS handshake:") {
        format!(
            "{text}; if the server's TLS is outdated and the network is trusted, add ?sslMode=DISABLED to --source, \
             which sends all rows unencrypted"
        )
    } else if text.contains("--source") {
        text
    } else {
        format!("{text}; check --source and MYSQL_PASSWORD")
    }
}

/// The message for a `problem` that is about an FE with HTTPS which redirects to a BE without it.
pub(super) fn plain_backend(problem: &str) -> Option<String> {
    let (what, _) = problem.split_once("; set sink.allow_plain_be")?;
    Some(format!(
        "{what}; list the BEs in --be: with https:// if they have TLS, or with http:// to send rows and the password \
         unencrypted"
    ))
}

/// The message for a Doris cluster that cannot be used.
pub(super) fn doris(servers: &Servers, doris: &Doris, error: &SinkError) -> String {
    let of_sql_port = core::error::Error::source(error).and_then(|cause| cause.downcast_ref::<Error>());
    let ca_option = if of_sql_port.is_some() { SSL_CA } else { https_ca_option(servers) };
    let mut text = login::doris(doris, error);
    if doris.tls_ca.is_some() {
        text = EXTENDED_CA.iter().fold(text, |text, (set, add)| text.replace(set, add));
    }
    let text = plain_backend(&text).unwrap_or_else(|| with_options(&text, ca_option));

    let shares_ca = servers.doris.options.ssl_ca.is_some() && servers.uses_https();
    if shares_ca && of_sql_port.is_some_and(Error::is_tls) {
        format!("{text}. If only HTTPS uses this CA, replace ?sslCa= with --https-ca")
    } else if ["--doris", "--be", "--sql", "--https-ca"].iter().any(|option| text.contains(option)) {
        text
    } else {
        format!("{text} (--doris, --be, --sql and DORIS_PASSWORD set the addresses and the login)")
    }
}
