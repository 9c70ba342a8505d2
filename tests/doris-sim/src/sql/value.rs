//! Expressions over the columns of a table: what type they have, and their value for a row.
//!
//! Values are represented as the text that a client receives.

use super::ddl::Types;
use super::errors::{Planner, sql_error};
use super::exec::detail;
use super::expr::Expr;
use super::floats::FloatFormat;
use super::functions::{Function, aggregate, function};
use super::lex::like;
use super::privileges::ADDRESS;
use super::{Fail, Session, variables};
use crate::table::{Model, Schema, VERSION_COL};
use crate::types::{ColType, Form};
use crate::{Release, Shared};
use std::borrow::Cow;
use std::collections::HashSet;

pub(super) type Value<'a> = Option<Cow<'a, [u8]>>;

/// A typed expression with resolved columns.
#[derive(Clone, Debug)]
pub(super) struct Bound {
    pub(super) node: Node,
    pub(super) ty: ColType,
}

#[derive(Clone, Debug)]
pub(super) enum Node {
    Constant(Option<Vec<u8>>),
    Column(usize),
    /// The version that a row was made visible with.
    Version,
    /// The result of the aggregate with this index.
    Aggregate(usize),
    Cast(Box<Bound>),
    /// Formats a FLOAT or DOUBLE as text.
    Written(FloatFormat, Box<Bound>),
    Call(Function, Vec<Bound>),
    /// A comparison that casts both sides to this type.
    Compare(&'static str, ColType, Box<Bound>, Box<Bound>),
    And(Box<Bound>, Box<Bound>),
    /// True if any of the conditions is true. Represents both OR and IN.
    Any(Vec<Bound>),
    /// An IN list of constants, as their sort keys in this type. Like Doris, it takes one lookup for each row.
    Among(ColType, Box<Bound>, HashSet<Vec<u8>>),
    Not(Box<Bound>),
    IsNull(Box<Bound>),
    Like(Box<Bound>, Box<Bound>),
}

/// An aggregate function and its arguments.
#[derive(Clone, Debug)]
pub(super) struct Aggregate {
    pub(super) name: &'static str,
    pub(super) of: Vec<Bound>,
}

/// A row, as expressions see it.
#[derive(Clone, Copy)]
pub(super) struct Row<'a> {
    pub(super) values: &'a [Option<&'a [u8]>],
    pub(super) version: &'a [u8],
    pub(super) aggregates: &'a [Option<Vec<u8>>],
}

/// The context for name resolution.
pub(super) struct Scope<'a> {
    pub(super) shared: &'a Shared,
    pub(super) session: &'a Session,
    pub(super) schema: &'a Schema,
    /// The table's name or alias, which may qualify a column.
    pub(super) called: &'a str,
    /// The line and column of each token.
    pub(super) places: &'a [(u32, u32)],
    /// The current clause, for error messages.
    pub(super) clause: &'static str,
    /// The aggregates found so far; `None` where they are not allowed.
    pub(super) aggregates: Option<Vec<Aggregate>>,
}

const TEXT: ColType = ColType::Varchar(crate::types::VARCHAR_MAX);

fn constant(text: &str, ty: ColType) -> Bound {
    Bound { node: Node::Constant(Some(text.as_bytes().to_vec())), ty }
}

/// The smallest type that a number fits.
fn type_of_number(number: &str) -> ColType {
    if let Ok(n) = number.parse::<i128>() {
        let fits = |bits: u32| n.unsigned_abs() < 1 << (bits - 1);
        let types = [(8, ColType::TinyInt), (16, ColType::SmallInt), (32, ColType::Int), (64, ColType::BigInt)];
        return types.into_iter().find(|(bits, _)| fits(*bits)).map_or(ColType::LargeInt, |(_, ty)| ty);
    }
    if number.contains(['e', 'E']) {
        return ColType::Double;
    }
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = |text: &str| u8::try_from(text.trim_start_matches('0').len()).unwrap_or(38);
    let scale = u8::try_from(fraction.len()).unwrap_or(38);
    ColType::Decimal { precision: (digits(whole) + scale).max(1), scale }
}

