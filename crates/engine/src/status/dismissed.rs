//! The warnings that `millstream dismiss` has ended.

use serde::{Deserialize, Serialize};

use crate::status::time::Time;
use crate::topology::names::name_hash;

/// How long the dismissal of a warning lasts whose cause can come again, in seconds.
const DAY: f64 = 86_400.0;

/// The warnings by their IDs, each with the time of its dismissal.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Dismissed(Vec<(String, Time)>);

/// Identifies a warning, whatever counts and ages it has at present.
pub(crate) fn id_of(text: &str) -> String {
    let is_number = |word: &&str| word.trim_start_matches('(').starts_with(|c: char| c.is_ascii_digit());
    let words = Vec::from_iter(text.split(' '));

    // The word after a number is its unit.
    let kept =
        words.iter().zip([""].iter().chain(&words)).filter(|(word, before)| !is_number(word) && !is_number(before));
    format!("{:016x}", name_hash(&String::from_iter(kept.map(|(word, _)| *word))))
}

impl Dismissed {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, ids: &[String], now: Time) {
        self.0.retain(|(id, _)| !ids.contains(id));
        self.0.extend(ids.iter().map(|id| (id.clone(), now)));
    }

    pub(super) fn hides(&self, text: &str, can_recur: bool, now: Time) -> bool {
        let id = id_of(text);
        self.0.iter().any(|(known, at)| *known == id && !(can_recur && now.since(*at) > DAY))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dismissal_covers_other_counts_but_no_other_table_and_no_later_day_of_a_full_disk() {
        let mut dismissed = Dismissed::default();
        dismissed.add(&[id_of("1 row of t_1.a is late (since 59 s)")], Time(0.0));

        assert!(dismissed.hides("2,000 rows of t_1.a is late (since 3 min)", true, Time(DAY)));
        assert!(!dismissed.hides("1 row of t_2.a is late (since 59 s)", false, Time(1.0)));
        assert_eq!(
            [false, true].map(|it| dismissed.hides("1 row of t_1.a is late (since 1 s)", it, Time(2.0 * DAY))),
            [true, false]
        );
    }
}
