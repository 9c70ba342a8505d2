//! Changes the comments of tables and columns.
//!
//! Doris reads the string of a comment differently in each statement. A column definition drops all backslashes.
//! `MODIFY COMMENT` resolves escapes up to 3.1, and from 4.0 on takes the text between the quotes as it is. For a
//! column, it resolves them again from 4.1.4 on, so such a comment is read back.

use super::Alter;
use crate::client::catalog::name;
use crate::cluster::Cluster;
use crate::definition::verbatim;
use crate::error::SinkError;
use crate::layout::Comments;
use crate::table::{escaped, quote_name};

impl Cluster {
    /// The text nearest to `comment` that [`Alter::set_comments`] can store. From Doris 4.0 on, a comment with both
    /// kinds of quotes gets typographic apostrophes, and one that ends with a backslash gets a space.
    #[must_use]
    pub fn storable_comment(self, comment: &str) -> String {
        if self.is_before(4, 0) || verbatim(comment).is_some() {
            return comment.to_owned();
        }
        let text = if comment.ends_with('\\') { format!("{comment} ") } else { comment.to_owned() };
        if verbatim(&text).is_some() { text } else { text.replace('\'', "\u{2019}") }
    }

    fn comment_literal(self, comment: &str) -> String {
        let unchanged = verbatim(&self.storable_comment(comment)).filter(|_| !self.is_before(4, 0));
        unchanged.unwrap_or_else(|| escaped(comment))
    }
}

fn column_clauses(comments: &[(&String, String)], literal: impl Fn(&str) -> String) -> String {
    let clause =
        |(column, text): &(&String, String)| format!("MODIFY COLUMN {} COMMENT {}", quote_name(column), literal(text));
    Vec::from_iter(comments.iter().map(clause)).join(", ")
}

impl Alter<'_> {
    /// Changes the comment of a table if `of_table` is given, and those of the listed columns. Loads are not affected.
    ///
    /// # Errors
    /// Fails if an SQL statement fails, for example while a schema change job runs on the table.
    pub async fn set_comments(
        self,
        (database, table): (&str, &str),
        of_table: Option<&str>,
        of_columns: &[(String, String)],
    ) -> Result<(), SinkError> {
        let cluster = self.client.catalog().cluster().await?;
        if let Some(text) = of_table {
            self.modify_comments((database, table), &format!("MODIFY COMMENT {}", cluster.comment_literal(text)))
                .await?;
        }

        let mut wanted =
            Vec::from_iter(of_columns.iter().map(|(column, text)| (column, cluster.storable_comment(text))));
        self.modify_comments((database, table), &column_clauses(&wanted, |text| cluster.comment_literal(text))).await?;

        wanted.retain(|(_, text)| text.contains('\\'));
        if !wanted.is_empty()
            && let Some(stored) = self.client.catalog().comments(database, table).await?
        {
            wanted.retain(|(column, text)| {
                stored.columns.iter().any(|(name, found)| name.eq_ignore_ascii_case(column) && found != text)
            });
            self.modify_comments((database, table), &column_clauses(&wanted, escaped)).await?;
        }
        Ok(())
    }

    async fn modify_comments(self, (database, table): (&str, &str), clauses: &str) -> Result<(), SinkError> {
        if clauses.is_empty() {
            return Ok(());
        }

        let what = format!("changing the comments of {database}.{table}");
        self.client.fence_holds().await?;
        self.client.port.query(&what, &format!("ALTER TABLE {} {clauses}", name(database, table))).await.map(drop)
    }

    /// Restores the backslashes that CREATE TABLE has dropped from column comments. A failure is only logged.
    pub(crate) async fn restore_backslashes(self, (database, table): (&str, &str), comments: &Comments) {
        let columns: Vec<_> = comments.columns.iter().filter(|(_, text)| text.contains('\\')).cloned().collect();
        if !columns.is_empty()
            && let Err(error) = self.set_comments((database, table), None, &columns).await
        {
            tracing::warn!(table = format!("{database}.{table}"), %error, "column comments have lost their backslashes");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_never_ends_its_string_early() {
        let old = Cluster::of("doris-3.0.6");
        let new = Cluster::of("doris-4.0.1");
        for (comment, before, since) in [
            (r"a\b", r#""a\\b""#, r"'a\b'"),
            ("it's", "\"it's\"", "\"it's\""),
            (r"C:\", r#""C:\\""#, r"'C:\ '"),
            ("it's \"x\"", r#""it's \"x\"""#, "'it\u{2019}s \"x\"'"),
            ("\\\\' \"", r#""\\\\' \"""#, "'\\\\\u{2019} \"'"),
        ] {
            assert_eq!([old, new].map(|cluster| cluster.comment_literal(comment)), [before, since]);
        }
    }
}
