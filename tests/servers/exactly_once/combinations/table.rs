//! A source table, and the statements that create it and change its rows.
//!
//! Rows are written in [`Step`]s. Each step inserts eight rows, and changes those of the step before it in every way that matters to
//! some kind of target. No row is changed twice, so a later change cannot hide a lost one.

use std::fmt;

use super::kind::{Feature, Kind};
use super::oracle::Leeway;

/// The captured database.
pub(super) const DATABASE: &str = "src";
/// An uncaptured database for the parent tables of foreign keys, and for tables renamed out of the captured database.
pub(super) const ASIDE: &str = "aside";

/// When a row was last written. Each row has it in its column `step`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    BeforeStart,
    AfterStart,
    BeforeEvent,
    AfterEvent,
    AfterRecovery,
    AfterRestart,
}

/// Text in masked values, which must appear nowhere outside the source.
pub(super) const SECRET: &str = "SECRET";

/// The `uid` of a row that passes every filter and is never changed.
pub(super) const QUIET_ROW: u32 = 107;

#[derive(Clone, Copy, Debug)]
pub(super) struct Column {
    pub(super) name: &'static str,
    /// The column's original name, which determines its values.
    pub(super) origin: &'static str,
    definition: &'static str,
}

const COLUMNS: [(&str, &str); 15] = [
    ("id", "INT NOT NULL"),
    // Identifies a row for the oracle. It never changes, and is never used again.
    ("uid", "INT NOT NULL"),
    ("step", "INT NOT NULL"),
    // The inputs of the filter, the partitioning, the mask and the foreign key.
    ("flag", "INT NOT NULL"),
    ("day", "DATE NOT NULL"),
    ("phone", "VARCHAR(20)"),
    ("parent", "INT"),
    // Tests write an invalid date to this column to quarantine the target.
    ("seen", "DATE"),
    ("a", "INT"),
    ("b", "INT"),
    ("code", "VARCHAR(10)"),
    ("note", "VARCHAR(20) CHARACTER SET latin1"),
    ("size", "ENUM('s', 'l')"),
    ("big", "BIGINT UNSIGNED"),
    ("stamp", "TIMESTAMP NULL"),
];

#[derive(Clone, Debug)]
pub(super) struct Table {
    pub(super) name: String,
    pub(super) columns: Vec<Column>,
    /// Keys, constraints and options.
    pub(super) keys: Vec<String>,
    pub(super) options: &'static str,
    parent: Option<String>,
    kind: Kind,
    /// Whether the table was dropped, or renamed to another table of the test case.
    pub(super) is_gone: bool,
    /// Whether the column `phone` is masked throughout, and contains [`SECRET`].
    pub(super) has_secrets: bool,
    pub(super) leeway: Leeway,
}

impl Table {
    pub(super) fn new(name: String, kind: Kind) -> Self {
        let parent = kind.has(Feature::Cascade).then(|| format!("{ASIDE}.{name}_parent"));
        let primary = (!kind.lacks_key()).then(|| "PRIMARY KEY (id)".to_owned());
        let foreign = parent.iter().map(|to| format!("FOREIGN KEY (parent) REFERENCES {to} (id) ON DELETE CASCADE"));
        let mut leeway = Leeway::default();
        if kind.has(Feature::Never) {
            leeway.may_lack(Step::BeforeStart);
        }
        let pad = kind.has(Feature::Bulk).then_some(("pad", "TEXT"));
        Self {
            name,
            columns: COLUMNS
                .into_iter()
                .chain(pad)
                .map(|(name, definition)| Column { name, origin: name, definition })
                .collect(),
            keys: primary.into_iter().chain(foreign).collect(),
            options: if kind.has(Feature::MyIsam) { "ENGINE = MyISAM" } else { "" },
            parent,
            kind,
            is_gone: false,
            has_secrets: kind.has(Feature::Mask),
            leeway,
        }
    }

