//! Runs the fuzz targets on their seeds, random bytes and corrupt packets.

mod bounded;
#[cfg(feature = "client")]
#[path = "fuzz/url.rs"]
mod url;

use millstream_test_runner::fuzz_seeds;
use millstream_wire::packet::{MAX_PACKET, PacketCodec};
use millstream_wire::server;
use proptest::prelude::*;

type Body = fn(&[u8]);

const TARGETS: &[(&str, Body)] = &[
    ("packet", crate::fuzz::packet::run),
    ("handshake", crate::fuzz::handshake::run),
    ("auth", crate::fuzz::auth::run),
    ("response", crate::fuzz::response::run),
    ("text_row", crate::fuzz::text_row::run),
    ("binary_row", crate::fuzz::binary_row::run),
    ("result", crate::fuzz::result::run),
    ("prepare", crate::fuzz::prepare::run),
    ("dump", crate::fuzz::dump::run),
    ("compressed", crate::fuzz::compressed::run),
    ("session_track", crate::fuzz::session_track::run),
    #[cfg(feature = "client")]
    ("url", url::run),
];

/// Conformance: P3
/// Bug: 102, 103, 104
#[test]
fn fuzz_targets_pass_on_original_truncated_and_edited_seeds() {
    for (target, body) in TARGETS {
        for seed in fuzz_seeds(target) {
            body(&seed);
            let step = 1 + seed.len() / 60;
            for at in (0..seed.len()).step_by(step) {
                body(&seed[..at]);
                for value in [0, 1, 0x7f, 0xfb, 0xfe, 0xff, seed[at] ^ 1, seed[at].wrapping_add(1)] {
                    let mut edited = seed.clone();
                    edited[at] = value;
                    body(&edited);
                }
            }
        }
    }
}

/// A whole session: a greeting, an OK, a result set.
fn session() -> Vec<u8> {
    let (mut codec, mut out) = (PacketCodec::new(MAX_PACKET), Vec::new());
    codec.encode(&server::greeting("9.7.4", 1, *b"01234567890123456789"), &mut out);
    codec.encode(&server::ok(0), &mut out);
    for packet in server::result_set(&["id", "name"], [[Some("1"), None], [Some("2"), Some("two")]]) {
        codec.encode(&packet, &mut out);
    }
    out
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn arbitrary_bytes(data in prop::collection::vec(any::<u8>(), 0..300)) {
        for (_, body) in TARGETS {
            body(&data);
        }
    }

    #[test]
    fn damaged_streams(
        head in any::<[u8; 2]>(),
        edits in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut data = head.to_vec();
        data.extend(session());
        for (at, byte) in edits {
            let at = at.index(data.len());
            if let Some(b) = data.get_mut(at) { *b = byte; }
        }
        data.truncate(cut.index(data.len() + 1));
        crate::fuzz::packet::run(&data);
    }
}
