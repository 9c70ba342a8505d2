//! Checks the types of an expression, and resolves its columns and constants.

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};

use super::calendar;
use super::json::Path;
use super::number::{MAX_DIGITS, Number};
use super::syntax::{CastType, Expr, Func, Kind, Mistake};
use super::types::{BOOLEAN, LONG_TEXT, Type, scaled};

/// The table that an expression reads.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'s> {
    pub(crate) table: &'s TableSchema,
    /// Returns the ordinal of the column with this name, or why there is none.
    pub(crate) find: &'s dyn Fn(&str) -> Result<usize, String>,
}

#[derive(Clone, Debug)]
pub(super) enum Op {
    Null,
    Number(Number),
    Moment(i64),
    Text(String),
    Column(usize, Box<Column>),
    Call(Func, Vec<Node>),
    JsonValue(Box<Node>, Path),
}

/// An expression with its type.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) op: Op,
    pub(super) ty: Type,
    pub(super) nullable: bool,
    /// The column type of a CAST or a condition. Other results are stored as their [`Type`] says.
    pub(super) stored: Option<ColumnType>,
    at: usize,
}

/// Checks what can be checked without the table. `condition`: the result must be true or false.
pub(crate) fn check_alone(expr: &Expr, condition: bool) -> Result<(), Mistake> {
    root(expr, None, condition).map(drop)
}

pub(super) fn root(expr: &Expr, scope: Option<Scope<'_>>, condition: bool) -> Result<Node, Mistake> {
    let node = check(expr, scope)?;
    if condition {
        node.expect(Want::Condition, "this setting")?;
    }
    Ok(node)
}

fn check(expr: &Expr, scope: Option<Scope<'_>>) -> Result<Node, Mistake> {
    let at = expr.at;
    let node = |op, ty, nullable| Node { op, ty, nullable, stored: None, at };
    let text = |text: &str| {
        let chars = u32::try_from(text.chars().count()).unwrap_or(u32::MAX);
        node(Op::Text(text.to_owned()), Type::Text { chars }, false)
    };
    // These names have at most 64 characters. A fixed width keeps the column's type equal across tables.
    let name = |name: &str| Node { ty: Type::Text { chars: 64 }, ..text(name) };
    Ok(match (&expr.kind, scope) {
        (Kind::Null, _) => node(Op::Null, Type::Null, true),
        (Kind::Bool(value), _) => Node {
            stored: Some(CastType::Boolean.stored()),
            ..node(Op::Number(Number::whole((*value).into())), BOOLEAN, false)
        },
        (Kind::Number(n), _) => {
            node(Op::Number(*n), Type::Number { bound: n.digits.unsigned_abs(), scale: n.scale }, false)
        }
        (Kind::Text(literal), _) => text(literal),
        (Kind::Column(_), None) => node(Op::Null, Type::Unknown, true),
        (Kind::Column(name), Some(scope)) => {
            let ordinal = (scope.find)(name).map_err(|why| Mistake::new(at, why))?;
            let column = scope.table.columns.get(ordinal).ok_or_else(|| Mistake::new(at, "no such column"))?;
            let ty = Type::of(&column.ty, column.charset);
            node(Op::Column(ordinal, Box::new(column.clone())), ty, column.nullable)
        }
        (Kind::Call(Func::SourceDb, _), _) => name(scope.map_or("", |scope| &scope.table.database)),
        (Kind::Call(Func::SourceTable, _), _) => name(scope.map_or("", |scope| &scope.table.table)),
        (Kind::Call(func, args), _) => {
            call(at, *func, args.iter().map(|arg| check(arg, scope)).collect::<Result<_, _>>()?)?
        }
    })
}

#[derive(Clone, Copy)]
enum Want {
    Condition,
    Exact,
    Integer,
    Text,
    Moment,
    Any,
}

impl Node {
    fn expect(&self, want: Want, user: &str) -> Result<(), Mistake> {
        let wanted = match (want, self.ty) {
            (Want::Any, _)
            | (_, Type::Unknown | Type::Null)
            | (Want::Condition | Want::Exact, Type::Number { .. })
            | (Want::Integer, Type::Number { scale: 0, .. })
            | (Want::Text, Type::Text { .. })
            | (Want::Moment, Type::Date | Type::DateTime { .. }) => return Ok(()),
            (Want::Condition, _) => "a condition, such as x = 1",
            (Want::Exact, Type::Float) => "an integer or a decimal (floating-point numbers can only be compared)",
            (Want::Exact, _) => "a number (convert it with CAST(x AS BIGINT) or CAST(x AS DECIMAL(p, s)))",
            (Want::Integer, _) => "a whole number",
            (Want::Text, _) => "text (convert it with CAST(x AS STRING))",
            (Want::Moment, _) => "a date",
        };
        Err(Mistake::new(self.at, format!("this is {}, but {user} needs {wanted}", self.ty)))
    }

