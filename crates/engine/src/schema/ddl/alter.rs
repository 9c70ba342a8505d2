//! Parses the clauses of ALTER TABLE. A result of `None` means that the statement cannot be parsed.

use crate::schema::ddl::TableName;
use crate::schema::ddl::column::{Collating, Definition, definition};
use crate::schema::ddl::cursor::is_primary;
use crate::schema::ddl::cursor::{Cursor, at_clause_end, skip, word_or_text};
use crate::schema::ddl::literal::{Literal, literal};
use crate::schema::ddl::partitions::{PartitionChange, partition_change};
use crate::schema::ddl::token::Token;

/// ALTER TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AlterTable {
    pub(crate) table: TableName,
    /// IGNORE silently deletes rows that violate the new definition (MariaDB, and MySQL before 5.7).
    pub(crate) ignore: bool,
    pub(crate) clauses: Vec<Clause>,
    pub(crate) partitions: Option<PartitionChange>,
}

/// What one clause does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Clause {
    /// Changes no columns, key or rows. With `checks`, rows are validated, and a violation is an error unless IGNORE is
    /// given.
    Same {
        checks: bool,
    },
    /// Adds a foreign key.
    ForeignKey,
    /// Adds an index.
    AddsIndex {
        unique: bool,
    },
    /// An index is dropped, renamed or hidden.
    DropsIndex(String),
    /// Adds columns. With `if_missing` (IF NOT EXISTS), existing ones are skipped.
    Adds {
        columns: Vec<Definition>,
        if_missing: bool,
    },
    /// Drops the primary key.
    DropsPrimaryKey,
    /// Adds a primary key on these columns.
    AddsKey(Vec<String>),
    /// CONVERT TO CHARACTER SET.
    Converts(Collating),
    /// The table gets another default character set or collation. Existing columns keep theirs.
    Collates(Collating),
    DropsPartitions,
    TruncatesPartitions,
    /// MODIFY or CHANGE COLUMN. With `if_exists`, a missing column is skipped.
    Defines {
        column: String,
        if_exists: bool,
        definition: Box<Definition>,
    },
    /// Drops a column.
    DropsColumn {
        column: String,
        if_exists: bool,
    },
    /// Renames a column.
    Names {
        column: String,
        to: String,
        if_exists: bool,
    },
    /// Changes a column's default without changing rows.
    Default {
        column: String,
        default: Literal,
    },
    /// Renames the table.
    Renames(TableName),
    /// Moves rows to or from another table.
    Exchanges(TableName),
    /// Turns a partition into this new table.
    Extracts(TableName),
    /// Changes rows or columns in another way, or is not recognized.
    Changes,
}

impl AlterTable {
    /// Whether the statement drops, truncates or exchanges a partition, or may omit values of a list.
    pub(crate) fn loses_partition(&self) -> bool {
        if matches!(self.partitions, Some(PartitionChange::Redefines { .. })) {
            return self.clauses.last() == Some(&Clause::Changes);
        }
        matches!(
            self.clauses.last(),
            Some(Clause::DropsPartitions | Clause::TruncatesPartitions | Clause::Exchanges(_) | Clause::Extracts(_))
        )
    }

    /// The old and the new name of each column that the statement renames.
    pub(crate) fn column_renames(&self) -> Vec<(&str, &str)> {
        let names = self.clauses.iter().filter_map(|clause| match clause {
            Clause::Names { column, to, .. } => Some((&**column, &**to)),
            Clause::Defines { column, definition, .. } => Some((&**column, &*definition.name)),
            _ => None,
        });
        names.filter(|(from, to)| from != to).collect()
    }

    /// The columns that get the values of others, by a rename or as generated columns, each after a name that it reads.
    /// All names are in lower case.
    pub(crate) fn derived_columns(&self) -> Vec<(String, String)> {
        let renames = self.column_renames().into_iter();
        let mut all = Vec::from_iter(renames.map(|(from, to)| (from.to_lowercase(), to.to_lowercase())));

        let definitions = self.clauses.iter().flat_map(|clause| match clause {
            Clause::Adds { columns, .. } => columns.as_slice(),
            Clause::Defines { definition, .. } => core::slice::from_ref(&**definition),
            _ => &[],
        });
        for definition in definitions {
            let inputs = definition.expression.clone().unwrap_or_default().into_vec();
            all.extend(inputs.into_iter().map(|input| (input, definition.name.to_lowercase())));
        }
        all
    }

