//! The recent events of a pipeline: a bounded list for `status` and the status page, which the state keeps.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::time::Time;
use crate::notice::{Notice, NoticeKind};
use crate::text::width;

/// Each kind has its own limit, so that a migration of many tables does not displace an error.
const MOST_OF_A_KIND: usize = 20;
/// The maximum width of an event's text.
const LONGEST: usize = 300;
/// The shortest time between two writes of a running pipeline. A burst of events shares one.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) at: Time,
    pub(crate) kind: NoticeKind,
    pub(crate) table: Option<String>,
    pub(crate) text: String,
    /// The tables of other tenants to which the same has happened before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_tables: Vec<String>,
}

impl Event {
    pub(super) fn tables(&self) -> impl Iterator<Item = &String> {
        self.table.iter().chain(&self.other_tables)
    }

    /// What this event shares with those of other tenants: the table's name without numbers, and the text without the
    /// names of the table and its database.
    fn outline(&self) -> Option<(NoticeKind, String, String)> {
        let (database, table) = self.table.as_ref()?.split_once('.')?;
        let words = self.text.split(|c: char| !c.is_alphanumeric() && c != '_');
        let text = words.filter(|word| ![database, table].contains(word)).collect();
        Some((self.kind, table.replace(|c: char| c.is_ascii_digit(), ""), text))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Events {
    /// From the oldest to the newest.
    list: Vec<Event>,
    /// Whether the list includes the stored events. Until then, it must not replace them.
    is_restored: bool,
    is_unsaved: bool,
    saved: Option<Instant>,
}

impl Events {
    pub(super) fn list(&self) -> &[Event] {
        &self.list
    }

    /// `logs_values` is the setting `log_values`.
    pub(super) fn add(&mut self, notice: Notice, logs_values: bool, at: Time) {
        let Notice { kind, table, text, cause } = notice;
        let text = match cause.filter(|_| !logs_values) {
            Some(cause) => format!("{text}: {cause}"),
            None => text,
        };
        let mut event = Event { at, kind, table, text: width::cut(&text, LONGEST), other_tables: Vec::new() };

        // An error that every retry meets is one event.
        let is_repeated = |last: &Event| last.table == event.table && last.text == event.text;
        if kind == NoticeKind::Error && self.list.last().is_some_and(is_repeated) {
            return;
        }

        let outline = event.outline();
        let is_of_other_tenants = |other: &Event| {
            other.kind == kind
                && other.outline() == outline
                && other.tables().all(|it| Some(it) != event.table.as_ref())
        };
        if outline.is_some()
            && let Some(at) = self.list.iter().rposition(is_of_other_tenants)
        {
            let earlier = self.list.remove(at);
            event.other_tables = earlier.other_tables;
            event.other_tables.extend(earlier.table);
        }

        self.push(event);
        self.is_unsaved = true;
    }

    fn push(&mut self, event: Event) {
        let is_alike = |other: &Event| other.kind == event.kind;
        if self.list.iter().filter(|other| is_alike(other)).count() >= MOST_OF_A_KIND
            && let Some(oldest) = self.list.iter().position(is_alike)
        {
            self.list.remove(oldest);
        }
        self.list.push(event);
    }

    pub(crate) const fn is_restored(&self) -> bool {
        self.is_restored
    }

    /// Puts the `stored` events before those of this process.
    pub(crate) fn restore(&mut self, stored: Vec<Event>) {
        let own = core::mem::take(&mut self.list);
        for event in stored.into_iter().chain(own) {
            self.push(event);
        }
        self.is_restored = true;
    }

    /// Whether a running pipeline should save the list now.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.is_unsaved && self.saved.is_none_or(|saved| now.saturating_duration_since(saved) >= SAVE_INTERVAL)
    }

    /// Returns the list if it has changed, and counts it as saved.
    pub(crate) fn take_unsaved(&mut self, now: Instant) -> Option<Vec<Event>> {
        if !self.is_restored || !self.is_unsaved {
            return None;
        }

        self.is_unsaved = false;
        self.saved = Some(now);
        Some(self.list.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason::StopReason;

    fn add(events: &mut Events, kind: NoticeKind, text: &str) {
        let logs_values = false;
        events.add(Notice::new(kind, text), logs_values, Time(0.0));
    }

    fn texts(events: &[Event]) -> Vec<&str> {
        events.iter().map(|event| event.text.as_str()).collect()
    }

    #[test]
    fn many_events_displace_only_their_own_kind() {
        let mut events = Events::default();
        add(&mut events, NoticeKind::Host, "moved");
        for n in 0..1000 {
            add(&mut events, NoticeKind::SchemaChange, &format!("{n} {}", "x".repeat(1000)));
        }

        let texts = texts(events.list());
        assert_eq!((texts.len(), texts[0]), (21, "moved"));
        assert!(texts[1].starts_with("980 ") && texts[20].starts_with("999 "));
        assert!(texts.iter().all(|text| width::of(text) <= LONGEST));
    }

    #[test]
    fn a_migration_of_many_tenants_is_one_event() {
        let mut events = Events::default();
        let mut add = |table: &str, text: &str| {
            let logs_values = false;
            events.add(Notice::new(NoticeKind::SchemaChange, text).of_table(table), logs_values, Time(0.0));
        };
        for n in 0..60 {
            add(
                &format!("t_{n}.customers"),
                &format!("ALTER TABLE `t_{n}`.customers ADD vip INT; s.customers gets it"),
            );
        }
        for table in ["t_1.customers", "t_1.orders", "t_2.customers", "t_2.orders", "t_2.orders"] {
            add(table, "table dropped");
        }

        let lines = events.list().iter().map(|it| (it.table.as_deref().unwrap(), it.other_tables.len()));
        let expected = [("t_59.customers", 59), ("t_2.customers", 1), ("t_2.orders", 1), ("t_2.orders", 0)];
        assert_eq!(Vec::from_iter(lines), expected);
    }

    #[test]
    fn only_a_new_event_causes_a_write_and_none_precedes_the_restore() {
        let start = Instant::now();
        let later = start.checked_add(SAVE_INTERVAL).unwrap();
        let mut earlier = Events::default();
        add(&mut earlier, NoticeKind::Rebuild, "stored");

        let mut events = Events::default();
        add(&mut events, NoticeKind::Error, "failed");
        assert_eq!(events.take_unsaved(start), None);
        events.restore(earlier.list);
        assert_eq!(texts(&events.take_unsaved(start).unwrap()), ["stored", "failed"]);

        add(&mut events, NoticeKind::Error, "failed");
        assert!(!events.is_due(later) && events.take_unsaved(later).is_none());

        add(&mut events, NoticeKind::Recovery, "recovered");
        assert_eq!([start, later].map(|now| events.is_due(now)), [false, true]);
    }

    #[test]
    fn an_error_keeps_its_message_only_if_that_cannot_have_values() {
        for (why, logs_values, is_kept) in [
            (StopReason::LoadRefused, false, true),
            (StopReason::LoadRefused, true, false),
            (StopReason::Statement, false, false),
        ] {
            let mut events = Events::default();
            events.add(Notice::error("stopped", Some(why), "the message"), logs_values, Time(0.0));
            let text = &events.list()[0].text;
            assert!(text.contains(why.code()) && text.contains("the message") == is_kept, "{text}");
        }
    }
}
