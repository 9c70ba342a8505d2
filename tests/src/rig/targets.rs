//! Reads and changes the tables in Doris.

use millstream_wire::{ConnectOptions, Connection};

use super::Rig;
use crate::doris::{DorisSim, Txn};
use crate::engine::Engine;
use crate::source::TextRow;

impl Rig {
    /// The Doris simulator. Panics on a real cluster, so create the fixture with [`Rig::simulated`].
    #[track_caller]
    pub fn sim(&self) -> &DorisSim {
        self.cluster.sim_or_skip("this").expect("a simulated cluster")
    }

    /// Runs a statement on the cluster's SQL port. Returns the column names and rows.
    pub fn sql(&self, statement: &str) -> Result<(Vec<String>, Vec<TextRow>), millstream_wire::Error> {
        let at = self.cluster.sql_socket().unwrap();
        let options = ConnectOptions::tcp(at.ip().to_string(), at.port())
            .user(self.cluster.admin.0.as_str())
            .password(self.cluster.admin.1.as_str());
        self.runtime.block_on(async {
            let mut connection = Connection::connect(&options).await?;
            let mut answer = connection.query(statement).await?;
            let columns: Vec<_> = answer.columns().iter().map(|c| c.name.clone()).collect();
            let mut rows = Vec::new();
            while let Some(row) = answer.next().await? {
                // DESC in Doris 4.0 sends one more value than it has columns.
                let texts = row
                    .texts()
                    .take(columns.len())
                    .map(|text| text.map(|t| t.map(|t| String::from_utf8(t.to_vec()).unwrap())));
                rows.push(texts.collect::<Result<_, _>>()?);
            }
            drop(answer);
            connection.close().await;
            Ok((columns, rows))
        })
    }

    /// The columns and the visible rows of a target table; `None` if it is not there.
    pub fn table(&self, database: &str, table: &str) -> Option<(Vec<String>, Vec<TextRow>)> {
        let name = format!("`{database}`.`{table}`");
        let answer = if self.cluster.is_real() {
            self.with_exact_floats(&name)
        } else {
            self.sql(&format!("SELECT * FROM {name}"))
        };
        match answer {
            Ok(answer) => Some(answer),
            Err(e) if e.server_error().is_some() => None,
            Err(e) => panic!("reading {database}.{table}: {e}"),
        }
    }

    /// Reads a table of a real cluster. Doris 4.0 prints only 7 digits of a FLOAT and 16 of a DOUBLE, so the rounding error of
    /// each is selected too, and added to it.
    fn with_exact_floats(&self, table: &str) -> Result<(Vec<String>, Vec<TextRow>), millstream_wire::Error> {
        let (mut floats, mut select) = (Vec::new(), "SELECT *".to_owned());
        let described = self.sql(&format!("DESC {table}"))?.1;
        for (at, column) in described.iter().enumerate() {
            let [name, ty] = [0, 1].map(|field| column[field].as_deref().unwrap().to_lowercase());
            if ty == "float" || ty == "double" {
                floats.push(at);
                let value = format!("CAST(`{name}` AS DOUBLE)");
                let text = format!("CONCAT(CAST({value} AS STRING), '')");
                select += &format!(", {text}, {value} - CAST({text} AS DOUBLE)");
            }
        }
        let (mut columns, mut rows) = self.sql(&format!("{select} FROM {table}"))?;
        columns.truncate(described.len());
        for row in &mut rows {
            for (at, parts) in floats.iter().zip(row.split_off(described.len()).chunks(2)) {
                let sum: Option<f64> = parts.iter().map(|part| Some(part.as_ref()?.parse::<f64>().unwrap())).sum();
                row[*at] = sum.map(|sum| sum.to_string());
            }
        }
        Ok((columns, rows))
    }

    /// The visible rows of a target table.
    pub fn rows(&self, database: &str, table: &str) -> Vec<TextRow> {
        self.table(database, table).map_or_else(Vec::new, |(_, rows)| rows)
    }

