//! Caches the collation weights of text keys for the stream, and collects the weights that must be fetched.
//!
//! For most collations, only the server knows the sort order. While a table's snapshot is running, the verdict for a
//! change depends on the weight of its key, so the event waits until the server has returned it
//! ([`crate::snapshot::weights`]). This module does no I/O.

use rustc_hash::FxHashMap;

use crate::key::WeighedPart;

/// The memory overhead of an entry, in addition to its text and weight.
const ENTRY_OVERHEAD: usize = 96;

/// A text whose collation weight must be fetched from the server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Question {
    pub(crate) part: WeighedPart,
    pub(crate) text: Box<[u8]>,
}

type Generation = FxHashMap<u16, FxHashMap<Box<[u8]>, Box<[u8]>>>;

/// A weight cache with two generations. The older is dropped when the newer has used half of the memory.
///
/// This happens only between events, so a weight is never evicted before the waiting event uses it.
#[derive(Debug)]
pub(crate) struct Weights {
    newer: Generation,
    newer_bytes: usize,
    older: Generation,
    half: usize,
    /// The missing weights of the waiting event and of later events. Empty if no event is waiting.
    wanted: Vec<Question>,
}

impl Weights {
    pub(crate) fn new(memory: usize) -> Self {
        Self {
            newer: Generation::default(),
            newer_bytes: 0,
            older: Generation::default(),
            half: memory / 2,
            wanted: Vec::new(),
        }
    }

    /// Returns the cached weight for `text`, if the newer generation contains it.
    pub(crate) fn get(&self, part: WeighedPart, text: &[u8]) -> Option<&[u8]> {
        self.newer.get(&part.collation)?.get(text).map(|weight| &**weight)
    }

    /// Rotates the generations if necessary. Call this before looking up the keys of an event.
    pub(crate) fn begin(&mut self) {
        if self.newer_bytes > self.half {
            self.older = core::mem::take(&mut self.newer);
            self.newer_bytes = 0;
        }
    }

    /// Returns whether [`Weights::get`] has the weight of `text`. If not, queues it to be fetched.
    pub(crate) fn want(&mut self, part: WeighedPart, text: &[u8]) -> bool {
        if self.get(part, text).is_some() {
            return true;
        }
        if let Some((text, weight)) = self.older.get_mut(&part.collation).and_then(|texts| texts.remove_entry(text)) {
            self.insert(part.collation, text, weight);
            return true;
        }
        self.wanted.push(Question { part, text: text.into() });
        false
    }

    fn insert(&mut self, collation: u16, text: Box<[u8]>, weight: Box<[u8]>) {
        let bytes = text.len().saturating_add(weight.len()).saturating_add(ENTRY_OVERHEAD);
        self.newer_bytes = self.newer_bytes.saturating_add(bytes);
        self.newer.entry(collation).or_default().insert(text, weight);
    }

    /// Whether an event is waiting for weights.
    pub(crate) const fn is_waiting(&self) -> bool {
        !self.wanted.is_empty()
    }

    /// The texts to fetch, without duplicates.
    pub(crate) fn questions(&self) -> Vec<Question> {
        let mut seen = rustc_hash::FxHashSet::default();
        self.wanted.iter().filter(|q| seen.insert((q.part.collation, &q.text))).cloned().collect()
    }

    /// The number of queued texts.
    pub(crate) const fn wanted(&self) -> usize {
        self.wanted.len()
    }

    /// Stores the results for [`Weights::questions`], and clears the queue.
    pub(crate) fn answered(&mut self, answers: Vec<(Question, Box<[u8]>)>) {
        self.wanted.clear();
        for (question, weight) in answers {
            self.insert(question.part.collation, question.text, weight);
        }
    }

    /// Clears the queue after a lost connection. The waiting events will be read again.
    pub(crate) fn forget_wanted(&mut self) {
        self.wanted.clear();
    }
}

#[cfg(test)]
mod tests {
    use millstream_binlog::Charset;

    use super::*;

    const PART: WeighedPart = WeighedPart { ordinal: 0, collation: 255, charset: Charset::Utf8mb4 };

    fn answer(weights: &mut Weights) -> usize {
        let questions = weights.questions();
        let n = questions.len();
        weights.answered(questions.into_iter().map(|q| (q.clone(), q.text)).collect());
        n
    }

    #[test]
    fn each_text_is_fetched_once_per_collation() {
        let mut weights = Weights::new(10_000);
        let other = WeighedPart { collation: 8, ..PART };
        assert!(!weights.want(PART, b"a") && !weights.want(PART, b"a") && !weights.want(other, b"a"));
        assert!(weights.is_waiting());
        assert_eq!(answer(&mut weights), 2);
        assert!(!weights.is_waiting() && weights.want(PART, b"a") && weights.get(other, b"a").is_some());
        assert!(!weights.want(PART, b""));
        weights.forget_wanted();
        assert!(!weights.is_waiting());
    }

    #[test]
    fn cache_is_bounded_and_keeps_weights_of_the_waiting_event() {
        let mut weights = Weights::new(4_000);
        for event in 0..200_u32 {
            weights.begin();
            // Each event has more keys than the cache holds, and one key recurs in all events.
            let texts: Vec<[u8; 4]> = (0..40).map(|n| (event * 40 + n).to_be_bytes()).collect();
            weights.want(PART, b"again");
            for text in &texts {
                assert!(!weights.want(PART, text));
            }
            let asked = answer(&mut weights);
            assert!(
                texts.iter().all(|text| weights.get(PART, text).is_some()) && weights.get(PART, b"again").is_some()
            );
            assert_eq!(asked, if event == 0 { 41 } else { 40 });
            assert!(weights.newer_bytes < 2_000 + 41 * 110);
        }
    }
}
