//! Tests of individual merge rules. The model test in `tests/` covers their combinations.

use millstream_binlog::{Gtid, GtidSet};

use crate::delivery::PartialTxn;
use crate::merge::*;

const T: GroupId = GroupId(1);

pub(crate) fn gtid(n: u64) -> TxnId {
    format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:{n}").parse::<Gtid>().unwrap().into()
}

fn set(numbers: impl IntoIterator<Item = u64>) -> SourceOffset {
    let gtid = |n| format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:{n}").parse::<Gtid>().unwrap();
    numbers.into_iter().map(gtid).collect::<GtidSet>().into()
}

pub(crate) fn at(offset: u64) -> Position {
    Position::new("b.000001", offset)
}

pub(crate) fn merge() -> Merge<u32> {
    let mut merge = Merge::new(set([1]), None, Rules::default());
    merge.add_table(T, &[], false, None);
    merge.advance(at(4));
    merge
}

/// A transaction at offset `10 * n` that changes keys: `None` deletes.
fn transaction(merge: &mut Merge<u32>, n: u64, changes: &[(u8, Option<u32>)]) -> Vec<Verdict> {
    merge.begin(gtid(n));
    let verdicts = changes.iter().zip(0..).map(|((key, row), ordinal)| change(merge, ordinal, *key, *row)).collect();
    merge.commit(at(n.saturating_mul(10)));
    verdicts
}

fn change(merge: &mut Merge<u32>, ordinal: u32, key: u8, row: Option<u32>) -> Verdict {
    let kind = if row.is_some() { ChangeKind::Put } else { ChangeKind::Delete };
    merge.change(T, &[key], ordinal, kind, || (row.unwrap(), 8))
}

fn open_all(merge: &mut Merge<u32>) -> Opening {
    merge.open(T, KeyRange::default()).unwrap()
}

fn key(k: u8) -> Key {
    Key::from([k])
}

#[test]
fn chunk_is_emitted_at_its_high_watermark_with_held_changes() {
    let mut m = merge();
    assert_eq!(transaction(&mut m, 2, &[(1, Some(1))]), [Verdict::Drop(DropRule::Unread)]);
    let chunk = open_all(&mut m);
    assert_eq!(chunk.covers, set([1, 2]));
    assert!(!m.fence(chunk.chunk, set([1])), "LW does not cover D");
    assert!(m.fence(chunk.chunk, set([1, 2, 3])));
    assert_eq!(transaction(&mut m, 3, &[(1, Some(2))]), [Verdict::Drop(DropRule::InLowWatermark)]);
    assert!(m.read(chunk.chunk, vec![(key(1), 2), (key(2), 5)], Covered::ToEnd, at(50)));
    let held = [Verdict::Drop(DropRule::Held); 2];
    assert_eq!(transaction(&mut m, 4, &[(2, None), (3, Some(9))]), held);
    assert_eq!(m.entry_due(), None, "HW is not reached");
    assert!(m.durable_ranges(T).is_empty());
    transaction(&mut m, 5, &[]);
    let entry = m.entry().unwrap();
    assert_eq!(entry.rows, [(key(1), 2), (key(3), 9)]);
    assert!(m.is_live(T) && m.entry().is_none());
    assert_eq!(transaction(&mut m, 6, &[(1, None)]), [Verdict::Emit]);
}

#[test]
fn a_change_in_lw_forgets_older_held_ones_of_its_key() {
    let mut m = merge();
    let chunk = open_all(&mut m).chunk;
    assert!(m.fence(chunk, set([1, 3])));
    transaction(&mut m, 2, &[(1, Some(10)), (2, Some(10))]);
    transaction(&mut m, 3, &[(1, Some(14))]);
    assert!(m.read(chunk, vec![(key(1), 14)], Covered::ToEnd, at(30)));
    assert_eq!(m.entry().unwrap().rows, [(key(1), 14), (key(2), 10)]);
}

