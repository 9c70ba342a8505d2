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

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::from(self.byte()) % all.len()]
    }

    /// A number from 0 to `max`, often at an end or in the middle.
    pub(super) fn up_to(&mut self, max: u64) -> u64 {
        match self.byte() % 8 {
            0 => 0,
            1 => max,
            2 => max / 2,
            3 => max.div_ceil(2),
            _ => {
                let bytes = (64 - max.leading_zeros()).div_ceil(8);
                let any = (0..bytes).fold(0, |n, _| n << 8 | u64::from(self.byte()));
                max.checked_add(1).map_or(any, |limit| any % limit)
            }
        }
    }
}
