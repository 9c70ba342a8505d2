use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use super::file_name;
use crate::header::EventHeader;

/// A heartbeat (27 or 41) with the sender's current binlog position. Heartbeats occur only in streams, never in files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Heartbeat<'a> {
    /// The sender's current binlog file.
    pub file: &'a str,
    /// The sender's offset in that file. Contains only the low 32 bits unless `is_whole` is true.
    pub position: u64,
    /// Whether `position` has all 64 bits.
    pub is_whole: bool,
}

impl<'a> Heartbeat<'a> {
    /// The body is the file name, and the header has the position. Past 4 GiB, MariaDB writes 0 in the header and puts
    /// the position before the name.
    pub(crate) fn parse_v1(header: &EventHeader, mariadb: bool, mut r: Reader<'a>) -> Result<Self, ParseError> {
        let is_whole = mariadb && header.log_pos == 0;
        let position = if is_whole { r.u64_le("heartbeat position")? } else { u64::from(header.log_pos) };
        Ok(Self { file: file_name(&mut r, "heartbeat file")?, position, is_whole })
    }

    /// Parses `(u8 type, lenenc length, value)` fields until type 0. Type 1 is the file name, and type 2 is the
    /// position as a length-encoded integer.
    pub(crate) fn parse_v2(mut r: Reader<'a>) -> Result<Self, ParseError> {
        let mut file = None;
        let mut position = None;
        while !r.is_empty() {
            let ty = r.u8("heartbeat field type")?;
            if ty == 0 {
                break;
            }
            let n = r.lenenc_len("heartbeat field length")?;
            let mut value = r.sub(n, "heartbeat field")?;
            match ty {
                1 => file = Some(file_name(&mut value, "heartbeat file")?),
                2 => position = Some(value.lenenc("heartbeat position")?),
                _ => {}
            }
        }

        match (file, position) {
            (Some(file), Some(position)) => Ok(Self { file, position, is_whole: true }),
            _ => Err(r.error("heartbeat field", ParseErrorKind::BadLength)),
        }
    }
}
