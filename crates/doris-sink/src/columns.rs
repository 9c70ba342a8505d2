//! Parses the `columns` header of a load.

use crate::table::{APPEND_SEQ, DELETE_SIGN, SEQUENCE_COL, quote_name};

/// Finds a character that is not between backticks.
fn outside(wanted: char) -> impl FnMut(char) -> bool {
    let mut quoted = false;
    move |c| {
        quoted ^= c == '`';
        c == wanted && !quoted
    }
}

/// The names in a header, without backticks. What a column is set to is left out.
fn names(header: &str) -> Vec<String> {
    let one = |part: &str| {
        let name = part.split(outside('=')).next().unwrap_or_default().trim();
        let inner = name.strip_prefix('`').and_then(|name| name.strip_suffix('`'));
        inner.map_or_else(|| name.to_owned(), |inner| inner.replace("``", "`"))
    };
    header.split(outside(',')).map(one).collect()
}

/// The names in a header; `None` where one is set to something, or is not in backticks.
pub(crate) fn plain_names(header: &str) -> Option<Vec<String>> {
    let quoted = |part: &str| part.trim().starts_with('`') && part.split(outside('=')).nth(1).is_none();
    header.split(outside(',')).all(quoted).then(|| names(header))
}

/// The field that a load's sequence numbers come in: Doris wants it named beside `columns`, and refuses it where a table has no
/// sequence column. Loads that name the delete sign are those of upsert targets.
pub(crate) fn sequence_field(header: &str) -> Option<&'static str> {
    let names = names(header);
    let named = |wanted: &str| names.iter().any(|name| name.eq_ignore_ascii_case(wanted));
    if !named(DELETE_SIGN) {
        return None;
    }
    [APPEND_SEQ, SEQUENCE_COL].into_iter().find(|field| named(field))
}

/// The header with the field of sequence numbers by the name that it has now; `None` if it has it.
///
/// It was called as the hidden column is. Doris takes that of loads with whole rows, and not of those with some columns.
pub(crate) fn renamed(header: &str) -> Option<String> {
    (sequence_field(header)? == SEQUENCE_COL)
        .then(|| header.replace(&quote_name(SEQUENCE_COL), &quote_name(APPEND_SEQ)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_of_sequence_numbers_is_named_where_the_table_has_them() {
        for (header, field, now) in [
            ("`id`,`__DORIS_DELETE_SIGN__`,`_ms_seq`", Some("_ms_seq"), None),
            (" id , __doris_delete_sign__ , _ms_seq ", Some("_ms_seq"), None),
            (
                "`id`,`__DORIS_DELETE_SIGN__`,`__DORIS_SEQUENCE_COL__`",
                Some("__DORIS_SEQUENCE_COL__"),
                Some("`id`,`__DORIS_DELETE_SIGN__`,`_ms_seq`"),
            ),
            ("`_ms_seq`,`_ms_op`,`id`", None, None),
            ("`_ms_seq`,`_ms_delete`,`id`", None, None),
            ("`id`,`__DORIS_DELETE_SIGN__`", None, None),
            ("`a,``__DORIS_DELETE_SIGN__``,b`,`_ms_seq`", None, None),
            ("id,x,__DORIS_DELETE_SIGN__=x,_ms_seq", Some("_ms_seq"), None),
            ("", None, None),
        ] {
            assert_eq!(sequence_field(header), field, "{header}");
            assert_eq!(renamed(header).as_deref(), now, "{header}");
        }
    }
}
