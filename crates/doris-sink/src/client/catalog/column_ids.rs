//! Reads the IDs of a table's columns. A column keeps its ID through renames and type changes, but not if it is dropped and
//! added again.

use core::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;

use super::Catalog;
use crate::error::{Kind, SinkError};
use crate::request::schema_path;
use crate::response::parse_frontend;

/// A column of a Doris table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnId {
    /// Its name.
    pub name: String,
    /// `None` before Doris 4.0, and in a table without light schema change.
    pub id: Option<u32>,
}

#[derive(Deserialize)]
struct Schema {
    properties: Vec<Listed>,
}

#[derive(Deserialize)]
struct Listed {
    name: String,
    column_uid: Option<String>,
}

fn column_ids(data: Value) -> Result<Vec<ColumnId>, serde_json::Error> {
    let schema: Schema = serde_json::from_value(data)?;
    let column = |Listed { name, column_uid }| ColumnId { name, id: column_uid.and_then(|id| id.parse().ok()) };
    Ok(schema.properties.into_iter().map(column).collect())
}

impl Catalog<'_> {
    /// Lists the visible columns of a table, in their order. Only the FE's HTTP port tells their IDs.
    ///
    /// # Errors
    /// Fails if no FE answers within `limit` each, the table does not exist, or the account may not read it.
    pub async fn column_ids(self, database: &str, table: &str, limit: Duration) -> Result<Vec<ColumnId>, SinkError> {
        let path = schema_path(database, &self.client.stored_names.of(database, table));
        let failed = |text| SinkError::new(Kind::GaveUp { what: format!("describing {database}.{table}"), text });

        let mut others = 1..self.client.frontends.len();
        let (status, body) = loop {
            let frontend = self.client.frontend()?;
            let error = match timeout(limit, self.client.ask_frontend(frontend, &path)).await {
                Ok(Ok(reply)) => break reply,
                Ok(Err(error)) => error,
                Err(_) => failed(format!("the FE {frontend} does not answer")),
            };
            others.next().ok_or(error)?;
            self.client.skip_frontend(frontend);
        };

        let data = parse_frontend(status, &body).map_err(|reply| failed(reply.to_string()))?;
        column_ids(data).map_err(|error| failed(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_column_may_have_no_id() {
        let listed = json!({ "status": 200, "properties": [
            { "name": "id", "type": "BIGINT", "column_uid": "7" },
            { "name": "heavy", "type": "INT", "column_uid": "-1" },
            { "name": "old", "type": "INT" },
        ] });
        let ids = Vec::from_iter(column_ids(listed).unwrap().into_iter().map(|column| column.id));
        assert_eq!(ids, [Some(7), None, None]);
        column_ids(json!({ "status": 404, "exception": "gone" })).unwrap_err();
    }
}
