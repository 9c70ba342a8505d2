//! Measures, pads, shortens and wraps text by its width in a terminal, where a CJK character takes two columns.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// The number of columns that a text takes.
pub(crate) fn of(text: &str) -> usize {
    text.width()
}

/// The text, followed by spaces up to `columns`.
pub(crate) fn padded(text: &str, columns: usize) -> String {
    format!("{text}{}", " ".repeat(columns.saturating_sub(of(text))))
}

/// Splits off the longest prefix that fits into `columns`.
fn split(text: &str, columns: usize) -> (&str, &str) {
    let mut used = 0usize;
    let end = text.char_indices().find(|(_, c)| {
        used = used.saturating_add(c.width().unwrap_or(0));
        used > columns
    });
    text.split_at(end.map_or(text.len(), |(at, _)| at))
}

/// The text, shortened with `...` if it is wider than `columns`.
pub(crate) fn cut(text: &str, columns: usize) -> String {
    if of(text) <= columns {
        return text.to_owned();
    }
    let dots = columns.min(3);
    format!("{}{}", split(text, columns.saturating_sub(dots)).0, ".".repeat(dots))
}

/// Breaks a text into lines of at most `columns`, at spaces if possible. A command in backticks stays on one line if it
/// fits, so that it can be copied.
pub(crate) fn wrapped(text: &str, columns: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut rest = text;
    let mut in_command = false;
    while !rest.is_empty() {
        // Two columns hold any character, so every line makes progress.
        let (fits, beyond) = split(rest, columns.max(2));
        let mut inside = in_command;
        let outside = fits.char_indices().filter(|(_, c)| {
            inside ^= *c == '`';
            *c == ' ' && !inside
        });
        let space = outside.fold(None, |_, (at, _)| Some(at)).or_else(|| fits.rfind(' '));
        let end = space.filter(|at| *at > 0 && !beyond.is_empty()).unwrap_or(fits.len());
        let (line, after) = if end == 0 { (rest, "") } else { rest.split_at(end) };
        in_command ^= line.matches('`').count() % 2 == 1;
        lines.push(line);
        rest = after.trim_start_matches(' ');
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cjk_characters_take_two_columns() {
        assert_eq!([padded("订单", 6), padded("주문", 6), padded("abc", 2)], ["订单  ", "주문  ", "abc"]);
        assert_eq!([cut("订单订单", 8), cut("订单订单", 6), cut("abcd", 2)], ["订单订单", "订...", ".."]);
        assert_eq!(wrapped("订单订单订", 5), ["订单", "订单", "订"]);
    }

    #[test]
    fn a_command_is_broken_only_if_it_is_wider_than_a_line() {
        assert_eq!(wrapped("Then run `do a b` now.", 14), ["Then run", "`do a b` now."]);
        assert_eq!(wrapped("Run `do a b c` now", 8), ["Run", "`do a b", "c` now"]);
    }
}
