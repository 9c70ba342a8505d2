//! Compares targets with the source.

use std::collections::BTreeMap;

use super::Rig;
use crate::doris::TxnState;
use crate::server::Endpoint;
use crate::source::{SourceTable, TextRow};

impl Rig {
    /// Where the upsert table differs from the source; empty when they are equal.
    pub fn upsert_differences(&self, endpoint: &Endpoint, database: &str, table: &str) -> Vec<String> {
        let source = SourceTable::describe(endpoint, database, table).unwrap();
        let sink_db = format!("up_{database}");
        // A caller that polls can meet the moment in which a target becomes a dated table.
        let Some((columns, rows)) = self.table(&sink_db, table) else { return vec![format!("{table} is missing")] };
        let order: Vec<usize> = {
            let place = |c: &crate::source::SourceColumn| columns.iter().position(|name| *name == c.name);
            match source.columns.iter().map(place).collect::<Option<_>>() {
                Some(order) => order,
                None => return vec![format!("{table} has the columns {columns:?}")],
            }
        };
        let pick = |row: &[Option<String>]| -> Vec<Option<String>> {
            order
                .iter()
                .zip(&source.columns)
                .map(|(i, column)| row[*i].clone().map(|text| column.normal(text)))
                .collect()
        };
        let key = |row: &Vec<Option<String>>| source.key.iter().map(|i| row[*i].clone()).collect::<Vec<_>>();
        let there: BTreeMap<_, _> = rows.iter().map(|row| pick(row)).map(|row| (key(&row), row)).collect();
        let here: BTreeMap<_, _> = source.read(endpoint).unwrap().into_iter().map(|row| (key(&row), row)).collect();
        let mut differences = Vec::new();
        for (key, row) in &here {
            match there.get(key) {
                None => differences.push(format!("{key:?} is missing")),
                Some(other) if other != row => differences.push(format!("{key:?}: source {row:?}, sink {other:?}")),
                Some(_) => {}
            }
        }
        for key in there.keys().filter(|key| !here.contains_key(*key)) {
            differences.push(format!("{key:?} is too much"));
        }
        differences
    }

    /// Fails unless every table's upsert target equals the source.
    #[track_caller]
    pub fn assert_upsert_equal(&self, endpoint: &Endpoint, database: &str, tables: &[&str]) {
        for table in tables {
            let differences = self.upsert_differences(endpoint, database, table);
            let first: Vec<&String> = differences.iter().take(5).collect();
            assert!(differences.is_empty(), "{table}: {} differences, such as {first:#?}", differences.len());
        }
    }

