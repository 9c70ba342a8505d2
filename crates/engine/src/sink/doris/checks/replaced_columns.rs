//! Finds the columns that have kept their name but lost their values, because they were dropped and added again in Doris.
//!
//! Doris 4 tells the IDs of columns. In earlier versions, only their order shows it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use millstream_doris_sink::DorisClient;
use millstream_doris_sink::internal::ColumnId;
use tokio::time::Instant;

use super::versions::{AT_ONCE, Answer, Question, SLOW, Verdict, has_writes};
use crate::checkpoint::versions::SeenColumn;
use crate::error::chain;

/// The `wanted` ones of the columns that Doris has. `None` if one is missing, which the check of the names reports.
fn select(found: Vec<ColumnId>, wanted: &BTreeSet<&String>) -> Option<Vec<SeenColumn>> {
    let mut columns = Vec::from_iter(found.into_iter().map(|column| (column.name.to_lowercase(), column.id)));
    columns.retain(|(name, _)| wanted.contains(name));
    (columns.len() == wanted.len()).then_some(columns)
}

/// Compares the columns that are in both lists.
fn is_replaced(before: &[SeenColumn], now: &[SeenColumn]) -> bool {
    let earlier = BTreeMap::from_iter(before.iter().enumerate().map(|(at, (name, id))| (name, (at, *id))));
    let pairs = Vec::from_iter(now.iter().filter_map(|(name, id)| Some((*earlier.get(name)?, *id))));
    if pairs.iter().all(|((_, before), now)| before.is_some() && now.is_some()) {
        pairs.iter().any(|((_, before), now)| before != now)
    } else {
        !pairs.is_sorted_by_key(|((at, _), _)| *at)
    }
}

/// Adds a table's columns to its answer. If Doris does not tell them, the next check compares with the same ones.
pub(crate) async fn ask(client: &DorisClient, question: &Question, answer: &mut Answer) {
    let Answer::Found(found) = answer else { return };
    let before = &found.versions.columns;
    let wanted = match &question.loaded {
        Some(loaded) => BTreeSet::from_iter(loaded),
        None => BTreeSet::from_iter(before.iter().map(|(name, _)| name)),
    };
    if wanted.is_empty() {
        return;
    }

    let (database, table) = question.table.parts();
    let now = match client.catalog().column_ids(database, table, SLOW).await {
        Ok(columns) => select(columns, &wanted),
        Err(error) => {
            found.unread_columns = Some(chain(&error));
            return;
        }
    };
    let Some(now) = now else { return };

    if found.verdict == Verdict::Intact && has_writes(&found.versions) && is_replaced(before, &now) {
        found.verdict = Verdict::ColumnReplaced;
    }
    found.versions.columns = now;
}

/// Completes the `answers` to the first `questions`, until `limit` has passed.
pub(super) async fn check(client: &DorisClient, questions: &[Question], answers: &mut [Answer], limit: Duration) {
    let began = Instant::now();
    for (questions, answers) in questions.chunks(AT_ONCE).zip(answers.chunks_mut(AT_ONCE)) {
        let asked = questions.iter().zip(answers).map(|(question, answer)| ask(client, question, answer));
        join_all(Vec::from_iter(asked)).await;
        if began.elapsed() >= limit {
            return;
        }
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
