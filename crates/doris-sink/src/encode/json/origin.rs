//! Encodes the metadata columns of a history, and caches those that all rows of an event share.

use millstream_binlog::internal::{push_signed, push_unsigned};

use super::{RowPlan, Scratch};
use crate::encode::auto::put_placeholders;
use crate::encode::temporal::push_valid_datetime;
use crate::encode::value::{push_null, push_text};
use crate::encode::{Fault, Op, RowMeta, Zone, csv, push_json_string};
use crate::table::Meta;

/// Whether all rows of an event have the same value in this metadata column.
pub(super) const fn is_origin(meta: Meta) -> bool {
    matches!(meta, Meta::Gtid | Meta::File | Meta::Pos | Meta::Ts)
}

/// Caches the encoded binlog metadata that all rows of an event share.
#[derive(Debug, Default)]
pub(super) struct Origin {
    text: Vec<u8>,
    placeholders: bool,
    gtid: Option<String>,
    file: String,
    pos: u64,
    ts_micros: Option<u64>,
}

impl Origin {
    /// Returns the encoded fields for `meta`, each with its leading separator.
    pub(super) fn of(
        &mut self,
        plan: &RowPlan,
        meta: &RowMeta<'_>,
        scratch: &mut Scratch,
    ) -> Result<&[u8], (usize, Fault)> {
        let same = self.pos == meta.pos
            && self.ts_micros == meta.ts_micros
            && self.gtid.as_deref() == meta.gtid
            && self.file == meta.file;
        if !same || self.text.is_empty() {
            self.text.clear();
            self.placeholders = false;
            self.text.extend_from_slice(&plan.shard_field);
            for (which, label) in &plan.origin_labels {
                if plan.csv {
                    self.text.push(csv::COLUMN);
                    let at = self.text.len();
                    if write_meta_csv(&mut self.text, *which, meta, &plan.rules.zone).is_err() {
                        put_placeholders(self.text.get_mut(at..).unwrap_or_default());
                        self.placeholders = true;
                    }
                } else {
                    label.push(&mut self.text);
                    write_meta(&mut self.text, *which, meta, &plan.rules.zone);
                }
            }
            meta.file.clone_into(&mut self.file);
            match (&mut self.gtid, meta.gtid) {
                (Some(last), Some(gtid)) => gtid.clone_into(last),
                (last, gtid) => *last = gtid.map(str::to_owned),
            }
            self.pos = meta.pos;
            self.ts_micros = meta.ts_micros;
        }
        if self.placeholders {
            scratch.need_placeholders(Fault::NotCsv).map_err(|fault| (0, fault))?;
        }
        Ok(&self.text)
    }
}

/// Appends the commit time. If it is unknown, writes nothing and returns `false`.
fn push_commit_time(out: &mut Vec<u8>, meta: &RowMeta<'_>, zone: &Zone) -> bool {
    meta.ts_micros.is_some_and(|micros| {
        let local = zone.at((micros / 1_000_000).cast_signed(), u32::try_from(micros % 1_000_000).unwrap_or_default());
        local.is_some_and(|local| push_valid_datetime(out, &local, 6))
    })
}

/// Appends one of the [`Origin`] fields as CSV.
pub(in crate::encode) fn write_meta_csv(
    out: &mut Vec<u8>,
    which: Meta,
    meta: &RowMeta<'_>,
    zone: &Zone,
) -> Result<(), Fault> {
    match (which, meta.gtid) {
        (Meta::File, _) => return push_text::<true>(out, meta.file.as_bytes()),
        (Meta::Gtid, Some(gtid)) => return push_text::<true>(out, gtid.as_bytes()),
        (Meta::Ts, _) if push_commit_time(out, meta, zone) => {}
        (Meta::Gtid | Meta::Ts, _) => push_null::<true>(out),
        _ => write_meta(out, which, meta, zone),
    }
    Ok(())
}

pub(super) fn write_meta(out: &mut Vec<u8>, which: Meta, meta: &RowMeta<'_>, zone: &Zone) {
    match which {
        Meta::Seq => push_signed(out, meta.seq),
        Meta::Op => push_json_string(out, meta.op.letter().encode_utf8(&mut [0; 4])),
        Meta::Delete => out.push(if meta.op == Op::Delete { b'1' } else { b'0' }),
        Meta::Gtid => match meta.gtid {
            Some(gtid) => push_json_string(out, gtid),
            None => out.extend_from_slice(b"null"),
        },
        Meta::File => push_json_string(out, meta.file),
        Meta::Pos => push_unsigned(out, meta.pos),
        Meta::Row => push_unsigned(out, meta.row.into()),
        Meta::Ts => {
            let start = out.len();
            out.push(b'"');
            if push_commit_time(out, meta, zone) {
                out.push(b'"');
            } else {
                out.truncate(start);
                out.extend_from_slice(b"null");
            }
        }
    }
}
