//! Reads the settings for a state in an object store: `state.url` and its related keys.

use core::fmt;
use core::time::Duration;

use crate::config::password::Password;
use crate::config::section::{Reading, Section};
use crate::config::text_file;

const KEYS: [&str; 9] = [
    "endpoint",
    "virtual_hosted",
    "region",
    "access_key",
    "secret_key",
    "secret_key_file",
    "credentials",
    "tls_ca",
    "lease",
];

/// The API of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Provider {
    S3,
    Google,
    Azure,
}

impl Provider {
    const fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Google => "gs",
            Self::Azure => "az",
        }
    }

    /// Sets of environment variables. Any one complete set provides credentials.
    const fn variables(self) -> &'static [&'static [&'static str]] {
        match self {
            Self::S3 => &[
                &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
                &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
                &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
                &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
            ],
            Self::Google => {
                &[&["GOOGLE_APPLICATION_CREDENTIALS"], &["GOOGLE_SERVICE_ACCOUNT"], &["GOOGLE_SERVICE_ACCOUNT_KEY"]]
            }
            Self::Azure => &[
                &["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY"],
                &["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_SAS_TOKEN"],
                &["AZURE_STORAGE_ACCOUNT_NAME", "AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE"],
            ],
        }
    }
}

/// A state in an object store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemoteState {
    pub(crate) provider: Provider,
    pub(crate) bucket: String,
    /// The prefix of the object keys, without a leading or trailing slash.
    pub(crate) prefix: String,
    pub(crate) endpoint: Option<String>,
    pub(crate) region: Option<String>,
    /// For S3, whether requests put the bucket in the host name instead of the path.
    pub(crate) virtual_hosted: bool,
    /// `access_key` and `secret_key`. If `None`, credentials come from the environment or the machine's role.
    pub(crate) keys: Option<(String, Password)>,
    pub(crate) tls_ca: Option<String>,
    /// How long a standby waits for a write by the active process before it takes over.
    pub(crate) lease: Duration,
}

impl fmt::Display for RemoteState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}/{}", self.provider.scheme(), self.bucket, self.prefix)
    }
}

