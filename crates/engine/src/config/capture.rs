//! The settings for tables without a key or without consistent reads: `sink.keyless`, and `trust_key` and
//! `allow_read_lock` in `[[table]]`.

use crate::config::name_case::NameCase;
use crate::config::pattern::Pattern;
use crate::config::section::{Reading, Section};

/// `sink.keyless`: what to do with a table whose rows cannot be identified, if it would have an upsert target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Keyless {
    #[default]
    Refuse,
    /// All targets of the table become append targets.
    Append,
    /// Its upsert targets get a key of their own. Those that cannot become append targets.
    Mirror,
    /// The table is not captured.
    Skip,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CaptureRules {
    pub(crate) keyless: Keyless,
    trust_key: Vec<(Pattern, bool)>,
    allow_read_lock: Vec<(Pattern, bool)>,
}

fn first(sections: &[(Pattern, bool)], database: &str, table: &str, case: NameCase) -> bool {
    sections.iter().find(|(pattern, _)| pattern.applies_to(database, table, case)).is_some_and(|(_, value)| *value)
}

impl CaptureRules {
    /// Reads the keys of `[sink]`.
    pub(super) fn read(r: &mut Reading<'_>, sink: &mut Section) -> Self {
        if sink.typed("type").as_deref() == Some("jsonl") {
            sink.elsewhere(r, &["keyless"], "is only valid with sink.type = \"doris\"");
            return Self::default();
        }
        let choices = [
            ("refuse", Keyless::Refuse),
            ("append", Keyless::Append),
            ("mirror", Keyless::Mirror),
            ("skip", Keyless::Skip),
        ];
        Self { keyless: sink.choice(r, "keyless", &choices).unwrap_or(Keyless::Mirror), ..Self::default() }
    }

    /// Reads the keys of a `[[table]]` section.
    pub(super) fn read_table(
        &mut self,
        r: &mut Reading<'_>,
        s: &mut Section,
        pattern: Option<&Pattern>,
        has_key: bool,
    ) {
        self.allow_read_lock.extend(pattern.cloned().zip(s.boolean(r, "allow_read_lock")));
        let trust_key = s.boolean(r, "trust_key");
        if trust_key == Some(true) && !has_key {
            r.problems
                .push(s.key("trust_key"), "requires \"key\" in the same section, such as key = [\"day\", \"shop\"]");
        }
        // `trust_key` applies only to the `key` of the same section.
        if has_key && let Some(pattern) = pattern {
            self.trust_key.push((pattern.clone(), trust_key == Some(true)));
        }
    }

    /// Whether the table's writers may be blocked while it is read, if its storage engine requires that.
    pub(crate) fn allows_read_lock(&self, database: &str, table: &str, case: NameCase) -> bool {
        first(&self.allow_read_lock, database, table, case)
    }

    /// Whether any section sets `allow_read_lock = true`.
    pub(crate) fn allows_any_read_lock(&self) -> bool {
        self.allow_read_lock.iter().any(|(_, allowed)| *allowed)
    }

    /// Whether the table's configured key needs no unique index.
    pub(crate) fn trusts_key(&self, database: &str, table: &str, case: NameCase) -> bool {
        first(&self.trust_key, database, table, case)
    }
}
