//! Predicts a table's schema after an ALTER TABLE from the statement's clauses, because the binlog does not contain the
//! result. Later row events must match the prediction.

use millstream_binlog::{Charset, Column, ColumnType, ColumnValue, Position, TableSchema};

use crate::expr::Declared;
use crate::schema::charset::can_store;
use crate::schema::ddl::alter::{AlterTable, Clause};
use crate::schema::ddl::column::{Definition, Place};
use crate::schema::ddl::facts::{Definition as Seen, Known};
use crate::schema::ddl::literal::Literal;
use crate::schema::ddl::old_rows::{OldValue, derive};
use crate::schema::ddl::resolve::Resolver;
use crate::schema::ddl::values::{Conversion, Kept, Proof, proof, reads_the_same};
use crate::schema::ddl::volatile::{Words, is_timestamp};
use crate::schema::default::ColumnDefault;
use crate::schema::details::{Inputs, TableCollation, TableDetails};
use crate::schema::exact::labels;

/// A captured table's definition after a DDL statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Evolution {
    pub(crate) schema: TableSchema,
    /// Each column's previous ordinal; `None` for a new column.
    pub(crate) was: Vec<Option<usize>>,
    /// Each column's new default, if it has changed.
    pub(crate) defaults: Vec<Option<ColumnDefault>>,
    pub(crate) rows: Rows,
    /// Why the statement may have changed existing rows, if its prediction shows that.
    pub(crate) doubt: Option<String>,
    /// The ordinals of the columns that have another type, each with the rule by which it keeps its values.
    pub(crate) proofs: Vec<(usize, Proof)>,
    /// The ordinals of the new columns whose value in existing rows is not their stored default, each with that value.
    pub(crate) old_values: Vec<(usize, OldValue)>,
    /// The settings of the statement's session.
    pub(crate) conversion: Conversion,
    /// Whether the key's columns or sort order changed. That invalidates the key ranges that the snapshot has
    /// completed.
    pub(crate) reordered: bool,
    /// Set if the schema was read from the catalog instead of predicted.
    pub(crate) catalog: Option<FromCatalog>,
    /// The table's default collation, if the statement changes it.
    pub(crate) collation: Option<TableCollation>,
    /// The ordinals of the `TINYINT(1)` columns, if the columns were predicted from the statement.
    pub(crate) booleans: Option<Vec<usize>>,
    /// The ordinal of the column that the statement defines with `AUTO_INCREMENT`.
    pub(crate) numbered: Option<usize>,
    /// The declared number format of each column, if the columns are predicted.
    pub(crate) formats: Vec<Declared>,
    /// What the generated columns read that the statement defines, or that the catalog shows.
    pub(crate) inputs: Inputs,
    /// Whether an online migration replaced the table with a copy. The binlog does not prove that the copy has the same
    /// rows.
    pub(crate) copied: bool,
    /// Whether `IGNORE` may have deleted rows, of which Doris then has the only copy.
    pub(crate) may_lose_rows: bool,
    /// Whether the statement may have given the table its first hidden hash column.
    pub(crate) may_add_hashes: bool,
}

/// How a statement affects existing rows without logging row events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rows {
    /// Rows are unchanged, except that each new column gets one value in all of them.
    Same,
    /// The same, but some values have [another form](Kept::is_converted). A target that cannot compute them reads the rows
    /// again.
    Converted { of_key: bool },
    /// The keys are unchanged, but the values must be read again.
    Changed,
    /// A partition's rows were removed.
    Dropped,
    /// A partition's rows were replaced by others.
    Exchanged,
    /// All rows were removed.
    Emptied,
    /// The keys changed, or it is unknown which rows remain.
    Other,
}

impl Rows {
    /// The effect for a target that does not convert its values.
    pub(crate) const fn unconverted(self) -> Self {
        match self {
            Self::Converted { of_key: true } => Self::Other,
            Self::Converted { of_key: false } => Self::Changed,
            other => other,
        }
    }
}

