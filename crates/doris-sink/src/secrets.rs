//! Removes credentials from texts that come from Doris. An FE that forwards a request quotes them in its errors.
//!
//! Every HTTP reply passes through here before it is parsed, and every error of the SQL port before it becomes a
//! [`SinkError`](crate::SinkError).

use std::sync::{PoisonError, RwLock};

use core::fmt;

use base64::Engine as _;
use bytes::Bytes;
use serde_json::Value;

use crate::classify::is_keyword;
use crate::error::Source;

const HIDDEN: &str = "***";
/// A password of at least this length is also hidden inside a longer word.
const DISTINCT: usize = 8;
/// Reply fields that hold addresses and numbers. They are not redacted.
const DATA: [&str; 5] = ["ip", "host", "http_port", "TxnId", "code"];

/// The credentials to redact from messages.
pub(crate) struct Secrets {
    /// Texts to hide, each with whether it counts only as a whole word.
    texts: RwLock<Vec<(String, bool)>>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secrets").finish_non_exhaustive()
    }
}

impl Secrets {
    pub(crate) fn new(user: &str, password: &str) -> Self {
        let secrets = Self { texts: RwLock::default() };
        secrets.learn(user, password);
        secrets
    }

    /// Adds a password to redact. The last few passwords are still redacted, because replies to requests that used them
    /// may yet arrive.
    pub(crate) fn learn(&self, user: &str, password: &str) {
        const KEPT: usize = 12;
        let pair = format!("{user}:{password}");
        let basic = base64::engine::general_purpose::STANDARD_NO_PAD.encode(&pair);
        let mut texts = if password.is_empty() { Vec::new() } else { vec![(basic, false), (pair, false)] };
        // Do not redact a password that is also an ordinary word in Doris' replies. That would break their
        // classification, and the context would reveal the password.
        if password.len() > 3 && password != user && !is_keyword(password) {
            texts.push((password.to_owned(), password.len() < DISTINCT));
        }
        let mut known = self.texts.write().unwrap_or_else(PoisonError::into_inner);
        known.retain(|text| !texts.contains(text));
        known.splice(..0, texts);
        known.truncate(KEPT);
    }

    /// Redacts the password from `text`, whether plain or escaped, and also the credentials in any URL.
    pub(crate) fn hide(&self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        let mut rest = text;
        let texts = self.texts.read().unwrap_or_else(PoisonError::into_inner);
        while let Some(first) = rest.chars().next() {
            let behind = texts.iter().find_map(|(secret, is_word)| {
                let behind = strip_spelled(rest, secret)?;
                let is_joined = out.ends_with(char::is_alphanumeric) || behind.starts_with(char::is_alphanumeric);
                let is_txn_id = out.ends_with('[') && secret.bytes().all(|b| b.is_ascii_digit());
                (!(*is_word && is_joined || is_txn_id)).then_some(behind)
            });
            match behind {
                Some(_) => out.push_str(HIDDEN),
                None => out.push(first),
            }
            rest = behind.or_else(|| rest.get(first.len_utf8()..)).unwrap_or_default();
        }
        without_userinfo(&out)
    }

    /// Redacts the body of an HTTP reply. The result is valid UTF-8, and JSON keeps its structure.
    pub(crate) fn hide_in_body(&self, body: &[u8]) -> Bytes {
        let text = String::from_utf8_lossy(body);
        match serde_json::from_str(&text) {
            Ok(mut json @ Value::Object(_)) => {
                self.hide_in_json(&mut json);
                json.to_string().into()
            }
            _ => self.hide(&text).into(),
        }
    }

    /// Redacts an error of the SQL port. It keeps its type if there is nothing to redact.
    pub(crate) fn hide_in_error(&self, error: millstream_wire::Error) -> Source {
        let text = error.to_string();
        let hidden = self.hide(&text);
        if hidden == text { Box::new(error) } else { hidden.into() }
    }

    fn hide_in_json(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.hide(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_in_json(item)),
            Value::Object(members) => {
                let texts = members.iter_mut().filter(|(name, _)| !DATA.contains(&name.as_str()));
                texts.for_each(|(_, member)| self.hide_in_json(member));
            }
            _ => {}
        }
    }
}

