//! Removes row data from Doris' messages about rejected rows.
//!
//! These messages quote values in many formats, so only the column name and a recognized reason are kept from the part
//! that describes a row.

/// Lower-case phrases that start the description of a row in a message.
const QUOTES: [&str; 10] = [
    "reason: column",
    "first error:",
    "first_error_msg",
    "src line",
    "src value",
    "tuple=",
    "input str",
    "key:[",
    "key=[",
    "column_name[",
];

/// Lower-case phrases from Doris, each with the reason to report.
const REASONS: [(&str, &str); 10] = [
    ("no partition", "the table has no partition for it"),
    ("too long", "a value is longer than its column"),
    ("null", "a NOT NULL column received NULL"),
    ("decimal", "a number does not fit its DECIMAL column"),
    ("partial update", "it is a partial update of a key that is not in the table"),
    ("strict mode", "a value does not fit its column's type"),
    ("column number", "its number of values does not match the columns of the load"),
    ("utf8", "it is not valid UTF-8"),
    ("utf-8", "it is not valid UTF-8"),
    ("json", "its JSON is invalid"),
];

/// The part of a message in front of the first row that it quotes.
pub(crate) fn before_rows(message: &str) -> &str {
    let lower = message.to_ascii_lowercase();
    let at = QUOTES.iter().filter_map(|words| lower.find(words)).min().unwrap_or(message.len());
    message.get(..at).unwrap_or_default()
}

/// Redacts a load's error `message` and its error log `page`, keeping only the column and the reason for a row.
pub(crate) fn without_rows(message: &str, page: &str) -> String {
    let (head, quoted) = message.split_at_checked(before_rows(message).len()).unwrap_or_default();
    let Some(row) = [page, quoted].into_iter().find(|text| !text.is_empty()) else { return message.to_owned() };
    // Row data follows these phrases.
    let own = ["src line", "Src line", "src value", "tuple=", "input str", "value=", "key:[", "key=["];
    let own = own.iter().fold(row, |text, words| text.split(words).next().unwrap_or_default());
    let named = |(open, close): (&str, char)| Some(own.split_once(open)?.1.split_once(close)?.0);
    let column =
        [("column_name[", ']'), ("column(", ')'), ("column=", ','), ("column `", '`')].into_iter().find_map(named);
    let lower = own.replace(column.unwrap_or_default(), "").to_ascii_lowercase();
    let reason = REASONS.iter().find(|(words, _)| lower.contains(words)).map(|(_, reason)| format!(": {reason}"));
    format!(
        "{}; a row was rejected{}{} (set log_values = true to see the row)",
        head.trim_end_matches(". Row with ").trim_end_matches([' ', '(', ',', ';']),
        column.map(|name| format!(" because of column `{name}`")).unwrap_or_default(),
        reason.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_data_is_redacted_in_every_message_format() {
        for (reason, want) in [
            (
                "column(n) value is incorrect while strict mode is true, src value is SECRET. src line [SECRET]",
                "`n`: a value does not fit",
            ),
            (
                "column_name[nullable], the length of input is too long than schema. first 32 bytes of input str: [SECRET]",
                "`nullable`: a value is longer",
            ),
            ("column_name[p], decimal value is not valid for definition, value=SECRET", "`p`: a number"),
            ("no partition for this tuple. tuple= SECRET column(SECRET)", "rejected: the table has no partition"),
            ("SECRET is something new", "a row was rejected ("),
        ] {
            for text in [
                without_rows("too many filtered rows", reason),
                without_rows(&format!("too many filtered rows (first error: {reason})"), ""),
            ] {
                assert!(
                    text.starts_with("too many filtered rows; ") && text.contains(want) && !text.contains("SECRET"),
                    "{text}"
                );
            }
        }
        let missing =
            without_rows("[E-7003]Can't append new rows in partial update. Row with key=[SECRET] is not in table.", "");
        assert!(missing.starts_with("[E-7003]Can't append") && !missing.contains("SECRET"), "{missing}");
        assert_eq!(without_rows("unknown table", ""), "unknown table");
    }
}
