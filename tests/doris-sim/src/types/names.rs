//! Type names, which vary by release and statement.

use super::{CHAR_MAX, ColType, Nested, VARCHAR_MAX};
use crate::Release;

/// The context in which a type name is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// SHOW CREATE TABLE, and DESC from 3.0 on.
    Definition,
    /// The output of DESC in Doris 2.1.
    Described,
    /// SHOW COLUMNS, and texts of errors: `datev2`, `datetimev2(3)`, `decimalv3(10,2)`.
    Inner,
}

impl ColType {
    /// The name as DESC and SHOW CREATE TABLE of the newest version print it.
    pub fn name(&self) -> String {
        self.named(Release::V4_0, Form::Definition)
    }

    /// The name without its parameters.
    pub(crate) fn base_name(&self) -> String {
        let name = self.name();
        name.split(['(', '<']).next().unwrap_or(&name).to_owned()
    }

    /// The type name as the given Doris release prints it. 2.1 uses upper case.
    pub(crate) fn named(&self, release: Release, form: Form) -> String {
        let old = release < Release::V3_0;
        let inner = form == Form::Inner;
        let text = match *self {
            Self::Boolean => "boolean".into(),
            Self::TinyInt => "tinyint".into(),
            Self::SmallInt => "smallint".into(),
            Self::Int => "int".into(),
            Self::BigInt => "bigint".into(),
            Self::LargeInt => "largeint".into(),
            Self::Float => "float".into(),
            Self::Double => "double".into(),
            Self::Decimal { precision: 9, scale: 0 } if old && !inner => "decimal".into(),
            Self::Decimal { precision, scale } => {
                let (name, space) = (if inner { "decimalv3" } else { "decimal" }, if old { " " } else { "" });
                format!("{name}({precision},{space}{scale})")
            }
            Self::Date => if inner { "datev2" } else { "date" }.into(),
            Self::DateTime(f) if inner => format!("datetimev2({f})"),
            Self::DateTime(0) => "datetime".into(),
            Self::DateTime(f) => format!("datetime({f})"),
            Self::Time(f) if inner => format!("timev2({f})"),
            Self::Time(0) => "time".into(),
            Self::Time(f) => format!("time({f})"),
            Self::Char(CHAR_MAX) => if old { "character" } else { "character(255)" }.into(),
            Self::Char(n) => format!("char({n})"),
            Self::Varchar(VARCHAR_MAX) if old && form == Form::Definition => "varchar(*)".into(),
            Self::Varchar(n) => format!("varchar({n})"),
            Self::Varbinary => format!("varbinary({VARCHAR_MAX})"),
            Self::String => "text".into(),
            Self::Json => "json".into(),
            Self::Variant => "variant".into(),
            Self::Ipv4 => "ipv4".into(),
            Self::Ipv6 => "ipv6".into(),
            Self::Bitmap => "bitmap".into(),
            Self::Hll => "hll".into(),
            Self::QuantileState => "quantile_state".into(),
            Self::Nested(nested) => return nested.named(release, form),
        };
        if old && !inner { text.to_uppercase() } else { text }
    }
}

impl Nested {
    fn named(&self, release: Release, form: Form) -> String {
        let name = |ty: &ColType| ty.named(release, form);
        let upper = release < Release::V3_0 && form != Form::Inner;
        let head = |name: &str| if upper { name.to_uppercase() } else { name.to_owned() };
        match self {
            Self::Array(of) => format!("{}<{}>", head("array"), name(of)),
            Self::Map(key, value) => format!("{}<{},{}>", head("map"), name(key), name(value)),
            Self::Struct(fields) => {
                let fields: Vec<_> = fields.iter().map(|(field, ty)| format!("{field}:{}", name(ty))).collect();
                format!("{}<{}>", head("struct"), fields.join(","))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_by_version_and_statement() {
        use ColType::*;
        use Release::{V2_1, V4_0};
        let money = Decimal { precision: 10, scale: 2 };
        for (ty, old, new, inner) in [
            (Int, "INT", "int", "int"),
            (money, "DECIMAL(10, 2)", "decimal(10,2)", "decimalv3(10,2)"),
            (Decimal { precision: 9, scale: 0 }, "DECIMAL", "decimal(9,0)", "decimalv3(9,0)"),
            (Date, "DATE", "date", "datev2"),
            (DateTime(0), "DATETIME", "datetime", "datetimev2(0)"),
            (DateTime(3), "DATETIME(3)", "datetime(3)", "datetimev2(3)"),
            (Char(1), "CHAR(1)", "char(1)", "char(1)"),
            (Char(255), "CHARACTER", "character(255)", "character(255)"),
            (Varchar(80), "VARCHAR(80)", "varchar(80)", "varchar(80)"),
            (Varchar(65533), "VARCHAR(*)", "varchar(65533)", "varchar(65533)"),
            (String, "TEXT", "text", "text"),
            (
                super::Nested::Array(money).column(),
                "ARRAY<DECIMAL(10, 2)>",
                "array<decimal(10,2)>",
                "array<decimalv3(10,2)>",
            ),
            (super::Nested::Map(Int, String).column(), "MAP<INT,TEXT>", "map<int,text>", "map<int,text>"),
        ] {
            assert_eq!(ty.named(V2_1, Form::Definition), old);
            assert_eq!(ty.named(V4_0, Form::Definition), new);
            assert_eq!(ty.named(V4_0, Form::Inner), inner);
        }
        assert_eq!(Varchar(65533).named(V2_1, Form::Described), "VARCHAR(65533)");
    }
}
