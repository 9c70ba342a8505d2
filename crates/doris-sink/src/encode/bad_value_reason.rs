//! Classifies the values that Doris cannot store.

use millstream_binlog::{Charset, ColumnValue, Date, DateTime};

use super::bad_value::FAILED_BITS;
use super::error::Fault;
use super::value::{Kind, ValuePlan};

/// The reason to replace `value` with NULL. `None` if Doris can store it, or if the failure indicates a wrong schema or
/// setting instead of bad data.
pub(super) fn reason(plan: &ValuePlan, value: ColumnValue<'_>) -> Option<&'static str> {
    if matches!(value, ColumnValue::Double(number) if number.to_bits() == FAILED_BITS) {
        return Some("expression");
    }
    if is_storable(plan, value) {
        return None;
    }

    Some(match plan.pieces(value, &mut |_| Ok(())).err()? {
        Fault::TooLong { .. } => "too_long",
        Fault::InvalidDate | Fault::InvalidRequiredDate => "invalid_date",
        Fault::BadText | Fault::NotUtf8 => "invalid_text",
        Fault::OutOfRange { .. } | Fault::TooManyDigits { .. } => "out_of_range",
        Fault::NotGeometry => "invalid_geometry",
        Fault::NotANumber => "not_a_number",
        Fault::JsonLimit | Fault::VariantNumber | Fault::VariantPath => "json_limit",
        _ => return None,
    })
}

/// A quick check for the most common values, because `verify` asks about all of them.
#[inline]
fn is_storable(plan: &ValuePlan, value: ColumnValue<'_>) -> bool {
    match (&plan.kind, value) {
        (Kind::Int { .. } | Kind::Decimal, _) => true,
        (Kind::Text, ColumnValue::Text { bytes, charset: Charset::Utf8mb4 }) => {
            plan.parsed_as.is_none() && plan.fits(bytes.len()).is_ok() && simdutf8::basic::from_utf8(bytes).is_ok()
        }
        (Kind::Double, ColumnValue::Double(number)) => number.is_finite(),
        (Kind::Date, ColumnValue::Date(date))
        | (Kind::DateTime { .. }, ColumnValue::DateTime(DateTime { date, .. })) => {
            matches!(date, Date { year: 1..=9999, month: 1..=12, day: 1..=28 })
        }
        _ => false,
    }
}
