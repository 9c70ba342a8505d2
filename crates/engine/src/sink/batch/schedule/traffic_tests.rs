//! Runs the schedule against random traffic in virtual time, with a Doris that takes no time.

#![allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]

use super::*;
use crate::sink::batch::throttle::Throttle;

/// The resolution of the virtual clock.
const STEP: u64 = 100;
const WARM_UP: u64 = 2 * MINUTE;
const MEASURED_MINUTES: u64 = 3;

struct Table {
    /// Changes per second.
    rate: f64,
    throttle: Throttle,
    next_change: f64,
    /// The times of the pending changes.
    pending: Vec<u64>,
    /// The lag of each change that was loaded after the warm-up.
    lags: Vec<u64>,
    loads: u64,
}

impl Table {
    fn new(rate: f64) -> Self {
        Self::with_throttle(rate, Throttle::every(2000))
    }

    fn with_throttle(rate: f64, throttle: Throttle) -> Self {
        Self { rate, throttle, next_change: 0.0, pending: Vec::new(), lags: Vec::new(), loads: 0 }
    }

    /// Adds the changes of a Poisson process up to `now`.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times are small and positive")]
    fn change(&mut self, now: u64, rng: &mut fastrand::Rng) {
        while self.next_change as u64 <= now {
            self.pending.push(self.next_change as u64);
            self.next_change -= (1.0 - rng.f64()).ln() * 1000.0 / self.rate;
        }
    }

    fn load(&mut self, now: u64) {
        self.throttle.taken(now);
        if now >= WARM_UP {
            self.lags.extend(self.pending.iter().map(|at| now - at));
            self.loads += 1;
        }
        self.pending.clear();
    }
}

/// Tables that share `rate` changes per second. Table `n` gets a share of `1 / n ^ skew`.
fn skewed(tables: u32, rate: f64, skew: f64) -> Vec<Table> {
    let shares = Vec::from_iter((1..=tables).map(|n| f64::from(n).powf(-skew)));
    let total: f64 = shares.iter().sum();
    shares.iter().map(|share| Table::new(rate * share / total)).collect()
}

/// Ten tables that each change about every 20 s.
fn rarely_changed() -> impl Iterator<Item = Table> {
    (0..10).map(|_| Table::new(0.05))
}

fn median_lag(tables: &[Table]) -> u64 {
    let mut lags = Vec::from_iter(tables.iter().flat_map(|table| table.lags.iter().copied()));
    lags.sort_unstable();
    lags[lags.len() / 2]
}

fn longest_lag(tables: &[Table]) -> u64 {
    tables.iter().flat_map(|table| table.lags.iter().copied()).max().unwrap()
}

fn loads_per_minute(tables: &[Table]) -> u64 {
    tables.iter().map(|table| table.loads).sum::<u64>() / MEASURED_MINUTES
}

/// Calls the schedule and the throttles in the order of the main loop. No load may come later than health checks expect.
fn run(schedule: &mut Schedule, tables: &mut [Table]) {
    let mut rng = fastrand::Rng::with_seed(1);
    let tick = schedule.tick();
    let mut planned = 0;
    for now in (0..WARM_UP + MEASURED_MINUTES * MINUTE).step_by(usize::try_from(STEP).unwrap()) {
        let may_close_early = schedule.until_early(now) == Some(0);
        if !may_close_early && schedule.due(now).is_none() {
            continue;
        }

        tables.iter_mut().for_each(|table| table.change(now, &mut rng));
        let mut waiting =
            Vec::from_iter((0..).map(TargetNo).zip(&mut *tables).filter(|(_, table)| !table.pending.is_empty()));
        let mut is_early = false;
        for (no, table) in waiting.iter_mut().filter(|_| may_close_early) {
            is_early |= table.throttle.expedite(now, schedule.gap("d", *no));
        }
        let Some(close) = is_early.then_some(Close::Regular).or_else(|| schedule.due(now)) else { continue };

        schedule.observe(now, FxHashMap::default());
        planned = planned.max(schedule.planned_gap("d", TargetNo(0)));
        if close == Close::Regular {
            let requests = waiting
                .iter()
                .filter_map(|(no, table)| table.throttle.request(*no, table.pending.len() as u64, now, tick, 0));
            schedule.allot([("d".to_owned(), requests.collect())].into());
        }

        waiting.retain_mut(|(no, table)| table.throttle.is_due(close, now, tick, schedule.gap("d", *no)));
        let overflow = waiting.len() > schedule.open_loads();
        for (no, table) in waiting.into_iter().take(schedule.open_loads()) {
            let expected = planned.max(table.throttle.planned_interval());
            // The limit on open transactions can move a load to one of the next steps.
            assert!(now < WARM_UP || now - table.pending[0] <= expected + 5 * STEP, "{no:?} at {now}");
            table.load(now);
            schedule.loaded("d", no, now);
        }
        schedule.closed(close, now, overflow);
    }
}

#[test]
fn loads_go_where_the_changes_are() {
    let mut tables = skewed(1000, 500.0, 1.0);
    tables.extend(rarely_changed());
    let mut schedule = Schedule::new(2000, 2000);
    run(&mut schedule, &mut tables);

    let loads = [0, 9, 39, 159].map(|n| tables[n].loads);
    assert!(matches!(loads_per_minute(&tables), 1900..=2050));
    assert!(median_lag(&tables[..1]) <= 1200);
    assert!(median_lag(&tables[1000..]) <= 24_000);
    // With equal shares, 1,010 tables are loaded every 32 s.
    assert!(longest_lag(&tables) <= 48_000);
    assert!(schedule.strain().is_some());

    // A table with four times the changes gets twice the loads.
    for (busier, other) in [(9, 39), (39, 159)] {
        assert!(matches!(tables[busier].loads * 10 / tables[other].loads, 16..=25), "{loads:?}");
    }
}

