//! The conditions of `verify --where` and `erase`: comparisons of columns with constants, which the source and Doris
//! evaluate alike. Their SQL is built from the parsed terms, and has the user's text only inside literals.

use core::cmp::Ordering;
use std::collections::BTreeSet;

use millstream_doris_sink::internal::{DorisType, ExistingColumn, literal, quote_name};

use super::calendar;
use super::number::{Number, power};
use super::syntax::{Expr, Func, Kind, Mistake};

/// The most values in one list, and the most alternatives. A `DELETE` in Doris takes them together with their hashes.
pub(crate) const MAX_VALUES: usize = 500;

const FORM: &str =
    "compare a column with a constant, using =, <, <=, >, >=, IN or BETWEEN, and combine these with AND or OR";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    Less,
    AtMost,
    Greater,
    AtLeast,
}

impl Operator {
    /// `is_mirrored` says that the constant comes first.
    const fn of(func: Func, is_mirrored: bool) -> Option<Self> {
        Some(match (func, is_mirrored) {
            (Func::Eq, _) | (Func::In, false) => Self::Equal,
            (Func::Lt, false) | (Func::Gt, true) => Self::Less,
            (Func::Le, false) | (Func::Ge, true) => Self::AtMost,
            (Func::Gt, false) | (Func::Lt, true) => Self::Greater,
            (Func::Ge, false) | (Func::Le, true) => Self::AtLeast,
            _ => return None,
        })
    }

    const fn accepts(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::Less => order.is_lt(),
            Self::AtMost => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::AtLeast => order.is_ge(),
        }
    }

    /// Compares a quoted name with literals. Only [`Self::Equal`] has several.
    pub(crate) fn sql(self, name: &str, literals: &[String]) -> String {
        let list = literals.join(", ");
        match self {
            Self::Equal if literals.len() > 1 => format!("{name} IN ({list})"),
            Self::Equal => format!("{name} = {list}"),
            Self::Less => format!("{name} < {list}"),
            Self::AtMost => format!("{name} <= {list}"),
            Self::Greater => format!("{name} > {list}"),
            Self::AtLeast => format!("{name} >= {list}"),
        }
    }
}

/// How the values of a column compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Number,
    Moment,
    Text,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Term {
    pub(crate) column: String,
    pub(crate) operator: Operator,
    /// The term holds if it does for one of them.
    pub(crate) values: Vec<String>,
    /// It is known once the term is [bound](Condition::bind).
    pub(crate) order: Order,
}

impl Term {
    pub(crate) fn new(column: &str, operator: Operator, values: Vec<String>) -> Self {
        Self { column: column.to_owned(), operator, values, order: Order::Text }
    }

    /// Whether the term holds for a value as Doris prints it.
    pub(crate) fn holds(&self, text: &str) -> bool {
        let moment = |text: &str| Some(calendar::parse(text.as_bytes())?.0);
        let compare = |value: &String| match self.order {
            Order::Number => Some(Number::parse(text.as_bytes())?.compare(Number::parse(value.as_bytes())?)),
            Order::Moment => Some(calendar::compare(moment(text)?, moment(value)?)),
            Order::Text => Some(text.cmp(value)),
        };
        self.values.iter().filter_map(compare).any(|order| self.operator.accepts(order))
    }

    fn bind(&self, column: &ExistingColumn) -> Result<Self, String> {
        use DorisType as T;
        let ExistingColumn { name, type_text, .. } = column;
        let (order, digits) = match stored_type(column) {
            Some(T::Boolean | T::TinyInt | T::SmallInt | T::Int | T::BigInt | T::LargeInt) => (Order::Number, Some(0)),
            Some(T::Decimal { scale, .. }) => (Order::Number, Some(scale)),
            Some(T::Date) => (Order::Moment, None),
            Some(T::DateTime { fsp }) => (Order::Moment, Some(fsp)),
            Some(T::Char(_) | T::VarChar(_) | T::String) if self.operator == Operator::Equal => (Order::Text, None),
            Some(T::Char(_) | T::VarChar(_) | T::String) => {
                return Err(format!("`{name}` is text, which the servers sort differently; compare it with = or IN"));
            }
            _ => return Err(format!("`{name}` has the type {type_text}, which has no exact comparison")),
        };

        let spell = |text: &String| match order {
            Order::Number => {
                Number::parse(text.as_bytes()).filter(|it| Some(it.scale) <= digits).map(|it| it.to_string())
            }
            Order::Moment => moment_text(text, digits),
            Order::Text => Some(text.clone()),
        };
        let values = self.values.iter().map(spell).collect::<Option<_>>();
        let values = values.ok_or_else(|| format!("`{name}` has the type {type_text}, and a value does not fit it"))?;
        Ok(Self { column: name.clone(), operator: self.operator, values, order })
    }

    /// The SQL for Doris.
    pub(crate) fn sql(&self) -> String {
        let quote = |text: &String| if self.order == Order::Number { text.clone() } else { literal(text) };
        self.operator.sql(&quote_name(&self.column), &Vec::from_iter(self.values.iter().map(quote)))
    }

