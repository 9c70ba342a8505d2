//! Tests with recorded dumps and hand-built events.

mod maria;
mod positions;
mod recordings;
mod rows;
mod table_map;
mod types;

use std::collections::BTreeMap;

use millstream_binlog::event::{Checksum, EventBody};
use millstream_binlog::{DecoderOptions, Error, EventDecoder};
use millstream_test_runner::corpus;

/// The events of a recording. Other packets are filtered out, because their length field does not match.
fn events(recording: &str) -> Vec<Vec<u8>> {
    events_of("mysql-9.7.4", recording)
}

/// Like `events`, for the given server.
fn events_of(server: &str, recording: &str) -> Vec<Vec<u8>> {
    let bytes = std::fs::read(corpus("wire").join(server).join(recording).with_extension("s2c")).unwrap();
    let mut out = Vec::new();
    let mut rest = bytes.as_slice();
    while let Some(([a, b, c, _], tail)) = rest.split_first_chunk::<4>() {
        let n = u32::from_le_bytes([*a, *b, *c, 0]) as usize;
        let (payload, tail) = tail.split_at(n.min(tail.len()));
        rest = tail;
        let fits = |e: &&[u8]| e.get(9..13).is_some_and(|l| l == u32::try_from(e.len()).unwrap().to_le_bytes());
        // A plain packet, or one with the semi-sync bytes.
        let plain = payload.strip_prefix(&[0]).filter(fits);
        let semi_sync = payload.strip_prefix(&[0, 0xef]).and_then(|p| p.get(1..)).filter(fits);
        out.extend(plain.or(semi_sync).map(<[u8]>::to_vec));
    }
    out
}

fn decoder(stream_checksum: Checksum) -> EventDecoder {
    EventDecoder::new(DecoderOptions { stream_checksum: Some(stream_checksum), ..DecoderOptions::default() })
}

/// Events per type.
fn count(recording: &str, checksum: Checksum) -> Result<BTreeMap<u8, usize>, Error> {
    let mut decoder = decoder(checksum);
    let mut counts = BTreeMap::new();
    for raw in events(recording) {
        *counts.entry(decoder.decode(&raw)?.header.event_type.0).or_default() += 1;
    }
    Ok(counts)
}

/// Conformance: D4
/// Bug: 78
#[test(full)]
fn dumps_decode_with_the_negotiated_checksum() {
    let all = |list: &[(u8, usize)]| list.iter().copied().collect::<BTreeMap<_, _>>();
    let types = all(&[(4, 3), (15, 2), (35, 2), (33, 70), (2, 71), (19, 39), (30, 30), (16, 36), (31, 7), (32, 4)]);
    for (recording, checksum) in [("dump-crc32", Checksum::Crc32), ("dump-checksum-none", Checksum::None)] {
        let counts = count(recording, checksum);
        assert_eq!(counts.unwrap(), types, "{recording}");
    }
    let gtid = all(&[(4, 7), (15, 4), (35, 4), (33, 101), (2, 103), (19, 61), (30, 44), (16, 55), (31, 13), (32, 8)]);
    assert_eq!(count("dump-gtid-empty-set", Checksum::Crc32).unwrap(), gtid);
    let semi_sync = count("dump-semisync", Checksum::Crc32).unwrap();
    assert_eq!(semi_sync[&4], 5);
}

/// Conformance: D4
/// Bug: 77
#[test(full)]
fn only_the_first_rotate_uses_the_negotiated_checksum() {
    // Before the first FORMAT_DESCRIPTION, the negotiated checksum applies.
    let packets = events("dump-checksum-none");
    assert!(decoder(Checksum::Crc32).decode(&packets[0]).unwrap_err().is_checksum());
    let mut decoder = decoder(Checksum::None);
    let EventBody::Rotate(rotate) = decoder.decode(&packets[0]).unwrap().body else { panic!() };
    assert_eq!(rotate.position, 4);
    assert!(!rotate.file.is_empty() && rotate.file.bytes().all(|b| b.is_ascii_graphic()), "{}", rotate.file);
    // The file's events have checksums although none were asked for.
    let EventBody::FormatDescription(fde) = decoder.decode(&packets[1]).unwrap().body else { panic!() };
    assert_eq!(fde.checksum, Checksum::Crc32);
    let mut damaged = packets[2].clone();
    *damaged.last_mut().unwrap() ^= 1;
    assert!(decoder.decode(&damaged).unwrap_err().is_checksum());
    decoder.decode(&packets[2]).unwrap();
}

