//! Finds the columns that have kept their name but lost their values, because they were dropped and added again in Doris.
//!
//! Doris 4 tells the IDs of columns. In earlier versions, only their order shows it.

use core::time::Duration;

use futures_util::future::join_all;
use millstream_doris_sink::DorisClient;
use millstream_doris_sink::internal::ColumnId;
use tokio::time::Instant;

use super::versions::{AT_ONCE, Answer, Question, SLOW, Verdict, has_writes};
use crate::checkpoint::versions::ColumnSums;
use crate::error::chain;
use crate::topology::names::name_hash;

/// `None` if one of the `loaded` columns is missing, which the check of the names reports.
fn sums(loaded: &[String], found: &[ColumnId]) -> Option<ColumnSums> {
    let mut columns = Vec::from_iter(found.iter().map(|column| (column.name.to_lowercase(), column.id)));
    columns.retain(|(name, _)| loaded.binary_search(name).is_ok());
    if columns.len() != loaded.len() {
        return None;
    }

    let order = Vec::from_iter(columns.iter().map(|(name, _)| name.as_str())).join("\0");
    columns.sort();
    let ids: Option<Vec<_>> = columns.iter().map(|(_, id)| id.map(|id| id.to_string())).collect();
    Some(ColumnSums {
        names: name_hash(&loaded.join("\0")),
        order: name_hash(&order),
        ids: ids.map(|ids| name_hash(&ids.join(" "))),
    })
}

/// Sums of different columns tell nothing.
fn is_replaced(before: ColumnSums, now: ColumnSums) -> bool {
    let differs = match before.ids.zip(now.ids) {
        Some((before, now)) => before != now,
        None => before.order != now.order,
    };
    before.names == now.names && differs
}

/// Adds a table's columns to its answer. If Doris does not tell them, the next check compares with the same sums.
pub(super) async fn ask(client: &DorisClient, question: &Question, answer: &mut Answer) {
    let Answer::Found(found) = answer else { return };
    if question.loaded.is_empty() {
        return;
    }

    let (database, table) = question.table.parts();
    let now = match client.catalog().column_ids(database, table, SLOW).await {
        Ok(columns) => sums(&question.loaded, &columns),
        Err(error) => {
            found.unread_columns = Some(chain(&error));
            return;
        }
    };
    let Some(now) = now else { return };

    let before = found.versions.columns.replace(now);
    let may_have_values = found.verdict == Verdict::Intact && has_writes(&found.versions);
    if may_have_values && before.is_some_and(|before| is_replaced(before, now)) {
        found.verdict = Verdict::ColumnReplaced { is_history: question.is_history };
    }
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
    fn of(loaded: &str, found: &str) -> Option<ColumnSums> {
        let column = |text: &str| match text.split_once(':') {
            Some((name, id)) => ColumnId { name: name.to_owned(), id: id.parse().ok() },
            None => ColumnId { name: text.to_owned(), id: None },
        };
        sums(&Vec::from_iter(loaded.split(' ').map(str::to_owned)), &Vec::from_iter(found.split(' ').map(column)))
    }

    #[test]
    fn only_a_loaded_column_with_another_identity_is_replaced() {
        for (what, before, now, expected) in [
            ("added again in its place", "a:0 b:1", "a:0 b:2", true),
            ("swapped names", "a:0 b:1", "b:0 a:1", true),
            ("moved", "a:0 b:1", "b:1 a:0", false),
            ("the user's own column", "a:0 own:2 b:1", "a:0 B:1 own:3", false),
            ("added again without IDs", "a b", "b a", true),
            ("an upgrade of Doris", "a b", "a:0 b:1", false),
        ] {
            assert_eq!(is_replaced(of("a b", before).unwrap(), of("a b", now).unwrap()), expected, "{what}");
        }
        assert!(!is_replaced(of("a", "a:0 b:1").unwrap(), of("a b", "a:0 b:1").unwrap()));
        assert_eq!(of("a b", "a:0"), None);
    }
}
