//! Compressed transactions are opened on the way from the source, beside the judging of what came before them. Those of a
//! batch are opened by a task of its own, so that several processors can share the work; the order stays.

use std::sync::{Arc, Mutex, PoisonError};

use millstream_binlog::event::{Checksum, EventBody, PayloadPlace, PayloadReader};
use millstream_binlog::{DecoderOptions, EventDecoder, EventType};

use crate::source::events::Events;

/// The server's own limit of an event's bytes.
const MAX_EVENT: usize = 1 << 30;
/// Large ones are opened in parts, so that their size does not matter.
const MAX_PAYLOAD: u64 = u64::MAX;
/// Where an event's header has the event's type.
const TYPE_AT: usize = 4;

/// Opens payloads. Clones share the contexts of decompression, which cost more to make than a small transaction to open.
#[derive(Clone, Debug)]
pub(crate) struct PayloadDecompressor {
    /// Knows whether events have checksums.
    decoder: EventDecoder,
    readers: Arc<Mutex<Vec<PayloadReader>>>,
}

impl PayloadDecompressor {
    /// For a stream from its start.
    pub(crate) fn new() -> Self {
        let options = DecoderOptions { stream_checksum: Some(Checksum::Crc32), ..DecoderOptions::default() };
        Self { decoder: EventDecoder::new(options), readers: Arc::default() }
    }

    /// Takes note of an event in its turn. For a compressed transaction: how many bytes it says that its events have. What is
    /// broken is left to whoever judges the event.
    #[inline]
    pub(crate) fn packed(&mut self, raw: &[u8]) -> Option<u64> {
        match raw.get(TYPE_AT).map(|ty| EventType(*ty)) {
            Some(EventType::FORMAT_DESCRIPTION) => {
                self.decoder.decode(raw).ok();
                None
            }
            Some(EventType::TRANSACTION_PAYLOAD) => match self.decoder.decode_again(raw).ok()?.body {
                // One that does not say so may have any size.
                EventBody::TransactionPayload(payload) => Some(payload.uncompressed_size.unwrap_or(u64::MAX)),
                _ => None,
            },
            _ => None,
        }
    }

    /// The events, those of each compressed transaction behind it. These say that they have so many `bytes`.
    pub(crate) fn open_all(&self, events: Events, bytes: usize) -> Events {
        let (mut reader, mut buffer) = (self.reader(), Vec::with_capacity(bytes));
        let mut opened = events.expanded(|raw, out| {
            if raw.get(TYPE_AT) == Some(&EventType::TRANSACTION_PAYLOAD.0) {
                self.open(&mut reader, raw, None, usize::MAX, &mut buffer, out);
            }
        });
        opened.supply(buffer.into());
        self.give_back(reader);
        opened
    }

    /// Opens a compressed transaction from `place` on, until `buffer` has `limit` bytes; it is to be supplied to `out` then. Where
    /// it goes on, or `None` at its end.
    pub(crate) fn open(
        &self,
        reader: &mut PayloadReader,
        raw: &[u8],
        place: Option<PayloadPlace>,
        limit: usize,
        buffer: &mut Vec<u8>,
        out: &mut Events,
    ) -> Option<PayloadPlace> {
        let EventBody::TransactionPayload(payload) = self.decoder.decode_again(raw).ok()?.body else { return None };
        let events = match place {
            Some(place) => Ok(reader.resume(&payload, place)),
            None => reader.open(&payload),
        };
        let broken = match events {
            Err(e) => e,
            Ok(mut events) => loop {
                match events.next_borrowed() {
                    Ok(Some(inner)) => {
                        let start = buffer.len();
                        buffer.extend_from_slice(inner);
                        out.announce(start..buffer.len(), true);
                        if buffer.len() >= limit {
                            return Some(events.pause());
                        }
                    }
                    Ok(None) => return None,
                    Err(e) => break e,
                }
            },
        };
        out.push_broken(broken);
        None
    }