    /// The SQL for a `DELETE` in a table with these `columns`. The term must hold for some row.
    ///
    /// Doris rejects a condition for which it would cast the column. A quoted number takes the column's type, if it fits.
    pub(crate) fn delete_sql(&self, columns: &[ExistingColumn]) -> String {
        let column = columns.iter().find(|column| column.name == self.column);
        let Some((least, most)) = column.and_then(stored_type).and_then(number_range) else { return self.sql() };
        let fits = |text: &&String| {
            Number::parse(text.as_bytes()).is_some_and(|it| it.compare(least).is_ge() && it.compare(most).is_le())
        };

        let name = quote_name(&self.column);
        let values = Vec::from_iter(self.values.iter().filter(fits).map(|text| literal(text)));
        match self.operator {
            _ if !values.is_empty() => self.operator.sql(&name, &values),
            Operator::Equal => self.sql(),
            _ => format!("{name} IS NOT NULL"),
        }
    }
}

fn stored_type(column: &ExistingColumn) -> Option<DorisType> {
    let text = &column.type_text;
    if DorisType::Boolean.matches_described(text) { Some(DorisType::Boolean) } else { DorisType::parse(text) }
}

/// The least and the greatest value of a numeric type.
fn number_range(ty: DorisType) -> Option<(Number, Number)> {
    let whole = |least: i128, most: i128| Some((Number::whole(least), Number::whole(most)));
    match ty {
        DorisType::Boolean => whole(0, 1),
        DorisType::TinyInt => whole(i8::MIN.into(), i8::MAX.into()),
        DorisType::SmallInt => whole(i16::MIN.into(), i16::MAX.into()),
        DorisType::Int => whole(i32::MIN.into(), i32::MAX.into()),
        DorisType::BigInt => whole(i64::MIN.into(), i64::MAX.into()),
        DorisType::Decimal { precision, scale } => {
            let digits = power(precision)?.checked_sub(1)?;
            Some((Number { digits: digits.checked_neg()?, scale }, Number { digits, scale }))
        }
        _ => None,
    }
}

/// Spells a date or a time for a column whose times have this many `digits`, or for a DATE.
fn moment_text(text: &str, digits: Option<u8>) -> Option<String> {
    let (at, given) = calendar::parse(text.as_bytes())?;
    if calendar::moment(at).is_none() || given > digits {
        return None;
    }

    let mut out = Vec::new();
    match digits {
        Some(digits) => at.write_to(digits, &mut out),
        None => at.date.write_to(&mut out),
    }
    String::from_utf8(out).ok()
}

/// Alternatives, each of which holds if all its terms do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition(pub(crate) Vec<Vec<Term>>);

fn constant(expr: &Expr) -> Option<String> {
    match &expr.kind {
        Kind::Number(number) => Some(number.to_string()),
        Kind::Text(text) => Some(text.clone()),
        Kind::Bool(value) => Some(u8::from(*value).to_string()),
        Kind::Call(Func::Neg, args) => match args.as_slice() {
            [Expr { kind: Kind::Number(number), .. }] => Some(format!("-{number}")),
            _ => None,
        },
        _ => None,
    }
}

fn term(func: Func, args: &[Expr]) -> Option<Term> {
    let (column, constants, is_mirrored) = match args {
        [Expr { kind: Kind::Column(name), .. }, rest @ ..] => (name, rest, false),
        [first, Expr { kind: Kind::Column(name), .. }] => (name, core::slice::from_ref(first), true),
        _ => return None,
    };
    let values = constants.iter().map(constant).collect::<Option<_>>()?;
    Some(Term::new(column, Operator::of(func, is_mirrored)?, values))
}

fn alternatives(expr: &Expr) -> Result<Vec<Vec<Term>>, Mistake> {
    let too_many = || Mistake::new(expr.at, format!("the condition has more than {MAX_VALUES} values or alternatives"));
    let Kind::Call(func, args) = &expr.kind else { return Err(Mistake::new(expr.at, FORM)) };
    if !matches!(func, Func::And | Func::Or) {
        let term = term(*func, args).ok_or_else(|| Mistake::new(expr.at, FORM))?;
        return if term.values.len() > MAX_VALUES { Err(too_many()) } else { Ok(vec![vec![term]]) };
    }

    let mut all = if *func == Func::And { vec![Vec::new()] } else { Vec::new() };
    for arg in args {
        let next = alternatives(arg)?;
        if *func == Func::Or {
            all.extend(next);
        } else {
            let pairs = all.iter().flat_map(|left| next.iter().map(move |right| [&left[..], right].concat()));
            all = pairs.take(MAX_VALUES + 1).collect();
        }
        if all.len() > MAX_VALUES {
            return Err(too_many());
        }
    }
    Ok(all)
}

/// Joins the SQL of each alternative's terms.
pub(crate) fn any_of(alternatives: impl Iterator<Item = Vec<String>>) -> String {
    let all = |terms: Vec<String>| if terms.is_empty() { "1 = 1".to_owned() } else { terms.join(" AND ") };
    match Vec::from_iter(alternatives.map(all)).as_slice() {
        [] => "1 = 0".to_owned(),
        [only] => only.clone(),
        several => format!("({})", several.join(") OR (")),
    }
}