    /// The number of visible rows, or 0 if the table does not exist.
    pub fn row_count(&self, database: &str, table: &str) -> u64 {
        match self.sql(&format!("SELECT COUNT(*) FROM `{database}`.`{table}`")) {
            Ok((_, rows)) => rows[0][0].as_deref().unwrap().parse().unwrap(),
            Err(e) if e.server_error().is_some() => 0,
            Err(e) => panic!("counting {database}.{table}: {e}"),
        }
    }

    /// Waits until the table has at least `rows` visible rows, while the engine runs.
    #[track_caller]
    pub fn wait_for_rows(&self, engine: &mut Engine, database: &str, table: &str, rows: u64) {
        engine.wait_until(&format!("{rows} rows in {database}.{table}"), || self.row_count(database, table) >= rows);
    }

    /// Drops both targets of a table.
    pub fn drop_targets(&self, database: &str, table: &str) {
        for prefix in ["up", "log"] {
            self.sql(&format!("DROP TABLE `{prefix}_{database}`.`{table}`")).unwrap();
        }
    }

    /// The rows of a query in Doris, sorted, with spaces between the values. Empty if the query fails.
    pub fn query(&self, query: &str) -> Vec<String> {
        let rows = self.sim().sql(&self.expand(query)).unwrap_or_default();
        let line =
            |row: &Vec<Option<String>>| Vec::from_iter(row.iter().map(|v| v.as_deref().unwrap_or("NULL"))).join(" ");
        let mut lines = Vec::from_iter(rows.iter().map(line));
        lines.sort();
        lines
    }

    /// The columns of an upsert target.
    pub fn columns(&self, table: &str) -> String {
        self.table(&self.up, table).unwrap().0.join(" ")
    }

    /// These columns of an append target's rows, in delivery order.
    pub fn history_of(&self, table: &str, columns: &[&str]) -> Vec<Vec<Option<String>>> {
        let (names, mut rows) = self.table(&self.log, table).unwrap();
        rows.sort_by_key(|row| row[0].as_deref().unwrap().parse::<i64>().unwrap());
        let at = |column: &&str| {
            names
                .iter()
                .position(|name| name == column)
                .unwrap_or_else(|| panic!("{table}: {column} is not in {names:?}"))
        };
        rows.iter().map(|row| columns.iter().map(|column| row[at(column)].clone()).collect()).collect()
    }

    /// The operation and `id` of each row of an append target, such as `r1 r2 u1`.
    pub fn history(&self, table: &str) -> String {
        let rows = self.history_of(table, &["_ms_op", "id"]).into_iter();
        rows.map(|row| row.into_iter().flatten().collect()).collect::<Vec<String>>().join(" ")
    }

    /// These columns of the rows that the manual's query takes from a history, sorted. The first column is the key.
    pub fn current_rows(&self, table: &str, columns: &[&str]) -> Vec<String> {
        let mut newest = std::collections::BTreeMap::new();
        for row in self.history_of(table, &[&["_ms_op"], columns].concat()) {
            let row = Vec::from_iter(row.iter().map(|value| value.as_deref().unwrap_or("NULL")));
            match row[0] {
                "t" => newest.clear(),
                "d" => drop(newest.remove(row[1])),
                _ => drop(newest.insert(row[1].to_owned(), row[1..].join(" "))),
            }
        }

        let mut lines = Vec::from_iter(newest.into_values());
        lines.sort();
        lines
    }

    /// The old tables that rebuilds of a target have kept.
    pub fn old_tables(&self, database: &str, table: &str) -> Vec<String> {
        self.sim().tables(database).into_iter().filter(|name| name.starts_with(&format!("{table}_until_"))).collect()
    }

    /// The transactions in the databases of the upsert and append targets.
    pub fn transactions(&self) -> Vec<Txn> {
        [&self.up, &self.log].into_iter().flat_map(|database| self.sim().transactions(database)).collect()
    }
}
