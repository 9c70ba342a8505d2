//! Executes SELECT over one table or subquery: filters, sorting, expressions and aggregates.

use super::errors::{Planner, sql_error};
use super::exec::{db_of, detail};
use super::expr::Expr;
use super::privileges::needs_select;
use super::proto::ColumnDef;
use super::query::{From, Select, SelectItem};
use super::value::{Aggregate, Bound, Node, Row, Scope, heading};
use super::{Fail, Outcome, Session, planner, schemata};
use crate::row::{Batch, Values, put_value};
use crate::table::{Column, Data, Model, Schema, VERSION_COL};
use crate::types::ColType;
use crate::{Fault, Release, Shared};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The protocol's number for a column type.
pub(super) fn kind(ty: &ColType) -> u8 {
    match ty {
        ColType::Boolean | ColType::TinyInt => 1,
        ColType::SmallInt => 2,
        ColType::Int => 3,
        ColType::BigInt => 8,
        ColType::Float => 4,
        ColType::Double => 5,
        ColType::Decimal { .. } => 246,
        ColType::Date => 10,
        ColType::DateTime(_) => 12,
        ColType::Time(_) => 11,
        ColType::String => 252,
        ColType::Json | ColType::Variant => 245,
        ColType::Varbinary => 253,
        _ => 254,
    }
}

/// A column of the output.
#[derive(Clone, Debug)]
enum Output {
    Column(usize),
    Version,
    Constant(Option<Vec<u8>>),
}

