//! Compares the mirror of a table without a key with its source, by one row count and hash sum.
//!
//! The scan of the source sees the changes up to some transaction between its watermarks. Doris shows those up to some
//! load. The mirror is equal if any such pair explains the two sums, so neither side needs a lock.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::verify::{RowText, SinkRange, Sums};

use crate::verify::files::fingerprint;
use crate::verify::link::Halt;
use crate::verify::proof::{LoadNo, Mark};
use crate::verify::report::{Finding, Kind, count};
use crate::verify::upsert::live::Live;
use crate::verify::watch::HighWatermark;

/// How often a table that changes is read before the comparison gives up.
const READS: usize = 4;
/// Where chunks need locks, a scan without them can miss a transaction that is logged but not yet visible. The read that
/// confirms a difference starts this much later.
const COMMIT_TIME: Duration = Duration::from_secs(2);

/// What the stream has changed since a scan began.
#[derive(Default)]
struct Changes {
    by_load: BTreeMap<LoadNo, Sums>,
    total: Sums,
    /// The totals that the scan may have seen.
    maybe_seen: HashSet<Sums>,
    is_past_scan: bool,
    is_any: bool,
    /// Whether the hashes are those of normalized rows. Doris cannot compute them, and has to send its rows.
    is_normalized: bool,
}

impl Changes {
    fn add(&mut self, load: LoadNo, sums: Sums) {
        let of_load = self.by_load.entry(load).or_default();
        *of_load = of_load.plus(sums);
        self.total = self.total.plus(sums);
        self.is_any = true;
        if !self.is_past_scan {
            self.maybe_seen.insert(self.total);
        }
    }

    fn up_to(&self, load: LoadNo) -> Sums {
        self.by_load.range(..=load).fold(Sums::default(), |all, (_, sums)| all.plus(*sums))
    }
}

/// The result of reading both sides once.
struct Reading {
    /// What Doris has in addition to the source, for each possible pair of a transaction and a load.
    surpluses: HashSet<Sums>,
    found: Sums,
    /// Whether the table did not change, so that there is only one such pair.
    was_quiet: bool,
}

