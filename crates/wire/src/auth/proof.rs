use sha2::{Digest, Sha256};

use crate::handshake::NONCE_LEN;

/// Extracts the certificate proof that MariaDB 11.4 and later put in the info field of the login's OK packet: `01` and
/// 64 hex digits (MariaDB: `sql/sql_acl.cc`). Without SESSION_TRACK, the field includes its length byte, `41`.
pub(crate) fn claimed(info: &[u8]) -> Option<[u8; 32]> {
    let digits = match info {
        [1, digits @ ..] | [0x41, 1, digits @ ..] if digits.len() == 64 => digits,
        _ => return None,
    };
    let mut out = [0; 32];
    for (byte, pair) in out.iter_mut().zip(digits.chunks_exact(2)) {
        let text = core::str::from_utf8(pair).ok().filter(|text| !text.starts_with('+'))?;
        *byte = u8::from_str_radix(text, 16).ok()?;
    }
    Some(out)
}

/// The expected proof: SHA-256 of the stored credential, the nonce, and the SHA-256 of the DER certificate. A
/// man-in-the-middle cannot compute it for another certificate without the credential.
pub(crate) fn expected(stored: &[u8], nonce: &[u8; NONCE_LEN], certificate: &[u8; 32]) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(stored);
    hash.update(nonce);
    hash.update(certificate);
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_proofs_are_not_recognized() {
        let digits = b"0123456789abcdefABCDEF0123456789abcdefABCDEF0123456789abcdefABCD";
        let proof = [&[1][..], digits].concat();
        let with_length = [&[0x41][..], &proof].concat();
        assert_eq!(claimed(&proof).unwrap()[..4], [0x01, 0x23, 0x45, 0x67]);
        assert_eq!(claimed(&with_length), claimed(&proof));
        for cut in 0..proof.len() {
            assert_eq!(claimed(&proof[..cut]), None);
        }
        assert_eq!(claimed(&[&proof[..], b"0"].concat()), None);
        for bad in [b'g', b'+', b'-', 0, 0xff] {
            let mut bytes = proof.clone();
            bytes[1] = bad;
            assert_eq!(claimed(&bytes), None, "{bad}");
        }
        assert_eq!(claimed(b"Rows matched: 1"), None);
    }
}