/// Additional properties of a schema that was read from the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FromCatalog {
    /// The unique index by which rows are matched.
    pub(crate) index: Option<String>,
    /// Whether the table needs a full table scan.
    pub(crate) needs_full_scan: bool,
    pub(crate) details: TableDetails,
    /// The end of the binlog when the catalog was read. The schema may already reflect DDL up to this position.
    pub(crate) log_end: Position,
}

impl Evolution {
    /// Describes a statement that affects rows but leaves the schema unchanged.
    pub(crate) fn of_rows(schema: &TableSchema, rows: Rows) -> Self {
        let columns = schema.columns.len();
        let was = (0..columns).map(Some).collect();
        let defaults = vec![None; columns];
        Self {
            schema: schema.clone(),
            was,
            defaults,
            rows,
            doubt: None,
            proofs: Vec::new(),
            old_values: Vec::new(),
            conversion: Conversion::WORST,
            reordered: false,
            catalog: None,
            collation: None,
            booleans: None,
            numbered: None,
            formats: Vec::new(),
            inputs: Inputs::new(),
            copied: false,
            may_lose_rows: false,
            may_add_hashes: false,
        }
    }

    /// Describes the change from `known` to the catalog's definition `now`. Columns are matched by name, after the
    /// renames in `clauses`.
    pub(crate) fn seen(known: &Known<'_>, now: &Seen, clauses: &[Clause], rows: Rows) -> Self {
        let names: Vec<Option<&str>> = known.schema.columns.iter().map(|c| name_after(&c.name, clauses)).collect();
        let was = |now: &Column| names.iter().position(|name| name.is_some_and(|name| same(name, &now.name)));
        let catalog = FromCatalog {
            index: now.index.clone(),
            needs_full_scan: now.needs_full_scan,
            details: now.details.clone(),
            log_end: now.log_end.clone(),
        };
        let mut evolution = Self {
            was: now.schema.columns.iter().map(was).collect(),
            defaults: now.defaults.iter().cloned().map(Some).collect(),
            catalog: Some(catalog),
            inputs: now.inputs.clone(),
            ..Self::of_rows(&now.schema, rows)
        };
        let is_computed = |i: &usize| {
            let name = now.schema.columns.get(*i).map_or("", |column| column.name.as_str());
            let defines = |c: &Clause| matches!(c, Clause::Defines { definition, .. } if same(&definition.name, name));
            clauses.iter().any(defines) || now.defaults.get(*i).is_some_and(ColumnDefault::is_generated)
        };
        if rows == Rows::Changed && now.schema.key.iter().any(is_computed) {
            evolution.rows = Rows::Other;
        }
        evolution.with_key_compared(known.schema, Conversion::WORST)
    }

