//! Parses a column definition in a DDL statement and compares it with the existing column.

use millstream_binlog::{Charset, Column, ColumnType};

use crate::schema::ddl::cursor::Cursor;
use crate::schema::ddl::cursor::{is_over, word_or_text};
use crate::schema::ddl::token::Token;
use crate::schema::ddl::values::stored_default;
use crate::schema::default::ColumnDefault;

/// `name type attributes place`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) name: String,
    /// The type's words in lower case.
    ty: String,
    /// Its numbers or labels.
    args: Vec<String>,
    unsigned: bool,
    /// What NULL and NOT NULL say, or imply.
    nullable: Option<bool>,
    charset: Option<String>,
    pub(crate) collation: Option<String>,
    /// Zeros and NULLs become numbers, where they were allowed.
    pub(crate) numbered: bool,
    /// `None`: the definition has none.
    default: Option<ColumnDefault>,
    /// Values are checked: those that do not fit, or come twice, are an error.
    pub(crate) unique: bool,
    /// It is the primary key from now on.
    pub(crate) primary: bool,
    /// Its values are computed from other columns.
    pub(crate) generated: bool,
    pub(crate) place: Option<Place>,
    /// It says something by which values may be others.
    pub(crate) other: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    First,
    After(String),
}

/// How a definition and a column as it was compare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Compared {
    /// Values may be others.
    Differs,
    /// It is the same column, but perhaps for its default.
    Same(ColumnDefault),
    /// The same, if its collation is.
    SameBytes(ColumnDefault),
}

/// What follows a column's name; `inside` of brackets, up to the comma or the bracket behind it.
pub(crate) fn definition(c: &mut Cursor<'_>, name: String, inside: bool) -> Option<Definition> {
    let is_over = |c: &Cursor<'_>| is_over(c) || inside && c.is_symbol(b')');
    let mut d = Definition { name, ..Definition::default() };
    let Token::Word(word) = c.next()? else { return None };
    d.ty = core::str::from_utf8(word).ok()?.to_ascii_lowercase();
    if d.ty == "double" {
        c.take("PRECISION");
    } else if ["char", "character"].contains(&d.ty.as_str()) && c.take("VARYING") {
        "varchar".clone_into(&mut d.ty);
    }
    if let Some(plain) = d.ty.strip_prefix('n').filter(|ty| ["char", "varchar"].contains(ty)) {
        (d.ty, d.charset) = (plain.to_owned(), Some("utf8mb3".to_owned()));
    }
    if c.take_symbol(b'(') {
        while !c.take_symbol(b')') {
            match c.next()? {
                Token::Word(word) => d.args.push(String::from_utf8(word.to_vec()).ok()?),
                Token::Text(text) => d.args.push(String::from_utf8(text.into_owned()).ok()?),
                Token::Symbol(b',') => {}
                _ => return None,
            }
        }
    }
    while !is_over(c) {
        if !attribute(c, &mut d)? {
            d.other = true;
            while !is_over(c) {
                c.step()?;
            }
        }
    }
    Some(d)
}

/// Whether the next attribute is one by which no value changes, or one that [`Definition`] has.
fn attribute(c: &mut Cursor<'_>, d: &mut Definition) -> Option<bool> {
    if c.take_any(&["UNSIGNED", "ZEROFILL"]) {
        d.unsigned = true;
    } else if c.take("NULL") {
        d.nullable = Some(true);
    } else if c.take_all(&["NOT", "NULL"]) {
        d.nullable = Some(false);
    } else if c.take("AUTO_INCREMENT") {
        (d.nullable, d.numbered) = (Some(false), true);
        d.default = Some(ColumnDefault::Unknown);
    } else if c.take("DEFAULT") {
        d.default = Some(constant(c)?);
    } else if c.take_all(&["ON", "UPDATE"]) {
        c.next()?;
        c.skip_brackets()?;
    } else if c.take("UNIQUE") {
        c.take("KEY");
        d.unique = true;
    } else if c.take_all(&["PRIMARY", "KEY"]) {
        (d.nullable, d.primary) = (Some(false), true);
    } else if c.take("CHECK") {
        c.skip_brackets()?;
        c.take("NOT");
        c.take("ENFORCED");
        d.unique = true;
    } else if c.is("GENERATED") || c.is("AS") {
        c.take_all(&["GENERATED", "ALWAYS"]);
        // `AS ROW START` is another matter.
        if !(c.take("AS") && c.is_symbol(b'(')) {
            return Some(false);
        }
        c.skip_brackets()?;
        c.take_any(&["VIRTUAL", "STORED", "PERSISTENT"]);
        d.generated = true;
    } else if c.take_any(&["COMMENT", "COLUMN_FORMAT", "STORAGE", "SRID", "ENGINE_ATTRIBUTE"]) {
        c.take_symbol(b'=');
        c.next()?;
    } else if c.take_all(&["CHARACTER", "SET"]) || c.take_all(&["CHAR", "SET"]) || c.take("CHARSET") {
        d.charset = Some(word_or_text(c)?);
    } else if c.take("COLLATE") {
        d.collation = Some(word_or_text(c)?);
    } else if c.take("FIRST") {
        d.place = Some(Place::First);
    } else if c.take("AFTER") {
        d.place = Some(Place::After(c.name()?));
    } else {
        return Some(c.take_any(&["SIGNED", "VISIBLE", "INVISIBLE"]) || c.take_all(&["NOT", "SECONDARY"]));
    }
    Some(true)
}

