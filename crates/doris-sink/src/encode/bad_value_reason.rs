//! Classifies the values that Doris cannot store.

use millstream_binlog::ColumnValue;

use super::bad_value::FAILED_BITS;
use super::error::Fault;
use super::value::ValuePlan;

/// Why a value is replaced. `None` for a good value, and for faults that point to a wrong schema or setting.
pub(super) fn reason(plan: &ValuePlan, value: ColumnValue<'_>) -> Option<&'static str> {
    if matches!(value, ColumnValue::Double(number) if number.to_bits() == FAILED_BITS) {
        return Some("expression");
    }
    Some(match plan.pieces(value, &mut |_| Ok(())).err()? {
        Fault::TooLong { .. } => "too_long",
        Fault::InvalidDate => "invalid_date",
        Fault::BadText | Fault::NotUtf8 => "invalid_text",
        Fault::OutOfRange { .. } => "out_of_range",
        Fault::NotANumber => "not_a_number",
        Fault::JsonLimit | Fault::VariantNumber | Fault::VariantPath => "json_limit",
        _ => return None,
    })
}