    /// The old and new definition of each surviving column.
    pub(crate) fn pairs<'a>(&'a self, before: &'a TableSchema) -> impl Iterator<Item = (&'a Column, &'a Column)> {
        self.was.iter().zip(&self.schema.columns).filter_map(|(was, now)| Some((before.columns.get((*was)?)?, now)))
    }

    /// How the column at `ordinal` keeps its values, if it has another type and a rule covers that.
    pub(crate) fn kept(&self, ordinal: usize) -> Option<Kept> {
        self.proofs.iter().find(|(at, _)| *at == ordinal).map(|(_, proof)| proof.kept)
    }

    /// The value of the column at `ordinal` in all existing rows, if the column is new and that value is known.
    pub(crate) fn in_old_rows(&self, ordinal: usize) -> Option<ColumnValue<'_>> {
        let column = self.schema.columns.get(ordinal).filter(|_| self.was.get(ordinal) == Some(&None))?;
        match self.old_values.iter().find(|(at, _)| *at == ordinal) {
            Some((_, derived)) => derived.value(column),
            None => self.defaults.get(ordinal)?.as_ref()?.value(column),
        }
    }

    /// Whether some values follow only from the statement's success in strict mode, or from its session.
    pub(crate) fn is_derived(&self) -> bool {
        !self.old_values.is_empty() || self.proofs.iter().any(|(_, proof)| proof.kept != Kept::Same)
    }

    /// Why the values of the changed and the derived columns are known, for the log.
    pub(crate) fn reasons(&self) -> Vec<String> {
        let changed = self.proofs.iter().map(|(at, proof)| (at, proof.why));
        let added = self.old_values.iter().map(|(at, _)| (at, "has the same value in all existing rows"));
        let of_column = |(at, why): (&usize, &str)| Some(format!("`{}` {why}", self.schema.columns.get(*at)?.name));
        changed.chain(added).filter_map(of_column).collect()
    }

    /// Whether an old column name now refers to a different column.
    pub(crate) fn reuses_a_name(&self, before: &TableSchema) -> bool {
        let had = |now: &Column| before.columns.iter().position(|c| same(&c.name, &now.name));
        self.schema.columns.iter().zip(&self.was).any(|(now, was)| had(now).is_some_and(|i| Some(i) != *was))
    }

    /// Whether distinct values in a column may have become equal, and would then collide in a unique index.
    pub(crate) fn merges_values(&self, before: &TableSchema) -> bool {
        self.pairs(before)
            .any(|(was, now)| was.collation != now.collation || proof(was, now, Conversion::LENIENT).is_none())
    }

    fn with_key_compared(mut self, before: &TableSchema, conversion: Conversion) -> Self {
        let key = self.schema.key.iter().map(|i| self.was.get(*i).copied().flatten());
        let same_columns = key.eq(before.key.iter().map(|i| Some(*i)));
        let pair = |(was, now): (&usize, &usize)| Some((before.columns.get(*was)?, self.schema.columns.get(*now)?));
        let parts: Vec<_> = before.key.iter().zip(&self.schema.key).filter_map(pair).collect();
        self.reordered =
            !same_columns || parts.iter().any(|(was, now)| was.ty != now.ty || was.collation != now.collation);

        let may_change = |(was, now): &(&Column, &Column)| match proof(was, now, conversion) {
            Some(Proof { kept: Kept::Text, .. }) => was.collation != now.collation,
            found => found.is_none(),
        };
        if !same_columns || parts.iter().any(may_change) {
            self.rows = Rows::Other;
            self.doubt.get_or_insert_with(|| "the key has other columns, values or collations".to_owned());
        }
        self
    }

    fn with_conversions(mut self) -> Self {
        let converted = Vec::from_iter(self.proofs.iter().filter(|(_, proof)| proof.kept.is_converted()));
        let of_key = converted.iter().any(|(at, _)| self.schema.key.contains(at));
        self.rows = match self.rows {
            Rows::Same if !converted.is_empty() => Rows::Converted { of_key },
            Rows::Changed if of_key => Rows::Other,
            rows => rows,
        };
        self
    }
}

/// A column's name after these clauses; `None` if it is dropped.
fn name_after<'a>(name: &'a str, clauses: &'a [Clause]) -> Option<&'a str> {
    let of_clause = |clause: &'a Clause| match clause {
        Clause::DropsColumn { column, .. } if same(column, name) => Some(None),
        Clause::Names { column, to, .. } if same(column, name) => Some(Some(to.as_str())),
        Clause::Defines { column, definition, .. } if same(column, name) => Some(Some(definition.name.as_str())),
        _ => None,
    };
    clauses.iter().find_map(of_clause).unwrap_or(Some(name))
}

