//! The types of CREATE TABLE.

use crate::Release;
use crate::sql::errors::{Planner, not_supported, sql_error, thrown};
use crate::sql::lex::Token;
use crate::sql::parse::Parser;
use crate::sql::{Fail, syntax};
use crate::types::{CHAR_MAX, ColType, Form, Nested, VARCHAR_MAX};

/// A parsed type, before validation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WrittenType {
    /// A scalar type: its upper-case name, parameters and position in the statement.
    Plain {
        name: String,
        numbers: Vec<i64>,
        at: usize,
    },
    Array(Box<Self>),
    Map(Box<Self>, Box<Self>),
    Struct(Vec<(String, Self)>),
}

pub(in crate::sql) fn written_type(p: &mut Parser) -> Result<WrittenType, String> {
    let at = p.at;
    let name = match p.peek() {
        Some(Token::Word(name)) => name.to_ascii_uppercase(),
        _ => return p.fail("a type"),
    };
    if let Some(text) = syntax::no_type(p, at, &name) {
        return Err(text);
    }
    p.at += 1;
    if p.symbol("<") {
        let ty = match name.as_str() {
            "ARRAY" => WrittenType::Array(Box::new(written_type(p)?)),
            "MAP" => {
                let key = written_type(p)?;
                p.expect_symbol(",")?;
                WrittenType::Map(Box::new(key), Box::new(written_type(p)?))
            }
            "STRUCT" => {
                let mut fields = Vec::new();
                loop {
                    let field = p.name()?;
                    p.expect_symbol(":")?;
                    fields.push((field, written_type(p)?));
                    if p.word("COMMENT") {
                        return Err("the simulator does not have comments of fields".into());
                    }
                    if !p.symbol(",") {
                        break;
                    }
                }
                WrittenType::Struct(fields)
            }
            _ => return Err(format!("the simulator does not know {name}<…>")),
        };
        p.expect_symbol(">")?;
        return Ok(ty);
    }
    let mut numbers = Vec::new();
    if p.symbol("(") {
        loop {
            // `*` means the maximum length.
            numbers.push(if p.symbol("*") { -1 } else { p.uint()? });
            if !p.symbol(",") {
                break;
            }
        }
        p.expect_symbol(")")?;
    }
    Ok(WrittenType::Plain { name, numbers, at })
}

/// Resolves types according to the release and session.
#[derive(Clone, Copy, Debug)]
pub(in crate::sql) struct Types {
    pub(in crate::sql) release: Release,
    /// `enable_decimal256`
    pub(in crate::sql) decimal256: bool,
}

impl Types {
    /// Resolves a type, with the checks that Doris makes while parsing.
    pub(in crate::sql) fn read(self, written: &WrittenType) -> Result<ColType, Fail> {
        let (name, numbers) = match written {
            WrittenType::Array(of) => return Ok(Nested::Array(self.read(of)?).column()),
            WrittenType::Map(key, value) => return Ok(Nested::Map(self.read(key)?, self.read(value)?).column()),
            WrittenType::Struct(fields) => {
                let fields: Result<_, Fail> =
                    fields.iter().map(|(name, ty)| Ok((name.clone(), self.read(ty)?))).collect();
                return Ok(Nested::Struct(fields?).column());
            }
            WrittenType::Plain { name, numbers, .. } => (name.as_str(), numbers.as_slice()),
        };
        Ok(match (name, numbers) {
            ("DECIMAL" | "DECIMALV3", []) => ColType::Decimal { precision: 38, scale: 9 },
            ("DECIMAL" | "DECIMALV3", [precision]) => self.decimal(*precision, 0)?,
            ("DECIMAL" | "DECIMALV3", [precision, scale]) => self.decimal(*precision, *scale)?,
            ("DATETIME" | "DATETIMEV2", [f]) => ColType::DateTime(self.fraction(*f)?),
            ("TIME", [f]) => ColType::Time(self.fraction(*f)?),
            ("VARCHAR", [] | [-1]) => ColType::Varchar(VARCHAR_MAX),
            ("VARCHAR", [n]) => ColType::Varchar(length(*n)),
            ("CHAR" | "CHARACTER", []) => ColType::Char(1),
            ("CHAR" | "CHARACTER", [n]) => ColType::Char(length(*n)),
            ("VARBINARY", _) if self.release >= Release::V4_0 => ColType::Varbinary,
            // Other types ignore their parameters.
            (name, _) => plain(name).ok_or_else(|| self.unknown(name))?,
        })
    }

    fn unknown(self, name: &str) -> Fail {
        let text = format!("the simulator does not know the type {name}");
        sql_error(self.release, Planner::Tables, 1105, text)
    }

