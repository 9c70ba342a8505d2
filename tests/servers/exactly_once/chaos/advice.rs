//! What `status` tells a person to do about targets that receive no rows.

use serde_json::Value;

const UNCORRECTED: &str = "is a history whose current rows may differ";

/// A quarantined target, or a refused table.
pub(crate) struct Advice {
    pub(crate) table: String,
    /// The target's name; empty for a refused table, and for skipped binlogs.
    pub(crate) target: String,
    /// The reason and the fix, as `status` reports them.
    pub(crate) text: String,
}

impl Advice {
    pub(crate) fn all(status: &Value) -> Vec<Self> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let mut all = Vec::new();
        for table in status["tables"].as_array().into_iter().flatten() {
            let advice = |target, text| Self { table: table["table"].as_str().unwrap().to_owned(), target, text };
            let quarantines = table["quarantine"].as_array().into_iter().flatten();
            match table["state"].as_str() {
                Some("quarantined") => all.extend(
                    quarantines.map(|q| advice(text(&q["target"]), text(&q["reason"]) + " " + &text(&q["way_out"]))),
                ),
                Some("refused") => all.push(advice(String::new(), text(&table["reason"]))),
                _ => {}
            }
        }

        // Following the advice for a difference would hide it. Skipped binlogs are a choice that the test has made.
        let is_followed = |gap: &&Value| {
            let way_out = text(&gap["way_out"]);
            let is_choice = way_out.contains("millstream accept") && !text(&gap["reason"]).contains(UNCORRECTED);
            way_out.contains("resync") && gap["differs"] != true && gap["accepted"] != true && !is_choice
        };
        for gap in status["gaps"].as_array().into_iter().flatten().filter(is_followed) {
            let reason = text(&gap["reason"]);
            if let Some((target, (table, _))) =
                reason.split_once(" (from ").and_then(|(target, rest)| Some((target, rest.split_once(')')?)))
            {
                all.push(Self {
                    table: table.to_owned(),
                    target: target.to_owned(),
                    text: format!("{reason} {}", text(&gap["way_out"])),
                });
            }
        }
        all
    }

    /// The advice for the histories that lack skipped binlogs.
    pub(crate) fn for_skipped_binlogs(status: &Value) -> Vec<Self> {
        let advice = |gap: &Value| {
            let reason = gap["reason"].as_str()?;
            let (table, _) = reason.strip_prefix("the history of ")?.split_once(" lacks the changes of skipped")?;
            let text = format!("{reason} {}", gap["way_out"].as_str()?);
            Some(Self { table: table.to_owned(), target: String::new(), text })
        };
        status["gaps"].as_array().into_iter().flatten().filter_map(advice).collect()
    }

    /// Whether this is about a history that gets every change, but whose current rows are wrong.
    pub(crate) fn is_for_history(&self) -> bool {
        self.text.starts_with("the history of ") || self.text.contains(UNCORRECTED)
    }

    /// Whether `status` promises that the target recovers automatically.
    pub(crate) fn is_automatic(&self) -> bool {
        let promises = ["rebuilds this target automatically", "also does this automatically"];
        promises.iter().any(|promise| self.text.contains(promise))
    }

    /// Whether the target resumes only after a restart with a changed setting, such as `sink.on_bad_value = "null"`.
    pub(crate) fn needs_setting(&self) -> bool {
        let fixes = [
            "set sink.on_bad_value = \"null\" (not for keys, partition columns and filters), and restart",
            "If the error names a setting, change it and restart",
        ];
        fixes.iter().any(|fix| self.text.contains(fix))
    }

    /// The `retry` command in the advice, without its configuration file argument.
    pub(crate) fn retry(&self) -> Option<String> {
        let (_, rest) = self.text.split_once("`millstream retry -c FILE ")?;
        Some(format!("retry {}", rest.split_once('`')?.0))
    }

    /// The first advised command for an operator who corrects rows in the source and changes no setting.
    pub(crate) fn command(&self) -> Option<String> {
        self.retry().filter(|_| !self.needs_setting()).or_else(|| resyncs_in(&self.text).next())
    }

    /// The beginning of the reason without names, numbers and quoted text, so that equal causes can be counted together.
    pub(crate) fn cause(&self) -> String {
        let unquoted: Vec<&str> = self.text.split(['"', '`']).step_by(2).collect();
        let is_code = |word: &str| word.trim_start_matches(['[', '(']).starts_with("E0");
        let is_plain = |word: &&str| {
            is_code(word) || !word.trim_end_matches('.').contains(|c: char| c.is_ascii_digit() || "._".contains(c))
        };
        unquoted.concat().split_whitespace().filter(is_plain).take(18).collect::<Vec<_>>().join(" ")
    }
}

/// Each `resync` command in a message, without its configuration file argument.
pub(crate) fn resyncs_in(message: &str) -> impl Iterator<Item = String> {
    let rests = message.split("`millstream resync -c FILE ").skip(1);
    rests.filter_map(|rest| Some(format!("resync {}", rest.split_once('`')?.0)))
}

/// The log lines that report a new difference, or a replaced column.
pub(crate) fn alarms_in(log: &str) -> Vec<String> {
    let alarms = ["verification found a difference", "dropped and added again in Doris"];
    log.lines().filter(|line| alarms.iter().any(|alarm| line.contains(alarm))).map(str::to_owned).collect()
}