/// Shows how the column at `ordinal` keeps its values when it is defined as `now`.
pub(crate) fn proof_of_definition(
    known: &Known<'_>,
    ordinal: usize,
    d: &Definition,
    now: &Column,
    how: Conversion,
) -> Option<Proof> {
    let was = known.schema.columns.get(ordinal)?;
    let was_numbered = known.defaults.get(ordinal) == Some(&ColumnDefault::Unknown)
        && !known.details.computed_defaults.contains(&ordinal);
    let is_numbered = d.numbered && (was.nullable || !was_numbered);
    // The stored schema does not record UNSIGNED for these types, so it may be new. Negative values then become 0.
    let is_clamped = d.unsigned
        && !how.strict
        && matches!(now.ty, ColumnType::Decimal { .. } | ColumnType::Float | ColumnType::Double);
    proof(was, now, how).filter(|_| !(d.generated || d.rounds() || is_numbered || is_clamped))
}

/// Whether the table's generated columns keep their values when `was` is redefined as `now`. Their expressions are not
/// stored, so any column may be an input.
pub(crate) fn keeps_generated(known: &Known<'_>, was: &Column, now: &Column) -> bool {
    let generated = || known.schema.columns.iter().zip(known.defaults).filter(|(_, default)| default.is_generated());
    let is_string = |column: &Column| {
        column.charset != Charset::Binary
            || matches!(column.ty, ColumnType::Binary { .. } | ColumnType::VarBinary { .. } | ColumnType::Blob { .. })
    };
    generated().next().is_none() || reads_the_same(was, now, generated().any(|(column, _)| is_string(column)))
}

struct Item {
    column: Column,
    was: Option<usize>,
    default: Option<ColumnDefault>,
    is_boolean: bool,
    format: Declared,
    /// For a new column, its value in existing rows, unless `default` gives that.
    old_value: Option<OldValue>,
    /// The expression, if the statement defines the column as a generated one.
    expression: Option<Words>,
}

impl Item {
    fn defined(definition: &Definition, column: Column, was: Option<usize>, default: ColumnDefault) -> Self {
        let is_boolean = definition.is_boolean();
        let format = definition.format();
        let expression = definition.expression.clone();
        Self { column, was, default: Some(default), is_boolean, format, old_value: None, expression }
    }
}

/// The working copy of a table definition to which the ALTER clauses are applied.
struct Table<'a> {
    known: &'a Known<'a>,
    resolver: Resolver<'a>,
    items: Vec<Item>,
    rows: Rows,
    doubt: Option<String>,
    /// By the columns' previous ordinals.
    proofs: Vec<(usize, Proof)>,
}

fn same(a: &str, b: &str) -> bool {
    a.to_lowercase() == b.to_lowercase()
}

/// Predicts the table after `alter`; `None` if that is not possible.
pub(crate) fn evolve(known: &Known<'_>, alter: &AlterTable, resolver: Resolver<'_>) -> Option<Evolution> {
    let mut table = Table { known, resolver, items: Vec::new(), rows: Rows::Same, doubt: None, proofs: Vec::new() };
    // Like the server, first handle the columns that keep their position, then the added and moved ones.
    for (ordinal, column) in known.schema.columns.iter().enumerate() {
        if name_after(&column.name, &alter.clauses).is_some() {
            table.carry_over(ordinal, column, alter)?;
        }
    }
    for clause in &alter.clauses {
        table.apply(clause)?;
    }
    table.finish(alter)
}