#[test]
fn a_transaction_that_is_cut_off_stays_open() {
    let mut m = merge();
    m.begin(gtid(2));
    assert_eq!(change(&mut m, 0, 1, Some(1)), Verdict::Drop(DropRule::Unread));
    // The connection is lost here. The LW of a chunk opened now would not have to include transaction 2, so the dropped
    // change could be lost.
    assert!(!m.may_open(T) && m.open(T, KeyRange::default()).is_none());
    m.begin(gtid(2));
    m.commit(at(20));
    assert_eq!(open_all(&mut m).covers, set([1, 2]));
}

#[test]
fn a_table_that_is_read_again_gets_no_delivered_change_twice() {
    let mut m = Merge::new(set([1]), None, Rules::default());
    m.add_table(T, &[], true, Some(TargetOffset::boundary(set([1, 2]))));
    assert_eq!(transaction(&mut m, 2, &[(7, Some(1))]), [Verdict::Drop(DropRule::AlreadyDelivered)]);
    assert_eq!(transaction(&mut m, 3, &[(7, None)]), [Verdict::Emit]);
}

#[test]
fn table_ahead_of_the_stream_drops_delivered_changes_and_opens_no_chunk() {
    let ahead = TargetOffset { passed: set([1, 2]), partial: Some(PartialTxn { txn: gtid(3), rows: 1 }) };
    let mut m = Merge::new(set([1]), None, Rules::default());
    m.add_table(T, &[KeyRange { lo: None, hi: Some(key(5)) }], false, Some(ahead.clone()));
    m.advance(at(4));
    assert!(!m.may_open(T));
    assert_eq!(m.checkpoint(T).ahead.as_ref(), Some(&ahead));
    let dropped = Verdict::Drop(DropRule::AlreadyDelivered);
    assert_eq!(transaction(&mut m, 2, &[(1, Some(1)), (7, Some(1))]), [dropped, Verdict::Drop(DropRule::Unread)]);
    assert_eq!(transaction(&mut m, 3, &[(1, Some(2)), (2, Some(3))]), [dropped, Verdict::Emit]);
    assert!(m.may_open(T) && m.checkpoint(T).ahead.is_none());
}

#[test]
fn a_table_counts_as_started_only_for_transactions_that_it_has_not_fully_received() {
    let ahead = TargetOffset { passed: set([1, 2]), partial: Some(PartialTxn { txn: gtid(3), rows: 1 }) };
    let mut m: Merge<u32> = Merge::new(set([1]), None, Rules::default());
    m.add_table(T, &[KeyRange::default()], false, Some(ahead));
    // After a failover, transaction 4 comes first.
    for (n, end, started) in [(4, 10, Some(T)), (2, 20, None), (3, 30, Some(T))] {
        assert!(m.started().eq([T]));
        m.begin(gtid(n));
        assert_eq!(m.started().next(), started, "transaction {n}");
        m.commit(at(end));
    }
}

#[test]
fn a_table_cannot_be_cut_inside_two_transactions_at_once() {
    // Transaction 3 was partly delivered. After the failover, transaction 4 comes before it.
    let ahead = TargetOffset { passed: set([1, 2]), partial: Some(PartialTxn { txn: gtid(3), rows: 1 }) };
    let mut m: Merge<u32> = Merge::new(set([1, 2]), None, Rules::default());
    m.add_table(T, &[KeyRange::default()], false, Some(ahead));
    m.begin(gtid(4));
    assert!(!m.may_cut(T));
    m.commit(at(10));
    assert!(m.may_cut(T));
    let place = m.checkpoint(T).ahead.unwrap();
    assert_eq!(place, TargetOffset { passed: set([1, 2, 4]), partial: Some(PartialTxn { txn: gtid(3), rows: 1 }) });
    m.begin(gtid(3));
    assert!(m.may_cut(T));
}

