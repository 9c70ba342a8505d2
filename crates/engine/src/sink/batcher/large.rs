//! Large rows. The line of a huge one may be several times its size, so it goes to a file a piece at a time.

use millstream_binlog::ColumnValue;
use millstream_doris_sink::encode::PiecedRow;
use millstream_doris_sink::{Extent, Op, RowMeta};

use super::{Batcher, Cut, place};
use crate::delivery::TableMode;
use crate::error::RunError;
use crate::reason::StopReason;
use crate::sink::projection::shown;
use crate::sink::spill::lost;
use crate::sink::target::{Target, Writer};

/// Rows of so many bytes get their room in the batch at once.
const LARGE_ROW: usize = 256 << 10;

/// And from so many on they are written to a file instead.
const HUGE_ROW: usize = 4 << 20;

type Values<'a> = [(usize, ColumnValue<'a>)];

impl Batcher {
    /// As [`emit`](Self::emit), of a change whose images have so many `bytes`. Unless it is a row of a snapshot, a load must be
    /// sealed right behind it if the target [is full](Self::is_full) then.
    #[inline]
    pub(crate) fn emit_sized<'a, R>(
        &mut self,
        target: usize,
        meta: &RowMeta<'_>,
        bytes: usize,
        before: impl Fn() -> Option<R>,
        after: impl Fn() -> Option<R>,
    ) -> Result<(), RunError>
    where
        R: Iterator<Item = (usize, ColumnValue<'a>)> + Clone,
    {
        if bytes >= HUGE_ROW {
            let images = [before(), after()].map(|image| image.map(Iterator::collect::<Vec<_>>));
            if self.emit_huge(target, meta, images.each_ref().map(Option::as_deref))? {
                return Ok(());
            }
        }
        if bytes >= LARGE_ROW {
            self.make_room(target, bytes);
        }
        self.emit(target, meta, before, after)
    }

    fn make_room(&mut self, target: usize, bytes: usize) {
        if let Some(Target { writer: Writer::Doris { encoder, batch, .. }, out: false, .. }) =
            self.targets.get_mut(target)
        {
            let held = batch.memory();
            batch.make_room(encoder, bytes);
            self.batches = self.batches.saturating_sub(held).saturating_add(batch.memory());
        }
    }

    /// `false`: the row must go the way of all others.
    #[cold]
    fn emit_huge<'a>(
        &mut self,
        target: usize,
        meta: &RowMeta<'_>,
        [before, after]: [Option<&Values<'a>>; 2],
    ) -> Result<bool, RunError> {
        self.join_encoders()?;
        let Some(t) = self.targets.get(target).filter(|t| !t.out) else { return Ok(true) };
        self.emitted = true;
        let shown = |image: &Values<'a>| shown(&t.shown, image.iter().copied()).collect::<Vec<_>>();
        if let Writer::Jsonl { encoder } = &t.writer {
            let [before, after] = [before, after].map(|image| Some(shown(image?).into_iter()));
            let written = self.overflow.write_pieces(|write| encoder.encode_in_pieces(before, after, meta, write));
            let refused = |e| StopReason::ValueRefused.stopped(self.refusal(&e, &place(meta)));
            let (line, ()) = written.map_err(lost)?.map_err(refused)?;
            self.push_pieces([line.into()]);
            return Ok(true);
        }
        let Some(row) = (if meta.op == Op::Delete { before.or(after) } else { after }).map(shown) else {
            return Ok(true);
        };
        if row.len() == t.shown.schema.columns.len() && self.takes_lines(target) {
            self.put_behind(target, meta, &row).map(|()| true)
        } else if meta.op != Op::Read {
            self.put_apart(target, meta, &row)
        } else {
            Ok(false)
        }
    }

    /// Writes a whole row behind what waits of its target.
    fn put_behind(&mut self, target: usize, meta: &RowMeta<'_>, row: &Values<'_>) -> Result<(), RunError> {
        self.put_away(target)?;
        let Some(Target { writer: Writer::Doris { encoder, .. }, away, created, .. }) = self.targets.get_mut(target)
        else {
            return Ok(());
        };
        *created |= matches!(meta.op, Op::Create | Op::Read);
        match self.overflow.write_pieces(|write| encoder.encode_in_pieces(row, meta, write)).map_err(lost)? {
            Ok((line, told)) => self.overflow.put_pieces(line, told, meta.seq, away).map_err(lost),
            Err(e) => self.refused_row(target, &e, &place(meta)),
        }
    }

    /// Where rows come in part, they go onto those of the batch, which therefore stays in memory. A row that fills a load, and has
    /// nothing to do with any of these, is a load of its own beside theirs. `false`: this is no such row; or it is refused, for
    /// which the batch has the words.
    fn put_apart(&mut self, target: usize, meta: &RowMeta<'_>, row: &Values<'_>) -> Result<bool, RunError> {
        let limit = self.load_limit(target);
        let may = |t: &&mut Target| t.mode == TableMode::Upsert && t.staging.is_none() && t.away.is_empty() && !t.below;
        let Some(t) = self.targets.get_mut(target).filter(may) else { return Ok(false) };
        let Writer::Doris { encoder, batch, .. } = &mut t.writer else { return Ok(false) };
        let written = self.overflow.write_pieces(|write| encoder.encode_in_pieces(row, meta, write)).map_err(lost)?;
        let Ok((line, PiecedRow { key, to_json, extent, .. })) = written else { return Ok(false) };
        let columns = if let Extent::Some(columns) = extent { Some(columns) } else { None };
        let huge = line.len();
        if huge.saturating_add(batch.bytes()) < limit || batch.has_key(&key) || columns.is_some() && t.created {
            return Ok(false);
        }
        let body = self.overflow.as_sent(line.into(), to_json.as_ref()).map_err(lost)?;
        t.created |= meta.op == Op::Create;
        t.patched |= columns.is_some();
        self.close_soon |= t.patched;
        self.apart = Some((target, Cut { body, rows: 1, seq: (meta.seq, meta.seq), columns, huge }));
        Ok(true)
    }
}
