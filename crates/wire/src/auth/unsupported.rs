use crate::error::Error;

/// Unsupported plugins that have specific advice. All others get generic advice.
const KNOWN: [(&str, &str); 9] = [
    (
        "mysql_old_password",
        "the password uses the insecure hash from before MySQL 4.1: set a new password (ALTER USER, or SET PASSWORD \
         with old_passwords = 0)",
    ),
    (
        "dialog",
        "PAM with the dialog plugin is not supported: set pam_use_cleartext_plugin on the server and \
         allow_cleartext_password on the client",
    ),
    ("auth_gssapi_client", "Kerberos is not supported: use password authentication (client_ed25519, parsec)"),
    ("authentication_kerberos_client", "Kerberos is not supported: use password authentication"),
    (
        "authentication_ldap_sasl_client",
        "LDAP with SASL is not supported: use simple (cleartext) LDAP or password authentication",
    ),
    ("authentication_webauthn_client", "WebAuthn requires user interaction: use only password authentication"),
    ("authentication_openid_connect_client", "OpenID Connect is not supported: use password authentication"),
    ("authentication_oci_client", "OCI tokens are not supported: use password authentication"),
    ("authentication_windows_client", "Windows authentication is not supported: use password authentication"),
];

/// The error for an unsupported plugin.
pub(crate) fn refusal(plugin: &[u8]) -> Error {
    let known = KNOWN.iter().find(|(name, _)| name.as_bytes() == plugin);
    let what = known.map_or(
        "the account's authentication plugin is not supported: use caching_sha2_password, sha256_password or \
         mysql_native_password; on MariaDB, use ed25519, parsec or mysql_native_password",
        |(_, what)| what,
    );
    Error::auth(what, Some(plugin))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Conformance: W7
    #[test]
    fn every_refusal_names_the_plugin_and_what_to_do() {
        for name in KNOWN.map(|(name, _)| name).into_iter().chain(["some_plugin"]) {
            let error = refusal(name.as_bytes());
            assert!(error.is_auth() && !error.is_retryable());
            let text = error.to_string();
            assert!(text.contains(name) && text.contains(": "), "{text}");
        }
        assert!(refusal(b"a\nb").to_string().contains("a\\nb"));
    }
}
