//! Checks the recent events of `status` after each round.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Failure;

/// The limit that the manual names.
const MOST_OF_A_KIND: usize = 20;

#[derive(Default)]
pub(super) struct RecentEvents {
    /// The events of the last check. A kill may still have lost the newest ones.
    listed: Vec<Value>,
    /// Those that two checks have listed. A round is much longer than it takes to store them.
    stored: Vec<Value>,
}

impl RecentEvents {
    /// The list is bounded and has no password. An event leaves it only if newer ones of its kind displace it.
    pub(super) fn check(&mut self, status: &Value) -> Result<(), Failure> {
        // The process may just have been replaced.
        let Some(events) = status["events"].as_array().filter(|_| status["state"] == "running") else { return Ok(()) };

        let mut counts = BTreeMap::new();
        for event in events {
            *counts.entry(event["kind"].as_str()).or_insert(0) += 1;
        }
        if counts.values().any(|count| *count > MOST_OF_A_KIND) || status["events"].to_string().contains(":password@") {
            return Err(format!("too many events, or one with a password: {events:#?}"));
        }

        let may_be_displaced = |event: &Value| counts.get(&event["kind"].as_str()) == Some(&MOST_OF_A_KIND);
        if let Some(lost) = self.stored.iter().find(|event| !events.contains(event) && !may_be_displaced(event)) {
            return Err(format!("the event {lost} is lost: {events:#?}"));
        }

        self.stored = events.iter().filter(|event| self.listed.contains(event)).cloned().collect();
        self.listed.clone_from(events);
        Ok(())
    }
}