    /// Checks the append table. Returns duplicate changes, impossible sequences, and differences between its replay and
    /// the source.
    pub fn append_faults(&self, endpoint: &Endpoint, database: &str, table: &str) -> Vec<String> {
        let source = SourceTable::describe(endpoint, database, table).unwrap();
        let sink_db = format!("log_{database}");
        let (columns, mut log) = self.table(&sink_db, table).unwrap();
        let at = |name: &str| columns.iter().position(|column| column == name).unwrap();
        let order: Vec<usize> = source.columns.iter().map(|c| at(&c.name)).collect();
        let (seq, op, gtid, row_no) = (at("_ms_seq"), at("_ms_op"), at("_ms_gtid"), at("_ms_row"));
        let (file, pos) = (at("_ms_file"), at("_ms_pos"));
        log.sort_by_key(|row| row[seq].as_deref().unwrap().parse::<i64>().unwrap());
        let mut faults = Vec::new();
        let mut seen = std::collections::BTreeSet::new();
        let mut state: BTreeMap<Vec<Option<String>>, Vec<Option<String>>> = BTreeMap::new();
        // After a truncate marker, a snapshot may read a row after its changes.
        let mut read_since_marker: Option<std::collections::BTreeSet<_>> = None;
        for row in &log {
            if row[op].as_deref() == Some("t") {
                state.clear();
                read_since_marker = Some(std::collections::BTreeSet::new());
                continue;
            }

            let values: Vec<Option<String>> = order
                .iter()
                .zip(&source.columns)
                .map(|(i, column)| row[*i].clone().map(|text| column.normal(text)))
                .collect();
            let key: Vec<Option<String>> = source.key.iter().map(|i| values[*i].clone()).collect();
            let what = format!("{key:?} {:?} {:?} {:?}", row[op], row[gtid], row[row_no]);
            // Without a GTID, the binlog position identifies a change.
            let id = match &row[gtid] {
                Some(gtid) => [Some(gtid.clone()), None, row[row_no].clone()],
                None => [row[file].clone(), row[pos].clone(), row[row_no].clone()],
            };
            // The deletes of a dropped partition have no position.
            if row[op].as_deref() != Some("r") && row[file].is_some() && !seen.insert(id) {
                faults.push(format!("twice: {what}"));
            }
            let is_unread = read_since_marker.as_ref().is_some_and(|read| !read.contains(&key));
            if let Some(read) = read_since_marker.as_mut().filter(|_| row[op].as_deref() == Some("r")) {
                read.insert(key.clone());
            }
            let fits = match row[op].as_deref() {
                Some("r") => state.insert(key, values).is_none() || is_unread,
                Some("c") => state.insert(key, values).is_none(),
                Some("u") => state.insert(key, values).is_some() || is_unread,
                Some("d") => state.remove(&key).is_some() || is_unread,
                _ => false,
            };
            if !fits {
                faults.push(format!("cannot be: {what}"));
            }
        }
        let here: BTreeMap<_, _> = source
            .read(endpoint)
            .unwrap()
            .into_iter()
            .map(|row| (source.key.iter().map(|i| row[*i].clone()).collect::<Vec<_>>(), row))
            .collect();
        for (key, row) in &here {
            match state.get(key) {
                Some(other) if other == row => {}
                other => faults.push(format!("replay of {key:?}: source {row:?}, log {other:?}")),
            }
        }
        for key in state.keys().filter(|key| !here.contains_key(*key)) {
            faults.push(format!("replay has {key:?}, the source does not"));
        }
        faults
    }

    /// Lists the rows of which a plain SELECT of the upsert target returns another number than one of the source.
    pub fn mirror_differences(&self, endpoint: &Endpoint, database: &str, table: &str) -> Vec<String> {
        let source = SourceTable::describe(endpoint, database, table).unwrap();
        let Some((columns, rows)) = self.table(&format!("up_{database}"), table) else {
            return vec![format!("{table} is missing")];
        };
        let place = |column: &crate::source::SourceColumn| columns.iter().position(|name| *name == column.name);
        let Some(order) = source.columns.iter().map(place).collect::<Option<Vec<_>>>() else {
            return vec![format!("{table} has the columns {columns:?}")];
        };

        let mut surplus: BTreeMap<TextRow, i64> = BTreeMap::new();
        for row in rows {
            let values = order.iter().zip(&source.columns).map(|(at, column)| Some(column.normal(row[*at].clone()?)));
            *surplus.entry(values.collect()).or_default() += 1;
        }
        for row in source.read(endpoint).unwrap() {
            *surplus.entry(row).or_default() -= 1;
        }
        surplus.iter().filter(|(_, n)| **n != 0).map(|(row, n)| format!("{n} too many of {row:?}")).collect()
    }

