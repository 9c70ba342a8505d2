//! An expression that is compiled for one version of a table, and its results as column values.

use millstream_binlog::{Charset, Column, ColumnType, ColumnValue};

use super::calendar;
use super::check::{self, Node, Op, Scope};
use super::eval::{Context, Fault, Settings, Span, Value};
use super::number::{Number, power};
use super::syntax::{Expr, Func, Mistake};
use super::types::Type;

/// A checked expression.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    root: Node,
    /// The type of its results.
    stored: ColumnType,
    inputs: Vec<usize>,
    reads_change_time: bool,
}

#[derive(Clone, Copy, Debug)]
enum Stored {
    Plain(ColumnValue<'static>),
    Text(Span),
    Bytes(Span),
    Decimal(Span),
    /// The value of this column of the row.
    Copy(usize),
}

/// A result. It borrows nothing, so that the buffer of texts can grow while a row's other results are computed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Computed(Stored);

impl Computed {
    pub(crate) const NULL: Self = Self(Stored::Plain(ColumnValue::Null));

    /// A time in microseconds since 1970 UTC, as a DATETIME in the target's time zone.
    pub(crate) fn time(micros: u64, settings: &Settings) -> Result<Self, Fault> {
        settings.civil(micros).map(|at| Self(Stored::Plain(ColumnValue::DateTime(at)))).ok_or(Fault::DateRange)
    }

    /// The value, given the row and the buffer of its [`Context`].
    #[inline]
    pub(crate) fn value<'v>(self, row: &[Option<ColumnValue<'v>>], text: &'v [u8]) -> Option<ColumnValue<'v>> {
        Some(match self.0 {
            Stored::Plain(value) => value,
            Stored::Text(span) => ColumnValue::Text { bytes: span.of(text), charset: Charset::Utf8mb4 },
            Stored::Bytes(span) => ColumnValue::Bytes(span.of(text)),
            Stored::Decimal(span) => ColumnValue::DecimalText(span.of(text)),
            Stored::Copy(ordinal) => (*row.get(ordinal)?)?,
        })
    }
}

impl Program {
    /// Checks `expr` against a table. `condition`: the result must be true or false.
    pub(crate) fn compile(expr: &Expr, scope: Scope<'_>, condition: bool) -> Result<Self, Mistake> {
        let mut root = check::root(expr, Some(scope), condition)?;
        let is_dated = |node: &Node| matches!(node.ty, Type::Date | Type::DateTime { .. });
        let mut reads_dates = false;
        let (mut inputs, mut reads_change_time, mut open) = (Vec::new(), false, vec![&root]);
        while let Some(node) = open.pop() {
            match &node.op {
                Op::Column(ordinal, _) => {
                    inputs.push(*ordinal);
                    reads_dates |= is_dated(node);
                }
                Op::Call(Func::ChangeTime, _) => reads_change_time = true,
                Op::Call(_, args) => open.extend(args),
                Op::JsonValue(document, _) => open.push(document),
                Op::Null | Op::Number(_) | Op::Moment(_) | Op::Text(_) => {}
            }
        }
        inputs.sort_unstable();
        inputs.dedup();
        // A zero date may be read as NULL. Date columns of a target allow for that anyway, unless they are in its key.
        root.nullable |= reads_dates && !is_dated(&root);
        let stored = root.stored.clone().unwrap_or_else(|| root.ty.stored());
        Ok(Self { root, stored, inputs, reads_change_time })
    }

    /// The ordinals of the columns that it reads, ascending.
    pub(crate) fn inputs(&self) -> &[usize] {
        &self.inputs
    }

    /// Whether the result depends on `change_time()`, so that the same row can give different results.
    pub(crate) const fn reads_change_time(&self) -> bool {
        self.reads_change_time
    }

    /// A column with this name that holds its results.
    pub(crate) fn column(&self, name: String) -> Column {
        /// `utf8mb4_bin` and `binary`.
        const COLLATIONS: (u16, u16) = (46, 63);
        if let Op::Column(_, column) = &self.root.op {
            return Column { name, ..(**column).clone() };
        }
        let is_text = matches!(self.stored, ColumnType::VarChar { .. } | ColumnType::Text { .. });
        let (charset, collation) =
            if is_text { (Charset::Utf8mb4, COLLATIONS.0) } else { (Charset::Binary, COLLATIONS.1) };
        Column { name, ty: self.stored.clone(), nullable: self.root.nullable, charset, collation }
    }

    /// Whether a condition is true for the row. NULL is not true.
    pub(crate) fn holds(&self, context: &mut Context<'_, '_>) -> Result<bool, Fault> {
        Ok(context.test(&self.root)? == Some(true))
    }

    /// Computes the row's value for its [column](Self::column).
    pub(crate) fn compute(&self, context: &mut Context<'_, '_>) -> Result<Computed, Fault> {
        use ColumnValue as V;
        if let Op::Column(ordinal, _) = self.root.op {
            let is_present = matches!(context.row.get(ordinal), Some(Some(_)));
            return if is_present { Ok(Computed(Stored::Copy(ordinal))) } else { Err(Fault::Absent) };
        }
        let plain = match (context.eval(&self.root)?, &self.stored) {
            (Value::Null, _) => V::Null,
            (Value::Text(span), ColumnType::Blob { .. }) => return Ok(Computed(Stored::Bytes(span))),
            (Value::Text(span), _) => return Ok(Computed(Stored::Text(span))),
            (Value::Number(number), &ColumnType::Decimal { precision, scale }) => {
                let fits = |digits: &i128| digits.checked_abs().is_some_and(|size| Some(size) < power(precision));
                let digits = number.at_scale(scale).filter(fits).ok_or(Fault::Overflow)?;
                return Ok(Computed(Stored::Decimal(context.append(|out| Number { digits, scale }.write_to(out)))));
            }
            (Value::Number(number), ColumnType::Double) => V::Double(number.to_float(context.text)),
            (Value::Number(number), ColumnType::Bit { .. }) => V::Bit((number.digits != 0).into()),
            (Value::Number(Number { digits, .. }), ty) => match (i64::try_from(digits), u64::try_from(digits)) {
                (Ok(n), _) => V::Int(n),
                (_, Ok(n)) if *ty == (ColumnType::BigInt { unsigned: true }) => V::UInt(n),
                _ => return Err(Fault::Overflow),
            },
            (Value::Float(float), _) => V::Double(float),
            (Value::Moment(moment), ty) => {
                let at = calendar::civil(moment).ok_or(Fault::DateRange)?;
                if *ty == ColumnType::Date { V::Date(at.date) } else { V::DateTime(at) }
            }
        };
        Ok(Computed(Stored::Plain(plain)))
    }
}
