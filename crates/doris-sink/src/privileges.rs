//! Determines which privilege is missing from a Doris error message, and builds every GRANT statement for Doris.
//!
//! Doris up to 3.0 uses MySQL's error codes (1044, 1142, 1227), but 4.0 and later use 1105 for everything. The message
//! text is therefore matched instead of the code.

use crate::classify::{DENIED, FatalCause};
use crate::error::{Kind, SinkError};
use crate::table::quote_name;
use crate::words::OwnWords;

/// A privilege that an account lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Missing<'a> {
    /// Such as `LOAD_PRIV`.
    pub(crate) right: &'static str,
    /// The database, if the message names it.
    database: Option<&'a str>,
}

/// Maps words in error messages to privileges. ADMIN implies all others, so it is chosen only if no other is named.
const PRIVILEGES: [(&str, &str); 6] = [
    ("select", "SELECT_PRIV"),
    ("load", "LOAD_PRIV"),
    ("create", "CREATE_PRIV"),
    ("alter", "ALTER_PRIV"),
    ("drop", "DROP_PRIV"),
    ("admin", "ADMIN_PRIV"),
];

/// Whether a message reports a missing privilege or a failed login.
pub(crate) fn is_denied(text: &str) -> bool {
    OwnWords::of_text(text).has_any(DENIED)
}

/// The text between `from` and the next `to`.
fn between<'a>(text: &'a str, from: &str, to: &str) -> Option<&'a str> {
    Some(text.split_once(from)?.1.split_once(to)?.0)
}

/// The missing privilege that an error names. `None` for other messages, including a failed login.
pub(crate) fn missing(text: &str) -> Option<Missing<'_>> {
    let named = |words: &str| {
        let words = words.to_ascii_lowercase();
        PRIVILEGES.iter().find(|(word, _)| words.contains(word)).map(|(_, right)| *right)
    };
    if let Some(privileges) = between(text, "(at least one of) the ", "privilege") {
        return Some(Missing { right: named(privileges)?, database: between(text, " on database ", " for ") });
    }
    if let Some((command, rest)) = text.split_once(" command denied to user ") {
        let command = command.rsplit_once('=').map_or(command, |(_, command)| command);
        // DESCRIBE and SHOW accept any privilege, and SELECT is the weakest.
        let database = between(rest, "for table '", "'").and_then(|table| table.split(['.', ':']).next());
        let right = if command.trim_start().starts_with("SHOW") { None } else { named(command) };
        return Some(Missing { right: right.unwrap_or("SELECT_PRIV"), database });
    }
    if let Some(privileges) = between(text, "does not have privilege for [", "]") {
        return Some(Missing { right: named(privileges)?, database: between(text, "].[", "]") });
    }
    // The account cannot create the database, or cannot see it.
    let database = between(text, "' to database '", "'")?;
    Some(Missing { right: "CREATE_PRIV", database: Some(database) })
}