#[test]
fn keys_compare_by_collation_and_bounds_keep_their_text() {
    let mut m = merge();
    assert!(!m.needs_key(T), "all of it is Unread");
    let bound = Key::with_text(&[5], b"e");
    assert!(m.cut(T, &bound) && m.needs_key(T));
    let unread = m.unread(T);
    assert_eq!(unread.first().and_then(|r| r.hi.as_ref()).map(Key::text), Some(&b"e"[..]));
    let chunk = m.open(T, unread.into_iter().next().unwrap()).unwrap().chunk;
    assert!(m.fence(chunk, set([1])));
    // The last row equals the bound under the collation, so nothing is left of the range.
    assert!(m.read(chunk, vec![(key(5), 1)], Covered::UpTo(Key::with_text(&[5], b"E")), at(10)));
    assert_eq!(m.unread(T), [KeyRange { lo: Some(bound), hi: None }]);
    transaction(&mut m, 2, &[(5, None), (5, Some(2))]);
    assert_eq!(m.entry().unwrap().rows, [(key(5), 2)]);
    let chunk = m.open(T, m.unread(T).remove(0)).unwrap().chunk;
    assert!(m.fence(chunk, set([1, 2])) && m.read(chunk, Vec::new(), Covered::ToEnd, at(20)));
    assert!(m.entry().is_some() && m.is_live(T) && !m.needs_key(T));
}

/// Applies a partial row. A row's two bytes are its columns, and 0 means that a column is absent.
fn onto(base: u32, patch: u32) -> u32 {
    let pick = |mask: u32| if patch & mask == 0 { base & mask } else { patch & mask };
    pick(0xff00) | pick(0xff)
}

#[test]
fn partial_rows_are_applied_to_selected_rows() {
    let patch =
        |m: &mut Merge<u32>, ordinal, key: u8, based, row| m.patch(T, &[key], ordinal, based, || (row, 4), onto);
    let mut m = merge();
    let o = open_all(&mut m);
    m.begin(gtid(3));
    let held = Verdict::Drop(DropRule::Held);
    assert_eq!(patch(&mut m, 0, 5, true, 0x0100), held);
    assert_eq!(patch(&mut m, 1, 5, true, 0x0007), held);
    assert_eq!(change(&mut m, 2, 6, Some(0x0203)), held);
    assert_eq!(patch(&mut m, 3, 6, true, 0x0900), held);
    m.commit(at(30));
    assert!(m.fence(o.chunk, set([1, 2])));
    assert!(m.read(o.chunk, vec![(vec![5].into(), 0x0404)], Covered::ToEnd, at(30)));
    let entry = m.entry().unwrap();
    assert_eq!(entry.rows, [(vec![5].into(), 0x0107), (vec![6].into(), 0x0903)]);
    m.begin(gtid(4));
    assert_eq!(patch(&mut m, 0, 5, true, 1), Verdict::Emit);

    // Without a base row, the chunk is abandoned, either immediately or when it is due.
    let mut m = merge();
    let o = open_all(&mut m);
    m.begin(gtid(3));
    assert_eq!(patch(&mut m, 0, 5, false, 1), Verdict::Drop(DropRule::Unread));
    assert!(!m.is_open(o.chunk));
    m.commit(at(30));
    let o = open_all(&mut m);
    m.begin(gtid(4));
    assert_eq!(patch(&mut m, 0, 5, true, 1), held);
    m.commit(at(40));
    assert!(m.fence(o.chunk, set([1, 2, 3])));
    assert!(m.read(o.chunk, vec![(vec![4].into(), 1)], Covered::ToEnd, at(40)));
    assert!(m.entry().is_none() && !m.is_open(o.chunk) && m.held_bytes() == 0);

    // With `keep_emitting`, full rows and deletes are emitted, but partial rows are not.
    let mut m: Merge<u32> = Merge::new(set([1, 2]), None, Rules::default());
    m.add_table(T, &[], true, None);
    m.begin(gtid(3));
    assert_eq!(patch(&mut m, 0, 5, true, 1), Verdict::Drop(DropRule::Unread));
    assert_eq!(change(&mut m, 1, 5, Some(1)), Verdict::Emit);
}