#[test]
fn a_table_with_its_own_interval_keeps_it_first() {
    let mut tables = skewed(300, 300.0, 0.5);
    tables.push(Table::with_throttle(0.5, Throttle::with_own_interval(1000)));
    run(&mut Schedule::new(1000, 2000), &mut tables);
    assert!(longest_lag(&tables[300..]) <= 1000);
    assert!(loads_per_minute(&tables) <= 2050);

    // Own intervals do not lift the limit.
    let mut tables = Vec::from_iter((0..200).map(|_| Table::with_throttle(2.0, Throttle::with_own_interval(2000))));
    run(&mut Schedule::new(2000, 2000), &mut tables);
    assert!(loads_per_minute(&tables) <= 2050);
    assert!(longest_lag(&tables) <= 9000);
}

#[test]
fn an_own_interval_leaves_loads_for_the_busiest_table() {
    let mut tables = vec![Table::new(65.0), Table::with_throttle(3.0, Throttle::with_own_interval(1000))];
    tables.extend((0..40).map(|_| Table::new(0.08)));
    run(&mut Schedule::new(1000, 120), &mut tables);

    // An equal share is a load every 21 s.
    assert!(longest_lag(&tables[..2]) <= 4000, "{}", longest_lag(&tables[..2]));
    assert!(tables[1].loads > tables[0].loads);
    assert!(loads_per_minute(&tables) <= 125, "{}", loads_per_minute(&tables));
}

/// With equal shares, these tables wait for 60 s and cause 950 loads a minute.
#[test]
fn the_busiest_table_stays_fresh_among_more_tables_than_loads() {
    let mut tables = Vec::from_iter((0..1000).map(|n| Table::new(if n == 0 { 100.0 } else { 0.05 })));
    run(&mut Schedule::new(2000, 400), &mut tables);
    assert!(median_lag(&tables[..1]) <= 2500);
    assert!(longest_lag(&tables) <= 90_000);
    assert!(loads_per_minute(&tables) <= 1000);
}

#[test]
fn nothing_waits_below_the_limit_and_pipelines_divide_it() {
    let mut tables = skewed(200, 200.0, 1.5);
    let mut schedule = Schedule::new(2000, 2000);
    run(&mut schedule, &mut tables);
    assert!(matches!(loads_per_minute(&tables), 1500..=1900));
    assert!(longest_lag(&tables) <= 2000);
    assert_eq!(schedule.strain(), None);

    let mut tables = skewed(200, 200.0, 1.5);
    let mut schedule = Schedule::new(2000, 2000);
    schedule.share([("d".to_owned(), 2)].into(), []);
    run(&mut schedule, &mut tables);
    assert!(matches!(loads_per_minute(&tables), 950..=1050));

    let mut tables = Vec::from_iter((0..20).map(|_| Table::with_throttle(5.0, Throttle::every(30_000))));
    run(&mut Schedule::new(2000, 2000), &mut tables);
    assert_eq!(loads_per_minute(&tables), 40);
    assert!(longest_lag(&tables) <= 30_000);
}

fn auto(pipelines: usize) -> Schedule {
    let mut schedule = Schedule::new(2000, 2000);
    schedule.allow_early_closes();
    schedule.share([("d".to_owned(), pipelines)].into(), []);
    schedule
}

#[test]
fn early_closes_stay_within_their_budget() {
    let mut tables = Vec::from_iter(rarely_changed());
    run(&mut auto(1), &mut tables);
    assert!(median_lag(&tables) <= STEP);
    assert!(loads_per_minute(&tables) <= 50);

    for (pipelines, loads, lag) in [(1, 145..=155, 300), (2, 70..=80, 800)] {
        let mut tables = vec![Table::new(500.0)];
        tables.extend(rarely_changed());
        run(&mut auto(pipelines), &mut tables);
        assert!(loads.contains(&loads_per_minute(&tables)), "{}", loads_per_minute(&tables));
        assert!(median_lag(&tables[..1]) <= lag, "{}", median_lag(&tables[..1]));
    }

    // Busy pipelines and tables with their own interval get no additional loads.
    let mut tables = Vec::from_iter((0..6).map(|_| Table::new(20.0)));
    run(&mut auto(1), &mut tables);
    assert_eq!(loads_per_minute(&tables), 6 * 30);

    let mut tables = vec![Table::with_throttle(20.0, Throttle::with_own_interval(30_000)), Table::new(20.0)];
    run(&mut auto(1), &mut tables);
    assert!(matches!(tables[0].loads, 6..=7), "{}", tables[0].loads);
}

/// A Doris that is barely faster than the limit would otherwise get epochs of 400 loads for minutes.
#[test]
fn epochs_become_small_as_soon_as_a_database_is_near_its_limit() {
    let mut schedule = Schedule::new(2000, 2000);
    for n in 0..1500 {
        schedule.loaded("d", TargetNo(n % 1000), u64::from(n) * 25);
    }

    schedule.observe(38_000, FxHashMap::default());
    let request = |n| LoadRequest { lane: TargetNo(n), changes: 1, waited: 10_000, has_own_interval: false };
    schedule.allot([("d".to_owned(), (0..1000).map(request).collect())].into());
    assert_eq!((0..1000).filter(|n| schedule.gap("d", TargetNo(*n)) == 0).count(), 200);
}
