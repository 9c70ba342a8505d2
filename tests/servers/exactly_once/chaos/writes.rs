//! Row changes at the source.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::source::Source;
use super::table::{BIG, Change, Key, Row, Table};
use super::values::literal;
use super::{Kind, kind};

/// A table stops growing at about this size.
const ROWS: usize = 150;

pub(super) type Write = fn(&mut Table, &mut Source<'_>, &mut Rng);

/// Unusual writes. The ordinary ones are in [`Transaction::any_change`].
pub(super) const WRITES: &[Kind<Write>] = &[
    kind("huge_row", 2, huge_row),
    kind("bulk", 2, bulk),
    kind("partial_date", 3, partial_date),
    kind("undone", 2, undone),
];

/// One table's part of a transaction. It changes the table's model at once, and restores it unless the transaction commits.
pub(super) struct Transaction<'t> {
    table: &'t mut Table,
    before: (BTreeMap<u64, Row>, Option<u64>),
    statements: Vec<String>,
    changes: Vec<Change>,
}

/// Runs the parts as one transaction, with `setting` for the session, such as `sql_mode = ''`. Returns whether it has committed.
pub(super) fn finish(
    parts: Vec<Transaction<'_>>,
    source: &mut Source<'_>,
    setting: Option<&str>,
    commit: bool,
) -> bool {
    let statements: Vec<&str> = parts.iter().flat_map(|part| &part.statements).map(String::as_str).collect();
    let mut sql = format!("BEGIN; {}; {}", statements.join("; "), if commit { "COMMIT" } else { "ROLLBACK" });
    if let Some((name, _)) = setting.and_then(|setting| setting.split_once('=')) {
        sql = format!("SET {}; {sql}; SET {name} = DEFAULT", setting.unwrap());
    }
    // This may fail on a deadlock with the engine, or on a lock that a suspended engine holds.
    let result = source.try_sql(&sql).map_err(|error| source.trace.note(format!("write failed: {error:.300}")));
    let committed = commit && result.is_ok();
    for Transaction { table, before, changes, .. } in parts {
        if committed {
            source.trace.count("row changes", changes.len());
            table.round.changes.extend(changes);
        } else {
            (table.rows, table.huge) = before;
        }
    }
    committed
}

impl<'t> Transaction<'t> {
    pub(super) fn on(table: &'t mut Table) -> Self {
        Self { before: (table.rows.clone(), table.huge), table, statements: Vec::new(), changes: Vec::new() }
    }

    fn commit(self, source: &mut Source<'_>) -> bool {
        finish(vec![self], source, None, true)
    }

    pub(super) fn any_change(&mut self, rng: &mut Rng) {
        let (rows, dice) = (self.table.rows.len(), rng.u8(..100));
        if rows < 5 || dice < if rows < ROWS { 30 } else { 10 } {
            return self.insert(rng);
        }
        // Half of the changes go to the first three rows, so that the same rows change repeatedly.
        let among = if rng.bool() { 3 } else { rows };
        let uid = *self.table.rows.keys().nth(rng.usize(..among)).unwrap();
        let column = &self.table.columns[rng.usize(..self.table.columns.len())];
        let value = vec![(column.name.clone(), literal(column.ty, rng))];
        match dice {
            ..42 => self.delete(uid),
            42..55 if self.table.key != Key::None => {
                // The key is derived from `slot`. Keeping the slot changes at most the letter case of a text key.
                let slot = if dice < 46 { self.table.rows[&uid].slot } else { self.table.free_slot(rng) };
                self.table.rows.get_mut(&uid).unwrap().slot = slot;
                self.table.vacated.remove(&slot);
                self.update(&[uid], self.table.key_values(slot, rng));
            }
            55..60 => self.update(&rng.choose_multiple(self.table.rows.keys().copied(), 25), value),
            _ => self.update(&[uid], value),
        }
    }

    fn insert(&mut self, rng: &mut Rng) {
        let (uid, slot) = (self.table.tick(), self.table.free_slot(rng));
        let mut values = self.table.key_values(slot, rng);
        let fixed = [("uid", uid), ("ver", 0), ("gen", self.table.generation), ("wid", uid)];
        values.extend(fixed.map(|(name, value)| (name.to_owned(), value.to_string())));
        // A snapshot of such rows is large enough for bulk loads.
        values.push((BIG[2].to_owned(), "REPEAT('w', 400)".to_owned()));
        for column in &self.table.columns {
            // Omit some columns, so that they get their defaults.
            if rng.u8(..5) > 0 {
                values.push((column.name.clone(), literal(column.ty, rng)));
            }
        }
        self.statements.push(format!("INSERT INTO {} SET {}", self.table, assignments(&values)));
        self.table.rows.insert(uid, Row { ver: 0, slot });
        self.table.vacated.remove(&slot);
        self.changes.push(Change { uid, ver: 0, is_delete: false });
    }

