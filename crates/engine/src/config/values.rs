//! The settings that change how values are stored: `time_zone`, `timestamp_keys`, `types`, `binary`, and the default for zero dates.

use std::collections::BTreeSet;

use millstream_binlog::Column;
use millstream_doris_sink::Binary;
use millstream_doris_sink::internal::{Conversion, Zone};

use super::name_case::NameCase;
use super::pattern::Pattern;
use super::section::{Reading, Section};

const BINARY: [(&str, Conversion); 3] = [
    ("hex", Conversion::Encoded(Binary::Hex)),
    ("base64", Conversion::Encoded(Binary::Base64)),
    ("text", Conversion::Text),
];

/// A MySQL type name that the `types` setting accepts, with its allowed conversions. `None` is no conversion.
type Mapped = (&'static str, &'static [(&'static str, Option<Conversion>)]);

const TYPES: [Mapped; 6] = [
    ("json", &[("json", Some(Conversion::Json)), ("variant", Some(Conversion::Variant)), ("string", None)]),
    (
        "bigint unsigned",
        &[("bigint", Some(Conversion::BigInt)), ("decimal(20,0)", Some(Conversion::Decimal)), ("largeint", None)],
    ),
    (WIDE_DECIMAL, &[("decimal", Some(Conversion::WideDecimal)), ("string", None)]),
    ("geometry", &[("wkt", Some(Conversion::Wkt)), ("string", None)]),
    ("tinyint(1)", &[("boolean", Some(Conversion::Boolean)), ("tinyint", None)]),
    ("binary(16)", &[("uuid", Some(Conversion::Uuid)), ("string", None)]),
];

pub(crate) const WIDE_DECIMAL: &str = "wide decimal";
/// This setting is stored among the entries of `types`.
pub(crate) const TIMESTAMP_KEYS: &str = "timestamp_keys";

/// The conversions where the file chooses none: that of a new pipeline, and the [old form](ValueSettings::old_forms).
const DEFAULTS: [(&str, [Option<Conversion>; 2]); 4] = [
    ("bigint unsigned", [Some(Conversion::Decimal), None]),
    (WIDE_DECIMAL, [Some(Conversion::WideDecimal), None]),
    ("geometry", [Some(Conversion::Wkt), None]),
    (TIMESTAMP_KEYS, [None, Some(Conversion::StandardTime)]),
];

/// The entries of a section's `types`.
pub(crate) type Types = Vec<(String, Option<Conversion>)>;

pub(super) fn types(r: &mut Reading<'_>, s: &mut Section) -> Types {
    s.choices(r, "types", |name| {
        TYPES.iter().find(|(source, _)| name.eq_ignore_ascii_case(source)).map(|(_, choices)| *choices).ok_or_else(
            || {
                format!(
                    "this type cannot be mapped; these can: {}",
                    TYPES.map(|(name, _)| format!("\"{name}\"")).join(", ")
                )
            },
        )
    })
}

/// Reads `types` and `timestamp_keys`.
fn types_and_keys(r: &mut Reading<'_>, s: &mut Section) -> Types {
    let keys = s.choice(r, TIMESTAMP_KEYS, &[("local", None), ("standard", Some(Conversion::StandardTime))]);
    let mut all = types(r, s);
    all.extend(keys.map(|conversion| (TIMESTAMP_KEYS.to_owned(), conversion)));
    all
}

/// The name that stands for all other columns in `binary = { … }`.
const OTHERS: &str = "*";

/// The `binary` and `types` settings of one `[[table]]` section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SectionValues {
    /// `binary`, by column name or [`OTHERS`].
    binary: Vec<(String, Conversion)>,
    types: Types,
}

impl SectionValues {
    pub(super) fn read(r: &mut Reading<'_>, s: &mut Section) -> Self {
        let binary = if s.is_table("binary") {
            s.choices(r, "binary", |_| Ok(&BINARY))
        } else {
            Vec::from_iter(s.choice(r, "binary", &BINARY).map(|all| (OTHERS.to_owned(), all)))
        };
        Self { binary, types: types_and_keys(r, s) }
    }

    /// The columns that `binary` names.
    pub(crate) fn binary_columns(&self) -> impl Iterator<Item = &str> {
        self.binary.iter().map(|(name, _)| name.as_str()).filter(|name| *name != OTHERS)
    }
}

/// A time zone of the source that differs from the pipeline's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OtherZone {
    Known(Zone),
    Unknown,
}

/// The value conversion settings of `[sink]` and all `[[table]]` sections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ValueSettings {
    /// Whether zero dates become NULL. Without `on_invalid_date`, `None` until the state supplies the default.
    pub(crate) zero_dates: Option<bool>,
    /// Without `sink.time_zone`, `None` until the state or the source supplies the default.
    pub(crate) zone: Option<Zone>,
    /// Whether the file sets `sink.time_zone`.
    pub(crate) has_zone_key: bool,
    /// The source's time zone, if the pipeline has another one that the file has not chosen.
    pub(crate) other_zone: Option<OtherZone>,
    /// The entries of `types` whose default is the form that the pipeline's targets already have.
    pub(crate) old_forms: BTreeSet<String>,
    /// `sink.types`.
    types: Types,
    is_doris: bool,
    pub(crate) tables: Vec<(Pattern, SectionValues)>,
}

