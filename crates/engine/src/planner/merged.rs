//! Chooses the definition of a new merged table.

use millstream_doris_sink::{DorisType, TargetTable};

/// The largest precision of a DECIMAL.
const MAX_DIGITS: u8 = 38;

/// The definition that most of `shards` have, so that an odd one does not keep all others out, and the index of the
/// first such shard. Doris can widen other types later, but decimals must hold every shard's scale from the start.
pub(crate) fn definition(shards: &[&TargetTable]) -> Option<(usize, TargetTable)> {
    let mut distinct: Vec<(usize, &TargetTable, usize)> = Vec::new();
    for (index, shard) in shards.iter().enumerate() {
        match distinct.iter_mut().find(|(_, other, _)| other == shard) {
            Some((.., count)) => *count = count.saturating_add(1),
            None => distinct.push((index, shard, 1)),
        }
    }
    let (index, common, _) = distinct.iter().rev().max_by_key(|(.., count)| *count)?;
    let mut table = (*common).clone();
    for column in table.columns.iter_mut().skip(common.key_columns) {
        let others = distinct.iter().flat_map(|(_, shard, _)| &shard.columns);
        let others = others.filter(|other| other.name.eq_ignore_ascii_case(&column.name));
        column.doris_type = others.fold(column.doris_type, |ty, other| with_room_for(ty, other.doris_type));
    }
    Some((*index, table))
}

/// A decimal that holds both, if both are decimals and there is one. Otherwise `ty`.
fn with_room_for(ty: DorisType, other: DorisType) -> DorisType {
    let (DorisType::Decimal { precision: p, scale: s }, DorisType::Decimal { precision: q, scale: t }) = (ty, other)
    else {
        return ty;
    };
    let scale = s.max(t);
    let precision = p.saturating_sub(s).max(q.saturating_sub(t)).saturating_add(scale);
    if precision <= MAX_DIGITS { DorisType::Decimal { precision, scale } } else { ty }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_gets_the_digits_of_both() {
        for (ours, theirs, both) in [
            ("DECIMAL(10,2)", "DECIMAL(12,4)", "DECIMAL(12,4)"),
            ("DECIMAL(10,2)", "DECIMAL(6,5)", "DECIMAL(13,5)"),
            ("DECIMAL(38,0)", "DECIMAL(6,5)", "DECIMAL(38,0)"),
            ("DECIMAL(10,2)", "STRING", "DECIMAL(10,2)"),
            ("INT", "DECIMAL(12,4)", "INT"),
        ] {
            let [ours, theirs] = [ours, theirs].map(|text| DorisType::parse(text).unwrap());
            assert_eq!(with_room_for(ours, theirs).to_string(), both);
        }
    }
}
