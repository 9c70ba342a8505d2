//! Reproduces the sort order of MariaDB's UUID type (`plugin/type_uuid/sql_type_uuid.h`). For UUID versions 1 to 5, the
//! groups are compared from last to first, so that UUIDs from one host sort together; other versions are compared byte
//! by byte. Servers before 10.10.6, 10.11.5 and 11.0.3 compare all versions from the last group, and the chunk reader
//! fails if keys arrive in an unexpected order.

/// Converts a UUID to bytes that sort in the server's order.
pub(crate) fn order(uuid: [u8; 16]) -> [u8; 16] {
    if is_swapped(uuid) { swapped(uuid) } else { uuid }
}

/// The inverse of [`order`]; `None` if no UUID has these bytes.
///
/// If two UUIDs map to the same bytes, only one is valid on the server: it rejects version 8 or later with a
/// nonstandard variant.
pub(crate) fn value(order: [u8; 16]) -> Option<[u8; 16]> {
    let other = unswapped(order);
    if is_swapped(other) { Some(other) } else { (!is_swapped(order)).then_some(order) }
}

/// Whether the server compares this UUID's groups in reverse order. It tests the whole version byte, not just the
/// version bits.
const fn is_swapped(uuid: [u8; 16]) -> bool {
    let [_, _, _, _, _, _, version, _, variant, ..] = uuid;
    version > 0 && version < 0x60 && variant & 0x80 != 0
}

const fn swapped(uuid: [u8; 16]) -> [u8; 16] {
    let [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p] = uuid;
    [k, l, m, n, o, p, i, j, g, h, e, f, a, b, c, d]
}

const fn unswapped(order: [u8; 16]) -> [u8; 16] {
    let [k, l, m, n, o, p, i, j, g, h, e, f, a, b, c, d] = order;
    [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected order is that of `ORDER BY` on MariaDB 10.11.18 and 11.8.9, for all UUID versions and variants.
    #[test]
    fn uuid_order_matches_the_server() {
        let ascending: [u128; 7] = [
            0x00000000_0000_0000_0000_000000000000,
            0x00000000_2ea2_00af_ad3a_d7a6c2107257,
            0x00000001_0000_7000_8000_000000000000,
            0xffffffff_ffff_1fff_8000_100000000000,
            0x00000000_0000_4000_8000_100000000001,
            0xff000000_0000_1000_0000_000000000000,
            0x00000000_0000_5000_8000_ffffffffffff,
        ];
        let orders = ascending.map(|uuid| order(uuid.to_be_bytes()));
        assert!(orders.is_sorted(), "{orders:x?}");
        for (uuid, order) in ascending.iter().zip(orders) {
            assert_eq!(value(order), Some(uuid.to_be_bytes()));
        }
    }
}
