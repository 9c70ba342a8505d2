//! Recognizes the helper tables of gh-ost, pt-online-schema-change and Alibaba DMS by their names.

/// The role of a helper table in a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The shadow table that will replace the original.
    Copy,
    /// The old table or the migration's changelog.
    Other,
}

/// Returns the original table for the name of a helper table.
pub(crate) fn belongs_to(table: &str) -> Option<(&str, Role)> {
    dms_helper(table).or_else(|| suffixed_helper(table))
}

/// The table that a shadow table with this name would replace.
pub(crate) fn original_of(table: &str) -> Option<&str> {
    belongs_to(table).filter(|(_, role)| *role == Role::Copy).map(|(original, _)| original)
}

/// Parses a name of Alibaba DMS, such as `tp_1234567_ogt_orders`.
pub(crate) fn dms_helper(table: &str) -> Option<(&str, Role)> {
    let (id, rest) = table.strip_prefix("tp_")?.split_once('_')?;
    let (kind, name) = rest.split_once('_')?;
    let role = match kind {
        "ogt" => Role::Copy,
        "ogl" | "del" => Role::Other,
        _ => return None,
    };

    let is_number = !id.is_empty() && id.bytes().all(|b| b.is_ascii_digit());
    (is_number && !name.is_empty()).then_some((name, role))
}

/// Parses a name such as `_orders_gho`, `__orders_new` or `_orders_20240131120000_del`.
fn suffixed_helper(table: &str) -> Option<(&str, Role)> {
    let name = table.trim_start_matches('_');
    if name.len() == table.len() {
        return None;
    }
    let (name, end) = name.rsplit_once('_')?;
    let role = match end {
        "gho" | "new" => Role::Copy,
        "ghc" | "ghk" | "del" | "old" => Role::Other,
        _ => return None,
    };
    let stamped =
        name.rsplit_once('_').filter(|(_, stamp)| stamp.len() == 14 && stamp.bytes().all(|b| b.is_ascii_digit()));
    let name = stamped.map_or(name, |(name, _)| name);
    (!name.is_empty()).then_some((name, role))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn migration_helper_tables_are_recognized_by_name() {
        for (table, want) in [
            ("_orders_gho", Some(("orders", Role::Copy))),
            ("__orders_new", Some(("orders", Role::Copy))),
            ("_orders_20240131120000_del", Some(("orders", Role::Other))),
            ("_a_b_old", Some(("a_b", Role::Other))),
            ("tp_1234567_ogt_order_items", Some(("order_items", Role::Copy))),
            ("tp_1234567_ogl_orders", Some(("orders", Role::Other))),
            ("tp_1234567_del__orders_new", Some(("_orders_new", Role::Other))),
            ("tp_user_del_orders", None),
            ("tp__del_orders", None),
            ("tp_1_old_orders", None),
            ("tp_1_ogt_", None),
            ("orders_new", None),
            ("_new", None),
            ("_orders", None),
        ] {
            assert_eq!(belongs_to(table), want, "{table}");
        }
    }
}