impl ValueSettings {
    /// Reads `[sink]`.
    pub(super) fn read(r: &mut Reading<'_>, sink: &mut Section) -> Self {
        let zone = sink.string(r, "time_zone").and_then(|text| {
            text.parse::<Zone>().map_err(|e| r.problems.push(sink.key("time_zone"), e.to_string())).ok()
        });
        let zero_dates = sink.typed("on_invalid_date").map(|_| false);
        Self {
            zero_dates,
            has_zone_key: zone.is_some(),
            zone,
            types: types_and_keys(r, sink),
            is_doris: true,
            ..Self::default()
        }
    }

    /// Reads a `[[table]]` section.
    pub(super) fn read_table(&mut self, r: &mut Reading<'_>, s: &mut Section, pattern: Option<&Pattern>) {
        if !self.is_doris {
            s.elsewhere(r, &["types", TIMESTAMP_KEYS], "is only valid with sink.type = \"doris\"");
        }
        let values = SectionValues::read(r, s);
        if let Some(pattern) = pattern
            && values != SectionValues::default()
        {
            self.tables.push((pattern.clone(), values));
        }
    }

    /// The settings of one source table.
    pub(crate) fn of(&self, database: &str, table: &str, case: NameCase) -> TableValues {
        let sections = self.tables.iter().filter(|(pattern, _)| pattern.applies_to(database, table, case));
        let default = |(name, [new, old]): (&'static str, [Option<Conversion>; 2])| {
            let is_old = self.old_forms.contains(name);
            DefaultType { name, conversion: if is_old { old } else { new }, is_old }
        };
        TableValues {
            defaults: if self.is_doris { DEFAULTS.map(default).into() } else { Vec::new() },
            zero_dates: self.zero_dates == Some(true),
            zone: self.zone.clone().unwrap_or_default(),
            binary: sections.clone().flat_map(|(_, section)| section.binary.clone()).collect(),
            types: sections.flat_map(|(_, section)| section.types.clone()).collect(),
            sink_types: self.types.clone(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct DefaultType {
    name: &'static str,
    conversion: Option<Conversion>,
    is_old: bool,
}

/// The value conversion settings of one source table. In each list, the first entry that matches a column applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableValues {
    pub(crate) zero_dates: bool,
    pub(crate) zone: Zone,
    binary: Vec<(String, Conversion)>,
    types: Types,
    sink_types: Types,
    defaults: Vec<DefaultType>,
}

impl TableValues {
    /// The entry of `types` that the file has for this name. `route` is the `types` of the target's route.
    fn chosen<'t>(&'t self, name: &str, route: &'t [(String, Option<Conversion>)]) -> Option<&'t Option<Conversion>> {
        let mut types = self.types.iter().chain(route).chain(&self.sink_types);
        types.find(|(entry, _)| entry.eq_ignore_ascii_case(name)).map(|(_, conversion)| conversion)
    }

    fn of_type(&self, name: &str, route: &[(String, Option<Conversion>)]) -> Option<Conversion> {
        let default = || self.defaults.iter().find(|it| it.name == name).map(|it| &it.conversion);
        *self.chosen(name, route).or_else(default)?
    }

    /// Whether this entry of `types` has an [old form](ValueSettings::old_forms), which the file has not chosen.
    pub(crate) fn has_old_form(&self, name: &str, route: &[(String, Option<Conversion>)]) -> bool {
        self.defaults.iter().any(|it| it.name == name && it.is_old) && self.chosen(name, route).is_none()
    }

    /// Whether a TIMESTAMP in a key has the zone's standard offset all year, instead of its local time.
    pub(crate) fn has_standard_keys(&self) -> bool {
        self.of_type(TIMESTAMP_KEYS, &[]).is_some() && self.zone.standard_offset().is_some()
    }

    /// Whether a TIMESTAMP in a key needs a further column, because two instants can have the same local time.
    pub(crate) fn needs_folds(&self) -> bool {
        !self.has_standard_keys() && self.zone.folds().next().is_some()
    }

    /// The conversion of a column whose name is `name` in the source. `is_boolean`: it is declared as `TINYINT(1)`. `route` is the
    /// `types` of the target's route.
    pub(crate) fn conversion(
        &self,
        name: &str,
        is_boolean: bool,
        column: &Column,
        route: &[(String, Option<Conversion>)],
    ) -> Option<Conversion> {
        let entry = |name: &str| {
            let entry = self.binary.iter().find(|(entry, _)| entry.to_lowercase() == name.to_lowercase());
            entry.map(|(_, conversion)| *conversion).filter(|conversion| conversion.applies_to(column))
        };
        let of_type = |(source, _): &Mapped| {
            self.of_type(source, route).filter(|to| to.applies_to(column) && (is_boolean || *to != Conversion::Boolean))
        };
        entry(name).or_else(|| TYPES.iter().find_map(of_type)).or_else(|| entry(OTHERS))
    }
}