    pub(crate) fn reader(&self) -> PayloadReader {
        let kept = self.readers.lock().unwrap_or_else(PoisonError::into_inner).pop();
        kept.unwrap_or_else(|| PayloadReader::new(MAX_EVENT, MAX_PAYLOAD))
    }

    pub(crate) fn give_back(&self, reader: PayloadReader) {
        self.readers.lock().unwrap_or_else(PoisonError::into_inner).push(reader);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::source::RawEvent;

    /// An event of the log, with room for a checksum that nobody looks at here.
    pub(crate) fn logged(ty: u8, body: &[u8]) -> Bytes {
        event(ty, &[body, &[0; 4]].concat())
    }

    fn event(ty: u8, body: &[u8]) -> Bytes {
        let mut raw = vec![0; 19];
        raw[4] = ty;
        raw.extend_from_slice(body);
        let length = u32::try_from(raw.len()).unwrap().to_le_bytes();
        raw[9..13].copy_from_slice(&length);
        raw.into()
    }

    /// A TRANSACTION_PAYLOAD that is not packed, of these events, which says that it has `size` bytes when opened.
    pub(crate) fn payload(events: &[u8], size: u32) -> Bytes {
        let [a, b, c, _] = size.to_le_bytes();
        let head = [2, 3, 0xfc, 255, 0, 3, 4, 0xfd, a, b, c, 0];
        logged(40, &[&head, events].concat())
    }

    fn of(all: &[Bytes]) -> Events {
        let mut events = Events::default();
        all.iter().for_each(|event| events.push(event.clone()));
        events
    }

    fn shown(events: Events) -> String {
        let letter = |event: &RawEvent| match event {
            RawEvent::Logged(raw) => format!("L{} ", raw[4]),
            RawEvent::Inner(raw) => format!("I{} ", raw[4]),
            RawEvent::Broken(_) => "broken ".to_owned(),
        };
        events.into_raw().iter().map(letter).collect()
    }

    #[test]
    fn events_of_a_payload_come_behind_it_whole_or_in_parts() {
        let inner = [event(2, b"BEGIN"), event(19, &[0; 40]), event(16, &[0; 8])].concat();
        let size = u32::try_from(inner.len()).unwrap();
        let whole = payload(&inner, size);
        let mut opener = PayloadDecompressor::new();
        assert_eq!((opener.packed(&whole), opener.packed(&logged(33, &[0; 25]))), (Some(size.into()), None));
        let events =
            opener.open_all(of(&[logged(33, &[0; 25]), whole.clone(), logged(33, &[0; 25]), whole.clone()]), 0);
        assert_eq!(shown(events), "L33 L40 I2 I19 I16 L33 L40 I2 I19 I16 ");

        let (mut reader, mut place, mut parts) = (opener.reader(), None, Vec::new());
        loop {
            let (mut part, mut buffer) = (Events::default(), Vec::new());
            place = opener.open(&mut reader, &whole, place, 30, &mut buffer, &mut part);
            part.supply(buffer.into());
            parts.push(shown(part));
            if place.is_none() {
                break;
            }
        }
        assert_eq!(parts, ["I2 I19 ", "I16 "]);
    }

    #[test]
    fn what_is_broken_comes_in_its_turn() {
        let inner = [event(2, b"BEGIN"), event(16, &[0; 8])].concat();
        let size = u32::try_from(inner.len()).unwrap();
        let opener = PayloadDecompressor::new();
        for (events, said, want) in [
            (&inner[..inner.len() - 1], size, "L40 I2 broken L33 "),
            (&inner[..], size + 1, "L40 I2 I16 broken L33 "),
            (&inner[..5], size, "L40 broken L33 "),
        ] {
            let events = opener.open_all(of(&[payload(events, said), logged(33, &[0; 25])]), 0);
            assert_eq!(shown(events), want);
        }
    }
}
