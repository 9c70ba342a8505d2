//! Parses a column definition.

use crate::schema::ddl::cursor::{Cursor, at_clause_end, word_or_text};
use crate::schema::ddl::literal::{Literal, literal};
use crate::schema::ddl::token::Token;
use crate::schema::ddl::volatile::Words;

/// A parsed column definition: name, type, attributes and position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) name: String,
    /// The type's name in lower case. A name of several words is replaced with its one-word synonym.
    pub(crate) ty: String,
    /// The type's arguments: lengths, or ENUM and SET labels.
    pub(crate) args: Vec<String>,
    pub(crate) unsigned: bool,
    pub(crate) zerofill: bool,
    /// The nullability, if it is declared or another attribute implies it.
    pub(crate) nullable: Option<bool>,
    pub(crate) collating: Collating,
    /// Whether the column is `AUTO_INCREMENT`, which replaces zeros and NULLs with generated values.
    pub(crate) numbered: bool,
    pub(crate) default: Literal,
    /// Whether the column has a constraint that existing rows may violate.
    pub(crate) unique: bool,
    /// Whether that constraint is a unique index.
    pub(crate) is_indexed: bool,
    /// Whether the column is declared as the primary key.
    pub(crate) primary: bool,
    pub(crate) generated: bool,
    pub(crate) is_virtual: bool,
    /// The expression, if the column is generated from one.
    pub(crate) expression: Option<Words>,
    pub(crate) place: Option<Place>,
    /// Whether the definition contains syntax that the parser does not support.
    pub(crate) other: bool,
}

/// The character set and collation that a statement names for a column or a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Collating {
    pub(crate) charset: Option<String>,
    pub(crate) collation: Option<String>,
    /// The attribute BINARY: the character set's `_bin` collation.
    pub(crate) binary: bool,
}

impl Collating {
    /// Consumes `CHARACTER SET name` or `COLLATE name`, and returns whether one was next.
    pub(crate) fn take(&mut self, c: &mut Cursor<'_>) -> Option<bool> {
        let slot = if c.take_all(&["CHARACTER", "SET"]) || c.take_all(&["CHAR", "SET"]) || c.take("CHARSET") {
            &mut self.charset
        } else if c.take("COLLATE") {
            &mut self.collation
        } else {
            return Some(false);
        };
        c.take_symbol(b'=');
        *slot = Some(word_or_text(c)?.to_ascii_lowercase());
        Some(true)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    First,
    After(String),
}

/// Parses what follows a column's name. `inside` means that the definition is in a parenthesized list.
pub(crate) fn definition(c: &mut Cursor<'_>, name: String, inside: bool) -> Option<Definition> {
    let at_clause_end = |c: &Cursor<'_>| at_clause_end(c) || inside && c.is_symbol(b')');
    let mut d = Definition { name, ..Definition::default() };
    type_name(c, &mut d)?;
    let has_labels = ["enum", "set"].contains(&d.ty.as_str());
    if c.take_symbol(b'(') {
        while !c.take_symbol(b')') {
            // ENUM and SET labels written as hex or bit literals are not supported: their bytes are in the column's
            // character set, not the client's.
            d.other |= c.is_hexadecimal() || has_labels && matches!(c.peek(), Some(Token::Word(_)));
            match c.next()? {
                Token::Word(word) => d.args.push(String::from_utf8(word.to_vec()).ok()?),
                Token::Text(text) => {
                    d.other |= str::from_utf8(&text).is_err();
                    d.args.push(String::from_utf8_lossy(&text).into_owned());
                }
                Token::Symbol(b',') => {}
                _ => return None,
            }
        }
    }
    while !at_clause_end(c) {
        if !(attribute(c, &mut d)? || constraint(c, &mut d)? || string_attribute(c, &mut d.collating)?) {
            d.other = true;
            while !at_clause_end(c) {
                c.step()?;
            }
        }
    }
    Some(d)
}

