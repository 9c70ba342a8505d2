//! Finds the columns that have kept their name but lost their values, because they were dropped and added again in Doris.
//!
//! Doris 4 tells the IDs of columns. In earlier versions, only their order shows it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::{DorisClient, SinkError};

use crate::checkpoint::versions::SeenColumn;
use crate::name::QualifiedName;

/// Reads the `wanted` columns. `None` if one is missing, which the check of the names reports.
pub(super) async fn read(
    client: &DorisClient,
    table: &QualifiedName,
    wanted: BTreeSet<&String>,
    limit: Duration,
) -> Result<Option<Vec<SeenColumn>>, SinkError> {
    if wanted.is_empty() {
        return Ok(None);
    }

    let found = client.catalog().column_ids(&table.database, &table.table, limit).await?;
    let mut columns = Vec::from_iter(found.into_iter().map(|column| (column.name.to_lowercase(), column.id)));
    columns.retain(|(name, _)| wanted.contains(name));
    Ok((columns.len() == wanted.len()).then_some(columns))
}

/// Compares the columns that are in both lists.
pub(super) fn is_replaced(before: &[SeenColumn], now: &[SeenColumn]) -> bool {
    let earlier = BTreeMap::from_iter(before.iter().enumerate().map(|(at, (name, id))| (name, (at, *id))));
    let pairs = Vec::from_iter(now.iter().filter_map(|(name, id)| Some((*earlier.get(name)?, *id))));
    if pairs.iter().all(|((_, before), now)| before.is_some() && now.is_some()) {
        pairs.iter().any(|((_, before), now)| before != now)
    } else {
        !pairs.is_sorted_by_key(|((at, _), _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `name` or `name:id`, separated by spaces.
    fn columns(text: &str) -> Vec<SeenColumn> {
        let column = |text: &str| match text.split_once(':') {
            Some((name, id)) => (name.to_owned(), id.parse().ok()),
            None => (text.to_owned(), None),
        };
        text.split(' ').map(column).collect()
    }

    #[test]
    fn only_a_column_with_another_identity_is_replaced() {
        for (what, before, now, expected) in [
            ("added again in its place", "a:0 b:1", "a:0 b:2", true),
            ("added again, before a new column", "a:0 b:1", "a:0 b:2 c:3", true),
            ("swapped names", "a:0 b:1", "b:0 a:1", true),
            ("moved", "a:0 b:1", "b:1 a:0", false),
            ("added again without IDs", "a b c", "b a d", true),
            ("other columns without IDs", "a b c", "d a c", false),
            ("an upgrade of Doris", "a b", "a:0 b:1", false),
        ] {
            assert_eq!(is_replaced(&columns(before), &columns(now)), expected, "{what}");
        }
    }
}
