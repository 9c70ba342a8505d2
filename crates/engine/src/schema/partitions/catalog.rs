//! Reads the partitions of tables from the source's catalog.

use std::collections::BTreeMap;

use millstream_wire::{Connection, Error};

use super::{Formula, Method, Scheme, Term};
use crate::name::QualifiedName;
use crate::schema::ddl::partitions::{Partition, described_values};
use crate::schema::described::among;

impl Term {
    fn parse(expression: &str) -> Option<Self> {
        // A TIMESTAMP with fractions needs this, and it changes no comparison with a whole number.
        let floored = expression.trim().strip_prefix("floor(").and_then(|inner| inner.strip_suffix(')'));
        let expression = floored.filter(|inner| inner.starts_with("unix_timestamp(")).unwrap_or(expression);

        Self::of_call(expression).or_else(|| {
            let (column, formula) = Formula::parse(expression)?;
            Some(Self { column, function: None, formula: Some(formula) })
        })
    }

    fn of_call(expression: &str) -> Option<Self> {
        let call = expression.trim().strip_suffix(')').and_then(|call| call.split_once('('));
        let column = call.map_or(expression, |(_, argument)| argument).trim();

        let quoted = column.strip_prefix('`').and_then(|name| name.strip_suffix('`'));
        let is_one_name = match quoted {
            Some(name) => !name.contains('`'),
            None => column.chars().all(|c| c.is_alphanumeric() || c == '_'),
        };
        let function = call.map(|(function, _)| function.trim().to_lowercase());
        let is_one_function = function.iter().all(|name| name.chars().all(|c| c.is_alphabetic() || c == '_'));
        let column = quoted.unwrap_or(column).to_owned();
        (is_one_name && is_one_function).then_some(Self { column, function, formula: None })
    }
}

impl Scheme {
    /// `described` has the name and the description of each partition, in their order.
    pub(crate) fn of_catalog(method: &str, expression: &str, described: &[(&str, &str)]) -> Self {
        let partition =
            |(name, values): &(&str, &str)| Partition { name: name.to_lowercase(), values: described_values(values) };
        Self::new(method, expression, described.iter().map(partition).collect())
    }

    pub(super) fn new(method: &str, expression: &str, partitions: Vec<Partition>) -> Self {
        let method = match method {
            "RANGE" | "RANGE COLUMNS" => Method::Range,
            "LIST" | "LIST COLUMNS" => Method::List,
            "HASH" => Method::Hash,
            "SYSTEM_TIME" => Method::SystemTime,
            _ => Method::Other,
        };
        Self { method, term: Term::parse(expression), partitions }
    }
}

/// Reads the schemes of those `tables` that are partitioned.
pub(crate) async fn read(
    connection: &mut Connection,
    tables: &[QualifiedName],
) -> Result<BTreeMap<QualifiedName, Scheme>, Error> {
    let statement = format!(
        "SELECT TABLE_SCHEMA AS d, TABLE_NAME AS t, PARTITION_NAME AS p, PARTITION_METHOD AS m, PARTITION_EXPRESSION AS e, \
         PARTITION_DESCRIPTION AS v FROM information_schema.PARTITIONS WHERE {} AND {} AND PARTITION_NAME IS NOT NULL \
         ORDER BY PARTITION_ORDINAL_POSITION",
        among("TABLE_SCHEMA", tables.iter().map(|name| &*name.database)),
        among("TABLE_NAME", tables.iter().map(|name| &*name.table))
    );
    let rows = connection.query_all(&statement).await?;
    let by_table = rows.group_by(|rows, row| {
        QualifiedName::new(rows.text(row, "d").unwrap_or_default(), rows.text(row, "t").unwrap_or_default())
    });

    let mut all = BTreeMap::new();
    for (name, rows) in by_table {
        let text = |row, column| rows.text(row, column).unwrap_or_default();
        let mut described = Vec::from_iter((0..rows.len()).map(|row| (text(row, "p"), text(row, "v"))));
        // Each subpartition has a row.
        described.dedup();
        all.insert(name, Scheme::of_catalog(text(0, "m"), text(0, "e"), &described));
    }
    Ok(all)
}