#[test]
fn xa_decision_is_held_if_lw_does_not_cover_xa() {
    for (lacks, rows) in [(false, vec![(key(1), 7)]), (true, vec![(key(1), 5), (key(2), 5)])] {
        let mut m = merge();
        if lacks {
            m.lw_lacks_xa();
        }
        let chunk = open_all(&mut m).chunk;
        // One XA transaction commits before LW is known, and one after.
        m.begin(gtid(2));
        m.decides_xa();
        change(&mut m, 0, 1, Some(5));
        m.commit(at(20));
        assert!(m.fence(chunk, set([1, 2, 3, 4])));
        m.begin(gtid(3));
        m.decides_xa();
        change(&mut m, 0, 2, Some(5));
        m.commit(at(30));
        assert!(m.read(chunk, vec![(key(1), 7)], Covered::ToEnd, at(30)));
        assert_eq!(m.entry().unwrap().rows, rows, "{lacks}");
    }
}

#[test]
fn without_gtids_verdicts_use_transaction_start_positions() {
    let mut m = Merge::new(at(100).into(), None, Rules::default());
    m.add_table(T, &[], false, None);
    m.advance(at(100));
    let judge = |m: &mut Merge<u32>, begin, end, key, row| {
        m.begin(TxnId::At(at(begin)));
        let verdict = change(m, 0, key, Some(row));
        m.commit(at(end));
        verdict
    };
    assert_eq!(judge(&mut m, 100, 200, 1, 1), Verdict::Drop(DropRule::Unread));
    let chunk = m.open(T, KeyRange::default()).unwrap();
    assert_eq!(chunk.covers, at(200).into());
    assert!(!m.fence(chunk.chunk, at(199).into()) && m.fence(chunk.chunk, at(300).into()));
    assert_eq!(judge(&mut m, 200, 300, 1, 2), Verdict::Drop(DropRule::InLowWatermark));
    assert_eq!(judge(&mut m, 300, 400, 2, 3), Verdict::Drop(DropRule::Held));
    assert!(m.read(chunk.chunk, vec![(key(1), 2)], Covered::ToEnd, at(400)));
    assert_eq!(m.entry().unwrap().rows, [(key(1), 2), (key(2), 3)]);
    // A rotation advances the restart position without a transaction.
    m.rotated(Position::new("b.000002", 4));
    assert_eq!(*m.processed(), Position::new("b.000002", 4).into());
    assert_eq!(m.file_created("b.000002", 7), Ok(()));
    assert_eq!(m.file_created("b.000002", 8), Err(7));
    assert_eq!(m.file_created("b.000001", 8), Ok(()), "not where the stream stands");
}

#[test]
fn resync_keeps_emitting_changes_and_resets_all_ranges() {
    for keep_emitting in [true, false] {
        let mut m = merge();
        let first = open_all(&mut m);
        assert!(m.fence(first.chunk, set([1])) && m.read(first.chunk, vec![(key(1), 1)], Covered::UpTo(key(1)), at(5)));
        transaction(&mut m, 2, &[]);
        assert_eq!(m.entry().map(|e| e.rows.len()), Some(1));
        // A second chunk is in flight when the resync starts.
        let rest = m.unread(T).pop().unwrap();
        let second = m.open(T, rest).unwrap();
        m.restart(T, keep_emitting);
        assert!(!m.is_open(second.chunk) && m.held_bytes() == 0);
        assert_eq!(m.unread(T), [KeyRange::default()]);
        assert_eq!(m.checkpoint(T), TargetState { may_hold_more: keep_emitting, ..TargetState::default() });
        let unread = if keep_emitting { Verdict::Emit } else { Verdict::Drop(DropRule::Unread) };
        assert_eq!(transaction(&mut m, 3, &[(1, None), (2, Some(2))]), [unread, unread]);
        let again = open_all(&mut m);
        assert_eq!(again.covers, set([1, 2, 3]), "D is everything processed by now");
        let held = if keep_emitting { Verdict::Emit } else { Verdict::Drop(DropRule::Held) };
        assert_eq!(transaction(&mut m, 4, &[(2, Some(4))]), [held]);
        assert!(m.fence(again.chunk, set([1, 2, 3])));
        assert!(m.read(again.chunk, vec![(key(2), 2)], Covered::ToEnd, at(41)));
        transaction(&mut m, 5, &[]);
        assert_eq!(m.entry().unwrap().rows, [(key(2), 4)], "what came meanwhile normalizes it");
        assert!(m.is_live(T) && !m.keeps_emitting(T));
    }
}