impl Scope<'_> {
    fn release(&self) -> Release {
        self.shared.release()
    }

    fn refused<T>(&self, text: String) -> Result<T, Fail> {
        Err(sql_error(self.release(), Planner::Tables, 1105, text))
    }

    /// A token's position for error messages. Empty before 4.0.
    pub(super) fn place(&self, at: usize) -> String {
        match self.places.get(at) {
            Some((line, column)) if self.release() >= Release::V4_0 => format!("(line {line}, pos {column})"),
            _ => String::new(),
        }
    }

    fn column(&self, name: &str, of: &[String], at: usize) -> Result<Bound, Fail> {
        if of.last().is_none_or(|of| of.eq_ignore_ascii_case(self.called) || of.eq_ignore_ascii_case(&self.schema.name))
        {
            if let Some(i) = self.schema.column(name) {
                return Ok(Bound { node: Node::Column(i), ty: self.schema.columns[i].ty });
            }
            if name.eq_ignore_ascii_case(VERSION_COL) && self.schema.model == Model::Unique {
                return Ok(Bound { node: Node::Version, ty: ColType::BigInt });
            }
        }
        let of = match of {
            [] => "table list".to_owned(),
            // The old planner leaves the catalog out.
            [_, db, table] if self.release() < Release::V3_0 => format!("{db}.{table}"),
            parts => parts.join("."),
        };
        let text = format!("Unknown column '{name}' in '{of}'");
        Err(if self.release() < Release::V3_0 {
            sql_error(self.release(), Planner::Tables, 1054, text)
        } else {
            let place = self.place(at);
            sql_error(self.release(), Planner::Tables, 1054, format!("{text} in {} clause{place}", self.clause))
        })
    }

    pub(super) fn bind(&mut self, e: &Expr) -> Result<Bound, Fail> {
        let boolean = |node| Ok(Bound { node, ty: ColType::Boolean });
        match e {
            Expr::Null => Ok(Bound { node: Node::Constant(None), ty: ColType::TinyInt }),
            Expr::Bool(b) => Ok(constant(if *b { "1" } else { "0" }, ColType::Boolean)),
            Expr::Text(text) => Ok(constant(text, TEXT)),
            Expr::Number(number) => Ok(constant(number, type_of_number(number))),
            Expr::Variable(name) => {
                let (ty, value) = variables::variable(self.shared, self.session, name)?;
                Ok(constant(&value, ty))
            }
            Expr::Column { name, of, at } => self.column(name, of, *at),
            Expr::Star => self.refused("the simulator does not know `*` here".into()),
            Expr::Cast(inner, ty) => {
                let types = Types { release: self.release(), decimal256: false };
                let ty = types.read(ty)?;
                let inner = self.bind(inner)?;
                Ok(self.converted(inner, ty))
            }
            Expr::Call(name, arguments) => self.call(name, arguments),
            Expr::Negative(inner) => match &**inner {
                Expr::Number(number) => Ok(constant(&format!("-{number}"), type_of_number(number))),
                _ => self.call("negative", std::slice::from_ref(inner)),
            },
            Expr::Not(inner) => boolean(Node::Not(Box::new(self.bind(inner)?))),
            Expr::IsNull(inner) => boolean(Node::IsNull(Box::new(self.bind(inner)?))),
            Expr::Like(text, pattern) => boolean(Node::Like(Box::new(self.bind(text)?), Box::new(self.bind(pattern)?))),
            Expr::InSelect(inner, subquery) => {
                let inner = self.bind(inner)?;
                let values = super::select::one_column(self.shared, self.session, subquery)?;
                let key = |value: Option<Vec<u8>>| ordered(&inner.ty, &value?);
                let keys = values.into_iter().map(key).collect::<Option<_>>();
                let keys = keys.ok_or_else(|| detail("the simulator does not know IN with NULL or another type"))?;
                boolean(Node::Among(inner.ty, Box::new(inner), keys))
            }
            Expr::In(inner, values) => {
                let each: Vec<_> = values.iter().map(|it| self.compare("=", inner, it)).collect::<Result<_, _>>()?;
                let among = as_set(&each);
                boolean(among.unwrap_or(Node::Any(each)))
            }
            Expr::Binary("AND", a, b) => boolean(Node::And(Box::new(self.bind(a)?), Box::new(self.bind(b)?))),
            Expr::Binary("OR", ..) => {
                // Iterate instead of recursing, since a chain may have thousands of ORs.
                let (mut rest, mut others) = (e, Vec::new());
                while let Expr::Binary("OR", a, b) = rest {
                    others.push(&**b);
                    rest = a;
                }
                others.push(rest);
                boolean(Node::Any(others.into_iter().rev().map(|e| self.bind(e)).collect::<Result<_, _>>()?))
            }
            Expr::Binary(op @ ("+" | "-" | "*" | "/" | "%" | "DIV"), a, b) => {
                self.call(op, &[(**a).clone(), (**b).clone()])
            }
            Expr::Binary(op, a, b) => self.compare(op, a, b),
        }
    }

    /// A CAST, written or implied.
    fn converted(&self, inner: Bound, ty: ColType) -> Bound {
        let text = matches!(ty, ColType::String | ColType::Varchar(_) | ColType::Char(_));
        if !(inner.ty.is_floating() && text) {
            return Bound { node: Node::Cast(Box::new(inner)), ty };
        }
        // The FE of 4.0 evaluates a SELECT without FROM itself, even with `debug_skip_fold_constant`.
        let skips = (self.release() < Release::V4_0 || !self.schema.columns.is_empty())
            && variables::is_on(self.release(), self.session, "debug_skip_fold_constant");
        // The table function `numbers` has one column.
        let is_upgraded = self.shared.opts().has_upgraded_backends && self.schema.columns.len() > 1;
        let release = if is_upgraded { Release::V4_0 } else { self.release() };
        let hand = FloatFormat::of(release, inner.is_constant() && !skips);
        Bound { node: Node::Written(hand, Box::new(inner)), ty }
    }

    /// Applies the implicit cast of a function argument.
    fn argument(&self, function: Function, given: Bound) -> Bound {
        match (function, given.ty) {
            (Function::Double(_), ColType::Float) => self.converted(given, ColType::Double),
            (_, ty) if ty.is_floating() && function.takes_text() => self.converted(given, TEXT),
            _ => given,
        }
    }

    fn compare(&mut self, op: &'static str, a: &Expr, b: &Expr) -> Result<Bound, Fail> {
        let (a, b) = (self.bind(a)?, self.bind(b)?);
        let a = coerce_literal(a, b.ty);
        let b = coerce_literal(b, a.ty);
        let Some(ty) = common(&a, &b) else {
            let (a, b) = (a.ty.name(), b.ty.name());
            return self.refused(format!("the simulator does not compare {a} with {b}"));
        };
        Ok(Bound { node: Node::Compare(op, ty, Box::new(a), Box::new(b)), ty: ColType::Boolean })
    }

    fn call(&mut self, name: &str, arguments: &[Expr]) -> Result<Bound, Fail> {
        if let Some(name) = aggregate(name) {
            let Some(mut aggregates) = self.aggregates.take() else {
                return self.refused(format!("the simulator does not know {name}() here"));
            };
            let of = match arguments {
                [Expr::Star] => Vec::new(),
                arguments => arguments.iter().map(|a| self.bind(a)).collect::<Result<_, _>>()?,
            };
            let ty = match (name, of.first().map(|of| of.ty)) {
                ("count", _) | (_, None) => ColType::BigInt,
                ("sum", Some(ColType::Decimal { scale, .. })) => ColType::Decimal { precision: 38, scale },
                ("sum", Some(ty)) if ty.is_floating() => ColType::Double,
                ("sum", Some(ty)) if ty != ColType::LargeInt => ColType::BigInt,
                (_, Some(ty)) => ty,
            };
            aggregates.push(Aggregate { name, of });
            let node = Node::Aggregate(aggregates.len() - 1);
            self.aggregates = Some(aggregates);
            return Ok(Bound { node, ty });
        }
        let session = match name {
            "version" => Some(variables::variable(self.shared, self.session, "version")?.1),
            "database" | "schema" => Some(self.session.db.clone().unwrap_or_default()),
            "current_user" => Some(self.session.who.to_string()),
            // Unlike `current_user()`, these functions show the client's address instead of the account's host pattern.
            "user" | "session_user" => Some(format!("'{}'@'{ADDRESS}'", self.session.who.name)),
            _ => None,
        };
        if let Some(text) = session {
            return Ok(constant(&text, TEXT));
        }
        if name == "connection_id" {
            return Ok(constant(&self.session.connection.unwrap_or_default().to_string(), ColType::BigInt));
        }
        let arguments: Vec<Bound> = arguments.iter().map(|a| self.bind(a)).collect::<Result<_, _>>()?;
        match function(name, &arguments) {
            Some((function, ty)) => {
                let arguments = arguments.into_iter().map(|given| self.argument(function, given)).collect();
                Ok(Bound { node: Node::Call(function, arguments), ty })
            }
            None => self.refused(format!("the simulator does not know {name}() of such arguments")),
        }
    }
}