impl Live<'_> {
    /// Compares a mirror, and records the result. Returns whether it is equal.
    pub(crate) async fn compare_mirror(&mut self) -> Result<bool, Halt> {
        let is_round = self.context.link.lane.is_round();
        if self.kept_up_to.is_some() {
            let why = "it has no key, so the rows that it keeps of dropped partitions cannot be told from a difference";
            if is_round {
                return Err(Halt::Final(why.to_owned()));
            }
            self.context.progress.with(|outcome, _| outcome.skipped = Some(why.to_owned()));
            return Ok(true);
        }

        let may_miss_commits = self.context.link.setup.fence.dialect.locks();
        let mut is_normalized = false;
        let mut earlier = HashSet::new();
        let mut reads = 0..READS;
        while reads.next().is_some() {
            if !is_round {
                self.wait_for_rounds().await?;
            }
            let calm = self.calm().await;
            let Reading { surpluses, found, was_quiet } = self.read_both(is_normalized).await?;
            if surpluses.contains(&Sums::default()) {
                self.record_mirror(found, None);
                return Ok(true);
            }

            // The BEs may have different versions, and Doris may have JSON text from two versions of the source.
            if !is_normalized && self.rows.layout.has_several_spellings() {
                is_normalized = true;
                reads = 0..READS;
                continue;
            }

            if !is_round && (calm.is_none() || self.calm().await != calm) {
                continue;
            }

            // A real difference stays the same while the table changes. One that a race has caused does not.
            let is_certain = is_round || was_quiet && !may_miss_commits;
            if let Some(surplus) = surpluses.iter().find(|surplus| is_certain || earlier.contains(*surplus)) {
                self.record_mirror(found, Some(found.minus(*surplus)));
                return Ok(false);
            }

            earlier = surpluses;
            if may_miss_commits {
                tokio::time::sleep(COMMIT_TIME).await;
            }
        }
        Err(Halt::Final("it has no key, and changed too often through foreign key cascades to be compared".to_owned()))
    }

    fn sums_of(&self, text: &RowText, is_normalized: bool) -> Sums {
        Sums::of(if is_normalized { self.rows.layout.normalized(text).hash() } else { text.hash() })
    }

    async fn read_both(&mut self, is_normalized: bool) -> Result<Reading, Halt> {
        self.mark().await?;
        let mut changes = Changes { maybe_seen: [Sums::default()].into(), is_normalized, ..Changes::default() };
        let scanned = self.scan_sums(&mut changes).await?;
        while !self.context.link.lane.is_round() && self.awaits_rounds_before(scanned.1).await {
            self.watch.idle().await;
            self.follow_sums(&mut changes, None).await?;
        }

        let complete = self.follow_sums(&mut changes, None).await?.complete;
        let mut first = self.watch.visible().await?;
        while first < complete {
            self.watch.idle().await;
            self.follow_sums(&mut changes, None).await?;
            first = self.watch.visible().await?;
        }
        let found = if is_normalized {
            self.context.doris.normalized_sums(&self.rows.layout).await?
        } else {
            self.context.doris.sums(&self.rows.layout, &SinkRange::default()).await?
        };
        let last = self.follow_sums(&mut changes, None).await?.cut;
        if core::mem::take(&mut self.watch.was_lost) {
            return Err(Halt::Away("the connection to the source was lost".to_owned()));
        }

        let mut surpluses = HashSet::new();
        for load in first..=last.max(first) {
            let surplus = found.minus(scanned.0).minus(changes.up_to(load));
            surpluses.extend(changes.maybe_seen.iter().map(|seen| surplus.plus(*seen)));
        }
        Ok(Reading { surpluses, found, was_quiet: !changes.is_any })
    }

    /// Scans the source. Returns its sums, and the time of the cascades' clock when the stream had passed the scan.
    async fn scan_sums(&mut self, changes: &mut Changes) -> Result<(Sums, u64), Halt> {
        let most = self.context.at_once(self.context.link.setup.config.snapshot.chunk_rows);
        let mut pieces =
            self.context.source.full_scan(Arc::clone(&self.rows.table), most, self.watch.processed.clone());
        let mut sums = Sums::default();
        let mut passed_at = 0;
        self.context.progress.with(|outcome, cursor| (outcome.bad_values, cursor.read) = (0, 0));

        loop {
            let piece =
                pieces.recv().await.ok_or_else(|| Halt::Away("the full table scan ended unexpectedly".to_owned()));
            let (read, end) = piece??;

            self.rows.layout.take_bad_values();
            for row in self.rows.selected(&read, |_, text| text.clone()) {
                sums = sums.plus(self.sums_of(&row.value, changes.is_normalized));
            }
            let bad_values = self.rows.layout.take_bad_values();
            self.context.progress.with(|outcome, cursor| {
                outcome.bad_values = outcome.bad_values.saturating_add(bad_values);
                outcome.cells = outcome.cells.saturating_add(1);
                cursor.read = sums.rows();
                cursor.expected = cursor.expected.max(sums.rows());
            });

            // The scan's read view existed before its first rows.
            if changes.is_past_scan {
                self.follow_sums(changes, None).await?;
            } else {
                let hw = self.context.source.high_watermark().await?;
                self.follow_sums(changes, Some(hw)).await?;
                changes.is_past_scan = true;
                passed_at = self.context.link.call(|stream, _| Ok(Some(stream.dispatcher.cascades().now()))).await;
            }
            self.watch.visible().await.ok();

            self.context.throttle(count(read.len())).await;
            if end.is_some() {
                return Ok((sums, passed_at));
            }
        }
    }

    async fn awaits_rounds_before(&self, time: u64) -> bool {
        let subject = Arc::clone(&self.subject);
        let lane = self.context.link.lane;
        let call = self.context.link.call(move |stream, loads| {
            let cascades = stream.dispatcher.cascades();
            let oldest = cascades.oldest(Some(&cascades.name(&subject.table.schema)));
            let waits = oldest.is_some_and(|oldest| oldest <= time);
            loads.hurry_rounds(lane, waits);
            Ok(Some(waits))
        });
        call.await
    }

    /// Adds the tapped changes up to a transaction boundary at or after `hw`.
    async fn follow_sums(&mut self, changes: &mut Changes, hw: Option<HighWatermark>) -> Result<Mark, Halt> {
        loop {
            let (tapped, mark) = self.watch.next(hw.clone()).await?;
            for (load, images) in tapped.changes() {
                let [before, after] = images.map(|row| {
                    let text = row.and_then(|row| self.rows.text(row));
                    text.map(|text| self.sums_of(&text, changes.is_normalized)).unwrap_or_default()
                });
                changes.add(load, after.minus(before));
            }

            if changes.maybe_seen.len().saturating_mul(size_of::<Sums>()) > self.context.link.room() / 4 {
                return Err(Halt::Away(
                    "the table changes too fast to verify; increase `memory` in the configuration".to_owned(),
                ));
            }
            if let Some(mark) = mark {
                return Ok(mark);
            }
        }
    }

    /// `expected` is what Doris should have, if it has something else.
    fn record_mirror(&self, found: Sums, expected: Option<Sums>) {
        let at = self.watch.point();
        let finding = expected.map(|expected| Finding {
            bytes: fingerprint(&found.minus(expected)).to_be_bytes().to_vec(),
            condition: String::new(),
            key: Vec::new(),
            kind: match found.rows().cmp(&expected.rows()) {
                core::cmp::Ordering::Less => Kind::Missing,
                core::cmp::Ordering::Equal => Kind::Changed,
                core::cmp::Ordering::Greater => Kind::Extra,
            },
            rows_expected: expected.rows(),
            rows_found: found.rows(),
            values: Vec::new(),
            sequence: None,
            foreign: false,
            position: at.position.clone(),
            repaired: false,
        });

        let left_out = self.rows.layout.left_out();
        self.context.progress.with(|outcome, _| {
            outcome.tally.equal = if finding.is_none() { found.rows() } else { 0 };
            outcome.findings = Vec::from_iter(finding);
            outcome.columns_left_out = left_out.iter().map(|it| (it.column.clone(), it.reason.clone())).collect();
            outcome.is_inconclusive = !left_out.is_empty();
            outcome.to = Some(at);
        });
    }
}
