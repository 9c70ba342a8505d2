//! Runs the three comparison steps, and defines the order of the queries to the source and to Doris.

use millstream_doris_sink::internal::verify::{RowHash, RowText, SinkKey, SinkRange};

use super::ranges::subtract;
use super::rows::RowLedger;
use super::sums::SumLedger;
use super::{Difference, Ledger, LoadNo, Rule, Sides, Tally, Window};

/// If the source and Doris sort keys alike, the checksums of this many cells are compared before any row hashes.
const BATCH: usize = 128;

/// Compares every key in `cells`, which must be sorted.
///
/// # Errors
/// Returns any error from `sides`. Ranges that were finished before the error stay finished.
pub async fn compare<S: Sides>(sides: &mut S, cells: &[SinkRange]) -> Result<(), S::Error> {
    for cells in cells.chunks(if sides.terms().ordered { BATCH } else { usize::MAX }) {
        let mut suspects = compare_sums(sides, cells).await?;
        while !suspects.is_empty() {
            for page in compare_hashes(sides, &suspects).await? {
                subtract(&mut suspects, &page);
            }
        }
    }
    Ok(())
}

/// Waits until `load` is visible. Returns the last visible load.
async fn wait_for<S: Sides>(sides: &mut S, ledger: &mut impl Ledger, load: LoadNo) -> Result<LoadNo, S::Error> {
    loop {
        let visible = sides.visible().await?;
        if visible >= load || !sides.holds(Rule::WaitForLoad) {
            return Ok(visible);
        }
        sides.idle().await;
        sides.follow(ledger).await?;
    }
}

/// Returns the loads that may have been the last visible one during the Doris query that has just finished. `first` was
/// visible before the query started.
async fn window<S: Sides>(sides: &mut S, ledger: &mut impl Ledger, first: LoadNo) -> Result<Window, S::Error> {
    let last = if sides.holds(Rule::CutAfterAnswer) { sides.follow(ledger).await?.cut } else { first };
    let first = if sides.holds(Rule::VisibleBeforeSelect) { first } else { sides.visible().await?.min(last) };
    Ok(first..=last)
}

/// The source ranges to scan for `ranges`: the whole table, unless the source and Doris sort keys alike.
fn scans(ordered: bool, ranges: &[SinkRange]) -> Vec<SinkRange> {
    if ordered { ranges.to_vec() } else { vec![SinkRange::default()] }
}

/// Marks the cells with equal checksums as finished, and returns the others.
async fn compare_sums<S: Sides>(sides: &mut S, cells: &[SinkRange]) -> Result<Vec<SinkRange>, S::Error> {
    let mut ledger = SumLedger::new(cells);
    let mut suspects = Vec::new();
    let scans = scans(sides.terms().ordered, cells);
    for (scanned, range) in (1..).zip(&scans) {
        let is_last = scanned == scans.len();
        let complete = read_sums(sides, &mut ledger, range).await?;
        ledger.complete(if is_last { cells.len() } else { scanned }, complete);
        while let Some((cell, load)) = ledger.due() {
            if !is_last && sides.visible().await? < load {
                break;
            }
            let first = wait_for(sides, &mut ledger, load).await?;
            let found = sides.sums(cell).await?;
            let window = window(sides, &mut ledger, first).await?;
            if let Some(tally) = ledger.take(found, window) {
                sides.settle(core::slice::from_ref(cell), tally);
            } else {
                suspects.push(cell.clone());
            }
        }
    }
    Ok(suspects)
}

/// Reads a source range into the ledger. Returns the first load for which its checksums are known.
async fn read_sums<S: Sides>(sides: &mut S, ledger: &mut SumLedger<'_>, range: &SinkRange) -> Result<LoadNo, S::Error> {
    sides.begin_scan(range, false);
    loop {
        let chunk = sides.scan().await?;
        let last = chunk.last;
        ledger.read(chunk);
        let mark = sides.follow(ledger).await?;
        ledger.enter();
        if last {
            return Ok(mark.complete);
        }
    }
}

/// Reads as many row hashes as fit in memory. Also returns the first load for which they are known.
async fn read_hashes<S: Sides>(sides: &mut S, ranges: &[SinkRange]) -> Result<(RowLedger<RowHash>, LoadNo), S::Error> {
    let mut ledger = RowLedger::new(ranges, &[]);
    let mut complete = 0;
    let ordered = sides.terms().ordered;
    'scans: for range in scans(ordered, ranges) {
        sides.begin_scan(&range, true);
        loop {
            let chunk = sides.scan().await?;
            ledger.read(chunk.rows);
            complete = sides.follow(&mut ledger).await?.complete;
            ledger.shrink(sides.terms().most_hashes);
            let end = ledger.ranges().last().and_then(|range| range.hi.as_ref());
            if ordered && end.is_some_and(|end| chunk.reach.has(&end.0)) {
                break 'scans;
            }
            if chunk.last {
                break;
            }
        }
    }
    ledger.complete();
    Ok((ledger, complete))
}

