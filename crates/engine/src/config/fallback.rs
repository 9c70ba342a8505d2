//! Names *fallback histories*: the targets of tables without a key whose settings rule out a mirror.
//!
//! A query for the current rows must not find such a history, so its name is that of its route with a suffix.

use sha2::{Digest as _, Sha256};

use crate::name::QualifiedName;

/// Doris' limit for a table name.
pub(crate) const NAME_BYTES: usize = 64;
pub(crate) const SUFFIX: &str = "_ms_history";

/// The name of the fallback history for a route to `table`. States store it, so it must not change.
pub(crate) fn name(table: &str) -> String {
    with_suffix(table, SUFFIX)
}

/// Appends `suffix` to a name, which is shortened if necessary.
pub(crate) fn with_suffix(table: &str, suffix: &str) -> String {
    let name = format!("{table}{suffix}");
    if name.len() <= NAME_BYTES {
        return name;
    }

    // Two long names may be equal after truncation.
    let hash = Sha256::digest(table).first_chunk().copied().map_or(0, u32::from_be_bytes);
    let suffix = format!("_{hash:08x}{suffix}");
    let stem = table.get(..table.floor_char_boundary(NAME_BYTES.saturating_sub(suffix.len()))).unwrap_or_default();
    format!("{stem}{suffix}")
}

/// Whether the Doris table `sink` is the fallback history for a route to `routed`.
pub(crate) fn is_fallback(routed: &QualifiedName, sink: &QualifiedName) -> bool {
    routed.database == sink.database && sink.table.ends_with(SUFFIX) && name(&routed.table) == *sink.table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_fit_into_doris_and_stay_different() {
        assert_eq!(name("visits"), "visits_ms_history");
        assert_eq!(name(&"a".repeat(64)), format!("{}_ffe054fe_ms_history", "a".repeat(44)));

        let [one, other] = ["1", "2"].map(|end| name(&("订".repeat(20) + end)));
        assert!(one != other && one.len() <= NAME_BYTES, "{one}");
    }
}
