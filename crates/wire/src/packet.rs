//! Packet framing (`page_protocol_basic_packets`). A frame is a `u24` length, a `u8` sequence id and a payload. A
//! payload of 0xffffff bytes or more is split into several frames. The first frame that is shorter than 0xffffff bytes
//! ends the packet, and can be empty.

use bytes::{Buf, Bytes, BytesMut};

use crate::error::{Error, Kind};

/// The longest payload of one frame.
pub const MAX_FRAME: usize = 0xff_ffff;
/// Length of the frame header in bytes.
pub const HEADER_LEN: usize = 4;
/// The maximum packet size before login has succeeded. Greetings, keys and plugin data are small.
pub const LOGIN_LIMIT: usize = 64 * 1024;
/// The largest packet that a server sends (`max_log_event_size`, which is always allowed in a dump).
pub const MAX_PACKET: usize = 1 << 30;

/// The largest packet that is assembled in the read buffer.
const MAX_IN_PLACE: usize = 256 * 1024;
/// The limit on the first allocation of a large packet's own buffer.
const INITIAL_CAPACITY: usize = 2 * 1024 * 1024;

/// Splits a byte stream into packets, and encodes packets. Tracks the sequence id, which client and server share.
///
/// A fully buffered packet is returned as a zero-copy slice of the read buffer. A packet is assembled in its own buffer
/// if it has several frames, or if it exceeds 256 KiB and has not fully arrived. That buffer grows to the packet's size
/// as bytes arrive. The length in a header is not trusted for allocation.
#[derive(Debug)]
pub struct PacketCodec {
    sequence: u8,
    /// No packet has been received since the last command.
    fresh: bool,
    /// The next packet may have any sequence id.
    any_order: bool,
    /// Sequence ids are not checked at all.
    unordered: bool,
    limit: usize,
    joining: Option<Joining>,
}

#[derive(Debug, Default)]
struct Joining {
    body: Vec<u8>,
    /// Bytes of the current frame that have not come yet.
    left: usize,
    /// The current frame is the packet's last.
    last: bool,
    /// The rest of the packet is discarded as it arrives.
    skipped: bool,
}

impl Joining {
    /// Consumes the available bytes of the current frame.
    fn take(&mut self, buf: &mut BytesMut) {
        let n = self.left.min(buf.len());
        let kept = if self.skipped { 0 } else { n };
        if self.body.capacity().saturating_sub(self.body.len()) < kept {
            // Reserve for the frame, but grow only in proportion to the data received: the declared length may be
            // false.
            self.body.reserve_exact(self.left.min(self.body.len().max(INITIAL_CAPACITY)).max(n));
        }
        self.body.extend_from_slice(buf.get(..kept).unwrap_or_default());
        buf.advance(n);
        self.left = self.left.saturating_sub(n);
    }
}

impl PacketCodec {
    /// Creates a codec for a new connection. `limit` is the maximum packet size in bytes.
    #[must_use]
    pub const fn new(limit: usize) -> Self {
        Self { sequence: 0, fresh: true, any_order: false, unordered: false, limit, joining: None }
    }

    /// Changes the maximum packet size.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// The sequence id of the next packet, in either direction.
    #[must_use]
    pub const fn sequence(&self) -> u8 {
        self.sequence
    }

    /// Begins a new command: its packet has sequence id 0.
    pub fn begin_command(&mut self) {
        self.sequence = 0;
        self.fresh = true;
        self.any_order = false;
    }

    /// Resets the sequence as if a command was just sent, so the server's next packet has sequence id 1. A
    /// semi-synchronous source restarts the sequence like this after each event that requests an acknowledgement.
    pub fn begin_answer(&mut self) {
        self.sequence = 1;
        self.fresh = true;
        self.any_order = false;
    }

    /// Accepts any sequence id on the next packet. Use this to read the response to a command that was only partly
    /// sent.
    pub fn skip_order_check(&mut self) {
        self.any_order = true;
    }

    /// Stops checking sequence ids. With compression, servers reset them at each flush, and the order is checked on the
    /// compressed frames instead.
    pub fn ignore_order(&mut self) {
        self.unordered = true;
    }

