//! Tracks the waiting standbys. They share one object next to the state, in which each standby that is ready to take
//! over regularly increments its counter.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::checkpoint::remote::Head;

const OBJECT: &str = "standbys";

/// A standby's announcement that it is ready to take over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Offer {
    pub(super) name: String,
    /// Whether an active process that cannot reach a server may hand over to this standby.
    pub(super) relieves: bool,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    #[serde(flatten)]
    offer: Offer,
    beat: u64,
}

/// An entry as it was last read.
struct ObservedEntry {
    entry: Entry,
    changed: Instant,
    /// Whether the entry is unchanged since it was first read. If so, its process may have exited long ago.
    is_doubtful: bool,
}

/// One process' view of the standbys, timed by its local clock.
pub(super) struct Roster {
    head: Head,
    me: String,
    beat: u64,
    heard: BTreeMap<String, ObservedEntry>,
    /// The number of consecutive failed exchanges.
    failures: u32,
}

impl Roster {
    pub(super) const fn new(head: Head, me: String) -> Self {
        Self { head, me, beat: 0, heard: BTreeMap::new(), failures: 0 }
    }

    /// Publishes or withdraws this process' offer. Returns the offers of the others.
    pub(super) fn exchange(&mut self, offer: Option<Offer>) -> Vec<Offer> {
        let limit = self.head.heartbeat().saturating_mul(3).max(Duration::from_secs(3));
        let found = self.head.bucket.get(OBJECT, None);
        let mut error = found.as_ref().err().map(ToString::to_string);
        if let Ok(found) = found {
            let (body, version) = found.unzip();
            let entries: BTreeMap<String, Entry> =
                body.and_then(|body| serde_json::from_slice(&body).ok()).unwrap_or_default();
            let was_entered = entries.contains_key(&self.me);
            self.hear(entries);
            let own = offer.map(|offer| Entry { offer, beat: self.beat });
            let alive = self.heard.iter().filter(|(_, heard)| heard.changed.elapsed() < limit);
            let all: BTreeMap<_, _> =
                alive.map(|(id, heard)| (id, &heard.entry)).chain(own.iter().map(|own| (&self.me, own))).collect();
            if let (true, Ok(body)) = (was_entered || own.is_some(), serde_json::to_vec(&all)) {
                error = self.head.bucket.put(OBJECT, version.as_ref(), body.into()).err().map(|e| e.to_string());
            }
        }
        // The writes of several processes collide at times, and a single missed heartbeat is harmless.
        self.failures = error.as_ref().map_or(0, |_| self.failures.saturating_add(1));
        if self.failures == 3 {
            tracing::warn!(reason = error, "cannot read or write the list of standbys; retrying");
        }
        let alive = self.heard.values().filter(|heard| !heard.is_doubtful && heard.changed.elapsed() < limit);
        alive.map(|heard| heard.entry.offer.clone()).collect()
    }

    fn hear(&mut self, entries: BTreeMap<String, Entry>) {
        let mut before = core::mem::take(&mut self.heard);
        for (id, entry) in entries.into_iter().filter(|(id, _)| *id != self.me) {
            let same = before.remove(&id).filter(|heard| heard.entry.beat == entry.beat);
            self.heard.insert(
                id,
                same.unwrap_or_else(|| ObservedEntry { entry, changed: Instant::now(), is_doubtful: self.beat == 0 }),
            );
        }
        self.beat = self.beat.saturating_add(1);
    }
}
