//! Applies the condition of `verify --where` or `erase` to a target and its source table.
//!
//! The condition is about values as Doris has them. The source's SQL may select more rows, as by a collation.

use std::sync::Arc;

use millstream_binlog::{Column, ColumnType};
use millstream_doris_sink::internal::verify::Layout;
use millstream_doris_sink::internal::{ExistingTable, literal};

use super::keys;
use super::rows::{Range, Rows};
use crate::expr::condition::{Condition, Order, Term, any_of};
use crate::schema::ident::quoted;
use crate::schema::shape::Origin;
use crate::snapshot::pool::TableReader;
use crate::verify::context::{Context, Described};
use crate::verify::link::Halt;
use crate::verify::subject::Subject;

const EPOCH: &str = "1970-01-01";

/// A source column that a condition names.
struct Named<'s> {
    ordinal: usize,
    source: &'s Column,
    /// Its name in Doris.
    shown: &'s str,
    /// Set if Doris has a result of this expression instead of the value.
    formula: Option<&'s str>,
}

/// Finds a column by its name in Doris, or else by that in the source.
fn find<'s>(subject: &'s Subject, name: &str) -> Result<Named<'s>, String> {
    let all = subject.table.schema.columns.iter().enumerate().filter_map(|(ordinal, source)| {
        let at = subject.mapping.counterpart(ordinal)?;
        let formula = match subject.mapping.shape().and_then(|shape| shape.origins.get(at)) {
            Some(Origin::Computed { formula, .. }) => Some(formula.canonical.as_str()),
            _ => None,
        };
        Some(Named { ordinal, source, shown: &subject.mapping.schema().columns.get(at)?.name, formula })
    });

    let is_it = |other: &str| other.to_lowercase() == name.to_lowercase();
    let found = all.filter(|it| is_it(it.shown) || is_it(&it.source.name)).min_by_key(|it| !is_it(it.shown));
    found.ok_or_else(|| format!("`{name}` is not a column that Doris gets from the source"))
}

/// A condition in the forms that each side needs.
#[derive(Clone)]
pub(crate) struct Selection {
    /// It has the target's column names, and the values that the user gave.
    pub(crate) renamed: Condition,
    /// It is bound to the target, and has hashes where the target has them.
    pub(crate) stored: Condition,
    pub(crate) source_sql: String,
}

struct Binder<'b> {
    subject: &'b Subject,
    found: &'b ExistingTable,
    layout: &'b Layout,
    /// Whether the source's SQL must select the invalid dates that are stored as a selected one.
    includes_invalid: bool,
}

impl Binder<'_> {
    fn stored(&self, term: &Term) -> Result<Term, String> {
        let Named { source, shown, formula, .. } = find(self.subject, &term.column)?;
        let Some(formula) = formula else { return Ok(term.clone()) };

        let is_hash = crate::expr::parse(formula).is_ok_and(|it| it.is_hash_of(&source.name));
        match self.subject.mapping.shape().and_then(|shape| shape.settings.hash_key.as_ref()) {
            Some(key) if is_hash => {
                Ok(Term { values: term.values.iter().map(|it| key.hash(it)).collect(), ..term.clone() })
            }
            _ => Err(format!(
                "Doris has `{shown}` only in a masked or converted form; select the rows by another column"
            )),
        }
    }

    fn source_sql(&self, term: &Term) -> Result<String, String> {
        let Named { source, shown, formula, .. } = find(self.subject, &term.column)?;
        let bound = Condition(vec![vec![term.clone()]]).bind(&self.found.columns)?;
        let term = bound.terms().next().unwrap_or(term);
        let name = quoted(&source.name);

        let unconverted = |text: &String| {
            if formula.is_some() { Some(text.clone()) } else { self.layout.unconverted_text(shown, text) }
        };
        let values = term.values.iter().map(unconverted).collect::<Option<Vec<_>>>();
        let invalid = || format!("a value for `{shown}` cannot exist in the source");
        let values = values.ok_or_else(invalid)?;

        match term.order {
            Order::Number => Ok(term.operator.sql(&name, &values)),
            Order::Moment => {
                let sql = term.operator.sql(&name, &Vec::from_iter(values.iter().map(|text| literal(text))));
                let has_invalid = self.includes_invalid && term.holds(EPOCH);
                Ok(if has_invalid { format!("({sql} OR {})", keys::is_invalid_date(&name)) } else { sql })
            }
            Order::Text => {
                let equal = |text: &String| Some(vec![keys::term(source, &keys::parse(source, text)?, false)]);
                let all = values.iter().map(equal).collect::<Option<Vec<_>>>().ok_or_else(invalid)?;
                Ok(format!("({})", any_of(all.into_iter())))
            }
        }
    }

    fn bind(&self, condition: &Condition) -> Result<Selection, String> {
        let rename =
            |term: &Term| Ok(Term { column: find(self.subject, &term.column)?.shown.to_owned(), ..term.clone() });
        let renamed = condition.map(rename)?;
        let stored = renamed.map(|term| self.stored(term))?.bind(&self.found.columns)?;

        let in_source = renamed.0.iter().map(|terms| terms.iter().map(|term| self.source_sql(term)).collect());
        let source_sql = any_of(in_source.collect::<Result<Vec<_>, _>>()?.into_iter());
        Ok(Selection { renamed, stored, source_sql })
    }
}

