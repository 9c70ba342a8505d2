//! Evaluates the functions on dates.

use millstream_binlog::ColumnValue;

use super::calendar::{self, DAY, SECOND};
use super::date_format;
use super::node::{Node, Op};
use super::number::Number;
use super::syntax::{Func, Unit};
use super::value::{Context, Evaluated, Span, Value};

/// The end of MySQL's range of Unix times, in microseconds: 3001-01-19.
const UNIX_END: i128 = 32_536_771_200_000_000;

/// Evaluates `date`, `year`, `month` or `day`.
pub(super) fn part(func: Func, value: Value) -> Value {
    if let (Func::Date, Value::Moment(at)) = (func, value) {
        return Value::Moment(at.saturating_sub(at.rem_euclid(DAY)));
    }
    value.civil().map_or(Value::Null, |at| match func {
        Func::Year => Value::whole(at.date.year),
        Func::Month => Value::whole(at.date.month),
        Func::Day => Value::whole(at.date.day),
        _ => Value::date(calendar::midnight(at.date)),
    })
}

impl Context<'_, '_> {
    #[inline(never)]
    pub(super) fn shift(&self, at: Value, count: i128, unit: Unit) -> Value {
        let ((Value::Moment(at), _) | (_, Ok(Value::Moment(at)))) = (at, self.invalid_date()) else {
            return Value::Null;
        };
        let shifted = match unit {
            Unit::Months(months) => calendar::add_months(at, count.saturating_mul(months.into())),
            Unit::Seconds(seconds) => {
                let micros = count.saturating_mul(seconds.into()).saturating_mul(SECOND.into());
                calendar::checked(micros.saturating_add(at.into()))
            }
        };
        shifted.map_or(Value::Null, Value::Moment)
    }

    /// Evaluates `from_unixtime`. With `unlimited`, times outside MySQL's range are accepted too.
    #[inline(never)]
    pub(super) fn moment_at(&mut self, seconds: Value, unlimited: bool) -> Value {
        match self.rescaled(seconds, 6) {
            Ok(Value::Number(micros)) if unlimited || (0..UNIX_END).contains(&micros.digits) => {
                self.settings.local(micros.digits).map_or(Value::Null, Value::Moment)
            }
            _ => Value::Null,
        }
    }

    #[inline(never)]
    pub(super) fn unix_timestamp(&mut self, arg: &Node) -> Evaluated {
        let stored = if let Op::Column(ordinal, _) = arg.op { Some(self.column(ordinal)?) } else { None };
        // Local time is ambiguous when clocks go back, so use the UTC value of a TIMESTAMP or `change_time()` directly.
        let micros = match (stored, self.eval(arg)?) {
            (_, Value::Null) => return Ok(Value::Null),
            (Some(ColumnValue::Timestamp(at)), _) => {
                i128::from(at.seconds).saturating_mul(SECOND.into()).saturating_add(at.micros.into())
            }
            _ if arg.func() == Some(Func::ChangeTime) => self.change_time.into(),
            (_, Value::Moment(local)) => self.settings.utc(local).into(),
            _ => 0,
        };
        let digits = if (SECOND.into()..UNIX_END).contains(&micros) { micros } else { 0 };
        self.rescaled(Value::Number(Number { digits, scale: 6 }), arg.fsp())
    }

    #[inline(never)]
    pub(super) fn date_format(&mut self, at: Value, format: Span) -> Value {
        let Some(at) = at.civil().filter(|_| !format.range().is_empty()) else { return Value::Null };
        self.try_append(|out| date_format::write(at, format.range(), out).is_some()).map_or(Value::Null, Value::Text)
    }
}
