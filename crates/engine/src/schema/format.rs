//! Tracks the parts of a number's declaration that only expressions need: the scale of `FLOAT(M,D)`, and ZEROFILL.

use crate::expr::Declared;
use crate::schema::default::ColumnDefault;

/// Derives the format from a lower-case type name and its arguments.
pub(crate) fn of_type(name: &str, args: &[&str], is_zerofill: bool) -> Declared {
    let [width, scale] = [0, 1].map(|at| args.get(at).and_then(|arg| arg.trim().parse::<u8>().ok()));
    let (is_float, default) = match name {
        "tinyint" | "int1" => (false, 3),
        "smallint" | "int2" => (false, 5),
        "mediumint" | "int3" | "middleint" => (false, 8),
        "bigint" | "int8" => (false, 20),
        "float" | "float4" => (true, 12),
        "double" | "real" | "float8" => (true, 22),
        _ => (false, 10),
    };
    let point = u8::from(!is_float && scale > Some(0));
    let width = width.filter(|_| !is_float || scale.is_some()).unwrap_or(default).saturating_add(point);
    Declared { decimals: scale.filter(|_| is_float), zerofill: is_zerofill.then_some(width) }
}

/// Parses the format from the catalog's `COLUMN_TYPE`.
pub(crate) fn parse(text: &str) -> Declared {
    let mut words = text.split(['(', ',', ')', ' ']);
    of_type(words.next().unwrap_or_default(), &Vec::from_iter(words.take(2)), text.ends_with(" zerofill"))
}

pub(crate) fn formats(defaults: &[ColumnDefault]) -> &[(usize, Option<u8>, Option<u8>)] {
    let mut last = defaults.iter().rev().take(3);
    last.find_map(|entry| if let ColumnDefault::Formats(all) = entry { Some(&**all) } else { None }).unwrap_or_default()
}

pub(crate) fn declared(defaults: &[ColumnDefault], ordinal: usize) -> Declared {
    let found = formats(defaults).iter().find(|(at, ..)| *at == ordinal);
    found.map(|&(_, decimals, zerofill)| Declared { decimals, zerofill }).unwrap_or_default()
}

/// Stores the declared number formats in `defaults`. `columns` has one entry per column.
pub(crate) fn set_formats(defaults: &mut Vec<ColumnDefault>, columns: &[Declared]) {
    defaults.retain(|entry| !matches!(entry, ColumnDefault::Formats(_)));
    let special = columns.iter().enumerate().filter(|(_, format)| **format != Declared::default());
    let all = Vec::from_iter(special.map(|(at, format)| (at, format.decimals, format.zerofill)));
    if !all.is_empty() {
        let later =
            defaults.iter().position(|d| matches!(d, ColumnDefault::Booleans(_) | ColumnDefault::TableCollation(_)));
        defaults.insert(later.unwrap_or(defaults.len()), ColumnDefault::Formats(all));
    }
}
