//! Parses the `columns` header of a load.

use crate::table::{APPEND_SEQ, DELETE_SIGN, SEQUENCE_COL, quote_name};

const IS_NULL: &str = "=NULL";

/// Finds a character that is not between backticks.
fn outside(wanted: char) -> impl FnMut(char) -> bool {
    let mut quoted = false;
    move |c| {
        quoted ^= c == '`';
        c == wanted && !quoted
    }
}

/// The column names in a header, without backticks and without any `= expression`.
fn names(header: &str) -> Vec<String> {
    let one = |part: &str| {
        let name = part.split(outside('=')).next().unwrap_or_default().trim();
        let inner = name.strip_prefix('`').and_then(|name| name.strip_suffix('`'));
        inner.map_or_else(|| name.to_owned(), |inner| inner.replace("``", "`"))
    };
    header.split(outside(',')).map(one).collect()
}

/// The column names in a header. `None` if one has an `= expression` or is not in backticks.
pub(crate) fn plain_names(header: &str) -> Option<Vec<String>> {
    let quoted = |part: &str| part.trim().starts_with('`') && part.split(outside('=')).nth(1).is_none();
    header.split(outside(',')).all(quoted).then(|| names(header))
}

/// Extends a header so that the load sets these columns to NULL instead of their defaults.
#[must_use]
pub fn with_nulls(header: String, names: &[String]) -> String {
    names.iter().fold(header, |header, name| format!("{header},{}{IS_NULL}", quote_name(name)))
}

/// Rewrites each name of a header that has only names in backticks, and those of [`with_nulls`].
pub(crate) fn respelled(header: &str, spell: impl Fn(&str) -> String) -> Option<String> {
    let one = |part: &str| {
        let (name, value) = part.strip_suffix(IS_NULL).map_or((part, ""), |name| (name, IS_NULL));
        Some(spell(plain_names(name)?.first()?) + value)
    };
    Some(header.split(outside(',')).map(one).collect::<Option<Vec<_>>>()?.join(","))
}

/// The name of a load's sequence field. Doris needs it in a separate header, which it rejects for a table without a
/// sequence column. Only upsert targets have one, and their loads are recognized by the delete sign.
pub(crate) fn sequence_field(header: &str) -> Option<&'static str> {
    let names = names(header);
    let named = |wanted: &str| names.iter().any(|name| name.eq_ignore_ascii_case(wanted));
    if !named(DELETE_SIGN) {
        return None;
    }
    [APPEND_SEQ, SEQUENCE_COL].into_iter().find(|field| named(field))
}

/// Renames a sequence field that has the name of the hidden column. Returns `None` if the header has no such field.
///
/// Doris accepts that name for full rows, but not in partial updates.
pub(crate) fn renamed(header: &str) -> Option<String> {
    (sequence_field(header)? == SEQUENCE_COL)
        .then(|| header.replace(&quote_name(SEQUENCE_COL), &quote_name(APPEND_SEQ)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_that_is_set_to_null_is_respelled_too() {
        let header = with_nulls("`a`".to_owned(), &["b=NULL".to_owned()]);
        assert_eq!(header, "`a`,`b=NULL`=NULL");
        assert_eq!(respelled(&header, |name| format!("<{name}>")).unwrap(), "<a>,<b=NULL>=NULL");
    }

    #[test]
    fn only_upsert_loads_have_a_sequence_field() {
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