#[test]
#[allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]
#[ignore = "in the full set: cargo full"]
fn the_state_of_a_table_stays_small_however_many_chunks_were_walked() {
    // Eight readers scan a million single-key chunks in random order. A reader that finishes its range steals half of
    // another's remainder.
    const KEYS: u32 = 1_000_000;
    const READERS: usize = 8;
    let bound = |key: u32| Key::from(key.to_be_bytes());
    let number = |key: &Key| u32::from_be_bytes(key.order().try_into().unwrap());
    let mut m: Merge<()> = Merge::new(set([1]), None, Rules::default());
    m.add_table(T, &[], false, None);
    m.advance(at(4));
    let mut rng = fastrand::Rng::with_seed(1);
    let mut chunks = 0_u32;
    let mut most = 0;
    let mut longest = 0;
    loop {
        let unread = m.unread(T);
        if unread.is_empty() {
            break;
        }
        if unread.len() < READERS {
            let widest = unread.iter().map(|r| (r.lo.as_ref().map_or(0, number), r.hi.as_ref().map_or(KEYS, number)));
            let (lo, hi) = widest.max_by_key(|(lo, hi)| hi - lo).unwrap();
            m.cut(T, &bound(lo.midpoint(hi)));
        }
        // Each reader runs many steps in a row, since the interleaving does not affect the state.
        let range = rng.choice(m.unread(T)).unwrap();
        let first = range.lo.as_ref().map_or(0, number);
        let hi = range.hi.as_ref().map_or(KEYS, number);
        for lo in first..first + rng.u32(1..64) {
            let rest = KeyRange { lo: (lo > 0).then(|| bound(lo)), hi: range.hi.clone() };
            let Some(opening) = m.open(T, rest) else { break };
            let covered = if lo + 1 < hi { Covered::UpTo(bound(lo + 1)) } else { Covered::ToEnd };
            assert!(m.fence(opening.chunk, set([1])) && m.read(opening.chunk, Vec::new(), covered, at(4)));
            assert!(m.entry().is_some());
            chunks += 1;
        }
        most = most.max(m.ranges(T).unwrap().len());
        if chunks % 256 < 64 {
            longest = longest.max(serde_json::to_string(&m.checkpoint(T)).unwrap().len());
        }
    }
    assert!(m.is_live(T) && chunks >= KEYS, "{chunks}");
    assert!(most <= 2 * READERS + 1 && (100..1000).contains(&longest), "{most} ranges, {longest} bytes");
    assert_eq!(m.durable_ranges(T), [KeyRange::default()]);
}

#[test]
fn the_gaps_of_a_chunk_stay_unread_and_lose_their_held_changes() {
    let mut merge = merge();
    let chunk = open_all(&mut merge).chunk;
    assert!(merge.fence(chunk, set([1])));
    transaction(&mut merge, 2, &[(2, Some(2)), (3, Some(3)), (6, Some(6)), (9, Some(9))]);
    let gaps = vec![KeyRange { lo: None, hi: Some(key(2)) }, KeyRange { lo: Some(key(4)), hi: Some(key(6)) }];
    assert!(merge.read(chunk, vec![(key(4), 4)], Covered::Except(gaps.clone()), at(30)));
    transaction(&mut merge, 3, &[(5, Some(5)), (7, Some(7))]);
    assert_eq!(merge.entry().unwrap().rows, [3, 4, 7, 9].map(|k| (key(k), u32::from(k))));
    assert_eq!(merge.unread(T), gaps);
    let verdicts = transaction(&mut merge, 4, &[(6, None), (10, Some(10))]);
    assert_eq!(verdicts, [Verdict::Drop(DropRule::Unread), Verdict::Emit]);
}