impl Condition {
    /// It holds for every row.
    pub(crate) fn always() -> Self {
        Self(vec![Vec::new()])
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        super::parse(text).and_then(|expr| alternatives(&expr)).map(Self).map_err(|mistake| mistake.explain(text))
    }

    pub(crate) fn terms(&self) -> impl Iterator<Item = &Term> {
        self.0.iter().flatten()
    }

    /// Whether it gives one value for each of at least `columns` columns.
    pub(crate) fn is_point(&self, columns: usize) -> bool {
        let [terms] = self.0.as_slice() else { return false };
        let names = BTreeSet::from_iter(terms.iter().map(|term| term.column.to_lowercase()));
        names.len() >= columns && terms.iter().all(|term| term.operator == Operator::Equal && term.values.len() == 1)
    }

    /// Replaces each term.
    pub(crate) fn map(&self, mut new: impl FnMut(&Term) -> Result<Term, String>) -> Result<Self, String> {
        self.0.iter().map(|terms| terms.iter().map(&mut new).collect()).collect::<Result<_, _>>().map(Self)
    }

    /// Checks the condition against the columns of a Doris table, and spells its names and values as they are there.
    pub(crate) fn bind(&self, columns: &[ExistingColumn]) -> Result<Self, String> {
        self.map(|term| {
            let column = columns.iter().find(|it| it.name.to_lowercase() == term.column.to_lowercase());
            term.bind(column.ok_or_else(|| format!("it has no column `{}`", term.column))?)
        })
    }

    /// `value` returns a column as Doris prints it, and `None` for NULL.
    pub(crate) fn holds<'v>(&self, value: impl Fn(&str) -> Option<&'v str>) -> bool {
        self.0.iter().any(|terms| terms.iter().all(|term| value(&term.column).is_some_and(|text| term.holds(text))))
    }

    /// The SQL for Doris. The condition must be [bound](Self::bind).
    pub(crate) fn sql(&self) -> String {
        any_of(self.0.iter().map(|terms| terms.iter().map(Term::sql).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bound(text: &str) -> Result<Condition, String> {
        let types = [("id", "int"), ("Day", "date"), ("at", "datetime(3)"), ("name", "varchar(9)"), ("f", "double")];
        let column = |(name, ty): (&str, &str)| ExistingColumn {
            name: name.to_owned(),
            type_text: ty.to_owned(),
            nullable: true,
            key: false,
        };
        Condition::parse(text)?.bind(&types.map(column))
    }

    #[test]
    fn the_sql_has_only_known_names_and_quoted_values() {
        for (text, sql) in [
            ("5 < id", "`id` > 5"),
            ("id IN (-1, '2')", "`id` IN (-1, 2)"),
            ("day BETWEEN '2026-01-01' AND '2026-01-31'", "`Day` >= '2026-01-01' AND `Day` <= '2026-01-31'"),
            ("at < '2026-01-01'", "`at` < '2026-01-01 00:00:00.000'"),
            (r"name = 'a''; DROP \\' -- x", r"`name` = 'a''; DROP \\'"),
            ("(id = 1 OR id = 2) AND name = 7", "(`id` = 1 AND `name` = '7') OR (`id` = 2 AND `name` = '7')"),
        ] {
            assert_eq!(bound(text).unwrap().sql(), sql);
        }
    }

    #[test]
    fn what_the_servers_might_evaluate_differently_is_rejected() {
        let product = ["(id = 1 OR id = 2)"; 10].join(" AND ");
        for (text, error) in [
            ("id = 1; DROP TABLE t", "at character 7"),
            ("id + 1 = 2", "compare a column with a constant"),
            ("id <> 1", "compare a column with a constant"),
            ("id = NULL", "compare a column with a constant"),
            ("1 = 1", "compare a column with a constant"),
            ("id = '1 OR 1'", "does not fit"),
            ("id = 1.5", "does not fit"),
            ("day = '2026-02-30'", "does not fit"),
            ("day < '2026-02-03 10:00:00'", "does not fit"),
            ("name > 'a'", "sort differently"),
            ("f = 1", "no exact comparison"),
            ("other = 1", "no column `other`"),
            (&product, "more than 500"),
        ] {
            let found = bound(text).unwrap_err();
            assert!(found.contains(error), "{text}: {found}");
        }
    }

    #[test]
    fn stored_values_compare_by_their_type() {
        let condition = bound("id < 10 AND at >= '2026-01-02' OR name = 'a'").unwrap();
        for (row, holds) in [
            ([Some("9"), Some("2026-01-02 00:00:00"), None], true),
            ([Some("-20"), Some("2026-01-01 23:59:59.999"), Some("A")], false),
            ([None, Some("2026-03-01 00:00:00"), None], false),
            ([Some("10"), None, Some("a")], true),
        ] {
            let value = |name: &str| row[["id", "at", "name"].iter().position(|it| *it == name).unwrap()];
            assert_eq!(condition.holds(value), holds, "{row:?}");
        }
    }
}