/// Conformance: D5
#[test(full)]
fn heartbeats_name_file_and_position() {
    let mut seen = Vec::new();
    for (recording, is_whole) in [("dump-heartbeat", false), ("dump-heartbeat-v2", true)] {
        let packets = events(recording);
        let mut decoder = decoder(Checksum::Crc32);
        let mut file = String::new();
        let mut beats = 0;
        for raw in &packets {
            match decoder.decode(raw).unwrap().body {
                EventBody::Rotate(rotate) => file = rotate.file.to_owned(),
                EventBody::Heartbeat(beat) => {
                    assert_eq!((beat.file, beat.is_whole), (file.as_str(), is_whole));
                    seen.push(beat.position);
                    beats += 1;
                }
                _ => {}
            }
        }
        assert_eq!(beats, 5);
    }
    assert!(seen.iter().all(|p| *p > 4), "{seen:?}");
}

/// An event of the given type around `body`.
fn event(ty: u8, body: &[u8]) -> Vec<u8> {
    let mut raw = vec![0; 19];
    raw[4] = ty;
    raw.extend_from_slice(body);
    let length = u32::try_from(raw.len()).unwrap();
    raw[9..13].copy_from_slice(&length.to_le_bytes());
    raw
}

fn decode<T>(ty: u8, body: &[u8], look: impl FnOnce(EventBody<'_>) -> T) -> Result<T, Error> {
    let raw = event(ty, body);
    decoder(Checksum::None).decode(&raw).map(|e| look(e.body))
}

/// Conformance: P3
/// Bug: 79
#[test]
fn file_names_with_path_traversal_are_rejected() {
    let long = "x".repeat(513);
    for (name, ok) in [
        ("binlog.000001", true),
        ("", false),
        ("../etc/passwd", false),
        ("a\\b", false),
        ("a\0b", false),
        (&"x".repeat(512), true),
        (&long, false),
    ] {
        let body = [&4u64.to_le_bytes()[..], name.as_bytes()].concat();
        assert_eq!(decode(4, &body, |_| ()).is_ok(), ok, "{name:?}");
        assert_eq!(decode(27, name.as_bytes(), |_| ()).is_ok(), ok, "{name:?}");
    }
}

/// Conformance: D5, D9
/// Bug: 81
#[test]
fn heartbeat_v2_carries_positions_over_4_gib() {
    let body = [&[1, 8][..], b"bin.0001", &[2, 9, 0xfe], &5_000_000_000u64.to_le_bytes(), &[0]].concat();
    let position = decode(41, &body, |body| match body {
        EventBody::Heartbeat(beat) => beat.position,
        other => panic!("{other:?}"),
    });
    assert_eq!(position.unwrap(), 5_000_000_000);
}

/// Conformance: E13
/// Bug: 66
#[test]
fn a_long_rows_query_ignores_its_length_byte() {
    let body = [&[144][..], "x".repeat(400).as_bytes()].concat();
    let n = decode(29, &body, |body| match body {
        EventBody::RowsQuery(sql) => sql.len(),
        other => panic!("{other:?}"),
    });
    assert_eq!(n.unwrap(), 400);
}

/// Conformance: E2
/// Bug: 65
#[test]
fn a_statement_may_have_bytes_of_any_charset() {
    let sql = [0xd3, 0xc3, 0xbb, 0xa7];
    // thread, time, schema length, error, status length; status 4 says gbk (28); schema; SQL.
    let body = [&[0; 8][..], &[2, 0, 0, 7, 0], &[4, 28, 0, 28, 0, 8, 0], b"db\0", &sql].concat();
    decode(2, &body, |body| {
        let EventBody::Query(query) = body else { panic!("{body:?}") };
        assert_eq!((query.sql, query.schema), (&sql[..], &b"db"[..]));
        assert_eq!(query.status.client_charset(), Some(28));
    })
    .unwrap();
}

/// Conformance: E3
/// Bug: 74
#[test]
fn gtid_events_of_every_version_decode() {
    let uuid = [7; 16];
    let base = [&[1][..], &uuid, &9u64.to_le_bytes(), &[2], &5u64.to_le_bytes(), &6u64.to_le_bytes()].concat();
    // The event ends after the transaction number in MySQL 5.6, and after the logical clock in 5.7. MySQL 8.0 adds the
    // commit times and the transaction length.
    for (body, sequence, length) in [
        (base[..25].to_vec(), 0, 0),
        (base.clone(), 6, 0),
        ([&base[..], &[1, 2, 3, 4, 5, 6, 0], &[0xfe], &3_000_000_000u64.to_le_bytes()].concat(), 6, 3_000_000_000),
        ([&base[..], &[1, 2, 3, 4, 5, 6, 0x80], &[9; 7], &[0xfc, 0, 1]].concat(), 6, 256),
    ] {
        decode(33, &body, |event| {
            let EventBody::Gtid(event) = event else { panic!("{event:?}") };
            assert_eq!(
                (event.gtid.unwrap().gno, event.sequence_number, event.transaction_length),
                (9, sequence, length)
            );
        })
        .unwrap();
        decode(34, &body, |event| {
            let EventBody::Gtid(event) = event else { panic!("{event:?}") };
            assert_eq!(event.gtid, None);
        })
        .unwrap();
    }
    let mut zero = base;
    zero[17] = 0;
    assert!(decode(33, &zero, |_| ()).unwrap_err().is_malformed());
}

/// Conformance: E11
#[test]
fn an_xa_id_prints_as_in_the_servers_statements() {
    let (_, log) = crate::common::fixtures().into_iter().find(|(name, _)| name == "xa").unwrap();
    let mut decoder = EventDecoder::new(DecoderOptions::default());
    let mut file = millstream_binlog::BinlogFile::new(log.as_slice(), crate::common::LIMIT).unwrap();
    let mut started = Vec::new();
    let mut prepared = Vec::new();
    while let Some(raw) = file.next().unwrap() {
        match decoder.decode(raw.bytes).unwrap().body {
            EventBody::Query(query) => {
                let sql = std::str::from_utf8(query.sql).unwrap();
                started.extend(sql.strip_prefix("XA START ").map(str::to_owned));
            }
            EventBody::XaPrepare(xa) => prepared.push((xa.to_string(), xa.one_phase)),
            _ => {}
        }
    }
    assert!(started.len() >= 3, "{started:?}");
    assert_eq!(prepared.iter().map(|(id, _)| id.clone()).collect::<Vec<_>>(), started);
    assert!(prepared.iter().any(|(_, one_phase)| *one_phase) && prepared.iter().any(|(_, one_phase)| !*one_phase));
}

#[test]
fn decode_again_gives_the_same_event_without_verifying_the_checksum() {
    for (name, crc) in [("compression-zstd.bin", true), ("types-nochecksum.bin", false)] {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name);
        let mut file = millstream_binlog::BinlogFile::new(std::fs::File::open(path).unwrap(), 1 << 30).unwrap();
        let mut decoder = EventDecoder::new(DecoderOptions::default());
        let mut seen = 0;
        while let Some(raw) = file.next().unwrap() {
            let first = format!("{:?}", decoder.decode(raw.bytes).unwrap());
            if first.contains("FormatDescription(") {
                continue;
            }
            seen += 1;
            assert_eq!(format!("{:?}", decoder.decode_again(raw.bytes).unwrap()), first);
            if crc {
                // A wrong checksum goes unnoticed, because it is not verified again.
                let mut broken = raw.bytes.to_vec();
                *broken.last_mut().unwrap() ^= 1;
                assert!(decoder.clone().decode(&broken).is_err_and(|e| e.is_checksum()));
                assert_eq!(format!("{:?}", decoder.decode_again(&broken).unwrap()), first);
            }
        }
        assert!(seen > 5, "{name}");
    }
}

/// Bug: 117
#[test]
fn a_wrong_header_length_is_rejected() {
    for (declared, sent) in [(40, 60), (60, 40), (19, 40), (0, 40), (18, 40), (u32::MAX, 40)] {
        let mut raw = event(3, &vec![0; sent - 19]);
        raw[9..13].copy_from_slice(&u32::to_le_bytes(declared));
        let error = decoder(Checksum::None).decode(&raw).unwrap_err().to_string();
        // Byte 9 is the offset of the length field.
        assert!(
            error.contains("STOP (3)") && error.ends_with("at byte 9 of the event"),
            "{declared} of {sent}: {error}"
        );
    }
}
