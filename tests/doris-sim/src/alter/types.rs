//! Which column type changes are allowed.

use crate::Release;
use crate::table::Column;
use crate::types::{ColType, Form, Nested};

/// The type family that conversion rules use, as error messages name it.
fn kind(ty: &ColType) -> &'static str {
    match ty {
        ColType::Boolean => "BOOLEAN",
        ColType::TinyInt => "TINYINT",
        ColType::SmallInt => "SMALLINT",
        ColType::Int => "INT",
        ColType::BigInt => "BIGINT",
        ColType::LargeInt => "LARGEINT",
        ColType::Float => "FLOAT",
        ColType::Double => "DOUBLE",
        ColType::Decimal { precision: ..=9, .. } => "DECIMAL32",
        ColType::Decimal { precision: ..=18, .. } => "DECIMAL64",
        ColType::Decimal { precision: ..=38, .. } => "DECIMAL128",
        ColType::Decimal { .. } => "DECIMAL256",
        ColType::Date => "DATEV2",
        ColType::DateTime(_) => "DATETIMEV2",
        ColType::Time(_) => "TIMEV2",
        ColType::Char(_) => "CHAR",
        ColType::Varchar(_) => "VARCHAR",
        ColType::Varbinary => "VARBINARY",
        ColType::String => "STRING",
        ColType::Json => "JSON",
        ColType::Variant => "VARIANT",
        ColType::Ipv4 => "IPV4",
        ColType::Ipv6 => "IPV6",
        ColType::Bitmap => "BITMAP",
        ColType::Hll => "HLL",
        ColType::QuantileState => "QUANTILE_STATE",
        ColType::Nested(Nested::Array(_)) => "ARRAY",
        ColType::Nested(Nested::Map(..)) => "MAP",
        ColType::Nested(Nested::Struct(_)) => "STRUCT",
    }
}

const NUMBERS: [&str; 7] = ["TINYINT", "SMALLINT", "INT", "BIGINT", "LARGEINT", "FLOAT", "DOUBLE"];
const DECIMALS: [&str; 3] = ["DECIMAL32", "DECIMAL64", "DECIMAL128"];

/// Whether one type family converts to another. DATE and DATETIME mean the V2 types; the legacy ones allowed more.
fn becomes(from: &str, to: &str) -> bool {
    let number = |kind: &str| NUMBERS.iter().position(|n| *n == kind);
    let text = matches!(to, "VARCHAR" | "STRING");
    match from {
        _ if from == to => true,
        "VARCHAR" => number(to).is_some() || matches!(to, "DATEV2" | "STRING" | "JSON"),
        "CHAR" => number(to).is_some() || text,
        "STRING" => to == "JSON",
        "JSON" => text,
        "DATEV2" => to == "DATETIMEV2",
        "DATETIMEV2" => to == "DATEV2",
        _ if DECIMALS.contains(&from) => DECIMALS.contains(&to) || text,
        _ => number(from).is_some_and(|from| text || number(to).is_some_and(|to| from < to)),
    }
}

/// The maximum length of a numeric type's text form.
fn width(ty: &ColType) -> Option<u32> {
    Some(match *ty {
        ColType::TinyInt => 4,
        ColType::SmallInt => 6,
        ColType::Int => 11,
        ColType::BigInt => 20,
        ColType::LargeInt => 40,
        ColType::Float => 24,
        ColType::Double => 32,
        ColType::Decimal { precision, .. } => u32::from(precision) + 2,
        _ => return None,
    })
}

fn length(ty: &ColType) -> Option<u32> {
    if let ColType::Char(n) | ColType::Varchar(n) = ty { Some(*n) } else { None }
}

fn name(release: Release, ty: &ColType) -> String {
    let name = ty.named(release, Form::Inner);
    if release < Release::V3_0 { name.to_uppercase() } else { name }
}