/// Binds the condition of `erase`. The source's SQL selects at least the rows that are selected in Doris.
pub(crate) fn select(context: &Context, described: &Described, condition: &Condition) -> Result<Selection, Halt> {
    let Described { subject, found, .. } = described;
    let layout = &super::rows(&context.link.setup, described)?.layout;
    Binder { subject, found, layout, includes_invalid: context.has_epoch_dates() }.bind(condition).map_err(Halt::Final)
}

/// Binds a condition, which may name only columns by which both servers can skip rows.
fn bind_range(described: &Described, layout: &Layout, condition: &Condition) -> Result<Selection, String> {
    let Described { subject, found, .. } = described;
    let selection = Binder { subject, found, layout, includes_invalid: false }.bind(condition)?;
    if let Some(term) = selection.stored.terms().find(|term| !found.keys.contains(&term.column)) {
        let keys = Vec::from_iter(found.keys.iter().filter(|key| find(subject, key).is_ok()).cloned());
        return Err(format!("`{}` is not a key or partition column; use {}", term.column, keys.join(", ")));
    }
    Ok(selection)
}

/// Makes the scans of both sides read only the rows that match `condition`.
pub(super) async fn restrict(
    context: &Context,
    described: &Described,
    rows: &mut Rows,
    condition: &Condition,
) -> Result<(), Halt> {
    let Selection { stored, mut source_sql, .. } =
        bind_range(described, &rows.layout, condition).map_err(Halt::Final)?;
    if let Some(bounds) = key_bounds(context, &described.subject, &stored, &source_sql).await? {
        source_sql = format!("{bounds} AND ({source_sql})");
    }

    rows.layout.scan_only(&stored.sql());
    let TableReader { schema, codec, sql } = &*rows.table;
    let table = TableReader { schema: Arc::clone(schema), codec: codec.clone(), sql: sql.within(&source_sql) };
    rows.range = Some(Range { condition: stored, table: Arc::new(table) });
    Ok(())
}

/// A scan follows the key. If the condition has other columns, the server may find the key's bounds by another index.
async fn key_bounds(
    context: &Context,
    subject: &Subject,
    condition: &Condition,
    sql: &str,
) -> Result<Option<String>, Halt> {
    use ColumnType as T;
    let schema = &subject.table.schema;
    let is_in_key = |term: &Term| find(subject, &term.column).is_ok_and(|it| schema.key.contains(&it.ordinal));
    let first = schema.key.first().and_then(|ordinal| schema.columns.get(*ordinal));
    let Some(Column { name, ty: T::MediumInt { .. } | T::Int { .. } | T::BigInt { .. }, .. }) = first else {
        return Ok(None);
    };
    if condition.terms().all(is_in_key) {
        return Ok(None);
    }

    // With `+ 0`, the server does not walk the key until it finds a match.
    let name = quoted(name);
    let both = format!("CONCAT(MIN({name} + 0), ' ', MAX({name} + 0))");
    let found = context.source.sample(&subject.table.access, &both, sql).await?;
    let ends = found.as_ref().and_then(|text| text.split_once(' '));
    let ends = ends.and_then(|(low, high)| low.parse::<i128>().ok().zip(high.parse::<i128>().ok()));
    Ok(Some(ends.map_or_else(|| "FALSE".to_owned(), |(low, high)| format!("{name} BETWEEN {low} AND {high}"))))
}
