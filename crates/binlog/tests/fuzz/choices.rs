//! Turns the fuzzer's bytes into decisions.

/// Every input is valid: after its end, all bytes are zero, unless it has been [extended](Self::extend).
pub(super) struct Choices<'a> {
    rest: &'a [u8],
    /// The state of the generator that continues the input. It stays zero once it is zero.
    filler: u64,
    /// How many more large sizes may be chosen. They are slow.
    large_sizes: usize,
}

impl<'a> Choices<'a> {
    pub(super) fn new(data: &'a [u8]) -> Self {
        // A hash selects the inputs with large sizes, so that the fuzzer cannot favor them.
        let large_sizes = if crc32fast::hash(data) % 32 == 1 { 2 } else { 0 };
        Self { rest: data, filler: 0, large_sizes }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Continues the input with pseudo-random bytes, so that a short input can fill a large structure.
    pub(super) fn extend(&mut self) {
        self.filler = 0x9e37_79b9_7f4a_7c15 ^ u64::from(self.byte());
    }

    pub(super) fn byte(&mut self) -> u8 {
        self.rest.split_off_first().copied().unwrap_or_else(|| {
            self.filler ^= self.filler << 13;
            self.filler ^= self.filler >> 7;
            self.filler ^= self.filler << 17;
            (self.filler >> 32) as u8
        })
    }

    pub(super) fn flag(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    /// True once in `times`, which is at most 256.
    pub(super) fn once_in(&mut self, times: usize) -> bool {
        self.below(times) == times - 1
    }

    /// Like [`Self::once_in`], but only for a few inputs, and a few times in each.
    pub(super) fn is_large(&mut self, times: usize) -> bool {
        let is_large = self.once_in(times) && self.large_sizes > 0;
        self.large_sizes -= usize::from(is_large);
        is_large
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

    /// Up to `max` items. One is often repeated, so that the length is near a limit of a length prefix or a buffer.
    pub(super) fn list<T: Copy>(&mut self, all: &[T], max: usize) -> Vec<T> {
        let repeats = if max > 16_000 && self.is_large(3) {
            self.pick(&[16_381, 32_765, 65_533, 65_533, 140_000])
        } else {
            self.pick(&[0, 0, 0, 0, 0, 0, 14, 61, 125, 248, 253])
        };
        let mut list = vec![self.pick(all); repeats.min(max)];
        list.extend((0..self.below(6)).map(|_| self.pick(all)));
        list.truncate(max);
        list
    }
}