    /// The character set and collation of a CONVERT TO clause.
    pub(crate) fn converts(&self) -> Option<&Collating> {
        self.clauses.iter().find_map(|clause| if let Clause::Converts(to) = clause { Some(to) } else { None })
    }

    /// The new default character set and collation of the table, which may be named in separate clauses.
    pub(crate) fn default_collating(&self) -> Option<Collating> {
        let named =
            self.clauses.iter().filter_map(|c| if let Clause::Collates(to) = c { Some(to.clone()) } else { None });
        named.reduce(|a, b| Collating { charset: b.charset.or(a.charset), collation: b.collation.or(a.collation), ..b })
    }

    /// The table's new name, if the statement renames it.
    pub(crate) fn renamed(&self) -> Option<&TableName> {
        self.clauses.iter().find_map(|clause| if let Clause::Renames(name) = clause { Some(name) } else { None })
    }

    /// The other tables named in `EXCHANGE PARTITION`, `CONVERT PARTITION` or `CONVERT TABLE`.
    pub(crate) fn others(&self) -> impl Iterator<Item = &TableName> {
        self.clauses.iter().filter_map(|clause| match clause {
            Clause::Exchanges(name) | Clause::Extracts(name) => Some(name),
            _ => None,
        })
    }

    /// Whether an empty table is still empty and has its name after the statement.
    pub(crate) fn adds_no_rows(&self) -> bool {
        self.renamed().is_none() && self.others().next().is_none() && !self.clauses.contains(&Clause::Changes)
    }

    /// Whether the statement adds a constraint that existing rows may violate.
    pub(crate) fn checks_rows(&self) -> bool {
        self.clauses.iter().any(|clause| match clause {
            Clause::Same { checks } => *checks,
            Clause::AddsIndex { unique } => *unique,
            Clause::ForeignKey | Clause::AddsKey(_) => true,
            Clause::Adds { columns, .. } => columns.iter().any(|column| column.unique || column.primary),
            Clause::Defines { definition, .. } => definition.unique || definition.primary,
            _ => false,
        })
    }

    pub(crate) fn adds_unique_index(&self) -> bool {
        self.clauses.iter().any(|clause| match clause {
            Clause::AddsIndex { unique } => *unique,
            Clause::Adds { columns, .. } => columns.iter().any(|column| column.unique),
            Clause::Defines { definition, .. } => definition.unique,
            _ => false,
        })
    }

    /// Whether the catalog shows the same columns and unique indexes after the statement.
    pub(crate) fn keeps_definition(&self) -> bool {
        let is_neutral = |it: &Clause| {
            matches!(
                it,
                Clause::Same { .. } | Clause::ForeignKey | Clause::AddsIndex { unique: false } | Clause::Renames(_)
            )
        };
        !self.ignore && self.clauses.iter().all(is_neutral)
    }

    /// Whether the statement may complete a unique index on `NOT NULL` columns.
    pub(crate) fn may_add_unique_key(&self) -> bool {
        let requires_value = |clause: &Clause| matches!(clause, Clause::Defines { definition, .. } if definition.nullable == Some(false));
        self.adds_unique_index() || self.clauses.iter().any(requires_value)
    }

    /// Whether the statement leaves columns and rows unchanged, whatever the table's schema is.
    pub(crate) fn is_harmless(&self) -> bool {
        let ignore = self.ignore;
        self.clauses.iter().all(|clause| match clause {
            Clause::Same { checks } => !(ignore && *checks),
            Clause::ForeignKey => !ignore,
            Clause::AddsIndex { unique } => !(ignore && *unique),
            Clause::DropsIndex(_) | Clause::Collates(_) => true,
            _ => false,
        })
    }
}

const SAME: Clause = Clause::Same { checks: false };
const CHECKED: Clause = Clause::Same { checks: true };