/// Converts a quoted number that is compared with a wide exact type, as the planner does. A DOUBLE would lose digits.
fn coerce_literal(literal: Bound, other: ColType) -> Bound {
    let (Node::Constant(Some(text)), TEXT) = (&literal.node, literal.ty) else { return literal };
    let mut canonical = Vec::new();
    let is_exact = matches!(other, ColType::BigInt | ColType::LargeInt | ColType::Decimal { .. })
        && other.cast(text, &mut canonical).is_ok()
        && canonical == *text;
    if is_exact { Bound { ty: other, ..literal } } else { literal }
}

/// The type that two values are compared as.
fn common(a: &Bound, b: &Bound) -> Option<ColType> {
    let text = |ty: &ColType| matches!(ty, ColType::Char(_) | ColType::Varchar(_) | ColType::String | ColType::Json);
    let whole = |ty: &ColType| {
        matches!(
            ty,
            ColType::Boolean
                | ColType::TinyInt
                | ColType::SmallInt
                | ColType::Int
                | ColType::BigInt
                | ColType::LargeInt
        )
    };
    let number = |ty: &ColType| whole(ty) || ty.is_floating() || matches!(ty, ColType::Decimal { .. });
    let date = |ty: &ColType| matches!(ty, ColType::Date | ColType::DateTime(_));
    let (left, right) = (&a.ty, &b.ty);
    Some(match (left, right) {
        _ if text(left) && text(right) => ColType::String,
        _ if whole(left) && whole(right) => ColType::LargeInt,
        (ColType::Decimal { scale, .. }, ty) | (ty, ColType::Decimal { scale, .. }) if whole(ty) => {
            ColType::Decimal { precision: 38, scale: *scale }
        }
        (ColType::Decimal { scale: a, .. }, ColType::Decimal { scale: b, .. }) => {
            ColType::Decimal { precision: 38, scale: *a.max(b) }
        }
        _ if number(left) && number(right) => ColType::Double,
        _ if number(left) && text(right) || text(left) && number(right) => ColType::Double,
        _ if date(left) || date(right) => ColType::DateTime(6),
        _ if left == right => *left,
        _ => return None,
    })
}