    /// The current name of the column that was originally named `origin`.
    pub(super) fn column(&self, origin: &str) -> Option<&'static str> {
        self.columns.iter().find(|column| column.origin == origin).map(|column| column.name)
    }

    /// Adds a column with the values generated for `origin`. A column with an empty origin is never written.
    pub(super) fn add_column(&mut self, name: &'static str, origin: &'static str) {
        self.columns.push(Column { name, origin, definition: "INT" });
    }

    pub(super) fn drop_column(&mut self, origin: &str) {
        self.columns.retain(|column| column.origin != origin);
    }

    pub(super) fn rename_column(&mut self, origin: &str, name: &'static str) {
        self.columns.iter_mut().filter(|column| column.origin == origin).for_each(|column| column.name = name);
    }

    pub(super) fn create_with_parent(&self) -> String {
        let parent = self.parent.iter().map(|parent| {
            format!("CREATE TABLE {parent} (id INT PRIMARY KEY); INSERT INTO {parent} VALUES (0), (1), (2), (3), (4), (5);\n")
        });
        parent.chain([self.create(&self.to_string())]).collect()
    }

    /// Returns the statement that creates the table `name` with this table's definition.
    pub(super) fn create(&self, name: &str) -> String {
        let columns = self.columns.iter().map(|column| format!("{} {}", column.name, column.definition));
        let parts = Vec::from_iter(columns.chain(self.keys.iter().cloned()));
        format!("CREATE TABLE {name} ({}) {};\n", parts.join(", "), self.options)
    }

    /// Inserts the rows of a step into a table like this one. Their `uid`s are `base + 1` to `base + 8`.
    pub(super) fn insert(&self, name: &str, step: Step, base: u32) -> String {
        let written = Vec::from_iter(self.columns.iter().filter(|column| !column.origin.is_empty()));
        let row = |uid| {
            Vec::from_iter(written.iter().map(|column| match column.origin {
                "phone" if self.has_secrets => value(SECRET, step, uid),
                "seen" if self.kind.has(Feature::BadValue) && uid % 100 == 7 => "'2026-00-01'".to_owned(),
                origin => value(origin, step, uid),
            }))
            .join(", ")
        };
        let names = Vec::from_iter(written.iter().map(|column| column.name)).join(", ");
        format!(
            "INSERT INTO {name} ({names}) VALUES ({});\n",
            Vec::from_iter((base + 1..=base + 8).map(row)).join("), (")
        )
    }

    pub(super) fn write(&self, step: Step) -> String {
        let mut sql = self.insert(&self.to_string(), step, step as u32 * 100);
        let Some(before) = (step as u32).checked_sub(1) else { return sql };
        let [moved, leaves, enters, deleted, rekeyed] = [1, 2, 3, 4, 5].map(|n| before * 100 + n);
        let change = |column: &Column| {
            let name = column.name;
            let value = match column.origin {
                "id" => format!("IF(uid = {rekeyed}, {name} + 50, {name})"),
                "step" => (step as u32).to_string(),
                "flag" => format!("CASE uid WHEN {leaves} THEN 0 WHEN {enters} THEN 1 ELSE {name} END"),
                "day" => format!("IF(uid = {moved}, '2026-03-01', {name})"),
                "b" => format!("{name} + 1"),
                _ => return None,
            };
            Some(format!("{name} = {value}"))
        };
        let changes = Vec::from_iter(self.columns.iter().filter_map(change)).join(", ");
        if self.kind.has(Feature::Minimal) {
            // Update two different sets of columns in one transaction. Then change a key.
            let update = format!("UPDATE {self} SET step = {}", step as u32);
            sql += &format!(
                "SET binlog_row_image = MINIMAL; BEGIN; {update}, seen = NULL WHERE uid = {moved};\n\
                 {update}, big = 1 WHERE uid = {leaves}; COMMIT;\n\
                 UPDATE {self} SET {changes} WHERE uid = {rekeyed}; SET binlog_row_image = FULL;\n\
                 UPDATE {self} SET {changes} WHERE uid = {enters};\n"
            );
        } else {
            sql += &format!("UPDATE {self} SET {changes} WHERE uid IN ({moved}, {leaves}, {enters}, {rekeyed});\n");
        }
        sql += &format!("DELETE FROM {self} WHERE uid = {deleted};\n");
        sql.extend(self.parent.iter().map(|parent| format!("DELETE FROM {parent} WHERE id = {before};\n")));
        sql
    }

    /// Logs a row with this date, and deletes it again, so that a resync can succeed.
    pub(super) fn transient_row(&self, seen: &str) -> String {
        format!(
            "INSERT INTO {self} (id, uid, step, flag, day, seen) VALUES (9999, 9999, 0, 1, '2026-01-01', '{seen}');\n\
             DELETE FROM {self} WHERE uid = 9999;\n"
        )
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{DATABASE}.{}", self.name)
    }
}

/// No two columns have the same value, so that a value in the wrong column is seen.
fn value(origin: &str, step: Step, uid: u32) -> String {
    let n = uid % 100;
    match origin {
        // If the table is partitioned, this high ID puts the row into the partition that the test drops.
        "id" if n == 8 => (uid + 100_000).to_string(),
        "id" | "uid" => uid.to_string(),
        "step" => (step as u32).to_string(),
        "flag" => [1, 1, 0, 2, 2, 1, 1, 2][n as usize - 1].to_string(),
        "day" | "seen" => format!("'2026-0{}-1{}'", 1 + n % 2, origin.len()),
        "phone" => format!("'1385550{uid:04}'"),
        SECRET => format!("'138{SECRET}{uid:04}'"),
        "parent" if n == 6 => (step as u32).to_string(),
        "parent" => "NULL".to_owned(),
        "a" => (uid + 1000).to_string(),
        "b" => (uid + 2000).to_string(),
        "code" => format!("'{}'", uid + 3000),
        "note" => format!("'é {uid}'"),
        "size" => ["'s'", "'l'"][n as usize % 2].to_owned(),
        "big" => (uid + 4000).to_string(),
        "stamp" => format!("'2026-01-01 20:00:0{n}'"),
        // Two such rows fill a load.
        "pad" if step == Step::BeforeStart => format!("REPEAT('{n}', 35000)"),
        "pad" => "NULL".to_owned(),
        "added" => (uid + 5000).to_string(),
        _ => panic!("there are no values for {origin}"),
    }
}
