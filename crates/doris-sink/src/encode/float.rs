//! The text of a FLOAT. A BE reads it as a DOUBLE and narrows that, so the text must survive being rounded twice.

/// The shortest text of a finite `n`, or a longer one if a BE would read the shortest as a neighbor of `n`.
///
/// That happens only if the text is nearer to the midpoint of two FLOATs than a DOUBLE can tell. From 1e-4 to 1e15 this is
/// impossible: a text with at most 12 decimals is a midpoint, or differs from it by at least 5^-12 * 2^-25 of its value, which is more
/// than 2^-53.
#[inline]
pub(crate) fn float_text(buffer: &mut zmij::Buffer, n: f32) -> &str {
    if (1e-4..1e15).contains(&n.abs()) || n == 0.0 || survives(n) {
        buffer.format_finite(n)
    } else {
        buffer.format_finite(f64::from(n))
    }
}

#[cold]
#[allow(clippy::cast_possible_truncation, reason = "a BE does the same")]
fn survives(n: f32) -> bool {
    zmij::Buffer::new().format_finite(n).parse::<f64>().is_ok_and(|read| read as f32 == n)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::cast_possible_truncation, reason = "a BE does the same")]
    fn a_text_survives_being_read_as_a_double() {
        let rounded_twice = f32::from_bits(0x15ae_43fd);
        assert!(!survives(rounded_twice));
        let sample = (0..f32::INFINITY.to_bits()).step_by(104_729).map(f32::from_bits);
        for n in sample.chain([rounded_twice, -rounded_twice, f32::MAX, f32::MIN_POSITIVE]) {
            let read = float_text(&mut zmij::Buffer::new(), n).parse::<f64>().unwrap() as f32;
            assert_eq!(read.to_bits(), n.to_bits());
        }
        assert_eq!(float_text(&mut zmij::Buffer::new(), 1e-30), "1e-30");
    }
}