/// A value's sort key, or `None` if it is invalid for the type.
fn ordered(ty: &ColType, value: &[u8]) -> Option<Vec<u8>> {
    let (mut canonical, mut key) = (Vec::new(), Vec::new());
    ty.cast(value, &mut canonical).ok()?;
    ty.order_key(&canonical, &mut key);
    Some(key)
}

/// Combines the comparisons of an IN list, if all have the same type and a valid constant.
fn as_set(comparisons: &[Bound]) -> Option<Node> {
    let Node::Compare(_, ty, inner, _) = &comparisons.first()?.node else { return None };
    let key = |comparison: &Bound| match &comparison.node {
        Node::Compare(_, own_ty, _, value) if own_ty == ty => match &value.node {
            Node::Constant(value) => ordered(ty, value.as_deref()?),
            _ => None,
        },
        _ => None,
    };
    Some(Node::Among(*ty, inner.clone(), comparisons.iter().map(key).collect::<Option<_>>()?))
}

fn truth(b: bool) -> Value<'static> {
    Some(Cow::Borrowed(if b { b"1" } else { b"0" }))
}

impl Bound {
    /// Whether the expression has the same value for all rows.
    fn is_constant(&self) -> bool {
        match &self.node {
            Node::Constant(_) => true,
            Node::Cast(inner) | Node::Written(_, inner) => inner.is_constant(),
            Node::Call(_, arguments) => arguments.iter().all(Self::is_constant),
            _ => false,
        }
    }

