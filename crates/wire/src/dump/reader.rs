use bytes::{Buf, Bytes};

use crate::error::{Error, Kind};
use crate::flags::CapabilityFlags;
use crate::response::{Phase, Reply, classify, parse_err};

/// An event of a dump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpEvent {
    /// The event's header, body and checksum, without the protocol prefix. The bytes are not copied.
    pub bytes: Bytes,
    /// A commit on the source is waiting for an acknowledgement of this event. After such an event, the source's
    /// packets restart at sequence id 1.
    pub wants_ack: bool,
}

/// Parses the packets of a dump: `00` followed by an event, EOF at the end of a non-blocking dump, or ERR.
#[derive(Clone, Debug)]
pub struct DumpReader {
    semi_sync: bool,
    non_blocking: bool,
    ended: bool,
}

/// The semi-sync magic byte of events and acknowledgements (`kPacketMagicNum` in `plugin/semisync/semisync.cc`).
const SEMI_SYNC: u8 = 0xef;
const DURING: &str = "reading the binlog";
/// The offset of the length field in an event header.
const LENGTH_AT: usize = 9;

impl DumpReader {
    /// Creates a reader. `semi_sync` and `non_blocking` must match the dump request.
    #[must_use]
    pub const fn new(semi_sync: bool, non_blocking: bool) -> Self {
        Self { semi_sync, non_blocking, ended: false }
    }

    /// Whether the end of the dump was reached.
    #[must_use]
    pub const fn is_ended(&self) -> bool {
        self.ended
    }

    /// Parses one packet. Returns an event, or `None` at the end of a non-blocking dump.
    ///
    /// # Errors
    /// Fails on an ERR packet, on an unexpected packet, or if the server ends a blocking dump. The dump cannot continue
    /// after an error.
    pub fn handle(&mut self, mut packet: Bytes) -> Result<Option<DumpEvent>, Error> {
        let malformed = |e| Error::malformed(DURING, e);
        // A dump ends with a classic EOF packet, even with DEPRECATE_EOF.
        match classify(&packet, CapabilityFlags::empty(), Phase::Dump).map_err(malformed)? {
            Reply::Data => {
                packet.advance(1);
                let mark = if self.semi_sync { mark(&packet) } else { None };
                if mark.is_some() {
                    packet.advance(2);
                }
                Ok(Some(DumpEvent { bytes: packet, wants_ack: mark == Some(true) }))
            }
            Reply::Eof if self.non_blocking => {
                self.ended = true;
                Ok(None)
            }
            Reply::Eof => Err(Error::new(Kind::Transport { during: DURING, target: None, source: ended_by_server() })),
            Reply::Err => Err(Error::server(DURING, parse_err(&packet).map_err(malformed)?)),
            _ => Err(Error::unexpected(DURING, "an unexpected packet")),
        }
    }
}

/// Detects the two-byte semi-sync prefix. If it is present, returns whether the event requests an acknowledgement.
///
/// The protocol does not announce the prefix. MySQL sends it only while semi-sync is on, which can change during a dump
/// when a commit times out. MariaDB always sends it to a replica that requested it. So each packet is tested: the event
/// header after the prefix must contain the remaining length.
fn mark(packet: &[u8]) -> Option<bool> {
    let (&[magic, flag], event) = packet.split_first_chunk::<2>()?;
    let length = event.get(LENGTH_AT..)?.first_chunk::<4>()?;
    let fits = usize::try_from(u32::from_le_bytes(*length)) == Ok(event.len());
    (magic == SEMI_SYNC && flag <= 1 && fits).then_some(flag == 1)
}

/// The error for an EOF in a blocking dump, which servers before 8.0 send when they kill the dump.
#[cold]
fn ended_by_server() -> std::io::Error {
    std::io::Error::new(
        std::io::ErrorKind::UnexpectedEof,
        "the server ended the dump: it is shutting down, or another replica has the same UUID or server id",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(body: usize) -> Vec<u8> {
        let mut event = [&[0x55; 19][..], &vec![0x55; body]].concat();
        let length = u32::try_from(event.len()).unwrap();
        event[9..13].copy_from_slice(&length.to_le_bytes());
        event
    }

    fn packet(parts: &[&[u8]]) -> Bytes {
        Bytes::from(parts.concat())
    }

    /// Conformance: D7
    /// Bug: 83
    #[test]
    fn events_eof_and_errors_are_recognized() {
        let mut reader = DumpReader::new(false, true);
        let bytes = packet(&[&[0], &event(0)]);
        let at = bytes.as_ptr() as usize;
        let got = reader.handle(bytes).unwrap().unwrap();
        assert_eq!((&got.bytes[..], got.bytes.as_ptr() as usize, got.wants_ack), (&event(0)[..], at + 1, false));
        let eof = Bytes::from_static(&[0xfe, 0, 0, 2, 0]);
        assert!(!reader.is_ended() && reader.handle(eof.clone()).unwrap().is_none() && reader.is_ended());
        let e = DumpReader::new(false, false).handle(eof).unwrap_err();
        assert!(e.is_transport() && e.is_retryable() && e.to_string().contains("the server ended the dump"), "{e}");
        let missing = Bytes::from_static(b"\xff\xd4\x04#HY000Could not find first log file name");
        assert!(reader.handle(missing).unwrap_err().is_position_lost());
        assert!(reader.handle(Bytes::new()).is_err());
        assert!(reader.handle(Bytes::from_static(b"x")).is_err());
    }

    /// Conformance: D6
    /// Bug: 96
    #[test]
    fn the_semi_sync_prefix_is_detected_per_packet() {
        let mut asked = DumpReader::new(true, false);
        let mut unasked = DumpReader::new(false, false);
        // An event whose timestamp looks like the semi-sync prefix, ef 01.
        let mut like = event(8);
        like[..2].copy_from_slice(&[0xef, 1]);
        for (mark, event, wants_ack) in [
            (&[0xef, 1][..], event(4), true),
            (&[0xef, 0], event(4), false),
            (&[], event(4), false),
            (&[], like.clone(), false),
            (&[0xef, 1], like.clone(), true),
        ] {
            let got = asked.handle(packet(&[&[0], mark, &event])).unwrap().unwrap();
            assert_eq!((&got.bytes[..], got.wants_ack), (&event[..], wants_ack), "{mark:02x?}");
        }
        let got = unasked.handle(packet(&[&[0, 0xef, 1], &event(4)])).unwrap().unwrap();
        assert_eq!((got.bytes.len(), got.wants_ack), (25, false));
        for short in [&[0xef, 1][..], &[0xef], &[0xef, 1, 0, 0, 0]] {
            assert!(!asked.handle(packet(&[&[0], short])).unwrap().unwrap().wants_ack);
        }
    }
}
