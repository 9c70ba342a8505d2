use ed25519_dalek::hazmat::{ExpandedSecretKey, raw_sign};
use ed25519_dalek::{SigningKey, VerifyingKey};
use sha2::{Digest, Sha512};
use zeroize::Zeroizing;

/// Length in bytes of the challenge in the AuthSwitchRequest.
pub const CHALLENGE_LEN: usize = 32;

/// Derives the key as in RFC 8032, but from a password of any length instead of a 32-byte seed. SHA-512 of the password
/// gives the scalar and the prefix.
fn key(password: &[u8]) -> ExpandedSecretKey {
    let hash = Zeroizing::new(<[u8; 64]>::from(Sha512::digest(password)));
    ExpandedSecretKey::from_bytes(&hash)
}

/// Computes the `client_ed25519` response, which is the signature of the server's challenge (MariaDB:
/// `plugin/auth_ed25519`).
#[must_use]
pub fn sign(password: &[u8], challenge: &[u8; CHALLENGE_LEN]) -> [u8; 64] {
    let key = key(password);
    let public = VerifyingKey::from(&key);
    raw_sign::<Sha512>(&key, challenge, &public).to_bytes()
}

/// The public key, which the server stores instead of the password.
#[must_use]
pub(super) fn public_key(password: &[u8]) -> [u8; 32] {
    VerifyingKey::from(&key(password)).to_bytes()
}

/// Returns the signature and the public key for a 32-byte seed, as `parsec` needs them.
pub(super) fn sign_with_seed(seed: &[u8; 32], message: &[u8]) -> ([u8; 64], [u8; 32]) {
    use ed25519_dalek::Signer;
    let key = SigningKey::from_bytes(seed);
    (key.sign(message).to_bytes(), key.verifying_key().to_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::tests::hex;

    #[test]
    fn matches_rfc8032_vector() {
        // RFC 8032, 7.1, test 1: the public key and the signature of the empty message.
        let seed = hex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60");
        let public = hex("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a");
        assert_eq!(public_key(&seed)[..], public[..]);
        let (signature, same) = sign_with_seed(&seed[..].try_into().unwrap(), b"");
        assert_eq!(same[..], public[..]);
        assert_eq!(signature[..4], [0xe5, 0x56, 0x43, 0x00]);
    }

    #[test]
    fn the_response_matches_a_recorded_login() {
        // Challenge and answer of a recorded login to MariaDB 11.8.9 with the password pa55-w0rd.
        let challenge = hex("d44a21d335f8287f05158b640376c2b4904be03249019de5b2147d4f56065701");
        let answer = sign(b"pa55-w0rd", &challenge[..].try_into().unwrap());
        assert_eq!(answer[..16], hex("9ebdc2e8565832556103f68684b0f254")[..]);
        assert_eq!(answer[48..], hex("2825eaa410e270f8b65c19bc07bd0addfe07")[2..]);
    }
}