/// The result of comparing the rows of one Doris query.
struct Page {
    range: SinkRange,
    tally: Tally,
    suspects: Vec<SinkKey>,
}

/// Compares the first rows that Doris has in a range.
async fn compare_page<S: Sides>(
    sides: &mut S,
    (ledger, complete): &mut (RowLedger<RowHash>, LoadNo),
    mut range: SinkRange,
) -> Result<Page, S::Error> {
    let limit = sides.terms().most_hashes;
    let first = wait_for(sides, ledger, *complete).await?;
    let mut stored = sides.hashes(&range, limit).await?;
    let window = window(sides, ledger, first).await?;
    let is_cut = stored.len() >= limit;
    stored.retain(|row| range.contains(&row.key));
    stored.sort_by(|a, b| a.key.cmp(&b.key));
    if is_cut && let Some(last) = stored.last() {
        // The query's row limit may have cut off duplicates of the last key, so leave that key for the next page unless
        // it is the only one.
        let before = stored.partition_point(|row| row.key < last.key);
        stored.truncate(if before > 0 { before } else { limit });
        range.hi = stored.last().map(|row| row.key.clone());
    }
    let terms = sides.terms();
    let (tally, suspects) = ledger.judge(&range, &stored, &window, terms.kept_up_to);
    Ok(Page { range, tally, suspects })
}

/// Compares row hashes from the start of `ranges`, for as many keys as fit in memory. Returns the finished ranges.
async fn compare_hashes<S: Sides>(sides: &mut S, ranges: &[SinkRange]) -> Result<Vec<SinkRange>, S::Error> {
    let mut read = read_hashes(sides, ranges).await?;
    let mut left = read.0.ranges().to_vec();
    let mut settled = Vec::new();
    let mut tally = Tally::default();
    let mut suspects = Vec::new();
    while let Some(range) = left.first().filter(|_| suspects.len() < sides.terms().most_hashes) {
        let page = compare_page(sides, &mut read, range.clone()).await?;
        subtract(&mut left, &page.range);
        settled.push(page.range);
        tally.add(page.tally);
        suspects.extend(page.suspects);
    }
    drop(read);
    sides.prepare_lookups(&suspects).await?;
    let mut recounted = settled.clone();
    for keys in suspects.chunks(sides.terms().most_rows) {
        let (cleared, differences) = if sides.holds(Rule::OnlyValuesReport) {
            sides.decide(keys).await?
        } else {
            let unconfirmed = |key: &SinkKey| Difference { key: key.clone(), source: None, stored: Vec::new() };
            (Tally::default(), keys.iter().map(unconfirmed).collect())
        };
        tally.add(cleared);
        recounted.retain(|range| !differences.iter().any(|difference| range.contains(&difference.key)));
        sides.report(differences)?;
    }
    sides.settle(&settled, Tally { recounted: u64::try_from(recounted.len()).unwrap_or(u64::MAX), ..tally });
    Ok(settled)
}

/// Compares the row values of one or more keys. Returns the counts of the keys that do not differ, and the differences.
///
/// # Errors
/// Returns any error from `sides`.
pub async fn confirm<S: Sides>(sides: &mut S, keys: &[SinkKey]) -> Result<(Tally, Vec<Difference>), S::Error> {
    let mut ledger = RowLedger::<RowText>::new(&[], keys);
    ledger.read(sides.look_up(keys).await?);
    let complete = sides.follow(&mut ledger).await?.complete;
    ledger.complete();
    let first = wait_for(sides, &mut ledger, complete).await?;
    let mut stored = sides.rows(keys).await?;
    let mut window = window(sides, &mut ledger, first).await?;
    if !sides.holds(Rule::WholeWindow) {
        window = *window.end()..=*window.end();
    }
    stored.retain(|row| ledger.wants(&row.key, None));
    stored.sort_by(|a, b| a.key.cmp(&b.key));
    let terms = sides.terms();
    let (tally, differing) = ledger.judge(&SinkRange::default(), &stored, &window, terms.kept_up_to);
    let difference = |key: SinkKey| Difference {
        source: ledger.row_at(&key, first),
        stored: stored.extract_if(.., |row| row.key == key).collect(),
        key,
    };
    Ok((tally, differing.into_iter().map(difference).collect()))
}