    /// Appends `payload` to `out` as one or more frames.
    pub fn encode(&mut self, payload: &[u8], out: &mut Vec<u8>) {
        let mut chunks = payload.chunks(MAX_FRAME);
        loop {
            let chunk = chunks.next().unwrap_or_default();
            let [a, b, c, ..] = chunk.len().to_le_bytes();
            out.extend_from_slice(&[a, b, c, self.sequence]);
            out.extend_from_slice(chunk);
            self.sequence = self.sequence.wrapping_add(1);
            if chunk.len() < MAX_FRAME {
                return;
            }
        }
    }

    /// Appends `payload` to `out` as an out-of-band packet. Its frames start at sequence id 0, and the next expected
    /// sequence id does not change. Used for acknowledgements during a dump.
    pub fn encode_apart(&self, payload: &[u8], out: &mut Vec<u8>) {
        Self::new(self.limit).encode(payload, out);
    }

    /// Removes and returns the next complete packet from `buf`. Returns `None` if more bytes are needed.
    ///
    /// # Errors
    /// Fails if frames are out of order or the packet exceeds the limit. The stream is unusable after an error.
    pub fn decode(&mut self, buf: &mut BytesMut) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(joining) = &mut self.joining {
                joining.take(buf);
                if joining.left > 0 {
                    return Ok(None);
                }
                if joining.last {
                    return Ok(self.joining.take().map(|j| j.body.into()));
                }
            }

            let Some(&[a, b, c, sequence]) = buf.first_chunk::<HEADER_LEN>() else {
                return Ok(None);
            };
            let len = usize::from(a) | usize::from(b) << 8 | usize::from(c) << 16;
            let before = self.joining.as_ref().map_or(0, |j| j.body.len());
            if before.saturating_add(len) > self.limit {
                return Err(Error::new(Kind::Limit { what: "a packet from the server", limit: self.limit }));
            }

            if sequence != self.sequence && !self.any_order && !self.unordered {
                // A server that closes an idle session sends its error with sequence id 0.
                let may_be_disconnect = self.fresh && sequence == 0 && len > 0;
                match buf.get(HEADER_LEN) {
                    None if may_be_disconnect => return Ok(None),
                    Some(0xff) if may_be_disconnect => {}
                    _ => return Err(Error::new(Kind::OutOfOrder { expected: self.sequence, got: sequence })),
                }
            }

            let here = buf.len().saturating_sub(HEADER_LEN) >= len;
            let whole = len < MAX_FRAME && self.joining.is_none() && (here || len <= MAX_IN_PLACE);
            if whole && !here {
                return Ok(None);
            }

            buf.advance(HEADER_LEN);
            self.sequence = sequence.wrapping_add(1);
            self.fresh = false;
            self.any_order = false;
            if whole {
                return Ok(Some(buf.split_to(len).freeze()));
            }