/// Parses the rest of `ALTER … TABLE`.
pub(crate) fn alter_table(c: &mut Cursor<'_>, ignore: bool) -> Option<AlterTable> {
    c.if_exists()?;
    let table = c.table()?;
    c.lock_wait();
    let partitions = partition_change(c.clone());

    let mut clauses = Vec::new();
    while c.peek().is_some() && !c.is_symbol(b';') {
        clauses.push(clause(c)?);
        if c.take_symbol(b',') && c.peek().is_none() {
            return None;
        }
    }
    c.end()?;
    Some(AlterTable { table, ignore, clauses, partitions })
}

/// Parses one clause, up to the next comma. A trailing partitioning clause is not preceded by a comma.
fn clause(c: &mut Cursor<'_>) -> Option<Clause> {
    if let Some(partitions) = partitions(c)? {
        return Some(partitions);
    }
    let found = if c.take("ADD") {
        add(c)?
    } else if c.take("DROP") {
        drop_part(c)?
    } else if c.take("ALTER") {
        alter_part(c)?
    } else if c.take("RENAME") {
        rename(c)?
    } else if c.take("MODIFY") {
        return define(c, false);
    } else if c.take("CHANGE") {
        return define(c, true);
    } else if c.take_all(&["CONVERT", "TO"]) {
        converts(c)?
    } else if c.take_any(&["ENABLE", "DISABLE"]) {
        if c.take("KEYS") { SAME } else { Clause::Changes }
    } else if c.take_any(&["WITH", "WITHOUT"]) {
        if c.take("VALIDATION") { SAME } else { Clause::Changes }
    } else if c.take_any(&["ALGORITHM", "LOCK"]) {
        c.take_symbol(b'=');
        c.next()?;
        SAME
    } else if c.take_all(&["ORDER", "BY"]) {
        // Only column names can follow.
        return to_the_end(c, SAME);
    } else if c.take_any(&["FORCE", "SECONDARY_LOAD", "SECONDARY_UNLOAD"]) {
        SAME
    } else {
        return options(c);
    };
    skip(c)?;
    Some(found)
}

/// Parses a partition operation, which is always the last clause.
fn partitions(c: &mut Cursor<'_>) -> Option<Option<Clause>> {
    const HARMLESS: [&str; 6] = ["REBUILD", "OPTIMIZE", "ANALYZE", "CHECK", "REPAIR", "COALESCE"];
    let found = if c.take_all(&["PARTITION", "BY"]) || c.take_all(&["ADD", "PARTITION"]) {
        CHECKED
    } else if c.take_all(&["REMOVE", "PARTITIONING"]) {
        SAME
    } else if HARMLESS.iter().any(|word| c.take_all(&[word, "PARTITION"])) {
        CHECKED
    } else if c.take_all(&["REORGANIZE", "PARTITION"]) {
        // New RANGE partitions must cover the old ones, but a row that matches no new LIST partition is silently
        // deleted.
        if has_value_list(c.clone()) { Clause::Changes } else { CHECKED }
    } else if c.take_all(&["EXCHANGE", "PARTITION"]) {
        c.name()?;
        c.all(&["WITH", "TABLE"])?;
        Clause::Exchanges(c.table()?)
    } else if c.take_all(&["CONVERT", "PARTITION"]) {
        c.name()?;
        c.all(&["TO", "TABLE"])?;
        Clause::Extracts(c.table()?)
    } else if c.take_all(&["CONVERT", "TABLE"]) {
        Clause::Exchanges(c.table()?)
    } else if c.take_all(&["DROP", "PARTITION"]) {
        Clause::DropsPartitions
    } else if c.take_all(&["TRUNCATE", "PARTITION"]) {
        Clause::TruncatesPartitions
    } else if c.take_any(&["DISCARD", "IMPORT"]) {
        Clause::Changes
    } else {
        return Some(None);
    };
    to_the_end(c, found).map(Some)
}

fn has_value_list(mut c: Cursor<'_>) -> bool {
    while !c.take_all(&["VALUES", "IN"]) {
        if c.next().is_none() {
            return false;
        }
    }
    true
}

fn to_the_end(c: &mut Cursor<'_>, found: Clause) -> Option<Clause> {
    while c.peek().is_some() && !c.is_symbol(b';') {
        c.step()?;
    }
    Some(found)
}

