//! Parses the TOML syntax, and explains syntax errors that come from input methods and from pasted text.

use std::path::Path;

use crate::config::error::{ConfigError, Problem};
use crate::config::foreign;

/// An error names the line and the column. It never quotes the text, which may contain a password.
pub(super) fn parse(path: &Path, text: &str) -> Result<toml::Table, ConfigError> {
    text.parse().map_err(|e: toml::de::Error| {
        let before = e.span().and_then(|span| text.get(..span.start)).unwrap_or("");
        let line = before.matches('\n').count().saturating_add(1);
        let column = before.rsplit('\n').next().unwrap_or("").chars().count().saturating_add(1);
        let explained = text.lines().nth(line.saturating_sub(1)).and_then(mistake);
        let message = match explained {
            Some((column, mistake)) => format!("line {line}, column {column}: not valid TOML: {mistake}"),
            None if e.message().starts_with("duplicate key") => {
                format!("line {line}, column {column}: not valid TOML: duplicate key; it is also set further up, so keep only one")
            }
            None => {
                let hint = foreign::in_other_format(text).unwrap_or_default();
                format!("line {line}, column {column}: not valid TOML: {}{hint}", e.message())
            }
        };
        ConfigError::new(path, vec![Problem { key: String::new(), message }])
    })
}

/// The column and the description of the first known mistake in a line, outside its strings and its comment.
fn mistake(line: &str) -> Option<(usize, String)> {
    if line.trim_start().starts_with("```") {
        return Some((1, "this line is a Markdown code fence; remove it".to_owned()));
    }
    let mut quote = None;
    let mut is_escaped = false;
    for (column, c) in (1..).zip(line.chars()) {
        match (quote, c) {
            (Some('"'), _) if is_escaped || c == '\\' => is_escaped = !is_escaped,
            (Some(open), _) => quote = (c != open).then_some(open),
            (None, '"' | '\'') => quote = Some(c),
            (None, '#') => return None,
            (None, _) => {
                if let Some((name, fix)) = lookalike(c) {
                    return Some((column, format!("this is {name} (U+{:04X}); {fix}", u32::from(c))));
                }
            }
        }
    }
    None
}

/// The name of a character that looks like TOML syntax or is invisible, and what to do about it.
fn lookalike(c: char) -> Option<(&'static str, String)> {
    let (name, ascii) = match c {
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
            return Some(("an invisible character", "remove it".to_owned()));
        }
        '\u{a0}' | '\u{202f}' => return Some(("a no-break space", "replace it with a normal space".to_owned())),
        '\u{3000}' => return Some(("a full-width space", "replace it with a normal space".to_owned())),
        '\u{2000}'..='\u{200a}' => return Some(("a typographic space", "replace it with a normal space".to_owned())),
        '“' | '”' | '„' | '‘' | '’' => ("a curly quotation mark", '"'),
        '＂' | '＇' | '「' | '」' => ("a full-width quotation mark", '"'),
        '，' | '、' => ("a full-width comma", ','),
        '。' | '．' => ("a full-width period", '.'),
        '＝' => ("a full-width equals sign", '='),
        '＃' => ("a full-width number sign", '#'),
        '［' | '【' => ("a full-width bracket", '['),
        '］' | '】' => ("a full-width bracket", ']'),
        '｛' => ("a full-width brace", '{'),
        '｝' => ("a full-width brace", '}'),
        _ => return None,
    };
    Some((name, format!("replace it with the ASCII character {ascii}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_characters_are_named() {
        for (text, want) in [
            ("a = 1\nb = [\"x，\"，\"y\"]", "line 2, column 10: not valid TOML: this is a full-width comma (U+FF0C)"),
            ("b = [\n  \"x\"，\n  \"y\",\n]", "line 2, column 6: not valid TOML: this is a full-width comma"),
            ("[a]\nb = 1\nb = 2", "line 3, column 1: not valid TOML: duplicate key; it is also set further up"),
            ("name\u{a0}= \"x\"", "column 5: not valid TOML: this is a no-break space (U+00A0)"),
            ("name = \"x\"\n\u{3000}\n", "line 2, column 1: not valid TOML: this is a full-width space"),
            ("password = “hunter2”", "a curly quotation mark (U+201C); replace it with the ASCII character \""),
            ("```toml\nname = \"x\"\n```", "line 1, column 1: not valid TOML: this line is a Markdown code fence"),
            ("name = \"x\"\n```\n", "line 2, column 1: not valid TOML: this line is a Markdown code fence"),
        ] {
            let message = parse(Path::new("a.toml"), text).unwrap_err().to_string();
            assert!(message.contains(want) && !message.contains("hunter2"), "{message}");
        }
    }

    #[test]
    fn strings_and_comments_may_contain_any_character() {
        for line in [r#"a = "x\"，" b"#, "a = '，' b", "a = b # ，"] {
            assert_eq!(mistake(line), None, "{line}");
        }
    }
}