/// What follows DEFAULT. What is no constant is [`ColumnDefault::Unknown`].
pub(crate) fn constant(c: &mut Cursor<'_>) -> Option<ColumnDefault> {
    if c.is_symbol(b'(') {
        c.skip_brackets()?;
        return Some(ColumnDefault::Unknown);
    }
    let minus = c.take_symbol(b'-');
    if !minus {
        c.take_symbol(b'+');
    }
    // `0x31` is 49 to a number and '1' to a text.
    let hexadecimal = c.is_hexadecimal();
    let text = match c.next()? {
        Token::Text(text) => String::from_utf8(text.into_owned()).ok().filter(|_| !hexadecimal),
        Token::Word(word) if word.iter().all(u8::is_ascii_digit) => {
            let mut number = String::from(if minus { "-" } else { "" });
            number.push_str(core::str::from_utf8(word).ok()?);
            if c.take_symbol(b'.')
                && let Some(Token::Word(fraction)) = c.next()
            {
                number.push('.');
                number.push_str(core::str::from_utf8(fraction).ok()?);
            }
            // A text column gets the number as it is printed.
            (word.len() == 1 || !word.starts_with(b"0")).then_some(number)
        }
        Token::Word(word) if word.eq_ignore_ascii_case(b"TRUE") && !minus => Some("1".to_owned()),
        Token::Word(word) if word.eq_ignore_ascii_case(b"FALSE") => Some("0".to_owned()),
        Token::Word(word) if word.eq_ignore_ascii_case(b"NULL") => return Some(ColumnDefault::Null),
        Token::Word(word) => {
            let bits = word.eq_ignore_ascii_case(b"b");
            c.skip_brackets()?;
            // `b'101'`, and `_utf8mb4'text'`.
            match c.peek() {
                Some(Token::Text(text)) => {
                    let text = String::from_utf8(text.to_vec()).ok();
                    c.next();
                    if bits { text.map(|text| format!("b'{text}'")) } else { text }
                }
                _ => None,
            }
        }
        Token::Name(_) | Token::Bad => return None,
        Token::Symbol(_) => None,
    };
    Some(text.map_or(ColumnDefault::Unknown, ColumnDefault::Text))
}

impl Definition {
    /// How the column is, that was the one at `ordinal` of `columns` with this default. A primary key's columns are never NULL.
    pub(crate) fn compare(&self, columns: &[Column], ordinal: usize, was: &ColumnDefault, in_key: bool) -> Compared {
        let Some(column) = columns.get(ordinal) else { return Compared::Differs };
        let before = ordinal.checked_sub(1).and_then(|i| columns.get(i));
        let stays = match &self.place {
            None => true,
            Some(Place::First) => ordinal == 0,
            Some(Place::After(name)) => before.is_some_and(|before| before.name.eq_ignore_ascii_case(name)),
        };
        let nullable = match self.nullable {
            _ if in_key => Some(false),
            // What a TIMESTAMP is that does not say so is a setting.
            None if matches!(column.ty, ColumnType::Timestamp { .. }) => None,
            said => Some(said.unwrap_or(true)),
        };
        let computed = self.generated || matches!(was, ColumnDefault::Generated { .. });
        let same = stays
            && !(self.other || self.primary || computed || self.numbered && *was != ColumnDefault::Unknown)
            && self.name == column.name
            && nullable == Some(column.nullable)
            && self.is_type(column);
        if !same {
            return Compared::Differs;
        }
        let default = self.default_of(column);
        let text = column.charset != Charset::Binary;
        match &self.charset {
            Some(name) if text && Charset::from_name(name) != Some(column.charset) => Compared::Differs,
            _ if text => Compared::SameBytes(default),
            _ => Compared::Same(default),
        }
    }

    pub(crate) fn is_json(&self) -> bool {
        self.ty == "json"
    }

    /// Whether it is a FLOAT or DOUBLE with so many digits, to which values are rounded.
    pub(crate) fn rounds(&self) -> bool {
        self.args.len() == 2 && (self.ty.starts_with("float") || self.ty == "double")
    }

