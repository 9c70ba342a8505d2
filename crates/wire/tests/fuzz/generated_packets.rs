//! Generates payloads, frames them from any sequence id, and requires the codec to agree in both directions.

use bytes::BytesMut;
use millstream_wire::packet::{MAX_FRAME, MAX_PACKET, PacketCodec};

use super::choices::Choices;

/// Input: any bytes. They choose the first sequence id, the payloads, and how the stream is split.
pub(super) fn run(data: &[u8]) {
    let c = &mut Choices(data);
    let first = c.byte();
    let pieces = usize::from(c.byte()) + 1;
    let batch = usize::from(c.byte() % 8);
    let mut lengths = Vec::from_iter((0..c.byte() % 32).map(|_| c.pick(&[0, 1, 2, 5, 17, 255, 256, 700])));
    if let Some(length) = large_length(data) {
        lengths.insert(lengths.len() / 2, length);
    }
    let payloads = Vec::from_iter(lengths.into_iter().map(|length| payload(c, length)));
    let (stream, last) = frames(first, &payloads);

    let mut encoder = codec_at(first);
    let mut encoded = Vec::new();
    for payload in &payloads {
        encoder.encode(payload, &mut encoded);
    }
    assert!(encoded == stream, "the frames differ");

    let mut decoder = codec_at(first);
    let mut buffer = BytesMut::new();
    let mut packets = Vec::new();
    for piece in stream.chunks(stream.len() / pieces + 1) {
        buffer.extend_from_slice(piece);
        loop {
            let mut places = Vec::new();
            let many = decoder.decode_many(&mut buffer, |at, packet| {
                let is_taken = places.len() < batch;
                places.extend(is_taken.then_some(at..at + packet.len()));
                is_taken
            });
            packets.extend(places.into_iter().map(|place| many.slice(place)));
            let Some(packet) = decoder.decode(&mut buffer).unwrap() else { break };
            packets.push(packet);
        }
    }
    assert!(packets == payloads, "the packets differ");
    assert_eq!((encoder.sequence(), decoder.sequence(), buffer.len()), (last, last, 0));
}

/// A large packet is slow. A hash selects it, so that the fuzzer cannot favor it.
fn large_length(data: &[u8]) -> Option<usize> {
    let hash =
        data.iter().fold(1_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x9e37_79b1).rotate_left(13));
    let lengths = [65_535, 65_536, 256 << 10, (256 << 10) + 1, MAX_FRAME - 1, MAX_FRAME, MAX_FRAME + 1];
    lengths.get(hash as usize % 4096).copied()
}

fn payload(c: &mut Choices<'_>, length: usize) -> Vec<u8> {
    let mut payload = [c.byte(), 1, 2].repeat(length.div_ceil(3));
    payload.truncate(length);
    payload
}

fn codec_at(sequence: u8) -> PacketCodec {
    let mut codec = PacketCodec::new(MAX_PACKET);
    let mut discarded = Vec::new();
    for _ in 0..sequence {
        codec.encode(&[], &mut discarded);
    }
    codec
}

/// The stream, and the sequence id after it.
fn frames(mut sequence: u8, payloads: &[Vec<u8>]) -> (Vec<u8>, u8) {
    let mut stream = Vec::new();
    for payload in payloads {
        for start in (0..=payload.len()).step_by(0xff_ffff) {
            let frame = &payload[start..payload.len().min(start + 0xff_ffff)];
            stream.extend_from_slice(&frame.len().to_le_bytes()[..3]);
            stream.push(sequence);
            stream.extend_from_slice(frame);
            sequence = sequence.wrapping_add(1);
        }
    }
    (stream, sequence)
}