            let joining = self.joining.get_or_insert_default();
            joining.left = len;
            joining.last = len < MAX_FRAME;
        }
    }

    /// Removes complete single-frame packets from the front of `buf` while `take` returns true, and returns them in one
    /// buffer. `take` receives the payload's offset in that buffer, and the payload. Stops at any other packet, which
    /// [`decode`](Self::decode) must handle.
    #[inline]
    pub fn decode_many(&mut self, buf: &mut BytesMut, mut take: impl FnMut(usize, &[u8]) -> bool) -> Bytes {
        let mut rest: &[u8] = buf;
        while let (None, Some((&[a, b, c, sequence], behind))) = (&self.joining, rest.split_first_chunk()) {
            let len = usize::from(a) | usize::from(b) << 8 | usize::from(c) << 16;
            let Some((packet, next)) = behind.split_at_checked(len) else { break };
            let ordinary = len < MAX_FRAME && len <= self.limit && (sequence == self.sequence || self.unordered);
            if !ordinary || !take(buf.len().wrapping_sub(behind.len()), packet) {
                break;
            }
            self.sequence = sequence.wrapping_add(1);
            self.fresh = false;
            self.any_order = false;
            rest = next;
        }
        buf.split_to(buf.len().wrapping_sub(rest.len())).freeze()
    }

    /// The number of bytes that `buf` must contain before [`decode`](Self::decode) can make progress. Use it as a hint
    /// for sizing reads.
    #[must_use]
    pub fn needed(&self, buf: &[u8]) -> usize {
        match (&self.joining, buf.first_chunk::<HEADER_LEN>()) {
            (None, Some(&[a, b, c, _])) => {
                let len = usize::from(a) | usize::from(b) << 8 | usize::from(c) << 16;
                // A large frame is consumed as it arrives. Its first byte is needed to recognize an ERR packet.
                HEADER_LEN.saturating_add(if len <= MAX_IN_PLACE { len } else { 1 })
            }
            _ => HEADER_LEN.saturating_add(1),
        }
    }

    /// The size of the packet being assembled, according to the frame headers read so far. 0 if there is no such
    /// packet.
    #[must_use]
    pub fn gathering(&self) -> usize {
        self.joining
            .as_ref()
            .filter(|joining| !joining.skipped)
            .map_or(0, |joining| joining.body.len().saturating_add(joining.left))
    }

    /// The bytes received so far of the packet being assembled.
    #[must_use]
    pub fn gathered(&self) -> &[u8] {
        self.joining.as_ref().map_or(&[], |joining| &joining.body)
    }

    /// Truncates the packet being assembled to `keep` bytes. The rest is read and discarded.
    pub fn skip_rest(&mut self, keep: usize) {
        if let Some(joining) = &mut self.joining {
            joining.body.truncate(keep);
            joining.body.shrink_to_fit();
            joining.skipped = true;
        }
    }

    /// Reserves `bytes` bytes for the packet being assembled, so that its buffer is not reallocated as it grows.
    pub fn expect_size(&mut self, bytes: usize) {
        if let Some(joining) = &mut self.joining {
            // If this fails, the buffer grows incrementally instead.
            joining.body.try_reserve_exact(bytes.min(self.limit).saturating_sub(joining.body.len())).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn frames(payload: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        PacketCodec::new(MAX_PACKET).encode(payload, &mut out);
        out
    }

    /// Conformance: W8
    /// Bug: 82
    #[test]
    fn exact_multiples_end_with_an_empty_frame() {
        for (len, headers) in
            [(0, 1), (1, 1), (MAX_FRAME - 1, 1), (MAX_FRAME, 2), (MAX_FRAME + 1, 2), (2 * MAX_FRAME, 3)]
        {
            let payload = vec![7; len];
            let bytes = frames(&payload);
            assert_eq!(bytes.len(), len + headers * HEADER_LEN);
            let mut codec = PacketCodec::new(MAX_PACKET);
            let mut buf = BytesMut::from(&bytes[..]);
            assert_eq!(codec.decode(&mut buf).unwrap().unwrap().len(), len);
            assert_eq!(usize::from(codec.sequence()), headers);
            assert!(buf.is_empty());
        }
    }

    #[test]
    fn a_single_frame_is_not_copied() {
        let mut buf = BytesMut::from(&frames(b"payload")[..]);
        let at = buf.as_ptr() as usize + HEADER_LEN;
        let packet = PacketCodec::new(100).decode(&mut buf).unwrap().unwrap();
        assert_eq!(packet.as_ptr() as usize, at);
    }

    #[test]
    fn a_large_packet_has_a_buffer_of_its_own_size() {
        for len in [MAX_IN_PLACE + 1, 3 * INITIAL_CAPACITY, MAX_FRAME, 3 * MAX_FRAME + 5_000_000] {
            let bytes = frames(&vec![7; len]);
            let mut codec = PacketCodec::new(MAX_PACKET);
            let mut buf = BytesMut::new();
            let mut largest = 0;
            let mut packet = None;
            for (i, part) in bytes.chunks(100_000).enumerate() {
                buf.extend_from_slice(part);
                packet = codec.decode(&mut buf).unwrap();
                let room = codec.joining.as_ref().map_or(0, |joining| joining.body.capacity());
                assert!(room <= (2 * (i + 1) * 100_000).max(INITIAL_CAPACITY + part.len()), "{room} after {i} parts");
                assert!(packet.is_some() || codec.gathering() > 0);
                largest = largest.max(room);
            }
            assert_eq!(packet.unwrap().len(), len);
            assert!(largest <= len, "{largest} for {len}");
            assert_eq!(codec.gathering(), 0);
        }
    }

    #[test]
    fn limits_hold_before_any_byte_is_stored() {
        let mut buf = BytesMut::from(&[0xff, 0xff, 0x7f, 0][..]);
        let e = PacketCodec::new(LOGIN_LIMIT).decode(&mut buf).unwrap_err();
        assert_eq!(e.to_string(), "a packet from the server exceeds the limit of 65536 bytes");
        // The limit applies to the total size of a multi-frame packet.
        let mut codec = PacketCodec::new(MAX_FRAME + 2);
        let mut bytes = frames(&vec![1; MAX_FRAME]);
        bytes.truncate(MAX_FRAME + HEADER_LEN);
        bytes.extend_from_slice(&[3, 0, 0, 1]);
        assert!(codec.decode(&mut BytesMut::from(&bytes[..])).is_err());
    }

    #[test]
    fn sequence_ids_are_checked_except_for_disconnect_errors() {
        let mut codec = PacketCodec::new(100);
        codec.encode(b"?", &mut Vec::new());
        assert!(codec.decode(&mut BytesMut::from(&[1, 0, 0, 2, 0][..])).is_err());
        let farewell = [3, 0, 0, 0, 0xff, 0xbf, 0x0f];
        for cut in 0..farewell.len() {
            assert!(codec.decode(&mut BytesMut::from(&farewell[..cut])).unwrap().is_none());
        }
        assert_eq!(codec.decode(&mut BytesMut::from(&farewell[..])).unwrap().unwrap().len(), 3);
        // For a large frame too, `needed` must exceed the buffered length.
        let mut other = PacketCodec::new(MAX_PACKET);
        other.encode(b"?", &mut Vec::new());
        let mut large = BytesMut::from(&[0, 0, 0xc8, 0][..]);
        assert!(other.decode(&mut large).unwrap().is_none() && other.needed(&large) > large.len());
        assert!(codec.decode(&mut BytesMut::from(&[1, 0, 0, 0, 0xff][..])).is_err());
    }

    /// Conformance: D6
    /// Bug: 94
    #[test]
    fn acknowledgements_are_out_of_band_and_reset_the_sequence() {
        let mut codec = PacketCodec::new(100);
        codec.encode(b"dump", &mut Vec::new());
        let one = |sequence| BytesMut::from(&[1, 0, 0, sequence, 7][..]);
        assert!(codec.decode(&mut one(1)).unwrap().is_some() && codec.decode(&mut one(2)).unwrap().is_some());
        codec.begin_answer();
        let mut ack = Vec::new();
        codec.encode_apart(b"ack", &mut ack);
        assert_eq!(ack, [3, 0, 0, 0, b'a', b'c', b'k']);
        assert!(codec.decode(&mut one(1)).unwrap().is_some() && codec.decode(&mut one(1)).is_err());
    }

    proptest! {
        #[test]
        fn any_split_gives_the_same_packets(
            payloads in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 0..20),
            cuts in prop::collection::vec(1usize..64, 1..40),
        ) {
            let mut bytes = Vec::new();
            let mut writer = PacketCodec::new(MAX_PACKET);
            for p in &payloads { writer.encode(p, &mut bytes); }
            let mut codec = PacketCodec::new(MAX_PACKET);
            let mut buf = BytesMut::new();
            let mut got = Vec::new();
            let mut rest = &bytes[..];
            let mut cuts = cuts.iter().cycle();
            while !rest.is_empty() {
                let (head, tail) = rest.split_at((*cuts.next().unwrap()).min(rest.len()));
                buf.extend_from_slice(head);
                rest = tail;
                while let Some(p) = codec.decode(&mut buf).unwrap() { got.push(p.to_vec()); }
            }
            prop_assert_eq!(got, payloads);
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
            let mut buf = BytesMut::from(&bytes[..]);
            let mut codec = PacketCodec::new(1000);
            while let Ok(Some(_)) = codec.decode(&mut buf) {}
        }
    }
}
