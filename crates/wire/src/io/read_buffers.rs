//! Provides the memory that a connection reads into.

use bytes::BytesMut;

/// The capacity reserved before each read, so that one system call can return many packets.
pub(super) const READ_CAPACITY: usize = 256 * 1024;
/// The maximum capacity reserved in advance for one packet. Beyond that, the buffer grows as bytes arrive.
pub(super) const MAX_RESERVE: usize = 2 * 1024 * 1024;

/// The most full buffers that a binlog stream keeps for reuse.
const MAX_KEPT: usize = 16;

#[derive(Default)]
pub(super) struct ReadBuffers {
    /// Whether the current buffer has grown for a packet larger than [`READ_CAPACITY`].
    grown: bool,
    /// Earlier buffers. Each can be reused once its packets are dropped.
    kept: Vec<BytesMut>,
    max_kept: usize,
}

impl ReadBuffers {
    /// Keeps full buffers for reuse. An allocator soon returns freed buffers to the kernel, and the page faults in a new
    /// buffer cost more than the read that fills it.
    pub(super) fn enable_reuse(&mut self) {
        self.max_kept = MAX_KEPT;
    }

    /// Like [`Self::enable_reuse`], for buffers of at most `bytes` in total.
    pub(super) fn reuse_up_to(&mut self, bytes: usize) {
        self.max_kept = bytes / READ_CAPACITY;
        self.kept.truncate(self.max_kept);
    }

    /// Makes room in `input` for a read. `needed` is the size of the incomplete packet.
    pub(super) fn make_room(&mut self, input: &mut BytesMut, needed: usize) {
        let wanted = needed.clamp(READ_CAPACITY, MAX_RESERVE.max(input.len().saturating_mul(2)));
        let is_large = wanted > READ_CAPACITY;
        if self.grown && !is_large {
            // A connection should not hold 16 MiB because it once saw a row of that size.
            self.replace(input);
            self.grown = false;
        } else if input.capacity().saturating_sub(input.len()) < READ_CAPACITY / 8 {
            let more = wanted.saturating_sub(input.len()).max(READ_CAPACITY / 2);
            if is_large || input.len() > READ_CAPACITY / 2 {
                input.reserve(more);
            } else if !input.try_reclaim(more) {
                let full = self.replace(input);
                if self.kept.len() < self.max_kept {
                    self.kept.push(full);
                }
            }
            self.grown = is_large;
        }
    }

    /// Moves the unread bytes into another buffer, and returns the old buffer.
    fn replace(&mut self, input: &mut BytesMut) -> BytesMut {
        // The most recent buffer is the most likely to be in the CPU cache.
        let free = self.kept.iter_mut().rposition(|buffer| buffer.try_reclaim(READ_CAPACITY));
        let mut next = free.map_or_else(|| BytesMut::with_capacity(READ_CAPACITY), |at| self.kept.remove(at));
        next.extend_from_slice(input);
        input.clear();
        core::mem::replace(input, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_reused_only_after_its_packets_are_dropped() {
        let mut buffers = ReadBuffers::default();
        let mut input = BytesMut::with_capacity(READ_CAPACITY);
        buffers.enable_reuse();
        // Each read leaves one byte of an incomplete packet.
        let mut read = |byte| {
            buffers.make_room(&mut input, 0);
            input.resize(READ_CAPACITY, byte);
            (input.split_to(READ_CAPACITY - 1).freeze(), buffers.kept.len())
        };
        let mut packets = Vec::from_iter((0..20).map(|byte| read(byte).0));
        let freed = packets.remove(3).as_ptr();
        // This would get the freed buffer, if the allocator had it.
        let _other = std::hint::black_box(vec![1_u8; READ_CAPACITY]);
        let (next, kept) = read(20);
        assert_eq!((next.as_ptr(), &next[..2], kept), (freed, &[19, 20][..], MAX_KEPT));
        assert!(packets.iter().map(|packet| packet[1]).eq((0..3).chain(4..20)));
    }
}
