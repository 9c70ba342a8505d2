//! The settings that change how values are stored: `binary`, and the default for zero dates.

use millstream_binlog::Column;
use millstream_doris_sink::{Binary, Conversion};

use super::pattern::{NameCase, Pattern};
use super::section::{Reading, Section};

const BINARY: [(&str, Conversion); 3] = [
    ("hex", Conversion::Encoded(Binary::Hex)),
    ("base64", Conversion::Encoded(Binary::Base64)),
    ("text", Conversion::Text),
];

/// The name that stands for all other columns in `binary = { … }`.
const OTHERS: &str = "*";

/// These settings in one section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SectionValues {
    /// `binary`, by column name or [`OTHERS`].
    binary: Vec<(String, Conversion)>,
}

impl SectionValues {
    pub(super) fn read(r: &mut Reading<'_>, s: &mut Section) -> Self {
        let binary = if s.is_table("binary") {
            s.choices(r, "binary", |_| Ok(&BINARY))
        } else {
            Vec::from_iter(s.choice(r, "binary", &BINARY).map(|all| (OTHERS.to_owned(), all)))
        };
        Self { binary }
    }

    /// The columns that `binary` names.
    pub(crate) fn binary_columns(&self) -> impl Iterator<Item = &str> {
        self.binary.iter().map(|(name, _)| name.as_str()).filter(|name| *name != OTHERS)
    }
}

/// These settings in the whole file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ValueSettings {
    /// Whether zero dates become NULL; `None` until the state has said so, if the file has no `on_invalid_date`.
    pub(crate) zero_dates: Option<bool>,
    pub(crate) tables: Vec<(Pattern, SectionValues)>,
}

impl ValueSettings {
    /// Reads `[sink]`.
    pub(super) fn read(sink: &Section) -> Self {
        Self { zero_dates: sink.typed("on_invalid_date").map(|_| false), tables: Vec::new() }
    }

    /// Reads a `[[table]]` section.
    pub(super) fn read_table(&mut self, r: &mut Reading<'_>, s: &mut Section, pattern: Option<&Pattern>) {
        let values = SectionValues::read(r, s);
        self.tables.extend(pattern.filter(|_| values != SectionValues::default()).map(|p| (p.clone(), values)));
    }

    /// The settings of one source table.
    pub(crate) fn of(&self, database: &str, table: &str, case: NameCase) -> TableValues {
        let sections = self.tables.iter().filter(|(pattern, _)| pattern.matches(database, table, case));
        TableValues {
            zero_dates: self.zero_dates == Some(true),
            binary: sections.flat_map(|(_, section)| section.binary.clone()).collect(),
        }
    }
}

/// The settings of one source table. The first entry of a list that fits a column applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableValues {
    pub(crate) zero_dates: bool,
    binary: Vec<(String, Conversion)>,
}

impl TableValues {
    /// The conversion of a column whose name is `name` in the source.
    pub(crate) fn conversion(&self, name: &str, column: &Column) -> Option<Conversion> {
        let entry = |name: &str| {
            let entry = self.binary.iter().find(|(entry, _)| entry.to_lowercase() == name.to_lowercase());
            entry.map(|(_, conversion)| *conversion).filter(|conversion| conversion.applies_to(column))
        };
        entry(name).or_else(|| entry(OTHERS))
    }
}