impl Table<'_> {
    /// Records that a column's values may change. For a key column, this changes the rows' identity.
    fn values_change(&mut self, was: Option<usize>, why: String) {
        let in_key = was.is_some_and(|ordinal| self.known.schema.key.contains(&ordinal));
        self.rows = if in_key || self.rows == Rows::Other { Rows::Other } else { Rows::Changed };

        let mode = if self.resolver.conversion.strict { "" } else { " (the rows were not checked in strict mode)" };
        self.doubt.get_or_insert(why + mode);
    }

    /// Records how redefining the column at `ordinal` as `now` affects rows. A `proof` covers the column's own values,
    /// though generated columns may still change.
    fn redefined(&mut self, ordinal: usize, before: &Column, now: &Column, proof: Option<Proof>) {
        match proof {
            None => self.values_change(Some(ordinal), format!("the server may have changed values of `{}`", now.name)),
            Some(proof) if before.ty != now.ty => self.proofs.push((ordinal, proof)),
            Some(_) => {}
        }
        if proof.is_none_or(|proof| proof.kept.is_converted()) || !keeps_generated(self.known, before, now) {
            self.generated_values_change();
        }
    }

    fn generated_values_change(&mut self) {
        let known = self.known;
        for (ordinal, (column, default)) in known.schema.columns.iter().zip(known.defaults).enumerate() {
            if default.is_generated() {
                let why = format!("the generated column `{}` may have other values", column.name);
                self.values_change(Some(ordinal), why);
            }
        }
    }

    /// Copies a surviving column into the new definition. A column that changes its position is inserted later instead.
    fn carry_over(&mut self, ordinal: usize, before: &Column, alter: &AlterTable) -> Option<()> {
        let is = |name: &String| same(name, &before.name);
        let is_boolean = self.known.details.is_boolean(ordinal);
        let mut item = Item {
            column: before.clone(),
            was: Some(ordinal),
            default: None,
            is_boolean,
            format: self.known.details.format(ordinal),
            old_value: None,
            expression: None,
        };
        let how = self.resolver.conversion;
        for clause in &alter.clauses {
            match clause {
                Clause::Names { column, to, .. } if is(column) => item.column.name.clone_from(to),
                Clause::Defines { column, definition, .. } if is(column) => {
                    let (now, default) = self.resolver.column(definition)?;
                    let proof = proof_of_definition(self.known, ordinal, definition, &now, how);
                    self.redefined(ordinal, before, &now, proof);
                    // ZEROFILL changes a number's text, on which a numeric result such as LENGTH can depend too.
                    if definition.format() != item.format {
                        self.generated_values_change();
                    }

                    let item = Item::defined(definition, now, Some(ordinal), default);
                    self.items.extend(definition.place.is_none().then_some(item));
                    return Some(());
                }
                _ => {}
            }
        }
        if alter.converts().is_some() && before.charset != Charset::Binary {
            convert(&mut item.column, self.resolver.converted()?)?;
            self.redefined(ordinal, before, &item.column, proof(before, &item.column, how));
            if matches!(self.known.defaults.get(ordinal), Some(ColumnDefault::Text(t)) if !can_store(item.column.charset, t))
            {
                item.default = Some(ColumnDefault::Unknown);
            }
        }
        self.items.push(item);
        Some(())
    }

    fn apply(&mut self, clause: &Clause) -> Option<()> {
        let before = |name: &str| self.known.schema.columns.iter().position(|c| same(&c.name, name));
        let added = |name: &str| self.items.iter().position(|item| item.was.is_none() && same(&item.column.name, name));
        match clause {
            // MariaDB lets a statement redefine a column that it adds. The first definition's position is forgotten.
            Clause::Defines { column, definition, .. } if before(column).is_none() && added(column).is_some() => {
                self.items.remove(added(column)?);
                self.add(definition, false)
            }
            Clause::DropsColumn { column, if_exists }
            | Clause::Names { column, if_exists, .. }
            | Clause::Defines { column, if_exists, .. }
                if before(column).is_none() =>
            {
                if_exists.then_some(())
            }
            Clause::Defines { column, definition, .. } if definition.place.is_some() => {
                let was = before(column);
                let (column, default) = self.resolver.column(definition)?;
                self.insert(Item::defined(definition, column, was, default), definition.place.as_ref())
            }
            Clause::Adds { columns, if_missing } => columns.iter().try_for_each(|column| self.add(column, *if_missing)),
            Clause::Default { column, default } => self.set_default(column, default),
            Clause::Renames(_)
            | Clause::Exchanges(_)
            | Clause::Extracts(_)
            | Clause::DropsPartitions
            | Clause::TruncatesPartitions
            | Clause::Changes => None,
            _ => Some(()),
        }
    }

    fn add(&mut self, definition: &Definition, if_missing: bool) -> Option<()> {
        if self.items.iter().any(|item| same(&item.column.name, &definition.name)) {
            return if_missing.then_some(());
        }
        let (column, default) = self.resolver.column(definition)?;
        // MariaDB lets a statement replace a column that a generated one reads.
        let is_replaced = self.known.schema.columns.iter().any(|old| same(&old.name, &definition.name));
        if is_replaced && self.resolver.session.mariadb {
            self.generated_values_change();
        }

        let mut old_value = None;
        if default.value(&column).is_none() {
            old_value = derive(definition, &column, &self.resolver);
            if old_value.is_none() {
                self.values_change(None, format!("the values of `{}` in existing rows are not known", column.name));
            }
        }
        self.insert(Item { old_value, ..Item::defined(definition, column, None, default) }, definition.place.as_ref())
    }

    fn set_default(&mut self, name: &str, default: &Literal) -> Option<()> {
        let item = self.items.iter_mut().find(|item| same(&item.column.name, name))?;
        item.default = Some(default.stored(&item.column, &self.resolver.session));
        if item.was.is_none() {
            // The statement gives the new column two defaults. Which one existing rows receive depends on the server.
            item.old_value = None;
            self.values_change(None, format!("the statement gives `{name}` two defaults"));
        }
        Some(())
    }

    fn insert(&mut self, item: Item, place: Option<&Place>) -> Option<()> {
        if item.was.is_some() && self.items.iter().any(|other| other.was == item.was) {
            return None;
        }
        let at = match place {
            None => self.items.len(),
            Some(Place::First) => 0,
            Some(Place::After(name)) => {
                self.items.iter().position(|item| same(&item.column.name, name))?.saturating_add(1)
            }
        };
        self.items.insert(at, item);
        Some(())
    }

    /// Runs after all clauses, because an expression may name a column that a later clause adds.
    fn mark_if_volatile(&mut self, definition: &Definition) {
        let Definition { expression: Some(expression), is_virtual: true, .. } = definition else { return };
        let is_mariadb = self.resolver.session.mariadb;
        let columns = Vec::from_iter(self.items.iter().filter_map(|item| {
            Some((&item.column, item.default.as_ref().or_else(|| self.known.defaults.get(item.was?))?))
        }));
        if !expression.are_volatile(&columns, is_mariadb) {
            return;
        }

        let defined = self.items.iter_mut().find(|item| same(&item.column.name, &definition.name));
        // `ADD IF NOT EXISTS` leaves an existing column unchanged.
        if let Some(default) = defined.and_then(|item| item.default.as_mut()).filter(|it| it.is_generated()) {
            *default = ColumnDefault::Volatile { logged: !is_mariadb };
        }
    }

    /// Whether a column becomes a `TIMESTAMP` that a generated one may read. Only the catalog has their expressions.
    fn may_make_volatile(&self) -> bool {
        let becomes_timestamp = |item: &Item| {
            let before = item.was.and_then(|was| self.known.schema.columns.get(was));
            is_timestamp(&item.column) && before.is_some_and(|before| !is_timestamp(before))
        };
        self.known.defaults.iter().any(ColumnDefault::is_generated) && self.items.iter().any(becomes_timestamp)
    }

    fn finish(mut self, alter: &AlterTable) -> Option<Evolution> {
        let known = self.known;
        let find = |items: &[Item], name: &str| items.iter().position(|item| same(&item.column.name, name));
        let defined = alter.clauses.iter().flat_map(|clause| match clause {
            Clause::Adds { columns, .. } => columns.iter().collect::<Vec<_>>(),
            Clause::Defines { definition, .. } => vec![&**definition],
            _ => Vec::new(),
        });
        let mut key: Option<Vec<usize>> = None;
        let mut numbered = None;
        for definition in defined {
            if definition.numbered {
                numbered = find(&self.items, &definition.name);
            }
            if definition.primary {
                key = Some(vec![find(&self.items, &definition.name)?]);
            }
            self.mark_if_volatile(definition);
        }
        if self.may_make_volatile() {
            return None;
        }

        for clause in &alter.clauses {
            if let Clause::AddsKey(names) = clause {
                key = Some(names.iter().map(|name| find(&self.items, name)).collect::<Option<_>>()?);
            }
        }
        let kept = known.schema.key.iter().map(|i| self.items.iter().position(|item| item.was == Some(*i)));
        let kept: Option<Vec<usize>> = kept.collect();
        let loses = known.index.is_none() && alter.clauses.contains(&Clause::DropsPrimaryKey);
        let key = match key {
            // Only the catalog can show whether the new primary key should replace the current key.
            Some(_) if known.index.is_some() || known.schema.key.is_empty() => return None,
            Some(key) => key,
            None if loses => return None,
            None => kept?,
        };
        // No index enforces a key chosen with `trust_key`, so its columns may stay nullable.
        for i in key.iter().filter(|_| !crate::schema::trusted_key::is_trusted(known.index)) {
            let column = &mut self.items.get_mut(*i)?.column;
            if known.index.is_some() && column.nullable {
                return None;
            }
            // A primary key's columns are never NULL, whatever their definitions say.
            column.nullable = false;
        }
        let Self { items, rows, resolver, doubt, proofs, .. } = self;
        let mut evolution = Evolution::of_rows(&TableSchema { columns: Vec::new(), key, ..known.schema.clone() }, rows);
        evolution.booleans =
            Some(items.iter().enumerate().filter(|(_, item)| item.is_boolean).map(|(at, _)| at).collect());
        for (at, Item { column, was, default, format, old_value, expression, .. }) in items.into_iter().enumerate() {
            evolution.proofs.extend(proofs.iter().filter(|(of, _)| Some(*of) == was).map(|(_, proof)| (at, *proof)));
            evolution.old_values.extend(old_value.map(|value| (at, value)));
            evolution.formats.push(format);
            evolution.inputs.extend(expression.map(|words| (column.name.clone(), words.into_vec())));
            evolution.schema.columns.push(column);
            evolution.was.push(was);
            evolution.defaults.push(default);
        }
        evolution.collation = resolver.new_collation(known);
        evolution.doubt = doubt;
        evolution.numbered = numbered;
        evolution.conversion = resolver.conversion;
        Some(evolution.with_key_compared(known.schema, resolver.conversion).with_conversions())
    }
}

