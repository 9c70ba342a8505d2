//! Translates the options of a JDBC or MySQL URL into settings.

use super::url::Url;
use crate::text::{plural, some_of};

/// The options that have an equivalent in the configuration.
#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) ssl_mode: Option<&'static str>,
    pub(super) ssl_ca: Option<String>,
    pub(super) ssl_cert: Option<String>,
    pub(super) ssl_key: Option<String>,
    pub(super) server_public_key: Option<String>,
    pub(super) allow_public_key_retrieval: bool,
    pub(super) allow_cleartext_password: bool,
    pub(super) compresses: bool,
    pub(super) time_zone: Option<String>,
    /// The names of the other options, or only their number if a name could be a part of a password.
    pub(super) ignored: Option<String>,
}

impl Options {
    pub(super) fn of(url: &Url) -> Result<Self, String> {
        let mut options = Self::default();
        let mut ignored = Vec::new();
        let mut uses_tls = None;
        let mut requires_tls = false;
        let mut verifies = false;
        for (name, value) in &url.options {
            let flag = || match &*normalize(value) {
                "true" | "yes" | "1" => Ok(true),
                "false" | "no" | "0" => Ok(false),
                _ => Err(format!("needs true or false for {name}")),
            };
            let file =
                || absolute_path(value).map(Some).ok_or_else(|| format!("needs the path of a PEM file for {name}"));
            match &*normalize(name) {
                "sslmode" => options.ssl_mode = Some(ssl_mode(value)?),
                "usessl" | "ssl" | "tls" => uses_tls = Some(flag()?),
                "requiressl" => requires_tls = flag()?,
                "verifyservercertificate" => verifies = flag()?,
                "sslca" | "serversslcert" => options.ssl_ca = file()?,
                "sslcert" => options.ssl_cert = file()?,
                "sslkey" => options.ssl_key = file()?,
                "serverrsapublickeyfile" | "serverpublickey" => options.server_public_key = file()?,
                "allowpublickeyretrieval" => options.allow_public_key_retrieval = flag()?,
                "allowcleartextpasswords" | "allowcleartextpassword" => options.allow_cleartext_password = flag()?,
                "usecompression" => options.compresses = flag()?,
                "servertimezone" | "connectiontimezone" | "timezone" => options.time_zone = Some(value.clone()),
                _ => ignored.push(name.clone()),
            }
        }
        // Derive a TLS mode from older options such as `useSSL`. It applies only if `sslMode` is not set.
        let implied = match uses_tls {
            Some(false) if !requires_tls => Some("disabled"),
            _ if verifies || options.ssl_ca.is_some() => Some("verify-ca"),
            _ => (requires_tls || uses_tls.is_some()).then_some("required"),
        };
        options.ssl_mode = options.ssl_mode.or(implied);
        if options.ssl_ca.is_none() && options.ssl_mode.is_some_and(|mode| mode.starts_with("verify")) {
            return Err("needs the CA certificate to verify the server. Add &sslCa=FILE with a PEM file; Java trust \
                        stores are not supported"
                .to_owned());
        }
        options.ignored = (!ignored.is_empty())
            .then(|| if url.has_secret_option { plural(ignored.len() as u64, "option") } else { some_of(&ignored) });
        Ok(options)
    }
}

/// Drivers spell the same name as `sslMode`, `ssl-mode` or `ssl_mode`.
fn normalize(text: &str) -> String {
    text.replace(['-', '_'], "").to_ascii_lowercase()
}

fn ssl_mode(value: &str) -> Result<&'static str, &'static str> {
    match &*normalize(value) {
        "disabled" | "disable" => Ok("disabled"),
        "preferred" | "prefer" => Ok("preferred"),
        "required" | "require" | "trust" => Ok("required"),
        "verifyca" => Ok("verify-ca"),
        "verifyidentity" | "verifyfull" => Ok("verify-identity"),
        _ => Err("needs DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY for sslMode"),
    }
}

/// Makes a path absolute, because the pipeline may run in another directory. A value with `=` is rejected, because it
/// may be `ca.pem;password=…`.
fn absolute_path(value: &str) -> Option<String> {
    let path = std::path::absolute(value.trim_start_matches("file://").trim_start_matches("file:")).ok()?;
    (!value.contains('=')).then(|| path.to_string_lossy().into_owned())
}