    /// Turns a text literal into a date.
    fn parse_date(&mut self) -> Result<(), Mistake> {
        let Op::Text(text) = &self.op else { return Ok(()) };
        let message = "not a valid date: write 'YYYY-MM-DD' or 'YYYY-MM-DD hh:mm:ss'";
        let (moment, fsp) = calendar::parse(text.as_bytes()).ok_or_else(|| Mistake::new(self.at, message))?;
        (self.op, self.ty) = (Op::Moment(moment), fsp.map_or(Type::Date, |fsp| Type::DateTime { fsp }));
        Ok(())
    }

    const fn chars(&self) -> u32 {
        if let Type::Text { chars } = self.ty { chars } else { 0 }
    }

    const fn digits(&self) -> (u128, u8) {
        if let Type::Number { bound, scale } = self.ty { (bound, scale) } else { (0, 0) }
    }
}

/// The type of values that are compared with each other, or that are alternatives of one result.
fn common(mut nodes: Vec<&mut Node>) -> Result<Type, Mistake> {
    if nodes.iter().any(|node| matches!(node.ty, Type::Date | Type::DateTime { .. })) {
        nodes.iter_mut().try_for_each(|node| node.parse_date())?;
    }
    nodes.iter().try_fold(Type::Null, |ty, node| {
        if matches!(node.ty, Type::Time { .. }) {
            return Err(Mistake::new(node.at, "a TIME value can only be copied, hashed or CAST to STRING"));
        }
        ty.join(node.ty).ok_or_else(|| {
            Mistake::new(node.at, format!("this is {}, but the other value is {ty}: convert one with CAST", node.ty))
        })
    })
}

/// What the arguments of a function must be. The last entry also applies to all further arguments.
const fn signature(func: Func) -> &'static [Want] {
    match func {
        Func::Or | Func::And | Func::Not => &[Want::Condition],
        Func::Add | Func::Sub | Func::Mul | Func::Div | Func::Mod | Func::Neg | Func::FromUnixtime => &[Want::Exact],
        Func::Shift(_) | Func::Date => &[Want::Moment, Want::Integer],
        Func::Left | Func::Right | Func::Substring | Func::Mask => &[Want::Text, Want::Integer],
        Func::Like | Func::Concat | Func::Lower | Func::Upper | Func::Trim => &[Want::Text],
        Func::CharLength | Func::Replace | Func::JsonValue => &[Want::Text],
        _ => &[Want::Any],
    }
}