    /// Checks an append table whose source may have duplicate rows. Returns duplicate changes, deletes of absent rows,
    /// snapshot rows after a change, and final row counts that differ from the source.
    pub fn bag_faults(&self, endpoint: &Endpoint, sink_db: &str, (database, table): (&str, &str)) -> Vec<String> {
        let source = SourceTable::describe(endpoint, database, table).unwrap();
        let (columns, mut log) = self.table(sink_db, table).unwrap();
        let at = |name: &str| columns.iter().position(|column| column == name).unwrap();
        let order: Vec<usize> = source.columns.iter().map(|c| at(&c.name)).collect();
        let [seq, op, file, pos, row_no] = ["_ms_seq", "_ms_op", "_ms_file", "_ms_pos", "_ms_row"].map(at);
        log.sort_by_key(|row| row[seq].as_deref().unwrap().parse::<i64>().unwrap());
        let mut faults = Vec::new();
        let mut seen = std::collections::BTreeSet::new();
        let mut bag: BTreeMap<TextRow, i64> = BTreeMap::new();
        let mut snapshot = true;
        for row in &log {
            if row[op].as_deref() == Some("t") {
                // The marker corrects a change of values without row events.
                faults.retain(|fault: &String| !fault.starts_with("it was not there"));
                bag.clear();
                snapshot = true;
                continue;
            }

            let texts = order.iter().zip(&source.columns);
            let values: TextRow = texts.map(|(i, column)| row[*i].clone().map(|text| column.normal(text))).collect();
            let what = format!("{:?} {values:?} {:?}", row[op], row[pos]);
            let is_read = row[op].as_deref() == Some("r");
            if !is_read && !seen.insert([&row[file], &row[pos], &row[row_no]]) {
                faults.push(format!("twice: {what}"));
            }
            if is_read && !snapshot && source.key.is_empty() {
                faults.push(format!("a row of the snapshot behind a change: {what}"));
            }
            snapshot &= is_read;
            let count = bag.entry(values).or_default();
            *count += if row[op].as_deref() == Some("d") { -1 } else { 1 };
            if *count < 0 {
                faults.push(format!("it was not there: {what}"));
            }
        }
        for row in source.read(endpoint).unwrap() {
            *bag.entry(row).or_default() -= 1;
        }
        faults.extend(bag.iter().filter(|(_, n)| **n != 0).map(|(row, n)| format!("{n} too many of {row:?}")));
        faults
    }

    /// Asserts that each table's upsert target equals the source, and that its append target is a valid history without
    /// duplicates.
    #[track_caller]
    pub fn assert_exact(&self, endpoint: &Endpoint, database: &str, tables: &[&str]) {
        self.assert_upsert_equal(endpoint, database, tables);
        for table in tables {
            let faults = self.append_faults(endpoint, database, table);
            let first: Vec<&String> = faults.iter().take(5).collect();
            assert!(faults.is_empty(), "{table}: {} faults in the log, such as {first:#?}", faults.len());
        }
    }

    /// [`Self::upsert_differences`] for a table of the source database. A missing target is a difference.
    pub fn differences(&self, table: &str) -> Vec<String> {
        self.upsert_differences(&self.server.endpoint(), self.database, table)
    }

    /// Whether the last row of an append target is a row of the source, value for value.
    pub fn history_ends_true(&self, table: &str) -> bool {
        let source = SourceTable::describe(&self.server.endpoint(), self.database, table).unwrap();
        let names: Vec<&str> = source.columns.iter().map(|column| column.name.as_str()).collect();
        let last = self.history_of(table, &names).pop().unwrap().into_iter().zip(&source.columns);
        let last: Vec<_> = last.map(|(value, column)| value.map(|text| column.normal(text))).collect();
        source.read(&self.server.endpoint()).unwrap().contains(&last)
    }

    /// [`Self::assert_exact`] for tables of the source database.
    #[track_caller]
    pub fn assert_tables_exact(&self, tables: &[&str]) {
        self.assert_exact(&self.server.endpoint(), self.database, tables);
    }

    /// [`Self::assert_upsert_equal`] for tables of the source database.
    #[track_caller]
    pub fn assert_tables_equal(&self, tables: &[&str]) {
        self.assert_upsert_equal(&self.server.endpoint(), self.database, tables);
    }

    /// Asserts exact targets and no open transactions. With at-least-once delivery, compares only the upsert targets.
    #[track_caller]
    pub fn assert_delivered(&self, tables: &[&str]) {
        if self.sink.contains("at-least-once") {
            return self.assert_tables_equal(tables);
        }
        self.assert_tables_exact(tables);
        let mut open = self.transactions();
        open.retain(|txn| matches!(txn.state, TxnState::Prepare | TxnState::PreCommitted));
        assert!(open.is_empty(), "{open:?}");
    }
}
