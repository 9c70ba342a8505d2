//! The settings for tables that cannot be captured by default: `sink.keyless`, and `trust_key` in `[[table]]`.

use crate::config::pattern::{NameCase, Pattern};
use crate::config::section::{Reading, Section};

/// `sink.keyless`: what to do with a table whose rows cannot be identified, if it would have an upsert target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Keyless {
    #[default]
    Refuse,
    /// All its targets are append targets.
    Append,
    /// It is not captured.
    Skip,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CaptureRules {
    pub(crate) keyless: Keyless,
    trust_key: Vec<(Pattern, bool)>,
}

fn first(sections: &[(Pattern, bool)], database: &str, table: &str, case: NameCase) -> bool {
    sections.iter().find(|(pattern, _)| pattern.matches(database, table, case)).is_some_and(|(_, value)| *value)
}

impl CaptureRules {
    /// Reads the keys of `[sink]`.
    pub(super) fn read(r: &mut Reading<'_>, sink: &mut Section) -> Self {
        if sink.typed("type").as_deref() == Some("jsonl") {
            sink.elsewhere(r, &["keyless"], "is only valid with sink.type = \"doris\"");
            return Self::default();
        }
        let choices = [("refuse", Keyless::Refuse), ("append", Keyless::Append), ("skip", Keyless::Skip)];
        Self { keyless: sink.choice(r, "keyless", &choices).unwrap_or_default(), ..Self::default() }
    }

    /// Reads the keys of a `[[table]]` section.
    pub(super) fn read_table(
        &mut self,
        r: &mut Reading<'_>,
        s: &mut Section,
        pattern: Option<&Pattern>,
        has_key: bool,
    ) {
        let trust_key = s.boolean(r, "trust_key");
        if trust_key == Some(true) && !has_key {
            r.problems
                .push(s.key("trust_key"), "requires \"key\" in the same section, such as key = [\"day\", \"shop\"]");
        }
        // It belongs to the key of its section.
        self.trust_key.extend(pattern.filter(|_| has_key).map(|pattern| (pattern.clone(), trust_key == Some(true))));
    }

    /// Whether the table's configured key needs no unique index.
    pub(crate) fn trusts_key(&self, database: &str, table: &str, case: NameCase) -> bool {
        first(&self.trust_key, database, table, case)
    }
}
