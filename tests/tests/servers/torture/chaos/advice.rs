//! What `status` tells a person to do about targets that receive no rows.

use serde_json::Value;

/// A quarantined target, or a refused table.
pub(super) struct Advice {
    pub(super) table: String,
    /// The reason and the way out, as `status` has them.
    pub(super) text: String,
}

impl Advice {
    pub(super) fn all(status: &Value) -> Vec<Self> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let mut all = Vec::new();
        for table in status["tables"].as_array().into_iter().flatten() {
            let advice = |text| Self { table: table["table"].as_str().unwrap().to_owned(), text };
            let quarantines = table["quarantine"].as_array().into_iter().flatten();
            match table["state"].as_str() {
                Some("quarantined") => {
                    all.extend(quarantines.map(|q| advice(text(&q["reason"]) + " " + &text(&q["way_out"]))))
                }
                Some("refused") => all.push(advice(text(&table["reason"]))),
                _ => {}
            }
        }
        all
    }

    /// Whether `status` promises that the target recovers without a person.
    pub(super) fn is_automatic(&self) -> bool {
        self.text.contains("rebuilds this target automatically")
    }

    /// The first `resync` that it names, without the configuration file.
    pub(super) fn command(&self) -> Option<String> {
        let (arguments, _) = self.text.split_once("`millstream resync -c FILE ")?.1.split_once('`')?;
        Some(format!("resync {arguments}"))
    }

    /// The beginning of the reason without names, numbers and quoted text, so that equal causes can be counted together.
    pub(super) fn cause(&self) -> String {
        let unquoted: Vec<&str> = self.text.split(['"', '`']).step_by(2).collect();
        let is_code = |word: &str| word.trim_start_matches(['[', '(']).starts_with("E0");
        let is_plain = |word: &&str| {
            is_code(word) || !word.trim_end_matches('.').contains(|c: char| c.is_ascii_digit() || "._".contains(c))
        };
        unquoted.concat().split_whitespace().filter(is_plain).take(18).collect::<Vec<_>>().join(" ")
    }
}