    fn default_of(&self, column: &Column) -> ColumnDefault {
        let has_fraction =
            |text: &str| text.split_once('.').is_some_and(|(_, digits)| digits.bytes().any(|b| b != b'0'));
        match &self.default {
            None if column.nullable => ColumnDefault::Null,
            None => ColumnDefault::Zero,
            Some(ColumnDefault::Text(text)) if self.rounds() && has_fraction(text) => ColumnDefault::Unknown,
            Some(default) => stored_default(default, column),
        }
    }

    /// The column that this makes, and its default. `None`: it cannot be told. `collation` is asked for that of a text, with the character
    /// set and the collation that are named.
    pub(crate) fn column(
        &self,
        mariadb: bool,
        implicit_timestamps: bool,
        collation: impl FnOnce(Option<&str>, Option<&str>) -> Option<u16>,
    ) -> Option<(Column, ColumnDefault)> {
        if self.other {
            return None;
        }
        let number = |i: usize, default: u8| match self.args.get(i) {
            None => Some(default),
            Some(text) => text.parse().ok(),
        };
        let length = |default: Option<u32>| self.args.first().map_or(default, |text| text.parse::<u32>().ok());
        let unsigned = self.unsigned;
        let plain = self.args.is_empty();
        let labels =
            || -> std::sync::Arc<[String]> { self.args.iter().map(|l| l.trim_end_matches(' ').to_owned()).collect() };
        let ty = match self.ty.as_str() {
            "tinyint" | "int1" | "bool" | "boolean" => ColumnType::TinyInt { unsigned },
            "smallint" | "int2" => ColumnType::SmallInt { unsigned },
            "mediumint" | "int3" | "middleint" => ColumnType::MediumInt { unsigned },
            "int" | "integer" | "int4" => ColumnType::Int { unsigned },
            "bigint" | "int8" => ColumnType::BigInt { unsigned },
            "float" if self.args.len() != 1 => ColumnType::Float,
            "float" if number(0, 0)? <= 24 => ColumnType::Float,
            "float4" => ColumnType::Float,
            "float" | "double" | "float8" => ColumnType::Double,
            "decimal" | "dec" | "numeric" | "fixed" => {
                ColumnType::Decimal { precision: number(0, 10)?, scale: number(1, 0)? }
            }
            "bit" => ColumnType::Bit { bits: number(0, 1)? },
            "year" => ColumnType::Year,
            "date" => ColumnType::Date,
            "time" => ColumnType::Time { fsp: number(0, 0)? },
            "datetime" => ColumnType::DateTime { fsp: number(0, 0)? },
            "timestamp" => ColumnType::Timestamp { fsp: number(0, 0)? },
            "binary" => ColumnType::Binary { bytes: length(Some(1))? },
            "varbinary" => ColumnType::VarBinary { max_bytes: length(None)? },
            "tinyblob" => ColumnType::Blob { length_bytes: 1 },
            "blob" if plain => ColumnType::Blob { length_bytes: 2 },
            "mediumblob" => ColumnType::Blob { length_bytes: 3 },
            "longblob" => ColumnType::Blob { length_bytes: 4 },
            "json" if mariadb => ColumnType::Text { length_bytes: 4 },
            "json" => ColumnType::Json,
            "geometry" | "point" | "linestring" | "polygon" | "multipoint" | "multilinestring" | "multipolygon"
            | "geometrycollection" | "geomcollection" => ColumnType::Geometry,
            "uuid" => ColumnType::Uuid,
            "inet4" => ColumnType::Inet4,
            "inet6" => ColumnType::Inet6,
            "tinytext" => ColumnType::Text { length_bytes: 1 },
            "text" if plain => ColumnType::Text { length_bytes: 2 },
            "mediumtext" => ColumnType::Text { length_bytes: 3 },
            "longtext" => ColumnType::Text { length_bytes: 4 },
            "char" | "character" => ColumnType::Char { max_bytes: length(Some(1))? },
            "varchar" => ColumnType::VarChar { max_bytes: length(None)? },
            "enum" => ColumnType::Enum { labels: labels(), bytes: if self.args.len() < 256 { 1 } else { 2 } },
            "set" => {
                let bytes = match u8::try_from(self.args.len().div_ceil(8)).ok()? {
                    0 => 1,
                    n @ 1..=4 => n,
                    _ => 8,
                };
                ColumnType::Set { labels: labels(), bytes }
            }
            _ => return None,
        };
        let is_text = matches!(
            ty,
            ColumnType::Char { .. }
                | ColumnType::VarChar { .. }
                | ColumnType::Text { .. }
                | ColumnType::Enum { .. }
                | ColumnType::Set { .. }
        );
        let (charset, id) = if is_text {
            let id = collation(self.charset.as_deref(), self.collation.as_deref())?;
            (Charset::from_collation(id).filter(|charset| *charset != Charset::Binary)?, id)
        } else {
            (Charset::Binary, 63)
        };
        // Lengths in a definition are in characters.
        let bytes = |n: u32| n.checked_mul(charset.max_char_bytes());
        let ty = match ty {
            ColumnType::Char { max_bytes } => ColumnType::Char { max_bytes: bytes(max_bytes)? },
            ColumnType::VarChar { max_bytes } => ColumnType::VarChar { max_bytes: bytes(max_bytes)? },
            other => other,
        };
        let is_timestamp = matches!(ty, ColumnType::Timestamp { .. });
        let nullable = self.nullable.unwrap_or(!(is_timestamp && implicit_timestamps && !self.generated));
        let column = Column { name: self.name.clone(), ty, nullable, charset, collation: id };
        let default = if self.generated {
            ColumnDefault::Generated { logged: !mariadb }
        } else if self.default.is_none() && is_timestamp && !nullable {
            // What it is then is a setting.
            ColumnDefault::Unknown
        } else {
            self.default_of(&column)
        };
        Some((column, default))
    }