/// What a privilege is granted on.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Object<'a> {
    Cluster,
    Database(&'a str),
    ComputeGroup(&'a str),
    StorageVault(&'a str),
}

/// A GRANT statement. Without a `host`, it is for the account that may log in from anywhere.
pub(crate) fn grant(privileges: &str, on: Object<'_>, user: &str, host: Option<&str>) -> String {
    let text = |text: &str| format!("'{}'", text.replace('\\', r"\\").replace('\'', "''"));
    let on = match on {
        Object::Cluster => "*.*.*".to_owned(),
        Object::Database(name) => format!("internal.{}.*", quote_name(name)),
        Object::ComputeGroup(name) => format!("COMPUTE GROUP {}", text(name)),
        Object::StorageVault(name) => format!("STORAGE VAULT {}", text(name)),
    };
    let host = host.filter(|host| *host != "%").map(|host| format!("@{}", text(host))).unwrap_or_default();
    format!("GRANT {privileges} ON {on} TO {}{host}", text(user))
}

/// The privilege that `text` reports as missing, and its object if that is known.
fn needed<'t>(text: &'t str, database: Option<&'t str>) -> Option<(&'static str, Option<Object<'t>>)> {
    if let Some((_, rest)) = text.split_once("USAGE denied") {
        let named = |kind: &str| between(rest, &format!(" for {kind} '"), "'");
        let group = named("cloud cluster").or_else(|| named("compute group")).map(Object::ComputeGroup);
        return Some(("USAGE_PRIV", Some(group.or_else(|| named("storage vault").map(Object::StorageVault))?)));
    }
    Some(match missing(text)? {
        Missing { right: right @ "ADMIN_PRIV", .. } => (right, Some(Object::Cluster)),
        found => (found.right, found.database.or(database).map(Object::Database)),
    })
}

/// The error for a request that Doris has rejected with `text`, with the GRANT that it needs. `database` is that of the
/// request, if known.
pub(crate) fn refusal(what: String, cause: FatalCause, text: String, user: &str, database: Option<&str>) -> SinkError {
    let text = match (cause, needed(&text, database)) {
        (FatalCause::Auth, Some((right, Some(on)))) => {
            return SinkError::new(Kind::Denied { grant: grant(right, on, user, None), what, text });
        }
        (FatalCause::Auth, Some((right, None))) => {
            format!("{text}; the user '{user}' needs {right} on each target database")
        }
        (FatalCause::NoComputeGroup, _) => format!(
            "{text}; if the user may use no compute group, run this with a name from SHOW COMPUTE GROUPS: {}",
            grant("USAGE_PRIV", Object::ComputeGroup("default_compute_group"), user, None)
        ),
        _ => text,
    };
    SinkError::new(Kind::Refused { what, cause, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Messages from Doris 2.1, 3.0 and 4.0.
    #[test]
    fn access_errors_identify_the_missing_privilege() {
        #[rustfmt::skip]
        let table = [
            ("Access denied; you need (at least one of) the (Admin_priv,Load_priv) privilege(s) on database ods for this operation", Some(("LOAD_PRIV", Some("ods")))),
            ("Access denied; you need (at least one of) the (Admin_priv) privilege(s) for this operation", Some(("ADMIN_PRIV", None))),
            ("Access denied; you need (at least one of) the (DROP) privilege(s) for this operation", Some(("DROP_PRIV", None))),
            ("Access denied; you need (at least one of) the LOAD privilege(s) for this operation", Some(("LOAD_PRIV", None))),
            ("Access denied; you need (at least one of) the ADMIN/OPERATOR privilege(s) for this operation", Some(("ADMIN_PRIV", None))),
            ("Access denied; you need (at least one of) the (priv predicate: OR, Admin_priv Load_priv ) privilege(s) for this operation", Some(("LOAD_PRIV", None))),
            ("errCode = 2, detailMessage = ALTER TABLE command denied to user 'sel'@'127.0.0.1' for table 'ods: u1'", Some(("ALTER_PRIV", Some("ods")))),
            ("DESCRIBE command denied to user 'tab'@'127.0.0.1' for table 'ods.it_tab'", Some(("SELECT_PRIV", Some("ods")))),
            ("SELECT command denied to user 'tabsel'@'127.0.0.1' for table 'ods.rb'", Some(("SELECT_PRIV", Some("ods")))),
            ("Permission denied: user ['tab'@'%'] does not have privilege for [priv predicate: OR, Admin_priv,Select_priv] command on [internal].[ods].[log1].[_ms_seq]", Some(("SELECT_PRIV", Some("ods")))),
            ("Access denied for user 'ms' to database 'other'", Some(("CREATE_PRIV", Some("other")))),
            ("Access denied for user 'ms@127.0.0.1' (using password: YES)", None),
            ("Need auth information.", None),
        ];
        for (text, expected) in table {
            assert_eq!(missing(text).map(|m| (m.right, m.database)), expected, "{text}");
            assert!(is_denied(text), "{text}");
        }
        for text in [
            "Unknown table 'access'",
            "You are not owner of thread 71",
            "",
            "Unknown column 'access denied for'",
            "open failed: Permission denied: user=doris, access=WRITE",
        ] {
            assert!(missing(text).is_none() && !is_denied(text), "{text}");
        }
        let text = "Access denied; you need (at least one of) the (DROP) privilege(s) for this operation";
        let denied = |text: &str, database| refusal(String::new(), FatalCause::Auth, text.to_owned(), "ms", database);
        assert_eq!(denied(text, Some("order")).grant(), Some("GRANT DROP_PRIV ON internal.`order`.* TO 'ms'"));
        assert!(denied(text, None).to_string().contains("the user 'ms' needs DROP_PRIV on each target database"));
        for (kind, object) in
            [("cloud cluster", "COMPUTE GROUP"), ("compute group", "COMPUTE GROUP"), ("storage vault", "STORAGE VAULT")]
        {
            let text = format!("USAGE denied to user ms'@'127.0.0.1' for {kind} 'cdc'");
            assert!(is_denied(&text));
            assert_eq!(denied(&text, None).grant().unwrap(), format!("GRANT USAGE_PRIV ON {object} 'cdc' TO 'ms'"));
        }
    }
}