/// Converts a text column to the collation `id`.
fn convert(column: &mut Column, id: u16) -> Option<()> {
    let now = Charset::from_collation(id).filter(|charset| *charset != Charset::Binary)?;
    // Some servers keep the bytes of labels instead of converting them.
    let has_same_bytes = |label: &String| {
        label.is_ascii() && column.charset.has_ascii() && now.has_ascii()
            || column.charset.is_utf8() && now.is_utf8() && can_store(now, label)
    };
    if now != column.charset && labels(&column.ty).is_some_and(|labels| !labels.iter().all(has_same_bytes)) {
        return None;
    }
    let before = column.charset.max_char_bytes();
    let after = now.max_char_bytes();
    let bytes = |n: u32| n.checked_div(before)?.checked_mul(after);
    match &mut column.ty {
        ColumnType::Char { max_bytes } | ColumnType::VarChar { max_bytes } => {
            // A VARCHAR that no longer fits becomes a TEXT.
            *max_bytes = bytes(*max_bytes).filter(|n| u16::try_from(*n).is_ok())?;
        }
        // The server widens the type so that existing values fit.
        ColumnType::Text { length_bytes } if after > before => *length_bytes = length_bytes.saturating_add(1).min(4),
        _ => {}
    }
    column.charset = now;
    column.collation = id;
    Some(())
}