    fn is_type(&self, column: &Column) -> bool {
        let number = |i: usize, default: u32| match self.args.get(i) {
            None => Some(default),
            Some(text) => text.parse().ok(),
        };
        let is = |n: u8, i: usize, default: u32| number(i, default) == Some(u32::from(n));
        let ty = self.ty.as_str();
        let integer = |names: &[&str], unsigned: bool| names.contains(&ty) && self.unsigned == unsigned;
        let bytes = |of_character: u32| number(0, 1).and_then(|n| n.checked_mul(of_character));
        // Lengths in a definition are in characters.
        let text = |max_bytes: u32| bytes(column.charset.max_char_bytes()) == Some(max_bytes);
        let plain = self.args.is_empty();
        match &column.ty {
            // BOOL is one too, signed.
            ColumnType::TinyInt { unsigned } => integer(&["tinyint", "int1", "bool", "boolean"], *unsigned),
            ColumnType::SmallInt { unsigned } => integer(&["smallint", "int2"], *unsigned),
            ColumnType::MediumInt { unsigned } => integer(&["mediumint", "int3", "middleint"], *unsigned),
            ColumnType::Int { unsigned } => integer(&["int", "integer", "int4"], *unsigned),
            ColumnType::BigInt { unsigned } => integer(&["bigint", "int8"], *unsigned),
            // Digits round what is there.
            ColumnType::Float => plain && ["float", "float4"].contains(&ty),
            ColumnType::Double => plain && ["double", "float8"].contains(&ty),
            ColumnType::Decimal { precision, scale } => {
                ["decimal", "dec", "numeric", "fixed"].contains(&ty) && is(*precision, 0, 10) && is(*scale, 1, 0)
            }
            ColumnType::Bit { bits } => ty == "bit" && is(*bits, 0, 1),
            ColumnType::Year => ty == "year",
            ColumnType::Date => ty == "date",
            ColumnType::Time { fsp } => ty == "time" && is(*fsp, 0, 0),
            ColumnType::DateTime { fsp } => ty == "datetime" && is(*fsp, 0, 0),
            ColumnType::Timestamp { fsp } => ty == "timestamp" && is(*fsp, 0, 0),
            ColumnType::Char { max_bytes } => ["char", "character"].contains(&ty) && text(*max_bytes),
            ColumnType::VarChar { max_bytes } => ty == "varchar" && text(*max_bytes),
            ColumnType::Text { length_bytes } => plain && of_length("text", *length_bytes) == ty,
            ColumnType::Binary { bytes: n } => ty == "binary" && bytes(1) == Some(*n),
            ColumnType::VarBinary { max_bytes } => ty == "varbinary" && bytes(1) == Some(*max_bytes),
            ColumnType::Blob { length_bytes } => plain && of_length("blob", *length_bytes) == ty,
            ColumnType::Enum { labels, .. } => ty == "enum" && **labels == *self.args,
            ColumnType::Set { labels, .. } => ty == "set" && **labels == *self.args,
            ColumnType::Json => ty == "json",
            ColumnType::Uuid => ty == "uuid",
            ColumnType::Inet4 => ty == "inet4",
            ColumnType::Inet6 => ty == "inet6",
            _ => false,
        }
    }
}

fn of_length(what: &str, length_bytes: u8) -> String {
    let size = match length_bytes {
        1 => "tiny",
        2 => "",
        3 => "medium",
        _ => "long",
    };
    format!("{size}{what}")
}
