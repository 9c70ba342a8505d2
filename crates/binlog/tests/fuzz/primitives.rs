//! Encodes integers, bitmaps and compressed data, independently of the parser.

pub(super) fn little(n: impl TryInto<i128>, bytes: usize) -> Vec<u8> {
    n.try_into().ok().unwrap().to_le_bytes()[..bytes].to_vec()
}

pub(super) fn big(n: impl TryInto<i128>, bytes: usize) -> Vec<u8> {
    little(n, bytes).into_iter().rev().collect()
}

pub(super) fn lenenc(n: usize) -> Vec<u8> {
    if n < 251 { vec![n as u8] } else { [vec![253], little(n, 3)].concat() }
}

pub(super) fn counted(bytes: &[u8]) -> Vec<u8> {
    [&lenenc(bytes.len()), bytes].concat()
}

/// The first bit is the lowest one.
pub(super) fn bitmap(bits: impl IntoIterator<Item = bool>) -> Vec<u8> {
    Vec::from_iter(bits).chunks(8).map(|byte| byte.iter().rfold(0, |n, bit| n << 1 | u8::from(*bit))).collect()
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().flat_map(|b| [b / 16, b % 16]).map(|digit| char::from_digit(digit.into(), 16).unwrap()).collect()
}

/// MariaDB's compression header, and a zlib stream of stored blocks.
pub(super) fn zlib(bytes: &[u8]) -> Vec<u8> {
    let blocks =
        bytes.chunks(1000).flat_map(|part| [&[0][..], &little(part.len(), 2), &little(!part.len(), 2), part].concat());
    let (a, b) =
        bytes.iter().map(|byte| u32::from(*byte)).fold((1, 0), |(a, b), n| ((a + n) % 65_521, (b + a + n) % 65_521));
    [vec![0x84], big(bytes.len(), 4), vec![0x78, 1], blocks.collect(), vec![1, 0, 0, 255, 255], big(b << 16 | a, 4)]
        .concat()
}

/// A zstd frame of raw blocks.
pub(super) fn zstd(bytes: &[u8]) -> Vec<u8> {
    let blocks = bytes.chunks(1000).flat_map(|part| [&little(part.len() << 3, 3), part].concat());
    [vec![0x28, 0xb5, 0x2f, 0xfd, 0, 0], blocks.collect(), vec![1, 0, 0]].concat()
}