/// A WHERE condition. Comparisons of a column with a literal use a precomputed sort key.
#[derive(Debug)]
enum Filter {
    Compare(usize, &'static str, Vec<u8>),
    Other(Bound),
}

/// A lazy scan of a table snapshot.
#[derive(Debug)]
pub(super) struct Scan {
    schema: Arc<Schema>,
    data: Data,
    output: Vec<Output>,
    filters: Vec<Filter>,
    order: Vec<(usize, bool)>,
    offset: usize,
    limit: usize,
    deleted_too: bool,
}

/// A SELECT's answer, and the types of its columns.
pub(super) enum Selected {
    Rows(Vec<(String, ColType)>, Vec<Vec<Option<Vec<u8>>>>),
    Scan(Vec<(String, ColType)>, Scan),
}

/// A table snapshot: schema, data and live row count.
pub(super) type Source = (Arc<Schema>, Data, u64);

/// SELECT.
pub(super) fn run(shared: &Shared, session: &Session, s: &Select) -> Result<Outcome, Fail> {
    let definitions = |columns: Vec<(String, ColType)>| {
        columns.into_iter().map(|(name, ty)| ColumnDef { name, kind: kind(&ty) }).collect()
    };
    Ok(match read(shared, session, s)? {
        Selected::Rows(columns, rows) => Outcome::Rows(definitions(columns), rows),
        Selected::Scan(columns, scan) => Outcome::Scan(definitions(columns), scan),
    })
}

/// The values of a subquery with one column.
pub(super) fn one_column(shared: &Shared, session: &Session, s: &Select) -> Result<Vec<Option<Vec<u8>>>, Fail> {
    match read(shared, session, s)? {
        Selected::Rows(columns, rows) if columns.len() == 1 => Ok(rows.into_iter().flatten().collect()),
        _ => Err(detail("the simulator knows IN only for a subquery with one computed column")),
    }
}

/// EXPLAIN always fails: with the query's own error, or because plans are not simulated.
pub(super) fn explain(shared: &Shared, session: &Session, s: &Select) -> Fail {
    match read(shared, session, s) {
        Err(refused) => refused,
        Ok(_) => sql_error(shared.release(), Planner::Tables, 1105, "the simulator does not show plans"),
    }
}

fn read(shared: &Shared, session: &Session, s: &Select) -> Result<Selected, Fail> {
    let source = match &s.from {
        From::Nothing => one_row(),
        From::Numbers(count) => {
            planner::enqueue(shared, session, "numbers")?;
            numbers(*count)
        }
        From::Select(inner) => made(read(shared, session, inner)?),
        From::Table { name, at, version } => {
            if *version && shared.release() < Release::V3_0 {
                let text = "Only iceberg/hudi external table supports time travel in current version";
                return Err(sql_error(shared.release(), Planner::Tables, 5090, text));
            }
            let db = db_of(session, name.db.as_deref()).map_err(|none| {
                let text = "Current database is not set. (the simulator does not know what stands around it)";
                if shared.release() < Release::V3_0 {
                    none
                } else {
                    sql_error(shared.release(), Planner::Tables, 1105, text)
                }
            })?;
            let found = if db.eq_ignore_ascii_case("information_schema") {
                schemata::table(shared, session, &name.table, &schemata::Pushed::of(shared, &s.filter)?)
            } else {
                planner::cached(shared, session, &db, &name.table).or_else(|| shown(shared, &db, &name.table))
            };
            let table = (db.as_str(), name.table.as_str());
            let view = shared.world().dbs.get(&db).and_then(|db| db.views.get(&name.table)).cloned();
            if let Some(view) = view {
                needs_select(shared, session, table, &s.columns())?;
                let source = made(read(shared, &view.reader(session), &view.select(shared)?)?);
                return select(shared, session, s, source, false);
            }
            let Some(found) = found else { return Err(no_table(shared, s, &db, &name.table, *at)) };
            if shared.release() < Release::V3_0 {
                needs_select(shared, session, table, &[])?;
            }
            let keeps_rows = db.eq_ignore_ascii_case("information_schema") || name.table == crate::knob::CLAIMS;
            let counting = shared.opts().counting && !keeps_rows
                || shared.world().table(&db, &name.table).is_some_and(|t| t.usage.has_discarded_rows);
            let selected = select(shared, session, s, found, counting)?;
            needs_select(shared, session, table, &s.columns())?;
            planner::check_scan(shared, session, table, &s.filter)?;
            return Ok(selected);
        }
    };
    select(shared, session, s, source, false)
}

/// A table snapshot, which is stale under [`Fault::FollowerBehind`].
fn shown(shared: &Shared, db: &str, table: &str) -> Option<Source> {
    let name = format!("{db}.{table}");
    let behind = shared.standing(&name, |fault| (*fault == Fault::FollowerBehind).then_some(())).is_some();
    let mut world = shared.world();
    let now = world.snapshot(db, table)?;
    if behind {
        return Some(world.replayed.entry(name).or_insert(now).clone());
    }
    world.replayed.remove(&name);
    Some(now)
}

fn no_table(shared: &Shared, s: &Select, db: &str, table: &str, at: usize) -> Fail {
    let release = shared.release();
    let system = schemata::is_system(db);
    if system && (!db.eq_ignore_ascii_case("information_schema") || schemata::exists(release, table)) {
        return sql_error(release, Planner::Tables, 1105, format!("the simulator does not have {db}.{table}"));
    }
    let known = system || shared.world().dbs.contains_key(db);
    if !known && release < Release::V3_0 {
        return sql_error(release, Planner::Tables, 1049, format!("Unknown database '{db}'"));
    }
    if release < Release::V3_0 {
        return sql_error(release, Planner::Tables, 1051, format!("Unknown table '{table}'"));
    }
    let place = match s.places.get(at) {
        Some((line, column)) if release >= Release::V4_0 => format!("(line {line}, pos {column})"),
        _ => String::new(),
    };
    if !known {
        return sql_error(release, Planner::Tables, 1105, format!("Database [{db}] does not exist.{place}"));
    }
    sql_error(release, Planner::Tables, 1105, format!("Table [{table}] does not exist in database [{db}].{place}"))
}

fn one_row() -> Source {
    let mut batch = Batch::default();
    batch.end_row();
    (Arc::new(Schema::plain("", Vec::new())), Data::Duplicate(Arc::new(vec![(1, Arc::new(batch))])), 1)
}

/// `numbers("number" = "n")`
fn numbers(count: u64) -> Source {
    let rows = (0..count).map(|n| vec![Some(n.to_string().into_bytes())]).collect();
    made(Selected::Rows(vec![("number".into(), ColType::BigInt)], rows))
}

/// Materializes a result as the source of an outer query.
fn made(selected: Selected) -> Source {
    let mut batch = Batch::default();
    let mut push = |values: &mut dyn Iterator<Item = Option<&[u8]>>| {
        values.for_each(|v| put_value(batch.row_buffer(), v));
        batch.end_row();
    };
    let columns = match selected {
        Selected::Rows(columns, rows) => {
            rows.iter().for_each(|row| push(&mut row.iter().map(Option::as_deref)));
            columns
        }
        Selected::Scan(columns, scan) => {
            let (mut values, mut out) = (Vec::new(), Vec::new());
            for (row, version) in scan.rows() {
                let version = version.to_string();
                scan.output(row, version.as_bytes(), &mut values, &mut out);
                push(&mut out.iter().copied());
                (values, out) = (Vec::new(), Vec::new());
            }
            columns
        }
    };
    let columns = columns.iter().map(|(name, ty)| Column::plain(name, *ty)).collect();
    let rows = batch.len() as u64;
    (Arc::new(Schema::plain("", columns)), Data::Duplicate(Arc::new(vec![(1, Arc::new(batch))])), rows)
}

/// Plans a SELECT over a snapshot. Results with expressions or aggregates are computed eagerly.
pub(super) fn select(
    shared: &Shared,
    session: &Session,
    s: &Select,
    (schema, data, rows): Source,
    counting: bool,
) -> Result<Selected, Fail> {
    super::expression_limits::check(s)?;
    let hidden = session.show_hidden;
    let mut scope = Scope {
        shared,
        session,
        schema: &schema,
        called: &s.called,
        places: &s.places,
        clause: "FILTER",
        aggregates: None,
    };
    let mut filters = Vec::new();
    for condition in &s.filter {
        split(&mut scope, condition, &mut filters)?;
    }
    (scope.clause, scope.aggregates) = ("PROJECT", Some(Vec::new()));
    let mut columns: Vec<(String, Bound)> = Vec::new();
    for SelectItem { expr, name, text } in &s.items {
        if *expr == Expr::Star {
            columns.extend(all(&schema, hidden));
            continue;
        }
        let bound = scope.bind(expr)?;
        let name = match (name, expr, &bound.node) {
            (Some(name), ..) => name.clone(),
            (None, Expr::Column { .. }, Node::Column(i)) => schema.columns[*i].name.clone(),
            _ if shared.release() >= Release::V4_0 && !text.is_empty() => text.clone(),
            _ => heading(&scope, expr, &bound),
        };
        columns.push((name, bound));
    }
    let group: Vec<Bound> = s.group.iter().map(|e| scope.bind(e)).collect::<Result<_, _>>()?;
    let aggregates = scope.aggregates.take().unwrap_or_default();
    let types = columns.iter().map(|(name, bound)| (name.clone(), bound.ty)).collect();
    let mut scan = Scan {
        schema: schema.clone(),
        data,
        output: Vec::new(),
        filters,
        order: Vec::new(),
        offset: s.offset,
        limit: s.limit.unwrap_or(usize::MAX),
        deleted_too: hidden,
    };
    // An existence check needs only the row count.
    let is_first_row = (scan.offset, scan.limit) == (0, 1) && scan.filters.is_empty();
    if counting
        && is_first_row
        && let [(_, Bound { node: Node::Constant(value), .. })] = &columns[..]
    {
        return Ok(Selected::Rows(types, Vec::from_iter((rows > 0).then(|| vec![value.clone()]))));
    }
    let only_count = group.is_empty() && aggregates.iter().all(|a| a.name == "count" && a.of.is_empty());
    if counting && !(only_count && !aggregates.is_empty() && scan.filters.is_empty()) {
        return Err(detail("the simulator is in counting mode: it does not keep rows, and only supports COUNT(*)"));
    }
    if !aggregates.is_empty() || !group.is_empty() {
        let known = (only_count && scan.filters.is_empty() && !hidden).then_some(rows);
        let mut rows = aggregated(&scan, &columns, &aggregates, &group, known);
        sort_output(shared, s, &columns, &mut rows)?;
        return Ok(Selected::Rows(types, rows.into_iter().skip(scan.offset).take(scan.limit).collect()));
    }
    scope.clause = "SORT";
    for (by, descending) in &s.order {
        scan.order.push((ordered_by(&mut scope, by, &columns)?, *descending));
    }
    let plain = |(_, bound): &(String, Bound)| match &bound.node {
        Node::Column(i) => Some(Output::Column(*i)),
        Node::Version => Some(Output::Version),
        Node::Constant(value) => Some(Output::Constant(value.clone())),
        _ => None,
    };
    if let Some(output) = columns.iter().map(plain).collect() {
        scan.output = output;
        return Ok(Selected::Scan(types, scan));
    }
    let rows = scan.rows().map(|(row, version)| {
        let (values, version) = (Values(row).collect::<Vec<_>>(), version.to_string());
        let row = Row { values: &values, version: version.as_bytes(), aggregates: &[] };
        columns.iter().map(|(_, bound)| bound.value(row).map(std::borrow::Cow::into_owned)).collect()
    });
    Ok(Selected::Rows(types, rows.collect()))
}

/// What `*` stands for.
fn all(schema: &Schema, hidden: bool) -> Vec<(String, Bound)> {
    let mut columns = Vec::new();
    let version = || (VERSION_COL.to_owned(), Bound { node: Node::Version, ty: ColType::BigInt });
    for (i, c) in schema.columns.iter().enumerate().filter(|(_, c)| hidden || !c.hidden) {
        columns.push((c.name.clone(), Bound { node: Node::Column(i), ty: c.ty }));
        if schema.delete_sign() == Some(i) && schema.model == Model::Unique {
            columns.push(version());
        }
    }
    columns
}

/// Resolves an ORDER BY item by column name, position or alias.
fn ordered_by(scope: &mut Scope<'_>, by: &Expr, columns: &[(String, Bound)]) -> Result<usize, Fail> {
    let given = match by {
        Expr::Number(n) => n.parse::<usize>().ok().and_then(|n| columns.get(n.checked_sub(1)?)),
        Expr::Column { name, .. } if scope.schema.column(name).is_none() => columns.iter().find(|(n, _)| n == name),
        _ => None,
    };
    let node = match given {
        Some((_, bound)) => bound.node.clone(),
        None => scope.bind(by)?.node,
    };
    match node {
        Node::Column(i) => Ok(i),
        _ => Err(detail("the simulator does not order rows by what is computed")),
    }
}

/// Splits a condition at its top-level ANDs.
fn split(scope: &mut Scope<'_>, e: &Expr, out: &mut Vec<Filter>) -> Result<(), Fail> {
    if let Expr::Binary("AND", a, b) = e {
        split(scope, a, out)?;
        return split(scope, b, out);
    }
    let bound = scope.bind(e)?;
    if let Node::Compare(op, _, a, b) = &bound.node
        && let (Node::Column(i), Node::Constant(Some(value))) = (&a.node, &b.node)
    {
        // A literal may be longer than the column: it is compared, not stored.
        let ty = match a.ty {
            ColType::Char(_) | ColType::Varchar(_) => ColType::String,
            ty => ty,
        };
        let (mut canonical, mut key) = (Vec::new(), Vec::new());
        if ty.cast(value, &mut canonical).is_ok() {
            ty.order_key(&canonical, &mut key);
            out.push(Filter::Compare(*i, op, key));
            return Ok(());
        }
    }
    out.push(Filter::Other(bound));
    Ok(())
}

/// A group's first row and accumulators.
type Group = (Vec<u8>, Vec<Accumulator>);

/// One row for each group.
fn aggregated(
    scan: &Scan,
    columns: &[(String, Bound)],
    aggregates: &[Aggregate],
    group: &[Bound],
    known: Option<u64>,
) -> Vec<Vec<Option<Vec<u8>>>> {
    let mut groups: BTreeMap<Vec<Option<Vec<u8>>>, Group> = BTreeMap::new();
    let new = || vec![Accumulator::default(); aggregates.len()];
    if group.is_empty() {
        groups.insert(Vec::new(), (Vec::new(), new()));
    }
    if let (Some(rows), Some((_, sums))) = (known, groups.values_mut().next()) {
        sums.iter_mut().for_each(|sum| sum.count = rows);
    } else {
        for (row, version) in scan.matching() {
            let (values, version) = (Values(row).collect::<Vec<_>>(), version.to_string());
            let seen = Row { values: &values, version: version.as_bytes(), aggregates: &[] };
            let key = group.iter().map(|g| g.value(seen).map(std::borrow::Cow::into_owned)).collect();
            let (first, sums) = groups.entry(key).or_insert_with(|| (row.to_vec(), new()));
            if first.is_empty() {
                *first = row.to_vec();
            }
            for (aggregate, sum) in aggregates.iter().zip(sums) {
                sum.add(aggregate, seen);
            }
        }
    }
    let finished = |(first, sums): Group| {
        let mut values: Vec<_> = Values(&first).collect();
        values.resize(scan.schema.columns.len(), None);
        let results: Vec<_> = aggregates.iter().zip(sums).map(|(a, sum)| sum.end(a)).collect();
        let row = Row { values: &values, version: b"", aggregates: &results };
        columns.iter().map(|(_, bound)| bound.value(row).map(std::borrow::Cow::into_owned)).collect()
    };
    groups.into_values().map(finished).collect()
}

/// An aggregate's accumulator.
#[derive(Clone, Debug, Default)]
struct Accumulator {
    count: u64,
    /// The sum of integers, or of unscaled decimals.
    whole: i128,
    double: f64,
    /// The sort key of the minimum or maximum so far, and its value.
    best: Option<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Accumulator {
    fn add(&mut self, a: &Aggregate, row: Row<'_>) {
        let Some(first) = a.of.first() else {
            self.count += 1;
            return;
        };
        let by = if a.name.ends_with("_by") { a.of.get(1).unwrap_or(first) } else { first };
        let Some(value) = by.value(row) else { return };
        self.count += 1;
        match a.name {
            "count" => {}
            "sum" => {
                let text = String::from_utf8_lossy(&value).into_owned();
                self.whole = self.whole.wrapping_add(text.replace('.', "").parse().unwrap_or(0));
                self.double += text.parse::<f64>().unwrap_or(0.0);
            }
            name => {
                let mut key = Vec::new();
                by.ty.order_key(&value, &mut key);
                let least = name.starts_with("min");
                if self.best.as_ref().is_none_or(|(best, _)| if least { key < *best } else { key > *best }) {
                    self.best = Some((key, first.value(row).map(std::borrow::Cow::into_owned)));
                }
            }
        }
    }

    fn end(self, a: &Aggregate) -> Option<Vec<u8>> {
        match (a.name, a.of.first().map(|of| of.ty)) {
            ("count", _) | (_, None) => Some(self.count.to_string().into_bytes()),
            ("sum", _) if self.count == 0 => None,
            ("sum", Some(ty)) if ty.is_floating() => {
                let mut out = Vec::new();
                ColType::Double.cast(format!("{:e}", self.double).as_bytes(), &mut out).ok()?;
                Some(out)
            }
            ("sum", Some(ColType::Decimal { scale, .. })) => {
                let mut out = Vec::new();
                let text = format!("{}e-{scale}", self.whole);
                ColType::Decimal { precision: 38, scale }.cast(text.as_bytes(), &mut out).ok()?;
                Some(out)
            }
            ("sum", Some(ColType::LargeInt)) => Some(self.whole.to_string().into_bytes()),
            // A BIGINT sum wraps around on overflow, so truncate it to 64 bits.
            ("sum", _) => Some((self.whole << 64 >> 64).to_string().into_bytes()),
            _ => self.best.and_then(|(_, value)| value),
        }
    }
}

/// Sorts aggregated rows by output columns.
fn sort_output(
    shared: &Shared,
    s: &Select,
    columns: &[(String, Bound)],
    rows: &mut [Vec<Option<Vec<u8>>>],
) -> Result<(), Fail> {
    let mut order = Vec::new();
    for (by, descending) in &s.order {
        let found = columns.iter().zip(&s.items).position(|((name, _), item)| match by {
            Expr::Column { name: by, .. } => name.eq_ignore_ascii_case(by),
            by => item.expr == *by,
        });
        let number =
            if let Expr::Number(n) = by { n.parse::<usize>().ok().and_then(|n| n.checked_sub(1)) } else { None };
        let Some(column) = found.or(number).filter(|i| *i < columns.len()) else {
            let text = "the simulator does not order groups by what it does not show";
            return Err(sql_error(shared.release(), Planner::Tables, 1105, text));
        };
        order.push((column, *descending));
    }
    rows.sort_by_cached_key(|row| {
        let mut key = Vec::new();
        for (column, descending) in &order {
            order_key(&columns[*column].1.ty, row[*column].as_deref(), *descending, &mut key);
        }
        key
    });
    Ok(())
}

fn order_key(ty: &ColType, value: Option<&[u8]>, descending: bool, out: &mut Vec<u8>) {
    let start = out.len();
    match value {
        None => out.push(0),
        Some(v) => {
            out.push(1);
            ty.order_key(v, out);
        }
    }
    if descending {
        out[start..].iter_mut().for_each(|b| *b = !*b);
    }
}

impl Scan {
    /// Whether an encoded row fulfils the conditions.
    pub(super) fn hits(&self, row: &[u8]) -> bool {
        self.matches(row, 0)
    }

