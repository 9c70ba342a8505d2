//! Generates random IDs for pipelines and sources.

use crate::error::RunError;
use crate::reason::StopReason;

/// Returns `N` random bytes from the operating system.
pub(crate) fn random_bits<const N: usize>() -> Result<[u8; N], RunError> {
    let mut bits = [0u8; N];
    getrandom::fill(&mut bits).map_err(|e| {
        StopReason::Fault.refused(format!("could not get random numbers from the operating system: {e}"))
    })?;
    Ok(bits)
}

/// A random (version 4) UUID.
pub(crate) fn new_uuid() -> Result<String, RunError> {
    let bits = u128::from_be_bytes(random_bits()?);
    let bits = (bits & !(0xf << 76) & !(0x3 << 62)) | (0x4 << 76) | (0x2 << 62);
    let hex = format!("{bits:032x}");
    let part = |range: core::ops::Range<usize>| hex.get(range).unwrap_or_default().to_owned();
    Ok(format!("{}-{}-{}-{}-{}", part(0..8), part(8..12), part(12..16), part(16..20), part(20..32)))
}
