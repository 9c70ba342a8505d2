//! Normalizes answers for comparison, removing numbers, times and details that clients cannot see.

use serde_json::Value;

/// Masks the parts that vary between clusters: times, and numbers of more than one digit.
pub(crate) fn normal(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    let mut inside = false;
    while let Some(c) = rest.chars().next() {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        if let Some(after) = time(rest).filter(|_| !inside) {
            out.push_str("TIME");
            rest = after;
            continue;
        }
        let (word, after) = rest.split_at(digits.max(c.len_utf8()));
        let ends = !after.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        out.push_str(if digits > 1 && !inside && ends { "N" } else { word });
        inside = word.ends_with(|c: char| c.is_alphanumeric() || c == '_');
        rest = after;
    }
    out
}

/// Strips a leading timestamp such as `2026-12-23 00:01:47`, with an optional fraction.
fn time(text: &str) -> Option<&str> {
    let shape = b"20dd-dd-dd dd:dd:dd";
    let bytes = text.as_bytes().get(..shape.len())?;
    let fits = |(b, s): (&u8, &u8)| if *s == b'd' { b.is_ascii_digit() } else { b == s };
    let after = text.get(shape.len()..).filter(|_| bytes.iter().zip(shape).all(fits))?;
    let parts = after.strip_prefix('.').map(|parts| parts.trim_start_matches(|c: char| c.is_ascii_digit()));
    Some(parts.unwrap_or(after))
}

/// Escapes control characters, as the client library does.
pub(crate) fn shown(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        if c.is_control() { out.extend(c.escape_default()) } else { out.push(c) }
    }
    out
}

/// The compared parts of an HTTP response: status, `Location` and body. Of a load's reply, only the outcome fields
/// count.
pub(crate) fn http(status: &str, location: &str, body: &str) -> String {
    let body = match serde_json::from_str::<Value>(body) {
        Ok(reply) if reply.get("Status").is_some() => {
            let members = ["Status", "ExistingJobStatus", "Message", "NumberTotalRows", "NumberLoadedRows"];
            members.map(|name| format!("{name}: {}", reply[name])).join(", ")
        }
        Ok(_) => compact(body),
        Err(_) => body.trim_end().to_owned(),
    };
    normal(&format!("{status} {location} {body}"))
}

/// Removes whitespace from JSON, keeping the field order.
fn compact(json: &str) -> String {
    let (mut out, mut quoted, mut escaped) = (String::new(), false, false);
    for c in json.chars() {
        if quoted || !c.is_whitespace() {
            out.push(c);
        }
        quoted ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
    }
    out
}

#[test]
fn normalization_masks_times_and_numbers() {
    for (text, want) in [
        (
            "txn [103] of t12, 7 at 2026-12-23 00:01:47.123456 on 127.0.0.1:20040",
            "txn [N] of t12, 7 at TIME on N.0.0.1:N",
        ),
        ("a_5c0e6b ms1_22 22x", "a_5c0e6b ms1_22 22x"),
        ("é12 12é 12", "é12 12é N"),
    ] {
        assert_eq!(normal(text), want);
    }
    assert_eq!(compact("{ \"a b\" : [ \"\\\" \" ] }"), "{\"a b\":[\"\\\" \"]}");
}
