//! Keeps millstream's log lines short. Every process that a test starts is checked.

/// A message should have about 200 characters. The rest is an allowance for the errors that some of them quote.
const LONGEST: usize = 300;

/// The message of a line in either log format. The final error of a process is no log line, and may be longer.
fn message(line: &str) -> Option<String> {
    if let Ok(json) = serde_json::from_str::<serde_json::Value>(line) {
        let is_checked = json["fields"]["exit_code"].is_null() && json["level"] != "DEBUG" && json["level"] != "TRACE";
        return json["fields"]["message"].as_str().filter(|_| is_checked).map(str::to_owned);
    }

    let (_time, rest) = line.split_once(' ')?;
    let (level, rest) = rest.trim_start().split_once(' ')?;
    let is_name = |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    let is_field = |word: &str| word.split_once('=').is_some_and(|(name, _)| is_name(name));
    let words = Vec::from_iter(rest.split(' ').take_while(|word| !is_field(word)));
    ["INFO", "WARN", "ERROR"].contains(&level).then(|| words.join(" "))
}

/// The length of a message without what depends on the user's setup: quoted statements, commands, names and numbers.
fn own_length(message: &str) -> usize {
    let message = message.replace("\\\"", "");
    let outside_quotes = String::from_iter(message.split('"').step_by(2));
    let outside_commands = String::from_iter(outside_quotes.split('`').step_by(2));

    let is_own = |word: &&str| !word.trim_end_matches('.').contains(|c: char| c.is_ascii_digit() || "._/".contains(c));
    outside_commands.split_whitespace().filter(is_own).map(|word| word.chars().count() + 1).sum()
}

/// The first line of a log whose message is too long.
pub(crate) fn too_long(log: &str) -> Option<&str> {
    let mut long_lines = log.lines().filter(|line| line.len() > LONGEST);
    long_lines.find(|line| message(line).is_some_and(|message| own_length(&message) > LONGEST))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_text_of_a_log_line_counts() {
        let long = "many words ".repeat(30);
        let names = "shop.orders, ".repeat(30);
        for (line, is_too_long) in [
            (format!("2027-01-01T00:00:00Z  WARN {long}table=t"), true),
            (format!(r#"{{"level":"WARN","fields":{{"message":"{long}"}}}}"#), true),
            (format!("2027-01-01T00:00:00Z  WARN failed reason={long}"), false),
            (format!("2027-01-01T00:00:00Z  INFO change \"{long}\" of {names}"), false),
            (format!("2027-01-01T00:00:00Z DEBUG {long}"), false),
            (format!("error: {long}"), false),
            (format!(r#"{{"level":"ERROR","fields":{{"message":"{long}","exit_code":3}}}}"#), false),
        ] {
            assert_eq!(too_long(&line).is_some(), is_too_long, "{line}");
        }
    }
}
