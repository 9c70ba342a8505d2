//! Fuzzes compressed transactions. The output must respect the limit, and not depend on pauses.

use bytes::Bytes;
use millstream_binlog::event::{EventBody, PayloadReader};
use millstream_binlog::{DecoderOptions, EventDecoder};

const MAX_EVENT: usize = 64 << 10;
const MAX_PAYLOAD: u64 = 256 << 10;
/// Bytes decompressed per step.
const STEP: u64 = 128 << 10;

/// Body of a TRANSACTION_PAYLOAD.
pub(crate) fn run(data: &[u8]) {
    let raw = super::event_of(40, data);
    let mut decoder = EventDecoder::new(DecoderOptions::default());
    let Ok(event) = decoder.decode(&raw) else { return };
    let EventBody::TransactionPayload(payload) = event.body else { panic!("{:?}", event.body) };
    assert!(payload.compressed_len() <= data.len());

    let mut readers = [PayloadReader::new(MAX_EVENT, MAX_PAYLOAD), PayloadReader::new(MAX_EVENT, MAX_PAYLOAD)];
    let [whole, parts] = &mut readers;
    // Unread data of an earlier payload must not affect this one.
    if let Ok(mut other) = parts.open(&payload) {
        drop(other.next_event());
    }
    let (Ok(mut whole), Ok(first)) = (whole.open(&payload), parts.open(&payload)) else { return };
    let mut place = first.pause();
    let (mut size, mut done) = (0, false);
    // Alternate between owned and borrowed events.
    let mut kept = false;
    while !done {
        let event = whole.next_event();
        let mut resumed = parts.resume(&payload, place);
        kept = !kept;
        let again = match kept {
            true => resumed.next_event(),
            false => resumed.next_borrowed().map(|event| event.map(Bytes::copy_from_slice)),
        };
        place = resumed.pause();
        match (&event, &again) {
            (Ok(a), Ok(b)) => assert_eq!(a, b),
            (Err(a), Err(b)) => assert_eq!(a.to_string(), b.to_string()),
            _ => panic!("{event:?} {again:?}"),
        }
        done = !matches!(event, Ok(Some(_)));
        if let Ok(Some(raw)) = &event {
            assert!((19..=MAX_EVENT).contains(&raw.len()));
            size += raw.len() as u64;
            drop(decoder.decode_inner(raw).map_err(|e| e.to_string()));
        }
        if let Ok(None) = event {
            assert_eq!(whole.opened(), size);
            assert!(payload.uncompressed_size.is_none_or(|stated| stated == size));
        }
    }
    assert!(whole.opened() <= MAX_PAYLOAD + STEP);

    // Skipping and reading must find the same event boundaries.
    let [reading, skipping] = &mut readers;
    let (mut reading, mut skipping) = (reading.open(&payload).unwrap(), skipping.open(&payload).unwrap());
    loop {
        let head = skipping.peek(19).map(<[u8]>::to_vec);
        let skipped = head.and_then(|head| Ok(skipping.skip_event()?.then_some(head)));
        // The chunk boundaries differ, so one reader may fail a few events before the other.
        let (Ok(event), Ok(skipped)) = (reading.next_borrowed(), skipped) else { return };
        assert_eq!(event.map(|event| &event[..19]), skipped.as_deref());
        if event.is_none() {
            return;
        }
    }
}
