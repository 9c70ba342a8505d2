//! Selects tables by the names and patterns on a command line. Patterns and `!` work as in `source.tables`.

use crate::config::{NameCase, Pattern};

/// How a table was selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Selected {
    No,
    /// Selected by a wildcard pattern. If the command is not applicable to such a table, the table is skipped.
    ByPattern,
    ByName,
}

/// Returns how each of `tables` is selected, and the arguments that match none of them. A table has `N` names, each as
/// `db.table`. An argument that is the name of a table is never treated as a pattern.
pub(crate) fn select<'a, const N: usize>(
    arguments: &'a [String],
    tables: &[[&str; N]],
    case: NameCase,
) -> (Vec<Selected>, Vec<&'a str>) {
    let matching = |is: &dyn Fn(&str) -> bool| -> Vec<usize> {
        tables.iter().enumerate().filter(|(_, names)| names.iter().any(|name| is(name))).map(|(i, _)| i).collect()
    };
    let named = |text: &str| matching(&|name| case.same(text, name));
    let by_pattern = |text: &str| match Pattern::parse(text) {
        Ok(pattern) if !pattern.is_exact() => matching(&|name| pattern.matches_name(name, case)),
        _ => named(text),
    };
    let mut selected = vec![Selected::No; tables.len()];
    let mut excluded = Vec::new();
    let mut unmatched = Vec::new();
    for argument in arguments {
        let (found, how) = match (named(argument), argument.strip_prefix('!')) {
            (found, _) if !found.is_empty() => (found, Selected::ByName),
            (_, Some(exclusion)) => (by_pattern(exclusion), Selected::No),
            (_, None) => (by_pattern(argument), Selected::ByPattern),
        };
        unmatched.extend(found.is_empty().then_some(argument.as_str()));
        for i in found {
            excluded.extend((how == Selected::No).then_some(i));
            selected.get_mut(i).into_iter().for_each(|so_far| *so_far = how.max(*so_far));
        }
    }
    for i in excluded {
        selected.get_mut(i).into_iter().for_each(|so_far| *so_far = Selected::No);
    }
    (selected, unmatched)
}

#[cfg(test)]
mod tests {
    use super::Selected::{ByName, ByPattern, No};
    use super::*;

    #[test]
    fn names_patterns_and_exclusions() {
        let tables = [["shop.a"], ["shop.a*"], ["shop.b"], ["x.y.z"]];
        for (arguments, want, unmatched) in [
            (&["shop.*", "shop.b"][..], [ByPattern, ByPattern, ByName, No], &[][..]),
            (&["shop.a*"], [No, ByName, No, No], &[]),
            (&["!shop.?", "*.*"], [No, ByPattern, No, ByPattern], &[]),
            (&["x.y.?", "shop.b", "!shop.b"], [No, No, No, ByPattern], &[]),
            (&["Shop.*", "a", "!shop.c", "shop.a"], [ByName, No, No, No], &["Shop.*", "a", "!shop.c"]),
            (&["!shop.a"], [No; 4], &[]),
        ] {
            let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
            assert_eq!(select(&arguments, &tables, NameCase::Sensitive), (want.to_vec(), unmatched.to_vec()));
        }
        assert_eq!(select(&["SHOP.?".to_owned()], &tables, NameCase::Insensitive).0, [ByPattern, No, ByPattern, No]);
    }
}
