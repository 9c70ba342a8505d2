//! The FE setting `lower_case_table_names`: how a table name in a statement or URL finds its table.

use super::Shared;

/// The values of `lower_case_table_names`. Database names are case-sensitive with all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TableCase {
    /// 0: names are stored and compared as written.
    #[default]
    Sensitive = 0,
    /// 1: names are stored in lower case.
    Lower = 1,
    /// 2: names are stored as written, and compared in lower case.
    Insensitive = 2,
}

impl TableCase {
    /// Parses the setting's value.
    pub fn parse(value: &str) -> Result<Self, String> {
        let all = [Self::Sensitive, Self::Lower, Self::Insensitive];
        all.into_iter().find(|case| (*case as u8).to_string() == value).ok_or_else(|| "use 0, 1 or 2".to_owned())
    }
}

/// Maps the table names of one statement to the names under which the tables are stored.
#[derive(Debug, Default)]
pub(crate) struct StoredNames {
    case: TableCase,
    /// Every database and table. Only filled for [`TableCase::Insensitive`].
    tables: Vec<(String, String)>,
    /// The default database, for unqualified table names.
    db: Option<String>,
}

impl StoredNames {
    pub(crate) fn new(shared: &Shared, db: Option<&str>) -> Self {
        let (case, mut tables) = (shared.opts().table_case, Vec::new());
        if case == TableCase::Insensitive {
            for (name, db) in &shared.world().dbs {
                tables.extend(db.tables.keys().map(|table| (name.clone(), table.clone())));
            }
        }
        Self { case, tables, db: db.map(str::to_owned) }
    }

    /// Returns the stored name of a table. An unqualified name, such as `b` in `ALTER TABLE db.a RENAME b`, is looked
    /// up in the database that was named last.
    pub(crate) fn resolve(&mut self, db: Option<&str>, table: &str) -> String {
        self.db = db.map(str::to_owned).or_else(|| self.db.take());
        if self.case == TableCase::Lower {
            return table.to_lowercase();
        }
        let is = |(db, name): &&(String, String)| {
            Some(db) == self.db.as_ref() && name.to_lowercase() == table.to_lowercase()
        };
        self.tables.iter().find(is).map_or(table, |(_, name)| name).to_owned()
    }
}

impl Shared {
    /// The stored name of the table in a URL.
    pub(crate) fn stored_name(&self, db: &str, table: &str) -> String {
        StoredNames::new(self, Some(db)).resolve(None, table)
    }
}
