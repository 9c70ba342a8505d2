//! Estimates where a snapshot or a backlog ends, and divides the rest so that all slots finish together. Amounts are bytes
//! of bulk loads.

#[derive(Clone, Copy, Debug)]
struct Sample {
    /// What the source has left, in any unit.
    unread: u64,
    /// The rows for bulk loads so far.
    read: usize,
}

#[derive(Debug, Default)]
pub(super) struct End {
    /// The first and the last sample since the unread amount has begun to fall.
    samples: Option<(Sample, Sample)>,
    sealed: usize,
    /// How much more each slot has sent than the next free one, if all loads have the same speed.
    slots: Vec<usize>,
    /// What the next free slot should still send.
    share: Option<usize>,
}

impl End {
    /// `collected` is the size of the rows that are not in a load yet. An estimate needs samples `min_bytes` apart.
    pub(super) fn observe(&mut self, unread: Option<u64>, collected: usize, slots: usize, min_bytes: usize) {
        let now = unread.map(|unread| Sample { unread, read: self.sealed.saturating_add(collected) });
        self.samples = now.map(|now| match self.samples {
            Some((first, last)) if now.unread == last.unread => (first, last),
            Some((first, last)) if now.unread < last.unread => (first, now),
            _ => (now, now),
        });

        self.slots.resize(slots, 0);
        let has_estimate = self.samples.is_some_and(|(first, last)| last.read.saturating_sub(first.read) >= min_bytes);
        self.share = if has_estimate { self.next_share() } else { None };
    }

    pub(super) fn add_load(&mut self, bytes: usize) {
        self.sealed = self.sealed.saturating_add(bytes);
        if let Some(free) = self.slots.iter_mut().min() {
            *free = free.saturating_add(bytes);
        }

        let least = self.slots.iter().copied().min().unwrap_or(0);
        self.slots.iter_mut().for_each(|sent| *sent = sent.saturating_sub(least));
        self.share = self.share.and_then(|_| self.next_share());
    }

    /// The size of the next load. It may exceed the `usual` one by half, so that the slot needs no further load.
    pub(super) fn fit(&self, usual: usize) -> usize {
        self.share.filter(|share| *share <= usual.saturating_add(usual / 2)).unwrap_or(usual)
    }

    fn next_share(&self) -> Option<usize> {
        let (first, last) = self.samples?;
        let read = last.read.checked_sub(first.read)?;
        let passed = first.unread.checked_sub(last.unread)?;
        let left = (read as u128).saturating_mul(last.unread.into()).checked_div(passed.into())?;
        let end = last.read.checked_add(usize::try_from(left).ok()?)?;

        // Beyond a wrong end, loads grow again. A little more than expected must not need another round of loads.
        let rest = end.abs_diff(self.sealed);
        let total = self.slots.iter().try_fold(rest.checked_add(rest / 32)?, |sum, sent| sum.checked_add(*sent))?;
        total.checked_div(self.slots.len())
    }
}
