//! Suggests wildcard patterns for the regular expressions that other tools use to select tables.

/// Longer texts get no suggestion.
const LIMIT: usize = 500;

/// Wildcard patterns that approximate the regular expression `text`; `None` if it uses uncommon syntax.
pub(super) fn as_patterns(text: &str) -> Option<Vec<String>> {
    if text.len() > LIMIT {
        return None;
    }
    text.split(',').flat_map(alternatives).map(|one| as_pattern(&one)).collect()
}

/// Expands `a(b|c)` or `ab|ac` to `ab` and `ac`.
fn alternatives(text: &str) -> Vec<String> {
    let group = text.split_once('(').and_then(|(head, rest)| Some((head, rest.split_once(')')?)));
    let (head, (inner, tail)) = group.unwrap_or(("", (text, "")));
    inner.split('|').map(|choice| format!("{head}{choice}{tail}")).collect()
}

fn as_pattern(text: &str) -> Option<String> {
    let text = text.trim().trim_start_matches('^').trim_end_matches('$');
    // Debezium escapes the dot between database and table. Flink CDC instead escapes the dots that are wildcards.
    let (database, table) = match text.split_once("\\.") {
        Some((database, table)) if !table.starts_with(['*', '+']) => (database.to_owned(), table.to_owned()),
        _ => {
            text.replace("\\.*", "*").replace("\\.+", "*").split_once('.').map(|(d, t)| (d.to_owned(), t.to_owned()))?
        }
    };
    Some(format!("{}.{}", as_name(database)?, as_name(table)?))
}

fn as_name(mut name: String) -> Option<String> {
    for class in ["[0-9]", "[a-z]", "\\d", "\\w", "."] {
        name = name.replace(&format!("{class}*"), "*").replace(&format!("{class}+"), "*").replace(class, "?");
    }
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || "_-$*?".contains(c));
    (is_plain && !name.is_empty()).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Pattern;

    #[test]
    fn common_regexes_are_translated_to_wildcards() {
        for (text, want) in [
            (r"shop\..*", "shop.*"),
            (r"shop.\.*", "shop.*"),
            (r"shop..*", "shop.*"),
            (r".*\..*", "*.*"),
            (r"^shop\.order_[0-9]+$", "shop.order_*"),
            (r"shop_\d.(a|b), crm.users", "shop_?.a shop_?.b crm.users"),
            (r"shop.a{2}", ""),
        ] {
            assert_eq!(as_patterns(text).unwrap_or_default().join(" "), want, "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn every_suggestion_is_a_valid_pattern(text in r"[aé.*+\\d(|),^$]{0,12}") {
            for pattern in as_patterns(&text).unwrap_or_default() {
                assert_eq!(Pattern::parse(&pattern).unwrap().doubt(), None);
            }
        }
    }
}