/// Reads the object store settings of `[state]`.
pub(super) fn read(r: &mut Reading<'_>, s: &mut Section) -> Option<RemoteState> {
    let Some(url) = s.string(r, "url") else {
        s.elsewhere(r, &KEYS, "is only valid with state.url, such as \"s3://bucket/prefix\"");
        return None;
    };
    let place = parse_url(&url);
    if place.is_none() {
        // The value may contain an access key, so the error does not quote it.
        r.problems.push(
            "state.url",
            "must be of the form \"s3://bucket/prefix\" (or gs://, az://) and contain only ASCII letters, digits and \
             . _ - = /; put the server address in state.endpoint",
        );
    }
    let provider = place.as_ref().map_or(Provider::S3, |(provider, ..)| *provider);
    let env = r.env;
    let of_aws = |names: &[&str]| {
        names.iter().filter_map(|name| env(name)).find(|value| provider == Provider::S3 && !value.is_empty())
    };
    let endpoint =
        s.string(r, "endpoint").or_else(|| of_aws(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]));
    if endpoint.as_deref().is_some_and(|endpoint| !is_endpoint(endpoint)) {
        r.problems.push("state.endpoint", "must be of the form \"https://host:9000\", without credentials");
    }
    let region = s.string(r, "region").or_else(|| of_aws(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
    if region.as_deref().is_some_and(|region| !is_plain(region)) {
        r.problems.push("state.region", "must be a region name, such as \"eu-central-1\"");
    }
    let virtual_hosted = s.boolean(r, "virtual_hosted").unwrap_or(false);
    let keys = keys(r, s, provider);
    let tls_ca = s.path(r, "tls_ca");
    let lease =
        s.duration(r, "lease", Duration::from_secs(1), Duration::from_secs(3600)).unwrap_or(Duration::from_secs(15));
    place.map(|(provider, bucket, prefix)| RemoteState {
        provider,
        bucket,
        prefix,
        endpoint,
        region,
        virtual_hosted,
        keys,
        tls_ca,
        lease,
    })
}

fn keys(r: &mut Reading<'_>, s: &mut Section, provider: Provider) -> Option<(String, Password)> {
    let name = s.string(r, "access_key");
    let has_role = s.choice(r, "credentials", &[("keys", false), ("instance", true)]) == Some(true);
    let secret = match (s.string(r, "secret_key"), s.path(r, "secret_key_file")) {
        (text, None) => Ok(text),
        (None, Some(path)) => text_file::secret(&path).map(Some),
        (Some(_), Some(_)) => Err("cannot be used together with state.secret_key: set only one of them".to_owned()),
    };
    let secret = secret.map_err(|message| r.problems.push("state.secret_key_file", message)).ok()?;
    let is_set = |names: &&[&str]| names.iter().all(|name| (r.env)(name).is_some_and(|value| !value.is_empty()));
    match (name, secret) {
        (Some(name), _) if !name.bytes().all(|b| b.is_ascii_graphic()) => r
            .problems
            .push("state.access_key", "contains white space, a line break or another invalid character: remove it"),
        (name, Some(secret)) if name.is_some() || provider == Provider::Google => {
            return Some((name.unwrap_or_default(), Password::new(secret)));
        }
        (Some(_), _) => r.problems.push("state.secret_key", "is missing: it is required when state.access_key is set"),
        (None, Some(_)) => {
            r.problems.push("state.access_key", "is missing: it is required when state.secret_key is set")
        }
        (None, None) if has_role || provider.variables().iter().any(is_set) => {}
        // Require explicit credentials. Otherwise the object store client would query the instance metadata service.
        (None, None) => {
            let variables = provider.variables().first().map(|names| names.join(" and ")).unwrap_or_default();
            r.problems.push(
                "state.secret_key",
                format!(
                    "is missing: set state.access_key and state.secret_key, or {variables}, or state.credentials = \
                     \"instance\" to use the machine's role"
                ),
            );
        }
    }
    None
}

/// The directory for disposable local files if `state.dir` is not set.
pub(super) fn default_dir(r: &Reading<'_>, pipeline: &str) -> Option<String> {
    let home = (r.env)("XDG_STATE_HOME").or_else(|| Some(format!("{}/.local/state", (r.env)("HOME")?)))?;
    Some(format!("{home}/millstream/{pipeline}"))
}

fn is_plain(part: &str) -> bool {
    !matches!(part, "" | "." | "..") && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-=".contains(&b))
}

fn parse_url(url: &str) -> Option<(Provider, String, String)> {
    let (scheme, path) = url.trim_end_matches('/').split_once("://")?;
    let provider = [Provider::S3, Provider::Google, Provider::Azure].into_iter().find(|p| p.scheme() == scheme)?;
    let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
    path.split('/').all(is_plain).then(|| (provider, bucket.to_owned(), prefix.to_owned()))
}

fn is_endpoint(text: &str) -> bool {
    let Ok(uri) = text.parse::<hyper::Uri>() else { return false };
    let is_server = uri
        .authority()
        .is_some_and(|at| !at.host().is_empty() && (at.port_u16().is_some() || at.as_str() == at.host()));
    matches!(uri.scheme_str(), Some("http" | "https")) && is_server && !text.contains(['@', '?', '#'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_and_endpoints() {
        assert_eq!(parse_url("az://b/p/q/"), Some((Provider::Azure, "b".to_owned(), "p/q".to_owned())));
        assert_eq!(parse_url("s3://b"), Some((Provider::S3, "b".to_owned(), String::new())));
        for bad in [
            "s3://",
            "s3:///p",
            "s3://b//p",
            "s3://b/../p",
            "s3://key:secret@b/p",
            "s3://host:9000/b",
            "http://b/p",
            "b/p",
        ] {
            assert_eq!(parse_url(bad), None, "{bad}");
        }
        assert!(["http://[::1]:9000", "https://host/account"].into_iter().all(is_endpoint));
        assert!(
            !["host:9000", "http://u:p@host", "http://host:99999", "http://a b", "http://:1", ""]
                .into_iter()
                .any(is_endpoint)
        );
    }
}