    fn update(&mut self, uids: &[u64], mut values: Vec<(String, String)>) {
        if self.table.huge.take_if(|huge| uids.contains(huge)).is_some() {
            let others: Vec<_> = BIG.into_iter().filter(|big| values.iter().all(|(name, _)| name != big)).collect();
            values.extend(others.into_iter().map(|name| (name.to_owned(), "NULL".to_owned())));
        }
        values.extend([("ver".to_owned(), "ver + 1".to_owned()), ("wid".to_owned(), self.table.tick().to_string())]);
        let list: Vec<String> = uids.iter().map(u64::to_string).collect();
        self.statements.push(format!(
            "UPDATE {} SET {} WHERE uid IN ({})",
            self.table,
            assignments(&values),
            list.join(", ")
        ));
        for &uid in uids {
            let row = self.table.rows.get_mut(&uid).unwrap();
            row.ver += 1;
            self.changes.push(Change { uid, ver: row.ver, is_delete: false });
        }
    }

    fn delete(&mut self, uid: u64) {
        self.statements.push(format!("DELETE FROM {} WHERE uid = {uid}", self.table));
        self.table.huge.take_if(|huge| *huge == uid);
        let Row { ver, slot } = self.table.rows.remove(&uid).unwrap();
        self.table.vacated.retain(|_, (other, _)| *other != uid);
        self.table.vacated.insert(slot, (uid, self.table.generation));
        self.changes.push(Change { uid, ver, is_delete: true });
    }
}

fn assignments(values: &[(String, String)]) -> String {
    values.iter().map(|(name, value)| format!("{name} = {value}")).collect::<Vec<_>>().join(", ")
}

/// Repeats a transaction until it commits.
fn insist(table: &mut Table, source: &mut Source<'_>, mut write: impl FnMut(&mut Transaction<'_>)) {
    let began = std::time::Instant::now();
    loop {
        let mut transaction = Transaction::on(table);
        write(&mut transaction);
        if transaction.commit(source) {
            return;
        }
        assert!(began.elapsed() < super::patience(), "{table} cannot be written\n{}", source.trace.excerpt());
    }
}

pub(super) fn insert_rows(table: &mut Table, source: &mut Source<'_>, rows: usize, rng: &mut Rng) {
    insist(table, source, |transaction| (0..rows).for_each(|_| transaction.insert(rng)));
}

/// Writes a row of 5 MB, which the engine spills to a file.
fn huge_row(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let Some(uid) = rng.choice(table.rows.keys().copied()).filter(|_| table.huge.is_none()) else { return };
    let value = |name: &str| {
        format!("CONCAT(REPEAT('{}{name}', 200000), CHAR({} USING utf8mb4))", uid % 10, [1, 2, 65][rng.usize(..3)])
    };
    let values = BIG.map(str::to_owned).into_iter().zip(BIG.map(value)).collect();
    let mut transaction = Transaction::on(table);
    transaction.update(&[uid], values);
    transaction.table.huge = Some(uid);
    transaction.commit(source);
}

/// Two transactions that each span several small loads.
fn bulk(table: &mut Table, source: &mut Source<'_>, _: &mut Rng) {
    let uids: Vec<u64> = table.rows.keys().copied().filter(|uid| Some(*uid) != table.huge).collect();
    for value in ["REPEAT('p', 1500)", "NULL"].into_iter().filter(|_| !uids.is_empty()) {
        let mut transaction = Transaction::on(table);
        transaction.update(&uids, vec![(BIG[1].to_owned(), value.to_owned())]);
        transaction.commit(source);
    }
}

/// A rollback that MariaDB logs together with its rows, because the transaction has created a temporary table.
fn undone(table: &mut Table, source: &mut Source<'_>, _: &mut Rng) {
    let mut transaction = Transaction::on(table);
    transaction.statements.push(format!("DELETE FROM {}", transaction.table));
    transaction
        .statements
        .push("CREATE TEMPORARY TABLE mysql.scratch (n INT); DROP TEMPORARY TABLE mysql.scratch".to_owned());
    finish(vec![transaction], source, None, false);
}

/// A date that Doris cannot store, which quarantines the table's targets or becomes NULL. The row is then corrected or deleted.
fn partial_date(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    write_bad_date(table, source, rng);
    correct_date(table, source, rng);
}

fn day(value: &str) -> Vec<(String, String)> {
    vec![("day".to_owned(), value.to_owned())]
}

pub(super) fn write_bad_date(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let Some(uid) = rng.choice(table.rows.keys().copied()) else { return };
    let mut transaction = Transaction::on(table);
    transaction.update(&[uid], day("'2024-00-00'"));
    if finish(vec![transaction], source, Some("sql_mode = ''"), true) {
        source.trace.count("bad dates", 1);
        table.bad_dates.push((uid, table.rows[&uid].ver));
    }
}

/// Corrects or deletes the row that has a bad date, if there is one.
pub(super) fn correct_date(table: &mut Table, source: &mut Source<'_>, rng: &mut Rng) {
    let is_current = |(uid, ver): &(u64, u64)| table.rows.get(uid).is_some_and(|row| row.ver == *ver);
    let Some((uid, _)) = table.bad_dates.last().copied().filter(is_current) else { return };
    let deletes = rng.bool();
    insist(table, source, |fix| if deletes { fix.delete(uid) } else { fix.update(&[uid], day("NULL")) });
}