    /// Evaluates the expression as a condition. Returns `None` for NULL.
    pub(super) fn test(&self, row: Row<'_>) -> Option<bool> {
        self.value(row).map(|v| *v != *b"0")
    }

    /// Evaluates the expression for a row.
    pub(super) fn value<'a>(&'a self, row: Row<'a>) -> Value<'a> {
        match &self.node {
            Node::Constant(v) => v.as_deref().map(Cow::Borrowed),
            Node::Column(i) => row.values[*i].map(Cow::Borrowed),
            Node::Version => Some(Cow::Borrowed(row.version)),
            Node::Aggregate(i) => row.aggregates.get(*i)?.as_deref().map(Cow::Borrowed),
            Node::Cast(inner) => cast(inner.ty, self.ty, inner.value(row)?),
            Node::Written(hand, inner) => {
                let value = inner.value(row)?;
                let text = hand.write(std::str::from_utf8(&value).ok()?, inner.ty == ColType::Float)?;
                Some(Cow::Owned(text.into_bytes()))
            }
            Node::Call(function, arguments) => {
                let values: Vec<Value<'_>> = arguments.iter().map(|a| a.value(row)).collect();
                function.value(&values, self.ty).map(Cow::Owned)
            }
            Node::Compare(op, ty, a, b) => {
                let (a, b) = (ordered(ty, &a.value(row)?)?, ordered(ty, &b.value(row)?)?);
                truth(match *op {
                    "=" => a == b,
                    "<>" | "!=" => a != b,
                    "<" => a < b,
                    "<=" => a <= b,
                    ">" => a > b,
                    _ => a >= b,
                })
            }
            Node::And(a, b) => match (a.test(row), b.test(row)) {
                (Some(false), _) | (_, Some(false)) => truth(false),
                (Some(true), Some(true)) => truth(true),
                _ => None,
            },
            Node::Any(conditions) => {
                let mut otherwise = truth(false);
                for condition in conditions {
                    match condition.test(row) {
                        Some(true) => return truth(true),
                        Some(false) => {}
                        None => otherwise = None,
                    }
                }
                otherwise
            }
            Node::Among(ty, inner, keys) => truth(keys.contains(&ordered(ty, &inner.value(row)?)?)),
            Node::Not(inner) => truth(!inner.test(row)?),
            Node::IsNull(inner) => truth(inner.value(row).is_none()),
            Node::Like(text, pattern) => {
                let (text, pattern) = (text.value(row)?, pattern.value(row)?);
                truth(like(&String::from_utf8_lossy(&pattern), &String::from_utf8_lossy(&text)))
            }
        }
    }
}

