//! The precomputed `,"name":` prefix of a JSON field.

use super::push_json_string;

/// The size of the fixed-length copy, in bytes.
const BLOCK: usize = 32;

/// The escaped `,"name":` prefix of a value. A short one is written by copying 32 bytes and truncating the excess,
/// because a fixed-length copy is cheaper than a call to `memcpy`.
#[derive(Clone, Debug)]
pub(super) struct Label {
    block: [u8; BLOCK],
    text: Box<[u8]>,
}

impl Label {
    pub(super) fn new(name: &str) -> Self {
        let mut text = vec![b','];
        push_json_string(&mut text, name);
        text.push(b':');
        let mut block = [0; BLOCK];
        block.iter_mut().zip(&text).for_each(|(to, b)| *to = *b);
        Self { block, text: text.into_boxed_slice() }
    }

    pub(super) const fn len(&self) -> usize {
        self.text.len()
    }

    #[inline]
    pub(super) fn push(&self, out: &mut Vec<u8>) {
        if self.text.len() > BLOCK {
            return out.extend_from_slice(&self.text);
        }
        let end = out.len().saturating_add(self.text.len());
        out.extend_from_slice(&self.block);
        out.truncate(end);
    }

    /// Appends the prefix. The comma is omitted unless `another` field precedes it.
    #[inline]
    pub(super) fn push_separated(&self, out: &mut Vec<u8>, another: bool) {
        if another {
            self.push(out);
        } else {
            out.extend_from_slice(self.text.get(1..).unwrap_or_default());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_of_any_length_are_written_whole() {
        for n in 0..70 {
            let label = Label::new(&"x".repeat(n));
            let mut out = b"{1".to_vec();
            label.push(&mut out);
            label.push_separated(&mut out, false);
            label.push_separated(&mut out, true);
            let name = format!("\"{}\":", "x".repeat(n));
            assert_eq!(String::from_utf8(out).unwrap(), format!("{{1,{name}{name},{name}"));
            assert_eq!(label.len(), name.len() + 1);
        }
    }
}