fn add(c: &mut Cursor<'_>) -> Option<Clause> {
    if c.take("CONSTRAINT") {
        c.if_exists()?;
        // The constraint name is optional.
        if !c.is_any(&["UNIQUE", "FOREIGN", "CHECK", "PRIMARY"]) {
            c.next();
        }
        return Some(constraint(c).unwrap_or(Clause::Changes));
    }
    if let Some(found) = constraint(c) {
        return Some(found);
    }
    if c.take_any(&["INDEX", "KEY", "FULLTEXT", "SPATIAL"]) {
        return Some(Clause::AddsIndex { unique: false });
    }
    // `SYSTEM VERSIONING`, `PERIOD FOR SYSTEM_TIME (…)`
    if c.clone().take_all(&["SYSTEM", "VERSIONING"]) || c.clone().take_all(&["PERIOD", "FOR"]) {
        return Some(Clause::Changes);
    }
    c.take("COLUMN");
    let if_missing = c.if_exists()?;
    let mut ahead = c.clone();
    let Some(columns) = columns(&mut ahead) else { return Some(Clause::Changes) };
    *c = ahead;
    Some(Clause::Adds { columns, if_missing })
}

/// Parses one column definition or a parenthesized list.
fn columns(c: &mut Cursor<'_>) -> Option<Vec<Definition>> {
    const INDEXES: [&str; 9] =
        ["INDEX", "KEY", "UNIQUE", "PRIMARY", "FULLTEXT", "SPATIAL", "CONSTRAINT", "FOREIGN", "CHECK"];
    let inside = c.take_symbol(b'(');
    let mut columns = Vec::new();
    loop {
        if c.is_any(&INDEXES) {
            return None;
        }
        let name = c.name()?;
        columns.push(definition(c, name, inside)?);
        if !inside || !c.take_symbol(b',') {
            break;
        }
    }
    (!inside || c.take_symbol(b')')).then_some(columns)
}

/// Parses the rest of CONVERT TO.
fn converts(c: &mut Cursor<'_>) -> Option<Clause> {
    let mut to = Collating::default();
    while to.take(c)? {}
    Some(if to.charset.is_some() { Clause::Converts(to) } else { Clause::Changes })
}

fn constraint(c: &mut Cursor<'_>) -> Option<Clause> {
    if c.take("UNIQUE") {
        Some(Clause::AddsIndex { unique: true })
    } else if c.take("FOREIGN") {
        Some(Clause::ForeignKey)
    } else if c.take("CHECK") {
        Some(CHECKED)
    } else {
        c.take_all(&["PRIMARY", "KEY"]).then(|| primary_key(c).map_or(Clause::Changes, Clause::AddsKey))
    }
}

/// Parses the columns of a primary key. `None` unless all are indexed in full.
fn primary_key(c: &Cursor<'_>) -> Option<Vec<String>> {
    let mut c = c.clone();
    while !c.take_symbol(b'(') {
        c.next()?;
    }
    let mut names = Vec::new();
    loop {
        names.push(c.name()?);
        c.take_any(&["ASC", "DESC"]);
        if !c.take_symbol(b',') {
            return c.take_symbol(b')').then_some(names);
        }
    }
}

fn drop_part(c: &mut Cursor<'_>) -> Option<Clause> {
    if c.take_all(&["FOREIGN", "KEY"]) || c.take("CHECK") {
        return Some(SAME);
    }
    if c.take_all(&["PRIMARY", "KEY"]) {
        return Some(Clause::DropsPrimaryKey);
    }
    if c.take_all(&["SYSTEM", "VERSIONING"]) || c.take_all(&["PERIOD", "FOR"]) {
        return Some(Clause::Changes);
    }
    if c.take_any(&["INDEX", "KEY", "CONSTRAINT"]) {
        c.if_exists()?;
        return Some(lost(c.name()?));
    }
    c.take("COLUMN");
    let if_exists = c.if_exists()?;
    Some(Clause::DropsColumn { column: c.name()?, if_exists })
}

pub(super) fn lost(index: String) -> Clause {
    if is_primary(&index) { Clause::DropsPrimaryKey } else { Clause::DropsIndex(index) }
}

