//! Converts MySQL's spatial values, an SRID followed by well-known binary, to well-known text (OGC 06-103r4).

use super::error::Fault;

/// Limits the recursion into collections.
const MAX_DEPTH: u8 = 64;

const POINT: u32 = 1;
const LINE: u32 = 2;
const POLYGON: u32 = 3;
const MULTI_POINT: u32 = 4;
const MULTI_LINE: u32 = 5;
const MULTI_POLYGON: u32 = 6;
const COLLECTION: u32 = 7;

/// Appends the text of `value`, without its SRID. An empty value, which a server stores in existing rows for a new
/// NOT NULL column, has an empty text.
pub(crate) fn push(out: &mut Vec<u8>, value: &[u8]) -> Result<(), Fault> {
    if value.is_empty() {
        return Ok(());
    }

    let (_srid, rest) = value.split_first_chunk::<4>().ok_or(Fault::NotGeometry)?;
    let mut converter = Converter { rest, is_big_endian: false, out };
    let converted = converter.geometry(MAX_DEPTH);
    converted.filter(|()| converter.rest.is_empty()).ok_or(Fault::NotGeometry)
}

struct Converter<'c> {
    rest: &'c [u8],
    is_big_endian: bool,
    out: &'c mut Vec<u8>,
}

impl Converter<'_> {
    /// The next bytes, in little-endian order.
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;

        let mut bytes = *bytes;
        if self.is_big_endian {
            bytes.reverse();
        }
        Some(bytes)
    }

    /// Reads the byte order of a geometry, and returns its type.
    fn header(&mut self) -> Option<u32> {
        self.is_big_endian = match self.take()? {
            [0] => true,
            [1] => false,
            _ => return None,
        };
        self.take().map(u32::from_le_bytes)
    }

    fn geometry(&mut self, depth: u8) -> Option<()> {
        let ty = self.header()?;
        let name = match ty {
            POINT => "POINT",
            LINE => "LINESTRING",
            POLYGON => "POLYGON",
            MULTI_POINT => "MULTIPOINT",
            MULTI_LINE => "MULTILINESTRING",
            MULTI_POLYGON => "MULTIPOLYGON",
            COLLECTION => "GEOMETRYCOLLECTION",
            _ => return None,
        };
        self.out.extend_from_slice(name.as_bytes());

        match ty {
            MULTI_POINT => self.list(|this| this.member(POINT)),
            MULTI_LINE => self.list(|this| this.member(LINE)),
            MULTI_POLYGON => self.list(|this| this.member(POLYGON)),
            COLLECTION => self.list(|this| this.geometry(depth.checked_sub(1)?)),
            _ => self.coordinates(ty),
        }
    }

    /// A geometry inside a MULTI type, where it has no name.
    fn member(&mut self, ty: u32) -> Option<()> {
        self.header().filter(|found| *found == ty)?;
        self.coordinates(ty)
    }

    fn coordinates(&mut self, ty: u32) -> Option<()> {
        match ty {
            LINE => self.list(Self::position),
            POLYGON => self.list(|this| this.list(Self::position)),
            _ => {
                self.out.push(b'(');
                self.position()?;
                self.out.push(b')');
                Some(())
            }
        }
    }

    /// Reads a count and that many items. Each item consumes bytes, so a false count fails at the end of the value.
    fn list(&mut self, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        let count = u32::from_le_bytes(self.take()?);
        if count == 0 {
            self.out.extend_from_slice(b" EMPTY");
            return Some(());
        }

        for index in 0..count {
            self.out.push(if index == 0 { b'(' } else { b',' });
            item(self)?;
        }
        self.out.push(b')');
        Some(())
    }

    fn position(&mut self) -> Option<()> {
        self.number()?;
        self.out.push(b' ');
        self.number()
    }

    fn number(&mut self) -> Option<()> {
        let number = self.take().map(f64::from_le_bytes).filter(|number| number.is_finite())?;
        let mut buffer = zmij::Buffer::new();
        let text = buffer.format_finite(number);
        self.out.extend(text.strip_suffix(".0").unwrap_or(text).bytes().filter(|byte| *byte != b'+'));
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(wkb: &[u8]) -> Option<String> {
        let mut out = Vec::new();
        push(&mut out, &[&[0xe6, 0x10, 0, 0], wkb].concat()).ok()?;
        String::from_utf8(out).ok()
    }

    fn point(x: f64, y: f64) -> Vec<u8> {
        [&[1, 1, 0, 0, 0][..], &x.to_le_bytes(), &y.to_le_bytes()].concat()
    }

    #[test]
    fn each_member_has_its_own_byte_order() {
        let big_endian = [&[0, 0, 0, 0, 1][..], &1e300_f64.to_be_bytes(), &(-0.5_f64).to_be_bytes()].concat();
        let both = [&[1, 4, 0, 0, 0, 2, 0, 0, 0][..], &big_endian, &point(3.0, 1e-7)].concat();
        assert_eq!(text(&both).unwrap(), "MULTIPOINT((1e300 -0.5),(3 1e-7))");

        for length in 0..both.len() {
            assert_eq!(text(&both[..length]), None, "{length}");
        }
    }

    #[test]
    fn malformed_values_are_errors() {
        let collection_of_one = [1, 7, 0, 0, 0, 1, 0, 0, 0];
        for wkb in [
            point(f64::NAN, 0.0),
            [point(1.0, 2.0), vec![0]].concat(),
            [collection_of_one.repeat(1000), point(1.0, 2.0)].concat(),
            [&[1, 5, 0, 0, 0, 1, 0, 0, 0][..], &point(1.0, 2.0)].concat(),
            vec![1, 2, 0, 0, 0, 255, 255, 255, 255],
            vec![1, 8, 0, 0, 0],
        ] {
            assert_eq!(text(&wkb), None, "{wkb:?}");
        }
    }
}
