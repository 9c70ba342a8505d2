//! Turns the fuzzer's bytes into decisions.

/// Every input is valid: after its end, all bytes are zero.
pub(super) struct Choices<'a>(pub(super) &'a [u8]);

impl Choices<'_> {
    pub(super) fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    pub(super) fn flag(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    /// A number below `limit`, which is at most 256.
    pub(super) fn below(&mut self, limit: usize) -> usize {
        usize::from(self.byte()) % limit
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// A number from 0 to `max`, often at an end or in the middle.
    pub(super) fn up_to(&mut self, max: u64) -> u64 {
        match self.below(10) {
            0 => 0,
            1 => max,
            2 => max / 2,
            3 => max.div_ceil(2),
            _ => {
                let bytes = (64 - max.leading_zeros()).div_ceil(8);
                let any = (0..bytes).fold(0, |n, _| n << 8 | u128::from(self.byte()));
                (any % (u128::from(max) + 1)) as u64
            }
        }
    }

    /// Up to `max` items. One is often repeated, so that a short input can reach the longer length prefixes.
    pub(super) fn list<T: Copy>(&mut self, all: &[T], max: usize) -> Vec<T> {
        let mut list = vec![self.pick(all); self.pick(&[0, 0, 0, 0, 0, 14, 125, 253])];
        list.extend((0..self.below(6)).map(|_| self.pick(all)));
        list.truncate(max);
        list
    }
}
