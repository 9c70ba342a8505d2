//! Chooses few cells that still have every valid pair of a condition, an event and a feature, and of two features.

use std::collections::BTreeSet;

use super::batch::{batches, pipeline_of};
use super::cell::Combination;
use super::condition::Condition;

type Pair = (Option<Condition>, &'static str, &'static str);

fn pairs(cell: &Combination) -> Vec<Pair> {
    let (condition, event, mut features) = (Some(cell.condition), cell.event.name, cell.kind.features());
    let first = features.next().unwrap_or("plain");
    let mut all = vec![(condition, event, ""), (condition, "", first), (None, event, first)];
    all.extend(features.flat_map(|second| [(condition, "", second), (None, event, second), (None, first, second)]));
    all
}

/// A greedy choice. A pipeline costs far more than a cell, so each one is filled before the next is opened.
pub(super) fn choose(mut cells: Vec<Combination>) -> Vec<Combination> {
    cells.sort_by_key(pipeline_of);
    let (mut covered, mut chosen, mut open) = (BTreeSet::new(), Vec::new(), BTreeSet::new());
    for (least, may_open) in [(3, true), (2, false), (1, false), (1, true)] {
        for cell in &cells {
            let new = Vec::from_iter(pairs(cell).into_iter().filter(|pair| !covered.contains(pair)));
            if new.len() >= least && (may_open || open.contains(&pipeline_of(cell))) {
                covered.extend(new);
                open.insert(pipeline_of(cell));
                chosen.push(*cell);
            }
        }
    }
    chosen.sort_by_key(|cell| cell.event.name);
    chosen
}

#[test(long)]
fn the_choice_has_every_pair_in_few_pipelines() {
    let (all, chosen) = (Combination::all(), choose(Combination::all()));
    assert!(BTreeSet::from_iter(all.iter().flat_map(pairs)) == BTreeSet::from_iter(chosen.iter().flat_map(pairs)));
    let pipelines = batches(&chosen).len();
    println!("{} of {} cells in {pipelines} pipelines", chosen.len(), all.len());
    assert!(chosen.len() < 2000 && pipelines < 250);
}