fn alter_part(c: &mut Cursor<'_>) -> Option<Clause> {
    if c.take_any(&["CHECK", "CONSTRAINT"]) {
        return Some(CHECKED);
    }
    if c.take_any(&["INDEX", "KEY"]) {
        c.if_exists()?;
        let index = c.name()?;
        return Some(if c.take_any(&["INVISIBLE", "IGNORED"]) { lost(index) } else { SAME });
    }
    c.take("COLUMN");
    c.if_exists()?;
    let column = c.name()?;
    Some(if c.take_all(&["SET", "DEFAULT"]) {
        Clause::Default { column, default: literal(c).filter(|_| at_clause_end(c)).unwrap_or(Literal::Other) }
    } else if c.take_all(&["DROP", "DEFAULT"]) {
        Clause::Default { column, default: Literal::Missing }
    } else if c.take("SET") && c.take_any(&["VISIBLE", "INVISIBLE"]) {
        SAME
    } else {
        Clause::Changes
    })
}

fn rename(c: &mut Cursor<'_>) -> Option<Clause> {
    if c.take_any(&["INDEX", "KEY"]) {
        c.if_exists()?;
        return Some(lost(c.name()?));
    }
    if c.take("COLUMN") {
        let if_exists = c.if_exists()?;
        let column = c.name()?;
        c.all(&["TO"])?;
        return Some(Clause::Names { column, to: c.name()?, if_exists });
    }
    if !c.take_any(&["TO", "AS"]) {
        c.take_symbol(b'=');
    }
    Some(Clause::Renames(c.table()?))
}

/// Parses the rest of MODIFY or, with `twice`, of CHANGE, which has an old and a new name.
fn define(c: &mut Cursor<'_>, twice: bool) -> Option<Clause> {
    c.take("COLUMN");
    let if_exists = c.if_exists()?;
    let column = c.name()?;
    let name = if twice { c.name()? } else { column.clone() };
    Some(Clause::Defines { column, if_exists, definition: Box::new(definition(c, name, false)?) })
}

/// Parses a sequence of table options of the form `name [=] value`.
pub(super) fn options(c: &mut Cursor<'_>) -> Option<Clause> {
    /// Options that do not affect the content of rows.
    const HARMLESS: [&str; 31] = [
        "AUTO_INCREMENT",
        "AUTOEXTEND_SIZE",
        "AVG_ROW_LENGTH",
        "CHECKSUM",
        "COMMENT",
        "COMPRESSION",
        "CONNECTION",
        "DELAY_KEY_WRITE",
        "ENCRYPTED",
        "ENCRYPTION",
        "ENCRYPTION_KEY_ID",
        "ENGINE_ATTRIBUTE",
        "INSERT_METHOD",
        "KEY_BLOCK_SIZE",
        "MAX_ROWS",
        "MIN_ROWS",
        "PACK_KEYS",
        "PAGE_CHECKSUM",
        "PAGE_COMPRESSED",
        "PAGE_COMPRESSION_LEVEL",
        "PASSWORD",
        "ROW_FORMAT",
        "SECONDARY_ENGINE",
        "SECONDARY_ENGINE_ATTRIBUTE",
        "STATS_AUTO_RECALC",
        "STATS_PERSISTENT",
        "STATS_SAMPLE_PAGES",
        "STORAGE",
        "TABLE_CHECKSUM",
        "TABLESPACE",
        "TRANSACTIONAL",
    ];
    let mut found = SAME;
    let mut collating = Collating::default();
    while !at_clause_end(c) {
        c.take("DEFAULT");
        if collating.take(c)? {
            continue;
        }
        let is_engine = c.take_any(&["ENGINE", "TYPE"]);
        let known = is_engine
            || c.take_all(&["DATA", "DIRECTORY"])
            || c.take_all(&["INDEX", "DIRECTORY"])
            || option_name(c).is_some_and(|name| HARMLESS.iter().any(|known| name.eq_ignore_ascii_case(known)));
        if !known {
            found = Clause::Changes;
            skip(c)?;
            continue;
        }
        c.take_symbol(b'=');
        c.take_symbol(b'-');
        let value = word_or_text(c)?;
        if is_engine && !value.eq_ignore_ascii_case("InnoDB") {
            found = Clause::Changes;
        }
    }
    Some(if found == SAME && collating != Collating::default() { Clause::Collates(collating) } else { found })
}

/// MariaDB prints names of an engine's own options in backticks.
fn option_name(c: &mut Cursor<'_>) -> Option<String> {
    match c.peek()? {
        Token::Word(_) | Token::Name(_) => c.name(),
        _ => None,
    }
}