    fn decimal(self, precision: i64, scale: i64) -> Result<ColType, Fail> {
        let illegal = |text: String| Err(thrown("IllegalArgumentException", &text));
        if !(1..=76).contains(&precision) {
            return illegal(format!("precision should in (0, 76], but real precision is {precision}"));
        }
        if scale > precision {
            let text = "precision should not smaller than scale, but precision is";
            return illegal(format!("{text} {precision} [, scale is {scale}]"));
        }
        if precision > 38 && !self.decimal256 {
            return Err(not_supported(&format!(
                "Datatype DecimalV3 with precision {precision}, which is greater than 38 is disabled by default. set \
                 enable_decimal256 = true to enable it."
            )));
        }
        match (u8::try_from(precision), u8::try_from(scale)) {
            (Ok(precision), Ok(scale)) => Ok(ColType::Decimal { precision, scale }),
            _ => Err(self.unknown("DECIMAL")),
        }
    }

    fn fraction(self, digits: i64) -> Result<u8, Fail> {
        match u8::try_from(digits) {
            Ok(digits @ 0..=6) => Ok(digits),
            _ => {
                let text = format!("Scale of Datetime/Time must between 0 and 6. Scale was set to: {digits}");
                Err(thrown("AnalysisException", &text))
            }
        }
    }

    /// The checks made during column validation. Doris does not check doubly nested types.
    pub(in crate::sql) fn check(self, ty: &ColType) -> Result<(), Fail> {
        let refused = |text| Err(sql_error(self.release, Planner::Tables, 1105, text));
        let (name, length, most) = match *ty {
            ColType::Varchar(n) => ("VARCHAR", n, VARCHAR_MAX),
            ColType::Char(n) => ("CHAR", n, CHAR_MAX),
            ColType::Nested(nested) => {
                let (kind, inner): (_, Vec<(&str, &ColType)>) = match nested {
                    Nested::Array(of) => ("ARRAY", vec![("", of)]),
                    Nested::Map(key, value) => ("MAP", vec![("", key), ("", value)]),
                    Nested::Struct(fields) => ("STRUCT", fields.iter().map(|(name, ty)| (name.as_str(), ty)).collect()),
                };
                let named = |ty: &ColType| ty.named(self.release, Form::Inner);
                for (i, (name, inner_type)) in inner.iter().enumerate() {
                    if matches!(inner_type, ColType::Nested(_)) {
                        continue;
                    }
                    if matches!(inner_type, ColType::Json | ColType::Variant | ColType::Varbinary)
                        || inner_type.is_opaque()
                    {
                        return refused(format!("{kind} unsupported sub-type: {}", named(inner_type)));
                    }
                    self.check(inner_type)?;
                    if kind == "STRUCT" && inner[..i].iter().any(|(other, _)| other.eq_ignore_ascii_case(name)) {
                        return refused(format!("Duplicate field name {name} in struct {}", named(ty)));
                    }
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        match length {
            0 => refused(format!("{name} size must be > 0: 0")),
            n if n > most => refused(format!("{name} size must be <= {most}: {n}")),
            _ => Ok(()),
        }
    }
}

fn length(written: i64) -> u32 {
    u32::try_from(written).unwrap_or(u32::MAX)
}

/// Types without parameters.
fn plain(name: &str) -> Option<ColType> {
    Some(match name {
        "BOOLEAN" => ColType::Boolean,
        "TINYINT" => ColType::TinyInt,
        "SMALLINT" => ColType::SmallInt,
        "INT" | "INTEGER" => ColType::Int,
        "BIGINT" => ColType::BigInt,
        "LARGEINT" => ColType::LargeInt,
        "FLOAT" => ColType::Float,
        "DOUBLE" => ColType::Double,
        "DATE" | "DATEV2" => ColType::Date,
        "DATETIME" | "DATETIMEV2" => ColType::DateTime(0),
        "TIME" => ColType::Time(0),
        "STRING" | "TEXT" => ColType::String,
        "JSON" | "JSONB" => ColType::Json,
        "VARIANT" => ColType::Variant,
        "IPV4" => ColType::Ipv4,
        "IPV6" => ColType::Ipv6,
        "BITMAP" => ColType::Bitmap,
        "HLL" => ColType::Hll,
        "QUANTILE_STATE" => ColType::QuantileState,
        _ => return None,
    })
}

/// The type of `function_column.sequence_type`.
pub(in crate::sql) fn of_property(types: Types, text: &str) -> Result<ColType, Fail> {
    let (name, rest) = text.split_once('(').unwrap_or((text, ""));
    let numbers = rest.trim_end_matches(')').split(',').filter_map(|n| n.trim().parse().ok()).collect();
    types.read(&WrittenType::Plain { name: name.trim().to_ascii_uppercase(), numbers, at: 0 })
}
