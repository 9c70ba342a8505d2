//! The scenarios and their goals.

use millstream_tests::server::{self, Flavor};

use crate::cluster::Speed;
use crate::source::Data;

/// How the rows reach the pipeline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    Snapshot,
    /// A snapshot from a distant source, which is compared with one from nearby.
    DistantSnapshot,
    /// The rows are in the binlog, and an hour old.
    Backlog,
    /// A running pipeline gets the rows as fast as the source can write them.
    Burst,
    /// A running pipeline gets this many rows per second.
    Live(u32),
}

/// A goal at the default size and speed. Ratios are relative to the baseline.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Goal {
    MinStreams(f64),
    MaxSeconds(f64),
    MaxLoads(f64),
    AllBackends,
    MaxRoundTrips(f64),
    MaxTimeRatio(f64),
    MaxLoadRatio(f64),
    /// The CPU time relative to that of the `plain_` scenario with the same work, if that runs too.
    MaxCost(f64),
}

/// The ratio up to which two runs count as equal.
const NOISE: f64 = 1.05;

const MASKS: &str = "sink.hash_key = '5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e'
[[table]]
match = 'paced.t'
columns = { login = 'hash(lower(login))', name = 'mask(name, 3, 4)' }";

#[derive(Clone, Copy)]
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) data: Data,
    pub(crate) work: Work,
    pub(crate) speed: Speed,
    pub(crate) goals: &'static [Goal],
    pub(crate) settings: &'static str,
    /// The Doris version that the simulator imitates.
    pub(crate) like: &'static str,
    is_on_mysql: bool,
}

impl Scenario {
    const fn new(name: &'static str, data: Data, work: Work, speed: Speed, goals: &'static [Goal]) -> Self {
        Self { name, data, work, speed, goals, settings: "", like: "4.0", is_on_mysql: false }
    }

    const fn decoupled(self, name: &'static str) -> Self {
        let goals = &[Goal::MinStreams(6.0), Goal::MaxLoads(32.0), Goal::AllBackends];
        Self { name, goals, settings: "sink.delivery = 'label'", like: "cloud", ..self }
    }

    const fn on_mysql(self, name: &'static str) -> Self {
        Self { name, is_on_mysql: true, ..self }
    }

    pub(crate) fn flavor(&self) -> Flavor {
        if self.is_on_mysql { server::mysql() } else { Flavor::Mariadb1011 }
    }
}

/// Consecutive scenarios with the same data and flavor share their source.
pub(crate) fn all() -> Vec<Scenario> {
    use Goal::{AllBackends, MaxCost, MaxLoadRatio, MaxLoads, MaxRoundTrips, MaxSeconds, MaxTimeRatio, MinStreams};
    use Speed::{PerLoad, Shared, Unlimited};
    use Work::{Backlog, Burst, DistantSnapshot, Live, Snapshot};

    let new = Scenario::new;
    let (busy, few_loads) = (&[MinStreams(7.0), MaxLoads(32.0), AllBackends], &[MaxLoads(70.0)]);
    let snapshot = new("snapshot", Data::Big, Snapshot, PerLoad, busy);
    let backlog = new("backlog", Data::Big, Backlog, PerLoad, busy);
    let small_loads = new("small_loads", Data::Big, Backlog, PerLoad, &[MinStreams(2.0), MaxLoads(130.0), AllBackends]);
    let numbers = new("far_numbers", Data::Big, DistantSnapshot, Unlimited, &[MaxRoundTrips(400.0)]);
    let uuids = new("far_uuids", Data::Uuids, DistantSnapshot, Unlimited, &[MaxRoundTrips(300.0)]);
    let tables = new("far_tables", Data::ManyTables, DistantSnapshot, Unlimited, &[MaxRoundTrips(600.0)]);
    let backlog_100 = new("backlog_100", Data::Spread(100), Backlog, PerLoad, &[MaxSeconds(28.0)]);
    let keyless = new("keyless", Data::Keyless, Snapshot, PerLoad, &[MaxSeconds(25.0)]);

    let plain = Data::Mixed("", "");
    let decimals = Data::Mixed("DECIMAL(12,2)", "DECIMAL(65,30)");
    let separators = Data::Mixed("'user'", "IF($id % 10000, 'user', CHAR(1))");
    let masked = |name, work| Scenario { settings: MASKS, ..new(name, plain, work, Unlimited, &[MaxCost(2.2)]) };
    let cheap = &[MaxCost(1.6)];
    vec![
        snapshot,
        snapshot.decoupled("snapshot_decoupled"),
        backlog,
        backlog.decoupled("backlog_decoupled"),
        Scenario { settings: "sink.flush.bulk_bytes = '0B'", ..small_loads },
        new("snapshot_saturated", Data::Big, Snapshot, Shared, &[MaxTimeRatio(NOISE)]),
        new("backlog_saturated", Data::Big, Backlog, Shared, &[MaxTimeRatio(NOISE)]),
        new("snapshot_fast", Data::Big, Snapshot, Unlimited, &[]),
        new("backlog_fast", Data::Big, Backlog, Unlimited, &[]),
        numbers,
        uuids,
        tables,
        numbers.on_mysql("far_numbers_mysql"),
        uuids.on_mysql("far_uuids_mysql"),
        tables.on_mysql("far_tables_mysql"),
        new("snapshot_100", Data::Spread(100), Snapshot, PerLoad, &[MaxSeconds(25.0)]),
        backlog_100,
        Scenario { goals: &[MaxSeconds(45.0)], ..backlog_100.decoupled("backlog_100_decoupled") },
        new("snapshot_1000", Data::Spread(1000), Snapshot, PerLoad, &[MaxSeconds(75.0)]),
        new("backlog_1000", Data::Spread(1000), Backlog, PerLoad, &[MaxSeconds(90.0)]),
        Scenario { settings: "sink.keyless = 'append'", ..keyless },
        new("plain_snapshot", plain, Snapshot, Unlimited, &[]),
        new("plain_backlog", plain, Backlog, Unlimited, &[]),
        masked("masks_snapshot", Snapshot),
        masked("masks_backlog", Backlog),
        new("decimals_snapshot", decimals, Snapshot, Unlimited, cheap),
        new("decimals_backlog", decimals, Backlog, Unlimited, cheap),
        new("separators_snapshot", separators, Snapshot, Unlimited, cheap),
        new("separators_backlog", separators, Backlog, Unlimited, cheap),
        new("mirror_snapshot", Data::Mixed(" PRIMARY KEY", ""), Snapshot, Unlimited, cheap),
        new("burst", Data::Empty, Burst, PerLoad, &[AllBackends]),
        new("live", Data::Empty, Live(2000), PerLoad, &[MaxLoadRatio(NOISE)]),
        new("live_heavy", Data::Empty, Live(10_000), PerLoad, &[MaxLoadRatio(NOISE)]),
        new("10gib_fast", Data::Huge, Snapshot, Unlimited, few_loads),
        new("10gib_slow", Data::Huge, Snapshot, PerLoad, few_loads),
        new("10gib_backlog_fast", Data::HugeLogged, Backlog, Unlimited, few_loads),
        new("10gib_backlog_slow", Data::HugeLogged, Backlog, PerLoad, few_loads),
    ]
}
