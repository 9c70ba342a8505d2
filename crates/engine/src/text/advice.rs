//! Inserts the path of the configuration file into advice.
//!
//! Messages are written and stored with the placeholder `-c FILE`, because the path can differ between the process that
//! stores a message and the one that prints it. The path is inserted only when a message is printed.

use std::borrow::Cow;
use std::path::Path;

use crate::text::one_line;

/// The prefix of every command that a message suggests.
const COMMAND: &str = "`millstream ";

/// The path as one word for a shell. `None` if it cannot be printed unchanged.
pub(crate) fn shell_word(path: &Path) -> Option<String> {
    let text = path.to_str().filter(|text| !text.is_empty() && one_line(text) == *text)?;
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "_-./+:@,%".contains(c));
    Some(if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) })
}

/// Quotes a table name for use as a shell argument in a suggested command.
pub(crate) fn argument(name: impl core::fmt::Display) -> String {
    // Messages enclose commands in backticks, so a name must not contain one.
    let word = shell_word(Path::new(&name.to_string())).filter(|word| !word.contains('`'));
    let end_of_options = if name.to_string().starts_with('-') { "-- " } else { "" };
    word.map_or_else(|| "DB.TABLE".to_owned(), |word| format!("{end_of_options}{word}"))
}

/// Replaces the placeholder with `file` where it follows the name and flags of a suggested command. Any other `-c FILE`
/// may be part of a name or a quoted statement, and is not changed.
pub(crate) fn with_file<'t>(text: &'t str, file: Option<&str>) -> Cow<'t, str> {
    let Some(file) = file.filter(|_| text.contains(COMMAND)) else { return Cow::Borrowed(text) };
    let mut parts = text.split(COMMAND);
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        out.push_str(COMMAND);
        match part.split_once(" -c FILE") {
            Some((command, rest)) if is_command(command) && rest.starts_with([' ', '`']) => {
                out.extend([command, " -c ", file, rest]);
            }
            _ => out.push_str(part),
        }
    }
    Cow::Owned(out)
}

fn is_command(words: &str) -> bool {
    words.bytes().all(|b| b.is_ascii_lowercase() || b == b' ' || b == b'-')
}

/// Adds the fix to a message that names a target with Flink CDC's usual replace symbol.
pub(crate) fn with_route_hint(message: String) -> String {
    if !message.contains("<>") {
        return message;
    }
    format!("{message}. In a route's \"to\", write {{table}} instead of Flink CDC's replace symbol <>")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_placeholder_of_an_advised_command_is_replaced() {
        let advice = "Run `millstream resync -c FILE d.t`, then `millstream state move -c FILE`.";
        assert_eq!(
            with_file(advice, Some("a.toml")),
            "Run `millstream resync -c a.toml d.t`, then `millstream state move -c a.toml`."
        );
        assert_eq!(with_file(advice, None), advice);
        for other in [
            "table d.x -c FILE is refused",
            "stopped at \"ALTER TABLE t COMMENT 'millstream resync -c FILE x'\"",
            "see `millstream status` about d.x -c FILE now",
            "`millstream resync -c FILES`",
        ] {
            assert_eq!(with_file(other, Some("a.toml")), other);
        }
    }

    #[test]
    fn a_path_is_one_word_for_the_shell() {
        for (path, want) in [
            ("/etc/订单/a-1.toml", Some("/etc/订单/a-1.toml")),
            ("my shop.toml", Some("'my shop.toml'")),
            ("it's $HOME", Some(r"'it'\''s $HOME'")),
            ("~x", Some("'~x'")),
            ("a\nb", None),
        ] {
            assert_eq!(shell_word(Path::new(path)).as_deref(), want, "{path}");
        }
    }
}
