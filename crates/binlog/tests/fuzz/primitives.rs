//! Encodes integers, bitmaps and compressed data, independently of the parser.

pub(super) fn little(n: impl TryInto<i128>, bytes: usize) -> Vec<u8> {
    n.try_into().ok().unwrap().to_le_bytes()[..bytes].to_vec()
}

pub(super) fn big(n: impl TryInto<i128>, bytes: usize) -> Vec<u8> {
    little(n, bytes).into_iter().rev().collect()
}

pub(super) fn lenenc(n: usize) -> Vec<u8> {
    match n {
        0..251 => vec![n as u8],
        251..0x1_0000 => [vec![252], little(n, 2)].concat(),
        0x1_0000..0x100_0000 => [vec![253], little(n, 3)].concat(),
        _ => [vec![254], little(n, 8)].concat(),
    }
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

/// MariaDB's compression header, and a zlib stream.
pub(super) fn zlib(bytes: &[u8]) -> Vec<u8> {
    let (a, b) =
        bytes.iter().map(|byte| u32::from(*byte)).fold((1, 0), |(a, b), n| ((a + n) % 65_521, (b + a + n) % 65_521));
    [compression_header(0x80, bytes), vec![0x78, 1], stored_blocks(bytes), big(b << 16 | a, 4)].concat()
}

/// The same without zlib's header and checksum, as in a COMPRESSED column.
pub(super) fn deflate(bytes: &[u8]) -> Vec<u8> {
    [compression_header(0x88, bytes), stored_blocks(bytes)].concat()
}

fn compression_header(flags: u8, bytes: &[u8]) -> Vec<u8> {
    let width = 1 + bytes.len().max(1).ilog2() / 8;
    [vec![flags | width as u8], big(bytes.len(), width as usize)].concat()
}

fn stored_blocks(bytes: &[u8]) -> Vec<u8> {
    let block = |part: &[u8]| [&[0][..], &little(part.len(), 2), &little(!part.len(), 2), part].concat();
    [Vec::from_iter(bytes.chunks(1000).map(block)).concat(), vec![1, 0, 0, 255, 255]].concat()
}

/// A zstd frame of raw blocks.
pub(super) fn zstd(bytes: &[u8]) -> Vec<u8> {
    let blocks = Vec::from_iter(bytes.chunks(1000).map(|part| [&little(part.len() << 3, 3), part].concat()));
    [vec![0x28, 0xb5, 0x2f, 0xfd, 0, 0], blocks.concat(), vec![1, 0, 0]].concat()
}
