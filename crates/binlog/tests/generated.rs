//! Runs the fuzz targets on their seeds, the fixtures and random bytes.

use crate::common::fixtures;
use crate::fuzz::{event, file, mariadb, rows};
use millstream_test_runner::fuzz_seeds;
use proptest::prelude::*;

type Body = fn(&[u8]);

const TARGETS: [(&str, Body); 15] = [
    ("statement", crate::fuzz::statement::run),
    ("literal", crate::fuzz::literal::run),
    ("resume", crate::fuzz::resume::run),
    ("round_trip", crate::fuzz::round_trip::run),
    ("event", event::run),
    ("rows", rows::run),
    ("table_map", crate::fuzz::table_map::run),
    ("json", crate::fuzz::json::run),
    ("json_diff", crate::fuzz::json_diff::run),
    ("value", crate::fuzz::value::run),
    ("gtid_text", crate::fuzz::gtid_text::run),
    ("gtid_encoding", crate::fuzz::gtid_encoding::run),
    ("payload", crate::fuzz::payload::run),
    ("mariadb", mariadb::run),
    ("file", file::run),
];

/// Conformance: P3
#[test]
fn fuzz_targets_pass_on_original_truncated_and_edited_seeds() {
    for (target, body) in TARGETS {
        for seed in fuzz_seeds(target) {
            body(&seed);
            let step = 1 + seed.len() / 40;
            for at in (0..seed.len()).step_by(step) {
                body(&seed[..at]);
                for value in [0, 1, 0x7f, 0xff, seed[at] ^ 1] {
                    let mut edited = seed.clone();
                    edited[at] = value;
                    body(&edited);
                }
            }
        }
    }
}

#[test]
fn generated_values_come_back() {
    let (mut rng, mut choices) = (fastrand::Rng::with_seed(1), [0; 2000]);
    for _ in 0..5000 {
        rng.fill(&mut choices);
        crate::fuzz::round_trip::run(&choices);
    }
}

#[test]
fn generated_statements_and_literals_are_read_as_their_parts_say() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut choices = [0; 200];
    for _ in 0..30_000 {
        rng.fill(&mut choices);
        crate::fuzz::statement::run(&choices);
        crate::fuzz::literal::run(&choices[..rng.usize(..12)]);
    }
}

#[test]
fn generated_histories_can_be_resumed_at_every_point() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut choices = [0; 300];
    for _ in 0..300 {
        rng.fill(&mut choices);
        crate::fuzz::resume::run(&choices);
    }
}

proptest! {
    #[test]
    fn any_bytes(data in proptest::collection::vec(any::<u8>(), 0..400)) {
        for (_, body) in TARGETS {
            body(&data);
        }
    }

    #[test]
    fn rows_of_plausible_columns(
        types in proptest::collection::vec((0u8..34, 0u8..8, 0u8..4), 1..8),
        kind in 0u8..3,
        nulls in any::<bool>(),
        data in proptest::collection::vec(prop_oneof![Just(0u8), Just(1), Just(0x80), any::<u8>()], 0..200),
    ) {
        let mut input = vec![u8::try_from(types.len()).unwrap()];
        types.iter().for_each(|(ty, a, b)| input.extend_from_slice(&[*ty, *a, *b]));
        input.push(kind);
        input.extend_from_slice(if kind == 1 { &[0xff, 0xff] } else { &[0xff] });
        if !nulls {
            input.push(0);
        }
        input.extend_from_slice(&data);
        rows::run(&input);
    }

    #[test]
    fn any_events(
        ty in prop_oneof![0u8..60, 155u8..175],
        flags in any::<[u8; 2]>(),
        body in proptest::collection::vec(any::<u8>(), 0..200),
    ) {
        let mut raw = vec![0; 19];
        raw[4] = ty;
        raw[17..].copy_from_slice(&flags);
        raw.extend_from_slice(&body);
        let mut input = u16::try_from(raw.len()).unwrap().to_le_bytes().to_vec();
        input.extend_from_slice(&raw);
        event::run(&input);
        mariadb::run(&input);
    }
}

#[test]
fn the_fixtures_as_fuzz_inputs() {
    for (_, log) in fixtures() {
        file::run(&[&[99], &log[..]].concat());
        event::run(&seed(&log));
        mariadb::run(&seed(&log));
    }
}

/// Converts a binlog to the input format of the target `event`, without checksums.
fn seed(log: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut file = millstream_binlog::BinlogFile::new(log, crate::common::LIMIT).unwrap();
    while let Some(raw) = file.next().unwrap() {
        let end = raw.bytes.len() - 4;
        // The FORMAT_DESCRIPTION would switch checksums on.
        if raw.bytes[4] != 15 && end < 0xffff {
            out.extend_from_slice(&u16::try_from(end).unwrap().to_le_bytes());
            out.extend_from_slice(&raw.bytes[..end]);
        }
    }
    out
}