fn call(at: usize, func: Func, mut args: Vec<Node>) -> Result<Node, Mistake> {
    let wants = signature(func);
    for (i, arg) in args.iter_mut().enumerate() {
        let want = wants.get(i).or_else(|| wants.last()).copied().unwrap_or(Want::Any);
        if matches!(want, Want::Moment) || matches!(func, Func::Cast(CastType::Date | CastType::DateTime(_))) {
            arg.parse_date()?;
        }
        arg.expect(want, &format!("\"{}\"", func.name()))?;
    }
    let mut nullable = args.iter().any(|arg| arg.nullable);
    let mut stored = None;
    let first = args.first().map_or(Type::Null, |arg| arg.ty);
    let chars = |i: usize| args.get(i).map_or(0, Node::chars);
    let ty = match func {
        Func::Or | Func::And | Func::Not | Func::Like | Func::IsNull => {
            stored = Some(CastType::Boolean.stored());
            BOOLEAN
        }
        Func::Eq | Func::Ne | Func::Lt | Func::Le | Func::Gt | Func::Ge | Func::NullSafeEq | Func::In => {
            stored = Some(CastType::Boolean.stored());
            common(args.iter_mut().collect()).map(|_| BOOLEAN)?
        }
        Func::Add | Func::Sub | Func::Mul | Func::Div | Func::Mod | Func::Neg => {
            nullable |= matches!(func, Func::Div | Func::Mod);
            arithmetic(at, func, &args)?
        }
        Func::Shift(seconds) if first == Type::Date && seconds < 86_400 => Type::DateTime { fsp: 0 },
        Func::Shift(_) => first,
        Func::Case => {
            let last = args.len().saturating_sub(1);
            let is_result = |i: usize| i == last || !i.is_multiple_of(2);
            args.iter().take(last).step_by(2).try_for_each(|arg| arg.expect(Want::Condition, "WHEN or if()"))?;
            nullable = args.iter().enumerate().any(|(i, arg)| is_result(i) && arg.nullable);
            common(args.iter_mut().enumerate().filter(|(i, _)| is_result(*i)).map(|(_, arg)| arg).collect())?
        }
        Func::Coalesce => {
            nullable = args.iter().all(|arg| arg.nullable);
            common(args.iter_mut().collect())?
        }
        Func::Cast(to) => {
            stored = Some(to.stored());
            cast(at, first, to)?
        }
        Func::Concat => Type::Text { chars: args.iter().map(Node::chars).fold(0, u32::saturating_add) },
        Func::Replace => Type::Text { chars: chars(0).saturating_mul(chars(2).max(1)) },
        Func::Lower | Func::Upper | Func::Trim | Func::Left | Func::Right | Func::Substring | Func::Mask => {
            Type::Text { chars: chars(0) }
        }
        Func::CharLength => Type::Number { bound: u32::MAX.into(), scale: 0 },
        Func::Date => Type::Date,
        Func::FromUnixtime => Type::DateTime { fsp: args.first().map_or(0, |arg| arg.digits().1.min(6)) },
        Func::JsonValue => return json_value(at, args),
        Func::Hash | Func::Sha256 | Func::SourceDb | Func::SourceTable => Type::Text { chars: 64 },
        Func::Md5 => Type::Text { chars: 32 },
        Func::ChangeTime => Type::DateTime { fsp: 6 },
    };
    nullable &= !matches!(func, Func::IsNull | Func::NullSafeEq);
    Ok(Node { op: Op::Call(func, args), ty, nullable, stored, at })
}

fn arithmetic(at: usize, func: Func, args: &[Node]) -> Result<Type, Mistake> {
    let [(a, s), (b, t)] = [0, 1].map(|i| args.get(i).map_or((0, 0), Node::digits));
    let scale = s.max(t);
    let aligned = [scaled(a, scale.saturating_sub(s)), scaled(b, scale.saturating_sub(t))];
    let (bound, scale) = match func {
        Func::Mul => (a.saturating_mul(b), s.saturating_add(t)),
        Func::Div => (aligned[0], 0),
        Func::Mod => (aligned[0].min(aligned[1]), scale),
        _ => (aligned[0].saturating_add(aligned[1]), scale),
    };
    if scale > MAX_DIGITS {
        return Err(Mistake::new(at, "the result would have more than 38 digits after the point"));
    }
    Ok(Type::Number { bound, scale })
}

fn cast(at: usize, from: Type, to: CastType) -> Result<Type, Mistake> {
    let ty = match to {
        CastType::VarChar(chars) => Type::Text { chars },
        _ => Type::of(&to.stored(), Charset::Utf8mb4),
    };
    match (from, ty) {
        (Type::Unknown | Type::Null, _)
        | (_, Type::Text { .. })
        | (Type::Float, Type::Float)
        | (Type::Number { .. } | Type::Text { .. }, Type::Number { .. })
        | (Type::Date | Type::DateTime { .. } | Type::Text { .. }, Type::Date | Type::DateTime { .. }) => Ok(ty),
        _ => Err(Mistake::new(at, format!("{from} cannot be converted to {to} exactly"))),
    }
}

fn json_value(at: usize, args: Vec<Node>) -> Result<Node, Mistake> {
    let form = "the path must be a text literal such as '$.address.city', '$.tags[0]' or '$.\"first name\"'";
    let Ok([document, path]) = <[Node; 2]>::try_from(args) else { return Err(Mistake::new(at, form)) };
    let parsed = if let Op::Text(text) = &path.op { Path::parse(text) } else { None };
    let path = parsed.ok_or_else(|| Mistake::new(path.at, form))?;
    Ok(Node { op: Op::JsonValue(Box::new(document), path), ty: LONG_TEXT, nullable: true, stored: None, at })
}