    fn matches(&self, row: &[u8], version: u32) -> bool {
        if self.filters.is_empty() {
            return true;
        }
        let values: Vec<_> = Values(row).collect();
        let mut key = Vec::new();
        self.filters.iter().all(|filter| match filter {
            Filter::Compare(column, op, literal) => {
                let Some(value) = values[*column] else { return false };
                key.clear();
                self.schema.columns[*column].ty.order_key(value, &mut key);
                match *op {
                    "=" => key == *literal,
                    "<>" | "!=" => key != *literal,
                    "<" => key < *literal,
                    "<=" => key <= *literal,
                    ">" => key > *literal,
                    _ => key >= *literal,
                }
            }
            Filter::Other(bound) => {
                let version = version.to_string();
                let row = Row { values: &values, version: version.as_bytes(), aggregates: &[] };
                bound.test(row) == Some(true)
            }
        })
    }

    fn order_is_natural(&self) -> bool {
        self.schema.model == Model::Unique
            && self.order.len() <= self.schema.keys
            && self.order.iter().enumerate().all(|(i, (c, descending))| i == *c && !descending)
    }

    fn matching(&self) -> impl Iterator<Item = (&[u8], u32)> + Send + '_ {
        self.candidates().filter(|(row, version)| self.matches(row, *version))
    }

