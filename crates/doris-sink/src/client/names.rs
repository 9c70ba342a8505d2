//! Checks with one query that many tables still have the columns that their loads use.
//!
//! If a load's `columns` header lists a column that the table lacks, Doris accepts the load and silently discards that
//! column's values.

use std::collections::HashMap;

use millstream_wire::ResultSet;

use super::DorisClient;
use super::sql::literal;
use crate::error::SinkError;
use crate::verify::line_hash;

/// An order-independent checksum of a table's column names. Equal checksums indicate the same set of names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NameSum {
    columns: i64,
    hashes: i64,
}

impl NameSum {
    /// Computes the checksum of these names.
    #[must_use]
    pub fn of<'n>(names: impl IntoIterator<Item = &'n str>) -> Self {
        names.into_iter().fold(Self { columns: 0, hashes: 0 }, |sum, name| Self {
            columns: sum.columns.saturating_add(1),
            hashes: sum.hashes.saturating_add(i64::from(line_hash(name.as_bytes()))),
        })
    }
}

/// The statement that asks for the sums of these tables.
fn question(tables: &[(&str, &str)]) -> String {
    let list = |mut names: Vec<&str>| {
        names.sort_unstable();
        names.dedup();
        match names.as_slice() {
            // An equation narrows what the FE looks through, a list does not.
            [name] => format!("= {}", literal(name)),
            names => format!("IN ({})", names.iter().map(|name| literal(name)).collect::<Vec<_>>().join(",")),
        }
    };
    let databases = list(tables.iter().map(|t| t.0).collect());
    let names = list(tables.iter().map(|t| t.1).collect());
    format!(
        "SELECT TABLE_SCHEMA AS d, TABLE_NAME AS t, COUNT(*) AS n, SUM(MURMUR_HASH3_32(COLUMN_NAME)) AS s \
         FROM information_schema.columns WHERE TABLE_SCHEMA {databases} AND TABLE_NAME {names} GROUP BY TABLE_SCHEMA, TABLE_NAME"
    )
}

/// The sums of an answer, in the order of `tables`. The answer may have more, where databases have tables of the same name.
fn sums(answer: &ResultSet, tables: &[(&str, &str)]) -> Vec<Option<NameSum>> {
    let row = |row| {
        let number = |name| answer.text(row, name)?.trim().parse().ok();
        let sum = NameSum { columns: number("n")?, hashes: number("s")? };
        Some(((answer.text(row, "d")?, answer.text(row, "t")?), sum))
    };
    let found: HashMap<(&str, &str), NameSum> = (0..answer.len()).filter_map(row).collect();
    tables.iter().map(|table| found.get(table).copied()).collect()
}

impl DorisClient {
    /// Returns a fingerprint for each table in a database, using one query. A fingerprint changes when the name, type,
    /// nullability or key attribute of a column changes.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn shapes(&self, database: &str) -> Result<HashMap<String, String>, SinkError> {
        let sql = format!(
            "SELECT TABLE_NAME AS t, COUNT(*) AS n, SUM(MURMUR_HASH3_32(CONCAT(COLUMN_NAME, ' ', COLUMN_TYPE, IS_NULLABLE, IFNULL(COLUMN_KEY, '')))) AS s \
             FROM information_schema.columns WHERE TABLE_SCHEMA = {} GROUP BY TABLE_NAME",
            literal(database)
        );
        let answer = self.sql.query("checking the columns of a database's tables", &sql).await?;
        let shape = |row| {
            Some((answer.text(row, "t")?.to_owned(), format!("{} {}", answer.text(row, "n")?, answer.text(row, "s")?)))
        };
        Ok((0..answer.len()).filter_map(shape).collect())
    }

    /// Returns the column name checksums of `tables`, each given as (database, table). It uses one query, with roughly
    /// ten bytes per table in addition to its name.
    ///
    /// An entry is `None` if Doris returns no checksum, usually because the table does not exist. Confirm a missing or
    /// unexpected checksum with [`describe_table`](Self::describe_table): while tables are being dropped, some Doris
    /// versions report wrong columns for other tables.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn name_sums(&self, tables: &[(&str, &str)]) -> Result<Vec<Option<NameSum>>, SinkError> {
        if tables.is_empty() {
            return Ok(Vec::new());
        }
        Ok(sums(&self.sql.query("checking the columns of the target tables", &question(tables)).await?, tables))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_hashed_as_doris_does() {
        // The manual's example, and a check value of the algorithm's other lengths.
        assert_eq!(line_hash(b"hello"), 1_321_743_225);
        let (ab, ba) = (NameSum::of(["a", "größe"]), NameSum::of(["größe", "a"]));
        assert_eq!(ab, ba);
        for other in [&["a"][..], &["a", "grösse"], &["a", "größe", "b"], &["A", "größe"], &[]] {
            assert_ne!(NameSum::of(other.iter().copied()), ab, "{other:?}");
        }
    }

    #[test]
    fn a_question_is_as_short_as_it_can_be() {
        let tail = "GROUP BY TABLE_SCHEMA, TABLE_NAME";
        assert!(
            question(&[("ods", "it's")]).ends_with(&format!("TABLE_SCHEMA = 'ods' AND TABLE_NAME = 'it''s' {tail}"))
        );
        let many = question(&[("ods", "b"), ("ods", "a"), ("dw", "b")]);
        assert!(many.ends_with(&format!("TABLE_SCHEMA IN ('dw','ods') AND TABLE_NAME IN ('a','b') {tail}")), "{many}");
    }
}