/// Checks that MODIFY COLUMN may turn `old` into `new`.
pub(crate) fn check(release: Release, old: &Column, new: &Column) -> Result<(), String> {
    let (from, to) = (kind(&old.ty), kind(&new.ty));
    if let (ColType::Nested(_), false) = (old.ty, release < Release::V3_0)
        && old.ty != new.ty
    {
        return Err(format!("the simulator does not say whether {} may change", old.ty.name()));
    }
    if !becomes(from, to) || matches!(old.ty, ColType::Nested(_)) && release < Release::V3_0 {
        return Err(format!("Can not change {from} to {to}"));
    }
    if let (Some(wide), Some(narrow)) = (width(&old.ty), length(&new.ty))
        && wide > narrow
    {
        let (old, new) = (name(release, &old.ty), name(release, &new.ty));
        return Err(format!("Can not change from wider type {old} to narrower type {new}"));
    }
    if old.key != new.key {
        return Err("Can not change aggregation type".into());
    }
    if old.nullable && !new.nullable {
        return Err("Can not change from nullable to non-nullable".into());
    }
    if old.default.clone().flatten() != new.default.clone().flatten() {
        return Err("Can not change default value".into());
    }
    shorter(release, &old.ty, &new.ty)
}

/// Rejects shortening a string column.
pub(super) fn shorter(release: Release, old: &ColType, new: &ColType) -> Result<(), String> {
    let (Some(from), Some(to)) = (length(old), length(new)) else { return Ok(()) };
    if from <= to {
        return Ok(());
    }
    Err(if release < Release::V4_0 {
        "Cannot shorten string length".into()
    } else {
        let (old, new) = (name(release, old), name(release, new));
        format!("Shorten type length is prohibited, srcType={old}, dstType={new}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_supported_type_changes_are_accepted() {
        use ColType::{BigInt, Char, Date, DateTime, Double, Float, Int, Json, LargeInt, String, TinyInt, Varchar};
        let decimal = |precision, scale| ColType::Decimal { precision, scale };
        for (old, new, want) in [
            (Int, BigInt, ""),
            (BigInt, Int, "Can not change BIGINT to INT"),
            (LargeInt, Double, ""),
            (Double, Float, "Can not change DOUBLE to FLOAT"),
            (Int, Varchar(11), ""),
            (Int, Varchar(10), "Can not change from wider type int to narrower type varchar(10)"),
            (Int, Char(20), "Can not change INT to CHAR"),
            (Int, Date, "Can not change INT to DATEV2"),
            (decimal(10, 2), decimal(38, 2), ""),
            (decimal(10, 2), decimal(8, 1), ""),
            (decimal(10, 2), decimal(40, 2), "Can not change DECIMAL64 to DECIMAL256"),
            (decimal(10, 2), Double, "Can not change DECIMAL64 to DOUBLE"),
            (
                decimal(10, 2),
                Varchar(11),
                "Can not change from wider type decimalv3(10,2) to narrower type varchar(11)",
            ),
            (Varchar(20), TinyInt, ""),
            (Varchar(20), DateTime(0), "Can not change VARCHAR to DATETIMEV2"),
            (Varchar(20), Char(20), "Can not change VARCHAR to CHAR"),
            (Varchar(20), Varchar(10), "Shorten type length is prohibited, srcType=varchar(20), dstType=varchar(10)"),
            (Varchar(20), String, ""),
            (Char(9), Varchar(9), ""),
            (Char(9), Date, "Can not change CHAR to DATEV2"),
            (String, Varchar(100), "Can not change STRING to VARCHAR"),
            (String, Json, ""),
            (DateTime(6), Date, ""),
        ] {
            let (old, new) = (Column::plain("c", old), Column::plain("c", new));
            let got = check(Release::V4_0, &old, &new).err().unwrap_or_default();
            assert_eq!(got, want, "{:?} to {:?}", old.ty, new.ty);
        }
    }
}