    /// The rows within the bounds that the conditions set for the key's first column.
    fn candidates(&self) -> Box<dyn Iterator<Item = (&[u8], u32)> + Send + '_> {
        let Data::Unique(rows) = &self.data else { return self.data.iter(self.deleted_too) };
        let bound = |operators: [&str; 3]| {
            self.filters.iter().find_map(|filter| match filter {
                Filter::Compare(0, op, literal) if operators.contains(op) => {
                    Some(Box::<[u8]>::from([&[1], &literal[..]].concat()))
                }
                _ => None,
            })
        };
        let (low, high) = (bound(["=", ">", ">="]).unwrap_or_default(), bound(["=", "<", "<="]));
        let within = rows
            .range(low..)
            .take_while(move |(key, _)| high.as_ref().is_none_or(|high| *key < high || key.starts_with(high)));
        Box::new(within.filter(|(_, e)| self.deleted_too || !e.mark.deleted).map(|(_, e)| (&*e.row, e.version)))
    }

    /// The rows asked for, in order.
    pub(super) fn rows(&self) -> Box<dyn Iterator<Item = (&[u8], u32)> + Send + '_> {
        if self.order.is_empty() || self.order_is_natural() {
            return Box::new(self.matching().skip(self.offset).take(self.limit));
        }
        let mut sorted: Vec<_> = self.matching().map(|r| (self.sort_key(r.0), r)).collect();
        sorted.sort_by(|a, b| a.0.cmp(&b.0));
        Box::new(sorted.into_iter().map(|(_, r)| r).skip(self.offset).take(self.limit))
    }

    fn sort_key(&self, row: &[u8]) -> Vec<u8> {
        let values: Vec<_> = Values(row).collect();
        let mut out = Vec::new();
        for (column, descending) in &self.order {
            order_key(&self.schema.columns[*column].ty, values[*column], *descending, &mut out);
        }
        out
    }

    /// Writes a row's selected columns to `out`. `values` is a scratch buffer.
    pub(super) fn output<'a>(
        &'a self,
        row: &'a [u8],
        version: &'a [u8],
        values: &mut Vec<Option<&'a [u8]>>,
        out: &mut Vec<Option<&'a [u8]>>,
    ) {
        values.clear();
        values.extend(Values(row));
        out.clear();
        out.extend(self.output.iter().map(|o| match o {
            Output::Column(i) => values[*i],
            Output::Version => Some(version),
            Output::Constant(v) => v.as_deref(),
        }));
    }

    /// Whether the version column is asked for.
    pub(super) fn wants_version(&self) -> bool {
        self.output.iter().any(|o| matches!(o, Output::Version))
    }
}
