//! Classifies the values that Doris cannot store.

use millstream_binlog::ColumnValue;

use super::bad_value::FAILED_BITS;
use super::error::Fault;
use super::value::ValuePlan;

/// The reason to replace `value` with NULL. `None` if Doris can store it, or if the failure indicates a wrong schema or
/// setting instead of bad data.
pub(super) fn reason(plan: &ValuePlan, value: ColumnValue<'_>) -> Option<&'static str> {
    if matches!(value, ColumnValue::Double(number) if number.to_bits() == FAILED_BITS) {
        return Some("expression");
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