fn type_name(c: &mut Cursor<'_>, d: &mut Definition) -> Option<()> {
    let national = c.take("NATIONAL");
    let Token::Word(word) = c.next()? else { return None };
    let word = str::from_utf8(word).ok()?.to_ascii_lowercase();
    if national || ["nchar", "nvarchar"].contains(&word.as_str()) {
        d.collating.charset = Some("utf8mb3".to_owned());
    }
    let name = match word.as_str() {
        "double" => {
            c.take("PRECISION");
            "double"
        }
        "char" | "character" | "nchar" if c.take_any(&["VARYING", "VARCHAR"]) => "varchar",
        "character" | "nchar" => "char",
        "nvarchar" | "varcharacter" => "varchar",
        "long" if c.take("VARBINARY") => "mediumblob",
        "long" => {
            c.take("VARCHAR");
            "mediumtext"
        }
        "serial" => {
            d.unsigned = true;
            d.nullable = Some(false);
            d.numbered = true;
            d.unique = true;
            d.is_indexed = true;
            "bigint"
        }
        other => other,
    };
    name.clone_into(&mut d.ty);
    Some(())
}

/// Consumes the next attribute, and returns whether it is a known one.
fn attribute(c: &mut Cursor<'_>, d: &mut Definition) -> Option<bool> {
    d.zerofill |= c.is_any(&["ZEROFILL"]);
    if c.take_any(&["UNSIGNED", "ZEROFILL"]) {
        d.unsigned = true;
    } else if c.take("NULL") {
        d.nullable = Some(true);
    } else if c.take_all(&["NOT", "NULL"]) {
        d.nullable = Some(false);
    } else if c.take("AUTO_INCREMENT") {
        d.nullable = Some(false);
        d.numbered = true;
    } else if c.take("DEFAULT") {
        d.default = literal(c)?;
    } else if c.take_all(&["ON", "UPDATE"]) {
        c.next()?;
        c.skip_brackets()?;
    } else if c.is("GENERATED") || c.is("AS") {
        c.take_all(&["GENERATED", "ALWAYS"]);
        d.generated = true;
        // `AS ROW START` has no brackets.
        if !(c.take("AS") && c.is_symbol(b'(')) {
            return Some(false);
        }
        d.expression = Some(Words::from_iter(c.brackets()?));
        if !c.take_any(&["STORED", "PERSISTENT"]) {
            c.take("VIRTUAL");
            d.is_virtual = true;
        }
    } else if c.take_any(&["COMMENT", "COLUMN_FORMAT", "STORAGE", "SRID", "ENGINE_ATTRIBUTE"]) {
        c.take_symbol(b'=');
        c.next()?;
    } else if c.take("FIRST") {
        d.place = Some(Place::First);
    } else if c.take("AFTER") {
        d.place = Some(Place::After(c.name()?));
    } else {
        return Some(c.take_any(&["SIGNED", "VISIBLE", "INVISIBLE"]) || c.take_all(&["NOT", "SECONDARY"]));
    }
    Some(true)
}

/// Like [`attribute`], for constraints.
fn constraint(c: &mut Cursor<'_>, d: &mut Definition) -> Option<bool> {
    if c.take_all(&["PRIMARY", "KEY"]) || c.take("KEY") {
        d.nullable = Some(false);
        d.primary = true;
        return Some(true);
    }
    if c.take("UNIQUE") {
        c.take("KEY");
        d.is_indexed = true;
    } else if c.take("CONSTRAINT") {
        if !c.is_any(&["CHECK", "REFERENCES"]) {
            c.name()?;
        }
    } else if c.take("CHECK") {
        c.skip_brackets()?;
        if !c.take("ENFORCED") {
            c.take_all(&["NOT", "ENFORCED"]);
        }
    } else if c.take("REFERENCES") {
        c.table()?;
        c.skip_brackets()?;
        while c.take_all(&["ON", "DELETE"]) || c.take_all(&["ON", "UPDATE"]) || c.take("MATCH") {
            c.take_any(&["SET", "NO"]);
            c.next()?;
        }
    } else {
        return Some(false);
    }
    d.unique = true;
    Some(true)
}

/// Like [`attribute`], for character sets and collations.
fn string_attribute(c: &mut Cursor<'_>, collating: &mut Collating) -> Option<bool> {
    let synonyms = [("ASCII", "latin1"), ("UNICODE", "ucs2"), ("BYTE", "binary")];
    if let Some((_, charset)) = synonyms.iter().find(|(word, _)| c.take(word)) {
        collating.charset = Some((*charset).to_owned());
    } else if c.take("BINARY") {
        collating.binary = true;
    } else {
        return collating.take(c);
    }
    Some(true)
}