/// The rest of `text` if it begins with `secret`. Each character may be plain, or escaped as in a URL, JSON or HTML.
fn strip_spelled<'t>(text: &'t str, secret: &str) -> Option<&'t str> {
    // A `%` or `\` may be a literal character or start an escape sequence, so try both interpretations.
    let mut rests = spellings(text, secret.chars().next()?);
    for c in secret.chars().skip(1) {
        if rests.is_empty() {
            break;
        }
        rests = rests.into_iter().flat_map(|rest| spellings(rest, c)).collect();
        rests.sort_unstable_by_key(|rest| rest.len());
        rests.dedup_by_key(|rest| rest.len());
    }
    rests.into_iter().min_by_key(|rest| rest.len())
}

/// Strips each possible encoding of `c` from the start of `text`, and returns the remainders.
fn spellings(text: &str, c: char) -> Vec<&str> {
    let mut rests = Vec::from_iter(text.strip_prefix(c));
    if !text.starts_with(['%', '\\', '&', '+']) {
        return rests;
    }
    let percent = |sign: &str| c.encode_utf8(&mut [0; 4]).bytes().map(|b| format!("{sign}{b:02x}")).collect::<String>();
    let unicode = c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect();
    let named = [(' ', "+"), ('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;")];
    let named = named.iter().filter(|(of, _)| *of == c).map(|(_, name)| (*name).to_owned());
    let code = u32::from(c);
    let escapes =
        [percent("%"), percent("%25"), unicode, format!("\\{c}"), format!("&#{code};"), format!("&#x{code:x};")];
    for escape in escapes.into_iter().chain(named) {
        let parts = text.split_at_checked(escape.len());
        rests.extend(parts.filter(|(head, _)| head.eq_ignore_ascii_case(&escape)).map(|(_, rest)| rest));
    }
    rests
}

/// `text` with `***@` in place of the credentials of each URL, whoever they belong to.
fn without_userinfo(text: &str) -> String {
    let hide = |part: &str| {
        let authority = part.split(|c: char| c.is_whitespace() || matches!(c, '/' | '"')).next().unwrap_or_default();
        let host = authority.rfind('@').and_then(|at| part.get(at..));
        host.map_or_else(|| part.to_owned(), |host| format!("{HIDDEN}{host}"))
    };
    let mut parts = text.split("://");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |all, part| format!("{all}://{}", hide(part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_the_password_is_hidden() {
        let secrets = Secrets::new("ms", "p@s%s/é &\"x");
        for spelled in [
            "p@s%s/é &\"x",
            "p%40s%25s%2F%C3%A9%20%26%22x",
            "p%40s%25s%2f%c3%a9+&%22x",
            "p%2540s%2525s%252F%25C3%25A9%2520%2526%2522x",
            "p@s%s\\/\\u00e9 &\\\"x",
            "p&#64;s%s/é &amp;&quot;x",
            "bXM6cEBzJXMvw6kgJiJ4",
        ] {
            assert_eq!(secrets.hide(&format!("a{spelled}b, {spelled}")), "a***b, ***", "{spelled}");
        }
        assert_eq!(secrets.hide("GET \"http://ms:p@s%s/é &\"x@:0/api\""), "GET \"http://***@:0/api\"");
        assert_eq!(secrets.hide("http://other:pw@fe/a@b http://fe/a@b"), "http://***@fe/a@b http://fe/a@b");
    }

    #[test]
    fn a_weak_password_does_not_change_what_a_reply_means() {
        for (password, text) in [
            ("visible", "already visible"),
            ("123456", "relate to txn [123456]"),
            ("1", "tablet 1"),
            ("roll", "rolled back"),
        ] {
            let secrets = Secrets::new("ms", password);
            assert_eq!(secrets.hide(&format!("{text} for ms:{password}")), format!("{text} for ***"));
        }
        let body = Secrets::new("ms", "123456").hide_in_body(b"{\"TxnId\":123456,\"msg\":\"123456 \xe8\"}");
        let json: Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(json, serde_json::json!({"TxnId": 123_456, "msg": "*** \u{fffd}"}));
    }
}