/// CAST. Invalid values become NULL.
fn cast(from: ColType, to: ColType, value: Cow<'_, [u8]>) -> Value<'_> {
    let bytes = match (from, to) {
        (_, ColType::Varchar(n) | ColType::Char(n)) if value.len() > n as usize => {
            return shortened(&value, n as usize);
        }
        // Widen the binary FLOAT value. Parsing its text as a DOUBLE would give a different number.
        (ColType::Float, ColType::Double) => {
            format!("{:e}", f64::from(std::str::from_utf8(&value).ok()?.parse::<f32>().ok()?)).into_bytes()
        }
        // A cast to an integer truncates the fraction.
        (
            ColType::Double | ColType::Float | ColType::Decimal { .. },
            ColType::BigInt | ColType::Int | ColType::LargeInt,
        ) => value.split(|b| *b == b'.').next().map(<[u8]>::to_vec)?,
        _ => value.into_owned(),
    };
    let mut canonical = Vec::new();
    to.cast(&bytes, &mut canonical).ok()?;
    Some(Cow::Owned(canonical))
}

fn shortened(value: &[u8], most: usize) -> Value<'static> {
    let text = String::from_utf8_lossy(value);
    let end = text.char_indices().map(|(i, c)| i + c.len_utf8()).take_while(|end| *end <= most).last().unwrap_or(0);
    Some(Cow::Owned(value[..end].to_vec()))
}

/// The name of an unaliased column before 4.0: the expression as the planner prints it.
pub(super) fn heading(scope: &Scope<'_>, e: &Expr, bound: &Bound) -> String {
    let many = |list: &[Expr]| list.iter().map(|e| plain(scope, e)).collect::<Vec<_>>().join(", ");
    match (e, &bound.node) {
        // The name shows the implicit casts of non-string arguments.
        (Expr::Call(name, list), Node::Call(_, arguments)) if name == "concat" => {
            let text = |ty: &ColType| matches!(ty, ColType::Varchar(_) | ColType::Char(_) | ColType::String);
            let arguments = list.iter().zip(arguments).map(|(e, bound)| {
                let inner = heading(scope, e, bound);
                if text(&bound.ty) { inner } else { format!("cast({inner} as VARCHAR(65533))") }
            });
            format!("concat({})", arguments.collect::<Vec<_>>().join(", "))
        }
        (Expr::Call(name, list), _) => format!("{name}({})", many(list)),
        _ => plain(scope, e),
    }
}

fn plain(scope: &Scope<'_>, e: &Expr) -> String {
    match e {
        Expr::Null => "NULL".into(),
        Expr::Bool(b) => b.to_string(),
        Expr::Text(text) => format!("'{text}'"),
        Expr::Number(number) => number.clone(),
        Expr::Variable(name) => format!("@@{}", name.trim_start_matches("global.")),
        Expr::Column { name, .. } => {
            scope.schema.column(name).map_or_else(|| name.clone(), |i| scope.schema.columns[i].name.clone())
        }
        Expr::Star => "*".into(),
        Expr::Call(name, list) => {
            format!("{name}({})", list.iter().map(|e| plain(scope, e)).collect::<Vec<_>>().join(", "))
        }
        Expr::Cast(inner, ty) => {
            let types = Types { release: scope.release(), decimal256: true };
            let ty = types.read(ty).map_or_else(|_| String::new(), |ty| ty.named(Release::V4_0, Form::Inner));
            format!("cast({} as {})", plain(scope, inner), ty.to_uppercase().replace(',', ", "))
        }
        Expr::Binary(op, a, b) => format!("({} {op} {})", plain(scope, a), plain(scope, b)),
        Expr::Not(inner) => format!("( not {})", plain(scope, inner)),
        Expr::Negative(inner) => format!("-{}", plain(scope, inner)),
        Expr::IsNull(inner) => format!("{} IS NULL", plain(scope, inner)),
        Expr::InSelect(inner, _) => format!("{} IN (subquery)", plain(scope, inner)),
        Expr::In(inner, list) => {
            let list: Vec<_> = list.iter().map(|e| plain(scope, e)).collect();
            format!("{} IN ({})", plain(scope, inner), list.join(", "))
        }
        Expr::Like(text, pattern) => format!("({} like {})", plain(scope, text), plain(scope, pattern)),
    }
}
