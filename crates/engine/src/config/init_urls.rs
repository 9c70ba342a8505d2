//! Parses the URLs of `millstream init`. Errors never quote them, because they may contain a password.

use percent_encoding::percent_decode_str;

use crate::config::address::{HostPort, HttpEndpoint, http_endpoint, mysql_url, sql_port};

const SOURCE_FORM: &str = "mysql://user@host:3306/database";
const DORIS_FORM: &str = "http://user@host:8030";

/// The parsed source and Doris URLs.
#[derive(Clone, Debug)]
pub(crate) struct InitUrls {
    pub(crate) source_user: String,
    /// At least one.
    pub(crate) hosts: Vec<HostPort>,
    pub(crate) database: String,
    pub(crate) doris_user: String,
    pub(crate) fe: HttpEndpoint,
    pub(crate) sql: HostPort,
    /// The Doris database, if the URL names one.
    pub(crate) target: Option<String>,
}

/// The user, the URL without user and path, and the database.
fn split(url: &str, form: &str, variable: &str) -> Result<(String, String, Option<String>), String> {
    let parts = url.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?)));
    let Some((scheme, (user, rest))) = parts.filter(|(_, (user, _))| !user.is_empty()) else {
        return Err(format!("must be of the form {form}, with a user name"));
    };
    if user.contains(':') {
        return Err(format!(
            "contains a password, which all users of this machine can see in the process list. Remove it, and set {variable}"
        ));
    }
    if rest.contains(['?', '#']) {
        return Err(format!("must be of the form {form}, without options. Add them to the file afterwards"));
    }
    let decoded = |text| {
        percent_decode_str(text)
            .decode_utf8()
            .map(String::from)
            .map_err(|_| "is not valid UTF-8 after percent-decoding".to_owned())
    };
    let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
    let database = decoded(path.trim_end_matches('/'))?;
    if database.contains(['.', '*', '?', '{', '}', '/']) || database.starts_with('!') {
        return Err("must name one database, whose name has none of . * ? { } / and does not begin with !".to_owned());
    }
    Ok((decoded(user)?, format!("{scheme}://{hosts}"), Some(database).filter(|name| !name.is_empty())))
}

/// Rewrites a JDBC URL, a `mariadb://` URL or an address without a scheme as a `mysql://` URL.
fn with_mysql_scheme(source: &str) -> Option<String> {
    let (scheme, rest) = source.split_once("://").unwrap_or(("mysql", source));
    matches!(scheme, "mysql" | "mariadb" | "jdbc:mysql" | "jdbc:mariadb").then(|| format!("mysql://{rest}"))
}

impl InitUrls {
    /// Parses the values of `--source`, `--doris` and `--sql`.
    pub(crate) fn parse(source: &str, doris: &str, sql: Option<&str>) -> Result<Self, String> {
        let (of_source, of_doris) = (|e| format!("--source {e}"), |e| format!("--doris {e}"));
        let Some(source) = with_mysql_scheme(source) else {
            return Err(format!("--source must be of the form {SOURCE_FORM}"));
        };
        let doris = if doris.contains("://") { doris.to_owned() } else { format!("http://{doris}") };
        let (source_user, url, database) = split(&source, SOURCE_FORM, "MYSQL_PASSWORD").map_err(of_source)?;
        let database = database.ok_or_else(|| format!("--source names no database: use {SOURCE_FORM}"))?;
        let url = mysql_url(&url).map_err(of_source)?;
        let (doris_user, fe, target) = split(&doris, DORIS_FORM, "DORIS_PASSWORD").map_err(of_doris)?;
        let fe = http_endpoint(&fe, 8030).map_err(of_doris)?;
        let sql = match sql {
            Some(port) if port.bytes().all(|byte| byte.is_ascii_digit()) => {
                let port = port.parse::<u16>().ok().filter(|&port| port != 0);
                HostPort { host: fe.at.host.clone(), port: port.ok_or("--sql needs a port from 1 to 65535")? }
            }
            Some(sql) => sql_port(sql).map_err(|e| format!("--sql {e}"))?,
            None => HostPort { host: fe.at.host.clone(), port: 9030 },
        };
        Ok(Self { source_user, hosts: [vec![url.at], url.others].concat(), database, doris_user, fe, sql, target })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn urls_have_defaults_and_escapes() {
        let urls = InitUrls::parse("mysql://a%40b@[::1]/my%20db/", "https://root@fe/ods", None).unwrap();
        assert_eq!(
            (&*urls.source_user, urls.hosts[0].to_string(), &*urls.database),
            ("a@b", "[::1]:3306".into(), "my db")
        );
        assert_eq!(
            [urls.fe.to_string(), urls.sql.to_string(), urls.target.unwrap()],
            ["https://fe:8030", "fe:9030", "ods"]
        );
    }

    #[test]
    fn other_schemes_and_a_bare_sql_port_are_accepted() {
        for scheme in ["", "mariadb://", "jdbc:mysql://", "jdbc:mariadb://"] {
            let urls = InitUrls::parse(&format!("{scheme}u@h:3307/d"), "u@f", Some("9031")).unwrap();
            assert_eq!([urls.hosts[0].to_string(), urls.database], ["h:3307", "d"]);
            assert_eq!([urls.fe.to_string(), urls.sql.to_string()], ["http://f:8030", "f:9031"]);
        }
        InitUrls::parse("postgres://u@h/d", "u@f", None).unwrap_err();
        InitUrls::parse("u@h/d", "u@f", Some("0")).unwrap_err();
    }

    #[test]
    fn errors_name_the_flag() {
        for (source, doris, words) in [
            ("mysql://u@h", "http://u@f", "--source names no database"),
            ("mysql://h/d", "http://u@f", "--source must be of the form"),
            ("mysql://u@h/a.b", "http://u@f", "--source must name one database"),
            ("mysql://u@h/d?useSSL=false", "http://u@f", "without options"),
            ("mysql://u@h/d", "f:8030", "--doris must be of the form"),
            ("mysql://u@h/d", "http://u:p@f", "set DORIS_PASSWORD"),
        ] {
            let error = InitUrls::parse(source, doris, None).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    proptest! {
        #[test]
        fn a_password_is_rejected_and_never_quoted(before in "[a-z:/@%?#é]{0,6}", after in "[a-z:/@%?#.é\\[\\]]{0,12}") {
            let error = InitUrls::parse(&format!("mysql://u:{before}SECRET@{after}"), "http://u@f", None).unwrap_err();
            prop_assert!(!error.contains("SECRET"));
            drop(InitUrls::parse(&format!("mysql://u@{after}"), &format!("http://{before}@{after}"), Some(&after)));
        }
    }
}
